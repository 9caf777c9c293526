/* app/cmd/values/rdb_value.c - writes a collection as RDB parts, and builds one from the reader's
 * events. */
#include "app/cmd/values/rdb_value.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "app/cmd/text.h"
#include "app/store/blob.h"
#include "app/store/field_times.h"
#include "proto/base/assert.h"
#include "proto/rdb/dump.h"
#include "proto/rdb/intset.h"
#include "proto/rdb/listpack.h"
#include "proto/rdb/ziplist.h"
#include "proto/rdb/zipmap.h"

#define SCORE_SIZE 8u
#define TIME_SIZE  8u

/* ---- writing ---- */

uint8_t
rdb_value_type(const struct entry *e, enum rdb_value_times times)
{
	static const uint8_t types[] = {
		[VALUE_STRING] = RDB_TYPE_STRING, [VALUE_LIST] = RDB_TYPE_LIST,
		[VALUE_SET] = RDB_TYPE_SET,       [VALUE_ZSET] = RDB_TYPE_ZSET,
		[VALUE_HASH] = RDB_TYPE_HASH,     [VALUE_STREAM] = RDB_TYPE_STREAM_2};
	if (times == RDB_TIMES_KEPT && hash_has_times(entry_collection(e)))
		return RDB_TYPE_HASH_TTL;
	return types[e->type];
}

size_t
rdb_value_size_max(const struct entry *e, size_t limit)
{
	struct collection *c = entry_collection(e);
	struct tree_cursor at;
	size_t size = RDB_LEN_SIZE_MAX;
	if (c == NULL)
		return size + entry_value(e).len;
	if (c->type == VALUE_STREAM)
		return rdb_stream_size_max(stream_of(c), limit);
	size += hash_has_times(c) ? collection_count(c) * TIME_SIZE : 0;
	for (tree_seek(collection_order(c), 0, &at); !tree_at_end(&at) && size <= limit;
	     tree_next(&at)) {
		struct item item = tree_item(&at);
		size += RDB_LEN_SIZE_MAX + item.name.len;
		size += c->type == VALUE_HASH   ? RDB_LEN_SIZE_MAX + item.value.len
			: c->type == VALUE_ZSET ? SCORE_SIZE
						: 0;
	}
	return size;
}

/* The highest score comes first, so that a loader always inserts at its skip list's head. */
static void
seek_first(struct collection *c, struct tree_cursor *at)
{
	tree_seek(collection_order(c), c->type == VALUE_ZSET ? c->scores.count : 0, at);
	if (c->type == VALUE_ZSET)
		tree_prev(at);
}

static int64_t
time_of(const struct rdb_value_out *out, struct collection *c, struct span field)
{
	uint64_t at_ms = field_time(out->rules, c, field);
	return at_ms == FIELD_FOREVER ? RDB_NO_EXPIRE : (int64_t)at_ms;
}

/* Writes the next part of an item: its name, value, score or expiry. */
static bool
write_part(struct rdb_writer *w, struct rdb_value_out *out, struct collection *c)
{
	static const uint8_t parts[RDB_TYPE_COUNT] = {
		[RDB_TYPE_LIST] = 1, [RDB_TYPE_SET] = 1,      [RDB_TYPE_ZSET] = 2,
		[RDB_TYPE_HASH] = 2, [RDB_TYPE_HASH_TTL] = 3,
	};
	struct item item = tree_item(&out->at);
	uint8_t part = out->part++;
	if (out->part == parts[out->type]) {
		out->part = 0;
		out->left--;
		if (c->type == VALUE_ZSET)
			tree_prev(&out->at);
		else
			tree_next(&out->at);
	}
	if (part == 0)
		return rdb_write_string(w, item.name);
	if (part == 2)
		return rdb_write_time(w, time_of(out, c, item.name));
	return c->type == VALUE_ZSET ? rdb_write_score(w, item_score(&item))
				     : rdb_write_string(w, item.value);
}

/* The writer keeps what it has no room for, so the state here advances before each write. */
bool
rdb_value_write(struct rdb_writer *w, struct rdb_value_out *out)
{
	struct collection *c = entry_collection(out->entry);
	bool fits = true;
	if (c != NULL && c->type == VALUE_STREAM)
		return rdb_stream_write(w, &out->stream, &out->at, stream_of(c));
	if (!out->begun) {
		out->begun = true;
		if (c == NULL)
			return rdb_write_string(w, entry_value(out->entry));
		out->left = collection_count(c);
		seek_first(c, &out->at);
		fits = rdb_write_number(w, out->left);
	}
	while (fits && out->left > 0)
		fits = write_part(w, out, c);
	return fits;
}

static bool
write_dump(struct rdb_writer *w, struct rdb_value_out out)
{
	return rdb_dump_begin(w, out.type) && rdb_value_write(w, &out) && rdb_dump_end(w, out.type);
}

/* The value is written twice; the first pass only measures it (writer.h W2). */
struct blob *
rdb_value_dump(struct allocator *a, const struct entry *e, const struct collection_rules *rules,
	       enum rdb_value_times times)
{
	struct rdb_value_out out = rdb_value_out(e, rules, times);
	struct rdb_writer w;
	rdb_writer_init(&w, &(struct rdb_writer_options){.counting = true});
	bool whole = write_dump(&w, out);
	ASSERT(whole);
	struct blob *blob = blob_create(a, w.total);
	if (blob == NULL)
		return NULL;
	rdb_writer_init(&w, &(struct rdb_writer_options){0});
	whole = rdb_writer_window(&w, blob->bytes, blob->len) && write_dump(&w, out);
	size_t len = rdb_writer_take(&w);
	ASSERT(whole && len == blob->len);
	return blob;
}

/* ---- reading ---- */

static enum value_type
type_of(uint8_t rdb_type)
{
	switch (rdb_type) {
	case RDB_TYPE_LIST:
	case RDB_TYPE_LIST_ZIPLIST:
	case RDB_TYPE_LIST_QUICKLIST:
	case RDB_TYPE_LIST_QUICKLIST_2:
		return VALUE_LIST;
	case RDB_TYPE_SET:
	case RDB_TYPE_SET_INTSET:
	case RDB_TYPE_SET_LISTPACK:
		return VALUE_SET;
	case RDB_TYPE_ZSET_TEXT:
	case RDB_TYPE_ZSET:
	case RDB_TYPE_ZSET_ZIPLIST:
	case RDB_TYPE_ZSET_LISTPACK:
		return VALUE_ZSET;
	case RDB_TYPE_HASH:
	case RDB_TYPE_HASH_ZIPMAP:
	case RDB_TYPE_HASH_ZIPLIST:
	case RDB_TYPE_HASH_LISTPACK:
	case RDB_TYPE_HASH_TTL:
		return VALUE_HASH;
	case RDB_TYPE_STREAM_1:
	case RDB_TYPE_STREAM_2:
	case RDB_TYPE_STREAM_3:
		return VALUE_STREAM;
	default:
		return VALUE_STRING;
	}
}

bool
rdb_value_known(uint8_t type)
{
	return type_of(type) != VALUE_STRING;
}

bool
rdb_value_begin(struct rdb_value *v, struct allocator *allocator,
		const struct collection_rules *rules, uint8_t type)
{
	*v = (struct rdb_value){.allocator = allocator, .rules = rules, .type = type};
	v->c = collection_create(allocator, type_of(type));
	return v->c != NULL;
}

static enum rdb_value_status
status_of(enum put_result result)
{
	return result == PUT_NEW   ? RDB_VALUE_OK
	       : result == PUT_OLD ? RDB_VALUE_BAD
				   : RDB_VALUE_NO_MEMORY;
}

static enum rdb_value_status
append(struct rdb_value *v, struct span element)
{
	struct item item = {.name = element};
	struct tree_cursor at;
	tree_seek(&v->c->items, v->c->items.count, &at);
	return tree_insert(v->allocator, &v->c->items, &at, &item) ? RDB_VALUE_OK
								   : RDB_VALUE_NO_MEMORY;
}

/* Keeps a name until its value or score arrives. */
static enum rdb_value_status
keep_name(struct rdb_value *v, struct span name)
{
	if (v->name_size < name.len) {
		uint8_t *larger =
			v->allocator->resize(v->allocator, v->name, v->name_size, name.len);
		if (larger == NULL)
			return RDB_VALUE_NO_MEMORY;
		v->name = larger;
		v->name_size = name.len;
	}
	if (name.len > 0)
		memcpy(v->name, name.at, name.len);
	v->name_len = name.len;
	v->has_name = true;
	return RDB_VALUE_OK;
}

static enum rdb_value_status
put_score(struct rdb_value *v, double score)
{
	struct span name = {v->name, v->name_len};
	if (isnan(score) || !v->has_name)
		return RDB_VALUE_BAD;
	v->has_name = false;
	return status_of(zset_put(v->allocator, v->rules, v->c, name, score));
}

static enum rdb_value_status
put_score_text(struct rdb_value *v, struct span text)
{
	long double score;
	if (!float_parse(text, &score))
		return RDB_VALUE_BAD;
	return put_score(v, (double)score);
}

/* Stores one string: an element, a member, a field or its value, or a score as text. */
static enum rdb_value_status
put_text(struct rdb_value *v, struct span text)
{
	struct span name = {v->name, v->name_len};
	switch ((enum value_type)v->c->type) {
	case VALUE_LIST:
		return append(v, text);
	case VALUE_SET:
		return status_of(
			collection_put(v->allocator, v->rules, v->c, text, (struct span){NULL, 0}));
	case VALUE_ZSET:
		return v->has_name ? put_score_text(v, text) : keep_name(v, text);
	case VALUE_HASH:
		if (!v->has_name)
			return keep_name(v, text);
		v->has_name = false;
		return status_of(collection_put(v->allocator, v->rules, v->c, name, text));
	case VALUE_STRING:
	case VALUE_STREAM:
		break;
	}
	return RDB_VALUE_BAD;
}

/* Sets the expiry of the field whose value has just been stored. */
static enum rdb_value_status
put_time(struct rdb_value *v, int64_t at_ms)
{
	struct span name = {v->name, v->name_len};
	if (v->type != RDB_TYPE_HASH_TTL || v->has_name || at_ms < RDB_NO_EXPIRE)
		return RDB_VALUE_BAD;
	if (at_ms == RDB_NO_EXPIRE ||
	    field_set_time(v->allocator, v->rules, &v->c, name, (uint64_t)at_ms))
		return RDB_VALUE_OK;
	return RDB_VALUE_NO_MEMORY;
}

struct packed_form {
	enum packed_status (*check)(struct span blob, uint32_t *count);
	bool (*next)(struct span blob, size_t *at, struct packed_entry *out);
};

/* Returns how the type's strings are packed; check is NULL if they are not. */
static struct packed_form
form_of(const struct rdb_value *v)
{
	static const struct packed_form listpack = {listpack_check, listpack_next},
					ziplist = {ziplist_check, ziplist_next},
					zipmap = {zipmap_check, zipmap_next},
					intset = {intset_check, intset_next}, none = {NULL, NULL};
	switch (v->type) {
	case RDB_TYPE_SET_INTSET:
		return intset;
	case RDB_TYPE_LIST_ZIPLIST:
	case RDB_TYPE_LIST_QUICKLIST:
	case RDB_TYPE_ZSET_ZIPLIST:
	case RDB_TYPE_HASH_ZIPLIST:
		return ziplist;
	case RDB_TYPE_HASH_ZIPMAP:
		return zipmap;
	case RDB_TYPE_SET_LISTPACK:
	case RDB_TYPE_ZSET_LISTPACK:
	case RDB_TYPE_HASH_LISTPACK:
		return listpack;
	case RDB_TYPE_LIST_QUICKLIST_2:
		return v->node == RDB_NODE_PACKED ? listpack : none;
	default:
		return none;
	}
}

static enum rdb_value_status
put_packed(struct rdb_value *v, const struct packed_form *form, struct span blob)
{
	struct packed_entry entry;
	char text[NUMBER_SIZE_MAX];
	uint32_t count;
	size_t at = 0;
	if (form->check(blob, &count) != PACKED_OK)
		return RDB_VALUE_BAD;
	while (form->next(blob, &at, &entry)) {
		enum rdb_value_status status = put_text(v, packed_text(&entry, text));
		if (status != RDB_VALUE_OK)
			return status;
	}
	return v->has_name ? RDB_VALUE_BAD : RDB_VALUE_OK; /* a name lacks its value */
}

static enum rdb_value_status
put_stream_part(struct rdb_value *v, enum rdb_event event, const struct rdb_item *item)
{
	struct span name = {v->name, v->name_len};
	switch (rdb_stream_part(v->allocator, stream_of(v->c), &v->stream, event, item, name)) {
	case RDB_STREAM_TAKEN:
		return RDB_VALUE_OK;
	case RDB_STREAM_NAME:
		return keep_name(v, item->bytes);
	case RDB_STREAM_NO_MEMORY:
		return RDB_VALUE_NO_MEMORY;
	case RDB_STREAM_BAD:
		break;
	}
	return RDB_VALUE_BAD;
}

enum rdb_value_status
rdb_value_part(struct rdb_value *v, enum rdb_event event, const struct rdb_item *item)
{
	struct packed_form form;
	if (v->c->type == VALUE_STREAM)
		return put_stream_part(v, event, item);
	switch ((int)event) {
	case RDB_COUNT:
		return RDB_VALUE_OK;
	case RDB_NUMBER:
		v->node = item->number;
		return v->node == RDB_NODE_PLAIN || v->node == RDB_NODE_PACKED ? RDB_VALUE_OK
									       : RDB_VALUE_BAD;
	case RDB_STRING:
		form = form_of(v);
		return form.check != NULL ? put_packed(v, &form, item->bytes)
					  : put_text(v, item->bytes);
	case RDB_SCORE:
		return put_score(v, item->score);
	case RDB_SCORE_TEXT:
		return put_score_text(v, item->bytes);
	case RDB_TIME:
		return put_time(v, item->time_ms);
	default:
		return RDB_VALUE_BAD;
	}
}

struct collection *
rdb_value_take(struct rdb_value *v)
{
	struct collection *c = collection_is_void(v->c) ? NULL : v->c;
	if (c != NULL)
		v->c = NULL; /* so that rdb_value_free() leaves it */
	rdb_value_free(v);
	return c;
}

void
rdb_value_free(struct rdb_value *v)
{
	if (v->c != NULL)
		collection_destroy(v->allocator, v->c);
	v->c = NULL;
	if (v->name != NULL)
		v->allocator->release(v->allocator, v->name, v->name_size);
	v->name = NULL;
	v->name_len = v->name_size = 0;
}
