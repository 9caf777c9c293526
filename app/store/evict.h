/* app/store/evict.h - chooses the entry to evict: the best of some samples, as in Redis
 * (maxmemory-policy, maxmemory-samples).
 *
 * Samples come from consecutive buckets, and each call continues where the last one stopped. So
 * every entry is sampled equally often, however unevenly slots are filled, and the samples share
 * cache lines.
 *
 * E1  A volatile policy never chooses an entry that does not expire.
 * E2  An entry is chosen whenever the policy allows any.
 */
#pragma once
#include <stdbool.h>

#include "app/store/access.h"
#include "app/store/keyspace.h"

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
/* Returns the best victim among at least so many samples, without deleting it. It is valid until
 * the keyspace changes. Returns NULL if the policy allows no entry to be evicted. */
const struct entry *evict_choose(struct keyspace *ks, enum evict_policy policy, unsigned samples,
				 const struct access *rule);
