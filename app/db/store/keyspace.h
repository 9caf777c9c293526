/* app/db/store/keyspace.h - the keys of a node, a table per database and slot.
 *
 * - All data lcores share the tables. A struct keyspace is one lcore's view of them: it has that
 *   lcore's allocator, counters and callbacks. The caller of a function about a key or a slot
 *   holds that slot's lock (keyspace_lock.h).
 * - Rule "Incremental resizing". A table grows and shrinks by a few buckets at a time.
 * - Rule "No change without memory". When memory is refused nothing has changed (KEY_FULL).
 * - An entry that was there during a whole scan is visited by it at least once.
 * - Rule "Copy-on-write snapshot". A snapshot is copy-on-write. It guards all keys, then takes them
 *   in pieces of 10 to 20. Before the first change of a guarded key its entry goes to watch->take,
 *   perhaps with a neighbour. keyspace_ref() keeps an entry for longer, and shares large values
 *   instead of copying them.
 * - Rule "Editing a collection". Callers change a collection between keyspace_edit() and
 *   keyspace_edited(). Large ones are released in steps.
 * - Functions about keys and slots work in the view's selected database (keyspace_database.h),
 *   unless they say otherwise.
 * Times are Unix times in ms.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/db/store/access.h"
#include "app/db/store/allocator.h"
#include "app/db/store/collection.h"
#include "app/db/store/embedded.h"
#include "app/db/store/entry.h"
#include "app/db/store/keyspace_database.h"
#include "app/db/store/keyspace_lock.h"
#include "app/db/store/slot_expiry.h"
#include "proto/base/limits.h"
#include "proto/base/prng.h"
#include "proto/base/span.h"

struct keyspace;
struct slot_bitmap;

#define KEYSPACE_VIEWS_MAX EXPIRY_SHARES_MAX

struct key {
	const uint8_t *at;
	uint32_t len;
	uint16_t slot; /* CRC16 of the hash tag */
	uint64_t hash;
};

/* Keys that keyspace_prefetch() takes at once. Among so many, a cache miss costs less than a tenth
 * of what it costs alone (tests/bench, bench_parts). */
#define KEY_GROUP_MAX 16

enum key_result { KEY_OK, KEY_ABSENT, KEY_FULL };

struct keyspace_counters {
	uint64_t expired;
	uint64_t not_yet; /* keys that active expiry visited before they were due */
	/* This counts entries set or deleted, and elements of collections, as redis-server does for
	 * its save points: without evicted keys. A command that has not raised it has changed
	 * nothing. */
	uint64_t changes;
	uint64_t work; /* buckets and entries that loops have visited or freed, and KB copied */
};

#define FIELDS_GONE 0u /* what fields_due returns for a hash without fields */

/* Each callback may be NULL. Unless noted, they may read the keyspace but not write it. The key's
 * database is selected during a callback, and must be afterwards. */
struct keyspace_watch {
	void *owner;
	void (*expired)(void *owner,
			const struct entry *entry); /* has expired, about to be deleted */
	/* Gets an entry of a guarded piece. db is the database that had it at keyspace_guard(). */
	void (*take)(void *owner, uint32_t db, const struct entry *entry);
	void (*changed)(void *owner, const struct key *key, bool expired); /* keyspace_listen() */
	/* All keys of a slot that has listeners are about to be deleted. Unless the view listens to
	 * every change, this takes the place of changed, so that the keys need not be visited. */
	void (*clears)(void *owner, uint16_t slot);
	/* Deletes a bounded number of expired fields of a hash (see keyspace_note_fields()).
	 * Returns when the next one is due, which may be at once; EXPIRY_NEVER if none has a time;
	 * or FIELDS_GONE if the hash is empty, and the keyspace then deletes its key. It may change
	 * the collection, between keyspace_edit() and keyspace_edited(). */
	uint64_t (*fields_due)(void *owner, const struct key *key, struct entry *entry,
			       uint64_t now_ms);
	/* A simulator may run other lcores here. */
	void (*interleave)(void *owner, enum lock_moment moment);
};

/* Returns an empty keyspace, or NULL if there is no memory. secret keys the hash function. */
[[nodiscard]] struct keyspace *keyspace_create(struct allocator *allocator,
					       const uint8_t secret[16], uint32_t databases);
/* Returns another view of an empty keyspace, or NULL. The allocators must share their memory. */
struct keyspace *keyspace_join(struct keyspace *first, struct allocator *allocator);
/* Deletes all keys and frees the view. No lcore may use any view from then on, but to destroy
 * it. */
void keyspace_destroy(struct keyspace *ks);

/* watch must outlive the keyspace; NULL: no callbacks. */
void keyspace_set_watch(struct keyspace *ks, const struct keyspace_watch *watch);
/* Sets how accesses are recorded for eviction; NULL records none. access must outlive ks. */
void keyspace_set_access(struct keyspace *ks, const struct access *access);
/* Records an access to the entry. Of the functions that write, only keyspace_put() and its
 * relatives record one: the others follow a lookup. */
void keyspace_touch(const struct keyspace *ks, struct entry *entry);
/* While listen is true, watch->changed is called for every key that this view sets, changes or
 * deletes: after a change within a collection, before any other. It must not use the keyspace. */
void keyspace_listen(struct keyspace *ks, bool listen);
/* A slot has a pointer for the caller's use. While that is not NULL, all views report the changes
 * of the slot's keys in the same way. The last function needs no lock. */
void keyspace_set_listeners(struct keyspace *ks, uint16_t slot, void *listeners);
void *keyspace_listeners(const struct keyspace *ks, uint16_t slot);
bool keyspace_has_listeners(const struct keyspace *ks, uint16_t slot);
/* While keep is true, expired keys are hidden but not deleted, because a replica waits for its
 * primary's DEL. */
void keyspace_keep_expired(struct keyspace *ks, bool keep);
bool keyspace_keeps_expired(const struct keyspace *ks);
/* Begins a snapshot (rule "Copy-on-write snapshot"): each present entry will go to watch->take of
 * some view, once. The keyspace must be exclusive. Returns false, with nothing guarded, if there is
 * no memory. Only the keys of these slots are guarded; NULL stands for all slots. */
bool keyspace_guard(struct keyspace *ks, const struct slot_bitmap *slots);
enum step_result { STEP_DONE, STEP_MORE, STEP_BUSY };
/* Passes the next guarded piece of this view's share of the slots to watch->take. The piece's slot
 * stays locked. */
enum step_result keyspace_take_next(struct keyspace *ks);
/* Returns whether every view has taken its share. Until then this one may get more entries. */
bool keyspace_is_taken(const struct keyspace *ks);
/* Ends this view's part in the snapshot. If pieces are left, the snapshot is incomplete. */
void keyspace_unguard(struct keyspace *ks);
/* Returns a copy of the entry that later changes do not affect, or NULL if there is no memory.
 * Its references are kept ones (references.h). Release it with keyspace_unref(). */
struct entry *keyspace_ref(struct keyspace *ks, const struct entry *entry);
void keyspace_unref(struct keyspace *ks, struct entry *ref);

/* Fills in a key for name, with its slot and hash. It points to name's bytes. */
void keyspace_key(const struct keyspace *ks, struct span name, struct key *out);
/* Does the same for a name whose slot is known. */
void keyspace_key_in(const struct keyspace *ks, struct span name, uint16_t slot, struct key *out);
/* These prefetch keys: first the table of each, then the rest for a group of up to KEY_GROUP_MAX.
 * They are only hints, and need no lock. Bit i of writes says that keys[i] will be written. The
 * result is how many keys have a collection of TREE_UNCACHED_MIN items; always 0 with locks. */
void keyspace_prefetch_table(struct keyspace *ks, uint16_t slot);
size_t keyspace_prefetch(struct keyspace *ks, const struct key *const *keys, size_t count,
			 uint32_t writes);
/* Prefetches one key's bucket, between those two steps. */
void keyspace_prefetch_bucket(const struct keyspace *ks, const struct key *key);

/* Returns the key's entry, valid until the next call that can write, or NULL. A key that has
 * expired at now_ms is deleted (but see keyspace_keep_expired()); at now_ms 0 none has. */
struct entry *keyspace_find(struct keyspace *ks, const struct key *key, uint64_t now_ms);
/* Sets the key to a copy of the string, whatever it held. expire_ms is a Unix time, or 0 for never.
 * Returns KEY_OK or KEY_FULL. */
enum key_result keyspace_put(struct keyspace *ks, const struct key *key, struct span value,
			     uint64_t expire_ms);
/* Works as keyspace_put(), and is faster for the many new keys of a file. */
enum key_result keyspace_load(struct keyspace *ks, const struct key *key, struct span value,
			      uint64_t expire_ms);
/* Works as keyspace_put(), but shares a blob of the keyspace's allocator instead of copying it. */
enum key_result keyspace_put_blob(struct keyspace *ks, const struct key *key, struct blob *blob,
				  uint64_t expire_ms);
/* Sets the key to a collection, which must not be empty. It takes ownership of c, and destroys it
 * on KEY_FULL or if it is embedded. */
enum key_result keyspace_put_collection(struct keyspace *ks, const struct key *key,
					struct collection *c, uint64_t expire_ms);
/* Does the same with a copy of a collection that has an embedded_size(). */
enum key_result keyspace_put_embedded(struct keyspace *ks, const struct key *key,
				      const struct collection *c, uint64_t expire_ms);
/* Stores an edited collection, which is not empty, in the form that suits its size. *c is from
 * entry_open() with this view. *e may move, and *c too; it becomes NULL if it is embedded. Returns
 * false if a view has grown and there is no memory. The key then has its old value. */
bool keyspace_settle(struct keyspace *ks, const struct key *key, struct entry **e,
		     struct collection **c, struct collection_view *view);
/* Gives the key the allocated form of its view, and returns that. *e moves. Returns NULL if there
 * is no memory, and then nothing has changed. */
struct collection *keyspace_detach(struct keyspace *ks, const struct key *key, struct entry **e,
				   struct collection_view *view);
/* Call this when a load has stored a key in another slot than the key before, and at its end with
 * the last slot twice. Files are mostly sorted by slot, so a new table gets the size of the
 * previous one at once, and that one shrinks if it has got too much. */
void keyspace_load_next(struct keyspace *ks, uint16_t previous, uint16_t slot);
/* Returns the list of the collections that this view frees in steps. */
struct lazyfree *keyspace_lazyfree(struct keyspace *ks);
/* Call these before and after each change of a collection; elements counts what has changed. */
void keyspace_edit(struct keyspace *ks, const struct key *key);
void keyspace_edited(struct keyspace *ks, const struct key *key, uint64_t elements);
/* A key that is set or deleted as a whole counts as one change; this corrects that to what
 * redis-server counts. A command that changed something must keep a count of at least 1. */
void keyspace_count_changes(struct keyspace *ks, int64_t more);
/* Makes the key a string of len bytes, and returns them for the caller to write. Old bytes and the
 * expiry are kept, new bytes are zero. Returns NULL if there is no memory. */
uint8_t *keyspace_resize(struct keyspace *ks, const struct key *key, size_t len, uint64_t now_ms);
/* Returns the length of the key's string if that is too long to be copied at once, and else 0. */
size_t keyspace_long_string(struct keyspace *ks, const struct key *key);
/* Returns false if keyspace_resize() would have to copy such a string to add growth bytes: because
 * it lacks the room, or a snapshot or a reply refers to it. defrag_step() then makes that copy
 * piece by piece, so ask again later. */
bool keyspace_unshare(struct keyspace *ks, const struct key *key, uint32_t growth);
/* Sets the key's expire time, or removes it with 0. Returns KEY_OK, KEY_ABSENT (also if the key had
 * expired) or KEY_FULL. */
enum key_result keyspace_expire(struct keyspace *ks, const struct key *key, uint64_t expire_ms,
				uint64_t now_ms);
/* Returns false if the key was absent or had expired. */
bool keyspace_delete(struct keyspace *ks, const struct key *key, uint64_t now_ms);
/* Deletes the keys of all databases, in a time that grows with their number. This and the next two
 * functions need an exclusive keyspace. */
void keyspace_clear(struct keyspace *ks);
/* These delete the keys of all databases, or of the selected one, quickly; keyspace_release_some()
 * of this view frees them later. Only keys of slots with listeners are reported as changed.
 * While a snapshot needs the keys, that function measures them for keyspace_kept() instead. */
void keyspace_flush(struct keyspace *ks);
void keyspace_flush_selected(struct keyspace *ks);

/* Lets other views see this one's share of the next three figures. Unlocking does so, too. */
void keyspace_publish(struct keyspace *ks);
/* These return the number of keys in all databases or in one, and the bytes that the allocators
 * have handed out. They need no lock. */
uint64_t keyspace_count(const struct keyspace *ks);
uint64_t keyspace_count_of(const struct keyspace *ks, uint32_t db);
/* Returns a number of keys that the database had at one moment during the call. */
uint64_t keyspace_count_exactly(const struct keyspace *ks, uint32_t db);
size_t keyspace_used(const struct keyspace *ks);
/* Returns how many of those bytes only snapshots need. */
size_t keyspace_kept(const struct keyspace *ks);
/* Returns whether another view has deleted data that it has yet to free. */
bool keyspace_others_release(const struct keyspace *ks);

/* Each view counts what it has added less what it has removed, so the figures may wrap. */
struct keyspace_sums {
	unsigned __int128 expire_ms; /* the expiry times of the keys that have one */
	uint64_t expires;            /* those keys */
	uint64_t timed_hashes;       /* hashes that have fields with an expire time */
	uint64_t extended_streams;   /* streams that need RDB version 14 (stream_is_extended()) */
};
/* Adds this view's figures of a database to sums. */
void keyspace_add_sums(const struct keyspace *ks, uint32_t db, struct keyspace_sums *sums);
/* Returns the figures of all views and databases. The keyspace must be exclusive. */
struct keyspace_sums keyspace_sums(const struct keyspace *ks);
/* Keeps extended_streams up to date. Call it after each change to a stream. */
void keyspace_note_stream(struct keyspace *ks, struct entry *entry);
/* Returns the average TTL of the keys that have one, in ms. */
uint64_t expiry_average_ttl(const struct keyspace_sums *sums, uint64_t now_ms);
/* The counters stay at this address, and current, as long as the keyspace exists. */
const struct keyspace_counters *keyspace_counters(const struct keyspace *ks);

/* Returns the first slot from this one on that has keys, or SLOT_COUNT. It needs no lock. */
uint32_t keyspace_next_slot(const struct keyspace *ks, uint32_t slot);
/* Visits the entries of one bucket of a slot and returns the next cursor, 0 at the slot's end.
 * Cursors are opaque; 0 begins. Here and below visit may not write. */
uint32_t keyspace_scan(const struct keyspace *ks, uint16_t slot, uint32_t cursor,
		       void (*visit)(void *owner, const struct entry *entry), void *owner);
/* These count and visit the keys of one slot. */
uint32_t keyspace_slot_count(const struct keyspace *ks, uint16_t slot);
void keyspace_slot_visit(struct keyspace *ks, uint16_t slot,
			 void (*visit)(void *owner, const struct entry *entry), void *owner);
/* Visits at most max keys. They are the same ones as long as the slot does not change. */
void keyspace_slot_visit_some(struct keyspace *ks, uint16_t slot, uint32_t max,
			      void (*visit)(void *owner, const struct entry *entry), void *owner);
/* These delete the keys of one slot, and return how many there were. The second leaves a large
 * table to keyspace_release_some(). Until it is freed, its keys still count in keyspace_sums. */
uint32_t keyspace_slot_clear(struct keyspace *ks, uint16_t slot);
uint32_t keyspace_slot_drop(struct keyspace *ks, uint16_t slot);
/* Returns whether any database has a key, or one that expires. It needs no lock. */
bool keyspace_has_keys(const struct keyspace *ks, bool expiring);

enum sample_kind {
	SAMPLE_ANY,
	SAMPLE_EXPIRING,          /* the search is bounded, and may miss few keys among many */
	SAMPLE_EXPIRING_THOROUGH, /* it may walk a whole slot */
};
/* Returns a random entry of that kind, and locks its slot. All have about the same chance, and it
 * may have expired. Returns NULL if it finds none, or if the slots were busy. */
const struct entry *keyspace_sample(struct keyspace *ks, enum sample_kind kind, struct prng *prng);
/* Visits up to SAMPLE_RUN_MAX neighbouring entries from a random place on, each with its slot
 * locked, and returns how many. Together they wait for memory less than one keyspace_sample().
 * There may be fewer than count, or none, above all if only few keys expire. */
#define SAMPLE_RUN_MAX 20u
unsigned keyspace_sample_run(struct keyspace *ks, bool expiring, unsigned count, struct prng *prng,
			     void (*visit)(void *owner, uint16_t slot, const struct entry *entry),
			     void *owner);
/* Walks a slot from a random place, and returns the first key that has not expired at now_ms, or
 * NULL. It deletes nothing. */
const struct entry *keyspace_any_live(const struct keyspace *ks, uint16_t slot, struct prng *prng,
				      uint64_t now_ms);
/* Returns an entry whose key has this slot and hash, or NULL. It may have expired. */
const struct entry *keyspace_find_hash(const struct keyspace *ks, uint16_t slot, uint64_t hash);
/* Does a step of active expiry in this view's share of the slots: deletes expired keys and fields
 * in at most so many buckets, of any database. Slots in which something was deleted stay locked.
 * Returns STEP_MORE or STEP_BUSY if more is due. */
enum step_result keyspace_expire_some(struct keyspace *ks, unsigned buckets, uint64_t now_ms);
/* Returns the Unix time at which keyspace_expire_some() may have work next; EXPIRY_NEVER if nothing
 * has a time, or if expired keys are kept. */
uint64_t keyspace_next_due(const struct keyspace *ks);
/* Returns whether this view has made another view's work due earlier since the last call. */
bool keyspace_advanced_expiry(struct keyspace *ks);
/* Call this after each change to the times of a hash's fields. due_ms is the earliest, or
 * EXPIRY_NEVER if none is left. Active expiry then calls watch->fields_due for the hash. */
void keyspace_note_fields(struct keyspace *ks, const struct key *key, struct entry *entry,
			  uint64_t due_ms);
/* Frees a part of the keys and collections that this view has flushed or deleted. Their memory
 * counts as used until then. Returns true if nothing is left but what a snapshot still needs. */
bool keyspace_release_some(struct keyspace *ks, unsigned nodes);
/* Frees so many bytes of the data that any view has deleted, but only about so many keys of flushed
 * tables. It publishes no counts, so it may run inside a transaction. Returns false if it found
 * nothing. Otherwise this view may have taken over work for keyspace_release_some(). */
bool keyspace_release_bytes(struct keyspace *ks, size_t bytes, uint64_t keys);
/* Asserts the invariants. The keyspace must be exclusive. */
void keyspace_check(const struct keyspace *ks);
