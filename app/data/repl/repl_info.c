/* app/data/repl/repl_info.c - INFO replication. */
#include "app/data/repl/repl.h"
#include "app/data/repl/repl_role.h"
#include "app/data/repl/replica/sync.h"

#include <string.h>

#include "app/db/exec/info_fields.h"
#include "proto/base/elapsed.h"

/* The stream's memory is reported in Redis's steps, so that a keepalive does not change it. */
#define MEMORY_STEP (16u << 10)

/* Progress of a full sync. The size of a payload in the $EOF form is not known. */
static void
info_payload(const struct repl_lcore *l, const struct primary_link *sync, struct text *out)
{
	struct sync_payload p = sync_payload(sync);
	double percent = p.total > 0 ? 100.0 * (double)p.read / (double)p.total : 0.0;
	const struct info_field fields[] = {
		INFO_SIGNED("master_sync_total_bytes", p.total),
		INFO_SIGNED("master_sync_read_bytes", p.read),
		INFO_SIGNED("master_sync_left_bytes", p.total - p.read),
		INFO_REAL("master_sync_perc", percent, 2),
		INFO_NUMBER("master_sync_last_io_seconds_ago",
			    elapsed(p.heard_at_us, l->now_us) / 1000000),
	};
	INFO_ADD(out, fields);
}

/* Sentinel skips a replica with priority 0. A cache keeps its priority without a copy, since its
 * primary would not bring the keys back either. */
static bool
may_lead(const struct repl *repl, const struct config *config)
{
	bool lacks_copy = repl->slots == NULL && (group_mode(repl->group) & SLOT_MODE_NO_COPY);
	bool is_cache = config->save_points.count == 0 && !config->appendonly;
	return !group_has(repl->group, STOP_DAMAGED) && (!lacks_copy || is_cache);
}

/* Fields, order and values as Redis 7.0, besides master_link_state, _error and _tcp. */
static void
info_replica(const struct repl_lcore *l, struct text *out)
{
	const struct repl *repl = l->node;
	const struct dataset *d = &repl->dataset;
	bool pending = repl_role_is_pending(repl); /* a link is then one to the former primary */
	const struct primary_link *sync = pending ? NULL : repl_of(repl, 0)->primary_link;
	bool up = !pending && d->state == DATASET_STREAMING;
	long seconds = d->fresh_us != 0 ? (long)(elapsed(d->fresh_us, l->now_us) / 1000000) : -1;
	uint64_t offset = dataset_is_whole(d) ? stream_end(&repl->stream) : 1;
	char reason[STREAM_FAILURE_TEXT], command[STREAM_FAILURE_TEXT];
	const char *error = repl_link_error(repl, reason);
	char figures[CONN_FIGURES_TEXT_MAX];
	const char *tcp = sync_tcp_text(sync, figures);
	uint32_t failures;
	bool failed =
		stream_failure_read(&repl->stream_failure, &failures, command) && failures > 0;
	const struct role_change primary = repl_primary_shown(repl);
	const struct info_field link[] = {
		INFO_TEXT("role", "slave"),
		INFO_TEXT("master_host", primary.host),
		INFO_NUMBER("master_port", primary.port),
		INFO_TEXT("master_link_status", up ? "up" : "down"),
		INFO_SIGNED("master_last_io_seconds_ago", up ? seconds : -1),
		INFO_NUMBER("master_sync_in_progress", sync_receives_all(sync)),
		INFO_TEXT("master_link_state", sync != NULL ? sync_state_name(sync) : "none"),
		INFO_TEXT("master_link_error", error, .absent = error == NULL),
		INFO_TEXT("master_link_tcp", tcp, .absent = tcp == NULL),
		INFO_TEXT("master_last_failed_command", command, .absent = !failed),
		INFO_NUMBER("slave_read_repl_offset", offset),
		INFO_NUMBER("slave_repl_offset", offset),
	};
	INFO_ADD(out, link);
	if (sync_receives_all(sync))
		info_payload(l, sync, out);
	const struct config *config = server_config(l->server);
	const struct info_field rest[] = {
		INFO_SIGNED("master_link_down_since_seconds", seconds, .absent = up),
		INFO_NUMBER("slave_priority",
			    may_lead(repl, config) ? config->replica_priority : 0),
		INFO_NUMBER("slave_read_only", config->replica_read_only),
		INFO_NUMBER("replica_announced", config->replica_announced),
	};
	INFO_ADD(out, rest);
}

const char *
replica_cut_name(enum replica_cut why)
{
	static const char *const names[CUT_COUNT] = {"no_room",  "backlog",       "output_limit",
						     "silent",   "snapshot",      "history",
						     "replaced", "newer_commands"};
	return names[why];
}

static void
info_reasons(const struct repl_lcore *l, struct text *out)
{
	const struct repl *repl = l->node;
	static const char *const psyncs[PSYNC_ANSWER_COUNT] = {
		[PSYNC_ANEW] = "anew",
		[PSYNC_OTHER_HISTORY] = "other_history",
		[PSYNC_BEYOND_SECOND] = "beyond_second",
		[PSYNC_NO_BACKLOG] = "no_backlog",
		[PSYNC_NEWER_COMMANDS] = "newer_commands",
	};
	const struct info_field fields[] = {
		INFO_NUMBER("replicas_refused", atomic_load(&repl->replicas_refused)),
		INFO_NUMBER("histories_broken", atomic_load(&repl->broken_histories)),
	};
	INFO_ADD(out, fields);
	retention_info(repl, out);
	sync_repl_info(l, out);
	set_member_info(l, out);
	for (unsigned i = PSYNC_ANEW; i < PSYNC_ANSWER_COUNT; i++)
		text_add(out, "sync_full_%s:%u\r\n", psyncs[i], atomic_load(&repl->psyncs[i]));
	for (unsigned i = SYNC_END_NONE + 1; i < SYNC_END_COUNT; i++)
		text_add(out, "master_link_end_%s:%u\r\n", sync_end_name((enum sync_end)i),
			 atomic_load(&repl->link_ends[i]));
	for (unsigned i = 0; i < CUT_COUNT; i++)
		text_add(out, "replica_cut_%s:%u\r\n", replica_cut_name((enum replica_cut)i),
			 atomic_load(&repl->cuts[i]));
}

void
repl_syncs_info(const struct repl *repl, struct text *out)
{
	const struct info_field fields[] = {
		INFO_NUMBER("sync_full", atomic_load(&repl->full_syncs)),
		INFO_NUMBER("sync_partial_ok", atomic_load(&repl->partial_syncs)),
		INFO_NUMBER("sync_partial_err", atomic_load(&repl->partial_refused)),
	};
	INFO_ADD(out, fields);
}

void
repl_forget_syncs(struct repl *repl)
{
	atomic_store(&repl->full_syncs, 0);
	atomic_store(&repl->partial_syncs, 0);
	atomic_store(&repl->partial_refused, 0);
}

/* Counts the bytes that are kept. Spare segments are left out, like an allocator's free pages.
 * The backlog is trimmed by whole segments, so it exceeds its size even if nobody lags. The excess
 * counts as the replicas' only while a reader needs it. */
void
repl_memory(const struct repl *repl, struct node_memory *out)
{
	uint64_t oldest = psync_oldest(repl), most = atomic_load(&repl->stream.backlog);
	uint64_t needed = stream_needed(&repl->stream), end = stream_end(&repl->stream);
	uint64_t kept = repl->backlog ? end - oldest : 0;
	uint64_t used = (kept + MEMORY_STEP - 1) / MEMORY_STEP * MEMORY_STEP;
	bool lags = needed < end && end - needed > most;
	out->backlog = lags && used > most ? most : used;
	out->replicas = used - out->backlog;
}

void
repl_info(const struct repl_lcore *l, struct text *out)
{
	const struct repl *repl = l->node;
	unsigned count = 0;
	const struct config *config = server_config(l->server);
	uint64_t end = stream_end(&repl->stream), oldest = psync_oldest(repl);
	if (node_shows_replica(repl->group))
		info_replica(l, out);
	else
		text_add(out, "role:master\r\n");
	for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++)
		count += atomic_load(&repl->replicas[i].state) != REPLICA_FREE;
	bool counts_good = config->min_replicas_to_write > 0 && config->min_replicas_max_lag_s > 0;
	int good = __builtin_popcountll(atomic_load(&repl->group->good_replicas));
	const struct info_field replicas[] = {
		INFO_NUMBER("connected_slaves", count),
		INFO_NUMBER("min_slaves_good_slaves", good, .absent = !counts_good),
	};
	INFO_ADD(out, replicas);
	count = 0;
	for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
		const struct replica_entry *e = &repl->replicas[i];
		enum replica_state state = atomic_load(&e->state);
		if (state == REPLICA_FREE)
			continue;
		char host[REPLICA_HOST_MAX];
		text_add(out, "slave%u:ip=%s,port=%u,state=%s,offset=%lu,lag=%lu\r\n", count++,
			 replica_entry_host(e, host), atomic_load(&e->port),
			 replica_state_name(state), atomic_load(&e->acked),
			 state == REPLICA_ONLINE ? repl_lag_s(l, e) : 0);
	}
	const struct info_field history[] = {
		INFO_TEXT("master_failover_state", failover_state_name(repl->failover.state)),
		INFO_TEXT("master_replid", repl->id),
		INFO_TEXT("master_replid2", repl->id2),
		INFO_NUMBER("master_repl_offset", end),
		INFO_SIGNED("second_repl_offset",
			    repl->second_offset != 0 ? (long)repl->second_offset : -1),
		INFO_NUMBER("repl_backlog_active", repl->backlog),
		INFO_NUMBER("repl_backlog_size", repl_backlog(config)),
		INFO_NUMBER("repl_backlog_first_byte_offset", repl->backlog ? oldest + 1 : 0),
		INFO_NUMBER("repl_backlog_histlen", repl->backlog ? end - oldest : 0),
	};
	INFO_ADD(out, history);
	repl_syncs_info(repl, out);
	info_reasons(l, out);
}
