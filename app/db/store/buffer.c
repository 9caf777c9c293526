/* app/db/store/buffer.c - a small buffer doubles, and a large one grows to the next size class. */
#include "app/db/store/buffer.h"

#include <string.h>

#include "proto/resp/writer.h"

#define DOUBLES_BELOW ((size_t)1 << 20)
#define GROWTH_SHARE  8u

bool
buffer_resize(struct buffer *b, struct allocator *a, size_t size)
{
	size = a->usable(a, size);
	uint8_t *at = a->resize(a, b->at, b->size, size);
	if (at != NULL)
		*b = (struct buffer){at, b->len, size};
	return at != NULL;
}

bool
buffer_reserve(struct buffer *b, struct allocator *a, size_t more)
{
	if (more <= b->size - b->len)
		return true;
	size_t grown = b->size + (b->size < DOUBLES_BELOW ? b->size : b->size / GROWTH_SHARE);
	return buffer_resize(b, a, grown > b->len + more ? grown : b->len + more);
}

bool
buffer_append(struct buffer *b, struct allocator *a, struct span bytes)
{
	if (!buffer_reserve(b, a, bytes.len))
		return false;
	if (bytes.len > 0)
		memcpy(b->at + b->len, bytes.at, bytes.len);
	b->len += bytes.len;
	return true;
}

bool
buffer_extend_writer(struct buffer *b, struct allocator *a, struct resp_writer *w, size_t need)
{
	b->len = w->at != NULL ? (size_t)(w->at - b->at) : 0;
	if (!buffer_reserve(b, a, need > RESP_ROOM_MAX ? need : RESP_ROOM_MAX))
		return false;
	w->at = b->at + b->len;
	w->end = b->at + b->size;
	return true;
}

void
buffer_free(struct buffer *b, struct allocator *a)
{
	if (b->at != NULL)
		a->release(a, b->at, b->size);
	*b = (struct buffer){0};
}
