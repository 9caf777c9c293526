/* app/db/config/ports.c - with tls-cluster, tls-port takes the place of port in the cluster. */
#include "app/db/config/ports.h"

#include <stdcountof.h>

#define LCORES_MAX 15
/* Ports above 57343 are source ports of the bus. */
#define LCORE_PORT_MAX (57343 - LCORES_MAX + 1)

uint16_t
config_main_port(const struct config *config)
{
	return config->port != 0 ? config->port : config->tls_port;
}

uint16_t
config_replica_port(const struct config *config)
{
	return config->tls_replication && config->tls_port != 0 ? config->tls_port : config->port;
}

uint16_t
config_cluster_client_port(const struct config *config)
{
	return config->tls_cluster ? config->tls_port : config->port;
}

uint16_t
config_bus_port(const struct config *config)
{
	if (!config->cluster_enabled)
		return 0;
	if (config->cluster_port != 0)
		return config->cluster_port;
	return (uint16_t)(config_cluster_client_port(config) + CONFIG_BUS_PORT_OFFSET);
}

static int64_t
wanted_sentinel_port(const struct config *config)
{
	if (!replica_set_exists(&config->replica_set))
		return 0;
	return config->sentinel_port >= 0
		       ? config->sentinel_port
		       : config_cluster_client_port(config) + CONFIG_SENTINEL_PORT_OFFSET;
}

uint16_t
config_sentinel_port(const struct config *config)
{
	return (uint16_t)wanted_sentinel_port(config);
}

void
config_listening_ports(const struct config *config, uint16_t bus_port, uint16_t sentinel_port,
		       unsigned data_lcores, uint16_t ports[CONFIG_PORTS_MAX])
{
	const uint16_t single[] = {config->port, config->tls_port, bus_port, sentinel_port};
	for (size_t i = 0; i < countof(single); i++)
		if (single[i] != 0)
			*ports++ = single[i];
	for (unsigned i = 0; config->lcore_port != 0 && i < data_lcores && i < LCORES_MAX; i++)
		*ports++ = (uint16_t)(config->lcore_port + i);
	*ports = 0;
}

bool
config_is_portless(const struct config *config)
{
	return config->interface[0] == '\0' && address_is_none(networks_main(&config->networks));
}

bool
config_uses_kernel(const struct config *config)
{
	return config->interface[0] != '\0' || config_is_portless(config);
}

bool
config_uses_tls(const struct config *config)
{
	return config->tls_port != 0 || config->tls_replication || config->tls_cluster;
}

static const char *
refuse_lcore_ports(const struct config *config, uint16_t bus_port)
{
	uint16_t first = config->lcore_port, last = (uint16_t)(first + LCORES_MAX - 1);
	if (first == 0)
		return NULL;
	if (!config->cluster_enabled)
		return "lcore-ports requires cluster mode: remove it, or set cluster-enabled yes";
	if (config->tls_port != 0)
		return "lcore-ports does not support TLS: remove it, or use tls-port 0";
	if (first > LCORE_PORT_MAX || (config->port >= first && config->port <= last) ||
	    (bus_port >= first && bus_port <= last))
		return "lcore-ports needs 15 consecutive ports up to 57343 that exclude port and "
		       "cluster-port: choose another first port";
	return NULL;
}

const char *
config_refuse_ports(const struct config *config, uint16_t bus_port)
{
	if (config->port != 0 && config->port == config->tls_port)
		return "port and tls-port are the same: change one, or use port 0 for TLS only";
	if (config->cluster_enabled && config_cluster_client_port(config) == 0)
		return config->tls_cluster
			       ? "tls-cluster needs a TLS port for clients: set tls-port"
			       : "a cluster node with port 0 needs tls-cluster yes and a tls-port";
	if (bus_port != 0 && (bus_port == config->port || bus_port == config->tls_port))
		return "the cluster bus needs a port of its own: change port, tls-port or "
		       "cluster-port";
	return refuse_lcore_ports(config, bus_port);
}

static const char *
refuse_sentinel_port(const struct config *config)
{
	int64_t port = wanted_sentinel_port(config);
	if (config->sentinel_port > 0 && port == 0)
		return "sentinel-port needs replica-set: add that line, or remove sentinel-port";
	if (port > UINT16_MAX)
		return "the sentinel port is port + 20000: use a port up to 45535, or set "
		       "sentinel-port";
	if (port != 0 &&
	    (port == config->port || port == config->tls_port || port == config_bus_port(config)))
		return "the sentinel port must differ from port, tls-port and cluster-port: set "
		       "sentinel-port";
	return NULL;
}

const char *
config_refuse_ports_at_start(const struct config *config)
{
	if (config_main_port(config) == 0 && config->unixsocket[0] == '\0')
		return "Configured to not listen anywhere: set port, tls-port or unixsocket";
	if (config->cluster_enabled && config->cluster_port == 0 &&
	    config_cluster_client_port(config) > UINT16_MAX - CONFIG_BUS_PORT_OFFSET)
		return "the cluster bus uses port + 10000: use a port up to 55535, or set "
		       "cluster-port";
	const char *why = config_refuse_ports(config, config_bus_port(config));
	return why != NULL ? why : refuse_sentinel_port(config);
}
