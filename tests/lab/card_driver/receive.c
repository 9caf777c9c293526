/* tests/lab/card_driver/receive.c - gives the tap's frames the form that they have from a card. */
#include "tests/lab/card_driver/card.h"

#include <string.h>

#define WIRE_MIN (RTE_ETHER_MIN_LEN - RTE_ETHER_CRC_LEN)

/* The parts of a frame. tcp is NULL unless it has a whole segment behind a plain IP header. */
struct parts {
	struct rte_ipv4_hdr *ipv4;
	void *ip;
	struct rte_tcp_hdr *tcp;
	unsigned headers, payload; /* bytes; the padding is in neither */
};

static struct parts
parse(const struct rte_mbuf *m)
{
	struct rte_ether_hdr *ether = rte_pktmbuf_mtod(m, struct rte_ether_hdr *);
	struct parts p = {.ip = ether + 1};
	struct rte_ipv4_hdr *v4 = p.ip;
	const struct rte_ipv6_hdr *v6 = p.ip;
	unsigned ip_size, len;
	if (ether->ether_type == RTE_BE16(RTE_ETHER_TYPE_IPV4) &&
	    v4->version_ihl == RTE_IPV4_VHL_DEF) {
		p.ipv4 = v4;
		if (v4->next_proto_id != IPPROTO_TCP ||
		    (v4->fragment_offset & ~RTE_BE16(RTE_IPV4_HDR_DF_FLAG)) != 0)
			return p;
		ip_size = sizeof(*v4);
		len = RTE_ETHER_HDR_LEN + rte_be_to_cpu_16(v4->total_length);
	} else if (ether->ether_type == RTE_BE16(RTE_ETHER_TYPE_IPV6) &&
		   v4->version_ihl >> 4 == 6 && v6->proto == IPPROTO_TCP) {
		ip_size = sizeof(*v6);
		len = RTE_ETHER_HDR_LEN + ip_size + rte_be_to_cpu_16(v6->payload_len);
	} else {
		return p;
	}
	struct rte_tcp_hdr *tcp = RTE_PTR_ADD(p.ip, ip_size);
	if (len > m->data_len || len < RTE_ETHER_HDR_LEN + ip_size + sizeof(*tcp))
		return p;
	p.headers = RTE_ETHER_HDR_LEN + ip_size + 4u * (tcp->data_off >> 4);
	if (p.headers <= len && 4u * (tcp->data_off >> 4) >= sizeof(*tcp)) {
		p.tcp = tcp;
		p.payload = len - p.headers;
	}
	return p;
}

static void
pad(struct rte_mbuf *m)
{
	uint16_t lacking = m->data_len < WIRE_MIN ? WIRE_MIN - m->data_len : 0;
	memset(rte_pktmbuf_append(m, lacking), 0xa5, lacking); /* senders need not use zeros */
}

static size_t
tcp_size(const struct parts *p)
{
	return 4u * (p->tcp->data_off >> 4);
}

/* Like most cards, this one reports checksums even if it was not asked to. */
static void
verify_checksums(struct rte_mbuf *m, const struct parts *p)
{
	m->ol_flags = 0;
	if (p->ipv4 != NULL)
		m->ol_flags |= rte_raw_cksum(p->ipv4, sizeof(*p->ipv4)) == 0xffff
				       ? RTE_MBUF_F_RX_IP_CKSUM_GOOD
				       : RTE_MBUF_F_RX_IP_CKSUM_BAD;
	if (p->tcp != NULL)
		m->ol_flags |= tcp_checksum(p->ip, p->tcp, tcp_size(p) + p->payload) == 0
				       ? RTE_MBUF_F_RX_L4_CKSUM_GOOD
				       : RTE_MBUF_F_RX_L4_CKSUM_BAD;
}

/* ---- LRO ---- */

static bool
is_plain_data(const struct rte_mbuf *m, const struct parts *p)
{
	return p->tcp != NULL && p->payload > 0 && p->headers + p->payload == m->pkt_len &&
	       (p->tcp->tcp_flags & ~RTE_TCP_PSH_FLAG) == RTE_TCP_ACK_FLAG &&
	       (m->ol_flags & (RTE_MBUF_F_RX_IP_CKSUM_BAD | RTE_MBUF_F_RX_L4_CKSUM_BAD)) == 0;
}

/* Addresses and ports lie side by side. So do the options, behind the fixed header. */
static bool
continues(const struct parts *first, const struct parts *next)
{
	const struct rte_tcp_hdr *a = first->tcp, *b = next->tcp;
	size_t addresses = first->ipv4 != NULL ? 2 * 4 : 2 * 16;
	return (first->ipv4 == NULL) == (next->ipv4 == NULL) && first->headers == next->headers &&
	       memcmp(RTE_PTR_SUB(a, addresses), RTE_PTR_SUB(b, addresses), addresses + 4) == 0 &&
	       rte_be_to_cpu_32(a->sent_seq) + first->payload == rte_be_to_cpu_32(b->sent_seq) &&
	       a->recv_ack == b->recv_ack && a->rx_win == b->rx_win &&
	       a->tcp_flags == RTE_TCP_ACK_FLAG &&
	       memcmp(a + 1, b + 1, tcp_size(first) - sizeof(*a)) == 0 &&
	       first->headers + first->payload + next->payload <= card.conf.rxmode.max_lro_pkt_size;
}

/* The TCP checksum stays that of the first segment. */
static void
join(struct rte_mbuf *frame, struct parts *first, struct rte_mbuf *m, const struct parts *next)
{
	if (frame->nb_segs == 1)
		frame->tso_segsz = first->payload & 0xffff;
	frame->ol_flags |= RTE_MBUF_F_RX_LRO;
	first->tcp->tcp_flags = next->tcp->tcp_flags;
	first->payload += next->payload;
	rte_pktmbuf_adj(m, (uint16_t)next->headers);
	rte_pktmbuf_chain(frame, m);
	set_ip_length(first->ip, frame->pkt_len - RTE_ETHER_HDR_LEN);
}

/* ethdev lets a driver say nothing of a frame. Some cards also report errors that are none.
 * A joined frame keeps its flags, because nobody else could verify it. */
static void
doubt(struct rte_mbuf *m)
{
	static thread_local unsigned frames;
	if (m->nb_segs > 1)
		return;
	m->ol_flags &= ~(RTE_MBUF_F_RX_IP_CKSUM_MASK | RTE_MBUF_F_RX_L4_CKSUM_MASK);
	if (frames++ % 2 == 0)
		m->ol_flags |= RTE_MBUF_F_RX_IP_CKSUM_BAD | RTE_MBUF_F_RX_L4_CKSUM_BAD;
}

uint16_t
card_receive(void *tap_queue, struct rte_mbuf **frames, uint16_t max)
{
	const bool joins = (card.conf.rxmode.offloads & RTE_ETH_RX_OFFLOAD_TCP_LRO) != 0;
	uint16_t count = card.tap.rx_pkt_burst(tap_queue, frames, max), kept = 0;
	struct parts last = {.tcp = NULL};
	if (card.has[QUIRK_RX_RING])
		count = receive_ring_take(tap_queue, frames, count);
	for (uint16_t i = 0; i < count; i++) {
		struct rte_mbuf *m = frames[i];
		pad(m);
		struct parts p = parse(m);
		verify_checksums(m, &p);
		if (!joins || !is_plain_data(m, &p))
			p.tcp = NULL;
		if (p.tcp != NULL && last.tcp != NULL && continues(&last, &p)) {
			join(frames[kept - 1], &last, m, &p);
		} else {
			frames[kept++] = m;
			last = p;
		}
	}
	for (uint16_t i = 0; i < kept && card.has[QUIRK_UNSURE]; i++)
		doubt(frames[i]);
	return kept;
}
