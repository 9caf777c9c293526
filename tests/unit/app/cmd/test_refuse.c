/* tests/unit/app/cmd/test_refuse.c - each reason not to run a command has its value, its counter
 * and the error that redis-server 7.0 gives (processCommand()). */
#include "app/cmd/refuse.h"

#include <stdio.h>

#include "app/store/slot_table.h"
#include "tests/unit/app/cmd/session_fixture.h"
#include "tests/unit/runner.h"

static struct session_fixture t;
static struct server_group group;

static void
setup(void)
{
	session_fixture_open_group(&t, &group, 1);
}

/* Expects that only the counter of this reason grows. error is how the reply begins. */
static void
expect(const char *words, enum refusal expected, const char *name, const char *error)
{
	memset(&t.server->refusals, 0, sizeof(t.server->refusals));
	session_fixture_identify(&t, words);
	session_fixture_writer(&t);
	ck_assert_int_eq(call_refuse(t.server, &t.call, &t.writer), expected);
	const char *reply = session_fixture_reply(&t);
	ck_assert_msg(strncmp(reply, error, strlen(error)) == 0, "%s: %s", words, reply);
	ck_assert((reply[0] == '\0') == (error[0] == '\0'));
	ck_assert_str_eq(refusal_name(expected), name);
	for (unsigned k = 0; k < REFUSAL_COUNT; k++)
		ck_assert_uint_eq(t.server->refusals.refused[k],
				  k == expected && expected != REFUSAL_NONE);
}

static void
config(const char *words)
{
	char line[128];
	snprintf(line, sizeof(line), "CONFIG SET %s", words);
	ck_assert_str_eq(session_fixture_line(&t, line), "+OK\r\n");
}

START_TEST(words_that_are_no_command_are_refused)
{
	setup();
	expect("GET k", REFUSAL_NONE, "none", "");
	expect("NOPE k", REFUSAL_UNKNOWN_COMMAND, "unknown_command", "-ERR unknown command 'NOPE'");
	expect("GET", REFUSAL_ARITY, "arity", "-ERR wrong number of arguments for 'get'");
	ck_assert(!(t.session.flags & SESSION_CLOSE_AFTER_REPLY));
	expect("POST / HTTP/1.1", REFUSAL_HTTP, "http", "");
	ck_assert(t.session.flags & SESSION_CLOSE_AFTER_REPLY);
	session_fixture_close(&t);
}
END_TEST

START_TEST(a_client_that_is_not_let_in_is_refused)
{
	setup();
	config("protected-mode yes");
	t.session.flags = SESSION_NOT_BOUND;
	expect("GET k", REFUSAL_DENIED, "denied", "-DENIED");
	t.session.flags = SESSION_AUTHENTICATED;
	config("requirepass secret");
	t.session.flags = 0;
	expect("GET k", REFUSAL_NO_AUTH, "no_auth", "-NOAUTH Authentication required.");
	session_fixture_close(&t);
}
END_TEST

START_TEST(the_state_of_a_connection_refuses_some_commands)
{
	setup();
	uint32_t flags = t.session.flags;
	t.session.flags = flags | SESSION_MONITOR;
	expect("GET k", REFUSAL_MONITOR, "monitor",
	       "-ERR Replica can't interact with the keyspace");
	t.session.flags = flags | SESSION_SUBSCRIBED;
	expect("GET k", REFUSAL_SUBSCRIBED, "subscribed", "-ERR Can't execute 'get'");
	t.session.flags = flags;
	session_fixture_line(&t, "MULTI");
	expect("SAVE", REFUSAL_IN_TRANSACTION, "in_transaction",
	       "-ERR Command not allowed inside a transaction");
	session_fixture_close(&t);
}
END_TEST

START_TEST(the_state_of_the_node_refuses_commands)
{
	setup();
	config("replica-serve-stale-data no");
	group.mode = SLOT_MODE_REPLICA;
	expect("SET k v", REFUSAL_READ_ONLY, "read_only", "-READONLY");
	expect("GET k", REFUSAL_STALE, "stale", "-MASTERDOWN");
	group.mode = SLOT_MODE_LOADING;
	expect("GET k", REFUSAL_LOADING, "loading", "-LOADING");
	group.mode = 0;
	group.closed = GROUP_LOADING;
	expect("GET k", REFUSAL_LOADING, "loading", "-LOADING");
	group.closed = GROUP_BUSY;
	expect("GET k", REFUSAL_BUSY, "busy", "-BUSY");
	group.closed = 0;
	session_fixture_close(&t);
}
END_TEST

START_TEST(a_write_needs_replicas_a_disk_and_memory)
{
	setup();
	config("min-replicas-to-write 1");
	expect("SET k v", REFUSAL_NO_REPLICAS, "no_replicas", "-NOREPLICAS");
	t.server->config.save_points.count = 1;
	group.save_failed = true;
	expect("SET k v", REFUSAL_SAVE_FAILED, "save_failed", "-MISCONF");
	config("maxmemory 1");
	expect("SET k v", REFUSAL_NO_MEMORY, "no_memory", "-OOM");
	expect("GET k", REFUSAL_NONE, "none", "");
	session_fixture_close(&t);
}
END_TEST

START_TEST(a_redirection_is_counted_with_its_reason)
{
	size_t size = (slot_table_size() + 63) / 64 * 64;
	struct slot_table *table = slot_table_format(aligned_alloc(64, size), size);
	setup();
	group.slots = table;
	expect("GET k", REFUSAL_REDIRECTED, "redirected", "-CLUSTERDOWN Hash slot not served");
	ck_assert_uint_eq(t.server->refusals.redirected[REDIRECT_UNOWNED], 1);
	ck_assert_str_eq(redirect_name(REDIRECT_UNOWNED), "unowned");
	for (unsigned k = 0; k < REDIRECT_COUNT; k++)
		ck_assert_ptr_nonnull(redirect_name((enum redirect)k));
	session_fixture_close(&t);
	free(table);
}
END_TEST

int
main(void)
{
	return RUN_CASES("refuse", words_that_are_no_command_are_refused,
			 a_client_that_is_not_let_in_is_refused,
			 the_state_of_a_connection_refuses_some_commands,
			 the_state_of_the_node_refuses_commands,
			 a_write_needs_replicas_a_disk_and_memory,
			 a_redirection_is_counted_with_its_reason);
}
