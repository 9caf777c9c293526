/* proto/rdb/skim.h - finds where the keys of an RDB file end, without reading their values, so that
 * several readers can take a part each.
 *
 *     rdb_is_between_keys() --> rdb_skim() ... --> rdb_reader_init_part() for each part
 *                                              --> rdb_reader_pass() for the reader of the file
 */
#pragma once
#include "proto/rdb/reader.h"

/* A key with its value, and the opcodes in front of it that belong to it. */
struct rdb_record {
	size_t size;
	uint64_t expanded; /* the size with all strings decompressed */
	int64_t expire_ms; /* or RDB_NO_EXPIRE */
	uint8_t type;
};

/* Returns whether the file's reader is at the beginning of a record or another item. */
bool rdb_is_between_keys(const struct rdb_reader *r);
/* Measures the record at the beginning of in. Returns false if there is another item, or the record
 * is incomplete, malformed or of a rare form; rdb_read() then finds out which. */
bool rdb_skim(const struct rdb_reader *r, struct span in, struct rdb_record *record);
/* Counts whole records as read, and adds them to the checksum. */
void rdb_reader_pass(struct rdb_reader *r, struct span records);
/* Turns a new reader into one for whole records of the file. It reads only those fields of file
 * that rdb_reader_pass() does not change. */
void rdb_reader_init_part(struct rdb_reader *r, const struct rdb_reader *file);

/* For skim.c: the program of a type (reader.c), or NULL. */
const char *rdb_value_program(uint8_t type, enum rdb_dialect dialect);
