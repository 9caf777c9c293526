/* tests/unit/app/data/stream/test_dataset.c - whose keys we hold, up to which offset, since when
 * not fresh: each change as a stock node makes it. */
#include "app/data/stream/dataset.h"
#include "tests/unit/runner.h"

#define MINUTE 60000000ull

static struct dataset
in_sync(uint64_t at_us)
{
	struct dataset d = {0};
	dataset_stream(&d, at_us);
	return d;
}

static void
expect(struct dataset d, enum dataset_state state, uint64_t fresh_us, uint64_t offset)
{
	dataset_check(&d);
	ck_assert_int_eq(d.state, state);
	ck_assert_uint_eq(d.fresh_us, fresh_us);
	ck_assert_uint_eq(dataset_offset(&d, 100), offset);
	struct dataset copy = dataset_unpack(dataset_pack(&d));
	ck_assert_int_eq(copy.state, d.state);
	ck_assert_uint_eq(copy.fresh_us, d.fresh_us);
}

START_TEST(only_the_stream_keeps_data_fresh)
{
	struct dataset d = in_sync(MINUTE);
	dataset_hear(&d, 2 * MINUTE);
	expect(d, DATASET_STREAMING, 2 * MINUTE, 100);
	dataset_lose_link(&d);
	dataset_hear(&d, 3 * MINUTE); /* -NOAUTH, empty lines before a payload */
	dataset_lose_link(&d);        /* an attempt that failed */
	expect(d, DATASET_WHOLE, 2 * MINUTE, 100);
	dataset_stream(&d, 4 * MINUTE);
	expect(d, DATASET_STREAMING, 4 * MINUTE, 100);
}
END_TEST

START_TEST(refused_content_leaves_offset_0_until_a_stream_is_accepted)
{
	struct dataset d = in_sync(MINUTE);
	dataset_refuse(&d);
	dataset_lose_link(&d);
	dataset_follow(&d, true);
	dataset_refuse(&d);
	expect(d, DATASET_BEHIND, 0, 0);
	ck_assert(dataset_is_whole(&d) && !dataset_is_eligible(&d));
	dataset_stream(&d, 2 * MINUTE);
	expect(d, DATASET_STREAMING, 2 * MINUTE, 100);
	dataset_clear(&d);
	dataset_refuse(&d);
	expect(d, DATASET_PARTIAL, 0, 0);
}
END_TEST

START_TEST(a_stream_that_is_refused_keeps_nothing_fresh)
{
	struct dataset d = in_sync(MINUTE);
	dataset_lose_link(&d);
	dataset_stream(&d, 2 * MINUTE);
	dataset_refuse_stream(&d, MINUTE);
	expect(d, DATASET_WHOLE, MINUTE, 100);
}
END_TEST

START_TEST(another_shards_keys_count_for_nothing)
{
	struct dataset d = in_sync(MINUTE);
	dataset_lose_link(&d);
	dataset_follow(&d, false);
	expect(d, DATASET_NONE, 0, 0);
	dataset_follow(&d, true); /* its new primary has another address */
	expect(d, DATASET_NONE, 0, 0);
	d = in_sync(MINUTE);
	dataset_lead(&d);
	dataset_follow(&d, false);
	expect(d, DATASET_NONE, 0, 0);
}
END_TEST

START_TEST(the_same_shards_next_primary_changes_neither_offset_nor_age)
{
	struct dataset d = in_sync(MINUTE);
	dataset_follow(&d, true);
	expect(d, DATASET_WHOLE, MINUTE, 100);
	dataset_follow(&d, true);
	expect(d, DATASET_WHOLE, MINUTE, 100);
}
END_TEST

START_TEST(who_led_and_follows_again_is_not_fresh_before_it_has_synced)
{
	struct dataset d = in_sync(MINUTE);
	dataset_lead(&d);
	expect(d, DATASET_OWN, 0, 100);
	dataset_follow(&d, true);
	expect(d, DATASET_WHOLE, 0, 100);
	dataset_lose_link(&d);
	expect(d, DATASET_WHOLE, 0, 100);
}
END_TEST

START_TEST(half_a_payload_is_no_data_whoever_is_followed_next)
{
	struct dataset d = in_sync(MINUTE);
	dataset_lose_link(&d);
	dataset_clear(&d);
	expect(d, DATASET_PARTIAL, 0, 0);
	dataset_lose_link(&d);
	dataset_follow(&d, true);
	dataset_follow(&d, false);
	expect(d, DATASET_PARTIAL, 0, 0);
	dataset_stream(&d, MINUTE);
	expect(d, DATASET_STREAMING, MINUTE, 100);
}
END_TEST

START_TEST(a_file_brings_data_of_unknown_age)
{
	struct dataset d = {0};
	expect(d, DATASET_NONE, 0, 0);
	dataset_restore(&d);
	dataset_follow(&d, true);
	expect(d, DATASET_WHOLE, 0, 100);
	ck_assert(dataset_is_whole(&d));
	ck_assert_uint_eq(dataset_offset(&d, 0), 0); /* and yet there is data */
}
END_TEST

int
main(void)
{
	return RUN_CASES("dataset", only_the_stream_keeps_data_fresh,
			 refused_content_leaves_offset_0_until_a_stream_is_accepted,
			 a_stream_that_is_refused_keeps_nothing_fresh,
			 another_shards_keys_count_for_nothing,
			 the_same_shards_next_primary_changes_neither_offset_nor_age,
			 who_led_and_follows_again_is_not_fresh_before_it_has_synced,
			 half_a_payload_is_no_data_whoever_is_followed_next,
			 a_file_brings_data_of_unknown_age);
}
