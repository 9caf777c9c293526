/* proto/inet/packet.h - a received Ethernet frame, checked once, on arrival.
 *
 *     frame --> packet_parse() --> PACKET_ARP, PACKET_ICMP,   and struct packet, in host order
 *                                  PACKET_ICMPV6, PACKET_TCP,
 *                                  PACKET_FRAGMENT
 *                                  PACKET_DROP_*              no reply, counted by name
 *
 * - After PACKET_TCP every offset in struct packet lies inside the frame, header lengths
 *   are legal, both checksums hold (or the device has vouched for them), and padding
 *   behind the IP length is cut off.
 * RFC 894, 826, 791, 8200, 1122 3.2.1, 9293 3.1; tests/pkt/ATTACKS.md 9, 10, 26, 28, 39.
 */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"
#include "proto/inet/arp.h"
#include "proto/inet/flow.h"
#include "proto/inet/host.h"
#include "proto/inet/tcp.h"

/* What to do with a frame; everything from PACKET_DROP_SHORT on is a counted drop. */
enum packet_kind {
	PACKET_ARP,
	PACKET_ICMP,
	PACKET_ICMPV6,
	PACKET_TCP,
	PACKET_FRAGMENT,        /* of TCP or ICMP: to be reassembled */
	PACKET_DROP_SHORT,      /* a header does not fit */
	PACKET_DROP_LLC,        /* 802.3 length instead of an EtherType */
	PACKET_DROP_ETHERTYPE,  /* of no IP version that the host has; or of a VLAN */
	PACKET_DROP_ETHER_DEST, /* unicast to another MAC */
	PACKET_DROP_ARP,        /* malformed ARP */
	PACKET_DROP_IP_VERSION,
	PACKET_DROP_IP_HEADER, /* ihl or total length illegal */
	PACKET_DROP_IP_CHECKSUM,
	PACKET_DROP_IP_DEST,     /* not ours */
	PACKET_DROP_IP_SOURCE,   /* martian: 0/8, 127/8, 224/4, 240/4, broadcast */
	PACKET_DROP_IP_LAND,     /* source is our own address */
	PACKET_DROP_IP_OPTIONS,  /* source route (RFC 7126), illegal length, or unknown */
	PACKET_DROP_IP_FRAGMENT, /* illegal size or offset, or a message that must be whole */
	PACKET_DROP_IP_PROTOCOL, /* neither TCP nor ICMP */
	PACKET_DROP_BROADCAST,   /* TCP to a link or IP broadcast or multicast address (MUST-57) */
	PACKET_DROP_ICMP_SHORT,
	PACKET_DROP_ICMP_CHECKSUM,
	PACKET_DROP_TCP_HEADER, /* data offset < 5 or beyond the segment */
	PACKET_DROP_TCP_CHECKSUM,
	PACKET_DROP_TCP_OPTIONS,    /* an option runs past the header */
	PACKET_DROP_TCP_PORT,       /* port 0 */
	PACKET_DROP_IPV6_EXTENSION, /* an extension header is malformed, or there are too many */
	PACKET_DROP_IPV6_PROBLEM,   /* a fault that the sender is told of: see packet.problem */
	PACKET_DROP_IPV6_TENTATIVE, /* our address has not passed duplicate address detection */
	/* packet_parse() does not return these two. They count fragments that were kept first. */
	PACKET_DROP_REASSEMBLY_FAILED, /* they overlap, are too many, or find no room */
	PACKET_DROP_REASSEMBLY_TIMEOUT,
	PACKET_KIND_COUNT,
};

/* What the receiving device says it has verified. "Unknown" is not "good". */
struct packet_vouched {
	bool ip_checksum, l4_checksum;
};

struct packet {
	struct ether_address source_mac;
	bool link_broadcast; /* sent to a group MAC address */
	bool router_alert;   /* IPv6 only: it has that hop-by-hop option */
	union {
		struct {
			struct address source;
			uint16_t source_port, destination_port;
			uint32_t at_service;
		};
		struct flow flow; /* PACKET_TCP: the same fields, to be copied as one */
	};
	uint16_t l4_offset;      /* from the frame's first byte */
	uint16_t payload_offset; /* TCP payload, ICMP message, or fragment data */
	uint16_t payload_len;
	struct tcp_segment segment; /* PACKET_TCP; options only looked at when there are any */
	union {
		struct arp_packet arp; /* PACKET_ARP */
		struct {
			uint16_t offset; /* in bytes */
			bool more;
		} fragment; /* PACKET_FRAGMENT */
		struct {
			uint16_t pointer; /* from the start of the IPv6 header */
			uint8_t code;     /* enum ipv6_problem */
		} problem;                /* PACKET_DROP_IPV6_PROBLEM */
	};
};

/* frame: len bytes in one piece. At least the headers must be in one piece; payload may continue
 * elsewhere only if l4 is vouched for: total is the frame's whole length. *out has offsets, not
 * pointers, and is undefined after a drop other than PACKET_DROP_IPV6_PROBLEM. */
enum packet_kind packet_parse(const struct packet_host *host, const uint8_t *frame, uint16_t len,
			      uint32_t total, struct packet_vouched vouched, struct packet *out);
/* first is a frame in one piece, which packet_parse() has found to be the TCP segment *packet.
 * Returns whether frame is a valid segment of the same length, whose payload begins distance bytes
 * later, and whose headers say nothing else. PSH may differ. Unusual headers never match. */
bool packet_follows(const struct packet *packet, const uint8_t *first, struct span frame,
		    struct packet_vouched vouched, uint32_t distance);
/* Returns a static string, for counters and the log. */
const char *packet_kind_name(enum packet_kind kind);
/* Bytes of 802.1Q and 802.1ad tags with VLAN 0 behind the two MAC addresses. They name
 * no network, only a priority: such a frame belongs to the untagged one, and
 * packet_parse() wants it without them. */
uint16_t packet_priority_tags(const uint8_t *frame, uint16_t len);
/* Reads only the few bytes that show it, and checks nothing else: for floods, when there is no time
 * for more. */
bool packet_looks_like_syn(const uint8_t *frame, uint16_t len);

/* Headers of an outgoing TCP segment, written downwards from the payload. */
#define PACKET_TCP_HEADERS_MAX (ETHER_SIZE + IPV6_SIZE + 60)

struct packet_flow { /* what every segment of an IPv4 connection has in common */
	struct ether_address source_mac, destination_mac;
	uint32_t source, destination;
	uint16_t source_port, destination_port;
	uint8_t ttl, dscp;
};

/* Bytes of Ethernet, IPv4 and TCP headers with these options: 54 without any. */
uint16_t packet_tcp_headers_size(const struct tcp_options *options);
/* Writes them to at[0 .. packet_tcp_headers_size()). Checksum fields: IP is always complete; TCP is
 * the pseudo-header sum if offload, else 0 and packet_tcp_checksum() completes
 * it. DF set, id 0 (RFC 6864). */
void packet_tcp_headers(uint8_t *at, const struct packet_flow *flow, const struct tcp_segment *s,
			bool offload);
/* For a device that cuts the TCP segment at l4 into several, whose lengths differ: the checksum
 * field becomes the sum of the pseudo-header without the length. */
void packet_tcp_sum_without_length(uint8_t *l4, uint32_t source, uint32_t destination);
/* Completes the checksum of the TCP segment at l4 (header + payload in one piece, l4_len bytes). */
void packet_tcp_checksum(uint8_t *l4, uint16_t l4_len, uint32_t source, uint32_t destination);

struct packet_flow6 { /* the same for IPv6 */
	struct ether_address source_mac, destination_mac;
	struct address source, destination;
	uint16_t source_port, destination_port;
};

enum packet_sum {
	PACKET_SUM_COMPLETE,  /* the payload follows the headers, and is summed too */
	PACKET_SUM_OFFLOADED, /* the pseudo-header, for a device that completes the checksum */
	PACKET_SUM_SEGMENTED, /* the same without the length, for a device that cuts the segment */
};

static inline uint16_t
packet_tcp6_headers_size(const struct tcp_options *options)
{
	return packet_tcp_headers_size(options) + (IPV6_SIZE - IP_SIZE);
}

/* Writes the Ethernet, IPv6 and TCP headers to at[0 .. packet_tcp6_headers_size()). */
void packet_tcp6_headers(uint8_t *at, const struct packet_flow6 *flow, const struct tcp_segment *s,
			 enum packet_sum sum);

/* Writes a whole frame of either IP version for the neighbour with this MAC, and returns its
 * length. payload has s->payload_len bytes. This is for segments without a connection. */
uint16_t packet_tcp_frame(uint8_t *at, const struct packet_host *host, const struct flow *flow,
			  struct ether_address mac, const struct tcp_segment *s,
			  const uint8_t *payload);
