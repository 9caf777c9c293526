/* tests/sim/node/chaos/promises.c - the rows of the manual, as sets of faults. */
#include "tests/sim/node/chaos/promises.h"

#include "proto/base/elapsed.h"
#include "tests/sim/node/chaos/copies.h"
#include "tests/sim/node/chaos/faults.h"
#include "tests/sim/node/chaos/plan.h"
#include "tests/sim/node/chaos/reshard.h"
#include "tests/sim/node/chaos/unserved.h"

/* These replace no primary, so they lose nothing, even while slots move. */
#define HARMLESS                                                                                   \
	(BIT(CONTROL_STOP) | BIT(LAGGING_REPLICA) | BIT(LOST_PACKETS) | BIT(SNAPSHOT) | BIT(CANCEL))
/* These can replace one, but the successor gets its whole stream. */
#define LOSSLESS (KEPT_CRASHES | BIT(PLANNED_STOP) | BIT(FAILOVER) | BIT(FULL_DISK))
/* These cost one election that does not wait for T. */
#define QUICK                                                                                      \
	(BIT(CRASH) | BIT(CRASH_LOOP) | BIT(DAMAGED_FILE) | BIT(PLANNED_STOP) | BIT(FAILOVER) |    \
	 BIT(FORCED_FAILOVER))
/* These silence a whole machine, which cluster-shard-timeout detects. */
#define LOST_HOST (BIT(MACHINE_POWER) | BIT(STAYS_DOWN) | BIT(FREEZE))
/* The rows give these no time: the shard waits for the operator, or for nodes to return. */
#define UNBOUNDED (BIT(ALL_POWER) | BIT(LOST_ZONE) | BIT(SECOND_CRASH))

#define PROBES_US    SECOND       /* for the period of the probes, and a lost frame */
#define RESTART_US   (3 * SECOND) /* "about 3 s after the restart" */
#define REJOIN_US    (5 * SECOND) /* for which a primary does not serve after a minority */
#define LEASE_US     (2 * SECOND) /* of a synchronous primary */
#define SLOW_DISK_US (100 * MS)
#define SAVES        8 /* of nodes.conf, one after another, in an election or a move */

/* A cut or a pause is harmless if it "ends well before these timeouts". */
static bool
is_harmless(void)
{
	uint64_t short_us = plan_has(SHARD_TIMEOUT) ? 0 : plan.timeout_us / 4;
	return faults_struck(ANY_FAULT & ~HARMLESS & ~SILENCES) == 0 &&
	       faults_struck_after(SILENCES, faults_began_us() + short_us) == 0;
}

/* The rows assume Pollis nodes, and replicas that are in sync. Moves have rows of their own. */
static bool
meets_assumptions(unsigned nodes)
{
	for (unsigned slot = 0; slot < SLOTS; slot++)
		if ((moves[slot].ends & nodes) != 0)
			return false;
	return (nodes & (plan.stock | ~copies_complete())) == 0;
}

/* The excuses have the conditions of the rows for sync-replication, for a restart from files, and
 * for moves. */
static bool
row_allows(enum excuse why, unsigned slot)
{
	unsigned owner = copies_owner(slot);
	if (is_harmless())
		return false;
	if (plan_has(SYNC_REPLICATION) || faults_struck(BIT(ALL_POWER)) != 0 || owner == NOBODY ||
	    moves[slot].kind != MOVE_NONE || !meets_assumptions(facts[owner].siblings))
		return true;
	return faults_struck(ANY_FAULT & ~LOSSLESS) != 0 && why != REPLICA_OVERWRITTEN;
}

enum excuse
promises_limit(enum excuse why, unsigned slot)
{
	enum fault_count faults = run.world->faults;
	return faults == NO_FAULT || (faults == ONE_FAULT && !row_allows(why, slot)) ? NO_EXCUSE
										     : why;
}

/* Returns the "time without service" in the row of the round's fault, which has struck these nodes
 * of one shard. */
static uint64_t
row_us(unsigned struck)
{
	uint64_t about_t_us = plan.timeout_us * 3 / 2; /* a PING may leave only after T/2 */
	bool is_sync = plan_has(SYNC_REPLICATION);
	bool has_primary = false;
	FOR_EACH (node, struck)
		has_primary |= facts[node].has_begun_as_primary;
	if (!has_primary && !is_sync && faults_struck(CUTS) == 0)
		return 0;
	/* TCP can double the time of a cut. A FAIL without a failover lasts 2T. */
	if (is_harmless() || faults_struck(DELAYS) != 0)
		return 2 * faults_lasted_us();
	if (faults_struck(CUTS) != 0)
		return faults_lasted_us() + 2 * plan.timeout_us + REJOIN_US;
	if (faults_struck(BIT(PLANNED_STOP)) != 0 && run.stops_plainly)
		return about_t_us + RESTART_US;
	if (faults_struck(BIT(FORCED_FAILOVER)) != 0 && is_sync)
		return LEASE_US;
	if (has_primary && plan.stock == 0 &&
	    faults_struck(QUICK | (plan_has(SHARD_TIMEOUT) ? LOST_HOST : 0)) != 0)
		return plan_has(SHARD_TIMEOUT) ? SECOND : 0;
	return about_t_us + RESTART_US;
}

static bool
has_row(unsigned struck)
{
	unsigned shard = facts[first_of(struck) % WORLD_HOSTS_MAX].siblings;
	return meets_assumptions(shard | (run.nodes & ~plan.stock)) && (struck & ~shard) == 0 &&
	       faults_struck(UNBOUNDED) == 0 && count_of(copies_voters()) >= 3 &&
	       (!plan_has(SYNC_REPLICATION) || plan_has(TWO_REPLICAS) || plan_has(ARBITERS));
}

/* Another atomic move has involved this one's shards, and each new claim took a slow save. */
static bool
claims_cross(unsigned slot, uint64_t disk_us)
{
	unsigned atomic = BIT(MOVE_VALKEY) | BIT(MOVE_REDIS), others = 0;
	for (unsigned other = 0; other < SLOTS; other++)
		if (other != slot && HAS(atomic, moves[other].kind))
			others |= moves[other].ends;
	return HAS(atomic, moves[slot].kind) && (others & moves[slot].ends) != 0 &&
	       disk_us >= SLOW_DISK_US;
}

/* Without a fault many slots move in a row, so each stop counts alone. One may last as long as a
 * new primary waits before it serves. */
void
promises_check_time(void)
{
	unsigned struck = faults_struck(ANY_FAULT);
	bool is_calm = run.world->faults == NO_FAULT;
	if (!is_calm && (run.world->faults != ONE_FAULT || struck == 0 || !has_row(struck)))
		return;
	uint64_t disk_us = 0;
	FOR_EACH (node, run.nodes)
		disk_us = greater(disk_us, plan.sync_us[node]);
	uint64_t most_us = (is_calm ? RESTART_US : row_us(struck)) + PROBES_US + SAVES * disk_us;
	for (unsigned slot = 0; slot < SLOTS; slot++) {
		uint64_t us = is_calm ? unserved_longest_us(slot) : unserved_us(slot);
		if (us > most_us)
			violate("slow recovery: slot %u is unserved for %.2f s of at most %.2f%s",
				slots[slot].number, (double)us / SECOND, (double)most_us / SECOND,
				is_calm && claims_cross(slot, disk_us) ? "; claims have crossed"
								       : "");
	}
}
