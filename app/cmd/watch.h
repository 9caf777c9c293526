/* app/cmd/watch.h - WATCH: did anything happen to these keys since?
 *
 *     session.watches --> watch --next--> watch --next--> NULL        a key of each, of any member
 *                           |               |
 *                           v               v
 *     member's table     watched_key     watched_key                  one per key that anybody
 *                                                                     watches; counts its changes
 *
 * O1  A watch belongs to the member that owns its key: it is made, asked and released there, or
 *     inside a barrier. Sessions only hold the chain.
 * O2  A key has changed when the keyspace reports it (keyspace_listen()): after a command, expiry,
 *     eviction, FLUSHALL, MIGRATE, the loss of its slot, or our primary's stream. While nobody
 *     watches a member's keys, that costs a write one branch.
 * O3  A key that had expired at WATCH, and which has only been deleted since, has not changed.
 *     Clients that wait for a key (blocked_client.h) queue at the same watched_key, and hear of it
 *     by the same change.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "app/cmd/chain_table.h"
#include "proto/base/counter.h"
#include "proto/base/span.h"

struct key;
struct server;
struct blocked_client_place;
struct watch;

struct watched_key {
	struct chain_node node; /* first, with the key's hash */
	LIST_HEAD(, watch) watches;
	TAILQ_HEAD(place_list, blocked_client_place) places; /* blocked clients, the oldest first */
	TAILQ_ENTRY(watched_key) ready_link;
	/* It has changed while a client was blocked on it: it is in a list of its member's
	 * blocked clients, or being served. */
	bool ready;
	bool needed; /* a client has waited here that must be told if the key is deleted */
	_Atomic uint64_t changes; /* read by the lcores whose sessions watch it */
	uint16_t slot;
	uint32_t len;
	uint8_t name[];
};

/* Returns the watched_key of a key, which is created if need be and counts changes from then on.
 * Returns NULL if there is no memory. The caller adds a watch or a place to it, or calls
 * watched_key_close(). */
struct watched_key *watched_key_open(struct server *key_owner, const struct key *key);
/* Turns the keyspace's reports of changes on or off: they are needed for WATCH, blocked clients and
 * notifications (notify.h). */
void watch_listen(struct server *server);
/* Frees a watched_key if no session watches it and no client is blocked on it. */
void watched_key_close(struct server *key_owner, struct watched_key *k);

/* Adds a watch to the chain, unless the key is in it already. Returns false without memory. */
bool watch_add(struct server *key_owner, struct watch **chain, const struct key *key);
/* Returns true if none of the keys has changed. It deletes those that have expired, which counts as
 * a change. */
bool watches_are_clean(struct server *server, const struct watch *chain);
/* Returns whether some key is known to have changed, without checking expiry. Call it on the
 * session's lcore while none of its commands runs elsewhere, or inside a barrier. */
bool watches_are_dirty(const struct watch *chain);
/* Frees the chain. Its keys must be this member's, unless inside a barrier (O1). */
void watches_release(struct server *server, struct watch *chain);
/* Returns the members that own the keys, a bit each. */
uint32_t watches_members(const struct watch *chain);
/* This is keyspace_watch.changed; owner is the server. */
void watch_note_change(void *owner, struct span name, uint64_t hash);
/* Serves clients that are blocked on the key, though for WATCH it has not changed. */
void watch_wake(struct server *key_owner, struct span name);
/* Frees the table, with all watches of this member's keys, whichever session they belong to. */
void watch_table_free(struct server *server);

/* Takes over the watches of a session that has ended. It frees those of this member's keys;
 * server_release_left_watches() frees the others inside the next barrier. */
void watches_leave(struct server *server, struct watch *chain);
bool server_has_left_watches(const struct server *server);
void server_release_left_watches(struct server *server);
