/* app/store/keyspace.h - the keys of one data lcore, a table per slot.
 *
 * K1  A request reaches the lcore that owns its slot before it reaches this file: no lock, no
 *     atomic.
 * K2  No call does more than a bounded piece of growth: a table grows by one bucket at a time.
 * K3  When memory is refused nothing has changed (KEY_FULL).
 * K4  An entry that was there during a whole scan is visited by it at least once.
 * K5  A snapshot guards everything, then takes piece after piece: ten or twenty keys of one slot.
 *     Before the first change in a guarded piece all its entries go to watch->take, and its guard
 *     ends. keyspace_ref() keeps an entry for longer, and shares large values instead of copying
 *     them.
 * K6  Callers change a collection between keyspace_edit() and keyspace_edited(). Large ones are
 *     released in steps.
 * Bucket layout and growth are drawn at the top of keyspace.c.
 */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "app/store/access.h"
#include "app/store/allocator.h"
#include "app/store/collection.h"
#include "app/store/entry.h"
#include "app/store/slot_expiry.h"
#include "proto/base/limits.h"
#include "proto/base/prng.h"
#include "proto/base/span.h"

struct keyspace;

struct key {
	const uint8_t *at;
	uint32_t len;
	uint16_t slot; /* CRC16 of the hash tag */
	uint64_t hash;
};

#define KEY_GROUP_MAX 16 /* keyspace_prefetch() */

enum key_result { KEY_OK, KEY_ABSENT, KEY_FULL };

struct keyspace_counters {
	uint64_t expired;
	uint64_t not_yet; /* entries with an expiry that a visit left alone */
	/* Entries set or deleted, and elements of collections: as redis-server counts them for its
	 * save points. If a command has not raised it, it has changed nothing. */
	uint64_t changes;
};

#define FIELDS_GONE 0u /* what fields_due returns for a hash without fields */

/* Callbacks; each may be NULL. They may read the keyspace, not write it. */
struct keyspace_watch {
	void *owner;
	void (*expired)(void *owner,
			const struct entry *entry); /* has expired, about to be deleted */
	void (*take)(void *owner,
		     const struct entry *entry); /* of a guarded piece, see keyspace_guard() */
	void (*changed)(void *owner, struct span name, uint64_t hash); /* see keyspace_listen() */
	/* For a hash that keyspace_note_fields() has noted: deletes expired fields, at most as many
	 * as take some 50 us. Returns when the next one is due (now_ms or earlier: some are left);
	 * EXPIRY_NEVER: none has a time; FIELDS_GONE: the hash is empty, and the keyspace deletes
	 * its key. This one may alter the entry's collection, between keyspace_edit() and
	 * keyspace_edited(). */
	uint64_t (*fields_due)(void *owner, const struct key *key, struct entry *entry,
			       uint64_t now_ms);
};

/* secret: key of the hash function. NULL: no memory. */
struct keyspace *keyspace_create(struct allocator *allocator, const uint8_t secret[16]);
void keyspace_destroy(struct keyspace *ks);

/* watch must outlive the keyspace; NULL: no callbacks. */
void keyspace_set_watch(struct keyspace *ks, const struct keyspace_watch *watch);
/* access: how accesses are noted in entries. It must outlive the keyspace; NULL: they are not
 * noted. */
void keyspace_set_access(struct keyspace *ks, const struct access *access);
/* For reads; writes note their accesses themselves. */
void keyspace_touch(const struct keyspace *ks, struct entry *entry);
/* listen: watch->changed is called for every key that is set, altered or deleted; for a collection
 * afterwards, for all others before. It may neither read nor write the keyspace. */
void keyspace_listen(struct keyspace *ks, bool listen);
/* keep: expired keys are absent for readers, but stay until they are deleted, because a replica
 * waits for its primary's DEL. */
void keyspace_keep_expired(struct keyspace *ks, bool keep);
/* Guards all entries there are; each goes to watch->take once. False: no memory, nothing is
 * guarded. */
bool keyspace_guard(struct keyspace *ks);
/* Takes the next guarded piece; false: there is none. */
bool keyspace_take_next(struct keyspace *ks);
/* Ends the guards that are left. */
void keyspace_unguard(struct keyspace *ks);
/* A copy of the entry, which later changes do not affect, to be released by keyspace_let_go().
 * NULL: no memory. */
struct entry *keyspace_ref(struct keyspace *ks, const struct entry *entry);
/* Estimates the bytes that a result of keyspace_ref() keeps in memory. */
size_t keyspace_held_bytes(const struct keyspace *ks, const struct entry *held);
void keyspace_let_go(struct keyspace *ks, struct entry *held);

/* Fills in slot and hash. */
void keyspace_key(const struct keyspace *ks, struct span name, struct key *out);
/* Prefetch keys' cache lines: first the table of each, then all the rest of a group of up to
 * KEY_GROUP_MAX. They change nothing and promise nothing. */
void keyspace_prefetch_table(const struct keyspace *ks, const struct key *key);
/*
 * Prefetches one key's bucket, between those two steps. It does not stall once the table is cached.
 */
void keyspace_prefetch_bucket(const struct keyspace *ks, const struct key *key);
void keyspace_prefetch(const struct keyspace *ks, const struct key *const *keys, size_t count);
/* The same for one or more keys of several keyspaces: keys[i] is in spaces[i]. */
void keyspace_prefetch_across(const struct keyspace *const *spaces, const struct key *const *keys,
			      size_t count);

/* NULL: absent, or expired at now_ms, and then deleted. Valid until the next call that can
 * write. */
struct entry *keyspace_find(struct keyspace *ks, const struct key *key, uint64_t now_ms);
/* Sets the key to a string, whatever it was. expire_ms 0: never. KEY_OK or KEY_FULL. */
enum key_result keyspace_put(struct keyspace *ks, const struct key *key, struct span value,
			     uint64_t expire_ms);
/* The same with a collection, which is not empty. Takes ownership: if there is no room for the key,
 * the collection is destroyed. */
enum key_result keyspace_put_collection(struct keyspace *ks, const struct key *key,
					struct collection *c, uint64_t expire_ms);
/* Where collections of this keyspace are freed in steps. */
struct graveyard *keyspace_graves(struct keyspace *ks);
/* Called before and after each change of an entry's collection. elements: how many have changed. */
void keyspace_edit(struct keyspace *ks, const struct key *key);
void keyspace_edited(struct keyspace *ks, struct entry *entry, uint64_t elements);
/* A collection that is set or deleted as a whole counts as one change; this adds its other
 * elements. */
void keyspace_count_changes(struct keyspace *ks, uint64_t more);
/* A string of len bytes that the caller fills: old bytes kept as far as they go, the rest zero;
 * expiry kept. NULL: no memory. */
uint8_t *keyspace_resize(struct keyspace *ks, const struct key *key, size_t len, uint64_t now_ms);
/* KEY_OK, KEY_ABSENT (also when it had expired) or KEY_FULL. expire_ms 0: persist. */
enum key_result keyspace_expire(struct keyspace *ks, const struct key *key, uint64_t expire_ms,
				uint64_t now_ms);
/* Returns false if the key was absent or had expired. */
bool keyspace_delete(struct keyspace *ks, const struct key *key, uint64_t now_ms);
void keyspace_clear(struct keyspace *ks);
/* The same in a short time, however many there are: keyspace_release_some() frees them later. held:
 * bytes of the allocator that are no keys. */
void keyspace_flush(struct keyspace *ks, size_t held);
/* Returns about how many bytes that were flushed stay until a snapshot has taken them. */
size_t keyspace_flushed_bytes_guarded(const struct keyspace *ks);

uint64_t keyspace_count(const struct keyspace *ks);
uint64_t keyspace_expires_count(const struct keyspace *ks);
/* Hashes some of whose fields have a time of their own. */
uint64_t keyspace_timed_hashes(const struct keyspace *ks);
/* The sum of the expiry times of keys, and the number of those keys. */
struct expiry_sum {
	unsigned __int128 ms;
	uint64_t keys;
};
void keyspace_add_expiry(const struct keyspace *ks, struct expiry_sum *sum);
/* Their average time to live, ms. */
uint64_t expiry_average_ttl(const struct expiry_sum *sum, uint64_t now_ms);
const struct keyspace_counters *keyspace_counters(const struct keyspace *ks);

/* Visits the entries of one bucket and returns the next cursor, 0 at the end. Cursors are opaque; 0
 * begins. Here and below visit may not write. */
uint64_t keyspace_scan(const struct keyspace *ks, uint64_t cursor,
		       void (*visit)(void *owner, const struct entry *entry), void *owner);
/* The keys of one slot. */
uint32_t keyspace_slot_count(const struct keyspace *ks, uint16_t slot);
void keyspace_slot_visit(const struct keyspace *ks, uint16_t slot,
			 void (*visit)(void *owner, const struct entry *entry), void *owner);
/* Deletes them all; returns how many there were. */
uint32_t keyspace_slot_clear(struct keyspace *ks, uint16_t slot);
/* A random entry, NULL if there is none. */
const struct entry *keyspace_random(const struct keyspace *ks, struct prng *prng);
/* Visits entries, or only those that expire, bucket after bucket from where the last call ended: at
 * least want of them, or all there are. Returns how many. */
unsigned keyspace_sample(struct keyspace *ks, unsigned want, bool expiring,
			 void (*visit)(void *owner, const struct entry *entry), void *owner);
/* Deletes expired keys and fields, in the slots that are due; looks at so many buckets at most.
 * True: something is due still. */
bool keyspace_expire_some(struct keyspace *ks, unsigned buckets, uint64_t now_ms);
/* When keyspace_expire_some() has work next, ms; it may find nothing then. EXPIRY_NEVER: nothing
 * has a time, or what has expired is kept. */
uint64_t keyspace_next_due(const struct keyspace *ks);
/* Called after each change to the times of a hash's fields; due_ms: the earliest of them. From now
 * on each visit of its slot calls watch->fields_due. EXPIRY_NEVER: no field has a time any more. */
void keyspace_note_fields(struct keyspace *ks, const struct key *key, struct entry *entry,
			  uint64_t due_ms);
/* Releases some of what was flushed, and of large collections that were deleted; true: nothing is
 * left but what is guarded. Their memory counts as used until then. */
bool keyspace_release_some(struct keyspace *ks, unsigned nodes);
void keyspace_check(const struct keyspace *ks);
