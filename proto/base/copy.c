/* proto/base/copy.c - non-temporal stores of SSE2, which every x86-64 has. */
#include "proto/base/copy.h"

#include <stdint.h>
#include <string.h>

#include "proto/base/prefetch.h"

#ifdef __SSE2__
#include <emmintrin.h>

/* Whole lines only: a part of one would have to be read first, too. */
static void
stream(uint8_t *to, const uint8_t *from, size_t len)
{
	size_t at = -(uintptr_t)to % CACHE_LINE;
	memcpy(to, from, at);
	for (; len - at >= CACHE_LINE; at += CACHE_LINE)
#pragma GCC unroll 4
		for (size_t i = at; i < at + CACHE_LINE; i += sizeof(__m128i))
			_mm_stream_si128((void *)(to + i),
					 _mm_loadu_si128((const void *)(from + i)));
	memcpy(to + at, from + at, len - at);
	_mm_sfence(); /* later stores, which may hand the bytes to another thread, must not pass */
}
#endif

void
copy_streaming(void *to, const void *from, size_t len)
{
#ifdef __SSE2__
	uintptr_t gap = (uintptr_t)to - (uintptr_t)from;
	if (len >= COPY_STREAMING_MIN && gap >= len && -gap >= len) {
		stream(to, from, len);
		return;
	}
#endif
	memmove(to, from, len);
}
