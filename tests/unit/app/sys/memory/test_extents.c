/* tests/unit/app/sys/memory/test_extents.c - free ranges against a map of pages. */
#include "app/sys/memory/extents.h"

#include <stdint.h>
#include <string.h>

#include "proto/base/prng.h"
#include "tests/unit/runner.h"

#define PAGES 256u

static alignas(16 * EXTENT_PAGE) uint8_t memory[PAGES][EXTENT_PAGE];

START_TEST(the_smallest_range_that_fits_is_taken)
{
	struct extents set = {0};
	extents_give(&set, memory[0], 8 * EXTENT_PAGE);
	extents_give(&set, memory[10], 2 * EXTENT_PAGE);
	extents_give(&set, memory[20], 4 * EXTENT_PAGE);
	ck_assert_ptr_eq(extents_take(&set, 3 * EXTENT_PAGE, EXTENT_PAGE), memory[20]);
	ck_assert_ptr_null(extents_take(&set, 9 * EXTENT_PAGE, EXTENT_PAGE));
	extents_give(&set, memory[8], 2 * EXTENT_PAGE); /* joins both neighbours */
	ck_assert_ptr_eq(extents_take(&set, 12 * EXTENT_PAGE, EXTENT_PAGE), memory[0]);
}
END_TEST

START_TEST(a_freed_page_of_64_kb_is_used_again)
{
	const size_t page = 16 * EXTENT_PAGE;
	struct extents set = {0};
	extents_give(&set, memory[16], page);
	extents_give(&set, memory[65], page + EXTENT_PAGE); /* holds no aligned page */
	extents_give(&set, memory[129], 2 * page);
	ck_assert_ptr_eq(extents_take(&set, page, page), memory[16]);
	ck_assert_ptr_eq(extents_take(&set, page, page), memory[144]);
	ck_assert_ptr_null(extents_take(&set, page, page));
}
END_TEST

START_TEST(an_allocation_grows_into_the_range_behind_it)
{
	struct extents set = {0};
	extents_give(&set, memory[4], 4 * EXTENT_PAGE);
	ck_assert_ptr_null(extents_take_at(&set, memory[3], EXTENT_PAGE));
	ck_assert_ptr_null(extents_take_at(&set, memory[4], 5 * EXTENT_PAGE));
	ck_assert_ptr_eq(extents_take_at(&set, memory[4], 3 * EXTENT_PAGE), memory[4]);
	ck_assert_ptr_eq(extents_take_at(&set, memory[7], EXTENT_PAGE), memory[7]);
}
END_TEST

START_TEST(ranges_are_cut_at_the_edges_of_an_area)
{
	struct extents set = {0}, area = {0};
	extents_give(&set, memory[0], 2 * EXTENT_PAGE);
	extents_give(&set, memory[4], 16 * EXTENT_PAGE);
	extents_give(&set, memory[22], 3 * EXTENT_PAGE);
	extents_give(&set, memory[26], EXTENT_PAGE);
	ck_assert_uint_eq(extents_bytes_at(&set, memory[2], 2 * EXTENT_PAGE), 0);
	ck_assert_uint_eq(extents_bytes_at(&set, memory[19], 5 * EXTENT_PAGE), 3 * EXTENT_PAGE);
	extents_move_at(&set, memory[19], 5 * EXTENT_PAGE, &area);
	ck_assert(area.bytes == 3 * EXTENT_PAGE && set.bytes == 19 * EXTENT_PAGE);
	ck_assert(extents_have(&set, 15 * EXTENT_PAGE) && !extents_have(&set, 16 * EXTENT_PAGE));
	extents_give(&area, memory[20], 2 * EXTENT_PAGE);
	extents_move_all(&area, &set);
	ck_assert(!extents_have(&area, EXTENT_PAGE));
	ck_assert_ptr_eq(extents_take(&set, 21 * EXTENT_PAGE, EXTENT_PAGE), memory[4]);
}
END_TEST

START_TEST(no_page_is_lost_or_taken_twice)
{
	struct extents set = {0};
	struct prng prng;
	bool taken[PAGES] = {0};
	prng_seed(&prng, 1);
	extents_give(&set, memory, sizeof(memory));
	for (unsigned round = 0; round < 20000; round++) {
		size_t pages = 1 + prng_below(&prng, 6),
		       alignment = EXTENT_PAGE << prng_below(&prng, 3);
		uint8_t *at = extents_take(&set, pages * EXTENT_PAGE, alignment);
		ck_assert_uint_eq((uintptr_t)at % alignment, 0);
		for (size_t i = 0; at != NULL && i < pages; i++) {
			size_t page = (size_t)(at - memory[0]) / EXTENT_PAGE + i;
			ck_assert(!taken[page]);
			taken[page] = true;
			memset(memory[page], 0xff, 128);
		}
		for (size_t page = prng_below(&prng, PAGES), n = 0; page < PAGES && n < 6;
		     page++, n++) {
			if (taken[page])
				extents_give(&set, memory[page], EXTENT_PAGE);
			taken[page] = false;
		}
	}
	for (size_t page = 0; page < PAGES; page++)
		if (taken[page])
			extents_give(&set, memory[page], EXTENT_PAGE);
	ck_assert_uint_eq(set.long_bytes, sizeof(memory));
	ck_assert_ptr_eq(extents_take(&set, sizeof(memory), EXTENT_PAGE), memory);
}
END_TEST

int
main(void)
{
	return RUN_CASES("extents", the_smallest_range_that_fits_is_taken,
			 a_freed_page_of_64_kb_is_used_again,
			 an_allocation_grows_into_the_range_behind_it,
			 ranges_are_cut_at_the_edges_of_an_area, no_page_is_lost_or_taken_twice);
}
