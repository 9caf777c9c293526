/* app/server/chain_table.h - a chained hash table whose nodes are embedded in the caller's structs.
 *
 * The number of buckets follows the number of nodes. If there is no memory for new buckets, the
 * table keeps its old ones, so adding and removing never fail. An empty table owns no memory.
 */
#pragma once
#include <stdint.h>
#include <string.h>
#include <sys/queue.h>

#include "app/store/allocator.h"

#define CHAIN_BUCKETS_MIN 8u /* a power of two */

struct chain_node {
	LIST_ENTRY(chain_node) link;
	uint64_t hash;
};

LIST_HEAD(chain_bucket, chain_node);

struct chain_table {
	struct chain_bucket *buckets;
	size_t size, count;                           /* of buckets, and of nodes */
	struct chain_bucket first[CHAIN_BUCKETS_MIN]; /* the buckets of a small table */
};

static inline void
chain_table_init(struct chain_table *t)
{
	*t = (struct chain_table){.buckets = t->first, .size = CHAIN_BUCKETS_MIN};
}

/* Returns the list that contains all nodes with this hash, among others. */
static inline struct chain_bucket *
chain_table_bucket(const struct chain_table *t, uint64_t hash)
{
	return &t->buckets[hash & (t->size - 1)];
}

static inline void
chain_table_resize(struct chain_table *t, struct allocator *a, size_t size)
{
	struct chain_bucket *old = t->buckets;
	struct chain_bucket *buckets =
		size == CHAIN_BUCKETS_MIN ? t->first : a->alloc(a, size * sizeof(*buckets));
	if (buckets == NULL)
		return;
	memset(buckets, 0, size * sizeof(*buckets));
	for (size_t i = 0; i < t->size; i++)
		for (struct chain_node *n = LIST_FIRST(&old[i]), *next; n != NULL; n = next) {
			next = LIST_NEXT(n, link);
			LIST_INSERT_HEAD(&buckets[n->hash & (size - 1)], n, link);
		}
	if (old != t->first)
		a->release(a, old, t->size * sizeof(*old));
	t->buckets = buckets;
	t->size = size;
}

/* Adds a node whose hash is set. */
static inline void
chain_table_add(struct chain_table *t, struct allocator *a, struct chain_node *n)
{
	if (++t->count > t->size)
		chain_table_resize(t, a, t->size * 2);
	LIST_INSERT_HEAD(chain_table_bucket(t, n->hash), n, link);
}

static inline void
chain_table_remove(struct chain_table *t, struct allocator *a, struct chain_node *n)
{
	LIST_REMOVE(n, link);
	if (--t->count < t->size / 8 && t->size > CHAIN_BUCKETS_MIN)
		chain_table_resize(t, a, t->count == 0 ? CHAIN_BUCKETS_MIN : t->size / 2);
}
