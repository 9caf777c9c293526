/* tests/bench/tail/own_time.c - compares the TSC with the thread's CPU time after each long gap. */
#include "tests/bench/tail/own_time.h"

#include <unistd.h>

#include "app/sys/threads/clock.h"

#define GAP_US       10   /* a longer one may hide a context switch */
#define LOST_MIN_US  3    /* a smaller difference between the two clocks is noise */
#define COMPARE_US   1000 /* they are compared at least so often, since they drift apart */
#define CALIBRATE_US 100000

static struct {
	uint64_t last, lost;        /* the last reading of the TSC; cycles of other threads */
	uint64_t base_tsc, base_ns; /* at the last comparison */
	double per_us;
} t;
static thread_local uint64_t paused;

/* NOLINTBEGIN(*-reserved-identifier,cert-dcl*,readability-identifier-naming): the linker's names */
typeof(clock_ticks) __real_clock_ticks, __wrap_clock_ticks;
/* NOLINTEND(*-reserved-identifier,cert-dcl*,readability-identifier-naming) */

uint64_t
__wrap_clock_ticks(void)
{
	return __real_clock_ticks() - paused;
}

void
own_time_init(void)
{
	uint64_t tsc = rte_rdtsc(), ns = clock_kernel_ns(CLOCK_MONOTONIC_RAW);
	usleep(CALIBRATE_US);
	t.last = t.base_tsc = rte_rdtsc();
	t.per_us =
		(double)(t.last - tsc) * 1000 / (double)(clock_kernel_ns(CLOCK_MONOTONIC_RAW) - ns);
}

double
own_time_per_us(void)
{
	return t.per_us;
}

/* Returns for how many cycles the thread has not run since the last call. */
static double
time_off(void)
{
	uint64_t ns = clock_kernel_ns(CLOCK_THREAD_CPUTIME_ID), tsc = rte_rdtsc();
	double off = (double)(tsc - t.base_tsc) - (double)(ns - t.base_ns) * t.per_us / 1000;
	t.base_tsc = tsc;
	t.base_ns = ns;
	return off;
}

uint64_t
own_time(void)
{
	uint64_t tsc = rte_rdtsc(), step = tsc - t.last;
	t.last = tsc;
	if ((double)step > 2 * GAP_US * t.per_us) {
		double off = time_off();
		t.last = rte_rdtsc();
		paused += t.last - tsc;
		if (off > LOST_MIN_US * t.per_us)
			t.lost += RTE_MIN((uint64_t)off, step);
	}
	return t.last - paused - t.lost;
}

void
own_time_resume(void)
{
	uint64_t tsc = rte_rdtsc();
	if ((double)(tsc - t.last) > GAP_US * t.per_us ||
	    (double)(tsc - t.base_tsc) > COMPARE_US * t.per_us) {
		time_off();
		tsc = rte_rdtsc();
	}
	paused += tsc - t.last;
	t.last = tsc;
}
