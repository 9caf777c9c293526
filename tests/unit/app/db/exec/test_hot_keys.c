/* tests/unit/app/db/exec/test_hot_keys.c - the table against exact counts, and HOTKEYS on a group
 * of servers. test_causes_of_load.py compares the replies with those of Redis. */
#include <stdio.h>

#include "app/db/exec/stats/hot_keys.h"
#include "tests/unit/app/db/cmd/session_fixture.h"
#include "tests/unit/runner.h"

#define TABLES    3u
#define KEYS      20000u
#define TOP       64u
#define ADDITIONS 300000u

static struct hot_table tables[TABLES];
static const struct hot_table *const all[TABLES] = {&tables[0], &tables[1], &tables[2]};
static struct allocator heap;

static void
free_tables(void)
{
	for (unsigned i = 0; i < TABLES; i++)
		hot_table_free(&tables[i], &heap);
	memset(tables, 0, sizeof(tables));
	ck_assert_uint_eq(heap.used, 0);
}

struct model {
	uint64_t hashes[KEYS], weights[KEYS], of_bucket[HOT_BUCKETS];
};

/* Half of the additions go to a few keys, of which the first get most. */
static void
add_randomly(struct model *m, uint64_t seed)
{
	struct prng prng;
	prng_seed(&prng, seed);
	memset(m, 0, sizeof(*m));
	for (unsigned key = 0; key < KEYS; key++)
		m->hashes[key] = prng_next(&prng);
	for (unsigned i = 0; i < ADDITIONS; i++) {
		uint64_t among = i % 2 == 0 ? KEYS : 1 + prng_below(&prng, 40);
		uint32_t key = (uint32_t)prng_below(&prng, among);
		uint64_t weight = prng_below(&prng, 100);
		hot_table_add(&tables[prng_below(&prng, TABLES)], &heap,
			      (struct span){(const uint8_t *)&key, sizeof(key)}, m->hashes[key],
			      weight);
		m->weights[key] += weight;
		m->of_bucket[m->hashes[key] % HOT_BUCKETS] += weight;
	}
}

START_TEST(heavy_keys_are_listed_once_and_in_order_within_the_bounds_of_their_weight)
{
	static struct model m;
	struct hot_key top[TOP];
	allocator_init_libc(&heap);
	for (uint64_t seed = 1; seed <= 5; seed++) {
		static bool is_listed[KEYS];
		memset(is_listed, 0, sizeof(is_listed));
		add_randomly(&m, seed);
		ck_assert_uint_eq(hot_tables_top(all, TABLES, top, TOP), TOP);
		for (unsigned i = 0; i < TOP; i++) {
			uint32_t key;
			memcpy(&key, top[i].name.at, sizeof(key));
			ck_assert(!is_listed[key]);
			is_listed[key] = true;
			ck_assert(i == 0 || top[i].weight <= top[i - 1].weight);
			ck_assert_uint_le(top[i].weight, m.weights[key]);
			ck_assert_uint_le(m.weights[key] - top[i].weight,
					  m.of_bucket[m.hashes[key] % HOT_BUCKETS] / HOT_WAYS);
		}
		for (unsigned key = 0; key < 25; key++)
			ck_assert_msg(is_listed[key], "seed %lu: key %u is missing", seed, key);
		free_tables();
	}
}
END_TEST

START_TEST(names_are_kept_whole_up_to_their_limit)
{
	static const size_t lens[] = {HOT_NAME_MAX + 1, HOT_NAME_MAX, 64, 0};
	static uint8_t name[HOT_NAME_MAX + 1];
	struct hot_key top[TOP];
	allocator_init_libc(&heap);
	memset(name, 'k', sizeof(name));
	for (size_t i = 0; i < 4; i++)
		hot_table_add(&tables[0], &heap, (struct span){name, lens[i]}, i, 10 - i);
	ck_assert_uint_eq(hot_tables_top(all, TABLES, top, TOP), 4);
	for (size_t i = 0; i < 4; i++)
		ck_assert(span_equal(top[i].name,
				     (struct span){name, i == 0 ? HOT_NAME_MAX : lens[i]}));
	free_tables();
}
END_TEST

/* ---- the command ---- */

static struct session_fixture members[2];
static struct server_group group;

static void
expect_in(unsigned member, const char *request, const char *part)
{
	const char *reply = session_fixture_line(&members[member], request);
	ck_assert_msg(strstr(reply, part) != NULL, "%s: \"%s\" lacks \"%s\"", request, reply, part);
}

/* GET with a key of one letter has 20 bytes, and its reply 5. */
START_TEST(the_servers_figures_add_up_and_outlast_a_stop)
{
	session_fixture_open_group(members, &group, 2);
	expect_in(0, "HOTKEYS START METRICS 1 NET", "+OK");
	expect_in(0, "GET a", "$-1");
	expect_in(1, "GET b", "$-1");
	expect_in(1, "GET a", "$-1");
	expect_in(1, "HOTKEYS STOP", "+OK");
	expect_in(0, "GET b", "$-1");
	expect_in(0, "HOTKEYS GET", "*4\r\n$1\r\na\r\n:50\r\n$1\r\nb\r\n:25\r\n");
	session_fixture_close_group(members, &group);
}
END_TEST

START_TEST(a_duration_ends_on_all_servers_when_one_has_passed_it)
{
	session_fixture_open_group(members, &group, 2);
	expect_in(0, "HOTKEYS START METRICS 1 NET DURATION 2", "+OK");
	server_set_time(members[1].server, SESSION_FIXTURE_UNIX_MS, 1999999);
	expect_in(1, "GET a", "$-1");
	expect_in(1, "HOTKEYS GET", "tracking-active\r\n:1\r\n");
	server_set_time(members[1].server, SESSION_FIXTURE_UNIX_MS, 2000000);
	expect_in(1, "GET a", "$-1");
	expect_in(0, "HOTKEYS GET", "tracking-active\r\n:0\r\n");
	expect_in(0, "GET a", "$-1");
	expect_in(1, "HOTKEYS GET", "collection-duration-ms\r\n:2000\r\n");
	expect_in(1, "HOTKEYS GET", "*2\r\n$1\r\na\r\n:25\r\n");
	expect_in(0, "HOTKEYS START METRICS 1 CPU", "+OK");
	session_fixture_close_group(members, &group);
}
END_TEST

START_TEST(a_transaction_may_start_and_discard_the_figures)
{
	static const char *const queued[] = {"HOTKEYS START METRICS 1 NET",
					     "GET a",
					     "HOTKEYS STOP",
					     "HOTKEYS GET",
					     "HOTKEYS RESET",
					     "GET a"};
	session_fixture_open_group(members, &group, 2);
	expect_in(0, "MULTI", "+OK");
	for (size_t i = 0; i < sizeof(queued) / sizeof(queued[0]); i++)
		expect_in(0, queued[i], "+QUEUED");
	expect_in(0, "EXEC", "*2\r\n$1\r\na\r\n:25\r\n+OK\r\n$-1\r\n");
	expect_in(1, "HOTKEYS GET", "$-1");
	session_fixture_close_group(members, &group);
}
END_TEST

static uint64_t
clock_that_jumps(void)
{
	static uint64_t us;
	return us += 5000;
}

START_TEST(an_interruption_does_not_count_for_a_fast_command)
{
	session_fixture_open_group(members, &group, 2);
	members[0].server->hooks.process.ticks = clock_that_jumps;
	members[0].server->hooks.process.ticks_per_us = 1;
	expect_in(0, "HOTKEYS START METRICS 1 CPU", "+OK");
	expect_in(0, "SET a 1", "+OK");
	expect_in(0, "TTL a", ":-1");
	expect_in(0, "HGETALL b", "*0");
	expect_in(0, "HOTKEYS GET", "*4\r\n$1\r\nb\r\n:5000\r\n$1\r\na\r\n:40\r\n");
	session_fixture_close_group(members, &group);
}
END_TEST

int
main(void)
{
	return RUN_CASES("hot_keys",
			 heavy_keys_are_listed_once_and_in_order_within_the_bounds_of_their_weight,
			 names_are_kept_whole_up_to_their_limit,
			 the_servers_figures_add_up_and_outlast_a_stop,
			 a_duration_ends_on_all_servers_when_one_has_passed_it,
			 a_transaction_may_start_and_discard_the_figures,
			 an_interruption_does_not_count_for_a_fast_command);
}
