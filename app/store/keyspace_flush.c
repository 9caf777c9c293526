/* app/store/keyspace_flush.c - all keys of a slot, or of a database, at once.
 *
 *     FLUSHALL:  tables --moved--> struct flushed_tables --some buckets a turn--> allocator
 *                                     '-- a snapshot that guards them takes what it needs first
 *
 * So the command's time does not grow with the number of keys (K2).
 */
#include "app/store/keyspace_internal.h"

/* So few keys are freed at once: that is cheaper than moving tables. */
#define SMALL_MAX         512u
#define SLOTS_PER_RELEASE 64u /* empty slots that cost as much to pass as one entry to release */

/* Returns how many entries it held. */
static unsigned
bucket_clear(struct keyspace *ks, struct bucket *first)
{
	struct bucket *next;
	unsigned count = 0;
	for (struct bucket *b = first; b != NULL; b = next) {
		next = next_in_chain(b);
		count += entries_in(b);
		for (unsigned k = 0; k < entries_in(b); k++)
			entry_free(ks, b->at[k]);
		if (b != first)
			ks->allocator->release(ks->allocator, b, sizeof(*b));
	}
	return count;
}

/* Calls watch->changed for all keys of a slot, which are about to be deleted. */
static void
report_changes(struct keyspace *ks, uint32_t slot)
{
	const struct table *t = table_of(ks, slot);
	for (uint32_t i = 0; is_listened(ks, slot) && i < used_buckets(t); i++)
		for (const struct bucket *b = bucket_at(t, i); b != NULL; b = next_in_chain(b))
			for (unsigned k = 0; k < entries_in(b); k++) {
				struct key key = key_of(ks, slot, b->at[k]);
				report_change(ks, &key, false);
			}
}

uint32_t
keyspace_slot_clear(struct keyspace *ks, uint16_t slot)
{
	struct table *t = table_of(ks, slot);
	uint32_t count = t->count;
	if (t->first == NULL)
		return 0;
	ks->counters.changes += count;
	if (ks->guard != NULL)
		guard_end_slot(ks, slot);
	report_changes(ks, slot);
	for (uint32_t i = 0; i < used_buckets(t); i++)
		for (const struct bucket *b = bucket_at(t, i); b != NULL; b = next_in_chain(b))
			for (unsigned k = 0; k < entries_in(b); k++)
				uncount_entry(ks, slot, b->at[k]);
	count_keys(ks, -(int64_t)count);
	note_fewer(ks, &ks->database->all, slot, 0);
	begin_change(t);
	for (uint32_t i = 0; i < used_buckets(t); i++)
		bucket_clear(ks, bucket_at(t, i));
	table_release(ks, t);
	end_change(t);
	return count;
}

static void
clear_selected(struct keyspace *ks)
{
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++)
		keyspace_slot_clear(ks, (uint16_t)slot);
}

void
keyspace_clear(struct keyspace *ks)
{
	DATABASE_FOREACH (db, ks) {
		keyspace_select(ks, db);
		clear_selected(ks);
	}
}

/* Returns the bytes in use, less those that earlier flushes have yet to free. */
static size_t
bytes_in_use(const struct keyspace *ks)
{
	size_t bytes = keyspace_used(ks);
	for (unsigned i = 0; i < ks->shared->view_count; i++)
		for (const struct flushed_tables *r = ks->shared->views[i]->flushed; r != NULL;
		     r = r->next)
			bytes -= r->bytes < bytes ? r->bytes : bytes;
	return bytes;
}

static void
forget_keys(struct keyspace *ks)
{
	struct database *d = ks->database;
	for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
		table_forget(&d->tables[slot]);
	memset(&d->all, 0, sizeof(d->all));
	memset(&d->expiring, 0, sizeof(d->expiring));
	memset(d->expires_in, 0, sizeof(d->expires_in));
	database_hide_slots(ks->shared, d);
	for (unsigned i = 0; i < ks->shared->view_count; i++)
		keyspace_publish(ks->shared->views[i]);
	memset(d->figures, 0, sizeof(d->figures));
}

/* Moves the selected database's tables to r, from where they are freed in steps. */
static void
set_aside(struct keyspace *ks, struct flushed_tables *r, size_t other_bytes)
{
	size_t bytes = bytes_in_use(ks);
	uint64_t count = keyspace_count_of(ks, ks->selected);
	double share = (double)count / (double)keyspace_count(ks);
	for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
		report_changes(ks, slot);
	memcpy(r->tables, ks->database->tables, sizeof(r->tables));
	atomic_init(&r->guarded, false);
	guard_move(ks, r);
	r->slot = r->bucket = 0;
	bytes -= sizeof(*r) < bytes ? sizeof(*r) : bytes;
	r->bytes = bytes > other_bytes ? (size_t)(share * (double)(bytes - other_bytes)) : 0;
	r->next = ks->flushed;
	ks->flushed = r;
	ks->counters.changes += count;
	forget_keys(ks);
}

void
keyspace_flush_selected(struct keyspace *ks, size_t other_bytes)
{
	struct flushed_tables *r = NULL;
	bool listening = ks->listening;
	DASSERT(!ks->needs_locks);
	if (keyspace_count_of(ks, ks->selected) > SMALL_MAX)
		r = ks->allocator->alloc(ks->allocator, sizeof(*r));
	ks->listening = false;
	if (r != NULL)
		set_aside(ks, r, other_bytes);
	else
		clear_selected(ks);
	ks->listening = listening;
	database_close(ks);
}

void
keyspace_flush(struct keyspace *ks, size_t other_bytes)
{
	uint32_t selected = ks->selected;
	slot_expiry_clear(&ks->shared->expiry);
	DATABASE_FOREACH (db, ks) {
		keyspace_select(ks, db);
		keyspace_flush_selected(ks, other_bytes);
	}
	keyspace_select(ks, selected);
}

/* Frees some buckets. Returns true if none is left. */
static bool
clear_some(struct keyspace *ks, struct flushed_tables *r, unsigned entries)
{
	for (uint64_t left = (uint64_t)entries * SLOTS_PER_RELEASE; r->slot < SLOT_COUNT;) {
		struct table *t = &r->tables[r->slot];
		unsigned cost = 1;
		if (r->bucket < used_buckets(t)) {
			cost += SLOTS_PER_RELEASE * bucket_clear(ks, bucket_at(t, r->bucket++));
		} else {
			table_release(ks, t);
			r->slot++;
			r->bucket = 0;
		}
		if (left <= cost)
			return false;
		left -= cost;
	}
	return true;
}

static bool
release_flushed(struct keyspace *ks, unsigned nodes)
{
	struct flushed_tables **at = first_unguarded(ks), *r = *at;
	if (r == NULL)
		return true;
	size_t before = ks->allocator->used;
	bool gone = clear_some(ks, r, nodes);
	size_t released = before - ks->allocator->used;
	r->bytes -= released < r->bytes ? released : r->bytes;
	if (!gone)
		return false;
	*at = r->next;
	ks->allocator->release(ks->allocator, r, sizeof(*r));
	return false; /* the next call sees whether more is left */
}

bool
keyspace_release_some(struct keyspace *ks, unsigned nodes)
{
	bool done =
		lazyfree_step(&ks->lazyfree, ks->allocator, nodes) && release_flushed(ks, nodes);
	keyspace_publish(ks);
	return done;
}

size_t
keyspace_flushed_bytes_guarded(const struct keyspace *ks)
{
	size_t bytes = 0;
	for (const struct flushed_tables *r = ks->flushed; r != NULL; r = r->next)
		if (atomic_load_explicit(&r->guarded, memory_order_relaxed))
			bytes += r->bytes;
	return bytes;
}
