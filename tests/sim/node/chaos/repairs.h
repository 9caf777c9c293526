/* tests/sim/node/chaos/repairs.h - what the manual tells an operator to do. Each repair counts as
 * an excuse. */
#pragma once
#include "tests/sim/node/chaos/run.h"

/* Those of this round. */
extern struct repairs {
	unsigned emptied;        /* nodes whose data files were removed */
	unsigned vouched;        /* nodes of shards that had a census or a takeover */
	unsigned dropped[SLOTS]; /* nodes whose keys were deleted, because the owner had them too */
} repairs;

/* The node does not start with its damaged files. */
void repairs_remove_files(unsigned node);
/* These return whether there was anything to repair. The first is redis-cli --cluster fix. */
bool repairs_close_slots(void);
bool repairs_start_shards(void);
/* Returns the nodes that have kept their data, in memory or by appendfsync always. */
unsigned repairs_intact_nodes(void);
/* Undoes the changes of settings. */
void repairs_end(void);
