/* proto/inet/host.h - our own addresses, as the parsers and builders of packets need them. */
#pragma once
#include <stdint.h>

#include "proto/base/address.h"
#include "proto/inet/headers.h"

struct packet_host {
	struct ether_address mac;
	uint32_t address, netmask; /* IPv4, in host order; address 0: the host has none */
	struct address ipv6;       /* ADDRESS_NONE: the host has none */
	uint8_t ipv6_prefix;
	bool ipv6_assigned; /* duplicate address detection has succeeded (nd.h) */
	/* The service address, as address and ipv6. It is known while another host has it, too. */
	uint32_t service;
	struct address service_ipv6;
};

/* Returns the host as it appears at its own addresses, or at the service address. */
static inline struct packet_host
host_at(const struct packet_host *host, bool at_service)
{
	struct packet_host seen = *host;
	if (at_service) {
		seen.address = host->service;
		seen.ipv6 = host->service_ipv6;
	}
	return seen;
}

/* Returns the host's address of the same family as the peer's, or ADDRESS_NONE. */
static inline struct address
host_address_for(const struct packet_host *host, struct address peer)
{
	if (!address_is_ipv4(peer))
		return host->ipv6;
	return host->address != 0 ? address_from_ipv4(host->address) : ADDRESS_NONE;
}

/* Returns whether packets reach the peer without a router. */
static inline bool
host_is_on_link(const struct packet_host *host, struct address peer)
{
	if (address_is_ipv4(peer))
		return ((address_to_ipv4(peer) ^ host->address) & host->netmask) == 0;
	return address_is_link_local(peer) ||
	       address_same_prefix(peer, host->ipv6, host->ipv6_prefix);
}
