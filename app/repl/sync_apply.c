/* app/repl/sync_apply.c - the stream of commands from our primary, applied inside barriers. */
#include "app/repl/sync_state.h"

#include <stdio.h>
#include <string.h>

#include "app/cmd/command.h"
#include "app/env/preempt.h"
#include "app/ipc/barrier.h"
#include "proto/base/elapsed.h"
#include "proto/base/number.h"

/* A barrier begins no more commands after APPLY_US, or after 1/APPLY_PART of the time that it took
 * to meet if that is longer: lcores that share cores meet seldom. */
#define APPLY_US   40
#define APPLY_PART 8
/* If lcores need so many times longer for their shares, one of them was waiting for a core. */
#define SHARED_LATE 4
#define ALONE_MAX   1023u /* barriers until it is tried again */
/* Data lcore 1 runs fewer calls than this alone, because starting the others takes longer. */
#define SHARED_MIN 16u
/* Bytes behind a key that are prefetched: often all that is left of the command. */
#define WORDS_AHEAD 64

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

static void
note_failure(struct server *server, const struct call *call, uint32_t i, struct burst_share *share,
	     enum stream_refusal refusal, struct span error)
{
	server_counters(server)->unexpected_errors++;
	share->failures++;
	share->command = call->argv[0];
	snprintf(share->error, sizeof(share->error), "%.*s", (int)error.len,
		 (const char *)error.at);
	if (refusal == STREAM_PASSED)
		return;
	share->reason = stream_refusal_reason(refusal);
	share->ended_at = i;
}

/* Runs call number i on the calling lcore. If it fails, our keys could differ from the primary's
 * from here on: then the link ends, and the next sync is a full one. Until then this node has the
 * data as of the command before, if there are several lcores also some later commands about other
 * slots. */
static void
run(struct server *server, struct call *call, uint32_t i, struct burst_share *share)
{
	uint8_t reply[RESP_ROOM_MAX];
	reply[0] = '\0';
	struct resp_writer w = {
		.at = reply, .end = reply + sizeof(reply), .sink = &call_nowhere, .protocol = 2};
	uint64_t unix_ms = server->unix_ms;
	server->unix_ms = 0; /* a key expires when the primary says so */
	call->session = &share->session;
	call->grouped = true;
	call_execute(server, call, &w);
	server->unix_ms = unix_ms;
	if (w.errors == 0)
		return;
	note_failure(server, call, i, share, stream_refusal_of(call->command, w.error),
		     error_text(&w, reply));
}

/* Readers that wait for a stream are given all that a transaction has added. */
static void
end_transaction(struct server *server, bool acts)
{
	uint64_t unix_ms = server->unix_ms;
	server->unix_ms = 0; /* a key expires when the primary says so */
	call_end_transaction(server, acts);
	server->unix_ms = unix_ms;
}

/* As in Redis, a writable replica may differ from its primary on purpose. */
static bool
panics(const struct config *config)
{
	return config->replica_read_only &&
	       strcmp(config->propagation_error_behavior, "ignore") != 0;
}

/* Records failed commands for INFO. Returns true if one of them ends the link. */
static bool
has_ended(struct repl_lcore *l, struct burst_share *share)
{
	bool failed = share->failures > 0;
	for (; share->failures > 0; share->failures--)
		stream_failure_note(&l->node->stream_failure, share->command,
				    span_of(share->error));
	if (failed && panics(server_config(l->server)))
		atomic_store(&l->node->panics, true);
	l->wakes_control |= failed;
	if (share->reason != SYNC_END_NONE)
		l->node->backlog = false;
	return share->reason != SYNC_END_NONE;
}

/* Counts the calls before end as applied. */
static void
advance(struct sync *s, uint32_t end)
{
	struct burst *b = &s->burst;
	for (; b->next < end; b->next++) {
		size_t size = b->places[b->next].size;
		s->from += size;
		s->parsed -= size;
		s->applied += size;
	}
}

/* Returns the end of the last transaction that ends before so many calls; if none does, their
 * end. */
static uint32_t
whole_end(const struct burst *b, uint32_t most)
{
	uint32_t end = most;
	while (end > b->next && b->places[end - 1].open)
		end--;
	return end > b->next ? end : most;
}

/* ---- on data lcore 1 ---- */

/* Runs a call while our primary has selected a database other than 0. That database has no keys,
 * so the link goes on until a command would put one there. */
static void
run_elsewhere(struct repl_lcore *l, struct call *call, uint32_t i, struct burst_share *share)
{
	const struct command *c = call->command;
	char error[STREAM_FAILURE_TEXT];
	if (span_is(call->argv[0], "flushdb"))
		return;
	if (c == NULL || (c->flags & COMMAND_PUBSUB) ||
	    (call->key.at == NULL && !(c->traits & TRAIT_RUNS_SCRIPT))) {
		run(l->server, call, i, share);
		return;
	}
	snprintf(error, sizeof(error), "ERR database %ld does not exist here", l->node->stream_db);
	note_failure(l->server, call, i, share, STREAM_DATABASE, span_of(error));
}

static void
run_cluster(struct repl_lcore *l, struct call *call, uint32_t i, struct burst_share *share)
{
	uint8_t reply[RESP_ROOM_MAX];
	struct resp_writer w = {
		.at = reply, .end = reply + sizeof(reply), .sink = &call_nowhere, .protocol = 2};
	if (l->server->hooks.replicate != NULL)
		l->server->hooks.replicate(l, call, &w);
	if (w.errors > 0)
		note_failure(l->server, call, i, share,
			     strncmp(w.error, "OOM ", 4) == 0 ? STREAM_MEMORY : STREAM_UNKNOWN,
			     error_text(&w, reply));
}

static void
run_alone(struct repl_lcore *l, uint32_t i)
{
	struct burst *b = &l->sync->burst;
	struct burst_share *share = &b->shares[0];
	struct call *call = &b->calls[i];
	call->route = ROUTE_BARRIER;
	switch ((enum burst_kind)b->places[i].kind) {
	case BURST_RUNS:
		if (l->node->stream_db == 0)
			run(l->server, call, i, share);
		else
			run_elsewhere(l, call, i, share);
		break;
	case BURST_EXEC:
		end_transaction(l->server, true);
		break;
	case BURST_GETACK:
		sync_acknowledge(l, l->sync->applied);
		break;
	case BURST_SELECT:
		if (!number_parse(call->argv[1].at, call->argv[1].len, &l->node->stream_db))
			note_failure(l->server, call, i, share, STREAM_DATABASE,
				     SPAN(ERROR_NOT_INTEGER));
		break;
	case BURST_CLUSTER:
		run_cluster(l, call, i, share);
		break;
	case BURST_SKIPPED:
		break;
	}
}

/* Runs the next calls. */
static enum sync_end
run_group(struct repl_lcore *l)
{
	struct sync *s = l->sync;
	struct burst *b = &s->burst;
	struct burst_share *share = &b->shares[0];
	uint32_t left = b->count - b->next;
	uint32_t end = whole_end(b, b->next + (left < CALL_GROUP_MAX ? left : CALL_GROUP_MAX));
	call_prefetch_anywhere(l->server, b->calls + b->next, end - b->next);
	while (b->next < end) {
		uint32_t i = b->next;
		run_alone(l, i);
		if (has_ended(l, share))
			break;
		advance(s, i + 1);
	}
	call_end_group(l->server);
	server_show_key_count(l->server);
	return share->reason;
}

/* ---- on all data lcores ---- */

/* Returns the end of the calls that lcores can run in parallel; b->next if they are too few. */
static uint32_t
shared_end(const struct repl_lcore *l)
{
	const struct burst *b = &l->sync->burst;
	uint32_t end = b->next, most = b->next + b->shared_max;
	/* MONITOR and keyspace events must show the commands in the stream's order. */
	if (l->node->group->count == 1 || b->alone > 0 || l->server->monitored ||
	    l->server->notices.classes != 0 || l->node->stream_db != 0)
		return b->next;
	while (end < b->count && end < most && b->members[end] != BURST_ALONE)
		end++;
	return end - b->next < SHARED_MIN ? b->next : whole_end(b, end);
}

/* Copies the calls, since running one writes to it and its neighbours are other lcores'. Prefetches
 * their keys, and their arguments, which are in data lcore 1's cache. */
static void
fetch_calls(struct server *server, const struct burst *b, const uint32_t *own, uint32_t count,
	    struct call *calls)
{
	const struct key *keys[CALL_GROUP_MAX];
	for (uint32_t i = 0; i < count; i++) {
		struct call *call = &calls[i];
		*call = b->calls[own[i]];
		keys[i] = &call->key;
		keyspace_prefetch_table(server->keys, keys[i]);
		__builtin_prefetch(call->argv);
		__builtin_prefetch(call->key.at);
		__builtin_prefetch(call->key.at + WORDS_AHEAD);
	}
	keyspace_prefetch(server->keys, keys, count);
}

/* Returns whether this lcore runs the call, or serves its blocked clients after that EXEC. */
static bool
concerns(const struct burst *b, uint32_t i, const struct server *server)
{
	return b->members[i] == server->member ||
	       (b->places[i].kind == BURST_EXEC && server->blocked_clients.count > 0);
}

/* barrier_share(): runs the calls about the keys of that lcore. */
static void
run_share(void *first, unsigned lcore)
{
	const struct repl_lcore *l = first;
	struct burst *b = &l->sync->burst;
	struct burst_share *share = &b->shares[lcore - 1];
	struct server *server = l->node->group->members[lcore - 1];
	uint64_t start = server_ticks(server);
	for (uint32_t at = b->next; at < b->shared_end && share->reason == SYNC_END_NONE;) {
		struct call calls[CALL_GROUP_MAX];
		uint32_t own[CALL_GROUP_MAX], count = 0;
		for (; at < b->shared_end && count < CALL_GROUP_MAX; at++) {
			if (!concerns(b, at, server))
				continue;
			__builtin_prefetch(&b->calls[at]);
			__builtin_prefetch((const uint8_t *)&b->calls[at + 1] - 1);
			own[count++] = at;
		}
		fetch_calls(server, b, own, count, calls);
		for (uint32_t i = 0; i < count && share->reason == SYNC_END_NONE; i++)
			if (b->places[own[i]].kind == BURST_EXEC)
				end_transaction(server, false);
			else
				run(server, &calls[i], own[i], share);
		call_end_group(server);
		server_show_key_count(server);
	}
	share->ticks = preempt_none() ? server_ticks(server) - start : 0;
}

/* Sizes the next shares by the slowest lcore's time, since all wait for that one. */
static void
limit_shares(struct burst *b, uint32_t count, uint64_t longest, uint64_t most)
{
	if (longest > most && b->shared_max > SHARED_MIN)
		b->shared_max /= 2;
	else if (longest <= most / 2 && count > b->shared_max / 2 &&
		 b->shared_max < BURST_CALLS_MAX)
		b->shared_max *= 2;
}

/* Where lcores share cores, one that waits yields its core and would have to get it back for its
 * share. Data lcore 1 then runs the calls alone for a while. */
static void
limit_sharing(struct burst *b, bool late)
{
	if (!late) {
		b->alone_next /= 2;
		return;
	}
	b->alone_next = b->alone_next < ALONE_MAX ? 2 * b->alone_next + 1 : ALONE_MAX;
	b->alone = b->alone_next;
}

static enum sync_end
run_shares(struct repl_lcore *l, uint32_t end)
{
	struct burst *b = &l->sync->burst;
	uint32_t begin = b->next;
	uint64_t longest = 0, start = server_ticks(l->server);
	uint64_t most_ticks = APPLY_US * l->server->hooks.ticks_per_us;
	enum sync_end reason = SYNC_END_NONE;
	b->shared_end = end;
	barrier_share(l->node->barrier, l->self, run_share, l);
	limit_sharing(b, server_ticks(l->server) - start > SHARED_LATE * most_ticks);
	for (unsigned i = 0; i < l->node->group->count; i++) {
		struct burst_share *share = &b->shares[i];
		longest = share->ticks > longest ? share->ticks : longest;
		if (has_ended(l, share) && share->ended_at < end) {
			end = share->ended_at;
			reason = share->reason;
		}
	}
	advance(l->sync, end);
	limit_shares(b, end - begin, longest, most_ticks);
	return reason;
}

/* ---- a barrier ---- */

/* True: a transaction goes on behind the calls that have run. */
static bool
is_inside_transaction(const struct burst *b)
{
	return b->next > 0 && b->places[b->next - 1].open;
}

static uint64_t
apply_ticks(const struct repl_lcore *l)
{
	uint64_t us = elapsed(l->sync->burst.since_us, l->server->now_us) / APPLY_PART;
	return (us > APPLY_US ? us : APPLY_US) * l->server->hooks.ticks_per_us;
}

enum sync_end
sync_apply(struct repl_lcore *l)
{
	struct sync *s = l->sync;
	struct burst *b = &s->burst;
	size_t begin = s->from;
	uint64_t start = server_ticks(l->server), most = apply_ticks(l);
	enum sync_end reason = SYNC_END_NONE;
	bool more;
	s->applied = stream_end(&l->node->stream);
	b->alone -= b->alone > 0;
	do {
		if (!burst_waits(b) && is_inside_transaction(b))
			s->broken = sync_burst_parse(l);
		uint32_t end = shared_end(l);
		reason = end > b->next    ? run_shares(l, end)
			 : burst_waits(b) ? run_group(l)
					  : s->broken;
		more = is_inside_transaction(b) ||
		       (burst_waits(b) && server_ticks(l->server) - start <= most);
	} while (reason == SYNC_END_NONE && more);
	/* P1: our own stream gets the primary's bytes (Redis:
	 * replicationFeedStreamFromMasterStream()). This holds also if the link ends now: what was
	 * applied must not come again. */
	if (begin < s->from)
		stream_append(&l->node->stream, l->self,
			      (struct span){s->buffer + begin, s->from - begin});
	return reason == SYNC_END_NONE && !burst_waits(b) ? s->broken : reason;
}
