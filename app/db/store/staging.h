/* app/db/store/staging.h - the items that a builder (builder.h) has not written to a tree yet. They
 * can be found by name, and sorted. The caller passes the same allocator each time, and a function
 * that returns false has found no memory. */
#pragma once
#include <string.h>

#include "app/db/store/buffer.h"
#include "app/db/store/leaf.h"

struct staged {
	uint64_t key;
	uint32_t hash; /* of the name */
	uint32_t at;   /* in texts: the two lengths, the name and the value, as a leaf has them */
};

struct staging { /* all zero: empty */
	/* Room for 2 * room more follows the items. It holds the index, until a sort needs it. */
	struct staged *items;
	uint32_t count, room;
	uint32_t indexed; /* the index has the items before this one */
	bool has_blobs;
	struct buffer texts;
};

/* Makes room for so many items in all. */
bool staging_reserve(struct staging *s, struct allocator *a, uint32_t count);
/* Copies a name and a value, and sets *at. A text that is too long for a leaf becomes a blob. */
bool staging_texts(struct staging *s, struct allocator *a, const struct item *item, uint32_t *at);
/* Returns the item of this name, or NULL. */
struct staged *staging_find(struct staging *s, uint32_t hash, struct span name);
/* Returns whether these hashes of names, at most SMALL_MAX, are all different. */
bool hashes_differ(const uint32_t *hashes, uint32_t count);
/* Sorts by key, then by name. After that only staging_item() may be used, until staging_clear(). */
void staging_sort(struct staging *s);
/* Removes all items, and keeps the memory. */
void staging_clear(struct staging *s, struct allocator *a);
void staging_free(struct staging *s, struct allocator *a);

static inline const uint8_t *
staging_text(const uint8_t *at, uint8_t length, struct span *text, struct blob **blob)
{
	*text = (struct span){at, length};
	*blob = NULL;
	if (length != LEAF_BLOB)
		return at + length;
	memcpy(blob, at, sizeof(*blob));
	*text = (struct span){(*blob)->bytes, (*blob)->len};
	return at + sizeof(*blob);
}

/* The texts are valid until the next change. */
static inline struct item
staging_item(const struct staging *s, const struct staged *staged)
{
	struct item item = {.key = staged->key};
	const uint8_t *lengths = s->texts.at + staged->at;
	const uint8_t *at = staging_text(lengths + 2, lengths[0], &item.name, &item.name_blob);
	staging_text(at, lengths[1], &item.value, &item.value_blob);
	return item;
}
