/* proto/inet/icmpv6.c - as with ICMP, an error is only a hint: it names a flow, and the caller
 * decides whether that flow can have caused it (RFC 5927 4). */
#include "proto/inet/icmpv6.h"

#include "proto/base/bytes.h"
#include "proto/inet/bounds.h"
#include "proto/inet/checksum.h"

#define MESSAGE_AT (ETHER_SIZE + IPV6_SIZE) /* in a frame without extension headers */

/* Codes of Destination Unreachable that a retransmission will not change (RFC 4443 3.1). */
enum { CODE_PROHIBITED = 1, CODE_PORT = 4, CODE_SOURCE_POLICY = 5, CODE_REJECT_ROUTE = 6 };

static enum icmp_kind
kind_of_error(uint8_t type, uint8_t code)
{
	bool hard = code == CODE_PROHIBITED || code == CODE_PORT || code == CODE_SOURCE_POLICY ||
		    code == CODE_REJECT_ROUTE;
	if (type == ICMPV6_UNREACHABLE && hard)
		return ICMP_TCP_UNREACHABLE;
	/* Errors of an unknown type concern the upper layer too (RFC 4443 2.4 a). */
	return type == ICMPV6_TOO_BIG ? ICMP_TCP_TOO_BIG : ICMP_TCP_SOFT;
}

static enum icmp_kind
parse_error(const struct packet_host *host, const uint8_t *message, uint16_t len,
	    struct icmp_error *out)
{
	const uint8_t *ip = message + ICMP_SIZE;
	uint32_t quoted = len - (uint32_t)ICMP_SIZE;
	if (quoted < IPV6_SIZE + ICMP_QUOTED_TCP_SIZE)
		return ICMP_DROP_SHORT;
	/* Our segments have no extension headers. */
	out->flow.remote = ipv6_load(ip + IPV6_DESTINATION_AT);
	if (ip[0] >> 4 != 6 || ip[IPV6_NEXT_AT] != PROTOCOL_TCP ||
	    !address_equal(ipv6_load(ip + IPV6_SOURCE_AT), host->ipv6) ||
	    address_is_ipv4(out->flow.remote))
		return ICMP_DROP_EMBEDDED;
	const uint8_t *tcp = ip + IPV6_SIZE;
	out->flow.local_port = load_be16(tcp);
	out->flow.remote_port = load_be16(tcp + 2);
	out->flow.at_service = false;
	out->seq = load_be32(tcp + 4);
	out->mtu = 0;
	enum icmp_kind kind = kind_of_error(message[0], message[1]);
	if (kind != ICMP_TCP_TOO_BIG)
		return kind;
	out->mtu = (uint16_t)least(load_be32(message + 4), UINT16_MAX);
	return out->mtu < IPV6_MTU_MIN ? ICMP_DROP_MTU : kind; /* RFC 8201 4 */
}

enum icmp_kind
icmpv6_parse(const struct packet_host *host, const uint8_t *frame, const struct packet *packet,
	     struct icmp_error *out)
{
	const uint8_t *message = frame + packet->payload_offset;
	if (message[0] < ICMPV6_ECHO_REQUEST)
		return parse_error(host, message, packet->payload_len, out);
	if (message[0] == ICMPV6_ECHO_REQUEST && message[1] == 0 &&
	    !address_is_none(packet->source))
		return ICMP_ECHO_REQUEST;
	if (message[0] == ICMPV6_SOLICITATION || message[0] == ICMPV6_ADVERTISEMENT)
		return ICMP_NEIGHBOUR;
	return message[0] == ICMPV6_MLD_QUERY ? ICMP_MLD_QUERY : ICMP_DROP_TYPE;
}

uint16_t
icmpv6_finish(uint8_t *frame, const struct ipv6_head *head, uint16_t extensions)
{
	uint8_t *message = frame + MESSAGE_AT + extensions;
	uint16_t len = (uint16_t)(head->payload_len - extensions);
	ipv6_put_headers(frame, head);
	store_be16(message + 2, 0);
	uint64_t sum = ipv6_pseudo_sum(frame + ETHER_SIZE, PROTOCOL_ICMPV6, len);
	checksum_store(message + 2, checksum_add(sum, message, len));
	return (uint16_t)(MESSAGE_AT + head->payload_len);
}

/* An answer comes from the address to which the packet was sent. For a group, that is our address
 * of the sender's scope (RFC 4443 2.2). */
static struct ipv6_head
head_of_answer(const struct packet_host *host, const uint8_t *frame, const struct packet *packet,
	       uint16_t len)
{
	struct address own = ipv6_load(frame + ETHER_SIZE + IPV6_DESTINATION_AT);
	if (ipv6_is_multicast(own))
		own = address_is_link_local(packet->source) ? ipv6_link_local(host->mac.bytes)
							    : host->ipv6;
	return (struct ipv6_head){.source_mac = host->mac,
				  .destination_mac = packet->source_mac,
				  .source = own,
				  .destination = packet->source,
				  .payload_len = len,
				  .protocol = PROTOCOL_ICMPV6,
				  .hop_limit = IP_HOP_LIMIT};
}

uint16_t
icmpv6_echo_reply(const struct packet_host *host, uint8_t *frame, const struct packet *packet)
{
	struct ipv6_head head = head_of_answer(host, frame, packet, packet->payload_len);
	memmove(frame + MESSAGE_AT, frame + packet->payload_offset, packet->payload_len);
	frame[MESSAGE_AT] = ICMPV6_ECHO_REPLY;
	return icmpv6_finish(frame, &head, 0);
}

/* No error is sent about an error or a redirect (RFC 4443 2.4 e). */
static bool
is_error_message(const uint8_t *ip, uint32_t len)
{
	uint8_t protocol;
	uint32_t at = ipv6_skip_extensions(ip, len, &protocol);
	return at != 0 && at < len && protocol == PROTOCOL_ICMPV6 &&
	       (ip[at] < ICMPV6_ECHO_REQUEST || ip[at] == ICMPV6_REDIRECT);
}

uint16_t
icmpv6_report_problem(const struct packet_host *host, const uint8_t *frame, uint16_t len,
		      const struct packet *packet, uint8_t out[ICMPV6_ERROR_FRAME_MAX])
{
	const uint8_t *ip = frame + ETHER_SIZE;
	uint32_t size =
		least(len - (uint32_t)ETHER_SIZE, IPV6_SIZE + load_be16(ip + IPV6_LENGTH_AT));
	if (is_error_message(ip, size))
		return 0;
	uint32_t quoted = least(size, IPV6_MTU_MIN - IPV6_SIZE - ICMP_SIZE);
	struct ipv6_head head = head_of_answer(host, frame, packet, (uint16_t)(ICMP_SIZE + quoted));
	uint8_t *message = out + MESSAGE_AT;
	message[0] = ICMPV6_PARAMETER_PROBLEM;
	message[1] = packet->problem.code;
	store_be32(message + 4, packet->problem.pointer);
	memcpy(message + ICMP_SIZE, ip, quoted);
	return icmpv6_finish(out, &head, 0);
}
