/* cluster/detection/sync_silence.h - what sync-replication changes for a replica that misses its
 * primary's beats (RULES.md "Silence in a synchronous shard" and "Wait for a syncing replica").
 *
 * Consent keeps such a shard's writes, whoever stands and whenever. So a silence needs no quorum of
 * voters. One confirmation is enough, from the node whose help the replica needs to take over.
 * tests/model/silence.pml has the model of these rules.
 */
#pragma once
#include <stdint.h>

struct cluster;

/* A primary is given so long if its successor could not accept writes before a sync has ended. */
#define SYNC_SILENCE_WAIT_MS 2000

/* Returns the node whose confirmation is enough for this replica, which is the other member or the
 * arbiter. Returns NODE_NONE if only the voters can confirm. */
uint32_t sync_silence_confirmer(const struct cluster *c);
/* Returns whether a silence that began at since_ms is still too short for an election. */
bool sync_silence_is_too_short(const struct cluster *c, uint64_t since_ms);
