/* app/db/exec/pubsub/pubsub.c - begins and ends subscriptions. */
#include "app/db/exec/pubsub/pubsub.h"

#include <string.h>

#include "app/db/exec/admit/redirect.h"
#include "app/db/exec/pubsub/pubsub_internal.h"

#define ENDS_PER_STEP 128u /* subscriptions of sessions that have ended */

void
pubsub_init(struct server *server)
{
	struct server_pubsub *p = &server->pubsub;
	chain_table_init(&p->subscriptions);
	TAILQ_INIT(&p->patterns);
	TAILQ_INIT(&p->to_flush);
	TAILQ_INIT(&p->left);
	TAILQ_INIT(&p->left_for_barrier);
	TAILQ_INIT(&p->queue);
}

static struct listener *
open_listener(struct server *server, struct session *session)
{
	struct allocator *a = server->allocator;
	if (session->listener == NULL) {
		session->listener = a->alloc(a, sizeof(*session->listener));
		if (session->listener != NULL) {
			memset(session->listener, 0, sizeof(*session->listener));
			session->listener->session = session;
			session->listener->server_number = (uint8_t)server->number;
		}
	}
	return session->listener;
}

static uint32_t
count_all(const struct listener *l)
{
	return l->counts[CHANNEL_PLAIN] + l->counts[CHANNEL_PATTERN] + l->counts[CHANNEL_SHARD];
}

uint32_t
pubsub_count(const struct session *session, enum channel_kind kind)
{
	return session->listener != NULL ? session->listener->counts[kind] : 0;
}

static uint64_t
subscription_hash(const struct listener *l, const struct channel *c)
{
	return c->node.hash ^ ((uintptr_t)l * UINT64_C(0x9e3779b97f4a7c15)) >> 32;
}

struct subscription *
subscription_find(const struct server *server, const struct listener *l, const struct channel *c)
{
	const struct chain_table *t = &server->pubsub.subscriptions;
	struct chain_node *n;
	LIST_FOREACH (n, chain_table_bucket(t, subscription_hash(l, c)), link) {
		struct subscription *s = (struct subscription *)n;
		if (s->channel == c && s->listener == l)
			return s;
	}
	return NULL;
}

bool
pubsub_subscribe(struct server *server, struct session *session, enum channel_kind kind,
		 struct span name)
{
	struct allocator *a = server->allocator;
	struct key key;
	keyspace_key(server->keys, name, &key);
	struct listener *l = open_listener(server, session);
	struct channel *c = l != NULL ? channel_find_or_create(server, kind, &key) : NULL;
	if (c == NULL)
		return false;
	if (subscription_find(server, l, c) != NULL)
		return true;
	struct subscription *s = a->alloc(a, sizeof(*s));
	if (s == NULL) {
		channel_forget_if_silent(server, c);
		return false;
	}
	pubsub_complete(server, session); /* so that it does not get older messages */
	*s = (struct subscription){
		.node.hash = subscription_hash(l, c), .channel = c, .listener = l};
	chain_table_add(&server->pubsub.subscriptions, a, &s->node);
	LIST_INSERT_HEAD(&c->subscriptions, s, of_channel);
	LIST_INSERT_HEAD(&l->subscriptions[kind], s, of_listener);
	c->count++;
	server->stats.gauges.subscribers += kind != CHANNEL_MONITOR && count_all(l) == 0;
	l->counts[kind]++;
	session->subscribed_bytes += sizeof(*s) + c->len;
	client_memory_note_part(session, session->subscribed_bytes);
	if (kind != CHANNEL_MONITOR)
		session->flags |= SESSION_SUBSCRIBED;
	return true;
}

static void
unsubscribe(struct server *server, struct subscription *s)
{
	struct allocator *a = server->allocator;
	struct listener *l = s->listener;
	turn_spend(server, 1);
	pubsub_forget_queued(server, s);
	chain_table_remove(&server->pubsub.subscriptions, a, &s->node);
	LIST_REMOVE(s, of_channel);
	LIST_REMOVE(s, of_listener);
	s->channel->count--;
	l->counts[s->channel->kind]--;
	server->stats.gauges.subscribers -=
		s->channel->kind != CHANNEL_MONITOR && count_all(l) == 0;
	if (l->session != NULL)
		l->session->subscribed_bytes -= sizeof(*s) + s->channel->len;
	if (l->session != NULL && count_all(l) == 0)
		l->session->flags &= ~(uint32_t)SESSION_SUBSCRIBED;
	channel_forget_if_silent(server, s->channel);
	a->release(a, s, sizeof(*s));
}

bool
pubsub_unsubscribe(struct server *server, struct session *session, enum channel_kind kind,
		   struct span name)
{
	struct key key;
	keyspace_key(server->keys, name, &key);
	const struct channel *c = channel_find(server, kind, &key);
	struct subscription *s = c != NULL && session->listener != NULL
					 ? subscription_find(server, session->listener, c)
					 : NULL;
	pubsub_complete(server, session);
	if (s != NULL)
		unsubscribe(server, s);
	return s != NULL;
}

bool
pubsub_any(const struct session *session, enum channel_kind kind, struct span *name)
{
	if (pubsub_count(session, kind) == 0)
		return false;
	const struct channel *c = LIST_FIRST(&session->listener->subscriptions[kind])->channel;
	*name = (struct span){c->name, c->len};
	return true;
}

bool
pubsub_all(const struct session *session,
	   bool (*test)(const void *owner, enum channel_kind kind, struct span name),
	   const void *owner)
{
	const struct subscription *s;
	for (unsigned kind = 0; kind < CHANNEL_KIND_COUNT && session->listener != NULL; kind++)
		LIST_FOREACH (s, &session->listener->subscriptions[kind], of_listener)
			if (!test(owner, kind, (struct span){s->channel->name, s->channel->len}))
				return false;
	return true;
}

static void
unsubscribe_all(struct server *server, struct listener *l)
{
	for (unsigned kind = 0; kind < CHANNEL_KIND_COUNT; kind++)
		while (!LIST_EMPTY(&l->subscriptions[kind]))
			unsubscribe(server, LIST_FIRST(&l->subscriptions[kind]));
}

void
pubsub_leave(struct server *server, struct session *session)
{
	if (session->listener != NULL)
		unsubscribe_all(server, session->listener);
}

/* ---- sessions that end, slots that leave ---- */

/* Returns false if the slot is busy. */
static bool
lock_slot(struct server *server, uint32_t slot)
{
	bool locked = keyspace_lock(server->keys, slot, LOCK_SPINS);
	if (!locked)
		server_retry_soon(server);
	return locked;
}

static struct subscription *
any_subscription(const struct listener *l)
{
	struct subscription *s = NULL;
	for (unsigned kind = 0; kind < CHANNEL_KIND_COUNT && s == NULL; kind++)
		s = LIST_FIRST(&l->subscriptions[kind]);
	return s;
}

/* Removes subscriptions of ended sessions. Returns true if it has used up its steps. */
static bool
remove_left(struct server *server, struct listener_list *left, uint64_t steps)
{
	uint32_t held = keyspace_locks_held(server->keys);
	for (struct listener *l; steps > 0 && (l = TAILQ_FIRST(left)) != NULL; steps--) {
		struct subscription *s = any_subscription(l);
		if (s == NULL) {
			TAILQ_REMOVE(left, l, link);
			server->allocator->release(server->allocator, l, sizeof(*l));
		} else if (s->channel->kind > CHANNEL_SHARD && keyspace_needs_locks(server->keys)) {
			TAILQ_REMOVE(left, l, link);
			TAILQ_INSERT_TAIL(&server->pubsub.left_for_barrier, l, link);
		} else if (lock_slot(server, s->channel->slot)) {
			unsubscribe(server, s);
			keyspace_unlock(server->keys, held);
		} else {
			break;
		}
	}
	return steps == 0;
}

void
pubsub_close(struct server *server, struct session *session)
{
	struct server_pubsub *p = &server->pubsub;
	struct listener *l = session->listener;
	if (l == NULL)
		return;
	if (l->to_flush)
		TAILQ_REMOVE(&p->to_flush, l, link);
	l->session = NULL;
	session->listener = NULL;
	TAILQ_INSERT_HEAD(&p->left, l, link);
	/* What a running script sees of the channels must not change. */
	p->is_behind = p->is_behind || server_is_inside_command(server) ||
		       remove_left(server, &p->left, ENDS_PER_STEP);
}

/* Ends one subscription to a shard channel, and tells its listener so. */
static void
dismiss_one(struct server *server, const struct chain_table *channels)
{
	uint64_t hash = prng_next(&server->prng);
	while (LIST_EMPTY(chain_table_bucket(channels, hash)))
		hash++;
	const struct channel *c = (struct channel *)LIST_FIRST(chain_table_bucket(channels, hash));
	struct subscription *s = LIST_FIRST(&c->subscriptions);
	const struct session *session = s->listener->session;
	struct resp_writer *w = session != NULL ? pubsub_writer(server, session) : NULL;
	if (w != NULL) {
		pubsub_complete(server, session);
		resp_push(w, 3);
		resp_bulk_text(w, "sunsubscribe");
		resp_bulk(w, channel_name(c));
		resp_integer(w, s->listener->counts[CHANNEL_SHARD] - 1);
	}
	unsubscribe(server, s);
}

/* Returns true if it has used up its steps. */
static bool
leave_lost_slots(struct server *server)
{
	uint32_t held = keyspace_locks_held(server->keys), steps = turn_frames(server);
	while (steps > 0 && server->pubsub.slots_to_check > 0) {
		uint16_t slot = (uint16_t)(server->pubsub.slots_to_check - 1);
		const struct chain_table *channels = channels_of(server, CHANNEL_SHARD, slot);
		if (channels == NULL || redirect_slot_is_here(server, slot)) {
			server->pubsub.slots_to_check--;
			continue;
		}
		if (!lock_slot(server, slot))
			break;
		pubsub_catch_up(server);
		dismiss_one(server, channels);
		keyspace_unlock(server->keys, held);
		steps--;
	}
	return steps == 0;
}

void
pubsub_tick(struct server *server, bool begins_round)
{
	struct server_pubsub *p = &server->pubsub;
	if (begins_round && server->group->slots != NULL &&
	    pubsub_total(server->group, CHANNEL_SHARD) > 0)
		p->slots_to_check = SLOT_COUNT;
	pubsub_send_queued(server);
	p->is_behind = remove_left(server, &p->left, ENDS_PER_STEP);
	p->is_behind |= leave_lost_slots(server);
}

bool
pubsub_wants_tick(const struct server *server)
{
	return server->pubsub.is_behind || server->pubsub.queued > 0;
}

bool
pubsub_wants_barrier(const struct server *server)
{
	return !TAILQ_EMPTY(&server->pubsub.left_for_barrier);
}

void
pubsub_act(struct server *server)
{
	remove_left(server, &server->pubsub.left_for_barrier, ENDS_PER_STEP);
}

/* Remaining sessions get no message, since their connections are closed. */
static void
free_server(struct server *server)
{
	struct server_pubsub *p = &server->pubsub;
	CHAIN_FOREACH (n, &p->subscriptions) {
		struct session *session = ((struct subscription *)n)->listener->session;
		p->is_behind = true; /* so that the table does not change yet */
		if (session != NULL)
			pubsub_close(server, session);
	}
	remove_left(server, &p->left, UINT64_MAX);
	remove_left(server, &p->left_for_barrier, UINT64_MAX);
	pubsub_complete_all(server);
	channels_free(server);
}

void
pubsub_free(struct server *server)
{
	for (unsigned i = 0; i < server->group->count; i++)
		if (server->group->servers[i] != NULL)
			free_server(server->group->servers[i]);
}
