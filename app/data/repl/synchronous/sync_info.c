/* app/data/repl/synchronous/sync_info.c - the fields of sync-replication in INFO replication. */
#include "app/data/repl/synchronous/sync_info.h"

#include "app/data/repl/repl.h"
#include "app/data/stream/peers.h"
#include "app/db/exec/admit/set_gate.h"
#include "app/db/exec/info_fields.h"
#include "proto/base/elapsed.h"

/* A member that runs is heard at least once a second. */
#define RECENT_US 2000000

static bool
is_recent(const struct repl_lcore *l, uint64_t at_us)
{
	return at_us != 0 && elapsed(at_us, l->now_us) < RECENT_US;
}

static bool
sibling_answers(const struct repl_lcore *l, const struct node_id *id)
{
	struct peer peer;
	uint32_t index = peers_find(l->node->peers, (struct span){id->bytes, NODE_ID_LEN}, &peer);
	return index != PEER_NONE && !peer.has_failed && is_recent(l, peer.acked_ms * 1000);
}

/* The set must be linked. */
static bool
set_answers(const struct repl_lcore *l)
{
	const struct sync_repl *s = &l->node->sync_repl;
	for (uint32_t i = 0; i < s->record.roster.set.count; i++)
		if (!is_recent(l, atomic_load(&s->commit.counted_links[i]->acked_at_us)))
			return false;
	return true;
}

/* A replica for which the shard has room is about to become a member. */
static bool
replica_is_ready(const struct repl_lcore *l)
{
	const struct repl *repl = l->node;
	const struct config *config = server_config(l->server);
	const struct sync_set *members = &repl->sync_repl.record.roster.members;
	struct node_id me = sync_repl_own_id(repl);
	for (uint32_t i = 0; i < members->count; i++)
		if (!node_id_equal(&members->ids[i], &me) && !sibling_answers(l, &members->ids[i]))
			return false;
	return sync_set_has(members, &me) || members->count == SYNC_SET_MAX ||
	       !config->sync_eligible || config->cluster_replica_no_failover == NO_FAILOVER_YES;
}

bool
sync_repl_is_complete(const struct repl_lcore *l)
{
	const struct repl *repl = l->node;
	const struct sync_repl *s = &repl->sync_repl;
	const struct roster *roster = &s->record.roster;
	bool is_complete =
		s->whole && !roster->pending && roster->set.count == roster->members.count;
	if (group_is_replica_set(repl->group) && roster->members.count < SYNC_SET_MAX)
		return false;
	if (node_follows(repl->group))
		return repl_facts_link_up(repl->facts) &&
		       (s->unguarded ||
			(is_complete && is_recent(l, s->record_us) && replica_is_ready(l)));
	return is_complete && commit_has_roster(repl) && s->refusal != SYNC_REPL_NO_LEASE &&
	       commit_linked(repl) == roster->members.count && set_answers(l);
}

/* Returns false while a node of a replica set sends its clients away, or lets them wait. */
static bool
serves_its_set(const struct server_group *group)
{
	if (!group_is_replica_set(group))
		return true;
	enum set_state state = set_state_of(group);
	return state == SET_PRIMARY || state == SET_REPLICA;
}

static bool
arbiter_is_apart(const struct repl *repl)
{
	const struct roster *roster = &repl->sync_repl.record.roster;
	const struct tiebreak_orders *orders = &repl->sync_repl.orders.tiebreaks;
	return commit_has_roster(repl) && !roster->pending && orders->is_apart &&
	       orders->wanted.number == roster->tiebreak.number;
}

static const char *
waits_for(const struct repl *repl)
{
	return group_is_new_member(repl->group) ? set_wait_name(atomic_load(&repl->set.wait))
						: sync_wait_name(repl->sync_repl.orders.wait);
}

#define IDS_TEXT_MAX ((size_t)SYNC_SET_MAX * (NODE_ID_LEN + 1))

static const char *
join_ids(const struct sync_set *set, char text[IDS_TEXT_MAX])
{
	struct text t = {.at = text, .size = IDS_TEXT_MAX};
	for (uint32_t i = 0; i < set->count; i++)
		text_add(&t, "%s%.*s", i > 0 ? "," : "", NODE_ID_LEN,
			 (const char *)set->ids[i].bytes);
	text[t.len] = '\0';
	return text;
}

void
sync_repl_info(const struct repl_lcore *l, struct text *out)
{
	const struct repl *repl = l->node;
	const struct sync_repl *s = &repl->sync_repl;
	if (!s->on)
		return;
	bool leading = s->commit.leading;
	uint64_t end = stream_end(&repl->stream), committed = atomic_load(&repl->fences.committed);
	uint64_t until_us = leading ? atomic_load(&repl->fences.lease_until_us) : s->lease_until_us;
	long lease_ms = until_us == UINT64_MAX ? -1 : (long)(elapsed(l->now_us, until_us) / 1000);
	const struct roster *roster = &s->record.roster;
	const _Atomic uint32_t *refused = s->psyncs_refused;
	char members[IDS_TEXT_MAX], set[IDS_TEXT_MAX], arbiter[IDS_TEXT_MAX];
	struct sync_set arbiters = {roster->tiebreak.number != 0, {roster->tiebreak.arbiter}};
	const struct info_field fields[] = {
		INFO_NUMBER("sync_replication", 1),
		INFO_NUMBER("sync_whole", s->whole),
		INFO_NUMBER("sync_ready", sync_repl_is_complete(l) && serves_its_set(repl->group)),
		INFO_TEXT("sync_members", join_ids(&roster->members, members)),
		INFO_TEXT("sync_set", join_ids(&roster->set, set)),
		INFO_NUMBER("sync_set_size", roster->set.count),
		INFO_NUMBER("sync_set_changing",
			    leading && (roster->pending || !commit_has_roster(repl))),
		INFO_NUMBER("sync_set_linked", leading ? commit_linked(repl) : 0),
		INFO_TEXT("sync_arbiter", join_ids(&arbiters, arbiter)),
		INFO_NUMBER("sync_arbiter_apart", arbiter_is_apart(repl)),
		INFO_NUMBER("sync_epoch", s->record.epoch),
		INFO_NUMBER("sync_promise", s->orders.promised_epoch),
		INFO_NUMBER("sync_committed_offset",
			    leading ? (committed < end ? committed : end) : 0),
		INFO_SIGNED("sync_lease_ms", lease_ms),
		INFO_TEXT("sync_refusal", sync_refusal_name(s->refusal)),
		INFO_TEXT("sync_waits_for", waits_for(repl)),
		INFO_NUMBER("sync_psync_refused_not_whole", refused[SYNC_REPL_NOT_WHOLE]),
		INFO_NUMBER("sync_psync_refused_outsider", refused[SYNC_REPL_OUTSIDER]),
	};
	INFO_ADD(out, fields);
}
