/* app/db/store/keyspace_internal.h - buckets and tables, shared by the keyspace*.c files. The top
 * of keyspace.c has a drawing. */
#pragma once
#include <string.h>

#include "app/db/store/defrag.h"
#include "app/db/store/field_times.h"
#include "app/db/store/keyspace.h"
#include "app/db/store/name_hash.h"
#include "app/db/store/slot_tally.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"
#include "proto/base/prefetch.h"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/lsan_interface.h>
#endif

#define BUCKET_ENTRIES 7u
#define ARRAY_MAX      1024u /* buckets per segment, the first array included */

enum { BUCKET_CHAINED = BUCKET_ENTRIES + 1 };

struct bucket {
	uint8_t tags[BUCKET_ENTRIES]; /* tags and count are read as one word */
	uint8_t count;                /* 0..7, or BUCKET_CHAINED: six entries and a chain */
	uintptr_t at[BUCKET_ENTRIES]; /* see link_to() */
};
static_assert(sizeof(struct bucket) == 64, "one cache line");

/* The bits of table.state. Only the holder of the lock changes them, except STATE_WANTED. In
 * databases other than 0 only the version is used. */
#define STATE_HOLDER   0x1fu /* the index of the view that holds the lock, plus 1 */
#define STATE_RESERVED 0x1fu /* in its place: keyspace_handover.h */
#define STATE_WANTED   0x20u /* others leave the lock to a caller that has waited for long */
#define STATE_LISTENED 0x40u /* keyspace_set_listeners() */
#define STATE_CHANGING 0x80u /* the lowest bit of a version: buckets are being changed */
static_assert(KEYSPACE_VIEWS_MAX < STATE_RESERVED, "every view can hold a lock");

/* ARRAY_MAX buckets of a large table. Active expiry skips a segment in which nothing is due, so its
 * cost does not grow with the lasting keys of a hash tag. */
struct segment {
	struct bucket *buckets;
	uint64_t due_ms;      /* nothing in it is due earlier */
	uint64_t next_due_ms; /* the earliest time noted since a visit entered the segment */
};

#define CAPACITY_BITS 27

struct table {
	uint32_t count;
	uint32_t split;
	struct bucket *first;     /* buckets [0, min(capacity, ARRAY_MAX)) */
	struct segment *segments; /* beyond: segments[i] holds [(i + 1) * ARRAY_MAX, ...) */
	uint32_t capacity : CAPACITY_BITS;
	uint32_t level : 32 - CAPACITY_BITS;
	_Atomic uint32_t state;
};
static_assert(sizeof(struct table) == 32, "two to a cache line, none across");

struct guard; /* keyspace_guard.c */
struct database_guard;

/* Tables that were flushed, and are still to be released. */
struct flushed_tables {
	struct flushed_tables *next;
	size_t kept;           /* the bytes that have been measured for allocator.kept */
	uint32_t slot, bucket; /* those before have been measured, or later released */
	uint32_t entry;        /* the measuring goes on with this one of the bucket's chain */
	uint64_t rank;         /* and here in its collection */
	_Atomic bool guarded;  /* a snapshot still reads them */
	struct table tables[SLOT_COUNT];
};

/* The table of a slot that was dropped, which is still to be released. */
struct dropped_table {
	struct dropped_table *next;
	uint32_t db;     /* whose sums count its keys, or DATABASE_NONE */
	uint32_t bucket; /* those before have been released */
	struct table table;
};

#define LONG_STRING ((size_t)256 << 10) /* such a string is copied in steps */

struct string_copy {
	struct blob *from, *to; /* NULL: no copy is under way */
	size_t done;            /* bytes */
	size_t kept;            /* to's memory, if only a snapshot has made the copy necessary */
	bool moves;             /* to does not count as used yet */
	uint64_t hash;          /* these three find the key */
	uint32_t db;
	uint16_t slot;
};

/* One view's part in the figures of a database: what it has added less what it has removed. */
struct view_figures {
	struct keyspace_sums sums;
	uint64_t count;
	_Atomic uint64_t shown_count;             /* other views read this: keyspace_publish() */
	_Atomic uint64_t census, count_at_census; /* see keyspace_count_exactly() */
	struct view_figures *next_unshown;
	bool unshown; /* it is in the view's list */
	uint8_t padding[CACHE_LINE];
};

struct database {
	struct table tables[LOCK_COUNT]; /* first: as aligned as the allocation is */
	struct slot_tally all, expiring; /* of table.count, and of expires_in */
	uint32_t expires_in[SLOT_COUNT];
	struct database_guard *guard; /* NULL: no snapshot needs its keys */
	uint8_t padding[CACHE_LINE];
	struct view_figures figures[KEYSPACE_VIEWS_MAX];
};

/* What all views share. */
struct shared_keys {
	struct database first; /* database 0 */
	void *listeners[SLOT_COUNT];
	struct slot_expiry expiry;
	/* The times of hash fields alone. It only decides which slots are visited first. */
	struct slot_expiry field_expiry;
	uint32_t hidden_count, spared_count; /* keyspace_hide.h */
	bool hidden[SLOT_COUNT], spared[SLOT_COUNT];
	bool visit_skipped[SLOT_COUNT]; /* active expiry found the slot spared; under its lock */
	_Atomic bool defrag_runs, copy_runs;
	unsigned view_count, destroyed;
	unsigned unfreed_snapshots; /* begun since no collection was waiting to be freed */
	struct keyspace *views[KEYSPACE_VIEWS_MAX];
	uint8_t padding[CACHE_LINE];
	struct defrag defrag;    /* under LOCK_DEFRAG */
	struct string_copy copy; /* likewise */
	uint8_t more_padding[CACHE_LINE];
	_Atomic uint64_t census; /* calls of keyspace_count_exactly() so far */
	/* A database is being closed, or is read by a thread that takes no part in barriers. */
	_Atomic bool databases_busy;
	uint8_t census_padding[CACHE_LINE];
	uint32_t database_count;
	/* For each number, the next database that has tables or is getting them; 0: none. The array
	 * lies behind databases. */
	_Atomic uint16_t *next_database;
	_Atomic(struct database *) databases[]; /* NULL: it has no tables */
};

/* Where a later call of keyspace_sample_run() begins. */
struct run_start {
	const struct slot_tally *tally; /* it was drawn from; may be freed, or NULL */
	uint32_t slot;
	uint64_t nth, random;
};

struct keyspace {
	struct database *database; /* the selected one */
	struct shared_keys *shared;
	struct view_figures *figures; /* ours in that database */
	uint32_t selected;            /* its number */
	struct allocator *allocator;
	unsigned index; /* in shared->views */
	bool needs_locks;
	bool keep_expired;
	bool listening;       /* watch->changed hears of every change */
	bool advanced_expiry; /* keyspace_advanced_expiry() */
	uint32_t held_count;
	uint32_t emptied_from,
		emptied_end;       /* the databases of note_fewer() since we held no lock */
	uint16_t prefetched_slot;  /* the last one of keyspace_prefetch_table() */
	uint8_t prefetches;        /* counts the groups, and wraps */
	uint8_t collection_groups; /* so many more groups are searched for collections */
	bool long_entries;         /* on average, when prefetches was last 0 */
	const struct access *access;
	const struct keyspace_watch *watch;
	struct guard *guard; /* NULL: nothing is guarded */
	struct name_secret secret;
	struct keyspace_counters counters;
	struct view_figures *unshown; /* those whose counts have changed since keyspace_publish() */
	struct run_start runs[2];     /* the next one first */
	struct flushed_tables *kept;  /* they were flushed while a snapshot guarded them */
	struct database_guard *guard_of; /* keyspace_take_next() goes on here; NULL: it is done */
	uint32_t guard_slot, guard_piece;
	uint32_t guard_prefetched; /* the pieces of guard_of before this one have been prefetched */
	uint32_t visit_slot, visit_db, visit_bucket; /* keyspace_expire_some() goes on here */
	uint32_t visit_prefetched; /* the end of the slots that it has last prefetched */
	uint64_t visit_due_ms;     /* the time of visit_slot before its visit */
	uint64_t visit_began_ms;   /* the visit deletes at least what was due then */
	uint32_t last_key_slot;    /* the last one that expiry has chosen */
	uint32_t last_field_slot;  /* the same for field_expiry */
	uint64_t fields_lead;      /* how many more buckets field_expiry's visits have had */
	bool visit_is_for_fields;  /* field_expiry has chosen visit_slot */
	bool visit_had_fields;     /* visit_slot had a time there */
	uint64_t expired_at_ms;    /* the time of the last keyspace_expire_some() */
	bool visiting;             /* visit_slot has been begun */
	uint16_t held[LOCK_COUNT]; /* the locks, in the order they were taken */
	/* These list deleted data. The view takes a list out to work on it, and only the view puts
	 * one here. So another view can take over a whole list by an exchange. */
	struct lazyfree lazyfree;
	_Atomic(struct flushed_tables *) flushed;
	_Atomic(struct dropped_table *) dropped;
	uint8_t lists_padding[CACHE_LINE];
	/* Other views read these: keyspace_publish(). */
	_Atomic size_t shown_used;
	_Atomic bool shown_releasing;
	uint8_t padding[CACHE_LINE];
};

static inline uint32_t
state_of(const struct table *t)
{
	return atomic_load_explicit(&t->state, memory_order_relaxed);
}

/* Returns the table whose state has the slot's lock and STATE_LISTENED. */
static inline struct table *
lock_of(const struct keyspace *ks, uint32_t slot)
{
	return &ks->shared->first.tables[slot];
}

static inline bool
holds(const struct keyspace *ks, uint32_t slot)
{
	return !ks->needs_locks || (state_of(lock_of(ks, slot)) & STATE_HOLDER) == ks->index + 1;
}

/* Returns the table of a slot whose lock the caller holds (keyspace_lock.h
 * "Use under the lock"). */
static inline struct table *
table_of(const struct keyspace *ks, uint32_t slot)
{
	DASSERT(holds(ks, slot));
	return &ks->database->tables[slot];
}

/* Returns NULL for a database that has no tables. */
static inline struct database *
database_of(const struct keyspace *ks, uint32_t db)
{
	DASSERT(db < ks->shared->database_count);
	return atomic_load_explicit(&ks->shared->databases[db], memory_order_acquire);
}

/* Works as keyspace_select(), without its shortcut for database 0. */
void database_select(struct keyspace *ks, uint32_t db);
/* Gives the selected database its tables, unless it has them. Returns false without memory. */
bool database_open(struct keyspace *ks);
/* Frees the tables of the selected database, which is empty, unless it is database 0, or a snapshot
 * or keyspace_slot_may_have_keys() refers to them. The keyspace must be exclusive. */
void database_close(struct keyspace *ks);
/* Tells the tallies of an empty database which slots are hidden. */
void database_hide_slots(const struct shared_keys *shared, struct database *d);

/* Counts keys that this view has added to the selected database, or removed from it. */
static inline void
count_keys(struct keyspace *ks, int64_t more)
{
	struct view_figures *f = ks->figures;
	f->count += (uint64_t)more;
	if (f->unshown)
		return;
	f->unshown = true;
	f->next_unshown = ks->unshown;
	ks->unshown = f;
}

/* Notes that a slot has fewer keys. The weight of an empty one falls only when it is unlocked,
 * since a transaction may be replacing its only key, and other lcores skip slots without weight. */
static inline void
note_fewer(struct keyspace *ks, struct slot_tally *tally, uint32_t slot, uint32_t keys)
{
	if (keys > 0 || !ks->needs_locks) {
		slot_tally_note(tally, slot, keys);
		return;
	}
	if (ks->emptied_end == 0 || ks->selected < ks->emptied_from)
		ks->emptied_from = ks->selected;
	if (ks->selected >= ks->emptied_end)
		ks->emptied_end = ks->selected + 1;
}

/* Orders accesses to buckets against those to the version. ThreadSanitizer has no fences, and does
 * not see the prefetcher. */
#ifdef __SANITIZE_THREAD__
#define VERSION_FENCE(order) atomic_signal_fence(order)
#else
#define VERSION_FENCE(order) atomic_thread_fence(order)
#endif

/* These two enclose every change of a table's buckets, other than replacing an entry in its place.
 * keyspace_prefetch.c reads buckets without the lock. */
static inline void
begin_change(struct table *t)
{
	atomic_store_explicit(&t->state, state_of(t) + STATE_CHANGING, memory_order_relaxed);
	VERSION_FENCE(memory_order_release);
}

static inline void
end_change(struct table *t)
{
	atomic_store_explicit(&t->state, state_of(t) + STATE_CHANGING, memory_order_release);
}

/* Empties a table without freeing anything. Its state stays. */
static inline void
table_forget(struct table *t)
{
	memset(t, 0, offsetof(struct table, state));
}

/* Where an entry is: a place in a bucket, and the bucket whose chain leads there. */
struct place {
	struct bucket *bucket, *parent;
	unsigned index;
};

static inline uint64_t
hash_of(const struct keyspace *ks, const struct entry *e)
{
	return name_hash(&ks->secret, entry_key_at(e), entry_key_len(e));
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

/* Returns NULL for a bucket of the first array. */
static inline struct segment *
segment_of(const struct table *t, uint32_t index)
{
	return index < ARRAY_MAX ? NULL : &t->segments[index / ARRAY_MAX - 1];
}

static inline struct bucket *
bucket_at(const struct table *t, uint32_t index)
{
	if (index < ARRAY_MAX)
		return &t->first[index];
	return &segment_of(t, index)->buckets[index % ARRAY_MAX];
}

static inline uint32_t
bucket_index(const struct table *t, uint64_t hash)
{
	uint32_t index = (uint32_t)hash & ((1u << t->level) - 1);
	/* The compiler may turn a conditional expression into a branch, which nothing predicts. */
	return index | ((uint32_t)hash & (uint32_t)(index < t->split) << t->level);
}

/*
 * A link is the address of an entry or an overflow bucket. Linux maps nothing above 48 bits unless
 * it is asked to. If a key expires within about a minute, the other 16 bits hold a stamp: the low
 * bits of that time. Active expiry then need not read the entry until it is due. 0 is no stamp.
 * A hash gets none, because its fields may expire earlier.
 */
#define STAMP_SHIFT 48

static inline uintptr_t
link_to(const struct keyspace *ks, const struct entry *e)
{
	uint64_t at_ms = entry_expire_ms(e);
	DASSERT((uintptr_t)e >> STAMP_SHIFT == 0);
	if (at_ms - ks->expired_at_ms > UINT16_MAX || e->type == VALUE_HASH)
		return (uintptr_t)e;
#ifdef __SANITIZE_ADDRESS__ /* it would not follow the link */
	if ((uint16_t)at_ms != 0)
		__lsan_ignore_object(e);
#endif
	return (uintptr_t)e | at_ms << STAMP_SHIFT;
}

static ALWAYS_INLINE void *
link_target(uintptr_t link)
{
	return (void *)(link & ((UINT64_C(1) << STAMP_SHIFT) - 1));
}

/* Returns the earliest time at which the entry can be due, if that is not before from_ms. Without a
 * stamp it returns 0. */
static ALWAYS_INLINE uint64_t
link_due_ms(uintptr_t link, uint64_t from_ms)
{
	uint64_t stamp = link >> STAMP_SHIFT;
	return stamp == 0 ? 0 : from_ms + (uint16_t)(stamp - from_ms);
}

static inline struct entry *
entry_at(const struct bucket *b, unsigned index)
{
	return link_target(b->at[index]);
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
	return b->count == BUCKET_CHAINED ? link_target(b->at[BUCKET_ENTRIES - 1]) : NULL;
}

/* Returns whether watch->changed hears of changes in the slot. */
static inline bool
is_listened(const struct keyspace *ks, uint32_t slot)
{
	return __builtin_expect(
		ks->listening || (state_of(lock_of(ks, slot)) & STATE_LISTENED) != 0, 0);
}

static inline void
report_change(struct keyspace *ks, const struct key *key, bool expired)
{
	if (is_listened(ks, key->slot))
		ks->watch->changed(ks->watch->owner, key, expired);
}

static inline struct key
key_of(const struct keyspace *ks, uint32_t slot, const struct entry *e)
{
	return (struct key){entry_key_at(e), entry_key_len(e), (uint16_t)slot, hash_of(ks, e)};
}

/* Sets the pointer to the entry's blob or collection. */
static inline void
set_outside(struct entry *e, const void *value)
{
	memcpy((uint8_t *)(uintptr_t)entry_key_at(e) + entry_key_len(e), &value, sizeof(value));
}

/* Frees an entry that is in no bucket any more, with its value. */
void entry_free(struct keyspace *ks, struct entry *e);
/* Frees a table's buckets, which hold nothing any more. */
void table_release(struct keyspace *ks, struct table *t);

/* Adds an entry to the bucket's chain. An overflow bucket comes from the list *spare if it has one,
 * else from the allocator. */
bool bucket_add(struct keyspace *ks, struct bucket *b, uintptr_t link, uint8_t tag,
		struct bucket **spare);
void spares_release(struct keyspace *ks, struct bucket *spare);
/* Merges a few buckets for each of so many deleted keys, if the slot's table is sparse. */
void table_shrink(struct keyspace *ks, uint16_t slot, uint32_t deleted);
/* Records that the sums of one database are now another's, and the reverse. If that is
 * DATABASE_NONE, they are gone. The keyspace must be exclusive. */
void dropped_follow(struct keyspace *ks, uint32_t db, uint32_t other);

/* These need LOCK_DEFRAG. The first begins to copy an entry's long string to copy.to. The second
 * copies so many KB, and at the end gives the copy to the key. The third gives it up. */
void string_copy_begin(struct keyspace *ks, const struct entry *e, struct string_copy copy);
void string_copy_step(struct keyspace *ks, unsigned kb);
void string_copy_cancel(struct keyspace *ks);

/* The buckets first, first + step, and so on, of a slot's table. */
struct piece {
	uint16_t slot;
	uint32_t first, step;
};

#define PIECES_AHEAD 8u /* that are prefetched together */

/* Prefetches the entries in so many pieces of the selected database. It needs no locks. It
 * leaves out those whose stamps are after due_ms. */
void pieces_prefetch(const struct keyspace *ks, const struct piece *pieces, size_t count,
		     uint64_t due_ms);

/* Takes the key with this hash for the snapshot (keyspace.h "Copy-on-write snapshot"). While
 * something is guarded, call it before an entry changes or is added. */
void guard_end_key(struct keyspace *ks, uint16_t slot, uint64_t hash);
/* Takes all pieces of a slot. */
void guard_end_slot(struct keyspace *ks, uint16_t slot);
/* Records that a flush has moved the selected database's tables. */
void guard_move(struct keyspace *ks, struct flushed_tables *to);
/* Records that a swap has brought other keys, and their guards, to the database. */
void guard_follow_swap(struct keyspace *ks, uint32_t db);

/* Every function that sets, alters or deletes an entry begins with this (keyspace.h
 * "Copy-on-write snapshot"). */
void about_to_change(struct keyspace *ks, const struct key *key);
/* Deletes an expired entry at its place. */
void delete_expired(struct keyspace *ks, uint16_t slot, struct entry *e, const struct place *place);
void delete_at(struct keyspace *ks, uint16_t slot, struct entry *e, const struct place *place);

/* Returns a time before which nothing of the entry is due. The times of fields are not read: the
 * next visit of the slot finds them. */
static inline uint64_t
first_due_ms(const struct entry *e)
{
	if (e->flags & ENTRY_HAS_TIMED_FIELDS)
		return 0;
	return e->flags & ENTRY_HAS_EXPIRE ? entry_expire_ms(e) : EXPIRY_NEVER;
}

/* Notes that something in the slot is due at at_ms. */
static inline void
note_due(struct keyspace *ks, uint32_t slot, uint64_t at_ms)
{
	if (at_ms < slot_expiry_of_slot(&ks->shared->expiry, slot))
		ks->advanced_expiry |=
			slot_expiry_lower(&ks->shared->expiry, ks->index, slot, at_ms);
}

/* Notes the same for the segment of a bucket, if it has one. */
static inline void
note_due_in_bucket(const struct table *t, uint32_t index, uint64_t at_ms)
{
	struct segment *s = segment_of(t, index);
	if (s == NULL)
		return;
	s->due_ms = at_ms < s->due_ms ? at_ms : s->due_ms;
	s->next_due_ms = at_ms < s->next_due_ms ? at_ms : s->next_due_ms;
}

/* Notes both for a key that is in its table. */
static inline void
note_key_due(struct keyspace *ks, const struct key *key, uint64_t at_ms)
{
	const struct table *t = table_of(ks, key->slot);
	note_due(ks, key->slot, at_ms);
	if (__builtin_expect(t->segments != NULL, false))
		note_due_in_bucket(t, bucket_index(t, key->hash), at_ms);
}

/* Call this when an entry with an expiry is added, or an entry gets one. */
static inline void
count_expiry(struct keyspace *ks, const struct key *key, uint64_t at_ms)
{
	ks->figures->sums.expires++;
	ks->figures->sums.expire_ms += at_ms;
	note_key_due(ks, key, at_ms);
	slot_tally_note(&ks->database->expiring, key->slot, ++ks->database->expires_in[key->slot]);
}

/* Call this when an entry loses its expiry; it may have none. */
static inline void
uncount_expiry(struct keyspace *ks, uint32_t slot, const struct entry *e)
{
	if ((e->flags & ENTRY_HAS_EXPIRE) == 0)
		return;
	ks->figures->sums.expires--;
	ks->figures->sums.expire_ms -= entry_expire_ms(e);
	note_fewer(ks, &ks->database->expiring, slot, --ks->database->expires_in[slot]);
}

/* Call this when an entry is removed. */
static inline void
uncount_entry(struct keyspace *ks, uint32_t slot, const struct entry *e)
{
	uncount_expiry(ks, slot, e);
	ks->figures->sums.timed_hashes -= (e->flags & ENTRY_HAS_TIMED_FIELDS) != 0;
	ks->figures->sums.extended_streams -= (e->flags & ENTRY_IS_EXTENDED_STREAM) != 0;
}

static inline bool
has_deleted_data(const struct keyspace *ks)
{
	return atomic_load_explicit(&ks->lazyfree.first, memory_order_relaxed) != NULL ||
	       atomic_load_explicit(&ks->dropped, memory_order_relaxed) != NULL ||
	       atomic_load_explicit(&ks->flushed, memory_order_relaxed) != NULL;
}

/* Returns the first kept tables that no snapshot needs; *result is NULL if there are none. */
static inline struct flushed_tables **
first_unguarded(struct keyspace *ks)
{
	struct flushed_tables **at = &ks->kept;
	while (*at != NULL && atomic_load_explicit(&(*at)->guarded, memory_order_acquire))
		at = &(*at)->next;
	return at;
}

/* Returns the first kept tables that are still to be measured, or NULL. */
static inline struct flushed_tables *
first_unmeasured(const struct keyspace *ks)
{
	struct flushed_tables *r = ks->kept;
	while (r != NULL && r->slot == SLOT_COUNT)
		r = r->next;
	return r;
}
