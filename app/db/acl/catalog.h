/* app/db/acl/catalog.h - the commands and categories that rules can name.
 *
 * Commands and subcommands are numbered together, and that number is called their row. Rules always
 * use a command's original name, whatever rename-command says.
 */
#pragma once
#include "proto/base/span.h"

#define ACL_ROWS_MAX       640 /* a multiple of 64 */
#define ACL_NO_ROW         ACL_ROWS_MAX
#define ACL_CATEGORY_COUNT 21

struct acl_command {
	const char *name;       /* "get", "config|get" */
	const char *categories; /* "@read @string @fast" */
	bool has_subcommands;
};

struct acl_catalog {
	unsigned count;
	struct acl_command (*command)(unsigned row);
};

/* The names have no "@", and are in the order of ACL CAT. */
extern const char *const acl_categories[ACL_CATEGORY_COUNT];

/* All of these ignore case. The first returns ACL_NO_ROW for an unknown name. */
unsigned acl_find_command(const struct acl_catalog *catalog, struct span name);
bool acl_is_category(struct span name);
bool acl_is_in_category(struct acl_command command, struct span category);
/* Returns whether name is that of the command, or has the form "command|something". */
bool acl_is_part_of(struct span name, struct span command);
/* Returns whether name is a command or "@category" that only other servers have. A rule may name it
 * without effect, so that their files load while a misspelt name is still an error. */
bool acl_is_foreign(struct span name);
