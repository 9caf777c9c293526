/* tests/sim/node/lossless/outages.c - most of these schedules demand a write while their fault
 * lasts. The recovery after the episode checks the rest. */
#include "tests/sim/node/lossless/outages.h"

#include <stdio.h>

#include "tests/sim/node/book.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/lossless/recovery.h"
#include "tests/sim/node/lossless/steps.h"
#include "tests/sim/node/scheduler.h"
#include "tests/sim/node/volume.h"

#define IDLE_US    2500000 /* everysec has synced all by then */
#define REPLACE_US 30000000

/* ---- power failures ---- */

/* All members have the same writes, or Q lacks some, or Q has left the set. */
static void
vary_set(struct episode *e)
{
	uint64_t drawn = scheduler_random(3);
	if (drawn == 1)
		step_let_lag(e, e->q);
	else if (drawn == 2)
		step_shrink_set(e);
	scheduler_sleep(scheduler_random(MESSAGE_US));
}

static void
all_lose_power(struct episode *e)
{
	vary_set(e);
	shard_lose_power(e->shard, EVERYBODY);
	e->may_stop = true;
}

static void
two_lose_power(struct episode *e)
{
	vary_set(e);
	shard_lose_power(e->shard, BIT(e->p) | BIT(e->r));
	e->may_stop = true;
}

/* Any two members suffice, if they have kept their data. */
static void
two_of_three_return(struct episode *e)
{
	struct shard *s = e->shard;
	unsigned third = (unsigned)scheduler_random(3);
	if (!recovery_await_calm(e))
		return;
	e->workload->think_us = THINK_BUSY_US;
	vary_set(e);
	shard_lose_power(s, EVERYBODY);
	shard_heal(s);
	shard_revive(s, EVERYBODY & ~BIT(third));
	recovery_await_write(e, EVERYBODY, "a power failure that one member did not survive");
}

/* The shard needs a census, which must lose nothing. */
static void
idle_shard_loses_power(struct episode *e)
{
	uint64_t excused = e->census->excused;
	if (!recovery_await_calm(e))
		return;
	e->workload->writing = 0;
	e->workload->think_us = THINK_US;
	scheduler_sleep(IDLE_US);
	shard_lose_power(e->shard, EVERYBODY);
	e->workload->writing = EVERYBODY;
	e->may_stop = true;
	if (recovery_await(e, "a power failure") && e->census->excused != excused)
		violate("lost write: the files of an idle shard were not complete");
}

/* R restarts before P has caught up. */
static void
hasty_restarts(struct episode *e)
{
	struct shard *s = e->shard;
	shard_kill(s, e->p);
	shard_restart(s, e->p, DATA_NONE);
	e->workload->think_us = THINK_US;
	scheduler_sleep(scheduler_random(2 * s->timeout_us));
	shard_kill(s, e->r);
	shard_restart(s, e->r, DATA_NONE);
	e->may_stop = true;
}

/* ---- members that leave ---- */

/* Q stops for maintenance. R, which is then the set, dies, and Q returns. */
static void
last_of_set_dies(struct episode *e)
{
	if (!recovery_await_calm(e))
		return;
	step_shut_down(e, &e->q, 1);
	step_shrink_set(e);
	shard_kill(e->shard, e->r);
	shard_heal(e->shard);
	shard_restart(e->shard, e->q, DATA_LAST_FILE);
	recovery_await_write(e, BIT(e->p), "the end of the last replica of the set");
}

static bool
await_set(struct episode *e, unsigned set)
{
	uint64_t until_us = scheduler_now_us() + REPLACE_US;
	e->workload->think_us = THINK_US;
	while (recovery_committed_set(e->shard, e->p) != set && !violated()) {
		if (scheduler_now_us() > until_us)
			violate("no progress: the set of n%u does not become %#x", e->p, set);
		scheduler_sleep(MESSAGE_US);
	}
	return !violated();
}

/* S replaces Q, and the shard then survives the end of P. */
static void
spare_replaces_member(struct episode *e)
{
	if (!recovery_await_calm(e))
		return;
	shard_kill(e->shard, e->q);
	if (!await_set(e, BIT(e->r) | BIT(e->s)))
		return;
	shard_kill(e->shard, e->p);
	recovery_await_write(e, BIT(e->r) | BIT(e->s), "a replacement and a crash");
}

/* As redis-cli --cluster del-node does. */
static void
delete_node(struct episode *e, unsigned member)
{
	struct shard *s = e->shard;
	char command[64];
	snprintf(command, sizeof(command), "CLUSTER FORGET %s", s->ids[member]);
	for (unsigned i = 0; i < SHARD_HOSTS; i++)
		if (i != member && s->hosts[i].alive)
			shard_insist(s, i, command);
	shard_insist(s, member, "CLUSTER RESET SOFT");
	shard_kill(s, member);
	s->gone |= BIT(member);
}

/* Both replicas of the set are deleted, and two spares remain. */
static void
members_are_deleted(struct episode *e)
{
	struct shard *s = e->shard;
	if (s->gone != 0 || !recovery_await_calm(e))
		return;
	e->workload->think_us = THINK_US;
	delete_node(e, e->r);
	delete_node(e, e->q);
	if (!await_set(e, shard_members(s) & ~BIT(e->p)))
		return;
	shard_kill(s, e->p);
	recovery_await_write(e, EVERYBODY & ~BIT(e->p), "the deletion of two members and a crash");
}

/* ---- a primary that cannot serve ---- */

/* The voters still hear P. */
static void
primary_is_cut_from_replicas(struct episode *e)
{
	if (!recovery_await_calm(e))
		return;
	unsigned replicas = BIT(e->r) | BIT(e->q);
	if (scheduler_random(2) == 0) {
		shard_hold_both_ways(BIT(e->p), replicas, NET_DATA);
	} else {
		shard_cut(BIT(e->p), replicas);
		shard_cut(replicas, BIT(e->p));
	}
	recovery_await_write(e, replicas, "a cut between the primary and its replicas");
}

/* The other primaries, if any, are no majority. */
static void
small_cluster_loses_primary(struct episode *e)
{
	if (!recovery_await_calm(e))
		return;
	shard_kill(e->shard, e->p);
	recovery_await_write(e, BIT(e->r) | BIT(e->q), "the end of the primary");
}

static void
primary_disk_is_full(struct episode *e)
{
	if (!recovery_await_calm(e))
		return;
	env_say("---- the disk of n%u is full", e->p);
	volume_faults(&e->shard->hosts[e->p])->is_full = true;
	recovery_await_write(e, BIT(e->r) | BIT(e->q), "the primary's disk has filled");
}

/* ---- the switch ---- */

static void
switch_all(struct episode *e, bool on)
{
	struct shard *s = e->shard;
	unsigned first = (unsigned)scheduler_random(3), stride = 1 + (unsigned)scheduler_random(2);
	for (unsigned i = 0; i < 3; i++) {
		shard_configure(s, BIT((first + i * stride) % 3), "sync-replication",
				on ? "yes" : "no");
		scheduler_sleep(scheduler_random(s->timeout_us));
	}
	shard_await_mode(s, on);
}

/* Clients notice nothing, and the next failover loses nothing. */
static void
switch_off_and_on(struct episode *e)
{
	if (!recovery_await_calm(e))
		return;
	uint64_t failures = e->workload->failures;
	e->workload->think_us = THINK_US;
	e->shard->is_switching = true;
	switch_all(e, false);
	recovery_await_write(e, BIT(e->p), "the mode was switched off");
	switch_all(e, true);
	if (!recovery_await(e, "the mode was switched on"))
		return;
	e->shard->is_switching = false;
	if (e->workload->failures != failures)
		violate("%lu operations failed while the mode was switched",
			e->workload->failures - failures);
	e->workload->think_us = THINK_BUSY_US;
	step_let_lag(e, e->r);
	step_take_over(e, e->r);
}

/* The wish of R alone does not let it take over without consent. */
static void
laggard_wishes_off(struct episode *e)
{
	shard_configure(e->shard, BIT(e->r), "sync-replication", "no");
	scheduler_sleep(scheduler_random(e->shard->lease_us));
	step_let_lag(e, e->r);
	step_take_over(e, e->r);
	shard_configure(e->shard, BIT(e->r), "sync-replication", "yes");
}

#define OUTAGE(function) SCHEDULE(function), .needs_mode = true

const struct schedule outages[] = {
	/* clang-format off */
	{OUTAGE(all_lose_power)},
	{OUTAGE(two_lose_power)},
	{OUTAGE(two_of_three_return), .files = BIT(FILES_ALWAYS)},
	{OUTAGE(idle_shard_loses_power), .files = BIT(FILES_EVERYSEC)},
	{OUTAGE(hasty_restarts)},
	{OUTAGE(last_of_set_dies)},
	{OUTAGE(spare_replaces_member), .spares = SPARES_ONE},
	{OUTAGE(members_are_deleted), .spares = SPARES_TWO},
	{OUTAGE(primary_is_cut_from_replicas)},
	{OUTAGE(small_cluster_loses_primary), .voters = BIT(0) | BIT(1)},
	{OUTAGE(primary_disk_is_full), .files = BIT(FILES_EVERYSEC)},
	{OUTAGE(switch_off_and_on), .needs_cluster = true},
	{OUTAGE(laggard_wishes_off), .needs_cluster = true},
	{.name = NULL},
	/* clang-format on */
};

const struct schedule *
outage_of_seed(uint64_t seed)
{
	return &outages[seed % (sizeof(outages) / sizeof(outages[0]) - 1)];
}
