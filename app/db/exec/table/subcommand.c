/* app/db/exec/table/subcommand.c - runs the subcommand that a call names, and writes HELP and the
 * errors for bad ones. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "app/db/exec/server_internal.h"
#include "app/db/exec/table/subcommand.h"
#include "proto/base/compiler.h"

/* Returns "get" for "config|get". */
static const char *
own_name(const struct subcommand *sub)
{
	return strchr(sub->name, '|') + 1;
}

const struct subcommand *
subcommand_lookup(const struct command *container, struct span word)
{
	for (unsigned i = 0; i < container->subcommand_count; i++)
		if (span_is(word, own_name(&container->subcommands[i])))
			return &container->subcommands[i];
	return NULL;
}

const struct subcommand *
call_subcommand(const struct call *call)
{
	const struct command *c = call->command;
	if (call->argc == 1 || c->subcommands == NULL)
		return NULL;
	return subcommand_lookup(c, call->argv[1]);
}

unsigned
call_rows(const struct server *server)
{
	return server->commands.row_count + server->commands.subcommand_count + 1;
}

const char *
call_row_name(const struct server *server, unsigned row)
{
	const struct command_set *set = &server->commands;
	if (row < set->row_count)
		return set->rows[row].name;
	row -= set->row_count;
	return row < set->subcommand_count ? set->subcommands[row].name : NULL;
}

static NOINLINE unsigned
subcommand_row(const struct command_set *set, const struct call *call)
{
	const struct subcommand *sub = call_subcommand(call);
	return set->row_count +
	       (sub != NULL ? (unsigned)(sub - set->subcommands) : set->subcommand_count);
}

ALWAYS_INLINE unsigned
call_row(const struct server *server, const struct call *call)
{
	if (__builtin_expect((call->command->traits & TRAIT_CONTAINER) != 0, false) &&
	    call->argc > 1)
		return subcommand_row(&server->commands, call);
	return (unsigned)(call->command - server->commands.rows);
}

const char *
call_name(const struct call *call)
{
	if (call->argc == 1 || call->command->subcommands == NULL)
		return call->command->name;
	const struct subcommand *sub = call_subcommand(call);
	return sub != NULL ? sub->name : NULL;
}

void
call_note_waiting(const struct server *server, const struct call *call, struct session *session)
{
	session->last_command = call->command != NULL ? call_name(call) : NULL;
	session->active_ms = server->now_us / 1000;
}

#define COMMAND_UPPER_MAX 32
#define HELP_LINE_MAX     1024

static void
name_in_capitals(const char *name, char upper[COMMAND_UPPER_MAX])
{
	size_t n = 0;
	for (const char *p = name; *p != '\0' && n + 1 < COMMAND_UPPER_MAX; p++)
		upper[n++] = (char)toupper((unsigned char)*p);
	upper[n] = '\0';
}

/* Writes an error such as "unknown subcommand 'x'. Try COMMAND HELP.", beginning with what. */
static void
reply_try_help(struct resp_writer *w, const struct call *call, const char *what)
{
	char upper[COMMAND_UPPER_MAX];
	name_in_capitals(call->command->name, upper);
	int shown = call->argv[1].len < 128 ? (int)call->argv[1].len : 128;
	resp_errorf(w, "ERR %s '%.*s'. Try %s HELP.", what, shown, (const char *)call->argv[1].at,
		    upper);
}

void
reply_unknown_subcommand(struct resp_writer *w, const struct call *call)
{
	reply_try_help(w, call, "unknown subcommand");
}

void
reply_subcommand_syntax(struct resp_writer *w, struct call *call)
{
	reply_try_help(w, call, "unknown subcommand or wrong number of arguments for");
}

static void
append(char line[HELP_LINE_MAX], const char *text, size_t len)
{
	size_t used = strlen(line);
	snprintf(line + used, HELP_LINE_MAX - used, "%.*s", (int)len, text);
}

/* Appends a syntax (command_list.h) as Redis does: "DB:id/integer" becomes "DB <id>". */
static void
append_syntax(char line[HELP_LINE_MAX], const char *at)
{
	while (*at != '\0') {
		size_t len = 1 + strcspn(at + 1, " |()[]:/.,");
		if (islower((unsigned char)*at)) {
			append(line, "<", 1);
			append(line, at, len);
			append(line, ">", 1);
		} else if (*at == ',' || *at == '.') {
			len = strspn(at, ",.");
			append(line, " ...", 4);
		} else if (*at != '/') {
			len = 1;
			append(line, *at == ':' ? " " : at, len);
		}
		at += len;
	}
}

static void
reply_usage(const struct subcommand *sub, struct resp_writer *w)
{
	char line[HELP_LINE_MAX];
	name_in_capitals(own_name(sub), line);
	if (sub->syntax != NULL) {
		append(line, " ", 1);
		append_syntax(line, sub->syntax);
	}
	resp_simple(w, line);
	snprintf(line, sizeof(line), "    %s.", sub->summary);
	resp_simple(w, line);
}

void
reply_subcommand_help(struct server *, struct call *call, struct resp_writer *w)
{
	const struct command *c = call->command;
	char line[HELP_LINE_MAX], upper[COMMAND_UPPER_MAX];
	name_in_capitals(c->name, upper);
	resp_array(w, 1 + 2 * (size_t)c->subcommand_count);
	snprintf(line, sizeof(line), "%s <subcommand> [<argument> ...]. Subcommands are:", upper);
	resp_simple(w, line);
	for (unsigned i = 0; i < c->subcommand_count; i++)
		reply_usage(&c->subcommands[i], w);
}

void
run_subcommand(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct subcommand *sub = subcommand_lookup(call->command, call->argv[1]);
	if (sub == NULL)
		reply_unknown_subcommand(w, call);
	else if (sub->arity > 0 ? (int64_t)call->argc != sub->arity
				: (int64_t)call->argc < -(int64_t)sub->arity)
		resp_errorf(w, "ERR wrong number of arguments for '%s' command", sub->name);
	else if (!call->queues)
		sub->run(server, call, w);
}
