/* tests/unit/app/node/requests/test_requests.c - from segments to replies on one lcore: order,
 * broken input, the end of a connection, and limits. Replies are those of redis-server 7.0.15. */
#include <stdio.h>
#include <string.h>

#include "app/db/exec/admit/refusal.h"
#include "tests/unit/app/node/requests/fake_node.h"
#include "tests/unit/runner.h"

#define KB ((size_t)1024)

static char request[1200 * KB], expected[64 * KB];

#define APPEND(buffer, ...)                                                                        \
	snprintf((buffer) + strlen(buffer), sizeof(buffer) - strlen(buffer), __VA_ARGS__)

static struct conn *
open_client(unsigned lcores)
{
	request[0] = expected[0] = '\0';
	node_open(lcores);
	return connect_to(1);
}

/* Sends text in segments of size bytes. With turns, the lcore has a turn after each. */
static void
send_in_segments(struct conn *conn, const char *text, size_t size, bool turns)
{
	for (size_t left = strlen(text); left > 0 && !conn->released;) {
		size_t len = left < size ? left : size;
		peer_send_bytes(conn, text, len);
		text += len;
		left -= len;
		if (turns)
			turn(1);
	}
	run();
}

/* Sets the key big to len bytes. */
static void
set_big(struct conn *conn, size_t len)
{
	size_t head = (size_t)snprintf(request, sizeof(request), "SET big ");
	memset(request + head, 'v', len);
	request[head + len] = '\0';
	ck_assert_str_eq(ask(conn, request), "+OK\r\n");
}

START_TEST(a_pipeline_is_answered_in_order_wherever_it_is_cut)
{
	const size_t sizes[] = {1, 2, 7, 21, 22, 100, 1448, 64 * KB}; /* a command has 21 bytes */
	for (unsigned i = 0; i < 4 * sizeof(sizes) / sizeof(sizes[0]); i++) {
		struct conn *conn = open_client(1 + i % 2);
		for (unsigned n = 1; n <= 3 * CALL_GROUP_MAX + 1; n++) {
			APPEND(request, "*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n");
			APPEND(expected, ":%u\r\n", n);
		}
		send_in_segments(conn, request, sizes[i / 4], i / 2 % 2 == 1);
		ck_assert_str_eq(peer_read(conn), expected);
		node_close();
	}
}
END_TEST

START_TEST(one_group_serves_many_connections_and_each_gets_its_own_replies)
{
	struct conn *conns[2 * CALL_GROUP_MAX];
	node_open(1);
	for (unsigned i = 0; i < 2 * CALL_GROUP_MAX; i++)
		conns[i] = connect_to(1);
	for (unsigned i = 0; i < 2 * CALL_GROUP_MAX; i++) {
		snprintf(request, sizeof(request), "INCRBY key%u %u", i, i);
		send_commands(conns[i], request);
	}
	turn(1);
	ck_assert_uint_eq(node.lcores[1].serve.counters.batches, 2);
	for (unsigned i = 0; i < 2 * CALL_GROUP_MAX; i++) {
		snprintf(expected, sizeof(expected), ":%u\r\n", i);
		ck_assert_str_eq(peer_read(conns[i]), expected);
	}
	node_close();
}
END_TEST

START_TEST(a_command_runs_when_its_last_byte_has_arrived)
{
	struct conn *conn = open_client(1);
	send_in_segments(conn, "*1\r\n$4\r\nPING\r\n*2\r\n$4\r\nECHO\r\n$5\r\nhe", KB, true);
	ck_assert_str_eq(peer_read(conn), "+PONG\r\n");
	ck_assert_uint_eq(conn_unread(conn), 0); /* no segment is kept between turns */
	send_in_segments(conn, "llo\r", KB, true);
	ck_assert_str_eq(peer_read(conn), "");
	send_in_segments(conn, "\n", KB, true);
	ck_assert_str_eq(peer_read(conn), "$5\r\nhello\r\n");
	node_close();
}
END_TEST

START_TEST(inline_and_empty_commands_mix_with_arrays)
{
	for (unsigned i = 0; i < 4; i++) {
		struct conn *conn = open_client(1 + i % 2);
		send_in_segments(conn,
				 "SET k \"a \\x41\"\r\n\r\n*0\r\n*2\r\n$3\r\nGET\r\n$1\r\nk\r\n"
				 "APPEND k 'b'\n*-1\r\nPING\r\n",
				 i < 2 ? KB : 3, true);
		ck_assert_str_eq(peer_read(conn), "+OK\r\n$3\r\na A\r\n:4\r\n+PONG\r\n");
		node_close();
	}
}
END_TEST

START_TEST(a_command_may_have_more_arguments_than_a_group)
{
	for (unsigned i = 0; i < 8; i++) {
		struct conn *conn = open_client(1 + i % 2);
		unsigned elements = SERVE_ARGS_MAX - 4 + i / 2; /* around the limit */
		APPEND(request, "LLEN list;RPUSH list");
		for (unsigned n = 1; n <= elements; n++)
			APPEND(request, " %u", n);
		APPEND(request, ";LINDEX list -1");
		APPEND(expected, ":0\r\n:%u\r\n$4\r\n%u\r\n", elements, elements);
		ck_assert_str_eq(ask(conn, request), expected);
		node_close();
	}
}
END_TEST

START_TEST(a_wide_command_without_memory_closes_only_its_client)
{
	struct conn *conn = open_client(1), *other = connect_to(1);
	APPEND(request, "RPUSH list");
	for (unsigned n = 0; n < SERVE_ARGS_MAX; n++)
		APPEND(request, " x");
	node.lcores[1].memory.refuse_in = 1;
	ck_assert_str_eq(ask(conn, request), "");
	ck_assert(conn->released);
	ck_assert_uint_eq(clients_ended(CLIENT_END_NO_MEMORY), 1);
	ck_assert_str_eq(ask(other, "LLEN list"), ":0\r\n");
	node_close();
}
END_TEST

START_TEST(a_protocol_error_follows_the_earlier_replies_and_closes)
{
	const char *const rows[][2] = {
		{"*x\r\n", "invalid multibulk length"},
		{"*1\r\n$-2\r\n", "invalid bulk length"},
		{"*1\r\n+PING\r\n", "expected '$', got '+'"},
		{"ECHO \"a\r\n", "unbalanced quotes in request"},
	};
	for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		struct conn *conn = open_client(1);
		/* KEYS waits for the barrier. */
		APPEND(request, "INCR n\r\nKEYS x\r\nINCR n\r\n%sINCR n\r\n", rows[i][0]);
		APPEND(expected, ":1\r\n*0\r\n:2\r\n-ERR Protocol error: %s\r\n", rows[i][1]);
		send_in_segments(conn, request, KB, true);
		ck_assert_str_eq(peer_read(conn), expected);
		ck_assert(peer_got_fin(conn));
		ck_assert_uint_eq(clients_ended(CLIENT_END_PROTOCOL), 1);
		ck_assert_str_eq(ask(connect_to(1), "GET n"), "$1\r\n2\r\n");
		node_close();
	}
}
END_TEST

START_TEST(nothing_after_quit_runs_or_is_answered)
{
	struct conn *conn = open_client(1);
	send_commands(conn, "INCR n;QUIT;INCR n");
	peer_send_text(conn, "*x\r\n");
	run();
	ck_assert_str_eq(peer_read(conn), ":1\r\n+OK\r\n");
	ck_assert(peer_got_fin(conn));
	ck_assert_uint_eq(clients_ended(CLIENT_END_QUIT), 1);
	ck_assert_str_eq(ask(connect_to(1), "GET n"), "$1\r\n1\r\n");
	node_close();
}
END_TEST

START_TEST(complete_commands_before_a_fin_are_answered)
{
	struct conn *conn = open_client(1);
	send_commands(conn, "INCR n;KEYS x;INCR n");
	peer_send_text(conn, "*2\r\n$4\r\nINCR\r\n$1\r\n");
	peer_fin(conn);
	run();
	ck_assert_str_eq(peer_read(conn), ":1\r\n*0\r\n:2\r\n");
	ck_assert(peer_got_fin(conn));
	ck_assert_uint_eq(clients_ended(CLIENT_END_PEER), 1);
	node_close();
}
END_TEST

START_TEST(commands_that_came_with_a_reset_run)
{
	struct conn *conn = open_client(1);
	send_commands(conn, "INCR n;INCR n");
	peer_reset(conn);
	turn(1);
	ck_assert(conn->released);
	ck_assert_uint_eq(clients_ended(CLIENT_END_PEER), 1);
	ck_assert_str_eq(ask(connect_to(1), "GET n"), "$1\r\n2\r\n");
	node_close();
}
END_TEST

START_TEST(maxclients_counts_the_clients_of_all_lcores)
{
	struct conn *first = open_client(2), *second = connect_to(2);
	for (unsigned i = 1; i <= 2; i++)
		server_config(node.lcores[i].serve.of.server)->maxclients = 2;
	struct conn *third = peer_connect(&node.lcores[2].stack);
	ck_assert_str_eq(ask(third, "PING"), "-ERR max number of clients reached\r\n");
	ck_assert(peer_got_fin(third));
	ck_assert_str_eq(ask(first, "QUIT"), "+OK\r\n");
	ck_assert_int_eq(info_field("rejected_connections"), 1);
	ck_assert_str_eq(ask(connect_to(2), "PING"), "+PONG\r\n");
	ck_assert_str_eq(ask(second, "PING"), "+PONG\r\n");
	node_close();
}
END_TEST

START_TEST(protected_mode_closes_a_connection_before_it_has_a_session)
{
	struct conn *earlier = open_client(1);
	struct server *server = node.lcores[1].serve.of.server;
	ck_assert_str_eq(ask(earlier, "CONFIG SET protected-mode yes"), "+OK\r\n");
	struct conn *refused = peer_connect(&node.lcores[1].stack);
	const char *said = ask(refused, "AUTH default anything;PSYNC ? -1");
	ck_assert_ptr_eq(strstr(said, "-DENIED Redis is running in protected mode"), said);
	ck_assert_str_eq(strchr(said, '\r'), "\r\n");
	ck_assert(peer_got_fin(refused));
	ck_assert_uint_eq(counter_read(&server_refusals(server)->refused[REFUSAL_DENIED]), 1);
	ck_assert_uint_eq(server_counters(server)->connections, 1);
	ck_assert_str_eq(ask(earlier, "CONFIG SET requirepass secret"), "+OK\r\n");
	ck_assert_str_eq(ask(connect_to(1), "AUTH secret"), "+OK\r\n");
	node_close();
}
END_TEST

static void
set_output_limits(struct conn *conn, const char *limits)
{
	snprintf(request, sizeof(request),
		 "CONFIG SET client-output-buffer-limit \"normal %s\"\r\n", limits);
	send_in_segments(conn, request, KB, true);
	ck_assert_str_eq(peer_read(conn), "+OK\r\n");
}

START_TEST(a_client_that_does_not_read_is_closed_at_the_hard_limit)
{
	struct conn *reader = open_client(1), *stalled = connect_to(1);
	set_big(reader, 100 * KB);
	set_output_limits(reader, "450kb 0 0");
	stalled->peer_stalls = true;
	for (unsigned i = 0; i < 6; i++) {
		ck_assert(i > 4 || !stalled->released);
		if (!stalled->released)
			ask(stalled, "GET big");
		ck_assert_uint_eq(strlen(ask(reader, "GET big")),
				  strlen("$102400\r\n\r\n") + 100 * KB);
	}
	ck_assert(stalled->released);
	ck_assert_uint_eq(clients_ended(CLIENT_END_OUTPUT), 1);
	ck_assert_uint_eq(node.warnings, 1);
	node_close();
}
END_TEST

START_TEST(the_soft_limit_closes_a_client_that_stays_above_it)
{
	struct conn *slow = open_client(1), *stalled = connect_to(1);
	set_big(slow, 100 * KB);
	set_output_limits(slow, "0 64kb 5");
	slow->peer_stalls = stalled->peer_stalls = true;
	ask(slow, "GET big");
	ask(stalled, "GET big");
	for (unsigned second = 1; second <= 8; second++) {
		sleep_us(1000 * MS);
		ck_assert(second > 5 || !stalled->released);
		slow->peer_stalls = second < 3;
	}
	ck_assert(stalled->released);
	ck_assert(!slow->released);
	ck_assert_uint_eq(clients_ended(CLIENT_END_OUTPUT), 1);
	node_close();
}
END_TEST

START_TEST(a_command_beyond_the_query_limit_closes_its_client_without_a_reply)
{
	struct conn *conn = open_client(1);
	ck_assert_str_eq(ask(conn, "CONFIG SET client-query-buffer-limit 1mb"), "+OK\r\n");
	size_t head = (size_t)APPEND(request, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%zu\r\n", 2048 * KB);
	memset(request + head, 'v', 1000 * KB);
	request[head + 1000 * KB] = '\0';
	send_in_segments(conn, request, 60 * KB, true);
	ck_assert(!conn->released);
	send_in_segments(conn, request + head, 60 * KB, true);
	ck_assert(conn->released);
	ck_assert_str_eq(peer_read(conn), "");
	ck_assert_uint_eq(clients_ended(CLIENT_END_INPUT), 1);
	node_close();
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"serve_requests", a_pipeline_is_answered_in_order_wherever_it_is_cut,
		one_group_serves_many_connections_and_each_gets_its_own_replies,
		a_command_runs_when_its_last_byte_has_arrived,
		inline_and_empty_commands_mix_with_arrays,
		a_command_may_have_more_arguments_than_a_group,
		a_wide_command_without_memory_closes_only_its_client,
		a_protocol_error_follows_the_earlier_replies_and_closes,
		nothing_after_quit_runs_or_is_answered, complete_commands_before_a_fin_are_answered,
		commands_that_came_with_a_reset_run, maxclients_counts_the_clients_of_all_lcores,
		protected_mode_closes_a_connection_before_it_has_a_session,
		a_client_that_does_not_read_is_closed_at_the_hard_limit,
		the_soft_limit_closes_a_client_that_stays_above_it,
		a_command_beyond_the_query_limit_closes_its_client_without_a_reply);
}
