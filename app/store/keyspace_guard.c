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

struct guard {
	const struct table *tables;     /* the keyspace's, or what it was when it was flushed */
	uint32_t first[SLOT_COUNT + 1]; /* the first piece of each slot */
	uint32_t left;                  /* pieces that are still guarded */
	uint32_t next, next_slot;       /* keyspace_take_next() */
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
	uint32_t pieces = 0;
	keyspace_unguard(ks);
	for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
		pieces += pieces_of(&ks->tables[slot]);
	struct guard *g = ks->allocator->alloc(ks->allocator, guard_size(pieces));
	if (g == NULL)
		return false;
	memset(g->guarded, 0xff, guard_size(pieces) - sizeof(*g));
	g->tables = ks->tables;
	g->next = g->next_slot = g->first[0] = 0;
	g->left = pieces;
	for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
		g->first[slot + 1] = g->first[slot] + pieces_of(&ks->tables[slot]);
	ks->guard = g;
	return true;
}

void
keyspace_unguard(struct keyspace *ks)
{
	if (ks->guard != NULL)
		ks->allocator->release(ks->allocator, ks->guard,
				       guard_size(ks->guard->first[SLOT_COUNT]));
	ks->guard = NULL;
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
	classes &= g->guarded[piece];
	if (classes == 0)
		return false;
	g->guarded[piece] &= ~classes;
	g->left -= g->guarded[piece] == 0;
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
guard_move(struct keyspace *ks, const struct table *tables)
{
	if (ks->guard != NULL && ks->guard->tables == ks->tables)
		ks->guard->tables = tables;
}

bool
guard_needs(const struct keyspace *ks, const struct table *tables)
{
	return ks->guard != NULL && ks->guard->tables == tables;
}

bool
keyspace_take_next(struct keyspace *ks)
{
	struct guard *g = ks->guard;
	if (g == NULL)
		return false;
	while (g->left > 0) {
		uint32_t piece = g->next++;
		while (piece >= g->first[g->next_slot + 1])
			g->next_slot++;
		if (take_classes(ks, g->next_slot, piece, ALL_CLASSES))
			return true;
	}
	keyspace_unguard(ks);
	return false;
}
