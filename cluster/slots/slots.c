/* cluster/slots/slots.c - the flags and marks of slots, and how commands change their owners. */
#include "cluster/core/emit.h"
#include "cluster/core/epoch.h"
#include "cluster/membership/role.h"
#include "cluster/slots/internal.h"
#include "proto/base/assert.h"

uint32_t
slots_key_count(const struct cluster *c, uint16_t slot)
{
	return c->facts->slot_keys != NULL ? c->facts->slot_keys[slot] : 0;
}

bool
slots_have_keys(const struct cluster *c)
{
	for (unsigned slot = 0; c->facts->slot_keys != NULL && slot < SLOT_COUNT; slot++) {
		if (c->facts->slot_keys[slot] != 0)
			return true;
	}
	return false;
}

bool
slots_are_none(const struct slot_bitmap *slots)
{
	static const struct slot_bitmap none;
	return memcmp(slots, &none, sizeof(none)) == 0;
}

bool
slots_is_unclaimed(const struct cluster *c, unsigned slot)
{
	return slot_bitmap_has(&c->slot_flags.not_claiming, slot);
}

bool
slots_was_exported(const struct cluster *c, unsigned slot)
{
	return slot_bitmap_has(&c->slot_flags.exported, slot);
}

bool
slots_is_leftover(const struct cluster *c, unsigned slot)
{
	return slot_bitmap_has(&c->slot_flags.leftover, slot);
}

void
slots_on_new_owner(struct cluster *c, unsigned slot)
{
	slot_bitmap_set(&c->slot_flags.not_claiming, slot, false);
	slot_bitmap_set(&c->slot_flags.hearsay, slot, false);
}

void
slots_omit_unclaimed(const struct cluster *c, struct slot_bitmap *slots)
{
	slot_bitmap_remove_all(slots, &c->slot_flags.not_claiming);
}

bool
slots_is_handed_over(const struct cluster *c, unsigned slot)
{
	return is_offered(c, slot) || is_taken(c, slot);
}

bool
slots_are_arriving(const struct cluster *c)
{
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		if (is_taken(c, slot))
			return true;
	return false;
}

bool
slots_has_open_import(const struct cluster *c)
{
	return c->import_count > 0;
}

/* Until we have served, keys may still be loading. */
bool
slots_may_have_keys(const struct cluster *c, uint16_t slot)
{
	const struct cluster_facts *facts = c->facts;
	return slots_key_count(c, slot) > 0 && (facts->has_keys == NULL || !c->health.was_ok ||
						facts->has_keys(facts->keys_owner, slot));
}

bool
slots_may_have_come(const struct cluster *c, uint16_t slot)
{
	const struct cluster_facts *facts = c->facts;
	return c->importing_from[slot] != NODE_NONE || is_taken(c, slot) ||
	       (!is_offered(c, slot) && slots_key_count(c, slot) > 0 &&
		(facts->has_keys == NULL || facts->has_keys(facts->keys_owner, slot)));
}

void
slots_assign(struct cluster *c, uint16_t slot, uint32_t node, struct effects *)
{
	bool imports = c->importing_from[slot] != NODE_NONE;
	if (c->owner[slot] == node && !(node == 0 && imports))
		/* redis-cli tells every primary, but most know it from the new owner. */
		return;
	slots_note_import(c, slot, node);
	view_set_owner(c, slot, node);
	if (node == 0)
		view_set_importing(c, slot, NODE_NONE);
	c->owners_changed = true;
	persist_slot(c, slot);
}

static void
note_end_of_import(struct cluster *c, uint16_t slot)
{
	uint32_t source = c->importing_from[slot];
	slots_open(c, slot, NODE_NONE, c->migrating_to[slot]);
	slot_bitmap_set(&c->succession.ended, slot, source != NODE_NONE);
	c->succession.ended_epoch = c->live.current_epoch;
}

bool
slots_is_reopened(const struct cluster *c, uint16_t slot)
{
	return node_is_primary(&c->nodes[0]) && c->importing_from[slot] != NODE_NONE &&
	       slot_bitmap_has(&c->slot_flags.imported, slot);
}

bool
slots_is_returning(const struct cluster *c, uint16_t slot)
{
	return slots_is_reopened(c, slot) && slot_bitmap_has(&c->slot_flags.unconfirmed, slot) &&
	       c->importing_from[slot] == c->owner[slot];
}

void
slots_settle(struct cluster *c, uint16_t slot, uint32_t node, struct effects *out)
{
	ASSERT(node != NODE_NONE && node_is_primary(&c->nodes[node]));
	ASSERT(node == 0 || c->owner[slot] != 0 || slots_key_count(c, slot) == 0);
	uint32_t mine = view_my_primary(c);
	bool was_mine = mine != NODE_NONE && c->owner[slot] == mine,
	     imported = node == 0 && c->importing_from[slot] != NODE_NONE;
	if (slots_is_reopened(c, slot) && c->importing_from[slot] == node &&
	    slots_key_count(c, slot) == 0) {
		slots_open(c, slot, NODE_NONE, NODE_NONE);
		emit_add(out, EFFECT_SHARE_MARK)->slot = slot;
		was_mine = true;
	}
	/* An older header of our primary can bring the slot back. That must not reopen an
	 * import. */
	if (mine != 0 && node != mine)
		slot_bitmap_set(&c->slot_flags.exported, slot, true);
	if (c->migrating_to[slot] != NODE_NONE && slots_key_count(c, slot) == 0)
		slots_open(c, slot, c->importing_from[slot], NODE_NONE);
	if (c->owner[slot] == 0 && node != 0)
		persist_delay_epoch(c);
	slots_assign(c, slot, node, out);
	if (node != 0 && node == mine)
		note_end_of_import(c, slot);
	if (imported)
		epoch_bump(c, out);
	if (node == 0) {
		slot_bitmap_set(&c->slot_flags.ever_imported, slot, true);
		slot_bitmap_set(&c->slot_flags.unconfirmed, slot, false);
		c->broadcast = PONG_TO_ALL;
		persist_slot(c, slot);
	}
	if (!was_mine || c->nodes[mine].slot_count > 0)
		return;
	if (slots_may_follow_last(c) && !slots_has_open_import(c) && !slots_are_arriving(c)) {
		emit_trace(c, out, TRACE_DEMOTED, node, 1);
		role_follow(c, node, out);
	} else if (mine == 0) {
		emit_trace(c, out, TRACE_EMPTIED, node, 0);
	}
}

void
slots_open(struct cluster *c, uint16_t slot, uint32_t importing_from, uint32_t migrating_to)
{
	slot_bitmap_set(&c->succession.ended, slot, false);
	slot_bitmap_set(&c->succession.announced, slot, false);
	slot_bitmap_set(&c->succession.replayed, slot, false);
	if (c->owner[slot] != 0)
		slot_bitmap_set(&c->slot_flags.imported, slot, false);
	slot_bitmap_set(&c->slot_flags.leftover, slot, false);
	slot_bitmap_set(&c->slot_flags.unconfirmed, slot, false);
	slot_bitmap_set(&c->slot_flags.contested, slot, false);
	view_set_importing(c, slot, importing_from);
	view_set_migrating(c, slot, migrating_to);
	c->owners_changed = true;
	persist_slot(c, slot);
}

void
slots_redirect(struct cluster *c, uint32_t old, uint32_t node)
{
	for (uint16_t slot = 0; slot_bitmap_next(&c->marked, &slot); slot++) {
		if (c->migrating_to[slot] == old) {
			slots_open(c, slot, NODE_NONE, node);
		} else if (c->importing_from[slot] == old) { /* it is still the same import */
			view_set_importing(c, slot, node);
			c->owners_changed = true;
			persist_slot(c, slot);
		}
	}
}

void
slots_on_resync(struct cluster *c)
{
	if (!node_is_replica(&c->nodes[0]))
		return;
	for (uint16_t slot = 0; slot_bitmap_next(&c->marked, &slot); slot++)
		slots_open(c, slot, NODE_NONE, NODE_NONE);
}

void
slots_close_all(struct cluster *c)
{
	for (uint16_t slot = 0; slot_bitmap_next(&c->marked, &slot); slot++) {
		view_set_importing(c, slot, NODE_NONE);
		view_set_migrating(c, slot, NODE_NONE);
	}
}

void
slots_refuse_new_keys(struct cluster *c, uint16_t slot, uint32_t node)
{
	ASSERT(c->owner[slot] == 0 && node != 0 && view_has(c, node));
	c->closing_slot = slot;
	c->closing_to = node;
}

void
slots_accept_new_keys(struct cluster *c)
{
	c->owners_changed |= c->closing_to != NODE_NONE;
	c->closing_to = NODE_NONE;
}

uint32_t
slots_on_load(struct cluster *c, struct effects *out)
{
	uint32_t changed = 0;
	for (unsigned slot = 0; node_is_primary(&c->nodes[0]) && slot < SLOT_COUNT; slot++) {
		uint32_t owner = c->owner[slot];
		/* The migration sees to the keys. A claim during the load may have left a mark. */
		if (slots_is_handed_over(c, slot)) {
			if (c->importing_from[slot] != NODE_NONE)
				slots_open(c, (uint16_t)slot, NODE_NONE, NODE_NONE);
			continue;
		}
		if (slots_key_count(c, (uint16_t)slot) == 0 || owner == 0 ||
		    c->importing_from[slot] != NODE_NONE)
			continue;
		if (owner == NODE_NONE)
			slots_assign(c, (uint16_t)slot, 0, out);
		else
			slots_open(c, (uint16_t)slot, owner, NODE_NONE);
		slot_bitmap_set(&c->slot_flags.leftover, slot, owner != NODE_NONE);
		changed++;
	}
	return changed;
}
