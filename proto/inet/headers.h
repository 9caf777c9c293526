/* proto/inet/headers.h - sizes and numbers of the Ethernet, IP and ICMP headers. */
#pragma once
#include <stdint.h>

enum {
	MAC_SIZE = 6,
	ETHER_SIZE = 14,
	IP_SIZE = 20, /* IPv4, without options */
	IPV6_SIZE = 40,
	IPV6_FRAGMENT_SIZE = 8,
	TCP_SIZE = 20, /* without options */
	ICMP_SIZE = 8, /* of both versions */
};

enum { ETHERTYPE_IPV4 = 0x800, ETHERTYPE_ARP = 0x806, ETHERTYPE_IPV6 = 0x86dd };

enum { /* IPv4's protocol and IPv6's next header */
       PROTOCOL_HOP_BY_HOP = 0,
       PROTOCOL_ICMP = 1,
       PROTOCOL_TCP = 6,
       PROTOCOL_ROUTING = 43,
       PROTOCOL_FRAGMENT = 44,
       PROTOCOL_ICMPV6 = 58,
       PROTOCOL_NONE = 59,
       PROTOCOL_DESTINATION = 60,
};

enum { /* offsets in the IPv6 header */
       IPV6_LENGTH_AT = 4,
       IPV6_NEXT_AT = 6,
       IPV6_HOP_LIMIT_AT = 7,
       IPV6_SOURCE_AT = 8,
       IPV6_DESTINATION_AT = 24,
};

#define IP_DONT_FRAGMENT  0x4000u
#define IP_MORE_FRAGMENTS 0x2000u
#define IP_OFFSET         0x1fffu /* in units of 8 bytes */
#define IP_HOP_LIMIT      64
#define IPV6_MTU_MIN      1280 /* RFC 8200 5 */

struct ether_address {
	uint8_t bytes[MAC_SIZE];
};
