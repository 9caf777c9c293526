/* app/db/cmd/admin/cmd_command.c - COMMAND: the table, as clients want to read it. */
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "app/db/cmd/admin/command_docs.h"
#include "app/db/cmd/command.h"
#include "app/db/exec/table/command_list.h"
#include "app/db/exec/table/subcommand.h"
#include "proto/base/glob.h"
#include "proto/base/number.h"

static void
reply_words(const char *words, struct resp_writer *w)
{
	size_t count = words[0] != '\0';
	for (const char *p = words; *p != '\0'; p++)
		count += *p == ' ';
	resp_set(w, count);
	while (*words != '\0') {
		size_t len = strcspn(words, " ");
		char word[32];
		snprintf(word, sizeof(word), "%.*s", (int)len, words);
		resp_simple(w, word);
		words += len + (words[len] == ' ');
	}
}

static void
reply_key_flags(unsigned flags, struct resp_writer *w)
{
	static const char *const names[] = {"RO",         "RW",     "OW",
					    "RM",         "access", "update",
					    "insert",     "delete", "variable_flags",
					    "incomplete", "not_key"};
	resp_set(w, (size_t)__builtin_popcount(flags));
	for (unsigned i = 0; i < countof(names); i++)
		if (flags & 1u << i)
			resp_simple(w, names[i]);
}

static void
reply_tips(const char *tip, struct resp_writer *w)
{
	size_t count = tip != NULL;
	for (const char *p = tip; p != NULL && *p != '\0'; p++)
		count += *p == ' ';
	resp_set(w, count);
	while (tip != NULL && *tip != '\0') {
		size_t len = strcspn(tip, " ");
		resp_bulk(w, (struct span){(const uint8_t *)tip, len});
		tip += len + (tip[len] == ' ');
	}
}

static size_t
spec_count(const struct command *c)
{
	size_t count = 0;
	while (count < KEY_SPECS_MAX && c->specs[count].flags != 0)
		count++;
	return count;
}

static void
reply_search(const char *what, const char *type, size_t fields, struct resp_writer *w)
{
	resp_bulk_text(w, what);
	resp_map(w, 2);
	resp_bulk_text(w, "type");
	resp_bulk_text(w, type);
	resp_bulk_text(w, "spec");
	resp_map(w, fields);
}

static void
reply_field(const char *name, int64_t value, struct resp_writer *w)
{
	resp_bulk_text(w, name);
	resp_integer(w, value);
}

static void
reply_begin(const struct key_spec *s, struct resp_writer *w)
{
	if (s->find == KEY_FIND_UNKNOWN) {
		reply_search("begin_search", "unknown", 0, w);
		return;
	}
	if (s->keyword == NULL) {
		reply_search("begin_search", "index", 1, w);
		reply_field("index", s->first, w);
		return;
	}
	reply_search("begin_search", "keyword", 2, w);
	resp_bulk_text(w, "keyword");
	resp_bulk_text(w, s->keyword);
	reply_field("startfrom", s->first, w);
}

static void
reply_find(const struct key_spec *s, struct resp_writer *w)
{
	switch (s->find) {
	case KEY_FIND_RANGE:
		reply_search("find_keys", "range", 3, w);
		reply_field("lastkey", s->last, w);
		reply_field("keystep", s->step, w);
		reply_field("limit", s->limit, w);
		return;
	case KEY_FIND_COUNTED:
		reply_search("find_keys", "keynum", 3, w);
		reply_field("keynumidx", 0, w);
		reply_field("firstkey", 1, w);
		reply_field("keystep", s->step > 0 ? s->step : 1, w);
		return;
	case KEY_FIND_UNKNOWN:
		reply_search("find_keys", "unknown", 0, w);
	}
}

static void
reply_specs(const struct key_spec *specs, size_t count, struct resp_writer *w)
{
	resp_set(w, count);
	for (const struct key_spec *s = specs; s < specs + count; s++) {
		resp_map(w, 3);
		resp_bulk_text(w, "flags");
		reply_key_flags(s->flags, w);
		reply_begin(s, w);
		reply_find(s, w);
	}
}

/* COMMAND shows this flag for rows that have find_keys; the table does not store it. */
#define MOVABLE_KEYS 0x80000000u

static void
reply_flags(unsigned flags, struct resp_writer *w)
{
	static const struct {
		unsigned flag;
		const char *name;
	} names[] = {/* in Redis's order */
		     {COMMAND_WRITE, "write"},
		     {COMMAND_READONLY, "readonly"},
		     {COMMAND_DENYOOM, "denyoom"},
		     {COMMAND_ADMIN, "admin"},
		     {COMMAND_PUBSUB, "pubsub"},
		     {COMMAND_NOSCRIPT, "noscript"},
		     {COMMAND_BLOCKING, "blocking"},
		     {COMMAND_LOADING, "loading"},
		     {COMMAND_STALE, "stale"},
		     {COMMAND_SKIP_MONITOR, "skip_monitor"},
		     {COMMAND_SKIP_SLOWLOG, "skip_slowlog"},
		     {COMMAND_ASKING, "asking"},
		     {COMMAND_FAST, "fast"},
		     {COMMAND_NO_AUTH, "no_auth"},
		     {COMMAND_NO_MANDATORY_KEYS, "no_mandatory_keys"},
		     {COMMAND_NO_ASYNC_LOADING, "no_async_loading"},
		     {COMMAND_NO_MULTI, "no_multi"},
		     {MOVABLE_KEYS, "movablekeys"},
		     {COMMAND_ALLOW_BUSY, "allow_busy"}};
	size_t count = 0;
	for (size_t i = 0; i < countof(names); i++)
		count += (flags & names[i].flag) != 0;
	resp_set(w, count);
	for (size_t i = 0; i < countof(names); i++)
		if (flags & names[i].flag)
			resp_simple(w, names[i].name);
}

static void
reply_subcommand_row(const struct subcommand *s, struct resp_writer *w)
{
	const struct key_spec spec = {.flags = s->does, .first = s->key, .last = 0, .step = 1};
	resp_array(w, 10);
	resp_bulk_text(w, s->name);
	resp_integer(w, s->arity);
	reply_flags(s->flags, w);
	resp_integer(w, s->key);
	resp_integer(w, s->key);
	resp_integer(w, s->key > 0);
	reply_words(s->categories, w);
	reply_tips(s->tips, w);
	reply_specs(&spec, s->key > 0, w);
	resp_set(w, 0);
}

static void
reply_subcommands(const struct command *c, struct resp_writer *w)
{
	resp_array(w, c->subcommand_count);
	for (unsigned i = 0; i < c->subcommand_count; i++)
		reply_subcommand_row(&c->subcommands[i], w);
}

static void
reply_command_row(const struct command *c, struct resp_writer *w)
{
	/* Only a container's subcommands have keys and flags, unless it runs alone too. */
	bool shows_keys = (c->traits & TRAIT_CONTAINER) == 0 || c->arity == -1;
	resp_array(w, 10);
	resp_bulk_text(w, c->name);
	resp_integer(w, c->arity);
	unsigned flags = c->flags | (c->find_keys != NULL ? MOVABLE_KEYS : 0);
	reply_flags(shows_keys ? flags : 0, w);
	resp_integer(w, shows_keys ? c->first_key : 0);
	resp_integer(w, shows_keys ? c->last_key : 0);
	resp_integer(w, shows_keys ? c->key_step : 0);
	reply_words(c->categories, w);
	reply_tips(c->tips, w);
	reply_specs(c->specs, spec_count(c), w);
	reply_subcommands(c, w);
}

static unsigned
offered_count(const struct server *server)
{
	unsigned count = 0;
	for (unsigned i = 0; i < server->commands.row_count; i++)
		count += command_is_offered(server, &server->commands.rows[i]);
	return count;
}

#define ERROR_NO_KEYS "ERR Invalid arguments specified for command"

/* The command whose keys are asked for. NULL: the error has been written. */
static const struct command *
take_keyed_command(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct command *c = command_lookup(server, call->argv[2]);
	uint32_t argc = call->argc - 2;
	if (c == NULL)
		resp_error(w, "ERR Invalid command specified");
	else if (!command_has_keys(c) || command_only_names_slot(c))
		resp_error(w, "ERR The command has no key arguments");
	else if ((c->arity > 0 && argc != (uint32_t)c->arity) || (int64_t)argc < -(int64_t)c->arity)
		resp_error(w, "ERR Invalid number of arguments specified for command");
	else
		return c;
	return NULL;
}

/* PFMERGE without sources is a command, but its second key specification begins behind its end. */
static bool
specs_fit(const struct command *c, uint32_t argc)
{
	size_t count = spec_count(c);
	return c->find_keys != NULL || count == 0 || (uint32_t)c->specs[count - 1].first < argc;
}

static void
reply_no_keys(const struct command *c, struct resp_writer *w)
{
	if (c->flags & COMMAND_NO_MANDATORY_KEYS)
		resp_array(w, 0);
	else
		resp_error(w, ERROR_NO_KEYS);
}

static void
command_getkeys(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct command *c = take_keyed_command(server, call, w);
	struct call_keys k;
	if (c == NULL)
		return;
	if (!command_keys(c, call->argv + 2, call->argc - 2, &k) || !specs_fit(c, call->argc - 2)) {
		reply_no_keys(c, w);
		return;
	}
	resp_array(w, call_keys_count(&k));
	for (uint32_t i = 0; i < call_keys_count(&k); i++)
		resp_bulk(w, call->argv[2 + call_keys_at(&k, i)]);
}

static unsigned
flags_here(const struct command *c, const struct key_spec *s, const struct span *argv,
	   uint32_t argc)
{
	if ((s->flags & KEY_VARIABLE) == 0)
		return s->flags;
	return c->key_flags(argv, argc);
}

static uint32_t
last_of(const struct key_spec *s, uint32_t argc)
{
	return s->last < 0 ? argc - (uint32_t)-s->last : (uint32_t)(s->first + s->last);
}

/* The first key has flags of its own; all others have those of the last key specification. */
static void
reply_movable_keys(const struct command *c, const struct call *call, struct resp_writer *w)
{
	struct call_keys k;
	if (!command_keys(c, call->argv + 2, call->argc - 2, &k)) {
		reply_no_keys(c, w);
		return;
	}
	const struct key_spec *last = &c->specs[spec_count(c) - 1];
	unsigned first = c->specs[0].flags, others = last->flags & ~(unsigned)KEY_INCOMPLETE;
	int64_t count;
	/* Redis finds keys after a count such as "1x" too, but without their specification. */
	if (last->find == KEY_FIND_COUNTED &&
	    !number_parse(call->argv[2 + last->first].at, call->argv[2 + last->first].len, &count))
		first = others = 0;
	resp_array(w, call_keys_count(&k));
	for (uint32_t i = 0; i < call_keys_count(&k); i++) {
		resp_array(w, 2);
		resp_bulk(w, call->argv[2 + call_keys_at(&k, i)]);
		reply_key_flags(i == 0 ? first : others, w);
	}
}

static void
command_getkeysandflags(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct command *c = take_keyed_command(server, call, w);
	const struct span *argv = call->argv + 2;
	uint32_t argc = call->argc - 2;
	size_t count = 0;
	if (c == NULL)
		return;
	if (spec_count(c) == 0) {
		resp_error(w, "ERR the key specifications of this command are not supported");
		return;
	}
	if (c->find_keys != NULL) {
		reply_movable_keys(c, call, w);
		return;
	}
	if (!specs_fit(c, argc)) {
		resp_error(w, ERROR_NO_KEYS);
		return;
	}
	for (size_t k = 0; k < spec_count(c); k++)
		count += (last_of(&c->specs[k], argc) - (uint32_t)c->specs[k].first) /
				 (uint32_t)c->specs[k].step +
			 1;
	resp_array(w, count);
	for (size_t k = 0; k < spec_count(c); k++) {
		const struct key_spec *s = &c->specs[k];
		for (uint32_t i = (uint32_t)s->first; i <= last_of(s, argc);
		     i += (uint32_t)s->step) {
			resp_array(w, 2);
			resp_bulk(w, argv[i]);
			reply_key_flags(flags_here(c, s, argv, argc), w);
		}
	}
}

static void
command_count(struct server *server, struct call *, struct resp_writer *w)
{
	resp_integer(w, offered_count(server));
}

static bool
has_category(const char *categories, struct span category)
{
	for (const char *p = categories; *p != '\0';) {
		size_t len = strcspn(p, " ");
		if (len == category.len + 1 &&
		    strncasecmp(p + 1, (const char *)category.at, category.len) == 0)
			return true;
		p += len + (p[len] == ' ');
	}
	return false;
}

/* COMMAND LIST FILTERBY: by pattern of the name, or ACL category; there are no
 * modules to have commands. */
static bool
is_listed(const struct server *server, const char *name, const char *categories, struct call *call)
{
	struct span command = {(const uint8_t *)name, strcspn(name, "|")};
	if (!command_is_offered(server, command_lookup_original(server, command)))
		return false;
	if (call->argc == 2)
		return true;
	if (span_is(call->argv[3], "pattern"))
		return glob_match(call->argv[4], span_of(name), true);
	return span_is(call->argv[3], "aclcat") && has_category(categories, call->argv[4]);
}

/* Returns the number of names that are listed, and writes them unless w is NULL. */
static size_t
list_names(const struct server *server, struct call *call, struct resp_writer *w)
{
	const struct acl_catalog *catalog = &server->commands.catalog;
	size_t count = 0;
	for (unsigned row = 0; row < catalog->count; row++) {
		struct acl_command c = catalog->command(row);
		if (!is_listed(server, c.name, c.categories, call))
			continue;
		count++;
		if (w != NULL)
			resp_bulk_text(w, c.name);
	}
	return count;
}

static void
command_list(struct server *server, struct call *call, struct resp_writer *w)
{
	if (call->argc != 2 &&
	    (call->argc != 5 || !span_is(call->argv[2], "filterby") ||
	     !(span_is(call->argv[3], "pattern") || span_is(call->argv[3], "aclcat") ||
	       span_is(call->argv[3], "module")))) {
		resp_error(w, ERROR_SYNTAX);
		return;
	}
	resp_array(w, list_names(server, call, NULL));
	list_names(server, call, w);
}

static void
reply_all_rows(struct server *server, struct call *, struct resp_writer *w)
{
	resp_array(w, offered_count(server));
	for (unsigned i = 0; i < server->commands.row_count; i++)
		if (command_is_offered(server, &server->commands.rows[i]))
			reply_command_row(&server->commands.rows[i], w);
}

static const struct subcommand *
find_subcommand(const struct server *server, struct span name)
{
	for (unsigned i = 0; i < server->commands.subcommand_count; i++)
		if (span_is(name, server->commands.subcommands[i].name))
			return &server->commands.subcommands[i];
	return NULL;
}

/* Replies with the row of a command ("get") or subcommand ("config|get"). */
static void
reply_info(struct server *server, struct span name, struct resp_writer *w)
{
	const struct command *c = command_lookup(server, name);
	const struct subcommand *s = c == NULL ? find_subcommand(server, name) : NULL;
	if (c != NULL)
		reply_command_row(c, w);
	else if (s != NULL)
		reply_subcommand_row(s, w);
	else
		resp_null(w);
}

static void
command_info(struct server *server, struct call *call, struct resp_writer *w)
{
	if (call->argc == 2) {
		reply_all_rows(server, call, w);
		return;
	}
	resp_array(w, call->argc - 2);
	for (uint32_t i = 2; i < call->argc; i++)
		reply_info(server, call->argv[i], w);
}

static void
cmd_command(struct server *server, struct call *call, struct resp_writer *w)
{
	if (call->argc == 1 && !call->queues)
		reply_all_rows(server, call, w);
	else if (call->argc > 1)
		run_subcommand(server, call, w);
}

/* ---- the rows ---- */

/* clang-format off */
static const struct subcommand command_rows[] = {
	{"command|count", command_count, 2, LOADING | STALE,
	 SUB_ABOUT("2.8.13", "@slow @connection", "Counts the commands")},
	{"command|docs", command_docs, -2, LOADING | STALE, .tips = "nondeterministic_output_order",
	 SYNTAX("[command-name...]"),
	 SUB_ABOUT("7.0.0", "@slow @connection",
		   "Describes the purpose and arguments of commands")},
	{"command|getkeys", command_getkeys, -3, LOADING | STALE, SYNTAX("command [arg...]"),
	 SUB_ABOUT("2.8.13", "@slow @connection", "Finds the keys among a command's arguments")},
	{"command|getkeysandflags", command_getkeysandflags, -3, LOADING | STALE,
	 SYNTAX("command [arg...]"),
	 SUB_ABOUT("7.0.0", "@slow @connection",
		   "Finds the keys of a command, and how it uses them")},
	HELP_OF("command", "@slow @connection"),
	{"command|info", command_info, -2, LOADING | STALE, .tips = "nondeterministic_output_order",
	 SYNTAX("[command-name...]"),
	 SUB_ABOUT("2.8.13", "@slow @connection",
		   "Describes the arity, flags and keys of commands")},
	{"command|list", command_list, -2, LOADING | STALE, .tips = "nondeterministic_output_order",
	 SYNTAX("[FILTERBY:(MODULE:module-name|ACLCAT:category|PATTERN:pattern/pattern)]"),
	 SUB_ABOUT("7.0.0", "@slow @connection", "Lists the names of commands")},
};

static const struct command rows[] = {
	{"command", cmd_command, -1, LOADING | STALE, SCOPE_CONN,
	 CONTAINER(command_rows, TRAIT_CHECKS_WORDS), .tips = "nondeterministic_output_order",
	 ABOUT("2.8.13", "server", "@slow @connection", "Describes the supported commands")},
};
/* clang-format on */

const struct command_list command_commands = COMMAND_LIST(rows);
