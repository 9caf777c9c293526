/* app/data/repl/synchronous/sync_info.h - a field of sync-replication in INFO that others need
 * too. */
#pragma once

struct repl_lcore;

/* Returns whether the shard is as complete as it can be, so that another node may be restarted.
 * That includes a new shard, and one of two nodes, but a replica set needs all three. Call it on
 * data lcore 1, or inside a barrier. */
bool sync_repl_is_complete(const struct repl_lcore *l);
