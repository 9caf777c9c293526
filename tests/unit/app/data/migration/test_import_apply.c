/* tests/unit/app/data/migration/test_import_apply.c - a source's commands are applied to the slots
 * of the import, and to nothing else. */
#include "tests/unit/runner.h"

#include "app/data/migration/import/apply.h"
#include "app/db/exec/locks.h"
#include "proto/base/crc16.h"
#include "tests/unit/app/db/cmd/server_fixture.h"

static struct server_fixture *fixture;
static struct applier applier;
static struct import_scope scope;
static char text[4096];
static size_t text_len;

/* The import has the slot of {a}. */
static void
begin(unsigned members)
{
	fixture = server_fixture_open(members);
	import_apply_begin(&applier, &scope);
	slot_bitmap_set(&scope.slots, key_slot((const uint8_t *)"a", 1), true);
	text_len = 0;
}

static void
add(const char *words)
{
	unsigned count = 1;
	for (const char *at = words; *at != '\0'; at++)
		count += *at == ' ';
	text_len += (size_t)snprintf(text + text_len, sizeof(text) - text_len, "*%u\r\n", count);
	for (; count > 0; count--) {
		int len = (int)strcspn(words, " ");
		text_len += (size_t)snprintf(text + text_len, sizeof(text) - text_len,
					     "$%d\r\n%.*s\r\n", len, len, words);
		words += len + (count > 1);
	}
}

/* Applies the text, of which so many bytes arrive at a time. */
static enum replay_status
apply(size_t piece)
{
	struct reader r = {.server = fixture->group.servers[0],
			   .source = REPLAY_MIGRATION,
			   .in.at = (uint8_t *)text};
	enum replay_status status;
	uint64_t since_us = applier.busy_since_us;
	import_apply_begin(&applier, &scope);
	applier.busy_since_us = since_us;
	do {
		status = applier_run(&applier, &r, 0);
		if (status == REPLAY_STARVED && r.in.len < text_len) {
			r.in.len = r.in.len + piece < text_len ? r.in.len + piece : text_len;
			status = REPLAY_MORE;
		}
	} while (status == REPLAY_MORE);
	text_len = 0;
	return status;
}

START_TEST(commands_run_once_however_their_bytes_are_split)
{
	for (size_t piece = 1; piece < 2000; piece += piece / 2 + 1) {
		begin(2);
		add("MULTI");
		for (unsigned i = 0; i < 2 * CALL_GROUP_MAX + 1; i++)
			add("INCR {a}n");
		add("EXEC");
		add("PING");
		add("PEXPIREAT {a}n 1");
		add("RENAME {a}n {a}m");
		add("PERSIST {a}m");
		add("CLUSTER SYNCSLOTS SNAPSHOT-EOF");
		add("DEL {a}m");
		ck_assert_int_eq(apply(piece), REPLAY_STOPPED);
		ck_assert(applier.last->argc == 3 &&
			  span_equal(applier.last->argv[2], SPAN("SNAPSHOT-EOF")));
		ck_assert_str_eq(say(fixture, "GET {a}m"), "$2\r\n33\r\n");
		server_fixture_close(fixture);
	}
}
END_TEST

START_TEST(anything_but_a_write_to_its_slots_ends_the_import)
{
	static const char *const refused[] = {
		"SET {b}own 2", "RENAME {a}x {b}own",   "DEL {a}x {b}own",
		"FLUSHALL",     "SWAPDB 0 1",           "EVAL return 1 {a}x",
		"GET {a}x",     "CONFIG SET timeout 1", "CLUSTER FLUSHSLOT 1",
		"SELECT 99",    "NOSUCH {a}x",          "SET {a}x",
		"LPUSH {a}x 1", "FUNCTION RESTORE x",   "MIGRATE 127.0.0.1 1 {a}x 0 1",
	};
	begin(1);
	say(fixture, "MSET {b}own 1 {a}x 1");
	for (size_t i = 0; i < sizeof(refused) / sizeof(refused[0]); i++) {
		add(refused[i]);
		ck_assert_msg(apply(sizeof(text)) == REPLAY_FAILED, "%s has run", refused[i]);
		ck_assert_str_eq(say(fixture, "MGET {b}own {a}x"), "*2\r\n$1\r\n1\r\n$1\r\n1\r\n");
	}
	text_len = (size_t)snprintf(text, sizeof(text), "DEL {a}x\r\n");
	ck_assert_int_eq(apply(sizeof(text)), REPLAY_MALFORMED);
	server_fixture_close(fixture);
}
END_TEST

START_TEST(maxmemory_applies)
{
	begin(1);
	say(fixture, "CONFIG SET maxmemory 1");
	add("SET {a}x 1");
	ck_assert_int_eq(apply(sizeof(text)), REPLAY_FAILED);
	ck_assert_mem_eq(applier.error, "OOM ", 4);
	server_fixture_close(fixture);
}
END_TEST

START_TEST(a_slot_that_stays_busy_needs_the_barrier)
{
	enum replay_status status;
	unsigned tries = 0;
	begin(2);
	ck_assert(server_lock(fixture->group.servers[1], key_slot((const uint8_t *)"a", 1)));
	do {
		add("SET {a}x 1");
		fixture->group.servers[0]->now_us += 10000;
	} while ((status = apply(sizeof(text))) == REPLAY_BUSY && ++tries < 100);
	ck_assert(status == REPLAY_BARRIER && tries > 0);
	server_unlock(fixture->group.servers[1]);
	server_begin_barrier(fixture->group.servers[0]);
	add("SET {a}x 1");
	ck_assert_int_eq(apply(sizeof(text)), REPLAY_STARVED);
	server_end_barrier(fixture->group.servers[0]);
	ck_assert_str_eq(say(fixture, "GET {a}x"), "$1\r\n1\r\n");
	server_fixture_close(fixture);
}
END_TEST

int
main(void)
{
	return RUN_CASES("import_apply", commands_run_once_however_their_bytes_are_split,
			 anything_but_a_write_to_its_slots_ends_the_import, maxmemory_applies,
			 a_slot_that_stays_busy_needs_the_barrier);
}
