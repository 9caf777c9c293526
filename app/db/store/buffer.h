/* app/db/store/buffer.h - contiguous bytes that grow. The caller passes the same allocator each
 * time. A function that returns false has found no memory, and has changed nothing. */
#pragma once
#include "app/db/store/allocator.h"
#include "proto/base/span.h"

struct resp_writer;

struct buffer { /* all zero: empty */
	uint8_t *at;
	size_t len, size; /* bytes in use, and bytes allocated */
};

/* Sets the size to at least size bytes, which must not be below len. The bytes may move. */
bool buffer_resize(struct buffer *b, struct allocator *a, size_t size);
/* Makes room for so many more bytes behind len. The bytes may move. */
[[nodiscard]] bool buffer_reserve(struct buffer *b, struct allocator *a, size_t more);
bool buffer_append(struct buffer *b, struct allocator *a, struct span bytes);
/* Does the work of resp_sink.room() for a writer that writes into the buffer, and sets len. */
bool buffer_extend_writer(struct buffer *b, struct allocator *a, struct resp_writer *w,
			  size_t need);
void buffer_free(struct buffer *b, struct allocator *a);
