/* app/db/exec/pubsub/pubsub_channels.c - the channels of each server, by slot (pubsub.h
 * "Channels by slot").
 *
 * Rejected: one table for all servers. A keyspace event is sent while other slots are locked, so it
 * could not wait for the lock of its channel.
 */
#include "app/db/exec/pubsub/pubsub_internal.h"

#include <string.h>

#include "proto/base/crc16.h"

static uint32_t
table_count(enum channel_kind kind)
{
	return kind <= CHANNEL_SHARD ? SLOT_COUNT : 1;
}

static _Atomic(struct chain_table *) *
place_of(const struct server *server, enum channel_kind kind, uint32_t slot)
{
	_Atomic(struct chain_table *) *tables = atomic_load(&server->pubsub.tables[kind]);
	return tables != NULL ? &tables[slot & (table_count(kind) - 1)] : NULL;
}

struct chain_table *
channels_of(const struct server *server, enum channel_kind kind, uint32_t slot)
{
	_Atomic(struct chain_table *) *place = place_of(server, kind, slot);
	return place != NULL ? atomic_load(place) : NULL;
}

struct channel *
channel_find(const struct server *server, enum channel_kind kind, const struct key *name)
{
	const struct chain_table *t = channels_of(server, kind, name->slot);
	struct chain_node *n;
	if (t == NULL)
		return NULL;
	LIST_FOREACH (n, chain_table_bucket(t, name->hash), link)
		if (n->hash == name->hash && span_equal(channel_name((struct channel *)n),
							(struct span){name->at, name->len}))
			return (struct channel *)n;
	return NULL;
}

/* Returns whether one of the first so many servers has a channel like this one. */
static bool
is_known(const struct server_group *group, unsigned count, const struct channel *c)
{
	const struct key name = {c->name, c->len, c->slot, c->node.hash};
	for (unsigned i = 0; i < count; i++)
		if (channel_find(group->servers[i], c->kind, &name) != NULL)
			return true;
	return false;
}

static struct chain_table *
open_table(struct server *server, enum channel_kind kind, uint32_t slot)
{
	struct allocator *a = server->allocator;
	struct chain_table *t = channels_of(server, kind, slot);
	if (t != NULL)
		return t;
	if (place_of(server, kind, slot) == NULL) {
		size_t size = table_count(kind) * sizeof(struct chain_table *);
		void *tables = a->alloc(a, size);
		if (tables == NULL)
			return NULL;
		atomic_store(&server->group->pubsub.is_used, true);
		atomic_store(&server->pubsub.tables[kind], memset(tables, 0, size));
	}
	t = a->alloc(a, sizeof(*t));
	if (t != NULL)
		chain_table_init(t);
	atomic_store(place_of(server, kind, slot), t);
	return t;
}

/* Counts a channel that is about to be added, or has been removed. */
static void
count(struct server_group *group, const struct channel *c, int change)
{
	if (is_known(group, group->count, c))
		return;
	atomic_fetch_add(&group->pubsub.counts[c->kind], (uint64_t)change);
	for (unsigned i = 0; c->kind == CHANNEL_MONITOR && i < group->count; i++)
		group->servers[i]->observers ^=
			OBSERVER_MONITOR; /* there is only one such channel */
}

struct channel *
channel_find_or_create(struct server *server, enum channel_kind kind, const struct key *name)
{
	struct allocator *a = server->allocator;
	struct channel *c = channel_find(server, kind, name);
	if (c != NULL)
		return c;
	c = a->alloc(a, sizeof(*c) + name->len);
	struct chain_table *t = c != NULL ? open_table(server, kind, name->slot) : NULL;
	if (t == NULL) {
		a->release(a, c, sizeof(*c) + name->len);
		return NULL;
	}
	*c = (struct channel){.node.hash = name->hash,
			      .len = name->len,
			      .slot = name->slot,
			      .kind = (uint8_t)kind};
	if (name->len > 0)
		memcpy(c->name, name->at, name->len);
	count(server->group, c, 1);
	chain_table_add(t, a, &c->node);
	if (kind == CHANNEL_PATTERN)
		TAILQ_INSERT_TAIL(&server->pubsub.patterns, c, of_patterns);
	return c;
}

void
channel_forget_if_silent(struct server *server, struct channel *c)
{
	struct allocator *a = server->allocator;
	struct chain_table *t = channels_of(server, c->kind, c->slot);
	if (c->count > 0)
		return;
	chain_table_remove(t, a, &c->node);
	if (t->count == 0) {
		atomic_store(place_of(server, c->kind, c->slot), NULL);
		a->release(a, t, sizeof(*t));
	}
	if (c->kind == CHANNEL_PATTERN)
		TAILQ_REMOVE(&server->pubsub.patterns, c, of_patterns);
	count(server->group, c, -1);
	a->release(a, c, sizeof(*c) + c->len);
}

void
channels_free(struct server *server)
{
	struct allocator *a = server->allocator;
	for (enum channel_kind kind = 0; kind < CHANNEL_KIND_COUNT; kind++)
		a->release(a, (void *)atomic_exchange(&server->pubsub.tables[kind], NULL),
			   table_count(kind) * sizeof(struct chain_table *));
}

/* ---- PUBSUB ---- */

uint64_t
pubsub_total(const struct server_group *group, enum channel_kind kind)
{
	return counter_read(&group->pubsub.counts[kind]);
}

uint32_t
pubsub_listeners(const struct server *server, enum channel_kind kind, struct span name, bool own)
{
	struct key key;
	uint32_t sum = 0;
	keyspace_key(server->keys, name, &key);
	for (unsigned i = 0; i < server->group->count; i++) {
		const struct channel *c = channel_find(server->group->servers[i], kind, &key);
		sum += c != NULL && (!own || i == server->number) ? c->count : 0;
	}
	return sum;
}

/* Returns the server's next slot with plain or shard channels, or SLOT_COUNT. */
static uint32_t
next_slot(const struct server *server, enum channel_kind kind, uint32_t slot)
{
	const _Atomic(struct chain_table *) *tables = place_of(server, kind, 0);
	if (tables == NULL)
		return SLOT_COUNT;
	while (slot < SLOT_COUNT &&
	       atomic_load_explicit(&tables[slot], memory_order_relaxed) == NULL)
		slot++;
	return slot;
}

static void
visit_server(const struct server *server, unsigned number, enum channel_kind kind,
	     void (*visit)(void *owner, struct span name), void *owner)
{
	const struct server *m = server->group->servers[number];
	for (uint32_t slot = 0; (slot = next_slot(m, kind, slot)) < SLOT_COUNT; slot++) {
		if (!keyspace_holds(server->keys, slot))
			continue;
		CHAIN_FOREACH (n, channels_of(m, kind, slot))
			if (!is_known(server->group, number, (const struct channel *)n))
				visit(owner, channel_name((const struct channel *)n));
	}
}

void
pubsub_visit(const struct server *server, enum channel_kind kind,
	     void (*visit)(void *owner, struct span name), void *owner)
{
	for (unsigned i = 0; i < server->group->count; i++)
		visit_server(server, i, kind, visit, owner);
}

/* ---- the locks of a command ---- */

static bool
walk_all(const struct server_group *group, enum channel_kind kind,
	 bool (*visit)(const void *owner, uint32_t slot), const void *owner)
{
	for (unsigned i = 0; i < group->count; i++)
		for (uint32_t slot = 0;
		     (slot = next_slot(group->servers[i], kind, slot)) < SLOT_COUNT; slot++)
			if (!visit(owner, slot))
				return false;
	return true;
}

static bool
walk_subscribed(const struct call *call, bool (*visit)(const void *owner, uint32_t slot),
		const void *owner)
{
	const struct listener *l = session_origin(call->session)->listener;
	enum channel_kind kind =
		command_only_names_slot(call->command) ? CHANNEL_SHARD : CHANNEL_PLAIN;
	const struct subscription *s;
	if (l == NULL)
		return true;
	LIST_FOREACH (s, &l->subscriptions[kind], of_listener)
		if (!visit(owner, s->channel->slot))
			return false;
	return true;
}

bool
pubsub_walk_slots(const struct server *server, const struct call *call,
		  bool (*visit)(const void *owner, uint32_t slot), const void *owner)
{
	bool inspects = (call->command->traits & TRAIT_CONTAINER) != 0;
	if (call->argc == 1)
		return walk_subscribed(call, visit, owner);
	if (inspects && span_is(call->argv[1], "channels"))
		return walk_all(server->group, CHANNEL_PLAIN, visit, owner);
	if (inspects && span_is(call->argv[1], "shardchannels"))
		return walk_all(server->group, CHANNEL_SHARD, visit, owner);
	for (uint32_t i = inspects ? 2 : 1; i < call->argc; i++)
		if (!visit(owner, key_slot(call->argv[i].at, call->argv[i].len)))
			return false;
	return true;
}
