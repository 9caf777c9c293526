/* proto/base/copy.h - copies a long value to memory that is in no cache. */
#pragma once
#include <stddef.h>

/* Shorter copies leave the cache as it is, and their bytes are likely to be read again soon. */
#define COPY_STREAMING_MIN ((size_t)64 * 1024)

/* As memmove(), but from COPY_STREAMING_MIN bytes on it writes past the caches, where the processor
 * can. An ordinary store first reads the line that it overwrites, which takes as long again. The C
 * library does the same only for megabytes, since it cannot know that the target is cold. */
void copy_streaming(void *to, const void *from, size_t len);
