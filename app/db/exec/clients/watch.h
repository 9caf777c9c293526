/* app/db/exec/clients/watch.h - keys that somebody has an interest in: WATCH, blocked clients and
 * MIGRATE.
 *
 *     session.watches --> watch --next--> watch --next--> NULL        a key of each
 *                           |               |
 *                           v               v
 *     the slot's table   watched_key     watched_key                  one per key that anybody
 *                                                                     watches; counts its changes
 *
 * - A watched key and its watches belong to the slot: they are made, asked and released under
 *   its lock, by any server. Sessions only hold the chain.
 * - A key has changed when the keyspace reports it: after a command, expiry, eviction, FLUSHALL,
 *   MIGRATE, the loss of its slot, or our primary's stream. While nobody watches a key of the
 *   slot, that costs a write one branch.
 * - A key that had expired at WATCH, and which has only been deleted since, has not changed.
 *   Clients that wait for a key (blocked_client.h) queue at the same watched_key, and hear of it
 *   by the same change.
 * - Rule "Unwatching never waits". Ending a watch never waits. If its slot is busy, it is released
 *   in a later tick.
 * - Functions that take a key mean that of the selected database.
 */
#pragma once
#include <stdint.h>
#include <sys/queue.h>

#include "app/db/store/chain_table.h"
#include "proto/base/counter.h"
#include "proto/base/span.h"

struct key;
struct own_times;
struct server;
struct blocked_client_place;

struct watch {
	LIST_ENTRY(watch) link; /* of its key */
	struct watch *next;     /* of its chain */
	struct watched_key *key;
	uint64_t chain_id; /* tells the watches of one key apart */
	uint64_t seen;     /* the key's changes at WATCH */
	/* The key existed but had expired: a replica waits for its primary's DEL. */
	bool expired;
};

struct watched_key {
	struct chain_node node; /* first, with the key's hash */
	LIST_HEAD(, watch) watches;
	TAILQ_HEAD(place_list, blocked_client_place) places; /* blocked clients, the oldest first */
	TAILQ_ENTRY(watched_key) ready_link;
	/* It has changed while a client was blocked on it: it is in a list of some server's blocked
	 * clients, or being served. */
	bool ready;
	uint32_t needed; /* places of clients that must be told if the key is deleted */
	/* These two are also used without the lock, by the holder of a watch. */
	_Atomic uint64_t changes;
	_Atomic uint32_t transfers; /* that are moving the key: its writers wait */
	uint16_t db, slot;
	uint32_t len;
	uint8_t name[];
};

struct slot_watches { /* the keyspace's listeners of a slot */
	struct chain_table keys;
	struct own_times *own_times; /* own_times.h */
};

struct watches {         /* of one server */
	uint64_t chains; /* that were begun here */
	/* Ended watches whose slots were busy (rule "Unwatching never waits"). */
	struct watch *left;
};

/* Returns the slot's record, which is created if need be, or NULL without memory. */
struct slot_watches *slot_watches_open(struct server *server, uint16_t slot);
/* Frees the slot's record if it is empty. */
void slot_watches_close(struct server *server, uint16_t slot);

/* Returns the watched_key of a key, which is created if need be and counts changes from then on.
 * Returns NULL if there is no memory. The caller adds a watch or a place to it, or calls
 * watched_key_close(). */
struct watched_key *watched_key_open(struct server *server, const struct key *key);
/* Frees a watched_key if it has no watch and no client is blocked on it. */
void watched_key_close(struct server *server, struct watched_key *k);
/* Returns whether MIGRATE is moving a key of that name in any database. */
bool watched_key_is_moving(const struct server *server, const struct key *key);
/* Selects the key's database, and returns the key. */
struct key watched_key_select(struct server *server, const struct watched_key *k);

/* Adds a watch to the chain, unless the key is in it already. Returns false without memory. */
bool watch_add(struct server *server, struct watch **chain, const struct key *key);
/* Returns true if none of the keys has changed. It deletes those that have expired, which counts as
 * a change. */
bool watches_are_clean(struct server *server, const struct watch *chain);
/* Returns whether some key is known to have changed, without checking expiry. It needs no lock. */
bool watches_are_dirty(const struct watch *chain);
uint64_t watches_count(const struct watch *chain);
/* Frees the chain, now or later (rule "Unwatching never waits"). It needs no lock. */
void watches_release(struct server *server, struct watch *chain);
/* Frees the watches whose slots were busy. */
void watches_release_left(struct server *server);
/* Has the keyspace report every change, if notifications or client tracking need that. */
void watch_choose_listening(struct server *server);
/* These are keyspace_watch.changed and clears; owner is the server. */
void watch_note_change(void *owner, const struct key *key, bool expired);
void watch_note_clear(void *owner, uint16_t slot);
/* Notes a change of each watched key of two databases that exists in either. Call it inside a
 * barrier, before they are swapped. */
void watch_note_swap(struct server *server, uint32_t first, uint32_t second);
/* Serves clients that are blocked on the key, though for WATCH it has not changed. */
void watch_wake(struct server *server, struct span name);
/* Frees the tables of all slots with their watches, whichever session they belong to. */
void watch_tables_free(struct server *server);
