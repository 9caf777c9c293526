/* cluster/core/persist.c - numbering of saves. Everything that is decided during a save goes into
 * the next one, so a slow disk delays votes and wins by at most two saves, and heartbeats not at
 * all.
 */
#include "cluster/core/persist.h"

#include "cluster/core/emit.h"
#include "cluster/core/epoch.h"
#include "cluster/core/view.h"
#include "cluster/membership/link.h"
#include "proto/base/assert.h"

void
persist_want(struct cluster *c)
{
	c->save_wanted = c->text_wanted = true;
}

void
persist_slot(struct cluster *c, uint16_t slot)
{
	c->save_wanted = true;
	if (c->changed.count < CHANGED_SLOTS_MAX)
		c->changed.slots[c->changed.count++] = slot;
	else
		c->text_wanted = true;
}

uint64_t
persist_number(struct cluster *c)
{
	c->save_wanted = c->disk_wanted = true;
	return c->live_number + 1;
}

uint64_t
persist_covers(const struct cluster *c)
{
	return c->live_number + c->save_wanted;
}

void
persist_live(struct cluster *c)
{
	const struct node *me = view_myself(c);
	uint32_t shown = view_my_primary(c);
	c->live.shard_id = me->shard_id;
	c->live.replica_of = (struct node_id){{0}};
	if (node_is_replica(me) && me->primary != NODE_NONE)
		c->live.replica_of = c->nodes[me->primary].id;
	bool has_term = c->consent.on && shown != NODE_NONE && node_is_primary(&c->nodes[shown]);
	c->live.term = has_term ? c->nodes[shown].term : 0;
	if (shown == NODE_NONE) {
		c->live.config_epoch = 0;
		c->live.slots = (struct slot_bitmap){{0}};
		return;
	}
	c->live.config_epoch = c->nodes[shown].config_epoch;
	c->live.slots = c->nodes[shown].slots;
}

bool
persist_role_is_durable(const struct cluster *c)
{
	const struct node *me = &c->nodes[0];
	static const struct node_id nobody;
	bool follows = node_is_replica(me) && me->primary != NODE_NONE;
	return node_id_equal(&c->durable.replica_of, follows ? &c->nodes[me->primary].id : &nobody);
}

static bool
gains_slots(const struct cluster *c, const struct public_state *since)
{
	uint8_t gained = 0;
	for (unsigned byte = 0; byte < SLOT_BITMAP_SIZE; byte++)
		gained |= (uint8_t)(c->live.slots.bytes[byte] & ~since->slots.bytes[byte]);
	return gained != 0;
}

bool
persist_is_pending(const struct cluster *c)
{
	return gains_slots(c, &c->durable) ||
	       (c->in_flight_number != 0 && gains_slots(c, &c->in_flight)) ||
	       !persist_role_is_durable(c);
}

/* The other nodes count a voter in their quorum, so it must not forget that it is one. And only by
 * its mark does a restarted primary without slots know that its replicas may have keys. */
static bool
gets_first_slot(const struct cluster *c)
{
	static const struct slot_bitmap none;
	bool gets = node_votes(&c->nodes[0]);
	for (unsigned i = 0; i < c->changed.count && node_is_primary(&c->nodes[0]); i++)
		gets |= c->importing_from[c->changed.slots[i]] != NODE_NONE;
	return gets && memcmp(&c->durable.slots, &none, sizeof(none)) == 0;
}

/* Returns whether the live state has a change that must survive a power failure. */
static bool
needs_fsync(const struct cluster *c)
{
	const struct public_state *live = &c->live, *durable = &c->durable;
	return live->current_epoch != durable->current_epoch ||
	       live->config_epoch != durable->config_epoch || live->term != durable->term ||
	       live->last_vote_epoch != durable->last_vote_epoch ||
	       live->promised_epoch != durable->promised_epoch ||
	       !roster_equal(&live->saved_roster, &durable->saved_roster) ||
	       !node_id_equal(&live->replica_of, &durable->replica_of) || gets_first_slot(c);
}

static enum save_kind
save_kind(const struct cluster *c)
{
	if (c->disk_wanted || needs_fsync(c))
		return SAVE_SYNCED;
	if (c->grant_note.exists && c->changed.count > 0)
		return SAVE_SYNCED;
	if (!c->text_wanted)
		return SAVE_SLOTS;
	return c->changed.count > 0 ? SAVE_SYNCED : SAVE_LATER;
}

/* The end of the save under way must not reveal them either. */
void
persist_retract_epoch(struct cluster *c, struct effects *out)
{
	bool has_new_epoch = c->nodes[0].config_epoch > c->durable.config_epoch;
	for (uint32_t i = 1; i < c->high && has_new_epoch; i++)
		if (c->nodes[i].in_use && c->nodes[i].vote_after > c->durable_number)
			link_close_out(c, i, out);
	epoch_return_to_saved(c);
	c->in_flight.config_epoch = c->durable.config_epoch;
	c->in_flight.replica_of = c->durable.replica_of;
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++) {
		if (c->owner[slot] != 0 || slot_bitmap_has(&c->durable.slots, slot))
			continue;
		view_set_owner(c, (uint16_t)slot, NODE_NONE);
		slot_bitmap_set(&c->in_flight.slots, slot, false);
	}
	persist_want(c);
}

/* A new role or a new slot needs its epoch at once. */
void
persist_delay_epoch(struct cluster *c)
{
	if (c->in_flight_number == 0 || c->in_flight.config_epoch == c->durable.config_epoch ||
	    persist_is_pending(c))
		return;
	c->in_flight.config_epoch = c->durable.config_epoch;
	c->broadcast = PONG_TO_ALL;
}

void
persist_loaded(struct cluster *c)
{
	ASSERT(c->in_flight_number == 0);
	persist_live(c);
	c->durable = c->live;
}

void
persist_end(struct cluster *c, struct effects *out)
{
	persist_live(c);
	if (!c->save_wanted || c->in_flight_number != 0)
		return;
	c->save_wanted = false;
	c->live_number++;
	c->in_flight = c->live;
	c->in_flight_number = c->live_number;
	struct effect *effect = emit_add(out, EFFECT_PERSIST);
	effect->number = c->live_number;
	effect->save = save_kind(c);
	c->disk_wanted = c->text_wanted = false;
	c->saved = c->changed;
	c->changed.count = 0;
}

void
persist_done(struct cluster *c, uint64_t number)
{
	if (number == 0 || number != c->in_flight_number)
		return;
	/* Slots that have become ours on disk are served from now on (slots.h
	 * "Lose at once, win on disk"). */
	c->slots_changed |= !node_id_equal(&c->durable.replica_of, &c->in_flight.replica_of);
	c->owners_changed |=
		memcmp(&c->durable.slots, &c->in_flight.slots, sizeof(c->durable.slots)) != 0;
	if (!node_id_is_nobody(&c->durable.replica_of) &&
	    node_id_is_nobody(&c->in_flight.replica_of))
		announce_promotion(c);
	c->durable = c->in_flight;
	c->durable_number = number;
	c->in_flight_number = 0;
	c->data_left = c->data_left && !persist_role_is_durable(c);
}
