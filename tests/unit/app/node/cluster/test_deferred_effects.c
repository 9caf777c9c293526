/* tests/unit/app/node/cluster/test_deferred_effects.c - what waits for the disk leaves in order,
 * and only when it may (deferred_effects.h). */
#include <string.h>

#include "app/node/cluster/deferred_effects.h"
#include "cluster/core/view.h"
#include "tests/unit/app/db/store/limited.h"
#include "tests/unit/runner.h"

static struct allocator allocator;
static struct deferred deferred;

static void
fresh(void)
{
	allocator_init_libc(&allocator);
	deferred_effects_init(&deferred, &allocator);
}

static bool
hold(uint64_t after, bus_link link, const char *text)
{
	struct effect effect = {.kind = EFFECT_SEND, .after = after, .link = link};
	struct span frame = {(const uint8_t *)text, strlen(text)};
	return deferred_effects_add_frame(&deferred, &effect, frame);
}

/* The link of the next that may leave; 0: none. */
static bus_link
take(uint64_t durable)
{
	struct deferred_effect *item = deferred_effects_take(&deferred, durable);
	if (item == NULL)
		return 0;
	bus_link link = item->effect.link;
	deferred_effects_free(&deferred, item);
	return link;
}

START_TEST(a_frame_waits_for_its_number)
{
	fresh();
	ck_assert(hold(7, 1, "vote"));
	ck_assert_uint_eq(take(0), 0);
	ck_assert_uint_eq(take(6), 0);
	ck_assert_uint_eq(take(7), 1);
	ck_assert_uint_eq(take(7), 0);
	deferred_effects_close(&deferred);
}
END_TEST

START_TEST(what_waits_for_one_number_leaves_in_the_order_it_came)
{
	fresh();
	for (bus_link link = 1; link <= 4; link++)
		ck_assert(hold(5, link, "win"));
	for (bus_link link = 1; link <= 4; link++)
		ck_assert_uint_eq(take(5), link);
	deferred_effects_close(&deferred);
}
END_TEST

START_TEST(a_later_effect_that_waits_for_less_overtakes)
{
	fresh();
	ck_assert(hold(9, 1, "win"));
	ck_assert(hold(8, 2, "vote"));
	ck_assert_uint_eq(take(8), 2);
	ck_assert_uint_eq(take(8), 0);
	ck_assert_uint_eq(take(9), 1);
	deferred_effects_close(&deferred);
}
END_TEST

START_TEST(a_frame_is_a_copy)
{
	char text[] = "vote";
	fresh();
	ck_assert(hold(1, 3, text));
	memset(text, 'x', sizeof(text) - 1);
	struct deferred_effect *item = deferred_effects_take(&deferred, 1);
	ck_assert_ptr_nonnull(item);
	ck_assert_uint_eq(item->len, 4);
	ck_assert_mem_eq(item->frame, "vote", 4);
	deferred_effects_free(&deferred, item);
	deferred_effects_close(&deferred);
}
END_TEST

START_TEST(frames_beyond_the_limit_are_refused_and_effects_without_one_are_not)
{
	static uint8_t big[DEFERRED_BYTES_MAX / 2];
	struct effect send = {.kind = EFFECT_SEND, .after = 1};
	struct effect role = {.kind = EFFECT_ROLE, .after = 1};
	fresh();
	ck_assert(deferred_effects_add_frame(&deferred, &send, (struct span){big, sizeof(big)}));
	ck_assert(deferred_effects_add_frame(&deferred, &send, (struct span){big, sizeof(big)}));
	ck_assert(!deferred_effects_add_frame(&deferred, &send, (struct span){big, 1}));
	deferred_effects_add_change(&deferred, &role);
	ck_assert_uint_eq(deferred.count, 3);
	deferred_effects_free(&deferred, deferred_effects_take(&deferred, 1));
	ck_assert(deferred_effects_add_frame(&deferred, &send, (struct span){big, 1}));
	deferred_effects_close(&deferred);
}
END_TEST

static void
change(enum effect_kind kind, uint64_t after, uint32_t node, uint64_t number)
{
	struct effect effect = {.kind = kind, .after = after, .node = node, .number = number};
	deferred_effects_add_change(&deferred, &effect);
}

static void
expect_change(uint64_t durable, enum effect_kind kind, uint32_t node, uint64_t number)
{
	struct deferred_effect *item = deferred_effects_take(&deferred, durable);
	ck_assert_ptr_nonnull(item);
	ck_assert_int_eq(item->effect.kind, kind);
	ck_assert_uint_eq(item->effect.node, node);
	ck_assert_uint_eq(item->effect.number, number);
	deferred_effects_free(&deferred, item);
}

START_TEST(without_memory_a_frame_is_refused_and_changes_up_to_the_limit_all_wait)
{
	struct limited memory;
	limited_init(&memory);
	memory.refuse_all = true;
	deferred_effects_init(&deferred, &memory.table);
	ck_assert(!hold(1, 1, "vote"));
	for (unsigned round = 0; round < 2; round++) {
		for (uint32_t node = 1; node <= DEFERRED_CHANGES_MAX; node++)
			change(EFFECT_ROLE, 1, node, 0);
		for (uint32_t node = 1; node <= DEFERRED_CHANGES_MAX; node++)
			expect_change(1, EFFECT_ROLE, node, 0);
		ck_assert_ptr_null(deferred_effects_take(&deferred, 1));
	}
}
END_TEST

START_TEST(a_change_past_the_limit_displaces_the_oldest_that_is_superseded)
{
	fresh();
	change(EFFECT_ROLE, 1, 7, 0); /* the only one of its save */
	change(EFFECT_DROP_ALL, 2, NODE_NONE, 0);
	change(EFFECT_PAUSE_WRITES, 2, NODE_NONE, 0);
	change(EFFECT_ROLE, 2, NODE_NONE, 0);
	change(EFFECT_ROLE, 2, 5, ROLE_OTHER_SHARD);
	for (uint32_t node = 6; node <= DEFERRED_CHANGES_MAX + 1; node++)
		change(EFFECT_ROLE, 2, node, 0);
	ck_assert_uint_eq(deferred.count, DEFERRED_CHANGES_MAX);
	expect_change(1, EFFECT_ROLE, 7, 0);
	expect_change(2, EFFECT_DROP_ALL, NODE_NONE, 0);
	expect_change(2, EFFECT_PAUSE_WRITES, NODE_NONE, 0);
	expect_change(2, EFFECT_ROLE, NODE_NONE, 0);
	expect_change(2, EFFECT_ROLE, 6, ROLE_OTHER_SHARD);
	for (uint32_t node = 7; node <= DEFERRED_CHANGES_MAX + 1; node++)
		expect_change(2, EFFECT_ROLE, node, 0);
	ck_assert_ptr_null(deferred_effects_take(&deferred, 2));
}
END_TEST

START_TEST(closing_gives_all_memory_back)
{
	fresh();
	ck_assert(hold(1, 1, "a"));
	ck_assert(hold(2, 2, "bb"));
	ck_assert_uint_gt(allocator.used, 0);
	deferred_effects_close(&deferred);
	ck_assert_uint_eq(allocator.used, 0);
	ck_assert_uint_eq(deferred.bytes, 0);
}
END_TEST

int
main(void)
{
	return RUN_CASES("deferred_effects", a_frame_waits_for_its_number,
			 what_waits_for_one_number_leaves_in_the_order_it_came,
			 a_later_effect_that_waits_for_less_overtakes, a_frame_is_a_copy,
			 frames_beyond_the_limit_are_refused_and_effects_without_one_are_not,
			 without_memory_a_frame_is_refused_and_changes_up_to_the_limit_all_wait,
			 a_change_past_the_limit_displaces_the_oldest_that_is_superseded,
			 closing_gives_all_memory_back);
}
