/* app/data/persist/aof/aof_steps.c - the decisions of the append-only file. */
#include "app/data/persist/aof/aof_steps.h"

#include "proto/base/elapsed.h"

#define DEFER_US           200u
#define DEFER_MAX_US       1000u
#define BURST_FRAMES       8u
#define GAP_MAX_US         150u
#define WRITERS_PER_GAP_US 6u

bool
aof_wants_rewrite(const struct aof_facts *f)
{
	return f->rewrite_scheduled || (f->state == AOF_WAITING && f->rewrite_may_retry);
}

bool
aof_can_rewrite(const struct aof_facts *f)
{
	return aof_wants_rewrite(f) && f->can_snapshot && !f->rewriting && !f->adopts;
}

enum aof_step
aof_decide(const struct aof_facts *f)
{
	if (f->ordering)
		return AOF_STEP_NONE;
	if (f->claim == AOF_CLAIM_HELD && f->state != AOF_LOADING && !f->claim_is_wanted)
		return AOF_STEP_RETRACT;
	if (f->stop_due)
		return AOF_STEP_STOP;
	if (f->relabel_due)
		return AOF_STEP_RELABEL;
	if (f->adopts && !f->rewriting && (f->state == AOF_WAITING || f->received_is_synced))
		return AOF_STEP_RECEIVED;
	if (f->claim == AOF_CLAIM_NONE && f->claim_is_wanted && f->claim_may_retry)
		return AOF_STEP_CLAIM;
	/* Cleaning and rewriting both write the manifest, so they must not overlap. */
	if (f->clean_due && !f->rewriting)
		return AOF_STEP_CLEAN;
	return aof_can_rewrite(f) ? AOF_STEP_REWRITE : AOF_STEP_NONE;
}

bool
aof_needs_barrier(const struct aof_facts *f)
{
	return f->broken || f->error_changed || aof_decide(f) != AOF_STEP_NONE;
}

bool
aof_is_idle(const struct aof_facts *f)
{
	bool is_busy = f->ordering || f->rewriting || f->has_error || f->claim != AOF_CLAIM_NONE;
	return f->state == AOF_OFF && !is_busy && !f->rewrite_scheduled && !aof_needs_barrier(f);
}

bool
aof_batch_goes_on(struct aof_batch *b, unsigned frames, unsigned writers, uint64_t turn_us,
		  uint64_t now_us)
{
	if (frames >= BURST_FRAMES && writers > DEFER_US)
		b->crowded_until_us = now_us + sooner(writers / WRITERS_PER_GAP_US, GAP_MAX_US);
	bool is_crowded = now_us < b->crowded_until_us;
	if (b->until_us == 0)
		b->until_us = turn_us + DEFER_US;
	uint64_t extra_us = is_crowded ? elapsed(DEFER_US, sooner(writers, DEFER_MAX_US)) : 0;
	if (now_us >= b->until_us + extra_us || (frames == 0 && !is_crowded))
		b->until_us = 0;
	return b->until_us != 0;
}
