/* tests/sim/node/chaos/claim_scenarios.c - claims of slots that meet a failover. */
#include <string.h>

#include "app/db/store/slot_table.h"
#include "tests/sim/node/chaos/copies.h"
#include "tests/sim/node/chaos/faults.h"
#include "tests/sim/node/chaos/files.h"
#include "tests/sim/node/chaos/recovery.h"
#include "tests/sim/node/chaos/scenarios.h"

/* The clients use neither this slot of the last shard, nor the key b, which belongs to n0. */
#define UNUSED_SLOT (SLOT_COUNT - 1)

static void
await_owner(unsigned slot, unsigned node)
{
	for (uint64_t us = 0; us < 5 * T && copies_owner(slot) != node; us += MS)
		run_sleep(MS);
	if (copies_owner(slot) != node)
		violate("the scenario fails: n%u does not get slot %u", node, slots[slot].number);
}

static void
move_slot(unsigned slot, unsigned target, enum move_kind kind)
{
	reshard_start(slot, target, kind, 1);
	while (reshard_running() != 0)
		run_sleep(10 * MS);
}

static void
set_unused_slot(unsigned node, const char *how, unsigned other)
{
	tell(node, "CLUSTER SETSLOT %u %s %s", UNUSED_SLOT, how, plan.ids[other]);
}

static void
expect_service(unsigned slot, unsigned node)
{
	struct answer answer;
	if (!run_ask(node, SECOND, &answer, "GET %s", slots[slot].log))
		violate("not served: n%u answers '%s' for slot %u", node, answer.text,
			slots[slot].number);
}

/* Counts the node's keys in slot 0. */
static int64_t
count_keys(unsigned node)
{
	struct answer answer;
	if (!run_ask(node, SECOND, &answer, "CLUSTER COUNTKEYSINSLOT %u", slots[0].number))
		violate("the scenario fails: n%u does not count its keys", node);
	return answer.number;
}

/* The second shard and n0 take new epochs in turn, so that n0 has the greatest. */
static void
raise_epoch(unsigned times)
{
	for (unsigned i = 0; i < 2 * times; i++) {
		tell(i % 2 == 0 ? plan.members : 0, "CLUSTER BUMPEPOCH");
		run_sleep(50 * MS);
	}
}

/* ---- clients of a replaced primary ---- */

/* n0 is cut off, and is replaced long before the node timeout. */
static void
replaced_primary_is_read(void)
{
	struct answer answer;
	tell(0, "SET b old");
	faults_begin(CUT_OFF, 0, 5 * SECOND);
	await_owner(0, 1);
	run_sleep(100 * MS);
	tell(1, "SET b new");
	if (run_ask(0, SECOND, &answer, "GET b"))
		violate("stale read: n0 answers '%s' after a write to its successor", answer.text);
}

/* A READONLY client of n0 is silent for 3 s, while n0 hands over in order to stop. */
static void
stop_awaits_quiet_client(void)
{
	struct caller c = {.conn = NULL};
	struct answer answer;
	clients_pause();
	caller_call(&c, 0);
	caller_ask(&c, &answer, "READONLY");
	caller_ask(&c, &answer, "SET b old");
	run_ask(0, 5 * MS, &answer, "SHUTDOWN FAILOVER");
	faults_begin(PLANNED_STOP, 0, 5 * SECOND);
	run_sleep(SECOND);
	tell(1, "SET b new");
	run_sleep(2 * SECOND);
	caller_ask(&c, &answer, "GET b");
	if (answer.kind == ANSWER_TEXT)
		violate("stale read: n0 answers '%s' after its handover", answer.text);
	else if (strncmp(answer.text, "MOVED", 5) != 0)
		violate("n0 has stopped without redirecting its client");
	caller_hang_up(&c);
	clients_resume();
}

/* ---- atomic moves ---- */

/* The source restarts from files without the grant, and serves. It is then the first to hear the
 * claim. It has the greater id, so it would lose a collision of epochs. */
static void
forget_grant(bool takes_epoch)
{
	unsigned slot = strcmp(plan.ids[0], plan.ids[2]) > 0 ? 0 : 1;
	unsigned source = 2 * slot, target = 2 - source;
	faults_cut_shard(target, 6 * SECOND);
	FOR_EACH (node, copies_shard(target))
		faults_begin_between(BUS_CUT, node,
				     run.nodes & ~copies_shard(target) & ~BIT(source), 9 * SECOND);
	reshard_start(slot, target, MOVE_VALKEY, 1);
	await_owner(slot, target);
	FOR_EACH (node, moves[slot].sources)
		faults_begin(OLD_FOLDER, node, 200 * MS);
	run_sleep(4 * SECOND);
	if (takes_epoch)
		tell(source, "CLUSTER BUMPEPOCH");
	expect_service(slot, source);
	clients_hurry(slot, source);
	run_sleep(12 * SECOND);
	if (copies_owner(slot) != source)
		violate("lost write: the source has lost a slot that only it has served");
}

static void
source_revokes_claim(void)
{
	forget_grant(false);
}

/* The target settles the collision while the source outbids it. */
static void
source_revokes_equal_claim(void)
{
	forget_grant(true);
}

/* The target serves because the source's shard has failed. That returns behind a cut and without
 * the grant, and takes a write. The target must keep the slot, and n0 its keys for the operator. */
static void
failed_source_returns(void)
{
	struct answer answer;
	unsigned target = last_primary(), number = slots[0].number;
	tell(target, "CONFIG SET cluster-require-full-coverage no");
	faults_cut_shard(0, 2 * T + 5 * SECOND);
	faults_begin_between(BUS_CUT, 0, run.nodes & ~copies_shard(0) & ~BIT(target),
			     2 * T + 8 * SECOND);
	faults_begin_between(BUS_CUT, 1, run.nodes & ~copies_shard(0), 2 * T + 8 * SECOND);
	move_until(MOVE_VALKEY, EVENT_OWNER);
	FOR_EACH (node, moves[0].sources)
		faults_begin(OLD_FOLDER, node, 2 * T);
	run_sleep(2 * T - 3 * SECOND);
	expect_service(0, target);
	clients_hurry(0, target);
	run_sleep(100 * MS);
	clients_pause();
	while (!HAS(copies_running(), 0))
		run_sleep(100 * MS);
	run_sleep(SECOND);
	tell(0, "CONFIG SET cluster-restart-handover no");
	run_sleep(3 * SECOND);
	if (!run_ask(0, SECOND, &answer, "SET %sx 1", slots[0].log))
		violate("the scenario fails: n0 does not take the write");
	run_sleep(6 * SECOND);
	if (copies_owner(0) != target)
		violate("lost write: the target has lost a slot that it has served");
	else if (count_keys(0) == 0)
		violate("lost write: n0 has deleted the only copy of a key");
	run_ask(0, SECOND, &answer, "CLUSTER FLUSHSLOT %u", number);
	run_ask(0, SECOND, &answer, "CLUSTER SETSLOT %u STABLE", number);
	clients_resume();
}

/* Only the source's replica hears the claim of their last slot. The source takes the slot back,
 * and then fails. */
static void
last_slot_is_taken_back(void)
{
	unsigned source = last_primary(), replica = source + 1;
	move_slot(0, source, MOVE_VALKEY);
	run_sleep(3 * SECOND);
	faults_begin_between(BUS_CUT, 0, run.nodes & ~copies_shard(0) & ~BIT(replica), 12 * SECOND);
	faults_begin_between(BUS_CUT, source, BIT(1) | BIT(replica), 12 * SECOND);
	reshard_start(0, 0, MOVE_VALKEY, 1);
	run_sleep(13 * SECOND);
	expect_service(0, source);
	faults_begin(CRASH, source, 5 * SECOND);
	run_sleep(3 * SECOND);
	expect_service(0, replica);
}

/* The target is replaced behind a cut. The grant tells it an epoch above its successor's. */
static void
deposed_target_gets_grant(void)
{
	unsigned target = last_primary();
	faults_begin(BUS_CUT, target, 4 * SECOND);
	faults_begin(FORCED_FAILOVER, target, SECOND);
	await_owner(2, target + 1);
	raise_epoch(1);
	move_until(MOVE_VALKEY, EVENT_GRANT);
	run_sleep(6 * SECOND);
	if (copies_owner(2) != target + 1)
		violate("lost write: the target has outbid its successor");
}

/* A new shard serves its first slot, and fails over. Then it hears a stale claim of the source. */
static void
heir_hears_stale_claim(void)
{
	faults_cut_shard(last_primary(), 6 * SECOND);
	move_until(MOVE_VALKEY, EVENT_OWNER);
	run_sleep(SECOND);
	faults_begin(CRASH, last_primary(), 10 * SECOND);
	raise_epoch(10);
}

/* A primary has given away its last slot, and restarts from a file that still has the keys. */
static unsigned
restart_emptied_primary(void)
{
	unsigned primary = last_primary();
	FOR_EACH (node, copies_shard(primary))
		tell(node, "CONFIG SET cluster-allow-replica-migration no");
	tell(primary, "CONFIG SET save "); /* an empty value, or it would save after each move */
	move_slot(0, primary, MOVE_VALKEY);
	run_sleep(SECOND);
	tell(primary, "SAVE");
	files_hide_slot_list(primary);
	move_slot(0, 0, MOVE_VALKEY);
	run_sleep(3 * SECOND);
	faults_begin(CRASH, primary, 100 * MS);
	return primary;
}

static void
emptied_primary_restarts(void)
{
	unsigned primary = restart_emptied_primary();
	run_sleep(8 * SECOND);
	if (count_keys(primary) + count_keys(primary + 1) != 0)
		violate("wrong keys: the shard of n%u has keys of a slot that has left", primary);
}

/* The operator closes the import of those keys while the replica saves its election. */
static void
import_ends_in_handover(void)
{
	unsigned primary = restart_emptied_primary();
	slow_down(primary + 1, 400 * MS);
	await_win(primary + 1);
	tell(primary, "CLUSTER SETSLOT %u STABLE", slots[0].number);
	run_sleep(8 * SECOND);
	if (!HAS(copies_shard(primary), primary + 1))
		violate("two primaries: n%u does not follow its successor", primary);
}

/* n1 misses a move on the bus, and then asks n2 for its consent. n2 misses its PONG, and a cut
 * then stops their heartbeats. */
static void
asker_has_missed_move(void)
{
	tell(1, "DEBUG DROP-CLUSTER-PACKET-FILTER 7"); /* UPDATE */
	faults_begin_between(BUS_CUT, 1, run.nodes & ~BIT(1) & ~BIT(2), 3 * T);
	run_sleep(2 * T);
	move_slot(0, last_primary(), MOVE_VALKEY);
	clients_pause();
	run_sleep(SECOND);
	faults_begin(FREEZE, 0, 8 * SECOND);
	run_sleep(3 * SECOND);                         /* the lease ends */
	tell(2, "DEBUG DROP-CLUSTER-PACKET-FILTER 1"); /* PONG */
	tell(1, "DEBUG DROP-CLUSTER-PACKET-FILTER -1");
	tell(1, "CLUSTER FAILOVER FORCE");
	await_owner(3, 1);
	faults_begin_between(BUS_CUT, 1, BIT(2), 8 * SECOND);
	if (HAS(facts[1].owned, 0))
		violate("two owners: n1 has won a slot that has left its shard");
	tell(2, "DEBUG DROP-CLUSTER-PACKET-FILTER -1");
	clients_resume();
}

/* The only member misses a move on the bus, and wins without asking anybody. */
static void
sole_member_misses_move(void)
{
	tell(1, "CONFIG SET cluster-require-full-coverage no");
	faults_begin(BUS_CUT, 1, 3 * T);
	run_sleep(2 * T);
	move_until(MOVE_VALKEY, EVENT_OWNER);
	run_sleep(SECOND);
	tell(1, "CLUSTER FAILOVER FORCE");
	await_owner(3, 1);
	clients_hurry(0, 1);
	run_sleep(T);
}

/* ---- moves by MIGRATE ---- */

/* Nobody hears the target's claim, and a header of the source reopens the import at its replica.
 * The target fails after the reshard has succeeded. */
static void
heir_ends_import(void)
{
	unsigned target = last_primary();
	raise_epoch(1);
	slow_down(target, 200 * MS);
	faults_begin(BUS_CUT, target, NEVER);
	move_slot(0, target, MOVE_CLASSIC);
	faults_begin(STAYS_DOWN, target, NEVER);
	await_owner(2, target + 1);
	run_sleep(2 * T);
	expect_service(0, target + 1);
}

/* The slot is moving back when its owner wakes up, and reads a claim from before the first move. */
static void
old_claim_meets_move_back(void)
{
	unsigned target = last_primary();
	clients_pause();
	int64_t keys = count_keys(0);
	faults_cut_shard(target, SECOND);
	raise_epoch(1);
	move_slot(0, target, MOVE_CLASSIC);
	reshard_start(0, 0, MOVE_CLASSIC, 1);
	run_await(EVENT_MOVE, SECOND);
	faults_begin(FREEZE, target, T / 2 + SECOND);
	run_sleep(T);
	if (count_keys(0) + count_keys(target) < keys)
		violate("lost write: n%u has deleted keys that had not moved back", target);
	clients_resume();
}

static void
move_unused_slot(unsigned source, unsigned target)
{
	set_unused_slot(target, "IMPORTING", source);
	set_unused_slot(source, "MIGRATING", target);
	set_unused_slot(target, "NODE", target);
	set_unused_slot(source, "NODE", target);
}

/* n0 learns late that its source knows of an import. The slot moves back, and a power failure
 * undoes that at n0. */
static void
move_back_is_forgotten(void)
{
	struct answer answer;
	faults_cut_shard(0, 3 * SECOND);
	move_unused_slot(last_primary(), 0);
	run_sleep(6 * SECOND);
	faults_cut_shard(0, SECOND);
	move_unused_slot(0, last_primary());
	FOR_EACH (node, copies_shard(0))
		faults_begin(MACHINE_POWER, node, SECOND);
	recovery_await_rest();
	run_ask(0, SECOND, &answer, "CLUSTER NODES");
	if (strstr(answer.text, "-<-") != NULL)
		violate("open slot: n0 imports a slot whose moves have ended");
}

/* Both replicas win. The first one is told to end an import while the second one saves its win. */
static void
first_winner_ends_import(void)
{
	struct answer answer;
	unsigned first = strcmp(plan.ids[1], plan.ids[2]) < 0 ? 1 : 2;
	set_unused_slot(0, "IMPORTING", last_primary());
	run_sleep(200 * MS); /* or the replicas may still have to save that mark */
	slow_down(first, 240 * MS);
	slow_down(3 - first, 150 * MS);
	faults_begin(CRASH, 0, T);
	run_sleep(450 * MS);
	tell(3 - first, "CLUSTER FAILOVER FORCE");
	await_owner(0, first);
	slow_down(first, SECOND);
	run_ask(first, SECOND, &answer, "CLUSTER SETSLOT %u NODE %s", UNUSED_SLOT, plan.ids[first]);
}

/* The source crashes with its grant in the stream, before the target has got it. */
static void
heir_is_asked_at_once(void)
{
	move_until(MOVE_VALKEY, EVENT_GRANT);
	faults_begin(CRASH, 0, T);
	run_sleep(200 * MS);
	if (copies_owner(0) != last_primary())
		violate("not served: a moving slot still waits 200 ms after its source's crash");
	uint64_t owned_us = scheduler_now_us();
	clients_hurry(0, last_primary());
	run_sleep(SECOND / 2);
	if (slots[0].served_us < owned_us)
		violate("not served: the target holds its new slot");
}

/* clang-format off */
const struct scenario claim_scenarios[] = {
	{"replaced_primary_is_read",   replaced_primary_is_read,   {BIT(SHARD_TIMEOUT)}},
	{"stop_awaits_quiet_client",   stop_awaits_quiet_client,   {BIT(DEFAULTS)}},
	{"source_revokes_claim",       source_revokes_claim,       {BIT(ALWAYS)}},
	{"source_revokes_equal_claim", source_revokes_equal_claim, {BIT(ALWAYS)}},
	{"failed_source_returns",      failed_source_returns,      {BIT(ALWAYS)}},
	{"last_slot_is_taken_back",    last_slot_is_taken_back,    {BIT(EMPTY_SHARD)}},
	{"deposed_target_gets_grant",  deposed_target_gets_grant,  {BIT(DEFAULTS)}},
	{"heir_hears_stale_claim",     heir_hears_stale_claim,     {SYNC | BIT(EMPTY_SHARD)}},
	{"emptied_primary_restarts",   emptied_primary_restarts,   {BIT(EMPTY_SHARD)}},
	{"import_ends_in_handover",    import_ends_in_handover,    {BIT(EMPTY_SHARD)}},
	{"asker_has_missed_move",      asker_has_missed_move,      {SYNC}},
	{"sole_member_misses_move",    sole_member_misses_move,    {BIT(SYNC_REPLICATION)}},
	{"heir_ends_import",           heir_ends_import,           {SHORT}},
	{"old_claim_meets_move_back",  old_claim_meets_move_back,  {BIT(DEFAULTS)}},
	{"move_back_is_forgotten",     move_back_is_forgotten,     {BIT(EVERYSEC)}},
	{"first_winner_ends_import",   first_winner_ends_import,   {BIT(TWO_REPLICAS)}},
	{"heir_is_asked_at_once",      heir_is_asked_at_once,      {BIT(DEFAULTS)}},
	{NULL},
};
/* clang-format on */
