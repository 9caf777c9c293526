/* tests/unit/app/config/test_admission.c - who is served when the password changes, and where bind
 * has no address of the node. */
#include "app/config/admission.h"

#include "app/server/users.h"
#include "tests/unit/app/cmd/server_fixture.h"
#include "tests/unit/runner.h"

static void
set(struct server_fixture *d, const char *name, const char *value)
{
	struct server *server = d->group.members[0];
	char error[CONFIG_ERROR_MAX];
	ck_assert_int_eq(config_set(&server->config, name, value, false, error), CONFIG_OK);
	if (strcmp(name, "requirepass") == 0)
		ck_assert(users_put(server, users_default_with(server, span_of(value)), NULL));
	server_config_changed(server);
}

/* The client closes its connection and comes again. */
static void
come_again(struct server_fixture *d)
{
	session_close(d->group.members[0], &d->session);
	session_open(d->group.members[0], &d->session, "10.0.0.3:1", "10.0.0.2:2", 1000);
}

static bool
begins(const char *reply, const char *with)
{
	return strncmp(reply, with, strlen(with)) == 0;
}

/* redis-server 7.0.15: the same three replies to a client that was connected all the time. */
START_TEST(without_a_password_those_who_waited_for_it_are_served)
{
	struct server_fixture *d = server_fixture_open(1);
	set(d, "requirepass", "secret");
	come_again(d);
	ck_assert(begins(say(d, "GET a"), "-NOAUTH"));
	set(d, "requirepass", "");
	ck_assert_str_eq(say(d, "GET a"), "$-1\r\n");
	set(d, "requirepass", "other");
	ck_assert(begins(say(d, "GET a"), "-NOAUTH"));
	ck_assert_str_eq(say(d, "AUTH other"), "+OK\r\n");
	set(d, "requirepass", "third");
	ck_assert_str_eq(say(d, "GET a"), "$-1\r\n"); /* who has given one stays */
	server_fixture_close(d);
}
END_TEST

START_TEST(where_bind_has_no_address_of_ours_only_replicas_with_the_password_are_served)
{
	struct server_fixture *d = server_fixture_open(1);
	set(d, "requirepass", "secret");
	set(d, "bind", "127.0.0.1 -::1");
	come_again(d);
	ck_assert(begins(say(d, "PING"),
			 "-NOAUTH")); /* a replica's first word: after DENIED it would give up */
	ck_assert(begins(say(d, "GET a"), "-DENIED The bind directive"));
	ck_assert(d->session.flags & SESSION_CLOSE_AFTER_REPLY);
	come_again(d);
	ck_assert_str_eq(say(d, "AUTH secret"), "+OK\r\n");
	ck_assert_str_eq(say(d, "PING"), "+PONG\r\n");
	ck_assert(!begins(say(d, "REPLCONF listening-port 6379"), "-DENIED"));
	ck_assert(!begins(say(d, "PSYNC ? -1"), "-DENIED"));
	ck_assert(begins(say(d, "SET a 1"), "-DENIED"));
	set(d, "bind", "*");
	come_again(d);
	ck_assert_str_eq(say(d, "AUTH secret"), "+OK\r\n");
	ck_assert_str_eq(say(d, "SET a 1"), "+OK\r\n");
	server_fixture_close(d);
}
END_TEST

START_TEST(protected_mode_without_a_password_denies_the_first_command)
{
	struct server_fixture *d = server_fixture_open(1);
	set(d, "protected-mode", "yes");
	come_again(d);
	ck_assert(begins(say(d, "PING"), "-DENIED Redis is running in protected mode"));
	ck_assert(d->session.flags & SESSION_CLOSE_AFTER_REPLY);
	server_fixture_close(d);
}
END_TEST

int
main(void)
{
	return RUN_CASES(
		"admission", protected_mode_without_a_password_denies_the_first_command,
		without_a_password_those_who_waited_for_it_are_served,
		where_bind_has_no_address_of_ours_only_replicas_with_the_password_are_served);
}
