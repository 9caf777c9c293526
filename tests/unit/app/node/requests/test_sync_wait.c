/* tests/unit/app/node/requests/test_sync_wait.c - commands that wait until a shard with
 * sync-replication serves again (app/db/exec/admit/sync_wait.h). The test sets the flags by
 * hand. */
#include "app/db/exec/admit/sync_wait.h"
#include "app/db/exec/locks.h"
#include "app/db/exec/server_internal.h"
#include "app/db/store/slot_table.h"
#include "app/node/requests/admit.h"
#include "tests/unit/app/node/requests/fake_node.h"
#include "tests/unit/runner.h"

#define NODE_TIMEOUT_US (15000 * MS)
#define REFUSED                                                                                    \
	"-CLUSTERDOWN NOSYNCREPLICAS Not enough synchronous replicas. The command was not "        \
	"executed.\r\n"

static struct conn *one, *two; /* a client of each lcore */

static struct server *
first_server(void)
{
	return node.lcores[1].serve.of.server;
}

static void
set_closed(uint32_t flags)
{
	struct server_group *group = server_group(first_server());
	sync_wait_restart(group, stops_written(group) ^ flags);
	group->stops = flags;
}

static void
open_closed(uint32_t flags)
{
	node_open(2);
	one = connect_to(1);
	two = connect_to(2);
	set_closed(flags);
}

static void
pass_us(uint64_t us)
{
	sleep_us(us);
	run();
}

static void
close_with_nobody_blocked(void)
{
	ck_assert_int_eq(info_field("blocked_clients"), 0);
	node_close();
}

START_TEST(each_kind_of_write_waits_and_its_pipeline_goes_on_in_order)
{
	static const char *const cases[][3] = {
		/* clang-format off */
		{"GET k;INCR k;GET k", "$-1\r\n", ":1\r\n$1\r\n1\r\n"},
		{"PING;FLUSHALL;PING", "+PONG\r\n", "+OK\r\n+PONG\r\n"},
		{"MULTI;INCR k;EXEC", "+OK\r\n", "+QUEUED\r\n*1\r\n:1\r\n"},
		{"EVAL return(redis.call('INCR','k')) 0", "", ":1\r\n"},
		{"EVAL_RO return(1) 0;BLPOP k 0.0001", ":1\r\n", "*-1\r\n"},
		/* clang-format on */
	};
	for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		open_closed(STOP_NO_SYNC_WRITES);
		ck_assert_str_eq(ask(two, cases[i][0]), cases[i][1]);
		ck_assert_str_eq(ask(one, "EXISTS k"), ":0\r\n"); /* it holds no lock */
		ck_assert_int_eq(info_field("blocked_clients"), 1);
		set_closed(0);
		sleep_us(2 * MS);
		pass_us(2 * MS);
		ck_assert_str_eq(peer_read(two), cases[i][2]);
		close_with_nobody_blocked();
	}
}
END_TEST

START_TEST(a_read_goes_on_with_the_lease_while_a_write_still_waits)
{
	open_closed(STOP_NO_SYNC);
	struct conn *reader = connect_to(2);
	ck_assert_str_eq(ask(two, "INCR k"), "");
	ck_assert_str_eq(ask(reader, "PING;GET k"), "+PONG\r\n");
	set_closed(STOP_NO_SYNC_WRITES);
	pass_us(2 * MS);
	ck_assert_str_eq(peer_read(reader), "$-1\r\n");
	ck_assert_str_eq(peer_read(two), "");
	set_closed(0);
	pass_us(2 * MS);
	ck_assert_str_eq(peer_read(two), ":1\r\n");
	close_with_nobody_blocked();
}
END_TEST

START_TEST(a_pipeline_waits_for_one_timeout_and_the_next_outage_for_another)
{
	open_closed(0);
	for (unsigned i = 0; i < 2; i++) {
		set_closed(STOP_NO_SYNC_WRITES);
		pass_us(2 * NODE_TIMEOUT_US); /* the time counts from the first command */
		ck_assert_str_eq(ask(two, "INCR k;INCR k;GET k"), "");
		pass_us(NODE_TIMEOUT_US - MS);
		ck_assert_str_eq(peer_read(two), "");
		sleep_us(3 * MS);
		ck_assert_str_eq(peer_read(two), REFUSED REFUSED "$-1\r\n");
		ck_assert_str_eq(ask(one, "INCR k"), REFUSED);
		set_closed(0);
	}
	ck_assert_int_eq(info_field("total_error_replies"), 6);
	close_with_nobody_blocked();
}
END_TEST

START_TEST(exec_is_refused_as_when_the_cluster_is_down)
{
	open_closed(0);
	ck_assert_str_eq(ask(two, "MULTI;INCR k"), "+OK\r\n+QUEUED\r\n");
	set_closed(STOP_NO_SYNC_WRITES);
	ck_assert_str_eq(ask(two, "EXEC;GET k"), "");
	pass_us(NODE_TIMEOUT_US + MS);
	ck_assert_str_eq(peer_read(two), REFUSED "$-1\r\n");
	close_with_nobody_blocked();
}
END_TEST

START_TEST(a_command_that_is_queued_for_the_barrier_waits_too)
{
	open_closed(0);
	node.lcores[2].stalled = true;
	ck_assert_str_eq(ask(one, "FLUSHALL"), "");
	set_closed(STOP_NO_SYNC_WRITES);
	node.lcores[2].stalled = false;
	pass_us(2 * MS);
	ck_assert_str_eq(peer_read(one), "");
	set_closed(0);
	pass_us(2 * MS);
	ck_assert_str_eq(peer_read(one), "+OK\r\n");
	close_with_nobody_blocked();
}
END_TEST

START_TEST(a_flag_that_is_set_after_the_check_refuses_nothing)
{
	open_closed(0);
	struct serve *serve = &node.lcores[2].serve;
	struct client *client = two->head.user;
	const struct span argv[] = {SPAN("INCR"), SPAN("k")};
	struct call call = {.session = &client->session, .argv = argv, .argc = 2};
	call_identify(serve->of.server, &call);
	ck_assert_int_eq(serve_admit(serve, client, &call), VERDICT_RUN);
	set_closed(STOP_NO_SYNC);
	call_execute(serve->of.server, &call, &client->writer);
	server_unlock(serve->of.server);
	ck_assert(client_flush(client));
	run();
	ck_assert_str_eq(peer_read(two), ":1\r\n");
	close_with_nobody_blocked();
}
END_TEST

START_TEST(a_reset_drops_the_command_and_a_fin_does_not)
{
	open_closed(STOP_NO_SYNC_WRITES);
	ask(one, "INCR k");
	ask(two, "INCR k");
	peer_reset(one);
	peer_fin(two);
	run();
	ck_assert(one->released);
	set_closed(0);
	pass_us(2 * MS);
	ck_assert_str_eq(peer_read(two), ":1\r\n");
	close_with_nobody_blocked();
}
END_TEST

START_TEST(no_timeout_begins_before_a_replica_has_applied_a_long_script)
{
	const uint64_t script_us = 2 * NODE_TIMEOUT_US;
	open_closed(0);
	node.fences->needs = FENCE_COMMITTED;
	node.fences->lease_until_us = UINT64_MAX;
	node.stream_end = 100;
	ck_assert_str_eq(ask(one, "INCR k"), "");
	set_closed(STOP_NO_SYNC);
	ck_assert_str_eq(ask(two, "GET k"), "");
	sync_wait_note_script(first_server(), script_us);
	pass_us(script_us + NODE_TIMEOUT_US - MS);
	sync_wait_note_replica(first_server());
	pass_us(NODE_TIMEOUT_US - 2 * MS);
	ck_assert(!one->aborted);
	ck_assert_str_eq(peer_read(two), "");
	pass_us(4 * MS);
	ck_assert(one->aborted);
	ck_assert_str_eq(peer_read(two), REFUSED);
	node.fences->needs = 0;
	close_with_nobody_blocked();
}
END_TEST

START_TEST(a_set_waits_while_its_replicas_are_heard_but_only_for_the_node_timeout)
{
	static struct slot_table slots;
	const uint64_t since_us = 1000 * MS, silence_us = 1200 * MS;
	open_closed(0);
	struct server *server = first_server();
	struct server_group *group = server_group(server);
	struct config *config = &server->config;
	strcpy(config->replica_set.name, "shop");
	config->cluster_shard_timeout_ms = 1000;
	group->slots = &slots;
	ck_assert_uint_eq(sync_wait_deadline(server, since_us), since_us + silence_us);
	sync_wait_note_script(server, NODE_TIMEOUT_US / 2); /* it does not hide a silence */
	ck_assert_uint_eq(sync_wait_deadline(server, since_us), since_us + silence_us);
	group->sync_waits.busy_us = 0;
	sync_wait_note_heard(group, since_us + 5000 * MS);
	sync_wait_note_heard(group, 0);
	ck_assert_uint_eq(sync_wait_deadline(server, since_us), since_us + 5000 * MS + silence_us);
	sync_wait_note_heard(group, since_us + NODE_TIMEOUT_US);
	ck_assert_uint_eq(sync_wait_deadline(server, since_us), since_us + NODE_TIMEOUT_US);
	group->slots = nullptr;
	config->replica_set.name[0] = '\0';
	close_with_nobody_blocked();
}
END_TEST

int
main(void)
{
	return RUN_CASES("serve_sync_wait",
			 each_kind_of_write_waits_and_its_pipeline_goes_on_in_order,
			 a_read_goes_on_with_the_lease_while_a_write_still_waits,
			 a_pipeline_waits_for_one_timeout_and_the_next_outage_for_another,
			 exec_is_refused_as_when_the_cluster_is_down,
			 a_command_that_is_queued_for_the_barrier_waits_too,
			 a_flag_that_is_set_after_the_check_refuses_nothing,
			 a_reset_drops_the_command_and_a_fin_does_not,
			 a_set_waits_while_its_replicas_are_heard_but_only_for_the_node_timeout,
			 no_timeout_begins_before_a_replica_has_applied_a_long_script);
}
