/* cluster/slots/ownership.c - each slot belongs to the node that claimed it with the greatest
 * epoch. A claim is compared as a whole first, because most headers change nothing.
 *
 * Redis up to 7.2 passes over slots that we import; we follow Valkey 8: a failover on the
 * source's side must reach the importer.
 */
#include "cluster/core/epoch.h"
#include "cluster/slots/internal.h"
#include "proto/base/assert.h"

static bool
is_given_away(const struct cluster *c, uint16_t slot)
{
	return c->migrating_to[slot] != NODE_NONE || is_offered(c, slot);
}

/* An atomic migration sets no mark, and its source keeps a copy until it hears our claim. It counts
 * only with sync-replication, where the source takes no write meanwhile. */
void
slots_note_import(struct cluster *c, uint16_t slot, uint32_t node)
{
	uint32_t old = c->owner[slot];
	if (node == NODE_NONE || node != view_my_primary(c) || old == NODE_NONE ||
	    (c->importing_from[slot] == NODE_NONE && !c->consent.on) || view_same_shard(c, 0, old))
		return;
	if (c->importing_from[slot] != NODE_NONE)
		c->slot_flags.imported_ms = c->now_ms;
	else if (node != 0 && c->nodes[old].term != 0)
		return; /* our stream has that handover, and our view may be several moves behind */
	slot_bitmap_set(&c->slot_flags.exported, slot, false);
	slot_bitmap_set(&c->slot_flags.imported, slot,
			node == 0 && c->importing_from[slot] != NODE_NONE);
	for (uint32_t i = 1; i < c->high; i++) {
		struct node *n = &c->nodes[i];
		if (!n->in_use || !view_same_shard(c, i, old))
			continue;
		if (n->unaware_end == 0 || slot < n->unaware_first)
			n->unaware_first = slot;
		if (slot >= n->unaware_end)
			n->unaware_end = (uint16_t)(slot + 1);
	}
}

static bool
is_stale_claim(const struct cluster *c, unsigned slot, uint32_t node)
{
	const struct node *n = &c->nodes[node];
	return slot >= n->unaware_first && slot < n->unaware_end && c->owner[slot] != NODE_NONE &&
	       view_same_shard(c, 0, c->owner[slot]) && !view_same_shard(c, 0, node) &&
	       !slots_was_exported(c, slot);
}

/* The slot may have passed through this node on its way to our source, while the bus was cut. */
static bool
may_precede_import(const struct cluster *c, uint16_t slot, uint32_t node)
{
	return c->owner[slot] == 0 && slot_bitmap_has(&c->slot_flags.imported, slot) &&
	       c->nodes[node].acked_ms < c->slot_flags.imported_ms &&
	       !view_same_shard(c, 0, node) && slots_key_count(c, slot) > 0;
}

/* A header that has waited in a stalled link may be from before the node had the slot at all. So
 * only the answer to a PING that followed the import counts. */
static void
note_awareness(struct cluster *c, uint32_t node, const struct slot_bitmap *shown)
{
	struct node *n = &c->nodes[node];
	if (n->unaware_end == 0 || n->acked_ms < c->slot_flags.imported_ms ||
	    (c->slot_flags.imported_ms != 0 && n->pong_received_ms != c->now_ms))
		return;
	for (unsigned slot = n->unaware_first; slot < n->unaware_end; slot++) {
		if (slot_bitmap_has(shown, slot) && is_stale_claim(c, slot, node))
			return;
	}
	n->unaware_end = 0;
	/* A new text now would slow a reshard. One follows within 1 s of a changed slot. */
	persist_slot(c, n->unaware_first);
}

static bool
migrates_with_keys(const struct cluster *c, uint16_t slot)
{
	return c->owner[slot] == 0 && c->migrating_to[slot] != NODE_NONE &&
	       slots_may_have_keys(c, slot);
}

/* Only the target's own claim says that MIGRATE has moved all keys. If we still have some, that
 * claim may be from before the slot came to us. The SETSLOT that ends the move then decides
 * (slots_is_reopened()). */
static bool
ends_our_export(const struct cluster *c, uint16_t slot, uint32_t node, const struct taking *taking)
{
	return is_offered(c, slot) || (c->migrating_to[slot] == node && !taking->is_failover &&
				       !migrates_with_keys(c, slot));
}

/* redis-cli --cluster fix gives a half-moved slot to the target first, and moves the other keys
 * afterwards. If we have not served, or have been away, our keys may be old copies. */
static bool
has_unmoved_keys(const struct cluster *c, uint16_t slot, uint32_t node)
{
	return migrates_with_keys(c, slot) && !view_same_shard(c, 0, node) && c->health.was_ok &&
	       !succession_was_away(c);
}

bool
slots_served_unaware(const struct cluster *c, uint16_t slot, uint32_t node)
{
	bool is_older =
		c->nodes[node].is_unheard || slot_bitmap_has(&c->slot_flags.contested, slot);
	return c->owner[slot] == 0 && c->health.was_ok && is_older &&
	       !view_same_shard(c, 0, node) && !is_offered(c, slot) && slots_key_count(c, slot) > 0;
}

/* A source that takes an epoch for an import of its own renews its claim to a slot that it has not
 * heard us take. Unlike a successor, it knows that the keys have left, and will let it go. */
static bool
is_renewed_claim(const struct cluster *c, uint16_t slot, uint32_t node)
{
	return c->owner[slot] == 0 && slot_bitmap_has(&c->slot_flags.imported, slot) &&
	       is_stale_claim(c, slot, node) && !is_given_away(c, slot) &&
	       c->nodes[node].promoted_ms <= c->slot_flags.imported_ms;
}

/* A replica would erase its copy as well if it followed the claimant. A node that has not served
 * yet may only have missed the move. */
static bool
guards_keys(const struct cluster *c, uint16_t slot, uint32_t node)
{
	return c->consent.on && c->health.was_ok && !view_same_shard(c, 0, node) &&
	       !is_given_away(c, slot) && !slots_was_exported(c, slot) &&
	       slots_may_have_keys(c, slot);
}

void
ownership_take(struct cluster *c, uint16_t slot, uint32_t node, uint32_t mine,
	       struct taking *taking)
{
	uint32_t old = c->owner[slot];
	bool dirty = old == 0 && slots_key_count(c, slot) > 0;
	/* With sync-replication the keys stay unless we were giving them away: they were
	 * acknowledged, and the claimant may lack them. As for keys found at a start, an operator
	 * decides. */
	bool guarded = dirty && c->consent.on && !view_same_shard(c, 0, node);
	bool reopens = (is_stale_claim(c, slot, node) || may_precede_import(c, slot, node)) &&
		       !ends_our_export(c, slot, node, taking);
	bool unmoved = has_unmoved_keys(c, slot, node);
	reopens |= unmoved;
	if (is_renewed_claim(c, slot, node))
		update_ask_source(c, slot, node);
	bool keeps = reopens || (guarded && !is_given_away(c, slot)) ||
		     slots_served_unaware(c, slot, node);
	taking->imports |= reopens;
	bool hides = old == mine && old != NODE_NONE && guards_keys(c, slot, node);
	taking->guards |= hides;
	if (old == 0)
		slot_bitmap_set(&c->slot_flags.imported, slot, reopens);
	slots_note_import(c, slot, node);
	slot_bitmap_set(&taking->dirty, slot, dirty && !keeps);
	slot_bitmap_set(&taking->unmoved, slot, unmoved);
	taking->has_keys |= dirty;
	if (unmoved || (hides && old == 0 && !reopens))
		slot_bitmap_set(&c->slot_flags.leftover, slot, true);
	/* A slot that leaves our shard is not migrating any more (Valkey 8.1; Redis leaves the
	 * mark). After a failover within the shard it still is. */
	if (!view_same_shard(c, 0, node)) {
		view_set_migrating(c, slot, NODE_NONE);
		slot_bitmap_set(&c->slot_flags.contested, slot, false);
		if (c->consent.on && is_offered(c, slot))
			slot_bitmap_set(&c->slot_flags.exported, slot, true);
	}
	if (old != NODE_NONE && old == mine)
		taking->from_mine++;
	/* A claim of our own shard ends the import, also at a replica that has lost the record of
	 * that end. Otherwise the importer goes on with the node that replaced its source. */
	if (mine != 0 && view_same_shard(c, 0, node))
		view_set_importing(c, slot, NODE_NONE);
	else if (old != NODE_NONE && c->importing_from[slot] == old)
		view_set_importing(c, slot, node);
	if (old != NODE_NONE)
		succession_on_claim(c, slot, old, node);
	if (keeps && !is_taken(c, slot))
		view_set_importing(c, slot, node);
	view_set_owner(c, slot, node);
	persist_slot(c, slot);
	if (slots_is_handed_over(c, slot)) /* others rely on this save, so it is synced */
		persist_number(c);
	if (old != NODE_NONE && c->nodes[old].slot_count == 0 && view_same_shard(c, old, node)) {
		slots_redirect(c, old, node);
		taking->is_failover = true;
	}
}

/* A restarted primary that settled a collision would outbid an owner that has served meanwhile. So
 * once it is replaced, it loses a tie for a slot that its successor lacks. It keeps a slot that it
 * has just imported, unless it knows that it has lost data. */
static bool
claim_wins(const struct cluster *c, unsigned slot, uint32_t node, uint64_t epoch)
{
	uint32_t owner = c->owner[slot];
	if (owner == NODE_NONE || slots_is_unclaimed(c, slot) ||
	    c->nodes[owner].config_epoch < epoch)
		return true;
	return owner == 0 && c->nodes[0].config_epoch == epoch && restart_is_replaced(c) &&
	       (c->restart.state == RESTART_YIELDING || !is_stale_claim(c, slot, node));
}

static void
claim_slot(struct cluster *c, uint16_t slot, uint32_t node, uint64_t epoch, struct taking *taking)
{
	if (c->owner[slot] == node)
		slot_bitmap_set(&c->slot_flags.not_claiming, slot, false);
	else if (claim_wins(c, slot, node, epoch))
		ownership_take(c, slot, node, view_my_primary(c), taking);
	else if (c->nodes[node].is_unheard && c->owner[slot] == view_my_primary(c) &&
		 !view_same_shard(c, 0, node))
		slot_bitmap_set(&c->slot_flags.contested, slot, true);
}

/* Slots that the node owned and claims no more stay its own until somebody
 * else claims them (RULES.md "Slot claims"). */
static void
note_unclaimed(struct cluster *c, uint32_t node, const struct slot_bitmap *claimed)
{
	uint8_t any = 0;
	for (unsigned byte = 0; byte < SLOT_BITMAP_SIZE; byte++) {
		uint8_t bits = (uint8_t)(c->nodes[node].slots.bytes[byte] & ~claimed->bytes[byte]);
		c->slot_flags.not_claiming.bytes[byte] |= bits;
		any |= bits;
	}
	c->slot_flags.any_not_claiming = c->slot_flags.any_not_claiming || any != 0;
}

/* Our own shard must not get a slot this way, and a handover finds the owner by itself. */
bool
slots_pass_unclaimed(struct cluster *c, uint16_t slot, uint32_t successor)
{
	if (view_same_shard(c, 0, successor) || slots_is_handed_over(c, slot))
		return false;
	view_set_owner(c, slot, successor);
	slot_bitmap_set(&c->slot_flags.not_claiming, slot, true);
	c->slot_flags.any_not_claiming = true;
	return true;
}

/*
 * Returns whether the node left one of its slots out of an earlier header. Then even an unchanged
 * claim has to be processed.
 */
static bool
has_unclaimed_slots(struct cluster *c, const struct node *n)
{
	uint8_t any = 0, its = 0;
	for (unsigned byte = 0; c->slot_flags.any_not_claiming && byte < SLOT_BITMAP_SIZE; byte++) {
		any |= c->slot_flags.not_claiming.bytes[byte];
		its |= c->slot_flags.not_claiming.bytes[byte] & n->slots.bytes[byte];
	}
	c->slot_flags.any_not_claiming = any != 0;
	return its != 0;
}

/* The keys that we have migrated are with the target's successor, also if that lacks some of the
 * target's slots. */
static void
follow_new_target(struct cluster *c, uint32_t node)
{
	const struct node *n = &c->nodes[node];
	if (n->promoted_ms != c->now_ms)
		return;
	for (uint16_t slot = 0; slot_bitmap_next(&c->marked, &slot); slot++) {
		uint32_t target = c->migrating_to[slot];
		if (target != NODE_NONE && node_votes(&c->nodes[target]) && node_votes(n) &&
		    c->nodes[target].config_epoch < n->config_epoch &&
		    view_same_shard(c, target, node))
			slots_open(c, slot, NODE_NONE, node);
	}
}

void
slots_claimed(struct cluster *c, uint32_t node, uint64_t epoch, const struct slot_bitmap *claimed,
	      struct effects *out)
{
	ASSERT(node != 0 && node_is_primary(&c->nodes[node]));
	struct taking taking = {.imports = slots_has_open_import(c)};
	struct slot_bitmap known = c->nodes[node].slots, news = *claimed;
	slots_omit_unclaimed(c, &known);
	slot_bitmap_remove_all(&news, &known);
	for (unsigned byte = 0; byte < SLOT_BITMAP_SIZE; byte += sizeof(uint64_t))
		taking.claimed += (uint32_t)__builtin_popcountll(load_le64(claimed->bytes + byte));
	for (uint16_t slot = 0; slot_bitmap_next(&news, &slot); slot++)
		claim_slot(c, slot, node, epoch, &taking);
	note_unclaimed(c, node, claimed);
	follow_new_target(c, node);
	last_slot_settle(c, node, &taking, out);
}

void
slots_on_head(struct cluster *c, uint32_t sender, const struct bus_head *head, struct effects *out)
{
	const struct node *n = &c->nodes[sender];
	uint32_t primary = node_is_primary(n) ? sender : n->primary;
	if (primary == NODE_NONE)
		return;
	note_awareness(c, sender, &head->slots);
	last_slot_on_head(c, sender, head);
	if (c->slot_flags.hearsay_of != 0 && primary == sender)
		update_check_hearsay(c, sender, &head->slots);
	const struct node *claimant = &c->nodes[primary];
	if (memcmp(&claimant->slots, &head->slots, sizeof(head->slots)) == 0 &&
	    !has_unclaimed_slots(c, claimant))
		return;
	if (primary == sender && node_id_is_nobody(&head->replica_of) &&
	    !epoch_is_delayed(c, sender, head->config_epoch))
		slots_claimed(c, sender, head->config_epoch, &head->slots, out);
	update_send(c, sender, head, out);
}
