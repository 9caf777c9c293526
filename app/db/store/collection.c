/* app/db/store/collection.c - all four types use one tree (tree.h). A zset that is not small has a
 * second one, to find members by name. */
#include "app/db/store/collection.h"

#include <math.h>
#include <stddef.h>
#include <string.h>

#include "app/db/store/collection_forms.h"
#include "app/db/store/lookahead.h"
#include "app/db/store/order.h"
#include "app/db/store/stream.h"
#include "app/db/store/time_index.h"
#include "app/db/store/tree_fill.h"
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
		return create_small(a, VALUE_ZSET, ENCODING_LISTPACK, pairs_by_hash);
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

/* ---- keys ---- */

double
item_score(const struct item *item)
{
	return key_score(item->key);
}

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

static bool
is_same_shape(struct shape a, struct shape b)
{
	return memcmp(&a, &b, sizeof(a)) == 0;
}

/* Stores the same items in another form. Used for small collections only, and for intsets up to the
 * size that their directive allows. */
static bool
reshape(struct allocator *a, const struct collection_rules *rules, struct tree *t,
	struct shape shape)
{
	struct tree to = tree_empty(shape);
	if (is_same_shape(shape, t->shape))
		return true;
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
	if (!reshape(a, rules, &c->items, shape))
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
	if (!is_same_shape(before, c->items.shape))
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

/* ---- zset ---- */

static bool
is_small_zset(const struct collection *c)
{
	return c->items.count == 0;
}

/* The cursor is in scores for a small zset, else in items. */
static ALWAYS_INLINE bool
find_member(const struct collection_rules *rules, const struct collection *c, struct span name,
	    const struct tree_hint *hint, struct zset_place *place)
{
	bool small = is_small_zset(c);
	place->found = small ? tree_find_linear(&c->scores, name, &place->at)
			     : find_by_hash(rules, &c->items, name, hint, &place->key, &place->at);
	if (!place->found)
		return false;
	struct item item = tree_item(&place->at);
	if (small)
		place->score = item_score(&item);
	else
		memcpy(&place->score, item.value.at, sizeof(place->score));
	return true;
}

bool
zset_find(const struct collection_rules *rules, const struct collection *c, struct span name,
	  const struct tree_hint *hint, struct zset_place *place)
{
	return find_member(rules, c, name, hint, place);
}

bool
zset_score(const struct collection_rules *rules, struct collection *c, struct span name,
	   double *score)
{
	struct zset_place place;
	if (!find_member(rules, c, name, NULL, &place))
		return false;
	*score = place.score;
	return true;
}

bool
zset_seek(const struct collection_rules *rules, struct collection *c, struct span name,
	  struct tree_cursor *at)
{
	double score;
	if (is_small_zset(c))
		return tree_find_linear(&c->scores, name, at);
	return zset_score(rules, c, name, &score) &&
	       tree_find(&c->scores, score_key(score), name, at);
}

void
zset_seek_score(const struct collection *c, double score, bool above, struct tree_cursor *at)
{
	uint64_t key = score_key(score);
	/* The greatest key is that of infinity, so key + 1 does not overflow. */
	tree_find(&c->scores, above ? key + 1 : key, (struct span){NULL, 0}, at);
}

static struct item
name_item(uint32_t key, struct span name, struct blob *blob, double *score)
{
	return (struct item){
		.key = key,
		.name = name,
		.name_blob = blob,
		.value = {(const uint8_t *)score, sizeof(*score)},
	};
}

bool
zset_index_names(struct allocator *a, const struct collection_rules *rules, struct collection *c)
{
	struct tree to = tree_empty(pairs_by_hash);
	struct tree_cursor from, at;
	for (tree_seek(&c->scores, 0, &from); !tree_at_end(&from); tree_next(&from)) {
		struct item item = tree_item(&from);
		double score = item_score(&item);
		struct item by_name =
			name_item(name_key(rules, item.name), item.name, item.name_blob, &score);
		tree_find(&to, by_name.key, by_name.name, &at);
		if (!tree_insert(a, &to, &at, &by_name)) {
			tree_release(a, &to);
			return false;
		}
	}
	c->items = to;
	return true;
}

static bool
zset_set_encoding(struct allocator *a, const struct collection_rules *rules, struct collection *c,
		  struct span name, double score)
{
	bool stays = c->scores.count < rules->zset_entries_max && name.len <= rules->zset_value_max;
	bool small = stays && c->scores.count < SMALL_MAX && c->encoding == ENCODING_LISTPACK;
	if (!reshape(a, rules, &c->scores,
		     small ? shape_with_score(c->scores.shape, score) : large_scores))
		return false;
	if (!small && is_small_zset(c) && !zset_index_names(a, rules, c))
		return false;
	if (!stays)
		c->encoding = ENCODING_SKIPLIST;
	return true;
}

/* Adds an item to scores. Returns false if there is no memory. */
static bool
add_score(struct allocator *a, struct collection *c, struct span name, struct blob *blob,
	  double score)
{
	struct item item = {.key = score_key(score), .name = name, .name_blob = blob};
	struct tree_cursor at;
	bool there = tree_find(&c->scores, item.key, name, &at);
	ASSERT(!there);
	return tree_insert(a, &c->scores, &at, &item);
}

/* Finds an item in scores by name and score, and prepares its removal, which cannot fail then.
 * Returns false if there is no memory. */
static bool
own_score(struct allocator *a, struct collection *c, struct span name, double score,
	  struct tree_cursor *at)
{
	bool there = tree_find(&c->scores, score_key(score), name, at);
	ASSERT(there);
	return tree_own(a, &c->scores, at);
}

static void
drop_owned_score(struct allocator *a, struct collection *c, struct span name, double score)
{
	struct tree_cursor at;
	bool dropped = own_score(a, c, name, score, &at) && tree_remove(a, &c->scores, &at);
	ASSERT(dropped);
}

/* Changes a score. The steps that can fail come first. */
static enum put_result
move_score(struct allocator *a, const struct collection_rules *rules, struct collection *c,
	   struct span name, struct zset_place *place, double to)
{
	struct tree_cursor by_score, *at = &place->at;
	struct span value = {(uint8_t *)&to, sizeof(to)};
	struct shape shape = shape_with_score(c->scores.shape, to);
	bool large = !is_small_zset(c), owned;
	if (score_key(place->score) == score_key(to))
		return PUT_OLD;
	if (large || !is_same_shape(shape, c->scores.shape)) {
		at = &by_score;
		owned = reshape(a, rules, &c->scores, shape) &&
			own_score(a, c, name, place->score, at);
	} else {
		owned = tree_own(a, &c->scores, at);
	}
	if (!owned || (large && !tree_own(a, &c->items, &place->at)))
		return PUT_FULL;
	struct item item = {
		.key = score_key(to), .name = name, .name_blob = tree_item(at).name_blob};
	if (!tree_set_key(a, &c->scores, at, &item))
		return PUT_FULL;
	bool moved = !large || tree_set_value(a, &c->items, &place->at, value);
	ASSERT(moved);
	return PUT_OLD;
}

enum put_result
zset_put(struct allocator *a, const struct collection_rules *rules, struct collection *c,
	 struct span name, double score)
{
	struct zset_place place;
	zset_find(rules, c, name, NULL, &place);
	return zset_put_found(a, rules, c, name, score, &place);
}

enum put_result
zset_put_found(struct allocator *a, const struct collection_rules *rules, struct collection *c,
	       struct span name, double score, struct zset_place *place)
{
	struct blob *blob = NULL;
	bool was_small = is_small_zset(c);
	ASSERT(!isnan(score));
	if (score == 0)
		/* -0 is stored as 0, as Redis does in a listpack (but not in a skip list). */
		score = 0;
	if (place->found)
		return move_score(a, rules, c, name, place, score);
	if (!zset_set_encoding(a, rules, c, name, score))
		return PUT_FULL;
	if (name.len >= SHARED_MIN) {
		blob = blob_create(a, name.len);
		if (blob == NULL)
			return PUT_FULL;
		memcpy(blob->bytes, name.at, name.len);
		name.at = blob->bytes;
	}
	bool added = add_score(a, c, name, blob, score);
	bool by_name = c->encoding == ENCODING_SKIPLIST || !is_small_zset(c);
	if (added && by_name) {
		if (was_small)
			find_by_hash(rules, &c->items, name, NULL, &place->key, &place->at);
		struct item item = name_item(place->key, name, blob, &score);
		if (!tree_insert(a, &c->items, &place->at, &item)) {
			added = false;
			drop_owned_score(a, c, name, score);
		}
	}
	if (blob != NULL)
		blob_release(a, blob);
	return added ? PUT_NEW : PUT_FULL;
}

/* The steps that can fail come first. */
bool
zset_remove_found(struct allocator *a, struct collection *c, struct span name,
		  struct zset_place *place)
{
	struct tree_cursor at;
	if (is_small_zset(c))
		return tree_remove(a, &c->scores, &place->at);
	if (!own_score(a, c, name, place->score, &at) || !tree_remove(a, &c->items, &place->at))
		return false;
	bool removed = tree_remove(a, &c->scores, &at);
	ASSERT(removed);
	return true;
}

/* Removes members from the tree by name. Returns how many it could. */
static ALWAYS_INLINE unsigned
remove_names(struct allocator *a, const struct collection_rules *rules, struct collection *c,
	     const struct item *run, unsigned count)
{
	struct span names[TREE_GROUP_MAX];
	struct lookahead ahead;
	for (unsigned i = 0; i < count; i++)
		names[i] = run[i].name;
	lookahead_begin(&ahead, names, 1, count, true);
	for (unsigned i = 0; i < count; i++) {
		struct tree_cursor at;
		uint32_t key;
		bool there = find_by_hash(rules, &c->items, names[i],
					  lookahead_hint(&ahead, rules, c, i), &key, &at);
		ASSERT(there);
		if (!tree_remove(a, &c->items, &at))
			return i;
	}
	return count;
}

unsigned
zset_remove_run(struct allocator *a, const struct collection_rules *rules, struct collection *c,
		struct tree_cursor *at, struct zset_run run)
{
	unsigned count =
		is_small_zset(c) ? run.count : remove_names(a, rules, c, run.items, run.count);
	bool removed = count == 0 || tree_remove_run(a, &c->scores, at, count, run.backwards);
	ASSERT(removed);
	return count;
}

bool
zset_remove_at(struct allocator *a, const struct collection_rules *rules, struct collection *c,
	       struct tree_cursor *at)
{
	if (!tree_own(a, &c->scores, at))
		return false;
	struct item item = tree_item(at);
	return zset_remove_run(a, rules, c, at, (struct zset_run){&item, 1, false}) == 1;
}

/* ---- any ---- */

/* A small collection, or one that is not ordered by hashes, is visited completely, as in Redis.
 * Else the cursor is the key of the next item. */
uint64_t
collection_scan(struct collection *c, uint64_t cursor, uint64_t want,
		void (*visit)(void *owner, const struct item *item), void *owner)
{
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
