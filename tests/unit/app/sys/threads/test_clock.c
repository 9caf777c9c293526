/* tests/unit/app/sys/threads/test_clock.c - the wall clock from the TSC, half a second after it was
 * set. */
#include <stdlib.h>
#include <time.h>

#include "app/sys/threads/clock.h"
#include "tests/unit/runner.h"

#define TOLERATED_US 300 /* the kernel's clock may be slewed by 500 ppm meanwhile */

/* The least of some looks: this process may be interrupted between the two clocks. */
static int64_t
error_us(const struct clock *clock)
{
	int64_t least = INT64_MAX;
	for (unsigned i = 0; i < 100; i++) {
		struct timespec now;
		clock_gettime(CLOCK_REALTIME, &now);
		int64_t ours = (int64_t)clock_now_us(clock) + atomic_load(&clock->unix_offset_us);
		int64_t error = llabs(ours - (now.tv_sec * 1000000 + now.tv_nsec / 1000));
		least = error < least ? error : least;
	}
	return least;
}

START_TEST(it_goes_as_fast_as_the_kernels)
{
	const struct timespec half = {.tv_nsec = 500000000};
	struct clock clock;
	clock_init(&clock);
	ck_assert_int_le(error_us(&clock), TOLERATED_US);
	nanosleep(&half, NULL);
	ck_assert_int_le(error_us(&clock), TOLERATED_US);
}
END_TEST

int
main(void)
{
	return RUN_CASES("clock", it_goes_as_fast_as_the_kernels);
}
