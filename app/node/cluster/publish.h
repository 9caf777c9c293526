/* app/node/cluster/publish.h - writes the cluster's view to the slot table that data lcores read
 * (app/db/store/slot_table.h).
 *
 * A slot is LOCAL or MIGRATING only if slots_served_here() says so. A slot that we have won but not
 * yet saved to disk keeps its old word: an importing node goes on importing, and a replica goes on
 * redirecting to its primary, unless that has failed. Without a previous owner it is UNOWNED.
 */
#pragma once
#include "proto/bus/msg.h"

struct cluster;
struct config;
struct slot_table;

struct published { /* what the table's words rest on; all zero for a new table */
	struct slot_bitmap served;
	uint32_t closing_slot, primary;
	bool is_primary;
};

/* Writes the addresses of all nodes. It comes before publish_slots(), unless only slots have
 * changed. Only the control lcore may call either. */
void publish_endpoints(struct slot_table *t, const struct cluster *c, const struct config *config);
/* Writes the mode, and the words that have changed. Returns true if data lcores may no longer serve
 * something that they served until now. A quiesce request must then pass before other nodes learn
 * of the change. */
bool publish_slots(struct published *p, struct slot_table *t, struct cluster *c,
		   const struct config *config);
/* False: CONFIG SET has changed a directive that the slot table contains, so publish again. */
bool publish_follows_config(const struct slot_table *t, const struct config *config);
