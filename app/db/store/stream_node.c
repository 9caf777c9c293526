/* app/db/store/stream_node.c - the functions that write entries also measure them: without a buffer
 * they only add up sizes. */
#include "app/db/store/stream_node.h"

#include <string.h>

#include "proto/base/assert.h"

enum node_flag { FLAG_DELETED = 1, FLAG_SAME_NAMES = 2, FLAGS_ALL = 3 };

/* ---- reading ---- */

static int64_t
take_number(struct span pack, size_t *at)
{
	struct packed_entry e;
	bool there = listpack_next(pack, at, &e);
	ASSERT(there && e.is_integer);
	return e.integer;
}

static void
skip(struct span pack, size_t *at, uint64_t elements)
{
	struct packed_entry e;
	while (elements-- > 0) {
		bool there = listpack_next(pack, at, &e);
		ASSERT(there);
	}
}

struct stream_node
stream_node_open(struct span pack, struct stream_id id)
{
	struct stream_node n = {.id = id, .pack = pack};
	size_t at = 0;
	n.live = (uint64_t)take_number(pack, &at);
	n.deleted = (uint64_t)take_number(pack, &at);
	n.counts_end = at;
	n.names = (uint64_t)take_number(pack, &at);
	n.names_at = at;
	skip(pack, &at, n.names);
	n.head_end = at;
	return n;
}

uint64_t
stream_node_live(struct span pack)
{
	size_t at = LISTPACK_HEAD_SIZE;
	if (pack.at[at] <= INT8_MAX) /* such a byte is the number itself */
		return pack.at[at];
	return (uint64_t)take_number(pack, &at);
}

void
stream_node_begin(const struct stream_node *n, struct stream_entry *e)
{
	*e = (struct stream_entry){.value_at = n->head_end};
}

void
stream_node_end(const struct stream_node *n, struct stream_entry *e)
{
	*e = (struct stream_entry){.at = n->pack.len - 1};
}

void
stream_node_entry_at(const struct stream_node *n, size_t at, struct stream_entry *e)
{
	*e = (struct stream_entry){.at = at};
	int64_t flags = take_number(n->pack, &at);
	e->deleted = (flags & FLAG_DELETED) != 0;
	e->own_names = (flags & FLAG_SAME_NAMES) == 0;
	e->id.ms = n->id.ms + (uint64_t)take_number(n->pack, &at);
	e->id.seq = n->id.seq + (uint64_t)take_number(n->pack, &at);
	e->fields = e->own_names ? (uint64_t)take_number(n->pack, &at) : n->names;
	e->name_at = e->own_names ? at : n->names_at;
	e->value_at = at;
}

bool
stream_node_next(const struct stream_node *n, struct stream_entry *e)
{
	size_t at = e->value_at;
	skip(n->pack, &at, (e->own_names ? 2 * e->fields : e->fields) + 1);
	if (at == n->pack.len - 1)
		return false;
	stream_node_entry_at(n, at, e);
	return true;
}

bool
stream_node_prev(const struct stream_node *n, struct stream_entry *e)
{
	struct packed_entry element;
	size_t at = e->at;
	bool there = listpack_prev(n->pack, &at, &element);
	ASSERT(there && element.is_integer);
	if (element.integer == 0) /* that ends the head */
		return false;
	for (int64_t i = element.integer; i > 0; i--) {
		there = listpack_prev(n->pack, &at, &element);
		ASSERT(there);
	}
	stream_node_entry_at(n, at, e);
	return true;
}

void
stream_entry_field(const struct stream_node *n, struct stream_entry *e, struct packed_entry *name,
		   struct packed_entry *value)
{
	ASSERT(e->fields > 0);
	size_t *name_at = e->own_names ? &e->value_at : &e->name_at;
	bool there = listpack_next(n->pack, name_at, name) &&
		     listpack_next(n->pack, &e->value_at, value);
	ASSERT(there);
	e->fields--;
}

/* ---- checking ---- */

/* Reads a non-negative number. False: the next element is something else. */
static bool
check_count(struct span pack, size_t *at, uint64_t *count)
{
	struct packed_entry e;
	if (!listpack_next(pack, at, &e) || !e.is_integer || e.integer < 0)
		return false;
	*count = (uint64_t)e.integer;
	return true;
}

static bool
check_texts(struct span pack, size_t *at, uint64_t count)
{
	struct packed_entry e;
	while (count > 0 && listpack_next(pack, at, &e))
		count--;
	return count == 0;
}

static bool
check_difference(struct span pack, size_t *at, uint64_t from, uint64_t *out)
{
	struct packed_entry e;
	if (!listpack_next(pack, at, &e) || !e.is_integer)
		return false;
	*out = from + (uint64_t)e.integer;
	return true;
}

/* Checks one entry, from its flags to the count of its elements. The flags must take one byte,
 * because deleting changes them in place. */
static bool
check_entry(const struct stream_node *n, size_t *at, struct stream_id *id, bool *deleted)
{
	uint64_t flags, fields = n->names, elements;
	bool whole = n->pack.at[*at] <= FLAGS_ALL && check_count(n->pack, at, &flags) &&
		     check_difference(n->pack, at, n->id.ms, &id->ms) &&
		     check_difference(n->pack, at, n->id.seq, &id->seq);
	if (!whole)
		return false;
	bool same = (flags & FLAG_SAME_NAMES) != 0;
	*deleted = (flags & FLAG_DELETED) != 0;
	if (!same && !check_count(n->pack, at, &fields))
		return false;
	if (fields > n->pack.len) /* 2 * fields would overflow */
		return false;
	return check_texts(n->pack, at, same ? fields : 2 * fields) &&
	       check_count(n->pack, at, &elements) &&
	       elements == (same ? 3 + fields : 4 + 2 * fields);
}

bool
stream_node_check(struct span pack, struct stream_id id, struct stream_id *last)
{
	struct stream_node n = {.id = id, .pack = pack};
	uint64_t zero, seen = 0, marked = 0;
	uint32_t elements;
	size_t at = 0;
	if (listpack_check(pack, &elements) != PACKED_OK || !check_count(pack, &at, &n.live) ||
	    !check_count(pack, &at, &n.deleted) || !check_count(pack, &at, &n.names) ||
	    !check_texts(pack, &at, n.names) || !check_count(pack, &at, &zero) || zero != 0)
		return false;
	for (; at < pack.len - 1; seen++) {
		struct stream_id here;
		bool deleted;
		if (!check_entry(&n, &at, &here, &deleted))
			return false;
		if (deleted)
			marked++;
		else if (stream_id_compare(here, *last) > 0)
			*last = here;
		else
			return false;
	}
	return seen > 0 && marked == n.deleted && seen - marked == n.live;
}

/* ---- writing ---- */

struct output {
	uint8_t *at; /* NULL: sizes are only added up */
	size_t size;
	uint64_t elements;
};

static void
put_number(struct output *o, uint64_t number)
{
	o->size += listpack_put_integer(o->at == NULL ? NULL : o->at + o->size, (int64_t)number);
	o->elements++;
}

static void
put_text(struct output *o, struct span text)
{
	o->size += listpack_put(o->at == NULL ? NULL : o->at + o->size, text);
	o->elements++;
}

static void
put_head(struct output *o, const struct stream_fields *fields)
{
	put_number(o, 1);
	put_number(o, 0);
	put_number(o, fields->count);
	for (uint64_t i = 0; i < fields->count; i++)
		put_text(o, fields->words[2 * i]);
	put_number(o, 0);
}

/* id is the difference to the node's ID. */
static void
put_entry(struct output *o, struct stream_id id, const struct stream_fields *fields, bool same)
{
	put_number(o, same ? FLAG_SAME_NAMES : 0);
	put_number(o, id.ms);
	put_number(o, id.seq);
	if (!same)
		put_number(o, fields->count);
	for (uint64_t i = 0; i < 2 * fields->count; i++)
		if (!same || i % 2 == 1)
			put_text(o, fields->words[i]);
	put_number(o, same ? 3 + fields->count : 4 + 2 * fields->count);
}

static void
put_first(struct output *o, const struct stream_fields *fields)
{
	put_head(o, fields);
	put_entry(o, (struct stream_id){0, 0}, fields, true);
}

struct blob *
stream_node_create(struct allocator *a, const struct stream_fields *fields)
{
	struct output o = {0};
	put_first(&o, fields);
	struct blob *blob = blob_create(a, LISTPACK_HEAD_SIZE + o.size + 1);
	if (blob == NULL)
		return NULL;
	o = (struct output){.at = blob->bytes + LISTPACK_HEAD_SIZE};
	put_first(&o, fields);
	listpack_seal(blob->bytes, blob->len, o.elements);
	return blob;
}

static bool
has_names(const struct stream_node *n, const struct stream_fields *fields)
{
	size_t at = n->names_at;
	char text[NUMBER_SIZE_MAX];
	if (fields->count != n->names)
		return false;
	for (uint64_t i = 0; i < fields->count; i++) {
		struct packed_entry name;
		listpack_next(n->pack, &at, &name);
		if (!span_equal(packed_text(&name, text), fields->words[2 * i]))
			return false;
	}
	return true;
}

static size_t
counts_size(uint64_t live, uint64_t deleted)
{
	return listpack_put_integer(NULL, (int64_t)live) +
	       listpack_put_integer(NULL, (int64_t)deleted);
}

size_t
stream_node_size_counting(const struct stream_node *n, uint64_t live, uint64_t deleted)
{
	return n->pack.len - (n->counts_end - LISTPACK_HEAD_SIZE) + counts_size(live, deleted);
}

static struct stream_id
difference(struct stream_id id, struct stream_id to)
{
	return (struct stream_id){id.ms - to.ms, id.seq - to.seq};
}

size_t
stream_node_size_with(const struct stream_node *n, struct stream_id id,
		      const struct stream_fields *fields)
{
	struct output o = {0};
	put_entry(&o, difference(id, n->id), fields, has_names(n, fields));
	return stream_node_size_counting(n, n->live + 1, n->deleted) + o.size;
}

void
stream_node_count(uint8_t *pack, const struct stream_node *n, uint64_t live, uint64_t deleted)
{
	size_t size = stream_node_size_counting(n, live, deleted);
	uint8_t *at = pack + LISTPACK_HEAD_SIZE;
	memmove(at + counts_size(live, deleted), pack + n->counts_end, n->pack.len - n->counts_end);
	at += listpack_put_integer(at, (int64_t)live);
	listpack_put_integer(at, (int64_t)deleted);
	listpack_seal(pack, size, listpack_announced((struct span){pack, size}));
}

/* Names are compared first, because n->pack may be pack, whose bytes then move. */
void
stream_node_append(uint8_t *pack, const struct stream_node *n, struct stream_id id,
		   const struct stream_fields *fields)
{
	struct stream_node here = *n;
	here.pack.at = pack;
	bool same = has_names(&here, fields);
	size_t size = stream_node_size_counting(n, n->live + 1, n->deleted);
	stream_node_count(pack, n, n->live + 1, n->deleted);
	uint64_t elements = listpack_announced((struct span){pack, size});
	struct output o = {.at = pack + size - 1};
	put_entry(&o, difference(id, n->id), fields, same);
	/* Once the number of elements does not fit into the header, it stays unknown. */
	listpack_seal(pack, size + o.size, elements + o.elements);
}

void
stream_node_mark(uint8_t *pack, const struct stream_entry *e)
{
	pack[e->at] |= FLAG_DELETED;
}
