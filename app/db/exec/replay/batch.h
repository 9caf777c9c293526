/* app/db/exec/replay/batch.h - commands of our primary that all data lcores apply together.
 *
 *     batch_begin()      the applier's lcore locks the slots of the planned commands (plan.h),
 *                        hands the locks over, and sorts the commands into shares by their slots
 *     batch_run_share()  any lcore takes a share with its locks, runs it in the stream's order,
 *                        and unlocks
 *     batch_end()        when all shares are done, the applier counts the commands as used
 *
 * - All slots are locked before the first call runs. So a client finds each slot either locked or
 *   as it is after the batch, and never sees a later write without an earlier one. Nor does it see
 *   a part of a transaction, whose commands may therefore run in different shares.
 * - A share waits for nothing, and belongs to no lcore until one begins it. An lcore that sleeps
 *   or is busy therefore delays no batch.
 * - Rule "Short batches". The size of a batch follows the time that the last one took, so that
 *   its slots stay locked for only a few turns (turn.h). If a slow command has used up the time of
 *   a job, the lcore hands the rest of its share over again, and can end its turn.
 * - Rule "Ordered share". One share has all commands on the slots that cannot run apart: those of a
 *   command with keys in several slots, and those that clients listen to. A client listens if it
 *   waits for a key or watches it, or has subscribed. The other shares then begin after this one,
 *   so that no client reads a later write before it has been told of an earlier one.
 * - There are no batches for MONITOR, subscribers to keyspace events and clients that track keys,
 *   since they would see the order of all calls.
 * - A batch has LOCK_ANY_KEY, so no script stops the lcores in the middle of it, and DBSIZE and
 *   SCAN wait for it. The actor of a barrier has to end it first.
 * - A failure is reported by batch_end(), when the calls behind it have run too. So there are no
 *   batches while memory is short.
 */
#pragma once
#include <stdatomic.h>

#include "app/db/exec/replay/applier.h"
#include "app/db/exec/replay/plan.h"
#include "proto/base/prefetch.h"

#define BATCH_RANGES  32u /* of slots; a share has several, and the number of its middle one */
#define BATCH_ORDERED BATCH_RANGES /* the number of the ordered share */
#define BATCH_SHARES  (BATCH_RANGES + 1)

struct batch_call {
	uint32_t offset, size; /* of the command, in batch.bytes */
	uint16_t slot, db;
	uint16_t step; /* its place in the stream */
	uint16_t unit; /* the step at which its transaction begins, or its own */
};

struct batch_failure {
	const char *error; /* resp_writer.error; NULL: the call has not failed */
	const struct batch_call *call;
	uint8_t reply[APPLIER_TEXT_MAX];
};

struct batch { /* all zero: there is none */
	/* Idle lcores poll the first counter, so each has a cache line. */
	_Atomic uint64_t unclaimed; /* a bit for each share */
	uint8_t unclaimed_padding[CACHE_LINE];
	_Atomic uint32_t unfinished; /* shares, and 1 for LOCK_ANY_KEY */
	_Atomic uint32_t failed;     /* calls */
	_Atomic uint64_t ticks;      /* that the shares have taken */
	uint8_t unfinished_padding[CACHE_LINE];
	/* The rest is written by the applier's lcore, except by a share for its own calls. */
	uint32_t steps; /* 0: there is no batch */
	uint32_t weight, weight_max;
	_Atomic uint64_t commands; /* that have run outside ordered shares; any lcore may read it */
	uint64_t later;            /* the shares that begin after the ordered one */
	const struct session *session;
	const char *last_command;
	struct span bytes;
	uint16_t db;                       /* that is selected after the last command */
	uint16_t firsts[BATCH_SHARES + 1]; /* where each share begins in calls */
	uint16_t nexts[BATCH_SHARES];      /* where it goes on */
	uint32_t ordered_count;
	uint16_t ordered_slots[PLAN_WEIGHT_MAX]; /* those of the ordered share; they may repeat */
	uint64_t is_ordered[SLOT_COUNT / 64];    /* a bit for each of them, during batch_begin() */
	struct batch_call calls[PLAN_STEPS_MAX];
	struct batch_failure failures[PLAN_STEPS_MAX]; /* by step */
};

/* Moves planned commands into a batch, and returns 0. Their bytes must stay in the reader until
 * batch_end(). The applier may parse meanwhile, but not run. If there can be no batch now, it
 * returns how many of the planned commands the applier has to run itself. */
uint32_t batch_begin(struct batch *b, struct applier *a, struct reader *r);
/* Runs one share on the caller's server, which holds no lock. Returns false if none is left now.
 * Each lcore prefers its own part of the slots, whose keys are then in its cache. */
bool batch_run_share(struct batch *b, struct server *server);
/* Ends a batch that is done. Returns false if a failure was not forgiven: the reader has then used
 * the commands before that one. */
bool batch_end(struct batch *b, struct applier *a, struct reader *r);

static inline bool
batch_is_open(const struct batch *b) /* for the applier's lcore, or the actor */
{
	return b->steps > 0;
}

static inline uint32_t
batch_shares_left(const struct batch *b) /* that an lcore could begin now */
{
	return (uint32_t)__builtin_popcountll(atomic_load(&b->unclaimed));
}

static inline uint32_t
batch_shares_unfinished(const struct batch *b)
{
	uint32_t unfinished = atomic_load(&b->unfinished);
	return unfinished > 0 ? unfinished - 1 : 0;
}

static inline bool
batch_is_done(const struct batch *b)
{
	return atomic_load(&b->unfinished) == 0;
}
