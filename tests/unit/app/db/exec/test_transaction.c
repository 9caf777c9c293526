/* tests/unit/app/db/exec/test_transaction.c - MULTI, EXEC and WATCH on one or two members, and what
 * replicas are told of them. */
#include "app/db/exec/clients/transaction.h"

#include <stdio.h>

#include "app/db/cmd/command.h"
#include "app/db/store/slot_table.h"
#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/runner.h"

#define SAY(words, reply) ck_assert_str_eq(say(d, words), reply)

static struct server_fixture *d;

static void
setup(unsigned members)
{
	d = server_fixture_open(members);
}

static void
teardown(void)
{
	server_fixture_close(d);
}

static bool
is_watched(const char *key)
{
	return keyspace_has_listeners(d->group.servers[0]->keys, slot_of(key));
}

static enum call_route
route_of(const char *command)
{
	struct span name = {(const uint8_t *)command, strlen(command)};
	struct call call = {.session = &d->session, .argv = &name, .argc = 1};
	call_identify(d->group.servers[0], &call);
	return (enum call_route)call.route;
}

START_TEST(what_was_queued_runs_in_order_and_answers_as_an_array)
{
	setup(1);
	SAY("MULTI", "+OK\r\n");
	SAY("SET a 1", "+QUEUED\r\n");
	SAY("INCR a", "+QUEUED\r\n");
	SAY("LPUSH a x", "+QUEUED\r\n");
	SAY("GET a", "+QUEUED\r\n");
	SAY("EXEC",
	    "*4\r\n+OK\r\n:2\r\n-WRONGTYPE Operation against a key holding the wrong kind of "
	    "value\r\n$1\r\n2\r\n");
	SAY("GET a", "$1\r\n2\r\n");
	SAY("EXEC", "-ERR EXEC without MULTI\r\n");
	SAY("DISCARD", "-ERR DISCARD without MULTI\r\n");
	teardown();
}
END_TEST

START_TEST(an_empty_transaction_answers_an_empty_array)
{
	setup(2);
	SAY("MULTI", "+OK\r\n");
	SAY("EXEC", "*0\r\n");
	teardown();
}
END_TEST

START_TEST(discard_forgets_the_queue)
{
	setup(2);
	SAY("MULTI", "+OK\r\n");
	SAY("SET foo 1", "+QUEUED\r\n");
	SAY("DISCARD", "+OK\r\n");
	SAY("GET foo", "$-1\r\n");
	SAY("MULTI", "+OK\r\n");
	SAY("SET foo 1", "+QUEUED\r\n");
	SAY("RESET", "+RESET\r\n");
	SAY("GET foo", "$-1\r\n");
	teardown();
}
END_TEST

struct bad_row {
	const char *words, *reply;
};

START_TEST(a_command_that_is_refused_when_it_is_queued_aborts_the_transaction)
{
	static const struct bad_row rows[] = {
		{"NOSUCH a", "-ERR unknown command 'NOSUCH', with args beginning with: 'a' \r\n"},
		{"GET", "-ERR wrong number of arguments for 'get' command\r\n"},
		{"SAVE", "-ERR Command not allowed inside a transaction\r\n"},
		{"CLIENT NONE", "-ERR unknown subcommand 'NONE'. Try CLIENT HELP.\r\n"},
		{"CONFIG GET", "-ERR wrong number of arguments for 'config|get' command\r\n"},
	};
	setup(2);
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		SAY("MULTI", "+OK\r\n");
		SAY("SET foo 1", "+QUEUED\r\n");
		SAY(rows[i].words, rows[i].reply);
		SAY("EXEC", "-EXECABORT Transaction discarded because of previous errors.\r\n");
		SAY("GET foo", "$-1\r\n");
	}
	teardown();
}
END_TEST

START_TEST(what_may_not_stand_inside_does_not_abort_it)
{
	setup(2);
	SAY("MULTI", "+OK\r\n");
	SAY("MULTI", "-ERR MULTI calls can not be nested\r\n");
	SAY("WATCH foo", "-ERR WATCH inside MULTI is not allowed\r\n");
	SAY("SET foo 1", "+QUEUED\r\n");
	SAY("EXEC", "*1\r\n+OK\r\n");
	teardown();
}
END_TEST

START_TEST(exec_with_too_many_words_aborts_in_its_own_words)
{
	setup(2);
	SAY("MULTI", "+OK\r\n");
	SAY("EXEC 1", "-EXECABORT Transaction discarded because of: wrong number of arguments for "
		      "'exec' command\r\n");
	SAY("EXEC", "-ERR EXEC without MULTI\r\n");
	teardown();
}
END_TEST

START_TEST(a_transaction_needs_the_barrier_if_one_of_its_commands_does)
{
	static const struct {
		const char *first, *second;
		enum call_route route;
	} rows[] = {
		{"SET foo 1", "SET bar 1", ROUTE_HERE}, {"PING", "DBSIZE", ROUTE_BARRIER},
		{"KEYS x", "PING", ROUTE_BARRIER},      {"PING", "SCAN 0", ROUTE_BARRIER},
		{"INFO", "PING", ROUTE_BARRIER},        {"SET foo 1", "FLUSHALL", ROUTE_BARRIER},
	};
	setup(2);
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		SAY("MULTI", "+OK\r\n");
		SAY(rows[i].first, "+QUEUED\r\n");
		SAY(rows[i].second, "+QUEUED\r\n");
		ck_assert_int_eq(route_of("EXEC"), rows[i].route);
		ck_assert_int_eq(say(d, "EXEC")[0], '*');
	}
	teardown();
}
END_TEST

/* ---- WATCH ---- */

static const struct watch_row {
	const char *before, *meanwhile;
	bool changes;
} watch_rows[] = {
	{"SET bar 1", "SET bar 1", true},
	{"SET bar 1", "GET bar", false},
	{"SET bar 1", "SET foo 1", false},
	{"SET bar 1", "DEL bar", true},
	{"DEL bar", "DEL bar", false},
	{"DEL bar", "APPEND bar x", true},
	{"SET bar 1", "EXPIRE bar 100", true},
	{"SET bar 1", "PERSIST bar", false},
	{"SET bar 1", "FLUSHALL", true},
	{"DEL bar", "FLUSHALL", false},
	{"RPUSH bar a", "RPUSH bar b", true},
	{"RPUSH bar a", "LREM bar 1 none", false},
	{"SADD bar a", "SADD bar a", false},
	{"SADD bar a", "SADD bar b", true},
	{"HSET bar a 1", "HSET bar a 2", true},
	{"SET foo 1", "RENAME foo bar", true},
	{"SET x{bar} 1", "SET x{bar} 2", false},
	{"SETBIT bar 9 0", "SETBIT bar 9 0", false},
	{"SETBIT bar 9 0", "SETBIT bar 9 1", true},
	{"SETBIT bar 9 0", "SETBIT bar 17 0", true},
	{"SET bar a", "BITFIELD bar GET u8 0 SET u4 0 6 INCRBY u4 4 0", false},
	{"SET bar a", "BITFIELD bar SET u4 0 6 INCRBY u4 4 1", true},
	{"SET bar a", "BITFIELD bar SET u4 8 0", true},
};

static void
check_watch(const struct watch_row *row)
{
	setup(2);
	say(d, row->before);
	SAY("WATCH bar", "+OK\r\n");
	say(d, row->meanwhile);
	SAY("MULTI", "+OK\r\n");
	SAY("PING", "+QUEUED\r\n");
	SAY("EXEC", row->changes ? "*-1\r\n" : "*1\r\n+PONG\r\n");
	/* It is watched no more. */
	say(d, "SET bar 3");
	SAY("MULTI", "+OK\r\n");
	SAY("PING", "+QUEUED\r\n");
	SAY("EXEC", "*1\r\n+PONG\r\n");
	teardown();
}

START_TEST(exec_is_null_if_a_watched_key_has_changed)
{
	for (size_t i = 0; i < sizeof(watch_rows) / sizeof(watch_rows[0]); i++)
		check_watch(&watch_rows[i]);
}
END_TEST

START_TEST(keys_of_several_slots_can_be_watched)
{
	setup(2);
	SAY("WATCH foo bar foo", "+OK\r\n");
	SAY("MULTI", "+OK\r\n");
	SAY("SET foo 1", "+QUEUED\r\n");
	SAY("EXEC", "*1\r\n+OK\r\n");
	SAY("WATCH foo bar", "+OK\r\n");
	SAY("SET bar 1", "+OK\r\n");
	SAY("MULTI", "+OK\r\n");
	SAY("SET foo 2", "+QUEUED\r\n");
	SAY("EXEC", "*-1\r\n");
	SAY("GET foo", "$1\r\n1\r\n");
	teardown();
}
END_TEST

START_TEST(unwatch_and_discard_forget_what_was_watched)
{
	static const char *const words[] = {"UNWATCH", "DISCARD", "RESET"};
	setup(2);
	for (unsigned i = 0; i < 3; i++) {
		SAY("WATCH bar foo", "+OK\r\n");
		SAY("SET bar 1", "+OK\r\n");
		if (i == 1)
			SAY("MULTI", "+OK\r\n");
		say(d, words[i]);
		ck_assert(!is_watched("foo") && !is_watched("bar"));
		SAY("MULTI", "+OK\r\n");
		SAY("EXEC", "*0\r\n");
	}
	teardown();
}
END_TEST

START_TEST(a_watched_key_that_expires_has_changed)
{
	setup(2);
	SAY("SET bar 1 PX 10", "+OK\r\n");
	SAY("WATCH bar", "+OK\r\n");
	SAY("MULTI", "+OK\r\n");
	SAY("PING", "+QUEUED\r\n");
	d->unix_ms += 10;
	SAY("EXEC", "*-1\r\n");
	/* One whose time was over before is simply not there. */
	SAY("SET bar 1 PX 10", "+OK\r\n");
	d->unix_ms += 10;
	SAY("WATCH bar", "+OK\r\n");
	SAY("DEL bar", ":0\r\n");
	SAY("MULTI", "+OK\r\n");
	SAY("EXEC", "*0\r\n");
	teardown();
}
END_TEST

START_TEST(on_a_replica_the_del_of_a_key_whose_time_was_over_is_no_change)
{
	setup(1);
	struct server *server = d->group.servers[0];
	struct key key;
	keyspace_key(server->keys, SPAN("bar"), &key);
	for (unsigned round = 0; round < 2; round++) {
		keyspace_keep_expired(server->keys, false);
		SAY("SET bar 1 PX 10", "+OK\r\n");
		keyspace_keep_expired(server->keys, true);
		d->unix_ms += round == 0 ? 10 : 0;
		SAY("WATCH bar", "+OK\r\n");
		d->unix_ms += round == 1 ? 10 : 0;
		if (round == 0)
			ck_assert(keyspace_delete(server->keys, &key, 0));
		SAY("MULTI", "+OK\r\n");
		SAY("EXEC", round == 0 ? "*0\r\n" : "*-1\r\n");
	}
	teardown();
}
END_TEST

/* watch.h "Unwatching never waits" */
START_TEST(a_watch_in_a_busy_slot_is_released_by_a_later_tick)
{
	setup(2);
	struct server *home = d->group.servers[0], *other = d->group.servers[1];
	server_tick(home, 100);
	SAY("WATCH foo bar", "+OK\r\n");
	hold_slot(other, "bar");
	session_close(home, &d->session);
	server_tick(home, 100);
	ck_assert(!is_watched("foo") && is_watched("bar"));
	ck_assert_uint_lt(server_next_at(home), d->now_us + 1000);
	server_unlock(other);
	server_tick(home, 100);
	ck_assert(!is_watched("bar"));
	ck_assert_uint_eq(server_next_at(home), UINT64_MAX);
	session_open(home, &d->session, "127.0.0.1:1", "127.0.0.1:2", 1000);
	teardown();
}
END_TEST

/* ---- what is told of it ---- */

static void
check_fed(const char *expected)
{
	struct span fed = feed_take(d->group.servers[0]);
	ck_assert_uint_eq(fed.len, strlen(expected));
	ck_assert(fed.len == 0 || memcmp(fed.at, expected, fed.len) == 0);
}

START_TEST(replicas_get_one_transaction)
{
	setup(1);
	d->group.servers[0]->feed.on = true;
	say(d, "MULTI");
	say(d, "SET a 1");
	say(d, "GET a");
	say(d, "DEL a");
	say(d, "EXEC");
	check_fed("*1\r\n$5\r\nMULTI\r\n*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n"
		  "*2\r\n$3\r\nDEL\r\n$1\r\na\r\n*1\r\n$4\r\nEXEC\r\n");
	say(d, "MULTI");
	say(d, "SET a 1");
	say(d, "EXEC");
	check_fed("*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n");
	say(d, "MULTI");
	say(d, "GET a");
	say(d, "EXEC");
	check_fed("");
	teardown();
}
END_TEST

START_TEST(an_expired_key_is_deleted_before_it_is_set)
{
	setup(2);
	say(d, "SET bar 1 PX 10");
	d->group.servers[0]->feed.on = true;
	d->unix_ms += 10;
	say(d, "MULTI");
	say(d, "INCR bar");
	say(d, "EXEC");
	check_fed("*1\r\n$5\r\nMULTI\r\n*2\r\n$3\r\nDEL\r\n$3\r\nbar\r\n"
		  "*2\r\n$4\r\nINCR\r\n$3\r\nbar\r\n*1\r\n$4\r\nEXEC\r\n");
	teardown();
}
END_TEST

START_TEST(a_queue_beyond_the_query_buffers_limit_ends_its_client)
{
	setup(1);
	d->group.servers[0]->config.client_query_buffer_limit = 1000;
	say(d, "MULTI");
	for (unsigned i = 0; i < 100 && !(d->session.flags & SESSION_CLOSE_NOW); i++)
		SAY("SET some value", "+QUEUED\r\n");
	ck_assert(d->session.flags & SESSION_CLOSE_NOW);
	ck_assert_uint_gt(d->session.transaction->bytes, 1000);
	teardown();
}
END_TEST

static bool
no_room(struct resp_writer *w, size_t need)
{
	(void)w, (void)need;
	return false;
}

/* client-output-buffer-limit, or no memory: the client is closed, but what it asked
 * for is done, as in redis-server. */
START_TEST(a_transaction_whose_reply_finds_no_room_is_done_to_its_end)
{
	static const struct resp_sink sink = {no_room, NULL};
	const struct span exec = SPAN("EXEC");
	for (unsigned members = 1; members <= 2; members++) {
		setup(members);
		d->group.servers[0]->feed.on = true;
		SAY("RPUSH l 1 2 3", ":3\r\n");
		feed_take(d->group.servers[0]);
		SAY("MULTI", "+OK\r\n");
		SAY("INCR foo", "+QUEUED\r\n");
		SAY("LPOP l 2", "+QUEUED\r\n");
		SAY("BLMOVE l foo LEFT LEFT 1", "+QUEUED\r\n");
		SAY("INCR bar", "+QUEUED\r\n");
		struct resp_writer w = {.sink = &sink, .protocol = 2};
		struct call call = {.session = &d->session, .argv = &exec, .argc = 1};
		call_identify(d->group.servers[0], &call);
		dispatch(d->group.servers[0], &call, &w);
		ck_assert(w.failed);
		static const char fed[] = "*1\r\n$5\r\nMULTI\r\n*2\r\n$4\r\nINCR\r\n$3\r\nfoo\r\n"
					  "*3\r\n$4\r\nLPOP\r\n$1\r\nl\r\n$1\r\n2\r\n"
					  "*2\r\n$4\r\nINCR\r\n$3\r\nbar\r\n*1\r\n$4\r\nEXEC\r\n";
		struct span bytes = feed_take(d->group.servers[0]);
		ck_assert_uint_eq(bytes.len, sizeof(fed) - 1);
		ck_assert_mem_eq(bytes.at, fed, bytes.len);
		SAY("MGET foo bar", "*2\r\n$1\r\n1\r\n$1\r\n1\r\n");
		SAY("LRANGE l 0 -1", "*1\r\n$1\r\n3\r\n");
		teardown();
	}
}
END_TEST

START_TEST(client_list_tells_how_many_are_queued)
{
	struct session other;
	setup(1);
	ck_assert_ptr_nonnull(strstr(say(d, "CLIENT LIST"), " multi=-1 "));
	session_open(d->group.servers[0], &other, "127.0.0.1:9", "127.0.0.1:2", 1000);
	say(d, "WATCH a");
	say(d, "MULTI");
	say(d, "SET a 1");
	other.flags = d->session.flags;
	other.transaction = d->session.transaction;
	other.watches = d->session.watches;
	d->session.flags &= ~(uint32_t)SESSION_MULTI;
	d->session.transaction = NULL;
	d->session.watches = NULL;
	say(d, "SET a 2");
	say(d, "CLIENT LIST");
	ck_assert_ptr_nonnull(strstr(d->reply, " flags=xd "));
	ck_assert_ptr_nonnull(strstr(d->reply, " multi=1 "));
	session_close(d->group.servers[0], &other);
	teardown();
}
END_TEST

START_TEST(words_are_told_apart_from_what_stands_alone)
{
	static const char *const alone[] = {"MULTI", "EXEC", "DISCARD", "UNWATCH", "RESET", "AUTH"};
	setup(1);
	for (unsigned i = 0; i < sizeof(alone) / sizeof(alone[0]); i++) {
		struct span name = {(const uint8_t *)alone[i], strlen(alone[i])};
		struct call call = {.session = &d->session, .argv = &name, .argc = 1};
		call_identify(d->group.servers[0], &call);
		ck_assert(call_stands_alone(&call));
	}
	teardown();
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"transaction", what_was_queued_runs_in_order_and_answers_as_an_array,
		an_empty_transaction_answers_an_empty_array, discard_forgets_the_queue,
		a_command_that_is_refused_when_it_is_queued_aborts_the_transaction,
		what_may_not_stand_inside_does_not_abort_it,
		exec_with_too_many_words_aborts_in_its_own_words,
		a_transaction_needs_the_barrier_if_one_of_its_commands_does,
		exec_is_null_if_a_watched_key_has_changed, keys_of_several_slots_can_be_watched,
		unwatch_and_discard_forget_what_was_watched, a_watched_key_that_expires_has_changed,
		on_a_replica_the_del_of_a_key_whose_time_was_over_is_no_change,
		a_watch_in_a_busy_slot_is_released_by_a_later_tick, replicas_get_one_transaction,
		an_expired_key_is_deleted_before_it_is_set,
		a_queue_beyond_the_query_buffers_limit_ends_its_client,
		client_list_tells_how_many_are_queued, words_are_told_apart_from_what_stands_alone,
		a_transaction_whose_reply_finds_no_room_is_done_to_its_end);
}
