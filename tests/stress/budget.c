/* tests/stress/budget.c - lcores that fill and empty their stores under one memory budget
 * (app/store/budget.h).
 *
 * The total must equal the credit of all lcores, to the byte. The peak must never be below a total
 * that was reached. No lcore may lose another's bit that says that it has nothing left to evict.
 */
#include "app/store/budget.h"

#include <stdbool.h>

#include "proto/base/prng.h"
#include "tests/stress/threads.h"

#define LCORES 4
#define STEPS  1000000
/* The most that a step adds or frees: nearly every step must settle its credit. */
#define JUMP (4u * BUDGET_CREDIT)

struct run {
	struct budget budget;
	uint64_t credits[LCORES];
};

static uint64_t
peak_of(const struct run *run)
{
	return atomic_load_explicit(&run->budget.peak, memory_order_relaxed);
}

static bool
flag_is_set(const struct run *run, unsigned self)
{
	return (atomic_load_explicit(&run->budget.cannot_evict, memory_order_relaxed) >> self &
		1) != 0;
}

static void /* NOLINTNEXTLINE(readability-function-size): each check is a level of its macro */
lcore(void *arg, unsigned self)
{
	struct run *run = arg;
	struct prng prng;
	uint64_t used = 0, credit = 0, most = 0;
	prng_seed(&prng, self);
	for (unsigned i = 0; i < STEPS; i++) {
		uint64_t step = prng_below(&prng, JUMP), before = credit;
		used = prng_below(&prng, 2) || used < step ? used + step : used - step;
		uint64_t taken = budget_settle(&run->budget, &credit, used);
		THREADS_CHECK(credit >= used && credit - used < (uint64_t)2 * BUDGET_CREDIT);
		if (credit != before && taken > most)
			most = taken;
		THREADS_CHECK(peak_of(run) >= most);
		bool cannot_evict = prng_below(&prng, 2) != 0;
		budget_set_cannot_evict(&run->budget, self, cannot_evict);
		THREADS_CHECK(flag_is_set(run, self) == cannot_evict);
	}
	run->credits[self - 1] = credit;
}

int
main(void)
{
	static struct run run;
	uint64_t sum = 0;
	threads_run(&run, LCORES, lcore);
	for (unsigned i = 0; i < LCORES; i++)
		sum += run.credits[i];
	THREADS_CHECK(budget_taken(&run.budget) == sum);
	printf("stress/budget: %u lcores hold %llu KB, %llu at most\n", LCORES,
	       (unsigned long long)sum / 1024, (unsigned long long)peak_of(&run) / 1024);
	return 0;
}
