/* app/sys/threads/monotonic.h - the kernel's monotonic clock, for helper threads and the keeper,
 * which have no struct clock. Lcores use clock.h. */
#pragma once
#include <stdint.h>
#include <time.h>

static inline uint64_t
monotonic_us(void)
{
	struct timespec now;
	clock_gettime(CLOCK_MONOTONIC, &now);
	return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

static inline uint64_t
monotonic_ms(void)
{
	return monotonic_us() / 1000;
}
