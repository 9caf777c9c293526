/* tests/lab/card_driver/transmit.c - the transmit ring.
 *
 * An mbuf stays in its descriptor until that is used again, so an idle ring keeps its mbufs for
 * ever. A card may read a buffer at any time before then. This one sends the bytes at once, which
 * needs no thread, and reads them again at the next burst and before it frees the mbuf. They must
 * not have changed.
 */
#include "tests/lab/card_driver/card.h"

#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

#include <rte_errno.h>
#include <rte_malloc.h>
#include <rte_memory.h>
#include <rte_net.h>
#include <xxhash.h>

#define BUFFER_MAX  (16 * 1024 - 1)
#define FRAME_MIN   17
#define L2_MAX      (RTE_ETHER_HDR_LEN + sizeof(struct rte_vlan_hdr))
#define FRAME_MAX   (UINT16_MAX + L2_MAX)
#define MSS_MIN     256
#define MSS_MAX     9668
#define FULL_PERIOD 64 /* one in so many bursts finds the ring nearly full */

struct descriptor {
	struct rte_mbuf *mbuf; /* NULL: it is unused, or has the context of a long frame */
	const void *at;
	uint16_t len;
	pid_t sender;
	uint64_t hash;
};

struct ring {
	uint16_t queue, size;
	uint64_t used, reread, bursts; /* counts since the start */
	_Atomic pid_t user;            /* the process that is in card_transmit(), or 0 */
	uint8_t frame[FRAME_MAX], segment[FRAME_MAX];
	struct descriptor descriptors[];
};

void *
ring_create(uint16_t queue, uint16_t size)
{
	struct ring *ring =
		rte_zmalloc("card", sizeof(*ring) + size * sizeof(struct descriptor), 0);
	if (ring != NULL) {
		ring->queue = queue;
		ring->size = size;
	}
	return ring;
}

static void
release(struct descriptor *d)
{
	struct rte_mbuf *m = d->mbuf;
	d->mbuf = NULL;
	if (m != NULL)
		rte_pktmbuf_free_seg(m);
}

void
ring_empty(void *ring)
{
	struct ring *r = ring;
	for (unsigned i = 0; i < r->size; i++)
		release(&r->descriptors[i]);
}

/* A keeper discards the values of its node, long after a card has read them. */
static void
read_again(const struct ring *ring, const struct descriptor *d)
{
	if (d->mbuf != NULL && d->sender == ring->user && XXH3_64bits(d->at, d->len) != d->hash)
		card_fault("a buffer of %u bytes has changed after it was sent", d->len);
}

/* m is NULL for a context descriptor. */
static void
use_descriptor(struct ring *ring, struct rte_mbuf *m)
{
	struct descriptor *d = &ring->descriptors[ring->used++ % ring->size];
	read_again(ring, d);
	release(d);
	if (m == NULL)
		return;
	d->at = rte_pktmbuf_mtod(m, const void *);
	d->len = m->data_len;
	d->sender = ring->user;
	d->hash = XXH3_64bits(d->at, d->len);
	atomic_signal_fence(memory_order_release); /* the node may be killed at any point */
	d->mbuf = m;
}

/* ---- what the card can send ---- */

static bool
is_long(const struct rte_mbuf *m)
{
	return (m->ol_flags & RTE_MBUF_F_TX_TCP_SEG) != 0;
}

static unsigned
headers_size(const struct rte_mbuf *m)
{
	return (unsigned)m->l2_len + m->l3_len + m->l4_len;
}

static void
check_address(const struct rte_mbuf *m, unsigned offset)
{
	const char *at = rte_pktmbuf_mtod_offset(m, const char *, offset);
	const struct rte_memseg *page = rte_mem_virt2memseg(at, NULL);
	if (page == NULL || page->addr == NULL)
		card_fault("a buffer of %u bytes lies outside EAL's memory", m->data_len);
	if (page->iova + RTE_PTR_DIFF(at, page->addr) != rte_mbuf_data_iova(m) + offset)
		card_fault("a buffer of %u bytes has a wrong IO address", m->data_len);
}

static void
check_buffers(const struct rte_mbuf *frame)
{
	uint32_t count = 0, len = 0;
	for (const struct rte_mbuf *m = frame; m != NULL; m = m->next, count++) {
		if (m->data_len == 0 || m->data_len > BUFFER_MAX)
			card_fault("a buffer has %u bytes", m->data_len);
		check_address(m, 0);
		check_address(m, m->data_len - 1u);
		len += m->data_len;
	}
	if (count != frame->nb_segs || len != frame->pkt_len)
		card_fault("a frame of %u bytes in %u mbufs claims %u in %u", len, count,
			   frame->pkt_len, frame->nb_segs);
	if (len < FRAME_MIN || len > FRAME_MAX || (!is_long(frame) && count > CARD_BUFFERS_MAX))
		card_fault("a frame has %u bytes in %u mbufs", len, count);
}

static void
check_offloads(const struct rte_mbuf *m)
{
	const uint64_t flags = m->ol_flags & RTE_MBUF_F_TX_OFFLOAD_MASK, l4 = RTE_MBUF_F_TX_L4_MASK;
	const uint64_t versions = RTE_MBUF_F_TX_IPV4 | RTE_MBUF_F_TX_IPV6;
	uint64_t needed = (flags & RTE_MBUF_F_TX_IP_CKSUM ? RTE_ETH_TX_OFFLOAD_IPV4_CKSUM : 0) |
			  (flags & l4 ? RTE_ETH_TX_OFFLOAD_TCP_CKSUM : 0) |
			  (is_long(m) ? RTE_ETH_TX_OFFLOAD_TCP_TSO : 0) |
			  (m->nb_segs > 1 ? RTE_ETH_TX_OFFLOAD_MULTI_SEGS : 0);
	if ((needed & ~card.conf.txmode.offloads) != 0 ||
	    (flags & ~(versions | RTE_MBUF_F_TX_IP_CKSUM | RTE_MBUF_F_TX_TCP_CKSUM |
		       RTE_MBUF_F_TX_TCP_SEG)) != 0)
		card_fault("flags %#lx on %u mbufs need an offload that is off", flags, m->nb_segs);
	if ((flags & ~versions) == 0)
		return;
	if (m->data_len < headers_size(m) || m->l2_len > L2_MAX)
		card_fault("the headers are not in the first mbuf");
	const struct rte_ipv4_hdr *ip = rte_pktmbuf_mtod_offset(m, void *, m->l2_len);
	const struct rte_tcp_hdr *tcp = RTE_PTR_ADD(ip, m->l3_len);
	bool ipv4 = ip->version_ihl >> 4 == 4, sums_ip = (flags & RTE_MBUF_F_TX_IP_CKSUM) != 0;
	if ((flags & versions) != (ipv4 ? RTE_MBUF_F_TX_IPV4 : RTE_MBUF_F_TX_IPV6) ||
	    (sums_ip ? !ipv4 || ip->hdr_checksum != 0 : ipv4 && is_long(m)))
		card_fault("flags %#lx do not suit the IP header", flags);
	if ((flags & (l4 | RTE_MBUF_F_TX_TCP_SEG)) != 0 &&
	    (m->l4_len != 4u * (tcp->data_off >> 4) ||
	     tcp->cksum != (card.has[QUIRK_ZERO_SUM] ? 0 : pseudo_header_sum(ip, flags))))
		card_fault("the TCP header lacks the sum of its pseudo header, or l4_len is wrong");
}

static bool
has_valid_mss(const struct rte_mbuf *m)
{
	return m->tso_segsz >= MSS_MIN && m->tso_segsz <= MSS_MAX;
}

/* The header counts as one of the buffers of each segment. */
static void
check_segments(const struct rte_mbuf *frame)
{
	if (!has_valid_mss(frame) || frame->pkt_len == headers_size(frame))
		card_fault("a long frame of %u bytes has an MSS of %u", frame->pkt_len,
			   (unsigned)frame->tso_segsz);
	unsigned buffers = 1, filled = 0;
	for (const struct rte_mbuf *m = frame; m != NULL; m = m->next) {
		if (++buffers > CARD_BUFFERS_MAX)
			card_fault("a segment lies in more than %u buffers", CARD_BUFFERS_MAX);
		filled += m->data_len - (m == frame ? headers_size(frame) : 0);
		if (filled >= frame->tso_segsz) {
			filled %= frame->tso_segsz;
			buffers = 1 + (filled > 0);
		}
	}
}

/* ---- the wire ---- */

/* Completes the checksums that m asks for, and sends the bytes. The tap does not free an mbuf that
 * has a second reference. What it refuses is lost, as on a cut wire. */
static void
put_on_wire(const struct ring *ring, const struct rte_mbuf *m, uint8_t *bytes, unsigned len)
{
	if (len > card.conf.rxmode.mtu + L2_MAX)
		card_fault("a frame of %u bytes exceeds the MTU", len);
	struct rte_ipv4_hdr *ip = RTE_PTR_ADD(bytes, m->l2_len);
	struct rte_tcp_hdr *tcp = RTE_PTR_ADD(ip, m->l3_len);
	if (m->ol_flags & RTE_MBUF_F_TX_IP_CKSUM) {
		ip->hdr_checksum = 0;
		ip->hdr_checksum = rte_ipv4_cksum(ip);
	}
	if ((m->ol_flags & (RTE_MBUF_F_TX_TCP_CKSUM | RTE_MBUF_F_TX_TCP_SEG)) && !card_refuses(m)) {
		tcp->cksum = 0;
		tcp->cksum = tcp_checksum(ip, tcp, len - m->l2_len - m->l3_len);
	}
	struct rte_mbuf copy = {.buf_addr = bytes, .refcnt = 2, .nb_segs = 1, .pkt_len = len};
	struct rte_mbuf *burst = &copy;
	copy.buf_len = copy.data_len = (uint16_t)len;
	card.tap.tx_pkt_burst(card.tap.txq.data[ring->queue], &burst, 1);
}

static void
send_segments(struct ring *ring, const struct rte_mbuf *m, const uint8_t *frame)
{
	const unsigned headers = headers_size(m), payload = m->pkt_len - headers;
	struct rte_ipv4_hdr *ip = RTE_PTR_ADD(ring->segment, m->l2_len);
	struct rte_tcp_hdr *tcp = RTE_PTR_ADD(ip, m->l3_len);
	for (unsigned at = 0, number = 0; at < payload; at += m->tso_segsz, number++) {
		unsigned len = RTE_MIN((unsigned)m->tso_segsz, payload - at);
		memcpy(ring->segment, frame, headers);
		memcpy(ring->segment + headers, frame + headers + at, len);
		if (m->ol_flags & RTE_MBUF_F_TX_IPV4)
			ip->packet_id = rte_cpu_to_be_16(
				(uint16_t)(rte_be_to_cpu_16(ip->packet_id) + number));
		set_ip_length(ip, headers - m->l2_len + len);
		tcp->sent_seq = rte_cpu_to_be_32(rte_be_to_cpu_32(tcp->sent_seq) + at);
		if (at > 0)
			tcp->tcp_flags &= (uint8_t)~RTE_TCP_CWR_FLAG;
		if (at + len < payload)
			tcp->tcp_flags &= (uint8_t) ~(RTE_TCP_PSH_FLAG | RTE_TCP_FIN_FLAG);
		put_on_wire(ring, m, ring->segment, headers + len);
	}
}

static void
send_frame(struct ring *ring, struct rte_mbuf *frame)
{
	check_buffers(frame);
	check_offloads(frame);
	if (is_long(frame)) {
		check_segments(frame);
		use_descriptor(ring, NULL);
	}
	unsigned len = 0;
	for (struct rte_mbuf *m = frame; m != NULL; len += m->data_len, m = m->next) {
		use_descriptor(ring, m);
		memcpy(ring->frame + len, rte_pktmbuf_mtod(m, void *), m->data_len);
	}
	if (is_long(frame))
		send_segments(ring, frame, ring->frame);
	else
		put_on_wire(ring, frame, ring->frame, len);
}

uint16_t
card_transmit(void *ring, struct rte_mbuf **frames, uint16_t count)
{
	struct ring *r = ring;
	pid_t self = getpid();
	if (atomic_exchange(&r->user, self) == self)
		card_fault("two threads use transmit queue %u", r->queue);
	for (; r->reread < r->used; r->reread++)
		read_again(r, &r->descriptors[r->reread % r->size]);
	if (++r->bursts % FULL_PERIOD == 0)
		count /= 2;
	uint16_t sent = 0;
	while (sent < count && r->used - r->reread + frames[sent]->nb_segs + 1 < r->size)
		send_frame(r, frames[sent++]);
	r->user = 0;
	return sent;
}

uint16_t
card_prepare(void *ring, struct rte_mbuf **frames, uint16_t count)
{
	(void)ring;
	for (uint16_t i = 0; i < count; i++) {
		struct rte_mbuf *m = frames[i];
		if ((is_long(m) ? !has_valid_mss(m) : m->nb_segs > CARD_BUFFERS_MAX) ||
		    rte_net_intel_cksum_prepare(m) != 0) {
			rte_errno = EINVAL;
			return i;
		}
		if (card_refuses(m)) {
			rte_errno = ENOTSUP;
			return i;
		}
		if (card.has[QUIRK_ZERO_SUM] && (m->ol_flags & RTE_MBUF_F_TX_TCP_CKSUM) != 0)
			rte_pktmbuf_mtod_offset(m, struct rte_tcp_hdr *, m->l2_len + m->l3_len)
				->cksum = 0;
	}
	return count;
}
