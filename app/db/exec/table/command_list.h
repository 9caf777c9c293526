/* app/db/exec/table/command_list.h - the notation for rows of commands (command_row.h). Each file
 * of handlers ends with its rows, and app/db/cmd/commands.c joins these lists into one table.
 *
 *     {name, handler, arity, flags, which lcores take part, where its keys are and what it does to
 *      them, what replicas get, which events it makes, what else is special, SYNTAX(arguments),
 *      ABOUT(since, group, ACL categories, summary)}
 *
 *     {"container|subcommand", handler, arity, flags, what else is special, SYNTAX(arguments),
 *      SUB_ABOUT(since, ACL categories, summary)}
 *
 * Arity, flags, keys, categories and tips are those on which Valkey 9 and Redis 8 agree, and
 * otherwise those of the first version that had the command. The summaries are ours.
 *
 * A syntax is a list of arguments, separated by spaces:
 *
 *     name  name/type    a value. Its type is string, unless it is given or the name is "key"
 *     TOKEN              a fixed word
 *     TOKEN:argument     an argument that follows a fixed word
 *     (a b)  (a|b)       all of the arguments; one of them
 *     [a]  [a b]  [a|b]  the same, but optional
 *     a...  TOKEN:a,...  one or more; the comma says that the token is repeated too
 */
#pragma once
#include <stdcountof.h>

#include "app/db/config/notify_classes.h"
#include "app/db/exec/table/command_keys.h"
#include "app/db/exec/table/command_row.h"
#include "app/db/exec/table/subcommand.h"

#define WRITE            COMMAND_WRITE
#define READONLY         COMMAND_READONLY
#define DENYOOM          COMMAND_DENYOOM
#define FAST             COMMAND_FAST
#define ADMIN            COMMAND_ADMIN
#define LOADING          COMMAND_LOADING
#define STALE            COMMAND_STALE
#define NOSCRIPT         COMMAND_NOSCRIPT
#define NO_AUTH          COMMAND_NO_AUTH
#define ALLOW_BUSY       COMMAND_ALLOW_BUSY
#define NO_MULTI         COMMAND_NO_MULTI
#define NO_ASYNC_LOADING COMMAND_NO_ASYNC_LOADING
#define ASKING           COMMAND_ASKING
#define BLOCKING         COMMAND_BLOCKING
#define PUBSUB           COMMAND_PUBSUB
#define SKIP_SLOWLOG     COMMAND_SKIP_SLOWLOG
#define MAY_REPLICATE    COMMAND_MAY_REPLICATE
#define ALL_DATABASES    COMMAND_ALL_DATABASES
#define READS_DATABASE   COMMAND_READS_DATABASE

#define RO         KEY_RO
#define RW         KEY_RW
#define OW         KEY_OW
#define RM         KEY_RM
#define ACCESS     KEY_ACCESS
#define UPDATE     KEY_UPDATE
#define INSERT     KEY_INSERT
#define DELETE     KEY_DELETE
#define VARIABLE   KEY_VARIABLE
#define INCOMPLETE KEY_INCOMPLETE
#define NOT        KEY_NOT

/* clang-format off */
#define SPECS(...)            .specs = {__VA_ARGS__}
#define KEYS_AT(first, last, step) .first_key = (first), .last_key = (last), .key_step = (step)
/* The arguments of these are, in order: KEY; KEY ...; KEY VALUE ...; FROM TO; KEY ... TIMEOUT;
 * DESTINATION SOURCE ... does holds bits of enum key_flag. */
#define KEY(does)             KEYS_AT(1, 1, 1), SPECS({does, 1, 0, 1})
#define KEYS(does)            KEYS_AT(1, -1, 1), SPECS({does, 1, -1, 1})
#define PAIRS(does)           KEYS_AT(1, -1, 2), SPECS({does, 1, -1, 2})
#define TWO_KEYS(from, to)    KEYS_AT(1, 2, 1), SPECS({from, 1, 0, 1}, {to, 2, 0, 1})
#define KEYS_THEN_ONE(does)   KEYS_AT(1, -2, 1), SPECS({does, 1, -2, 1})
#define KEY_AND_SOURCES(to, from) \
	KEYS_AT(1, -1, 1), SPECS({to, 1, 0, 1}, {from, 2, -1, 1})
/* NUMKEYS KEY ..., where the number is word 1 or 2; DESTINATION NUMKEYS KEY ... */
#define COUNTED(at, does) \
	.find_keys = (at) == 1 ? counted_keys : counted_keys_late, \
	SPECS({does, at, .find = KEY_FIND_COUNTED})
/* The arguments are STREAMS KEY ... ID ..., and STREAMS is at index from or later. */
#define STREAM_KEYS(from) \
	.find_keys = stream_keys, \
	SPECS({RO | ACCESS, from, -1, 1, .keyword = "STREAMS", .limit = 2})
#define KEY_AND_COUNTED(to, from) \
	KEYS_AT(1, 1, 1), .find_keys = counted_keys_to, \
	SPECS({to, 1, 0, 1}, {from, 2, .find = KEY_FIND_COUNTED})

#define CONTAINER(rows, more) \
	.traits = TRAIT_CONTAINER | (more), .subcommands = (rows), \
	.subcommand_count = countof(rows)
#define MEMBER(at)            .member_at = (at)
#define FEED(what)            .effect = EFFECT_##what
#define EVENTS(form)          .event_form = EVENT_##form
#define EVENT(form, class, name) \
	.event_form = EVENT_##form, .event_class = NOTIFY_##class, .event = (name)
#define ABOUT(from, what, acl, text) \
	.since = (from), .group = (what), .categories = (acl), .summary = (text)
#define SYNTAX(arguments)     .syntax = (arguments)
#define SUB_ABOUT(from, acl, text) .since = (from), .categories = (acl), .summary = (text)
#define HELP_OF(container, acl) \
	{container "|help", reply_subcommand_help, 2, LOADING | STALE, \
	 SUB_ABOUT(NULL, acl, "Lists the subcommands")}

#define COMMAND_LIST(rows)    {rows, countof(rows)}
/* clang-format on */
