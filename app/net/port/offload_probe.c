/* app/net/port/offload_probe.c - the sample frames have the headers and flags that the stack gives
 * its own. */
#include "app/net/port/offload_probe.h"

#include <errno.h>
#include <string.h>

#include <rte_mbuf.h>

#include "app/net/port/port_internal.h"
#include "proto/inet/ipv6.h"
#include "proto/inet/packet.h"

#define SAMPLE_MSS  512 /* fits the least MTU */
#define HEADERS_MAX (ETHER_SIZE + IPV6_SIZE + TCP_SIZE)

static void
write_sample(struct rte_mbuf *m, enum address_family family, enum packet_sum sum)
{
	const bool ipv6 = family == ADDRESS_IPV6, is_long = sum == PACKET_SUM_SEGMENTED;
	const struct tcp_segment s = {.flags = TCP_ACK,
				      .payload_len = is_long ? 2 * SAMPLE_MSS : SAMPLE_MSS};
	const uint8_t l3_size = ipv6 ? IPV6_SIZE : IP_SIZE;
	uint8_t *at = rte_pktmbuf_mtod(m, uint8_t *);
	m->pkt_len = m->data_len = (uint16_t)(ETHER_SIZE + l3_size + TCP_SIZE + s.payload_len);
	memset(at, 0, m->data_len);
	if (ipv6)
		packet_tcp6_headers(at, &(struct packet_flow6){0}, &s, sum);
	else
		packet_tcp_headers(at, &(struct packet_flow){.ttl = IP_HOP_LIMIT}, &s, true);
	if (is_long && !ipv6)
		packet_tcp_sum_without_length(at + ETHER_SIZE + IP_SIZE, 0, 0);
	m->tx_offload = rte_mbuf_tx_offload(ETHER_SIZE, l3_size, TCP_SIZE, is_long ? SAMPLE_MSS : 0,
					    0, 0, 0);
	m->ol_flags = (ipv6 ? RTE_MBUF_F_TX_IPV6 : RTE_MBUF_F_TX_IPV4) | RTE_MBUF_F_TX_TCP_CKSUM;
	m->packet_type = RTE_PTYPE_L4_NONFRAG;
}

/* Ordinary frames are sent without rte_eth_tx_prepare(), so the driver must want no change. */
static bool
takes_checksum(uint16_t id, struct rte_mbuf *m, enum address_family family)
{
	uint8_t headers[HEADERS_MAX];
	write_sample(m, family, PACKET_SUM_OFFLOADED);
	memcpy(headers, rte_pktmbuf_mtod(m, void *), sizeof(headers));
	return rte_eth_tx_prepare(id, 0, &m, 1) == 1 &&
	       memcmp(headers, rte_pktmbuf_mtod(m, void *), sizeof(headers)) == 0;
}

static bool
takes_long(const struct port *port, uint16_t id, struct rte_mbuf *m, enum address_family family)
{
	write_sample(m, family, PACKET_SUM_SEGMENTED);
	port_mark_long(port, m);
	return rte_eth_tx_prepare(id, 0, &m, 1) == 1;
}

static void
probe_device(struct port *port, uint16_t id, struct rte_mbuf *m)
{
	struct port_plan *plan = &port->plan;
	for (enum address_family family = 0; family < ADDRESS_FAMILIES; family++) {
		if (plan->tx_tcp_checksum && !takes_checksum(id, m, family))
			plan->refused.checksum[family] = true;
		if (plan->tx_mbufs_max > 0 && !takes_long(port, id, m, family))
			plan->refused.segmentation[family] = true;
	}
}

/* A bond accepts every frame here, and asks a member only when it sends. */
int
offload_probe(struct port *port)
{
	struct port_plan *plan = &port->plan;
	if (port->vhost.is_driver) /* it is not told of its offloads (vhost.h) */
		return 0;
	struct rte_mbuf *m = rte_pktmbuf_alloc(port->data_pool);
	if (m == NULL)
		return -ENOMEM;
	probe_device(port, port->id, m);
	for (uint16_t i = 0; i < port->bond.count; i++)
		probe_device(port, port->bond.members[i], m);
	rte_pktmbuf_free(m);
	if (plan->refused.checksum[ADDRESS_IPV4] && plan->refused.checksum[ADDRESS_IPV6])
		plan->tx_tcp_checksum = false;
	if (plan->refused.segmentation[ADDRESS_IPV4] && plan->refused.segmentation[ADDRESS_IPV6]) {
		plan->tx_mbufs_max = 0;
		plan->tx_zero_copy = false;
	}
	return 0;
}
