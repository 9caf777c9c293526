/* cluster/sync/sync_switch.h - sync-replication is turned on and off at run time (RULES.md
 * "Switching the mode").
 *
 * The directive is only a wish. A primary follows it when its replicas agree, so it does not matter
 * in which order the nodes of a shard are configured:
 *
 *     on:   each replica at once --> the primary, when none of them could take over unasked
 *     off:  the primary, when no replica that is up wishes to stay --> each replica
 */
#pragma once

struct cluster;
struct effects;

/* Returns whether we are a replica whose primary was outside the mode when it was last heard. */
bool sync_switch_primary_is_off(const struct cluster *c);
/* Changes consent.on if that is due. Call it before recovery_run(). */
void sync_switch_run(struct cluster *c, struct effects *out);
