/* tests/unit/app/sys/threads/test_preempt.c - on its core all the time, or not. */
#include <signal.h>
#include <sys/time.h>

#include "app/sys/threads/preempt.h"
#include "tests/unit/runner.h"

static atomic_uint signals;

static void
count_signal(int number)
{
	(void)number;
	signals++;
}

START_TEST(a_signal_interrupts_the_thread)
{
	const struct timeval moment = {.tv_usec = 1000};
	signal(SIGVTALRM, count_signal);
	setitimer(ITIMER_VIRTUAL, &(struct itimerval){moment, moment}, NULL);
	for (unsigned i = 0; i < 10; i++) {
		preempt_watch();
		for (unsigned seen = signals; signals == seen;)
			;
		ck_assert(!preempt_none() || __rseq_size == 0);
	}
	setitimer(ITIMER_VIRTUAL, &(struct itimerval){0}, NULL);
}
END_TEST

START_TEST(a_moment_of_work_is_not_interrupted)
{
	unsigned kept = 0;
	for (unsigned i = 0; i < 1000; i++) {
		preempt_watch();
		kept += preempt_none();
	}
	ck_assert_uint_ge(kept, 900); /* unless it was at the end of a slice */
}
END_TEST

START_TEST(a_period_is_called_quiet_only_without_a_switch)
{
	const struct preempt_usage before = {.switches = 7, .cpu_us = 5000};
	ck_assert_int_eq(preempt_explain(before, (struct preempt_usage){7, 5001}, 2000),
			 PREEMPTED_NO);
	ck_assert_int_eq(preempt_explain(before, (struct preempt_usage){8, 5999}, 2000),
			 PREEMPTED_YES);
	ck_assert_int_eq(preempt_explain(before, (struct preempt_usage){8, 6000}, 2000),
			 PREEMPTED_UNKNOWN);
}
END_TEST

int
main(void)
{
	return RUN_CASES("preempt", a_signal_interrupts_the_thread,
			 a_moment_of_work_is_not_interrupted,
			 a_period_is_called_quiet_only_without_a_switch);
}
