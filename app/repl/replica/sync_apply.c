/* app/repl/replica/sync_apply.c - applies our primary's commands on data lcore 1, under the locks
 * of their slots, while the other lcores serve readers. A transaction's slots are locked
 * together. */
#include "app/repl/replica/sync_state.h"

#include <stdio.h>
#include <string.h>

#include "app/server/blocked_client.h"
#include "app/server/handler.h"
#include "app/server/locks.h"
#include "proto/base/number.h"

#define APPLY_US  40 /* a turn begins no more commands after this time */
#define TRIES_MAX 3u /* a command whose slot was busy so often runs inside a barrier */

/* Returns the error of a command that failed, without its end of line. If a part of the reply came
 * before the error, only the error's format string is known. */
static struct span
error_text(const struct resp_writer *w, const uint8_t reply[RESP_ROOM_MAX])
{
	const uint8_t *end = reply[0] == '-' ? memchr(reply, '\r', RESP_ROOM_MAX) : NULL;
	if (end != NULL)
		return (struct span){reply + 1, (size_t)(end - reply) - 1};
	return (struct span){(const uint8_t *)w->error, strlen(w->error)};
}

/* As in Redis, a writable replica may differ from its primary on purpose. */
static bool
panics(const struct config *config)
{
	return config->replica_read_only &&
	       strcmp(config->propagation_error_behavior, "ignore") != 0;
}

/* Records a failed command for INFO, and returns why the link ends, if it does. Our keys could
 * differ from the primary's from then on, so the next sync is a full one. Until then this node has
 * the data as of the command before. */
static enum sync_end
note_failure(struct repl_lcore *l, const struct call *call, enum stream_refusal refusal,
	     struct span error)
{
	server_counters(l->server)->unexpected_errors++;
	stream_failure_note(&l->node->stream_failure, call->argv[0], error);
	if (panics(server_config(l->server)))
		atomic_store(&l->node->panics, true);
	l->wakes_control = true;
	if (refusal == STREAM_PASSED)
		return SYNC_END_NONE;
	l->node->backlog = false;
	aof_break(l->node->persist, 0); /* the stream may end inside a transaction */
	return stream_refusal_reason(refusal);
}

/* ---- one call ---- */

static enum sync_end
run(struct repl_lcore *l, struct call *call)
{
	uint8_t reply[RESP_ROOM_MAX];
	reply[0] = '\0';
	struct resp_writer w = {
		.at = reply, .end = reply + sizeof(reply), .sink = &call_nowhere, .protocol = 2};
	call->grouped = true;
	call_execute(l->server, call, &w);
	if (w.errors == 0)
		return SYNC_END_NONE;
	return note_failure(l, call, stream_refusal_of(call->command, w.error),
			    error_text(&w, reply));
}

/* Runs a call while our primary has selected a database that this node lacks. That database has no
 * keys, so the link goes on until a command would put one there. */
static enum sync_end
run_elsewhere(struct repl_lcore *l, struct call *call)
{
	const struct command *c = call->command;
	char error[STREAM_FAILURE_TEXT];
	if (call_is(call, "flushdb"))
		return SYNC_END_NONE;
	if (c == NULL || (c->flags & COMMAND_PUBSUB) ||
	    (call->key.at == NULL && !(c->traits & TRAIT_RUNS_SCRIPT)))
		return run(l, call);
	snprintf(error, sizeof(error), "ERR database %ld does not exist here", l->node->stream_db);
	return note_failure(l, call, STREAM_DATABASE, span_of(error));
}

static enum sync_end
run_in_database(struct repl_lcore *l, struct call *call)
{
	uint64_t db = (uint64_t)l->node->stream_db;
	if (db >= keyspace_databases(server_keys(l->server)))
		return run_elsewhere(l, call);
	call->session->db = (uint16_t)db;
	return run(l, call);
}

static enum sync_end
run_cluster(struct repl_lcore *l, struct call *call)
{
	uint8_t reply[RESP_ROOM_MAX];
	struct resp_writer w = {
		.at = reply, .end = reply + sizeof(reply), .sink = &call_nowhere, .protocol = 2};
	if (server_hooks(l->server)->replicate != NULL)
		server_hooks(l->server)->replicate(l, call, &w);
	if (w.errors == 0)
		return SYNC_END_NONE;
	return note_failure(l, call,
			    strncmp(w.error, "OOM ", 4) == 0 ? STREAM_MEMORY : STREAM_UNKNOWN,
			    error_text(&w, reply));
}

static enum sync_end
run_next(struct repl_lcore *l)
{
	struct burst *b = &l->sync->burst;
	struct call *call = &b->calls[b->next];
	switch ((enum burst_kind)b->places[b->next].kind) {
	case BURST_RUNS:
		if (call->mid_transaction)
			repl_mark_received(l->node, call->command, l->sync->applied);
		return run_in_database(l, call);
	case BURST_EXEC: /* readers that wait for a stream get all that the transaction has added */
		blocked_clients_serve(l->server);
		break;
	case BURST_GETACK:
		sync_acknowledge(l, l->sync->applied);
		break;
	case BURST_RECORD:
		promise_apply_record(l, call->argv[1], l->sync->applied);
		break;
	case BURST_SELECT:
		if (!number_parse(call->argv[1].at, call->argv[1].len, &l->node->stream_db))
			return note_failure(l, call, STREAM_DATABASE, SPAN(ERROR_NOT_INTEGER));
		break;
	case BURST_CLUSTER:
		return run_cluster(l, call);
	case BURST_SKIPPED:
		break;
	}
	return SYNC_END_NONE;
}

/* ---- locks ---- */

static bool
needs_barrier(const struct burst *b, uint32_t i)
{
	const struct call *call = &b->calls[i];
	if (b->places[i].kind != BURST_RUNS)
		return b->places[i].kind == BURST_CLUSTER;
	return (call->route != ROUTE_HERE && call->route != ROUTE_BLOCKING) ||
	       call_stands_alone(call);
}

/* Locks the slots of the transaction that begins with the next call. */
static bool
lock_transaction(struct server *server, struct burst *b)
{
	bool locked = true, open = true;
	server_unlock(server);
	for (uint32_t i = b->next; open && locked; i++) {
		b->needs_barrier = i == b->count || needs_barrier(b, i);
		locked = !b->needs_barrier &&
			 (b->places[i].kind != BURST_RUNS || call_lock_also(server, &b->calls[i]));
		open = locked && b->places[i].open;
	}
	return locked;
}

/* Locks the slots of the next call or transaction. Returns false if it has to wait. */
static bool
lock_next(struct server *server, struct burst *b)
{
	bool locked;
	if (b->places[b->next].open) {
		locked = lock_transaction(server, b);
	} else {
		b->needs_barrier = needs_barrier(b, b->next);
		locked = !b->needs_barrier && (b->places[b->next].kind != BURST_RUNS ||
					       !keyspace_needs_locks(server_keys(server)) ||
					       call_lock(server, &b->calls[b->next], true));
	}
	b->tries = locked ? 0 : b->tries + 1;
	b->needs_barrier |= b->tries > TRIES_MAX;
	return locked;
}

/* ---- a turn ---- */

/* Returns whether a transaction goes on behind the calls that have run. */
static bool
is_inside_transaction(const struct burst *b)
{
	return b->next > 0 && b->places[b->next - 1].open;
}

/* Runs the next calls. It sets *stalled if one has to wait. */
static enum sync_end
run_group(struct repl_lcore *l, bool *stalled)
{
	struct sync *s = l->sync;
	struct burst *b = &s->burst;
	uint32_t left = b->count - b->next;
	uint32_t end = b->next + (left < CALL_GROUP_MAX ? left : CALL_GROUP_MAX);
	enum sync_end reason = SYNC_END_NONE;
	call_prefetch(l->server, b->calls + b->next, end - b->next);
	for (; b->next < end; b->next++) {
		size_t size = b->places[b->next].size;
		*stalled = !server_is_actor(l->server) && !is_inside_transaction(b) &&
			   !lock_next(l->server, b);
		if (*stalled || (reason = run_next(l)) != SYNC_END_NONE)
			break;
		s->from += size;
		s->parsed -= size;
		s->applied += size;
	}
	call_end_group(l->server);
	return reason;
}

enum sync_end
sync_apply(struct repl_lcore *l)
{
	struct server *server = l->server;
	struct sync *s = l->sync;
	struct burst *b = &s->burst;
	size_t begin = s->from;
	uint64_t start = server_ticks(server), most = APPLY_US * server_hooks(server)->ticks_per_us;
	uint64_t unix_ms = server_unix_ms(server);
	enum sync_end reason = SYNC_END_NONE;
	bool more, stalled = false;
	s->applied = stream_end(&l->node->stream);
	b->needs_barrier = false;
	server_set_expiry_clock(server, 0); /* a key expires when the primary says so */
	do {
		if (!burst_waits(b) && is_inside_transaction(b))
			s->broken = sync_burst_parse(l);
		reason = burst_waits(b) ? run_group(l, &stalled) : s->broken;
		more = is_inside_transaction(b) ||
		       (burst_waits(b) && !stalled && server_ticks(server) - start <= most);
	} while (reason == SYNC_END_NONE && more);
	server_unlock(server);
	server_set_expiry_clock(server, unix_ms);
	/* P1: our own stream gets the primary's bytes (Redis:
	 * replicationFeedStreamFromMasterStream()). This holds also if the link ends now: what was
	 * applied must not come again. */
	if (begin < s->from) {
		stream_append(&l->node->stream, l->self,
			      (struct span){s->buffer + begin, s->from - begin});
		repl_wake_senders(l);
	}
	return reason == SYNC_END_NONE && !burst_waits(b) ? s->broken : reason;
}
