/* tests/unit/proto/base/test_sort.c - every length up to some, against what sorting means: in
 * order, and equal items as they came. */
#include "proto/base/sort.h"

#include <check.h>

#include "proto/base/prng.h"
#include "tests/unit/runner.h"

#define ITEMS_MAX 130

struct item {
	unsigned key, place;
};

static int
compare_keys(const void *a, const void *b, const void *context)
{
	const struct item *x = a, *y = b;
	int order = (x->key > y->key) - (x->key < y->key);
	return *(const int *)context * order;
}

static void
check_sorted(size_t count, unsigned keys, int direction, struct prng *prng)
{
	struct item items[2 * ITEMS_MAX];
	for (unsigned i = 0; i < count; i++)
		items[i] = (struct item){(unsigned)prng_below(prng, keys), i};
	sort(items, count, sizeof(items[0]), compare_keys, &direction);
	for (size_t i = 1; i < count; i++) {
		int order = compare_keys(&items[i - 1], &items[i], &direction);
		ck_assert_int_le(order, 0);
		if (order == 0)
			ck_assert_uint_lt(items[i - 1].place, items[i].place);
	}
}

START_TEST(any_number_of_items_comes_in_order_and_equal_ones_stay)
{
	struct prng prng;
	prng_seed(&prng, 1);
	for (size_t count = 0; count <= ITEMS_MAX; count++) {
		check_sorted(count, 5, 1, &prng);
		check_sorted(count, 1000000, -1, &prng);
	}
}
END_TEST

START_TEST(the_first_items_are_those_of_a_whole_sort)
{
	struct item all[2 * ITEMS_MAX], some[2 * ITEMS_MAX];
	struct prng prng;
	prng_seed(&prng, 2);
	for (unsigned round = 0; round < 5000; round++) {
		size_t count = prng_below(&prng, ITEMS_MAX + 1);
		size_t wanted = prng_below(&prng, 1 + prng_below(&prng, count + 1));
		unsigned keys = 1 + (unsigned)prng_below(&prng, 200);
		int direction = round % 2 == 0 ? 1 : -1;
		for (unsigned i = 0; i < count; i++) {
			unsigned key = round % 5 == 0 ? i : (unsigned)prng_below(&prng, keys);
			all[i] = some[i] = (struct item){key, i};
		}
		sort(all, count, sizeof(all[0]), compare_keys, &direction);
		sort_first(some, count, wanted, sizeof(some[0]), compare_keys, &direction);
		ck_assert(memcmp(all, some, wanted * sizeof(all[0])) == 0);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("sort", any_number_of_items_comes_in_order_and_equal_ones_stay,
			 the_first_items_are_those_of_a_whole_sort);
}
