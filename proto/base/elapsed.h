/* proto/base/elapsed.h - time between two readings of the clock by different lcores. */
#pragma once
#include <stdint.h>

/* Returns now - since, or 0 if since is later than now: each lcore reads the clock when its
 * turn begins, so a time that another lcore has stored may lie ahead. */
static inline uint64_t
elapsed(uint64_t since, uint64_t now)
{
	return since < now ? now - since : 0;
}
