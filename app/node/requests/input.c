/* app/node/requests/input.c - takes a client's commands from its input, and adds them to the group
 * or starts them as waiters.
 *
 * A source is one contiguous piece of input: an mbuf, or a client's collected bytes. Commands
 * are taken only from a client's current source. When that is used up and more has arrived, the
 * group runs first, because releasing the source frees the arguments (R2). With one command per
 * segment, the common case, a group spans up to 16 connections. */
#include "app/node/requests/input.h"

#include <string.h>

#include "app/node/requests/connections.h"
#include "app/node/requests/cork.h"
#include "app/node/requests/group.h"
#include "app/node/requests/park.h"
#include "app/node/requests/queues.h"
#include "app/node/requests/route.h"
#include "proto/base/compiler.h"

#define STEPS_MIN 2u /* of a client in a turn; the first may only run other clients' commands */

enum pump {
	PUMP_FULL,      /* the group is full: run it and go on */
	PUMP_EXHAUSTED, /* the source is used up */
	PUMP_STARVED,   /* the next command is incomplete */
	PUMP_WIDE,      /* a command with very many arguments */
	PUMP_BROKEN,    /* protocol error */
	PUMP_STOPPED,   /* the client waits, or ends */
};

/* Runs what came before the call, which is then identified again, as the first of the next
 * group. Its bytes stay where they are. */
static NOINLINE struct call *
run_before(struct serve *serve, const struct call *call)
{
	struct call *first = &serve->calls[0];
	serve_run_group(serve);
	memmove(serve->args, call->argv, call->argc * sizeof(*call->argv));
	*first = *call;
	first->argv = serve->args;
	serve_identify(serve, first);
	return first;
}

static bool
can_go_on(const struct client *client)
{
	return client->end == CLIENT_OPEN && client->parking != PARK_WAITS &&
	       !serve_client_stopped(client) && !(client->session.flags & SESSION_IMPORTS);
}

/* Handles a command that does not run in a group, after the client's earlier ones. */
static NOINLINE enum pump
set_apart(struct serve *serve, struct client *client, const struct call *call,
	  const struct resp_command *command)
{
	if (client->in_group)
		serve_run_group(serve);
	if (!can_go_on(client))
		return PUMP_STOPPED;
	if (!server_refuses_as_busy(serve->of.server, call)) {
		serve_set_apart(serve, client, call, command);
		return PUMP_STOPPED;
	}
	serve_take_command(serve, client, command);
	server_reply_busy(serve->of.server, call, &client->writer);
	return PUMP_FULL;
}

/* An inline command is unquoted in place, so it cannot be parsed again. It is parsed only when its
 * client's earlier commands cannot be parked any more. Where a slot may be busy, it runs apart. */
static ALWAYS_INLINE bool
is_parsed_once(const struct serve *serve, const struct client *client, struct span source)
{
	return __builtin_expect(source.at[client->taken] != '*', false) &&
	       keyspace_needs_locks(server_keys(serve->of.server));
}

static ALWAYS_INLINE bool
runs_in_group(struct client *client, struct call *call, bool parsed_once)
{
	if (call->route != ROUTE_HERE || call->locks == 0)
		return call->route == ROUTE_HERE;
	if (__builtin_expect(client->parking >= PARK_APART, false)) {
		call->route = client->parking == PARK_BARRIER ? ROUTE_BARRIER : ROUTE_HERE;
		client->parking = PARK_NONE;
		return false;
	}
	return !parsed_once;
}

static enum pump
pump_source(struct serve *serve, struct client *client, struct resp_command *command)
{
	struct span source = client_source(client);
	for (;;) {
		if (client->taken == source.len)
			return PUMP_EXHAUSTED;
		bool is_inline = source.at[client->taken] != '*';
		bool once = is_parsed_once(serve, client, source);
		if (serve->count == CALL_GROUP_MAX || serve->source_count == CALL_GROUP_MAX ||
		    (is_inline && client->in_group && (once || !serve->has_inline)))
			return PUMP_FULL;
		struct call *call = &serve->calls[serve->count];
		enum resp_status status = serve_parse(serve, client, source, call, command);
		if (status == RESP_MORE)
			return PUMP_STARVED;
		if (status == RESP_WIDE)
			return serve->args_used > 0 ? PUMP_FULL : PUMP_WIDE;
		if (status != RESP_OK) {
			client->protocol_error = (uint8_t)status;
			return PUMP_BROKEN;
		}
		if (command->argc == 0) {
			serve_take_command(serve, client, command);
			continue;
		}
		bool alone = call_stands_alone(call);
		/* Other clients' commands must not wait for the end of a script. */
		bool first = alone && serve->count > 0 &&
			     (call->command->traits & TRAIT_RUNS_SCRIPT) != 0;
		if (alone && (client->in_group || first)) {
			call = run_before(serve, call);
			source = client_source(client);
			if (!can_go_on(client))
				return PUMP_STOPPED;
		}
		if (!runs_in_group(client, call, once))
			return set_apart(serve, client, call, command);
		serve->args_used += command->argc;
		serve_add_call(serve, client, command);
		serve->has_inline |= is_inline;
		if (alone || serve_puts_off(serve, call))
			return PUMP_FULL;
	}
}

/* Runs a command with more arguments than a group has room for: alone, with arguments on the
 * heap. */
static NOINLINE bool
run_wide(struct serve *serve, struct client *client, uint32_t argc)
{
	struct allocator *a = serve->of.allocator;
	struct span *argv = a->alloc(a, argc * sizeof(*argv));
	struct resp_limits limits = serve_limits_of(serve, client);
	struct resp_command command;
	if (argv == NULL)
		return false;
	struct span source = client_source(client);
	bool once = is_parsed_once(serve, client, source);
	serve->has_inline |= !once && source.at[client->taken] != '*';
	enum resp_status status = resp_parse(&client->parser, &limits,
					     (uint8_t *)(uintptr_t)source.at + client->taken,
					     source.len - client->taken, argv, argc, &command);
	if (status == RESP_OK) {
		struct call *call = &serve->calls[serve->count];
		client_place_argument(client, argv);
		*call = (struct call){
			.session = &client->session, .argv = argv, .argc = command.argc};
		serve_identify(serve, call);
		if (runs_in_group(client, call, once))
			serve_add_call(serve, client, &command);
		else
			set_apart(serve, client, call, &command);
		serve_run_group(serve);
	}
	a->release(a, argv, argc * sizeof(*argv));
	return status == RESP_OK;
}

/* Handles one source of one client. Returns true if there may be more to do. */
static bool
pump_step(struct serve *serve, struct client *client)
{
	struct resp_command command;
	const struct config *config = server_config(serve->of.server);
	switch (pump_source(serve, client, &command)) {
	case PUMP_EXHAUSTED:
		if (conn_unread(client->conn) == (client->input != NULL ? 0 : client->taken))
			return false; /* its commands run when the group is full, or last */
		/* Bytes that came while the client was waiting raise no event any more. */
		serve_run_group(serve);
		return true;
	case PUMP_STARVED:
		serve_run_group(serve);
		if (conn_unread(client->conn) == 0 || client->parking == PARK_WAITS)
			return false;
		if (client_collect(client, command.want, config->client_query_buffer_limit))
			return true;
		serve_mark_end(serve, client, CLIENT_END_INPUT);
		return false;
	case PUMP_WIDE:
		if (run_wide(serve, client, command.argc))
			return client->end == CLIENT_OPEN;
		serve_mark_end(serve, client, CLIENT_END_INPUT);
		return false;
	case PUMP_BROKEN:
		serve_run_group(serve); /* earlier commands get replies; one may be QUIT */
		if (serve_client_stopped(client))
			serve_mark_end(serve, client, CLIENT_END_QUIT);
		else if (client->parking != PARK_WAITS)
			serve_end_broken(serve, client);
		return false;
	case PUMP_FULL:
		serve_run_group(serve);
		return true;
	case PUMP_STOPPED:
		return false;
	}
	return false;
}

void
serve_pump(struct serve *serve, struct client *client)
{
	for (unsigned steps = 0; client->waiter == NULL && can_go_on(client) && !serve->draining;
	     steps++)
		if ((client->cork != CORK_NONE && cork_ends_turn(serve, client)) ||
		    (steps >= STEPS_MIN && serve_put_off_if_spent(serve, client)) ||
		    !pump_step(serve, client))
			return;
}

/* As in Redis, commands that came before a FIN are answered, but not one that would have to
 * wait. */
void
serve_end_half_closed(struct serve *serve, struct client *client)
{
	if (!client->half_closed)
		return;
	if (client->in_group) /* one of its commands may find a slot busy */
		serve_run_group(serve);
	if (client->cork != CORK_NONE || (conn_head(client->conn)->events & CONN_READABLE) != 0)
		return;
	if (client->waiter != NULL)
		serve_leave(serve, client->waiter);
	else if (client->parking != PARK_WAITS)
		serve_mark_end(serve, client, CLIENT_END_PEER);
}
