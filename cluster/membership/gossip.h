/* cluster/membership/gossip.h - building and processing the gossip section of heartbeats (RULES.md
 * "Failure reports", "Address changes", "Learning from gossip" and "Gossip section").
 *
 * - Rule "Size of a section". A section holds max(3, N/10) random nodes, at most N-2, then every
 *   node in PFAIL. cluster-message-gossip-perc replaces the tenth.
 * - Rule "Invalid ids". A section with an invalid id is refused whole (Valkey 8.1; Redis issue
 *   12921).
 * - Rule "Only voters report". Reports count from voting primaries only (Valkey 8.0), and not from
 *   a frame that calls its sender a replica: such a frame is older than the sender's claim. Gossip
 *   from an unknown sender is ignored, except for the new nodes in a MEET.
 */
#pragma once
#include <stdint.h>

#include "cluster/effect.h"

struct cluster;

#define GOSSIP_WANTED_MIN     3
#define GOSSIP_WANTED_MAX     512 /* several sections must fit into EFFECT_GOSSIP_MAX */
#define GOSSIP_WANTED_PERCENT 10
#define GOSSIP_TRIES_FACTOR   3
/* How far a peer's clock may run ahead (RULES.md "Learning from gossip"). */
#define GOSSIP_PONG_TOLERANCE_MS 500
#define GOSSIP_PROBE_MS          500 /* see join_probe() in gossip.c */

/* Writes at most room gossip entries to at, and returns their number. receiver is NODE_NONE for a
 * broadcast. brief limits the random entries to GOSSIP_WANTED_MIN. */
uint32_t gossip_build(struct cluster *c, uint32_t receiver, bool brief, struct bus_gossip *at,
		      uint32_t room);
uint32_t gossip_room(const struct cluster *c); /* the most entries that a section needs now */
/* Returns whether every entry has a valid id (rule "Invalid ids"). */
bool gossip_is_valid(const struct bus_ping *ping);
/* Processes the gossip in a PING, PONG or MEET from a known node. */
void gossip_process(struct cluster *c, uint32_t sender, const struct bus_msg *msg,
		    struct effects *out);
/* Learns the nodes that the MEET of an unknown node names, as Valkey 8.1 does. If the handshake
 * fails they never hear of us, so they get a MEET of ours unless they connect. */
void gossip_process_meet(struct cluster *c, const struct bus_ping *ping, struct effects *out);
/* Applies the hostname, node name, secret and forgotten nodes (RULES.md "Extensions"). */
void gossip_process_extensions(struct cluster *c, uint32_t sender, const struct bus_ping *ping,
			       struct effects *out);
