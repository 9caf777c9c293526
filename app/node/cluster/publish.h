/* app/node/cluster/publish.h - writes the cluster's view to the slot table that data lcores read
 * (app/db/store/slot_table.h).
 *
 * A slot is LOCAL or MIGRATING only if slots_served_here() says so. A slot that we have won but not
 * yet saved to disk keeps its old word: an importing node goes on importing, and a replica goes on
 * redirecting to its primary, unless that has failed. Without a previous owner it is UNOWNED.
 */
#pragma once

struct cluster;
struct config;
struct slot_table;

/* Returns true if data lcores may no longer serve something that they served until now. A quiesce
 * request must then pass before other nodes learn of the change. Only the control lcore may call
 * it. */
bool publish_slots(struct slot_table *t, const struct cluster *c, const struct config *config);
/* False: CONFIG SET has changed a directive that the slot table contains, so publish again. */
bool publish_follows_config(const struct slot_table *t, const struct config *config);
