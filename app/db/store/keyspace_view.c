/* app/db/store/keyspace_view.c - creates and destroys views, and adds up their figures. */
#include "app/db/store/keyspace_internal.h"

#include "proto/base/compiler.h"

static bool
reclaim(void *keyspace, size_t size)
{
	return keyspace_release_bytes(keyspace, size, UINT64_MAX);
}

static struct keyspace *
add_view(struct shared_keys *shared, struct allocator *allocator, const struct name_secret *secret)
{
	ASSERT(shared->view_count < KEYSPACE_VIEWS_MAX);
	struct keyspace *ks = allocator->alloc(allocator, sizeof(*ks));
	if (ks == NULL)
		return NULL;
	memset(ks, 0, sizeof(*ks));
	ks->shared = shared;
	ks->allocator = allocator;
	allocator->reclaim = reclaim;
	allocator->reclaimer = ks;
	ks->secret = *secret;
	ks->index = shared->view_count++;
	shared->views[ks->index] = ks;
	shared->expiry.count = shared->field_expiry.count = shared->view_count;
	database_select(ks, 0);
	keyspace_set_exclusive(ks, false);
	return ks;
}

static size_t
shared_size(uint32_t databases)
{
	return sizeof(struct shared_keys) +
	       databases * (sizeof(struct database *) + sizeof(uint16_t));
}

struct keyspace *
keyspace_create(struct allocator *allocator, const uint8_t secret[16], uint32_t databases)
{
	struct name_secret derived;
	struct shared_keys *shared = allocator->alloc(allocator, shared_size(databases));
	if (shared == NULL)
		return NULL;
	memset(shared, 0, shared_size(databases));
	ASSERT(databases <= UINT16_MAX + 1);
	shared->database_count = databases;
	shared->next_database = (_Atomic uint16_t *)&shared->databases[databases];
	atomic_init(&shared->databases[0], &shared->first);
	slot_expiry_clear(&shared->expiry);
	slot_expiry_clear(&shared->field_expiry);
	name_secret_init(&derived, secret);
	struct keyspace *ks = add_view(shared, allocator, &derived);
	if (ks == NULL)
		allocator->release(allocator, shared, shared_size(databases));
	return ks;
}

struct keyspace *
keyspace_join(struct keyspace *first, struct allocator *allocator)
{
	return add_view(first->shared, allocator, &first->secret);
}

void
keyspace_destroy(struct keyspace *ks)
{
	struct shared_keys *shared = ks->shared;
	struct allocator *a = ks->allocator;
	for (unsigned i = 0; shared->destroyed == 0 && i < shared->view_count; i++) {
		shared->views[i]->needs_locks = false;
		shared->views[i]->allocator->reclaim = NULL;
		keyspace_unguard(shared->views[i]);
	}
	string_copy_cancel(ks);
	keyspace_clear(ks);
	while (!keyspace_release_some(ks, UINT32_MAX))
		;
	a->release(a, ks, sizeof(*ks));
	if (++shared->destroyed < shared->view_count)
		return;
	for (uint32_t db = shared->next_database[0]; db != 0; db = shared->next_database[db])
		a->release(a, shared->databases[db], sizeof(struct database));
	a->release(a, shared, shared_size(shared->database_count));
}

static ALWAYS_INLINE void
show_count(const struct shared_keys *shared, struct view_figures *f)
{
	uint64_t census = atomic_load(&shared->census);
	if (census != atomic_load_explicit(&f->census, memory_order_relaxed)) {
		uint64_t before = atomic_load_explicit(&f->shown_count, memory_order_relaxed);
		atomic_store_explicit(&f->count_at_census, before, memory_order_release);
		atomic_store_explicit(&f->census, census, memory_order_release);
	}
	atomic_store_explicit(&f->shown_count, f->count, memory_order_release);
}

ALWAYS_INLINE void
keyspace_publish(struct keyspace *ks)
{
	bool releasing = has_deleted_data(ks) ||
			 (ks->kept != NULL &&
			  (*first_unguarded(ks) != NULL || first_unmeasured(ks) != NULL));
	for (struct view_figures *f; (f = ks->unshown) != NULL; ks->unshown = f->next_unshown) {
		show_count(ks->shared, f);
		f->unshown = false;
	}
	atomic_store_explicit(&ks->shown_used, ks->allocator->used, memory_order_relaxed);
	atomic_store_explicit(&ks->shown_releasing, releasing, memory_order_relaxed);
}

/* The views' figures are of slightly different moments, so their sum may be negative. */
static uint64_t
at_least_zero(uint64_t sum)
{
	return (int64_t)sum > 0 ? sum : 0;
}

uint64_t
keyspace_count_of(const struct keyspace *ks, uint32_t db)
{
	const struct database *d = database_of(ks, db);
	uint64_t count = 0;
	for (unsigned i = 0; d != NULL && i < ks->shared->view_count; i++)
		count += i == ks->index ? d->figures[i].count
					: atomic_load_explicit(&d->figures[i].shown_count,
							       memory_order_relaxed);
	return at_least_zero(count);
}

/* Returns what another view had shown when the census began, unless a later one has begun. */
static uint64_t
count_at(const struct view_figures *f, uint64_t census)
{
	uint64_t shown = atomic_load(&f->shown_count);
	return atomic_load(&f->census) < census ? shown : atomic_load(&f->count_at_census);
}

/*
 * A plain sum could include one lcore's deletion of a key, and miss another's earlier addition of
 * it. So the reader begins a census, and a view that publishes during one first saves its old
 * count. No writer waits. A reader that is overtaken joins the later census.
 */
uint64_t
keyspace_count_exactly(const struct keyspace *ks, uint32_t db)
{
	if (!ks->needs_locks)
		return keyspace_count_of(ks, db);
	uint64_t latest = atomic_fetch_add(&ks->shared->census, 1) + 1, census, count;
	do {
		const struct database *d = database_of(ks, db);
		census = latest;
		count = 0;
		for (unsigned i = 0; d != NULL && i < ks->shared->view_count; i++) {
			keyspace_interleave(ks, BETWEEN_COUNTS);
			count += i == ks->index ? d->figures[i].count
						: count_at(&d->figures[i], census);
		}
		latest = atomic_load(&ks->shared->census);
	} while (latest != census);
	return count;
}

uint64_t
keyspace_count(const struct keyspace *ks)
{
	uint64_t count = 0;
	DATABASE_FOREACH (db, ks)
		count += keyspace_count_of(ks, db);
	return count;
}

size_t
keyspace_used(const struct keyspace *ks)
{
	size_t used = ks->allocator->used;
	for (unsigned i = 0; i < ks->shared->view_count; i++)
		if (i != ks->index)
			used += atomic_load_explicit(&ks->shared->views[i]->shown_used,
						     memory_order_relaxed);
	return at_least_zero(used);
}

size_t
keyspace_kept(const struct keyspace *ks)
{
	size_t kept = 0;
	for (unsigned i = 0; i < ks->shared->view_count; i++)
		kept += allocator_kept(ks->shared->views[i]->allocator);
	return at_least_zero(kept);
}

bool
keyspace_others_release(const struct keyspace *ks)
{
	for (unsigned i = 0; i < ks->shared->view_count; i++)
		if (i != ks->index && atomic_load_explicit(&ks->shared->views[i]->shown_releasing,
							   memory_order_relaxed))
			return true;
	return false;
}

void
keyspace_add_sums(const struct keyspace *ks, uint32_t db, struct keyspace_sums *sums)
{
	const struct database *d = database_of(ks, db);
	if (d == NULL)
		return;
	const struct keyspace_sums *own = &d->figures[ks->index].sums;
	sums->expire_ms += own->expire_ms;
	sums->expires += own->expires;
	sums->timed_hashes += own->timed_hashes;
	sums->extended_streams += own->extended_streams;
}

struct keyspace_sums
keyspace_sums(const struct keyspace *ks)
{
	struct keyspace_sums sums = {0};
	DASSERT(!ks->needs_locks);
	DATABASE_FOREACH (db, ks)
		for (unsigned i = 0; i < ks->shared->view_count; i++)
			keyspace_add_sums(ks->shared->views[i], db, &sums);
	return sums;
}
