/* app/db/acl/setup.h - turns a configuration into users and command names, and users back into
 * text.
 *
 *     requirepass, "user" lines, or the text of the aclfile  --acl_setup_users()--> users
 *     users --acl_store_users()--> config.users_text, for CONFIG REWRITE and ACL SAVE
 *     "rename-command" lines --acl_setup_names()--> the name by which clients call each command
 *
 * The same functions check a configuration before the node starts. The caller does the I/O.
 */
#pragma once
#include <stdint.h>

#include "app/db/acl/rules.h"
#include "app/db/acl/users.h"
#include "app/db/config/config.h"

#define ACL_PROBLEM_MAX 512

/* Gets each problem that is found. One in the aclfile has no place, but names its line itself. No
 * text contains a password. */
struct acl_reporter {
	void (*report)(void *owner, struct config_place place, const char *text); /* may be NULL */
	void *owner;
};

struct acl_context acl_context_of(const struct config *config, const struct acl_catalog *catalog,
				  struct allocator *allocator);

/* Fills an empty table. It always has the user "default" then, which needs a password if
 * requirepass is set. If there is any problem, it returns false and leaves the table empty. */
bool acl_setup_users(struct acl_users *users, const struct config *config,
		     const struct acl_catalog *catalog, struct acl_reporter reporter);
/* Sets config->users_text. Without an aclfile the default user is left out if it has no "user" line
 * and requirepass says all about it. Returns false without memory. */
bool acl_store_users(const struct acl_users *users, struct config *config,
		     struct allocator *scratch);

/* Sets names[row] for each row of the catalog. A name is empty if the command is disabled, and
 * points into config->renames if it is renamed. Returns false if there is any problem. */
bool acl_setup_names(const char *names[ACL_ROWS_MAX], const struct config *config,
		     const struct acl_catalog *catalog, struct acl_reporter reporter);
