/* cluster/election/electorate.h - the voters as a candidate sees them, and how it can best ask
 * them.
 *
 * Voters are of three kinds. Ours give a vote in any epoch in which they have not voted yet
 * (ballot.h). Valkey's vote only in the greatest epoch that they know.
 * Redis's also refuse a shard for two node timeouts after a vote for it, so split votes lock it.
 */
#pragma once
#include <stdint.h>

#include "cluster/cluster.h"

/* This has a bit for each index in the view. */
struct voter_set {
	uint32_t count;
	uint64_t bits[CLUSTER_NODES_MAX / 64];
};

bool voter_set_has(const struct voter_set *votes, uint32_t voter);
/* The voter must not be in the set yet. */
void voter_set_add(struct voter_set *votes, uint32_t voter);
/* Removes the vote of a node that leaves the view. */
void voter_set_drop(struct voter_set *votes, uint32_t voter);

/* Returns whether we have links with enough voters. Our primary counts if it has paused for us. */
bool electorate_is_reachable(const struct cluster *c);
/* Returns whether our votes and the late ones that we may still get are enough. */
bool electorate_can_elect_late(const struct cluster *c);
/* Returns whether the node is of a version whose voters refuse a shard for 2T after a vote. */
bool electorate_locks(const struct cluster *c, uint32_t node);
/* If we need voters that lock, returns the one that all candidates ask first; else NODE_NONE. */
uint32_t electorate_first_voter(const struct cluster *c);
/* Returns whether all voters but this one and our primary have answered a PING since then. */
bool electorate_has_answered(const struct cluster *c, uint32_t except, uint64_t since_ms);
/* Returns the next epoch that belongs to our shard (RULES.md "Epochs of a shard"). */
uint64_t electorate_shard_epoch(const struct cluster *c);
