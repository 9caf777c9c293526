/* app/db/exec/execute.c - runs an identified call: refusals, the handler, and what follows a
 * write. */
#include <string.h>

#include "app/db/exec/admit/refuse.h"
#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/import_mode.h"
#include "app/db/exec/memory.h"
#include "app/db/exec/own_times.h"
#include "app/db/exec/pubsub/held_messages.h"
#include "app/db/exec/server_internal.h"
#include "app/db/exec/stats/hot_keys.h"
#include "app/db/exec/stats/monitor.h"
#include "app/db/exec/stats/slot_stats.h"
#include "proto/base/compiler.h"

#define SILENT (SESSION_REPLY_OFF | SESSION_REPLY_SKIP | SESSION_REPLY_SKIP_NEXT)
#define UNUSUAL                                                                                    \
	(SILENT | SESSION_TRACKING | SESSION_SUBSCRIBED | SESSION_NO_TOUCH | SESSION_IMPORT_SOURCE)

/* CLIENT REPLY OFF and SKIP: what the command writes goes nowhere. */
static bool
nowhere_room(struct resp_writer *w, size_t)
{
	/* With only unaligned thread-local data, mold 1.10 may link a broken program. */
	static thread_local alignas(64) uint8_t bin[RESP_ROOM_MAX];
	w->at = bin;
	w->end = bin + sizeof(bin);
	return true;
}

const struct resp_sink call_nowhere = {nowhere_room, NULL};

/* text is NULL for an error that was already counted when it happened. */
void
server_count_error(struct server *server, const char *text)
{
	if (text == NULL)
		return;
	size_t len = strcspn(text, " ");
	server->counters.error_replies++;
	for (unsigned i = 0; i < ERROR_CODES_MAX && len < ERROR_CODE_MAX; i++) {
		struct error_stats *e = &server->stats.errors[i];
		if (e->count == 0)
			memcpy(e->code, text, len); /* the rest is zero */
		if (strncmp(e->code, text, len) == 0 && e->code[len] == '\0') {
			e->count++;
			return;
		}
	}
}

void
server_note_failure(struct server *server, const char *command, const char *text)
{
	struct span name = {(const uint8_t *)command, strlen(command)};
	server->stats.commands[command_lookup_original(server, name) - server->commands.rows]
		.failed++;
	server_count_error(server, text);
}

void
server_begin_barrier(struct server *server)
{
	server->acting = true;
	server->group->actor = server;
	keyspace_set_exclusive(server->keys, true);
}

static void
take_ready_keys(struct server *server, struct server *from)
{
	TAILQ_CONCAT(&server->blocked_clients.ready, &from->blocked_clients.ready, ready_link);
}

void
server_end_barrier(struct server *server)
{
	for (unsigned i = 0; i < server->group->count; i++) /* the actor may have used any view */
		if (i != server->number)
			take_ready_keys(server, server->group->servers[i]);
	blocked_clients_serve(server);
	memory_settle(server);
	keyspace_set_exclusive(server->keys, false);
	server->group->actor = NULL;
	server->acting = false;
}

bool
server_wants_barrier(const struct server *server)
{
	return server->scripts_overfull || server->memory.has_unused_database ||
	       pubsub_wants_barrier(server);
}

void
server_act(struct server *server)
{
	if (pubsub_wants_barrier(server))
		pubsub_act(server);
	if (server->scripts_overfull)
		server->commands.scripts.evict(server);
	server->scripts_overfull = false;
	if (server->memory.has_unused_database) {
		keyspace_close_unused(server->keys);
		server_retry_soon(server);
	}
	server->memory.has_unused_database = false;
}

void
server_stop_others(struct server *server)
{
	if (server->acting || server->group->count == 1)
		return;
	server->hooks.lcore.stop_others(server->hooks.lcore.owner);
	pubsub_catch_up(server);
	server->stopped_others = true;
	server_begin_barrier(server);
}

static void
resume_others(struct server *server)
{
	server_end_barrier(server);
	server->stopped_others = false;
	server->hooks.lcore.resume_others(server->hooks.lcore.owner);
}

/* Counts the changes that our commands have made. Expired keys are left out, since their deletion
 * has been fed already. */
static uint64_t
changes_so_far(const struct server *server)
{
	const struct keyspace_counters *c = keyspace_counters(server->keys);
	return c->changes - c->expired - server->ended_hashes;
}

/* Returns changes_so_far() before a write that replicas will get. */
static ALWAYS_INLINE uint64_t
begin_fed_write(struct server *server, const struct call *call)
{
	if (__builtin_expect(server->config.import_mode, false))
		import_delete_expired(server, call);
	return changes_so_far(server);
}

static bool
runs_queue(const struct call *call)
{
	return (call->command->traits & TRAIT_RUNS_QUEUE) != 0;
}

static bool
runs_script(const struct call *call)
{
	return (call->command->traits & TRAIT_RUNS_SCRIPT) != 0;
}

/* MONITOR shows a script in front of what it runs. */
static NOINLINE void
observe_before(struct server *server, const struct call *call, struct resp_writer *w)
{
	if ((server->observers & OBSERVER_MONITOR) && runs_script(call))
		monitor_send(server, call);
	if (server->observers & OBSERVER_SLOTS)
		slot_stats_begin(server, call, w);
	if (server->observers & OBSERVER_HOT_KEYS)
		hot_keys_begin(server, call, w);
}

static NOINLINE void
observe_after(struct server *server, const struct call *call, struct resp_writer *w)
{
	if (server->observers & OBSERVER_SLOTS)
		slot_stats_end(server, call, w);
	if (server->observers & OBSERVER_HOT_KEYS)
		hot_keys_end(server, call, w);
	if ((server->observers & OBSERVER_MONITOR) && !runs_script(call))
		monitor_send(server, call);
}

static ALWAYS_INLINE bool
may_write(const struct call *call)
{
	const struct command *c = call->command;
	if (c->effect != EFFECT_INNER)
		return c->effect != EFFECT_NONE;
	const struct transaction *t = call_transaction(call);
	return t == NULL || t->has_script || (call_flags(call) & COMMAND_WRITE) != 0;
}

/* The reply and the working memory of a write must not fail halfway either (memory.h
 * "Refused whole"). */
static ALWAYS_INLINE void
run_handler(struct server *server, struct call *call, struct resp_writer *w)
{
	if (!may_write(call)) {
		call->command->run(server, call, w);
		return;
	}
	enum overdraw before = allocator_allow(server->allocator, OVERDRAW_ALL);
	size_t used = server->data->used;
	call->command->run(server, call, w);
	allocator_allow(server->allocator, before);
	if (call->command->effect != EFFECT_INNER) /* its commands have come here themselves */
		memory_after_write(server, call, used);
	else
		memory_after_batch(server, used);
}

/* A replica would run all of a command that has exhausted the overdraft here. */
static ALWAYS_INLINE void
feed_outcome(struct server *server, const struct call *call, const char *error)
{
	if (__builtin_expect(error != NULL, false) && strcmp(error, ERROR_OOM) == 0)
		server->feed.failed = true;
	else
		feed_call(server, call);
}

/* A client has written to a writable replica. */
static NOINLINE void
note_own_write(struct server *server, const struct call *call)
{
	if (call_flags(call) & COMMAND_WRITE)
		atomic_store(&server->group->has_own_changes, true);
	own_times_note(server, call);
}

static ALWAYS_INLINE void
run(struct server *server, struct call *call, struct resp_writer *w)
{
	struct session *session = call->session;
	unsigned row = call_row(server, call);
	bool writes = call->command->effect > EFFECT_INNER, feeds = writes && server->feed.on;
	uint64_t before = feeds ? begin_fed_write(server, call) : 0;
	struct timing_start start = timing_begin(server, call, w);
	uint32_t errors = w->errors;
	keyspace_select(server->keys, session->db);
	session->last_command = __builtin_expect(row < server->commands.row_count, true)
					? call->command->name
					: call_row_name(server, row);
	server->feed.by_handler = false;
	bool notifies = __builtin_expect(server->notices.classes != 0, false);
	if (notifies)
		notify_begin(server, call);
	if (__builtin_expect(server->observers != 0, false))
		observe_before(server, call, w);
	run_handler(server, call, w);
	if (feeds && !server->feed.by_handler && before != changes_so_far(server))
		feed_outcome(server, call, w->errors != errors ? w->error : NULL);
	if (writes && __builtin_expect(!server->config.replica_read_only, false) &&
	    node_role(server->group) != ROLE_PRIMARY && (session->flags & SESSION_PRIMARY) == 0)
		note_own_write(server, call);
	if (notifies)
		notify_end(server, call);
	if (__builtin_expect(server->observers != 0, false))
		observe_after(server, call, w);
	/* INFO and RESETSTAT do not count themselves, as in Redis. */
	timing_end(server, call, w, start);
	if (__builtin_expect(w->errors != errors, false))
		server->stats.commands[row].failed++;
}

void
call_run(struct server *server, struct call *call, struct resp_writer *w)
{
	bool tracked = (call->session->flags & SESSION_TRACKING) != 0;
	if (__builtin_expect(tracked, false))
		tracking_before_handler(server, call);
	run(server, call, w);
	if (__builtin_expect(tracked, false))
		tracking_after_handler(server, call);
}

void
server_note_call(struct server *server, const struct call *call, const char *error, uint64_t ticks)
{
	timing_note(server, call, 1, ticks);
	server->stats.commands[call_row(server, call)].failed += error != NULL;
	if (error != NULL)
		server_count_error(server, error);
}

/* A refusal of EXEC itself ends the transaction, and has an error text of its own. */
static NOINLINE bool
refuse_exec(struct server *server, struct call *call, struct resp_writer *w)
{
	uint8_t text[RESP_ROOM_MAX];
	struct resp_writer own = {.at = text, .end = text + sizeof(text), .sink = &call_nowhere};
	enum refusal refusal = call_refuse(server, call, &own);
	if (refusal == REFUSAL_NONE)
		return false;
	struct span bytes = {text, (size_t)(own.at - text)};
	if (refusal == REFUSAL_REDIRECTED || refusal == REFUSAL_SENT_AWAY ||
	    refusal == REFUSAL_NO_SYNC_REPLICAS)
		transaction_redirected(server, call, bytes, own.error, w);
	else
		transaction_aborted(server, call, bytes, w);
	return true;
}

static ALWAYS_INLINE bool
is_refused(struct server *server, struct call *call, struct resp_writer *w)
{
	if (__builtin_expect(call->command != NULL && runs_queue(call), false))
		return refuse_exec(server, call, w);
	if (__builtin_expect(call_refuse(server, call, w) == REFUSAL_NONE, true))
		return false;
	if (call->session->flags & SESSION_MULTI)
		call->session->flags |= SESSION_DIRTY_EXEC;
	return true;
}

/* Returns whether a script is running, in the middle of which this client is served. */
static bool
is_inside_script(const struct server *server)
{
	const struct server *actor = server->group->actor;
	return server->in_script || (actor != NULL && actor->in_script);
}

/* Only CLIENT REPLY does; other subcommands stay silent like any command. */
static bool
ends_silence(const struct call *call)
{
	return (call->command->traits & TRAIT_ENDS_SILENCE) != 0 && span_is(call->argv[1], "reply");
}

static void
run_unusual(struct server *server, struct call *call, struct resp_writer *w)
{
	struct held_messages held;
	bool frozen = server->access.frozen; /* this call may be served in the middle of a script */
	held_messages_begin(server, call->session, &held);
	server->access.frozen = (call->session->flags & SESSION_NO_TOUCH) != 0;
	uint64_t unix_ms = server->unix_ms;
	bool imports = (call->session->flags & SESSION_IMPORT_SOURCE) && server_imports(server);
	if (imports)
		server->unix_ms = 0;
	call_run(server, call, w);
	if (imports)
		server->unix_ms = unix_ms;
	server->access.frozen = frozen;
	held_messages_end(server, &held);
}

/* usual is a constant, and says that the session has no flag of UNUSUAL. */
static ALWAYS_INLINE void
execute(struct server *server, struct call *call, struct resp_writer *w, bool usual)
{
	struct session *session = call->session;
	session->commands++;
	session->active_ms = server->now_us / 1000;
	w->protocol = session->protocol;
	bool silent = !usual && (session->flags & SILENT) != 0;
	bool tracked = !usual && (session->flags & SESSION_TRACKING) != 0;
	struct resp_writer bin, *to = w;
	if (silent) {
		session->flags &= ~(uint32_t)SESSION_REPLY_SKIP_NEXT;
		session->flags |= session->flags & SESSION_REPLY_OFF ? 0 : SESSION_REPLY_SKIP;
		bin = (struct resp_writer){.sink = &call_nowhere, .protocol = session->protocol};
		to = &bin;
	}
	uint32_t errors = to->errors;
	if (is_refused(server, call, to)) {
		if (call->command != NULL)
			server->stats.commands[call_row(server, call)].rejected++;
	} else if (__builtin_expect(call->queues, false)) {
		transaction_queue(server, call, to);
	} else if (usual) {
		run(server, call, to);
	} else {
		if (tracked)
			tracking_before_command(server, call);
		if (silent && (ends_silence(call) || command_replies_by_push(call->command)))
			to = w;
		errors = to->errors;
		run_unusual(server, call, to);
	}
	if (__builtin_expect(to->errors != errors, false))
		server_count_error(server, to->error);
	if (tracked)
		tracking_after_command(server, call);
	if (silent)
		session->flags &= ~(uint32_t)SESSION_REPLY_SKIP;
	if ((session->flags & SESSION_MULTI) == 0 &&
	    (call->command == NULL || (call->command->traits & TRAIT_KEEPS_ASKING) == 0))
		session->flags &= ~(uint32_t)SESSION_ASKING; /* of one command, or transaction */
	if (__builtin_expect(server->stopped_others || !TAILQ_EMPTY(&server->blocked_clients.ready),
			     false) &&
	    !is_inside_script(server)) {
		if (server->stopped_others)
			resume_others(server);
		else if (!call->mid_transaction)
			blocked_clients_serve(server);
	}
}

static NOINLINE void
execute_unusual(struct server *server, struct call *call, struct resp_writer *w)
{
	pubsub_complete(server, call->session);
	execute(server, call, w, false);
}

void
call_execute(struct server *server, struct call *call, struct resp_writer *w)
{
	if (__builtin_expect((call->session->flags & UNUSUAL) != 0, false))
		execute_unusual(server, call, w);
	else
		execute(server, call, w, true);
}
