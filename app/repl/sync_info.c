/* app/repl/sync_info.c - the fields of sync-replication in INFO replication. */
#include "app/repl/repl.h"
#include "app/server/text.h"
#include "proto/base/elapsed.h"

void
lossless_info(const struct repl_lcore *l, struct text *out)
{
	const struct repl *repl = l->node;
	const struct lossless *s = &repl->lossless;
	if (!s->on)
		return;
	bool leading = s->commit.leading;
	uint64_t end = stream_end(&repl->stream), committed = atomic_load(&repl->fences.committed);
	uint64_t until_us = leading ? atomic_load(&repl->fences.lease_until_us) : s->lease_until_us;
	text_add(out, "sync_replication:1\r\nsync_whole:%d\r\nsync_set:", s->whole);
	for (uint32_t i = 0; i < s->record.roster.set.count; i++)
		text_add(out, "%s%.*s", i > 0 ? "," : "", NODE_ID_LEN,
			 (const char *)s->record.roster.set.ids[i].bytes);
	text_add(out, "\r\nsync_set_size:%u\r\nsync_set_changing:%d\r\nsync_set_linked:%u\r\n",
		 s->record.roster.set.count,
		 leading && (s->record.roster.pending || !commit_has_roster(repl)),
		 leading ? commit_linked(repl) : 0);
	text_add(out, "sync_epoch:%lu\r\nsync_promise:%lu\r\n", s->record.epoch, s->orders.promise);
	text_add(out, "sync_committed_offset:%lu\r\nsync_lease_ms:%ld\r\n",
		 leading ? (committed < end ? committed : end) : 0,
		 until_us == UINT64_MAX ? -1L : (long)(elapsed(l->now_us, until_us) / 1000));
	text_add(out, "sync_refusal:%s\r\n", sync_refusal_name(s->refusal));
	text_add(out, "sync_waits_for:%s\r\n", sync_wait_name(s->orders.wait));
	text_add(out, "sync_psync_refused_not_whole:%u\r\nsync_psync_refused_outsider:%u\r\n",
		 atomic_load(&s->psyncs_refused[LOSSLESS_NOT_WHOLE]),
		 atomic_load(&s->psyncs_refused[LOSSLESS_OUTSIDER]));
}
