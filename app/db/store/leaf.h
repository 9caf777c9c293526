/* app/db/store/leaf.h - a number of items of a collection, stored in order in one piece of memory.
 *
 *
 *     +--------+---------------------+- - - - - -+------------------------------+
 *     | header | place 0, place 1 .. |   free    | .. texts 2, texts 1, texts 0 |
 *     +--------+---------------------+- - - - - -+------------------------------+
 *                                                ^ low
 *     place:   key, [offset of the texts 2 B], length of the name 1 B, [length of the value 1 B]
 *     texts:   name, [value]                          a length of LEAF_BLOB: the address of a
 *                                                     struct blob instead
 *
 * Texts are stored in the order of the items, as drawn, and found by adding up lengths. This takes
 * the least memory, but inserting or removing an item moves the texts behind it. For large
 * collections, whose leaves are seldom in a cache, they are scattered instead: in the order in
 * which they were added, with an offset in each place.
 *
 * If shape_is_compact(), each text of two or more characters that number_parse() accepts is stored
 * as a *number*: an integer of 1 to 8 bytes, with LEAF_NUMBER + 0 to 7 in place of a length.
 * Readers get its text in a struct digits of their own.
 *
 * A leaf of a list is *wide* if it has a long element. Its texts are then scattered, and such an
 * element has LEAF_LONG in its place, and a length of two bytes before its text.
 *
 * - A leaf is never larger than leaf_max(). Any LEAF_ITEMS_MIN items fit in one, however long their
 *   texts are, and any two in a wide one.
 * - Removing an item leaves a hole in scattered texts. leaf_append() does not copy holes.
 * A leaf is also a node of a tree (tree.h), which counts its references.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/db/store/allocator.h"
#include "app/db/store/blob.h"
#include "proto/base/bytes.h"
#include "proto/base/number.h"
#include "proto/base/span.h"

#define LEAF_MAX        4096u
#define LEAF_WIDE_MAX   8192u
#define LEAF_RUN_MAX    16u  /* items that leaf_items() returns at once */
#define LEAF_TEXTS_MAX  128u /* the same for leaf_texts() */
#define LEAF_ITEMS_MIN  7u
#define LEAF_NO_GUESS   UINT16_MAX
#define ITEM_INLINE_MAX 239u  /* longer names and values are stored in blobs */
#define ITEM_LONG_MAX   4080u /* the same for the elements of a list */
#define LEAF_NUMBER     240u
#define LEAF_LONG       254u /* in place of a length: the text begins with it */
#define LEAF_BLOB       255u /* in place of a length: the text is a blob */

enum key_form {
	KEY_PLAIN,
	/* Made by number_key() and stored as an integer. Items have no texts: the name is the
	 * integer. With has_value, four bytes follow it in the place (label_tree.h). */
	KEY_NUMBER,
	KEY_SCORE, /* made by score_key() from integers, and stored as those */
};

/* What all items of a tree have in common. */
struct shape {
	uint8_t key_size : 4; /* bytes; 0: ordered by position alone */
	uint8_t key_form : 2; /* enum key_form */
	uint8_t has_value : 1;
	uint8_t scattered : 1;
};

/* Returns whether the keys are hashes of the names, and so evenly spread below 2^32. */
static inline bool
shape_is_by_hash(struct shape shape)
{
	return shape.scattered && shape.key_size == sizeof(uint32_t);
}

/* Returns whether items have only a name and a position, so that leaves may be wide. */
static inline bool
shape_is_of_list(struct shape shape)
{
	return shape.key_size == 0 && !shape.has_value;
}

/* Returns whether it is that of a list or a small collection, in which memory counts most. */
static inline bool
shape_is_compact(struct shape shape)
{
	return shape.key_size == 0 || !(shape.scattered || shape.has_value);
}

/* An edit moves half of a leaf whose texts are not scattered. So the two such trees of a large
 * sorted set, whose leaves are seldom in a cache, have smaller ones. */
static inline size_t
leaf_usual_max(struct shape shape)
{
	if (shape.key_form == KEY_NUMBER)
		return shape.has_value ? LEAF_MAX / 4 : LEAF_MAX;
	return shape.key_size == sizeof(uint64_t) && !shape.scattered ? LEAF_MAX / 2 : LEAF_MAX;
}

static inline size_t
leaf_max(struct shape shape)
{
	return shape.key_size == 0 && shape.scattered ? LEAF_WIDE_MAX : leaf_usual_max(shape);
}

struct item {
	uint64_t key;
	struct span name, value;
	/* These blobs hold the texts, or are NULL for texts in the leaf. An item to be inserted may
	 * have a blob for a text of any length. */
	struct blob *name_blob, *value_blob;
};

/* Room for the texts of one item that are stored as numbers. */
struct digits {
	char name[NUMBER_SIZE_MAX], value[NUMBER_SIZE_MAX];
};

/* Returns whether a text is worth passing to number_parse() when it is stored. */
static inline bool
text_may_be_number(struct span text)
{
	return text.len - 2 <= NUMBER_SIZE_MAX - 2 && text.at[0] <= '9';
}

/* Returns whether an item that has got its blobs needs a wide leaf. */
static inline bool
item_is_long(const struct item *item)
{
	return item->name.len > ITEM_INLINE_MAX && item->name_blob == NULL;
}

enum leaf_form {
	LEAF_PLAIN,
	LEAF_COMPRESSED,   /* tree_compress.h */
	LEAF_DECOMPRESSED, /* a reader's plain copy of such a leaf */
	LEAF_IN_VIEW,      /* it is not allocated (embedded.h) */
};

struct tree_node {
	_Atomic uint32_t references;
	uint16_t size;  /* of the node's memory */
	uint16_t count; /* items, or children */
	uint8_t level;  /* 0: a leaf */
	struct shape shape;
	union {
		uint16_t low; /* of a leaf: where texts begin, counted from the node's first byte */
		uint16_t handed; /* of others: children that were handed over (references.h) */
	};
	uint16_t live;      /* of a leaf: bytes of texts, without holes */
	bool had_blobs : 1; /* of a leaf; false: no text was ever a blob */
	bool had_numbers : 1;
	bool is_incompressible : 1; /* it has been tried since the last removal */
	uint8_t form : 2;           /* enum leaf_form */
	uint8_t place_size;
	uint8_t bytes[];
};
static_assert(sizeof(struct tree_node) == 16, "small collections are counted in bytes");
static_assert(offsetof(struct tree_node, bytes) == 16, "children are aligned");

struct leaf_buffer { /* room for any leaf */
	alignas(struct tree_node) uint8_t bytes[LEAF_WIDE_MAX];
};

/* Returns how many length bytes a place has: one for each text of an item. */
static inline unsigned
leaf_lengths(struct shape shape)
{
	return shape.key_form == KEY_NUMBER ? 0 : 1u + shape.has_value;
}

/* Returns the bytes of one place: its key, its offset if texts are scattered, and its lengths. */
static inline size_t
leaf_place_size(struct shape shape)
{
	if (shape.key_form == KEY_NUMBER)
		return shape.key_size + (shape.has_value ? sizeof(uint32_t) : 0);
	return shape.key_size + (shape.scattered ? sizeof(uint16_t) : 0) + leaf_lengths(shape);
}

/* Returns the unused bytes between the places and the texts. Holes do not count. */
static inline size_t
leaf_free(const struct tree_node *leaf)
{
	return leaf->low - sizeof(*leaf) - (size_t)leaf->count * leaf->place_size;
}

/* Returns how many bytes an item takes, with its place. */
size_t leaf_item_size(struct shape shape, const struct item *item);
/* Returns how large a new leaf with the same items would be. */
size_t leaf_packed_size(const struct tree_node *leaf);
/* Does the same for one with another shape. They may differ only in being wide. */
size_t leaf_packed_size_as(const struct tree_node *leaf, struct shape shape);
/* Returns the shape for a copy of the leaf, which is wide only if that is necessary. */
struct shape leaf_least_shape(const struct tree_node *leaf);
/* Makes an empty leaf with one reference of size bytes at this address, and returns it. */
static inline struct tree_node *
leaf_init(void *at, struct shape shape, size_t size)
{
	struct tree_node *leaf = at;
	*leaf = (struct tree_node){.references = 1,
				   .size = (uint16_t)size,
				   .shape = shape,
				   .low = (uint16_t)size,
				   .place_size = (uint8_t)leaf_place_size(shape)};
	return leaf;
}

/* Returns an empty leaf with one reference and at least size bytes, header included, or with
 * leaf_max() if that is less. Returns NULL if there is no memory. */
[[nodiscard]] struct tree_node *leaf_create(struct allocator *a, struct shape shape, size_t size);

/* ---- one item ---- */

/* Returns the address of an item's length bytes, which are the end of its place. */
static inline const uint8_t *
leaf_lengths_at(const struct tree_node *leaf, unsigned index)
{
	return leaf->bytes + (index + (size_t)1) * leaf->place_size - leaf_lengths(leaf->shape);
}

extern const uint8_t leaf_text_sizes[UINT8_MAX + 1];

/* Returns the bytes that a text with this length byte takes, unless that is LEAF_LONG. */
static inline size_t
leaf_text_size(uint8_t length)
{
	return leaf_text_sizes[length];
}

/* Does the same for all texts of an item. */
static inline size_t
leaf_lengths_size(struct shape shape, const uint8_t *lengths)
{
	size_t size = 0;
	for (unsigned i = 0; i < leaf_lengths(shape); i++)
		size += leaf_text_size(lengths[i]);
	return size;
}

/* Returns the bytes that one item's texts take in the leaf. */
static inline size_t
leaf_own_size(const struct tree_node *leaf, unsigned index)
{
	const uint8_t *lengths = leaf_lengths_at(leaf, index);
	if (leaf_lengths(leaf->shape) > 0 && __builtin_expect(*lengths == LEAF_LONG, false))
		return sizeof(uint16_t) +
		       load_le16((const uint8_t *)leaf + load_le16(lengths - sizeof(uint16_t)));
	return leaf_lengths_size(leaf->shape, lengths);
}

/* Returns the bytes that the texts of the items [from, to) take in the leaf. */
size_t leaf_texts_size(const struct tree_node *leaf, unsigned from, unsigned to);
/* Returns the bytes of the texts before an item's own. The functions below take this as skip, and
 * ignore it if texts are scattered. */
size_t leaf_skip(const struct tree_node *leaf, unsigned index);
uint64_t leaf_key(const struct tree_node *leaf, unsigned index);
/* Returns the item, whose texts point into the leaf, its blobs or digits. With KEY_NUMBER it has
 * no name. */
struct item leaf_item(const struct tree_node *leaf, unsigned index, size_t skip,
		      struct digits *digits);
void leaf_prefetch_texts(const struct tree_node *leaf, unsigned index, size_t skip);
/* Inserts before the item at index. There must be room: leaf_free() >= leaf_item_size(). Takes
 * ownership of the blobs. */
void leaf_insert(struct tree_node *leaf, unsigned index, size_t skip, const struct item *item);
/* Does the same behind the last item, or returns false if there is no room. */
bool leaf_push(struct tree_node *leaf, const struct item *item);
/* Removes count items from index on. The caller releases their blobs. */
void leaf_remove(struct tree_node *leaf, unsigned index, size_t skip, unsigned count);
/* Replaces a value by one of the same length. Returns false if they are stored in different
 * lengths or forms, or if one of them is a blob. */
bool leaf_overwrite(struct tree_node *leaf, unsigned index, size_t skip, struct span value);

/* Writes another blob's address over the old one. The caller releases the old blob. */
void leaf_replace_value_blob(struct tree_node *leaf, unsigned index, size_t skip,
			     struct blob *blob);

/* ---- several items ---- */

enum leaf_wanted { LEAF_NAMES = 1, LEAF_VALUES = 2 };

struct item_texts {
	struct span at[2 * LEAF_TEXTS_MAX];
	struct digits digits[LEAF_TEXTS_MAX];
};

struct item_run {
	struct item items[LEAF_RUN_MAX];
	struct digits digits[LEAF_RUN_MAX];
};

/* Writes the texts of up to count items to out, from item `from` on. wanted: flags of enum
 * leaf_wanted; with both, each name is followed by its value. Returns the number of items: it stops
 * before one with a blob, a long text or no texts. */
unsigned leaf_texts(const struct tree_node *leaf, unsigned from, size_t skip, unsigned count,
		    unsigned wanted, struct item_texts *out);
/* Writes count items to out, from item `from` on or back, and prefetches their blobs. */
void leaf_items(const struct tree_node *leaf, unsigned from, size_t skip, unsigned count,
		bool backwards, struct item_run *out);
void leaf_keys(const struct tree_node *leaf, unsigned from, unsigned count, uint64_t *out);
/* In a leaf that is ordered by hash, walks from index to the first item with at least this key, or
 * to the end. Prefetches its texts, with writes also what an edit there moves, and returns its
 * index. */
unsigned leaf_prefetch_near(const struct tree_node *leaf, unsigned index, uint32_t key,
			    bool writes);
/* Returns the first index whose item is not below key and name. *found says whether it is equal.
 * guess is the likely result, or LEAF_NO_GUESS. */
unsigned leaf_search(const struct tree_node *leaf, unsigned guess, uint64_t key, struct span name,
		     bool *found);
/* Does the same by a walk from this index, which is faster if the result is near it. */
unsigned leaf_search_near(const struct tree_node *leaf, unsigned index, uint64_t key,
			  struct span name, bool *found);
/* Finds an item by name with a linear search. Returns false if there is none. */
bool leaf_find_linear(const struct tree_node *leaf, struct span name, unsigned *index,
		      size_t *skip);
/* Searches count items for a name, from item `from` on or back. Returns how many it has passed. If
 * that is less than count, *skip is then that of the equal item. */
unsigned leaf_pass_others(const struct tree_node *leaf, unsigned from, size_t *skip, unsigned count,
			  struct span name, bool backwards);
/* Appends items [first, first + count) of another leaf, for which there must be room. Their blobs
 * get no new references. One of the two may be wide. */
void leaf_append(struct tree_node *to, const struct tree_node *from, unsigned first,
		 unsigned count);

/* leaf_walk() sets item to each item in turn, and returns false at the end. Zero this first. */
struct leaf_walk {
	struct item item;
	unsigned next;
	size_t skip;
	struct digits digits;
};
bool leaf_walk(const struct tree_node *leaf, struct leaf_walk *w);
bool leaf_finds_blob(const struct tree_node *leaf);
static inline bool
leaf_has_blobs(const struct tree_node *leaf)
{
	return leaf->had_blobs && leaf_finds_blob(leaf);
}
/* Adds a reference to each blob of the leaf's items. */
void leaf_ref_blobs(const struct tree_node *leaf);
/* Drops a reference to each of them, and returns how many there were. */
unsigned leaf_release_blobs(struct allocator *a, const struct tree_node *leaf);
/* Calls visit for each of them, and returns how many there were. */
unsigned leaf_visit_blobs(struct allocator *a, const struct tree_node *leaf,
			  void (*visit)(struct allocator *a, struct blob *blob));
/* Offers the blobs that have no other reference to allocator.move, and returns their number. */
unsigned leaf_move_blobs(struct allocator *a, struct tree_node *leaf);
/* Replaces the other blobs with copies. Returns false if there was no memory for one. */
bool leaf_own_blobs(struct allocator *a, struct tree_node *leaf);
/* Writes the value blobs of count items to out, and prefetches them. All must be blobs. */
void leaf_value_blobs(const struct tree_node *leaf, unsigned from, size_t skip, unsigned count,
		      const struct blob **out);

/* Compares as memcmp(); if one name begins with the other, the shorter one comes first. */
int name_compare(struct span a, struct span b);
