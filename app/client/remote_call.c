/* app/client/remote_call.c - a sink for replies on the serving lcore: first into the remote call,
 * then into parts. */
#include "app/client/remote_call.h"

#include <string.h>

#include "app/cmd/command_row.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"
#include "proto/base/prefetch.h"

static struct remote_call *
remote_call_of(struct resp_writer *w)
{
	return (struct remote_call *)((char *)w - offsetof(struct remote_call, writer));
}

static size_t
size_of(uint32_t args)
{
	return sizeof(struct remote_call) + args * sizeof(struct span);
}

struct remote_call *
remote_call_create(struct remote_call_pool *pool, uint32_t args)
{
	uint32_t room = args > REMOTE_CALL_ARGS_MAX ? args : REMOTE_CALL_ARGS_MAX;
	struct remote_call *p = room == REMOTE_CALL_ARGS_MAX && pool->spare_count > 0
					? pool->spares[--pool->spare_count]
					: pool->allocator->alloc(pool->allocator, size_of(room));
	if (p == NULL)
		return NULL;
	p->args_size = room;
	p->count = p->args_used = p->inline_len = p->inline_written = 0;
	p->parts = p->body = (struct remote_parts){NULL, NULL};
	p->gathers = p->prefetched = p->queued = false;
	p->earlier = NULL;
	p->scatter = NULL;
	p->gathered.sums = NULL;
	p->config = NULL;
	p->sent_ticks = 0;
	p->failed = 0;
	p->blocked_client.waits = p->leaves = p->paused = p->unanswered = false;
	atomic_init(&p->left, false);
	return p;
}

void
remote_call_free(struct remote_call_pool *pool, struct remote_call *p)
{
	if (p->args_size == REMOTE_CALL_ARGS_MAX && pool->spare_count < REMOTE_CALL_SPARES_MAX)
		pool->spares[pool->spare_count++] = p;
	else
		pool->allocator->release(pool->allocator, p, size_of(p->args_size));
}

void
remote_call_pool_trim(struct remote_call_pool *pool)
{
	while (pool->spare_count > 0)
		pool->allocator->release(pool->allocator, pool->spares[--pool->spare_count],
					 size_of(REMOTE_CALL_ARGS_MAX));
}

ALWAYS_INLINE bool
remote_call_add(struct remote_call *p, const struct call *call)
{
	if (p->count == CALL_GROUP_MAX || call->argc > p->args_size - p->args_used)
		return false;
	struct span *argv = &p->args[p->args_used];
	for (uint32_t i = 0; i < call->argc; i++) /* too few for a call of memcpy() */
		argv[i] = call->argv[i];
	p->args_used += call->argc;
	p->calls[p->count] = *call;
	p->calls[p->count].argv = argv;
	p->calls[p->count].session = &p->session;
	p->count++;
	return true;
}

void
remote_call_leave(struct remote_call *p)
{
	atomic_store_explicit(&p->left, true, memory_order_relaxed);
	for (unsigned i = 0; p->scatter != NULL && i < p->scatter->remote_call_count; i++)
		atomic_store_explicit(&p->scatter->remote_calls[i]->left, true,
				      memory_order_relaxed);
}

bool
remote_call_follows_unanswered(const struct remote_call *p)
{
	do
		p = p->earlier;
	while (p != NULL && !p->unanswered);
	return p != NULL;
}

void
remote_call_note_run(struct remote_call *p, uint64_t now_ms)
{
	p->session.last_command = p->calls[p->count - 1].command->name;
	p->session.commands += p->count;
	p->session.active_ms = now_ms;
}

/* One of the two lcores writes to each of these lines. */
void
remote_call_prefetch(const struct remote_call *p)
{
	prefetch_to_write(p, (const char *)&p->session + SESSION_HOT_SIZE);
	prefetch_to_write(&p->blocked_client.waits, &p->calls[1]);
	prefetch_to_write(p->bytes, p->bytes + CACHE_LINE);
	prefetch_to_write(p->args, p->args + 2);
}

void
remote_call_prefetch_rest(const struct remote_call *p)
{
	if (p->count > 1) {
		prefetch_to_write(&p->calls[1], &p->calls[p->count]);
		prefetch_to_write(p->args, &p->args[p->args_used]);
	}
	if (p->scatter != NULL)
		prefetch_to_write(p->reply_ends, &p->reply_ends[p->count]);
	prefetch_to_write(p->bytes + CACHE_LINE, p->bytes + p->inline_len);
}

/* ---- the sink ---- */

/* Counts what was written so far as inline bytes, or as bytes of the last part. */
static void
count_written(struct remote_call *p)
{
	const struct resp_writer *w = &p->writer;
	if (w->at == NULL)
		return;
	if (p->parts.last == NULL)
		p->inline_len = (uint32_t)(w->at - p->bytes);
	else
		p->parts.last->bytes.len = (size_t)(w->at - p->parts.last->bytes.at);
}

/* Counts them, and makes the writer ask for new room. */
static void
settle(struct remote_call *p)
{
	count_written(p);
	p->writer.at = p->writer.end = NULL;
}

static struct remote_part *
part_add(struct remote_call *p, size_t room)
{
	struct remote_part *part = remote_part_create(p->allocator, p->lcore, room);
	if (part != NULL)
		remote_parts_add(&p->parts, part);
	return part;
}

static bool
sink_room(struct resp_writer *w, size_t need)
{
	struct remote_call *p = remote_call_of(w);
	settle(p);
	if (p->parts.first == NULL && p->inline_len + need <= REMOTE_CALL_INLINE) {
		w->at = p->bytes + p->inline_len;
		w->end = p->bytes + REMOTE_CALL_INLINE;
		return true;
	}
	/* Between two referenced values there are only a few bytes of protocol. */
	size_t room = p->parts.last != NULL && p->parts.last->release != NULL ? need : REMOTE_PART;
	struct remote_part *part = part_add(p, room);
	if (part == NULL)
		return false;
	w->at = (uint8_t *)(part + 1);
	w->end = w->at + room;
	return true;
}

static bool
sink_reference(struct resp_writer *w, struct span bytes, void (*release)(void *owner, void *object),
	       void *owner, void *object)
{
	struct remote_call *p = remote_call_of(w);
	settle(p);
	struct remote_part *part = part_add(p, 0);
	if (part == NULL)
		return false;
	part->bytes = bytes;
	part->release = release;
	part->owner = owner;
	part->object = object;
	return true;
}

static const struct resp_sink remote_call_sink = {sink_room, sink_reference};

void
remote_call_open(struct remote_call *p, unsigned lcore, struct allocator *allocator)
{
	p->lcore = lcore;
	p->allocator = allocator;
	p->writer =
		(struct resp_writer){.sink = &remote_call_sink, .protocol = p->session.protocol};
}

void
remote_call_end_reply(struct remote_call *p, uint32_t i)
{
	count_written(p);
	uint64_t size = p->inline_len;
	for (const struct remote_part *part = p->parts.first; part != NULL; part = part->next)
		size += part->bytes.len;
	p->writer.failed |= size > UINT32_MAX; /* more than a connection can queue */
	p->reply_ends[i] = (uint32_t)size;
}

void
remote_call_close(struct remote_call *p)
{
	settle(p);
}

struct remote_part *
remote_part_create(struct allocator *allocator, unsigned lcore, size_t room)
{
	size_t size = sizeof(struct remote_part) + room;
	struct remote_part *part = allocator->alloc(allocator, size);
	if (part == NULL)
		return NULL;
	*part = (struct remote_part){
		.lcore = lcore,
		.allocator = allocator,
		.size = size,
		.bytes = {(const uint8_t *)(part + 1), 0}
        };
	return part;
}

void
remote_parts_add(struct remote_parts *parts, struct remote_part *part)
{
	ASSERT(parts->first == NULL || parts->last != NULL);
	part->next = NULL;
	if (parts->first == NULL) /* taking parts from the front does not change last */
		parts->first = part;
	else
		parts->last->next = part;
	parts->last = part;
}

void
remote_parts_join(struct remote_parts *parts, struct remote_parts *more)
{
	if (more->first == NULL)
		return;
	if (parts->first == NULL)
		parts->first = more->first;
	else
		parts->last->next = more->first;
	parts->last = more->last;
	*more = (struct remote_parts){NULL, NULL};
}

void
remote_part_free(struct remote_part *part)
{
	if (part->release != NULL)
		part->release(part->owner, part->object);
	part->allocator->release(part->allocator, part, part->size);
}
