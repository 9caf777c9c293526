/* app/db/exec/tracking/table.c - a hash table of keys for each slot, and a sorted array of session
 * ids for each key. */
#include "app/db/exec/tracking/table.h"

#include <string.h>

struct key_table *
key_table_create(struct allocator *a)
{
	struct key_table *t = a->alloc(a, sizeof(*t));
	if (t != NULL)
		memset(t, 0, sizeof(*t));
	return t;
}

struct tracked_key *
key_table_find(const struct key_table *t, const struct key *key)
{
	const struct chain_table *keys = key_table_slot(t, key->slot);
	struct chain_node *node;
	if (keys == NULL)
		return NULL;
	LIST_FOREACH (node, chain_table_bucket(keys, key->hash), link) {
		struct tracked_key *k = (struct tracked_key *)node;
		if (node->hash == key->hash &&
		    span_equal((struct span){k->name, k->len}, (struct span){key->at, key->len}))
			return k;
	}
	return NULL;
}

struct tracked_key *
key_table_pick(const struct key_table *t, uint32_t slot, uint64_t random)
{
	const struct chain_table *keys = key_table_slot(t, slot);
	if (keys == NULL)
		return NULL;
	while (LIST_EMPTY(chain_table_bucket(keys, random)))
		random++;
	return (struct tracked_key *)LIST_FIRST(chain_table_bucket(keys, random));
}

static struct chain_table *
open_slot(struct key_table *t, struct allocator *a, uint16_t slot)
{
	struct chain_table *keys = key_table_slot(t, slot);
	if (keys != NULL)
		return keys;
	keys = a->alloc(a, sizeof(*keys));
	if (keys != NULL)
		chain_table_init(keys);
	atomic_store_explicit(&t->slots[slot], keys, memory_order_relaxed);
	return keys;
}

static bool
add_key(struct key_table *t, struct allocator *a, const struct key *key, uint64_t id)
{
	struct tracked_key *k = a->alloc(a, sizeof(*k) + key->len);
	struct chain_table *keys = k != NULL ? open_slot(t, a, key->slot) : NULL;
	if (keys == NULL) {
		a->release(a, k, sizeof(*k) + key->len);
		return false;
	}
	*k = (struct tracked_key){.node.hash = key->hash,
				  .ids = &k->only_id,
				  .only_id = id,
				  .count = 1,
				  .room = 1,
				  .len = key->len,
				  .slot = key->slot};
	if (key->len > 0)
		memcpy(k->name, key->at, key->len);
	chain_table_add(keys, a, &k->node);
	atomic_fetch_add_explicit(&t->keys, 1, memory_order_relaxed);
	atomic_fetch_add_explicit(&t->items, 1, memory_order_relaxed);
	return true;
}

/* Returns the index of the first id that is not lower than this one. */
static uint32_t
place_of(const struct tracked_key *k, uint64_t id)
{
	uint32_t low = 0, high = k->count;
	while (low < high) {
		uint32_t middle = low + (high - low) / 2;
		if (k->ids[middle] < id)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static void
free_ids(struct allocator *a, struct tracked_key *k)
{
	if (k->ids != &k->only_id)
		a->release(a, k->ids, k->room * sizeof(k->ids[0]));
}

/* Makes room in a full array. It grows unless half of it has become free, so that filtering stays
 * cheap on average. */
static bool
make_room(struct key_table *t, struct allocator *a, struct tracked_key *k,
	  const struct id_filter *filter)
{
	uint32_t kept = 0;
	for (uint32_t i = 0; i < k->count; i++)
		if (filter->keeps(filter->owner, k->ids[i]))
			k->ids[kept++] = k->ids[i];
	atomic_fetch_sub_explicit(&t->items, k->count - kept, memory_order_relaxed);
	k->count = kept;
	if (kept <= k->room / 2)
		return true;
	uint64_t *ids = a->alloc(a, 2 * sizeof(*ids) * k->room);
	if (ids == NULL)
		return kept < k->room;
	memcpy(ids, k->ids, kept * sizeof(*ids));
	free_ids(a, k);
	k->ids = ids;
	k->room *= 2;
	return true;
}

bool
key_table_add(struct key_table *t, struct allocator *a, const struct key *key, uint64_t id,
	      const struct id_filter *filter)
{
	struct tracked_key *k = key_table_find(t, key);
	if (k == NULL)
		return add_key(t, a, key, id);
	uint32_t at = place_of(k, id);
	if (at < k->count && k->ids[at] == id)
		return true;
	if (k->count == k->room) {
		if (!make_room(t, a, k, filter))
			return false;
		at = place_of(k, id);
	}
	memmove(&k->ids[at + 1], &k->ids[at], (k->count - at) * sizeof(k->ids[0]));
	k->ids[at] = id;
	k->count++;
	atomic_fetch_add_explicit(&t->items, 1, memory_order_relaxed);
	return true;
}

void
key_table_remove(struct key_table *t, struct allocator *a, struct tracked_key *k)
{
	struct chain_table *keys = key_table_slot(t, k->slot);
	chain_table_remove(keys, a, &k->node);
	if (keys->count == 0) {
		atomic_store_explicit(&t->slots[k->slot], NULL, memory_order_relaxed);
		a->release(a, keys, sizeof(*keys));
	}
	atomic_fetch_sub_explicit(&t->keys, 1, memory_order_relaxed);
	atomic_fetch_sub_explicit(&t->items, k->count, memory_order_relaxed);
	free_ids(a, k);
	a->release(a, k, sizeof(*k) + k->len);
}

bool
key_table_free_some(struct key_table *t, struct allocator *a, uint64_t count)
{
	while (key_table_count(t) > 0) {
		/* The count is scattered, so that no long run of empty buckets builds up. */
		uint64_t random = key_table_count(t) * UINT64_C(0x9e3779b97f4a7c15) >> 32;
		struct tracked_key *k = key_table_pick(t, t->cursor, random);
		if (k == NULL)
			t->cursor = (t->cursor + 1) % SLOT_COUNT;
		else if (count-- == 0)
			return false;
		else
			key_table_remove(t, a, k);
	}
	a->release(a, t, sizeof(*t));
	return true;
}
