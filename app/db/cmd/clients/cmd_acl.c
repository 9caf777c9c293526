/* app/db/cmd/clients/cmd_acl.c - the subcommands of ACL. Those that change users run inside a
 * barrier (app/db/exec/clients/users.h), and ACL LOG is in app/db/exec/stats/acl_log.c. */

#include "app/db/acl/describe.h"
#include "app/db/cmd/command.h"
#include "app/db/exec/admit/access.h"
#include "app/db/exec/admit/refuse.h"
#include "app/db/exec/clients/users.h"
#include "app/db/exec/stats/private_words.h"
#include "app/db/exec/table/command_list.h"

#define SHOWN_MAX 128 /* bytes of a name or rule in an error */
#define SHOWN(s)  (int)((s).len < SHOWN_MAX ? (s).len : SHOWN_MAX), (const char *)(s).at

#define GENPASS_BITS_DEFAULT 256
#define GENPASS_BITS_MAX     4096

/* Replies with the text, and empties it for the next use. */
static void
reply_text(struct acl_text *text, struct resp_writer *w)
{
	if (text->failed)
		reply_out_of_memory(w);
	else
		resp_bulk(w, acl_text_bytes(text));
	acl_text_free(text);
}

/* ---- showing users ---- */

static void
acl_whoami(struct server *, struct call *call, struct resp_writer *w)
{
	const struct acl_user *user = session_user(call->session);
	if (user != NULL)
		resp_bulk(w, user->name);
	else
		resp_null(w);
}

static void
acl_users(struct server *server, struct call *, struct resp_writer *w)
{
	const struct acl_users *users = &server->group->users;
	resp_array(w, users->count);
	for (size_t i = 0; i < users->count; i++)
		resp_bulk(w, users->all[i]->name);
}

static void
acl_list(struct server *server, struct call *, struct resp_writer *w)
{
	const struct acl_users *users = &server->group->users;
	struct acl_text text = {.allocator = server->allocator};
	resp_array(w, users->count);
	for (size_t i = 0; i < users->count; i++) {
		acl_describe_user(users->all[i], &text);
		reply_text(&text, w);
	}
}

/* Writes three pairs of a map. */
static void
reply_selector(struct server *server, const struct acl_selector *selector, struct resp_writer *w)
{
	struct acl_text text = {.allocator = server->allocator};
	resp_bulk_text(w, "commands");
	acl_describe_commands(selector, &text);
	reply_text(&text, w);
	resp_bulk_text(w, "keys");
	acl_describe_keys(selector, &text);
	reply_text(&text, w);
	resp_bulk_text(w, "channels");
	acl_describe_channels(selector, &text);
	reply_text(&text, w);
}

/* Writes one pair. It is the last of its map, so that the fields of Redis keep their positions. */
static void
reply_databases(struct server *server, const struct acl_selector *selector, struct resp_writer *w)
{
	struct acl_text text = {.allocator = server->allocator};
	resp_bulk_text(w, "databases");
	acl_describe_databases(selector, &text);
	reply_text(&text, w);
}

static void
acl_getuser(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct acl_user *user = users_find(server, call->argv[2]);
	size_t passwords = 0, selectors = 0;
	if (user == NULL) {
		resp_null(w);
		return;
	}
	for (const struct acl_item *hash = user->passwords; hash != NULL; hash = hash->next)
		passwords++;
	for (const struct acl_selector *s = user->root.next; s != NULL; s = s->next)
		selectors++;
	/* Clients of Redis expect three fields in a selector, so the fourth needs a reason. */
	bool limits_databases = false;
	for (const struct acl_selector *s = &user->root; s != NULL; s = s->next)
		limits_databases |= s->limits_databases;
	resp_map(w, 7);
	resp_bulk_text(w, "flags");
	resp_set(w, user->nopass ? 2 : 1);
	resp_bulk_text(w, user->enabled ? "on" : "off");
	if (user->nopass)
		resp_bulk_text(w, "nopass");
	resp_bulk_text(w, "passwords");
	resp_array(w, passwords);
	for (const struct acl_item *hash = user->passwords; hash != NULL; hash = hash->next)
		resp_bulk(w, acl_item_bytes(hash));
	reply_selector(server, &user->root, w);
	resp_bulk_text(w, "selectors");
	resp_array(w, selectors);
	for (const struct acl_selector *s = user->root.next; s != NULL; s = s->next) {
		resp_map(w, limits_databases ? 4 : 3);
		reply_selector(server, s, w);
		if (limits_databases)
			reply_databases(server, s, w);
	}
	reply_databases(server, &user->root, w);
}

/* ---- changing users ---- */

/* Applies the rules of ACL SETUSER. On error it replies and returns false. */
static bool
apply_rules(const struct acl_context *context, struct acl_user *user, const struct call *call,
	    struct resp_writer *w)
{
	struct acl_rules rules;
	acl_rules_begin(&rules, context, user);
	for (uint32_t i = 3; i < call->argc; i++)
		acl_rules_add(&rules, call->argv[i]);
	enum acl_error error = acl_rules_end(&rules);
	if (error == ACL_NO_MEMORY)
		reply_out_of_memory(w);
	else if (error == ACL_OPEN_SELECTOR)
		resp_errorf(w, "ERR Unmatched parenthesis in acl selector starting at '%.*s'.",
			    SHOWN(rules.rule));
	else if (error != ACL_OK)
		resp_errorf(w, "ERR Error in ACL SETUSER modifier '%.*s': %s", SHOWN(rules.rule),
			    acl_error_text(error));
	acl_rules_free(&rules);
	return error == ACL_OK;
}

static void
acl_setuser(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct acl_context context = users_context(server);
	struct span name = call->argv[2];
	if (!acl_name_is_valid(name)) {
		resp_error(w, name.len == 0
				      ? "ERR Usernames can't be empty"
				      : "ERR Usernames can't contain spaces or null characters");
		return;
	}
	const struct acl_user *old = users_find(server, name);
	struct acl_user *user =
		old != NULL ? acl_user_copy(context.allocator, old) : acl_new_user(&context, name);
	if (user != NULL && !apply_rules(&context, user, call, w))
		acl_user_free(context.allocator, user);
	else if (user != NULL && users_put(server, user, call->session))
		resp_ok(w);
	else
		reply_out_of_memory(w);
}

static void
acl_deluser(struct server *server, struct call *call, struct resp_writer *w)
{
	int64_t deleted = 0;
	for (uint32_t i = 2; i < call->argc; i++)
		if (span_equal(call->argv[i], ACL_DEFAULT_USER)) {
			resp_error(w, "ERR The 'default' user cannot be removed");
			return;
		}
	for (uint32_t i = 2; i < call->argc; i++)
		deleted += users_delete(server, call->argv[i], call->session);
	resp_integer(w, deleted);
}

/* ---- the ACL file ---- */

/* Copies the configuration for LOAD or SAVE. On error it replies and returns false. */
static bool
begin_with_file(struct server *server, struct config *copy, struct resp_writer *w)
{
	if (server->config.aclfile[0] == '\0') {
		resp_error(refuse_in_handler(server, REFUSAL_CONFIG_NO_FILE, w),
			   "ERR This Redis instance is not configured to use an ACL file. You may "
			   "want "
			   "to specify users via the ACL SETUSER command and then issue a CONFIG "
			   "REWRITE (assuming you have a Redis configuration file set) in order to "
			   "store users in the Redis configuration.");
		return false;
	}
	if (users_copy_config(server, copy))
		return true;
	reply_out_of_memory(w);
	return false;
}

static void
collect_problem(void *problems, struct config_place, const char *text)
{
	acl_text_add(problems, span_of(text));
	acl_text_add(problems, SPAN(". "));
}

static void
acl_load(struct server *server, struct call *call, struct resp_writer *w)
{
	struct acl_text problems = {.allocator = server->allocator};
	struct config copy;
	if (!begin_with_file(server, &copy, w))
		return;
	const char *error = server->hooks.process.read_aclfile(&copy);
	if (error != NULL)
		resp_errorf(w, "ERR Error loading ACLs, opening file '%s': %s", copy.aclfile,
			    error);
	else if (users_load(server, &copy, (struct acl_reporter){collect_problem, &problems},
			    call->session))
		resp_ok(w);
	else
		resp_errorf(w,
			    "ERR %.*sWARNING: ACL errors detected, no change to the previously "
			    "active ACL rules was performed",
			    (int)problems.bytes.len, (const char *)acl_text_bytes(&problems).at);
	acl_text_free(&problems);
	config_free(&copy);
}

/* This handler runs only inside EXEC. Otherwise a helper thread writes the file (SCOPE_FILE). */
static void
acl_save(struct server *server, struct call *, struct resp_writer *w)
{
	struct config copy;
	if (!begin_with_file(server, &copy, w))
		return;
	if (server->hooks.process.write_aclfile(&copy) == NULL)
		resp_ok(w);
	else
		resp_error(w, ERROR_ACL_SAVE);
	config_free(&copy);
}

/* ---- tools ---- */

static void
acl_cat(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct acl_catalog *catalog = &server->commands.catalog;
	size_t count = 0;
	if (call->argc > 3) {
		reply_subcommand_syntax(w, call);
	} else if (call->argc == 2) {
		resp_array(w, ACL_CATEGORY_COUNT);
		for (size_t i = 0; i < ACL_CATEGORY_COUNT; i++)
			resp_bulk_text(w, acl_categories[i]);
	} else if (!acl_is_category(call->argv[2])) {
		resp_errorf(w, "ERR Unknown category '%.*s'", SHOWN(call->argv[2]));
	} else {
		for (unsigned row = 0; row < catalog->count; row++)
			count += acl_is_in_category(catalog->command(row), call->argv[2]);
		resp_array(w, count);
		for (unsigned row = 0; row < catalog->count; row++)
			if (acl_is_in_category(catalog->command(row), call->argv[2]))
				resp_bulk_text(w, catalog->command(row).name);
	}
}

static void
reply_verdict(struct server *server, const struct acl_user *user, const struct call *tried,
	      struct resp_writer *w)
{
	static const struct {
		const char *before, *after;
	} words[ACL_DENIAL_COUNT] = {
		[ACL_DENIED_DATABASE] = {"access database ", ""},
		[ACL_DENIED_COMMAND] = {"run the '", "' command"},
		[ACL_DENIED_KEY] = {"access the '", "' key"},
		[ACL_DENIED_CHANNEL] = {"access the '", "' channel"},
	};
	struct acl_verdict verdict = access_check(server, user, tried);
	struct acl_text text = {.allocator = server->allocator};
	if (verdict.denial == ACL_ALLOWED) {
		resp_ok(w);
		return;
	}
	acl_text_add(&text, SPAN("User "));
	acl_text_add(&text, user->name);
	acl_text_add(&text, SPAN(" has no permissions to "));
	acl_text_add(&text, span_of(words[verdict.denial].before));
	acl_text_add(&text, verdict.denial == ACL_DENIED_COMMAND ? access_object(tried, verdict)
								 : tried->argv[verdict.argument]);
	acl_text_add(&text, span_of(words[verdict.denial].after));
	reply_text(&text, w);
}

static void
acl_dryrun(struct server *server, struct call *call, struct resp_writer *w)
{
	const struct acl_user *user = users_find(server, call->argv[2]);
	const struct call tried = {.session = call->session,
				   .argv = call->argv + 3,
				   .argc = call->argc - 3,
				   .command = command_lookup(server, call->argv[3])};
	if (user == NULL)
		resp_errorf(w, "ERR User '%.*s' not found", SHOWN(call->argv[2]));
	else if (tried.command == NULL || call_name(&tried) == NULL)
		resp_errorf(w, "ERR Command '%.*s' not found", SHOWN(call->argv[3]));
	else if (!call_arity_is_valid(&tried))
		reply_wrong_arity(w, call_name(&tried));
	else
		reply_verdict(server, user, &tried, w);
}

static void
acl_genpass(struct server *server, struct call *call, struct resp_writer *w)
{
	uint8_t digits[GENPASS_BITS_MAX / 4];
	int64_t bits = GENPASS_BITS_DEFAULT;
	if (call->argc > 3) {
		reply_subcommand_syntax(w, call);
		return;
	}
	if (call->argc == 3 && !take_integer(call->argv[2], &bits, w))
		return;
	if (bits <= 0 || bits > GENPASS_BITS_MAX) {
		resp_errorf(w,
			    "ERR ACL GENPASS argument must be the number of bits for the output "
			    "password, a positive number up to %d",
			    GENPASS_BITS_MAX);
		return;
	}
	size_t len = (size_t)(bits + 3) / 4;
	if (server->hooks.process.fill_secret(digits, len) != 0) {
		resp_error(w, "ERR The kernel has not provided random bytes for the password");
		return;
	}
	for (size_t i = 0; i < len; i++)
		digits[i] = (uint8_t) "0123456789abcdef"[digits[i] & 15];
	resp_bulk(w, (struct span){digits, len});
}

/* ---- the rows ---- */

static enum command_scope
acl_scope(const struct server *server, const struct call *call)
{
	if (call->argc == 2 && span_is(call->argv[1], "save") && server->config.aclfile[0] != '\0')
		return SCOPE_FILE;
	if (span_is_one_of(call->argv[1],
			   "deluser load setuser")) /* no identified call may be pending */
		return SCOPE_STILL;
	return span_is(call->argv[1], "log") ? SCOPE_BARRIER : SCOPE_CONN;
}

/* clang-format off */
static const struct subcommand acl_rows[] = {
	{"acl|cat", acl_cat, -2, NOSCRIPT | LOADING | STALE, SYNTAX("[category]"),
	 SUB_ABOUT("6.0.0", "@slow", "Lists the categories, or the commands in one")},
	{"acl|deluser", acl_deluser, -3, ADMIN | NOSCRIPT | LOADING | STALE,
	 .tips = "request_policy:all_nodes response_policy:all_succeeded", SYNTAX("username..."),
	 SUB_ABOUT("6.0.0", "@admin @slow @dangerous",
		   "Deletes users and disconnects their clients")},
	{"acl|dryrun", acl_dryrun, -4, ADMIN | NOSCRIPT | LOADING | STALE,
	 SYNTAX("username command [arg...]"),
	 SUB_ABOUT("7.0.0", "@admin @slow @dangerous", "Checks whether a user may run a command")},
	{"acl|genpass", acl_genpass, -2, NOSCRIPT | LOADING | STALE, SYNTAX("[bits/integer]"),
	 SUB_ABOUT("6.0.0", "@slow", "Generates a random password")},
	{"acl|getuser", acl_getuser, 3, ADMIN | NOSCRIPT | LOADING | STALE, SYNTAX("username"),
	 SUB_ABOUT("6.0.0", "@admin @slow @dangerous", "Describes the rules of a user")},
	HELP_OF("acl", "@slow"),
	{"acl|list", acl_list, 2, ADMIN | NOSCRIPT | LOADING | STALE,
	 SUB_ABOUT("6.0.0", "@admin @slow @dangerous", "Lists all users with their rules")},
	{"acl|load", acl_load, 2, ADMIN | NOSCRIPT | LOADING | STALE,
	 SUB_ABOUT("6.0.0", "@admin @slow @dangerous",
		   "Replaces all users with those of the ACL file")},
	{"acl|log", acl_log, -2, ADMIN | NOSCRIPT | LOADING | STALE,
	 SYNTAX("[count/integer|RESET]"),
	 SUB_ABOUT("6.0.0", "@admin @slow @dangerous", "Lists or clears recent denials")},
	{"acl|save", acl_save, 2, ADMIN | NOSCRIPT | LOADING | STALE,
	 .tips = "request_policy:all_nodes response_policy:all_succeeded",
	 SUB_ABOUT("6.0.0", "@admin @slow @dangerous", "Writes all users to the ACL file")},
	{"acl|setuser", acl_setuser, -3, ADMIN | NOSCRIPT | LOADING | STALE,
	 .tips = "request_policy:all_nodes response_policy:all_succeeded",
	 SYNTAX("username [rule...]"),
	 SUB_ABOUT("6.0.0", "@admin @slow @dangerous", "Creates a user or changes its rules")},
	{"acl|users", acl_users, 2, ADMIN | NOSCRIPT | LOADING | STALE,
	 SUB_ABOUT("6.0.0", "@admin @slow @dangerous", "Lists the names of all users")},
	{"acl|whoami", acl_whoami, 2, NOSCRIPT | LOADING | STALE,
	 SUB_ABOUT("6.0.0", "@slow", "Returns the user of this connection")},
};

static const struct command rows[] = {
	{"acl", run_subcommand, -2, 0, SCOPE_WORDS, .scope_of = acl_scope,
	 CONTAINER(acl_rows, TRAIT_CHECKS_WORDS), .is_private = acl_word_is_private,
	 ABOUT("6.0.0", "server", "@slow", "Inspects users and their permissions")},
};
/* clang-format on */

const struct command_list acl_commands = COMMAND_LIST(rows);
