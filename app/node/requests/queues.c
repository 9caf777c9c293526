/* app/node/requests/queues.c - the queues in which waiters wait, and the ways in which they get
 * their replies. */
#include "app/node/requests/queues.h"

#include <stddef.h>

#include "app/db/exec/clients/blocked_client.h"
#include "app/db/exec/tracking/tracking.h"
#include "app/node/requests/fence.h"
#include "app/node/requests/post.h"
#include "proto/base/compiler.h"

ALWAYS_INLINE bool
queue_is_empty(const struct serve *serve, enum queue queue)
{
	return STAILQ_EMPTY(&serve->queues[queue]);
}

void
queue_add(struct serve *serve, enum queue queue, struct waiter *waiter)
{
	STAILQ_INSERT_TAIL(&serve->queues[queue], waiter, link);
}

struct waiter *
queue_take(struct serve *serve, enum queue queue)
{
	struct waiter *waiter = STAILQ_FIRST(&serve->queues[queue]);
	if (waiter != NULL)
		STAILQ_REMOVE_HEAD(&serve->queues[queue], link);
	return waiter;
}

void
queue_filter(struct serve *serve, enum queue queue, bool (*stays)(struct serve *, struct waiter *))
{
	struct waiter_list all = STAILQ_HEAD_INITIALIZER(all);
	struct waiter *waiter;
	STAILQ_CONCAT(&all, &serve->queues[queue]);
	while ((waiter = STAILQ_FIRST(&all)) != NULL) {
		STAILQ_REMOVE_HEAD(&all, link);
		if (stays(serve, waiter))
			queue_add(serve, queue, waiter);
	}
}

uint64_t
queue_next_deadline(const struct serve *serve, enum queue queue)
{
	uint64_t at = UINT64_MAX;
	for (const struct waiter *waiter = STAILQ_FIRST(&serve->queues[queue]); waiter != NULL;
	     waiter = STAILQ_NEXT(waiter, link))
		at = waiter->until_us < at ? waiter->until_us : at;
	return at;
}

void
serve_set_blocked(struct serve *serve, struct waiter *waiter, bool blocked)
{
	server_count_blocked(serve->of.server, blocked - waiter->blocked);
	waiter->blocked = blocked;
}

void
serve_answer(struct serve *serve, struct waiter *waiter)
{
	if (waiter->home != serve->of.self) {
		serve_pass_on(serve, waiter, waiter->home);
		return;
	}
	serve_set_blocked(serve, waiter, false);
	queue_add(serve, QUEUE_ANSWERED, waiter);
}

void
serve_return_unanswered(struct serve *serve, struct waiter *waiter)
{
	waiter->unanswered = true;
	waiter_open(waiter, serve->of.self, serve->of.allocator);
	waiter_close(waiter);
	serve_answer(serve, waiter);
}

bool
serve_run_waiter(struct serve *serve, struct waiter *waiter)
{
	struct server *server = serve->of.server;
	struct call *call = &waiter->calls[0];
	waiter_open(waiter, serve->of.self, serve->of.allocator);
	if (call_may_wait(call))
		blocked_client_give(&waiter->blocked_client, call, &waiter->writer);
	call->grouped = false;
	waiter->generation = fence_generation(serve);
	call_execute(server, call, &waiter->writer);
	counter_add(&serve->counters.calls, 1);
	turn_spend(server, 1);
	if (!waiter->blocked_client.waits) {
		waiter_close(waiter);
		return true;
	}
	if (waiter_has_left(waiter))
		blocked_client_end(server, &waiter->blocked_client, UNBLOCK_GONE);
	return false;
}

void
serve_leave(struct serve *serve, struct waiter *waiter)
{
	atomic_store_explicit(&waiter->left, true, memory_order_relaxed);
	if (waiter->blocked_client.waits)
		blocked_client_end(serve->of.server, &waiter->blocked_client, UNBLOCK_GONE);
}

static struct waiter *
waiter_of(struct blocked_client *t)
{
	return (struct waiter *)((char *)t - offsetof(struct waiter, blocked_client));
}

void
serve_open_reply(void *publisher, struct blocked_client *blocked_client)
{
	struct serve *serve = publisher;
	waiter_of(blocked_client)->generation = fence_generation(serve);
	waiter_open(waiter_of(blocked_client), serve->of.self, serve->of.allocator);
}

void
serve_collect_unblocked(struct serve *serve)
{
	struct blocked_client *t;
	while ((t = blocked_clients_answered(serve->of.server)) != NULL) {
		struct waiter *waiter = waiter_of(t);
		waiter->unanswered = t->gone;
		waiter_close(waiter);
		tracking_mail_broadcasts(serve->of.server); /* another lcore may send the reply */
		serve_answer(serve, waiter);
	}
}

void
serve_try_end(struct serve *serve, struct client *client)
{
	if (!client->is_closing)
		STAILQ_INSERT_TAIL(&serve->closing, client, closing_link);
	client->is_closing = true;
}
