/* app/db/exec/stats/hot_table.c - one Space-Saving table for all keys would need a heap and an
 * index. Small buckets need neither, and an addition looks at HOT_WAYS entries. */
#include "app/db/exec/stats/hot_table.h"

#include <string.h>

#include "app/db/store/allocator.h"

#define NAME_STEP 64u /* an entry keeps its memory for the next name, so that few need a new one */

static bool
set_name(struct hot_entry *e, struct allocator *a, struct span name)
{
	uint32_t len = name.len < HOT_NAME_MAX ? (uint32_t)name.len : HOT_NAME_MAX;
	if (len >= e->size) {
		uint32_t size = (len / NAME_STEP + 1) * NAME_STEP;
		uint8_t *larger = a->resize(a, e->name, e->size, size);
		if (larger == nullptr)
			return false;
		e->name = larger;
		e->size = size;
	}
	memcpy(e->name, name.at, len);
	e->len = len;
	return true;
}

void
hot_table_add(struct hot_table *table, struct allocator *a, struct span name, uint64_t hash,
	      uint64_t weight)
{
	struct hot_entry *bucket = table->buckets[hash % HOT_BUCKETS], *lightest = bucket;
	for (struct hot_entry *e = bucket; e < bucket + HOT_WAYS; e++) {
		if (e->hash == hash && e->weight > 0) {
			e->weight += weight;
			return;
		}
		if (e->weight < lightest->weight)
			lightest = e;
	}
	if (weight == 0 || !set_name(lightest, a, name))
		return;
	lightest->hash = hash;
	lightest->inherited = lightest->weight;
	lightest->weight += weight;
}

/* Returns what the tables have counted for a key. */
static uint64_t
weight_in(const struct hot_table *const *tables, size_t count, uint64_t hash)
{
	uint64_t sum = 0;
	for (size_t i = 0; i < count; i++) {
		const struct hot_entry *bucket = tables[i]->buckets[hash % HOT_BUCKETS];
		for (const struct hot_entry *e = bucket; e < bucket + HOT_WAYS; e++)
			sum += e->hash == hash ? e->weight - e->inherited : 0;
	}
	return sum;
}

/* Inserts a key among the len of top, and returns their new number. */
static size_t
rank(struct hot_key *top, size_t len, size_t max, struct hot_key key)
{
	size_t at = len;
	for (; at > 0 && top[at - 1].weight < key.weight; at--)
		if (at < max)
			top[at] = top[at - 1];
	if (at < max)
		top[at] = key;
	return len < max ? len + 1 : max;
}

size_t
hot_tables_top(const struct hot_table *const *tables, size_t count, struct hot_key *top, size_t max)
{
	size_t len = 0;
	for (size_t i = 0; i < count; i++)
		for (unsigned n = 0; n < HOT_BUCKETS * HOT_WAYS; n++) {
			const struct hot_entry *e = &tables[i]->buckets[n / HOT_WAYS][n % HOT_WAYS];
			/* The first table that has a key ranks it. */
			if (e->weight == 0 || weight_in(tables, i, e->hash) > 0)
				continue;
			uint64_t weight = weight_in(tables + i, count - i, e->hash);
			len = rank(top, len, max, (struct hot_key){{e->name, e->len}, weight});
		}
	return len;
}

void
hot_table_free(struct hot_table *table, struct allocator *a)
{
	for (unsigned n = 0; n < HOT_BUCKETS * HOT_WAYS; n++) {
		const struct hot_entry *e = &table->buckets[n / HOT_WAYS][n % HOT_WAYS];
		a->release(a, e->name, e->size);
	}
}
