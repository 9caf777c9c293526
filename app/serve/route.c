/* app/serve/route.c - commands that do not run in a group: each becomes a remote call, and
 * runs here, inside the barrier or on another lcore. deliver.c brings the replies back. */
#include "app/serve/serve_internal.h"
#include "app/server/blocked_client.h"
#include "app/server/locks.h"
#include "app/server/pubsub.h"
#include "proto/base/assert.h"

bool
serve_remote_call(struct serve *serve, struct remote_call *p)
{
	struct server *server = serve->of.server;
	struct call *call = &p->calls[0];
	remote_call_open(p, serve->of.self, serve->of.allocator);
	if (call_may_wait(call))
		blocked_client_give(&p->blocked_client, call, &p->writer);
	call->grouped = false;
	call_execute(server, call, &p->writer);
	counter_add(&serve->counters.calls, 1);
	if (!p->blocked_client.waits) {
		remote_call_close(p);
		return true;
	}
	if (atomic_load_explicit(&p->left, memory_order_relaxed))
		blocked_client_end(server, &p->blocked_client, UNBLOCK_GONE);
	return false;
}

void
serve_leave(struct serve *serve, struct remote_call *p)
{
	serve->some_left = true;
	atomic_store_explicit(&p->left, true, memory_order_relaxed);
	if (p->blocked_client.waits)
		blocked_client_end(serve->of.server, &p->blocked_client, UNBLOCK_GONE);
}

/* ---- on this lcore ---- */

static void
run_locked(struct serve *serve, struct remote_call *p)
{
	struct call *call = &p->calls[0];
	session_set_wait(&p->client->session, call->route == ROUTE_BLOCKING ? WAIT_KEY : WAIT_CALL);
	if (call->route == ROUTE_HERE)
		call->session = &p->client->session;
	if (call->route == ROUTE_MIGRATE)
		migrate_take(serve, p);
	else if (serve_remote_call(serve, p))
		serve_answer(serve, p);
}

static void
run_here(struct serve *serve, struct remote_call *p)
{
	struct server *server = serve->of.server;
	struct call *call = &p->calls[0];
	/* The group's calls were checked against moving keys, and must not wait for a script. */
	if (call->route == ROUTE_MIGRATE || call_stands_alone(call))
		serve_run_group(serve);
	server_thaw_time(server);
	bool locked =
		!keyspace_needs_locks(server_keys(server)) || serve_lock(serve, p->client, call);
	if (locked && call_writes_moving_key(server, call)) {
		serve_pause(serve, p);
	} else if (locked) {
		run_locked(serve, p);
	} else if (!serve_refuse_as_busy(serve, p)) {
		session_set_wait(&p->client->session, WAIT_CALL);
		if (!serve_lend_watch(serve, p))
			serve_park(serve, p->client);
	}
	server_unlock(server);
}

/* ---- inside the barrier ---- */

static bool
is_killed(const struct remote_call *p)
{
	return (p->client->session.flags & SESSION_CLOSE_NOW) != 0;
}

static void
act_for(struct serve *serve, struct remote_call *p)
{
	struct server *server = serve->of.server;
	struct call *call = &p->calls[0];
	uint64_t config_version = server_config(server)->version;
	if (is_killed(p)) {
		serve_return_unanswered(serve, p);
		return;
	}
	if (call_is_paused(call, serve_pause_level(serve)) ||
	    call_writes_moving_key(server, call)) {
		serve_pause(serve, p);
		return;
	}
	call->session = &p->client->session;
	serve_remote_call(serve, p);
	if (!serve_await_save(serve, p) && !serve_await_config(serve, p, config_version))
		serve_answer(serve, p);
}

bool
serve_wants_barrier(const struct serve *serve)
{
	return !STAILQ_EMPTY(&serve->acting) || pubsub_wants_barrier(serve->of.server);
}

void
serve_act(struct serve *serve)
{
	struct remote_call *p;
	counter_add(&serve->counters.barriers, 1);
	serve_receive_messages(serve);
	if (pubsub_wants_barrier(serve->of.server))
		pubsub_act(serve->of.server);
	while ((p = STAILQ_FIRST(&serve->acting)) != NULL) {
		STAILQ_REMOVE_HEAD(&serve->acting, link);
		act_for(serve, p);
	}
}

/* ---- on the control lcore ---- */

/* Adds the client's next commands if they are the control lcore's too. Those that are not are
 * parsed again later. */
static void
add_followers(struct serve *serve, struct client *client, struct remote_call *p)
{
	struct span source = client_source(client);
	struct resp_command command;
	struct call call;
	while (client->taken < source.len && source.at[client->taken] == '*') {
		enum resp_status status = serve_parse(serve, client, source, &call, &command);
		if (status != RESP_OK && status != RESP_MORE && status != RESP_WIDE)
			client->protocol_error = (uint8_t)status; /* sent when the client goes on */
		if (status != RESP_OK || command.argc == 0 || call.route != ROUTE_CONTROL ||
		    !remote_call_add(p, &call))
			return;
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
send_to_control(struct serve *serve, struct remote_call *p)
{
	if (p->calls[0].route == ROUTE_REWRITE)
		p->config = copy_config(serve);
	session_set_wait(&p->client->session, WAIT_CALL);
	p->to = 0;
	p->sent_ticks = server_hooks(serve->of.server)->ticks();
	serve_post(serve, p);
}

/* ---- starting ---- */

static void
start(struct serve *serve, struct remote_call *p)
{
	enum call_route route = p->calls[0].route;
	if (route == ROUTE_GATHER && serve_begin_gather(serve, p))
		return;
	if (route == ROUTE_GATHER || route == ROUTE_BARRIER) {
		session_set_wait(&p->client->session, WAIT_BARRIER);
		STAILQ_INSERT_TAIL(&serve->acting, p, link);
	} else if (route == ROUTE_CONTROL || route == ROUTE_REWRITE) {
		send_to_control(serve, p);
	} else if (route == ROUTE_WAIT) {
		serve_begin_wait(serve, p);
	} else {
		run_here(serve, p);
	}
}

void
serve_start_again(struct serve *serve, struct remote_call *p)
{
	struct call *call = &p->calls[0];
	p->bounced = false;
	call_identify(serve->of.server, call);
	if (p->client->parking == PARK_BARRIER && call->route == ROUTE_HERE) {
		p->client->parking = PARK_NONE;
		call->route = ROUTE_BARRIER;
	}
	if (is_killed(p) || serve->draining)
		serve_return_unanswered(serve, p);
	else if (call_is_paused(call, serve_pause_level(serve)))
		serve_pause(serve, p);
	else
		start(serve, p);
}

void
serve_set_apart(struct serve *serve, struct client *client, const struct call *call,
		const struct resp_command *command)
{
	struct remote_call *p = remote_call_create(serve->of.allocator, call->argc);
	client->taken += command->size;
	client->session.bytes_in += command->size;
	if (p == NULL) {
		serve_mark_end(serve, client, CLIENT_END_INPUT);
		return;
	}
	p->client = client;
	p->home = serve->of.self;
	p->session = client->session;
	atomic_init(&p->left, client->half_closed);
	client->remote_call = p;
	bool added = remote_call_add(p, call);
	ASSERT(added);
	if (call->route == ROUTE_CONTROL)
		add_followers(serve, client, p);
	if (call->route == ROUTE_APART)
		serve_start_again(serve, p);
	else
		start(serve, p);
}
