/* tests/unit/app/serve/test_pipeline_budget.c - the limits of pipelines in one barrier. */
#include "app/serve/pipeline_budget.h"

#include "tests/unit/runner.h"

START_TEST(the_budget_grows_with_the_wait_up_to_its_limit)
{
	const uint64_t full_us = PIPELINE_CALLS_MAX / PIPELINE_RATE;
	ck_assert_uint_eq(pipeline_budget(0), PIPELINE_CALLS);
	ck_assert_uint_lt(pipeline_budget(full_us - 1), PIPELINE_CALLS_MAX);
	ck_assert_uint_eq(pipeline_budget(full_us), PIPELINE_CALLS_MAX);
	ck_assert_uint_eq(pipeline_budget(full_us + 1), PIPELINE_CALLS_MAX);
}
END_TEST

int
main(void)
{
	return RUN_CASES("pipeline_budget", the_budget_grows_with_the_wait_up_to_its_limit);
}
