/* app/data/stream/role_change.h - a change of role, as one event.
 *
 *     the cluster, or REPLICAOF --repl_facts_ask_role()--> data lcore 1 applies it in one barrier
 *
 * A change replaces one that has not been applied yet. So what must not be lost is counted: each
 * change begins as a copy of the last one, and a count that has grown calls for its action.
 */
#pragma once
#include <stdint.h>

#include "cluster/election/history_stamp.h"
#include "proto/bus/msg.h"

#define ROLE_HOST_MAX 256

struct role_change {
	alignas(uint64_t) uint32_t number; /* from 1 */
	uint32_t promotions;               /* a new history begins */
	uint32_t shard_moves;              /* our keys are not of the new primary's history */
	uint32_t resets;            /* all keys are deleted, as for CLUSTER RESET of a replica */
	struct history_stamp stamp; /* for the ids that a cluster primary draws */
	bool is_replica;
	/* These describe a replica's primary. */
	uint16_t port;
	char host[ROLE_HOST_MAX]; /* a name or an address; empty: not known yet */
	struct node_id id;        /* in cluster mode */
};
