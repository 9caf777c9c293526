/* tests/unit/app/node/requests/test_leaving.c - a client sends 12 KB and leaves while its commands
 * are postponed. Valkey has none of these waits, and runs all that one read has brought. */
#include <string.h>

#include "tests/unit/app/node/requests/fake_node.h"
#include "tests/unit/runner.h"

#define SEGMENTS 10u
#define WRITES   60u /* in each */

static void
lock_slot(bool on)
{
	if (on)
		hold_slot(2, "z");
	else
		release_slots(2);
}

static void
stall_lcore(bool on)
{
	node.lcores[2].stalled = on;
}

static void
close_barrier(bool on)
{
	node.barrier.actor = on ? 2 : 0;
	node.barrier.closed = 1u << 1;
	node.barrier.deadlines = 1;
}

static void
congest_messages(bool on)
{
	node.lcores[1].serve.messages.congested = on;
}

static void
resume_others(bool on)
{
	server_group(node.lcores[1].serve.of.server)->paused_servers = on ? 1u << 1 : 0;
}

static void
delay_disk(bool on)
{
	stops_set_own(node.lcores[1].serve.of.server, STOP_DISK_BEHIND, on);
}

static void
delay_stream(bool on)
{
	node.has_replica = on;
	node.stream_end = 100;
}

static void
delay_commit(bool on)
{
	node.fences->needs = FENCE_COMMITTED;
	node.fences->lease_until_us = UINT64_MAX;
	node.stream_end = 100;
	node.fences->committed = on ? 0 : 100;
}

static void
send_writes(struct conn *conn)
{
	char writes[WRITES * sizeof("INCR z;")], *at = writes;
	for (unsigned i = 0; i < WRITES; i++)
		at = stpcpy(at, "INCR z;");
	for (unsigned i = 0; i < SEGMENTS; i++)
		send_commands(conn, writes);
	peer_send_text(conn, "*2\r\n$4\r\nINCR"); /* an incomplete command keeps nobody */
}

START_TEST(all_writes_run_after_a_fin_and_after_a_reset)
{
	static const struct {
		void (*postpone)(bool on);
		const char *first;
	} reasons[] = {
		{lock_slot, "PING"},
		{stall_lcore, "KEYS none"},
		{stall_lcore, "SLOWLOG LEN"},
		{close_barrier, "SMEMBERS none"},
		{congest_messages, "PUBLISH c m"},
		{congest_messages, "MULTI;PUBLISH c m;EXEC"},
		{resume_others, "PING"},
		{delay_disk, "PING"},
		{delay_stream, "SET a 1"},
		{delay_commit, "SET a 1"},
	};
	for (size_t i = 0; i < 2 * sizeof(reasons) / sizeof(reasons[0]); i++) {
		node_open(2);
		struct conn *conn = connect_to(1);
		reasons[i / 2].postpone(true);
		ask(conn, reasons[i / 2].first);
		send_writes(conn);
		(i % 2 == 0 ? peer_fin : peer_reset)(conn);
		run();
		ck_assert_msg(!conn->released, "case %zu is not postponed", i);
		reasons[i / 2].postpone(false);
		run();
		ck_assert_msg(conn->released, "case %zu does not end", i);
		ck_assert_str_eq(ask(connect_to(2), "GET z"), "$3\r\n600\r\n");
		ck_assert_int_eq(info_field("blocked_clients"), 0);
		node_close();
	}
}
END_TEST

START_TEST(a_client_that_left_pops_nothing_while_its_replies_are_held)
{
	node_open(2);
	struct conn *conn = connect_to(1), *other = connect_to(2);
	delay_commit(true);
	ask(conn, "SET a 1;BLPOP list 0");
	peer_fin(conn);
	run();
	ask(other, "RPUSH list a;LLEN list");
	delay_commit(false);
	run();
	ck_assert_str_eq(peer_read(other), ":1\r\n:1\r\n");
	ck_assert_str_eq(peer_read(conn), "+OK\r\n");
	node_close();
}
END_TEST

int
main(void)
{
	return RUN_CASES("serve_leaving", all_writes_run_after_a_fin_and_after_a_reset,
			 a_client_that_left_pops_nothing_while_its_replies_are_held);
}
