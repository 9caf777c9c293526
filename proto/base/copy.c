/* proto/base/copy.c - non-temporal stores of SSE2, which every x86-64 has. */
#include "proto/base/copy.h"

#include <string.h>

#ifdef __SSE2__
#include <emmintrin.h>
#endif

#include "proto/base/compiler.h"

#define TARGET_AHEAD 1024 /* bytes */
#define PAGE         4096
#define PAGE_START   512 /* bytes */

static inline void
stream_line(uint8_t *to, const uint8_t *from)
{
#ifdef __SSE2__
#pragma GCC unroll 4
	for (size_t i = 0; i < CACHE_LINE; i += sizeof(__m128i))
		_mm_stream_si128((void *)(to + i), _mm_loadu_si128((const void *)(from + i)));
#else
	memcpy(to, from, CACHE_LINE);
#endif
}

static void
write_pending(struct copy_stream *s)
{
	if (s->pending == 0)
		return;
	memcpy(s->to, s->seam + CACHE_LINE - s->pending, s->pending);
	s->to += s->pending;
	s->pending = 0;
}

/* The processor's own prefetcher stops at the end of a page. Asking for the start of the next one
 * sets it to work there, so that two pages of a target are fetched at a time. A source is fetched a
 * whole page ahead anyway. */
static ALWAYS_INLINE void
prefetch_cold(uintptr_t at, bool is_target)
{
	if (is_target)
		prefetch_line_to_write((const void *)(at + TARGET_AHEAD));
	else
		prefetch_line((const void *)(at + COPY_FETCH_AHEAD));
	if (is_target && at % PAGE < PAGE_START)
		prefetch_line_for_later((const void *)(at + PAGE));
}

/* The first and the last copy overlap the others, which are aligned to the lines of the target. */
static ALWAYS_INLINE void
copy_cold(uint8_t *to, const uint8_t *from, size_t len, bool target_is_cold)
{
	const uintptr_t cold = (uintptr_t)(target_is_cold ? to : from);
	if (len < CACHE_LINE) {
		memcpy(to, from, len);
		return;
	}
	size_t at = -(uintptr_t)to % CACHE_LINE;
	memcpy(to, from, CACHE_LINE);
	for (; at + CACHE_LINE <= len; at += CACHE_LINE) {
		prefetch_cold(cold + at, target_is_cold);
		memcpy(to + at, from + at, CACHE_LINE);
	}
	prefetch_cold(cold + at, target_is_cold);
	memcpy(to + len - CACHE_LINE, from + len - CACHE_LINE, CACHE_LINE);
}

void
copy_fetching(uint8_t *to, const uint8_t *from, size_t len)
{
	copy_cold(to, from, len, false);
}

/* Whole lines only: a part of one would have to be read first, too. */
void
copy_stream_add(struct copy_stream *s, const uint8_t *from, size_t len)
{
	if (len < CACHE_LINE || s->prefetches) {
		write_pending(s);
		copy_cold(s->to, from, len, true);
		s->to += len;
		return;
	}
	uint8_t *to = s->to;
	size_t at = -((uintptr_t)to + s->pending) % CACHE_LINE;
	if (s->pending > 0) {
		memcpy(s->seam + CACHE_LINE, from, CACHE_LINE);
		stream_line(to, s->seam + at);
	} else if (at > 0) {
		memcpy(to, from, at);
	}
	for (to += s->pending + at; len - at >= CACHE_LINE; at += CACHE_LINE, to += CACHE_LINE)
		stream_line(to, from + at);
	s->to = to;
	s->pending = len - at;
	memcpy(s->seam, from + len - CACHE_LINE, CACHE_LINE);
}

void
copy_stream_end(struct copy_stream *s)
{
	write_pending(s);
#ifdef __SSE2__
	_mm_sfence(); /* later stores, which may hand the bytes to another thread, must not pass */
#endif
}

void
copy_streaming(void *to, const void *from, size_t len)
{
	uintptr_t gap = (uintptr_t)to - (uintptr_t)from;
	if (len < COPY_STREAMING_MIN || gap < len || -gap < len) {
		memmove(to, from, len);
		return;
	}
	struct copy_stream s = {.to = to, .prefetches = copy_streams_slowly()};
	copy_stream_add(&s, from, len);
	copy_stream_end(&s);
}
