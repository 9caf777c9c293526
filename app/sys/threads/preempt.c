/* app/sys/threads/preempt.c - has the kernel interrupted this thread? In a file of its own, so that
 * a simulation can answer for it. */
#include "app/sys/threads/preempt.h"

#include <sys/resource.h>
#include <time.h>

bool
preempt_none(void)
{
	return __rseq_size == 0 || atomic_load_explicit(preempt_word(), memory_order_relaxed) != 0;
}

/* The times of getrusage() may lag by a tick. */
struct preempt_usage
preempt_usage(void)
{
	struct rusage usage = {0};
	struct timespec cpu = {0};
	getrusage(RUSAGE_THREAD, &usage);
	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &cpu);
	return (struct preempt_usage){(uint64_t)usage.ru_nivcsw,
				      (uint64_t)(cpu.tv_sec * 1000000 + cpu.tv_nsec / 1000)};
}
