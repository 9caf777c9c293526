/* app/repl/lossless.c - obeys the gate's orders, and reports to it. */
#include "app/repl/lossless.h"

#include "app/repl/repl.h"
#include "app/repl/replica/promise.h"

static bool
is_active(const struct repl_lcore *l)
{
	return l->node->lossless.on && l->self == 1;
}

void
lossless_init(struct repl_lcore *first)
{
	struct repl *repl = first->node;
	repl->facts->first_idle = &repl->idles[0];
	repl->lossless.on = server_config(first->server)->sync_replication;
	if (!repl->lossless.on)
		return;
	commit_stop(repl);
	atomic_fetch_or(&repl->fences.needs, FENCE_COMMITTED);
	atomic_fetch_or(&repl->group->closed, GROUP_NO_SYNC_READS | GROUP_NO_SYNC_WRITES);
}

struct node_id
lossless_own_id(const struct repl *repl)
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
	return atomic_load(&repl->facts->orders_version) != repl->lossless.orders_version;
}

static void
take_orders(const struct repl_lcore *l)
{
	struct repl *repl = l->node;
	struct lossless *s = &repl->lossless;
	struct sync_orders orders;
	uint32_t version;
	if (!has_new_orders(repl) ||
	    !shared_words_read(&repl->facts->orders_version, repl->facts->orders, &orders,
			       REPL_FACTS_WORDS(orders), &version))
		return;
	if (orders.number != s->orders.number && s->commit.leading && s->refusal == LOSSLESS_SERVES)
		commit_be_patient(l); /* a replica that consents ends its link */
	s->orders = orders;
	s->orders_version = version;
	s->report_is_due = true;
	atomic_store(&s->has_outsider, orders.has_outsider);
	if (!orders.leads)
		s->fresh_starts = orders.fresh_starts;
}

/* Before each report the link is checked against the orders, so that obeyed is true. */
static void
report(struct repl_lcore *l)
{
	struct repl *repl = l->node;
	struct lossless *s = &repl->lossless;
	struct sync_report *r = &s->report;
	struct node_id me = lossless_own_id(repl);
	bool led = s->commit.leading || s->deposed;
	promise_obey(l);
	*r = (struct sync_report){
		.obeyed = s->orders.number,
		.position = {s->record.epoch, led ? SYNC_OFFSET_ALL : stream_end(&repl->stream)},
		.lease_until_ms = (s->lease_until_us + 999) / 1000,
		.offered_epoch = s->offered_epoch,
		.outbid_by = s->commit.outbid_seen,
		.deciders = led ? s->commit.counted : sync_set_without(&s->record.set, &me),
		.is_current = true,
		.whole = s->whole,
		.may_stand = led || sync_set_has(&s->record.set, &me),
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
starts_afresh(const struct lossless *s)
{
	return s->fresh_starts != s->orders.fresh_starts;
}

/* Nothing is appended behind the offset of a shutdown's file (shutdown.h L2). */
static bool
epoch_is_due(const struct repl *repl)
{
	const struct lossless *s = &repl->lossless;
	if (repl->role != REPL_PRIMARY || !s->orders.leads || repl->restored ||
	    atomic_load(&repl->group->shutting_down))
		return false;
	return starts_afresh(s) ||
	       (s->whole && (!s->commit.leading || s->record.epoch != s->orders.epoch));
}

/* S7. A primary that leads again, or in a new epoch, keeps its set. */
static void
begin_epoch(struct repl_lcore *l)
{
	struct lossless *s = &l->node->lossless;
	struct node_id me = lossless_own_id(l->node);
	if (starts_afresh(s))
		commit_choose_set(l->node, (struct sync_set){0});
	else if (!s->commit.leading && !s->deposed)
		commit_choose_set(l->node, sync_set_without(&s->record.set, &me));
	s->fresh_starts = s->orders.fresh_starts;
	s->whole = true;
	s->deposed = s->unguarded = false;
	s->offered_epoch = 0;
	commit_begin_epoch(l);
}

bool
lossless_delays_role(struct repl_lcore *first)
{
	struct repl *repl = first->node;
	if (!is_active(first))
		return false;
	take_orders(first);
	return repl->primary_port == 0 && !repl->lossless.orders.leads;
}

void
lossless_change_role(struct repl_lcore *first, bool other_shard)
{
	struct repl *repl = first->node;
	struct lossless *s = &repl->lossless;
	if (!s->on)
		return;
	if (repl->role == REPL_REPLICA && s->commit.leading) {
		s->deposed = s->commit.counted.count > 0;
		commit_stop(repl);
		reply_fences_abandon(&repl->fences);
	}
	if (other_shard)
		promise_lose_data(repl);
	s->unguarded &= repl->role == REPL_PRIMARY;
	if (epoch_is_due(repl))
		begin_epoch(first);
	sync_refusal_update(first);
	report(first);
}

/* ---- restarts (S8) ---- */

/* The note has no place for a set that is changing, or for that of a deposed primary. */
struct sync_note
lossless_note(const struct repl *repl)
{
	const struct lossless *s = &repl->lossless;
	struct sync_note note = {
		.exists = s->whole && !s->deposed && !starts_afresh(s) &&
			  !(s->commit.leading && s->commit.change_end != 0),
		.offset = stream_end(&repl->stream),
		.epoch = s->record.epoch,
		.set = s->record.set,
	};
	memcpy(note.history.bytes, repl->id, NODE_ID_LEN);
	return note;
}

/* The epoch of a node that is not whole only tells the operator where to send TAKEOVER. A replica
 * may have given a lease just before it ended. */
void
lossless_restore(struct repl_lcore *first, int64_t epoch, bool vouched)
{
	(void)vouched;
	struct repl *repl = first->node;
	struct lossless *s = &repl->lossless;
	const struct sync_note *note = &repl->facts->note;
	if (s->on && !s->whole && epoch > 0)
		s->record.epoch = (uint64_t)epoch;
	if (!s->on || !note->exists || note->offset != stream_end(&repl->stream) ||
	    memcmp(note->history.bytes, repl->id, NODE_ID_LEN) != 0)
		return;
	s->whole = true;
	s->record = (struct record){.epoch = note->epoch, .set = note->set};
	s->lease_until_us = first->now_us + SYNC_LEASE_MS_MAX * UINT64_C(1000);
	notes_add(first->notes, NOTE_NOTICE,
		  "sync-replication: the loaded data is all that this node had at its shutdown.");
	report(first);
}

/* ---- turns ---- */

void
lossless_turn(struct repl_lcore *l)
{
	if (!is_active(l))
		return;
	take_orders(l);
	if (l->node->lossless.commit.leading)
		commit_turn(l);
	else
		promise_turn(l);
	sync_refusal_update(l);
	if (l->node->lossless.report_is_due)
		report(l);
}

bool
lossless_wants_barrier(const struct repl_lcore *l)
{
	const struct repl *repl = l->node;
	if (!is_active(l) || repl->lossless.orders_version == 0)
		return false;
	return repl_facts_role_is_settled(repl->facts) &&
	       (epoch_is_due(repl) || (repl->lossless.commit.leading && commit_wants_barrier(l)));
}

void
lossless_act(struct repl_lcore *l)
{
	if (!lossless_wants_barrier(l))
		return;
	if (epoch_is_due(l->node))
		begin_epoch(l);
	else
		commit_act(l);
	sync_refusal_update(l);
	report(l);
}

bool
lossless_has_work(const struct repl_lcore *l)
{
	const struct lossless *s = &l->node->lossless;
	if (!is_active(l))
		return false;
	return has_new_orders(l->node) || s->report_is_due || lossless_wants_barrier(l) ||
	       (s->commit.leading && commit_has_work(l->node));
}

uint64_t
lossless_next_at(const struct repl_lcore *l)
{
	return is_active(l) && l->node->lossless.commit.leading ? commit_next_at(l) : UINT64_MAX;
}
