/* app/net/tls/records.h - cuts a TLS byte stream into whole records (RFC 8446 5.1).
 *
 * OpenSSL would keep a buffer from libc's heap for each connection that has a part of a record. So
 * it gets only whole records, and the parts wait here, in memory of the lcore. Only a record's
 * length is read; OpenSSL or proto/tls checks everything else.
 */
#pragma once
#include <stdint.h>

#include "proto/tls/record.h"

struct allocator;

#define RECORD_LENGTH_MAX (16384u + 2048u) /* RFC 5246 6.2.3 */

struct records {         /* a zeroed struct is at the start of a stream */
	uint8_t *buffer; /* the record that arrives in parts; NULL until its header is complete */
	uint32_t len, size; /* its bytes so far, and in all */
	uint8_t header[RECORD_HEADER_SIZE];
};

enum records_result { RECORDS_WHOLE, RECORDS_MORE, RECORDS_NO_MEMORY };

/* Takes bytes from the front of *input. With RECORDS_WHOLE, *record is valid until the next call,
 * and as long as the input is. If the header has a length that no record can have, *record is only
 * the header. With RECORDS_MORE all input has been taken. */
enum records_result records_next(struct records *records, struct allocator *a, struct span *input,
				 struct span *record);
/* Returns whether input is exactly the next record, which then needs no records_next(). */
bool records_is_next(const struct records *records, struct span input);
void records_free(struct records *records, struct allocator *a);
