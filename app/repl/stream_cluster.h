/* app/repl/stream_cluster.h - CLUSTER commands in a replication stream.
 *
 *     CLUSTER FLUSHSLOT, TRIMSLOTS    delete the keys of slots
 *     CLUSTER SETSLOT, FAILOVER       go to the control lcore
 *     CLUSTER SYNCSLOTS               marks the slots of an atomic migration (Valkey 9, Redis 8.4)
 *
 * A replica holds the keys of an atomic migration before its shard owns their slots, and after it
 * has given them away. If it is promoted in between, nobody else will delete those keys. They would
 * come back when the slot does, so it deletes them itself. Keys that MIGRATE has brought stay,
 * because they exist nowhere else.
 *
 * All functions run inside a barrier, unless they say otherwise.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#include "proto/base/limits.h"
#include "proto/base/span.h"

#define MOVING_JOBS_MAX     32u /* imports of Valkey whose names are kept */
#define MOVING_JOB_NAME_LEN 40u

struct call;
struct repl;
struct repl_lcore;
struct resp_writer;

struct moving_slots { /* all zero: no slot is moving */
	/* By slot: 0, the number of its job from 1, or UINT8_MAX for a job without a name. */
	uint8_t job_of[SLOT_COUNT];
	char names[MOVING_JOBS_MAX][MOVING_JOB_NAME_LEN]; /* a free one begins with a zero */
};

/* Runs such a command of our primary. w gets an error if it is unknown or malformed. */
void stream_cluster_call(struct repl_lcore *l, const struct call *call, struct resp_writer *w);
/* Marks slots as being imported by the named job of Valkey. This is rdb_keys.slot_import. */
void stream_cluster_import(void *moving_slots, struct span name, uint16_t first, uint16_t last);
/* Notes which node of the slot table is our primary. Data lcore 1 of a replica calls it each turn;
 * it needs no barrier. */
void stream_cluster_note_primary(struct repl *repl);
/* After a promotion: deletes the keys of moving slots that are not ours, and ends their jobs at our
 * replicas. */
void stream_cluster_promoted(struct repl_lcore *l);
/* These return whether an online replica understands CLUSTER SETSLOT, and whether such a replica
 * has yet to acknowledge offset. Any lcore may call them. */
bool repl_setslot_is_understood(const struct repl *repl);
bool repl_setslot_is_awaited(const struct repl *repl, uint64_t offset);
/* Appends a CLUSTER SETSLOT of this primary to the stream, if an online replica understands it and
 * writes are not paused. Returns whether it has. It needs no barrier. */
bool repl_feed_setslot(struct repl_lcore *l, const struct span *argv, uint32_t argc);
