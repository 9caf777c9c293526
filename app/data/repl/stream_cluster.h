/* app/data/repl/stream_cluster.h - CLUSTER commands in a replication stream.
 *
 *     CLUSTER FLUSHSLOT, TRIMSLOTS    delete the keys of slots
 *     CLUSTER SETSLOT, FAILOVER       go to the control lcore
 *     CLUSTER SYNCSLOTS               marks the slots of an atomic migration (Valkey 9, Redis 8.4)
 *
 * moving_slots.h keeps what SYNCSLOTS says. A primary announces its imports in the forms of both
 * Valkey and Redis, each of which ignores the other's.
 *
 * All functions run inside a barrier, unless they say otherwise.
 */
#pragma once
#include <stdint.h>

#include "app/data/repl/moving_slots.h"
#include "proto/base/span.h"

struct call;
struct repl;
struct repl_lcore;
struct resp_writer;

/* Runs such a command of our primary. w gets an error if it is unknown or malformed. */
void stream_cluster_call(struct repl_lcore *l, const struct call *call, struct resp_writer *w);
/* Tells our replicas of a task in Redis's form. state is as for moving_text(). */
void stream_cluster_feed_task(struct repl_lcore *l, const struct moving_task *task,
			      const char *state);
/* These tell our replicas that an import has begun, and that it has ended. The keys of a failed
 * import must be deleted before. */
void stream_cluster_feed_import(struct repl_lcore *l, const struct moving_task *task);
void stream_cluster_feed_end(struct repl_lcore *l, const struct moving_task *task, bool succeeded,
			     const char *message);
/* These return whether an online replica understands CLUSTER SETSLOT, and whether such a replica
 * has yet to acknowledge offset. Any lcore may call them. */
bool repl_setslot_is_understood(const struct repl *repl);
bool repl_setslot_is_awaited(const struct repl *repl, uint64_t offset);
/* Appends a CLUSTER SETSLOT of this primary to the stream, if an online replica understands it and
 * writes are not paused. Returns whether it has. It needs no barrier. */
bool repl_feed_setslot(struct repl_lcore *l, const struct span *argv, uint32_t argc);
