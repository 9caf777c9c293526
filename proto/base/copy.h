/* proto/base/copy.h - copies that memcpy() does slowly: very short ones, and long ones to memory
 * that is in no cache. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "proto/base/prefetch.h"

/* As memcpy(), for texts that are mostly so short that its call would take longer than the copy. */
static inline void
copy_short(uint8_t *to, const uint8_t *from, size_t len)
{
	if (len > 32) {
		memcpy(to, from, len);
	} else if (len >= 16) {
		memcpy(to, from, 16);
		memcpy(to + len - 16, from + len - 16, 16);
	} else if (len >= 8) {
		memcpy(to, from, 8);
		memcpy(to + len - 8, from + len - 8, 8);
	} else if (len >= 4) {
		memcpy(to, from, 4);
		memcpy(to + len - 4, from + len - 4, 4);
	} else if (len > 0) {
		to[0] = from[0];
		to[len / 2] = from[len / 2];
		to[len - 1] = from[len - 1];
	}
}

#define COPY_FETCH_AHEAD 4096 /* bytes */

/* As memcpy(), for one of many pieces of a source that is in no cache. It prefetches the next
 * COPY_FETCH_AHEAD bytes. */
void copy_fetching(uint8_t *to, const uint8_t *from, size_t len);

/* Shorter copies leave the cache as it is, and their bytes are likely to be read again soon. */
#define COPY_STREAMING_MIN ((size_t)64 * 1024)

/* As memmove(), but from COPY_STREAMING_MIN bytes on it writes past the caches, where the processor
 * can. An ordinary store first reads the line that it overwrites, which takes as long again. The C
 * library does the same only for megabytes, since it cannot know that the target is cold. */
void copy_streaming(void *to, const void *from, size_t len);

/* This writes pieces one after the other to cold memory. Begin with
 * {.to = target, .prefetches = copy_streams_slowly()}. */
struct copy_stream {
	uint8_t *to;                  /* the first byte that is not written yet */
	size_t pending;               /* bytes that wait for the rest of their line */
	uint8_t seam[2 * CACHE_LINE]; /* the end of the last piece, and the start of the next */
	bool prefetches;              /* it prefetches the target, and uses ordinary stores */
};

/* On these Xeons, one core needs 20 us to write 100 KB past the caches, and 12 us through them. */
static inline bool
copy_streams_slowly(void)
{
#ifdef __x86_64__
	return __builtin_cpu_is("skylake-avx512") || __builtin_cpu_is("cascadelake");
#else
	return false;
#endif
}

void copy_stream_add(struct copy_stream *s, const uint8_t *from, size_t len);
/* Writes what is pending. Only then may the target be read. */
void copy_stream_end(struct copy_stream *s);
