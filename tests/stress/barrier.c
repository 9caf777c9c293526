/* tests/stress/barrier.c - lcores that compete for acting, meet, are late and
 * go on (app/sys/threads/ipc/barrier.h).
 *
 * What an actor changes are plain integers, others' too: ThreadSanitizer sees any that are touched
 * without the barrier's order, and the sums at the end show it in any build. Now and then a lcore
 * has asked and wants the barrier no longer. One lcore is always slow: the others must not act
 * again and again while it waits. Some turns turn out to need everybody in the middle, on one lcore
 * at a time: no actor may find another lcore there.
 */
#include "app/sys/threads/ipc/barrier.h"

#include <sched.h>
#include <string.h>

#include "app/sys/threads/ipc/relax.h"
#include "proto/base/prng.h"
#include "tests/stress/threads.h"

#define LCORES     4
#define ACTS       400   /* of each lcore that sleeps while it waits */
#define POLL_ACTS  25    /* of each that polls, which takes long if there are fewer cores */
#define SLOW_ONE   50    /* one turn in so many takes longer than others wait for it */
#define SLOW_SPINS 60000 /* in such a turn */
#define SLOW_LCORE 1     /* each of its turns takes longer than others', but not too long */
#define SLOW_TURN  2000
/* One turn in so many in which the barrier was not had, its reason goes away. */
#define GIVE_UP   4
#define TAKE_ONE  40 /* one turn in so many needs everybody in the middle */
#define TURNS_MAX 100000000ul

struct own {
	alignas(64) uint64_t turns; /* written by its lcore between meetings, and by actors */
	uint64_t given;             /* by actors, as the lcore has found it */
	bool half;                  /* its lcore is in the middle of a turn */
	_Atomic unsigned acts;      /* of this lcore */
	unsigned seen[LCORES + 1];  /* others' acts, since it waits for its own */
};

struct run {
	struct barrier barrier;
	unsigned most; /* acts of each lcore */
	struct own own[LCORES + 1];
	uint64_t inside; /* more than none: two actors at a time */
	uint64_t acts, seen_turns;
	_Atomic bool upgrade_lock; /* its holder may take the barrier */
	_Atomic unsigned done;     /* lcores that have acted often enough */
	_Atomic unsigned left;     /* and have ended their last turn */
};

static void
act(struct run *run, unsigned self)
{
	uint64_t sum = 0;
	THREADS_CHECK(run->inside == 0);
	run->inside = self;
	for (unsigned i = 1; i <= LCORES; i++) {
		sum += run->own[i].turns;
		THREADS_CHECK(!run->own[i].half || i == self);
		run->own[i].given++;
	}
	THREADS_CHECK(sum >= run->seen_turns); /* no turn is lost from sight */
	run->seen_turns = sum;
	run->acts++;
	for (unsigned i = 1; i <= LCORES; i++)
		sum -= run->own[i].turns;
	THREADS_CHECK(sum == 0); /* nobody went on meanwhile */
	THREADS_CHECK(run->inside == self);
	run->inside = 0;
}

/* A long command. */
static void
dawdle(struct prng *prng, unsigned spins)
{
	for (unsigned i = 0; i < spins; i++)
		prng_next(prng);
}

/* barrier.h "Barrier within a command" */
static void
take(struct run *run, unsigned self)
{
	struct own *own = &run->own[self];
	uint64_t given = own->given;
	if (atomic_exchange(&run->upgrade_lock, true))
		return;
	own->half = true;
	do
		barrier_take(&run->barrier, self);
	while (!barrier_enter(&run->barrier, self));
	THREADS_CHECK(own->given == given);
	act(run, self);
	own->half = false;
	barrier_leave(&run->barrier, self);
	atomic_store(&run->upgrade_lock, false);
}

/* The lcore has asked in vain, and from now on others act once at most: those that had asked
 * before (barrier.h "Actors in order"). */
static void
begin_to_wait(struct run *run, unsigned self)
{
	for (unsigned i = 1; i <= LCORES; i++)
		run->own[self].seen[i] = atomic_load(&run->own[i].acts);
}

/* It was not had in this turn. False: its reason has gone away. */
static bool
wait_on(struct run *run, unsigned self, bool waits, struct prng *prng)
{
	if (!waits)
		begin_to_wait(run, self);
	if (self == SLOW_LCORE || prng_below(prng, GIVE_UP) != 0)
		return true;
	barrier_withdraw(&run->barrier, self);
	return false;
}

static void
check_turn(struct run *run, unsigned self)
{
	for (unsigned i = 1; i <= LCORES; i++)
		THREADS_CHECK(atomic_load(&run->own[i].acts) <= run->own[self].seen[i] + 1);
}

static void
lcore(void *owner, unsigned self)
{
	struct run *run = owner;
	struct own *own = &run->own[self];
	struct prng prng;
	uint64_t turns = 0, given = 0;
	unsigned acts = 0;
	bool wants = false, waits = false;
	prng_seed(&prng, self);
	while (atomic_load(&run->done) < LCORES) {
		THREADS_CHECK(++turns < TURNS_MAX);
		own->turns++;
		THREADS_CHECK(own->turns == turns && own->given >= given);
		given = own->given;
		if (prng_below(&prng, SLOW_ONE) == 0)
			dawdle(&prng, SLOW_SPINS);
		if (self == SLOW_LCORE)
			dawdle(&prng, SLOW_TURN);
		if (prng_below(&prng, TAKE_ONE) == 0)
			take(run, self);
		barrier_visit(&run->barrier, self);
		wants = acts < run->most && (wants || prng_below(&prng, 3) == 0);
		if (wants && !barrier_enter(&run->barrier, self)) {
			wants = waits = wait_on(run, self, waits, &prng);
			continue;
		}
		if (!wants)
			continue;
		if (waits)
			check_turn(run, self);
		waits = false;
		THREADS_CHECK(barrier_has_stopped(&run->barrier, self % LCORES + 1));
		act(run, self);
		atomic_fetch_add(&own->acts, 1);
		barrier_leave(&run->barrier, self);
		wants = false;
		if (++acts == run->most)
			atomic_fetch_add(&run->done, 1);
		if (prng_below(&prng, 4) == 0)
			sched_yield();
	}
	atomic_fetch_add(&run->left, 1);
	while (atomic_load(&run->left) < LCORES) { /* another one may have taken the barrier */
		barrier_visit(&run->barrier, self);
		relax_sleep_briefly();
	}
}

static void
compete(struct run *run, bool shares_cores, unsigned acts)
{
	run->most = acts;
	barrier_init(&run->barrier, LCORES, shares_cores);
	threads_run(run, LCORES, lcore);
	uint64_t given = 0;
	for (unsigned i = 1; i <= LCORES; i++)
		given += run->own[i].given;
	THREADS_CHECK(run->acts > (uint64_t)LCORES * acts && given == run->acts * LCORES);
	THREADS_CHECK(!barrier_is_asked(&run->barrier));
}

int
main(void)
{
	static struct run runs[2];
	compete(&runs[0], true, ACTS);
	compete(&runs[1], false, POLL_ACTS);
	return 0;
}
