/* tests/unit/app/db/cmd/test_newer_commands.c - commands that came after Redis
 * 7.0, as Valkey 9.1.0 answers them. */
#include <string.h>

#include "proto/rdb/dump.h"
#include "tests/unit/app/db/cmd/recorded.h"
#include "tests/unit/app/db/cmd/rows.h"
#include "tests/unit/runner.h"

static const struct row strings[] = {
	{"SET k a", "+OK"},
	{"SET k b IFEQ nosuch", "$-1"},
	{"SET k b IFEQ a", "+OK"},
	{"SET none b IFEQ a", "$-1"},
	{"EXISTS none", ":0"},
	{"SET k c IFEQ b GET", "$1 b"},
	{"SET k d IFEQ b GET", "$1 c"},
	{"GET k", "$1 c"},
	{"SET k 7 IFEQ c EX 100", "+OK"},
	{"TTL k", ":100"},
	{"SET k 8 IFEQ 7 KEEPTTL", "+OK"},
	{"TTL k", ":100"},
	{"SET k 8 IFEQ", SYNTAX},
	{"SET k 8 NX IFEQ 8", SYNTAX},
	{"SET k 8 IFEQ 8 XX", SYNTAX},
	{"RPUSH l a", ":1"},
	{"SET l 8 IFEQ a", WRONGTYPE},
	{"DELIFEQ l a", WRONGTYPE},
	{"DELIFEQ k 7", ":0"},
	{"DELIFEQ k 8", ":1"},
	{"DELIFEQ k 8", ":0"},
	{"MSETEX 2 {m}1 a {m}2 b", ":1"},
	{"MGET {m}1 {m}2", "*2 $1 a $1 b"},
	{"MSETEX 2 {m}1 c {m}3 d NX", ":0"},
	{"MSETEX 2 {m}1 c {m}3 d XX", ":0"},
	{"MSETEX 2 {m}1 c {m}2 d XX EX 100", ":1"},
	{"TTL {m}2", ":100"},
	{"MSETEX 1 {m}2 e KEEPTTL", ":1"},
	{"TTL {m}2", ":100"},
	{"MSETEX 1 {m}2 e", ":1"},
	{"TTL {m}2", ":-1"},
	{"MSETEX 0 a b", "-ERR invalid numkeys value or out of range"},
	{"MSETEX 2 a b", SYNTAX},
	{"MSETEX 1 a b EX 0", "-ERR invalid expire time in 'msetex' command"},
	{"MSETEX 1 a b GET", SYNTAX},
};

static const struct row hashes[] = {
	{"HSET h a 1 b 2 c 3", ":3"},
	{"HGETDEL h FIELDS 2 a nosuch", "*2 $1 1 $-1"},
	{"HGETDEL none FIELDS 1 a", "*1 $-1"},
	{"HGETDEL h FIELDS 2 a", NUMFIELDS},
	{"HGETDEL h FIELDS 0 a", NUMFIELDS},
	{"HGETDEL h FIELDS 2 b c", "*2 $1 2 $1 3"},
	{"EXISTS h", ":0"},
	{"SET t v", "+OK"},
	{"HGETDEL t FIELDS 1 a", WRONGTYPE},
};

START_TEST(strings_are_written_under_a_condition)
{
	check_rows(strings, sizeof(strings) / sizeof(strings[0]), 1);
	check_rows(strings, sizeof(strings) / sizeof(strings[0]), 3);
}
END_TEST

START_TEST(fields_are_read_and_deleted_at_once)
{
	check_rows(hashes, sizeof(hashes) / sizeof(hashes[0]), 1);
}
END_TEST

/* Payloads as a node of 9.1.0 sends them with MIGRATE; the third is one that it made of
 * fields of which one has a time. */
START_TEST(payloads_of_valkey_9_are_restored_and_told_to_replicas_as_older_ones)
{
	const struct span string = SPAN("\x00\x01\x76\x50\x00\x5e\x22\x07\x23\x87\x6a\xed\x3a"),
			  hash = SPAN("\x04\x01\x01\x66\x01\x76\x50\x00\x62\xd8\x8a\xc7\x2f\xd4"
				      "\x69\x08"),
			  times = SPAN("\x16\x02\x01\x66\x01\x76\x00\xd8\xc3\x2c\xbb\x03\x00\x00"
				       "\x01\x67\x01\x77\xff\xff\xff\xff\xff\xff\xff\xff\x50\x00"
				       "\xe6\x0a\x2f\x75\xe1\xb4\x5a\x59");
	struct server_fixture *d = server_fixture_open(1);
	struct server *server = d->group.servers[0];
	struct span restore[4] = {SPAN("RESTORE"), SPAN("k"), SPAN("0"), string};
	struct rdb_dump told;
	server->feed.on = true;
	ck_assert_str_eq(say_words(d, restore, 4), "+OK\r\n");
	ck_assert_str_eq(say(d, "GET k"), "$1\r\nv\r\n");
	restore[1] = SPAN("h");
	restore[3] = hash;
	feed_take(server);
	ck_assert_str_eq(say_words(d, restore, 4), "+OK\r\n");
	struct span fed = feed_take(server); /* RESTORE h 0 payload REPLACE ABSTTL */
	const uint8_t *at = memmem(fed.at, fed.len, "$25\r\n", 5);
	ck_assert_ptr_nonnull(at);
	ck_assert_int_eq(rdb_dump_open((struct span){at + 5, 25}, &told), DUMP_OK);
	ck_assert_uint_eq(told.version, 10);
	ck_assert_str_eq(say(d, "HGET h f"), "$1\r\nv\r\n");
	restore[1] = SPAN("t");
	restore[3] = times;
	feed_take(server);
	ck_assert_str_eq(say_words(d, restore, 4), "+OK\r\n");
	fed = feed_take(server); /* as a hash without times, which HPEXPIREAT gives it */
	ck_assert_ptr_nonnull(memmem(fed.at, fed.len, "\x04\x02\x01", 3));
	ck_assert_ptr_nonnull(
		memmem(fed.at, fed.len, "4102444800000\r\n$6\r\nFIELDS\r\n$1\r\n1\r\n$1\r\nf", 39));
	ck_assert_str_eq(say(d, "HPEXPIRETIME t FIELDS 2 f g"), "*2\r\n:4102444800000\r\n:-1\r\n");
	say(d, "DUMP t");
	ck_assert_ptr_nonnull(memmem(d->reply, d->reply_len, times.at, times.len));
	server_fixture_close(d);
}
END_TEST

START_TEST(replies_are_those_of_the_latest_servers)
{
	struct server_fixture *latest = server_fixture_open(1);
	ck_assert_uint_gt(check_recorded(latest, GOLDEN_RDB "/../newer/redis-8.8.0-commands.txt"),
			  200);
	say(latest, "FLUSHALL");
	ck_assert_uint_gt(check_recorded(latest, GOLDEN_RDB "/../newer/valkey-9.1.0-commands.txt"),
			  15);
	server_fixture_close(latest);
}
END_TEST

/* Redis 8.8 forgets an idempotent ID after IDMP-DURATION, by default 100 s. */
START_TEST(idempotent_ids_expire_and_their_memory_is_freed)
{
	struct server_fixture *one = server_fixture_open(1);
	char line[64];
	size_t used = 0;
	ck_assert_str_eq(say(one, "XADD s IDMP p a * f v"), "$15\r\n1700000000000-0\r\n");
	one->unix_ms += 99000;
	ck_assert_str_eq(say(one, "XADD s IDMP p a * f v"), "$15\r\n1700000000000-0\r\n");
	one->unix_ms += 2000;
	ck_assert_ptr_nonnull(strstr(say(one, "XINFO STREAM s"), "iids-tracked\r\n:0\r\n"));
	ck_assert_str_eq(say(one, "XADD s IDMP p a * f v"), "$15\r\n1700000101000-0\r\n");
	/* Each producer is used once, and about 100 of them are live. */
	for (unsigned i = 0; i < 10000; i++) {
		one->unix_ms += 1000;
		snprintf(line, sizeof(line), "XADD s MAXLEN 1 IDMP %u a * f v", i * 7919 % 10007);
		ck_assert_int_eq(say(one, line)[0], '$');
		used = i == 1000 ? one->allocator.used : used;
	}
	ck_assert_uint_lt(one->allocator.used, used + 32768);
	server_fixture_close(one);
}
END_TEST

/* A replica of Redis 8.8 would log an error. */
START_TEST(the_idempotent_id_of_a_trimmed_entry_is_not_fed)
{
	struct server_fixture *one = server_fixture_open(1);
	struct server *server = one->group.servers[0];
	server->feed.on = true;
	say(one, "XADD s MAXLEN 0 IDMP p a * f v");
	ck_assert_uint_eq(server->feed.commands, 4); /* MULTI, XADD, XCFGSET and EXEC */
	say(one, "XADD s MAXLEN 1 IDMP p b * f v");
	ck_assert_uint_eq(server->feed.commands, 8);
	server_fixture_close(one);
}
END_TEST

/* Redis 8.8 replicates these as they were given, and a repeated XADD with its "*". */
START_TEST(what_redis_8_replicates_is_accepted_from_a_primary)
{
	struct server_fixture *one = server_fixture_open(1);
	one->session.flags |= SESSION_PRIMARY;
	ck_assert_str_eq(say(one, "SET k v IFEQ a IFEQ b XX"), "+OK\r\n");
	ck_assert_str_eq(say(one, "XADD s IDMP p a 5-0 f v"), "$3\r\n5-0\r\n");
	say(one, "XADD s IDMP p a * f v");
	ck_assert_str_eq(say(one, "XLEN s"), ":1\r\n");
	ck_assert_ptr_nonnull(strstr(say(one, "XINFO STREAM s"), "iids-duplicates\r\n:1\r\n"));
	server_fixture_close(one);
}
END_TEST

int
main(void)
{
	return RUN_CASES("newer_commands", strings_are_written_under_a_condition,
			 fields_are_read_and_deleted_at_once,
			 payloads_of_valkey_9_are_restored_and_told_to_replicas_as_older_ones,
			 replies_are_those_of_the_latest_servers,
			 idempotent_ids_expire_and_their_memory_is_freed,
			 the_idempotent_id_of_a_trimmed_entry_is_not_fed,
			 what_redis_8_replicates_is_accepted_from_a_primary);
}
