/* app/node/requests/busy_waiters.c - what waiters get while a script runs for longer than
 * busy-reply-threshold. */
#include "app/node/requests/busy_waiters.h"

#include "app/db/exec/locks.h"
#include "app/db/exec/transaction.h"
#include "app/node/requests/gather.h"
#include "app/node/requests/post.h"
#include "app/node/requests/queues.h"

bool
serve_refuse_as_busy(struct serve *serve, struct waiter *waiter)
{
	if (!server_refuses_as_busy(serve->of.server, &waiter->calls[0]))
		return false;
	serve_drop_gathered(serve, waiter);
	waiter->bounced = false;
	if (waiter->gathers)
		waiter->gathers = false;
	else
		waiter->calls[0].session = &waiter->client->session;
	waiter_open(waiter, serve->of.self, serve->of.allocator);
	server_reply_busy(serve->of.server, &waiter->calls[0], &waiter->writer);
	waiter_close(waiter);
	serve_answer(serve, waiter);
	return true;
}

/* WATCH is the only command with keys that Redis allows during a long script. */
bool
serve_lend_watch(struct serve *serve, struct waiter *waiter)
{
	const struct server *server = serve->of.server;
	uint32_t slot = server_busy_slot(server);
	if (!server_is_busy(server) || slot == LOCK_COUNT ||
	    (call_flags(&waiter->calls[0]) & COMMAND_ALLOW_BUSY) == 0)
		return false;
	unsigned holder = keyspace_holder(server_keys(server), slot);
	if (holder == 0)
		return false;
	waiter->to = holder;
	serve_post(serve, waiter);
	return true;
}

void
serve_run_lent(struct serve *serve, struct waiter *waiter)
{
	waiter->bounced = !call_lock_also(serve->of.server, &waiter->calls[0]);
	if (!waiter->bounced)
		serve_run_waiter(serve, waiter);
	server_unlock(serve->of.server);
	serve_answer(serve, waiter);
}

static bool
is_not_refused(struct serve *serve, struct waiter *waiter)
{
	return !serve_refuse_as_busy(serve, waiter);
}

void
serve_refuse_acting(struct serve *serve)
{
	if (server_is_busy(serve->of.server))
		queue_filter(serve, QUEUE_BARRIER, is_not_refused);
}
