/* app/db/store/tree_fill.c - items are collected in the filler's own leaf, which is copied to one
 * of the right size when it is full. */
#include "app/db/store/tree_fill.h"

#include "app/db/store/tree_compress.h"
#include "app/db/store/tree_inner.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"
#include "proto/base/copy.h"

static struct tree_node *
leaf_of(struct tree_filler *f)
{
	return (struct tree_node *)f->leaf;
}

static void
begin_leaf(struct tree_filler *f)
{
	leaf_init(f->leaf, f->tree->shape, leaf_usual_max(f->tree->shape));
}

void
tree_fill_abandon(struct tree_filler *f)
{
	leaf_release_blobs(f->allocator, leaf_of(f));
	begin_leaf(f);
}

void
tree_fill_begin(struct tree_filler *f, struct allocator *a, struct tree *t, uint64_t rank)
{
	f->allocator = a;
	f->tree = t;
	f->rank = rank;
	f->depth = 0;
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
			begin_leaf(f);
			tree_compress(a, f->tree, f->depth, 0, 0);
			return true;
		}
		a->release(a, leaf, leaf->size);
	}
	tree_fill_abandon(f);
	return false;
}

/* Makes the leaf wide, unless its items would not fit then. */
static NOINLINE bool
widen(struct tree_filler *f)
{
	static const struct shape wide = {.scattered = 1};
	alignas(struct tree_node) uint8_t before[LEAF_MAX];
	unsigned count = leaf_of(f)->count;
	if (leaf_packed_size_as(leaf_of(f), wide) > LEAF_WIDE_MAX)
		return false;
	leaf_append(leaf_init(before, leaf_of(f)->shape, LEAF_MAX), leaf_of(f), 0, count);
	leaf_append(leaf_init(f->leaf, wide, LEAF_WIDE_MAX), (struct tree_node *)before, 0, count);
	return true;
}

static inline bool
push(struct tree_filler *f, const struct item *item)
{
	return (!item_is_long(item) || leaf_of(f)->shape.scattered || widen(f)) &&
	       leaf_push(leaf_of(f), item);
}

static bool
push_in_next_leaf(struct tree_filler *f, const struct item *item)
{
	if (!tree_fill_end(f)) {
		tree_drop_texts(f->allocator, item);
		return false;
	}
	bool fits = push(f, item);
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
			tree_fill_abandon(f);
			return false;
		}
	}
	return push(f, item) || push_in_next_leaf(f, item);
}

/* Does the work of leaf_push() for as many plain items as fit, and returns their number. */
static ALWAYS_INLINE uint32_t
push_texts(struct tree_node *leaf, const struct span *texts, uint32_t count, bool has_value)
{
	uint8_t *place = leaf->bytes + (size_t)leaf->count * leaf->place_size;
	uint8_t *low = (uint8_t *)leaf + leaf->low;
	uint32_t done = 0;
	for (; done < count; done++, texts += 1 + has_value) {
		size_t name = texts[0].len, value = has_value ? texts[1].len : 0;
		if (name > ITEM_INLINE_MAX || value > ITEM_INLINE_MAX ||
		    text_may_be_number(texts[0]) || (has_value && text_may_be_number(texts[1])) ||
		    (size_t)(low - place) < 1 + has_value + name + value)
			break;
		low -= name + value;
		*place++ = (uint8_t)name;
		copy_short(low, texts[0].at, name);
		if (has_value) {
			*place++ = (uint8_t)value;
			copy_short(low + name, texts[1].at, value);
		}
	}
	leaf->count = (uint16_t)(leaf->count + done);
	leaf->low = (uint16_t)(low - (uint8_t *)leaf);
	leaf->live = (uint16_t)(leaf->size - leaf->low);
	return done;
}

bool
tree_fill_texts(struct tree_filler *f, const struct span *texts, uint32_t count)
{
	const struct shape shape = f->tree->shape;
	ASSERT(shape.key_size == 0 && !shape.scattered);
	for (;;) {
		uint32_t done = leaf_of(f)->shape.scattered ? 0
				: shape.has_value ? push_texts(leaf_of(f), texts, count, true)
						  : push_texts(leaf_of(f), texts, count, false);
		if (done == count)
			return true;
		texts += (size_t)done * (1u + shape.has_value);
		struct item item = {.name = *texts++};
		if (shape.has_value)
			item.value = *texts++;
		if (!tree_fill(f, &item))
			return false;
		count -= done + 1;
	}
}
