/* proto/base/decimal.h - floating-point numbers to and from text, with exactly the results of libc.
 *
 * Numbers of usual size take a fraction of libc's time, because integers of 128 bits suffice for
 * them. For all others the caller asks libc.
 */
#pragma once
#include <stddef.h>

#define DECIMAL_TEXT_MAX 48

/* These write as "%.*Lf" and "%.*g" do, without a terminating zero, and return the length.
 * They return 0 for a number that they do not handle. precision is at least 1. */
size_t decimal_fixed(long double value, unsigned decimals, char at[DECIMAL_TEXT_MAX]);
size_t decimal_general(double value, unsigned precision, char at[DECIMAL_TEXT_MAX]);
/* These read "[-]digits[.digits]" as strtod() and strtold() do, from at most len bytes, and the
 * first also small exponents, as replies have them. They stop at any other byte, such as a zero.
 * They return the length of the number, or 0 if it has another form or too many digits. */
size_t decimal_read(const char *at, size_t len, double *value);
size_t decimal_read_long(const char *at, size_t len, long double *value);
