/* proto/aof/manifest.h - the manifest, which lists the files of an append-only folder.
 *
 *     file appendonly.aof.2.base.rdb seq 2 type b
 *     file appendonly.aof.1.incr.aof seq 1 type h
 *     file appendonly.aof.2.incr.aof seq 2 type i
 *
 * A line consists of pairs in any order. Unknown pairs are skipped, and # begins a comment line.
 * Names are quoted as in redis.conf. Redis: aofLoadManifestFromFile().
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/base/span.h"

#define MANIFEST_NAME_SIZE 256  /* of a file's name, with its terminating zero */
#define MANIFEST_LINE_MAX  1024 /* bytes, with the newline */

enum manifest_type {
	MANIFEST_BASE = 'b',    /* at most one; it is loaded first */
	MANIFEST_HISTORY = 'h', /* replaced by a rewrite, and to be deleted */
	MANIFEST_INCR = 'i',    /* loaded in the order of the lines; seq must rise */
};

struct manifest_entry {
	char name[MANIFEST_NAME_SIZE];
	int64_t seq; /* at least 1, and below INT64_MAX */
	enum manifest_type type;
};

enum manifest_status {
	MANIFEST_OK,
	MANIFEST_BAD_EMPTY,
	MANIFEST_BAD_LONG_LINE, /* or a last line without a newline */
	MANIFEST_BAD_FORMAT,
	MANIFEST_BAD_PATH,
	MANIFEST_BAD_TYPE,
	MANIFEST_BAD_SECOND_BASE,
	MANIFEST_BAD_ORDER,
	MANIFEST_STATUS_COUNT,
};

struct manifest {
	struct manifest_entry *entries; /* the caller's */
	size_t count;
};

/* Returns how many entries the text can have at most. */
size_t manifest_entries_max(struct span text);
/* Fills manifest->entries, which must have room for manifest_entries_max(). After a failure,
 * *line is the number of the offending line, from 1. */
[[nodiscard]] enum manifest_status manifest_parse(struct span text, struct manifest *manifest,
						  size_t *line);
/* Returns whether a server could have written these entries. A manifest has no checksum, but a
 * flipped bit that changes which files are loaded makes it irregular, or names a missing file. */
bool manifest_is_regular(const struct manifest *manifest);
/* Returns Redis's message for a failure. */
const char *manifest_status_text(enum manifest_status status);
/* Writes an entry's line and returns its length, or 0 if the quoted name makes it too long. */
size_t manifest_format(const struct manifest_entry *entry, char at[MANIFEST_LINE_MAX]);
