/* app/store/keyspace.h - the keys of one data lcore, a table per slot.
 *
 * K1  A request reaches the lcore that owns its slot before it reaches this file: no lock, no
 *     atomic.
 * K2  No call does more than a bounded piece of growth: a table grows by one bucket at a time.
 * K3  When memory is refused nothing has changed (KEY_FULL).
 * K4  An entry that was there during a whole scan is visited by it at least once.
 * K5  A snapshot is copy-on-write. It guards all keys, then takes them in pieces of 10 to 20.
 *     Before the first change of a guarded key its entry goes to watch->take, perhaps with a
 *     neighbour. keyspace_ref() keeps an entry for longer, and shares large values instead of
 *     copying them.
 * K6  Callers change a collection between keyspace_edit() and keyspace_edited(). Large ones are
 *     released in steps.
 * Times are Unix times in ms.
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

/* Keys that keyspace_prefetch() takes at once. tests/bench/results/parts.txt (bench_parts) has what
 * a cache miss costs alone, and among so many. */
#define KEY_GROUP_MAX 16

enum key_result { KEY_OK, KEY_ABSENT, KEY_FULL };

struct keyspace_counters {
	uint64_t expired;
	uint64_t not_yet; /* keys that active expiry visited before they were due */
	/* This counts entries set or deleted, and elements of collections, as redis-server does for
	 * its save points: without evicted keys. A command that has not raised it has changed
	 * nothing. */
	uint64_t changes;
};

#define FIELDS_GONE 0u /* what fields_due returns for a hash without fields */

/* Each callback may be NULL. Unless noted, they may read the keyspace but not write it. */
struct keyspace_watch {
	void *owner;
	void (*expired)(void *owner,
			const struct entry *entry); /* has expired, about to be deleted */
	void (*take)(void *owner,
		     const struct entry *entry); /* of a guarded piece, see keyspace_guard() */
	void (*changed)(void *owner, struct span name, uint64_t hash); /* see keyspace_listen() */
	/* Deletes a bounded number of expired fields of a hash (see keyspace_note_fields()).
	 * Returns when the next one is due, which may be at once; EXPIRY_NEVER if none has a time;
	 * or FIELDS_GONE if the hash is empty, and the keyspace then deletes its key. It may change
	 * the collection, between keyspace_edit() and keyspace_edited(). */
	uint64_t (*fields_due)(void *owner, const struct key *key, struct entry *entry,
			       uint64_t now_ms);
};

/* Returns an empty keyspace, or NULL if there is no memory. secret keys the hash function. */
struct keyspace *keyspace_create(struct allocator *allocator, const uint8_t secret[16]);
void keyspace_destroy(struct keyspace *ks);

/* watch must outlive the keyspace; NULL: no callbacks. */
void keyspace_set_watch(struct keyspace *ks, const struct keyspace_watch *watch);
/* Sets how accesses are recorded for eviction; NULL records none. access must outlive ks. */
void keyspace_set_access(struct keyspace *ks, const struct access *access);
/* Records a read access to the entry. Functions that write record their own. */
void keyspace_touch(const struct keyspace *ks, struct entry *entry);
/* While listen is true, watch->changed is called for every key that is set, changed or deleted:
 * after a change within a collection, before any other. It must not use the keyspace. */
void keyspace_listen(struct keyspace *ks, bool listen);
/* While keep is true, expired keys are hidden but not deleted, because a replica waits for its
 * primary's DEL. */
void keyspace_keep_expired(struct keyspace *ks, bool keep);
bool keyspace_keeps_expired(const struct keyspace *ks);
/* Begins a snapshot (K5): each present entry will go to watch->take once. Returns false, with
 * nothing guarded, if there is no memory. */
bool keyspace_guard(struct keyspace *ks);
/* Passes the next guarded piece to watch->take. Returns false if none is left. */
bool keyspace_take_next(struct keyspace *ks);
/* Ends the snapshot, without taking the pieces that are left. */
void keyspace_unguard(struct keyspace *ks);
/* Returns a copy of the entry that later changes do not affect, or NULL if there is no memory.
 * Release it with keyspace_unref(). */
struct entry *keyspace_ref(struct keyspace *ks, const struct entry *entry);
/* Estimates the bytes that a result of keyspace_ref() keeps in memory. */
size_t keyspace_ref_bytes(const struct keyspace *ks, const struct entry *ref);
void keyspace_unref(struct keyspace *ks, struct entry *ref);

/* Fills in a key for name, with its slot and hash. It points to name's bytes. */
void keyspace_key(const struct keyspace *ks, struct span name, struct key *out);
/* These prefetch keys: first the table of each, then the rest for a group of up to KEY_GROUP_MAX.
 * They are only hints. */
void keyspace_prefetch_table(const struct keyspace *ks, const struct key *key);
/*
 * Prefetches one key's bucket, between those two steps. It does not stall once the table is cached.
 */
void keyspace_prefetch_bucket(const struct keyspace *ks, const struct key *key);
void keyspace_prefetch(const struct keyspace *ks, const struct key *const *keys, size_t count);
/* Prefetches one or more keys of several keyspaces: keys[i] is in spaces[i]. */
void keyspace_prefetch_across(const struct keyspace *const *spaces, const struct key *const *keys,
			      size_t count);

/* Returns the key's entry, valid until the next call that can write, or NULL. A key that has
 * expired at now_ms is deleted (but see keyspace_keep_expired()); at now_ms 0 none has. */
struct entry *keyspace_find(struct keyspace *ks, const struct key *key, uint64_t now_ms);
/* Sets the key to a copy of the string, whatever it held. expire_ms is a Unix time, or 0 for never.
 * Returns KEY_OK or KEY_FULL. */
enum key_result keyspace_put(struct keyspace *ks, const struct key *key, struct span value,
			     uint64_t expire_ms);
/* Works as keyspace_put(), but shares a blob of the keyspace's allocator instead of copying it. */
enum key_result keyspace_put_blob(struct keyspace *ks, const struct key *key, struct blob *blob,
				  uint64_t expire_ms);
/* Sets the key to a collection, which must not be empty. It takes ownership of c, and destroys it
 * on KEY_FULL. */
enum key_result keyspace_put_collection(struct keyspace *ks, const struct key *key,
					struct collection *c, uint64_t expire_ms);
/* Returns the list of this keyspace's collections that are being freed in steps. */
struct lazyfree *keyspace_lazyfree(struct keyspace *ks);
/* Call these before and after each change of a collection; elements counts what has changed. */
void keyspace_edit(struct keyspace *ks, const struct key *key);
void keyspace_edited(struct keyspace *ks, struct entry *entry, uint64_t elements);
/* A key that is set or deleted as a whole counts as one change; this corrects that to what
 * redis-server counts. A command that changed something must keep a count of at least 1. */
void keyspace_count_changes(struct keyspace *ks, int64_t more);
/* Makes the key a string of len bytes, and returns them for the caller to write. Old bytes and the
 * expiry are kept, new bytes are zero. Returns NULL if there is no memory. */
uint8_t *keyspace_resize(struct keyspace *ks, const struct key *key, size_t len, uint64_t now_ms);
/* Sets the key's expire time, or removes it with 0. Returns KEY_OK, KEY_ABSENT (also if the key had
 * expired) or KEY_FULL. */
enum key_result keyspace_expire(struct keyspace *ks, const struct key *key, uint64_t expire_ms,
				uint64_t now_ms);
/* Returns false if the key was absent or had expired. */
bool keyspace_delete(struct keyspace *ks, const struct key *key, uint64_t now_ms);
/* Deletes all keys, in a time that grows with their number. */
void keyspace_clear(struct keyspace *ks);
/* Deletes all keys quickly; keyspace_release_some() frees them later. other_bytes of the
 * allocator's bytes are not these keys', for keyspace_flushed_bytes_guarded(). */
void keyspace_flush(struct keyspace *ks, size_t other_bytes);
/* Estimates the flushed bytes that cannot be freed until a snapshot has taken them. */
size_t keyspace_flushed_bytes_guarded(const struct keyspace *ks);

uint64_t keyspace_count(const struct keyspace *ks);
uint64_t keyspace_expires_count(const struct keyspace *ks);
/* Returns the number of hashes that have fields with an expire time. */
uint64_t keyspace_timed_hashes(const struct keyspace *ks);
/* Returns how many streams need RDB version 14 (stream_is_extended()). */
uint64_t keyspace_extended_streams(const struct keyspace *ks);
/* Keeps that count. Call it after each change to a stream. */
void keyspace_note_stream(struct keyspace *ks, struct entry *entry);
/* The sum of the expiry times of keys, and the number of those keys. */
struct expiry_sum {
	unsigned __int128 ms;
	uint64_t keys;
};
void keyspace_add_expiry(const struct keyspace *ks, struct expiry_sum *sum);
/* Returns their average time to live, in ms. */
uint64_t expiry_average_ttl(const struct expiry_sum *sum, uint64_t now_ms);
/* The counters stay at this address, and current, as long as the keyspace exists. */
const struct keyspace_counters *keyspace_counters(const struct keyspace *ks);

/* Visits the entries of one bucket and returns the next cursor, 0 at the end. Cursors are opaque; 0
 * begins. Here and below visit may not write. */
uint64_t keyspace_scan(const struct keyspace *ks, uint64_t cursor,
		       void (*visit)(void *owner, const struct entry *entry), void *owner);
/* These count and visit the keys of one slot. */
uint32_t keyspace_slot_count(const struct keyspace *ks, uint16_t slot);
void keyspace_slot_visit(const struct keyspace *ks, uint16_t slot,
			 void (*visit)(void *owner, const struct entry *entry), void *owner);
/* Deletes the keys of one slot, and returns how many there were. */
uint32_t keyspace_slot_clear(struct keyspace *ks, uint16_t slot);
/* Returns a random entry, or NULL. It may have expired. All have about the same chance. */
const struct entry *keyspace_random(const struct keyspace *ks, struct prng *prng);
/* Walks the keys from a random place, and returns the first that has not expired at now_ms, or
 * NULL. It deletes nothing, and visits each key once at most. */
const struct entry *keyspace_any_live(const struct keyspace *ks, struct prng *prng,
				      uint64_t now_ms);
/* Works as keyspace_random(), but can be limited to entries that expire. */
const struct entry *keyspace_sample(const struct keyspace *ks, bool expiring, struct prng *prng);
/* Returns an entry whose key has this slot and hash, or NULL. It may have expired. */
const struct entry *keyspace_find_hash(const struct keyspace *ks, uint16_t slot, uint64_t hash);
/* Does a step of active expiry: deletes expired keys and fields in at most so many buckets. Returns
 * true if more is due. */
bool keyspace_expire_some(struct keyspace *ks, unsigned buckets, uint64_t now_ms);
/* Returns the Unix time at which keyspace_expire_some() may have work next; EXPIRY_NEVER if nothing
 * has a time, or if expired keys are kept. */
uint64_t keyspace_next_due(const struct keyspace *ks);
/* Call this after each change to the times of a hash's fields. due_ms is the earliest, or
 * EXPIRY_NEVER if none is left. Active expiry then calls watch->fields_due for the hash. */
void keyspace_note_fields(struct keyspace *ks, const struct key *key, struct entry *entry,
			  uint64_t due_ms);
/* Frees a part of the flushed keys and deleted collections, whose memory counts as used until then.
 * Returns true if nothing is left but what a snapshot still needs. */
bool keyspace_release_some(struct keyspace *ks, unsigned nodes);
void keyspace_check(const struct keyspace *ks);
