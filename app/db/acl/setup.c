/* app/db/acl/setup.c - reading goes on after a problem, so that all of them are reported at
 * once. */
#include "app/db/acl/setup.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "app/db/acl/describe.h"
#include "app/db/config/config_lines.h"
#include "app/db/config/passwords.h"
#include "proto/base/assert.h"

#define SHOWN_MAX 64 /* bytes of a name or rule in a problem's text */
#define SHOWN(s)  (int)((s).len < SHOWN_MAX ? (s).len : SHOWN_MAX), (const char *)(s).at

struct setup {
	struct acl_context context;
	struct acl_users *users;
	struct acl_reporter reporter;
	const char *aclfile; /* while it is being read; else NULL */
	struct config_place place;
	bool failed;
};

static void __attribute__((format(printf, 2, 3))) report(struct setup *s, const char *format, ...)
{
	char text[ACL_PROBLEM_MAX];
	int len = 0;
	va_list args;
	s->failed = true;
	if (s->reporter.report == NULL)
		return;
	if (s->aclfile != NULL)
		len = snprintf(text, sizeof(text), "%.100s:%u: ", s->aclfile, s->place.line);
	va_start(args, format);
	vsnprintf(text + len, sizeof(text) - (size_t)len, format, args);
	va_end(args);
	for (char *c = text; *c != '\0'; c++)
		if ((unsigned char)*c < ' ')
			*c = '?';
	s->reporter.report(s->reporter.owner,
			   s->aclfile != NULL ? (struct config_place){0, 0} : s->place, text);
}

struct acl_context
acl_context_of(const struct config *config, const struct acl_catalog *catalog,
	       struct allocator *allocator)
{
	ASSERT(catalog->count <= ACL_ROWS_MAX);
	return (struct acl_context){allocator, catalog,
				    config->acl_pubsub_default == PUBSUB_ALL_CHANNELS};
}

/* ---- users ---- */

/* Takes over user, which is NULL if there was no memory for it. */
static void
put_user(struct setup *s, struct acl_user *user)
{
	struct acl_user *unused = user;
	if (user == NULL || !acl_users_put(s->users, user, &unused)) {
		report(s, "%s", acl_error_text(ACL_NO_MEMORY));
		unused = user;
	}
	acl_user_free(s->context.allocator, unused);
}

static bool
is_password_sign(uint8_t c)
{
	return c == '>' || c == '<' || c == '#' || c == '!';
}

/* Returns the part of a user's name that cannot be a password rule which has lost its space. */
static struct span
name_to_show(struct span name)
{
	size_t len = 0;
	while (len < name.len && !is_password_sign(name.at[len]))
		len++;
	return (struct span){name.at, len};
}

/* Returns whether the rule is an unknown +name, -name or +@name, or a database's number. */
static bool
names_something(const struct acl_rules *rules)
{
	struct span rule = rules->rule;
	if (rules->error != ACL_UNKNOWN_NAME)
		return rules->error == ACL_DATABASE_RANGE;
	size_t signs = rule.len > 1 && rule.at[1] == '@' ? 2 : 1;
	return !password_may_be((struct span){rule.at + signs, rule.len - signs});
}

/* A rule that may be a password with a typing error is named by its position. So is one that
 * follows a password, since that may have a space in it. */
static void
report_rule(struct setup *s, const struct acl_rules *rules, unsigned position, struct span before)
{
	const char *why = acl_error_text(rules->error);
	struct span name = name_to_show(rules->user->name);
	if (names_something(rules) && !(before.len > 0 && is_password_sign(before.at[0])))
		report(s, "Error in user declaration '%.*s', rule '%.*s': %s", SHOWN(name),
		       SHOWN(rules->rule), why);
	else
		report(s, "Error in user declaration '%.*s', word %u after the name: %s",
		       SHOWN(name), position, why);
}

static void
report_duplicate(struct setup *s, struct span name)
{
	name = name_to_show(name);
	report(s, "Duplicate user '%.*s' found", SHOWN(name));
}

/* Defines a user from its rules, which next_word() takes from words. */
static void
define_user(struct setup *s, struct span name, struct span words,
	    struct span (*next_word)(struct span *rest))
{
	struct acl_rules rules;
	if (!acl_name_is_valid(name)) {
		report(s, "Usernames can't be empty or contain spaces or null characters");
		return;
	}
	struct acl_user *user = acl_new_user(&s->context, name);
	if (user != NULL) {
		acl_rules_begin(&rules, &s->context, user);
		unsigned position = 0;
		struct span word = SPAN(""), before = word;
		for (; words.len > 0 && rules.error == ACL_OK; position++) {
			before = word;
			word = next_word(&words);
			acl_rules_add(&rules, word);
		}
		if (acl_rules_end(&rules) != ACL_OK)
			report_rule(s, &rules, position, before);
		acl_rules_free(&rules);
	}
	put_user(s, user);
}

static void
read_aclfile_line(struct setup *s, struct span line)
{
	struct span keyword = acl_next_word(&line), name = acl_next_word(&line);
	if (keyword.len == 0 || keyword.at[0] == '#')
		return;
	if (!span_equal(keyword, SPAN("user")) || name.len == 0)
		report(s, "The line should start with user keyword followed by the username");
	else if (acl_users_find(s->users, name) != NULL)
		report_duplicate(s, name);
	else
		define_user(s, name, line, acl_next_word);
}

static void
read_aclfile(struct setup *s, const char *path, struct span text)
{
	const struct span mark = SPAN("\xef\xbb\xbf"); /* the byte-order mark of UTF-8 */
	if (span_begins(text, mark))
		text = (struct span){text.at + mark.len, text.len - mark.len};
	s->aclfile = path;
	for (s->place.line = 1; text.len > 0; s->place.line++) {
		const uint8_t *end = memchr(text.at, '\n', text.len);
		size_t len = end != NULL ? (size_t)(end - text.at) + 1 : text.len;
		read_aclfile_line(s, (struct span){text.at, len});
		text = (struct span){text.at + len, text.len - len};
	}
	s->aclfile = NULL;
	s->place.line = 0;
}

/* A line may replace one of another file, because CONFIG REWRITE repeats the users of included
 * files in the main file. */
static void
read_user_lines(struct setup *s, const struct config *config)
{
	struct config_index index;
	if (!config_index_create(&index, &config->user_lines)) {
		report(s, "%s", acl_error_text(ACL_NO_MEMORY));
		return;
	}
	for (struct config_line line = {0}; config_lines_next(&config->user_lines, &line);) {
		struct span rules = line.words, name = config_line_word(&rules);
		s->place = line.place;
		if (config->aclfile[0] != '\0')
			report(s, "user lines and aclfile exclude each other: move this line to "
				  "the ACL file");
		else if (acl_users_find(s->users, name) != NULL &&
			 config_index_has_earlier(&index, &line))
			report_duplicate(s, name);
		else
			define_user(s, name, rules, config_line_word);
	}
	config_index_free(&index);
}

/* Returns the default user of a configuration that has no line for it, or NULL without memory. */
static struct acl_user *
implicit_default_user(struct allocator *a)
{
	struct acl_user *user = acl_user_create(a, ACL_DEFAULT_USER);
	if (user == NULL)
		return NULL;
	user->enabled = user->nopass = true;
	user->root.all_keys = user->root.all_channels = user->root.from_all_commands = true;
	memset(user->root.commands, 0xff, sizeof(user->root.commands));
	return user;
}

/* Redis ignores requirepass beside an aclfile or a line for the default user, and may then need no
 * password at all. We ignore it only if that user has other passwords, or can never log in. */
static void
apply_requirepass(struct setup *s, struct span password)
{
	struct allocator *a = s->context.allocator;
	const struct acl_user *defined = acl_users_find(s->users, ACL_DEFAULT_USER);
	if (defined != NULL && !defined->nopass)
		return;
	struct acl_user *user =
		defined != NULL ? acl_user_copy(a, defined) : implicit_default_user(a);
	if (user != NULL && !acl_user_require(a, user, password)) {
		acl_user_free(a, user);
		user = NULL;
	}
	put_user(s, user);
}

bool
acl_setup_users(struct acl_users *users, const struct config *config,
		const struct acl_catalog *catalog, struct acl_reporter reporter)
{
	struct setup s = {.context = acl_context_of(config, catalog, users->allocator),
			  .users = users,
			  .reporter = reporter};
	if (config->aclfile[0] != '\0')
		read_aclfile(&s, config->aclfile, config_secret_bytes(&config->users_text));
	read_user_lines(&s, config);
	apply_requirepass(&s, config_secret_bytes(&config->requirepass));
	if (s.failed)
		acl_users_free(users);
	return !s.failed;
}

static bool
has_user_line(const struct config *config, struct span name)
{
	for (struct config_line line = {0}; config_lines_next(&config->user_lines, &line);)
		if (span_equal(config_line_word(&line.words), name))
			return true;
	return false;
}

static bool
is_implicit(const struct acl_user *user, const struct config *config)
{
	struct span password = config_secret_bytes(&config->requirepass);
	if (!span_equal(user->name, ACL_DEFAULT_USER) || config->aclfile[0] != '\0' ||
	    has_user_line(config, user->name))
		return false;
	return acl_user_is_unrestricted(user) && user->root.next == NULL &&
	       acl_user_accepts(user, password) && user->nopass == (password.len == 0) &&
	       (user->nopass || user->passwords->next == NULL);
}

bool
acl_store_users(const struct acl_users *users, struct config *config, struct allocator *scratch)
{
	struct acl_text text = {.allocator = scratch};
	for (size_t i = 0; i < users->count; i++) {
		if (is_implicit(users->all[i], config))
			continue;
		acl_describe_user(users->all[i], &text);
		acl_text_add(&text, SPAN("\n"));
	}
	bool stored = !text.failed && config_secret_set(&config->users_text, acl_text_bytes(&text));
	acl_text_free(&text);
	return stored;
}

/* ---- rename-command ---- */

static unsigned
find_name(const char *const *names, const struct acl_catalog *catalog, struct span name)
{
	for (unsigned row = 0; row < catalog->count && name.len > 0; row++)
		if (strchr(catalog->command(row).name, '|') == NULL &&
		    acl_equal_nocase(span_of(names[row]), name))
			return row;
	return ACL_NO_ROW;
}

bool
acl_setup_names(const char *names[ACL_ROWS_MAX], const struct config *config,
		const struct acl_catalog *catalog, struct acl_reporter reporter)
{
	struct setup s = {.reporter = reporter};
	struct config_line line = {0};
	ASSERT(catalog->count <= ACL_ROWS_MAX);
	for (unsigned row = 0; row < catalog->count; row++)
		names[row] = catalog->command(row).name;
	while (config_lines_next(&config->renames, &line)) {
		struct span from = config_line_word(&line.words),
			    to = config_line_word(&line.words);
		unsigned row = find_name(names, catalog, from),
			 taken = find_name(names, catalog, to);
		s.place = line.place;
		if (row == ACL_NO_ROW && !acl_is_foreign(from))
			report(&s, "No such command in rename-command: '%.*s'", SHOWN(from));
		else if (taken != ACL_NO_ROW && taken != row)
			report(&s, "rename-command %.*s: Target command name already exists",
			       SHOWN(from));
		else if (row != ACL_NO_ROW)
			names[row] = (const char *)to.at;
	}
	return !s.failed;
}
