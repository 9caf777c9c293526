/* app/db/store/tree_find.c - the searches and cursors of tree.h, which change nothing. */
#include "app/db/store/key_search.h"
#include "app/db/store/order.h"
#include "app/db/store/tree_compress.h"
#include "app/db/store/tree_inner.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"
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

/* Sets the cursor's path to the item with this rank, counting from the nearer end of each node. It
 * does not read the leaf, nor set skip. */
static inline void
find_path(const struct tree *t, uint64_t rank, struct tree_cursor *c)
{
	struct tree_node *n = t->root;
	uint64_t items = t->count;
	c->levels = n->level + 1u;
	for (unsigned level = n->level; level > 0; level--) {
		const struct child *child = children(n);
		if (items - rank >= rank) {
			while (rank >= child->items)
				rank -= child++->items;
		} else {
			child += n->count;
			do
				items -= (--child)->items;
			while (items > rank);
			rank -= items;
		}
		items = child->items;
		c->at[level].node = n;
		c->at[level].index = (unsigned)(child - children(n));
		n = child->node;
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

static NOINLINE bool
begins_above(const struct tree_node *n, struct span name)
{
	struct digits digits;
	while (n->level > 0)
		n = children(n)[0].node;
	return name_compare(leaf_item(n, 0, 0, &digits).name, name) > 0;
}

static inline bool
is_above(const struct child *child, uint64_t key, struct span name)
{
	return child->key > key || (child->key == key && begins_above(child->node, name));
}

/* Prefetches the first names of those leaves that a binary search among these may read in its next
 * three steps. So it waits for memory twice, not six times. */
static NOINLINE void
prefetch_first_names(const struct child *all, unsigned from, unsigned to)
{
	constexpr unsigned PROBES = 7;
	struct {
		unsigned from, to;
	} ranges[2 * PROBES + 1] = {{from, to}};
	const struct tree_node *leaves[PROBES];
	unsigned count = 0;
	for (unsigned i = 0; i < PROBES; i++) {
		unsigned middle = (ranges[i].from + ranges[i].to) / 2;
		if (ranges[i].from >= ranges[i].to)
			continue;
		ranges[2 * i + 1] = (typeof(*ranges)){ranges[i].from, middle};
		ranges[2 * i + 2] = (typeof(*ranges)){middle + 1, ranges[i].to};
		prefetch_line(leaves[count++] = all[middle].node);
	}
	while (count-- > 0)
		leaf_prefetch_texts(leaves[count], 0, 0);
}

/* Returns the last child whose first item is not above key and name; else child 0. */
static inline unsigned
choose_child(const struct tree_node *n, uint64_t key, struct span name, bool is_uncached)
{
	const struct child *all = children(n);
	unsigned from = keys_below(&all->key, sizeof(*all), n->count, key), to;
	from += from == 0;
	if (from == n->count || all[from].key != key)
		return from - 1;
	to = key == UINT64_MAX ? n->count : keys_below(&all->key, sizeof(*all), n->count, key + 1);
	uint64_t prefix = shape_has_prefixes(n->shape) ? name_prefix(name) : 0;
	from += keys_below(&all[from].prefix, sizeof(*all), to - from, prefix);
	if (from == to || all[from].prefix != prefix)
		return from - 1;
	while (all[to - 1].prefix != prefix)
		to--;
	for (unsigned step = 0; from < to; step++) {
		unsigned middle = (from + to) / 2;
		if (is_uncached && step % 3 == 0 && to - from > 1)
			prefetch_first_names(all, from, to);
		if (begins_above(all[middle].node, name))
			to = middle;
		else
			from = middle + 1;
	}
	return from - 1;
}

/* As choose_child(), by a walk from this index. */
static ALWAYS_INLINE unsigned
choose_child_near(const struct tree_node *n, unsigned i, uint64_t key, struct span name)
{
	while (i > 0 && is_above(&children(n)[i], key, name))
		i--;
	while (i + 1 < n->count && !is_above(&children(n)[i + 1], key, name))
		i++;
	return i;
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
		unsigned i =
			choose_child_near(n, interpolate(hash, low, high, n->count), key, name);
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

/* One search of a group, on its way down. */
struct descent {
	const struct child *at, *last; /* among the children of a node */
	uint32_t low, high;            /* the hashes of that node */
};

/* The binary searches take each of their steps together, and have no branch that depends on a key.
 * So the processor overlaps them. */
static void
choose_children(struct descent *all, uint64_t zero, const struct tree_hint *hints, unsigned count,
		unsigned widest)
{
	for (unsigned step = 1u << (31 - __builtin_clz(widest)); step > 0; step /= 2)
		for (unsigned k = 0; k < count; k++) {
			const struct child *at = all[k].at, *last = all[k].last;
			const struct child *probe = at + step < last ? at + step : last;
			uintptr_t taken = -(uintptr_t)(probe->key - zero <= hints[k].key);
			all[k].at = (const void *)((uintptr_t)at +
						   (((uintptr_t)probe - (uintptr_t)at) & taken));
		}
}

void
tree_descend_group(const struct tree *t, uint64_t zero, struct tree_hint *hints, unsigned count,
		   const struct tree_node **nodes)
{
	struct descent all[TREE_GROUP_MAX];
	const size_t place = leaf_place_size(t->shape);
	DASSERT(count <= TREE_GROUP_MAX);
	for (unsigned k = 0; k < count; k++) {
		nodes[k] = t->root;
		all[k] = (struct descent){.high = UINT32_MAX};
	}
	for (unsigned level = t->root->level; level > 0; level--) {
		unsigned widest = 1;
		for (unsigned k = 0; k < count; k++) {
			all[k].at = children(nodes[k]);
			all[k].last = all[k].at + nodes[k]->count - 1;
			widest |= nodes[k]->count - 1u;
		}
		choose_children(all, zero, hints, count, widest);
		for (unsigned k = 0; k < count; k++) {
			struct descent *d = &all[k];
			hints[k].child[level] = (uint8_t)(d->at - children(nodes[k]));
			uint32_t first = (uint32_t)(d->at->key - zero);
			d->low = first < hints[k].key ? first : hints[k].key;
			d->high = d->at < d->last ? (uint32_t)(d->at[1].key - zero) : d->high;
			nodes[k] = d->at->node;
			prefetch_line(nodes[k]);
			if (level > 1)
				continue;
			hints[k].item = (uint16_t)interpolate(hints[k].key, d->low, d->high,
							      (unsigned)d->at->items);
			const uint8_t *near = nodes[k]->bytes + hints[k].item * place;
			prefetch_line(near - CACHE_LINE / 2);
			prefetch_line(near + CACHE_LINE / 2);
		}
	}
}

void
tree_prefetch_group(const struct tree *t, struct tree_hint *hints, unsigned count, bool writes)
{
	const struct tree_node *nodes[TREE_GROUP_MAX];
	DASSERT(shape_is_by_hash(t->shape));
	tree_descend_group(t, 0, hints, count, nodes);
	for (unsigned k = 0; k < count; k++)
		hints[k].item =
			(uint16_t)leaf_prefetch_near(nodes[k], hints[k].item, hints[k].key, writes);
}

bool
tree_find_hinted(const struct tree *t, const struct tree_hint *hint, struct span name,
		 struct tree_cursor *c)
{
	struct tree_node *n = t->root;
	bool found;
	c->levels = n == NULL ? 0 : n->level + 1u;
	if (n == NULL)
		return false;
	for (unsigned level = n->level; level > 0; level--) {
		unsigned i = hint->child[level] < n->count ? hint->child[level] : n->count - 1u;
		i = choose_child_near(n, i, hint->key, name);
		c->at[level].node = n;
		c->at[level].index = i;
		n = children(n)[i].node;
	}
	c->at[0].node = n;
	c->at[0].index = leaf_search_near(n, hint->item < n->count ? hint->item : n->count,
					  hint->key, name, &found);
	c->skip = 0;
	leave_end(c);
	return found;
}

bool
tree_has_one_key(const struct tree *t, uint64_t *key)
{
	const struct tree_node *n = t->root;
	*key = first_key(n);
	while (n->level > 0)
		n = children(n)[n->count - 1].node;
	return leaf_key(n, n->count - 1u) == *key;
}

/* A binary search in a leaf of a large tree would wait for one cache line after the other. The
 * texts are read among equal keys, and moved or searched if they are not scattered. */
static void
prefetch_leaf(const struct tree *t, const struct child *child, uint64_t key)
{
	size_t places = sizeof(struct tree_node) + child->items * leaf_place_size(t->shape);
	bool whole = child->key == key || !t->shape.scattered;
	prefetch_to_read(child->node, (const uint8_t *)child->node +
					      (whole ? leaf_usual_max(t->shape) : places));
}

void
tree_prefetch_beyond(const struct tree *t, const struct tree_cursor *c, uint64_t items,
		     bool backwards)
{
	if (t->count < TREE_UNCACHED_MIN)
		return;
	const struct tree_node *parent = c->at[1].node;
	unsigned here = backwards ? c->at[0].index + 1 : c->at[0].node->count - c->at[0].index;
	unsigned next = c->at[1].index + (backwards ? UINT32_MAX : 1);
	if (items > here && next < parent->count)
		prefetch_leaf(t, &children(parent)[next], 0);
}

void
tree_prefetch_finds(const struct tree *t, const struct item *wanted, unsigned count)
{
	const struct child root = {.node = t->root}, *at[TREE_GROUP_MAX];
	for (unsigned k = 0; k < count; k++)
		at[k] = &root;
	for (unsigned level = t->root->level; level > 0; level--)
		for (unsigned k = 0; k < count; k++) {
			const struct tree_node *n = at[k]->node;
			at[k] = &children(n)[choose_child(n, wanted[k].key, wanted[k].name, false)];
			size_t size = level == 1 ? at[k]->items * leaf_place_size(t->shape)
						 : TREE_CHILDREN_MAX * sizeof(struct child);
			if (level <= 2 && (k == 0 || at[k] != at[k - 1]))
				prefetch_to_read(at[k]->node, at[k]->node->bytes + size);
		}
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
			bool is_uncached = n->level == 1 && t->count >= TREE_UNCACHED_MIN;
			c->at[n->level].index = choose_child(n, key, name, is_uncached);
			if (is_uncached)
				prefetch_leaf(t, &children(n)[c->at[1].index], key);
		}
		stand_at(c, n, leaf_search(n, LEAF_NO_GUESS, key, name, &found));
	}
	leave_end(c);
	return found;
}

constexpr unsigned TRAIL_ITEM_BITS = 8;
constexpr unsigned TRAIL_CHILD_BITS = 6;
constexpr unsigned TRAIL_LEVELS = 4;
static_assert(TREE_CHILDREN_MAX == 1u << TRAIL_CHILD_BITS &&
	      TRAIL_ITEM_BITS + TRAIL_LEVELS * TRAIL_CHILD_BITS == 8 * sizeof(tree_trail));

static inline unsigned
trail_shift(unsigned level)
{
	return TRAIL_ITEM_BITS + (level - 1) * TRAIL_CHILD_BITS;
}

static tree_trail
trail_of(const struct tree_cursor *c)
{
	tree_trail trail = c->at[0].index < UINT8_MAX ? c->at[0].index : UINT8_MAX;
	for (unsigned level = 1; level < c->levels && level <= TRAIL_LEVELS; level++)
		trail |= c->at[level].index << trail_shift(level);
	return trail;
}

/* Searches only the leaf at the end of the trail. Returns false if the result may be in another. */
static bool
follow(const struct tree *t, tree_trail trail, uint64_t key, struct span name,
       struct tree_cursor *c, bool *found)
{
	struct tree_node *n = t->root;
	bool is_last = true;
	c->levels = n->level + 1u;
	for (unsigned level = n->level; level > 0; level--) {
		const struct child *all = children(n);
		unsigned i = trail >> trail_shift(level) & (TREE_CHILDREN_MAX - 1);
		if (i >= n->count || all[i].key > key || (i + 1 < n->count && all[i + 1].key < key))
			return false;
		is_last &= i + 1 == n->count;
		c->at[level].node = n;
		c->at[level].index = i;
		n = all[i].node;
	}
	unsigned guess = trail & UINT8_MAX;
	unsigned index = leaf_search(n, guess < n->count ? guess : n->count - 1u, key, name, found);
	if (!*found && (index == 0 || (index == n->count && !is_last)))
		return false;
	stand_at(c, n, index);
	return true;
}

bool
tree_find_by_trail(const struct tree *t, tree_trail *trail, uint64_t key, struct span name,
		   struct tree_cursor *c)
{
	bool found;
	if (t->root == nullptr)
		return tree_find(t, key, name, c);
	if (t->root->level > TRAIL_LEVELS || !follow(t, *trail, key, name, c, &found))
		found = tree_find(t, key, name, c);
	*trail = trail_of(c);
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

/* Returns the length of the longest run of at most max items. */
static inline unsigned
run_length(const struct tree_cursor *c, uint64_t max, bool backwards)
{
	unsigned left = backwards ? c->at[0].index + 1 : c->at[0].node->count - c->at[0].index;
	return max < left ? (unsigned)max : left;
}

bool
tree_find_within(struct tree_cursor *c, struct span name, bool backwards, uint64_t *left,
		 struct leaf_buffer *buffer)
{
	while (*left > 0 && !tree_at_end(c)) {
		tree_open(c, buffer);
		unsigned count = run_length(c, *left, backwards);
		size_t skip = c->skip;
		unsigned passed = leaf_pass_others(c->at[0].node, c->at[0].index, &skip, count,
						   name, backwards);
		*left -= passed;
		if (passed < count) {
			c->at[0].index += backwards ? -passed : passed;
			c->skip = (unsigned)skip;
			return true;
		}
		tree_pass_run(c, count, backwards);
	}
	return false;
}

uint64_t
tree_rank(const struct tree_cursor *c)
{
	uint64_t rank = c->levels == 0 ? 0 : c->at[0].index;
	for (unsigned level = 1; level < c->levels; level++) {
		const struct tree_node *n = c->at[level].node;
		unsigned index = c->at[level].index;
		if (index <= n->count / 2u || level + 1 == c->levels) {
			for (unsigned i = 0; i < index; i++)
				rank += children(n)[i].items;
			continue;
		}
		rank += children(c->at[level + 1].node)[c->at[level + 1].index].items;
		for (unsigned i = index; i < n->count; i++)
			rank -= children(n)[i].items;
	}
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
	item.name = (struct span){(const uint8_t *)c->digits.name,
				  number_format(key_number(item.key), c->digits.name)};
	return item;
}

struct item
tree_item(struct tree_cursor *c)
{
	DASSERT(!tree_at_end(c) && c->at[0].node->form != LEAF_COMPRESSED);
	if (c->at[0].node->shape.key_form == KEY_NUMBER)
		return number_item(c);
	return leaf_item(c->at[0].node, c->at[0].index, c->skip, &c->digits);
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
tree_texts(struct tree_cursor *c, uint64_t max, bool names, bool values, struct item_texts *out)
{
	DASSERT(!tree_at_end(c));
	unsigned wanted = (names ? LEAF_NAMES : 0u) | (values ? LEAF_VALUES : 0u);
	unsigned n = leaf_texts(c->at[0].node, c->at[0].index, c->skip, run_length(c, max, false),
				wanted, out);
	if (n > 0)
		tree_pass_run(c, n, false);
	return n;
}

unsigned
tree_run(const struct tree_cursor *c, uint64_t max, bool backwards, struct item_run *out)
{
	DASSERT(!tree_at_end(c) && max > 0);
	unsigned n = run_length(c, max < TREE_GROUP_MAX ? max : TREE_GROUP_MAX, backwards);
	leaf_items(c->at[0].node, c->at[0].index, c->skip, n, backwards, out);
	return n;
}

void
tree_pass_run(struct tree_cursor *c, unsigned count, bool backwards)
{
	if (count > 1)
		stand_at(c, c->at[0].node,
			 backwards ? c->at[0].index + 1 - count : c->at[0].index + count - 1);
	if (backwards)
		tree_prev(c);
	else
		tree_next(c);
}

unsigned
tree_keys(struct tree_cursor *c, unsigned max, uint64_t *out)
{
	if (tree_at_end(c))
		return 0;
	unsigned n = run_length(c, max, false);
	leaf_keys(c->at[0].node, c->at[0].index, n, out);
	tree_pass_run(c, n, false);
	return n;
}

void
tree_advance(const struct tree *t, struct tree_cursor *c, uint64_t from, uint64_t to)
{
	if (to == from + 1)
		tree_next(c);
	else if (c->at[0].index + (to - from) < c->at[0].node->count)
		stand_at(c, c->at[0].node, c->at[0].index + (unsigned)(to - from));
	else
		tree_seek(t, to, c);
}

unsigned
tree_value_blobs(struct tree_cursor *c, unsigned max, const struct blob **out)
{
	unsigned n = run_length(c, max, false);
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
