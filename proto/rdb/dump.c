/* proto/rdb/dump.c - the frame round one value; the value itself goes through
 * reader.c and writer.c. */
#include "proto/rdb/dump.h"

#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "proto/base/crc64.h"

#define VERSION_SIZE         2u
#define UNSUMMED_VERSION_MIN 12u

uint16_t
rdb_dump_footer_version(struct span payload)
{
	ASSERT(payload.len >= RDB_DUMP_FOOTER_SIZE);
	return load_le16(payload.at + payload.len - RDB_DUMP_FOOTER_SIZE);
}

enum rdb_dump_status
rdb_dump_check(struct span payload)
{
	if (payload.len < RDB_DUMP_FOOTER_SIZE)
		return DUMP_BAD_SIZE;
	size_t summed = payload.len - RDB_DUMP_FOOTER_SIZE + VERSION_SIZE;
	uint16_t version = rdb_dump_footer_version(payload);
	if (version == 0)
		return DUMP_BAD_VERSION;
	uint64_t crc = load_le64(payload.at + summed);
	if (crc == 0 && version >= UNSUMMED_VERSION_MIN && version < RDB_VERSION_VALKEY)
		return DUMP_OK;
	return crc == crc64(0, payload.at, summed) ? DUMP_OK : DUMP_BAD_CHECKSUM;
}

enum rdb_dump_status
rdb_dump_open(struct span payload, struct rdb_dump *out)
{
	if (payload.len < 1 + RDB_DUMP_FOOTER_SIZE)
		return DUMP_BAD_SIZE;
	enum rdb_dump_status status = rdb_dump_check(payload);
	if (status != DUMP_OK)
		return status;
	size_t body_end = payload.len - RDB_DUMP_FOOTER_SIZE;
	uint16_t version = rdb_dump_footer_version(payload);
	*out = (struct rdb_dump){
		.type = payload.at[0],
		.dialect = rdb_version_dialect(version),
		.version = version,
		.body = {payload.at + 1, body_end - 1},
	};
	return DUMP_OK;
}

bool
rdb_dump_begin(struct rdb_writer *w, uint8_t type)
{
	return rdb_write_type(w, type);
}

enum rdb_version
rdb_dump_version(uint8_t type)
{
	switch (type) {
	case RDB_TYPE_HASH_TTL:
		return RDB_VERSION_VALKEY;
	case RDB_TYPE_HASH_TTL_REDIS:
		return RDB_VERSION_FIELD_TTLS;
	case RDB_TYPE_STREAM_5:
		return RDB_VERSION_NEWEST;
	default:
		return RDB_VERSION_WRITTEN;
	}
}

bool
rdb_dump_end(struct rdb_writer *w, uint8_t type)
{
	return rdb_write_footer(w, rdb_dump_version(type));
}

size_t
rdb_dump_string_size_max(size_t len)
{
	return 1 + RDB_LEN_SIZE_MAX + len + RDB_DUMP_FOOTER_SIZE;
}

size_t
rdb_dump_string(struct span value, uint8_t *at, uint8_t *scratch, size_t scratch_size)
{
	struct rdb_writer_options options = {.scratch_size = scratch_size};
	options.scratch = scratch;
	struct rdb_writer w;
	rdb_writer_init(&w, &options);
	bool ok = rdb_writer_window(&w, at, rdb_dump_string_size_max(value.len)) &&
		  rdb_dump_begin(&w, RDB_TYPE_STRING) && rdb_write_string(&w, value) &&
		  rdb_dump_end(&w, RDB_TYPE_STRING);
	ASSERT(ok);
	return rdb_writer_take(&w);
}
