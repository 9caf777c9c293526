/* tests/unit/app/db/cmd/values/test_large_values.c - commands that choose another algorithm for
 * large collections give the same results, also when any one of their allocations fails. */
#include <stdarg.h>
#include <stdio.h>

#include "tests/unit/app/db/cmd/session_fixture.h"
#include "tests/unit/runner.h"

static struct session_fixture t;
static struct server_group group;

static const char *__attribute__((format(printf, 1, 2))) run(const char *format, ...)
{
	char line[SESSION_FIXTURE_LINE_MAX];
	va_list args;
	va_start(args, format);
	vsnprintf(line, sizeof(line), format, args);
	va_end(args);
	return session_fixture_line(&t, line);
}

/* Adds the members m<from> to m<end - 1>. command ends before the member. */
static void
fill(const char *command, unsigned from, unsigned end)
{
	for (unsigned i = from; i < end; i++)
		ck_assert_int_eq(run("%s m%u", command, i)[0], ':');
}

/* Checks that the reply has count distinct members, each from m<from> to m<end - 1>. */
static void
check_members(const char *reply, unsigned count, unsigned from, unsigned end)
{
	bool *seen = calloc(end, sizeof(*seen));
	ck_assert_msg(reply[0] == '*' && strtoul(reply + 1, NULL, 10) == count, "%.40s", reply);
	for (; (reply = strchr(reply, 'm')) != NULL; reply++, count--) {
		unsigned long i = strtoul(reply + 1, NULL, 10);
		ck_assert(i >= from && i < end && !seen[i]);
		seen[i] = true;
	}
	ck_assert_uint_eq(count, 0);
	free(seen);
}

START_TEST(a_difference_subtracts_small_large_and_missing_operands)
{
	static const char *const lines[] = {"SDIFF all a none large b a",
					    "ZDIFF 6 zall a none large zb a"};
	session_fixture_open_group(&t, &group, 1);
	fill("SADD all", 0, 200);
	fill("ZADD zall 1", 0, 200);
	fill("SADD a", 0, 20);
	fill("SADD b", 10, 40);
	fill("ZADD zb 2", 10, 40);
	fill("SADD large", 100, 300);
	for (size_t i = 0; i < 2; i++) {
		uint64_t calls = t.memory.calls;
		check_members(run("%s", lines[i]), 60, 40, 100);
		for (calls = t.memory.calls - calls; calls > 0; calls--) {
			t.memory.refuse_in = calls;
			const char *reply = run("%s", lines[i]);
			t.memory.refuse_in = 0;
			if (strncmp(reply, "-OOM", 4) != 0)
				check_members(reply, 60, 40, 100);
		}
	}
	ck_assert_str_eq(run("SDIFF none a b"), "*0\r\n");
	ck_assert_str_eq(run("ZDIFF 3 zall a zall"), "*0\r\n");
	ck_assert_str_eq(run("SDIFFSTORE all all a b"), ":160\r\n");
	ck_assert_str_eq(run("ZDIFFSTORE zb 3 zall a zb"), ":160\r\n");
	session_fixture_close(&t);
}
END_TEST

START_TEST(random_members_are_distinct)
{
	static const unsigned counts[] = {0, 1, 256, 257, 1000, 1001, 4000};
	session_fixture_open_group(&t, &group, 1);
	fill("SADD s", 0, 4000);
	for (size_t i = 0; i < 2 * sizeof(counts) / sizeof(counts[0]); i++) {
		t.memory.refuse_all = i % 2 == 1;
		check_members(run("SRANDMEMBER s %u", counts[i / 2]), counts[i / 2], 0, 4000);
	}
	t.memory.refuse_all = false;
	session_fixture_close(&t);
}
END_TEST

START_TEST(ltrim_keeps_its_range)
{
	static const unsigned ranges[][2] = {
		{0, 9}, {2990, 2999}, {1500, 1500}, {1, 2000}, {700, 2300}};
	session_fixture_open_group(&t, &group, 1);
	for (size_t i = 0; i < sizeof(ranges) / sizeof(ranges[0]); i++)
		for (unsigned refused = 0; refused < 7; refused++) {
			unsigned first = ranges[i][0], last = ranges[i][1];
			run("DEL l");
			fill("RPUSH l", 0, 3000);
			t.memory.refuse_in = refused;
			ck_assert_str_eq(run("LTRIM l %u %u", first, last), "+OK\r\n");
			t.memory.refuse_in = 0;
			check_members(run("LRANGE l 0 -1"), last - first + 1, first, last + 1);
			keyspace_check(t.server->keys);
		}
	session_fixture_close(&t);
}
END_TEST

int
main(void)
{
	return RUN_CASES("large_values", a_difference_subtracts_small_large_and_missing_operands,
			 random_members_are_distinct, ltrim_keeps_its_range);
}
