/* app/node/requests/waiter.c - creates waiters, and stores their replies: first in the waiter, then
 * in parts. */
#include "app/node/requests/waiter.h"

#include <string.h>

static struct waiter *
waiter_of(struct resp_writer *w)
{
	return (struct waiter *)((char *)w - offsetof(struct waiter, writer));
}

static size_t
size_of(uint32_t args)
{
	return sizeof(struct waiter) + args * sizeof(struct span);
}

struct waiter *
waiter_create(struct allocator *allocator, uint32_t args)
{
	uint32_t room = args > WAITER_ARGS_MAX ? args : WAITER_ARGS_MAX;
	struct waiter *waiter = allocator->alloc(allocator, size_of(room));
	if (waiter == NULL)
		return NULL;
	memset(waiter, 0, offsetof(struct waiter, calls));
	waiter->args_size = room;
	waiter->until_us = UINT64_MAX;
	return waiter;
}

void
waiter_free(struct allocator *allocator, struct waiter *waiter)
{
	if (waiter->unquoted != NULL)
		allocator->release(allocator, waiter->unquoted, waiter->unquoted_size);
	allocator->release(allocator, waiter, size_of(waiter->args_size));
}

bool
waiter_add(struct waiter *waiter, const struct call *call)
{
	if (waiter->count == CALL_GROUP_MAX || call->argc > waiter->args_size - waiter->args_used)
		return false;
	struct span *argv = &waiter->args[waiter->args_used];
	for (uint32_t i = 0; i < call->argc; i++) /* too few for a call of memcpy() */
		argv[i] = call->argv[i];
	waiter->args_used += call->argc;
	waiter->calls[waiter->count] = *call;
	waiter->calls[waiter->count].argv = argv;
	waiter->calls[waiter->count].session = &waiter->session;
	waiter->count++;
	return true;
}

/* ---- the sink ---- */

/* Counts what was written so far as inline bytes, or as bytes of the last part, and makes the
 * writer ask for new room. */
void
waiter_close(struct waiter *waiter)
{
	struct resp_writer *w = &waiter->writer;
	if (w->at != NULL && waiter->parts.last == NULL)
		waiter->inline_len = (uint32_t)(w->at - waiter->bytes);
	else if (w->at != NULL)
		waiter->parts.last->bytes.len = (size_t)(w->at - waiter->parts.last->bytes.at);
	w->at = w->end = NULL;
}

static struct remote_part *
part_add(struct waiter *waiter, size_t room)
{
	struct remote_part *part = remote_part_create(waiter->allocator, waiter->lcore, room);
	if (part != NULL)
		remote_parts_add(&waiter->parts, part);
	return part;
}

static bool
sink_room(struct resp_writer *w, size_t need)
{
	struct waiter *waiter = waiter_of(w);
	waiter_close(waiter);
	if (waiter->parts.first == NULL && waiter->inline_len + need <= WAITER_INLINE) {
		w->at = waiter->bytes + waiter->inline_len;
		w->end = waiter->bytes + WAITER_INLINE;
		return true;
	}
	/* Between two referenced values there are only a few bytes of protocol. */
	size_t room = waiter->parts.last != NULL && waiter->parts.last->release != NULL
			      ? need
			      : REMOTE_PART;
	struct remote_part *part = part_add(waiter, room);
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
	struct waiter *waiter = waiter_of(w);
	waiter_close(waiter);
	struct remote_part *part = part_add(waiter, 0);
	if (part == NULL)
		return false;
	part->bytes = bytes;
	part->release = release;
	part->owner = owner;
	part->object = object;
	return true;
}

static const struct resp_sink waiter_sink = {sink_room, sink_reference};

void
waiter_open(struct waiter *waiter, unsigned lcore, struct allocator *allocator)
{
	waiter->lcore = lcore;
	waiter->allocator = allocator;
	waiter->writer =
		(struct resp_writer){.sink = &waiter_sink, .protocol = waiter->session.protocol};
}
