/* app/db/store/defrag.c - decides when a pass is due, and offers each allocation of a keyspace to
 * allocator.move. */
#include "app/db/store/defrag.h"

#include "app/db/store/keyspace_internal.h"

/* A pass is due when the waste has grown by so much of the mapped memory. */
#define DUE_SHARE       8u
#define DUE_MIN         ((size_t)8 << 20)
#define SHORT_DUE_SHARE 64u
#define SHORT_DUE_MIN   ((size_t)256 << 10)
/* A pass that has removed 1/8 of the waste is repeated, since each empties only the worse pages. */
#define REPEAT_SHARE 8u
/* A slot that is busy so many times in a row probably belongs to a long script. Memory may be
 * short until the pass ends, so from then on it skips busy slots. */
#define REFUSALS_MAX 4096u

size_t
defrag_waste(const struct keyspace *ks)
{
	size_t mapped = allocator_mapped(ks->allocator) + allocator_overdrawn(ks->allocator);
	size_t used = keyspace_used(ks);
	return mapped > used ? mapped - used : 0;
}

/* Notes the present waste, and returns by how much it exceeds the least. */
static size_t
note_waste(struct defrag *d, const struct keyspace *ks)
{
	size_t waste = defrag_waste(ks);
	d->least_waste = waste < d->least_waste ? waste : d->least_waste;
	return waste - d->least_waste;
}

static bool
is_due(struct defrag *d, const struct keyspace *ks, bool memory_is_short)
{
	if (d->met_snapshot && ks->guard == NULL) {
		d->met_snapshot = false;
		d->least_waste = 0;
	}
	size_t grown = note_waste(d, ks), mapped = allocator_mapped(ks->allocator);
	return memory_is_short ? grown > SHORT_DUE_MIN && grown > mapped / SHORT_DUE_SHARE
			       : grown > DUE_MIN && grown > mapped / DUE_SHARE;
}

/* Returns false if another long string is being copied. */
static bool
move_long_string(const struct defrag *d, struct keyspace *ks, struct entry *e, unsigned *steps)
{
	struct string_copy copy = {.moves = true, .db = d->db, .slot = (uint16_t)d->slot};
	if (ks->shared->copy.from != NULL) {
		*steps = 0;
		return false;
	}
	copy.to = ks->allocator->place(ks->allocator, entry_blob(e), blob_size(entry_blob(e)));
	if (copy.to != NULL)
		string_copy_begin(ks, e, copy);
	return true;
}

static bool
move_string(const struct defrag *d, struct keyspace *ks, struct entry *e, unsigned *steps)
{
	struct allocator *a = ks->allocator;
	struct blob *blob = entry_blob(e);
	if (blob->len >= LONG_STRING && a->place != NULL)
		return move_long_string(d, ks, e, steps);
	uintptr_t before = (uintptr_t)blob;
	blob = a->move(a, blob, blob_size(blob));
	set_outside(e, blob);
	unsigned kb = (uintptr_t)blob != before ? (unsigned)(blob->len >> 10) : 0;
	*steps -= kb < *steps ? kb : *steps;
	return true;
}

/* Returns false if the entry's value needs more steps. */
static bool
move_value(struct defrag *d, struct keyspace *ks, struct entry *e, unsigned *steps)
{
	struct blob *blob = entry_blob(e);
	struct collection *c = entry_collection(e);
	if (blob != NULL)
		return references_are_shared(&blob->references) || move_string(d, ks, e, steps);
	if (c == NULL)
		return true;
	bool done = collection_move_some(ks->allocator, &c, &d->rank, steps);
	entry_set_collection(e, c);
	return done;
}

/* Returns false if the steps did not last to the end of the bucket's chain. */
static bool
move_bucket(struct defrag *d, struct keyspace *ks, struct bucket *b, unsigned *steps)
{
	struct allocator *a = ks->allocator;
	for (uint32_t n = 0; b != NULL; b = next_in_chain(b)) {
		for (unsigned i = 0; i < entries_in(b); i++)
			prefetch_line(entry_at(b, i));
		for (unsigned i = 0; i < entries_in(b); i++, n++) {
			if (n < d->entry)
				continue;
			struct entry *e = entry_at(b, i);
			uintptr_t before = (uintptr_t)e;
			e = a->move(a, e, entry_size_of(e));
			b->at[i] = link_to(ks, e);
			d->step.moved += (uintptr_t)e != before;
			d->step.kept += (uintptr_t)e == before;
			*steps -= *steps > 0;
			if (!move_value(d, ks, e, steps))
				return false;
			d->entry++;
			d->rank = 0;
		}
		if (b->count == BUCKET_CHAINED)
			b->at[BUCKET_ENTRIES - 1] =
				(uintptr_t)a->move(a, next_in_chain(b), sizeof(*b));
	}
	return true;
}

/* Moves the array that begins with this bucket. The list of the segments goes with the first. */
static void
move_array(struct allocator *a, struct table *t, uint32_t bucket)
{
	struct bucket **array = bucket == 0 ? &t->first : &segment_of(t, bucket)->buckets;
	size_t buckets = t->capacity < ARRAY_MAX ? t->capacity : ARRAY_MAX;
	*array = a->move(a, *array, buckets * sizeof(**array));
	if (bucket == 0 && t->segments != NULL)
		t->segments = a->move(a, t->segments,
				      (t->capacity / ARRAY_MAX - 1) * sizeof(*t->segments));
}

/* Goes on in the pass's slot, which is locked, until its end or that of the steps. */
static void
move_in_slot(struct defrag *d, struct keyspace *ks, unsigned *steps)
{
	struct allocator *a = ks->allocator;
	struct table *t = &database_of(ks, d->db)->tables[d->slot];
	begin_change(t);
	while (*steps > 0 && d->bucket < used_buckets(t)) {
		--*steps;
		if (d->bucket % ARRAY_MAX == 0)
			move_array(a, t, d->bucket);
		if (!move_bucket(d, ks, bucket_at(t, d->bucket), steps))
			break;
		d->bucket++;
		d->entry = 0;
	}
	if (d->bucket >= used_buckets(t)) {
		*steps -= *steps > 0;
		d->slot++;
		d->bucket = d->entry = 0;
	}
	end_change(t);
}

static void
open_area(struct defrag *d, struct keyspace *ks)
{
	if (!d->has_area)
		return;
	ks->allocator->open_area(ks->allocator);
	d->has_area = false;
}

static bool
close_area(struct keyspace *ks)
{
	struct allocator *a = ks->allocator;
	return a->close_area != NULL && a->close_area(a, defrag_waste(ks));
}

static void
begin_pass(struct defrag *d, struct keyspace *ks, bool has_area)
{
	*d = (struct defrag){.running = true,
			     .has_area = has_area,
			     .waste = defrag_waste(ks),
			     .used = keyspace_used(ks)};
	d->least_waste = d->waste;
	atomic_store_explicit(&ks->shared->defrag_runs, true, memory_order_relaxed);
}

/* What was deleted during the pass may have left holes behind it, so that repeats it too. Data
 * that was also added during the pass shows only as new waste. */
static void
end_pass(struct defrag *d, struct keyspace *ks, bool memory_is_short)
{
	open_area(d, ks);
	size_t waste = defrag_waste(ks), used = keyspace_used(ks), much = d->waste / REPEAT_SHARE;
	bool has_new_waste = is_due(d, ks, false);
	if (has_new_waste || waste + much < d->waste ||
	    (used + much < d->used && waste > SHORT_DUE_MIN)) {
		begin_pass(d, ks, memory_is_short && close_area(ks));
		return;
	}
	*d = (struct defrag){.least_waste = d->least_waste, .met_snapshot = d->met_snapshot};
	atomic_store_explicit(&ks->shared->defrag_runs, false, memory_order_relaxed);
}

static void
meet_busy_slot(struct defrag *d)
{
	if (d->refusals < REFUSALS_MAX) {
		d->refusals++;
		return;
	}
	d->slot++;
	d->bucket = d->entry = 0;
	d->rank = 0;
}

static struct defrag_counters
go_on(struct defrag *d, struct keyspace *ks, bool memory_is_short, unsigned steps)
{
	uint32_t held = ks->held_count;
	d->step = (struct defrag_counters){0};
	d->met_snapshot |= ks->guard != NULL;
	ks->counters.work += steps;
	note_waste(d, ks);
	if (database_of(ks, d->db) == NULL) { /* it was flushed during the pass */
		d->slot = SLOT_COUNT;
		d->bucket = d->entry = 0;
	}
	while (steps > 0 && d->slot < SLOT_COUNT) {
		if (!keyspace_lock(ks, d->slot, LOCK_SPINS)) {
			meet_busy_slot(d);
			break;
		}
		d->refusals = d->refusals < REFUSALS_MAX ? 0 : REFUSALS_MAX;
		move_in_slot(d, ks, &steps);
		keyspace_unlock(ks, held);
	}
	struct defrag_counters step = d->step;
	if (d->slot < SLOT_COUNT || ks->shared->copy.from != NULL)
		return step;
	d->slot = 0;
	d->db = keyspace_next_database(ks, d->db);
	if (d->db == DATABASE_NONE)
		end_pass(d, ks, memory_is_short);
	return step;
}

struct defrag_counters
defrag_step(struct keyspace *ks, bool memory_is_short, unsigned steps)
{
	struct defrag *d = &ks->shared->defrag;
	struct defrag_counters step = {0};
	uint32_t held = ks->held_count;
	bool moves = ks->allocator->move != NULL;
	if ((!moves && !defrag_is_running(ks)) || !keyspace_lock(ks, LOCK_DEFRAG, 0))
		return step;
	if (moves && !d->running && is_due(d, ks, memory_is_short))
		begin_pass(d, ks, memory_is_short && close_area(ks));
	if (ks->shared->copy.from != NULL)
		string_copy_step(ks, steps);
	else if (d->running)
		step = go_on(d, ks, memory_is_short, steps);
	keyspace_unlock(ks, held);
	return step;
}

bool
defrag_is_running(const struct keyspace *ks)
{
	return atomic_load_explicit(&ks->shared->defrag_runs, memory_order_relaxed) ||
	       defrag_is_copying(ks);
}

bool
defrag_is_copying(const struct keyspace *ks)
{
	return atomic_load_explicit(&ks->shared->copy_runs, memory_order_relaxed);
}

bool
defrag_is_due(struct keyspace *ks)
{
	struct defrag *d = &ks->shared->defrag;
	uint32_t held = ks->held_count;
	if (ks->allocator->move == NULL || !keyspace_lock(ks, LOCK_DEFRAG, 0))
		return false;
	bool due = !d->running && is_due(d, ks, false);
	keyspace_unlock(ks, held);
	return due;
}

bool
defrag_begin(struct keyspace *ks)
{
	struct defrag *d = &ks->shared->defrag;
	uint32_t held = ks->held_count;
	if (ks->allocator->move == NULL || !keyspace_lock(ks, LOCK_DEFRAG, 0))
		return false;
	bool begins = !d->running;
	if (begins)
		begin_pass(d, ks, close_area(ks));
	keyspace_unlock(ks, held);
	return begins;
}
