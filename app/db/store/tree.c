/* app/db/store/tree.c - an edit is a number of steps that change only the shape of the tree, and a
 * last step in place, which cannot fail.
 *
 *     insert:  own the path  ->  make room above  ->  split or grow the leaf  ->  write the item
 *     remove:  own the path  ->  take the item out  ->  join small neighbours (not where memory is
 *                                                       refused)
 *
 * Every step that changes the shape allocates its memory before it begins. It leaves a valid tree
 * of the same items and invalidates the cursor, so the place is found again by its rank. So nothing
 * has to be undone when memory runs out. Rejected: reserving nodes for the whole path first, which
 * takes as much code as the edits themselves.
 *
 * An item that is inserted before or after all others gets a new leaf if the outermost one is full.
 * So lists that grow at an end consist of full leaves.
 */
#include "app/db/store/tree.h"

#include <string.h>

#include "app/db/store/tree_inner.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"

#define BLOBS_PER_STEP  8u /* freeing so many takes about as long as freeing a node */
#define CHILDREN_FIRST  4u
#define FITTED_LEAVES   8u /* in a larger tree, the unused room of its outer leaves is little */
#define SPARE_PER_CHUNK (LEAF_MAX / 16)
/* A node that is less than a quarter full is joined with a neighbour, if that leaves a quarter of
 * the result free. */
#define SMALL_CHILDREN  (TREE_CHILDREN_MAX / 4)
#define JOINED_CHILDREN (TREE_CHILDREN_MAX / 4 * 3)

static struct tree_node *
inner_create(struct allocator *a, struct shape shape, unsigned level, unsigned room)
{
	struct tree_node *n = a->alloc(a, inner_size(room));
	ASSERT(level < TREE_LEVELS_MAX);
	if (n != NULL)
		*n = (struct tree_node){.references = 1,
					.size = (uint16_t)inner_size(room),
					.level = (uint8_t)level,
					.shape = shape};
	return n;
}

static uint64_t
items_of(const struct tree_node *n)
{
	if (n->level == 0)
		return n->count;
	uint64_t items = 0;
	for (unsigned i = 0; i < n->count; i++)
		items += children(n)[i].items;
	return items;
}

static struct child
child_of(struct tree_node *n)
{
	return (struct child){
		.node = n, .key = first_key(n), .prefix = first_prefix(n), .items = items_of(n)};
}

static inline void
free_node(struct allocator *a, struct tree_node *n)
{
	if (n->form != LEAF_IN_VIEW)
		a->release(a, n, n->size);
}

/* ---- owning ---- */

/* Adds a reference to everything that this node refers to, because another node has a copy of its
 * content. */
static void
ref_content(const struct tree_node *n)
{
	if (n->level == 0)
		leaf_ref_blobs(n);
	for (unsigned i = 0; n->level > 0 && i < n->count; i++) {
		struct tree_node *child = children(n)[i].node;
		ASSERT(child != NULL);
		references_add(&child->references);
	}
}

/* Turns a live reference to the node into a kept one. If it is the last live one, the content goes
 * first. Returns false if the steps did not last; the reference is then still live. */
static bool
hand_over(struct allocator *a, struct tree_node *n, unsigned *steps)
{
	if (*steps == 0)
		return false;
	if (!references_replace(&n->references, REFERENCE_KEPT)) {
		for (; n->level > 0 && n->handed < n->count; n->handed++)
			if (!hand_over(a, children(n)[n->handed].node, steps))
				return false;
		if (n->level == 0)
			steps_spend(steps, leaf_visit_blobs(a, n, blob_hand_over) / BLOBS_PER_STEP);
		references_hand_over(&n->references);
		allocator_count_kept(a, a->usable(a, n->size));
	}
	steps_spend(steps, 1);
	return true;
}

/* These two drop a reference to a node, and with the last one free it and release its content. They
 * return false if the steps did not last, and are then called again. */
static bool
release_kept(struct allocator *a, struct tree_node *n, unsigned *steps)
{
	if (*steps == 0)
		return false;
	if (!references_drop_kept(&n->references)) {
		for (; n->level > 0 && n->count > 0; n->count--)
			if (!release_kept(a, children(n)[n->count - 1].node, steps))
				return false;
		if (*steps == 0)
			return false;
		if (n->level == 0)
			steps_spend(steps,
				    leaf_visit_blobs(a, n, blob_release_kept) / BLOBS_PER_STEP);
		allocator_count_kept(a, -a->usable(a, n->size));
		a->release(a, n, n->size);
	}
	steps_spend(steps, 1);
	return true;
}

/* A hand-over that has begun is completed, even if the snapshot has let go meanwhile. Without any
 * live reference, an earlier call has completed it. */
static bool
release_live(struct allocator *a, struct tree_node *n, unsigned *steps)
{
	if (*steps == 0)
		return false;
	if (!references_drop(&n->references)) {
		if (references_are_shared(&n->references) || (n->level > 0 && n->handed > 0))
			return (references_live(&n->references) == 0 || hand_over(a, n, steps)) &&
			       release_kept(a, n, steps);
		for (; n->level > 0 && n->count > 0; n->count--)
			if (!release_live(a, children(n)[n->count - 1].node, steps))
				return false;
		if (*steps == 0)
			return false;
		if (n->level == 0)
			steps_spend(steps, leaf_release_blobs(a, n) / BLOBS_PER_STEP);
		free_node(a, n);
	}
	steps_spend(steps, 1);
	return true;
}

/* Releases a node whose content was copied. If others still refer to the node, it and the copy
 * share the content. */
static void
leave(struct allocator *a, struct tree_node *n)
{
	if (references_are_shared(&n->references)) {
		ref_content(n);
		release_live(a, n,
			     &(unsigned){UINT32_MAX}); /* it goes no deeper than that content */
	} else {
		free_node(a, n);
	}
}

/* Puts another node in the place of the one at this level, which loses a reference. */
static void
replace(struct allocator *a, struct tree *t, struct tree_cursor *c, unsigned level,
	struct tree_node *by)
{
	struct tree_node *old = c->at[level].node;
	if (level + 1 == c->levels)
		t->root = by;
	else
		children(c->at[level + 1].node)[c->at[level + 1].index].node = by;
	c->at[level].node = by;
	leave(a, old);
}

/* Gives the node at this level a different size. If it has other references it is copied. */
static bool
resize_inner(struct allocator *a, struct tree *t, struct tree_cursor *c, unsigned level,
	     unsigned room)
{
	const struct tree_node *old = c->at[level].node;
	struct tree_node *n = inner_create(a, old->shape, level, room);
	if (n == NULL)
		return false;
	n->count = old->count;
	memcpy(children(n), children(old), old->count * sizeof(struct child));
	replace(a, t, c, level, n);
	return true;
}

static bool
resize_leaf(struct allocator *a, struct tree *t, struct tree_cursor *c, struct shape shape,
	    size_t size)
{
	const struct tree_node *old = c->at[0].node;
	struct tree_node *n = leaf_create(a, shape, size);
	if (n == NULL)
		return false;
	leaf_append(n, old, 0, old->count);
	if (shape.scattered != old->shape.scattered)
		c->skip = (unsigned)leaf_skip(n, c->at[0].index);
	replace(a, t, c, 0, n);
	return true;
}

NOINLINE void
tree_fit_leaf(struct allocator *a, struct tree *t, struct tree_cursor *c)
{
	struct shape shape = leaf_least_shape(c->at[0].node);
	size_t size = leaf_packed_size_as(c->at[0].node, shape);
	if (a->usable(a, size) < c->at[0].node->size && !allocator_is_exhausted(a))
		resize_leaf(a, t, c, shape, size);
}

static inline bool
own_above(struct allocator *a, struct tree *t, struct tree_cursor *c)
{
	for (unsigned level = c->levels; level-- > 1;) {
		const struct tree_node *n = c->at[level].node;
		if (references_are_shared(&n->references) &&
		    !resize_inner(a, t, c, level, children_room(n)))
			return false;
	}
	return true;
}

bool
tree_own(struct allocator *a, struct tree *t, struct tree_cursor *c)
{
	if (c->levels == 0)
		return true;
	const struct tree_node *n = c->at[0].node;
	if (n->form == LEAF_COMPRESSED || n->form == LEAF_DECOMPRESSED)
		return tree_decompress(a, t, c);
	return own_above(a, t, c) &&
	       (!references_are_shared(&n->references) || resize_leaf(a, t, c, n->shape, n->size));
}

bool
tree_replace_leaf(struct allocator *a, struct tree *t, struct tree_cursor *c,
		  struct tree_node *leaf)
{
	if (!own_above(a, t, c)) {
		a->release(a, leaf, leaf->size);
		return false;
	}
	/* The cursor may have a reader's copy. */
	c->at[0].node = c->levels > 1 ? children(c->at[1].node)[c->at[1].index].node : t->root;
	replace(a, t, c, 0, leaf);
	stand_at(c, leaf, c->at[0].index);
	return true;
}

/* Updates the nodes above a leaf that has gained or lost so many items, from this index on. */
static void
count_above(const struct tree_cursor *c, unsigned index, int change)
{
	for (unsigned level = 1; level < c->levels; level++) {
		struct child *child = &children(c->at[level].node)[c->at[level].index];
		child->items += (uint64_t)change;
		if (index > 0)
			continue;
		child->key = first_key(c->at[level - 1].node);
		child->prefix = first_prefix(c->at[level - 1].node);
	}
}

/* ---- making room ---- */

static bool
raise_root(struct allocator *a, struct tree *t)
{
	if (t->root->level + 1u == TREE_LEVELS_MAX)
		return false;
	struct tree_node *root = inner_create(a, t->shape, t->root->level + 1u, CHILDREN_FIRST);
	if (root == NULL)
		return false;
	root->count = 1;
	children(root)[0] = child_of(t->root);
	t->root = root;
	return true;
}

static void
insert_child(struct tree_node *parent, unsigned index, struct tree_node *n)
{
	struct child *all = children(parent);
	ASSERT(parent->count < children_room(parent));
	memmove(&all[index + 1], &all[index], (parent->count - index) * sizeof(*all));
	all[index] = child_of(n);
	parent->count++;
}

static bool
split_inner(struct allocator *a, struct tree_cursor *c, unsigned level)
{
	struct tree_node *left = c->at[level].node, *parent = c->at[level + 1].node;
	struct tree_node *right = inner_create(a, left->shape, level, TREE_CHILDREN_MAX);
	bool at_end = c->at[level].index + 1u == left->count;
	unsigned keep = at_end ? left->count - 1u : left->count / 2u;
	unsigned index = c->at[level + 1].index;
	if (right == NULL)
		return false;
	right->count = (uint16_t)(left->count - keep);
	memcpy(children(right), &children(left)[keep], right->count * sizeof(struct child));
	left->count = (uint16_t)keep;
	children(parent)[index] = child_of(left);
	insert_child(parent, index + 1, right);
	return true;
}

/* Makes room for one more child in every node above the leaf that contains this rank. The path must
 * have no other references, and stays so. */
static bool
make_room_above(struct allocator *a, struct tree *t, uint64_t rank, struct tree_cursor *c)
{
	const struct tree_node *root = t->root;
	if ((root->level == 0 || root->count == TREE_CHILDREN_MAX) && !raise_root(a, t))
		return false;
	tree_seek(t, rank, c);
	for (unsigned level = c->levels - 1; level > 0; level--) {
		const struct tree_node *n = c->at[level].node;
		unsigned room = children_room(n);
		if (n->count < room)
			continue;
		if (room < TREE_CHILDREN_MAX) {
			room = room * 2 < TREE_CHILDREN_MAX ? room * 2 : TREE_CHILDREN_MAX;
			if (!resize_inner(a, t, c, level, room))
				return false;
			continue;
		}
		if (!split_inner(a, c, level))
			return false;
		tree_seek(t, rank, c);
	}
	return true;
}

/* Returns the shape that a leaf needs for one more item. */
static inline struct shape
shape_with(struct shape shape, const struct item *item)
{
	shape.scattered |= item_is_long(item);
	return shape;
}

/* Begins a new leaf for an item before or after all others. Its size grows with the
 * number of its siblings, so that it is seldom reallocated. */
static bool
begin_leaf(struct allocator *a, struct tree *t, struct tree_cursor *c, const struct item *item)
{
	struct tree_node *parent = c->at[1].node;
	struct shape shape = shape_with(t->shape, item);
	size_t size = sizeof(*parent) + leaf_item_size(shape, item);
	struct tree_node *n = leaf_create(a, shape, size + (size_t)parent->count * SPARE_PER_CHUNK);
	if (n == NULL)
		return false;
	if (shape_is_of_list(shape) && leaf_free(c->at[0].node) >= LEAF_MAX / 8)
		tree_fit_leaf(a, t, c);
	if (c->at[0].index > 0)
		c->at[1].index++;
	insert_child(parent, c->at[1].index, n);
	stand_at(c, n, 0);
	return true;
}

/* Returns a leaf with some items of another, which has just enough room for them and another size
 * bytes, as it may never grow. */
static struct tree_node *
part_of_leaf(struct allocator *a, const struct tree_node *leaf, unsigned from, unsigned to,
	     size_t size)
{
	size += sizeof(*leaf) + (size_t)(to - from) * leaf->place_size +
		leaf_texts_size(leaf, from, to);
	struct tree_node *n = leaf_create(a, leaf->shape, size);
	if (n != NULL)
		leaf_append(n, leaf, from, to - from);
	return n;
}

/* Replaces the leaf with two that have half of its items each. */
static bool
split_leaf(struct allocator *a, struct tree_cursor *c, size_t size)
{
	struct tree_node *old = c->at[0].node, *parent = c->at[1].node;
	unsigned half = old->count / 2u, index = c->at[1].index;
	struct tree_node *left = part_of_leaf(a, old, 0, half, size);
	if (left == NULL)
		return false;
	struct tree_node *right = part_of_leaf(a, old, half, old->count, size);
	if (right == NULL) {
		a->release(a, left, left->size);
		return false;
	}
	a->release(a, old, old->size);
	children(parent)[index] = child_of(left);
	insert_child(parent, index + 1, right);
	return true;
}

static inline bool
has_room(const struct tree_node *leaf, const struct item *item)
{
	return leaf_free(leaf) >= leaf_item_size(leaf->shape, item) &&
	       (leaf->shape.scattered || !item_is_long(item));
}

/* Makes room for the item in the cursor's leaf. The cursor stays at the same rank. */
static bool
make_room(struct allocator *a, struct tree *t, struct tree_cursor *c, const struct item *item)
{
	do {
		const struct tree_node *leaf = c->at[0].node;
		struct shape shape = shape_with(leaf_least_shape(leaf), item);
		size_t size = leaf_item_size(shape, item);
		size_t packed = leaf_packed_size_as(leaf, shape) + size;
		if (packed <= leaf_max(shape)) {
			/* A leaf that only grows needs no spare room, because the allocator's sizes
			 * grow by an eighth or more. If items are also removed it gets some; else
			 * each new item would copy the leaf. */
			bool has_holes = leaf_packed_size(leaf) + leaf_free(leaf) < leaf->size;
			return resize_leaf(a, t, c, shape, packed + (has_holes ? packed / 8 : 0));
		}
		uint64_t rank = tree_rank(c);
		if (!make_room_above(a, t, rank, c))
			return false;
		if (rank == 0 || rank == t->count)
			return begin_leaf(a, t, c, item);
		if (!split_leaf(a, c, size))
			return false;
		tree_seek(t, rank, c);
	} while (!has_room(c->at[0].node, item));
	return true;
}

/* ---- inserting ---- */

/* Prepares a text for insertion. A long one gets a blob, with one reference for the tree. */
static bool
place_text(struct allocator *a, struct span text, size_t inline_max, struct blob **blob)
{
	if (*blob != NULL) {
		blob_ref(*blob);
		return true;
	}
	if (text.len <= inline_max)
		return true;
	*blob = blob_create(a, text.len);
	if (*blob == NULL)
		return false;
	memcpy((*blob)->bytes, text.at, text.len);
	return true;
}

void
tree_drop_texts(struct allocator *a, const struct item *item)
{
	if (item->name_blob != NULL)
		blob_release(a, item->name_blob);
	if (item->value_blob != NULL)
		blob_release(a, item->value_blob);
}

static bool
insert_placed(struct allocator *a, struct tree *t, struct tree_cursor *c, const struct item *item)
{
	if (t->root == NULL) {
		struct shape shape = shape_with(t->shape, item);
		t->root = leaf_create(a, shape, sizeof(*t->root) + leaf_item_size(shape, item));
		if (t->root == NULL)
			return false;
		tree_seek(t, 0, c);
	}
	if (t->count == TREE_COUNT_MAX || !tree_own(a, t, c) ||
	    (!has_room(c->at[0].node, item) && !make_room(a, t, c, item)))
		return false;
	leaf_insert(c->at[0].node, c->at[0].index, c->skip, item);
	count_above(c, c->at[0].index, 1);
	t->count++;
	return true;
}

bool
tree_ref_texts(struct allocator *a, struct shape shape, struct item *item)
{
	size_t name_max = shape_is_of_list(shape) ? ITEM_LONG_MAX : ITEM_INLINE_MAX;
	if (!place_text(a, item->name, name_max, &item->name_blob))
		return false;
	if (!shape.has_value || place_text(a, item->value, ITEM_INLINE_MAX, &item->value_blob))
		return true;
	tree_drop_texts(a, item);
	return false;
}

bool
tree_insert(struct allocator *a, struct tree *t, struct tree_cursor *c, const struct item *item)
{
	struct item placed = *item;
	if (!tree_ref_texts(a, t->shape, &placed))
		return false;
	if (insert_placed(a, t, c, &placed))
		return true;
	tree_drop_texts(a, &placed);
	return false;
}

bool
tree_insert_leaf(struct allocator *a, struct tree *t, uint64_t rank, struct tree_node *leaf)
{
	struct tree_cursor c;
	if (t->root == NULL) {
		t->root = leaf;
		t->count = leaf->count;
		return true;
	}
	tree_seek(t, rank, &c);
	if (t->count > TREE_COUNT_MAX - leaf->count || !tree_own(a, t, &c) ||
	    !make_room_above(a, t, rank, &c))
		return false;
	DASSERT(c.at[0].index == 0 || rank == t->count);
	insert_child(c.at[1].node, c.at[1].index + (c.at[0].index > 0), leaf);
	for (unsigned level = 2; level < c.levels; level++)
		children(c.at[level].node)[c.at[level].index] = child_of(c.at[level - 1].node);
	t->count = (t->count + leaf->count) & TREE_COUNT_MAX;
	return true;
}

/* ---- removing ---- */

static bool
is_small(const struct tree_node *n)
{
	return n->level == 0 ? leaf_packed_size(n) < leaf_usual_max(n->shape) / 4
			     : n->count < SMALL_CHILDREN;
}

/* Returns a new node with the content of two neighbours, or NULL if that would be too large or
 * there is no memory. */
static struct tree_node *
joined(struct allocator *a, const struct tree_node *left, const struct tree_node *right)
{
	struct tree_node *n;
	if (left->level > 0) {
		unsigned count = left->count + right->count;
		if (count > JOINED_CHILDREN)
			return NULL;
		n = inner_create(a, left->shape, left->level, TREE_CHILDREN_MAX);
		if (n == NULL)
			return NULL;
		n->count = (uint16_t)count;
		memcpy(children(n), children(left), left->count * sizeof(struct child));
		memcpy(children(n) + left->count, children(right),
		       right->count * sizeof(struct child));
		return n;
	}
	struct shape shape = left->shape.scattered ? left->shape : right->shape;
	size_t size = leaf_packed_size_as(left, shape) + leaf_packed_size_as(right, shape);
	if (size > leaf_usual_max(shape) / 4 * 3 || left->form != LEAF_PLAIN ||
	    right->form != LEAF_PLAIN)
		return NULL;
	n = leaf_create(a, shape, size);
	if (n == NULL)
		return NULL;
	leaf_append(n, left, 0, left->count);
	leaf_append(n, right, 0, right->count);
	return n;
}

static void
remove_child(struct tree_node *parent, unsigned index)
{
	struct child *all = children(parent);
	memmove(&all[index], &all[index + 1], (parent->count - index - 1) * sizeof(*all));
	parent->count--;
}

/* Joins a child with the next one, if both exist and fit. */
static bool
join(struct allocator *a, struct tree_node *parent, unsigned index)
{
	if (index + 1 >= parent->count)
		return false;
	struct tree_node *left = children(parent)[index].node,
			 *right = children(parent)[index + 1].node;
	struct tree_node *n = joined(a, left, right);
	if (n == NULL)
		return false;
	leave(a, left);
	leave(a, right);
	children(parent)[index] = child_of(n);
	remove_child(parent, index + 1);
	return true;
}

/* Removes roots with a single child, or without any. */
static void
lower_root(struct allocator *a, struct tree *t)
{
	while (t->root->level > 0 && t->root->count == 1) {
		struct tree_node *root = t->root;
		t->root = children(root)[0].node;
		leave(a, root);
	}
	if (t->root->count == 0) {
		free_node(a, t->root);
		t->root = NULL;
	}
}

/* Returns whether a node below the root has become empty or small. */
static bool
has_small(const struct tree_cursor *c)
{
	for (unsigned level = 0; level + 1 < c->levels; level++)
		if (is_small(c->at[level].node))
			return true;
	return c->at[c->levels - 1].node->count == 0;
}

/* Removes empty nodes and joins small ones, from the leaf up. Invalidates the cursor. */
static void
shrink_path(struct allocator *a, struct tree *t, const struct tree_cursor *c)
{
	for (unsigned level = 0; level + 1 < c->levels; level++) {
		struct tree_node *n = c->at[level].node, *parent = c->at[level + 1].node;
		unsigned index = c->at[level + 1].index;
		if (n->count == 0) {
			a->release(a, n, n->size);
			remove_child(parent, index);
			continue;
		}
		children(parent)[index] = child_of(n);
		if (is_small(n) && !join(a, parent, index) && index > 0)
			join(a, parent, index - 1);
	}
	lower_root(a, t);
}

static ALWAYS_INLINE void
cut_leaf(struct allocator *a, struct tree_node *leaf, unsigned index, size_t skip, unsigned count)
{
	struct leaf_walk w = {.next = index, .skip = skip};
	while (leaf->had_blobs && w.next < index + count && leaf_walk(leaf, &w))
		tree_drop_texts(a, &w.item);
	leaf_remove(leaf, index, skip, count);
}

/* A single leaf may keep more room, because it often gains and loses an item in turn. */
static inline bool
is_worth_fitting(const struct tree_cursor *c)
{
	const struct tree_node *leaf = c->at[0].node;
	return shape_is_compact(leaf->shape) && leaf->form == LEAF_PLAIN && leaf->count > 0 &&
	       leaf_packed_size(leaf) < leaf->size - leaf->size / (c->levels == 1 ? 4u : 8u) &&
	       (c->levels == 1 || (c->levels == 2 && c->at[1].node->count <= FITTED_LEAVES));
}

bool
tree_remove_run(struct allocator *a, struct tree *t, struct tree_cursor *c, unsigned count,
		bool backwards)
{
	if (!tree_own(a, t, c))
		return false;
	if (backwards && count > 1)
		stand_at(c, c->at[0].node, c->at[0].index + 1 - count);
	cut_leaf(a, c->at[0].node, c->at[0].index, c->skip, count);
	t->count = (t->count - count) & TREE_COUNT_MAX;
	count_above(c, c->at[0].index, -(int)count);
	if (is_worth_fitting(c))
		tree_fit_leaf(a, t, c);
	if (has_small(c)) {
		uint64_t rank = tree_rank(c);
		shrink_path(a, t, c);
		tree_seek(t, rank, c);
	} else {
		leave_end(c);
	}
	return true;
}

bool
tree_remove(struct allocator *a, struct tree *t, struct tree_cursor *c)
{
	return tree_remove_run(a, t, c, 1, false);
}

/* A child that is cut as a whole loses its reference. Only the two children of each level that
 * contain the ends of the range are exclusive, and lose a part of their content. */
static void
cut_node(struct allocator *a, struct tree_node *n, uint64_t first, uint64_t count)
{
	if (n->level == 0) {
		cut_leaf(a, n, (unsigned)first, leaf_skip(n, (unsigned)first), (unsigned)count);
		return;
	}
	for (unsigned i = 0; count > 0;) {
		struct child *child = &children(n)[i];
		if (first >= child->items) {
			first -= child->items;
			i++;
			continue;
		}
		uint64_t here = child->items - first < count ? child->items - first : count;
		count -= here;
		bool whole = here == child->items;
		if (whole && references_drop(&child->node->references)) {
			remove_child(n, i);
			continue;
		}
		cut_node(a, child->node, first, here);
		if (whole) {
			a->release(a, child->node, child->node->size);
			remove_child(n, i);
			continue;
		}
		*child = child_of(child->node);
		first = 0;
		i++;
	}
}

bool
tree_cut(struct allocator *a, struct tree *t, uint64_t rank, uint64_t count)
{
	struct tree_cursor c;
	if (count == 0)
		return true;
	tree_seek(t, rank, &c);
	if (!tree_own(a, t, &c))
		return false;
	tree_seek(t, rank + count - 1, &c);
	if (!tree_own(a, t, &c))
		return false;
	cut_node(a, t->root, rank, count);
	t->count = (t->count - count) & TREE_COUNT_MAX;
	lower_root(a, t);
	return true;
}

/* ---- altering ---- */

/* Inserts the new item before the old one, which is then removed. That cannot fail, because its
 * path has no other references. */
static bool
exchange(struct allocator *a, struct tree *t, struct tree_cursor *c, const struct item *item)
{
	uint64_t rank = tree_rank(c);
	if (!tree_insert(a, t, c, item))
		return false;
	tree_seek(t, rank + 1, c);
	bool removed = tree_remove(a, t, c);
	ASSERT(removed);
	tree_seek(t, rank, c);
	return true;
}

bool
tree_set_value(struct allocator *a, struct tree *t, struct tree_cursor *c, struct span value)
{
	if (!tree_own(a, t, c))
		return false;
	if (leaf_overwrite(c->at[0].node, c->at[0].index, c->skip, value))
		return true;
	struct item item = tree_item(c);
	uint8_t name[ITEM_INLINE_MAX];
	if (item.name_blob == NULL && item.name.len > 0)
		item.name.at = memcpy(name, item.name.at, item.name.len);
	item.value = value;
	item.value_blob = NULL;
	return exchange(a, t, c, &item);
}

/* Removes the item before it inserts its successor at index, so that the leaf need not grow. */
static bool
move_in_leaf(struct allocator *a, const struct tree_cursor *c, unsigned index, struct item item)
{
	struct tree_node *leaf = c->at[0].node;
	if (!tree_ref_texts(a, leaf->shape, &item))
		return false;
	cut_leaf(a, leaf, c->at[0].index, c->skip, 1);
	index -= index > c->at[0].index;
	leaf_insert(leaf, index, leaf_skip(leaf, index), &item);
	count_above(c, 0, 0);
	return true;
}

/* An insertion into another leaf that is not split leaves the nodes of the cursor's path in place.
 * Else the old item is found again by its rank. */
bool
tree_set_key(struct allocator *a, struct tree *t, struct tree_cursor *c, const struct item *item)
{
	struct tree_cursor to;
	bool there = tree_find(t, item->key, item->name, &to);
	ASSERT(!there);
	const struct tree_node *leaf = c->at[0].node;
	size_t size = leaf_item_size(t->shape, item);
	if (to.at[0].node == leaf && !t->shape.scattered &&
	    size <= leaf_free(leaf) + leaf->place_size + leaf_own_size(leaf, c->at[0].index))
		return move_in_leaf(a, c, to.at[0].index, *item);
	bool stays = to.at[0].node != leaf &&
		     leaf_packed_size(to.at[0].node) + size <= leaf_max(t->shape);
	uint64_t rank = stays ? 0 : tree_rank(c) + (item->key < leaf_key(leaf, c->at[0].index));
	if (!tree_insert(a, t, &to, item))
		return false;
	if (!stays)
		tree_seek(t, rank, c);
	bool removed = tree_remove(a, t, c);
	ASSERT(removed);
	return true;
}

bool
tree_set_name(struct allocator *a, struct tree *t, struct tree_cursor *c, struct span name)
{
	ASSERT(t->shape.key_size == 0 && !t->shape.has_value);
	struct item item = {.name = name};
	return exchange(a, t, c, &item);
}

void
tree_replace_value_blob(const struct tree_cursor *c, struct blob *blob)
{
	DASSERT(c->at[0].node->references == 1);
	leaf_replace_value_blob(c->at[0].node, c->at[0].index, c->skip, blob);
}

/* ---- holding and releasing ---- */

struct tree
tree_ref(const struct tree *t)
{
	ASSERT(t->root == NULL || t->root->form != LEAF_IN_VIEW);
	if (t->root != NULL)
		references_add(&t->root->references);
	return *t;
}

static bool
is_shared_at(const struct tree_cursor *c)
{
	for (unsigned level = c->levels; level-- > 0;)
		if (references_are_shared(&c->at[level].node->references))
			return true;
	return false;
}

bool
tree_unshare(struct allocator *a, struct tree *t)
{
	struct tree_cursor c;
	for (uint64_t rank = 0; t->root != NULL && rank < t->count; rank += c.at[0].node->count) {
		tree_seek(t, rank, &c);
		if (c.at[0].node->form == LEAF_COMPRESSED
			    ? is_shared_at(&c) && !tree_put_compressed(a, t, &c, c.at[0].node)
			    : !tree_own(a, t, &c) || !leaf_own_blobs(a, c.at[0].node))
			return false;
	}
	return true;
}

bool
tree_release_some(struct allocator *a, struct tree *t, enum reference_kind kind, unsigned *steps)
{
	if (t->root != NULL && !(kind == REFERENCE_KEPT ? release_kept(a, t->root, steps)
							: release_live(a, t->root, steps)))
		return false;
	t->root = NULL;
	t->count = 0;
	return true;
}

void
tree_release(struct allocator *a, struct tree *t)
{
	unsigned steps;
	do
		steps = UINT32_MAX;
	while (!tree_release_some(a, t, REFERENCE_LIVE, &steps));
}

uint64_t
tree_move_leaf(struct allocator *a, struct tree *t, uint64_t rank, unsigned *steps)
{
	struct child root = {.node = t->root, .items = t->count}, *at = &root;
	uint64_t first = 0; /* the rank of the first item below at */
	unsigned cost = 1;
	while (at->node->references == 1) {
		at->node = a->move(a, at->node, at->node->size);
		if (at->node->level == 0) {
			cost += leaf_move_blobs(a, at->node);
			break;
		}
		for (at = children(at->node); first + at->items <= rank; at++)
			first += at->items;
	}
	t->root = root.node;
	steps_spend(steps, cost);
	return first + at->items;
}

static size_t
blobs_memory(const struct allocator *a, const struct tree_node *leaf)
{
	size_t bytes = 0;
	struct leaf_walk w = {0};
	while (leaf->had_blobs && leaf_walk(leaf, &w)) {
		if (w.item.name_blob != NULL)
			bytes += blob_memory(a, w.item.name_blob);
		if (w.item.value_blob != NULL)
			bytes += blob_memory(a, w.item.value_blob);
	}
	return bytes;
}

/* Nodes above the leaves are counted with their first child. */
size_t
tree_leaf_memory(const struct allocator *a, const struct tree *t, uint64_t *rank, unsigned *steps)
{
	struct tree_cursor c;
	tree_seek(t, *rank, &c);
	ASSERT(c.levels > 0);
	const struct tree_node *leaf = c.at[0].node;
	size_t bytes = blobs_memory(a, leaf);
	for (unsigned level = 0; level < c.levels && c.at[level].index == 0; level++)
		bytes += a->usable(a, c.at[level].node->size);
	*rank += leaf->count;
	steps_spend(steps, 1 + (leaf->had_blobs ? leaf->count / BLOBS_PER_STEP : 0));
	return bytes;
}

#define SAMPLES_MIN      16u
#define ITEMS_PER_SAMPLE 128u /* with fewer, a walk costs little more than the samples */

static size_t
sampled_memory(const struct allocator *a, const struct tree *t, uint64_t samples)
{
	uint64_t items = t->count / samples;
	size_t bytes = 0;
	for (uint64_t i = 0; i < samples; i++) {
		struct tree_cursor c;
		tree_seek(t, i * items + items / 2, &c);
		ASSERT(c.levels > 0);
		const struct tree_node *leaf = c.at[0].node;
		size_t size = a->usable(a, leaf->size) + blobs_memory(a, leaf);
		bytes += size * items / leaf->count;
	}
	return bytes;
}

size_t
tree_memory(const struct allocator *a, const struct tree *t, uint64_t samples)
{
	size_t bytes = 0;
	uint64_t leaves = samples > SAMPLES_MIN ? samples : SAMPLES_MIN;
	if (samples > 0 && t->count / ITEMS_PER_SAMPLE > leaves)
		return sampled_memory(a, t, leaves);
	for (uint64_t rank = 0; rank < t->count;)
		bytes += tree_leaf_memory(a, t, &rank, &(unsigned){0});
	return bytes;
}
