/* tests/unit/app/db/exec/test_databases.c - keys, watches, expiry, eviction, snapshots and the feed
 * with several databases. The replies in rows are those of Redis 7.0. */
#include "app/db/exec/databases.h"

#include <stdarg.h>

#include "app/db/exec/memory.h"
#include "tests/unit/app/db/cmd/feeds.h"
#include "tests/unit/app/db/cmd/rows.h"
#include "tests/unit/runner.h"

#define MEMBERS   3u
#define DATABASES 4u    /* that the tests use */
#define MANY      2000u /* keys; so many are flushed in steps */
#define SAME      "-ERR source and destination objects are the same"

static struct session_fixture members[MEMBERS];
static struct server_group group;

static const char *__attribute__((format(printf, 2, 3)))
ask(struct session_fixture *t, const char *format, ...)
{
	char line[SESSION_FIXTURE_LINE_MAX];
	va_list args;
	va_start(args, format);
	vsnprintf(line, sizeof(line), format, args);
	va_end(args);
	return session_fixture_line(t, line);
}

static void
open_members(unsigned count)
{
	session_fixture_open_group(members, &group, count);
	for (unsigned i = 0; i < count; i++)
		members[i].server->config.enable_debug_command = ENABLED_FOR_ALL;
}

static void
close_members(void)
{
	keyspace_set_exclusive(members[0].server->keys, true);
	keyspace_check(members[0].server->keys);
	session_fixture_close_group(members, &group);
}

START_TEST(commands_see_the_selected_database)
{
	static const struct row rows[] = {
		{"SET k zero", "+OK"},
		{"SELECT 9", "+OK"},
		{"GET k", "$-1"},
		{"RANDOMKEY", "$-1"},
		{"SCAN 0", "*2 $1 0 *0"},
		{"RPUSH l a", ":1"},
		{"DBSIZE", ":1"},
		{"KEYS *", "*1 $1 l"},
		{"RANDOMKEY", "$1 l"},
		{"SCAN 0", "*2 $1 0 *1 $1 l"},
		{"SELECT 16", "-ERR DB index is out of range"},
		{"EVAL return(redis.call('select',0)and(redis.call('get','k'))) 0", "$4 zero"},
		{"EVAL return(redis.call('llen','l')) 0", ":1"},
		{"MOVE l 9", SAME},
		{"MOVE none 0", ":0"},
		{"COPY l l", SAME},
		{"COPY l k DB 0", ":0"},
		{"COPY l l DB 3", ":1"},
		{"PEXPIREAT l 9000000000000", ":1"},
		{"MOVE l 3", ":0"},
		{"MOVE l 0", ":1"},
		{"DBSIZE", ":0"},
		{"SWAPDB 9 0", "+OK"},
		{"PEXPIRETIME l", ":9000000000000"},
		{"SWAPDB 7 8", "+OK"},
		{"SWAPDB a 8", "-ERR invalid first DB index"},
		{"DEBUG DIGEST", "+5a64307d4d6dd08d1e4fe9c49e266dbcb505c66a"},
		{"FLUSHDB", "+OK"},
		{"MULTI", "+OK"},
		{"DBSIZE", "+QUEUED"},
		{"SELECT 3", "+QUEUED"},
		{"LLEN l", "+QUEUED"},
		{"EXEC", "*3 :0 +OK :1"},
		{"RESET", "+RESET"},
		{"DBSIZE", ":0"},
		{"FLUSHALL", "+OK"},
		{"DEBUG DIGEST", "+0000000000000000000000000000000000000000"},
	};
	check_rows(rows, sizeof(rows) / sizeof(rows[0]), 1);
	check_rows(rows, sizeof(rows) / sizeof(rows[0]), MEMBERS);
}
END_TEST

START_TEST(a_database_gets_its_tables_with_its_first_key)
{
	struct session_fixture *t = members;
	open_members(1);
	size_t before = t->memory.table.used;
	for (unsigned db = 0; db < 16; db++) {
		ask(t, "SELECT %u", db);
		ask(t, "GET k");
		ask(t, "DEL k");
		ask(t, "FLUSHDB");
		ask(t, "SWAPDB 14 15");
	}
	ck_assert_uint_lt(t->memory.table.used, before + 16384);
	t->memory.refuse_all = true;
	ck_assert_str_eq(ask(t, "SET k v"), "-" ERROR_OOM "\r\n");
	ck_assert_str_eq(ask(t, "SWAPDB 0 1"), "-" ERROR_OOM "\r\n");
	t->memory.refuse_all = false;
	ck_assert_str_eq(ask(t, "SET k v"), "+OK\r\n");
	close_members();
}
END_TEST

START_TEST(a_flush_frees_the_tables_that_other_members_have_selected)
{
	static const char *const flushes[] = {"FLUSHDB", "FLUSHALL"};
	struct session_fixture *first = &members[0], *second = &members[1];
	open_members(MEMBERS);
	size_t before = keyspace_used(first->server->keys);
	ask(first, "SELECT 5");
	ask(second, "SELECT 5");
	for (size_t i = 0; i < 2; i++) {
		ask(first, "SET a 1 EX 100");
		ask(second, "SET b 2");
		ck_assert_uint_gt(keyspace_used(second->server->keys), before + 500000);
		ck_assert_str_eq(ask(first, "DBSIZE"), ":2\r\n");
		ask(first, "%s", flushes[i]);
		ck_assert_uint_lt(keyspace_used(first->server->keys), before + 100000);
		ck_assert_str_eq(ask(second, "GET b"), "$-1\r\n");
		ck_assert_str_eq(ask(second, "DBSIZE"), ":0\r\n");
	}
	close_members();
}
END_TEST

/* Returns whether a transaction that watches k in database 1 runs after the other commands. */
static bool
survives(const char *first, const char *second)
{
	ask(&members[1], "FLUSHALL");
	ask(&members[0], "SELECT 1");
	ask(&members[0], "WATCH k");
	ask(&members[0], "SELECT 2");
	ask(&members[1], "SELECT 0");
	ask(&members[1], "%s", first);
	ask(&members[1], "%s", second);
	ask(&members[0], "MULTI");
	return strcmp(ask(&members[0], "EXEC"), "*0\r\n") == 0;
}

START_TEST(a_watch_belongs_to_its_database)
{
	open_members(2);
	ck_assert(survives("SET k v", "MOVE k 2"));
	ck_assert(survives("SET other v", "SWAPDB 0 1"));
	ck_assert(!survives("SELECT 1", "SET k v"));
	ck_assert(!survives("SET k v", "MOVE k 1"));
	ck_assert(!survives("SET k v", "COPY k k DB 1"));
	ck_assert(!survives("SET k v", "SWAPDB 0 1"));
	close_members();
}
END_TEST

static void
fill(unsigned db, const char *options)
{
	ask(&members[0], "SELECT %u", db);
	for (unsigned i = 0; i < MANY; i++)
		ask(&members[0], "SET key:%u %u%s", i, db, options);
}

START_TEST(keys_expire_in_every_database_even_if_it_is_swapped)
{
	open_members(1);
	struct keyspace *keys = members[0].server->keys;
	fill(0, "");
	fill(1, " PX 10");
	fill(3, " PX 10");
	for (unsigned steps = 0;
	     keyspace_expire_some(keys, 3, SESSION_FIXTURE_UNIX_MS + 20) != STEP_DONE; steps++)
		if (steps % 400 == 1)
			ask(&members[0], "SWAPDB 0 3");
	ck_assert_uint_eq(keyspace_count(keys), MANY);
	ck_assert_uint_eq(keyspace_sums(keys).expires, 0);
	close_members();
}
END_TEST

START_TEST(eviction_takes_keys_of_every_database)
{
	open_members(1);
	struct server *server = members[0].server;
	fill(0, "");
	fill(2, "");
	fill(3, " EX 100");
	ask(&members[0], "CONFIG SET maxmemory-policy volatile-lru maxmemory 1");
	for (unsigned turn = 0; turn < MANY && keyspace_count_of(server->keys, 3) > 0; turn++) {
		server_set_time(server, SESSION_FIXTURE_UNIX_MS, turn);
		memory_tick(server);
	}
	ck_assert_uint_eq(keyspace_count_of(server->keys, 3), 0);
	ck_assert_uint_eq(keyspace_count(server->keys), (uint64_t)2 * MANY);
	ask(&members[0], "CONFIG SET maxmemory-policy allkeys-random");
	server_set_time(server, SESSION_FIXTURE_UNIX_MS, MANY);
	server_begin_barrier(server);
	server_act(server); /* memory.h "Keys go last" */
	server_end_barrier(server);
	ck_assert_uint_eq(keyspace_next_database(server->keys, 2), DATABASE_NONE);
	server_tick(server, 1000);
	ck_assert_uint_lt(keyspace_count_of(server->keys, 0), MANY - SHARE_UNITS / EVICT_UNITS / 4);
	ck_assert_uint_lt(keyspace_count_of(server->keys, 2), MANY - SHARE_UNITS / EVICT_UNITS / 4);
	close_members();
}
END_TEST

static unsigned taken[DATABASES];

/* Each key's value is the number of the database that it was written to. */
static void
take(void *owner, uint32_t db, const struct entry *e)
{
	(void)owner;
	ck_assert_uint_eq(entry_value(e).at[0], '0' + db);
	taken[db]++;
}

START_TEST(a_snapshot_has_the_databases_as_they_were_at_its_cut)
{
	static const char *const changes[] = {"SWAPDB 0 1",   "SELECT 1",    "SET key:7 x",
					      "MOVE key:8 3", "SWAPDB 1 3",  "SELECT 3",
					      "FLUSHDB",      "SET key:9 x", "SWAPDB 2 3",
					      "DEL key:1",    "FLUSHALL"};
	open_members(MEMBERS);
	for (unsigned db = 0; db < DATABASES - 1; db++)
		fill(db, "");
	server_begin_barrier(members[0].server);
	ck_assert(keyspace_guard(members[0].server->keys, NULL));
	server_end_barrier(members[0].server);
	for (unsigned i = 0; i < MEMBERS; i++)
		members[i].server->watch.take = take;
	for (unsigned step = 0; !keyspace_is_taken(members[0].server->keys); step++) {
		struct session_fixture *t = &members[step % MEMBERS];
		keyspace_take_next(t->server->keys);
		server_unlock(t->server);
		if (step % 250 == 0 && step / 250 < sizeof(changes) / sizeof(changes[0]))
			ask(&members[0], "%s", changes[step / 250]);
	}
	for (unsigned db = 0; db < DATABASES; db++)
		ck_assert_uint_eq(taken[db], db < DATABASES - 1 ? MANY : 0);
	for (unsigned i = 0; i < MEMBERS; i++)
		keyspace_unguard(members[i].server->keys);
	close_members();
}
END_TEST

static void
random_command(struct session_fixture *t, struct prng *prng)
{
	char line[SESSION_FIXTURE_LINE_MAX];
	unsigned db = (unsigned)prng_below(prng, DATABASES), key = (unsigned)prng_below(prng, KEYS);
	unsigned kind = (unsigned)prng_below(prng, 200);
	random_line(line, prng);
	if (kind < 30)
		ask(t, "SELECT %u", db);
	else if (kind < 40)
		ask(t, "MOVE {t}k%u %u", key, db);
	else if (kind < 50)
		ask(t, "COPY {t}k%u {t}k0 DB %u REPLACE", key, db);
	else if (kind < 55)
		ask(t, "EVAL redis.call('incr','n')redis.call('select',%u)redis.call('incr','n') 0",
		    db);
	else if (kind < 65)
		ask(t, "MULTI");
	else if (kind < 100)
		ask(t, "EXEC");
	else if (kind < 102)
		ask(t, kind == 100 ? "FLUSHDB" : "SWAPDB 1 0");
	else
		ask(t, "%s", line);
}

static void
replay(unsigned count)
{
	struct prng prng;
	struct session observer;
	prng_seed(&prng, count);
	open_members(count);
	primary = members[0].server;
	session_fixture_open(&replica, NULL, 0);
	replica.server->config.enable_debug_command = ENABLED_FOR_ALL;
	replica.session.flags |= SESSION_PRIMARY;
	server_set_time(replica.server, SESSION_FIXTURE_UNIX_MS, 0);
	server_set_expiry_clock(replica.server, 0);
	session_open(primary, &observer, "127.0.0.1:3", "127.0.0.1:2", 0);
	for (unsigned step = 1; step <= 10000; step++) {
		struct session_fixture *t = &members[prng_below(&prng, count)];
		for (unsigned i = 0; i < count; i++)
			server_set_time(members[i].server, SESSION_FIXTURE_UNIX_MS + step, step);
		t->server->feed.on = true;
		for (uint64_t left = prng_below(&prng, 3); left > 0; left--)
			random_command(t, &prng);
		apply_feed(t->server);
		if (step % 100 != 0)
			continue;
		session_fixture_identify(members, "DEBUG DIGEST");
		members->call =
			(struct call){.session = &observer, .argv = members->argv, .argc = 2};
		call_identify(primary, &members->call);
		session_fixture_writer(members);
		dispatch(primary, &members->call, &members->writer);
		ck_assert_str_eq(ask(&replica, "DEBUG DIGEST"), session_fixture_reply(members));
	}
	session_close(primary, &observer);
	session_fixture_close(&replica);
	close_members();
}

START_TEST(a_replica_puts_each_write_into_its_database)
{
	replay(1);
	replay(MEMBERS);
}
END_TEST

START_TEST(select_is_fed_only_for_a_write_to_another_database)
{
	struct session_fixture *t = members;
	open_members(1);
	t->server->feed.on = true;
	ask(t, "SELECT 5");
	ask(t, "EVAL return(redis.call('get','k')) 0");
	ask(t, "SPOP none 2");
	ck_assert_uint_eq(feed_take(t->server).len, 0);
	ask(t, "INCR k");
	ck_assert(
		span_begins(feed_take(t->server), SPAN(FED_SELECT "$1\r\n5\r\n*2\r\n$4\r\nINCR")));
	ask(t, "INCR k");
	ck_assert(span_equal(feed_take(t->server), SPAN("*2\r\n$4\r\nINCR\r\n$1\r\nk\r\n")));
	close_members();
}
END_TEST

START_TEST(a_slot_is_counted_and_dropped_in_all_databases)
{
	open_members(1);
	for (unsigned db = 0; db < DATABASES; db++) {
		ask(members, "SELECT %u", db);
		ask(members, "MSET a 1 b 2");
	}
	ck_assert_uint_eq(server_slot_count(members->server, slot_of("a")), DATABASES);
	ck_assert_uint_eq(server_slot_drop(members->server, slot_of("a")), DATABASES);
	ck_assert_uint_eq(keyspace_count(members->server->keys), DATABASES);
	close_members();
}
END_TEST

int
main(void)
{
	return RUN_CASES("databases", commands_see_the_selected_database,
			 a_database_gets_its_tables_with_its_first_key,
			 a_flush_frees_the_tables_that_other_members_have_selected,
			 a_watch_belongs_to_its_database,
			 keys_expire_in_every_database_even_if_it_is_swapped,
			 eviction_takes_keys_of_every_database,
			 a_snapshot_has_the_databases_as_they_were_at_its_cut,
			 a_replica_puts_each_write_into_its_database,
			 select_is_fed_only_for_a_write_to_another_database,
			 a_slot_is_counted_and_dropped_in_all_databases);
}
