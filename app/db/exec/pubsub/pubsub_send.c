/* app/db/exec/pubsub/pubsub_send.c - writes messages to listeners, at once or from a queue
 * (pubsub.h "Queued messages"). */
#include "app/db/exec/pubsub/pubsub_internal.h"

#include <string.h>

#include "app/db/exec/pubsub/held_messages.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"
#include "proto/base/crc16.h"
#include "proto/base/glob.h"

#define AT_ONCE_UNITS   64u   /* a message that is more work is queued */
#define QUEUE_CONGESTED 256u  /* units of work for one listener */
#define QUEUE_MAX       4096u /* beyond it the oldest message is written to all at once */

struct queued_message {
	TAILQ_ENTRY(queued_message) link;
	struct channel *to; /* NULL: it has lost its last listener */
	uint64_t number;
	bool plain;
	struct span channel, text; /* these point into bytes */
	uint8_t bytes[];
};

ALWAYS_INLINE void
pubsub_set_plain(struct server *server, bool plain)
{
	server->pubsub.plain = plain;
}

ALWAYS_INLINE bool
pubsub_is_plain(const struct server *server)
{
	return server->pubsub.plain;
}

/* ---- one listener ---- */

/* Returns the subscriber's writer, or NULL if its session has ended or cannot be written to. */
static struct resp_writer *
writer_of(struct server *server, struct listener *l)
{
	if (l->session == NULL)
		return NULL;
	struct held_messages *held = server->pubsub.held;
	if (held != NULL && held->session == l->session) {
		held->w.protocol = l->session->protocol;
		return &held->w;
	}
	struct resp_writer *w = server->hooks.serve.writer(l->session);
	w->protocol = l->session->protocol;
	if (!l->to_flush)
		TAILQ_INSERT_TAIL(&server->pubsub.to_flush, l, link);
	l->to_flush = true;
	return w;
}

struct resp_writer *
pubsub_writer(struct server *server, const struct session *session)
{
	return session->listener != NULL ? writer_of(server, session->listener) : NULL;
}

struct session *
pubsub_next_to_flush(struct server *server)
{
	struct listener *l = TAILQ_FIRST(&server->pubsub.to_flush);
	if (l == NULL)
		return NULL;
	TAILQ_REMOVE(&server->pubsub.to_flush, l, link);
	l->to_flush = false;
	return l->session;
}

/* A client of an lcore's port gets keyspace events only for the slots of that port, because cluster
 * clients subscribe at every port. */
static bool
should_deliver(const struct server *server, const struct listener *l, struct span channel,
	       struct span text)
{
	struct span key;
	if (l->session == NULL || (l->session->flags & SESSION_ONE_LCORE) == 0 ||
	    !notify_key_of_message(channel, text, &key))
		return true;
	ASSERT(server->group->count > 0);
	return server_of_port(server->group, key_slot(key.at, key.len)) == server->number;
}

static uint64_t
units_of(struct span text)
{
	return 1 + (text.len >> 10);
}

static void
write_message(struct server *server, struct listener *l, const struct channel *c,
	      struct span channel, struct span text)
{
	static const char *const words[CHANNEL_KIND_COUNT] = {"message", "smessage", "pmessage"};
	struct resp_writer *w =
		should_deliver(server, l, channel, text) ? writer_of(server, l) : NULL;
	turn_spend(server, units_of(text));
	if (w == NULL)
		return;
	if (c->kind == CHANNEL_MONITOR) {
		resp_raw(w, text);
		return;
	}
	resp_push(w, c->kind == CHANNEL_PATTERN ? 4 : 3);
	resp_bulk_text(w, words[c->kind]);
	if (c->kind == CHANNEL_PATTERN)
		resp_bulk(w, channel_name(c));
	resp_bulk(w, channel);
	resp_bulk(w, text);
}

/* ---- the queue ---- */

/* Writes all that is queued for a listener, so that it leaves in few frames. It is subscribed to
 * known, which may be NULL. */
static void
write_queued(struct server *server, struct listener *l, const struct channel *known)
{
	struct server_pubsub *p = &server->pubsub;
	const struct queued_message *m, *first = NULL;
	bool was_plain = p->plain;
	for (m = TAILQ_LAST(&p->queue, message_list); m != NULL && m->number > l->heard;
	     m = TAILQ_PREV(m, message_list, link))
		first = m;
	for (m = first; m != NULL; m = TAILQ_NEXT(m, link)) {
		p->plain = m->plain;
		if (m->to != NULL &&
		    (m->to == known || subscription_find(server, l, m->to) != NULL))
			write_message(server, l, m->to, m->channel, m->text);
	}
	p->plain = was_plain;
	l->heard = p->last_queued;
}

static void
set_queued(struct server *server, uint64_t units)
{
	if ((units >= QUEUE_CONGESTED) != (server->pubsub.queued >= QUEUE_CONGESTED))
		atomic_fetch_xor(&server->group->pubsub.congested, UINT32_C(1) << server->number);
	server->pubsub.queued = units;
}

static void
drop_oldest(struct server *server)
{
	struct server_pubsub *p = &server->pubsub;
	struct queued_message *m = TAILQ_FIRST(&p->queue), *next = TAILQ_NEXT(m, link);
	TAILQ_REMOVE(&p->queue, m, link);
	set_queued(server, p->queued - units_of(m->text));
	if (m->to != NULL)
		m->to->queued--;
	server->allocator->release(server->allocator, m, sizeof(*m) + m->channel.len + m->text.len);
	p->cursor = next != NULL && next->to != NULL ? LIST_FIRST(&next->to->subscriptions) : NULL;
}

/* Goes on to the next listener of the oldest message. Returns whether that has got anything. */
static bool
advance(struct server *server)
{
	struct server_pubsub *p = &server->pubsub;
	const struct subscription *s = p->cursor;
	turn_spend(server, 1);
	if (s == NULL) {
		drop_oldest(server);
		return false;
	}
	p->cursor = LIST_NEXT(s, of_channel);
	bool lacks = s->listener->heard < TAILQ_FIRST(&p->queue)->number;
	if (lacks)
		write_queued(server, s->listener, s->channel);
	return lacks;
}

void
pubsub_send_queued(struct server *server)
{
	for (unsigned steps = 0, served = 0;
	     server->pubsub.queued > 0 && served < turn_frames(server); steps++) {
		if (turn_is_spent(server) && (served > 0 || steps >= SWEEP_STEP))
			return;
		served += advance(server);
	}
}

static void
shorten_queue(struct server *server, uint64_t units)
{
	while (server->pubsub.queued > units)
		advance(server);
}

void
pubsub_complete_all(struct server *server)
{
	shorten_queue(server, 0);
}

/* A gather runs its command on another server than the listener's. */
void
pubsub_complete(struct server *server, const struct session *session)
{
	if (server->pubsub.queued > 0 && session->listener != NULL &&
	    session->listener->server_number == server->number)
		write_queued(server, session->listener, NULL);
}

ALWAYS_INLINE bool
pubsub_is_congested(const struct server *server)
{
	return atomic_load_explicit(&server->group->pubsub.congested, memory_order_relaxed) != 0;
}

void
pubsub_forget_queued(struct server *server, const struct subscription *s)
{
	struct queued_message *m;
	if (server->pubsub.cursor == s)
		server->pubsub.cursor = LIST_NEXT(s, of_channel);
	if (s->channel->count > 1 || s->channel->queued == 0)
		return;
	TAILQ_FOREACH (m, &server->pubsub.queue, link)
		if (m->to == s->channel)
			m->to = NULL;
}

static struct span
copy_to(uint8_t *at, struct span bytes)
{
	if (bytes.len > 0)
		memcpy(at, bytes.at, bytes.len);
	return (struct span){at, bytes.len};
}

/* Returns false if there is no memory. */
static bool
enqueue(struct server *server, struct channel *c, struct span channel, struct span text)
{
	struct server_pubsub *p = &server->pubsub;
	shorten_queue(server, QUEUE_MAX - 1);
	struct queued_message *m =
		server->allocator->alloc(server->allocator, sizeof(*m) + channel.len + text.len);
	if (m == NULL)
		return false;
	*m = (struct queued_message){.to = c, .number = ++p->last_queued, .plain = p->plain};
	m->channel = copy_to(m->bytes, channel);
	m->text = copy_to(m->bytes + channel.len, text);
	TAILQ_INSERT_TAIL(&p->queue, m, link);
	if (p->queued == 0)
		p->cursor = LIST_FIRST(&c->subscriptions);
	c->queued++;
	set_queued(server, p->queued + units_of(text));
	return true;
}

/* ---- all listeners ---- */

static void
write_to_listeners(struct server *server, struct channel *c, struct span channel, struct span text)
{
	const struct subscription *s;
	if (c->count > 1 && c->count * units_of(text) > AT_ONCE_UNITS &&
	    c->kind != CHANNEL_MONITOR && enqueue(server, c, channel, text))
		return;
	LIST_FOREACH (s, &c->subscriptions, of_channel) {
		if (s->listener->heard != server->pubsub.last_queued)
			write_queued(server, s->listener, c);
		write_message(server, s->listener, c, channel, text);
	}
}

/* Returns how many listeners of a server a message has, and writes it to them if they are ours.
 * Without the lock of its slot, any channel of another server there counts as one. */
static int64_t
reach(struct server *server, const struct server *other, enum channel_kind kind,
      const struct key *key, struct span text)
{
	struct span channel = {key->at, key->len};
	int64_t count = channels_of(other, kind, key->slot) != NULL;
	struct channel *c;
	if (count > 0 && (other == server || keyspace_holds(server->keys, key->slot))) {
		c = channel_find(other, kind, key);
		count = c != NULL ? c->count : 0;
		if (c != NULL && other == server)
			write_to_listeners(server, c, channel, text);
	}
	if (kind != CHANNEL_PLAIN)
		return count;
	TAILQ_FOREACH (c, &other->pubsub.patterns, of_patterns) {
		if (!glob_match(channel_name(c), channel, false))
			continue;
		count += c->count;
		if (other == server)
			write_to_listeners(server, c, channel, text);
	}
	return count;
}

int64_t
pubsub_send(struct server *server, enum channel_kind kind, struct span channel, struct span text,
	    bool nodes)
{
	uint32_t others = nodes && server->group->slots != NULL ? PUBSUB_NODES : 0;
	int64_t total = 0;
	struct key key;
	keyspace_key(server->keys, channel, &key);
	for (unsigned i = 0; i < server->group->count; i++) {
		int64_t count = reach(server, server->group->servers[i], kind, &key, text);
		total += count;
		others |= (uint32_t)(count > 0 && i != server->number) << i;
	}
	if (others != 0) {
		server->hooks.serve.publish(server->hooks.serve.owner, others, kind, channel, text);
		server->locks.published++;
	}
	return total;
}

void
pubsub_deliver(struct server *server, enum channel_kind kind, struct span channel, struct span text)
{
	struct key key;
	keyspace_key(server->keys, channel, &key);
	reach(server, server, kind, &key, text);
}

/* The reply of an EXEC is half written while its queue runs, and its client may be a subscriber. */
void
pubsub_catch_up(struct server *server)
{
	bool in_exec = server->feed.nested > (server->in_script ? 1 : 0);
	if (keyspace_needs_locks(server->keys) && !in_exec)
		server->hooks.serve.receive(server->hooks.serve.owner);
}
