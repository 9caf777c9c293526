/* tests/unit/app/sys/start/test_launch.c - each form of the command line, and what it comes
 * to. */
#include "app/sys/start/launch.h"

#include <string.h>

#include "tests/unit/runner.h"

#define WORDS_MAX 16

/* A text with blanks into argv. */
static int
split(char *text, char **argv)
{
	char *rest;
	int argc = 0;
	for (char *word = strtok_r(text, " ", &rest); word != NULL;
	     word = strtok_r(NULL, " ", &rest))
		argv[argc++] = word;
	return argc;
}

static void
expect(char *const *words, int count, const char *expected)
{
	char text[256] = "";
	for (int i = 0; i < count; i++) {
		strcat(text, i > 0 ? " " : "");
		strcat(text, words[i]);
	}
	ck_assert_str_eq(text, expected);
}

START_TEST(a_file_may_stand_first_as_with_redis_server)
{
	static const struct {
		const char *line, *from_file, *eal, *options;
	} cases[] = {
		{"pollis -l 0,1 -m 64 -- --ip 10.0.0.1/24 --port 1", "", "pollis -l 0,1 -m 64",
		 "--ip 10.0.0.1/24 --port 1"},
		{"pollis -l 0,1 -- --config f", "-m 99", "pollis -l 0,1", "--config f"},
		{"pollis -- --config f", "-m 99", "pollis -m 99", "--config f"},
		{"pollis f", " -l  0,1\t-m 9 ", "pollis -l 0,1 -m 9", "f"},
		{"pollis f --port 1 --save", "-m 9", "pollis -m 9", "f --port 1 --save"},
		{"pollis f -m 1 -- --port 1", "-m 9", "pollis -m 1", "f --port 1"},
		{"pollis -l 0,1", "", "pollis -l 0,1", ""},
		{"pollis --port 1 --include f", "-m 9", "pollis -m 9", "--port 1 --include f"},
		{"pollis --config f", "-m 9", "pollis -m 9", "--config f"},
		{"pollis --ip x", "-m 9", "pollis -m 9", "--ip x"},
		{"pollis --port 1", "", "pollis", "--port 1"},
		{"pollis", "", "pollis", ""},
		{"pollis --", "", "pollis", ""},
		{"pollis f", "x", "pollis x", "f"},
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		char line[128], *argv[WORDS_MAX] = {NULL};
		struct launch launch;
		strcpy(line, cases[i].line);
		int argc = split(line, argv);
		ck_assert(launch_read(&launch, argc, argv));
		memset(line, 'x', sizeof(line) - 1); /* a title is written over it */
		ck_assert(launch_take_eal(&launch, cases[i].from_file));
		expect(launch.eal, launch.eal_count, cases[i].eal);
		ck_assert_ptr_null(launch.eal[launch.eal_count]);
		expect(launch.options, launch.option_count, cases[i].options);
		launch_free(&launch);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("launch", a_file_may_stand_first_as_with_redis_server);
}
