/* app/db/exec/clients/watch.c - counts of changes, by key, for the keys that somebody watches. A
 * slot has a table while one of its keys is watched. Any server may free it, so it is in the keys'
 * memory.
 *
 * Rejected: marking the sessions that watch, as Redis does. They live on other lcores, so a write
 * would have to send mail. Rejected, too: a version in every entry, which costs every key memory.
 */
#include "app/db/exec/clients/watch.h"

#include <string.h>

#include "app/db/exec/own_times.h"
#include "app/db/exec/server_internal.h"

static size_t
size_of(const struct watched_key *k)
{
	return sizeof(*k) + k->len;
}

static bool
is_named(const struct watched_key *k, const struct key *key)
{
	return k->node.hash == key->hash &&
	       span_equal((struct span){k->name, k->len}, (struct span){key->at, key->len});
}

static struct chain_table *
table_of(const struct server *server, uint16_t slot)
{
	struct slot_watches *s = keyspace_listeners(server->keys, slot);
	return s != NULL ? &s->keys : NULL;
}

static struct watched_key *
find(const struct server *server, const struct key *key)
{
	const struct chain_table *t = table_of(server, key->slot);
	struct chain_node *node;
	if (t == NULL)
		return NULL;
	LIST_FOREACH (node, chain_table_bucket(t, key->hash), link) {
		struct watched_key *k = (struct watched_key *)node;
		if (is_named(k, key) && k->db == keyspace_selected(server->keys))
			return k;
	}
	return NULL;
}

struct slot_watches *
slot_watches_open(struct server *server, uint16_t slot)
{
	struct slot_watches *s = keyspace_listeners(server->keys, slot);
	if (s != NULL)
		return s;
	s = server->watch_allocator->alloc(server->watch_allocator, sizeof(*s));
	if (s != NULL) {
		chain_table_init(&s->keys);
		s->own_times = NULL;
	}
	keyspace_set_listeners(server->keys, slot, s);
	return s;
}

static void
free_slot(struct server *server, uint16_t slot)
{
	struct allocator *a = server->watch_allocator;
	struct slot_watches *s = keyspace_listeners(server->keys, slot);
	own_times_free_slot(server, s);
	chain_table_clear(&s->keys, a);
	a->release(a, s, sizeof(*s));
	keyspace_set_listeners(server->keys, slot, NULL);
}

void
slot_watches_close(struct server *server, uint16_t slot)
{
	const struct slot_watches *s = keyspace_listeners(server->keys, slot);
	if (s != NULL && s->keys.count == 0 && s->own_times == NULL)
		free_slot(server, slot);
}

struct watched_key *
watched_key_open(struct server *server, const struct key *key)
{
	struct allocator *a = server->watch_allocator;
	struct watched_key *k = find(server, key);
	if (k != NULL)
		return k;
	k = a->alloc(a, sizeof(*k) + key->len);
	struct slot_watches *s = k != NULL ? slot_watches_open(server, key->slot) : NULL;
	if (s == NULL) {
		a->release(a, k, sizeof(*k) + key->len);
		return NULL;
	}
	*k = (struct watched_key){.node.hash = key->hash,
				  .db = (uint16_t)keyspace_selected(server->keys),
				  .slot = key->slot,
				  .len = key->len};
	LIST_INIT(&k->watches);
	TAILQ_INIT(&k->places);
	if (key->len > 0)
		memcpy(k->name, key->at, key->len);
	chain_table_add(&s->keys, a, &k->node);
	return k;
}

void
watched_key_close(struct server *server, struct watched_key *k)
{
	if (!LIST_EMPTY(&k->watches) || !TAILQ_EMPTY(&k->places) || k->ready)
		return;
	struct chain_table *t = table_of(server, k->slot);
	chain_table_remove(t, server->watch_allocator, &k->node);
	slot_watches_close(server, k->slot);
	server->watch_allocator->release(server->watch_allocator, k, size_of(k));
}

bool
watched_key_is_moving(const struct server *server, const struct key *key)
{
	const struct chain_table *t = table_of(server, key->slot);
	const struct chain_node *node;
	if (t == NULL)
		return false;
	LIST_FOREACH (node, chain_table_bucket(t, key->hash), link) {
		const struct watched_key *k = (const struct watched_key *)node;
		if (is_named(k, key) &&
		    atomic_load_explicit(&k->transfers, memory_order_relaxed) > 0)
			return true;
	}
	return false;
}

struct key
watched_key_select(struct server *server, const struct watched_key *k)
{
	keyspace_select(server->keys, k->db);
	return (struct key){.at = k->name, .len = k->len, .slot = k->slot, .hash = k->node.hash};
}

/* Searches the chain and the key's watches side by side, so the shorter list decides the cost. */
static bool
is_in_chain(const struct watch *chain, const struct watched_key *k)
{
	const struct watch *of_key = LIST_FIRST(&k->watches);
	for (const struct watch *w = chain; w != NULL && of_key != NULL; w = w->next) {
		if (w->key == k || of_key->chain_id == chain->chain_id)
			return true;
		of_key = LIST_NEXT(of_key, link);
	}
	return false;
}

bool
watch_add(struct server *server, struct watch **chain, const struct key *key)
{
	struct watched_key *k = watched_key_open(server, key);
	if (k == NULL)
		return false;
	if (is_in_chain(*chain, k))
		return true;
	struct watch *w = server->watch_allocator->alloc(server->watch_allocator, sizeof(*w));
	if (w == NULL) {
		watched_key_close(server, k);
		return false;
	}
	/* On a primary this deletes an expired key, which then is simply absent. */
	bool there = keyspace_find(server->keys, key, server->unix_ms) != NULL;
	*w = (struct watch){
		.key = k,
		.chain_id = *chain != NULL
				    ? (*chain)->chain_id
				    : ++server->watches.chains * SERVER_GROUP_MAX + server->number,
		.seen = counter_read(&k->changes),
		.next = *chain,
		.expired = !there && keyspace_find(server->keys, key, 0) != NULL,
	};
	server->stats.gauges.watched_keys += LIST_EMPTY(&k->watches);
	LIST_INSERT_HEAD(&k->watches, w, link);
	*chain = w;
	return true;
}

bool
watches_are_clean(struct server *server, const struct watch *chain)
{
	for (const struct watch *w = chain; w != NULL; w = w->next) {
		const struct watched_key *k = w->key;
		struct key key = watched_key_select(server, k);
		bool there = keyspace_find(server->keys, &key, server->unix_ms) != NULL;
		uint64_t changes = counter_read(&k->changes) - w->seen;
		bool hidden = !there && keyspace_find(server->keys, &key, 0) != NULL;
		if (w->expired ? there || changes > 1 : changes > 0 || hidden)
			return false;
	}
	return true;
}

bool
watches_are_dirty(const struct watch *chain)
{
	for (const struct watch *w = chain; w != NULL; w = w->next)
		if (counter_read(&w->key->changes) - w->seen > (w->expired ? 1 : 0))
			return true;
	return false;
}

uint64_t
watches_count(const struct watch *chain)
{
	uint64_t count = 0;
	for (const struct watch *w = chain; w != NULL; w = w->next)
		count++;
	return count;
}

void
watches_release(struct server *server, struct watch *chain)
{
	uint32_t held = keyspace_locks_held(server->keys);
	while (chain != NULL) {
		struct watch *w = chain;
		struct watched_key *k = w->key;
		chain = w->next;
		if (!keyspace_lock(server->keys, k->slot, 0)) {
			w->next = server->watches.left;
			server->watches.left = w;
			server_retry_soon(server);
			continue;
		}
		LIST_REMOVE(w, link);
		server->stats.gauges.watched_keys -= LIST_EMPTY(&k->watches);
		server->watch_allocator->release(server->watch_allocator, w, sizeof(*w));
		watched_key_close(server, k);
		keyspace_unlock(server->keys, held);
	}
}

void
watches_release_left(struct server *server)
{
	struct watch *left = server->watches.left;
	server->watches.left = NULL;
	watches_release(server, left);
}

static void
make_ready(struct server *server, struct watched_key *k)
{
	if (TAILQ_EMPTY(&k->places) || k->ready)
		return;
	k->ready = true;
	TAILQ_INSERT_TAIL(&server->blocked_clients.ready, k, ready_link);
}

void
watch_wake(struct server *server, struct span name)
{
	struct key key;
	keyspace_key(server->keys, name, &key);
	struct watched_key *k = find(server, &key);
	if (k != NULL)
		make_ready(server, k);
}

void
watch_choose_listening(struct server *server)
{
	keyspace_listen(server->keys,
			server->notices.classes != 0 || tracking_is_on(server->group));
}

void
watch_note_change(void *owner, const struct key *key, bool expired)
{
	struct server *server = owner;
	struct watched_key *k = find(server, key);
	own_times_note_change(server, key);
	tracking_note_change(server, key, expired);
	if (server->notices.classes != 0)
		notify_note(server, (struct span){key->at, key->len});
	if (k == NULL)
		return;
	counter_add(&k->changes, 1);
	make_ready(server, k);
}

void
watch_note_clear(void *owner, uint16_t slot)
{
	struct server *server = owner;
	const struct chain_table *t = table_of(server, slot);
	CHAIN_FOREACH (node, t) {
		const struct watched_key *k = (const struct watched_key *)node;
		if (k->db != keyspace_selected(server->keys))
			continue;
		struct key key = watched_key_select(server, k);
		if (keyspace_find(server->keys, &key, 0) != NULL)
			watch_note_change(server, &key, false);
	}
	own_times_note_clear(server, slot);
}

/* A key that has expired counts as absent, and is deleted here so that it does not arrive. */
static void
note_swap(struct server *server, struct watched_key *k, uint32_t other)
{
	struct key key = watched_key_select(server, k);
	bool leaves = keyspace_find(server->keys, &key, server->unix_ms) != NULL;
	keyspace_select(server->keys, other);
	bool arrives = keyspace_find(server->keys, &key, server->unix_ms) != NULL;
	if (!leaves && !arrives)
		return;
	counter_add(&k->changes, 1);
	make_ready(server, k);
}

static void
note_swap_in(struct server *server, const struct chain_table *t, uint32_t first, uint32_t second)
{
	CHAIN_FOREACH (node, t) {
		struct watched_key *k = (struct watched_key *)node;
		if (k->db == first || k->db == second)
			note_swap(server, k, k->db == first ? second : first);
	}
}

void
watch_note_swap(struct server *server, uint32_t first, uint32_t second)
{
	for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
		const struct chain_table *t = table_of(server, (uint16_t)slot);
		if (t == NULL)
			continue;
		note_swap_in(server, t, first, second);
		own_times_note_swap(server, (uint16_t)slot, first, second);
	}
}

static void
free_key(struct allocator *a, struct watched_key *k)
{
	while (!LIST_EMPTY(&k->watches)) {
		struct watch *w = LIST_FIRST(&k->watches);
		LIST_REMOVE(w, link);
		a->release(a, w, sizeof(*w));
	}
	a->release(a, k, size_of(k));
}

void
watch_tables_free(struct server *server)
{
	for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
		struct chain_table *t = table_of(server, (uint16_t)slot);
		if (t == NULL)
			continue;
		for (struct chain_node *n = chain_table_next(t, NULL), *next; n != NULL; n = next) {
			next = chain_table_next(t, n);
			free_key(server->watch_allocator, (struct watched_key *)n);
		}
		free_slot(server, (uint16_t)slot);
	}
}
