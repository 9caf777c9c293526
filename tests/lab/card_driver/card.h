/* tests/lab/card_driver/card.h - a driver that behaves like that of a PCI card, with a tap as its
 * wire. It is preloaded into a node whose only port is a tap (tests/lab/card.py), and takes the
 * place of that port's functions:
 *
 *     setup.c      capabilities, configuration and thresholds
 *     steering.c   RSS, with the key and the table that the node has set
 *     transmit.c   a ring that keeps sent mbufs; checksums and TSO
 *     receive.c    padding, checksum flags and LRO
 *     quirks.c, receive_ring.c   what POLLIS_CARD_QUIRKS adds (enum card_quirk)
 *
 * Its limits are those of Intel's 700 series and its driver iavf, which has no LRO. Where a card
 * would hang, or send other bytes than it was given, this one ends the node with card_fault().
 * If the file that POLLIS_CARD_RESET names appears, it resets its counters and its RSS table
 * without an event, as iavf does since DPDK 26.07, and deletes the file.
 * Unlike a card, it wakes a sleeping lcore, so that many nodes can share two cores.
 */
#pragma once
#include <dlfcn.h>
#include <stdint.h>

#include <rte_ethdev.h>
#include <rte_ip.h>
#include <rte_tcp.h>

#define CARD_QUEUES      4
#define CARD_KEY_SIZE    52
#define CARD_TABLE_SIZE  64
#define CARD_BUFFERS_MAX 8 /* of one frame on the wire */

#define REAL(name) ((typeof(&(name)))dlsym(RTLD_NEXT, #name))

/* A frame with an offload that the card refuses leaves with its checksum unfinished. */
enum card_quirk {
	QUIRK_IPV4_ONLY,   /* it refuses transmit offloads for IPv6, as Amazon's ENA does */
	QUIRK_NO_OFFLOADS, /* it refuses all that it reports */
	QUIRK_ZERO_SUM,    /* rte_eth_tx_prepare() must clear the TCP checksum field */
	QUIRK_UNSURE,      /* it calls correct checksums UNKNOWN or BAD, in turn */
	QUIRK_RX_RING,     /* receive_ring.c */
	QUIRK_MAILBOX,     /* its counters are slow to read, and it logs its multicast groups */
	QUIRK_COUNT,
};

struct card_rss {
	uint64_t types;
	uint8_t key[CARD_KEY_SIZE];
	uint16_t table[CARD_TABLE_SIZE];
};

struct card {
	struct rte_eth_conf conf; /* as the node has asked for it */
	struct card_rss rss;
	uint16_t queues;
	bool has[QUIRK_COUNT];
	void *rings[CARD_QUEUES], *receive_rings[CARD_QUEUES];
	struct rte_eth_fp_ops tap;
};

extern struct card card;

/* Appends a line to the file that POLLIS_CARD_LOG names, or else to stderr, and aborts. */
[[noreturn]] void card_fault(const char *format, ...) __attribute__((format(printf, 1, 2)));

bool card_refuses(const struct rte_mbuf *m);
void card_forget_table(uint16_t port_id);

/* Makes the kernel choose the tap's queue for each frame as rss says. tap: any of its queues. */
void steering_load(int tap, const struct card_rss *rss);

/* Returns NULL without memory. The ring lies in EAL's memory, which the spare keeper shares. */
void *ring_create(uint16_t queue, uint16_t size);
/* Frees the mbufs that the ring still has. */
void ring_empty(void *ring);
uint16_t card_transmit(void *ring, struct rte_mbuf **frames, uint16_t count);
uint16_t card_prepare(void *ring, struct rte_mbuf **frames, uint16_t count);
uint16_t card_receive(void *tap_queue, struct rte_mbuf **frames, uint16_t max);

/* Returns false if the node's pool has too few mbufs. */
bool receive_rings_fill(void);
void receive_rings_empty(void);
/* Replaces the tap's mbufs by those of the ring, and returns how many there were. */
uint16_t receive_ring_take(void *tap_queue, struct rte_mbuf **frames, uint16_t count);

/* ip is the header of either version. With RTE_MBUF_F_TX_TCP_SEG, the sum omits the length. */
static inline uint16_t
pseudo_header_sum(const void *ip, uint64_t flags)
{
	return *(const uint8_t *)ip >> 4 == 6 ? rte_ipv6_phdr_cksum(ip, flags)
					      : rte_ipv4_phdr_cksum(ip, flags);
}

/* Returns what belongs in the checksum field if that is 0, and 0 if the field is right. */
static inline uint16_t
tcp_checksum(const void *ip, const struct rte_tcp_hdr *tcp, size_t len)
{
	uint32_t sum = (uint32_t)pseudo_header_sum(ip, 0) + rte_raw_cksum(tcp, len);
	return (uint16_t) ~((sum & 0xffff) + (sum >> 16));
}

/* len includes the IP header. */
static inline void
set_ip_length(void *ip, size_t len)
{
	struct rte_ipv4_hdr *v4 = ip;
	struct rte_ipv6_hdr *v6 = ip;
	if (*(const uint8_t *)ip >> 4 == 6) {
		v6->payload_len = rte_cpu_to_be_16((uint16_t)(len - sizeof(*v6)));
		return;
	}
	v4->total_length = rte_cpu_to_be_16((uint16_t)len);
	v4->hdr_checksum = 0;
	v4->hdr_checksum = rte_ipv4_cksum(v4);
}
