/* tests/unit/app/db/cmd/values/test_large_values.c - commands that choose another algorithm for
 * large collections give the same results, also when any one of their allocations fails. */
#include <stdarg.h>
#include <stdio.h>

#include "app/db/store/name_hash.h"
#include "proto/base/prng.h"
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

/* ---- sets against arrays ---- */

#define HALF     1500u /* names below this index are integers, and the others strings */
#define NAMES    (2 * HALF)
#define SETS     31u /* the last one does not exist */
#define OPERANDS 4u
#define TRIED    (1u << 18) /* so many names have about 8 pairs with the same 32-bit hash */

static char names[NAMES][24];
static const char *sorted[NAMES]; /* points into names */
static bool has[SETS][NAMES];

static int
compare_numbers(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
	return (x > y) - (x < y);
}

static int
compare_names(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Replaces the first strings with pairs that have the same key in a large set. */
static void
add_colliding_names(void)
{
	static uint64_t tried[TRIED]; /* the hash, and the number in the name */
	char name[sizeof(names[0])];
	unsigned next = HALF;
	for (unsigned i = 0; i < TRIED; i++) {
		size_t len = (size_t)sprintf(name, "c%u", i);
		tried[i] = name_hash(&t.server->rules.secret, name, len) << 32 | i;
	}
	qsort(tried, TRIED, sizeof(*tried), compare_numbers);
	for (unsigned i = 1; i < TRIED; i++)
		if (tried[i - 1] >> 32 == tried[i] >> 32) {
			sprintf(names[next++], "c%u", (uint32_t)tried[i - 1]);
			sprintf(names[next++], "c%u", (uint32_t)tried[i]);
		}
	ck_assert_uint_gt(next, HALF);
}

/* Integers grow with their distance from HALF, so that sets store them in different widths. */
static void
make_names(void)
{
	for (unsigned i = 0; i < HALF; i++) {
		sprintf(names[HALF - 1 - i], "%lld", (i % 2 ? -1LL : 1LL) * i * i * i * i * i);
		sprintf(names[HALF + i], "m%u", i);
	}
	add_colliding_names();
	for (unsigned i = 0; i < NAMES; i++)
		sorted[i] = names[i];
	qsort(sorted, NAMES, sizeof(*sorted), compare_names);
}

/* Makes two sets of integers, of strings and of both in each size. One of the two has no limit for
 * the encoding intset. */
static void
make_sets(struct prng *prng)
{
	static const unsigned reaches[] = {3, 40, 200, 700, HALF};
	for (unsigned s = 0; s < SETS - 1; s++) {
		unsigned reach = reaches[s % 5], kind = s % 3;
		uint64_t percent = 50 + prng_below(prng, 50);
		ck_assert_str_eq(run("CONFIG SET set-max-intset-entries %u", s % 2 ? 512 : NAMES),
				 "+OK\r\n");
		for (unsigned i = kind == 1 ? HALF : HALF - reach;
		     i < (kind == 0 ? HALF : HALF + reach); i++) {
			has[s][i] = prng_below(prng, 100) < percent;
			if (has[s][i])
				run("SADD s%u %s", s, names[i]);
		}
	}
}

/* Expects exactly the names that are marked, in any order, and clears their marks. Returns their
 * number. */
static unsigned
check_names(const char *command, const char *keys, bool marked[NAMES])
{
	unsigned count = 0;
	for (unsigned i = 0; i < NAMES; i++)
		count += marked[i];
	run("%s%s", command, keys);
	char *rest, *head = strtok_r((char *)t.reply, "\r\n", &rest);
	ck_assert_msg(head[0] == '*' && strtoul(head + 1, NULL, 10) == count,
		      "%s%s: %s, expected %u", command, keys, head, count);
	for (unsigned n = 0; n < count; n++) {
		ck_assert(strtok_r(NULL, "\r\n", &rest) != NULL); /* the length */
		const char *name = strtok_r(NULL, "\r\n", &rest);
		const char **found = bsearch(&name, sorted, NAMES, sizeof(*sorted), compare_names);
		ck_assert(found != NULL);
		size_t i = (size_t)(*found - (char *)names) / sizeof(names[0]);
		ck_assert_msg(marked[i], "%s%s: unexpected %s", command, keys, name);
		marked[i] = false;
	}
	return count;
}

/* Half of the calls have operands of one kind only, whose keys can be compared. */
static void
check_random_operands(struct prng *prng)
{
	bool common[NAMES], only_first[NAMES], one_kind = prng_below(prng, 2);
	char keys[8 * OPERANDS], *end = keys, expected[16];
	unsigned count = 1 + (unsigned)prng_below(prng, OPERANDS);
	unsigned first = (unsigned)prng_below(prng, SETS);
	memcpy(common, has[first], sizeof(common));
	memcpy(only_first, has[first], sizeof(only_first));
	end += sprintf(end, " s%u", first);
	for (unsigned k = 1; k < count; k++) {
		unsigned s = (unsigned)(one_kind ? 3 * prng_below(prng, SETS / 3) + first % 3
						 : prng_below(prng, SETS));
		end += sprintf(end, " s%u", s);
		for (unsigned i = 0; i < NAMES; i++) {
			common[i] &= has[s][i];
			only_first[i] &= !has[s][i];
		}
	}
	check_names("SDIFF", keys, only_first);
	unsigned size = check_names("SINTER", keys, common);
	const unsigned limits[] = {0, 1 + (unsigned)prng_below(prng, size + 2)};
	for (unsigned k = 0; k < 2; k++) {
		sprintf(expected, ":%u\r\n", limits[k] > 0 && limits[k] < size ? limits[k] : size);
		ck_assert_str_eq(run("SINTERCARD %u%s LIMIT %u", count, keys, limits[k]), expected);
	}
}

START_TEST(intersections_and_differences_agree_with_arrays)
{
	struct prng prng;
	prng_seed(&prng, 1);
	session_fixture_open_group(&t, &group, 1);
	make_names();
	make_sets(&prng);
	for (unsigned i = 0; i < 400; i++)
		check_random_operands(&prng);
	session_fixture_close(&t);
}
END_TEST

int
main(void)
{
	return RUN_CASES("large_values", a_difference_subtracts_small_large_and_missing_operands,
			 random_members_are_distinct, ltrim_keeps_its_range,
			 intersections_and_differences_agree_with_arrays);
}
