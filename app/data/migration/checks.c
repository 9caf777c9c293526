/* app/data/migration/checks.c - the same conditions, in the words of each protocol. */
#include "app/data/migration/checks.h"

#include "app/db/exec/node_role.h"
#include "proto/resp/writer.h"

uint32_t
slot_owner(const struct slot_table *slots, unsigned slot)
{
	uint32_t word = slot_table_get(slots, (uint16_t)slot);
	enum slot_state state = slot_word_state(word);
	if (state == SLOT_UNOWNED)
		return PEER_NONE;
	return state == SLOT_LOCAL || state == SLOT_MIGRATING ? 0 : slot_word_node(word);
}

/* Returns the first slot that has no owner or another one than the first, or SLOT_COUNT. *owner is
 * that of the first slot. An import from a file has none if a later one has named all its slots. */
static unsigned
first_exception(const struct slot_table *slots, struct slot_ranges ranges, uint32_t *owner)
{
	*owner = ranges.count > 0 ? slot_owner(slots, ranges.at[0].first) : PEER_NONE;
	RANGES_FOREACH (slot, ranges)
		if (*owner == PEER_NONE || slot_owner(slots, slot) != *owner)
			return slot;
	return SLOT_COUNT;
}

uint32_t
ranges_owner(const struct slot_table *slots, struct slot_ranges ranges)
{
	uint32_t owner;
	return first_exception(slots, ranges, &owner) == SLOT_COUNT ? owner : PEER_NONE;
}

static bool
has_slot_in(const struct slot_table *slots, enum slot_state state)
{
	for (uint16_t slot = 0; slot < SLOT_COUNT; slot++)
		if (slot_word_state(slot_table_get(slots, slot)) == state)
			return true;
	return false;
}

bool
has_open_slot(const struct slot_table *slots)
{
	return has_slot_in(slots, SLOT_IMPORTING) || has_slot_in(slots, SLOT_MIGRATING);
}

static bool
is_replica(const struct slot_table *slots)
{
	return role_in(slot_table_mode(slots)) != ROLE_PRIMARY;
}

bool
check_node_valkey(const struct slot_table *slots, struct resp_writer *w)
{
	if (is_replica(slots))
		resp_error(w, "ERR Slot migration can only be used on primary nodes.");
	else if (has_slot_in(slots, SLOT_IMPORTING))
		resp_error(w, "ERR Slots are being manually imported");
	else if (has_slot_in(slots, SLOT_MIGRATING))
		resp_error(w, "ERR Slots are being manually migrated");
	else
		return true;
	return false;
}

static bool
check_stable_primary(const struct slot_table *slots, bool is_stable, struct resp_writer *w)
{
	if (is_replica(slots))
		resp_error(w, "ERR slot migration not allowed on replica.");
	else if (!is_stable)
		resp_error(w, "ERR all slot states must be STABLE to start a slot migration task.");
	else
		return true;
	return false;
}

bool
check_target_redis(const struct slot_table *slots, struct resp_writer *w)
{
	return check_stable_primary(slots, !has_open_slot(slots), w);
}

/* A restart from an old file opens imports that nobody ends, and the target would ask for ever. */
bool
check_source_redis(const struct slot_table *slots, struct resp_writer *w)
{
	return check_stable_primary(slots, !has_slot_in(slots, SLOT_MIGRATING), w);
}

uint32_t
check_owner_valkey(const struct slot_table *slots, struct slot_ranges ranges, struct resp_writer *w)
{
	uint32_t owner;
	unsigned slot = first_exception(slots, ranges, &owner);
	if (slot == SLOT_COUNT)
		return owner;
	if (slot_owner(slots, slot) == PEER_NONE)
		resp_errorf(w, "ERR Slot %u has no node served.", slot);
	else
		resp_error(w, "ERR Requested slots span multiple shards");
	return PEER_NONE;
}

uint32_t
check_owner_redis(const struct slot_table *slots, struct slot_ranges ranges, struct resp_writer *w)
{
	uint32_t owner;
	unsigned slot = first_exception(slots, ranges, &owner);
	if (slot == SLOT_COUNT)
		return owner;
	if (slot_owner(slots, slot) == PEER_NONE)
		resp_errorf(w, "ERR slot has no owner: %u", slot);
	else
		resp_error(w, "ERR slots belong to different source nodes");
	return PEER_NONE;
}

bool
check_shard_id(const struct peers *peers, uint32_t partner, struct resp_writer *w)
{
	struct peer me, peer;
	if (!peers_get(peers, 0, &me) || node_id_is_nobody(&me.shard))
		return true;
	for (uint32_t i = 1; i < atomic_load(&peers->count); i++) {
		if (!peers_get(peers, i, &peer) || !peer.is_primary ||
		    !node_id_equal(&peer.shard, &me.shard) ||
		    (i != partner && (!peer.has_slots || peer.has_failed)))
			continue;
		resp_errorf(w,
			    "ERR Node %.40s has the same shard id as this node. Try again in a few "
			    "seconds.",
			    (const char *)peer.id.bytes);
		return false;
	}
	return true;
}
