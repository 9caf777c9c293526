/* app/db/store/chain_table.c - a table doubles or halves. A new bucket is first written when its
 * nodes arrive, so not even clearing the array is done at once. */
#include "app/db/store/chain_table.h"

#define MOVES_PER_CHANGE 16u /* buckets; a resize ends before the next one is due */
#define SPARSE           8u  /* buckets per node at which the table halves */

void
chain_table_init(struct chain_table *t)
{
	*t = (struct chain_table){.now = {t->first, CHAIN_BUCKETS_MIN}};
}

static size_t
smaller_size(const struct chain_table *t)
{
	return t->old.size < t->now.size ? t->old.size : t->now.size;
}

static const struct chain_array *
array_of(const struct chain_table *t, uint64_t hash)
{
	return t->old.size == 0 || (hash & (smaller_size(t) - 1)) < t->moved ? &t->now : &t->old;
}

struct chain_bucket *
chain_table_bucket(const struct chain_table *t, uint64_t hash)
{
	const struct chain_array *array = array_of(t, hash);
	return &array->buckets[hash & (array->size - 1)];
}

/* Both steps can be undone. */
uint64_t
chain_hash_number(uint64_t number)
{
	uint64_t product = number * UINT64_C(0x9e3779b97f4a7c15);
	return product ^ product >> 32;
}

struct chain_node *
chain_table_find_number(const struct chain_table *t, uint64_t number)
{
	uint64_t hash = chain_hash_number(number);
	struct chain_node *n = LIST_FIRST(chain_table_bucket(t, hash));
	while (n != NULL && n->hash != hash)
		n = LIST_NEXT(n, link);
	return n;
}

static void
release_array(const struct chain_table *t, struct allocator *a, struct chain_array *array)
{
	if (array->size > 0 && array->buckets != t->first)
		a->release(a, array->buckets, array->size * sizeof(*array->buckets));
	*array = (struct chain_array){0};
}

void
chain_table_clear(struct chain_table *t, struct allocator *a)
{
	release_array(t, a, &t->old);
	release_array(t, a, &t->now);
	chain_table_init(t);
}

static void
begin_resize(struct chain_table *t, struct allocator *a, size_t size)
{
	struct chain_bucket *buckets =
		size == CHAIN_BUCKETS_MIN ? t->first : a->alloc(a, size * sizeof(*buckets));
	if (buckets == NULL)
		return;
	t->old = t->now;
	t->now = (struct chain_array){buckets, size};
	t->moved = 0;
}

static void
move_next(struct chain_table *t)
{
	size_t index = t->moved++, step = smaller_size(t);
	for (size_t i = index; i < t->now.size; i += step)
		LIST_INIT(&t->now.buckets[i]);
	for (size_t i = index; i < t->old.size; i += step)
		for (struct chain_node *n = LIST_FIRST(&t->old.buckets[i]), *next; n != NULL;
		     n = next) {
			next = LIST_NEXT(n, link);
			LIST_INSERT_HEAD(&t->now.buckets[n->hash & (t->now.size - 1)], n, link);
		}
}

static void
follow_count(struct chain_table *t, struct allocator *a)
{
	size_t size = t->now.size;
	if (t->old.size == 0 && t->count > size)
		begin_resize(t, a, size * 2);
	else if (t->old.size == 0 && t->count < size / SPARSE && size > CHAIN_BUCKETS_MIN)
		begin_resize(t, a, size / 2);
	for (unsigned i = 0; i < MOVES_PER_CHANGE && t->old.size > 0; i++) {
		move_next(t);
		if (t->moved == smaller_size(t))
			release_array(t, a, &t->old);
	}
}

void
chain_table_add(struct chain_table *t, struct allocator *a, struct chain_node *n)
{
	struct chain_bucket *bucket = chain_table_bucket(t, n->hash);
	LIST_INSERT_HEAD(bucket, n, link);
	t->count++;
	follow_count(t, a);
}

void
chain_table_remove(struct chain_table *t, struct allocator *a, struct chain_node *n)
{
	LIST_REMOVE(n, link);
	if (--t->count == 0)
		chain_table_clear(t, a);
	else
		follow_count(t, a);
}

struct chain_node *
chain_table_next(const struct chain_table *t, const struct chain_node *n)
{
	if (n != NULL && LIST_NEXT(n, link) != NULL)
		return LIST_NEXT(n, link);
	size_t i = n != NULL ? (n->hash & (array_of(t, n->hash)->size - 1)) + 1 : 0;
	for (; i < t->now.size || i < t->old.size; i++)
		if (i < array_of(t, i)->size && !LIST_EMPTY(chain_table_bucket(t, i)))
			return LIST_FIRST(chain_table_bucket(t, i));
	return NULL;
}
