/* app/db/store/tree_find.c - the searches and cursors of tree.h, which change nothing. */
#include "app/db/store/order.h"
#include "app/db/store/tree_inner.h"
#include "proto/base/assert.h"
#include "proto/base/prefetch.h"

/* Returns how many more text bytes lie before the next item than before this one. */
static unsigned
skip_over(const struct tree_node *leaf, unsigned index)
{
	return leaf->shape.scattered ? 0 : (unsigned)leaf_own_size(leaf, index);
}

/* Moves the cursor behind the item, within its leaf. */
static void
pass(struct tree_cursor *c)
{
	c->skip += skip_over(c->at[0].node, c->at[0].index++);
}

/* Sets the cursor's path to the item with this rank. It does not read the leaf, nor set skip. */
static inline void
find_path(const struct tree *t, uint64_t rank, struct tree_cursor *c)
{
	struct tree_node *n = t->root;
	c->levels = n->level + 1u;
	for (unsigned level = n->level; level > 0; level--) {
		unsigned i = 0;
		while (i + 1 < n->count && rank >= children(n)[i].items)
			rank -= children(n)[i++].items;
		c->at[level].node = n;
		c->at[level].index = i;
		n = children(n)[i].node;
	}
	DASSERT(rank <= n->count);
	c->at[0].node = n;
	c->at[0].index = (unsigned)rank;
}

void
tree_seek(const struct tree *t, uint64_t rank, struct tree_cursor *c)
{
	c->levels = 0;
	if (t->root == NULL)
		return;
	find_path(t, rank, c);
	stand_at(c, c->at[0].node, c->at[0].index);
}

void
tree_seek_all(const struct tree *t, const uint64_t *ranks, unsigned count, struct tree_cursor *out)
{
	for (unsigned i = 0; i < count; i++) {
		find_path(t, ranks[i], &out[i]);
		const struct tree_node *leaf = out[i].at[0].node;
		__builtin_prefetch(leaf);
		__builtin_prefetch(leaf->bytes + out[i].at[0].index * leaf_place_size(t->shape));
	}
	for (struct tree_cursor *c = out; c < out + count; c++) {
		stand_at(c, c->at[0].node, c->at[0].index);
		leaf_prefetch_texts(c->at[0].node, c->at[0].index, c->skip);
	}
}

static struct span
first_name(const struct tree_node *n)
{
	while (n->level > 0)
		n = children(n)[0].node;
	return leaf_item(n, 0, 0).name;
}

static bool
is_above(const struct child *child, uint64_t key, struct span name)
{
	return child->key > key ||
	       (child->key == key && name_compare(first_name(child->node), name) > 0);
}

/* Returns the last child whose first item is not above key and name; else child 0. */
static unsigned
choose_child(const struct tree_node *n, uint64_t key, struct span name)
{
	unsigned from = 1, to = n->count;
	while (from < to) {
		unsigned middle = (from + to) / 2;
		if (is_above(&children(n)[middle], key, name))
			to = middle;
		else
			from = middle + 1;
	}
	return from - 1;
}

/* Estimates the index of a hash among count that are evenly spread from low to high. */
static unsigned
interpolate(uint32_t hash, uint32_t low, uint32_t high, unsigned count)
{
	float share = (float)(hash - low) / ((float)(high - low) + 1);
	unsigned index = (unsigned)(share * (float)count);
	return index < count ? index : count - 1;
}

/* Sets the cursor's path in a tree that is ordered by hash, with an estimate of the index in the
 * leaf. A search from there reads one or two cache lines of a node, and a binary search five. The
 * leaf is not read unless it is the root. */
static inline void
find_path_by_hash(const struct tree *t, uint64_t key, struct span name, struct tree_cursor *c)
{
	struct tree_node *n = t->root;
	uint32_t hash = key < UINT32_MAX ? (uint32_t)key : UINT32_MAX, low = 0, high = UINT32_MAX;
	uint64_t items = t->count;
	for (unsigned level = n->level; level > 0; level--) {
		const struct child *all = children(n);
		unsigned i = interpolate(hash, low, high, n->count);
		while (i > 0 && is_above(&all[i], key, name))
			i--;
		while (i + 1 < n->count && !is_above(&all[i + 1], key, name))
			i++;
		low = i > 0 ? (uint32_t)all[i].key : low;
		high = i + 1 < n->count ? (uint32_t)all[i + 1].key : high;
		items = all[i].items;
		c->at[level].node = n;
		c->at[level].index = i;
		n = all[i].node;
	}
	c->at[0].node = n;
	c->at[0].index = interpolate(hash, low, high, (unsigned)items);
}

void
tree_prefetch_insert(const struct tree *t, uint64_t key)
{
	struct tree_cursor c;
	if (t->root == NULL || t->root->level == 0)
		return;
	find_path_by_hash(t, key, (struct span){NULL, 0}, &c);
	const uint8_t *places = c.at[0].node->bytes;
	size_t place = leaf_place_size(t->shape);
	size_t end = (children(c.at[1].node)[c.at[1].index].items + 1) * place;
	__builtin_prefetch(c.at[0].node, 1);
	for (size_t at = c.at[0].index * place; at < end + CACHE_LINE; at += CACHE_LINE)
		__builtin_prefetch(places + at - CACHE_LINE / 2, 1);
}

bool
tree_find(const struct tree *t, uint64_t key, struct span name, struct tree_cursor *c)
{
	struct tree_node *n = t->root;
	bool found = false;
	c->levels = n == NULL ? 0 : n->level + 1u;
	if (n == NULL)
		return false;
	if (shape_is_by_hash(t->shape)) {
		find_path_by_hash(t, key, name, c);
		c->at[0].index = leaf_search_near(c->at[0].node, c->at[0].index, key, name, &found);
		c->skip = 0;
	} else {
		for (; n->level > 0; n = children(n)[c->at[n->level].index].node) {
			c->at[n->level].node = n;
			c->at[n->level].index = choose_child(n, key, name);
		}
		stand_at(c, n, leaf_search(n, key, name, &found));
	}
	leave_end(c);
	return found;
}

bool
tree_find_near(const struct tree *t, uint64_t key, struct span name, struct tree_cursor *c)
{
	bool found;
	if (c->levels == 0)
		return false;
	struct tree_node *leaf = c->at[0].node;
	unsigned index = leaf_search_near(leaf, c->at[0].index, key, name, &found);
	if (!found && c->levels > 1 && (index == 0 || index == leaf->count))
		return tree_find(t, key, name, c); /* it may be in another leaf */
	stand_at(c, leaf, index);
	return found;
}

bool
tree_find_linear(const struct tree *t, struct span name, struct tree_cursor *c)
{
	tree_seek(t, 0, c);
	while (!tree_at_end(c)) {
		struct tree_node *leaf = c->at[0].node;
		size_t skip;
		if (leaf_find_linear(leaf, name, &c->at[0].index, &skip)) {
			c->skip = (unsigned)skip;
			return true;
		}
		stand_at(c, leaf, leaf->count - 1u);
		tree_next(c);
	}
	return false;
}

uint64_t
tree_rank(const struct tree_cursor *c)
{
	uint64_t rank = c->levels == 0 ? 0 : c->at[0].index;
	for (unsigned level = 1; level < c->levels; level++)
		for (unsigned i = 0; i < c->at[level].index; i++)
			rank += children(c->at[level].node)[i].items;
	return rank;
}

bool
tree_at_end(const struct tree_cursor *c)
{
	return c->levels == 0 || c->at[0].index == c->at[0].node->count;
}

static struct item
number_item(struct tree_cursor *c)
{
	struct item item = {.key = leaf_key(c->at[0].node, c->at[0].index)};
	item.name = (struct span){(const uint8_t *)c->number,
				  number_format(key_number(item.key), c->number)};
	return item;
}

struct item
tree_item(struct tree_cursor *c)
{
	DASSERT(!tree_at_end(c));
	if (c->at[0].node->shape.key_form == KEY_NUMBER)
		return number_item(c);
	return leaf_item(c->at[0].node, c->at[0].index, c->skip);
}

/* Goes down from the chosen child of at[level] to its first or last item. */
static void
descend(struct tree_cursor *c, unsigned level, bool last)
{
	for (; level > 0; level--) {
		struct tree_node *n = children(c->at[level].node)[c->at[level].index].node;
		c->at[level - 1].node = n;
		c->at[level - 1].index = last ? n->count - 1u : 0;
	}
	stand_at(c, c->at[0].node, c->at[0].index);
}

bool
tree_next(struct tree_cursor *c)
{
	if (tree_at_end(c))
		return false;
	if (c->at[0].index + 1u < c->at[0].node->count) {
		pass(c);
		return true;
	}
	for (unsigned level = 1; level < c->levels; level++)
		if (c->at[level].index + 1u < c->at[level].node->count) {
			c->at[level].index++;
			descend(c, level, false);
			return true;
		}
	pass(c); /* the end */
	return true;
}

unsigned
tree_texts(struct tree_cursor *c, uint64_t max, bool names, bool values, struct span *out)
{
	DASSERT(!tree_at_end(c));
	unsigned left = c->at[0].node->count - c->at[0].index;
	unsigned wanted = (names ? LEAF_NAMES : 0u) | (values ? LEAF_VALUES : 0u);
	unsigned n = leaf_texts(c->at[0].node, c->at[0].index, c->skip,
				max < left ? (unsigned)max : left, wanted, out);
	if (n > 0) {
		stand_at(c, c->at[0].node, c->at[0].index + n - 1u);
		tree_next(c);
	}
	return n;
}

unsigned
tree_value_blobs(struct tree_cursor *c, unsigned max, const struct blob **out)
{
	unsigned left = c->at[0].node->count - c->at[0].index, n = max < left ? max : left;
	leaf_value_blobs(c->at[0].node, c->at[0].index, c->skip, n, out);
	return n;
}

bool
tree_prev(struct tree_cursor *c)
{
	if (c->levels > 0 && c->at[0].index > 0) {
		c->skip -= skip_over(c->at[0].node, --c->at[0].index);
		return true;
	}
	for (unsigned level = 1; level < c->levels; level++)
		if (c->at[level].index > 0) {
			c->at[level].index--;
			descend(c, level, true);
			return true;
		}
	return false;
}
