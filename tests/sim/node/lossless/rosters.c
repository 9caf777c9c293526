/* tests/sim/node/lossless/rosters.c - further counterexamples of the model, as in schedules.c. */
#include "tests/sim/node/lossless/rosters.h"

#include <stdio.h>

#include "tests/sim/node/caller.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/lossless/recovery.h"
#include "tests/sim/node/lossless/steps.h"
#include "tests/sim/node/scheduler.h"
#include "tests/sim/node/volume.h"

#define LOOK_US        200
#define REPLAY_BYTES_S 100000
#define BALLAST_BYTES  100000

/* ---- steps ---- */

static void
isolate(unsigned members)
{
	shard_hold_both_ways(members, EVERYBODY & ~members, NET_BOTH);
}

/* The member's next write or sync of this kind does not return. Only a crash ends that. */
static void
stall_disk(const struct episode *e, unsigned member, enum volume_steps steps)
{
	env_say("---- the disk of n%u stalls", member);
	volume_set_trap(&e->shard->hosts[member], steps, 0);
}

static void
restart(struct episode *e, unsigned member, enum restart_data data)
{
	shard_lose_power(e->shard, BIT(member));
	shard_restart(e->shard, member, data);
	e->may_stop = true;
}

/* A member that has restarted waits for a lease, and its links take a while. */
static void
take_over_slowly(struct episode *e, unsigned member)
{
	e->workload->think_us = THINK_US;
	scheduler_sleep(e->shard->timeout_us);
	step_take_over(e, member);
	step_await_write(e, member, LONG_LEASE_US + 2 * e->shard->timeout_us);
}

static const struct roster *
last_roster(const struct episode *e, unsigned member)
{
	return &e->shard->hosts[member].node.repl->lossless.record.roster;
}

static void
await_roster(const struct episode *e, unsigned member, uint32_t members, uint32_t set)
{
	const struct roster *last = last_roster(e, member);
	uint64_t until_us = scheduler_now_us() + 6 * e->shard->timeout_us;
	while ((last->members.count != members || last->set.count != set) &&
	       scheduler_now_us() < until_us)
		scheduler_sleep(LOOK_US);
}

/* ---- marks ---- */

/* R believes that it is the entire set, while P goes on with Q. stalled: P, Q or NOBODY. */
static void
exchange_unheard(struct episode *e, unsigned stalled)
{
	step_shrink_set(e);
	if (stalled != NOBODY)
		stall_disk(e, stalled, STEPS_OF_FOLDERS);
	shard_hold(BIT(e->p), BIT(e->r), NET_DATA);
	scheduler_sleep(2 * THINK_BUSY_US);
	shard_hold(BIT(e->p), BIT(e->q), NET_NOTHING);
	step_await_write(e, e->p, e->shard->timeout_us);
}

/* R then asks the witness, which has forgotten all but its mark. */
static void
ask_witness(struct episode *e, unsigned witness, bool stalls)
{
	exchange_unheard(e, stalls ? witness : NOBODY);
	isolate(BIT(witness == e->p ? e->q : e->p));
	restart(e, witness, DATA_NONE);
	take_over_slowly(e, e->r);
}

/* GREATEST_MARK, HAS_MARK */
static void
only_mark_knows(struct episode *e)
{
	ask_witness(e, scheduler_random(2) == 0 ? e->p : e->q, false);
}

/* MARK_OF_PRIMARY, ROSTER_FIRST, NEW_SET */
static void
primary_mark_stalls(struct episode *e)
{
	ask_witness(e, e->p, true);
}

/* MARK_OF_REPLICA */
static void
replica_mark_stalls(struct episode *e)
{
	ask_witness(e, e->q, true);
}

/* MARK_RISES: Q restarts from an old file, and gets the stream only up to R's roster. */
static void
old_roster_is_replayed(struct episode *e)
{
	shard_tell(e->shard, e->q, "SAVE");
	exchange_unheard(e, NOBODY);
	e->workload->think_us = THINK_US;
	net_slow(e->p, e->q, REPLAY_BYTES_S);
	restart(e, e->q, DATA_LAST_FILE);
	await_roster(e, e->q, 2, 1);
	isolate(BIT(e->p));
	take_over_slowly(e, e->r);
}

/* ---- a replacement ---- */

/* P drops Q and adds S. R hears only of the first, so it may take over alone. */
static void
replace_unheard(struct episode *e)
{
	e->workload->think_us = THINK_US;
	step_let_lag(e, e->q);
	await_roster(e, e->r, 1, 1);
	shard_hold(BIT(e->p), BIT(e->r), NET_DATA);
	e->workload->think_us = THINK_BUSY_US;
	await_roster(e, e->s, 2, 1);
}

/* OLD_SET, ONE_CHANGE */
static void
unheard_addition(struct episode *e)
{
	replace_unheard(e);
	step_deafen(BIT(e->p) | BIT(e->s));
	step_await_write(e, e->p, e->shard->lease_us);
	step_take_over(e, e->r);
}

/* KEEP_PENDING: P takes a new epoch with the consent of R. */
static void
new_epoch_while_pending(struct episode *e)
{
	replace_unheard(e);
	shard_tell(e->shard, MEMBERS_MAX, "CLUSTER BUMPEPOCH");
	scheduler_sleep(MESSAGE_US);
	shard_tell(e->shard, e->p, "CLUSTER BUMPEPOCH");
	step_await_write(e, e->p, e->shard->timeout_us);
	step_deafen(BIT(e->p) | BIT(e->s));
	step_take_over(e, e->r);
}

/* PIVOT: P asks S for a greater epoch than R has won. */
static void
pivot_is_passed_over(struct episode *e)
{
	unsigned side = BIT(e->p) | BIT(e->s);
	replace_unheard(e);
	step_force(e, e->r);
	scheduler_sleep(MESSAGE_US);
	isolate(side);
	step_await_write(e, e->r, 4 * e->shard->timeout_us);
	shard_tell(e->shard, e->p, "CLUSTER BUMPEPOCH");
	scheduler_sleep(e->shard->timeout_us);
}

/* ---- a primary that consents ---- */

/* R wins with the consent of P. Neither P nor Q hears of the result. */
static void
win_with_primary(struct episode *e)
{
	struct shard *s = e->shard;
	uint64_t promise = shard_promise(s, e->p), until_us = scheduler_now_us() + s->timeout_us;
	e->workload->writing = 0;
	shard_hold_both_ways(BIT(e->r), BIT(e->q), NET_BOTH);
	scheduler_sleep(MESSAGE_US);
	step_force(e, e->r);
	while (shard_promise(s, e->p) == promise && scheduler_now_us() < until_us)
		scheduler_sleep(LOOK_US);
	shard_hold(BIT(e->r), BIT(e->p), NET_BOTH);
	e->workload->writing = EVERYBODY;
	step_await_promotion(e, e->r);
}

/* STOP_LEADING */
static void
primary_consents(struct episode *e)
{
	win_with_primary(e);
	step_await_write(e, e->p, e->shard->lease_us);
}

/* RESUME_LED */
static void
consenting_primary_restarts(struct episode *e)
{
	win_with_primary(e);
	e->workload->think_us = THINK_US;
	step_shut_down(e, &e->p, 1);
	shard_hold_both_ways(BIT(e->p), BIT(e->q), NET_BUS);
	shard_restart(e->shard, e->p, DATA_LAST_FILE);
	step_await_write(e, e->p, LONG_LEASE_US + 4 * e->shard->timeout_us);
}

/* ---- a census ---- */

/* CENSUS_OF_ALL: only R has the last writes. */
static void
census_lacks_one(struct episode *e)
{
	step_let_lag(e, e->q);
	isolate(BIT(e->r));
	restart(e, e->p, DATA_NONE);
	take_over_slowly(e, e->q);
}

/* ---- appendfsync always ---- */

/* Q lags, and P goes on with R while one of their disks stalls. */
static void
write_past_disk(struct episode *e, unsigned stalled)
{
	step_let_lag(e, e->q);
	stall_disk(e, stalled, STEPS_ALL);
	step_await_write(e, e->p, e->shard->lease_us);
	isolate(BIT(stalled == e->p ? e->r : e->p));
	restart(e, stalled, DATA_LAST_FILE);
}

static void
let_two_go_on(struct episode *e, unsigned restarted)
{
	shard_hold_both_ways(BIT(restarted), BIT(e->q), NET_NOTHING);
	take_over_slowly(e, restarted);
}

/* ACK_SYNCED */
static void
replica_disk_stalls(struct episode *e)
{
	write_past_disk(e, e->r);
	let_two_go_on(e, e->r);
}

/* REPLY_SYNCED */
static void
primary_disk_stalls(struct episode *e)
{
	write_past_disk(e, e->p);
	let_two_go_on(e, e->p);
}

/* WHOLE_FILE: R loses writes under everysec, and then restarts twice with always. */
static void
broken_replica_restarts(struct episode *e)
{
	shard_configure(e->shard, BIT(e->r), "appendfsync", "everysec");
	scheduler_sleep(e->shard->lease_us);
	write_past_disk(e, e->r);
	scheduler_sleep(e->shard->lease_us);
	restart(e, e->r, DATA_LAST_FILE);
	let_two_go_on(e, e->r);
}

static void
write_ballast(const struct episode *e)
{
	static const char value[BALLAST_BYTES];
	char head[64];
	struct caller c = {.conn = NULL};
	if (!caller_call(&c, e->p))
		return;
	int len = snprintf(head, sizeof(head), "*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$%d\r\n",
			   BALLAST_BYTES);
	caller_send(&c, head, (size_t)len);
	caller_lend(&c, value, sizeof(value));
	caller_send(&c, "\r\n", 2);
	caller_sent_all(&c, e->shard->lease_us);
	caller_hang_up(&c);
	scheduler_sleep(MESSAGE_US);
}

/* NEW_EPOCH: R has writes that P loses, and so a greater offset than P and Q reach afterwards. */
static void
primary_loses_tail(struct episode *e)
{
	struct shard *s = e->shard;
	shard_hold(BIT(e->p), BIT(e->q), NET_DATA);
	stall_disk(e, e->p, STEPS_ALL);
	write_ballast(e);
	isolate(BIT(e->r));
	restart(e, e->p, DATA_LAST_FILE);
	shard_hold(BIT(e->p), BIT(e->q), NET_NOTHING);
	e->workload->think_us = THINK_US;
	step_await_write(e, e->p, LONG_LEASE_US + 4 * s->timeout_us);
	net_heal();
	isolate(BIT(e->p));
	take_over_slowly(e, e->r);
}

/* LEASE_AT_START: only Q has given the frozen P its lease, and restarts. */
static void
lessor_restarts(struct episode *e)
{
	struct shard *s = e->shard;
	e->workload->writing = e->workload->reading = EVERYBODY & ~BIT(e->p);
	shard_hold(BIT(e->p), BIT(e->r), NET_DATA);
	scheduler_sleep(s->lease_us + MESSAGE_US);
	host_freeze(&s->hosts[e->p], true);
	isolate(BIT(e->p));
	restart(e, e->q, DATA_LAST_FILE);
	scheduler_sleep(MESSAGE_US);
	step_force(e, e->q);
	step_await_write(e, e->q, 2 * s->timeout_us);
	e->workload->reading = EVERYBODY;
	scheduler_sleep(2 * THINK_BUSY_US);
	host_freeze(&s->hosts[e->p], false);
	scheduler_sleep(MESSAGE_US);
}

#define RULE(function) SCHEDULE(function), .needs_mode = true

const struct schedule rosters[] = {
  /* clang-format off */
	{RULE(only_mark_knows), .files = BIT(FILES_RDB)},
	{RULE(primary_mark_stalls), .files = BIT(FILES_RDB)},
	{RULE(replica_mark_stalls), .files = BIT(FILES_RDB)},
	{RULE(old_roster_is_replayed), .files = BIT(FILES_RDB)},
	{RULE(unheard_addition), .spares = SPARES_ONE},
	{RULE(new_epoch_while_pending), .spares = SPARES_ONE},
	{RULE(pivot_is_passed_over), .spares = SPARES_ONE},
	{RULE(primary_consents), .voters = BIT(0)},
	{RULE(consenting_primary_restarts), .voters = BIT(0)},
	{RULE(census_lacks_one), .files = BIT(FILES_RDB), .needs_census = true},
	{RULE(replica_disk_stalls), .files = BIT(FILES_ALWAYS)},
	{RULE(primary_disk_stalls), .files = BIT(FILES_ALWAYS)},
	{RULE(broken_replica_restarts), .files = BIT(FILES_ALWAYS)},
	{RULE(primary_loses_tail), .files = BIT(FILES_ALWAYS)},
	{RULE(lessor_restarts), .files = BIT(FILES_ALWAYS)},
	{.name = NULL},
  /* clang-format on */
};
