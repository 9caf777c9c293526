/* app/db/exec/clients/transaction.c - a queue of copies, and handlers that run it.
 *
 * Arguments are copied when they are queued, because the bytes they arrived in are given back after
 * each turn; the copies lie behind the call, in one piece of memory.
 */
#include "app/db/exec/clients/transaction.h"

#include <string.h>

#include "app/db/exec/admit/access.h"
#include "app/db/exec/admit/refuse.h"
#include "app/db/exec/clients/watch.h"
#include "app/db/exec/memory.h"
#include "app/db/exec/pubsub/held_messages.h"
#include "app/db/exec/server_internal.h"
#include "app/db/exec/table/command_list.h"
#include "app/db/exec/table/subcommand.h"
#include "app/db/exec/tracking/tracking.h"
#include "app/db/script/script_cache.h"
#include "app/db/store/slot_table.h"

/* ---- what it needs ---- */

/* Returns whether -ASK or -TRYAGAIN depend on which of the call's keys are present. */
static bool
slot_is_open(const struct server *server, const struct call *call)
{
	const struct slot_table *slots = server->group->slots;
	if (slots == NULL || call->key.at == NULL)
		return false;
	uint32_t word = slot_table_get(slots, call->key.slot);
	enum slot_state state = slot_word_state(word);
	return state == SLOT_MIGRATING || state == SLOT_IMPORTING || slot_word_goes_to(word) != 0;
}

/* The control lcore cannot check rights, so a transaction that has lost one is discarded. */
static void
check_for_control(const struct server *server, struct session *session)
{
	for (const struct queued_call *q = session->transaction->first; q != NULL; q = q->next) {
		struct call queued = q->call;
		queued.session = session;
		if (!access_allows(server, &queued))
			session->flags |= SESSION_DIRTY_EXEC;
	}
}

static void
route_exec(const struct server *server, struct call *call, const struct transaction *t)
{
	if (t->for_control && (call->session->flags & SESSION_MULTI))
		check_for_control(server, call->session);
	if (t->for_control && (call->session->flags & SESSION_DIRTY_EXEC) == 0) {
		call->route = ROUTE_CONTROL;
		return;
	}
	if (t->key.at != NULL)
		call->key = t->key;
	call->locks = LOCKS_TRANSACTION;
	call->route = t->needs_barrier ? ROUTE_BARRIER : ROUTE_HERE;
}

void
transaction_choose_route(const struct server *server, struct call *call)
{
	const struct session *s = call->session;
	const struct command *c = call->command;
	if ((s->flags & SESSION_MULTI) && (c->traits & TRAIT_AT_ONCE) == 0) {
		call->queues = true;
		call->route = ROUTE_HERE;
		call->locks &= slot_is_open(server, call) ? LOCKS_SLOT : 0;
	} else if ((c->traits & TRAIT_RUNS_QUEUE) && s->transaction != NULL) {
		route_exec(server, call, s->transaction);
	} else if ((c->traits & TRAIT_RESETS) && server->group->count > 1 &&
		   (s->listener != NULL || s->tracker != NULL)) {
		call->route = ROUTE_BARRIER; /* patterns and tracking change only in a barrier */
	}
}

const struct transaction *
call_transaction(const struct call *call)
{
	return (call->command->traits & TRAIT_RUNS_QUEUE) && (call->session->flags & SESSION_MULTI)
		       ? call->session->transaction
		       : NULL;
}

static unsigned
exec_flags(const struct call *call)
{
	const unsigned when = COMMAND_LOADING | COMMAND_STALE;
	const unsigned adds = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_MAY_REPLICATE;
	unsigned flags = call->command->flags;
	const struct transaction *t = call_transaction(call);
	if (t == NULL)
		return flags;
	flags = (flags & ~when) | (flags & when & t->in_common) | (t->flags & adds);
	return t->flags & COMMAND_WRITE ? flags : flags | COMMAND_READONLY;
}

/* A script without "#!lua" line may write, but only what it writes is refused: it runs wherever one
 * may read. */
static unsigned
script_call_flags(const struct call *call)
{
	unsigned flags = call->command->flags & ~(unsigned)COMMAND_STALE, says = call->script_flags;
	if (says & SCRIPT_UNFLAGGED)
		return flags | COMMAND_READONLY;
	flags &= ~(unsigned)COMMAND_MAY_REPLICATE;
	flags |= says & SCRIPT_NO_WRITES ? COMMAND_READONLY : COMMAND_WRITE;
	if (!(says & (SCRIPT_ALLOW_OOM | SCRIPT_NO_WRITES)))
		flags |= COMMAND_DENYOOM;
	return says & SCRIPT_ALLOW_STALE ? flags | COMMAND_STALE : flags;
}

unsigned
call_flags_by_words(const struct call *call)
{
	const struct command *c = call->command;
	if (c->traits & TRAIT_RUNS_QUEUE)
		return exec_flags(call);
	if (c->traits & TRAIT_RUNS_SCRIPT)
		return script_call_flags(call);
	const struct subcommand *sub = call_subcommand(call);
	/* As in Redis, an unknown subcommand gets its own error in any state of the data. */
	return c->flags | (sub != NULL ? sub->flags : COMMAND_LOADING | COMMAND_STALE);
}

/* ---- the queue ---- */

static void
free_queue(struct transaction *t)
{
	struct allocator *a = t->home->allocator;
	while (t->first != NULL) {
		struct queued_call *q = t->first;
		t->first = q->next;
		a->release(a, q, q->size);
	}
	*t = (struct transaction){.home = t->home, .in_common = UINT32_MAX};
}

void
transaction_settle(struct session *session)
{
	if (session->transaction != NULL && (session->flags & SESSION_MULTI) == 0)
		free_queue(session->transaction);
}

static void
drop_watches(struct server *server, struct session *session)
{
	server->stats.gauges.watchers -= session->watches != NULL;
	watches_release(server, session->watches);
	session->watches = NULL;
	session->watched_bytes = 0;
}

void
transaction_close(struct server *server, struct session *session)
{
	struct allocator *a = server->allocator;
	if (session->transaction != NULL) {
		free_queue(session->transaction);
		a->release(a, session->transaction, sizeof(*session->transaction));
		session->transaction = NULL;
	}
	drop_watches(server, session);
}

void
transaction_end(struct server *server, struct session *session)
{
	session->flags &= ~(uint32_t)(SESSION_MULTI | SESSION_DIRTY_EXEC);
	drop_watches(server, session);
	/* The queue is its home lcore's memory: the control lcore only reads it. */
	if (session->transaction != NULL && session->transaction->home == server)
		free_queue(session->transaction);
}

/* A copy of the call and all it points to. NULL: no memory. */
static struct queued_call *
copy_call(struct allocator *a, const struct call *call)
{
	size_t size = sizeof(struct queued_call) + call->argc * sizeof(struct span);
	for (uint32_t i = 0; i < call->argc; i++)
		size += call->argv[i].len;
	struct queued_call *q = a->alloc(a, size);
	if (q == NULL)
		return NULL;
	struct span *argv = (struct span *)(q + 1);
	uint8_t *at = (uint8_t *)(argv + call->argc);
	for (uint32_t i = 0; i < call->argc; i++) {
		size_t len = call->argv[i].len;
		argv[i] = (struct span){at, len};
		if (len > 0)
			memcpy(at, call->argv[i].at, len);
		at += len;
	}
	*q = (struct queued_call){
		.call = {.session = call->session, .argv = argv, .argc = call->argc}, .size = size};
	return q;
}

/* Any other command counts as one that uses keys. */
static enum cluster_need
need_of(const struct server *server, const struct call *call)
{
	return server->group->slots != NULL && call->command->scope == SCOPE_CLUSTER
		       ? server->commands.cluster_need(server, call)
		       : CLUSTER_USES_KEYS;
}

/* The route that each call would have alone decides where the transaction runs. */
static void
add_call(struct server *server, struct transaction *t, struct queued_call *q)
{
	const struct call *call = &q->call;
	if (t->last != NULL)
		t->last->next = q;
	else
		t->first = q;
	t->last = q;
	t->count++;
	t->bytes += q->size;
	t->flags |= call_flags(call);
	t->in_common &= call_flags(call);
	t->needs_barrier |= call->route == ROUTE_BARRIER || call->route == ROUTE_REWRITE;
	t->for_control |= need_of(server, call) == CLUSTER_CHANGES_VIEW;
	t->for_data |= need_of(server, call) == CLUSTER_USES_KEYS;
	t->has_script |= (call->command->traits & TRAIT_RUNS_SCRIPT) != 0;
	if (t->key.at == NULL)
		t->key = call->key;
	if (call->key.at == NULL)
		t->db = call_named_database(server, call, t->db);
}

/* Returns whether the call cannot be part of this transaction (rule "Cluster transactions"). */
static bool
is_refused_in_queue(const struct server *server, const struct transaction *t,
		    const struct call *call)
{
	enum cluster_need need = need_of(server, call);
	if (need == CLUSTER_CHANGES_VIEW)
		return t->for_data || call->session->watches != NULL;
	return need == CLUSTER_USES_KEYS && t->for_control;
}

/* The queue counts towards client-query-buffer-limit. */
static void
check_size(struct server *server, struct session *session)
{
	client_memory_note_part(session, session->transaction->bytes);
	if (session->transaction->bytes + session->input_buffered <=
	    server->config.client_query_buffer_limit)
		return;
	session->flags |= SESSION_CLOSE_NOW;
	server->wants |= SERVER_WANT_SWEEP;
}

void
transaction_queue(struct server *server, struct call *call, struct resp_writer *w)
{
	struct session *s = call->session;
	struct transaction *t = s->transaction;
	uint32_t errors = w->errors;
	if (call->command->traits & TRAIT_CHECKS_WORDS)
		call->command->run(server, call, w); /* a call that queues is only looked at */
	if (w->errors != errors) {
		s->flags |= SESSION_DIRTY_EXEC;
		return;
	}
	/* It will never run, so EXEC has nothing to judge. */
	if ((s->flags & SESSION_DIRTY_EXEC) || t->is_stale) {
		resp_simple(w, "QUEUED");
		return;
	}
	struct queued_call *q = copy_call(t->home->allocator, call);
	if (q == NULL) {
		s->flags |= SESSION_DIRTY_EXEC;
		reply_out_of_memory(w);
		return;
	}
	call_identify_alone(server, &q->call);
	if (is_refused_in_queue(server, t, &q->call)) {
		resp_error(w, "ERR A transaction that changes the cluster configuration can only "
			      "have CLUSTER commands, and no WATCH");
		s->flags |= SESSION_DIRTY_EXEC;
		t->home->allocator->release(t->home->allocator, q, q->size);
		return;
	}
	add_call(server, t, q);
	s->last_command = call_name(call);
	check_size(server, s);
	resp_simple(w, "QUEUED");
}

void
transaction_redirected(struct server *server, struct call *call, struct span error,
		       const char *code, struct resp_writer *w)
{
	transaction_end(server, call->session);
	resp_raw(w, error);
	w->errors++;
	w->error = code;
}

void
transaction_aborted(struct server *server, struct call *call, struct span error,
		    struct resp_writer *w)
{
	static const char err[] = "-ERR "; /* which is left out */
	size_t skip = error.len > 5 && memcmp(error.at, err, 5) == 0 ? 5 : 1;
	transaction_end(server, call->session);
	resp_errorf(w, "EXECABORT Transaction discarded because of: %.*s",
		    (int)(error.len - skip - 2), (const char *)error.at + skip);
}

/* ---- handlers ---- */

static void
cmd_multi(struct server *server, struct call *call, struct resp_writer *w)
{
	struct session *s = call->session;
	struct allocator *a = server->allocator;
	if (s->flags & SESSION_MULTI) {
		resp_error(w, "ERR MULTI calls can not be nested");
		return;
	}
	if (s->transaction == NULL) {
		s->transaction = a->alloc(a, sizeof(*s->transaction));
		if (s->transaction == NULL) {
			reply_out_of_memory(w);
			return;
		}
		*s->transaction = (struct transaction){.home = server, .in_common = UINT32_MAX};
	}
	s->transaction->db = s->db;
	s->transaction->is_stale = watches_are_dirty(s->watches);
	s->flags |= SESSION_MULTI;
	resp_simple(w, "OK");
}

static void
cmd_discard(struct server *server, struct call *call, struct resp_writer *w)
{
	if ((call->session->flags & SESSION_MULTI) == 0) {
		resp_error(w, "ERR DISCARD without MULTI");
		return;
	}
	transaction_end(server, call->session);
	resp_simple(w, "OK");
}

static void
cmd_watch(struct server *server, struct call *call, struct resp_writer *w)
{
	struct session *s = call->session;
	if (s->flags & SESSION_MULTI) {
		resp_error(w, "ERR WATCH inside MULTI is not allowed");
		return;
	}
	for (uint32_t i = 1; i < call->argc; i++) {
		struct key key;
		keyspace_key(server->keys, call->argv[i], &key);
		const struct watch *before = s->watches;
		if (!watch_add(server, &s->watches, &key)) {
			reply_out_of_memory(w);
			return;
		}
		server->stats.gauges.watchers += before == NULL;
		s->watched_bytes += s->watches != before ? sizeof(struct watch) + key.len : 0;
		client_memory_note_part(s, s->watched_bytes);
	}
	resp_simple(w, "OK");
}

static void
cmd_unwatch(struct server *server, struct call *call, struct resp_writer *w)
{
	drop_watches(server, call->session);
	resp_simple(w, "OK");
}

static void
run_queue(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct transaction *t = call->session->transaction;
	uint32_t errors = w->errors;
	struct feed_mark mark = feed_begin(server);
	resp_array(w, t->count);
	call_end_group(server); /* EXEC's own: they are another one */
	/* Every call runs (rule "Isolation"), even if the reply finds no room and the client will
	 * be closed. */
	for (struct queued_call *q = t->first; q != NULL; q = q->next) {
		keyspace_interleave(server->keys, BEFORE_INNER_CALL);
		q->call.session = call->session;
		q->call.grouped = true;
		q->call.conditions = call->conditions;
		call->session->transaction->db = call->session->db;
		uint32_t before = w->errors;
		if (!refuse_in_transaction(server, &q->call, w))
			call_run(server, &q->call, w);
		if (w->errors != before)
			server_count_error(server, w->error);
		if (w->failed && group_has(server->group, STOP_MUST_EXIT)) { /* it ended halfway */
			feed_drop(server, mark);
			break;
		}
	}
	call_end_group(server);
	feed_end(server, mark);
	call->session->last_command = call->command->name;
	w->errors = errors; /* they were counted where they happened: EXEC has not failed */
}

static void
cmd_exec(struct server *server, struct call *call, struct resp_writer *w)
{
	struct session *s = call->session;
	if ((s->flags & SESSION_MULTI) == 0) {
		resp_error(w, "ERR EXEC without MULTI");
		return;
	}
	/* Scripts get their room now, because eviction between two commands would break its
	 * isolation. A transaction with DENYOOM has got it already. */
	if (s->transaction->has_script && !(s->flags & SESSION_DIRTY_EXEC) &&
	    !(call_flags(call) & COMMAND_DENYOOM))
		s->transaction->out_of_memory = !memory_make_room(server, call);
	if (s->flags & SESSION_DIRTY_EXEC) {
		resp_error(w, "EXECABORT Transaction discarded because of previous errors.");
	} else if (!watches_are_clean(server, s->watches)) {
		resp_null_array(w);
	} else {
		struct held_messages held; /* one of the commands may subscribe */
		drop_watches(server, s);
		tracking_mail_broadcasts(server);
		held_messages_begin(server, s, &held);
		run_queue(server, call, w);
		held_messages_end(server, &held);
	}
	transaction_end(server, s);
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"discard", cmd_discard, 1, NOSCRIPT | LOADING | STALE | FAST | ALLOW_BUSY, SCOPE_CONN,
	 .traits = TRAIT_STANDS_ALONE | TRAIT_AT_ONCE,
	 ABOUT("2.0.0", "transactions", "@fast @transaction", "Cancels a transaction")},
	{"exec", cmd_exec, 1, NOSCRIPT | LOADING | STALE | SKIP_SLOWLOG, SCOPE_CONN, FEED(INNER),
	 .traits = TRAIT_STANDS_ALONE | TRAIT_RUNS_QUEUE | TRAIT_AT_ONCE,
	 ABOUT("1.2.0", "transactions", "@slow @transaction",
	       "Runs the queued commands of a transaction")},
	{"multi", cmd_multi, 1, NOSCRIPT | LOADING | STALE | FAST | ALLOW_BUSY, SCOPE_CONN,
	 .traits = TRAIT_STANDS_ALONE | TRAIT_AT_ONCE,
	 ABOUT("1.2.0", "transactions", "@fast @transaction",
	       "Begins a transaction: commands are queued")},
	{"unwatch", cmd_unwatch, 1, NOSCRIPT | LOADING | STALE | FAST | ALLOW_BUSY, SCOPE_CONN,
	 .traits = TRAIT_STANDS_ALONE,
	 ABOUT("2.2.0", "transactions", "@fast @transaction", "Stops watching all keys")},
	{"watch", cmd_watch, -2, NOSCRIPT | LOADING | STALE | FAST | ALLOW_BUSY, SCOPE_SLOT,
	 KEYS(RO), .traits = TRAIT_AT_ONCE, SYNTAX("key..."),
	 ABOUT("2.2.0", "transactions", "@fast @transaction",
	       "Makes EXEC fail if the keys change")},
};
/* clang-format on */

const struct command_list transaction_commands = COMMAND_LIST(rows);
