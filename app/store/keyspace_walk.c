/* app/store/keyspace_walk.c - visits entries by cursor, by slot or at random, and checks the
 * invariants. */
#include "app/store/keyspace_internal.h"

#include "proto/base/assert.h"
#include "proto/base/crc16.h"

/* Random buckets that are tried before a table is walked in order. */
#define DRAWS_MAX 64u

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
random_in_chain(const struct bucket *b, bool expiring, struct prng *prng)
{
	const struct entry *chosen = NULL;
	uint64_t seen = 0;
	for (; b != NULL; b = next_in_chain(b))
		for (unsigned i = 0; i < entries_in(b); i++) {
			const struct entry *e = b->at[i];
			if ((!expiring || (e->flags & ENTRY_HAS_EXPIRE)) &&
			    prng_below(prng, ++seen) == 0)
				chosen = e;
		}
	return chosen;
}

static uint32_t
keys_in(const struct keyspace *ks, uint32_t slot, bool expiring)
{
	return expiring ? ks->expires_in[slot] : ks->tables[slot].count;
}

/* Returns the slot of a random key, or of a random one that expires. There must be one. */
static uint32_t
random_slot(const struct keyspace *ks, bool expiring, struct prng *prng)
{
	uint64_t nth = prng_below(prng, expiring ? ks->expires : ks->count);
	uint32_t slot = slot_tally_find(expiring ? &ks->expiring : &ks->all, &nth);
	for (; nth >= keys_in(ks, slot, expiring); slot++)
		nth -= keys_in(ks, slot, expiring);
	return slot;
}

const struct entry *
keyspace_sample(const struct keyspace *ks, bool expiring, struct prng *prng)
{
	if ((expiring ? ks->expires : ks->count) == 0)
		return NULL;
	const struct table *t = &ks->tables[random_slot(ks, expiring, prng)];
	const struct entry *e = NULL;
	for (uint32_t draws = 0, i = 0; e == NULL; draws++) {
		i = draws < DRAWS_MAX ? (uint32_t)prng_below(prng, used_buckets(t))
				      : (i + 1) % used_buckets(t);
		e = random_in_chain(bucket_at(t, i), expiring, prng);
	}
	return e;
}

const struct entry *
keyspace_random(const struct keyspace *ks, struct prng *prng)
{
	return keyspace_sample(ks, false, prng);
}

const struct entry *
keyspace_find_hash(const struct keyspace *ks, uint16_t slot, uint64_t hash)
{
	const struct table *t = &ks->tables[slot];
	if (t->count == 0)
		return NULL;
	for (const struct bucket *b = bucket_at(t, bucket_index(t, hash)); b != NULL;
	     b = next_in_chain(b))
		for (uint64_t left = places_of_tag(b, tag_of(hash)); left != 0; left &= left - 1)
			if (hash_of(ks, b->at[first_place(left)]) == hash)
				return b->at[first_place(left)];
	return NULL;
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
	uint32_t first_slot = random_slot(ks, false, prng),
		 first_bucket = (uint32_t)prng_next(prng);
	for (uint32_t n = 0; n < SLOT_COUNT && e == NULL; n++) {
		const struct table *t = &ks->tables[(first_slot + n) % SLOT_COUNT];
		uint32_t buckets = t->count > 0 ? used_buckets(t) : 0;
		for (uint32_t i = 0; i < buckets && e == NULL; i++)
			e = live_in_chain(bucket_at(t, (first_bucket % buckets + i) % buckets),
					  now_ms);
	}
	return e;
}

/* Checks that the tally leads to the last key of a slot, given how many keys there are up to it. */
static void
check_tally(const struct slot_tally *t, uint32_t slot, uint64_t keys)
{
	uint64_t nth = keys - 1;
	ASSERT(slot_tally_find(t, &nth) == slot - slot % TALLY_SLOTS);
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
		uint64_t expires_before = expires;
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
		ASSERT(expires - expires_before == ks->expires_in[slot]);
		count += here;
		if (here > 0)
			check_tally(&ks->all, slot, count);
		if (expires > expires_before)
			check_tally(&ks->expiring, slot, expires);
	}
	ASSERT(timed == ks->timed_hashes);
	ASSERT(count == ks->count && expires == ks->expires && expire_sum == ks->expire_sum);
}
