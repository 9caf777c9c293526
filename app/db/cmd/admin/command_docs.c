/* app/db/cmd/admin/command_docs.c - COMMAND DOCS. A syntax is parsed while its reply is written. */
#include "app/db/cmd/admin/command_docs.h"

#include <ctype.h>
#include <string.h>

#include "app/db/cmd/command.h"

#define NAME_MAX_BYTES 48

struct argument {
	struct span token, name, type; /* each may be empty */
	const char *members;           /* the first one of a group; NULL: it is no group */
	bool optional, multiple, repeats_token;
};

static struct span
take_word(const char **at)
{
	struct span word = {(const uint8_t *)*at, strcspn(*at, " |()[]:/.,")};
	*at += word.len;
	return word;
}

static const char *parse_argument(const char *at, struct argument *a);

/* Returns the end of a list of arguments. *separator is ' ' or '|', or 0 if it has only one. */
static const char *
skip_list(const char *at, size_t *count, char *separator)
{
	struct argument a;
	*separator = '\0';
	for (*count = 1;; ++*count) {
		at = parse_argument(at, &a);
		if (*at != ' ' && *at != '|')
			return at;
		*separator = *at++;
	}
}

/* at is the opening bracket. Returns the end of the closing one. */
static const char *
parse_group(const char *at, struct argument *a)
{
	size_t count;
	char separator;
	const char *end = skip_list(at + 1, &count, &separator);
	if (count == 1) {
		parse_argument(at + 1, a);
	} else {
		a->members = at + 1;
		a->type = separator == '|' ? SPAN("oneof") : SPAN("block");
	}
	a->optional = *at == '[';
	return end + 1;
}

static const char *
parse_argument(const char *at, struct argument *a)
{
	*a = (struct argument){.type = SPAN("pure-token")};
	if (*at != '(' && *at != '[' && !islower((unsigned char)*at)) {
		a->token = take_word(&at);
		at += *at == ':';
	}
	if (*at == '(' || *at == '[') {
		at = parse_group(at, a);
	} else if (islower((unsigned char)*at)) {
		a->name = take_word(&at);
		a->type = span_is(a->name, "key") ? a->name : SPAN("string");
	}
	if (*at == '/') {
		at++;
		a->type = take_word(&at);
	}
	a->repeats_token |= *at == ',';
	a->multiple |= *at == ',' || *at == '.';
	return at + strspn(at, ",.");
}

static void
reply_text(const char *name, struct span text, struct resp_writer *w)
{
	resp_bulk_text(w, name);
	resp_bulk(w, text);
}

/* An argument without a name of its own is named after its token, or after its first member. */
static void
reply_name(struct argument a, struct resp_writer *w)
{
	uint8_t lower[NAME_MAX_BYTES];
	while (a.name.len == 0 && a.token.len == 0)
		parse_argument(a.members, &a);
	struct span name = a.name.len > 0 ? a.name : a.token;
	name.len = name.len < sizeof(lower) ? name.len : sizeof(lower);
	for (size_t i = 0; i < name.len; i++)
		lower[i] = (uint8_t)tolower(name.at[i]);
	resp_bulk(w, (struct span){lower, name.len});
}

static void
reply_flags(const struct argument *a, struct resp_writer *w)
{
	resp_bulk_text(w, "flags");
	resp_set(w, (size_t)a->optional + a->multiple + a->repeats_token);
	if (a->optional)
		resp_simple(w, "optional");
	if (a->multiple)
		resp_simple(w, "multiple");
	if (a->repeats_token)
		resp_simple(w, "multiple_token");
}

/* The keys of a syntax belong to its key specifications in order. */
struct key_numbers {
	int64_t next, last;
};

static void
reply_arguments(const char *at, struct key_numbers *keys, struct resp_writer *w)
{
	size_t count;
	char separator;
	skip_list(at, &count, &separator);
	resp_bulk_text(w, "arguments");
	resp_array(w, count);
	while (count-- > 0) {
		struct argument a;
		at = parse_argument(at, &a) + 1;
		bool is_key = span_is(a.type, "key"), has_flags = a.optional || a.multiple;
		resp_map(w, 3u + is_key + (a.token.len > 0) + has_flags);
		resp_bulk_text(w, "name");
		reply_name(a, w);
		reply_text("type", a.type, w);
		if (a.members == NULL) {
			resp_bulk_text(w, "display_text");
			reply_name(a, w);
		}
		if (is_key) {
			resp_bulk_text(w, "key_spec_index");
			resp_integer(w, keys->next < keys->last ? keys->next++ : keys->last);
		}
		if (a.token.len > 0)
			reply_text("token", span_is(a.token, "\"\"") ? SPAN("") : a.token, w);
		if (has_flags)
			reply_flags(&a, w);
		if (a.members != NULL)
			reply_arguments(a.members, keys, w);
	}
}

/* Writes the name and the map of a command or of its subcommand. The caller adds more pairs. */
static void
reply_head(const struct command *c, const struct subcommand *sub, size_t more,
	   struct resp_writer *w)
{
	const char *syntax = sub != NULL ? sub->syntax : c->syntax;
	struct key_numbers keys = {0, 0};
	while (keys.last + 1 < KEY_SPECS_MAX && c->specs[keys.last + 1].flags != 0)
		keys.last++;
	resp_bulk_text(w, sub != NULL ? sub->name : c->name);
	resp_map(w, 3 + (syntax != NULL) + more);
	reply_text("summary", span_of(sub != NULL ? sub->summary : c->summary), w);
	reply_text("since", span_of(sub != NULL && sub->since != NULL ? sub->since : c->since), w);
	reply_text("group", span_of(c->group), w);
	if (syntax != NULL)
		reply_arguments(syntax, &keys, w);
}

static void
reply_command(const struct command *c, struct resp_writer *w)
{
	reply_head(c, NULL, c->subcommand_count > 0, w);
	if (c->subcommand_count == 0)
		return;
	resp_bulk_text(w, "subcommands");
	resp_map(w, c->subcommand_count);
	for (unsigned i = 0; i < c->subcommand_count; i++)
		reply_head(c, &c->subcommands[i], 0, w);
}

/* Looks up "get" or "config|get". Returns the command, or NULL, and sets *sub or clears it. */
static const struct command *
find_named(const struct server *server, struct span name, const struct subcommand **sub)
{
	const uint8_t *bar = memchr(name.at, '|', name.len);
	size_t len = bar != NULL ? (size_t)(bar - name.at) : name.len;
	const struct command *c = command_lookup(server, (struct span){name.at, len});
	*sub = NULL;
	if (c == NULL || bar == NULL)
		return c;
	*sub = subcommand_lookup(c, (struct span){bar + 1, name.len - len - 1});
	return *sub != NULL ? c : NULL;
}

/* Unknown commands are left out, as in Redis. */
void
command_docs(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct subcommand *sub;
	unsigned all = call->argc == 2 ? server->commands.row_count : 0;
	size_t count = 0;
	for (unsigned i = 0; i < all; i++)
		count += command_is_offered(server, &server->commands.rows[i]);
	for (uint32_t i = 2; i < call->argc; i++)
		count += find_named(server, call->argv[i], &sub) != NULL;
	resp_map(w, count);
	for (unsigned i = 0; i < all; i++)
		if (command_is_offered(server, &server->commands.rows[i]))
			reply_command(&server->commands.rows[i], w);
	for (uint32_t i = 2; i < call->argc; i++) {
		const struct command *c = find_named(server, call->argv[i], &sub);
		if (sub != NULL)
			reply_head(c, sub, 0, w);
		else if (c != NULL)
			reply_command(c, w);
	}
}
