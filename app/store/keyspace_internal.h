/* app/store/keyspace_internal.h - buckets and tables, shared by the keyspace*.c files. The top of
 * keyspace.c has a drawing. */
#pragma once
#include <string.h>
#define XXH_INLINE_ALL /* keys are so short that a call would cost as much as the hash */
#include <xxhash.h>

#include "app/store/field_times.h"
#include "app/store/keyspace.h"
#include "app/store/slot_tally.h"

#define BUCKET_ENTRIES 7u
#define ARRAY_MAX      1024u /* buckets per segment, the first array included */

enum { BUCKET_CHAINED = BUCKET_ENTRIES + 1 };

struct bucket {
	uint8_t tags[BUCKET_ENTRIES]; /* tags and count are read as one word */
	uint8_t count;                /* 0..7, or BUCKET_CHAINED: six entries and a chain */
	void *at[BUCKET_ENTRIES];
};
_Static_assert(sizeof(struct bucket) == 64, "one cache line");

struct table {
	uint32_t count;
	uint32_t split;
	struct bucket *first;     /* buckets [0, min(capacity, ARRAY_MAX)) */
	struct bucket **segments; /* beyond: segments[i] holds [(i + 1) * ARRAY_MAX, ...) */
	uint32_t capacity;
	uint8_t level;
};
_Static_assert(sizeof(struct table) == 32, "two to a cache line, none across");

struct guard;          /* keyspace_guard.c */
struct flushed_tables; /* keyspace_flush.c */

struct keyspace {
	struct table tables[SLOT_COUNT]; /* first: as aligned as the allocation is */
	struct allocator *allocator;
	uint64_t seed;
	uint64_t count, expires;
	uint64_t timed_hashes;     /* entries that are ENTRY_HAS_TIMED_FIELDS */
	uint64_t extended_streams; /* entries that are ENTRY_IS_EXTENDED_STREAM */
	uint32_t visit_bucket;     /* the next one of the slot that expiry.visited names */
	const struct access *access;
	struct keyspace_counters counters;
	struct lazyfree lazyfree;
	const struct keyspace_watch *watch;
	bool keep_expired;
	bool listening;                 /* watch->changed hears of every change */
	struct guard *guard;            /* NULL: nothing is guarded */
	struct flushed_tables *flushed; /* tables that were flushed, and are still to be released */
	unsigned __int128 expire_sum;   /* of the times of all keys that have one, ms */
	struct slot_expiry expiry;
	struct slot_tally all, expiring; /* count and expires, by slots */
	uint32_t expires_in[SLOT_COUNT];
};

/* Where an entry is: a place in a bucket, and the bucket whose chain leads there. */
struct place {
	struct bucket *bucket, *parent;
	unsigned index;
};

static inline uint64_t
hash_of(const struct keyspace *ks, const struct entry *e)
{
	return XXH3_64bits_withSeed(entry_key_at(e), e->key_len, ks->seed);
}

static inline uint8_t
tag_of(uint64_t hash)
{
	return (uint8_t)(hash >> 56);
}

static inline uint32_t
used_buckets(const struct table *t)
{
	return t->first == NULL ? 0 : (1u << t->level) + t->split;
}

static inline struct bucket *
bucket_at(const struct table *t, uint32_t index)
{
	if (index < ARRAY_MAX)
		return &t->first[index];
	return &t->segments[index / ARRAY_MAX - 1][index % ARRAY_MAX];
}

static inline uint32_t
bucket_index(const struct table *t, uint64_t hash)
{
	uint32_t index = (uint32_t)hash & ((1u << t->level) - 1);
	uint32_t after_split = (uint32_t)hash & ((2u << t->level) - 1);
	return index < t->split ? after_split : index; /* no branch: nothing predicts it */
}

static inline unsigned
entries_in(const struct bucket *b)
{
	return b->count == BUCKET_CHAINED ? BUCKET_ENTRIES - 1 : b->count;
}

/* Returns 0x80 in the byte of each place with this tag. All tags are compared at once, so no branch
 * depends on the number of entries. A borrow may wrongly mark the byte after a match, which is
 * harmless because keys are compared anyway. */
static inline uint64_t
places_of_tag(const struct bucket *b, uint8_t tag)
{
	uint64_t word;
	memcpy(&word, b->tags, sizeof(word));
	if (__BYTE_ORDER__ == __ORDER_BIG_ENDIAN__)
		word = __builtin_bswap64(word);
	word ^= tag * UINT64_C(0x0101010101010101);
	uint64_t zero =
		(word - UINT64_C(0x0101010101010101)) & ~word & UINT64_C(0x8080808080808080);
	return zero & ((UINT64_C(1) << 8 * entries_in(b)) - 1);
}

static inline unsigned
first_place(uint64_t places)
{
	return (unsigned)__builtin_ctzll(places) / 8;
}

static inline struct bucket *
next_in_chain(const struct bucket *b)
{
	return b->count == BUCKET_CHAINED ? b->at[BUCKET_ENTRIES - 1] : NULL;
}

/* Reports a change of the key to watch->changed, if keyspace_listen() is on. */
static inline void
report_change(struct keyspace *ks, struct span name, uint64_t hash)
{
	if (__builtin_expect(ks->listening, 0))
		ks->watch->changed(ks->watch->owner, name, hash);
}

/* The value is not stored in the entry itself. */
#define ENTRY_OUTSIDE (ENTRY_HAS_BLOB | ENTRY_HAS_COLLECTION)

static inline size_t
entry_size(uint32_t key_len, size_t value_len, unsigned flags)
{
	return sizeof(struct entry) + (flags & ENTRY_HAS_EXPIRE ? 8 : 0) + key_len +
	       (flags & ENTRY_OUTSIDE ? sizeof(void *) : value_len);
}

static inline size_t
entry_size_of(const struct entry *e)
{
	return entry_size(e->key_len, e->value_len, e->flags);
}

/* Sets the pointer to the entry's blob or collection. */
static inline void
set_outside(struct entry *e, const void *value)
{
	memcpy((uint8_t *)(uintptr_t)entry_key_at(e) + e->key_len, &value, sizeof(value));
}

/* Frees an entry that is in no bucket any more, with its value. */
void entry_free(struct keyspace *ks, struct entry *e);
/* Frees a table's buckets, which hold nothing any more. */
void table_release(struct keyspace *ks, struct table *t);

/* Takes the key with this hash for the snapshot (K5). While something is guarded, call it before an
 * entry changes or is added. */
void guard_end_key(struct keyspace *ks, uint16_t slot, uint64_t hash);
/* Takes all pieces of a slot. Only after that may its table be replaced by a smaller one. */
void guard_end_slot(struct keyspace *ks, uint16_t slot);
/* guard_move() records that a flush has moved the guarded tables. guard_needs() returns whether the
 * snapshot still reads these tables. */
void guard_move(struct keyspace *ks, const struct table *tables);
bool guard_needs(const struct keyspace *ks, const struct table *tables);

/* Every function that sets, alters or deletes an entry begins with this (K5). */
void about_to_change(struct keyspace *ks, const struct key *key);
/* Deletes an expired entry at its place. */
void delete_expired(struct keyspace *ks, uint16_t slot, struct entry *e, const struct place *place);
void delete_at(struct keyspace *ks, uint16_t slot, struct entry *e, const struct place *place);

/* Call this when an entry with an expiry is added, or an entry gets one. */
static inline void
count_expiry(struct keyspace *ks, uint32_t slot, uint64_t at_ms)
{
	ks->expires++;
	ks->expire_sum += at_ms;
	slot_expiry_note(&ks->expiry, slot, at_ms);
	ks->expires_in[slot]++;
	slot_tally_add(&ks->expiring, slot, 1);
}

/* Call this when an entry loses its expiry; it may have none. */
static inline void
uncount_expiry(struct keyspace *ks, uint32_t slot, const struct entry *e)
{
	if ((e->flags & ENTRY_HAS_EXPIRE) == 0)
		return;
	ks->expires--;
	ks->expire_sum -= entry_expire_ms(e);
	ks->expires_in[slot]--;
	slot_tally_add(&ks->expiring, slot, -1);
}

/* Call this when an entry is removed. */
static inline void
uncount_entry(struct keyspace *ks, uint32_t slot, const struct entry *e)
{
	uncount_expiry(ks, slot, e);
	ks->timed_hashes -= (e->flags & ENTRY_HAS_TIMED_FIELDS) != 0;
	ks->extended_streams -= (e->flags & ENTRY_IS_EXTENDED_STREAM) != 0;
}
