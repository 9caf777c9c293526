/* app/db/store/stream.c - nodes are blobs in a tree. An edit changes a node in place, or copies it
 * first if a snapshot or another key refers to it. */
#include "app/db/store/stream.h"

#include <string.h>

#include "app/db/store/stream_group.h"
#include "app/db/store/stream_idmp.h"
#include "proto/base/assert.h"
#include "proto/base/bytes.h"

#define NODES_AT_ONCE 32u    /* more are cut off as a whole and freed in steps */
#define NODES_COUNTED 256u   /* together, so that their cache misses overlap */
#define MANY_ENTRIES  16384u /* fewer are counted node by node */
#define SEQ_SIZE      8u

/* Nodes that begin in the same millisecond are told apart by their names. Without offsets, each
 * step of that search would add up the lengths before it. */
static const struct shape nodes = {.key_size = 8, .has_value = 1, .scattered = 1};
static const struct collection_rules largest_nodes = {.stream_node_bytes = STREAM_BYTES_MAX};

/* ---- life ---- */

struct stream_value *
stream_create(struct allocator *a)
{
	struct stream_value *s = a->alloc(a, sizeof(*s));
	if (s == NULL)
		return NULL;
	memset(s, 0, sizeof(*s));
	s->base.type = VALUE_STREAM;
	s->base.encoding = ENCODING_STREAM;
	s->base.items = tree_empty(nodes);
	stream_groups_init(s);
	idmp_init(&s->idmp);
	return s;
}

struct stream_value *
stream_ref(struct allocator *a, const struct stream_value *s)
{
	return stream_of(collection_ref(a, &s->base));
}

/* ---- nodes ---- */

struct stream_id
stream_node_id(const struct item *item)
{
	return (struct stream_id){item->key, load_be64(item->name.at)};
}

static struct stream_node
node_at(struct tree_cursor *at)
{
	struct item item = tree_item(at);
	return stream_node_open(item.value, stream_node_id(&item));
}

/* Finds the node where an entry of that ID belongs: the last one whose ID is not above it, or the
 * first node. */
static void
seek_node(const struct tree *t, struct stream_id id, struct tree_cursor *at)
{
	uint8_t seq[SEQ_SIZE];
	store_be64(seq, id.seq);
	if (!tree_find(t, id.ms, (struct span){seq, sizeof(seq)}, at))
		tree_prev(at);
}

/* Makes the node at the cursor exclusive and len bytes long, which must not be shorter. Returns its
 * bytes, or NULL without memory. */
static uint8_t *
own_node(struct allocator *a, struct tree *t, struct tree_cursor *at, size_t len)
{
	if (!tree_own(a, t, at))
		return NULL;
	struct blob *old = tree_item(at).value_blob, *blob = old;
	if (old->references > 1 || old->room == BLOB_DETACHED) {
		/* The copy has the same spare room, so that a snapshot does not change its size. */
		size_t size = old->room == BLOB_DETACHED ? len : old->len + old->room;
		blob = blob_create(a, size);
		if (blob == NULL)
			return NULL;
		memcpy(blob->bytes, blob_bytes(old), old->len);
		blob->len = old->len;
		blob->room = (uint32_t)(size - old->len);
		tree_replace_value_blob(at, blob);
		blob_release(a, old);
	}
	blob = len > blob->len ? blob_grow(a, blob, len) : blob;
	if (blob == NULL)
		return NULL;
	tree_replace_value_blob(at, blob);
	return blob->bytes;
}

/* Sets the node's length after an edit that may have made it shorter. */
static void
set_node_size(struct tree_cursor *at, size_t len)
{
	struct blob *blob = tree_item(at).value_blob;
	ASSERT(len <= blob->len);
	blob->room += (uint32_t)(blob->len - len);
	blob->len = len;
}

/* Frees the spare room of the last node, because a new one follows it. Without memory for that the
 * node stays as it is. */
static void
close_node(struct allocator *a, struct tree *t, struct tree_cursor *at)
{
	struct item item = tree_item(at);
	struct blob *blob = item.value_blob;
	if (blob->room == BLOB_DETACHED || !tree_own(a, t, at))
		return;
	bool is_shared = references_are_shared(&blob->references);
	bool copies = is_shared ? blob->room > 0 : blob_detaching_saves(a, blob->len);
	struct blob *compact = copies ? blob_create_compact(a, item.value) : NULL;
	if (compact != NULL) {
		tree_replace_value_blob(at, compact);
		blob_release(a, blob);
	} else if (!is_shared && blob->room > 0) {
		tree_replace_value_blob(at, blob_fit(a, blob));
	}
}

/* Appends a node, whose ID must be above all others. It takes over the blob, also without
 * memory. */
static bool
append_node(struct allocator *a, struct stream_value *s, struct stream_id id, struct blob *blob)
{
	struct tree *t = &s->base.items;
	uint8_t seq[SEQ_SIZE];
	struct tree_cursor at;
	struct item item = {
		.key = id.ms,
		.name = {seq, sizeof(seq)},
		.value = {blob_bytes(blob), blob->len},
		.value_blob = blob,
	};
	store_be64(seq, id.seq);
	tree_seek(t, t->count, &at);
	bool inserted = tree_insert(a, t, &at, &item);
	blob_release(a, blob);
	return inserted;
}

/* Appends a node with a copy of these bytes. Nodes are saved as they are, so the copy gets the form
 * that other servers can read. */
static bool
append_copy(struct allocator *a, struct stream_value *s, struct stream_id id, struct span pack)
{
	size_t size = listpack_pad(NULL, pack);
	struct blob *blob = size == pack.len ? blob_create_compact(a, pack) : blob_create(a, size);
	if (blob != NULL && size != pack.len)
		listpack_pad(blob->bytes, pack);
	return blob != NULL && append_node(a, s, id, blob);
}

/* ---- walking ---- */

struct stream_walk
stream_walk(const struct stream_value *s, struct stream_id from, struct stream_id to,
	    bool backwards)
{
	struct stream_walk w = {.from = from, .to = to, .backwards = backwards};
	if (s->base.items.count == 0 || stream_id_compare(from, to) > 0)
		return w;
	seek_node(&s->base.items, backwards ? to : from, &w.at);
	w.open = true;
	w.node = node_at(&w.at);
	if (backwards) {
		stream_node_end(&w.node, &w.entry);
		return w;
	}
	stream_node_begin(&w.node, &w.entry);
	for (struct stream_entry e = w.entry;
	     stream_node_next(&w.node, &e) && stream_id_compare(e.id, from) < 0;)
		w.entry = e;
	return w;
}

/* Steps to the next entry, deleted or not, in the range or not. */
static bool
step(struct stream_walk *w)
{
	while (w->open) {
		if (w->backwards ? stream_node_prev(&w->node, &w->entry)
				 : stream_node_next(&w->node, &w->entry))
			return true;
		w->open = w->backwards ? tree_prev(&w->at)
				       : tree_next(&w->at) && !tree_at_end(&w->at);
		if (!w->open)
			break;
		w->node = node_at(&w->at);
		if (w->backwards)
			stream_node_end(&w->node, &w->entry);
		else
			stream_node_begin(&w->node, &w->entry);
	}
	return false;
}

bool
stream_walk_next(struct stream_walk *w)
{
	while (step(w)) {
		if (w->entry.deleted && !w->deleted)
			continue;
		bool below = stream_id_compare(w->entry.id, w->from) < 0;
		bool above = stream_id_compare(w->entry.id, w->to) > 0;
		if (w->backwards ? below : above) {
			w->open = false;
			return false;
		}
		if (!below && !above)
			return true;
	}
	return false;
}

bool
stream_first_from(const struct stream_value *s, struct stream_id from, struct stream_id *id)
{
	struct stream_walk w = stream_walk(s, from, STREAM_ID_MAX, false);
	if (!stream_walk_next(&w))
		return false;
	*id = w.entry.id;
	return true;
}

/* Counts the live entries of a node that are in the range, up to max. */
static uint64_t
count_in_node(const struct stream_node *n, struct stream_id from, struct stream_id to, uint64_t max)
{
	struct stream_entry e;
	uint64_t count = 0;
	stream_node_begin(n, &e);
	while (count < max && stream_node_next(n, &e))
		count += !e.deleted && stream_id_compare(e.id, from) >= 0 &&
			 stream_id_compare(e.id, to) <= 0;
	return count;
}

/* The nodes between the first entry in the range and the last node have a count in their head.
 * Earlier ones are walked, because a loaded node may have entries below its own ID. */
uint64_t
stream_count(const struct stream_value *s, struct stream_id from, struct stream_id to, uint64_t max)
{
	const struct tree *t = &s->base.items;
	struct tree_cursor at, last;
	uint64_t count = 0;
	if (t->count == 0 || stream_id_compare(from, to) > 0)
		return 0;
	seek_node(t, from, &at);
	seek_node(t, to, &last);
	uint64_t many = tree_rank(&last) - tree_rank(&at) + 1;
	for (uint64_t i = 0; i < many && count < max; i++, tree_next(&at)) {
		struct stream_node n = node_at(&at);
		bool is_within = count > 0 && i + 1 < many;
		count += is_within ? n.live : count_in_node(&n, from, to, max - count);
	}
	return count < max ? count : max;
}

bool
stream_has(const struct stream_value *s, struct stream_id id)
{
	struct stream_walk w = stream_walk(s, id, id, false);
	return stream_walk_next(&w);
}

bool
stream_begins_with_empty_node(const struct stream_value *s)
{
	struct tree_cursor at;
	tree_seek(&s->base.items, 0, &at);
	return !tree_at_end(&at) && stream_node_live(tree_item(&at).value) == 0;
}

static bool
is_ahead_in_node(const struct stream_value *s, const struct stream_walk *w, struct stream_id id)
{
	struct tree_cursor at;
	if (!w->open || stream_id_compare(w->entry.id, id) >= 0)
		return false;
	seek_node(&s->base.items, id, &at);
	struct item node = tree_item(&at);
	return stream_id_compare(stream_node_id(&node), w->node.id) == 0;
}

bool
stream_seek(const struct stream_value *s, struct stream_id id, struct stream_walk *w)
{
	if (is_ahead_in_node(s, w, id))
		w->from = w->to = id;
	else
		*w = stream_walk(s, id, id, false);
	return stream_walk_next(w);
}

/* ---- adding ---- */

static void
settle_first(struct stream_value *s)
{
	if (s->length == 0 || !stream_first_from(s, (struct stream_id){0, 0}, &s->first))
		s->first = (struct stream_id){0, 0};
}

/* The rules of redis-server (rule "Nodes as in Redis"). */
static bool
is_full(const struct collection_rules *rules, const struct stream_node *n,
	const struct stream_fields *fields)
{
	uint64_t bytes_max = rules->stream_node_bytes, bytes = n->pack.len;
	if (bytes_max == 0 || bytes_max > STREAM_BYTES_MAX)
		bytes_max = STREAM_BYTES_MAX;
	for (uint64_t i = 0; i < 2 * fields->count; i++)
		bytes += fields->words[i].len;
	return bytes >= bytes_max || (rules->stream_node_entries != 0 &&
				      n->live + n->deleted >= rules->stream_node_entries);
}

static bool
add_in_new_node(struct allocator *a, struct stream_value *s, struct stream_id id,
		const struct stream_fields *fields)
{
	struct blob *blob = stream_node_create(a, fields);
	return blob != NULL && append_node(a, s, id, blob);
}

/* n is the node at the cursor. It may even become shorter: one that was read from a file can have
 * its counts in a longer form than they need. */
static bool
add_to_node(struct allocator *a, struct tree *t, struct tree_cursor *at,
	    const struct stream_node *n, struct stream_id id, const struct stream_fields *fields)
{
	size_t size = stream_node_size_with(n, id, fields);
	uint8_t *pack = own_node(a, t, at, size > n->pack.len ? size : n->pack.len);
	if (pack == NULL)
		return false;
	stream_node_append(pack, n, id, fields);
	set_node_size(at, size);
	return true;
}

/* Opens the last node, if one is left. After XSETID has lowered the last ID, nodes of deleted
 * entries may have IDs that are not below id. Redis adds to such a node and later puts newer ones
 * in front of it, so that XRANGE is out of order. Here they are removed. False: no memory. */
static bool
open_last_node(struct allocator *a, struct tree *t, struct stream_id id, struct tree_cursor *at,
	       struct stream_node *n)
{
	while (t->count > 0) {
		tree_seek(t, t->count - 1, at);
		*n = node_at(at);
		if (n->live > 0 || stream_id_compare(n->id, id) < 0)
			break;
		if (!tree_remove(a, t, at))
			return false;
	}
	return true;
}

bool
stream_add(struct allocator *a, const struct collection_rules *rules, struct stream_value *s,
	   struct stream_id id, const struct stream_fields *fields)
{
	struct tree *t = &s->base.items;
	struct tree_cursor at;
	struct stream_node n = {.live = 0};
	bool added = false, fits = false;
	ASSERT(stream_id_compare(id, s->last) > 0);
	if (!open_last_node(a, t, id, &at, &n))
		return false;
	if (t->count > 0) {
		/* A node from a file of Redis may have live entries below its own ID. No node can
		 * follow it before the IDs have passed that. */
		bool stays_last = stream_id_compare(id, n.id) <= 0;
		fits = !is_full(stays_last ? &largest_nodes : rules, &n, fields);
		if (!fits && stays_last)
			return false;
		if (fits)
			added = add_to_node(a, t, &at, &n, id, fields);
		else
			close_node(a, t, &at);
	}
	if (!fits)
		added = add_in_new_node(a, s, id, fields);
	if (!added)
		return false;
	s->added += s->added < INT64_MAX; /* commands and files cannot hold more */
	s->last = id;
	if (s->length++ == 0)
		s->first = id;
	return true;
}

enum put_result
stream_add_node(struct allocator *a, struct stream_value *s, struct stream_id id, struct span pack)
{
	struct tree *t = &s->base.items;
	struct stream_id last = s->last;
	struct tree_cursor at;
	if (t->count > 0) {
		tree_seek(t, t->count - 1, &at);
		struct item before = tree_item(&at);
		if (stream_id_compare(id, stream_node_id(&before)) <= 0 ||
		    stream_id_compare(id, last) <= 0)
			return PUT_OLD;
	}
	if (!stream_node_check(pack, id, &last))
		return PUT_OLD;
	if (t->count > 0 && stream_node_live(pack) == 0)
		return PUT_NEW;
	if (!append_copy(a, s, id, pack))
		return PUT_FULL;
	uint64_t before = s->length;
	s->length += stream_node_open(pack, id).live;
	s->last = last;
	if (before == 0)
		settle_first(s);
	return PUT_NEW;
}

/* ---- removing ---- */

/* Moves entries from a node's live count to its deleted count and returns the node's bytes, in
 * which the caller marks them. NULL: no memory. */
static uint8_t *
count_deleted(struct allocator *a, struct tree *t, struct tree_cursor *at, uint64_t more)
{
	struct stream_node n = node_at(at);
	size_t size = stream_node_size_counting(&n, n.live - more, n.deleted + more);
	uint8_t *pack = own_node(a, t, at, size > n.pack.len ? size : n.pack.len);
	if (pack == NULL)
		return NULL;
	stream_node_count(pack, &n, n.live - more, n.deleted + more);
	set_node_size(at, size);
	return pack;
}

enum put_result
stream_delete(struct allocator *a, struct stream_value *s, struct stream_id id)
{
	struct tree *t = &s->base.items;
	struct stream_walk w = stream_walk(s, id, id, false);
	if (!stream_walk_next(&w))
		return PUT_NEW;
	if (w.node.live == 1) {
		if (!tree_remove(a, t, &w.at))
			return PUT_FULL;
	} else {
		size_t size = w.node.pack.len;
		uint8_t *pack = count_deleted(a, t, &w.at, 1);
		if (pack == NULL)
			return PUT_FULL;
		/* The counts may have become longer, which moves the entry. */
		w.entry.at += tree_item(&w.at).value.len - size;
		stream_node_mark(pack, &w.entry);
	}
	s->length--;
	if (stream_id_compare(id, s->max_deleted) > 0)
		s->max_deleted = id;
	if (stream_id_compare(id, s->first) == 0 || s->length == 0)
		settle_first(s);
	return PUT_OLD;
}

/* ---- trimming: first whole nodes, then entries of the next one ---- */

struct whole_nodes {
	uint64_t nodes, entries; /* live ones */
};

static uint64_t
live_at(struct tree_cursor *at)
{
	return stream_node_live(tree_item(at).value);
}

/* The live entries of the nodes from rank first up to end. */
static uint64_t
live_in(const struct tree *t, uint64_t first, uint64_t end)
{
	const struct blob *blobs[NODES_COUNTED];
	struct tree_cursor at;
	uint64_t live = 0;
	while (first < end) {
		tree_seek(t, first, &at);
		unsigned max =
			end - first < NODES_COUNTED ? (unsigned)(end - first) : NODES_COUNTED;
		unsigned count = tree_value_blobs(&at, max, blobs);
		for (unsigned i = 0; i < count; i++)
			live += stream_node_live(
				(struct span){blob_bytes(blobs[i]), blobs[i]->len});
		first += count;
	}
	return live;
}

/* Some of the oldest or newest nodes, with fewer than so many entries together. The caller goes on
 * from there node by node. */
static struct whole_nodes
pass_many(const struct tree *t, uint64_t entries, bool newest)
{
	struct whole_nodes w = {0, 0};
	while (entries - w.entries > MANY_ENTRIES && t->count - w.nodes > NODES_COUNTED) {
		uint64_t first = newest ? t->count - w.nodes - NODES_COUNTED : w.nodes;
		uint64_t live = live_in(t, first, first + NODES_COUNTED);
		if (live >= entries - w.entries)
			break;
		w.nodes += NODES_COUNTED;
		w.entries += live;
	}
	return w;
}

static bool
ends_below(struct tree_cursor *at, struct stream_id id)
{
	struct stream_node n = node_at(at);
	struct stream_entry last;
	stream_node_end(&n, &last);
	return stream_node_prev(&n, &last) && stream_id_compare(last.id, id) < 0;
}

/* The oldest nodes that trimming removes as a whole (rule "Nodes as in Redis"), looking at each of
 * them. */
static struct whole_nodes
whole_from_front(const struct stream_value *s, const struct stream_trim *trim)
{
	struct whole_nodes w = {0, 0};
	struct tree_cursor at;
	if (!trim->by_id && trim->limit == 0)
		w = pass_many(&s->base.items, s->length - trim->length, false);
	for (tree_seek(&s->base.items, w.nodes, &at); !tree_at_end(&at); tree_next(&at)) {
		uint64_t live = live_at(&at), left = s->length - w.entries;
		bool goes = trim->by_id ? ends_below(&at, trim->id)
					: left > trim->length && left - live >= trim->length;
		if (!goes || (trim->limit != 0 && w.entries + live > trim->limit))
			break;
		w.nodes++;
		w.entries += live;
	}
	return w;
}

/* The same for MAXLEN, looking at the nodes that stay. */
static struct whole_nodes
whole_from_back(const struct stream_value *s, uint64_t length)
{
	struct tree_cursor at;
	struct whole_nodes newest = pass_many(&s->base.items, length, true);
	uint64_t stays = newest.entries, first = s->base.items.count - newest.nodes;
	tree_seek(&s->base.items, first, &at);
	while (stays < length && tree_prev(&at)) {
		stays += live_at(&at);
		first--;
	}
	return (struct whole_nodes){first, s->length - stays};
}

/* The same for MINID: nodes before the one where the ID belongs, which may itself end below it. */
static struct whole_nodes
whole_below(const struct stream_value *s, struct stream_id id)
{
	const struct tree *t = &s->base.items;
	struct tree_cursor at;
	if (t->count == 0)
		return (struct whole_nodes){0, 0};
	seek_node(t, id, &at);
	uint64_t nodes_below = tree_rank(&at) + ends_below(&at, id);
	bool is_most = nodes_below > t->count / 2;
	return (struct whole_nodes){nodes_below,
				    is_most ? s->length - live_in(t, nodes_below, t->count)
					    : live_in(t, 0, nodes_below)};
}

static struct whole_nodes
find_whole(const struct stream_value *s, const struct stream_trim *trim)
{
	if (trim->limit == 0 && trim->by_id)
		return whole_below(s, trim->id);
	if (trim->limit == 0 && trim->length <= s->length / 2)
		return whole_from_back(s, trim->length);
	return whole_from_front(s, trim);
}

/* False: no memory. */
static bool
drop_oldest(struct allocator *a, struct lazyfree *lazyfree, struct stream_value *s,
	    struct whole_nodes w)
{
	struct tree *t = &s->base.items;
	struct tree_cursor at;
	if (w.nodes > NODES_AT_ONCE) {
		struct collection *before = collection_ref(a, &s->base);
		bool cut = before != NULL && tree_cut(a, t, 0, w.nodes);
		if (before != NULL)
			lazyfree_add(lazyfree, a, before);
		s->length -= cut ? w.entries : 0;
		return cut;
	}
	for (; w.nodes > 0; w.nodes--) {
		tree_seek(t, 0, &at);
		uint64_t live = live_at(&at);
		if (!tree_remove(a, t, &at))
			return false;
		s->length -= live;
	}
	return true;
}

/* Returns how many live entries are to be removed from e on, which is live. Marks them as deleted
 * if pack is not NULL. e is then the first one that it has not passed, or the last of the node. */
static uint64_t
mark_oldest(const struct stream_node *n, struct stream_entry *e, const struct stream_trim *trim,
	    uint64_t too_many, uint8_t *pack)
{
	uint64_t marked = 0;
	do {
		if (trim->by_id ? stream_id_compare(e->id, trim->id) >= 0 : marked == too_many)
			break;
		marked += !e->deleted;
		if (pack != NULL)
			stream_node_mark(pack, e);
	} while (stream_node_next(n, e));
	return marked;
}

/* Trims single entries of the first node, and passes those that were deleted before only once.
 * Returns whether it has set s->first. *full: no memory. */
static bool
trim_within(struct allocator *a, struct stream_value *s, const struct stream_trim *trim,
	    struct tree_cursor *at, bool *full)
{
	struct stream_node n = node_at(at);
	struct stream_entry e;
	uint64_t too_many = trim->by_id ? 0 : s->length - trim->length;
	stream_node_begin(&n, &e);
	do {
		if (!stream_node_next(&n, &e) ||
		    (trim->by_id && stream_id_compare(e.id, trim->id) >= 0))
			return false;
	} while (e.deleted);
	size_t before_end = n.pack.len - e.at; /* longer counts move the entries */
	uint64_t gone = mark_oldest(&n, &e, trim, too_many, NULL);
	uint8_t *pack = count_deleted(a, &s->base.items, at, gone);
	*full = pack == NULL;
	if (*full)
		return false;
	n = node_at(at);
	stream_node_entry_at(&n, n.pack.len - before_end, &e);
	mark_oldest(&n, &e, trim, too_many, pack);
	s->length -= gone;
	if (n.live == 0 || e.deleted)
		return false;
	s->first = e.id;
	return true;
}

uint64_t
stream_trim(struct allocator *a, struct lazyfree *lazyfree, struct stream_value *s,
	    const struct stream_trim *trim, bool *full)
{
	struct tree *t = &s->base.items;
	struct tree_cursor at;
	uint64_t before = s->length;
	bool knows_first = false;
	*full = false;
	if (!trim->by_id && s->length <= trim->length)
		return 0;
	*full = !drop_oldest(a, lazyfree, s, find_whole(s, trim));
	bool goes_on = !*full && !trim->approximate && t->count > 0;
	if (goes_on && (trim->by_id || s->length > trim->length)) {
		tree_seek(t, 0, &at);
		if (trim->limit == 0 || before - s->length + live_at(&at) <= trim->limit)
			knows_first = trim_within(a, s, trim, &at, full);
	}
	if (s->length < before && !knows_first)
		settle_first(s);
	return before - s->length;
}

/* ---- checking ---- */

void
stream_check(const struct stream_value *s)
{
	struct tree_cursor at;
	uint64_t live = 0;
	struct stream_id last = {0, 0}, node = {0, 0}, first = {0, 0};
	for (tree_seek(&s->base.items, 0, &at); !tree_at_end(&at); tree_next(&at)) {
		struct item item = tree_item(&at);
		struct stream_id id = stream_node_id(&item);
		ASSERT(item.value_blob != NULL && stream_id_compare(id, node) > 0);
		ASSERT(stream_node_check(item.value, id, &last));
		ASSERT(tree_rank(&at) == 0 || stream_node_live(item.value) > 0);
		node = id;
		live += stream_node_open(item.value, id).live;
	}
	ASSERT(live == s->length && stream_id_compare(last, s->last) <= 0);
	ASSERT(!stream_first_from(s, first, &first) || stream_id_compare(first, s->first) == 0);
	stream_groups_check(s);
	idmp_check(&s->idmp);
}
