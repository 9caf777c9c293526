/* tests/sim/node/chaos/plan.h - the settings and the layout of a seed's cluster. Each setting has
 * its default in most seeds. */
#pragma once
#include "tests/sim/node/chaos/run.h"

enum feature {
	DEFAULTS, /* no directive is changed */
	SHORT_TIMEOUT,
	EVERYSEC,
	ALWAYS,
	PRIMARY_FILES, /* only the first primaries have an append-only file */
	SYNC_REPLICATION,
	SHARD_TIMEOUT,
	STOCK_MEMBERS, /* a model: nodes without our additions to failover */
	SHARED_MACHINES,
	UNEVEN_DISKS,
	SEVERAL_LCORES,
	TWO_REPLICAS,
	FEW_SHARDS, /* one or two have slots, instead of three */
	EMPTY_SHARD,
	NEW_SHARD, /* the empty one joins just before the first round */
	ARBITERS,  /* min-sync-replicas 0 */
	/* These are features of a moment. */
	CLASSIC_MOVE,
	ATOMIC_MOVE,
	SEVERAL_MOVES,
	FEATURE_COUNT,
};

/* A theme changes the odds of features and faults. If all were always equally likely, a failure
 * that needs five of them together would take millions of seeds. */
enum theme { ANYTHING, CRASHING, GROWING, THEME_COUNT };

/* The features of a scenario, which has no others. */
struct outline {
	unsigned features;
	uint64_t sync_us; /* of all disks */
};

/* Node shard * members is the first primary of a shard, and its replicas follow it. */
extern struct plan {
	enum theme theme;
	unsigned features;
	unsigned shards, members;  /* shards with slots; nodes of each shard */
	unsigned stock, appending; /* sets of nodes; the latter have an append-only file */
	unsigned serving;          /* the nodes whose shards may have the clients' slots */
	bool has_census;           /* the nodes are configured with sync-census */
	uint64_t timeout_us;
	uint64_t sync_us[WORLD_HOSTS_MAX];
	char ids[WORLD_HOSTS_MAX][41];
} plan;

static inline bool
plan_has(enum feature feature)
{
	return HAS(plan.features, feature);
}

/* Creates the hosts. outline may be NULL. */
void plan_draw(const struct outline *outline);
/* Starts the nodes, and joins them by the commands of redis-cli --cluster create. */
void plan_form(void);
/* Does the same for the nodes that have not joined yet. */
void plan_add_new_shard(void);
/* Returns the nodes on the same machine. */
unsigned plan_machine(unsigned node);
