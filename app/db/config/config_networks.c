/* app/db/config/config_networks.c - the directives ip, gateway and service-address, which take one
 * address of each IP version. */
#include <stdio.h>
#include <string.h>

#include "app/db/config/config_table.h"
#include "app/db/config/ports.h"
#include "proto/base/number.h"

static unsigned
bits_of(enum address_family family)
{
	return family == ADDRESS_IPV4 ? ADDRESS_BITS - ADDRESS_MAPPED_BITS : ADDRESS_BITS;
}

/* Moves *rest behind its next word, and returns that word. It is empty at the end. */
static struct span
next_word(const char **rest)
{
	const char *at = *rest + strspn(*rest, " ");
	*rest = at + strcspn(at, " ");
	return (struct span){(const uint8_t *)at, (size_t)(*rest - at)};
}

static bool
parse_network(struct span word, struct address *own, int64_t *prefix)
{
	const uint8_t *slash = memchr(word.at, '/', word.len);
	size_t len = slash != NULL ? (size_t)(slash - word.at) : 0;
	return address_parse((struct span){word.at, len}, own) &&
	       number_parse(word.at + len + 1, word.len - len - 1, prefix) && *prefix >= 1 &&
	       *prefix <= bits_of(address_family(*own));
}

enum config_result
config_take_ip(struct config *config, const char *value, char *error)
{
	struct networks taken = config->networks;
	struct span word = next_word(&value);
	if (word.len == 0)
		return CONFIG_OK;
	taken.of[ADDRESS_IPV4].own = taken.of[ADDRESS_IPV6].own = ADDRESS_NONE;
	for (; word.len > 0; word = next_word(&value)) {
		struct address own;
		int64_t prefix;
		if (!parse_network(word, &own, &prefix))
			return config_bad(error, "expected an address with its prefix, e.g. "
						 "10.77.0.2/24 or 2001:db8::2/64");
		if (!address_is_unicast(own) || address_is_link_local(own))
			return config_bad(
				error,
				"expected the address of a host: not a loopback, "
				"multicast or IPv6 link-local address. For localhost, remove ip");
		if (networks_have(&taken, address_family(own)))
			return config_bad(error, "expected at most one IPv4 and one IPv6 address");
		taken.of[address_family(own)].own = own;
		taken.of[address_family(own)].prefix = (uint8_t)prefix;
	}
	config->networks = taken;
	return CONFIG_OK;
}

enum config_result
config_take_gateway(struct config *config, const char *value, char *error)
{
	struct networks taken = config->networks;
	struct span word = next_word(&value);
	if (word.len == 0)
		return CONFIG_OK;
	taken.of[ADDRESS_IPV4].gateway = taken.of[ADDRESS_IPV6].gateway = ADDRESS_NONE;
	for (; word.len > 0; word = next_word(&value)) {
		struct address gateway;
		if (!address_parse(word, &gateway))
			return config_bad(error, "expected an address, e.g. 10.77.0.1 or fe80::1");
		struct address *place = &taken.of[address_family(gateway)].gateway;
		if (!address_is_none(*place))
			return config_bad(error, "expected at most one IPv4 and one IPv6 address");
		if (!address_equal(gateway, address_from_ipv4(0))) /* 0.0.0.0 means none, as :: */
			*place = gateway;
	}
	config->networks = taken;
	return CONFIG_OK;
}

enum config_result
config_take_service_address(struct config *config, const char *value, char *error)
{
	struct service_address taken = {};
	char name[SERVICE_NAME_MAX] = {};
	for (struct span word = next_word(&value); word.len > 0; word = next_word(&value)) {
		struct address address;
		if (service_address_exists(&taken) && service_name_is_valid(word)) {
			if (name[0] != '\0')
				return config_bad(error, "expected at most one host name");
			memcpy(name, word.at, word.len);
			continue;
		}
		if (!address_parse(word, &address))
			return config_bad(error, "expected an IP address without a port or a "
						 "prefix, e.g. 10.77.0.10 or 2001:db8::10");
		if (!address_is_unicast(address) || address_is_link_local(address))
			return config_bad(error,
					  "expected a free address in the members' subnet: not a "
					  "loopback, multicast or IPv6 link-local address");
		if (!address_is_none(taken.of[address_family(address)]))
			return config_bad(error, "expected at most one IPv4 and one IPv6 address");
		taken.of[address_family(address)] = address;
	}
	config->service_address = taken;
	memcpy(config->service_name, name, sizeof(name));
	return CONFIG_OK;
}

void
config_show_networks(const struct config *config, bool gateways, char value[CONFIG_VALUE_MAX])
{
	char text[ADDRESS_TEXT_MAX];
	size_t len = 0;
	value[0] = '\0';
	for (unsigned family = 0; family < ADDRESS_FAMILIES; family++) {
		const struct network *net = &config->networks.of[family];
		struct address address = gateways ? net->gateway : net->own;
		if (address_is_none(address))
			continue;
		len += (size_t)snprintf(value + len, CONFIG_VALUE_MAX - len, "%s%s",
					len > 0 ? " " : "", address_text(address, text));
		if (!gateways)
			len += (size_t)snprintf(value + len, CONFIG_VALUE_MAX - len, "/%u",
						net->prefix);
	}
}

/* Returns what is wrong with the gateway of a network, or NULL. */
static const char *
gateway_fault(const struct network *net, enum address_family family)
{
	bool routed = !address_is_none(net->gateway);
	if (address_is_none(net->own))
		return routed ? "gateway has an IP version that ip lacks: see --ip and --gateway"
			      : NULL;
	/* Without neighbours, everything goes to a router that is on the link all the same. */
	if (net->prefix == bits_of(family))
		return routed && !address_equal(net->gateway, net->own)
			       ? NULL
			       : "an ip with prefix /32 or /128 needs a router: set gateway to the "
				 "router's address";
	if (!routed || address_is_link_local(net->gateway) ||
	    address_same_prefix(net->gateway, net->own, net->prefix))
		return NULL;
	return "gateway is not in the network of ip: see --ip and --gateway";
}

/* config_load() checks the addresses against the interface. */
static enum config_result
check_shared(const struct config *config, char *error)
{
	const struct network *of = config->networks.of;
	if (!address_is_none(of[ADDRESS_IPV4].gateway) ||
	    !address_is_none(of[ADDRESS_IPV6].gateway))
		return config_bad(error,
				  "with interface, the kernel's routes apply: remove gateway");
	if (config->vlan != 0)
		return config_bad(error,
				  "with interface, name the kernel's VLAN interface, such as "
				  "eth0.100, and remove vlan");
	if (config->device[0] != '\0')
		return config_bad(error, "interface and device both select the port: remove one");
	return CONFIG_OK;
}

enum config_result
config_check_networks(const struct config *config, char *error)
{
	if (config->interface[0] != '\0')
		return check_shared(config, error);
	if (config_is_portless(config) && (config->device[0] != '\0' || config->vlan != 0))
		return config_bad(error, "ip is missing, which device and vlan need: set the "
					 "node's IP address, e.g. --ip 10.77.0.2/24");
	for (unsigned family = 0; family < ADDRESS_FAMILIES; family++) {
		const char *fault = gateway_fault(&config->networks.of[family], family);
		if (fault != NULL)
			return config_bad(error, fault);
	}
	return CONFIG_OK;
}
