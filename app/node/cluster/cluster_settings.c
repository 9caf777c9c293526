/* app/node/cluster/cluster_settings.c - translates directives (RULES.md "Directives") to struct
 * cluster_config. */
#include <stdio.h>
#include <string.h>

#include "app/db/config/set_settings.h"
#include "app/node/cluster/cluster_node_state.h"
#include "proto/base/address.h"
#include "proto/base/crc64.h"

#define MANUAL_FAILOVER_TIMEOUT_MS 5000 /* as in Redis */
static_assert(REPL_FACTS_RECEIPTS_MS < MANUAL_FAILOVER_TIMEOUT_MS, "an election follows");
#define BLACKLIST_TTL_S 60

static enum endpoint_type
endpoint_type(enum preferred_endpoint preferred)
{
	if (preferred == PREFER_HOSTNAME)
		return ENDPOINT_HOSTNAME;
	return preferred == PREFER_UNKNOWN_ENDPOINT ? ENDPOINT_UNKNOWN : ENDPOINT_IP;
}

static uint16_t
announced(uint16_t port, uint16_t otherwise)
{
	return port != 0 ? port : otherwise;
}

static void
announce(const struct cluster_node_options *of, struct cluster_config *out)
{
	const struct config *config = of->config;
	uint16_t plain = announced(config_announced_port(config, false), config->port);
	uint16_t tls = announced(config_announced_port(config, true), config->tls_port);
	out->tls_bus = config->tls_cluster;
	out->port = config->tls_cluster ? tls : plain;
	out->pport = config->tls_cluster ? plain : tls;
	out->cport = announced(config->cluster_announce_bus_port, of->bus_port);
	if (config_announced_ip(config)[0] != '\0')
		snprintf(out->ip, sizeof(out->ip), "%.*s", BUS_IP_LEN - 1,
			 config_announced_ip(config));
	else if (!of->learns_address && !networks_have_both(&config->networks))
		address_text(networks_main(&config->networks), out->ip);
	snprintf(out->zone, sizeof(out->zone), "%s", config->availability_zone);
	snprintf(out->hostname, sizeof(out->hostname), "%s",
		 config->cluster_announce_hostname[0] != '\0' ? config->cluster_announce_hostname
							      : of->listed_name);
	snprintf(out->nodename, sizeof(out->nodename), "%s",
		 config->cluster_announce_human_nodename);
}

void
cluster_settings(const struct cluster_node_options *of, struct cluster_config *out)
{
	const struct config *config = of->config;
	*out = (struct cluster_config){
		.node_timeout_ms = config->cluster_node_timeout_ms,
		.replica_validity_factor = config->cluster_replica_validity_factor,
		.repl_ping_period_s = config->repl_ping_replica_period_s,
		.migration_barrier = config->cluster_migration_barrier,
		.manual_failover_timeout_ms = MANUAL_FAILOVER_TIMEOUT_MS,
		.blacklist_ttl_s = BLACKLIST_TTL_S,
		.link_sendbuf_limit = config->cluster_link_sendbuf_limit,
		.gossip_percent = config->cluster_message_gossip_perc,
		.allow_replica_migration = config->cluster_allow_replica_migration,
		.require_full_coverage = config->cluster_require_full_coverage,
		.replica_no_failover = config->cluster_replica_no_failover == NO_FAILOVER_YES,
		.no_failover_if_empty = config->cluster_replica_no_failover == NO_FAILOVER_IF_EMPTY,
		.preferred_endpoint = endpoint_type(config->cluster_preferred_endpoint_type),
		.sync_alone = config->min_sync_replicas == 0,
		.sync_needs_both = config->min_sync_replicas == SYNC_SET_MAX,
		.location = {crc64(0, config->availability_zone, strlen(config->availability_zone)),
			     of->machine},
		.priority = config_priority(config),
		.is_unlisted =
			replica_set_exists(&config->replica_set) && !config->replica_announced,
		.failback_ms = config->cluster_failback_s * UINT64_C(1000),
		.sync_replication = config->sync_replication,
		.sync_census = config->sync_census,
		.is_replica_set = replica_set_exists(&config->replica_set),
		.restart_handover =
			config->cluster_restart_handover && !atomic_load(&of->facts->files_edited),
		.fast_suspicion = config->cluster_fast_suspicion,
		.fast_election = config->cluster_fast_election,
		.self_fencing = config->cluster_self_fencing,
		.ping_interval_ms = config->cluster_ping_interval_ms,
		.quick_election = config->cluster_quick_election,
		.token = of->token,
		.service = of->service.use,
		.shard_timeout_ms = config->cluster_shard_timeout_ms,
	};
	if (config->lcore_port != 0)
		out->lcore_ports = (struct lcore_ports){config->lcore_port, of->data_lcores};
	announce(of, out);
}
