/* app/db/acl/rules.c - one function for each kind of rule.
 *
 * A selector keeps its command rules twice: as a bit for each command, which checks read, and as
 * the list of rules, which ACL LIST shows. Redis 7.0 derives that list from the bits instead, but
 * then a saved file would not say what should apply to the commands of a later release.
 */
#include "app/db/acl/rules.h"

#include <string.h>

#include "proto/base/number.h"

static struct span
skip(struct span word, size_t count)
{
	return (struct span){word.at + count, word.len - count};
}

static bool
is(struct span word, const char *keyword)
{
	return acl_equal_nocase(word, span_of(keyword));
}

/* ---- keys and channels ---- */

/* Parses "~pattern" or "%RW~pattern". Returns the rights, or 0 if the rule is malformed. */
static unsigned
parse_key_rule(struct span rule, struct span *pattern)
{
	unsigned rights = rule.at[0] == '~' ? ACL_READ_WRITE : 0;
	size_t i = rule.at[0] == '%';
	for (; i < rule.len && rule.at[i] != '~'; i++) {
		int letter = rule.at[i] | 0x20;
		unsigned right = letter == 'r' ? ACL_READ : letter == 'w' ? ACL_WRITE : 0;
		if (right == 0 || (rights & right) != 0)
			return 0;
		rights |= right;
	}
	*pattern = skip(rule, i < rule.len ? i + 1 : i); /* "%R" is read as "%R~", as in Redis */
	return rights;
}

static enum acl_error
add_key_pattern(struct allocator *a, struct acl_selector *s, struct span rule)
{
	struct span pattern;
	if (s->all_keys)
		return ACL_AFTER_ALL_KEYS;
	unsigned rights = parse_key_rule(rule, &pattern);
	if (rights == 0)
		return ACL_SYNTAX;
	struct acl_item *item = acl_list_add(a, &s->keys, pattern);
	if (item == NULL)
		return ACL_NO_MEMORY;
	item->tag |= rights;
	return ACL_OK;
}

static enum acl_error
add_channel_pattern(struct allocator *a, struct acl_selector *s, struct span pattern)
{
	if (s->all_channels)
		return ACL_AFTER_ALL_CHANNELS;
	return acl_list_add(a, &s->channels, pattern) != NULL ? ACL_OK : ACL_NO_MEMORY;
}

/* ---- databases ---- */

/* As in Valkey, the number may have a sign and leading zeros, and the database need not exist. */
static enum acl_error
parse_database(struct span word, unsigned *db)
{
	bool negative = span_begins(word, SPAN("-"));
	struct span digits = skip(word, negative || span_begins(word, SPAN("+")));
	uint64_t number = 0;
	if (digits.len == 0)
		return ACL_SYNTAX;
	for (size_t i = 0; i < digits.len; i++) {
		if (digits.at[i] < '0' || digits.at[i] > '9')
			return ACL_SYNTAX;
		if (number <= INT32_MAX)
			number = 10 * number + (digits.at[i] - '0');
	}
	*db = (unsigned)number;
	return number > INT32_MAX || (negative && number > 0) ? ACL_DATABASE_RANGE : ACL_OK;
}

static enum acl_error
add_database(struct allocator *a, struct acl_selector *s, struct span word)
{
	char digits[NUMBER_SIZE_MAX];
	struct acl_item **link = &s->databases, *item = NULL;
	unsigned db;
	enum acl_error error = parse_database(word, &db);
	if (error != ACL_OK)
		return error;
	while (*link != NULL && (*link)->tag < db)
		link = &(*link)->next;
	if (*link != NULL && (*link)->tag == db)
		return ACL_OK;
	struct span text = {(const uint8_t *)digits, number_format_unsigned(db, digits)};
	if (acl_list_add(a, &item, text) == NULL)
		return ACL_NO_MEMORY;
	item->tag = db;
	item->next = *link;
	*link = item;
	return ACL_OK;
}

static void
reset_databases(struct allocator *a, struct acl_selector *s, bool allowed)
{
	s->limits_databases = !allowed;
	acl_list_clear(a, &s->databases);
}

/* Applies the "1,2" of db=1,2. It replaces the earlier databases. */
static enum acl_error
set_databases(struct allocator *a, struct acl_selector *s, struct span list)
{
	reset_databases(a, s, false);
	for (;;) {
		const uint8_t *comma = memchr(list.at, ',', list.len);
		size_t len = comma != NULL ? (size_t)(comma - list.at) : list.len;
		enum acl_error error = add_database(a, s, (struct span){list.at, len});
		if (error != ACL_OK || comma == NULL)
			return error;
		list = skip(list, len + 1);
	}
}

/* ---- commands ---- */

static void
reset_commands(struct allocator *a, struct acl_selector *s, bool allowed)
{
	memset(s->commands, allowed ? 0xff : 0, sizeof(s->commands));
	s->from_all_commands = allowed;
	acl_list_clear(a, &s->rules);
}

/* Allows or forbids a command as a whole, which overrides the rules about its first argument. */
static void
set_command(struct allocator *a, struct acl_selector *s, unsigned row, bool allowed)
{
	uint64_t bit = UINT64_C(1) << row % 64;
	s->commands[row / 64] = (s->commands[row / 64] & ~bit) | (allowed ? bit : 0);
	for (struct acl_item **link = &s->rules; *link != NULL;)
		if ((*link)->tag == row)
			acl_list_remove(a, link);
		else
			link = &(*link)->next;
}

/* Appends a rule to the list, and removes the earlier rules that it overrides. */
static enum acl_error
record_rule(struct allocator *a, struct acl_selector *s, struct span rule, unsigned tag)
{
	for (struct acl_item **link = &s->rules; *link != NULL;)
		if (acl_is_part_of(skip(acl_item_bytes(*link), 1), skip(rule, 1)))
			acl_list_remove(a, link);
		else
			link = &(*link)->next;
	if (rule.at[0] == '+' && acl_selector_has_all_commands(s))
		return ACL_OK;
	struct acl_item *item = acl_list_add(a, &s->rules, rule);
	if (item == NULL)
		return ACL_NO_MEMORY;
	item->tag = tag;
	for (size_t i = 0; i < item->len; i++)
		if (item->bytes[i] >= 'A' && item->bytes[i] <= 'Z')
			item->bytes[i] |= 0x20;
	return ACL_OK;
}

/* Applies +command|argument, for a command without subcommands. */
static enum acl_error
allow_first_argument(const struct acl_context *c, struct acl_selector *s, struct span rule)
{
	const uint8_t *bar = memrchr(rule.at, '|', rule.len);
	if (rule.at[0] != '+' || bar == NULL)
		return ACL_UNKNOWN_NAME;
	struct span name = {rule.at + 1, (size_t)(bar - rule.at) - 1};
	unsigned row = acl_find_command(c->catalog, name);
	if (row == ACL_NO_ROW)
		return ACL_UNKNOWN_NAME;
	if (memchr(name.at, '|', name.len) != NULL)
		return ACL_ARGUMENT_OF_SUBCOMMAND;
	if (bar == rule.at + rule.len - 1)
		return ACL_SYNTAX;
	if (c->catalog->command(row).has_subcommands)
		return ACL_UNKNOWN_NAME;
	return record_rule(c->allocator, s, rule, row);
}

/* Applies a rule that begins with + or -. */
static enum acl_error
change_commands(const struct acl_context *c, struct acl_selector *s, struct span rule)
{
	struct span name = skip(rule, 1);
	bool category = span_begins(name, SPAN("@"));
	bool known = category ? acl_is_category(skip(name, 1))
			      : acl_find_command(c->catalog, name) != ACL_NO_ROW;
	if (!known && !acl_is_foreign(name))
		return allow_first_argument(c, s, rule);
	for (unsigned row = 0; row < c->catalog->count; row++) {
		struct acl_command command = c->catalog->command(row);
		if (category ? acl_is_in_category(command, skip(name, 1))
			     : acl_is_part_of(span_of(command.name), name))
			set_command(c->allocator, s, row, rule.at[0] == '+');
	}
	return record_rule(c->allocator, s, rule, ACL_NO_ROW);
}

/* ---- selectors ---- */

static enum acl_error
apply_to_selector(const struct acl_context *c, struct acl_selector *s, struct span rule)
{
	struct allocator *a = c->allocator;
	if (acl_has_space(rule))
		return ACL_SYNTAX;
	if (is(rule, "allkeys") || is(rule, "~*") || is(rule, "resetkeys")) {
		s->all_keys = !is(rule, "resetkeys");
		acl_list_clear(a, &s->keys);
	} else if (is(rule, "allchannels") || is(rule, "&*") || is(rule, "resetchannels")) {
		s->all_channels = !is(rule, "resetchannels");
		acl_list_clear(a, &s->channels);
	} else if (is(rule, "allcommands") || is(rule, "+@all")) {
		reset_commands(a, s, true);
	} else if (is(rule, "nocommands") || is(rule, "-@all")) {
		reset_commands(a, s, false);
	} else if (rule.at[0] == '~' || rule.at[0] == '%') {
		return add_key_pattern(a, s, rule);
	} else if (rule.at[0] == '&') {
		return add_channel_pattern(a, s, skip(rule, 1));
	} else if (rule.at[0] == '+' || rule.at[0] == '-') {
		return change_commands(c, s, rule);
	} else if (is(rule, "alldbs") || is(rule, "resetdbs")) {
		reset_databases(a, s, is(rule, "alldbs"));
	} else if (rule.len >= 3 && is((struct span){rule.at, 3}, "db=")) {
		return set_databases(a, s, skip(rule, 3));
	} else {
		return ACL_SYNTAX;
	}
	return ACL_OK;
}

static bool
closes_selector(struct span word)
{
	return word.len > 0 && word.at[word.len - 1] == ')';
}

/* In a file, a rule that ends with ")" would close its selector, and Redis would remove quotes. */
static bool
fits_in_selector(struct span rule)
{
	return !closes_selector(rule) && memchr(rule.at, '"', rule.len) == NULL &&
	       memchr(rule.at, '\'', rule.len) == NULL;
}

/* Applies "(rule ...)". */
static enum acl_error
add_selector(const struct acl_context *c, struct acl_user *user, struct span text)
{
	struct span rest = {text.at + 1, text.len - 2}, rule;
	struct acl_selector *s = acl_user_add_selector(c->allocator, user);
	enum acl_error error = ACL_OK;
	if (s == NULL)
		return ACL_NO_MEMORY;
	s->all_channels = c->all_channels;
	while (error == ACL_OK && (rule = acl_next_word(&rest)).len > 0)
		error = fits_in_selector(rule) ? apply_to_selector(c, s, rule) : ACL_SYNTAX;
	return error;
}

/* ---- users ---- */

static bool
is_hash(struct span text)
{
	for (size_t i = 0; i < text.len; i++)
		if ((text.at[i] < '0' || text.at[i] > '9') &&
		    (text.at[i] < 'a' || text.at[i] > 'f'))
			return false;
	return text.len == ACL_HASH_LEN;
}

/* Applies >password, <password, #hash or !hash. */
static enum acl_error
change_passwords(struct allocator *a, struct acl_user *user, struct span rule)
{
	uint8_t digits[ACL_HASH_LEN];
	bool hashed = rule.at[0] == '#' || rule.at[0] == '!';
	struct span hash = hashed ? skip(rule, 1) : acl_hash(skip(rule, 1), digits);
	if (!is_hash(hash))
		return ACL_BAD_HASH;
	if (rule.at[0] == '>' || rule.at[0] == '#') {
		user->nopass = false;
		return acl_list_add(a, &user->passwords, hash) != NULL ? ACL_OK : ACL_NO_MEMORY;
	}
	struct acl_item **link = acl_list_find(&user->passwords, hash);
	if (*link == NULL)
		return ACL_NO_SUCH_PASSWORD;
	acl_list_remove(a, link);
	return ACL_OK;
}

static enum acl_error
apply_to_user(const struct acl_context *c, struct acl_user *user, struct span rule)
{
	/* RESTORE always verifies its payload, so these two change nothing. */
	if (rule.len == 0 || is(rule, "sanitize-payload") || is(rule, "skip-sanitize-payload"))
		return ACL_OK;
	if (is(rule, "on") || is(rule, "off")) {
		user->enabled = is(rule, "on");
	} else if (is(rule, "nopass") || is(rule, "resetpass")) {
		user->nopass = is(rule, "nopass");
		acl_list_clear(c->allocator, &user->passwords);
	} else if (is(rule, "clearselectors")) {
		acl_user_clear_selectors(c->allocator, user);
	} else if (is(rule, "reset")) {
		acl_user_reset(c->allocator, user);
		user->root.all_channels = c->all_channels;
	} else if (rule.at[0] != '\0' && strchr("><#!", rule.at[0]) != NULL) {
		return change_passwords(c->allocator, user, rule);
	} else if (rule.at[0] == '(') {
		return add_selector(c, user, rule);
	} else {
		return apply_to_selector(c, &user->root, rule);
	}
	return ACL_OK;
}

struct acl_user *
acl_new_user(const struct acl_context *context, struct span name)
{
	struct acl_user *user = acl_user_create(context->allocator, name);
	if (user != NULL)
		user->root.all_channels = context->all_channels;
	return user;
}

void
acl_rules_begin(struct acl_rules *rules, const struct acl_context *context, struct acl_user *user)
{
	*rules = (struct acl_rules){
		.context = context, .user = user, .selector.allocator = context->allocator};
}

void
acl_rules_add(struct acl_rules *rules, struct span word)
{
	struct acl_text *selector = &rules->selector;
	if (rules->error != ACL_OK)
		return;
	rules->rule = word;
	if (selector->bytes.len > 0 || span_begins(word, SPAN("("))) {
		acl_text_add(selector, selector->bytes.len > 0 ? SPAN(" ") : SPAN(""));
		acl_text_add(selector, word);
		rules->rule = acl_text_bytes(selector);
		if (selector->failed)
			rules->error = ACL_NO_MEMORY;
		if (selector->failed || !closes_selector(word))
			return;
		selector->bytes.len = 0;
	}
	rules->error = apply_to_user(rules->context, rules->user, rules->rule);
}

enum acl_error
acl_rules_end(struct acl_rules *rules)
{
	if (rules->error == ACL_OK && rules->selector.bytes.len > 0) {
		struct span words = acl_text_bytes(&rules->selector);
		rules->rule = acl_next_word(&words);
		rules->error = ACL_OPEN_SELECTOR;
	}
	return rules->error;
}

void
acl_rules_free(struct acl_rules *rules)
{
	acl_text_free(&rules->selector);
}

const char *
acl_error_text(enum acl_error error)
{
	static const char *const texts[ACL_ERROR_COUNT] = {
		[ACL_OK] = "OK",
		[ACL_SYNTAX] = "Syntax error",
		[ACL_UNKNOWN_NAME] = "Unknown command or category name in ACL",
		[ACL_ARGUMENT_OF_SUBCOMMAND] =
			"Allowing first-arg of a subcommand is not supported",
		[ACL_AFTER_ALL_KEYS] = ("Adding a pattern after the * pattern (or the 'allkeys' "
					"flag) is not valid "
					"and does not have any effect. Try 'resetkeys' to start "
					"with an empty list "
					"of patterns"),
		[ACL_AFTER_ALL_CHANNELS] =
			("Adding a pattern after the * pattern (or the 'allchannels' flag) is not "
			 "valid and does not have any effect. Try 'resetchannels' to start with an "
			 "empty list of channels"),
		[ACL_NO_SUCH_PASSWORD] =
			"The password you are trying to remove from the user does not exist",
		[ACL_BAD_HASH] =
			("The password hash must be exactly 64 characters and contain only "
			 "lowercase hexadecimal characters"),
		[ACL_OPEN_SELECTOR] = "Unmatched parenthesis in selector definition",
		[ACL_DATABASE_RANGE] = "The provided database ID is out of range",
		[ACL_NO_MEMORY] = "Out of memory",
	};
	return texts[error];
}
