/* app/data/repl/repl_feed.c - appends what the data lcores changed to the replication stream. */
#include "app/data/repl/repl.h"

#include <string.h>

#include "app/db/exec/feed.h"
#include "app/db/exec/table/command_row.h"
#include "proto/base/assert.h"

static_assert(STREAM_MARKS == NEWER_KINDS, "a mark follows the last transaction with its kind");

static void
forget_history(struct repl_lcore *l)
{
	struct repl *repl = l->node;
	repl_new_id(repl, server_prng(l->server));
	memset(repl->id2, '0', REPL_ID_LEN);
	repl->second_offset = 0;
	repl->lineage = (struct aof_lineage){0};
	stream_restart(&repl->stream, stream_end(&repl->stream));
	repl->owed_offset = stream_end(&repl->stream);
	repl_drop_replicas(repl);
}

void
repl_break_history(struct repl_lcore *l)
{
	forget_history(l);
	for (unsigned i = 0; i < l->node->lcores; i++)
		server_feed(l->node->group->servers[i])->failed = false;
}

void
repl_wake_senders(const struct repl_lcore *l)
{
	uint32_t senders = atomic_load(&l->node->senders);
	for (senders &= ~(1u << l->self); senders != 0; senders &= senders - 1)
		idle_wake(&l->node->idles[__builtin_ctz(senders) - 1]);
}

uint64_t
repl_sent(const struct repl *repl)
{
	uint32_t senders = atomic_load(&repl->senders);
	uint64_t most = 0;
	for (; senders != 0; senders &= senders - 1) {
		const struct repl_lcore *l = repl_of(repl, (unsigned)__builtin_ctz(senders) - 1);
		uint64_t sent = atomic_load(&l->sent);
		most = sent > most ? sent : most;
	}
	return (most & ~REPL_SENT_FREELY) - 1; /* 0: REPL_NOBODY_FOLLOWS */
}

void
repl_publish_sent(struct repl_lcore *l)
{
	if (l->replicas != NULL && replica_update_sent(l))
		reply_fences_wake(&l->node->fences);
}

void
repl_owe_select(struct repl *repl)
{
	atomic_store(&repl->select_due, true);
	repl->stream_db = 0;
	/* The feeds of several lcores return there anyway (feed.h "Database of the feed"). */
	if (repl->lcores == 1)
		server_feed(repl->group->servers[0])->db = 0;
}

/* select_due is cleared only when the SELECT is in the stream, so that no other lcore's write can
 * get ahead of it. Two lcores may both append one, which is harmless. */
void
repl_feed_select(struct repl_lcore *l)
{
	if (!atomic_load(&l->node->select_due))
		return;
	stream_append(&l->node->stream, l->self, SPAN(FED_SELECT "$1\r\n0\r\n"));
	atomic_store(&l->node->select_due, false);
}

bool
repl_splits(const struct repl_lcore *l)
{
	return !node_follows(l->node->group) || atomic_load(&l->node->primary_splits);
}

unsigned
repl_kinds_lacked(const struct repl_lcore *l)
{
	unsigned kinds = feed_kinds_lacked(l->node->group);
	for (unsigned kind = 0; kind < NEWER_KINDS; kind++)
		if (l->now_us < atomic_load(&l->node->lacked_until_us[kind]))
			kinds |= 1u << kind;
	return kinds;
}

void
repl_mark_received(struct repl *repl, const struct command *command, uint64_t offset)
{
	if (command == NULL || strcmp(command->since, "7.1") < 0)
		return;
	bool of_stream = strcmp(command->group, "stream") == 0;
	stream_mark(&repl->stream, of_stream ? NEWER_STREAMS : NEWER_FIELD_TIMES, offset + 1);
}

static void
mark_fed(struct repl_lcore *l, uint64_t end)
{
	struct feed *f = server_feed(l->server);
	for (; f->unmarked != 0; f->unmarked &= f->unmarked - 1)
		stream_mark(&l->node->stream, (unsigned)__builtin_ctz(f->unmarked), end);
}

/* The only data lcore knows where its next bytes belong, and writes them there at once. */
static void
lend_stream(struct stream *stream, struct feed *feed)
{
	size_t size;
	uint8_t *at = stream_lend(stream, &size, feed_give_back, feed);
	feed_borrow(feed, at, size);
}

void
repl_flush(struct repl_lcore *l)
{
	persist_count_changes(l->persist, keyspace_counters(server_keys(l->server)));
	if (server_feed(l->server)->len == 0)
		return;
	bool due = atomic_load_explicit(&l->node->select_due, memory_order_acquire);
	if (due) /* the SELECT would overwrite bytes that were taken from the stream's memory */
		feed_give_back(server_feed(l->server));
	struct span bytes = feed_take(l->server);
	if (bytes.len == 0)
		return; /* a transaction is half done, and is appended whole */
	DASSERT(!group_has(l->node->group, STOP_NOT_LEADING));
	if (due && !span_begins(bytes, SPAN(FED_SELECT)))
		repl_feed_select(l);
	uint64_t end = stream_append(&l->node->stream, l->self, bytes);
	mark_fed(l, end);
	if (due)
		atomic_store(&l->node->select_due, false);
	if (l->node->lcores == 1) {
		l->node->stream_db = server_feed(l->server)->db;
		lend_stream(&l->node->stream, server_feed(l->server));
	}
	repl_wake_senders(l);
}

void
repl_flush_all(const struct repl *repl)
{
	for (unsigned i = 0; i < repl->lcores; i++)
		repl_flush(repl_of(repl, i));
	if (group_has(repl->group, STOP_OWES_HISTORY) &&
	    stream_end(&repl->stream) != repl->owed_offset)
		forget_history(repl_of(repl, 0));
}
