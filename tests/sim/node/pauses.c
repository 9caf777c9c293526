/* tests/sim/node/pauses.c - see pauses.h. Some clients count by scripts, which reach for a key that
 * they have not declared, often one of another lcore. */
#include "tests/sim/node/pauses.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/node/book.h"
#include "tests/sim/node/caller.h"
#include "tests/sim/node/host.h"
#include "tests/sim/node/net.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/scheduler.h"
#include "tests/sim/node/shards.h"
#include "tests/sim/node/world.h"

#define COUNTERS    12
#define KEY_MAX     32
#define LOOK_US     5000
#define PAUSE_US    300000  /* of CLIENT PAUSE */
#define LIFE_US     150000  /* of the counters: less than any pause */
#define GIVEN_UP_US 5000000 /* a manual failover ends then, in Redis, too */
#define EQUAL_US    15000000

struct counter {
	struct caller caller;
	char key[KEY_MAX];
	bool counted;
};

/* Different numbers give keys of different slots. */
static void
name_key(const struct host *host, unsigned number, char key[KEY_MAX])
{
	unsigned tag = 100 * number;
	do
		snprintf(key, KEY_MAX, "c{c%u}", tag++);
	while (!host_serves(host, key) && tag < 100 * number + 99);
}

static bool
is_paused(const struct host *host)
{
	return atomic_load(&host->node.group.failover_until_us) != 0;
}

/* Returns when the pause ends; 0: there is none. The replica does not hear from its primary, so it
 * gives up what it was told. */
static uint64_t
begin_failover(const struct world *w, const struct pair *pair)
{
	struct answer answer;
	uint64_t now_us = scheduler_now_us(), until_us = now_us + world_timeout_us(w);
	net_cut(pair->primary, pair->replica, true);
	operator_ask(pair->replica, &answer, "CLUSTER FAILOVER");
	while (!is_paused(&w->hosts[pair->primary]) && scheduler_now_us() < until_us)
		scheduler_sleep(LOOK_US);
	return is_paused(&w->hosts[pair->primary]) ? now_us + GIVEN_UP_US : 0;
}

static uint64_t
begin_pause(const struct pair *pair)
{
	struct answer answer;
	operator_ask(pair->primary, &answer, "CLIENT PAUSE %u WRITE", PAUSE_US / 1000);
	return answer.kind == ANSWER_TEXT ? scheduler_now_us() + PAUSE_US : 0;
}

/* Each call has a new script, which begins on its lcore alone: one that has needed other lcores
 * before would run inside a barrier. Words cannot contain spaces. */
static void
count(struct counter *all, struct counter *counter)
{
	if (scheduler_random(2) == 0)
		caller_say(&counter->caller, "INCR %s", counter->key);
	else
		caller_say(&counter->caller,
			   "EVAL return(redis.call('INCR',ARGV[1]))--%lu%s 1 %s %s",
			   scheduler_now_us(), counter->key, all[scheduler_random(COUNTERS)].key,
			   counter->key);
}

/* Counters that were not counted on, or whose client has no answer, may have any value. */
static void
compare(const struct counter *counter, const struct host *replica)
{
	uint64_t until_us = scheduler_now_us() + EQUAL_US;
	struct caller c = {.conn = NULL};
	struct answer answer = {.kind = ANSWER_NONE};
	while (host_is_replica(replica) && !violated()) {
		if (c.conn == NULL && caller_call(&c, replica->id))
			caller_ask(&c, &answer, "READONLY");
		caller_ask(&c, &answer, "GET %s", counter->key);
		if (answer.kind == ANSWER_TEXT && strcmp(answer.text, "1") == 0)
			break;
		if (scheduler_now_us() > until_us)
			violate("H6: %s has %s of %s, which began anew", replica->name, answer.text,
				counter->key);
		scheduler_sleep(LOOK_US);
	}
	caller_hang_up(&c);
}

void
pauses_end_keys(struct world *w, const struct pair *pair)
{
	const struct host *primary = &w->hosts[pair->primary];
	struct counter counters[COUNTERS] = {0};
	struct answer answer;
	uint64_t reign = host_reign(primary);
	for (unsigned i = 0; i < COUNTERS; i++)
		name_key(primary, i, counters[i].key);
	for (unsigned i = 0; i < COUNTERS; i++)
		if (caller_call(&counters[i].caller, primary->id))
			caller_ask(&counters[i].caller, &answer, "SET %s 100 PX %u",
				   counters[i].key, LIFE_US / 1000);
	uint64_t until_us = scheduler_random(4) == 0 ? begin_failover(w, pair) : begin_pause(pair);
	/* The last that wait do so for a moment only. */
	for (unsigned i = 0; i < COUNTERS && until_us != 0; i++) {
		uint64_t left_us = until_us - scheduler_now_us();
		if (i == 0 && left_us > PAUSE_US - LIFE_US)
			scheduler_sleep(left_us - (PAUSE_US - LIFE_US));
		count(counters, &counters[i]);
	}
	for (unsigned i = 0; i < COUNTERS; i++) {
		answer.kind = ANSWER_NONE;
		if (until_us != 0) /* else nothing was sent */
			caller_hear(&counters[i].caller, &answer);
		counters[i].counted = answer.kind == ANSWER_NUMBER;
		if (counters[i].counted && answer.number != 1)
			violate("H6: %s counts %s on, to %ld", primary->name, counters[i].key,
				answer.number);
		caller_hang_up(&counters[i].caller);
	}
	net_heal();
	for (unsigned i = 0; i < COUNTERS; i++)
		if (counters[i].counted && host_reign(primary) == reign)
			compare(&counters[i], &w->hosts[pair->replica]);
}
