/* app/db/store/time_index.c - twins with the same time have items by time that differ only in a
 * number behind the hash. Those items are interchangeable: the nth stands for the nth such twin. */
#include "app/db/store/time_index.h"

#include "app/db/store/collection_forms.h"
#include "proto/base/assert.h"

#define HASH_SIZE      sizeof(uint32_t)
#define ANONYMOUS_SIZE sizeof(uint64_t)     /* of the value of an item by field */
#define NAMED_SIZE     (ANONYMOUS_SIZE + 1) /* a name may be empty, so the size tells */
#define NO_NAME        ((struct span){NULL, 0})

struct collection *
time_index_create(struct allocator *a)
{
	struct collection *times = a->alloc(a, sizeof(*times));
	if (times != NULL)
		*times = (struct collection){.type = VALUE_ZSET,
					     .items = tree_empty(pairs_by_hash),
					     .scores = tree_empty(hashes_by_time)};
	return times;
}

/* ---- by time ---- */

static uint32_t
hash_of(const struct item *by_time)
{
	return load_be32(by_time->name.at);
}

/* The cursor is then at the new item. */
static bool
add_by_time(struct allocator *a, struct tree *t, uint32_t hash, uint64_t at_ms,
	    struct tree_cursor *at)
{
	uint8_t name[2 * HASH_SIZE];
	struct item item = {.key = at_ms, .name = {name, HASH_SIZE}};
	store_be32(name, hash);
	for (uint32_t number = 0; tree_find(t, at_ms, item.name, at); number++) {
		store_be32(name + HASH_SIZE, number);
		item.name.len = sizeof(name);
	}
	return tree_insert(a, t, at, &item);
}

/* Finds an item, which must exist, and prepares its removal. */
static bool
own_by_time(struct allocator *a, struct tree *t, uint32_t hash, uint64_t at_ms,
	    struct tree_cursor *at)
{
	uint8_t name[HASH_SIZE];
	store_be32(name, hash);
	tree_find(t, at_ms, (struct span){name, sizeof(name)}, at);
	return tree_own(a, t, at);
}

static void
remove_owned(struct allocator *a, struct tree *t, struct tree_cursor *at)
{
	bool removed = tree_remove(a, t, at);
	ASSERT(removed);
}

/* ---- by field ---- */

static bool
add_by_field(struct allocator *a, struct tree *t, struct field_id field, bool named, uint64_t at_ms)
{
	uint8_t value[NAMED_SIZE] = {0};
	struct tree_cursor at;
	struct item item = {.key = field.hash,
			    .name = named ? field.name : NO_NAME,
			    .value = {value, named ? NAMED_SIZE : ANONYMOUS_SIZE}};
	store_le64(value, at_ms);
	if (tree_find(t, item.key, item.name, &at)) /* a twin with the empty name gets named */
		return tree_set_value(a, t, &at, item.value);
	return tree_insert(a, t, &at, &item);
}

static bool
find_anonymous(const struct collection *times, uint32_t hash, struct tree_cursor *at)
{
	return tree_find(&times->items, hash, NO_NAME, at) &&
	       tree_item(at).value.len == ANONYMOUS_SIZE;
}

static uint64_t
time_at(struct tree_cursor *at)
{
	return load_le64(tree_item(at).value.at);
}

/* Returns a field's time, and sets the cursor to its item by field. */
static uint64_t
find_time(const struct collection *times, struct field_id field, struct tree_cursor *at)
{
	bool found = find_anonymous(times, field.hash, at) ||
		     tree_find_near(&times->items, field.hash, field.name, at);
	return found ? time_at(at) : FIELD_FOREVER;
}

/* ---- both ---- */

bool
time_index_admit_twin(struct allocator *a, struct collection *c, uint32_t hash)
{
	struct collection *times = c->times;
	struct tree_cursor at, twin;
	if (!find_anonymous(times, hash, &at))
		return true;
	tree_find(&c->items, hash, NO_NAME, &twin);
	struct field_id field = {hash, tree_item(&twin).name};
	if (!tree_own(a, &times->items, &at) ||
	    !add_by_field(a, &times->items, field, true, time_at(&at)))
		return false;
	if (find_anonymous(times, hash, &at))
		remove_owned(a, &times->items, &at);
	return true;
}

uint64_t
time_index_get(const struct collection *c, struct field_id field)
{
	struct tree_cursor at;
	return find_time(c->times, field, &at);
}

static bool
add_time(struct allocator *a, struct collection *times, struct field_id field, bool is_twin,
	 uint64_t at_ms)
{
	struct tree_cursor at;
	if (!add_by_time(a, &times->scores, field.hash, at_ms, &at))
		return false;
	if (add_by_field(a, &times->items, field, is_twin, at_ms))
		return true;
	remove_owned(a, &times->scores, &at);
	return false;
}

/* Prepares the edits of a field's items. at is from find_time(), and *by_time is set. */
static bool
own_both(struct allocator *a, struct collection *times, uint32_t hash, uint64_t at_ms,
	 struct tree_cursor *at, struct tree_cursor *by_time)
{
	return own_by_time(a, &times->scores, hash, at_ms, by_time) &&
	       tree_own(a, &times->items, at);
}

bool
time_index_set(struct allocator *a, struct collection *times, struct field_id field, bool is_twin,
	       uint64_t at_ms)
{
	struct tree_cursor at, by_time;
	uint8_t value[NAMED_SIZE] = {0};
	uint64_t before_ms = find_time(times, field, &at);
	if (before_ms == FIELD_FOREVER)
		return add_time(a, times, field, is_twin, at_ms);
	if (before_ms == at_ms)
		return true;
	if (!own_both(a, times, field.hash, before_ms, &at, &by_time) ||
	    !add_by_time(a, &times->scores, field.hash, at_ms, &by_time))
		return false;
	store_le64(value, at_ms);
	bool done = own_by_time(a, &times->scores, field.hash, before_ms, &by_time) &&
		    tree_remove(a, &times->scores, &by_time) &&
		    tree_set_value(a, &times->items, &at,
				   (struct span){value, tree_item(&at).value.len});
	ASSERT(done);
	return true;
}

bool
time_index_own(struct allocator *a, struct collection *c, struct field_id field)
{
	struct tree_cursor at, by_time;
	uint64_t at_ms = find_time(c->times, field, &at);
	return at_ms == FIELD_FOREVER || own_both(a, c->times, field.hash, at_ms, &at, &by_time);
}

bool
time_index_remove(struct allocator *a, struct collection *c, struct field_id field)
{
	struct collection *times = c->times;
	struct tree_cursor at, by_time;
	uint64_t at_ms = find_time(times, field, &at);
	if (at_ms == FIELD_FOREVER)
		return true;
	if (!own_both(a, times, field.hash, at_ms, &at, &by_time))
		return false;
	remove_owned(a, &times->scores, &by_time);
	remove_owned(a, &times->items, &at);
	return true;
}

void
time_index_field(const struct collection *c, const struct tree_cursor *by_time,
		 struct tree_cursor *field)
{
	struct tree_cursor at = *by_time;
	const struct item timed = tree_item(&at);
	const uint32_t hash = hash_of(&timed);
	uint32_t nth = 0;
	tree_find(&c->items, hash, NO_NAME, field);
	for (; tree_prev(&at); nth++) {
		struct item before = tree_item(&at);
		if (before.key != timed.key || hash_of(&before) != hash)
			break;
	}
	for (;; tree_next(field)) {
		struct item item = tree_item(field);
		ASSERT(item.key == hash);
		if (time_index_get(c, (struct field_id){hash, item.name}) == timed.key &&
		    nth-- == 0)
			return;
	}
}
