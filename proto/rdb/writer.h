/* proto/rdb/writer.h - an RDB file, or one value of it, written into windows of the caller's
 * memory.
 *
 *     rdb_write_*() --> false: the window is full --> rdb_writer_take(): send or store its bytes
 *           ^                                                   |
 *           +--- true: all is written --- rdb_writer_window() <-+  false: full again
 *
 * - Rule "Full window". An rdb_write_ function returns true when all of it is in the window. After
 *   false nothing else may be written until rdb_writer_window() has returned true; until then the
 *   strings that were given must stay as they are.
 * - Rule "Counting writer". A counting writer has no window, is never full, and its total is
 *   exactly what a writer with the same options would give: a replica must be told the length of
 *   what it gets.
 * - What is written is one of enum rdb_version, with the encodings that Redis chooses:
 *   integers where the text is one, LZF if it saves 4 bytes (rdbSaveRawString(),
 *   rdbSaveLzfStringObject()). Unlike Redis, it leaves keys below 64 bytes uncompressed.
 *
 * The order of calls is the caller's: header, aux ..., { select, resize, { key, parts of the value
 * as enum rdb_type tells } ... }, end.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/base/span.h"
#include "proto/rdb/format.h"

#define RDB_PACK_MIN       21u /* shorter strings are not compressed, as in Redis */
#define RDB_PENDING_MAX    4
#define RDB_SMALL_SIZE     64u
#define RDB_STREAM_ID_SIZE 16u
#define RDB_FOOTER_MAX     10u
#define RDB_OF_FILE        0u /* in place of a version, for rdb_footer() */

struct rdb_writer_options {
	bool counting;
	bool unsummed; /* no checksum: the caller computes it over the pieces that it joins */
	/* Strings up to scratch_size are compressed here (rdbcompression yes); size 0 turns
	 * compression off. 64 KB is enough for most. */
	uint8_t *scratch;
	size_t scratch_size;
	bool packs_fast; /* with lzf_pack.h, instead of liblzf */
};

struct rdb_writer {
	uint64_t total; /* bytes written and pending */
	/* What follows is private to the writer. */
	struct rdb_writer_options options;
	uint8_t *start, *at, *end; /* the window */
	uint64_t crc;              /* of the bytes taken so far */
	struct span pending[RDB_PENDING_MAX];
	uint8_t pending_count;
	uint8_t small_len;
	uint8_t small[RDB_SMALL_SIZE]; /* bytes of pending that are not the caller's */
};

struct rdb_write_key {
	struct span key;
	uint8_t type;      /* enum rdb_type */
	int64_t expire_ms; /* Unix time, or RDB_NO_EXPIRE */
	uint64_t idle_s;   /* or RDB_NO_IDLE; for the LRU values of maxmemory-policy */
	int16_t freq;      /* or RDB_NO_FREQ; for the LFU values */
};

/* options is copied; its scratch memory must stay valid as long as the writer is used. A writer
 * that is not counting has no window yet. */
void rdb_writer_init(struct rdb_writer *w, const struct rdb_writer_options *options);
/* Gives the writer a new window, and copies pending bytes into it. Returns true if none is left
 * pending. A window that has bytes must be taken first. */
bool rdb_writer_window(struct rdb_writer *w, uint8_t *at, size_t size);
/* Ends the use of the window and returns how many bytes were written to it. */
size_t rdb_writer_take(struct rdb_writer *w);

[[nodiscard]] bool rdb_write_magic(struct rdb_writer *w, enum rdb_version version);
[[nodiscard]] bool rdb_write_aux(struct rdb_writer *w, struct span name, struct span value);
[[nodiscard]] bool rdb_write_aux_number(struct rdb_writer *w, struct span name, int64_t value);
[[nodiscard]] bool rdb_write_function(struct rdb_writer *w, struct span code);
[[nodiscard]] bool rdb_write_select(struct rdb_writer *w, uint64_t db);
[[nodiscard]] bool rdb_write_resize(struct rdb_writer *w, uint64_t keys, uint64_t expires);
/* Writes all that precedes a value. Of idle_s and freq only one is written: idle_s if both are
 * given. Redis: rdbSaveKeyValuePair(). */
[[nodiscard]] bool rdb_write_key(struct rdb_writer *w, const struct rdb_write_key *key);
/* These write the parts of a value. */
[[nodiscard]] bool rdb_write_string(struct rdb_writer *w, struct span bytes);
/* Returns the bytes that are left in the window; SIZE_MAX for a counting writer. */
size_t rdb_writer_room(const struct rdb_writer *w);
/* Writes strings for which there is room, as rdb_write_string() would. */
void rdb_write_strings(struct rdb_writer *w, const struct span *strings, size_t count);
/* Does the same for members of a sorted set with their scores, from the last to the first. */
void rdb_write_members(struct rdb_writer *w, const struct span *names, const double *scores,
		       size_t count);
[[nodiscard]] bool rdb_write_number(struct rdb_writer *w, uint64_t number); /* also a count */
[[nodiscard]] bool rdb_write_score(struct rdb_writer *w, double score);
[[nodiscard]] bool rdb_write_time(struct rdb_writer *w, int64_t ms);
[[nodiscard]] bool rdb_write_id(struct rdb_writer *w, const uint8_t id[RDB_STREAM_ID_SIZE]);
/* These are for dump.c. They write a type byte, and the result of rdb_footer(). */
[[nodiscard]] bool rdb_write_type(struct rdb_writer *w, uint8_t type);
[[nodiscard]] bool rdb_write_footer(struct rdb_writer *w, unsigned version);
/* Writes the footer of a DUMP payload of this version, or of a file, and returns its size. crc is
 * the checksum of all bytes before it. */
size_t rdb_footer(uint8_t *at, unsigned version, uint64_t crc);
