/* tests/unit/app/config/test_admission.c - who is served when the password changes. */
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

int
main(void)
{
	return RUN_CASES("admission", without_a_password_those_who_waited_for_it_are_served);
}
