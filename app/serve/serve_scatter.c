/* app/serve/serve_scatter.c - a pipeline's commands run on all the lcores of their keys at once.
 *
 *     GET a, GET b, GET c, GET d --+-> lcore 2: a, d --+
 *                                  +-> lcore 3: b    --+--> replies in the order a, b, c, d
 *                                  +-> here: c       --+
 *
 * Commands about one slot keep their order, since each lcore gets one remote call, and the client
 * is parked until all are back. Commands about different slots do not: another client may see the
 * effect of d before that of b. A cluster promises no more, as its slots may be on different nodes.
 * Where pipeline-order is strict, serve_pipeline.c is used instead.
 * Every other command ends the scatter, and runs after all of it: one without a key, MULTI, WATCH,
 * a script, one that may block or needs the barrier.
 */
#include "app/serve/serve_internal.h"

#include <string.h>

#include "app/cmd/command.h"

/* Flags that one command changes for the next, so that they cannot be copied to several lcores. */
#define SEQUENTIAL (SESSION_ASKING | SESSION_REPLY_SKIP | SESSION_REPLY_SKIP_NEXT | SESSION_MULTI)

static bool
is_independent(const struct call *call)
{
	return call->route == ROUTE_MEMBER && call->key.at != NULL &&
	       (call->command->traits & (TRAIT_STANDS_ALONE | TRAIT_AT_ONCE)) == 0;
}

bool
serve_may_scatter(struct serve *serve, const struct remote_call *p)
{
	return serve->of.server->orders_by_slot && !serve->acts && is_independent(&p->calls[0]) &&
	       (p->session.flags & SEQUENTIAL) == 0 && serve->scatters < SERVE_SCATTERS_MAX &&
	       serve_pause_level(serve) == PAUSE_NONE;
}

/* ---- sending ---- */

/* Makes the client's remote call the first of a scatter. Returns NULL if there is no memory. */
static struct scatter *
open_scatter(struct serve *serve, struct remote_call *first)
{
	struct scatter *s = serve->of.allocator->alloc(serve->of.allocator, sizeof(*s));
	if (s == NULL)
		return NULL;
	memset(s->calls, 0, sizeof(s->calls));
	memset(s->members, first->calls[0].member, CALL_BATCH_MAX);
	s->calls[first->calls[0].member] = first;
	s->count = first->count;
	s->pending = 1;
	first->scatter = s;
	serve->scatters++;
	return s;
}

/* Adds a call to the remote call for its member. Returns false if that is full, or if there is no
 * memory. */
static bool
add(struct serve *serve, struct remote_call *first, const struct call *call)
{
	struct scatter *s = first->scatter;
	if (s == NULL && call->member == first->calls[0].member)
		return remote_call_add(first, call);
	if (s == NULL && (s = open_scatter(serve, first)) == NULL)
		return false;
	struct remote_call **p = &s->calls[call->member];
	if (*p == NULL) {
		*p = serve_new_remote_call(serve, first->client, call->argc);
		if (*p == NULL)
			return false;
		(*p)->scatter = s;
		s->pending++;
	}
	if (!remote_call_add(*p, call))
		return false;
	s->members[s->count++] = call->member;
	return true;
}

void
serve_scatter(struct serve *serve, struct remote_call *first)
{
	struct client *client = first->client;
	struct resp_command command;
	struct call call;
	while (serve_parse_next(serve, client, &call, &command) && is_independent(&call) &&
	       add(serve, first, &call)) {
		client->taken += command.size;
		client->session.bytes_in += command.size;
	}
	struct scatter *s = first->scatter;
	if (s == NULL) {
		serve_send_off(serve, first);
		return;
	}
	session_set_wait(&client->session, WAIT_CALL);
	counter_add(&serve->counters.scatters, 1);
	struct remote_call *own = s->calls[serve->of.self - 1];
	for (unsigned member = 0; member < serve->of.server->group->count; member++)
		if (s->calls[member] != NULL && s->calls[member] != own)
			serve_send_calls(serve, s->calls[member]);
	if (own != NULL) { /* while the others run theirs; the first one is always another's */
		serve_remote_call(serve, own);
		s->pending--;
	}
}

/* ---- collecting ---- */

/* Writes the replies in the order of their commands. Returns false if a remote call came back
 * unanswered, and stops there. */
static bool
merge_replies(struct serve *serve, struct client *client, const struct scatter *s)
{
	uint8_t taken[SERVER_GROUP_MAX] = {0};
	for (uint32_t i = 0; i < s->count; i++) {
		struct remote_call *p = s->calls[s->members[i]];
		client->writer.failed |= p->writer.failed;
		if (p->unanswered || p->writer.failed)
			return !p->unanswered;
		uint8_t n = taken[s->members[i]]++;
		serve_write_replies(serve, p,
				    p->reply_ends[n] - (n > 0 ? p->reply_ends[n - 1] : 0));
	}
	return true;
}

void
serve_collect(struct serve *serve, struct remote_call *back)
{
	struct scatter *s = back->scatter;
	struct client *client = back->client;
	struct session *session = &client->session;
	if (--s->pending > 0)
		return;
	const struct session *last = &s->calls[s->members[s->count - 1]]->session;
	session->last_command = last->last_command;
	session->active_ms = serve->of.server->now_us / 1000; /* the last may have run long ago */
	session->commands += s->count;
	for (unsigned member = 0; member < serve->of.server->group->count; member++)
		if (s->calls[member] != NULL)
			serve_cork_calls(serve, s->calls[member]);
	bool answered = merge_replies(serve, client, s);
	for (unsigned member = 0; member < serve->of.server->group->count; member++) {
		struct remote_call *p = s->calls[member];
		if (p == NULL)
			continue;
		session->flags |= p->session.flags & SESSION_CLOSE_AFTER_REPLY;
		serve_drop_parts(serve, &p->parts);
		remote_call_free(&serve->remote_calls, p);
	}
	serve->of.allocator->release(serve->of.allocator, s, sizeof(*s));
	serve->scatters--;
	serve_unpark(serve, client, answered);
}
