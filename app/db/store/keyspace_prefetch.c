/* app/db/store/keyspace_prefetch.c - a group's keys are prefetched together, level by level, so
 * that the group waits for memory once per level and not once per key.
 *
 * One key in ten is in an overflow bucket and takes another step: linear hashing leaves buckets
 * with twice the load until it is their turn to be split.
 *
 * This is the only code that reads tables without their locks, so another lcore may split or free
 * a bucket meanwhile. A pointer is followed only if the table's version is unchanged after the
 * pointer was read. It then leads to memory that was a bucket or an entry, which can still be read
 * because allocators never unmap (app/sys/memory/arena.h). What is read there is only a hint until
 * the version has been checked again.
 */
#include "app/db/store/keyspace_internal.h"

#include "proto/base/compiler.h"

#define TABLE_SHARE        16u   /* bytes that a key costs beside its entry, about */
#define VALUE_PREFETCH_MAX 1152u /* of an entry; the hardware prefetcher does the rest */

#define ROOT_PREFETCH     256u /* bytes of a collection's first node */
#define COLLECTION_GROUPS 64u  /* after so many without a collection, only 1 in 256 is searched */
#define PAGE_MIN          4096u

/* The sanitizers would report these reads. gcc does not inline other functions into such code, so
 * it calls none that reads a table. */
#define UNLOCKED __attribute__((no_sanitize("address", "thread")))

struct wanted {
	const struct bucket *bucket; /* prefetched, not read yet */
	const struct table *table;
	uint32_t version;
	uint8_t tag;
	bool writes;
};

ALWAYS_INLINE void
keyspace_prefetch_table(struct keyspace *ks, uint16_t slot)
{
	if (!ks->needs_locks) {
		prefetch_line(&ks->database->tables[slot]);
	} else if (slot !=
		   ks->prefetched_slot) { /* a hot slot is not taken from its holder again */
		prefetch_line_to_write(lock_of(ks, slot));
		ks->prefetched_slot = slot;
	}
}

static ALWAYS_INLINE UNLOCKED uint32_t
version_of(const struct table *t)
{
	return atomic_load_explicit(&t->state, memory_order_acquire) & ~(STATE_CHANGING - 1);
}

/* Returns whether what has been read since the version was taken is still true. */
static ALWAYS_INLINE UNLOCKED bool
is_current(const struct wanted *w, bool shared)
{
	if (!shared)
		return true;
	VERSION_FENCE(memory_order_acquire);
	return version_of(w->table) == w->version;
}

/* Finds the key's bucket. Returns false if there is none, or the table is changing. */
static ALWAYS_INLINE UNLOCKED bool
find_bucket(const struct keyspace *ks, const struct key *key, struct wanted *w, bool shared)
{
	const struct table *t = &ks->database->tables[key->slot];
	if (shared) {
		w->table = t;
		w->version = version_of(t);
	}
	w->tag = tag_of(key->hash);
	const struct table seen = {.split = t->split, .level = t->level};
	const struct bucket *first = t->first;
	const struct segment *segments = t->segments;
	if (t->count == 0 || (shared && (w->version & STATE_CHANGING) != 0) ||
	    !is_current(w, shared))
		return false;
	uint32_t index = bucket_index(&seen, key->hash);
	if (index < ARRAY_MAX) {
		w->bucket = &first[index];
		return true;
	}
	uintptr_t segment = (uintptr_t)segments[index / ARRAY_MAX - 1].buckets;
	w->bucket = (const struct bucket *)(segment + index % ARRAY_MAX * sizeof(struct bucket));
	return is_current(w, shared);
}

UNLOCKED void
keyspace_prefetch_bucket(const struct keyspace *ks, const struct key *key)
{
	struct wanted w = {0};
	if (find_bucket(ks, key, &w, ks->needs_locks))
		prefetch_line(w.bucket);
}

static ALWAYS_INLINE void
prefetch_entry(const uint8_t *e, bool writes)
{
	if (writes) {
		prefetch_line_to_write(e);
		prefetch_line_to_write(e + CACHE_LINE);
	} else {
		prefetch_line(e);
		prefetch_line(e + CACHE_LINE);
	}
}

/*
 * Prefetches the entries whose tags match. Keys with no match but a chained bucket move to the
 * front of wanted, with that bucket. Returns their number.
 */
static ALWAYS_INLINE UNLOCKED size_t
read_buckets(struct wanted *wanted, size_t count, const struct entry **entries, size_t *found,
	     bool shared)
{
	size_t left = 0;
	for (size_t i = 0; i < count; i++) {
		const struct wanted *w = &wanted[i];
		struct bucket head; /* only its tags and count */
		__builtin_memcpy(&head, w->bucket, offsetof(struct bucket, at));
		if (!is_current(w, shared))
			continue;
		uint64_t places = places_of_tag(&head, w->tag);
		if (places == 0 && head.count != BUCKET_CHAINED)
			continue;
		const void *next = link_target(
			w->bucket->at[places != 0 ? first_place(places) : BUCKET_ENTRIES - 1]);
		if (!is_current(w, shared))
			continue;
		/* For about 1 key in 80, the first match is another key with the same tag. */
		if (__builtin_expect((places & (places - 1)) != 0, false))
			prefetch_entry(
				link_target(w->bucket->at[first_place(places & (places - 1))]),
				false);
		if (places != 0) {
			prefetch_entry(next, shared && w->writes);
			entries[(*found)++] = next;
		} else {
			prefetch_line(next);
			wanted[left] = *w;
			wanted[left++].bucket = next;
		}
	}
	return left;
}

/* Prefetches the rest of an entry that is longer than two cache lines. */
static ALWAYS_INLINE UNLOCKED void
prefetch_value(const struct entry *e)
{
	const uint8_t *at = (const uint8_t *)e;
	size_t size = sizeof(*e) + e->short_key_len + e->value_len;
	for (size_t line = 2 * CACHE_LINE; line < size && line < VALUE_PREFETCH_MAX;
	     line += CACHE_LINE)
		prefetch_line(at + line);
}

/* Returns NULL if the entry has none, or a long key. With several lcores the entry may have been
 * freed, so nothing is read beyond its page, and the result may be any address. */
static ALWAYS_INLINE UNLOCKED const struct collection *
collection_in(const struct entry *e, bool shared)
{
	const struct collection *c = NULL;
	uint8_t flags = e->flags;
	if ((flags & (ENTRY_HAS_COLLECTION | ENTRY_HAS_LONG_KEY)) != ENTRY_HAS_COLLECTION)
		return NULL;
	size_t at = sizeof(*e) + (flags & ENTRY_HAS_EXPIRE) + e->short_key_len;
	if (!shared || (uintptr_t)e % PAGE_MIN + at + sizeof(c) <= PAGE_MIN)
		__builtin_memcpy(&c, (const uint8_t *)e + at, sizeof(c));
	return c;
}

static ALWAYS_INLINE void
prefetch_root(const struct tree_node *root)
{
	for (size_t line = 0; root != NULL && line < ROOT_PREFETCH; line += CACHE_LINE)
		prefetch_line((const uint8_t *)root + line);
}

/* Prefetches the headers of collections, and then their roots. No version tells whether another
 * lcore has freed a header, so with several lcores it is not read. Returns how many are
 * known to be large. */
static ALWAYS_INLINE UNLOCKED size_t
prefetch_collections(struct keyspace *ks, const struct entry *const *entries, size_t count,
		     bool shared)
{
	const struct collection *collections[KEY_GROUP_MAX];
	size_t found = 0, large = 0;
	for (size_t i = 0; i < count; i++) {
		collections[found] = collection_in(entries[i], shared);
		if (collections[found] != NULL)
			prefetch_line(collections[found++]);
	}
	for (size_t i = 0; i < found && !shared; i++) {
		const struct collection *c = collections[i];
		const struct tree *t = c->type == VALUE_ZSET ? &c->scores : &c->items;
		prefetch_root(t->root);
		large += t->count >= TREE_UNCACHED_MIN;
	}
	if (found > 0)
		ks->collection_groups = COLLECTION_GROUPS;
	return large;
}

static ALWAYS_INLINE UNLOCKED size_t
prefetch_group(struct keyspace *ks, const struct key *const *keys, size_t count, uint32_t writes,
	       bool shared)
{
	struct wanted wanted[KEY_GROUP_MAX];
	const struct entry *entries[KEY_GROUP_MAX];
	size_t left = 0, found = 0;
	for (size_t i = 0; i < count; i++) {
		if (!find_bucket(ks, keys[i], &wanted[left], shared))
			continue;
		prefetch_line(wanted[left].bucket);
		if (shared)
			wanted[left].writes = (writes >> i & 1) != 0;
		left++;
	}
	while (left > 0) {
		if (shared)
			keyspace_interleave(ks, BETWEEN_PREFETCHES);
		left = read_buckets(wanted, left, entries, &found, shared);
	}
	for (size_t i = 0; i < found && ks->long_entries; i++)
		prefetch_value(entries[i]);
	if (ks->collection_groups == 0)
		return 0;
	ks->collection_groups--;
	return prefetch_collections(ks, entries, found, shared);
}

/* A write that adds a key with a TTL updates four arrays, each with a place for every slot. */
static NOINLINE void
prefetch_slot_figures(const struct keyspace *ks, const struct key *const *keys, size_t count,
		      uint32_t writes)
{
	for (writes &= (UINT32_C(1) << count) - 1; writes != 0; writes &= writes - 1) {
		uint16_t slot = keys[__builtin_ctz(writes)]->slot;
		prefetch_line(&ks->shared->expiry.due_ms[slot]);
		prefetch_line(&ks->database->expires_in[slot]);
		prefetch_line(&ks->database->expiring.weights[slot]);
		prefetch_line(&ks->database->all.weights[slot]);
	}
}

UNLOCKED size_t
keyspace_prefetch(struct keyspace *ks, const struct key *const *keys, size_t count, uint32_t writes)
{
	/* If entries are short strings, reading their headers would only stall. */
	if (ks->prefetches++ == 0) {
		ks->long_entries =
			keyspace_used(ks) > keyspace_count(ks) * (2 * CACHE_LINE + TABLE_SHARE);
		ks->collection_groups |= 1;
	}
	size_t large = ks->needs_locks ? prefetch_group(ks, keys, count, writes, true)
				       : prefetch_group(ks, keys, count, 0, false);
	if (writes != 0 && ks->figures->sums.expires != 0)
		prefetch_slot_figures(ks, keys, count, writes);
	return large;
}

/* ---- for a snapshot, and for active expiry ---- */

#define ROOT_READ     384u /* bytes at each end of a collection's first node */
#define PIECE_BUCKETS 4u   /* at most, unless the table has grown since the cut */
#define ENTRIES_AHEAD ((size_t)PIECES_AHEAD * PIECE_BUCKETS * BUCKET_ENTRIES)

/* Prefetches the piece's buckets, and returns their number. */
static ALWAYS_INLINE UNLOCKED size_t
find_buckets(const struct keyspace *ks, const struct piece *piece, struct wanted *wanted)
{
	const struct table *t = &ks->database->tables[piece->slot];
	struct key key = {.slot = piece->slot, .hash = piece->first};
	size_t count = 0;
	for (; count < PIECE_BUCKETS && key.hash < (1u << t->level) + t->split &&
	       find_bucket(ks, &key, &wanted[count], true);
	     key.hash += piece->step)
		prefetch_line(wanted[count++].bucket);
	return count;
}

/* Of so many prefetches in a row the processor would drop most, but it overlaps these loads. The
 * first texts of a leaf are at its end. */
static void
read_root(const struct collection *c)
{
	const struct tree_node *root = c->type == VALUE_ZSET ? c->scores.root : c->items.root;
	for (size_t at = 0; root != NULL && at < root->size && at < ROOT_READ; at += CACHE_LINE) {
		const _Atomic uint8_t *bytes = (const _Atomic uint8_t *)root;
		(void)atomic_load_explicit(bytes + at, memory_order_relaxed);
		(void)atomic_load_explicit(bytes + root->size - 1 - at, memory_order_relaxed);
	}
}

/* Prefetches the entries that may be due. Overflow buckets move to the front of wanted, and their
 * number is returned. */
static ALWAYS_INLINE UNLOCKED size_t
read_whole_buckets(const struct keyspace *ks, struct wanted *wanted, size_t count, uint64_t due_ms,
		   const struct entry **entries, size_t *found)
{
	size_t left = 0;
	for (size_t i = 0; i < count && *found + BUCKET_ENTRIES <= ENTRIES_AHEAD; i++) {
		struct bucket b;
		__builtin_memcpy(&b, wanted[i].bucket, sizeof(b));
		if (!is_current(&wanted[i], true))
			continue;
		uint32_t slot = (uint32_t)(wanted[i].table - ks->database->tables);
		uint64_t from_ms = slot_expiry_of_slot(&ks->shared->expiry, slot);
		for (unsigned k = 0; k < entries_in(&b) && k < BUCKET_ENTRIES; k++) {
			if (link_due_ms(b.at[k], from_ms) > due_ms)
				continue;
			entries[(*found)++] = link_target(b.at[k]);
			prefetch_entry(link_target(b.at[k]), false);
		}
		if (next_in_chain(&b) == NULL)
			continue;
		wanted[left] = wanted[i];
		wanted[left].bucket = next_in_chain(&b);
		prefetch_line(wanted[left++].bucket);
	}
	return left;
}

UNLOCKED void
pieces_prefetch(const struct keyspace *ks, const struct piece *pieces, size_t count,
		uint64_t due_ms)
{
	struct wanted wanted[PIECES_AHEAD * PIECE_BUCKETS];
	const struct entry *entries[ENTRIES_AHEAD];
	const struct collection *collections[ENTRIES_AHEAD];
	size_t buckets = 0, found = 0, headers = 0;
	for (size_t i = 0; i < count; i++)
		buckets += find_buckets(ks, &pieces[i], wanted + buckets);
	while (buckets > 0)
		buckets = read_whole_buckets(ks, wanted, buckets, due_ms, entries, &found);
	for (size_t i = 0; i < found && (due_ms == EXPIRY_NEVER || ks->collection_groups > 1); i++)
		if ((collections[headers] = collection_in(entries[i], ks->needs_locks)) != NULL)
			prefetch_line(collections[headers++]);
	for (size_t i = 0; i < headers && !ks->needs_locks; i++)
		read_root(collections[i]);
}
