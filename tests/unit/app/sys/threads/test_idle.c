/* tests/unit/app/sys/threads/test_idle.c - wake-ups, and the limit on polling. The test moves the
 * clock by hand. */
#include "app/sys/threads/clock.h"
#include "app/sys/threads/idle.h"
#include "tests/unit/runner.h"

#define MAX_US 100u
#define WAITS  6000u

/* Returns the time spent on polling in WAITS waits, whose work comes after gap_us. */
static uint64_t
polled_us(struct idle *idle, unsigned gap_us, unsigned step_us)
{
	struct clock clock = {0};
	for (unsigned i = 0; i < WAITS; i++) {
		uint64_t work_at_us = clock.start_us + gap_us;
		idle_busy(idle);
		while (idle_poll(idle, &clock, MAX_US) && idle->poll == IDLE_POLL_RUNS &&
		       clock.start_us < work_at_us)
			clock.start_us += step_us;
	}
	return clock.start_us;
}

START_TEST(polling_in_vain_costs_a_few_microseconds_for_each_wait)
{
	struct idle idle = {0};
	ck_assert_uint_le(polled_us(&idle, 10 * MAX_US, MAX_US + 1), UINT64_C(4) * WAITS);
	/* Another thread keeps the core for a time slice. */
	ck_assert_uint_le(polled_us(&idle, MAX_US / 2, 3000), WAITS + 3000);
}
END_TEST

START_TEST(polling_resumes_and_goes_on_while_it_finds_work)
{
	struct clock clock = {0};
	struct idle idle = {0};
	ck_assert(idle_poll(&idle, &clock, MAX_US));
	clock.start_us += UINT64_C(1) << 40;
	idle_poll(&idle, &clock, MAX_US);
	ck_assert(!idle_poll(&idle, &clock, MAX_US));
	for (unsigned i = 0; i < WAITS && !idle_poll(&idle, &clock, MAX_US); i++)
		idle_busy(&idle);
	for (unsigned i = 0; i < 10; i++) {
		clock.start_us += MAX_US;
		ck_assert(idle_poll(&idle, &clock, MAX_US));
		idle_busy(&idle);
		ck_assert(idle_poll(&idle, &clock, MAX_US));
	}
}
END_TEST

static bool
finds_nothing(void *idle_to_wake)
{
	if (idle_to_wake != NULL)
		idle_wake(idle_to_wake);
	return false;
}

START_TEST(each_wake_up_ends_one_sleep)
{
	struct idle idle;
	ck_assert_int_eq(idle_init(&idle), 0);
	idle_sleep_at_once(&idle);
	for (unsigned i = 0; i < 6; i++) {
		idle.lacks_pwait2 |= i >= 3;
		idle_wait(&idle, IDLE_SLEEP_MAX_US, finds_nothing, &idle);
		ck_assert_int_eq(idle.event_count, 1);
		ck_assert(idle_was_woken_by(&idle, idle.event_fd));
		ck_assert(!idle_was_woken_by(&idle, idle.epoll_fd));
		idle_wait(&idle, 1, finds_nothing, NULL);
		ck_assert_int_eq(idle.event_count, 0);
	}
	idle_close(&idle);
}
END_TEST

START_TEST(a_wait_for_a_thread_sleeps_at_once_when_its_polling_has_ended)
{
	struct clock clock = {0};
	struct idle idle;
	ck_assert_int_eq(idle_init(&idle), 0);
	while (idle_poll(&idle, &clock, MAX_US))
		clock.start_us += MAX_US;
	idle_wait(&idle, IDLE_SLEEP_MAX_US, finds_nothing, &idle);
	ck_assert_int_eq(idle.event_count, 1);
	idle_close(&idle);
}
END_TEST

START_TEST(work_after_a_sleep_is_no_success_of_polling)
{
	struct idle idle;
	ck_assert_int_eq(idle_init(&idle), 0);
	idle.spins_now = 1;
	idle.skips_max = 7;
	while (idle.event_count == 0)
		idle_wait(&idle, IDLE_SLEEP_MAX_US, finds_nothing, &idle);
	idle_busy(&idle);
	ck_assert_uint_eq(idle.skips_max, 7);
	idle_close(&idle);
}
END_TEST

int
main(void)
{
	return RUN_CASES("idle", polling_in_vain_costs_a_few_microseconds_for_each_wait,
			 polling_resumes_and_goes_on_while_it_finds_work,
			 each_wake_up_ends_one_sleep,
			 a_wait_for_a_thread_sleeps_at_once_when_its_polling_has_ended,
			 work_after_a_sleep_is_no_success_of_polling);
}
