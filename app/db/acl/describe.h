/* app/db/acl/describe.h - writes a user as rules, for ACL LIST, ACL GETUSER and files.
 *
 * Applied to a new user, the rules give an equal user, in Pollis, Redis 7 and Valkey, and whatever
 * acl-pubsub-default is. Only Valkey 9.1 knows rules for databases, so they are written only for a
 * selector that limits its databases. Each function appends to the text.
 */
#pragma once

#include "app/db/acl/user.h"

/* These write one field of ACL GETUSER. */
void acl_describe_commands(const struct acl_selector *selector, struct acl_text *text);
void acl_describe_keys(const struct acl_selector *selector, struct acl_text *text);
void acl_describe_channels(const struct acl_selector *selector, struct acl_text *text);
void acl_describe_databases(const struct acl_selector *selector, struct acl_text *text);
/* Writes "user NAME RULE ...", without a line end. */
void acl_describe_user(const struct acl_user *user, struct acl_text *text);
