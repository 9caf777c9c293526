/* app/db/acl/rules.h - applies the rules of ACL SETUSER and of "user" lines to a user.
 *
 *     acl_rules_begin() --> acl_rules_add() for each word --> acl_rules_end()
 *
 * The language is that of Redis 7.0, with the database rules of Valkey 9.1. After an error the user
 * is half changed, and the caller discards it. Whatever is accepted can be written to a file and
 * read again (describe.h).
 */
#pragma once
#include "app/db/acl/user.h"

enum acl_error {
	ACL_OK,
	ACL_SYNTAX,
	ACL_UNKNOWN_NAME, /* of a command or category */
	ACL_ARGUMENT_OF_SUBCOMMAND,
	ACL_AFTER_ALL_KEYS,
	ACL_AFTER_ALL_CHANNELS,
	ACL_NO_SUCH_PASSWORD,
	ACL_BAD_HASH,
	ACL_OPEN_SELECTOR,
	ACL_DATABASE_RANGE,
	ACL_NO_MEMORY,
	ACL_ERROR_COUNT,
};

/* What rules need besides the user. */
struct acl_context {
	struct allocator *allocator;
	const struct acl_catalog *catalog;
	bool all_channels; /* acl-pubsub-default: new users and selectors get all channels */
};

struct acl_rules {
	const struct acl_context *context;
	struct acl_user *user;
	struct acl_text selector; /* the words so far of a selector that is not closed yet */
	enum acl_error error;     /* the first one */
	struct span rule;         /* the rule that caused it; valid until acl_rules_free() */
};

/* Returns a user as ACL SETUSER creates it before the first rule, or NULL without memory. */
[[nodiscard]] struct acl_user *acl_new_user(const struct acl_context *context, struct span name);

void acl_rules_begin(struct acl_rules *rules, const struct acl_context *context,
		     struct acl_user *user);
/* Applies a word, unless there has been an error. A selector may span several words. */
void acl_rules_add(struct acl_rules *rules, struct span word);
enum acl_error acl_rules_end(struct acl_rules *rules);
void acl_rules_free(struct acl_rules *rules);

/* Returns a static text, in the words of Redis where it has that error. */
const char *acl_error_text(enum acl_error error);
