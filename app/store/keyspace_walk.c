/* app/store/keyspace_walk.c - visits entries by cursor, by slot or at random, and checks the
 * invariants. */
#include "app/store/keyspace_internal.h"

#include "proto/base/assert.h"
#include "proto/base/crc16.h"

/* Random slots or buckets that are tried before they are walked in order. One of fifteen lcores in
 * a cluster of three has one slot in 45. */
#define DRAWS_MAX 256u

static uint32_t
reverse(uint32_t v)
{
	v = (v >> 1 & 0x55555555u) | (v & 0x55555555u) << 1;
	v = (v >> 2 & 0x33333333u) | (v & 0x33333333u) << 2;
	v = (v >> 4 & 0x0f0f0f0fu) | (v & 0x0f0f0f0fu) << 4;
	return __builtin_bswap32(v);
}

/* Returns the next bucket pattern after v; 0: all buckets of the table were visited. */
static uint32_t
next_pattern(const struct table *t, uint32_t v)
{
	uint32_t mask = (1u << t->level) - 1;
	if ((v & mask) < t->split)
		mask = (2u << t->level) - 1;
	return reverse(reverse(v | ~mask) + 1);
}

/* Cursor: pattern << 14 | slot. */
uint64_t
keyspace_scan(const struct keyspace *ks, uint64_t cursor,
	      void (*visit)(void *owner, const struct entry *entry), void *owner)
{
	uint32_t slot = (uint32_t)(cursor % SLOT_COUNT), v = (uint32_t)(cursor / SLOT_COUNT);
	while (slot < SLOT_COUNT && ks->tables[slot].count == 0) {
		slot++;
		v = 0;
	}
	if (slot == SLOT_COUNT)
		return 0;
	const struct table *t = &ks->tables[slot];
	for (const struct bucket *b = bucket_at(t, bucket_index(t, v)); b != NULL;
	     b = next_in_chain(b))
		for (unsigned i = 0; i < entries_in(b); i++)
			visit(owner, b->at[i]);
	v = next_pattern(t, v);
	if (v == 0)
		slot++;
	while (v == 0 && slot < SLOT_COUNT && ks->tables[slot].count == 0)
		slot++;
	return slot == SLOT_COUNT ? 0 : (uint64_t)v * SLOT_COUNT + slot;
}

uint32_t
keyspace_slot_count(const struct keyspace *ks, uint16_t slot)
{
	return ks->tables[slot].count;
}

void
keyspace_slot_visit(const struct keyspace *ks, uint16_t slot,
		    void (*visit)(void *owner, const struct entry *entry), void *owner)
{
	const struct table *t = &ks->tables[slot];
	for (uint32_t i = 0; t->first != NULL && i < used_buckets(t); i++)
		for (const struct bucket *b = bucket_at(t, i); b != NULL; b = next_in_chain(b))
			for (unsigned k = 0; k < entries_in(b); k++)
				visit(owner, b->at[k]);
}

/* Returns a random entry of a bucket or its overflow buckets, or NULL if there is none. */
static const struct entry *
random_in_chain(const struct bucket *first, struct prng *prng)
{
	uint64_t count = 0;
	for (const struct bucket *b = first; b != NULL; b = next_in_chain(b))
		count += entries_in(b);
	if (count == 0)
		return NULL;
	uint64_t nth = prng_below(prng, count);
	const struct bucket *b = first;
	for (; nth >= entries_in(b); b = next_in_chain(b))
		nth -= entries_in(b);
	return b->at[nth];
}

/* Returns a slot that has keys. A node of a cluster has long ranges without any, so taking the next
 * one after an empty slot would mostly give the first of a range. */
static uint32_t
random_slot(const struct keyspace *ks, struct prng *prng)
{
	uint32_t slot;
	for (unsigned i = 0; i < DRAWS_MAX; i++) {
		slot = (uint32_t)prng_below(prng, SLOT_COUNT);
		if (ks->tables[slot].count > 0)
			return slot;
	}
	uint64_t nth = prng_below(prng, ks->count);
	for (slot = 0; nth >= ks->tables[slot].count; slot++)
		nth -= ks->tables[slot].count;
	return slot;
}

const struct entry *
keyspace_random(const struct keyspace *ks, struct prng *prng)
{
	if (ks->count == 0)
		return NULL;
	const struct table *t = &ks->tables[random_slot(ks, prng)];
	const struct entry *e = NULL;
	for (uint32_t draws = 0, i = 0; e == NULL; draws++) {
		i = draws < DRAWS_MAX ? (uint32_t)prng_below(prng, used_buckets(t))
				      : (i + 1) % used_buckets(t);
		e = random_in_chain(bucket_at(t, i), prng);
	}
	return e;
}

static const struct entry *
live_in_chain(const struct bucket *b, uint64_t now_ms)
{
	for (; b != NULL; b = next_in_chain(b))
		for (unsigned i = 0; i < entries_in(b); i++)
			if (!entry_has_expired(b->at[i], now_ms))
				return b->at[i];
	return NULL;
}

const struct entry *
keyspace_any_live(const struct keyspace *ks, struct prng *prng, uint64_t now_ms)
{
	if (ks->count == 0)
		return NULL;
	const struct entry *e = NULL;
	uint32_t first_slot = random_slot(ks, prng), first_bucket = (uint32_t)prng_next(prng);
	for (uint32_t n = 0; n < SLOT_COUNT && e == NULL; n++) {
		const struct table *t = &ks->tables[(first_slot + n) % SLOT_COUNT];
		uint32_t buckets = t->count > 0 ? used_buckets(t) : 0;
		for (uint32_t i = 0; i < buckets && e == NULL; i++)
			e = live_in_chain(bucket_at(t, (first_bucket % buckets + i) % buckets),
					  now_ms);
	}
	return e;
}

static void
sample_next_slot(struct keyspace *ks)
{
	uint32_t slot = ks->sample_slot;
	if (ks->sample_whole && !ks->sample_found)
		slot_expiry_clear_slot(&ks->expiry, slot);
	ks->sample_slot = (slot + 1) % SLOT_COUNT;
	ks->sample_bucket = 0;
	ks->sample_whole = true;
	ks->sample_found = false;
}

unsigned
keyspace_sample(struct keyspace *ks, unsigned want, bool expiring,
		void (*visit)(void *owner, const struct entry *entry), void *owner)
{
	const unsigned timed = ENTRY_HAS_EXPIRE | ENTRY_HAS_TIMED_FIELDS;
	unsigned seen = 0;
	if ((expiring ? ks->expires : ks->count) == 0)
		return 0;
	for (uint32_t slots = 0; seen < want && slots <= SLOT_COUNT;) {
		const struct table *t = &ks->tables[ks->sample_slot];
		if (t->count == 0 || ks->sample_bucket >= used_buckets(t) ||
		    (expiring && !slot_expiry_has_times(&ks->expiry, ks->sample_slot))) {
			sample_next_slot(ks);
			slots++;
			continue;
		}
		ks->sample_whole = ks->sample_whole && expiring;
		for (const struct bucket *b = bucket_at(t, ks->sample_bucket++); b != NULL;
		     b = next_in_chain(b))
			for (unsigned i = 0; i < entries_in(b); i++) {
				const struct entry *e = b->at[i];
				ks->sample_found |= (e->flags & timed) != 0;
				if (expiring && (e->flags & ENTRY_HAS_EXPIRE) == 0)
					continue;
				visit(owner, e);
				seen++;
			}
	}
	return seen;
}

void
keyspace_check(const struct keyspace *ks)
{
	const struct slot_expiry *x = &ks->expiry;
	uint64_t count = 0, expires = 0, timed = 0;
	unsigned __int128 expire_sum = 0;
	for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
		const struct table *t = &ks->tables[slot];
		uint32_t here = 0;
		for (uint32_t i = 0; i < used_buckets(t); i++)
			for (const struct bucket *b = bucket_at(t, i); b != NULL;
			     b = next_in_chain(b))
				for (unsigned k = 0; k < entries_in(b); k++) {
					const struct entry *e = b->at[k];
					uint64_t hash = hash_of(ks, e);
					ASSERT(bucket_index(t, hash) == i);
					ASSERT(b->tags[k] == tag_of(hash));
					ASSERT(key_slot(entry_key_at(e), e->key_len) == slot);
					ASSERT((e->type == VALUE_STRING) ==
					       (entry_collection(e) == NULL));
					expires += (e->flags & ENTRY_HAS_EXPIRE) != 0;
					expire_sum += entry_expire_ms(e);
					ASSERT((e->flags & ENTRY_HAS_EXPIRE) == 0 ||
					       x->due_ms[slot] <= entry_expire_ms(e));
					timed += (e->flags & ENTRY_HAS_TIMED_FIELDS) != 0;
					ASSERT(!hash_has_times(entry_collection(e)) ||
					       ((e->flags & ENTRY_HAS_TIMED_FIELDS) != 0 &&
						x->due_ms[slot] <=
							field_times_first(entry_collection(e))));
					here++;
				}
		ASSERT(here == t->count);
		count += here;
	}
	ASSERT(timed == ks->timed_hashes);
	ASSERT(count == ks->count && expires == ks->expires && expire_sum == ks->expire_sum);
}
