/* tests/sim/node/lossless/rosters.c - further counterexamples of the model, as in schedules.c. */
#include "tests/sim/node/lossless/rosters.h"

#include <stdio.h>
#include <string.h>

#include "app/node/cluster/cluster_node_state.h"
#include "cluster/core/view.h"
#include "tests/sim/node/book.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/lossless/recovery.h"
#include "tests/sim/node/lossless/steps.h"
#include "tests/sim/node/scheduler.h"
#include "tests/sim/node/volume.h"

#define LOOK_US         200
#define RETURN_ATTEMPTS 10
#define REPLAY_BYTES_S  100000
#define REPLAY_US       5000000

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

static void
await_roster(const struct episode *e, unsigned member, uint32_t members, uint32_t set)
{
	const struct roster *last = step_last_roster(e, member);
	uint64_t until_us = scheduler_now_us() + 6 * e->shard->timeout_us;
	while ((last->members.count != members || last->set.count != set) &&
	       scheduler_now_us() < until_us)
		scheduler_sleep(LOOK_US);
}

static void
bump_epoch(struct episode *e)
{
	scheduler_sleep(MESSAGE_US);
	shard_bump(e->shard, e->p);
}

/* ---- marks ---- */

/* R believes that it is the entire set, while P goes on with Q. stalled: P, Q or NOBODY. */
static void
exchange_unheard(struct episode *e, unsigned stalled)
{
	step_shrink_set(e);
	if (stalled != NOBODY)
		stall_disk(e, stalled, STEPS_OF_NODES_FILE);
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

/* GREATEST_MARK, CONSENT */
static void
only_mark_knows(struct episode *e)
{
	ask_witness(e, scheduler_random(2) == 0 ? e->p : e->q, false);
}

/* MARK_OF_PRIMARY, ROSTER_FIRST */
static void
primary_mark_stalls(struct episode *e)
{
	ask_witness(e, e->p, true);
}

/* NEW_SET: the ACKs of Q arrive all at once, before P takes it into the set again. */
static void
leaver_acknowledges(struct episode *e)
{
	step_shrink_set(e);
	shard_hold(BIT(e->q), BIT(e->p), NET_DATA);
	shard_hold(BIT(e->p), BIT(e->q), NET_NOTHING);
	scheduler_sleep(MESSAGE_US);
	stall_disk(e, e->p, STEPS_OF_NODES_FILE);
	shard_hold(BIT(e->p), BIT(e->r), NET_DATA);
	scheduler_sleep(MESSAGE_US);
	shard_hold(BIT(e->q), BIT(e->p), NET_NOTHING);
	scheduler_sleep(MESSAGE_US);
	isolate(BIT(e->q));
	restart(e, e->p, DATA_NONE);
	take_over_slowly(e, e->r);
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
	step_shrink_set(e);
	scheduler_sleep(e->shard->timeout_us);
	exchange_unheard(e, NOBODY);
	e->workload->think_us = THINK_US;
	net_slow(e->p, e->q, REPLAY_BYTES_S);
	restart(e, e->q, DATA_LAST_FILE);
	await_roster(e, e->q, 2, 1);
	isolate(BIT(e->p));
	take_over_slowly(e, e->r);
}

/* HAS_MARK: the set of Q's first roster is R, which lacks writes. Then Q forgets them. */
static void
winner_restarts(struct episode *e)
{
	step_let_lag(e, e->r);
	isolate(BIT(e->p));
	shard_hold(BIT(e->q), BIT(e->r), NET_DATA);
	step_take_over(e, e->q);
	restart(e, e->q, DATA_NONE);
	take_over_slowly(e, e->r);
}

static void
replicate(struct episode *e, unsigned member, unsigned primary)
{
	char command[64];
	snprintf(command, sizeof(command), "CLUSTER REPLICATE %s", e->shard->ids[primary]);
	shard_tell(e->shard, member, command);
	scheduler_sleep(e->shard->lease_us / 2);
}

static bool
follows_voter(const struct episode *e, unsigned member)
{
	const struct cluster *c = e->shard->hosts[member].node.cluster->cluster;
	uint32_t primary = c->nodes[0].primary;
	return primary != NODE_NONE &&
	       memcmp(c->nodes[primary].id.bytes, e->shard->ids[MEMBERS_MAX], SHARD_ID_LEN) == 0;
}

/* NO_MARK: the witness leaves for another shard, and returns. */
static void
witness_moves_away(struct episode *e)
{
	if (!recovery_await_calm(e))
		return;
	exchange_unheard(e, NOBODY);
	isolate(BIT(e->p));
	replicate(e, e->q, MEMBERS_MAX);
	for (unsigned i = 0; i < RETURN_ATTEMPTS && follows_voter(e, e->q); i++)
		replicate(e, e->q, shard_is_primary(e->shard, e->r) ? e->r : e->p);
	take_over_slowly(e, e->r);
}

/* MARK_ALONE: in a shard of two, R has writes that P loses. It takes over, and loses its files
 * before it has saved its mark. */
static void
lone_winner_loses_files(struct episode *e)
{
	struct shard *s = e->shard;
	if (!recovery_await_calm(e))
		return;
	e->workload->think_us = THINK_BUSY_US;
	shard_configure(s, BIT(e->q), "cluster-replica-no-failover", "yes");
	await_roster(e, e->r, 1, 1);
	step_await_write(e, e->p, s->timeout_us);
	isolate(BIT(e->q));
	stall_disk(e, e->p, STEPS_ALL);
	scheduler_sleep(MESSAGE_US);
	shard_lose_power(s, BIT(e->p));
	step_force(e, e->r);
	if (step_await_promotion(e, e->r)) {
		const struct cluster *c = s->hosts[e->r].node.cluster->cluster;
		stall_disk(e, e->r, STEPS_OF_NODES_FILE);
		volume_await_trap(&s->hosts[e->r], s->timeout_us);
		scheduler_sleep(2 * MESSAGE_US);
		bool is_saved = c->durable.saved_roster.members.count == 0;
		shard_lose_power(s, BIT(e->r));
		if (!is_saved)
			shard_delete_files(s, e->r);
	}
	shard_configure(s, BIT(e->q), "cluster-replica-no-failover", "no");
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
	bump_epoch(e);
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
	shard_bump(e->shard, e->p);
	scheduler_sleep(e->shard->lease_us / 2);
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
	volume_await_trap(&e->shard->hosts[stalled], MESSAGE_US);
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

/* REPLY_SYNCED. The frames that were kept back from Q are dropped, or Q would get the write. */
static void
primary_disk_stalls(struct episode *e)
{
	write_past_disk(e, e->p);
	net_cut(e->p, e->q, true);
	shard_hold(BIT(e->p), BIT(e->q), NET_NOTHING);
	net_cut(e->p, e->q, false);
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

/* NEW_EPOCH: R has writes that P loses, and so a greater offset than P and Q reach afterwards. */
static void
primary_loses_tail(struct episode *e)
{
	struct shard *s = e->shard;
	shard_hold(BIT(e->p), BIT(e->q), NET_DATA);
	stall_disk(e, e->p, STEPS_ALL);
	step_write_ballast(e);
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
	step_set_node_timeout(s, 2 * LONG_LEASE_US);
	e->workload->writing = e->workload->reading = EVERYBODY & ~BIT(e->p);
	e->workload->think_us = THINK_US;
	shard_hold(BIT(e->p), BIT(e->r), NET_DATA);
	scheduler_sleep(LONG_LEASE_US + s->lease_us);
	host_freeze(&s->hosts[e->p], true);
	isolate(BIT(e->p));
	restart(e, e->q, DATA_LAST_FILE);
	scheduler_sleep(MESSAGE_US);
	step_force(e, e->q);
	step_await_write(e, e->q, LONG_LEASE_US + s->timeout_us);
	e->workload->reading = EVERYBODY;
	scheduler_sleep(2 * THINK_US);
	host_freeze(&s->hosts[e->p], false);
	scheduler_sleep(MESSAGE_US);
	step_set_node_timeout(s, s->timeout_us);
}

/* ---- a new epoch of the same primary ---- */

/* BUMP: Q lags for longer than a node timeout, while nobody hears that P asks. */
static void
lag_while_asking(struct episode *e)
{
	if (!recovery_await_calm(e))
		return;
	const struct cluster *c = e->shard->hosts[e->p].node.cluster->cluster;
	const struct roster *last = step_last_roster(e, e->p), before = *last;
	uint64_t until_us = scheduler_now_us() + 3 * e->shard->timeout_us;
	e->workload->think_us = THINK_US;
	shard_hold(BIT(e->p), BIT(e->r), NET_BUS);
	shard_hold(BIT(e->p), BIT(e->q), NET_BOTH);
	bump_epoch(e);
	for (; scheduler_now_us() < until_us && !violated(); scheduler_sleep(LOOK_US))
		if (c->consent.attempt.epoch != 0 && !roster_equal(last, &before))
			violate("broken rule: n%u changes its roster while it asks", e->p);
}

/* LAST_RECORD: Q misses a roster, and gets its records slowly on a link of the next epoch. */
static void
earlier_epoch_is_replayed(struct episode *e)
{
	struct shard *s = e->shard;
	if (!recovery_await_calm(e))
		return;
	step_shrink_set(e);
	e->workload->think_us = THINK_US;
	shard_reject(BIT(e->p), BIT(e->q), NET_DATA);
	shard_hold(BIT(e->p), BIT(e->q), NET_NOTHING);
	scheduler_sleep(s->timeout_us);
	bump_epoch(e);
	scheduler_sleep(s->timeout_us);
	const struct roster *last = step_last_roster(e, e->q), before = *last;
	uint64_t epoch = step_last_roster(e, e->p)->since.epoch;
	uint64_t until_us = scheduler_now_us() + REPLAY_US;
	net_slow(e->p, e->q, REPLAY_BYTES_S);
	shard_reject(BIT(e->p), BIT(e->q), NET_NOTHING);
	while (roster_equal(last, &before) && scheduler_now_us() < until_us)
		scheduler_sleep(LOOK_US);
	if (last->exists && !roster_equal(last, &before) && last->since.epoch < epoch)
		violate("broken rule: n%u adopts a roster of an earlier epoch", e->q);
}

#define RULE(function)    SCHEDULE(function), .needs_mode = true
#define BY_NAME(function) RULE(function), .by_name = true

const struct schedule rosters[] = {
	/* clang-format off */
	{RULE(only_mark_knows), .files = BIT(FILES_RDB)},
	{RULE(primary_mark_stalls), .files = BIT(FILES_RDB)},
	{RULE(leaver_acknowledges), .files = BIT(FILES_RDB)},
	{RULE(replica_mark_stalls), .files = BIT(FILES_RDB)},
	{RULE(old_roster_is_replayed), .files = BIT(FILES_RDB)},
	{RULE(winner_restarts), .files = BIT(FILES_RDB)},
	{RULE(witness_moves_away), .voters = BIT(2)},
	{RULE(lone_winner_loses_files), .files = BIT(FILES_ALWAYS)},
	{RULE(unheard_addition), .spares = SPARES_ONE},
	{RULE(new_epoch_while_pending), .spares = SPARES_ONE, .voters = BIT(2)},
	{RULE(pivot_is_passed_over), .spares = SPARES_ONE},
	{RULE(primary_consents), .voters = BIT(0)},
	{RULE(consenting_primary_restarts), .voters = BIT(0)},
	{RULE(census_lacks_one), .files = BIT(FILES_RDB), .needs_census = true},
	{RULE(replica_disk_stalls), .files = BIT(FILES_ALWAYS)},
	{RULE(primary_disk_stalls), .files = BIT(FILES_ALWAYS)},
	{RULE(broken_replica_restarts), .files = BIT(FILES_ALWAYS)},
	{RULE(primary_loses_tail), .files = BIT(FILES_ALWAYS)},
	{RULE(lessor_restarts), .files = BIT(FILES_ALWAYS)},
	{BY_NAME(lag_while_asking), .voters = BIT(2)},
	{BY_NAME(earlier_epoch_is_replayed), .voters = BIT(2)},
	{.name = NULL},
	/* clang-format on */
};
