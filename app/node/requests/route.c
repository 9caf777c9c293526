/* app/node/requests/route.c - starts a command that does not run in a group. Unless it is answered
 * or parked at once, it becomes a waiter, and runs here, inside the barrier or on another lcore. */
#include "app/node/requests/route.h"

#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/clients/users.h"
#include "app/db/exec/locks.h"
#include "app/db/exec/table/subcommand.h"
#include "app/db/exec/tracking/tracking.h"
#include "app/node/requests/admit.h"
#include "app/node/requests/connections.h"
#include "app/node/requests/cork.h"
#include "app/node/requests/gather.h"
#include "app/node/requests/group.h"
#include "app/node/requests/park.h"
#include "app/node/requests/post.h"
#include "app/node/requests/queues.h"
#include "app/node/requests/wait.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"

static void
run_locked(struct serve *serve, struct waiter *waiter)
{
	struct call *call = &waiter->calls[0];
	session_set_wait(&waiter->client->session,
			 call->route == ROUTE_BLOCKING ? WAIT_KEY : WAIT_CALL);
	if (call->route == ROUTE_MIGRATE)
		migrate_take(serve, waiter);
	else if (serve_run_waiter(serve, waiter))
		serve_answer(serve, waiter);
	else
		client_read_on(waiter->client, true);
}

static void
act_for(struct serve *serve, struct waiter *waiter)
{
	struct server *server = serve->of.server;
	struct call *call = &waiter->calls[0];
	uint64_t config_version = server_config(server)->version;
	bool is_killed = (waiter->client->session.flags & SESSION_CLOSE_NOW) != 0;
	if (!is_killed)
		waiter->postponed = (uint8_t)serve_admit(serve, waiter->client, call);
	if (is_killed || waiter->postponed != VERDICT_RUN) {
		serve_return_unanswered(serve, waiter);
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

void
serve_refuse_acting(struct serve *serve)
{
	struct waiter *waiter;
	while (server_is_busy(serve->of.server) &&
	       (waiter = queue_take(serve, QUEUE_BARRIER)) != NULL) {
		waiter->postponed = VERDICT_SCRIPT;
		serve_return_unanswered(serve, waiter);
	}
}

/* WATCH is the only command with keys that Redis allows during a long script. If that holds its
 * slot, the script's lcore runs it. Returns that lcore, or 0. */
static unsigned
lcore_to_lend_to(const struct server *server, const struct call *call, enum verdict verdict)
{
	if (verdict != VERDICT_SLOT || !server_is_busy(server) ||
	    !(call_flags(call) & COMMAND_ALLOW_BUSY))
		return 0;
	return keyspace_holder(server_keys(server), server_busy_slot(server));
}

void
serve_run_lent(struct serve *serve, struct waiter *waiter)
{
	if (call_lock_also(serve->of.server, &waiter->calls[0]))
		serve_run_waiter(serve, waiter);
	else
		waiter->postponed = VERDICT_SCRIPT;
	server_unlock(serve->of.server);
	serve_answer(serve, waiter);
}

/* Adds the client's next commands if they are the control lcore's too. Those that are not are
 * parsed again later. */
static void
add_followers(struct serve *serve, struct client *client, struct waiter *waiter)
{
	struct span source = client_source(client);
	struct resp_command command;
	struct call call;
	while (serve_parse(serve, client, source, &call, &command) == RESP_OK && command.argc > 0 &&
	       call.route == ROUTE_CONTROL && serve_judge(serve, client, &call) == VERDICT_RUN &&
	       waiter_add(waiter, &call))
		serve_take_command(client, &command);
	client->parser = (struct resp_parser){0};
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
	else
		add_followers(serve, waiter->client, waiter);
	session_set_wait(&waiter->client->session, WAIT_CALL);
	waiter->to = 0;
	waiter->sent_ticks = server_ticks(serve->of.server);
	serve_post(serve, waiter);
}

static void
start(struct serve *serve, struct waiter *waiter)
{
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
	} else if (waiter->to != 0) {
		session_set_wait(&waiter->client->session, WAIT_CALL);
		serve_post(serve, waiter);
	} else {
		run_locked(serve, waiter);
	}
}

static void
set_apart(struct serve *serve, struct client *client, const struct call *call, unsigned lent_to)
{
	struct waiter *waiter = waiter_create(serve->of.allocator, call->argc);
	if (waiter == NULL) {
		serve_mark_end(serve, client, CLIENT_END_INPUT);
		return;
	}
	waiter->client = client;
	waiter->home = serve->of.self;
	waiter->to = lent_to;
	waiter->generation = serve->cork.generation;
	call_note_waiting(serve->of.server, call, &client->session);
	session_stand_in(&waiter->session, &client->session);
	atomic_init(&waiter->left, client->half_closed);
	client->waiter = waiter;
	bool added = waiter_add(waiter, call);
	ASSERT(added);
	start(serve, waiter);
}

NOINLINE void
serve_run_alone(struct serve *serve, struct client *client, struct call *call)
{
	struct server *server = serve->of.server;
	if (serve_is_starved(client) && call->route == ROUTE_HERE && call->locks != 0 &&
	    !server_is_busy(server))
		call->route = ROUTE_BARRIER;
	if (!serve->inside_script)
		server_thaw_time(server);
	enum verdict verdict = serve_admit(serve, client, call);
	unsigned lent_to = lcore_to_lend_to(server, call, verdict);
	if (lent_to != 0 || (verdict == VERDICT_RUN && call->route != ROUTE_HERE)) {
		set_apart(serve, client, call, lent_to);
	} else {
		client->in_group = true; /* a script must not serve its own client */
		serve_follow_verdict(serve, client, call, 0, verdict);
		counter_add(&serve->counters.calls, verdict == VERDICT_RUN);
		turn_spend(server, !serve->inside_script);
	}
	if (!serve->inside_script)
		server_unlock(server);
	if (client->in_group)
		serve_end_commands(serve, client);
}
