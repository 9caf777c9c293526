/* app/sys/threads/yield.h - lets other threads run between the steps of a long job.
 *
 * Without a yield, a thread that needs this core waits for a 4 ms slice. But a thread that is
 * always busy keeps the core for many slices, so a long yield postpones the next one.
 *
 * Rejected: a lower priority. Clients wait for some saves and loads, and a thread without
 * privileges cannot take its priority back.
 */
#pragma once
#include <sched.h>
#include <stdint.h>

#include "app/sys/threads/monotonic.h"

#define YIELD_LONG_US 500 /* more than an lcore's turn, and less than a time slice */
#define YIELD_SPACING 4   /* the time after a long yield, in multiples of what it took */

/* *due_us is the calling thread's own state, and begins as 0. */
static inline void
yield_if_due(uint64_t *due_us)
{
	uint64_t began_us = monotonic_us();
	if (began_us < *due_us)
		return;
	sched_yield();
	uint64_t now_us = monotonic_us();
	if (now_us - began_us > YIELD_LONG_US)
		*due_us = now_us + YIELD_SPACING * (now_us - began_us);
}
