/* app/data/persist/rdb/rdb_compress.h - compresses the RDB bytes of one of our snapshots, on the
 * helper thread that writes its file.
 *
 * The result has only encodings that its RDB version allows. Strings are compressed with LZF. Lists
 * and other small collections become listpacks or intsets first, unless they are already, so that
 * their items are compressed together. The memory that it needs does not depend on the data.
 */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

struct allocator;
struct rdb_compress;

/* A collection becomes a listpack if it has at most so many items, and no longer string. */
struct rdb_listpack_limits {
	uint64_t items, string_len;
};

struct rdb_compress_options {
	struct rdb_listpack_limits hash, zset, set;
	uint64_t intset_items;
	bool raises_version; /* to RDB_VERSION_SET_LISTPACKS, if it is lower */
	/* Both functions return 0 or negative errno. write() appends bytes. fill_in() replaces
	 * zeros that were written at offset, for a length that was not known then. */
	int (*write)(void *owner, struct span bytes);
	int (*fill_in)(void *owner, uint64_t offset, struct span bytes);
	void *owner;
};

/* options is copied. Returns NULL without memory. */
[[nodiscard]] struct rdb_compress *rdb_compress_create(struct allocator *allocator,
						       const struct rdb_compress_options *options);
/* Takes the next bytes of the file, up to its footer. No value in them may be compressed already.
 * Returns 0 or negative errno. */
int rdb_compress_add(struct rdb_compress *c, struct span bytes);
/* Writes what is still buffered after the last record. Returns 0 or negative errno. */
int rdb_compress_flush(struct rdb_compress *c);
/* c may be NULL. */
void rdb_compress_free(struct rdb_compress *c);
