/* app/store/keyspace_guard.c - entries go to a snapshot piece by piece, or
 * before they change (keyspace.h K5).
 *
 *     slots    0   1       2                     a slot has a power of two of pieces; a key's is
 *                                                told by the low bits of its hash
 *     pieces   0   1 2     3 4 5 6 ...
 *     guarded  w   w w     w w w w               a word each, with a bit for each of 32 classes
 *
 * A piece is the buckets whose numbers agree in those bits. Both halves of a split bucket stay in
 * their piece, so tables may grow meanwhile. A table that becomes empty loses its guards. Rejected:
 * a bit for each slot, since all keys of one hash tag, a million perhaps, would be one piece.
 *
 * A key's class is told by its tag. A write takes only the keys of its class in its piece, which
 * are 1.5 on average, so the snapshot's memory is in proportion to what has changed.
 */
#include "app/store/keyspace_internal.h"
#include "proto/base/assert.h"

/* A piece has 2 to 4 buckets when it is guarded, unless its slot has fewer: 10 to 20 keys. */
#define PIECE_LEVEL 1u
#define ALL_CLASSES UINT32_MAX

/* All views share it. View n walks the slots n, n + view_count, and so on. */
struct guard {
	const struct table *tables;     /* the keyspace's, or those of flushed */
	struct flushed_tables *flushed; /* NULL: there has been no flush since the cut */
	_Atomic unsigned views;         /* that still refer to it */
	_Atomic unsigned walkers;       /* views that have not reached the end of their slots */
	uint32_t first[SLOT_COUNT + 1]; /* the first piece of each slot */
	uint32_t guarded[];
};

static uint32_t
pieces_of(const struct table *t)
{
	if (t->count == 0)
		return 0;
	return t->level > PIECE_LEVEL ? 1u << (t->level - PIECE_LEVEL) : 1;
}

static size_t
guard_size(uint32_t pieces)
{
	return sizeof(struct guard) + pieces * sizeof(uint32_t);
}

bool
keyspace_guard(struct keyspace *ks)
{
	struct shared_keys *shared = ks->shared;
	uint32_t pieces = 0;
	for (unsigned i = 0; i < shared->view_count; i++)
		keyspace_unguard(shared->views[i]);
	for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
		pieces += pieces_of(table_of(ks, slot));
	struct guard *g = ks->allocator->alloc(ks->allocator, guard_size(pieces));
	if (g == NULL)
		return false;
	memset(g->guarded, 0xff, guard_size(pieces) - sizeof(*g));
	g->tables = ks->tables;
	g->flushed = NULL;
	atomic_init(&g->views, shared->view_count);
	atomic_init(&g->walkers, shared->view_count);
	g->first[0] = 0;
	for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
		g->first[slot + 1] = g->first[slot] + pieces_of(&ks->tables[slot]);
	for (unsigned i = 0; i < shared->view_count; i++) {
		shared->views[i]->guard = g;
		shared->views[i]->guard_slot = i;
		shared->views[i]->guard_piece = 0;
	}
	return true;
}

void
keyspace_unguard(struct keyspace *ks)
{
	struct guard *g = ks->guard;
	if (g == NULL)
		return;
	ks->guard = NULL;
	if (ks->guard_slot < SLOT_COUNT)
		atomic_fetch_sub(&g->walkers, 1);
	if (atomic_fetch_sub(&g->views, 1) > 1)
		return;
	if (g->flushed != NULL)
		atomic_store_explicit(&g->flushed->guarded, false, memory_order_release);
	ks->allocator->release(ks->allocator, g, guard_size(g->first[SLOT_COUNT]));
}

static uint32_t
class_of(uint8_t tag)
{
	return UINT32_C(1) << tag % 32;
}

/* Gives a piece's entries of these classes to watch->take, as far as they are guarded. Their guards
 * end first, so that the callback may keep them. Returns false if none was guarded. */
static bool
take_classes(struct keyspace *ks, uint32_t slot, uint32_t piece, uint32_t classes)
{
	struct guard *g = ks->guard;
	const struct table *t = &g->tables[slot];
	uint32_t pieces = g->first[slot + 1] - g->first[slot];
	DASSERT(holds(ks, slot));
	classes &= g->guarded[piece];
	if (classes == 0)
		return false;
	g->guarded[piece] &= ~classes;
	for (uint32_t i = piece - g->first[slot]; i < used_buckets(t); i += pieces)
		for (const struct bucket *b = bucket_at(t, i); b != NULL; b = next_in_chain(b))
			for (unsigned k = 0; k < entries_in(b); k++)
				if (class_of(b->tags[k]) & classes)
					ks->watch->take(ks->watch->owner, b->at[k]);
	return true;
}

void
guard_end_key(struct keyspace *ks, uint16_t slot, uint64_t hash)
{
	struct guard *g = ks->guard;
	uint32_t pieces = g->first[slot + 1] - g->first[slot];
	uint32_t piece = g->first[slot] + ((uint32_t)hash & (pieces - 1));
	if (g->tables == ks->tables && pieces > 0)
		take_classes(ks, slot, piece, class_of(tag_of(hash)));
}

void
guard_end_slot(struct keyspace *ks, uint16_t slot)
{
	struct guard *g = ks->guard;
	if (g->tables != ks->tables)
		return;
	for (uint32_t piece = g->first[slot]; piece < g->first[slot + 1]; piece++)
		take_classes(ks, slot, piece, ALL_CLASSES);
}

void
guard_move(struct keyspace *ks, struct flushed_tables *to)
{
	struct guard *g = ks->guard;
	if (g == NULL || g->flushed != NULL)
		return;
	g->tables = to->tables;
	g->flushed = to;
	atomic_store_explicit(&to->guarded, true, memory_order_relaxed);
}

enum step_result
keyspace_take_next(struct keyspace *ks)
{
	struct guard *g = ks->guard;
	if (g == NULL || ks->guard_slot >= SLOT_COUNT)
		return STEP_DONE;
	for (; ks->guard_slot < SLOT_COUNT; ks->guard_slot += ks->shared->view_count) {
		uint32_t slot = ks->guard_slot, held = ks->held_count;
		uint32_t pieces = g->first[slot + 1] - g->first[slot];
		if (ks->guard_piece < pieces && !keyspace_lock(ks, slot, LOCK_SPINS))
			return STEP_BUSY;
		while (ks->guard_piece < pieces)
			if (take_classes(ks, slot, g->first[slot] + ks->guard_piece++, ALL_CLASSES))
				return STEP_MORE;
		keyspace_unlock(ks, held);
		ks->guard_piece = 0;
	}
	atomic_fetch_sub(&g->walkers, 1);
	return STEP_DONE;
}

bool
keyspace_is_taken(const struct keyspace *ks)
{
	return ks->guard == NULL || atomic_load(&ks->guard->walkers) == 0;
}
