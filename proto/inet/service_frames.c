/* proto/inet/service_frames.c - the ARP forms are those of RFC 5227. Its announcement is a request,
 * which Linux obeys even within the locktime of a neighbour entry. */
#include "proto/inet/service_frames.h"

#include "proto/inet/tcp_state.h"

constexpr uint16_t TICKLE_WINDOW = 1024; /* a window of 0 would stop a client that believed it */

static_assert(ETHER_SIZE + IPV6_SIZE + TCP_SIZE <= SERVICE_FRAME_MAX &&
		      ARP_FRAME_SIZE <= SERVICE_FRAME_MAX,
	      "room for every frame");

static bool
has_family(const struct packet_host *host, enum address_family family)
{
	return family == ADDRESS_IPV4 ? host->service != 0 : !address_is_none(host->service_ipv6);
}

static bool
is_own_mac(const struct packet_host *host, const uint8_t mac[MAC_SIZE])
{
	return memcmp(host->mac.bytes, mac, MAC_SIZE) == 0;
}

bool
service_heard_in_arp(const struct packet_host *host, const struct arp_packet *arp,
		     struct service_heard *out)
{
	bool claims = arp->sender == host->service;
	bool asks = arp->target == host->service && arp->operation == ARP_REQUEST;
	if (!has_family(host, ADDRESS_IPV4) || is_own_mac(host, arp->sender_mac) ||
	    !(claims || asks))
		return false;
	*out = (struct service_heard){.message = claims             ? SERVICE_CLAIM
						 : arp->sender == 0 ? SERVICE_PROBE
								    : SERVICE_QUESTION,
				      .family = ADDRESS_IPV4,
				      .asker = address_from_ipv4(arp->sender)};
	memcpy(out->mac.bytes, arp->sender_mac, MAC_SIZE);
	return true;
}

bool
service_heard_in_nd(const struct packet_host *host, const struct nd_message *nd,
		    struct service_heard *out)
{
	if (!has_family(host, ADDRESS_IPV6) || is_own_mac(host, nd->sender_mac.bytes) ||
	    !address_equal(nd->target, host->service_ipv6))
		return false;
	*out = (struct service_heard){.message = nd->is_advertisement          ? SERVICE_CLAIM
						 : address_is_none(nd->source) ? SERVICE_PROBE
									       : SERVICE_QUESTION,
				      .family = ADDRESS_IPV6,
				      .asker = nd->source,
				      .mac = nd->mac};
	return true;
}

struct service_client
service_client_of(const struct packet *segment)
{
	return (struct service_client){segment->source, segment->source_port,
				       segment->destination_port, segment->source_mac};
}

static uint16_t
write_request(const struct packet_host *host, uint32_t sender, uint8_t *frame)
{
	static const uint8_t everybody[MAC_SIZE] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff};
	struct arp_packet arp = {
		.operation = ARP_REQUEST, .sender = sender, .target = host->service};
	memcpy(arp.sender_mac, host->mac.bytes, MAC_SIZE);
	arp_encode_frame(frame, everybody, &arp);
	return ARP_FRAME_SIZE;
}

uint16_t
service_write_probe(const struct packet_host *host, enum address_family family,
		    uint8_t frame[SERVICE_FRAME_MAX])
{
	if (!has_family(host, family))
		return 0;
	return family == ADDRESS_IPV4 ? write_request(host, 0, frame)
				      : nd_probe(host, host->service_ipv6, frame);
}

uint16_t
service_write_announcement(const struct packet_host *host, enum address_family family,
			   uint8_t frame[SERVICE_FRAME_MAX])
{
	if (!has_family(host, family))
		return 0;
	return family == ADDRESS_IPV4 ? write_request(host, host->service, frame)
				      : nd_advertise(host, host->service_ipv6, nullptr, frame);
}

/* A probe of IPv6 has no source, so its answer goes to all nodes (RFC 4861 7.2.4). */
uint16_t
service_write_answer(const struct packet_host *host, const struct service_heard *heard,
		     uint8_t frame[SERVICE_FRAME_MAX])
{
	if (!has_family(host, heard->family))
		return 0;
	if (heard->family == ADDRESS_IPV6) {
		const struct nd_message asker = {.source = heard->asker, .mac = heard->mac};
		return nd_advertise(host, host->service_ipv6,
				    heard->message == SERVICE_QUESTION ? &asker : nullptr, frame);
	}
	struct arp_packet arp = {.operation = ARP_REPLY,
				 .sender = host->service,
				 .target = address_to_ipv4(heard->asker)};
	memcpy(arp.sender_mac, host->mac.bytes, MAC_SIZE);
	memcpy(arp.target_mac, heard->mac.bytes, MAC_SIZE);
	arp_encode_frame(frame, heard->mac.bytes, &arp);
	return ARP_FRAME_SIZE;
}

uint16_t
service_write_tickle(const struct packet_host *host, const struct service_client *client,
		     bool with_syn, uint8_t frame[SERVICE_FRAME_MAX])
{
	if (address_is_none(client->address) || !has_family(host, address_family(client->address)))
		return 0;
	const struct flow flow = {client->address, client->port, client->local_port, true};
	const struct tcp_segment segment = {.flags = with_syn ? TCP_SYN | TCP_ACK : TCP_ACK,
					    .window = TICKLE_WINDOW,
					    .options.wscale = TCP_WSCALE_ABSENT};
	return packet_tcp_frame(frame, host, &flow, client->mac, &segment, nullptr);
}
