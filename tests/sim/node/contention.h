/* tests/sim/node/contention.h - clients on all lcores of a primary use the same few slots at once,
 * while lcores stall with their locks (interleave.h).
 *
 * C1  No write is lost or applied twice, and the replica ends equal to its primary, although the
 *     order of APPEND and LPUSH from different lcores shows in the values.
 * C2  Transfers by EXEC and by scripts keep the sum of the accounts under MGET, at the replica too.
 * C3  A pipeline's later write is never seen without its earlier one, at the replica too.
 * C4  A pushed element is popped exactly once, by blocking and other commands.
 * C5  A transaction that increments a watched key runs only if the key has not changed.
 * C6  A snapshot that is made meanwhile, plus the stream, gives the primary's data.
 * C7  Every command is answered, and the clients of a node with several lcores do find slots busy.
 */
#pragma once

struct pair;
struct world;

/* A fault for nemesis.c: one round of contention in a shard. It checks C1 to C5. */
void contention_strike(struct world *w, const struct pair *pair);
/* Runs several rounds on two booted hosts without a cluster, where a command may have keys in
 * several slots. Host 1 becomes the replica, and is restarted or disconnected in some rounds. */
void contention_tell(struct world *w);
