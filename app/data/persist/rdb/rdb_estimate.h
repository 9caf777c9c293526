/* app/data/persist/rdb/rdb_estimate.h - estimates the memory that the keys of an RDB file will
 * take, from the events of its reader. A replica needs that before it deletes its old keys.
 *
 * - The memory of a string follows from its length.
 * - That of a collection depends on its encoding and its items. So a sample of each RDB type is
 *   built and freed again, and the others are taken to need as much for each byte of theirs.
 * - A sample is a short piece of a value, so it takes little memory and time. Samples have about
 *   1/16 of the bytes.
 * It touches no keyspace, and so needs no barrier.
 */
#pragma once
#include <stdint.h>

#include "app/db/cmd/values/rdb_value.h"
#include "proto/rdb/reader.h"

#define RDB_ESTIMATE_TYPES 40u /* above every enum rdb_type of a value */

struct server;

struct rdb_sample {
	uint64_t weight; /* about the length of its contents */
	uint64_t bytes;  /* of memory */
};

struct rdb_kind {
	struct rdb_sample samples; /* their sum */
	uint64_t weight;           /* of all such values that have ended */
};

struct rdb_estimate {                                 /* all zero at first */
	uint64_t keys, bytes;                         /* the keys so far, and their memory */
	struct rdb_kind kinds[RDB_ESTIMATE_TYPES][2]; /* small values, and large ones */
	/* These describe the value that is being read. */
	bool in_value;
	uint64_t weight; /* so far; 0: its first part has not come yet */
	struct rdb_kind *kind;
	struct rdb_sample before; /* the samples of that kind when it began */
	/* These describe the sample that is being built. */
	bool is_building;
	struct rdb_sample sample;
	size_t bare_entry; /* the size of this value's entry without it */
	struct rdb_value value;
};

/* Takes any event, after which e->bytes is up to date. Without memory there are fewer samples. */
void rdb_estimate_add(struct rdb_estimate *e, struct server *server,
		      const struct rdb_templates *templates, enum rdb_event event,
		      const struct rdb_item *item);
/* Reads the next short items of a value together, instead of their events, unless a sample needs
 * them. */
void rdb_estimate_items(struct rdb_estimate *e, struct rdb_reader *r, struct span *in);
/* After RDB_ROOM, returns whether the string is needed. Otherwise it may be skipped. */
bool rdb_estimate_needs_string(const struct rdb_estimate *e, const struct rdb_item *item);
/* Frees a sample that is being built. It may be called at any time. */
void rdb_estimate_free(struct rdb_estimate *e);
