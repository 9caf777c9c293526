/* cluster/sync_facts.h - what the gate of sync-replication (consent.h) and the node's replication
 * tell each other. Both are states, not events: each side acts on the latest one that it has.
 *
 *     gate --struct sync_orders--> replication --struct sync_report--> gate
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#include "proto/bus/msg.h"

#define SYNC_SET_MAX      2
#define SYNC_LEASE_MS_MAX 2000

struct sync_set {
	uint32_t count;
	struct node_id ids[SYNC_SET_MAX];
};

/* How much of its shard's history a node has: first by the epoch of its last record, then by its
 * offset. A primary has all of its own epoch, whatever it appends later. */
#define SYNC_OFFSET_ALL UINT64_MAX
struct sync_position {
	uint64_t epoch, offset;
};

struct sync_orders {
	/* This grows when the gate needs a position or a set that no longer changes. */
	uint64_t number;
	uint64_t floor;         /* take nothing from a primary whose epoch is below this */
	uint64_t promise;       /* it is on disk; take nothing from a primary of a greater epoch */
	uint64_t epoch;         /* with leads: our config epoch, which is on disk */
	uint64_t fresh_starts;  /* when this grows, go on with our data and an empty set */
	struct node_id primary; /* the node that we follow; all zero: none */
	bool leads;
	bool asks;           /* we ask for consent, so the set must not change */
	bool gives_up_lease; /* for a manual failover */
	bool has_outsider;   /* a replica of ours could win an election without consent */
};

struct sync_report {
	uint64_t obeyed; /* the number of the orders that are carried out */
	/* The offset is that of the last record, or of the moment at which orders were obeyed. */
	struct sync_position position;
	uint64_t lease_until_ms; /* a replica: until then its primary may answer reads */
	uint64_t offered_epoch;  /* a replica: that of the primary that it would follow */
	uint64_t outbid_by;      /* a primary: the greatest promise that a replica has named */
	struct sync_set
		deciders; /* one of these must consent to a new epoch of ours, if any exist */
	bool is_current;  /* false: replication is changing its role, and the rest means nothing */
	bool whole;
	bool may_stand;   /* we are in the set of our last record, or were its primary */
	bool unguarded;   /* we follow a primary that is not in the mode */
	bool holds_lease; /* a primary: its last record asks for a lease */
};

/* What a whole node leaves in nodes.conf when it ends in order. If its next start loads exactly
 * this history, it has lost nothing (S8). */
struct sync_note {
	bool exists;
	struct node_id history; /* the replication id */
	uint64_t offset;
	uint64_t epoch; /* of the last record */
	struct sync_set set;
};

static inline bool
sync_set_has(const struct sync_set *set, const struct node_id *id)
{
	for (uint32_t i = 0; i < set->count; i++)
		if (node_id_equal(&set->ids[i], id))
			return true;
	return false;
}

static inline struct sync_set
sync_set_without(const struct sync_set *set, const struct node_id *id)
{
	struct sync_set rest = {0};
	for (uint32_t i = 0; i < set->count; i++)
		if (!node_id_equal(&set->ids[i], id))
			rest.ids[rest.count++] = set->ids[i];
	return rest;
}

/* Returns the length of a lease, L, for this cluster-node-timeout. cluster-shard-timeout may
 * shorten it. */
static inline uint64_t
sync_lease_ms(uint64_t node_timeout_ms)
{
	uint64_t half_ms = (node_timeout_ms + 1) / 2;
	return half_ms < SYNC_LEASE_MS_MAX ? half_ms : SYNC_LEASE_MS_MAX;
}
