/* app/db/store/tree_inner.h - the layout of a tree's inner nodes, for tree*.c and their test. The
 * bytes of such a node are an array of struct child. */
#pragma once
#include "app/db/store/tree.h"

struct child {
	struct tree_node *node;
	uint64_t key, prefix; /* of its first item */
	uint64_t items;
};

static inline struct child *
children(const struct tree_node *n)
{
	return (struct child *)(uintptr_t)n->bytes;
}

static inline unsigned
children_room(const struct tree_node *n)
{
	return (unsigned)((n->size - sizeof(*n)) / sizeof(struct child));
}

static inline uint64_t
first_key(const struct tree_node *n)
{
	if (n->level > 0)
		return children(n)[0].key;
	return n->count > 0 ? leaf_key(n, 0) : 0; /* an empty leaf will get an item */
}

/* Returns the first eight bytes of a name as a number. A greater one means a greater name. */
static inline uint64_t
name_prefix(struct span name)
{
	uint64_t prefix = 0;
	if (name.len >= sizeof(prefix))
		return load_be64(name.at);
	for (size_t i = 0; i < name.len; i++)
		prefix |= (uint64_t)name.at[i] << (56 - 8 * i);
	return prefix;
}

/* Scores and times are often equal. A search among those then seldom has to read other leaves. */
static inline bool
shape_has_prefixes(struct shape shape)
{
	return shape.key_size == sizeof(uint64_t) && shape.key_form == KEY_PLAIN;
}

static inline uint64_t
first_prefix(const struct tree_node *n)
{
	struct digits digits;
	if (n->level > 0)
		return children(n)[0].prefix;
	return shape_has_prefixes(n->shape) && n->count > 0
		       ? name_prefix(leaf_item(n, 0, 0, &digits).name)
		       : 0;
}

static inline size_t
inner_size(unsigned room)
{
	return sizeof(struct tree_node) + room * sizeof(struct child);
}
static_assert(sizeof(struct tree_node) + TREE_CHILDREN_MAX * sizeof(struct child) <= LEAF_MAX,
	      "no node may be larger than LEAF_MAX");

/* Estimates the index of a hash among count that are evenly spread from low to high. */
static inline unsigned
interpolate(uint32_t hash, uint32_t low, uint32_t high, unsigned count)
{
	float share = (float)(hash - low) / ((float)(high - low) + 1);
	unsigned index = (unsigned)(share * (float)count);
	return index < count ? index : count - 1;
}

static inline void
stand_at(struct tree_cursor *c, struct tree_node *leaf, unsigned index)
{
	c->at[0].node = leaf;
	c->at[0].index = index;
	c->skip = (unsigned)leaf_skip(leaf, index);
}

/* A place behind the last item of a leaf is also that of the next leaf's first item. Cursors use
 * only the latter. */
static inline void
leave_end(struct tree_cursor *c)
{
	if (!tree_at_end(c))
		return;
	stand_at(c, c->at[0].node, c->at[0].index - 1u);
	tree_next(c);
}

/* The first part of tree_prefetch_group(), which reads no leaves but writes them to nodes. zero is
 * the key of the hash 0. */
void tree_descend_group(const struct tree *t, uint64_t zero, struct tree_hint *hints,
			unsigned count, const struct tree_node **nodes);
/* Gives long texts a blob, and adds a reference to each blob of the item. Returns false if there is
 * no memory; the item then holds no reference. */
bool tree_ref_texts(struct allocator *a, struct shape shape, struct item *item);
void tree_drop_texts(struct allocator *a, const struct item *item);
/* Puts a leaf with the same items and no blobs in the place of the cursor's, and makes the path
 * unshared. Without memory it frees that leaf, and returns false. */
bool tree_replace_leaf(struct allocator *a, struct tree *t, struct tree_cursor *c,
		       struct tree_node *leaf);
/* Moves the leaf to a smaller allocation, if one has room for its items and memory is free. The
 * path must be unshared. */
void tree_fit_leaf(struct allocator *a, struct tree *t, struct tree_cursor *c);
/* These work as tree_replace_leaf(), with a copy of a compressed leaf, and with the plain form of
 * the cursor's. */
bool tree_put_compressed(struct allocator *a, struct tree *t, struct tree_cursor *c,
			 const struct tree_node *leaf);
bool tree_decompress(struct allocator *a, struct tree *t, struct tree_cursor *c);
/* Inserts a leaf that has items. rank must be the first of a leaf, or the end. Returns false if
 * there is no memory; the caller then still owns the leaf. */
bool tree_insert_leaf(struct allocator *a, struct tree *t, uint64_t rank, struct tree_node *leaf);
