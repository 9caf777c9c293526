/* app/db/store/keyspace_hide.c - a hidden slot has no weight in the tallies, so that commands which
 * use keys by name need no test for it. */
#include "app/db/store/keyspace_hide.h"

#include "app/db/store/keyspace_internal.h"
#include "proto/base/crc16.h"

static void
hide_in(struct database *d, uint32_t slot, bool hide)
{
	slot_tally_hide(&d->all, slot, hide, d->tables[slot].count);
	slot_tally_hide(&d->expiring, slot, hide, d->expires_in[slot]);
}

static void
set_spared(struct keyspace *ks, uint16_t slot, bool spare)
{
	struct shared_keys *shared = ks->shared;
	shared->spared_count += (uint32_t)(spare - shared->spared[slot]);
	shared->spared[slot] = spare;
	if (shared->visit_skipped[slot])
		note_due(ks, slot, 0);
	shared->visit_skipped[slot] = false;
}

void
keyspace_hide_slot(struct keyspace *ks, uint16_t slot, bool hide)
{
	struct shared_keys *shared = ks->shared;
	DASSERT(!ks->needs_locks);
	set_spared(ks, slot, hide);
	if (shared->hidden[slot] == hide)
		return;
	shared->hidden[slot] = hide;
	shared->hidden_count += hide ? 1 : UINT32_MAX;
	DATABASE_FOREACH (db, ks)
		hide_in(database_of(ks, db), slot, hide);
}

void
keyspace_spare_slot(struct keyspace *ks, uint16_t slot)
{
	keyspace_hide_slot(ks, slot, false);
	set_spared(ks, slot, true);
}

bool
keyspace_slot_is_spared(const struct keyspace *ks, uint32_t slot)
{
	return ks->shared->spared[slot];
}

bool
keyspace_entry_is_spared(const struct keyspace *ks, const struct entry *e)
{
	return ks->shared->spared_count > 0 &&
	       ks->shared->spared[key_slot(entry_key(e).at, entry_key(e).len)];
}

void
database_hide_slots(const struct shared_keys *shared, struct database *d)
{
	for (uint32_t slot = 0; shared->hidden_count > 0 && slot < SLOT_COUNT; slot++)
		if (shared->hidden[slot])
			hide_in(d, slot, true);
}

bool
keyspace_slot_is_hidden(const struct keyspace *ks, uint32_t slot)
{
	return ks->shared->hidden[slot];
}

bool
keyspace_hides(const struct keyspace *ks)
{
	return ks->shared->hidden_count > 0;
}

uint64_t
keyspace_less_hidden(const struct keyspace *ks, uint32_t db, bool expiring, uint64_t count)
{
	const struct database *d = database_of(ks, db);
	uint64_t hidden = d != NULL ? slot_tally_hidden(expiring ? &d->expiring : &d->all) : 0;
	return count > hidden ? count - hidden : 0;
}
