/* app/sys/threads/preempt.h - tells without a system call whether the kernel has interrupted this
 * thread since a given moment.
 *
 *     preempt_watch() ... preempt_none(): false if the kernel ran something else in between, or a
 *                                         signal came
 *
 * It uses restartable sequences (rseq(2)), for which glibc registers an area per thread. When the
 * kernel resumes a thread, it clears the sequence's address there unless the thread is inside the
 * sequence, and no thread ever is inside ours. Interruptions by a hypervisor are not seen, nor
 * on newer kernels those inside a system call. So it serves statistics, never correctness.
 *
 * After a long period, preempt_explain() closes the second gap with the kernel's own counters.
 */
#pragma once
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/rseq.h>

#include "proto/base/preempted.h"

struct preempt_usage {     /* of a thread, since its start */
	uint64_t switches; /* involuntary ones */
	uint64_t cpu_us;
};

struct preempt_sequence {
	uint32_t signature; /* the kernel expects it right before abort_ip */
	uint32_t end;
};

static inline _Atomic uint64_t *
preempt_word(void)
{
	char *area = (char *)__builtin_thread_pointer() + __rseq_offset;
	return (_Atomic uint64_t *)(void *)(area + offsetof(struct rseq, rseq_cs));
}

/* Begins a period of the calling thread, which may be any. A thread has one such period at a
 * time. */
static inline void
preempt_watch(void)
{
	static const struct preempt_sequence place = {RSEQ_SIG, 0};
	static const struct rseq_cs sequence = {.start_ip = (uintptr_t)&place,
						.post_commit_offset = 1,
						.abort_ip = (uintptr_t)&place.end};
	if (__rseq_size > 0) /* 0: an old kernel, or glibc was told not to use rseq */
		atomic_store_explicit(preempt_word(), (uintptr_t)&sequence, memory_order_relaxed);
}

/* True: not interrupted, or it cannot be told. */
bool preempt_none(void);
/* Reads the counters of the calling thread, with two system calls. */
struct preempt_usage preempt_usage(void);

/* A pure function for a period of us that preempt_none() has found quiet. before was read at any
 * time before it, and after at its end. A switch between the two may have preceded the period, so
 * it counts only if the thread cannot have run for half of that. */
static inline enum preempted
preempt_explain(struct preempt_usage before, struct preempt_usage after, uint64_t us)
{
	if (after.switches == before.switches)
		return PREEMPTED_NO;
	return after.cpu_us - before.cpu_us < us / 2 ? PREEMPTED_YES : PREEMPTED_UNKNOWN;
}
