/* tests/unit/app/net/tcp/segmenter.h - a device with TCP segmentation offload: librte_gso cuts the
 * frame, and the checksums are completed from what the headers have, as cards do it.
 */
#pragma once
#include <stdlib.h>

#include <rte_ethdev.h>
#include <rte_gso.h>
#include <rte_ip.h>
#include <rte_mbuf.h>
#include <rte_tcp.h>

#define SEGMENTS_MAX 64

/* For struct stack_segmentation. */
static inline bool
segmenter_prepare(void *device, struct rte_mbuf *frame)
{
	(void)device;
	frame->ol_flags = RTE_MBUF_F_TX_TCP_SEG | RTE_MBUF_F_TX_IPV4;
	return true;
}

/* The field has the sum of the pseudo-header without the length. */
static inline void
segmenter_complete(struct rte_mbuf *m)
{
	struct rte_ipv4_hdr *ip = rte_pktmbuf_mtod_offset(m, struct rte_ipv4_hdr *, 14);
	struct rte_tcp_hdr *tcp = (struct rte_tcp_hdr *)(ip + 1);
	uint16_t len = (uint16_t)(m->data_len - 34);
	uint32_t sum = (uint32_t)rte_raw_cksum(tcp, len) + rte_cpu_to_be_16(len);
	sum = (sum & 0xffff) + (sum >> 16);
	tcp->cksum = (uint16_t) ~((sum & 0xffff) + (sum >> 16));
	ip->hdr_checksum = 0;
	ip->hdr_checksum = rte_ipv4_cksum(ip);
}

/* Puts the frames that leave the device into out, each in one mbuf of pool, and frees frame.
 * Returns how many; 0: there are no mbufs. */
static inline uint16_t
segmenter_cut(struct rte_mbuf *frame, struct rte_mempool *pool, struct rte_mbuf *out[SEGMENTS_MAX])
{
	struct rte_mbuf *pieces[SEGMENTS_MAX];
	struct rte_gso_ctx gso = {
		.direct_pool = pool,
		.indirect_pool = pool,
		.gso_types = RTE_ETH_TX_OFFLOAD_TCP_TSO,
		.gso_size = (uint16_t)(frame->l2_len + frame->l3_len + frame->l4_len +
				       frame->tso_segsz),
	};
	int count = rte_gso_segment(frame, &gso, pieces, SEGMENTS_MAX);
	uint16_t made = 0;
	for (int i = 0; i < count; i++) {
		struct rte_mbuf *whole = rte_pktmbuf_copy(pieces[i], pool, 0, UINT32_MAX);
		rte_pktmbuf_free(pieces[i]);
		if (whole == NULL)
			continue;
		whole->ol_flags = 0;
		segmenter_complete(whole);
		out[made++] = whole;
	}
	rte_pktmbuf_free(frame);
	return made;
}
