/* app/sys/threads/clock.c - calibrates the TSC at start. Steps of the wall clock are noticed within
 * a second. */
#include "app/sys/threads/clock.h"

#include <time.h>

#include "proto/base/assert.h"
#include "proto/base/compiler.h"

/* If the thread is interrupted between reading the two clocks, the result is wrong by that time
 * until the next second. So both are read several times, and the fastest reading is used. */
#define SAMPLES      5
#define CALIBRATE_NS 20000000 /* an error of a microsecond is 50 ppm */
#define SECOND_NS    1000000000ll

struct sample { /* both clocks at the same time */
	uint64_t tsc;
	int64_t ns;
};

static struct sample
sample_clocks(clockid_t kernels)
{
	struct sample best = {0};
	uint64_t least = UINT64_MAX, microsecond = rte_get_tsc_hz() / 1000000;
	for (int i = 0; i < SAMPLES && least > microsecond; i++) {
		struct timespec now;
		uint64_t before = rte_rdtsc();
		clock_gettime(kernels, &now);
		uint64_t took = rte_rdtsc() - before;
		if (took >= least)
			continue;
		least = took;
		best = (struct sample){before + took / 2, now.tv_sec * SECOND_NS + now.tv_nsec};
	}
	return best;
}

/* Measures the TSC's frequency: EAL rounds it to 10 MHz, which would make the wall clock wrong by 2
 * ms after a second. */
void
clock_init(struct clock *clock)
{
	const struct timespec pause = {.tv_nsec = CALIBRATE_NS};
	struct sample first = sample_clocks(CLOCK_MONOTONIC_RAW);
	nanosleep(&pause, NULL);
	struct sample last = sample_clocks(CLOCK_MONOTONIC_RAW);
	ASSERT(last.tsc - first.tsc != 0);
	clock->start_tsc = rte_rdtsc();
	clock->start_us = CLOCK_START_US;
	clock->multiplier = (uint64_t)(((unsigned __int128)(last.ns - first.ns) << CLOCK_SHIFT) /
				       (last.tsc - first.tsc) / 1000);
	clock_sync(clock);
}

void
clock_sync(struct clock *clock)
{
	struct sample now = sample_clocks(CLOCK_REALTIME);
	int64_t offset_us = now.ns / 1000 - (int64_t)clock_at_us(clock, now.tsc);
	atomic_store_explicit(&clock->unix_offset_us, offset_us, memory_order_relaxed);
}

ALWAYS_INLINE uint64_t
clock_ticks(void)
{
	return rte_rdtsc();
}

uint64_t
clock_ticks_per_us(void)
{
	return (rte_get_tsc_hz() + 500000) / 1000000;
}
