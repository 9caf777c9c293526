/* app/db/store/field_times.c - times are the scores of a zset. A double can represent only 53 bits
 * exactly, so a time is stored as the double's bits: sign and magnitude of its distance from
 * MIDDLE_MS. Doubles sort like these bits. */
#include "app/db/store/field_times.h"

#include <string.h>

#include "app/db/store/order.h"
#include "proto/base/assert.h"

#define MIDDLE_MS (UINT64_C(1) << 62)

double
field_time_score(uint64_t at_ms)
{
	double score;
	if (at_ms == 0) /* 0 would mean that no field expires */
		at_ms = 1;
	if (at_ms > FIELD_TIME_MAX)
		at_ms = FIELD_TIME_MAX;
	uint64_t bits = at_ms >= MIDDLE_MS ? at_ms - MIDDLE_MS : SIGN_BIT | (MIDDLE_MS - at_ms);
	memcpy(&score, &bits, sizeof(score));
	return score;
}

static uint64_t
score_time(double score)
{
	uint64_t bits;
	memcpy(&bits, &score, sizeof(bits));
	return bits & SIGN_BIT ? MIDDLE_MS - (bits & ~SIGN_BIT) : MIDDLE_MS + bits;
}

/* ---- reading ---- */

uint64_t
field_time(const struct collection_rules *rules, struct collection *c, struct span name)
{
	double score;
	if (!hash_has_times(c) || !zset_score(rules, c->times, name, &score))
		return FIELD_FOREVER;
	return score_time(score);
}

void
field_times_begin(const struct collection *c, struct tree_cursor *at)
{
	tree_seek(&c->times->scores, 0, at);
}

uint64_t
field_times_at(struct tree_cursor *at)
{
	struct item item = tree_item(at);
	return score_time(item_score(&item));
}

uint64_t
field_times_first(const struct collection *c)
{
	struct tree_cursor at;
	if (!hash_has_times(c))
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
	zset_seek_score(c->times, field_time_score(now_ms), true, &at);
	return tree_rank(&at);
}

bool
field_times_next_over(const struct collection *c, uint64_t now_ms, struct tree_cursor *at,
		      struct span *name)
{
	if (now_ms == 0 || field_times_first(c) > now_ms)
		return false;
	field_times_begin(c, at);
	*name = tree_item(at).name;
	return true;
}

bool
field_find(const struct collection_rules *rules, struct collection *c, struct span name,
	   uint64_t now_ms, struct tree_cursor *at)
{
	return collection_find(rules, c, name, at) && field_is_live(rules, c, name, now_ms);
}

#define REMOVALS_PER_SEARCH 8u /* they take about the same time */

/* A small zset has no tree by name. */
bool
field_times_are_skipped(const struct collection *c, uint64_t over, uint64_t fields)
{
	uint64_t live = c->items.count - over;
	return c->times->items.count > 0 && (live == 0 || fields < over / REMOVALS_PER_SEARCH);
}

/* Returns the rank in items of a field that has this rank in one of the trees of times. */
static uint64_t
rank_of_timed(const struct collection_rules *rules, struct collection *c, const struct tree *times,
	      uint64_t rank)
{
	struct tree_cursor timed, field;
	tree_seek(times, rank, &timed);
	bool there = collection_find(rules, c, tree_item(&timed).name, &field);
	ASSERT(there);
	return tree_rank(&field);
}

/* Fields without a time come first. Both trees by name have the same order, so the difference of a
 * field's two ranks is the number of such fields before it. */
uint64_t
field_live_rank(const struct collection_rules *rules, struct collection *c, uint64_t over,
		uint64_t nth)
{
	uint64_t low = 0, high = c->times->items.count, lasting = c->items.count - high;
	if (nth >= lasting)
		return rank_of_timed(rules, c, &c->times->scores, over + nth - lasting);
	while (low < high) {
		uint64_t middle = low + (high - low) / 2;
		if (rank_of_timed(rules, c, &c->times->items, middle) - middle <= nth)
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
	struct tree_cursor at, item;
	struct span name;
	while (field_times_next_over(c, now_ms, &at, &name)) {
		bool there = collection_find(rules, c, name, &item);
		ASSERT(there);
		if (!collection_remove(a, rules, c, &item))
			return false;
	}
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
set_time(struct allocator *a, const struct collection_rules *rules, struct collection *c,
	 struct span name, uint64_t at_ms)
{
	if (at_ms == FIELD_FOREVER)
		return !hash_has_times(c) || zset_remove(a, rules, c->times, name) != PUT_FULL;
	return zset_put(a, rules, c->times, name, field_time_score(at_ms)) != PUT_FULL;
}

/* Removes a field's time. This cannot fail, because zset_own() was called before, or the time has
 * just been set. */
static void
drop_owned_time(struct allocator *a, const struct collection_rules *rules, struct collection *c,
		struct span name)
{
	enum put_result result = zset_remove(a, rules, c->times, name);
	ASSERT(result != PUT_FULL);
}

static enum put_result
put(struct allocator *a, const struct collection_rules *rules, struct collection *c,
    struct span name, struct span value, uint64_t at_ms)
{
	uint64_t before_ms = field_time(rules, c, name);
	bool ends = at_ms != FIELD_FOREVER, ended = before_ms != FIELD_FOREVER;
	/* The time is set first: if that failed after the value was set, the field would never
	 * expire. */
	if (ends ? !set_time(a, rules, c, name, at_ms)
		 : ended && !zset_own(a, rules, c->times, name))
		return PUT_FULL;
	enum put_result result = collection_put(a, rules, c, name, value);
	if (result == PUT_FULL ? ends && !ended : ended && !ends)
		drop_owned_time(a, rules, c, name);
	else if (result == PUT_FULL && ends)
		(void)!set_time(a, rules, c, name, before_ms);
	return result;
}

/* Replaces the hash by its timed copy, or discards that if there was no memory. The copy shares all
 * that was not changed. */
static void
replace(struct allocator *a, struct collection **c, struct collection *timed, bool done)
{
	collection_destroy(a, done ? *c : timed);
	if (done)
		*c = timed;
}

bool
field_set_time(struct allocator *a, const struct collection_rules *rules, struct collection **c,
	       struct span name, uint64_t at_ms)
{
	if (at_ms == FIELD_FOREVER || (*c)->timed)
		return set_time(a, rules, *c, name, at_ms);
	struct collection *timed = collection_timed(a, rules, *c);
	if (timed == NULL)
		return false;
	bool set = set_time(a, rules, timed, name, at_ms);
	replace(a, c, timed, set);
	return set;
}

bool
field_times_attach(struct allocator *a, const struct collection_rules *rules, struct collection **c,
		   struct collection *times)
{
	struct collection *timed = collection_timed(a, rules, *c);
	collection_destroy(a, timed != NULL ? timed->times : times);
	if (timed == NULL)
		return false;
	timed->times = times;
	replace(a, c, timed, true);
	return true;
}

enum put_result
field_put(struct allocator *a, const struct collection_rules *rules, struct collection **c,
	  struct span name, struct span value, uint64_t at_ms)
{
	if (at_ms == FIELD_FOREVER || (*c)->timed)
		return put(a, rules, *c, name, value, at_ms);
	struct collection *timed = collection_timed(a, rules, *c);
	if (timed == NULL)
		return PUT_FULL;
	enum put_result result = put(a, rules, timed, name, value, at_ms);
	replace(a, c, timed, result != PUT_FULL);
	return result;
}
