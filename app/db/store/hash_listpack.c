/* app/db/store/hash_listpack.c - each element of a listpack can be found only when the length of
 * the one before has been loaded. Copying and hashing in the same loop use that waiting time. */
#include "app/db/store/hash_listpack.h"

#include "app/db/store/collection_forms.h"
#include "app/db/store/staging.h"
#include "app/db/store/tree_fill.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"
#include "proto/base/copy.h"
#include "proto/base/prefetch.h"
#include "proto/rdb/listpack.h"

#define WIDE_COPY 32u /* bytes */
/* Bytes that are prefetched. The processor would drop most prefetches of a whole leaf. */
#define TEXTS_AHEAD 1280u

static inline const struct tree_node *
leaf_at(const struct tree *t, uint64_t rank)
{
	struct tree_cursor at;
	if (t->root->level == 0)
		return t->root;
	tree_seek(t, rank, &at);
	return at.at[0].node;
}

/* Equal hashes should have equal DUMP payloads, so the number of leaves does not matter. */
bool
hash_fits_listpack(const struct collection *c)
{
	const struct tree_node *leaf;
	size_t size = sizeof(*leaf);
	if (c->type != VALUE_HASH || c->encoding != ENCODING_LISTPACK || c->items.shape.scattered)
		return false;
	for (uint64_t rank = 0; rank < c->items.count; rank += leaf->count) {
		leaf = leaf_at(&c->items, rank);
		size += leaf_packed_size(leaf) - sizeof(*leaf);
		if (size > LEAF_MAX || leaf->had_blobs)
			return false;
	}
	return true;
}

static NOINLINE uint8_t *
put_items_with_numbers(uint8_t *to, const struct tree_node *leaf)
{
	for (struct leaf_walk w = {0}; leaf_walk(leaf, &w);) {
		to += listpack_put_inline(to, w.item.name);
		to += listpack_put_inline(to, w.item.value);
	}
	return to;
}

static inline uint8_t *
put_items(uint8_t *to, const struct tree_node *leaf)
{
	const uint8_t *texts = (const uint8_t *)leaf + leaf->size;
	const uint8_t *lengths = leaf->bytes, *end = lengths + 2 * (size_t)leaf->count;
	prefetch_to_read(texts - (leaf->live < TEXTS_AHEAD ? leaf->live : TEXTS_AHEAD), texts);
	for (; lengths < end; lengths += 2) {
		size_t name = lengths[0], value = lengths[1];
		texts -= name + value;
		__builtin_prefetch((const void *)((uintptr_t)texts - TEXTS_AHEAD));
		to += listpack_put_inline(to, (struct span){texts, name});
		to += listpack_put_inline(to, (struct span){texts + name, value});
	}
	return to;
}

size_t
hash_to_listpack(const struct collection *c, uint8_t at[HASH_LISTPACK_MAX])
{
	const struct tree_node *leaf;
	uint8_t *to = at + LISTPACK_HEAD_SIZE;
	ASSERT(c->items.count <= SMALL_MAX);
	for (uint64_t rank = 0; rank < c->items.count; rank += leaf->count) {
		leaf = leaf_at(&c->items, rank);
		to = leaf->had_numbers ? put_items_with_numbers(to, leaf) : put_items(to, leaf);
	}
	listpack_seal(at, (size_t)(to - at) + 1, 2 * (uint64_t)c->items.count);
	return (size_t)(to - at) + 1;
}

/* Copies a text so that it ends at end. If bytes before it can be read, it may also overwrite so
 * many before its place, which saves the branches on its length. */
static inline void
put_text(uint8_t *end, struct span text, bool is_wide)
{
	if (is_wide && text.len <= WIDE_COPY)
		memcpy(end - WIDE_COPY, text.at + text.len - WIDE_COPY, WIDE_COPY);
	else
		copy_short(end - text.len, text.at, text.len);
}

/* Sets the header of a leaf whose places end at place, and whose texts begin at low. */
static inline void
set_ends(struct tree_node *leaf, const uint8_t *place, const uint8_t *low)
{
	leaf->count = (uint16_t)((place - leaf->bytes) / 2);
	leaf->low = (uint16_t)(low - (uint8_t *)leaf);
	leaf->live = (uint16_t)(LEAF_MAX - leaf->low);
}

/* Fills an empty leaf of LEAF_MAX bytes with the count items that the listpack announces. */
static bool
read_items(struct tree_node *leaf, const struct collection_rules *rules, struct span blob,
	   unsigned count)
{
	uint32_t hashes[SMALL_MAX], *hash = hashes;
	size_t len_max =
		rules->hash_value_max < ITEM_INLINE_MAX ? rules->hash_value_max : ITEM_INLINE_MAX;
	const uint8_t *at = blob.at + LISTPACK_HEAD_SIZE, *end = blob.at + blob.len - 1;
	uint8_t *place = leaf->bytes, *const places_end = place + 2 * (size_t)count;
	uint8_t *low = (uint8_t *)leaf + LEAF_MAX;
	/* The digits of an integer also have WIDE_COPY bytes before them. */
	struct {
		uint8_t before[WIDE_COPY];
		char name[NUMBER_SIZE_MAX], value[NUMBER_SIZE_MAX];
	} digits;
	for (; place < places_end; place += 2) {
		struct span name, value;
		bool is_wide = (size_t)(at - blob.at) >= WIDE_COPY;
		if (!listpack_take(&at, end, digits.name, &name) ||
		    !listpack_take(&at, end, digits.value, &value) || name.len > len_max ||
		    value.len > len_max ||
		    name.len + value.len + WIDE_COPY > (size_t)(low - places_end))
			return false;
		*hash++ = short_name_hash(rules, name);
		if (text_may_be_number(name) || text_may_be_number(value)) {
			set_ends(leaf, place, low);
			leaf_push(leaf, &(struct item){.name = name, .value = value});
			low = (uint8_t *)leaf + leaf->low;
			continue;
		}
		place[0] = (uint8_t)name.len;
		place[1] = (uint8_t)value.len;
		put_text(low, value, is_wide);
		put_text(low - value.len, name, is_wide);
		low -= name.len + value.len;
	}
	set_ends(leaf, place, low);
	return at == end && hashes_differ(hashes, count);
}

bool
hash_from_listpack(struct allocator *a, const struct collection_rules *rules, struct collection *c,
		   struct span blob)
{
	struct tree_filler filler;
	DASSERT(c->type == VALUE_HASH && c->items.count == 0);
	if (blob.len > HASH_LISTPACK_MAX || !listpack_is_framed(blob))
		return false;
	unsigned count = listpack_announced(blob) / 2;
	if (listpack_announced(blob) % 2 != 0 || count > SMALL_MAX ||
	    count > rules->hash_entries_max)
		return false;
	tree_fill_begin(&filler, a, &c->items, 0);
	return read_items((struct tree_node *)filler.leaf, rules, blob, count) &&
	       tree_fill_end(&filler);
}
