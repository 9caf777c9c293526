/* app/db/exec/stats/slot_stats.c - measures a call from outside.
 *
 * The size of a request is computed from its arguments. That of a reply is counted by a sink that
 * stands in front of the writer's own, so that the writer needs no counter.
 */
#include "app/db/exec/stats/slot_stats.h"

#include <string.h>

#include "app/db/exec/admit/redirect.h"
#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/server_internal.h"
#include "app/db/store/slot_table.h"

#define MULTI_SIZE  (sizeof("*1\r\n$5\r\nMULTI\r\n") - 1)
#define QUEUED_SIZE (sizeof("+QUEUED\r\n") - 1)

struct slot_stats {
	struct resp_sink counter; /* must be first: stats_of() casts it back */
	/* These are about the call that is being measured. */
	const struct call *call; /* NULL: none */
	const struct resp_sink *sink;
	const uint8_t *mark; /* the bytes of the writer's window from here on are not counted yet */
	struct slot_figures added;
	uint64_t fed; /* the feed's position when it began */
	uint16_t slot;
	uint32_t table_generation;
	struct slot_figures slots[SLOT_COUNT];
};

static struct slot_stats *
stats_of(const struct resp_writer *w)
{
	return (struct slot_stats *)(uintptr_t)w->sink;
}

static void
count_window(struct slot_stats *s, const struct resp_writer *w)
{
	s->added.bytes_out += (uintptr_t)w->at - (uintptr_t)s->mark;
}

static bool
count_room(struct resp_writer *w, size_t need)
{
	struct slot_stats *s = stats_of(w);
	count_window(s, w);
	bool has_room = s->sink->room(w, need);
	s->mark = w->at;
	return has_room;
}

static bool
count_reference(struct resp_writer *w, struct span bytes, void (*release)(void *, void *),
		void *owner, void *object)
{
	struct slot_stats *s = stats_of(w);
	count_window(s, w);
	s->added.bytes_out += bytes.len;
	bool queued = s->sink->by_reference(w, bytes, release, owner, object);
	s->mark = w->at;
	return queued;
}

static uint64_t
feed_position(const struct server *server)
{
	return server->feed.appended + server->feed.len - server->feed.taken;
}

/* Until EXEC it is not known that a transaction will run, so its commands are counted then. */
static void
count_request(struct slot_stats *s, const struct call *call)
{
	const struct transaction *t = call_transaction(call);
	s->added.bytes_in = timing_request_size(call) + (t != NULL ? MULTI_SIZE : 0);
	for (const struct queued_call *q = t != NULL ? t->first : NULL; q != NULL; q = q->next) {
		if (q->call.key.at == NULL)
			continue;
		s->added.bytes_in += timing_request_size(&q->call);
		s->added.bytes_out += QUEUED_SIZE;
	}
}

void
slot_stats_begin(struct server *server, const struct call *call, struct resp_writer *w)
{
	struct slot_stats *s = server->stats.slots;
	if (s->call != NULL || call->key.at == NULL)
		return;
	s->call = call;
	s->slot = call->key.slot;
	s->added = (struct slot_figures){.ticks = server_ticks(server)};
	count_request(s, call);
	s->fed = feed_position(server);
	s->sink = w->sink;
	s->mark = w->at;
	s->counter.by_reference = w->sink->by_reference != NULL ? count_reference : NULL;
	if (w->sink != &call_nowhere)
		w->sink = &s->counter;
}

/* A call that has blocked runs again when it is served, and its request is counted then. */
void
slot_stats_end(struct server *server, const struct call *call, struct resp_writer *w)
{
	struct slot_stats *s = server->stats.slots;
	const struct blocked_client *blocked = call->blocked_client;
	if (s->call != call)
		return;
	struct slot_figures *sum = &s->slots[s->slot];
	uint64_t replicas = (uint64_t)__builtin_popcountll(
		atomic_load_explicit(&server->group->good_replicas, memory_order_relaxed));
	if (w->sink == &s->counter && !w->failed)
		count_window(s, w);
	w->sink = s->sink;
	s->call = NULL;
	sum->ticks += server_ticks(server) - s->added.ticks;
	sum->bytes_out += s->added.bytes_out + (feed_position(server) - s->fed) * replicas;
	if (blocked == NULL || blocked->ready != 0 || !blocked->waits)
		sum->bytes_in += s->added.bytes_in;
}

void
slot_stats_free(struct server *server)
{
	server->allocator->release(server->allocator, server->stats.slots,
				   sizeof(*server->stats.slots));
	server->stats.slots = NULL;
	server->observers &= (uint8_t)~OBSERVER_SLOTS;
}

/* CONFIG SET may run inside a transaction that is being measured, so the memory is freed later. */
void
slot_stats_config_changed(struct server *server)
{
	if (server->stats.slots != NULL || !server->config.cluster_enabled ||
	    slot_metrics_of(server->config.cluster_slot_stats) == 0)
		return;
	struct slot_stats *s = server->allocator->alloc(server->allocator, sizeof(*s));
	if (s == NULL)
		return;
	memset(s, 0, sizeof(*s));
	s->counter.room = count_room;
	server->stats.slots = s;
	server->observers |= OBSERVER_SLOTS;
}

void
slot_stats_tick(struct server *server)
{
	struct slot_stats *s = server->stats.slots;
	if (s == NULL || server->group->slots == NULL)
		return;
	if (slot_metrics_of(server->config.cluster_slot_stats) == 0) {
		slot_stats_free(server);
		return;
	}
	uint32_t generation = atomic_load(&server->group->slots->generation);
	for (uint16_t slot = 0; generation != s->table_generation && slot < SLOT_COUNT; slot++)
		if (!redirect_slot_is_here(server, slot))
			s->slots[slot] = (struct slot_figures){0};
	s->table_generation = generation;
}

void
slot_stats_reset(struct server *server)
{
	if (server->stats.slots != NULL)
		memset(server->stats.slots->slots, 0, sizeof(server->stats.slots->slots));
}

struct slot_figures
slot_stats_sum(const struct server_group *group, unsigned slot)
{
	struct slot_figures sum = {0};
	for (unsigned i = 0; i < group->count; i++) {
		const struct slot_stats *s = group->servers[i]->stats.slots;
		if (s == NULL)
			continue;
		sum.ticks += s->slots[slot].ticks;
		sum.bytes_in += s->slots[slot].bytes_in;
		sum.bytes_out += s->slots[slot].bytes_out;
	}
	return sum;
}
