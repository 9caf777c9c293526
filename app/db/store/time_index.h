/* app/db/store/time_index.h - the expire times of a large hash's fields, without their names.
 *
 *     times->scores   by time    key: the time   name: the hash of the field's name
 *     times->items    by field   key: that hash  value: the time
 *
 * The hash finds the field in the hash's own tree. Fields whose names have the same hash are
 * *twins*. A twin's item by field has its name too; other items by field are *anonymous*.
 *
 * If there is no memory, the times have not changed. c is a hash, and times its index.
 */
#pragma once
#include "app/db/store/collection.h"

#define FIELD_FOREVER UINT64_MAX /* the field does not expire */

struct field_id {
	uint32_t hash; /* its key in c->items */
	struct span name;
};

/* Returns an empty index, or NULL if there is no memory. collection_destroy() frees it. */
[[nodiscard]] struct collection *time_index_create(struct allocator *a);
/* Call this before a twin is added to the hash. Returns false if there is no memory. */
bool time_index_admit_twin(struct allocator *a, struct collection *c, uint32_t hash);

/* For these four, the field must exist, or have been admitted if it is a twin. Those that edit
 * return false if there is no memory. After time_index_own(), time_index_remove() cannot fail. */
uint64_t time_index_get(const struct collection *c, struct field_id field);
bool time_index_set(struct allocator *a, struct collection *times, struct field_id field,
		    bool is_twin, uint64_t at_ms);
bool time_index_own(struct allocator *a, struct collection *c, struct field_id field);
bool time_index_remove(struct allocator *a, struct collection *c, struct field_id field);

/* Sets *field, in c->items, to the field of an item by time. The cursors may be the same. */
void time_index_field(const struct collection *c, const struct tree_cursor *by_time,
		      struct tree_cursor *field);
