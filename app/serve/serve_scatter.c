/* app/serve/serve_scatter.c - a pipeline's commands run on all the lcores of their keys at once.
 *
 *     GET a, GET b, GET c, GET d --+-> lcore 2: a, d --+
 *                                  +-> lcore 3: b    --+--> replies in the order a, b, c, d
 *                                  +-> here: c       --+
 *
 * Commands about one slot keep their order, since an lcore runs its remote calls in the order in
 * which they were sent, and the client is parked until all are back. Commands about different slots
 * do not: another client may see the effect of d before that of b. A cluster promises no more, as
 * its slots may be on different nodes.
 * Where pipeline-order is strict, serve_pipeline.c is used instead.
 * Every other command ends the scatter, and runs after all of it: one without a key, MULTI, WATCH,
 * a script, one that may block or needs the barrier.
 */
#include "app/serve/serve_internal.h"

#include <string.h>

#include "app/cmd/command.h"

bool
serve_may_scatter(struct serve *serve, const struct remote_call *p)
{
	return serve->of.server->orders_by_slot && !serve->acts &&
	       call_is_independent(&p->calls[0]) && (p->session.flags & SESSION_SEQUENTIAL) == 0 &&
	       serve->scatters < SERVE_SCATTERS_MAX && serve_pause_level(serve) == PAUSE_NONE;
}

/* ---- sending ---- */

/* Makes p the remote call that takes the next commands for member. */
static void
join(struct scatter *s, struct remote_call *p, unsigned member)
{
	p->scatter = s;
	p->earlier = s->open[member] != 0 ? s->remote_calls[s->open[member] - 1] : NULL;
	s->remote_calls[s->remote_call_count++] = p;
	s->open[member] = (uint8_t)s->remote_call_count;
	s->pending++;
}

/* Makes the client's remote call the first of a scatter. Returns NULL if there is no memory. */
static struct scatter *
open_scatter(struct serve *serve, struct remote_call *first)
{
	struct scatter *s = serve->of.allocator->alloc(serve->of.allocator, sizeof(*s));
	if (s == NULL)
		return NULL;
	memset(s->open, 0, sizeof(s->open));
	memset(s->order, 0, CALL_GROUP_MAX);
	s->count = first->count;
	s->remote_call_count = s->pending = 0;
	join(s, first, first->calls[0].member);
	serve->scatters++;
	return s;
}

/* Sends the member's open remote call off, unless it has none or is this lcore. */
static void
send_open(struct serve *serve, const struct scatter *s, unsigned member)
{
	if (s->open[member] != 0 && member != serve->of.self - 1)
		serve_send_calls(serve, s->remote_calls[s->open[member] - 1]);
}

/* Adds a call to a new remote call. The member's last one is full, and leaves now, so that its
 * lcore works while this one parses. Returns false at the limit, and without memory. */
static bool
add_to_new(struct serve *serve, struct remote_call *first, const struct call *call)
{
	struct scatter *s = first->scatter != NULL ? first->scatter : open_scatter(serve, first);
	if (s == NULL || s->remote_call_count == SCATTER_REMOTE_CALLS_MAX)
		return false;
	struct remote_call *p = serve_new_remote_call(serve, first->client, call->argc);
	if (p == NULL)
		return false;
	send_open(serve, s, call->member);
	join(s, p, call->member);
	return remote_call_add(p, call);
}

/* Adds a call to the remote call for its member. Returns false if the scatter takes no more. */
static bool
add(struct serve *serve, struct remote_call *first, const struct call *call)
{
	struct scatter *s = first->scatter;
	if (s == NULL && call->member == first->calls[0].member && remote_call_add(first, call))
		return true;
	unsigned open = s != NULL ? s->open[call->member] : 0;
	if (s != NULL && s->count == SCATTER_CALLS_MAX)
		return false;
	if ((open == 0 || !remote_call_add(s->remote_calls[open - 1], call)) &&
	    !add_to_new(serve, first, call))
		return false;
	s = first->scatter;
	s->order[s->count++] = (uint8_t)(s->open[call->member] - 1);
	return true;
}

/* Runs this lcore's share while the others run theirs. The first remote call is always another
 * lcore's, so the scatter does not end here. */
static void
run_own(struct serve *serve, struct scatter *s, uint32_t own)
{
	for (; own != 0; own &= own - 1) {
		serve_remote_call(serve, s->remote_calls[__builtin_ctz(own)]);
		s->pending--;
	}
}

void
serve_scatter(struct serve *serve, struct remote_call *first)
{
	struct client *client = first->client;
	struct resp_command command;
	struct call call;
	uint32_t own = 0; /* a bit for each of this lcore's remote calls */
	while (serve_parse_next(serve, client, &call, &command) && call_is_independent(&call) &&
	       add(serve, first, &call)) {
		client->taken += command.size;
		client->session.bytes_in += command.size;
		if (call.member == serve->of.self - 1)
			own |= UINT32_C(1) << (first->scatter->open[call.member] - 1);
	}
	struct scatter *s = first->scatter;
	if (s == NULL) {
		serve_send_off(serve, first);
		return;
	}
	session_set_wait(&client->session, WAIT_CALL);
	counter_add(&serve->counters.scatters, 1);
	for (unsigned member = 0; member < serve->of.server->group->count; member++)
		send_open(serve, s, member);
	if (s->count > CALL_GROUP_MAX) /* our share takes long enough for an exchange of mail */
		serve_send_staged(serve);
	run_own(serve, s, own);
}

/* ---- collecting ---- */

/* Writes the replies in the order of their commands. Returns false if a remote call came back
 * unanswered, and stops there. */
static bool
merge_replies(struct serve *serve, struct client *client, const struct scatter *s)
{
	uint8_t taken[SCATTER_REMOTE_CALLS_MAX] = {0};
	for (uint32_t i = 0; i < s->count; i++) {
		struct remote_call *p = s->remote_calls[s->order[i]];
		client->writer.failed |= p->writer.failed;
		if (p->unanswered || p->writer.failed)
			return !p->unanswered;
		uint8_t n = taken[s->order[i]]++;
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
	session->last_command = s->remote_calls[s->order[s->count - 1]]->session.last_command;
	session->active_ms = serve->of.server->now_us / 1000; /* the last may have run long ago */
	session->commands += s->count;
	for (uint32_t i = 0; i < s->remote_call_count; i++)
		serve_cork_calls(serve, s->remote_calls[i]);
	bool answered = merge_replies(serve, client, s);
	for (uint32_t i = 0; i < s->remote_call_count; i++) {
		struct remote_call *p = s->remote_calls[i];
		session->flags |= p->session.flags & SESSION_CLOSE_AFTER_REPLY;
		serve_drop_parts(serve, &p->parts);
		remote_call_free(&serve->remote_calls, p);
	}
	serve->of.allocator->release(serve->of.allocator, s, sizeof(*s));
	serve->scatters--;
	serve_unpark(serve, client, answered);
}
