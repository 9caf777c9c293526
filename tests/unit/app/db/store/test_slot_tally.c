/* tests/unit/app/db/store/test_slot_tally.c - weights follow the counts, and keys are drawn
 * evenly. */
#include "app/db/store/slot_tally.h"

#include "tests/unit/runner.h"

#define SLOTS 7u
#define DRAWS 400000u

/* These lie at the edges of ranges and blocks. */
static const uint32_t slots[SLOTS] = {0, 15, 16, 511, 512, 9000, SLOT_COUNT - 1};
static struct slot_tally tally;

static void
note(uint32_t slot, uint32_t keys)
{
	slot_tally_note(&tally, slot, keys);
	uint64_t weight = slot_tally_weight(&tally, slot);
	if (weight < keys || weight * 10 > (uint64_t)keys * 16)
		ck_abort_msg("%u keys have the weight %lu", keys, weight);
}

START_TEST(a_weight_stays_within_its_bounds_and_rarely_changes)
{
	unsigned changes = 0;
	for (uint32_t step = 0; step <= 200000; step++) {
		uint32_t before = slot_tally_weight(&tally, 5);
		note(5, step <= 100000 ? step : 200000 - step);
		changes += slot_tally_weight(&tally, 5) != before;
	}
	ck_assert_uint_lt(changes, 120);
	note(5, TALLY_HIDDEN - 1);
	note(5, 0);
	ck_assert_uint_eq(slot_tally_total(&tally), 0);
}
END_TEST

START_TEST(each_key_is_drawn_equally_often_however_its_slot_was_filled)
{
	static const uint32_t keys[SLOTS] = {1, 2, 64, 3, 100, 7, 23}; /* 200 in all */
	static unsigned drawn[SLOTS][100];
	struct prng prng;
	uint64_t nth;
	prng_seed(&prng, 1);
	ck_assert_uint_eq(slot_tally_draw(&tally, &prng, &nth), SLOT_COUNT);
	for (unsigned i = 0; i < SLOTS; i++) {
		note(slots[i], keys[i] + i % 2 * keys[i] / 4);
		note(slots[i], keys[i]);
	}
	for (unsigned draws = 0; draws < DRAWS;) {
		uint32_t slot = slot_tally_draw(&tally, &prng, &nth), i = 0;
		while (i < SLOTS && slots[i] != slot)
			i++;
		if (i == SLOTS)
			ck_abort_msg("slot %u is empty", slot);
		if (nth < keys[i]) {
			drawn[i][nth]++;
			draws++;
		}
	}
	for (unsigned i = 0; i < SLOTS; i++) {
		for (uint32_t n = 0; n < keys[i];
		     n++) /* 2,000 are expected, with a deviation of 45 */
			ck_assert_msg(drawn[i][n] > 1800 && drawn[i][n] < 2200, "%u", drawn[i][n]);
		note(slots[i], 0);
	}
}
END_TEST

START_TEST(the_next_slot_with_keys_is_found_from_anywhere)
{
	for (unsigned i = 0; i < SLOTS; i++)
		note(slots[i], 1);
	for (uint32_t from = 0, i = 0; from < SLOT_COUNT; from++) {
		i += from > slots[i];
		ck_assert_uint_eq(slot_tally_next(&tally, from), slots[i]);
	}
	for (unsigned i = 0; i < SLOTS; i++)
		note(slots[i], 0);
	ck_assert_uint_eq(slot_tally_next(&tally, 0), SLOT_COUNT);
}
END_TEST

int
main(void)
{
	return RUN_CASES("slot_tally", a_weight_stays_within_its_bounds_and_rarely_changes,
			 each_key_is_drawn_equally_often_however_its_slot_was_filled,
			 the_next_slot_with_keys_is_found_from_anywhere);
}
