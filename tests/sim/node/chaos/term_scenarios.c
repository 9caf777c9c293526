/* tests/sim/node/chaos/term_scenarios.c - terms, tiebreaks and emptied shards. n0 is the first
 * primary of slot 0 and of KEY, whose slot the clients do not use. */
#include "tests/sim/node/chaos/scenarios.h"

#include <stdio.h>

#include "proto/base/elapsed.h"
#include "tests/sim/node/chaos/arbiters.h"
#include "tests/sim/node/chaos/copies.h"
#include "tests/sim/node/chaos/faults.h"
#include "tests/sim/node/chaos/files.h"
#include "tests/sim/node/chaos/operators.h"
#include "tests/sim/node/chaos/recovery.h"
#include "tests/sim/node/chaos/reshard.h"
#include "tests/sim/node/net.h"
#include "tests/sim/node/volume.h"

#define PAIRS    (BIT(SYNC_REPLICATION) | BIT(ARBITERS) | BIT(SHARED_MACHINES))
#define FEW      BIT(FEW_SHARDS)
#define EMPTY    BIT(EMPTY_SHARD)
#define KEY      "b"
#define KEY_SLOT "3300"
#define ASK_US   (10 * SECOND)

static void
require(bool holds, unsigned node, const char *complaint)
{
	if (!holds)
		violate("the scenario fails: n%u %s", node, complaint);
}

static void
separate(enum fault_kind cut, unsigned nodes, unsigned peers, uint64_t us)
{
	FOR_EACH (node, nodes)
		faults_begin_between(cut, node, peers & ~nodes, us);
}

static void
promote(unsigned node, const char *command)
{
	tell(node, "%s", command);
	for (unsigned i = 0; i < 50 && !HAS(copies_primaries(), node); i++)
		run_sleep(100 * MS);
	require(HAS(copies_primaries(), node), node, "does not take over");
	run_sleep(SECOND);
}

/* Ends the faults, and reads KEY wherever it is served. */
static void
expect_key(void)
{
	struct answer answer;
	faults_end_all();
	recovery_await_rest();
	FOR_EACH (node, copies_primaries())
		if (run_ask(node, ASK_US, &answer, "EXISTS " KEY) && answer.number == 1)
			return;
	violate("lost write: no primary serves the key " KEY);
}

/* ---- tiebreaks ---- */

/* The arbiter cannot save the claim of n0, which restarts and asks who has won. The arbiter then
 * restarts too, and gives the tiebreak to n1. */
static void
arbiter_loses_claim(void)
{
	unsigned arbiter = arbiters_of(0);
	tell(arbiter, "CONFIG SET cluster-node-timeout 60000");
	volume_set_trap(&run.hosts[arbiter], STEPS_OF_NODES_FILE, 0);
	faults_begin(CUT_OFF, 1, 2 * T + 8 * SECOND);
	run_sleep(3 * SECOND);
	faults_begin(KILL, 0, 100 * MS);
	run_sleep(2 * T + 3 * SECOND);
	clients_hurry(0, 0);
	run_sleep(SECOND);
	faults_begin(KILL, 0, 5 * T);
	faults_begin(KILL, arbiter, 100 * MS);
}

/* n0 can send, but receives nothing from other nodes. It must leave the tiebreak to n1. */
static void
deaf_primary_is_replaced(void)
{
	FOR_EACH (node, run.nodes & ~BIT(0))
		net_hold(node, 0, NET_BOTH);
	run_sleep(2 * T);
	if (copies_owner(0) != 1)
		violate("not served: n1 has not replaced a primary that hears nothing");
	net_heal();
}

/* ---- wins without votes ---- */

/* The first shard is cut off, and longer from the empty shard, to which the operator gives the slot
 * of KEY. n1 wins without knowing that. */
static void
win_with_lost_slot(uint64_t cut_us)
{
	unsigned shard = copies_shard(0), owner = last_primary();
	separate(CUT_OFF, shard, run.nodes, cut_us);
	separate(CUT_OFF, shard, copies_shard(owner), NEVER);
	tell(owner, "CLUSTER BUMPEPOCH");
	tell(owner, "CLUSTER SETSLOT " KEY_SLOT " NODE %s", plan.ids[owner]);
	run_sleep(200 * MS);
	tell(owner, "SET " KEY " 1");
	promote(1, "CLUSTER FAILOVER");
}

/* n1 knows the epoch of the new owner already, so the voters' UPDATEs do not correct its slots. */
static void
winner_awaits_owner(void)
{
	tell(last_primary(), "CLUSTER BUMPEPOCH");
	run_sleep(T);
	win_with_lost_slot(2 * SECOND);
	run_sleep(2 * T);
	expect_key();
}

/* The voters drop their links during the cut, which lasts until their TCP has given up the FINs.
 * They then answer PINGs, but cannot send UPDATEs. */
static void
winner_awaits_links(void)
{
	unsigned voters = run.nodes & ~copies_shard(0) & ~copies_shard(last_primary());
	uint64_t cut_us = 150 * SECOND;
	win_with_lost_slot(cut_us);
	FOR_EACH (node, voters)
		tell(node, "DEBUG DISABLE-CLUSTER-RECONNECTION 1");
	run_sleep(cut_us + 2 * T);
	FOR_EACH (node, voters)
		tell(node, "DEBUG DISABLE-CLUSTER-RECONNECTION 0");
	expect_key();
}

/* n0 takes the greatest epoch after n1 has replaced it, and then follows n1. The voters know only
 * of that epoch, and name it to n1 in an UPDATE. */
static void
update_names_follower(void)
{
	unsigned replicas = BIT(1) | BIT(2), others = copies_shard(last_primary());
	separate(BUS_CUT, replicas, BIT(0), 8 * SECOND);
	separate(BUS_CUT, replicas, others, 10 * SECOND);
	promote(1, "CLUSTER FAILOVER FORCE");
	for (unsigned i = 0; i < 4; i++) {
		tell(i % 2 == 0 ? last_primary() : 0, "CLUSTER BUMPEPOCH");
		run_sleep(SECOND);
	}
	separate(BUS_CUT, BIT(0), others, 5 * SECOND);
	for (unsigned i = 0; i < 600 && HAS(copies_primaries(), 1); i++)
		run_sleep(10 * MS);
	if (!HAS(copies_primaries(), 1))
		violate("not served: n1 follows its own replica");
}

/* n0 and n1 elect each other behind a cut, while the operator lets n2 go on alone. */
static void
takeover_outranks_wins(void)
{
	clients_pause();
	run_sleep(100 * MS);
	separate(CUT_OFF, BIT(0) | BIT(1), run.nodes, NEVER);
	promote(1, "CLUSTER FAILOVER");
	promote(0, "CLUSTER FAILOVER");
	tell(2, "CONFIG SET min-sync-replicas 0");
	promote(2, "CLUSTER FAILOVER TAKEOVER");
	tell(2, "SET " KEY " 1");
	expect_key();
	clients_resume();
}

/* n0 misses the end of its export and its own replacement, and returns with the greatest epoch. */
static void
deposed_source_returns(void)
{
	reshard_start(0, last_primary(), MOVE_VALKEY, 1);
	require(run_await(EVENT_GRANT, 20 * SECOND), 0, "does not grant its slot");
	faults_begin(CUT_OFF, 0, 3 * T);
	faults_begin_between(CUT_OFF, 0, run.nodes & ~BIT(0) & ~BIT(plan.members), 5 * T);
	tell(0, "DEBUG DROP-CLUSTER-PACKET-FILTER 7"); /* UPDATE */
	run_sleep(5 * T - 500 * MS);
	tell(0, "CLUSTER BUMPEPOCH");
	run_sleep(2 * T);
	tell(0, "DEBUG DROP-CLUSTER-PACKET-FILTER -1");
}

/* ---- old folders ---- */

/* The copy includes nodes.conf, whose note of the shutdown says that the node is whole. */
static void
back_up_stopped(unsigned node)
{
	faults_begin(PLANNED_STOP, node, 300 * MS);
	for (unsigned i = 0; i < 1000 && run.hosts[node].alive; i++)
		run_sleep(20 * MS);
	files_copy(node, true);
}

/* The primary's backup is from before its shard got the slot of KEY. It is still the best copy,
 * because the replicas restart without what they saved after the move, so it wins the census. */
static void
backup_lacks_slot(void)
{
	unsigned primary = last_primary(), shard = copies_shard(primary);
	struct answer answer;
	clients_pause();
	tell(primary, "SAVE");
	files_copy(primary, true);
	tell(0, "CLUSTER BUMPEPOCH"); /* the import then needs a new epoch */
	run_sleep(T);
	tell(0, "CLUSTER MIGRATESLOTS SLOTSRANGE " KEY_SLOT " " KEY_SLOT " NODE %s",
	     plan.ids[primary]);
	recovery_await_rest();
	FOR_EACH (node, shard)
		faults_begin(OLD_FOLDER, node, 200 * MS);
	run_sleep(SECOND);
	FOR_EACH (node, shard)
		tell(node, "CONFIG SET sync-census yes");
	recovery_await_rest();
	if (!run_ask(primary, SECOND, &answer, "SET " KEY " 1"))
		violate("not served: n%u has forgotten a slot of its shard", primary);
	clients_resume();
}

/* n1 restarts with a nodes.conf in which it follows n0, which it has replaced and which is down. n2
 * cannot correct it at once. */
static void
backup_names_dead_primary(void)
{
	struct answer answer;
	files_copy(1, true);
	faults_begin(KILL, 0, NEVER);
	promote(1, "CLUSTER FAILOVER FORCE");
	run_sleep(2 * T);
	faults_begin_between(BUS_CUT, 1, BIT(2), SECOND);
	faults_begin(OLD_FOLDER, 1, 200 * MS);
	run_sleep(700 * MS);
	if (!run_ask(last_primary(), SECOND, &answer, "EXISTS %s", slots[1].log))
		violate("not served: the other shard takes the failed n0 for an owner");
}

/* Only n1 and n2 have the last write. n1 returns with a backup, and n0 must wait for n2. */
static void
backup_proves_nothing(void)
{
	back_up_stopped(1);
	recovery_await_rest();
	promote(1, "CLUSTER FAILOVER");
	recovery_await_rest();
	faults_begin(CUT_OFF, 0, 500 * MS);
	tell(1, "SET " KEY " 1");
	faults_begin(CUT_OFF, 2, NEVER);
	faults_begin(OLD_FOLDER, 1, 200 * MS);
	run_sleep(5 * T);
	expect_key();
}

/* n0 starts twice from a backup in which it has no members, and takes the same term both times. */
static void
backup_repeats_term(void)
{
	clients_pause();
	faults_begin(CRASH, 1, 8 * SECOND);
	run_sleep(2 * SECOND);
	back_up_stopped(0);
	recovery_await_rest();
	tell(0, "SET " KEY " 1");
	faults_begin(BUS_CUT, 0, NEVER);
	faults_begin(OLD_FOLDER, 0, 200 * MS);
	run_sleep(2 * T);
	expect_key();
	clients_resume();
}

/* ---- shards without slots ---- */

/* A replica that is reset becomes a primary of a later term, but of another shard. */
static void
empty_replica_is_reset(void)
{
	unsigned primary = last_primary(), replica = primary + 1;
	tell(replica, "CLUSTER RESET SOFT");
	tell(replica, "CLUSTER MEET 10.0.0.%u %u", primary + 1, HOST_PORT);
	run_sleep(2 * T);
	if (copies_shard(replica) != BIT(replica))
		violate("the shard of n%u follows a node that was reset", primary);
}

/* Both replicas take over before they hear of each other. */
static void
empty_shard_wins_twice(void)
{
	unsigned first = last_primary() + 1, second = first + 1;
	faults_begin(KILL, last_primary(), 2 * T);
	faults_begin_between(BUS_CUT, first, BIT(second), 1500 * MS);
	promote(first, "CLUSTER FAILOVER TAKEOVER");
	tell(second, "CLUSTER FAILOVER TAKEOVER");
	run_sleep(T);
	if (HAS(copies_primaries(), first) && HAS(copies_primaries(), second))
		violate("two primaries: n%u and n%u lead one shard", first, second);
}

/* Both members join the first shard while their primary is down. It cannot lead without them. */
static void
members_leave_primary(void)
{
	unsigned primary = last_primary();
	faults_begin(KILL, primary, SECOND);
	tell(primary + 1, "CLUSTER REPLICATE %s", plan.ids[0]);
	tell(primary + 2, "CLUSTER REPLICATE %s", plan.ids[0]);
}

/* One member leaves, and the others restart. The replica has the newer file, but is not whole. */
static void
member_leaves_shard(void)
{
	unsigned primary = last_primary();
	tell(primary + 1, "SAVE");
	faults_begin(KILL, primary, SECOND);
	faults_begin(KILL, primary + 1, SECOND);
	tell(primary + 2, "CLUSTER REPLICATE %s", plan.ids[0]);
}

/* All members of the target lose a key that MIGRATE has brought. Only a census may give it up. */
static void
lost_import_awaits_census(void)
{
	unsigned target = last_primary(), targets = copies_shard(target);
	struct caller c = {.conn = NULL};
	struct answer answer;
	tell(0, "SET " KEY " 1");
	tell(target, "SAVE"); /* no replica will be ahead of it */
	tell(target, "CLUSTER SETSLOT " KEY_SLOT " IMPORTING %s", plan.ids[0]);
	tell(0, "CLUSTER SETSLOT " KEY_SLOT " MIGRATING %s", plan.ids[target]);
	tell(0, "MIGRATE 10.0.0.%u %u " KEY " 0 8000", target + 1, HOST_PORT);
	run_sleep(2 * SECOND);
	FOR_EACH (node, targets)
		faults_begin(KILL, node, 200 * MS);
	run_sleep(10 * SECOND);
	caller_call(&c, target);
	caller_ask(&c, &answer, "ASKING");
	caller_ask(&c, &answer, "EXISTS " KEY);
	caller_hang_up(&c);
	if (answer.kind == ANSWER_NUMBER && answer.number == 0)
		violate("lost write: n%u serves its import without the key", target);
	FOR_EACH (node, targets)
		tell(node, "CONFIG SET sync-census yes");
}

/* The third shard ends just after an import, whose claim its replica has not heard, and the
 * operator gives its other slots, which have no keys, to the empty shard. Its replica hears of that
 * while it loads. */
static void
loading_member_stays(void)
{
	unsigned target = 2 * plan.members, heir = last_primary();
	unsigned high = (unsigned)greater(slots[2].number, slots[5].number);
	unsigned low = slots[2].number + slots[5].number - high;
	char ranges[64]; /* the last third of the slots, without those two */
	snprintf(ranges, sizeof(ranges), "10922 %u %u %u %u 16383", low - 1, low + 1, high - 1,
		 high + 1);
	reshard_start(2, 0, MOVE_VALKEY, 1);
	reshard_add_slots(2);
	recovery_await_rest();
	reshard_start(0, target, MOVE_VALKEY, 1);
	require(run_await(EVENT_GRANT, 20 * SECOND), 0, "does not grant its slot");
	faults_begin(BUS_CUT, target + 1, 500 * MS);
	run_sleep(300 * MS);
	faults_begin(KILL, target, 4 * T);
	faults_begin(KILL, target + 1, SECOND);
	faults_begin(HUNG_DISK, target + 1, 2 * SECOND);
	tell(heir, "CLUSTER DELSLOTSRANGE %s", ranges);
	tell(heir, "CLUSTER BUMPEPOCH");
	tell(heir, "CLUSTER ADDSLOTSRANGE %s", ranges);
}

/* Neither member keeps its data, so the shard must stop. The operator then replaces n1 by the new
 * node at its address, and only TAKEOVER can help. */
static void
stopped_pair_forgets_member(void)
{
	faults_begin(EMPTY_FOLDER, 1, SECOND);
	faults_begin(KILL, 0, SECOND);
	run_sleep(3 * T);
	require(operators_rejoin(), 1, "does not join again");
}

const struct scenario term_scenarios[] = {
	{"arbiter_loses_claim", arbiter_loses_claim, {PAIRS | SHORT | BIT(ALWAYS)}},
	{"deaf_primary_is_replaced", deaf_primary_is_replaced, {PAIRS}},
	{"winner_awaits_owner", winner_awaits_owner, {BIT(SYNC_REPLICATION) | SHORT | EMPTY}},
	{"winner_awaits_links", winner_awaits_links, {BIT(SYNC_REPLICATION) | SHORT | EMPTY}},
	{"update_names_follower", update_names_follower, {SYNC | FEW}},
	{"takeover_outranks_wins", takeover_outranks_wins, {SYNC | FEW}},
	{"deposed_source_returns", deposed_source_returns, {SYNC | SHORT}},
	{"backup_lacks_slot", backup_lacks_slot, {SYNC | SHORT | FEW}},
	{"backup_names_dead_primary", backup_names_dead_primary, {SYNC | FEW}},
	{"backup_proves_nothing", backup_proves_nothing, {SYNC | SHORT | FEW | BIT(ALWAYS)}},
	{"backup_repeats_term", backup_repeats_term, {PAIRS | BIT(ALWAYS)}},
	{"empty_replica_is_reset", empty_replica_is_reset, {SYNC | SHORT | FEW | EMPTY}},
	{"empty_shard_wins_twice", empty_shard_wins_twice, {BIT(TWO_REPLICAS) | FEW | EMPTY}},
	{"members_leave_primary", members_leave_primary, {SYNC | FEW | EMPTY | BIT(ALWAYS)}},
	{"member_leaves_shard", member_leaves_shard, {SYNC | FEW | EMPTY}},
	{"lost_import_awaits_census", lost_import_awaits_census, {SYNC | FEW | EMPTY}},
	{"stopped_pair_forgets_member", stopped_pair_forgets_member, {PAIRS | SHORT}},
	{"loading_member_stays",
	 loading_member_stays,
	 {BIT(SYNC_REPLICATION) | SHORT | EMPTY | BIT(ALWAYS)}},
	{NULL},
};
