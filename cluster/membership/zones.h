/* cluster/membership/zones.h - the nodes' availability zones, and what the loss of one zone would
 * stop.
 *
 * A node tells only its own zone, in its heartbeats. nodes.conf does not keep zones. A node
 * without a known zone is in none: it is neither apart from another node, nor lost with it.
 */
#pragma once
#include <stdint.h>

#include "proto/bus/msg.h"

struct cluster;
struct effects;
struct node;

struct node_zone {
	uint64_t digest; /* of the name; 0: there is none */
	/* zones_count() sets the rest, for nodes of shards that have slots. */
	uint32_t first;  /* the first node in this zone */
	uint32_t voters; /* at that node: the voting primaries in the zone */
	/* At a primary: the replicas that could replace it, those of them that would outlast its
	 * zone, and the zone of these if they all have the same. */
	uint32_t successors, survivors;
	uint64_t survivors_digest;
};

struct zones {
	bool in_use;                         /* some node has had a zone */
	bool is_plain;                       /* Valkey can store the name of ours */
	uint32_t count;                      /* those with a node of a shard */
	uint32_t critical, dependent_shards; /* see CLUSTER INFO in the manual */
};

/* Takes over our configured zone and priority, and announces a change. */
void zones_follow_config(struct cluster *c);
void zones_on_heartbeat(struct cluster *c, uint32_t sender, const struct bus_ping *ping);
/* Returns whether our heartbeats to this node carry our zone. */
bool zones_are_sent_to(const struct cluster *c, const struct node *n);
bool zones_are_same(const struct node *a, const struct node *b);
/* Counts the view by zones; part of a tick. */
void zones_count(struct cluster *c, struct effects *out);
/* Returns the number of voting primaries in the zone of a node that has one. */
uint32_t zones_voters_beside(const struct cluster *c, const struct node *n);
