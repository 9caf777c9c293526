/* tests/fuzz/fuzz_tls_records.c - the records of a TLS stream do not depend on how it is split. The
 * first byte is the length of the pieces. */
#include <stdlib.h>
#include <string.h>

#include "app/db/store/allocator.h"
#include "app/net/tls/records.h"
#include "proto/base/assert.h"
#include "tests/fuzz/target.h"

/* Returns the size of the record at the front of the stream, or 0 if that is incomplete. */
static size_t
expected_size(struct span stream)
{
	if (stream.len < RECORD_HEADER_SIZE)
		return 0;
	size_t length = (size_t)stream.at[3] << 8 | stream.at[4];
	size_t size = RECORD_HEADER_SIZE + (length > RECORD_LENGTH_MAX ? 0 : length);
	return size <= stream.len ? size : 0;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct allocator a;
	struct records records = {0};
	if (size == 0)
		return 0;
	allocator_init_libc(&a);
	struct span expected = {data + 1, size - 1}, record;
	for (size_t at = 1, len; at < size; at += len) {
		len = size - at < data[0] + 1u ? size - at : data[0] + 1u;
		uint8_t *piece = malloc(len); /* so that a sanitizer sees where it ends */
		ASSERT(piece != NULL);
		struct span input = {memcpy(piece, data + at, len), len};
		while (records_next(&records, &a, &input, &record) == RECORDS_WHOLE) {
			ASSERT(record.len == expected_size(expected));
			ASSERT(memcmp(record.at, expected.at, record.len) == 0);
			expected =
				(struct span){expected.at + record.len, expected.len - record.len};
		}
		ASSERT(input.len == 0);
		free(piece);
	}
	ASSERT(expected_size(expected) == 0);
	ASSERT(expected.len >= RECORD_HEADER_SIZE || a.used == 0);
	records_free(&records, &a);
	ASSERT(a.used == 0);
	return 0;
}
