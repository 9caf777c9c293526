/* proto/inet/arp.h - ARP (RFC 826) for Ethernet and IPv4: the packet, and the cache as a machine.
 *
 *     (no entry) --wanted--> PENDING --reply, or it asked for us--> REACHABLE
 *     PENDING    --retry_us, up to requests_max broadcast requests, then--> FAILED
 *     FAILED     --failed_us over and wanted--> PENDING      until then: no flood
 *     REACHABLE  --reachable_us over and wanted, or another MAC claims it, or it does not
 *                answer--> STALE
 *     STALE      --wanted: used as it is, and a request at most every retry_us, the first one
 *                unicast--> REACHABLE by a reply
 *     STALE      --requests_max of them unanswered and wanted--> PENDING
 *
 * A1  Learns only from frames that answer a pending request or speak to our own address: what
 *     others tell each other, or shout, changes no MAC in use (at most an entry becomes STALE). An
 *     announcement counts as the answer for a PENDING or FAILED entry.
 * A2  At most one request per destination and second (RFC 1122 2.3.2.1), and one for each claim of
 *     another MAC.
 * The cache knows addresses, not packets: the caller keeps the packets that wait for an entry, in
 * a list for each entry index.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

struct ether_address;

#define ARP_CACHE_MAX  4096 /* entries, a power of two; the longest unused one makes room */
#define ARP_FRAME_SIZE 42   /* 14 Ethernet + 28 ARP; the driver pads */

enum arp_operation { ARP_REQUEST = 1, ARP_REPLY = 2 };

struct arp_packet {
	uint16_t operation;
	uint8_t sender_mac[6], target_mac[6];
	uint32_t sender, target; /* IPv4, host order */
};

/* at: 28 bytes. False: not Ethernet/IPv4 ARP, an operation we do not know, or a group address as
 * sender; also if len is less than 28. */
bool arp_decode(const uint8_t *at, uint16_t len, struct arp_packet *out);
/* A whole frame of ARP_FRAME_SIZE bytes. */
void arp_encode_frame(uint8_t at[ARP_FRAME_SIZE], const uint8_t destination_mac[6],
		      const struct arp_packet *arp);

struct arp_cache; /* laid out in proto/inet/arp_cache.h */
