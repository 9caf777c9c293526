/* app/node/requests/route.c - starts a command that does not run in a group. It becomes a waiter,
 * and runs here, inside the barrier or on another lcore. */
#include "app/node/requests/route.h"

#include "app/db/exec/locks.h"
#include "app/db/exec/pubsub.h"
#include "app/db/exec/sync_wait.h"
#include "app/db/exec/tracking/tracking.h"
#include "app/db/exec/transaction.h"
#include "app/db/exec/users.h"
#include "app/node/requests/busy_waiters.h"
#include "app/node/requests/connections.h"
#include "app/node/requests/cork.h"
#include "app/node/requests/gather.h"
#include "app/node/requests/group.h"
#include "app/node/requests/park.h"
#include "app/node/requests/pause.h"
#include "app/node/requests/post.h"
#include "app/node/requests/queues.h"
#include "app/node/requests/wait.h"
#include "proto/base/assert.h"

static void
run_locked(struct serve *serve, struct waiter *waiter)
{
	struct call *call = &waiter->calls[0];
	session_set_wait(&waiter->client->session,
			 call->route == ROUTE_BLOCKING ? WAIT_KEY : WAIT_CALL);
	if (call->route == ROUTE_HERE)
		call->session = &waiter->client->session;
	if (call->route == ROUTE_MIGRATE)
		migrate_take(serve, waiter);
	else if (serve_run_waiter(serve, waiter))
		serve_answer(serve, waiter);
	else
		client_read_on(waiter->client, true);
}

static void
run_here(struct serve *serve, struct waiter *waiter)
{
	struct server *server = serve->of.server;
	struct call *call = &waiter->calls[0];
	/* The group's calls were checked against moving keys, and must not wait for a script. */
	if (call->route == ROUTE_MIGRATE || call_stands_alone(call))
		serve_run_group(serve);
	server_thaw_time(server);
	bool locked = serve_admit(serve, waiter->client, call, call->route == ROUTE_HERE);
	if (locked && call_writes_moving_key(server, call)) {
		serve_pause(serve, waiter);
	} else if (locked) {
		run_locked(serve, waiter);
	} else if (!serve_refuse_as_busy(serve, waiter)) {
		session_set_wait(&waiter->client->session, WAIT_CALL);
		if (!serve_lend_watch(serve, waiter))
			serve_park(serve, waiter->client);
	}
	server_unlock(server);
}

static bool
is_killed(const struct waiter *waiter)
{
	return (waiter->client->session.flags & SESSION_CLOSE_NOW) != 0;
}

static void
act_for(struct serve *serve, struct waiter *waiter)
{
	struct server *server = serve->of.server;
	struct call *call = &waiter->calls[0];
	uint64_t config_version = server_config(server)->version;
	if (is_killed(waiter)) {
		serve_return_unanswered(serve, waiter);
		return;
	}
	if (serve_call_is_paused(serve, call) || call_writes_moving_key(server, call) ||
	    call_awaits_sync(server, call)) {
		serve_pause(serve, waiter);
		return;
	}
	call->session = &waiter->client->session;
	serve_run_waiter(serve, waiter);
	if (!serve_await_save(serve, waiter) && !serve_await_config(serve, waiter, config_version))
		serve_answer(serve, waiter);
}

bool
serve_wants_barrier(const struct serve *serve)
{
	return !queue_is_empty(serve, QUEUE_BARRIER) || server_wants_barrier(serve->of.server) ||
	       tracking_wants_barrier(serve->of.server);
}

void
serve_act(struct serve *serve)
{
	struct waiter *waiter;
	counter_add(&serve->counters.barriers, 1);
	serve_receive_messages(serve);
	server_act(serve->of.server);
	tracking_act(serve->of.server);
	while ((waiter = queue_take(serve, QUEUE_BARRIER)) != NULL)
		act_for(serve, waiter);
	cork_choose(serve); /* CONFIG SET may have changed appendfsync */
}

/* Adds the client's next commands if they are the control lcore's too. Those that are not are
 * parsed again later. */
static void
add_followers(struct serve *serve, struct client *client, struct waiter *waiter)
{
	struct span source = client_source(client);
	struct resp_command command;
	struct call call;
	while (client->taken < source.len && source.at[client->taken] == '*') {
		enum resp_status status = serve_parse(serve, client, source, &call, &command);
		if (status != RESP_OK && status != RESP_MORE && status != RESP_WIDE)
			client->protocol_error = (uint8_t)status; /* sent when the client goes on */
		if (status != RESP_OK || command.argc == 0 || call.route != ROUTE_CONTROL ||
		    !waiter_add(waiter, &call))
			return;
		client->taken += command.size;
		client->session.bytes_in += command.size;
	}
}

/* Returns a copy of this lcore's configuration with the current users, or NULL without memory. */
static struct config *
copy_config(struct serve *serve)
{
	struct allocator *a = serve->of.allocator;
	struct config *copy = a->alloc(a, sizeof(*copy));
	if (copy == NULL || users_copy_config(serve->of.server, copy))
		return copy;
	a->release(a, copy, sizeof(*copy));
	return NULL;
}

static void
send_to_control(struct serve *serve, struct waiter *waiter)
{
	if (waiter->calls[0].route == ROUTE_REWRITE)
		waiter->config = copy_config(serve);
	session_set_wait(&waiter->client->session, WAIT_CALL);
	waiter->to = 0;
	waiter->sent_ticks = server_ticks(serve->of.server);
	serve_post(serve, waiter);
}

/* A waiter's reply is delivered later, and no message may overtake a subscription's. */
static bool
may_subscribe(const struct call *call)
{
	const unsigned both = COMMAND_PUBSUB | COMMAND_NOSCRIPT;
	return call->route == ROUTE_HERE && call->locks != 0 && !call->queues &&
	       (call_flags(call) & both) == both;
}

static void
start(struct serve *serve, struct waiter *waiter)
{
	if (may_subscribe(&waiter->calls[0]))
		waiter->calls[0].route = ROUTE_BARRIER;
	enum call_route route = waiter->calls[0].route;
	if (route == ROUTE_GATHER && serve_begin_gather(serve, waiter))
		return;
	if (route == ROUTE_GATHER || route == ROUTE_BARRIER) {
		session_set_wait(&waiter->client->session, WAIT_BARRIER);
		queue_add(serve, QUEUE_BARRIER, waiter);
	} else if (route == ROUTE_CONTROL || route == ROUTE_REWRITE) {
		send_to_control(serve, waiter);
	} else if (route == ROUTE_WAIT) {
		serve_begin_wait(serve, waiter);
	} else {
		run_here(serve, waiter);
	}
}

void
serve_start_again(struct serve *serve, struct waiter *waiter)
{
	struct call *call = &waiter->calls[0];
	waiter->bounced = false;
	call_identify(serve->of.server, call);
	if (waiter->client->parking == PARK_BARRIER && call->route == ROUTE_HERE) {
		waiter->client->parking = PARK_NONE;
		call->route = ROUTE_BARRIER;
	}
	if (is_killed(waiter) || serve->draining)
		serve_return_unanswered(serve, waiter);
	else if (serve_call_is_paused(serve, call) || call_awaits_sync(serve->of.server, call))
		serve_pause(serve, waiter);
	else
		start(serve, waiter);
}

void
serve_set_apart(struct serve *serve, struct client *client, const struct call *call,
		const struct resp_command *command)
{
	struct waiter *waiter = waiter_create(serve->of.allocator, call->argc);
	client->taken += command->size;
	client->session.bytes_in += command->size;
	if (waiter == NULL) {
		serve_mark_end(serve, client, CLIENT_END_INPUT);
		return;
	}
	waiter->client = client;
	waiter->home = serve->of.self;
	waiter->generation = serve->generation;
	session_stand_in(&waiter->session, &client->session);
	atomic_init(&waiter->left, client->half_closed);
	client->waiter = waiter;
	bool added = waiter_add(waiter, call);
	ASSERT(added);
	if (call->route == ROUTE_CONTROL)
		add_followers(serve, client, waiter);
	if (call->route == ROUTE_APART)
		serve_start_again(serve, waiter);
	else
		start(serve, waiter);
}
