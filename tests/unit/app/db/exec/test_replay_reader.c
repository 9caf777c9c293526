/* tests/unit/app/db/exec/test_replay_reader.c - what the reader of commands hands out, and
 * how its buffer grows. */
#include "app/db/exec/replay/reader.h"

#include <sys/mman.h>

#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/runner.h"

#define MULTI "*1\r\n$5\r\nMULTI\r\n"
#define EXEC  "*1\r\n$4\r\nexec\r\n"
#define INCR  "*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n"
#define SET   "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n"

static struct server_fixture *fixture;
static struct reader reader;
static unsigned commands;

static void
begin(enum replay_source source)
{
	fixture = server_fixture_open(1);
	reader = (struct reader){.server = fixture->group.servers[0], .source = source};
	commands = 0;
}

static void
end(void)
{
	reader_free(&reader);
	server_fixture_close(fixture);
}

/* Uses and counts all commands that are there. */
static enum replay_status
drain(void)
{
	struct span room[2];
	struct reader_command command;
	enum replay_status status;
	while ((status = reader_next(&reader, room, 2, &command)) == REPLAY_MORE) {
		commands += command.argc > 0;
		reader_use(&reader, command.size);
	}
	return status;
}

static enum replay_status
put(struct span bytes)
{
	ck_assert(reader_reserve(&reader, bytes.len));
	memcpy(reader.in.at + reader.in.len, bytes.at, bytes.len);
	reader.in.len += bytes.len;
	return drain();
}

START_TEST(a_transaction_is_handed_out_only_with_its_last_byte)
{
	const struct span text = SPAN(MULTI INCR SET "$1\r\nv\r\n" EXEC);
	for (enum replay_source source = REPLAY_PRIMARY; source <= REPLAY_MIGRATION; source++) {
		begin(source);
		for (size_t i = 0; i < text.len; i++) {
			if (source != REPLAY_MIGRATION)
				ck_assert_uint_eq(commands, 0);
			else if (i == text.len - 1)
				ck_assert_uint_eq(commands, 3);
			ck_assert_int_eq(put((struct span){text.at + i, 1}), REPLAY_STARVED);
		}
		ck_assert_uint_eq(commands, 4);
		ck_assert_uint_eq(reader.offset, text.len);
		end();
	}
}
END_TEST

static enum replay_status
status_of(enum replay_source source, struct span text)
{
	begin(source);
	enum replay_status status = put(text);
	end();
	return status;
}

START_TEST(each_source_has_its_own_syntax)
{
	ck_assert_int_eq(status_of(REPLAY_PRIMARY, SPAN("\n\r\n" INCR)), REPLAY_STARVED);
	ck_assert_uint_eq(commands, 1);
	ck_assert_int_eq(status_of(REPLAY_FILE, SPAN("#TS:1\r\n" INCR)), REPLAY_STARVED);
	ck_assert_uint_eq(commands, 1);
	ck_assert_int_eq(status_of(REPLAY_PRIMARY, SPAN("#TS:1\r\n")), REPLAY_MALFORMED);
	ck_assert_int_eq(status_of(REPLAY_FILE, SPAN("\r\n")), REPLAY_MALFORMED);
	ck_assert_int_eq(status_of(REPLAY_PRIMARY, SPAN("INCR n\r\n")), REPLAY_MALFORMED);
	ck_assert_int_eq(status_of(REPLAY_FILE, SPAN(MULTI INCR "*2\r\n$4\0\0")), REPLAY_MALFORMED);
	ck_assert_uint_eq(commands, 0);
}
END_TEST

START_TEST(all_sources_have_the_same_longest_argument)
{
	for (enum replay_source source = REPLAY_PRIMARY; source <= REPLAY_MIGRATION; source++) {
		ck_assert_int_eq(status_of(source, SPAN(SET "$4294967295\r\n")), REPLAY_STARVED);
		ck_assert_int_eq(status_of(source, SPAN(SET "$4294967296\r\n")), REPLAY_TOO_LONG);
	}
}
END_TEST

/* The values are pages that nobody touches. */
START_TEST(a_transaction_may_have_several_gigabytes)
{
	const struct span head = SPAN(SET "$1073741824\r\n");
	const size_t value = (size_t)1 << 30, size = 6 * value;
	uint8_t *text = mmap(NULL, size, PROT_READ | PROT_WRITE,
			     MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
	ck_assert(text != MAP_FAILED);
	uint8_t *at = mempcpy(text, MULTI, strlen(MULTI));
	for (unsigned i = 0; i < 5; i++)
		at = mempcpy((uint8_t *)mempcpy(at, head.at, head.len) + value, "\r\n", 2);
	at = mempcpy(at, EXEC, strlen(EXEC));
	begin(REPLAY_PRIMARY);
	reader.in = (struct buffer){text, (size_t)(at - text), size};
	ck_assert_int_eq(drain(), REPLAY_STARVED);
	ck_assert_uint_eq(commands, 7);
	reader.in = (struct buffer){0};
	munmap(text, size);
	end();
}
END_TEST

START_TEST(the_buffer_grows_at_once_to_the_end_of_a_long_argument_and_shrinks_again)
{
	static const uint8_t value[8u << 20];
	for (unsigned in_transaction = 0; in_transaction < 2; in_transaction++) {
		begin(REPLAY_PRIMARY);
		put(in_transaction ? SPAN(MULTI INCR) : SPAN(INCR));
		put(SPAN(SET "$8388608\r\n"));
		ck_assert(reader_reserve(&reader, 1));
		reader_shrink(&reader);
		size_t size = reader.in.size;
		ck_assert_uint_gt(size, sizeof(value));
		ck_assert_uint_le(size, sizeof(value) + sizeof(value) / 4);
		put((struct span){value, sizeof(value)});
		put(SPAN("\r\n" EXEC SET));
		ck_assert_uint_eq(reader.in.size, size);
		reader_shrink(&reader);
		ck_assert_uint_eq(reader.in.size, READER_SIZE_MIN);
		put(SPAN("$1\r\nv\r\n"));
		ck_assert_uint_eq(commands, 4 + in_transaction);
		end();
	}
}
END_TEST

START_TEST(bytes_do_not_move_while_a_command_is_parsed)
{
	struct span room[2];
	struct reader_command command;
	begin(REPLAY_PRIMARY);
	put(SPAN(INCR "*2\r\n$4\r\nINCR\r\n$1\r\n"));
	memcpy(reader.in.at + reader.in.len, "m\r\n", 3);
	reader.in.len += 3;
	ck_assert_int_eq(reader_next(&reader, room, 2, &command), REPLAY_MORE);
	ck_assert(reader_reserve(&reader, 1) && !reader_reserve(&reader, reader.in.size));
	ck_assert(span_equal(command.argv[1], SPAN("m")) && reader.from == strlen(INCR));
	end();
}
END_TEST

#define WRAPPER(script) "*7\r\n$4\r\nEVAL\r\n$26\r\n" script "\r\n$1\r\n1\r\n$1\r\nn\r\n$2\r\n"

START_TEST(a_command_is_handed_out_without_its_wrapper)
{
	const struct span text = SPAN(MULTI WRAPPER("redis.call(unpack(ARGV,2))")
					      INCR WRAPPER("redis.call(unpack(ARGV,3))") INCR EXEC);
	struct span room[8];
	struct reader_command command, peeked;
	struct buffer args = {0};
	for (enum replay_source source = REPLAY_PRIMARY; source <= REPLAY_MIGRATION; source++) {
		begin(source);
		ck_assert(reader_reserve(&reader, text.len));
		memcpy(reader.in.at, text.at, reader.in.len = text.len);
		for (unsigned i = 0; i < 4; i++) {
			bool peeks = reader.whole > 0;
			ck_assert(!peeks || reader_peek(&reader, 0, &args, &peeked));
			ck_assert_int_eq(reader_next(&reader, room, 8, &command), REPLAY_MORE);
			ck_assert_uint_eq(command.argc, ((uint32_t[]){1, 2, 7, 1})[i]);
			ck_assert(command.was_wrapped == (i == 1));
			ck_assert(i != 1 || span_equal(command.argv[0], SPAN("INCR")));
			ck_assert(!peeks ||
				  (peeked.argc == command.argc && peeked.size == command.size));
			reader_use(&reader, command.size);
		}
		ck_assert_uint_eq(reader.offset, text.len);
		buffer_free(&args, server_buffer_allocator(reader.server));
		end();
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("replay_reader", a_transaction_is_handed_out_only_with_its_last_byte,
			 each_source_has_its_own_syntax, all_sources_have_the_same_longest_argument,
			 a_transaction_may_have_several_gigabytes,
			 the_buffer_grows_at_once_to_the_end_of_a_long_argument_and_shrinks_again,
			 bytes_do_not_move_while_a_command_is_parsed,
			 a_command_is_handed_out_without_its_wrapper);
}
