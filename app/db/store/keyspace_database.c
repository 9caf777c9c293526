/* app/db/store/keyspace_database.c - selects, creates and swaps databases. */
#include "app/db/store/keyspace_database.h"

#include "app/db/store/keyspace_internal.h"
#include "proto/base/compiler.h"

#define SWAP_CHUNK 512u /* bytes */

/* Stands for every database that has no tables, so that reads need no special case. */
static const struct database absent;

uint32_t
keyspace_databases(const struct keyspace *ks)
{
	return ks->shared->database_count;
}

NOINLINE void
database_select(struct keyspace *ks, uint32_t db)
{
	struct database *d = database_of(ks, db);
	ks->selected = db;
	ks->database = d != NULL ? d : (struct database *)(uintptr_t)&absent;
	ks->figures = &ks->database->figures[ks->index];
}

/* Any database but 0 is looked up again, because another lcore may have created it. */
ALWAYS_INLINE void
keyspace_select(struct keyspace *ks, uint32_t db)
{
	if (__builtin_expect((db | ks->selected) != 0, false))
		database_select(ks, db);
}

ALWAYS_INLINE uint32_t
keyspace_selected(const struct keyspace *ks)
{
	return ks->selected;
}

uint32_t
keyspace_next_database(const struct keyspace *ks, uint32_t db)
{
	const struct shared_keys *shared = ks->shared;
	if (db >= shared->database_count)
		return DATABASE_NONE;
	do
		db = atomic_load_explicit(&shared->next_database[db], memory_order_relaxed);
	while (db != 0 && database_of(ks, db) == NULL);
	return db != 0 ? db : DATABASE_NONE;
}

static uint64_t
weight_of(const struct keyspace *ks, uint32_t db, bool expiring)
{
	const struct database *d = database_of(ks, db);
	return slot_tally_total(expiring ? &d->expiring : &d->all);
}

bool
keyspace_has_keys(const struct keyspace *ks, bool expiring)
{
	DATABASE_FOREACH (db, ks)
		if (weight_of(ks, db, expiring) > 0)
			return true;
	return false;
}

bool
keyspace_slot_may_have_keys(const struct keyspace *ks, uint16_t slot)
{
	if (atomic_exchange(&ks->shared->databases_busy, true))
		return true;
	bool found = false;
	DATABASE_FOREACH (db, ks)
		found |= slot_tally_weight(&database_of(ks, db)->all, slot) > 0;
	atomic_store(&ks->shared->databases_busy, false);
	return found;
}

void
keyspace_select_random(struct keyspace *ks, bool expiring, struct prng *prng)
{
	uint32_t chosen = 0;
	uint64_t seen = 0;
	DATABASE_FOREACH (db, ks) {
		uint64_t weight = weight_of(ks, db, expiring);
		if (weight > 0 && (seen == 0 || prng_below(prng, seen + weight) < weight))
			chosen = db;
		seen += weight;
	}
	keyspace_select(ks, chosen);
}

/* Another lcore may be halfway through adding a lower number, so no entry can be left out. */
static void
list_database(struct shared_keys *shared, uint32_t db)
{
	for (uint32_t i = 0; i < db; i++) {
		uint16_t next = atomic_load(&shared->next_database[i]);
		while ((next == 0 || next > db) &&
		       !atomic_compare_exchange_weak(&shared->next_database[i], &next,
						     (uint16_t)db))
			;
	}
}

static void
unlist_database(struct shared_keys *shared, uint32_t db)
{
	uint16_t next = atomic_load(&shared->next_database[db]);
	for (uint32_t i = db; i-- > 0 && atomic_load(&shared->next_database[i]) == db;)
		atomic_store_explicit(&shared->next_database[i], next, memory_order_relaxed);
}

/* Lcores that hold different slots may create the same database at once. The first one wins. */
static struct database *
create(struct keyspace *ks, uint32_t db)
{
	struct shared_keys *shared = ks->shared;
	struct database *other = NULL, *d = ks->allocator->alloc(ks->allocator, sizeof(*d));
	if (d == NULL)
		return NULL;
	memset(d, 0, sizeof(*d));
	database_hide_slots(shared, d);
	list_database(shared, db);
	if (atomic_compare_exchange_strong(&shared->databases[db], &other, d))
		return d;
	ks->allocator->release(ks->allocator, d, sizeof(*d));
	return other;
}

static struct database *
find_or_create(struct keyspace *ks, uint32_t db)
{
	struct database *d = database_of(ks, db);
	return d != NULL ? d : create(ks, db);
}

bool
database_open(struct keyspace *ks)
{
	if (ks->database != &absent)
		return true;
	bool exists = find_or_create(ks, ks->selected) != NULL;
	database_select(ks, ks->selected);
	return exists;
}

void
database_close(struct keyspace *ks)
{
	struct shared_keys *shared = ks->shared;
	struct database *d = ks->database;
	DASSERT(!ks->needs_locks);
	if (ks->selected == 0 || d == &absent || d->guard != NULL ||
	    atomic_exchange(&shared->databases_busy, true))
		return;
	dropped_follow(ks, ks->selected, DATABASE_NONE);
	atomic_store(&shared->databases[ks->selected], NULL);
	unlist_database(shared, ks->selected);
	atomic_store(&shared->databases_busy, false);
	for (unsigned i = 0; i < shared->view_count; i++) {
		keyspace_publish(shared->views[i]); /* so that no view lists d's figures */
		database_select(shared->views[i], shared->views[i]->selected);
	}
	ks->allocator->release(ks->allocator, d, sizeof(*d));
}

bool
keyspace_database_is_unused(const struct keyspace *ks, uint32_t db)
{
	return db != 0 && ks->guard == NULL && keyspace_count_of(ks, db) == 0;
}

void
keyspace_close_unused(struct keyspace *ks)
{
	DATABASE_FOREACH (db, ks) {
		if (!keyspace_database_is_unused(ks, db))
			continue;
		keyspace_select(ks, db);
		keyspace_flush_selected(ks);
		return;
	}
}

/* ---- swapping ---- */

static void
swap_bytes(void *first, void *second, size_t size)
{
	uint8_t chunk[SWAP_CHUNK];
	for (size_t at = 0; at < size; at += sizeof(chunk)) {
		size_t len = size - at < sizeof(chunk) ? size - at : sizeof(chunk);
		memcpy(chunk, (uint8_t *)first + at, len);
		memcpy((uint8_t *)first + at, (uint8_t *)second + at, len);
		memcpy((uint8_t *)second + at, chunk, len);
	}
}

/* The contents move, not the pointers, because the tables of database 0 hold the locks. */
bool
keyspace_swap(struct keyspace *ks, uint32_t first, uint32_t second)
{
	const size_t rest = offsetof(struct database, all);
	DASSERT(!ks->needs_locks);
	if (first == second || (database_of(ks, first) == NULL && database_of(ks, second) == NULL))
		return true;
	struct database *a = find_or_create(ks, first), *b = find_or_create(ks, second);
	if (a == NULL || b == NULL)
		return false;
	for (unsigned i = 0; i < ks->shared->view_count; i++) {
		struct keyspace *view = ks->shared->views[i];
		keyspace_publish(view);
		view->visit_db = view->visit_bucket = 0; /* it must not miss the keys that move */
	}
	for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
		swap_bytes(&a->tables[slot], &b->tables[slot], offsetof(struct table, state));
	swap_bytes((uint8_t *)a + rest, (uint8_t *)b + rest, sizeof(*a) - rest);
	dropped_follow(ks, first, second);
	guard_follow_swap(ks, first);
	guard_follow_swap(ks, second);
	database_select(ks, ks->selected);
	return true;
}
