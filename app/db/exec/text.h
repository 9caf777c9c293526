/* app/db/exec/text.h - a text builder for INFO and other reports, and floating-point numbers as
 * text.
 *
 * A text of fixed size leaves out whole any piece that does not fit, so that it stays well-formed.
 * A text from text_open() grows instead, and sets failed if there is no memory.
 */
#pragma once
#include <stddef.h>

#include "proto/base/span.h"

struct allocator;

struct text {
	char *at;
	size_t size, len;
	struct allocator *allocator; /* NULL: the text has a fixed size */
	bool failed;                 /* there was no memory: a piece is missing */
};

/* Opens a text that grows from size bytes, or returns false without memory. Only such a text needs
 * text_close(). */
bool text_open(struct text *t, struct allocator *allocator, size_t size);
void text_close(struct text *t);

/* Appends a piece, which may move t->at. Only the first t->len bytes count: no zero need follow
 * them. */
void __attribute__((format(printf, 2, 3))) text_add(struct text *t, const char *format, ...);

/* Quotes a key as redis-cli reads it, as a C string. Dots follow one that is cut short. Commas and
 * equals signs are escaped too, because clients split a field of INFO there. */
void text_quote(struct span key, char *at, size_t size);

/* This is the size of the longest long double without an exponent, including its zero. */
#define FLOAT_TEXT_MAX ((size_t)5 * 1024)

/* Parses a long double as Redis does: the whole word, no leading space, not NaN. */
bool float_parse(struct span word, long double *value);
/* Parses a double by the same rules. */
bool double_parse(struct span word, double *value);
/*
 * Parses a bound of a score range. Unlike double_parse(), it accepts leading spaces, reads an empty
 * word as 0 and an overflow as infinity, and stops at a zero byte.
 */
bool double_parse_edge(struct span word, double *value);
/* Parses a weight of SORT: as double_parse_edge(), but refuses overflow and underflow to 0. */
bool double_parse_weight(struct span word, double *value);
/* Returns false for the forms of a number that some stock servers refuse: an empty word, a leading
 * space, hexadecimal digits, and a zero byte. Replicas must not get them. */
bool double_is_portable(struct span word);
/* Formats without exponent or trailing zeros, and not as a C string. Returns the length; 0 if it
 * does not fit. */
size_t float_format(long double value, char *at, size_t size);
