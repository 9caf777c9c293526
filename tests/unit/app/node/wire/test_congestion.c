/* tests/unit/app/node/wire/test_congestion.c - when an lcore waits for its driver,
 * and when it gives up waiting. */
#include "app/node/wire/congestion.h"
#include "tests/unit/runner.h"

#define START 1000000ull

START_TEST(a_driver_that_takes_all_is_never_waited_for)
{
	struct congestion c = {0};
	for (uint64_t now = START; now < START + 2 * CONGESTION_STUCK_US; now += 100)
		ck_assert(!congestion_update(&c, 0, now));
}
END_TEST

START_TEST(what_it_owes_is_waited_for_until_it_is_stuck)
{
	struct congestion c = {0};
	ck_assert(congestion_update(&c, 32, START));
	ck_assert(congestion_update(&c, 32, START + CONGESTION_STUCK_US - 1));
	ck_assert(!congestion_update(&c, 32, START + CONGESTION_STUCK_US));
	/* congestion.h "Stuck driver". */
	ck_assert(!congestion_update(&c, 1024, START + CONGESTION_STUCK_US + 1));
}
END_TEST

START_TEST(one_frame_taken_is_progress)
{
	struct congestion c = {0};
	uint64_t now = START;
	for (uint32_t pending = 100; pending > 0; pending--, now += CONGESTION_STUCK_US - 1)
		ck_assert(congestion_update(&c, pending, now));
	ck_assert(!congestion_update(&c, 0, now));
}
END_TEST

START_TEST(a_stuck_driver_that_moves_again_is_waited_for_again)
{
	struct congestion c = {0};
	congestion_update(&c, 1024, START);
	ck_assert(!congestion_update(&c, 1024, START + CONGESTION_STUCK_US));
	ck_assert(congestion_update(&c, 800, START + CONGESTION_STUCK_US + 1));
	ck_assert(congestion_update(&c, 800, START + 2 * CONGESTION_STUCK_US));
	ck_assert(!congestion_update(&c, 800, START + 2 * CONGESTION_STUCK_US + 1));
}
END_TEST

START_TEST(more_frames_are_no_progress)
{
	struct congestion c = {0};
	congestion_update(&c, 10, START);
	ck_assert(congestion_update(&c, 20, START + CONGESTION_STUCK_US - 1));
	ck_assert(!congestion_update(&c, 30, START + CONGESTION_STUCK_US));
}
END_TEST

START_TEST(a_new_debt_begins_a_new_wait)
{
	struct congestion c = {0};
	congestion_update(&c, 10, START);
	congestion_update(&c, 0, START + 1);
	ck_assert(congestion_update(&c, 10, START + CONGESTION_STUCK_US));
	ck_assert(congestion_update(&c, 10, START + 2 * CONGESTION_STUCK_US - 1));
	ck_assert(!congestion_update(&c, 10, START + 2 * CONGESTION_STUCK_US));
}
END_TEST

int
main(void)
{
	return RUN_CASES("congestion", a_driver_that_takes_all_is_never_waited_for,
			 what_it_owes_is_waited_for_until_it_is_stuck, one_frame_taken_is_progress,
			 a_stuck_driver_that_moves_again_is_waited_for_again,
			 more_frames_are_no_progress, a_new_debt_begins_a_new_wait);
}
