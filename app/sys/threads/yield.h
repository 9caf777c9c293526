/* app/sys/threads/yield.h - lets other threads run between the steps of a long job.
 *
 * Without a yield, a thread that needs this core waits for a 4 ms slice. But a busy process or
 * client would take the core after every step, so yields get only a share of the time.
 *
 * Rejected: a lower priority. Clients wait for some saves and loads, and a thread without
 * privileges cannot take its priority back.
 */
#pragma once
#include <sched.h>
#include <stdint.h>

#include "app/sys/threads/monotonic.h"
#include "proto/base/elapsed.h"

#define YIELD_SHARE    UINT64_C(5) /* yields take at most 1/5 of the time */
#define YIELD_BURST_US 1000        /* of yields in a row, after a time without any */

/* *due_us is the calling thread's own state, and begins as 0. */
static inline void
yield_if_due(uint64_t *due_us)
{
	uint64_t began_us = monotonic_us();
	if (began_us < *due_us)
		return;
	sched_yield();
	*due_us = greater(*due_us, elapsed(YIELD_SHARE * YIELD_BURST_US, began_us)) +
		  YIELD_SHARE * (monotonic_us() - began_us);
}
