/* app/db/store/evict.h - chooses the entry to evict (maxmemory-policy, maxmemory-samples).
 *
 * Samples are drawn from all databases and slots, and added to a pool that keeps the best
 * candidates for later choices, as in Redis. The samples of up to 4 choices are drawn together,
 * and are neighbours in their tables.
 *
 * - A volatile policy never chooses an entry that does not expire.
 * - Rule "A victim is found". An entry is chosen whenever the policy allows any, unless other
 *   lcores hold the slots.
 * - Rule "Bounded search". The work of a choice is bounded, unless the rule is urgent. In a large
 *   slot where few keys have a TTL, a volatile policy may therefore need several attempts.
 * - Rule "Databases in turn". Each choice also samples one database in turn, so that idle keys of a
 *   small one are found.
 */
#pragma once
#include "app/db/store/access.h"
#include "app/db/store/keyspace.h"

enum evict_policy {
	EVICT_NOTHING,
	EVICT_ALL_LRU,
	EVICT_ALL_LFU,
	EVICT_ALL_RANDOM,
	EVICT_VOLATILE_LRU,
	EVICT_VOLATILE_LFU,
	EVICT_VOLATILE_RANDOM,
	EVICT_VOLATILE_TTL,
	EVICT_POLICIES
};

/* Returns the name in maxmemory-policy, such as "allkeys-lru". */
const char *evict_policy_name(enum evict_policy policy);
/* Looks a policy up by name, ignoring case. Returns EVICT_POLICIES if there is none. */
enum evict_policy evict_policy_of(const char *name);
bool evict_by_frequency(enum evict_policy policy);

/* The keys of a hash tag may all be hot, so the pool has to outlast many useless runs. */
#define EVICT_POOL_SIZE 64u

/* A score says how well an entry suits the policy: the highest is evicted first. */
struct evict_candidate {
	uint64_t score, hash;
	uint32_t db;
	uint16_t slot;
};

/* One lcore's candidates, the best last. Their keys may have changed since. All zero: empty. */
struct evict_pool {
	enum evict_policy policy; /* that gave the scores */
	unsigned count, choices;
	uint32_t db; /* the last in turn (rule "Databases in turn") */
	struct evict_candidate at[EVICT_POOL_SIZE];
};

struct evict_rule {
	enum evict_policy policy;
	unsigned samples;
	const struct access *access;
	bool urgent; /* the search for a key is not bounded */
};

/* Returns the best victim without deleting it, sets *key to its key, and leaves its database
 * selected and its slot locked. Returns NULL if there is none (rules "A victim is found" and
 * "Bounded search"). */
const struct entry *evict_choose(struct evict_pool *pool, struct keyspace *ks,
				 const struct evict_rule *rule, struct key *key);
/* Returns whether there is a key that the policy allows to be evicted. */
bool evict_is_possible(const struct keyspace *ks, enum evict_policy policy);
