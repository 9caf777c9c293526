/* app/serve/waiter.c - a sink for replies on the serving lcore: first into the remote call,
 * then into parts. */
#include "app/serve/waiter.h"

#include <string.h>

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
remote_call_create(struct allocator *allocator, uint32_t args)
{
	uint32_t room = args > REMOTE_CALL_ARGS_MAX ? args : REMOTE_CALL_ARGS_MAX;
	struct remote_call *p = allocator->alloc(allocator, size_of(room));
	if (p == NULL)
		return NULL;
	memset(p, 0, offsetof(struct remote_call, calls));
	p->args_size = room;
	return p;
}

void
remote_call_free(struct allocator *allocator, struct remote_call *p)
{
	allocator->release(allocator, p, size_of(p->args_size));
}

bool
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

/* ---- the sink ---- */

/* Counts what was written so far as inline bytes, or as bytes of the last part, and makes the
 * writer ask for new room. */
static void
settle(struct remote_call *p)
{
	struct resp_writer *w = &p->writer;
	if (w->at != NULL && p->parts.last == NULL)
		p->inline_len = (uint32_t)(w->at - p->bytes);
	else if (w->at != NULL)
		p->parts.last->bytes.len = (size_t)(w->at - p->parts.last->bytes.at);
	w->at = w->end = NULL;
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
remote_call_close(struct remote_call *p)
{
	settle(p);
}
