/* proto/inet/nd.c - solicitations and advertisements have one layout: 8 bytes of ICMPv6 header with
 * the flags, the target address, and options. */
#include "proto/inet/nd.h"

#include "proto/inet/icmpv6.h"

#define HOP_LIMIT      255 /* proves that no router has forwarded the message */
#define FLAGS_AT       4
#define TARGET_AT      8
#define OPTIONS_AT     24
#define OPTION_UNIT    8u
#define FLAG_SOLICITED 0x40u
#define FLAG_OVERRIDE  0x20u

enum { OPTION_SOURCE_MAC = 1, OPTION_TARGET_MAC = 2 };

#define RETRANS_US     UINT64_C(1000000) /* RFC 4861 10: RETRANS_TIMER */
#define PROBES         2                 /* one for each of our addresses */
#define ADVERTISEMENTS 2                 /* unsolicited ones; RFC 4861 7.2.6 allows 3 */

/* ---- messages ---- */

static bool
decode_options(const uint8_t *message, uint32_t len, struct nd_message *out)
{
	uint8_t wanted = out->is_advertisement ? OPTION_TARGET_MAC : OPTION_SOURCE_MAC;
	for (uint32_t at = OPTIONS_AT, size; at < len; at += size) {
		size = at + 2 <= len ? message[at + 1] * OPTION_UNIT : 0;
		if (size == 0 || at + size > len)
			return false;
		if (message[at] != wanted)
			continue;
		if (size != OPTION_UNIT)
			return false; /* not an Ethernet address (RFC 2464 6) */
		out->has_mac = true;
		memcpy(out->mac.bytes, message + at + 2, MAC_SIZE);
	}
	return (out->mac.bytes[0] & 1) == 0; /* no group address */
}

bool
nd_decode(const uint8_t *frame, const struct packet *packet, struct nd_message *out)
{
	const uint8_t *ip = frame + ETHER_SIZE, *message = frame + packet->payload_offset;
	if (ip[IPV6_HOP_LIMIT_AT] != HOP_LIMIT || message[1] != 0 ||
	    packet->payload_len < OPTIONS_AT)
		return false;
	*out = (struct nd_message){.is_advertisement = message[0] == ICMPV6_ADVERTISEMENT,
				   .solicited = (message[FLAGS_AT] & FLAG_SOLICITED) != 0,
				   .override = (message[FLAGS_AT] & FLAG_OVERRIDE) != 0,
				   .source = packet->source,
				   .target = ipv6_load(message + TARGET_AT),
				   .mac = packet->source_mac,
				   .sender_mac = packet->source_mac};
	if (!address_is_unicast(out->target) || address_is_ipv4(out->target) ||
	    !decode_options(message, packet->payload_len, out))
		return false;
	struct address destination = ipv6_load(ip + IPV6_DESTINATION_AT);
	if (out->is_advertisement)
		return !(out->solicited && ipv6_is_multicast(destination));
	return !address_is_none(out->source) ||
	       (!out->has_mac && address_equal(destination, ipv6_solicited_node(destination)));
}

struct outgoing {
	uint8_t type, flags;
	struct address source, destination, target;
	struct ether_address destination_mac; /* not needed for a group */
};

/* Every message has our MAC as an option, unless it has no source address (RFC 4861 4.3). */
static uint16_t
encode(const struct packet_host *host, const struct outgoing *o, uint8_t frame[ND_FRAME_MAX])
{
	uint8_t *message = frame + ETHER_SIZE + IPV6_SIZE, *option = message + OPTIONS_AT;
	memset(message, 0, TARGET_AT);
	message[0] = o->type;
	message[FLAGS_AT] = o->flags;
	memcpy(message + TARGET_AT, o->target.bytes, sizeof(o->target.bytes));
	option[0] = o->type == ICMPV6_ADVERTISEMENT ? OPTION_TARGET_MAC : OPTION_SOURCE_MAC;
	option[1] = 1;
	memcpy(option + 2, host->mac.bytes, MAC_SIZE);
	struct ipv6_head head = {
		.source_mac = host->mac,
		.destination_mac = ipv6_is_multicast(o->destination)
					   ? ipv6_group_mac(o->destination)
					   : o->destination_mac,
		.source = o->source,
		.destination = o->destination,
		.payload_len = OPTIONS_AT + (address_is_none(o->source) ? 0 : OPTION_UNIT),
		.protocol = PROTOCOL_ICMPV6,
		.hop_limit = HOP_LIMIT,
	};
	return icmpv6_finish(frame, &head, 0);
}

uint16_t
nd_solicit(const struct packet_host *host, const struct neighbour_request *request,
	   uint8_t frame[ND_FRAME_MAX])
{
	struct outgoing o = {.type = ICMPV6_SOLICITATION,
			     .source = host->ipv6,
			     .destination = request->unicast ? request->target
							     : ipv6_solicited_node(request->target),
			     .target = request->target};
	memcpy(o.destination_mac.bytes, request->target_mac, MAC_SIZE);
	return encode(host, &o, frame);
}

uint16_t
nd_probe(const struct packet_host *host, struct address own, uint8_t frame[ND_FRAME_MAX])
{
	struct outgoing o = {.type = ICMPV6_SOLICITATION,
			     .destination = ipv6_solicited_node(own),
			     .target = own};
	return encode(host, &o, frame);
}

uint16_t
nd_advertise(const struct packet_host *host, struct address own, const struct nd_message *asker,
	     uint8_t frame[ND_FRAME_MAX])
{
	struct outgoing o = {.type = ICMPV6_ADVERTISEMENT,
			     .flags = FLAG_OVERRIDE,
			     .source = own,
			     .destination = ipv6_all_nodes,
			     .target = own};
	if (asker != NULL) {
		o.flags |= FLAG_SOLICITED;
		o.destination = asker->source;
		o.destination_mac = asker->mac;
	}
	return encode(host, &o, frame);
}

/* ---- our addresses ---- */

static void
enter(struct nd *nd, enum nd_state state, uint64_t next_at_us)
{
	*nd = (struct nd){.state = state, .next_at_us = next_at_us};
}

void
nd_init(struct nd *nd)
{
	enter(nd, ND_OFF, UINT64_MAX);
}

void
nd_start(struct nd *nd, uint64_t now_us)
{
	enter(nd, ND_TENTATIVE, now_us);
}

void
nd_announce(struct nd *nd, uint64_t now_us)
{
	if (nd->state == ND_ASSIGNED)
		enter(nd, ND_ASSIGNED, now_us);
}

uint16_t
nd_tick(struct nd *nd, const struct packet_host *host, uint64_t now_us, uint8_t frame[ND_FRAME_MAX])
{
	if (now_us < nd->next_at_us)
		return 0;
	if (nd->state == ND_DUPLICATE)
		enter(nd, ND_TENTATIVE, now_us);
	else if (nd->state == ND_TENTATIVE && nd->sent == PROBES)
		enter(nd, ND_ASSIGNED, now_us);
	nd->sent++;
	if (nd->state == ND_ASSIGNED) {
		/* Neighbours may remember the address with the MAC of a former owner. */
		nd->next_at_us = nd->sent < ADVERTISEMENTS ? now_us + RETRANS_US : UINT64_MAX;
		return nd_advertise(host, host->ipv6, NULL, frame);
	}
	if (nd->sent < PROBES)
		return nd_probe(host, ipv6_link_local(host->mac.bytes), frame);
	nd->next_at_us = now_us + RETRANS_US;
	return nd_probe(host, host->ipv6, frame);
}

static bool
is_own(const struct packet_host *host, struct address address)
{
	return address_equal(address, host->ipv6) ||
	       address_equal(address, ipv6_link_local(host->mac.bytes));
}

/* An address that is in use is kept, as RFC 4862 5.4.4 permits. */
static void
note_conflict(struct nd *nd, uint64_t now_us, struct nd_outcome *out)
{
	out->conflict = true;
	if (nd->state == ND_TENTATIVE)
		enter(nd, ND_DUPLICATE, now_us + ND_RETRY_US);
}

/* ---- neighbours ---- */

static bool
has_other_mac(const struct neighbour *entry, const struct nd_message *in)
{
	return in->has_mac && memcmp(entry->mac, in->mac.bytes, MAC_SIZE) != 0;
}

/* RFC 4861 7.2.3 and 7.2.4, RFC 4862 5.4.3 */
static void
on_solicitation(const struct packet_host *host, struct neighbour_cache *cache,
		const struct nd_message *in, uint64_t now_us, struct nd_outcome *out)
{
	out->reply_len =
		nd_advertise(host, in->target, address_is_none(in->source) ? NULL : in, out->reply);
	struct neighbour *entry = in->has_mac ? neighbour_add(cache, in->source, now_us) : NULL;
	if (entry == NULL || (neighbour_is_known(entry) && !has_other_mac(entry, in)))
		return;
	out->resolved = neighbour_learn(cache, entry, in->mac.bytes, false, now_us);
	out->index = neighbour_index(cache, entry);
}

/* RFC 4861 7.2.5 */
static void
on_advertisement(struct neighbour_cache *cache, const struct nd_message *in, uint64_t now_us,
		 struct nd_outcome *out)
{
	struct neighbour *entry = neighbour_find(cache, in->target);
	if (entry == NULL || (!neighbour_is_known(entry) && !in->has_mac))
		return;
	bool known = neighbour_is_known(entry), moved = known && has_other_mac(entry, in);
	if (moved && !in->override) {
		neighbour_distrust(cache, in->target, now_us);
	} else if (!known || moved || in->solicited) {
		const uint8_t *mac = in->has_mac ? in->mac.bytes : entry->mac;
		out->resolved = neighbour_learn(cache, entry, mac, in->solicited, now_us);
		out->index = neighbour_index(cache, entry);
	}
}

void
nd_input(struct nd *nd, const struct packet_host *host, struct neighbour_cache *cache,
	 const struct nd_message *in, uint64_t now_us, struct nd_outcome *out)
{
	*out = (struct nd_outcome){0};
	if (memcmp(in->sender_mac.bytes, host->mac.bytes, MAC_SIZE) == 0)
		return; /* our own frame, sent back to us */
	if (!is_own(host, in->target)) {
		if (in->is_advertisement)
			on_advertisement(cache, in, now_us, out);
		return;
	}
	bool probes_too = nd->state == ND_TENTATIVE && address_is_none(in->source);
	if (in->is_advertisement || probes_too || is_own(host, in->source))
		note_conflict(nd, now_us, out);
	else if (nd->state == ND_ASSIGNED)
		on_solicitation(host, cache, in, now_us, out);
}
