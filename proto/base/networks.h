/* proto/base/networks.h - the addresses of a node: one IPv4 address, one IPv6 address, or both. */
#pragma once
#include <stdint.h>

#include "proto/base/address.h"

struct network {
	struct address own;     /* ADDRESS_NONE: the node does not use this family */
	struct address gateway; /* ADDRESS_NONE: there is no router */
	uint8_t prefix;         /* its length in bits */
};

struct networks {
	struct network of[ADDRESS_FAMILIES];
};

static inline bool
networks_have(const struct networks *networks, enum address_family family)
{
	return !address_is_none(networks->of[family].own);
}

static inline bool
networks_have_both(const struct networks *networks)
{
	return networks_have(networks, ADDRESS_IPV4) && networks_have(networks, ADDRESS_IPV6);
}

/* Returns the node's address in connections with this peer, or ADDRESS_NONE. */
static inline struct address
networks_own(const struct networks *networks, struct address peer)
{
	return networks->of[address_family(peer)].own;
}

/* Returns the address that names the node where there is room for only one. */
static inline struct address
networks_main(const struct networks *networks)
{
	bool ipv4 = networks_have(networks, ADDRESS_IPV4);
	return networks->of[ipv4 ? ADDRESS_IPV4 : ADDRESS_IPV6].own;
}

/* The addresses that follow the primary of a shard. */
struct service_address {
	struct address of[ADDRESS_FAMILIES]; /* ADDRESS_NONE: that family has none */
};

constexpr size_t SERVICE_ADDRESS_TEXT_MAX = (size_t)ADDRESS_FAMILIES * ADDRESS_TEXT_MAX;
constexpr size_t SERVICE_NAME_MAX = 256; /* a host name that leads to them, with its zero */

static inline bool
service_address_exists(const struct service_address *service)
{
	return !address_is_none(service->of[ADDRESS_IPV4]) ||
	       !address_is_none(service->of[ADDRESS_IPV6]);
}

static inline bool
service_address_equal(const struct service_address *a, const struct service_address *b)
{
	return address_equal(a->of[ADDRESS_IPV4], b->of[ADDRESS_IPV4]) &&
	       address_equal(a->of[ADDRESS_IPV6], b->of[ADDRESS_IPV6]);
}

/* Writes the addresses, IPv4 first, with the separator between them. Returns text. */
const char *service_address_text(const struct service_address *service, char separator,
				 char text[SERVICE_ADDRESS_TEXT_MAX]);
/* Returns whether the text is a host name that cannot be taken for a mistyped address. */
bool service_name_is_valid(struct span text);
