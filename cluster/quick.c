/* cluster/quick.c - from evidence to a request for votes.
 *
 * Rejected: declaring the primary FAIL first. Every shard would answer CLUSTERDOWN until the win,
 * and for 2T if no replica wins (RULES.md A15). Also rejected: a refused connection as evidence. It
 * follows an orderly stop too, and does not tell which writes were acknowledged.
 */
#include "cluster/quick.h"

#include "cluster/emit.h"
#include "cluster/failure.h"
#include "cluster/view.h"
#include "proto/base/elapsed.h"

#define POLL_MS 1 /* for the offset, which grows without an event */

_Static_assert(QUICK_WINDOW_MS <= HEALTH_WRITABLE_MS, "a restarted primary must not serve yet");

static struct node *
primary_of(struct cluster *c)
{
	uint32_t primary = c->nodes[0].primary;
	return primary != NODE_NONE ? &c->nodes[primary] : NULL;
}

/* ---- the token (Q1) ---- */

void
quick_send_token(struct cluster *c, uint32_t node, struct effects *out)
{
	struct node *n = &c->nodes[node];
	bool knows_us = n->pong_on_out && n->in != 0;
	bool is_due = n->token_sent_ms == 0 || c->now_ms - n->token_sent_ms >= QUICK_TOKEN_MS;
	struct span token = {c->config.token.bytes, NOTICE_TOKEN_LEN};
	if (n->primary == 0 && n->quick_election && knows_us && is_due &&
	    emit_module(c, out, node, MODULE_TOKEN, token))
		n->token_sent_ms = c->now_ms;
}

void
quick_on_message(struct cluster *c, uint32_t sender, const struct bus_module *module,
		 struct effects *out)
{
	struct node *n = &c->nodes[sender];
	if (module->module_id != module_id() || module->type != MODULE_TOKEN ||
	    module->payload.len != NOTICE_TOKEN_LEN)
		return;
	if (!n->has_token)
		emit_trace(c, out, TRACE_TOKEN_RECEIVED, sender, 0);
	memcpy(n->token.bytes, module->payload.at, NOTICE_TOKEN_LEN);
	n->has_token = true;
}

/* A late notice must not depose a process that has started since. */
void
quick_on_new_link(struct cluster *c, uint32_t node)
{
	c->nodes[node].has_token = false;
}

/* ---- evidence (Q2) ---- */

/* An attempt that has ended must not delay the ordinary one, which may begin only after 2T. */
static void
give_up(struct cluster *c, enum quick_end end, struct effects *out)
{
	bool has_other_ground =
		node_has(primary_of(c), NODE_FAIL) || c->manual.state == MANUAL_CAN_START;
	if (c->quick.state == QUICK_STANDING && !has_other_ground)
		election_reset(c);
	c->quick.state = QUICK_IDLE;
	emit_trace(c, out, TRACE_QUICK_ENDED, c->nodes[0].primary, end);
}

static void
begin(struct cluster *c, enum quick_cause cause, uint64_t from_ms, uint64_t offset,
      struct effects *out)
{
	struct quick *q = &c->quick;
	q->state = q->state == QUICK_STANDING ? QUICK_STANDING : QUICK_APPLYING;
	q->cause = cause;
	q->since_ms = c->now_ms;
	q->until_ms = from_ms + QUICK_WINDOW_MS;
	q->offset = offset;
	emit_trace(c, out, cause == QUICK_CRASH ? TRACE_CRASH_NOTICED : TRACE_SILENCE_CONFIRMED,
		   c->nodes[0].primary, cause == QUICK_CRASH ? offset : c->now_ms - from_ms);
}

void
quick_on_notice(struct cluster *c, const struct notice *notice, struct effects *out)
{
	struct node *primary = primary_of(c);
	if (primary == NULL || !primary->has_token || !notice_is_signed_by(notice, &primary->token))
		return;
	primary->has_token = false; /* the notice comes many times */
	c->quick.ended_history = notice->history;
	detector_disarm(c);
	/* If we have just been stalled, the notice may be as old as that stall. */
	uint64_t age_ms = failure_stalled_ms(c, elapsed(QUICK_SETTLE_MS, c->now_ms));
	begin(c, QUICK_CRASH, elapsed(age_ms, c->now_ms), notice->offset, out);
}

void
quick_on_silence(struct cluster *c, uint64_t heard_ms, uint64_t offset, struct effects *out)
{
	if (c->quick.state == QUICK_IDLE)
		begin(c, QUICK_SILENCE, heard_ms, offset, out);
}

/* With sync-replication a replica that asks for consent has cut its link, and the shard would stand
 * still if it gave up now. Its takeover loses nothing, whatever has become of the primary. */
static bool
is_committed(const struct cluster *c)
{
	return c->quick.state == QUICK_STANDING && c->consent.attempt.epoch != 0;
}

void
quick_on_beat(struct cluster *c, struct effects *out)
{
	if (c->quick.state != QUICK_IDLE && c->quick.cause == QUICK_SILENCE && !is_committed(c))
		give_up(c, QUICK_PRIMARY_HEARD, out);
}

void
quick_on_rival(struct cluster *c, uint32_t rival)
{
	if (c->nodes[rival].primary == c->nodes[0].primary)
		c->quick.rival_ms = c->now_ms;
}

bool
quick_stands(const struct cluster *c)
{
	return c->quick.state == QUICK_STANDING;
}

bool
quick_is_final(const struct cluster *c)
{
	return c->quick.state >= QUICK_COMPARING;
}

/* Every start and every promotion begins a new history. So a late notice of an earlier process says
 * nothing about the one that has sent us its stream since. */
bool
quick_knows_crash(const struct cluster *c)
{
	return c->quick.ended_history != 0 && c->quick.ended_history == c->facts->history;
}

/* ---- standing (Q3) ---- */

static bool
has_all_writes(const struct cluster *c)
{
	return c->facts->has_data && c->facts->offset >= c->quick.offset;
}

/* Returns what ends the attempt at once. A sibling's request counts even if it came before our
 * evidence: voters would elect us too, and we would discard the writes that it has taken. */
static enum quick_end
judge_evidence(const struct cluster *c, const struct node *primary)
{
	const struct quick *q = &c->quick;
	if (!c->config.quick_election || !primary->quick_election)
		return QUICK_SWITCHED_OFF;
	if (q->cause == QUICK_CRASH && !quick_knows_crash(c))
		return QUICK_OTHER_HISTORY;
	if (q->state != QUICK_STANDING && q->rival_ms != 0 &&
	    c->now_ms - q->rival_ms < QUICK_RANK_MS)
		return QUICK_OUTRANKED;
	if (q->state == QUICK_STANDING && !has_all_writes(c))
		return QUICK_BEHIND; /* by a notice that has followed a silence */
	bool is_heard = primary->data_received_ms > q->since_ms + QUICK_SETTLE_MS;
	return is_heard ? QUICK_PRIMARY_HEARD : QUICK_NO_OBSTACLE;
}

/* After a crash the link ends when we have applied all that has arrived. */
static bool
offset_is_final(const struct cluster *c)
{
	const struct quick *q = &c->quick;
	return has_all_writes(c) && (q->cause == QUICK_SILENCE || !c->facts->primary_link_up ||
				     c->now_ms >= q->since_ms + QUICK_SETTLE_MS);
}

/* A sibling that will not stand early wins no tie, and never says that its offset is final. */
static uint64_t
turn_at_ms(const struct cluster *c)
{
	const struct quick *q = &c->quick;
	uint64_t rank = 0;
	bool knows_all = true;
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (!election_is_rival(c, n))
			continue;
		bool wins_tie = n->quick_election && node_id_compare(&n->id, &c->nodes[0].id) < 0;
		rank += n->offset > c->facts->offset || (n->offset == c->facts->offset && wins_tie);
		knows_all &= n->quick_election ? n->lost_primary : n->offset_ms >= q->since_ms;
	}
	return q->final_ms + rank * QUICK_RANK_MS + (knows_all ? 0 : QUICK_SETTLE_MS);
}

/* A stock voter votes once in 2T for this primary's replicas, so no request is sent in vain. */
static bool
reaches_quorum(const struct cluster *c)
{
	uint32_t voters = 0;
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		voters += n->in_use && node_votes(n) && i != c->nodes[0].primary && n->out_up &&
			  n->in != 0;
	}
	return voters >= election_votes_needed(c);
}

/* Moves on as far as it can. Returns why we have not won yet. */
static enum quick_end
advance(struct cluster *c, struct effects *out)
{
	struct quick *q = &c->quick;
	if (q->state == QUICK_APPLYING) {
		if (!offset_is_final(c))
			return QUICK_BEHIND;
		q->state = QUICK_COMPARING;
		q->final_ms = c->now_ms;
		election_ping_rivals(c, out);
	}
	if (q->state == QUICK_COMPARING) {
		if (c->now_ms < turn_at_ms(c))
			return QUICK_OUTRANKED;
		if (!reaches_quorum(c))
			return QUICK_NO_QUORUM;
		q->state = QUICK_STANDING;
		if (c->election.state != ELECTION_ASKING)
			election_reset(c);
		c->failover_wanted = true;
	}
	return QUICK_NOT_ELECTED;
}

/* ---- after a win (Q4) ---- */

void
quick_on_win(struct cluster *c)
{
	c->quick.owes_fail = quick_stands(c);
	c->quick.replaced = c->nodes[0].primary;
}

void
quick_on_role(struct cluster *c)
{
	c->quick.state = QUICK_IDLE;
	c->quick.rival_ms = c->quick.ended_history = 0;
	c->quick.owes_fail &= node_is_primary(&c->nodes[0]);
}

/* Our claim has left on each link by now, so no node sees a failed owner. */
static void
declare_replaced(struct cluster *c, struct effects *out)
{
	uint32_t node = c->quick.replaced;
	c->quick.owes_fail = false;
	if (view_has(c, node) && node_is_primary(&c->nodes[node]) &&
	    c->nodes[node].slot_count == 0 && view_same_shard(c, node, 0))
		failure_declare(c, node, out);
}

void
quick_run(struct cluster *c, struct effects *out)
{
	struct quick *q = &c->quick;
	const struct node *primary = primary_of(c);
	if (q->owes_fail && persist_role_is_durable(c) && c->broadcast == PONG_TO_NOBODY)
		declare_replaced(c, out);
	if (primary == NULL)
		q->state = QUICK_IDLE;
	if (q->state == QUICK_IDLE || is_committed(c))
		return;
	enum quick_end end = judge_evidence(c, primary);
	if (end == QUICK_NO_OBSTACLE) {
		end = advance(c, out);
		if (c->now_ms < q->until_ms)
			return;
	}
	give_up(c, end, out);
}

uint64_t
quick_next_at(const struct cluster *c)
{
	enum quick_state state = c->quick.state;
	return state == QUICK_APPLYING || state == QUICK_COMPARING ? c->now_ms + POLL_MS
								   : UINT64_MAX;
}
