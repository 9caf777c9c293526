/* tests/unit/app/db/cmd/admin/test_info.c - INFO is whole however long it is; subcommands are
 * counted by name. Expected texts are redis-server 7.0.15's. */
#include "app/db/cmd/admin/memory_report.h"
#include "app/db/exec/text.h"
#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/runner.h"

static uint64_t ticks;

static uint64_t
look(void)
{
	return ticks += 7000;
}

static struct server_fixture *
server_fixture_with_clock(unsigned members)
{
	struct server_fixture *d = server_fixture_open(members);
	for (unsigned i = 0; i < members; i++) {
		d->group.servers[i]->hooks.process.ticks = look;
		d->group.servers[i]->hooks.process.ticks_per_us = 1000;
	}
	return d;
}

START_TEST(subcommands_are_counted_by_name)
{
	struct server_fixture *d = server_fixture_with_clock(2);
	say(d, "CONFIG GET hz");
	say(d, "CONFIG GET hz");
	say(d, "CONFIG GET");
	say(d, "CONFIG");
	say(d, "CONFIG NOSUCH x");
	say(d, "COMMAND COUNT");
	const char *info = say(d, "INFO commandstats latencystats");
	ck_assert_ptr_nonnull(strstr(info, "cmdstat_config|get:calls=2,usec=14,usec_per_call=7.00,"
					   "rejected_calls=1,failed_calls=0\r\n"));
	ck_assert_ptr_nonnull(strstr(info, "cmdstat_config:calls=0,usec=0,usec_per_call=0.00,"
					   "rejected_calls=1,failed_calls=0\r\n"));
	ck_assert_ptr_nonnull(strstr(info, "cmdstat_command|count:calls=1,"));
	ck_assert_ptr_nonnull(strstr(info, "latency_percentiles_usec_config|get:p50="));
	ck_assert_ptr_null(strstr(info, "nosuch"));
	ck_assert_ptr_nonnull(strstr(say(d, "CLIENT LIST"), " cmd=client|list "));
	server_fixture_close(d);
}
END_TEST

START_TEST(a_text_grows_until_there_is_no_memory)
{
	struct allocator a;
	struct text t;
	allocator_init_libc(&a);
	ck_assert(text_open(&t, &a, 8));
	for (unsigned i = 0; i < 1000; i++)
		text_add(&t, "%03u,", i);
	ck_assert(!t.failed && t.len == 4000 && memcmp(t.at + 3996, "999,", 4) == 0);
	text_close(&t);
	ck_assert_uint_eq(a.used, 0);
	char fixed[8];
	t = (struct text){.at = fixed, .size = sizeof(fixed)};
	text_add(&t, "1234");
	text_add(&t, "5678"); /* its zero has no place */
	text_add(&t, "567");
	ck_assert_str_eq(fixed, "1234567");
}
END_TEST

/* bytesToHuman() of 7.0.15 */
START_TEST(bytes_are_written_for_people_as_redis_does)
{
	static const struct {
		uint64_t bytes;
		const char *text;
	} cases[] = {
		{0, "0B"},
		{1023, "1023B"},
		{1024, "1.00K"},
		{1100000, "1.05M"},
		{(uint64_t)3 << 30, "3.00G"},
		{(uint64_t)1 << 40, "1.00T"},
	};
	char text[MEMORY_HUMAN_MAX];
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
		ck_assert_str_eq(memory_human(cases[i].bytes, text), cases[i].text);
}
END_TEST

int
main(void)
{
	return RUN_CASES("info", subcommands_are_counted_by_name,
			 a_text_grows_until_there_is_no_memory,
			 bytes_are_written_for_people_as_redis_does);
}
