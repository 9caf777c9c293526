/* app/data/repl/synchronous/sync_repl.c - obeys the gate's orders, and reports to it. */
#include "app/data/repl/synchronous/sync_repl.h"

#include "app/data/repl/repl.h"
#include "app/data/repl/repl_aof.h"
#include "app/data/repl/synchronous/promise.h"
#include "app/db/exec/admit/sync_wait.h"
#include "app/sys/threads/clock.h"

static bool
is_active(const struct repl_lcore *l)
{
	return l->node->sync_repl.on && l->self == 1;
}

/* The lcores have not started, or are inside a barrier. */
static void
switch_to(struct repl *repl, bool on)
{
	struct sync_repl *s = &repl->sync_repl;
	s->on = repl->group->is_synchronous = on;
	s->refusal = s->logged_refusal = SYNC_REPL_SERVES;
	s->unguarded = false;
	s->offered_epoch = 0;
	commit_stop(repl);
	promise_lose_data(repl);
	reply_fences_need(&repl->fences, FENCE_COMMITTED, on);
	stops_set(repl->group, STOP_NO_SYNC, on);
	if (on)
		return;
	atomic_store(&s->hold.from, MARK_NOT_HELD);
	sync_wait_restart(repl->group, STOP_NO_SYNC);
}

void
sync_repl_init(struct repl_lcore *first)
{
	struct repl *repl = first->node;
	repl->facts->first_idle = &repl->idles[0];
	switch_to(repl, server_config(first->server)->sync_replication);
}

struct node_id
sync_repl_own_id(const struct repl *repl)
{
	struct node_id id;
	for (unsigned i = 0; i < NODE_ID_LEN; i++)
		id.bytes[i] = atomic_load(&repl->facts->node_id[i]);
	return id;
}

/* ---- orders and reports ---- */

static bool
has_new_orders(const struct repl *repl)
{
	return atomic_load(&repl->facts->orders_version) != repl->sync_repl.orders_version;
}

static void
take_orders(const struct repl_lcore *l)
{
	struct repl *repl = l->node;
	struct sync_repl *s = &repl->sync_repl;
	struct sync_orders orders;
	uint32_t version;
	if (!has_new_orders(repl) ||
	    !shared_words_read(&repl->facts->orders_version, repl->facts->orders, &orders,
			       REPL_FACTS_WORDS(orders), &version))
		return;
	if (s->orders_version == 0 && (orders.saved_roster.exists || orders.promised_epoch != 0))
		s->lease_until_us = /* we may have given one just before we ended */
			clock_now_us(repl->clock) + SYNC_LEASE_MS_MAX * UINT64_C(1000);
	s->orders = orders;
	s->commit.looks_at_roster = true;
	s->orders_version = version;
	s->report_is_due = true;
}

static bool
stop_is_due(const struct sync_repl *s)
{
	return s->commit.leading && !s->orders.leads;
}

static bool
starves(const struct repl_lcore *l)
{
	enum sync_repl_refusal refusal = l->node->sync_repl.refusal;
	return (refusal == SYNC_REPL_NO_LEASE || refusal == SYNC_REPL_TOO_FEW_REPLICAS) &&
	       server_allows(l->server, ACTION_APPEND) && !sync_wait_is_busy(l->server);
}

/* Returns whether the facts of the report that change without an event are stale. */
static bool
report_is_stale(const struct repl_lcore *l)
{
	const struct sync_repl *s = &l->node->sync_repl;
	const struct sync_report *r = &s->report;
	return r->refuses != (s->refusal != SYNC_REPL_SERVES) || r->starves != starves(l) ||
	       r->committed != commit_has_roster(l->node) ||
	       r->disk_error != repl_aof_has_error(l->node, server_config(l->server));
}

/* Before each report the link is checked against the orders, so that obeyed is true. */
static void
report(struct repl_lcore *l)
{
	struct repl *repl = l->node;
	struct sync_repl *s = &repl->sync_repl;
	struct sync_report *r = &s->report;
	uint64_t end = s->has_history ? stream_end(&repl->stream) : 0;
	promise_obey(l);
	*r = (struct sync_report){
		.obeyed = stop_is_due(s) ? r->obeyed : s->orders.number,
		.position = {s->record.epoch, s->commit.leading ? SYNC_OFFSET_ALL : end},
		.roster = s->record.roster,
		.offered = s->offered,
		.record_ms = (s->record_us + 999) / 1000,
		.lease_until_ms = (s->lease_until_us + 999) / 1000,
		.offered_epoch = s->offered_epoch,
		.outbid_by = s->commit.outbid_seen,
		.is_current = s->on,
		.whole = s->whole,
		.leads = s->commit.leading,
		.file_vouches = repl_aof_kept_offset(repl) != UINT64_MAX,
		.roster_is_due = s->hold.is_due,
		.committed = commit_has_roster(repl),
		.refuses = s->refusal != SYNC_REPL_SERVES,
		.starves = starves(l),
		.replica_is_late = s->commit.leading && s->commit.replica_is_late,
		.disk_error = repl_aof_has_error(repl, server_config(l->server)),
		.unguarded = s->unguarded,
		.holds_lease = s->commit.leading && s->record.lease_ms > 0,
	};
	shared_words_write(&repl->facts->report_version, repl->facts->report, r,
			   REPL_FACTS_WORDS(*r));
	s->report_is_due = false;
	l->wakes_control = true;
}

/* ---- roles ---- */

static bool
switch_is_due(const struct sync_repl *s)
{
	return s->orders_version != 0 && s->orders.on != s->on;
}

/* Nothing is appended behind the offset of a shutdown's file (shutdown.h
 * "The stream ends with the file"). */
static bool
epoch_is_due(const struct repl *repl)
{
	const struct sync_repl *s = &repl->sync_repl;
	if (!s->on || !s->orders.leads || !stops_allow(group_stops(repl->group), ACTION_NEW_EPOCH))
		return false;
	return s->terms != s->orders.terms ||
	       (s->commit.leading && s->record.epoch != s->orders.epoch);
}

/* A primary that leads on in a new epoch keeps its members. See RULES.md "First record". */
static void
begin_epoch(struct repl_lcore *l)
{
	struct sync_repl *s = &l->node->sync_repl;
	struct roster first = s->terms != s->orders.terms ? s->orders.first : s->record.roster;
	if (first.since.epoch != s->orders.epoch)
		first.since = (struct sync_position){s->orders.epoch, 0};
	s->terms = s->orders.terms;
	s->whole = s->has_history = true;
	s->unguarded = false;
	s->offered_epoch = 0;
	commit_begin_epoch(l, &first);
}

static void
stop_leading(struct repl *repl)
{
	repl_flush_all(repl);
	commit_stop(repl);
	reply_fences_abandon(&repl->fences);
}

static void
follow_switch(struct repl_lcore *first)
{
	if (!switch_is_due(&first->node->sync_repl))
		return;
	switch_to(first->node, first->node->sync_repl.orders.on);
	promise_on_switch(first);
	repl_wake_senders(first);
}

bool
sync_repl_delays_role(struct repl_lcore *first, bool to_replica)
{
	struct repl *repl = first->node;
	take_orders(first);
	follow_switch(first);
	return repl->sync_repl.on && !to_replica && !repl->sync_repl.orders.is_primary;
}

void
sync_repl_change_role(struct repl_lcore *first, bool other_shard)
{
	struct repl *repl = first->node;
	struct sync_repl *s = &repl->sync_repl;
	if (!s->on)
		return;
	if (node_follows(repl->group) && s->commit.leading)
		stop_leading(repl);
	if (other_shard)
		promise_lose_data(repl);
	s->unguarded &= !node_follows(repl->group);
	if (epoch_is_due(repl))
		begin_epoch(first);
	sync_refusal_update(first);
	report(first);
}

/* ---- restarts (RULES.md "Whole node") ---- */

/* A mark that is ahead of a file shows that the file is not the one that vouched. */
void
sync_repl_restore(struct repl_lcore *first, int64_t epoch, bool vouched)
{
	struct repl *repl = first->node;
	struct sync_repl *s = &repl->sync_repl;
	const struct sync_note *note = &repl->facts->note;
	if (!s->on || s->whole)
		return;
	struct sync_position position = {epoch > 0 ? (uint64_t)epoch : 0,
					 stream_end(&repl->stream)};
	bool noted = note->exists && note->offset == position.offset &&
		     memcmp(note->history.bytes, repl->id, NODE_ID_LEN) == 0;
	s->has_history = true;
	s->whole = noted ||
		   (vouched && note->roster.exists && !sync_is_ahead(note->roster.since, position));
	s->record = (struct record){.epoch = noted ? note->epoch : position.epoch};
	if (s->whole) {
		s->record.roster = note->roster;
		notes_add(first->notes, NOTE_NOTICE, "sync-replication: %s.",
			  noted ? "the loaded data is all that this node had at its shutdown"
				: "the append-only file has all that this node has acknowledged");
	}
	if (noted)
		mark_on_record(repl, position.offset, position.offset);
	report(first);
}

/* ---- turns ---- */

void
sync_repl_turn(struct repl_lcore *l)
{
	struct sync_repl *s = &l->node->sync_repl;
	take_orders(l);
	if (!s->on)
		return;
	if (s->commit.leading)
		commit_turn(l);
	else
		promise_turn(l);
	mark_turn(l);
	sync_refusal_update(l);
	if (s->report_is_due || report_is_stale(l))
		report(l);
}

bool
sync_repl_wants_barrier(const struct repl_lcore *l)
{
	const struct repl *repl = l->node;
	const struct sync_repl *s = &repl->sync_repl;
	if (s->orders_version == 0 || (!s->on && !s->orders.on))
		return false;
	return repl_facts_role_is_settled(repl->facts) &&
	       (switch_is_due(s) || stop_is_due(s) || epoch_is_due(repl) ||
		(s->commit.leading && commit_wants_barrier(l)));
}

void
sync_repl_act(struct repl_lcore *l)
{
	struct sync_repl *s = &l->node->sync_repl;
	follow_switch(l);
	if (stop_is_due(s))
		stop_leading(l->node);
	else if (epoch_is_due(l->node))
		begin_epoch(l);
	else if (s->commit.leading)
		commit_act(l);
	if (s->on)
		sync_refusal_update(l);
	report(l);
}

bool
sync_repl_has_work(const struct repl_lcore *l)
{
	const struct sync_repl *s = &l->node->sync_repl;
	if (has_new_orders(l->node) || sync_repl_wants_barrier(l))
		return true;
	return s->on && (s->report_is_due || mark_has_work(l->node) || report_is_stale(l) ||
			 (s->commit.leading && commit_has_work(l->node)));
}

uint64_t
sync_repl_next_at(const struct repl_lcore *l)
{
	return is_active(l) && l->node->sync_repl.commit.leading ? commit_next_at(l) : UINT64_MAX;
}
