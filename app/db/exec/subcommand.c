/* app/db/exec/subcommand.c - runs the subcommand that a call names, and writes HELP and the errors
 * for bad ones. */
#include <stdio.h>
#include <string.h>

#include "app/db/exec/server_internal.h"
#include "app/db/exec/subcommand.h"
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

#define COMMAND_UPPER_MAX 32

static void
name_in_capitals(const struct call *call, char upper[COMMAND_UPPER_MAX])
{
	size_t n = 0;
	for (const char *p = call->command->name; *p != '\0' && n + 1 < COMMAND_UPPER_MAX; p++)
		upper[n++] = (char)(*p & ~0x20);
	upper[n] = '\0';
}

/* Writes an error such as "unknown subcommand 'x'. Try COMMAND HELP.", beginning with what. */
static void
reply_try_help(struct resp_writer *w, const struct call *call, const char *what)
{
	char upper[COMMAND_UPPER_MAX];
	name_in_capitals(call, upper);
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

void
reply_subcommand_help(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct command *c = call->command;
	char line[96], upper[COMMAND_UPPER_MAX];
	(void)server;
	name_in_capitals(call, upper);
	resp_array(w, c->subcommand_count);
	snprintf(line, sizeof(line), "%s <subcommand> [<argument> ...]. Subcommands are:", upper);
	resp_simple(w, line);
	for (unsigned i = 0; i < c->subcommand_count; i++)
		if (strcmp(own_name(&c->subcommands[i]), "help") != 0)
			resp_simple(w, own_name(&c->subcommands[i]));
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
