/* app/db/store/evict.c - computes a score for each sample, and chooses the entry with the
 * highest. */
#include "app/db/store/evict.h"

#include <string.h>
#include <strings.h>

#include "app/db/store/keyspace_hide.h"
#include "proto/base/crc16.h"

#define TIME_MAX (UINT64_MAX - 1) /* a score that stands for a time is this less the time */

#define CHOICES_PER_RUN 4u /* samples_due() */

static const char *const names[EVICT_POLICIES] = {
	[EVICT_NOTHING] = "noeviction",
	[EVICT_ALL_LRU] = "allkeys-lru",
	[EVICT_ALL_LFU] = "allkeys-lfu",
	[EVICT_ALL_RANDOM] = "allkeys-random",
	[EVICT_VOLATILE_LRU] = "volatile-lru",
	[EVICT_VOLATILE_LFU] = "volatile-lfu",
	[EVICT_VOLATILE_RANDOM] = "volatile-random",
	[EVICT_VOLATILE_TTL] = "volatile-ttl",
};

const char *
evict_policy_name(enum evict_policy policy)
{
	return names[policy];
}

enum evict_policy
evict_policy_of(const char *name)
{
	unsigned policy = 0;
	while (policy < EVICT_POLICIES && strcasecmp(names[policy], name) != 0)
		policy++;
	return (enum evict_policy)policy;
}

bool
evict_by_frequency(enum evict_policy policy)
{
	return policy == EVICT_ALL_LFU || policy == EVICT_VOLATILE_LFU;
}

static bool
is_by_recency(enum evict_policy policy)
{
	return policy == EVICT_ALL_LRU || policy == EVICT_VOLATILE_LRU;
}

static bool
is_random(enum evict_policy policy)
{
	return policy == EVICT_ALL_RANDOM || policy == EVICT_VOLATILE_RANDOM;
}

static bool
is_volatile(enum evict_policy policy)
{
	return policy >= EVICT_VOLATILE_LRU;
}

static uint64_t
score_of(const struct evict_rule *rule, const struct entry *e)
{
	if (is_volatile(rule->policy) && (e->flags & ENTRY_HAS_EXPIRE) == 0)
		return 0;
	if (is_by_recency(rule->policy))
		return TIME_MAX - access_last_ms(rule->access, e->access);
	if (evict_by_frequency(rule->policy))
		return 1 + ACCESS_COUNT_MAX - access_frequency(rule->access, e->access);
	return rule->policy == EVICT_VOLATILE_TTL ? TIME_MAX - entry_expire_ms(e) : 1;
}

struct sampling {
	struct evict_pool *pool;
	struct keyspace *keys;
	const struct evict_rule *rule;
};

static bool
has_enough(const struct evict_pool *pool)
{
	return pool->count >= EVICT_POOL_SIZE - EVICT_POOL_SIZE / 4;
}

/* Returns the number of candidates with a lower score. */
static unsigned
rank_of(const struct evict_pool *pool, uint64_t score)
{
	unsigned rank = 0;
	for (unsigned step = EVICT_POOL_SIZE; step > 0; step /= 2) {
		unsigned next = rank + step < pool->count ? rank + step : pool->count;
		rank = next > 0 && pool->at[next - 1].score < score ? next : rank;
	}
	return rank;
}

/* Adds an entry to the pool, unless that has enough better ones or has it already. */
static void
offer(void *sampling, uint16_t slot, const struct entry *e)
{
	const struct sampling *s = sampling;
	struct evict_pool *pool = s->pool;
	const struct keyspace *ks = s->keys;
	uint64_t score = score_of(s->rule, e);
	struct key key;
	if ((has_enough(pool) && score <= pool->at[0].score) || keyspace_slot_is_spared(ks, slot))
		return;
	keyspace_key_in(ks, entry_key(e), slot, &key);
	unsigned i = rank_of(pool, score);
	for (; i < pool->count && pool->at[i].score == score; i++)
		if (pool->at[i].hash == key.hash && pool->at[i].db == keyspace_selected(ks))
			return;
	if (pool->count == EVICT_POOL_SIZE)
		memmove(pool->at, pool->at + 1, --i * sizeof(pool->at[0]));
	else
		memmove(pool->at + i + 1, pool->at + i, (pool->count++ - i) * sizeof(pool->at[0]));
	pool->at[i] = (struct evict_candidate){score, key.hash, keyspace_selected(ks), key.slot};
}

/* Takes the best candidate out, and returns it with its slot locked, or NULL. It drops those whose
 * keys were deleted or used meanwhile, and those whose slots are in use. */
static const struct entry *
best_of(struct evict_pool *pool, struct keyspace *ks, const struct evict_rule *rule,
	struct key *key)
{
	uint32_t held = keyspace_locks_held(ks);
	while (pool->count > 0) {
		const struct evict_candidate *best = &pool->at[--pool->count];
		if (keyspace_slot_is_spared(ks, best->slot) || !keyspace_lock(ks, best->slot, 0))
			continue;
		keyspace_select(ks, best->db);
		const struct entry *e = keyspace_find_hash(ks, best->slot, best->hash);
		if (e != NULL && score_of(rule, e) >= best->score) {
			*key = (struct key){entry_key_at(e), entry_key_len(e), best->slot,
					    best->hash};
			return e;
		}
		keyspace_unlock(ks, held);
	}
	return NULL;
}

static enum sample_kind
kind_of(const struct evict_rule *rule)
{
	return is_volatile(rule->policy) ? SAMPLE_EXPIRING : SAMPLE_ANY;
}

static const struct entry *
sample_selected(struct keyspace *ks, const struct evict_rule *rule, enum sample_kind kind)
{
	uint32_t held = keyspace_locks_held(ks);
	const struct entry *e = keyspace_sample(ks, kind, rule->access->prng);
	if (e == NULL || !keyspace_entry_is_spared(ks, e))
		return e;
	keyspace_unlock(ks, held);
	return NULL;
}

static const struct entry *
choose_any(struct keyspace *ks, const struct evict_rule *rule, enum sample_kind kind,
	   struct key *key)
{
	keyspace_select_random(ks, is_volatile(rule->policy), rule->access->prng);
	const struct entry *e = sample_selected(ks, rule, kind);
	if (e != NULL)
		keyspace_key(ks, entry_key(e), key);
	return e;
}

/* Returns NULL if there is only database 0. See rule "Databases in turn". */
static const struct entry *
sample_in_turn(struct evict_pool *pool, struct keyspace *ks, const struct evict_rule *rule)
{
	uint32_t next = keyspace_next_database(ks, pool->db);
	if (next == DATABASE_NONE && pool->db == 0)
		return NULL;
	pool->db = next != DATABASE_NONE ? next : 0;
	keyspace_select(ks, pool->db);
	return sample_selected(ks, rule, kind_of(rule));
}

/* Offers a single sample, and unlocks its slot. Returns false if there is none. */
static bool
offer_single(struct sampling *s, const struct entry *e, uint32_t held)
{
	if (e == NULL)
		return false;
	offer(s, key_slot(entry_key_at(e), entry_key_len(e)), e);
	keyspace_unlock(s->keys, held);
	return true;
}

/* One long run of samples waits for memory little longer than a short one. So a pool that has
 * enough candidates gets the samples of several choices at once, if they fit in one run. */
static unsigned
samples_due(struct evict_pool *pool, const struct evict_rule *rule)
{
	unsigned together = rule->samples * CHOICES_PER_RUN;
	if (!has_enough(pool) || together > SAMPLE_RUN_MAX)
		return rule->samples;
	return ++pool->choices % CHOICES_PER_RUN == 0 ? together : 0;
}

/* A single sample is searched for more thoroughly than a run, and stands in for an empty one. */
static void
add_samples(struct evict_pool *pool, struct keyspace *ks, const struct evict_rule *rule)
{
	struct sampling s = {pool, ks, rule};
	struct prng *prng = rule->access->prng;
	bool expiring = is_volatile(rule->policy);
	uint32_t held = keyspace_locks_held(ks);
	for (unsigned left = samples_due(pool, rule); left > 0;) {
		keyspace_select_random(ks, expiring, prng);
		unsigned count = keyspace_sample_run(ks, expiring, left, prng, offer, &s);
		if (count == 0 && !offer_single(&s, sample_selected(ks, rule, kind_of(rule)), held))
			return;
		left -= count > 0 ? count : 1;
	}
	offer_single(&s, sample_in_turn(pool, ks, rule), held);
}

static const struct entry *
choose_by_score(struct evict_pool *pool, struct keyspace *ks, const struct evict_rule *rule,
		struct key *key)
{
	const struct entry *best = NULL;
	if (pool->policy != rule->policy)
		*pool = (struct evict_pool){.policy = rule->policy};
	/* The second round begins with an empty pool. */
	for (unsigned round = 0; round < 2 && best == NULL; round++) {
		add_samples(pool, ks, rule);
		best = best_of(pool, ks, rule, key);
	}
	return best;
}

const struct entry *
evict_choose(struct evict_pool *pool, struct keyspace *ks, const struct evict_rule *rule,
	     struct key *key)
{
	if (!evict_is_possible(ks, rule->policy))
		return NULL;
	const struct entry *e = is_random(rule->policy) ? choose_any(ks, rule, kind_of(rule), key)
							: choose_by_score(pool, ks, rule, key);
	if (e == NULL && rule->urgent && is_volatile(rule->policy))
		return choose_any(ks, rule, SAMPLE_EXPIRING_THOROUGH, key);
	return e;
}

bool
evict_is_possible(const struct keyspace *ks, enum evict_policy policy)
{
	return policy != EVICT_NOTHING && keyspace_has_keys(ks, is_volatile(policy));
}
