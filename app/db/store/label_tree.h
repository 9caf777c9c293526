/* app/db/store/label_tree.h - a tree whose items are a hash and a label of 32 bits each, without
 * texts. It is ordered by hash alone. Items with the same hash are *twins*, in no certain order. */
#pragma once
#include "app/db/store/staging.h"
#include "app/db/store/tree.h"
#include "proto/base/bytes.h"

static const struct shape labels_by_hash = {.key_size = 4, .key_form = KEY_NUMBER, .has_value = 1};

/* The leaves store signed numbers, so the least hash is the least of those. */
static inline uint32_t
label_place_hash(const uint8_t *place)
{
	return load_le32(place) ^ (uint32_t)INT32_MIN;
}

static inline uint8_t *
label_place(const struct tree_cursor *at)
{
	return at->at[0].node->bytes + at->at[0].index * leaf_place_size(labels_by_hash);
}

/* The cursor must be at an item. A label may be overwritten after tree_own(). */
static inline uint8_t *
label_bytes(const struct tree_cursor *at)
{
	return label_place(at) + sizeof(uint32_t);
}

static inline uint32_t
label_at(const struct tree_cursor *at)
{
	return load_le32(label_bytes(at));
}

static inline uint32_t
label_hash_at(const struct tree_cursor *at)
{
	return label_place_hash(label_place(at));
}

static inline bool
label_has_hash(const struct tree_cursor *at, uint32_t hash)
{
	return !tree_at_end(at) && label_hash_at(at) == hash;
}

/* Returns false if the next item has another hash than the cursor's. */
static inline bool
label_may_have_twin(const struct tree_cursor *at)
{
	const uint8_t *next = label_place(at) + leaf_place_size(labels_by_hash);
	return at->at[0].index + 1u == at->at[0].node->count ||
	       label_place_hash(next) == label_hash_at(at);
}

/* Sets the cursor to the first item with at least this hash, or to the end. */
void label_seek(const struct tree *t, uint32_t hash, struct tree_cursor *at);
/* As tree_prefetch_group() for searches, and tree_find_hinted(). */
void label_prefetch_group(const struct tree *t, struct tree_hint *hints, unsigned count);
void label_seek_hinted(const struct tree *t, const struct tree_hint *hint, struct tree_cursor *at);
/* Prefetches what an edit at this hint moves. That of a whole group would fill the processor's
 * queue, and stop it. So call this LABELS_AHEAD edits before. */
constexpr unsigned LABELS_AHEAD = 2;
void label_prefetch_edit(const struct tree *t, const struct tree_hint *hint);
/* As lookahead_hint(), for each item of a batch in turn. */
const struct tree_hint *label_hint_staged(const struct tree *t, const struct staging *s,
					  uint32_t nth, struct tree_hint hints[TREE_GROUP_MAX],
					  bool writes);
/* Inserts before the cursor, which is from label_seek() or behind a twin. Returns false if there is
 * no memory. */
bool label_insert(struct allocator *a, struct tree *t, struct tree_cursor *at, uint32_t hash,
		  uint32_t label);
/* Adds the hashes of a batch, whose keys are the labels. It changes the batch's keys and order.
 * Without memory it returns false, and the tree has some of them. */
bool label_insert_staged(struct allocator *a, struct tree *t, struct staging *s);
