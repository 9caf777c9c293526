/* app/db/exec/text.c - appends with vsnprintf(), and parses and formats floating-point numbers as
 * Redis does. */
#include "app/db/exec/text.h"

#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "app/db/store/buffer.h"
#include "proto/base/decimal.h"

#define FLOAT_DECIMALS 17

bool
text_open(struct text *t, struct allocator *allocator, size_t size)
{
	*t = (struct text){
		.at = allocator->alloc(allocator, size), .size = size, .allocator = allocator};
	return t->at != NULL;
}

void
text_close(struct text *t)
{
	t->allocator->release(t->allocator, t->at, t->size);
	t->at = NULL;
}

/* Returns false if the text cannot grow; the piece is then left out. */
static bool
grow(struct text *t, size_t more)
{
	struct buffer b = {(uint8_t *)t->at, t->len, t->size};
	bool grown = t->allocator != NULL && buffer_reserve(&b, t->allocator, more + 1);
	t->failed |= t->allocator != NULL && !grown;
	t->at = (char *)b.at;
	t->size = b.size;
	return grown;
}

void
text_add(struct text *t, const char *format, ...)
{
	va_list args;
	int n;
	do {
		va_start(args, format);
		n = vsnprintf(t->at + t->len, t->size - t->len, format, args);
		va_end(args);
	} while (n > 0 && (size_t)n >= t->size - t->len && grow(t, (size_t)n));
	if (n > 0 && (size_t)n < t->size - t->len)
		t->len += (size_t)n;
}

void
text_quote(struct span key, char *at, size_t size)
{
	size_t len = 0, i = 0;
	at[len++] = '"';
	for (; key.at != NULL && i < key.len && len + sizeof("\\xff\"...") <= size; i++) {
		uint8_t c = key.at[i];
		bool is_plain = c >= ' ' && c <= '~' && strchr("\"\\,=", c) == NULL;
		len += (size_t)snprintf(at + len, size - len, is_plain ? "%c" : "\\x%02x", c);
	}
	snprintf(at + len, size - len, "\"%s", i < key.len ? "..." : "");
}

static bool
copy_word(struct span word, char text[FLOAT_TEXT_MAX])
{
	if (word.len >= FLOAT_TEXT_MAX)
		return false;
	if (word.len > 0)
		memcpy(text, word.at, word.len);
	text[word.len] = '\0';
	return true;
}

static bool
parse_decimal(struct span word, double *value)
{
	return word.len > 0 && decimal_read((const char *)word.at, word.len, value) == word.len;
}

bool
double_parse(struct span word, double *value)
{
	char text[FLOAT_TEXT_MAX], *end;
	if (parse_decimal(word, value))
		return true;
	if (word.len == 0 || isspace(word.at[0]) || !copy_word(word, text))
		return false;
	errno = 0;
	*value = strtod(text, &end);
	if (errno == ERANGE && (isinf(*value) || *value == 0))
		return false;
	return end == text + word.len && !isnan(*value);
}

bool
double_parse_edge(struct span word, double *value)
{
	char text[FLOAT_TEXT_MAX], *end;
	if (parse_decimal(word, value))
		return true;
	if (!copy_word(word, text))
		return false;
	*value = strtod(text, &end);
	return *end == '\0' && !isnan(*value);
}

bool
double_parse_weight(struct span word, double *value)
{
	errno = 0;
	return double_parse_edge(word, value) &&
	       (errno != ERANGE || fpclassify(*value) == FP_SUBNORMAL);
}

bool
double_is_portable(struct span word)
{
	if (word.len == 0 || isspace(word.at[0]))
		return false;
	for (size_t i = 0; i < word.len; i++)
		if (word.at[i] == '\0' || word.at[i] == 'x' || word.at[i] == 'X')
			return false;
	return true;
}

bool
float_parse(struct span word, long double *value)
{
	char text[FLOAT_TEXT_MAX], *end;
	if (word.len > 0 && decimal_read_long((const char *)word.at, word.len, value) == word.len)
		return true;
	if (word.len == 0 || word.at[0] == ' ' || !copy_word(word, text))
		return false;
	errno = 0;
	*value = strtold(text, &end);
	if (errno == ERANGE && (isinf(*value) || *value == 0))
		return false;
	return *end == '\0' && strlen(text) == word.len && !isnan(*value);
}

size_t
float_format(long double value, char *at, size_t size)
{
	int n = size >= DECIMAL_TEXT_MAX ? (int)decimal_fixed(value, FLOAT_DECIMALS, at) : 0;
	if (n == 0)
		n = snprintf(at, size, "%.*Lf", FLOAT_DECIMALS, value);
	if (n < 0 || (size_t)n >= size)
		return 0;
	size_t len = (size_t)n;
	if (memchr(at, '.', len) != NULL) {
		while (at[len - 1] == '0')
			len--;
		len -= at[len - 1] == '.';
	}
	if (len == 2 && at[0] == '-' && at[1] == '0')
		at[0] = '0', len = 1;
	return len;
}
