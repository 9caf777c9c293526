/* app/db/exec/replay/applier.c - parses a burst of commands ahead, and runs it in groups whose keys
 * are prefetched together. */
#include "app/db/exec/replay/applier.h"

#include <stdio.h>
#include <string.h>

#include "app/db/exec/clients/blocked_client.h"
#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/handler.h"
#include "app/db/exec/locks.h"
#include "app/db/exec/memory.h"
#include "app/db/exec/replay/plan.h"
#include "app/db/exec/table/command_keys.h"
#include "app/db/exec/table/unsupported.h"
#include "app/db/exec/text.h"
#include "proto/base/elapsed.h"
#include "proto/base/number.h"

#define PARSED_AT_ONCE (2 * CALL_GROUP_MAX) /* calls, unless a transaction has more */
/* A command that has not got its slots by then runs inside a barrier. */
#define BUSY_US        100000u
#define KEY_SHOWN_SIZE 112u

void
applier_begin(struct applier *a, const struct applier_rules *rules, void *owner, int64_t *db)
{
	memset(a, 0, offsetof(struct applier, calls));
	a->rules = rules;
	a->owner = owner;
	a->db = db;
	a->session.flags = SESSION_PRIMARY | SESSION_AUTHENTICATED;
	a->session.protocol = 2;
}

void
applier_use_plan(struct applier *a, struct replay_plan *plan)
{
	a->plan = plan;
	plan_drop(plan, plan->count);
}

/* ---- parsing ---- */

static enum verdict
identify(struct applier *a, const struct reader *r, const struct reader_command *command,
	 struct call *call)
{
	/* A file's blocked clients are served only when all files have been loaded. */
	*call = (struct call){.session = &a->session,
			      .argv = command->argv,
			      .argc = command->argc,
			      .grouped = true,
			      .mid_transaction = r->whole > 0 || r->source == REPLAY_FILE};
	if (call->argc == 0)
		return VERDICT_SKIP;
	call_identify(r->server, call);
	bool selects = call->key.at == NULL && call->argc == 2 && call_is(call, "select");
	return selects ? VERDICT_SELECT : a->rules->judge(a->owner, call);
}

/* Returns false if the next command must not be parsed before this one has run. */
static bool
add(struct applier *a, const struct reader *r, const struct reader_command *command)
{
	struct call *call = &a->calls[a->count];
	enum verdict verdict = identify(a, r, command, call);
	a->places[a->count++] =
		(struct burst_place){command->size, verdict, r->whole > 0, command->was_wrapped};
	a->args_used += call->argv == a->args + a->args_used ? call->argc : 0;
	return verdict == VERDICT_RUN ? !call_stands_alone(call) : verdict != VERDICT_STOP;
}

/* Parses until there are so many calls, and on to the end of a transaction. */
static void
parse_calls(struct applier *a, struct reader *r, uint32_t most)
{
	struct reader_command command;
	if (!applier_waits(a))
		a->next = a->count = a->args_used = 0;
	do {
		a->end = reader_next(r, a->args + a->args_used, BURST_ARGS_MAX - a->args_used,
				     &command);
		if (a->end == REPLAY_MORE && (!add(a, r, &command) || a->count == BURST_CALLS_MAX ||
					      (a->count >= most && r->whole == 0)))
			a->end = REPLAY_FULL;
	} while (a->end == REPLAY_MORE);
}

void
applier_parse(struct applier *a, struct reader *r)
{
	if (a->end >= REPLAY_FAILED || (a->end == REPLAY_FULL && applier_waits(a)))
		return;
	if (a->plan == NULL || !plan_is_due(a->plan, r)) {
		parse_calls(a, r, PARSED_AT_ONCE);
		return;
	}
	plan_extend(a->plan, r);
	if (a->plan->count > 0) {
		a->end = a->plan->is_closed ? REPLAY_FULL : REPLAY_MORE;
		return;
	}
	plan_drop(a->plan, 0);
	parse_calls(a, r, 1); /* the commands behind it may join again */
}

/* ---- one call ---- */

static bool
lacks_database(const struct applier *a, struct server *server)
{
	return (uint64_t)*a->db >= keyspace_databases(server_keys(server));
}

/* The session of a primary is never refused for lack of memory, so another one asks. */
static bool
has_room(struct server *server, const struct call *call)
{
	static const struct session ordinary;
	struct call probe = *call;
	probe.session = (struct session *)(uintptr_t)&ordinary;
	keyspace_select(server_keys(server), call->session->db);
	return !(call_flags(call) & COMMAND_DENYOOM) || memory_make_room(server, &probe);
}

static void
execute(struct applier *a, const struct reader *r, struct call *call, struct resp_writer *w)
{
	const struct command *c = call->command;
	bool is_script = c != NULL && (c->traits & TRAIT_RUNS_SCRIPT);
	if (!lacks_database(a, r->server)) {
		a->session.db = (uint16_t)*a->db;
	} else if (call_is(call, "flushdb")) {
		return;
	} else if (is_script ||
		   (c != NULL && call->key.at != NULL && !(c->flags & COMMAND_PUBSUB))) {
		resp_errorf(w, APPLIER_ERROR_DATABASE, (long long)*a->db);
		return;
	}
	if (r->source == REPLAY_MIGRATION && !has_room(r->server, call))
		resp_error(w, ERROR_OOM);
	else
		call_execute(r->server, call, w);
	if (is_script) /* it has set the clock */
		server_set_expiry_clock(r->server, 0);
}

static void
select_database(struct applier *a, const struct reader *r, struct span number,
		struct resp_writer *w)
{
	if (!number_parse(number.at, number.len, a->db))
		resp_error(w, ERROR_NOT_INTEGER);
	else if (r->source == REPLAY_MIGRATION && lacks_database(a, r->server))
		resp_errorf(w, APPLIER_ERROR_DATABASE, (long long)*a->db);
}

/* Copies the first line of a text for the log, cut to fit. */
static void
keep_line(char to[APPLIER_TEXT_MAX], struct span text)
{
	size_t len = 0;
	for (; len < text.len && len + 1 < APPLIER_TEXT_MAX && text.at[len] != '\r'; len++)
		to[len] = (char)(text.at[len] >= ' ' && text.at[len] <= '~' ? text.at[len] : '?');
	to[len] = '\0';
}

/* Returns the index of the first key of a call that may be unknown or malformed, or 0. */
static uint32_t
first_key_at(const struct call *call)
{
	const struct command *c = call->command;
	struct call_keys k;
	if (c != nullptr && call->key.at != nullptr && command_keys(c, call->argv, call->argc, &k))
		return command_only_names_slot(c) ? 0 : k.first;
	const struct unsupported_feature *feature = unsupported_feature_of(call->argv[0]);
	uint32_t at = c != nullptr         ? (uint32_t)c->first_key
		      : feature != nullptr ? feature->key_at
					   : 0;
	return at < call->argc ? at : 0;
}

static void
add_key(struct applier *a, const struct call *call)
{
	char key[KEY_SHOWN_SIZE];
	uint32_t at = first_key_at(call);
	size_t len = strlen(a->error);
	if (at == 0)
		return;
	text_quote(call->argv[at], key, sizeof(key));
	snprintf(a->error + len, sizeof(a->error) - len, " (key %s in database %lld)", key,
		 (long long)*a->db);
}

/* If a part of the reply came before the error, only the error's format is known. */
bool
applier_forgives(struct applier *a, const struct call *call, const uint8_t *reply,
		 const char *error)
{
	keep_line(a->error, reply[0] == '-' ? (struct span){reply + 1, APPLIER_TEXT_MAX - 1}
					    : span_of(error));
	keep_line(a->name, call->argv[0]);
	add_key(a, call);
	a->last = call;
	return a->rules->forgive != NULL && a->rules->forgive(a->owner, call, error);
}

static enum replay_status
run_next(struct applier *a, const struct reader *r)
{
	struct call *call = &a->calls[a->next];
	uint8_t reply[RESP_ROOM_MAX];
	struct resp_writer w = {
		.at = reply, .end = reply + sizeof(reply), .sink = &call_nowhere, .protocol = 2};
	reply[0] = '\0';
	switch (a->places[a->next].verdict) {
	case VERDICT_RUN:
		if (call->mid_transaction && a->rules->note_part != NULL)
			a->rules->note_part(a->owner,
					    a->places[a->next].was_wrapped ? NULL : call->command,
					    r->offset);
		execute(a, r, call, &w);
		break;
	case VERDICT_SKIP:
		break;
	case VERDICT_REFUSE:
		resp_error(&w, "ERR the command or its keys are not allowed here");
		break;
	case VERDICT_TAKE:
	case VERDICT_TAKE_ALONE:
		a->rules->take(a->owner, call, &w);
		break;
	case VERDICT_STOP:
		a->last = call;
		return REPLAY_STOPPED;
	case VERDICT_SELECT:
		select_database(a, r, call->argv[1], &w);
		break;
	}
	return w.errors == 0 || applier_forgives(a, call, reply, w.error) ? REPLAY_MORE
									  : REPLAY_FAILED;
}

/* ---- locks ---- */

static bool
needs_barrier(const struct call *call, enum verdict verdict)
{
	if (verdict != VERDICT_RUN)
		return verdict == VERDICT_TAKE_ALONE;
	return (call->route != ROUTE_HERE && call->route != ROUTE_BLOCKING) ||
	       call_stands_alone(call);
}

static bool
lock_part(struct applier *a, struct server *server, const struct call *call, enum verdict verdict)
{
	a->needs_barrier = needs_barrier(call, verdict);
	return !a->needs_barrier && (verdict != VERDICT_RUN || call_lock_also(server, call));
}

/* Locks the part of a transaction that lies behind the burst. */
static bool
lock_unparsed(struct applier *a, const struct reader *r)
{
	struct buffer args = {0};
	struct reader_command command;
	struct call call;
	bool locked = true;
	for (size_t at = 0; locked && at < r->whole; at += command.size) {
		a->needs_barrier = !reader_peek(r, at, &args, &command);
		locked = !a->needs_barrier &&
			 lock_part(a, r->server, &call, identify(a, r, &command, &call));
	}
	buffer_free(&args, server_buffer_allocator(r->server));
	return locked;
}

/* Locks the slots of the transaction that begins with the next call. */
static bool
lock_transaction(struct applier *a, const struct reader *r)
{
	server_unlock(r->server);
	for (uint32_t i = a->next; i < a->count; i++) {
		if (!lock_part(a, r->server, &a->calls[i], a->places[i].verdict))
			return false;
		if (!a->places[i].open)
			return true;
	}
	return lock_unparsed(a, r);
}

/* Marks the busy slot as wanted, so that readers leave it to us. */
static void
await_slot(struct applier *a, struct server *server)
{
	if (a->busy_since_us == 0)
		a->busy_since_us = server_now_us(server);
	a->needs_barrier = elapsed(a->busy_since_us, server_now_us(server)) >= BUSY_US;
	if (a->needs_barrier)
		keyspace_unwant(server_keys(server), server_busy_slot(server));
	else
		keyspace_may_lock(server_keys(server), server_busy_slot(server), true);
}

/* Locks the slots of the next call or transaction. Returns false if it has to wait. */
static bool
lock_next(struct applier *a, const struct reader *r)
{
	const struct call *call = &a->calls[a->next];
	enum verdict verdict = a->places[a->next].verdict;
	bool locked;
	if (a->places[a->next].open) {
		locked = lock_transaction(a, r);
	} else {
		a->needs_barrier = needs_barrier(call, verdict);
		locked = !a->needs_barrier &&
			 (verdict != VERDICT_RUN || !keyspace_needs_locks(server_keys(r->server)) ||
			  call_lock(r->server, call, true));
	}
	if (!locked && !a->needs_barrier)
		await_slot(a, r->server);
	return locked;
}

/* ---- a turn ---- */

static bool
owner_is_busy(const struct applier *a)
{
	return a->places[a->next].verdict == VERDICT_TAKE_ALONE && !a->in_transaction &&
	       a->rules->is_busy != NULL && a->rules->is_busy(a->owner);
}

/* A command that may take long ends the group if it has ended after until_ticks. */
static enum replay_status
run_group(struct applier *a, struct reader *r, uint64_t until_ticks)
{
	uint32_t left = a->count - a->next;
	uint32_t end = a->next + (left < CALL_GROUP_MAX ? left : CALL_GROUP_MAX);
	bool locks = r->source != REPLAY_FILE && !server_is_actor(r->server);
	enum replay_status status = REPLAY_MORE;
	call_prefetch(r->server, a->calls + a->next, end - a->next);
	while (a->next < end && status == REPLAY_MORE) {
		if (owner_is_busy(a))
			status = REPLAY_BUSY;
		else if (locks && !a->in_transaction && !lock_next(a, r))
			status = a->needs_barrier ? REPLAY_BARRIER : REPLAY_BUSY;
		else
			status = run_next(a, r);
		if (status != REPLAY_MORE && status != REPLAY_STOPPED)
			break;
		a->busy_since_us = 0;
		a->in_transaction = a->places[a->next].open;
		const struct command *c = a->calls[a->next].command;
		reader_use(r, a->places[a->next++].size);
		if (r->source != REPLAY_FILE && !a->in_transaction && c != NULL &&
		    !command_is_short(c) && server_ticks(r->server) > until_ticks)
			break;
	}
	call_end_group(r->server);
	return status;
}

/* Offers the planned commands to the owner, and parses those that it leaves to us. */
static bool
delegates(struct applier *a, struct reader *r)
{
	if (applier_waits(a) || a->plan == NULL || a->plan->count == 0)
		return false;
	uint32_t count = a->rules->delegate(a->owner);
	if (count == 0) {
		a->end = REPLAY_MORE;
		return true;
	}
	parse_calls(a, r, count);
	plan_drop(a->plan, a->count == count && r->whole == 0 ? count : a->plan->count);
	return false;
}

enum replay_status
applier_run(struct applier *a, struct reader *r, uint64_t budget_ticks)
{
	struct server *server = r->server;
	uint64_t until = server_ticks(server) + budget_ticks;
	uint64_t unix_ms = server_unix_ms(server);
	enum replay_status status = REPLAY_MORE;
	a->needs_barrier = false;
	server_set_expiry_clock(server, 0);
	do {
		if (!applier_waits(a))
			applier_parse(a, r);
		if (delegates(a, r))
			break;
		status = applier_waits(a) ? run_group(a, r, until) : a->end;
		if (status == REPLAY_MORE && !applier_waits(a) && a->end != REPLAY_FULL)
			status = a->end;
	} while (status == REPLAY_MORE && (a->in_transaction || server_ticks(server) <= until));
	server_unlock(server);
	server_set_expiry_clock(server, unix_ms);
	return status;
}
