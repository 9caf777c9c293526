/* tests/unit/app/sys/memory/test_obstacles.c - the map of long allocations, at every page
 * offset. */
#include "app/sys/memory/obstacles.h"

#include "app/sys/memory/extents.h"
#include "tests/unit/runner.h"

/* The map wraps around shortly after this address. */
#define BASE ((uintptr_t)(OBSTACLE_POINTS - 1) * OBSTACLE_MIN)
#define WIDE (16 * OBSTACLE_MIN)

static struct obstacles map;

static size_t
bytes_around_base(void)
{
	return obstacles_bytes_at(&map, BASE - WIDE, 2 * WIDE);
}

START_TEST(every_page_of_a_long_allocation_is_blocked)
{
	const size_t size = OBSTACLE_MIN + EXTENT_PAGE;
	for (uintptr_t at = BASE; at < BASE + 2 * OBSTACLE_MIN; at += EXTENT_PAGE) {
		obstacles_add(&map, at, size);
		for (uintptr_t page = at; page < at + size; page += EXTENT_PAGE)
			ck_assert_uint_gt(obstacles_bytes_at(&map, page, EXTENT_PAGE), 0);
		ck_assert_uint_eq(obstacles_bytes_at(&map, at - OBSTACLE_MIN - WIDE, WIDE), 0);
		ck_assert_uint_eq(obstacles_bytes_at(&map, at + size + OBSTACLE_MIN, WIDE), 0);
		obstacles_remove(&map, at, size);
		ck_assert_uint_eq(bytes_around_base(), 0);
	}
}
END_TEST

START_TEST(a_short_allocation_is_no_obstacle)
{
	obstacles_add(&map, BASE, OBSTACLE_MIN - EXTENT_PAGE);
	ck_assert_uint_eq(bytes_around_base(), 0);
}
END_TEST

START_TEST(an_allocation_is_removed_in_parts_and_not_by_its_neighbours)
{
	const size_t size = 4 * OBSTACLE_MIN;
	obstacles_add(&map, BASE, size);
	obstacles_remove(&map, BASE - WIDE, WIDE);
	obstacles_remove(&map, BASE + size, WIDE);
	ck_assert_uint_eq(bytes_around_base(), size);
	for (uintptr_t page = BASE; page < BASE + size; page += EXTENT_PAGE)
		obstacles_remove(&map, page, EXTENT_PAGE);
	ck_assert_uint_eq(bytes_around_base(), 0);
}
END_TEST

int
main(void)
{
	return RUN_CASES("obstacles", every_page_of_a_long_allocation_is_blocked,
			 a_short_allocation_is_no_obstacle,
			 an_allocation_is_removed_in_parts_and_not_by_its_neighbours);
}
