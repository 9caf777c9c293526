/* app/db/cmd/values/members.c - opens and closes a key's collection, and handles the commands that
 * all types share. */
#include "app/db/cmd/values/hash_fields.h"

#include <string.h>

#include "app/db/exec/text.h"
#include "app/db/store/lookahead.h"
#include "app/db/store/order.h"
#include "app/db/store/scratch.h"
#include "app/db/store/stream_idmp.h"
#include "proto/base/glob.h"
#include "proto/base/number.h"
#include "proto/resp/double.h"

#define DRAW_ON_STACK 512u /* places for drawn ranks that need no allocation */
#define DRAW_TOGETHER 16u  /* drawn members that are fetched from memory together */
#define ABSORB_RATIO  4u   /* adding a member to a set costs about this many lookups */
#define BUILT_MIN     4u   /* items of a new key */
#define IN_STEP_RATIO 16u  /* a larger operand is searched from its root */
#define ITEMS_AT_ONCE 32u
#define FED_AT_ONCE   64u /* members in one ZADD */
/* More repeated members cannot fit in CLIENT_QUEUED_MAX: even an empty one takes 6 bytes. */
#define REPEATS_MAX ((UINT64_C(1) << 30) / 6)

bool
members_find(struct server *server, struct call *call, enum value_type type, struct collection **c,
	     struct resp_writer *w)
{
	const struct entry *e = find_first_key(server, call);
	*c = e != NULL ? entry_open(e, &server->view) : NULL;
	return check_type(e, type, w);
}

bool
members_begin(struct server *server, struct span name, enum value_type type, struct members *m,
	      struct resp_writer *w)
{
	memset(m, 0, offsetof(struct members, view));
	m->server = server;
	m->used = server->data->used;
	m->errors = w->errors;
	keyspace_key(server->keys, name, &m->key);
	m->entry = use_key(server, &m->key);
	if (!check_type(m->entry, type, w))
		return false;
	if (m->entry == NULL)
		return true;
	m->c = entry_open(m->entry, &m->view);
	keyspace_edit(m->server->keys, &m->key);
	return true;
}

bool
members_make(struct members *m, enum value_type type, struct resp_writer *w)
{
	if (m->c != NULL)
		return true;
	m->c = collection_create(members_allocator(m), type);
	if (m->c == NULL)
		reply_out_of_memory(w);
	else if (type == VALUE_STREAM)
		idmp_inherit(&stream_of(m->c)->idmp, members_rules(m));
	return m->c != NULL;
}

bool
members_are_built(const struct members *m, uint32_t items)
{
	return m->c == NULL && items >= BUILT_MIN;
}

bool
members_builder(struct builder *b, struct server *server, struct allocator *a, enum value_type type,
		uint64_t items)
{
	bool begun = builder_begin(b, a, &server->rules, type, BUILD_REPLACING);
	builder_expect(b, items);
	return begun;
}

struct collection *
members_built(struct builder *b, bool full, struct resp_writer *w)
{
	struct collection *c = NULL;
	if (full)
		builder_free(b);
	if (full || builder_end(b, &c) != PUT_NEW)
		reply_out_of_memory(w);
	return c;
}

bool
members_detach(struct members *m)
{
	if (m->c != &m->view.c)
		return true;
	struct collection *c = keyspace_detach(m->server->keys, &m->key, &m->entry, &m->view);
	m->c = c != NULL ? c : m->c;
	return c != NULL;
}

static bool
end_without_memory(const struct members *m, struct resp_writer *w)
{
	if (w->errors == m->errors)
		reply_out_of_memory(w);
	return false;
}

bool
members_end(struct members *m, struct resp_writer *w)
{
	struct keyspace *ks = m->server->keys;
	if (m->c == NULL)
		return true;
	bool empty = collection_is_void(m->c);
	/* A list gains, loses or decompresses a leaf only by way of the allocator. */
	if (members_rules(m)->list_compress_depth > 0 && m->c->type == VALUE_LIST &&
	    members_allocator(m)->used != m->used)
		tree_compress(members_allocator(m), &m->c->items,
			      members_rules(m)->list_compress_depth, m->rank, m->pushed);
	if (m->entry != NULL && m->c->type == VALUE_STREAM)
		keyspace_note_stream(ks, m->entry);
	if (m->entry != NULL && m->quiet) {
		keyspace_count_changes(ks, (int64_t)m->changed);
		return true;
	}
	if (m->entry != NULL && !empty) {
		if (!keyspace_settle(ks, &m->key, &m->entry, &m->c, &m->view))
			return end_without_memory(m, w);
		if (m->changed > 0 || m->touched)
			keyspace_edited(ks, &m->key, m->changed);
		if (m->c != NULL && m->c->timed)
			keyspace_note_fields(ks, &m->key, m->entry, field_times_first(m->c));
		return true;
	}
	if (m->entry != NULL) {
		keyspace_delete(ks, &m->key, 0); /* at time 0 it cannot count as expired */
	} else if (empty) {
		collection_destroy(members_allocator(m), m->c);
		return true;
	} else {
		struct collection *c = m->c;
		m->c = embedded_size(c) > 0 ? NULL : c;
		if (keyspace_put_collection(ks, &m->key, c, 0) != KEY_OK)
			return end_without_memory(m, w);
	}
	keyspace_count_changes(ks, m->changed > 0 ? (int64_t)m->changed - 1 : 0);
	return true;
}

bool
members_store(struct server *server, const struct key *key, struct collection *c,
	      struct resp_writer *w)
{
	if (collection_is_void(c)) {
		collection_destroy(server->data, c);
		keyspace_delete(server->keys, key, server->unix_ms);
		return true;
	}
	if (keyspace_put_collection(server->keys, key, c, 0) == KEY_OK)
		return true;
	reply_out_of_memory(w);
	return false;
}

void
members_feed_zset(struct server *server, struct span key)
{
	char text[DOUBLE_TEXT_MAX];
	struct tree_cursor at;
	struct collection_view view;
	if (!server->feed.on)
		return;
	const struct entry *e = find_key_as_left(server, key);
	struct feed_mark mark = feed_begin(server);
	feed_instead(server, (struct span[]){SPAN("DEL"), key}, 2);
	if (e != NULL)
		tree_seek(&entry_open(e, &view)->scores, 0, &at);
	while (e != NULL && !tree_at_end(&at)) {
		struct feed_words words =
			feed_words_begin(server, (struct span[]){SPAN("ZADD"), key}, 2);
		for (unsigned n = 0; n < FED_AT_ONCE && !tree_at_end(&at); n++, tree_next(&at)) {
			struct item item = tree_item(&at);
			size_t len = double_format(item_score(&item), text);
			feed_words_add(server, &words, (struct span){(const uint8_t *)text, len});
			feed_words_add(server, &words, item.name);
		}
		feed_words_end(server, &words);
	}
	feed_end(server, mark);
}

void
members_feed_numbers(struct server *server, const struct call *call, uint32_t first,
		     uint32_t numbers)
{
	bool are_portable = true;
	if (!server->feed.on)
		return;
	for (uint32_t i = first; i < call->argc; i += numbers + 1)
		for (uint32_t n = 0; n < numbers; n++)
			are_portable &= double_is_portable(call->argv[i + n]);
	if (are_portable)
		return;
	struct feed_words words = feed_words_begin(server, call->argv, first);
	for (uint32_t i = first; i < call->argc; i++) {
		char text[DOUBLE_TEXT_MAX];
		struct span word = call->argv[i];
		double number;
		if ((i - first) % (numbers + 1) < numbers && double_parse(word, &number))
			word = (struct span){(const uint8_t *)text, double_format(number, text)};
		feed_words_add(server, &words, word);
	}
	feed_words_end(server, &words);
}

void
reply_item_text(struct server *server, struct span text, struct blob *blob, struct resp_writer *w)
{
	if (blob != NULL)
		reply_blob(server, blob, w);
	else
		resp_bulk(w, text);
}

/* Replies with at most max members of an intset, and returns their number. */
static unsigned
reply_numbers(struct tree_cursor *at, unsigned max, struct resp_writer *w)
{
	uint64_t keys[ITEMS_AT_ONCE];
	char digits[ITEMS_AT_ONCE][NUMBER_SIZE_MAX];
	struct span texts[ITEMS_AT_ONCE];
	unsigned count = tree_keys(at, max, keys);
	for (unsigned i = 0; i < count; i++)
		texts[i] = (struct span){(const uint8_t *)digits[i],
					 number_format(key_number(keys[i]), digits[i])};
	resp_bulks(w, texts, count);
	return count;
}

/* The same for items of which some have blobs. */
static unsigned
reply_run(struct server *server, struct tree_cursor *at, unsigned max, bool names, bool values,
	  struct resp_writer *w)
{
	struct item_run run;
	unsigned count = tree_run(at, max, false, &run);
	for (const struct item *item = run.items; item < run.items + count; item++) {
		if (names)
			reply_item_text(server, item->name, item->name_blob, w);
		if (values)
			reply_item_text(server, item->value, item->value_blob, w);
	}
	tree_pass_run(at, count, false);
	return count;
}

void
reply_items(struct server *server, struct tree_cursor *at, uint64_t count, bool names, bool values,
	    struct resp_writer *w)
{
	struct item_texts texts;
	struct leaf_buffer buffer;
	while (count > 0) {
		tree_open(at, &buffer);
		unsigned max = count < ITEMS_AT_ONCE ? (unsigned)count : ITEMS_AT_ONCE;
		unsigned n = tree_texts(at, max, names, values, &texts);
		if (n > 0)
			resp_bulks(w, texts.at, names && values ? 2 * n : n);
		else if (at->at[0].node->shape.key_form == KEY_NUMBER)
			n = reply_numbers(at, max, w);
		else
			n = reply_run(server, at, max, names, values, w);
		count -= n;
	}
}

void
remove_members(struct server *server, struct call *call, enum value_type type,
	       struct resp_writer *w)
{
	struct members m;
	struct tree_cursor at;
	int64_t removed = 0;
	bool full = false;
	struct field_names names = {call->argv + 2, call->argc - 2, 1};
	if (type == VALUE_HASH ? !hash_begin(server, call, names, &m, w)
			       : !members_begin(server, call->argv[1], type, &m, w))
		return;
	struct lookahead ahead;
	lookahead_begin(&ahead, call->argv + 2, 1, call->argc - 2, true);
	for (uint32_t i = 2; m.c != NULL && i < call->argc && !full; i++) {
		if (!collection_find_hinted(&server->rules, m.c, call->argv[i],
					    lookahead_hint(&ahead, &server->rules, m.c, i - 2),
					    &at))
			continue;
		full = !collection_remove(members_allocator(&m), members_rules(&m), m.c, &at);
		removed += !full;
	}
	m.changed = (uint64_t)removed;
	members_end(&m, w);
	if (full)
		reply_out_of_memory(w);
	else
		resp_integer(w, removed);
}

/* ---- several sets ---- */

void
members_search_begin(struct member_search *s, const struct collection_rules *rules,
		     struct collection *c)
{
	s->rules = rules;
	s->walked = collection_order(c);
	for (unsigned i = 0; i < SEARCHED_IN_STEP; i++)
		s->at[i].levels = 0;
}

static bool
have_same_keys(struct shape a, struct shape b)
{
	return (shape_is_by_hash(a) && shape_is_by_hash(b)) ||
	       (a.key_form == KEY_NUMBER && b.key_form == KEY_NUMBER);
}

struct tree_cursor *
members_search(struct member_search *s, uint32_t operand, struct collection *c,
	       const struct item *item)
{
	struct tree_cursor *at = &s->at[operand < SEARCHED_IN_STEP ? operand : SEARCHED_IN_STEP];
	bool found;
	if (c == NULL)
		return NULL;
	const struct tree *t = &c->items;
	if (c->type == VALUE_ZSET)
		found = zset_seek(s->rules, c, item->name, at);
	else if (!have_same_keys(t->shape, s->walked->shape))
		found = collection_find(s->rules, c, item->name, at);
	else if (operand < SEARCHED_IN_STEP && at->levels > 0 &&
		 t->count / IN_STEP_RATIO <= s->walked->count)
		found = tree_find_near(t, item->key, item->name, at);
	else
		found = tree_find(t, item->key, item->name, at);
	return found ? at : NULL;
}

bool
members_absorb(struct server *server, const struct collection *first, struct collection *other,
	       struct collection **absorbed)
{
	struct tree_cursor at;
	if (first == NULL || other == NULL)
		return true;
	if (collection_count(other) * ABSORB_RATIO > collection_count(first))
		return false;
	if (*absorbed == NULL)
		*absorbed = collection_create(server->allocator, VALUE_SET);
	if (*absorbed == NULL)
		return false;
	for (tree_seek(collection_order(other), 0, &at); !tree_at_end(&at); tree_next(&at))
		if (collection_put(server->allocator, &server->rules, *absorbed,
				   tree_item(&at).name, (struct span){NULL, 0}) == PUT_FULL)
			return false;
	return true;
}

/* ---- scanning ---- */

struct member_scan {
	struct server *server;
	struct scan_options options;
	enum value_type type;
	struct collection *timed; /* the hash, if it has expired fields to skip */
	uint64_t count;           /* that match */
	struct resp_writer *w;    /* NULL: only count */
	struct buffer kept;       /* of struct item */
	struct scratch names;     /* of those items */
	bool is_full;
};

static void
scan_visit(void *owner, const struct item *item)
{
	struct member_scan *s = owner;
	if (s->options.pattern.at != NULL && !glob_match(s->options.pattern, item->name, false))
		return;
	if (s->timed != NULL &&
	    field_time(&s->server->rules, s->timed, item->name) <= s->server->unix_ms)
		return;
	s->count++;
	if (s->w == NULL)
		return;
	reply_item_text(s->server, item->name, item->name_blob, s->w);
	if (s->type == VALUE_HASH && !s->options.names_only)
		reply_item_text(s->server, item->value, item->value_blob, s->w);
}

static void
scan_visit_zset(void *owner, const struct item *item)
{
	struct member_scan *s = owner;
	uint64_t before = s->count;
	scan_visit(owner, item);
	if (s->w == NULL || s->count == before || s->options.names_only)
		return;
	char text[DOUBLE_TEXT_MAX]; /* a string in both protocols, as stock nodes have it */
	resp_bulk(s->w, (struct span){(uint8_t *)text, double_format(item_score(item), text)});
}

static void
scan_keep(void *owner, const struct item *item)
{
	struct member_scan *s = owner;
	struct item kept = *item;
	if (text_may_be_number(item->name)) { /* its digits do not outlast the visit */
		void *copy = scratch_take(&s->names, s->server->allocator, item->name.len);
		s->is_full |= copy == nullptr;
		if (copy == nullptr)
			return;
		kept.name.at = memcpy(copy, item->name.at, item->name.len);
	}
	s->is_full |= !buffer_append(&s->kept, s->server->allocator,
				     (struct span){(const uint8_t *)&kept, sizeof(kept)});
}

/* The items are visited twice, because the count precedes the names. A large sorted set has to
 * search for each, so it does that once, and keeps them. Returns the next cursor. */
static uint64_t
scan_pass(struct member_scan *s, struct collection *c, uint64_t cursor)
{
	const struct collection_rules *rules = &s->server->rules;
	uint64_t want = (uint64_t)s->options.count, next = 0;
	if (c->type != VALUE_ZSET || c->index == nullptr)
		return collection_scan(rules, c, cursor, want,
				       c->type == VALUE_ZSET ? scan_visit_zset : scan_visit, s);
	if (s->w == nullptr)
		next = collection_scan(rules, c, cursor, want, scan_keep, s);
	for (size_t at = 0; at < s->kept.len; at += sizeof(struct item))
		scan_visit_zset(s, (const void *)(s->kept.at + at));
	return next;
}

void
reply_members_scan(struct server *server, struct call *call, enum value_type type,
		   struct resp_writer *w)
{
	struct member_scan s = {.server = server, .type = type};
	struct collection *c;
	uint64_t cursor;
	char text[NUMBER_SIZE_MAX];
	if (!take_cursor(call->argv[2], &cursor)) {
		resp_error(w, "ERR invalid cursor");
		return;
	}
	if (!members_find(server, call, type, &c, w))
		return;
	if (c != NULL && !take_scan_options(call, 3, &s.options, w))
		return;
	if (hash_has_times(c) && field_times_over(c, server->unix_ms) > 0)
		s.timed = c;
	uint64_t next = c != NULL ? scan_pass(&s, c, cursor) : 0;
	if (s.is_full) {
		reply_out_of_memory(w);
	} else {
		resp_array(w, 2);
		resp_bulk(w, (struct span){(uint8_t *)text, number_format_unsigned(next, text)});
		resp_array(w, type == VALUE_SET || s.options.names_only ? s.count : 2 * s.count);
		s.w = w;
		if (c != NULL)
			scan_pass(&s, c, cursor);
	}
	buffer_free(&s.kept, server->allocator);
	scratch_free(&s.names, server->allocator);
}

/* ---- words ---- */

bool
take_natural(struct span word, int64_t *value, const char *error, struct resp_writer *w)
{
	if (number_parse(word.at, word.len, value) && *value >= 0)
		return true;
	resp_error(w, error);
	return false;
}

bool
take_pop_count(struct span word, int64_t *count, struct resp_writer *w)
{
	return take_natural(word, count, "ERR value is out of range, must be positive", w);
}

bool
take_pop_order(struct call *call, uint32_t at, const char *one, const char *other,
	       struct pop_order *o, struct resp_writer *w)
{
	int64_t keys, count;
	if (!number_parse(call->argv[at].at, call->argv[at].len, &keys) || keys <= 0) {
		resp_error(w, "ERR numkeys should be greater than 0");
		return false;
	}
	uint32_t rest = call->argc - at - 1; /* keys and what follows them */
	o->first = at + 1;
	o->end = o->first + (keys < rest ? (uint32_t)keys : rest);
	bool fits = o->end < call->argc &&
		    (span_is(call->argv[o->end], one) || span_is(call->argv[o->end], other));
	uint32_t words = call->argc - o->end;
	if (!fits || (words > 1 && (words < 3 || !span_is(call->argv[o->end + 1], "count")))) {
		resp_error(w, ERROR_SYNTAX);
		return false;
	}
	struct span number = words > 1 ? call->argv[o->end + 2] : SPAN("1");
	if (!number_parse(number.at, number.len, &count) || count <= 0) {
		resp_error(w, "ERR count should be greater than 0");
		return false;
	}
	if (words > 3) {
		resp_error(w, ERROR_SYNTAX);
		return false;
	}
	o->last = span_is(call->argv[o->end], other);
	o->count = (uint64_t)count;
	return true;
}

void
members_feed_pop(const struct members *m, struct span command, struct span key, uint64_t count)
{
	char text[NUMBER_SIZE_MAX];
	struct span number = {(uint8_t *)text, number_format_unsigned(count, text)};
	if (count > 0)
		feed_instead(m->server, (struct span[]){command, key, number}, 3);
}

/* ---- drawing ---- */

/* These are the arguments "[count [WITH...]]". */
struct random_options {
	bool counted; /* else one item, not in an array */
	bool with;
	bool repeats;
	uint64_t count;
};

/* On error it replies and returns false. */
static bool
take_random_options(struct call *call, const char *with, struct random_options *o,
		    struct resp_writer *w)
{
	int64_t count;
	*o = (struct random_options){.count = 1};
	if (call->argc < 3)
		return true;
	if (with == NULL && call->argc > 3) {
		resp_error(w, ERROR_SYNTAX);
		return false;
	}
	if (!take_integer(call->argv[2], &count, w))
		return false;
	if (count == INT64_MIN) {
		resp_error(w, "ERR value is out of range, value must between "
			      "-9223372036854775807 and 9223372036854775807");
		return false;
	}
	if (call->argc > 4 ||
	    (call->argc == 4 && (with == NULL || !span_is(call->argv[3], with)))) {
		resp_error(w, ERROR_SYNTAX);
		return false;
	}
	o->with = call->argc == 4;
	if (o->with && (count < -INT64_MAX / 2 || count > INT64_MAX / 2)) {
		resp_error(w, "ERR value is out of range");
		return false;
	}
	o->counted = true;
	o->repeats = count < 0;
	o->count = (uint64_t)(count < 0 ? -count : count);
	return true;
}

/* Draws a few ranks out of many, and repeats a draw that gives a duplicate. Returns false, before
 * any visit, if there is no memory for the hash table of drawn ranks. */
static bool
draw_few(struct server *server, uint64_t n, uint64_t count,
	 void (*visit)(void *owner, uint64_t rank), void *owner)
{
	struct allocator *a = server->allocator;
	uint64_t on_stack[DRAW_ON_STACK];
	size_t size = 1;
	while (size < 2 * count)
		size *= 2;
	uint64_t *drawn = size <= DRAW_ON_STACK ? on_stack : a->alloc(a, size * sizeof(*drawn));
	if (drawn == NULL)
		return false;
	memset(drawn, 0, size * sizeof(*drawn)); /* a used place holds rank + 1 */
	while (count > 0) {
		uint64_t rank = prng_below(&server->prng, n), i = rank & (size - 1);
		while (drawn[i] != 0 && drawn[i] != rank + 1)
			i = (i + 1) & (size - 1);
		if (drawn[i] != 0)
			continue;
		drawn[i] = rank + 1;
		visit(owner, rank);
		count--;
	}
	if (drawn != on_stack)
		a->release(a, drawn, size * sizeof(*drawn));
	return true;
}

/*
 * Draws count <= n distinct ranks below n. For more than a quarter of them, or without memory, it
 * uses selection sampling, which takes one pass over all ranks.
 */
static void
draw_ranks(struct server *server, uint64_t n, uint64_t count,
	   void (*visit)(void *owner, uint64_t rank), void *owner)
{
	if (count <= n / 4 && draw_few(server, n, count, visit, owner))
		return;
	for (uint64_t rank = 0; rank < n && count > 0; rank++)
		if (prng_below(&server->prng, n - rank) < count) {
			visit(owner, rank);
			count--;
		}
}

struct draw {
	struct server *server;
	const struct hash_view *view;
	bool with;
	struct resp_writer *w;
	unsigned count;
	uint64_t ranks[DRAW_TOGETHER]; /* drawn, and not in the reply yet */
};

static void
reply_drawn_item(const struct draw *d, struct item item)
{
	if (d->with && d->w->protocol > 2)
		resp_array(d->w, 2);
	reply_item_text(d->server, item.name, item.name_blob, d->w);
	if (d->with && d->view->c->type == VALUE_ZSET)
		resp_double(d->w, item_score(&item));
	else if (d->with)
		reply_item_text(d->server, item.value, item.value_blob, d->w);
}

static void
reply_drawn(struct draw *d)
{
	struct tree_cursor at[DRAW_TOGETHER];
	tree_seek_all(collection_order(d->view->c), d->ranks, d->count, at);
	for (unsigned i = 0; i < d->count; i++)
		reply_drawn_item(d, tree_item(&at[i]));
	d->count = 0;
}

static void
add_drawn(void *owner, uint64_t rank)
{
	struct draw *d = owner;
	d->ranks[d->count++] = hash_view_rank(d->view, rank);
	if (d->count == DRAW_TOGETHER)
		reply_drawn(d);
}

static void
reply_draws(struct server *server, const struct hash_view *v, const struct random_options *o,
	    struct resp_writer *w)
{
	struct draw d = {.server = server, .view = v, .with = o->with, .w = w};
	uint64_t n = hash_view_count(v);
	if (!o->counted && n == 0) {
		resp_null(w);
		return;
	}
	if (o->repeats && n > 0 && o->count > REPEATS_MAX) {
		resp_error(w, "ERR value is out of range");
		return;
	}
	uint64_t count = n == 0 ? 0 : o->repeats || o->count < n ? o->count : n;
	bool distinct = o->counted && !o->repeats;
	if (o->counted)
		resp_array(w, o->with && w->protocol < 3 ? 2 * count : count);
	if (distinct)
		draw_ranks(server, n, count, add_drawn, &d);
	for (uint64_t i = 0; !distinct && i < count && !w->failed; i++)
		add_drawn(&d, prng_below(&server->prng, n));
	if (d.count > 0)
		reply_drawn(&d);
}

void
reply_random_members(struct server *server, struct call *call, enum value_type type,
		     const char *with, struct resp_writer *w)
{
	struct random_options o;
	struct hash_view v;
	if (!take_random_options(call, with, &o, w) ||
	    !hash_see(server, call, type, o.count, &v, w))
		return;
	reply_draws(server, &v, &o, w);
	hash_see_end(&v);
}

/* ---- popping, now or later ---- */

void
pop_or_wait(struct server *server, struct call *call, const struct pop_form *form,
	    struct resp_writer *w)
{
	struct blocked_client_keys keys = {.first = 1, .count = call->argc - 2, .type = form->type};
	if (!take_timeout(call->argv[call->argc - 1], &keys.timeout_ms, w))
		return;
	blocked_client_narrow(call, &keys);
	for (uint32_t i = 0; i < keys.count; i++) {
		struct span key = call->argv[keys.first + i];
		struct members m;
		if (!members_begin(server, key, form->type, &m, w))
			return;
		if (m.c == NULL)
			continue;
		resp_array(w, 1 + form->words);
		resp_bulk(w, key);
		form->pop(&m, w);
		members_end(&m, w);
		if (m.changed > 0)
			feed_instead(server, (struct span[]){form->fed, key}, 2);
		return;
	}
	if (!blocked_client_wait(server, call, &keys, w))
		resp_null_array(w);
}

void
pop_some(struct server *server, struct call *call, bool waits, const struct pop_some_form *form,
	 struct resp_writer *w)
{
	struct pop_order o;
	struct members m;
	struct blocked_client_keys keys = {.type = form->type};
	if (!take_pop_order(call, waits ? 2 : 1, form->words[0], form->words[1], &o, w) ||
	    (waits && !take_timeout(call->argv[1], &keys.timeout_ms, w)))
		return;
	keys.first = o.first;
	keys.count = o.end - o.first;
	blocked_client_narrow(call, &keys);
	uint32_t i = keys.first;
	m.c = NULL;
	for (; i < keys.first + keys.count && m.c == NULL; i++)
		if (!members_begin(server, call->argv[i], form->type, &m, w))
			return;
	if (m.c == NULL) {
		if (!waits || !blocked_client_wait(server, call, &keys, w))
			resp_null_array(w);
		return;
	}
	struct span key = call->argv[i - 1];
	uint64_t want = o.count < collection_count(m.c) ? o.count : collection_count(m.c);
	resp_array(w, 2);
	resp_bulk(w, key);
	resp_array(w, want);
	want = form->pop(&m, o.last, want, w);
	members_feed_pop(&m, form->fed[o.last], key, want);
	members_end(&m, w);
}
