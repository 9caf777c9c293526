/* app/net/tls/records.c - a record that lies whole in the input is not copied. */
#include "app/net/tls/records.h"

#include <string.h>

#include "app/db/store/allocator.h"
#include "proto/base/bytes.h"

#define HEADER_LENGTH 3 /* offset of the field */

static uint32_t
size_of(const uint8_t *header)
{
	uint32_t length = load_be16(header + HEADER_LENGTH);
	return RECORD_HEADER_SIZE + (length <= RECORD_LENGTH_MAX ? length : 0);
}

static struct span
take(struct span *input, size_t max)
{
	struct span front = {input->at, input->len < max ? input->len : max};
	*input = (struct span){input->at + front.len, input->len - front.len};
	return front;
}

/* Copies input to to, until that has size bytes. Returns whether it has. */
static bool
collect(struct records *records, uint8_t *to, uint32_t size, struct span *input)
{
	struct span part = take(input, size - records->len);
	memcpy(to + records->len, part.at, part.len);
	records->len += (uint32_t)part.len;
	return records->len == size;
}

enum records_result
records_next(struct records *records, struct allocator *a, struct span *input, struct span *record)
{
	if (records->buffer != NULL && records->len == records->size)
		records_free(records, a);
	if (input->len == 0)
		return RECORDS_MORE;
	if (records->len == 0 && input->len >= RECORD_HEADER_SIZE &&
	    input->len >= size_of(input->at)) {
		*record = take(input, size_of(input->at));
		return RECORDS_WHOLE;
	}
	if (records->buffer == NULL) {
		if (!collect(records, records->header, RECORD_HEADER_SIZE, input))
			return RECORDS_MORE;
		records->size = size_of(records->header);
		records->buffer = a->alloc(a, records->size);
		if (records->buffer == NULL)
			return RECORDS_NO_MEMORY;
		memcpy(records->buffer, records->header, RECORD_HEADER_SIZE);
	}
	if (!collect(records, records->buffer, records->size, input))
		return RECORDS_MORE;
	*record = (struct span){records->buffer, records->size};
	return RECORDS_WHOLE;
}

bool
records_is_next(const struct records *records, struct span input)
{
	return records->len == 0 && input.len >= RECORD_HEADER_SIZE &&
	       input.len == size_of(input.at);
}

void
records_free(struct records *records, struct allocator *a)
{
	a->release(a, records->buffer, records->size);
	*records = (struct records){0};
}
