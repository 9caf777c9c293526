/* app/data/persist/rdb/rdb_estimate.c - a formula for each encoding would repeat the store, and
 * drift from it. Building every value would double the work of a full sync. */
#include "app/data/persist/rdb/rdb_estimate.h"

#include "app/db/exec/server.h"
#include "app/db/store/embedded.h"
#include "proto/base/elapsed.h"
#include "proto/rdb/short_strings.h"

#define TABLE_BYTES       20u /* of a slot's buckets, for each key */
#define VALUE_WEIGHT      64u /* of a collection without items */
#define PART_WEIGHT       4u  /* besides its bytes */
#define SAMPLE_SHARE      16u
#define SAMPLE_WEIGHT_MAX 32768u
#define SAMPLE_STRING_MAX 65536u /* a longer one takes about its own length */
#define HUGE_COUNT        16384u /* a value with so many items is always sampled */

static void
add_entry(struct rdb_estimate *e, const struct allocator *a, const struct rdb_item *item,
	  bool is_string)
{
	unsigned flags = item->expire_ms != RDB_NO_EXPIRE ? ENTRY_HAS_EXPIRE : 0;
	if (!is_string) { /* end_value() counts the entry */
		e->bare_entry = entry_size((uint32_t)item->key.len, 0, flags);
		e->bytes += TABLE_BYTES;
		return;
	}
	if (item->bytes.len > ENTRY_INLINE_MAX) {
		flags |= ENTRY_HAS_BLOB;
		e->bytes += a->usable(a, sizeof(struct blob) + item->bytes.len);
	}
	e->bytes += TABLE_BYTES +
		    a->usable(a, entry_size((uint32_t)item->key.len, item->bytes.len, flags));
}

/* ---- samples ---- */

/* The allocator serves others between two events, so each step is measured by itself. */
static void
begin_sample(struct rdb_estimate *e, struct server *server, const struct rdb_templates *templates,
	     uint8_t type)
{
	struct allocator *a = server_data_allocator(server);
	size_t used = a->used;
	e->is_building = rdb_value_begin(&e->value, a, server_rules(server), type, true);
	e->value.hash.templates = templates;
	e->sample = (struct rdb_sample){VALUE_WEIGHT, a->used - used};
}

void
rdb_estimate_free(struct rdb_estimate *e)
{
	if (e->is_building)
		rdb_value_free(&e->value);
	e->is_building = false;
}

static void
end_sample(struct rdb_estimate *e)
{
	struct allocator *a = e->value.allocator;
	struct collection *c;
	if (!e->is_building)
		return;
	size_t used = a->used;
	rdb_value_take(&e->value, &c);
	e->is_building = false;
	if (c == NULL)
		return;
	size_t embedded = embedded_size(c);
	e->sample.bytes = embedded > 0 ? embedded : e->sample.bytes + a->used - used;
	collection_destroy(a, c);
	e->kind->samples.weight += e->sample.weight;
	e->kind->samples.bytes += e->sample.bytes;
}

static void
add_to_sample(struct rdb_estimate *e, enum rdb_event event, const struct rdb_item *item,
	      uint64_t weight)
{
	const struct allocator *a = e->value.allocator;
	size_t used = a->used;
	if (rdb_value_part(&e->value, event, item) != RDB_VALUE_OK) {
		rdb_estimate_free(e);
		return;
	}
	e->sample.bytes += a->used - used;
	e->sample.weight += weight;
	/* The plain ends of a compressed list must be a small part of its sample. */
	uint64_t ends = e->value.value_type == VALUE_LIST ? e->value.rules->list_compress_depth : 0;
	if (e->sample.weight >= SAMPLE_WEIGHT_MAX * (1 + SAMPLE_SHARE * ends) && !e->value.has_name)
		end_sample(e);
}

/* ---- events ---- */

/* A sample can begin with a value, and with each node of a list. */
static bool
wants_sample(const struct rdb_estimate *e, enum rdb_event event, const struct rdb_item *item)
{
	bool is_first = e->weight == 0;
	bool is_node = item->type == RDB_TYPE_LIST_QUICKLIST_2 && event == RDB_NUMBER;
	return !e->is_building && (is_first || is_node) &&
	       (e->kind->samples.weight * SAMPLE_SHARE <= e->kind->weight + e->weight ||
		(event == RDB_COUNT && item->number >= HUGE_COUNT));
}

static void
add_part(struct rdb_estimate *e, const struct allocator *a, const struct rdb_templates *templates,
	 enum rdb_event event, const struct rdb_item *item)
{
	uint64_t len = event == RDB_STRING || event == RDB_ID ? item->bytes.len : 0;
	if (len > SAMPLE_STRING_MAX || (len > 0 && item->bytes.at == NULL))
		end_sample(e);
	if (len > SAMPLE_STRING_MAX) {
		e->bytes += a->usable(a, len);
		len = 0;
	}
	if (rdb_type_has_template(item->type))
		len += rdb_templates_name_bytes(templates, event, item);
	e->weight += PART_WEIGHT + len;
	if (e->is_building)
		add_to_sample(e, event, item, PART_WEIGHT + len);
}

/* A huge value may differ from all others of its kind. */
static void
end_value(struct rdb_estimate *e, const struct allocator *a)
{
	end_sample(e);
	struct rdb_sample all = e->kind->samples;
	struct rdb_sample own = {all.weight - e->before.weight, all.bytes - e->before.bytes};
	struct rdb_sample by = own.weight >= sooner(e->weight, SAMPLE_WEIGHT_MAX) ? own : all;
	double ratio = by.weight > 0 ? (double)by.bytes / (double)by.weight : 1;
	uint64_t size = (uint64_t)(ratio * (double)e->weight + 0.5);
	e->bytes += size <= EMBEDDED_LEAF_MAX ? a->usable(a, e->bare_entry + size)
					      : a->usable(a, e->bare_entry + sizeof(void *)) + size;
	e->kind->weight += e->weight;
	e->in_value = false;
}

void
rdb_estimate_add(struct rdb_estimate *e, struct server *server,
		 const struct rdb_templates *templates, enum rdb_event event,
		 const struct rdb_item *item)
{
	const struct allocator *a = server_data_allocator(server);
	e->keys += event == RDB_KEY;
	if (item->type == RDB_TYPE_STRING && event == RDB_STRING)
		add_entry(e, a, item, true);
	if (event == RDB_KEY && item->type < RDB_ESTIMATE_TYPES && rdb_value_known(item->type)) {
		add_entry(e, a, item, false);
		e->in_value = true;
		e->weight = 0;
		return;
	}
	if (!e->in_value || event >= RDB_FILE_END)
		return;
	if (e->weight == 0) {
		e->kind = &e->kinds[item->type][event == RDB_COUNT && item->number > SMALL_MAX];
		e->before = e->kind->samples;
	}
	if (wants_sample(e, event, item))
		begin_sample(e, server, templates, item->type);
	e->weight = greater(e->weight, VALUE_WEIGHT);
	if (event == RDB_VALUE_END)
		end_value(e, a);
	else if (event != RDB_ROOM)
		add_part(e, a, templates, event, item);
}

void
rdb_estimate_items(struct rdb_estimate *e, struct rdb_reader *r, struct span *in)
{
	struct rdb_strings s;
	if (!e->in_value || e->is_building)
		return;
	rdb_read_strings(r, in, SAMPLE_STRING_MAX, &s);
	for (uint32_t i = 0; i < s.count; i++) {
		bool is_score = r->item.type == RDB_TYPE_ZSET && i % 2 == 1;
		e->weight += PART_WEIGHT + (is_score ? 0 : s.at[i].len);
	}
}

bool
rdb_estimate_needs_string(const struct rdb_estimate *e, const struct rdb_item *item)
{
	return e->is_building && item->number <= SAMPLE_STRING_MAX;
}
