/* proto/inet/arp.h - ARP (RFC 826) for Ethernet and IPv4: the packet, and what it tells the
 * neighbour cache.
 *
 * - Rule "No learning from bystanders". Learns only from frames that answer a pending request or
 *   speak to our own address: what others tell each other, or shout, changes no MAC in use (at most
 *   an entry becomes STALE). An announcement counts as the answer for a PENDING or FAILED entry.
 */
#pragma once
#include <stdint.h>

#include "proto/inet/host.h"
#include "proto/inet/neighbour_cache.h"

#define ARP_FRAME_SIZE 42 /* 14 Ethernet + 28 ARP; the driver pads */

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

struct arp_outcome {
	bool reply;    /* send *packet to packet.target_mac */
	bool resolved; /* entry index became REACHABLE: send what waits there */
	bool conflict; /* another host claims our address (RFC 5227): count and log */
	uint32_t index;
	struct arp_packet packet;
};

/* Handles a received ARP packet, and fills *out in every case. */
void arp_input(const struct packet_host *host, struct neighbour_cache *cache,
	       const struct arp_packet *in, uint64_t now_us, struct arp_outcome *out);
/* Returns the packet for a request of the cache. */
struct arp_packet arp_request(const struct packet_host *host,
			      const struct neighbour_request *request);

struct arp_announcer { /* all zero at first */
	unsigned left;
	uint64_t at_us;
};

/* Announces our address twice, 2 s apart (RFC 5227 2.3): arp_tick() gives the packets. If there
 * were only one and it were lost, hosts that know the address by another MAC could not reach us for
 * a minute. */
void arp_announce(struct arp_announcer *announcer, uint64_t now_us);
/* Returns whether an announcement is due, which *out then has. */
bool arp_tick(struct arp_announcer *announcer, const struct packet_host *host, uint64_t now_us,
	      struct arp_packet *out);
uint64_t arp_next_at(const struct arp_announcer *announcer); /* UINT64_MAX: never */
