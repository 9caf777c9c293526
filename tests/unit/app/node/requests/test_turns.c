/* tests/unit/app/node/requests/test_turns.c - work that is spread over turns keeps its order. */
#include <string.h>

#include "app/db/exec/server_internal.h"
#include "tests/unit/app/node/requests/fake_node.h"
#include "tests/unit/runner.h"

#define LISTENERS 100u
#define PIPELINE  (2 * TURN_UNITS)

#define MESSAGE(channel, text) "*3\r\n$7\r\nmessage\r\n$1\r\n" channel "\r\n$1\r\n" text "\r\n"

START_TEST(a_request_passes_a_long_pipeline_which_still_ends_after_its_fin)
{
	static char pipeline[PIPELINE * sizeof("INCR n;")];
	node_open(1);
	struct conn *busy = connect_to(1), *other = connect_to(1);
	for (char *at = pipeline; at < pipeline + PIPELINE * strlen("INCR n;");)
		at = stpcpy(at, "INCR n;");
	send_commands(busy, pipeline);
	peer_fin(busy);
	send_commands(other, "INCRBY n 0");
	turn(1);
	ck_assert_str_eq(peer_read(other), ":2048\r\n");
	run();
	run();
	ck_assert_str_eq(ask(other, "INCRBY n 0"), ":16384\r\n");
	ck_assert(peer_got_fin(busy));
	node_close();
}
END_TEST

START_TEST(a_parked_client_runs_one_group_if_that_spends_the_share)
{
	char pipeline[sizeof("GET k;") * 4 * CALL_GROUP_MAX];
	node_open(1);
	struct conn *busy = connect_to(1);
	let_groups_spend_turns(1);
	for (char *at = pipeline; at < pipeline + strlen("GET k;") * 4 * CALL_GROUP_MAX;)
		at = stpcpy(at, "GET k;");
	send_commands(busy, pipeline);
	turn(1);
	ck_assert_uint_eq(strlen(peer_read(busy)), strlen("$-1\r\n") * 2 * CALL_GROUP_MAX);
	for (unsigned i = 0; i < 2; i++) {
		turn(1);
		ck_assert_uint_eq(strlen(peer_read(busy)), CALL_GROUP_MAX * strlen("$-1\r\n"));
	}
	node_close();
}
END_TEST

START_TEST(a_late_lcore_begins_only_short_commands)
{
	node_open(2);
	struct conn *late = connect_to(1), *punctual = connect_to(2);
	node.barrier.actor = 2;
	node.barrier.closed = 1u << 1;
	node.barrier.deadlines = 1;
	ck_assert_str_eq(ask(late, "INCR n;SMEMBERS s;INCR n"), ":1\r\n");
	ck_assert_str_eq(ask(punctual, "SMEMBERS s"), "*0\r\n");
	node.barrier.actor = 0;
	sleep_us(MS);
	ck_assert_str_eq(peer_read(late), "*0\r\n:2\r\n");
	node.barrier.actor = node.barrier.deadlines = 2;
	ck_assert_str_eq(ask(late, "SMEMBERS s"), "");
	sleep_us(BARRIER_CLOSED_US + MS);
	ck_assert_str_eq(peer_read(late), "*0\r\n");
	node.barrier.actor = 0;
	node_close();
}
END_TEST

/* The oldest subscribers are the last to get a queued message. */
START_TEST(a_queued_message_precedes_later_messages_and_replies)
{
	struct conn *listeners[LISTENERS];
	node_open(1);
	struct conn *publisher = connect_to(1), *newcomer = connect_to(1);
	for (unsigned i = 0; i < LISTENERS; i++) {
		listeners[i] = connect_to(1);
		ask(listeners[i], i == 0 ? "SUBSCRIBE a b" : "SUBSCRIBE a");
	}
	send_commands(publisher, "PUBLISH a 1;PUBLISH b 2;PUBLISH a 3");
	turn(1);
	ck_assert_str_eq(peer_read(listeners[1]), "");
	for (unsigned i = LISTENERS / 2; i < LISTENERS; i++)
		peer_reset(listeners[i]);
	send_commands(newcomer, "SUBSCRIBE a");
	ck_assert_str_eq(ask(listeners[1], "QUIT"), MESSAGE("a", "1") MESSAGE("a", "3") "+OK\r\n");
	ck_assert_str_eq(peer_read(listeners[0]),
			 MESSAGE("a", "1") MESSAGE("b", "2") MESSAGE("a", "3"));
	for (unsigned i = 2; i < LISTENERS / 2; i++)
		ck_assert_str_eq(peer_read(listeners[i]), MESSAGE("a", "1") MESSAGE("a", "3"));
	ck_assert_ptr_null(strstr(peer_read(newcomer), "message"));
	node_close();
}
END_TEST

static struct conn *
queue_kilobytes(unsigned lcore, const char *first, size_t kb)
{
	static char command[300 << 10];
	struct conn *conn = connect_to(lcore);
	char *value = stpcpy(command, "MULTI;SET key ");
	memset(value, 'x', kb << 10);
	value[kb << 10] = '\0';
	ask(conn, first);
	ask(conn, command);
	return conn;
}

START_TEST(the_largest_client_of_any_lcore_is_evicted)
{
	node_open(2);
	struct conn *large = queue_kilobytes(2, "CONFIG SET maxmemory-clients 200kb", 150);
	struct conn *exempt = queue_kilobytes(1, "CLIENT NO-EVICT on", 280);
	ck_assert(!large->released);
	struct conn *small = queue_kilobytes(1, "PING", 60);
	ck_assert(large->aborted && !small->released && !exempt->released);
	ck_assert_uint_eq(clients_ended(CLIENT_END_EVICTED), 1);
	ck_assert_int_eq(info_field("evicted_clients"), 1);
	node_close();
}
END_TEST

int
main(void)
{
	return RUN_CASES("serve_turns",
			 a_request_passes_a_long_pipeline_which_still_ends_after_its_fin,
			 a_parked_client_runs_one_group_if_that_spends_the_share,
			 a_late_lcore_begins_only_short_commands,
			 a_queued_message_precedes_later_messages_and_replies,
			 the_largest_client_of_any_lcore_is_evicted);
}
