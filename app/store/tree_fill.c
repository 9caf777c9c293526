/* app/store/tree_fill.c - items are collected in the filler's own leaf, which is copied to one of
 * the right size when it is full. */
#include "app/store/tree_fill.h"

#include "app/store/tree_inner.h"
#include "proto/base/assert.h"

static struct tree_node *
leaf_of(struct tree_filler *f)
{
	return (struct tree_node *)f->leaf;
}

static void
begin_leaf(struct tree_filler *f)
{
	*leaf_of(f) = (struct tree_node){.size = LEAF_MAX,
					 .shape = f->tree->shape,
					 .low = LEAF_MAX,
					 .place_size = (uint8_t)leaf_place_size(f->tree->shape)};
}

void
tree_fill_begin(struct tree_filler *f, struct allocator *a, struct tree *t, uint64_t rank)
{
	f->allocator = a;
	f->tree = t;
	f->rank = rank;
	begin_leaf(f);
}

bool
tree_fill_end(struct tree_filler *f)
{
	struct allocator *a = f->allocator;
	const struct tree_node *full = leaf_of(f);
	if (full->count == 0)
		return true;
	struct tree_node *leaf = leaf_create(a, full->shape, leaf_packed_size(full));
	if (leaf != NULL) {
		leaf_append(leaf, full, 0, full->count);
		if (tree_insert_leaf(a, f->tree, f->rank, leaf)) {
			f->rank += full->count;
			return true;
		}
		a->release(a, leaf, leaf->size);
	}
	leaf_release_blobs(a, full);
	return false;
}

static bool
push_in_next_leaf(struct tree_filler *f, const struct item *item)
{
	if (!tree_fill_end(f)) {
		tree_drop_texts(f->allocator, item);
		return false;
	}
	begin_leaf(f);
	bool fits = leaf_push(leaf_of(f), item);
	ASSERT(fits);
	return true;
}

bool
tree_fill(struct tree_filler *f, const struct item *item)
{
	struct item placed;
	if (item->name_blob != NULL || item->value_blob != NULL ||
	    item->name.len > ITEM_INLINE_MAX || item->value.len > ITEM_INLINE_MAX) {
		placed = *item;
		item = &placed;
		if (!tree_ref_texts(f->allocator, f->tree->shape, &placed)) {
			leaf_release_blobs(f->allocator, leaf_of(f));
			return false;
		}
	}
	return leaf_push(leaf_of(f), item) || push_in_next_leaf(f, item);
}
