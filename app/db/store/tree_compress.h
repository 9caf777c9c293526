/* app/db/store/tree_compress.h - compresses the leaves in the middle of a list
 * (list-compress-depth).
 *
 * - A reader calls tree_open() before it takes items from a leaf, and so changes nothing.
 * - An edit decompresses its leaf in tree_own(). The writer then calls tree_compress().
 * - A leaf stays plain if it has a blob, or if compression saves less than an eighth.
 */
#pragma once
#include "app/db/store/tree.h"

/* A greater depth counts as this one, because each write visits so many leaves at each end. */
constexpr uint32_t COMPRESS_DEPTH_MAX = 64;

/* Returns the plain form of a compressed leaf, which lies in the buffer. */
struct tree_node *leaf_decompress(const struct tree_node *leaf, struct leaf_buffer *buffer);

/* Makes the items of the cursor's leaf readable. If that is compressed, the cursor and its texts
 * then point into the buffer, until the cursor leaves the leaf. It must not be at the end. */
static inline void
tree_open(struct tree_cursor *c, struct leaf_buffer *buffer)
{
	if (__builtin_expect(c->at[0].node->form != LEAF_COMPRESSED, true))
		return;
	c->at[0].node = leaf_decompress(c->at[0].node, buffer);
	c->skip = (unsigned)leaf_skip(c->at[0].node, c->at[0].index);
}

/* Works as tree_item(), for any tree. */
static inline struct item
tree_open_item(struct tree_cursor *c, struct leaf_buffer *buffer)
{
	tree_open(c, buffer);
	return tree_item(c);
}

/* Makes depth leaves at each end of a list plain, and compresses those between them that an edit
 * can have left plain: near this rank, and as far from the ends as so many pushed items reach.
 * Depth 0 does nothing. It invalidates all cursors, and leaves undone what it has no memory for. */
void tree_compress(struct allocator *a, struct tree *t, uint32_t depth, uint64_t rank,
		   uint64_t pushed);
