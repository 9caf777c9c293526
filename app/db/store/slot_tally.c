/* app/db/store/slot_tally.c - sums of weights on three levels: ranges, blocks and the total. */
#include "app/db/store/slot_tally.h"

#include "proto/base/counter.h"

#define BLOCKS (SLOT_COUNT / TALLY_SLOTS / TALLY_RANGES)

static void
set_weight(struct slot_tally *t, uint32_t slot, uint32_t keys)
{
	uint32_t weight = keys < TALLY_HIDDEN / 5 * 4 ? keys + keys / 4 : TALLY_HIDDEN - 1;
	uint64_t more = (uint64_t)weight - slot_tally_weight(t, slot);
	uint32_t range = slot / TALLY_SLOTS;
	atomic_store_explicit(&t->weights[slot], weight, memory_order_relaxed);
	atomic_fetch_add_explicit(&t->ranges[range], more, memory_order_relaxed);
	atomic_fetch_add_explicit(&t->blocks[range / TALLY_RANGES], more, memory_order_relaxed);
	atomic_fetch_add_explicit(&t->total, more, memory_order_relaxed);
}

void
slot_tally_reweigh(struct slot_tally *t, uint32_t slot, uint32_t keys)
{
	uint32_t old = atomic_load_explicit(&t->weights[slot], memory_order_relaxed);
	if (old < TALLY_HIDDEN) {
		set_weight(t, slot, keys);
		return;
	}
	atomic_store_explicit(&t->weights[slot], TALLY_HIDDEN | keys, memory_order_relaxed);
	atomic_fetch_add_explicit(&t->hidden, (uint64_t)keys - (old - TALLY_HIDDEN),
				  memory_order_relaxed);
}

void
slot_tally_hide(struct slot_tally *t, uint32_t slot, bool hide, uint32_t keys)
{
	slot_tally_reweigh(t, slot, 0);
	atomic_store_explicit(&t->weights[slot], hide ? TALLY_HIDDEN : 0, memory_order_relaxed);
	slot_tally_reweigh(t, slot, keys);
}

/* Returns the index of the sum in which *nth falls, or count. *nth becomes relative to that sum. */
static uint32_t
find_sum(const _Atomic uint64_t *sums, uint32_t count, uint64_t *nth)
{
	uint32_t i = 0;
	for (uint64_t sum; i < count && *nth >= (sum = counter_read(&sums[i])); i++)
		*nth -= sum;
	return i;
}

uint32_t
slot_tally_draw(const struct slot_tally *t, struct prng *prng, uint64_t *nth)
{
	uint64_t total = counter_read(&t->total);
	if (total == 0)
		return SLOT_COUNT;
	*nth = prng_below(prng, total);
	uint32_t block = find_sum(t->blocks, BLOCKS, nth);
	if (block == BLOCKS)
		return SLOT_COUNT;
	uint32_t range = block * TALLY_RANGES;
	range += find_sum(&t->ranges[range], TALLY_RANGES - 1, nth);
	for (uint32_t slot = range * TALLY_SLOTS; slot < (range + 1) * TALLY_SLOTS; slot++) {
		uint32_t weight = slot_tally_weight(t, slot);
		if (*nth < weight)
			return slot;
		*nth -= weight;
	}
	return SLOT_COUNT;
}

uint32_t
slot_tally_next(const struct slot_tally *t, uint32_t slot)
{
	while (slot < SLOT_COUNT && slot_tally_weight(t, slot) == 0) {
		uint32_t range = slot / TALLY_SLOTS;
		slot = counter_read(&t->ranges[range]) == 0 ? (range + 1) * TALLY_SLOTS : slot + 1;
	}
	return slot;
}
