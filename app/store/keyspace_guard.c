/* app/store/keyspace_guard.c - entries go to a snapshot piece by piece, or
 * before they change (keyspace.h K5).
 *
 *     slots    0   1       2                     a slot has a power of two of pieces; a key's is
 *                                                told by the low bits of its hash
 *     pieces   0   1 2     3 4 5 6 ...
 *     guarded  1   1 0     0 1 1 0               a bit each
 *
 * A piece is the buckets whose numbers agree in those bits. Both halves of a split bucket stay in
 * their piece, so tables may grow meanwhile. A table that becomes empty loses its guards. Rejected:
 * a bit for each slot, since all keys of one hash tag, a million perhaps, would be one piece.
 */
#include "app/store/keyspace_internal.h"
#include "proto/base/assert.h"

/* A piece has 2 to 4 buckets when it is guarded, unless its slot has fewer: 10 to 20 keys. It is
 * that small because the first write to a piece must take all of it, and a turn may have dozens of
 * such writes. */
#define PIECE_LEVEL 1u

struct guard {
	const struct table *tables;     /* the keyspace's, or what it was when it was flushed */
	uint32_t first[SLOT_COUNT + 1]; /* the first piece of each slot */
	uint32_t left;                  /* pieces that are still guarded */
	uint32_t next, next_slot;       /* keyspace_take_next() */
	uint64_t guarded[];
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
	return sizeof(struct guard) + (pieces + 63) / 64 * sizeof(uint64_t);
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
	/* Bits behind the last piece are never looked at. */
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

/* Clears the piece's guard. Returns false if it had none. */
static bool
end_piece(struct guard *g, uint32_t piece)
{
	uint64_t bit = UINT64_C(1) << piece % 64;
	if ((g->guarded[piece / 64] & bit) == 0)
		return false;
	g->guarded[piece / 64] &= ~bit;
	g->left--;
	return true;
}

/* Gives the entries of a piece to watch->take. Its guard has ended before, so that the callback may
 * keep them. */
static void
take_piece(struct keyspace *ks, uint32_t slot, uint32_t piece)
{
	const struct guard *g = ks->guard;
	const struct table *t = &g->tables[slot];
	uint32_t pieces = g->first[slot + 1] - g->first[slot];
	for (uint32_t i = piece - g->first[slot]; i < used_buckets(t); i += pieces)
		for (const struct bucket *b = bucket_at(t, i); b != NULL; b = next_in_chain(b))
			for (unsigned k = 0; k < entries_in(b); k++)
				ks->watch->take(ks->watch->owner, b->at[k]);
}

void
guard_end_piece(struct keyspace *ks, uint16_t slot, uint64_t hash)
{
	struct guard *g = ks->guard;
	uint32_t pieces = g->first[slot + 1] - g->first[slot];
	uint32_t piece = g->first[slot] + ((uint32_t)hash & (pieces - 1));
	if (g->tables == ks->tables && pieces > 0 && end_piece(g, piece))
		take_piece(ks, slot, piece);
}

void
guard_end_slot(struct keyspace *ks, uint16_t slot)
{
	struct guard *g = ks->guard;
	if (g->tables != ks->tables)
		return;
	for (uint32_t piece = g->first[slot]; piece < g->first[slot + 1]; piece++)
		if (end_piece(g, piece))
			take_piece(ks, slot, piece);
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
		if (end_piece(g, piece)) {
			take_piece(ks, g->next_slot, piece);
			return true;
		}
	}
	keyspace_unguard(ks);
	return false;
}
