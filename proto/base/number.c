/* proto/base/number.c - formatting writes two digits per division, from the end; parsing is one
 * pass that checks every digit for overflow. */
#include "proto/base/number.h"

#include <string.h>

#include "proto/base/bytes.h"

static const char pairs[] = "00010203040506070809"
			    "10111213141516171819"
			    "20212223242526272829"
			    "30313233343536373839"
			    "40414243444546474849"
			    "50515253545556575859"
			    "60616263646566676869"
			    "70717273747576777879"
			    "80818283848586878889"
			    "90919293949596979899";

constexpr uint64_t EIGHT_DIGITS_END = 100'000'000;
constexpr uint64_t EACH_BYTE = UINT64_MAX / UINT8_MAX;

/* Returns the digits of a value below EIGHT_DIGITS_END as numbers, the first in the lowest byte.
 * Each step divides all parts of the word at once: by 10,000, by 100 and by 10. */
static inline uint64_t
eight_digits(uint64_t value)
{
	uint64_t parts = value / 10000 | value % 10000 << 32;
	uint64_t high = parts * 10486 >> 20 & UINT64_C(0x0000007f0000007f);
	parts = high | (parts - high * 100) << 16;
	high = parts * 103 >> 10 & UINT64_C(0x000f000f000f000f);
	return high | (parts - high * 10) << 8;
}

/* The value is below EIGHT_DIGITS_END. It writes nothing behind the last digit. */
static inline size_t
put_short(uint64_t value, char *at)
{
	if (value < 10) {
		*at = (char)('0' + value);
		return 1;
	}
	if (value < 1000) {
		size_t size = 2u + (value >= 100);
		*at = (char)('0' + value / 100);
		memcpy(at + size - 2, &pairs[value % 100 * 2], 2);
		return size;
	}
	uint64_t digits = eight_digits(value);
	unsigned zeros = (unsigned)__builtin_ctzll(digits) / 8;
	digits += '0' * EACH_BYTE;
	store_le32((uint8_t *)at, (uint32_t)(digits >> 8 * zeros));
	store_le32((uint8_t *)at + 4 - zeros, (uint32_t)(digits >> 32));
	return 8 - zeros;
}

static size_t
put_digits(uint64_t value, char *at)
{
	if (value < EIGHT_DIGITS_END)
		return put_short(value, at);
	uint64_t head = value / EIGHT_DIGITS_END;
	size_t size = head < EIGHT_DIGITS_END ? put_short(head, at) : put_digits(head, at);
	store_le64((uint8_t *)at + size, eight_digits(value % EIGHT_DIGITS_END) + '0' * EACH_BYTE);
	return size + 8;
}

void
number_format_four(unsigned value, char at[4])
{
	memcpy(at, &pairs[(size_t)value / 100 * 2], 2);
	memcpy(at + 2, &pairs[(size_t)value % 100 * 2], 2);
}

size_t
number_format_unsigned(uint64_t value, char at[NUMBER_SIZE_MAX])
{
	return put_digits(value, at);
}

size_t
number_format(int64_t value, char at[NUMBER_SIZE_MAX])
{
	if (value >= 0)
		return put_digits((uint64_t)value, at);
	at[0] = '-';
	return 1 + put_digits(0 - (uint64_t)value, at + 1);
}

/* Parses up to 20 digits. The caller has ruled out a leading zero. */
static bool
parse_magnitude(const uint8_t *at, size_t len, uint64_t *out)
{
	uint64_t value = 0;
	for (size_t i = 0; i < len; i++) {
		unsigned digit = (unsigned)at[i] - '0';
		if (digit > 9 || (i == NUMBER_SIZE_MAX - 1 && value > (UINT64_MAX - digit) / 10))
			return false;
		value = value * 10 + digit;
	}
	*out = value;
	return true;
}

bool
number_parse(const uint8_t *at, size_t len, int64_t *out)
{
	if (len == 1 && at[0] == '0') {
		*out = 0;
		return true;
	}
	if (len == 0 || len > NUMBER_SIZE_MAX)
		return false;
	bool negative = at[0] == '-';
	at += negative;
	len -= negative;
	uint64_t magnitude;
	uint64_t most = (uint64_t)INT64_MAX + negative;
	if (len == 0 || at[0] == '0' || !parse_magnitude(at, len, &magnitude) || magnitude > most)
		return false;
	*out = negative ? (int64_t)(0 - magnitude) : (int64_t)magnitude;
	return true;
}
