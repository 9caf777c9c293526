/* app/db/store/tree_compress.c - a compressed leaf keeps its header, so that trees count, share,
 * move and free it like any other. Its shape is wide, for which cursors read no lengths.
 *
 *     +--------+--------------------+----------------------------------------------+
 *     | header | whether it is wide | places and texts of the plain leaf, with LZF |
 *     +--------+--------------------+----------------------------------------------+
 *                                                                                  ^ low
 */
#include "app/db/store/tree_compress.h"

#include "app/db/store/tree_inner.h"
#include "proto/base/assert.h"
#include "proto/rdb/lzf.h"
#include "proto/rdb/lzf_pack.h"

#define PLAIN_MIN   (LEAF_MAX / 4) /* a smaller leaf stays plain, so that it can be joined */
#define SAVED_SHARE 8u             /* the least that is worth the time of decompressing */
#define LEAVES_NEAR 3u             /* an edit leaves at most so many plain on each side */
#define HEADER_SIZE (sizeof(struct tree_node) + 1)

static const struct shape wide = {.scattered = 1};

struct tree_node *
leaf_decompress(const struct tree_node *leaf, struct leaf_buffer *buffer)
{
	struct lzf z;
	struct shape shape = {.scattered = leaf->bytes[0] != 0};
	size_t size = leaf_packed_size_as(leaf, shape);
	struct tree_node *plain = leaf_init(buffer, shape, size);
	plain->form = LEAF_DECOMPRESSED;
	plain->had_numbers = leaf->had_numbers;
	plain->count = leaf->count;
	plain->live = leaf->live;
	plain->low = (uint16_t)(size - leaf->live);
	lzf_begin(&z, plain->bytes, size - sizeof(*plain));
	bool whole = lzf_feed(&z, leaf->bytes + 1, leaf->low - HEADER_SIZE) && lzf_ended(&z);
	ASSERT(whole);
	return plain;
}

/* Writes the compressed form of a leaf without blobs. Returns NULL if that saves too little. */
static const struct tree_node *
compress(const struct tree_node *leaf, struct leaf_buffer *out)
{
	struct leaf_buffer buffer;
	struct shape shape = leaf_least_shape(leaf);
	size_t size = leaf_packed_size_as(leaf, shape);
	if (size - size / SAVED_SHARE <= HEADER_SIZE)
		return NULL;
	struct tree_node *plain = leaf_init(&buffer, shape, size), *n = leaf_init(out, wide, 0);
	leaf_append(plain, leaf, 0, leaf->count);
	unsigned len = lzf_pack(plain->bytes, (unsigned)(size - sizeof(*plain)), n->bytes + 1,
				(unsigned)(size - size / SAVED_SHARE - HEADER_SIZE));
	n->form = LEAF_COMPRESSED;
	n->had_numbers = plain->had_numbers;
	n->count = plain->count;
	n->live = plain->live;
	n->size = n->low = (uint16_t)(HEADER_SIZE + len);
	n->bytes[0] = shape.scattered;
	return len > 0 ? n : NULL;
}

bool
tree_put_compressed(struct allocator *a, struct tree *t, struct tree_cursor *c,
		    const struct tree_node *leaf)
{
	struct tree_node *copy = a->alloc(a, leaf->size);
	if (copy == NULL)
		return false;
	memcpy(copy->bytes, leaf->bytes, leaf->size - sizeof(*leaf));
	leaf_init(copy, wide, leaf->size)->form = LEAF_COMPRESSED;
	copy->had_numbers = leaf->had_numbers;
	copy->count = leaf->count;
	copy->live = leaf->live;
	return tree_replace_leaf(a, t, c, copy);
}

bool
tree_decompress(struct allocator *a, struct tree *t, struct tree_cursor *c)
{
	struct leaf_buffer buffer;
	const struct tree_node *plain = c->at[0].node;
	if (plain->form == LEAF_COMPRESSED)
		plain = leaf_decompress(plain, &buffer);
	struct tree_node *leaf = leaf_create(a, plain->shape, plain->size);
	if (leaf == NULL)
		return false;
	leaf_append(leaf, plain, 0, plain->count);
	return tree_replace_leaf(a, t, c, leaf);
}

static void
compress_at(struct allocator *a, struct tree *t, struct tree_cursor *c)
{
	struct leaf_buffer buffer;
	const struct tree_node *leaf = c->at[0].node;
	if (leaf->form != LEAF_PLAIN || leaf->is_incompressible || leaf->size < PLAIN_MIN ||
	    leaf_has_blobs(leaf))
		return;
	const struct tree_node *compressed = compress(leaf, &buffer);
	if (compressed != NULL) {
		tree_put_compressed(a, t, c, compressed);
	} else if (tree_own(a, t, c)) {
		tree_fit_leaf(a, t, c);
		c->at[0].node->is_incompressible = true;
	}
}

/* The ranks of the leaves that are to be compressed. */
struct middle {
	uint64_t first, end;
};

/* Compresses the leaves from the one with this rank on or back, as far as they are in the middle:
 * those that so many items fill, and LEAVES_NEAR more. */
static void
compress_from(struct allocator *a, struct tree *t, struct middle middle, uint64_t rank,
	      bool backwards, uint64_t items)
{
	for (unsigned more = LEAVES_NEAR; more > 0 && rank >= middle.first && rank < middle.end;) {
		struct tree_cursor c;
		tree_seek(t, rank, &c);
		compress_at(a, t, &c);
		unsigned count = c.at[0].node->count;
		rank = rank - c.at[0].index + (backwards ? UINT64_MAX : count);
		more -= items < count;
		items -= items < count ? items : count;
	}
}

/* Decompresses the leaf with this rank while *allowed lasts, and returns its number of items. */
static unsigned
pass_outer(struct allocator *a, struct tree *t, uint64_t rank, unsigned *allowed)
{
	struct tree_cursor c;
	tree_seek(t, rank, &c);
	ASSERT(c.levels > 0);
	if (c.at[0].node->form == LEAF_COMPRESSED && *allowed > 0) {
		--*allowed;
		tree_decompress(a, t, &c);
	}
	return c.at[0].node->count;
}

void
tree_compress(struct allocator *a, struct tree *t, uint32_t depth, uint64_t rank, uint64_t pushed)
{
	struct middle middle = {0, t->count};
	unsigned allowed = 2 * LEAVES_NEAR;
	if (depth == 0 || depth >= t->count)
		return;
	enum overdraw before = allocator_allow(a, OVERDRAW_NONE);
	for (uint32_t i = 0; i < depth && middle.first < middle.end; i++) {
		middle.first += pass_outer(a, t, middle.first, &allowed);
		if (middle.first < middle.end)
			middle.end -= pass_outer(a, t, middle.end - 1, &allowed);
	}
	compress_from(a, t, middle, middle.first, false, pushed);
	compress_from(a, t, middle, middle.end - 1, true, pushed);
	compress_from(a, t, middle, rank, false, 0);
	compress_from(a, t, middle, rank, true, 0);
	allocator_allow(a, before);
}
