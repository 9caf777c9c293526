/* app/db/cmd/values/cmd_zset.c - sorted sets; commands that combine several are in
 * cmd_zset_combine.c.
 *
 * Every range is turned into ranks first, [from, from + count): by rank, by score and by name
 * differ only there, and listing, counting, removing and popping are one function each.
 */
#include <math.h>
#include <stdcountof.h>

#include "app/db/cmd/values/members.h"
#include "app/db/exec/table/command_list.h"
#include "app/db/exec/text.h"
#include "app/db/store/lookahead.h"
#include "proto/base/compiler.h"
#include "proto/base/number.h"
#include "proto/resp/double.h"

#define SCORES_KEPT 64u /* ZADD parses further ones twice */

/* ---- words ---- */

static bool
take_score(struct span word, double *score, struct resp_writer *w)
{
	if (double_parse(word, score))
		return true;
	resp_error(w, ERROR_FLOAT);
	return false;
}

static uint64_t
size_of(const struct collection *c)
{
	return c != NULL ? collection_count(c) : 0;
}

/* ---- one member ---- */

static void
cmd_zcard(struct server *server, struct call *call, struct resp_writer *w)
{
	struct collection *c;
	if (members_find(server, call, VALUE_ZSET, &c, w))
		resp_integer(w, (int64_t)size_of(c));
}

static void
cmd_zscore(struct server *server, struct call *call, struct resp_writer *w)
{
	struct collection *c;
	double score;
	if (!members_find(server, call, VALUE_ZSET, &c, w))
		return;
	if (c != NULL && zset_score(&server->rules, c, call->argv[2], &score))
		resp_double(w, score);
	else
		resp_null(w);
}

static void
cmd_zmscore(struct server *server, struct call *call, struct resp_writer *w)
{
	struct collection *c;
	struct zset_place place;
	struct lookahead ahead;
	if (!members_find(server, call, VALUE_ZSET, &c, w))
		return;
	resp_array(w, call->argc - 2);
	lookahead_begin(&ahead, call->argv + 2, 1, call->argc - 2, false);
	for (uint32_t i = 2; i < call->argc; i++)
		if (c != NULL &&
		    zset_find(&server->rules, c, call->argv[i],
			      lookahead_hint(&ahead, &server->rules, c, i - 2), &place))
			resp_double(w, place.score);
		else
			resp_null(w);
}

static void
reply_rank_of(struct server *server, struct call *call, bool reverse, struct resp_writer *w)
{
	struct collection *c;
	struct tree_cursor at;
	bool with_score = call->argc == 4;
	if (call->argc > 4) {
		reply_wrong_arity(w, call->command->name);
		return;
	}
	if (with_score && !span_is(call->argv[3], "withscore")) {
		resp_error(w, ERROR_SYNTAX);
		return;
	}
	if (!members_find(server, call, VALUE_ZSET, &c, w))
		return;
	if (c == NULL || !zset_seek(&server->rules, c, call->argv[2], &at)) {
		if (with_score)
			resp_null_array(w);
		else
			resp_null(w);
		return;
	}
	struct item item = tree_item(&at);
	uint64_t rank = tree_rank(&at);
	if (with_score)
		resp_array(w, 2);
	resp_integer(w, (int64_t)(reverse ? size_of(c) - 1 - rank : rank));
	if (with_score)
		resp_double(w, item_score(&item));
}

static void
cmd_zrank(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_rank_of(server, call, false, w);
}

static void
cmd_zrevrank(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_rank_of(server, call, true, w);
}

static void
cmd_zscan(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_members_scan(server, call, VALUE_ZSET, w);
}

/* ---- adding and removing ---- */

enum add_flag {
	ADD_NX = 1,
	ADD_XX = 2,
	ADD_GT = 4,
	ADD_LT = 8,
	ADD_CH = 16,
	ADD_INCR = 32,
};

struct add {
	unsigned flags;
	int64_t added, changed;
	bool replies_null; /* INCR did nothing */
	double score;      /* INCR: the new one */
};

static unsigned
add_flag_of(struct span word)
{
	static const struct {
		const char *word;
		unsigned flag;
	} words[] = {{"nx", ADD_NX}, {"xx", ADD_XX}, {"gt", ADD_GT},
		     {"lt", ADD_LT}, {"ch", ADD_CH}, {"incr", ADD_INCR}};
	for (size_t i = 0; i < countof(words); i++)
		if (span_is(word, words[i].word))
			return words[i].flag;
	return 0;
}

/* Parses ZADD's options, and returns the index of the first score. On error it replies and returns
 * 0. */
static uint32_t
take_add_options(struct call *call, struct add *o, struct resp_writer *w)
{
	uint32_t i = 2;
	for (unsigned flag; i < call->argc && (flag = add_flag_of(call->argv[i])) != 0; i++)
		o->flags |= flag;
	const char *error = NULL;
	uint32_t rest = call->argc - i;
	if (rest == 0 || rest % 2 != 0)
		error = ERROR_SYNTAX;
	else if ((o->flags & ADD_NX) && (o->flags & ADD_XX))
		error = "ERR XX and NX options at the same time are not compatible";
	else if (((o->flags & ADD_GT) && (o->flags & (ADD_NX | ADD_LT))) ||
		 ((o->flags & ADD_LT) && (o->flags & ADD_NX)))
		error = "ERR GT, LT, and/or NX options at the same time are not compatible";
	else if ((o->flags & ADD_INCR) && rest > 2)
		error = "ERR INCR option supports a single increment-element pair";
	if (error != NULL)
		resp_error(w, error);
	return error == NULL ? i : 0;
}

/* Adds or updates one member. Without memory, or if INCR gives NaN, it replies and returns
 * false. */
static bool
add_one(struct members *m, struct add *o, struct span name, const struct tree_hint *hint,
	double score, struct resp_writer *w)
{
	struct zset_place place;
	bool there = zset_find(members_rules(m), m->c, name, hint, &place);
	double old = there ? place.score : 0;
	o->replies_null = true;
	if ((there && (o->flags & ADD_NX)) || (!there && (o->flags & ADD_XX)))
		return true;
	if ((o->flags & ADD_INCR) && there)
		score += old; /* -0 + 0 would be 0 */
	if (isnan(score)) {
		resp_error(w, "ERR resulting score is not a number (NaN)");
		return false;
	}
	if (there &&
	    (((o->flags & ADD_GT) && score <= old) || ((o->flags & ADD_LT) && score >= old)))
		return true;
	o->replies_null = false;
	o->score = score;
	if (there && score == old)
		return true;
	if (zset_put_found(members_allocator(m), members_rules(m), m->c, name, score, &place) ==
	    PUT_FULL) {
		reply_out_of_memory(w);
		return false;
	}
	o->added += !there;
	o->changed += there;
	m->changed++;
	return true;
}

static void
reply_added(const struct add *o, struct resp_writer *w)
{
	if ((o->flags & ADD_INCR) && o->replies_null)
		resp_null(w);
	else if (o->flags & ADD_INCR)
		resp_double(w, o->score);
	else
		resp_integer(w, o->flags & ADD_CH ? o->added + o->changed : o->added);
}

/* Returns the score of a member that ZADD names again in a new key. */
static double
score_again(void *add, double old, double score)
{
	struct add *o = add;
	if ((o->flags & ADD_NX) || score == old || ((o->flags & ADD_GT) && score < old) ||
	    ((o->flags & ADD_LT) && score > old))
		return old;
	o->changed++;
	return score;
}

static void
create_zset(const struct call *call, uint32_t first, struct members *m, struct add *o,
	    struct resp_writer *w)
{
	struct builder b;
	double score;
	bool full = !members_builder(&b, m->server, members_allocator(m), VALUE_ZSET,
				     (call->argc - first) / 2);
	b.combine = score_again;
	b.owner = o;
	for (uint32_t i = first; i < call->argc && !full; i += 2)
		full = !double_parse(call->argv[i], &score) ||
		       builder_add_score(&b, call->argv[i + 1], score) == PUT_FULL;
	m->c = members_built(&b, full, w);
	if (m->c == NULL)
		return;
	o->added = (int64_t)collection_count(m->c);
	m->changed = (uint64_t)(o->added + o->changed);
	if (members_end(m, w))
		reply_added(o, w);
}

/* Adds all pairs; argv[first] is the first score. */
static void
add_all(struct server *server, struct call *call, uint32_t first, struct add *o,
	struct resp_writer *w)
{
	struct members m;
	struct lookahead ahead;
	double scores[SCORES_KEPT], score;
	uint32_t count = (call->argc - first) / 2;
	bool fine = true;
	for (uint32_t i = 0; i < count; i++) /* validate all scores first */
		if (!take_score(call->argv[first + 2 * i], i < SCORES_KEPT ? &scores[i] : &score,
				w))
			return;
	if (!members_begin(server, call->argv[1], VALUE_ZSET, &m, w))
		return;
	if (m.c == NULL && (o->flags & ADD_XX)) {
		o->replies_null = true;
		reply_added(o, w);
		return;
	}
	if (members_are_built(&m, count)) {
		create_zset(call, first, &m, o, w);
		return;
	}
	if (!members_make(&m, VALUE_ZSET, w))
		return;
	lookahead_begin(&ahead, call->argv + first + 1, 2, count, true);
	for (uint32_t i = 0; i < count && fine; i++) {
		const struct span *pair = &call->argv[first + 2 * i];
		fine = (i < SCORES_KEPT || double_parse(pair[0], &score)) &&
		       add_one(&m, o, pair[1], lookahead_hint(&ahead, &server->rules, m.c, i),
			       i < SCORES_KEPT ? scores[i] : score, w);
	}
	if (members_end(&m, w) && fine)
		reply_added(o, w);
}

static void
add_and_feed(struct server *server, struct call *call, uint32_t first, struct add *o,
	     struct resp_writer *w)
{
	uint32_t errors = w->errors;
	add_all(server, call, first, o, w);
	if (w->errors == errors)
		members_feed_numbers(server, call, first, 1);
}

void
cmd_zadd(struct server *server, struct call *call, struct resp_writer *w)
{
	struct add o = {.flags = 0};
	uint32_t first = take_add_options(call, &o, w);
	if (first != 0)
		add_and_feed(server, call, first, &o, w);
}

static void
cmd_zincrby(struct server *server, struct call *call, struct resp_writer *w)
{
	struct add o = {.flags = ADD_INCR};
	if (add_flag_of(call->argv[2]) != 0) /* an option, as ZADD has: then there is no score */
		resp_error(w, ERROR_SYNTAX);
	else
		add_and_feed(server, call, 2, &o, w);
}

static void
cmd_zrem(struct server *server, struct call *call, struct resp_writer *w)
{
	struct members m;
	struct lookahead ahead;
	int64_t removed = 0;
	bool full = false;
	if (!members_begin(server, call->argv[1], VALUE_ZSET, &m, w))
		return;
	lookahead_begin(&ahead, call->argv + 2, 1, call->argc - 2, true);
	for (uint32_t i = 2; m.c != NULL && i < call->argc && !full; i++) {
		struct zset_place place;
		if (!zset_find(&server->rules, m.c, call->argv[i],
			       lookahead_hint(&ahead, &server->rules, m.c, i - 2), &place))
			continue;
		full = !zset_remove_found(members_allocator(&m), m.c, &place);
		removed += !full;
	}
	m.changed = (uint64_t)removed;
	members_end(&m, w);
	if (full)
		reply_out_of_memory(w);
	else
		resp_integer(w, removed);
}

/* ---- ranges ---- */

enum range_by { BY_RANK, BY_SCORE, BY_NAME };

/* This is one end of a range: "-", "+", "[name" or "(name" by name, "1.5" or "(1.5" by score. */
struct bound {
	double score;
	struct span name;
	bool excluded;
	bool is_unportable; /* some replicas would refuse the score's text */
	int8_t infinite;    /* of names: -1, 0, 1 */
};

struct range {
	enum range_by by;
	bool reverse, with_scores, limited, stored;
	int64_t start, stop; /* BY_RANK */
	struct bound low, high;
	int64_t offset, count; /* LIMIT */
	uint64_t from, length; /* the resulting ranks */
};

static bool
take_score_bound(struct span word, struct bound *b)
{
	b->excluded = word.len > 0 && word.at[0] == '(';
	if (b->excluded)
		word = (struct span){word.at + 1, word.len - 1};
	b->is_unportable = !double_is_portable(word);
	return double_parse_edge(word, &b->score);
}

static bool
take_name_bound(struct span word, struct bound *b)
{
	if (word.len == 1 && (word.at[0] == '-' || word.at[0] == '+')) {
		b->infinite = word.at[0] == '-' ? -1 : 1;
		return true;
	}
	if (word.len == 0 || (word.at[0] != '(' && word.at[0] != '['))
		return false;
	b->excluded = word.at[0] == '(';
	b->name = (struct span){word.at + 1, word.len - 1};
	return true;
}

/* Parses the two bounds; a reversed range by score or name gives the high one first. On error it
 * replies and returns false. */
static bool
take_bounds(struct span one, struct span two, struct range *r, struct resp_writer *w)
{
	struct span low = r->reverse ? two : one, high = r->reverse ? one : two;
	switch (r->by) {
	case BY_RANK:
		return take_integer(one, &r->start, w) && take_integer(two, &r->stop, w);
	case BY_SCORE:
		if (take_score_bound(low, &r->low) && take_score_bound(high, &r->high))
			return true;
		resp_error(w, "ERR min or max is not a float");
		return false;
	case BY_NAME:
		if (take_name_bound(low, &r->low) && take_name_bound(high, &r->high))
			return true;
		resp_error(w, "ERR min or max not valid string range item");
		return false;
	}
	return false;
}

static bool
is_beyond(const struct bound *b, struct span name, int side)
{
	int order = name_compare(name, b->name) * side;
	return order > 0 || (order == 0 && b->excluded);
}

/* Returns the rank of the first member that is not below the low bound, or that is above the high
 * one. */
static uint64_t
name_rank(struct collection *c, const struct bound *b, int side)
{
	struct tree_cursor at;
	uint64_t from = 0, to = size_of(c), key;
	if (b->infinite != 0)
		return b->infinite < 0 ? from : to;
	if (tree_has_one_key(&c->scores, &key)) {
		bool found = tree_find(&c->scores, key, b->name, &at);
		return tree_rank(&at) + (found && b->excluded == (side < 0));
	}
	/* The names are not in order, and Redis leaves the result unspecified. */
	while (from < to) {
		uint64_t middle = (from + to) / 2;
		tree_seek(&c->scores, middle, &at);
		if (is_beyond(b, tree_item(&at).name, side) == (side < 0))
			from = middle + 1;
		else
			to = middle;
	}
	return from;
}

static uint64_t
score_rank(struct collection *c, double score, bool above)
{
	struct tree_cursor at;
	zset_seek_score(c, score, above, &at);
	return tree_rank(&at);
}

static void
settle_ranks(const struct range *r, uint64_t n, uint64_t *from, uint64_t *to)
{
	int64_t count = (int64_t)n, start = r->start, stop = r->stop;
	start = start < 0 ? start + count : start;
	stop = stop < 0 ? stop + count : stop;
	start = start < 0 ? 0 : start;
	stop = stop >= count ? count - 1 : stop;
	*from = *to = 0;
	if (start > stop || start >= count)
		return;
	*from = r->reverse ? n - 1 - (uint64_t)stop : (uint64_t)start;
	*to = r->reverse ? n - (uint64_t)start : (uint64_t)stop + 1;
}

/* Computes r->from and r->length. */
static void
settle(struct range *r, struct collection *c)
{
	uint64_t from = 0, to = 0;
	if (c != NULL && r->by == BY_RANK)
		settle_ranks(r, size_of(c), &from, &to);
	if (c != NULL && r->by == BY_SCORE) {
		from = score_rank(c, r->low.score, r->low.excluded);
		to = score_rank(c, r->high.score, !r->high.excluded);
	}
	if (c != NULL && r->by == BY_NAME) {
		from = name_rank(c, &r->low, -1);
		to = name_rank(c, &r->high, 1);
	}
	uint64_t length = to > from ? to - from : 0;
	if (r->limited && r->by != BY_RANK) {
		uint64_t skip = r->offset < 0 || (uint64_t)r->offset > length ? length
									      : (uint64_t)r->offset;
		uint64_t want = r->count < 0 || (uint64_t)r->count > length - skip
					? length - skip
					: (uint64_t)r->count;
		from = r->reverse ? to - skip - want : from + skip;
		length = want;
	}
	r->from = from;
	r->length = length;
}

static void
reply_member(struct server *server, const struct item *item, bool score, struct resp_writer *w)
{
	if (score && w->protocol > 2)
		resp_array(w, 2);
	reply_item_text(server, item->name, item->name_blob, w);
	if (score)
		resp_double(w, item_score(item));
}

static void
reply_range(struct server *server, const struct range *r, struct collection *c,
	    struct resp_writer *w)
{
	struct tree_cursor at;
	resp_array(w, r->with_scores && w->protocol < 3 ? 2 * r->length : r->length);
	if (r->length == 0)
		return;
	tree_seek(&c->scores, r->reverse ? r->from + r->length - 1 : r->from, &at);
	if (!r->reverse && !r->with_scores) {
		reply_items(server, &at, r->length, true, false, w);
		return;
	}
	for (uint64_t left = r->length;;) {
		struct item_run run;
		unsigned count = tree_run(&at, left, r->reverse, &run);
		for (unsigned i = 0; i < count; i++)
			reply_member(server, &run.items[i], r->with_scores, w);
		if ((left -= count) == 0)
			break;
		tree_pass_run(&at, count, r->reverse);
	}
}

static bool
check_range_words(const struct range *r, struct resp_writer *w)
{
	const char *error = NULL;
	if (r->limited && r->count != -1 && r->by == BY_RANK)
		error = "ERR syntax error, LIMIT is only supported in combination with either "
			"BYSCORE or BYLEX";
	else if (r->with_scores && r->by == BY_NAME)
		error = "ERR syntax error, WITHSCORES not supported in combination with BYLEX";
	if (error != NULL)
		resp_error(w, error);
	return error == NULL;
}

/* Parses the options from argv[i] on. any is true for ZRANGE; its older relatives have their order
 * in their name. */
static bool
take_range_words(struct call *call, uint32_t i, bool any, struct range *r, struct resp_writer *w)
{
	bool ordered = !any, sorted = !any; /* REV, and BYSCORE or BYLEX, may come once */
	for (; i < call->argc; i++) {
		struct span word = call->argv[i];
		if (!r->stored && span_is(word, "withscores")) {
			r->with_scores = true;
		} else if (span_is(word, "limit") && i + 2 < call->argc) {
			r->limited = true;
			if (!take_integer(call->argv[i + 1], &r->offset, w) ||
			    !take_integer(call->argv[i + 2], &r->count, w))
				return false;
			i += 2;
		} else if (!ordered && span_is(word, "rev")) {
			r->reverse = ordered = true;
		} else if (!sorted && span_is(word, "byscore")) {
			r->by = BY_SCORE;
			sorted = true;
		} else if (!sorted && span_is(word, "bylex")) {
			r->by = BY_NAME;
			sorted = true;
		} else {
			resp_error(w, ERROR_SYNTAX);
			return false;
		}
	}
	return check_range_words(r, w);
}

static void
range(struct server *server, struct call *call, bool any, struct range *r, struct resp_writer *w)
{
	struct collection *c;
	if (!take_range_words(call, 4, any, r, w) ||
	    !take_bounds(call->argv[2], call->argv[3], r, w) ||
	    !members_find(server, call, VALUE_ZSET, &c, w))
		return;
	settle(r, c);
	reply_range(server, r, c, w);
}

static void
cmd_zrange(struct server *server, struct call *call, struct resp_writer *w)
{
	range(server, call, true, &(struct range){.by = BY_RANK}, w);
}

static void
cmd_zrangestore(struct server *server, struct call *call, struct resp_writer *w)
{
	struct range r = {.by = BY_RANK, .stored = true};
	struct tree_cursor at;
	if (!take_range_words(call, 5, true, &r, w) ||
	    !take_bounds(call->argv[3], call->argv[4], &r, w))
		return;
	const struct entry *e = read_key(server, call->argv[2]);
	struct collection *from = e != NULL ? entry_open(e, &server->view) : NULL;
	if (!check_type(e, VALUE_ZSET, w))
		return;
	settle(&r, from);
	struct builder b;
	bool full = !members_builder(&b, server, server->data, VALUE_ZSET, r.length);
	if (r.length > 0)
		tree_seek(&from->scores, r.from, &at);
	for (uint64_t i = 0; i < r.length && !full; i++, tree_next(&at)) {
		struct item item = tree_item(&at);
		full = builder_add_score(&b, item.name, item_score(&item)) == PUT_FULL;
	}
	struct collection *to = members_built(&b, full, w);
	if (to == NULL || !members_store(server, &call->key, to, w))
		return;
	if (r.low.is_unportable || r.high.is_unportable)
		members_feed_zset(server, call->argv[1]);
	resp_integer(w, (int64_t)r.length);
}

static void
cmd_zrevrange(struct server *server, struct call *call, struct resp_writer *w)
{
	range(server, call, false, &(struct range){.by = BY_RANK, .reverse = true}, w);
}

static void
cmd_zrangebyscore(struct server *server, struct call *call, struct resp_writer *w)
{
	range(server, call, false, &(struct range){.by = BY_SCORE}, w);
}

static void
cmd_zrevrangebyscore(struct server *server, struct call *call, struct resp_writer *w)
{
	range(server, call, false, &(struct range){.by = BY_SCORE, .reverse = true}, w);
}

static void
cmd_zrangebylex(struct server *server, struct call *call, struct resp_writer *w)
{
	range(server, call, false, &(struct range){.by = BY_NAME}, w);
}

static void
cmd_zrevrangebylex(struct server *server, struct call *call, struct resp_writer *w)
{
	range(server, call, false, &(struct range){.by = BY_NAME, .reverse = true}, w);
}

static void
count(struct server *server, struct call *call, enum range_by by, struct resp_writer *w)
{
	struct range r = {.by = by};
	struct collection *c;
	if (!take_bounds(call->argv[2], call->argv[3], &r, w) ||
	    !members_find(server, call, VALUE_ZSET, &c, w))
		return;
	settle(&r, c);
	resp_integer(w, (int64_t)r.length);
}

static void
cmd_zcount(struct server *server, struct call *call, struct resp_writer *w)
{
	count(server, call, BY_SCORE, w);
}

static void
cmd_zlexcount(struct server *server, struct call *call, struct resp_writer *w)
{
	count(server, call, BY_NAME, w);
}

/* ---- removing ranges ---- */

/* Removes want members from this rank on, or from the highest down. Unless w is NULL it replies
 * with them; with nested, each in an array with its score. Returns their number, which is less only
 * if memory ran out. */
static ALWAYS_INLINE uint64_t
remove_ranks(struct members *m, uint64_t from, bool highest, uint64_t want, bool nested,
	     struct resp_writer *w)
{
	struct allocator *a = members_allocator(m);
	uint64_t removed = 0;
	for (unsigned count = 0, done = 0; removed < want && done == count; removed += done) {
		struct item_run run;
		struct tree_cursor at;
		tree_seek(&m->c->scores, highest ? size_of(m->c) - 1 : from, &at);
		if (!tree_own(a, &m->c->scores, &at))
			break;
		count = tree_run(&at, want - removed, highest, &run);
		if (count < TREE_GROUP_MAX) /* the leaf's last run */
			tree_prefetch_beyond(&m->c->scores, &at, want - removed, highest);
		for (unsigned i = 0; w != NULL && i < count; i++) {
			if (nested)
				resp_array(w, 2);
			reply_item_text(m->server, run.items[i].name, run.items[i].name_blob, w);
			resp_double(w, item_score(&run.items[i]));
		}
		done = zset_remove_run(a, members_rules(m), m->c, &at,
				       (struct zset_run){run.items, count, highest});
	}
	m->changed += removed;
	return removed;
}

/* Feeds removals as a range of ranks, such as those made before memory ran out. */
static void
feed_ranks(struct server *server, struct span key, uint64_t from, uint64_t count)
{
	char first[NUMBER_SIZE_MAX], last[NUMBER_SIZE_MAX];
	struct span argv[4] = {SPAN("ZREMRANGEBYRANK"), key};
	argv[2] = (struct span){(uint8_t *)first, number_format_unsigned(from, first)};
	argv[3] = (struct span){(uint8_t *)last, number_format_unsigned(from + count - 1, last)};
	if (count > 0)
		feed_instead(server, argv, 4);
}

static void
remove_range(struct server *server, struct call *call, enum range_by by, struct resp_writer *w)
{
	struct range r = {.by = by};
	struct members m;
	if (!take_bounds(call->argv[2], call->argv[3], &r, w) ||
	    !members_begin(server, call->argv[1], VALUE_ZSET, &m, w))
		return;
	settle(&r, m.c);
	uint64_t removed = remove_ranks(&m, r.from, false, r.length, false, NULL);
	if (removed < r.length || r.low.is_unportable || r.high.is_unportable)
		feed_ranks(server, call->argv[1], r.from, removed);
	members_end(&m, w);
	if (removed < r.length)
		reply_out_of_memory(w);
	else
		resp_integer(w, (int64_t)removed);
}

static void
cmd_zremrangebyrank(struct server *server, struct call *call, struct resp_writer *w)
{
	remove_range(server, call, BY_RANK, w);
}

static void
cmd_zremrangebyscore(struct server *server, struct call *call, struct resp_writer *w)
{
	remove_range(server, call, BY_SCORE, w);
}

static void
cmd_zremrangebylex(struct server *server, struct call *call, struct resp_writer *w)
{
	remove_range(server, call, BY_NAME, w);
}

/*
 * Pops want members, which must exist; with nested, each in an array with its score. Returns their
 * number, which is less only if the reply failed.
 */
static uint64_t
pop_members(struct members *m, bool highest, uint64_t want, bool nested, struct resp_writer *w)
{
	uint64_t removed = remove_ranks(m, 0, highest, want, nested, w);
	if (removed < want)
		w->failed = true; /* a reply that has begun cannot become an error */
	return removed;
}

static void
pop(struct server *server, struct call *call, bool highest, struct resp_writer *w)
{
	struct members m;
	int64_t count = 1;
	if (call->argc > 3) {
		resp_error(w, ERROR_SYNTAX);
		return;
	}
	if (call->argc == 3 && !take_pop_count(call->argv[2], &count, w))
		return;
	if (!members_begin(server, call->argv[1], VALUE_ZSET, &m, w))
		return;
	uint64_t n = size_of(m.c), want = (uint64_t)count < n ? (uint64_t)count : n;
	bool nested = call->argc == 3 && w->protocol > 2;
	resp_array(w, nested ? want : 2 * want);
	uint64_t taken = pop_members(&m, highest, want, nested, w);
	if (taken < want)
		members_feed_pop(&m, highest ? SPAN("ZPOPMAX") : SPAN("ZPOPMIN"), call->argv[1],
				 taken);
	members_end(&m, w);
}

static void
cmd_zpopmin(struct server *server, struct call *call, struct resp_writer *w)
{
	pop(server, call, false, w);
}

static void
cmd_zpopmax(struct server *server, struct call *call, struct resp_writer *w)
{
	pop(server, call, true, w);
}

static void
pop_lowest(struct members *m, struct resp_writer *w)
{
	pop_members(m, false, 1, false, w);
}

static void
pop_highest(struct members *m, struct resp_writer *w)
{
	pop_members(m, true, 1, false, w);
}

static void
cmd_bzpopmin(struct server *server, struct call *call, struct resp_writer *w)
{
	pop_or_wait(server, call, &(struct pop_form){VALUE_ZSET, 2, SPAN("ZPOPMIN"), pop_lowest},
		    w);
}

static void
cmd_bzpopmax(struct server *server, struct call *call, struct resp_writer *w)
{
	pop_or_wait(server, call, &(struct pop_form){VALUE_ZSET, 2, SPAN("ZPOPMAX"), pop_highest},
		    w);
}

static uint64_t
pop_either(struct members *m, bool last, uint64_t want, struct resp_writer *w)
{
	return pop_members(m, last, want, true, w);
}

static const struct pop_some_form pops = {
	VALUE_ZSET, {"min", "max"}, {SPAN("ZPOPMIN"), SPAN("ZPOPMAX")}, pop_either};

static void
cmd_zmpop(struct server *server, struct call *call, struct resp_writer *w)
{
	pop_some(server, call, false, &pops, w);
}

static void
cmd_bzmpop(struct server *server, struct call *call, struct resp_writer *w)
{
	pop_some(server, call, true, &pops, w);
}

static void
cmd_zrandmember(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_random_members(server, call, VALUE_ZSET, "withscores", w);
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"bzmpop", cmd_bzmpop, -5, WRITE | BLOCKING, SCOPE_SLOT, COUNTED(2, RW | ACCESS | DELETE),
	 FEED(HANDLER), EVENT(POPPED, ZSET, "bzmpop"),
	 SYNTAX("timeout/double numkeys/integer key... (MIN|MAX) [COUNT:count/integer]"),
	 ABOUT("7.0.0", "sorted-set", "@write @sortedset @slow @blocking",
	       "Pops members from the first non-empty sorted set, or waits for one")},
	{"bzpopmax", cmd_bzpopmax, -3, WRITE | FAST | BLOCKING, SCOPE_SLOT,
	 KEYS_THEN_ONE(RW | ACCESS | DELETE), FEED(HANDLER), EVENT(NAMED, ZSET, "zpopmax"),
	 SYNTAX("key... timeout/double"),
	 ABOUT("5.0.0", "sorted-set", "@write @sortedset @fast @blocking",
	       "Pops the member with the highest score of the first non-empty sorted set, or "
	       "waits for one")},
	{"bzpopmin", cmd_bzpopmin, -3, WRITE | FAST | BLOCKING, SCOPE_SLOT,
	 KEYS_THEN_ONE(RW | ACCESS | DELETE), FEED(HANDLER), EVENT(NAMED, ZSET, "zpopmin"),
	 SYNTAX("key... timeout/double"),
	 ABOUT("5.0.0", "sorted-set", "@write @sortedset @fast @blocking",
	       "Pops the member with the lowest score of the first non-empty sorted set, or "
	       "waits for one")},
	{"zadd", cmd_zadd, -4, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | UPDATE), FEED(SAME),
	 EVENT(SCORED, ZSET, "zadd"), MEMBER(3), .shows_values = zadd_shows_score,
	 SYNTAX("key [NX|XX] [GT|LT] [CH] [INCR] (score/double member)..."),
	 ABOUT("1.2.0", "sorted-set", "@write @sortedset @fast",
	       "Adds members to a sorted set, or sets their scores")},
	{"zcard", cmd_zcard, 2, READONLY | FAST, SCOPE_SLOT, KEY(RO), SYNTAX("key"),
	 ABOUT("1.2.0", "sorted-set", "@read @sortedset @fast",
	       "Counts the members of a sorted set")},
	{"zcount", cmd_zcount, 4, READONLY | FAST, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key min/double max/double"),
	 ABOUT("2.0.0", "sorted-set", "@read @sortedset @fast", "Counts members by score")},
	{"zincrby", cmd_zincrby, 4, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | ACCESS | UPDATE),
	 FEED(SAME), EVENT(NAMED, ZSET, "zincr"), SYNTAX("key increment/integer member"), MEMBER(3),
	 ABOUT("1.2.0", "sorted-set", "@write @sortedset @fast", "Adds to the score of a member")},
	{"zlexcount", cmd_zlexcount, 4, READONLY | FAST, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key min max"),
	 ABOUT("2.8.9", "sorted-set", "@read @sortedset @fast",
	       "Counts members by lexicographic range")},
	{"zmpop", cmd_zmpop, -4, WRITE, SCOPE_SLOT, COUNTED(1, RW | ACCESS | DELETE), FEED(HANDLER),
	 EVENT(POPPED, ZSET, "zmpop"),
	 SYNTAX("numkeys/integer key... (MIN|MAX) [COUNT:count/integer]"),
	 ABOUT("7.0.0", "sorted-set", "@write @sortedset @slow",
	       "Pops members from the first non-empty sorted set")},
	{"zmscore", cmd_zmscore, -3, READONLY | FAST, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key member..."),
	 ABOUT("6.2.0", "sorted-set", "@read @sortedset @fast",
	       "Returns the scores of several members")},
	{"zpopmax", cmd_zpopmax, -2, WRITE | FAST, SCOPE_SLOT, KEY(RW | ACCESS | DELETE),
	 FEED(HANDLER), EVENT(NAMED, ZSET, "zpopmax"), SYNTAX("key [count/integer]"),
	 ABOUT("5.0.0", "sorted-set", "@write @sortedset @fast",
	       "Pops the members with the highest scores")},
	{"zpopmin", cmd_zpopmin, -2, WRITE | FAST, SCOPE_SLOT, KEY(RW | ACCESS | DELETE),
	 FEED(HANDLER), EVENT(NAMED, ZSET, "zpopmin"), SYNTAX("key [count/integer]"),
	 ABOUT("5.0.0", "sorted-set", "@write @sortedset @fast",
	       "Pops the members with the lowest scores")},
	{"zrandmember", cmd_zrandmember, -2, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 .tips = "nondeterministic_output", SYNTAX("key [count/integer [WITHSCORES]]"),
	 ABOUT("6.2.0", "sorted-set", "@read @sortedset @slow",
	       "Returns random members of a sorted set")},
	{"zrange", cmd_zrange, -4, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key start stop [BYSCORE|BYLEX] [REV] [LIMIT:(offset/integer count/integer)] "
		"[WITHSCORES]"),
	 ABOUT("1.2.0", "sorted-set", "@read @sortedset @slow",
	       "Lists members by rank, score or name")},
	{"zrangebylex", cmd_zrangebylex, -4, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key min max [LIMIT:(offset/integer count/integer)]"),
	 ABOUT("2.8.9", "sorted-set", "@read @sortedset @slow",
	       "Lists members by lexicographic range")},
	{"zrangebyscore", cmd_zrangebyscore, -4, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key min/double max/double [WITHSCORES] [LIMIT:(offset/integer count/integer)]"),
	 ABOUT("1.0.5", "sorted-set", "@read @sortedset @slow", "Lists members by score")},
	{"zrangestore", cmd_zrangestore, -5, WRITE | DENYOOM, SCOPE_SLOT,
	 TWO_KEYS(OW | UPDATE, RO | ACCESS), FEED(HANDLER), EVENT(STORED, ZSET, "zrangestore"),
	 SYNTAX("dst/key src/key min max [BYSCORE|BYLEX] [REV] [LIMIT:(offset/integer "
		"count/integer)]"),
	 ABOUT("6.2.0", "sorted-set", "@write @sortedset @slow", "Stores a range of a sorted set")},
	{"zrank", cmd_zrank, -3, READONLY | FAST, SCOPE_SLOT, KEY(RO | ACCESS), MEMBER(2),
	 SYNTAX("key member [WITHSCORE]"),
	 ABOUT("2.0.0", "sorted-set", "@read @sortedset @fast", "Returns the rank of a member")},
	{"zrem", cmd_zrem, -3, WRITE | FAST, SCOPE_SLOT, KEY(RW | DELETE), FEED(SAME), MEMBER(2),
	 EVENT(NAMED, ZSET, "zrem"), SYNTAX("key member..."),
	 ABOUT("1.2.0", "sorted-set", "@write @sortedset @fast",
	       "Removes members of a sorted set")},
	{"zremrangebylex", cmd_zremrangebylex, 4, WRITE, SCOPE_SLOT, KEY(RW | DELETE),
	 FEED(HANDLER), EVENT(NAMED, ZSET, "zremrangebylex"), SYNTAX("key min max"),
	 ABOUT("2.8.9", "sorted-set", "@write @sortedset @slow",
	       "Removes members by lexicographic range")},
	{"zremrangebyrank", cmd_zremrangebyrank, 4, WRITE, SCOPE_SLOT, KEY(RW | DELETE),
	 FEED(HANDLER), EVENT(NAMED, ZSET, "zremrangebyrank"),
	 SYNTAX("key start/integer stop/integer"),
	 ABOUT("2.0.0", "sorted-set", "@write @sortedset @slow", "Removes members by rank")},
	{"zremrangebyscore", cmd_zremrangebyscore, 4, WRITE, SCOPE_SLOT, KEY(RW | DELETE),
	 FEED(HANDLER), EVENT(NAMED, ZSET, "zremrangebyscore"), SYNTAX("key min/double max/double"),
	 ABOUT("1.2.0", "sorted-set", "@write @sortedset @slow", "Removes members by score")},
	{"zrevrange", cmd_zrevrange, -4, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key start/integer stop/integer [WITHSCORES]"),
	 ABOUT("1.2.0", "sorted-set", "@read @sortedset @slow",
	       "Lists members by rank, highest first")},
	{"zrevrangebylex", cmd_zrevrangebylex, -4, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key max min [LIMIT:(offset/integer count/integer)]"),
	 ABOUT("2.8.9", "sorted-set", "@read @sortedset @slow",
	       "Lists members in lexicographic order, last first")},
	{"zrevrangebyscore", cmd_zrevrangebyscore, -4, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key max/double min/double [WITHSCORES] [LIMIT:(offset/integer count/integer)]"),
	 ABOUT("2.2.0", "sorted-set", "@read @sortedset @slow",
	       "Lists members by score, highest first")},
	{"zrevrank", cmd_zrevrank, -3, READONLY | FAST, SCOPE_SLOT, KEY(RO | ACCESS), MEMBER(2),
	 SYNTAX("key member [WITHSCORE]"),
	 ABOUT("2.0.0", "sorted-set", "@read @sortedset @fast",
	       "Returns the rank of a member, highest first")},
	{"zscan", cmd_zscan, -3, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 .tips = "nondeterministic_output",
	 SYNTAX("key cursor/integer [MATCH:pattern/pattern] [COUNT:count/integer] [NOSCORES]"),
	 ABOUT("2.8.0", "sorted-set", "@read @sortedset @slow",
	       "Iterates over the members of a sorted set")},
	{"zscore", cmd_zscore, 3, READONLY | FAST, SCOPE_SLOT, KEY(RO | ACCESS), MEMBER(2),
	 SYNTAX("key member"),
	 ABOUT("1.2.0", "sorted-set", "@read @sortedset @fast", "Returns the score of a member")},
};
/* clang-format on */

const struct command_list zset_commands = COMMAND_LIST(rows);
