/* app/data/repl/sync_info.c - the fields of sync-replication in INFO replication. */
#include "app/data/repl/repl.h"
#include "app/data/stream/peers.h"
#include "app/db/exec/text.h"
#include "proto/base/elapsed.h"

static bool
has_failed(const struct repl *repl, const struct node_id *id)
{
	struct peer peer;
	return peers_find(repl->peers, (struct span){id->bytes, NODE_ID_LEN}, &peer) == PEER_NONE ||
	       peer.has_failed;
}

/* A replica for which the shard has room is about to become a member. */
static bool
replica_is_ready(const struct repl_lcore *l)
{
	const struct repl *repl = l->node;
	const struct config *config = server_config(l->server);
	const struct sync_set *members = &repl->lossless.record.roster.members;
	struct node_id me = lossless_own_id(repl);
	for (uint32_t i = 0; i < members->count; i++)
		if (has_failed(repl, &members->ids[i]))
			return false;
	return sync_set_has(members, &me) || members->count == SYNC_SET_MAX ||
	       !config->sync_eligible || config->cluster_replica_no_failover;
}

/* Returns whether the shard is as complete as it can be, so that another node may be restarted.
 * That includes a new shard, and one of two nodes. */
static bool
is_ready(const struct repl_lcore *l)
{
	const struct repl *repl = l->node;
	const struct lossless *s = &repl->lossless;
	const struct roster *roster = &s->record.roster;
	bool is_complete = s->whole && roster->set.count == roster->members.count;
	if (repl->role == REPL_REPLICA)
		return repl_facts_link_up(repl->facts) &&
		       (s->unguarded || (is_complete && replica_is_ready(l)));
	return is_complete && commit_has_roster(repl) && s->refusal != LOSSLESS_NO_LEASE &&
	       commit_linked(repl) == roster->members.count;
}

static void
add_ids(struct text *out, const char *name, const struct sync_set *set)
{
	text_add(out, "%s:", name);
	for (uint32_t i = 0; i < set->count; i++)
		text_add(out, "%s%.*s", i > 0 ? "," : "", NODE_ID_LEN,
			 (const char *)set->ids[i].bytes);
	text_add(out, "\r\n");
}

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
	text_add(out, "sync_replication:1\r\nsync_whole:%d\r\nsync_ready:%d\r\n", s->whole,
		 is_ready(l));
	add_ids(out, "sync_members", &s->record.roster.members);
	add_ids(out, "sync_set", &s->record.roster.set);
	text_add(out, "sync_set_size:%u\r\nsync_set_changing:%d\r\nsync_set_linked:%u\r\n",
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
