/* app/db/store/stream_idmp.c - the records of a producer are neighbours in ids and in order, so all
 * producers share these trees, as consumer groups share theirs. */
#include "app/db/store/stream_idmp.h"

#include <string.h>

#include "proto/base/assert.h"

/* Each added record pays for checking so many producers, and for so many removals from each. */
#define SWEEP_PRODUCERS 2u
#define SWEEP_RECORDS   8u
#define MS_PER_S        1000u

static const struct shape by_name = {.key_size = 4, .has_value = 1},
			  by_producer = {.key_size = 8, .has_value = 1};
static const struct span no_text = {NULL, 0};

struct stored_id {
	struct stream_id id;
	uint8_t serial[sizeof(uint64_t)]; /* big-endian: the record's name in order */
};

void
idmp_init(struct stream_idmp *d)
{
	*d = (struct stream_idmp){.producers = tree_empty(by_name),
				  .ids = tree_empty(by_producer),
				  .order = tree_empty(by_producer),
				  .duration_s = IDMP_DURATION_DEFAULT,
				  .max_ids = IDMP_MAXSIZE_DEFAULT};
}

void
idmp_inherit(struct stream_idmp *d, const struct collection_rules *rules)
{
	d->duration_s = rules->idmp_duration_s;
	d->max_ids = rules->idmp_max_ids;
}

static bool
are_defaults(uint32_t duration_s, uint32_t max_ids)
{
	return duration_s == IDMP_DURATION_DEFAULT && max_ids == IDMP_MAXSIZE_DEFAULT;
}

void
idmp_configure(struct stream_idmp *d, const struct collection_rules *rules, uint32_t duration_s,
	       uint32_t max_ids)
{
	d->duration_s = duration_s;
	d->max_ids = max_ids;
	d->has_own_settings = !are_defaults(duration_s, max_ids) ||
			      !are_defaults(rules->idmp_duration_s, rules->idmp_max_ids);
}

/* ---- reading ---- */

uint64_t
idmp_producer_of(const struct item *item)
{
	return load_be64(item->value.at);
}

static struct stored_id
stored_at(struct tree_cursor *at)
{
	struct stored_id stored;
	memcpy(&stored, tree_item(at).value.at, sizeof(stored));
	return stored;
}

static bool
has_expired(const struct stream_idmp *d, struct stream_id id, uint64_t now_ms)
{
	return id.ms <= now_ms && now_ms - id.ms >= (uint64_t)d->duration_s * MS_PER_S;
}

bool
idmp_find(const struct stream_idmp *d, struct span producer, struct span iid, uint64_t now_ms,
	  struct stream_id *id)
{
	struct tree_cursor at;
	if (!tree_find(&d->producers, 0, producer, &at))
		return false;
	struct item item = tree_item(&at);
	if (!tree_find(&d->ids, idmp_producer_of(&item), iid, &at))
		return false;
	*id = stored_at(&at).id;
	return !has_expired(d, *id, now_ms);
}

struct stream_range
idmp_records(const struct stream_idmp *d, uint64_t producer)
{
	struct stream_range r;
	struct tree_cursor end;
	tree_find(&d->order, producer, no_text, &r.at);
	tree_find(&d->order, producer + 1, no_text, &end);
	r.left = tree_rank(&end) - tree_rank(&r.at);
	return r;
}

struct idmp_record
idmp_record_of(const struct stream_idmp *d, const struct item *item)
{
	struct tree_cursor at;
	bool there = tree_find(&d->ids, item->key, item->value, &at);
	ASSERT(there);
	return (struct idmp_record){item->value, stored_at(&at).id};
}

void
idmp_count(const struct stream_idmp *d, uint64_t now_ms, uint64_t *producers, uint64_t *records)
{
	struct tree_cursor at;
	uint64_t counted = 0; /* the last producer; numbers begin at 1 */
	*producers = *records = 0;
	for (tree_seek(&d->ids, 0, &at); !tree_at_end(&at); tree_next(&at)) {
		uint64_t producer = tree_item(&at).key;
		if (has_expired(d, stored_at(&at).id, now_ms))
			continue;
		*records += 1;
		*producers += producer != counted;
		counted = producer;
	}
}

/* ---- writing ---- */

enum put_result
idmp_open_producer(struct allocator *a, struct stream_idmp *d, struct span name, uint64_t *number)
{
	struct tree_cursor at;
	uint8_t value[sizeof(*number)];
	struct item item = {.name = name, .value = {value, sizeof(value)}};
	if (tree_find(&d->producers, 0, name, &at)) {
		item = tree_item(&at);
		*number = idmp_producer_of(&item);
		return PUT_OLD;
	}
	*number = ++d->serial;
	store_be64(value, *number);
	return tree_insert(a, &d->producers, &at, &item) ? PUT_NEW : PUT_FULL;
}

bool
idmp_remove(struct allocator *a, struct stream_idmp *d, uint64_t producer, struct span iid)
{
	struct tree_cursor by_id, in_order;
	if (!tree_find(&d->ids, producer, iid, &by_id))
		return true;
	struct stored_id stored = stored_at(&by_id);
	bool there = tree_find(&d->order, producer,
			       (struct span){stored.serial, sizeof(stored.serial)}, &in_order);
	ASSERT(there);
	/* After tree_own() the second removal cannot fail. */
	return tree_own(a, &d->order, &in_order) && tree_remove(a, &d->ids, &by_id) &&
	       tree_remove(a, &d->order, &in_order);
}

enum put_result
idmp_put(struct allocator *a, struct stream_idmp *d, uint64_t producer, struct span iid,
	 struct stream_id id)
{
	struct stored_id stored = {.id = id};
	struct tree_cursor by_id, in_order;
	struct item record = {
		.key = producer, .name = iid, .value = {(const uint8_t *)&stored, sizeof(stored)}};
	struct item place = {
		.key = producer, .name = {stored.serial, sizeof(stored.serial)}, .value = iid};
	uint64_t before = d->ids.count;
	if (!idmp_remove(a, d, producer, iid))
		return PUT_FULL;
	store_be64(stored.serial, ++d->serial);
	tree_find(&d->ids, producer, record.name, &by_id);
	tree_find(&d->order, producer, place.name, &in_order);
	if (!tree_insert(a, &d->ids, &by_id, &record))
		return PUT_FULL;
	if (tree_insert(a, &d->order, &in_order, &place))
		return d->ids.count > before ? PUT_NEW : PUT_OLD;
	/* The insertion has left no shared node on this path, so removing allocates nothing. */
	bool removed = tree_remove(a, &d->ids, &by_id);
	ASSERT(removed);
	return PUT_FULL;
}

/* Removes a producer's oldest records while they are too many or have expired. Returns true if none
 * is left. */
static bool
prune_producer(struct allocator *a, struct stream_idmp *d, uint64_t producer, uint64_t now_ms)
{
	for (unsigned n = 0; n < SWEEP_RECORDS; n++) {
		struct stream_range r = idmp_records(d, producer);
		if (r.left == 0)
			return true;
		struct item item = tree_item(&r.at);
		struct idmp_record oldest = idmp_record_of(d, &item);
		if ((r.left <= d->max_ids && !has_expired(d, oldest.id, now_ms)) ||
		    !idmp_remove(a, d, producer, oldest.iid))
			break;
	}
	return false;
}

void
idmp_prune(struct allocator *a, struct stream_idmp *d, uint64_t producer, uint64_t now_ms)
{
	struct tree_cursor at;
	prune_producer(a, d, producer, now_ms);
	for (unsigned n = 0; n < SWEEP_PRODUCERS && d->producers.count > 0; n++) {
		if (d->sweep >= d->producers.count)
			d->sweep = 0;
		tree_seek(&d->producers, d->sweep, &at);
		struct item item = tree_item(&at);
		if (!prune_producer(a, d, idmp_producer_of(&item), now_ms) ||
		    !tree_remove(a, &d->producers, &at))
			d->sweep++;
	}
}

bool
idmp_clear(struct allocator *a, struct lazyfree *lazyfree, struct stream_value *s)
{
	struct stream_value *before = stream_ref(a, s);
	if (before == NULL)
		return false;
	tree_release(a, &s->idmp.producers);
	tree_release(a, &s->idmp.ids);
	tree_release(a, &s->idmp.order);
	lazyfree_add(lazyfree, a, &before->base);
	return true;
}

void
idmp_check(const struct stream_idmp *d)
{
	struct tree_cursor at;
	uint64_t records = 0;
	for (tree_seek(&d->producers, 0, &at); !tree_at_end(&at); tree_next(&at)) {
		struct item item = tree_item(&at);
		struct stream_range r = idmp_records(d, idmp_producer_of(&item));
		for (; stream_range_next(&r, &item); records++)
			idmp_record_of(d, &item);
	}
	ASSERT(records == d->order.count && records == d->ids.count);
}
