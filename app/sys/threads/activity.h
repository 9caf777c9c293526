/* app/sys/threads/activity.h - lets any lcore see for how long another thread has been in one step
 * of its work.
 *
 * The thread needs no clock: a step is timed from the moment when an lcore first sees it. A zeroed
 * struct is at rest.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "proto/base/elapsed.h"

enum { ACTIVITY_RESTS, ACTIVITY_UNSEEN };

struct activity {
	_Atomic uint64_t since_us; /* one of the values above, or when the step was first seen */
};

/* Begins a step, which ends the one before. */
static inline void
activity_step(struct activity *a)
{
	atomic_store_explicit(&a->since_us, ACTIVITY_UNSEEN, memory_order_relaxed);
}

/* Ends a step. Call it before waiting for work. */
static inline void
activity_rest(struct activity *a)
{
	atomic_store_explicit(&a->since_us, ACTIVITY_RESTS, memory_order_relaxed);
}

static inline bool
activity_is_timed(const struct activity *a)
{
	return atomic_load_explicit(&a->since_us, memory_order_relaxed) > ACTIVITY_UNSEEN;
}

/* Returns for how long the current step has been awaited without interruption. */
static inline uint64_t
activity_stalled_us(struct activity *a, bool is_awaited, uint64_t now_us)
{
	uint64_t since_us = atomic_load_explicit(&a->since_us, memory_order_relaxed);
	if (is_awaited && since_us > ACTIVITY_UNSEEN)
		return elapsed(since_us, now_us);
	uint64_t next = is_awaited ? now_us : ACTIVITY_UNSEEN;
	if (since_us != ACTIVITY_RESTS && since_us != next)
		atomic_compare_exchange_strong(&a->since_us, &since_us, next);
	return 0;
}
