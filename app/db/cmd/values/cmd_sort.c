/* app/db/cmd/values/cmd_sort.c - SORT and SORT_RO: elements of a list, set or sorted set, ordered
 * by value or by what other keys hold.
 *
 *     BY pattern   "weight_*" names a string per element, "object_*->field" a field of a hash;
 *                  without "*": no order is wanted
 *     GET pattern  what is replied in place of the element; "#" is the element itself
 *
 * Elements of equal weight are ordered by value. With BY and ALPHA they keep their order instead,
 * unless they come from a set, whose order a replica would not share. A pattern without the hash
 * tag of the sorted key can reach any slot. Such a call runs at the barrier, and in cluster mode it
 * is refused to clients.
 */
#include <math.h>
#include <string.h>

#include "app/db/cmd/values/hash_fields.h"
#include "app/db/exec/admit/access.h"
#include "app/db/exec/table/command_list.h"
#include "app/db/exec/text.h"
#include "app/db/store/scratch.h"
#include "proto/base/crc16.h"
#include "proto/base/sort.h"

#define FED_AT_ONCE      64u  /* elements in one RPUSH */
#define GROUPED_NAME_MAX 256u /* bytes; longer keys are looked up one by one */

struct sort_order {
	struct span by; /* a pattern with "*"; at NULL: sort by the elements */
	bool unsorted, descending, alpha;
	bool of_set;           /* a set's order differs from node to node */
	int64_t offset, count; /* LIMIT; count negative: all */
	uint32_t gets;         /* how many GET there are */
	uint32_t stored_at;    /* argument that names the destination; 0: none */
	size_t longest_get;    /* bytes of the longest pattern of GET */
	uint16_t slot;         /* of the sorted key */
	bool reads_keys;       /* a pattern needs the right to read any key, and the user has it */
};

struct element {
	struct span text;
	struct span weight; /* alpha; at NULL: the pattern's key is not there */
	double score;
};

struct sorting {
	struct server *server;
	struct call *call;
	struct sort_order order;
	struct element *elements; /* with room for as many again, for sort() */
	uint64_t count;
	uint64_t first, length; /* the window that LIMIT leaves */
	uint8_t *key;           /* room for the longest name that a pattern can give */
	size_t key_size;
	bool feeds_result;        /* a replica might refuse the call, or find other values */
	bool full;                /* there was no memory for a weight */
	struct scratch texts;     /* of elements and weights */
	struct tree_cursor field; /* of the last value that was read from a hash */
};

/* ---- words ---- */

/* Returns how many arguments an option takes. */
static uint32_t
operands(struct span word)
{
	if (span_is(word, "limit"))
		return 2;
	return span_is(word, "by") || span_is(word, "get") || span_is(word, "store");
}

bool
sort_keys(const struct span *argv, uint32_t argc, struct call_keys *out)
{
	*out = (struct call_keys){.first = 1};
	for (uint32_t i = 2; i + 1 < argc; i += 1 + operands(argv[i]))
		if (span_is(argv[i], "store"))
			*out = (struct call_keys){
				.first = 1, .next = i + 1, .last = i + 1, .step = 1};
	return argc > 1;
}

static bool
finds_keys(struct span pattern)
{
	return pattern.len > 0 && memchr(pattern.at, '*', pattern.len) != NULL;
}

static uint16_t
sorted_slot(const struct call *call)
{
	return key_slot(call->argv[1].at, call->argv[1].len);
}

/* Returns whether the patterns of a SORT can name keys outside the slot of its key. */
static bool
sort_reads_other_slots(const struct call *call)
{
	uint16_t slot = sorted_slot(call);
	for (uint32_t i = 2; i + 1 < call->argc; i += 1 + operands(call->argv[i]))
		if ((span_is(call->argv[i], "by") || span_is(call->argv[i], "get")) &&
		    finds_keys(call->argv[i + 1]) && pattern_slot(call->argv[i + 1]) != slot)
			return true;
	return false;
}

/* Parses the pattern of BY or GET. If it is refused, replies and returns false. */
static bool
take_pattern(const struct server *server, const struct call *call, uint32_t i, struct sort_order *o,
	     struct resp_writer *w)
{
	struct span pattern = call->argv[i + 1];
	bool by = span_is(call->argv[i], "by");
	bool finds = finds_keys(pattern);
	bool names_keys = by ? finds : !span_equal(pattern, SPAN("#"));
	if (server->group->sharded && !(call->session->flags & SESSION_PRIMARY) && names_keys &&
	    pattern_slot(pattern) != o->slot) {
		resp_errorf(w,
			    "ERR %s option of SORT denied in Cluster mode when keys formed by the "
			    "pattern may be in different slots.",
			    by ? "BY" : "GET");
		return false;
	}
	if ((finds || !by) && !o->reads_keys && !access_allows_any_key(server, call)) {
		resp_errorf(w, "ERR %s option of SORT denied due to insufficient ACL permissions.",
			    by ? "BY" : "GET");
		return false;
	}
	o->reads_keys |= finds || !by;
	if (by) {
		o->unsorted |= !finds;
		o->by = finds ? pattern : o->by;
	} else {
		o->gets++;
		if (pattern.len > o->longest_get)
			o->longest_get = pattern.len;
	}
	return true;
}

static bool
take_order(const struct server *server, const struct call *call, bool stores, struct sort_order *o,
	   struct resp_writer *w)
{
	*o = (struct sort_order){.count = -1, .slot = sorted_slot(call)};
	for (uint32_t i = 2; i < call->argc; i += 1 + operands(call->argv[i])) {
		struct span word = call->argv[i];
		bool whole = operands(word) < call->argc - i;
		if (span_is(word, "asc") || span_is(word, "desc")) {
			o->descending = word.len == sizeof("desc") - 1;
		} else if (span_is(word, "alpha")) {
			o->alpha = true;
		} else if (whole && span_is(word, "limit")) {
			if (!take_integer(call->argv[i + 1], &o->offset, w) ||
			    !take_integer(call->argv[i + 2], &o->count, w))
				return false;
		} else if (whole && stores && span_is(word, "store")) {
			o->stored_at = i + 1;
		} else if (whole && (span_is(word, "by") || span_is(word, "get"))) {
			if (!take_pattern(server, call, i, o, w))
				return false;
		} else {
			resp_error(w, ERROR_SYNTAX);
			return false;
		}
	}
	return true;
}

/* ---- what patterns name ---- */

/* "prefix*suffix" or "prefix*suffix->field". */
struct pattern {
	struct span prefix, suffix, field; /* field.at NULL: the keys are strings */
	bool is_element;                   /* "#" */
	bool names_keys;
};

static struct pattern
pattern_of(struct span text)
{
	struct pattern p = {.prefix = SPAN(""),
			    .suffix = SPAN(""),
			    .is_element = text.len == 1 && text.at[0] == '#'};
	const uint8_t *star = text.len > 0 ? memchr(text.at, '*', text.len) : NULL;
	if (star == NULL)
		return p;
	const uint8_t *end = text.at + text.len;
	const uint8_t *arrow = memmem(star + 1, (size_t)(end - star - 1), "->", 2);
	if (arrow != NULL && arrow + 2 < end) {
		p.field = (struct span){arrow + 2, (size_t)(end - arrow - 2)};
		end = arrow;
	}
	p.names_keys = true;
	p.prefix = (struct span){text.at, (size_t)(star - text.at)};
	p.suffix = (struct span){star + 1, (size_t)(end - star - 1)};
	return p;
}

/* Writes the name of an element's key to room. */
static void
name_key_of(const struct sorting *s, const struct pattern *p, struct span element, uint8_t *room,
	    struct key *key)
{
	uint8_t *end = mempcpy(room, p->prefix.at, p->prefix.len);
	if (element.at != NULL)
		end = mempcpy(end, element.at, element.len);
	end = mempcpy(end, p->suffix.at, p->suffix.len);
	keyspace_key(s->server->keys, (struct span){room, (size_t)(end - room)}, key);
}

/* The result is valid until the next call. Its at is NULL if there is no such string. */
static struct span
read_string(struct sorting *s, const struct pattern *p, const struct key *key)
{
	static const struct span nothing = {NULL, 0};
	struct server *server = s->server;
	const struct entry *e = use_key(server, key);
	count_lookup(server, e, (struct span){key->at, key->len});
	if (e == NULL || e->type != (p->field.at != NULL ? VALUE_HASH : VALUE_STRING))
		return nothing;
	if (p->field.at == NULL)
		return entry_value(e);
	struct collection *c = entry_open(e, &server->view);
	s->feeds_result |= c->timed;
	return field_find(&server->rules, c, p->field, server->unix_ms, &s->field)
		       ? tree_item(&s->field).value
		       : nothing;
}

/* Looks up what a pattern names for an element. */
static struct span
look_up(struct sorting *s, struct span pattern, struct span element)
{
	struct pattern p = pattern_of(pattern);
	struct key key;
	if (!p.names_keys)
		return p.is_element ? element : (struct span){NULL, 0};
	name_key_of(s, &p, element, s->key, &key);
	return read_string(s, &p, &key);
}

/* Looks up the weights of all elements, with their keys prefetched in groups. */
static void
look_up_weights(struct sorting *s)
{
	struct pattern p = pattern_of(s->order.by);
	uint8_t names[KEY_GROUP_MAX][GROUPED_NAME_MAX];
	struct key keys[KEY_GROUP_MAX];
	const struct key *wanted[KEY_GROUP_MAX];
	size_t most = s->key_size <= GROUPED_NAME_MAX ? KEY_GROUP_MAX : 1;
	for (uint64_t first = 0; first < s->count; first += most) {
		struct element *group = &s->elements[first];
		size_t count = s->count - first < most ? s->count - first : most;
		for (size_t i = 0; i < count; i++) {
			name_key_of(s, &p, group[i].text, most > 1 ? names[i] : s->key, &keys[i]);
			wanted[i] = &keys[i];
		}
		server_prefetch_keys(s->server, wanted, count);
		for (size_t i = 0; i < count && !s->full; i++) {
			group[i].weight = read_string(s, &p, &keys[i]);
			s->full = p.field.at != NULL && group[i].weight.at != NULL &&
				  !scratch_keep(&s->texts, s->server->allocator, &s->field,
						&group[i].weight);
		}
	}
}

/* ---- sorting ---- */

static int
compare_weights(const struct sort_order *o, const struct element *a, const struct element *b)
{
	if (!o->alpha)
		return (a->score > b->score) - (a->score < b->score);
	if (a->weight.at == NULL || b->weight.at == NULL)
		return (a->weight.at != NULL) - (b->weight.at != NULL);
	return name_compare(a->weight, b->weight);
}

static inline int
compare_elements(const void *a, const void *b, const void *context)
{
	const struct sort_order *o = context;
	const struct element *x = a, *y = b;
	int order = compare_weights(o, x, y);
	if (order == 0 && (o->of_set || !o->alpha || o->by.at == NULL))
		order = name_compare(x->text, y->text);
	return o->descending ? -order : order;
}

/* Applies LIMIT as Redis does: a negative offset is 0, and a negative count means all. */
static void
settle_window(struct sorting *s, uint64_t size)
{
	const struct sort_order *o = &s->order;
	uint64_t offset = o->offset < 0 ? 0 : (uint64_t)o->offset;
	s->first = offset < size ? offset : size;
	s->length = size - s->first;
	if (o->count >= 0 && (uint64_t)o->count < s->length)
		s->length = (uint64_t)o->count;
}

/* Without sorting only the LIMIT window is loaded, in the collection's order or in reverse.
 * Returns false if there is no memory. */
static bool
load(struct sorting *s, struct collection *c)
{
	struct tree_cursor at;
	struct leaf_buffer buffer;
	bool backwards = s->order.unsorted && s->order.descending;
	uint64_t skip = s->order.unsorted ? s->first : 0;
	if (s->count == 0)
		return true;
	tree_seek(collection_order(c), backwards ? collection_count(c) - 1 - skip : skip, &at);
	for (uint64_t i = 0; i < s->count; i++) {
		struct span text = tree_open_item(&at, &buffer).name;
		if (!scratch_keep(&s->texts, s->server->allocator, &at, &text))
			return false;
		s->elements[i] = (struct element){.text = text};
		if (backwards)
			tree_prev(&at);
		else
			tree_next(&at);
	}
	if (s->order.unsorted)
		s->first = 0;
	return true;
}

/* Finds each element's weight. Returns false if one is not a number, or s->full is set. */
static bool
weigh(struct sorting *s)
{
	const struct sort_order *o = &s->order;
	bool numbers = true;
	if (o->by.at != NULL)
		look_up_weights(s);
	if (s->full)
		return false;
	for (uint64_t i = 0; i < s->count; i++) {
		struct element *e = &s->elements[i];
		if (o->by.at == NULL)
			e->weight = e->text;
		if (o->alpha || e->weight.at == NULL)
			continue;
		/* Redis 7.0 and Pollis 0.5.0 have sorted an empty string as 0. */
		numbers &= (e->weight.len > 0 || (s->call->session->flags & SESSION_PRIMARY)) &&
			   double_parse_weight(e->weight, &e->score);
		s->feeds_result |= o->stored_at != 0 && (!double_is_portable(e->weight) ||
							 fpclassify(e->score) == FP_SUBNORMAL);
	}
	return numbers;
}

/* Allocates all the memory that the sort needs, or returns false. */
static bool
prepare(struct sorting *s, struct collection *c)
{
	struct allocator *a = s->server->allocator;
	size_t longest = 0;
	s->elements = a->alloc(a, (2 * s->count + 1) * sizeof(*s->elements));
	if (s->elements == NULL || !load(s, c))
		return false;
	for (uint64_t i = 0; i < s->count; i++)
		longest = s->elements[i].text.len > longest ? s->elements[i].text.len : longest;
	size_t pattern =
		s->order.by.len > s->order.longest_get ? s->order.by.len : s->order.longest_get;
	s->key_size = longest + pattern + 1;
	s->key = a->alloc(a, s->key_size);
	return s->key != NULL;
}

/* ---- results ---- */

static bool
append(struct builder *list, struct span text)
{
	return builder_add(list, text, (struct span){NULL, 0}) == PUT_NEW;
}

/* Appends the window's elements, or their GET results, to list, or to the reply if list is NULL.
 * Returns false if there is no memory. */
static bool
put_results(struct sorting *s, struct builder *list, struct resp_writer *w)
{
	const struct call *call = s->call;
	bool fine = true;
	for (uint64_t i = s->first; i < s->first + s->length && fine; i++) {
		struct span text = s->elements[i].text;
		if (s->order.gets == 0 && list != NULL)
			fine = append(list, text);
		else if (s->order.gets == 0)
			resp_bulk(w, text);
		for (uint32_t k = 2; s->order.gets > 0 && k < call->argc && fine;
		     k += 1 + operands(call->argv[k])) {
			if (!span_is(call->argv[k], "get"))
				continue;
			struct span got = look_up(s, call->argv[k + 1], text);
			if (list != NULL)
				fine = append(list, got);
			else if (got.at != NULL)
				resp_bulk(w, got);
			else
				resp_null(w);
		}
	}
	return fine;
}

/* Feeds the stored list instead of the command. A replica ignores
 * expiry, so it would find fields that have expired here. It may also refuse a weight. */
static void
feed_list(struct server *server, struct span key)
{
	const struct entry *e = find_key_as_left(server, key);
	struct collection *list = e != NULL ? entry_open(e, &server->view) : NULL;
	struct tree_cursor at;
	struct leaf_buffer buffer;
	struct feed_mark mark = feed_begin(server);
	feed_instead(server, (struct span[]){SPAN("DEL"), key}, 2);
	if (list != NULL)
		tree_seek(&list->items, 0, &at);
	while (list != NULL && !tree_at_end(&at)) {
		struct feed_words words =
			feed_words_begin(server, (struct span[]){SPAN("RPUSH"), key}, 2);
		for (unsigned n = 0; n < FED_AT_ONCE && !tree_at_end(&at); n++, tree_next(&at))
			feed_words_add(server, &words, tree_open_item(&at, &buffer).name);
		feed_words_end(server, &words);
	}
	feed_end(server, mark);
}

static void
finish(struct sorting *s, struct resp_writer *w)
{
	uint64_t results = s->length * (s->order.gets > 0 ? s->order.gets : 1);
	if (s->order.stored_at == 0) {
		resp_array(w, results);
		put_results(s, NULL, w);
		return;
	}
	struct key key;
	keyspace_key(s->server->keys, s->call->argv[s->order.stored_at], &key);
	struct builder b;
	bool full = !members_builder(&b, s->server, s->server->data, VALUE_LIST, results) ||
		    !put_results(s, &b, w);
	struct collection *list = members_built(&b, full, w);
	if (list == NULL || !members_store(s->server, &key, list, w))
		return;
	if (results > 0)
		keyspace_count_changes(s->server->keys, (int64_t)results - 1);
	if (s->feeds_result && s->server->feed.on)
		feed_list(s->server, s->call->argv[s->order.stored_at]);
	resp_integer(w, (int64_t)results);
}

static void
run_sort(struct server *server, struct call *call, bool stores, struct resp_writer *w)
{
	struct allocator *a = server->allocator;
	struct sorting s = {.server = server, .call = call};
	if (!take_order(server, call, stores, &s.order, w))
		return;
	const struct entry *e = find_first_key(server, call);
	if (e != NULL && e->type != VALUE_LIST && e->type != VALUE_SET && e->type != VALUE_ZSET) {
		resp_error(w, ERROR_TYPE);
		return;
	}
	s.order.of_set = e != NULL && e->type == VALUE_SET;
	/* A set has no order, but a stored result and a script must be deterministic. */
	if (s.order.unsorted && s.order.of_set &&
	    (s.order.stored_at != 0 || (call->session->flags & SESSION_SCRIPT))) {
		s.order.unsorted = false;
		s.order.alpha = true;
		s.order.by = (struct span){NULL, 0};
	}
	struct collection *c =
		e != NULL ? entry_open(e, &server->view) : NULL; /* until prepare() */
	uint64_t size = c != NULL ? collection_count(c) : 0;
	settle_window(&s, size);
	s.count = s.order.unsorted ? s.length : size;
	s.full = !prepare(&s, c);
	bool is_weighed = !s.full && (s.order.unsorted || weigh(&s));
	if (s.full) {
		reply_out_of_memory(w);
	} else if (!is_weighed) {
		resp_error(w, "ERR One or more scores can't be converted into double");
	} else {
		if (!s.order.unsorted)
			sort_first(s.elements, s.count, s.first + s.length, sizeof(*s.elements),
				   compare_elements, &s.order);
		finish(&s, w);
	}
	if (s.key != NULL)
		a->release(a, s.key, s.key_size);
	if (s.elements != NULL)
		a->release(a, s.elements, (2 * s.count + 1) * sizeof(*s.elements));
	scratch_free(&s.texts, a);
}

static void
cmd_sort(struct server *server, struct call *call, struct resp_writer *w)
{
	run_sort(server, call, true, w);
}

static void
cmd_sort_ro(struct server *server, struct call *call, struct resp_writer *w)
{
	run_sort(server, call, false, w);
}

/* ---- the rows ---- */

static enum command_scope
sort_scope(const struct server *, const struct call *call)
{
	return sort_reads_other_slots(call) ? SCOPE_BARRIER : SCOPE_SLOT;
}

/* clang-format off */
static const struct command rows[] = {
	{"sort", cmd_sort, -2, WRITE | DENYOOM, SCOPE_WORDS, KEYS_AT(1, 1, 1),
	 .find_keys = sort_keys,
	 SPECS({RO | ACCESS, 1, 0, 1}, {RO | ACCESS, .find = KEY_FIND_UNKNOWN},
	       {OW | UPDATE, .find = KEY_FIND_UNKNOWN}), FEED(HANDLER),
	 EVENT(STORED, LIST, "sortstore"), .scope_of = sort_scope,
	 SYNTAX("key [BY:pattern/pattern] [LIMIT:(offset/integer count/integer)] "
		"[GET:pattern/pattern,...] [ASC|DESC] [ALPHA] [STORE:destination/key]"),
	 ABOUT("1.0.0", "generic", "@write @set @sortedset @list @slow @dangerous",
	       "Sorts a list, set or sorted set")},
	{"sort_ro", cmd_sort_ro, -2, READONLY, SCOPE_WORDS, KEYS_AT(1, 1, 1),
	 .find_keys = sort_ro_keys,
	 SPECS({RO | ACCESS, 1, 0, 1}, {RO | ACCESS, .find = KEY_FIND_UNKNOWN}),
	 .scope_of = sort_scope,
	 SYNTAX("key [BY:pattern/pattern] [LIMIT:(offset/integer count/integer)] "
		"[GET:pattern/pattern,...] [ASC|DESC] [ALPHA]"),
	 ABOUT("7.0.0", "generic", "@read @set @sortedset @list @slow @dangerous",
	       "Sorts elements without storing the result")},
};
/* clang-format on */

const struct command_list sort_commands = COMMAND_LIST(rows);
