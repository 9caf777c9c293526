/* app/db/config/ports.h - the ports that follow from port, tls-port and related directives. */
#pragma once
#include "app/db/config/config_values.h"

#define CONFIG_BUS_PORT_OFFSET      10000
#define CONFIG_SENTINEL_PORT_OFFSET 20000
/* These are port, tls-port, the bus, the sentinel port, 15 lcore ports and a 0. */
#define CONFIG_PORTS_MAX 20

/* Returns the port that INFO, the log and the process title show: port, or else tls-port. */
uint16_t config_main_port(const struct config *config);
/* Returns the port that a replica reports to its primary, unless replica-announce-port is set. */
uint16_t config_replica_port(const struct config *config);
/* Returns the port for clients that other nodes are told first: tls-port with tls-cluster. */
uint16_t config_cluster_client_port(const struct config *config);
/* Returns the sentinel port for a node that starts now; 0: it has none. */
uint16_t config_sentinel_port(const struct config *config);
/* Returns the port of the cluster bus for a node that starts now; 0 outside cluster mode. */
uint16_t config_bus_port(const struct config *config);
/* Writes the ports on which a node with so many data lcores listens, and a 0 behind them. */
void config_listening_ports(const struct config *config, uint16_t bus_port, uint16_t sentinel_port,
			    unsigned data_lcores, uint16_t ports[CONFIG_PORTS_MAX]);
/* Returns whether the node has neither ip nor interface, and so serves only through the kernel. */
bool config_is_portless(const struct config *config);
/* Returns whether the kernel listens and connects: the node is portless or shares an interface. */
bool config_uses_kernel(const struct config *config);
/* Returns whether any connection uses TLS. */
bool config_uses_tls(const struct config *config);

/* These return why the ports do not fit together, or NULL. A running node keeps the bus_port that
 * it started with, and may have no port for clients. */
const char *config_refuse_ports(const struct config *config, uint16_t bus_port);
const char *config_refuse_ports_at_start(const struct config *config);
