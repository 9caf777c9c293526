/* app/db/cmd/values/rdb_stream.h - streams in RDB files and DUMP payloads, for rdb_value.c.
 *
 *     nodes | length, IDs, entries added | groups: name, position, pending entries, consumers,
 *         [released entries] | [idempotent IDs]
 *
 * Types 15, 19, 21, 26 and 27 are read. Streams are written as type 19, which Redis 7.0 and all
 * later versions read, or as type 27, which also has the parts in brackets. In type 19 every
 * pending entry needs a consumer, so released entries go to their group's first one. They keep the
 * delivery time 0, which lets any consumer claim them at once.
 *
 * Redis 8 refuses a whole file for some states that commands can make. So a node without live
 * entries is left out, and entries-read is at most entries-added, which stops at INT64_MAX.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/db/store/stream_idmp.h"
#include "proto/rdb/reader.h"
#include "proto/rdb/writer.h"

struct rdb_stream_out {
	uint8_t part;   /* enum part of rdb_stream.c: what is written next */
	uint8_t number; /* index of the next of RDB_STREAM_NUMBERS */
	uint64_t left;  /* items that are left in the current list */
	/* Ranks of the current group and consumer in their trees. */
	uint64_t group, consumer, consumers_left;
	bool extended;         /* type 27 */
	bool released_counted; /* type 27: the current group's count of them has been written */
	uint64_t released, released_left; /* rank in s->owned of the next one; how many are left */
	uint64_t producer;                /* rank of the next one */
};

/* These do for streams what rdb_value_write() and rdb_value_size_max() do. *out must be zeroed at
 * first; *at is used to iterate over the trees. */
bool rdb_stream_write(struct rdb_writer *w, struct rdb_stream_out *out, struct tree_cursor *at,
		      const struct stream_value *s, uint8_t type);
size_t rdb_stream_size_max(const struct stream_value *s, size_t limit);

#define RDB_STREAM_NUMBERS 8u

struct rdb_stream_in {
	uint8_t expects; /* enum expected of rdb_stream.c: what is read next */
	uint8_t number;  /* how many of numbers have been read */
	uint64_t numbers[RDB_STREAM_NUMBERS];
	/* how many of each are still to be read */
	uint64_t nodes, groups, pending, consumers, owned, producers, records;
	uint64_t producer; /* its number */
	struct stream_id node;
	struct stream_group group;
	struct stream_pending entry;
	struct stream_consumer consumer;
};

enum rdb_stream_part {
	RDB_STREAM_TAKEN,
	RDB_STREAM_NAME, /* taken; the caller keeps the name until the next RDB_STREAM_NAME */
	RDB_STREAM_BAD,
	RDB_STREAM_NO_MEMORY,
};

/* Takes one event of the reader. *in must be zeroed at first; name is the last one that was kept.
 * After RDB_STREAM_BAD or RDB_STREAM_NO_MEMORY the caller must destroy the stream. */
enum rdb_stream_part rdb_stream_part(struct allocator *a, struct stream_value *s,
				     struct rdb_stream_in *in, enum rdb_event event,
				     const struct rdb_item *item, struct span name);
