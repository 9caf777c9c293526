/* app/db/store/embedded.h - a small collection that lies in its key's entry, like a short string.
 * That saves two allocations and their headers, which would be a third of its memory.
 *
 *     +----------+--------+-------+
 *     | head 4 B | places | texts |      of its only leaf
 *     +----------+--------+-------+
 *
 * It is used through a *view*: a copy in the caller's memory, which has the form of any other
 * collection. A view can be edited, but not shared or destroyed. An edit may give it allocated
 * nodes. keyspace_settle() then stores it.
 *
 * Whether a collection is embedded depends on its items, and not on the commands that made it.
 */
#pragma once
#include "app/db/store/collection.h"
#include "app/db/store/entry.h"

#define EMBEDDED_LEAF_MAX  512u
#define EMBEDDED_HEAD_SIZE 4u

struct collection_view {
	struct collection c;
	alignas(struct tree_node) uint8_t leaf[EMBEDDED_LEAF_MAX];
};

/* Returns the bytes that the collection takes in an entry, or 0 if it cannot be embedded. */
static inline size_t
embedded_size(const struct collection *c)
{
	const struct tree_node *root = c->type == VALUE_ZSET ? c->scores.root : c->items.root;
	if (root == NULL || root->level > 0 || leaf_packed_size(root) > EMBEDDED_LEAF_MAX ||
	    leaf_has_blobs(root) || root->form == LEAF_COMPRESSED || c->timed ||
	    c->type == VALUE_STREAM || (c->type == VALUE_ZSET && c->index != NULL))
		return 0;
	return EMBEDDED_HEAD_SIZE + leaf_packed_size(root) - sizeof(*root);
}

/* Writes embedded_size() bytes. */
void embedded_write(const struct collection *c, uint8_t *to);
/* Fills the view from an entry with ENTRY_HAS_ITEMS, and returns its collection. */
struct collection *embedded_open(const struct entry *e, struct collection_view *view);

/* Returns the collection of any entry, which may lie in the view, or NULL for a string. */
static inline struct collection *
entry_open(const struct entry *e, struct collection_view *view)
{
	return e->flags & ENTRY_HAS_ITEMS ? embedded_open(e, view) : entry_collection(e);
}

/* Returns an allocated collection that takes over the view's items, or NULL if there is no memory.
 * The view is then unchanged. */
[[nodiscard]] struct collection *view_detach(struct allocator *a, struct collection_view *view);
/* Frees the nodes that edits have allocated. The view must not be used afterwards. */
void view_close(struct allocator *a, struct collection_view *view);
