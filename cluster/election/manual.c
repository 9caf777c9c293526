/* cluster/election/manual.c - a failover without loss: the primary stops writing, the replica
 * reaches its offset, then asks for votes with FORCE_ACK, so that they are granted although its
 * primary is alive.
 *
 * Redis names the offset in the frame that answers MFSTART (clusterProcessPacket()), because its
 * writes stop in the same turn. Ours run on other lcores: the offset is named when they have all
 * stopped (rule "Final offset"), which costs one more turn of the control lcore.
 */
#include "cluster/election/manual.h"

#include "cluster/core/emit.h"
#include "cluster/core/epoch.h"
#include "cluster/core/view.h"
#include "proto/base/assert.h"

#define TAKEOVER_SKIPPED_ELECTIONS 256 /* each can use one epoch for each shard */

enum manual_refusal
manual_decide(const struct cluster *c, enum manual_form form)
{
	const struct node *me = &c->nodes[0];
	if (!node_is_replica(me))
		return form == MANUAL_TAKEOVER && c->consent.on ? MANUAL_STARTED
								: MANUAL_NOT_A_REPLICA;
	if (me->primary == NODE_NONE)
		return MANUAL_PRIMARY_UNKNOWN;
	const struct node *primary = &c->nodes[me->primary];
	if (form == MANUAL_DEFAULT && (node_has(primary, NODE_FAIL) || !primary->out_up))
		return MANUAL_PRIMARY_DOWN;
	return MANUAL_STARTED;
}

static void
enter(struct cluster *c, enum manual_state state)
{
	static const uint8_t allowed[] = {
		[MANUAL_IDLE] = 1u << MANUAL_IDLE | 1u << MANUAL_WAIT_OFFSET |
				1u << MANUAL_WAIT_VOTERS | 1u << MANUAL_PAUSED_FOR,
		[MANUAL_WAIT_OFFSET] = 1u << MANUAL_IDLE | 1u << MANUAL_CAN_START,
		[MANUAL_WAIT_VOTERS] = 1u << MANUAL_IDLE | 1u << MANUAL_CAN_START,
		[MANUAL_CAN_START] = 1u << MANUAL_IDLE,
		[MANUAL_PAUSED_FOR] = 1u << MANUAL_IDLE,
	};
	ASSERT((allowed[c->manual.state] >> state & 1) != 0);
	c->manual.state = state;
}

/* A voter answers on the connection that it has opened to us. After a kill and a new start there is
 * none until it has noticed that the old one is dead, and its vote would be lost. */
static bool
can_be_answered(const struct cluster *c)
{
	uint32_t voters = 0;
	for (uint32_t i = 1; i < c->high; i++)
		voters += c->nodes[i].in_use && node_votes(&c->nodes[i]) && c->nodes[i].in != 0;
	return voters >= election_votes_needed(c) || term_elects(c);
}

/* An earlier attempt, or the pause after it, must not delay the manual failover (election.h
 * "Reset of an attempt"). */
static void
allow_start(struct cluster *c, struct effects *out)
{
	const struct election *e = &c->election;
	enter(c, MANUAL_CAN_START);
	if (e->start_at_ms != 0 && c->now_ms <= e->start_at_ms + election_retry_ms(c))
		emit_trace(c, out, TRACE_ELECTION_RESET, 0, e->epoch);
	election_reset(c);
	c->failover_wanted = true;
}

/* With sync-replication the epoch is always a new one, because it begins with another set. The term
 * must also exceed those that members win while they are cut off from us and from the voters. */
static void
take_over(struct cluster *c, struct effects *out)
{
	if (c->consent.on || !epoch_is_greatest(c))
		epoch_take(c, 0, out);
	emit_trace(c, out, TRACE_TAKEOVER, 0, c->nodes[0].config_epoch);
	if (node_is_replica(&c->nodes[0]))
		election_take_over(c, c->nodes[0].config_epoch, out);
	uint64_t skipped = (uint64_t)TAKEOVER_SKIPPED_ELECTIONS * (c->voter_count + 1);
	if (c->consent.on && epoch_is_credible(c, c->live.current_epoch + skipped))
		epoch_raise_current(c, c->live.current_epoch + skipped);
	consent_start_afresh(c);
}

enum manual_refusal
manual_start(struct cluster *c, enum manual_form form, struct effects *out)
{
	enum manual_refusal refusal = manual_decide(c, form);
	if (refusal == MANUAL_STARTED && (c->facts->loading || c->facts->damaged))
		refusal = MANUAL_LOADING;
	if (refusal == MANUAL_STARTED && form != MANUAL_TAKEOVER &&
	    consent_decide_standing(c, true) != ELECTION_ALLOWED)
		refusal = MANUAL_NOT_IN_SET;
	if (refusal != MANUAL_STARTED)
		return refusal;
	if (c->manual.state != MANUAL_IDLE)
		manual_end(c, MANUAL_REPLACED, out);
	if (form == MANUAL_TAKEOVER) {
		take_over(c, out);
		return MANUAL_STARTED;
	}
	bool is_handover = c->facts->from_primary && form == MANUAL_FORCE;
	enum failover_cause by_user = form == MANUAL_FORCE ? FAILOVER_FORCED : FAILOVER_MANUAL;
	c->manual = (struct manual){.state = MANUAL_IDLE,
				    .deadline_ms = c->now_ms + c->config.manual_failover_timeout_ms,
				    .cause = is_handover ? FAILOVER_SHUTDOWN_HANDOVER : by_user,
				    .replica = NODE_NONE};
	enter(c, form == MANUAL_FORCE ? MANUAL_WAIT_VOTERS : MANUAL_WAIT_OFFSET);
	if (form == MANUAL_FORCE && can_be_answered(c))
		allow_start(c, out);
	emit_trace(c, out, TRACE_MANUAL_STARTED, 0, form);
	if (form == MANUAL_DEFAULT)
		emit_mfstart(c, out, c->nodes[0].primary);
	return MANUAL_STARTED;
}

/* With sync-replication one more record follows the last write. It gives up the lease. */
bool
manual_is_paused(const struct cluster *c)
{
	/* While imported slots are being saved our frames lack them, so the replica would split the
	 * shard. */
	return c->manual.state == MANUAL_PAUSED_FOR && c->facts->writes_paused &&
	       !c->facts->sync.holds_lease && c->acquire.state != ACQUIRE_SAVING;
}

static void
announce_paused(struct cluster *c, struct effects *out)
{
	struct manual *m = &c->manual;
	if (!manual_is_paused(c) || m->announced)
		return;
	m->announced = true;
	if (m->replica != NODE_NONE && c->nodes[m->replica].in == m->link)
		emit_may_be_lost(emit_ping_on(c, out, m->replica, m->link));
}

enum mfstart_refusal
manual_on_mfstart(struct cluster *c, uint32_t node, bus_link link, struct effects *out)
{
	if (!node_is_primary(&c->nodes[0]))
		return MFSTART_NOT_A_PRIMARY;
	if (!node_is_replica(&c->nodes[node]) || c->nodes[node].primary != 0)
		return MFSTART_NOT_OUR_REPLICA;
	if (c->manual.state != MANUAL_IDLE)
		manual_end(c, MANUAL_REPLACED, out);
	uint64_t timeout_ms = c->config.manual_failover_timeout_ms;
	c->manual = (struct manual){.state = MANUAL_IDLE,
				    .deadline_ms = c->now_ms + timeout_ms,
				    .replica = node,
				    .link = link};
	enter(c, MANUAL_PAUSED_FOR);
	emit_add(out, EFFECT_PAUSE_WRITES)->number = c->now_ms + MANUAL_PAUSE_FACTOR * timeout_ms;
	emit_trace(c, out, TRACE_MANUAL_STARTED, node, MANUAL_DEFAULT);
	return MFSTART_PAUSED;
}

void
manual_on_paused(struct cluster *c, uint32_t node, const struct bus_head *head)
{
	struct manual *m = &c->manual;
	if (m->state != MANUAL_WAIT_OFFSET || m->offset_known || c->nodes[0].primary != node)
		return;
	m->offset_known = true;
	m->offset = head->offset;
	c->failover_wanted = true;
}

void
manual_end(struct cluster *c, enum manual_end end, struct effects *out)
{
	ASSERT(c->manual.state != MANUAL_IDLE);
	if (c->manual.state == MANUAL_PAUSED_FOR) {
		struct effect *resume = emit_add(out, EFFECT_PAUSE_WRITES);
		/* The stream must not grow before the role has changed, or we could not make a
		 * partial resync with the winner. */
		if (end == MANUAL_ROLE_CHANGED)
			resume->after = persist_number(c);
	}
	enter(c, MANUAL_IDLE);
	c->manual = (struct manual){.replica = NODE_NONE};
	emit_trace(c, out, TRACE_MANUAL_ENDED, 0, end);
}

void
manual_run(struct cluster *c, struct effects *out)
{
	struct manual *m = &c->manual;
	if (m->state == MANUAL_IDLE)
		return;
	if (c->now_ms > m->deadline_ms) {
		manual_end(c, MANUAL_TIMED_OUT, out);
		return;
	}
	if (m->state == MANUAL_PAUSED_FOR)
		announce_paused(c, out);
	bool has_offset = m->state == MANUAL_WAIT_OFFSET && m->offset_known &&
			  persist_role_is_durable(c) && c->facts->primary_link_up &&
			  c->facts->offset == m->offset;
	if ((has_offset || m->state == MANUAL_WAIT_VOTERS) && can_be_answered(c))
		allow_start(c, out);
}
