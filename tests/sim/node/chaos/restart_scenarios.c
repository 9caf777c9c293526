/* tests/sim/node/chaos/restart_scenarios.c - restarts and reshards in which Pollis must do as well
 * as a stock cluster. n0 is the primary of slot 0, and n1 is its replica. */
#include "tests/sim/node/chaos/copies.h"
#include "tests/sim/node/chaos/faults.h"
#include "tests/sim/node/chaos/recovery.h"
#include "tests/sim/node/chaos/scenarios.h"
#include "tests/sim/node/chaos/unserved.h"
#include "tests/sim/node/net.h"
#include "tests/sim/node/volume.h"

#define WAIT_US (6 * SECOND) /* for a restart; stock needs 2 s, and T is 15 s */

static void
expect_service(unsigned slot, uint64_t most_us, const char *cause)
{
	if (unserved_us(slot) > most_us)
		violate("slow recovery: slot %u is unserved for %.2f s; %s", slots[slot].number,
			(double)unserved_us(slot) / SECOND, cause);
}

/* Only the replica's file has the last writes. */
static void
save_replica_last(void)
{
	tell(0, "SAVE");
	clients_burst(0);
	run_sleep(SECOND);
	tell(1, "SAVE");
}

/* ---- restarts ---- */

/* The last replica had the greatest epoch before it joined its shard, so no node has that now. */
static void
zone_returns_late(void)
{
	faults_lose_zone(0, 4 * SECOND, 3 * T);
}

static void
expect_takeovers_to_hold(void)
{
	FOR_EACH (heir, run.taken_over)
		if (facts[heir].primary != heir)
			violate("lost write: n%u has outbid a TAKEOVER", facts[heir].primary);
}

/* The zone marks the survivors as failed. n1 then hears of its new primary before the old voters
 * do. */
static void
zone_returns_with_replica(void)
{
	unsigned survivors = run.nodes & ~copies_primaries() & ~BIT(1);
	uint64_t cut_us = 4 * T;
	FOR_EACH (node, run.nodes & ~survivors)
		faults_begin_between(CUT_OFF, node, survivors & ~(node == 1 ? BIT(2) : 0),
				     cut_us + 9 * SECOND);
	faults_lose_zone(BIT(1), 4 * SECOND, cut_us);
	run_sleep(cut_us + 12 * SECOND);
	expect_takeovers_to_hold();
}

/* The source's grant of slot 0 reaches its file, but for so long not the target. */
static void
lose_zone_after_grant(uint64_t apart_us, uint64_t cut_us)
{
	move_until(MOVE_VALKEY, EVENT_GRANT);
	faults_begin_between(CUT_OFF, 0, BIT(last_primary()), apart_us);
	run_sleep(200 * MS);
	faults_lose_zone(0, 4 * SECOND, cut_us);
	run_sleep(cut_us + 8 * SECOND);
	expect_takeovers_to_hold();
}

/* n0 has the current epoch, so it does not suspect an election that it has missed. The operator
 * may also promote a replica that never stands. */
static void
zone_returns_with_grant(void)
{
	tell(1, "CONFIG SET cluster-replica-no-failover yes");
	tell(0, "CLUSTER BUMPEPOCH");
	run_sleep(SECOND);
	lose_zone_after_grant(3 * T + 15 * SECOND, 3 * T + 15 * SECOND);
}

/* Only the old primaries have the handover, and they can reach each other. */
static void
zone_returns_with_job(void)
{
	faults_begin_between(CUT_OFF, 0, BIT(1), 5 * SECOND);
	faults_begin_between(CUT_OFF, last_primary(), BIT(last_primary() + 1), 5 * SECOND);
	lose_zone_after_grant(SECOND, 3 * T + 15 * SECOND);
}

/* The target has no slot, so no voter tells it of its successor, which it hears last. */
static void
empty_target_returns(void)
{
	move_until(MOVE_VALKEY, EVENT_GRANT);
	faults_begin_between(CUT_OFF, last_primary(), BIT(last_primary() + 1), 6 * SECOND);
	faults_lose_zone(0, 4 * SECOND, SECOND);
	run_sleep(8 * SECOND);
	if (copies_owner(0) != last_primary() + 1)
		violate("lost write: n%u has outbid a TAKEOVER", copies_owner(0));
}

/* The new node at the target's address knows no import, but the target's members may. */
static void
stranger_answers_for_target(void)
{
	move_until(MOVE_VALKEY, EVENT_GRANT);
	FOR_EACH (member, copies_shard(last_primary()) & ~BIT(last_primary()))
		faults_begin(FREEZE, member, 8 * SECOND);
	unserved_begin();
	faults_begin(EMPTY_FOLDER, last_primary(), SECOND);
	run_sleep(7 * SECOND);
	if (unserved_us(0) < 6 * SECOND)
		violate("two owners: the source has taken slot 0 back at the word of a stranger");
}

static void
primary_returns_empty(void)
{
	faults_begin(EMPTY_FOLDER, 0, SECOND);
}

/* n1 reaches its primary, but no other voter, so it cannot win. */
static void
handover_cannot_succeed(void)
{
	unserved_begin();
	faults_begin_between(BUS_CUT, 1, run.nodes & ~copies_shard(0), 6 * T);
	faults_begin(KILL, 0, 200 * MS);
	run_sleep(6 * T);
	expect_service(1, SECOND, "a handover in another shard has stopped it");
}

/* n0 has every write in its file, except those of the half second in which n1 has served. Only the
 * disk of n1 has those, so n0 must wait for it. */
static void
quick_winner_reboots(void)
{
	faults_begin(CRASH, 0, 2 * SECOND);
	run_sleep(500 * MS);
	if (copies_owner(0) != 1 && !HAS(plan.stock, 1))
		violate("the scenario fails: n1 has not taken over");
	faults_begin(MACHINE_POWER, 1, 5 * T);
	run_sleep(5 * T - SECOND);
	if (facts[0].primary == 0 && !HAS(plan.stock, 1))
		violate("lost write: n0 has replaced its successor without a sync");
}

/* Only n1's file has the keys, so n0 must wait for it although it has failed. */
static void
failed_replica_returns_late(void)
{
	save_replica_last();
	faults_begin(KILL, 1, 2 * T + 4 * SECOND);
	run_sleep(2 * T);
	faults_begin(KILL, 0, SECOND);
	run_sleep(6 * SECOND);
}

static void
shard_changes_addresses(void)
{
	save_replica_last();
	unserved_begin();
	faults_begin(NEW_ADDRESS, 0, 500 * MS);
	faults_begin(NEW_ADDRESS, 1, 500 * MS);
	run_sleep(2 * T);
	expect_service(0, WAIT_US, "it has not found its replica at a new address");
}

/* The other nodes suspect neither of the two. */
static void
replica_keeps_old_address(void)
{
	faults_begin(NEW_ADDRESS, 0, 200 * MS);
	faults_begin(NEW_ADDRESS, 1, 200 * MS);
}

/* The node starts again when the time is over. */
static void
stop_in_order(unsigned node, uint64_t us)
{
	faults_begin(PLANNED_STOP, node, us);
	for (uint64_t waited_us = 0; waited_us < T && run.hosts[node].alive; waited_us += 10 * MS)
		run_sleep(10 * MS);
}

static void
stopped_primary_lacks_replica(void)
{
	stop_in_order(1, 3 * T);
	unserved_begin();
	stop_in_order(0, SECOND);
	run_sleep(2 * T);
	expect_service(0, WAIT_US, "a primary with complete files waits for a silent replica");
}

/* Each process of n1 says that it loads, and ends before it has. */
static void
replica_crashes_in_load(void)
{
	faults_begin(KILL, 1, 200 * MS);
	faults_begin(HUNG_DISK, 1, 4 * T);
	run_sleep(SECOND);
	unserved_begin();
	stop_in_order(0, SECOND);
	for (unsigned i = 0; i < 20; i++) {
		run_sleep(2 * SECOND);
		faults_begin(KILL, 1, 200 * MS);
	}
	expect_service(0, WAIT_US + 4 * SECOND,
		       "a primary with complete files waits for a crash loop");
}

/* ---- reshards ---- */

/* Each shard imports one slot while it exports another. */
static void
reshards_cross(void)
{
	run.world->faults = NO_FAULT;
	for (unsigned slot = 0; slot < 3; slot++)
		reshard_start(slot, (slot + 1) % 3 * plan.members, MOVE_CLASSIC, 12);
}

/* The same with atomic moves. */
static void
jobs_cross(void)
{
	run.world->faults = NO_FAULT;
	unserved_begin();
	for (unsigned slot = 0; slot < SLOTS; slot++)
		reshard_start(slot, (slot + 1) % 3 * plan.members,
			      slot % 2 ? MOVE_VALKEY : MOVE_REDIS, 12);
}

/* Each slot moves on as soon as it has arrived, while the slow saves of the others bring stale
 * claims of it. */
static void
slots_move_back(void)
{
	run.world->faults = NO_FAULT;
	for (unsigned slot = 0; slot < SLOTS; slot++)
		reshard_start(slot, NOBODY, MOVE_CLASSIC, 12);
}

static void
move(unsigned slot, unsigned target, enum move_kind kind)
{
	reshard_start(slot, target, kind, 1);
	while (reshard_running() != 0)
		run_sleep(100 * MS);
	if (copies_owner(slot) != target)
		violate("the scenario fails: slot %u has not moved", slots[slot].number);
}

/* n1 is down while slot 0 leaves its shard, and an import gives that shard the greatest epoch. It
 * returns, syncs and takes over while the new owner n2 pauses. */
static void
miss_move(enum move_kind kind)
{
	faults_begin(CRASH, 1, NEVER);
	run_sleep(2 * T);
	move(0, 2, kind);
	move(2, 0, kind);
	run_sleep(2 * SECOND);
	faults_begin_between(BUS_CUT, 1, copies_shard(2), 10 * SECOND);
	faults_begin_between(BUS_CUT, 1, copies_shard(4), 500 * MS); /* it hears n0 first */
	faults_end(BIT(CRASH));
	run_sleep(SECOND);
	for (unsigned i = 0; i < 800 && !host_in_sync(&run.hosts[1]); i++)
		run_sleep(10 * MS);
	tell(1, "CLUSTER FAILOVER");
	run_sleep(SECOND);
	if (host_is_replica(&run.hosts[1]))
		violate("the scenario fails: n1 has not taken over");
}

/* The judge would excuse this loss, as that of an interrupted move. */
static void
replica_misses_reshard(void)
{
	miss_move(MOVE_CLASSIC);
	if (HAS(facts[1].owned, 0))
		violate("two owners: n1 has won back a slot whose reshard it missed");
}

static void
replica_misses_job(void)
{
	miss_move(MOVE_VALKEY);
}

/* clang-format off */
const struct scenario restart_scenarios[] = {
	{"zone_returns_late",             zone_returns_late,             {SHORT | BIT(EVERYSEC)}},
	{"zone_returns_with_replica",     zone_returns_with_replica,     {SHORT | BIT(TWO_REPLICAS) | BIT(EVERYSEC)}},
	{"zone_returns_with_grant",       zone_returns_with_grant,       {SHORT}},
	{"zone_returns_with_given",       zone_returns_with_grant,       {SHORT | BIT(ALWAYS)}},
	{"zone_returns_with_job",         zone_returns_with_job,         {SHORT | BIT(ALWAYS)}},
	{"empty_target_returns",          empty_target_returns,          {BIT(ALWAYS) | BIT(EMPTY_SHARD)}},
	{"stranger_answers_for_target",   stranger_answers_for_target,   {SYNC}},
	{"primary_returns_empty",         primary_returns_empty,         {SHORT}},
	{"primary_returns_empty_sync",    primary_returns_empty,         {SYNC | SHORT}},
	{"handover_cannot_succeed",       handover_cannot_succeed,       {BIT(DEFAULTS)}},
	{"quick_winner_reboots",          quick_winner_reboots,          {BIT(ALWAYS)}},
	{"failed_replica_returns_late",   failed_replica_returns_late,   {BIT(DEFAULTS)}},
	{"shard_changes_addresses",       shard_changes_addresses,       {BIT(DEFAULTS)}},
	{"replica_keeps_old_address",     replica_keeps_old_address,     {BIT(ALWAYS)}},
	{"stopped_primary_lacks_replica", stopped_primary_lacks_replica, {BIT(EVERYSEC)}},
	{"replica_crashes_in_load",       replica_crashes_in_load,       {BIT(EVERYSEC)}},
	{"reshards_cross",                reshards_cross,                {SHORT, 20 * MS}},
	{"jobs_cross_on_slow_disks",      jobs_cross,                    {BIT(DEFAULTS), 270 * MS}},
	{"slots_move_back",               slots_move_back,               {SHORT, 150 * MS}},
	{"replica_misses_reshard",        replica_misses_reshard,        {SHORT}},
	{"replica_misses_job",            replica_misses_job,            {SHORT}},
	{NULL},
};
/* clang-format on */
