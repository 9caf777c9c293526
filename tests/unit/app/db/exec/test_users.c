/* tests/unit/app/db/exec/test_users.c - changes of users while clients of two members use them, and
 * without memory. The live test test_acl.py compares rules and replies with stock servers. */
#include "app/db/exec/clients/users.h"

#include <stdio.h>

#include "proto/base/assert.h"
#include "proto/base/prng.h"
#include "tests/unit/app/db/cmd/session_fixture.h"
#include "tests/unit/runner.h"

#define ADMIN(words)  session_fixture_line(&members[0], words)
#define CLIENT(words) session_fixture_line(&members[1], words)
#define BEGINS(reply, text)                                                                        \
	do {                                                                                       \
		const char *got = (reply);                                                         \
		ck_assert_msg(strncmp(got, text, strlen(text)) == 0, "%s", got);                   \
	} while (0)

static struct session_fixture members[2];
static struct server_group group;

static void
setup(void)
{
	session_fixture_open_group(members, &group, 2);
	BEGINS(ADMIN("ACL SETUSER app on >pw ~* &* +@all"), "+OK");
	BEGINS(CLIENT("AUTH app pw"), "+OK");
}

static void
teardown(void)
{
	session_fixture_close_group(members, &group);
}

START_TEST(only_a_restricted_user_is_checked)
{
	setup();
	ck_assert(!(members[1].session.flags & SESSION_RESTRICTED));
	ADMIN("ACL SETUSER app -get");
	ck_assert(members[1].session.flags & SESSION_RESTRICTED);
	BEGINS(CLIENT("GET k"), "-NOPERM");
	ADMIN("ACL SETUSER app +get");
	ck_assert(!(members[1].session.flags & SESSION_RESTRICTED));
	teardown();
}
END_TEST

START_TEST(a_call_that_waits_for_the_barrier_is_checked_again)
{
	struct session_fixture *t = &members[1];
	setup();
	session_fixture_identify(t, "SUBSCRIBE news");
	t->call.route = ROUTE_BARRIER; /* as for an inline command */
	ADMIN("ACL SETUSER app resetchannels");
	session_fixture_writer(t);
	dispatch(t->server, &t->call, &t->writer);
	BEGINS(session_fixture_reply(t), "-NOPERM");
	teardown();
}
END_TEST

START_TEST(a_subcommand_without_a_row_needs_all_subcommands)
{
	setup();
	ADMIN("ACL SETUSER app -@dangerous");
	session_fixture_identify(&members[1], "CLUSTER NOSUCH");
	ck_assert(!members[1].call.admitted);
	BEGINS(CLIENT("CLUSTER NOSUCH"), "-ERR unknown subcommand");
	ADMIN("ACL SETUSER app +cluster");
	session_fixture_identify(&members[1], "CLUSTER NOSUCH");
	ck_assert(members[1].call.admitted);
	teardown();
}
END_TEST

START_TEST(a_new_user_does_not_inherit_the_sessions_of_a_deleted_one)
{
	setup();
	BEGINS(ADMIN("ACL DELUSER app"), ":1");
	ck_assert(members[1].session.flags & SESSION_CLOSE_NOW);
	ADMIN("ACL SETUSER app on nopass ~* +@all");
	ADMIN("ACL SETUSER app &*");
	BEGINS(CLIENT("GET k"), "-NOPERM");
	teardown();
}
END_TEST

/* ACL SETUSER changes a copy of the user, which must have all of its limits. */
START_TEST(a_new_password_leaves_the_rights_as_they_are)
{
	static const char *const denied[] = {"SELECT 1", "GET other", "SET shared v", "DEL own",
					     "PUBLISH other m"};
	setup();
	BEGINS(ADMIN("ACL SETUSER app db=0 resetkeys ~own %R~shared resetchannels &own -del"),
	       "+OK");
	BEGINS(ADMIN("ACL SETUSER app >next"), "+OK");
	for (size_t i = 0; i < sizeof(denied) / sizeof(denied[0]); i++)
		BEGINS(CLIENT(denied[i]), "-NOPERM");
	BEGINS(CLIENT("GET shared"), "$-1");
	teardown();
}
END_TEST

START_TEST(a_disabled_user_cannot_log_in_with_the_right_password)
{
	setup();
	ADMIN("ACL SETUSER app off");
	BEGINS(CLIENT("AUTH app pw"), "-WRONGPASS");
	BEGINS(CLIENT("GET k"), "$-1"); /* as in Redis, who has logged in stays */
	ADMIN("ACL SETUSER app on");
	BEGINS(CLIENT("AUTH app pw"), "+OK");
	teardown();
}
END_TEST

START_TEST(rules_that_cannot_be_enforced_or_saved_are_refused)
{
	static const char *const lines[] = {"ACL SETUSER app db=0,",
					    "ACL SETUSER app resetdbs db=-1",
					    "ACL SETUSER app (+get db=2147483648)",
					    "ACL SETUSER app (~a))",
					    "ACL SETUSER app (~\"a\")",
					    "ACL SETUSER app -@all +echo|a\nb",
					    "ACL SETUSER  on"};
	setup();
	const struct acl_user *user = users_find(members[0].server, SPAN("app"));
	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++)
		BEGINS(ADMIN(lines[i]), "-ERR");
	ck_assert_ptr_eq(users_find(members[0].server, SPAN("app")), user);
	teardown();
}
END_TEST

START_TEST(only_the_select_of_a_restricted_user_stands_alone)
{
	setup();
	session_fixture_identify(&members[1], "SELECT 1");
	ck_assert(!call_stands_alone(&members[1].call));
	ADMIN("ACL SETUSER app db=1");
	session_fixture_identify(&members[1], "SELECT 1");
	ck_assert(call_stands_alone(&members[1].call));
	teardown();
}
END_TEST

/* The replies are those of Valkey 9.1.2. */
START_TEST(a_key_cannot_leave_or_enter_a_forbidden_database)
{
	static const char *const from_0[] = {"MOVE k 1", "COPY k k DB 1", "COPY k j", "SWAPDB 0 1"};
	static const char *const from_1[] = {"MOVE k 0",           "COPY k j REPLACE DB 0",
					     "SWAPDB 1 0",         "COPY k j DB 1 DB 0",
					     "COPY k j DB 0 DB 1", "FLUSHALL"};
	setup();
	ADMIN("ACL SETUSER app db=1,2");
	for (size_t i = 0; i < sizeof(from_0) / sizeof(from_0[0]); i++)
		BEGINS(CLIENT(from_0[i]), "-NOPERM No permissions to access database");
	BEGINS(CLIENT("SELECT 1"), "+OK");
	for (size_t i = 0; i < sizeof(from_1) / sizeof(from_1[0]); i++)
		BEGINS(CLIENT(from_1[i]), "-NOPERM No permissions to access database");
	BEGINS(CLIENT("SET 0 v"), "+OK");
	BEGINS(CLIENT("COPY 0 3 DB 2"), ":1"); /* keys are not numbers of databases */
	BEGINS(CLIENT("MOVE 0 2"), ":1");
	BEGINS(CLIENT("SELECT 16"), "-ERR DB index is out of range");
	teardown();
}
END_TEST

START_TEST(a_change_without_memory_changes_nothing)
{
	static const char *const changes[] = {
		"ACL SETUSER app >new (+get ~a &b ) -set -debug +debug|sleep",
		"ACL SETUSER app resetkeys %R~c db=1,0", "ACL SETUSER other on",
		"CONFIG SET requirepass x"};
	char before[1024];
	setup();
	for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++) {
		snprintf(before, sizeof(before), "%s", ADMIN("ACL LIST"));
		uint64_t failures = 0;
		for (;; failures++) {
			members[0].memory.refuse_in = failures + 1;
			bool done = CLIENT(changes[i])[0] == '+';
			members[0].memory.refuse_in = 0;
			if (done)
				break;
			BEGINS((const char *)members[1].reply, "-OOM");
			ck_assert_str_eq(ADMIN("ACL LIST"), before);
		}
		ck_assert_uint_gt(failures, 0);
		ck_assert_str_ne(ADMIN("ACL LIST"), before);
	}
	teardown();
}
END_TEST

START_TEST(the_recorded_acl_file_loads_and_is_saved_unchanged)
{
	static uint8_t text[4096];
	struct config config;
	FILE *file = fopen(GOLDEN_ACL, "r");
	ck_assert_ptr_nonnull(file);
	const struct span golden = {text, fread(text, 1, sizeof(text), file)};
	fclose(file);
	setup();
	ck_assert(config_init(&config));
	snprintf(config.aclfile, sizeof(config.aclfile), "pollis.acl");
	ck_assert(config_secret_set(&config.users_text, golden));
	ck_assert(users_load(members[0].server, &config, (struct acl_reporter){0}, NULL));
	ck_assert(config_secret_set(&config.users_text, SPAN("")));
	ck_assert(acl_store_users(&group.users, &config, &members[0].memory.table));
	ck_assert(span_equal(config_secret_bytes(&config.users_text), golden));
	BEGINS(CLIENT("AUTH app second"), "+OK");
	BEGINS(CLIENT("GET shared:1"), "$-1");
	BEGINS(CLIENT("SET shared:1 v"), "-NOPERM");
	BEGINS(CLIENT("AUTH retired x"), "-WRONGPASS");
	config_free(&config);
	teardown();
}
END_TEST

/* The model is the number of each session's user, or -1 after that user was deleted. */
START_TEST(each_session_follows_its_user_through_any_changes)
{
	static struct session sessions[60];
	int model[60];
	char name[8], line[32];
	struct prng prng;
	prng_seed(&prng, 1);
	setup();
	struct server *home = members[1].server;
	for (unsigned step = 0; step < 4000; step++) {
		unsigned i = step < 60 ? step : (unsigned)prng_below(&prng, 60);
		int number = (int)prng_below(&prng, 20);
		bool deletes = step >= 60 && prng_below(&prng, 4) == 0;
		snprintf(name, sizeof(name), "u%d", number);
		snprintf(line, sizeof(line), "ACL %s %s", deletes ? "DELUSER" : "SETUSER", name);
		ADMIN(line);
		for (unsigned k = 0; k < 60 && k < step; k++) {
			model[k] = deletes && model[k] == number ? -1 : model[k];
			snprintf(line, sizeof(line), "u%d", model[k]);
			ASSERT(sessions[k].user ==
			       (model[k] < 0 ? &acl_nobody : users_find(home, span_of(line))));
		}
		if (deletes)
			continue;
		if (step >= 60 && step % 2 == 0)
			session_close(home, &sessions[i]);
		if (step < 60 || step % 2 == 0)
			session_open(home, &sessions[i], "c", "l", 0);
		users_authenticate(home, &sessions[i], users_find(home, span_of(name)));
		model[i] = number;
	}
	for (unsigned i = 0; i < 60; i++)
		session_close(home, &sessions[i]);
	teardown();
}
END_TEST

/* A replica of Valkey 9.1 syncs in the same cases, and also with SYNC if PSYNC is forbidden. */
START_TEST(the_login_of_a_replica_is_judged_as_a_primary_would)
{
	static const struct {
		const char *change;
		bool is_admitted;
	} steps[] = {
		{"CONFIG SET masteruser nobody", true}, /* it sends no AUTH */
		{"CONFIG SET masterauth pw", false},
		{"CONFIG SET masteruser default", true},
		{"CONFIG SET masteruser  masterauth pw", false},
		{"CONFIG SET requirepass pw", true},
		{"CONFIG SET masterauth  hz 10", false},
		{"CONFIG SET masteruser app masterauth old", false},
		{"ACL SETUSER app >old", true},
		{"ACL SETUSER app -psync", false},
		{"ACL SETUSER app +psync off", false},
	};
	setup();
	for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
		BEGINS(ADMIN(steps[i].change), "+OK");
		ck_assert_msg(
			node_logins_admit_replica(&group.logins, &members[0].server->config) ==
				steps[i].is_admitted,
			"after %s", steps[i].change);
	}
	teardown();
}
END_TEST

int
main(void)
{
	return RUN_CASES("users", only_a_restricted_user_is_checked,
			 a_call_that_waits_for_the_barrier_is_checked_again,
			 a_subcommand_without_a_row_needs_all_subcommands,
			 a_new_user_does_not_inherit_the_sessions_of_a_deleted_one,
			 a_new_password_leaves_the_rights_as_they_are,
			 a_disabled_user_cannot_log_in_with_the_right_password,
			 rules_that_cannot_be_enforced_or_saved_are_refused,
			 only_the_select_of_a_restricted_user_stands_alone,
			 a_key_cannot_leave_or_enter_a_forbidden_database,
			 a_change_without_memory_changes_nothing,
			 each_session_follows_its_user_through_any_changes,
			 the_login_of_a_replica_is_judged_as_a_primary_would,
			 the_recorded_acl_file_loads_and_is_saved_unchanged);
}
