/* cluster/restart.c - the decision of a restarted primary, from the headers of its replicas. */
#include "cluster/restart.h"

#include "cluster/ballot.h"
#include "cluster/emit.h"
#include "cluster/view.h"
#include "proto/base/elapsed.h"

static uint64_t
longer(uint64_t a_ms, uint64_t b_ms)
{
	return a_ms > b_ms ? a_ms : b_ms;
}

static bool
is_candidate(const struct node *n)
{
	return n->in_use && n->primary == 0 && !node_has(n, NODE_NOFAILOVER) && !n->data_too_old;
}

/* Offsets are not in nodes.conf, so one that we know has come since our start. */
static bool
was_heard(const struct node *n)
{
	return n->offset_ms != 0;
}

static uint32_t
other_voters_heard(const struct cluster *c)
{
	uint32_t count = 0;
	for (uint32_t i = 1; i < c->high; i++)
		count += c->nodes[i].in_use && node_votes(&c->nodes[i]) && was_heard(&c->nodes[i]);
	return count;
}

void
restart_begin(struct cluster *c)
{
	for (uint32_t i = 1; i < c->high && node_votes(&c->nodes[0]) && !c->consent.lost_data;
	     i++) {
		if (c->nodes[i].in_use && c->nodes[i].primary == 0)
			c->restart.state = RESTART_LISTENING;
	}
}

static void
decide(struct cluster *c)
{
	c->restart.state = RESTART_DECIDED;
	c->health_wanted = true;
}

/*
 * A stock replica asks for votes once in 4T, so its request must not be lost. Voters that restarted
 * together with us refuse at first. And the replica's link to us still leads to our old process,
 * until its next PING, which may take T/2. We wait that long only if our own vote is needed.
 */
static bool
could_be_elected(const struct cluster *c, const struct node *replica)
{
	uint64_t quorum_ms = c->restart.quorum_ms;
	if (quorum_ms == 0 || c->now_ms - c->health.started_ms < BALLOT_RESTART_MS)
		return false;
	bool needed = other_voters_heard(c) < view_quorum(c);
	return replica->in != 0 ||
	       c->now_ms - quorum_ms >= (needed ? c->config.node_timeout_ms : RESTART_LINK_MS);
}

static void
yield_to(struct cluster *c, uint32_t replica, struct effects *out)
{
	struct restart *r = &c->restart;
	if (!could_be_elected(c, &c->nodes[replica]) || !c->facts->data_alive ||
	    !emit_fail_all(c, out, 0))
		return;
	r->state = RESTART_YIELDING;
	r->until_ms = c->now_ms + longer(2 * c->config.node_timeout_ms, RESTART_YIELD_MS_MIN);
	emit_trace(c, out, TRACE_HANDOVER_STARTED, replica,
		   elapsed(r->offset, c->nodes[replica].offset));
}

/* A silent replica gets T like any node. One that has failed gets only the time for which we do not
 * serve anyway. */
static bool
is_awaited(const struct cluster *c, const struct node *n)
{
	uint64_t wait_ms = node_has(n, NODE_FAIL) ? 0 : c->config.node_timeout_ms;
	return c->restart.quorum_ms == 0 ||
	       c->now_ms - c->restart.quorum_ms < longer(wait_ms, HEALTH_WRITABLE_MS);
}

static void
hear_replicas(struct cluster *c, struct effects *out)
{
	uint32_t silent = NODE_NONE;
	bool waits = false;
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (!is_candidate(n))
			continue;
		if (!was_heard(n)) {
			silent = i;
			waits = waits || is_awaited(c, n);
		} else if (n->offset > c->restart.offset &&
			   n->offset != n->foreign_offset) { /* Y2 */
			yield_to(c, i, out);
			return;
		}
	}
	if (waits)
		return;
	if (silent != NODE_NONE)
		emit_trace(c, out, TRACE_HANDOVER_EXPIRED, silent, 0);
	decide(c);
}

/* Y6 */
static void
yield_to_any(struct cluster *c, struct effects *out)
{
	struct restart *r = &c->restart;
	if (r->state == RESTART_YIELDING && c->now_ms >= r->until_ms) {
		r->asked = false;
		decide(c);
	}
	for (uint32_t i = 1; i < c->high && r->state != RESTART_YIELDING; i++)
		if (is_candidate(&c->nodes[i]) && was_heard(&c->nodes[i]))
			yield_to(c, i, out);
}

void
restart_run(struct cluster *c, struct effects *out)
{
	struct restart *r = &c->restart;
	bool must_yield = c->consent.lost_data;
	if (r->state != RESTART_DECIDED &&
	    (!node_votes(&c->nodes[0]) || (c->config.sync_replication && !must_yield)))
		decide(c);
	if (c->facts->loading ||
	    (must_yield ? !c->facts->sync.is_current : r->state == RESTART_DECIDED))
		return;
	if (r->loaded_ms == 0) {
		r->loaded_ms = c->now_ms;
		r->offset = c->facts->offset;
	}
	if (r->quorum_ms == 0 && other_voters_heard(c) + 1 >= view_quorum(c))
		r->quorum_ms = c->now_ms;
	if (must_yield) {
		yield_to_any(c, out);
	} else if (!c->config.restart_handover) {
		/* An election that began while we were silent gets the time to end. */
		if (c->now_ms - r->loaded_ms >= HEALTH_WRITABLE_MS)
			decide(c);
	} else if (r->state == RESTART_LISTENING) {
		hear_replicas(c, out);
	} else if (c->now_ms >= r->until_ms) {
		emit_trace(c, out, TRACE_HANDOVER_EXPIRED, NODE_NONE, 0);
		decide(c);
	}
}

/* A replica of ours cannot be ahead of us while we serve. An unsynced one's offset stands still. */
void
restart_note_offset(struct cluster *c, uint32_t node, bool moved)
{
	struct node *n = &c->nodes[node];
	bool ahead = c->restart.state == RESTART_DECIDED && !c->facts->loading &&
		     n->offset > c->facts->offset;
	bool foreign = n->primary == 0 && (moved || ahead || n->offset == n->foreign_offset);
	uint64_t offset = foreign ? n->offset : 0;
	if (offset == n->foreign_offset)
		return;
	n->foreign_offset = offset;
	persist_want(c);
}

void
restart_on_request(struct cluster *c)
{
	struct restart *r = &c->restart;
	if (r->state != RESTART_YIELDING || r->asked)
		return;
	r->asked = true;
	/* Redis begins the second attempt after twice the time of the first (RULES.md A28). */
	uint64_t attempt_ms = longer(2 * c->config.node_timeout_ms, ELECTION_TIMEOUT_MS);
	r->until_ms = c->now_ms + 2 * attempt_ms + RESTART_YIELD_MS_MIN;
}
