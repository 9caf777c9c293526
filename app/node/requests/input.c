/* app/node/requests/input.c - takes a client's commands from its input, and adds them to the group
 * or starts them as waiters.
 *
 * A source is one contiguous piece of input: an mbuf, or a client's collected bytes. Commands
 * are taken only from a client's current source. When that is used up and more has arrived, the
 * group runs first, because releasing the source frees the arguments (serve.h
 * "Arguments stay in place"). With one command per segment, the common case, a group spans up to 16
 * connections. */
#include "app/node/requests/input.h"

#include <string.h>

#include "app/node/requests/admit.h"
#include "app/node/requests/connections.h"
#include "app/node/requests/cork.h"
#include "app/node/requests/group.h"
#include "app/node/requests/park.h"
#include "app/node/requests/queues.h"
#include "app/node/requests/route.h"
#include "proto/base/compiler.h"

#define STEPS_MIN   2u  /* of a client in a turn; the first may only run other clients' commands */
#define GROUP_ARGS  96u /* a group ends with so many, since it runs without a break */
#define LOCAL_SPANS 64  /* a command that runs alone and needs more room is parsed into the heap */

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
	call_identify(serve->of.server, first);
	return first;
}

static ALWAYS_INLINE bool
can_go_on(const struct serve *serve, const struct client *client)
{
	return client->waiter == NULL && client->end == CLIENT_OPEN && !client->is_parked &&
	       !serve_client_stopped(client) && !(client->session.flags & SESSION_IMPORTS) &&
	       !serve->draining;
}

/* Handles a command that does not run in a group, after the client's earlier ones. */
static NOINLINE void
set_apart(struct serve *serve, struct client *client, struct call *call,
	  const struct resp_command *command)
{
	if (client->in_group || call_stands_alone(call))
		serve_run_group(serve);
	if (!can_go_on(serve, client))
		return;
	if (client->cork == CORK_WAITS && call->route != ROUTE_HERE) {
		client->postponed = VERDICT_RUN; /* ends the batch, or it would need two fences */
		return;
	}
	serve_take_command(client, command);
	serve_run_alone(serve, client, call);
}

/* Returns whether bytes have arrived that are neither taken nor collected. */
static ALWAYS_INLINE bool
has_unread(const struct client *client)
{
	return conn_unread(client->conn) != (client->input != NULL ? 0 : client->taken);
}

/* Returns whether calls that follow this last one of the group would wait for a later turn. */
static ALWAYS_INLINE bool
ends_group(const struct serve *serve, const struct call *call)
{
	return call->admitted && !command_is_short(call->command) &&
	       (serve_must_yield(serve, call) || turn_is_filled_by(serve->of.server, serve->count));
}

/* Adds commands of the client's source to the group. Returns the status of the first that it cannot
 * parse, or RESP_OK if the group has to run first. */
static ALWAYS_INLINE enum resp_status
fill_group(struct serve *serve, struct client *client, struct resp_command *command)
{
	struct span source = client_source(client);
	while (client->taken != source.len) {
		if (serve->count == CALL_GROUP_MAX || serve->source_count == CALL_GROUP_MAX ||
		    serve->args_used >= GROUP_ARGS)
			return RESP_OK;
		struct call *call = &serve->calls[serve->count];
		enum resp_status status = serve_parse(serve, client, source, call, command);
		if (status != RESP_OK)
			return status == RESP_WIDE && serve->args_used > 0 ? RESP_OK : status;
		if (command->argc == 0) {
			serve_add_call(serve, client, command);
			continue;
		}
		bool alone = call_stands_alone(call);
		/* Other clients' commands must not wait for the end of a script. */
		bool first = alone && serve->count > 0 &&
			     (call->command->traits & TRAIT_RUNS_SCRIPT) != 0;
		if (alone && (client->in_group || first)) {
			call = run_before(serve, call);
			if (!can_go_on(serve, client))
				return RESP_OK;
		}
		if (call->route != ROUTE_HERE) {
			set_apart(serve, client, call, command);
			return RESP_OK;
		}
		serve_add_call(serve, client, command);
		if (alone || ends_group(serve, call))
			return RESP_OK;
	}
	command->want = 0;
	return has_unread(client) ? RESP_OK : RESP_MORE;
}

/* Finds the size of the client's next command, and returns RESP_WIDE if it is complete. */
static NOINLINE enum resp_status
measure(const struct serve *serve, struct client *client, struct resp_command *command)
{
	struct resp_limits limits = serve_limits_of(serve, client);
	struct span source = client_source(client);
	enum resp_status status =
		resp_parse(&client->parser, &limits, (uint8_t *)(uintptr_t)source.at, source.len,
			   NULL, 0, command);
	return status == RESP_OK ? RESP_WIDE : status;
}

/* Handles the client's next command, which is complete, without the group. An inline command is
 * unquoted in a copy, because one that has to wait is parsed again. A waiter keeps that copy. In
 * the middle of a script there is no new waiter, and SCRIPT KILL must work without free memory. */
static NOINLINE void
parse_alone(struct serve *serve, struct client *client, struct resp_command command)
{
	struct allocator *a = serve->of.allocator;
	struct resp_limits limits = serve_limits_of(serve, client);
	struct span local[LOCAL_SPANS];
	uint8_t *bytes = (uint8_t *)(uintptr_t)client_source(client).at;
	bool is_inline = bytes[0] != '*';
	size_t size = command.argc * sizeof(*local) + (is_inline ? command.size : 0);
	bool is_local = size <= sizeof(local) && (!is_inline || serve->inside_script);
	struct span *argv = is_local ? local : a->alloc(a, size);
	if (argv == NULL) {
		serve_mark_end(serve, client, CLIENT_END_INPUT);
		return;
	}
	if (is_inline)
		bytes = memcpy(argv + command.argc, bytes, command.size);
	limits.keeps_bytes = false;
	struct call call = {.session = &client->session, .argv = argv, .argc = command.argc};
	enum resp_status status = resp_parse(&client->parser, &limits, bytes, command.size, argv,
					     command.argc, &command);
	if (status != RESP_OK) {
		serve_end_broken(serve, client, status);
	} else if (command.argc == 0) {
		serve_take_command(client, &command);
		client_take(client);
	} else {
		client_place_argument(client, argv);
		call_identify(serve->of.server, &call);
		set_apart(serve, client, &call, &command);
	}
	if (!is_local && is_inline && client->waiter != NULL) {
		client->waiter->unquoted = argv;
		client->waiter->unquoted_size = size;
	} else if (!is_local) {
		a->release(a, argv, size);
	}
}

/* Handles one source of the client, or with alone one command. Returns true if there may be more to
 * do. */
static ALWAYS_INLINE bool
pump_step(struct serve *serve, struct client *client, bool alone)
{
	struct resp_command command;
	enum resp_status status =
		alone ? measure(serve, client, &command) : fill_group(serve, client, &command);
	if ((status == RESP_MORE && !has_unread(client)) || client->waiter != NULL)
		return false; /* its commands run when the group is full, or last */
	serve_run_group(serve);
	if (status == RESP_OK || !can_go_on(serve, client))
		return status == RESP_OK;
	if (status == RESP_WIDE)
		parse_alone(serve, client, command);
	else if (status != RESP_MORE)
		serve_end_broken(serve, client, status);
	else if (!client_collect(client, command.want, client->config->client_query_buffer_limit))
		serve_mark_end(serve, client, CLIENT_END_INPUT);
	return !client_awaits_argument(client);
}

/*
 * A client whose peer has left ends when it has no complete command left that can run without
 * blocking. After a FIN it also stays for the replies that are held. Whatever delays its commands
 * calls serve_pump() again, and so comes back here.
 */
static NOINLINE void
end_if_done(struct serve *serve, struct client *client)
{
	if (client->in_group)
		serve_run_group(serve);
	if (client->waiter != NULL) {
		serve_leave(serve, client->waiter);
		return;
	}
	enum verdict blocks = client->is_reset ? VERDICT_SHARD : VERDICT_HANDOVER;
	bool goes_on = client->is_parked
			       ? client->postponed < blocks
			       : client_source(client).len > 0 && cork_ends_turn(serve, client);
	if (!goes_on && (client->cork == CORK_NONE || client->is_reset))
		serve_mark_end(serve, client, CLIENT_END_PEER);
}

/* The first free_steps are taken even if the turn is spent. */
static void
pump(struct serve *serve, struct client *client, unsigned free_steps)
{
	for (unsigned steps = 0; can_go_on(serve, client); steps++)
		if ((client->cork != CORK_NONE && cork_ends_turn(serve, client)) ||
		    (steps >= free_steps && serve_park_if_spent(serve, client)) ||
		    !pump_step(serve, client, serve->inside_script))
			break;
	if (client->half_closed)
		end_if_done(serve, client);
}

/* A client that has waited for this turn finds no other client's commands in the group. */
void
serve_pump(struct serve *serve, struct client *client)
{
	pump(serve, client, client->postponed == VERDICT_TURN ? 1 : STEPS_MIN);
}

void
serve_pump_rest(struct serve *serve, struct client *client)
{
	pump(serve, client, 0);
}

void
serve_retry_alone(struct serve *serve, struct client *client)
{
	if (can_go_on(serve, client))
		pump_step(serve, client, true);
	serve_pump_rest(serve, client);
}

ALWAYS_INLINE void
serve_conn(struct serve *serve, struct conn *conn, uint64_t now_us)
{
	struct conn_head *head = conn_head(conn);
	uint8_t events = head->events;
	head->events = 0;
	if (head->is_link) {
		link_event(conn, events, now_us);
		return;
	}
	if ((events & CONN_ACCEPTED) && !serve_accept(serve, conn, now_us))
		return;
	struct client *client = head->user;
	if (client == NULL) { /* a migration's, or ended before it could be accepted */
		if (events & CONN_END)
			conn_release(conn, now_us);
		return;
	}
	if (__builtin_expect(events & (CONN_PEER_DONE | CONN_END), false)) {
		client->half_closed = true;
		client->is_reset |= (events & CONN_END) != 0;
	}
	if ((events & CONN_WRITABLE) && client->session.output_buffered > 0)
		client_drained(client);
	if (events & (CONN_READABLE | CONN_PEER_DONE | CONN_END))
		serve_pump(serve, client);
	if (__builtin_expect(client->lingers, false))
		serve_try_end(serve, client);
	else if (client->reads_on && !client_check_unread(client))
		serve_mark_end(serve, client, CLIENT_END_INPUT);
}
