/* proto/inet/nd.h - IPv6 neighbour discovery (RFC 4861) and duplicate address detection (RFC 4862
 * 5.4), for a host with a static address. Router advertisements and redirects are ignored.
 *
 *     nd_start() --> TENTATIVE --nobody has objected for 1 s--> ASSIGNED
 *                      |   ^
 *     another host has |   | after ND_RETRY_US, since the other host may have been replaced
 *     the address      v   |
 *                    DUPLICATE
 *
 * The configured address and the link-local one are tested together, and have one state.
 * Neighbours are kept in the cache that ARP uses too (neighbour_cache.h).
 */
#pragma once
#include <stdint.h>

#include "proto/inet/neighbour_cache.h"
#include "proto/inet/packet.h"

#define ND_FRAME_MAX (ETHER_SIZE + IPV6_SIZE + 32)
#define ND_RETRY_US  UINT64_C(10000000)

enum nd_state { ND_OFF, ND_TENTATIVE, ND_DUPLICATE, ND_ASSIGNED };

struct nd {
	enum nd_state state;
	unsigned sent;       /* probes or advertisements since the state was entered */
	uint64_t next_at_us; /* when nd_tick() has work; UINT64_MAX: never */
};

struct nd_message { /* a valid Neighbor Solicitation or Advertisement */
	bool is_advertisement;
	bool solicited, override; /* the flags of an advertisement */
	bool has_mac;
	struct address source, target;
	struct ether_address mac; /* of the link-layer address option; if absent, of the sender */
	struct ether_address sender_mac;
};

struct nd_outcome {
	bool conflict; /* another host uses one of our addresses */
	bool resolved; /* the cache entry at index has got its MAC: send what waits there */
	uint32_t index;
	uint16_t reply_len; /* 0: no reply */
	uint8_t reply[ND_FRAME_MAX];
};

void nd_init(struct nd *nd);
/* Begins duplicate address detection: at startup, and whenever the link has come up. */
void nd_start(struct nd *nd, uint64_t now_us);
/* Repeats the advertisements of an assigned address. */
void nd_announce(struct nd *nd, uint64_t now_us);
/* Writes a frame that is due and returns its length. Call it until it returns 0. */
uint16_t nd_tick(struct nd *nd, const struct packet_host *host, uint64_t now_us,
		 uint8_t frame[ND_FRAME_MAX]);

/* Decodes a frame that icmpv6_parse() has called ICMP_NEIGHBOUR. Returns false if it fails the
 * checks of RFC 4861 7.1. */
bool nd_decode(const uint8_t *frame, const struct packet *packet, struct nd_message *out);
/* Handles a received message, and fills *out in every case. */
void nd_input(struct nd *nd, const struct packet_host *host, struct neighbour_cache *cache,
	      const struct nd_message *in, uint64_t now_us, struct nd_outcome *out);
/* Writes the Neighbor Solicitation for a request of the cache, and returns its length. */
uint16_t nd_solicit(const struct packet_host *host, const struct neighbour_request *request,
		    uint8_t frame[ND_FRAME_MAX]);
/* Writes the solicitation that tests whether an address is free, and returns its length. */
uint16_t nd_probe(const struct packet_host *host, struct address own, uint8_t frame[ND_FRAME_MAX]);
/* Tells the sender of asker, or all nodes if that is NULL, that the host has this address. */
uint16_t nd_advertise(const struct packet_host *host, struct address own,
		      const struct nd_message *asker, uint8_t frame[ND_FRAME_MAX]);
