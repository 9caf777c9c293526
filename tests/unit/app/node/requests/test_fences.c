/* tests/unit/app/node/requests/test_fences.c - output that waits until the stream is committed and
 * durable. The test moves the stream's end and the safe offsets by hand. */
#include <string.h>

#include "tests/unit/app/node/requests/fake_node.h"
#include "tests/unit/runner.h"

#define NODE_TIMEOUT_US (15000 * MS)
#define SUBSCRIBED      "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n"
#define MESSAGE(text)   "*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\n" text "\r\n"

static struct conn *one, *two; /* a client of each lcore */

static void
open_needing(uint32_t needs)
{
	node_open(2);
	node.fences->needs = needs;
	node.fences->lease_until_us = UINT64_MAX;
	one = connect_to(1);
	two = connect_to(2);
}

static void
make_safe(uint64_t offset)
{
	node.fences->written = node.fences->durable = node.fences->committed = offset;
	run();
}

static void
close_when_safe(void)
{
	make_safe(node.stream_end);
	node_close();
}

START_TEST(replies_that_depend_on_keys_wait_for_each_need)
{
	static const char *const cases[][2] = {
		{"SET k v", "+OK\r\n"},
		{"GET k", "$-1\r\n"},
		{"DBSIZE", ":0\r\n"},
		{"FLUSHALL", "+OK\r\n"},
		{"EVAL return(1) 0", ":1\r\n"},
		{"RPUSH l a;BLPOP l 0", ":1\r\n*2\r\n$1\r\nl\r\n$1\r\na\r\n"},
	};
	for (unsigned i = 0; i < 2 * sizeof(cases) / sizeof(cases[0]); i++) {
		open_needing(FENCE_DURABLE | FENCE_COMMITTED);
		node.stream_end = 100;
		*(i % 2 == 0 ? &node.fences->durable : &node.fences->committed) = 100;
		ck_assert_str_eq(ask(two, cases[i / 2][0]), "");
		make_safe(99);
		ck_assert_str_eq(peer_read(two), "");
		ck_assert(!serve_cork_is_over(&node.lcores[2].serve));
		node.fences->durable = node.fences->committed = 100;
		ck_assert(serve_cork_is_over(&node.lcores[2].serve));
		ck_assert_uint_eq(node.fences->waiting, 1u << 2);
		run();
		ck_assert_str_eq(peer_read(two), cases[i / 2][1]);
		ck_assert_uint_eq(node.fences->waiting, 0);
		node_close();
	}
}
END_TEST

START_TEST(other_replies_and_refusals_do_not_wait)
{
	open_needing(FENCE_COMMITTED);
	ck_assert_str_eq(ask(one, "GET k"), "$-1\r\n"); /* its fence is safe already */
	node.stream_end = 100;
	ck_assert_str_eq(ask(one, "PING;CONFIG SET min-replicas-to-write 1"), "+PONG\r\n+OK\r\n");
	ck_assert_str_eq(ask(one, "SET k v"), "-NOREPLICAS Not enough good replicas to write.\r\n");
	ck_assert_str_eq(ask(one, "BLPOP k 0"),
			 "-NOREPLICAS Not enough good replicas to write.\r\n");
	ck_assert_str_eq(ask(one, "MULTI;GET k;EXEC"), "+OK\r\n+QUEUED\r\n");
	make_safe(100);
	ck_assert_str_eq(peer_read(one), "*1\r\n$-1\r\n");
	node_close();
}
END_TEST

START_TEST(only_writes_wait_until_the_file_is_written)
{
	open_needing(FENCE_WRITTEN);
	node.stream_end = 100;
	ck_assert_str_eq(ask(two, "SET k v"), "");
	ck_assert_str_eq(ask(one, "GET k"), "$1\r\nv\r\n");
	make_safe(99);
	ck_assert_str_eq(peer_read(two), "");
	node.fences->written = 100;
	run();
	ck_assert_str_eq(peer_read(two), "+OK\r\n");
	node_close();
}
END_TEST

/* The first turn runs two of its five groups, and each further turn one. */
static void
begin_batch_before(const char *last)
{
	char pipeline[sizeof("SET k v;") * 6 * CALL_GROUP_MAX], *at = pipeline;
	open_needing(FENCE_DURABLE | FENCE_COMMITTED);
	let_groups_spend_turns(1);
	for (unsigned i = 0; i < 5 * CALL_GROUP_MAX; i++)
		at = stpcpy(at, "SET k v;");
	strcpy(at, last);
	send_commands(one, pipeline);
	node.stream_end = 100;
	turn(1);
}

static size_t
groups_answered_at(uint64_t offset)
{
	make_safe(offset);
	return strlen(peer_read(one)) / strlen("+OK\r\n") / CALL_GROUP_MAX;
}

START_TEST(a_batch_waits_once_for_the_fence_of_its_last_turn)
{
	begin_batch_before("");
	node.stream_end = 200;
	run();
	node.stream_end = 300;
	ck_assert_str_eq(ask(one, "GET k"), ""); /* it is no part of the batch */
	ck_assert_uint_eq(groups_answered_at(199), 0);
	ck_assert_uint_eq(groups_answered_at(200), 5);
	make_safe(300);
	ck_assert_str_eq(peer_read(one), "$1\r\nv\r\n");
	node_close();
}
END_TEST

START_TEST(a_batch_ends_after_many_bytes_or_a_long_time)
{
	begin_batch_before("");
	node.stream_end = 100000;
	turn(1);
	node.stream_end = 100001;
	run();
	ck_assert_uint_eq(groups_answered_at(100000), 3);
	close_when_safe();

	begin_batch_before("");
	node.stream_end = 200;
	node.now_us += 10 * MS;
	run();
	ck_assert_uint_eq(groups_answered_at(100), 2);
	close_when_safe();
}
END_TEST

START_TEST(a_command_that_may_block_waits_for_the_fence_of_the_batch)
{
	begin_batch_before("BLPOP l 0");
	run();
	ask(two, "RPUSH l a;LLEN l");
	ck_assert_uint_eq(groups_answered_at(100), 5);
	ck_assert_str_eq(peer_read(two), ":1\r\n:1\r\n");
	ck_assert_str_eq(ask(two, "LLEN l"), ":0\r\n");
	node_close();
}
END_TEST

START_TEST(a_batch_keeps_its_fence_in_a_handover)
{
	begin_batch_before("");
	node.stream_end = 200;
	stops_set(server_group(node.lcores[1].serve.of.server), STOP_SHUTDOWN, true);
	run();
	ck_assert_uint_eq(groups_answered_at(100), 2);
	stops_set(server_group(node.lcores[1].serve.of.server), STOP_SHUTDOWN, false);
	close_when_safe();
}
END_TEST

START_TEST(threads_poll_for_the_file_only_while_few_clients_take_turns)
{
	for (unsigned count = 1; count <= SERVE_FEW_CLIENTS + 1; count++) {
		struct conn *clients[SERVE_FEW_CLIENTS + 1];
		open_needing(FENCE_WRITTEN);
		const struct serve *serve = &node.lcores[1].serve;
		for (unsigned i = 0; i < count; i++)
			clients[i] = connect_to(1);
		for (unsigned i = 0; i < 2 * count; i++) {
			node.stream_end += 100;
			ck_assert_str_eq(ask(clients[i % count], "SET k v"), "");
			ck_assert_int_eq(serve_expects_file(serve, 0),
					 i >= count && count <= SERVE_FEW_CLIENTS);
			ck_assert(!serve_expects_file(serve, UINT64_MAX));
			make_safe(node.stream_end);
			ck_assert(!serve_expects_file(serve, 0));
			ck_assert_str_eq(peer_read(clients[i % count]), "+OK\r\n");
		}
		node_close();
	}
}
END_TEST

START_TEST(a_blocked_client_waits_for_the_write_that_served_it)
{
	open_needing(FENCE_DURABLE);
	ask(one, "BLPOP l 0");
	node.stream_end = 100;
	ck_assert_str_eq(ask(two, "RPUSH l a"), "");
	ck_assert_str_eq(peer_read(one), "");
	make_safe(100);
	ck_assert_str_eq(peer_read(one), "*2\r\n$1\r\nl\r\n$1\r\na\r\n");
	node_close();
}
END_TEST

START_TEST(only_a_plain_publish_reaches_subscribers_at_once)
{
	for (unsigned lcore = 1; lcore <= 2; lcore++) {
		open_needing(FENCE_COMMITTED);
		struct conn *subscriber = connect_to(lcore);
		ck_assert_str_eq(ask(subscriber, "SUBSCRIBE c"), SUBSCRIBED);
		node.stream_end = 100;
		ck_assert_str_eq(ask(one, "PUBLISH c 1"), ":1\r\n");
		ck_assert_str_eq(peer_read(subscriber), MESSAGE("1"));
		ask(one, "MULTI;SET k v;PUBLISH c 2;EXEC");
		ask(two, "PUBLISH c 3");
		ck_assert_str_eq(peer_read(subscriber), "");
		make_safe(100);
		ck_assert_str_eq(peer_read(subscriber), MESSAGE("2") MESSAGE("3"));
		node_close();
	}
}
END_TEST

START_TEST(notifications_and_monitor_lines_wait)
{
	static const char *const listens[] = {"PSUBSCRIBE __key*", "MONITOR"};
	for (unsigned i = 0; i < 2; i++) {
		open_needing(FENCE_DURABLE);
		ask(one, "CONFIG SET notify-keyspace-events KA");
		ask(two, listens[i]);
		node.stream_end = 100;
		ask(one, "SET k v");
		ck_assert_str_eq(peer_read(two), "");
		make_safe(100);
		ck_assert_str_ne(peer_read(two), "");
		node_close();
	}
}
END_TEST

START_TEST(a_later_push_does_not_hold_an_earlier_one_back)
{
	open_needing(FENCE_DURABLE);
	ask(two, "SUBSCRIBE c");
	node.stream_end = 100;
	ask(one, "MULTI;PUBLISH c 1;EXEC");
	node.stream_end = 200;
	ask(connect_to(1), "MULTI;PUBLISH c 2;EXEC");
	make_safe(100);
	ck_assert_str_eq(peer_read(two), MESSAGE("1"));
	make_safe(200);
	ck_assert_str_eq(peer_read(two), MESSAGE("2"));
	node_close();
}
END_TEST

START_TEST(a_client_that_ends_stays_until_its_reply_is_safe)
{
	for (unsigned i = 0; i < 8; i++) {
		unsigned how = i % 4;
		open_needing(i < 4 ? FENCE_DURABLE : FENCE_WRITTEN);
		node.stream_end = 100;
		send_commands(two, how == 0 ? "INCR n;QUIT" : "INCR n");
		if (how == 1)
			peer_send_text(two, "*1\r\n+PING\r\n");
		if (how == 2)
			peer_fin(two);
		run();
		if (how == 3)
			ck_assert_str_eq(ask(one, "CLIENT KILL ID 2"), ":1\r\n");
		sleep_us(2 * NODE_TIMEOUT_US);
		ck_assert_str_eq(peer_read(two), "");
		ck_assert(!two->released);
		make_safe(100);
		ck_assert_mem_eq(peer_read(two), ":1\r\n", 4);
		ck_assert(peer_got_fin(two));
		node_close();
	}
}
END_TEST

static void
expect_reset(struct conn *conn)
{
	run();
	ck_assert_str_eq(peer_read(conn), "");
	ck_assert(conn->aborted && conn->released);
	ck_assert_uint_eq(clients_ended(CLIENT_END_UNCONFIRMED), 1);
}

START_TEST(a_client_is_reset_after_the_node_timeout_without_a_commit)
{
	for (unsigned quits = 0; quits < 2; quits++) {
		open_needing(FENCE_COMMITTED);
		node.stream_end = 100;
		ask(two, quits ? "INCR n;QUIT" : "INCR n");
		sleep_us(NODE_TIMEOUT_US - 1);
		ck_assert(!two->aborted);
		sleep_us(1);
		ck_assert(two->aborted);
		expect_reset(two);
		close_when_safe();
	}
}
END_TEST

START_TEST(a_new_generation_resets_the_clients_whose_output_is_held)
{
	open_needing(FENCE_COMMITTED);
	node.stream_end = 100;
	ask(two, "INCR n");
	node.fences->generation++;
	node.fences->committed = UINT64_MAX;
	expect_reset(two);
	ck_assert_str_eq(ask(one, "GET n"), "$1\r\n1\r\n");
	close_when_safe();
}
END_TEST

START_TEST(a_new_generation_resets_a_client_whose_reply_is_in_the_mail)
{
	open_needing(FENCE_COMMITTED);
	ask(one, "BLPOP l 0");
	node.lcores[1].stalled = true;
	ask(two, "RPUSH l a");
	node.fences->generation++;
	node.lcores[1].stalled = false;
	expect_reset(one);
	close_when_safe();
}
END_TEST

START_TEST(without_a_lease_a_read_waits_for_the_commit_of_a_later_byte)
{
	open_needing(FENCE_COMMITTED);
	node.stream_end = 100;
	node.fences->committed = 100;
	node.fences->lease_until_us = node.now_us;
	ck_assert_str_eq(ask(one, "GET k"), "");
	node.fences->lease_until_us = UINT64_MAX;
	make_safe(100);
	ck_assert_str_eq(peer_read(one), "");
	node.stream_end = 101;
	make_safe(101);
	ck_assert_str_eq(peer_read(one), "$-1\r\n");
	node_close();
}
END_TEST

START_TEST(a_slow_replica_does_not_release_what_is_not_durable)
{
	open_needing(FENCE_DURABLE);
	node.has_replica = true;
	node.stream_end = 100;
	ask(two, "INCR n");
	sleep_us(100 * MS);
	ck_assert_str_eq(peer_read(two), "");
	ck_assert_uint_eq(serve_next_at(&node.lcores[2].serve), UINT64_MAX);
	make_safe(100);
	ck_assert_str_eq(peer_read(two), ":1\r\n");
	node_close();
}
END_TEST

static void
open_confirmed_for(uint64_t us)
{
	open_needing(FENCE_CONFIRMED);
	node.fences->confirmed_until_us = node.now_us + us;
}

START_TEST(writes_wait_from_the_deadline_until_it_is_extended_or_lifted)
{
	for (unsigned lifts = 0; lifts < 2; lifts++) {
		open_confirmed_for(MS);
		sleep_us(MS - 1);
		ck_assert_str_eq(ask(two, "INCR n"), ":1\r\n");
		sleep_us(1);
		ck_assert_str_eq(ask(two, "INCR n;QUIT"), "");
		ck_assert_str_eq(ask(one, "PING"), "+PONG\r\n");
		ck_assert_uint_eq(node.fences->waiting, 1u << 2);
		ck_assert(!serve_cork_is_over(&node.lcores[2].serve));
		if (lifts)
			node.fences->needs = 0;
		else
			node.fences->confirmed_until_us++;
		ck_assert(serve_cork_is_over(&node.lcores[2].serve));
		run();
		ck_assert_str_eq(peer_read(two), ":2\r\n+OK\r\n");
		node_close();
	}
}
END_TEST

START_TEST(reads_wait_only_from_the_deadline_until_it_is_lifted)
{
	static const char *const cases[][2] = {
		{"GET k", "$-1\r\n"},
		{"DBSIZE", ":0\r\n"},
		{"KEYS *", "*0\r\n"},
	};
	for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		open_confirmed_for(MS);
		node.has_replica = true;
		node.stream_end = 100;
		ck_assert_str_eq(ask(two, cases[i][0]), cases[i][1]);
		node.replica_sent = 100;
		node.paused_us = MS; /* the read was received before that */
		ck_assert_str_eq(ask(two, cases[i][0]), cases[i][1]);
		node.paused_us = 0;
		sleep_us(MS);
		ck_assert_str_eq(ask(two, cases[i][0]), "");
		ck_assert_str_ne(ask(one, "INFO clients"), "");
		ck_assert_uint_eq(node.fences->waiting, 1u << 2);
		node.fences->needs = 0;
		ck_assert(serve_cork_is_over(&node.lcores[2].serve));
		run();
		ck_assert_str_eq(peer_read(two), cases[i][1]);
		node_close();
	}
}
END_TEST

START_TEST(a_pause_inside_a_turn_does_not_hide_the_deadline)
{
	open_confirmed_for(MS);
	node.paused_us = MS;
	ck_assert_str_eq(ask(two, "INCR n"), "");
	node.paused_us = 0;
	run();
	ck_assert_str_eq(peer_read(two), ":1\r\n");
	node_close();
}
END_TEST

START_TEST(a_client_is_reset_after_the_node_timeout_without_a_confirmation)
{
	open_confirmed_for(0);
	ask(two, "INCR n");
	sleep_us(NODE_TIMEOUT_US - 1);
	ck_assert(!two->aborted);
	sleep_us(1);
	expect_reset(two);
	node_close();
}
END_TEST

int
main(void)
{
	return RUN_CASES("serve fences", replies_that_depend_on_keys_wait_for_each_need,
			 other_replies_and_refusals_do_not_wait,
			 only_writes_wait_until_the_file_is_written,
			 a_batch_waits_once_for_the_fence_of_its_last_turn,
			 a_batch_ends_after_many_bytes_or_a_long_time,
			 a_command_that_may_block_waits_for_the_fence_of_the_batch,
			 a_batch_keeps_its_fence_in_a_handover,
			 threads_poll_for_the_file_only_while_few_clients_take_turns,
			 a_blocked_client_waits_for_the_write_that_served_it,
			 only_a_plain_publish_reaches_subscribers_at_once,
			 notifications_and_monitor_lines_wait,
			 a_later_push_does_not_hold_an_earlier_one_back,
			 a_client_that_ends_stays_until_its_reply_is_safe,
			 a_client_is_reset_after_the_node_timeout_without_a_commit,
			 a_new_generation_resets_the_clients_whose_output_is_held,
			 a_new_generation_resets_a_client_whose_reply_is_in_the_mail,
			 without_a_lease_a_read_waits_for_the_commit_of_a_later_byte,
			 a_slow_replica_does_not_release_what_is_not_durable,
			 writes_wait_from_the_deadline_until_it_is_extended_or_lifted,
			 reads_wait_only_from_the_deadline_until_it_is_lifted,
			 a_pause_inside_a_turn_does_not_hide_the_deadline,
			 a_client_is_reset_after_the_node_timeout_without_a_confirmation);
}
