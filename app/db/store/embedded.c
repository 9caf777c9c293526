/* app/db/store/embedded.c - the leaves of all views have one size, so the offsets of scattered
 * texts stay valid in an entry. */
#include "app/db/store/embedded.h"

#include "app/db/store/collection_forms.h"
#include "proto/base/assert.h"
#include "proto/base/copy.h"

struct head {
	uint32_t count : 10;
	uint32_t live : 10;
	uint32_t encoding : 3;
	uint32_t had_numbers : 1;
	struct shape shape;
};
static_assert(sizeof(struct head) == EMBEDDED_HEAD_SIZE && EMBEDDED_LEAF_MAX < 1u << 10);

void
embedded_write(const struct collection *c, uint8_t *to)
{
	struct collection_view other;
	const struct tree_node *leaf = c->type == VALUE_ZSET ? c->scores.root : c->items.root;
	if (leaf->shape.scattered &&
	    (leaf->size != EMBEDDED_LEAF_MAX || leaf->low + leaf->live != leaf->size ||
	     shape_is_of_list(leaf->shape))) {
		struct tree_node *packed =
			leaf_init(other.leaf, leaf_least_shape(leaf), EMBEDDED_LEAF_MAX);
		leaf_append(packed, leaf, 0, leaf->count);
		leaf = packed;
	}
	const struct head head = {leaf->count & 0x3ffu, leaf->live & 0x3ffu, c->encoding,
				  leaf->had_numbers, leaf->shape};
	size_t places = (size_t)leaf->count * leaf->place_size;
	memcpy(to, &head, sizeof(head));
	copy_short(to + sizeof(head), leaf->bytes, places);
	copy_short(to + sizeof(head) + places, (const uint8_t *)leaf + leaf->low, leaf->live);
}

struct collection *
embedded_open(const struct entry *e, struct collection_view *view)
{
	const uint8_t *from = entry_key_at(e) + entry_key_len(e);
	struct head head;
	memcpy(&head, from, sizeof(head));
	struct tree_node *leaf = leaf_init(view->leaf, head.shape, EMBEDDED_LEAF_MAX);
	size_t places = (size_t)head.count * leaf->place_size;
	leaf->form = LEAF_IN_VIEW;
	leaf->had_numbers = head.had_numbers;
	leaf->count = head.count;
	leaf->live = head.live;
	leaf->low = (uint16_t)(EMBEDDED_LEAF_MAX - head.live);
	copy_short(leaf->bytes, from + sizeof(head), places);
	copy_short(view->leaf + EMBEDDED_LEAF_MAX - head.live, from + sizeof(head) + places,
		   head.live);
	struct tree tree = {leaf, head.count,
			    shape_is_of_list(head.shape) ? by_position : head.shape};
	view->c = (struct collection){.type = e->type, .encoding = head.encoding};
	*collection_order(&view->c) = tree;
	return &view->c;
}

struct collection *
view_detach(struct allocator *a, struct collection_view *view)
{
	size_t size = collection_size(&view->c);
	struct collection *c = a->alloc(a, size);
	if (c == NULL)
		return NULL;
	struct tree *t = collection_order(memcpy(c, &view->c, size));
	const struct tree_node *leaf = t->root;
	if (leaf == NULL || leaf->form != LEAF_IN_VIEW)
		return c;
	t->root = leaf_create(a, leaf->shape, leaf_packed_size(leaf));
	if (t->root == NULL) {
		a->release(a, c, size);
		return NULL;
	}
	leaf_append(t->root, leaf, 0, leaf->count);
	return c;
}

void
view_close(struct allocator *a, struct collection_view *view)
{
	struct collection *c = &view->c;
	const struct tree_node *root = collection_order(c)->root;
	if (root == NULL || root->form != LEAF_IN_VIEW || root->had_blobs ||
	    (c->type == VALUE_ZSET && c->index != NULL))
		collection_release_parts(a, c);
}
