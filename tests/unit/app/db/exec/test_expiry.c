/* tests/unit/app/db/exec/test_expiry.c - active expiry shares its steps between keys and hash
 * fields, wherever they lie. */
#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/runner.h"

#define BUCKETS         32u /* of a step */
#define FIELDS_PER_STEP 64u

static struct server_fixture *d;

static struct server *
server(void)
{
	return d->group.servers[0];
}

static void
set_keys(const char *prefix, unsigned count, unsigned ttl_ms)
{
	char words[64];
	for (unsigned i = 0; i < count; i++) {
		snprintf(words, sizeof(words), "SET %s%u v PX %u", prefix, i, ttl_ms);
		ck_assert_str_eq(say(d, words), "+OK\r\n");
	}
}

static void
set_fields(const char *key, unsigned count, unsigned ttl_ms)
{
	static unsigned serial;
	char words[64];
	for (unsigned i = 0; i < count; i++) {
		snprintf(words, sizeof(words), "HSETEX %s PX %u FIELDS 1 f%u v", key, ttl_ms,
			 serial++);
		ck_assert_str_eq(say(d, words), ":1\r\n");
	}
}

static void
pass_ms(uint64_t ms)
{
	d->unix_ms += ms;
	d->now_us += ms * 1000;
	server_set_time(server(), d->unix_ms, d->now_us);
}

static void
step(void)
{
	uint64_t before = server()->counters.expired_fields;
	keyspace_expire_some(server()->keys, BUCKETS, d->unix_ms);
	server_unlock(server());
	ck_assert_uint_le(server()->counters.expired_fields - before, 2 * FIELDS_PER_STEP);
}

/* Each slot is due, and a pass over them takes thousands of steps. */
START_TEST(fields_do_not_wait_for_a_pass_over_the_keys)
{
	d = server_fixture_open(1);
	set_keys("key:", 50000, 100);
	pass_ms(100);
	for (unsigned round = 1; round <= 3; round++) {
		set_fields("hash", 1000, 10);
		pass_ms(10);
		for (unsigned i = 0; i < 2 * 1000 / FIELDS_PER_STEP; i++)
			step();
		ck_assert_uint_eq(server()->counters.expired_fields, round * 1000);
	}
	ck_assert_uint_lt(server()->counters.expired_keys, 10000);
	keyspace_check(server()->keys);
	server_fixture_close(d);
}
END_TEST

/* The hash gets more fields than the steps delete. With neighbours, its slot takes many steps. */
START_TEST(keys_do_not_wait_for_a_busy_hash)
{
	for (unsigned neighbours = 0; neighbours <= 5000; neighbours += 5000) {
		d = server_fixture_open(1);
		set_keys("{hash}", neighbours, 100000);
		set_keys("key:", 20, 50);
		for (unsigned ms = 0; ms < 400; ms++) {
			set_fields("{hash}", FIELDS_PER_STEP + 6, 1);
			pass_ms(1);
			step();
		}
		ck_assert_uint_eq(server()->counters.expired_keys, 20);
		server_fixture_close(d);
	}
}
END_TEST

START_TEST(expired_fields_put_the_server_behind)
{
	d = server_fixture_open(1);
	set_fields("hash", 10000, 10);
	pass_ms(100);
	for (unsigned turns = 0; server()->counters.expired_fields < 10000; turns++) {
		ck_assert(turns == 0 || server_is_behind(server()));
		turn_begin(server(), 0);
		server_tick(server(), 0);
		turn_end(server());
		pass_ms(1);
	}
	ck_assert_uint_le(server()->turn.most_units, TURN_UNITS);
	server_fixture_close(d);
}
END_TEST

int
main(void)
{
	return RUN_CASES("expiry", fields_do_not_wait_for_a_pass_over_the_keys,
			 keys_do_not_wait_for_a_busy_hash, expired_fields_put_the_server_behind);
}
