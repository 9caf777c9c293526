/* app/db/exec/own_times.c - two levels of sorted sets, with times as scores. A slot has one for
 * each database, of the hashes of its keys. Each server has a schedule of the slots in which it has
 * set a time, so it takes no lock to find that nothing is due. */
#include "app/db/exec/own_times.h"

#include <string.h>

#include "app/db/exec/server_internal.h"
#include "proto/base/elapsed.h"

#define PER_STEP 32u /* keys, between two checks of the turn's budget */
/* The longest time between two visits of a slot, since another server may have emptied it. */
#define VISIT_MS 10000u

struct own_times { /* of one slot and database */
	struct own_times *next;
	struct collection *keys; /* never empty for longer than the slot's next visit */
	uint32_t db;
};

/* Returns the least time in a sorted set, or UINT64_MAX if it is empty. */
static uint64_t
seek_first(const struct collection *c, struct tree_cursor *at)
{
	zset_seek_score(c, 0, false, at);
	if (tree_at_end(at))
		return UINT64_MAX;
	struct item item = tree_item(at);
	return (uint64_t)item_score(&item);
}

/* ---- a server's schedule ---- */

static bool
set_visit(struct server *server, uint16_t slot, uint64_t at_ms)
{
	struct span name = {(const uint8_t *)&slot, sizeof(slot)};
	return zset_put(server->allocator, &server->rules, server->own_times, name,
			(double)sooner(at_ms, server->wall_ms + VISIT_MS)) != PUT_FULL;
}

/* Has the slot visited at that time, or sooner. Returns false without memory. */
static bool
schedule(struct server *server, uint16_t slot, uint64_t at_ms)
{
	struct span name = {(const uint8_t *)&slot, sizeof(slot)};
	double known_ms;
	if (server->own_times == NULL)
		server->own_times = collection_create(server->allocator, VALUE_ZSET);
	if (server->own_times == NULL)
		return false;
	if (zset_score(&server->rules, server->own_times, name, &known_ms) &&
	    known_ms <= (double)at_ms)
		return true;
	return set_visit(server, slot, at_ms);
}

void
own_times_free(struct server *server)
{
	if (server->own_times != NULL)
		collection_destroy(server->allocator, server->own_times);
	server->own_times = NULL;
}

/* ---- a slot's records ---- */

static struct span
name_of(const struct key *key)
{
	return (struct span){(const uint8_t *)&key->hash, sizeof(key->hash)};
}

/* Returns the link to the records of the selected database. It holds NULL if there are none. */
static struct own_times **
find(const struct server *server, struct slot_watches *slot)
{
	struct own_times **link = &slot->own_times;
	while (*link != NULL && (*link)->db != keyspace_selected(server->keys))
		link = &(*link)->next;
	return link;
}

static void
drop(struct server *server, struct own_times **link)
{
	struct allocator *a = server->watch_allocator;
	struct own_times *times = *link;
	*link = times->next;
	collection_destroy(a, times->keys);
	a->release(a, times, sizeof(*times));
}

void
own_times_free_slot(struct server *server, struct slot_watches *slot)
{
	while (slot->own_times != NULL)
		drop(server, &slot->own_times);
}

/* Returns the slot's records of the selected database, which are created if need be, or NULL. */
static struct own_times *
open_times(struct server *server, uint16_t slot)
{
	struct allocator *a = server->watch_allocator;
	struct slot_watches *watches = slot_watches_open(server, slot);
	if (watches == NULL)
		return NULL;
	struct own_times **link = find(server, watches);
	if (*link != NULL)
		return *link;
	struct own_times *times = a->alloc(a, sizeof(*times));
	struct collection *keys = times != NULL ? collection_create(a, VALUE_ZSET) : NULL;
	if (keys == NULL) {
		a->release(a, times, sizeof(*times));
		return NULL;
	}
	*times = (struct own_times){.keys = keys, .db = keyspace_selected(server->keys)};
	return *link = times;
}

/* Without memory the key stays until this node becomes a primary. */
static void
remember(struct server *server, const struct key *key, uint64_t at_ms)
{
	struct own_times *times =
		schedule(server, key->slot, at_ms) ? open_times(server, key->slot) : NULL;
	if (times == NULL || zset_put(server->watch_allocator, &server->rules, times->keys,
				      name_of(key), (double)at_ms) == PUT_FULL)
		server->counters.own_times_dropped++;
}

void
own_times_note(struct server *server, const struct call *call)
{
	struct call_keys k;
	if (!command_keys(call->command, call->argv, call->argc, &k))
		return;
	for (uint32_t i = 0; i < call_keys_count(&k); i++) {
		struct key key;
		keyspace_key(server->keys, call->argv[call_keys_at(&k, i)], &key);
		const struct entry *e = keyspace_find(server->keys, &key, 0);
		if (e != NULL && entry_expire_ms(e) != 0)
			remember(server, &key, entry_expire_ms(e));
	}
}

/* The report may precede the change, so the key is only marked as due. */
void
own_times_note_change(struct server *server, const struct key *key)
{
	struct slot_watches *watches = keyspace_listeners(server->keys, key->slot);
	const struct own_times *times = watches != NULL ? *find(server, watches) : NULL;
	double at_ms;
	if (times != NULL && zset_score(&server->rules, times->keys, name_of(key), &at_ms) &&
	    schedule(server, key->slot, 0))
		(void)zset_put(server->watch_allocator, &server->rules, times->keys, name_of(key),
			       0);
}

void
own_times_note_clear(struct server *server, uint16_t slot)
{
	struct own_times **link = find(server, keyspace_listeners(server->keys, slot));
	if (*link == NULL)
		return;
	drop(server, link);
	(void)schedule(server, slot, 0); /* the visit frees the rest */
}

void
own_times_note_swap(struct server *server, uint16_t slot, uint32_t first, uint32_t second)
{
	const struct slot_watches *watches = keyspace_listeners(server->keys, slot);
	for (struct own_times *times = watches->own_times; times != NULL; times = times->next)
		if (times->db == first || times->db == second)
			times->db = times->db == first ? second : first;
}

/* ---- expiry ---- */

/* Takes the record at the cursor, and deletes its key if that has expired. */
static void
check_key(struct server *server, uint16_t slot, const struct own_times *times,
	  struct tree_cursor *at)
{
	uint64_t hash;
	struct key key;
	memcpy(&hash, tree_item(at).name.at, sizeof(hash));
	(void)zset_remove_at(server->watch_allocator, &server->rules, times->keys, at);
	keyspace_select(server->keys, times->db);
	const struct entry *e = keyspace_find_hash(server->keys, slot, hash);
	if (e == NULL || entry_expire_ms(e) == 0)
		return;
	keyspace_key_in(server->keys, entry_key(e), slot, &key);
	if (entry_expire_ms(e) > server->unix_ms) {
		remember(server, &key, entry_expire_ms(e));
		return;
	}
	keyspace_keep_expired(server->keys, false);
	(void)keyspace_find(server->keys, &key, server->unix_ms);
	keyspace_keep_expired(server->keys, true);
}

/* Checks one key of a locked slot if one is due. Returns when the slot needs its next visit, or
 * UINT64_MAX if it has no records left. */
static uint64_t
visit(struct server *server, uint16_t slot)
{
	struct slot_watches *watches = keyspace_listeners(server->keys, slot);
	uint64_t next_ms = UINT64_MAX;
	if (watches == NULL)
		return next_ms;
	for (struct own_times **link = &watches->own_times; *link != NULL;) {
		struct tree_cursor at;
		uint64_t at_ms = node_role(server->group) != ROLE_PRIMARY
					 ? seek_first((*link)->keys, &at)
					 : UINT64_MAX;
		if (at_ms <= server->unix_ms) {
			check_key(server, slot, *link, &at);
			return 0;
		}
		if (at_ms == UINT64_MAX)
			drop(server, link);
		else
			link = &(*link)->next;
		next_ms = sooner(next_ms, at_ms);
	}
	slot_watches_close(server, slot);
	return next_ms;
}

enum step_result
own_times_expire_some(struct server *server)
{
	for (unsigned i = 0; i < PER_STEP; i++) {
		struct tree_cursor at;
		uint16_t slot;
		uint64_t next_ms = seek_first(server->own_times, &at);
		if (next_ms == UINT64_MAX) {
			own_times_free(server);
			return STEP_DONE;
		}
		if (next_ms > server->unix_ms && node_role(server->group) != ROLE_PRIMARY)
			return STEP_DONE;
		memcpy(&slot, tree_item(&at).name.at, sizeof(slot));
		if (!server_lock(server, slot))
			return STEP_BUSY;
		next_ms = visit(server, slot);
		if (next_ms == UINT64_MAX)
			(void)zset_remove_at(server->allocator, &server->rules, server->own_times,
					     &at);
		else if (next_ms != 0)
			(void)set_visit(server, slot, next_ms);
		server_unlock(server);
		turn_spend(server, 1);
	}
	return STEP_MORE;
}
