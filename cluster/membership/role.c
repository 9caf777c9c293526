/* cluster/membership/role.c - our own role changes only in role_lead() and role_follow(), which
 * reset all state of the old role. Redis keeps some of it, so that an election begun for one
 * primary can end up replacing another.
 */
#include "cluster/membership/role.h"

#include "cluster/core/emit.h"
#include "cluster/core/epoch.h"
#include "cluster/core/view.h"
#include "cluster/detection/failure.h"
#include "cluster/slots/slots.h"
#include "proto/base/assert.h"

enum replicate_refusal
role_replicate(struct cluster *c, uint32_t node, struct effects *out)
{
	const struct node *me = &c->nodes[0];
	if (node == NODE_NONE || node_has(&c->nodes[node], NODE_HANDSHAKE))
		return REPLICATE_UNKNOWN_NODE;
	if (node == 0)
		return REPLICATE_MYSELF;
	if (!node_is_primary(&c->nodes[node]))
		return REPLICATE_A_REPLICA;
	if (node_is_primary(me) && (me->slot_count > 0 || slots_have_keys(c)))
		return REPLICATE_NOT_EMPTY;
	if (node != me->primary && consent_is_last_member(c))
		return REPLICATE_LAST_IN_SET;
	role_follow(c, node, out);
	return REPLICATE_ALLOWED;
}

static bool
is_shard_of_another(const struct cluster *c, uint32_t node)
{
	for (uint32_t i = 1; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (i != node && n->in_use && node_votes(n) &&
		    node_id_equal(&n->shard_id, &c->nodes[node].shard_id))
			return true;
	}
	return false;
}

void
role_set_shard(struct cluster *c, uint32_t node, const struct node_id *shard_id)
{
	if (node_id_is_nobody(shard_id) || node_id_equal(&c->nodes[node].shard_id, shard_id))
		return;
	c->nodes[node].shard_id = *shard_id;
	c->slots_changed = true;
	persist_want(c);
	/* A replica must announce the same shard id as its primary (RULES.md
	 * "Shard ids among versions"). But a primary that is a replica now has left our shard. */
	if (c->nodes[0].primary != node || !node_is_primary(&c->nodes[node]))
		return;
	role_set_shard(c, 0, shard_id);
	/* An older release names its next shard before its new role (rule "Shard of our keys"). */
	if (!is_shard_of_another(c, node))
		c->data_shard = *shard_id;
}

void
role_on_shard_id(struct cluster *c, uint32_t sender, const struct bus_ping *ping)
{
	if ((ping->extensions & BUS_EXT_SHARD_ID) != 0 && sender != c->nodes[0].primary &&
	    node_id_equal(&ping->shard_id, &c->nodes[0].shard_id))
		role_set_shard(c, sender, &ping->shard_id);
}

static void
reset_role_state(struct cluster *c)
{
	election_reset(c);
	c->quick = (struct quick){0};
	detector_disarm(c);
	consent_on_role(c);
	c->restart.lease_until_ms = 0;
	c->succession.leaves_for = (struct node_id){0};
	c->broadcast = PONG_TO_ALL;
	persist_want(c);
}

/* Writes that a manual failover paused must resume after the role has changed, not before. */
static void
announce_role(struct cluster *c, struct effects *out, uint32_t node, bool same_shard)
{
	emit_trace(c, out, TRACE_ROLE_CHANGED, 0, 0);
	emit_role(c, out, node)->number = same_shard ? 0 : ROLE_OTHER_SHARD;
	if (c->manual.state != MANUAL_IDLE)
		manual_end(c, MANUAL_ROLE_CHANGED, out);
}

/* Returns whether our successor may lack this mark, so that its stream would never remove it. After
 * a restart that can be any import. A Pollis successor repeats those that it has. */
static bool
may_import_alone(const struct cluster *c, uint16_t slot, uint32_t successor)
{
	bool is_found = slots_is_leftover(c, slot);
	if (c->importing_from[slot] == NODE_NONE)
		return false;
	if (c->importing_from[slot] == successor) /* it has ended this import */
		return true;
	return c->health.was_ok ? is_found && slots_is_reopened(c, slot)
				: is_found || c->nodes[successor].kind == PEER_QUICK;
}

void
role_follow(struct cluster *c, uint32_t node, struct effects *out)
{
	struct node *me = view_myself(c);
	ASSERT(node != 0 && node_is_primary(&c->nodes[node]));
	ASSERT(me->slot_count == 0);
	if (node_is_replica(me) && me->primary == node)
		return;
	bool same_shard = node_id_equal(&c->data_shard, &c->nodes[node].shard_id);
	/* The new primary has our marks only if it takes SETSLOT from the stream, as those do that
	 * read light messages. A mark that only we keep would do harm later.
	 * With sync-replication a lost slot leaves one (RULES.md "Outsiders"), and the primary
	 * repeats its own. */
	bool shares_marks = node_has(&c->nodes[node], NODE_LIGHT_PUBLISH) && !c->consent.on;
	if (!same_shard || (node_is_primary(me) && !shares_marks))
		slots_close_all(c);
	for (uint16_t slot = 0; slot_bitmap_next(&c->marked, &slot); slot++)
		if (node_is_primary(me) && may_import_alone(c, slot, node))
			slots_open(c, slot, NODE_NONE, NODE_NONE);
	if (!same_shard && position_has_generation(position_own(c)))
		c->position.former_shard = c->facts->stamp.shard;
	view_set_role(c, 0, true, node);
	if (!c->consent.on)
		c->nodes[node].yields = false; /* it did not yield to us */
	if (node_id_is_nobody(&c->nodes[node].shard_id))
		/* Redis 7.0 sends no shard id, so we invent one, as 7.2 does. */
		c->nodes[node].shard_id = view_random_id(c);
	role_set_shard(c, 0, &c->nodes[node].shard_id);
	c->data_shard = me->shard_id;
	c->data_left = c->data_left || !same_shard;
	if (!same_shard)
		c->live.saved_roster = (struct roster){0};
	reset_role_state(c);
	announce_role(c, out, node, same_shard);
}

static void
begin_to_lead(struct cluster *c, struct effects *out)
{
	view_set_role(c, 0, false, NODE_NONE);
	c->position.is_promoted = true;
	view_myself(c)->shard_id = c->data_shard;
	reset_role_state(c);
	announce_role(c, out, NODE_NONE, true);
}

void
role_lead(struct cluster *c, struct effects *out)
{
	if (!node_is_primary(&c->nodes[0]))
		begin_to_lead(c, out);
}

void
role_leave_shard(struct cluster *c, struct effects *out)
{
	ASSERT(node_is_replica(&c->nodes[0]) || c->restart.state != RESTART_DECIDED);
	emit_add(out, EFFECT_DROP_ALL)->after = persist_number(c);
	begin_to_lead(c, out);
	consent_start_afresh(c);
	c->data_shard = view_myself(c)->shard_id = view_random_id(c);
	slots_close_all(c);
	c->slots_changed = true;
}

void
role_set_primary(struct cluster *c, uint32_t node, struct effects *out)
{
	ASSERT(node != 0);
	if (node_is_replica(&c->nodes[node])) {
		/* Its FAIL would now count as a voter's, and start an election against it. */
		failure_on_pong(c, node, out);
		/* The node's shard has had replicas (RULES.md "Replica migration"). */
		c->nodes[node].flags |= NODE_MIGRATE_TO;
		/* Redis 7.0 names no shard: a replica that takes over stays in its primary's. But a
		 * primary that has become a replica may be in another shard by now. */
		if (c->nodes[node].primary != NODE_NONE) {
			struct node *old = &c->nodes[c->nodes[node].primary];
			if (node_is_primary(old) || node_id_is_nobody(&c->nodes[node].shard_id))
				role_set_shard(c, node, &old->shard_id);
			old->yields = false; /* no second replica must take its place */
		}
	}
	view_set_role(c, node, false, NODE_NONE);
	c->nodes[node].promoted_ms = c->now_ms;
	persist_want(c);
	emit_trace(c, out, TRACE_ROLE_CHANGED, node, 0);
}

/* If we may have been replaced in turn, a new epoch would outbid our successor. */
static void
inherit_import(struct cluster *c, uint16_t slot, struct effects *out)
{
	if (succession_is_possible(c) || !term_may_take_epoch(c))
		slots_assign(c, slot, 0, out);
	else
		slots_settle(c, slot, 0, out);
	emit_add(out, EFFECT_SHARE_MARK)->slot = slot;
	c->broadcast = PONG_TO_ALL;
}

/* The sender has become a replica of primary, which gets its slots (rule
 * "Slots stay in the shard"). If we have replaced it, we end the imports that it has ended
 * meanwhile. */
static void
hand_over_slots(struct cluster *c, uint32_t sender, uint32_t primary, const struct bus_head *head,
		struct effects *out)
{
	bool hand = primary != NODE_NONE && primary != 0 && view_same_shard(c, sender, primary) &&
		    head->config_epoch >= c->nodes[primary].config_epoch &&
		    !node_has(&c->nodes[primary], NODE_HANDSHAKE);
	bool is_heir = primary == 0 && node_votes(&c->nodes[0]) && view_same_shard(c, 0, sender);
	if (hand) {
		if (!node_is_primary(&c->nodes[primary]))
			role_set_primary(c, primary, out);
		/* With the epoch but without the slots, we would ignore the UPDATE that has
		 * them. */
		if (c->nodes[sender].slot_count > 0)
			epoch_raise_node(c, primary, head->config_epoch);
		slots_redirect(c, sender, primary);
	}
	for (unsigned slot = 0; slot < SLOT_COUNT && c->nodes[sender].slot_count > 0; slot++) {
		if (c->owner[slot] != sender)
			continue;
		if (is_heir && c->importing_from[slot] != NODE_NONE)
			inherit_import(c, (uint16_t)slot, out);
		else if (hand && slot_bitmap_has(&head->slots, slot))
			view_set_owner(c, (uint16_t)slot, primary);
		else if (!hand || !slots_pass_unclaimed(c, (uint16_t)slot, primary))
			view_set_owner(c, (uint16_t)slot, NODE_NONE);
	}
}

/* The node won an election a moment ago, and this frame left it before that, on its other link.
 * No frame is under way for longer than the node timeout, because its link is closed then. After
 * that time a primary that calls itself a replica may really have given its slots away, and follow
 * a primary of any epoch (rule "Old headers change no role"). */
static bool
sent_before_it_won(const struct cluster *c, const struct node *n, const struct bus_head *head,
		   bool is_answer)
{
	/* Without slots, the frame that made it a primary may have been the old one. So we believe
	 * the node's answer to a later PING. */
	if (n->slot_count == 0 && is_answer && n->acked_ms > n->promoted_ms)
		return false;
	return n->promoted_ms != 0 && c->now_ms < n->promoted_ms + c->config.node_timeout_ms &&
	       n->config_epoch > head->config_epoch;
}

static void
become_replica(struct cluster *c, uint32_t sender, const struct bus_head *head, bool is_answer,
	       struct effects *out)
{
	uint32_t primary = view_find(c, &head->replica_of);
	struct node *n = &c->nodes[sender];
	if (node_is_primary(n)) {
		/* The frame seems old. But the sender may not know its new primary's epoch yet,
		 * and gossip can postpone heartbeats for minutes, so we ask again (rule
		 * "Old headers change no role"). */
		if ((primary != NODE_NONE && c->nodes[primary].config_epoch > head->config_epoch) ||
		    sent_before_it_won(c, n, head, is_answer)) {
			n->ping_pending = true;
			return;
		}
		/*
		 * The frame names us as its primary, so it is from before the sender replaced
		 * us. Accepting it would leave the sender's slots unowned here, and save its
		 * winning claim as ours.
		 */
		if (primary == 0 && node_is_replica(&c->nodes[0]) &&
		    n->config_epoch > head->config_epoch)
			return;
		hand_over_slots(c, sender, primary, head, out);
		/* It may win again before our next PING, and would then stay FAIL as a voter. */
		if (node_has(n, NODE_FAIL))
			failure_on_pong(c, sender, out);
	} else if (node_is_replica(n) && (n->primary == primary || primary == NODE_NONE)) {
		return;
	}
	view_set_role(c, sender, true, primary);
	persist_want(c);
	emit_trace(c, out, TRACE_ROLE_CHANGED, sender, primary);
}

void
role_on_head(struct cluster *c, uint32_t sender, const struct bus_head *head, bool is_answer,
	     struct effects *out)
{
	struct node *n = &c->nodes[sender];
	if (!node_id_is_nobody(&head->replica_of)) {
		become_replica(c, sender, head, is_answer, out);
		return;
	}
	/* A header that is older than what we know of the claim changes no role. */
	if (node_is_primary(n) ||
	    (epoch_is_delayed(c, sender, head->config_epoch) && !slots_are_none(&head->slots)))
		return;
	/* Without a claim, it may be from before the sender became a replica, so we ask again. */
	n->ping_pending |= slots_are_none(&head->slots);
	role_set_primary(c, sender, out);
}

bool
role_may_be_unknown_sibling(const struct cluster *c, uint32_t node)
{
	const struct node *n = &c->nodes[node];
	return n->acked_ms == 0 && !node_has(n, NODE_PFAIL | NODE_FAIL) &&
	       !view_same_shard(c, 0, node);
}

void
role_follow_chain(struct cluster *c, struct effects *out)
{
	const struct node *me = &c->nodes[0];
	if (!node_is_replica(me) || me->primary == NODE_NONE ||
	    !node_is_replica(&c->nodes[me->primary]))
		return;
	uint32_t next = c->nodes[me->primary].primary;
	if (next == NODE_NONE || next == 0 || !node_is_primary(&c->nodes[next]) ||
	    role_may_be_unknown_sibling(c, next))
		return;
	if (!node_id_equal(&c->succession.leaves_for, &c->nodes[next].id))
		emit_trace(c, out, TRACE_SUB_REPLICA, next, me->primary);
	emit_trace(c, out, TRACE_DEMOTED, next, 0);
	role_follow(c, next, out);
}
