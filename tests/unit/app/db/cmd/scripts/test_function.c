/* tests/unit/app/db/cmd/scripts/test_function.c - FUNCTION: what counts as a change, and payloads
 * that end too early. Replies and counts are those of redis-server 7.0.15. */
#include "app/db/cmd/scripts/scripting.h"
#include "proto/base/bytes.h"
#include "proto/base/crc64.h"
#include "proto/rdb/dump.h"
#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/runner.h"

#define LIBRARY "#!lua name=lib\nredis.register_function('f', function() return 1 end)"
#define RECORD  "\xf5\x40\x44" LIBRARY /* the opcode, and the length in 14 bits */

static const char *
load(struct server_fixture *d)
{
	const struct span argv[] = {SPAN("FUNCTION"), SPAN("LOAD"), SPAN(LIBRARY)};
	return say_words(d, argv, 3);
}

/* Restores the first len bytes of the record, with a footer that fits them. */
static const char *
restore(struct server_fixture *d, size_t len)
{
	uint8_t payload[sizeof(RECORD) + RDB_DUMP_FOOTER_SIZE] = RECORD;
	store_le16(payload + len, RDB_VERSION_WRITTEN);
	store_le64(payload + len + 2, crc64(0, payload, len + 2));
	const struct span bytes = {payload, len + RDB_DUMP_FOOTER_SIZE};
	const struct span argv[] = {SPAN("FUNCTION"), SPAN("RESTORE"), bytes, SPAN("FLUSH")};
	return say_words(d, argv, 4);
}

static uint64_t
changes(const struct server_fixture *d)
{
	return keyspace_counters(d->group.servers[0]->keys)->changes;
}

START_TEST(each_change_of_libraries_counts_for_save_points)
{
	struct server_fixture *d = server_fixture_open(1);
	ck_assert_str_eq(load(d), "$3\r\nlib\r\n");
	ck_assert_uint_eq(changes(d), 1);
	ck_assert_str_eq(load(d), "-ERR Library 'lib' already exists\r\n");
	ck_assert_uint_eq(changes(d), 1);
	ck_assert_str_eq(say(d, "FUNCTION DELETE lib"), "+OK\r\n");
	ck_assert_uint_eq(changes(d), 2);
	ck_assert_str_eq(restore(d, strlen(RECORD)), "+OK\r\n");
	ck_assert_uint_eq(changes(d), 3);
	ck_assert_str_eq(say(d, "FUNCTION FLUSH"), "+OK\r\n");
	ck_assert_uint_eq(changes(d), 4);
	server_fixture_close(d);
}
END_TEST

/* Where the record lacks no more bytes than the footer has, Redis reads on into the footer and
 * fails to compile that; so only the kind of the reply is compared there. */
START_TEST(payload_that_ends_within_a_library_changes_nothing)
{
	struct server_fixture *d = server_fixture_open(1);
	load(d);
	ck_assert_str_eq(restore(d, 20), "-ERR Failed loading library payload\r\n");
	for (size_t len = 1; len < strlen(RECORD); len++) {
		ck_assert_int_eq(restore(d, len)[0], '-');
		ck_assert_str_eq(say(d, "FCALL f 0"), ":1\r\n");
	}
	server_fixture_close(d);
}
END_TEST

static struct server *loader;
static uint64_t load_takes_us;

/* The time passes after the load has read the clock for its deadline. */
static uint64_t
ticks_of_a_load(void)
{
	return 1 + (loader->scripting->load_until != 0 ? load_takes_us : 0);
}

/* LOAD_MAX_MS */
START_TEST(a_library_has_less_than_500_ms_to_load)
{
	const struct span argv[] = {SPAN("FUNCTION"), SPAN("LOAD"),
				    SPAN(LIBRARY " for i = 1, 1e6 do end")};
	for (load_takes_us = 499999; load_takes_us <= 500000; load_takes_us++) {
		struct server_fixture *d = server_fixture_open(1);
		loader = d->group.servers[0];
		loader->hooks.process.ticks = ticks_of_a_load;
		loader->hooks.process.ticks_per_us = 1;
		const char *reply = say_words(d, argv, 3);
		ck_assert_ptr_nonnull(strstr(
			reply, load_takes_us < 500000 ? "$3\r\nlib" : "FUNCTION LOAD timeout"));
		server_fixture_close(d);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("function", each_change_of_libraries_counts_for_save_points,
			 payload_that_ends_within_a_library_changes_nothing,
			 a_library_has_less_than_500_ms_to_load);
}
