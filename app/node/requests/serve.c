/* app/node/requests/serve.c - the steps of a data lcore's turn. */
#include "app/node/requests/serve.h"

#include <string.h>

#include "app/db/exec/clients/blocked_client.h"
#include "app/db/exec/clients/client_memory.h"
#include "app/node/requests/bus_messages.h"
#include "app/node/requests/connections.h"
#include "app/node/requests/cork.h"
#include "app/node/requests/deliver.h"
#include "app/node/requests/gather.h"
#include "app/node/requests/group.h"
#include "app/node/requests/input.h"
#include "app/node/requests/park.h"
#include "app/node/requests/pause.h"
#include "app/node/requests/post.h"
#include "app/node/requests/queues.h"
#include "app/node/requests/receipts.h"
#include "app/node/requests/route.h"
#include "app/node/requests/wait.h"
#include "proto/base/elapsed.h"

#define SERVE_POLL_US    5000   /* how often to poll what no mail announces */
#define SERVE_ABANDON_US 500000 /* how long held output may take to become safe at shutdown */

void
serve_init(struct serve *serve, const struct serve_options *options)
{
	memset(serve, 0, sizeof(*serve));
	serve->of = *options;
	STAILQ_INIT(&serve->closing);
	for (unsigned i = 0; i < QUEUE_COUNT; i++)
		STAILQ_INIT(&serve->queues[i]);
	TAILQ_INIT(&serve->park.clients);
	TAILQ_INIT(&serve->park.held);
	TAILQ_INIT(&serve->pause.clients);
	TAILQ_INIT(&serve->receipts.clients);
	TAILQ_INIT(&serve->receipts.moved);
	serve->pause.retry_at_us = UINT64_MAX;
	for (unsigned i = 0; i <= CORK_OVER; i++)
		TAILQ_INIT(&serve->cork.clients[i]);
	migrate_init(&serve->migration);
	messages_init(&serve->messages, options->allocator, options->mailboxes, options->self);
}

void
serve_ready(struct serve *serve, uint64_t now_us)
{
	struct conn *conn;
	serve_run_group(serve);
	while (!serve->time_is_old && (conn = stack_next_ready(serve->of.stack)) != NULL)
		serve_conn(serve, conn, now_us);
	serve_run_group(serve);
}

void
serve_finish(struct serve *serve, uint64_t now_us)
{
	serve_run_group(serve);
	serve_end_marked(serve, now_us);
}

static void
try_again(struct serve *serve, struct client *client)
{
	bool was_put_off = client->postponed != VERDICT_SLOT;
	if (serve_is_starved(client) || server_is_busy(serve->of.server))
		serve_retry_alone(serve, client);
	else
		serve_pump(serve, client);
	if (was_put_off) /* the next client keeps its place if this one spends the share */
		serve_run_group(serve);
}

void
serve_backlog(struct serve *serve, uint64_t now_us)
{
	cork_choose(serve);
	serve_retry_parked(serve, now_us, try_again);
	serve_finish(serve, now_us);
}

unsigned
serve_begin_corks(struct serve *serve)
{
	return cork_begin_turn(serve, serve_pump);
}

unsigned
serve_uncork(struct serve *serve, uint64_t now_us)
{
	struct client *client;
	unsigned count = serve->cork.holds == CORKS_ALL && serve_follow_fences(serve);
	count += cork_end_turn(serve, now_us);
	if (bus_messages_wait(serve))
		bus_messages_release(serve, now_us);
	for (; (client = cork_overdue(serve, now_us)) != NULL; count++)
		serve_abandon(serve, client);
	return count;
}

void
serve_resume(struct serve *serve, uint64_t now_us)
{
	serve_follow_fences(serve);
	if (!serve->pause.has_new || !pause_begin_retry(serve, now_us))
		return;
	cork_choose(serve);
	for (uint32_t left = serve->pause.count; left > 0 && serve->pause.count > 0; left--) {
		struct client *client = TAILQ_FIRST(&serve->pause.clients);
		serve_unpark(serve, client);
		serve_retry_alone(serve, client);
	}
	serve_acted(serve, now_us);
	pause_end_retry(serve);
}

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
	struct waiter *waiter = carried;
	if (mail->kind == MAIL_PART_DONE)
		remote_part_free(carried);
	else if (waiter->gathers)
		serve_gather(serve, waiter);
	else if (mail->kind == MAIL_CALLS)
		serve_run_lent(serve, waiter);
	else
		serve_deliver(serve, waiter);
}

bool
serve_settle(struct serve *serve, uint64_t now_us)
{
	bool more = serve_check_limits(serve, now_us);
	more |= migrate_turn(serve, now_us);
	if (serve->park.count > 0 && !turn_is_spent(serve->of.server)) {
		serve_retry_parked(serve, now_us, try_again);
		serve_run_group(serve);
	}
	serve_collect_unblocked(serve);
	STAILQ_CONCAT(&serve->queues[QUEUE_ANSWERED], &serve->queues[QUEUE_SLOT]);
	if (!queue_is_empty(serve, QUEUE_REPLICAS)) {
		serve_answer_waits(serve);
		serve_acted(serve, now_us);
	}
	if (!queue_is_empty(serve, QUEUE_OUTCOME))
		serve_answer_saves(serve);
	serve_resume(serve, now_us);
	if (!queue_is_empty(serve, QUEUE_BARRIER))
		serve_refuse_acting(serve);
	serve_acted(serve, now_us);
	if (serve->receipts.are_kept)
		receipts_turn(serve, now_us);
	serve_post_waiting(serve);
	messages_reclaim(&serve->messages);
	serve->has_backlog = serve->park.count > 0 &&
			     (turn_is_spent(serve->of.server) || turn_is_full(serve->of.server));
	return more || serve->has_backlog || !queue_is_empty(serve, QUEUE_MAIL) ||
	       serve->used_parts != NULL || serve->messages.waiting != 0;
}

/* Returns when the clients that depend on slots need a turn: those that are parked, and blocked
 * ones that have their replies. */
static uint64_t
slots_next_at(const struct serve *serve)
{
	const struct server *server = serve->of.server;
	if (blocked_clients_have_answers(server) || !queue_is_empty(serve, QUEUE_ANSWERED))
		return 0;
	if (!queue_is_empty(serve, QUEUE_SLOT))
		return server_now_us(server) + SERVE_RETRY_US;
	return serve->park.count > 0 ? serve->park.due_us : UINT64_MAX;
}

uint64_t
serve_next_at(const struct serve *serve)
{
	struct server *server = serve->of.server;
	uint64_t at = sooner(serve->pause.retry_at_us, queue_next_deadline(serve, QUEUE_REPLICAS));
	/* No mail tells how a save or a shutdown ends. */
	if (!queue_is_empty(serve, QUEUE_OUTCOME) || group_has(server_group(server), STOP_SHUTDOWN))
		at = sooner(at, server_now_us(server) + SERVE_POLL_US);
	if (serve->pause.has_new)
		at = sooner(at, serve_pause_next_at(serve));
	if (server_config(server)->client_output_soft != 0)
		at = sooner(at, serve->limits_at_us);
	if (serve->receipts.are_kept)
		at = sooner(at, receipts_next_at(serve));
	if (serve->messages.holding != 0)
		at = sooner(at, server_now_us(server) + SERVE_POLL_US);
	if (bus_messages_wait(serve) || serve->relay_waits)
		at = sooner(at, server_now_us(server) + SERVE_FENCE_POLL_US);
	at = sooner(at, sooner(cork_next_at(serve), client_memory_next_at(server)));
	return sooner(at, sooner(slots_next_at(serve), migrate_next_at(serve)));
}

void
serve_drain(struct serve *serve, uint64_t now_us)
{
	struct session *session;
	serve_run_group(serve);
	pubsub_complete_all(serve->of.server);
	serve_flush_listeners(serve, now_us);
	serve->draining = true;
	serve->cork.abandon_at_us = now_us + SERVE_ABANDON_US;
	bus_messages_abandon(serve);
	migrate_stop(serve, now_us);
	TAILQ_FOREACH (session, server_sessions(serve->of.server), link)
		serve_mark_end(serve, client_of_session(session), CLIENT_END_QUIT);
	serve_end_marked(serve, now_us);
}
