/* app/db/store/tree_fill.c - items are collected in the filler's own leaf, which is copied to one
 * of the right size when it is full. */
#include "app/db/store/tree_fill.h"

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

/* Does the work of leaf_push() for as many items as fit, and returns their number. */
static ALWAYS_INLINE uint32_t
push_texts(struct tree_node *leaf, const struct span *texts, uint32_t count, bool has_value)
{
	uint8_t *place = leaf->bytes + (size_t)leaf->count * leaf->place_size;
	uint8_t *low = (uint8_t *)leaf + leaf->low;
	uint32_t done = 0;
	for (; done < count; done++, texts += 1 + has_value) {
		size_t name = texts[0].len, value = has_value ? texts[1].len : 0;
		if ((size_t)(low - place) < 1 + has_value + name + value)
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
		uint32_t done = shape.has_value ? push_texts(leaf_of(f), texts, count, true)
						: push_texts(leaf_of(f), texts, count, false);
		if (done == count)
			return true;
		if (!tree_fill_end(f))
			return false;
		begin_leaf(f);
		texts += (size_t)done * (1u + shape.has_value);
		count -= done;
	}
}
