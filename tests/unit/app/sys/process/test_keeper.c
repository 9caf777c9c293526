/* tests/unit/app/sys/process/test_keeper.c - the keeper goes on after a fault in damaged memory. */
#include "app/sys/process/keeper.h"

#include <signal.h>

#include "tests/unit/runner.h"

static void
raise_signal(void *number)
{
	raise(*(int *)number);
}

START_TEST(a_fault_ends_only_its_step)
{
#ifndef __SANITIZE_ADDRESS__ /* it reports faults instead */
	ck_assert(!keeper_try(raise_signal, &(int){SIGSEGV}));
	ck_assert(!keeper_try(raise_signal, &(int){SIGABRT}));
#endif
	ck_assert(keeper_try(raise_signal, &(int){0}));
}
END_TEST

int
main(void)
{
	return RUN_CASES("keeper", a_fault_ends_only_its_step);
}
