/* app/db/store/tree.h - an ordered sequence of items of any length: what lists, sets, hashes and
 * sorted sets are made of.
 *
 *              node (level 1)             per child: its address, how many items it holds, the
 *                                         least key and the start of its name
 *             /      |       \
 *         leaf    leaf    leaf         leaf.h
 *
 * It is a B+ tree, ordered by position alone (a list), or by key and then name. The key is a hash
 * of the name, or a score.
 *
 * - No node is larger than leaf_max(); small collections are one leaf.
 * - Rule "Path copying". An edit touches one path and its neighbours. Nodes with other references
 *   are copied first: so what tree_ref() returns never changes, and costs memory only for later
 *   changes. Snapshots of large collections rely on this.
 * - If there is no memory the sequence has not changed.
 *   A tree at TREE_LEVELS_MAX or TREE_COUNT_MAX refuses to grow in the same way.
 * - The work of a call is limited, except where its comment says otherwise; memory is freed in
 *   steps.
 * An edit invalidates every cursor except its own, whose new place each function describes.
 */
#pragma once
#include "app/db/store/leaf.h"
#include "proto/base/number.h"

#define TREE_LEVELS_MAX   12u
#define TREE_CHILDREN_MAX 64u
#define TREE_GROUP_MAX    LEAF_RUN_MAX /* items or searches whose cache misses overlap */
#define TREE_UNCACHED_MIN 16384u       /* items of a tree whose leaves are seldom in a near cache */
#define TREE_COUNT_MAX    ((UINT64_C(1) << 48) - 1)

struct tree {
	struct tree_node *root; /* NULL: no items */
	uint64_t count : 48;
	struct shape shape;
} __attribute__((packed));
static_assert(sizeof(struct tree) == 15, "leaves its owner a byte");

struct tree_cursor {
	unsigned levels;
	unsigned skip; /* leaf_skip() of the item */
	struct {
		struct tree_node *node;
		unsigned index; /* of the child, or of the item in the leaf */
	} at[TREE_LEVELS_MAX];  /* at[0]: the leaf */
	struct digits digits;   /* for the texts that tree_item() makes from numbers */
};

/* Where a key was in a tree that is ordered by hash. A search only begins at these indexes, so no
 * edit invalidates a hint. */
struct tree_hint {
	uint32_t key;
	uint16_t item;
	uint8_t child[TREE_LEVELS_MAX]; /* by level */
};

/* Where a search has ended, in few bits. The next one only looks there first, so any value is
 * valid, also after edits. */
typedef uint32_t tree_trail;

static inline struct tree
tree_empty(struct shape shape)
{
	return (struct tree){.shape = shape};
}

/* Takes the cost of some work from the steps that a call may still do. */
static inline void
steps_spend(unsigned *steps, unsigned cost)
{
	*steps -= cost < *steps ? cost : *steps;
}

/* Sets the cursor to the item with this rank, counted from 0. Rank t->count is the end. */
void tree_seek(const struct tree *t, uint64_t rank, struct tree_cursor *c);
/* Does the same for several ranks below t->count, and prefetches their items. The leaves of a large
 * tree are seldom in a cache; this waits for all of them at once. */
void tree_seek_all(const struct tree *t, const uint64_t *ranks, unsigned count,
		   struct tree_cursor *out);
/* Sets the cursor to the first item that is not below key and name. Returns whether it is equal. */
bool tree_find(const struct tree *t, uint64_t key, struct span name, struct tree_cursor *c);
/* Does the same, and updates the trail. It is faster if the result is in the same leaf as before.
 * The tree must not be ordered by hash. */
bool tree_find_by_trail(const struct tree *t, tree_trail *trail, uint64_t key, struct span name,
			struct tree_cursor *c);
/* Does the same for a cursor that tree_seek() or an earlier search has set. It is faster if the
 * result is a few items further on. */
bool tree_find_near(const struct tree *t, uint64_t key, struct span name, struct tree_cursor *c);
/* Prefetches the next leaf in this direction, if so many items from the cursor on reach it. */
void tree_prefetch_beyond(const struct tree *t, const struct tree_cursor *c, uint64_t items,
			  bool backwards);
/* Prefetches the lowest nodes for at most TREE_GROUP_MAX searches by the keys and names of these
 * items. The tree must have several leaves, and not be ordered by hash. */
void tree_prefetch_finds(const struct tree *t, const struct item *wanted, unsigned count);
/* Prefetches what an insertion with this key reads. The tree must be ordered by hash. */
void tree_prefetch_insert(const struct tree *t, uint64_t key);
/* Completes at most TREE_GROUP_MAX hints, which have only their keys, and prefetches what searches
 * for them read, or what edits write. The tree must be ordered by hash, and not be empty. */
void tree_prefetch_group(const struct tree *t, struct tree_hint *hints, unsigned count,
			 bool writes);
/* As tree_find(), for the key of a hint. */
bool tree_find_hinted(const struct tree *t, const struct tree_hint *hint, struct span name,
		      struct tree_cursor *c);
/* Returns whether all items have the same key, and sets *key to it. The tree must not be empty. */
bool tree_has_one_key(const struct tree *t, uint64_t *key);
uint64_t tree_rank(const struct tree_cursor *c);
/* Returns whether the cursor is past the last item, or the tree is empty. */
bool tree_at_end(const struct tree_cursor *c);
/* Finds the first item of this name by linear search. Returns false if there is none. */
bool tree_find_linear(const struct tree *t, struct span name, struct tree_cursor *c);
/* Moves the cursor to the nearest item of this name, among the *left items that begin with its own
 * and go on in this direction. Backwards, so many must exist. Subtracts those that it has passed
 * from *left, and returns false if it has passed all. The names must be texts. buffer is for
 * tree_open(). */
bool tree_find_within(struct tree_cursor *c, struct span name, bool backwards, uint64_t *left,
		      struct leaf_buffer *buffer);
/* Returns the item, which must exist. Its texts are valid until the next edit. Those made from
 * numbers lie in the cursor, until the next call. */
struct item tree_item(struct tree_cursor *c);
/* Does the same with other room for the digits. The tree must not have KEY_NUMBER. */
static inline struct item
tree_item_in(const struct tree_cursor *c, struct digits *digits)
{
	return leaf_item(c->at[0].node, c->at[0].index, c->skip, digits);
}

/* Returns whether such a text is the tree's own, and so stays valid until the next edit. */
static inline bool
tree_text_lasts(const struct tree_cursor *c, struct span text)
{
	return c->at[0].node->form == LEAF_PLAIN &&
	       (uintptr_t)text.at - (uintptr_t)&c->digits >= sizeof(c->digits);
}
/* As leaf_texts(), for at most max items; the cursor, which must not be at the end, moves behind
 * them. max is at most LEAF_TEXTS_MAX. Returns 0 if the next
 * item has a blob, is long or has KEY_NUMBER: use tree_item(). */
unsigned tree_texts(struct tree_cursor *c, uint64_t max, bool names, bool values,
		    struct item_texts *out);
/* A *run* is the cursor's item and some that follow or precede it in the same leaf. This writes a
 * run of at most max > 0 items to out, in the direction's order, and returns their number. The
 * cursor stays. Items with KEY_NUMBER get no name. */
unsigned tree_run(const struct tree_cursor *c, uint64_t max, bool backwards, struct item_run *out);
/* Moves the cursor past a run, as tree_next() or tree_prev() does past one item. */
void tree_pass_run(struct tree_cursor *c, unsigned count, bool backwards);
/* Writes the keys of a run of at most max items, and moves the cursor behind them. Returns their
 * number, which is 0 at the end. */
unsigned tree_keys(struct tree_cursor *c, unsigned max, uint64_t *out);
/* Moves the cursor, which is at rank from, forward to rank to. */
void tree_advance(const struct tree *t, struct tree_cursor *c, uint64_t from, uint64_t to);
/* As leaf_value_blobs(), for at most max items from the cursor on. Returns how many; the cursor
 * stays. */
unsigned tree_value_blobs(struct tree_cursor *c, unsigned max, const struct blob **out);
/* Moves to the next item, or to the end. Returns false if the cursor was at the end already. */
bool tree_next(struct tree_cursor *c);
/* Moves to the previous item. If there is none, returns false and the cursor stays. */
bool tree_prev(struct tree_cursor *c);

/* Inserts before the cursor, which is then at the new item. Texts that are too long for a leaf
 * become blobs. If the item has a blob already, that gets a reference. Other texts are copied, and
 * must not lie in this tree's leaves. Returns false if there is no memory. */
bool tree_insert(struct allocator *a, struct tree *t, struct tree_cursor *c,
		 const struct item *item);
/* Copies the nodes with other references that an edit at the cursor would change, and
 * decompresses its leaf. After that tree_remove() there cannot fail. Returns false if there is no
 * memory. */
bool tree_own(struct allocator *a, struct tree *t, struct tree_cursor *c);
/* Removes the item; the cursor is then at the next one. Returns false if there is no memory, which
 * can only happen if the tree has other references or compressed leaves. */
bool tree_remove(struct allocator *a, struct tree *t, struct tree_cursor *c);
/* Does the same for a run (tree_run()). */
bool tree_remove_run(struct allocator *a, struct tree *t, struct tree_cursor *c, unsigned count,
		     bool backwards);
/* Replaces the item by one with the same name and another key, whose texts are as for
 * tree_insert(). The path must be unshared (tree_own()), and the cursor is invalid afterwards.
 * Returns false without memory. */
bool tree_set_key(struct allocator *a, struct tree *t, struct tree_cursor *c,
		  const struct item *item);
/* Removes count items from this rank on, in a time that does not depend on their number. The caller
 * must first take a tree_ref(); releasing that frees the removed items. Returns false if there is
 * no memory. */
bool tree_cut(struct allocator *a, struct tree *t, uint64_t rank, uint64_t count);
/* These replace the item's value, or its name in a list. They return false without memory. */
bool tree_set_value(struct allocator *a, struct tree *t, struct tree_cursor *c, struct span value);
bool tree_set_name(struct allocator *a, struct tree *t, struct tree_cursor *c, struct span name);

/* Replaces the item's value blob, and takes over the caller's reference to the new one. The path
 * must be unshared (tree_own()). The old blob is not released. */
void tree_replace_value_blob(const struct tree_cursor *c, struct blob *blob);

/* Returns another reference to the sequence as it is now (rule "Path copying"), to be released like
 * any tree. */
struct tree tree_ref(const struct tree *t);
/* Copies all nodes and blobs that have other references. Returns false if there is no memory. */
bool tree_unshare(struct allocator *a, struct tree *t);
/* Frees up to *steps nodes and subtracts their number from *steps. A leaf with many blobs counts as
 * several nodes. What a snapshot needs is handed over instead. kind is that of the reference to
 * the root. Returns true if the tree is empty. */
bool tree_release_some(struct allocator *a, struct tree *t, enum reference_kind kind,
		       unsigned *steps);
void tree_release(struct allocator *a, struct tree *t);
/* Offers the leaf with this rank, its blobs and the nodes above it to allocator.move, unless they
 * have other references. The leaf and each blob take one of *steps. Returns the rank behind that
 * leaf. The rank must be below t->count. */
uint64_t tree_move_leaf(struct allocator *a, struct tree *t, uint64_t rank, unsigned *steps);
/* Returns the memory of all nodes and their blobs, as the allocator counts it. For a
 * large tree it is estimated from at least so many leaves. With 0 it visits the whole tree. */
size_t tree_memory(const struct allocator *a, const struct tree *t, uint64_t samples);
/* Returns the part of that for the leaf which begins at *rank, and sets *rank behind it. */
size_t tree_leaf_memory(const struct allocator *a, const struct tree *t, uint64_t *rank,
			unsigned *steps);
/* Asserts every invariant. */
void tree_check(const struct tree *t);
