/* cluster/detection/failure.c - PFAIL is our own opinion; FAIL needs a quorum of voters. Any node
 * that counts the quorum broadcasts FAIL, but a replica does not count itself. Reports are a table
 * with a place for each pair of nodes, because the loss of a third of 1,000 nodes brings over
 * 50,000.
 */
#include "cluster/detection/failure.h"

#include "cluster/core/emit.h"
#include "cluster/core/view.h"
#include "proto/base/assert.h"
#include "proto/base/elapsed.h"

static void
set_pfail(struct cluster *c, struct node *n, bool on)
{
	if (on == node_has(n, NODE_PFAIL))
		return;
	n->flags = (uint16_t)(on ? n->flags | NODE_PFAIL : n->flags & ~NODE_PFAIL);
	c->pfail_count += on ? 1 : UINT32_MAX;
	c->health_wanted = true;
}

static void
set_fail(struct cluster *c, struct node *n)
{
	set_pfail(c, n, false);
	n->flags |= NODE_FAIL;
	n->fail_ms = c->now_ms;
	c->health_wanted = c->failover_wanted = true;
	c->slots_changed = true; /* SLOTS and SHARDS hide failed replicas */
	persist_want(c);
}

void
failure_set_flags(struct cluster *c, uint32_t node, uint16_t flags)
{
	if ((flags & NODE_FAIL) != 0)
		set_fail(c, &c->nodes[node]);
	else if ((flags & NODE_PFAIL) != 0)
		set_pfail(c, &c->nodes[node], true);
}

/* A PING that nodes.conf shows as unanswered cannot be sent again during a silent load. */
static uint64_t
last_sign_ms(const struct cluster *c, const struct node *n)
{
	uint64_t asked_ms = greater(n->ping_sent_ms, c->restart.silent_ms);
	return greater(greater(asked_ms, n->data_received_ms), n->promoted_ms);
}

void
cluster_stalled(struct cluster *c, uint64_t from_ms, uint64_t until_ms)
{
	ASSERT(c->facts == NULL && from_ms <= until_ms);
	c->stalls[c->stall_count++ % FAILURE_STALLS_MAX] =
		(struct stall){.until_ms = until_ms, .stalled_ms = until_ms - from_ms};
	c->last_stall_ms = until_ms;
}

/*
 * The bound keeps a machine that stalls repeatedly from never suspecting any node. Self-fencing
 * ignores stalls (health.c), because our peers kept running.
 */
uint64_t
failure_stalled_ms(const struct cluster *c, uint64_t since_ms)
{
	uint64_t stalled_ms = 0;
	if (c->last_stall_ms <= since_ms)
		return 0;
	for (unsigned i = 0; i < FAILURE_STALLS_MAX; i++)
		stalled_ms += c->stalls[i].until_ms > since_ms ? c->stalls[i].stalled_ms : 0;
	return stalled_ms < c->config.node_timeout_ms ? stalled_ms : c->config.node_timeout_ms;
}

/*
 * Our own stalls do not count as a peer's silence. Redis counts them: with a timeout of a few
 * hundred ms, a stall of half that makes it suspect nodes that had answered meanwhile.
 */
uint64_t
failure_suspect_at(const struct cluster *c, uint32_t node)
{
	const struct node *n = &c->nodes[node];
	if (n->ping_sent_ms == 0)
		return UINT64_MAX;
	uint64_t sign_ms = last_sign_ms(c, n);
	return sign_ms + c->config.node_timeout_ms + failure_stalled_ms(c, sign_ms) + 1;
}

void
failure_suspect(struct cluster *c, uint32_t node, struct effects *out)
{
	struct node *n = &c->nodes[node];
	if (c->now_ms < failure_suspect_at(c, node) || node_has(n, NODE_PFAIL | NODE_FAIL))
		return;
	set_pfail(c, n, true);
	/* A replica's opinion does not count. It pings only to collect reports on its primary. */
	c->suspicion_wanted |= node_votes(&c->nodes[0]) || node == c->nodes[0].primary;
	emit_trace(c, out, TRACE_PFAIL, node, c->now_ms - n->ping_sent_ms);
	/* The reports of the others may be here already. Redis waits for the next report, which
	 * never comes in a cluster with one voter (Redis issue 12824). */
	failure_decide(c, node, out);
}

void
failure_report(struct cluster *c, uint32_t node, uint32_t reporter, struct effects *out)
{
	ASSERT(node != 0);
	if (node == reporter)
		return;
	uint32_t *report = view_report(c, node, reporter);
	if (*report == 0) {
		c->nodes[node].report_count++;
		emit_trace(c, out, TRACE_REPORT, node, reporter);
	}
	*report = (uint32_t)c->now_ms != 0 ? (uint32_t)c->now_ms : UINT32_MAX; /* 1 ms earlier */
	failure_decide(c, node, out);
}

void
failure_unreport(struct cluster *c, uint32_t node, uint32_t reporter)
{
	uint32_t *report = view_report(c, node, reporter);
	if (c->nodes[node].report_count == 0 || *report == 0)
		return;
	*report = 0;
	c->nodes[node].report_count--;
}

uint32_t
failure_report_count(struct cluster *c, uint32_t node)
{
	const struct node *n = &c->nodes[node];
	uint64_t valid_ms = FAILURE_REPORT_FACTOR * c->config.node_timeout_ms;
	for (uint32_t i = 0; i < c->high && n->report_count > 0; i++) {
		uint32_t age_ms = (uint32_t)c->now_ms - *view_report(c, node, i);
		if (age_ms > valid_ms)
			failure_unreport(c, node, i);
	}
	return n->report_count;
}

void
failure_sweep(struct cluster *c)
{
	if (c->now_ms - c->reports_swept_ms < FAILURE_SWEEP_MS)
		return;
	c->reports_swept_ms = c->now_ms;
	for (uint32_t i = 1; i < c->high; i++) {
		if (c->nodes[i].in_use)
			failure_report_count(c, i);
	}
}

/* Many nodes count a quorum at once, so in a large cluster each waits a random time to send
 * FAIL. */
static void
plan_broadcast(struct cluster *c, uint32_t node)
{
	if (c->voter_count <= FAILURE_PROMPT_VOTERS_MAX)
		c->fails_at_ms = c->now_ms;
	else if (!c->fails_unsent)
		c->fails_at_ms = c->now_ms + prng_below(&c->prng, c->voter_count);
	c->nodes[node].fail_unsent = c->fails_unsent = true;
}

void
failure_decide(struct cluster *c, uint32_t node, struct effects *out)
{
	struct node *n = &c->nodes[node];
	if (!node_has(n, NODE_PFAIL) || node_has(n, NODE_FAIL))
		return;
	uint32_t own = node_votes(&c->nodes[0]), quorum = view_quorum(c);
	if (n->report_count + own < quorum) /* the usual case: no need to check their age */
		return;
	uint32_t count = failure_report_count(c, node) + own;
	if (count < quorum)
		return;
	set_fail(c, n);
	plan_broadcast(c, node);
	emit_trace(c, out, TRACE_FAIL, node, count);
}

void
failure_declare(struct cluster *c, uint32_t node, struct effects *out)
{
	if (node_has(&c->nodes[node], NODE_FAIL))
		return;
	set_fail(c, &c->nodes[node]);
	announce_replaced(c, node);
	emit_trace(c, out, TRACE_FAIL_DECLARED, node, 0);
}

enum fail_refusal
failure_on_message(struct cluster *c, const struct node_id *failed, uint32_t sender,
		   struct effects *out)
{
	uint32_t node = view_find(c, failed);
	if (node == NODE_NONE)
		return FAIL_UNKNOWN_NODE;
	if (node == 0)
		return FAIL_MYSELF;
	if (c->now_ms < c->fails_at_ms) /* another node has sent this FAIL, so we need not */
		c->nodes[node].fail_unsent = false;
	c->nodes[node].yields |= node == sender;
	if (node_has(&c->nodes[node], NODE_FAIL))
		return FAIL_ALREADY;
	struct node *n = &c->nodes[node];
	set_fail(c, n);
	/* It may be back already. A PONG ends this FAIL only until the node wins slots. */
	n->ping_pending |= n->out_up && n->ping_sent_ms == 0 && !node_votes(n) && !n->yields;
	emit_trace(c, out, TRACE_FAIL_TOLD, node, sender);
	return FAIL_TAKEN;
}

void
failure_on_pong(struct cluster *c, uint32_t node, struct effects *out)
{
	struct node *n = &c->nodes[node];
	if (node_has(n, NODE_PFAIL)) {
		set_pfail(c, n, false);
		emit_trace(c, out, TRACE_PFAIL_CLEARED, node, 0);
	}
	/*
	 * A primary with slots may be about to be replaced. Its FAIL is cleared only if it still
	 * has them after 2T (RULES.md "End of FAIL").
	 */
	if (!node_has(n, NODE_FAIL) ||
	    (node_votes(n) &&
	     c->now_ms - n->fail_ms <= FAILURE_UNDO_FACTOR * c->config.node_timeout_ms))
		return;
	n->flags &= (uint16_t)~NODE_FAIL;
	n->fail_unsent = n->yields = false;
	c->health_wanted = c->slots_changed = true;
	persist_want(c);
	emit_trace(c, out, TRACE_FAIL_CLEARED, node, 0);
}

void
failure_broadcast(struct cluster *c, struct effects *out)
{
	if (!c->fails_unsent || !c->facts->data_alive)
		return;
	if (c->now_ms < c->fails_at_ms) {
		/* Our own primary's FAIL does not wait: it has to precede our request for votes. */
		uint32_t primary = c->nodes[0].primary;
		if (primary != NODE_NONE && c->nodes[primary].fail_unsent)
			c->nodes[primary].fail_unsent = !emit_fail_all(c, out, primary);
		return;
	}
	for (uint32_t i = 1; i < c->high; i++) {
		struct node *n = &c->nodes[i];
		if (!n->in_use || !n->fail_unsent)
			continue;
		if (!emit_fail_all(c, out, i)) {
			out->more = true;
			return;
		}
		n->fail_unsent = false;
	}
	c->fails_unsent = false;
}

void
failure_tell_voters(struct cluster *c, struct effects *out)
{
	c->suspicion_wanted = c->suspicion_wanted && c->config.fast_suspicion;
	if (!c->suspicion_wanted || c->now_ms < c->suspicion_at_ms)
		return;
	c->suspicion_wanted = !emit_ping_voters(c, out);
	c->suspicion_at_ms = c->now_ms + (uint64_t)c->voter_count * FAILURE_TELL_MS_PER_VOTER;
}

void
failure_forget(struct cluster *c, uint32_t node)
{
	struct node *n = &c->nodes[node];
	set_pfail(c, n, false);
	for (uint32_t i = 0; i < c->high; i++) {
		failure_unreport(c, node, i);
		if (c->nodes[i].in_use)
			failure_unreport(c, i, node);
	}
}

bool
failure_is_silent(const struct cluster *c, const struct node *n)
{
	return node_has(n, NODE_PFAIL | NODE_FAIL) &&
	       c->now_ms - n->data_received_ms >= c->config.node_timeout_ms;
}
