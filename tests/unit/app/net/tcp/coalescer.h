/* tests/unit/app/net/tcp/coalescer.h - a device with large receive offload: it verifies checksums,
 * and librte_gro chains the segments of a burst that follow one another.
 */
#pragma once
#include <rte_ether.h>
#include <rte_gro.h>
#include <rte_ip.h>
#include <rte_mbuf.h>
#include <rte_net.h>

#define COALESCER_FRAMES_MAX 32 /* of a burst; with an MTU of 1500 they fit one IP packet */

/* Only a frame that is whole and undamaged gets a type, which librte_gro needs. */
static inline void
coalescer_classify(struct rte_mbuf *m)
{
	struct rte_net_hdr_lens lens = {0};
	uint32_t type = rte_net_get_ptype(m, &lens, RTE_PTYPE_ALL_MASK);
	const struct rte_ipv4_hdr *ip = rte_pktmbuf_mtod_offset(m, void *, RTE_ETHER_HDR_LEN);
	m->packet_type = 0;
	if (type != (RTE_PTYPE_L2_ETHER | RTE_PTYPE_L3_IPV4 | RTE_PTYPE_L4_TCP) ||
	    rte_raw_cksum(ip, sizeof(*ip)) != 0xffff ||
	    RTE_ETHER_HDR_LEN + rte_be_to_cpu_16(ip->total_length) != m->data_len ||
	    rte_ipv4_udptcp_cksum(ip, ip + 1) != 0)
		return;
	m->packet_type = type;
	m->l2_len = RTE_ETHER_HDR_LEN;
	m->l3_len = sizeof(*ip);
	m->l4_len = lens.l4_len;
	m->ol_flags = RTE_MBUF_F_RX_IP_CKSUM_GOOD | RTE_MBUF_F_RX_L4_CKSUM_GOOD;
}

/* Returns how many frames are left in the array. */
static inline uint16_t
coalescer_join(struct rte_mbuf **frames, uint16_t count)
{
	const struct rte_gro_param param = {.gro_types = RTE_GRO_TCP_IPV4,
					    .max_flow_num = COALESCER_FRAMES_MAX,
					    .max_item_per_flow = 4};
	for (uint16_t i = 0; i < count; i++)
		coalescer_classify(frames[i]);
	return count > 1 ? rte_gro_reassemble_burst(frames, count, &param) : count;
}
