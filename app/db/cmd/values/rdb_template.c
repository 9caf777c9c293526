/* app/db/cmd/values/rdb_template.c - a list of names is kept as one string: their number, and then
 * the length and the bytes of each. Redis also demands that they are sorted, which only its own
 * lookups need. A name that comes twice is refused when a hash is built. */
#include "app/db/cmd/values/rdb_template.h"

#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "proto/rdb/listpack.h"

#define LENGTH_SIZE   sizeof(uint32_t)
#define NAMES_LEN_MAX ((size_t)INT32_MAX) /* of one list, in bytes */

static bool
append_length(struct buffer *names, struct allocator *a, size_t length)
{
	uint8_t bytes[LENGTH_SIZE];
	store_le32(bytes, (uint32_t)length);
	return buffer_append(names, a, (struct span){bytes, sizeof(bytes)});
}

static enum put_result
add_name(struct buffer *names, struct allocator *a, struct span name)
{
	if (names->len + name.len > NAMES_LEN_MAX ||
	    (names->len == 0 && !append_length(names, a, 0)) ||
	    !append_length(names, a, name.len) || !buffer_append(names, a, name))
		return PUT_FULL;
	store_le32(names->at, load_le32(names->at) + 1);
	return PUT_NEW;
}

static enum put_result
add_packed_names(struct buffer *names, struct allocator *a, struct span pack)
{
	struct packed_entry entry;
	char digits[NUMBER_SIZE_MAX];
	enum put_result result = PUT_NEW;
	for (size_t at = 0; result == PUT_NEW && listpack_next(pack, &at, &entry);)
		result = add_name(names, a, packed_text(&entry, digits));
	return result;
}

static uint32_t
count_of(struct span names)
{
	return names.len > 0 ? load_le32(names.at) : 0;
}

/* ---- the templates of a file ---- */

static struct span
id_bytes(const uint64_t *id)
{
	return (struct span){(const uint8_t *)id, sizeof(*id)};
}

static struct span
find_names(const struct rdb_templates *all, uint64_t id)
{
	struct tree_cursor at;
	if (all == NULL || all->by_id == NULL ||
	    !collection_find(&all->rules, all->by_id, id_bytes(&id), &at))
		return (struct span){NULL, 0};
	return tree_item(&at).value;
}

enum put_result
rdb_templates_part(struct rdb_templates *all, struct allocator *a,
		   const struct collection_rules *rules, enum rdb_event event,
		   const struct rdb_item *item)
{
	if (event == RDB_TEMPLATE)
		all->names.len = 0;
	if (event == RDB_FIELD)
		return add_name(&all->names, a, item->bytes);
	if (event != RDB_VALUE_END)
		return PUT_NEW;
	if (all->names.len == 0)
		return PUT_OLD;
	if (all->by_id == NULL) {
		all->rules = (struct collection_rules){.secret = rules->secret};
		all->by_id = collection_create(a, VALUE_HASH);
	}
	if (all->by_id == NULL)
		return PUT_FULL;
	return collection_put(a, &all->rules, all->by_id, id_bytes(&item->numbers[0]),
			      (struct span){all->names.at, all->names.len});
}

uint32_t
rdb_templates_fields(const struct rdb_templates *all, uint64_t id)
{
	return count_of(find_names(all, id));
}

/* Packed values begin with the ID of their template. Returns their number, or 0 if the listpack is
 * malformed. On success, *at is the place of the first value. */
static uint32_t
read_packed_id(struct span pack, size_t *at, uint64_t *id)
{
	struct packed_entry entry;
	uint32_t count;
	*at = 0;
	if (listpack_check(pack, &count) != PACKED_OK || !listpack_next(pack, at, &entry) ||
	    !entry.is_integer)
		return 0;
	*id = (uint64_t)entry.integer;
	return count - 1;
}

size_t
rdb_templates_name_bytes(const struct rdb_templates *all, enum rdb_event event,
			 const struct rdb_item *item)
{
	uint64_t id = item->numbers[0];
	size_t at;
	bool is_packed = event == RDB_STRING && item->type == RDB_TYPE_TEMPLATE_LISTPACK_REF;
	if (is_packed ? read_packed_id(item->bytes, &at, &id) == 0 : event != RDB_TEMPLATE_ID)
		return 0;
	struct span names = find_names(all, id);
	return names.len > 0 ? names.len - LENGTH_SIZE * (1 + (size_t)count_of(names)) : 0;
}

void
rdb_templates_free(struct rdb_templates *all, struct allocator *a)
{
	if (all->by_id != NULL)
		collection_destroy(a, all->by_id);
	all->by_id = NULL;
	buffer_free(&all->names, a);
}

/* ---- a hash ---- */

/* Returns the number of values that must follow, or 0 if the hash has no names. id counts only for
 * the types that refer to a template of the file. */
static uint32_t
begin_values(struct rdb_template_hash *h, struct builder *b, uint8_t type, uint64_t id)
{
	bool refers = type == RDB_TYPE_TEMPLATE_LISTPACK_REF || type == RDB_TYPE_TEMPLATE_ARRAY_REF;
	struct span names = refers ? find_names(h->templates, id)
				   : (struct span){h->own_names.at, h->own_names.len};
	if (names.len > 0)
		h->names_left = (struct span){names.at + LENGTH_SIZE, names.len - LENGTH_SIZE};
	builder_expect(b, count_of(names));
	return count_of(names);
}

static enum put_result
add_value(struct rdb_template_hash *h, struct builder *b, struct span value)
{
	struct span *left = &h->names_left;
	ASSERT(left->len >= LENGTH_SIZE);
	struct span name = {left->at + LENGTH_SIZE, load_le32(left->at)};
	*left = (struct span){name.at + name.len, left->len - LENGTH_SIZE - name.len};
	return builder_add(b, name, value);
}

static enum put_result
add_packed_values(struct rdb_template_hash *h, struct builder *b, const struct rdb_item *item)
{
	struct packed_entry entry;
	char digits[NUMBER_SIZE_MAX];
	uint64_t id = 0;
	size_t at;
	uint32_t count = read_packed_id(item->bytes, &at, &id);
	if (count == 0 || begin_values(h, b, item->type, id) != count)
		return PUT_OLD;
	enum put_result result = PUT_NEW;
	while (result == PUT_NEW && listpack_next(item->bytes, &at, &entry))
		result = add_value(h, b, packed_text(&entry, digits));
	return result;
}

enum put_result
rdb_template_hash_part(struct rdb_template_hash *h, struct allocator *a, struct builder *b,
		       enum rdb_event event, const struct rdb_item *item)
{
	switch ((int)event) {
	case RDB_COUNT:
	case RDB_TEMPLATE_ID:
		return PUT_NEW;
	case RDB_FIELD:
		return add_name(&h->own_names, a, item->bytes);
	case RDB_FIELD_LISTPACK:
		return add_packed_names(&h->own_names, a, item->bytes);
	case RDB_STRING:
		if (item->type == RDB_TYPE_TEMPLATE_LISTPACK ||
		    item->type == RDB_TYPE_TEMPLATE_LISTPACK_REF)
			return add_packed_values(h, b, item);
		if (h->names_left.at == NULL &&
		    begin_values(h, b, item->type, item->numbers[0]) == 0)
			return PUT_OLD;
		return add_value(h, b, item->bytes);
	default:
		return PUT_OLD;
	}
}
