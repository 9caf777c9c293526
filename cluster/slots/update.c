/* cluster/slots/update.c - sends and takes UPDATE, and ends the imports that a source confirms. */
#include "cluster/core/emit.h"
#include "cluster/core/epoch.h"
#include "cluster/detection/failure.h"
#include "cluster/membership/role.h"
#include "cluster/slots/internal.h"

#define UPDATES_MAX 3 /* UPDATEs per stale frame; Redis sends one (RULES.md "Several UPDATEs") */

/* The claimant can end a collision with a failed owner only if it knows that owner's epoch. Before
 * the failover, its new epoch could outbid the successor. See RULES.md "Collision of epochs". */
static bool
ties_with_replaced(const struct cluster *c, uint32_t owner, const struct bus_head *head)
{
	if (c->nodes[owner].config_epoch != head->config_epoch ||
	    !node_has(&c->nodes[owner], NODE_FAIL) || !node_id_is_nobody(&head->replica_of))
		return false;
	for (uint32_t i = 0; i < c->high; i++) {
		const struct node *n = &c->nodes[i];
		if (n->in_use && node_votes(n) && n->config_epoch > head->config_epoch &&
		    view_same_shard(c, i, owner))
			return true;
	}
	return false;
}

/* A replica shows its primary's epoch, which may exceed that of the node to which a slot has gone.
 * If it were elected with that view, it would take the slot back without its keys. After our start,
 * the stale view can be ours, because nodes.conf may lack the last slot that has come. */
static bool
corrects_replica(const struct cluster *c, uint32_t sender, uint32_t owner)
{
	return c->nodes[sender].primary != NODE_NONE && !view_same_shard(c, sender, owner) &&
	       c->restart.state == RESTART_DECIDED && !c->nodes[owner].is_unheard;
}

static bool
shows_stale_slot(const struct cluster *c, uint32_t sender, const struct bus_head *head,
		 uint32_t owner)
{
	return c->nodes[owner].config_epoch > head->config_epoch ||
	       corrects_replica(c, sender, owner) || ties_with_replaced(c, owner, head);
}

/* See RULES.md "UPDATE to a stale node". As in Redis 7.0, replicas get it too. */
void
update_send(struct cluster *c, uint32_t sender, const struct bus_head *head, struct effects *out)
{
	struct slot_bitmap left = head->slots;
	unsigned told = 0;
	slots_omit_unclaimed(c, &left);
	slot_bitmap_remove_all(&left, &c->nodes[sender].slots);
	for (uint16_t slot = 0; slot_bitmap_next(&left, &slot); slot++) {
		uint32_t owner = c->owner[slot];
		if (owner == NODE_NONE)
			continue;
		slot_bitmap_remove_all(&left, &c->nodes[owner].slots);
		if (!shows_stale_slot(c, sender, head, owner))
			continue;
		emit_update(c, out, sender, owner);
		if (++told == UPDATES_MAX)
			return;
	}
}

/* The import ends when the source answers a later PING without the slot (slots_on_pong()). */
void
update_ask_source(struct cluster *c, uint16_t slot, uint32_t source)
{
	slot_bitmap_set(&c->slot_flags.unconfirmed, slot, true);
	c->slot_flags.unconfirmed_ms = c->now_ms;
	c->nodes[source].ping_pending = true;
}

static bool
imports_from(const struct cluster *c, uint16_t slot, uint32_t owner)
{
	return c->importing_from[slot] == owner && c->owner[slot] == owner;
}

/* An UPDATE that has stalled may be about an earlier import of the slot. A source that has sent
 * no key yet may also lack its mark, and would then delete all keys at our claim. */
static bool
may_mean_earlier_import(const struct cluster *c, uint16_t slot)
{
	return slot_bitmap_has(&c->slot_flags.ever_imported, slot) && !slots_is_reopened(c, slot) &&
	       !slots_may_have_keys(c, slot);
}

/* Takes the slots that we import from the sender, and that it says are ours (RULES.md
 * "Open slots and failovers"). */
static enum update_refusal
take_imported(struct cluster *c, uint32_t sender, const struct slot_bitmap *ours,
	      struct effects *out)
{
	enum update_refusal refusal = UPDATE_MYSELF;
	bool has_just_won = claim_has_rival(c);
	if (succession_is_suspected(c) && !has_just_won)
		return refusal;
	for (uint16_t slot = 0; slot_bitmap_next(&c->marked, &slot); slot++) {
		if (!node_is_primary(&c->nodes[0]) || !imports_from(c, slot, sender) ||
		    !slot_bitmap_has(ours, slot))
			continue;
		refusal = UPDATE_TAKEN;
		if (has_just_won || may_mean_earlier_import(c, slot))
			update_ask_source(c, slot, sender);
		else
			slots_settle(c, slot, 0, out);
	}
	return refusal;
}

/* A source shows the slot until it has saved the end of the move. If it does so for a node timeout,
 * its UPDATE was an old one, and the slot may later go to a third node. */
void
slots_on_pong(struct cluster *c, uint32_t sender, const struct bus_head *head, struct effects *out)
{
	if (c->slot_flags.unconfirmed_ms == 0 || !node_is_primary(&c->nodes[0]))
		return;
	for (uint16_t slot = 0; slot_bitmap_next(&c->slot_flags.unconfirmed, &slot); slot++) {
		if (!imports_from(c, slot, sender))
			continue;
		uint64_t acked_ms = c->nodes[sender].acked_ms;
		if (acked_ms >= c->slot_flags.unconfirmed_ms &&
		    !slot_bitmap_has(&head->slots, slot) && !succession_is_suspected(c))
			slots_settle(c, slot, 0, out);
		else if (acked_ms > c->slot_flags.unconfirmed_ms + c->config.node_timeout_ms &&
			 !claim_has_rival(c))
			slot_bitmap_set(&c->slot_flags.unconfirmed, slot, false);
		else
			c->nodes[sender].ping_pending = true;
	}
}

bool
slots_may_be_unknown_successor(const struct cluster *c, uint32_t node,
			       const struct slot_bitmap *claimed)
{
	uint32_t primary = c->nodes[0].primary;
	return primary != NODE_NONE && node_votes(&c->nodes[primary]) &&
	       role_may_be_unknown_sibling(c, node) &&
	       memcmp(claimed, &c->nodes[primary].slots, sizeof(*claimed)) == 0;
}

/* A target that has the greatest epoch takes its first slot without a new one. If we have restarted
 * before we saved that, and the target is down, only other nodes can tell us of this voter. Of an
 * older voter they may list slots that it has given to us. */
static enum update_refusal
recall_export(struct cluster *c, uint32_t node, const struct bus_update *update,
	      struct effects *out)
{
	const struct node *n = &c->nodes[node], *me = &c->nodes[0];
	if (c->restart.state == RESTART_DECIDED || n->offset_ms != 0 || !node_is_primary(n) ||
	    n->slot_count > 0 || n->config_epoch <= me->config_epoch || view_same_shard(c, 0, node))
		return UPDATE_NOTHING_NEW;
	struct slot_bitmap claimed = update->slots;
	slot_bitmap_keep_only(&claimed, &me->slots);
	emit_trace(c, out, TRACE_UPDATE_TAKEN, node, update->config_epoch);
	slots_claimed(c, node, update->config_epoch, &claimed, out);
	return UPDATE_TAKEN;
}

/* A third member may have missed a move to our primary. An owner that we hear speaks for itself. */
static bool
may_speak_for(const struct cluster *c, uint32_t sender, const struct node *owner)
{
	return sender == c->nodes[0].primary || owner->is_unheard || failure_is_silent(c, owner);
}

/* A replica that has missed a move may know the new owner's epoch already. It gives up the slots
 * that its primary has stopped claiming, or has claimed with a smaller epoch. */
static enum update_refusal
learn_departures(struct cluster *c, uint32_t sender, uint32_t node, const struct bus_update *update,
		 struct effects *out)
{
	uint32_t primary = c->nodes[0].primary;
	struct taking taking = {.imports = slots_has_open_import(c)};
	if (!node_is_primary(&c->nodes[node]) || view_same_shard(c, 0, node) ||
	    !may_speak_for(c, sender, &c->nodes[node]))
		return UPDATE_NOTHING_NEW;
	bool outbids = update->config_epoch > c->nodes[primary].config_epoch;
	struct slot_bitmap disputed = update->slots;
	slot_bitmap_keep_only(&disputed, &c->nodes[primary].slots);
	for (uint16_t slot = 0; slot_bitmap_next(&disputed, &slot); slot++) {
		bool is_claimed = !slots_is_unclaimed(c, slot);
		if (is_claimed && !outbids)
			continue;
		ownership_take(c, slot, node, primary, &taking);
		if (is_claimed && sender != primary) {
			slot_bitmap_set(&c->slot_flags.hearsay, slot, true);
			c->slot_flags.hearsay_of = primary;
		}
	}
	if (taking.from_mine == 0)
		return UPDATE_NOTHING_NEW;
	emit_trace(c, out, TRACE_UPDATE_TAKEN, node, update->config_epoch);
	last_slot_settle(c, node, &taking, out);
	return UPDATE_TAKEN;
}

void
update_check_hearsay(struct cluster *c, uint32_t owner, const struct slot_bitmap *claimed)
{
	struct slot_flags *flags = &c->slot_flags;
	uint32_t primary = c->nodes[0].primary;
	if (flags->hearsay_of != primary || !node_is_primary(&c->nodes[primary]))
		flags->hearsay = (struct slot_bitmap){};
	for (uint16_t slot = 0; slot_bitmap_next(&flags->hearsay, &slot); slot++) {
		if (c->owner[slot] != owner)
			continue;
		slot_bitmap_set(&flags->hearsay, slot, false);
		if (slot_bitmap_has(claimed, slot))
			continue;
		view_set_owner(c, slot, primary);
		c->slots_changed = true;
		persist_slot(c, slot);
	}
	if (slots_are_none(&flags->hearsay))
		flags->hearsay_of = 0;
}

enum update_refusal
slots_on_update(struct cluster *c, uint32_t sender, const struct bus_update *update,
		struct effects *out)
{
	uint32_t node = view_find(c, &update->id);
	if (node == NODE_NONE)
		return UPDATE_UNKNOWN_NODE;
	if (node == 0)
		return take_imported(c, sender, &update->slots, out);
	struct node *n = &c->nodes[node];
	if (update->config_epoch < n->config_epoch || node_has(n, NODE_HANDSHAKE))
		return UPDATE_NOTHING_NEW;
	if (update->config_epoch == n->config_epoch)
		return c->nodes[0].primary != NODE_NONE
			       ? learn_departures(c, sender, node, update, out)
			       : recall_export(c, node, update, out);
	if (slots_may_be_unknown_successor(c, node, &update->slots))
		return UPDATE_SHARD_UNKNOWN;
	epoch_raise_node(c, node, update->config_epoch);
	if (node_is_replica(n))
		role_set_primary(c, node, out);
	emit_trace(c, out, TRACE_UPDATE_TAKEN, node, update->config_epoch);
	slots_claimed(c, node, update->config_epoch, &update->slots, out);
	return UPDATE_TAKEN;
}
