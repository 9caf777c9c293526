/* app/serve/serve_remote.c - commands that run on another lcore, or in the barrier:
 * remote calls out, replies back.
 *
 * The mail that carries a remote call is the only thing that moves: arguments are read where they
 * arrived, replies are sent from where they were written. Rejected: copying arguments into the
 * mail, which would let the client go on parsing but costs a copy of every value.
 */
#include "app/serve/serve_internal.h"

#include <stddef.h>

#include "app/cmd/command.h"
#include "app/cmd/scripts.h"
#include "app/cmd/transaction.h"
#include "proto/base/assert.h"

/* ---- mail ---- */

void
serve_post(struct serve *serve, struct remote_call *p)
{
	enum mail_kind kind = p->to == p->home ? MAIL_REPLIES : MAIL_CALLS;
	if (STAILQ_EMPTY(&serve->outgoing) &&
	    mail_send(serve->of.mailboxes, serve->of.self, p->to, kind, (uintptr_t)p, 0))
		return;
	counter_add(&serve->counters.mail_full, 1);
	STAILQ_INSERT_TAIL(&serve->outgoing, p, link);
}

void
serve_part_done(void *serve_owner, void *object)
{
	struct serve *serve = serve_owner;
	struct remote_part *part = object;
	if (part->lcore == serve->of.self) {
		remote_part_free(part);
		return;
	}
	part->next = serve->used_parts;
	serve->used_parts = part;
}

void
serve_drop_parts(struct serve *serve, struct remote_parts *parts)
{
	struct remote_part *part;
	while ((part = parts->first) != NULL) {
		parts->first = part->next;
		serve_part_done(serve, part);
	}
	parts->last = NULL;
}

static void
post_waiting(struct serve *serve)
{
	struct remote_call *p;
	while (serve->used_parts != NULL) {
		struct remote_part *part = serve->used_parts, *next = part->next;
		if (!mail_send(serve->of.mailboxes, serve->of.self, part->lcore, MAIL_PART_DONE,
			       (uintptr_t)part, 0))
			break;
		serve->used_parts = next; /* its memory may be free by now */
	}
	while ((p = STAILQ_FIRST(&serve->outgoing)) != NULL) {
		enum mail_kind kind = p->to == p->home ? MAIL_REPLIES : MAIL_CALLS;
		STAILQ_REMOVE_HEAD(&serve->outgoing, link); /* once sent, link is the receiver's */
		if (!mail_send(serve->of.mailboxes, serve->of.self, p->to, kind, (uintptr_t)p, 0)) {
			STAILQ_INSERT_HEAD(&serve->outgoing, p, link);
			break;
		}
	}
}

/* ---- commands that run elsewhere ---- */

bool
serve_parse_next(struct serve *serve, struct client *client, struct call *call,
		 struct resp_command *command)
{
	struct span source = client_source(client);
	if (client->taken == source.len || source.at[client->taken] != '*')
		return false;
	enum resp_status status = serve_parse(serve, client, source, call, command);
	if (status != RESP_OK && status != RESP_MORE && status != RESP_WIDE)
		client->protocol_error = (uint8_t)status; /* sent when the client goes on */
	return status == RESP_OK && command->argc > 0;
}

/* Adds the client's next commands if they take the same route. Those that do not are parsed again
 * later. A command that a pause stops is not added to others, which would have to wait with it. */
static void
add_followers(struct serve *serve, struct client *client, struct remote_call *p)
{
	const struct call *first = &p->calls[0];
	enum pause_level level = serve_pause_level(serve);
	bool stops = call_is_paused(first, level);
	struct resp_command command;
	struct call call;
	while (serve_parse_next(serve, client, &call, &command) && call.route == first->route &&
	       call.member == first->member && (stops || !call_is_paused(&call, level)) &&
	       remote_call_add(p, &call)) {
		client->taken += command.size;
		client->session.bytes_in += command.size;
	}
}

/* Returns a copy of this lcore's configuration, or NULL without memory. */
static struct config *
copy_config(struct serve *serve)
{
	struct allocator *a = serve->of.allocator;
	struct config *copy = a->alloc(a, sizeof(*copy));
	if (copy == NULL || config_copy(copy, server_config(serve->of.server)))
		return copy;
	a->release(a, copy, sizeof(*copy));
	return NULL;
}

static void
free_config(struct serve *serve, struct config *config)
{
	if (config == NULL)
		return;
	config_free(config);
	serve->of.allocator->release(serve->of.allocator, config, sizeof(*config));
}

static enum session_wait
wait_for(const struct serve *serve, const struct call *call)
{
	if (call_may_wait(call))
		return WAIT_KEY;
	if (call->route == ROUTE_BARRIER)
		return WAIT_BARRIER;
	return call_is_paused(call, serve_pause_level(serve)) ? WAIT_PAUSE : WAIT_CALL;
}

void
serve_send_calls(struct serve *serve, struct remote_call *p)
{
	p->to = p->calls[0].member + 1u;
	counter_add(&serve->counters.remote_calls_sent, 1);
	counter_add(&serve->counters.calls_away, p->count);
	if (remote_batch_takes(p)) {
		serve_stage(serve, p);
		return;
	}
	serve_send_staged_to(serve, p->to);
	serve_post(serve, p);
}

/* Runs a call of ROUTE_SCRIPT on the lcore of its keys, or leaves it for this lcore's barrier. */
static void
run_script(struct serve *serve, struct remote_call *p)
{
	/* At shutdown other lcores may stop, and a script could wait for them for ever. */
	if (serve->draining || !script_try_lock(serve->of.server, &p->calls[0])) {
		STAILQ_INSERT_TAIL(&serve->acting, p, link);
		return;
	}
	serve_remote_call(serve, p);
	script_unlock(serve->of.server);
	serve_answer(serve, p);
}

/* Returns whether a command is half done, here or on the lcore for which this one stands still.
 * That is so during a long script. */
static bool
is_inside_command(const struct server *server)
{
	return server->in_script || server->group->actor != NULL;
}

/* Passes on the writes and messages of the client's earlier commands, which those of its next ones
 * on another lcore must not overtake. A client that has written for a replica is corked. */
static void
flush_earlier_effects(struct serve *serve, const struct client *client)
{
	if (client->cork != CORK_NONE && !is_inside_command(serve->of.server))
		repl_flush(serve->of.repl);
	serve_post_messages(serve);
}

void
serve_send_off(struct serve *serve, struct remote_call *p)
{
	struct call *call = &p->calls[0];
	if (call->route == ROUTE_GATHER && !serve_begin_gather(serve, p))
		call->route = ROUTE_BARRIER;
	session_set_wait(&p->client->session, wait_for(serve, call));
	if (call->route == ROUTE_BARRIER) {
		p->calls[0].session = &p->client->session; /* it runs on this lcore */
		STAILQ_INSERT_TAIL(&serve->acting, p, link);
		return;
	}
	if (call->route == ROUTE_MIGRATE && serve_is_ours(serve, call)) {
		migrate_take(serve, p);
		return;
	}
	if (call->route == ROUTE_BLOCKING && serve_is_ours(serve, call)) {
		p->calls[0].session = &p->client->session;
		if (serve_remote_call(serve, p))
			serve_answer(serve, p);
		return;
	}
	if (call->route == ROUTE_SCRIPT && serve_is_ours(serve, call)) {
		p->calls[0].session = &p->client->session;
		run_script(serve, p);
		return;
	}
	if (call->route == ROUTE_REWRITE)
		p->config = copy_config(serve);
	/* Watched keys travel with the copy of the session: the serving lcore may release them,
	 * while CLIENT LIST reads the session here. */
	if (!p->gathers)
		p->client->session.watches = NULL;
	bool control = call->route == ROUTE_CONTROL || call->route == ROUTE_REWRITE;
	if (!control && !p->gathers) {
		flush_earlier_effects(serve, p->client);
		serve_send_calls(serve, p);
		return;
	}
	p->to = control ? 0 : call->member + 1u;
	p->sent_ticks = control ? serve->of.server->hooks.ticks() : 0;
	counter_add(&serve->counters.remote_calls_sent, 1);
	if (p->to == serve->of.self)
		serve_gather(serve, p);
	else
		serve_post(serve, p);
}

struct remote_call *
serve_new_remote_call(struct serve *serve, struct client *client, uint32_t args)
{
	struct remote_call *p = remote_call_create(&serve->remote_calls, args);
	if (p == NULL)
		return NULL;
	p->client = client;
	atomic_init(&p->left, client->half_closed);
	p->home = serve->of.self;
	p->session = client->session;
	return p;
}

enum pump
serve_park(struct serve *serve, struct client *client, const struct call *call,
	   const struct resp_command *command)
{
	if (client->in_group)
		serve_run_group(serve);
	if (serve_client_stopped(client))
		return PUMP_EXHAUSTED;
	client->taken += command->size;
	struct remote_call *p = serve_new_remote_call(serve, client, call->argc);
	if (p == NULL) {
		serve_mark_end(serve, client, CLIENT_END_INPUT);
		return PUMP_PARKED;
	}
	client->remote_call = p;
	bool added = remote_call_add(p, call);
	ASSERT(added);
	if (call->route == ROUTE_WAIT) {
		serve_begin_wait(serve, p);
	} else if (call->route == ROUTE_PAUSED) {
		serve_pause(serve, p, &serve->paused);
	} else if (serve_may_scatter(serve, p) && !serve_prefers_barrier(serve, p, command->size)) {
		serve_scatter(serve, p);
	} else {
		if (call->route == ROUTE_MEMBER || call->route == ROUTE_CONTROL)
			add_followers(serve, client, p);
		if (!serve_begin_pipeline(serve, p, command->size))
			serve_send_off(serve, p);
	}
	return PUMP_PARKED;
}

/* Takes over what commands have changed in the session's copy. */
static void
session_merge(struct session *session, const struct session *travelled)
{
	const uint32_t changes = SESSION_REPLY_SKIP | SESSION_REPLY_SKIP_NEXT | SESSION_ASKING |
				 SESSION_MULTI | SESSION_DIRTY_EXEC | SESSION_NO_DATABASE;
	session->flags = (session->flags & ~changes) | (travelled->flags & changes) |
			 (travelled->flags & SESSION_CLOSE_AFTER_REPLY);
	session->last_command = travelled->last_command;
	session->commands = travelled->commands;
	session->active_ms = travelled->active_ms;
	session->watches = travelled->watches;
	transaction_settle(session);
}

static void
write_part(struct serve *serve, struct resp_writer *w, struct remote_part *part)
{
	bool small = part->bytes.len < RESP_REF_MIN / 8;
	if (small)
		resp_raw(w, part->bytes);
	if (small || w->failed ||
	    !w->sink->by_reference(w, part->bytes, serve_part_done, serve, part)) {
		w->failed |= !small;
		serve_part_done(serve, part);
	}
}

void
serve_write_replies(struct serve *serve, struct remote_call *p, size_t size)
{
	struct resp_writer *w = &p->client->writer;
	struct remote_part *part;
	size_t len = p->inline_len - p->inline_written;
	len = len < size ? len : size;
	resp_raw(w, (struct span){p->bytes + p->inline_written, len});
	p->inline_written += (uint32_t)len;
	size -= len;
	while ((part = p->parts.first) != NULL && part->bytes.len <= size) {
		p->parts.first = part->next;
		size -= part->bytes.len;
		write_part(serve, w, part);
	}
	if (part == NULL || size == 0)
		return;
	resp_raw(w, (struct span){part->bytes.at, size}); /* its rest is of later replies */
	part->bytes = (struct span){part->bytes.at + size, part->bytes.len - size};
}

static void
note_calls_of_control(const struct serve *serve, const struct remote_call *p)
{
	uint64_t ticks = serve->of.server->hooks.ticks() - p->sent_ticks;
	for (uint32_t i = 0; i < p->count; i++)
		server_note_call(serve->of.server, &p->calls[i],
				 p->failed >> i & 1 ? p->writer.error : NULL, ticks);
}

/* Corks the replies of a remote call. If the client's replies wait already, these must wait for
 * their own effects too. Those may still be in this lcore's feed, after a pipeline in the barrier
 * or a blocked client, so the feed is flushed first. */
void
serve_cork_calls(struct serve *serve, const struct remote_call *p)
{
	struct client *client = p->client;
	if (!serve->corks)
		return;
	if (client->cork >= CORK_WAITS && !is_inside_command(serve->of.server))
		repl_flush(serve->of.repl);
	for (uint32_t i = 0; i < p->count; i++)
		serve_cork(serve, client, &p->calls[i]);
}

void
serve_deliver(struct serve *serve, struct remote_call *p)
{
	struct client *client = p->client;
	bool answered = !p->unanswered;
	if (p->scatter != NULL) {
		serve_collect(serve, p);
		return;
	}
	if (p->leaves)
		TAILQ_REMOVE(&serve->leaving, p, leaving);
	if (p->calls[0].session == &p->session)
		session_merge(&client->session, &p->session);
	if (p->sent_ticks != 0)
		note_calls_of_control(serve, p);
	serve_cork_calls(serve, p);
	serve_write_replies(serve, p, SIZE_MAX);
	client->writer.failed |= p->writer.failed;
	free_config(serve, p->config);
	serve_end_gather(serve, p);
	remote_call_free(&serve->remote_calls, p);
	serve_unpark(serve, client, answered);
}

void
serve_unpark(struct serve *serve, struct client *client, bool answered)
{
	client->remote_call = NULL;
	session_set_wait(&client->session, WAIT_NONE);
	client_take(client);
	bool flushed = client_flush(client);
	if (client->end != CLIENT_OPEN)
		STAILQ_INSERT_TAIL(&serve->closing, client, closing_link);
	else if (!flushed)
		serve_mark_end(serve, client, CLIENT_END_OUTPUT);
	else if (client->protocol_error != RESP_OK)
		serve_end_broken(serve, client);
	else if (serve_client_stopped(client))
		serve_mark_end(serve, client, CLIENT_END_QUIT);
	else if (!answered)
		serve_mark_end(serve, client, CLIENT_END_PEER);
	else if (is_inside_command(serve->of.server)) /* serve_while_busy() goes on with it */
		serve_put_off(client);
	else
		serve_pump(serve, client);
	serve_end_half_closed(serve, client);
}

void
serve_flush_effects(struct serve *serve)
{
	if (serve->of.repl != NULL)
		repl_flush(serve->of.repl);
	serve_post_messages(serve);
}

void
serve_pass_on(struct serve *serve, struct remote_call *p, unsigned to)
{
	p->to = to;
	serve_flush_effects(serve);
	if (p->gathers)
		counter_add(&serve->counters.remote_calls_sent, 1);
	serve_post(serve, p);
}

void
serve_answer(struct serve *serve, struct remote_call *p)
{
	if (p->home == serve->of.self)
		STAILQ_INSERT_TAIL(&serve->acted, p, link);
	else
		serve_pass_on(serve, p, p->home);
}

void
serve_return_unanswered(struct serve *serve, struct remote_call *p)
{
	p->unanswered = true;
	remote_call_open(p, serve->of.self, serve->of.allocator);
	remote_call_close(p);
	serve_answer(serve, p);
}

bool
serve_remote_call(struct serve *serve, struct remote_call *p)
{
	struct server *server = serve->of.server;
	remote_call_open(p, serve->of.self, serve->of.allocator);
	if (!p->prefetched)
		call_prefetch(server, p->calls, p->count);
	if (call_may_wait(&p->calls[0])) { /* it is the only one */
		blocked_client_give(&p->blocked_client, &p->calls[0], &p->writer);
		p->blocked_client.left = &p->left;
	}
	for (uint32_t i = 0; i < p->count && !p->writer.failed; i++) {
		p->calls[i].grouped = p->count > 1;
		call_execute(server, &p->calls[i], &p->writer);
		if (p->scatter != NULL)
			remote_call_end_reply(p, i);
	}
	call_end_group(server);
	server_show_key_count(server);
	counter_add(&serve->counters.calls, p->count);
	if (!p->blocked_client.waits) {
		remote_call_close(p);
		return true;
	}
	if (atomic_load_explicit(&p->left, memory_order_relaxed))
		blocked_client_end(&p->blocked_client, UNBLOCK_GONE);
	return false;
}

bool
serve_wants_barrier(const struct serve *serve)
{
	const struct server *server = serve->of.server;
	return !STAILQ_EMPTY(&serve->acting) || !STAILQ_EMPTY(&serve->pipelines) ||
	       server_has_left_watches(server) || !TAILQ_EMPTY(&serve->leaving) ||
	       blocked_clients_want_barrier(server) || pubsub_wants_barrier(server);
}

/* Ends blocked commands whose clients have left. If one is still on its way, the lcore that
 * receives it ends it. */
static void
end_left_blocked_clients(struct serve *serve)
{
	struct remote_call *p;
	while ((p = TAILQ_FIRST(&serve->leaving)) != NULL) {
		TAILQ_REMOVE(&serve->leaving, p, leaving);
		p->leaves = false;
		if (p->blocked_client.waits)
			blocked_client_end(&p->blocked_client, UNBLOCK_GONE);
	}
}

void
serve_leave(struct serve *serve, struct remote_call *p)
{
	serve->some_left = true;
	if (atomic_load_explicit(&p->left, memory_order_relaxed))
		return;
	remote_call_leave(p);
	if (!call_may_wait(&p->calls[0]))
		return;
	p->leaves = true;
	TAILQ_INSERT_TAIL(&serve->leaving, p, leaving);
}

/* Returns the calls of blocked clients that a push, the time or a barrier has answered. */
static void
collect_blocked_clients(struct serve *serve)
{
	struct blocked_client *t;
	while ((t = blocked_clients_answered(serve->of.server)) != NULL) {
		struct remote_call *p =
			(struct remote_call *)((char *)t -
					       offsetof(struct remote_call, blocked_client));
		p->unanswered = t->gone;
		remote_call_close(p);
		serve_answer(serve, p);
	}
}

bool
serve_is_killed(const struct remote_call *p)
{
	return (p->client->session.flags & SESSION_CLOSE_NOW) != 0;
}

/* Marks the remote calls of clients that CLIENT KILL has hit in this barrier. Their lcores notice
 * later, and nothing may be done for those clients meanwhile. */
static void
leave_killed(const struct server *server)
{
	struct session *session;
	TAILQ_FOREACH (session, &server->sessions, link) {
		struct remote_call *p = client_of_session(session)->remote_call;
		if ((session->flags & SESSION_CLOSE_NOW) != 0 && p != NULL)
			remote_call_leave(p);
	}
}

static void
leave_all_killed(const struct server_group *group)
{
	for (unsigned i = 0; i < group->count; i++)
		if ((group->members[i]->wants & SERVER_WANT_SWEEP) != 0)
			leave_killed(group->members[i]);
}

/* Runs a call that has waited for the barrier. Only one of ROUTE_SCRIPT can be another lcore's. */
static void
act_for(struct serve *serve, struct remote_call *p)
{
	struct call *call = &p->calls[0];
	if (serve_is_killed(p)) {
		serve_return_unanswered(serve, p);
		return;
	}
	struct call here = *call;
	here.route = ROUTE_BARRIER; /* so that the key locks of all lcores count */
	bool locked = call_writes_locked_key(serve->of.server, &here);
	if (!locked && !call_is_paused(call, serve_pause_level(serve))) {
		call->route = ROUTE_BARRIER;
		uint64_t config_version = serve->of.server->config.version;
		if (serve_remote_call(serve, p) && !serve_await_save(serve, p) &&
		    !serve_await_config(serve, p, config_version))
			STAILQ_INSERT_TAIL(&serve->acted, p, link);
	} else if (call->route == ROUTE_SCRIPT) {
		serve_pause(serve, p, &serve->paused_remote);
	} else {
		call->session = &p->session; /* it may be sent away later */
		serve_pause(serve, p, &serve->paused);
	}
	if (locked) /* the lcore that moves its keys sends no mail */
		serve->retry_at_us = serve->of.server->now_us + SERVE_POLL_US;
}

void
serve_act(struct serve *serve)
{
	struct remote_call *p;
	counter_add(&serve->counters.barriers, 1);
	serve->acts = true;
	serve_receive_messages(serve);
	server_release_left_watches(serve->of.server);
	end_left_blocked_clients(serve);
	blocked_clients_act(serve->of.server);
	if (pubsub_wants_barrier(serve->of.server))
		pubsub_act(serve->of.server);
	while ((p = STAILQ_FIRST(&serve->acting)) != NULL) {
		STAILQ_REMOVE_HEAD(&serve->acting, link);
		act_for(serve, p);
	}
	serve_run_pipelines(serve);
	leave_all_killed(serve->of.server->group);
	serve->acts = false;
	server_show_key_count(serve->of.server);
	serve_post_messages(serve); /* before another lcore can see the effects, and publish */
}

void
serve_flush_listeners(struct serve *serve, uint64_t now_us)
{
	struct session *session;
	while ((session = pubsub_next_to_flush(serve->of.server)) != NULL) {
		struct client *client = client_of_session(session);
		if (!client_flush(client) ||
		    client_exceeds_limits(client, serve->of.server->now_us))
			serve_mark_end(serve, client, CLIENT_END_OUTPUT);
	}
	serve_end_marked(serve, now_us);
	serve_post_messages(serve);
	serve_send_staged(serve);
}

void
serve_return_acted(struct serve *serve)
{
	struct remote_call *p;
	while ((p = STAILQ_FIRST(&serve->acted)) != NULL) {
		STAILQ_REMOVE_HEAD(&serve->acted, link);
		if (p->home == serve->of.self)
			serve_deliver(serve, p);
		else
			serve_pass_on(serve, p, p->home);
	}
}

void
serve_acted(struct serve *serve, uint64_t now_us)
{
	serve_return_acted(serve);
	serve_run_group(serve);
	serve_end_marked(serve, now_us);
}

/* Returns whether a call stands alone, as scripts and transactions with scripts do. */
static bool
may_run_script(const struct remote_call *p)
{
	for (uint32_t i = 0; i < p->count; i++)
		if (call_stands_alone(&p->calls[i]))
			return true;
	return false;
}

static void
serve_others(struct serve *serve, struct remote_call *p)
{
	/* Clients that earlier mail has unparked must not wait for the end of a script. */
	if (serve->source_count > 0 && may_run_script(p))
		serve_run_group(serve);
	counter_add(&serve->counters.remote_calls_served, 1);
	if (p->calls[0].route == ROUTE_MIGRATE)
		migrate_take(serve, p);
	else if (p->calls[0].route == ROUTE_SCRIPT)
		run_script(serve, p);
	else if (serve_remote_call(serve, p))
		serve_answer(serve, p);
}

void
serve_take_calls(struct serve *serve, struct remote_call *p)
{
	if (remote_call_follows_unanswered(p)) /* no gap in the commands of a slot */
		serve_return_unanswered(serve, p);
	else if (serve_is_paused(serve, p, serve_pause_level(serve)))
		serve_pause(serve, p, &serve->paused_remote);
	else
		serve_others(serve, p);
}

bool
serve_takes_mail(const struct mail *mail)
{
	return mail->kind == MAIL_CALLS || mail->kind == MAIL_REPLIES || mail->kind == MAIL_BATCH ||
	       mail->kind == MAIL_BATCH_DONE || (mail->kind == MAIL_PART_DONE && mail->b == 0);
}

void
serve_mail(struct serve *serve, const struct mail *mail)
{
	void *carried = (void *)(uintptr_t)mail->a;
	struct remote_call *p = carried;
	if (mail->kind == MAIL_BATCH)
		serve_run_batch(serve, carried);
	else if (mail->kind == MAIL_BATCH_DONE)
		serve_deliver_batch(serve, carried);
	else if (mail->kind == MAIL_PART_DONE)
		remote_part_free(carried);
	else if (p->gathers)
		serve_gather(serve, p);
	else if (mail->kind == MAIL_CALLS)
		serve_take_calls(serve, p);
	else
		serve_deliver(serve, p);
}

bool
serve_settle(struct serve *serve, uint64_t now_us)
{
	bool more = migrate_turn(serve, now_us);
	collect_blocked_clients(serve);
	if (!STAILQ_EMPTY(&serve->waiting))
		serve_answer_waits(serve, now_us);
	if (!STAILQ_EMPTY(&serve->saving))
		serve_answer_saves(serve);
	serve_drop_left(serve, now_us);
	if (now_us >= serve->limits_at_us)
		serve_check_limits(serve, now_us);
	serve_resume(serve, now_us);
	if (!STAILQ_EMPTY(&serve->acting) || !STAILQ_EMPTY(&serve->pipelines))
		serve_refuse_acting(serve);
	serve_acted(serve, now_us);
	serve_send_staged(serve);
	post_waiting(serve);
	serve_post_batches(serve);
	return more || !STAILQ_EMPTY(&serve->outgoing) || serve->used_parts != NULL ||
	       !STAILQ_EMPTY(&serve->batching.done) || serve->messages.waiting != 0;
}
