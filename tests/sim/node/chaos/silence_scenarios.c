/* tests/sim/node/chaos/silence_scenarios.c - synchronous shards with cluster-shard-timeout, which
 * is 400 ms. The node timeout is 15 s, so it ends none of these waits. */
#include "tests/sim/node/chaos/scenarios.h"

#include "tests/sim/node/chaos/copies.h"
#include "tests/sim/node/chaos/faults.h"
#include "tests/sim/node/chaos/recovery.h"
#include "tests/sim/node/net.h"

#define BEATS     BIT(SHARD_TIMEOUT)
#define ONE_SHARD (BIT(FEW_SHARDS) | BIT(EMPTY_SHARD)) /* beside one without slots */
#define PAIRS     (BIT(SYNC_REPLICATION) | BIT(ARBITERS))
#define QUICK_US  (900 * MS) /* the timeout, an election, and a few lost packets */
#define VOTES_US  (500 * MS)
#define PAUSE_US  (1200 * MS)

/* Returns the node that takes writes for slot 0 after this time. */
static unsigned
expect_write_after(uint64_t us)
{
	struct answer answer;
	run_sleep(us);
	unsigned owner = copies_owner(0);
	uint32_t loss = net_lose(0); /* the probe has no time for a retransmission */
	if (!run_ask(owner, 100 * MS, &answer,
		     "EVAL redis.call('SET',KEYS[1]..'p',1)redis.call('DEL',KEYS[1]..'p') 1 %s",
		     slots[0].log))
		violate("not served: n%u takes no write for slot 0 after %llu ms", owner, us / MS);
	net_lose(loss);
	return owner;
}

static void
expect_primary(unsigned node, uint64_t us)
{
	if (expect_write_after(us) != node)
		violate("the scenario fails: n%u has been replaced", node);
}

/* A voter confirms nothing in its first 4 s. */
static void
rest(void)
{
	faults_end_all();
	recovery_await_rest();
	run_sleep(4 * SECOND);
}

static void
primaries_fall_silent(void)
{
	static const enum fault_kind kinds[] = {FREEZE, CUT_OFF, KILL};
	for (unsigned i = 0; i < sizeof(kinds) / sizeof(kinds[0]) && run_goes_on(); i++) {
		rest();
		faults_begin(kinds[i], copies_owner(0), NEVER);
		expect_write_after(QUICK_US);
	}
}

static void
most_primaries_freeze(void)
{
	rest();
	faults_begin(FREEZE, 0, NEVER);
	faults_begin(FREEZE, last_primary(), NEVER);
	expect_write_after(QUICK_US + VOTES_US);
}

/* The first pause deposes n0, whose sync then takes long. A successor of the second primary would
 * have no replica. A third fault does not end, so the shard elects after all. */
static void
pauses_during_sync(void)
{
	rest();
	FOR_EACH (node, copies_shard(0))
		tell(node, "CONFIG SET repl-diskless-sync-delay 10");
	faults_begin(FREEZE, 0, PAUSE_US);
	unsigned second = expect_write_after(PAUSE_US + SECOND);
	faults_begin(FREEZE, second, PAUSE_US);
	expect_primary(second, PAUSE_US + 200 * MS);
	run_sleep(500 * MS);
	faults_begin(FREEZE, second, NEVER);
	run_sleep(2 * SECOND + QUICK_US + 500 * MS);
	if (copies_owner(0) == second)
		violate("not served: n%u is not replaced while n0 syncs", second);
}

/* n1 is a replica of n0. */
static void
primary_is_not_silent(void)
{
	rest();
	tell(0, "CLIENT PAUSE 2000 ALL");
	expect_primary(0, 2500 * MS);
	faults_begin(FREEZE, 1, PAUSE_US);
	expect_primary(0, PAUSE_US + SECOND);
	rest();
	faults_begin_between(CUT_OFF, 1, BIT(0), 3 * SECOND);
	expect_primary(0, 2500 * MS);
	rest();
	tell(0, "CONFIG SET cluster-shard-timeout 0");
	expect_primary(0, 3 * SECOND);
}

const struct scenario silence_scenarios[] = {
	{"lone_primary_falls_silent", primaries_fall_silent, {SYNC | BEATS | ONE_SHARD}},
	{"paired_primary_falls_silent", primaries_fall_silent, {PAIRS | BEATS | BIT(FEW_SHARDS)}},
	{"most_primaries_freeze", most_primaries_freeze, {SYNC | BEATS}},
	{"lone_shard_pauses_twice", pauses_during_sync, {SYNC | BEATS | ONE_SHARD}},
	{"one_of_three_pauses_twice", pauses_during_sync, {SYNC | BEATS}},
	{"lone_primary_is_not_silent", primary_is_not_silent, {SYNC | BEATS | ONE_SHARD}},
	{"paired_primary_is_not_silent", primary_is_not_silent, {PAIRS | BEATS | BIT(FEW_SHARDS)}},
	{NULL},
};
