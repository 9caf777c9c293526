/* tests/unit/app/db/exec/test_text.c - double_parse() and span_is() beside the C library. */
#include "app/db/exec/text.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "app/db/exec/handler.h"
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

/* Both are copied to memory of exactly their size. */
static void
check_word(const uint8_t *word, size_t len, const char *text)
{
	uint8_t *exact_word = memcpy(malloc(len), word, len);
	char *exact_text = strdup(text);
	bool want = len == strlen(text) && strncasecmp(text, (const char *)word, len) == 0;
	if (span_is((struct span){exact_word, len}, exact_text) != want)
		ck_abort_msg("\"%.*s\" and \"%s\": expected %d", (int)len, word, text, want);
	free(exact_word);
	free(exact_text);
}

/* Each pair of bytes is placed in a random word and text that otherwise differ only in case. */
START_TEST(words_are_compared_as_by_strncasecmp)
{
	struct prng prng;
	uint8_t word[20];
	char text[sizeof(word)];
	prng_seed(&prng, 1);
	for (int pair = 0; pair < 256 * 256; pair++) {
		size_t len = 1 + prng_below(&prng, sizeof(word) - 1), at = prng_below(&prng, len);
		for (size_t k = 0; k <= len; k++) {
			word[k] = (uint8_t)(1 + prng_below(&prng, 255));
			text[k] = (char)tolower(word[k]);
		}
		word[at] = (uint8_t)(pair % 256);
		text[at] = (char)tolower(pair / 256);
		text[len] = '\0';
		for (size_t word_len = len - 1; word_len <= len + 1; word_len++)
			check_word(word, word_len, text);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("text", edges_are_parsed_as_by_strtod, decimals_are_rounded_as_by_strtod,
			 words_are_compared_as_by_strncasecmp);
}
