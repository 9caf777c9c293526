/* proto/base/prefetch.h - prefetches the cache lines of the bytes [from, end). Nothing is read, so
 * the memory may belong to another thread, or to nobody. */
#pragma once
#include <stdint.h>

#define CACHE_LINE ((uintptr_t)64)

/* gcc takes a function that does nothing but __builtin_prefetch() for pure, and deletes its calls.
 * The empty statement counts as an effect. */
static inline __attribute__((always_inline)) void
prefetch_line(const void *at)
{
	__builtin_prefetch(at);
	__asm__ volatile("");
}

/* This fills the second-level cache, and need not displace anything from the first. */
static inline __attribute__((always_inline)) void
prefetch_line_for_later(const void *at)
{
	__builtin_prefetch(at, 0, 2);
	__asm__ volatile("");
}

static inline void
prefetch_to_read(const void *from, const void *end)
{
	for (uintptr_t at = (uintptr_t)from & ~(CACHE_LINE - 1); at < (uintptr_t)end;
	     at += CACHE_LINE)
		prefetch_line((const void *)at);
}

/* This takes the line from other cores at once. A shared copy would cost a second exchange. */
static inline void
prefetch_line_to_write(const void *at)
{
	/* The compiler emits PREFETCHW only for some values of -march. */
#if defined(__x86_64__) && defined(__clang__)
	__asm__("prefetchw %0" : : "m"(*(const char *)at));
#elif defined(__x86_64__)
	__asm__("prefetchw %a0" : : "p"(at));
#else
	__builtin_prefetch(at, 1);
	__asm__ volatile("");
#endif
}

static inline void
prefetch_to_write(const void *from, const void *end)
{
	for (uintptr_t at = (uintptr_t)from & ~(CACHE_LINE - 1); at < (uintptr_t)end;
	     at += CACHE_LINE)
		prefetch_line_to_write((const void *)at);
}
