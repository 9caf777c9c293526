/* tests/unit/app/db/config/test_admission.c - who is served when the password changes, and what the
 * cluster's secret allows. */
#include "app/db/exec/clients/users.h"
#include "tests/unit/app/db/cmd/server_fixture.h"
#include "tests/unit/runner.h"

static void
set(struct server_fixture *d, const char *name, const char *value)
{
	struct server *server = d->group.servers[0];
	char error[CONFIG_ERROR_MAX];
	ck_assert_int_eq(config_set(&server->config, name, value, false, error), CONFIG_OK);
	if (strcmp(name, "requirepass") == 0)
		ck_assert(users_put(server, users_default_with(server, span_of(value)), NULL));
	server_config_changed(server, config_steps(span_of(name)));
}

/* The client closes its connection and comes again. */
static void
come_again(struct server_fixture *d)
{
	session_close(d->group.servers[0], &d->session);
	session_open(d->group.servers[0], &d->session, "10.0.0.3:1", "10.0.0.2:2", 1000);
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

/* Redis asks whether the default user has the flag nopass, however that was set. */
START_TEST(every_lcore_is_protected_while_the_default_user_has_no_password)
{
	static const struct {
		const char *command;
		bool is_protected;
	} steps[] = {
		{"CONFIG SET protected-mode yes", true},
		{"ACL SETUSER other on >secret", true},
		{"ACL SETUSER default >secret", false},
		{"ACL SETUSER default nopass", true},
		{"CONFIG SET requirepass secret", false},
		{"ACL SETUSER default nopass", true},
		/* Unlike Redis: nobody gets in without a login. */
		{"ACL SETUSER default off", false},
	};
	struct server_fixture *d = server_fixture_open(2);
	for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
		ck_assert_str_eq(say(d, steps[i].command), "+OK\r\n");
		for (unsigned member = 0; member < d->group.count; member++)
			ck_assert_msg(config_is_protected(&d->group.servers[member]->config) ==
					      steps[i].is_protected,
				      "member %u after step %zu", member, i);
	}
	server_fixture_close(d);
}
END_TEST

static bool
knows_secret(void *unused, struct span password)
{
	(void)unused;
	return span_equal(password, SPAN("gossiped"));
}

/* Connects anew, and returns whether the secret is accepted. */
static bool
log_in_as_node(struct server_fixture *d, const char *secret)
{
	d->group.servers[0]->hooks.migration.knows_secret = knows_secret;
	come_again(d);
	return users_authenticate_node(d->group.servers[0], &d->session, span_of(secret));
}

START_TEST(the_secret_gives_the_rights_that_the_directive_names)
{
	static const char *const denied[] = {"GET a", "CONFIG GET requirepass", "ACL SETUSER x",
					     "CLUSTER SETSLOT 0 STABLE", "CLUSTER RESET"};
	struct server_fixture *d = server_fixture_open(1);
	set(d, "requirepass", "secret");
	ck_assert(!log_in_as_node(d, "guessed"));
	ck_assert(begins(say(d, "GET a"), "-NOAUTH"));
	ck_assert(log_in_as_node(d, "gossiped"));
	for (size_t i = 0; i < sizeof(denied) / sizeof(denied[0]); i++)
		ck_assert_msg(begins(say(d, denied[i]), "-NOPERM"), "%s", denied[i]);
	set(d, "cluster-secret-rights", "all");
	ck_assert(log_in_as_node(d, "gossiped"));
	ck_assert_str_eq(say(d, "GET a"), "$-1\r\n");
	set(d, "cluster-secret-rights", "none");
	ck_assert(!log_in_as_node(d, "gossiped"));
	ck_assert(begins(say(d, "GET a"), "-NOAUTH"));
	server_fixture_close(d);
}
END_TEST

int
main(void)
{
	return RUN_CASES("admission", without_a_password_those_who_waited_for_it_are_served,
			 every_lcore_is_protected_while_the_default_user_has_no_password,
			 the_secret_gives_the_rights_that_the_directive_names);
}
