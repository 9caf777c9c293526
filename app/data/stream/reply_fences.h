/* app/data/stream/reply_fences.h - how far the replication stream is safe, for replies that wait
 * for that.
 *
 *     append-only file --written, durable--.   each data lcore releases the replies whose fence,
 *                                           >- an offset in the stream, is covered
 *     sync replication --committed---------'   (app/node/requests/cork.c)
 *
 * - With FENCE_DURABLE, no byte that depends on the keys leaves before its fence is durable. With
 *   FENCE_COMMITTED, none leaves before its fence is committed. With FENCE_WRITTEN, no reply to a
 *   write leaves before the kernel has the file up to its fence.
 * - No wake-up is lost. An lcore sets its bit in waiting before it reads the offsets for the last
 *   time, and a writer reads waiting after it has stored its offset. Both are sequentially
 *   consistent.
 * - Rule "Generations". When the offsets of held replies lose their meaning, the generation
 *   changes. The connections that hold such replies are then reset.
 * - Rule "Confirmed time". With FENCE_CONFIRMED, no reply to a write is released at or after
 *   confirmed_until_us. Each data lcore compares that with the clock, so it holds while the control
 *   lcore is paused too. A read that runs at or after that time waits like a write.
 * A zeroed struct holds nothing back. Any thread may call the functions.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/sys/threads/idle.h"

enum fence_need { FENCE_DURABLE = 1, FENCE_COMMITTED = 2, FENCE_WRITTEN = 4, FENCE_CONFIRMED = 8 };
#define FENCE_ANY_OFFSET (FENCE_DURABLE | FENCE_COMMITTED | FENCE_WRITTEN)

struct reply_fences {
	_Atomic uint32_t needs;      /* enum fence_need */
	_Atomic uint32_t generation; /* changes when the offsets of held replies become invalid */
	/* No replica can have replaced us for our silence before this monotonic time (rule
	 * "Confirmed time"). */
	_Atomic uint64_t confirmed_until_us;
	/* These are set before the lcores run. A data lcore calls wake_disk() at most a few times
	 * in a turn, when it has begun to wait for bytes that are appended and not in the file. */
	struct idle *idles; /* of the data lcores */
	void (*wake_disk)(void *disk);
	void *disk;
	alignas(64) _Atomic uint64_t durable, written;
	alignas(64) _Atomic uint64_t committed;
	/* With FENCE_COMMITTED: no other node serves our slots before this monotonic time. */
	_Atomic uint64_t lease_until_us;
	alignas(64) _Atomic uint32_t waiting; /* bit i: data lcore i, from 1, holds replies */
	/* A hint that the last replies that had to wait were for the same few clients. Wake-ups
	 * then limit their rate, so the file's writer and the lcores poll for each other. */
	_Atomic bool few_wait;
};

/* Wakes the lcores that hold replies. */
static inline void
reply_fences_wake(const struct reply_fences *f)
{
	for (uint32_t left = atomic_load(&f->waiting); left != 0; left &= left - 1)
		idle_wake(&f->idles[__builtin_ctz(left) - 1]);
}

/* Switches a need on or off. Inside a barrier it applies to the next command, and otherwise from
 * each lcore's next turn. Switching it off releases the replies that waited for it. */
static inline void
reply_fences_need(struct reply_fences *f, enum fence_need need, bool on)
{
	if (on)
		atomic_fetch_or(&f->needs, (uint32_t)need);
	else
		atomic_fetch_and(&f->needs, ~(uint32_t)need);
	reply_fences_wake(f);
}

/* Publishes that the stream is on disk up to this offset. After stream_restart() it may be lower
 * than before. */
static inline void
reply_fences_set_durable(struct reply_fences *f, uint64_t offset)
{
	atomic_store(&f->durable, offset);
	reply_fences_wake(f);
}

/* Publishes that the file has the stream up to this offset, which may fall likewise. */
static inline void
reply_fences_set_written(struct reply_fences *f, uint64_t offset)
{
	atomic_store(&f->written, offset);
	if (atomic_load(&f->needs) & FENCE_WRITTEN)
		reply_fences_wake(f);
}

/* Publishes the time from which replies are held, which may fall. 0 lifts the limit. Only the
 * control lcore calls it. */
static inline void
reply_fences_set_confirmed(struct reply_fences *f, uint64_t until_us)
{
	if (until_us != 0)
		atomic_store(&f->confirmed_until_us, until_us);
	reply_fences_need(f, FENCE_CONFIRMED, until_us != 0);
}

/* Returns the offset up to which the append-only file is as safe as replies need it. */
static inline uint64_t
reply_fences_in_file(const struct reply_fences *f)
{
	uint32_t needs = atomic_load(&f->needs);
	if (needs & FENCE_DURABLE)
		return atomic_load(&f->durable);
	return needs & FENCE_WRITTEN ? atomic_load(&f->written) : UINT64_MAX;
}

/* Gives up all replies that are held now (rule "Generations"). */
static inline void
reply_fences_abandon(struct reply_fences *f)
{
	atomic_fetch_add(&f->generation, 1);
	reply_fences_wake(f);
}
