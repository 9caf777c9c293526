/* tests/unit/app/net/tcp/test_segmentation.c - long frames, and what a peer gets of them once the
 * device has cut them.
 */
#include <rte_malloc.h>

#include "tests/unit/app/net/tcp/segmenter.h"
#include "tests/unit/app/net/tcp/strangers.h"

#define VALUE_SIZE  (1u << 20)
#define BURST       64u
#define MSS         1448u
#define FRAME_MBUFS STACK_FRAME_MBUFS_MAX
/* Whole segments in as many mbufs as a frame may have. */
#define FRAME_SEGMENTS (FRAME_MBUFS * (RTE_MBUF_DEFAULT_BUF_SIZE - CHUNK_PAYLOAD_OFFSET) / MSS)

static uint8_t *value; /* in memory of EAL */
static unsigned released;

static void
count_release(void *owner, void *object)
{
	(void)owner;
	(void)object;
	released++;
}

static struct stack *
stack_that_cuts(bool (*prepare)(void *, struct rte_mbuf *))
{
	struct stack_config config = ordinary_config();
	config.tx_tcp_checksum = true;
	config.segmentation =
		(struct stack_segmentation){.mbufs_max = FRAME_MBUFS, .prepare = prepare};
	return stack_with(&config);
}

static struct conn *
connect_with(struct stack *stack, unsigned peer, uint32_t window)
{
	struct conn *conn = connect_from(stack, peer, NOW);
	ck_assert_ptr_nonnull(conn);
	conn->tcp.snd_wnd = conn->tcp.snd_wnd_max = window;
	conn->tcp.cc.cwnd = VALUE_SIZE;
	return conn;
}

static void
reply(struct conn *conn, uint32_t len)
{
	ck_assert(conn_reference(conn, (struct span){value, len}, count_release, NULL, NULL));
}

struct received { /* by one peer, from its first byte on */
	uint32_t first, bytes, frames, segments;
	uint8_t flags; /* of the last segment */
};

/* The segment is as any other one, which packet_parse() checks, and goes on where the last one
 * ended. */
static void
receive_segment(struct rte_mbuf *m, struct received r[])
{
	struct packet packet;
	const uint8_t *frame = rte_pktmbuf_mtod(m, const uint8_t *);
	unsigned peer = frame[33] - (PEERS & 255);
	struct packet_host host = {
		.mac = {{2, 0, 0, 0, 1, 1}}, .address = address_of(peer), .netmask = 0xffff0000u};
	enum packet_kind kind = packet_parse(&host, frame, m->data_len, m->pkt_len,
					     (struct packet_vouched){false, false}, &packet);
	ck_assert_msg(kind == PACKET_TCP, "%s", packet_kind_name(kind));
	ck_assert_uint_le(packet.payload_len, MSS);
	ck_assert((r[peer].flags & TCP_PSH) == 0 || packet.payload_len == 0);
	if (r[peer].segments++ == 0)
		r[peer].first = packet.segment.seq;
	ck_assert_uint_eq(packet.segment.seq, r[peer].first + r[peer].bytes);
	ck_assert_mem_eq(frame + packet.payload_offset, value + r[peer].bytes, packet.payload_len);
	r[peer].bytes += packet.payload_len;
	r[peer].flags = packet.segment.flags;
	rte_pktmbuf_free(m);
}

/* One call of stack_output(), and what arrives of it. */
static uint16_t
turn(struct stack *stack, uint16_t max, struct received r[])
{
	struct rte_mbuf *out[BURST], *cut[SEGMENTS_MAX];
	uint16_t count = stack_output(stack, out, max, NOW);
	ck_assert_uint_le(count, max);
	for (uint16_t i = 0; i < count; i++) {
		uint16_t segments = 1;
		cut[0] = out[i];
		r[rte_pktmbuf_mtod(out[i], const uint8_t *)[33] - (PEERS & 255)].frames++;
		ck_assert_uint_le(out[i]->nb_segs, stack->config.segmentation.mbufs_max);
		if (out[i]->ol_flags & RTE_MBUF_F_TX_TCP_SEG) {
			ck_assert_uint_eq(out[i]->tso_segsz, MSS);
			segments = segmenter_cut(out[i], pool, cut);
			ck_assert_uint_gt(segments, 1);
		} else if (out[i]->ol_flags & RTE_MBUF_F_TX_TCP_CKSUM) {
			struct rte_ipv4_hdr *ip =
				rte_pktmbuf_mtod_offset(out[i], struct rte_ipv4_hdr *, 14);
			struct rte_tcp_hdr *tcp = (struct rte_tcp_hdr *)(ip + 1);
			tcp->cksum = 0;
			tcp->cksum = rte_ipv4_udptcp_cksum(ip, tcp);
		}
		for (uint16_t k = 0; k < segments; k++)
			receive_segment(cut[k], r);
	}
	return count;
}

START_TEST(a_long_reply_arrives_whole_in_few_frames)
{
	static const uint32_t sizes[] = {2 * MSS,      2 * MSS + 1, 16 * MSS,
					 16 * MSS + 1, 100000,      65536};
	for (unsigned i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
		struct stack *stack = stack_that_cuts(segmenter_prepare);
		struct received r[1] = {{0}};
		reply(connect_with(stack, 0, VALUE_SIZE), sizes[i]);
		uint64_t before = stack_counters(stack)->tx_packets;
		while (turn(stack, BURST, r) > 0)
			;
		ck_assert_uint_eq(r[0].bytes, sizes[i]);
		ck_assert_uint_eq(r[0].flags, TCP_ACK | TCP_PSH);
		ck_assert_uint_eq(r[0].frames, (sizes[i] - 1) / (FRAME_SEGMENTS * MSS) + 1);
		ck_assert_uint_eq(stack_counters(stack)->tx_packets - before, r[0].segments);
		stack_check(stack);
		stack_destroy(stack);
	}
}
END_TEST

START_TEST(a_paused_device_gets_ordinary_segments_until_it_resumes)
{
	struct stack *stack = stack_that_cuts(segmenter_prepare);
	struct received r[2] = {{0}};
	_Atomic bool is_paused;
	stack->config.segmentation.is_paused = &is_paused;
	for (unsigned peer = 0; peer < 2; peer++) {
		is_paused = peer == 0;
		reply(connect_with(stack, peer, VALUE_SIZE), 4 * MSS);
		turn(stack, BURST, r);
		ck_assert_uint_eq(r[peer].segments, 4);
		ck_assert_uint_eq(r[peer].frames, is_paused ? 4 : 1);
	}
	stack_destroy(stack);
}
END_TEST

/* One turn with a peer that drops long frames, and acknowledges every other one. */
static uint16_t
turn_without_long(struct stack *stack, struct tcp_segment *ack, uint64_t now_us)
{
	struct rte_mbuf *out[BURST];
	uint16_t count = stack_output(stack, out, BURST, now_us);
	for (uint16_t i = 0; i < count; i++) {
		const uint8_t *tcp = rte_pktmbuf_mtod_offset(out[i], const uint8_t *, 34);
		if (out[i]->ol_flags & RTE_MBUF_F_TX_TCP_SEG)
			continue;
		if (load_be32(tcp + 4) == ack->ack) {
			ack->ack += out[i]->pkt_len - 34 - out[i]->l4_len;
			ack->options.ts_echo = load_be32(tcp + 24);
		}
		send_segment(stack, 0, *ack, "", now_us);
	}
	rte_pktmbuf_free_bulk(out, count);
	return count;
}

START_TEST(a_device_that_drops_long_frames_seldom_gets_one)
{
	struct stack *stack = stack_that_cuts(segmenter_prepare);
	stack->config.segmentation.may_drop = true;
	struct conn *conn = connect_from(stack, 0, NOW);
	struct tcp_segment ack = ack_of(
		&(struct tcp_segment){.seq = conn->tcp.snd_una - 1, .ack = conn->tcp.rcv_nxt});
	ack.window = UINT16_MAX;
	uint64_t now_us = NOW;
	for (unsigned replies = 1; replies <= 4; replies++) {
		reply(conn, VALUE_SIZE);
		for (uint32_t end = ack.ack + VALUE_SIZE; ack.ack != end; now_us += 100) {
			if (turn_without_long(stack, &ack, now_us) == 0)
				now_us = RTE_MAX(now_us, stack_next_at(stack));
			stack_tick(stack, now_us);
		}
		ck_assert_uint_le(stack_counters(stack)->tx_segmented, 2ul * replies);
	}
	ck_assert_uint_gt(stack_counters(stack)->tx_segmented, 1); /* it has tried again */
	stack_destroy(stack);
}
END_TEST

START_TEST(a_small_window_is_kept)
{
	static const uint32_t windows[] = {100, MSS, 5 * MSS, 20000};
	for (unsigned i = 0; i < sizeof(windows) / sizeof(windows[0]); i++) {
		struct stack *stack = stack_that_cuts(segmenter_prepare);
		struct received r[1] = {{0}};
		reply(connect_with(stack, 0, windows[i]), 100000);
		while (turn(stack, BURST, r) > 0)
			;
		ck_assert_uint_le(r[0].bytes, windows[i]);
		ck_assert_uint_gt(r[0].bytes + MSS, windows[i]);
		stack_destroy(stack);
	}
}
END_TEST

/* A long frame takes the place of its segments: a turn is not longer than without. */
START_TEST(long_frames_share_as_ordinary_ones)
{
	struct stack *stack = stack_that_cuts(segmenter_prepare);
	struct received r[3] = {{0}};
	struct conn *conns[3];
	for (unsigned peer = 0; peer < 3; peer++)
		conns[peer] = connect_with(stack, peer, VALUE_SIZE);
	for (unsigned peer = 0; peer < 2; peer++)
		reply(conns[peer], VALUE_SIZE);
	for (unsigned i = 1; i <= 20; i++) {
		uint32_t before = r[0].segments + r[1].segments;
		turn(stack, BURST, r);
		ck_assert_uint_le(r[0].segments + r[1].segments - before, BURST + FRAME_SEGMENTS);
		ck_assert_uint_le(stack_next_at(stack), NOW); /* there is more */
		if (i == 10)
			reply(conns[2], 10);
	}
	ck_assert_uint_eq(r[2].bytes, 10);
	ck_assert_uint_gt(r[0].bytes, 9 * 32 * MSS);
	ck_assert_uint_gt(r[1].bytes, 9 * 32 * MSS);
	stack_destroy(stack);
}
END_TEST

START_TEST(a_small_reply_is_a_frame_as_ever)
{
	struct stack *stack = stack_that_cuts(segmenter_prepare);
	struct rte_mbuf *out[BURST];
	struct conn *conn = connect_with(stack, 0, VALUE_SIZE);
	queue(conn, 71);
	ck_assert_uint_eq(stack_output(stack, out, BURST, NOW), 1);
	ck_assert(out[0]->nb_segs == 1 && out[0]->ol_flags == 0 && out[0]->data_len == 66 + 71);
	ck_assert_uint_eq(stack_counters(stack)->tx_segmented, 0);
	rte_pktmbuf_free(out[0]);
	stack_destroy(stack);
}
END_TEST

static unsigned asked;

static bool
refuse_frame(void *device, struct rte_mbuf *frame)
{
	(void)device;
	ck_assert_uint_gt(frame->nb_segs, 1);
	asked++;
	return false;
}

START_TEST(a_device_that_refuses_a_long_frame_gets_no_other)
{
	struct stack *stack = stack_that_cuts(refuse_frame);
	struct rte_mbuf *out[BURST];
	reply(connect_with(stack, 0, VALUE_SIZE), VALUE_SIZE);
	for (unsigned i = 0; i < 10; i++) {
		uint16_t count = stack_output(stack, out, BURST, NOW);
		for (uint16_t k = 0; k < count; k++)
			ck_assert_uint_eq(out[k]->nb_segs, 1);
		rte_pktmbuf_free_bulk(out, count);
	}
	ck_assert_uint_eq(asked, 1);
	stack_check(stack);
	stack_destroy(stack);
	ck_assert_uint_eq(rte_mempool_avail_count(pool), MBUFS);
}
END_TEST

START_TEST(with_few_mbufs_left_ordinary_segments_leave)
{
	static struct rte_mbuf *held[MBUFS];
	struct stack *stack = stack_that_cuts(segmenter_prepare);
	struct rte_mbuf *out[BURST];
	struct conn *conn = connect_with(stack, 0, VALUE_SIZE);
	reply(conn, VALUE_SIZE);
	unsigned count = rte_mempool_avail_count(pool) - 5;
	ck_assert_int_eq(rte_pktmbuf_alloc_bulk(pool, held, count), 0);
	ck_assert_uint_eq(stack_output(stack, out, BURST, NOW), 5);
	for (unsigned i = 0; i < 5; i++)
		ck_assert(out[i]->nb_segs == 1 && out[i]->pkt_len == 66 + MSS);
	ck_assert_uint_eq(conn->tcp.snd_nxt - conn->tcp.snd_una, 5 * MSS);
	rte_pktmbuf_free_bulk(out, 5);
	rte_pktmbuf_free_bulk(held, count);
	stack_check(stack);
	stack_destroy(stack);
}
END_TEST

/* LONG_PAYLOAD_MAX. RFC 791: the total length of a packet has 16 bits. */
START_TEST(a_long_frame_is_one_ip_packet_however_large_mbufs_are)
{
	const uint32_t most = (UINT16_MAX - 20 - 60) / MSS * MSS;
	struct rte_mempool *jumbo =
		rte_pktmbuf_pool_create("jumbo", 63, 0, CHUNK_PRIVATE_SIZE, 9216, SOCKET_ID_ANY);
	ck_assert_ptr_nonnull(jumbo);
	for (uint32_t len = most; len <= most + MSS; len += MSS) {
		struct stack *stack = stack_that_cuts(segmenter_prepare);
		struct rte_mbuf *out[BURST];
		stack->config.pool = jumbo;
		reply(connect_with(stack, 0, VALUE_SIZE), len);
		uint16_t count = stack_output(stack, out, BURST, NOW);
		ck_assert_uint_eq(count, len == most ? 1 : 2);
		ck_assert_uint_le(out[0]->pkt_len - 14, UINT16_MAX);
		rte_pktmbuf_free_bulk(out, count);
		stack_destroy(stack);
	}
}
END_TEST

/* ---- without a copy ---- */

static struct stack *
stack_that_pins(uint16_t mbufs_max)
{
	struct stack *stack = stack_that_cuts(segmenter_prepare);
	stack->config.segmentation.mbufs_max = mbufs_max;
	stack->config.segmentation.zero_copy = true;
	released = 0;
	return stack;
}

static void
close_stack(struct stack *stack)
{
	stack_check(stack);
	stack_destroy(stack);
	ck_assert_uint_eq(rte_mempool_avail_count(pool), MBUFS);
}

/* The peer acknowledges all that was sent. */
static void
answer(struct stack *stack, const struct conn *conn, uint8_t flags)
{
	struct tcp_segment s = ack_of(
		&(struct tcp_segment){.seq = conn->tcp.snd_nxt - 1, .ack = conn->tcp.rcv_nxt});
	s.flags |= flags;
	send_segment(stack, 0, s, "", NOW);
}

/* Queues value[from, from + len) as a short reply is: in mbufs. */
static void
reply_in_mbufs(struct conn *conn, uint32_t from, uint32_t len)
{
	for (uint8_t *at, *end; len > 0;) {
		ck_assert(conn_room(conn, 1, &at, &end));
		uint32_t n = RTE_MIN(len, (uint32_t)(end - at));
		memcpy(at, value + from, n);
		conn_commit(conn, at + n);
		from += n;
		len -= n;
	}
}

/* Three long values with so many other bytes before each and behind the last one. */
static void
check_pipeline(uint16_t mbufs_max, uint32_t between, uint32_t len)
{
	struct stack *stack = stack_that_pins(mbufs_max);
	struct conn *conn = connect_with(stack, 0, VALUE_SIZE);
	struct received r[1] = {{0}};
	uint32_t at = 0;
	for (unsigned i = 0; i < 3; i++, at += between + len) {
		reply_in_mbufs(conn, at, between);
		ck_assert(conn_reference(conn, (struct span){value + at + between, len},
					 count_release, NULL, NULL));
	}
	reply_in_mbufs(conn, at, between);
	while (turn(stack, BURST, r) > 0)
		;
	ck_assert_uint_eq(r[0].bytes, at + between);
	ck_assert_uint_eq(stack_counters(stack)->tx_zero_copy > 0, len >= PIN_BYTES_MIN);
	answer(stack, conn, 0);
	ck_assert_uint_eq(released, 3);
	ck_assert_uint_eq(stack_pinned_bytes(stack), 0);
	close_stack(stack);
}

START_TEST(pinned_and_copied_bytes_arrive_in_their_order)
{
	static const uint32_t betweens[] = {0, 11, MSS - 1, MSS, MSS + 1};
	static const uint32_t lens[] = {PIN_BYTES_MIN - 1, PIN_BYTES_MIN, 45 * MSS, 100000};
	for (size_t b = 0; b < RTE_DIM(betweens); b++)
		for (size_t l = 0; l < RTE_DIM(lens); l++) {
			check_pipeline(FRAME_MBUFS, betweens[b], lens[l]);
			check_pipeline(3, betweens[b], lens[l]);
		}
}
END_TEST

/* RFC 9293 3.10.7.4: any ACK up to SND.NXT is acceptable, also of bytes that have not left. See
 * pin.h "An ACK does not unpin". */
START_TEST(a_value_is_kept_until_the_device_has_read_it)
{
	for (unsigned resets = 0; resets < 2; resets++) {
		struct stack *stack = stack_that_pins(FRAME_MBUFS);
		struct conn *conn = connect_with(stack, 0, VALUE_SIZE);
		struct rte_mbuf *out[BURST], *more[BURST];
		reply(conn, 50000);
		ck_assert_uint_eq(stack_output(stack, out, BURST, NOW), 1);
		ck_assert_ptr_eq(rte_pktmbuf_mtod(out[0]->next, void *), value);
		answer(stack, conn, resets ? TCP_RST : 0);
		ck_assert_uint_eq(stack_output(stack, more, BURST, NOW), 0);
		conn_release(conn, NOW);
		stack_tick(stack, NOW);
		ck_assert_uint_eq(released, 0);
		rte_pktmbuf_free(out[0]);
		stack_tick(stack, NOW);
		ck_assert_uint_eq(released, 1);
		close_stack(stack);
	}
}
END_TEST

START_TEST(a_driver_may_free_its_frames_after_the_stack_has_ended)
{
	struct stack *stack = stack_that_pins(FRAME_MBUFS);
	struct rte_mbuf *out[BURST];
	reply(connect_with(stack, 0, VALUE_SIZE), 50000);
	ck_assert_uint_eq(stack_output(stack, out, BURST, NOW), 1);
	stack_destroy(stack);
	ck_assert_uint_eq(released, 1);
	rte_pktmbuf_free(out[0]);
	ck_assert_uint_eq(rte_mempool_avail_count(pool), MBUFS);
}
END_TEST

/* Returns whether the first frame of these bytes points at them. */
static bool
leaves_pinned(struct stack *stack, struct conn *conn, struct span bytes)
{
	struct rte_mbuf *out[BURST];
	uint64_t before = stack_counters(stack)->tx_zero_copy;
	ck_assert(conn_reference(conn, bytes, count_release, NULL, NULL));
	rte_pktmbuf_free_bulk(out, stack_output(stack, out, BURST, NOW));
	return stack_counters(stack)->tx_zero_copy > before;
}

START_TEST(what_cannot_be_pinned_is_copied)
{
	static uint8_t elsewhere[PIN_BYTES_MIN];
	const struct span bytes = {value, PIN_BYTES_MIN};
	uint8_t *long_value = rte_malloc("long", PINNED_BYTES_MAX - PIN_BYTES_MIN, 0);
	struct stack *stack = stack_that_pins(FRAME_MBUFS);
	struct conn *replica = connect_with(stack, 0, VALUE_SIZE);
	ck_assert_ptr_nonnull(long_value);
	conn_set_replicates(replica);
	ck_assert(!leaves_pinned(stack, replica, bytes));
	ck_assert(!leaves_pinned(stack, connect_with(stack, 1, VALUE_SIZE),
				 (struct span){elsewhere, sizeof(elsewhere)}));
	ck_assert(leaves_pinned(stack, connect_with(stack, 2, 4 * MSS),
				(struct span){long_value, PINNED_BYTES_MAX - PIN_BYTES_MIN}));
	ck_assert(leaves_pinned(stack, connect_with(stack, 3, VALUE_SIZE), bytes));
	ck_assert_uint_eq(stack_pinned_bytes(stack), PINNED_BYTES_MAX);
	ck_assert(!leaves_pinned(stack, connect_with(stack, 4, VALUE_SIZE), bytes));
	close_stack(stack);
	ck_assert_uint_eq(released, 5);
	rte_free(long_value);
}
END_TEST

int
main(void)
{
	pool = eal_pool(MBUFS);
	value = rte_malloc("value", VALUE_SIZE, 0);
	if (pool == NULL || value == NULL)
		return 1;
	for (uint32_t i = 0; i < VALUE_SIZE; i++)
		value[i] = (uint8_t)(i * 2654435761u >> 24);
	return RUN_CASES("segmentation", a_long_reply_arrives_whole_in_few_frames,
			 a_small_window_is_kept, long_frames_share_as_ordinary_ones,
			 a_small_reply_is_a_frame_as_ever,
			 a_paused_device_gets_ordinary_segments_until_it_resumes,
			 a_device_that_drops_long_frames_seldom_gets_one,
			 a_device_that_refuses_a_long_frame_gets_no_other,
			 with_few_mbufs_left_ordinary_segments_leave,
			 a_long_frame_is_one_ip_packet_however_large_mbufs_are,
			 pinned_and_copied_bytes_arrive_in_their_order,
			 a_value_is_kept_until_the_device_has_read_it,
			 a_driver_may_free_its_frames_after_the_stack_has_ended,
			 what_cannot_be_pinned_is_copied);
}
