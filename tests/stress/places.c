/* tests/stress/places.c - lcores that accept clients at the same time (app/node/requests/places.h):
 * there are never more than maxclients, and every place that is given back can be used again. */
#include "app/node/requests/places.h"

#include "proto/base/prng.h"
#include "tests/stress/threads.h"

#define LCORES 4
#define STEPS  2000000
#define MOST   10u
#define HELD   6u /* by one lcore at most; together they want more than there are */

struct run {
	_Atomic uint32_t taken, inside;
	uint64_t refused[LCORES];
};

static void
leave(struct run *run, unsigned *held)
{
	atomic_fetch_sub(&run->inside, 1);
	places_give(&run->taken);
	(*held)--;
}

static bool
enter(struct run *run, unsigned *held)
{
	if (!places_take(&run->taken, MOST))
		return false;
	THREADS_CHECK(atomic_fetch_add(&run->inside, 1) < MOST);
	(*held)++;
	return true;
}

static void
lcore(void *arg, unsigned self)
{
	struct run *run = arg;
	struct prng prng;
	unsigned held = 0;
	prng_seed(&prng, self);
	for (unsigned i = 0; i < STEPS; i++) {
		if (held == HELD || (held > 0 && prng_below(&prng, 2) == 0))
			leave(run, &held);
		else if (!enter(run, &held))
			run->refused[self - 1]++;
	}
	while (held > 0)
		leave(run, &held);
}

int
main(void)
{
	static struct run run;
	uint64_t refused = 0;
	threads_run(&run, LCORES, lcore);
	for (unsigned i = 0; i < LCORES; i++)
		refused += run.refused[i];
	THREADS_CHECK(refused > 0);
	THREADS_CHECK(atomic_load(&run.taken) == 0);
	for (unsigned i = 0; i < MOST; i++)
		THREADS_CHECK(places_take(&run.taken, MOST));
	THREADS_CHECK(!places_take(&run.taken, MOST));
	return 0;
}
