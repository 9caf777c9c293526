/* app/node/requests/deliver.c - copies a waiter's reply to its client, and resumes the client. */
#include "app/node/requests/deliver.h"

#include "app/db/exec/clients/blocked_client.h"
#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/gather.h"
#include "app/node/requests/bus_messages.h"
#include "app/node/requests/connections.h"
#include "app/node/requests/cork.h"
#include "app/node/requests/fence.h"
#include "app/node/requests/group.h"
#include "app/node/requests/input.h"
#include "app/node/requests/post.h"
#include "app/node/requests/queues.h"
#include "proto/base/compiler.h"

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
				 SESSION_MULTI | SESSION_DIRTY_EXEC | SESSION_ROUTES_HERE;
	session->flags = (session->flags & ~changes) | (travelled->flags & changes) |
			 (travelled->flags & (SESSION_CLOSE_AFTER_REPLY | SESSION_HOLDS_MUCH));
	session->last_command = travelled->last_command;
	session->commands = travelled->commands;
	session->active_ms = travelled->active_ms;
	session->watches = travelled->watches;
	session->watched_bytes = travelled->watched_bytes;
	transaction_settle(session);
}

static void
write_replies(struct serve *serve, struct waiter *waiter)
{
	struct resp_writer *w = &waiter->client->writer;
	struct remote_part *part;
	resp_raw(w, (struct span){waiter->bytes, waiter->inline_len});
	while ((part = waiter->parts.first) != NULL) {
		waiter->parts.first = part->next;
		resp_raw_reference(w, part->bytes, serve_part_done, serve, part);
	}
	w->failed |= waiter->writer.failed;
}

static void
note_calls_of_control(const struct serve *serve, const struct waiter *waiter)
{
	uint64_t ticks = server_ticks(serve->of.server) - waiter->sent_ticks;
	for (uint32_t i = 0; i < waiter->count; i++)
		server_note_call(serve->of.server, &waiter->calls[i],
				 waiter->failed >> i & 1 ? waiter->writer.error : NULL, ticks);
}

/* Lets the client go on. A command without a reply either was postponed, or ends the client. */
static void
resume_client(struct serve *serve, struct client *client, bool answered, enum verdict postponed)
{
	client->waiter = NULL;
	session_set_wait(&client->session, WAIT_NONE);
	client_read_on(client, false);
	if (client->end != CLIENT_OPEN)
		serve_try_end(serve, client);
	if (postponed != VERDICT_RUN)
		serve_take_back(serve, client, 0, postponed);
	serve_end_commands(serve, client);
	if (!answered && postponed == VERDICT_RUN)
		serve_mark_end(serve, client, CLIENT_END_PEER);
	serve_pump_rest(serve, client);
}

void
serve_deliver(struct serve *serve, struct waiter *waiter)
{
	struct client *client = waiter->client;
	bool answered = !waiter->unanswered;
	enum verdict postponed = waiter->postponed;
	if (waiter->blocked_client.waits && !blocked_client_leave(&waiter->blocked_client)) {
		queue_add(serve, QUEUE_SLOT, waiter);
		return;
	}
	if (waiter->calls[0].session == &waiter->session)
		session_merge(&client->session, &waiter->session);
	if (waiter->sent_ticks != 0)
		note_calls_of_control(serve, waiter);
	bool may_leave = cork_waiter(serve, waiter);
	write_replies(serve, waiter);
	if (!may_leave)
		serve_abandon(serve, client);
	free_config(serve, waiter->config);
	gather_end(serve->of.server, &waiter->calls[0], &waiter->gathered);
	waiter_free(serve->of.allocator, waiter);
	resume_client(serve, client, answered, postponed);
}

void
serve_return_acted(struct serve *serve)
{
	struct waiter *waiter;
	while ((waiter = queue_take(serve, QUEUE_ANSWERED)) != NULL)
		serve_deliver(serve, waiter);
}

/* Messages that are still in the mail may tell of the same writes, so they are held first. */
static NOINLINE void
abandon_held_output(struct serve *serve, uint32_t generation)
{
	struct client *client;
	serve->cork.generation = generation;
	serve_receive_messages(serve);
	pubsub_complete_all(serve->of.server);
	while ((client = cork_any_held(serve)) != NULL)
		serve_abandon(serve, client);
	bus_messages_abandon(serve);
}

ALWAYS_INLINE bool
serve_follow_fences(struct serve *serve)
{
	uint32_t generation = fence_generation(serve);
	if (serve->cork.generation == generation)
		return false;
	abandon_held_output(serve, generation);
	return true;
}

void
serve_acted(struct serve *serve, uint64_t now_us)
{
	serve_follow_fences(serve);
	cork_choose(serve); /* the append-only file acts last in a barrier */
	serve_return_acted(serve);
	serve_run_group(serve);
	serve_end_marked(serve, now_us);
}
