/* app/data/repl/repl_info.c - INFO replication. */
#include "app/data/repl/repl.h"
#include "app/data/repl/repl_role.h"
#include "app/data/repl/replica/sync.h"

#include <string.h>

#include "app/db/exec/text.h"
#include "proto/base/elapsed.h"

/* The stream's memory is reported in Redis's steps, so that a keepalive does not change it. */
#define MEMORY_STEP (16u << 10)

/* Progress of a full sync. The size of a payload in the $EOF form is not known. */
static void
info_payload(const struct repl_lcore *l, const struct sync *sync, struct text *out)
{
	struct sync_payload p = sync_payload(sync);
	text_add(out, "master_sync_total_bytes:%ld\r\nmaster_sync_read_bytes:%ld\r\n", p.total,
		 p.read);
	text_add(out, "master_sync_left_bytes:%ld\r\nmaster_sync_perc:%.2f\r\n", p.total - p.read,
		 p.total > 0 ? 100.0 * (double)p.read / (double)p.total : 0.0);
	text_add(out, "master_sync_last_io_seconds_ago:%lu\r\n",
		 elapsed(p.heard_at_us, l->now_us) / 1000000);
}

/* Fields, order and values as Redis 7.0, besides master_link_state and master_link_error. */
static void
info_replica(const struct repl_lcore *l, struct text *out)
{
	const struct repl *repl = l->node;
	const struct dataset *d = &repl->dataset;
	bool pending = repl_role_is_pending(repl); /* a link is then one to the former primary */
	const struct sync *sync = pending ? NULL : repl_of(repl, 0)->sync;
	bool up = !pending && d->state == DATASET_STREAMING;
	long seconds = d->fresh_us != 0 ? (long)(elapsed(d->fresh_us, l->now_us) / 1000000) : -1;
	uint64_t offset = dataset_is_whole(d) ? stream_end(&repl->stream) : 1;
	text_add(out, "role:slave\r\nmaster_host:%s\r\nmaster_port:%u\r\n", repl_primary_host(repl),
		 repl->primary_port);
	text_add(out, "master_link_status:%s\r\nmaster_last_io_seconds_ago:%ld\r\n",
		 up ? "up" : "down", up ? seconds : -1L);
	text_add(out, "master_sync_in_progress:%d\r\nmaster_link_state:%s\r\n",
		 sync_receives_all(sync), sync != NULL ? sync_state_name(sync) : "none");
	char failure[STREAM_FAILURE_TEXT];
	const char *error = repl_link_error(repl, failure);
	uint32_t failures;
	if (error != NULL)
		text_add(out, "master_link_error:%s\r\n", error);
	if (stream_failure_read(&repl->stream_failure, &failures, failure) && failures > 0)
		text_add(out, "master_last_failed_command:%s\r\n", failure);
	text_add(out, "slave_read_repl_offset:%lu\r\nslave_repl_offset:%lu\r\n", offset, offset);
	if (sync_receives_all(sync))
		info_payload(l, sync, out);
	if (!up)
		text_add(out, "master_link_down_since_seconds:%ld\r\n", seconds);
	const struct config *config = server_config(l->server);
	text_add(out, "slave_priority:%u\r\nslave_read_only:%d\r\nreplica_announced:%d\r\n",
		 config->replica_priority, config->replica_read_only, config->replica_announced);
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
info_reasons(const struct repl *repl, struct text *out)
{
	static const char *const psyncs[PSYNC_ANSWER_COUNT] = {
		[PSYNC_ANEW] = "anew",
		[PSYNC_OTHER_HISTORY] = "other_history",
		[PSYNC_BEYOND_SECOND] = "beyond_second",
		[PSYNC_NO_BACKLOG] = "no_backlog",
		[PSYNC_NEWER_COMMANDS] = "newer_commands",
	};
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
	text_add(out, "sync_full:%u\r\nsync_partial_ok:%u\r\nsync_partial_err:%u\r\n",
		 atomic_load(&repl->full_syncs), atomic_load(&repl->partial_syncs),
		 atomic_load(&repl->partial_refused));
}

void
repl_forget_syncs(struct repl *repl)
{
	atomic_store(&repl->full_syncs, 0);
	atomic_store(&repl->partial_syncs, 0);
	atomic_store(&repl->partial_refused, 0);
}

/* Counts the bytes that are kept. Spare segments are left out, like an allocator's free pages. */
void
repl_memory(const struct repl *repl, struct node_memory *out)
{
	uint64_t oldest = psync_oldest(repl), most = atomic_load(&repl->stream.backlog);
	uint64_t kept = repl->backlog ? stream_end(&repl->stream) - oldest : 0;
	uint64_t used = (kept + MEMORY_STEP - 1) / MEMORY_STEP * MEMORY_STEP;
	out->backlog = used < most ? used : most;
	out->replicas = used - out->backlog;
}

void
repl_info(const struct repl_lcore *l, struct text *out)
{
	const struct repl *repl = l->node;
	unsigned count = 0;
	const struct config *config = server_config(l->server);
	uint64_t end = stream_end(&repl->stream), oldest = psync_oldest(repl);
	if (repl_role_shown(repl) == REPL_REPLICA)
		info_replica(l, out);
	else
		text_add(out, "role:master\r\n");
	for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++)
		count += atomic_load(&repl->replicas[i].state) != REPLICA_FREE;
	text_add(out, "connected_slaves:%u\r\n", count);
	if (config->min_replicas_to_write > 0 && config->min_replicas_max_lag_s > 0)
		text_add(out, "min_slaves_good_slaves:%u\r\n",
			 (unsigned)__builtin_popcountll(atomic_load(&repl->group->good_replicas)));
	count = 0;
	for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
		const struct replica_entry *e = &repl->replicas[i];
		uint8_t state = atomic_load(&e->state);
		if (state == REPLICA_FREE)
			continue;
		char host[REPLICA_HOST_MAX];
		text_add(out, "slave%u:ip=%s,port=%u,state=%s,offset=%lu,lag=%lu\r\n", count++,
			 replica_entry_host(e, host), atomic_load(&e->port),
			 replica_state_name(state), atomic_load(&e->acked),
			 state == REPLICA_ONLINE ? repl_lag_s(l, e) : 0);
	}
	text_add(out, "master_failover_state:%s\r\nmaster_replid:%s\r\n",
		 failover_state_name(repl->failover.state), repl->id);
	text_add(out, "master_replid2:%s\r\nmaster_repl_offset:%lu\r\n", repl->id2, end);
	text_add(out, "second_repl_offset:%ld\r\nrepl_backlog_active:%d\r\n",
		 repl->second_offset != 0 ? (long)repl->second_offset : -1L, repl->backlog);
	text_add(out, "repl_backlog_size:%lu\r\nrepl_backlog_first_byte_offset:%lu\r\n",
		 repl_backlog(config), repl->backlog ? oldest + 1 : 0);
	text_add(out, "repl_backlog_histlen:%lu\r\n", repl->backlog ? end - oldest : 0);
	repl_syncs_info(repl, out);
	text_add(out, "replicas_refused:%u\r\nhistories_broken:%u\r\n",
		 atomic_load(&repl->replicas_refused), atomic_load(&repl->broken_histories));
	lossless_info(l, out);
	info_reasons(repl, out);
}
