/* proto/rdb/skim.h - records of an RDB file that are wholly in the input. Simple ones can be read
 * without events.
 *
 *     rdb_records_in() --> rdb_take_record() ... --> rdb_reader_pass()
 */
#pragma once
#include "proto/rdb/reader.h"

/* Returns whether the file's reader is at the beginning of a record or another item. */
bool rdb_is_between_keys(const struct rdb_reader *r);
/* Returns the part of the reader's next input in which records may be looked for. */
struct span rdb_records_in(const struct rdb_reader *r, struct span in);
/* Reads the record at the beginning of *in, if its value is one string or packed blob, and advances
 * *in. r->item then has the fields of RDB_KEY and RDB_STRING, until the next call or the end of the
 * input. Returns false if there is another item, if the record is incomplete or malformed, or if
 * more than the scratch memory is needed; rdb_read() then finds out which. */
bool rdb_take_record(struct rdb_reader *r, struct span *in);
/* Counts whole records as read, and adds them to the checksum. */
void rdb_reader_pass(struct rdb_reader *r, struct span records);

/* Between these two, all reads take consecutive bytes of in, which must stay unchanged. rest is
 * what they have left. Their checksum is taken at once, which is several times faster. */
void rdb_sum_begin(struct rdb_reader *r, struct span in);
void rdb_sum_end(struct rdb_reader *r, struct span rest);

/* Returns the program of a type (reader.c), or NULL if the dialect has no such type. */
const char *rdb_value_program(uint8_t type, enum rdb_dialect dialect);
