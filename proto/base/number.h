/* proto/base/number.h - integers as decimal text, the only way Redis writes and accepts them. */
#pragma once
#include <stddef.h>
#include <stdint.h>

#define NUMBER_SIZE_MAX 20 /* "-9223372036854775808" */

/* These write no terminating zero, and return the length: 1 to NUMBER_SIZE_MAX. */
size_t number_format(int64_t value, char at[NUMBER_SIZE_MAX]);
size_t number_format_unsigned(uint64_t value, char at[NUMBER_SIZE_MAX]);
/* Writes a value below 10,000 with leading zeros. */
void number_format_four(unsigned value, char at[4]);

/* Accepts only what number_format() can have written: no plus sign, no space, no leading zero, no
 * "-0", no overflow. Otherwise returns false and leaves *out alone. Redis: string2ll(). */
bool number_parse(const uint8_t *at, size_t len, int64_t *out);
