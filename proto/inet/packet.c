/* proto/inet/packet.c - parsing of received frames. Checks go from the outside in, each header's
 * lengths before its fields, so that a later check can rely on earlier ones. Callers may rely on
 * one thing only: every frame has one result.
 *
 * The path of a good TCP segment is straight: every test on it is a comparison that fails,
 * options are looked at only if there are any, and bytes are read where they lie. Rejected: a
 * view with accessors that check again.
 */
#include "proto/inet/packet.h"

#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "proto/base/compiler.h"
#include "proto/inet/checksum.h"
#include "proto/inet/ipv6.h"
#include "proto/inet/options.h"
#include "proto/inet/tcp_state.h"

enum { ARP_SIZE = ARP_FRAME_SIZE - ETHER_SIZE };
static_assert(PACKET_TCP_HEADERS_MAX == ETHER_SIZE + IPV6_SIZE + TCP_SIZE + OPTIONS_SIZE_MAX,
	      "room for the longest headers");

enum { ETHERTYPE_LEAST = 0x600 };
enum { ETHERTYPE_8021Q = 0x8100, ETHERTYPE_8021AD = 0x88a8, TAG_SIZE = 4, TAGS_MAX = 2 };
enum { IP_OPTION_LOOSE_ROUTE = 131, IP_OPTION_STRICT_ROUTE = 137 }; /* RFC 791 3.1 */

#define IP_VERSION_4 4u
#define TAG_VLAN     0xfffu /* of a tag's first two bytes; the others are its priority */

struct input { /* the arguments of packet_parse(), in one piece */
	const struct packet_host *host;
	const uint8_t *frame;
	uint32_t len, total;
	struct packet_vouched vouched;
};

/* Marks a branch as rare. Otherwise gcc concludes from the many checks that hardly any frame passes
 * them, and optimises the path of a good segment for size. */
static NOINLINE __attribute__((cold)) enum packet_kind
rare(enum packet_kind kind)
{
	return kind;
}

static bool
is_multicast(uint32_t address)
{
	return address >> 28 == 0xe;
}

static bool
is_broadcast(const struct packet_host *host, uint32_t address)
{
	uint32_t hosts = ~host->netmask; /* /31 and /32 have no broadcast address (RFC 3021) */
	return address == UINT32_MAX || (address == (host->address | hosts) && hosts > 1);
}

/* Addresses that are no valid source (RFC 1122 3.2.1.3). */
static bool
is_martian(const struct packet_host *host, uint32_t address)
{
	uint32_t net = address >> 24;
	return net == 0 || net == 127 || net >= 224 || is_broadcast(host, address);
}

static enum packet_kind
parse_ip_options(const uint8_t *at, uint32_t size)
{
	struct option_walk walk = {.at = at, .end = at + size};
	struct option option;
	enum option_step step;
	while ((step = option_next(&walk, &option)) == OPTION_FOUND)
		if (option.kind == IP_OPTION_LOOSE_ROUTE || option.kind == IP_OPTION_STRICT_ROUTE)
			return PACKET_DROP_IP_OPTIONS;
	return step == OPTION_BAD ? PACKET_DROP_IP_OPTIONS : PACKET_TCP;
}

/* l4_len: header and data together, as the IP header says. pseudo: the pseudo-header's sum. */
static ALWAYS_INLINE enum packet_kind
parse_tcp(const struct input *in, uint32_t l4_len, uint64_t pseudo, struct packet *out)
{
	uint32_t at = out->l4_offset;
	const uint8_t *tcp = in->frame + at;
	if (l4_len < TCP_SIZE || at + TCP_SIZE > in->len)
		return rare(PACKET_DROP_SHORT);
	uint32_t header = (uint32_t)(tcp[12] >> 4) * 4;
	if (header < TCP_SIZE || header > l4_len)
		return rare(PACKET_DROP_TCP_HEADER);
	if (at + header > in->len)
		return rare(PACKET_DROP_SHORT);
	if (!in->vouched.l4_checksum) {
		if (at + l4_len > in->len) /* the rest is elsewhere, and cannot be summed */
			return rare(PACKET_DROP_SHORT);
		if (!checksum_is_valid(checksum_add(pseudo, tcp, l4_len)))
			return rare(PACKET_DROP_TCP_CHECKSUM);
	}
	out->source_port = load_be16(tcp);
	out->destination_port = load_be16(tcp + 2);
	if (out->source_port == 0 || out->destination_port == 0)
		return rare(PACKET_DROP_TCP_PORT);
	struct tcp_segment *s = &out->segment;
	s->seq = load_be32(tcp + 4);
	s->ack = load_be32(tcp + 8);
	s->flags = tcp[13];
	s->window = load_be16(tcp + 14);
	s->payload_len = (uint16_t)(l4_len - header);
	out->payload_offset = (uint16_t)(at + header);
	out->payload_len = s->payload_len;
	if (header == TCP_SIZE)
		tcp_options_none(&s->options);
	else if (!tcp_options_decode(tcp + TCP_SIZE, (uint16_t)(header - TCP_SIZE), &s->options))
		return rare(PACKET_DROP_TCP_OPTIONS);
	return PACKET_TCP;
}

/* Devices verify TCP and UDP only: ICMP is always summed here, and must be in one piece. */
static enum packet_kind
parse_icmp(const struct input *in, uint32_t l4_len, uint64_t pseudo, struct packet *out)
{
	if (l4_len < ICMP_SIZE || out->l4_offset + l4_len > in->len)
		return PACKET_DROP_ICMP_SHORT;
	if (!checksum_is_valid(checksum_add(pseudo, in->frame + out->l4_offset, l4_len)))
		return PACKET_DROP_ICMP_CHECKSUM;
	out->payload_offset = out->l4_offset;
	out->payload_len = (uint16_t)l4_len;
	return PACKET_ICMP;
}

/* Checks source and destination. PACKET_TCP: they are valid. */
static enum packet_kind
check_addresses(const struct input *in, struct packet *out, uint32_t source, uint32_t destination,
		uint8_t protocol)
{
	const struct packet_host *host = in->host;
	if (source == host->address)
		return rare(PACKET_DROP_IP_LAND);
	if (is_martian(host, source))
		return rare(PACKET_DROP_IP_SOURCE);
	bool to_us = destination == host->address;
	out->at_service = false;
	if (__builtin_expect(!to_us, false) && destination == host->service && destination != 0) {
		if (source == destination)
			return rare(PACKET_DROP_IP_LAND);
		out->at_service = true;
		to_us = true;
	}
	if (!to_us && !is_multicast(destination) && !is_broadcast(host, destination))
		return rare(PACKET_DROP_IP_DEST);
	if (protocol != PROTOCOL_TCP && protocol != PROTOCOL_ICMP)
		return rare(PACKET_DROP_IP_PROTOCOL);
	return to_us && !out->link_broadcast ? PACKET_TCP : PACKET_DROP_BROADCAST;
}

/* field: the flags and the offset. RFC 791 3.2. */
static enum packet_kind
parse_fragment(uint16_t field, uint32_t header, uint32_t len, struct packet *out)
{
	out->fragment.offset = (uint16_t)((field & IP_OFFSET) * 8);
	out->fragment.more = (field & IP_MORE_FRAGMENTS) != 0;
	out->payload_offset = out->l4_offset;
	out->payload_len = (uint16_t)len;
	bool legal = len > 0 && !(out->fragment.more && len % 8 != 0) &&
		     header + out->fragment.offset + len <= UINT16_MAX;
	return legal ? PACKET_FRAGMENT : PACKET_DROP_IP_FRAGMENT;
}

static ALWAYS_INLINE enum packet_kind
parse_ipv4(const struct input *in, struct packet *out)
{
	if (in->len < ETHER_SIZE + IP_SIZE)
		return rare(PACKET_DROP_SHORT);
	const uint8_t *ip = in->frame + ETHER_SIZE;
	if (ip[0] >> 4 != IP_VERSION_4)
		return rare(PACKET_DROP_IP_VERSION);
	uint32_t header = (ip[0] & 15u) * 4;
	uint32_t length = load_be16(ip + 2);
	if (header < IP_SIZE || length < header || ETHER_SIZE + length > in->total)
		return rare(PACKET_DROP_IP_HEADER);
	if (ETHER_SIZE + header > in->len)
		return rare(PACKET_DROP_SHORT);
	uint64_t more = header > IP_SIZE ? checksum_add(0, ip + IP_SIZE, header - IP_SIZE) : 0;
	if (!in->vouched.ip_checksum && !checksum_is_valid(checksum_ipv4_header(ip) + more))
		return rare(PACKET_DROP_IP_CHECKSUM);
	uint32_t source = load_be32(ip + 12), destination = load_be32(ip + 16);
	uint8_t protocol = ip[9];
	enum packet_kind kind = check_addresses(in, out, source, destination, protocol);
	if (kind != PACKET_TCP)
		return kind;
	if (header > IP_SIZE) {
		kind = parse_ip_options(ip + IP_SIZE, header - IP_SIZE);
		if (kind != PACKET_TCP)
			return kind;
	}
	out->source = address_from_ipv4(source);
	out->segment.ecn = ip[1] & 3u;
	out->l4_offset = (uint16_t)(ETHER_SIZE + header);
	uint32_t l4_len = length - header;
	if ((load_be16(ip + 6) & (IP_MORE_FRAGMENTS | IP_OFFSET)) != 0)
		return rare(parse_fragment(load_be16(ip + 6), header, l4_len, out));
	if (protocol != PROTOCOL_TCP)
		return rare(parse_icmp(in, l4_len, 0, out));
	return parse_tcp(in, l4_len,
			 checksum_pseudo(source, destination, PROTOCOL_TCP, (uint16_t)l4_len), out);
}

/* It is a call of its own, so that IPv4 keeps its struct input in registers. */
static NOINLINE enum packet_kind
parse_ipv6(const struct packet_host *host, const uint8_t *frame, uint16_t len, uint32_t total,
	   struct packet_vouched vouched, struct packet *out)
{
	const struct input in = {
		.host = host, .frame = frame, .len = len, .total = total, .vouched = vouched};
	const uint8_t *ip = frame + ETHER_SIZE;
	enum packet_kind kind = ipv6_parse(host, frame, len, total, out);
	if (kind != PACKET_TCP && kind != PACKET_ICMPV6)
		return kind;
	uint16_t l4_len = out->payload_len;
	if (kind == PACKET_TCP)
		return parse_tcp(&in, l4_len, ipv6_pseudo_sum(ip, PROTOCOL_TCP, l4_len), out);
	kind = parse_icmp(&in, l4_len, ipv6_pseudo_sum(ip, PROTOCOL_ICMPV6, l4_len), out);
	return kind == PACKET_ICMP ? PACKET_ICMPV6 : kind;
}

static enum packet_kind
parse_arp(const struct input *in, struct packet *out)
{
	if (in->len < ARP_FRAME_SIZE)
		return PACKET_DROP_SHORT;
	return arp_decode(in->frame + ETHER_SIZE, ARP_SIZE, &out->arp) ? PACKET_ARP
								       : PACKET_DROP_ARP;
}

static inline bool
is_mac(const uint8_t *at, const struct ether_address *mac)
{
	return load_be32(at) == load_be32(mac->bytes) &&
	       load_be16(at + 4) == load_be16(mac->bytes + 4);
}

uint16_t
packet_priority_tags(const uint8_t *frame, uint16_t len)
{
	uint16_t size = 0;
	while (size < TAGS_MAX * TAG_SIZE && len >= ETHER_SIZE + size + TAG_SIZE) {
		uint16_t type = load_be16(frame + ETHER_SIZE - 2 + size);
		if ((type != ETHERTYPE_8021Q && type != ETHERTYPE_8021AD) ||
		    (load_be16(frame + ETHER_SIZE + size) & TAG_VLAN) != 0)
			break;
		size += TAG_SIZE;
	}
	return size;
}

bool
packet_looks_like_syn(const uint8_t *frame, uint16_t len)
{
	uint16_t tags = packet_priority_tags(frame, len);
	const uint8_t *ip = frame + tags + ETHER_SIZE;
	if (len < tags + ETHER_SIZE + IP_SIZE + TCP_SIZE)
		return false;
	bool ipv6 = load_be16(ip - 2) == ETHERTYPE_IPV6;
	bool tcp = ipv6 ? len >= tags + ETHER_SIZE + IPV6_SIZE + TCP_SIZE &&
				   ip[IPV6_NEXT_AT] == PROTOCOL_TCP
			: ip[0] == (IP_VERSION_4 << 4 | IP_SIZE / 4) && ip[9] == PROTOCOL_TCP;
	return tcp && (ip[(ipv6 ? IPV6_SIZE : IP_SIZE) + 13] & (TCP_SYN | TCP_ACK)) == TCP_SYN;
}

ALWAYS_INLINE enum packet_kind
packet_parse(const struct packet_host *host, const uint8_t *frame, uint16_t len, uint32_t total,
	     struct packet_vouched vouched, struct packet *out)
{
	DASSERT(total >= len);
	if (len < ETHER_SIZE)
		return rare(PACKET_DROP_SHORT);
	out->link_broadcast = (frame[0] & 1) != 0;
	if (!out->link_broadcast && !is_mac(frame, &host->mac))
		return rare(PACKET_DROP_ETHER_DEST);
	/* FORTIFY would check a copy into the caller's array at run time. */
	struct ether_address source;
	memcpy(source.bytes, frame + 6, sizeof(source.bytes));
	out->source_mac = source;
	const struct input in = {
		.host = host, .frame = frame, .len = len, .total = total, .vouched = vouched};
	uint16_t type = load_be16(frame + 12);
	if (__builtin_expect(type == ETHERTYPE_IPV4 && host->address != 0, true))
		return parse_ipv4(&in, out);
	if (type == ETHERTYPE_IPV6 && !address_is_none(host->ipv6))
		return parse_ipv6(host, frame, len, total, vouched, out);
	if (type == ETHERTYPE_ARP && host->address != 0)
		return parse_arp(&in, out);
	return type < ETHERTYPE_LEAST ? PACKET_DROP_LLC : PACKET_DROP_ETHERTYPE;
}

/* Compares two IPv4 headers without options, except for their identification and checksum. */
static inline bool
same_ipv4(const uint8_t *a, const uint8_t *b)
{
	return memcmp(a, b, 4) == 0 && memcmp(a + 6, b + 6, 4) == 0 &&
	       memcmp(a + 12, b + 12, 8) == 0;
}

/* Compares two TCP headers, except for their sequence number, PSH and checksum. The urgent pointer
 * is never used. */
static inline bool
same_tcp(const uint8_t *a, const uint8_t *b, uint32_t size)
{
	const uint32_t push = (uint32_t)TCP_PSH << 16;
	return memcmp(a, b, 4) == 0 && memcmp(a + 8, b + 8, 4) == 0 &&
	       (load_be32(a + 12) | push) == (load_be32(b + 12) | push) &&
	       (size == TCP_SIZE || (size == TCP_SIZE + TCP_TS_SIZE &&
				     memcmp(a + TCP_SIZE, b + TCP_SIZE, TCP_TS_SIZE) == 0));
}

ALWAYS_INLINE bool
packet_follows(const struct packet *packet, const uint8_t *first, struct span frame,
	       struct packet_vouched vouched, uint32_t distance)
{
	const uint8_t *ip = frame.at + ETHER_SIZE, *tcp = frame.at + packet->l4_offset;
	const uint32_t header = (uint32_t)packet->payload_offset - packet->l4_offset;
	const bool ipv6 = load_be16(first + 12) == ETHERTYPE_IPV6;
	if (frame.len < (size_t)packet->payload_offset + packet->payload_len ||
	    packet->l4_offset != ETHER_SIZE + (ipv6 ? IPV6_SIZE : IP_SIZE) ||
	    load_be32(tcp + 4) != packet->segment.seq + distance ||
	    memcmp(first, frame.at, ETHER_SIZE) != 0 ||
	    !same_tcp(first + packet->l4_offset, tcp, header))
		return false;
	if (ipv6 ? memcmp(first + ETHER_SIZE, ip, IPV6_SIZE) != 0
		 : !same_ipv4(first + ETHER_SIZE, ip))
		return false;
	if (!ipv6 && !vouched.ip_checksum && !checksum_is_valid(checksum_ipv4_header(ip)))
		return false;
	if (vouched.l4_checksum)
		return true;
	uint16_t len = (uint16_t)(header + packet->payload_len);
	uint64_t pseudo =
		ipv6 ? ipv6_pseudo_sum(ip, PROTOCOL_TCP, len)
		     : checksum_pseudo(load_be32(ip + 12), load_be32(ip + 16), PROTOCOL_TCP, len);
	return checksum_is_valid(checksum_add(pseudo, tcp, len));
}

const char *
packet_kind_name(enum packet_kind kind)
{
	static const char *const names[PACKET_KIND_COUNT] = {
		[PACKET_ARP] = "arp",
		[PACKET_ICMP] = "icmp",
		[PACKET_ICMPV6] = "icmpv6",
		[PACKET_TCP] = "tcp",
		[PACKET_FRAGMENT] = "fragment",
		[PACKET_DROP_SHORT] = "short",
		[PACKET_DROP_LLC] = "llc",
		[PACKET_DROP_ETHERTYPE] = "ethertype",
		[PACKET_DROP_ETHER_DEST] = "ether_dest",
		[PACKET_DROP_ARP] = "bad_arp",
		[PACKET_DROP_IP_VERSION] = "ip_version",
		[PACKET_DROP_IP_HEADER] = "ip_header",
		[PACKET_DROP_IP_CHECKSUM] = "ip_checksum",
		[PACKET_DROP_IP_DEST] = "ip_dest",
		[PACKET_DROP_IP_SOURCE] = "ip_source",
		[PACKET_DROP_IP_LAND] = "ip_land",
		[PACKET_DROP_IP_OPTIONS] = "ip_options",
		[PACKET_DROP_IP_FRAGMENT] = "ip_fragment",
		[PACKET_DROP_IP_PROTOCOL] = "ip_protocol",
		[PACKET_DROP_BROADCAST] = "broadcast",
		[PACKET_DROP_ICMP_SHORT] = "icmp_short",
		[PACKET_DROP_ICMP_CHECKSUM] = "icmp_checksum",
		[PACKET_DROP_TCP_HEADER] = "tcp_header",
		[PACKET_DROP_TCP_CHECKSUM] = "tcp_checksum",
		[PACKET_DROP_TCP_OPTIONS] = "tcp_options",
		[PACKET_DROP_TCP_PORT] = "tcp_port",
		[PACKET_DROP_IPV6_EXTENSION] = "ipv6_extension",
		[PACKET_DROP_IPV6_PROBLEM] = "ipv6_problem",
		[PACKET_DROP_IPV6_TENTATIVE] = "ipv6_tentative",
		[PACKET_DROP_REASSEMBLY_FAILED] = "reassembly_failed",
		[PACKET_DROP_REASSEMBLY_TIMEOUT] = "reassembly_timeout",
	};
	return (unsigned)kind < PACKET_KIND_COUNT ? names[kind] : "unknown";
}

ALWAYS_INLINE uint16_t
packet_tcp_headers_size(const struct tcp_options *options)
{
	return (uint16_t)(ETHER_SIZE + IP_SIZE + TCP_SIZE + tcp_options_size(options));
}

/* The checksum is computed from numbers, not from the bytes: a load that gathers bytes just stored
 * has to wait for them. */
static void
put_ip_header(uint8_t *ip, const struct packet_flow *flow, uint8_t ecn, uint16_t length)
{
	uint32_t first = (uint32_t)(IP_VERSION_4 << 4 | IP_SIZE / 4) << 24 |
			 (uint32_t)(flow->dscp << 2 | ecn) << 16 | length;
	uint32_t third = (uint32_t)flow->ttl << 24 | PROTOCOL_TCP << 16;
	uint64_t sum =
		(uint64_t)first + IP_DONT_FRAGMENT + third + flow->source + flow->destination;
	store_be32(ip, first);
	store_be32(ip + 4, IP_DONT_FRAGMENT);
	store_be32(ip + 8, third | (uint16_t)~checksum_fold(sum));
	store_be32(ip + 12, flow->source);
	store_be32(ip + 16, flow->destination);
}

/* Returns the length of the header and its payload. The checksum field is 0. */
static ALWAYS_INLINE uint16_t
put_tcp_header(uint8_t *tcp, uint16_t source_port, uint16_t destination_port,
	       const struct tcp_segment *s)
{
	store_be32(tcp, (uint32_t)source_port << 16 | destination_port);
	store_be32(tcp + 4, s->seq);
	store_be32(tcp + 8, s->ack);
	unsigned header = TCP_SIZE + tcp_options_encode(tcp + TCP_SIZE, &s->options);
	DASSERT(IP_SIZE + header + s->payload_len <= UINT16_MAX);
	store_be32(tcp + 12, header / 4 << 28 | (uint32_t)s->flags << 16 | s->window);
	store_be32(tcp + 16, 0); /* checksum, and the urgent pointer that we never use */
	return (uint16_t)(header + s->payload_len);
}

ALWAYS_INLINE void
packet_tcp_headers(uint8_t *at, const struct packet_flow *flow, const struct tcp_segment *s,
		   bool offload)
{
	memcpy(at, flow->destination_mac.bytes, sizeof(flow->destination_mac.bytes));
	memcpy(at + 6, flow->source_mac.bytes, sizeof(flow->source_mac.bytes));
	store_be16(at + 12, ETHERTYPE_IPV4);
	uint8_t *tcp = at + ETHER_SIZE + IP_SIZE;
	uint16_t l4_len = put_tcp_header(tcp, flow->source_port, flow->destination_port, s);
	if (offload) {
		uint64_t sum =
			checksum_pseudo(flow->source, flow->destination, PROTOCOL_TCP, l4_len);
		checksum_store_raw(tcp + 16, sum);
	}
	put_ip_header(at + ETHER_SIZE, flow, s->ecn, (uint16_t)(IP_SIZE + l4_len));
}

void
packet_tcp_sum_without_length(uint8_t *l4, uint32_t source, uint32_t destination)
{
	checksum_store_raw(l4 + 16, checksum_pseudo(source, destination, PROTOCOL_TCP, 0));
}

void
packet_tcp_checksum(uint8_t *l4, uint16_t l4_len, uint32_t source, uint32_t destination)
{
	uint64_t sum = checksum_pseudo(source, destination, PROTOCOL_TCP, l4_len);
	store_be16(l4 + 16, 0);
	checksum_store(l4 + 16, checksum_add(sum, l4, l4_len));
}

void
packet_tcp6_headers(uint8_t *at, const struct packet_flow6 *flow, const struct tcp_segment *s,
		    enum packet_sum sum)
{
	uint8_t *tcp = at + ETHER_SIZE + IPV6_SIZE;
	uint16_t l4_len = put_tcp_header(tcp, flow->source_port, flow->destination_port, s);
	struct ipv6_head head = {.source_mac = flow->source_mac,
				 .destination_mac = flow->destination_mac,
				 .source = flow->source,
				 .destination = flow->destination,
				 .payload_len = l4_len,
				 .protocol = PROTOCOL_TCP,
				 .hop_limit = IP_HOP_LIMIT,
				 .traffic_class = s->ecn};
	ipv6_put_headers(at, &head);
	uint64_t pseudo = ipv6_pseudo_sum(at + ETHER_SIZE, PROTOCOL_TCP,
					  sum == PACKET_SUM_SEGMENTED ? 0 : l4_len);
	if (sum == PACKET_SUM_COMPLETE)
		checksum_store(tcp + 16, checksum_add(pseudo, tcp, l4_len));
	else
		checksum_store_raw(tcp + 16, pseudo);
}

uint16_t
packet_tcp_frame(uint8_t *at, const struct packet_host *host, const struct flow *flow,
		 struct ether_address mac, const struct tcp_segment *s, const uint8_t *payload)
{
	const struct packet_host own = host_at(host, flow->at_service);
	bool ipv4 = address_is_ipv4(flow->remote);
	uint16_t headers =
		ipv4 ? packet_tcp_headers_size(&s->options) : packet_tcp6_headers_size(&s->options);
	uint16_t len = (uint16_t)(headers + s->payload_len);
	if (s->payload_len > 0)
		memcpy(at + headers, payload, s->payload_len);
	if (!ipv4) {
		struct packet_flow6 to = {
			own.mac, mac, own.ipv6, flow->remote, flow->local_port, flow->remote_port};
		packet_tcp6_headers(at, &to, s, PACKET_SUM_COMPLETE);
		return len;
	}
	struct packet_flow to = {.source_mac = own.mac,
				 .destination_mac = mac,
				 .source = own.address,
				 .destination = address_to_ipv4(flow->remote),
				 .source_port = flow->local_port,
				 .destination_port = flow->remote_port,
				 .ttl = IP_HOP_LIMIT};
	packet_tcp_headers(at, &to, s, false);
	packet_tcp_checksum(at + ETHER_SIZE + IP_SIZE, (uint16_t)(len - ETHER_SIZE - IP_SIZE),
			    to.source, to.destination);
	return len;
}
