/* tests/unit/app/data/persist/test_allowance.c - the allowance for sizes that no live test can
 * afford. The expectations are the rules in app/doc/operate/sizing.md. */
#include "app/data/persist/allowance.h"

#include "tests/unit/runner.h"

#define MB(n) ((uint64_t)(n) << 20)

/* It has 1,000 MB of keys at the cut. */
static struct allowance_facts
growing_node(uint64_t room_mb)
{
	const struct memory_use use = {.keys = MB(1000), .room = MB(room_mb)};
	return (struct allowance_facts){.at_cut = use, .now = use, .node_grows = true};
}

static struct allowance_facts
fixed_node(uint64_t capacity_mb, uint64_t overdraft_mb, uint64_t room_mb)
{
	struct allowance_facts f = growing_node(room_mb);
	f.node_grows = false;
	f.capacity = MB(capacity_mb);
	f.overdraft_size = MB(overdraft_mb);
	return f;
}

/* Returns how many megabytes of old values are allowed, with so much stream for each. */
static uint64_t
allowed_mb(struct allowance_facts f, unsigned stream_mb)
{
	for (uint64_t mb = 0;; mb++) {
		f.pile += MB(1);
		f.now.buffers += MB(1);
		f.now.stream += MB(stream_mb);
		if (allowance_is_exceeded(&f))
			return mb;
	}
}

START_TEST(a_snapshot_gets_half_of_a_small_room)
{
	ck_assert_uint_eq(allowed_mb(growing_node(100), 0), 50);
	ck_assert_uint_eq(allowed_mb(growing_node(90), 1), 30);
	ck_assert_uint_eq(allowed_mb(growing_node(0), 0), 4);
}
END_TEST

START_TEST(it_leaves_128_mb_of_a_large_room)
{
	ck_assert_uint_eq(allowed_mb(growing_node(30128), 0), 30000);
}
END_TEST

START_TEST(new_keys_and_other_programs_take_from_the_room)
{
	struct allowance_facts f = growing_node(100);
	f.now.keys += MB(60);
	ck_assert_uint_eq(allowed_mb(f, 0), 20);
	f = growing_node(30000);
	f.now.room = MB(10);
	ck_assert_uint_eq(allowed_mb(f, 0), 10);
}
END_TEST

START_TEST(deleted_values_cost_nothing_unless_they_are_copied)
{
	struct allowance_facts f = growing_node(100);
	f.pile = MB(900);
	ck_assert_uint_eq(allowed_mb(f, 0), 50);
	f.pile = 0;
	f.now.keys = MB(100);
	ck_assert_uint_eq(allowed_mb(f, 0), 50);
}
END_TEST

START_TEST(a_fixed_node_has_its_free_pages_and_half_of_its_overdraft)
{
	ck_assert_uint_eq(allowed_mb(fixed_node(1100, 40, 5000), 0), 60);
	ck_assert_uint_eq(allowed_mb(fixed_node(1100, 40, 0), 0), 50);
	struct allowance_facts f = fixed_node(1100, 40, 5000);
	f.lacks_pages = true;
	f.overdraft_used = MB(5);
	ck_assert_uint_eq(allowance_free_bytes(&f), MB(15));
}
END_TEST

int
main(void)
{
	return RUN_CASES("allowance", a_snapshot_gets_half_of_a_small_room,
			 it_leaves_128_mb_of_a_large_room,
			 new_keys_and_other_programs_take_from_the_room,
			 deleted_values_cost_nothing_unless_they_are_copied,
			 a_fixed_node_has_its_free_pages_and_half_of_its_overdraft);
}
