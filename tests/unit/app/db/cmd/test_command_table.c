/* tests/unit/app/db/cmd/test_command_table.c - each row says all about its command, and says what
 * stock servers do: tests/golden/commands. */
#include <stdio.h>

#include "app/db/exec/table/subcommand.h"
#include "tests/unit/app/db/cmd/session_fixture.h"
#include "tests/unit/runner.h"

#define LINE_MAX_BYTES          4096
#define GOLDEN_CURRENT_COMMANDS GOLDEN_RDB "/../commands/current.txt"

/* ---- whole rows ---- */

/* Of the command, or of one of its subcommands. */
static bool
has_flag_of_write(const struct command *c)
{
	unsigned flags = c->flags;
	for (unsigned i = 0; i < c->subcommand_count; i++)
		flags |= c->subcommands[i].flags;
	return (flags & COMMAND_WRITE) != 0;
}

static bool
is_newer_than_redis_7_0(const struct command *c)
{
	return strcmp(c->since, "7.0.9") > 0;
}

static void
check_description(const struct command *c)
{
	ck_assert_msg(c->run != NULL && c->arity != 0, "%s: handler or arity is missing", c->name);
	ck_assert_msg(c->since != NULL && c->group != NULL && c->summary != NULL &&
			      c->categories != NULL && c->categories[0] == '@',
		      "%s: ABOUT() is missing", c->name);
}

static void
check_keys(const struct command *c)
{
	bool variable = (c->specs[0].flags & KEY_VARIABLE) != 0;
	ck_assert_msg(variable == (c->key_flags != NULL), "%s: VARIABLE and .key_flags go together",
		      c->name);
	ck_assert_msg((c->scope == SCOPE_WORDS) == (c->scope_of != NULL),
		      "%s: SCOPE_WORDS and .scope_of go together", c->name);
	ck_assert_msg(!(c->flags & COMMAND_BLOCKING) ||
			      command_has_keys(c) == (c->scope == SCOPE_SLOT),
		      "%s: what waits for a key has SCOPE_SLOT", c->name);
	if (c->traits & TRAIT_CONTAINER)
		return; /* they are its subcommands' */
	ck_assert_msg(command_has_keys(c) == (c->specs[0].flags != 0),
		      "%s: where its keys are and SPECS() go together", c->name);
	ck_assert_msg(c->first_key == 0 || c->first_key == c->specs[0].first,
		      "%s: its first key is not that of SPECS()", c->name);
}

static void
check_effect(const struct command *c)
{
	bool writes = has_flag_of_write(c) ||
		      (c->specs[0].flags & (KEY_RW | KEY_OW | KEY_RM)) != 0; /* PFCOUNT, too */
	if (c->effect == EFFECT_INNER)
		return;
	ck_assert_msg(writes == (c->effect != EFFECT_NONE), "%s: FEED() %s", c->name,
		      writes ? "is missing: replicas would not follow" : "of a read");
	ck_assert_msg(!writes || !is_newer_than_redis_7_0(c) || c->effect == EFFECT_HANDLER,
		      "%s: replicas of 7.0 do not know it: FEED(HANDLER)", c->name);
	bool by_key =
		c->effect == EFFECT_TIME || c->effect == EFFECT_STRING || c->effect == EFFECT_SET;
	ck_assert_msg(!by_key || c->first_key != 0, "%s: FEED() needs a first key", c->name);
}

static void
check_events(const struct command *c)
{
	bool is_named = false;
	switch ((enum event_form)c->event_form) {
	case EVENT_NAMED:
	case EVENT_STORED:
	case EVENT_TIMED:
	case EVENT_OPTIONS:
	case EVENT_SCORED:
	case EVENT_POPPED:
		is_named = true;
		break;
	case EVENT_NONE:
	case EVENT_SILENT:
	case EVENT_HANDLER:
	case EVENT_LEFT:
	case EVENT_RENAMED:
	case EVENT_MOVED:
	case EVENT_MOVED_MEMBER:
		break;
	}
	ck_assert_msg(has_flag_of_write(c) == (c->event_form != EVENT_NONE),
		      "%s: a write has EVENT() or EVENTS(), a read has none", c->name);
	ck_assert_msg(is_named == (c->event != NULL && c->event_class != 0),
		      "%s: EVENTS() and EVENT() do not agree with its form", c->name);
}

static void
check_subcommands(const struct command *c)
{
	size_t len = strlen(c->name);
	for (unsigned i = 0; i < c->subcommand_count; i++) {
		const struct subcommand *s = &c->subcommands[i];
		ck_assert_msg(strncmp(s->name, c->name, len) == 0 && s->name[len] == '|',
			      "%s: it is among the subcommands of %s", s->name, c->name);
		ck_assert_msg(s->key == 0 || s->key == c->first_key,
			      "%s: its container has no key there", s->name);
	}
	ck_assert_msg((c->subcommand_count > 0) == ((c->traits & TRAIT_CONTAINER) != 0),
		      "%s: TRAIT_CONTAINER and subcommands go together", c->name);
}

START_TEST(every_row_is_whole)
{
	for (unsigned i = 0; i < redis_commands().row_count; i++) {
		const struct command *c = &redis_commands().rows[i];
		ck_assert_msg(i == 0 || strcmp(redis_commands().rows[i - 1].name, c->name) < 0,
			      "%s: it has two rows", c->name);
		check_description(c);
		check_keys(c);
		check_effect(c);
		check_events(c);
		check_subcommands(c);
	}
}
END_TEST

/* ---- as redis-server ---- */

/* A reply as record_commands.py writes it: spaces for line ends, no lengths of strings. */
static void
flatten(const char *reply, char *out)
{
	while (*reply != '\0') {
		size_t len = strcspn(reply, "\r");
		if (reply[0] != '$') {
			ck_assert_uint_lt(len, LINE_MAX_BYTES);
			memcpy(out, reply, len);
			out += len;
			*out++ = ' ';
		}
		reply += len + 2;
	}
	*out = '\0';
}

/* Copies the file's line about a command to line. Returns false if there is none. */
static bool
find_recorded(const char *path, const char *name, char line[LINE_MAX_BYTES])
{
	char next[LINE_MAX_BYTES];
	size_t len = strcspn(name, " ");
	bool found = false;
	FILE *f = fopen(path, "r");
	ck_assert_ptr_nonnull(f);
	while (!found && fgets(next, sizeof(next), f) != NULL)
		found = strncmp(next, name, len) == 0 && next[len] == ' ';
	fclose(f);
	if (found)
		memcpy(line, next, sizeof(next));
	return found;
}

START_TEST(rows_are_those_of_redis_server)
{
	static const char head[] = "*1 *10 ";
	static char ours[SESSION_FIXTURE_REPLY_MAX];
	static struct session_fixture t;
	struct server_group group = {.count = 1};
	char line[LINE_MAX_BYTES], request[128];
	unsigned compared = 0, different = 0, newer = 0;
	FILE *f = fopen(GOLDEN_COMMANDS, "r");
	ck_assert_ptr_nonnull(f);
	session_fixture_open(&t, &group, 0);
	while (fgets(line, sizeof(line), f) != NULL) {
		find_recorded(GOLDEN_CURRENT_COMMANDS, line, line); /* which overrules Redis 7.0 */
		line[strcspn(line, "\n")] = '\0';
		if (strncmp(line, "move :3 ", 8) == 0) { /* Valkey 9.2 has -3, for REPLACE */
			memmove(line + 7, line + 6, strlen(line + 6) + 1);
			line[6] = '-';
		}
		snprintf(request, sizeof(request), "COMMAND INFO %.*s", (int)strcspn(line, " "),
			 line);
		flatten(session_fixture_line(&t, request), ours);
		if (strncmp(ours, head, strlen(head)) != 0)
			continue; /* we do not have it */
		char *row = ours + strlen(head);
		ck_assert_uint_gt(strlen(row), strlen(line));
		row[strlen(line)] =
			'\0'; /* behind it: subcommands, which have lines of their own */
		compared++;
		if (strcmp(row, line) == 0 || strncmp(row, "cluster|replicate :-3 ", 22) == 0)
			continue; /* that arity is Valkey's, for NO ONE */
		fprintf(stderr, "redis-server: %s\nthe row:      %s\n", line, row);
		different++;
	}
	fclose(f);
	for (unsigned i = 0; i < redis_commands().row_count; i++)
		if (!find_recorded(GOLDEN_COMMANDS, redis_commands().rows[i].name, line)) {
			ck_assert_msg(is_newer_than_redis_7_0(&redis_commands().rows[i]),
				      "%s: redis-server 7.0 does not have it",
				      redis_commands().rows[i].name);
			newer++;
		}
	ck_assert_uint_eq(different, 0);
	ck_assert_uint_ge(compared, redis_commands().row_count - newer);
	session_fixture_close(&t);
}
END_TEST

int
main(void)
{
	return RUN_CASES("command_table", every_row_is_whole, rows_are_those_of_redis_server);
}
