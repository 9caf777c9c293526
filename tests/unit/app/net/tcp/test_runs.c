/* tests/unit/app/net/tcp/test_runs.c - segments that are handled as a run have the same effect as
 * single ones. */
#include "proto/inet/checksum.h"
#include "tests/unit/app/net/tcp/strangers.h"

#define LEN      1000u
#define SEGMENTS 8u
#define MSS      1448u

struct peer {
	struct stack *stack;
	struct conn *conn;
	struct tcp_segment next; /* its next segment */
};

static struct peer
open_peer(bool offload)
{
	struct stack_config config = ordinary_config();
	config.tx_tcp_checksum = offload;
	struct peer p = {.stack = stack_with(&config)};
	p.conn = connect_from(p.stack, 1, NOW);
	p.next = ack_of(&(struct tcp_segment){.ack = p.conn->tcp.rcv_nxt, .seq = p.conn->tcp.iss});
	return p;
}

static void
close_peer(const struct peer *p)
{
	stack_check(p->stack);
	stack_destroy(p->stack);
	ck_assert_uint_eq(rte_mempool_in_use_count(pool), 0);
}

enum oddity {
	NONE,
	GAP,
	FIN,
	WINDOW,
	TIMESTAMP,
	OLD_TIMESTAMP,
	BAD_ACK,
	STRANGER,
	OLD,
	FULL,
	ODDITIES
};

/* Returns segment i, of LEN times a letter. From segment odd on, they have the oddity. */
static struct rte_mbuf *
segment(const struct peer *p, unsigned i, enum oddity oddity, unsigned odd)
{
	char payload[LEN + 1] = "";
	struct tcp_segment s = p->next;
	enum oddity has = i >= odd ? oddity : NONE;
	memset(payload, (int)('a' + i), LEN);
	s.seq += i * LEN + (has == GAP ? 10 : 0) - (has == OLD ? 1500 : 0);
	s.flags |= has == FIN ? TCP_FIN : 0;
	s.window = (uint16_t)(s.window + (has == WINDOW));
	s.options.ts_value += has == TIMESTAMP;
	s.options.ts_value -= has == OLD_TIMESTAMP ? 5 : 0;
	s.ack += has == BAD_ACK;
	struct rte_mbuf *m = frame_from(has == STRANGER ? 257 : 1, s, payload);
	memset(rte_pktmbuf_append(m, 4), '!', 4); /* a trailer, which is no payload */
	return m;
}

struct effect {
	uint8_t bytes[SEGMENTS * LEN];
	uint64_t len, ahead, window, timestamp, state, resets, packets, duplicates;
};

static void
play(enum oddity oddity, unsigned odd, uint16_t burst, struct effect *e)
{
	struct rte_mbuf *frames[SEGMENTS];
	struct peer p = open_peer(false);
	if (oddity == FULL)
		p.conn->tcp.rcv_edge = p.conn->tcp.rcv_nxt + odd * LEN + 10;
	for (unsigned i = 0; i < SEGMENTS; i++)
		frames[i] = segment(&p, i, oddity, odd);
	for (unsigned i = 0; i < SEGMENTS; i += burst)
		stack_input(p.stack, frames + i, burst, NOW);
	memset(e, 0, sizeof(*e));
	e->len = conn_read(p.conn, e->bytes, sizeof(e->bytes), false);
	e->ahead = p.conn->ooo_count;
	e->window = p.conn->tcp.snd_wnd;
	e->timestamp = p.conn->tcp.ts_recent;
	e->state = p.conn->tcp.state;
	e->resets = p.stack->counters.resets_sent;
	e->packets = p.stack->counters.packet[PACKET_TCP];
	e->duplicates = p.stack->counters.tcp[TCP_DROP_SEQ];
	close_peer(&p);
}

START_TEST(a_burst_has_the_effect_of_its_segments)
{
	static struct effect singly, together;
	for (enum oddity oddity = NONE; oddity < ODDITIES; oddity++)
		for (unsigned odd = 0; odd < SEGMENTS; odd++) {
			play(oddity, odd, 1, &singly);
			play(oddity, odd, SEGMENTS, &together);
			ck_assert_msg(memcmp(&singly, &together, sizeof(singly)) == 0,
				      "oddity %u from segment %u", oddity, odd);
		}
	play(NONE, 0, SEGMENTS, &together);
	for (unsigned i = 0; i < SEGMENTS * LEN; i++)
		ck_assert_uint_eq(together.bytes[i], 'a' + i / LEN);
}
END_TEST

static void
keep(void *owner, void *object)
{
	(void)owner, (void)object;
}

/* Checks that m is the segment with the bytes of value from *at on, and moves *at behind them. */
static void
check_segment(const struct peer *p, struct rte_mbuf *m, struct span value, uint32_t *at)
{
	const struct packet_host host = {
		.mac = {{2, 0, 0, 0, 1, 1}}, .address = address_of(1), .netmask = 0xffff0000u};
	uint8_t *frame = rte_pktmbuf_mtod(m, uint8_t *), *tcp = frame + m->l2_len + m->l3_len;
	uint32_t len = RTE_MIN(MSS, (uint32_t)value.len - *at);
	struct packet packet;
	ck_assert_int_eq((m->ol_flags & RTE_MBUF_F_TX_TCP_CKSUM) != 0,
			 p->stack->config.tx_tcp_checksum);
	if (m->ol_flags & RTE_MBUF_F_TX_TCP_CKSUM)
		checksum_store(tcp + 16, checksum_add(0, tcp, m->l4_len + len));
	ck_assert_int_eq(packet_parse(&host, frame, m->data_len, m->pkt_len,
				      (struct packet_vouched){0}, &packet),
			 PACKET_TCP);
	ck_assert_uint_eq(packet.segment.seq, p->next.ack + *at);
	ck_assert_uint_eq(packet.payload_len, len);
	ck_assert_mem_eq(frame + packet.payload_offset, value.at + *at, len);
	*at += len;
	ck_assert_uint_eq(packet.segment.flags, *at < value.len ? TCP_ACK : TCP_ACK | TCP_PSH);
	rte_pktmbuf_free(m);
}

START_TEST(a_run_leaves_as_ordinary_segments_within_the_window)
{
	static uint8_t bytes[40 * MSS + 300];
	for (size_t i = 0; i < sizeof(bytes); i++)
		bytes[i] = (uint8_t)(i % 251);
	for (unsigned way = 0; way < 8; way++) {
		const struct span value = {bytes, way & 2 ? sizeof(bytes) : sizeof(bytes) - 300};
		const uint32_t window = way & 4 ? 21 * MSS : 50 * MSS, cut = 5 * MSS + 7;
		struct peer p = open_peer(way & 1);
		struct rte_mbuf *out[24];
		uint32_t at = 0;
		p.conn->tcp.cc.cwnd = p.conn->tcp.snd_wnd = window;
		ck_assert(conn_reference(p.conn, (struct span){bytes, cut}, keep, NULL, NULL));
		ck_assert(conn_reference(p.conn, (struct span){bytes + cut, value.len - cut}, keep,
					 NULL, NULL));
		for (uint16_t count; (count = stack_output(p.stack, out, RTE_DIM(out), NOW)) > 0;)
			for (uint16_t i = 0; i < count; i++)
				check_segment(&p, out[i], value, &at);
		ck_assert_uint_eq(at, RTE_MIN(window, value.len));
		close_peer(&p);
	}
}
END_TEST

int
main(void)
{
	pool = eal_pool(MBUFS);
	if (pool == NULL)
		return 1;
	return RUN_CASES("runs", a_burst_has_the_effect_of_its_segments,
			 a_run_leaves_as_ordinary_segments_within_the_window);
}
