/* tests/unit/proto/base/test_decimal.c - random numbers and texts, against libc. */
#include "proto/base/decimal.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base/prng.h"
#include "tests/unit/runner.h"

#define SEED   105
#define ROUNDS 100000u

/* Any bits, usual sizes, prices, exact ties, and the neighbours of powers of ten. */
static double
draw(struct prng *prng)
{
	uint64_t bits = prng_next(prng);
	double value, sign = prng_below(prng, 4) == 0 ? -1 : 1;
	switch (prng_below(prng, 5)) {
	case 0:
		memcpy(&value, &bits, sizeof(value));
		return value;
	case 1:
		return sign * ldexp((double)bits, (int)prng_below(prng, 140) - 135);
	case 2:
		return sign * (double)(bits % 1000000) / 100;
	case 3:
		return sign * ldexp((double)(bits >> prng_below(prng, 64)), -(int)(bits % 20));
	default:
		return sign * pow(10, (double)prng_below(prng, 24) - 6) *
		       (1 + ldexp((double)(bits % 9) - 4, -(int)prng_below(prng, 54)));
	}
}

START_TEST(numbers_are_written_as_libc_writes_them)
{
	struct prng prng;
	char ours[DECIMAL_TEXT_MAX + 1], theirs[DECIMAL_TEXT_MAX];
	unsigned handled = 0, handled_general = 0;
	prng_seed(&prng, SEED);
	for (unsigned i = 0; i < ROUNDS; i++) {
		double value = draw(&prng);
		unsigned digits = 1 + (unsigned)prng_below(&prng, 17);
		ours[decimal_general(value, digits, ours)] = '\0';
		snprintf(theirs, sizeof(theirs), "%.*g", (int)digits, value);
		handled_general += ours[0] != '\0';
		if (ours[0] != '\0' && strcmp(ours, theirs) != 0)
			ck_abort_msg("%a with %u digits: %s, not %s", value, digits, ours, theirs);
		long double sum = i % 2 == 0 ? value : (long double)value + draw(&prng);
		digits = (unsigned)prng_below(&prng, 20);
		ours[decimal_fixed(sum, digits, ours)] = '\0';
		if (ours[0] == '\0')
			continue;
		handled++;
		snprintf(theirs, sizeof(theirs), "%.*Lf", (int)digits, sum);
		if (strcmp(ours, theirs) != 0)
			ck_abort_msg("%La with %u decimals: %s, not %s", sum, digits, ours, theirs);
	}
	ck_assert_uint_gt(handled, ROUNDS / 4);
	ck_assert_uint_gt(handled_general, ROUNDS / 4);
}
END_TEST

static char *
add_digits(char *at, struct prng *prng)
{
	const char *digits = prng_below(prng, 3) == 0 ? "0000099995" : "0123456789";
	for (uint64_t n = prng_below(prng, 1 + prng_below(prng, 24)); n > 0; n--)
		*at++ = digits[prng_below(prng, 10)];
	return at;
}

static void
draw_text(struct prng *prng, char *at)
{
	static const char *const ends[] = {"",    "",   "",  "",   ",",   " ",     "e3", "E-2",
					   "x1f", ".5", "e", "e+", "e-0", "e+007", "e1e"};
	if (prng_below(prng, 4) == 0) { /* halfway between two doubles, or nearly */
		uint64_t odd = UINT64_C(1) << 53 | prng_next(prng) >> 11 | 1;
		sprintf(at, "%.3Lf", ldexpl((long double)odd, (int)prng_below(prng, 8) - 4));
		return;
	}
	if (prng_below(prng, 6) == 0) {
		sprintf(at, "%.*e", (int)prng_below(prng, 20), draw(prng));
		return;
	}
	if (prng_below(prng, 4) == 0)
		*at++ = '-';
	at = add_digits(at, prng);
	if (prng_below(prng, 4) > 0) {
		*at++ = '.';
		at = add_digits(at, prng);
	}
	sprintf(at, "%s", ends[prng_below(prng, sizeof(ends) / sizeof(ends[0]))]);
}

START_TEST(texts_are_read_as_libc_reads_them)
{
	struct prng prng;
	char text[64], *end;
	unsigned handled = 0, handled_long = 0;
	prng_seed(&prng, SEED);
	for (unsigned i = 0; i < ROUNDS; i++) {
		double value;
		long double long_value;
		draw_text(&prng, text);
		size_t most = i % 2 == 0 ? SIZE_MAX : strlen(text);
		size_t len = decimal_read(text, most, &value);
		handled += len > 0;
		if (len > 0 && (strtod(text, &end) != value || end != text + len ||
				!signbit(value) != (text[0] != '-')))
			ck_abort_msg("%s is read as %a", text, value);
		len = decimal_read_long(text, most, &long_value);
		handled_long += len > 0;
		if (len > 0 && (strtold(text, &end) != long_value || end != text + len ||
				!signbit(long_value) != (text[0] != '-')))
			ck_abort_msg("%s is read as %La", text, long_value);
	}
	ck_assert_uint_gt(handled, ROUNDS / 4);
	ck_assert_uint_gt(handled_long, ROUNDS / 4);
	ck_assert_uint_eq(decimal_read("1.2345678901e+6", SIZE_MAX, &(double){0}), 15);
}
END_TEST

int
main(void)
{
	return RUN_CASES("decimal", numbers_are_written_as_libc_writes_them,
			 texts_are_read_as_libc_reads_them);
}
