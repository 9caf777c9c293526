/* proto/inet/icmpv6.h - ICMPv6 (RFC 4443): echo, errors about our TCP segments, and the one error
 * that this host sends. nd.h and mld.h have the messages about the link. */
#pragma once
#include <stdint.h>

#include "proto/inet/icmp.h"
#include "proto/inet/ipv6.h"

/* Classifies a frame that packet_parse() has called PACKET_ICMPV6. *out is valid only with the
 * kinds ICMP_TCP_*. */
enum icmp_kind icmpv6_parse(const struct packet_host *host, const uint8_t *frame,
			    const struct packet *packet, struct icmp_error *out);
/* Turns an echo request into its reply in place, and returns the reply's length. The reply has no
 * extension headers. */
uint16_t icmpv6_echo_reply(const struct packet_host *host, uint8_t *frame,
			   const struct packet *packet);

#define ICMPV6_ERROR_FRAME_MAX (ETHER_SIZE + IPV6_MTU_MIN)

/* Writes the Parameter Problem message for a frame of len bytes that packet_parse() has called
 * PACKET_DROP_IPV6_PROBLEM. Returns its length, or 0 if the frame must not be answered. */
uint16_t icmpv6_report_problem(const struct packet_host *host, const uint8_t *frame, uint16_t len,
			       const struct packet *packet, uint8_t out[ICMPV6_ERROR_FRAME_MAX]);
/* Completes a frame that ends with an ICMPv6 message: writes head in front, and the checksum. The
 * message begins extensions bytes behind the IPv6 header. Returns the frame's length. */
uint16_t icmpv6_finish(uint8_t *frame, const struct ipv6_head *head, uint16_t extensions);
