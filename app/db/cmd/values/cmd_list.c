/* app/db/cmd/values/cmd_list.c - list commands, including the blocking ones. */
#include <string.h>

#include "app/db/cmd/values/members.h"
#include "app/db/exec/table/command_list.h"
#include "proto/base/assert.h"

#define ERROR_NO_KEY       "ERR no such key"
#define ERROR_OUT_OF_RANGE "ERR index out of range"

#define TRIM_SINGLY_MAX 128u /* LTRIM removes more elements than this by cutting the tree */

enum list_end { LIST_HEAD_END, LIST_TAIL_END };

static uint64_t
length(const struct collection *c)
{
	return c != NULL ? collection_count(c) : 0;
}

/* Converts an index to a rank; a negative one counts from the end. Returns false if it is out of
 * range. */
static bool
settle_index(int64_t index, uint64_t count, uint64_t *rank)
{
	if (index < 0)
		index += (int64_t)count;
	*rank = (uint64_t)index;
	return index >= 0 && (uint64_t)index < count;
}

/* Clamps an inclusive range as Redis does. Sets *first and returns the length. */
static uint64_t
settle_range(int64_t start, int64_t end, uint64_t count, uint64_t *first)
{
	int64_t n = (int64_t)count;
	start = start < 0 ? start + n : start;
	end = end < 0 ? end + n : end;
	start = start < 0 ? 0 : start;
	end = end >= n ? n - 1 : end;
	*first = (uint64_t)start;
	return start > end || start >= n ? 0 : (uint64_t)(end - start + 1);
}

/* ---- reading ---- */

static void
cmd_llen(struct server *server, struct call *call, struct resp_writer *w)
{
	struct collection *c;
	if (members_find(server, call, VALUE_LIST, &c, w))
		resp_integer(w, (int64_t)length(c));
}

static void
reply_element(struct server *server, struct tree_cursor *at, struct resp_writer *w)
{
	struct leaf_buffer buffer;
	struct item item = tree_open_item(at, &buffer);
	reply_item_text(server, item.name, item.name_blob, w);
}

static void
cmd_lindex(struct server *server, struct call *call, struct resp_writer *w)
{
	struct collection *c;
	struct tree_cursor at;
	int64_t index;
	uint64_t rank;
	if (!members_find(server, call, VALUE_LIST, &c, w))
		return;
	if (c == NULL) {
		resp_null(w); /* without checking the index */
		return;
	}
	if (!take_integer(call->argv[2], &index, w))
		return;
	if (!settle_index(index, length(c), &rank)) {
		resp_null(w);
		return;
	}
	tree_seek(&c->items, rank, &at);
	reply_element(server, &at, w);
}

static void
cmd_lrange(struct server *server, struct call *call, struct resp_writer *w)
{
	struct collection *c;
	struct tree_cursor at;
	int64_t start, end;
	uint64_t first;
	if (!take_integer(call->argv[2], &start, w) || !take_integer(call->argv[3], &end, w) ||
	    !members_find(server, call, VALUE_LIST, &c, w))
		return;
	uint64_t count = settle_range(start, end, length(c), &first);
	resp_array(w, count);
	if (count == 0)
		return;
	tree_seek(&c->items, first, &at);
	reply_items(server, &at, count, true, false, w);
}

#define POSITIONS_KEPT 64u /* LPOS searches twice for more, because their count comes first */

struct position_options {
	int64_t rank, count, max;
	bool counted;
};

/* Parses a count whose sign gives the direction. INT64_MIN has no magnitude in 64 bits. */
static bool
take_signed_count(struct span word, int64_t *count, struct resp_writer *w)
{
	if (!take_integer(word, count, w))
		return false;
	if (*count == INT64_MIN)
		resp_errorf(w, "ERR value is out of range, value must between %ld and %ld",
			    -INT64_MAX, INT64_MAX);
	return *count != INT64_MIN;
}

static bool
take_position_options(struct call *call, struct position_options *o, struct resp_writer *w)
{
	for (uint32_t i = 3; i < call->argc; i += 2) {
		bool last = i + 1 == call->argc;
		if (!last && span_is(call->argv[i], "rank")) {
			if (!take_signed_count(call->argv[i + 1], &o->rank, w))
				return false;
			if (o->rank == 0) {
				resp_error(w, "ERR RANK can't be zero: use 1 to start from the "
					      "first match, 2 from the second ... or use negative "
					      "to start from the end of the list");
				return false;
			}
		} else if (!last && span_is(call->argv[i], "count")) {
			o->counted = true;
			if (!take_natural(call->argv[i + 1], &o->count,
					  "ERR COUNT can't be negative", w))
				return false;
		} else if (!last && span_is(call->argv[i], "maxlen")) {
			if (!take_natural(call->argv[i + 1], &o->max,
					  "ERR MAXLEN can't be negative", w))
				return false;
		} else {
			resp_error(w, ERROR_SYNTAX);
			return false;
		}
	}
	return true;
}

/* Counts the positions of equal elements. It writes them to w, or if that is NULL the first ones to
 * kept. */
static uint64_t
find_positions(struct collection *c, struct span element, const struct position_options *o,
	       uint64_t kept[POSITIONS_KEPT], struct resp_writer *w)
{
	struct tree_cursor at;
	struct leaf_buffer buffer;
	uint64_t count = length(c), found = 0, skip = (uint64_t)(o->rank < 0 ? -o->rank : o->rank);
	uint64_t scanned = o->max > 0 && (uint64_t)o->max < count ? (uint64_t)o->max : count;
	bool backwards = o->rank < 0;
	uint64_t want = !o->counted ? 1 : o->count == 0 ? UINT64_MAX : (uint64_t)o->count;
	if (c == NULL)
		return 0;
	tree_seek(&c->items, backwards ? count - 1 : 0, &at);
	for (uint64_t left = scanned;
	     found < want && tree_find_within(&at, element, backwards, &left, &buffer); left--) {
		uint64_t position = backwards ? count - 1 - (scanned - left) : scanned - left;
		tree_pass_run(&at, 1, backwards);
		if (--skip > 0)
			continue;
		skip = 1;
		if (w != NULL)
			resp_integer(w, (int64_t)position);
		else if (found < POSITIONS_KEPT)
			kept[found] = position;
		found++;
	}
	return found;
}

static void
cmd_lpos(struct server *server, struct call *call, struct resp_writer *w)
{
	struct position_options o = {.rank = 1};
	struct collection *c;
	uint64_t kept[POSITIONS_KEPT];
	if (!take_position_options(call, &o, w) || !members_find(server, call, VALUE_LIST, &c, w))
		return;
	uint64_t found = find_positions(c, call->argv[2], &o, kept, NULL);
	if (o.counted)
		resp_array(w, found);
	else if (found == 0)
		resp_null(w);
	if (found > POSITIONS_KEPT)
		find_positions(c, call->argv[2], &o, kept, w);
	for (uint64_t i = 0; found <= POSITIONS_KEPT && i < found; i++)
		resp_integer(w, (int64_t)kept[i]);
}

/* ---- writing ---- */

static bool
insert_at(struct members *m, uint64_t rank, struct span element)
{
	struct item item = {.name = element};
	struct tree_cursor at;
	tree_seek(&m->c->items, rank, &at);
	bool inserted = tree_insert(members_allocator(m), &m->c->items, &at, &item);
	m->changed += inserted;
	m->pushed += inserted;
	m->rank = rank;
	return inserted;
}

static bool
remove_at(struct members *m, uint64_t rank)
{
	struct tree_cursor at;
	tree_seek(&m->c->items, rank, &at);
	bool removed = tree_remove(members_allocator(m), &m->c->items, &at);
	m->changed += removed;
	return removed;
}

static void
create_list(const struct call *call, enum list_end end, struct members *m, struct resp_writer *w)
{
	struct builder b;
	m->changed = call->argc - 2;
	bool full = !members_builder(&b, m->server, members_allocator(m), VALUE_LIST, m->changed);
	for (uint32_t i = 2; i < call->argc && !full; i++)
		full = builder_add(&b, call->argv[end == LIST_HEAD_END ? call->argc + 1 - i : i],
				   (struct span){NULL, 0}) == PUT_FULL;
	m->c = members_built(&b, full, w);
	if (m->c != NULL && members_end(m, w))
		resp_integer(w, (int64_t)m->changed);
}

static void
push(struct server *server, struct call *call, enum list_end end, bool make, struct resp_writer *w)
{
	struct members m;
	bool full = false;
	if (!members_begin(server, call->argv[1], VALUE_LIST, &m, w))
		return;
	if (m.c == NULL && !make) {
		resp_integer(w, 0);
		return;
	}
	if (members_are_built(&m, call->argc - 2)) {
		create_list(call, end, &m, w);
		return;
	}
	if (!members_make(&m, VALUE_LIST, w))
		return;
	struct tree_cursor at;
	tree_seek(&m.c->items, end == LIST_HEAD_END ? 0 : length(m.c), &at);
	for (uint32_t i = 2; i < call->argc && !full; i++) {
		if (i > 2 && end == LIST_TAIL_END)
			tree_next(&at);
		full = !tree_insert(members_allocator(&m), &m.c->items, &at,
				    &(struct item){.name = call->argv[i]});
		m.changed += !full;
	}
	m.pushed = m.changed;
	int64_t now = (int64_t)length(m.c);
	if (!members_end(&m, w))
		return;
	if (full)
		reply_out_of_memory(w);
	else
		resp_integer(w, now);
}

static void
cmd_lpush(struct server *server, struct call *call, struct resp_writer *w)
{
	push(server, call, LIST_HEAD_END, true, w);
}

static void
cmd_rpush(struct server *server, struct call *call, struct resp_writer *w)
{
	push(server, call, LIST_TAIL_END, true, w);
}

static void
cmd_lpushx(struct server *server, struct call *call, struct resp_writer *w)
{
	push(server, call, LIST_HEAD_END, false, w);
}

static void
cmd_rpushx(struct server *server, struct call *call, struct resp_writer *w)
{
	push(server, call, LIST_TAIL_END, false, w);
}

/* Pops want elements, which must exist. Returns their number, less only if the reply failed. */
static uint64_t
pop_elements(struct members *m, enum list_end end, uint64_t want, struct resp_writer *w)
{
	struct allocator *a = members_allocator(m);
	bool backwards = end == LIST_TAIL_END;
	uint64_t taken = 0;
	while (taken < want) {
		struct item_run run;
		struct tree_cursor at;
		tree_seek(&m->c->items, backwards ? length(m->c) - 1 : 0, &at);
		if (!tree_own(a, &m->c->items, &at)) {
			w->failed = true; /* a reply that has begun cannot become an error */
			break;
		}
		unsigned count = tree_run(&at, want - taken, backwards, &run);
		for (unsigned i = 0; i < count; i++)
			reply_item_text(m->server, run.items[i].name, run.items[i].name_blob, w);
		tree_remove_run(a, &m->c->items, &at, count, backwards);
		taken += count;
	}
	m->changed += taken;
	return taken;
}

static void
pop(struct server *server, struct call *call, enum list_end end, struct resp_writer *w)
{
	struct members m;
	int64_t count = 1;
	if (call->argc > 3) {
		reply_wrong_arity(w, call->command->name);
		return;
	}
	if (call->argc == 3 && !take_pop_count(call->argv[2], &count, w))
		return;
	if (!members_begin(server, call->argv[1], VALUE_LIST, &m, w))
		return;
	uint64_t n = length(m.c);
	uint64_t want = (uint64_t)count < n ? (uint64_t)count : n;
	if (m.c == NULL && call->argc == 3)
		resp_null_array(w);
	else if (m.c == NULL)
		resp_null(w);
	else if (call->argc == 3)
		resp_array(w, want);
	uint64_t taken = pop_elements(&m, end, want, w);
	if (taken < want)
		members_feed_pop(&m, end == LIST_HEAD_END ? SPAN("LPOP") : SPAN("RPOP"),
				 call->argv[1], taken);
	members_end(&m, w);
}

static void
cmd_lpop(struct server *server, struct call *call, struct resp_writer *w)
{
	pop(server, call, LIST_HEAD_END, w);
}

static void
cmd_rpop(struct server *server, struct call *call, struct resp_writer *w)
{
	pop(server, call, LIST_TAIL_END, w);
}

static uint64_t
pop_either(struct members *m, bool last, uint64_t want, struct resp_writer *w)
{
	return pop_elements(m, last ? LIST_TAIL_END : LIST_HEAD_END, want, w);
}

static const struct pop_some_form pops = {
	VALUE_LIST, {"left", "right"}, {SPAN("LPOP"), SPAN("RPOP")}, pop_either};

static void
cmd_lmpop(struct server *server, struct call *call, struct resp_writer *w)
{
	pop_some(server, call, false, &pops, w);
}

static void
cmd_blmpop(struct server *server, struct call *call, struct resp_writer *w)
{
	pop_some(server, call, true, &pops, w);
}

static void
cmd_lset(struct server *server, struct call *call, struct resp_writer *w)
{
	struct members m;
	struct tree_cursor at;
	int64_t index;
	uint64_t rank;
	if (!members_begin(server, call->argv[1], VALUE_LIST, &m, w))
		return;
	if (m.c == NULL) {
		resp_error(w, ERROR_NO_KEY);
		return;
	}
	if (!take_integer(call->argv[2], &index, w))
		return;
	if (!settle_index(index, length(m.c), &rank)) {
		resp_error(w, ERROR_OUT_OF_RANGE);
		return;
	}
	tree_seek(&m.c->items, rank, &at);
	m.changed = tree_set_name(members_allocator(&m), &m.c->items, &at, call->argv[3]);
	m.rank = rank;
	if (!members_end(&m, w))
		return;
	if (m.changed > 0)
		resp_simple(w, "OK");
	else
		reply_out_of_memory(w);
}

static void
cmd_linsert(struct server *server, struct call *call, struct resp_writer *w)
{
	struct members m;
	struct tree_cursor at;
	struct leaf_buffer buffer;
	bool behind = span_is(call->argv[2], "after");
	if (!behind && !span_is(call->argv[2], "before")) {
		resp_error(w, ERROR_SYNTAX);
		return;
	}
	if (!members_begin(server, call->argv[1], VALUE_LIST, &m, w))
		return;
	if (m.c == NULL) {
		resp_integer(w, 0);
		return;
	}
	tree_seek(&m.c->items, 0, &at);
	if (!tree_find_within(&at, call->argv[3], false, &(uint64_t){length(m.c)}, &buffer)) {
		resp_integer(w, -1);
		return;
	}
	bool inserted = insert_at(&m, tree_rank(&at) + behind, call->argv[4]);
	int64_t now = (int64_t)length(m.c);
	if (!members_end(&m, w))
		return;
	if (inserted)
		resp_integer(w, now);
	else
		reply_out_of_memory(w);
}

/* Removes the element that a search has found. Before it decompresses another leaf, it compresses
 * the one of the last removal, so that a long list never grows much. */
static bool
remove_found(struct members *m, struct tree_cursor *at)
{
	struct allocator *a = members_allocator(m);
	uint32_t depth = members_rules(m)->list_compress_depth;
	uint64_t rank = depth > 0 ? tree_rank(at) : 0;
	if (depth > 0 && m->changed > 0 && at->at[0].node->form == LEAF_DECOMPRESSED) {
		tree_compress(a, &m->c->items, depth, m->rank, 0);
		tree_seek(&m->c->items, rank, at);
	}
	m->rank = rank;
	bool removed = tree_remove(a, &m->c->items, at);
	m->changed += removed;
	return removed;
}

static void
cmd_lrem(struct server *server, struct call *call, struct resp_writer *w)
{
	struct members m;
	struct leaf_buffer buffer;
	int64_t count;
	if (!take_signed_count(call->argv[2], &count, w) ||
	    !members_begin(server, call->argv[1], VALUE_LIST, &m, w))
		return;
	bool backwards = count < 0, full = false;
	uint64_t want = count == 0 ? UINT64_MAX : backwards ? -(uint64_t)count : (uint64_t)count;
	uint64_t left = length(m.c);
	struct tree_cursor at;
	if (left > 0)
		tree_seek(&m.c->items, backwards ? left - 1 : 0, &at);
	for (; m.changed < want && !full &&
	       tree_find_within(&at, call->argv[3], backwards, &left, &buffer);
	     left--) {
		full = !remove_found(&m, &at);
		if (backwards && !full) /* a removal leaves the cursor at the next item */
			tree_prev(&at);
	}
	members_end(&m, w);
	if (full)
		reply_out_of_memory(w);
	else
		resp_integer(w, (int64_t)m.changed);
}

/* Keeps stay elements from rank first on. The others are freed later, in steps. Without memory it
 * returns false, and the list is unchanged. */
static bool
cut_ends(struct members *m, uint64_t first, uint64_t stay)
{
	struct allocator *a = members_allocator(m);
	struct tree *t = &m->c->items;
	uint64_t count = length(m->c);
	struct collection *before = collection_ref(a, m->c);
	if (before == NULL)
		return false;
	bool cut = tree_cut(a, t, first + stay, count - first - stay) && tree_cut(a, t, 0, first);
	if (cut) {
		m->changed += count - stay;
	} else {
		struct tree partial = *t;
		*t = before->items;
		before->items = partial;
	}
	lazyfree_add(keyspace_lazyfree(m->server->keys), a, before);
	return cut;
}

static void
cmd_ltrim(struct server *server, struct call *call, struct resp_writer *w)
{
	struct members m;
	int64_t start, end;
	uint64_t first;
	if (!take_integer(call->argv[2], &start, w) || !take_integer(call->argv[3], &end, w) ||
	    !members_begin(server, call->argv[1], VALUE_LIST, &m, w))
		return;
	uint64_t stay = settle_range(start, end, length(m.c), &first);
	bool full = false;
	if (m.c != NULL && stay == 0) {
		keyspace_count_changes(m.server->keys, (int64_t)length(m.c) - 1);
		keyspace_delete(m.server->keys, &m.key, server->unix_ms);
		resp_simple(w, "OK");
		return;
	}
	/* Removing single elements needs no memory, so LTRIM also works on a full node. */
	if (length(m.c) - stay > TRIM_SINGLY_MAX && members_detach(&m) && cut_ends(&m, first, stay))
		first = 0;
	for (uint64_t i = 0; m.c != NULL && i < first && !full; i++)
		full = !remove_at(&m, 0);
	while (m.c != NULL && !full && length(m.c) > stay)
		full = !remove_at(&m, length(m.c) - 1);
	m.touched = !full; /* as in Redis, even if nothing was removed */
	members_end(&m, w);
	if (full)
		reply_out_of_memory(w);
	else
		resp_simple(w, "OK");
}

/* ---- from one list to another ---- */

static bool
take_end(struct span word, enum list_end *end, struct resp_writer *w)
{
	bool left = span_is(word, "left");
	*end = left ? LIST_HEAD_END : LIST_TAIL_END;
	if (left || span_is(word, "right"))
		return true;
	resp_error(w, ERROR_SYNTAX);
	return false;
}

/* Opens the destination in other, unless it is the source. Returns the one that it is, or replies
 * and returns NULL. */
static struct members *
begin_destination(struct members *from, struct call *call, struct members *other,
		  struct resp_writer *w)
{
	if (!members_begin(from->server, call->argv[2], VALUE_LIST, other, w))
		return NULL;
	return span_equal(call->argv[1], call->argv[2]) ? from : other;
}

/* The element is copied, inserted and only then removed, so both keys may be the same list. */
static void
move(struct server *server, struct call *call, enum list_end from_end, enum list_end to_end,
     struct resp_writer *w)
{
	struct members from, other, *to;
	struct tree_cursor at;
	if (!members_begin(server, call->argv[1], VALUE_LIST, &from, w))
		return;
	if (from.c == NULL) {
		resp_null(w);
		return;
	}
	if ((to = begin_destination(&from, call, &other, w)) == NULL)
		return;
	uint64_t rank = from_end == LIST_HEAD_END ? 0 : length(from.c) - 1;
	tree_seek(&from.c->items, rank, &at);
	if (!tree_own(members_allocator(&from), &from.c->items, &at)) {
		reply_out_of_memory(w);
		return;
	}
	struct item item = tree_item(&at);
	uint8_t packed[ITEM_LONG_MAX];
	struct blob *blob = item.name_blob;
	if (blob != NULL)
		blob_ref(blob);
	else if (item.name.len > 0)
		item.name.at = memcpy(packed, item.name.at, item.name.len);
	uint64_t to_rank = to_end == LIST_HEAD_END ? 0 : length(to->c);
	bool moved = members_make(to, VALUE_LIST, w);
	if (moved && !insert_at(to, to_rank, item.name)) {
		moved = false;
		reply_out_of_memory(w);
	}
	if (to != &from) {
		moved = members_end(to, w) && moved;
		from.entry = keyspace_find(server->keys, &from.key, server->unix_ms);
	}
	if (moved)
		remove_at(&from, to == &from && to_end == LIST_HEAD_END ? rank + 1 : rank);
	if (members_end(&from, w) && moved) {
		keyspace_count_changes(server->keys, -1); /* Redis counts a move once */
		resp_bulk(w, item.name);
	}
	if (blob != NULL)
		blob_release(members_allocator(&from), blob);
}

static void
cmd_rpoplpush(struct server *server, struct call *call, struct resp_writer *w)
{
	move(server, call, LIST_TAIL_END, LIST_HEAD_END, w);
}

static void
cmd_lmove(struct server *server, struct call *call, struct resp_writer *w)
{
	enum list_end from, to;
	if (take_end(call->argv[3], &from, w) && take_end(call->argv[4], &to, w))
		move(server, call, from, to, w);
}

/* The elements that LMOVEM moves. All are popped before the first is pushed, which matters if both
 * keys are the same list. */
struct block {
	enum list_end from_end, to_end;
	uint64_t count;
	bool exactly;
	bool reversed;         /* the destination gets them in the opposite order */
	struct tree source;    /* a reference to the list as it was */
	struct tree_cursor at; /* in source, at the element that was read last */
	uint64_t rank;
	struct leaf_buffer *buffer;
};

static bool
take_block(const struct call *call, struct block *b, struct resp_writer *w)
{
	int64_t count;
	*b = (struct block){.count = 1};
	if (!take_end(call->argv[3], &b->from_end, w) || !take_end(call->argv[4], &b->to_end, w))
		return false;
	if (call->argc == 5)
		return true;
	if (call->argc != 8 || !span_is_one_of(call->argv[5], "count exactly") ||
	    !span_is_one_of(call->argv[7], "obo bulk")) {
		resp_error(w, ERROR_SYNTAX);
		return false;
	}
	if (!number_parse(call->argv[6].at, call->argv[6].len, &count) || count <= 0) {
		resp_error(w, "ERR count should be greater than 0");
		return false;
	}
	b->count = (uint64_t)count;
	b->exactly = span_is(call->argv[5], "exactly");
	b->reversed = span_is(call->argv[7], "obo") && b->from_end == b->to_end;
	return true;
}

/* Returns the block's element with this index, in the order of the destination. */
static struct span
block_element(struct block *b, uint64_t index)
{
	uint64_t first = b->from_end == LIST_HEAD_END ? 0 : (uint64_t)b->source.count - b->count;
	uint64_t rank = first + (b->reversed ? b->count - 1 - index : index);
	if (b->at.levels > 0 && rank == b->rank + 1)
		tree_next(&b->at);
	else if (b->at.levels > 0 && rank + 1 == b->rank)
		tree_prev(&b->at);
	else
		tree_seek(&b->source, rank, &b->at);
	ASSERT(b->at.levels > 0);
	b->rank = rank;
	return tree_open_item(&b->at, b->buffer).name;
}

static void
roll_back(struct members *m, const struct tree *before)
{
	tree_release(members_allocator(m), &m->c->items);
	m->c->items = tree_ref(before);
	m->changed = 0;
}

/* Moves the block and ends both writes. Without memory it changes nothing, replies and returns
 * false. */
static bool
move_block(struct block *b, struct members *from, struct members *to, struct resp_writer *w)
{
	struct server *server = from->server;
	struct tree before = tree_ref(&to->c->items);
	bool fits = true;
	for (uint64_t i = 0; i < b->count && fits; i++)
		fits = remove_at(from, b->from_end == LIST_HEAD_END ? 0 : length(from->c) - 1);
	for (uint64_t i = 0; i < b->count && fits; i++)
		fits = insert_at(to, b->to_end == LIST_HEAD_END ? i : length(to->c),
				 block_element(b, i));
	if (!fits) {
		roll_back(to, &before);
		reply_out_of_memory(w);
	}
	tree_release(members_allocator(to), &before);
	fits = (to == from || members_end(to, w)) && fits;
	if (!fits)
		roll_back(from, &b->source);
	from->entry = keyspace_find(server->keys, &from->key, server->unix_ms);
	members_end(from, w);
	if (fits)
		keyspace_count_changes(server->keys, -(int64_t)b->count); /* a move counts once */
	return fits;
}

/* Replicas get a pop and a push. If the pop empties the destination, its TTL is set again. */
static void
feed_block(struct block *b, const struct members *from, const struct call *call)
{
	struct server *server = from->server;
	struct span key = call->argv[2];
	bool to_head = b->to_end == LIST_HEAD_END;
	struct feed_mark mark = feed_begin(server);
	members_feed_pop(from, pops.fed[b->from_end == LIST_TAIL_END], call->argv[1], b->count);
	struct feed_words words = feed_words_begin(
		server, (struct span[]){to_head ? SPAN("LPUSH") : SPAN("RPUSH"), key}, 2);
	for (uint64_t i = 0; i < b->count; i++)
		feed_words_add(server, &words, block_element(b, to_head ? b->count - 1 - i : i));
	feed_words_end(server, &words);
	if (span_equal(call->argv[1], key) && b->count == b->source.count &&
	    entry_expire_ms(from->entry) != 0) {
		char text[NUMBER_SIZE_MAX];
		struct span at = {(uint8_t *)text,
				  number_format_unsigned(entry_expire_ms(from->entry), text)};
		feed_instead(server, (struct span[]){SPAN("PEXPIREAT"), key, at}, 3);
	}
	feed_end(server, mark);
}

static void
cmd_lmovem(struct server *server, struct call *call, struct resp_writer *w)
{
	struct members from, other, *to;
	struct block b;
	struct leaf_buffer buffer;
	if (!take_block(call, &b, w) || !members_begin(server, call->argv[1], VALUE_LIST, &from, w))
		return;
	if (from.c == NULL || (b.exactly && length(from.c) < b.count)) {
		resp_null_array(w);
		return;
	}
	if ((to = begin_destination(&from, call, &other, w)) == NULL)
		return;
	if (!members_detach(&from) || !members_detach(to) || !members_make(to, VALUE_LIST, w)) {
		if (w->errors == from.errors)
			reply_out_of_memory(w);
		members_end(&from, w);
		return;
	}
	b.count = b.count < length(from.c) ? b.count : length(from.c);
	b.buffer = &buffer;
	b.source = tree_ref(&from.c->items);
	if (move_block(&b, &from, to, w)) {
		feed_block(&b, &from, call);
		resp_array(w, b.count);
		for (uint64_t i = 0; i < b.count; i++)
			resp_bulk(w, block_element(&b, i));
	}
	tree_release(members_allocator(&from), &b.source);
}

/* ---- blocking commands ---- */

static void
pop_first(struct members *m, struct resp_writer *w)
{
	pop_elements(m, LIST_HEAD_END, 1, w);
}

static void
pop_last(struct members *m, struct resp_writer *w)
{
	pop_elements(m, LIST_TAIL_END, 1, w);
}

static void
cmd_blpop(struct server *server, struct call *call, struct resp_writer *w)
{
	pop_or_wait(server, call, &(struct pop_form){VALUE_LIST, 1, SPAN("LPOP"), pop_first}, w);
}

static void
cmd_brpop(struct server *server, struct call *call, struct resp_writer *w)
{
	pop_or_wait(server, call, &(struct pop_form){VALUE_LIST, 1, SPAN("RPOP"), pop_last}, w);
}

/* Replicas get the command name, with the same arguments except the timeout. */
static void
move_or_wait(struct server *server, struct call *call, enum list_end from, enum list_end to,
	     struct span name, struct resp_writer *w)
{
	struct blocked_client_keys keys = {.first = 1, .count = 1, .type = VALUE_LIST};
	struct span fed[5] = {name};
	struct members source;
	if (!take_timeout(call->argv[call->argc - 1], &keys.timeout_ms, w) ||
	    !members_begin(server, call->argv[1], VALUE_LIST, &source, w))
		return;
	if (source.c == NULL) {
		if (!blocked_client_wait(server, call, &keys, w))
			resp_null(w);
		return;
	}
	uint32_t errors = w->errors;
	move(server, call, from, to, w);
	memcpy(fed + 1, call->argv + 1, (call->argc - 2) * sizeof(fed[0]));
	if (w->errors == errors)
		feed_instead(server, fed, call->argc - 1);
}

static void
cmd_brpoplpush(struct server *server, struct call *call, struct resp_writer *w)
{
	move_or_wait(server, call, LIST_TAIL_END, LIST_HEAD_END, SPAN("RPOPLPUSH"), w);
}

static void
cmd_blmove(struct server *server, struct call *call, struct resp_writer *w)
{
	enum list_end from, to;
	if (take_end(call->argv[3], &from, w) && take_end(call->argv[4], &to, w))
		move_or_wait(server, call, from, to, SPAN("LMOVE"), w);
}

/* ---- the rows ---- */

/* clang-format off */
static const struct command rows[] = {
	{"blmove", cmd_blmove, 6, WRITE | DENYOOM | BLOCKING, SCOPE_SLOT,
	 TWO_KEYS(RW | ACCESS | DELETE, RW | INSERT), FEED(HANDLER), EVENTS(MOVED),
	 SYNTAX("source/key destination/key (LEFT|RIGHT) (LEFT|RIGHT) timeout/double"),
	 ABOUT("6.2.0", "list", "@write @list @slow @blocking",
	       "Moves an element from one list to another, or waits for one")},
	{"blmpop", cmd_blmpop, -5, WRITE | BLOCKING, SCOPE_SLOT, COUNTED(2, RW | ACCESS | DELETE),
	 FEED(HANDLER), EVENT(POPPED, LIST, "blmpop"),
	 SYNTAX("timeout/double numkeys/integer key... (LEFT|RIGHT) [COUNT:count/integer]"),
	 ABOUT("7.0.0", "list", "@write @list @slow @blocking",
	       "Pops elements from the first non-empty list, or waits for one")},
	{"blpop", cmd_blpop, -3, WRITE | BLOCKING, SCOPE_SLOT, KEYS_THEN_ONE(RW | ACCESS | DELETE),
	 FEED(HANDLER), EVENT(NAMED, LIST, "lpop"), SYNTAX("key... timeout/double"),
	 ABOUT("2.0.0", "list", "@write @list @slow @blocking",
	       "Pops the first element of the first non-empty list, or waits for one")},
	{"brpop", cmd_brpop, -3, WRITE | BLOCKING, SCOPE_SLOT, KEYS_THEN_ONE(RW | ACCESS | DELETE),
	 FEED(HANDLER), EVENT(NAMED, LIST, "rpop"), SYNTAX("key... timeout/double"),
	 ABOUT("2.0.0", "list", "@write @list @slow @blocking",
	       "Pops the last element of the first non-empty list, or waits for one")},
	{"brpoplpush", cmd_brpoplpush, 4, WRITE | DENYOOM | BLOCKING, SCOPE_SLOT,
	 TWO_KEYS(RW | ACCESS | DELETE, RW | INSERT), FEED(HANDLER), EVENTS(MOVED),
	 SYNTAX("source/key destination/key timeout/double"),
	 ABOUT("2.2.0", "list", "@write @list @slow @blocking",
	       "Moves an element from one list's end to another's front, or waits for one")},
	{"lindex", cmd_lindex, 3, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key index/integer"),
	 ABOUT("1.0.0", "list", "@read @list @slow", "Reads an element by its index")},
	{"linsert", cmd_linsert, 5, WRITE | DENYOOM, SCOPE_SLOT, KEY(RW | INSERT), FEED(SAME),
	 EVENT(NAMED, LIST, "linsert"), SYNTAX("key (BEFORE|AFTER) pivot element"),
	 ABOUT("2.2.0", "list", "@write @list @slow",
	       "Inserts an element before or after another")},
	{"llen", cmd_llen, 2, READONLY | FAST, SCOPE_SLOT, KEY(RO), SYNTAX("key"),
	 ABOUT("1.0.0", "list", "@read @list @fast", "Counts the elements of a list")},
	{"lmove", cmd_lmove, 5, WRITE | DENYOOM, SCOPE_SLOT,
	 TWO_KEYS(RW | ACCESS | DELETE, RW | INSERT), FEED(SAME), EVENTS(MOVED),
	 SYNTAX("source/key destination/key (LEFT|RIGHT) (LEFT|RIGHT)"),
	 ABOUT("6.2.0", "list", "@write @list @slow", "Moves an element from one list to another")},
	{"lmovem", cmd_lmovem, -5, WRITE | DENYOOM, SCOPE_SLOT,
	 TWO_KEYS(RW | ACCESS | DELETE, RW | INSERT), FEED(HANDLER), EVENTS(MOVED),
	 SYNTAX("source/key destination/key (LEFT|RIGHT) (LEFT|RIGHT) "
		"[(COUNT:count/integer|EXACTLY:exactly/integer) (OBO|BULK)]"),
	 ABOUT("8.10.0", "list", "@write @list @slow", "Moves elements from one list to another")},
	{"lmpop", cmd_lmpop, -4, WRITE, SCOPE_SLOT, COUNTED(1, RW | ACCESS | DELETE), FEED(HANDLER),
	 EVENT(POPPED, LIST, "lmpop"),
	 SYNTAX("numkeys/integer key... (LEFT|RIGHT) [COUNT:count/integer]"),
	 ABOUT("7.0.0", "list", "@write @list @slow",
	       "Pops elements from the first non-empty list")},
	{"lpop", cmd_lpop, -2, WRITE | FAST, SCOPE_SLOT, KEY(RW | ACCESS | DELETE), FEED(HANDLER),
	 EVENT(NAMED, LIST, "lpop"), SYNTAX("key [count/integer]"),
	 ABOUT("1.0.0", "list", "@write @list @fast", "Pops elements from the front of a list")},
	{"lpos", cmd_lpos, -3, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key element [RANK:rank/integer] [COUNT:num-matches/integer] "
		"[MAXLEN:len/integer]"),
	 ABOUT("6.0.6", "list", "@read @list @slow", "Finds the positions of matching elements")},
	{"lpush", cmd_lpush, -3, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | INSERT), FEED(SAME),
	 EVENT(NAMED, LIST, "lpush"), SYNTAX("key element..."),
	 ABOUT("1.0.0", "list", "@write @list @fast", "Adds elements to the front of a list")},
	{"lpushx", cmd_lpushx, -3, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | INSERT), FEED(SAME),
	 EVENT(NAMED, LIST, "lpush"), SYNTAX("key element..."),
	 ABOUT("2.2.0", "list", "@write @list @fast",
	       "Adds elements to the front of a list that exists")},
	{"lrange", cmd_lrange, 4, READONLY, SCOPE_SLOT, KEY(RO | ACCESS),
	 SYNTAX("key start/integer stop/integer"),
	 ABOUT("1.0.0", "list", "@read @list @slow", "Reads a range of elements")},
	{"lrem", cmd_lrem, 4, WRITE, SCOPE_SLOT, KEY(RW | DELETE), FEED(SAME),
	 EVENT(NAMED, LIST, "lrem"), SYNTAX("key count/integer element"),
	 ABOUT("1.0.0", "list", "@write @list @slow", "Removes matching elements")},
	{"lset", cmd_lset, 4, WRITE | DENYOOM, SCOPE_SLOT, KEY(RW | UPDATE), FEED(SAME),
	 EVENT(NAMED, LIST, "lset"), SYNTAX("key index/integer element"),
	 ABOUT("1.0.0", "list", "@write @list @slow", "Sets an element by its index")},
	{"ltrim", cmd_ltrim, 4, WRITE, SCOPE_SLOT, KEY(RW | DELETE), FEED(SAME),
	 EVENT(NAMED, LIST, "ltrim"), SYNTAX("key start/integer stop/integer"),
	 ABOUT("1.0.0", "list", "@write @list @slow", "Trims a list to a range")},
	{"rpop", cmd_rpop, -2, WRITE | FAST, SCOPE_SLOT, KEY(RW | ACCESS | DELETE), FEED(HANDLER),
	 EVENT(NAMED, LIST, "rpop"), SYNTAX("key [count/integer]"),
	 ABOUT("1.0.0", "list", "@write @list @fast", "Pops elements from the end of a list")},
	{"rpoplpush", cmd_rpoplpush, 3, WRITE | DENYOOM, SCOPE_SLOT,
	 TWO_KEYS(RW | ACCESS | DELETE, RW | INSERT), FEED(SAME), EVENTS(MOVED),
	 SYNTAX("source/key destination/key"),
	 ABOUT("1.2.0", "list", "@write @list @slow",
	       "Moves an element from one list's end to another's front")},
	{"rpush", cmd_rpush, -3, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | INSERT), FEED(SAME),
	 EVENT(NAMED, LIST, "rpush"), SYNTAX("key element..."),
	 ABOUT("1.0.0", "list", "@write @list @fast", "Adds elements to the end of a list")},
	{"rpushx", cmd_rpushx, -3, WRITE | DENYOOM | FAST, SCOPE_SLOT, KEY(RW | INSERT), FEED(SAME),
	 EVENT(NAMED, LIST, "rpush"), SYNTAX("key element..."),
	 ABOUT("2.2.0", "list", "@write @list @fast",
	       "Adds elements to the end of a list that exists")},
};
/* clang-format on */

const struct command_list list_commands = COMMAND_LIST(rows);
