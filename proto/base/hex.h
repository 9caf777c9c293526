/* proto/base/hex.h - bytes as lower-case hexadecimal digits, two for each. */
#pragma once
#include "proto/base/span.h"

/* Returns the value of a digit in either case, or -1. */
static inline int
hex_digit(uint8_t c)
{
	if (c >= '0' && c <= '9')
		return c - '0';
	c |= 0x20;
	return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* Writes 2 * bytes.len digits, without a terminating zero. */
static inline void
hex_encode(struct span bytes, uint8_t *text)
{
	static const uint8_t digits[] = "0123456789abcdef";
	for (size_t i = 0; i < bytes.len; i++) {
		text[2 * i] = digits[bytes.at[i] >> 4];
		text[2 * i + 1] = digits[bytes.at[i] & 15];
	}
}

/* Reads exactly size bytes. Returns false for any other text; the bytes may have changed then. */
static inline bool
hex_decode(struct span text, uint8_t *bytes, size_t size)
{
	if (text.len != 2 * size)
		return false;
	memset(bytes, 0, size);
	for (size_t i = 0; i < text.len; i++) {
		unsigned digit = text.at[i] - (unsigned)'0', letter = text.at[i] - (unsigned)'a';
		if (digit > 9 && letter > 5)
			return false;
		bytes[i / 2] = (uint8_t)(bytes[i / 2] << 4 | (digit <= 9 ? digit : letter + 10));
	}
	return true;
}
