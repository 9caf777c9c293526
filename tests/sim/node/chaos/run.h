/* tests/sim/node/chaos/run.h - the course of one seed, and what all its parts share.
 *
 *     plan.h --> { reshard.h and faults.h, beside clients.h --> recovery.h } for each round
 */
#pragma once
#include <stdint.h>

#include "tests/sim/node/caller.h"
#include "tests/sim/node/scheduler.h"
#include "tests/sim/node/world.h"

#define MS     1000ull
#define SECOND 1000000ull
#define SLOTS  6 /* that have keys. A "slot" in this folder is an index below this. */

/* Sets of nodes, slots, features and events are bit masks. */
#define BIT(member)      (1u << (member))
#define HAS(set, member) (((set)&BIT(member)) != 0)
#define NOBODY           31u
#define FOR_EACH(member, set)                                                                      \
	for (unsigned member##s_left = (set), (member);                                            \
	     (member) = first_of(member##s_left), member##s_left != 0;                             \
	     member##s_left &= member##s_left - 1)

/* The moments at which a fault is most likely to do harm. */
enum event {
	EVENT_MOVE,    /* a move has taken a step */
	EVENT_GRANT,   /* a target is about to claim a slot */
	EVENT_OWNER,   /* a node has begun to serve a slot */
	EVENT_DISCARD, /* a node has deleted the keys of a slot */
	EVENT_COUNT,
};

extern struct run {
	struct world *world;
	struct host *hosts;
	unsigned nodes;      /* that have joined the cluster */
	bool is_over;        /* an excused failure has left the cluster unusable */
	bool stops_plainly;  /* the last planned stop had no handover */
	unsigned halted;     /* nodes of the shards that have stopped for good (stops.h) */
	unsigned strangers;  /* nodes that have lost their folders, and have not joined again */
	unsigned taken_over; /* nodes that have got TAKEOVER in this round */
	unsigned outbidders; /* their old primaries, which have deposed them without an election */
	bool is_random;      /* it is no scenario */
	char folder[80];
	int task;
	unsigned awaited; /* events */
	unsigned event_node, event_slot;
} run;

static inline unsigned
first_of(unsigned set)
{
	return set != 0 ? (unsigned)__builtin_ctz(set) : NOBODY;
}

static inline unsigned
count_of(unsigned set)
{
	return (unsigned)__builtin_popcount(set);
}

/* Returns a number below bound. The settings and faults of random rounds come from a sequence of
 * their own, so that a seed draws the same ones if the nodes behave differently. */
uint64_t run_random(uint64_t bound);

static inline bool
one_in(unsigned n)
{
	return run_random(n) == 0;
}

/* Returns a random member, or NOBODY. */
unsigned any_of(unsigned set);
/* Returns a random time, whose orders of magnitude are equally likely. */
uint64_t any_time(uint64_t least_us, uint64_t most_us);

/* Returns whether run_tell() is meant by this value of --fault, which may be NULL. */
bool run_knows(const char *name);
/* Returns whether this is the value of --fault. */
bool run_is_named(const char *name);
void run_tell(struct world *w);
bool run_goes_on(void);
/* Sends a command on a new connection, and returns whether it has succeeded in time. */
bool run_ask(unsigned node, uint64_t patience_us, struct answer *out, const char *format, ...)
	__attribute__((format(printf, 4, 5)));
void run_note(enum event event, unsigned node, unsigned slot);
/* Lets time pass and faults end. Only the task of run_tell() may call these two. */
void run_sleep(uint64_t us);
/* Returns whether the event has come in time. */
bool run_await(enum event event, uint64_t patience_us);
