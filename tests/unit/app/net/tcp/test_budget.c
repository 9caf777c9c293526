/* tests/unit/app/net/tcp/test_budget.c - the bytes in flight grow with the path, within a share of
 * the mbufs. */
#include "tests/unit/app/net/tcp/strangers.h"

#define AHEAD 8000u
#define KEPT  800u
#define WIDE  (8u << 20) /* more than the pool holds */

static struct stack *
new_stack(void)
{
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	stack_tick(stack, NOW);
	return stack;
}

/* Writes pieces as a bulk sender does, to a new peer that acknowledges nothing. */
static struct conn *
fill(struct stack *stack, unsigned peer, uint32_t window, unsigned piece)
{
	struct tcp_segment sent;
	struct conn *conn = connect_from(stack, peer, NOW);
	conn->tcp.cc.cwnd = conn->tcp.snd_wnd = window;
	while (conn_waiting(conn) < AHEAD) {
		queue(conn, piece);
		ck_assert(!conn_is_flushed(conn));
		collect(stack, peer, &sent, NOW);
		ck_assert(conn_is_flushed(conn));
	}
	return conn;
}

START_TEST(a_sender_fills_the_window_and_short_writes_share_mbufs)
{
	const uint32_t window = 20 * AHEAD;
	struct stack *stack = new_stack();
	struct conn *conn = fill(stack, 1, window, 100);
	ck_assert_uint_eq(conn_queued(conn), window + AHEAD);
	ck_assert_uint_eq(conn_unsent(conn), AHEAD);
	ck_assert_uint_lt(rte_mempool_in_use_count(pool), window / 800);
	stack_destroy(stack);
}
END_TEST

START_TEST(wide_paths_leave_mbufs_for_each_other_and_for_clients)
{
	struct stack *stack = new_stack();
	fill(stack, 1, WIDE, 480);
	ck_assert_uint_lt(rte_mempool_in_use_count(pool), MBUFS / 3);
	ck_assert_uint_gt(conn_queued(fill(stack, 2, WIDE, 480)), UINTMAX_C(10) * AHEAD);
	for (unsigned peer = 3; peer <= 10; peer++)
		fill(stack, peer, WIDE, 480);
	ck_assert_uint_gt(rte_mempool_avail_count(pool), MBUFS / 3);
	ck_assert_uint_eq(stack->config.tcp.rcv_budget, 0);
	stack_destroy(stack);
}
END_TEST

/* ice frees a sent mbuf only when its place in the ring is used again. */
START_TEST(mbufs_that_an_idle_driver_keeps_are_no_pressure)
{
	struct rte_mbuf *kept[KEPT];
	struct stack_config config = ordinary_config();
	config.sent_mbufs_kept = KEPT;
	struct stack *stack = stack_with(&config);
	stack_tick(stack, NOW);
	ck_assert_int_eq(rte_pktmbuf_alloc_bulk(pool, kept, KEPT), 0);
	stack_tick(stack, NOW + 2000);
	ck_assert(!stack->scarce_mbufs);
	ck_assert_uint_ge(stack->flight_budget, (MBUFS - KEPT) / 2 * UINTMAX_C(1400));
	ck_assert_uint_le(stack->flight_budget, (MBUFS - KEPT) / 2 * UINTMAX_C(1500));
	rte_pktmbuf_free_bulk(kept, KEPT);
	stack_destroy(stack);
}
END_TEST

int
main(void)
{
	pool = eal_pool(MBUFS);
	if (pool == NULL)
		return 1;
	return RUN_CASES("budget", a_sender_fills_the_window_and_short_writes_share_mbufs,
			 wide_paths_leave_mbufs_for_each_other_and_for_clients,
			 mbufs_that_an_idle_driver_keeps_are_no_pressure);
}
