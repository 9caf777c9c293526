/* app/db/cmd/values/rdb_template.h - the hash templates of RDB version 15.
 *
 * A template is a list of field names. A file has each one once, and its hashes have only its ID
 * and their values. A DUMP payload has the names itself. Both become ordinary hashes here.
 *
 * As in builder.h, PUT_NEW is success, PUT_OLD malformed input, and PUT_FULL a lack of memory.
 */
#pragma once
#include "app/db/store/buffer.h"
#include "app/db/store/builder.h"
#include "proto/rdb/reader.h"

/* The templates of a file; all zero if it has none. Any lcore may read it while none is added. */
struct rdb_templates {
	struct collection *by_id; /* a hash from the ID to the names */
	struct collection_rules rules;
	struct buffer names; /* of the template that is being read */
};

/* Takes each event from RDB_TEMPLATE to its RDB_VALUE_END. */
enum put_result rdb_templates_part(struct rdb_templates *all, struct allocator *a,
				   const struct collection_rules *rules, enum rdb_event event,
				   const struct rdb_item *item);
/* Returns the number of a template's fields, or 0 if there is no such template. */
uint32_t rdb_templates_fields(const struct rdb_templates *all, uint64_t id);
/* If this event tells the template of a hash, returns the total length of its names; else 0. */
size_t rdb_templates_name_bytes(const struct rdb_templates *all, enum rdb_event event,
				const struct rdb_item *item);
void rdb_templates_free(struct rdb_templates *all, struct allocator *a);

/* One hash that is being read. It begins all zero, and the caller frees own_names. */
struct rdb_template_hash {
	const struct rdb_templates *templates; /* of its file; NULL for a payload */
	struct buffer own_names;
	struct span names_left; /* those without a value so far; at is NULL before the first */
};

/* Takes a part of the value, and adds the fields that it completes to b. */
enum put_result rdb_template_hash_part(struct rdb_template_hash *h, struct allocator *a,
				       struct builder *b, enum rdb_event event,
				       const struct rdb_item *item);
