/* tests/sim/node/moves.c - each round moves the slots of some accounts to another shard. */
#include "tests/sim/node/moves.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "app/data/migration/migration.h"
#include "app/db/store/slot_table.h"
#include "proto/base/assert.h"
#include "proto/base/crc16.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/ledger.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/scheduler.h"
#include "tests/sim/node/shards.h"
#include "tests/sim/node/volume.h"
#include "tests/sim/node/world.h"

#define ROUNDS        3
#define PAUSE_US      20000
#define IDLE_PAUSE_US 600000 /* of the clients, while the cluster recovers */
#define WORK_US       200000
#define STATES_MAX    14 /* about so often do the jobs of a migration change their states */
#define WATCH_US      50
#define STATE_US      1500000 /* a job that stays in its state for so long has ended */
#define DOWN_US       1000000
#define SLOW_US       200000
#define STOPPED_US    15000000
#define END_US        120000000
#define LOOK_US       20000
#define RANGES_SIZE   (LEDGER_ACCOUNTS * 12 + 1)

struct run {
	struct world *world;
	bool is_lossless; /* sync-replication */
	enum job_protocol protocol;
	struct pair source, target;
	const struct account *moved; /* one of those that move in this round */
	bool target_has_crashed;     /* its primary, in this round */
	struct ledger ledger;
};

/* ---- jobs ---- */

static const struct job *
running_job(const struct host *host)
{
	const struct job *job;
	TAILQ_FOREACH (job, &host->node.migration->jobs.list, link)
		if (job->outcome == JOB_RUNNING)
			return job;
	return NULL;
}

static const char *
state_of(const struct run *r, const struct pair *shard)
{
	const struct job *job = running_job(&r->world->hosts[shard->primary]);
	return job != NULL ? job->state : "none";
}

/* Waits until the jobs of the two primaries have changed their states so often. */
static void
await_states(const struct run *r, uint64_t changes)
{
	const char *source = state_of(r, &r->source), *target = state_of(r, &r->target);
	uint64_t until_us = scheduler_now_us() + STATE_US;
	while (changes > 0 && scheduler_now_us() < until_us) {
		scheduler_sleep(WATCH_US);
		if (source == state_of(r, &r->source) && target == state_of(r, &r->target))
			continue;
		source = state_of(r, &r->source);
		target = state_of(r, &r->target);
		changes = strcmp(source, target) == 0 ? 0 : changes - 1; /* both have ended */
	}
	env_say("---- the source is in the state %s, the target in %s", source, target);
}

/* The source's replica can win the slots back with a greater epoch, and then keeps them paused.
 * The manual tells the operator to assign them at the target. */
static void
assign_again(const struct run *r, const struct job *job)
{
	struct slot_range at[LEDGER_ACCOUNTS];
	struct slot_ranges ranges = {.at = at, .count = job->ranges.count};
	struct answer id, answer;
	memcpy(at, job->ranges.at, ranges.count * sizeof(at[0]));
	operator_ask(r->target.primary, &id, "CLUSTER MYID");
	RANGES_FOREACH (slot, ranges)
		operator_ask(r->target.primary, &answer, "CLUSTER SETSLOT %u NODE %s", slot,
			     id.text);
}

static void
set_census(const struct pair *shard, const char *value)
{
	struct answer answer;
	operator_ask(shard->primary, &answer, "CONFIG SET sync-census %s", value);
	operator_ask(shard->replica, &answer, "CONFIG SET sync-census %s", value);
}

/* A target may lose its memory before its replica has the first record of the claim's epoch. Then
 * neither has a proof (RULES.md S4), and the manual tells the operator to allow a census. */
static void
allow_census(const struct run *r)
{
	const struct host *primary = &r->world->hosts[r->target.primary];
	struct answer info;
	if (!r->target_has_crashed || !host_serves(primary, r->moved->tag) ||
	    running_job(&r->world->hosts[r->target.replica]) == NULL)
		return;
	operator_ask(primary->id, &info, "CLUSTER INFO");
	if (strstr(info.text, "sync_waits_for:census") == NULL)
		return;
	set_census(&r->target, "yes");
	scheduler_sleep(STOPPED_US);
	set_census(&r->target, "no");
}

static void
await_end(const struct run *r)
{
	uint64_t until_us = scheduler_now_us() + END_US;
	uint64_t stopped_us = scheduler_now_us() + STOPPED_US;
	for (unsigned i = 0; i < r->world->host_count; i++) {
		const struct job *job;
		while ((job = running_job(&r->world->hosts[i])) != NULL && !violated()) {
			if (scheduler_now_us() > until_us)
				violate("M3: a job of n%u stays in the state %s", i, job->state);
			bool has_stopped = r->is_lossless && scheduler_now_us() > stopped_us;
			if (has_stopped && i == r->source.replica) {
				stopped_us = NEVER;
				assign_again(r, job);
			} else if (has_stopped) {
				allow_census(r);
			}
			scheduler_sleep(LOOK_US);
		}
	}
}

/* Chooses the shards, and returns the slots as ranges. The first accounts move most often, so that
 * their slots return to shards that have had them. */
static void
choose_slots(struct run *r, char ranges[RANGES_SIZE])
{
	const struct world *w = r->world;
	struct pair pairs[WORLD_HOSTS_MAX];
	unsigned shards = w->host_count / 2, source = 0;
	int len = 0;
	shards_list(w, pairs);
	r->moved = &r->ledger.accounts[scheduler_random(2)];
	while (source < shards && !host_serves(&w->hosts[pairs[source].primary], r->moved->tag))
		source++;
	ASSERT(source < shards);
	r->source = pairs[source];
	r->target = pairs[(source + 1 + scheduler_random(shards - 1)) % shards];
	for (unsigned i = 0; i < LEDGER_ACCOUNTS; i++) {
		const char *tag = r->ledger.accounts[i].tag;
		unsigned slot = key_slot((const uint8_t *)tag, strlen(tag));
		if (host_serves(&w->hosts[r->source.primary], tag) &&
		    (tag == r->moved->tag || scheduler_random(3) != 0))
			len += snprintf(ranges + len, RANGES_SIZE - (size_t)len, " %u %u", slot,
					slot);
	}
}

/* The command is sent without waiting for its reply, because the first states pass meanwhile. */
static void
begin(struct run *r, struct caller *c, const char *ranges)
{
	struct answer id;
	operator_ask(r->target.primary, &id, "CLUSTER MYID");
	unsigned host = r->protocol == JOB_VALKEY ? r->source.primary : r->target.primary;
	for (unsigned i = 0; i < OPERATOR_ATTEMPTS && c->conn == NULL; i++)
		caller_call(c, host);
	if (r->protocol == JOB_VALKEY)
		caller_say(c, "CLUSTER MIGRATESLOTS SLOTSRANGE%s NODE %s", ranges, id.text);
	else
		caller_say(c, "CLUSTER MIGRATION IMPORT%s", ranges);
}

/* ---- faults ---- */

static void
let_fault_last(const struct run *r)
{
	uint64_t most_us = r->is_lossless ? 4 * world_timeout_us(r->world) : DOWN_US;
	scheduler_sleep(scheduler_random(most_us));
}

static void
restart(struct run *r, unsigned victim)
{
	struct host *host = &r->world->hosts[victim];
	if (scheduler_random(3) == 0) {
		volume_set_trap(host, STEPS_OF_FOLDERS, (unsigned)scheduler_random(8));
		volume_await_trap(host, WORK_US);
	}
	volume_crash(host);
	r->target_has_crashed = victim == r->target.primary;
	if ((r->is_lossless || r->ledger.syncs_always) && scheduler_random(3) != 0)
		volume_lose_power(host);
	let_fault_last(r);
	host_boot(host);
}

static void
restart_primary(struct run *r, const struct pair *shard)
{
	restart(r, shard->primary);
}

static void
restart_replica(struct run *r, const struct pair *shard)
{
	const struct host *primary = &r->world->hosts[shard->primary];
	struct answer answer;
	restart(r, shard->replica);
	if (!r->is_lossless || shard != &r->target)
		return;
	/* A shard stops if its last replica restarts while it consents to the claim's epoch. */
	uint64_t until_us = scheduler_now_us() + STOPPED_US;
	while (running_job(primary) != NULL && scheduler_now_us() < until_us)
		scheduler_sleep(LOOK_US);
	if (running_job(primary) != NULL && !host_in_sync(&r->world->hosts[shard->replica]) &&
	    atomic_load(&primary->node.repl_facts.handover.stage) != HANDOVER_FREE)
		operator_ask(primary->id, &answer, "CLUSTER FAILOVER TAKEOVER");
}

static void
fill_disk(struct run *r, const struct pair *shard)
{
	struct host *host = &r->world->hosts[shard->primary];
	volume_faults(host)->is_full = true;
	volume_await_trap(host, scheduler_random(DOWN_US));
	/* A source whose file lacks the pause would keep the moved keys after a restart. */
	bool may_crash = r->is_lossless || shard == &r->target;
	if (volume_has_exited(host) || (may_crash && scheduler_random(2) == 0))
		restart(r, host->id);
	volume_faults(host)->is_full = false;
}

static void
rewrite(struct run *r, const struct pair *shard)
{
	struct answer answer;
	operator_ask(shard->primary, &answer, "BGREWRITEAOF");
	scheduler_sleep(scheduler_random(WORK_US));
	restart(r, shard->primary);
}

static void
freeze(struct run *r, const struct pair *shard)
{
	struct host *host = &r->world->hosts[shard->primary];
	host_freeze(host, true);
	let_fault_last(r);
	host_freeze(host, false);
}

static void
cut(struct run *r, const struct pair *shard)
{
	unsigned other = shard == &r->source ? r->target.primary : r->source.primary;
	bool from_all = r->is_lossless && scheduler_random(2) == 0;
	bool both_ways = scheduler_random(2) == 0;
	for (unsigned i = 0; i < r->world->host_count; i++) {
		if (i == shard->primary || (i != other && !from_all))
			continue;
		net_cut(shard->primary, i, true);
		net_cut(i, shard->primary, both_ways);
	}
	let_fault_last(r);
	net_heal();
}

static void
fail_over(struct run *r, const struct pair *shard)
{
	operator_fail_over(r->world, shard, "CLUSTER FAILOVER");
}

static void
cancel(struct run *r, const struct pair *shard)
{
	struct answer answer;
	operator_ask(shard->primary, &answer,
		     r->protocol == JOB_VALKEY ? "CLUSTER CANCELSLOTMIGRATIONS"
					       : "CLUSTER MIGRATION CANCEL ALL");
}

static const struct fault {
	const char *name;
	void (*strike)(struct run *r, const struct pair *shard);
} faults[] = {
	{"no fault", NULL},
	{"a crash", restart_primary},
	{"a crash", restart_primary},
	{"a crash", restart_primary},
	{"a crash of the replica", restart_replica},
	{"a full disk", fill_disk},
	{"a rewrite and a crash", rewrite},
	{"a freeze", freeze},
	{"a cut", cut},
	{"CLUSTER FAILOVER", fail_over},
	{"a cancel", cancel},
};

/* ---- a run ---- */

static uint64_t
keys_of_primaries(const struct world *w)
{
	struct answer answer;
	uint64_t keys = 0;
	for (unsigned i = 0; i < w->host_count; i++)
		if (!host_is_replica(&w->hosts[i])) {
			operator_ask(i, &answer, "DBSIZE");
			keys += (uint64_t)answer.number;
		}
	return keys;
}

/* M3 */
static void
check_slots(const struct host *host)
{
	for (uint16_t slot = 0; slot < SLOT_COUNT; slot++) {
		const struct moving_task *task = moving_task_of(&host->node.repl->moving, slot);
		if (slot_word_state(slot_table_get(host->node.group.slots, slot)) > SLOT_REMOTE)
			violate("M3: slot %u is open at %s", slot, host->name);
		if (task != NULL && (task->imports || task->decided))
			violate("M3: slot %u still has a task at %s", slot, host->name);
	}
}

/* M1, M2 */
static void
check_keys(struct run *r)
{
	struct world *w = r->world;
	struct pair pairs[WORLD_HOSTS_MAX];
	uint64_t expected = ledger_audit(&r->ledger);
	uint64_t keys = keys_of_primaries(w);
	if (keys != expected)
		violate("M2: the primaries have %lu keys instead of %lu", keys, expected);
	shards_list(w, pairs);
	for (unsigned i = 0; i < w->host_count / 2 && !violated(); i++)
		shards_compare_pair(w, &pairs[i]);
}

static void
run_round(struct run *r)
{
	struct world *w = r->world;
	const struct fault *fault = &faults[scheduler_random(sizeof(faults) / sizeof(*fault))];
	struct caller c = {.conn = NULL};
	struct answer answer;
	char ranges[RANGES_SIZE];
	choose_slots(r, ranges);
	r->target_has_crashed = false;
	r->protocol = scheduler_random(2) == 0 ? JOB_VALKEY : JOB_REDIS;
	const struct pair *shard = scheduler_random(2) == 0 ? &r->source : &r->target;
	struct volume_faults *disk = volume_faults(&w->hosts[shard->primary]);
	r->ledger.pause_us = PAUSE_US;
	ledger_start(&r->ledger);
	scheduler_sleep(scheduler_random(WORK_US));
	disk->slow_us = scheduler_random(2) == 0 ? scheduler_random(SLOW_US) : 0;
	env_say("---- next: slots%s from n%u to n%u as in %s; %s at n%u%s", ranges,
		r->source.primary, r->target.primary,
		r->protocol == JOB_VALKEY ? "Valkey" : "Redis", fault->name, shard->primary,
		disk->slow_us != 0 ? ", whose disk is slow" : "");
	begin(r, &c, ranges);
	await_states(r, 1 + scheduler_random(STATES_MAX));
	r->ledger.pause_us = fault->strike != NULL ? 4 * PAUSE_US : PAUSE_US;
	if (fault->strike != NULL)
		fault->strike(r, shard);
	caller_hear(&c, &answer);
	caller_hang_up(&c);
	scheduler_sleep(WORK_US);
	disk->slow_us = 0;
	r->ledger.pause_us = IDLE_PAUSE_US;
	await_end(r);
	shards_heal(w, fault->name);
	await_end(r);
	ledger_stop(&r->ledger);
	if (fault->strike == NULL && !host_serves(&w->hosts[r->target.primary], r->moved->tag))
		violate("M3: the slots have not moved, after the reply '%s'", answer.text);
	if (!violated())
		check_keys(r);
	for (unsigned i = 0; i < w->host_count; i++)
		check_slots(&w->hosts[i]);
}

/* With sync-replication, a primary that starts with slots cannot know that it has lost nothing. */
static void
vouch_for(unsigned primary)
{
	struct answer answer;
	scheduler_sleep(WORK_US);
	operator_ask(primary, &answer, "CLUSTER FAILOVER TAKEOVER");
}

void
moves_tell(struct world *w)
{
	struct run *r = calloc(1, sizeof(*r));
	ASSERT(r != NULL);
	r->world = w;
	r->is_lossless = scheduler_random(2) == 0;
	r->ledger.counts = &w->clients;
	r->ledger.host_count = w->host_count;
	r->ledger.reads_may_lag = !r->is_lossless;
	r->ledger.syncs_always = scheduler_random(2) == 0;
	const char *policy = r->ledger.syncs_always ? "always" : "everysec";
	/* clang-format off */
	const char *const directives[] = {
		"appendonly", "yes",
		"appendfsync", policy,
		"sync-replication", r->is_lossless ? "yes" : "no",
		"cluster-replica-no-failover", r->is_lossless ? "no" : "yes",
		"cluster-restart-handover", r->is_lossless ? "yes" : "no",
		"cluster-allow-replica-migration", "no",
		"repl-diskless-sync-delay", "0",
		"repl-timeout", "10", /* a crash sends no RST */
		NULL};
	/* clang-format on */
	env_say("---- appendfsync %s, sync-replication %s", policy, directives[5]);
	shards_write_files(w);
	for (unsigned i = 0; i < w->host_count; i++) {
		w->hosts[i].shape.directives = directives;
		volume_mount(&w->hosts[i]);
		host_boot(&w->hosts[i]);
	}
	callers_begin(w->host_count);
	for (unsigned i = 0; r->is_lossless && i < w->host_count / 2; i++)
		vouch_for(i);
	if (shards_heal(w, "the start"))
		ledger_open(&r->ledger);
	for (unsigned round = 0; round < ROUNDS && !violated(); round++)
		run_round(r);
	callers_end();
	for (unsigned i = 0; i < w->host_count; i++)
		volume_unmount(&w->hosts[i]);
	free(r);
}
