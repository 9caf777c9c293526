/* app/sys/threads/ipc/barrier.c - a state per lcore, and one word that names the actor.
 *
 * STOPPED may go back to WAITING: if one lcore has given up waiting, the actor resumes those that
 * it has stopped already.
 */
#include "app/sys/threads/ipc/barrier.h"

#include "app/sys/threads/ipc/relax.h"
#include "proto/base/assert.h"

#define SPINS         100 /* polls before an lcore on a shared core sleeps */
#define YIELD_US      50u
#define DOUBLINGS_MAX 6u /* of the time for which lcores wait */

enum { FREE, WAITING, STOPPED };

static inline bool
may_move(unsigned from, unsigned to)
{
	static const uint8_t allowed[] = {
		[FREE] = 1u << WAITING,
		[WAITING] = 1u << FREE | 1u << STOPPED,
		[STOPPED] = 1u << FREE | 1u << WAITING,
	};
	return (allowed[from] >> to & 1) != 0;
}

/* Changes a state that no other lcore may change at this moment. */
static void
set_state(struct barrier *barrier, unsigned lcore, unsigned to)
{
	_Atomic unsigned *state = &barrier->at[lcore].state;
	DASSERT(may_move(atomic_load_explicit(state, memory_order_relaxed), to));
	atomic_store_explicit(state, to, memory_order_release);
}

/* Changes a state for which its lcore and the actor may race. Returns false if it was not from. */
static bool
move(struct barrier *barrier, unsigned lcore, unsigned from, unsigned to)
{
	DASSERT(may_move(from, to));
	return atomic_compare_exchange_strong_explicit(&barrier->at[lcore].state, &from, to,
						       memory_order_acq_rel, memory_order_acquire);
}

/* Waits for the word to change, a little. Returns how many looks that were, together with those
 * before: a sleep for nothing counts as BARRIER_SPINS. */
static unsigned
wait_for(struct barrier *barrier, unsigned self, _Atomic unsigned *word, unsigned seen,
	 unsigned spins)
{
	if (!barrier->shares_cores || spins < SPINS) {
		relax(spins);
		return spins + 1;
	}
	atomic_exchange(&barrier->at[self].asleep, 1);
	bool changed = relax_sleep(word, seen, BARRIER_SLEEP_US);
	atomic_store_explicit(&barrier->at[self].asleep, 0, memory_order_relaxed);
	return spins + (changed ? 1 : BARRIER_SPINS);
}

/*
 * Wakes an lcore after the word that it waits on has changed. asleep is read by adding 0, because a
 * plain load could be ordered before that change, and then neither side would see the other.
 */
static void
wake(struct barrier *barrier, unsigned lcore, _Atomic unsigned *word)
{
	if (barrier->shares_cores && atomic_fetch_add(&barrier->at[lcore].asleep, 0) != 0)
		relax_wake(word);
}

void
barrier_init(struct barrier *barrier, unsigned count, bool shares_cores)
{
	ASSERT(count < BARRIER_LCORES_MAX);
	barrier->count = count;
	barrier->shares_cores = shares_cores;
	atomic_init(&barrier->wakeups, 0);
	atomic_init(&barrier->actor, 0);
	atomic_init(&barrier->late, 0);
	atomic_init(&barrier->closed, 0);
	atomic_init(&barrier->failures, 0);
	atomic_init(&barrier->deadlines, 0);
	atomic_init(&barrier->asked, 0);
	for (unsigned i = 0; i < BARRIER_LCORES_MAX; i++) {
		atomic_init(&barrier->at[i].state, FREE);
		atomic_init(&barrier->at[i].since, 0);
		atomic_init(&barrier->at[i].asleep, 0);
		barrier->at[i].takes = false;
	}
}

/* Returns the first lcore besides self that does not wait; 0: all wait. */
static unsigned
absent(struct barrier *barrier, unsigned self)
{
	for (unsigned i = 1; i <= barrier->count; i++)
		if (i != self &&
		    atomic_load_explicit(&barrier->at[i].state, memory_order_acquire) != WAITING)
			return i;
	return 0;
}

static bool
some_are_late(const struct barrier *barrier)
{
	return atomic_load_explicit(&barrier->late, memory_order_relaxed) != 0;
}

/* Returns whether waiting can succeed. If not, a late lcore may need this core. */
static bool
may_wait(struct barrier *barrier, unsigned self)
{
	barrier_check_in(barrier, self);
	unsigned late = atomic_load_explicit(&barrier->late, memory_order_relaxed);
	if (late != 0 && barrier->shares_cores)
		relax_sleep(&barrier->late, late, YIELD_US);
	return !some_are_late(barrier);
}

/* The first lcore that runs out of patience ends the wait for all. See rule "Late lcores". */
static bool
gives_up(struct barrier *barrier, unsigned self, unsigned spins)
{
	unsigned failures = atomic_load_explicit(&barrier->failures, memory_order_relaxed);
	unsigned late = 0, none = 0;
	if (spins < (unsigned)BARRIER_SPINS
			    << (failures < DOUBLINGS_MAX ? failures : DOUBLINGS_MAX))
		return some_are_late(barrier);
	for (unsigned i = 1; i <= barrier->count; i++)
		if (i != self && atomic_load(&barrier->at[i].state) == FREE)
			late |= 1u << i;
	if (atomic_compare_exchange_strong(&barrier->late, &none, late)) {
		atomic_fetch_or(&barrier->closed, late);
		atomic_fetch_add(&barrier->failures, 1);
		atomic_fetch_add(&barrier->deadlines, 1);
	}
	return true;
}

static void
reopen(struct barrier *barrier)
{
	atomic_store_explicit(&barrier->closed, 0, memory_order_relaxed);
	atomic_store_explicit(&barrier->late, 0, memory_order_relaxed);
	atomic_store_explicit(&barrier->failures, 0, memory_order_relaxed);
}

static bool
stop_all(struct barrier *barrier, unsigned self)
{
	for (unsigned i = 1; i <= barrier->count; i++) {
		if (i == self || move(barrier, i, WAITING, STOPPED))
			continue;
		for (unsigned j = 1; j < i; j++)
			if (j != self)
				move(barrier, j, STOPPED, WAITING);
		return false;
	}
	return true;
}

/* Returns the lcore with the oldest request; 0: there is none. See rule "Actors in order". */
static unsigned
first(struct barrier *barrier)
{
	uint64_t since = UINT64_MAX;
	unsigned found = 0;
	for (unsigned i = 1; i <= barrier->count; i++) {
		uint64_t other = atomic_load(&barrier->at[i].since);
		if (other == 0 || other >= since)
			continue;
		since = other;
		found = i;
	}
	return found;
}

static bool
is_first(struct barrier *barrier, unsigned self)
{
	if (atomic_load_explicit(&barrier->at[self].since, memory_order_relaxed) == 0)
		atomic_store(&barrier->at[self].since, atomic_fetch_add(&barrier->asked, 1) + 1);
	return first(barrier) == self;
}

bool
barrier_ask(struct barrier *barrier, unsigned self)
{
	unsigned nobody = 0;
	return barrier->count == 1 ||
	       atomic_load_explicit(&barrier->actor, memory_order_relaxed) == self ||
	       (is_first(barrier, self) && atomic_compare_exchange_strong_explicit(
						   &barrier->actor, &nobody, self,
						   memory_order_seq_cst, memory_order_acquire));
}

bool
barrier_enter(struct barrier *barrier, unsigned self)
{
	if (barrier->count == 1)
		return true;
	if (!barrier_ask(barrier, self) || !may_wait(barrier, self))
		return false;
	for (unsigned spins = 0; !gives_up(barrier, self, spins);) {
		unsigned wakeups = atomic_load_explicit(&barrier->wakeups, memory_order_acquire);
		if (absent(barrier, self) == 0 && stop_all(barrier, self))
			return true;
		spins = wait_for(barrier, self, &barrier->wakeups, wakeups, spins);
		if (atomic_load_explicit(&barrier->actor, memory_order_relaxed) != self)
			return false; /* its place was taken by one that waits for it now */
	}
	return false;
}

/*
 * Makes the first requester the actor while no lcore acts. On shared cores that lcore may not be
 * running; this way the others wait for it instead of asking again and again.
 */
static void
give_place(struct barrier *barrier)
{
	unsigned nobody = 0, next = barrier->shares_cores ? first(barrier) : 0;
	if (next != 0 && atomic_compare_exchange_strong(&barrier->actor, &nobody, next) &&
	    atomic_load(&barrier->at[next].since) == 0) /* it has just taken its request back */
		atomic_compare_exchange_strong(&barrier->actor, &next, 0);
}

/* Lets those go that wait for it already. */
void
barrier_withdraw(struct barrier *barrier, unsigned self)
{
	if (atomic_load_explicit(&barrier->at[self].since, memory_order_relaxed) == 0)
		return;
	unsigned actor = self; /* unless another one has taken its place */
	atomic_store(&barrier->at[self].since, 0);
	if (!atomic_compare_exchange_strong(&barrier->actor, &actor, 0))
		return;
	reopen(barrier);
	give_place(barrier);
	for (unsigned i = 1; i <= barrier->count; i++)
		if (i != self && move(barrier, i, WAITING, FREE))
			wake(barrier, i, &barrier->at[i].state);
}

/*
 * An lcore that has only requested the barrier cannot act before self arrives, so self may take its
 * place.
 */
void
barrier_take(struct barrier *barrier, unsigned self)
{
	if (barrier->count == 1)
		return;
	barrier->at[self].takes = true;
	unsigned before = atomic_exchange_explicit(&barrier->actor, self, memory_order_seq_cst);
	if (before == self)
		return;
	atomic_fetch_add(&barrier->wakeups, 1);
	wake(barrier, before, &barrier->wakeups);
}

void
barrier_leave(struct barrier *barrier, unsigned self)
{
	if (barrier->count == 1)
		return;
	if (!barrier->at[self].takes) /* else it keeps its place in the queue */
		atomic_store_explicit(&barrier->at[self].since, 0, memory_order_release);
	barrier->at[self].takes = false;
	reopen(barrier);
	atomic_store_explicit(&barrier->actor, 0, memory_order_release);
	give_place(barrier);
	for (unsigned i = 1; i <= barrier->count; i++) {
		if (i == self)
			continue;
		set_state(barrier, i, FREE);
		wake(barrier, i, &barrier->at[i].state);
	}
}

bool
barrier_has_stopped(const struct barrier *barrier, unsigned lcore)
{
	return atomic_load_explicit(&barrier->at[lcore].state, memory_order_acquire) == STOPPED;
}

/* The last one who comes wakes the actor. */
static void
show_up(struct barrier *barrier, unsigned self)
{
	set_state(barrier, self, WAITING);
	if (!barrier->shares_cores)
		return;
	atomic_fetch_add(&barrier->wakeups, 1);
	unsigned actor = atomic_load_explicit(&barrier->actor, memory_order_acquire);
	if (absent(barrier, actor) == 0)
		wake(barrier, actor, &barrier->wakeups);
}

bool
barrier_visit(struct barrier *barrier, unsigned self)
{
	_Atomic unsigned *state = &barrier->at[self].state;
	unsigned actor = atomic_load_explicit(&barrier->actor, memory_order_relaxed);
	if (actor == 0 || actor == self)
		return false;
	barrier_check_in(barrier, self);
	if (some_are_late(barrier))
		return false;
	show_up(barrier, self);
	for (unsigned spins = 0;;) {
		unsigned now = atomic_load_explicit(state, memory_order_acquire);
		if (now == FREE)
			return true;
		if (now == WAITING &&
		    (!barrier_is_asked(barrier) || gives_up(barrier, self, spins)) &&
		    move(barrier, self, WAITING, FREE))
			return true;
		spins = wait_for(barrier, self, state, now, spins);
	}
}
