/* app/net/tcp/pressure.c - what is given up when a stack runs short
 * (tests/pkt/ATTACKS.md 1, 21, 23, 24, 25).
 *
 *     few free connections    the oldest one that is half open; if there is none, of those that
 *                             were released the one that has been closing longest
 *     data mbufs, 1/2 left    windows no longer grow with the path
 *                 1/4 left    a client has 16 KB in mbufs each way: replies beyond that lie in its
 *                             user's memory, and bytes that nobody reads have to be sent again.
 *                             No frame has several segments: a driver that takes nothing would
 *                             keep them all
 *                 1/8 left    a client has none that others could use. SYNs are answered with
 *                             cookies, and data received out of order is dropped (RFC 2018 8: the
 *                             peer still has it). Data in order is copied to memory of
 *                             config.allocator (conn.c)
 *                 1/16 left   for half a second: of connections whose peer has taken nothing for
 *                             seconds, the one with the longest send queue is reset
 *     one remote address      has config.source_max connections at most
 *
 * A connection whose peer takes its replies is never ended for another. Eviction frees nothing
 * at once, as lookups of a whole burst must stay valid (stack_input.c): so room is made
 * before the last place is taken.
 */
#include "app/net/tcp/stack_internal.h"

#define BUDGET_SHARE   2  /* of the most data mbufs that were ever free */
#define SCARCE_SHARE   4  /* the same */
#define LOW_SHARE      8  /* the same */
#define VERY_LOW_SHARE 16 /* the same */
#define CHECK_US       1000
#define CHECK_CONNS    256 /* looked at in one go */
#define ROOM_SHARE     64  /* of all places: kept free */
#define SCARCE_BYTES   (16u * 1024)
/* A timeout that has grown so long, without an ACK or with a shut window, is one of several: about
 * twice that time has passed. */
#define STALLED_US 1000000
/* Frames that wait for a busy lcore hold mbufs, too. They come back by themselves. */
#define VERY_LOW_US 500000

/* ---- places ---- */

void
stack_conn_half_open(struct conn *conn)
{
	conn->flags |= CONN_HALF_OPEN;
	conn->stack->half_open++;
	TAILQ_INSERT_TAIL(&conn->stack->half_open_conns, conn, ready_link);
}

void
stack_conn_not_half_open(struct conn *conn)
{
	if ((conn->flags & CONN_HALF_OPEN) == 0)
		return;
	conn->flags &= (uint16_t)~CONN_HALF_OPEN;
	conn->stack->half_open--;
	TAILQ_REMOVE(&conn->stack->half_open_conns, conn, ready_link);
}

void
stack_keep_room(struct stack *stack)
{
	uint32_t room = stack->config.conn_max / ROOM_SHARE + 1;
	if (room > STACK_BURST_MAX)
		room = STACK_BURST_MAX;
	if (stack->config.conn_max - stack_conn_count(stack) >= room)
		return;
	struct conn *conn = TAILQ_FIRST(&stack->half_open_conns);
	if (conn != NULL) {
		counter_add(&stack->counters.evicted_strangers, 1);
		stack_conn_not_half_open(conn);
		tcp_forget(&conn->tcp); /* no RST: the address may be forged */
		conn_release(conn, stack->now_us);
		return;
	}
	TAILQ_FOREACH (conn, &stack->orphans, ready_link)
		if (conn->tcp.state != TCP_CLOSED) {
			counter_add(&stack->counters.evicted_orphans, 1);
			conn_abort(conn);
			return;
		}
}

/* ---- one source ---- */

bool
stack_source_allows(struct conn *conn)
{
	struct stack *stack = conn->stack;
	if (stack->sources.at == NULL)
		return true;
	if (sources_add(&stack->sources, conn->head.remote_address)) {
		conn->flags |= CONN_COUNTED;
		return true;
	}
	counter_add(&stack->counters.source_full, 1);
	conn_abort(conn);
	conn_release(conn, stack->now_us);
	return false;
}

void
stack_source_gone(struct conn *conn)
{
	if (conn->flags & CONN_COUNTED)
		sources_remove(&conn->stack->sources, conn->head.remote_address);
}

/* ---- mbufs ---- */

static bool
is_stalled(const struct conn *conn)
{
	const struct tcp *t = &conn->tcp;
	return conn->tx_bytes > 0 && !conn->stack->config.sends_from_heap && t->backoff > 0 &&
	       (uint64_t)t->rtt.rto_us << t->backoff >= STALLED_US;
}

/* The budget for long paths is half of the pool, which all lcores share. A sender may have as much
 * in flight as is still free of it, so one gets half of the budget, and any number of them stay
 * within it. A receive window takes no mbufs until it is used, so it gets that half directly. */
static void
set_budget(struct stack *stack, uint32_t left)
{
	uint64_t mbufs = left - RTE_MIN(left, stack->mbufs_most / BUDGET_SHARE);
	stack->flight_budget = (uint32_t)RTE_MIN(mbufs * stack->config.tcp.mss, CC_CWND_MAX);
	stack->config.tcp.rcv_budget = stack->ipv6_tcp.rcv_budget = stack->flight_budget / 2;
}

uint32_t
stack_set_shares(struct stack *stack)
{
	/* Mbufs in the caches of lcores do not count: the one that receives cannot take them. */
	const struct rte_mempool *pool = stack->config.pool;
	uint32_t left = rte_mempool_get_ops(pool->ops_index)->get_count(pool);
	/* Those that will end up in the transmit rings are no sign of pressure. */
	if (left > stack->mbufs_most + stack->config.sent_mbufs_kept)
		stack->mbufs_most = left - stack->config.sent_mbufs_kept;
	stack->scarce_mbufs = left < stack->mbufs_most / SCARCE_SHARE;
	stack->short_of_mbufs = left < stack->mbufs_most / LOW_SHARE;
	stack->share = stack->short_of_mbufs ? 0
		       : stack->scarce_mbufs ? SCARCE_BYTES
					     : CONN_DIRECT_MAX;
	set_budget(stack, left);
	return left;
}

void
stack_relieve(struct stack *stack)
{
	if (stack->now_us < stack->checked_at_us + CHECK_US)
		return;
	stack->checked_at_us = stack->now_us;
	uint32_t left = stack_set_shares(stack);
	if (left >= stack->mbufs_most / VERY_LOW_SHARE)
		stack->evict_at_us = 0;
	else if (stack->evict_at_us == 0)
		stack->evict_at_us = stack->now_us + VERY_LOW_US;
	if (!stack->short_of_mbufs)
		return;
	struct conn *worst = NULL;
	for (unsigned i = 0; i < CHECK_CONNS && i < stack->conns_touched; i++) {
		struct conn *conn = stack_conn_at(stack, stack->hand);
		stack->hand = (stack->hand + 1) % stack->conns_touched;
		if ((conn->flags & (CONN_IN_USE | CONN_ENDED)) != CONN_IN_USE)
			continue;
		if (conn->ooo_first != NULL) {
			counter_add(&stack->counters.dropped_ahead, conn->ooo_count);
			tcp_forget_ahead(&conn->tcp);
			conn_drop_ahead(conn);
		}
		if (is_stalled(conn) && (worst == NULL || worst->tx_bytes < conn->tx_bytes))
			worst = conn;
	}
	if (worst == NULL || stack->evict_at_us == 0 || stack->now_us < stack->evict_at_us)
		return;
	counter_add(&stack->counters.evicted_stalled, 1);
	conn_abort(worst);
}
