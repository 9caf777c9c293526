/* proto/rdb/skim.h - records of an RDB file that are wholly in the input. They can be measured, so
 * that several readers can take a part each; and simple ones can be read without events.
 *
 *     rdb_records_in() --> rdb_skim() ... --> rdb_reader_init_part() for each part
 *                                         --> rdb_reader_pass() for the reader of the file
 *                      --> rdb_take_record() ... --> rdb_reader_pass()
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
/* Returns the part of the reader's next input in which records may be looked for. */
struct span rdb_records_in(const struct rdb_reader *r, struct span in);
/* Measures the record at the beginning of in. Returns false if there is another item, or the record
 * is incomplete, malformed or of a rare form; rdb_read() then finds out which. */
bool rdb_skim(const struct rdb_reader *r, struct span in, struct rdb_record *record);
/* Reads the record at the beginning of *in, if its value is one string or packed blob, and advances
 * *in. r->item then has the fields of RDB_KEY and RDB_STRING, until the next call or the end of the
 * input. Returns false as rdb_skim() does, and if more than the scratch memory is needed. */
bool rdb_take_record(struct rdb_reader *r, struct span *in);
/* Counts whole records as read, and adds them to the checksum. */
void rdb_reader_pass(struct rdb_reader *r, struct span records);
/* Turns a new reader into one for whole records of the file. It reads only those fields of file
 * that rdb_reader_pass() does not change. */
void rdb_reader_init_part(struct rdb_reader *r, const struct rdb_reader *file);

/* For skim.c: the program of a type (reader.c), or NULL. */
const char *rdb_value_program(uint8_t type, enum rdb_dialect dialect);
