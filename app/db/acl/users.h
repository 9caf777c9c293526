/* app/db/acl/users.h - the users of a node, sorted by name. */
#pragma once
#include <stddef.h>

#include "app/db/acl/user.h"

/* Begin with only the allocator set. The table owns its users, which come from that allocator. */
struct acl_users {
	struct allocator *allocator;
	struct acl_user **all;
	size_t count, capacity;
};

/* Returns NULL if there is no such user. Names are case-sensitive. */
const struct acl_user *acl_users_find(const struct acl_users *users, struct span name);
/* Adds a user, and passes the one that had its name, or NULL, to the caller in *replaced. Without
 * memory it returns false and changes nothing. */
bool acl_users_put(struct acl_users *users, struct acl_user *user, struct acl_user **replaced);
/* Removes a user and passes it to the caller. Returns NULL if there is none. */
struct acl_user *acl_users_take(struct acl_users *users, struct span name);
void acl_users_free(struct acl_users *users);
