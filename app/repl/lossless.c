/* app/repl/lossless.c - obeys the gate's orders, reports to it, and decides which commands a
 * primary refuses. */
#include "app/repl/lossless.h"

#include "app/repl/repl.h"
#include "app/repl/replica/promise.h"
#include "app/server/text.h"
#include "proto/base/elapsed.h"

static const struct {
	const char *name, *log;
} refusals[LOSSLESS_REFUSAL_COUNT] = {
  /* clang-format off */
	[LOSSLESS_SERVES] = {"none", "accepting reads and writes"},
	[LOSSLESS_EMPTY_SET] = {"empty_set",
		"refusing writes, because no replica has joined the synchronous set"},
	[LOSSLESS_TOO_FEW_REPLICAS] = {"too_few_replicas",
		"refusing writes, because fewer than min-sync-replicas replicas of the set are "
		"connected"},
	[LOSSLESS_OUTSIDER] = {"outsider",
		"refusing writes, because a replica without sync-replication could take over"},
	[LOSSLESS_NO_LEASE] = {"no_lease",
		"refusing reads and writes, because no replica of the set has renewed the lease"},
	[LOSSLESS_NOT_WHOLE] = {"not_whole",
		"refusing reads and writes, because this node may have lost writes in a restart. "
		"If no replica can take over, send CLUSTER FAILOVER TAKEOVER to the node with the "
		"greatest sync_epoch and offset"},
  /* clang-format on */
};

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

/* ---- refusals ---- */

static enum lossless_refusal
refusal_of(const struct repl_lcore *l)
{
	const struct lossless *s = &l->node->lossless;
	bool patient = l->now_us < s->commit.patient_until_us;
	if (!s->commit.leading)
		return LOSSLESS_NOT_WHOLE;
	if (!patient && l->now_us >= s->commit.serves_until_us)
		return LOSSLESS_NO_LEASE;
	if (s->orders.has_outsider)
		return LOSSLESS_OUTSIDER;
	if (s->record.set.count == 0)
		return LOSSLESS_EMPTY_SET;
	uint32_t available = patient ? s->commit.counted.count : commit_linked(l->node);
	return available < server_config(l->server)->min_sync_replicas ? LOSSLESS_TOO_FEW_REPLICAS
								       : LOSSLESS_SERVES;
}

/* A replica keeps both flags. They protect the slots that it is about to take over. */
static void
update_refusal(struct repl_lcore *l)
{
	struct repl *repl = l->node;
	struct lossless *s = &repl->lossless;
	const uint32_t both = GROUP_NO_SYNC_READS | GROUP_NO_SYNC_WRITES;
	enum lossless_refusal refusal = refusal_of(l);
	uint32_t flags = refusal >= LOSSLESS_NO_LEASE ? both
			 : refusal != LOSSLESS_SERVES ? GROUP_NO_SYNC_WRITES
						      : 0;
	uint32_t before = atomic_load_explicit(&repl->group->closed, memory_order_relaxed) & both;
	if (flags != before)
		atomic_fetch_xor(&repl->group->closed, flags ^ before);
	if (repl->role == REPL_REPLICA || !s->orders.leads)
		s->refusal = LOSSLESS_SERVES;
	else if (refusal != s->refusal && repl_facts_role_is_settled(repl->facts) &&
		 (s->commit.leading || s->fresh_starts == s->orders.fresh_starts)) {
		s->refusal = refusal;
		notes_add(l->notes, refusal == LOSSLESS_SERVES ? NOTE_NOTICE : NOTE_WARNING,
			  "sync-replication: %s.", refusals[refusal].log);
	}
}

bool
lossless_is_silent(const struct repl *repl)
{
	return repl->lossless.on && repl->role == REPL_PRIMARY && !repl->lossless.commit.leading;
}

/* After these errors a stock replica keeps its offset. */
const char *
lossless_refuse_psync(struct repl *repl, bool in_mode)
{
	struct lossless *s = &repl->lossless;
	if (lossless_is_silent(repl) || (in_mode && !s->commit.leading)) {
		atomic_fetch_add(&s->psyncs_refused[LOSSLESS_NOT_WHOLE], 1);
		return "NOMASTERLINK This node is not a master with all acknowledged writes";
	}
	if (in_mode || !atomic_load(&s->has_outsider))
		return NULL;
	atomic_fetch_add(&s->psyncs_refused[LOSSLESS_OUTSIDER], 1);
	return "NOMASTERLINK A replica needs sync-replication or cluster-replica-no-failover";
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
	update_refusal(first);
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
lossless_restore(struct repl_lcore *first, int64_t epoch)
{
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
	update_refusal(l);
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
	update_refusal(l);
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

/* ---- INFO ---- */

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
	for (uint32_t i = 0; i < s->record.set.count; i++)
		text_add(out, "%s%.*s", i > 0 ? "," : "", NODE_ID_LEN,
			 (const char *)s->record.set.ids[i].bytes);
	text_add(out, "\r\nsync_set_size:%u\r\nsync_set_changing:%d\r\nsync_set_linked:%u\r\n",
		 s->record.set.count, leading && s->commit.change_end != 0,
		 leading ? commit_linked(repl) : 0);
	text_add(out, "sync_epoch:%lu\r\nsync_promise:%lu\r\n", s->record.epoch, s->orders.promise);
	text_add(out, "sync_committed_offset:%lu\r\nsync_lease_ms:%ld\r\n",
		 leading ? (committed < end ? committed : end) : 0,
		 until_us == UINT64_MAX ? -1L : (long)(elapsed(l->now_us, until_us) / 1000));
	text_add(out, "sync_refusal:%s\r\n", refusals[s->refusal].name);
	text_add(out, "sync_psync_refused_not_whole:%u\r\nsync_psync_refused_outsider:%u\r\n",
		 atomic_load(&s->psyncs_refused[LOSSLESS_NOT_WHOLE]),
		 atomic_load(&s->psyncs_refused[LOSSLESS_OUTSIDER]));
}
