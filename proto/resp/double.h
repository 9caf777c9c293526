/* proto/resp/double.h - a double as current Redis and Valkey reply it: a short text that reads back
 * as the same value. It uses neither printf nor the locale.
 *
 *     3.14 -> 3.14    1e17 -> 100000000000000000    1e21 -> 1e+21    0.00000015 -> 1.5e-7
 *     -0.0 -> -0    inf, -inf, nan
 */
#pragma once
#include <stddef.h>

#define DOUBLE_TEXT_MAX 26 /* a sign, 18 digits and 7 zeros; not terminated */

/* Writes the text without a terminating zero, and returns its length. */
size_t double_format(double value, char at[DOUBLE_TEXT_MAX]);
