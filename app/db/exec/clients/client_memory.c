/* app/db/exec/clients/client_memory.c - large clients are kept in lists by size, so nothing walks
 * all sessions. */
#include "app/db/exec/clients/client_memory.h"

#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/server_internal.h"
#include "proto/base/compiler.h"
#include "proto/base/elapsed.h"

#define LIMIT_MIN   (UINT64_C(128) << 10) /* as in Redis, so that the limit can be changed again */
#define SHORT_SHARE 16u /* of the capacity: above it, stalled clients may be evicted */
#define ROOM_SHARE  16u /* of the overdraft (rule "Room for others") */
#define STALLED_US  500000u
#define POLL_US     100000u

#define EXEMPT (SESSION_NO_EVICT | SESSION_REPLICA | SESSION_MIGRATION | SESSION_CLOSE_NOW)

static unsigned
highest_bit(uint64_t word)
{
	return 63 - (unsigned)__builtin_clzll(word);
}

static uint64_t
counted(uint64_t bytes)
{
	return bytes >= CLIENT_COUNTED_MIN ? bytes : 0;
}

static uint64_t
buffers_of(const struct session *s)
{
	return counted(s->input_buffered) + counted(s->output_buffered) +
	       (s->transaction != NULL ? counted(s->transaction->bytes) : 0);
}

static uint64_t
size_of(const struct session *s)
{
	if (s->flags & EXEMPT)
		return 0;
	return buffers_of(s) + counted(s->watched_bytes) + counted(s->subscribed_bytes);
}

static void
set_size(struct server *server, struct session *s, uint64_t size)
{
	struct client_memory *m = &server->client_memory;
	uint64_t buffers = size > 0 ? buffers_of(s) : 0;
	if (size == s->counted_bytes && buffers == s->counted_buffers)
		return;
	uint64_t classes = counter_read(&m->classes), used = server->allocator->used;
	uint64_t bytes = counter_read(&m->bytes) - s->counted_bytes + size;
	if (s->counted_bytes > 0) {
		unsigned old = highest_bit(s->counted_bytes);
		TAILQ_REMOVE(&m->by_size[old], s, of_size);
		classes &= ~((uint64_t)TAILQ_EMPTY(&m->by_size[old]) << old);
	}
	if (size > 0) {
		unsigned now = highest_bit(size);
		if (TAILQ_EMPTY(&m->by_size[now]))
			TAILQ_INIT(&m->by_size[now]);
		TAILQ_INSERT_TAIL(&m->by_size[now], s, of_size);
		classes |= UINT64_C(1) << now;
	}
	m->buffered += buffers - s->counted_buffers;
	s->counted_buffers = buffers;
	s->counted_bytes = size;
	s->counted_at_us = server->now_us;
	atomic_store_explicit(&m->classes, classes, memory_order_relaxed);
	atomic_store_explicit(&m->bytes, bytes, memory_order_relaxed);
	atomic_store_explicit(&m->buffers, m->buffered < used ? m->buffered : used,
			      memory_order_relaxed);
}

NOINLINE void
client_memory_count(struct server *server, struct session *session)
{
	set_size(server, session, size_of(session));
}

void
client_memory_note_part(struct session *session, uint64_t bytes)
{
	if (bytes >= CLIENT_COUNTED_MIN)
		session->flags |= SESSION_HOLDS_MUCH;
}

void
client_memory_forget(struct server *server, struct session *session)
{
	set_size(server, session, 0);
}

struct totals {
	uint64_t bytes, buffers, classes;
};

static struct totals
totals_of(const struct server_group *group)
{
	struct totals all = {0};
	for (unsigned i = 0; i < group->count; i++) {
		const struct client_memory *m = &group->servers[i]->client_memory;
		all.bytes += counter_read(&m->bytes);
		all.buffers += counter_read(&m->buffers);
		all.classes |= counter_read(&m->classes);
	}
	return all;
}

static bool
is_over(const struct server *server)
{
	int64_t setting = server->config.maxmemory_clients;
	uint64_t limit = setting >= 0 ? (uint64_t)setting
				      : server->config.maxmemory / 100 * (uint64_t)-setting;
	return limit > 0 &&
	       totals_of(server->group).bytes > (limit > LIMIT_MIN ? limit : LIMIT_MIN);
}

bool
client_memory_will_shrink(const struct server *server)
{
	bool will = is_over(server);
	for (unsigned i = 0; i < server->group->count; i++)
		will |= atomic_load(&server->group->servers[i]->client_memory.frees);
	return will;
}

void
client_memory_settled(struct server *server)
{
	if (atomic_load_explicit(&server->client_memory.frees, memory_order_relaxed))
		atomic_store(&server->client_memory.frees, false);
}

uint64_t
client_memory_buffers(const struct server *server)
{
	return totals_of(server->group).buffers;
}

enum overdraw
client_memory_allowance(const struct server *server, const struct session *session, uint64_t bytes,
			uint64_t more, bool is_output)
{
	const struct allocator *a = server->allocator;
	const struct overdraft *o = a->overdraft;
	if (bytes < CLIENT_COUNTED_MIN || o == NULL || a->overdraws != OVERDRAW_HALF ||
	    (session->flags & EXEMPT))
		return a->overdraws;
	uint64_t share = o->size / ROOM_SHARE;
	uint64_t room = (bytes < share ? bytes : share) + (is_output ? share : 0);
	if (atomic_load(&o->used) + more + room <= o->size / 2)
		return OVERDRAW_HALF;
	uint64_t others = elapsed(session->counted_buffers, client_memory_buffers(server));
	uint64_t needed = more + (room < others ? room : others);
	bool leaves_room = memory_overdrawn_by_buffers(server) + needed <= o->size / 2 &&
			   atomic_load(&o->used) + needed <= o->size;
	return leaves_room || others == 0 ? OVERDRAW_HALF : OVERDRAW_NONE;
}

/* Returns our client in the node's largest size class, which maxmemory-clients evicts first. */
static struct session *
largest(struct server *server)
{
	uint64_t classes = totals_of(server->group).classes;
	struct session *s = TAILQ_FIRST(&server->client_memory.by_size[highest_bit(classes | 1)]);
	if (s == NULL)
		server->wants |= SERVER_WANT_WAKE;
	return s;
}

/* Returns the stalled client to evict while memory is short and buffers hold much of it. */
static struct session *
largest_stalled(struct server *server)
{
	const struct overdraft *o = server->data->overdraft;
	if (o == NULL || !memory_is_short(server) ||
	    client_memory_buffers(server) <= atomic_load(&o->capacity) / SHORT_SHARE)
		return NULL;
	for (unsigned i = CLIENT_SIZE_CLASSES; i-- > 0;) {
		struct session *s = TAILQ_FIRST(&server->client_memory.by_size[i]);
		if (s != NULL && elapsed(s->counted_at_us, server->now_us) >= STALLED_US)
			return s;
	}
	return NULL;
}

/* A long argument arrives without changing the size of its buffer. */
static bool
is_active(struct server *server, struct session *s)
{
	if (!server->hooks.serve.moves(s))
		return false;
	s->active_ms = server->now_us / 1000;
	return true;
}

/* The count of a client that has become exempt may be out of date. */
static NOINLINE struct session *
choose(struct server *server)
{
	for (unsigned i = 0; i < SWEEP_STEP; i++) {
		bool over = is_over(server);
		struct session *s = over ? largest(server) : largest_stalled(server);
		if (s == NULL)
			break;
		bool goes = size_of(s) == s->counted_bytes &&
			    (over || (s->counted_buffers > 0 && !is_active(server, s)));
		if (goes) {
			atomic_store(&server->client_memory.frees, true);
			client_memory_forget(server, s);
			server_retry_soon(server);
			s->flags |= SESSION_CLOSE_NOW;
			server->counters.evicted_clients++;
			return s;
		}
		client_memory_forget(server, s); /* so that it goes to the end of its list */
		client_memory_count(server, s);
	}
	return NULL;
}

ALWAYS_INLINE struct session *
client_memory_evict(struct server *server)
{
	return counter_read(&server->client_memory.bytes) > 0 ? choose(server) : NULL;
}

uint64_t
client_memory_next_at(const struct server *server)
{
	return counter_read(&server->client_memory.bytes) > 0 ? server->now_us + POLL_US
							      : UINT64_MAX;
}
