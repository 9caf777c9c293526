/* tests/unit/app/node/requests/test_waiting.c - commands that wait for a key, the barrier, a pause,
 * a replica or another lcore. Replies are those of redis-server 7.0.15. */
#include <string.h>

#include "app/db/store/slot_table.h"
#include "tests/unit/app/node/requests/fake_node.h"
#include "tests/unit/runner.h"

static struct conn *one, *two; /* a client of each lcore; their ids are 1 and 2 */

static void
open_clients(void)
{
	node_open(2);
	one = connect_to(1);
	two = connect_to(2);
}

static void
close_with_nobody_blocked(void)
{
	ck_assert_int_eq(info_field("blocked_clients"), 0);
	node_close();
}

static unsigned
count_of(const char *text, const char *part)
{
	unsigned count = 0;
	for (; (text = strstr(text, part)) != NULL; text++)
		count++;
	return count;
}

/* Asserts that text is a bulk string of the announced length, and returns what follows it. */
static const char *
after_bulk(const char *text)
{
	char *end;
	ck_assert_int_eq(text[0], '$');
	size_t len = strtoul(text + 1, &end, 10);
	ck_assert_uint_ge(strlen(end), len + 4);
	ck_assert_mem_eq(end + 2 + len, "\r\n", 2);
	return end + len + 4;
}

/* ---- keys ---- */

START_TEST(blocked_clients_are_served_in_order_and_go_on)
{
	open_clients();
	struct conn *pusher = connect_to(1);
	ck_assert_str_eq(ask(two, "PING;BLPOP list 0;ECHO two"), "+PONG\r\n");
	ck_assert_str_eq(ask(one, "BLPOP list 0"), "");
	ck_assert_str_eq(ask(one, "ECHO one"), "");
	ck_assert_int_eq(info_field("blocked_clients"), 2);
	ck_assert_str_eq(ask(pusher, "RPUSH list a b c;LLEN list"), ":3\r\n:1\r\n");
	ck_assert_str_eq(peer_read(two), "*2\r\n$4\r\nlist\r\n$1\r\na\r\n$3\r\ntwo\r\n");
	ck_assert_str_eq(peer_read(one), "*2\r\n$4\r\nlist\r\n$1\r\nb\r\n$3\r\none\r\n");
	close_with_nobody_blocked();
}
END_TEST

START_TEST(a_blocked_client_times_out)
{
	open_clients();
	ask(two, "BLPOP list 0.5;PING");
	sleep_us(499 * MS);
	ck_assert_str_eq(peer_read(two), "");
	sleep_us(2 * MS);
	ck_assert_str_eq(peer_read(two), "*-1\r\n+PONG\r\n");
	close_with_nobody_blocked();
}
END_TEST

START_TEST(a_blocked_client_that_left_takes_nothing_and_runs_nothing)
{
	for (unsigned i = 0; i < 4; i++) {
		open_clients();
		send_commands(two, "BLPOP list 0;SET later 1");
		if (i < 2)
			run();
		(i % 2 == 0 ? peer_fin : peer_reset)(two);
		run();
		ck_assert(two->released);
		ck_assert_str_eq(peer_read(two), "");
		ck_assert_str_eq(ask(one, "RPUSH list a;LLEN list;EXISTS later"),
				 ":1\r\n:1\r\n:0\r\n");
		close_with_nobody_blocked();
	}
}
END_TEST

/* ---- the barrier and the control lcore ---- */

START_TEST(a_command_that_waits_for_the_barrier_holds_back_only_its_client)
{
	open_clients();
	node.lcores[2].stalled = true;
	ck_assert_str_eq(ask(one, "SET a 1;KEYS b;DEL b"), "+OK\r\n");
	ck_assert_str_eq(ask(connect_to(1), "SET b 1"), "+OK\r\n");
	node.lcores[2].stalled = false;
	run();
	ck_assert_str_eq(peer_read(one), "*1\r\n$1\r\nb\r\n:1\r\n");
	close_with_nobody_blocked();
}
END_TEST

START_TEST(config_set_is_answered_when_the_control_lcore_has_applied_it)
{
	open_clients();
	node.control_stalled = true;
	ck_assert_str_eq(ask(two, "CONFIG SET timeout 50;PING"), "");
	ck_assert_int_eq(info_field("blocked_clients"), 0);
	node.control_stalled = false;
	turn(1);
	ck_assert(serve_wait_is_over(&node.lcores[2].serve));
	turn(2);
	ck_assert_str_eq(peer_read(two), "+OK\r\n+PONG\r\n");
	close_with_nobody_blocked();
}
END_TEST

/* ---- CLIENT PAUSE ---- */

START_TEST(a_pause_of_writes_lets_reads_pass_and_ends_in_time)
{
	open_clients();
	ck_assert_str_eq(ask(one, "CLIENT PAUSE 100 WRITE"), "+OK\r\n");
	ck_assert_str_eq(ask(two, "EXISTS n;INCR n;EXISTS n"), ":0\r\n");
	ck_assert_str_eq(ask(one, "EXISTS n"), ":0\r\n");
	ck_assert_int_eq(info_field("blocked_clients"), 1);
	sleep_us(99 * MS);
	ck_assert_str_eq(peer_read(two), "");
	sleep_us(2 * MS);
	ck_assert_str_eq(peer_read(two), ":1\r\n:1\r\n");
	close_with_nobody_blocked();
}
END_TEST

START_TEST(paused_writes_run_before_later_ones_of_any_lcore)
{
	open_clients();
	struct conn *next = connect_to(2);
	ask(one, "CLIENT PAUSE 100000 WRITE");
	ask(two, "INCR n");
	ask(next, "INCR n");
	send_commands(one, "CLIENT UNPAUSE");
	turn(1);
	ck_assert_str_eq(peer_read(one), "+OK\r\n");
	ck_assert_str_eq(ask(one, "INCR n"), ":3\r\n"); /* lcore 1 has the first turn */
	ck_assert_str_eq(peer_read(two), ":1\r\n");
	ck_assert_str_eq(peer_read(next), ":2\r\n");
	close_with_nobody_blocked();
}
END_TEST

START_TEST(a_paused_write_is_dropped_when_its_client_leaves)
{
	open_clients();
	ask(one, "CLIENT PAUSE 100000 WRITE");
	ask(two, "INCR n");
	peer_fin(two);
	run();
	ck_assert(two->released);
	ck_assert_int_eq(info_field("blocked_clients"), 0);
	ck_assert_str_eq(ask(one, "CLIENT UNPAUSE;EXISTS n"), "+OK\r\n:0\r\n");
	node_close();
}
END_TEST

START_TEST(a_client_that_is_paused_and_then_blocks_counts_once)
{
	open_clients();
	ask(one, "CLIENT PAUSE 100 WRITE");
	ask(two, "BLPOP list 0");
	sleep_us(101 * MS);
	ck_assert_int_eq(info_field("blocked_clients"), 1);
	ask(one, "RPUSH list a");
	ck_assert_str_eq(peer_read(two), "*2\r\n$4\r\nlist\r\n$1\r\na\r\n");
	close_with_nobody_blocked();
}
END_TEST

/* ---- replicas ---- */

/* The replica has been sent the whole stream, and has acknowledged none of it. */
static void
open_with_replica(void)
{
	open_clients();
	node.has_replica = true;
	node.stream_end = node.replica_sent = 100;
	ck_assert_str_eq(ask(two, "SET a 1"), "+OK\r\n");
}

START_TEST(wait_ends_when_the_earlier_writes_are_acknowledged)
{
	open_with_replica();
	ck_assert_str_eq(ask(two, "WAIT 1 0;PING"), "");
	ck_assert_uint_eq(node.acks_asked, 1);
	node.stream_end = 200; /* other clients write */
	node.replica_acked = 99;
	ck_assert_int_eq(info_field("blocked_clients"), 1);
	ck_assert(!serve_wait_is_over(&node.lcores[2].serve));
	node.replica_acked = 100;
	ck_assert(serve_wait_is_over(&node.lcores[2].serve));
	turn(2);
	ck_assert_str_eq(peer_read(two), ":1\r\n+PONG\r\n");
	close_with_nobody_blocked();
}
END_TEST

START_TEST(wait_times_out_with_the_count_so_far)
{
	open_with_replica();
	node.replica_acked = 100;
	ask(two, "WAIT 2 50");
	ck_assert_uint_eq(serve_next_at(&node.lcores[2].serve), node.now_us + 50 * MS);
	sleep_us(49 * MS);
	run();
	ck_assert_str_eq(peer_read(two), "");
	sleep_us(1 * MS);
	ck_assert_str_eq(peer_read(two), ":1\r\n");
	close_with_nobody_blocked();
}
END_TEST

START_TEST(wait_ends_by_client_unblock_and_when_its_client_leaves)
{
	open_with_replica();
	ask(two, "WAIT 1 0;WAIT 1 0;WAIT 1 0");
	ck_assert_str_eq(ask(one, "CLIENT UNBLOCK 2"), ":1\r\n");
	ck_assert_str_eq(peer_read(two), ":0\r\n");
	ck_assert_str_eq(ask(one, "CLIENT UNBLOCK 2 ERROR"), ":1\r\n");
	ck_assert_str_eq(peer_read(two), "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n");
	ck_assert_int_eq(info_field("blocked_clients"), 1);
	peer_reset(two);
	run();
	ck_assert(two->released);
	close_with_nobody_blocked();
}
END_TEST

START_TEST(the_reply_to_a_write_leaves_after_the_stream_or_after_100_ms)
{
	open_with_replica();
	node.stream_end = 200;
	ck_assert_str_eq(ask(two, "INCR n"), "");
	ck_assert_str_eq(ask(one, "PING"), "+PONG\r\n");
	node.replica_sent = 200;
	ck_assert(serve_cork_is_over(&node.lcores[2].serve));
	run();
	ck_assert_str_eq(peer_read(two), ":1\r\n");
	node.stream_end = 300;
	ask(two, "INCR n");
	sleep_us(99 * MS);
	ck_assert_str_eq(peer_read(two), "");
	sleep_us(1 * MS);
	ck_assert_str_eq(peer_read(two), ":2\r\n");
	close_with_nobody_blocked();
}
END_TEST

/* ---- mail ---- */

START_TEST(a_gather_lists_the_clients_of_all_lcores)
{
	const unsigned each = 20; /* their lines do not fit into a waiter */
	struct conn *conns[FAKE_LCORES_MAX];
	node_open(FAKE_LCORES_MAX);
	for (unsigned i = 0; i < each * FAKE_LCORES_MAX; i++)
		conns[i % FAKE_LCORES_MAX] = connect_to(1 + i % FAKE_LCORES_MAX);
	for (unsigned i = 0; i < FAKE_LCORES_MAX; i++) {
		const char *reply = ask(conns[i], "CLIENT LIST;PING");
		ck_assert_uint_eq(count_of(reply, " addr="), (uintmax_t)each * FAKE_LCORES_MAX);
		ck_assert_str_eq(after_bulk(reply), "+PONG\r\n");
	}
	close_with_nobody_blocked();
}
END_TEST

START_TEST(a_gather_waits_for_room_in_a_full_ring)
{
	for (unsigned i = 0; i < 3; i++) { /* on its way out, on its way back, and as a reply */
		open_clients();
		struct conn *conn = i < 2 ? one : two;
		unsigned full = i == 1 ? 1 : 2, sender = 3 - full;
		node.lcores[full].ring_full = true;
		ck_assert_str_eq(ask(conn, "INFO clients;PING"), "");
		ck_assert_uint_eq(node.lcores[sender].serve.counters.mail_full, 1);
		ck_assert(serve_settle(&node.lcores[sender].serve, node.now_us)); /* no sleep */
		node.lcores[full].ring_full = false;
		run();
		const char *reply = peer_read(conn);
		ck_assert_uint_eq(count_of(reply, "\nconnected_clients:2\r"), 1);
		ck_assert_str_eq(after_bulk(reply), "+PONG\r\n");
		close_with_nobody_blocked();
	}
}
END_TEST

START_TEST(a_client_that_is_reset_stays_until_its_gather_is_back)
{
	open_clients();
	node.lcores[2].stalled = true;
	ask(one, "CLIENT LIST");
	peer_reset(one);
	run();
	ck_assert(!one->released); /* the mail points to its input */
	node.lcores[2].stalled = false;
	run();
	ck_assert(one->released);
	close_with_nobody_blocked();
}
END_TEST

START_TEST(a_message_reaches_a_subscriber_of_another_lcore)
{
	open_clients();
	ck_assert_str_eq(ask(two, "SUBSCRIBE c"), "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n");
	node.lcores[2].ring_full = true;
	ck_assert_str_eq(ask(one, "PUBLISH c 1"), ":1\r\n");
	node.lcores[2].ring_full = false;
	ck_assert_str_eq(ask(one, "PUBLISH c 2"), ":1\r\n");
	ck_assert_str_eq(peer_read(two), "*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\n1\r\n"
					 "*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\n2\r\n");
	close_with_nobody_blocked();
}
END_TEST

/* ---- the end of the node, and of killed clients ---- */

/* Leaves the reply to a BLPOP of client two unread in the mail of lcore 2. */
static void
open_with_reply_in_mail(void)
{
	open_clients();
	ask(two, "BLPOP list 0;INCR n");
	send_commands(one, "RPUSH list a");
	turn(1);
	ck_assert_str_eq(peer_read(one), ":1\r\n");
	ck_assert_uint_eq(node.lcores[2].mail_count, 1);
}

START_TEST(a_stop_may_come_in_the_same_burst_as_a_reply)
{
	open_with_reply_in_mail();
	ck_assert(mail_send(NULL, 0, 2, MAIL_STOP, 0, 0));
	turn(2);
	ck_assert_str_eq(peer_read(two), "*2\r\n$4\r\nlist\r\n$1\r\na\r\n:1\r\n");
	ck_assert(peer_got_fin(two));
	close_with_nobody_blocked();
}
END_TEST

START_TEST(a_killed_client_runs_nothing_after_the_reply_in_the_mail)
{
	open_with_reply_in_mail();
	send_commands(one, "CLIENT KILL ID 2");
	turn(1);
	ck_assert_str_eq(peer_read(one), ":1\r\n");
	run();
	ck_assert(two->released);
	ck_assert_str_eq(ask(one, "EXISTS n"), ":0\r\n");
	close_with_nobody_blocked();
}
END_TEST

START_TEST(a_stop_ends_all_waiting_clients_and_refuses_new_ones)
{
	open_with_replica();
	struct conn *blocked = connect_to(2), *paused = connect_to(2);
	ask(two, "WAIT 1 0");
	ask(blocked, "BLPOP list 0");
	ask(one, "CLIENT PAUSE 100000 WRITE");
	ask(paused, "INCR n");
	ck_assert_int_eq(info_field("blocked_clients"), 3);
	ck_assert(mail_send(NULL, 0, 2, MAIL_STOP, 0, 0));
	run();
	ck_assert(peer_got_fin(two) && peer_got_fin(blocked) && peer_got_fin(paused));
	ck_assert(connect_to(2)->aborted);
	close_with_nobody_blocked();
}
END_TEST

static void
set_undecided(bool undecided)
{
	stops_set(node.lcores[1].repl.node->group, STOP_OWES_HISTORY, undecided);
}

START_TEST(a_write_without_keys_waits_briefly_for_the_role_after_a_restart)
{
	open_clients();
	set_undecided(true);
	stops_set_own(node.lcores[1].serve.of.server, STOP_AWAITS_SUCCESSOR, true);
	ck_assert_str_eq(ask(one, "PUBLISH c m;FUNCTION FLUSH"), ":0\r\n");
	sleep_us(1499 * MS);
	ck_assert_str_eq(ask(one, "PING"), "");
	stops_set_own(node.lcores[1].serve.of.server, STOP_AWAITS_SUCCESSOR, false);
	sleep_us(2 * MS);
	ck_assert_ptr_nonnull(strstr(ask(one, "PING"), "-CLUSTERDOWN This node has restarted"));
	close_with_nobody_blocked();
}
END_TEST

/* The control lcore may declare the cluster ok before data lcore 1 has drawn a replication id. */
START_TEST(a_write_waits_until_a_restarted_primary_has_its_own_history)
{
	open_clients();
	set_undecided(true);
	node.lcores[1].repl.node->group->mode = SLOT_MODE_OK;
	ck_assert_str_eq(ask(two, "GET k;INCR k"), "$-1\r\n");
	set_undecided(false);
	sleep_us(2 * MS);
	ck_assert_str_eq(ask(two, "GET k"), ":1\r\n$1\r\n1\r\n");
	close_with_nobody_blocked();
}
END_TEST

int
main(void)
{
	return RUN_CASES("serve_waiting", blocked_clients_are_served_in_order_and_go_on,
			 a_blocked_client_times_out,
			 a_blocked_client_that_left_takes_nothing_and_runs_nothing,
			 a_command_that_waits_for_the_barrier_holds_back_only_its_client,
			 config_set_is_answered_when_the_control_lcore_has_applied_it,
			 a_pause_of_writes_lets_reads_pass_and_ends_in_time,
			 paused_writes_run_before_later_ones_of_any_lcore,
			 a_paused_write_is_dropped_when_its_client_leaves,
			 a_write_without_keys_waits_briefly_for_the_role_after_a_restart,
			 a_write_waits_until_a_restarted_primary_has_its_own_history,
			 a_client_that_is_paused_and_then_blocks_counts_once,
			 wait_ends_when_the_earlier_writes_are_acknowledged,
			 wait_times_out_with_the_count_so_far,
			 wait_ends_by_client_unblock_and_when_its_client_leaves,
			 the_reply_to_a_write_leaves_after_the_stream_or_after_100_ms,
			 a_gather_lists_the_clients_of_all_lcores,
			 a_gather_waits_for_room_in_a_full_ring,
			 a_client_that_is_reset_stays_until_its_gather_is_back,
			 a_message_reaches_a_subscriber_of_another_lcore,
			 a_stop_may_come_in_the_same_burst_as_a_reply,
			 a_killed_client_runs_nothing_after_the_reply_in_the_mail,
			 a_stop_ends_all_waiting_clients_and_refuses_new_ones);
}
