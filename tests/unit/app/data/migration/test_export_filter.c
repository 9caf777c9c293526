/* tests/unit/app/data/migration/test_export_filter.c - the changes that a target gets. */
#include "app/data/migration/export/filter.h"

#include "tests/unit/app/db/cmd/feeds.h"
#include "tests/unit/runner.h"

#define ROUNDS 4000

static struct session_fixture source;
static struct slot_bitmap slots;
static struct filter filter;
static struct prng prng;
static uint8_t passed[1 << 20];

static void
begin(void)
{
	session_fixture_open(&source, NULL, 0);
	primary = source.server;
	primary->feed.on = true;
	slot_bitmap_set(&slots, slot_of("{t}"), true);
	filter = (struct filter){.slots = &slots, .out.server = primary};
	prng_seed(&prng, 1);
}

static void
end(void)
{
	filter_free(&filter);
	ck_assert_uint_eq(primary->memory.snapshot_bytes, 0);
	session_fixture_close(&source);
}

/* Gives bytes to the filter in pieces of random sizes. */
static enum export_end
put(struct span bytes)
{
	enum export_end result = END_NONE;
	while (bytes.len > 0 && result == END_NONE) {
		size_t room, len = 1 + prng_below(&prng, bytes.len);
		uint8_t *at = filter_room(&filter, &room);
		len = len < room ? len : room;
		memcpy(at, bytes.at, len);
		result = filter_take(&filter, len);
		bytes = (struct span){bytes.at + len, bytes.len - len};
	}
	return result;
}

static struct span
take_passed(void)
{
	struct span piece;
	size_t len = 0;
	while ((piece = spool_peek(&filter.out)).len > 0) {
		ck_assert_uint_le(len + piece.len, sizeof(passed));
		memcpy(passed + len, piece.at, piece.len);
		len += piece.len;
		spool_consume(&filter.out, piece.len);
	}
	return (struct span){passed, len};
}

static void
apply_passed(void)
{
	struct resp_parser parser = {0};
	const struct resp_limits limits = {.bulk_max = sizeof(passed)};
	struct span bytes = take_passed(), argv[FED_ARGS_MAX];
	struct resp_command command;
	for (size_t at = 0; at < bytes.len; at += command.size) {
		ck_assert_int_eq(resp_parse(&parser, &limits, passed + at, bytes.len - at, argv,
					    FED_ARGS_MAX, &command),
				 RESP_OK);
		apply(argv, command.argc);
	}
}

/* The keys {u}... are written and deleted at once, so a target that got one would have too many. */
START_TEST(every_write_to_the_slots_passes_and_no_other)
{
	char line[SESSION_FIXTURE_LINE_MAX];
	begin();
	session_fixture_open(&replica, NULL, 0);
	replica.session.flags |= SESSION_PRIMARY;
	keyspace_keep_expired(replica.server->keys, true);
	server_set_time(replica.server, 0, 0);
	for (unsigned i = 0; i < ROUNDS; i++) {
		random_line(line, &prng);
		if (strncmp(line, "FLUSH", 5) == 0)
			continue;
		session_fixture_line(&source, line);
		session_fixture_line(&source, "SET {u} other");
		ck_assert_int_eq(put(feed_take(primary)), END_NONE);
		session_fixture_line(&source, "DEL {u}");
		feed_take(primary);
		apply_passed();
		check_same(line);
	}
	ck_assert_uint_gt(filter.passed, ROUNDS);
	session_fixture_close(&replica);
	end();
}
END_TEST

/* A target runs no scripts. */
START_TEST(a_command_passes_without_its_wrapper)
{
	begin();
	primary->group->replicas_lacking[NEWER_FIELD_TIMES] = 1;
	session_fixture_line(&source, "HSETEX {u} PXAT 4102444800000 FIELDS 1 f v");
	session_fixture_line(&source, "HSETEX {t} PXAT 4102444800000 FIELDS 1 f v");
	ck_assert_int_eq(put(feed_take(primary)), END_NONE);
	ck_assert(span_equal(take_passed(),
			     SPAN("*4\r\n$4\r\nHSET\r\n$3\r\n{t}\r\n$1\r\nf\r\n$1\r\nv\r\n"
				  "*6\r\n$10\r\nHPEXPIREAT\r\n$3\r\n{t}\r\n$13\r\n4102444800000\r\n"
				  "$6\r\nFIELDS\r\n$1\r\n1\r\n$1\r\nf\r\n")));
	end();
}
END_TEST

START_TEST(a_database_is_selected_only_for_a_write_that_passes)
{
	static const char *const lines[] = {"SELECT 1", "INCR {u}", "SELECT 2",
					    "MULTI",    "INCR {t}", "INCR {t}",
					    "EXEC",     "SELECT 3", "INCR {u}"};
	begin();
	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++)
		session_fixture_line(&source, lines[i]);
	ck_assert_int_eq(put(feed_take(primary)), END_NONE);
	ck_assert(span_equal(take_passed(), SPAN(FED_SELECT "$1\r\n2\r\n"
							    "*2\r\n$4\r\nINCR\r\n$3\r\n{t}\r\n"
							    "*2\r\n$4\r\nINCR\r\n$3\r\n{t}\r\n")));
	session_fixture_line(&source, "SELECT 0");
	session_fixture_line(&source, "INCR {t}");
	ck_assert_int_eq(put(feed_take(primary)), END_NONE);
	ck_assert(span_equal(take_passed(), SPAN(FED_SELECT "$1\r\n0\r\n"
							    "*2\r\n$4\r\nINCR\r\n$3\r\n{t}\r\n")));
	end();
}
END_TEST

START_TEST(a_command_may_be_longer_than_the_buffer)
{
	static uint8_t value[500000];
	const struct span argv[] = {SPAN("SET"), SPAN("{t}"), {value, sizeof(value)}};
	begin();
	feed_command(primary, argv, 3);
	struct span fed = feed_take(primary);
	ck_assert_int_eq(put(fed), END_NONE);
	ck_assert(span_equal(take_passed(), fed));
	end();
}
END_TEST

START_TEST(a_command_may_have_very_many_arguments)
{
	static struct span argv[100000] = {{(const uint8_t *)"RPUSH", 5}};
	for (size_t i = 1; i < sizeof(argv) / sizeof(argv[0]); i++)
		argv[i] = SPAN("{t}");
	begin();
	feed_command(primary, argv, sizeof(argv) / sizeof(argv[0]));
	struct span fed = feed_take(primary);
	ck_assert_int_eq(put(fed), END_NONE);
	ck_assert(span_equal(take_passed(), fed));
	end();
}
END_TEST

START_TEST(what_cannot_be_assigned_to_a_slot_ends_the_job)
{
	begin();
	ck_assert_int_eq(put(SPAN("*1\r\n$7\r\nUNKNOWN\r\n")), END_STREAM_BROKEN);
	filter.out.failed = true;
	ck_assert_int_eq(put(SPAN("*2\r\n$4\r\nINCR\r\n$3\r\n{t}\r\n")), END_NO_MEMORY);
	end();
}
END_TEST

int
main(void)
{
	return RUN_CASES("export_filter", every_write_to_the_slots_passes_and_no_other,
			 a_command_passes_without_its_wrapper,
			 a_database_is_selected_only_for_a_write_that_passes,
			 a_command_may_be_longer_than_the_buffer,
			 a_command_may_have_very_many_arguments,
			 what_cannot_be_assigned_to_a_slot_ends_the_job);
}
