/* app/data/repl/synchronous/commit.c - commits, heartbeats, and changes of the roster. */
#include "app/data/repl/synchronous/commit.h"

#include <stdio.h>
#include <string.h>

#include "app/data/repl/primary/replicas_internal.h"
#include "app/data/repl/repl.h"
#include "app/data/stream/peers.h"
#include "proto/base/elapsed.h"

/* L. Replicas get this long to answer, also if the lease is shorter. */
static uint64_t
patience_us(const struct repl_lcore *l)
{
	return sync_lease_ms(server_config(l->server)->cluster_node_timeout_ms) * 1000;
}

/* A takeover after a host loss waits for the lease. See RULES.md "Short lease". */
static uint64_t
lease_us(const struct repl_lcore *l)
{
	uint64_t shard_us = server_config(l->server)->cluster_shard_timeout_ms * UINT64_C(1000);
	return shard_us != 0 && shard_us < patience_us(l) ? shard_us : patience_us(l);
}

static uint64_t
committed(const struct repl *repl)
{
	return atomic_load(&repl->fences.committed);
}

static void
set_fences(struct repl *repl, uint64_t offset, uint64_t lease_until_us)
{
	atomic_store(&repl->fences.committed, offset);
	atomic_store(&repl->fences.lease_until_us, lease_until_us);
	repl->sync_repl.commit.serves_until_us = lease_until_us;
	repl->sync_repl.commit.renewal_count = 0;
}

/* ---- links ---- */

/* The entry may go to another replica at any time, but only a barrier sets in_mode again. */
static uint64_t
acked_on(const struct replica_entry *link)
{
	uint64_t acked = link != NULL ? atomic_load(&link->acked) : 0;
	return link != NULL && atomic_load(&link->in_mode) ? acked : 0;
}

/* Returns the index of the replica's link in this epoch, or -1. */
static int
link_of(const struct repl *repl, const struct node_id *id)
{
	const struct commit *c = &repl->sync_repl.commit;
	for (uint64_t left = c->linked; left != 0; left &= left - 1)
		if (node_id_equal(&c->links[__builtin_ctzll(left)].id, id))
			return __builtin_ctzll(left);
	return -1;
}

static void
count_set(struct repl *repl)
{
	const struct sync_set *set = &repl->sync_repl.record.roster.set;
	for (uint32_t i = 0; i < set->count; i++) {
		int link = link_of(repl, &set->ids[i]);
		repl->sync_repl.commit.counted_links[i] = link >= 0 ? &repl->replicas[link] : NULL;
	}
}

void
commit_greet(struct repl_lcore *l, uint64_t promise, struct resp_writer *w)
{
	struct repl *repl = l->node;
	struct commit *c = &repl->sync_repl.commit;
	const char *error = sync_repl_refuse_psync(repl, true);
	if (error != NULL) {
		resp_error(w, error);
		return;
	}
	char line[RECORD_SIZE_MAX];
	struct node_id me = sync_repl_own_id(repl);
	uint8_t first[ROSTER_TEXT_MAX];
	bool is_saved = atomic_load(&repl->sync_repl.hold.from) == MARK_NOT_HELD;
	size_t len = is_saved ? roster_format(&c->first, first) : 0;
	snprintf(line, sizeof(line), "EPOCH %.*s %lu %lu MARKS%s%.*s", NODE_ID_LEN,
		 (const char *)me.bytes, repl->sync_repl.record.epoch, stream_end(&repl->stream),
		 len > 0 ? " " : "", (int)len, (const char *)first);
	resp_simple(w, line);
	if (promise <= repl->sync_repl.record.epoch || promise <= atomic_load(&c->outbid_by))
		return;
	atomic_store(&c->outbid_by, promise);
	idle_wake(&repl->idles[0]);
}

/* The link that is accepted last need not be the live one: the PSYNC of a process that has died may
 * have waited for a snapshot. So the other link is ended, and a live replica connects again. */
static void
end_link(struct repl *repl, int link)
{
	repl->sync_repl.commit.linked &= ~(UINT64_C(1) << link);
	for (unsigned i = 0; i < repl->lcores; i++)
		for (struct replica *r = repl_of(repl, i)->replicas; r != NULL; r = r->next)
			if (r->entry == &repl->replicas[link] && atomic_load(&r->entry->in_mode))
				replica_cut_off(r->lcore, r, CUT_REPLACED);
}

void
commit_accept(struct repl *repl, struct replica_entry *entry, const struct replica_terms *terms)
{
	struct commit *c = &repl->sync_repl.commit;
	unsigned index = (unsigned)(entry - repl->replicas);
	int earlier = link_of(repl, &terms->id);
	if (earlier >= 0 && earlier != (int)index)
		end_link(repl, earlier);
	c->linked |= UINT64_C(1) << index;
	c->links[index] =
		(struct commit_link){terms->id, terms->eligible, stream_end(&repl->stream)};
	atomic_store(&entry->in_mode, true);
	count_set(repl);
	c->record_at_us = 0; /* that record makes it whole (RULES.md "Whole node") */
}

uint32_t
commit_linked(const struct repl *repl)
{
	const struct commit *c = &repl->sync_repl.commit;
	uint32_t count = 0;
	for (uint32_t i = 0; i < repl->sync_repl.record.roster.set.count; i++) {
		const struct replica_entry *link = c->counted_links[i];
		count += link != NULL && atomic_load(&link->state) == REPLICA_ONLINE &&
			 atomic_load(&link->in_mode);
	}
	return count;
}

bool
commit_has_roster(const struct repl *repl)
{
	return repl->sync_repl.commit.leading &&
	       committed(repl) >= repl->sync_repl.commit.first_end;
}

/* The set commits nothing before its own record, so also not what we have inherited. See RULES.md
 * "Commit". */
void
commit_on_ack(const struct repl_lcore *l)
{
	struct repl *repl = l->node;
	const struct commit *c = &repl->sync_repl.commit;
	uint32_t count = repl->sync_repl.record.roster.set.count;
	if (!c->leading || count == 0)
		return;
	uint64_t offset = acked_on(c->counted_links[0]);
	if (count == SYNC_SET_MAX) {
		uint64_t other = acked_on(c->counted_links[1]);
		bool needs_both = server_config(l->server)->min_sync_replicas == SYNC_SET_MAX;
		offset = (other < offset) == needs_both ? other : offset;
	}
	uint64_t before = committed(repl);
	while (offset > before && offset >= c->first_end &&
	       !atomic_compare_exchange_weak(&repl->fences.committed, &before, offset))
		;
}

/* ---- records and the lease ---- */

static void
await_renewal(struct commit *c, struct commit_renewal renewal)
{
	ASSERT(c->renewal_count == 0 || c->renewals[c->renewal_count - 1].end < renewal.end);
	c->renewal_count += c->renewal_count < COMMIT_RENEWALS_MAX;
	c->renewals[c->renewal_count - 1] = renewal;
}

static void
mark_record(const struct repl_lcore *l)
{
	struct commit *c = &l->node->sync_repl.commit;
	if (l->now_us < c->mark_at_us)
		return;
	c->previous_end = c->marked_end;
	c->marked_end = c->last_end;
	c->mark_at_us = l->now_us + (patience_us(l) - lease_us(l)) / COMMIT_RENEWALS_MAX;
}

/* With an empty set no replica can take over, so the lease does not end. */
static void
append_record(struct repl_lcore *l)
{
	struct repl *repl = l->node;
	struct sync_repl *s = &repl->sync_repl;
	struct commit *c = &s->commit;
	char command[RECORD_SIZE_MAX];
	bool hands_over = repl->persist->shutdown.state == SHUTDOWN_HANDING_OVER;
	uint64_t lease_ms = s->orders.gives_up_lease || hands_over ? 0 : lease_us(l) / 1000;
	s->report_is_due |= (lease_ms == 0) != (s->record.lease_ms == 0);
	s->record.lease_ms = lease_ms;
	if (lease_ms == 0 && s->record.roster.set.count > 0) {
		atomic_store(&repl->fences.lease_until_us, 0);
		c->serves_until_us = 0;
		c->renewal_count = 0;
	}
	struct span bytes = {(const uint8_t *)command, record_format(&s->record, command)};
	c->last_end = stream_append(&repl->stream, l->self, bytes);
	mark_record(l);
	repl_wake_senders(l);
	c->record_at_us = l->now_us + lease_us(l) / COMMIT_RENEWALS_MAX;
	if (lease_ms > 0 && s->record.roster.set.count > 0)
		await_renewal(c,
			      (struct commit_renewal){c->last_end, l->now_us + lease_us(l) / 8 * 7,
						      l->now_us + patience_us(l) / 8 * 7});
}

static bool
renewal_is_committed(const struct repl *repl)
{
	const struct commit *c = &repl->sync_repl.commit;
	return c->renewal_count > 0 && c->renewals[0].end <= committed(repl);
}

/* Reads that ran without a lease wait for one more record (app/node/requests/fence.c). */
static void
renew_lease(struct repl_lcore *l)
{
	struct repl *repl = l->node;
	struct commit *c = &repl->sync_repl.commit;
	while (renewal_is_committed(repl)) {
		if (atomic_exchange(&repl->fences.lease_until_us, c->renewals[0].until_us) <=
		    l->now_us)
			c->record_at_us = 0;
		c->serves_until_us = c->renewals[0].serves_until_us;
		memmove(c->renewals, c->renewals + 1, --c->renewal_count * sizeof(c->renewals[0]));
	}
}

/* Returns whether the link is that of a replica that may be in the set, and that is less than two
 * marked records behind. */
static bool
keeps_up(const struct repl *repl, int link)
{
	const struct commit *c = &repl->sync_repl.commit;
	uint64_t acked = link >= 0 ? acked_on(&repl->replicas[link]) : 0;
	return link >= 0 && c->links[link].eligible && acked > c->links[link].began_at &&
	       acked >= c->previous_end;
}

static bool
has_links(const struct repl *repl)
{
	return atomic_load(&repl->senders) != 0;
}

/* Time is counted in heartbeats, so a pause of this node does not make its replica late. See
 * RULES.md "Tiebreak". */
static void
watch_stall(const struct repl_lcore *l)
{
	struct repl *repl = l->node;
	struct sync_repl *s = &repl->sync_repl;
	struct commit *c = &s->commit;
	bool sends = atomic_load(&s->hold.from) == MARK_NOT_HELD &&
		     server_allows(l->server, ACTION_APPEND) && !s->orders.gives_up_lease &&
		     !l->hangs;
	if (s->record.roster.tiebreak.number != 0 && sends && committed(repl) == c->stalled_at &&
	    (c->stalled_at < c->last_end || commit_linked(repl) == 0)) {
		c->stalled_us += lease_us(l) / COMMIT_RENEWALS_MAX;
		return;
	}
	s->report_is_due |= c->replica_is_late;
	c->replica_is_late = false;
	c->stalled_us = 0;
	c->stalled_at = committed(repl);
}

/* A new roster takes longer, because the replica must save it. The verdict needs a barrier: if the
 * lcore with the link hangs, the tiebreak must be left to the replica. */
static bool
replica_becomes_late(const struct repl_lcore *l)
{
	const struct commit *c = &l->node->sync_repl.commit;
	return c->stalled_us != 0 && !c->replica_is_late &&
	       c->stalled_us >= (commit_has_roster(l->node) ? lease_us(l) : patience_us(l));
}

/* While a handover waits for the clients' ACKs, the lease goes on. A reply that is made without one
 * needs a further record, and the handover would wait for that reply. */
static bool
may_renew(const struct repl_lcore *l)
{
	const struct repl *repl = l->node;
	uint32_t stops = server_stops(l->server);
	if (atomic_load(&repl->facts->unreceived) == 0 || repl->sync_repl.record.lease_ms == 0)
		return stops_allow(stops, ACTION_APPEND);
	bool hands_over =
		(stops & STOP_HANDOVER) && repl->persist->shutdown.state == SHUTDOWN_WAITING;
	return stops_allow(stops & ~(STOP_FAILOVER | (hands_over ? STOP_SHUTDOWN : 0)),
			   ACTION_APPEND);
}

static void
heartbeat(struct repl_lcore *l)
{
	struct repl *repl = l->node;
	struct sync_repl *s = &repl->sync_repl;
	const struct sync_set *members = &s->record.roster.members;
	for (uint32_t i = 0; i < members->count; i++)
		if (keeps_up(repl, link_of(repl, &members->ids[i])))
			s->commit.kept_up_us[i] = l->now_us;
	s->commit.looks_at_roster = true;
	watch_stall(l);
	if (has_links(repl) && may_renew(l) && !s->orders.gives_up_lease && !l->hangs)
		append_record(l);
	else
		s->commit.record_at_us = l->now_us + lease_us(l) / COMMIT_RENEWALS_MAX;
}

void
commit_give_up_lease(struct repl_lcore *first)
{
	if (first->node->sync_repl.commit.leading)
		append_record(first);
}

/* Without members our mark is what keeps an old primary from returning with less than we show. */
static bool
may_serve_alone(const struct repl *repl)
{
	const struct sync_repl *s = &repl->sync_repl;
	return s->record.roster.set.count == 0 && committed(repl) != UINT64_MAX &&
	       atomic_load(&s->hold.from) == MARK_NOT_HELD;
}

static void
serve_alone(struct repl *repl)
{
	if (!may_serve_alone(repl))
		return;
	set_fences(repl, UINT64_MAX, UINT64_MAX);
	reply_fences_wake(&repl->fences);
}

void
commit_turn(struct repl_lcore *first)
{
	struct sync_repl *s = &first->node->sync_repl;
	struct commit *c = &s->commit;
	uint64_t outbid_by = atomic_load(&c->outbid_by);
	s->report_is_due |= outbid_by != c->outbid_seen;
	c->outbid_seen = outbid_by;
	c->looks_at_roster = c->looks_at_roster && commit_wants_barrier(first);
	renew_lease(first);
	serve_alone(first->node);
	if (s->orders.gives_up_lease && s->record.lease_ms > 0)
		append_record(first);
	else if (first->now_us >= c->record_at_us)
		heartbeat(first);
}

bool
commit_has_work(const struct repl *repl)
{
	const struct commit *c = &repl->sync_repl.commit;
	return renewal_is_committed(repl) || may_serve_alone(repl) ||
	       atomic_load(&c->outbid_by) != c->outbid_seen;
}

uint64_t
commit_next_at(const struct repl_lcore *first)
{
	const struct commit *c = &first->node->sync_repl.commit;
	return sooner(c->record_at_us,
		      c->serves_until_us > first->now_us ? c->serves_until_us : UINT64_MAX);
}

/* ---- epochs ---- */

/* The other lcores send nothing meanwhile, because they are inside the barrier. */
static void
append_roster(struct repl_lcore *l, const struct roster *roster)
{
	struct repl *repl = l->node;
	struct sync_repl *s = &repl->sync_repl;
	uint64_t begin = stream_end(&repl->stream);
	if (!s->commit.leading || !sync_set_equal(&roster->members, &s->record.roster.members))
		s->commit.kept_up_us[0] = s->commit.kept_up_us[1] = l->now_us;
	s->commit.leading = true;
	stops_set(repl->group, STOP_NOT_LEADING, false);
	s->commit.stalled_us = 0;
	s->commit.replica_is_late = false;
	s->record.epoch = roster->since.epoch;
	s->record.roster = *roster;
	count_set(repl);
	append_record(l);
	s->commit.first_end = s->commit.last_end;
	ASSERT(begin < s->commit.first_end);
	mark_on_record(repl, begin, s->commit.first_end);
}

/* A link counts only in the epoch in which it was made, so the replicas have to connect again. */
void
commit_begin_epoch(struct repl_lcore *first, const struct roster *roster)
{
	struct repl *repl = first->node;
	struct commit *c = &repl->sync_repl.commit;
	if (!c->leading)
		set_fences(repl, 0, 0);
	else if (roster->set.count == 0)
		set_fences(repl, UINT64_MAX, UINT64_MAX);
	repl_drop_replicas(repl);
	c->linked = 0;
	c->first = *roster;
	c->outbid_seen = 0;
	atomic_store(&c->outbid_by, 0);
	repl_feed_everywhere(first, true);
	append_roster(first, roster);
	serve_alone(repl);
}

void
commit_stop(struct repl *repl)
{
	repl->sync_repl.commit.leading = false;
	stops_set(repl->group, STOP_NOT_LEADING, repl->sync_repl.on);
	repl->sync_repl.commit.outbid_seen = 0;
	set_fences(repl, UINT64_MAX, UINT64_MAX);
}

/* ---- changes of the roster (RULES.md "Roster change") ---- */

static bool
is_follower(const struct sync_orders *orders, const struct node_id *id)
{
	for (uint32_t i = 0; i < orders->follower_count; i++)
		if (node_id_equal(&orders->followers[i], id))
			return true;
	return false;
}

static uint64_t
zone_of(const struct sync_orders *orders, const struct node_id *id)
{
	for (uint32_t i = 0; i < orders->follower_count; i++)
		if (node_id_equal(&orders->followers[i], id))
			return orders->follower_zones[i];
	return 0;
}

/* Returns whether the replica is known to be in a zone that no other member is in. */
static bool
adds_a_zone(const struct sync_repl *s, const struct node_id *id)
{
	struct sync_set others = sync_set_without(&s->record.roster.members, id);
	uint64_t zone = zone_of(&s->orders, id);
	for (uint32_t i = 0; i < others.count; i++)
		if (zone_of(&s->orders, &others.ids[i]) == zone)
			return false;
	return zone != 0 && zone != s->orders.zone;
}

/* In a healthy shard, a member that shares its zone makes way for a spare in a further zone. */
static void
spread_members(const struct sync_repl *s, struct roster_links *links)
{
	if (links->spare == NULL || links->keep_up.count < SYNC_SET_MAX ||
	    !adds_a_zone(s, links->spare))
		return;
	for (uint32_t i = 0; i < SYNC_SET_MAX && links->leave.count == 0; i++) {
		const struct node_id *id = &links->keep_up.ids[i];
		if (zone_of(&s->orders, id) != 0 && !adds_a_zone(s, id))
			sync_set_add(&links->leave, id);
	}
}

static void
find_spare(const struct repl *repl, struct roster_links *links)
{
	const struct sync_repl *s = &repl->sync_repl;
	for (uint64_t left = s->commit.linked; left != 0; left &= left - 1) {
		const struct commit_link *link = &s->commit.links[__builtin_ctzll(left)];
		if (roster_names(&s->record.roster, &link->id) ||
		    !keeps_up(repl, __builtin_ctzll(left)) || !is_follower(&s->orders, &link->id))
			continue;
		if (links->spare != NULL &&
		    (adds_a_zone(s, links->spare) || !adds_a_zone(s, &link->id)))
			continue;
		links->spare = &link->id;
	}
}

static struct roster_links
links_of(const struct repl_lcore *l)
{
	const struct repl *repl = l->node;
	const struct sync_repl *s = &repl->sync_repl;
	const struct sync_set *members = &s->record.roster.members;
	uint64_t timeout_us = server_config(l->server)->cluster_node_timeout_ms * UINT64_C(1000);
	struct roster_links links = {.committed = commit_has_roster(repl)};
	for (uint32_t i = 0; i < members->count; i++) {
		const struct node_id *id = &members->ids[i];
		int link = link_of(repl, id);
		if (keeps_up(repl, link))
			sync_set_add(&links.keep_up, id);
		else if (elapsed(s->commit.kept_up_us[i], l->now_us) > timeout_us)
			sync_set_add(&links.lag, id);
		if (!is_follower(&s->orders, id) || (link >= 0 && !s->commit.links[link].eligible))
			sync_set_add(&links.leave, id);
	}
	find_spare(repl, &links);
	if (server_config(l->server)->min_sync_replicas < SYNC_SET_MAX) /* else writes would stop */
		spread_members(s, &links);
	links.tiebreaks = s->orders.tiebreaks;
	return links;
}

/* Returns whether the roster is to change now, and to what. Each roster is saved before the
 * next. */
static bool
next_roster(const struct repl_lcore *l, struct roster *next)
{
	const struct sync_repl *s = &l->node->sync_repl;
	bool is_complete = s->record.roster.set.count == SYNC_SET_MAX;
	if ((is_complete && !s->commit.looks_at_roster) || s->orders.asks ||
	    atomic_load(&s->hold.from) != MARK_NOT_HELD || !server_allows(l->server, ACTION_APPEND))
		return false;
	struct roster_links links = links_of(l);
	*next = s->record.roster;
	return roster_change(next, &links);
}

static void
log_missing(struct repl_lcore *l, const struct sync_set *some, const struct sync_set *others,
	    enum note_level level, const char *what)
{
	char label[PEER_LABEL_MAX];
	for (uint32_t i = 0; i < some->count; i++)
		if (!sync_set_has(others, &some->ids[i]))
			notes_add(l->notes, level, "Replica %s %s.",
				  peers_label(l->node->peers, &some->ids[i], label), what);
}

bool
commit_wants_barrier(const struct repl_lcore *first)
{
	struct roster next;
	return replica_becomes_late(first) || next_roster(first, &next);
}

/* The last ACK of a replica that has just failed is recent enough to let it join again. */
static void
await_new_ack(struct repl *repl, const struct node_id *id)
{
	int link = link_of(repl, id);
	if (link >= 0)
		repl->sync_repl.commit.links[link].began_at = stream_end(&repl->stream);
}

static void
log_arbiter(struct repl_lcore *l, const struct roster *old, const struct roster *next)
{
	if (next->tiebreak.number == old->tiebreak.number)
		return;
	if (next->tiebreak.number != 0)
		notes_add(l->notes, NOTE_NOTICE, "Node %.*s becomes the arbiter of the shard.",
			  NODE_ID_LEN, (const char *)next->tiebreak.arbiter.bytes);
	else if (next->members.count == 1)
		notes_add(l->notes, NOTE_WARNING,
			  "The shard has no arbiter any more, so it needs both members.");
}

void
commit_act(struct repl_lcore *first)
{
	struct repl *repl = first->node;
	const struct roster *old = &repl->sync_repl.record.roster;
	struct roster next;
	repl->sync_repl.commit.replica_is_late |= replica_becomes_late(first);
	if (!next_roster(first, &next))
		return;
	if (next.members.count == 0)
		await_new_ack(repl, &old->members.ids[0]);
	log_arbiter(first, old, &next);
	if (old->set.count == 0)
		set_fences(repl, stream_end(&repl->stream), 0);
	if (next.set.count < old->set.count &&
	    server_config(first->server)->min_sync_replicas == SYNC_SET_MAX)
		reply_fences_abandon(&repl->fences); /* one ACK must not release them */
	log_missing(first, &next.set, &old->set, NOTE_NOTICE, "joins the synchronous set");
	log_missing(first, &old->set, &next.set, NOTE_WARNING,
		    next.members.count < old->members.count
			    ? "leaves the synchronous set"
			    : "leaves the synchronous set: it has not kept up for "
			      "cluster-node-timeout");
	log_missing(first, &old->members, &next.members, NOTE_NOTICE,
		    "is no longer a member of the shard");
	next.since.offset = stream_end(&repl->stream) + 1;
	append_roster(first, &next);
}
