/* tests/unit/app/db/script/test_first_line.c - the refusals and limits of a script's "#!" line. */
#include "app/db/script/first_line.h"

#include <string.h>

#include "tests/unit/runner.h"

static struct first_line line;
static uint8_t text[FIRST_LINE_MAX + 1];

/* Reads "#!" and more words, padded with blanks to size bytes with the line feed. */
static enum first_line_result
read_line(size_t words, size_t size)
{
	memset(text, ' ', size);
	text[0] = '#';
	text[1] = '!';
	for (size_t i = 1; i < words; i++)
		text[2 * i + 1] = 'w';
	text[size - 1] = '\n';
	return first_line_read((struct span){text, size}, &line);
}

/* Redis: evalExtractShebangFlags(). */
START_TEST(a_line_needs_its_end_and_closed_quotes)
{
	ck_assert_int_eq(first_line_read(SPAN("#!lua"), &line), FIRST_LINE_ENDLESS);
	ck_assert_int_eq(first_line_read(SPAN("#!lua \"a\n\""), &line), FIRST_LINE_BROKEN);
	ck_assert_int_eq(first_line_read(SPAN("#!lua \"a b\"\n"), &line), FIRST_LINE_OK);
	ck_assert_str_eq(line.words[1], "a b");
}
END_TEST

START_TEST(one_byte_or_word_beyond_the_limit_is_refused)
{
	ck_assert_int_eq(read_line(FIRST_LINE_WORDS, FIRST_LINE_MAX), FIRST_LINE_OK);
	ck_assert_uint_eq(line.count, FIRST_LINE_WORDS);
	ck_assert_int_eq(read_line(FIRST_LINE_WORDS + 1, FIRST_LINE_MAX), FIRST_LINE_BROKEN);
	ck_assert_int_eq(read_line(FIRST_LINE_WORDS, FIRST_LINE_MAX + 1), FIRST_LINE_BROKEN);
}
END_TEST

int
main(void)
{
	return RUN_CASES("first_line", a_line_needs_its_end_and_closed_quotes,
			 one_byte_or_word_beyond_the_limit_is_refused);
}
