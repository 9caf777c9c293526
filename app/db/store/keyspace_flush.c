/* app/db/store/keyspace_flush.c - all keys of a slot, or of a database, at once.
 *
 *     FLUSHALL:  tables --moved--> struct flushed_tables --some buckets a turn--> allocator
 *                                     '-- a snapshot that guards them takes what it needs first
 *
 * So the command's time does not grow with the number of keys (keyspace.h "Incremental resizing").
 */
#include <stdcountof.h>

#include "app/db/store/keyspace_internal.h"

/* So few keys are freed at once: that is cheaper than moving tables. */
#define SMALL_MAX         512u
#define SLOTS_PER_RELEASE 64u /* empty slots that cost as much to pass as one entry to release */
#define RELEASE_STEP      8u  /* nodes or keys between two looks at the bytes that were freed */
#define CLEARED_AHEAD     8u  /* buckets whose cache misses overlap */

/* Prefetches the entries of CLEARED_AHEAD buckets, and then the headers of their values. */
static void
prefetch_cleared(const struct table *t, uint32_t from)
{
	const struct entry *entries[CLEARED_AHEAD * BUCKET_ENTRIES];
	size_t count = 0;
	for (uint32_t i = from; i < from + CLEARED_AHEAD && i < used_buckets(t); i++)
		for (const struct bucket *b = bucket_at(t, i); b != NULL; b = next_in_chain(b))
			for (unsigned k = 0; k < entries_in(b) && count < countof(entries); k++)
				prefetch_line(entries[count++] = entry_at(b, k));
	for (size_t i = 0; i < count; i++)
		if (entries[i]->flags & ENTRY_HAS_COLLECTION)
			prefetch_line(entry_collection(entries[i]));
		else if (entries[i]->flags & ENTRY_HAS_BLOB)
			prefetch_line(entry_blob(entries[i]));
}

/* Buckets are cleared in order. Returns how many entries this one held. */
static unsigned
bucket_clear(struct keyspace *ks, const struct table *t, uint32_t index)
{
	struct bucket *const first = bucket_at(t, index), *next;
	unsigned count = 0;
	if (index % CLEARED_AHEAD == 0)
		prefetch_cleared(t, index);
	for (struct bucket *b = first; b != NULL; b = next) {
		next = next_in_chain(b);
		count += entries_in(b);
		for (unsigned k = 0; k < entries_in(b); k++)
			entry_free(ks, entry_at(b, k));
		if (b != first)
			ks->allocator->release(ks->allocator, b, sizeof(*b));
	}
	ks->counters.work += count;
	return count;
}

/* Reports that all keys of a slot are about to be deleted. */
static void
report_changes(struct keyspace *ks, uint32_t slot)
{
	const struct table *t = table_of(ks, slot);
	if (!is_listened(ks, slot))
		return;
	if (!ks->listening && ks->watch->clears != NULL) {
		ks->watch->clears(ks->watch->owner, (uint16_t)slot);
		return;
	}
	ks->counters.work += t->count;
	for (uint32_t i = 0; i < used_buckets(t); i++)
		for (const struct bucket *b = bucket_at(t, i); b != NULL; b = next_in_chain(b))
			for (unsigned k = 0; k < entries_in(b); k++) {
				struct key key = key_of(ks, slot, entry_at(b, k));
				report_change(ks, &key, false);
			}
}

/* Takes a slot's table, which has buckets, out of the selected database. */
static void
detach(struct keyspace *ks, uint16_t slot, struct dropped_table *to)
{
	struct table *t = table_of(ks, slot);
	ks->counters.changes += t->count;
	if (ks->guard != NULL)
		guard_end_slot(ks, slot);
	report_changes(ks, slot);
	count_keys(ks, -(int64_t)t->count);
	ks->database->expires_in[slot] = 0;
	note_fewer(ks, &ks->database->all, slot, 0);
	note_fewer(ks, &ks->database->expiring, slot, 0);
	*to = (struct dropped_table){.db = ks->selected};
	memcpy(&to->table, t, offsetof(struct table, state));
	begin_change(t);
	table_forget(t);
	end_change(t);
}

static void
uncount_chain(struct keyspace_sums *sums, const struct bucket *b)
{
	for (; b != NULL; b = next_in_chain(b))
		for (unsigned k = 0; k < entries_in(b); k++) {
			const struct entry *e = entry_at(b, k);
			sums->expires -= (e->flags & ENTRY_HAS_EXPIRE) != 0;
			sums->expire_ms -= entry_expire_ms(e);
			sums->timed_hashes -= (e->flags & ENTRY_HAS_TIMED_FIELDS) != 0;
			sums->extended_streams -= (e->flags & ENTRY_IS_EXTENDED_STREAM) != 0;
		}
}

/* Frees about so many entries. Returns true if the table is gone. */
static bool
clear_dropped(struct keyspace *ks, struct dropped_table *d, uint64_t entries)
{
	for (uint64_t done = 0; d->bucket < used_buckets(&d->table); d->bucket++) {
		if (done >= entries)
			return false;
		if (d->db != DATABASE_NONE)
			uncount_chain(&database_of(ks, d->db)->figures[ks->index].sums,
				      bucket_at(&d->table, d->bucket));
		done += 1 + bucket_clear(ks, &d->table, d->bucket);
	}
	table_release(ks, &d->table);
	return true;
}

void
dropped_follow(struct keyspace *ks, uint32_t db, uint32_t other)
{
	for (unsigned i = 0; i < ks->shared->view_count; i++)
		for (struct dropped_table *d = ks->shared->views[i]->dropped; d != NULL;
		     d = d->next)
			if (d->db == db)
				d->db = other;
			else if (d->db == other && other != DATABASE_NONE)
				d->db = db;
}

uint32_t
keyspace_slot_clear(struct keyspace *ks, uint16_t slot)
{
	struct dropped_table d;
	uint32_t count = table_of(ks, slot)->count;
	if (table_of(ks, slot)->first == NULL)
		return 0;
	detach(ks, slot, &d);
	clear_dropped(ks, &d, UINT64_MAX);
	return count;
}

uint32_t
keyspace_slot_drop(struct keyspace *ks, uint16_t slot)
{
	struct dropped_table *d = NULL;
	if (table_of(ks, slot)->count > SMALL_MAX)
		d = ks->allocator->alloc(ks->allocator, sizeof(*d));
	if (d == NULL)
		return keyspace_slot_clear(ks, slot);
	detach(ks, slot, d);
	uint32_t count = d->table.count;
	d->next = atomic_exchange(&ks->dropped, NULL);
	atomic_store(&ks->dropped, d);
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

/* Returns the memory that table_release() frees. */
static size_t
table_memory(const struct allocator *a, const struct table *t)
{
	size_t arrays = t->capacity / ARRAY_MAX;
	if (arrays <= 1)
		return t->first != NULL ? a->usable(a, t->capacity * sizeof(struct bucket)) : 0;
	return arrays * a->usable(a, ARRAY_MAX * sizeof(struct bucket)) +
	       a->usable(a, (arrays - 1) * sizeof(struct segment));
}

/* Adds a bucket's chain to r->kept. Returns false if the steps did not last to its end. */
static bool
measure_chain(const struct allocator *a, struct flushed_tables *r, const struct bucket *first,
	      unsigned *steps)
{
	uint32_t n = 0;
	size_t chained = 0;
	for (const struct bucket *b = first; b != NULL; b = next_in_chain(b)) {
		chained += b != first ? a->usable(a, sizeof(*b)) : 0;
		for (unsigned k = 0; k < entries_in(b); k++, n++) {
			const struct entry *e = entry_at(b, k);
			const struct collection *c = entry_collection(e);
			if (n < r->entry)
				continue;
			if (c != NULL && !collection_measure_some(a, c, &r->rank, steps, &r->kept))
				return false;
			r->kept += a->usable(a, entry_size_of(e)) +
				   (entry_blob(e) != NULL ? blob_memory(a, entry_blob(e)) : 0);
			r->entry++;
			r->rank = 0;
			steps_spend(steps, 1);
		}
	}
	steps_spend(steps, n == 0);
	r->kept += chained;
	r->entry = 0;
	return true;
}

/* Counts some flushed keys as the snapshot's. Nobody changes them, so this needs no lock. Returns
 * true if none was left. */
static bool
measure_some(struct keyspace *ks, unsigned steps)
{
	struct flushed_tables *r = first_unmeasured(ks);
	if (r == NULL)
		return true;
	size_t before = r->kept;
	ks->counters.work += steps;
	while (steps > 0 && r->slot < SLOT_COUNT) {
		const struct table *t = &r->tables[r->slot];
		if (r->bucket < used_buckets(t)) {
			r->bucket +=
				measure_chain(ks->allocator, r, bucket_at(t, r->bucket), &steps);
			continue;
		}
		r->kept += table_memory(ks->allocator, t);
		r->bucket = 0;
		steps -= ++r->slot % SLOTS_PER_RELEASE == 0;
	}
	allocator_count_kept(ks->allocator, r->kept - before);
	return false;
}

/* Lists the kept tables that no snapshot needs as deleted data. */
static void
list_unguarded(struct keyspace *ks)
{
	for (struct flushed_tables **at; *(at = first_unguarded(ks)) != NULL;) {
		struct flushed_tables *r = *at;
		*at = r->next;
		allocator_count_kept(ks->allocator, -r->kept);
		r->slot = r->bucket = 0;
		r->next = atomic_exchange(&ks->flushed, NULL);
		atomic_store(&ks->flushed, r);
	}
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
	dropped_follow(ks, ks->selected, DATABASE_NONE);
}

/* Moves the selected database's tables to r, from where they are freed in steps. */
static void
set_aside(struct keyspace *ks, struct flushed_tables *r)
{
	uint64_t count = keyspace_count_of(ks, ks->selected);
	for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
		report_changes(ks, slot);
	memcpy(r->tables, ks->database->tables, sizeof(r->tables));
	atomic_init(&r->guarded, false);
	guard_move(ks, r);
	r->rank = r->slot = r->bucket = r->entry = 0;
	r->kept = ks->allocator->usable(ks->allocator, sizeof(*r));
	allocator_count_kept(ks->allocator, r->kept);
	r->next = ks->kept;
	ks->kept = r;
	list_unguarded(ks);
	ks->counters.changes += count;
	forget_keys(ks);
}

void
keyspace_flush_selected(struct keyspace *ks)
{
	struct flushed_tables *r = NULL;
	bool listening = ks->listening;
	DASSERT(!ks->needs_locks);
	if (keyspace_count_of(ks, ks->selected) > SMALL_MAX)
		r = ks->allocator->alloc(ks->allocator, sizeof(*r));
	ks->listening = false;
	if (r != NULL)
		set_aside(ks, r);
	else
		clear_selected(ks);
	ks->listening = listening;
	database_close(ks);
}

void
keyspace_flush(struct keyspace *ks)
{
	uint32_t selected = ks->selected;
	slot_expiry_clear(&ks->shared->expiry);
	slot_expiry_clear(&ks->shared->field_expiry);
	DATABASE_FOREACH (db, ks) {
		keyspace_select(ks, db);
		keyspace_flush_selected(ks);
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
			cost += SLOTS_PER_RELEASE * bucket_clear(ks, t, r->bucket++);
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
	struct flushed_tables *r = ks->flushed != NULL ? atomic_exchange(&ks->flushed, NULL) : NULL;
	if (r == NULL)
		return true;
	bool gone = clear_some(ks, r, nodes);
	atomic_store(&ks->flushed, gone ? r->next : r);
	if (gone)
		ks->allocator->release(ks->allocator, r, sizeof(*r));
	return false; /* the next call sees whether more is left */
}

static bool
release_dropped(struct keyspace *ks, unsigned entries)
{
	struct dropped_table *d = ks->dropped != NULL ? atomic_exchange(&ks->dropped, NULL) : NULL;
	if (d == NULL)
		return true;
	bool gone = clear_dropped(ks, d, entries);
	atomic_store(&ks->dropped, gone ? d->next : d);
	if (gone)
		ks->allocator->release(ks->allocator, d, sizeof(*d));
	return false;
}

static bool
release_step(struct keyspace *ks, unsigned nodes)
{
	ks->counters.work += ks->lazyfree.first != NULL ? nodes : 0;
	return lazyfree_step(&ks->lazyfree, ks->allocator, nodes) && release_dropped(ks, nodes) &&
	       release_flushed(ks, nodes);
}

bool
keyspace_release_some(struct keyspace *ks, unsigned nodes)
{
	list_unguarded(ks);
	bool done = release_step(ks, nodes) && measure_some(ks, nodes);
	keyspace_publish(ks);
	return done;
}

/* Takes over the lists of another view. Our own must be empty. Returns false if all are. */
static bool
take_over(struct keyspace *ks)
{
	for (unsigned i = 0; i < ks->shared->view_count; i++) {
		struct keyspace *other = ks->shared->views[i];
		if (!has_deleted_data(other))
			continue;
		atomic_store(&ks->shown_releasing, true);
		atomic_store(&ks->lazyfree.first, atomic_exchange(&other->lazyfree.first, NULL));
		atomic_store(&ks->dropped, atomic_exchange(&other->dropped, NULL));
		atomic_store(&ks->flushed, atomic_exchange(&other->flushed, NULL));
		return true;
	}
	return false;
}

/* Does a short step. Returns the bytes that it has freed, or has handed over to a snapshot. */
static size_t
release_few(struct keyspace *ks)
{
	const struct allocator *a = ks->allocator;
	size_t used = a->used, kept = allocator_kept(a);
	release_step(ks, RELEASE_STEP);
	ptrdiff_t handed = (ptrdiff_t)(allocator_kept(a) - kept);
	return used - a->used + (handed > 0 ? (size_t)handed : 0);
}

bool
keyspace_release_bytes(struct keyspace *ks, size_t bytes, uint64_t keys)
{
	size_t released = 0;
	bool found = false;
	list_unguarded(ks);
	for (uint64_t done = 0;
	     released < bytes && done < keys && (has_deleted_data(ks) || take_over(ks));
	     found = true) {
		done += ks->lazyfree.first == NULL ? RELEASE_STEP : 0;
		released += release_few(ks);
	}
	return found;
}
