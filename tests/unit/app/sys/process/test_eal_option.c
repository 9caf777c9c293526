/* tests/unit/app/sys/process/test_eal_option.c - the spellings of DPDK's guide "EAL parameters". */
#include "app/sys/process/eal_option.h"

#include <getopt.h>
#include <string.h>

#include "tests/unit/runner.h"

#define WORDS_MAX 16

static int
split(char *line, char *argv[WORDS_MAX])
{
	int argc = 0;
	while (line != NULL)
		argv[argc++] = strsep(&line, " ");
	argv[argc] = NULL;
	return argc;
}

START_TEST(an_option_is_found_in_each_spelling_and_never_in_a_value)
{
	static const struct {
		const char *line;
		enum eal_option option;
		unsigned skipped;
		const char *expected;
	} cases[] = {
		{"pollis -a 1", EAL_ALLOW, 0, "1"},
		{"pollis -a1", EAL_ALLOW, 0, "1"},
		{"pollis -va 1", EAL_ALLOW, 0, "1"},
		{"pollis --allow=1", EAL_ALLOW, 0, "1"},
		{"pollis -a 1 --log-level 8 --allow 2", EAL_ALLOW, 1, "2"},
		{"pollis -a 1", EAL_ALLOW, 1, NULL},
		{"pollis -a", EAL_ALLOW, 0, NULL},
		{"pollis -- -a 1", EAL_ALLOW, 0, NULL},
		{"pollis -dlibrte_net_tap.so", EAL_LCORES, 0, NULL},
		{"pollis --file-prefix -main", EAL_MEMORY, 0, NULL},
		{"pollis -m 64 --no-huge", EAL_NO_HUGE, 0, ""},
		{"pollis --no-hpet", EAL_NO_HUGE, 0, NULL},
		{"pollis --no-hu", EAL_NO_HUGE, 0, ""},
		{"pollis --socket-limit 8 --socket-mem 1,2", EAL_SOCKET_MEMORY, 0, "1,2"},
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		char line[64], *argv[WORDS_MAX];
		int argc = split(strcpy(line, cases[i].line), argv);
		ck_assert_pstr_eq(eal_option(argc, argv, cases[i].option, cases[i].skipped),
				  cases[i].expected);
	}
}
END_TEST

/* It begins as EAL does. */
START_TEST(the_next_parser_finds_the_arguments_and_getopt_unchanged)
{
	char line[] = "pollis word -vv -l 1", *argv[WORDS_MAX];
	int argc = split(line, argv);
	ck_assert_str_eq(eal_option(argc, argv, EAL_LCORES, 0), "1");
	ck_assert_str_eq(argv[1], "word");
	optind = 1;
	ck_assert_int_eq(getopt(argc, argv, "vl:"), 'v');
}
END_TEST

int
main(void)
{
	return RUN_CASES("eal_option", an_option_is_found_in_each_spelling_and_never_in_a_value,
			 the_next_parser_finds_the_arguments_and_getopt_unchanged);
}
