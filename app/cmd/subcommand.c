/* app/cmd/subcommand.c - runs the subcommand that a call names, and writes HELP and the errors for
 * bad ones. */
#include <stdio.h>
#include <string.h>

#include "app/cmd/command.h"
#include "app/cmd/subcommand.h"

unsigned
call_rows(void)
{
	return command_count + subcommand_count + 1;
}

const char *
call_row_name(unsigned row)
{
	if (row < command_count)
		return command_table[row].name;
	row -= command_count;
	return row < subcommand_count ? subcommand_table[row].name : NULL;
}

unsigned
call_row_by_words(const struct call *call)
{
	if (call->argc == 1)
		return (unsigned)(call->command - command_table);
	const struct subcommand_facts *sub =
		subcommand_facts_of(call->command->name, call->argv[1]);
	return command_count +
	       (sub != NULL ? (unsigned)(sub - subcommand_table) : subcommand_count);
}

/* Writes an error such as "unknown subcommand 'x'. Try COMMAND HELP.", beginning with what. */
static void
reply_try_help(struct resp_writer *w, struct call *call, const char *what)
{
	char upper[32];
	size_t n = 0;
	for (const char *p = call->command->name; *p != '\0' && n + 1 < sizeof(upper); p++)
		upper[n++] = (char)(*p & ~0x20);
	upper[n] = '\0';
	int shown = call->argv[1].len < 128 ? (int)call->argv[1].len : 128;
	resp_errorf(w, "ERR %s '%.*s'. Try %s HELP.", what, shown, (const char *)call->argv[1].at,
		    upper);
}

void
reply_unknown_subcommand(struct resp_writer *w, struct call *call)
{
	reply_try_help(w, call, "unknown subcommand");
}

void
reply_subcommand_syntax(struct resp_writer *w, struct call *call)
{
	reply_try_help(w, call, "unknown subcommand or wrong number of arguments for");
}

static void
reply_help(const struct subcommand *table, size_t count, struct call *call, struct resp_writer *w)
{
	char line[64];
	resp_array(w, count + 1);
	snprintf(line, sizeof(line),
		 "%s <subcommand> [<argument> ...]. Subcommands are:", call->command->name);
	resp_simple(w, line);
	for (size_t i = 0; i < count; i++)
		resp_simple(w, table[i].name);
}

void
run_subcommand(const struct subcommand *table, size_t count, struct server *server,
	       struct call *call, struct resp_writer *w)
{
	for (size_t i = 0; i < count; i++) {
		const struct subcommand *sub = &table[i];
		if (!span_is(call->argv[1], sub->name))
			continue;
		if (sub->arity > 0 ? (int64_t)call->argc != sub->arity
				   : (int64_t)call->argc < -(int64_t)sub->arity)
			resp_errorf(w, "ERR wrong number of arguments for '%s|%s' command",
				    call->command->name, sub->name);
		else if (!call->queues)
			sub->run(server, call, w);
		return;
	}
	if (span_is(call->argv[1], "help") && call->argc == 2 && !call->queues)
		reply_help(table, count, call, w);
	else if (span_is(call->argv[1], "help") && call->argc != 2)
		resp_errorf(w, "ERR wrong number of arguments for '%s|help' command",
			    call->command->name);
	else if (!span_is(call->argv[1], "help"))
		reply_unknown_subcommand(w, call);
}
