/* tests/unit/app/db/cmd/values/test_hash_times.c - fields of hashes that end by themselves: replies
 * and events as valkey-server 9.1.0 gave them, and what replicas are told. */
#include "tests/unit/app/db/cmd/rows.h"
#include "tests/unit/app/db/cmd/session_fixture.h"
#include "tests/unit/runner.h"

#include <stdio.h>

static const struct row rows[] = {
	{"HSET h a 1 b 2 c 3", ":3"},
	{"OBJECT ENCODING h", "$8 listpack"},
	{"HTTL h FIELDS 2 a nosuch", "*2 :-1 :-2"},
	{"HEXPIRE none 100 FIELDS 1 a", "*1 :-2"},
	{"HEXPIRE h 100 FIELDS 2 a nosuch", "*2 :1 :-2"},
	{"OBJECT ENCODING h", "$9 hashtable"},
	{"HTTL h FIELDS 3 a b nosuch", "*3 :100 :-1 :-2"},
	{"HPEXPIREAT h 4102444800000 NX FIELDS 2 a b", "*2 :0 :1"},
	{"HEXPIRETIME h FIELDS 1 b", "*1 :4102444800"},
	{"HEXPIREAT h 4102444801 XX FIELDS 2 b c", "*2 :1 :0"},
	{"HEXPIRETIME h FIELDS 2 b c", "*2 :4102444801 :-1"},
	{"HPEXPIREAT h 4102444801000 GT FIELDS 3 a b c", "*3 :1 :0 :0"},
	{"HPEXPIREAT h 4102444801000 LT FIELDS 3 a b c", "*3 :0 :0 :1"},
	{"HPEXPIREAT h 4102444800999 LT FIELDS 3 a b c", "*3 :1 :1 :1"},
	{"HPEXPIREAT h 4102444800999 XX LT FIELDS 3 a b c", "*3 :0 :0 :0"},
	{"HEXPIRETIME h FIELDS 1 a", "*1 :4102444801"},
	{"HPERSIST h FIELDS 4 a a nosuch b", "*4 :1 :-1 :-2 :1"},
	{"HPERSIST none FIELDS 1 a", "*1 :-2"},
	{"HTTL none FIELDS 1 a", "*1 :-2"},
	{"HPTTL h FIELDS 1 a", "*1 :-1"},
	{"HEXPIRE h 0 FIELDS 2 a nosuch", "*2 :2 :-2"},
	{"HEXISTS h a", ":0"},
	{"HLEN h", ":2"},
	{"HEXPIRE h -1 FIELDS 1 b", "-ERR invalid expire time in 'hexpire' command"},
	{"HEXPIRE h 9223372036854775807 FIELDS 1 b",
	 "-ERR invalid expire time in 'hexpire' command"},
	{"HPEXPIRE h 9223372036854775807 FIELDS 1 b",
	 "-ERR invalid expire time in 'hpexpire' command"},
	{"HEXPIRE h x FIELDS 1 b", NOT_INTEGER},
	{"HEXPIRE h 10 FIELDS 2 b", NUMFIELDS},
	{"HEXPIRE h 10 FIELDS 0 b", NUMFIELDS},
	{"HEXPIRE h 10 FIELDS x b", NOT_INTEGER},
	{"HEXPIRE h 10 FIELDS -1 b", NUMFIELDS},
	{"HEXPIRE h 10 fields 1 b", "*1 :1"},
	{"HEXPIRE h 10 NX XX FIELDS 1 b",
	 "-ERR NX and XX, GT or LT options at the same time are not compatible"},
	{"HEXPIRE h 10 GT LT FIELDS 1 b",
	 "-ERR GT and LT options at the same time are not compatible"},
	{"HEXPIRE h 10 zz FIELDS 1 b", "-ERR Unsupported option zz"},
	{"HEXPIRE h 10 NX 1 b c", NUMFIELDS},
	{"HEXPIRE h 10 FIELDS b", "-ERR wrong number of arguments for 'hexpire' command"},
	{"HTTL h FIELDS 2 b", SYNTAX},
	{"HTTL h FIELDS x b", NOT_INTEGER},
	{"HTTL h nosuch 1 b", "*1 :10"},
	{"HPERSIST h nosuch 1 b", "*1 :1"},
	{"HPERSIST h FIELDS 2 b", NUMFIELDS},
	{"HPERSIST h FIELDS x b", NOT_INTEGER},
	{"HSET h b 4", ":0"},
	{"HTTL h FIELDS 1 b", "*1 :-1"},
	{"HSETEX h EX 100 FIELDS 2 a 1 d 4", ":1"},
	{"HTTL h FIELDS 3 a b d", "*3 :100 :-1 :100"},
	{"HSETEX h KEEPTTL FIELDS 2 a 2 b 3", ":1"},
	{"HTTL h FIELDS 2 a b", "*2 :100 :-1"},
	{"HINCRBY h a 5", ":7"},
	{"HINCRBYFLOAT h a 0.5", "$3 7.5"},
	{"HTTL h FIELDS 1 a", "*1 :100"},
	{"HSETEX h FIELDS 1 a 1", ":1"},
	{"HTTL h FIELDS 1 a", "*1 :-1"},
	{"HSETEX h FNX FIELDS 2 a 1 e 5", ":0"},
	{"HSETEX h FXX FIELDS 2 a 1 e 5", ":0"},
	{"HSETEX h FNX PX 5000 FIELDS 1 e 5", ":1"},
	{"HSETEX h FXX PXAT 4102444800000 FIELDS 2 a 6 e 6", ":1"},
	{"HMGET h a e", "*2 $1 6 $1 6"},
	{"HSETEX h NX FIELDS 1 a 9", ":0"},
	{"HSETEX none XX FIELDS 1 a 9", ":0"},
	{"HSETEX new NX FXX FIELDS 1 a 9", ":0"},
	{"HSETEX new NX FNX FIELDS 1 a 9", ":1"},
	{"HGET new a", "$1 9"},
	{"HSETEX new EX 0 FIELDS 2 a 9 b 9", ":1"},
	{"EXISTS new", ":0"},
	{"HSETEX new EXAT 1 FIELDS 1 a 9", ":1"},
	{"EXISTS new", ":0"},
	{"HSETEX h NX XX FIELDS 1 a 9", SYNTAX},
	{"HSETEX h FNX FXX FIELDS 1 a 9", SYNTAX},
	{"HSETEX h KEEPTTL EX 9 FIELDS 1 a 9", SYNTAX},
	{"HSETEX h EX 9 PX 9 FIELDS 1 a 9", SYNTAX},
	{"HSETEX h EX -9 FIELDS 1 a 9", "-ERR invalid expire time in 'hsetex' command"},
	{"HSETEX h EX x FIELDS 1 a 9", NOT_INTEGER},
	{"HSETEX h EX FIELDS 1 a 9", SYNTAX},
	{"HSETEX h FIELDS 1 a 9 b", NUMFIELDS},
	{"HSETEX h FIELDS 2 a 9 b", NUMFIELDS},
	{"HSETEX h FIELDS x a 9", NOT_INTEGER},
	{"HSETEX h a 9 b 9", NUMFIELDS},
	{"HSETEX h NX EX x FIELDS 1 a 9", ":0"},
	{"HGETEX h FIELDS 2 a nosuch", "*2 $1 6 $-1"},
	{"HGETEX h EX 100 FIELDS 2 a nosuch", "*2 $1 6 $-1"},
	{"HTTL h FIELDS 1 a", "*1 :100"},
	{"HGETEX h PERSIST FIELDS 2 a nosuch", "*2 $1 6 $-1"},
	{"HTTL h FIELDS 1 a", "*1 :-1"},
	{"HGETEX h PXAT 4102444800000 FIELDS 1 a", "*1 $1 6"},
	{"HPEXPIRETIME h FIELDS 1 a", "*1 :4102444800000"},
	{"HGETEX h EX 0 FIELDS 2 a nosuch", "*2 $1 6 $-1"},
	{"HEXISTS h a", ":0"},
	{"HGETEX none EX 10 FIELDS 2 a b", "*2 $-1 $-1"},
	{"HGETEX h EX 10 PERSIST FIELDS 1 a", SYNTAX},
	{"HGETEX h KEEPTTL FIELDS 1 a", SYNTAX},
	{"HGETEX h EX x FIELDS 1 a", NOT_INTEGER},
	{"HGETEX h FIELDS 2 a", NUMFIELDS},
	{"HGETEX h FIELDS x a", NOT_INTEGER},
	{"HGETEX h a b c", NUMFIELDS},
	{"HGETDEL h FIELDS x b", NOT_INTEGER},
	{"HGETDEL h nosuch 1 b", "*1 $1 3"},
	{"HGETDEL h FIELDS 2 c c", "*2 $1 3 $-1"},
	{"HEXPIRE h 100 FIELDS 1 e", "*1 :1"},
	{"COPY h i", ":1"},
	{"HTTL i FIELDS 2 e d", "*2 :100 :100"},
	{"RENAME i j", "+OK"},
	{"HTTL j FIELDS 1 e", "*1 :100"},
	{"HDEL j e", ":1"},
	{"HSET j e 1", ":1"},
	{"HTTL j FIELDS 1 e", "*1 :-1"},
	{"HLEN j", ":2"},
	{"HEXPIRE j 0 FIELDS 2 e d", "*2 :2 :2"},
	{"EXISTS j", ":0"},
	{"SET t v", "+OK"},
	{"HEXPIRE t 10 FIELDS 1 a", WRONGTYPE},
	{"HTTL t FIELDS 1 a", WRONGTYPE},
	{"HPERSIST t FIELDS 1 a", WRONGTYPE},
	{"HSETEX t FIELDS 1 a b", WRONGTYPE},
	{"HGETEX t FIELDS 1 a", WRONGTYPE},
	{"HSETEX t EX -1 FIELDS 1 a b", WRONGTYPE},
	{"HEXPIRE h 10", "-ERR wrong number of arguments for 'hexpire' command"},
	{"HTTL h FIELDS 1", "-ERR wrong number of arguments for 'httl' command"},
};

START_TEST(fields_with_times_are_answered_as_by_valkey)
{
	check_rows(rows, sizeof(rows) / sizeof(rows[0]), 1);
	check_rows(rows, sizeof(rows) / sizeof(rows[0]), 3);
}
END_TEST

/* Of a hash whose fields a and b are over but still stored, and c is not; and of one that has only
 * such fields. */
static const struct row over[] = {
	{"HLEN o", ":3"},
	{"HLEN all", ":2"},
	{"EXISTS all", ":1"},
	{"HGET o a", "$-1"},
	{"HMGET o a b c", "*3 $-1 $-1 $1 3"},
	{"HEXISTS o a", ":0"},
	{"HSTRLEN o a", ":0"},
	{"HGETALL o", "*2 $1 c $1 3"},
	{"HKEYS o", "*1 $1 c"},
	{"HVALS o", "*1 $1 3"},
	{"HSCAN o 0", "*2 $1 0 *2 $1 c $1 3"},
	{"HRANDFIELD o", "$1 c"},
	{"HRANDFIELD o 5", "*1 $1 c"},
	{"HRANDFIELD o -2", "*2 $1 c $1 c"},
	{"HRANDFIELD all", "$-1"},
	{"HRANDFIELD all 3", "*0"},
	{"HGETALL all", "*0"},
	{"HSCAN all 0", "*2 $1 0 *0"},
	{"HTTL o FIELDS 2 a c", "*2 :-2 :-1"},
	{"SORT l BY nosort GET *->a GET *->c", "*2 $-1 $1 3"},
	{"HPERSIST o FIELDS 1 a", "*1 :-2"},
	{"HDEL o a", ":0"},
	{"HSETNX o a 7", ":1"},
	{"HINCRBY o b 5", ":5"},
	{"HLEN o", ":3"},
	{"HTTL o FIELDS 2 a b", "*2 :-1 :-1"},
};

START_TEST(a_field_whose_time_is_over_is_not_seen_while_it_is_stored)
{
	struct server_fixture *d = server_fixture_open(1);
	say(d, "HSETEX o PX 1 FIELDS 2 a 1 b 2");
	say(d, "HSET o c 3");
	say(d, "HSETEX all PX 1 FIELDS 2 a 1 b 2");
	say(d, "RPUSH l o");
	d->unix_ms += 2;
	say_rows(d, over, sizeof(over) / sizeof(over[0]));
	server_fixture_close(d);
}
END_TEST

/* ---- replicas ---- */

#define WRAPPED(key) "EVAL redis.call(unpack(ARGV,2)) 1 " key " "

static const struct {
	const char *words, *fed; /* a space for each end of a line, without lengths */
} feeds[] = {
	{"HSETEX h EX 100 FIELDS 2 a 1 b 2",
	 "MULTI HSET h a 1 b 2 " WRAPPED("h") "HPEXPIREAT h 1700000100000 FIELDS 2 a b EXEC"},
	{"HSETEX h FIELDS 1 c 3", "HSET h c 3"},
	{"HSETEX h KEEPTTL FNX FIELDS 1 c 4", ""},
	{"HSETEX h KEEPTTL FIELDS 2 c 4 a 4",
	 "MULTI HSET h c 4 a 4 " WRAPPED("h") "HPEXPIREAT h 1700000100000 FIELDS 1 a EXEC"},
	{"HEXPIRE h 200 XX FIELDS 4 a nosuch c b", "HPEXPIREAT h 1700000200000 FIELDS 2 a b"},
	{"HEXPIRE h 100 GT FIELDS 1 a", ""},
	{"HINCRBY h a 1",
	 "MULTI HSET h a 5 " WRAPPED("h") "HPEXPIREAT h 1700000200000 FIELDS 1 a EXEC"},
	{"HINCRBYFLOAT h c 0.5", "HSET h c 4.5"},
	{"HPERSIST h FIELDS 1 a", "HPERSIST h FIELDS 1 a"},
	{"HPERSIST h FIELDS 1 a", ""},
	{"HGETEX h PERSIST FIELDS 2 b c", "HPERSIST h FIELDS 2 b c"},
	{"HGETEX h PXAT 1700000300000 FIELDS 2 b nosuch", "HPEXPIREAT h 1700000300000 FIELDS 1 b"},
	{"HGETEX h FIELDS 1 a", ""},
	{"HGETEX h EX 0 FIELDS 2 b nosuch", "HDEL h b nosuch"},
	{"HEXPIRE h 0 FIELDS 1 a", "HDEL h a"},
	{"HGETDEL h FIELDS 1 c", "HDEL h c"},
};

static void
check_fed(struct server_fixture *d, const char *words, const char *expected)
{
	char told[1024];
	size_t len = 0;
	say(d, words);
	struct span fed = feed_take(d->group.servers[0]);
	told[0] = '\0';
	for (const uint8_t *at = fed.at, *end = fed.at + fed.len; at < end;) {
		const uint8_t *stop = memchr(at, '\r', (size_t)(end - at));
		if (*at != '*' && *at != '$')
			len += (size_t)snprintf(told + len, sizeof(told) - len, "%s%.*s",
						len > 0 ? " " : "", (int)(stop - at),
						(const char *)at);
		at = stop + 2;
	}
	ck_assert_msg(strcmp(told, expected) == 0, "%s: %s", words, told);
}

START_TEST(replicas_are_told_values_in_old_words_and_times_apart)
{
	struct server_fixture *d = server_fixture_open(1);
	d->group.servers[0]->feed.on = true;
	d->group.replicas_lacking[NEWER_FIELD_TIMES] = 1;
	for (size_t i = 0; i < sizeof(feeds) / sizeof(feeds[0]); i++)
		check_fed(d, feeds[i].words, feeds[i].fed);
	say(d, "HSETEX h PX 5 FIELDS 2 a 1 b 2");
	say(d, "HSET h c 3");
	feed_take(d->group.servers[0]);
	d->unix_ms += 5;
	check_fed(d, "HSET h a 2", "HDEL h a HSET h a 2");
	check_fed(d, "HGET h b", "");
	say(d,
	    "MULTI"); /* Redis 7.0 discards one whole that has a command which it does not know */
	say(d, "HSETEX h EX 100 FIELDS 1 a 1");
	say(d, "SET {h}k v");
	say(d, "HPERSIST h FIELDS 1 a");
	check_fed(d, "EXEC",
		  "MULTI HSET h a 1 " WRAPPED("h") "HPEXPIREAT h 1700000100005 FIELDS 1 a SET {h}k "
						   "v " WRAPPED("h") "HPERSIST h FIELDS 1 a EXEC");
	check_fed(d, "RENAME h i", "RENAME h i");
	d->group.replicas_lacking[NEWER_FIELD_TIMES] = 0;
	check_fed(d, "HSETEX i EX 100 FIELDS 1 a 1",
		  "MULTI HSET i a 1 HPEXPIREAT i 1700000100005 FIELDS 1 a EXEC");
	server_fixture_close(d);
}
END_TEST

/* ---- time passes ---- */

/* Turn by turn, one a millisecond. */
static void
tick(struct server_fixture *d, uint64_t ms)
{
	for (; ms > 0; ms--) {
		d->unix_ms++;
		d->now_us += 1000;
		server_set_time(d->group.servers[0], d->unix_ms, d->now_us);
		server_tick(d->group.servers[0], 1000);
	}
}

START_TEST(fields_go_when_their_time_is_over_and_the_last_takes_the_key)
{
	struct server_fixture *d = server_fixture_open(1);
	struct server *server = d->group.servers[0];
	char words[64];
	server->feed.on = true;
	say(d, "HSETEX h PX 50 FIELDS 2 a 1 b 2");
	say(d, "HSETEX h PX 900 FIELDS 1 c 3");
	ck_assert_ptr_nonnull(strstr(say(d, "INFO keyspace"), "keys_with_volatile_items=1"));
	feed_take(server);
	tick(d, 49);
	ck_assert_str_eq(say(d, "HLEN h"), ":3\r\n");
	tick(d, 201); /* a look for what is over comes every 100 ms at the latest */
	ck_assert_str_eq(say(d, "HLEN h"), ":1\r\n");
	struct span fed = feed_take(server);
	const struct span expected = SPAN("*4\r\n$4\r\nHDEL\r\n$1\r\nh\r\n$1\r\na\r\n$1\r\nb\r\n");
	ck_assert(span_equal(fed, expected));
	tick(d, 900);
	ck_assert_str_eq(say(d, "EXISTS h"), ":0\r\n");
	ck_assert_ptr_nonnull(strstr(say(d, "INFO stats"), "expired_fields:3\r\n"));
	/* Very many at once go in steps. */
	for (unsigned i = 0; i < 3000; i++) {
		snprintf(words, sizeof(words), "HSETEX many PX 50 FIELDS 1 f%u v", i);
		say(d, words);
	}
	say(d, "HSET many stays v");
	say(d, "COPY many other");
	tick(d, 300);
	ck_assert_str_eq(say(d, "HLEN many"), ":1\r\n");
	ck_assert_str_eq(say(d, "HLEN other"), ":1\r\n");
	ck_assert_ptr_null(strstr(say(d, "INFO keyspace"), "keys_with_volatile_items"));
	server_fixture_close(d);
}
END_TEST

/* The hash is too large for its entry, and shares its nodes with a snapshot. So every change
 * allocates. */
START_TEST(a_change_that_finds_no_memory_replies_with_an_error)
{
	static const char *const changes[] = {"HGETDEL h FIELDS 1 a", "HGETEX h EX 0 FIELDS 1 a",
					      "HGETEX h EX 9 FIELDS 1 a",
					      "HSETEX h EX 0 FIELDS 1 a 2"};
	static struct session_fixture t;
	for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++) {
		bool refused = true;
		for (uint64_t n = 1; refused; n++) {
			struct server_group group;
			session_fixture_open_group(&t, &group, 1);
			session_fixture_line(&t, "HSET h a 1 b 2");
			for (unsigned k = 0; k < 12; k++) {
				char line[80];
				snprintf(line, sizeof(line), "HSET h f%u v%050u", k, k);
				session_fixture_line(&t, line);
			}
			struct keyspace *keys = t.server->keys;
			struct key key;
			keyspace_key(keys, SPAN("h"), &key);
			struct entry *shared = keyspace_ref(keys, keyspace_find(keys, &key, 0));
			t.memory.refuse_in = n;
			refused = strstr(session_fixture_line(&t, changes[i]), "-OOM") != NULL;
			t.memory.refuse_in = 0;
			const char *ttl = session_fixture_line(&t, "HTTL h FIELDS 1 a");
			ck_assert_int_eq(strcmp(ttl, "*1\r\n:-1\r\n") == 0, refused);
			ck_assert(refused || n > 1);
			keyspace_unref(keys, shared);
			session_fixture_close_group(&t, &group);
		}
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("hash_times", fields_with_times_are_answered_as_by_valkey,
			 a_field_whose_time_is_over_is_not_seen_while_it_is_stored,
			 replicas_are_told_values_in_old_words_and_times_apart,
			 fields_go_when_their_time_is_over_and_the_last_takes_the_key,
			 a_change_that_finds_no_memory_replies_with_an_error);
}
