/* app/sys/threads/ipc/barrier.h - all data lcores stand still between two turns while one of them,
 * the actor, works on the data of all.
 *
 *     actor     barrier_ask() --> barrier_enter(): all others wait --> acts --> barrier_leave()
 *               barrier_withdraw(): it has asked, and does not need the barrier any more
 *     others    FREE --barrier_visit()--> WAITING --actor--> STOPPED --barrier_leave()--> FREE
 *                 ^------- gave up after BARRIER_SPINS -------'
 *
 * - From the moment when barrier_enter() returns true until barrier_leave() no other lcore
 *   touches anything: what they wrote before is visible to the actor, and what the actor
 *   writes is visible to them.
 * - Rule "Late lcores". The first wait ends after BARRIER_SPINS, or after a sleep of
 *   BARRIER_SLEEP_US where lcores share cores. The lcores that have not come are then *late*, and
 *   nobody waits again until they have ended their turns. From that deadline on the barrier is
 *   *closed* for them: they begin only short commands, so none is late twice. Each further wait may
 *   last longer. So that a long script does not hold them up, this ends after barrier_closed_us(),
 *   which doubles with each deadline that is missed.
 * - Rule "Actors in order". One actor at a time, in the order in which they asked: an lcore with
 *   short turns does not keep one with long turns from acting. So an lcore that has asked in vain
 *   has to withdraw if it does not need the barrier any more, or no later one can act.
 * - Rule "Barrier within a command". An lcore that finds out in the middle of a command that it
 *   needs everybody's data (a script that calls KEYS or FLUSHALL) goes before all that have only
 *   asked: barrier_take(). Its callers see to it that only one lcore at a time does so, so no actor
 *   ever finds another lcore in the middle of a command.
 * Atomics on variables only, no fence, no lock; stressed under ThreadSanitizer by tests/stress.
 * Lcores are numbered from 1 to count.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#define BARRIER_LCORES_MAX 16
#define BARRIER_SPINS      6000 /* the first wait: 0.2 to 0.4 ms */
#define BARRIER_SLEEP_US   1000
#define BARRIER_CLOSED_US  5000 /* how long it is closed, before its first doubling */

struct barrier {
	unsigned count;
	bool shares_cores;                  /* there are more lcores than cores for them */
	alignas(64) _Atomic unsigned actor; /* 0: no lcore asks */
	_Atomic unsigned wakeups;           /* changes when an actor that sleeps has to look */
	_Atomic unsigned late, closed;      /* a bit for each lcore (rule "Late lcores") */
	_Atomic unsigned failures;          /* waits that have ended in vain for this actor */
	_Atomic unsigned deadlines;         /* the same for all actors so far; it wraps */
	_Atomic uint64_t asked;             /* requests so far */
	struct {
		alignas(64) _Atomic unsigned state;
		_Atomic unsigned asleep; /* 1: it sleeps while it waits, and must be woken */
		_Atomic uint64_t since;  /* the number of its request; 0: it has none */
		bool takes;              /* from barrier_take() to barrier_leave() */
	} at[BARRIER_LCORES_MAX];
};

/* Call it before the lcores run. count is the number of data lcores, less than BARRIER_LCORES_MAX.
 * In the functions below, self is the calling lcore. */
void barrier_init(struct barrier *barrier, unsigned count, bool shares_cores);
/* True: self is the actor; wake the lcores that sleep, then call barrier_enter(). False: another
 * lcore acts, or asked before: ask again next turn. */
bool barrier_ask(struct barrier *barrier, unsigned self);
/* Asks, and waits a little. True: all others stand still. False: not yet, call again next turn. */
bool barrier_enter(struct barrier *barrier, unsigned self);
/* Lets the others go on. Only the actor calls it, after barrier_enter() has returned true. */
void barrier_leave(struct barrier *barrier, unsigned self);
/* Makes self the actor at once, in the middle of a command (rule "Barrier within a command"). Wake
 * the lcores that sleep, call barrier_enter(), and repeat all three steps until that returns
 * true. */
void barrier_take(struct barrier *barrier, unsigned self);
/* True: that lcore stands still, and its memory is the actor's meanwhile. */
bool barrier_has_stopped(const struct barrier *barrier, unsigned lcore);
/* Takes self's request back, if it has one; else it costs one load. Not between barrier_enter() and
 * barrier_leave(). */
void barrier_withdraw(struct barrier *barrier, unsigned self);
/* Looked at before an lcore sleeps: does another one ask? */
static inline bool
barrier_is_asked(const struct barrier *barrier)
{
	return atomic_load_explicit(&barrier->actor, memory_order_seq_cst) != 0;
}
/* True: no barrier can succeed before another lcore has ended its turn, so self may sleep. See rule
 * "Late lcores". */
static inline bool
barrier_is_held_up(const struct barrier *barrier, unsigned self)
{
	unsigned late = atomic_load(&barrier->late);
	return late != 0 && (late & 1u << self) == 0;
}
/* Ends self's lateness. True: it was the last late lcore; wake those that sleep. */
static inline bool
barrier_check_in(struct barrier *barrier, unsigned self)
{
	return (atomic_load_explicit(&barrier->late, memory_order_relaxed) & 1u << self) &&
	       atomic_fetch_and(&barrier->late, ~(1u << self)) == 1u << self;
}
/* The barrier is closed for an lcore that has missed it, which then begins only short commands. */
static inline bool
barrier_is_closed(const struct barrier *barrier, unsigned self)
{
	return (atomic_load_explicit(&barrier->closed, memory_order_relaxed) & 1u << self) &&
	       barrier_is_asked(barrier);
}
/* Returns how long the barrier stays closed. The time doubles with each missed deadline. */
static inline uint64_t
barrier_closed_us(const struct barrier *barrier)
{
	uint64_t us = BARRIER_CLOSED_US;
	unsigned failures = atomic_load_explicit(&barrier->failures, memory_order_relaxed);
	return failures < 32 ? us << failures : UINT64_MAX;
}
/* Every lcore calls barrier_visit() at each loop boundary; it costs one load when no lcore asks.
 * True: another lcore may have acted, and left us something to do. */
bool barrier_visit(struct barrier *barrier, unsigned self);
