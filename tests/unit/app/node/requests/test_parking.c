/* tests/unit/app/node/requests/test_parking.c - clients of lcore 1 whose slot is locked by lcore 2.
 * They must get the replies that a single Redis would give. */
#include "tests/unit/app/node/requests/fake_node.h"
#include "tests/unit/runner.h"

static struct conn *
open_with_busy_slot(void)
{
	node_open(2);
	hold_slot(2, "busy");
	return connect_to(1);
}

START_TEST(a_busy_slot_stops_only_the_client_that_needs_it)
{
	struct conn *parked = open_with_busy_slot(), *other = connect_to(1);
	send_commands(parked, "INCR free;INCRBY busy 10;INCR free");
	ck_assert_str_eq(ask(other, "INCR free"), ":2\r\n"); /* in the same group */
	ck_assert_str_eq(peer_read(parked), ":1\r\n");
	ck_assert_str_eq(ask(parked, "INCR free"), "");
	ck_assert_str_eq(ask(other, "GET free"), "$1\r\n2\r\n");
	release_slots(2);
	sleep_us(1 * MS); /* nobody wakes lcore 1 */
	ck_assert_str_eq(peer_read(parked), ":10\r\n:3\r\n:4\r\n");
	node_close();
}
END_TEST

START_TEST(parked_clients_are_retried_in_the_order_of_their_arrival)
{
	struct conn *first = open_with_busy_slot(), *second = connect_to(1), *third = connect_to(1);
	ask(third, "INCR busy");
	ask(first, "INCR busy");
	for (unsigned i = 0; i < 10; i++)
		sleep_us(1 * MS);
	ask(second, "INCR busy");
	release_slots(2);
	run();
	ck_assert_str_eq(peer_read(third), ":1\r\n");
	ck_assert_str_eq(peer_read(first), ":2\r\n");
	ck_assert_str_eq(peer_read(second), ":3\r\n");
	node_close();
}
END_TEST

START_TEST(a_parked_inline_command_is_unquoted_once)
{
	struct conn *conn = open_with_busy_slot();
	peer_send_text(conn, "PING\r\nSET busy \"a \\x5cx41\"\r\nGET busy\r\n");
	run();
	ck_assert_str_eq(peer_read(conn), "+PONG\r\n");
	release_slots(2);
	run();
	ck_assert_str_eq(peer_read(conn), "+OK\r\n$6\r\na \\x41\r\n");
	node_close();
}
END_TEST

START_TEST(a_transaction_waits_as_a_whole)
{
	struct conn *conn = open_with_busy_slot();
	ck_assert_str_eq(ask(conn, "MULTI;INCR free;INCR busy;EXEC"),
			 "+OK\r\n+QUEUED\r\n+QUEUED\r\n");
	ck_assert_str_eq(ask(connect_to(1), "INCRBY free 10"), ":10\r\n");
	release_slots(2);
	run();
	ck_assert_str_eq(peer_read(conn), "*2\r\n:11\r\n:1\r\n");
	node_close();
}
END_TEST

START_TEST(a_protocol_error_waits_behind_a_parked_command)
{
	struct conn *conn = open_with_busy_slot();
	peer_send_text(conn, "*2\r\n$4\r\nINCR\r\n$4\r\nbusy\r\n*x\r\n");
	run();
	ck_assert_str_eq(peer_read(conn), "");
	release_slots(2);
	run();
	ck_assert_str_eq(peer_read(conn),
			 ":1\r\n-ERR Protocol error: invalid multibulk length\r\n");
	ck_assert(peer_got_fin(conn));
	node_close();
}
END_TEST

START_TEST(a_parked_client_gets_its_replies_after_a_fin)
{
	struct conn *conn = open_with_busy_slot();
	send_commands(conn, "INCR busy;INCR busy");
	peer_fin(conn);
	run();
	ck_assert(!conn->released);
	release_slots(2);
	run();
	ck_assert_str_eq(peer_read(conn), ":1\r\n:2\r\n");
	ck_assert(peer_got_fin(conn));
	node_close();
}
END_TEST

START_TEST(the_commands_of_a_parked_client_run_after_a_reset)
{
	for (unsigned same_turn = 0; same_turn <= 1; same_turn++) {
		struct conn *conn = open_with_busy_slot();
		send_commands(conn, "INCR busy;INCR busy");
		if (!same_turn)
			run();
		peer_reset(conn);
		run();
		release_slots(2);
		run();
		ck_assert(conn->released);
		ck_assert_str_eq(ask(connect_to(2), "GET busy"), "$1\r\n2\r\n");
		node_close();
	}
}
END_TEST

START_TEST(a_killed_client_is_closed_while_its_slot_is_busy)
{
	const char *const requests[] = {"*2\r\n$4\r\nINCR\r\n$4\r\nbusy\r\n", "INCR busy\r\n"};
	for (unsigned i = 0; i < 2; i++) {
		struct conn *conn = open_with_busy_slot();
		peer_send_text(conn, requests[i]);
		run();
		release_slots(2);
		struct conn *killer = connect_to(2);
		send_commands(killer, "CLIENT KILL TYPE normal");
		turn(2);
		ck_assert_str_eq(peer_read(killer), ":1\r\n");
		hold_slot(2, "busy");
		run();
		ck_assert(conn->released);
		ck_assert_str_eq(peer_read(conn), "");
		ck_assert_uint_eq(clients_ended(CLIENT_END_KILLED), 1);
		release_slots(2);
		ck_assert_str_eq(ask(killer, "EXISTS busy"), ":0\r\n");
		node_close();
	}
}
END_TEST

START_TEST(a_pause_that_began_meanwhile_stops_a_parked_write)
{
	struct conn *conn = open_with_busy_slot();
	ask(conn, "INCR busy");
	release_slots(2);
	send_commands(connect_to(2), "CLIENT PAUSE 100 WRITE");
	turn(2);
	run();
	ck_assert_str_eq(peer_read(conn), "");
	sleep_us(101 * MS);
	ck_assert_str_eq(peer_read(conn), ":1\r\n");
	node_close();
}
END_TEST

START_TEST(a_blocked_client_may_time_out_while_its_slot_is_busy)
{
	node_open(2);
	struct conn *conn = connect_to(1);
	ask(conn, "BLPOP busy 1;PING");
	hold_slot(2, "busy");
	sleep_us(1001 * MS);
	release_slots(2);
	sleep_us(1 * MS);
	ck_assert_str_eq(peer_read(conn), "*-1\r\n+PONG\r\n");
	ck_assert_str_eq(ask(connect_to(2), "RPUSH busy a;LLEN busy"), ":1\r\n:1\r\n");
	ck_assert_int_eq(info_field("blocked_clients"), 0);
	node_close();
}
END_TEST

int
main(void)
{
	return RUN_CASES("serve_parking", a_busy_slot_stops_only_the_client_that_needs_it,
			 parked_clients_are_retried_in_the_order_of_their_arrival,
			 a_parked_inline_command_is_unquoted_once, a_transaction_waits_as_a_whole,
			 a_protocol_error_waits_behind_a_parked_command,
			 a_parked_client_gets_its_replies_after_a_fin,
			 the_commands_of_a_parked_client_run_after_a_reset,
			 a_killed_client_is_closed_while_its_slot_is_busy,
			 a_pause_that_began_meanwhile_stops_a_parked_write,
			 a_blocked_client_may_time_out_while_its_slot_is_busy);
}
