/* app/db/exec/replay/batch.h - commands of our primary that all data lcores apply together.
 *
 *     batch_begin()      the applier's lcore locks the slots of the next calls, hands the locks
 *                        over, and sorts the calls into shares by their slots
 *     batch_run_share()  any lcore takes a share with its locks, runs it in the stream's order,
 *                        and unlocks
 *     batch_end()        when all shares are done, the applier counts the commands as used
 *
 * - All slots are locked before the first call runs. So a client finds each slot either locked or
 *   as it is after the batch, and never sees a later write without an earlier one.
 * - A share waits for nothing, and belongs to no lcore until one begins it. An lcore that sleeps
 *   or is busy therefore delays no batch.
 * - Rule "Short batches". A batch has only short writes of one slot, outside transactions. Its size
 *   follows the time that the last one took, so that clients wait for a fraction of a millisecond.
 * - Whoever would see the order of the calls gets them from the applier, one by one: MONITOR,
 *   subscribers to keyspace events, clients that track keys, and those that wait for a key of
 *   the slot. A cache could otherwise keep an old value after its client has read a later write.
 * - A batch has LOCK_ANY_KEY, so no script stops the lcores in the middle of it, and DBSIZE and
 *   SCAN wait for it. The actor of a barrier has to end it first.
 * - A failure is reported by batch_end(), when the calls behind it have run too. So there are no
 *   batches while memory is short.
 */
#pragma once
#include <stdatomic.h>

#include "app/db/exec/replay/applier.h"
#include "proto/base/prefetch.h"

#define BATCH_CALLS_MAX  256u
#define BATCH_WEIGHT_MIN 96u /* a call weighs its arguments, and 1 for each 256 bytes */
#define BATCH_WEIGHT_MAX 1024u
#define BATCH_RANGES     32u /* of slots; a share has several, and the number of its middle one */

struct batch_failure {
	const char *error; /* resp_writer.error; NULL: the call has not failed */
	uint8_t reply[APPLIER_TEXT_MAX];
};

struct batch { /* all zero: there is none */
	/* Idle lcores poll the first counter, so each has a cache line. */
	_Atomic uint32_t unclaimed; /* a bit for each share */
	uint8_t unclaimed_padding[CACHE_LINE];
	_Atomic uint32_t unfinished; /* shares, and 1 for LOCK_ANY_KEY */
	_Atomic uint32_t failed;     /* calls */
	_Atomic uint64_t ticks;      /* that the shares have taken */
	uint8_t unfinished_padding[CACHE_LINE];
	/* The rest is written by the applier's lcore, except by a share for its own calls. */
	uint32_t count; /* of the calls; 0: there is no batch */
	uint32_t weight, weight_max;
	_Atomic uint64_t commands; /* of all that have ended; any lcore may read it */
	const struct session *session;
	const char *last_command;
	uint16_t db;
	uint16_t firsts[BATCH_RANGES + 1];   /* where each share begins in calls */
	uint16_t positions[BATCH_CALLS_MAX]; /* in calls, in the order of the stream */
	uint32_t sizes[BATCH_CALLS_MAX];     /* of the commands, in that order */
	struct call calls[BATCH_CALLS_MAX];
	struct span args[BATCH_WEIGHT_MAX];
	struct batch_failure failures[BATCH_CALLS_MAX];
};

/* Moves the applier's next calls into a batch, unless too few of them qualify. Their bytes must
 * stay in the reader until batch_end(). The applier may parse meanwhile, but not run. */
bool batch_begin(struct batch *b, struct applier *a, struct server *server);
/* Runs one share on the caller's server, which holds no lock. Returns false if none is left. Each
 * lcore prefers its own part of the slots, whose keys are then in its cache. */
bool batch_run_share(struct batch *b, struct server *server);
/* Ends a batch that is done. Returns false if a failure was not forgiven: the reader has then used
 * the commands before that one. */
bool batch_end(struct batch *b, struct applier *a, struct reader *r);

static inline bool
batch_is_open(const struct batch *b) /* for the applier's lcore, or the actor */
{
	return b->count > 0;
}

static inline uint32_t
batch_shares_left(const struct batch *b) /* that no lcore has begun */
{
	return (uint32_t)__builtin_popcount(atomic_load(&b->unclaimed));
}

static inline bool
batch_is_done(const struct batch *b)
{
	return atomic_load(&b->unfinished) == 0;
}
