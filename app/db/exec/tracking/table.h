/* app/db/exec/tracking/table.h - which sessions have read which keys.
 *
 * Each slot has its own hash table, which belongs to the holder of the slot's lock. Any server may
 * free what another has allocated, so the allocators must be those for keys.
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/db/store/chain_table.h"
#include "app/db/store/keyspace.h"

struct tracked_key {
	struct chain_node node; /* must be first: it is cast back */
	uint64_t *ids;          /* ascending; it points to only_id while room is 1 */
	uint64_t only_id;
	uint32_t count, room, len;
	uint16_t slot;
	uint8_t name[];
};

struct key_table {
	struct key_table *next; /* of a retired table */
	_Atomic uint64_t keys, items;
	/* One server at a time evicts. These two fields are that server's, or the one's that frees
	 * the table. */
	_Atomic bool evicting;
	uint32_t cursor;                                 /* a slot */
	uint64_t keys_after_eviction;                    /* the last one */
	_Atomic(struct chain_table *) slots[SLOT_COUNT]; /* NULL: no key */
};

/* This tells which ids are still of use. */
struct id_filter {
	bool (*keeps)(const void *owner, uint64_t id);
	const void *owner;
};

[[nodiscard]] struct key_table *key_table_create(struct allocator *a); /* NULL: no memory */
/* Frees about count keys of a table that no other server uses. Returns true when it has freed the
 * table itself. */
bool key_table_free_some(struct key_table *t, struct allocator *a, uint64_t count);

/* Records that a session has read the key. Before a key's ids get more room, those that the filter
 * does not keep are dropped. Returns false without memory. */
bool key_table_add(struct key_table *t, struct allocator *a, const struct key *key, uint64_t id,
		   const struct id_filter *filter);
struct tracked_key *key_table_find(const struct key_table *t, const struct key *key);
/* Returns a key of the slot, chosen by random, or NULL if it has none. */
struct tracked_key *key_table_pick(const struct key_table *t, uint32_t slot, uint64_t random);
void key_table_remove(struct key_table *t, struct allocator *a, struct tracked_key *k);

/* Returns the slot's hash table, or NULL if it has no key. Without the slot's lock the result may
 * only be compared with NULL. */
static inline struct chain_table *
key_table_slot(const struct key_table *t, uint32_t slot)
{
	return atomic_load_explicit(&t->slots[slot], memory_order_relaxed);
}

static inline uint64_t
key_table_count(const struct key_table *t)
{
	return atomic_load_explicit(&t->keys, memory_order_relaxed);
}
