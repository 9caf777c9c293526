/* tests/unit/app/db/cmd/values/test_migrate.c - MIGRATE's arguments, its keys and its route; and
 * who waits while a transfer is under way. */
#include "app/db/cmd/values/transfer.h"
#include "tests/unit/app/db/cmd/session_fixture.h"
#include "tests/unit/runner.h"

#define MEMBERS 3

static struct session_fixture members[MEMBERS];
static struct server_group group;
static struct transfer *taken; /* by the node around the server */
static bool takes;

static bool
take(void *owner, const struct call *call, struct transfer *t)
{
	(void)owner, (void)call;
	if (takes)
		taken = t;
	return takes;
}

/* A group whose servers all have the node around them. */
static void
setup(unsigned count)
{
	session_fixture_open_group(members, &group, count);
	for (unsigned i = 0; i < count; i++)
		members[i].server->hooks.serve.migrate = take;
	takes = true;
	taken = NULL;
}

static void
teardown(void)
{
	if (taken != NULL)
		transfer_free(taken);
	session_fixture_close_group(members, &group);
}

struct line {
	const char *words, *reply;
};

START_TEST(arguments_are_judged_as_by_redis)
{
	static const struct line lines[] = {
		{"MIGRATE h 1 k 0", "-ERR wrong number of arguments for 'migrate' command\r\n"},
		{"MIGRATE h 1 k 0 x", "-ERR value is not an integer or out of range\r\n"},
		{"MIGRATE h 1 k x 1", "-ERR value is not an integer or out of range\r\n"},
		{"MIGRATE h 1 k 0 1 foo", "-ERR syntax error\r\n"},
		{"MIGRATE h 1 k 0 1 auth", "-ERR syntax error\r\n"},
		{"MIGRATE h 1 k 0 1 auth2 u", "-ERR syntax error\r\n"},
		{"MIGRATE h 1 k x 1 copy auth", "-ERR syntax error\r\n"},
		{"MIGRATE h 1 k 0 x keys k",
		 "-ERR When using MIGRATE KEYS option, the key argument "
		 "must be set to the empty string\r\n"},
		{"MIGRATE h 1 absent 0 1", "+NOKEY\r\n"},
		{"MIGRATE h 1  0 1 keys", "+NOKEY\r\n"},
		{"MIGRATE h 1  0 1 copy keys a", "+NOKEY\r\n"},
	};
	setup(1);
	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++)
		ck_assert_str_eq(session_fixture_line(&members[0], lines[i].words), lines[i].reply);
	ck_assert_ptr_null(taken);
	teardown();
}
END_TEST

START_TEST(options_reach_the_transfer)
{
	setup(1);
	session_fixture_line(&members[0], "SET k v");
	ck_assert_str_eq(session_fixture_line(&members[0],
					      "MIGRATE host 77 k 5 -1 REPLACE AUTH2 me pw COPY"),
			 "");
	const struct transfer_order *o = transfer_order(taken);
	ck_assert(span_is(o->host, "host") && span_is(o->port, "77"));
	ck_assert(span_is(o->user, "me") && span_is(o->password, "pw"));
	ck_assert(o->copy && o->replace && o->count == 1 && o->db == 5);
	ck_assert_uint_eq(o->timeout_ms, 1000); /* Redis's, for none */
	transfer_free(taken);
	session_fixture_line(&members[0], "MIGRATE host 77  0 250 AUTH keys KEYS absent k");
	o = transfer_order(taken);
	ck_assert(span_is(o->password, "keys") && o->user.at == NULL && !o->copy && !o->replace);
	ck_assert(o->count == 2 && transfer_found(taken) == 1 && o->timeout_ms == 250);
	teardown();
}
END_TEST

START_TEST(a_node_that_cannot_and_a_lack_of_memory_are_told)
{
	setup(1);
	session_fixture_line(&members[0], "SET k v");
	takes = false;
	ck_assert_str_eq(session_fixture_line(&members[0], "MIGRATE h 1 k 0 1"),
			 "-ERR MIGRATE is not available in this context\r\n");
	for (unsigned call = 1; call <= 2; call++) {
		members[0].memory.refuse_in = call;
		ck_assert_str_eq(session_fixture_line(&members[0], "MIGRATE h 1 k 0 1"),
				 "-OOM command not allowed when used memory > 'maxmemory'.\r\n");
	}
	teardown();
}
END_TEST

/* As redis-server answers COMMAND GETKEYS. */
START_TEST(its_keys_are_found_behind_keys)
{
	static const struct line lines[] = {
		{"COMMAND GETKEYS MIGRATE h 1 k 0 1", "*1\r\n$1\r\nk\r\n"},
		{"COMMAND GETKEYS MIGRATE h 1  0 1", "*1\r\n$0\r\n\r\n"},
		{"COMMAND GETKEYS MIGRATE h 1  0 1 keys a b", "*2\r\n$1\r\na\r\n$1\r\nb\r\n"},
		{"COMMAND GETKEYS MIGRATE h 1  0 1 auth keys keys a", "*1\r\n$1\r\na\r\n"},
		{"COMMAND GETKEYS MIGRATE h 1  0 1 auth2 keys x keys a", "*1\r\n$1\r\na\r\n"},
		{"COMMAND GETKEYS MIGRATE h 1  0 1 keys", "*1\r\n$0\r\n\r\n"},
		{"COMMAND GETKEYS MIGRATE h 1 k 0 1 keys a",
		 "-ERR Invalid arguments specified for command\r\n"},
		{"COMMAND GETKEYSANDFLAGS MIGRATE h 1  0 1 keys a",
		 "*1\r\n*2\r\n$1\r\na\r\n*3\r\n+RW\r\n+access\r\n+delete\r\n"},
		{"COMMAND GETKEYSANDFLAGS MIGRATE h 1 k 0 1 keys a",
		 "-ERR Invalid arguments specified for command\r\n"},
	};
	setup(1);
	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++)
		ck_assert_str_eq(session_fixture_line(&members[0], lines[i].words), lines[i].reply);
	ck_assert_ptr_nonnull(
		strstr(session_fixture_line(&members[0], "COMMAND INFO migrate"), "KEYS"));
	ck_assert_ptr_nonnull(
		strstr(session_fixture_line(&members[0], "COMMAND INFO migrate"), "movablekeys"));
	teardown();
}
END_TEST

START_TEST(only_a_call_with_keys_gets_its_route)
{
	setup(MEMBERS);
	struct session_fixture *t = &members[0];
	session_fixture_identify(t, "MIGRATE h 1 k 0 1");
	ck_assert_int_eq(t->call.route, ROUTE_MIGRATE);
	session_fixture_identify(t, "MIGRATE h 1  0 1 KEYS a foo x1");
	ck_assert_int_eq(t->call.route, ROUTE_MIGRATE);
	session_fixture_identify(t, "MIGRATE h 1 k 0 1 KEYS a"); /* an error */
	ck_assert_int_eq(t->call.route, ROUTE_HERE);
	session_fixture_identify(t, "MIGRATE h 1");
	ck_assert_int_eq(t->call.route, ROUTE_HERE);
	teardown();
}
END_TEST

static bool
is_locked_out(struct session_fixture *t, const char *words)
{
	session_fixture_identify(t, words);
	ck_assert(call_lock(t->server, &t->call, false));
	bool waits = call_writes_moving_key(t->server, &t->call);
	server_unlock(t->server);
	return waits;
}

START_TEST(writers_of_its_keys_wait_and_nobody_else)
{
	setup(MEMBERS);
	struct session_fixture *t = &members[0];
	session_fixture_line(t, "MSET a 1 b 2 c 3");
	ck_assert(!is_locked_out(t, "SET a x"));
	session_fixture_line(&members[1], "MIGRATE h 1  0 1 KEYS a absent b");
	ck_assert(is_locked_out(t, "SET a x") && is_locked_out(t, "DEL c b") &&
		  is_locked_out(t, "MSET c 1 b 2"));
	ck_assert(is_locked_out(t, "MIGRATE h 1 a 0 1") &&
		  is_locked_out(t, "MIGRATE h 1  0 1 KEYS c a"));
	ck_assert(is_locked_out(t, "GETDEL a") && is_locked_out(t, "RENAME c a") &&
		  is_locked_out(t, "EXPIRE b 1"));
	ck_assert(!is_locked_out(t, "GET a") && !is_locked_out(t, "MGET a b") &&
		  !is_locked_out(t, "EXISTS a"));
	ck_assert(!is_locked_out(t, "SET c x") && !is_locked_out(t, "SET absent x"));
	ck_assert(!is_locked_out(t, "FLUSHALL") && !is_locked_out(t, "PING") &&
		  !is_locked_out(t, "NOSUCH a"));
	ck_assert(!is_locked_out(t, "SET a")); /* refused anyway */
	t->session.flags |= SESSION_PRIMARY;
	ck_assert(!is_locked_out(t, "SET a x"));
	t->session.flags &= ~(uint32_t)SESSION_PRIMARY;
	transfer_free(taken);
	taken = NULL;
	ck_assert(group.transfers_ended == 1 && !is_locked_out(t, "SET a x"));
	teardown();
}
END_TEST

/* Returns what the transfer sends now. The payloads of short strings are cut off at a zero byte. */
static const char *
sent(struct server *server)
{
	static uint8_t bytes[256];
	bytes[transfer_write(taken, bytes, sizeof(bytes) - 1)] = '\0';
	server_unlock(server);
	return (const char *)bytes;
}

START_TEST(a_transfer_stops_at_a_busy_slot_and_goes_on_there)
{
	setup(MEMBERS);
	struct session_fixture *t = &members[0];
	struct server *other = members[1].server;
	session_fixture_line(&members[2], "MSET a 1 b 2");
	session_fixture_line(t, "MIGRATE h 1  0 1 KEYS a b");
	transfer_begin(taken, 0);
	hold_slot(other, "b");
	ck_assert_ptr_nonnull(strstr(sent(t->server), "RESTORE\r\n$1\r\na\r\n"));
	ck_assert_str_eq(sent(t->server), "");
	ck_assert(transfer_read(taken, SPAN("+OK\r\n")));
	ck_assert(!transfer_is_sent(taken) && !transfer_is_answered(taken));
	server_unlock(other);
	ck_assert_ptr_nonnull(strstr(sent(t->server), "RESTORE\r\n$1\r\nb\r\n"));
	ck_assert(transfer_read(taken, SPAN("+OK\r\n")) && transfer_is_answered(taken));

	hold_slot(other, "b");
	ck_assert(!transfer_settle(taken, 10));
	server_unlock(t->server);
	server_unlock(other);
	ck_assert_str_eq(session_fixture_line(t, "MGET a b"), "*2\r\n$-1\r\n$1\r\n2\r\n");
	ck_assert(transfer_settle(taken, 10));
	server_unlock(t->server);
	ck_assert_str_eq(session_fixture_line(t, "DBSIZE"), ":0\r\n");

	hold_slot(other, "b"); /* writers go on, although the watch cannot be released yet */
	transfer_free(taken);
	taken = NULL;
	server_unlock(other);
	ck_assert(!is_locked_out(&members[2], "SET b x"));
	teardown();
}
END_TEST

/* A script cannot wait halfway, so it waits before it begins if it might use a moving key. */
START_TEST(transactions_and_scripts_wait_for_moving_keys)
{
	setup(MEMBERS);
	struct session_fixture *t = &members[0];
	session_fixture_line(t, "SET k v");
	session_fixture_line(&members[1], "MIGRATE h 1 k 0 1");
	ck_assert(is_locked_out(t, "EVAL redis.call('set',ARGV[1],1) 0 k"));
	session_fixture_line(t, "MULTI");
	session_fixture_line(t, "SET a 1");
	ck_assert(!is_locked_out(t, "EXEC") && !is_locked_out(t, "MSET b 1 k 2"));
	session_fixture_line(t, "MSET b 1 k 2");
	ck_assert(is_locked_out(t, "EXEC"));
	teardown();
}
END_TEST

int
main(void)
{
	return RUN_CASES("migrate", arguments_are_judged_as_by_redis, options_reach_the_transfer,
			 a_node_that_cannot_and_a_lack_of_memory_are_told,
			 its_keys_are_found_behind_keys, only_a_call_with_keys_gets_its_route,
			 writers_of_its_keys_wait_and_nobody_else,
			 a_transfer_stops_at_a_busy_slot_and_goes_on_there,
			 transactions_and_scripts_wait_for_moving_keys);
}
