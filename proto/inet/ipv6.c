/* proto/inet/ipv6.c - extension headers are processed in the order in which they appear, and the
 * first fault ends the walk (RFC 8200 4). */
#include "proto/inet/ipv6.h"

#include "proto/base/bytes.h"
#include "proto/inet/checksum.h"
#include "proto/inet/icmp.h"

#define VERSION         6
#define EXTENSION_UNIT  8 /* the size of an extension header is a multiple of it */
#define FRAGMENT_OFFSET 0xfff8u
#define FRAGMENT_MORE   1u

enum { OPTION_PAD1 = 0, OPTION_ROUTER_ALERT = 5 };

/* The top 2 bits of an option's type say what a host does that does not know it (RFC 8200 4.2). */
enum { ACTION_SKIP, ACTION_DISCARD };

#define GO_ON PACKET_KIND_COUNT /* a check has found nothing wrong */

struct walk {
	const uint8_t *frame;
	uint32_t len;     /* bytes of the packet that can be read, from the start of the frame */
	uint32_t end;     /* of the packet, by its length field */
	uint32_t at;      /* the current header */
	uint32_t type_at; /* the field that gives its type */
	bool multicast;
	bool fragmented; /* the walk has passed a fragment header */
	struct packet *out;
};

struct address
ipv6_solicited_node(struct address address)
{
	struct address group = {{0xff, 2, [11] = 1, [12] = 0xff}};
	memcpy(group.bytes + 13, address.bytes + 13, 3);
	return group;
}

struct address
ipv6_link_local(const uint8_t mac[MAC_SIZE])
{
	struct address address = {{0xfe, 0x80, [11] = 0xff, [12] = 0xfe}};
	memcpy(address.bytes + 8, mac, 3);
	memcpy(address.bytes + 13, mac + 3, 3);
	address.bytes[8] ^= 2; /* the universal/local bit */
	return address;
}

struct ether_address
ipv6_group_mac(struct address group)
{
	struct ether_address mac = {{0x33, 0x33}};
	memcpy(mac.bytes + 2, group.bytes + 12, 4);
	return mac;
}

/* ---- receiving ---- */

/* Returns whether the host takes ICMPv6 messages for this address. */
static bool
listens_to(const struct packet_host *host, struct address address)
{
	struct address link_local = ipv6_link_local(host->mac.bytes);
	return address_equal(address, link_local) || address_equal(address, ipv6_all_nodes) ||
	       address_equal(address, ipv6_solicited_node(host->ipv6)) ||
	       address_equal(address, ipv6_solicited_node(link_local)) ||
	       (!address_is_none(host->service_ipv6) &&
		address_equal(address, ipv6_solicited_node(host->service_ipv6)));
}

/* A packet to a group or from no address gets no error message (RFC 4443 2.4). at is an offset in
 * the frame. */
static enum packet_kind
problem(const struct walk *w, enum ipv6_problem code, uint32_t at)
{
	if (w->multicast || w->out->link_broadcast || address_is_none(w->out->source))
		return PACKET_DROP_IPV6_EXTENSION;
	w->out->problem.code = (uint8_t)code;
	w->out->problem.pointer = (uint16_t)(at - ETHER_SIZE);
	return PACKET_DROP_IPV6_PROBLEM;
}

static enum packet_kind
truncated(const struct walk *w)
{
	/* The first fragment must have all headers, so that it can be checked (RFC 8200 4.5). */
	return w->fragmented && w->out->fragment.more
		       ? problem(w, IPV6_PROBLEM_FIRST_FRAGMENT, ETHER_SIZE)
		       : PACKET_DROP_SHORT;
}

static enum packet_kind
check_options(const struct walk *w, uint32_t size)
{
	const uint8_t *frame = w->frame;
	for (uint32_t at = w->at + 2, end = w->at + size; at < end;) {
		uint8_t type = frame[at];
		if (type == OPTION_PAD1) {
			at++;
			continue;
		}
		if (at + 2 > end || at + 2 + frame[at + 1] > end)
			return PACKET_DROP_IPV6_EXTENSION;
		if (type >> 6 == ACTION_DISCARD)
			return PACKET_DROP_IP_OPTIONS;
		if (type >> 6 != ACTION_SKIP)
			return problem(w, IPV6_PROBLEM_OPTION, at);
		if (type == OPTION_ROUTER_ALERT && frame[w->type_at] == PROTOCOL_HOP_BY_HOP)
			w->out->router_alert = true;
		at += 2u + frame[at + 1];
	}
	return GO_ON;
}

/* Only the first fragment has further headers. The walk goes on through them. */
static enum packet_kind
check_fragment(struct walk *w)
{
	struct packet *out = w->out;
	uint16_t field = load_be16(w->frame + w->at + 2);
	uint32_t data_at = w->at + IPV6_FRAGMENT_SIZE, len = w->end - data_at;
	if (w->fragmented || len == 0 || w->multicast || address_is_none(out->source))
		return PACKET_DROP_IP_FRAGMENT;
	w->fragmented = true;
	out->fragment.offset = field & FRAGMENT_OFFSET;
	out->fragment.more = (field & FRAGMENT_MORE) != 0;
	if (out->fragment.more && len % EXTENSION_UNIT != 0)
		return problem(w, IPV6_PROBLEM_FIELD, ETHER_SIZE + IPV6_LENGTH_AT);
	if (out->fragment.offset + len > UINT16_MAX)
		return problem(w, IPV6_PROBLEM_FIELD, w->at + 2);
	out->payload_offset = (uint16_t)data_at;
	out->payload_len = (uint16_t)len;
	return out->fragment.offset > 0 ? PACKET_FRAGMENT : GO_ON;
}

static bool
is_extension(uint8_t type)
{
	return type == PROTOCOL_HOP_BY_HOP || type == PROTOCOL_ROUTING ||
	       type == PROTOCOL_FRAGMENT || type == PROTOCOL_DESTINATION;
}

static uint32_t
extension_size(uint8_t type, const uint8_t *header)
{
	return type == PROTOCOL_FRAGMENT ? IPV6_FRAGMENT_SIZE : (header[1] + 1u) * EXTENSION_UNIT;
}

/* Checks the current extension header, and moves behind it. */
static enum packet_kind
pass_extension(struct walk *w)
{
	const uint8_t *header = w->frame + w->at;
	uint8_t type = w->frame[w->type_at];
	enum packet_kind kind;
	if (type == PROTOCOL_HOP_BY_HOP && w->at != ETHER_SIZE + IPV6_SIZE)
		return problem(w, IPV6_PROBLEM_NEXT_HEADER, w->type_at);
	if (w->at + EXTENSION_UNIT > w->len || w->at + extension_size(type, header) > w->len)
		return truncated(w);
	uint32_t size = extension_size(type, header);
	if (type == PROTOCOL_FRAGMENT)
		kind = check_fragment(w);
	else if (type == PROTOCOL_ROUTING) /* we know no routing type (RFC 8200 4.4, RFC 5095) */
		kind = header[3] == 0 ? GO_ON : problem(w, IPV6_PROBLEM_FIELD, w->at + 2);
	else
		kind = check_options(w, size);
	w->type_at = w->at;
	w->at += size;
	return kind;
}

/* The walk has reached the upper-layer header. */
static enum packet_kind
classify(const struct walk *w, bool to_us)
{
	struct packet *out = w->out;
	uint8_t protocol = w->frame[w->type_at];
	bool tcp = protocol == PROTOCOL_TCP;
	if (!tcp && protocol != PROTOCOL_ICMPV6)
		return w->multicast || protocol == PROTOCOL_NONE
			       ? PACKET_DROP_IP_PROTOCOL
			       : problem(w, IPV6_PROBLEM_NEXT_HEADER, w->type_at);
	if (tcp && (w->multicast || out->link_broadcast))
		return PACKET_DROP_BROADCAST;
	if (tcp && !to_us)
		return PACKET_DROP_IP_DEST; /* the link-local address serves only ICMPv6 */
	if (tcp && address_is_none(out->source))
		return PACKET_DROP_IP_SOURCE;
	if (w->at + (tcp ? TCP_SIZE : ICMP_SIZE) > w->len)
		return truncated(w);
	if (w->fragmented && !tcp && icmpv6_is_about_link(w->frame[w->at]))
		return PACKET_DROP_IP_FRAGMENT; /* RFC 6980 5 */
	if (w->fragmented && out->fragment.more)
		return PACKET_FRAGMENT; /* without "more" it is the whole packet (RFC 6946) */
	out->l4_offset = (uint16_t)w->at;
	out->payload_len = (uint16_t)(w->end - w->at);
	return tcp ? PACKET_TCP : PACKET_ICMPV6;
}

static enum packet_kind
walk_headers(struct walk *w, bool to_us)
{
	for (unsigned count = 0; is_extension(w->frame[w->type_at]); count++) {
		if (count == IPV6_EXTENSIONS_MAX)
			return PACKET_DROP_IPV6_EXTENSION;
		enum packet_kind kind = pass_extension(w);
		if (kind != GO_ON)
			return kind;
	}
	return classify(w, to_us);
}

enum packet_kind
ipv6_parse(const struct packet_host *host, const uint8_t *frame, uint16_t len, uint32_t total,
	   struct packet *out)
{
	if (len < ETHER_SIZE + IPV6_SIZE)
		return PACKET_DROP_SHORT;
	const uint8_t *ip = frame + ETHER_SIZE;
	if (ip[0] >> 4 != VERSION)
		return PACKET_DROP_IP_VERSION;
	uint32_t end = ETHER_SIZE + IPV6_SIZE + load_be16(ip + IPV6_LENGTH_AT);
	if (end > total)
		return PACKET_DROP_IP_HEADER;
	struct address source = ipv6_load(ip + IPV6_SOURCE_AT);
	struct address destination = ipv6_load(ip + IPV6_DESTINATION_AT);
	/* Duplicate address detection has no source address. */
	if (address_is_ipv4(source) || (!address_is_unicast(source) && !address_is_none(source)))
		return PACKET_DROP_IP_SOURCE;
	out->at_service =
		address_equal(destination, host->service_ipv6) && !address_is_none(destination);
	bool to_us = address_equal(destination, host->ipv6) || out->at_service;
	if (!to_us && !listens_to(host, destination))
		return PACKET_DROP_IP_DEST;
	out->source = source;
	out->segment.ecn = ip[1] >> 4 & 3u;
	out->router_alert = false;
	struct walk w = {.frame = frame,
			 .len = len < end ? len : end,
			 .end = end,
			 .at = ETHER_SIZE + IPV6_SIZE,
			 .type_at = ETHER_SIZE + IPV6_NEXT_AT,
			 .multicast = ipv6_is_multicast(destination),
			 .out = out};
	enum packet_kind kind = walk_headers(&w, to_us);
	/* Neighbour discovery must see who else uses our address, also while that is tentative. */
	if (kind == PACKET_ICMPV6 && icmpv6_is_about_link(frame[out->l4_offset]))
		return kind;
	if (address_equal(source, host->ipv6) ||
	    (out->at_service && address_equal(source, destination)))
		return PACKET_DROP_IP_LAND;
	return host->ipv6_assigned ? kind : PACKET_DROP_IPV6_TENTATIVE;
}

uint32_t
ipv6_skip_extensions(const uint8_t *ip, uint32_t len, uint8_t *protocol)
{
	uint32_t at = IPV6_SIZE;
	if (len < IPV6_SIZE || ip[0] >> 4 != VERSION)
		return 0;
	*protocol = ip[IPV6_NEXT_AT];
	for (unsigned count = 0; is_extension(*protocol); count++) {
		const uint8_t *header = ip + at;
		if (count == IPV6_EXTENSIONS_MAX || at + EXTENSION_UNIT > len)
			return 0;
		if (*protocol == PROTOCOL_FRAGMENT &&
		    (load_be16(header + 2) & (FRAGMENT_OFFSET | FRAGMENT_MORE)) != 0)
			return 0;
		at += extension_size(*protocol, header);
		if (at > len)
			return 0;
		*protocol = header[0];
	}
	return at;
}

/* ---- sending ---- */

void
ipv6_put_headers(uint8_t *frame, const struct ipv6_head *head)
{
	uint8_t *ip = frame + ETHER_SIZE;
	memcpy(frame, head->destination_mac.bytes, MAC_SIZE);
	memcpy(frame + MAC_SIZE, head->source_mac.bytes, MAC_SIZE);
	store_be16(ip - 2, ETHERTYPE_IPV6);
	store_be32(ip, (uint32_t)VERSION << 28 | (uint32_t)head->traffic_class << 20);
	store_be16(ip + IPV6_LENGTH_AT, head->payload_len);
	ip[IPV6_NEXT_AT] = head->protocol;
	ip[IPV6_HOP_LIMIT_AT] = head->hop_limit;
	memcpy(ip + IPV6_SOURCE_AT, head->source.bytes, sizeof(head->source.bytes));
	memcpy(ip + IPV6_DESTINATION_AT, head->destination.bytes, sizeof(head->destination.bytes));
}

uint64_t
ipv6_pseudo_sum(const uint8_t *ip, uint8_t protocol, uint16_t len)
{
	return checksum_add((uint64_t)htobe16(protocol) + htobe16(len), ip + IPV6_SOURCE_AT,
			    IPV6_SIZE - IPV6_SOURCE_AT);
}
