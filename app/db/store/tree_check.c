/* app/db/store/tree_check.c - asserts the invariants of a tree and of its leaves. */
#include <string.h>

#include "app/db/store/tree_compress.h"
#include "app/db/store/tree_inner.h"
#include "proto/base/assert.h"

static void
check_leaf(const struct tree_node *n)
{
	struct item before = {0};
	struct leaf_walk w = {0};
	const bool has_twins = n->shape.key_form == KEY_NUMBER && n->shape.has_value;
	char digits[NUMBER_SIZE_MAX];
	struct leaf_buffer buffer;
	ASSERT(n->form != LEAF_DECOMPRESSED);
	if (n->form == LEAF_COMPRESSED)
		n = leaf_decompress(n, &buffer);
	ASSERT(n->size <= leaf_max(n->shape) && n->low <= n->size);
	ASSERT(sizeof(*n) + n->count * leaf_place_size(n->shape) <= n->low);
	while (leaf_walk(n, &w)) {
		ASSERT(w.item.name_blob == NULL || w.item.name_blob->references > 0);
		ASSERT(n->had_blobs || (w.item.name_blob == NULL && w.item.value_blob == NULL));
		ASSERT(w.next == 1 || n->shape.key_size == 0 || before.key < w.item.key ||
		       (before.key == w.item.key &&
			(has_twins || name_compare(before.name, w.item.name) < 0)));
		before = w.item;
		if (before.name.at == (const uint8_t *)w.digits.name)
			before.name.at = memcpy(digits, before.name.at, before.name.len);
		/* A search relies on each text having only one form. */
		ASSERT(leaf_item_size(n->shape, &w.item) ==
		       n->place_size + leaf_own_size(n, w.next - 1));
	}
	ASSERT(w.skip == n->live);
	ASSERT(n->shape.scattered || n->low + n->live == n->size);
}

static uint64_t
check_node(const struct tree_node *n, struct shape shape)
{
	ASSERT(n->references > 0 && n->count > 0);
	if (n->level == 0 && shape_is_of_list(shape))
		shape.scattered = n->shape.scattered;
	ASSERT(memcmp(&n->shape, &shape, sizeof(shape)) == 0);
	if (n->level == 0) {
		check_leaf(n);
		return n->count;
	}
	uint64_t items = 0;
	ASSERT(n->count <= children_room(n));
	for (unsigned i = 0; i < n->count; i++) {
		const struct child *child = &children(n)[i];
		ASSERT(child->node->level + 1 == n->level);
		ASSERT(check_node(child->node, shape) == child->items);
		ASSERT(first_key(child->node) == child->key);
		ASSERT(first_prefix(child->node) == child->prefix);
		ASSERT(i == 0 || children(n)[i - 1].key <= child->key);
		items += child->items;
	}
	return items;
}

void
tree_check(const struct tree *t)
{
	ASSERT((t->root == NULL) == (t->count == 0));
	if (t->root != NULL)
		ASSERT(check_node(t->root, t->shape) == t->count);
}
