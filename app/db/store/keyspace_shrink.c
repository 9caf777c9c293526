/* app/db/store/keyspace_shrink.c - undoes the splits of a table that has fewer keys than
 * buckets. */
#include "app/db/store/keyspace_internal.h"

#include "proto/base/compiler.h"

#define BUCKETS_MIN    16u /* a smaller table is not worth the work */
#define MERGES_PER_KEY 2u
#define SPARES_MAX     2u /* a merge needs no more overflow buckets beyond those that it frees */

static void
add_spare(struct bucket **spare, struct bucket *b)
{
	b->at[0] = (uintptr_t)*spare;
	*spare = b;
}

static bool
take_spares(struct keyspace *ks, struct bucket **spare)
{
	for (unsigned i = 0; i < SPARES_MAX; i++) {
		struct bucket *b = ks->allocator->alloc(ks->allocator, sizeof(*b));
		if (b == NULL)
			return false;
		add_spare(spare, b);
	}
	return true;
}

/* Active expiry may have passed the target bucket already, so the times are noted again. */
static void
move_entries(struct keyspace *ks, uint16_t slot, struct bucket from, uint32_t to,
	     struct bucket **spare)
{
	const struct table *t = table_of(ks, slot);
	for (;;) {
		for (unsigned i = 0; i < entries_in(&from); i++) {
			bool added =
				bucket_add(ks, bucket_at(t, to), from.at[i], from.tags[i], spare);
			ASSERT(added);
			note_due(ks, slot, first_due_ms(entry_at(&from, i)));
			note_due_in_bucket(t, to, first_due_ms(entry_at(&from, i)));
		}
		ks->counters.work++;
		struct bucket *chain = next_in_chain(&from);
		if (chain == NULL)
			return;
		from = *chain;
		add_spare(spare, chain);
	}
}

/* Returns false, with nothing changed, if there is no memory. */
static bool
merge_last_bucket(struct keyspace *ks, uint16_t slot)
{
	struct table *t = table_of(ks, slot);
	uint32_t level = t->level - (t->split == 0), last = used_buckets(t) - 1;
	uint32_t to = last - (1u << level);
	struct bucket *spare = NULL;
	bool merges = bucket_at(t, last)->count + bucket_at(t, to)->count <= (int)BUCKET_ENTRIES ||
		      take_spares(ks, &spare);
	if (merges) {
		move_entries(ks, slot, *bucket_at(t, last), to, &spare);
		if (t->split == 0)
			t->level--;
		t->split = to;
	}
	spares_release(ks, spare);
	return merges;
}

static void
release_last_segment(struct allocator *a, struct table *t)
{
	size_t left = t->capacity / ARRAY_MAX - 2, size = sizeof(struct segment);
	struct bucket *buckets = t->segments[left].buckets;
	struct segment *segments = NULL;
	if (left == 0)
		a->release(a, t->segments, size);
	else
		segments = a->resize(a, t->segments, (left + 1) * size, left * size);
	if (left > 0 && segments == NULL)
		return;
	a->release(a, buckets, ARRAY_MAX * sizeof(*buckets));
	t->segments = segments;
	t->capacity = (t->capacity - ARRAY_MAX) & ((1u << CAPACITY_BITS) - 1);
}

/* The new size is a power of two, so that growth meets ARRAY_MAX exactly. */
static void
shorten_first_array(struct allocator *a, struct table *t)
{
	uint16_t capacity = (uint16_t)(2u << t->level);
	struct bucket *first = capacity < t->capacity
				       ? a->resize(a, t->first, t->capacity * sizeof(*first),
						   capacity * sizeof(*first))
				       : NULL;
	if (first == NULL)
		return;
	t->first = first;
	t->capacity = capacity;
}

static ALWAYS_INLINE bool
is_sparse(const struct table *t)
{
	return used_buckets(t) > BUCKETS_MIN && t->count < used_buckets(t);
}

static NOINLINE void
shrink(struct keyspace *ks, uint16_t slot, uint32_t merges)
{
	struct table *t = table_of(ks, slot);
	begin_change(t);
	while (merges > 0 && is_sparse(t) && merge_last_bucket(ks, slot))
		merges--;
	if (t->segments == NULL)
		shorten_first_array(ks->allocator, t);
	else if (used_buckets(t) + ARRAY_MAX <= t->capacity)
		release_last_segment(ks->allocator, t);
	end_change(t);
}

ALWAYS_INLINE void
table_shrink(struct keyspace *ks, uint16_t slot, uint32_t deleted)
{
	if (__builtin_expect(is_sparse(table_of(ks, slot)), false))
		shrink(ks, slot, deleted * MERGES_PER_KEY);
}
