/* cluster/slots/last_slot.c - whom a node follows when a claim takes its shard's last slot. */
#include "cluster/core/emit.h"
#include "cluster/detection/failure.h"
#include "cluster/membership/role.h"
#include "cluster/slots/internal.h"

/* Returns the node to follow when this one has taken our shard's last slot. If a failover has come
 * in the middle of a reshard, that is our successor, whichever claim we heard last. */
static uint32_t
successor_of(const struct cluster *c, uint32_t mine, uint32_t node)
{
	for (unsigned slot = 0; slot < SLOT_COUNT && !view_same_shard(c, mine, node); slot++) {
		uint32_t owner = c->owner[slot];
		if (owner != NODE_NONE && owner != 0 && node_is_primary(&c->nodes[owner]) &&
		    view_same_shard(c, mine, owner))
			return owner;
	}
	return node;
}

/* Our primary may outbid the claim, or know of an import, and then needs our copy of the keys. So
 * may a member's unread files. See rule "Leaving with the primary". */
static bool
awaits_primary(const struct cluster *c)
{
	const struct node *primary = &c->nodes[c->nodes[0].primary];
	if (c->consent.on && (c->facts->loading || c->facts->primary_link_up))
		return true;
	bool may_have_lost_import = c->consent.on && !c->facts->sync.whole &&
				    roster_names(&c->live.saved_roster, &c->nodes[0].id);
	return !c->succession.may_leave && node_is_primary(primary) &&
	       (may_have_lost_import || !failure_is_silent(c, primary));
}

/* A successor may have taken other slots while we were down, and cannot serve them without us. */
static bool
awaits_replicas(const struct cluster *c)
{
	if (!c->consent.on || c->health.was_ok)
		return false;
	for (const struct node *n = c->nodes + 1; n < c->nodes + c->high; n++)
		if (n->in_use && n->is_unheard && n->primary == 0)
			return true;
	return c->facts->loading;
}

void
last_slot_on_head(struct cluster *c, uint32_t sender, const struct bus_head *head)
{
	if (sender == c->nodes[0].primary && !c->consent.on && slots_are_none(&head->slots))
		c->succession.may_leave = true;
}

void
slots_leave_empty_shard(struct cluster *c, struct effects *out)
{
	if (node_id_is_nobody(&c->succession.leaves_for))
		return;
	uint32_t node = view_find(c, &c->succession.leaves_for), mine = view_my_primary(c);
	bool is_empty = mine != NODE_NONE && !node_votes(&c->nodes[mine]);
	if (is_empty && (mine == 0 ? awaits_replicas(c) : awaits_primary(c)))
		return;
	c->succession.leaves_for = (struct node_id){0};
	if (mine == 0 && node != NODE_NONE && !node_votes(&c->nodes[node]))
		node = successor_of(c, node, 0); /* it may have been replaced during our load */
	if (!is_empty || node == NODE_NONE || !node_votes(&c->nodes[node]) ||
	    slots_are_arriving(c) || (mine != 0 && slots_has_open_import(c)))
		return;
	if (mine == 0)
		node = successor_of(c, mine, node);
	emit_trace(c, out, TRACE_DEMOTED, node, 0);
	role_follow(c, node, out);
}

/* Our primary has failed while it imported its first slot, so its successor takes none from it. */
static bool
succeeds_empty_primary(const struct cluster *c, uint32_t mine, uint32_t node)
{
	if (mine == 0 || mine == NODE_NONE || c->consent.on)
		return false;
	const struct node *primary = &c->nodes[mine], *n = &c->nodes[node];
	return primary->slot_count == 0 && node_has(primary, NODE_FAIL) && n->slot_count > 0 &&
	       n->config_epoch > primary->config_epoch && view_same_shard(c, mine, node);
}

/* A sibling has won all but slots whose keys our primary has moved away. An election for those
 * would give the shard a second primary, which would serve them empty. */
static bool
leaves_only_exports(const struct cluster *c, uint32_t mine, uint32_t node)
{
	if (mine == 0 || !view_same_shard(c, mine, node))
		return false;
	for (uint16_t slot = 0; slot < SLOT_COUNT; slot++)
		if (c->owner[slot] == mine &&
		    (!slots_was_exported(c, slot) || slots_may_have_keys(c, slot)))
			return false;
	return true;
}

/* After a restart our view may have slots that have left. We do not stay behind for those,
 * because a winner that has restarted too can yield only to its own replicas. */
static bool
has_missed_failover(const struct cluster *c, uint32_t mine, uint32_t node)
{
	const struct node *n = &c->nodes[node];
	return mine != 0 && !c->consent.on && c->facts->data_fresh_ms == 0 && n->is_unheard &&
	       n->promoted_ms != 0 && view_same_shard(c, mine, node) &&
	       n->slot_count > c->nodes[mine].slot_count;
}

/* A node with exactly our slots may be a successor. But a service address is not given up for one
 * that has told us its own shard. */
static bool
keeps_address_from(const struct cluster *c, uint32_t node)
{
	const struct node *n = &c->nodes[node];
	return c->config.service.is_chosen && !n->is_unheard && node_has(n, NODE_EXTENSIONS);
}

bool
slots_may_follow_last(const struct cluster *c)
{
	return c->config.allow_replica_migration && !c->config.service.is_chosen;
}

void
last_slot_settle(struct cluster *c, uint32_t node, const struct taking *taking, struct effects *out)
{
	uint32_t mine = view_my_primary(c);
	if (taking->from_mine > 0)
		grant_note_on_loss(c, node);
	bool all_lost = taking->from_mine > 0 && mine != NODE_NONE &&
			(c->nodes[mine].slot_count == 0 || leaves_only_exports(c, mine, node) ||
			 has_missed_failover(c, mine, node));
	if (all_lost)
		node = successor_of(c, mine, node);
	bool may_leave = slots_may_follow_last(c) ||
			 (taking->claimed == taking->from_mine && !keeps_address_from(c, node));
	bool has_keys = taking->imports || taking->guards;
	bool follow = (all_lost && may_leave && !has_keys && !slots_are_arriving(c)) ||
		      (mine != NODE_NONE && view_same_shard(c, mine, node));
	if (all_lost && follow && mine != 0 && !view_same_shard(c, 0, node)) {
		/* A node with exactly our slots may be a successor whose shard we do not know. */
		c->succession.may_leave = taking->claimed == taking->from_mine;
		if (awaits_primary(c)) {
			c->succession.leaves_for = c->nodes[node].id;
			c->nodes[mine].ping_pending = true;
			return;
		}
	}
	if (all_lost && follow && mine == 0 && !view_same_shard(c, 0, node) && awaits_replicas(c)) {
		c->succession.leaves_for = c->nodes[node].id;
		follow = false;
	}
	if ((all_lost && follow) || succeeds_empty_primary(c, mine, node)) {
		emit_trace(c, out, TRACE_DEMOTED, node, taking->from_mine);
		role_follow(c, node, out);
		return;
	}
	if (all_lost && mine == 0)
		emit_trace(c, out, TRACE_EMPTIED, node, 0);
	if (!taking->has_keys)
		return;
	struct slot_bitmap with_keys = taking->dirty;
	slot_bitmap_add_all(&with_keys, &taking->unmoved);
	for (uint16_t slot = 0; slot_bitmap_next(&with_keys, &slot); slot++) {
		bool drops = slot_bitmap_has(&taking->dirty, slot);
		emit_add(out, drops ? EFFECT_DROP_SLOT : EFFECT_SHARE_MARK)->slot = slot;
	}
}
