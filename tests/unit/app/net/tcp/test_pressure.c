/* tests/unit/app/net/tcp/test_pressure.c - who makes room when places, mbufs or an address's share
 * run out, and who never does (tests/pkt/ATTACKS.md 21, 23 to 25).
 */
#include "tests/unit/app/db/store/limited.h"
#include "tests/unit/app/net/tcp/strangers.h"

#include <stdlib.h>

#define PLACES 16u

static void
connect_all(struct stack *stack, struct conn *conns[], unsigned count)
{
	for (unsigned i = 0; i < count; i++) {
		conns[i] = connect_from(stack, i, NOW);
		ck_assert_ptr_nonnull(conns[i]);
		ck_assert_uint_eq(conn_head(conns[i])->events, CONN_ACCEPTED);
	}
}

START_TEST(strangers_make_room_for_who_completes_the_handshake)
{
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	struct tcp_segment answer = {0};
	struct conn *conns[PLACES];
	connect_all(stack, conns, PLACES - HALF_OPEN);
	for (unsigned i = 100; i < 100 + HALF_OPEN; i++) {
		send_segment(stack, i, syn(i), "", NOW);
		collect(stack, i, &answer, NOW);
	}
	/* The last place was taken: the stranger that came first has gone, without a word. */
	ck_assert_uint_eq(stack_counters(stack)->evicted_strangers, 1);
	ck_assert_uint_eq(stack_counters(stack)->resets_sent, 0);
	for (unsigned i = 50; i < 50 + HALF_OPEN; i++)
		ck_assert_ptr_nonnull(connect_from(stack, i, NOW));
	ck_assert_uint_eq(stack_half_open(stack), 0);
	ck_assert_uint_eq(stack_conn_count(stack), PLACES);
	ck_assert_uint_eq(stack_counters(stack)->conn_full, 0);
	stack_destroy(stack);
}
END_TEST

START_TEST(an_orphan_makes_room_and_nobody_with_a_user_does)
{
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	struct tcp_segment reply = {0};
	struct conn *conns[PLACES];
	connect_all(stack, conns, PLACES - 1);
	conn_release(conns[3], NOW); /* its FIN is never answered */
	collect(stack, 3, &reply, NOW);
	ck_assert_uint_eq(reply.flags & TCP_FIN, TCP_FIN);
	conns[15] = connect_from(stack, 15, NOW);
	ck_assert_ptr_nonnull(conns[15]);
	ck_assert_uint_eq(stack_counters(stack)->evicted_orphans, 1);
	ck_assert_uint_eq(stack_conn_count(stack), PLACES - 1);
	ck_assert_ptr_nonnull(connect_from(stack, 16, NOW));
	ck_assert_ptr_null(connect_from(stack, 17, NOW)); /* full, of those that are served */
	ck_assert_uint_eq(stack_counters(stack)->conn_full, 1);
	ck_assert_uint_eq(stack_conn_count(stack), PLACES);
	ck_assert_ptr_null(stack_next_ready(stack));
	stack_destroy(stack);
}
END_TEST

START_TEST(an_address_has_its_share_and_no_more)
{
	struct stack_config config = ordinary_config();
	config.source_max = 2;
	struct stack *stack = stack_with(&config);
	struct tcp_segment reply = {0};
	struct conn *first = connect_from(stack, 7, NOW);
	ck_assert_ptr_nonnull(first);
	ck_assert_ptr_nonnull(connect_from(stack, 7 + 256, NOW));
	ck_assert_ptr_null(connect_from(stack, 7 + 512, NOW)); /* its third */
	ck_assert_uint_eq(stack_counters(stack)->source_full, 1);
	ck_assert_uint_eq(stack_counters(stack)->resets_sent, 1);
	ck_assert_ptr_nonnull(connect_from(stack, 8, NOW)); /* another address */
	conn_abort(first);
	collect(stack, 7, &reply, NOW);
	ck_assert_ptr_eq(stack_next_ready(stack), first);
	conn_release(first, NOW);
	ck_assert_ptr_nonnull(connect_from(stack, 7 + 512, NOW));
	stack_destroy(stack);
}
END_TEST

/* Takes mbufs until no more than this share of them is left. */
static unsigned
hoard(struct rte_mbuf *held[], unsigned share)
{
	unsigned count = 0;
	while (rte_mempool_avail_count(pool) > MBUFS / share - 2)
		held[count++] = rte_pktmbuf_alloc(pool);
	return count;
}

START_TEST(mbufs_that_run_short_come_from_those_who_misuse_them)
{
	static struct rte_mbuf *held[MBUFS];
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	struct tcp_segment reply = {0};
	struct conn *conns[4];
	connect_all(stack, conns, 4);
	stack_tick(stack, NOW);
	struct tcp_segment ahead = {.flags = TCP_ACK, .seq = 2 * 7919 + 11, .window = 100};
	ahead.ack = conns[2]->tcp.snd_nxt;
	ahead.options = (struct tcp_options){
		.wscale = TCP_WSCALE_ABSENT, .has_timestamp = true, .ts_value = 11};
	send_segment(stack, 2, ahead, "beyond a hole", NOW);
	collect(stack, 2, &reply, NOW);
	ck_assert_uint_eq(reply.options.sack_count, 1);
	queue(conns[0], 10); /* conns 0 and 1 take nothing; 3 has taken all */
	queue(conns[1], 100);
	uint64_t now_us = NOW;
	while (now_us < NOW + 2000000) {
		stack_tick(stack, now_us += 1000);
		collect(stack, 0, &reply, now_us);
	}
	ck_assert_uint_eq(stack_counters(stack)->dropped_ahead, 0);

	unsigned count = hoard(held, 8);
	stack_tick(stack, now_us += 2000);
	ck_assert_uint_eq(stack_counters(stack)->dropped_ahead, 1);
	ck_assert_uint_eq(stack_counters(stack)->evicted_stalled, 0);
	stack_check(stack);
	send_segment(stack, 9, syn(9), "", now_us);
	ck_assert_uint_eq(stack_counters(stack)->cookies_sent, 1);
	collect(stack, 9, &reply, now_us);
	/* What was dropped comes again, and is taken. */
	send_segment(stack, 2, ahead, "beyond a hole", now_us);
	ck_assert_uint_eq(conns[2]->ooo_count, 1);

	count += hoard(held + count, 16);
	stack_tick(stack, now_us += 2000);
	stack_tick(stack, now_us += 499000);
	ck_assert_uint_eq(stack_counters(stack)->evicted_stalled, 0); /* it may pass by itself */
	stack_tick(stack, now_us += 1000);
	ck_assert_uint_eq(stack_counters(stack)->evicted_stalled, 1);
	collect(stack, 1, &reply, now_us);
	ck_assert_uint_eq(reply.flags & TCP_RST, TCP_RST);
	ck_assert_ptr_eq(stack_next_ready(stack), conns[1]); /* it had the most */
	ck_assert_uint_eq(conn_head(conns[1])->events & CONN_END, CONN_END);
	conn_release(conns[1], now_us);
	while (count > 0)
		rte_pktmbuf_free(held[--count]);
	stack_tick(stack, now_us += 2000);
	ck_assert_uint_eq(stack_counters(stack)->evicted_stalled, 1);
	ck_assert_ptr_nonnull(connect_from(stack, 10, now_us));
	ck_assert_uint_eq(stack_counters(stack)->cookies_sent, 1);
	stack_destroy(stack);
}
END_TEST

static struct tcp_segment
next_of(const struct conn *conn)
{
	struct tcp_segment s = {.flags = TCP_ACK | TCP_PSH, .window = 100};
	s.seq = conn->tcp.rcv_nxt;
	s.ack = conn->tcp.snd_nxt;
	s.options = (struct tcp_options){
		.wscale = TCP_WSCALE_ABSENT, .has_timestamp = true, .ts_value = 11};
	return s;
}

START_TEST(a_client_that_is_not_read_waits_while_mbufs_are_scarce_and_others_are_heard)
{
	static struct rte_mbuf *held[MBUFS];
	static char text[1401];
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	struct tcp_segment reply = {0};
	struct conn *conns[2];
	memset(text, 'x', sizeof(text) - 1);
	connect_all(stack, conns, 2);
	stack_tick(stack, NOW);
	for (unsigned i = 0; i < 12; i++) { /* 16800 bytes that nobody reads */
		send_segment(stack, 0, next_of(conns[0]), text, NOW);
		collect(stack, 0, &reply, NOW);
	}
	ck_assert_uint_eq(conn_unread(conns[0]), 16800);
	unsigned count = hoard(held, 4);
	stack_tick(stack, NOW + 2000);
	unsigned left = rte_mempool_avail_count(pool);
	for (unsigned i = 0; i < 100; i++) {
		send_segment(stack, 0, next_of(conns[0]), text, NOW + 2000);
		collect(stack, 0, &reply, NOW + 2000);
	}
	ck_assert_uint_eq(conn_unread(conns[0]), 16800);
	ck_assert_uint_eq(stack_counters(stack)->tcp[TCP_DROP_NO_ROOM], 100);
	ck_assert_uint_eq(rte_mempool_avail_count(pool), left);
	ck_assert_uint_eq(reply.ack, conns[0]->tcp.rcv_nxt);
	send_segment(stack, 1, next_of(conns[1]), "PING", NOW + 2000);
	ck_assert_uint_eq(conn_unread(conns[1]), 4);
	collect(stack, 1, &reply, NOW + 2000);
	conn_consume(conns[0], 16800); /* it is read again: it may send */
	collect(stack, 0, &reply, NOW + 2000);
	send_segment(stack, 0, next_of(conns[0]), text, NOW + 2000);
	ck_assert_uint_eq(conn_unread(conns[0]), 1400);
	rte_pktmbuf_free_bulk(held, count);
	stack_check(stack);
	stack_destroy(stack);
}
END_TEST

START_TEST(mbufs_in_the_cache_of_another_lcore_are_not_free)
{
	void *held[MBUFS];
	struct stack_config config = ordinary_config();
	config.pool = rte_pktmbuf_pool_create("cached", MBUFS, 256, CHUNK_PRIVATE_SIZE,
					      RTE_MBUF_DEFAULT_BUF_SIZE, SOCKET_ID_ANY);
	struct stack *stack = stack_with(&config);
	stack_tick(stack, NOW);
	ck_assert_int_eq(rte_mempool_generic_get(config.pool, held, MBUFS, NULL), 0);
	rte_mempool_generic_put(config.pool, held, 300, rte_mempool_default_cache(config.pool, 1));
	stack_tick(stack, NOW + 2000);
	ck_assert(stack->short_of_mbufs);
	stack_destroy(stack);
	rte_mempool_free(config.pool);
}
END_TEST

START_TEST(long_replies_of_one_turn_leave_mbufs_for_others)
{
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	struct conn *conns[12];
	connect_all(stack, conns, RTE_DIM(conns));
	stack_tick(stack, NOW);
	for (unsigned i = 0; i < RTE_DIM(conns); i++)
		while (!conn_has_its_share(conns[i]))
			queue(conns[i], 100);
	ck_assert_uint_gt(rte_mempool_avail_count(pool), MBUFS / 16);
	stack_destroy(stack);
}
END_TEST

/* When its first burst arrives, nobody knows yet that a client will not be read. */
START_TEST(first_bursts_of_parked_clients_leave_mbufs_for_others)
{
	static char text[1401];
	struct limited heap;
	struct stack_config config = ordinary_config();
	struct conn *conns[250];
	limited_init(&heap);
	config.allocator = &heap.table;
	config.conn_max = 300;
	struct stack *stack = stack_with(&config);
	connect_all(stack, conns, RTE_DIM(conns));
	stack_tick(stack, NOW);
	for (unsigned i = 0; i < RTE_DIM(conns) * 10; i++) {
		memset(text, 'a' + (int)(i % 10), 1400);
		send_segment(stack, i / 10, next_of(conns[i / 10]), text, NOW);
	}
	ck_assert_uint_gt(rte_mempool_avail_count(pool), MBUFS / 16);
	ck_assert_uint_gt(heap.table.used, 0);
	stack_check(stack);
	for (unsigned i = 0; i < RTE_DIM(conns); i++) {
		ck_assert_uint_eq(conn_unread(conns[i]), 14000);
		for (unsigned at = 0; at < 12000; at += 700) {
			ck_assert_uint_eq(conn_peek(conns[i]).at[699], 'a' + at / 1400);
			conn_consume(conns[i], 700);
		}
		conn_drop_queues(conns[i]);
	}
	ck_assert_uint_eq(heap.table.used, 0);
	stack_destroy(stack);
}
END_TEST

START_TEST(received_bytes_stay_in_their_mbuf_where_there_is_no_other_memory)
{
	static struct rte_mbuf *held[MBUFS];
	struct limited heap;
	struct allocator *allocators[] = {NULL, &heap.table};
	limited_init(&heap);
	heap.refuse_all = true;
	for (unsigned i = 0; i < RTE_DIM(allocators); i++) {
		struct stack_config config = ordinary_config();
		config.allocator = allocators[i];
		struct stack *stack = stack_with(&config);
		struct conn *conn = connect_from(stack, 0, NOW);
		stack_tick(stack, NOW);
		unsigned count = hoard(held, 8);
		stack_tick(stack, NOW + 2000);
		send_segment(stack, 0, next_of(conn), "PING", NOW + 2000);
		ck_assert_uint_eq(conn_unread(conn), 4);
		ck_assert_mem_eq(conn_peek(conn).at, "PING", 4);
		rte_pktmbuf_free_bulk(held, count);
		stack_destroy(stack);
		ck_assert_uint_eq(rte_mempool_avail_count(pool), MBUFS);
	}
	ck_assert_uint_eq(heap.calls, 1);
}
END_TEST

START_TEST(the_scarcer_mbufs_are_the_less_of_them_a_reply_may_hold)
{
	static struct rte_mbuf *held[MBUFS];
	static const struct {
		unsigned mbufs_share;
		uint32_t allowed;
	} rows[] = {
		{1, CONN_DIRECT_MAX},
		{4, 16 << 10},
		{8, 0},
		{16, 0},
	};
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	struct conn *conn = connect_from(stack, 0, NOW);
	unsigned count = 0;
	uint64_t now_us = NOW;
	uint32_t written = conn->tx_bytes;
	for (unsigned i = 0; i < 4; i++) {
		count += rows[i].mbufs_share > 1 ? hoard(held + count, rows[i].mbufs_share) : 0;
		stack_tick(stack, now_us += 2000);
		conn->tx_bytes = rows[i].allowed;
		ck_assert(!conn_has_its_share(conn));
		conn->tx_bytes++;
		ck_assert(conn_has_its_share(conn));
	}
	conn->tx_bytes = written;
	rte_pktmbuf_free_bulk(held, count);
	stack_destroy(stack);
}
END_TEST

/* The stack closes first, and the peer follows. */
static void
close_both(struct stack *stack, unsigned index, struct conn *conn)
{
	struct tcp_segment fin = {0}, reply = {0};
	conn_release(conn, NOW);
	collect(stack, index, &fin, NOW);
	ck_assert_uint_eq(fin.flags & TCP_FIN, TCP_FIN);
	struct tcp_segment last = ack_of(&fin);
	last.flags |= TCP_FIN;
	send_segment(stack, index, last, "", NOW);
	collect(stack, index, &reply, NOW);
	ck_assert_uint_eq(reply.ack, last.seq + 1);
}

START_TEST(time_wait_holds_the_newest_and_no_connection)
{
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	struct conn *conns[PLACES];
	connect_all(stack, conns, 7);
	for (unsigned i = 0; i < 7; i++)
		close_both(stack, i, conns[i]);
	ck_assert_uint_eq(stack_conn_count(stack), 0);
	ck_assert_uint_eq(stack->time_wait_count, config.time_wait_max);
	struct tcp_segment stray = {.flags = TCP_ACK, .seq = 1, .ack = 1}, reply = {0};
	send_segment(stack, 6, stray, "", NOW); /* one of the newest: remembered */
	collect(stack, 6, &reply, NOW);
	ck_assert_uint_eq(reply.flags, 0);
	send_segment(stack, 0, stray, "", NOW);
	collect(stack, 0, &reply, NOW);
	ck_assert_uint_eq(reply.flags, TCP_RST);
	stack_destroy(stack);
}
END_TEST

/* RFC 9293 3.6.1: a SYN may reopen a connection in TIME-WAIT if our numbers are larger than before.
 * Peers whose numbers differ by 256 are one address. */
START_TEST(hosts_behind_a_nat_reuse_its_ports_at_once)
{
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	const unsigned peers[] = {0, 256, 1};
	struct tcp_segment answer = {0}, old = syn(0);
	tcp_seq sent = 0; /* our highest number to peer 256 */
	for (unsigned i = 0; i < 3; i++)
		close_both(stack, peers[i], connect_from(stack, peers[i], NOW));
	for (unsigned i = 0; i < config.time_wait_max; i++)
		if (stack->time_waits[i].key.remote_port == 40001)
			sent = stack->time_waits[i].tcp.snd_nxt;
	old.options.ts_value -= 1000000000;
	old.seq = syn(0).seq - 1000;
	send_segment(stack, 0, old, "", NOW);
	collect(stack, 0, &answer, NOW);
	ck_assert_uint_eq(answer.flags, TCP_ACK);
	struct tcp_segment reset = {.flags = TCP_RST, .seq = answer.ack};
	reset.options.wscale = TCP_WSCALE_ABSENT;
	send_segment(stack, 0, reset, "", NOW);
	/* An old duplicate of the same host is one still. */
	struct tcp_segment duplicate = syn(256);
	duplicate.options.ts_value -= 5;
	send_segment(stack, 256, duplicate, "", NOW);
	collect(stack, 256, &answer, NOW);
	ck_assert_uint_eq(answer.flags, TCP_ACK);
	/* The NAT takes another port for the next SYN. */
	old.seq = syn(256).seq - 1000;
	send_segment(stack, 256, old, "", NOW);
	collect(stack, 256, &answer, NOW);
	ck_assert_uint_eq(answer.flags, TCP_SYN | TCP_ACK);
	ck_assert_uint_eq(answer.ack, old.seq + 1);
	ck_assert_int_gt((int32_t)(answer.seq - sent), 65535 << 14);
	/* Another address has shown nothing of that kind. */
	old.seq = syn(1).seq - 1000;
	send_segment(stack, 1, old, "", NOW);
	collect(stack, 1, &answer, NOW);
	ck_assert_uint_eq(answer.flags, TCP_ACK);
	stack_destroy(stack);
}
END_TEST

#define BUCKETS 4096u
#define CHOSEN  300u

START_TEST(flows_chosen_to_collide_do_so_under_their_own_secret_only)
{
	static uint8_t load[BUCKETS];
	struct stack *known = calloc(1, sizeof(*known)), *ours = calloc(1, sizeof(*ours));
	ck_assert(known != NULL && ours != NULL);
	known->config.secret[0] = 0x0123456789abcdefull;
	known->config.secret[1] = 0xfedcba9876543210ull;
	ours->config.secret[0] = 0x9e3779b97f4a7c15ull;
	ours->config.secret[1] = 0xbf58476d1ce4e5b9ull;
	unsigned chosen = 0, most = 0;
	memset(load, 0, sizeof(load));
	for (uint32_t i = 0; chosen < CHOSEN; i++) {
		struct flow key = {.remote = address_from_ipv4(PEERS + (i >> 16)),
				   .remote_port = (uint16_t)i,
				   .local_port = PORT};
		if (flow_hash(known, &key) % BUCKETS != 0)
			continue;
		chosen++;
		uint32_t bucket = flow_hash(ours, &key) % BUCKETS;
		if (++load[bucket] > most)
			most = load[bucket];
	}
	ck_assert_uint_le(most, 4);
	free(known);
	free(ours);
}
END_TEST

int
main(void)
{
	pool = eal_pool(MBUFS);
	if (pool == NULL)
		return 1;
	return RUN_CASES(
		"pressure", strangers_make_room_for_who_completes_the_handshake,
		an_orphan_makes_room_and_nobody_with_a_user_does,
		an_address_has_its_share_and_no_more,
		mbufs_that_run_short_come_from_those_who_misuse_them,
		a_client_that_is_not_read_waits_while_mbufs_are_scarce_and_others_are_heard,
		mbufs_in_the_cache_of_another_lcore_are_not_free,
		long_replies_of_one_turn_leave_mbufs_for_others,
		first_bursts_of_parked_clients_leave_mbufs_for_others,
		received_bytes_stay_in_their_mbuf_where_there_is_no_other_memory,
		the_scarcer_mbufs_are_the_less_of_them_a_reply_may_hold,
		time_wait_holds_the_newest_and_no_connection,
		hosts_behind_a_nat_reuse_its_ports_at_once,
		flows_chosen_to_collide_do_so_under_their_own_secret_only);
}
