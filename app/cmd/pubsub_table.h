/* app/cmd/pubsub_table.h - a chained hash table whose nodes are embedded in the caller's structs.
 *
 * The number of buckets follows the number of nodes. If there is no memory for new buckets, the
 * table keeps its old ones, so adding and removing never fail. An empty table owns no memory.
 */
#pragma once
#include <stdint.h>
#include <string.h>
#include <sys/queue.h>

#include "app/store/allocator.h"

#define PUBSUB_BUCKETS_MIN 64u /* a power of two */

struct pubsub_node {
	LIST_ENTRY(pubsub_node) link;
	uint64_t hash;
};

LIST_HEAD(pubsub_bucket, pubsub_node);

struct pubsub_table {
	struct pubsub_bucket *buckets;
	size_t size, count;                             /* of buckets, and of nodes */
	struct pubsub_bucket first[PUBSUB_BUCKETS_MIN]; /* the buckets of a small table */
};

static inline void
pubsub_table_init(struct pubsub_table *t)
{
	*t = (struct pubsub_table){.buckets = t->first, .size = PUBSUB_BUCKETS_MIN};
}

/* Returns the list that contains all nodes with this hash, among others. */
static inline struct pubsub_bucket *
pubsub_table_bucket(const struct pubsub_table *t, uint64_t hash)
{
	return &t->buckets[hash & (t->size - 1)];
}

static inline void
pubsub_table_resize(struct pubsub_table *t, struct allocator *a, size_t size)
{
	struct pubsub_bucket *old = t->buckets;
	struct pubsub_bucket *buckets =
		size == PUBSUB_BUCKETS_MIN ? t->first : a->alloc(a, size * sizeof(*buckets));
	if (buckets == NULL)
		return;
	memset(buckets, 0, size * sizeof(*buckets));
	for (size_t i = 0; i < t->size; i++)
		for (struct pubsub_node *n = LIST_FIRST(&old[i]), *next; n != NULL; n = next) {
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
pubsub_table_add(struct pubsub_table *t, struct allocator *a, struct pubsub_node *n)
{
	if (++t->count > t->size)
		pubsub_table_resize(t, a, t->size * 2);
	LIST_INSERT_HEAD(pubsub_table_bucket(t, n->hash), n, link);
}

static inline void
pubsub_table_remove(struct pubsub_table *t, struct allocator *a, struct pubsub_node *n)
{
	LIST_REMOVE(n, link);
	if (--t->count < t->size / 8 && t->size > PUBSUB_BUCKETS_MIN)
		pubsub_table_resize(t, a, t->count == 0 ? PUBSUB_BUCKETS_MIN : t->size / 2);
}
