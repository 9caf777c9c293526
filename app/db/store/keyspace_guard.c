/* app/db/store/keyspace_guard.c - entries go to a snapshot piece by piece, or
 * before they change (keyspace.h "Copy-on-write snapshot").
 *
 *     slots    0   1       2                     a slot has a power of two of pieces; a key's is
 *                                                told by the low bits of its hash
 *     pieces   0   1 2     3 4 5 6 ...
 *     guarded  w   w w     w w w w               a word each, with a bit for each of 32 classes
 *
 * A piece is the buckets whose numbers agree in those bits. Both halves of a split bucket stay in
 * their piece, so tables may grow meanwhile. In a table that has shrunk, pieces share buckets.
 * Rejected: a bit for each slot, since a million keys under one hash tag would be one piece.
 *
 * A key's class is told by its tag. A write takes only the keys of its class in its piece, which
 * are 1.5 on average, so the snapshot's memory is in proportion to what has changed.
 */
#include "app/db/store/keyspace_internal.h"
#include "proto/base/assert.h"
#include "proto/bus/msg.h"

/* A piece has 2 to 4 buckets when it is guarded, unless its slot has fewer: 10 to 20 keys. */
#define PIECE_LEVEL 1u
#define SKIPS_MAX   256u /* pieces that writers have taken already, in one step */
#define EMPTY_RUN   64u  /* so many of a view's slots without pieces are skipped together */
#define ALL_CLASSES UINT32_MAX
#define BLOCK_SLOTS 256u

struct slot_block {
	uint32_t first;   /* piece */
	uint32_t *firsts; /* of each slot, behind guarded[]; NULL: the block has no keys */
};

/* The guards of the keys that one database had at the cut. They follow those keys through a swap
 * or a flush. */
struct database_guard {
	struct database_guard *next;
	uint32_t db_at_cut, db_now;
	const struct table *tables;     /* those of db_now, or of flushed */
	struct flushed_tables *flushed; /* NULL: there has been no flush since the cut */
	size_t size;
	struct slot_block blocks[SLOT_COUNT / BLOCK_SLOTS + 1];
	uint32_t guarded[];
};

/* All views share it. In each database, view n walks the slots n, n + view_count, and so on. */
struct guard {
	struct database_guard *databases; /* in ascending order */
	_Atomic unsigned views;           /* that still refer to it */
	_Atomic unsigned walkers;         /* views that have not reached the end of their slots */
};

static uint32_t
pieces_of(const struct database *d, uint32_t slot, const struct slot_bitmap *slots)
{
	const struct table *t = &d->tables[slot];
	if (t->count == 0 || (slots != NULL && !slot_bitmap_has(slots, slot)))
		return 0;
	return t->level > PIECE_LEVEL ? 1u << (t->level - PIECE_LEVEL) : 1;
}

static uint32_t
first_piece(const struct database_guard *g, uint32_t slot)
{
	const struct slot_block *block = &g->blocks[slot / BLOCK_SLOTS];
	return block->firsts != NULL ? block->firsts[slot % BLOCK_SLOTS] : block->first;
}

/* Returns the first slot from this one on that may have keys. The tally omits hidden slots. */
static uint32_t
next_used(const struct database *d, uint32_t slot)
{
	return slot_tally_hidden(&d->all) > 0 ? slot : slot_tally_next(&d->all, slot);
}

static void
number_pieces(struct database_guard *g, const struct database *d, const struct slot_bitmap *slots,
	      uint32_t pieces)
{
	uint32_t *next = g->guarded + pieces, first = 0, used = next_used(d, 0);
	for (uint32_t slot = 0; slot <= SLOT_COUNT; slot += BLOCK_SLOTS) {
		bool has_keys = used < SLOT_COUNT && used < slot + BLOCK_SLOTS;
		g->blocks[slot / BLOCK_SLOTS] = (struct slot_block){first, has_keys ? next : NULL};
		if (!has_keys)
			continue;
		for (uint32_t i = 0; i < BLOCK_SLOTS; i++) {
			*next++ = first;
			first += pieces_of(d, slot + i, slots);
		}
		used = next_used(d, slot + BLOCK_SLOTS);
	}
	ASSERT(first == pieces);
}

/* Returns NULL if there is no memory. */
static struct database_guard *
guard_database(struct keyspace *ks, uint32_t db, const struct slot_bitmap *slots)
{
	struct database *d = database_of(ks, db);
	uint32_t pieces = 0, blocks = 0, last = UINT32_MAX;
	for (uint32_t slot = next_used(d, 0); slot < SLOT_COUNT; slot = next_used(d, slot + 1)) {
		pieces += pieces_of(d, slot, slots);
		blocks += slot / BLOCK_SLOTS != last;
		last = slot / BLOCK_SLOTS;
	}
	size_t size = sizeof(struct database_guard) +
		      (pieces + (size_t)blocks * BLOCK_SLOTS) * sizeof(uint32_t);
	struct database_guard *g = ks->allocator->alloc(ks->allocator, size);
	if (g == NULL)
		return NULL;
	g->next = NULL;
	g->size = size;
	g->db_at_cut = g->db_now = db;
	g->tables = d->tables;
	g->flushed = NULL;
	number_pieces(g, d, slots, pieces);
	memset(g->guarded, 0xff, pieces * sizeof(g->guarded[0]));
	d->guard = g;
	return g;
}

static size_t
guard_memory(const struct keyspace *ks, const struct database_guard *g)
{
	return ks->allocator->usable(ks->allocator, g->size);
}

static void
free_guard(struct keyspace *ks, struct guard *guard)
{
	for (struct database_guard *g = guard->databases, *next; g != NULL; g = next) {
		next = g->next;
		if (g->flushed != NULL)
			atomic_store_explicit(&g->flushed->guarded, false, memory_order_release);
		else
			database_of(ks, g->db_now)->guard = NULL;
		allocator_count_kept(ks->allocator, -guard_memory(ks, g));
		ks->allocator->release(ks->allocator, g, g->size);
	}
	allocator_count_kept(ks->allocator, -ks->allocator->usable(ks->allocator, sizeof(*guard)));
	ks->allocator->release(ks->allocator, guard, sizeof(*guard));
}

/* Returns NULL if there is no memory. */
static struct guard *
create_guard(struct keyspace *ks, const struct slot_bitmap *slots)
{
	struct guard *guard = ks->allocator->alloc(ks->allocator, sizeof(*guard));
	if (guard == NULL)
		return NULL;
	allocator_count_kept(ks->allocator, ks->allocator->usable(ks->allocator, sizeof(*guard)));
	atomic_init(&guard->views, ks->shared->view_count);
	atomic_init(&guard->walkers, ks->shared->view_count);
	struct database_guard **end = &guard->databases;
	DATABASE_FOREACH (db, ks) {
		if (db != 0 && keyspace_count_of(ks, db) == 0)
			continue;
		*end = guard_database(ks, db, slots);
		if (*end == NULL) {
			free_guard(ks, guard);
			return NULL;
		}
		allocator_count_kept(ks->allocator, guard_memory(ks, *end));
		end = &(*end)->next;
	}
	return guard;
}

/* Collections that were deleted later are freed first, so those of old snapshots could stay. */
static void
limit_unfreed_snapshots(struct keyspace *ks)
{
	struct shared_keys *shared = ks->shared;
	unsigned steps = shared->unfreed_snapshots < REFERENCES_SNAPSHOTS_MAX ? 0 : UINT32_MAX;
	bool is_freed = true;
	for (unsigned i = 0; i < shared->view_count; i++)
		is_freed &= lazyfree_step(&shared->views[i]->lazyfree, ks->allocator, steps);
	shared->unfreed_snapshots = is_freed ? 1 : shared->unfreed_snapshots + 1;
}

bool
keyspace_guard(struct keyspace *ks, const struct slot_bitmap *slots)
{
	struct shared_keys *shared = ks->shared;
	DASSERT(!ks->needs_locks);
	limit_unfreed_snapshots(ks);
	for (unsigned i = 0; i < shared->view_count; i++) {
		keyspace_unguard(shared->views[i]);
		keyspace_publish(shared->views[i]);
	}
	struct guard *guard = create_guard(ks, slots);
	for (unsigned i = 0; guard != NULL && i < shared->view_count; i++) {
		shared->views[i]->guard = guard;
		shared->views[i]->guard_of = guard->databases;
		shared->views[i]->guard_slot = i;
		shared->views[i]->guard_piece = shared->views[i]->guard_prefetched = 0;
	}
	return guard != NULL;
}

void
keyspace_unguard(struct keyspace *ks)
{
	struct guard *guard = ks->guard;
	if (guard == NULL)
		return;
	if (ks->guard_of != NULL)
		atomic_fetch_sub(&guard->walkers, 1);
	ks->guard = NULL;
	ks->guard_of = NULL;
	if (atomic_fetch_sub(&guard->views, 1) == 1)
		free_guard(ks, guard);
}

static uint32_t
class_of(uint8_t tag)
{
	return UINT32_C(1) << tag % 32;
}

/* Takes the entries of these classes whose hash is number in the bits of mask. */
static void
take_in_chain(struct keyspace *ks, const struct database_guard *g, const struct bucket *b,
	      uint32_t classes, uint32_t mask, uint32_t number)
{
	for (; b != NULL; b = next_in_chain(b), ks->counters.work++)
		for (unsigned k = 0; k < entries_in(b); k++)
			if ((class_of(b->tags[k]) & classes) &&
			    (mask == 0 || (hash_of(ks, entry_at(b, k)) & mask) == number))
				ks->watch->take(ks->watch->owner, g->db_at_cut, entry_at(b, k));
}

/* Gives a piece's entries of these classes to watch->take, as far as they are guarded. Their guards
 * end first, so that the callback may keep them. Returns false if none was guarded. */
static bool
take_classes(struct keyspace *ks, struct database_guard *g, uint32_t slot, uint32_t piece,
	     uint32_t classes)
{
	const struct table *t = &g->tables[slot];
	uint32_t pieces = first_piece(g, slot + 1) - first_piece(g, slot);
	DASSERT(holds(ks, slot));
	classes &= g->guarded[piece];
	if (classes == 0)
		return false;
	g->guarded[piece] &= ~classes;
	uint32_t number = piece - first_piece(g, slot);
	if (used_buckets(t) >= pieces)
		for (uint32_t i = number; i < used_buckets(t); i += pieces)
			take_in_chain(ks, g, bucket_at(t, i), classes, 0, 0);
	else if (t->count > 0)
		take_in_chain(ks, g, bucket_at(t, bucket_index(t, number)), classes, pieces - 1,
			      number);
	return true;
}

void
guard_end_key(struct keyspace *ks, uint16_t slot, uint64_t hash)
{
	struct database_guard *g = ks->database->guard;
	uint32_t pieces = g != NULL ? first_piece(g, slot + 1) - first_piece(g, slot) : 0;
	if (pieces > 0)
		take_classes(ks, g, slot, first_piece(g, slot) + ((uint32_t)hash & (pieces - 1)),
			     class_of(tag_of(hash)));
}

void
guard_end_slot(struct keyspace *ks, uint16_t slot)
{
	struct database_guard *g = ks->database->guard;
	if (g == NULL)
		return;
	for (uint32_t piece = first_piece(g, slot); piece < first_piece(g, slot + 1); piece++)
		take_classes(ks, g, slot, piece, ALL_CLASSES);
}

void
guard_move(struct keyspace *ks, struct flushed_tables *to)
{
	struct database_guard *g = ks->database->guard;
	if (g == NULL || ks->guard == NULL)
		return;
	ks->database->guard = NULL;
	g->tables = to->tables;
	g->flushed = to;
	atomic_store_explicit(&to->guarded, true, memory_order_relaxed);
}

void
guard_follow_swap(struct keyspace *ks, uint32_t db)
{
	struct database *d = database_of(ks, db);
	if (d->guard == NULL)
		return;
	d->guard->db_now = db;
	d->guard->tables = d->tables;
}

/* Returns the view's next slot after this one, or a later one if those between have no pieces. */
static uint32_t
slot_after(const struct keyspace *ks, const struct database_guard *g, uint32_t slot)
{
	uint32_t far = slot + EMPTY_RUN * ks->shared->view_count;
	return far < SLOT_COUNT && first_piece(g, far) == first_piece(g, slot + 1)
		       ? far
		       : slot + ks->shared->view_count;
}

static void
prefetch_next(struct keyspace *ks, const struct database_guard *g)
{
	struct piece next[PIECES_AHEAD];
	size_t count = 0;
	for (uint32_t slot = ks->guard_slot, number = ks->guard_piece;
	     slot < SLOT_COUNT && count < PIECES_AHEAD;
	     slot = slot_after(ks, g, slot), number = 0) {
		uint32_t pieces = first_piece(g, slot + 1) - first_piece(g, slot);
		for (; number < pieces && count < PIECES_AHEAD; number++)
			next[count++] = (struct piece){(uint16_t)slot, number, pieces};
		ks->guard_prefetched = first_piece(g, slot) + number;
	}
	pieces_prefetch(ks, next, count, EXPIRY_NEVER);
}

/* Returns false if writers have taken all of the piece already. */
static bool
take_piece(struct keyspace *ks, struct database_guard *g)
{
	uint32_t piece = first_piece(g, ks->guard_slot) + ks->guard_piece;
	if (piece >= ks->guard_prefetched && g->guarded[piece] != 0)
		prefetch_next(ks, g);
	ks->guard_piece++;
	return take_classes(ks, g, ks->guard_slot, piece, ALL_CLASSES);
}

static enum step_result
take_next_of(struct keyspace *ks, struct database_guard *g)
{
	keyspace_select(ks, g->db_now);
	for (; ks->guard_slot < SLOT_COUNT; ks->guard_slot = slot_after(ks, g, ks->guard_slot)) {
		uint32_t slot = ks->guard_slot, held = ks->held_count;
		uint32_t pieces = first_piece(g, slot + 1) - first_piece(g, slot);
		if (ks->guard_piece < pieces && !keyspace_lock(ks, slot, LOCK_SPINS))
			return STEP_BUSY;
		while (ks->guard_piece < pieces)
			if (take_piece(ks, g) || ks->guard_piece % SKIPS_MAX == 0)
				return STEP_MORE;
		keyspace_unlock(ks, held);
		ks->guard_piece = 0;
	}
	return STEP_DONE;
}

enum step_result
keyspace_take_next(struct keyspace *ks)
{
	while (ks->guard_of != NULL) {
		enum step_result result = take_next_of(ks, ks->guard_of);
		if (result != STEP_DONE)
			return result;
		ks->guard_of = ks->guard_of->next;
		ks->guard_slot = ks->index;
		ks->guard_prefetched = 0;
		if (ks->guard_of == NULL)
			atomic_fetch_sub(&ks->guard->walkers, 1);
	}
	return STEP_DONE;
}

bool
keyspace_is_taken(const struct keyspace *ks)
{
	return ks->guard == NULL || atomic_load(&ks->guard->walkers) == 0;
}
