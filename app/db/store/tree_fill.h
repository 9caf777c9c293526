/* app/db/store/tree_fill.h - adds items that are already in order to a tree, a whole leaf at a
 * time.
 *
 * The leaves are full, except for the last, which is no larger than its items need. After a call
 * has returned false there was no memory: the tree is valid and has some of the items, and the
 * filler must not be used any more.
 */
#pragma once
#include "app/db/store/tree.h"

struct tree_filler {
	struct allocator *allocator;
	struct tree *tree;
	uint64_t rank;  /* of the next leaf's first item */
	uint32_t depth; /* the caller may set it for tree_compress() */
	alignas(struct tree_node) uint8_t leaf[LEAF_WIDE_MAX];
};

/* The items go to this rank, which is 0 or the tree's count. */
void tree_fill_begin(struct tree_filler *f, struct allocator *a, struct tree *t, uint64_t rank);
/* Texts and blobs are treated as in tree_insert(). */
bool tree_fill(struct tree_filler *f, const struct item *item);
/* Adds count items to a tree without keys. Each is a name in texts, followed by its value if the
 * tree has values. */
bool tree_fill_texts(struct tree_filler *f, const struct span *texts, uint32_t count);
bool tree_fill_end(struct tree_filler *f);
/* Drops the items that are not in the tree yet. It may follow any call. */
void tree_fill_abandon(struct tree_filler *f);
