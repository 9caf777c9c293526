/* app/store/keyspace_prefetch.c - a group's keys are prefetched together, level by level, so that
 * the group waits for memory once per level and not once per key.
 *
 * One key in ten is in an overflow bucket and takes another step: linear hashing leaves buckets
 * with twice the load until it is their turn to be split.
 */
#include "app/store/keyspace_internal.h"

#include "proto/base/compiler.h"
#include "proto/base/prefetch.h"

#define TABLE_SHARE        16u   /* bytes that a key costs beside its entry, about */
#define VALUE_PREFETCH_MAX 1152u /* of an entry; the hardware prefetcher does the rest */

struct wanted {
	const struct bucket *bucket; /* prefetched, not read yet */
	uint8_t tag;
};

void
keyspace_prefetch_table(const struct keyspace *ks, const struct key *key)
{
	__builtin_prefetch(&ks->tables[key->slot]);
}

void
keyspace_prefetch_bucket(const struct keyspace *ks, const struct key *key)
{
	const struct table *t = &ks->tables[key->slot];
	if (t->count > 0)
		__builtin_prefetch(bucket_at(t, bucket_index(t, key->hash)));
}

/*
 * Prefetches the entries whose tags match. Keys with no match but a chained bucket move to the
 * front of wanted, with that bucket. Returns their number.
 */
static ALWAYS_INLINE size_t
read_buckets(struct wanted *wanted, size_t count, const struct entry **entries, size_t *found)
{
	size_t left = 0;
	for (size_t i = 0; i < count; i++) {
		const struct bucket *b = wanted[i].bucket;
		uint64_t places = places_of_tag(b, wanted[i].tag);
		if (places != 0) {
			const uint8_t *e = b->at[first_place(places)];
			__builtin_prefetch(e);
			__builtin_prefetch(e + CACHE_LINE);
			entries[(*found)++] = (const struct entry *)e;
		} else if ((b = next_in_chain(b)) != NULL) {
			__builtin_prefetch(b);
			wanted[left++] = (struct wanted){b, wanted[i].tag};
		}
	}
	return left;
}

/* Prefetches the rest of an entry that is longer than two cache lines. */
static void
prefetch_value(const struct entry *e)
{
	const uint8_t *at = (const uint8_t *)e;
	size_t size = sizeof(*e) + e->key_len + e->value_len;
	for (size_t line = 2 * CACHE_LINE; line < size && line < VALUE_PREFETCH_MAX;
	     line += CACHE_LINE)
		__builtin_prefetch(at + line);
}

/* Key i is in spaces[i * step]. */
static ALWAYS_INLINE void
prefetch_group(const struct keyspace *const *spaces, size_t step, const struct key *const *keys,
	       size_t count)
{
	const struct keyspace *ks = spaces[0];
	struct wanted wanted[KEY_GROUP_MAX];
	const struct entry *entries[KEY_GROUP_MAX];
	size_t left = 0, found = 0;
	for (size_t i = 0; i < count; i++) {
		const struct table *t = &spaces[i * step]->tables[keys[i]->slot];
		if (t->count == 0)
			continue;
		const struct bucket *b = bucket_at(t, bucket_index(t, keys[i]->hash));
		__builtin_prefetch(b);
		wanted[left++] = (struct wanted){b, tag_of(keys[i]->hash)};
	}
	while (left > 0)
		left = read_buckets(wanted, left, entries, &found);
	/* If entries are short on average, reading their lengths would only stall. */
	if (ks->allocator->used <= ks->count * (2 * CACHE_LINE + TABLE_SHARE))
		return;
	for (size_t i = 0; i < found; i++)
		prefetch_value(entries[i]);
}

void
keyspace_prefetch(const struct keyspace *ks, const struct key *const *keys, size_t count)
{
	prefetch_group(&ks, 0, keys, count);
}

void
keyspace_prefetch_across(const struct keyspace *const *spaces, const struct key *const *keys,
			 size_t count)
{
	prefetch_group(spaces, 1, keys, count);
}
