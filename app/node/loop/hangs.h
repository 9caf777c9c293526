/* app/node/loop/hangs.h - makes a node whose service waits for a hung thread look like a Redis
 * server whose only thread hangs, so that it is replaced in the same way.
 *
 * - A primary in a cluster falls silent, as it does for a stalled data lcore. A replica waits for
 *   half of cluster-node-timeout first, so that a slow disk does not keep it from being elected.
 * - Before the node can have been replaced, replies to writes and to PING are held, and the lease
 *   of sync-replication is no longer renewed. If it then becomes a replica, those clients are
 *   reset.
 * - All of this ends with the thread's next step, so a slow disk causes no failover.
 * - Each data lcore decides by itself, because the control lcore may hang too: it writes the log,
 *   which is often on the same disk.
 *
 * Threads for which no reply waits are not watched: those for BGSAVE and full syncs, the log, the
 * resolver, the port's monitor and the keeper.
 */
#pragma once
#include <stdint.h>

#include "app/sys/threads/activity.h"

struct data_lcore;
struct local_node;

struct hangs { /* the node's; all zero at first */
	struct activity control;
	const char *logged; /* the hang whose end has not been logged yet */
};

struct hang_watch { /* a data lcore's */
	uint64_t at_us;
	bool was_primary;
};

/* The control lcore calls this at the beginning of each turn. */
void hangs_turn(struct local_node *node, uint64_t now_us);
/* A data lcore calls this at the beginning of a turn, from hang_watch.at_us on. */
void hangs_watch(struct data_lcore *d, uint64_t now_us);
