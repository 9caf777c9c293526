/* app/db/acl/user.h - a user: passwords, and selectors that say what the user may do.
 *
 * A command is allowed if one selector allows the command together with all of its databases, keys
 * and channels (check.h). A user that is in use never changes: rules are applied to a copy
 * (rules.h), which then replaces it. All memory of a user comes from one allocator.
 */
#pragma once
#include <stdint.h>

#include "app/db/acl/catalog.h"
#include "app/db/acl/list.h"
#include "proto/base/span.h"

#define ACL_DEFAULT_USER SPAN("default")

enum acl_right { ACL_READ = 1, ACL_WRITE = 2, ACL_READ_WRITE = ACL_READ | ACL_WRITE };

struct acl_selector {
	struct acl_selector *next;
	bool all_keys, all_channels;
	bool from_all_commands; /* the command rules follow +@all, and not -@all */
	bool limits_databases;  /* only those of the list are allowed; otherwise all are */
	struct acl_item *keys;  /* glob patterns; the tag has bits of enum acl_right */
	struct acl_item *channels;
	struct acl_item *databases; /* decimal numbers, ascending; the tag is the number */
	/* The command rules that still matter, in lower case. The tag of a rule such as +select|0,
	 * which allows one first argument, is the command's row. Other tags are ACL_NO_ROW. */
	struct acl_item *rules;
	uint64_t commands[ACL_ROWS_MAX / 64]; /* the result of the rules: a bit for each row */
};

struct acl_user {
	struct span name;
	bool enabled;               /* it may authenticate */
	bool nopass;                /* any password is accepted */
	struct acl_item *passwords; /* SHA-256, in lower-case hexadecimal digits */
	struct acl_selector root;   /* the other selectors follow it */
};

#define ACL_HASH_LEN 64

/* This user may do nothing. It stands in for a user that has been deleted. */
extern const struct acl_user acl_nobody;

/* Returns whether a user may have this name. */
bool acl_name_is_valid(struct span name);
/* These return NULL without memory. A new user is disabled, and has no password and no rights. */
[[nodiscard]] struct acl_user *acl_user_create(struct allocator *a, struct span name);
[[nodiscard]] struct acl_user *acl_user_copy(struct allocator *a, const struct acl_user *user);
void acl_user_free(struct allocator *a, struct acl_user *user); /* user may be NULL */

/* Appends a selector without rights. Returns NULL without memory. */
struct acl_selector *acl_user_add_selector(struct allocator *a, struct acl_user *user);
/* Removes all selectors but the root. */
void acl_user_clear_selectors(struct allocator *a, struct acl_user *user);
/* Makes the user what acl_user_create() returns. */
void acl_user_reset(struct allocator *a, struct acl_user *user);

/* Writes the hash of a password to text, and returns it. */
struct span acl_hash(struct span password, uint8_t text[ACL_HASH_LEN]);
/* Makes this the only password, as requirepass does. An empty one means nopass. Returns false
 * without memory. */
bool acl_user_require(struct allocator *a, struct acl_user *user, struct span password);
/* These return whether one of the user's passwords has this hash, and whether the user may
 * authenticate with this password. Their time does not depend on how much of a hash matches. */
bool acl_user_has_hash(const struct acl_user *user, const uint8_t hash[ACL_HASH_LEN]);
bool acl_user_accepts(const struct acl_user *user, struct span password);

static inline bool
acl_selector_has_command(const struct acl_selector *selector, unsigned row)
{
	return (selector->commands[row / 64] >> row % 64 & 1) != 0;
}

static inline bool
acl_selector_has_all_commands(const struct acl_selector *selector)
{
	return selector->from_all_commands && selector->rules == NULL;
}

/* Returns whether no check of this user can fail. */
static inline bool
acl_user_is_unrestricted(const struct acl_user *user)
{
	return user->root.all_keys && user->root.all_channels && !user->root.limits_databases &&
	       acl_selector_has_all_commands(&user->root);
}
