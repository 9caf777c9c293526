/* tests/sim/node/restarts.c - each round has a trouble, and then an end of the process. */
#include "tests/sim/node/restarts.h"

#include <stdio.h>
#include <stdlib.h>

#include "proto/base/assert.h"
#include "proto/base/fields.h"
#include "tests/sim/node/book.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/ledger.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/scheduler.h"
#include "tests/sim/node/shards.h"
#include "tests/sim/node/volume.h"
#include "tests/sim/node/world.h"

#define ROUNDS        5
#define PAUSE_US      30000
#define WORK_US       200000 /* at most, before a trouble */
#define TRAP_US       300000
#define FAULT_US      1500000
#define SLOW_US       400000
#define EVERYSEC_US   1200000  /* a second, and a sync */
#define RECOVER_US    90000000 /* after three failed rewrites, the next waits for a minute */
#define LOOK_US       5000
#define REWRITE_STEPS 40 /* about so many has a rewrite, and a start has fewer */
#define START_STEPS   24
#define SAVE_STEPS    28 /* about so many has a save, with its two notes */

struct run {
	struct world *world;
	struct host *victim; /* of this round */
	bool syncs_each_second;
	struct ledger ledger;
};

static bool
is_primary(const struct run *r)
{
	return r->victim->id == 0;
}

/* Unlike the operator, it expects no answer. */
static void
command(const struct run *r, const char *words)
{
	struct caller c = {.conn = NULL};
	struct answer answer;
	if (caller_call(&c, r->victim->id))
		caller_ask(&c, &answer, "%s", words);
	caller_hang_up(&c);
}

static void
await_step(const struct run *r, enum volume_steps steps, unsigned most, const char *words)
{
	volume_set_trap(r->victim, steps, (unsigned)scheduler_random(most));
	if (words != NULL)
		command(r, words);
	volume_await_trap(r->victim, TRAP_US);
}

/* ---- troubles ---- */

static void
write_on(struct run *r)
{
	await_step(r, STEPS_ALL, REWRITE_STEPS, NULL);
}

static void
let_seconds_pass(struct run *r)
{
	scheduler_sleep(EVERYSEC_US + scheduler_random(EVERYSEC_US));
	if (r->syncs_each_second && is_primary(r))
		ledger_note_sync(&r->ledger, scheduler_now_us() - EVERYSEC_US);
}

static void
rewrite(struct run *r)
{
	await_step(r, STEPS_OF_FOLDERS, REWRITE_STEPS, "BGREWRITEAOF");
}

static void
slow_down(struct run *r)
{
	volume_faults(r->victim)->slow_us = scheduler_random(SLOW_US);
	if (scheduler_random(2) == 0)
		command(r, "BGREWRITEAOF");
	scheduler_sleep(scheduler_random(FAULT_US));
}

static void
await_writes(const struct run *r)
{
	const struct account *account = &r->ledger.accounts[0];
	uint64_t until_us = scheduler_now_us() + RECOVER_US;
	for (uint32_t sent = account->sent; account->acked <= sent && !violated();) {
		if (scheduler_now_us() > until_us)
			violate("%s refuses writes although its disk works again", r->victim->name);
		scheduler_sleep(LOOK_US);
	}
}

/* The fault may begin within a rewrite, and may end before the crash. */
static void
fail(struct run *r, bool *fault)
{
	if (scheduler_random(2) == 0) {
		command(r, "BGREWRITEAOF");
		scheduler_sleep(scheduler_random(4 * LOOK_US));
	}
	*fault = true;
	volume_await_trap(r->victim, scheduler_random(scheduler_random(2) ? FAULT_US : LOOK_US));
	/* As in Redis, a primary exits only with appendfsync always. */
	bool recovers = is_primary(r) && !r->ledger.syncs_always;
	if (recovers && volume_has_exited(r->victim))
		violate("%s exits because of its disk", r->victim->name);
	if (volume_has_exited(r->victim) || scheduler_random(3) == 0)
		return;
	*fault = false;
	volume_await_trap(r->victim, scheduler_random(2 * FAULT_US));
	if (recovers && scheduler_random(2) == 0)
		await_writes(r);
}

static void
fill(struct run *r)
{
	fail(r, &volume_faults(r->victim)->is_full);
}

static void
fail_syncs(struct run *r)
{
	fail(r, &volume_faults(r->victim)->fails_syncs);
}

static void
turn_off_and_on(struct run *r)
{
	struct answer answer;
	if (is_primary(r))
		r->ledger.logged_from_us = NEVER;
	operator_ask(r->victim->id, &answer, "CONFIG SET appendonly no");
	scheduler_sleep(scheduler_random(WORK_US));
	await_step(r, STEPS_OF_FOLDERS, REWRITE_STEPS, "CONFIG SET appendonly yes");
}

/* The replica gets a full sync, whose snapshot becomes its base. */
static void
sync_anew(struct run *r)
{
	struct answer answer;
	if (r->world->host_count == 2) {
		operator_ask(1, &answer, "REPLICAOF NO ONE");
		operator_ask(1, &answer, "REPLICAOF 10.0.0.1 6379");
	}
	await_step(r, STEPS_OF_FOLDERS, REWRITE_STEPS, NULL);
}

static const struct trouble {
	const char *name;
	void (*strike)(struct run *r);
	bool may_shut_down; /* it leaves the disk in order */
} troubles[] = {
	{"writes", write_on, false},          {"seconds of writes", let_seconds_pass, true},
	{"a rewrite", rewrite, false},        {"a rewrite", rewrite, false},
	{"a slow disk", slow_down, false},    {"a full disk", fill, false},
	{"failing syncs", fail_syncs, false}, {"appendonly no and yes", turn_off_and_on, false},
	{"a full sync", sync_anew, false},
};

/* ---- ends ---- */

static void
shut_down(struct run *r)
{
	uint64_t until_us = scheduler_now_us() + RECOVER_US;
	while (!host_has_ended(r->victim) && !violated()) {
		if (scheduler_now_us() > until_us)
			violate("%s does not end after SHUTDOWN", r->victim->name);
		command(r, "SHUTDOWN");
		scheduler_sleep(WORK_US);
	}
	volume_close(r->victim);
	if (is_primary(r))
		ledger_note_sync(&r->ledger, NEVER);
}

/* Returns whether the power has failed, too. */
static bool
may_lose_power(const struct run *r)
{
	bool loses_power = scheduler_random(2) == 0;
	if (loses_power)
		volume_lose_power(r->victim);
	return loses_power;
}

/* A node whose files do not load ends by itself. */
static void
await_load(const struct host *host)
{
	uint64_t until_us = scheduler_now_us() + RECOVER_US;
	struct caller c = {.conn = NULL};
	struct answer answer = {.kind = ANSWER_NONE};
	while (answer.kind != ANSWER_NUMBER && !violated()) {
		scheduler_sleep(LOOK_US);
		if (host_has_ended(host) || scheduler_now_us() > until_us)
			violate("%s does not load its files", host->name);
		if (c.conn != NULL || caller_call(&c, host->id))
			caller_ask(&c, &answer, "DBSIZE");
	}
	caller_hang_up(&c);
}

static void
run_round(struct run *r)
{
	struct world *w = r->world;
	const struct trouble *t = &troubles[scheduler_random(sizeof(troubles) / sizeof(*t))];
	r->victim = &w->hosts[scheduler_random(w->host_count)];
	ledger_start(&r->ledger);
	scheduler_sleep(scheduler_random(WORK_US));
	env_say("---- next: %s (%s)", t->name, r->victim->name);
	t->strike(r);
	if (t->may_shut_down && scheduler_random(2) == 0)
		shut_down(r);
	else
		volume_crash(r->victim);
	bool lost_power = may_lose_power(r);
	ledger_stop(&r->ledger);
	while (scheduler_random(4) == 0) { /* it crashes while it starts */
		host_boot(r->victim);
		await_step(r, STEPS_ALL, START_STEPS, NULL);
		volume_crash(r->victim);
		lost_power |= may_lose_power(r);
	}
	host_boot(r->victim);
	await_load(r->victim);
	if (is_primary(r))
		ledger_recover(&r->ledger, lost_power);
	else
		ledger_audit(&r->ledger);
	r->ledger.logged_from_us = 0;
	if (w->host_count == 2 && !violated())
		shards_compare_pair(w, &(struct pair){.primary = 0, .replica = 1});
}

/* With appendfsync no, the accounts would never be on disk. */
static void
open_ledger(struct run *r, const char *policy)
{
	struct answer answer;
	await_load(&r->world->hosts[0]);
	operator_ask(0, &answer, "CONFIG SET appendfsync always");
	ledger_open(&r->ledger);
	operator_ask(0, &answer, "CONFIG SET appendfsync %s", policy);
}

static const char *
yes_or_no(void)
{
	return scheduler_random(2) == 0 ? "yes" : "no";
}

void
restarts_tell(struct world *w)
{
	static const char *const policies[] = {"always", "everysec", "always", "everysec", "no"};
	uint64_t policy = scheduler_random(sizeof(policies) / sizeof(policies[0]));
	const char *rewrite_from = scheduler_random(3) == 0 ? "1" : "64mb";
	const char *preamble = yes_or_no();
	const char *stamps = yes_or_no();
	/* clang-format off */
	const char *const directives[] = {
		"replicaof", "10.0.0.1 6379", /* the primary begins behind this */
		"appendonly", "yes",
		"appendfsync", policies[policy],
		"aof-use-rdb-preamble", preamble,
		"aof-timestamp-enabled", stamps,
		"auto-aof-rewrite-min-size", rewrite_from,
		"auto-aof-rewrite-percentage", "10",
		"repl-timeout", "5", /* a crash sends no RST */
		"repl-diskless-sync-delay", "0",
		NULL};
	/* clang-format on */
	struct run *r = calloc(1, sizeof(*r));
	ASSERT(r != NULL);
	env_say("---- appendfsync %s", policies[policy]);
	r->world = w;
	r->syncs_each_second = policies[policy][0] == 'e';
	r->ledger.counts = &w->clients;
	r->ledger.syncs_always = policies[policy][0] == 'a';
	r->ledger.pause_us = PAUSE_US;
	for (unsigned i = 0; i < w->host_count; i++) {
		w->hosts[i].shape.directives = i == 0 ? directives + 2 : directives;
		volume_mount(&w->hosts[i]);
		host_boot(&w->hosts[i]);
	}
	callers_begin(w->host_count);
	open_ledger(r, policies[policy]);
	for (unsigned round = 0; round < ROUNDS && !violated(); round++)
		run_round(r);
	callers_end();
	for (unsigned i = 0; i < w->host_count; i++)
		volume_unmount(&w->hosts[i]);
	free(r);
}

/* ---- without an append-only file ---- */

static void
promise_what_replica_has(struct run *r)
{
	for (struct account *a = r->ledger.accounts; a < r->ledger.accounts + LEDGER_ACCOUNTS;
	     a++) {
		char key[sizeof(a->tag) + 1];
		uint64_t version = 0;
		snprintf(key, sizeof(key), "%sn", a->tag);
		ASSERT(field_number(host_string(&r->world->hosts[1], key), UINT32_MAX, &version));
		a->written = (uint32_t)version;
	}
}

static void
run_recall_round(struct run *r)
{
	struct answer answer;
	ledger_start(&r->ledger);
	scheduler_sleep(scheduler_random(WORK_US));
	if (scheduler_random(4) == 0)
		operator_ask(1, &answer, "BGSAVE");
	if (scheduler_random(3) != 0)
		await_step(r, STEPS_ALL, SAVE_STEPS, "BGSAVE");
	volume_crash(r->victim);
	ledger_stop(&r->ledger);
	promise_what_replica_has(r);
	while (scheduler_random(3) == 0) { /* it crashes while it takes the writes back */
		host_boot(r->victim);
		volume_set_trap(r->victim, STEPS_ALL, (unsigned)scheduler_random(START_STEPS));
		volume_await_trap(r->victim, scheduler_random(FAULT_US));
		volume_crash(r->victim);
	}
	host_boot(r->victim);
	await_load(r->victim);
	ledger_recover(&r->ledger, false);
	if (!violated())
		shards_compare_pair(r->world, &(struct pair){.primary = 0, .replica = 1});
}

void
restarts_tell_recall(struct world *w)
{
	/* clang-format off */
	const char *const directives[] = {
		"replicaof", "10.0.0.1 6379", /* the primary begins behind this */
		"save", "3600 1",
		"repl-backlog-size", scheduler_random(2) == 0 ? "16384" : "1mb",
		"repl-timeout", "5",
		NULL};
	/* clang-format on */
	struct answer answer;
	struct run *r = calloc(1, sizeof(*r));
	ASSERT(r != NULL);
	r->world = w;
	r->victim = &w->hosts[0];
	r->ledger.counts = &w->clients;
	r->ledger.pause_us = PAUSE_US;
	r->ledger.logged_from_us = NEVER;
	for (unsigned i = 0; i < w->host_count; i++) {
		w->hosts[i].shape.directives = i == 0 ? directives + 2 : directives;
		volume_mount(&w->hosts[i]);
		host_boot(&w->hosts[i]);
	}
	callers_begin(w->host_count);
	operator_ask(0, &answer, "CONFIG SET appendonly yes"); /* ledger_open() waits for it */
	open_ledger(r, "no");
	operator_ask(0, &answer, "CONFIG SET appendonly no");
	shards_compare_pair(w, &(struct pair){.primary = 0, .replica = 1});
	scheduler_sleep(EVERYSEC_US); /* the note follows the directive */
	for (unsigned round = 0; round < ROUNDS && !violated(); round++)
		run_recall_round(r);
	callers_end();
	for (unsigned i = 0; i < w->host_count; i++)
		volume_unmount(&w->hosts[i]);
	free(r);
}
