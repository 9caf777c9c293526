/* tests/sim/node/nemesis.c - a table of faults. Each leaves all nodes alive and ends its cuts, so
 * that the cluster can recover. */
#include "tests/sim/node/nemesis.h"

#include <string.h>

#include "tests/sim/node/book.h"
#include "tests/sim/node/caller.h"
#include "tests/sim/node/contention.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/net.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/pauses.h"
#include "tests/sim/node/scheduler.h"
#include "tests/sim/node/shards.h"
#include "tests/sim/node/syncs.h"
#include "tests/sim/node/world.h"

#define TAKEOVER_US 20000000
#define SHUTDOWN_US 12000000 /* shutdown-timeout for a replica that lags, then clients end */
#define LOOK_US     5000
#define SAVE_ONE    4 /* before one in so many faults the nodes save RDB files */

static void
sleep_up_to(uint64_t us)
{
	scheduler_sleep(scheduler_random(us));
}

static void
await_takeover(struct world *w, unsigned replica, const char *after)
{
	uint64_t until_us = scheduler_now_us() + TAKEOVER_US;
	while (host_is_replica(&w->hosts[replica]) && !violated()) {
		if (scheduler_now_us() > until_us)
			violate("n%u does not take over after %s", replica, after);
		scheduler_sleep(LOOK_US);
	}
}

/* kill -9, or SHUTDOWN with all that a node does before it exits. */
static void
bring_down(struct host *host)
{
	struct caller c = {.conn = NULL};
	struct answer answer;
	uint64_t until_us = scheduler_now_us() + SHUTDOWN_US;
	bool orderly = scheduler_random(3) == 0 && caller_call(&c, host->id);
	if (orderly)
		caller_ask(&c, &answer, "SHUTDOWN NOSAVE");
	caller_hang_up(&c);
	while (orderly && !host_has_ended(host) && !violated()) {
		if (scheduler_now_us() > until_us)
			violate("%s does not end after SHUTDOWN", host->name);
		scheduler_sleep(LOOK_US);
	}
	host_kill_somehow(host);
}

static void
kill_primary(struct world *w, const struct pair *pair)
{
	bring_down(&w->hosts[pair->primary]);
	await_takeover(w, pair->replica, "its primary was killed");
	sleep_up_to(2000000);
	host_boot(&w->hosts[pair->primary]);
}

static void
kill_replica(struct world *w, const struct pair *pair)
{
	bring_down(&w->hosts[pair->replica]);
	sleep_up_to(2000000);
	host_boot(&w->hosts[pair->replica]);
}

/* For less than the node timeout, or so long that the replica takes over. */
static void
freeze(struct world *w, struct host *host)
{
	host_freeze(host, true);
	sleep_up_to(4 * world_timeout_us(w));
	host_freeze(host, false);
}

static void
freeze_primary(struct world *w, const struct pair *pair)
{
	freeze(w, &w->hosts[pair->primary]);
}

static void
freeze_replica(struct world *w, const struct pair *pair)
{
	freeze(w, &w->hosts[pair->replica]);
}

/* Cuts two groups from each other, in one direction or both. */
static void
cut_groups(struct world *w, uint32_t group)
{
	unsigned way = (unsigned)scheduler_random(4);
	for (unsigned a = 0; a < w->host_count; a++)
		for (unsigned b = 0; b < w->host_count; b++) {
			if ((group >> a & 1) == 0 || (group >> b & 1) != 0)
				continue;
			net_cut(a, b, way != 1);
			net_cut(b, a, way != 2);
		}
	sleep_up_to(4 * world_timeout_us(w));
	net_heal();
}

static void
cut_off(struct world *w, const struct pair *pair)
{
	cut_groups(w, 1u << (scheduler_random(2) == 0 ? pair->primary : pair->replica));
}

static void
cut_some(struct world *w, const struct pair *pair)
{
	(void)pair;
	cut_groups(w, (uint32_t)scheduler_random(1u << w->host_count));
}

static void
cut_pair(struct world *w, const struct pair *pair)
{
	unsigned way = (unsigned)scheduler_random(3);
	net_cut(pair->primary, pair->replica, way != 0);
	net_cut(pair->replica, pair->primary, way != 1);
	sleep_up_to(6 * world_timeout_us(w));
	net_heal();
}

/* A firewall between a primary and its replica resets their connections. */
static void
reject_pair(struct world *w, const struct pair *pair)
{
	enum net_traffic traffic = (enum net_traffic)(NET_DATA + scheduler_random(NET_BOTH));
	uint64_t reign = host_reign(&w->hosts[pair->primary]);
	net_reject(pair->primary, pair->replica, traffic);
	net_reject(pair->replica, pair->primary, traffic);
	sleep_up_to(4 * world_timeout_us(w));
	net_heal();
	if (host_reign(&w->hosts[pair->primary]) != reign)
		violate("n%u is replaced, although all voters reach it", pair->primary);
}

static void
manual_failover(struct world *w, const struct pair *pair)
{
	operator_fail_over(w, pair, "CLUSTER FAILOVER");
}

static void
forced_failover(struct world *w, const struct pair *pair)
{
	operator_fail_over(w, pair, "CLUSTER FAILOVER FORCE");
}

static void
takeover(struct world *w, const struct pair *pair)
{
	operator_fail_over(w, pair, "CLUSTER FAILOVER TAKEOVER");
}

static const struct fault {
	const char *name;
	void (*strike)(struct world *w, const struct pair *pair);
	unsigned weight;
} faults[] = {
	/* clang-format off */
	{"a primary was killed",                     kill_primary,       7},
	{"a replica was killed",                     kill_replica,       3},
	{"a primary was frozen",                     freeze_primary,     4},
	{"a replica was frozen",                     freeze_replica,     2},
	{"a node was cut off",                       cut_off,            4},
	{"the cluster was cut",                      cut_some,           3},
	{"a shard was cut",                          cut_pair,           3},
	{"a firewall sent resets",                   reject_pair,        2},
	{"CLUSTER FAILOVER",                         manual_failover,    4},
	{"a failover by FORCE",                      forced_failover,    2},
	{"a failover by TAKEOVER",                   takeover,           1},
	{"a replica changed shards",                 syncs_other_shard,  2},
	{"a primary and its successor were cut off", syncs_see_saw,      2},
	{"a replica was refused",                    syncs_refused,      1},
	{"a sync was broken",                        syncs_broken,       4},
	{"large values",			     syncs_large_values, 1},
	{"a sync under writes",                      syncs_under_writes, 1},
	{"keys ended in a pause",                    pauses_end_keys,    3},
	{"lcores stalled with locks",                contention_strike,  6},
	/* clang-format on */
};

static const struct fault by_hand = {"CLUSTER FAILOVER", manual_failover, 1};

static const struct fault *
choose(const char *name)
{
	unsigned sum = 0, i = 0;
	for (i = 0; name != NULL && i < sizeof(faults) / sizeof(faults[0]); i++)
		if (strstr(faults[i].name, name) != NULL)
			return &faults[i];
	if (name != NULL)
		violate("no fault or scenario is named '%s'", name);
	for (i = 0; i < sizeof(faults) / sizeof(faults[0]); i++)
		sum += faults[i].weight;
	uint64_t drawn = scheduler_random(sum);
	for (i = 0; drawn >= faults[i].weight; i++)
		drawn -= faults[i].weight;
	return &faults[i];
}

/* So that a node may restart from a file that is older than its primary's data. */
static void
save(const struct pair *pair)
{
	struct answer answer;
	operator_ask(pair->primary, &answer, "BGSAVE SCHEDULE");
	operator_ask(pair->replica, &answer, "BGSAVE SCHEDULE");
}

void
nemesis_strike(struct world *w)
{
	struct pair pairs[WORLD_HOSTS_MAX];
	const struct fault *fault = w->clients.strict ? &by_hand : choose(w->options.fault);
	shards_list(w, pairs);
	const struct pair *pair = &pairs[scheduler_random(w->host_count / 2)];
	if (scheduler_random(SAVE_ONE) == 0)
		save(pair);
	env_say("---- next: %s (n%u, n%u)", fault->name, pair->primary, pair->replica);
	fault->strike(w, pair);
	if (!violated())
		shards_heal(w, fault->name);
}
