/* app/db/cmd/values/cmd_set.c - sets. */
#include <string.h>

#include "app/db/cmd/values/members.h"
#include "app/db/exec/table/command_list.h"
#include "app/db/store/lookahead.h"
#include "app/db/store/order.h"
#include "app/db/store/scratch.h"
#include "proto/base/number.h"

#define NO_VALUE ((struct span){NULL, 0})
/* Members of one SREM that SPOP feeds, as in Redis: spopWithCountCommand(). */
#define SREM_MAX 1024u

#define CANDIDATES_MAX 512u /* members of an intersection whose keys are compared together */
#define MERGED_KEYS    128u /* of another operand, read together */
#define MERGED_RATIO   8u   /* a larger operand is searched instead */

/* ---- reading ---- */

static void
cmd_sismember(struct server *server, struct call *call, struct resp_writer *w)
{
	struct collection *c;
	struct tree_cursor at;
	if (members_find(server, call, VALUE_SET, &c, w))
		resp_integer(w,
			     c != NULL && collection_find(&server->rules, c, call->argv[2], &at));
}

static void
cmd_smismember(struct server *server, struct call *call, struct resp_writer *w)
{
	struct collection *c;
	struct tree_cursor at;
	if (!members_find(server, call, VALUE_SET, &c, w))
		return;
	resp_array(w, call->argc - 2);
	struct lookahead ahead;
	lookahead_begin(&ahead, call->argv + 2, 1, call->argc - 2, false);
	for (uint32_t i = 2; i < call->argc; i++) {
		const struct tree_hint *hint =
			c != NULL ? lookahead_hint(&ahead, &server->rules, c, i - 2) : NULL;
		resp_integer(w, c != NULL && collection_find_hinted(&server->rules, c,
								    call->argv[i], hint, &at));
	}
}

static void
cmd_scard(struct server *server, struct call *call, struct resp_writer *w)
{
	struct collection *c;
	if (members_find(server, call, VALUE_SET, &c, w))
		resp_integer(w, c != NULL ? (int64_t)collection_count(c) : 0);
}

static void
cmd_smembers(struct server *server, struct call *call, struct resp_writer *w)
{
	struct collection *c;
	struct tree_cursor at;
	if (!members_find(server, call, VALUE_SET, &c, w))
		return;
	resp_set(w, c != NULL ? collection_count(c) : 0);
	if (c == NULL)
		return;
	tree_seek(&c->items, 0, &at);
	reply_items(server, &at, collection_count(c), true, false, w);
}

static void
cmd_sscan(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_members_scan(server, call, VALUE_SET, w);
}

static void
cmd_srandmember(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_random_members(server, call, VALUE_SET, NULL, w);
}

/* ---- adding and removing ---- */

static void
create_set(const struct call *call, struct members *m, struct resp_writer *w)
{
	struct builder b;
	bool full =
		!members_builder(&b, m->server, members_allocator(m), VALUE_SET, call->argc - 2);
	full = full || builder_add_all(&b, call->argv + 2, call->argc - 2) == PUT_FULL;
	m->c = members_built(&b, full, w);
	if (m->c == NULL)
		return;
	m->changed = collection_count(m->c);
	if (members_end(m, w))
		resp_integer(w, (int64_t)m->changed);
}

static void
cmd_sadd(struct server *server, struct call *call, struct resp_writer *w)
{
	struct members m;
	int64_t added = 0;
	bool full = false;
	if (!members_begin(server, call->argv[1], VALUE_SET, &m, w))
		return;
	if (members_are_built(&m, call->argc - 2)) {
		create_set(call, &m, w);
		return;
	}
	if (!members_make(&m, VALUE_SET, w))
		return;
	struct lookahead ahead;
	lookahead_begin(&ahead, call->argv + 2, 1, call->argc - 2, true);
	for (uint32_t i = 2; i < call->argc && !full; i++) {
		enum put_result result = collection_put_hinted(
			members_allocator(&m), members_rules(&m), m.c, call->argv[i], NO_VALUE,
			lookahead_hint(&ahead, &server->rules, m.c, i - 2));
		full = result == PUT_FULL;
		added += result == PUT_NEW;
	}
	m.changed = (uint64_t)added;
	if (!members_end(&m, w))
		return;
	if (full)
		reply_out_of_memory(w);
	else
		resp_integer(w, added);
}

static void
cmd_srem(struct server *server, struct call *call, struct resp_writer *w)
{
	remove_members(server, call, VALUE_SET, w);
}

/* The member is added to the destination first, so that it stays put if memory runs out. */
static void
cmd_smove(struct server *server, struct call *call, struct resp_writer *w)
{
	struct members from, to;
	struct tree_cursor at;
	struct span member = call->argv[3];
	if (!members_begin(server, call->argv[1], VALUE_SET, &from, w))
		return;
	if (from.c == NULL) {
		use_key_named(server, call->argv[2]); /* as in Redis, whatever its type */
		resp_integer(w, 0);
		return;
	}
	if (!members_begin(server, call->argv[2], VALUE_SET, &to, w))
		return;
	bool there = collection_find(members_rules(&from), from.c, member, &at);
	if (!there || span_equal(call->argv[1], call->argv[2])) {
		resp_integer(w, there);
		return;
	}
	if (!tree_own(members_allocator(&from), &from.c->items, &at)) {
		reply_out_of_memory(w);
		return;
	}
	if (!members_make(&to, VALUE_SET, w))
		return;
	enum put_result result =
		collection_put(members_allocator(&to), members_rules(&to), to.c, member, NO_VALUE);
	to.changed = result == PUT_NEW;
	if (!members_end(&to, w))
		return;
	if (result == PUT_FULL) {
		reply_out_of_memory(w);
		return;
	}
	/* Adding the destination key may have moved entries, but not the source's collection. */
	from.changed =
		collection_remove(members_allocator(&from), members_rules(&from), from.c, &at);
	from.entry = keyspace_find(from.server->keys, &from.key, server->unix_ms);
	members_end(&from, w);
	resp_integer(w, 1);
}

static bool
pop_one(struct server *server, struct members *m, struct feed_words *fed, struct resp_writer *w)
{
	struct tree_cursor at;
	tree_seek(&m->c->items, prng_below(&server->prng, m->c->items.count), &at);
	if (!tree_own(members_allocator(m), &m->c->items, &at))
		return false;
	struct item item = tree_item(&at);
	feed_words_add(server, fed, item.name);
	reply_item_text(m->server, item.name, item.name_blob, w);
	bool removed = collection_remove(members_allocator(m), members_rules(m), m->c, &at);
	m->changed++;
	return removed;
}

/* Pops random members, and feeds SREMs of them. Returns false if memory ran out; some may be
 * removed already. */
static bool
pop_some_drawn(struct server *server, struct members *m, uint64_t count, struct resp_writer *w)
{
	struct span srem[2] = {SPAN("SREM"), {m->key.at, m->key.len}};
	bool popped = true, several = count > SREM_MAX;
	struct feed_mark mark = several ? feed_begin(server) : (struct feed_mark){0};
	for (uint64_t left = count; left > 0 && popped;) {
		uint64_t n = left < SREM_MAX ? left : SREM_MAX;
		struct feed_words fed = feed_words_begin(server, srem, 2);
		left -= n;
		for (; n > 0 && popped; n--)
			popped = pop_one(server, m, &fed, w);
		feed_words_end(server, &fed);
	}
	if (several)
		feed_end(server, mark);
	return popped;
}

/* Pops the whole set. Replicas get a DEL. */
static void
pop_all(struct server *server, const struct members *m, struct resp_writer *w)
{
	struct tree_cursor at;
	tree_seek(&m->c->items, 0, &at);
	reply_items(server, &at, collection_count(m->c), true, false, w);
	struct span verb = server->config.lazy_server_del ? SPAN("UNLINK") : SPAN("DEL");
	struct span key = {m->key.at, m->key.len};
	feed_instead(server, (struct span[]){verb, key}, 2);
	keyspace_count_changes(m->server->keys, (int64_t)collection_count(m->c) - 1);
	keyspace_delete(m->server->keys, &m->key, 0); /* at time 0 it cannot count as expired */
}

static void
cmd_spop(struct server *server, struct call *call, struct resp_writer *w)
{
	struct members m;
	int64_t count = 1;
	if (call->argc > 3) {
		resp_error(w, ERROR_SYNTAX);
		return;
	}
	if (call->argc == 3 && !take_pop_count(call->argv[2], &count, w))
		return;
	if (!members_begin(server, call->argv[1], VALUE_SET, &m, w))
		return;
	uint64_t n = m.c != NULL ? collection_count(m.c) : 0;
	uint64_t want = (uint64_t)count < n ? (uint64_t)count : n;
	if (call->argc == 2 && n == 0)
		resp_null(w);
	else if (call->argc == 3)
		resp_set(w, want);
	if (n > 0 && want == n && call->argc == 3) {
		pop_all(server, &m, w);
		return;
	}
	if (!pop_some_drawn(server, &m, want, w))
		w->failed = true; /* a reply that has begun cannot become an error */
	members_end(&m, w);
}

/* ---- several sets ---- */

enum set_operation { SET_UNION, SET_INTER, SET_DIFF };

struct combine {
	struct server *server;
	struct collection **operands; /* NULL: empty */
	uint32_t count, room;         /* of operands: in use, and allocated */
	struct collection *absorbed;  /* an operand that replaces small ones, or NULL */
	struct scratch views;         /* of embedded operands */
	enum set_operation operation;
	struct builder *out;   /* collects a union or a result to be stored; may be NULL */
	uint64_t *marks;       /* gets a bit for the rank of each member found; may be NULL */
	uint64_t found, limit; /* limit: no more are looked for; 0: all */
	bool full;
};

static void
release_operands(struct combine *o)
{
	struct allocator *a = o->server->allocator;
	if (o->absorbed != NULL)
		collection_destroy(a, o->absorbed);
	scratch_free(&o->views, a);
	a->release(a, o->operands, o->room * sizeof(*o->operands));
}

/* Replaces the small operands of a difference with their union. */
static void
absorb_small(struct combine *o)
{
	uint32_t kept = 1;
	for (uint32_t i = 1; i < o->count; i++)
		if (!members_absorb(o->server, o->operands[0], o->operands[i], &o->absorbed))
			o->operands[kept++] = o->operands[i];
	if (kept < o->count)
		o->operands[kept++] = o->absorbed;
	o->count = kept;
}

/* Finds the sets at argv[from ... end - 1]. On error it replies and returns false, and nothing
 * needs to be freed. */
static bool
take_operands(struct combine *o, struct call *call, uint32_t from, uint32_t end,
	      struct resp_writer *w)
{
	struct allocator *a = o->server->allocator;
	o->count = o->room = end - from;
	o->operands = a->alloc(a, o->count * sizeof(*o->operands));
	if (o->operands == NULL) {
		reply_out_of_memory(w);
		return false;
	}
	for (uint32_t i = 0; i < o->count; i++) {
		const struct entry *e = read_key(o->server, call->argv[from + i]);
		bool is_open = scratch_open(&o->views, a, e, &o->operands[i]);
		if (!is_open)
			reply_out_of_memory(w);
		if (!is_open || !check_type(e, VALUE_SET, w)) {
			release_operands(o);
			return false;
		}
	}
	if (o->operation == SET_DIFF && o->count > 2)
		absorb_small(o);
	return true;
}

/* Returns the operand of which an intersection or a difference is a part. */
static uint32_t
walked_operand(const struct combine *o)
{
	uint32_t best = 0;
	for (uint32_t i = 0; i < o->count && o->operation == SET_INTER; i++) {
		if (o->operands[i] == NULL)
			return i;
		if (collection_count(o->operands[i]) < collection_count(o->operands[best]))
			best = i;
	}
	return best;
}

static void
take_member(struct combine *o, const struct tree *t, const struct item *item)
{
	o->full = (t->shape.key_form == KEY_NUMBER
			   ? builder_add_number(o->out, key_number(item->key))
			   : builder_add(o->out, item->name, NO_VALUE)) == PUT_FULL;
}

/* The next members of the walked operand that may be in the result, in order. */
struct candidates {
	unsigned count;
	bool are_certain; /* their keys are the integers themselves, and all operands have them */
	uint64_t keys[CANDIDATES_MAX];
	uint16_t places[CANDIDATES_MAX]; /* their ranks, less that of the first one that was read */
};

/* Keeps the candidates whose key the tree has too. No branch of the inner loop depends on keys. */
static void
keep_common(struct candidates *c, const struct tree *t)
{
	uint64_t others[MERGED_KEYS];
	struct tree_cursor at;
	unsigned i = 0, kept = 0, count = c->count;
	tree_find(t, c->keys[0], SPAN(""), &at);
	for (unsigned n; i < count && (n = tree_keys(&at, MERGED_KEYS, others)) > 0;)
		for (unsigned k = 0; i < count && k < n;) {
			uint64_t ours = c->keys[i], theirs = others[k];
			c->keys[kept] = ours;
			c->places[kept] = c->places[i];
			kept += ours == theirs;
			i += ours <= theirs;
			k += ours > theirs;
		}
	c->count = kept;
}

/* Reads so many members at the cursor next. An intersection rules out most by their keys alone. */
static void
find_candidates(const struct combine *o, uint32_t first, struct tree_cursor *next, unsigned count,
		struct candidates *c)
{
	const struct tree *walked = &o->operands[first]->items;
	c->count = count;
	c->are_certain = o->operation == SET_INTER && walked->shape.key_form == KEY_NUMBER;
	for (unsigned i = 0; i < count; i++)
		c->places[i] = (uint16_t)i;
	if (o->operation != SET_INTER || walked->shape.key_size == 0)
		return;
	for (unsigned i = 0; i < count;)
		i += tree_keys(next, count - i, c->keys + i);
	for (uint32_t i = 0; i < o->count && c->count > 0; i++) {
		if (i == first || o->operands[i] == NULL)
			continue;
		const struct tree *t = &o->operands[i]->items;
		if (t->shape.key_size > 0 && t->shape.key_form == walked->shape.key_form &&
		    t->count / MERGED_RATIO <= walked->count)
			keep_common(c, t);
		else
			c->are_certain = false;
	}
}

static bool
is_in_result(const struct combine *o, uint32_t first, struct member_search *search,
	     const struct item *item)
{
	for (uint32_t i = 0; i < o->count; i++)
		if (i != first && (members_search(search, i, o->operands[i], item) != NULL) !=
					  (o->operation == SET_INTER))
			return false;
	return true;
}

/* Finds those members of one operand that all of the others have, or that none has. All lcores have
 * the same rules, so ours apply to any operand. */
static void
filter(struct combine *o)
{
	struct member_search search;
	struct candidates candidates;
	struct tree_cursor at, next;
	uint32_t first = walked_operand(o);
	if (o->operands[first] == NULL)
		return;
	members_search_begin(&search, &o->server->rules, o->operands[first]);
	tree_seek(search.walked, 0, &at);
	tree_seek(search.walked, 0, &next);
	for (uint64_t base = 0, rank = 0; base < search.walked->count && !o->full;) {
		uint64_t count = search.walked->count - base;
		count = count < CANDIDATES_MAX ? count : CANDIDATES_MAX;
		if (o->limit > 0 && count > o->limit + base) /* a low limit may be reached early */
			count = o->limit + base;
		find_candidates(o, first, &next, (unsigned)count, &candidates);
		for (unsigned k = 0; k < candidates.count && !o->full; k++) {
			tree_advance(search.walked, &at, rank, base + candidates.places[k]);
			rank = base + candidates.places[k];
			struct item item = tree_item(&at);
			if (!candidates.are_certain && !is_in_result(o, first, &search, &item))
				continue;
			if (o->out != NULL)
				take_member(o, search.walked, &item);
			if (o->marks != NULL)
				o->marks[rank / 64] |= UINT64_C(1) << rank % 64;
			if (++o->found == o->limit)
				return;
		}
		base += count;
	}
}

static void
unite(struct combine *o)
{
	struct tree_cursor at;
	for (uint32_t i = 0; i < o->count; i++) {
		struct collection *c = o->operands[i];
		if (c == NULL)
			continue;
		for (tree_seek(&c->items, 0, &at); !tree_at_end(&at) && !o->full; tree_next(&at)) {
			struct item item = tree_item(&at);
			take_member(o, &c->items, &item);
		}
	}
}

/* Returns the result as a new set. Without memory it replies and returns NULL. */
static struct collection *
build_result(struct combine *o, struct allocator *a, struct resp_writer *w)
{
	struct builder b;
	uint64_t count = 0;
	for (uint32_t i = 0; i < o->count && o->operation == SET_UNION; i++)
		count += o->operands[i] != NULL ? collection_count(o->operands[i]) : 0;
	o->out = &b;
	o->full = !members_builder(&b, o->server, a, VALUE_SET, count);
	if (o->operation == SET_UNION)
		unite(o);
	else
		filter(o);
	o->out = NULL;
	return members_built(&b, o->full, w);
}

/* The count precedes the members, so they are marked in one pass, and written in a second. */
static void
reply_filtered(struct combine *o, const struct tree *walked, struct resp_writer *w)
{
	struct allocator *a = o->server->allocator;
	struct tree_cursor at;
	size_t size = (walked->count / 64 + 1) * sizeof(*o->marks);
	o->marks = a->alloc(a, size);
	if (o->marks == NULL) {
		reply_out_of_memory(w);
		return;
	}
	memset(o->marks, 0, size);
	filter(o);
	resp_set(w, o->found);
	tree_seek(walked, 0, &at);
	for (uint64_t word = 0, rank = 0; word * 64 < walked->count; word++)
		for (uint64_t bits = o->marks[word]; bits != 0; bits &= bits - 1) {
			uint64_t next = word * 64 + (uint64_t)__builtin_ctzll(bits);
			tree_advance(walked, &at, rank, next);
			rank = next;
			resp_bulk(w, tree_item(&at).name);
		}
	a->release(a, o->marks, size);
}

static void
reply_combined(struct server *server, struct call *call, enum set_operation operation,
	       struct resp_writer *w)
{
	struct combine o = {.server = server, .operation = operation};
	if (!take_operands(&o, call, 1, call->argc, w))
		return;
	const struct collection *c = o.operands[walked_operand(&o)];
	if (c != NULL)
		reply_filtered(&o, &c->items, w);
	else
		resp_set(w, 0);
	release_operands(&o);
}

/* Builds the union in a temporary set, and replies with that. */
static void
cmd_sunion(struct server *server, struct call *call, struct resp_writer *w)
{
	struct combine o = {.server = server, .operation = SET_UNION};
	struct tree_cursor at;
	if (!take_operands(&o, call, 1, call->argc, w))
		return;
	struct collection *c = build_result(&o, server->allocator, w);
	if (c != NULL) {
		resp_set(w, collection_count(c));
		for (tree_seek(&c->items, 0, &at); !tree_at_end(&at); tree_next(&at))
			resp_bulk(w, tree_item(&at).name);
		collection_destroy(server->allocator, c);
	}
	release_operands(&o);
}

/* Replicas get the command unchanged, since the same sets give the same result there. */
static void
store_combined(struct server *server, struct call *call, enum set_operation operation,
	       struct resp_writer *w)
{
	struct combine o = {.server = server, .operation = operation};
	if (!take_operands(&o, call, 2, call->argc, w))
		return;
	struct collection *c = build_result(&o, server->data, w);
	uint64_t count = c != NULL ? collection_count(c) : 0;
	if (c != NULL && members_store(server, &call->key, c, w))
		resp_integer(w, (int64_t)count);
	release_operands(&o);
}

static void
cmd_sinter(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_combined(server, call, SET_INTER, w);
}

static void
cmd_sdiff(struct server *server, struct call *call, struct resp_writer *w)
{
	reply_combined(server, call, SET_DIFF, w);
}

static void
cmd_sunionstore(struct server *server, struct call *call, struct resp_writer *w)
{
	store_combined(server, call, SET_UNION, w);
}

static void
cmd_sinterstore(struct server *server, struct call *call, struct resp_writer *w)
{
	store_combined(server, call, SET_INTER, w);
}

static void
cmd_sdiffstore(struct server *server, struct call *call, struct resp_writer *w)
{
	store_combined(server, call, SET_DIFF, w);
}

static void
cmd_sintercard(struct server *server, struct call *call, struct resp_writer *w)
{
	struct combine o = {.server = server, .operation = SET_INTER};
	int64_t keys, limit = 0;
	if (!number_parse(call->argv[1].at, call->argv[1].len, &keys) || keys <= 0) {
		resp_error(w, "ERR numkeys should be greater than 0");
		return;
	}
	if (keys > (int64_t)call->argc - 2) {
		resp_error(w, "ERR Number of keys can't be greater than number of args");
		return;
	}
	uint32_t end = 2 + (uint32_t)keys;
	for (uint32_t i = end; i < call->argc; i += 2) {
		if (!span_is(call->argv[i], "limit") || i + 1 == call->argc) {
			resp_error(w, ERROR_SYNTAX);
			return;
		}
		if (!take_natural(call->argv[i + 1], &limit, "ERR LIMIT can't be negative", w))
			return;
	}
	o.limit = (uint64_t)limit;
	if (!take_operands(&o, call, 2, end, w))
		return;
	filter(&o);
	resp_integer(w, (int64_t)o.found);
	release_operands(&o);
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"sadd", cmd_sadd, -3, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | INSERT), FEED(SAME),
	 EVENT(NAMED, SET, "sadd"), SYNTAX("key member..."), MEMBER(2),
	 ABOUT("1.0.0", "set", "@write @set @fast", "Adds members to a set")},
	{"scard", cmd_scard, 2, READONLY | FAST, SCOPE_SLOT, KEY(RO), SYNTAX("key"),
	 ABOUT("1.0.0", "set", "@read @set @fast", "Counts the members of a set")},
	{"sdiff", cmd_sdiff, -2, READONLY, SCOPE_SLOT, KEYS(RO | ACCESS),
	 .tips = "nondeterministic_output_order", SYNTAX("key..."),
	 ABOUT("1.0.0", "set", "@read @set @slow", "Subtracts sets from a set")},
	{"sdiffstore", cmd_sdiffstore, -3, WRITE | DENYOOM, SCOPE_SLOT,
	 KEY_AND_SOURCES(OW | UPDATE, RO | ACCESS), FEED(SAME), EVENT(STORED, SET, "sdiffstore"),
	 SYNTAX("destination/key key..."),
	 ABOUT("1.0.0", "set", "@write @set @slow",
	       "Subtracts sets from a set and stores the result")},
	{"sinter", cmd_sinter, -2, READONLY, SCOPE_SLOT, KEYS(RO | ACCESS),
	 .tips = "nondeterministic_output_order", SYNTAX("key..."),
	 ABOUT("1.0.0", "set", "@read @set @slow", "Intersects sets")},
	{"sintercard", cmd_sintercard, -3, READONLY, SCOPE_SLOT, COUNTED(1, RO | ACCESS),
	 SYNTAX("numkeys/integer key... [LIMIT:limit/integer]"),
	 ABOUT("7.0.0", "set", "@read @set @slow", "Counts the intersection of sets")},
	{"sinterstore", cmd_sinterstore, -3, WRITE | DENYOOM, SCOPE_SLOT,
	 KEY_AND_SOURCES(OW | UPDATE, RO | ACCESS), FEED(SAME), EVENT(STORED, SET, "sinterstore"),
	 SYNTAX("destination/key key..."),
	 ABOUT("1.0.0", "set", "@write @set @slow", "Intersects sets and stores the result")},
	{"sismember", cmd_sismember, 3, READONLY | FAST, SCOPE_SLOT, KEY(RO), SYNTAX("key member"),
	 MEMBER(2),
	 ABOUT("1.0.0", "set", "@read @set @fast", "Checks whether a set has a member")},
	{"smembers", cmd_smembers, 2, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 .tips = "nondeterministic_output_order", SYNTAX("key"),
	 ABOUT("1.0.0", "set", "@read @set @slow", "Lists the members of a set")},
	{"smismember", cmd_smismember, -3, READONLY | FAST, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key member..."),
	 ABOUT("6.2.0", "set", "@read @set @fast",
	       "Checks several members for membership in a set")},
	{"smove", cmd_smove, 4, WRITE | FAST, SCOPE_SLOT,
	 TWO_KEYS(RW | ACCESS | DELETE, RW | INSERT), FEED(SAME), EVENTS(MOVED_MEMBER),
	 SYNTAX("source/key destination/key member"),
	 ABOUT("1.0.0", "set", "@write @set @fast", "Moves a member from one set to another")},
	{"spop", cmd_spop, -2, WRITE | FAST, SCOPE_SLOT, KEY(RW | ACCESS | DELETE), FEED(HANDLER),
	 EVENT(NAMED, SET, "spop"), .tips = "nondeterministic_output",
	 SYNTAX("key [count/integer]"),
	 ABOUT("1.0.0", "set", "@write @set @fast", "Removes and returns random members of a set")},
	{"srandmember", cmd_srandmember, -2, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 .tips = "nondeterministic_output", SYNTAX("key [count/integer]"),
	 ABOUT("1.0.0", "set", "@read @set @slow", "Returns random members of a set")},
	{"srem", cmd_srem, -3, WRITE | FAST, SCOPE_SLOT, KEY(RW | DELETE), FEED(SAME), MEMBER(2),
	 EVENT(NAMED, SET, "srem"), SYNTAX("key member..."),
	 ABOUT("1.0.0", "set", "@write @set @fast", "Removes members of a set")},
	{"sscan", cmd_sscan, -3, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 .tips = "nondeterministic_output",
	 SYNTAX("key cursor/integer [MATCH:pattern/pattern] [COUNT:count/integer]"),
	 ABOUT("2.8.0", "set", "@read @set @slow", "Iterates over the members of a set")},
	{"sunion", cmd_sunion, -2, READONLY, SCOPE_SLOT, KEYS(RO | ACCESS),
	 .tips = "nondeterministic_output_order", SYNTAX("key..."),
	 ABOUT("1.0.0", "set", "@read @set @slow", "Unites sets")},
	{"sunionstore", cmd_sunionstore, -3, WRITE | DENYOOM, SCOPE_SLOT,
	 KEY_AND_SOURCES(OW | UPDATE, RO | ACCESS), FEED(SAME), EVENT(STORED, SET, "sunionstore"),
	 SYNTAX("destination/key key..."),
	 ABOUT("1.0.0", "set", "@write @set @slow", "Computes the union of sets and stores it")},
};
/* clang-format on */

const struct command_list set_commands = COMMAND_LIST(rows);
