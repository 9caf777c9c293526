/* tests/sim/node/chaos/plan.c - draws the features, and forms the cluster. */
#include "tests/sim/node/chaos/plan.h"

#include <stdio.h>
#include <string.h>

#include "app/db/store/slot_table.h"
#include "app/node/cluster/cluster_node_state.h"
#include "cluster/cluster.h"
#include "tests/sim/node/chaos/copies.h"
#include "tests/sim/node/chaos/pairs.h"
#include "tests/sim/node/chaos/recovery.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/volume.h"
#include "tests/unit/cluster/view_check.h"

#define MACHINES       3
#define DIRECTIVES_MAX 13
#define ASK_US         (10 * SECOND)
#define MEET_US        (30 * SECOND)
#define BUSY_TURN_US   10
#define CHECK_TURNS    128 /* of a control lcore, between two checks of its view */
#define BUSY_TURNS     500

struct plan plan;

static struct polling {
	unsigned turns, control_turns;
	uint64_t turned_us;
} polling[TASKS_MAX];

static unsigned
draw_features(void)
{
	/* clang-format off */
	static const unsigned percent[FEATURE_COUNT][THEME_COUNT] = {
		[DEFAULTS]         = {25, 30, 20},
		[SHORT_TIMEOUT]    = {60, 50, 70},
		[EVERYSEC]         = {35, 35, 20},
		[ALWAYS]           = {45, 40, 75},
		[PRIMARY_FILES]    = {30, 60, 10},
		[SYNC_REPLICATION] = {50, 15, 85},
		[SHARD_TIMEOUT]    = {25, 10, 5},
		[STOCK_MEMBERS]    = {25, 10, 5},
		[SHARED_MACHINES]  = {50, 30, 15},
		[UNEVEN_DISKS]     = {50, 60, 80},
		[SEVERAL_LCORES]   = {30, 10, 10},
		[TWO_REPLICAS]     = {40, 70, 70},
		[FEW_SHARDS]       = {20, 5,  45},
		[EMPTY_SHARD]      = {30, 5,  100},
		[NEW_SHARD]        = {50, 50, 15},
		[ARBITERS]         = {40, 40, 20}};
	/* clang-format on */
	unsigned set = 0;
	for (unsigned feature = 0; feature < FEATURE_COUNT; feature++)
		set |= run_random(100) < percent[feature][plan.theme] ? BIT(feature) : 0;
	if (run_is_named("sync_silence"))
		set = (set & ~BIT(DEFAULTS)) | BIT(SYNC_REPLICATION) | BIT(SHARD_TIMEOUT);
	if (HAS(set, DEFAULTS))
		set &= ~(BIT(STOCK_MEMBERS) - BIT(SHORT_TIMEOUT));
	if (HAS(set, ALWAYS))
		set &= ~BIT(EVERYSEC);
	if (HAS(set, SYNC_REPLICATION) || !(HAS(set, ALWAYS) || HAS(set, EVERYSEC)))
		set &= ~BIT(PRIMARY_FILES);
	if (HAS(set, SYNC_REPLICATION) && one_in(2))
		set |= BIT(TWO_REPLICAS);
	if (!HAS(set, SYNC_REPLICATION))
		set &= ~BIT(ARBITERS);
	if (HAS(set, ARBITERS) && !one_in(8))
		set &= ~BIT(TWO_REPLICAS);
	return HAS(set, EMPTY_SHARD) ? set : set & ~BIT(NEW_SHARD);
}

static const char **
add(const char **at, const char *name, const char *value)
{
	at[0] = name;
	at[1] = value;
	at[2] = NULL;
	return at + 2;
}

static unsigned
machine_of(unsigned node)
{
	return plan_has(SHARED_MACHINES) ? (node / plan.members + node % plan.members) % MACHINES
					 : node;
}

static const char *const *
directives_of(unsigned node)
{
	static const char *lists[WORLD_HOSTS_MAX][2 * DIRECTIVES_MAX + 1];
	static char zones[WORLD_HOSTS_MAX][16];
	/* These two restore defaults that host.c changes. */
	const char **at = add(lists[node], "save", "3600 1 300 100 60 10000");
	at = add(at, "repl-ping-replica-period", "10");
	if (HAS(plan.appending, node))
		at = add(at, "appendonly", "yes");
	if (plan_has(ALWAYS))
		at = add(at, "appendfsync", "always");
	if (plan.has_census)
		at = add(at, "sync-census", "yes");
	if (plan_has(ARBITERS) && HAS(plan.serving, node)) {
		snprintf(zones[node], sizeof(zones[node]), "m%u", machine_of(node));
		at = add(at, "availability-zone", zones[node]);
		at = add(at, "min-sync-replicas", "0");
	}
	if (HAS(plan.stock, node)) {
		at = add(at, "cluster-quick-election", "no");
		at = add(at, "cluster-fast-election", "no");
		at = add(at, "cluster-fast-suspicion", "no");
		at = add(at, "cluster-restart-handover", "no");
		at = add(at, "cluster-self-fencing", "no");
	}
	if (!HAS(plan.serving, node)) /* the manual requires this beside synchronous shards */
		add(at, "cluster-allow-replica-migration", "no");
	else if (plan_has(SYNC_REPLICATION))
		add(at, "sync-replication", "yes");
	return lists[node];
}

/* An lcore that has polled for long gets slower turns, which would otherwise take most of a run. */
static void
after_turn(struct host *host)
{
	struct polling *p = &polling[scheduler_self() % TASKS_MAX];
	p->turns = scheduler_now_us() < p->turned_us + BUSY_TURN_US ? p->turns + 1 : p->turns / 2;
	if (scheduler_self() == host->tasks[0] && ++p->control_turns % CHECK_TURNS == 0)
		cluster_check(host->node.cluster->cluster);
	if (!HAS(run.strangers, host->id))
		copies_follow(host);
	if (p->turns > BUSY_TURNS)
		scheduler_sleep(scheduler_random(2 * MS));
	p->turned_us = scheduler_now_us();
}

static void
create_host(unsigned node)
{
	unsigned lcores = plan_has(SEVERAL_LCORES) ? 1 + (unsigned)run_random(3) : 1;
	struct host_shape shape = {
		.data_lcores = run.world->options.lcores != 0 ? run.world->options.lcores : lcores,
		.cluster = true,
		.node_timeout_ms = (uint32_t)(plan.timeout_us / MS),
		.shard_timeout_ms = plan_has(SHARD_TIMEOUT) && !HAS(plan.stock, node) ? 400 : 0,
		.switch_one = 32,
		.directives = directives_of(node)};
	shape.queues = 1 + (unsigned)run_random(shape.data_lcores);
	host_create(&run.hosts[node], node, &shape, run.folder);
	run.hosts[node].after_turn = after_turn;
	volume_mount(&run.hosts[node]);
}

void
plan_draw(const struct outline *outline)
{
	static const enum theme themes[] = {ANYTHING, ANYTHING, CRASHING, GROWING, GROWING};
	plan = (struct plan){.theme = themes[run_random(5)]};
	plan.features = outline != NULL ? outline->features : draw_features();
	plan.has_census =
		outline == NULL && plan_has(SYNC_REPLICATION) && run.world->options.seed % 2 == 0;
	memset(polling, 0, sizeof(polling));
	plan.shards = !plan_has(FEW_SHARDS)                               ? 3
		      : plan_has(EMPTY_SHARD) && !plan_has(STOCK_MEMBERS) ? 1
									  : 2;
	plan.members = plan_has(TWO_REPLICAS) ? 3 : 2;
	plan.timeout_us = plan_has(SHORT_TIMEOUT) ? (2 + run_random(3)) * SECOND : 15 * SECOND;
	run.world->host_count = (plan.shards + plan_has(EMPTY_SHARD)) * plan.members;
	unsigned all = plan.serving = BIT(run.world->host_count) - 1;
	if (plan_has(STOCK_MEMBERS) && plan_has(SYNC_REPLICATION)) {
		plan.stock = (BIT(plan.members) - 1) << (plan.shards - 1) * plan.members;
		plan.serving &= ~plan.stock;
	} else if (plan_has(STOCK_MEMBERS)) {
		plan.stock = 1 + (unsigned)run_random(all);
	}
	if (run.world->options.is_plain)
		plan.stock = all;
	FOR_EACH (feature, plan.features)
		env_say("---- with %s", pairs_feature_name(feature));
	env_say("---- the node timeout is %llu s; stock nodes: %#x", plan.timeout_us / SECOND,
		plan.stock);
	uint64_t slowest_us = plan_has(ALWAYS) ? 30 * MS : 350 * MS;
	FOR_EACH (node, all) {
		if ((plan_has(EVERYSEC) || plan_has(ALWAYS)) &&
		    (!plan_has(PRIMARY_FILES) || node % plan.members == 0))
			plan.appending |= BIT(node);
		if (outline != NULL)
			plan.sync_us[node] = outline->sync_us;
		else if (plan_has(UNEVEN_DISKS) && (plan_has(ALWAYS) || !one_in(3)))
			plan.sync_us[node] = run_random(slowest_us);
		create_host(node);
	}
}

unsigned
plan_machine(unsigned node)
{
	unsigned set = BIT(node);
	FOR_EACH (other, run.nodes)
		if (machine_of(other) == machine_of(node))
			set |= BIT(other);
	return set;
}

/* ---- forming ---- */

static void
start_node(unsigned node)
{
	unsigned shard = node / plan.members;
	struct answer answer;
	volume_faults(&run.hosts[node])->sync_us = plan.sync_us[node];
	host_boot(&run.hosts[node]);
	scheduler_sleep(200 * MS);
	run_ask(node, ASK_US, &answer, "CLUSTER MYID");
	snprintf(plan.ids[node], sizeof(plan.ids[node]), "%.40s", answer.text);
	if (shard == plan.shards)
		return;
	if (node % plan.members == 0)
		run_ask(node, ASK_US, &answer, "CLUSTER ADDSLOTSRANGE %u %u",
			SLOT_COUNT * shard / plan.shards,
			SLOT_COUNT * (shard + 1) / plan.shards - 1);
	run_ask(node, ASK_US, &answer, "CLUSTER SET-CONFIG-EPOCH %u", node + 1);
}

static bool
knows_all(unsigned node)
{
	struct answer answer;
	run_ask(node, ASK_US, &answer, "CLUSTER NODES");
	FOR_EACH (other, run.nodes)
		if (strstr(answer.text, plan.ids[other]) == NULL)
			return false;
	return true;
}

static void
join(unsigned nodes)
{
	struct answer answer;
	FOR_EACH (node, nodes)
		start_node(node);
	run.nodes |= nodes;
	FOR_EACH (node, nodes & ~BIT(0))
		run_ask(node, ASK_US, &answer, "CLUSTER MEET 10.0.0.1 %u", HOST_PORT);
	uint64_t until_us = scheduler_now_us() + MEET_US;
	FOR_EACH (node, nodes != 0 ? run.nodes : 0)
		while (!knows_all(node) && !violated()) {
			if (scheduler_now_us() > until_us)
				violate("n%u does not meet all nodes", node);
			scheduler_sleep(500 * MS);
		}
	FOR_EACH (node, nodes)
		if (node % plan.members != 0 &&
		    !run_ask(node, ASK_US, &answer, "CLUSTER REPLICATE %s",
			     plan.ids[node - node % plan.members]))
			violate("n%u does not become a replica: %s", node, answer.text);
}

void
plan_form(void)
{
	callers_begin(run.world->host_count);
	join(BIT(run.world->host_count - (plan_has(NEW_SHARD) ? plan.members : 0)) - 1);
	recovery_await_rest();
}

void
plan_add_new_shard(void)
{
	unsigned nodes = (BIT(run.world->host_count) - 1) & ~run.nodes;
	join(nodes);
	if (nodes != 0) /* their first syncs take 5 s */
		run_sleep(run_random(10 * SECOND));
}
