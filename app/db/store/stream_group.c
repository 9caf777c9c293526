/* app/db/store/stream_group.c - keys of pending entries consist of the group's or consumer's number
 * and the ID's time in steps of about a second, so that most searches need not compare names, which
 * are whole IDs. Rejected: a tree for each group and consumer. Each would cost memory while it is
 * empty, and a reference whenever a snapshot takes the stream. */
#include "app/db/store/stream_group.h"

#include <string.h>

#include "proto/base/assert.h"
#include "proto/base/bytes.h"

#define MS_PER_STEP_BITS 10u /* about a second */
#define NO_CONSUMER      0u  /* numbers begin at 1 */
#define ID_NAME_MAX      (STREAM_ID_SIZE + 2)

static const struct shape by_name = {.key_size = 4, .has_value = 1},
			  by_number = {.key_size = 4, .has_value = 1},
			  pending_by_id = {.key_size = 8, .has_value = 1, .scattered = 1},
			  owned_by_id = {.key_size = 8, .scattered = 1};

struct group_record {
	uint32_t number;
	uint64_t ms, seq;
	int64_t read;
} __attribute__((packed));

struct consumer_record {
	uint32_t number;
	int64_t seen_ms, active_ms;
} __attribute__((packed));

struct pending_record {
	uint32_t consumer;
	int64_t delivered_ms;
	uint64_t deliveries;
} __attribute__((packed));

#define RECORD(record) ((struct span){(const uint8_t *)(record), sizeof(*(record))})

static const struct span no_text = {NULL, 0};

void
stream_groups_init(struct stream_value *s)
{
	s->groups = tree_empty(by_name);
	s->consumers = tree_empty(by_name);
	s->consumer_names = tree_empty(by_number);
	s->pending = tree_empty(pending_by_id);
	s->owned = tree_empty(owned_by_id);
	s->by_time = tree_empty(owned_by_id);
	s->next_number = 1;
}

/* ---- keys ---- */

/* Grows with the ID, so that items are ordered by ID. */
static uint64_t
id_key(uint32_t number, struct stream_id id)
{
	uint64_t step = id.ms >> MS_PER_STEP_BITS;
	return (uint64_t)number << 32 | (step < UINT32_MAX ? step : UINT32_MAX);
}

/* Writes how many bytes a number has, then these, the most significant first. Such texts are in the
 * order of their numbers. Returns the end. */
static uint8_t *
put_id_part(uint8_t *at, uint64_t number)
{
	unsigned len = number == 0 ? 0 : 8 - (unsigned)__builtin_clzll(number) / 8;
	*at++ = (uint8_t)len;
	while (len-- > 0)
		*at++ = (uint8_t)(number >> 8 * len);
	return at;
}

static const uint8_t *
take_id_part(const uint8_t *at, uint64_t *number)
{
	*number = 0;
	for (unsigned len = *at++; len > 0; len--)
		*number = *number << 8 | *at++;
	return at;
}

static struct span
id_name(struct stream_id id, uint8_t at[ID_NAME_MAX])
{
	return (struct span){at, (size_t)(put_id_part(put_id_part(at, id.ms), id.seq) - at)};
}

static bool
find_id(const struct tree *t, uint32_t number, struct stream_id id, struct tree_cursor *at)
{
	uint8_t name[ID_NAME_MAX];
	return tree_find(t, id_key(number, id), id_name(id, name), at);
}

/* Commands mostly go from one pending entry to the next. Only edits keep the new trail. */
static bool
find_next_id(const struct tree *t, tree_trail *trail, uint32_t number, struct stream_id id,
	     struct tree_cursor *at)
{
	uint8_t name[ID_NAME_MAX];
	return tree_find_by_trail(t, trail, id_key(number, id), id_name(id, name), at);
}

struct stream_id
owned_of(const struct item *item)
{
	struct stream_id id;
	take_id_part(take_id_part(item->name.at, &id.ms), &id.seq);
	return id;
}

struct stream_pending
pending_of(const struct item *item)
{
	struct pending_record record;
	memcpy(&record, item->value.at, sizeof(record));
	return (struct stream_pending){owned_of(item), record.consumer, record.delivered_ms,
				       record.deliveries};
}

struct stream_group
group_of(const struct item *item)
{
	struct group_record record;
	memcpy(&record, item->value.at, sizeof(record));
	return (struct stream_group){record.number, {record.ms, record.seq}, record.read};
}

struct stream_consumer
consumer_of(const struct item *item)
{
	struct consumer_record record;
	memcpy(&record, item->value.at, sizeof(record));
	return (struct stream_consumer){record.number, record.seen_ms, record.active_ms};
}

/* ---- ranges ---- */

/* The items from a cursor up to the first one whose key is at least end. */
static struct stream_range
range_to(const struct tree *t, const struct tree_cursor *from, uint64_t end)
{
	struct tree_cursor behind;
	struct stream_range r = {.at = *from};
	tree_find(t, end, no_text, &behind);
	uint64_t first = tree_rank(from), last = tree_rank(&behind);
	r.left = last > first ? last - first : 0;
	return r;
}

static struct stream_range
range_from_id(const struct tree *t, uint32_t number, struct stream_id from)
{
	struct tree_cursor at;
	find_id(t, number, from, &at);
	return range_to(t, &at, (uint64_t)(number + 1) << 32);
}

struct stream_range
group_consumers(const struct stream_value *s, const struct stream_group *g)
{
	struct tree_cursor at;
	tree_find(&s->consumers, g->number, no_text, &at);
	return range_to(&s->consumers, &at, (uint64_t)g->number + 1);
}

struct stream_range
group_pending_from(const struct stream_value *s, const struct stream_group *g,
		   struct stream_id from)
{
	return range_from_id(&s->pending, g->number, from);
}

struct stream_range
group_pending(const struct stream_value *s, const struct stream_group *g)
{
	return group_pending_from(s, g, (struct stream_id){0, 0});
}

struct stream_id
group_pending_last(const struct stream_value *s, const struct stream_group *g)
{
	struct tree_cursor at;
	tree_find(&s->pending, (uint64_t)(g->number + 1) << 32, no_text, &at);
	tree_prev(&at);
	struct item item = tree_item(&at);
	return owned_of(&item);
}

struct stream_range
consumer_pending_from(const struct stream_value *s, uint32_t consumer, struct stream_id from)
{
	return range_from_id(&s->owned, consumer, from);
}

struct stream_range
consumer_pending(const struct stream_value *s, uint32_t consumer)
{
	return consumer_pending_from(s, consumer, (struct stream_id){0, 0});
}

bool
stream_range_next(struct stream_range *r, struct item *item)
{
	if (r->left == 0)
		return false;
	*item = tree_item(&r->at);
	tree_next(&r->at);
	r->left--;
	return true;
}

/* ---- pending entries by time (rule "Index by time") ---- */

#define TIME_NAME_MAX (sizeof(int64_t) + ID_NAME_MAX)

static bool
is_indexed(const struct stream_value *s)
{
	return s->by_time.count + s->unindexed > 0;
}

void
pending_drop_index(struct allocator *a, struct stream_value *s)
{
	tree_release(a, &s->by_time);
	s->unindexed = 0;
}

/* Returns a group's items in pending or by_time. */
static struct stream_range
range_of_group(const struct tree *t, const struct stream_group *g)
{
	struct tree_cursor first;
	tree_find(t, (uint64_t)g->number << 32, no_text, &first);
	return range_to(t, &first, (uint64_t)(g->number + 1) << 32);
}

static struct stream_id
indexed_id(struct item item)
{
	item.name.at += sizeof(int64_t);
	return owned_of(&item);
}

static struct item
time_item(uint32_t group, const struct stream_pending *p, uint8_t name[TIME_NAME_MAX])
{
	uint64_t ms = p->delivered_ms > 0 ? (uint64_t)p->delivered_ms : 0;
	store_be64(name, ms);
	size_t len = sizeof(ms) + id_name(p->id, name + sizeof(ms)).len;
	return (struct item){.key = id_key(group, (struct stream_id){ms, 0}), .name = {name, len}};
}

/* Adds an entry to the index or removes it. Without memory the whole index is dropped. */
static bool
edit_index(struct allocator *a, struct stream_value *s, uint32_t group,
	   const struct stream_pending *p, bool adds)
{
	uint8_t name[TIME_NAME_MAX];
	struct tree_cursor at;
	struct item item = time_item(group, p, name);
	bool there = tree_find(&s->by_time, item.key, item.name, &at);
	if (!adds && !there) {
		ASSERT(s->unindexed > 0);
		s->unindexed--;
		return true;
	}
	ASSERT(there != adds);
	if (adds ? tree_insert(a, &s->by_time, &at, &item) : tree_remove(a, &s->by_time, &at))
		return true;
	pending_drop_index(a, s);
	return false;
}

/* Follows a change of a pending entry. before is NULL if it is new, and after if it has gone. */
static void
update_index(struct allocator *a, struct stream_value *s, uint32_t group,
	     const struct stream_pending *before, const struct stream_pending *after)
{
	if (!is_indexed(s) || (before != NULL && !edit_index(a, s, group, before, false)))
		return;
	if (after != NULL)
		edit_index(a, s, group, after, true);
}

bool
pending_index(struct allocator *a, struct stream_value *s)
{
	struct tree_cursor at;
	if (is_indexed(s))
		return true;
	for (tree_seek(&s->pending, 0, &at); !tree_at_end(&at); tree_next(&at)) {
		struct item item = tree_item(&at);
		struct stream_pending p = pending_of(&item);
		if (!edit_index(a, s, (uint32_t)(item.key >> 32), &p, true))
			return false;
	}
	return true;
}

/* The entries that are left at the start are claimed next, which moves them to the end. So a search
 * passes each deleted entry only a few times. */
void
pending_prune(struct allocator *a, struct stream_value *s, const struct stream_group *g)
{
	struct tree_cursor at;
	for (uint64_t left = range_of_group(&s->by_time, g).left; left > 0; left--) {
		tree_find(&s->by_time, (uint64_t)g->number << 32, no_text, &at);
		struct stream_id id = indexed_id(tree_item(&at));
		bool may_return = stream_id_compare(id, s->last) > 0; /* after XSETID */
		if (may_return || stream_has(s, id) || !tree_remove(a, &s->by_time, &at))
			return;
		s->unindexed++;
	}
}

uint64_t
pending_idle(const struct stream_value *s, const struct stream_group *g, int64_t until_ms,
	     uint64_t max, struct stream_pending *out)
{
	struct stream_range r = range_of_group(is_indexed(s) ? &s->by_time : &s->pending, g);
	struct item item;
	uint64_t count = 0;
	while (count < max && stream_range_next(&r, &item)) {
		struct stream_pending p = {.delivered_ms = 0};
		pending_find(s, g, is_indexed(s) ? indexed_id(item) : owned_of(&item), &p);
		bool is_idle = p.delivered_ms <= until_ms;
		if (!is_idle && is_indexed(s))
			break;
		if (!is_idle || !stream_has(s, p.id))
			continue;
		if (out != NULL)
			out[count] = p;
		count++;
	}
	return count;
}

/* ---- several edits that hold or fail together ---- */

/* before: a reference to the stream as it was, so that edits copy what they change. Keeps the edits
 * if done is true, else undoes them. The rest is freed in steps. */
static bool
end_edits(struct allocator *a, struct lazyfree *lazyfree, struct stream_value *s,
	  struct stream_value *before, bool done)
{
	if (!done) {
		struct stream_value edited = *s;
		*s = *before;
		*before = edited;
	}
	lazyfree_add(lazyfree, a, &before->base);
	return done;
}

/* ---- groups ---- */

/* False: all numbers have been used. */
static bool
take_number(struct stream_value *s, uint32_t *number)
{
	if (s->next_number == UINT32_MAX)
		return false;
	*number = s->next_number++;
	return true;
}

static struct group_record
group_record(const struct stream_group *g)
{
	return (struct group_record){g->number, g->last.ms, g->last.seq, g->read};
}

bool
group_find(const struct stream_value *s, struct span name, struct stream_group *g)
{
	struct tree_cursor at;
	if (!tree_find(&s->groups, 0, name, &at))
		return false;
	struct item item = tree_item(&at);
	*g = group_of(&item);
	return true;
}

enum put_result
group_create(struct allocator *a, struct stream_value *s, struct span name, struct stream_group *g)
{
	struct tree_cursor at;
	if (tree_find(&s->groups, 0, name, &at))
		return PUT_OLD;
	if (!take_number(s, &g->number))
		return PUT_FULL;
	struct group_record record = group_record(g);
	struct item item = {.name = name, .value = RECORD(&record)};
	return tree_insert(a, &s->groups, &at, &item) ? PUT_NEW : PUT_FULL;
}

bool
group_store(struct allocator *a, struct stream_value *s, struct span name,
	    const struct stream_group *g)
{
	struct tree_cursor at;
	struct group_record record = group_record(g);
	bool there = tree_find(&s->groups, 0, name, &at);
	ASSERT(there);
	return tree_set_value(a, &s->groups, &at, RECORD(&record));
}

bool
groups_limit_read(struct allocator *a, struct lazyfree *lazyfree, struct stream_value *s,
		  int64_t limit)
{
	struct stream_value *before = stream_ref(a, s);
	struct tree_cursor at;
	bool done = true;
	if (before == NULL)
		return false;
	for (tree_seek(&before->groups, 0, &at); done && !tree_at_end(&at); tree_next(&at)) {
		struct item item = tree_item(&at);
		struct stream_group g = group_of(&item);
		if (g.read <= limit)
			continue;
		g.read = limit;
		done = group_store(a, s, item.name, &g);
	}
	return end_edits(a, lazyfree, s, before, done);
}

static bool
remove_range(struct allocator *a, struct tree *t, struct stream_range r)
{
	return tree_cut(a, t, tree_rank(&r.at), r.left);
}

/* Removes a consumer's items from owned and consumer_names. */
static bool
forget_consumer(struct allocator *a, struct stream_value *s, uint32_t number)
{
	struct tree_cursor at;
	bool there = tree_find(&s->consumer_names, number, no_text, &at);
	ASSERT(there);
	return tree_remove(a, &s->consumer_names, &at) &&
	       remove_range(a, &s->owned, consumer_pending(s, number));
}

static bool
remove_group(struct allocator *a, struct stream_value *s, struct span name,
	     const struct stream_group *g)
{
	struct stream_range consumers = group_consumers(s, g);
	struct tree_cursor at;
	struct item item;
	while (stream_range_next(&consumers, &item))
		if (!forget_consumer(a, s, consumer_of(&item).number))
			return false;
	struct stream_range released = consumer_pending(s, g->number);
	s->released -= released.left;
	struct stream_range indexed = range_of_group(&s->by_time, g);
	if (is_indexed(s))
		s->unindexed -= group_pending(s, g).left - indexed.left;
	tree_find(&s->groups, 0, name, &at);
	return remove_range(a, &s->owned, released) && remove_range(a, &s->by_time, indexed) &&
	       remove_range(a, &s->consumers, group_consumers(s, g)) &&
	       remove_range(a, &s->pending, group_pending(s, g)) && tree_remove(a, &s->groups, &at);
}

bool
group_destroy(struct allocator *a, struct lazyfree *lazyfree, struct stream_value *s,
	      struct span name)
{
	struct stream_group g;
	bool there = group_find(s, name, &g);
	ASSERT(there);
	struct stream_value *before = stream_ref(a, s);
	return before != NULL && end_edits(a, lazyfree, s, before, remove_group(a, s, name, &g));
}

/* ---- consumers ---- */

bool
consumer_find(const struct stream_value *s, const struct stream_group *g, struct span name,
	      struct stream_consumer *c)
{
	struct tree_cursor at;
	if (!tree_find(&s->consumers, g->number, name, &at))
		return false;
	struct item item = tree_item(&at);
	*c = consumer_of(&item);
	return true;
}

enum put_result
consumer_create(struct allocator *a, struct stream_value *s, const struct stream_group *g,
		struct span name, struct stream_consumer *c)
{
	struct tree_cursor at, by_itself;
	if (tree_find(&s->consumers, g->number, name, &at))
		return PUT_OLD;
	if (!take_number(s, &c->number))
		return PUT_FULL;
	struct consumer_record record = {c->number, c->seen_ms, c->active_ms};
	struct item item = {.key = g->number, .name = name, .value = RECORD(&record)};
	struct item reverse = {.key = c->number, .value = name};
	tree_find(&s->consumer_names, reverse.key, no_text, &by_itself);
	if (!tree_insert(a, &s->consumer_names, &by_itself, &reverse))
		return PUT_FULL;
	if (tree_insert(a, &s->consumers, &at, &item))
		return PUT_NEW;
	/* The insertion has left no shared node on this path, so removing allocates nothing. */
	bool removed = tree_remove(a, &s->consumer_names, &by_itself);
	ASSERT(removed);
	return PUT_FULL;
}

bool
consumer_store(struct allocator *a, struct stream_value *s, const struct stream_group *g,
	       struct span name, const struct stream_consumer *c)
{
	struct tree_cursor at;
	struct consumer_record record = {c->number, c->seen_ms, c->active_ms};
	bool there = tree_find(&s->consumers, g->number, name, &at);
	ASSERT(there);
	return tree_set_value(a, &s->consumers, &at, RECORD(&record));
}

static bool
remove_consumer(struct allocator *a, struct stream_value *s, const struct stream_group *g,
		struct span name)
{
	struct stream_consumer c;
	struct tree_cursor at;
	struct item item;
	bool there = consumer_find(s, g, name, &c);
	ASSERT(there);
	struct stream_range owned = consumer_pending(s, c.number);
	while (stream_range_next(&owned, &item)) {
		there = find_id(&s->pending, g->number, owned_of(&item), &at);
		ASSERT(there);
		item = tree_item(&at);
		const struct stream_pending p = pending_of(&item);
		if (!tree_remove(a, &s->pending, &at))
			return false;
		update_index(a, s, g->number, &p, NULL);
	}
	tree_find(&s->consumers, g->number, name, &at);
	return forget_consumer(a, s, c.number) && tree_remove(a, &s->consumers, &at);
}

bool
consumer_delete(struct allocator *a, struct lazyfree *lazyfree, struct stream_value *s,
		const struct stream_group *g, struct span name)
{
	struct stream_value *before = stream_ref(a, s);
	return before != NULL && end_edits(a, lazyfree, s, before, remove_consumer(a, s, g, name));
}

struct span
consumer_name(const struct stream_value *s, uint32_t number)
{
	struct tree_cursor at;
	bool there = tree_find(&s->consumer_names, number, no_text, &at);
	return there ? tree_item(&at).value : SPAN("");
}

/* ---- pending ---- */

bool
pending_find(const struct stream_value *s, const struct stream_group *g, struct stream_id id,
	     struct stream_pending *p)
{
	struct tree_cursor at;
	if (!find_next_id(&s->pending, &(tree_trail){s->pending_trail}, g->number, id, &at))
		return false;
	struct item item = tree_item(&at);
	*p = pending_of(&item);
	return true;
}

bool
pending_find_from(const struct stream_value *s, const struct stream_group *g, struct stream_id from,
		  struct stream_pending *p)
{
	struct tree_cursor at;
	find_next_id(&s->pending, &(tree_trail){s->pending_trail}, g->number, from, &at);
	if (tree_at_end(&at))
		return false;
	struct item item = tree_item(&at);
	if (item.key >> 32 != g->number)
		return false;
	*p = pending_of(&item);
	return true;
}

static bool
insert_owned(struct allocator *a, struct stream_value *s, uint32_t consumer, struct stream_id id)
{
	struct tree_cursor at;
	uint8_t name[ID_NAME_MAX];
	struct item item = {.key = id_key(consumer, id), .name = id_name(id, name)};
	bool there = tree_find_by_trail(&s->owned, &s->owned_trail, item.key, item.name, &at);
	ASSERT(!there);
	return tree_insert(a, &s->owned, &at, &item);
}

/* Cannot fail: the caller has copied the shared nodes on the item's path (tree_own(), or an
 * insertion), so nothing is allocated. */
static void
drop_owned(struct allocator *a, struct stream_value *s, uint32_t consumer, struct stream_id id)
{
	struct tree_cursor at;
	bool dropped = find_id(&s->owned, consumer, id, &at) && tree_remove(a, &s->owned, &at);
	ASSERT(dropped);
}

/* Whatever may fail for lack of memory comes before the first change. */
bool
pending_put(struct allocator *a, struct stream_value *s, const struct stream_group *g,
	    const struct stream_pending *p)
{
	struct pending_record record = {p->consumer, p->delivered_ms, p->deliveries};
	uint8_t name[ID_NAME_MAX];
	struct tree_cursor at, old;
	struct item item = {.key = id_key(g->number, p->id),
			    .name = id_name(p->id, name),
			    .value = RECORD(&record)};
	if (!tree_find_by_trail(&s->pending, &s->pending_trail, item.key, item.name, &at)) {
		if (!insert_owned(a, s, p->consumer, p->id))
			return false;
		if (tree_insert(a, &s->pending, &at, &item)) {
			s->released += pending_is_released(g, p);
			update_index(a, s, g->number, NULL, p);
			return true;
		}
		drop_owned(a, s, p->consumer, p->id);
		return false;
	}
	struct item there = tree_item(&at);
	const struct stream_pending before = pending_of(&there);
	uint32_t owner = before.consumer;
	if (!tree_own(a, &s->pending, &at))
		return false;
	if (owner != p->consumer) {
		find_next_id(&s->owned, &s->owned_trail, owner, p->id, &old);
		struct item owned = {.key = id_key(p->consumer, p->id), .name = item.name};
		if (!tree_own(a, &s->owned, &old) || !tree_set_key(a, &s->owned, &old, &owned))
			return false;
		s->released += pending_is_released(g, p);
		s->released -= owner == g->number;
	}
	if (!tree_set_value(a, &s->pending, &at, item.value))
		return false;
	update_index(a, s, g->number, &before, p);
	return true;
}

enum put_result
pending_load(struct allocator *a, struct stream_value *s, const struct stream_group *g,
	     const struct stream_pending *p)
{
	struct pending_record record = {NO_CONSUMER, p->delivered_ms, p->deliveries};
	uint8_t name[ID_NAME_MAX];
	struct tree_cursor at;
	struct item item = {.key = id_key(g->number, p->id),
			    .name = id_name(p->id, name),
			    .value = RECORD(&record)};
	if (tree_find_by_trail(&s->pending, &s->pending_trail, item.key, item.name, &at))
		return PUT_OLD;
	return tree_insert(a, &s->pending, &at, &item) ? PUT_NEW : PUT_FULL;
}

enum put_result
pending_assign(struct allocator *a, struct stream_value *s, const struct stream_group *g,
	       struct stream_id id, uint32_t consumer)
{
	struct pending_record record;
	struct tree_cursor at;
	if (!find_next_id(&s->pending, &s->pending_trail, g->number, id, &at))
		return PUT_OLD;
	memcpy(&record, tree_item(&at).value.at, sizeof(record));
	if (record.consumer != NO_CONSUMER)
		return PUT_OLD;
	record.consumer = consumer;
	bool done = insert_owned(a, s, consumer, id) &&
		    tree_set_value(a, &s->pending, &at, RECORD(&record));
	s->released += done && consumer == g->number;
	return done ? PUT_NEW : PUT_FULL;
}

enum put_result
pending_remove(struct allocator *a, struct stream_value *s, const struct stream_group *g,
	       struct stream_id id)
{
	struct tree_cursor at, owned;
	if (!find_next_id(&s->pending, &s->pending_trail, g->number, id, &at))
		return PUT_NEW;
	struct item item = tree_item(&at);
	const struct stream_pending before = pending_of(&item);
	uint32_t owner = before.consumer;
	find_next_id(&s->owned, &s->owned_trail, owner, id, &owned);
	if (!tree_own(a, &s->owned, &owned) || !tree_remove(a, &s->pending, &at))
		return PUT_FULL;
	bool removed = tree_remove(a, &s->owned, &owned);
	ASSERT(removed);
	s->released -= owner == g->number;
	update_index(a, s, g->number, &before, NULL);
	return PUT_OLD;
}

struct stream_id
groups_last_read_by_all(const struct stream_value *s)
{
	struct stream_id lowest = STREAM_ID_MAX;
	struct tree_cursor at;
	for (tree_seek(&s->groups, 0, &at); !tree_at_end(&at); tree_next(&at)) {
		struct item item = tree_item(&at);
		struct stream_id last = group_of(&item).last;
		if (stream_id_compare(last, lowest) < 0)
			lowest = last;
	}
	return lowest;
}

bool
groups_have_pending(const struct stream_value *s, struct stream_id id)
{
	struct tree_cursor at, pending;
	for (tree_seek(&s->groups, 0, &at); !tree_at_end(&at); tree_next(&at)) {
		struct item item = tree_item(&at);
		if (find_id(&s->pending, group_of(&item).number, id, &pending))
			return true;
	}
	return false;
}

/* ---- entries read, and lag ---- */

/* Whether XDEL has removed an entry at or above that ID, as far as max_deleted tells. */
static bool
deleted_ahead(const struct stream_value *s, struct stream_id from)
{
	return s->length > 0 && !stream_id_is_zero(s->max_deleted) &&
	       stream_id_compare(from, s->max_deleted) <= 0;
}

int64_t
stream_position(const struct stream_value *s, struct stream_id id)
{
	int to_last = stream_id_compare(id, s->last), to_first = stream_id_compare(id, s->first);
	if (s->added == 0)
		return 0;
	if (s->length == 0 && to_last <= 0)
		return (int64_t)s->added;
	if (!stream_id_is_zero(id) && stream_id_compare(id, s->max_deleted) < 0)
		return READ_UNKNOWN;
	if (to_last == 0)
		return (int64_t)s->added;
	if (to_last > 0 || to_first > 0)
		return READ_UNKNOWN;
	if (!stream_id_is_zero(s->max_deleted) && stream_id_compare(s->max_deleted, s->first) >= 0)
		return READ_UNKNOWN;
	return (int64_t)(s->added - s->length) + (to_first == 0);
}

void
group_advance(const struct stream_value *s, struct stream_group *g, struct stream_id id)
{
	if (stream_id_compare(id, g->last) <= 0)
		return;
	/* Counting on is right only if no entry after the previous one was trimmed or deleted. */
	if (g->read != READ_UNKNOWN && stream_id_compare(g->last, s->first) >= 0 &&
	    !deleted_ahead(s, g->last))
		g->read += (uint64_t)g->read < s->added;
	else if (s->added > 0)
		g->read = stream_position(s, id);
	g->last = id;
}

/* Whether all entries lie above that ID, and none between them has been deleted. */
static bool
precedes_all(const struct stream_value *s, struct stream_id id)
{
	return stream_id_compare(id, s->first) < 0 &&
	       stream_id_compare(s->max_deleted, s->first) < 0;
}

bool
group_lag(const struct stream_value *s, const struct stream_group *g, int64_t *lag)
{
	int64_t read = g->read;
	if (s->added == 0)
		read = 0;
	else if (s->length == 0 || precedes_all(s, g->last))
		read = (int64_t)(s->added - s->length);
	else if (read == READ_UNKNOWN || deleted_ahead(s, g->last))
		read = stream_position(s, g->last);
	*lag = (int64_t)s->added - read;
	return read != READ_UNKNOWN;
}

/* ---- checking ---- */

void
stream_groups_check(const struct stream_value *s)
{
	struct tree_cursor at;
	uint64_t pending = 0, released = 0, consumers = 0;
	for (tree_seek(&s->groups, 0, &at); !tree_at_end(&at); tree_next(&at)) {
		struct item item = tree_item(&at);
		struct stream_group g = group_of(&item);
		struct stream_range owned, range = group_consumers(s, &g);
		consumers += range.left;
		released += consumer_pending(s, g.number).left;
		while (stream_range_next(&range, &item)) {
			struct stream_consumer c = consumer_of(&item);
			struct stream_pending p;
			ASSERT(span_equal(consumer_name(s, c.number), item.name));
			owned = consumer_pending(s, c.number);
			for (pending += owned.left; stream_range_next(&owned, &item);)
				ASSERT(pending_find(s, &g, owned_of(&item), &p) &&
				       p.consumer == c.number);
		}
	}
	ASSERT(consumers == s->consumers.count && consumers == s->consumer_names.count);
	ASSERT(released == s->released);
	ASSERT(!is_indexed(s) || s->by_time.count + s->unindexed == s->pending.count);
	ASSERT(pending + released == s->pending.count && s->pending.count == s->owned.count);
}
