/* tests/unit/app/data/stream/test_stream_budget.c - the budget for sizes that no live test can
 * afford. The expectations are the rules in app/doc/operate/sizing.md. */
#include "app/data/stream/stream_budget.h"

#include "tests/unit/runner.h"

#define MB(n) ((uint64_t)(n) << 20)

/* All sizes are in MB. The backlog has 16, and the stream has addresses for 4000. */
static const struct {
	uint64_t data, room, growth, output_limit;
	uint64_t bytes, for_absent;
	const char *limit;
} rows[] = {
	{1, 20000, 0, 0, 512, 64, "data"},
	{3000, 20000, 0, 0, 3000, 3000, "data"},
	{10000, 20000, 0, 0, 4000, 4000, "addresses"},
	{3000, 2000, 0, 0, 1000, 1000, "memory"},
	{3000, 2000, 1000, 0, 500, 500, "memory"},
	{3000, 2000, 9000, 0, 256, 16, "memory"},
	{400, 60, 0, 0, 45, 30, "memory"},
	{400, 0, 0, 0, 16, 16, "memory"},
	{3000, 20000, 0, 100, 100, 100, "output_limit"},
	{100, 20000, 0, 2000, 2000, 100, "output_limit"},
	{100, 1000, 0, 2000, 750, 100, "memory"},
	{100, 20000, 0, 2, 16, 16, "backlog"},
};

START_TEST(the_least_limit_decides)
{
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		struct stream_budget budget = stream_budget_of(
			&(struct stream_means){.data = MB(rows[i].data),
					       .room = MB(rows[i].room),
					       .room_with_swap = MB(rows[i].room),
					       .keys_growth = MB(rows[i].growth),
					       .addresses = MB(4000),
					       .backlog = MB(16),
					       .output_limit = MB(rows[i].output_limit)});
		ck_assert_uint_eq(budget.connected.bytes, MB(rows[i].bytes));
		ck_assert_uint_eq(budget.absent.bytes, MB(rows[i].for_absent));
		ck_assert_str_eq(stream_limit_name(budget.connected.limit), rows[i].limit);
	}
}
END_TEST

START_TEST(swap_is_used_only_up_to_the_output_limit)
{
	struct stream_budget budget =
		stream_budget_of(&(struct stream_means){.data = MB(3000),
							.room = MB(60),
							.room_with_swap = MB(8000),
							.addresses = MB(4000),
							.backlog = MB(16)});
	ck_assert_uint_eq(budget.connected.bytes, MB(256));
	ck_assert_uint_eq(budget.absent.bytes, MB(30));
}
END_TEST

int
main(void)
{
	return RUN_CASES("stream budget", the_least_limit_decides,
			 swap_is_used_only_up_to_the_output_limit);
}
