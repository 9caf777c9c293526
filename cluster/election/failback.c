/* cluster/election/failback.c - see failback.h. */
#include "cluster/election/failback.h"

#include "cluster/core/emit.h"
#include "cluster/core/view.h"
#include "cluster/detection/failure.h"
#include "cluster/slots/slots.h"
#include "proto/base/elapsed.h"

#define DOUBLINGS_MAX 12 /* they take a delay of 1 s beyond FAILBACK_PROBATION_MS */

/* The flag expires, because the frame that withdraws it may be lost or overtaken. It ends a
 * FAIL that we still have from the sender's crash, which would last for 2T once it has slots. */
void
failback_on_head(struct cluster *c, uint32_t sender, const struct bus_head *head,
		 struct effects *out)
{
	uint64_t until_ms = c->now_ms + FAILBACK_ANSWER_MS + c->config.manual_failover_timeout_ms;
	bool is_announced = (head->message_flags & BUS_FAILBACK) != 0;
	c->nodes[sender].failback_until_ms = is_announced ? until_ms : 0;
	if (is_announced)
		failure_on_pong(c, sender, out);
}

bool
failback_is_announced_by(const struct cluster *c, const struct node *n)
{
	return n->in_use && c->now_ms < n->failback_until_ms && node_is_replica(n);
}

bool
failback_would_disturb(const struct cluster *c)
{
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		if (c->migrating_to[slot] != NODE_NONE || c->importing_from[slot] != NODE_NONE ||
		    slots_is_handed_over(c, slot))
			return true;
	return c->facts->is_busy || c->manual.state != MANUAL_IDLE;
}

static void
enter(struct cluster *c, enum failback_state state)
{
	if ((c->failback.state == FAILBACK_WAITING) != (state == FAILBACK_WAITING))
		c->broadcast = PONG_TO_ALL;
	c->failback.state = state;
}

static void
set_attempts(struct cluster *c, uint64_t attempts)
{
	if (c->failback.attempts != attempts)
		persist_want(c);
	c->failback.attempts = attempts;
}

/* Returns 0 if there is no failback. */
static uint64_t
first_delay_ms(const struct cluster *c)
{
	uint32_t primary = view_my_primary(c);
	bool must_not_lead = c->config.is_replica_set && primary != NODE_NONE &&
			     c->nodes[primary].priority == PRIORITY_NEVER;
	return must_not_lead ? FAILBACK_FROM_NEVER_MS : c->config.failback_ms;
}

static uint64_t
delay_ms(const struct cluster *c)
{
	uint64_t doubled_ms = first_delay_ms(c) << sooner(c->failback.attempts, DOUBLINGS_MAX);
	return greater(first_delay_ms(c), sooner(doubled_ms, FAILBACK_PROBATION_MS));
}

/* A resharding has no open slot between two slots, but it keeps changing their number. */
static void
watch_shard(struct cluster *c, const struct node *primary)
{
	struct failback *f = &c->failback;
	const struct cluster_facts *facts = c->facts;
	bool is_fit = primary == c->nodes ||
		      (facts->primary_link_up && facts->has_data && facts->data_alive &&
		       !facts->refuses_writes && !node_has(c->nodes, NODE_NOFAILOVER) &&
		       persist_role_is_durable(c) && c->manual.state == MANUAL_IDLE);
	if (!is_fit || f->epoch != primary->config_epoch || f->slot_count != primary->slot_count)
		f->steady_ms = c->now_ms;
	f->epoch = primary->config_epoch;
	f->slot_count = primary->slot_count;
}

static bool
is_better_placed(const struct cluster *c, const struct node *primary)
{
	const struct node *me = &c->nodes[0];
	if (me->priority != primary->priority)
		return me->priority < primary->priority && node_votes(primary);
	return me->zone.digest != 0 && primary->zone.digest != 0 &&
	       zones_voters_beside(c, me) + 2 <= zones_voters_beside(c, primary);
}

/* Writes stay paused while votes are missing, and the counts need the zone of each voter. */
static bool
all_voters_are_well(const struct cluster *c)
{
	for (const struct node *n = c->nodes + 1; n < c->nodes + c->high; n++)
		if (n->in_use && node_votes(n) &&
		    (node_has(n, NODE_PFAIL | NODE_FAIL) || n->is_unheard || !n->out_up ||
		     n->in == 0))
			return false;
	return c->health.ok;
}

/* Returns the best other node that has announced a failback, or NULL. */
static const struct node *
first_rival(const struct cluster *c)
{
	const struct node *first = NULL;
	for (const struct node *n = c->nodes + 1; n < c->nodes + c->high; n++)
		if (failback_is_announced_by(c, n) && (first == NULL || node_precedes(n, first)))
			first = n;
	return first;
}

/* Pings the peers that have not answered since our announcement. Returns whether all have, and
 * we have applied what our primary had then. A replica that lags would prolong the pause. */
static bool
hear_shard(struct cluster *c, const struct node *primary)
{
	struct failback *f = &c->failback;
	bool has_all = true;
	for (struct node *n = c->nodes + 1; n < c->nodes + c->high; n++) {
		if (!n->in_use || (n != primary && !view_is_sibling(c, n)) ||
		    node_has(n, NODE_FAIL) || (n->acked_ms > f->announced_ms && !n->stands))
			continue;
		n->ping_pending = true;
		has_all = false;
	}
	if (has_all && f->offset == UINT64_MAX)
		f->offset = primary->offset;
	return has_all && c->facts->offset >= f->offset;
}

/* The primary resumes its writes after the timeout. So we do not win in its second half, which
 * leaves time to save and announce the win. With sync-replication a consent fences the primary. */
static void
start(struct cluster *c, struct effects *out)
{
	enter(c, FAILBACK_RUNNING);
	if (manual_start(c, MANUAL_DEFAULT, out) != MANUAL_STARTED)
		return;
	c->manual.cause = FAILOVER_FAILBACK;
	c->manual.deadline_ms -= c->consent.on ? 0 : c->config.manual_failover_timeout_ms / 2;
	set_attempts(c, sooner(c->failback.attempts + 1, DOUBLINGS_MAX));
	emit_trace(c, out, TRACE_FAILBACK, c->nodes[0].primary, delay_ms(c) / 1000);
}

static void
take_turn(struct cluster *c, const struct node *primary, struct effects *out)
{
	struct failback *f = &c->failback;
	const struct node *rival = first_rival(c);
	bool is_announced = f->state == FAILBACK_ANNOUNCED;
	if (rival != NULL && (!is_announced || node_precedes(rival, c->nodes))) {
		enter(c, FAILBACK_WAITING);
	} else if (failback_would_disturb(c) ||
		   (is_announced && c->now_ms > f->announced_ms + FAILBACK_ANSWER_MS)) {
		f->steady_ms = c->now_ms;
		enter(c, FAILBACK_WAITING);
	} else if (!is_announced) {
		f->announced_ms = c->now_ms;
		f->offset = UINT64_MAX;
		enter(c, FAILBACK_ANNOUNCED);
	} else if (hear_shard(c, primary) && rival == NULL &&
		   c->now_ms >= f->announced_ms + FAILBACK_NOTICE_MS) {
		start(c, out);
	}
}

void
failback_run(struct cluster *c, struct effects *out)
{
	struct failback *f = &c->failback;
	uint32_t index = view_my_primary(c);
	if (f->state == FAILBACK_RUNNING) {
		if (c->manual.state != MANUAL_IDLE || !persist_role_is_durable(c))
			return;
		f->steady_ms = c->now_ms;
	}
	if (first_delay_ms(c) == 0 || index == NODE_NONE) {
		set_attempts(c, 0);
		f->steady_ms = c->now_ms;
		enter(c, FAILBACK_WAITING);
		return;
	}
	const struct node *primary = &c->nodes[index];
	watch_shard(c, primary);
	bool is_better = is_better_placed(c, primary);
	if (!is_better && c->now_ms >= f->steady_ms + FAILBACK_PROBATION_MS)
		set_attempts(c, 0);
	if (is_better && c->now_ms >= f->steady_ms + delay_ms(c) && all_voters_are_well(c))
		take_turn(c, primary, out);
	else
		enter(c, FAILBACK_WAITING);
}
