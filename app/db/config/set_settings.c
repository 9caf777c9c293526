/* app/db/config/set_settings.c - a set is a synchronous shard in cluster mode, so the code that
 * runs the protocol reads the usual fields. */
#include "app/db/config/set_settings.h"

#include <string.h>

#include "app/db/config/ports.h"
#include "app/db/config/slot_metrics.h"
#include "proto/bus/msg.h"

bool
config_is_sharded(const struct config *config)
{
	return config->cluster_enabled && !replica_set_exists(&config->replica_set);
}

uint64_t
config_shard_wait_ms(const struct config *config)
{
	return replica_set_exists(&config->replica_set)
		       ? config->cluster_shard_timeout_ms + SET_ELECTION_MS
		       : config->cluster_node_timeout_ms;
}

struct span
config_primary_password(const struct config *config)
{
	bool is_implied = replica_set_exists(&config->replica_set) && config->masterauth.len == 0 &&
			  config->masteruser[0] == '\0';
	return config_secret_bytes(is_implied ? &config->requirepass : &config->masterauth);
}

const char *
config_announced_ip(const struct config *config)
{
	bool is_implied = replica_set_exists(&config->replica_set) &&
			  config->cluster_announce_ip[0] == '\0' &&
			  strlen(config->replica_announce_ip) < BUS_IP_LEN;
	return is_implied ? config->replica_announce_ip : config->cluster_announce_ip;
}

/* replica-announce-port stands for the port that replication uses. */
uint16_t
config_announced_port(const struct config *config, bool tls)
{
	uint16_t port = tls ? config->cluster_announce_tls_port : config->cluster_announce_port;
	bool is_implied = replica_set_exists(&config->replica_set) && port == 0 &&
			  tls == config->tls_replication;
	return is_implied ? config->replica_announce_port : port;
}

int32_t
config_priority(const struct config *config)
{
	bool in_set = replica_set_exists(&config->replica_set);
	if (in_set && config->replica_priority == 0)
		return INT32_MAX;
	return in_set && config->cluster_replica_priority == 0
		       ? (int32_t)config->replica_priority - SET_USUAL_PRIORITY
		       : (int32_t)config->cluster_replica_priority;
}

void
config_imply_set(struct config *config)
{
	bool in_set = replica_set_exists(&config->replica_set);
	if (!config_is_given(config, "cluster-enabled"))
		config->cluster_enabled = in_set;
	if (!config_is_given(config, "sync-replication"))
		config->sync_replication = in_set;
	if (!config_is_given(config, "cluster-shard-timeout"))
		config->cluster_shard_timeout_ms = in_set ? SET_SHARD_TIMEOUT_MS : 0;
}

const char *
config_refuse_set(const struct config *config)
{
	if (!replica_set_exists(&config->replica_set))
		return NULL;
	if (!config->cluster_enabled)
		return "replica-set runs the cluster protocol: remove cluster-enabled no";
	if (!config->sync_replication)
		return "replica-set replicates synchronously: remove sync-replication no";
	if (config->cluster_shard_timeout_ms == 0)
		return "replica-set needs a shard timeout: remove cluster-shard-timeout 0";
	if (config->replicaof_port != 0)
		return "replica-set elects its primary: remove replicaof";
	if (!config->replica_read_only)
		return "replica-set would lose what is written to a replica: remove "
		       "replica-read-only no";
	if (!config->sync_eligible)
		return "replica-set needs all three nodes as members: remove sync-eligible no";
	if (config->cluster_replica_no_failover == NO_FAILOVER_YES)
		return "replica-set needs all three nodes as members: use replica-priority 0 "
		       "instead of cluster-replica-no-failover yes";
	if (strlen(config->replica_announce_ip) >= BUS_IP_LEN &&
	    config->cluster_announce_ip[0] == '\0' && config->cluster_announce_hostname[0] == '\0')
		return "replica-set takes a replica-announce-ip of up to 45 characters: use "
		       "cluster-announce-hostname with cluster-preferred-endpoint-type hostname";
	if (config->lcore_port != 0)
		return "replica-set shows no slots to clients: remove lcore-ports";
	if (slot_metrics_of(config->cluster_slot_stats) != 0)
		return "replica-set shows no slots to clients: remove cluster-slot-stats-enabled";
	if (config->cluster_databases != 1)
		return "replica-set has the databases of a standalone node: use databases instead "
		       "of cluster-databases";
	return NULL;
}

/* Returns whether the address is its subnet's first, or in IPv4 its last. No host may have those
 * (RFC 1122 3.2.1.3, RFC 4291 2.6.1), unless the subnet has only two (RFC 3021, RFC 6164). */
static bool
is_reserved_in_subnet(struct address address, unsigned prefix)
{
	unsigned first = prefix + (address_is_ipv4(address) ? ADDRESS_MAPPED_BITS : 0), ones = 0;
	for (unsigned bit = first; bit < ADDRESS_BITS; bit++)
		ones += address.bytes[bit / 8] >> (7 - bit % 8) & 1;
	unsigned host_bits = ADDRESS_BITS - first;
	return host_bits > 1 && (ones == 0 || (address_is_ipv4(address) && ones == host_bits));
}

static bool
is_listed(const struct replica_set *set, struct address address)
{
	char text[ADDRESS_TEXT_MAX];
	address_text(address, text);
	for (unsigned i = 0; i < SET_MEMBERS; i++)
		if (strcmp(set->members[i].host, text) == 0)
			return true;
	return false;
}

static const char *
refuse_address(const struct config *config, struct address address)
{
	const struct network *net = &config->networks.of[address_family(address)];
	if (is_listed(&config->replica_set, address))
		return "service-address is a member's address in replica-set: choose one that no "
		       "host has";
	if (address_is_none(net->own))
		return "service-address has an IP version that the node lacks: remove that "
		       "address, or add one of its subnet to ip";
	if (address_equal(address, net->own))
		return "service-address is the node's own address: choose one that no host has";
	if (address_equal(address, net->gateway))
		return "service-address is the gateway's address: choose one that no host has";
	if (!address_same_prefix(address, net->own, net->prefix))
		return "service-address is outside the node's subnet: choose a free address in it, "
		       "or use HAProxy if the members share no subnet";
	if (is_reserved_in_subnet(address, net->prefix))
		return "service-address is the subnet's network or broadcast address: choose a "
		       "free address between them";
	return nullptr;
}

struct service_address
config_servable(const struct config *config, const struct service_address *service)
{
	struct service_address servable = {};
	for (unsigned family = 0; family < ADDRESS_FAMILIES; family++)
		if (!config_is_portless(config) && !address_is_none(service->of[family]) &&
		    refuse_address(config, service->of[family]) == nullptr)
			servable.of[family] = service->of[family];
	return servable;
}

static bool
announces_other_ip(const struct config *config)
{
	struct address address;
	return config->cluster_announce_ip[0] != '\0' &&
	       (!address_parse(span_of(config->cluster_announce_ip), &address) ||
		!address_equal(address, config->networks.of[address_family(address)].own));
}

/* The address takes the primary's place in the map, so clients must reach it as they reach that. */
static const char *
refuse_name(const struct config *config)
{
	bool has_name = config->service_name[0] != '\0';
	if (!config_is_sharded(config))
		return has_name ? "service-address needs no host name in a replica set: remove the "
				  "name"
				: nullptr;
	if (!has_name && config->cluster_announce_hostname[0] != '\0')
		return "service-address would replace cluster-announce-hostname by a bare address: "
		       "add a host name after the address";
	if (announces_other_ip(config) &&
	    (!has_name || config->cluster_preferred_endpoint_type == PREFER_IP))
		return "service-address would replace cluster-announce-ip by an address that "
		       "clients "
		       "may not reach: add a host name after the address, and set "
		       "cluster-preferred-endpoint-type hostname";
	return nullptr;
}

const char *
config_refuse_service_address(const struct config *config)
{
	const struct service_address *service = &config->service_address;
	if (!service_address_exists(service))
		return nullptr;
	if (!config->cluster_enabled)
		return "service-address needs replica-set or cluster-enabled: add one of them, or "
		       "remove service-address";
	if (config_is_portless(config))
		return "service-address cannot move between kernel sockets: set interface, e.g. "
		       "'interface eth0', or remove service-address and use HAProxy";
	const char *why = nullptr;
	for (unsigned family = 0; family < ADDRESS_FAMILIES && why == nullptr; family++)
		if (!address_is_none(service->of[family]))
			why = refuse_address(config, service->of[family]);
	return why != nullptr ? why : refuse_name(config);
}

const char *
config_refuse_set_change(const struct config *before, const struct config *after)
{
	if (strcmp(before->replica_set.name, after->replica_set.name) != 0)
		return "only the addresses of replica-set can change while the node runs";
	const char *why = config_refuse_set(after);
	return why != nullptr ? why : config_refuse_service_address(after);
}
