/* app/serve/serve.c - the request flow of ARCHITECTURE.md, from ready connections to queued
 * replies.
 *
 * A source is one contiguous piece of input: an mbuf, or a client's collected bytes. Commands are
 * taken from a client's current source only; when it is used up and more has arrived, the group
 * runs first, because giving the source back ends the life of the arguments (R2). With one command
 * per segment, the common case, a group spans up to sixteen connections.
 */
#include "app/serve/serve_internal.h"

#include <string.h>

#include "app/client/places.h"
#include "app/cmd/command.h"
#include "app/store/slot_table.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"

#define CLIENT_TEXT_MAX 512
#define ATTACK_LOG_US   60000000 /* as in Redis: one line a minute does not fill the log */

void
serve_init(struct serve *serve, const struct serve_options *options)
{
	memset(serve, 0, sizeof(*serve));
	serve->of = *options;
	serve->remote_calls.allocator = options->allocator;
	STAILQ_INIT(&serve->closing);
	STAILQ_INIT(&serve->outgoing);
	STAILQ_INIT(&serve->batching.done);
	STAILQ_INIT(&serve->acting);
	STAILQ_INIT(&serve->acted);
	STAILQ_INIT(&serve->pipelines);
	STAILQ_INIT(&serve->waiting);
	TAILQ_INIT(&serve->leaving);
	STAILQ_INIT(&serve->saving);
	STAILQ_INIT(&serve->paused);
	STAILQ_INIT(&serve->paused_remote);
	serve->retry_at_us = serve->remote_poll_at_us = UINT64_MAX;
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
	if (serve->acts)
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
	if (serve->of.server->writes_paused && level == PAUSE_NONE && repl != NULL)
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
	if (__builtin_expect(serve->in_pipelines, false))
		call_prefetch_anywhere(serve->of.server, serve->calls, serve->count);
	else
		call_prefetch(serve->of.server, serve->calls, serve->count);
	serve->fetched = true;
	counter_add(&serve->counters.batches, 1);
	counter_add(&serve->counters.calls, serve->count);
}

void
serve_run_group(struct serve *serve)
{
	fetch(serve);
	serve->fetched = false;
	for (uint32_t i = 0; i < serve->count; i++) {
		struct client *client = serve->owners[i];
		if (serve_client_stopped(client))
			continue;
		if (__builtin_expect(serve->corks, false))
			serve_cork(serve, client, &serve->calls[i]);
		call_execute(serve->of.server, &serve->calls[i], &client->writer);
	}
	call_end_group(serve->of.server);
	server_show_key_count(serve->of.server);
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

/* Adds the call that was parsed at the free end of serve->calls to the group. */
static void
add_call(struct serve *serve, struct client *client)
{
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

/* Returns whether the call runs on call->member alone. */
static bool
has_member(const struct call *call)
{
	return call->route == ROUTE_MEMBER || call->route == ROUTE_BLOCKING ||
	       call->route == ROUTE_MIGRATE || call->route == ROUTE_SCRIPT;
}

bool
serve_is_ours(const struct serve *serve, const struct call *call)
{
	return call->route == ROUTE_HERE ||
	       (has_member(call) && call->member == serve->of.self - 1);
}

ALWAYS_INLINE bool
serve_runs_here(struct serve *serve, const struct call *call)
{
	if (call->route == ROUTE_BARRIER)
		return serve->in_pipelines && serve_runs_in_pipeline(serve, call);
	return call->route == ROUTE_HERE ||
	       (call->route == ROUTE_MEMBER && call->member == serve->of.self - 1);
}

/* Returns whether the call would wait out a pause on the lcore of its keys. There it runs before
 * whatever reaches those keys later. */
static bool
pauses_elsewhere(const struct serve *serve, const struct call *call)
{
	return has_member(call) && !serve_is_ours(serve, call);
}

/* Finds the command and its route. That is ROUTE_PAUSED if the call has to wait here for the end of
 * a pause, or of a MIGRATE of its keys. */
static ALWAYS_INLINE void
identify(struct serve *serve, struct call *call)
{
	call_identify(serve->of.server, call);
	if ((call_is_paused(call, serve_pause_level(serve)) && !pauses_elsewhere(serve, call)) ||
	    (serve_is_ours(serve, call) && call_writes_locked_key(serve->of.server, call)))
		call->route = ROUTE_PAUSED;
	if (__builtin_expect(serve->in_pipelines, false))
		serve_route_in_pipeline(serve, call);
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

/* Replies -BUSY to a command that would have to wait for a long script on another lcore. */
static NOINLINE enum pump
refuse_as_busy(struct serve *serve, struct client *client, const struct call *call,
	       const struct resp_command *command)
{
	if (client->in_group)
		serve_run_group(serve);
	client->taken += command->size;
	add_source(serve, client);
	server_reply_busy(serve->of.server, call, &client->writer);
	return PUMP_FULL;
}

static enum pump
pump_source(struct serve *serve, struct client *client, struct resp_command *command)
{
	struct span source = client_source(client);
	for (;;) {
		if (client->taken == source.len)
			return PUMP_EXHAUSTED;
		if (serve->count == CALL_GROUP_MAX || serve->source_count == CALL_GROUP_MAX)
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
		bool alone = command->argc > 0 && call_stands_alone(call);
		/* Other clients' commands must not wait for the end of a script. */
		bool first = alone && serve->count > 0 &&
			     (call->command->traits & TRAIT_RUNS_SCRIPT) != 0;
		if (alone && (client->in_group || first)) {
			call = run_before(serve, call);
			source = client_source(client);
			if (serve_client_stopped(client))
				return PUMP_EXHAUSTED;
		}
		if (__builtin_expect(serve->in_pipelines, false) && command->argc > 0 &&
		    !serve_pipeline_goes_on(serve, client, call))
			return PUMP_PARKED;
		client->session.bytes_in += command->size;
		if (command->argc > 0 && !serve_runs_here(serve, call)) {
			if (server_refuses_as_busy(serve->of.server, call))
				return refuse_as_busy(serve, client, call, command);
			return serve_park(serve, client, call, command);
		}
		client->taken += command->size;
		add_source(serve, client);
		if (command->argc == 0)
			continue;
		serve->args_used += command->argc;
		add_call(serve, client);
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
	enum resp_status status = resp_parse(&client->parser, &limits,
					     (uint8_t *)(uintptr_t)source.at + client->taken,
					     source.len - client->taken, argv, argc, &command);
	bool done = status == RESP_OK;
	if (done) {
		struct call *call = &serve->calls[serve->count];
		*call = (struct call){
			.session = &client->session, .argv = argv, .argc = command.argc};
		identify(serve, call);
		if (serve_runs_here(serve, call)) {
			client->taken += command.size;
			add_source(serve, client);
			add_call(serve, client);
			serve_run_group(serve);
		} else {
			done = serve_park(serve, client, call, &command) == PUMP_PARKED;
		}
	}
	a->release(a, argv, argc * sizeof(*argv));
	return done;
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
		/* Bytes that came while the client was parked raise no event any more. */
		serve_run_group(serve);
		return true;
	case PUMP_STARVED:
		serve_run_group(serve);
		if (conn_unread(client->conn) == 0)
			return false;
		if (client_collect(client, command.want, config->client_query_buffer_limit))
			return true;
		serve_mark_end(serve, client, CLIENT_END_INPUT);
		return false;
	case PUMP_WIDE:
		if (serve->in_pipelines) {
			serve_put_off(client);
			return false;
		}
		if (run_wide(serve, client, command.argc))
			return client->remote_call == NULL;
		serve_mark_end(serve, client, CLIENT_END_INPUT);
		return false;
	case PUMP_BROKEN:
		serve_run_group(serve); /* earlier commands get replies; one may be QUIT */
		if (serve_client_stopped(client))
			serve_mark_end(serve, client, CLIENT_END_QUIT);
		else
			serve_end_broken(serve, client);
		return false;
	case PUMP_FULL:
		serve_run_group(serve);
		return true;
	case PUMP_PARKED:
		return false;
	}
	return false;
}

/* Runs the client's commands. A parked client goes on when its remote call is back, and one whose
 * replies wait for the stream when they have left. */
void
serve_pump(struct serve *serve, struct client *client)
{
	while (client->remote_call == NULL &&
	       (client->cork == CORK_NONE || !serve_cork_ends_turn(serve, client)) &&
	       !serve_client_stopped(client) && !serve->draining && pump_step(serve, client))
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
	bool put_off = (conn_head(client->conn)->events & CONN_READABLE) != 0;
	if (!client->half_closed || client->cork != CORK_NONE || put_off)
		return;
	if (client->remote_call != NULL)
		serve_leave(serve, client->remote_call);
	else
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
	if (events & CONN_END)
		serve_mark_end(serve, client, CLIENT_END_PEER);
	else
		serve_end_half_closed(serve, client);
}

void
serve_ready(struct serve *serve, uint64_t now_us)
{
	struct conn *conn;
	while ((conn = stack_next_ready(serve->of.stack)) != NULL)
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
	serve->draining = true;
	migrate_stop(serve, now_us);
	TAILQ_FOREACH (session, server_sessions(serve->of.server), link)
		serve_mark_end(serve, client_of_session(session), CLIENT_END_QUIT);
	serve_end_marked(serve, now_us);
}
