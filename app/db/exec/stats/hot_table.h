/* app/db/exec/stats/hot_table.h - finds the heaviest of any number of keys in fixed memory.
 *
 * A key's hash selects a bucket, and each bucket runs the Space-Saving algorithm (Metwally, Agrawal
 * and El Abbadi, 2005): a new key replaces the lightest one, and inherits its weight.
 *
 * - A key that has more than 1/HOT_WAYS of its bucket's weight is in the table. Among many light
 *   keys, that is about 0.1 % of all weight.
 * - The weight that is reported is what a key has added since it entered. So it is never too high,
 *   and too low by at most 1/HOT_WAYS of its bucket's weight.
 * - Keys with the same hash of 64 bits count as one.
 *
 * A zeroed table is empty.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/base/span.h"

#define HOT_BUCKETS  128u
#define HOT_WAYS     8u
#define HOT_NAME_MAX 1024u /* bytes; a longer name is cut */

struct allocator;

struct hot_entry {
	uint64_t hash;
	uint64_t weight, inherited; /* weight includes inherited; 0: the entry is free */
	uint8_t *name;
	uint32_t len, size; /* of the name, and of its memory */
};

struct hot_table {
	struct hot_entry buckets[HOT_BUCKETS][HOT_WAYS];
};

struct hot_key {
	struct span name; /* valid until its table changes */
	uint64_t weight;
};

/* Adds to a key's weight. Without memory for its name, a new key is not counted. */
void hot_table_add(struct hot_table *table, struct allocator *a, struct span name, uint64_t hash,
		   uint64_t weight);
/* Writes up to max keys to top, the heaviest first, and returns their number. A key's weights in
 * all the tables add up. */
size_t hot_tables_top(const struct hot_table *const *tables, size_t count, struct hot_key *top,
		      size_t max);
/* Frees the names. */
void hot_table_free(struct hot_table *table, struct allocator *a);
