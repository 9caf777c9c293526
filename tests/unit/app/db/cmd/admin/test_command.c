/* tests/unit/app/db/cmd/admin/test_command.c - what COMMAND tells, and that each
 * subcommand of the table is there. */
#include <stdio.h>

#include "app/db/exec/table/subcommand.h"
#include "tests/unit/app/db/cmd/session_fixture.h"
#include "tests/unit/runner.h"

static struct session_fixture session_fixture;
static struct server_group group;

static void
setup(void)
{
	group = (struct server_group){.count = 1};
	session_fixture_open(&session_fixture, &group, 0);
}

static const struct command *
container_of_row(const struct subcommand *s)
{
	size_t len = strcspn(s->name, "|");
	return command_lookup(session_fixture.server, (struct span){(const uint8_t *)s->name, len});
}

/* CLUSTER's are cluster/commands/command.c's, and what is behind the node's hooks is not here. */
START_TEST(every_subcommand_has_a_row_and_is_there)
{
	setup();
	for (unsigned i = 0; i < redis_commands().subcommand_count; i++) {
		const struct subcommand *s = &redis_commands().subcommands[i];
		const struct command *c = container_of_row(s);
		char line[128];
		ck_assert_msg(c != NULL, "%s is nobody's", s->name);
		ck_assert_msg(i == 0 ||
				      strcmp(redis_commands().subcommands[i - 1].name, s->name) < 0,
			      "%s", s->name);
		snprintf(line, sizeof(line), "%s %s", c->name, strchr(s->name, '|') + 1);
		struct span word = {(const uint8_t *)strchr(s->name, '|') + 1,
				    strlen(strchr(s->name, '|') + 1)};
		ck_assert_ptr_eq(subcommand_lookup(c, word), s);
		if (strcmp(c->name, "cluster") == 0 || strcmp(s->name, "config|rewrite") == 0)
			continue;
		/* The docs of all commands are too long for the fixture. */
		const char *reply = session_fixture_line(
			&session_fixture,
			strcmp(s->name, "command|docs") == 0 ? "command docs get" : line);
		ck_assert_msg(strstr(reply, "unknown subcommand") == NULL, "%s: %s", line, reply);
		if (s->arity > 2 || s->arity < -2)
			ck_assert_msg(strstr(reply, "wrong number") != NULL, "%s: %s", line, reply);
		else
			ck_assert_msg(strstr(reply, "wrong number") == NULL, "%s: %s", line, reply);
	}
	ck_assert_ptr_null(subcommand_lookup(command_lookup(session_fixture.server, SPAN("get")),
					     SPAN("get")));
	session_fixture_close(&session_fixture);
}
END_TEST

struct line {
	const char *words, *reply;
};

START_TEST(keys_are_told_with_what_happens_to_them)
{
	static const struct line lines[] = {
		{"COMMAND GETKEYSANDFLAGS eval_ro s 1.5 k", "*1\r\n*2\r\n$1\r\nk\r\n*0\r\n"},
		{"COMMAND GETKEYSANDFLAGS set k v",
		 "*1\r\n*2\r\n$1\r\nk\r\n*2\r\n+OW\r\n+update\r\n"},
		{"COMMAND GETKEYSANDFLAGS set k v get",
		 "*1\r\n*2\r\n$1\r\nk\r\n*3\r\n+RW\r\n+access\r\n+update\r\n"},
		{"COMMAND GETKEYSANDFLAGS bitfield k get u8 0",
		 "*1\r\n*2\r\n$1\r\nk\r\n*2\r\n+RO\r\n+access\r\n"},
		{"COMMAND GETKEYSANDFLAGS bitfield k get u8 0 set u8 0 1",
		 "*1\r\n*2\r\n$1\r\nk\r\n*3\r\n+RW\r\n+access\r\n+update\r\n"},
		{"COMMAND GETKEYSANDFLAGS mset a 1 b 2",
		 "*2\r\n*2\r\n$1\r\na\r\n*2\r\n+OW\r\n+update\r\n*2\r\n$1\r\nb\r\n*2\r\n+OW\r\n+"
		 "update\r\n"},
		{"COMMAND GETKEYSANDFLAGS rename a b",
		 "*2\r\n*2\r\n$1\r\na\r\n*3\r\n+RW\r\n+access\r\n+delete\r\n*2\r\n$1\r\nb\r\n*"
		 "2\r\n+OW\r\n+update\r\n"},
		{"COMMAND GETKEYSANDFLAGS ping x", "-ERR The command has no key arguments\r\n"},
		{"COMMAND GETKEYSANDFLAGS nosuch x", "-ERR Invalid command specified\r\n"},
		{"COMMAND GETKEYSANDFLAGS get a b",
		 "-ERR Invalid number of arguments specified for command\r\n"},
		{"COMMAND GETKEYS zintercard 1.5 a b", "*1\r\n$1\r\na\r\n"},
		{"COMMAND GETKEYS pfmerge a", "-ERR Invalid arguments specified for command\r\n"},
		{"COMMAND GETKEYSANDFLAGS pfmerge a",
		 "-ERR Invalid arguments specified for command\r\n"},
		{"COMMAND GETKEYS mget a b", "*2\r\n$1\r\na\r\n$1\r\nb\r\n"},
		{"COMMAND GETKEYS spublish a b c", "-ERR The command has no key arguments\r\n"},
		{"COMMAND LIST FILTERBY PATTERN getr*", "*1\r\n$8\r\ngetrange\r\n"},
		{"COMMAND LIST FILTERBY ACLCAT nosuch", "*0\r\n"},
		{"COMMAND LIST FILTERBY PATTERN config|r*",
		 "*2\r\n$16\r\nconfig|resetstat\r\n$14\r\nconfig|rewrite\r\n"},
		{"COMMAND LIST FILTERBY PATTERN memory|u*", "*1\r\n$12\r\nmemory|usage\r\n"},
		{"COMMAND INFO object|freq config|no",
		 "*2\r\n*10\r\n$11\r\nobject|freq\r\n:3\r\n*1\r\n+readonly\r\n:2\r\n:2\r\n:1\r\n*"
		 "3\r\n+@keyspace\r\n+@read\r\n+@slow\r\n*1\r\n$23\r\nnondeterministic_output\r\n*"
		 "1\r\n*6\r\n$5\r\nflags\r\n*1\r\n+RO\r\n$12\r\nbegin_search\r\n*4\r\n$"
		 "4\r\ntype\r\n$5\r\nindex\r\n$4\r\nspec\r\n*2\r\n$5\r\nindex\r\n:2\r\n$9\r\nfind_"
		 "keys\r\n*4\r\n$4\r\ntype\r\n$5\r\nrange\r\n$4\r\nspec\r\n*6\r\n$7\r\nlastkey\r\n:"
		 "0\r\n$7\r\nkeystep\r\n:1\r\n$5\r\nlimit\r\n:0\r\n*0\r\n$-1\r\n"},
		{"COMMAND LIST FILTERBY MODULE x", "*0\r\n"},
		{"COMMAND LIST FILTERBY x y", "-ERR syntax error\r\n"},
		{"COMMAND LIST FILTERBY", "-ERR syntax error\r\n"},
		{"COMMAND DOCS nosuch", "*0\r\n"},
	};
	setup();
	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++)
		ck_assert_str_eq(session_fixture_line(&session_fixture, lines[i].words),
				 lines[i].reply);
	ck_assert_ptr_nonnull(
		strstr(session_fixture_line(&session_fixture, "COMMAND DOCS get"), "summary"));
	ck_assert_ptr_nonnull(strstr(session_fixture_line(&session_fixture, "COMMAND INFO del"),
				     "request_policy:multi_shard"));
	session_fixture_close(&session_fixture);
}
END_TEST

int
main(void)
{
	return RUN_CASES("command", every_subcommand_has_a_row_and_is_there,
			 keys_are_told_with_what_happens_to_them);
}
