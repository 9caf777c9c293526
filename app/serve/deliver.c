/* app/serve/deliver.c - mails remote calls, and gives their replies to the clients.
 *
 * The mail that carries a remote call is the only thing that moves: arguments are read where they
 * arrived, replies are sent from where they were written.
 */
#include "app/serve/serve_internal.h"

#include <stddef.h>

#include "app/server/blocked_client.h"
#include "app/server/transaction.h"

/* ---- mail ---- */

void
serve_post(struct serve *serve, struct remote_call *p)
{
	enum mail_kind kind = p->to == p->home ? MAIL_REPLIES : MAIL_CALLS;
	counter_add(&serve->counters.remote_calls_sent, kind == MAIL_CALLS);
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

void
serve_reveal(void *publisher)
{
	struct serve *serve = publisher;
	if (serve->of.repl != NULL)
		repl_flush(serve->of.repl);
	serve_post_messages(serve);
}

void
serve_pass_on(struct serve *serve, struct remote_call *p, unsigned to)
{
	p->to = to;
	serve_reveal(serve);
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

/* ---- blocked clients ---- */

static struct remote_call *
remote_call_of(struct blocked_client *t)
{
	return (struct remote_call *)((char *)t - offsetof(struct remote_call, blocked_client));
}

void
serve_open_reply(void *publisher, struct blocked_client *blocked_client)
{
	struct serve *serve = publisher;
	remote_call_open(remote_call_of(blocked_client), serve->of.self, serve->of.allocator);
}

/* Returns the calls of the blocked clients that this lcore has answered. */
static void
collect_blocked_clients(struct serve *serve)
{
	struct blocked_client *t;
	while ((t = blocked_clients_answered(serve->of.server)) != NULL) {
		struct remote_call *p = remote_call_of(t);
		p->unanswered = t->gone;
		remote_call_close(p);
		serve_answer(serve, p);
	}
}

/* ---- replies ---- */

static void
free_config(struct serve *serve, struct config *config)
{
	if (config == NULL)
		return;
	config_free(config);
	serve->of.allocator->release(serve->of.allocator, config, sizeof(*config));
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

static void
write_replies(struct serve *serve, struct remote_call *p)
{
	struct resp_writer *w = &p->client->writer;
	struct remote_part *part;
	resp_raw(w, (struct span){p->bytes, p->inline_len});
	while ((part = p->parts.first) != NULL) {
		p->parts.first = part->next;
		write_part(serve, w, part);
	}
	w->failed |= p->writer.failed;
}

static void
note_calls_of_control(const struct serve *serve, const struct remote_call *p)
{
	uint64_t ticks = server_hooks(serve->of.server)->ticks() - p->sent_ticks;
	for (uint32_t i = 0; i < p->count; i++)
		server_note_call(serve->of.server, &p->calls[i],
				 p->failed >> i & 1 ? p->writer.error : NULL, ticks);
}

/* Corks the replies of a remote call. If the client's replies wait already, these must wait for
 * their own effects too. Those may still be in this lcore's feed, so that is flushed first. */
static void
cork_calls(struct serve *serve, const struct remote_call *p)
{
	struct client *client = p->client;
	if (!serve->corks)
		return;
	if (client->cork >= CORK_WAITS && !server_is_inside_command(serve->of.server))
		repl_flush(serve->of.repl);
	for (uint32_t i = 0; i < p->count; i++)
		serve_cork(serve, client, &p->calls[i]);
}

/* Lets the client go on, or ends it if its command was not answered. */
static void
resume_client(struct serve *serve, struct client *client, bool answered)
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
	/* serve_while_busy() goes on with it */
	else if (server_is_inside_command(serve->of.server))
		serve_put_off(client);
	else
		serve_pump(serve, client);
	serve_end_half_closed(serve, client);
}

void
serve_deliver(struct serve *serve, struct remote_call *p)
{
	struct client *client = p->client;
	bool answered = !p->unanswered;
	if (p->blocked_client.waits && !blocked_client_leave(&p->blocked_client)) {
		STAILQ_INSERT_TAIL(&serve->leaving, p, link);
		return;
	}
	if (p->calls[0].session == &p->session)
		session_merge(&client->session, &p->session);
	if (p->sent_ticks != 0)
		note_calls_of_control(serve, p);
	cork_calls(serve, p);
	write_replies(serve, p);
	free_config(serve, p->config);
	serve_end_gather(serve, p);
	remote_call_free(serve->of.allocator, p);
	resume_client(serve, client, answered);
}

void
serve_return_acted(struct serve *serve)
{
	struct remote_call *p;
	while ((p = STAILQ_FIRST(&serve->acted)) != NULL) {
		STAILQ_REMOVE_HEAD(&serve->acted, link);
		serve_deliver(serve, p);
	}
}

void
serve_acted(struct serve *serve, uint64_t now_us)
{
	serve_return_acted(serve);
	serve_run_group(serve);
	serve_end_marked(serve, now_us);
}

/* ---- a turn ---- */

bool
serve_takes_mail(const struct mail *mail)
{
	return mail->kind == MAIL_CALLS || mail->kind == MAIL_REPLIES ||
	       (mail->kind == MAIL_PART_DONE && mail->b == 0);
}

void
serve_mail(struct serve *serve, const struct mail *mail)
{
	void *carried = (void *)(uintptr_t)mail->a;
	struct remote_call *p = carried;
	if (mail->kind == MAIL_PART_DONE)
		remote_part_free(carried);
	else if (p->gathers)
		serve_gather(serve, p);
	else if (mail->kind == MAIL_CALLS)
		serve_run_lent(serve, p);
	else if (p->bounced)
		serve_park(serve, p->client);
	else
		serve_deliver(serve, p);
}

bool
serve_settle(struct serve *serve, uint64_t now_us)
{
	bool more = migrate_turn(serve, now_us);
	if (serve->parked_count > 0)
		serve_retry_parked(serve, now_us);
	collect_blocked_clients(serve);
	STAILQ_CONCAT(&serve->acted, &serve->leaving);
	if (!STAILQ_EMPTY(&serve->waiting))
		serve_answer_waits(serve, now_us);
	if (!STAILQ_EMPTY(&serve->saving))
		serve_answer_saves(serve);
	serve_drop_left(serve);
	if (now_us >= serve->limits_at_us)
		serve_check_limits(serve, now_us);
	serve_resume(serve, now_us);
	if (!STAILQ_EMPTY(&serve->acting))
		serve_refuse_acting(serve);
	serve_acted(serve, now_us);
	post_waiting(serve);
	return more || !STAILQ_EMPTY(&serve->outgoing) || serve->used_parts != NULL ||
	       serve->messages.waiting != 0;
}
