/* app/data/persist/aof/aof_steps.h - what the append-only file does next. It is pure: it takes
 * facts, and returns a step. aof.h draws the states.
 *
 * The writer takes one order at a time. If several steps are possible, the first in enum aof_step
 * is taken:
 *
 * - A claim that no longer holds is retracted before anything else changes (aof_claim.h
 *   "Retract first").
 * - The writer leaves its old file, or learns the new id, before it begins another file.
 * - A received snapshot becomes the base in place of a rewrite.
 * - Nothing else changes the manifest while a rewrite, even a cancelled one, may still use it.
 */
#pragma once
#include <stdint.h>

enum aof_state { AOF_OFF, AOF_LOADING, AOF_WAITING, AOF_STARTING, AOF_ON };
enum aof_claim_state { AOF_CLAIM_NONE, AOF_CLAIM_MAKING, AOF_CLAIM_HELD, AOF_CLAIM_RETRACTING };

struct aof_facts {
	enum aof_state state;
	enum aof_claim_state claim;
	bool broken;        /* the stream does not continue the files, or the writer has lost it */
	bool has_error;     /* writes are refused, or are about to be */
	bool error_changed; /* the servers do not know that yet */
	bool ordering;      /* the writer has an order, or a save is moving the files aside */
	bool stop_due, relabel_due, clean_due;
	bool adopts, received_is_synced; /* the snapshot of a full sync */
	bool claim_is_wanted, claim_may_retry;
	bool rewriting, rewrite_scheduled, rewrite_may_retry;
	bool can_snapshot;
};

enum aof_step {
	AOF_STEP_NONE,
	AOF_STEP_RETRACT,  /* the claim */
	AOF_STEP_STOP,     /* end the incr file */
	AOF_STEP_RELABEL,  /* tell the writer of a new replication id */
	AOF_STEP_RECEIVED, /* begin the incr file of a received snapshot, or list both */
	AOF_STEP_CLAIM,
	AOF_STEP_CLEAN, /* delete the files that earlier rewrites have replaced */
	AOF_STEP_REWRITE,
};

/* Returns the step to take inside a barrier. */
enum aof_step aof_decide(const struct aof_facts *f);
/* Returns whether there is such a step, or a fault to deal with. */
bool aof_needs_barrier(const struct aof_facts *f);
/* The first returns whether a rewrite is wanted. The second returns whether it waits for nothing
 * but the writer and a barrier. */
bool aof_wants_rewrite(const struct aof_facts *f);
bool aof_can_rewrite(const struct aof_facts *f);
/* Returns whether the file is off and nothing is left to do. Time alone does not change that. */
bool aof_is_idle(const struct aof_facts *f);

/* The writes that one lcore has not handed to the writer yet. */
struct aof_batch {
	uint64_t until_us;         /* its end, unless it is crowded; 0: none is open */
	uint64_t crowded_until_us; /* the next burst is expected until then */
};

/* Makes the decision of aof_defer(). */
bool aof_batch_goes_on(struct aof_batch *b, unsigned frames, unsigned writers, uint64_t turn_us,
		       uint64_t now_us);
