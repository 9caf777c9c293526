/* cluster/sync/outsider.h - replicas without sync-replication in a shard that has it (RULES.md
 * "Outsiders").
 *
 * An outsider asks nobody for consent, so it could take over without acknowledged writes. The usual
 * one is a stock primary that has given us its last slot.
 *
 * - Rule "No sync for an outsider". Its PSYNC is refused
 * (app/data/repl/synchronous/sync_refusal.c). A former
 *   primary that has never been synced counts its data as too old, and does not stand unless
 *   cluster-replica-validity-factor is 0.
 * - Rule "No writes past an outsider". Writes are refused while an outsider may have our data, so
 *   that it misses none. One that has none of it would lose all keys by a takeover, and refusing
 *   writes would not prevent that.
 * - Rule "No vote for an outsider". A voter denies an outsider its vote while the shard has another
 *   replica, except in a manual failover.
 */
#pragma once
#include <stdint.h>

struct cluster;
struct effects;

struct outsider {
	uint32_t node; /* a replica of ours, and one with our data if there is any; 0: none */
	bool has_data;
};

/* Updates c->outsider, and traces a change. */
void outsider_run(struct cluster *c, struct effects *out);
/* Returns whether node, a replica whose primary is known, is denied our vote as an outsider. */
bool outsider_is_barred(const struct cluster *c, uint32_t node);
