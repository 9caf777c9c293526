/* app/sys/memory/obstacles.h - a coarse map of the long allocations, for the choice of an area
 * (pages.h).
 *
 * A long allocation is unlikely to leave an area. Buffers and fixed tables never move, and a long
 * value moves only if a long range is free elsewhere.
 *
 * The map has a bit for each address that is a multiple of OBSTACLE_MIN. Addresses that are 1 TB
 * apart share a bit, which can only make a choice worse. The caller does the locking.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#define OBSTACLE_MIN    ((size_t)256 << 10)
#define OBSTACLE_POINTS ((size_t)1 << 22)

struct obstacles { /* all zero: empty */
	uint8_t bits[OBSTACLE_POINTS / 8];
};

/* Records an allocation, unless it is shorter than OBSTACLE_MIN. */
void obstacles_add(struct obstacles *map, uintptr_t at, size_t size);
/* Records that a range is free. It may be a part of an allocation, or several of them. */
void obstacles_remove(struct obstacles *map, uintptr_t at, size_t size);
/* Returns about how many bytes of a range are in long allocations. It is not 0 if one of them
 * overlaps the range, and may count those that are less than OBSTACLE_MIN away. */
size_t obstacles_bytes_at(const struct obstacles *map, uintptr_t at, size_t size);
