/* proto/inet/icmp.h - ICMP for IPv4 (RFC 792, 1122 3.2.2, 1191, 5927): echo, and
 * what errors say of a TCP flow. ICMPv6 (icmpv6.h) uses the same kinds and the same rate limit.
 *
 * Pure: the rate of replies is limited by a token bucket whose jitter comes from the caller's prng
 * (CVE-2020-25705).
 */
#pragma once
#include <stdint.h>

#include "proto/base/prng.h"
#include "proto/inet/flow.h"

enum icmp_kind {
	ICMP_ECHO_REQUEST,    /* answer it: icmp_echo_reply() */
	ICMP_TCP_UNREACHABLE, /* hard codes 2, 3, 9, 10, 13: abort in SYN-SENT only (RFC 5927) */
	ICMP_TCP_SOFT, /* codes 0, 1, 5, time exceeded, parameter problem: never abort (MUST-56) */
	/* Code 4: path MTU in *mtu, if the embedded sequence number is in flight. */
	ICMP_TCP_TOO_BIG,
	ICMP_NEIGHBOUR, /* IPv6: a solicitation or an advertisement, for nd.h */
	ICMP_MLD_QUERY, /* IPv6: for mld.h */
	ICMP_DROP_TYPE, /* not of interest; source quench too (MUST-55) */
	ICMP_DROP_SHORT,
	ICMP_DROP_EMBEDDED, /* an error about something that is not our TCP */
	ICMP_DROP_RATE,
	ICMP_DROP_MTU,     /* IPv6: Packet Too Big with less than the minimum MTU */
	ICMP_DROP_INVALID, /* IPv6: refused by nd_decode() or mld_input() */
	ICMP_KIND_COUNT,
};

enum icmpv6_type {
	ICMPV6_UNREACHABLE = 1,
	ICMPV6_TOO_BIG = 2,
	ICMPV6_PARAMETER_PROBLEM = 4,
	ICMPV6_ECHO_REQUEST = 128, /* lower types are errors */
	ICMPV6_ECHO_REPLY = 129,
	ICMPV6_MLD_QUERY = 130,
	ICMPV6_MLD_REPORT_V1 = 131,
	ICMPV6_SOLICITATION = 135,
	ICMPV6_ADVERTISEMENT = 136,
	ICMPV6_REDIRECT = 137,
	ICMPV6_MLD_REPORT_V2 = 143,
};

/* Returns whether an ICMPv6 type belongs to MLDv1 or to neighbour discovery. */
static inline bool
icmpv6_is_about_link(uint8_t type)
{
	return type >= ICMPV6_MLD_QUERY && type <= ICMPV6_REDIRECT;
}

#define ICMP_QUOTED_TCP_SIZE 8 /* what RFC 792 promises of a segment: ports and sequence number */

struct icmp_error { /* the flow an error speaks of; host order, from our point of view */
	struct flow flow;
	uint32_t seq;
	uint16_t mtu; /* ICMP_TCP_TOO_BIG: 0 if the router did not say (RFC 1191) */
};

struct icmp_bucket { /* all zero at first */
	uint32_t tokens;
	uint64_t refill_at_us;
};

/* message: the ICMP message, checksum already checked by packet_parse(). *out is valid only with
 * the kinds ICMP_TCP_*. ICMP_DROP_RATE is not returned: the caller counts it when icmp_allow()
 * refuses. */
enum icmp_kind icmp_parse(const uint8_t *message, uint16_t len, uint32_t our_address,
			  struct icmp_error *out);
/* True: a reply may go out now. About 1,000 a second with jitter. */
bool icmp_allow(struct icmp_bucket *bucket, struct prng *prng, uint64_t now_us);
/* Turns the echo request frame (Ethernet, IPv4, ICMP; len bytes in all, padding cut) into its reply
 * in place: addresses swapped, source = our address, TTL 64, checksums right. False: it is none, or
 * has IP options, and gets no reply. RFC 1122 3.2.2.6. */
bool icmp_echo_reply(uint8_t *frame, uint16_t len, const uint8_t our_mac[6], uint32_t our_address);
const char *icmp_kind_name(enum icmp_kind kind);
