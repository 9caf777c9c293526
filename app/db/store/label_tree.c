/* app/db/store/label_tree.c - hashes are evenly spread, so each search begins at an estimate. */
#include "app/db/store/label_tree.h"

#include "app/db/store/order.h"
#include "app/db/store/tree_fill.h"
#include "app/db/store/tree_inner.h"
#include "proto/base/compiler.h"
#include "proto/base/prefetch.h"

static uint64_t
key_of(uint32_t hash)
{
	return number_key((int64_t)hash + INT32_MIN);
}

static uint32_t
hash_of(const struct child *child)
{
	return (uint32_t)(child->key - key_of(0));
}

/* Sets the path to the last leaf that begins below the hash, and estimates the index there. Returns
 * how many items that leaf has. It is not read unless it is the root. */
static ALWAYS_INLINE unsigned
find_path(const struct tree *t, uint32_t hash, const struct tree_hint *hint, struct tree_cursor *at)
{
	struct tree_node *n = t->root;
	uint32_t low = 0, high = UINT32_MAX;
	uint64_t items = t->count;
	at->levels = n->level + 1u;
	for (unsigned level = n->level; level > 0; level--) {
		const struct child *all = children(n);
		unsigned i = hint == nullptr ? interpolate(hash, low, high, n->count)
			     : hint->child[level] < n->count ? hint->child[level]
							     : n->count - 1u;
		while (i > 0 && hash_of(&all[i]) >= hash)
			i--;
		while (i + 1 < n->count && hash_of(&all[i + 1]) < hash)
			i++;
		low = i > 0 ? hash_of(&all[i]) : low;
		high = i + 1 < n->count ? hash_of(&all[i + 1]) : high;
		items = all[i].items;
		at->at[level].node = n;
		at->at[level].index = i;
		n = all[i].node;
	}
	at->at[0].node = n;
	at->at[0].index = hint == nullptr      ? interpolate(hash, low, high, (unsigned)items)
			  : hint->item < items ? hint->item
					       : (unsigned)items;
	return (unsigned)items;
}

static ALWAYS_INLINE void
seek(const struct tree *t, uint32_t hash, const struct tree_hint *hint, struct tree_cursor *at)
{
	const size_t size = leaf_place_size(labels_by_hash);
	at->levels = at->skip = 0;
	if (t->root == nullptr)
		return;
	unsigned count = find_path(t, hash, hint, at), i = at->at[0].index;
	const uint8_t *places = at->at[0].node->bytes;
	prefetch_line(at->at[0].node);
	while (i > 0 && label_place_hash(places + (i - 1) * size) >= hash)
		i--;
	while (i < count && label_place_hash(places + i * size) < hash)
		i++;
	at->at[0].index = i;
	if (i == count)
		leave_end(at);
}

void
label_seek(const struct tree *t, uint32_t hash, struct tree_cursor *at)
{
	seek(t, hash, nullptr, at);
}

void
label_seek_hinted(const struct tree *t, const struct tree_hint *hint, struct tree_cursor *at)
{
	seek(t, hint->key, hint, at);
}

void
label_prefetch_group(const struct tree *t, struct tree_hint *hints, unsigned count)
{
	const struct tree_node *leaves[TREE_GROUP_MAX];
	tree_descend_group(t, key_of(0), hints, count, leaves);
}

void
label_prefetch_edit(const struct tree *t, const struct tree_hint *hint)
{
	const size_t size = leaf_place_size(labels_by_hash);
	const struct child *child = &(struct child){.node = t->root};
	if (t->count < TREE_UNCACHED_MIN)
		return;
	for (unsigned level = t->root->level; level > 0; level--) {
		if (hint->child[level] >= child->node->count)
			return;
		child = &children(child->node)[hint->child[level]];
	}
	prefetch_to_read(child->node->bytes + hint->item * size - CACHE_LINE,
			 child->node->bytes + (child->items + 1) * size);
}

const struct tree_hint *
label_hint_staged(const struct tree *t, const struct staging *s, uint32_t nth,
		  struct tree_hint hints[TREE_GROUP_MAX], bool writes)
{
	if (nth % TREE_GROUP_MAX == 0) {
		unsigned count = s->count - nth < TREE_GROUP_MAX ? s->count - nth : TREE_GROUP_MAX;
		for (unsigned k = 0; k < count; k++)
			hints[k] = (struct tree_hint){.key = s->items[nth + k].hash};
		label_prefetch_group(t, hints, count);
	}
	if (writes && (nth + LABELS_AHEAD) % TREE_GROUP_MAX >= LABELS_AHEAD &&
	    nth + LABELS_AHEAD < s->count)
		label_prefetch_edit(t, &hints[(nth + LABELS_AHEAD) % TREE_GROUP_MAX]);
	return &hints[nth % TREE_GROUP_MAX];
}

bool
label_insert(struct allocator *a, struct tree *t, struct tree_cursor *at, uint32_t hash,
	     uint32_t label)
{
	if (!tree_insert(a, t, at, &(struct item){.key = key_of(hash)}))
		return false;
	store_le32(label_bytes(at), label);
	return true;
}

static bool
fill(struct allocator *a, struct tree *t, struct staging *s)
{
	struct tree_filler filler;
	const struct tree_node *leaf = (const struct tree_node *)filler.leaf;
	for (struct staged *x = s->items; x < s->items + s->count; x++)
		x->key |= (uint64_t)x->hash << 32;
	staging_sort(s);
	tree_fill_begin(&filler, a, t, 0);
	for (const struct staged *x = s->items; x < s->items + s->count; x++) {
		if (!tree_fill(&filler, &(struct item){.key = key_of(x->hash)}))
			return false;
		size_t end = sizeof(*leaf) + (size_t)leaf->count * leaf->place_size;
		store_le32(filler.leaf + end - sizeof(uint32_t), (uint32_t)x->key);
	}
	return tree_fill_end(&filler);
}

bool
label_insert_staged(struct allocator *a, struct tree *t, struct staging *s)
{
	struct tree_cursor at;
	struct tree_hint hints[TREE_GROUP_MAX];
	if (t->root == nullptr)
		return fill(a, t, s);
	for (uint32_t i = 0; i < s->count; i++) {
		label_seek_hinted(t, label_hint_staged(t, s, i, hints, true), &at);
		if (!label_insert(a, t, &at, s->items[i].hash, (uint32_t)s->items[i].key))
			return false;
	}
	return true;
}
