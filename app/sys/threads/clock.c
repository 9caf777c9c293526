/* app/sys/threads/clock.c - follows the wall clock, and ties each thread's ticks to the kernel's
 * clock. */
#include "app/sys/threads/clock.h"

#include <pthread.h>
#include <stdlib.h>

#include "proto/base/compiler.h"
#include "proto/base/elapsed.h"

#define SYNC_SAMPLES   5
#define RATE_SAMPLES   9
#define RATE_SAMPLE_NS 200000

void
clock_init(struct clock *clock)
{
	*clock = (struct clock){.start_us = CLOCK_START_US - clock_kernel_ns(CLOCK_BOOTTIME) / 1000,
				.runs = true};
	clock_sync(clock);
}

/* The two clocks run at one rate, so the offset changes only when the wall clock is set. Each
 * sample bounds it on both sides, and loosely if the thread was interrupted. */
void
clock_sync(struct clock *clock)
{
	int64_t offset = atomic_load_explicit(&clock->unix_offset_us, memory_order_relaxed);
	for (int i = 0; i < SYNC_SAMPLES; i++) {
		int64_t before = (int64_t)clock_now_us(clock);
		int64_t unix_us = (int64_t)(clock_kernel_ns(CLOCK_REALTIME) / 1000);
		int64_t after = (int64_t)clock_now_us(clock);
		offset = RTE_MAX(offset, unix_us - after - 1); /* each reading is rounded down */
		offset = RTE_MIN(offset, unix_us - before);
	}
	atomic_store_explicit(&clock->unix_offset_us, offset, memory_order_relaxed);
}

/* ---- ticks ---- */

static uint64_t *
rate(void)
{
	static uint64_t ticks_per_us;
	return &ticks_per_us;
}

static int
compare_rates(const void *left, const void *right)
{
	int64_t a = *(const int64_t *)left, b = *(const int64_t *)right;
	return (a > b) - (a < b);
}

/* Takes the median of several samples. EAL takes a single one, which a jump of the TSC spoils. */
static void
measure_rate(void)
{
	int64_t rates[RATE_SAMPLES];
	for (int i = 0; i < RATE_SAMPLES; i++) {
		uint64_t began_ns = clock_kernel_ns(CLOCK_BOOTTIME), ns = 0;
		uint64_t began = rte_rdtsc();
		while (ns < RATE_SAMPLE_NS)
			ns = clock_kernel_ns(CLOCK_BOOTTIME) - began_ns;
		rates[i] = (int64_t)((rte_rdtsc() - began) * 1000 + ns / 2) / (int64_t)ns;
	}
	qsort(rates, RATE_SAMPLES, sizeof(rates[0]), compare_rates);
	*rate() = (uint64_t)RTE_MAX(rates[RATE_SAMPLES / 2], INT64_C(1));
}

uint64_t
clock_ticks_per_us(void)
{
	static pthread_once_t measured = PTHREAD_ONCE_INIT;
	pthread_once(&measured, measure_rate);
	return *rate();
}

struct thread_ticks {
	uint64_t offset;      /* ticks minus the TSC */
	uint64_t last, until; /* the TSC is believed if it gives ticks in this range */
};

/* The TSC is read first: after an interruption between the two readings, the next call finds it
 * beyond its range, and asks again. */
__attribute__((cold, noinline)) static uint64_t
ask_kernel(struct thread_ticks *t)
{
	uint64_t per_us = clock_ticks_per_us();
	uint64_t tsc = rte_rdtsc();
	uint64_t ns = clock_kernel_ns(CLOCK_BOOTTIME);
	uint64_t ticks = ns / 1000 * per_us + ns % 1000 * per_us / 1000;
	t->offset = ticks - tsc;
	t->until = ticks + CLOCK_TRUST_US * per_us;
	t->last = greater(t->last, ticks);
	return t->last;
}

ALWAYS_INLINE uint64_t
clock_ticks(void)
{
	static thread_local struct thread_ticks t;
	uint64_t ticks = rte_rdtsc() + t.offset;
	if (ticks < t.last || ticks >= t.until)
		return ask_kernel(&t);
	t.last = ticks;
	return ticks;
}
