/* app/data/repl/primary/psync.c - the checks of Redis's masterTryPartialResynchronization(). */
#include "app/data/repl/primary/psync.h"

#include <string.h>

#include "app/data/repl/repl.h"

static bool
is_same(struct span id, const char *own)
{
	return memcmp(id.at, own, REPL_ID_LEN) == 0;
}

/* The stream is kept in segments, which may hold much more than a small backlog. As in Redis, what
 * is kept for a slow replica is backlog for the others too. */
uint64_t
psync_oldest(const struct repl *repl)
{
	uint64_t oldest = stream_oldest(&repl->stream), end = stream_end(&repl->stream);
	uint64_t size = atomic_load_explicit(&repl->stream.backlog, memory_order_relaxed);
	if (size >= REPL_BACKLOG_MIN || end - oldest <= size)
		return oldest;
	uint64_t needed = stream_needed(&repl->stream);
	uint64_t from = needed < end - size ? needed : end - size;
	return from > oldest ? from : oldest;
}

bool
psync_would_discard(const struct repl *repl, uint64_t from, unsigned lacks)
{
	for (unsigned kind = 0; kind < NEWER_KINDS; kind++)
		if ((lacks & 1u << kind) && from < atomic_load(&repl->stream.marks[kind]))
			return true;
	return false;
}

/* Returns up to which offset of PSYNC an earlier id is valid, or 0. With sync-replication a full
 * sync makes a member not whole, so the ids before the second one count too. */
static uint64_t
limit_of(const struct repl *repl, struct span id)
{
	if (is_same(id, repl->id2))
		return repl->second_offset;
	const struct aof_ancestor *ancestor = aof_lineage_find(&repl->lineage, (const char *)id.at);
	return repl->sync_repl.on && ancestor != NULL ? ancestor->end + 1 : 0;
}

/* PSYNC's offsets name the next byte and count from 1; ours count the bytes before it. */
enum psync_answer
psync_answer(const struct repl *repl, struct span id, int64_t offset, unsigned lacks)
{
	if (id.len != REPL_ID_LEN)
		return PSYNC_ANEW;
	bool first = is_same(id, repl->id);
	uint64_t limit = first ? 0 : limit_of(repl, id);
	if (!first && limit == 0)
		return PSYNC_OTHER_HISTORY;
	if (!first && offset > (int64_t)limit)
		return PSYNC_BEYOND_SECOND;
	uint64_t from = (uint64_t)offset - 1;
	bool in_backlog = repl->backlog && offset >= 1 && from >= psync_oldest(repl) &&
			  from <= stream_end(&repl->stream);
	if (!in_backlog)
		return PSYNC_NO_BACKLOG;
	return psync_would_discard(repl, from, lacks) ? PSYNC_NEWER_COMMANDS : PSYNC_CONTINUES;
}
