/* app/store/slot_tally.h - counts keys by ranges of slots, to find the slot of the nth key in a
 * few dozen steps. Keys can then be drawn with equal chances, however unevenly slots are filled.
 */
#pragma once
#include <stdint.h>

#include "proto/base/limits.h"

#define TALLY_SLOTS  16u /* in a range */
#define TALLY_RANGES 32u /* in a block */

struct slot_tally {
	uint64_t blocks[SLOT_COUNT / TALLY_SLOTS / TALLY_RANGES];
	uint32_t ranges[SLOT_COUNT / TALLY_SLOTS];
};

static inline void
slot_tally_add(struct slot_tally *t, uint32_t slot, int64_t keys)
{
	t->blocks[slot / TALLY_SLOTS / TALLY_RANGES] += (uint64_t)keys;
	t->ranges[slot / TALLY_SLOTS] += (uint32_t)keys;
}

/* Returns the first slot of the range that has key number *nth, which must exist. *nth becomes the
 * key's number within that range. */
static inline uint32_t
slot_tally_find(const struct slot_tally *t, uint64_t *nth)
{
	uint32_t block = 0;
	for (; *nth >= t->blocks[block]; block++)
		*nth -= t->blocks[block];
	uint32_t range = block * TALLY_RANGES;
	for (; *nth >= t->ranges[range]; range++)
		*nth -= t->ranges[range];
	return range * TALLY_SLOTS;
}
