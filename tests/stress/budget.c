/* tests/stress/budget.c - lcores that fill and empty their stores under one memory budget
 * (app/db/store/budget.h).
 *
 * The total must equal the credit of all lcores, to the byte. The peak must never be below a total
 * that was reached. An lcore's use is negative when it has freed what others allocated.
 */
#include "app/db/store/budget.h"

#include "proto/base/prng.h"
#include "tests/stress/threads.h"

#define LCORES 4
#define STEPS  1000000
/* The most that a step adds or frees: nearly every step must settle its credit. */
#define JUMP (4 * BUDGET_CREDIT)

struct run {
	struct budget budget;
	int64_t credits[LCORES];
};

static uint64_t
peak_of(const struct run *run)
{
	return atomic_load_explicit(&run->budget.peak, memory_order_relaxed);
}

static void
lcore(void *arg, unsigned self)
{
	struct run *run = arg;
	struct prng prng;
	int64_t used = 0, credit = 0;
	uint64_t most = 0;
	prng_seed(&prng, self);
	for (unsigned i = 0; i < STEPS; i++) {
		int64_t step = (int64_t)prng_below(&prng, JUMP), before = credit;
		used += prng_below(&prng, 2) ? step : -step;
		uint64_t taken = budget_settle(&run->budget, &credit, used);
		THREADS_CHECK(credit >= used && credit - used < 2 * BUDGET_CREDIT);
		if (credit != before && taken > most)
			most = taken;
		THREADS_CHECK(peak_of(run) >= most);
	}
	run->credits[self - 1] = credit;
}

int
main(void)
{
	static struct run run;
	int64_t sum = 0;
	threads_run(&run, LCORES, lcore);
	for (unsigned i = 0; i < LCORES; i++)
		sum += run.credits[i];
	THREADS_CHECK(atomic_load(&run.budget.taken) == sum);
	printf("stress/budget: %u lcores hold %lld KB, %llu at most\n", LCORES,
	       (long long)sum / 1024, (unsigned long long)peak_of(&run) / 1024);
	return 0;
}
