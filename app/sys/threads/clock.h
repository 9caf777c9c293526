/* app/sys/threads/clock.h - the node's time: microseconds since an arbitrary start, the wall clock,
 * and ticks.
 *
 * - Rule "The kernel owns the time". The processor's counter (TSC) can restart after a suspend, and
 *   can differ between cores. So TTLs, leases and timeouts use the kernel's clock, which never
 *   steps back, not even from one lcore to another. Reading it takes a system call only where the
 *   kernel has no counter that it trusts.
 * - Rule "A suspend counts". Leases run out on the other nodes meanwhile, so the clock is
 *   CLOCK_BOOTTIME.
 * - Rule "Ticks only measure". They are cheaper to read, and serve budgets and statistics. They
 *   never step back within a thread, but give no order between threads.
 *
 * There is one struct clock per node. The control lcore calls clock_sync() once a second, to notice
 * steps of the wall clock. Any thread may read.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include <time.h>

#include <rte_cycles.h>

struct clock {
	uint64_t start_us;              /* clock_now_us() when the machine booted, modulo 2^64 */
	bool runs;                      /* false in simulations, where the time is start_us */
	_Atomic int64_t unix_offset_us; /* wall clock minus clock_now_us() */
};

#define CLOCK_START_US 1000000 /* first value of clock_now_us(); not 0, which means "never" */
#define CLOCK_TRUST_US 1000 /* how far the TSC may advance the ticks before the kernel is asked */

void clock_init(struct clock *clock);
void clock_sync(struct clock *clock);
/* The kernel's clock in cycles of the TSC, which interpolates between two readings, and their rate.
 * A node uses these, and neither rte_rdtsc() nor rte_get_tsc_hz(). The simulator replaces them. The
 * first call in a process takes 2 ms. */
uint64_t clock_ticks(void);
uint64_t clock_ticks_per_us(void);

static inline uint64_t
clock_kernel_ns(clockid_t id)
{
	struct timespec now;
	clock_gettime(id, &now);
	return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

/* Returns the monotonic time that now_us means everywhere in the node. */
static inline uint64_t
clock_now_us(const struct clock *clock)
{
	return clock->start_us + (clock->runs ? clock_kernel_ns(CLOCK_BOOTTIME) / 1000 : 0);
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
