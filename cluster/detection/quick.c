/* cluster/detection/quick.c - tokens, notices, and when evidence is a cause for an election.
 *
 * Rejected: declaring the primary FAIL first. Every shard would answer CLUSTERDOWN until the win,
 * and for 2T if no replica wins (RULES.md "End of FAIL"). Also rejected: a refused connection as
 * evidence. It follows an orderly stop too, and does not tell which writes were acknowledged.
 */
#include "cluster/detection/quick.h"

#include "cluster/core/dispatch.h"
#include "cluster/core/emit.h"
#include "cluster/core/view.h"
#include "cluster/detection/failure.h"
#include "cluster/election/position.h"
#include "proto/base/elapsed.h"

#define CONTACT_MS 100 /* a replica that had heard nothing for longer may have been cut off */
#define POLL_MS    1   /* for the offset, which grows without an event */

static_assert(QUICK_WINDOW_MS <= HEALTH_WRITABLE_MS, "a restarted primary must not serve yet");

/* ---- tokens and notices (RULES.md "Token and notice") ---- */

/* Any replica may be the next primary, and may crash before it has sent anything as one. */
void
quick_send_token(struct cluster *c, uint32_t node, struct effects *out)
{
	struct node *n = &c->nodes[node];
	bool knows_us = n->pong_on_out && n->in != 0;
	bool is_due = n->token_sent_ms == 0 || c->now_ms - n->token_sent_ms >= QUICK_TOKEN_MS ||
		      n->files_sent != c->facts->files_offset;
	struct module_msg token = {.type = MODULE_TOKEN};
	struct module_msg files = {MODULE_FILES, .files_offset = c->facts->files_offset};
	memcpy(token.token, c->config.token.bytes, NOTICE_TOKEN_LEN);
	if (n->kind != PEER_QUICK || !knows_us || !is_due || !view_same_shard(c, 0, node) ||
	    !emit_module(c, out, node, &token) || !emit_module(c, out, node, &files))
		return;
	n->token_sent_ms = c->now_ms;
	n->files_sent = c->facts->files_offset;
}

void
quick_on_token(struct cluster *c, const struct received *m, struct effects *)
{
	static const struct notice_token none;
	struct node *n = &c->nodes[m->sender];
	n->has_restarted |= memcmp(n->token.bytes, none.bytes, NOTICE_TOKEN_LEN) != 0 &&
			    memcmp(n->token.bytes, m->body.token, NOTICE_TOKEN_LEN) != 0;
	memcpy(n->token.bytes, m->body.token, NOTICE_TOKEN_LEN);
	n->has_token = true;
}

void
quick_on_files(struct cluster *c, const struct received *m, struct effects *)
{
	struct peer_crash *crash = &c->nodes[m->sender].crash;
	crash->knows_files = true;
	crash->files_offset = m->body.files_offset;
}

/* A late notice must not depose a process that has started since. */
void
quick_on_new_link(struct cluster *c, uint32_t node)
{
	c->nodes[node].has_token = false;
	c->nodes[node].crash = (struct peer_crash){0};
}

void
quick_on_head(struct cluster *c, uint32_t node, const struct bus_head *head)
{
	struct peer_crash *crash = &c->nodes[node].crash;
	if (c->now_ms > crash->noticed_ms + QUICK_SETTLE_MS)
		crash->at_ms = 0;
	if (!node_id_is_nobody(&head->replica_of))
		crash->replica_offset = head->offset;
}

void
quick_on_notice(struct cluster *c, const struct notice *notice)
{
	/* If we have just been stalled, the notice may be as old as that stall. */
	uint64_t age_ms = failure_stalled_ms(c, elapsed(QUICK_SETTLE_MS, c->now_ms));
	for (struct node *n = c->nodes + 1; n < c->nodes + c->high; n++) {
		if (!n->in_use || !n->has_token || !notice_is_signed_by(notice, &n->token))
			continue;
		n->has_token = false; /* the notice comes many times */
		n->crash.at_ms = greater(elapsed(age_ms, c->now_ms), 1);
		n->crash.noticed_ms = c->now_ms;
		n->crash.history = notice->history;
		n->crash.offset = notice->offset;
		c->failover_wanted = true;
	}
}

/* ---- evidence (RULES.md "Evidence") ---- */

static void
trace(struct cluster *c, enum quick_end obstacle, struct effects *out)
{
	if (obstacle != c->quick.traced)
		emit_trace(c, out, TRACE_QUICK_ENDED, c->nodes[0].primary, obstacle);
	c->quick.traced = obstacle;
}

static void
end(struct cluster *c)
{
	c->quick = (struct quick){.ended_history = c->quick.ended_history,
				  .has_token = c->quick.has_token};
	c->failover_wanted = true;
	if (c->nodes[0].primary != NODE_NONE)
		c->nodes[c->nodes[0].primary].crash.at_ms = 0;
}

static void
begin(struct cluster *c, enum failover_cause cause, uint64_t from_ms, uint64_t offset)
{
	struct quick *q = &c->quick;
	q->cause = cause;
	q->since_ms = c->now_ms;
	q->until_ms = from_ms + QUICK_WINDOW_MS;
	q->offset = offset;
}

static void
begin_with_notice(struct cluster *c, const struct peer_crash *crash, struct effects *out)
{
	begin(c, FAILOVER_CRASH_NOTICE, crash->at_ms, crash->offset);
	c->quick.crashed_ms = crash->at_ms;
	c->quick.ended_history = crash->history;
	detector_disarm(c);
	emit_trace(c, out, TRACE_CRASH_NOTICED, c->nodes[0].primary, crash->offset);
}

void
quick_on_silence(struct cluster *c, uint64_t from_ms, uint64_t offset, struct effects *out)
{
	struct quick *q = &c->quick;
	uint32_t primary = c->nodes[0].primary;
	if (q->cause != FAILOVER_NO_CAUSE) {
		q->until_ms = greater(q->until_ms, from_ms + QUICK_WINDOW_MS);
	} else if (c->nodes[primary].fail_ms < c->detector.suspicion.heard_ms) {
		begin(c, FAILOVER_CONFIRMED_SILENCE, from_ms, offset);
		emit_trace(c, out, TRACE_SILENCE_CONFIRMED, primary,
			   c->now_ms - c->detector.suspicion.heard_ms);
	}
}

/* With sync-replication a replica that asks for consent has cut its link, and the shard would stand
 * still if it gave up now. Its takeover loses nothing, whatever has become of the primary. */
static bool
is_committed(const struct cluster *c)
{
	return c->quick.stands && c->consent.attempt.epoch != 0;
}

void
quick_on_beat(struct cluster *c, struct effects *out)
{
	if (c->quick.cause != FAILOVER_CONFIRMED_SILENCE || is_committed(c))
		return;
	trace(c, QUICK_PRIMARY_HEARD, out);
	end(c);
}

/* Every start and every promotion begins a new history. So a late notice of an earlier process says
 * nothing about the one that has sent us its stream since. */
bool
quick_knows_crash(const struct cluster *c)
{
	return c->quick.ended_history != 0 && c->quick.ended_history == c->facts->history;
}

/* ---- standing (RULES.md "Standing early") ---- */

/* Returns what ends the evidence. A winner's history continues ours unless we were ahead of it. */
static enum quick_end
refute(const struct cluster *c, const struct node *primary)
{
	bool is_new = c->facts->offset != 0 && c->facts->offset <= primary->crash.replica_offset;
	if (!c->config.quick_election || primary->kind != PEER_QUICK)
		return QUICK_SWITCHED_OFF;
	if (c->quick.crashed_ms == 0)
		return QUICK_NO_OBSTACLE;
	if (primary->crash.at_ms == 0)
		return QUICK_PRIMARY_HEARD;
	return quick_knows_crash(c) || is_new ? QUICK_NO_OBSTACLE : QUICK_OTHER_HISTORY;
}

static bool
has_all_writes(const struct cluster *c)
{
	return c->facts->offset >= c->quick.offset;
}

/* After a crash the link ends when we have applied all that the keeper could send. */
static bool
offset_is_final(const struct cluster *c)
{
	const struct quick *q = &c->quick;
	if (q->crashed_ms == 0)
		return has_all_writes(c);
	return !c->facts->primary_link_up ||
	       (has_all_writes(c) && c->now_ms >= q->since_ms + QUICK_SETTLE_MS);
}

/* Returns whether waiting would save nothing, because no file and no replica has more than we.
 * If we were cut off before the notice came, we may have missed the news of a save. */
static bool
rest_is_lost(const struct cluster *c, const struct node *primary)
{
	uint64_t heard_ms = greater(primary->data_received_ms, c->facts->data_fresh_ms);
	if (c->consent.on || c->quick.crashed_ms == 0 ||
	    heard_ms + CONTACT_MS < c->quick.crashed_ms || c->facts->primary_link_up ||
	    !primary->crash.knows_files || primary->crash.files_offset > c->facts->offset)
		return false;
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (n->in_use && view_same_shard(c, 0, i) && n->crash.at_ms == 0 &&
		    !node_has(n, NODE_FAIL) && (!n->lost_primary || position_compare(c, n) > 0))
			return false;
	}
	return true;
}

static enum quick_end
obstacle_of(const struct cluster *c, const struct node *primary)
{
	if (!c->quick.is_final || !c->facts->has_data ||
	    (!has_all_writes(c) && !rest_is_lost(c, primary)))
		return QUICK_BEHIND;
	if (c->facts->refuses_writes)
		return QUICK_CANNOT_WRITE;
	if (c->election.state != ELECTION_ASKING && !electorate_is_reachable(c) && !term_elects(c))
		return QUICK_NO_QUORUM; /* a request in vain could lock some voters */
	return c->now_ms < c->quick.until_ms ? QUICK_NO_OBSTACLE : QUICK_NOT_ELECTED;
}

static void
judge(struct cluster *c, const struct node *primary, struct effects *out)
{
	struct quick *q = &c->quick;
	if (!q->is_final && offset_is_final(c)) {
		q->is_final = true;
		c->broadcast = c->broadcast == PONG_TO_NOBODY ? PONG_TO_SIBLINGS : c->broadcast;
	}
	enum quick_end obstacle = obstacle_of(c, primary);
	q->stands = obstacle == QUICK_NO_OBSTACLE;
	c->failover_wanted = true;
	if (!q->stands && c->now_ms >= sooner(q->until_ms, q->since_ms + QUICK_WINDOW_MS))
		trace(c, obstacle, out);
	else if (c->election.state == ELECTION_WAITING && election_yields_until(c) > c->now_ms)
		trace(c, QUICK_OUTRANKED, out);
	/* A primary that was only silent may go on once the voters stop confirming. */
	if (q->crashed_ms == 0 && c->now_ms >= q->until_ms)
		end(c);
}

/* The ordinary election then takes over. An older FAIL may be one that the voters have cleared. */
static bool
has_failed_since(const struct cluster *c, const struct node *primary)
{
	uint64_t since_ms = c->quick.since_ms;
	return node_has(primary, NODE_FAIL) &&
	       (primary->fail_ms > since_ms || c->now_ms > since_ms + c->config.node_timeout_ms);
}

void
quick_run(struct cluster *c, struct effects *out)
{
	struct quick *q = &c->quick;
	if (c->nodes[0].primary == NODE_NONE) {
		*q = (struct quick){0};
		return;
	}
	const struct node *primary = &c->nodes[c->nodes[0].primary];
	if (primary->has_token && !q->has_token)
		emit_trace(c, out, TRACE_TOKEN_RECEIVED, c->nodes[0].primary, 0);
	q->has_token = primary->has_token;
	if (primary->crash.at_ms > q->crashed_ms)
		begin_with_notice(c, &primary->crash, out);
	if (q->cause == FAILOVER_NO_CAUSE || is_committed(c))
		return;
	enum quick_end refuted = refute(c, primary);
	if (refuted != QUICK_NO_OBSTACLE)
		trace(c, refuted, out);
	if (refuted != QUICK_NO_OBSTACLE || has_failed_since(c, primary))
		end(c);
	else
		judge(c, primary, out);
}

uint64_t
quick_next_at(const struct cluster *c)
{
	return c->now_ms < c->quick.until_ms && !c->quick.is_final ? c->now_ms + POLL_MS
								   : UINT64_MAX;
}
