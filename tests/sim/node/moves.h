/* tests/sim/node/moves.h - atomic slot migrations between three shards with appendonly, by the
 * protocols of Valkey and Redis, with one fault at some state of each.
 *
 * The clients of ledger.h work in the moving slots. After each migration:
 *
 * M1  L1 and L2 hold: no key or acknowledged write is lost, and no deleted key is back.
 * M2  The primaries have no other keys, and each replica has the keys of its primary.
 * M3  No job is left running and no slot open, and a job without a fault has moved its slots.
 *
 * The faults are those for which the manual promises this. With sync-replication, nodes also lose
 * power, are cut off, and are replaced by their replicas. Without it, a primary that crashes keeps
 * its role and returns before the source's pause ends; it loses power only with appendfsync always.
 */
#pragma once

struct world;

/* The world has the hosts of a cluster, which have not been booted. */
void moves_tell(struct world *w);
