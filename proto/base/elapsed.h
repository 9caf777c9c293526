/* proto/base/elapsed.h - differences and comparisons of times. */
#pragma once
#include <stdint.h>

/* Returns now - since, or 0 if since is later than now: each lcore reads the clock when its
 * turn begins, so a time that another lcore has stored may lie ahead. */
static inline uint64_t
elapsed(uint64_t since, uint64_t now)
{
	return since < now ? now - since : 0;
}

/* Returns the earlier of two times, or the shorter of two durations. */
static inline uint64_t
sooner(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static inline uint64_t
greater(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}
