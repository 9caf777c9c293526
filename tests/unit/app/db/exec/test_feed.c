/* tests/unit/app/db/exec/test_feed.c - feed.h "Replay gives the same data" as a property: what a
 * server feeds, executed by another, makes the same keys of it.
 *
 * Random commands run on one server while its time goes on; what it feeds is parsed and run on a
 * second one as app/data/repl/replica/sync.c does it: as the primary's session, and at time 0, so
 * that nothing expires there that was not fed. After every few commands both hold the same keys,
 * values and expiry times, those that are over but not yet deleted included.
 */
#include <strings.h>

#include "tests/unit/app/db/cmd/feeds.h"
#include "tests/unit/runner.h"

#define SEEDS       5
#define STEPS       3000
#define BIG_ITEMS   120u
#define CHECK_EVERY 7
#define REFUSE_ONE  6 /* with little memory: one command in so many has an allocation refused */

static struct session_fixture talker;

static void
setup(void)
{
	session_fixture_open(&talker, NULL, 0);
	primary = talker.server;
	session_fixture_open(&replica, NULL, 0);
	primary->feed.on = true;
	replica.session.flags |= SESSION_PRIMARY;
	keyspace_keep_expired(replica.server->keys, true);
	server_set_time(replica.server, 0, 0);
}

static void
run(uint64_t seed, bool little_memory)
{
	struct prng prng;
	char line[SESSION_FIXTURE_LINE_MAX];
	uint64_t now_ms = SESSION_FIXTURE_UNIX_MS;
	prng_seed(&prng, seed);
	refuses_memory = little_memory;
	setup();
	for (unsigned step = 0; step < STEPS; step++) {
		now_ms += prng_below(&prng, 3) == 0 ? prng_below(&prng, 500) : 0;
		server_set_time(primary, now_ms, now_ms * 1000);
		if (prng_below(&prng, 20) == 0)
			server_tick(primary, 1000);
		random_line(line, &prng);
		if (little_memory && prng_below(&prng, REFUSE_ONE) == 0)
			talker.memory.refuse_in = 1 + prng_below(&prng, 4);
		session_fixture_identify(&talker, line);
		session_fixture_writer(&talker);
		call_execute(primary, &talker.call, &talker.writer); /* its reply may fail */
		talker.memory.refuse_in = 0;
		ck_assert(little_memory || !primary->feed.failed);
		if (primary->feed.failed) { /* it says so: a replica begins anew */
			session_fixture_close(&talker);
			session_fixture_close(&replica);
			setup();
			continue;
		}
		if (step % CHECK_EVERY != 0 && !little_memory)
			continue;
		apply_feed(primary);
		check_same(line);
	}
	refuses_memory = false;
	session_fixture_close(&talker);
	session_fixture_close(&replica);
}

static bool
is_drawn(const char *name)
{
	size_t len = strlen(name);
	for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++)
		if (strncasecmp(forms[i], name, len) == 0 &&
		    (forms[i][len] == ' ' || forms[i][len] == '\0'))
			return true;
	return false;
}

START_TEST(every_command_that_writes_is_drawn)
{
	/* Those that move a key elsewhere, or need a payload or a cluster; and what only has
	 * other names. */
	static const char others[] =
		" cluster flushdb function migrate move restore restore-asking swapdb trimslots ";
	for (unsigned i = 0; i < redis_commands().row_count; i++) {
		const struct command *c = &redis_commands().rows[i];
		char word[64];
		snprintf(word, sizeof(word), " %s ", c->name);
		ck_assert_msg(c->effect <= EFFECT_INNER || strstr(others, word) != NULL ||
				      is_drawn(c->name),
			      "%s has no form in feed_forms.h", c->name);
	}
}
END_TEST

START_TEST(what_is_fed_makes_the_same_keys_elsewhere)
{
	for (uint64_t seed = 1; seed <= SEEDS; seed++)
		run(seed, false);
}
END_TEST

START_TEST(what_is_fed_is_true_when_memory_runs_out)
{
	for (uint64_t seed = 1; seed <= SEEDS; seed++)
		run(seed, true);
}
END_TEST

static void
run_to_replica(const char *line)
{
	session_fixture_line(&talker, line);
	apply_feed(primary);
}

/* Gives the key {t}big several leaves. */
static void
fill_big(const char *add)
{
	char line[SESSION_FIXTURE_LINE_MAX];
	for (unsigned i = 1; i <= BIG_ITEMS; i++) {
		snprintf(line, sizeof(line), add, i, i);
		run_to_replica(line);
	}
}

/* Returns whether the write has made nth allocations. A snapshot shares its key meanwhile. */
static bool
fail_nth(const char *add, const char *write, unsigned nth)
{
	char line[SESSION_FIXTURE_LINE_MAX];
	struct key key;
	snprintf(line, sizeof(line), "%s", write);
	setup();
	fill_big(add);
	keyspace_key(primary->keys, SPAN("{t}big"), &key);
	struct entry *shared = keyspace_ref(primary->keys, keyspace_find(primary->keys, &key, 0));
	session_fixture_identify(&talker, line);
	session_fixture_writer(&talker);
	talker.memory.refuse_in = nth;
	call_execute(primary, &talker.call, &talker.writer);
	bool has_failed = talker.memory.refuse_in == 0;
	talker.memory.refuse_in = 0;
	ck_assert(has_failed || !primary->feed.failed);
	if (!primary->feed.failed) {
		apply_feed(primary);
		check_same(line);
	}
	keyspace_unref(primary->keys, shared);
	session_fixture_close(&talker);
	session_fixture_close(&replica);
	return has_failed;
}

START_TEST(a_write_that_ends_halfway_never_leaves_a_replica_different_unnoticed)
{
	static const char list[] = "RPUSH {t}big x %u-%080u", set[] = "SADD {t}big %u %080u",
			  zset[] = "ZADD {t}big %u %060u", hash[] = "HSET {t}big %u %080u",
			  stream[] = "XADD {t}big %u-1 f %080u";
	static const char *const writes[][2] = {
		/* clang-format off */
		{list, "LREM {t}big 0 x"},
		{list, "LTRIM {t}big 20 -20"},
		{list, "LPOP {t}big 150"},
		{list, "LMOVE {t}big {t}big LEFT RIGHT"},
		{list, "LMOVEM {t}big {t}big LEFT LEFT COUNT 9 OBO"},
		{list, "LMOVEM {t}big {t}new RIGHT LEFT COUNT 9 BULK"},
		{list, "COPY {t}big {t}copy"},
		{set, "SPOP {t}big 20"},
		{set, "SREM {t}big 1 2 3 4 5 6 7 8"},
		{zset, "ZREMRANGEBYSCORE {t}big 10 100"},
		{zset, "ZPOPMIN {t}big 90"},
		{hash, "HDEL {t}big 1 2 3 4 5 6 7 8"},
		{hash, "HSET {t}big 1 a 2 b 3 c 4 d"},
		{stream, "XDEL {t}big 1-1 60-1 119-1"},
		{stream, "XTRIM {t}big MAXLEN 10"},
		{stream, "COPY {t}big {t}copy"},
		/* clang-format on */
	};
	for (size_t i = 0; i < sizeof(writes) / sizeof(writes[0]); i++) {
		unsigned nth = 1;
		while (fail_nth(writes[i][0], writes[i][1], nth))
			nth++;
		ck_assert_msg(nth > 2, "'%s' allocates only once", writes[i][1]);
	}
}
END_TEST

/* Checks feed.h "Atomic units" for what one command has fed. The deletion of each expired key is a
 * step of its own. Returns how many commands were inside MULTI. */
static unsigned
check_whole(const char *line, bool is_lacked, uint64_t expired)
{
	struct resp_parser parser = {0};
	const struct resp_limits limits = {.bulk_max = 1u << 20};
	struct span bytes = feed_take(primary), argv[FED_ARGS_MAX];
	unsigned units = 0, inside = 0;
	bool open = false;
	for (struct resp_command c; bytes.len > 0; bytes.at += c.size, bytes.len -= c.size) {
		ck_assert_int_eq(resp_parse(&parser, &limits, (uint8_t *)(uintptr_t)bytes.at,
					    bytes.len, argv, FED_ARGS_MAX, &c),
				 RESP_OK);
		bool is_newer = strcmp(command_lookup(primary, argv[0])->since, "7.1") > 0;
		ck_assert_msg(!(is_lacked && open && is_newer), "'%s' is fed inside MULTI", line);
		units += !open;
		open = span_is(argv[0], "multi") || (open && !span_is(argv[0], "exec"));
		inside += open;
	}
	ck_assert_msg(!open && units <= 1 + expired, "'%s' is fed in %u parts", line, units);
	return inside;
}

START_TEST(a_command_is_fed_whole_even_if_a_replica_lacks_a_part)
{
	char line[SESSION_FIXTURE_LINE_MAX];
	struct prng prng;
	prng_seed(&prng, 1);
	for (unsigned lacks = 0; lacks < 2; lacks++) {
		unsigned inside = 0;
		setup();
		for (unsigned kind = 0; kind < NEWER_KINDS; kind++)
			primary->group->replicas_lacking[kind] = lacks;
		for (unsigned step = 0; step < SEEDS * STEPS; step++) {
			bool in_multi = prng_below(&prng, 4) == 0;
			uint64_t expired = primary->counters.expired_keys;
			if (in_multi)
				session_fixture_line(&talker, "MULTI");
			random_line(line, &prng);
			session_fixture_line(&talker, line);
			if (in_multi)
				session_fixture_line(&talker, "EXEC");
			inside +=
				check_whole(line, lacks, primary->counters.expired_keys - expired);
		}
		ck_assert_uint_gt(inside, 0);
		ck_assert_uint_eq(primary->feed.unmarked, lacks ? 0 : NEWER_ALL);
		session_fixture_close(&talker);
		session_fixture_close(&replica);
	}
}
END_TEST

static void
check_fed(const char *line, const char *expected)
{
	session_fixture_line(&talker, line);
	struct span fed = feed_take(primary);
	ck_assert_msg(fed.len == strlen(expected) &&
			      (fed.len == 0 || memcmp(fed.at, expected, fed.len) == 0),
		      "'%s': %.*s", line, (int)fed.len, (const char *)fed.at);
}

START_TEST(what_chance_or_sums_did_is_fed_as_what_became_of_it)
{
	setup();
	check_fed("SADD s a", "*3\r\n$4\r\nSADD\r\n$1\r\ns\r\n$1\r\na\r\n");
	check_fed("SADD s a", "");
	check_fed("SPOP s", "*3\r\n$4\r\nSREM\r\n$1\r\ns\r\n$1\r\na\r\n");
	check_fed("HSET h f 1", "*4\r\n$4\r\nHSET\r\n$1\r\nh\r\n$1\r\nf\r\n$1\r\n1\r\n");
	check_fed("HINCRBYFLOAT h f 0.5",
		  "*4\r\n$4\r\nHSET\r\n$1\r\nh\r\n$1\r\nf\r\n$3\r\n1.5\r\n");
	check_fed("SADD h a", "");
	check_fed("HDEL h nosuch", "");
	session_fixture_close(&talker);
	session_fixture_close(&replica);
}
END_TEST

/* Neither becomes a command for each member: a replica would see it half removed, and the stream
 * would be many times the command. */
START_TEST(members_that_go_together_are_fed_in_one_command)
{
	setup();
	session_fixture_line(&talker, "ZADD z 1 a 2 b 3 c 4 d 5 e");
	session_fixture_line(&talker, "SADD s a b c d");
	feed_take(primary);
	check_fed("ZREMRANGEBYRANK z 0 0",
		  "*4\r\n$15\r\nZREMRANGEBYRANK\r\n$1\r\nz\r\n$1\r\n0\r\n$1\r\n0\r\n");
	check_fed("ZREMRANGEBYSCORE z 2 3",
		  "*4\r\n$16\r\nZREMRANGEBYSCORE\r\n$1\r\nz\r\n$1\r\n2\r\n$1\r\n3\r\n");
	check_fed("ZREMRANGEBYSCORE z 2 3", "");
	check_fed("ZREMRANGEBYLEX z - [d",
		  "*4\r\n$14\r\nZREMRANGEBYLEX\r\n$1\r\nz\r\n$1\r\n-\r\n$2\r\n[d\r\n");
	session_fixture_line(&talker, "SPOP s 3");
	struct span fed = feed_take(primary);
	static const char srem[] = "*5\r\n$4\r\nSREM\r\n$1\r\ns\r\n$1\r\n";
	ck_assert_uint_eq(fed.len, sizeof(srem) - 1 + 3 + 2 * 7);
	ck_assert_mem_eq(fed.at, srem, sizeof(srem) - 1);
	check_fed("SPOP s 0", "");
	check_fed("SPOP s 9", "*2\r\n$3\r\nDEL\r\n$1\r\ns\r\n");
	session_fixture_close(&talker);
	session_fixture_close(&replica);
}
END_TEST

/* A large value passes; what it took is not kept for ever. */
START_TEST(the_feed_gives_back_what_a_large_write_took)
{
	static uint8_t value[8 << 20];
	setup();
	session_fixture_line(&talker, "SET k v");
	feed_take(primary);
	size_t used = talker.memory.table.used;
	struct span argv[3] = {SPAN("SET"), SPAN("k"), {value, sizeof(value)}};
	feed_command(primary, argv, 3);
	ck_assert_uint_gt(feed_take(primary).len, sizeof(value));
	server_tick(primary, 1000);
	ck_assert_uint_le(talker.memory.table.used, used + 300000);
	check_fed("SET k v", "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n");
	session_fixture_close(&talker);
	session_fixture_close(&replica);
}
END_TEST

#define FED_INCR "*2\r\n$4\r\nINCR\r\n$1\r\nk\r\n"

START_TEST(bytes_leave_borrowed_memory_when_it_is_full_or_recalled)
{
	uint8_t lent[256];
	setup();
	check_fed("INCR k", FED_INCR);
	for (unsigned count = 1; count <= 20; count++) {
		feed_borrow(server_feed(primary), lent, sizeof(lent));
		for (unsigned i = 0; i < count; i++)
			session_fixture_line(&talker, "INCR k");
		ck_assert_mem_eq(lent, FED_INCR, strlen(FED_INCR));
		feed_give_back(server_feed(primary));
		memset(lent, 0, sizeof(lent));
		struct span fed = feed_take(primary);
		ck_assert_uint_eq(fed.len, count * strlen(FED_INCR));
		for (size_t at = 0; at < fed.len; at += strlen(FED_INCR))
			ck_assert_mem_eq(fed.at + at, FED_INCR, strlen(FED_INCR));
	}
	session_fixture_close(&talker);
	session_fixture_close(&replica);
}
END_TEST

START_TEST(times_are_fed_as_points_in_time)
{
	setup();
	check_fed("SET k v", "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n");
	check_fed("EXPIRE k 10", "*3\r\n$9\r\nPEXPIREAT\r\n$1\r\nk\r\n$13\r\n1700000010000\r\n");
	check_fed(
		"SETEX k 20 w",
		"*5\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nw\r\n$4\r\nPXAT\r\n$13\r\n1700000020000\r\n");
	check_fed("GETEX k PERSIST", "*2\r\n$7\r\nPERSIST\r\n$1\r\nk\r\n");
	check_fed("PEXPIRE k -1", "*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n");
	check_fed("INCRBYFLOAT k 0.5", "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$3\r\n0.5\r\n");
	session_fixture_close(&talker);
	session_fixture_close(&replica);
}
END_TEST

START_TEST(what_changes_nothing_is_not_fed)
{
	setup();
	check_fed("GET k", "");
	check_fed("DEL k", "");
	check_fed("EXPIRE k 10", "");
	check_fed("SET k v XX", "");
	check_fed("PERSIST k", "");
	check_fed("MSETNX k", "");
	primary->feed.on = false;
	check_fed("SET k v", "");
	session_fixture_close(&talker);
	session_fixture_close(&replica);
}
END_TEST

START_TEST(with_lazy_expiry_a_key_is_fed_as_unlinked)
{
	setup();
	session_fixture_line(&talker, "CONFIG SET lazyfree-lazy-expire yes");
	session_fixture_line(&talker, "SET k v PX 5");
	feed_take(primary);
	server_set_time(primary, SESSION_FIXTURE_UNIX_MS + 6, 0);
	check_fed("GET k", "*2\r\n$6\r\nUNLINK\r\n$1\r\nk\r\n");
	session_fixture_close(&talker);
	session_fixture_close(&replica);
}
END_TEST

START_TEST(a_key_found_expired_is_fed_as_deleted)
{
	setup();
	session_fixture_line(&talker, "SET k v PX 5");
	feed_take(primary);
	server_set_time(primary, SESSION_FIXTURE_UNIX_MS + 6, 0);
	check_fed("GET k", "*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n");
	session_fixture_line(&talker, "SET k v PX 5");
	feed_take(primary);
	server_set_time(primary, SESSION_FIXTURE_UNIX_MS + 12, 0);
	check_fed("APPEND k w",
		  "*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n*3\r\n$6\r\nAPPEND\r\n$1\r\nk\r\n$1\r\nw\r\n");
	static const char *const walks[] = {"SCAN 0 COUNT 100000", "RANDOMKEY"};
	session_fixture_line(&talker, "DEL k");
	for (unsigned i = 0; i < sizeof(walks) / sizeof(walks[0]); i++) {
		session_fixture_line(&talker, "SET k v PX 5");
		feed_take(primary);
		server_set_time(primary, SESSION_FIXTURE_UNIX_MS + 20 + 10 * i, 0);
		check_fed(walks[i], "*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n");
	}
	session_fixture_close(&talker);
	session_fixture_close(&replica);
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"feed", every_command_that_writes_is_drawn,
		bytes_leave_borrowed_memory_when_it_is_full_or_recalled,
		a_command_is_fed_whole_even_if_a_replica_lacks_a_part,
		what_chance_or_sums_did_is_fed_as_what_became_of_it,
		times_are_fed_as_points_in_time, members_that_go_together_are_fed_in_one_command,
		the_feed_gives_back_what_a_large_write_took, what_changes_nothing_is_not_fed,
		with_lazy_expiry_a_key_is_fed_as_unlinked, a_key_found_expired_is_fed_as_deleted,
		what_is_fed_makes_the_same_keys_elsewhere, what_is_fed_is_true_when_memory_runs_out,
		a_write_that_ends_halfway_never_leaves_a_replica_different_unnoticed);
}
