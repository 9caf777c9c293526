/* tests/unit/proto/rdb/transcript.h - runs the RDB reader over bytes that arrive in given pieces
 * and writes down its events.
 *
 * Every call to rdb_read() gets a heap block of exactly the bytes it may see, so that a sanitizer
 * sees a step beyond it. Two readings of the same bytes must give the same transcript, whatever
 * the cut and the scratch memory.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/rdb/reader.h"

#define SCRATCH_MAX 65536u

struct transcript {
	char *text;
	size_t len, size;
	enum rdb_event last; /* RDB_MORE: the bytes ended first */
	uint64_t rooms;      /* how often room was asked for */
	uint64_t used;
	/* A key to look for, and its string value. */
	const char *wanted;
	uint8_t *value;
	size_t value_len;
	bool value_found;
};

struct reading {
	struct span bytes;
	size_t first, rest; /* sizes of the first piece and of the others; 0: all that is left */
	size_t scratch;
	bool refuse_rooms;
	bool in_runs;     /* rdb_read_strings() and rdb_take_record() are tried before each event */
	bool sums_pieces; /* with rdb_sum_begin() and rdb_sum_end() */
	struct rdb_limits limits;
	/* of a single value */
	bool one_value;
	uint8_t type;
	enum rdb_dialect dialect;
};

#define READING(bytes_)                                                                            \
	{                                                                                          \
		.bytes = (bytes_), .scratch = 4096, .limits = {                                    \
			.string_max = UINT64_C(512) << 20,                                         \
			.count_max = UINT32_MAX,                                                   \
			.size = UINT64_MAX                                                         \
		}                                                                                  \
	}

void transcript_read(struct transcript *t, const struct reading *reading);
/* Unlike strstr(), finds text behind zero bytes, too. */
bool transcript_has(const struct transcript *t, const char *text);
void transcript_free(struct transcript *t);
