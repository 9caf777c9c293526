/* cluster/membership/migrate.h - a spare replica moves to a primary that has none (RULES.md
 * "Replica migration").
 *
 * Each replica decides alone, by the same rule. Among the replicas of the primaries with the most
 * healthy replicas, the one with the smallest id moves. Its primary must have more healthy replicas
 * than cluster-migration-barrier, and the orphan must have had none for MIGRATE_DELAY_MS.
 * Zones count before ids: both shards should end up with a copy outside their primary's zone.
 */
#pragma once
#include <stdint.h>

struct cluster;
struct effects;

#define MIGRATE_DELAY_MS 5000
#define MIGRATE_HEARD_MS 1000 /* a replica with data must have heard its primary so recently */

enum migrate_refusal {
	MIGRATE_ALLOWED,
	MIGRATE_SWITCHED_OFF,
	MIGRATE_NOT_A_REPLICA,
	MIGRATE_CLUSTER_FAILS,
	MIGRATE_BARRIER, /* our primary would keep too few */
	MIGRATE_NO_ORPHAN,
	MIGRATE_NOT_RICHEST, /* another primary has more replicas, or none has two */
	MIGRATE_ANOTHER_GOES,
	MIGRATE_TOO_SOON,
	MIGRATE_IN_SET,         /* sync-replication: only spares move */
	MIGRATE_PRIMARY_SILENT, /* ours may be the last copy of the shard */
};

/* Counts replicas and notes since when a primary is an orphan; part of a tick. */
void migrate_count(struct cluster *c);
/* Decides whether we migrate, by the counts of the last migrate_count(). With MIGRATE_ALLOWED,
 * *orphan is the primary to follow. */
enum migrate_refusal migrate_decide(const struct cluster *c, uint32_t *orphan);
/* Makes us a replica of the orphan if migrate_decide() allows it. */
void migrate_run(struct cluster *c, struct effects *out);
