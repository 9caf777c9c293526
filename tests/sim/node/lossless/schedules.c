/* tests/sim/node/lossless/schedules.c - the model's counterexamples, as faults of real nodes.
 *
 * A schedule goes on
 * whether or not a step has succeeded, since most steps succeed only if a rule is broken. The
 * history decides. Each comment names the omissions of the model that the schedule exposes.
 */
#include "tests/sim/node/lossless/schedules.h"

#include <string.h>

#include "tests/sim/node/book.h"
#include "tests/sim/node/lossless/outages.h"
#include "tests/sim/node/lossless/recovery.h"
#include "tests/sim/node/lossless/rosters.h"
#include "tests/sim/node/lossless/steps.h"
#include "tests/sim/node/scheduler.h"

/* ---- commits ---- */

/* MEMBERS_ACK: P has only the spare left. */
static void
spare_acknowledges(struct episode *e)
{
	step_deafen(BIT(e->p) | BIT(e->s));
	step_take_over(e, e->r);
}

/* ---- elections ---- */

/* CONSENT: P goes on with Q, which hears no request. */
static void
unheard_request(struct episode *e)
{
	step_deafen(BIT(e->p) | BIT(e->q));
	step_take_over(e, e->r);
}

/* MEMBERS_STAND: Q would consent to the spare, while P goes on with R. */
static void
spare_stands(struct episode *e)
{
	step_let_lag(e, e->q);
	step_deafen(BIT(e->p) | BIT(e->r));
	step_take_over(e, e->s);
}

/* POSITION */
static void
laggard_stands(struct episode *e)
{
	step_let_lag(e, e->r);
	step_take_over(e, e->r);
}

/* R wins with Q's consent, but neither P nor Q hears of the result. */
static void
win_in_secret(const struct episode *e)
{
	step_let_lag(e, e->q);
	shard_hold(BIT(e->q), BIT(e->r), NET_BUS);
	step_force(e, e->r);
	scheduler_sleep(e->shard->lease_us * 9 / 8 + MESSAGE_US);
	step_deafen(BIT(e->p) | BIT(e->q));
	shard_hold(BIT(e->p), BIT(e->q), NET_BOTH);
	shard_hold(BIT(e->q), BIT(e->r), NET_NOTHING);
	step_await_promotion(e, e->r);
}

/* CUT_LINK, NO_OLDER: P's stream reaches Q after its consent. */
static void
late_stream(struct episode *e)
{
	win_in_secret(e);
	shard_hold(BIT(e->p), BIT(e->q), NET_BUS);
	step_await_write(e, e->p, e->shard->timeout_us);
}

/* ON_DISK: Q restarts after its consent, and connects to P. */
static void
restart_after_consent(struct episode *e)
{
	win_in_secret(e);
	shard_kill(e->shard, e->q);
	shard_restart(e->shard, e->q, DATA_LAST_FILE);
	shard_hold(BIT(e->p), BIT(e->q), NET_BUS);
	step_await_write(e, e->p, e->shard->timeout_us);
}

/* P has seen the epoch of R's election, but not its result. */
static void
deposed_bumps(struct episode *e)
{
	step_force(e, e->r);
	scheduler_sleep(e->shard->lease_us / 2);
	step_deafen(BIT(e->p));
	step_await_write(e, e->r, 2 * e->shard->timeout_us);
	shard_tell(e->shard, e->p, "CLUSTER BUMPEPOCH");
	shard_bump(e->shard, e->p);
	scheduler_sleep(e->shard->lease_us);
}

/* GIVE_UP: R consents to P's new epoch while it waits for the end of the lease. P gets the consent
 * after R could have acknowledged writes with Q. */
static void
crossing_attempts(struct episode *e)
{
	step_shrink_set(e);
	shard_hold(BIT(e->p), BIT(e->r), NET_DATA);
	scheduler_sleep(2 * THINK_BUSY_US);
	step_force(e, e->r);
	scheduler_sleep(MESSAGE_US);
	shard_hold(EVERYBODY, BIT(e->p), NET_BOTH);
	shard_bump(e->shard, e->p);
	step_await_write(e, e->r, e->shard->timeout_us);
	shard_hold(BIT(e->r), BIT(e->p), NET_DATA);
	scheduler_sleep(MESSAGE_US);
}

/* EPOCH_FIRST: P has become a replica, but could not connect to R. It stands with its old set. */
static void
deposed_stands(struct episode *e)
{
	shard_hold_both_ways(BIT(e->p), BIT(e->r) | BIT(e->q), NET_DATA);
	step_write_ballast(e);
	step_take_over(e, e->r);
	step_await_write(e, e->r, e->shard->timeout_us);
	scheduler_sleep(MESSAGE_US);
	step_take_over(e, e->p);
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
	step_force(e, e->r);
	scheduler_sleep(MESSAGE_US);
	step_deafen(BIT(e->r));
	shard_bump(e->shard, e->p);
	scheduler_sleep(e->shard->lease_us);
}

/* ---- restarts and leases ---- */

/* WHOLE_REPLICA: the only replica that had some writes forgets them. */
static void
witness_restarts(struct episode *e)
{
	step_let_lag(e, e->r);
	shard_hold(BIT(e->p), BIT(e->q), NET_DATA);
	shard_kill(e->shard, e->q);
	shard_restart(e->shard, e->q, (enum restart_data)scheduler_random(DATA_KIND_COUNT));
	e->workload->think_us = THINK_US;
	scheduler_sleep(e->shard->timeout_us);
	step_take_over(e, e->r);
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

/* All members save and end, the primary first. */
static void
planned_restart(struct episode *e)
{
	struct shard *s = e->shard;
	if (!recovery_await_calm(e))
		return;
	e->workload->think_us = THINK_US;
	step_shut_down(e, (const unsigned[]){e->p, e->r, e->q}, 3);
	for (unsigned i = 0; i < 3; i++) {
		scheduler_sleep(scheduler_random(2 * s->timeout_us));
		shard_restart(s, i, DATA_LAST_FILE);
	}
}

/* Only Q is whole, and it lacks writes. The census must choose the file of P or R. */
static void
files_are_ahead(struct episode *e)
{
	struct shard *s = e->shard;
	if (!recovery_await_calm(e))
		return;
	net_cut(e->p, e->q, true);
	step_await_write(e, e->p, s->timeout_us);
	e->workload->writing = e->workload->reading = 0;
	scheduler_sleep(4 * s->timeout_us); /* longer than a client waits for a reply */
	shard_insist(s, scheduler_random(2) == 0 ? e->p : e->r, "SAVE");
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
	step_shut_down(e, &e->q, 1);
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
	step_force(e, e->r);
	step_await_write(e, e->r, 2 * e->shard->timeout_us);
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
	step_await_promotion(e, crashed);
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
	step_await_write(e, e->r, 2 * e->shard->timeout_us);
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
	step_set_node_timeout(s, 2 * LONG_LEASE_US);
	scheduler_sleep(s->lease_us);
	end(e);
	if (!workload_await_ack(e->workload, BIT(e->r) | BIT(e->q), LONG_LEASE_US * 5 / 8))
		violate("no progress: the successor of n%u waits for the lease", e->p);
	step_set_node_timeout(s, s->timeout_us);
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
	step_deafen(BIT(e->p));
	shard_tell(e->shard, e->p, "SHUTDOWN SAVE FAILOVER");
}

/* SEE_HANDOVER, STOP_READING: P gets reads before it hears that its successor has won. */
static void
handover_ends_lease(struct episode *e)
{
	/* A replica that is asked for consent before it has P's last record waits for the lease. */
	uint32_t loss = net_lose(0);
	bool is_replaced = replace_within_lease(e, hand_over);
	net_lose(loss);
	if (!is_replaced)
		return;
	scheduler_sleep(4 * THINK_US);
	net_heal();
	scheduler_sleep(e->shard->lease_us);
	e->workload->writing = e->workload->reading = EVERYBODY & ~BIT(e->p);
	step_await_end(e, e->p, scheduler_now_us() + SHUTDOWN_US);
}

static const struct schedule schedules[] = {
	/* clang-format off */
	{SCHEDULE(spare_acknowledges), .spares = SPARES_INELIGIBLE},
	{SCHEDULE(unheard_request)},
	{SCHEDULE(spare_stands), .spares = SPARES_ONE},
	{SCHEDULE(laggard_stands)},
	{SCHEDULE(late_stream)},
	{SCHEDULE(restart_after_consent)},
	{SCHEDULE(deposed_bumps)},
	{SCHEDULE(crossing_attempts)},
	{SCHEDULE(deposed_stands)},
	{SCHEDULE(winner_has_only_spare), .spares = SPARES_ONE},
	{SCHEDULE(force_lingers)},
	{SCHEDULE(witness_restarts)},
	{SCHEDULE(primary_restarts)},
	{SCHEDULE(kill_in_barrier)},
	{SCHEDULE(planned_restart)},
	{SCHEDULE(files_are_ahead), .files = BIT(FILES_RDB)},
	{SCHEDULE(dead_link_is_last), .files = BIT(FILES_RDB)},
	{SCHEDULE(read_after_freeze)},
	{SCHEDULE(bare_resets)},
	{SCHEDULE(old_notice)},
	{SCHEDULE(one_notice)},
	{SCHEDULE(notice_ends_lease)},
	{SCHEDULE(handover_ends_lease)},
	{.name = NULL},
	/* clang-format on */
};

static const struct schedule *const tables[] = {schedules, rosters, outages};
#define TABLE_COUNT (sizeof(tables) / sizeof(tables[0]))

const struct schedule *
schedule_named(const char *name)
{
	for (size_t i = 0; i < TABLE_COUNT; i++)
		for (const struct schedule *s = tables[i]; s->name != NULL; s++)
			if (strcmp(s->name, name) == 0)
				return s;
	return NULL;
}

bool
schedule_fits(const struct schedule *schedule, const struct setup *setup)
{
	return schedule->spares == setup->spares &&
	       (schedule->files == 0 || (schedule->files & BIT(setup->files)) != 0) &&
	       (schedule->voters == 0 || (schedule->voters & BIT(setup->voters)) != 0) &&
	       (setup->mode || !schedule->needs_mode) &&
	       (setup->census || !schedule->needs_census) &&
	       !(setup->address && schedule->needs_cluster);
}

const struct schedule *
schedule_draw(const struct setup *setup)
{
	const struct schedule *drawn = NULL;
	uint64_t count = 0;
	for (size_t i = 0; i < TABLE_COUNT; i++)
		for (const struct schedule *s = tables[i]; s->name != NULL; s++)
			if (!s->by_name && schedule_fits(s, setup) &&
			    scheduler_random(++count) == 0)
				drawn = s;
	return drawn;
}
