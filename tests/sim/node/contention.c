/* tests/sim/node/contention.c - runs the rounds, stalls lcores during them, and compares the
 * replica with its primary. contention_clients.c has the clients. */
#include "tests/sim/node/contention.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "tests/sim/node/book.h"
#include "tests/sim/node/contention_clients.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/scheduler.h"
#include "tests/sim/node/shards.h"
#include "tests/sim/node/world.h"

#define ROUNDS         4
#define SWITCH_ONE_MAX 8  /* see host_shape.switch_one */
#define STALLS         24 /* in a round, at most */
#define REACH_US       1000
#define STALL_US       3000  /* at most; a parked call becomes urgent after 1 ms */
#define LONG_STALL_US  30000 /* longer than an lcore waits for a barrier in one turn */
#define LONG_STALL_ONE 20
#define KEY_DELAY_US   200 /* at most, for each key of a snapshot */
#define LOOK_US        5000
#define EQUAL_US       15000000

static void
stall_one(const struct round *r)
{
	struct host *host = scheduler_random(4) == 0 ? r->replica : r->primary;
	unsigned lcore = 1 + (unsigned)scheduler_random(host->shape.data_lcores);
	enum lock_moment moment = (enum lock_moment)scheduler_random(BETWEEN_PREFETCHES + 1);
	stall_arm(host, lcore, moment, ANY_SLOT);
	if (stall_await(host, lcore, REACH_US)) {
		env_say("---- lcore %u of %s stalls at switch point %d", lcore, host->name, moment);
		scheduler_sleep(scheduler_random(
			scheduler_random(LONG_STALL_ONE) == 0 ? LONG_STALL_US : STALL_US));
	}
	stall_release(host, lcore);
	scheduler_sleep(scheduler_random(STALL_US));
}

static bool
same_answer(const struct round *r, const char *command)
{
	struct answer primary, replica;
	operator_ask(r->primary->id, &primary, "%s", command);
	operator_ask(r->replica->id, &replica, "%s", command);
	return primary.kind == ANSWER_TEXT && strcmp(primary.text, replica.text) == 0;
}

/* In a cluster other clients go on writing, so only the round's keys can be compared. */
static bool
is_equal(const struct round *r)
{
	char command[32 + ROUND_KEY_MAX];
	if (!r->primary->shape.cluster)
		return host_in_sync(r->replica) && same_answer(r, "DEBUG DIGEST");
	for (unsigned i = 0; i < KEY_COUNT; i++) {
		snprintf(command, sizeof(command), "DEBUG DIGEST-VALUE %s", r->keys[i]);
		if (!same_answer(r, command))
			return false;
	}
	return true;
}

static void
compare(const struct round *r)
{
	uint64_t until_us = scheduler_now_us() + EQUAL_US;
	for (uint64_t wait_us = LOOK_US; round_goes_on(r) && !is_equal(r); wait_us *= 2) {
		if (scheduler_now_us() > until_us)
			violate("C1, C6: %s and its replica %s differ, at offsets %lu and %lu",
				r->primary->name, r->replica->name, host_offset(r->primary),
				host_offset(r->replica));
		scheduler_sleep(wait_us);
	}
}

/* command, unless it is NULL, goes to the replica when the clients have begun. */
static void
run_round(struct host *primary, struct host *replica, const char *command)
{
	struct round r = {.primary = primary, .replica = replica};
	struct answer answer;
	round_start(&r);
	primary->switch_one = replica->switch_one = 1 + (unsigned)scheduler_random(SWITCH_ONE_MAX);
	stall_one(&r);
	if (command != NULL)
		operator_ask(replica->id, &answer, "%s", command);
	for (unsigned i = 1; i < STALLS && r.running > 0; i++)
		stall_one(&r);
	while (r.running > 0)
		scheduler_sleep(LOOK_US);
	primary->switch_one = primary->shape.switch_one;
	replica->switch_one = replica->shape.switch_one;
	round_check(&r);
	compare(&r);
}

void
contention_strike(struct world *w, const struct pair *pair)
{
	run_round(&w->hosts[pair->primary], &w->hosts[pair->replica], NULL);
}

static void
restart_empty(struct host *host)
{
	char path[256];
	host_kill(host);
	snprintf(path, sizeof(path), "%s/dump.rdb", host->dir);
	(void)unlink(path); /* the file may not exist */
	host_boot(host);
}

void
contention_tell(struct world *w)
{
	static const char follow[] = "REPLICAOF 10.0.0.1 6379";
	struct host *primary = &w->hosts[0], *replica = &w->hosts[1];
	struct answer answer;
	/* A snapshot must begin at once, and last for a part of the round. */
	operator_ask(primary->id, &answer, "CONFIG SET repl-diskless-sync-max-replicas 1");
	operator_ask(primary->id, &answer, "CONFIG SET rdb-key-save-delay %lu",
		     scheduler_random(KEY_DELAY_US));
	operator_ask(primary->id, &answer, "DEBUG POPULATE %u", ROUND_FILLERS);
	run_round(primary, replica, follow);
	for (unsigned i = 1; i < ROUNDS && !violated(); i++) {
		uint64_t kind = scheduler_random(3);
		if (kind == 0)
			restart_empty(replica);
		run_round(primary, replica,
			  kind == 0   ? follow
			  : kind == 1 ? "CLIENT KILL TYPE master"
				      : NULL);
	}
	if (primary->shape.data_lcores > 1 && host_calls_parked(primary) == 0)
		violate("C7: no call has found a slot busy");
}
