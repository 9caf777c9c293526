/* app/db/cmd/values/cmd_zset_combine.c - ZUNION, ZINTER, ZDIFF and what stores or counts their
 * result: several sorted sets made into one.
 *
 * The members of a plain set have the score 1. The smallest source comes first, as in Redis: sums
 * of the same scores in another order would differ in their last digit.
 */
#include <math.h>

#include "app/db/cmd/values/members.h"
#include "app/db/exec/table/command_list.h"
#include "app/db/exec/text.h"
#include "app/db/store/scratch.h"
#include "proto/base/sort.h"

enum operation { OPERATION_UNION, OPERATION_INTER, OPERATION_DIFF };
enum aggregate { AGGREGATE_SUM, AGGREGATE_MIN, AGGREGATE_MAX, AGGREGATE_COUNT };

struct source {
	struct collection *c; /* NULL: empty */
	double weight;
};

struct merge {
	struct server *server;
	enum operation operation;
	enum aggregate aggregate;
	bool counts, with_scores; /* ZINTERCARD; WITHSCORES */
	bool feeds_result;        /* some replicas would refuse the call, or get other scores */
	struct source *sources;
	struct scratch views; /* of embedded sources */
	uint32_t count;
	int64_t limit; /* of what is counted; 0: none */
	uint64_t found;
	struct builder out; /* not begun if the result is only counted */
	bool full;
};

static uint64_t
source_size(const struct source *s)
{
	return s->c != NULL ? collection_count(s->c) : 0;
}

static int
compare_sizes(const void *a, const void *b, const void *)
{
	uint64_t x = source_size(a), y = source_size(b);
	return (x > y) - (x < y);
}

/* ---- words ---- */

/* sort() needs room for twice the number of sources. */
static size_t
sources_size(const struct merge *m)
{
	return 2 * sizeof(*m->sources) * m->count;
}

/* Finds the sources. On error it replies and returns false, and nothing needs to be freed. */
static bool
take_sources(struct merge *m, struct call *call, uint32_t at, struct resp_writer *w)
{
	struct allocator *a = m->server->allocator;
	int64_t keys;
	if (!take_integer(call->argv[at], &keys, w))
		return false;
	if (keys < 1) {
		resp_errorf(w, "ERR at least 1 input key is needed for '%s' command",
			    call->command->name);
		return false;
	}
	if (keys > (int64_t)call->argc - at - 1) {
		resp_error(w, ERROR_SYNTAX);
		return false;
	}
	m->count = (uint32_t)keys;
	m->sources = a->alloc(a, sources_size(m));
	if (m->sources == NULL) {
		reply_out_of_memory(w);
		return false;
	}
	for (uint32_t i = 0; i < m->count; i++) {
		const struct entry *e = read_key(m->server, call->argv[at + 1 + i]);
		m->sources[i].weight = 1;
		bool is_open = scratch_open(&m->views, a, e, &m->sources[i].c);
		if (!is_open)
			reply_out_of_memory(w);
		else if (e != NULL && e->type == VALUE_SET)
			continue;
		if (!is_open || !check_type(e, VALUE_ZSET, w)) {
			scratch_free(&m->views, a);
			a->release(a, m->sources, sources_size(m));
			return false;
		}
	}
	return true;
}

static bool
take_weights(struct merge *m, const struct span *words, struct resp_writer *w)
{
	for (uint32_t i = 0; i < m->count; i++) {
		if (!double_parse(words[i], &m->sources[i].weight)) {
			resp_error(w, "ERR weight value is not a float");
			return false;
		}
		m->feeds_result |= !double_is_portable(words[i]);
	}
	return true;
}

static bool
take_aggregate(struct merge *m, struct span word, struct resp_writer *w)
{
	if (span_is(word, "sum"))
		m->aggregate = AGGREGATE_SUM;
	else if (span_is(word, "min"))
		m->aggregate = AGGREGATE_MIN;
	else if (span_is(word, "max"))
		m->aggregate = AGGREGATE_MAX;
	else if (span_is(word, "count"))
		m->aggregate = AGGREGATE_COUNT;
	else {
		resp_error(w, ERROR_SYNTAX);
		return false;
	}
	m->feeds_result |= m->aggregate == AGGREGATE_COUNT;
	return true;
}

/* Parses the options after the keys, from argv[i] on. */
static bool
take_words(struct merge *m, struct call *call, uint32_t i, bool stored, struct resp_writer *w)
{
	bool scored = m->operation != OPERATION_DIFF && !m->counts;
	while (i < call->argc) {
		struct span word = call->argv[i];
		uint32_t more = call->argc - i - 1;
		if (scored && more >= m->count && span_is(word, "weights")) {
			if (!take_weights(m, &call->argv[i + 1], w))
				return false;
			i += 1 + m->count;
		} else if (scored && more >= 1 && span_is(word, "aggregate")) {
			if (!take_aggregate(m, call->argv[i + 1], w))
				return false;
			i += 2;
		} else if (!stored && !m->counts && span_is(word, "withscores")) {
			m->with_scores = true;
			i++;
		} else if (m->counts && more >= 1 && span_is(word, "limit")) {
			if (!take_natural(call->argv[i + 1], &m->limit,
					  "ERR LIMIT can't be negative", w))
				return false;
			i += 2;
		} else {
			resp_error(w, ERROR_SYNTAX);
			return false;
		}
	}
	return true;
}

/* ---- scores ---- */

/* Infinity times 0 counts as 0, and so does infinity less infinity. */
static double
number_or_zero(double score)
{
	return isnan(score) ? 0 : score;
}

/* AGGREGATE COUNT is a sum in which every member has the score 1. */
static double
score_in(const struct merge *m, const struct source *s, const struct item *item)
{
	return s->weight *
	       (s->c->type == VALUE_SET || m->aggregate == AGGREGATE_COUNT ? 1 : item_score(item));
}

static double
aggregated(void *merge, double a, double b)
{
	const struct merge *m = merge;
	switch (m->aggregate) {
	case AGGREGATE_SUM:
	case AGGREGATE_COUNT:
		return number_or_zero(a + b);
	case AGGREGATE_MIN:
		return b < a ? b : a;
	case AGGREGATE_MAX:
		return b > a ? b : a;
	}
	return a;
}

static void
put_result(struct merge *m, struct span name, double score)
{
	m->found++;
	if (!m->counts)
		m->full = builder_add_score(&m->out, name, score) == PUT_FULL;
}

/* Returns whether a member of the first source belongs to the result, and updates its score. */
static bool
is_in_result(struct merge *m, struct member_search *search, const struct item *item, double *score)
{
	for (uint32_t i = 1; i < m->count; i++) {
		struct tree_cursor *at = members_search(search, i, m->sources[i].c, item);
		if ((at != NULL) == (m->operation == OPERATION_DIFF))
			return false;
		if (at == NULL || m->counts)
			continue;
		struct item other = tree_item(at);
		double term = score_in(m, &m->sources[i], &other);
		m->feeds_result |= isnan(term) != 0; /* Valkey 9.2 counts such a term as 0 */
		*score = aggregated(m, *score, term);
	}
	return true;
}

/* Intersections and differences are some of the first source's members. */
static void
filter_first(struct merge *m)
{
	struct member_search search;
	struct tree_cursor at;
	const struct source *s = &m->sources[0];
	if (s->c == NULL)
		return;
	members_search_begin(&search, &m->server->rules, s->c);
	for (tree_seek(search.walked, 0, &at); !tree_at_end(&at) && !m->full; tree_next(&at)) {
		struct item item = tree_item(&at);
		double score = number_or_zero(score_in(m, s, &item));
		if (is_in_result(m, &search, &item, &score))
			put_result(m, item.name, score);
		if (m->limit > 0 && m->found == (uint64_t)m->limit)
			return;
	}
}

/* Computes a difference, in which the union of the small sources replaces them. */
static void
subtract(struct merge *m)
{
	struct collection *absorbed = NULL;
	uint32_t count = m->count, kept = 1;
	for (uint32_t i = 1; i < count; i++)
		if (!members_absorb(m->server, m->sources[0].c, m->sources[i].c, &absorbed))
			m->sources[kept++] = m->sources[i];
	if (kept < count)
		m->sources[kept++] = (struct source){absorbed, 1};
	m->count = kept;
	filter_first(m);
	m->count = count; /* for sources_size() */
	if (absorbed != NULL)
		collection_destroy(m->server->allocator, absorbed);
}

static void
unite(struct merge *m)
{
	struct tree_cursor at;
	m->out.combine = aggregated;
	m->out.owner = m;
	for (const struct source *s = m->sources; s < m->sources + m->count; s++) {
		if (s->c == NULL)
			continue;
		for (tree_seek(collection_order(s->c), 0, &at); !tree_at_end(&at) && !m->full;
		     tree_next(&at)) {
			struct item item = tree_item(&at);
			put_result(m, item.name, number_or_zero(score_in(m, s, &item)));
		}
	}
}

/* ---- results ---- */

static void
reply_result(const struct merge *m, const struct collection *c, struct resp_writer *w)
{
	struct tree_cursor at;
	uint64_t count = collection_count(c);
	resp_array(w, m->with_scores && w->protocol < 3 ? 2 * count : count);
	for (tree_seek(&c->scores, 0, &at); !tree_at_end(&at); tree_next(&at)) {
		struct item item = tree_item(&at);
		if (m->with_scores && w->protocol > 2)
			resp_array(w, 2);
		resp_bulk(w, item.name);
		if (m->with_scores)
			resp_double(w, item_score(&item));
	}
}

/* Replies with the result, stores it, or counts it. */
static void
finish(struct merge *m, struct call *call, bool stored, struct resp_writer *w)
{
	if (m->counts) {
		resp_integer(w, (int64_t)m->found);
		return;
	}
	struct collection *c = members_built(&m->out, m->full, w);
	if (c == NULL)
		return;
	if (!stored) {
		reply_result(m, c, w);
		collection_destroy(m->server->allocator, c);
		return;
	}
	int64_t count = (int64_t)collection_count(c);
	if (!members_store(m->server, &call->key, c, w))
		return;
	if (m->feeds_result)
		members_feed_zset(m->server, call->argv[1]);
	resp_integer(w, count);
}

static uint64_t
expected_size(const struct merge *m)
{
	uint64_t count = 0;
	for (uint32_t i = 0; i < m->count && m->operation == OPERATION_UNION; i++)
		count += source_size(&m->sources[i]);
	return count;
}

static void
combine(struct merge m, struct call *call, bool stored, struct resp_writer *w)
{
	struct allocator *a = m.server->allocator;
	uint32_t at = stored ? 2 : 1;
	if (!take_sources(&m, call, at, w))
		return;
	if (take_words(&m, call, at + 1 + m.count, stored, w)) {
		if (m.operation != OPERATION_DIFF)
			sort(m.sources, m.count, sizeof(*m.sources), compare_sizes, NULL);
		m.full =
			!m.counts && !members_builder(&m.out, m.server, stored ? m.server->data : a,
						      VALUE_ZSET, expected_size(&m));
		if (!m.full && m.operation == OPERATION_UNION)
			unite(&m);
		else if (!m.full && m.operation == OPERATION_DIFF && m.count > 2)
			subtract(&m);
		else if (!m.full)
			filter_first(&m);
		finish(&m, call, stored, w);
	}
	scratch_free(&m.views, a);
	a->release(a, m.sources, sources_size(&m));
}

static void
cmd_zunion(struct server *server, struct call *call, struct resp_writer *w)
{
	combine((struct merge){.server = server, .operation = OPERATION_UNION}, call, false, w);
}

static void
cmd_zinter(struct server *server, struct call *call, struct resp_writer *w)
{
	combine((struct merge){.server = server, .operation = OPERATION_INTER}, call, false, w);
}

static void
cmd_zdiff(struct server *server, struct call *call, struct resp_writer *w)
{
	combine((struct merge){.server = server, .operation = OPERATION_DIFF}, call, false, w);
}

static void
cmd_zintercard(struct server *server, struct call *call, struct resp_writer *w)
{
	combine((struct merge){.server = server, .operation = OPERATION_INTER, .counts = true},
		call, false, w);
}

static void
cmd_zunionstore(struct server *server, struct call *call, struct resp_writer *w)
{
	combine((struct merge){.server = server, .operation = OPERATION_UNION}, call, true, w);
}

static void
cmd_zinterstore(struct server *server, struct call *call, struct resp_writer *w)
{
	combine((struct merge){.server = server, .operation = OPERATION_INTER}, call, true, w);
}

static void
cmd_zdiffstore(struct server *server, struct call *call, struct resp_writer *w)
{
	combine((struct merge){.server = server, .operation = OPERATION_DIFF}, call, true, w);
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"zdiff", cmd_zdiff, -3, READONLY, SCOPE_SLOT, COUNTED(1, RO | ACCESS),
	 SYNTAX("numkeys/integer key... [WITHSCORES]"),
	 ABOUT("6.2.0", "sorted-set", "@read @sortedset @slow",
	       "Lists the difference of sorted sets")},
	{"zdiffstore", cmd_zdiffstore, -4, WRITE | DENYOOM, SCOPE_SLOT,
	 KEY_AND_COUNTED(OW | UPDATE, RO | ACCESS), FEED(SAME), EVENT(STORED, ZSET, "zdiffstore"),
	 SYNTAX("destination/key numkeys/integer key..."),
	 ABOUT("6.2.0", "sorted-set", "@write @sortedset @slow",
	       "Stores the difference of sorted sets")},
	{"zinter", cmd_zinter, -3, READONLY, SCOPE_SLOT, COUNTED(1, RO | ACCESS),
	 SYNTAX("numkeys/integer key... [WEIGHTS:weight/integer...] "
		"[AGGREGATE:(SUM|MIN|MAX|COUNT)] [WITHSCORES]"),
	 ABOUT("6.2.0", "sorted-set", "@read @sortedset @slow",
	       "Lists the intersection of sorted sets")},
	{"zintercard", cmd_zintercard, -3, READONLY, SCOPE_SLOT, COUNTED(1, RO | ACCESS),
	 SYNTAX("numkeys/integer key... [LIMIT:limit/integer]"),
	 ABOUT("7.0.0", "sorted-set", "@read @sortedset @slow",
	       "Counts the intersection of sorted sets")},
	{"zinterstore", cmd_zinterstore, -4, WRITE | DENYOOM, SCOPE_SLOT,
	 KEY_AND_COUNTED(OW | UPDATE, RO | ACCESS), FEED(HANDLER),
	 EVENT(STORED, ZSET, "zinterstore"),
	 SYNTAX("destination/key numkeys/integer key... [WEIGHTS:weight/integer...] "
		"[AGGREGATE:(SUM|MIN|MAX|COUNT)]"),
	 ABOUT("2.0.0", "sorted-set", "@write @sortedset @slow",
	       "Stores the intersection of sorted sets")},
	{"zunion", cmd_zunion, -3, READONLY, SCOPE_SLOT, COUNTED(1, RO | ACCESS),
	 SYNTAX("numkeys/integer key... [WEIGHTS:weight/integer...] "
		"[AGGREGATE:(SUM|MIN|MAX|COUNT)] [WITHSCORES]"),
	 ABOUT("6.2.0", "sorted-set", "@read @sortedset @slow", "Lists the union of sorted sets")},
	{"zunionstore", cmd_zunionstore, -4, WRITE | DENYOOM, SCOPE_SLOT,
	 KEY_AND_COUNTED(OW | UPDATE, RO | ACCESS), FEED(HANDLER),
	 EVENT(STORED, ZSET, "zunionstore"),
	 SYNTAX("destination/key numkeys/integer key... [WEIGHTS:weight/integer...] "
		"[AGGREGATE:(SUM|MIN|MAX|COUNT)]"),
	 ABOUT("2.0.0", "sorted-set", "@write @sortedset @slow",
	       "Stores the union of sorted sets")},
};
/* clang-format on */

const struct command_list zset_combine_commands = COMMAND_LIST(rows);
