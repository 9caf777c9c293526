/* cluster/detection/detector.c - the three parts that a node can play: primary, replica and voter.
 *
 * A replica wins no earlier than D after the last beat that it has received, and the primary stops
 * acknowledging 7/8 D after it sent the last one that was echoed. Without that stop, a partition
 * would lose all writes of a node timeout, where Redis loses none.
 */
#include "cluster/detection/detector.h"

#include "cluster/core/dispatch.h"
#include "cluster/core/emit.h"
#include "cluster/core/view.h"
#include "cluster/detection/failure.h"
#include "cluster/detection/sync_silence.h"
#include "proto/base/elapsed.h"

#define SERIES_OF_A_NODE (UINT64_C(1) << 32) /* each process counts up from a random number */

static uint64_t
silence_ms(uint64_t timeout_ms)
{
	return timeout_ms * 2 / 3;
}

static uint64_t
probe_ms(uint64_t timeout_ms)
{
	return timeout_ms - silence_ms(timeout_ms);
}

/* A primary waits so long for an echo. That leaves it two round trips to the voters. */
static uint64_t
patience_ms(uint64_t timeout_ms)
{
	return timeout_ms / 2;
}

static void
run_again_at(struct cluster *c, uint64_t at_ms)
{
	c->detector.next_at_ms = sooner(c->detector.next_at_ms, at_ms);
}

/* ---- messages ---- */

[[nodiscard]] static bool
tell(struct cluster *c, uint32_t node, enum module_type type, const struct beat *beat,
     struct effects *out)
{
	return emit_module(c, out, node, &(struct module_msg){type, .beat = *beat});
}

/* A voter that has not been heard since our start may be one of ours. */
static bool
could_confirm(const struct node *n)
{
	return n->in_use && node_votes(n) && (n->kind == PEER_QUICK || n->offset_ms == 0);
}

/* ---- the primary (RULES.md "Beats" and "Hold and disregard") ---- */

static bool
could_be_replaced(const struct cluster *c, const struct voter_set *agreed)
{
	uint32_t rest = 0;
	for (uint32_t i = 1; i < c->high; i++)
		rest += could_confirm(&c->nodes[i]) && !voter_set_has(agreed, i);
	return rest >= view_quorum(c);
}

static struct replica_watch *
watch_of(struct cluster *c, uint32_t replica)
{
	for (unsigned i = 0; i < DETECTOR_REPLICAS_MAX; i++)
		if (c->detector.watches[i].replica == replica)
			return &c->detector.watches[i];
	return NULL;
}

/* Replicas may already have beats with a timeout that CONFIG SET has lowered. */
static uint64_t
timeout_of(const struct cluster *c, const struct replica_watch *w)
{
	return sooner(w->echoed.timeout_ms, c->config.shard_timeout_ms);
}

static void
set_series(struct replica_watch *w, uint64_t series)
{
	w->echoed.series = series;
	w->asked_ms = 0;
	w->agreed = (struct voter_set){0};
}

static uint64_t
new_series(struct cluster *c)
{
	struct detector *d = &c->detector;
	if (d->last_series == 0)
		d->last_series = prng_next(&c->prng) >> 1;
	return ++d->last_series;
}

/* Only a voter that we hear is asked. An agreement that never reached us would keep the replica
 * from replacing us, while we could not go on either. */
static void
ask_to_disregard(struct cluster *c, uint32_t voter, const struct beat *echo, struct effects *out)
{
	struct detector *d = &c->detector;
	for (struct replica_watch *w = d->watches; w < d->watches + DETECTOR_REPLICAS_MAX; w++) {
		if (w->replica == 0 || w->asked_ms == 0 || echo->sent_ms <= w->echoed.sent_ms ||
		    voter_set_has(&w->agreed, voter))
			continue;
		struct module_msg question = {
			MODULE_DISREGARD, .beat = {w->echoed.series, c->now_ms, timeout_of(c, w)},
			.replica = c->nodes[w->replica].id};
		emit_may_be_lost(emit_module(c, out, voter, &question));
	}
}

static void
on_echo(struct cluster *c, uint32_t sender, const struct beat *echo, struct effects *out)
{
	struct replica_watch *w = watch_of(c, sender);
	c->nodes[sender].echoed_ms = c->now_ms;
	if (node_votes(&c->nodes[sender]))
		ask_to_disregard(c, sender, echo, out);
	if (w == NULL || echo->sent_ms > c->now_ms || echo->sent_ms < w->echoed.sent_ms)
		return;
	w->unanswered = 0;
	w->echoed.sent_ms = echo->sent_ms;
	w->echoed.timeout_ms = echo->timeout_ms;
	bool is_prompt = c->now_ms - echo->sent_ms < silence_ms(timeout_of(c, w));
	if (is_prompt && (w->echoed.series == 0 || w->asked_ms != 0))
		set_series(w, new_series(c));
}

static enum detector_refusal
on_agree(struct cluster *c, uint32_t voter, uint32_t replica, const struct beat *answer,
	 struct effects *out)
{
	struct replica_watch *w = watch_of(c, replica);
	if (w == NULL || w->asked_ms == 0 || w->echoed.series != answer->series)
		return DETECTOR_STALE;
	if (!voter_set_has(&w->agreed, voter))
		voter_set_add(&w->agreed, voter);
	if (!could_be_replaced(c, &w->agreed)) {
		set_series(w, 0);
		emit_trace(c, out, TRACE_DISREGARDED, replica, c->now_ms - w->echoed.sent_ms);
	}
	return DETECTOR_TAKEN;
}

/* A beat of a series says that we hear the replica, so a deaf primary falls silent. */
static bool
withholds_beat(const struct cluster *c, const struct replica_watch *w)
{
	bool is_deaf = w->echoed.series != 0 && c->nodes[w->replica].data_received_ms < w->beat_ms;
	return w->unanswered >= DETECTOR_UNANSWERED_MAX &&
	       (is_deaf || c->now_ms < w->beat_ms + DETECTOR_RETRY_MS);
}

/* The stream of a deaf primary stalls. So while an echo is missing, beats name an offset from
 * before that, which the replica can reach. */
static void
send_beat(struct cluster *c, uint32_t replica, struct effects *out)
{
	const struct node *n = &c->nodes[replica];
	struct replica_watch *w = watch_of(c, replica);
	if (w == NULL && (w = watch_of(c, 0)) != NULL)
		*w = (struct replica_watch){.replica = replica, .offsets = {c->facts->offset}};
	if (w == NULL || !n->pong_on_out || withholds_beat(c, w))
		return;
	struct beat beat = {w->echoed.series, c->now_ms, c->config.shard_timeout_ms};
	uint64_t offset = w->offsets[2];
	if (w->unanswered == 0 || beat.series == 0) {
		w->offsets[2] = w->offsets[1];
		w->offsets[1] = w->offsets[0];
		offset = w->offsets[0] = c->facts->offset;
	}
	w->unanswered += emit_beat(c, out, replica, &beat, offset);
	w->beat_ms = c->now_ms;
}

static void
send_beats(struct cluster *c, struct effects *out)
{
	static const struct voter_set nobody;
	c->detector.beat_at_ms = c->now_ms + c->config.shard_timeout_ms / DETECTOR_BEATS;
	if (!could_be_replaced(c, &nobody) && !term_elects(c)) {
		memset(c->detector.watches, 0, sizeof(c->detector.watches));
		return;
	}
	for (uint32_t i = 1; i < c->high; i++)
		if (c->nodes[i].in_use && c->nodes[i].primary == 0 &&
		    c->nodes[i].kind == PEER_QUICK)
			send_beat(c, i, out);
}

/* A replica needs the offset of the last beat but one, so the final offset is sent twice. */
void
detector_on_stop(struct cluster *c, struct effects *out)
{
	struct detector *d = &c->detector;
	bool keeps_role = !c->config.restart_handover && !c->consent.on;
	d->beat_at_ms = UINT64_MAX;
	for (struct replica_watch *w = d->watches; w < d->watches + DETECTOR_REPLICAS_MAX; w++) {
		struct beat beat = {keeps_role ? 0 : w->echoed.series, c->now_ms,
				    c->config.shard_timeout_ms};
		for (unsigned i = 0; i < 2 && w->replica != 0 && beat.timeout_ms != 0; i++)
			emit_may_be_lost(emit_beat(c, out, w->replica, &beat, c->facts->offset));
	}
}

/* The question comes before the time to stop, so that a dead replica usually delays no reply. */
static void
limit_acknowledgements(struct cluster *c, struct replica_watch *w, struct effects *out)
{
	struct detector *d = &c->detector;
	uint64_t timeout_ms = timeout_of(c, w);
	uint64_t ask_at_ms = w->echoed.sent_ms + patience_ms(timeout_ms);
	if (w->asked_ms >= ask_at_ms)
		ask_at_ms =
			w->asked_ms + sooner(w->asked_ms - w->echoed.sent_ms, DETECTOR_RETRY_MS);
	d->acknowledges_until_ms =
		sooner(d->acknowledges_until_ms, w->echoed.sent_ms + timeout_ms * 7 / 8);
	if (c->now_ms < ask_at_ms) {
		run_again_at(c, ask_at_ms);
		return;
	}
	struct module_msg probe = {MODULE_BEAT, .beat = {0, c->now_ms, timeout_ms}};
	if (emit_module_to_voters(c, out, &probe))
		w->asked_ms = c->now_ms;
}

/* With sync-replication a write is acknowledged only if every successor has it. */
static void
run_primary(struct cluster *c, struct effects *out)
{
	struct detector *d = &c->detector;
	bool is_on = c->config.shard_timeout_ms != 0 && c->config.quick_election &&
		     node_votes(&c->nodes[0]);
	if (is_on && c->now_ms >= d->beat_at_ms)
		send_beats(c, out);
	if (is_on)
		run_again_at(c, d->beat_at_ms);
	if (node_is_primary(&c->nodes[0]))
		d->acknowledges_until_ms = UINT64_MAX;
	for (struct replica_watch *w = d->watches; w < d->watches + DETECTOR_REPLICAS_MAX; w++) {
		if (!is_on || c->nodes[w->replica].primary != 0)
			w->replica = 0;
		if (w->replica != 0 && w->echoed.series != 0 && !c->consent.on)
			limit_acknowledgements(c, w, out);
	}
}

/* A replica that gets no beats cannot replace us for a short silence, so it counts as heard. */
uint64_t
detector_set_heard_ms(const struct cluster *c)
{
	const struct sync_set *set = &c->live.saved_roster.set;
	uint64_t heard_ms[SYNC_SET_MAX] = {};
	for (uint32_t i = 0; c->consent.leads && i < set->count; i++) {
		uint32_t node = view_find(c, &set->ids[i]);
		if (node == NODE_NONE || c->nodes[node].primary != 0)
			continue;
		bool gets_beats = c->config.quick_election && c->nodes[node].kind == PEER_QUICK;
		heard_ms[i] = gets_beats ? c->nodes[node].echoed_ms : c->now_ms;
	}
	return c->config.sync_needs_both ? sooner(heard_ms[0], heard_ms[1])
					 : greater(heard_ms[0], heard_ms[1]);
}

/* ---- the replica (RULES.md "Confirmed silence") ---- */

void
detector_disarm(struct cluster *c)
{
	c->detector.suspicion.series = c->detector.suspicion.first.asked_ms = 0;
}

/* A primary's last beat can come after the end of its stream. Within a series, its offset still
 * tells what we lack. With sync-replication, a member that loses its link keeps every write that it
 * has acknowledged, and consent finds out whether that is enough. */
static bool
may_suspect(const struct cluster *c, uint64_t series)
{
	bool needs_no_link =
		c->consent.on ? consent_is_member(c) && sync_silence_confirmer(c) != NODE_NONE
			      : series == c->detector.suspicion.series;
	return c->config.quick_election && (c->facts->primary_link_up || needs_no_link);
}

/* The stream up to a beat's offset may still be in the primary, so the one before counts. */
static void
arm(struct cluster *c, const struct beat *beat, uint64_t offset)
{
	struct detector *d = &c->detector;
	struct suspicion *s = &d->suspicion;
	if (s->series != 0 && c->now_ms - s->heard_ms > d->longest_gap_ms)
		d->longest_gap_ms = c->now_ms - s->heard_ms;
	s->offsets[1] = s->series != 0 && s->offsets[0] < offset ? s->offsets[0] : offset;
	s->offsets[0] = offset;
	s->series = may_suspect(c, beat->series) ? beat->series : 0;
	s->timeout_ms = beat->timeout_ms;
	s->heard_ms = c->now_ms;
	s->first.asked_ms = 0;
}

/* An ECHO of a series tells the primary that we have not replaced it, and no longer try to. */
static enum detector_refusal
on_beat(struct cluster *c, uint32_t sender, const struct beat *beat, uint64_t offset,
	struct effects *out)
{
	if (sender == c->nodes[0].primary) {
		arm(c, beat, offset);
		quick_on_beat(c, out);
	} else if (beat->series != 0) {
		return DETECTOR_OTHER_SHARD;
	}
	emit_may_be_lost(tell(c, sender, MODULE_ECHO, beat, out));
	return DETECTOR_TAKEN;
}

/* Returns the question that this answers, or NULL if that is no longer open. */
static struct question *
question_of(struct cluster *c, const struct beat *answer)
{
	struct suspicion *s = &c->detector.suspicion;
	uint64_t since_ms = answer->series == 0 ? c->quick.crashed_ms : s->heard_ms;
	if (c->nodes[0].primary == NODE_NONE || since_ms == 0 || answer->sent_ms <= since_ms ||
	    (answer->series != 0 && answer->series != s->series))
		return NULL;
	if (answer->sent_ms == s->renewal.asked_ms)
		return c->now_ms <= answer->sent_ms + DETECTOR_RENEW_MS ? &s->renewal : NULL;
	bool is_open =
		answer->sent_ms == s->first.asked_ms && c->now_ms < since_ms + QUICK_WINDOW_MS;
	return is_open ? &s->first : NULL;
}

/* An election by consent finds the replica that has all acknowledged writes, so it needs no offset
 * from the beats. */
static enum detector_refusal
on_confirm(struct cluster *c, uint32_t voter, const struct beat *answer, struct effects *out)
{
	struct suspicion *s = &c->detector.suspicion;
	struct question *q = question_of(c, answer);
	if (q == NULL || voter_set_has(&q->confirmed, voter) ||
	    q->confirmed.count >= view_quorum(c))
		return DETECTOR_STALE;
	bool is_silence = answer->series != 0;
	bool is_enough = is_silence && voter == sync_silence_confirmer(c);
	if (!is_enough && !node_votes(&c->nodes[voter]))
		return DETECTOR_NOT_A_VOTER;
	if (is_silence && sync_silence_is_too_short(c, s->heard_ms))
		return DETECTOR_SIBLING_NOT_READY;
	if (!is_enough)
		voter_set_add(&q->confirmed, voter);
	if (is_enough || q->confirmed.count == view_quorum(c))
		quick_on_silence(c, q == &s->first ? s->heard_ms : q->asked_ms,
				 is_silence && !term_elects(c) ? s->offsets[1] : 0, out);
	return DETECTOR_TAKEN;
}

/* Sends a SUSPECT or RENEW to all nodes that can confirm it. */
[[nodiscard]] static bool
ask(struct cluster *c, const struct module_msg *question, struct effects *out)
{
	uint32_t node = c->detector.suspicion.series != 0 ? sync_silence_confirmer(c) : NODE_NONE;
	if (!emit_module_to_voters(c, out, question))
		return false;
	if (node != NODE_NONE && !node_votes(&c->nodes[node]))
		emit_may_be_lost(emit_module(c, out, node, question));
	return true;
}

/* Asks the voters whether they have heard our primary since since_ms, if that is due. */
static void
renew(struct cluster *c, const struct beat *question, uint64_t since_ms, struct effects *out)
{
	struct suspicion *s = &c->detector.suspicion;
	uint64_t last_ms = greater(since_ms, greater(s->first.asked_ms, s->renewal.asked_ms));
	struct module_msg renewal = {MODULE_RENEW, .beat = *question,
				     .age_ms = c->now_ms - since_ms};
	if (c->now_ms >= last_ms + DETECTOR_RENEW_MS && ask(c, &renewal, out)) {
		s->renewal = (struct question){.asked_ms = c->now_ms};
		last_ms = c->now_ms;
	}
	run_again_at(c, last_ms + DETECTOR_RENEW_MS);
}

/* The answers to SUSPECT say nothing of the past, so they count only while a primary that has
 * restarted cannot serve yet. Renewals end if the primary answers PINGs, or at the node timeout. */
static void
suspect(struct cluster *c, struct effects *out)
{
	struct suspicion *s = &c->detector.suspicion;
	const struct node *primary = &c->nodes[c->nodes[0].primary];
	uint64_t at_ms =
		s->heard_ms + silence_ms(s->timeout_ms) + failure_stalled_ms(c, s->heard_ms);
	bool is_old = c->now_ms >= s->heard_ms + QUICK_WINDOW_MS;
	struct module_msg question = {MODULE_SUSPECT,
				      .beat = {s->series, c->now_ms, s->timeout_ms}};
	if (is_old && (primary->acked_ms > at_ms || node_has(primary, NODE_PFAIL | NODE_FAIL))) {
		detector_disarm(c);
	} else if (c->now_ms >= at_ms && (is_old || s->first.asked_ms != 0)) {
		renew(c, &question.beat, s->heard_ms, out);
	} else if (c->now_ms >= at_ms && ask(c, &question, out)) {
		s->first = (struct question){.asked_ms = c->now_ms};
		emit_trace(c, out, TRACE_SUSPECTED, c->nodes[0].primary, c->now_ms - s->heard_ms);
	} else {
		run_again_at(c, at_ms);
	}
}

static void
run_replica(struct cluster *c, struct effects *out)
{
	if (c->nodes[0].primary == NODE_NONE)
		detector_disarm(c);
	else if (c->detector.suspicion.series != 0)
		suspect(c, out);
	else if (c->quick.crashed_ms != 0)
		renew(c, &(struct beat){0, c->now_ms, DETECTOR_CRASH_TIMEOUT_MS},
		      c->quick.crashed_ms, out);
}

/* ---- the voter (RULES.md "Confirmed silence" and "Hold and disregard") ---- */

static enum detector_refusal
judge_voter(const struct cluster *c)
{
	if (!node_votes(&c->nodes[0]) || !c->config.quick_election)
		return DETECTOR_NOT_A_VOTER;
	return c->now_ms - c->health.started_ms < DETECTOR_MEMORY_MS ? DETECTOR_RESTARTING
								     : DETECTOR_TAKEN;
}

static bool
has_answered_since(const struct node *primary, uint64_t series, uint64_t since_ms)
{
	uint64_t heard_ms = greater(primary->echoed_ms,
				    series != 0 ? primary->acked_ms : primary->data_received_ms);
	return heard_ms > since_ms + DETECTOR_OLD_FRAMES_MS;
}

/* A primary that has heard us since since_ms may have gone on without its replica. A new link may
 * be that of a new process. The question's delay makes since_ms too late, by at most the time for
 * which the replica takes answers. */
static enum detector_refusal
judge_past(const struct cluster *c, const struct node *primary, uint64_t series, uint64_t since_ms)
{
	if (c->health.started_ms + DETECTOR_RENEW_MS >= since_ms ||
	    c->detector.no_voter_ms >= since_ms)
		return DETECTOR_RESTARTING;
	if (has_answered_since(primary, series, since_ms))
		return DETECTOR_PRIMARY_ALIVE;
	return primary->linked_ms + DETECTOR_RENEW_MS >= since_ms ? DETECTOR_PRIMARY_ALIVE
								  : DETECTOR_TAKEN;
}

/* A node without a vote answers as the other member or the arbiter of a synchronous shard. No write
 * depends on that answer, so the node need not have witnessed the whole silence. */
static enum detector_refusal
judge_suspicion(const struct cluster *c, const struct node *replica, uint64_t series,
		uint64_t since_ms)
{
	uint64_t disregarded = replica->testimony.disregarded_series;
	if (replica->primary == NODE_NONE || replica->primary == 0)
		return DETECTOR_OTHER_SHARD;
	if (series != 0 && disregarded != 0 && disregarded - series < SERIES_OF_A_NODE)
		return DETECTOR_DISREGARDED;
	const struct node *primary = &c->nodes[replica->primary];
	if (!node_votes(&c->nodes[0]) && replica->sync_replication && c->config.quick_election)
		return since_ms != 0 && has_answered_since(primary, series, since_ms)
			       ? DETECTOR_PRIMARY_ALIVE
			       : DETECTOR_TAKEN;
	if (since_ms == 0 || judge_voter(c) != DETECTOR_TAKEN)
		return judge_voter(c);
	return judge_past(c, primary, series, since_ms);
}

/* A primary to which we have no link is silent without a probe. Our own stalls can make a probe
 * last longer than DETECTOR_RENEW_MS, so it would never end if each RENEW began it anew. */
static enum detector_refusal
on_suspect(struct cluster *c, const struct received *m, struct effects *out)
{
	const struct beat *question = &m->body.beat;
	struct node *replica = &c->nodes[m->sender];
	uint64_t since_ms = 0;
	if (m->body.type == MODULE_RENEW)
		since_ms = greater(elapsed(m->body.age_ms, c->now_ms), 1);
	if (replica->primary != view_find(c, &m->head->replica_of))
		return DETECTOR_OTHER_SHARD;
	enum detector_refusal refusal = judge_suspicion(c, replica, question->series, since_ms);
	if (refusal != DETECTOR_TAKEN)
		return refusal;
	replica->testimony.question = *question;
	replica->testimony.since_ms = since_ms;
	if (since_ms == 0 || replica->testimony.probed_ms == 0 || node_votes(&c->nodes[0]))
		replica->testimony.probed_ms = c->now_ms;
	c->detector.probe_at_ms = c->now_ms;
	struct beat probe = {0, c->now_ms, question->timeout_ms};
	emit_may_be_lost(tell(c, replica->primary, MODULE_BEAT, &probe, out));
	return DETECTOR_TAKEN;
}

/* An echo may wait behind other frames, so at first any frame counts. A deaf primary sends frames
 * too, so for a renewal only an answer does. */
static enum detector_refusal
judge_probe(const struct cluster *c, const struct node *replica)
{
	const struct testimony *t = &replica->testimony;
	enum detector_refusal refusal =
		judge_suspicion(c, replica, t->question.series, t->since_ms);
	if (refusal != DETECTOR_TAKEN)
		return refusal;
	const struct node *primary = &c->nodes[replica->primary];
	if (primary->echoed_ms >= t->probed_ms ||
	    (t->since_ms == 0 && primary->data_received_ms >= t->probed_ms))
		return DETECTOR_PRIMARY_ALIVE;
	return c->now_ms - t->probed_ms < QUICK_WINDOW_MS ? DETECTOR_TAKEN : DETECTOR_STALE;
}

/* Returns false if the confirmation stays due, for want of room or of a link. */
static bool
end_probe(struct cluster *c, uint32_t node, struct effects *out)
{
	struct testimony *t = &c->nodes[node].testimony;
	enum detector_refusal refusal = judge_probe(c, &c->nodes[node]);
	if (refusal != DETECTOR_TAKEN) {
		emit_trace(c, out, TRACE_DETECTOR_REFUSED, node, refusal);
		return true;
	}
	if (!tell(c, node, MODULE_CONFIRM, &t->question, out))
		return false;
	t->confirmed_ms = c->now_ms;
	emit_trace(c, out, TRACE_SUSPICION_CONFIRMED, node, 0);
	return true;
}

void
detector_on_new_link(struct cluster *c, uint32_t node)
{
	c->nodes[node].linked_ms = c->now_ms;
	if (c->nodes[node].testimony.probed_ms != 0)
		c->detector.probe_at_ms = c->now_ms;
}

static void
end_probes(struct cluster *c, struct effects *out)
{
	uint64_t first_ms = UINT64_MAX;
	for (uint32_t i = 1; i < c->high; i++) {
		struct testimony *t = &c->nodes[i].testimony;
		if (!c->nodes[i].in_use || t->probed_ms == 0)
			continue;
		uint64_t at_ms = t->probed_ms + probe_ms(t->question.timeout_ms) +
				 failure_stalled_ms(c, t->probed_ms);
		if (c->now_ms < at_ms)
			first_ms = sooner(first_ms, at_ms);
		else if (end_probe(c, i, out))
			t->probed_ms = 0;
		else if (c->nodes[i].out_up)
			first_ms = c->now_ms;
	}
	c->detector.probe_at_ms = first_ms != UINT64_MAX ? first_ms : 0;
}

static enum detector_refusal
on_disregard(struct cluster *c, uint32_t sender, uint32_t replica, const struct beat *question,
	     struct effects *out)
{
	struct testimony *t = &c->nodes[replica].testimony;
	if (judge_voter(c) != DETECTOR_TAKEN)
		return judge_voter(c);
	if (c->now_ms - c->detector.no_voter_ms < DETECTOR_MEMORY_MS)
		return DETECTOR_RESTARTING; /* our predecessor may have confirmed */
	if (c->nodes[replica].primary != sender)
		return DETECTOR_OTHER_SHARD;
	if (t->confirmed_ms != 0 && c->now_ms - t->confirmed_ms < DETECTOR_MEMORY_MS)
		return DETECTOR_CONFIRMED;
	if (t->disregarded_series - question->series >= SERIES_OF_A_NODE)
		t->disregarded_series = question->series;
	struct module_msg answer = {MODULE_AGREE, .beat = *question,
				    .replica = c->nodes[replica].id};
	emit_may_be_lost(emit_module(c, out, sender, &answer));
	return DETECTOR_TAKEN;
}

/* ---- steps ---- */

static enum detector_refusal
take_message(struct cluster *c, const struct received *m, struct effects *out)
{
	enum module_type type = m->body.type;
	const struct beat *beat = &m->body.beat;
	if (beat->timeout_ms < DETECTOR_TIMEOUT_MS_MIN ||
	    beat->timeout_ms > DETECTOR_TIMEOUT_MS_MAX)
		return DETECTOR_MALFORMED;
	if (type == MODULE_DISREGARD || type == MODULE_AGREE) {
		uint32_t replica = view_find(c, &m->body.replica);
		if (replica == NODE_NONE || replica == 0)
			return DETECTOR_OTHER_SHARD;
		return type == MODULE_AGREE ? on_agree(c, m->sender, replica, beat, out)
					    : on_disregard(c, m->sender, replica, beat, out);
	}
	if (type == MODULE_BEAT)
		return on_beat(c, m->sender, beat, m->head->offset, out);
	if (type == MODULE_SUSPECT || type == MODULE_RENEW)
		return on_suspect(c, m, out);
	if (type == MODULE_CONFIRM)
		return on_confirm(c, m->sender, beat, out);
	on_echo(c, m->sender, beat, out);
	return DETECTOR_TAKEN;
}

void
detector_on_message(struct cluster *c, const struct received *m, struct effects *out)
{
	enum detector_refusal refusal = take_message(c, m, out);
	if (refusal != DETECTOR_TAKEN)
		emit_trace(c, out, TRACE_DETECTOR_REFUSED, m->sender, refusal);
}

void
detector_forget(struct cluster *c, uint32_t node)
{
	struct detector *d = &c->detector;
	voter_set_drop(&d->suspicion.first.confirmed, node);
	voter_set_drop(&d->suspicion.renewal.confirmed, node);
	for (struct replica_watch *w = d->watches; w < d->watches + DETECTOR_REPLICAS_MAX; w++) {
		voter_set_drop(&w->agreed, node);
		w->replica = w->replica == node ? 0 : w->replica;
	}
}

void
detector_run(struct cluster *c, struct effects *out)
{
	struct detector *d = &c->detector;
	d->next_at_ms = UINT64_MAX;
	if (!node_votes(&c->nodes[0]))
		d->no_voter_ms = c->now_ms;
	run_primary(c, out);
	run_replica(c, out);
	if (d->probe_at_ms != 0 && c->now_ms >= d->probe_at_ms)
		end_probes(c, out);
	if (d->probe_at_ms != 0)
		run_again_at(c, d->probe_at_ms);
}
