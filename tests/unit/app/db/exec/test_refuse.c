/* tests/unit/app/db/exec/test_refuse.c - each reason not to run a command has its value, its
 * counter and the error that redis-server 7.0 gives (processCommand()). */
#include "app/db/exec/admit/refuse.h"

#include <errno.h>
#include <stdio.h>

#include "app/db/store/slot_table.h"
#include "tests/unit/app/db/cmd/session_fixture.h"
#include "tests/unit/runner.h"

static struct session_fixture t;
static struct server_group group;

static void
setup(void)
{
	session_fixture_open_group(&t, &group, 1);
}

/* Expects that only the counter of this reason has grown. error is how the reply begins. */
static void
expect_counted(const char *words, enum refusal expected, const char *name, const char *error)
{
	const char *reply = session_fixture_reply(&t);
	ck_assert_msg(strncmp(reply, error, strlen(error)) == 0, "%s: %s", words, reply);
	ck_assert((reply[0] == '\0') == (error[0] == '\0'));
	ck_assert_str_eq(refusal_name(expected), name);
	for (unsigned k = 0; k < REFUSAL_COUNT; k++)
		ck_assert_uint_eq(t.server->refusals.refused[k],
				  k == expected && expected != REFUSAL_NONE);
}

static void
expect(const char *words, enum refusal expected, const char *name, const char *error)
{
	memset(&t.server->refusals, 0, sizeof(t.server->refusals));
	session_fixture_identify(&t, words);
	session_fixture_writer(&t);
	ck_assert_int_eq(call_refuse(t.server, &t.call, &t.writer), expected);
	expect_counted(words, expected, name, error);
}

static void
expect_of_handler(const char *words, enum refusal expected, const char *name, const char *error)
{
	memset(&t.server->refusals, 0, sizeof(t.server->refusals));
	session_fixture_line(&t, words);
	expect_counted(words, expected, name, error);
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
	config("requirepass secret");
	t.session.flags = 0;
	expect("GET k", REFUSAL_NO_AUTH, "no_auth", "-NOAUTH Authentication required.");
	session_fixture_line(&t, "AUTH secret");
	session_fixture_line(&t, "ACL SETUSER default -get");
	expect("GET k", REFUSAL_NO_PERMISSION, "no_permission", "-NOPERM");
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

/* Redis: _addReplyToBufferOrList() disconnects the replica. */
START_TEST(no_reply_enters_the_stream_of_a_replica)
{
	setup();
	t.session.flags |= SESSION_REPLICA;
	expect("REPLCONF ACK 5", REFUSAL_NONE, "none", "");
	expect("PSYNC ? -1", REFUSAL_NONE, "none", "");
	ck_assert(!(t.session.flags & SESSION_CLOSE_AFTER_REPLY));
	expect("PING", REFUSAL_REPLICA_LINK, "replica_link", "");
	expect("NOPE", REFUSAL_REPLICA_LINK, "replica_link", "");
	ck_assert(t.session.flags & SESSION_CLOSE_AFTER_REPLY);
	t.session.flags &= ~(uint32_t)SESSION_REPLICA;
	session_fixture_close(&t);
}
END_TEST

START_TEST(a_database_that_does_not_exist_is_refused)
{
	static const char *const commands[] = {"SELECT 16", "SELECT -1", "MOVE k 16",
					       "COPY k l DB 16", "SWAPDB 0 16"};
	setup();
	for (size_t i = 0; i < sizeof(commands) / sizeof(commands[0]); i++)
		expect_of_handler(commands[i], REFUSAL_NO_DATABASE, "no_database",
				  "-ERR DB index is out of range");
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
	group.stops = STOP_LOADING_FILE;
	expect("GET k", REFUSAL_LOADING, "loading", "-LOADING");
	group.stops = STOP_OWES_HISTORY;
	expect("FUNCTION FLUSH", REFUSAL_UNDECIDED, "undecided", "-CLUSTERDOWN");
	expect("SET k v", REFUSAL_UNDECIDED, "undecided", "-CLUSTERDOWN");
	expect("FLUSHALL", REFUSAL_UNDECIDED, "undecided", "-CLUSTERDOWN");
	expect("GET k", REFUSAL_NONE, "none", "");
	group.stops = STOP_BUSY;
	expect("GET k", REFUSAL_BUSY, "busy", "-BUSY");
	group.stops = STOP_NO_SYNC_WRITES;
	expect("SET k v", REFUSAL_NO_SYNC_REPLICAS, "no_sync_replicas",
	       "-CLUSTERDOWN NOSYNCREPLICAS");
	expect("GET k", REFUSAL_NONE, "none", "");
	group.stops |= STOP_NO_SYNC_READS;
	expect("GET k", REFUSAL_NO_SYNC_REPLICAS, "no_sync_replicas",
	       "-CLUSTERDOWN NOSYNCREPLICAS");
	expect("PING", REFUSAL_NONE, "none", "");
	group.stops = 0;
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
	group.aof_errno = ENOSPC;
	group.stops = STOP_AOF_FAILED;
	expect("SET k v", REFUSAL_AOF_FAILED, "aof_failed",
	       "-MISCONF Errors writing to the AOF file: No space left on device");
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
	group.sharded = true;
	expect("GET k", REFUSAL_REDIRECTED, "redirected", "-CLUSTERDOWN Hash slot not served");
	ck_assert_uint_eq(t.server->refusals.redirected[REDIRECT_UNOWNED], 1);
	ck_assert_str_eq(redirect_name(REDIRECT_UNOWNED), "unowned");
	for (unsigned k = 0; k < REDIRECT_COUNT; k++)
		ck_assert_ptr_nonnull(redirect_name((enum redirect)k));
	session_fixture_close(&t);
	free(table);
}
END_TEST

START_TEST(a_member_of_a_set_sends_clients_away_unless_it_can_serve)
{
	const uint32_t follows = SLOT_MODE_REPLICA | SLOT_MODE_FOLLOWS;
	size_t size = (slot_table_size() + 63) / 64 * 64;
	struct slot_table *table = slot_table_format(aligned_alloc(64, size), size);
	setup();
	group.slots = table;
	expect("DBSIZE", REFUSAL_SENT_AWAY, "sent_away", "-LOADING This node has not joined");
	expect("PING", REFUSAL_NONE, "none", "");
	slot_table_set(table, 0, slot_word(SLOT_LOCAL, 0));
	table->mode = SLOT_MODE_OK;
	expect("MSET a 1 b 2", REFUSAL_NONE, "none", "");
	group.stops = STOP_NO_SYNC_WRITES;
	expect("MGET a b", REFUSAL_NONE, "none", "");
	expect("SET k v", REFUSAL_SENT_AWAY, "sent_away", "-LOADING This node is waiting");
	table->mode = follows;
	expect("GET k", REFUSAL_SENT_AWAY, "sent_away", "-LOADING This node is not the primary");
	table->mode = follows | SLOT_MODE_SETTLED;
	expect("GET k", REFUSAL_NONE, "none", "");
	expect("SET k v", REFUSAL_READ_ONLY, "read_only", "-READONLY");
	session_fixture_close(&t);
	free(table);
}
END_TEST

#define SET_FAILED(name) "-ERR CONFIG SET failed (possibly related to argument '" name "') - "

START_TEST(config_counts_why_it_changes_nothing)
{
	setup();
	expect_of_handler("CONFIG SET timeout 1", REFUSAL_NONE, "none", "+OK");
	expect_of_handler("CONFIG SET timeout 2 nope 1 port 1", REFUSAL_CONFIG_UNKNOWN,
			  "config_unknown",
			  "-ERR Unknown option or number of arguments for CONFIG SET - 'nope'");
	expect_of_handler("CONFIG SET daemonize no nope 1", REFUSAL_CONFIG_IMMUTABLE,
			  "config_immutable", SET_FAILED("daemonize") "can't set immutable config");
	expect_of_handler("CONFIG SET dir /", REFUSAL_CONFIG_PROTECTED, "config_protected",
			  SET_FAILED("dir") "can't set protected config");
	expect_of_handler("CONFIG SET timeout 2 timeout 3", REFUSAL_CONFIG_DUPLICATE,
			  "config_duplicate", SET_FAILED("timeout") "duplicate parameter");
	expect_of_handler("CONFIG SET timeout x", REFUSAL_CONFIG_BAD_VALUE, "config_bad_value",
			  SET_FAILED("timeout") "argument couldn't be parsed");
	expect_of_handler("CONFIG SET lua-enable-deprecated-api yes", REFUSAL_CONFIG_UNSUPPORTED,
			  "config_unsupported", SET_FAILED("lua-enable-deprecated-api"));
	expect_of_handler("CONFIG REWRITE", REFUSAL_CONFIG_NO_FILE, "config_no_file",
			  "-ERR The server is running without a config file");
	session_fixture_close(&t);
}
END_TEST

static const char *
save_is_under_way(void *owner, enum save_how how, bool *later)
{
	(void)owner, (void)how;
	*later = false;
	return "ERR Background save already in progress";
}

START_TEST(operators_are_refused_what_the_node_cannot_do)
{
	setup();
	expect_of_handler("MODULE LOAD x", REFUSAL_NO_FEATURE, "no_feature", "-ERR");
	expect_of_handler("DEBUG JMAP", REFUSAL_DEBUG_DISABLED, "debug_disabled",
			  "-ERR DEBUG command not allowed");
	t.server->hooks.persist.save = save_is_under_way;
	expect_of_handler("SAVE", REFUSAL_SAVING, "saving", "-ERR Background save already");
	expect_of_handler("BGSAVE", REFUSAL_SAVING, "saving", "-ERR Background save already");
	expect_of_handler("BGSAVE NOW", REFUSAL_NONE, "none", "-ERR syntax error");
	session_fixture_close(&t);
}
END_TEST

START_TEST(commands_of_the_other_mode_are_refused)
{
	size_t size = (slot_table_size() + 63) / 64 * 64;
	struct slot_table *table = slot_table_format(aligned_alloc(64, size), size);
	setup();
	expect_of_handler("CLUSTER INFO", REFUSAL_NO_CLUSTER_MODE, "no_cluster_mode",
			  "-ERR This instance has cluster support disabled");
	expect_of_handler("ASKING", REFUSAL_NO_CLUSTER_MODE, "no_cluster_mode",
			  "-ERR This instance has cluster support disabled");
	group.slots = table;
	group.sharded = true;
	expect_of_handler("REPLICAOF NO ONE", REFUSAL_CLUSTER_MODE, "cluster_mode",
			  "-ERR REPLICAOF not allowed in cluster mode");
	expect_of_handler("FAILOVER", REFUSAL_CLUSTER_MODE, "cluster_mode",
			  "-ERR FAILOVER not allowed in cluster mode");
	expect_of_handler("SWAPDB 0 0", REFUSAL_CLUSTER_MODE, "cluster_mode",
			  "-ERR SWAPDB is not allowed in cluster mode");
	session_fixture_close(&t);
	free(table);
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"refuse", words_that_are_no_command_are_refused,
		a_client_that_is_not_let_in_is_refused, no_reply_enters_the_stream_of_a_replica,
		a_database_that_does_not_exist_is_refused,
		the_state_of_a_connection_refuses_some_commands,
		the_state_of_the_node_refuses_commands, a_write_needs_replicas_a_disk_and_memory,
		a_redirection_is_counted_with_its_reason, config_counts_why_it_changes_nothing,
		a_member_of_a_set_sends_clients_away_unless_it_can_serve,
		operators_are_refused_what_the_node_cannot_do,
		commands_of_the_other_mode_are_refused);
}
