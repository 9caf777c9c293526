/* tests/unit/app/db/exec/test_server.c - what an operator asks: digests, SLOWLOG, statistics,
 * FUNCTION for a node that joins. */
#include <stdio.h>

#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/runner.h"

/* ---- digests: the numbers are redis-server 7.0.15's ---- */

START_TEST(the_digest_is_that_of_redis_however_many_lcores_there_are)
{
	static const unsigned members[] = {1, 3};
	for (size_t i = 0; i < 2; i++) {
		struct server_fixture *d = server_fixture_open(members[i]);
		ck_assert_str_eq(say(d, "DEBUG DIGEST"),
				 "+0000000000000000000000000000000000000000\r\n");
		say(d, "MSET a 1 b two {a}c three");
		ck_assert_str_eq(say(d, "DEBUG DIGEST"),
				 "+78275541bae14ec394717d9a1470a2b7c1aa1710\r\n");
		say(d, "PEXPIREAT b 4000000000000");
		ck_assert_str_eq(say(d, "DEBUG DIGEST"),
				 "+0420cddf39ee113d4034cc16f675b3f43e556430\r\n");
		ck_assert_str_eq(say(d, "DEBUG DIGEST-VALUE b nosuch"),
				 "*2\r\n+5beb45c1a8d062d945d847e97251639ede307cb6\r\n+"
				 "0000000000000000000000000000000000000000\r\n");
		server_fixture_close(d);
	}
}
END_TEST

/* ---- SLOWLOG ---- */

static uint64_t ticks; /* a clock that goes on by 7 us at every look */

static uint64_t
look(void)
{
	return ticks += 7000;
}

static void
set_clock(struct server_fixture *d)
{
	for (unsigned i = 0; i < d->group.count; i++) {
		d->group.servers[i]->hooks.process.ticks = look;
		d->group.servers[i]->hooks.process.ticks_per_us = 1000;
	}
}

START_TEST(slow_commands_of_all_lcores_are_told_newest_first)
{
	struct server_fixture *d = server_fixture_open(3);
	set_clock(d);
	char text[64];
	say(d, "CONFIG SET slowlog-log-slower-than 7");
	for (unsigned i = 0; i < 20; i++) {
		d->unix_ms += 1000;
		snprintf(text, sizeof(text), "SET key%u value", i);
		say(d, text);
	}
	ck_assert_str_eq(say(d, "SLOWLOG LEN"), ":21\r\n"); /* and CONFIG SET */
	/* That one is in it now, too. */
	const char *reply = say(d, "SLOWLOG GET 3");
	ck_assert_msg(strncmp(reply, "*3\r\n*6\r\n", 8) == 0, "%s", reply);
	const char *first = strstr(reply, "LEN"), *second = strstr(reply, "key19");
	ck_assert(first != NULL && second > first && strstr(second, "key18") != NULL);
	ck_assert_ptr_null(strstr(reply, "key17"));
	ck_assert_ptr_nonnull(strstr(reply, "\r\n:7\r\n")); /* us */
	ck_assert_str_eq(say(d, "SLOWLOG RESET"), "+OK\r\n");
	ck_assert_str_eq(say(d, "SLOWLOG LEN"), ":1\r\n"); /* RESET itself */
	say(d, "CONFIG SET slowlog-log-slower-than 8");
	say(d, "SLOWLOG RESET");
	say(d, "GET key1");
	ck_assert_str_eq(say(d, "SLOWLOG LEN"), ":0\r\n");
	server_fixture_close(d);
}
END_TEST

START_TEST(a_slow_command_is_kept_in_part_and_a_password_not_at_all)
{
	struct server_fixture *d = server_fixture_open(1);
	set_clock(d);
	say(d, "CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 2");
	uint8_t word[SLOWLOG_WORD_MAX + 5];
	struct span argv[40] = {SPAN("DEL"), {word, sizeof(word)}};
	memset(word, 'w', sizeof(word));
	for (unsigned i = 2; i < 40; i++)
		argv[i] = SPAN("x");
	say_words(d, argv, 40);
	const char *reply = say(d, "SLOWLOG GET 1");
	ck_assert_ptr_nonnull(strstr(reply, "\r\n*32\r\n$3\r\nDEL\r\n"));
	ck_assert_ptr_nonnull(strstr(reply, "ww... (5 more bytes)\r\n"));
	ck_assert_ptr_nonnull(strstr(reply, "\r\n... (9 more arguments)\r\n"));
	say(d, "AUTH secret");
	say(d, "HELLO 2 AUTH default secret");
	say(d, "CONFIG SET masterauth secret");
	/* redis-server 7.0.15 notes it so. */
	const char *last = say(d, "SLOWLOG GET 1");
	ck_assert_ptr_nonnull(strstr(last, "\r\nmasterauth\r\n$10\r\n(redacted)\r\n"));
	ck_assert_ptr_null(strstr(say(d, "SLOWLOG GET -1"), "secret"));
	for (unsigned i = 0; i < 5; i++)
		say(d, "PING");
	ck_assert_str_eq(say(d, "SLOWLOG LEN"), ":2\r\n");
	ck_assert_str_eq(say(d, "SLOWLOG GET -2"),
			 "-ERR count should be greater than or equal to -1\r\n");
	server_fixture_close(d);
}
END_TEST

/* ---- TIME ---- */

static uint64_t wall_us; /* goes on by 300 ms at every look */

static uint64_t
look_at_the_wall(void *owner)
{
	(void)owner;
	return wall_us += 300000;
}

/* Rate limiters get microseconds. */
START_TEST(time_stands_still_while_a_script_runs)
{
	struct server_fixture *d = server_fixture_open(1);
	ck_assert_str_eq(say(d, "TIME"), "*2\r\n$10\r\n1700000000\r\n$1\r\n0\r\n");
	d->group.servers[0]->hooks.lcore.wall_us = look_at_the_wall;
	wall_us = 1700000000000000 - 300000 + 17;
	ck_assert_str_eq(say(d, "TIME"), "*2\r\n$10\r\n1700000000\r\n$2\r\n17\r\n");
	const struct span argv[] = {
		SPAN("EVAL"),
		SPAN("local began, looks = redis.call('time')[1], 1 "
		     "while redis.call('time')[1] == began and looks < 9 do looks = looks + 1 end "
		     "return looks"),
		SPAN("0"),
	};
	ck_assert_str_eq(say_words(d, argv, 3), ":9\r\n");
	server_fixture_close(d);
}
END_TEST

/* ---- timeout ---- */

static bool moves;

static bool
does_move(struct session *session)
{
	(void)session;
	return moves;
}

static bool
is_closed_when_idle(uint32_t flags, enum session_wait wait)
{
	struct server_fixture *d = server_fixture_open(1);
	struct server *server = d->group.servers[0];
	server->hooks.serve.moves = does_move;
	say(d, "CONFIG SET timeout 5");
	d->session.flags |= flags;
	session_set_wait(&d->session, wait);
	for (unsigned s = 0; s < 12; s += 3) {
		ck_assert(s > 5 || (d->session.flags & SESSION_CLOSE_NOW) == 0);
		server_set_time(server, d->unix_ms + s * 1000, d->now_us + s * 1000000);
		server_tick(server, 1000);
	}
	bool closed = (d->session.flags & SESSION_CLOSE_NOW) != 0;
	server_fixture_close(d);
	return closed;
}

/* clientsCronHandleTimeout() of 7.0.15: replicas, monitors, our primary, who listens, and who is
 * blocked, whatever for. */
START_TEST(the_timeout_of_idle_clients_spares_who_waits)
{
	static const uint32_t spared[] = {SESSION_REPLICA, SESSION_MONITOR, SESSION_PRIMARY,
					  SESSION_SUBSCRIBED};
	static const enum session_wait waits[] = {WAIT_KEY, WAIT_PAUSE, WAIT_REPLICAS, WAIT_SAVE,
						  WAIT_SHUTDOWN};
	moves = false;
	ck_assert(is_closed_when_idle(0, WAIT_NONE));
	ck_assert(is_closed_when_idle(SESSION_MULTI, WAIT_NONE));
	for (size_t i = 0; i < sizeof(spared) / sizeof(spared[0]); i++)
		ck_assert_msg(!is_closed_when_idle(spared[i], WAIT_NONE), "flag %u", spared[i]);
	for (size_t i = 0; i < sizeof(waits) / sizeof(waits[0]); i++)
		ck_assert_msg(!is_closed_when_idle(0, waits[i]), "wait %u", waits[i]);
	moves = true; /* it sends a large command, or takes a large reply */
	ck_assert(!is_closed_when_idle(0, WAIT_NONE));
}
END_TEST

/* ---- changes, for save points ---- */

/* What rdb_changes_since_last_save of redis-server 7.0.15 rose by, in this order. */
/* clang-format off */
static const struct {
	const char *words;
	unsigned changes;
} counted[] = {
	{"RPUSH l a b c d e", 5},
	{"LPUSH l x", 1},
	{"LPUSHX none x", 0},
	{"LPOP l 2", 2},
	{"LTRIM l 0 -1", 0},
	{"LTRIM l 1 1", 3},
	{"LREM l 0 none", 0},
	{"LSET l 0 y", 1},
	{"LINSERT l BEFORE y z", 1},
	{"RPUSH l a a a", 3},
	{"LREM l 0 a", 3},
	{"LPOP l 99", 2},
	{"SADD s a b c d", 4},
	{"SADD s a", 0},
	{"SREM s a none", 1},
	{"SPOP s 2", 2},
	{"SPOP s 9", 1},
	{"ZADD z 1 a 2 b 3 c 4 d 5 e", 5},
	{"ZADD z 1 a 9 b", 1},
	{"ZREM z a none", 1},
	{"ZREMRANGEBYRANK z 0 1", 2},
	{"ZPOPMIN z 9", 2},
	{"HSET h f 1 g 2 i 3", 3},
	{"HSET h f 1", 1},
	{"HDEL h f g none", 2},
	{"MSET a 1 b 2 c 3", 3},
	{"DEL a b none", 2},
	{"SET c 1 EX 100", 1},
	{"PERSIST c", 1},
	{"EXPIRE none 10", 0},
	{"APPEND c x", 1},
	{"FLUSHALL", 2},
	{"RPUSH l a b c", 3},
	{"MSET a 1 b 2", 2},
	{"FLUSHALL", 3},
	{"FLUSHALL", 0},
	{"MSET a 1 b 2", 2},
	{"RENAME a c", 1},
	{"RENAME c b", 1},
	{"RENAME b b", 0},
	{"RENAMENX b a", 1},
	{"RPUSH l 3 1 2", 3},
	{"RENAME l m", 1},
	{"LMOVE m l LEFT RIGHT", 1},
	{"RPOPLPUSH m m", 1},
	{"BLMOVE l m LEFT LEFT 0", 1},
	{"SORT m STORE l", 3},
	{"SORT none STORE l", 1},
	{"SORT none STORE l", 0},
	{"SADD s a b", 2},
	{"SMOVE s t a", 2},
	{"SADD t b", 1},
	{"SMOVE s t b", 1},
	{"PFADD p a b c", 4},
	{"PFADD p a d e", 2},
	{"PFADD p a", 0},
	{"PFADD q", 1},
	{"BITFIELD f SET u8 0 0 SET u8 8 1", 2},
	{"BITFIELD f SET u8 0 0 SET u8 8 2", 1},
	{"BITFIELD f INCRBY u8 0 1 INCRBY u8 0 1", 2},
	{"BITFIELD f SET u8 0 2 GET u8 0", 0},
	{"GEOADD g 1 1 a 1 2 b 1 3 c", 3},
	{"GEORADIUS g 1 1 999 km STORE z", 3},
	{"GEOSEARCHSTORE z g FROMMEMBER a BYRADIUS 150 km", 2},
	{"GEORADIUS g 50 50 1 km STORE z", 1},
};
/* clang-format on */

START_TEST(changes_are_counted_as_redis_server_counts_them)
{
	struct server_fixture *d = server_fixture_open(1);
	const struct keyspace_counters *c = keyspace_counters(d->group.servers[0]->keys);
	for (size_t i = 0; i < sizeof(counted) / sizeof(counted[0]); i++) {
		uint64_t before = c->changes;
		const char *reply = say(d, counted[i].words);
		ck_assert_msg(c->changes - before == counted[i].changes, "%s: %lu, %s",
			      counted[i].words, c->changes - before, reply);
	}
	server_fixture_close(d);
}
END_TEST

/* ---- statistics ---- */

START_TEST(calls_failures_refusals_and_errors_are_counted_by_name)
{
	struct server_fixture *d = server_fixture_open(2);
	set_clock(d);
	say(d, "SET a x");
	say(d, "SET {a}b x");
	say(d, "INCR a");
	say(d, "GET");
	say(d, "RENAME nosuch x");
	say(d, "NOSUCH");
	say(d, "RESTORE a 0 x");
	const char *info = say(d, "INFO commandstats errorstats stats");
	ck_assert_ptr_nonnull(strstr(info, "cmdstat_set:calls=2,usec=14,usec_per_call=7.00,"
					   "rejected_calls=0,failed_calls=0\r\n"));
	ck_assert_ptr_nonnull(strstr(info, "cmdstat_incr:calls=1,usec=7,usec_per_call=7.00,"
					   "rejected_calls=0,failed_calls=1\r\n"));
	ck_assert_ptr_nonnull(strstr(info, "cmdstat_get:calls=0,usec=0,usec_per_call=0.00,"
					   "rejected_calls=1,failed_calls=0\r\n"));
	ck_assert_ptr_nonnull(strstr(info, "errorstat_ERR:count=4\r\n"));
	ck_assert_ptr_nonnull(strstr(info, "errorstat_BUSYKEY:count=1\r\n"));
	ck_assert_ptr_nonnull(strstr(info, "total_error_replies:5\r\n"));
	say(d, "CONFIG RESETSTAT");
	ck_assert_ptr_null(strstr(say(d, "INFO errorstats"), "errorstat_"));
	server_fixture_close(d);
}
END_TEST

START_TEST(errors_of_further_codes_count_in_all_only)
{
	struct server_fixture *d = server_fixture_open(1);
	struct server *server = d->group.servers[0];
	char text[ERROR_CODE_MAX + 8], total[64];
	for (unsigned i = 0; i <= ERROR_CODES_MAX; i++) {
		snprintf(text, sizeof(text), "CODE%u x", i);
		server_count_error(server, text);
		server_count_error(server, text);
	}
	const char *info = say(d, "INFO errorstats stats");
	snprintf(text, sizeof(text), "CODE%u:", ERROR_CODES_MAX - 1);
	ck_assert_ptr_nonnull(strstr(info, text));
	snprintf(text, sizeof(text), "CODE%u:", ERROR_CODES_MAX);
	ck_assert_ptr_null(strstr(info, text));
	snprintf(total, sizeof(total), "total_error_replies:%u\r\n", 2 * (ERROR_CODES_MAX + 1));
	ck_assert_ptr_nonnull(strstr(info, total));
	server_fixture_close(d);
}
END_TEST

START_TEST(the_rate_is_that_of_the_last_seconds)
{
	struct server_fixture *d = server_fixture_open(1);
	struct server *server = d->group.servers[0];
	for (unsigned turn = 0; turn < 100; turn++) { /* 10 s of 50 commands a second */
		for (unsigned i = 0; i < 5; i++)
			say(d, "PING");
		d->now_us += 100000;
		server_set_time(server, d->unix_ms, d->now_us);
		server_tick(server, 100);
	}
	const char *info = say(d, "INFO stats");
	ck_assert_msg(strstr(info, "instantaneous_ops_per_sec:50\r\n") != NULL ||
			      strstr(info, "instantaneous_ops_per_sec:51\r\n") != NULL,
		      "%s", info);
	server_fixture_close(d);
}
END_TEST

START_TEST(a_key_goes_soon_after_its_time_wherever_it_is)
{
	struct server_fixture *d = server_fixture_open(1);
	struct server *server = d->group.servers[0];
	say(d, "MSET foo 1 bar 2 hello 3"); /* slots 12182, 5061, 866 */
	say(d, "PEXPIRE foo 50");
	say(d, "PEXPIRE bar 50");
	say(d, "PEXPIRE hello 50");
	d->unix_ms += 100;
	for (unsigned turn = 0; turn < 2; turn++) {
		d->now_us += 100000;
		server_set_time(server, d->unix_ms, d->now_us);
		server_tick(server, 100);
	}
	ck_assert_str_eq(say(d, "DBSIZE"), ":0\r\n");
	server_fixture_close(d);
}
END_TEST

#define LASTING_KEYS 100000

/* redis-server 7.0.15 deletes it 1.0 to 1.1 s after the SET, however many keys without a time there
 * are. */
START_TEST(a_timer_ends_in_time_among_many_lasting_keys)
{
	struct server_fixture *d = server_fixture_open(1);
	struct server *server = d->group.servers[0];
	char line[64];
	for (unsigned i = 0; i < LASTING_KEYS; i++) {
		snprintf(line, sizeof(line), "SET lasting:%u 1", i);
		say(d, line);
	}
	say(d, "SET timer x PX 1000");
	unsigned ms = 0;
	for (; keyspace_sums(server->keys).expires > 0 && ms < 5000; ms += 10) {
		d->unix_ms += 10;
		d->now_us += 10000;
		server_set_time(server, d->unix_ms, d->now_us);
		server_tick(server, 100);
	}
	ck_assert_uint_ge(ms, 1000);
	ck_assert_uint_le(ms, 1100);
	server_fixture_close(d);
}
END_TEST

/* Returns how soon a tick wants to go on, us. Of 3000 keys in one slot, so many have ended. */
static uint64_t
pause_after_a_tick(unsigned ended)
{
	struct server_fixture *d = server_fixture_open(1);
	struct server *server = d->group.servers[0];
	char line[64];
	for (unsigned i = 0; i < 3000; i++) {
		snprintf(line, sizeof(line), "SET {one}%u 1 PX %u", i, i < ended ? 5 : 500000);
		say(d, line);
	}
	d->unix_ms += 10;
	d->now_us += 1000000;
	server_set_time(server, d->unix_ms, d->now_us);
	server_tick(server, 100);
	uint64_t pause = server_next_at(server) - d->now_us;
	server_fixture_close(d);
	return pause;
}

/* activeExpireCycle() of 7.0.15 goes on at once only while more than a tenth of its samples are
 * over. */
START_TEST(expiry_hurries_only_where_many_keys_are_over)
{
	ck_assert_uint_eq(pause_after_a_tick(3000), 0);
	ck_assert_uint_eq(pause_after_a_tick(200), 1000);
	ck_assert_uint_eq(pause_after_a_tick(1), 10000);
}
END_TEST

/* redis-server 7.0.15, keys with 1000 s and 3000 s left: avg_ttl is 2000000 less what has
 * passed. */
START_TEST(info_tells_the_average_time_left_and_resetstat_forgets_expired_keys)
{
	struct server_fixture *d = server_fixture_open(3);
	say(d, "MSET lasting 1 short 1 foo 1 bar 1");
	say(d, "PEXPIRE foo 1000000");
	say(d, "PEXPIRE bar 3000000");
	ck_assert_ptr_nonnull(
		strstr(say(d, "INFO keyspace"), "keys=4,expires=2,avg_ttl=2000000\r\n"));
	say(d, "PEXPIRE bar 2000000");
	say(d, "PERSIST foo");
	ck_assert_ptr_nonnull(
		strstr(say(d, "INFO keyspace"), "keys=4,expires=1,avg_ttl=2000000\r\n"));
	say(d, "PEXPIRE short 1");
	d->unix_ms += 10;
	for (unsigned i = 0; i < 3; i++)
		server_set_time(d->group.servers[i], d->unix_ms, d->now_us);
	say(d, "GET short");
	ck_assert_ptr_nonnull(strstr(say(d, "INFO stats"), "expired_keys:1\r\n"));
	say(d, "CONFIG RESETSTAT");
	ck_assert_ptr_nonnull(strstr(say(d, "INFO stats"), "expired_keys:0\r\n"));
	server_fixture_close(d);
}
END_TEST

START_TEST(an_empty_set_of_functions_travels_and_no_other)
{
	struct server_fixture *d = server_fixture_open(1);
	ck_assert_str_eq(say(d, "FUNCTION LIST"), "*0\r\n");
	say(d, "FUNCTION DUMP");
	uint8_t payload[11];
	memcpy(payload, d->reply + 5, 10);
	struct span argv[3] = {SPAN("FUNCTION"), SPAN("RESTORE"), {payload, 10}};
	ck_assert_str_eq(say_words(d, argv, 3), "+OK\r\n");
	for (argv[2].len = 0; argv[2].len < 10; argv[2].len++)
		ck_assert_str_eq(say_words(d, argv, 3),
				 "-ERR DUMP payload version or checksum are wrong\r\n");
	server_fixture_close(d);
}
END_TEST

/* As redis-server 7.0.15 writes it. */
START_TEST(an_error_code_cannot_break_the_format_of_info)
{
	struct server_fixture *d = server_fixture_open(1);
	say(d, "EVAL return{err='B:C#D\\32x'} 0");
	ck_assert_ptr_nonnull(strstr(say(d, "INFO errorstats"), "\nerrorstat_B_C_D:count=1\r\n"));
	server_fixture_close(d);
}
END_TEST

START_TEST(a_long_client_name_is_listed_whole)
{
	static char line[6000] = "CLIENT SETNAME ";
	char *name = line + strlen(line);
	struct server_fixture *d = server_fixture_open(2);
	for (size_t len = 1000; len <= 5000; len += 4000) {
		memset(name, 'n', len);
		ck_assert_str_eq(say(d, line), "+OK\r\n");
		for (unsigned i = 0; i < 2; i++) {
			const char *at =
				strstr(say(d, i == 0 ? "CLIENT LIST" : "CLIENT INFO"), name);
			ck_assert(at != NULL && strstr(at, " resp=2") != NULL);
		}
	}
	server_fixture_close(d);
}
END_TEST

int
main(void)
{
	return RUN_CASES("server", an_error_code_cannot_break_the_format_of_info,
			 a_long_client_name_is_listed_whole,
			 the_digest_is_that_of_redis_however_many_lcores_there_are,
			 slow_commands_of_all_lcores_are_told_newest_first,
			 a_slow_command_is_kept_in_part_and_a_password_not_at_all,
			 calls_failures_refusals_and_errors_are_counted_by_name,
			 errors_of_further_codes_count_in_all_only,
			 the_rate_is_that_of_the_last_seconds,
			 time_stands_still_while_a_script_runs,
			 a_key_goes_soon_after_its_time_wherever_it_is,
			 a_timer_ends_in_time_among_many_lasting_keys,
			 expiry_hurries_only_where_many_keys_are_over,
			 info_tells_the_average_time_left_and_resetstat_forgets_expired_keys,
			 an_empty_set_of_functions_travels_and_no_other,
			 changes_are_counted_as_redis_server_counts_them,
			 the_timeout_of_idle_clients_spares_who_waits);
}
