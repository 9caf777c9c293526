/* app/sys/threads/clock.h - time from the TSC: microseconds since an arbitrary start, and the
 * wall clock, without a system call.
 *
 * There is one struct clock per node. The control lcore calls clock_sync() once a second, which
 * compares with the kernel's wall clock and publishes the offset. Any lcore may read.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include <rte_cycles.h>

struct clock {
	uint64_t start_tsc, start_us; /* clock_now_us() at start_tsc */
	/* Microseconds per cycle, scaled by 2^CLOCK_SHIFT. 0 stops the clock, as for simulations,
	 * which move start_us. */
	uint64_t multiplier;
	_Atomic int64_t unix_offset_us; /* wall clock minus clock_now_us() */
};

#define CLOCK_SHIFT    40
#define CLOCK_START_US 1000000 /* first value of clock_now_us(); not 0, which means "never" */

/* For start-up: sleeps for 20 ms to measure the TSC's frequency. */
void clock_init(struct clock *clock);
void clock_sync(struct clock *clock);
/* The TSC and its nominal rate. What a node decides by ticks must use these and not rte_rdtsc(),
 * because the simulator replaces them. */
uint64_t clock_ticks(void);
uint64_t clock_ticks_per_us(void);

static inline uint64_t
clock_at_us(const struct clock *clock, uint64_t tsc)
{
	unsigned __int128 cycles = tsc - clock->start_tsc;
	return clock->start_us + (uint64_t)((cycles * clock->multiplier) >> CLOCK_SHIFT);
}

/* Returns the monotonic time that now_us means everywhere in the node. */
static inline uint64_t
clock_now_us(const struct clock *clock)
{
	return clock_at_us(clock, rte_rdtsc());
}

/* Converts a value of clock_now_us() to Unix time, which may step back, as the wall clock does. */
static inline uint64_t
clock_unix_us(const struct clock *clock, uint64_t now_us)
{
	int64_t offset = atomic_load_explicit(&clock->unix_offset_us, memory_order_relaxed);
	return (uint64_t)((int64_t)now_us + offset);
}

static inline uint64_t
clock_unix_ms(const struct clock *clock, uint64_t now_us)
{
	return clock_unix_us(clock, now_us) / 1000;
}
