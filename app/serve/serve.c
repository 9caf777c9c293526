/* app/serve/serve.c - the request path of app/doc/architecture.md, from ready connections to queued
 * replies.
 *
 * A source is one contiguous piece of input: an mbuf, or a client's collected bytes. Commands are
 * taken from a client's current source only; when it is used up and more has arrived, the group
 * runs first, because giving the source back ends the life of the arguments (R2). With one command
 * per segment, the common case, a group spans up to sixteen connections.
 */
#include "app/serve/serve_internal.h"

#include <string.h>

#include "app/cmd/clients/session_text.h"
#include "app/serve/places.h"
#include "app/server/locks.h"
#include "app/server/memory.h"
#include "app/store/slot_table.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"

#define CLIENT_TEXT_MAX 512
#define ATTACK_LOG_US   60000000 /* as in Redis: one line a minute does not fill the log */

enum pump {
	PUMP_FULL,      /* the group is full: run it and go on */
	PUMP_EXHAUSTED, /* the source is used up */
	PUMP_STARVED,   /* the next command is incomplete */
	PUMP_WIDE,      /* a command with very many arguments */
	PUMP_BROKEN,    /* protocol error */
	PUMP_STOPPED,   /* the client waits, or ends */
};

void
serve_init(struct serve *serve, const struct serve_options *options)
{
	memset(serve, 0, sizeof(*serve));
	serve->of = *options;
	STAILQ_INIT(&serve->closing);
	STAILQ_INIT(&serve->outgoing);
	STAILQ_INIT(&serve->acting);
	STAILQ_INIT(&serve->acted);
	TAILQ_INIT(&serve->parked);
	STAILQ_INIT(&serve->waiting);
	STAILQ_INIT(&serve->leaving);
	STAILQ_INIT(&serve->saving);
	STAILQ_INIT(&serve->paused);
	serve->retry_at_us = UINT64_MAX;
	for (unsigned i = 0; i <= CORK_OVER; i++)
		TAILQ_INIT(&serve->corked[i]);
	migrate_init(&serve->migration);
	messages_init(&serve->messages, options->allocator, options->self);
}

/* A key that expired during the pause must be deleted ahead of the write that finds it gone, or
 * replicas would apply that write to the old value. */
static NOINLINE void
end_pause(const struct serve *serve)
{
	if (server_is_actor(serve->of.server))
		repl_settle_everywhere(serve->of.repl);
	else
		repl_settle(serve->of.repl);
}

ALWAYS_INLINE enum pause_level
serve_pause_level(const struct serve *serve)
{
	const struct repl_lcore *repl = serve->of.repl;
	enum pause_level level = server_pause_level(serve->of.server);
	if (level == PAUSE_NONE && repl != NULL &&
	    (repl_facts_paused(repl->node->facts, repl->now_us) ||
	     slot_mode_takes_over(group_mode(repl->node->group))))
		level = PAUSE_WRITES;
	if (server_writes_are_paused(serve->of.server) && level == PAUSE_NONE && repl != NULL)
		end_pause(serve);
	return level;
}

bool
serve_client_stopped(const struct client *client)
{
	return client->writer.failed ||
	       (client->session.flags & (SESSION_CLOSE_NOW | SESSION_CLOSE_AFTER_REPLY)) != 0;
}

/* ---- running a group ---- */

/* Refines the caller's reason for closing a client by the client's own flags. */
static enum client_end
true_reason(const struct client *client, enum client_end end)
{
	if (end == CLIENT_END_QUIT && (client->session.flags & SESSION_CLOSE_NOW))
		return CLIENT_END_KILLED;
	if ((end == CLIENT_END_OUTPUT || end == CLIENT_END_INPUT) && !client->beyond_limit)
		return CLIENT_END_NO_MEMORY;
	return end;
}

void
serve_mark_end(struct serve *serve, struct client *client, enum client_end end)
{
	if (client->end != CLIENT_OPEN)
		return;
	client->end = (uint8_t)true_reason(client, end);
	if (client->remote_call != NULL) { /* it ends when that is back */
		serve_leave(serve, client->remote_call);
		return;
	}
	STAILQ_INSERT_TAIL(&serve->closing, client, closing_link);
}

/* Prefetches the keys of a complete group. */
static void
fetch(struct serve *serve)
{
	if (serve->count == 0 || serve->fetched)
		return;
	call_prefetch(serve->of.server, serve->calls, serve->count);
	serve->fetched = true;
	counter_add(&serve->counters.batches, 1);
	counter_add(&serve->counters.calls, serve->count);
}

/* Handles call i of the group, which cannot run now. Its client's input goes back to that call, and
 * the client's later calls are dropped from the group. */
static NOINLINE void
take_back(struct serve *serve, uint32_t i)
{
	struct client *client = serve->owners[i];
	if (server_refuses_as_busy(serve->of.server, &serve->calls[i])) {
		server_reply_busy(serve->of.server, &serve->calls[i], &client->writer);
		return;
	}
	client->session.bytes_in -= client->taken - serve->starts[i];
	client->taken = serve->starts[i];
	client->parser = (struct resp_parser){0};
	client->protocol_error = RESP_OK;
	serve_park(serve, client);
}

/* Locks the slots of call i of the group. Returns false if it is not to run. */
static ALWAYS_INLINE bool
lock_call(struct serve *serve, uint32_t i)
{
	struct server *server = serve->of.server;
	if (serve->owners[i]->parking == PARK_WAITS)
		return false;
	if (serve_lock(serve, serve->owners[i], &serve->calls[i]) &&
	    !call_writes_moving_key(server, &serve->calls[i])) /* a MIGRATE has just begun */
		return true;
	take_back(serve, i);
	return false;
}

void
serve_run_group(struct serve *serve)
{
	bool locks = keyspace_needs_locks(server_keys(serve->of.server));
	server_thaw_time(serve->of.server);
	fetch(serve);
	serve->fetched = false;
	for (uint32_t i = 0; i < serve->count; i++) {
		struct client *client = serve->owners[i];
		if (serve_client_stopped(client) || (locks && !lock_call(serve, i)))
			continue;
		if (__builtin_expect(serve->corks, false))
			serve_cork(serve, client, &serve->calls[i]);
		call_execute(serve->of.server, &serve->calls[i], &client->writer);
	}
	call_end_group(serve->of.server);
	server_unlock(serve->of.server);
	for (uint32_t i = 0; i < serve->source_count; i++) {
		struct client *client = serve->sources[i];
		client->in_group = false;
		client_take(client);
		if (!client_flush(client))
			serve_mark_end(serve, client, CLIENT_END_OUTPUT);
		else if (serve_client_stopped(client))
			serve_mark_end(serve, client, CLIENT_END_QUIT);
	}
	serve->count = serve->source_count = serve->args_used = 0;
}

static void
add_source(struct serve *serve, struct client *client)
{
	if (client->in_group)
		return;
	client->in_group = true;
	serve->sources[serve->source_count++] = client;
}

/* Takes a command's bytes from the client's source. The group gives them back when it has run. */
static void
take_command(struct serve *serve, struct client *client, const struct resp_command *command)
{
	client->taken += command->size;
	client->session.bytes_in += command->size;
	add_source(serve, client);
}

/* Adds the call that was parsed at the free end of serve->calls to the group. */
static void
add_call(struct serve *serve, struct client *client, const struct resp_command *command)
{
	serve->starts[serve->count] = client->taken;
	take_command(serve, client, command);
	serve->owners[serve->count] = client;
	serve->calls[serve->count].grouped = true;
	serve->count++;
}

/* ---- taking commands from a source ---- */

static struct resp_limits
limits_of(const struct serve *serve, const struct client *client)
{
	const struct config *config = server_config(serve->of.server);
	return (struct resp_limits){
		.bulk_max = config->proto_max_bulk_len,
		.unauthenticated = (client->session.flags & SESSION_AUTHENTICATED) == 0,
	};
}

/* Finds the command and its route. That is ROUTE_APART if the call may have to wait for the end of
 * a pause, or of a MIGRATE of its keys. */
static ALWAYS_INLINE void
identify(struct serve *serve, struct call *call)
{
	call_identify(serve->of.server, call);
	if (call_is_paused(call, serve_pause_level(serve)) ||
	    call_may_write_moving_key(serve->of.server, call))
		call->route = ROUTE_APART;
}

ALWAYS_INLINE enum resp_status
serve_parse(struct serve *serve, struct client *client, struct span source, struct call *call,
	    struct resp_command *command)
{
	struct resp_limits limits = limits_of(serve, client);
	struct span *argv = &serve->args[serve->args_used];
	enum resp_status status = resp_parse(
		&client->parser, &limits, (uint8_t *)(uintptr_t)source.at + client->taken,
		source.len - client->taken, argv, SERVE_ARGS_MAX - serve->args_used, command);
	if (status != RESP_OK || command->argc == 0)
		return status;
	client_place_argument(client, argv);
	*call = (struct call){.session = &client->session, .argv = argv, .argc = command->argc};
	identify(serve, call);
	return RESP_OK;
}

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
	identify(serve, first);
	return first;
}

static bool
can_go_on(const struct client *client)
{
	return client->parking != PARK_WAITS && !serve_client_stopped(client);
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
	take_command(serve, client, command);
	server_reply_busy(serve->of.server, call, &client->writer);
	return PUMP_FULL;
}

/* An inline command is unquoted in place, so it cannot be parsed again. Where a slot may be busy,
 * it is parsed only when its client's earlier commands have run, and it runs apart. */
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
		bool once = is_parsed_once(serve, client, source);
		if (serve->count == CALL_GROUP_MAX || serve->source_count == CALL_GROUP_MAX ||
		    (once && client->in_group))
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
			take_command(serve, client, command);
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
		add_call(serve, client, command);
		if (alone)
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
	struct resp_limits limits = limits_of(serve, client);
	struct resp_command command;
	if (argv == NULL)
		return false;
	struct span source = client_source(client);
	bool once = is_parsed_once(serve, client, source);
	enum resp_status status = resp_parse(&client->parser, &limits,
					     (uint8_t *)(uintptr_t)source.at + client->taken,
					     source.len - client->taken, argv, argc, &command);
	if (status == RESP_OK) {
		struct call *call = &serve->calls[serve->count];
		client_place_argument(client, argv);
		*call = (struct call){
			.session = &client->session, .argv = argv, .argc = command.argc};
		identify(serve, call);
		if (runs_in_group(client, call, once))
			add_call(serve, client, &command);
		else
			set_apart(serve, client, call, &command);
		serve_run_group(serve);
	}
	a->release(a, argv, argc * sizeof(*argv));
	return status == RESP_OK;
}

void
serve_end_broken(struct serve *serve, struct client *client)
{
	char text[64];
	resp_status_text(&client->parser, (enum resp_status)client->protocol_error, text);
	resp_errorf(&client->writer, "ERR %s", text);
	client->session.flags |= SESSION_CLOSE_AFTER_REPLY;
	client_flush(client);
	serve_mark_end(serve, client, CLIENT_END_PROTOCOL);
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
		if (client_collect(client, command.want, config->client_query_buffer_limit) ||
		    (!client->beyond_limit && memory_make_room_for_input(serve->of.server)))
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

/* Runs the client's commands. It goes on later if it has a remote call, if it is parked, or if its
 * replies wait for the stream. */
void
serve_pump(struct serve *serve, struct client *client)
{
	while (client->remote_call == NULL &&
	       (client->cork == CORK_NONE || !serve_cork_ends_turn(serve, client)) &&
	       can_go_on(client) && !serve->draining && pump_step(serve, client))
		;
}

void
serve_put_off(struct client *client)
{
	conn_head(client->conn)->events |= CONN_READABLE;
	conn_remind(client->conn);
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
	if (client->remote_call != NULL)
		serve_leave(serve, client->remote_call);
	else if (client->parking != PARK_WAITS)
		serve_mark_end(serve, client, CLIENT_END_PEER);
}

/* ---- accepting and closing clients ---- */

void
serve_accept(struct serve *serve, struct conn *conn, uint64_t now_us)
{
	struct server *server = serve->of.server;
	const struct span too_many = SPAN("-ERR max number of clients reached\r\n");
	uint8_t *at, *end;
	struct client *client = NULL;
	conn_head(conn)->user = NULL;
	bool place = !serve->draining &&
		     places_take(serve->of.clients, server_config(server)->maxclients);
	if (place)
		client = client_open(server, serve->of.allocator, conn, serve->of.local_address,
				     now_us / 1000);
	if (client != NULL) {
		conn_head(conn)->user = client;
		if (conn_head(conn)->local_port != server_config(server)->port)
			client->session.flags |= SESSION_ONE_LCORE;
		return;
	}
	if (place)
		places_give(serve->of.clients);
	if (serve->draining) { /* RST, as if the port were closed */
		conn_abort(conn);
		conn_release(conn, now_us);
		return;
	}
	server_counters(server)->rejected_connections++;
	if (conn_room(conn, (uint32_t)too_many.len, &at, &end)) {
		memcpy(at, too_many.at, too_many.len);
		conn_commit(conn, at + too_many.len);
	}
	conn_consume(conn, conn_unread(conn)); /* as in end_client() */
	conn_release(conn, now_us);
}

/* Returns whether the client is closed before it has all its replies. */
static bool
is_cut_off(const struct client *client)
{
	return client->end == CLIENT_END_OUTPUT || client->end == CLIENT_END_INPUT ||
	       client->end == CLIENT_END_NO_MEMORY;
}

/* Logs why a client was closed, in redis-server's words, since monitoring looks for them. */
static void
log_end(struct serve *serve, const struct client *client, uint64_t now_us)
{
	char text[CLIENT_TEXT_MAX];
	struct server_counters *counters = server_counters(serve->of.server);
	if ((client->session.flags & SESSION_ATTACK) &&
	    (serve->attack_logged_us == 0 || now_us > serve->attack_logged_us + ATTACK_LOG_US)) {
		serve->attack_logged_us = now_us;
		notes_add(serve->of.notes, NOTE_WARNING,
			  "Possible SECURITY ATTACK detected. It looks like somebody is sending "
			  "POST or Host: commands to Redis: a browser may have been made to. "
			  "Connection aborted: %s",
			  client->session.address);
	}
	if (!is_cut_off(client))
		return;
	session_text(serve->of.server, &client->session, text, sizeof(text));
	if (client->end == CLIENT_END_NO_MEMORY) {
		notes_add(serve->of.notes, NOTE_WARNING, "Closing client for lack of memory: %s",
			  text);
	} else if (client->end == CLIENT_END_INPUT) {
		counters->cut_input++;
		notes_add(serve->of.notes, NOTE_WARNING,
			  "Closing client that reached max query buffer length: %s", text);
	} else {
		counters->cut_output++;
		notes_add(serve->of.notes, NOTE_WARNING,
			  "Client %s scheduled to be closed ASAP for overcoming of output buffer "
			  "limits.",
			  text);
	}
}

static void
end_client(struct serve *serve, struct client *client, uint64_t now_us)
{
	struct conn *conn = client->conn;
	log_end(serve, client, now_us);
	counter_add(&serve->counters.ended[client->end], 1);
	places_give(serve->of.clients);
	/* Bytes after the last command are dropped. If they were left, closing would send a RST,
	 * which could overtake the reply. */
	conn_consume(conn, conn_unread(conn));
	if (is_cut_off(client))
		conn_abort(conn);
	if (client->session.flags & SESSION_REPLICA)
		repl_client_gone(serve->of.repl, client);
	serve_forget_cork(serve, client);
	if (client->parking == PARK_WAITS)
		serve_unpark(serve, client);
	client_free(serve->of.server, client);
	conn_release(conn, now_us);
}

void
serve_end_now(struct serve *serve, struct client *client, enum client_end end, uint64_t now_us)
{
	client->end = (uint8_t)true_reason(client, end);
	end_client(serve, client, now_us);
}

void
serve_end_marked(struct serve *serve, uint64_t now_us)
{
	struct client *client;
	while ((client = STAILQ_FIRST(&serve->closing)) != NULL) {
		STAILQ_REMOVE_HEAD(&serve->closing, closing_link);
		end_client(serve, client, now_us);
	}
}

static void
serve_conn(struct serve *serve, struct conn *conn, uint64_t now_us)
{
	struct conn_head *head = conn_head(conn);
	uint8_t events = head->events;
	head->events = 0;
	if (serve->of.repl != NULL && repl_owns(serve->of.repl, conn)) {
		repl_conn_event(serve->of.repl, conn, events);
		return;
	}
	if (serve->migration.link_count > 0 && migrate_event(serve, conn, events, now_us))
		return;
	if (events & CONN_ACCEPTED)
		serve_accept(serve, conn, now_us);
	struct client *client = head->user;
	if (client == NULL) { /* refused above, or ended before it could be accepted */
		if (events & CONN_END)
			conn_release(conn, now_us);
		return;
	}
	client->half_closed |= (events & CONN_PEER_DONE) != 0;
	if ((events & CONN_WRITABLE) && client->session.output_buffered > 0)
		client_drained(client);
	if (events & CONN_READABLE)
		serve_pump(serve, client);
	if ((events & CONN_END) && client->in_group)
		serve_run_group(serve);
	client->half_closed |= (events & CONN_END) != 0; /* a parked client's commands still run */
	if ((events & CONN_END) && client->parking != PARK_WAITS)
		serve_mark_end(serve, client, CLIENT_END_PEER);
	else
		serve_end_half_closed(serve, client);
}

void
serve_ready(struct serve *serve, uint64_t now_us)
{
	struct conn *conn;
	while (!serve->time_is_old && (conn = stack_next_ready(serve->of.stack)) != NULL)
		serve_conn(serve, conn, now_us);
	fetch(serve);
}

void
serve_finish(struct serve *serve, uint64_t now_us)
{
	serve_run_group(serve);
	serve_end_marked(serve, now_us);
}

void
serve_sweep(struct serve *serve, uint64_t now_us)
{
	struct session *session;
	serve_run_group(serve);
	TAILQ_FOREACH (session, server_sessions(serve->of.server), link)
		if (session->flags & SESSION_CLOSE_NOW)
			serve_mark_end(serve, client_of_session(session), CLIENT_END_KILLED);
	serve_end_marked(serve, now_us);
}

void
serve_check_limits(struct serve *serve, uint64_t now_us)
{
	struct session *session;
	serve->limits_at_us = now_us + SERVE_LIMITS_US;
	if (server_config(serve->of.server)->client_output_soft == 0)
		return;
	TAILQ_FOREACH (session, server_sessions(serve->of.server), link) {
		struct client *client = client_of_session(session);
		if (!(session->flags & SESSION_REPLICA) && session->output_buffered > 0 &&
		    client_exceeds_limits(client, now_us))
			serve_mark_end(serve, client, CLIENT_END_OUTPUT);
	}
}

void
serve_drain(struct serve *serve, uint64_t now_us)
{
	struct session *session;
	serve_run_group(serve);
	serve->draining = true;
	migrate_stop(serve, now_us);
	TAILQ_FOREACH (session, server_sessions(serve->of.server), link)
		serve_mark_end(serve, client_of_session(session), CLIENT_END_QUIT);
	serve_end_marked(serve, now_us);
}
