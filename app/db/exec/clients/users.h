/* app/db/exec/clients/users.h - the users of a node, and the sessions that are authenticated as
 * them.
 *
 * - The servers of a group share one table of users, in the first server's memory. It changes
 *   only inside a barrier, so any server may read it without a lock.
 * - Rule "Users are replaced". A change replaces a user, and updates every session before the old
 *   user is freed. Nothing else may keep a pointer to a user: a copy of a session asks its origin.
 * - A change applies to a session's next command. The session is closed if its user was deleted,
 *   or if it has a subscription that is no longer allowed.
 */
#pragma once
#include "app/db/acl/setup.h"
#include "app/db/exec/server.h"

#define USER_INTERNAL "internal connection" /* its password is the secret of Redis 8 */
#define USER_PROBE    "pollis-probe"        /* its password is probe-password */

#define ERROR_ACL_SAVE                                                                             \
	"ERR There was an error trying to save the ACLs. Please check the server logs for more "   \
	"information"

/* Creates the group's users from the configuration if this is the first server. Returns false
 * without memory, or if the configuration is one that config_load() refuses. */
bool users_open(struct server *server);
/* Frees the users. Call it for the first server. */
void users_close(struct server *server);

const struct acl_user *users_find(const struct server *server, struct span name);
/* Returns whether the session's user may SET any key of any database. */
bool users_may_write_all(const struct server *server, const struct session *session);
/* Returns the context in which to create users for users_put(). */
struct acl_context users_context(const struct server *server);
/* Returns a copy of the default user with this value of requirepass; NULL without memory. */
struct acl_user *users_default_with(const struct server *server, struct span password);

/* In the next five, server is the one that has opened the session. */

/* Makes the default user that of a new or reset session, and authenticates the session if that user
 * needs no password. */
void users_begin_session(struct server *server, struct session *session);
void users_end_session(struct server *server, struct session *session);
/* Authenticates a session as a user of the table. */
void users_authenticate(struct server *server, struct session *session,
			const struct acl_user *user);
/* Authenticates a session by the secret that Redis 8 nodes gossip, with the rights that
 * cluster-secret-rights names. Returns false if it names none, or if the secret is another. */
bool users_authenticate_node(struct server *server, struct session *session, struct span secret);
/* Authenticates a session of the Unix socket for PING and INFO, if it gives probe-password. */
bool users_authenticate_probe(struct server *server, struct session *session, struct span password);
/* Returns whether the session has given Redis 8's secret, and may only take our slots. */
bool users_is_importing_node(const struct server *server, const struct session *session);

/*
 * The remaining functions change users, so call them inside a barrier. caller is the session that
 * asks for it, which still gets its reply if it has to be closed.
 */

/* Adds or replaces a user, and takes it over in either case. Returns false without memory. */
bool users_put(struct server *server, struct acl_user *user, const struct session *caller);
/* Returns false if there is no such user. The default user must not be deleted. */
bool users_delete(struct server *server, struct span name, const struct session *caller);
/* Replaces all users by those that config defines. If it has a problem, nothing changes. */
bool users_load(struct server *server, const struct config *config, struct acl_reporter reporter,
		const struct session *caller);

/* Copies the configuration, with the current users in users_text, for CONFIG REWRITE and ACL SAVE.
 * It needs no barrier. Returns false without memory. */
bool users_copy_config(struct server *server, struct config *copy);
