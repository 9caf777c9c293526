/* app/store/defrag.c - decides when a pass is due, and offers each allocation of a keyspace to
 * allocator.move. */
#include "app/store/defrag.h"

#include "app/store/keyspace_internal.h"

/* A pass is due when the waste has grown by so much of the mapped memory. */
#define DUE_SHARE       8u
#define DUE_MIN         ((size_t)8 << 20)
#define SHORT_DUE_SHARE 64u
#define SHORT_DUE_MIN   ((size_t)256 << 10)
/* A pass that has removed 1/8 of the waste is repeated, since each empties only the worse pages. */
#define REPEAT_SHARE 8u

static size_t
waste_of(const struct allocator *a)
{
	return a->mapped > a->used ? a->mapped - a->used : 0;
}

static bool
is_due(struct defrag *d, const struct allocator *a, bool memory_is_short)
{
	size_t waste = waste_of(a);
	d->waste = waste < d->waste ? waste : d->waste;
	size_t grown = waste - d->waste;
	return memory_is_short ? grown > SHORT_DUE_MIN && grown > a->mapped / SHORT_DUE_SHARE
			       : grown > DUE_MIN && grown > a->mapped / DUE_SHARE;
}

/* Returns false if the entry has a collection that needs more steps. */
static bool
move_value(struct defrag *d, struct allocator *a, struct entry *e, unsigned *steps)
{
	struct blob *blob = entry_blob(e);
	struct collection *c = entry_collection(e);
	if (blob != NULL && blob->references == 1)
		set_outside(e, a->move(a, blob, blob_size(blob)));
	if (c == NULL)
		return true;
	bool done = collection_move_some(a, &c, &d->rank, steps);
	entry_set_collection(e, c);
	return done;
}

/* Returns false if the steps did not last to the end of the bucket's chain. */
static bool
move_bucket(struct defrag *d, struct allocator *a, struct bucket *b, unsigned *steps)
{
	for (uint32_t n = 0; b != NULL; b = next_in_chain(b)) {
		for (unsigned i = 0; i < entries_in(b); i++, n++) {
			if (n < d->entry)
				continue;
			uintptr_t before = (uintptr_t)b->at[i];
			b->at[i] = a->move(a, b->at[i], entry_size_of(b->at[i]));
			d->step.moved += (uintptr_t)b->at[i] != before;
			d->step.kept += (uintptr_t)b->at[i] == before;
			*steps -= *steps > 0;
			if (!move_value(d, a, b->at[i], steps))
				return false;
			d->entry++;
			d->rank = 0;
		}
		if (b->count == BUCKET_CHAINED)
			b->at[BUCKET_ENTRIES - 1] = a->move(a, next_in_chain(b), sizeof(*b));
	}
	return true;
}

static void
move_some(struct defrag *d, struct keyspace *ks, unsigned steps)
{
	struct allocator *a = ks->allocator;
	while (steps > 0 && d->slot < SLOT_COUNT) {
		struct table *t = &ks->tables[d->slot];
		steps--;
		if (d->bucket >= used_buckets(t)) {
			if (t->first != NULL && t->capacity < ARRAY_MAX)
				t->first = a->move(a, t->first, t->capacity * sizeof(*t->first));
			d->slot++;
			d->bucket = d->entry = 0;
		} else if (move_bucket(d, a, bucket_at(t, d->bucket), &steps)) {
			d->bucket++;
			d->entry = 0;
		}
	}
}

struct defrag_counters
defrag_step(struct defrag *d, struct keyspace *ks, bool memory_is_short, unsigned steps)
{
	const struct allocator *a = ks->allocator;
	if (!d->running && (a->move == NULL || !is_due(d, a, memory_is_short)))
		return (struct defrag_counters){0};
	if (!d->running)
		*d = (struct defrag){.running = true, .waste = waste_of(a)};
	d->step = (struct defrag_counters){0};
	move_some(d, ks, steps);
	struct defrag_counters step = d->step;
	if (d->slot == SLOT_COUNT)
		*d = (struct defrag){.running = waste_of(a) < d->waste - d->waste / REPEAT_SHARE,
				     .waste = waste_of(a)};
	return step;
}
