/* tests/sim/node/lossless/schedules.c - the model's counterexamples, as faults of real nodes.
 *
 * P is the primary, R and Q are the replicas of its set, and S is a spare. A schedule goes on
 * whether or not a step has succeeded, since most steps succeed only if a rule is broken. The
 * history decides. Each comment names the omissions of the model that the schedule exposes.
 */
#include "tests/sim/node/lossless/schedules.h"

#include <stdio.h>
#include <string.h>

#include "cluster/sync_facts.h"
#include "tests/sim/node/book.h"
#include "tests/sim/node/lossless/recovery.h"
#include "tests/sim/node/scheduler.h"

#define SHUTDOWN_US   15000000
#define MESSAGE_US    15000 /* enough for a few messages and disk writes, in most seeds */
#define LOOK_US       200
#define TELL_ATTEMPTS 10
#define LONG_LEASE_US (SYNC_LEASE_MS_MAX * UINT64_C(1000))

/* ---- steps ---- */

/* They learn of no election from now on. A primary keeps serving for a node timeout. */
static void
deafen(unsigned members)
{
	shard_hold(EVERYBODY, members, NET_BUS);
}

static bool
await_write(const struct episode *e, unsigned member, uint64_t patience_us)
{
	return workload_await_ack(e->workload, BIT(member), patience_us);
}

static bool
await_promotion(const struct episode *e, unsigned member)
{
	uint64_t until_us = scheduler_now_us() + 2 * e->shard->timeout_us;
	while (!shard_is_primary(e->shard, member) && scheduler_now_us() < until_us)
		scheduler_sleep(LOOK_US);
	return shard_is_primary(e->shard, member);
}

static void
force(const struct episode *e, unsigned member)
{
	shard_tell(e->shard, member, "CLUSTER FAILOVER FORCE");
}

static void
take_over(const struct episode *e, unsigned member)
{
	force(e, member);
	await_promotion(e, member);
	scheduler_sleep(MESSAGE_US);
}

/* The replica misses writes that P acknowledges with the other one. */
static void
let_lag(const struct episode *e, unsigned replica)
{
	shard_hold(BIT(e->p), BIT(replica), NET_DATA);
	await_write(e, e->p, e->shard->lease_us);
}

/* Q lags until the set is R alone. */
static void
shrink_set(const struct episode *e)
{
	uint64_t until_us = scheduler_now_us() + 4 * e->shard->timeout_us;
	e->workload->think_us = THINK_US;
	let_lag(e, e->q);
	while (e->shard->mode && recovery_committed_set(e->shard, e->p) != BIT(e->r)) {
		if (scheduler_now_us() > until_us) {
			if (e->began_calm) /* else an earlier FORCE may have taken effect */
				violate("no progress: n%u keeps n%u in its set", e->p, e->q);
			return;
		}
		scheduler_sleep(MESSAGE_US);
	}
	e->workload->think_us = THINK_BUSY_US;
}

/* ---- commits ---- */

/* MEMBERS_ACK: P has only the spare left. */
static void
spare_acknowledges(struct episode *e)
{
	deafen(BIT(e->p) | BIT(e->s));
	take_over(e, e->r);
}

/* OLD_SET, ONE_CHANGE: P adds Q, and R never hears of it. */
static void
unheard_addition(struct episode *e)
{
	shrink_set(e);
	shard_hold(BIT(e->p), BIT(e->r), NET_DATA);
	shard_hold(BIT(e->p), BIT(e->q), NET_NOTHING);
	e->workload->think_us = THINK_US;
	await_write(e, e->p, 3 * e->shard->timeout_us);
	take_over(e, e->r);
}

struct removal {
	const struct episode *episode;
	int task;
};

static void
watch_for_removal(void *owner, unsigned from, struct span payload)
{
	const struct removal *removal = owner;
	const struct episode *e = removal->episode;
	const uint8_t *record = memmem(payload.at, payload.len, "\r\nPING\r\n", 8);
	if (from != e->p || record == NULL)
		return;
	size_t len = payload.len - (size_t)(record - payload.at);
	if (memmem(record, len, e->shard->ids[e->r], SHARD_ID_LEN) != NULL &&
	    memmem(record, len, e->shard->ids[e->q], SHARD_ID_LEN) == NULL)
		scheduler_wake(removal->task, scheduler_now_us());
}

/* NEW_SET: R gets the record that removes Q and nothing more. Then Q catches up. */
static void
unconfirmed_removal(struct episode *e)
{
	struct removal removal = {e, scheduler_self()};
	e->workload->think_us = THINK_US;
	let_lag(e, e->q);
	net_watch(e->r, watch_for_removal, &removal);
	scheduler_sleep(3 * e->shard->timeout_us);
	net_watch(e->r, NULL, NULL);
	shard_hold_both_ways(BIT(e->p), BIT(e->r), NET_DATA);
	scheduler_sleep(THINK_US);
	shard_hold(BIT(e->p), BIT(e->q), NET_NOTHING);
	take_over(e, e->r);
}

/* ---- elections ---- */

/* CONSENT: P goes on with Q, which hears no request. */
static void
unheard_request(struct episode *e)
{
	deafen(BIT(e->p) | BIT(e->q));
	take_over(e, e->r);
}

/* MEMBERS_STAND: Q would consent to the spare, while P goes on with R. */
static void
spare_stands(struct episode *e)
{
	let_lag(e, e->q);
	deafen(BIT(e->p) | BIT(e->r));
	take_over(e, e->s);
}

/* POSITION */
static void
laggard_stands(struct episode *e)
{
	let_lag(e, e->r);
	take_over(e, e->r);
}

/* R wins with Q's consent, but neither P nor Q hears of the result. */
static void
win_in_secret(const struct episode *e)
{
	let_lag(e, e->q);
	shard_hold(BIT(e->q), BIT(e->r), NET_BUS);
	force(e, e->r);
	scheduler_sleep(e->shard->lease_us * 9 / 8 + MESSAGE_US);
	deafen(BIT(e->p) | BIT(e->q));
	shard_hold(BIT(e->p), BIT(e->q), NET_BOTH);
	shard_hold(BIT(e->q), BIT(e->r), NET_NOTHING);
	await_promotion(e, e->r);
}

/* CUT_LINK, NO_OLDER: P's stream reaches Q after its consent. */
static void
late_stream(struct episode *e)
{
	win_in_secret(e);
	shard_hold(BIT(e->p), BIT(e->q), NET_BUS);
	await_write(e, e->p, e->shard->timeout_us);
}

/* ON_DISK: Q restarts after its consent, and connects to P. */
static void
restart_after_consent(struct episode *e)
{
	win_in_secret(e);
	shard_kill(e->shard, e->q);
	shard_restart(e->shard, e->q, DATA_LAST_FILE);
	shard_hold(BIT(e->p), BIT(e->q), NET_BUS);
	await_write(e, e->p, e->shard->timeout_us);
}

/* BUMP: P has seen the epoch of R's election, but not its result. */
static void
deposed_bumps(struct episode *e)
{
	force(e, e->r);
	scheduler_sleep(e->shard->lease_us / 2);
	deafen(BIT(e->p));
	await_write(e, e->r, 2 * e->shard->timeout_us);
	shard_tell(e->shard, e->p, "CLUSTER BUMPEPOCH");
	scheduler_sleep(e->shard->lease_us);
}

/* GIVE_UP: R consents to P's new epoch while it waits to take over alone. P gets the consent after
 * R could have acknowledged writes with Q. */
static void
crossing_attempts(struct episode *e)
{
	shrink_set(e);
	force(e, e->r);
	scheduler_sleep(MESSAGE_US);
	shard_hold(EVERYBODY, BIT(e->p), NET_BOTH);
	shard_tell(e->shard, e->p, "CLUSTER BUMPEPOCH");
	await_write(e, e->r, e->shard->timeout_us);
	shard_hold(BIT(e->r), BIT(e->p), NET_DATA);
	scheduler_sleep(MESSAGE_US);
}

/* EPOCH_FIRST: P has become a replica, but could not connect to R. It stands with its old set. */
static void
deposed_stands(struct episode *e)
{
	shard_hold(BIT(e->r), BIT(e->p), NET_DATA);
	take_over(e, e->r);
	await_write(e, e->r, e->shard->timeout_us);
	take_over(e, e->p);
}

/* FIRST_SET: the same, but R reaches only the spare, so Q would consent to P. */
static void
winner_has_only_spare(struct episode *e)
{
	shard_hold(BIT(e->r), BIT(e->q), NET_DATA);
	deposed_stands(e);
}

/* P takes a greater epoch than that of R's election. R follows P again, and tries anew later. */
static void
force_lingers(struct episode *e)
{
	shard_hold_both_ways(BIT(e->r), BIT(e->q), NET_BUS);
	force(e, e->r);
	scheduler_sleep(MESSAGE_US);
	deafen(BIT(e->r));
	shard_tell(e->shard, e->p, "CLUSTER BUMPEPOCH");
	scheduler_sleep(e->shard->lease_us);
}

/* ---- restarts and leases ---- */

/* WHOLE_REPLICA: the only replica that had some writes forgets them. */
static void
witness_restarts(struct episode *e)
{
	let_lag(e, e->r);
	shard_hold(BIT(e->p), BIT(e->q), NET_DATA);
	shard_kill(e->shard, e->q);
	shard_restart(e->shard, e->q, (enum restart_data)scheduler_random(DATA_KIND_COUNT));
	e->workload->think_us = THINK_US;
	scheduler_sleep(e->shard->timeout_us);
	take_over(e, e->r);
}

/* WHOLE_PRIMARY: P is back before any node has missed it. */
static void
primary_restarts(struct episode *e)
{
	shard_kill(e->shard, e->p);
	shard_restart(e->shard, e->p, (enum restart_data)scheduler_random(DATA_KIND_COUNT));
}

/* P is killed while its lcores wait in a barrier for one that has stopped. */
static void
kill_in_barrier(struct episode *e)
{
	const struct host *primary = &e->shard->hosts[e->p];
	scheduler_freeze(primary->tasks[primary->shape.data_lcores], true);
	for (unsigned i = 0; i < primary->shape.data_lcores; i++)
		shard_tell(e->shard, e->p, "CONFIG RESETSTAT");
	shard_kill(e->shard, e->p);
}

static void
await_end(const struct episode *e, unsigned member, uint64_t until_us)
{
	while (!host_has_ended(&e->shard->hosts[member]) && scheduler_now_us() < until_us)
		scheduler_sleep(MESSAGE_US);
	shard_kill(e->shard, member);
}

/* Ends members in order, with a save. */
static void
shut_down(const struct episode *e, const unsigned *members, unsigned count)
{
	struct shard *s = e->shard;
	uint64_t until_us = scheduler_now_us() + SHUTDOWN_US;
	for (unsigned i = 0; i < count; i++)
		while (!s->hosts[members[i]].node.stopping && scheduler_now_us() < until_us) {
			shard_tell(s, members[i], "SHUTDOWN SAVE");
			scheduler_sleep(LOOK_US);
		}
	for (unsigned i = 0; i < count; i++)
		await_end(e, members[i], until_us);
}

/* All members save and end, the primary first. They must go on without an operator. */
static void
planned_restart(struct episode *e)
{
	struct shard *s = e->shard;
	if (!recovery_await_calm(e))
		return;
	e->workload->think_us = THINK_US;
	shut_down(e, (const unsigned[]){e->p, e->r, e->q}, 3);
	for (unsigned i = 0; i < 3; i++) {
		scheduler_sleep(scheduler_random(2 * s->timeout_us));
		shard_restart(s, i, DATA_LAST_FILE);
	}
}

/* Only Q is whole, and it lacks writes. The operator must be led to the file of P or R. */
static void
files_are_ahead(struct episode *e)
{
	struct shard *s = e->shard;
	if (!recovery_await_calm(e))
		return;
	net_cut(e->p, e->q, true);
	await_write(e, e->p, s->timeout_us);
	e->workload->writing = e->workload->reading = 0;
	scheduler_sleep(4 * s->timeout_us); /* longer than a client waits for a reply */
	shard_save(s, scheduler_random(2) == 0 ? e->p : e->r);
	shard_kill(s, e->p);
	shard_kill(s, e->r);
	e->may_stop = true;
}

/* The PSYNC of a process of Q that has died waits for its snapshot. P accepts it after the partial
 * sync of Q's next process, which must then connect again to stay in the set. */
static void
dead_link_is_last(struct episode *e)
{
	struct shard *s = e->shard;
	if (!recovery_await_calm(e))
		return;
	e->workload->think_us = THINK_US;
	shard_tell(s, e->p, "CONFIG SET repl-diskless-sync-delay 100");
	shut_down(e, &e->q, 1);
	shard_keep_file(s, e->q);
	shard_restart(s, e->q, DATA_NONE);
	scheduler_sleep(s->lease_us);
	shard_kill(s, e->q);
	shard_restart(s, e->q, DATA_OLD_FILE);
	scheduler_sleep(s->lease_us);
	shard_tell(s, e->p, "CONFIG SET repl-diskless-sync-delay 0");
	scheduler_sleep(2 * s->timeout_us);
}

/* P is frozen while all of its stream is committed. Its next input is a read, as soon as R has
 * acknowledged a write. */
static void
replace_frozen(struct episode *e, bool repeats_notice)
{
	struct host *primary = &e->shard->hosts[e->p];
	e->workload->writing = e->workload->reading = EVERYBODY & ~BIT(e->p);
	scheduler_sleep(2 * THINK_US);
	host_freeze(primary, true);
	shard_hold(EVERYBODY, BIT(e->p), NET_BOTH);
	if (repeats_notice) {
		net_repeat_notice(e->p, e->r);
		net_repeat_notice(e->p, e->q);
	}
	force(e, e->r);
	await_write(e, e->r, 2 * e->shard->timeout_us);
	e->workload->reading = EVERYBODY;
	scheduler_sleep(2 * THINK_BUSY_US);
	host_freeze(primary, false);
	scheduler_sleep(MESSAGE_US);
}

/* LEASE */
static void
read_after_freeze(struct episode *e)
{
	replace_frozen(e, false);
}

/* NOTICE: a firewall resets the replicas' bus links to P, which is alive. */
static void
bare_resets(struct episode *e)
{
	shard_reject(BIT(e->p), BIT(e->r) | BIT(e->q), NET_BUS);
	scheduler_sleep(e->shard->timeout_us / 2);
	replace_frozen(e, false);
}

/* SAME_PROCESS: the notice of a crash comes again when the next process of P is the primary. */
static void
old_notice(struct episode *e)
{
	unsigned crashed = e->p;
	if (!recovery_await_calm(e) || e->p != crashed)
		return;
	e->workload->think_us = THINK_US;
	shard_crash(e->shard, crashed);
	shard_restart(e->shard, crashed, DATA_LAST_FILE);
	if (!recovery_await(e, "a crash"))
		return;
	shard_tell(e->shard, crashed, "CLUSTER FAILOVER");
	await_promotion(e, crashed);
	if (!recovery_await(e, "CLUSTER FAILOVER"))
		return;
	e->workload->think_us = THINK_BUSY_US;
	replace_frozen(e, true);
}

/* Only R gets the notice, so Q consents only when the lease has ended. */
static void
one_notice(struct episode *e)
{
	net_delay_notices(e->p, e->q, NEVER);
	shard_crash(e->shard, e->p);
	await_write(e, e->r, 2 * e->shard->timeout_us);
}

static void
set_node_timeout(struct shard *s, uint64_t us)
{
	char command[64];
	snprintf(command, sizeof(command), "CONFIG SET cluster-node-timeout %lu", us / 1000);
	for (unsigned i = 0; i < s->members; i++)
		for (unsigned n = 0; n < TELL_ATTEMPTS && s->hosts[i].alive; n++)
			if (shard_tell(s, i, command))
				break;
}

/* Gives P a lease that is much longer than slow disks and lost frames can delay an election. A
 * successor must acknowledge a write before it ends. Returns false after a violation. */
static bool
replace_within_lease(struct episode *e, void (*end)(struct episode *e))
{
	struct shard *s = e->shard;
	if (!recovery_await_calm(e))
		return false;
	e->workload->think_us = THINK_US;
	set_node_timeout(s, 2 * LONG_LEASE_US);
	scheduler_sleep(s->lease_us);
	end(e);
	if (!workload_await_ack(e->workload, BIT(e->r) | BIT(e->q), LONG_LEASE_US * 5 / 8))
		violate("no progress: the successor of n%u waits for the lease", e->p);
	set_node_timeout(s, s->timeout_us);
	return !violated();
}

static void
crash(struct episode *e)
{
	shard_crash(e->shard, e->p);
}

/* SEE_NOTICE */
static void
notice_ends_lease(struct episode *e)
{
	replace_within_lease(e, crash);
}

static void
hand_over(struct episode *e)
{
	deafen(BIT(e->p));
	shard_tell(e->shard, e->p, "SHUTDOWN SAVE FAILOVER");
}

/* SEE_HANDOVER, STOP_READING: P gets reads before it hears that its successor has won. */
static void
handover_ends_lease(struct episode *e)
{
	if (!replace_within_lease(e, hand_over))
		return;
	scheduler_sleep(4 * THINK_US);
	net_heal();
	scheduler_sleep(e->shard->lease_us);
	e->workload->writing = e->workload->reading = EVERYBODY & ~BIT(e->p);
	await_end(e, e->p, scheduler_now_us() + SHUTDOWN_US);
}

static const struct schedule schedules[] = {
	{"spare_acknowledges",    spare_acknowledges,    FOURTH_INELIGIBLE},
	{"unheard_addition",      unheard_addition,      FOURTH_NONE      },
	{"unconfirmed_removal",   unconfirmed_removal,   FOURTH_NONE      },
	{"unheard_request",       unheard_request,       FOURTH_NONE      },
	{"spare_stands",          spare_stands,          FOURTH_ELIGIBLE  },
	{"laggard_stands",        laggard_stands,        FOURTH_NONE      },
	{"late_stream",           late_stream,           FOURTH_NONE      },
	{"restart_after_consent", restart_after_consent, FOURTH_NONE      },
	{"deposed_bumps",         deposed_bumps,         FOURTH_NONE      },
	{"crossing_attempts",     crossing_attempts,     FOURTH_NONE      },
	{"deposed_stands",        deposed_stands,        FOURTH_NONE      },
	{"winner_has_only_spare", winner_has_only_spare, FOURTH_ELIGIBLE  },
	{"force_lingers",         force_lingers,         FOURTH_NONE      },
	{"witness_restarts",      witness_restarts,      FOURTH_NONE      },
	{"primary_restarts",      primary_restarts,      FOURTH_NONE      },
	{"kill_in_barrier",       kill_in_barrier,       FOURTH_NONE      },
	{"planned_restart",       planned_restart,       FOURTH_NONE      },
	{"files_are_ahead",       files_are_ahead,       FOURTH_NONE      },
	{"dead_link_is_last",     dead_link_is_last,     FOURTH_NONE      },
	{"read_after_freeze",     read_after_freeze,     FOURTH_NONE      },
	{"bare_resets",           bare_resets,           FOURTH_NONE      },
	{"old_notice",            old_notice,            FOURTH_NONE      },
	{"one_notice",            one_notice,            FOURTH_NONE      },
	{"notice_ends_lease",     notice_ends_lease,     FOURTH_NONE      },
	{"handover_ends_lease",   handover_ends_lease,   FOURTH_NONE      },
};
#define SCHEDULE_COUNT (sizeof(schedules) / sizeof(schedules[0]))

const struct schedule *
schedule_named(const char *name)
{
	for (size_t i = 0; i < SCHEDULE_COUNT; i++)
		if (strcmp(schedules[i].name, name) == 0)
			return &schedules[i];
	return NULL;
}

const struct schedule *
schedule_draw(enum fourth_member fourth)
{
	const struct schedule *drawn;
	do
		drawn = &schedules[scheduler_random(SCHEDULE_COUNT)];
	while (drawn->needs != fourth);
	return drawn;
}
