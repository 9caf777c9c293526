/* tests/unit/app/db/exec/test_feed_group.c - feed.h "Replay gives the same data" for transactions
 * on a group of members.
 *
 * Most commands of the random transactions fail or change nothing. Some transactions run under
 * locks; KEYS brings the others into the barrier. A stock replica would exit on a command that
 * blocks, and a replica of ours would give up the link on one that fails: neither may be fed.
 */
#include "tests/unit/app/db/cmd/feeds.h"
#include "tests/unit/runner.h"

#define MEMBERS   3
#define SEEDS     5
#define STEPS     1500
#define LINES_MAX 5

static struct session_fixture members[SERVER_GROUP_MAX];
static struct server_group group;
static struct session_fixture *client;

static void
setup(void)
{
	session_fixture_open_group(members, &group, MEMBERS);
	session_fixture_open(&replica, NULL, 0);
	for (unsigned i = 0; i < MEMBERS; i++)
		members[i].server->feed.on = true;
	client = &members[1];
	primary = client->server;
	replica.session.flags |= SESSION_PRIMARY;
	keyspace_keep_expired(replica.server->keys, true);
	server_set_time(replica.server, 0, 0);
}

static void
teardown(void)
{
	session_fixture_close_group(members, &group);
	session_fixture_close(&replica);
}

static const char *
say(const char *words)
{
	return session_fixture_line(client, words);
}

static void
run_one(struct prng *prng, char *line)
{
	bool meets = prng_below(prng, 4) != 0;
	unsigned lines = 1 + (unsigned)prng_below(prng, LINES_MAX);
	say("MULTI");
	for (unsigned i = 0; i < lines; i++) {
		random_line(line, prng);
		say(line);
	}
	if (meets)
		say("KEYS x");
	const char *reply = say("EXEC");
	ck_assert_msg(reply[0] == '*' || strncmp(reply, "-EXECABORT", 10) == 0, "%s", reply);
}

START_TEST(transactions_are_fed_as_what_they_changed)
{
	char line[SESSION_FIXTURE_LINE_MAX];
	for (uint64_t seed = 1; seed <= SEEDS; seed++) {
		struct prng prng;
		uint64_t now_ms = SESSION_FIXTURE_UNIX_MS;
		prng_seed(&prng, seed);
		setup();
		for (unsigned step = 0; step < STEPS; step++) {
			now_ms += prng_below(&prng, 3) == 0 ? prng_below(&prng, 500) : 0;
			for (unsigned i = 0; i < MEMBERS; i++)
				server_set_time(members[i].server, now_ms, now_ms * 1000);
			run_one(&prng, line);
			apply_feed(primary);
			check_same(line);
		}
		teardown();
	}
}
END_TEST

static void
check_fed(const char *line, const char *expected)
{
	say("MULTI");
	say(line);
	say("KEYS x");
	say("EXEC");
	struct span fed = feed_take(client->server);
	ck_assert_msg(fed.len == strlen(expected) &&
			      (fed.len == 0 || memcmp(fed.at, expected, fed.len) == 0),
		      "'%s': %.*s", line, (int)fed.len, (const char *)fed.at);
}

/* redis-server 7.0.15 propagates nothing of these either. */
START_TEST(what_failed_or_changed_nothing_is_not_fed)
{
	static const char *const lines[] = {
		"FLUSHALL nonsense",  "SET {t}l x NX",
		"GETDEL {t}l",        "GETSET {t}l x",
		"INCRBYFLOAT {t}l 1", "RESTORE {t}l 0 x",
		"BLPOP {t}none 1",    "BLMOVE {t}none {t}l LEFT LEFT 1",
		"INCR {t}l",          "PEXPIRE {t}none 10",
		"SADD {t}l m",        "MSETNX {t}l 1 {t}m 2",
		"BZPOPMIN {t}none 1", "BLMPOP 1 1 {t}none LEFT",
		"DEL {t}none",
	};
	setup();
	say("RPUSH {t}l a b c");
	feed_take(primary);
	for (unsigned i = 0; i < sizeof(lines) / sizeof(lines[0]); i++)
		check_fed(lines[i], "");
	check_fed("BLPOP {t}l 1", "*2\r\n$4\r\nLPOP\r\n$4\r\n{t}l\r\n");
	teardown();
}
END_TEST

/* Its DEL would undo the write if it came behind it. */
START_TEST(a_key_found_expired_is_deleted_before_the_write)
{
	static const char expected[] =
		"*2\r\n$3\r\nDEL\r\n$4\r\n{t}k\r\n"
		"*4\r\n$4\r\nCOPY\r\n$3\r\nfoo\r\n$4\r\n{t}k\r\n$7\r\nREPLACE\r\n";
	setup();
	say("SET foo v");
	say("SET {t}k old PX 5");
	for (unsigned i = 0; i < MEMBERS; i++) {
		feed_take(members[i].server);
		server_set_time(members[i].server, SESSION_FIXTURE_UNIX_MS + 6, 0);
	}
	ck_assert_str_eq(say("COPY foo {t}k REPLACE"), ":1\r\n");
	struct span fed = feed_take(client->server);
	ck_assert_uint_eq(fed.len, sizeof(expected) - 1);
	ck_assert_mem_eq(fed.at, expected, fed.len);
	teardown();
}
END_TEST

int
main(void)
{
	return RUN_CASES("feed_group", what_failed_or_changed_nothing_is_not_fed,
			 a_key_found_expired_is_deleted_before_the_write,
			 transactions_are_fed_as_what_they_changed);
}
