/* app/db/store/builder.c - the first batch decides the collection's form, and fills its trees.
 * Later batches of unique names are merged into them with prefetching. All other items are put one
 * by one, because their caller needs each result at once. */
#include "app/db/store/builder.h"

#include "app/db/store/collection_forms.h"
#include "app/db/store/label_tree.h"
#include "app/db/store/order.h"
#include "app/db/store/tree_fill.h"
#include "app/db/store/zset_index.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"

/* A batch takes 48 bytes for each item, and its texts. */
#define BATCH_COUNT      (256u << 10)
#define BATCH_BYTES      (8u << 20)
#define STEP_COUNT       4096u
#define STEP_BYTES       (256u << 10)
#define MERGED_COUNT     512u /* in later batches */
#define PREFETCHED_AHEAD 6u   /* items */
#define TEXTS_AHEAD      16u  /* items */
#define NO_VALUE         ((struct span){NULL, 0})

bool
builder_begin(struct builder *b, struct allocator *a, const struct collection_rules *rules,
	      enum value_type type, enum build_mode mode)
{
	ASSERT(type != VALUE_STREAM);
	*b = (struct builder){.c = collection_create(a, type),
			      .allocator = a,
			      .rules = rules,
			      .mode = mode,
			      .integers = type == VALUE_SET,
			      .unnamed = type == VALUE_SET,
			      .batch_count = mode == BUILD_IN_STEPS ? STEP_COUNT : BATCH_COUNT,
			      .batch_bytes = mode == BUILD_IN_STEPS ? STEP_BYTES : BATCH_BYTES};
	return b->c != NULL;
}

static void
free_temporary(struct builder *b)
{
	staging_free(&b->batch, b->allocator);
	if (b->filler == NULL)
		return;
	tree_fill_abandon(b->filler);
	b->allocator->release(b->allocator, b->filler, sizeof(*b->filler));
	b->filler = NULL;
}

void
builder_free(struct builder *b)
{
	if (b->c == NULL)
		return;
	free_temporary(b);
	collection_destroy(b->allocator, b->c);
	b->c = NULL;
}

/* ---- forms ---- */

/* Sets the encoding for the items of the trees and of the batch (collection.h
 * "Encodings only grow"). */
static void
choose_encoding(const struct builder *b)
{
	const struct collection_rules *r = b->rules;
	struct collection *c = b->c;
	uint64_t count = collection_count(c) + b->batch.count;
	if (c->type == VALUE_SET && (!b->integers || count > r->intset_entries_max))
		c->encoding = ENCODING_HASHTABLE;
	if (c->type == VALUE_HASH &&
	    (count > r->hash_entries_max || b->longest > r->hash_value_max))
		c->encoding = ENCODING_HASHTABLE;
	if (c->type == VALUE_ZSET &&
	    (count > r->zset_entries_max || b->longest > r->zset_value_max))
		c->encoding = ENCODING_SKIPLIST;
}

static bool
stays_small(const struct builder *b)
{
	return b->c->encoding == ENCODING_LISTPACK && b->batch.count <= SMALL_MAX;
}

/* ---- writing a batch ---- */

/* Returns the item as a tree of this shape stores it. */
static inline struct item
item_for(const struct builder *b, const struct staged *staged, struct shape shape)
{
	if (shape.key_form == KEY_NUMBER)
		return (struct item){.key = staged->key};
	struct item item = staging_item(&b->batch, staged);
	if (!shape.has_value)
		item.value = NO_VALUE;
	return item;
}

/* The texts of a sorted batch are read in random order. */
static ALWAYS_INLINE void
prefetch_texts(const struct staging *s, uint32_t index)
{
	if (s->count > STEP_COUNT && s->texts.at != NULL && index + TEXTS_AHEAD < s->count)
		__builtin_prefetch(s->texts.at + s->items[index + TEXTS_AHEAD].at);
}

/* Writes the batch as it is ordered, before or behind all items of the tree. */
static bool
fill(const struct builder *b, struct tree *t, uint64_t rank)
{
	struct tree_filler filler;
	const struct shape shape = t->shape;
	tree_fill_begin(&filler, b->allocator, t, rank);
	for (uint32_t i = 0; i < b->batch.count; i++) {
		prefetch_texts(&b->batch, i);
		struct item item = item_for(b, &b->batch.items[i], shape);
		if (!tree_fill(&filler, &item))
			return false;
	}
	return tree_fill_end(&filler);
}

static void
sort_by_hash(struct staging *s)
{
	for (uint32_t i = 0; i < s->count; i++)
		s->items[i].key = s->items[i].hash;
	staging_sort(s);
}

/* The index of a large batch does not fit in the cache. If repeated names are an error, they are
 * found after the sort instead. */
static bool
is_checked_late(const struct builder *b)
{
	return b->mode != BUILD_REPLACING && !b->integers && b->batch.count >= STEP_COUNT;
}

static bool
has_repeats(struct staging *s)
{
	sort_by_hash(s);
	for (const struct staged *x = s->items + 1; x < s->items + s->count; x++)
		if (x[-1].hash == x->hash &&
		    span_equal(staging_item(s, x - 1).name, staging_item(s, x).name))
			return true;
	return false;
}

/* Writes the first batch to the empty tree of items. */
static bool
fill_by_hash(struct builder *b, struct shape shape)
{
	sort_by_hash(&b->batch);
	b->c->items.shape = shape;
	return fill(b, &b->c->items, 0);
}

/* Stages the texts of the integers that have none yet. */
static bool
name_numbers(struct builder *b)
{
	char text[NUMBER_SIZE_MAX];
	b->unnamed = false;
	for (uint32_t i = 0; i < b->batch.count; i++) {
		struct staged *staged = &b->batch.items[i];
		struct item item = {.name.at = (const uint8_t *)text};
		item.name.len = number_format(key_number(staged->key), text);
		staged->hash = name_key(b->rules, item.name);
		if (!staging_texts(&b->batch, b->allocator, &item, &staged->at))
			return false;
	}
	return true;
}

static bool
write_set(struct builder *b)
{
	struct staging *s = &b->batch;
	struct tree *t = &b->c->items;
	if (b->c->encoding == ENCODING_INTSET) {
		staging_sort(s);
		t->shape = shape_with_number(t->shape, key_number(s->items[0].key));
		t->shape = shape_with_number(t->shape, key_number(s->items[s->count - 1].key));
		return fill(b, t, 0);
	}
	if (b->unnamed && !name_numbers(b))
		return false;
	t->shape = set_shape(s->count, b->longest);
	return shape_is_by_hash(t->shape) ? fill_by_hash(b, by_hash) : fill(b, t, 0);
}

/* A zset's score is staged as the value. */
static double
staged_score(const struct builder *b, const struct staged *staged)
{
	double score;
	memcpy(&score, staging_item(&b->batch, staged).value.at, sizeof(score));
	return score;
}

static void
sort_by_score(struct builder *b)
{
	struct staging *s = &b->batch;
	struct tree *t = &b->c->scores;
	for (uint32_t i = 0; i < s->count; i++) {
		prefetch_texts(s, i);
		double score = staged_score(b, &s->items[i]);
		s->items[i].key = score_key(score);
		t->shape = shape_with_score(t->shape, score);
	}
	staging_sort(s);
}

static bool
write_first(struct builder *b, bool is_last)
{
	struct collection *c = b->c;
	if (c->type == VALUE_SET)
		return write_set(b);
	if (c->type == VALUE_HASH)
		return stays_small(b) ? fill(b, &c->items, 0) : fill_by_hash(b, pairs_by_hash);
	if (!stays_small(b))
		c->scores.shape = any_scores;
	sort_by_score(b);
	return fill(b, &c->scores, 0) &&
	       (stays_small(b) || zset_index_enter_staged(b->allocator, c, &b->batch, is_last));
}

/* Returns whether a large zset has one of the batch's names already. */
static bool
has_old_member(const struct builder *b)
{
	const struct staging *s = &b->batch;
	struct tree_hint hints[TREE_GROUP_MAX];
	struct zset_place place;
	for (uint32_t i = 0; i < s->count; i++) {
		const struct tree_hint *hint =
			label_hint_staged(&b->c->index->entries, s, i, hints, false);
		place.key = s->items[i].hash;
		if (zset_index_find(b->c, staging_item(s, &s->items[i]).name, hint, &place))
			return true;
	}
	return false;
}

/* Adds a later batch to a large zset. Those of a file come before all earlier ones, since it begins
 * with the highest score. */
static enum put_result
merge_scores(struct builder *b)
{
	struct staging *s = &b->batch;
	struct collection *c = b->c;
	struct tree_cursor at;
	if (has_repeats(s) || has_old_member(b))
		return PUT_OLD;
	sort_by_score(b);
	struct item first = staging_item(s, s->items),
		    last = staging_item(s, s->items + s->count - 1);
	bool is_before = zset_index_follows(c->index, &last);
	tree_find(&c->scores, first.key, first.name, &at);
	if (is_before || tree_at_end(&at))
		return fill(b, &c->scores, is_before ? 0 : c->scores.count) &&
				       zset_index_enter_staged(b->allocator, c, s, false)
			       ? PUT_NEW
			       : PUT_FULL;
	for (const struct staged *x = s->items; x < s->items + s->count; x++)
		if (zset_put(b->allocator, b->rules, c, staging_item(s, x).name,
			     staged_score(b, x)) == PUT_FULL)
			return PUT_FULL;
	return PUT_NEW;
}

/* Inserts a later batch into a collection that is ordered by hash. */
static enum put_result
merge(struct builder *b)
{
	const struct staging *s = &b->batch;
	struct tree *t = &b->c->items;
	struct tree_cursor at;
	for (uint32_t i = 0; i < s->count; i++) {
		if (i + PREFETCHED_AHEAD < s->count)
			tree_prefetch_insert(t, s->items[i + PREFETCHED_AHEAD].hash);
		struct item item = staging_item(s, &s->items[i]);
		item.key = s->items[i].hash;
		if (tree_find(t, item.key, item.name, &at))
			return PUT_OLD;
		if (!tree_insert(b->allocator, t, &at, &item))
			return PUT_FULL;
	}
	return PUT_NEW;
}

static void
end_first_batch(struct builder *b)
{
	b->written = true;
	b->unnamed = false;
	b->batch_count = MERGED_COUNT;
}

static enum put_result
write_batch(struct builder *b, bool is_last)
{
	enum put_result result;
	if (b->filler != NULL)
		return tree_fill_end(b->filler) ? PUT_NEW : PUT_FULL;
	if (b->batch.count == 0)
		return PUT_NEW;
	choose_encoding(b);
	if (b->written) {
		result = b->c->type == VALUE_ZSET ? merge_scores(b) : merge(b);
	} else if (is_checked_late(b) && has_repeats(&b->batch)) {
		result = PUT_OLD;
	} else {
		result = write_first(b, is_last) ? PUT_NEW : PUT_FULL;
		end_first_batch(b);
	}
	staging_clear(&b->batch, b->allocator);
	return result;
}

enum put_result
builder_end(struct builder *b, struct collection **c)
{
	enum put_result result = write_batch(b, true);
	*c = result == PUT_NEW ? b->c : NULL;
	if (*c != NULL) {
		free_temporary(b);
		b->c = NULL;
	}
	builder_free(b);
	return result;
}

/* ---- adding ---- */

/* Makes room for one more item, if need be by writing the batch. */
static inline enum put_result
make_room(struct builder *b)
{
	struct staging *s = &b->batch;
	if (s->count >= b->batch_count || s->texts.len >= b->batch_bytes)
		return write_batch(b, false);
	if (s->count < s->room)
		return PUT_NEW;
	uint32_t room = b->expected < b->batch_count ? (uint32_t)b->expected : b->batch_count;
	return staging_reserve(s, b->allocator, room > s->count ? room : s->count + 1) ? PUT_NEW
										       : PUT_FULL;
}

static bool
puts_singly(const struct builder *b)
{
	const struct tree *items = &b->c->items;
	bool is_large = b->c->type == VALUE_ZSET
				? b->c->index != NULL
				: items->count > 0 && shape_is_by_hash(items->shape);
	return b->written && (b->mode == BUILD_REPLACING || !is_large);
}

/* Stages an item, in the place of the one with its name if that is not NULL. */
static inline enum put_result
stage_as(struct builder *b, struct staged *same, const struct item *item, uint32_t hash)
{
	struct staging *s = &b->batch;
	struct staged *to = same != NULL ? same : &s->items[s->count];
	if (!staging_texts(s, b->allocator, item, &to->at))
		return PUT_FULL;
	to->key = item->key;
	to->hash = hash;
	s->count += same == NULL;
	b->longest = item->name.len > b->longest ? item->name.len : b->longest;
	return same != NULL ? PUT_OLD : PUT_NEW;
}

/* merge() finds the repeated names of later batches. */
static struct staged *
find_staged(struct builder *b, uint32_t hash, struct span name)
{
	return b->written || is_checked_late(b) ? NULL : staging_find(&b->batch, hash, name);
}

static enum put_result
add_elements(struct builder *b, const struct span *texts, uint32_t count)
{
	if (b->filler == NULL) {
		b->filler = b->allocator->alloc(b->allocator, sizeof(*b->filler));
		if (b->filler == NULL)
			return PUT_FULL;
		tree_fill_begin(b->filler, b->allocator, &b->c->items, 0);
		b->filler->depth = b->rules->list_compress_depth;
	}
	return tree_fill_texts(b->filler, texts, count) ? PUT_NEW : PUT_FULL;
}

enum put_result
builder_add(struct builder *b, struct span name, struct span value)
{
	struct item item = {.name = name, .value = value};
	int64_t number = 0;
	if (b->c->type == VALUE_LIST)
		return add_elements(b, &name, 1);
	enum put_result result = make_room(b);
	if (result != PUT_NEW)
		return result;
	if (puts_singly(b))
		return collection_put(b->allocator, b->rules, b->c, name, value);
	if (b->unnamed && !name_numbers(b))
		return PUT_FULL;
	b->integers = b->integers && number_parse(name.at, name.len, &number);
	b->longest = value.len > b->longest ? value.len : b->longest;
	item.key = number_key(number);
	uint32_t hash = name_key(b->rules, name);
	struct staged *same = find_staged(b, hash, name);
	return same != NULL && b->c->type == VALUE_SET ? PUT_OLD : stage_as(b, same, &item, hash);
}

/* Returns true only if the names differ. They are every stride-th text, and at most SMALL_MAX. */
static bool
are_unique(const struct builder *b, const struct span *texts, uint32_t items, uint32_t stride)
{
	uint32_t hashes[SMALL_MAX];
	for (uint32_t i = 0; i < items; i++)
		hashes[i] = short_name_hash(b->rules, texts[(size_t)i * stride]);
	return hashes_differ(hashes, items);
}

/* Returns whether these texts can go straight into leaves, without a batch: they are all the
 * expected items of a small set or a small hash, and neither long nor repeated. */
static bool
is_ready_made(const struct builder *b, const struct span *texts, uint32_t count)
{
	const struct collection_rules *r = b->rules;
	uint32_t stride = b->c->type == VALUE_HASH ? 2 : 1, items = count / stride;
	size_t longest = 0;
	int64_t number;
	if (b->written || b->batch.count > 0 || items == 0 || items != b->expected)
		return false;
	for (uint32_t i = 0; i < count; i++)
		longest = texts[i].len > longest ? texts[i].len : longest;
	if (longest > ITEM_INLINE_MAX)
		return false;
	bool is_small = b->c->type == VALUE_HASH
				? items <= SMALL_MAX && items <= r->hash_entries_max &&
					  longest <= r->hash_value_max
				: !shape_is_by_hash(set_shape(items, longest)) &&
					  !number_parse(texts[0].at, texts[0].len, &number);
	return is_small && are_unique(b, texts, items, stride);
}

static bool
write_ready_made(struct builder *b, const struct span *texts, uint32_t items)
{
	struct tree_filler filler;
	struct tree *t = &b->c->items;
	if (b->c->type == VALUE_SET) {
		b->c->encoding = ENCODING_HASHTABLE;
		t->shape = by_position;
	}
	end_first_batch(b);
	tree_fill_begin(&filler, b->allocator, t, t->count);
	return tree_fill_texts(&filler, texts, items) && tree_fill_end(&filler);
}

enum put_result
builder_add_all(struct builder *b, const struct span *texts, uint32_t count)
{
	bool is_hash = b->c->type == VALUE_HASH;
	if (b->c->type == VALUE_LIST)
		return add_elements(b, texts, count);
	if (is_ready_made(b, texts, count))
		return write_ready_made(b, texts, is_hash ? count / 2 : count) ? PUT_NEW : PUT_FULL;
	for (uint32_t i = 0; i < count; i += 1 + is_hash) {
		enum put_result result =
			builder_add(b, texts[i], is_hash ? texts[i + 1] : NO_VALUE);
		if (result == PUT_FULL || (result == PUT_OLD && b->mode != BUILD_REPLACING))
			return result;
	}
	return PUT_NEW;
}

enum put_result
builder_add_number(struct builder *b, int64_t number)
{
	struct staging *s = &b->batch;
	char text[NUMBER_SIZE_MAX];
	enum put_result result = make_room(b);
	if (result != PUT_NEW)
		return result;
	if (b->unnamed && (s->count == 0 || s->items[s->count - 1].key < number_key(number))) {
		s->items[s->count++] = (struct staged){.key = number_key(number)};
		return PUT_NEW;
	}
	return builder_add(b, (struct span){(const uint8_t *)text, number_format(number, text)},
			   NO_VALUE);
}

enum put_result
builder_add_score(struct builder *b, struct span name, double score)
{
	double old;
	enum put_result result = make_room(b);
	if (result != PUT_NEW)
		return result;
	if (puts_singly(b)) {
		if (b->combine != NULL && zset_score(b->rules, b->c, name, &old))
			score = b->combine(b->owner, old, score);
		return zset_put(b->allocator, b->rules, b->c, name, score);
	}
	uint32_t hash = name_key(b->rules, name);
	struct staged *same = find_staged(b, hash, name);
	if (same != NULL && b->combine != NULL)
		score = b->combine(b->owner, staged_score(b, same), score);
	score = score == 0 ? 0 : score; /* as in zset_put() */
	struct item item = {.name = name, .value = {(const uint8_t *)&score, sizeof(score)}};
	if (same == NULL)
		return stage_as(b, NULL, &item, hash);
	memcpy((uint8_t *)(uintptr_t)staging_item(&b->batch, same).value.at, &score, sizeof(score));
	return PUT_OLD;
}
