/* app/store/keyspace_view.c - creates and destroys views, and adds up their figures. */
#include "app/store/keyspace_internal.h"

#include "proto/base/compiler.h"

static struct keyspace *
add_view(struct shared_keys *shared, struct allocator *allocator, uint64_t seed)
{
	ASSERT(shared->view_count < KEYSPACE_VIEWS_MAX);
	struct keyspace *ks = allocator->alloc(allocator, sizeof(*ks));
	if (ks == NULL)
		return NULL;
	memset(ks, 0, sizeof(*ks));
	ks->tables = shared->tables;
	ks->shared = shared;
	ks->allocator = allocator;
	ks->seed = seed;
	ks->index = shared->view_count++;
	shared->views[ks->index] = ks;
	shared->expiry.count = shared->view_count;
	keyspace_set_exclusive(ks, false);
	return ks;
}

struct keyspace *
keyspace_create(struct allocator *allocator, const uint8_t secret[16])
{
	uint64_t seed;
	struct shared_keys *shared = allocator->alloc(allocator, sizeof(*shared));
	if (shared == NULL)
		return NULL;
	memset(shared, 0, sizeof(*shared));
	slot_expiry_clear(&shared->expiry);
	memcpy(&seed, secret, sizeof(seed));
	struct keyspace *ks = add_view(shared, allocator, seed);
	if (ks == NULL)
		allocator->release(allocator, shared, sizeof(*shared));
	return ks;
}

struct keyspace *
keyspace_join(struct keyspace *first, struct allocator *allocator)
{
	return add_view(first->shared, allocator, first->seed);
}

void
keyspace_destroy(struct keyspace *ks)
{
	struct shared_keys *shared = ks->shared;
	struct allocator *a = ks->allocator;
	for (unsigned i = 0; shared->destroyed == 0 && i < shared->view_count; i++) {
		shared->views[i]->needs_locks = false;
		keyspace_unguard(shared->views[i]);
	}
	keyspace_clear(ks);
	while (!keyspace_release_some(ks, UINT32_MAX))
		;
	a->release(a, ks, sizeof(*ks));
	if (++shared->destroyed == shared->view_count)
		a->release(a, shared, sizeof(*shared));
}

ALWAYS_INLINE void
keyspace_publish(struct keyspace *ks)
{
	bool releasing = ks->lazyfree.first != NULL || *first_unguarded(ks) != NULL;
	atomic_store_explicit(&ks->shown_count, ks->count, memory_order_relaxed);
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
keyspace_count(const struct keyspace *ks)
{
	uint64_t count = ks->count;
	for (unsigned i = 0; i < ks->shared->view_count; i++)
		if (i != ks->index)
			count += atomic_load_explicit(&ks->shared->views[i]->shown_count,
						      memory_order_relaxed);
	return at_least_zero(count);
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
keyspace_add_sums(const struct keyspace *ks, struct keyspace_sums *sums)
{
	sums->expire_ms += ks->sums.expire_ms;
	sums->expires += ks->sums.expires;
	sums->timed_hashes += ks->sums.timed_hashes;
	sums->extended_streams += ks->sums.extended_streams;
}

struct keyspace_sums
keyspace_sums(const struct keyspace *ks)
{
	struct keyspace_sums sums = {0};
	DASSERT(!ks->needs_locks);
	for (unsigned i = 0; i < ks->shared->view_count; i++)
		keyspace_add_sums(ks->shared->views[i], &sums);
	return sums;
}
