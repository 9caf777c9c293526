/* app/db/store/keyspace.c - one hash table per slot, grown by linear hashing.
 *
 *     table of a slot          bucket: one cache line
 *     +-------+-------+        +--------+---+------+------+     +------+
 *     | level | split |        | 7 tags | n | ptr0 | ptr1 | ... | ptr6 |
 *     | count | used  |        +--------+---+------+------+     +------+
 *     | buckets ------|-->  bucket 0, 1, ... used - 1
 *     +-------+-------+        n = 8: ptr6 leads to an overflow bucket
 *
 * A table has used = 2^level + split buckets. A key's bucket is hash mod 2^level, or hash mod
 * 2^(level + 1) if that bucket has been split already. Each insertion above the load of LOAD
 * entries per bucket splits one bucket, so growth never stops the world (rule
 * "Incremental resizing"). Buckets lie in one array up to ARRAY_MAX and in segments of that size
 * beyond.
 *
 * A tag is a byte of the hash that bucket choice does not use; it decides which entry is worth a
 * cache miss. Rejected: rte_hash, whose keys have one length and whose tables cannot grow.
 *
 * A scan cursor is slot and reversed bucket number (as Redis's dictScan): counting from the high
 * bit down visits both halves of a bucket that was split meanwhile.
 */
#include "app/db/store/keyspace.h"

#include <string.h>

#include "app/db/store/blob.h"
#include "app/db/store/keyspace_internal.h"
#include "app/db/store/stream.h"
#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "proto/base/compiler.h"
#include "proto/base/copy.h"
#include "proto/base/crc16.h"
#include "proto/base/prefetch.h"

#define LOAD       5u   /* entries per bucket before one is split; scripts/bench memory */
#define ARRAY_STEP 4u   /* the first array grows by so many buckets */
#define LOAD_AHEAD 512u /* bytes behind a loaded entry, where later ones will probably lie */

/* ---- hash ---- */

ALWAYS_INLINE void
keyspace_key_in(const struct keyspace *ks, struct span name, uint16_t slot, struct key *out)
{
	out->at = name.at;
	out->len = (uint32_t)name.len;
	out->slot = slot;
	out->hash = name_hash(&ks->secret, name.at, name.len);
}

/* This inlines XXH3, whose call would cost as much as the hash of a short key. It runs for every
 * key and copies nothing to its stack, so it has no canary. Nor has keyspace_find(). */
__attribute__((flatten, no_stack_protector)) void
keyspace_key(const struct keyspace *ks, struct span name, struct key *out)
{
	keyspace_key_in(ks, name, key_slot(name.at, name.len), out);
}

/* ---- buckets ---- */

/* Makes room for one more bucket. On failure nothing has changed (rule
 * "No change without memory"). */
static bool
table_reserve(struct keyspace *ks, struct table *t)
{
	struct allocator *a = ks->allocator;
	uint32_t used = used_buckets(t);
	if (used < t->capacity)
		return true;
	if (t->capacity < ARRAY_MAX) {
		uint32_t more = t->capacity + (t->capacity < ARRAY_STEP ? 1 : ARRAY_STEP);
		struct bucket *first =
			a->resize(a, t->first, t->capacity * sizeof(*first), more * sizeof(*first));
		if (first == NULL)
			return false;
		t->first = first;
		t->capacity = (uint16_t)more;
		return true;
	}
	if ((t->capacity + ARRAY_MAX) >> CAPACITY_BITS != 0)
		return false; /* beyond 670 million keys in one slot, chains grow instead */
	uint32_t index = t->capacity / ARRAY_MAX - 1;
	struct bucket *buckets = a->alloc(a, ARRAY_MAX * sizeof(*buckets));
	if (buckets == NULL)
		return false;
	struct segment *segments = a->resize(a, t->segments, index * sizeof(*segments),
					     (index + 1) * sizeof(*segments));
	if (segments == NULL) {
		a->release(a, buckets, ARRAY_MAX * sizeof(*buckets));
		return false;
	}
	segments[index] = (struct segment){buckets, EXPIRY_NEVER, EXPIRY_NEVER};
	t->segments = segments;
	t->capacity += ARRAY_MAX;
	return true;
}

bool
bucket_add(struct keyspace *ks, struct bucket *b, uintptr_t link, uint8_t tag,
	   struct bucket **spare)
{
	while (b->count == BUCKET_CHAINED)
		b = next_in_chain(b);
	if (b->count == BUCKET_ENTRIES) {
		struct bucket *chain = *spare;
		if (chain != NULL)
			*spare = link_target(chain->at[0]);
		else
			chain = ks->allocator->alloc(ks->allocator, sizeof(*chain));
		if (chain == NULL)
			return false;
		chain->count = 1;
		chain->tags[0] = b->tags[BUCKET_ENTRIES - 1];
		chain->at[0] = b->at[BUCKET_ENTRIES - 1];
		b->at[BUCKET_ENTRIES - 1] = (uintptr_t)chain;
		b->count = BUCKET_CHAINED;
		b = chain;
	}
	b->tags[b->count] = tag;
	b->at[b->count++] = link;
	return true;
}

void
spares_release(struct keyspace *ks, struct bucket *spare)
{
	while (spare != NULL) {
		struct bucket *next = link_target(spare->at[0]);
		ks->allocator->release(ks->allocator, spare, sizeof(*spare));
		spare = next;
	}
}

/* Splits the next bucket in turn. Its overflow buckets become spares once they have been read, and
 * the two halves never need more of them than the whole had. So nothing can fail halfway. */
static void
split_bucket(struct keyspace *ks, struct table *t)
{
	struct bucket *spare = NULL;
	if (!table_reserve(ks, t))
		return; /* growth can wait for memory */
	struct bucket *old = bucket_at(t, t->split), *young = bucket_at(t, used_buckets(t));
	uint64_t bit = UINT64_C(1) << t->level;
	struct bucket copy = *old, *chain;
	old->count = young->count = 0;
	for (;;) {
		chain = next_in_chain(&copy);
		for (unsigned i = 0; i < entries_in(&copy); i++)
			prefetch_line(entry_at(&copy, i));
		for (unsigned i = 0; i < entries_in(&copy); i++) {
			uint64_t hash = hash_of(ks, entry_at(&copy, i));
			bool added = bucket_add(ks, hash & bit ? young : old, copy.at[i],
						tag_of(hash), &spare);
			ASSERT(added);
			if (hash & bit)
				note_due_in_bucket(t, used_buckets(t),
						   first_due_ms(entry_at(&copy, i)));
		}
		if (chain == NULL)
			break;
		copy = *chain;
		chain->at[0] = (uintptr_t)spare;
		spare = chain;
	}
	spares_release(ks, spare);
	if (++t->split == 1u << t->level) {
		t->split = 0;
		t->level++;
	}
}

static ALWAYS_INLINE struct entry *
find(const struct keyspace *ks, const struct key *key, struct place *place)
{
	const struct table *t = table_of(ks, key->slot);
	uint8_t tag = tag_of(key->hash);
	struct bucket *parent = NULL;
	if (t->count == 0)
		return NULL;
	for (struct bucket *b = bucket_at(t, bucket_index(t, key->hash)); b != NULL;
	     parent = b, b = next_in_chain(b)) {
		for (uint64_t left = places_of_tag(b, tag); left != 0; left &= left - 1) {
			struct entry *e = entry_at(b, first_place(left));
			if (entry_key_len(e) != key->len ||
			    !bytes_equal(entry_key_at(e), key->at, key->len))
				continue;
			*place = (struct place){b, parent, first_place(left)};
			return e;
		}
	}
	return NULL;
}

/* Removes the entry at place. The last entry of the chain takes its place; a chained bucket that
 * becomes empty is freed. */
static void
remove_at(struct keyspace *ks, const struct place *place)
{
	struct bucket *last = place->bucket, *parent = place->parent, *next;
	while ((next = next_in_chain(last)) != NULL) {
		parent = last;
		last = next;
	}
	unsigned end = entries_in(last) - 1;
	place->bucket->tags[place->index] = last->tags[end];
	place->bucket->at[place->index] = last->at[end];
	last->count--;
	if (last->count > 0 || parent == NULL)
		return;
	parent->count = BUCKET_ENTRIES - 1;
	ks->allocator->release(ks->allocator, last, sizeof(*last));
}

/* ---- entries ---- */

/* Creates an entry without its value, which the caller fills in behind the key. */
static struct entry *
entry_create(struct keyspace *ks, struct span key, size_t value_len, uint64_t expire_ms,
	     unsigned outside)
{
	unsigned flags = outside | (expire_ms != 0 ? ENTRY_HAS_EXPIRE : 0);
	uint32_t len = (uint32_t)key.len;
	bool is_long = len > ENTRY_SHORT_KEY_MAX;
	flags |= is_long ? ENTRY_HAS_LONG_KEY : 0;
	struct entry *e = ks->allocator->alloc(ks->allocator, entry_size(len, value_len, flags));
	if (e == NULL)
		return NULL;
	*e = (struct entry){.short_key_len = is_long ? ENTRY_SHORT_KEY_MAX : (uint8_t)len,
			    .value_len = (outside & ENTRY_OUTSIDE ? 0 : value_len) & 0x1fffu,
			    .flags = (uint8_t)flags};
	if (expire_ms != 0)
		memcpy(e->bytes, &expire_ms, sizeof(expire_ms));
	if (is_long)
		memcpy((uint8_t *)(uintptr_t)entry_key_at(e) - sizeof(len), &len, sizeof(len));
	memcpy((uint8_t *)(uintptr_t)entry_key_at(e), key.at, key.len);
	return e;
}

struct entry *
keyspace_ref(struct keyspace *ks, const struct entry *e)
{
	struct blob *blob = entry_blob(e);
	struct collection *c = entry_collection(e);
	struct entry *ref = ks->allocator->alloc(ks->allocator, entry_size_of(e));
	if (ref == NULL)
		return NULL;
	memcpy(ref, e, entry_size_of(e));
	if (blob != NULL)
		references_add_as(&blob->references, REFERENCE_KEPT);
	if (c != NULL) {
		c = collection_keep(ks->allocator, c);
		if (c == NULL) {
			ks->allocator->release(ks->allocator, ref, entry_size_of(ref));
			return NULL;
		}
		set_outside(ref, c);
	}
	allocator_count_kept(ks->allocator,
			     ks->allocator->usable(ks->allocator, entry_size_of(ref)));
	return ref;
}

void
entry_free(struct keyspace *ks, struct entry *e)
{
	struct blob *blob = entry_blob(e);
	struct collection *c = entry_collection(e);
	if (blob != NULL)
		blob_release(ks->allocator, blob);
	if (c != NULL)
		lazyfree_add(&ks->lazyfree, ks->allocator, c);
	ks->allocator->release(ks->allocator, e, entry_size_of(e));
}

struct lazyfree *
keyspace_lazyfree(struct keyspace *ks)
{
	return &ks->lazyfree;
}

void
keyspace_unref(struct keyspace *ks, struct entry *ref)
{
	struct allocator *a = ks->allocator;
	if (entry_blob(ref) != NULL) {
		blob_release_kept(a, entry_blob(ref));
		set_outside(ref, NULL);
	}
	allocator_count_kept(a, -a->usable(a, entry_size_of(ref)));
	entry_free(ks, ref);
}

static uint8_t *
value_at(struct entry *e)
{
	return (uint8_t *)(uintptr_t)entry_value(e).at;
}

/* value may be the entry's own. */
static inline void
write_value(struct entry *e, struct span value)
{
	if (__builtin_expect(value.len >= COPY_STREAMING_MIN, 0))
		copy_streaming(value_at(e), value.at, value.len);
	else
		memmove(value_at(e), value.at, value.len);
}

/* Returns an entry for a value of len bytes, which the caller fills in. */
static struct entry *
entry_for(struct keyspace *ks, struct span key, size_t len, uint64_t expire_ms)
{
	struct blob *blob = NULL;
	if (len > ENTRY_INLINE_MAX) {
		blob = blob_create(ks->allocator, len);
		if (blob == NULL)
			return NULL;
	}
	struct entry *e = entry_create(ks, key, len, expire_ms, blob != NULL ? ENTRY_HAS_BLOB : 0);
	if (e != NULL && blob != NULL)
		set_outside(e, blob);
	else if (blob != NULL)
		blob_release(ks->allocator, blob);
	return e;
}

/* Changes the expire time of an entry that has one. */
static void
change_expiry(struct keyspace *ks, const struct key *key, struct place place, uint64_t expire_ms)
{
	struct entry *e = entry_at(place.bucket, place.index);
	ks->figures->sums.expire_ms = ks->figures->sums.expire_ms - entry_expire_ms(e) + expire_ms;
	memcpy(e->bytes, &expire_ms, sizeof(expire_ms));
	if (place.bucket->at[place.index] != (uintptr_t)e) /* it has a stamp */
		place.bucket->at[place.index] = link_to(ks, e);
	note_key_due(ks, key, expire_ms);
}

void
table_release(struct keyspace *ks, struct table *t)
{
	struct allocator *a = ks->allocator;
	uint32_t in_first = t->capacity < ARRAY_MAX ? t->capacity : ARRAY_MAX;
	uint32_t segments = t->capacity / ARRAY_MAX;
	segments -= segments > 0;
	for (uint32_t i = 0; i < segments; i++)
		a->release(a, t->segments[i].buckets, ARRAY_MAX * sizeof(struct bucket));
	a->release(a, t->segments, segments * sizeof(*t->segments));
	a->release(a, t->first, in_first * sizeof(*t->first));
	table_forget(t);
}

/* A table that becomes empty frees its buckets. Otherwise every slot would soon have some where
 * keys come and go. */
void
delete_at(struct keyspace *ks, uint16_t slot, struct entry *e, const struct place *place)
{
	struct table *t = table_of(ks, slot);
	begin_change(t);
	remove_at(ks, place);
	count_keys(ks, -1);
	note_fewer(ks, &ks->database->all, slot, --t->count);
	uncount_entry(ks, slot, e);
	entry_free(ks, e);
	if (t->count == 0)
		table_release(ks, t);
	end_change(t);
}

/* Adds the entry of a key that is not in the table. */
static bool
add(struct keyspace *ks, struct table *t, const struct key *key, struct entry *e)
{
	struct bucket *none = NULL;
	if (t->first == NULL) {
		if (!table_reserve(ks, t))
			return false;
		ASSERT(t->first != NULL);
		t->first[0].count = 0;
	}
	struct bucket *b = bucket_at(t, bucket_index(t, key->hash));
	if (!bucket_add(ks, b, link_to(ks, e), tag_of(key->hash), &none))
		return false;
	count_keys(ks, 1);
	slot_tally_note(&ks->database->all, key->slot, ++t->count);
	if (e->flags & ENTRY_HAS_EXPIRE)
		count_expiry(ks, key, entry_expire_ms(e));
	if (t->count > used_buckets(t) * LOAD)
		split_bucket(ks, t);
	return true;
}

/* Gives a table with one key so many buckets, at most ARRAY_MAX. Without memory it stays small. */
static void
spread(struct keyspace *ks, struct table *t, uint32_t used)
{
	struct allocator *a = ks->allocator;
	uint32_t capacity = (used + ARRAY_STEP - 1) / ARRAY_STEP * ARRAY_STEP;
	struct bucket *first = a->alloc(a, capacity * sizeof(*first)), only = t->first[0];
	if (first == NULL)
		return;
	for (uint32_t i = 0; i < used; i++)
		first[i].count = 0;
	begin_change(t);
	a->release(a, t->first, t->capacity * sizeof(*first));
	t->first = first;
	t->capacity = (uint16_t)capacity;
	t->level = 0;
	while (2u << t->level <= used)
		t->level++;
	t->split = used - (1u << t->level);
	first[bucket_index(t, hash_of(ks, entry_at(&only, 0)))] = only;
	end_change(t);
}

/* The estimate is 1/8 too low, so that the tables take no more memory than grown ones. */
void
keyspace_load_next(struct keyspace *ks, uint16_t previous, uint16_t slot)
{
	uint32_t keys = table_of(ks, previous)->count, used = (keys - keys / 8) / LOAD;
	struct table *t = table_of(ks, slot);
	table_shrink(ks, previous, ARRAY_MAX);
	if (used > ARRAY_STEP && t->count == 1 && used_buckets(t) == 1)
		spread(ks, t, used < ARRAY_MAX ? used : ARRAY_MAX);
}

/* Puts e in the place of the key's old entry. Returns false if there is none. */
static bool
replace(struct keyspace *ks, const struct key *key, struct entry *e)
{
	struct place place;
	struct entry *old = find(ks, key, &place);
	if (old == NULL)
		return false;
	place.bucket->at[place.index] = link_to(ks, e);
	if (e->flags & ENTRY_HAS_EXPIRE)
		count_expiry(ks, key, entry_expire_ms(e));
	uncount_entry(ks, key->slot, old);
	entry_free(ks, old);
	return true;
}

static bool
insert(struct keyspace *ks, const struct key *key, struct entry *e)
{
	DASSERT(find(ks, key, &(struct place){0}) == NULL);
	if (ks->selected != 0 && !database_open(ks))
		return false;
	struct table *t = table_of(ks, key->slot);
	begin_change(t);
	bool added = add(ks, t, key, e);
	end_change(t);
	return added;
}

/* ---- watching ---- */

void
keyspace_set_watch(struct keyspace *ks, const struct keyspace_watch *watch)
{
	ks->watch = watch;
}

void
keyspace_set_access(struct keyspace *ks, const struct access *access)
{
	ks->access = access;
}

void
keyspace_touch(const struct keyspace *ks, struct entry *entry)
{
	if (ks->access == NULL)
		return;
	uint32_t word = access_again(ks->access, entry->access);
	if (word != entry->access) /* an unchanged word must not dirty the cache line */
		entry->access = word;
}

/* Sets the access word of an entry that replaces old; old NULL: it is new. */
static void
note_access(const struct keyspace *ks, struct entry *e, const struct entry *old)
{
	if (ks->access == NULL)
		e->access = 0;
	else
		e->access = old != NULL ? access_again(ks->access, old->access)
					: access_first(ks->access);
}

void
keyspace_listen(struct keyspace *ks, bool listen)
{
	ASSERT(!listen || (ks->watch != NULL && ks->watch->changed != NULL));
	ks->listening = listen;
}

void
keyspace_set_listeners(struct keyspace *ks, uint16_t slot, void *listeners)
{
	struct table *t = lock_of(ks, slot);
	uint32_t state = state_of(t) & ~STATE_LISTENED;
	DASSERT(holds(ks, slot));
	ks->shared->listeners[slot] = listeners;
	atomic_store_explicit(&t->state, listeners != NULL ? state | STATE_LISTENED : state,
			      memory_order_relaxed);
}

void *
keyspace_listeners(const struct keyspace *ks, uint16_t slot)
{
	DASSERT(holds(ks, slot));
	return keyspace_has_listeners(ks, slot) ? ks->shared->listeners[slot] : NULL;
}

bool
keyspace_has_listeners(const struct keyspace *ks, uint16_t slot)
{
	return (state_of(lock_of(ks, slot)) & STATE_LISTENED) != 0;
}

void
keyspace_keep_expired(struct keyspace *ks, bool keep)
{
	ks->keep_expired = keep;
}

bool
keyspace_keeps_expired(const struct keyspace *ks)
{
	return ks->keep_expired;
}

static ALWAYS_INLINE void
announce_change(struct keyspace *ks, const struct key *key, bool expired)
{
	ks->counters.changes++;
	if (__builtin_expect(ks->guard != NULL, 0))
		guard_end_key(ks, key->slot, key->hash);
	report_change(ks, key, expired);
}

void
about_to_change(struct keyspace *ks, const struct key *key)
{
	announce_change(ks, key, false);
}

/* Takes back a counted change that did not happen (rule "No change without memory"). */
static enum key_result
refused(struct keyspace *ks)
{
	ks->counters.changes--;
	return KEY_FULL;
}

void
delete_expired(struct keyspace *ks, uint16_t slot, struct entry *e, const struct place *place)
{
	struct key key = {entry_key_at(e), entry_key_len(e), slot, 0};
	if (ks->guard != NULL || is_listened(ks, slot)) /* else nobody needs it */
		key.hash = hash_of(ks, e);
	announce_change(ks, &key, true);
	if (ks->watch != NULL && ks->watch->expired != NULL)
		ks->watch->expired(ks->watch->owner, e);
	delete_at(ks, slot, e, place);
	ks->counters.expired++;
}

static ALWAYS_INLINE struct entry *
find_live(struct keyspace *ks, const struct key *key, uint64_t now_ms, struct place *place)
{
	struct entry *e = find(ks, key, place);
	if (e == NULL || !entry_has_expired(e, now_ms))
		return e;
	if (!ks->keep_expired) {
		delete_expired(ks, key->slot, e, place);
		table_shrink(ks, key->slot, 1);
	}
	return NULL;
}

__attribute__((no_stack_protector)) struct entry *
keyspace_find(struct keyspace *ks, const struct key *key, uint64_t now_ms)
{
	struct place place;
	return find_live(ks, key, now_ms, &place);
}

/* A key that is known to be new is not looked up again. Frees e if there is no memory. */
static bool
install(struct keyspace *ks, const struct key *key, struct entry *e, bool is_new)
{
	bool installed = (!is_new && replace(ks, key, e)) || insert(ks, key, e);
	if (!installed)
		entry_free(ks, e);
	return installed;
}

/* Returns whether the value can be overwritten: the entry has the same form, and no reply refers to
 * its bytes. */
static bool
fits_in_place(const struct entry *e, size_t len, uint64_t expire_ms)
{
	const struct blob *blob = entry_blob(e);
	unsigned flags = e->flags & ~(unsigned)(ENTRY_HAS_BLOB | ENTRY_HAS_LONG_KEY);
	return flags == (expire_ms != 0 ? ENTRY_HAS_EXPIRE : 0) && entry_value(e).len == len &&
	       (blob == NULL || !references_are_shared(&blob->references));
}

/* Returns NULL if there is no memory. */
static NOINLINE const struct entry *
put_new_entry(struct keyspace *ks, const struct key *key, struct span value, uint64_t expire_ms,
	      const struct entry *old)
{
	struct entry *e = entry_for(ks, (struct span){key->at, key->len}, value.len, expire_ms);
	if (e == NULL)
		return NULL;
	if (value.len > 0)
		write_value(e, value);
	note_access(ks, e, old);
	return install(ks, key, e, old == NULL) ? e : NULL;
}

enum key_result
keyspace_put(struct keyspace *ks, const struct key *key, struct span value, uint64_t expire_ms)
{
	struct place place;
	struct entry *e = find(ks, key, &place);
	announce_change(ks, key, false);
	if (e != NULL && fits_in_place(e, value.len, expire_ms)) {
		if (expire_ms != 0)
			change_expiry(ks, key, place, expire_ms);
		write_value(e, value);
		keyspace_touch(ks, e);
		return KEY_OK;
	}
	return put_new_entry(ks, key, value, expire_ms, e) != NULL ? KEY_OK : refused(ks);
}

/* A load fills fresh memory in ascending order, and its stores would wait for each cache line.
 * Other writes mostly fill gaps, where the prefetched lines would be of no use. */
enum key_result
keyspace_load(struct keyspace *ks, const struct key *key, struct span value, uint64_t expire_ms)
{
	struct place place;
	const struct entry *old = find(ks, key, &place);
	announce_change(ks, key, false);
	const struct entry *e = put_new_entry(ks, key, value, expire_ms, old);
	if (e == NULL)
		return refused(ks);
	prefetch_line_to_write((const void *)((uintptr_t)e + LOAD_AHEAD));
	prefetch_line_to_write((const void *)((uintptr_t)e + LOAD_AHEAD + CACHE_LINE));
	return KEY_OK;
}

enum key_result
keyspace_put_blob(struct keyspace *ks, const struct key *key, struct blob *blob, uint64_t expire_ms)
{
	struct place place;
	const struct entry *old = find(ks, key, &place);
	about_to_change(ks, key);
	struct entry *e =
		entry_create(ks, (struct span){key->at, key->len}, 0, expire_ms, ENTRY_HAS_BLOB);
	if (e == NULL)
		return refused(ks);
	set_outside(e, blob_ref(blob));
	note_access(ks, e, old);
	return install(ks, key, e, old == NULL) ? KEY_OK : refused(ks);
}

enum key_result
keyspace_put_embedded(struct keyspace *ks, const struct key *key, const struct collection *c,
		      uint64_t expire_ms)
{
	struct place place;
	const struct entry *old = find(ks, key, &place);
	about_to_change(ks, key);
	struct entry *e = entry_create(ks, (struct span){key->at, key->len}, embedded_size(c),
				       expire_ms, ENTRY_HAS_ITEMS);
	if (e == NULL)
		return refused(ks);
	e->type = c->type;
	embedded_write(c, value_at(e));
	note_access(ks, e, old);
	return install(ks, key, e, old == NULL) ? KEY_OK : refused(ks);
}

enum key_result
keyspace_put_collection(struct keyspace *ks, const struct key *key, struct collection *c,
			uint64_t expire_ms)
{
	struct place place;
	if (embedded_size(c) > 0) {
		enum key_result result = keyspace_put_embedded(ks, key, c, expire_ms);
		collection_destroy(ks->allocator, c);
		return result;
	}
	const struct entry *old = find(ks, key, &place);
	ASSERT(!collection_is_void(c)); /* a key never has an empty collection, except a stream */
	about_to_change(ks, key);
	struct entry *e = entry_create(ks, (struct span){key->at, key->len}, 0, expire_ms,
				       ENTRY_HAS_COLLECTION);
	if (e == NULL) {
		collection_destroy(ks->allocator, c);
		return refused(ks);
	}
	e->type = c->type;
	set_outside(e, c);
	note_access(ks, e, old);
	if (!install(ks, key, e, old == NULL))
		return refused(ks);
	if (hash_has_times(c))
		keyspace_note_fields(ks, key, e, field_times_first(c));
	if (c->type == VALUE_STREAM)
		keyspace_note_stream(ks, e);
	return KEY_OK;
}

/* Returns a copy of a collection's entry for another form of the value, or NULL. */
static struct entry *
entry_like(struct keyspace *ks, const struct entry *old, size_t value_len, unsigned form)
{
	struct entry *e = entry_create(ks, entry_key(old), value_len, entry_expire_ms(old), form);
	if (e != NULL) {
		e->type = old->type;
		e->access = old->access;
	}
	return e;
}

/* Puts such a copy in the place of *old, which is freed without its value. */
static void
exchange(struct keyspace *ks, const struct key *key, struct entry **old, struct entry *e)
{
	struct place place;
	const struct entry *found = find(ks, key, &place);
	ASSERT(found != NULL && found == *old);
	place.bucket->at[place.index] = link_to(ks, e);
	ks->allocator->release(ks->allocator, *old, entry_size_of(*old));
	*old = e;
}

struct collection *
keyspace_detach(struct keyspace *ks, const struct key *key, struct entry **e,
		struct collection_view *view)
{
	struct entry *other = entry_like(ks, *e, 0, ENTRY_HAS_COLLECTION);
	struct collection *c = other != NULL ? view_detach(ks->allocator, view) : NULL;
	if (c != NULL) {
		set_outside(other, c);
		exchange(ks, key, e, other);
	} else if (other != NULL) {
		ks->allocator->release(ks->allocator, other, entry_size_of(other));
	}
	return c;
}

/* Gives *e room for an embedded collection of size bytes, or returns false. An entry stays if it is
 * at most an eighth too large, or if a new one would only save memory while none is free. */
static bool
fit_entry(struct keyspace *ks, const struct key *key, struct entry **e, size_t size)
{
	struct allocator *a = ks->allocator;
	const bool is_embedded = (*e)->flags & ENTRY_HAS_ITEMS,
		   grows = is_embedded && size > (*e)->value_len;
	size_t had = entry_size_of(*e), needs = had - (*e)->value_len + size;
	if (is_embedded && !grows && needs >= had - had / 8)
		return true;
	if (is_embedded && a->usable(a, needs) == a->usable(a, had)) {
		(*e)->value_len = size & 0x1fffu;
		return true;
	}
	struct entry *other = grows || !allocator_is_exhausted(a)
				      ? entry_like(ks, *e, size, ENTRY_HAS_ITEMS)
				      : NULL;
	if (other != NULL)
		exchange(ks, key, e, other);
	return other != NULL || (is_embedded && !grows);
}

bool
keyspace_settle(struct keyspace *ks, const struct key *key, struct entry **e, struct collection **c,
		struct collection_view *view)
{
	const bool is_view = *c == &view->c;
	size_t size = embedded_size(*c);
	bool embeds = size > 0 && fit_entry(ks, key, e, size);
	if (embeds)
		embedded_write(*c, value_at(*e));
	if (!is_view) {
		if (embeds)
			collection_destroy(ks->allocator, *c);
		*c = embeds ? NULL : *c;
		return true;
	}
	*c = size == 0 ? keyspace_detach(ks, key, e, view) : NULL;
	if (*c == NULL)
		view_close(ks->allocator, view);
	return embeds || *c != NULL;
}

void
keyspace_edit(struct keyspace *ks, const struct key *key)
{
	if (__builtin_expect(ks->guard != NULL, 0))
		guard_end_key(ks, key->slot, key->hash);
}

void
keyspace_edited(struct keyspace *ks, const struct key *key, uint64_t elements)
{
	ks->counters.changes += elements;
	report_change(ks, key, false);
}

void
keyspace_count_changes(struct keyspace *ks, int64_t more)
{
	ks->counters.changes += (uint64_t)more;
}

/* Extends the blob, which must have no other reference. */
static uint8_t *
grow_blob(struct keyspace *ks, struct entry *e, struct blob *blob, size_t len)
{
	size_t before = blob->len;
	blob = blob_grow(ks->allocator, blob, len);
	if (blob == NULL) {
		refused(ks);
		return NULL;
	}
	set_outside(e, blob);
	memset(blob->bytes + before, 0, len - before);
	return blob->bytes;
}

uint8_t *
keyspace_resize(struct keyspace *ks, const struct key *key, size_t len, uint64_t now_ms)
{
	struct place place;
	struct entry *old = find_live(ks, key, now_ms, &place);
	DASSERT(old == NULL || old->type == VALUE_STRING);
	struct span value = old != NULL ? entry_value(old) : (struct span){NULL, 0};
	struct blob *blob = old != NULL ? entry_blob(old) : NULL;
	about_to_change(ks, key);
	if (old != NULL && value.len == len &&
	    (blob == NULL || !references_are_shared(&blob->references)))
		return value_at(old);
	if (blob != NULL && !references_are_shared(&blob->references) && len > value.len)
		return grow_blob(ks, old, blob, len);
	struct entry *e = entry_for(ks, (struct span){key->at, key->len}, len,
				    old != NULL ? entry_expire_ms(old) : 0);
	if (e == NULL) {
		refused(ks);
		return NULL;
	}
	if (old != NULL)
		e->access = old->access;
	else
		note_access(ks, e, NULL);
	size_t kept = value.len < len ? value.len : len;
	uint8_t *at = value_at(e);
	if (kept > 0)
		memcpy(at, value.at, kept);
	memset(at + kept, 0, len - kept);
	ks->counters.work += len >> 10;
	if (install(ks, key, e, false)) /* a replica may have kept an expired entry */
		return at;
	refused(ks);
	return NULL;
}

enum key_result
keyspace_expire(struct keyspace *ks, const struct key *key, uint64_t expire_ms, uint64_t now_ms)
{
	struct place place;
	struct entry *old = find_live(ks, key, now_ms, &place);
	if (old == NULL)
		return KEY_ABSENT;
	if ((old->flags & ENTRY_HAS_EXPIRE) == 0 && expire_ms == 0)
		return KEY_OK; /* nothing changes */
	about_to_change(ks, key);
	if ((old->flags & ENTRY_HAS_EXPIRE) != 0 && expire_ms != 0) {
		change_expiry(ks, key, place, expire_ms);
		return KEY_OK;
	}
	unsigned outside = old->flags & ~(unsigned)(ENTRY_HAS_EXPIRE | ENTRY_HAS_LONG_KEY);
	struct entry *e = entry_create(ks, entry_key(old), old->value_len, expire_ms, outside);
	if (e == NULL)
		return refused(ks);
	e->type = old->type;
	e->access = old->access;
	/* The blob or collection moves to the new entry, and is not freed with the old one. */
	memcpy((uint8_t *)(uintptr_t)entry_key_at(e) + entry_key_len(e),
	       entry_key_at(old) + entry_key_len(old),
	       outside & ENTRY_OUTSIDE ? sizeof(void *) : old->value_len);
	place.bucket->at[place.index] = link_to(ks, e);
	if (expire_ms != 0)
		count_expiry(ks, key, expire_ms);
	uncount_expiry(ks, key->slot, old);
	ks->allocator->release(ks->allocator, old, entry_size_of(old));
	return KEY_OK;
}

bool
keyspace_delete(struct keyspace *ks, const struct key *key, uint64_t now_ms)
{
	struct place place;
	struct entry *e = find_live(ks, key, now_ms, &place);
	if (e == NULL)
		return false;
	about_to_change(ks, key);
	delete_at(ks, key->slot, e, &place);
	table_shrink(ks, key->slot, 1);
	return true;
}

void
keyspace_note_stream(struct keyspace *ks, struct entry *entry)
{
	bool extended = stream_is_extended(stream_of(entry_collection(entry)));
	ks->figures->sums.extended_streams += extended;
	ks->figures->sums.extended_streams -= (entry->flags & ENTRY_IS_EXTENDED_STREAM) != 0;
	entry->flags &= (uint8_t)~ENTRY_IS_EXTENDED_STREAM;
	entry->flags |= extended ? ENTRY_IS_EXTENDED_STREAM : 0;
}

const struct keyspace_counters *
keyspace_counters(const struct keyspace *ks)
{
	return &ks->counters;
}
