/* tests/unit/app/net/tcp/test_ipv6_offload.c - IPv6 frames whose checksum or segmentation is left
 * to the device have the form that rte_mbuf_core.h prescribes, as DPDK's own functions compute
 * it. */
#include <rte_ip.h>
#include <rte_tcp.h>

#include "tests/unit/app/net/tcp/strangers.h"
#include "tests/unit/proto/inet/known_neighbour.h"

#define MSS 1440

static const struct packet_flow6 from_peer = {.source_mac.bytes = {2, 0, 0, 0, 1, 1},
					      .destination_mac.bytes = {2, 0, 0, 0, 0, 2},
					      .source.bytes = {0xfd, [15] = 1},
					      .destination.bytes = {0xfd, [15] = 2},
					      .source_port = 40000,
					      .destination_port = PORT};

static bool
prepare(void *device, struct rte_mbuf *frame)
{
	(void)device;
	frame->ol_flags |= RTE_MBUF_F_TX_TCP_SEG;
	return true;
}

static void
arrive(struct stack *stack, struct tcp_segment s)
{
	struct rte_mbuf *m = rte_pktmbuf_alloc(pool);
	s.options.has_timestamp = false;
	uint8_t *at = (uint8_t *)rte_pktmbuf_append(m, packet_tcp6_headers_size(&s.options));
	packet_tcp6_headers(at, &from_peer, &s, PACKET_SUM_COMPLETE);
	stack_input(stack, &m, 1, NOW);
}

static struct rte_mbuf *
next_frame(struct stack *stack)
{
	struct rte_mbuf *m;
	ck_assert_uint_eq(stack_output(stack, &m, 1, NOW), 1);
	return m;
}

static struct conn *
connect_by_ipv6(struct stack *stack)
{
	know_neighbour(&stack->neighbours, from_peer.source, from_peer.source_mac.bytes, NOW);
	arrive(stack, syn(0));
	struct rte_mbuf *m = next_frame(stack);
	const uint8_t *tcp = rte_pktmbuf_mtod_offset(m, uint8_t *, ETHER_SIZE + IPV6_SIZE);
	arrive(stack, ack_of(&(struct tcp_segment){.seq = load_be32(tcp + 4), .ack = 1}));
	rte_pktmbuf_free(m);
	return stack_next_ready(stack);
}

static void
expect_offloaded(struct stack *stack, uint32_t payload, uint64_t more_flags)
{
	struct rte_mbuf *m = next_frame(stack);
	struct rte_ipv6_hdr *ip = rte_pktmbuf_mtod_offset(m, void *, ETHER_SIZE);
	const struct rte_tcp_hdr *tcp = (const void *)(ip + 1);
	ck_assert_uint_eq(m->ol_flags, RTE_MBUF_F_TX_IPV6 | RTE_MBUF_F_TX_TCP_CKSUM | more_flags);
	ck_assert_int_eq(rte_validate_tx_offload(m), 0);
	ck_assert(m->l2_len == ETHER_SIZE && m->l3_len == sizeof(*ip) && m->l4_len == sizeof(*tcp));
	ck_assert_uint_eq(m->pkt_len, ETHER_SIZE + sizeof(*ip) + sizeof(*tcp) + payload);
	ck_assert_uint_eq(rte_be_to_cpu_16(ip->payload_len), sizeof(*tcp) + payload);
	ck_assert_uint_eq(tcp->cksum, rte_ipv6_phdr_cksum(ip, m->ol_flags));
	ck_assert(more_flags == 0 || m->tso_segsz == MSS);
	rte_mbuf_sanity_check(m, true);
	rte_pktmbuf_free(m);
}

static void
release_nothing(void *owner, void *object)
{
	(void)owner, (void)object;
}

START_TEST(the_device_gets_flags_lengths_and_the_pseudo_header_sum)
{
	static const uint8_t value[4 * MSS];
	struct stack_config config = ordinary_config();
	config.host.ipv6 = from_peer.destination;
	config.host.ipv6_prefix = 64;
	config.host.ipv6_assigned = true;
	config.tx_tcp_checksum = true;
	config.segmentation = (struct stack_segmentation){.mbufs_max = 8, .prepare = prepare};
	struct stack *stack = stack_with(&config);
	struct conn *conn = connect_by_ipv6(stack);
	ck_assert_ptr_nonnull(conn);
	queue(conn, 300);
	expect_offloaded(stack, 300, 0);
	ck_assert(conn_reference(conn, (struct span){value, sizeof(value)}, release_nothing, NULL,
				 NULL));
	expect_offloaded(stack, sizeof(value), RTE_MBUF_F_TX_TCP_SEG);
	stack_destroy(stack);
}
END_TEST

START_TEST(an_ipv6_syn_is_recognised_in_a_flood)
{
	uint8_t frame[PACKET_TCP_HEADERS_MAX];
	struct tcp_segment s = syn(0);
	packet_tcp6_headers(frame, &from_peer, &s, PACKET_SUM_COMPLETE);
	ck_assert(packet_looks_like_syn(frame, sizeof(frame)));
	ck_assert(!packet_looks_like_syn(frame, ETHER_SIZE + IPV6_SIZE + TCP_SIZE - 1));
	s.flags = TCP_ACK;
	packet_tcp6_headers(frame, &from_peer, &s, PACKET_SUM_COMPLETE);
	ck_assert(!packet_looks_like_syn(frame, sizeof(frame)));
}
END_TEST

int
main(void)
{
	pool = eal_pool(MBUFS);
	if (pool == NULL)
		return 1;
	return RUN_CASES("ipv6_offload", the_device_gets_flags_lengths_and_the_pseudo_header_sum,
			 an_ipv6_syn_is_recognised_in_a_flood);
}
