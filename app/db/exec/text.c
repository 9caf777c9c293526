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

#define DECIMAL_DIGITS_MAX 19u                 /* so many fit in 64 bits */
#define EXACT_MAX          (UINT64_C(1) << 53) /* a double holds all integers up to this */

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

/* Parses "[-]digits[.digits]" with at most DECIMAL_DIGITS_MAX digits, several times as fast as
 * strtod() and with its result. Returns false for any other text. */
static bool
parse_decimal(struct span word, double *value)
{
	bool negative = word.len > 0 && word.at[0] == '-', has_point = false;
	uint64_t digits = 0, scale = 1;
	unsigned count = 0;
	for (size_t i = negative; i < word.len; i++) {
		unsigned digit = (unsigned)word.at[i] - '0';
		if (word.at[i] == '.' && !has_point) {
			has_point = true;
			continue;
		}
		if (digit > 9 || ++count > DECIMAL_DIGITS_MAX)
			return false;
		digits = digits * 10 + digit;
		scale *= has_point ? 10 : 1;
	}
	*value = (double)digits;
	if (digits <= EXACT_MAX) {
		*value /= (double)scale; /* both are exact, so only the quotient is rounded */
	} else if (scale > 1) {
		/* The quotient has at least 63 bits, and its last one also stands for the
		 * remainder. So it is rounded only once, by the conversion. */
		int up = __builtin_clzll(digits), down = __builtin_clzll(scale);
		__uint128_t dividend = (__uint128_t)(digits << up) << 63;
		uint64_t divisor = scale << down, quotient = (uint64_t)(dividend / divisor);
		quotient |= (__uint128_t)quotient * divisor != dividend;
		*value = ldexp((double)quotient, down - up - 63);
	}
	*value = negative ? -*value : *value;
	return count > 0;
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
	if (!copy_word(word, text))
		return false;
	*value = strtod(text, &end);
	return *end == '\0' && !isnan(*value);
}

bool
double_parse_weight(struct span word, double *value)
{
	errno = 0;
	return double_parse_edge(word, value) && errno != ERANGE;
}

bool
float_parse(struct span word, long double *value)
{
	char text[FLOAT_TEXT_MAX], *end;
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
	int n = snprintf(at, size, "%.17Lf", value);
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
