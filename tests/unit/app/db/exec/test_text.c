/* tests/unit/app/db/exec/test_text.c - double_parse() beside the C library's strtod(). */
#include "app/db/exec/text.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base/prng.h"
#include "tests/unit/runner.h"

static void
check_text(const char *text)
{
	char *end;
	double got = 0, want = strtod(text, &end);
	bool parsed = double_parse(span_of(text), &got);
	uint64_t got_bits, want_bits;
	memcpy(&got_bits, &got, sizeof(got));
	memcpy(&want_bits, &want, sizeof(want));
	if (parsed != (end != text && *end == '\0') || (parsed && got_bits != want_bits))
		ck_abort_msg("%s gives %a, and not %a", text, got, want);
}

START_TEST(edges_are_parsed_as_by_strtod)
{
	char texts[] = "- . -. 0 -0 -0.0 1. .5 -.5 1.2.3 --1 1- +1 1e3 0x10 007 "
		       "9007199254740993 9007199254740993.0 9007199254740993.001 "
		       "4503599627370496.5 4503599627370497.5 9999999999999999999 "
		       "18446744073709551616 .0000000000000000001 .9999999999999999999";
	for (char *rest = texts; rest != NULL;)
		check_text(strsep(&rest, " "));
	check_text("");
}
END_TEST

START_TEST(decimals_are_rounded_as_by_strtod)
{
	struct prng prng;
	char text[32];
	prng_seed(&prng, 1);
	for (unsigned i = 0; i < 300000; i++) {
		size_t len = 1 + prng_below(&prng, 22);
		for (size_t k = 0; k < len; k++)
			text[k] = (char)('0' + prng_below(&prng, 10));
		text[len] = '\0';
		if (i % 4 > 0)
			text[prng_below(&prng, len)] = '.';
		if (i % 3 == 0)
			text[0] = '-';
		check_text(text);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("text", edges_are_parsed_as_by_strtod, decimals_are_rounded_as_by_strtod);
}
