/* app/sys/threads/preempt.c - has the kernel interrupted this thread? In a file of its own, so that
 * a simulation can answer for it. */
#include "app/sys/threads/preempt.h"

bool
preempt_none(void)
{
	return __rseq_size == 0 || atomic_load_explicit(preempt_word(), memory_order_relaxed) != 0;
}
