/* app/data/migration/export/changes.c - reads the replication stream as a replica's sender does.
 *
 * The stream is filtered while the snapshot is still being sent. So it need not be kept for long,
 * and only the changes of the moving slots take memory.
 */
#include <string.h>

#include "app/data/migration/export/run.h"
#include "app/db/exec/feed.h"

#define EXPORT_READER  (STREAM_READERS_MAX - 1)
#define READS_PER_TURN 16u
#define READ_MAX       ((size_t)64 << 10)

void
changes_begin(struct migration_lcore *l)
{
	struct exports *x = l->node->exports;
	struct export_run *r = &x->run;
	struct repl *repl = l->repl->node;
	repl_flush_all(repl);
	if (!server_feed(l->repl->server)->on) {
		repl_break_history(
			l->repl); /* the keys have changed while the offset stood still */
		repl_feed_everywhere(l->repl, true);
		x->began_feed = true;
		x->replicas_taken = atomic_load(&repl->replicas_taken);
	}
	r->filter = (struct filter){
		.slots = &r->slots,
		.stream_db = server_feed(l->repl->server)->db,
		.target_db = r->job->protocol == JOB_REDIS ? 0 : DATABASE_NONE,
		.out.server = r->lcore->repl->server,
	};
	r->reads_stream = true;
	atomic_store(&repl->persist->pile.has_export, true);
	r->read_offset = stream_end(&repl->stream);
	memcpy(r->history, repl->id, REPL_ID_LEN);
	stream_need(&repl->stream, EXPORT_READER, r->read_offset);
}

void
changes_end(struct export_run *r)
{
	r->reads_stream = false;
	atomic_store(&r->lcore->repl->node->persist->pile.has_export, false);
	stream_need(&r->lcore->repl->node->stream, EXPORT_READER, STREAM_NEEDS_NOTHING);
}

/* If this is not the moment, repl-backlog-ttl ends the feed later. */
void
changes_release_feed(struct migration_lcore *l)
{
	struct exports *x = l->node->exports;
	struct repl *repl = l->repl->node;
	bool unused = x->began_feed && x->replicas_taken == atomic_load(&repl->replicas_taken) &&
		      atomic_load(&repl->senders) == 0 && !aof_needs_stream(repl->persist);
	x->began_feed = false;
	if (!unused || repl->sync_repl.on || !server_allows(l->repl->server, ACTION_APPEND) ||
	    server_feed(l->repl->server)->nested > 0)
		return;
	repl_flush_all(repl);
	repl_break_history(l->repl);
	repl->backlog = false;
	repl_feed_everywhere(l->repl, false);
}

static enum export_end
read_some(struct export_run *r, struct stream *stream, uint64_t committed)
{
	size_t room, len = committed - r->read_offset;
	uint8_t *at = filter_room(&r->filter, &room);
	if (at == NULL)
		return END_NO_MEMORY;
	room = room < READ_MAX ? room : READ_MAX;
	len = len < room ? len : room;
	if (!stream_read(stream, r->read_offset, at, len))
		return END_STREAM_BROKEN;
	r->read_offset += len;
	stream_need(stream, EXPORT_READER, r->read_offset);
	return filter_take(&r->filter, len);
}

/* Returns true if it has read anything. */
static bool
read_stream(struct export_run *r)
{
	struct repl *repl = r->lcore->repl->node;
	uint64_t limit = server_config(r->lcore->repl->server)->replica_output_limit;
	uint64_t committed = stream_committed(&repl->stream), before = r->read_offset;
	enum export_end *fault = &r->facts.fault;
	if (memcmp(r->history, repl->id, REPL_ID_LEN) != 0)
		*fault = END_STREAM_BROKEN;
	for (unsigned i = 0; i < READS_PER_TURN && r->read_offset < committed && *fault == END_NONE;
	     i++)
		*fault = read_some(r, &repl->stream, committed);
	if (*fault == END_NONE && limit != 0 && r->filter.out.bytes > limit)
		*fault = END_OUTPUT_LIMIT;
	return r->read_offset != before;
}

/* With Valkey's protocol the changes follow the snapshot on the same connection. */
static bool
send_changes(struct export_run *r)
{
	if (r->job->protocol == JOB_VALKEY && r->state <= EXPORT_SNAPSHOT)
		return false;
	if (r->main.out.bytes > 0 || !channel_send(&r->main, &r->filter.out))
		return false;
	pile_note_progress(r->lcore->repl->persist);
	return true;
}

/* The lag is measured before more changes are added. Under constant writes it would otherwise never
 * be 0, which Valkey's default asks for. */
static void
measure_lag(struct export_run *r)
{
	const struct config *config = server_config(r->lcore->repl->server);
	uint64_t unsent = r->filter.out.bytes + channel_unsent(&r->main);
	uint64_t unread = stream_end(&r->lcore->repl->node->stream) - r->read_offset;
	bool is_small =
		r->job->protocol == JOB_VALKEY
			? unsent <= (uint64_t)config->slot_migration_failover_bytes
			: r->acked + config->slot_migration_handoff_bytes >= r->filter.passed;
	r->job->unsent_bytes = r->filter.out.bytes;
	r->facts.lag_is_small = is_small && unread <= READS_PER_TURN * READ_MAX;
	r->facts.all_is_sent = r->pause_is_sent && (r->job->protocol == JOB_VALKEY || unsent == 0);
}

bool
changes_turn(struct export_run *r)
{
	if (!r->reads_stream)
		return r->state == EXPORT_GRANTED && send_changes(r);
	measure_lag(r);
	bool busy = read_stream(r);
	if (r->state == EXPORT_PAUSED && !r->pause_is_sent && r->read_offset >= r->pause_offset &&
	    r->facts.fault == END_NONE) {
		r->pause_is_sent = busy = true;
		if (r->job->protocol == JOB_VALKEY || r->facts.commits)
			spool_add_syncslots(&r->filter.out, "PAUSED", 0);
	}
	if (r->filter.out.failed || !atomic_load(&r->lcore->repl->node->persist->pile.has_export))
		r->facts.fault = END_NO_MEMORY;
	return send_changes(r) || busy;
}
