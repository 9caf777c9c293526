/* app/net/port/vlan.c - tags are inserted and stripped in software, since not every device can do
 * it. rte_vlan_insert() is not used: it refuses mbufs that a connection keeps for retransmission.
 * Changing those is safe here, because their headers are written anew for each transmission.
 */
#include "app/net/port/vlan.h"

#include <string.h>

#include <rte_byteorder.h>
#include <rte_ether.h>
#include <rte_mbuf.h>

#include "proto/base/assert.h"

#define ADDRESSES_SIZE ((size_t)2 * RTE_ETHER_ADDR_LEN)
#define VLAN_ID        0x0fff

/* False: m is not of this VLAN. */
static bool
untag(uint16_t vlan, struct rte_mbuf *m)
{
	if (m->ol_flags & RTE_MBUF_F_RX_VLAN_STRIPPED) /* the device has done it */
		return (m->vlan_tci & VLAN_ID) == vlan;
	uint8_t *frame = rte_pktmbuf_mtod(m, uint8_t *);
	const struct rte_vlan_hdr *tag = (const void *)(frame + RTE_ETHER_HDR_LEN);
	const struct rte_ether_hdr *ether = (const void *)frame;
	if (m->data_len < RTE_ETHER_HDR_LEN + VLAN_TAG_SIZE ||
	    ether->ether_type != RTE_BE16(RTE_ETHER_TYPE_VLAN) ||
	    (rte_be_to_cpu_16(tag->vlan_tci) & VLAN_ID) != vlan)
		return false;
	memmove(frame + VLAN_TAG_SIZE, frame, ADDRESSES_SIZE);
	rte_pktmbuf_adj(m, VLAN_TAG_SIZE);
	return true;
}

uint16_t
vlan_untag(uint16_t vlan, struct rte_mbuf **frames, uint16_t count)
{
	uint16_t kept = 0;
	for (uint16_t i = 0; i < count; i++) {
		if (untag(vlan, frames[i]))
			frames[kept++] = frames[i];
		else
			rte_pktmbuf_free(frames[i]);
	}
	return kept;
}

void
vlan_tag(uint16_t vlan, struct rte_mbuf **frames, uint16_t count)
{
	for (uint16_t i = 0; i < count; i++) {
		struct rte_mbuf *m = frames[i];
		uint8_t *frame = (uint8_t *)rte_pktmbuf_prepend(m, VLAN_TAG_SIZE);
		const uint8_t tag[] = {RTE_ETHER_TYPE_VLAN >> 8, RTE_ETHER_TYPE_VLAN & 0xff,
				       (uint8_t)(vlan >> 8), (uint8_t)vlan};
		ASSERT(frame != NULL); /* headers leave most of the headroom free */
		memmove(frame, frame + VLAN_TAG_SIZE, ADDRESSES_SIZE);
		memcpy(frame + ADDRESSES_SIZE, tag, sizeof(tag));
		m->l2_len += VLAN_TAG_SIZE;
	}
}
