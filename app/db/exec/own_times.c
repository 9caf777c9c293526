/* app/db/exec/own_times.c - a sorted set with the keys' times as scores. Each member is the number
 * of a database, followed by the key. */
#include "app/db/exec/own_times.h"

#include <string.h>

#include "app/db/exec/server_internal.h"
#include "proto/base/bytes.h"

#define PER_STEP 32u /* keys, between two checks of the turn's budget */
#define DB_SIZE  2u

static void
remember(struct server *server, struct span name, uint64_t expire_ms)
{
	struct allocator *a = server->allocator;
	size_t size = DB_SIZE + name.len;
	uint8_t *member = a->alloc(a, size);
	if (member != NULL) {
		store_le16(member, (uint16_t)keyspace_selected(server->keys));
		memcpy(member + DB_SIZE, name.at, name.len);
	}
	if (server->own_times == NULL)
		server->own_times = collection_create(a, VALUE_ZSET);
	/* Without memory the key stays until this node becomes a primary. */
	if (member == NULL || server->own_times == NULL ||
	    zset_put(a, &server->rules, server->own_times, (struct span){member, size},
		     (double)expire_ms) == PUT_FULL)
		server->counters.own_times_dropped++;
	a->release(a, member, size);
}

void
own_times_note(struct server *server, const struct call *call)
{
	struct call_keys k;
	if (!command_keys(call->command, call->argv, call->argc, &k))
		return;
	for (uint32_t i = 0; i < call_keys_count(&k); i++) {
		struct key key;
		struct span name = call->argv[call_keys_at(&k, i)];
		keyspace_key(server->keys, name, &key);
		const struct entry *e = keyspace_find(server->keys, &key, 0);
		if (e != NULL && entry_expire_ms(e) != 0)
			remember(server, name, entry_expire_ms(e));
	}
}

/* Returns when the next key expires, or UINT64_MAX if there is none. */
static uint64_t
seek_first(const struct server *server, struct tree_cursor *at)
{
	zset_seek_score(server->own_times, 0, false, at);
	if (tree_at_end(at))
		return UINT64_MAX;
	struct item item = tree_item(at);
	return (uint64_t)item_score(&item);
}

/* The key's expiry may have been changed or removed since it was remembered. Returns false if its
 * slot is busy. */
static bool
expire_key(struct server *server, struct tree_cursor *at)
{
	struct key key;
	struct span member = tree_item(at).name;
	keyspace_key(server->keys, (struct span){member.at + DB_SIZE, member.len - DB_SIZE}, &key);
	if (!server_lock(server, key.slot))
		return false;
	keyspace_select(server->keys, load_le16(member.at));
	const struct entry *e = keyspace_find(server->keys, &key, 0);
	bool later = e != NULL && entry_expire_ms(e) > server->unix_ms;
	if (!later) {
		keyspace_keep_expired(server->keys, false);
		(void)keyspace_find(server->keys, &key, server->unix_ms);
		keyspace_keep_expired(server->keys, true);
	}
	(void)zset_remove_at(server->allocator, &server->rules, server->own_times, at);
	if (later)
		remember(server, entry_key(e), entry_expire_ms(e));
	server_unlock(server);
	return true;
}

enum step_result
own_times_expire_some(struct server *server)
{
	struct tree_cursor at;
	for (unsigned i = 0; i < PER_STEP; i++) {
		uint64_t next_ms = server_is_replica(server) ? seek_first(server, &at) : UINT64_MAX;
		if (next_ms == UINT64_MAX)
			own_times_free(server);
		if (next_ms > server->unix_ms)
			return STEP_DONE;
		if (!expire_key(server, &at))
			return STEP_BUSY;
		turn_spend(server, 1);
	}
	return STEP_MORE;
}

void
own_times_free(struct server *server)
{
	if (server->own_times != NULL)
		collection_destroy(server->allocator, server->own_times);
	server->own_times = NULL;
}
