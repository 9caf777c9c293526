/* tests/unit/app/net/tcp/test_coalescing.c - long frames that a device has made of several
 * segments. Whatever it joins, the reader gets the peer's bytes once and in order (RFC 9293
 * 3.10.7.4).
 */
#include "tests/unit/app/net/tcp/coalescer.h"
#include "tests/unit/app/net/tcp/strangers.h"

#define MSS         1448u
#define HEADERS     66u
#define JOINED_MAX  20u /* mbufs that librte_gro of DPDK 24.11 puts in one frame */
#define STREAM_SIZE (1u << 17)
#define PAYLOAD_MAX (UINT16_MAX - 20 - 32) /* RFC 791: a packet's length has 16 bits */

static uint8_t stream[STREAM_SIZE];
static struct stack *stack;
static struct conn *conn;
static struct tcp_segment first; /* the peer's, at the first byte of its stream */

static void
open_conn(void)
{
	struct stack_config config = ordinary_config();
	stack = stack_with(&config);
	conn = connect_from(stack, 0, NOW);
	ck_assert_ptr_nonnull(conn);
	conn->tcp.rcv_edge = conn->tcp.rcv_nxt + STREAM_SIZE; /* a SYN-ACK offers less */
	first = ack_of(
		&(struct tcp_segment){.seq = conn->tcp.snd_nxt - 1, .ack = conn->tcp.rcv_nxt});
}

static void
close_conn(void)
{
	stack_check(stack);
	stack_destroy(stack);
	ck_assert_uint_eq(rte_mempool_avail_count(pool), MBUFS);
}

/* As virtio delivers it: the bytes [from, from + len) of the stream and padding, piece bytes in
 * each mbuf, with a checksum that was never computed. */
static struct rte_mbuf *
long_frame(uint32_t from, uint32_t len, uint32_t piece, uint32_t padding)
{
	struct tcp_segment s = first;
	s.seq += from;
	struct rte_mbuf *head = frame_from(0, s, "");
	struct rte_ipv4_hdr *ip = rte_pktmbuf_mtod_offset(head, void *, RTE_ETHER_HDR_LEN);
	ip->total_length = rte_cpu_to_be_16((uint16_t)(HEADERS - RTE_ETHER_HDR_LEN + len));
	ip->hdr_checksum = 0;
	ip->hdr_checksum = rte_ipv4_cksum(ip);
	head->ol_flags = RTE_MBUF_F_RX_LRO | RTE_MBUF_F_RX_L4_CKSUM_NONE;
	for (uint32_t at = 0; at < len + padding;) {
		uint32_t used = rte_pktmbuf_lastseg(head)->data_len;
		if (used >= piece) {
			ck_assert_int_eq(rte_pktmbuf_chain(head, rte_pktmbuf_alloc(pool)), 0);
			used = 0;
		}
		uint16_t n = (uint16_t)RTE_MIN(piece - used, len + padding - at);
		memcpy(rte_pktmbuf_append(head, n), stream + from + at, n);
		at += n;
	}
	return head;
}

static void
arrive(struct rte_mbuf *m)
{
	stack_input(stack, &m, 1, NOW);
	stack_check(stack);
}

/* Returns how many bytes there were to read. The next ACK covers exactly them. */
static uint32_t
read_all(void)
{
	static uint8_t bytes[STREAM_SIZE];
	struct tcp_segment ack = {0};
	uint32_t len = conn_unread(conn);
	memset(bytes, 0, sizeof(bytes));
	uint32_t part = conn_read(conn, bytes, len / 3, false);
	ck_assert_uint_eq(part, len / 3);
	ck_assert_uint_eq(conn_read(conn, bytes + part, sizeof(bytes) - part, true), len - part);
	ck_assert(memcmp(bytes, stream, len) == 0 && bytes[len] == 0);
	ck_assert_uint_eq(conn_unread(conn), 0);
	collect(stack, 0, &ack, NOW);
	ck_assert_uint_eq(ack.ack, first.seq + len);
	return len;
}

START_TEST(segments_that_librte_gro_has_joined_are_one_frame)
{
	struct rte_mbuf *frames[JOINED_MAX];
	char text[MSS + 1] = "";
	open_conn();
	for (uint32_t i = 0; i < JOINED_MAX; i++) {
		struct tcp_segment s = first;
		s.seq += i * MSS;
		memcpy(text, stream + (size_t)i * MSS, MSS);
		frames[i] = frame_from(0, s, text);
	}
	ck_assert_uint_eq(coalescer_join(frames, JOINED_MAX), 1);
	arrive(frames[0]);
	ck_assert_uint_eq(read_all(), JOINED_MAX * MSS);
	ck_assert_uint_eq(stack_counters(stack)->rx_coalesced, 1);
	close_conn();
}
END_TEST

START_TEST(payload_may_lie_in_any_pieces_up_to_the_longest_packet)
{
	static const uint32_t pieces[] = {HEADERS, 100, 1025, 2048};
	static const uint32_t lens[] = {2 * MSS, 4096 - HEADERS, 4097 - HEADERS, PAYLOAD_MAX};
	for (size_t p = 0; p < RTE_DIM(pieces); p++)
		for (size_t l = 0; l < RTE_DIM(lens); l++) {
			open_conn();
			arrive(long_frame(0, lens[l], pieces[p], 0));
			ck_assert_uint_eq(read_all(), lens[l]);
			close_conn();
		}
}
END_TEST

/* RFC 894: bytes behind the IP packet are padding. */
START_TEST(bytes_behind_the_packet_are_no_payload)
{
	open_conn();
	arrive(long_frame(0, 5000, 2048, 3000));
	ck_assert_uint_eq(read_all(), 5000);
	close_conn();
}
END_TEST

START_TEST(a_long_frame_ahead_of_its_turn_waits_for_the_gap)
{
	open_conn();
	arrive(long_frame(MSS, 20000, 2048, 0));
	ck_assert_uint_eq(read_all(), 0);
	arrive(long_frame(0, MSS, 2048, 0));
	ck_assert_uint_eq(read_all(), MSS + 20000);
	close_conn();
}
END_TEST

/* A retransmission may be joined in another way than the first flight. */
START_TEST(a_long_frame_fills_all_gaps_between_bytes_that_are_here)
{
	for (uint32_t last = 30000; last < PAYLOAD_MAX; last += PAYLOAD_MAX - 30001) {
		open_conn();
		arrive(long_frame(0, 5000, 2048, 0));
		arrive(long_frame(9000, 7000, 2048, 0));
		arrive(long_frame(last - 100, 100, 2048, 0));
		arrive(long_frame(0, PAYLOAD_MAX, 2048, 0));
		ck_assert_uint_eq(read_all(), PAYLOAD_MAX);
		close_conn();
	}
}
END_TEST

START_TEST(what_lies_beyond_the_window_is_cut_off)
{
	open_conn();
	conn->tcp.rcv_edge = conn->tcp.rcv_nxt + 7000;
	arrive(long_frame(0, 20000, 2048, 0));
	ck_assert_uint_eq(read_all(), 7000);
	close_conn();
}
END_TEST

/* RFC 9293 3.1, MUST-3: the receiver must check the checksum. */
START_TEST(a_long_frame_that_no_device_vouches_for_is_verified)
{
	open_conn();
	struct rte_mbuf *m = long_frame(0, 20000, 2048, 0);
	m->ol_flags = 0;
	arrive(m);
	ck_assert_uint_eq(conn_unread(conn), 0);
	ck_assert_uint_eq(stack_counters(stack)->packet[PACKET_DROP_TCP_CHECKSUM], 1);
	close_conn();
}
END_TEST

int
main(void)
{
	pool = eal_pool(MBUFS);
	if (pool == NULL)
		return 1;
	for (uint32_t i = 0; i < STREAM_SIZE; i++)
		stream[i] = (uint8_t)(i * 2654435761u >> 24 | 1);
	return RUN_CASES("coalescing", segments_that_librte_gro_has_joined_are_one_frame,
			 payload_may_lie_in_any_pieces_up_to_the_longest_packet,
			 bytes_behind_the_packet_are_no_payload,
			 a_long_frame_ahead_of_its_turn_waits_for_the_gap,
			 a_long_frame_fills_all_gaps_between_bytes_that_are_here,
			 what_lies_beyond_the_window_is_cut_off,
			 a_long_frame_that_no_device_vouches_for_is_verified);
}
