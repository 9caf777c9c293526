/* app/net/tcp/owner.h - which lcore of a node serves a frame: one pure function of
 * its addresses and ports.
 *
 *     TCP to or from the bus: local port is bus_port or    0, the control lcore
 *       at least OWNER_CONTROL_PORT; TCP to sentinel_port
 *     TCP to lcore_port + i                                data lcore 1 + i
 *     any other TCP segment                                1 + Toeplitz(4-tuple) % data_count;
 *                                                          of the hash as many bits as choose
 *                                                          an entry of the port's RSS table
 *     ICMP error                                           the owner of the flow that it quotes
 *     ARP, neighbour discovery, MLD queries                OWNER_EVERYBODY: each lcore has a cache
 *     fragments                                            1, which hands the whole packet on
 *     anything else, also malformed frames                 1, which counts and drops it
 *
 * NICs spread flows in the same way (RSS). One that accepts our key and table (app/net/port/rss.h)
 * gives each frame to its owner's queue; if not, software hands it on.
 * Any lcore may call this; there is no state but the map.
 */
#pragma once
#include <stdint.h>

#include "proto/inet/flow.h"

#define OWNER_EVERYBODY UINT32_MAX
/* Source ports from here on are the control lcore's, if there is a bus. */
#define OWNER_CONTROL_PORT 57344u

struct owner_map {
	unsigned data_count;
	uint16_t rss_table;             /* entries of the port's table; 0: it has none */
	uint16_t client_port, tls_port; /* at the start; they may be above OWNER_CONTROL_PORT */
	uint16_t lcore_port;    /* the first data lcore's, the others follow; 0: they have none */
	uint16_t bus_port;      /* 0: no cluster, nothing is control's */
	uint16_t sentinel_port; /* 0: none */
	bool kernel_connects;   /* so control needs no source ports */
};

static inline bool
owner_is_control(const struct owner_map *map, uint16_t local_port)
{
	return map->bus_port != 0 &&
	       (local_port == map->bus_port ||
		(local_port == map->sentinel_port && local_port != 0) ||
		(local_port >= OWNER_CONTROL_PORT && !map->kernel_connects &&
		 local_port != map->client_port && local_port != map->tls_port));
}

/* Returns the lcore: 0 is control, and data lcores count from 1. local is our address. */
unsigned owner_of_flow(const struct owner_map *map, const struct flow *flow, struct address local);
/* frame: Ethernet header onwards, len contiguous bytes; nothing is checked that packet_parse() will
 * check. The result may be OWNER_EVERYBODY. */
unsigned owner_of_frame(const struct owner_map *map, const uint8_t *frame, uint16_t len);
