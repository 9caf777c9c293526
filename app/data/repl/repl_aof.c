/* app/data/repl/repl_aof.c - the hooks of app/data/persist/aof/aof.h, and WAITAOF. */
#include "app/data/repl/repl_aof.h"

#include <string.h>

#include "app/data/repl/repl_role.h"
#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/handler.h"
#include "app/db/exec/replay/applier.h"
#include "proto/base/number.h"

#define FILE_READER REPL_REPLICAS_MAX /* the stream's reader after those of the replicas */

static_assert(RECORD_SIZE_MAX < AOF_RECORD_MAX, "the encoder copies records into the file");

/* ---- the stream ---- */

static struct stream *
own_stream(const void *repl_lcore)
{
	const struct repl_lcore *l = repl_lcore;
	return &l->node->stream;
}

static uint64_t
end(const void *repl_lcore)
{
	return stream_end_position(own_stream(repl_lcore));
}

static uint64_t
committed(const void *repl_lcore)
{
	return stream_committed_position(own_stream(repl_lcore));
}

static bool
read_stream(const void *repl_lcore, uint64_t position, uint8_t *at, size_t len)
{
	return stream_read_position(own_stream(repl_lcore), position, at, len);
}

static void
need(void *repl_lcore, uint64_t position)
{
	stream_need_position(own_stream(repl_lcore), FILE_READER, position);
}

/* Returns whether another node may have our history, now or after a restart. Edited files
 * count, because their last mark must not stay that of the history from before the edit. */
static bool
is_shared(const struct repl *repl)
{
	return repl->backlog &&
	       (repl->slots != NULL || node_follows(repl->group) ||
		group_has(repl->group, STOP_RESTORED) || repl->facts->files_edited ||
		repl->second_offset != 0 || atomic_load(&repl->replicas_taken) > 0);
}

static struct snapshot_history
history(void *repl_lcore)
{
	struct repl_lcore *l = repl_lcore;
	struct repl *repl = l->node;
	repl_flush_all(repl);
	if (node_role(repl->group) == ROLE_PRIMARY && !repl->backlog)
		repl_feed_everywhere(l, true);
	struct snapshot_history now = repl_history(repl, stream_end(&repl->stream));
	if (!is_shared(repl))
		memset(now.id, 0, sizeof(now.id));
	return now;
}

static const struct aof_lineage *
lineage(const void *repl_lcore)
{
	const struct repl_lcore *l = repl_lcore;
	return &l->node->lineage;
}

/* Its commands are not examined, so they count as newer than a replica may know. */
static void
rebuilt(void *repl_lcore, uint64_t offset, struct span bytes)
{
	const struct repl_lcore *l = repl_lcore;
	struct stream *stream = &l->node->stream;
	if (stream_end(stream) != offset)
		stream_restart(stream, offset);
	uint64_t end_offset = stream_append(stream, l->self, bytes);
	for (unsigned kind = 0; kind < NEWER_KINDS; kind++)
		stream_mark(stream, kind, end_offset);
}

static bool
is_member(const void *repl_lcore)
{
	const struct repl_lcore *l = repl_lcore;
	return l->node->sync_repl.on && l->node->facts->note.roster.exists;
}

static bool
is_whole(const void *repl_lcore)
{
	const struct repl_lcore *l = repl_lcore;
	return l->node->sync_repl.on && l->node->sync_repl.whole;
}

/* ---- commands of a file ---- */

/* Commands that change no data are skipped: some need a connection. Files of Redis 6 and earlier
 * have scripts. */
static enum verdict
judge(void *, const struct call *call)
{
	if (call->key.at == NULL && stream_is_about_slots(call)) {
		bool changes_data = !call_is(call, "cluster") || call->argc < 2 ||
				    span_is(call->argv[1], "flushslot") ||
				    span_is(call->argv[1], "syncslots");
		return changes_data ? VERDICT_TAKE : VERDICT_SKIP;
	}
	if (span_is(call->argv[0], "ping")) /* a record, also if PING has been renamed */
		return VERDICT_SKIP;
	if (!call->admitted)
		return VERDICT_RUN; /* for its error */
	bool changes_data = (call_flags(call) & (COMMAND_WRITE | COMMAND_MAY_REPLICATE)) ||
			    (call->command->traits & TRAIT_RUNS_SCRIPT) || call_is(call, "script");
	return changes_data && !(call->command->flags & COMMAND_PUBSUB) ? VERDICT_RUN
									: VERDICT_SKIP;
}

static void
take(void *repl_lcore, struct call *call, struct resp_writer *w)
{
	stream_cluster_call(repl_lcore, call, w);
}

/* A script in a file may have failed halfway when it first ran, too. */
static bool
forgive(void *, const struct call *call, const char *error)
{
	if (!call->admitted || stream_is_about_slots(call))
		return false;
	enum stream_refusal refusal = stream_refusal_of(call->command, error);
	if (call->command->traits & TRAIT_RUNS_SCRIPT)
		return refusal != STREAM_MEMORY && refusal != STREAM_DATABASE &&
		       strncmp(error, "NOSCRIPT", 8) != 0;
	return refusal == STREAM_PASSED;
}

static const struct applier_rules replay = {judge, take, forgive};

const struct aof_hooks repl_aof_hooks = {
	.end = end,
	.committed = committed,
	.read = read_stream,
	.need = need,
	.history = history,
	.lineage = lineage,
	.rebuilt = rebuilt,
	.is_member = is_member,
	.is_whole = is_whole,
	.replay = &replay,
};

/* ---- sync-replication ---- */

uint64_t
repl_aof_kept_offset(const struct repl *repl)
{
	return aof_kept_offset(repl->persist);
}

bool
repl_aof_has_error(const struct repl *repl, const struct config *config)
{
	uint32_t stops = stops_of_directives(config, repl->group->save_failed, REPL_REPLICAS_MAX);
	return !stops_allow(stops | group_stops(repl->group), ACTION_PROBE);
}

/* ---- WAITAOF ---- */

static bool
is_synced_here(const struct repl *repl, uint64_t offset)
{
	uint64_t durable;
	return aof_durable(repl->persist, &durable) && durable >= offset;
}

/* FACK 0 does not count: a Redis replica sends it while it writes its first base. */
static unsigned
synced_replicas(const struct repl *repl, uint64_t offset)
{
	unsigned count = 0;
	for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
		const struct replica_entry *e = &repl->replicas[i];
		uint64_t synced = atomic_load(&e->synced);
		count += atomic_load(&e->state) == REPLICA_ONLINE && synced > 0 && synced >= offset;
	}
	return count;
}

static const char *
refusal_of_wait(const struct repl_lcore *l, const struct span *argv, struct aof_wait *wait)
{
	if (!number_parse(argv[1].at, argv[1].len, &wait->local))
		return ERROR_NOT_INTEGER;
	if (wait->local < 0 || wait->local > 1)
		return "ERR value is out of range, value must between 0 and 1";
	if (!number_parse(argv[2].at, argv[2].len, &wait->replicas) || wait->replicas < 0)
		return "ERR value is out of range, must be positive";
	const char *error = repl_wait_parse(&argv[2], &wait->replicas, &wait->timeout_ms);
	if (error != NULL)
		return error;
	if (node_shows_replica(l->node->group))
		return "ERR WAITAOF cannot be used with replica instances. Please also note that "
		       "writes to replicas are just local and are not propagated.";
	if (wait->local > 0 && !server_config(l->server)->appendonly)
		return "ERR WAITAOF cannot be used when numlocal is set but appendonly is "
		       "disabled.";
	return NULL;
}

bool
repl_waitaof_parse(const struct repl_lcore *l, const struct call *call, struct aof_wait *wait,
		   struct resp_writer *w)
{
	const char *error = refusal_of_wait(l, call->argv, wait);
	if (error != NULL)
		resp_error(w, error);
	return error == NULL;
}

bool
repl_waitaof_is_over(const struct repl_lcore *l, uint64_t offset, bool local, int64_t replicas)
{
	if (local && !server_config(l->server)->appendonly)
		return true;
	return (!local || is_synced_here(l->node, offset)) &&
	       (int64_t)synced_replicas(l->node, offset) >= replicas;
}

void
repl_waitaof_call(struct repl_lcore *l, const struct call *call, struct resp_writer *w)
{
	/* As WAIT: in a transaction or script it does not wait, but counts for all earlier
	 * writes. */
	uint64_t offset = call->session->flags & (SESSION_MULTI | SESSION_SCRIPT)
				  ? stream_end(&l->node->stream)
				  : l->wait_offset;
	struct aof_wait wait;
	if (!repl_waitaof_parse(l, call, &wait, w))
		return;
	resp_array(w, 2);
	resp_integer(w, is_synced_here(l->node, offset));
	resp_integer(w, synced_replicas(l->node, offset));
}
