/* app/db/store/zset.c - the sorted sets of collection.h. The tree of scores has the members, and a
 * large set has an index beside it (zset_index.h). In each edit, the steps that can fail come
 * first. */
#include <math.h>

#include "app/db/store/collection_forms.h"
#include "app/db/store/order.h"
#include "app/db/store/zset_index.h"
#include "proto/base/assert.h"

double
item_score(const struct item *item)
{
	return key_score(item->key);
}

/* ---- finding ---- */

bool
zset_find(const struct collection_rules *rules, const struct collection *c, struct span name,
	  const struct tree_hint *hint, struct zset_place *place)
{
	if (c->index == nullptr) {
		place->found = tree_find_linear(&c->scores, name, &place->at);
	} else {
		place->key = hint != nullptr ? hint->key : name_key(rules, name);
		place->found = zset_index_find(c, name, hint, place);
	}
	if (place->found)
		place->score = key_score(leaf_key(place->at.at[0].node, place->at.at[0].index));
	return place->found;
}

bool
zset_score(const struct collection_rules *rules, struct collection *c, struct span name,
	   double *score)
{
	struct zset_place place;
	if (!zset_find(rules, c, name, nullptr, &place))
		return false;
	*score = place.score;
	return true;
}

bool
zset_seek(const struct collection_rules *rules, struct collection *c, struct span name,
	  struct tree_cursor *at)
{
	struct zset_place place;
	if (c->index == nullptr)
		return tree_find_linear(&c->scores, name, at);
	if (!zset_find(rules, c, name, nullptr, &place))
		return false;
	*at = place.at;
	return true;
}

void
zset_seek_score(const struct collection *c, double score, bool above, struct tree_cursor *at)
{
	uint64_t key = score_key(score);
	/* The greatest key is that of infinity, so key + 1 does not overflow. */
	tree_find(&c->scores, above ? key + 1 : key, (struct span){nullptr, 0}, at);
}

/* ---- putting ---- */

/* Gives a small zset the form and the encoding for one more member, whose place stays valid. */
static bool
grow(struct allocator *a, const struct collection_rules *rules, struct collection *c,
     struct span name, double score, struct zset_place *place)
{
	bool stays = c->scores.count < rules->zset_entries_max && name.len <= rules->zset_value_max;
	bool small = stays && c->scores.count < SMALL_MAX && c->encoding == ENCODING_LISTPACK;
	if (!collection_reshape(a, rules, &c->scores,
				small ? shape_with_score(c->scores.shape, score) : any_scores))
		return false;
	if (!small && c->index == nullptr) {
		if (!zset_index_create(a, rules, c))
			return false;
		zset_find(rules, c, name, nullptr, place);
	}
	if (!stays)
		c->encoding = ENCODING_SKIPLIST;
	return true;
}

static bool
add(struct allocator *a, const struct collection_rules *rules, struct collection *c,
    const struct item *item, struct zset_place *place)
{
	struct zone zone = {};
	if (c->index != nullptr && !zset_index_admit(a, rules, c, item, place, &zone))
		return false;
	bool there = tree_find(&c->scores, item->key, item->name, &place->at);
	ASSERT(!there);
	if (!tree_insert(a, &c->scores, &place->at, item))
		return false;
	if (c->index == nullptr || zset_index_enter(a, c->index, place, zone))
		return true;
	bool removed = tree_remove(a, &c->scores, &place->at);
	ASSERT(removed);
	return false;
}

static bool
move(struct allocator *a, const struct collection_rules *rules, struct collection *c,
     struct item item, struct zset_place *place)
{
	struct zone from = {}, to = {};
	struct shape shape = shape_with_score(c->scores.shape, item_score(&item));
	if (!shape_equal(shape, c->scores.shape)) {
		if (!collection_reshape(a, rules, &c->scores, shape))
			return false;
		tree_find(&c->scores, score_key(place->score), item.name, &place->at);
	}
	if (c->index != nullptr && !(zset_index_admit(a, rules, c, &item, place, &to) &&
				     zset_index_own(a, c->index, place, to, &from)))
		return false;
	if (!tree_own(a, &c->scores, &place->at))
		return false;
	item.name_blob = tree_item(&place->at).name_blob;
	if (!tree_set_key(a, &c->scores, &place->at, &item))
		return false;
	if (c->index != nullptr)
		zset_index_move(a, c->index, place, from, to);
	return true;
}

enum put_result
zset_put(struct allocator *a, const struct collection_rules *rules, struct collection *c,
	 struct span name, double score)
{
	struct zset_place place;
	zset_find(rules, c, name, nullptr, &place);
	return zset_put_found(a, rules, c, name, score, &place);
}

/* The key of -0 is that of 0, as Redis has it in a listpack (but not in a skip list). */
enum put_result
zset_put_found(struct allocator *a, const struct collection_rules *rules, struct collection *c,
	       struct span name, double score, struct zset_place *place)
{
	const struct item item = {.key = score_key(score), .name = name};
	ASSERT(!isnan(score));
	if (place->found)
		return place->score == score || move(a, rules, c, item, place) ? PUT_OLD : PUT_FULL;
	bool is_added =
		(c->encoding == ENCODING_SKIPLIST || grow(a, rules, c, name, score, place)) &&
		add(a, rules, c, &item, place);
	return is_added ? PUT_NEW : PUT_FULL;
}

/* ---- removing ---- */

bool
zset_remove_found(struct allocator *a, struct collection *c, struct zset_place *place)
{
	if (c->index != nullptr &&
	    !(tree_own(a, &c->scores, &place->at) && zset_index_remove(a, c->index, place)))
		return false;
	return tree_remove(a, &c->scores, &place->at);
}

unsigned
zset_remove_run(struct allocator *a, const struct collection_rules *rules, struct collection *c,
		struct tree_cursor *at, struct zset_run run)
{
	unsigned count = c->index == nullptr
				 ? run.count
				 : zset_index_remove_run(a, rules, c->index, run.items, run.count);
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
