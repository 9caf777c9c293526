/* tests/unit/app/db/cmd/test_limits.c - commands at the limits that are private to their handlers,
 * and one past them. Each case names its limit. */
#include <stdarg.h>

#include "app/db/cmd/values/stream_words.h"
#include "proto/base/crc16.h"
#include "proto/resp/parser.h"
#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/runner.h"

#define TEXT_MAX 8192

static const char *sayf(struct server_fixture *d, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

static const char *
sayf(struct server_fixture *d, const char *format, ...)
{
	char text[TEXT_MAX];
	va_list arguments;
	va_start(arguments, format);
	int len = vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	ck_assert_int_lt(len, TEXT_MAX);
	return say(d, text);
}

static void
expect_begin(const char *reply, const char *begin)
{
	ck_assert_msg(strncmp(reply, begin, strlen(begin)) == 0, "%.100s", reply);
}

static uint64_t
next_tick(void)
{
	static uint64_t ticks;
	return ++ticks;
}

/* SLOWLOG_ARGS_MAX. Redis: slowlogCreateEntry(). */
START_TEST(slow_log_keeps_32_words_and_counts_the_rest)
{
	struct server_fixture *d = server_fixture_open(1);
	struct span argv[33] = {SPAN("DEL")};
	for (unsigned i = 1; i < 33; i++)
		argv[i] = i == 31 ? SPAN("last") : SPAN("x");
	d->group.servers[0]->hooks.process.ticks = next_tick;
	d->group.servers[0]->hooks.process.ticks_per_us = 1;
	say(d, "CONFIG SET slowlog-log-slower-than 0");
	say_words(d, argv, 32);
	ck_assert_ptr_nonnull(strstr(say(d, "SLOWLOG GET 1"), "\r\n*32\r\n$3\r\nDEL\r\n"));
	ck_assert_ptr_nonnull(strstr(d->reply, "\r\nlast\r\n"));
	say_words(d, argv, 33);
	ck_assert_ptr_nonnull(strstr(say(d, "SLOWLOG GET 1"), "\r\n*32\r\n$3\r\nDEL\r\n"));
	ck_assert_ptr_nonnull(strstr(d->reply, "\r\n... (2 more arguments)\r\n"));
	ck_assert_ptr_null(strstr(d->reply, "\r\nlast\r\n"));
	server_fixture_close(d);
}
END_TEST

/* GONE_MAX: one call deletes 64 of them, and the next one the rest. */
START_TEST(scan_shows_no_expired_key_however_many_it_meets)
{
	for (unsigned count = 64; count <= 65; count++) {
		struct server_fixture *d = server_fixture_open(1);
		say(d, "SET stays v");
		for (unsigned i = 0; i < count; i++)
			sayf(d, "SET key%u v PX 10", i);
		d->unix_ms += 11;
		for (unsigned call = 0; call < 2; call++) {
			ck_assert_str_eq(say(d, "SCAN 0 COUNT 1000000"),
					 "*2\r\n$1\r\n0\r\n*1\r\n$5\r\nstays\r\n");
			ck_assert_str_eq(say(d, "DBSIZE"),
					 count == 65 && call == 0 ? ":2\r\n" : ":1\r\n");
		}
		server_fixture_close(d);
	}
}
END_TEST

/* DRAW_FEW_MAX */
START_TEST(random_members_are_distinct_by_either_method)
{
	enum { MEMBERS = 2000 };
	struct server_fixture *d = server_fixture_open(1);
	for (unsigned i = 0; i < MEMBERS; i++)
		sayf(d, "SADD s m%u", i);
	for (unsigned count = 256; count <= 257; count++) {
		bool seen[MEMBERS] = {false};
		unsigned found = 0;
		for (const char *at = sayf(d, "SRANDMEMBER s %u", count);
		     (at = strchr(at, 'm')) != NULL; found++) {
			unsigned long member = strtoul(++at, NULL, 10);
			ck_assert(member < MEMBERS && !seen[member]);
			seen[member] = true;
		}
		ck_assert_uint_eq(found, count);
	}
	server_fixture_close(d);
}
END_TEST

static bool
no_more_room(struct resp_writer *w, size_t need)
{
	(void)w, (void)need;
	return false;
}

/* REPEATS_MAX. At the limit the reply would have a gigabyte: it ends where its room does. */
START_TEST(repeated_draws_end_with_their_room_or_are_refused)
{
	static const struct resp_sink sink = {no_more_room, NULL};
	const unsigned most = (1u << 30) / 6;
	char count[16];
	uint8_t room[2 * RESP_ROOM_MAX];
	struct server_fixture *d = server_fixture_open(1);
	say(d, "SADD s m");
	snprintf(count, sizeof(count), "-%u", most);
	struct span argv[] = {SPAN("SRANDMEMBER"), SPAN("s"), span_of(count)};
	struct call call = {.session = &d->session, .argv = argv, .argc = 3};
	struct resp_writer w = {.at = room, .end = room + sizeof(room), .sink = &sink};
	call_identify(d->group.servers[0], &call);
	call_execute(d->group.servers[0], &call, &w);
	ck_assert(w.failed);
	ck_assert_mem_eq(room, "*178956970\r\n$1\r\nm\r\n", 19);
	ck_assert_str_eq(sayf(d, "SRANDMEMBER s -%u", most + 1), "-ERR value is out of range\r\n");
	server_fixture_close(d);
}
END_TEST

/* SMALL_MAX of collection.h: the form in memory changes there, whatever the encoding is called. */
START_TEST(listpack_of_more_than_512_items_keeps_them_all)
{
	struct server_fixture *d = server_fixture_open(1);
	char expected[32];
	expect_begin(say(d, "CONFIG SET hash-max-listpack-entries 600 "
			    "zset-max-listpack-entries 600"),
		     "+OK");
	for (unsigned count = 1; count <= 513; count++) {
		ck_assert_str_eq(sayf(d, "HSET h f%u %u", count, 1000 + count), ":1\r\n");
		ck_assert_str_eq(sayf(d, "ZADD z %u m%u", 1000 + count, count), ":1\r\n");
		for (unsigned i = 1; count >= 512 && i <= count; i++) {
			snprintf(expected, sizeof(expected), "$4\r\n%u\r\n", 1000 + i);
			ck_assert_str_eq(sayf(d, "HGET h f%u", i), expected);
			ck_assert_str_eq(sayf(d, "ZSCORE z m%u", i), expected);
		}
	}
	ck_assert_str_eq(say(d, "OBJECT ENCODING h"), "$8\r\nlistpack\r\n");
	ck_assert_str_eq(say(d, "OBJECT ENCODING z"), "$8\r\nlistpack\r\n");
	server_fixture_close(d);
}
END_TEST

/* SMALL_MAX of keyspace_flush.c: more keys are freed later, here when the server is destroyed. */
START_TEST(flush_leaves_no_key_whether_it_frees_at_once_or_later)
{
	for (unsigned count = 512; count <= 513; count++) {
		struct server_fixture *d = server_fixture_open(1);
		for (unsigned i = 0; i < count; i++)
			sayf(d, "SET key%u v", i);
		ck_assert_str_eq(say(d, "FLUSHALL ASYNC"), "+OK\r\n");
		ck_assert_str_eq(say(d, "KEYS *"), "*0\r\n");
		ck_assert_str_eq(say(d, "SETNX key0 new"), ":1\r\n");
		ck_assert_str_eq(say(d, "DBSIZE"), ":1\r\n");
		server_fixture_close(d);
	}
}
END_TEST

/* ID_WORD_MAX and FLOAT_TEXT_MAX. Redis: streamGenericParseIDOrReply() and string2ld(). */
START_TEST(longest_id_and_longest_float_are_read)
{
	struct server_fixture *d = server_fixture_open(1);
	ck_assert_str_eq(sayf(d, "XADD x 1-%0125d f v", 1), "$3\r\n1-1\r\n");
	expect_begin(sayf(d, "XADD x 1-%0126d f v", 2), "-ERR Invalid stream ID");
	ck_assert_str_eq(sayf(d, "INCRBYFLOAT f %05119d", 1), "$1\r\n1\r\n");
	expect_begin(sayf(d, "INCRBYFLOAT f %05120d", 1), "-ERR value is not a valid float");
	server_fixture_close(d);
}
END_TEST

START_TEST(long_name_of_a_library_is_shown_whole)
{
	struct server_fixture *d = server_fixture_open(1);
	ck_assert_str_eq(sayf(d, "CLIENT SETINFO lib-name %0100d", 1), "+OK\r\n");
	ck_assert_ptr_nonnull(strstr(say(d, "CLIENT INFO"), "0001 lib-ver= "));
	server_fixture_close(d);
}
END_TEST

/* PATTERN_MAX of sandbox.c: Lua's matcher recurses once for each item of these patterns. */
START_TEST(longest_pattern_of_a_script_fits_the_stack)
{
	static const char find[] =
		"EVAL return(string.find(('a'):rep(9000),('a?'):rep(8192)..'%s')) 0";
	struct server_fixture *d = server_fixture_open(1);
	ck_assert_str_eq(sayf(d, find, ""), ":1\r\n");
	ck_assert_ptr_nonnull(strstr(sayf(d, find, "a"), "pattern too long"));
	server_fixture_close(d);
}
END_TEST

/* INTEGER_SIZE_MAX of lib_struct.c, and SHORT_TEXT_MAX of lib_cjson.c with six bytes for each. */
START_TEST(libraries_of_scripts_write_their_longest_items)
{
	struct server_fixture *d = server_fixture_open(1);
	ck_assert_str_eq(say(d, "EVAL return(#struct.pack('i32',1)) 0"), ":32\r\n");
	ck_assert_ptr_nonnull(strstr(say(d, "EVAL return(#struct.pack('i33',1)) 0"),
				     "integral size 33 is larger than limit of 32"));
	ck_assert_str_eq(say(d, "EVAL return(#cjson.encode(('\\1'):rep(4096))) 0"), ":24578\r\n");
	ck_assert_str_eq(say(d, "EVAL return(#cjson.encode(('\\1'):rep(4097))) 0"), ":24584\r\n");
	server_fixture_close(d);
}
END_TEST

/* COUNT_MAX of cmd_stream_claim.c. Redis: xautoclaimCommand(). */
START_TEST(greatest_count_of_autoclaim_takes_what_there_is)
{
	struct server_fixture *d = server_fixture_open(1);
	say(d, "XADD x 1-1 f v");
	say(d, "XGROUP CREATE x g 0");
	say(d, "XREADGROUP GROUP g a STREAMS x >");
	ck_assert_str_eq(sayf(d, "XAUTOCLAIM x g b 0 0 JUSTID COUNT %ld", INT64_MAX / 16),
			 "*3\r\n$3\r\n0-0\r\n*1\r\n$3\r\n1-1\r\n*0\r\n");
	ck_assert_str_eq(sayf(d, "XAUTOCLAIM x g b 0 0 JUSTID COUNT %ld", INT64_MAX / 16 + 1),
			 "-ERR COUNT must be > 0\r\n");
	server_fixture_close(d);
}
END_TEST

/* Returns the names and the numbers of words of what was fed, as in "DEL/2 ". */
static const char *
fed_commands(struct server *server)
{
	static char text[128];
	static struct span argv[2048];
	struct resp_parser parser = {0};
	const struct resp_limits limits = {.bulk_max = 64};
	struct resp_command c;
	size_t len = 0;
	for (struct span in = feed_take(server); in.len > 0; in.at += c.size, in.len -= c.size) {
		uint8_t *at = (uint8_t *)(uintptr_t)in.at;
		ck_assert_int_eq(resp_parse(&parser, &limits, at, in.len, argv, 2048, &c), RESP_OK);
		len += (size_t)snprintf(text + len, sizeof(text) - len, "%.*s/%u ",
					(int)argv[0].len, argv[0].at, c.argc);
		ck_assert_uint_lt(len, sizeof(text));
	}
	return text;
}

/* SREM_MAX. A replica must not show half of an SPOP. */
START_TEST(spop_feeds_1024_members_in_a_command_and_more_in_a_transaction)
{
	struct server_fixture *d = server_fixture_open(1);
	struct server *server = d->group.servers[0];
	for (unsigned i = 0; i < 2050; i++)
		sayf(d, "SADD s m%u", i);
	server->feed.on = true;
	expect_begin(say(d, "SPOP s 1024"), "*1024\r\n");
	ck_assert_str_eq(fed_commands(server), "SREM/1026 ");
	expect_begin(say(d, "SPOP s 1025"), "*1025\r\n");
	ck_assert_str_eq(fed_commands(server), "MULTI/1 SREM/1026 SREM/3 EXEC/1 ");
	server_fixture_close(d);
}
END_TEST

/* LIMIT_MAX, LIMIT_NODES and LIMIT_DEFAULT. Redis: streamParseAddOrTrimArgsOrReply(). */
START_TEST(approximate_trimming_takes_100_nodes_and_at_most_a_million_entries)
{
	static const unsigned entries[] = {0, 9999, 10000, 10001};
	static const uint64_t limits[] = {10000, 999900, 1000000, 1000000};
	struct span argv[] = {SPAN("XTRIM"), SPAN("x"), SPAN("MAXLEN"), SPAN("~"), SPAN("0")};
	struct server_fixture *d = server_fixture_open(1);
	for (unsigned i = 0; i < sizeof(entries) / sizeof(entries[0]); i++) {
		struct call call = {.session = &d->session, .argv = argv, .argc = 5};
		struct resp_writer w = {.sink = &call_nowhere};
		struct stream_options options;
		expect_begin(sayf(d, "CONFIG SET stream-node-max-entries %u", entries[i]), "+OK");
		ck_assert(take_stream_options(d->group.servers[0], &call, false, &options, &w));
		ck_assert_uint_eq(options.trim.limit, limits[i]);
	}
	server_fixture_close(d);
}
END_TEST

/* ARGS_SHOWN_MAX of refuse.c, and NAME_SHOWN_MAX of cmd_acl.c. */
START_TEST(errors_repeat_128_bytes_of_what_is_unknown)
{
	struct server_fixture *d = server_fixture_open(1);
	for (int len = 128; len <= 129; len++) {
		ck_assert_uint_eq(strspn(strstr(sayf(d, "NOPE %0*d x", len, 0), "'0") + 1, "0"),
				  128);
		ck_assert_ptr_null(strstr(d->reply, "'x'"));
		ck_assert_uint_eq(strspn(strstr(sayf(d, "ACL CAT %0*d", len, 0), "'0") + 1, "0"),
				  128);
	}
	server_fixture_close(d);
}
END_TEST

/* EMBEDDED_MAX and SHARED_INTEGER_MAX of cmd_key.c, ACCESS_COUNT_MAX. */
START_TEST(object_reports_the_limits_of_redis)
{
	struct server_fixture *d = server_fixture_open(1);
	sayf(d, "MSET short %044d long %045d shared 9999 own 10000", 0, 0);
	ck_assert_str_eq(say(d, "OBJECT ENCODING short"), "$6\r\nembstr\r\n");
	ck_assert_str_eq(say(d, "OBJECT ENCODING long"), "$3\r\nraw\r\n");
	ck_assert_str_eq(say(d, "OBJECT REFCOUNT shared"), ":2147483647\r\n");
	ck_assert_str_eq(say(d, "OBJECT REFCOUNT own"), ":1\r\n");
	say(d, "CONFIG SET maxmemory-policy allkeys-lfu lfu-log-factor 0");
	say(d, "SET used v");
	for (unsigned count = 6; count <= 256; count++) {
		say(d, "GET used");
		ck_assert_uint_eq(strtoul(say(d, "OBJECT FREQ used") + 1, NULL, 10),
				  count < 255 ? count : 255);
	}
	server_fixture_close(d);
}
END_TEST

/* CREATE_WORDS_MAX and SETID_WORDS_MAX of cmd_stream_group.c, ENTRIES_SHOWN of XINFO. */
START_TEST(xgroup_takes_each_option_once_and_xinfo_shows_ten_entries)
{
	static const char syntax[] = "-ERR unknown subcommand or wrong number of arguments";
	struct server_fixture *d = server_fixture_open(1);
	ck_assert_str_eq(say(d, "XGROUP CREATE x g 0 MKSTREAM ENTRIESREAD 0"), "+OK\r\n");
	expect_begin(say(d, "XGROUP CREATE x h 0 MKSTREAM ENTRIESREAD 0 MKSTREAM"), syntax);
	ck_assert_str_eq(say(d, "XGROUP SETID x g 0 ENTRIESREAD 0"), "+OK\r\n");
	expect_begin(say(d, "XGROUP SETID x g 0 ENTRIESREAD 0 ENTRIESREAD 0"), syntax);
	for (unsigned count = 1; count <= 11; count++) {
		say(d, "XADD x * f v");
		const char *shown = strstr(say(d, "XINFO STREAM x FULL"), "\r\nentries\r\n*");
		ck_assert_uint_eq(strtoul(strchr(shown, '*') + 1, NULL, 10),
				  count < 10 ? count : 10);
	}
	server_fixture_close(d);
}
END_TEST

static struct server_fixture *
open_with_expired_keys(unsigned members, bool kept)
{
	struct server_fixture *d = server_fixture_open(members);
	for (unsigned i = 0; i < 5000; i++)
		sayf(d, "SET key%u v PX 10", i);
	for (unsigned i = 0; i < members; i++)
		keyspace_keep_expired(d->group.servers[i]->keys, kept);
	d->unix_ms += 11;
	return d;
}

/* The replies are those of Redis: dbRandomKey(). */
START_TEST(randomkey_passes_any_number_of_expired_keys)
{
	for (unsigned members = 1; members <= 2; members++) {
		struct server_fixture *d = open_with_expired_keys(members, false);
		say(d, "SET live v EX 100");
		ck_assert_str_eq(say(d, "RANDOMKEY"), "$4\r\nlive\r\n");
		server_fixture_close(d);

		d = open_with_expired_keys(members, false);
		ck_assert_str_eq(say(d, "RANDOMKEY"), "$-1\r\n");
		ck_assert_str_eq(say(d, "DBSIZE"), ":0\r\n");
		server_fixture_close(d);

		d = open_with_expired_keys(members, true);
		ck_assert_ptr_nonnull(strstr(say(d, "RANDOMKEY"), "\r\nkey"));
		say(d, "SET live v");
		ck_assert_str_eq(say(d, "RANDOMKEY"), "$4\r\nlive\r\n");
		server_fixture_close(d);
	}
}
END_TEST

/* DRAWS_MAX of keyspace_walk.c. The keys' slots are the first 100, or the first two. */
START_TEST(randomkey_prefers_no_slot_of_a_range)
{
	static const unsigned ranges[] = {100, 2};
	for (unsigned r = 0; r < 2; r++) {
		struct server_fixture *d = server_fixture_open(1);
		unsigned in_first = 0;
		for (unsigned slot = 0, n = 0; slot < ranges[r]; n++) {
			char name[16];
			int len = snprintf(name, sizeof(name), "%u", n);
			if (key_slot((const uint8_t *)name, (size_t)len) == slot)
				sayf(d, "SET {%s}%s v", name, slot++ == 0 ? "first" : "");
		}
		for (unsigned i = 0; i < 1000; i++)
			in_first += strstr(say(d, "RANDOMKEY"), "first") != NULL;
		ck_assert_uint_lt(in_first, 1000 / ranges[r] + 100);
		server_fixture_close(d);
	}
}
END_TEST

/* SEARCHED_MAX of acl_log.c. Redis: addACLLogEntry(). */
START_TEST(acl_log_merges_a_repetition_with_the_last_ten_entries)
{
	for (unsigned users = 10; users <= 11; users++) {
		struct server_fixture *d = server_fixture_open(1);
		for (unsigned i = 0; i <= users; i++)
			sayf(d, "AUTH user%u wrong", i % users);
		expect_begin(say(d, "ACL LOG 20"), users == 10 ? "*10\r\n" : "*12\r\n");
		server_fixture_close(d);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"limits", slow_log_keeps_32_words_and_counts_the_rest,
		scan_shows_no_expired_key_however_many_it_meets,
		random_members_are_distinct_by_either_method,
		repeated_draws_end_with_their_room_or_are_refused,
		listpack_of_more_than_512_items_keeps_them_all,
		flush_leaves_no_key_whether_it_frees_at_once_or_later,
		longest_id_and_longest_float_are_read, long_name_of_a_library_is_shown_whole,
		longest_pattern_of_a_script_fits_the_stack,
		libraries_of_scripts_write_their_longest_items,
		greatest_count_of_autoclaim_takes_what_there_is,
		spop_feeds_1024_members_in_a_command_and_more_in_a_transaction,
		approximate_trimming_takes_100_nodes_and_at_most_a_million_entries,
		errors_repeat_128_bytes_of_what_is_unknown, object_reports_the_limits_of_redis,
		xgroup_takes_each_option_once_and_xinfo_shows_ten_entries,
		randomkey_passes_any_number_of_expired_keys, randomkey_prefers_no_slot_of_a_range,
		acl_log_merges_a_repetition_with_the_last_ten_entries);
}
