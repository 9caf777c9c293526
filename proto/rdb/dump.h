/* proto/rdb/dump.h - the payload of DUMP and RESTORE: one value with a footer.
 *
 *     | type | value as in an RDB file | version, 2 | crc64, 8 |      least significant byte first
 *
 * To read: rdb_dump_open(), then rdb_reader_init_value() on body. To write: with a writer of its
 * own (writer.h), rdb_dump_begin(), the parts, rdb_dump_end(); or, for strings, rdb_dump_string().
 * Redis: createDumpPayload(), verifyDumpPayload().
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/base/span.h"
#include "proto/rdb/format.h"
#include "proto/rdb/writer.h"

#define RDB_DUMP_FOOTER_SIZE 10u

/* RESTORE has one reply for all failures: "DUMP payload version or checksum are wrong". */
enum rdb_dump_status { DUMP_OK, DUMP_BAD_SIZE, DUMP_BAD_VERSION, DUMP_BAD_CHECKSUM };

struct rdb_dump {
	uint8_t type;
	enum rdb_dialect dialect;
	uint16_t version;
	struct span body; /* the value; it points into the payload */
};

/* Returns the version in a footer. The payload must have at least RDB_DUMP_FOOTER_SIZE bytes. */
uint16_t rdb_dump_footer_version(struct span payload);
/* Checks only the footer: version and checksum. Redis 8 leaves the checksum 0 in atomic slot
 * migrations, so that is accepted in Redis's versions from 12 on, which older servers refuse. */
[[nodiscard]] enum rdb_dump_status rdb_dump_check(struct span payload);
/* Checks the footer, and fills out on DUMP_OK. out->body is valid as long as the payload. The body
 * is validated only when it is read. */
[[nodiscard]] enum rdb_dump_status rdb_dump_open(struct span payload, struct rdb_dump *out);

/* Returns the version in the footer of a payload of this enum rdb_type. */
enum rdb_version rdb_dump_version(uint8_t type);
/* These write the type, and the footer with the oldest version that has the type. They return false
 * if the window is full (writer.h "Full window"). */
[[nodiscard]] bool rdb_dump_begin(struct rdb_writer *w, uint8_t type);
[[nodiscard]] bool rdb_dump_end(struct rdb_writer *w, uint8_t type);
/* Returns the greatest possible size of the payload for a string of len bytes. */
size_t rdb_dump_string_size_max(size_t len);
/* Writes the payload of a string and returns its size. at must have room for
 * rdb_dump_string_size_max() bytes. scratch is for compression, as in struct rdb_writer_options. */
size_t rdb_dump_string(struct span value, uint8_t *at, uint8_t *scratch, size_t scratch_size);
