/* cluster/restart.c - the decision of a restarted primary, from the headers of its replicas. */
#include "cluster/restart.h"

#include "cluster/ballot.h"
#include "cluster/emit.h"
#include "cluster/role.h"
#include "cluster/view.h"
#include "proto/base/elapsed.h"

static uint64_t
longer(uint64_t a_ms, uint64_t b_ms)
{
	return a_ms > b_ms ? a_ms : b_ms;
}

static bool
is_ours(const struct node *n)
{
	return n->in_use && n->primary == 0;
}

static bool
is_candidate(const struct node *n)
{
	return is_ours(n) && !node_has(n, NODE_NOFAILOVER);
}

/* Offsets are not in nodes.conf, so one that we know has come since our start. */
static bool
was_heard(const struct node *n)
{
	return n->offset_ms != 0;
}

static bool
has_told_offset(const struct node *n)
{
	return was_heard(n) && !n->loading;
}

/* Y2, Y5 */
static bool
is_ahead(const struct cluster *c, const struct node *n)
{
	return n->offset > c->restart.offset && n->offset != n->foreign_offset;
}

/* Y9 */
static bool
is_doubtful(const struct node *n)
{
	if (!has_told_offset(n))
		return !n->was_replica || n->foreign_offset != 0;
	if (n->offset != 0 && n->offset == n->foreign_offset)
		return true;
	return n->data_too_old &&
	       (!n->was_replica || n->foreign_offset != 0 || n->offset <= n->unsynced_offset);
}

/* Y7 */
static bool
is_comparable(const struct cluster *c, const struct node *n)
{
	if (!n->data_too_old)
		return true;
	return c->restart.offset == 0 ? !c->facts->lacks_offset : !is_doubtful(n);
}

bool
restart_excludes(const struct cluster *c, uint32_t node)
{
	const struct node *n = &c->nodes[node];
	return c->restart.has_trusted && is_ours(n) && is_doubtful(n);
}

static uint32_t
other_voters_heard(const struct cluster *c)
{
	uint32_t count = 0;
	for (uint32_t i = 1; i < c->high; i++)
		count += c->nodes[i].in_use && node_votes(&c->nodes[i]) && was_heard(&c->nodes[i]);
	return count;
}

/* Y8. Without voters no slot can be imported, and no replica elected. */
static bool
may_have_keys(const struct cluster *c)
{
	bool has = node_votes(&c->nodes[0]);
	if (!node_is_primary(&c->nodes[0]) || c->voter_count == 0)
		return false;
	for (unsigned slot = 0; slot < SLOT_COUNT && !has; slot++)
		has = c->importing_from[slot] != NODE_NONE;
	return has;
}

bool
restart_has_replica(const struct cluster *c)
{
	for (uint32_t i = 1; i < c->high; i++)
		if (is_ours(&c->nodes[i]))
			return true;
	return false;
}

void
restart_begin(struct cluster *c)
{
	for (uint32_t i = 1; i < c->high; i++)
		c->nodes[i].was_replica = is_ours(&c->nodes[i]);
	if (!c->consent.lost_data && may_have_keys(c) && restart_has_replica(c))
		c->restart.state = RESTART_LISTENING;
}

static void
decide(struct cluster *c)
{
	c->restart.state = RESTART_DECIDED;
	c->health_wanted = true;
}

/* Our history goes on from what we loaded, and so parts from that of a replica that has more. */
static void
stay_primary(struct cluster *c)
{
	for (uint32_t i = 1; i < c->high; i++) {
		struct node *n = &c->nodes[i];
		if (is_ours(n) && !has_told_offset(n) && n->foreign_offset == 0) {
			n->foreign_offset = RESTART_OFFSET_UNKNOWN;
			persist_want(c);
		}
	}
	decide(c);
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
	r->has_trusted = !c->consent.lost_data && !is_doubtful(&c->nodes[replica]);
	if (!could_be_elected(c, &c->nodes[replica]) || !c->facts->data_alive ||
	    !emit_fail_all(c, out, 0))
		return;
	r->state = RESTART_YIELDING;
	r->failed_ms = c->now_ms;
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
	wait_ms = longer(wait_ms, HEALTH_WRITABLE_MS);
	if (n->loading && c->now_ms - n->offset_ms < wait_ms)
		wait_ms = longer(wait_ms, RESTART_LOAD_MS);
	return c->restart.quorum_ms == 0 || c->now_ms - c->restart.quorum_ms < wait_ms;
}

/* A replica that has restarted may have less than one that is still loading. */
static void
hear_replicas(struct cluster *c, struct effects *out)
{
	uint32_t silent = NODE_NONE, restarted = NODE_NONE;
	bool waits = false;
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (!is_candidate(n))
			continue;
		if (!has_told_offset(n)) {
			silent = i;
			waits = waits || is_awaited(c, n);
		} else if (is_ahead(c, n) && !n->data_too_old) {
			yield_to(c, i, out);
			return;
		} else if (is_ahead(c, n) && is_comparable(c, n) &&
			   (restarted == NODE_NONE || !is_doubtful(n))) {
			restarted = i;
		}
	}
	if (waits)
		return;
	if (restarted != NODE_NONE) {
		yield_to(c, restarted, out);
		return;
	}
	if (silent != NODE_NONE)
		emit_trace(c, out, TRACE_HANDOVER_EXPIRED, silent, 0);
	stay_primary(c);
}

static bool
has_won(const struct cluster *c, const struct node *n)
{
	const struct node *me = &c->nodes[0];
	return n->in_use && n->was_replica && node_is_primary(n) &&
	       n->config_epoch > me->config_epoch && node_id_equal(&n->shard_id, &me->shard_id);
}

/* Y8. A replica that was reset may look like a winner, but it does not connect to us. */
static void
follow_winner(struct cluster *c, struct effects *out)
{
	const struct node *me = &c->nodes[0];
	for (uint32_t i = 1; i < c->high && node_is_primary(me) && me->slot_count == 0; i++) {
		if (!has_won(c, &c->nodes[i]) || c->nodes[i].in == 0)
			continue;
		emit_trace(c, out, TRACE_DEMOTED, i, 0);
		role_follow(c, i, out);
	}
}

/* Y8 */
static bool
has_best_copy(const struct cluster *c)
{
	for (uint32_t i = 1; i < c->high && c->voter_count > 0; i++) {
		const struct node *n = &c->nodes[i];
		if (has_won(c, n) ||
		    (is_ours(n) && (!has_told_offset(n) || is_candidate(n) || is_ahead(c, n))))
			return false;
	}
	return true;
}

/* A PONG that was under way ends the FAIL of a primary without slots at once (RULES.md A15). */
static void
repeat_fail(struct cluster *c, struct effects *out)
{
	struct restart *r = &c->restart;
	if (r->state == RESTART_YIELDING && !node_votes(&c->nodes[0]) && c->facts->data_alive &&
	    c->now_ms - r->failed_ms >= RESTART_FAIL_MS && emit_fail_all(c, out, 0))
		r->failed_ms = c->now_ms;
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
		if (is_candidate(&c->nodes[i]) && was_heard(&c->nodes[i]) && !c->recovery.stands)
			yield_to(c, i, out);
}

void
restart_run(struct cluster *c, struct effects *out)
{
	struct restart *r = &c->restart;
	if (r->state != RESTART_DECIDED || c->consent.lost_data)
		follow_winner(c, out);
	const struct sync_report *report = &c->facts->sync;
	bool must_yield = c->consent.lost_data && (!report->whole || report->roster.legacy);
	if (r->state != RESTART_DECIDED && !must_yield && (c->consent.on || !may_have_keys(c)))
		decide(c);
	if (c->facts->loading || (must_yield ? !report->is_current : r->state == RESTART_DECIDED))
		return;
	if (r->loaded_ms == 0) {
		r->loaded_ms = c->now_ms;
		r->offset = c->facts->offset;
	}
	bool votes = node_votes(&c->nodes[0]);
	if (r->quorum_ms == 0 && other_voters_heard(c) + votes >= view_quorum(c))
		r->quorum_ms = c->now_ms;
	repeat_fail(c, out);
	if (must_yield && !votes && r->state == RESTART_DECIDED && has_best_copy(c)) {
		consent_start_afresh(c);
	} else if (must_yield) {
		yield_to_any(c, out);
	} else if (!c->config.restart_handover) {
		/* An election that began while we were silent gets the time to end. */
		if (c->now_ms - r->loaded_ms >= HEALTH_WRITABLE_MS)
			stay_primary(c);
	} else if (r->state == RESTART_LISTENING) {
		hear_replicas(c, out);
	} else if (c->now_ms >= r->until_ms) {
		emit_trace(c, out, TRACE_HANDOVER_EXPIRED, NODE_NONE, 0);
		stay_primary(c);
	}
}

/* A replica of ours cannot be ahead of us while we serve. An unsynced one's offset stands still. */
static uint64_t
foreign_offset_of(const struct cluster *c, const struct node *n, enum restart_origin origin)
{
	bool moved = origin == RESTART_FROM_OTHER_SHARD;
	bool undecided = c->restart.state != RESTART_DECIDED || c->facts->loading;
	bool stays_unknown =
		n->foreign_offset == RESTART_OFFSET_UNKNOWN && (undecided || n->offset == 0);
	if (origin == RESTART_WAS_OURS && (n->loading || stays_unknown))
		return n->foreign_offset;
	bool ahead = !undecided && !c->consent.lost_data && n->offset > c->facts->offset;
	/* Y9. Such an offset may still grow, or fall to that of a file. */
	if (!moved && (n->data_too_old || n->loading) &&
	    (origin == RESTART_FROM_OUR_SHARD || ahead || n->foreign_offset != 0))
		return RESTART_OFFSET_UNKNOWN;
	if (!moved && !ahead && n->offset != n->foreign_offset)
		return 0;
	/* A replica that has moved without data may still have the files of its former shard. */
	if ((moved && n->offset == 0) || n->offset > RESTART_OFFSET_UNKNOWN)
		return RESTART_OFFSET_UNKNOWN;
	return n->offset;
}

void
restart_note_offset(struct cluster *c, uint32_t node, enum restart_origin origin)
{
	struct node *n = &c->nodes[node];
	uint64_t foreign = is_ours(n) ? foreign_offset_of(c, n, origin) : 0;
	uint64_t unsynced = is_ours(n) ? n->unsynced_offset : 0;
	if (foreign != 0 && n->offset > unsynced)
		unsynced = n->offset < RESTART_OFFSET_UNKNOWN ? n->offset : RESTART_OFFSET_UNKNOWN;
	if (foreign == n->foreign_offset && unsynced == n->unsynced_offset)
		return;
	n->foreign_offset = foreign;
	n->unsynced_offset = unsynced;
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
