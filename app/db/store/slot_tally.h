/* app/db/store/slot_tally.h - draws slots in proportion to their keys, in a few dozen steps. Keys
 * can then be drawn with equal chances, however unevenly slots are filled.
 *
 * Exact counts would make all lcores write the same cache lines. So each slot has a weight instead:
 * at least its number of keys, at most 1.6 times that, and 0 if it is empty and unlocked. It
 * changes only when the count leaves that range. A draw that lands beyond a slot's keys is
 * repeated.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "proto/base/limits.h"
#include "proto/base/prng.h"

#define TALLY_SLOTS  16u /* in a range */
#define TALLY_RANGES 32u /* in a block */
/* A hidden slot has no weight. Its place holds this bit and its number of keys instead. That is
 * too great for a weight, so each change of the number calls slot_tally_reweigh(). */
#define TALLY_HIDDEN 0x80000000u

struct slot_tally { /* all zero: no keys */
	_Atomic uint32_t weights[SLOT_COUNT];
	_Atomic uint64_t ranges[SLOT_COUNT / TALLY_SLOTS];
	_Atomic uint64_t blocks[SLOT_COUNT / TALLY_SLOTS / TALLY_RANGES];
	_Atomic uint64_t total;
	_Atomic uint64_t hidden; /* keys in hidden slots */
};

static inline uint32_t
slot_tally_weight(const struct slot_tally *t, uint32_t slot)
{
	uint32_t weight = atomic_load_explicit(&t->weights[slot], memory_order_relaxed);
	return weight < TALLY_HIDDEN ? weight : 0;
}

void slot_tally_reweigh(struct slot_tally *t, uint32_t slot, uint32_t keys);
/* Hides a slot that has so many keys, or shows it again. */
void slot_tally_hide(struct slot_tally *t, uint32_t slot, bool hide, uint32_t keys);

/* Notes the slot's new number of keys. The caller holds the slot's lock. */
static inline void
slot_tally_note(struct slot_tally *t, uint32_t slot, uint32_t keys)
{
	uint64_t weight = atomic_load_explicit(&t->weights[slot], memory_order_relaxed);
	if (keys > weight || (uint64_t)keys * 8 < weight * 5)
		slot_tally_reweigh(t, slot, keys);
}

/* The following functions need no lock. */

/* Returns the sum of all weights, which is 0 if there is no key. */
static inline uint64_t
slot_tally_total(const struct slot_tally *t)
{
	return atomic_load_explicit(&t->total, memory_order_relaxed);
}

static inline uint64_t
slot_tally_hidden(const struct slot_tally *t)
{
	return atomic_load_explicit(&t->hidden, memory_order_relaxed);
}

/* Draws a slot, and sets *nth to a random number below its weight. Returns SLOT_COUNT if there is
 * no key, or if another lcore is changing a weight. */
uint32_t slot_tally_draw(const struct slot_tally *t, struct prng *prng, uint64_t *nth);
/* Returns the first slot from this one on that has keys, or SLOT_COUNT. */
uint32_t slot_tally_next(const struct slot_tally *t, uint32_t slot);
