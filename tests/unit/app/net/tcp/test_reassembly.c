/* tests/unit/app/net/tcp/test_reassembly.c - the limit on incomplete packets, and a packet whose
 * connection is on another lcore. tests/pkt/fragments.pkt has the rules of the RFCs. */
#include "proto/inet/fragment.h"
#include "tests/unit/app/net/tcp/strangers.h"

static struct {
	struct rte_mbuf *frame;
	unsigned to;
} handed;

static void
hand_on(void *wire, unsigned self, unsigned to, struct rte_mbuf *frame)
{
	(void)wire, (void)self;
	handed.frame = frame;
	handed.to = to;
}

/* Sends the first count fragments of a SYN. It has 3. */
static void
send_fragments(struct stack *stack, unsigned peer, unsigned count, uint64_t now_us)
{
	struct rte_mbuf *whole = frame_from(peer, syn(peer), "");
	struct fragmenter f = {.frame = rte_pktmbuf_mtod(whole, uint8_t *),
			       .len = whole->data_len,
			       .mtu = IP_SIZE + 16};
	while (count-- > 0) {
		struct rte_mbuf *m = rte_pktmbuf_alloc(pool);
		m->pkt_len = m->data_len = fragment_next(&f, rte_pktmbuf_mtod(m, uint8_t *));
		stack_input(stack, &m, 1, now_us);
	}
	rte_pktmbuf_free(whole);
}

START_TEST(incomplete_packets_hold_few_mbufs_for_a_short_time)
{
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	const struct stack_counters *counters = stack_counters(stack);
	for (unsigned peer = 0; peer < 200; peer++)
		send_fragments(stack, peer, 1, NOW);
	ck_assert_uint_eq(rte_mempool_in_use_count(pool), REASSEMBLY_PACKETS_MAX);
	ck_assert_uint_eq(counters->packet[PACKET_DROP_REASSEMBLY_FAILED],
			  200 - REASSEMBLY_PACKETS_MAX);
	uint64_t later_us = stack_next_at(stack);
	ck_assert_uint_le(later_us, NOW + REASSEMBLY_TIMEOUT_US + 1);
	stack_tick(stack, later_us);
	ck_assert_uint_eq(rte_mempool_in_use_count(pool), 0);
	ck_assert_uint_eq(counters->packet[PACKET_DROP_REASSEMBLY_TIMEOUT], REASSEMBLY_PACKETS_MAX);
	send_fragments(stack, 0, 3, later_us);
	ck_assert_uint_eq(stack_half_open(stack), 1);
	stack_destroy(stack);
}
END_TEST

START_TEST(a_whole_packet_goes_to_the_lcore_of_its_connection)
{
	const struct owner_map owners = {.data_count = 3, .client_port = PORT};
	struct stack_config config = ordinary_config();
	unsigned others = 0;
	config.owners = &owners;
	config.self = 1;
	config.hand_on = hand_on;
	config.half_open_max = config.conn_max;
	struct stack *stack = stack_with(&config);
	for (unsigned peer = 0; peer < 12; peer++) {
		struct flow flow = {address_from_ipv4(address_of(peer)), 40000, PORT};
		handed.frame = NULL;
		handed.to = 1;
		send_fragments(stack, peer, 3, NOW);
		ck_assert_uint_eq(handed.to,
				  owner_of_flow(&owners, &flow, address_from_ipv4(OURS)));
		if (handed.frame == NULL)
			continue;
		struct packet packet;
		ck_assert_int_eq(stack_parse(stack, handed.frame, &packet), PACKET_TCP);
		ck_assert_uint_eq(packet.segment.seq, syn(peer).seq);
		rte_pktmbuf_free(handed.frame);
		others++;
	}
	ck_assert_uint_gt(others, 0);
	ck_assert_uint_eq(stack_half_open(stack), 12 - others);
	stack_destroy(stack);
}
END_TEST

int
main(void)
{
	pool = eal_pool(MBUFS);
	if (pool == NULL)
		return 1;
	return RUN_CASES("reassembly", incomplete_packets_hold_few_mbufs_for_a_short_time,
			 a_whole_packet_goes_to_the_lcore_of_its_connection);
}
