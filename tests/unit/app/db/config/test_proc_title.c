/* tests/unit/app/db/config/test_proc_title.c - titles that redis-server 7.0.15 makes of the same
 * templates, but for its name. */
#include "app/db/config/proc_title.h"

#include <string.h>

#include "app/db/config/config.h"
#include "tests/unit/runner.h"

START_TEST(a_template_becomes_the_title_that_redis_server_shows)
{
	static const struct {
		const char *template, *title;
	} cases[] = {
		{"{title} {listen-addr} {server-mode}", "/usr/bin/pollis 10.77.0.2:6379"},
		{"a{{b}c {port}", "a{b}c 6379"},
		{"{config-file}", "-"},
		{"{tls-port}{unixsocket}}", "0}"},
		{"{nosuch}", NULL},
		{"x{port", NULL},
		{"   ", NULL},
		{"}{port}{", NULL},
		{"", NULL},
	};
	struct config config;
	char title[64], error[CONFIG_ERROR_MAX];
	ck_assert(config_init(&config));
	ck_assert_int_eq(config_set(&config, "ip", "10.77.0.2/24", true, error), CONFIG_OK);
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		enum config_result result =
			config_set(&config, "proc-title-template", cases[i].template, true, error);
		if (cases[i].title == NULL) {
			ck_assert_int_eq(result, CONFIG_BAD_VALUE);
			continue;
		}
		ck_assert_int_eq(result, CONFIG_OK);
		ck_assert(proc_title(&config, "/usr/bin/pollis", title, sizeof(title)));
		ck_assert_str_eq(title, cases[i].title);
		ck_assert(!proc_title(&config, "/usr/bin/pollis", title, strlen(title)));
	}
	config_free(&config);
}
END_TEST

int
main(void)
{
	return RUN_CASES("proc_title", a_template_becomes_the_title_that_redis_server_shows);
}
