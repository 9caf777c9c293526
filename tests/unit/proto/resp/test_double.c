/* tests/unit/proto/resp/test_double.c - texts of Valkey 9.1, and comparisons with the C library. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base/prng.h"
#include "proto/resp/double.h"
#include "tests/unit/runner.h"

#define SEED         20240229
#define RANDOM_COUNT 60000
#define TEXT_SIZE    64
/* Grisu2 computes with 11 more bits than a double has, and is off by up to 2 of at least 1024 units
 * between neighbouring doubles. This share of that distance also covers strtold()'s rounding. */
#define GRISU_ERROR (1.0L / 256)

static const char *
format(double value)
{
	static char text[DOUBLE_TEXT_MAX + 1];
	memset(text, '#', sizeof(text));
	size_t len = double_format(value, text);
	ck_assert_uint_le(len, DOUBLE_TEXT_MAX);
	text[len] = '\0';
	return text;
}

START_TEST(doubles_are_written_as_valkey_writes_them)
{
	static const struct {
		double value;
		const char *expected; /* ZSCORE of Valkey 9.1.0 */
	} lines[] = {
		{0, "0"},
		{1, "1"},
		{-1, "-1"},
		{1.5, "1.5"},
		{3.14, "3.14"},
		{0.1, "0.1"},
		{0.30000000000000004, "0.30000000000000004"},
		{2.5e10, "25000000000"},
		{9007199254740992, "9007199254740992"},
		{1e17, "100000000000000000"},
		{4611686018427387904.0, "4611686018427387904"},
		{4611686018427388928.0, "4611686018427389000"},
		{-9223372036854775808.0, "-9223372036854776000"},
		{1e21, "1e+21"},
		{1e23, "99999999999999990000000"},
		{-1.2345678901234567e23, "-123456789012345670000000"},
		{1.2345678901234567e24, "1.2345678901234568e+24"},
		{1e300, "1e+300"},
		{-1.7976931348623157e308, "-1.7976931348623157e+308"},
		{0.0001, "0.0001"},
		{0.000001, "0.000001"},
		{0.0000001, "1e-7"},
		{1.5e-7, "1.5e-7"},
		{0.0012345678, "0.0012345678"},
		{0.00012345678, "1.2345678e-4"},
		{12345.1234567, "1.23451234567e+4"},
		{1234.1234567, "1234.1234567"},
		{1125899906842624.25, "1125899906842624.3"},
		{5e-324, "5e-324"},
		{2.2250738585072014e-308, "2.2250738585072014e-308"},
		{-0.0, "-0"},
		{INFINITY, "inf"},
		{-INFINITY, "-inf"},
		{NAN, "nan"},
		{-NAN, "nan"},
	};
	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++)
		ck_assert_str_eq(format(lines[i].value), lines[i].expected);
}
END_TEST

static void
check_round_trip(double value)
{
	const char *text = format(value);
	if (strtod(text, NULL) != value)
		ck_abort_msg("%a is written as %s", value, text);
}

START_TEST(powers_of_two_and_ten_read_back)
{
	for (int e = -1074; e <= 1023; e++) {
		check_round_trip(ldexp(1, e));
		check_round_trip(nextafter(ldexp(1, e), 0));
		check_round_trip(-nextafter(ldexp(1, e), INFINITY));
	}
	for (int e = -323; e <= 308; e++) {
		check_round_trip(pow(10, e));
		check_round_trip(nextafter(pow(10, e), 0));
	}
}
END_TEST

START_TEST(random_doubles_read_back)
{
	struct prng prng;
	prng_seed(&prng, SEED);
	for (int i = 0; i < RANDOM_COUNT; i++) {
		uint64_t bits = prng_next(&prng);
		double value;
		memcpy(&value, &bits, sizeof(value));
		if (isnan(value))
			continue;
		check_round_trip(value);
		check_round_trip((double)(int64_t)prng_next(&prng) /
				 (double)(1ull << prng_below(&prng, 64)));
		check_round_trip((double)prng_below(&prng, 10000000) / 1000);
	}
}
END_TEST

/* Counts the digits from the first to the last one that is not 0. */
static int
significant_digits(const char *text)
{
	int seen = 0, count = 0;
	for (; *text != '\0' && *text != 'e'; text++) {
		seen += *text != '.' && (seen > 0 || *text != '0');
		count = *text >= '1' ? seen : count;
	}
	return count;
}

static long double
rounded_by_libc(double value, int digits)
{
	char text[TEXT_SIZE];
	snprintf(text, sizeof(text), "%.*e", digits - 1, value);
	return strtold(text, NULL);
}

/* Whether the decimal reads back as the value even if it is off by Grisu2's error. */
static bool
safely_reads_back(long double decimal, double value, long double error)
{
	return (double)(decimal - error) == value && (double)(decimal + error) == value;
}

/* Writes libc's digits in the notation that Redis chooses: emit_digits() in fpconv_dtoa.c. */
static void
write_as_redis(long double decimal, int digits, char text[TEXT_SIZE])
{
	snprintf(text, TEXT_SIZE, "%.*Le", digits - 1, decimal);
	char *e = strchr(text, 'e');
	int exponent = (int)strtol(e + 1, NULL, 10), decimals = digits - 1 - exponent;
	if (decimals <= 0 && abs(exponent) < digits + 7) {
		memmove(text + 1, text + 2, (size_t)digits - 1);
		memset(text + digits, '0', (size_t)-decimals);
		text[digits - decimals] = '\0';
	} else if (decimals > 0 && (decimals < 7 || abs(exponent) < 4)) {
		snprintf(text, TEXT_SIZE, "%.*Lf", decimals, decimal);
	} else {
		sprintf(e, "e%+d", exponent);
	}
}

/* value is not negative. */
static void
check_digits(double value)
{
	char expected[TEXT_SIZE];
	const char *text = format(value);
	if (value <= 0x1p62 && value == floor(value)) {
		snprintf(expected, sizeof(expected), "%.0f", value);
		ck_assert_str_eq(text, expected);
		return;
	}
	int digits = significant_digits(text);
	long double error = (value - nextafter(value, 0)) * GRISU_ERROR;
	long double ours = strtold(text, NULL), nearest = rounded_by_libc(value, digits);
	check_round_trip(value);
	if (digits > 1 && safely_reads_back(rounded_by_libc(value, digits - 1), value, error))
		ck_abort_msg("%a is written as %s, but fewer digits read back", value, text);
	if (fabsl(ours - value) > fabsl(nearest - value) + error &&
	    safely_reads_back(nearest, value, error))
		ck_abort_msg("%a is written as %s, but %.*e is nearer", value, text, digits - 1,
			     value);
	write_as_redis(ours, digits, expected);
	ck_assert_str_eq(format(value), expected);
}

START_TEST(random_doubles_have_the_shortest_and_nearest_digits)
{
	struct prng prng;
	char text[TEXT_SIZE];
	prng_seed(&prng, SEED);
	for (int i = 0; i < RANDOM_COUNT / 4; i++) {
		double mantissa = (double)(prng_next(&prng) >> 11);
		check_digits(ldexp(mantissa, (int)prng_below(&prng, 2080) - 1110));
		/* 1 to 17 digits end at each place of a group of four, in each notation. */
		snprintf(text, sizeof(text), "%.*e", i % 17,
			 ldexp(mantissa, (int)prng_below(&prng, 140) - 100));
		check_digits(strtod(text, NULL));
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("resp double", doubles_are_written_as_valkey_writes_them,
			 powers_of_two_and_ten_read_back, random_doubles_read_back,
			 random_doubles_have_the_shortest_and_nearest_digits);
}
