/* app/db/store/chain_table.h - a chained hash table whose nodes are embedded in the caller's
 * structs.
 *
 * The number of buckets follows the number of nodes. Each addition and removal moves the nodes of a
 * few buckets to the new array. If there is no memory for that, the table keeps its old one, so
 * adding and removing never fail. An empty table owns no memory.
 */
#pragma once
#include <stdint.h>
#include <sys/queue.h>

#include "app/db/store/allocator.h"

#define CHAIN_BUCKETS_MIN 8u /* a power of two */

struct chain_node {
	LIST_ENTRY(chain_node) link;
	uint64_t hash;
};

LIST_HEAD(chain_bucket, chain_node);

struct chain_array {
	struct chain_bucket *buckets;
	size_t size;
};

struct chain_table {
	struct chain_array now, old; /* old.size is 0 unless the table is being resized */
	size_t moved; /* a hash is in now if its index in the smaller array is below this */
	size_t count; /* of nodes */
	struct chain_bucket first[CHAIN_BUCKETS_MIN]; /* the buckets of a small table */
};

void chain_table_init(struct chain_table *t);
/* Returns the list that contains all nodes with this hash, among others. */
struct chain_bucket *chain_table_bucket(const struct chain_table *t, uint64_t hash);
/* For nodes whose key is a number or an address. No two numbers have the same hash. The second
 * returns the node with that number's hash, or NULL. */
uint64_t chain_hash_number(uint64_t number);
struct chain_node *chain_table_find_number(const struct chain_table *t, uint64_t number);
/* Adds a node whose hash is set. */
void chain_table_add(struct chain_table *t, struct allocator *a, struct chain_node *n);
void chain_table_remove(struct chain_table *t, struct allocator *a, struct chain_node *n);
/* Returns the node after n, or with NULL the first one. The table must not change between calls. */
struct chain_node *chain_table_next(const struct chain_table *t, const struct chain_node *n);
/* Empties the table without looking at its nodes. */
void chain_table_clear(struct chain_table *t, struct allocator *a);

#define CHAIN_FOREACH(n, t)                                                                        \
	for (struct chain_node * (n) = chain_table_next(t, NULL); (n) != NULL;                     \
	     (n) = chain_table_next(t, n))
