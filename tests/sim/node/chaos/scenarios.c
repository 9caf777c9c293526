/* tests/sim/node/chaos/scenarios.c - n0 is the primary of slot 0, and n1 is its replica. */
#include "tests/sim/node/chaos/scenarios.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "app/data/persist/aof/aof_state.h"
#include "app/node/cluster/cluster_node_state.h"
#include "cluster/core/view.h"
#include "tests/sim/node/chaos/arbiter_scenarios.h"
#include "tests/sim/node/chaos/copies.h"
#include "tests/sim/node/chaos/damage.h"
#include "tests/sim/node/chaos/faults.h"
#include "tests/sim/node/chaos/namesakes.h"
#include "tests/sim/node/chaos/recovery.h"
#include "tests/sim/node/chaos/reshard.h"
#include "tests/sim/node/chaos/stops.h"
#include "tests/sim/node/net.h"
#include "tests/sim/node/scheduler.h"
#include "tests/sim/node/volume.h"

#define GROWS    (SYNC | SHORT | BIT(ALWAYS) | BIT(EMPTY_SHARD))
#define PAIRS    (BIT(SYNC_REPLICATION) | BIT(ARBITERS) | BIT(SHARED_MACHINES))
#define OLD_KEYS "local\tk={}for\ti=100,3000\tdo\tk[#k+1]=KEYS[1]..i\tend\t"

void
tell(unsigned node, const char *format, ...)
{
	char command[256];
	va_list args;
	va_start(args, format);
	vsnprintf(command, sizeof(command), format, args);
	va_end(args);
	struct answer answer;
	if (!run_ask(node, 10 * SECOND, &answer, "%s", command))
		violate("the scenario fails: n%u does not run %s", node, command);
}

void
slow_down(unsigned node, uint64_t sync_us)
{
	volume_faults(&run.hosts[node])->sync_us = plan.sync_us[node] = sync_us;
}

void
await_win(unsigned node)
{
	for (uint64_t us = 0;
	     us < 5 * T && !node_is_primary(run.hosts[node].node.cluster->cluster->nodes); us += MS)
		run_sleep(MS);
}

unsigned
last_primary(void)
{
	return run.world->host_count - plan.members;
}

void
move_until(enum move_kind kind, enum event event)
{
	reshard_start(0, last_primary(), kind, 1);
	if (!run_await(event, 20 * SECOND))
		violate("the scenario fails: the move does not get far enough");
}

/* ---- failovers ---- */

/* The last write is too long for the send queue. */
static void
keeper_finishes_stream(void)
{
	struct answer answer;
	faults_begin(LOST_PACKETS, 0, 200 * MS);
	run_sleep(25 * MS);
	if (!run_ask(0, T, &answer,
		     "EVAL redis.call('SET',KEYS[1]..'p',string.rep('x',2e6))"
		     "redis.call('DEL',KEYS[1]..'p') 1 %s",
		     slots[0].log))
		violate("the scenario fails: n0 does not take the write");
	uint64_t end = stream_committed(&run.hosts[0].node.repl->stream);
	faults_begin(CRASH, 0, 2 * T);
	run_sleep(2 * SECOND);
	if (run.hosts[1].node.repl->second_offset <= end)
		violate("n1 has not taken over with the whole stream");
}

/* At the restart, the stream has stalled for over 250 ms, and its timer has backed off. */
static void
restart_awaits_stream(void)
{
	struct answer answer;
	faults_begin(LOST_PACKETS, 0, 950 * MS);
	if (!run_ask(0, T, &answer,
		     "EVAL redis.call('SET',KEYS[1]..'p','x')redis.call('DEL',KEYS[1]..'p') 1 %s",
		     slots[0].log))
		violate("the scenario fails: n0 does not take the write");
	uint64_t end = stream_committed(&run.hosts[0].node.repl->stream);
	faults_begin(CRASH, 0, 850 * MS);
	run_sleep(10 * SECOND);
	if (run.hosts[1].node.repl->second_offset <= end)
		violate("n1 has not taken over with the whole stream");
}

/* n0 restarts with old data, syncs its replica, and crashes before it has answered a client. */
static void
keeper_lacks_write(void)
{
	faults_begin(LOST_PACKETS, 0, 400 * MS);
	tell(0, "SAVE");
	clients_wake();
	run_sleep(300 * MS);
	faults_begin(KILL, 0, 200 * MS);
	run_sleep(2 * SECOND);
	faults_begin(CRASH, 0, 5 * SECOND);
}

/* n1 returns as a spare, so n2 is the only member that is left in the end. */
static void
founder_becomes_spare(void)
{
	struct answer answer;
	unsigned spare = last_primary() + 1;
	if (!run_ask(spare, T, &answer, "CLUSTER REPLICATE %s", plan.ids[0]))
		violate("the scenario fails: n%u does not follow n0", spare);
	recovery_await_rest();
	faults_begin(KILL, 1, 3 * T);
	recovery_await_rest();
	copies_begin_round();
	faults_begin(STAYS_DOWN, spare, NEVER);
	faults_begin(STAYS_DOWN, 0, NEVER);
}

/* A replica of the empty shard replaces n1, and is promoted by force before it could sync. */
static void
newcomer_is_forced(void)
{
	struct answer answer;
	unsigned newcomer = last_primary() + 1;
	tell(newcomer, "CONFIG SET masterauth wrong");
	run_ask(newcomer, T, &answer, "CLUSTER REPLICATE %s", plan.ids[0]);
	run_ask(1, T, &answer, "CLUSTER REPLICATE %s", plan.ids[2]);
	run_sleep(SECOND);
	faults_begin(FORCED_FAILOVER, 0, 5 * SECOND);
	run_sleep(5 * SECOND);
	if (copies_owner(0) != newcomer)
		violate("the scenario fails: n%u has not taken over", newcomer);
}

static void
lose_first_notice(void *unused)
{
	(void)unused;
	net_delay_notices(0, 1, NEVER);
	scheduler_sleep(3 * MS);
	net_delay_notices(0, 1, 0);
}

static void
keeper_repeats_notice(void)
{
	scheduler_start(lose_first_notice, NULL);
	run_sleep(MS);
	faults_begin(CRASH, 0, 2 * T); /* it returns when the clients are reset */
	if (run.hosts[1].node.cluster->cluster->counters.traced[TRACE_CRASH_NOTICED] == 0)
		violate("n1 has no notice");
	run_sleep(100 * MS);
	if (host_is_replica(&run.hosts[1]))
		violate("n1 has not taken over");
}

static void
two_winners(void)
{
	unsigned first = strcmp(plan.ids[1], plan.ids[2]) < 0 ? 1 : 2;
	slow_down(first, 240 * MS);
	slow_down(3 - first, 150 * MS);
	faults_begin(CRASH, 0, T);
}

/* n1 acts as a stock node. It serves while n2 saves a later win. */
static void
stock_sibling_wins(void)
{
	tell(1, "CONFIG SET cluster-quick-election no");
	faults_begin(KILL, 0, T);
	slow_down(1, 800 * MS);
	slow_down(2, 300 * MS);
	tell(1, "CLUSTER FAILOVER FORCE");
	run_sleep(1800 * MS);
	tell(2, "CLUSTER FAILOVER FORCE");
	run_sleep(5 * SECOND);
	const struct cluster_node *loser = run.hosts[2].node.cluster;
	if (loser->cluster->counters.traced[TRACE_WON] != 1)
		violate("the scenario fails: n2 has not won");
	if (loser->role.promotions != 0)
		violate("n2 has begun a history of its own");
}

static void
winner_returns_empty(void)
{
	faults_begin(CRASH, 0, 1500 * MS);
	run_sleep(500 * MS);
	faults_begin(CRASH, 1, SECOND);
}

/* The primary restarts with less than its replica, yields in vain, and serves. */
static void
unsynced_replica_wins(void)
{
	tell(1, "SAVE");
	faults_begin_between(BUS_CUT, 1, run.nodes & ~copies_shard(0), 4 * SECOND + 12 * T);
	faults_begin(KILL, 1, 200 * MS);
	faults_begin(KILL, 0, 200 * MS);
	run_sleep(3 * SECOND);
	faults_begin_between(CUT_OFF, 1, BIT(0), 20 * T);
	run_sleep(12 * T);
	faults_begin(FREEZE, 0, 8 * T);
}

/* n0 is replaced while it has many writes of its own, and later has the newer file. */
static void
restarted_replica_loses(void)
{
	faults_begin(CUT_OFF, 0, 3 * T);
	tell(0, "EVAL redis.call('SET',KEYS[1],string.rep('x',1e6)) 1 b");
	run_sleep(3 * T + 15 * SECOND);
	tell(1, "SAVE");
	clients_burst(0);
	run_sleep(SECOND);
	tell(0, "SAVE");
	faults_begin(KILL, 0, 200 * MS);
	faults_begin(KILL, 1, 200 * MS);
}

static void
only_copy_is_damaged(void)
{
	run_sleep(2 * SECOND);
	faults_begin(DAMAGED_FILE, 1, 500 * MS);
	faults_begin(DAMAGED_FILE, 0, 500 * MS);
}

/* n5 is on the machine of n0. */
static void
members_lack_votes(void)
{
	tell(5, "CLUSTER FAILOVER");
	run_sleep(5 * SECOND);
	faults_begin(STAYS_DOWN, 0, NEVER);
}

static void
all_primaries_lost(void)
{
	FOR_EACH (node, copies_primaries())
		faults_begin(STAYS_DOWN, node, NEVER);
}

static void
empty_shard_elects(void)
{
	unsigned replicas = copies_shard(last_primary()) & ~BIT(last_primary());
	faults_begin(STAYS_DOWN, last_primary(), NEVER);
	run_sleep(5 * T);
	if (count_of(replicas & copies_primaries()) != 1)
		violate("the shard without slots has not elected one primary");
}

static void
disk_hangs(void)
{
	faults_begin(HUNG_DISK, 0, NEVER);
}

/* The replica holds its stream back until it has written the base of its full sync. */
static void
base_awaits_disk_space(void)
{
	faults_begin(KILL, 1, 2 * SECOND);
	clients_burst(0);
	run_sleep(1500 * MS);
	faults_begin(KILL, 0, SECOND);
	faults_begin(FULL_DISK, 1, 8 * SECOND);
	run_sleep(7900 * MS);
	uint64_t offset = host_offset(&run.hosts[0]);
	if (!run.hosts[1].node.persist->aof->awaits_base)
		violate("the scenario fails: n1 does not wait for its disk");
	run_sleep(3 * SECOND);
	if (host_offset(&run.hosts[1]) < offset)
		violate("n1 has disk space again, and still applies nothing");
}

/* The replica's only file is that of its first full sync. It must count as data. */
static void
first_sync_counts(void)
{
	faults_begin(KILL, 1, SECOND);
	faults_begin(KILL, 0, SECOND);
	run_sleep(10 * SECOND);
	if (host_is_replica(&run.hosts[1]))
		violate("n0 has restarted without a file, and has overwritten that of n1");
}

/* n0 crashes, and restarts after a second. This returns while n1 saves its win. */
static void
crash_until_win(enum fault_kind crash)
{
	slow_down(1, 20 * MS);
	faults_begin(crash, 0, SECOND);
	for (unsigned i = 0;
	     i < 10000 && !node_is_primary(run.hosts[1].node.cluster->cluster->nodes); i++)
		run_sleep(MS);
}

/* Only clients reach n1, until n0 has served again. Stock nodes would hold no election. */
static void
cut_off_winner(enum fault_kind crash)
{
	struct answer answer;
	crash_until_win(crash);
	uint64_t cut_us = scheduler_now_us();
	faults_begin_between(BUS_CUT, 1, run.nodes & ~BIT(1), 4 * T + 15 * SECOND);
	run_sleep(300 * MS);
	clients_hurry(0, 1);
	if (run_ask(1, 6 * T + 20 * SECOND, &answer, "DEL %sx", slots[0].log) ||
	    facts[1].served_us[0] > cut_us)
		violate("lost write: n1 has answered a client, although no voter had heard it");
}

static void
winner_is_cut_off(void)
{
	cut_off_winner(CRASH);
}

/* n0 yields, because its file lacks the last writes. */
static void
heir_is_cut_off(void)
{
	tell(0, "SAVE");
	clients_burst(0);
	run_sleep(SECOND);
	cut_off_winner(KILL);
}

/* n1 saves its win, but nobody hears it. n0 returns empty and is told to serve. n1 returns. */
static void
unseen_winner_returns(void)
{
	crash_until_win(CRASH);
	faults_begin(FREEZE, 1, 500 * MS);
	run_sleep(300 * MS);
	faults_begin(KILL, 1, 4 * T + 5 * SECOND);
	run_sleep(T + 2 * SECOND);
	tell(0, "CONFIG SET cluster-restart-handover no");
	run_sleep(SECOND);
	tell(0, "CONFIG SET cluster-restart-handover yes");
	run_sleep(3 * T + 12 * SECOND);
	if (host_is_replica(&run.hosts[0]))
		violate("n1 has overwritten what n0 has served since");
}

/* A restarted primary waits for a replica that is stuck in its load, and stops no other shard. */
static void
load_hangs(void)
{
	faults_begin(KILL, 1, SECOND);
	faults_begin(KILL, 0, SECOND);
	faults_begin(HUNG_DISK, 1, NEVER);
}

/* n0 hears of a collision when it knows the epoch of an election, but not yet its outcome. */
static void
replaced_primary_collides(void)
{
	unsigned primaries = copies_primaries() & ~BIT(0), rival = first_of(primaries);
	FOR_EACH (node, primaries)
		rival = strcmp(plan.ids[node], plan.ids[rival]) > 0 ? node : rival;
	faults_begin_between(BUS_CUT, 0, run.nodes & ~BIT(0), SECOND);
	faults_begin_between(BUS_CUT, 0, run.nodes & ~copies_shard(0), NEVER);
	tell(0, "CLUSTER BUMPEPOCH");
	tell(rival, "CLUSTER BUMPEPOCH");
	slow_down(0, 300 * MS);
	slow_down(1, 100 * MS);
	await_win(1);
	faults_end_all();
	run_sleep(3 * T);
	if (copies_owner(0) != 1)
		violate("n0 has outbid its successor");
}

static void
stop_replica_under_writes(void)
{
	slow_down(1, 200 * MS);
	faults_begin(PLANNED_STOP, 1, 2 * SECOND);
	clients_burst(0);
	run_sleep(100 * MS);
}

/* n1 and n2 can elect only if n1 has saved all that it has acknowledged. */
static void
stopped_replica_is_whole(void)
{
	stop_replica_under_writes();
	faults_begin(STAYS_DOWN, 0, NEVER);
}

/* Only n2 has the last writes, and it is cut off for long. The shard must wait for it, instead of
 * going on with the file of n1. */
static void
best_replica_is_cut_off(void)
{
	stop_replica_under_writes();
	faults_begin(CUT_OFF, 2, 10 * T);
	faults_begin(CRASH, 0, 2 * SECOND);
	run_sleep(8 * T);
	if (copies_owner(0) == 1)
		violate("n1 has taken over without the last writes");
}

/* ---- shards that stop, and the repairs of the manual ---- */

static void
shard_stops(void)
{
	FOR_EACH (node, copies_shard(0))
		faults_begin(KILL, node, SECOND);
}

/* All members have every write in their files, so the repair must lose nothing. */
static void
stop_and_tell(unsigned nodes, const char *repair)
{
	clients_pause();
	run_sleep(3 * SECOND);
	shard_stops();
	clients_resume();
	run_sleep(5 * T);
	if (stops_find() != copies_shard(0))
		violate("the shard of n0 does not ask for its operator");
	FOR_EACH (node, nodes)
		tell(node, "%s", repair);
	run_sleep(5 * T);
	if (stops_find() != 0)
		violate("not served: %s has not started the shard", repair);
}

static void
census_starts_shard(void)
{
	stop_and_tell(copies_shard(0), "CONFIG SET sync-census yes");
}

static void
takeover_starts_shard(void)
{
	stop_and_tell(BIT(run.world->options.seed % plan.members), "CLUSTER FAILOVER TAKEOVER");
}

/* ---- moves ---- */

/* Nobody hears the target's claim. After a failover elsewhere, the source's replica wins an even
 * greater epoch. */
static void
hide_claim(void)
{
	faults_cut_shard(last_primary(), 1500 * MS);
	faults_begin(FAILOVER, plan.members, SECOND);
	run_sleep(500 * MS);
}

static void
stale_claim(void)
{
	hide_claim();
	move_until(MOVE_CLASSIC, EVENT_GRANT);
	run_sleep(200);
	faults_begin(CRASH, 0, T);
}

static void
claim_is_unheard(void)
{
	move_until(MOVE_VALKEY, EVENT_GRANT);
	hide_claim();
	faults_begin(CRASH, 0, T);
}

/* Without sync-replication, the source takes back a slot whose claim it does not hear. */
static void
grant_expires(void)
{
	move_until(MOVE_VALKEY, EVENT_GRANT);
	faults_cut_shard(last_primary(), 14 * SECOND);
	run_sleep(11 * SECOND);
	uint64_t resumed_us = scheduler_now_us();
	clients_hurry(0, 0);
	run_sleep(2 * SECOND);
	if (slots[0].served_us < resumed_us)
		violate("n0 has not resumed its writes");
}

/* The next job tells the target the epoch with which the source has taken slot 0 back. */
static void
job_follows_expiry(void)
{
	move_until(MOVE_VALKEY, EVENT_GRANT);
	faults_cut_shard(last_primary(), 14 * SECOND);
	reshard_start(plan.shards, last_primary(), MOVE_VALKEY, 1);
	run_sleep(11 * SECOND);
	clients_hurry(0, 0);
}

/* Each of two shards has a claim that the other does not hear, and a grant that expires. */
static void
crossing_grants_expire(void)
{
	faults_cut_shard(last_primary(), 14 * SECOND);
	reshard_start(0, last_primary(), MOVE_VALKEY, 1);
	reshard_start(plan.shards - 1, 0, MOVE_VALKEY, 1);
	run_sleep(12 * SECOND);
	clients_hurry(0, 0);
	clients_hurry(plan.shards - 1, last_primary());
}

/* With everysec, old keys must not become as unsafe as new writes by moving. If the target's
 * replicas are down, only its own file can keep them. */
static void
moved_keys_are_synced(void)
{
	unsigned replicas = copies_shard(last_primary()) & ~BIT(last_primary());
	unsigned down = one_in(2) ? replicas : 0;
	FOR_EACH (node, down)
		faults_begin(CRASH, node, 10 * SECOND);
	run_sleep(3 * SECOND);
	clients_burst(SLOTS - 1); /* the target's next sync is then not due at once */
	run_sleep(50 * MS);
	move_until(MOVE_VALKEY, EVENT_OWNER);
	faults_begin(ALL_POWER, 0, SECOND);
	run_sleep(25 * SECOND);
	if (!HAS(copies_of(0, 0)->holders, copies_owner(0)))
		violate("the move has lost an old write");
}

/* The target's replica replaces it while its claim waits for the disk. */
static void
claim_is_saved_late(void)
{
	move_until(MOVE_VALKEY, EVENT_GRANT);
	faults_begin(HUNG_DISK, last_primary(), 5 * T);
}

/* With everysec, nothing but the grant waits for this sync. */
static void
grant_awaits_its_sync(void)
{
	slow_down(0, 4 * T);
	move_until(MOVE_VALKEY, EVENT_GRANT);
	run_sleep(3 * T);
	if (host_is_replica(&run.hosts[1]) && host_is_replica(&run.hosts[2]))
		violate("not served: n0 holds its slot, and is not replaced");
}

/* A file without the grant would bring the moved keys back. */
static void
source_disk_is_full(void)
{
	bool is_late = one_in(2);
	if (is_late)
		move_until(MOVE_VALKEY, EVENT_MOVE);
	faults_begin(FULL_DISK, 0, 3 * SECOND);
	if (!is_late)
		reshard_start(0, last_primary(), MOVE_VALKEY, 1);
	run_sleep(2 * SECOND);
	FOR_EACH (node, moves[0].sources)
		faults_begin(KILL, node, node == 0 ? 2 * SECOND : 20 * SECOND);
}

/* A member of each shard misses the whole move, and that of the source may then be elected. */
static void
members_miss_move(void)
{
	faults_begin(KILL, 1, 4 * T);
	faults_begin(KILL, last_primary() + 1, 4 * T);
	move_until(MOVE_REDIS, EVENT_DISCARD);
	faults_cut_shard(last_primary(), 8 * T);
	run_sleep(4 * T + 2 * SECOND);
	faults_begin(CRASH, 0, 4 * T);
}

/* The source's replica wins with the slot in its view, and is cut off before it can say so. */
static void
source_wins_unheard(void)
{
	move_until(MOVE_VALKEY, EVENT_GRANT);
	hide_claim();
	slow_down(1, 20 * MS);
	tell(1, "CLUSTER FAILOVER");
	for (unsigned i = 0; i < 900 && !node_is_primary(run.hosts[1].node.cluster->cluster->nodes);
	     i++)
		run_sleep(MS);
	faults_begin(CUT_OFF, 1, 4 * T);
}

/* The target wakes up with a grant, after its replica has replaced it. */
static void
replaced_target_claims(void)
{
	move_until(MOVE_VALKEY, EVENT_GRANT);
	faults_begin(FREEZE, last_primary(), 3 * T);
}

static void
crossing_moves_stop(void)
{
	for (unsigned slot = 0; slot < 3; slot++)
		reshard_start(slot, (slot + 1) % 3 * plan.members, MOVE_VALKEY, 6);
	for (unsigned seconds = 0; seconds < 60 && reshard_running() != 0; seconds++)
		run_sleep(SECOND);
	if (reshard_running() != 0)
		violate("18 moves without a fault take more than a minute");
}

static void
source_returns_empty(void)
{
	move_until(MOVE_VALKEY, EVENT_GRANT);
	FOR_EACH (node, copies_shard(0))
		volume_set_trap(&run.hosts[node], STEPS_OF_NODES_FILE, 0);
	run_sleep(500 * MS);
	faults_begin(ALL_POWER, 0, SECOND);
	FOR_EACH (node, moves[0].targets)
		faults_begin(KILL, node, 20 * SECOND);
}

static void
restart_sources_by_census(void)
{
	FOR_EACH (node, moves[0].sources)
		faults_begin(KILL, node, 200 * MS);
	run_sleep(SECOND);
	plan.has_census = true;
	FOR_EACH (node, moves[0].sources)
		tell(node, "CONFIG SET sync-census yes");
}

/* The source's shard loses its data, and with it the grant, before it hears the claim. */
static void
census_awaits_target(void)
{
	move_until(MOVE_VALKEY, EVENT_GRANT);
	faults_cut_shard(0, 9 * SECOND);
	run_sleep(500 * MS);
	restart_sources_by_census();
}

/* The source wins the slot on the bus before it loses the grant, and the target fails over. */
static void
successor_keeps_import(void)
{
	move_until(MOVE_VALKEY, EVENT_GRANT);
	hide_claim();
	tell(0, "CLUSTER BUMPEPOCH");
	run_sleep(100 * MS);
	faults_begin(CRASH, last_primary(), 2 * T);
	restart_sources_by_census();
}

/* Only the target's shard has saved its claim. It returns after the source has served. */
static void
unserved_claim_returns(void)
{
	move_until(MOVE_VALKEY, EVENT_GRANT);
	faults_cut_shard(last_primary(), 8 * SECOND);
	run_sleep(500 * MS);
	FOR_EACH (node, moves[0].targets)
		faults_begin(KILL, node, (node == last_primary() ? 8 : 9) * SECOND);
	FOR_EACH (node, moves[0].sources)
		faults_begin(KILL, node, 200 * MS);
	run_sleep(14 * SECOND);
	if (!HAS(moves[0].sources, copies_owner(0)))
		violate("lost write: the source has lost a slot that only it has served");
}

/* The source restarts while its shard is cut off, and waits for nobody. Its file has the grant. */
static void
cut_off_source_restarts(void)
{
	faults_cut_shard(0, 2 * T);
	move_until(MOVE_VALKEY, EVENT_OWNER);
	faults_begin(KILL, 0, SECOND);
	run_sleep(2 * SECOND);
	tell(0, "CONFIG SET cluster-restart-handover no");
	run_sleep(3 * SECOND);
	clients_hurry(0, 0);
	if (!run.hosts[0].node.cluster->cluster->health.ok)
		violate("not served: the other slots of n0");
	run_sleep(2 * T);
}

/* The source's shard will restart from files without the grant, and this node has the newest. */
static void
prepare_leader(unsigned node)
{
	tell(0, "SET b 1");
	run_sleep(100 * MS);
	tell(node, "SAVE");
}

/* A client writes as soon as it can. */
static void
restart_sources(unsigned leader)
{
	FOR_EACH (node, moves[0].sources)
		faults_begin(KILL, node, 200 * MS);
	for (unsigned i = 0; i < 14; i++) {
		run_sleep(500 * MS);
		clients_hurry(0, leader);
	}
}

static void
cut_off_source_forgets(void)
{
	prepare_leader(0);
	faults_cut_shard(0, 2 * T);
	move_until(MOVE_VALKEY, EVENT_OWNER);
	restart_sources(0);
	run_sleep(2 * T);
}

/* The target returns with a claim that nobody has heard, and reaches only the third shard. */
static void
return_claim_by_update(unsigned leader)
{
	prepare_leader(leader);
	faults_cut_shard(last_primary(), 8 * SECOND);
	tell(last_primary(), "CLUSTER BUMPEPOCH"); /* the claim then exceeds a plain election */
	move_until(MOVE_VALKEY, EVENT_OWNER);
	FOR_EACH (node, moves[0].targets) {
		faults_begin(KILL, node, 8 * SECOND);
		faults_begin_between(BUS_CUT, node, moves[0].sources, 18 * SECOND);
	}
	restart_sources(leader);
	if (!run.hosts[leader].node.cluster->cluster->health.ok)
		violate("not served: the source waits for a target that is down");
	run_sleep(13 * SECOND);
	if (!HAS(moves[0].sources, copies_owner(0)))
		violate("lost write: the source has lost a slot that only it has served");
}

/* The source restarts while the target's claim waits for the disk. */
static void
delay_claim(unsigned leader)
{
	prepare_leader(leader);
	faults_begin(HUNG_DISK, last_primary(), 4 * SECOND);
	move_until(MOVE_VALKEY, EVENT_GRANT);
	run_sleep(100 * MS);
	restart_sources(leader);
	if (!HAS(moves[0].targets, copies_owner(0)))
		violate("lost write: the target has lost the only copy");
}

static void
update_reaches_source(void)
{
	return_claim_by_update(0);
}

static void
update_reaches_heir(void)
{
	return_claim_by_update(1);
}

static void
source_awaits_claim(void)
{
	delay_claim(0);
}

static void
heir_awaits_claim(void)
{
	delay_claim(1);
}

static void
new_shard_does_not_elect(void)
{
	move_until(MOVE_VALKEY, EVENT_GRANT);
	faults_begin(STAYS_DOWN, last_primary(), NEVER);
}

static void
handover_leaves_keys(void)
{
	move_until(MOVE_VALKEY, EVENT_DISCARD);
	run_sleep(500);
	faults_begin(ALL_POWER, last_primary(), SECOND);
}

/* The source learns while it loads that both its replica and the target have taken slots. */
static void
slots_lost_while_loading(void)
{
	move_until(MOVE_VALKEY, EVENT_GRANT);
	faults_begin(KILL, 0, 3 * T);
}

/* Its only replica may lack the first record of the claim's epoch, so the shard can stop. */
static void
target_loses_power(void)
{
	move_until(MOVE_VALKEY, EVENT_OWNER);
	faults_begin(MACHINE_POWER, last_primary(), SECOND);
}

/* The target is replaced while its new epoch and its new slot wait for the disk. */
static void
import_is_saved_late(void)
{
	move_until(MOVE_CLASSIC, EVENT_GRANT);
	faults_begin(HUNG_DISK, last_primary(), 5 * T);
	run_sleep(6 * T);
	if (!host_is_replica(&run.hosts[last_primary()]))
		violate("the target does not follow its successor");
}

static void
held_clients_leave(void)
{
	const unsigned count = 40;
	move_until(MOVE_VALKEY, EVENT_GRANT);
	faults_begin(FREEZE, last_primary(), 3 * SECOND);
	for (unsigned i = 0; i < count; i++) {
		struct answer answer;
		run_ask(0, 10 * MS, &answer, "DEL %sx", slots[0].log);
	}
	run_sleep(100 * MS);
	if (atomic_load(&run.hosts[0].node.clients) >= count)
		violate("n0 still counts the clients that have left");
}

/* The claim waits for the disk for longer than a source pauses for a stock target. */
static void
target_refuses_clients(void)
{
	struct caller c = {.conn = NULL};
	struct answer answer;
	caller_call(&c, last_primary());
	move_until(MOVE_VALKEY, EVENT_GRANT);
	faults_begin(HUNG_DISK, last_primary(), 13 * SECOND);
	caller_ask(&c, &answer, "CONFIG SET maxclients 1");
	run_sleep(11 * SECOND);
	caller_ask(&c, &answer, "CONFIG SET maxclients 100");
	caller_hang_up(&c);
	clients_hurry(0, 0);
}

/* The new shard has one replica, and wants two. Both jobs have to end by themselves. */
static void
target_lacks_replicas(void)
{
	tell(last_primary(), "CONFIG SET min-sync-replicas 2");
	run_sleep(SECOND);
	reshard_start(0, last_primary(), MOVE_VALKEY, 2);
	reshard_start(1, last_primary(), MOVE_REDIS, 2);
	run_sleep(35 * SECOND);
	FOR_EACH (node, run.nodes)
		if (facts[node].moving != 0)
			violate("n%u still has a job with a target that cannot write", node);
	tell(last_primary(), "CONFIG SET min-sync-replicas 1");
}

/* The primary's file has many keys of a slot that has moved when it restarts. */
static void
restart_drops_slot(void)
{
	struct answer answer;
	faults_begin(CRASH, 2, 10 * T);
	run_sleep(3 * T);
	run_ask(0, T, &answer,
		"EVAL " OLD_KEYS "for\t_,n\tin\tpairs(k)do\tredis.call('SET',n,1)end 1 %s",
		slots[0].log);
	tell(0, "SAVE");
	run_ask(0, T, &answer, "EVAL " OLD_KEYS "redis.call('DEL',unpack(k)) 1 %s", slots[0].log);
	clients_hurry(3, 0);
	run_sleep(100 * MS);
	move_until(MOVE_CLASSIC, EVENT_GRANT);
	faults_begin(KILL, 0, 200 * MS);
}

/* clang-format off */
static const struct scenario scenarios[] = {
	{"two_winners",              two_winners,              {BIT(TWO_REPLICAS)}, NO_EXCUSE},
	{"stock_sibling_wins",       stock_sibling_wins,       {BIT(TWO_REPLICAS)}},
	{"winner_returns_empty",     winner_returns_empty,     {BIT(ALWAYS) | BIT(PRIMARY_FILES)}},
	{"unsynced_replica_wins",    unsynced_replica_wins,    {SHORT}},
	{"restarted_replica_loses",  restarted_replica_loses,  {SHORT}},
	{"members_lack_votes",       members_lack_votes,       {SYNC | SHORT | BIT(SHARED_MACHINES)}},
	{"all_primaries_lost",       all_primaries_lost,       {SYNC | SHORT}},
	{"empty_shard_elects",       empty_shard_elects,       {GROWS}},
	{"flipped_bits",             damage_flip_bits,         {BIT(ALWAYS) | BIT(FEW_SHARDS)}},
	{"flipped_bits_sync",        damage_flip_bits,         {SYNC | BIT(ALWAYS) | BIT(FEW_SHARDS)}},
	{"old_folders",              damage_restore_folders,   {BIT(ALWAYS)}},
	{"old_folders_sync",         damage_restore_folders,   {SYNC | BIT(ALWAYS)}},
	{"old_epoch",                damage_restore_epoch,     {BIT(ALWAYS)}},
	{"old_epoch_sync",           damage_restore_epoch,     {SYNC | BIT(ALWAYS)}},
	{"damage_awaits_replica",    damage_without_replica,   {SHORT | BIT(EVERYSEC)}},
	{"only_copy_is_damaged",     only_copy_is_damaged,     {SHORT | BIT(ALWAYS)}},
	{"crossing_moves_stop",      crossing_moves_stop,      {SYNC | SHORT, 100 * MS}},
	{"source_returns_empty",     source_returns_empty,     {GROWS | BIT(FEW_SHARDS)}},
	{"new_shard_does_not_elect", new_shard_does_not_elect, {GROWS}},
	{"handover_loses_writes",    claim_is_unheard,         {BIT(EMPTY_SHARD)}},
	{"handover_leaves_keys",     handover_leaves_keys,     {GROWS}},
	{"handover_stops",           claim_is_unheard,         {GROWS}},
	{"moved_keys_are_synced",    moved_keys_are_synced,    {SHORT | BIT(EVERYSEC)}},
	{"claim_is_saved_late",      claim_is_saved_late,      {SHORT}},
	{"base_awaits_disk_space",   base_awaits_disk_space,   {SHORT | BIT(ALWAYS)}},
	{"source_disk_is_full",      source_disk_is_full,      {SHORT | BIT(EVERYSEC)}},
	{"grant_awaits_its_sync",    grant_awaits_its_sync,    {SYNC | SHORT | BIT(EVERYSEC)}},
	{"members_miss_move",        members_miss_move,        {SYNC | SHORT | BIT(ALWAYS)}},
	{"source_wins_unheard",      source_wins_unheard,      {BIT(SYNC_REPLICATION) | SHORT}},
	{"grant_expires",            grant_expires,            {BIT(EMPTY_SHARD)}},
	{"job_follows_expiry",       job_follows_expiry,       {BIT(DEFAULTS)}},
	{"crossing_grants_expire",   crossing_grants_expire,   {BIT(FEW_SHARDS)}},
	{"first_slot_returns",       new_shard_does_not_elect, {SHORT | BIT(EMPTY_SHARD)}},
	{"replaced_target_claims",   replaced_target_claims,   {SHORT}},
	{"keeper_repeats_notice",    keeper_repeats_notice,    {BIT(DEFAULTS)}},
	{"keeper_finishes_stream",   keeper_finishes_stream,   {BIT(DEFAULTS)}},
	{"restart_awaits_stream",    restart_awaits_stream,    {BIT(DEFAULTS)}},
	{"keeper_lacks_write",       keeper_lacks_write,       {BIT(DEFAULTS)}},
	{"founder_becomes_spare",    founder_becomes_spare,    {GROWS | BIT(FEW_SHARDS)}},
	{"newcomer_is_forced",       newcomer_is_forced,       {BIT(EMPTY_SHARD)}},
	{"namesakes_reshard",        namesakes_reshard,        {BIT(DEFAULTS)}},
	{"namesakes_reshard_sync",   namesakes_reshard,        {SYNC | SHORT}},
	{"stale_claim",              stale_claim,              {SHORT | BIT(EMPTY_SHARD)}},
	{"slots_lost_while_loading", slots_lost_while_loading, {SYNC | SHORT | BIT(EVERYSEC)}},
	{"target_loses_power",       target_loses_power,       {BIT(SYNC_REPLICATION) | SHORT | BIT(EVERYSEC)}},
	{"shard_stops",              shard_stops,              {SYNC | SHORT},   SHARD_STOPS},
	{"census_starts_shard",      census_starts_shard,      {SYNC | SHORT | BIT(EVERYSEC)}},
	{"census_awaits_target",     census_awaits_target,     {SYNC}},
	{"unserved_claim_returns",   unserved_claim_returns,   {BIT(DEFAULTS)}},
	{"successor_keeps_import",   successor_keeps_import,   {SYNC}},
	{"takeover_starts_shard",    takeover_starts_shard,    {SYNC | SHORT | BIT(EVERYSEC)}},
	{"replaced_primary_collides", replaced_primary_collides, {SHORT}},
	{"best_replica_is_cut_off",  best_replica_is_cut_off,  {SHORT | BIT(TWO_REPLICAS)}},
	{"stopped_replica_is_whole", stopped_replica_is_whole, {SYNC | SHORT}},
	{"import_is_saved_late",     import_is_saved_late,     {SHORT}},
	{"held_clients_leave",       held_clients_leave,       {BIT(DEFAULTS)}},
	{"load_hangs",               load_hangs,               {SHORT | BIT(ALWAYS)}, MEMBER_AWAITED},
	{"first_sync_counts",        first_sync_counts,        {BIT(DEFAULTS)}},
	{"unseen_winner_returns",    unseen_winner_returns,    {SHORT}},
	{"winner_is_cut_off",        winner_is_cut_off,        {SHORT | BIT(EVERYSEC)}},
	{"heir_is_cut_off",          heir_is_cut_off,          {SHORT}},
	{"cut_off_source_restarts",  cut_off_source_restarts,  {BIT(EVERYSEC)}},
	{"cut_off_source_forgets",   cut_off_source_forgets,   {BIT(DEFAULTS)}},
	{"update_reaches_source",    update_reaches_source,    {BIT(DEFAULTS)}},
	{"update_reaches_heir",      update_reaches_heir,      {BIT(DEFAULTS)}},
	{"source_awaits_claim",      source_awaits_claim,      {BIT(DEFAULTS)}},
	{"heir_awaits_claim",        heir_awaits_claim,        {BIT(DEFAULTS)}},
	{"disk_hangs",               disk_hangs,               {SHORT | BIT(EVERYSEC)}},
	{"target_lacks_replicas",    target_lacks_replicas,    {GROWS & ~BIT(TWO_REPLICAS)}},
	{"target_refuses_clients",   target_refuses_clients,   {SYNC}},
	{"pairs_lose_machine",       pairs_lose_machine,       {PAIRS | SHORT}},
	{"pair_notices_crash",       pair_notices_crash,       {PAIRS}},
	{"pair_notices_silence",     pair_notices_silence,     {PAIRS | BIT(SHARD_TIMEOUT)}},
	{"arbiter_restarts",         arbiter_restarts,         {PAIRS | SHORT | BIT(ALWAYS)}},
	{"restart_drops_slot",       restart_drops_slot,       {SYNC | SHORT}},
	{NULL},
};
/* clang-format on */

const struct scenario *
scenario_named(const char *name)
{
	const struct scenario *tables[] = {scenarios, claim_scenarios, term_scenarios,
					   restart_scenarios, silence_scenarios};
	for (size_t i = 0; name != NULL && i < sizeof(tables) / sizeof(tables[0]); i++)
		for (const struct scenario *s = tables[i]; s->name != NULL; s++)
			if (strcmp(s->name, name) == 0)
				return s;
	return NULL;
}

enum excuse
scenario_excuse(const char *name)
{
	return scenario_named(name) != NULL ? scenario_named(name)->excuse : NO_EXCUSE;
}
