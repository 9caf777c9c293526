/* app/db/store/hash_listpack.h - converts between a small hash that fits in one leaf and a
 * listpack, each way in one pass. Stock servers save and load such hashes with a plain copy. */
#pragma once
#include "app/db/store/collection.h"

/* A text takes up to 4 bytes more in a listpack, whose header is shorter than a leaf's. */
#define HASH_LISTPACK_MAX (LEAF_MAX + 2 * SMALL_MAX * 4)

/* Returns whether hash_to_listpack() can take the collection. */
bool hash_fits_listpack(const struct collection *c);
/* Writes the listpack that a stock server would have, and returns its size. */
size_t hash_to_listpack(const struct collection *c, uint8_t at[HASH_LISTPACK_MAX]);
/* Validates a listpack of fields and values, and gives them to an empty hash. Returns false, and
 * leaves the hash empty, if they are not those of a small hash of one leaf or there is no memory,
 * and very rarely without a reason. The builder then has to decide. */
bool hash_from_listpack(struct allocator *a, const struct collection_rules *rules,
			struct collection *c, struct span blob);
