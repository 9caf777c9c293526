/* app/cmd/watch.c - counts of changes, by key, for the keys that somebody watches.
 *
 * Rejected: marking the sessions that watch, as Redis does. They live on other lcores, so a write
 * would have to send mail; a count is looked at where EXEC runs, which is where the keys are.
 * Rejected, too: a version in every entry, which costs every key memory.
 */
#include "app/cmd/watch.h"

#include <string.h>

#include "app/cmd/command.h"

struct watch {
	LIST_ENTRY(watch) link; /* of its key */
	struct watch *next;     /* of its session */
	struct watched_key *key;
	uint64_t seen;  /* the key's changes at WATCH */
	uint8_t member; /* whose key it is */
	/* The key existed but had expired: a replica waits for its primary's DEL. */
	bool expired;
};

static size_t
size_of(const struct watched_key *k)
{
	return sizeof(*k) + k->len;
}

static struct watched_key *
find(const struct chain_table *t, struct span name, uint64_t hash)
{
	struct chain_node *node;
	if (t->count == 0)
		return NULL;
	LIST_FOREACH (node, chain_table_bucket(t, hash), link) {
		struct watched_key *k = (struct watched_key *)node;
		if (node->hash == hash && span_equal((struct span){k->name, k->len}, name))
			return k;
	}
	return NULL;
}

void
watch_listen(struct server *server)
{
	keyspace_listen(server->keys, server->watched.count > 0 || server->notices.classes != 0);
}

struct watched_key *
watched_key_open(struct server *server, const struct key *key)
{
	struct chain_table *t = &server->watched;
	struct allocator *a = server->allocator;
	struct span name = {key->at, key->len};
	struct watched_key *k = find(t, name, key->hash);
	if (k != NULL)
		return k;
	k = a->alloc(a, sizeof(*k) + key->len);
	if (k == NULL)
		return NULL;
	*k = (struct watched_key){.node.hash = key->hash, .slot = key->slot, .len = key->len};
	LIST_INIT(&k->watches);
	TAILQ_INIT(&k->places);
	if (key->len > 0)
		memcpy(k->name, key->at, key->len);
	chain_table_add(t, a, &k->node);
	if (t->count == 1)
		watch_listen(server);
	return k;
}

void
watched_key_close(struct server *server, struct watched_key *k)
{
	if (!LIST_EMPTY(&k->watches) || !TAILQ_EMPTY(&k->places) || k->ready)
		return;
	chain_table_remove(&server->watched, server->allocator, &k->node);
	server->allocator->release(server->allocator, k, size_of(k));
	if (server->watched.count == 0)
		watch_listen(server);
}

static void
release_one(struct server *key_owner, struct watch *w)
{
	struct watched_key *k = w->key;
	LIST_REMOVE(w, link);
	key_owner->allocator->release(key_owner->allocator, w, sizeof(*w));
	watched_key_close(key_owner, k);
}

bool
watch_add(struct server *key_owner, struct watch **chain, const struct key *key)
{
	struct allocator *a = key_owner->allocator;
	struct watched_key *k = watched_key_open(key_owner, key);
	if (k == NULL)
		return false;
	for (const struct watch *w = *chain; w != NULL; w = w->next)
		if (w->key == k)
			return true;
	struct watch *w = a->alloc(a, sizeof(*w));
	if (w == NULL) {
		watched_key_close(key_owner, k);
		return false;
	}
	/* On a primary this deletes an expired key, which then is simply absent. */
	bool there = keyspace_find(key_owner->keys, key, key_owner->unix_ms) != NULL;
	*w = (struct watch){
		.key = k,
		.seen = counter_read(&k->changes),
		.member = (uint8_t)key_owner->member,
		.next = *chain,
		.expired = !there && keyspace_find(key_owner->keys, key, 0) != NULL,
	};
	LIST_INSERT_HEAD(&k->watches, w, link);
	*chain = w;
	return true;
}

bool
watches_are_clean(struct server *server, const struct watch *chain)
{
	for (const struct watch *w = chain; w != NULL; w = w->next) {
		const struct server *key_owner = server->group->members[w->member];
		const struct watched_key *k = w->key;
		struct key key = {
			.at = k->name, .len = k->len, .slot = k->slot, .hash = k->node.hash};
		/* Use our own time: a member that is stopped has not read the clock. */
		bool there = keyspace_find(key_owner->keys, &key, server->unix_ms) != NULL;
		uint64_t changes = counter_read(&k->changes) - w->seen;
		bool hidden = !there && keyspace_find(key_owner->keys, &key, 0) != NULL;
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

void
watches_release(struct server *server, struct watch *chain)
{
	while (chain != NULL) {
		struct watch *next = chain->next;
		release_one(server->group->members[chain->member], chain);
		chain = next;
	}
}

uint32_t
watches_members(const struct watch *chain)
{
	uint32_t members = 0;
	for (const struct watch *w = chain; w != NULL; w = w->next)
		members |= UINT32_C(1) << w->member;
	return members;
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
watch_wake(struct server *key_owner, struct span name)
{
	struct key key;
	keyspace_key(key_owner->keys, name, &key);
	struct watched_key *k = find(&key_owner->watched, name, key.hash);
	if (k != NULL)
		make_ready(key_owner, k);
}

void
watch_note_change(void *owner, struct span name, uint64_t hash)
{
	struct server *server = owner;
	struct watched_key *k = find(&server->watched, name, hash);
	if (server->notices.classes != 0)
		notify_note(server, name);
	if (k == NULL)
		return;
	counter_add(&k->changes, 1);
	make_ready(server, k);
}

/* Frees a watched key, on which clients of other members may still be blocked. */
static void
free_key(struct allocator *a, struct watched_key *k)
{
	struct blocked_client_place *place;
	while (!LIST_EMPTY(&k->watches)) {
		struct watch *w = LIST_FIRST(&k->watches);
		LIST_REMOVE(w, link);
		a->release(a, w, sizeof(*w));
	}
	TAILQ_FOREACH (place, &k->places, link)
		place->key = NULL;
	a->release(a, k, size_of(k));
}

void
watch_table_free(struct server *server)
{
	struct chain_table *t = &server->watched;
	struct allocator *a = server->allocator;
	for (size_t i = 0; i < t->size; i++)
		for (struct chain_node *n = LIST_FIRST(&t->buckets[i]), *next; n != NULL;
		     n = next) {
			next = LIST_NEXT(n, link);
			free_key(a, (struct watched_key *)n);
		}
	if (t->buckets != t->first)
		a->release(a, t->buckets, t->size * sizeof(t->buckets[0]));
	chain_table_init(t);
}

void
watches_leave(struct server *server, struct watch *chain)
{
	while (chain != NULL) {
		struct watch *w = chain;
		chain = chain->next;
		if (w->member == server->member) {
			release_one(server, w);
		} else {
			w->next = server->left_watches;
			server->left_watches = w;
		}
	}
}

bool
server_has_left_watches(const struct server *server)
{
	return server->left_watches != NULL;
}

void
server_release_left_watches(struct server *server)
{
	watches_release(server, server->left_watches);
	server->left_watches = NULL;
}
