/* proto/inet/ipv6.h - the IPv6 header and its extension headers (RFC 8200), and the addresses that
 * every host has (RFC 4291).
 *
 * Extension headers are checked and skipped. None of them changes how a packet is handled: options
 * are ignored or refused as their type says, and a routing header must have no segments left.
 */
#pragma once
#include <stdint.h>

#include "proto/base/address.h"
#include "proto/inet/packet.h"

#define IPV6_EXTENSIONS_MAX 8 /* headers in one packet (RFC 8504 5.3) */

static const struct address ipv6_all_nodes = {.bytes[0] = 0xff, .bytes[1] = 2, .bytes[15] = 1};

/* The codes of ICMPv6 Parameter Problem (RFC 4443 3.4, RFC 7112). */
enum ipv6_problem {
	IPV6_PROBLEM_FIELD,
	IPV6_PROBLEM_NEXT_HEADER,
	IPV6_PROBLEM_OPTION,
	IPV6_PROBLEM_FIRST_FRAGMENT,
};

static inline struct address
ipv6_load(const uint8_t *at)
{
	struct address address;
	memcpy(address.bytes, at, sizeof(address.bytes));
	return address;
}

static inline bool
ipv6_is_multicast(struct address address)
{
	return address.bytes[0] == 0xff;
}

/* Returns the multicast group in which neighbours ask for this address (RFC 4291 2.7.1). */
struct address ipv6_solicited_node(struct address address);
/* Returns the link-local address of an interface (RFC 2464 4 and 5). */
struct address ipv6_link_local(const uint8_t mac[MAC_SIZE]);
/* Returns the MAC address of a multicast group (RFC 2464 7). */
struct ether_address ipv6_group_mac(struct address group);

/* The IPv6 part of packet_parse(), with the same arguments. After PACKET_TCP and PACKET_ICMPV6 the
 * caller still has to check the out->payload_len bytes at out->l4_offset. */
enum packet_kind ipv6_parse(const struct packet_host *host, const uint8_t *frame, uint16_t len,
			    uint32_t total, struct packet *out);
/* Skips the extension headers of a packet without checking them. ip has len bytes. Returns the
 * offset of the next other header and sets *protocol, or returns 0 if the packet is truncated or a
 * fragment. */
uint32_t ipv6_skip_extensions(const uint8_t *ip, uint32_t len, uint8_t *protocol);

struct ipv6_head {
	struct ether_address source_mac, destination_mac;
	struct address source, destination;
	uint16_t payload_len;
	uint8_t protocol, hop_limit, traffic_class;
};

/* Writes the Ethernet and IPv6 headers, ETHER_SIZE + IPV6_SIZE bytes. */
void ipv6_put_headers(uint8_t *frame, const struct ipv6_head *head);
/* Returns the sum of the pseudo-header (RFC 8200 8.1) for the IPv6 header at ip. */
uint64_t ipv6_pseudo_sum(const uint8_t *ip, uint8_t protocol, uint16_t len);
