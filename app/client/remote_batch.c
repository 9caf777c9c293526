/* app/client/remote_batch.c - packing and unpacking. */
#include "app/client/remote_batch.h"

#include <stddef.h>
#include <string.h>

#include "app/cmd/command_row.h"
#include "proto/base/assert.h"
#include "proto/base/prefetch.h"

#define USUAL_REPLY 64u /* bytes that are prefetched for each reply, before any is known */

_Static_assert(REMOTE_BATCH_CALLS_MAX <= 32, "detached has a bit for each");
_Static_assert(REMOTE_BATCH_CALLS_MAX >= CALL_GROUP_MAX &&
		       REMOTE_BATCH_ARGS_MAX >= REMOTE_CALL_ARGS_MAX,
	       "an empty batch has room for any remote call");
_Static_assert(REMOTE_BATCH_BYTES <= UINT16_MAX, "offsets have 16 bits");

static bool
is_about_data(const struct call *call)
{
	return call_is_independent(call) &&
	       (call->command->flags & (COMMAND_READONLY | COMMAND_WRITE)) != 0;
}

bool
remote_batch_takes(const struct remote_call *p)
{
	if ((p->session.flags & SESSION_SEQUENTIAL) != 0 || p->args_used > REMOTE_CALL_ARGS_MAX)
		return false;
	for (uint32_t i = 0; i < p->count; i++)
		if (!is_about_data(&p->calls[i]))
			return false;
	return true;
}

void
remote_batch_init(struct remote_batch *b, unsigned home)
{
	b->used.word = 0;
	b->home = home;
	b->detached = 0;
}

bool
remote_batch_add(struct remote_batch *b, struct remote_call *p)
{
	union remote_batch_extent used = b->used;
	if (!remote_batch_has_room(used.calls, used.args, p))
		return false;
	b->remote_calls[used.remote_calls++] =
		(struct batched_remote_call){.remote_call = p,
					     .session_flags = p->session.flags,
					     .protocol = p->session.protocol,
					     .follows = p->earlier != NULL,
					     .first_call = (uint8_t)used.calls,
					     .call_count = (uint8_t)p->count};
	memcpy(&b->args[used.args], p->args, p->args_used * sizeof(*p->args));
	for (const struct call *call = p->calls; call < &p->calls[p->count]; call++) {
		b->calls[used.calls++] =
			(struct batched_call){.key = call->key,
					      .row = (uint16_t)(call->command - command_table),
					      .first_arg = used.args,
					      .argc = (uint16_t)call->argc};
		used.args = (uint16_t)(used.args + call->argc);
	}
	b->used = used;
	return true;
}

void
remote_batch_prefetch_calls(const struct remote_batch *b, union remote_batch_extent used)
{
	prefetch_to_read(b->calls, &b->calls[used.calls]);
	prefetch_to_read(b->remote_calls, &b->remote_calls[used.remote_calls]);
	prefetch_to_read(b->args, &b->args[used.args]);
	prefetch_to_write(&b->link, b->bytes + (size_t)used.calls * USUAL_REPLY);
}

void
remote_batch_prefetch_replies(const struct remote_batch *b, union remote_batch_extent used)
{
	prefetch_to_read(&b->link, b->bytes + used.bytes);
}

void
remote_batch_prefetch_for_reuse(const struct remote_batch *b)
{
	prefetch_to_write(b->calls, &b->calls[b->used.calls]);
	prefetch_to_write(b->remote_calls, &b->remote_calls[b->used.remote_calls]);
	prefetch_to_write(b->args, &b->args[b->used.args]);
	prefetch_to_write(&b->link, b->reply_ends);
}

void
remote_batch_unpack(const struct remote_batch *b, unsigned i, unsigned member,
		    struct session *session, struct call *calls)
{
	const struct batched_remote_call *r = &b->remote_calls[i];
	session->flags = r->session_flags;
	session->protocol = r->protocol;
	session->origin = &r->remote_call->session;
	for (unsigned n = 0; n < r->call_count; n++) {
		const struct batched_call *c = &b->calls[r->first_call + n];
		calls[n] = (struct call){.session = session,
					 .argv = &b->args[c->first_arg],
					 .argc = c->argc,
					 .route = ROUTE_MEMBER,
					 .member = (uint8_t)member,
					 .admitted = true,
					 .grouped = true,
					 .command = &command_table[c->row],
					 .key = c->key};
	}
}

/* ---- replies ---- */

static uint16_t *
reply_ends_of(const struct batch_writer *w)
{
	return &w->batch->reply_ends[w->batch->remote_calls[w->index].first_call];
}

/* Returns the writer of the remote call, with all that has been written so far. The first call
 * detaches it. */
static struct resp_writer *
own_writer(struct batch_writer *w)
{
	struct remote_batch *b = w->batch;
	struct remote_call *p = w->detached;
	if (p != NULL) {
		p->writer.at = w->writer.at;
		return &p->writer;
	}
	p = w->detached = remote_batch_detach(b, w->index);
	for (unsigned n = 0; n < w->replies; n++)
		p->reply_ends[n] = reply_ends_of(w)[n];
	remote_call_open(p, w->lcore, w->allocator);
	p->inline_len = (uint32_t)(w->writer.at - (b->bytes + b->used.bytes));
	memcpy(p->bytes, b->bytes + b->used.bytes, p->inline_len);
	w->writer.at = w->writer.end = NULL;
	return &p->writer;
}

static struct batch_writer *
batch_writer_of(struct resp_writer *writer)
{
	return (struct batch_writer *)((char *)writer - offsetof(struct batch_writer, writer));
}

static bool
sink_room(struct resp_writer *writer, size_t need)
{
	struct resp_writer *own = own_writer(batch_writer_of(writer));
	bool given = own->sink->room(own, need);
	writer->at = own->at;
	writer->end = own->end;
	return given;
}

static bool
sink_reference(struct resp_writer *writer, struct span bytes,
	       void (*release)(void *owner, void *object), void *owner, void *object)
{
	struct resp_writer *own = own_writer(batch_writer_of(writer));
	writer->at = writer->end = NULL;
	return own->sink->by_reference(own, bytes, release, owner, object);
}

void
batch_writer_open(struct batch_writer *w, unsigned i)
{
	static const struct resp_sink sink = {sink_room, sink_reference};
	struct remote_batch *b = w->batch;
	size_t left = REMOTE_BATCH_BYTES - b->used.bytes;
	uint8_t *at = b->bytes + b->used.bytes;
	w->writer = (struct resp_writer){
		.at = at,
		.end = at + (left < REMOTE_CALL_INLINE ? left : REMOTE_CALL_INLINE),
		.sink = &sink};
	w->index = i;
	w->replies = 0;
	w->detached = NULL;
}

void
batch_writer_end_reply(struct batch_writer *w)
{
	const struct remote_batch *b = w->batch;
	if (w->detached == NULL && !w->writer.failed) {
		reply_ends_of(w)[w->replies] =
			(uint16_t)(w->writer.at - (b->bytes + b->used.bytes));
	} else {
		struct resp_writer *own = own_writer(w);
		remote_call_end_reply(w->detached, w->replies);
		own->failed |= w->writer.failed;
	}
	w->replies++;
}

struct remote_call *
batch_writer_close(struct batch_writer *w)
{
	if (w->detached == NULL)
		w->batch->used.bytes = (uint16_t)(w->writer.at - w->batch->bytes);
	else
		remote_call_close(w->detached);
	return w->detached;
}

unsigned
remote_batch_get_replies(const struct remote_batch *b, uint64_t now_ms,
			 struct remote_call *out[REMOTE_BATCH_CALLS_MAX])
{
	const uint8_t *at = b->bytes;
	unsigned count = 0;
	for (unsigned i = 0; i < b->used.remote_calls; i++) {
		if (remote_batch_is_detached(b, i))
			continue;
		struct remote_call *p = b->remote_calls[i].remote_call;
		const uint16_t *ends = &b->reply_ends[b->remote_calls[i].first_call];
		for (uint32_t n = 0; n < p->count; n++)
			p->reply_ends[n] = ends[n];
		p->inline_len = ends[p->count - 1];
		DASSERT(p->inline_len <= REMOTE_CALL_INLINE);
		memcpy(p->bytes, at, p->inline_len);
		at += p->inline_len;
		p->writer.failed = false;
		remote_call_note_run(p, now_ms);
		out[count++] = p;
	}
	return count;
}
