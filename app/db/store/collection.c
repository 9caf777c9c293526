/* app/db/store/collection.c - all four types use one tree (tree.h). Sorted sets are in zset.c. */
#include "app/db/store/collection.h"

#include <stddef.h>
#include <string.h>

#include "app/db/store/collection_forms.h"
#include "app/db/store/order.h"
#include "app/db/store/stream.h"
#include "app/db/store/time_index.h"
#include "app/db/store/tree_fill.h"
#include "app/db/store/zset_index.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"
#include "proto/base/number.h"

const char *
value_type_name(enum value_type type)
{
	static const char *const names[] = {"string", "list", "set", "zset", "hash", "stream"};
	return names[type];
}

const char *
encoding_name(enum encoding encoding)
{
	static const char *const names[] = {"quicklist", "listpack", "intset",
					    "hashtable", "skiplist", "stream"};
	return names[encoding];
}

/* ---- life ---- */

/* Creates a collection without items. A timed hash gets its times from the caller. */
static ALWAYS_INLINE struct collection *
create_as(struct allocator *a, const struct collection *form)
{
	struct collection *c = a->alloc(a, collection_size(form));
	if (c == NULL)
		return NULL;
	memset(c, 0, offsetof(struct collection, scores)); /* so no bit field waits for a load */
	c->type = form->type;
	c->timed = form->timed;
	c->encoding = form->encoding;
	c->items.shape = form->items.shape;
	if (form->type == VALUE_ZSET)
		c->scores = tree_empty(form->scores.shape);
	else if (collection_has_index(form))
		c->times = NULL;
	return c;
}

static ALWAYS_INLINE struct collection *
create_small(struct allocator *a, enum value_type type, enum encoding encoding, struct shape shape)
{
	return create_as(a, &(struct collection){.type = type & 7u,
						 .encoding = encoding & 7u,
						 .items.shape = shape,
						 .scores.shape = integer_scores});
}

struct collection *
collection_create(struct allocator *a, enum value_type type)
{
	if (type == VALUE_STREAM) {
		struct stream_value *s = stream_create(a);
		return s == NULL ? NULL : &s->base;
	}
	if (type == VALUE_HASH)
		return create_small(a, VALUE_HASH, ENCODING_LISTPACK, pairs);
	if (type == VALUE_ZSET)
		return create_small(a, VALUE_ZSET, ENCODING_LISTPACK, by_position);
	if (type == VALUE_SET)
		return create_small(a, VALUE_SET, ENCODING_INTSET, numbers);
	return create_small(a, VALUE_LIST, ENCODING_QUICKLIST, by_position);
}

uint64_t
collection_count(const struct collection *c)
{
	return c->type == VALUE_ZSET ? c->scores.count : c->items.count;
}

bool
collection_is_void(const struct collection *c)
{
	return c->type != VALUE_STREAM && collection_count(c) == 0;
}

/* ---- forms ---- */

/* Copies the items to an empty tree that has the same order. */
static bool
copy_in_order(struct allocator *a, const struct tree *t, struct tree *to)
{
	struct tree_filler filler;
	struct tree_cursor from;
	tree_fill_begin(&filler, a, to, 0);
	for (tree_seek(t, 0, &from); !tree_at_end(&from); tree_next(&from)) {
		struct item item = tree_item(&from);
		if (!tree_fill(&filler, &item))
			return false;
	}
	return tree_fill_end(&filler);
}

static bool
copy_by_hash(struct allocator *a, const struct collection_rules *rules, const struct tree *t,
	     struct tree *to)
{
	struct tree_cursor from, at;
	for (tree_seek(t, 0, &from); !tree_at_end(&from); tree_next(&from)) {
		struct item item = tree_item(&from);
		item.key = name_key(rules, item.name);
		bool there = tree_find(to, item.key, item.name, &at);
		ASSERT(!there);
		if (!tree_insert(a, to, &at, &item))
			return false;
	}
	return true;
}

bool
collection_copy_as(struct allocator *a, const struct collection_rules *rules, struct tree *t,
		   struct shape shape)
{
	struct tree to = tree_empty(shape);
	bool copied =
		shape_is_by_hash(shape) ? copy_by_hash(a, rules, t, &to) : copy_in_order(a, t, &to);
	tree_release(a, copied ? t : &to);
	if (copied)
		*t = to;
	return copied;
}

/* ---- hash and set ---- */

/* Sets the cursor to the item of this name, or to the place where it would be inserted. */
bool
collection_find(const struct collection_rules *rules, struct collection *c, struct span name,
		struct tree_cursor *at)
{
	int64_t number = 0;
	if (c->items.shape.key_form == KEY_NUMBER)
		return number_parse(name.at, name.len, &number) &&
		       tree_find(&c->items, number_key(number), name, at);
	if (shape_is_by_hash(c->items.shape))
		return tree_find(&c->items, name_key(rules, name), name, at);
	return tree_find_linear(&c->items, name, at);
}

/* Returns the encoding that Redis would use for count items, one of which is item (rule
 * "Encodings only grow"). */
static enum encoding
encoding_with(const struct collection_rules *rules, const struct collection *c, uint64_t count,
	      const struct item *item)
{
	int64_t number;
	bool stays;
	if (c->type == VALUE_SET)
		stays = count <= rules->intset_entries_max &&
			number_parse(item->name.at, item->name.len, &number);
	else
		stays = count <= rules->hash_entries_max &&
			item->name.len <= rules->hash_value_max &&
			item->value.len <= rules->hash_value_max;
	return stays ? (enum encoding)c->encoding : ENCODING_HASHTABLE;
}

/* Chooses the form for the items and one more, which gets its key, and converts them if
 * necessary. */
static bool
keep_as(struct allocator *a, const struct collection_rules *rules, struct collection *c,
	enum encoding encoding, struct item *item)
{
	int64_t number = 0;
	struct shape shape = c->items.shape;
	if (c->type == VALUE_HASH &&
	    (encoding == ENCODING_HASHTABLE || c->items.count >= SMALL_MAX))
		shape = pairs_by_hash;
	else if (encoding == ENCODING_HASHTABLE && !shape_is_by_hash(shape))
		shape = set_shape(c->items.count + 1, item->name.len);
	if (shape_is_by_hash(shape)) {
		item->key = name_key(rules, item->name);
	} else if (shape.key_form == KEY_NUMBER) {
		number_parse(item->name.at, item->name.len, &number);
		item->key = number_key(number);
		shape = shape_with_number(shape, number);
	}
	if (!collection_reshape(a, rules, &c->items, shape))
		return false;
	c->encoding = encoding & 7u;
	return true;
}

/* Finds a name in a tree that is ordered by hash, and sets *key to its hash. */
static ALWAYS_INLINE bool
find_by_hash(const struct collection_rules *rules, const struct tree *t, struct span name,
	     const struct tree_hint *hint, uint32_t *key, struct tree_cursor *at)
{
	*key = hint != NULL ? hint->key : name_key(rules, name);
	return hint != NULL ? tree_find_hinted(t, hint, name, at) : tree_find(t, *key, name, at);
}

/* For a collection that has its final form. */
static ALWAYS_INLINE enum put_result
put_by_hash(struct allocator *a, const struct collection_rules *rules, struct collection *c,
	    struct item *item, const struct tree_hint *hint)
{
	struct tree_cursor at;
	uint32_t key;
	if (find_by_hash(rules, &c->items, item->name, hint, &key, &at))
		return c->type == VALUE_SET || tree_set_value(a, &c->items, &at, item->value)
			       ? PUT_OLD
			       : PUT_FULL;
	item->key = key;
	return tree_insert(a, &c->items, &at, item) ? PUT_NEW : PUT_FULL;
}

enum put_result
collection_put_hinted(struct allocator *a, const struct collection_rules *rules,
		      struct collection *c, struct span name, struct span value,
		      const struct tree_hint *hint)
{
	struct item item = {.name = name, .value = value};
	struct tree_cursor at;
	if (c->encoding == ENCODING_HASHTABLE && shape_is_by_hash(c->items.shape))
		return put_by_hash(a, rules, c, &item, hint);
	bool there = collection_find(rules, c, name, &at);
	if (there && c->type == VALUE_SET)
		return PUT_OLD;
	enum encoding encoding = encoding_with(rules, c, c->items.count + !there, &item);
	struct shape before = c->items.shape;
	if (!keep_as(a, rules, c, encoding, &item))
		return PUT_FULL;
	if (!shape_equal(before, c->items.shape))
		collection_find(rules, c, name, &at);
	if (there)
		return tree_set_value(a, &c->items, &at, value) ? PUT_OLD : PUT_FULL;
	return tree_insert(a, &c->items, &at, &item) ? PUT_NEW : PUT_FULL;
}

enum put_result
collection_put(struct allocator *a, const struct collection_rules *rules, struct collection *c,
	       struct span name, struct span value)
{
	return collection_put_hinted(a, rules, c, name, value, NULL);
}

/* The steps that can fail come first. */
bool
collection_remove(struct allocator *a, const struct collection_rules *rules, struct collection *c,
		  struct tree_cursor *at)
{
	if (collection_has_index(c)) {
		if (!tree_own(a, &c->items, at))
			return false;
		struct item field = tree_item(at);
		DASSERT(field.key == name_key(rules, field.name));
		if (!time_index_remove(a, c, (struct field_id){(uint32_t)field.key, field.name}))
			return false;
	}
	return tree_remove(a, &c->items, at);
}

struct collection *
collection_timed(struct allocator *a, bool small)
{
	struct collection *timed = create_as(
		a, &(struct collection){.type = VALUE_HASH,
					.timed = 1,
					.encoding = ENCODING_HASHTABLE,
					.items.shape = small ? pairs_by_time : pairs_by_hash});
	if (timed == NULL || small || (timed->times = time_index_create(a)) != NULL)
		return timed;
	collection_destroy(a, timed);
	return NULL;
}

/* ---- any ---- */

/* A small collection, or one that is not ordered by hashes, is visited completely, as in Redis.
 * Else the cursor is the key of the next item. */
uint64_t
collection_scan(const struct collection_rules *rules, struct collection *c, uint64_t cursor,
		uint64_t want, void (*visit)(void *owner, const struct item *item), void *owner)
{
	if (c->type == VALUE_ZSET && c->index != NULL)
		return zset_index_scan(rules, c, cursor, want, visit, owner);
	bool hashed = c->items.count > 0 && shape_is_by_hash(c->items.shape);
	const struct tree *t = hashed ? &c->items : collection_order(c);
	struct tree_cursor at;
	uint64_t done = 0, last = 0;
	if (hashed)
		tree_find(t, cursor, (struct span){NULL, 0}, &at);
	else
		tree_seek(t, 0, &at);
	for (; !tree_at_end(&at); tree_next(&at), done++) {
		struct item item = tree_item(&at);
		if (hashed && done >= want && item.key != last)
			return item.key;
		visit(owner, &item);
		last = item.key;
	}
	return 0;
}
