/* proto/base/span.h - a view of bytes: their address and how many they are.
 *
 * A span does not own its bytes. The function that returns one says how long they live.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <strings.h>

struct span {
	const uint8_t *at;
	size_t len;
};

/* A string literal as a span, without its terminating zero. */
#define SPAN(literal) ((struct span){(const uint8_t *)(literal), sizeof(literal) - 1})

/* Returns a C string as a span, without its terminating zero. NULL gives an empty span. */
static inline struct span
span_of(const char *text)
{
	return (struct span){(const uint8_t *)text, text != NULL ? strlen(text) : 0};
}

static inline bool
span_equal(struct span a, struct span b)
{
	return a.len == b.len && (a.len == 0 || memcmp(a.at, b.at, a.len) == 0);
}

/* Compares as strncasecmp(), which stops at a zero byte that both have. */
static inline bool
span_equal_nocase(struct span a, struct span b)
{
	return a.len == b.len &&
	       (a.len == 0 || strncasecmp((const char *)a.at, (const char *)b.at, a.len) == 0);
}

/* Orders by bytes. If one begins with the other, the shorter one comes first. */
static inline bool
span_is_before(struct span a, struct span b)
{
	size_t common = a.len < b.len ? a.len : b.len;
	int order = common > 0 ? memcmp(a.at, b.at, common) : 0;
	return order != 0 ? order < 0 : a.len < b.len;
}

static inline bool
span_begins(struct span text, struct span word)
{
	return text.len >= word.len && (word.len == 0 || memcmp(text.at, word.at, word.len) == 0);
}
