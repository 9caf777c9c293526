/* app/db/store/field_times.c - finds fields by name, and keeps the hash and its index in step. */
#include "app/db/store/field_times.h"

#include <string.h>

#include "app/db/store/collection_forms.h"
#include "proto/base/assert.h"

#define KEY_FOREVER ((UINT64_C(1) << 48) - 1) /* of a small hash's fields that have no time */

/* 0 would mean that no field expires. */
static uint64_t
within_limits(uint64_t at_ms)
{
	return at_ms == 0 ? 1 : at_ms > FIELD_TIME_MAX ? FIELD_TIME_MAX : at_ms;
}

static bool
is_small(const struct collection *timed)
{
	return !collection_has_index(timed);
}

static uint64_t
time_of_small(uint64_t key)
{
	return key == KEY_FOREVER ? FIELD_FOREVER : key;
}

static const struct tree *
tree_by_time(const struct collection *timed)
{
	return is_small(timed) ? &timed->items : &timed->times->scores;
}

/* ---- reading ---- */

struct field {
	struct field_id id;
	bool exists, is_twin; /* time_index.h */
};

static struct field
field_named(const struct collection_rules *rules, const struct collection *c, struct span name)
{
	struct field f = {.id = {name_key(rules, name), name}};
	struct tree_cursor at;
	for (tree_find(&c->items, f.id.hash, (struct span){NULL, 0}, &at);
	     !tree_at_end(&at) && leaf_key(at.at[0].node, at.at[0].index) == f.id.hash;
	     tree_next(&at)) {
		bool same = span_equal(tree_item(&at).name, name);
		f.exists |= same;
		f.is_twin |= !same;
	}
	return f;
}

uint64_t
field_time(const struct collection_rules *rules, struct collection *c, struct span name)
{
	struct tree_cursor at;
	if (!hash_has_times(c))
		return FIELD_FOREVER;
	if (is_small(c))
		return tree_find_linear(&c->items, name, &at) ? field_times_at(&at) : FIELD_FOREVER;
	struct field_id id = {name_key(rules, name), name};
	uint64_t at_ms = time_index_get(c, id);
	/* The time may be that of a twin of a field that does not exist. */
	return at_ms != FIELD_FOREVER && tree_find(&c->items, id.hash, name, &at) ? at_ms
										  : FIELD_FOREVER;
}

static uint64_t
field_time_of(const struct collection *c, const struct item *field)
{
	return is_small(c)
		       ? time_of_small(field->key)
		       : time_index_get(c, (struct field_id){(uint32_t)field->key, field->name});
}

bool
field_has_expired(const struct collection *c, struct tree_cursor *at, uint64_t now_ms)
{
	struct item field = tree_item(at);
	return field_times_first(c) <= now_ms && field_time_of(c, &field) <= now_ms;
}

void
field_times_begin(const struct collection *c, struct tree_cursor *at)
{
	tree_seek(tree_by_time(c), 0, at);
}

struct span
field_times_name(const struct collection *c, const struct tree_cursor *at)
{
	struct tree_cursor field = *at;
	if (!is_small(c))
		time_index_field(c, at, &field);
	return tree_item(&field).name;
}

uint64_t
field_times_at(const struct tree_cursor *at)
{
	if (tree_at_end(at))
		return FIELD_FOREVER;
	const struct tree_node *leaf = at->at[0].node;
	uint64_t key = leaf_key(leaf, at->at[0].index);
	return leaf->shape.key_size == pairs_by_time.key_size ? time_of_small(key) : key;
}

uint64_t
field_times_first(const struct collection *c)
{
	struct tree_cursor at;
	if (c == NULL || !c->timed)
		return FIELD_FOREVER;
	field_times_begin(c, &at);
	return field_times_at(&at);
}

uint64_t
field_times_over(const struct collection *c, uint64_t now_ms)
{
	struct tree_cursor at;
	if (now_ms == 0 || field_times_first(c) > now_ms)
		return 0;
	uint64_t end =
		is_small(c) && now_ms >= KEY_FOREVER ? KEY_FOREVER : within_limits(now_ms) + 1;
	tree_find(tree_by_time(c), end, (struct span){NULL, 0}, &at);
	return tree_rank(&at);
}

bool
field_times_next_over(const struct collection *c, uint64_t now_ms, struct tree_cursor *at,
		      struct span *name)
{
	if (now_ms == 0 || field_times_first(c) > now_ms)
		return false;
	field_times_begin(c, at);
	if (!is_small(c))
		time_index_field(c, at, at);
	*name = tree_item(at).name;
	return true;
}

bool
field_find(const struct collection_rules *rules, struct collection *c, struct span name,
	   uint64_t now_ms, struct tree_cursor *at)
{
	return collection_find(rules, c, name, at) && field_is_live(c, at, now_ms);
}

#define REMOVALS_PER_SEARCH 8u /* they take about the same time */

bool
field_times_are_skipped(const struct collection *c, uint64_t over, uint64_t fields)
{
	uint64_t live = c->items.count - over;
	return is_small(c) || live == 0 || fields < over / REMOVALS_PER_SEARCH;
}

/* Returns the rank in items of a field that has this rank in one of the trees of times. */
static uint64_t
rank_of_timed(const struct collection *c, const struct tree *times, uint64_t rank)
{
	struct tree_cursor timed, field;
	tree_seek(times, rank, &timed);
	struct item item = tree_item(&timed);
	if (times == &c->times->scores)
		time_index_field(c, &timed, &field);
	else
		tree_find(&c->items, item.key, item.name, &field);
	return tree_rank(&field);
}

/* In a large hash, fields without a time come first. The fields and the times by field have the
 * same order, so the difference of a field's two ranks is the number of such fields before it. */
uint64_t
field_live_rank(const struct collection *c, uint64_t over, uint64_t nth)
{
	if (is_small(c))
		return over + nth;
	uint64_t low = 0, high = c->times->items.count, lasting = c->items.count - high;
	if (nth >= lasting)
		return rank_of_timed(c, &c->times->scores, over + nth - lasting);
	while (low < high) {
		uint64_t middle = low + (high - low) / 2;
		if (rank_of_timed(c, &c->times->items, middle) - middle <= nth)
			low = middle + 1;
		else
			high = middle;
	}
	return nth + low;
}

bool
field_times_remove_over(struct allocator *a, const struct collection_rules *rules,
			struct collection *c, uint64_t now_ms)
{
	struct tree_cursor at;
	struct span name;
	while (field_times_next_over(c, now_ms, &at, &name))
		if (!collection_remove(a, rules, c, &at))
			return false;
	return true;
}

struct collection *
field_times_live(struct allocator *a, const struct collection_rules *rules,
		 const struct collection *c, uint64_t now_ms)
{
	struct collection *live = collection_ref(a, c);
	if (live == NULL || field_times_remove_over(a, rules, live, now_ms))
		return live;
	collection_destroy(a, live);
	return NULL;
}

/* ---- writing ---- */

static bool
set_time(struct allocator *a, struct collection *c, struct field f, uint64_t at_ms)
{
	return at_ms == FIELD_FOREVER
		       ? time_index_remove(a, c, f.id)
		       : time_index_set(a, c->times, f.id, f.is_twin, within_limits(at_ms));
}

static enum put_result
put_large(struct allocator *a, const struct collection_rules *rules, struct collection *c,
	  struct span name, struct span value, uint64_t at_ms)
{
	struct field f = field_named(rules, c, name);
	if (!f.exists && f.is_twin && !time_index_admit_twin(a, c, f.id.hash))
		return PUT_FULL;
	uint64_t before_ms = f.exists ? time_index_get(c, f.id) : FIELD_FOREVER;
	bool ends = at_ms != FIELD_FOREVER, ended = before_ms != FIELD_FOREVER;
	/* The time is set first: if that failed after the value was set, the field would never
	 * expire. */
	if (ends ? !set_time(a, c, f, at_ms) : ended && !time_index_own(a, c, f.id))
		return PUT_FULL;
	enum put_result result = collection_put(a, rules, c, name, value);
	if (result == PUT_FULL ? ends && !ended : ended && !ends) {
		bool removed =
			time_index_remove(a, c, f.id); /* it is owned, or has just been set */
		ASSERT(removed);
	} else if (result == PUT_FULL && ends) {
		(void)!set_time(a, c, f, before_ms);
	}
	return result;
}

/* The limits of a listpack are checked as far as this field changes them. */
static bool
stays_small(const struct collection_rules *rules, struct collection *c, const struct item *field,
	    uint64_t at_ms)
{
	struct tree_cursor at;
	uint64_t most = rules->hash_entries_max < SMALL_MAX ? rules->hash_entries_max : SMALL_MAX;
	return !shape_is_by_hash(c->items.shape) &&
	       (at_ms < KEY_FOREVER || at_ms == FIELD_FOREVER) &&
	       field->name.len <= rules->hash_value_max &&
	       field->value.len <= rules->hash_value_max &&
	       (c->items.count < most || tree_find_linear(&c->items, field->name, &at));
}

static uint64_t
key_of_small(uint64_t at_ms)
{
	return at_ms == FIELD_FOREVER ? KEY_FOREVER : within_limits(at_ms);
}

static enum put_result
add_small(struct allocator *a, struct tree *t, struct item field, uint64_t at_ms)
{
	struct tree_cursor at;
	field.key = key_of_small(at_ms);
	tree_find(t, field.key, field.name, &at);
	return tree_insert(a, t, &at, &field) ? PUT_NEW : PUT_FULL;
}

static enum put_result
put_small(struct allocator *a, struct tree *t, struct item field, uint64_t at_ms)
{
	struct tree_cursor at;
	if (!tree_find_linear(t, field.name, &at))
		return add_small(a, t, field, at_ms);
	field.key = key_of_small(at_ms);
	bool done = field.key == leaf_key(at.at[0].node, at.at[0].index)
			    ? tree_set_value(a, t, &at, field.value)
			    : tree_own(a, t, &at) && tree_set_key(a, t, &at, &field);
	return done ? PUT_OLD : PUT_FULL;
}

/* Returns a timed hash with the fields of one that has no index of times, or NULL if there is no
 * memory. The fields of a large hash are shared, not copied. */
static struct collection *
timed_copy(struct allocator *a, const struct collection_rules *rules, const struct collection *c,
	   bool small)
{
	struct collection *timed = collection_timed(a, small);
	struct tree_cursor at;
	if (timed == NULL)
		return NULL;
	if (shape_is_by_hash(c->items.shape)) {
		timed->items = tree_ref(&c->items);
		return timed;
	}
	for (tree_seek(&c->items, 0, &at); !tree_at_end(&at); tree_next(&at)) {
		struct item field = tree_item(&at);
		uint64_t at_ms = c->timed ? time_of_small(field.key) : FIELD_FOREVER;
		if ((small ? add_small(a, &timed->items, field, at_ms)
			   : put_large(a, rules, timed, field.name, field.value, at_ms)) ==
		    PUT_FULL) {
			collection_destroy(a, timed);
			return NULL;
		}
	}
	return timed;
}

/* Replaces the hash by its timed copy, or discards that if there was no memory. */
static void
replace(struct allocator *a, struct collection **c, struct collection *timed, bool done)
{
	collection_destroy(a, done ? *c : timed);
	if (done)
		*c = timed;
}

/* Puts a field into a hash that has no index of times yet. */
static enum put_result
put_unindexed(struct allocator *a, const struct collection_rules *rules, struct collection **c,
	      struct item field, uint64_t at_ms)
{
	bool small = stays_small(rules, *c, &field, at_ms);
	if (small && (*c)->timed)
		return put_small(a, &(*c)->items, field, at_ms);
	struct collection *timed = timed_copy(a, rules, *c, small);
	if (timed == NULL)
		return PUT_FULL;
	enum put_result result = small ? put_small(a, &timed->items, field, at_ms)
				       : put_large(a, rules, timed, field.name, field.value, at_ms);
	replace(a, c, timed, result != PUT_FULL);
	return result;
}

/* Unlike put_unindexed(), this copies no value, which may be long. */
static bool
set_first_time(struct allocator *a, const struct collection_rules *rules, struct collection **large,
	       struct span name, uint64_t at_ms)
{
	struct collection *timed = timed_copy(a, rules, *large, false);
	if (timed == NULL)
		return false;
	bool set = set_time(a, timed, field_named(rules, timed, name), at_ms);
	replace(a, large, timed, set);
	return set;
}

bool
field_set_time(struct allocator *a, const struct collection_rules *rules, struct collection **c,
	       struct span name, uint64_t at_ms)
{
	uint8_t value[ITEM_INLINE_MAX];
	struct tree_cursor at;
	if ((*c)->timed && !is_small(*c))
		return set_time(a, *c, field_named(rules, *c, name), at_ms);
	if (!(*c)->timed && at_ms == FIELD_FOREVER)
		return true;
	if (shape_is_by_hash((*c)->items.shape))
		return set_first_time(a, rules, c, name, at_ms);
	bool there = collection_find(rules, *c, name, &at);
	ASSERT(there);
	struct item field = tree_item(&at);
	field.name = name;
	if (field.value_blob == NULL) /* the leaf will change */
		field.value.at = memcpy(value, field.value.at, field.value.len);
	return put_unindexed(a, rules, c, field, at_ms) != PUT_FULL;
}

enum put_result
field_put(struct allocator *a, const struct collection_rules *rules, struct collection **c,
	  struct span name, struct span value, uint64_t at_ms)
{
	if (!(*c)->timed && at_ms == FIELD_FOREVER)
		return collection_put(a, rules, *c, name, value);
	if ((*c)->timed && !is_small(*c))
		return put_large(a, rules, *c, name, value, at_ms);
	return put_unindexed(a, rules, c, (struct item){.name = name, .value = value}, at_ms);
}
