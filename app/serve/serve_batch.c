/* app/serve/serve_batch.c - the remote calls that many clients make at about the same time travel
 * in one mail for each lcore (app/client/remote_batch.h).
 *
 *     serve_stage() --> the lcore's staged remote calls --a batch is full, or the turn's frames or
 *         a burst of mail have been handled--> serve_send_staged()
 *
 * No remote call waits for others to come. One that is alone travels by itself, as all do while
 * SERVE_BATCHES_MAX are under way or mail waits for room in a ring.
 * Remote calls for one lcore arrive in the order in which serve_send_calls() got them.
 */
#include "app/serve/serve_internal.h"

#include "app/cmd/command.h"
#include "proto/base/assert.h"

/* An lcore that sends no more remote calls than this between two ticks frees its spare memory. */
#define QUIET_REMOTE_CALLS 32u

/* ---- home: sending ---- */

/* Returns an empty batch, or NULL at the limit and without memory. */
static struct remote_batch *
open_batch(struct serve *serve)
{
	struct batching *g = &serve->batching;
	if (g->under_way == SERVE_BATCHES_MAX)
		return NULL;
	struct remote_batch *b =
		g->spare_count > 0 ? g->spares[--g->spare_count]
				   : serve->of.allocator->alloc(serve->of.allocator, sizeof(*b));
	if (b == NULL)
		return NULL;
	g->under_way++;
	remote_batch_init(b, serve->of.self);
	return b;
}

static void
close_batch(struct serve *serve, struct remote_batch *b)
{
	struct batching *g = &serve->batching;
	g->under_way--;
	g->spares[g->spare_count++] = b;
}

/* Mails the staged remote calls in one batch. Returns false if they have to travel singly. */
static bool
send_batch(struct serve *serve, const struct staged *staged, unsigned to)
{
	if (staged->calls == 1 || !STAILQ_EMPTY(&serve->outgoing))
		return false;
	struct remote_batch *b = open_batch(serve);
	if (b == NULL)
		return false;
	for (uint32_t i = 0; i < staged->count; i++) {
		bool added = remote_batch_add(b, staged->remote_calls[i]);
		ASSERT(added);
	}
	if (!mail_send(serve->of.mailboxes, serve->of.self, to, MAIL_BATCH, (uintptr_t)b,
		       b->used.word)) {
		close_batch(serve, b);
		return false;
	}
	counter_add(&serve->counters.remote_batches, 1);
	return true;
}

void
serve_send_staged_to(struct serve *serve, unsigned to)
{
	struct staged *staged = &serve->batching.staged[to];
	if (staged->count == 0)
		return;
	if (!send_batch(serve, staged, to))
		for (uint32_t i = 0; i < staged->count; i++)
			serve_post(serve, staged->remote_calls[i]);
	staged->count = staged->calls = staged->args = 0;
	serve->batching.lcores &= ~(UINT32_C(1) << to);
}

void
serve_send_staged(struct serve *serve)
{
	while (serve->batching.lcores != 0)
		serve_send_staged_to(serve, (unsigned)__builtin_ctz(serve->batching.lcores));
}

void
serve_stage(struct serve *serve, struct remote_call *p)
{
	struct staged *staged = &serve->batching.staged[p->to];
	if (!remote_batch_has_room(staged->calls, staged->args, p))
		serve_send_staged_to(serve, p->to);
	staged->remote_calls[staged->count++] = p;
	staged->calls += p->count;
	staged->args += p->args_used;
	serve->batching.lcores |= UINT32_C(1) << p->to;
	if (staged->calls == REMOTE_BATCH_CALLS_MAX)
		serve_send_staged_to(serve, p->to);
}

/* ---- home: replies ---- */

void
serve_deliver_batch(struct serve *serve, struct remote_batch *b)
{
	struct remote_call *answered[REMOTE_BATCH_CALLS_MAX];
	unsigned count = remote_batch_get_replies(b, serve->of.server->now_us / 1000, answered);
	remote_batch_prefetch_for_reuse(b);
	close_batch(serve, b);
	/* A client's next command may be a long script, which must find the others in this list. */
	for (unsigned i = 0; i < count; i++)
		STAILQ_INSERT_TAIL(&serve->acted, answered[i], link);
	serve_return_acted(serve);
}

void
serve_trim(struct serve *serve)
{
	struct batching *g = &serve->batching;
	uint64_t sent = counter_read(&serve->counters.remote_calls_sent);
	bool busy = sent - g->sent_at_trim > QUIET_REMOTE_CALLS;
	g->sent_at_trim = sent;
	if (busy)
		return;
	remote_call_pool_trim(&serve->remote_calls);
	while (g->spare_count > 0)
		serve->of.allocator->release(serve->of.allocator, g->spares[--g->spare_count],
					     sizeof(struct remote_batch));
}

/* ---- the serving lcore ---- */

void
serve_post_batches(struct serve *serve)
{
	struct remote_batch_list *done = &serve->batching.done;
	struct remote_batch *b;
	while ((b = STAILQ_FIRST(done)) != NULL) {
		STAILQ_REMOVE_HEAD(done, link); /* once sent, link is the receiver's */
		if (!mail_send(serve->of.mailboxes, serve->of.self, b->home, MAIL_BATCH_DONE,
			       (uintptr_t)b, b->used.word)) {
			STAILQ_INSERT_HEAD(done, b, link);
			return;
		}
	}
}

void
serve_return_batch(struct serve *serve, struct remote_batch *b)
{
	serve_flush_effects(serve);
	STAILQ_INSERT_TAIL(&serve->batching.done, b, link);
	serve_post_batches(serve);
}

/* Runs remote call number i of the batch. If the batch cannot carry its replies, it travels home
 * by itself. */
static void
run(struct serve *serve, struct batch_writer *w, unsigned i)
{
	struct server *server = serve->of.server;
	const struct batched_remote_call *r = &w->batch->remote_calls[i];
	struct session *session = &serve->batching.sessions[i];
	struct call *calls = &serve->batching.calls[r->first_call];
	remote_batch_unpack(w->batch, i, server->member, session, calls);
	batch_writer_open(w, i);
	for (uint32_t n = 0; n < r->call_count && !w->writer.failed; n++) {
		call_execute(server, &calls[n], &w->writer);
		batch_writer_end_reply(w);
	}
	DASSERT(session->flags == r->session_flags); /* U1 */
	counter_add(&serve->counters.calls, r->call_count);
	counter_add(&serve->counters.remote_calls_served, 1);
	struct remote_call *p = batch_writer_close(w);
	if (p == NULL)
		return;
	call_end_group(server); /* home may release the arguments */
	server_show_key_count(server);
	remote_call_note_run(p, server->now_us / 1000);
	serve_answer(serve, p);
}

/* Returns whether a call may have to wait here, which only its remote call can do. */
static bool
may_stop_calls(const struct serve *serve)
{
	return serve_pause_level(serve) != PAUSE_NONE ||
	       !SLIST_EMPTY(&serve->of.server->key_locks) || !STAILQ_EMPTY(&serve->paused_remote);
}

/* The first two tests spare most nodes the reading of home's cache lines. */
static bool
follows_a_dropped_one(const struct serve *serve, const struct batched_remote_call *r)
{
	return serve->has_dropped && r->follows && remote_call_follows_unanswered(r->remote_call);
}

void
serve_run_batch(struct serve *serve, struct remote_batch *b)
{
	struct batch_writer w = {
		.batch = b, .lcore = serve->of.self, .allocator = serve->of.allocator};
	bool detaches = may_stop_calls(serve);
	for (unsigned i = 0; i < b->used.remote_calls; i++) {
		if (remote_batch_is_detached(b, i)) /* it was refused during a long script */
			continue;
		if (detaches || follows_a_dropped_one(serve, &b->remote_calls[i]))
			serve_take_calls(serve, remote_batch_detach(b, i));
		else
			run(serve, &w, i);
	}
	call_end_group(serve->of.server);
	server_show_key_count(serve->of.server);
	serve_return_batch(serve, b);
}
