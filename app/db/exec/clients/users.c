/* app/db/exec/clients/users.c - when a user is replaced, its sessions get the new one. That saves
 * reference counts on the path of every command.
 *
 * Each server links its sessions of one user in a ring, and has one of them in a table. Rejected: a
 * list in the user, which would need a lock or a head for every server. */
#include "app/db/exec/clients/users.h"

#include "app/db/acl/check.h"
#include "app/db/exec/clients/blocked_client.h"
#include "app/db/exec/server_internal.h"
#include "proto/base/assert.h"

const struct acl_user *
users_find(const struct server *server, struct span name)
{
	return acl_users_find(&server->group->users, name);
}

struct acl_context
users_context(const struct server *server)
{
	return acl_context_of(&server->config, &server->commands.catalog,
			      server->group->users.allocator);
}

static bool
needs_no_password(const struct acl_user *user)
{
	return user->enabled && user->nopass;
}

/* Tells config_has_password() whether the default user has a password. */
static void
note_default_user(struct server *server)
{
	const struct acl_user *user = users_find(server, ACL_DEFAULT_USER);
	server->config.default_user = needs_no_password(user) ? DEFAULT_NOPASS : DEFAULT_PASSWORD;
	/* ACL LOAD or a rewritten file must not undo a deliberate nopass. */
	if (user->nopass)
		config_secret_set(&server->config.requirepass, SPAN(""));
}

/* Creates a user outside the table, which no command can change. Even if that fails, the caller
 * frees *user. */
static bool
create_built_in(struct server *server, const char *name, const char *const *words,
		struct acl_user **user)
{
	const struct acl_context context = users_context(server);
	struct acl_rules rules;
	*user = acl_user_create(context.allocator, span_of(name));
	if (*user == NULL)
		return false;
	acl_rules_begin(&rules, &context, *user);
	for (; *words != NULL; words++)
		acl_rules_add(&rules, span_of(*words));
	bool created = acl_rules_end(&rules) != ACL_NO_MEMORY;
	acl_rules_free(&rules);
	return created;
}

static bool
create_built_ins(struct server *server)
{
	static const char *const imports[] = {"+cluster|syncslots", NULL};
	static const char *const probes[] = {"on", "+ping", "+info", NULL};
	struct server_group *group = server->group;
	struct span password = span_of(server->config.probe_password);
	if (!create_built_in(server, USER_INTERNAL, imports, &group->importing_node))
		return false;
	return password.len == 0 ||
	       (create_built_in(server, USER_PROBE, probes, &group->probe) &&
		acl_user_require(group->users.allocator, group->probe, password));
}

bool
users_open(struct server *server)
{
	struct acl_users *users = &server->group->users;
	if (server->number == 0) {
		*users = (struct acl_users){.allocator = server->allocator};
		node_logins_init(&server->group->logins, users, &server->commands.catalog);
		if (!acl_setup_users(users, &server->config, &server->commands.catalog,
				     (struct acl_reporter){0}) ||
		    !create_built_ins(server))
			return false;
	}
	config_secret_set(&server->config.users_text, SPAN(""));
	note_default_user(server);
	return true;
}

void
users_close(struct server *server)
{
	acl_user_free(server->group->users.allocator, server->group->importing_node);
	acl_user_free(server->group->users.allocator, server->group->probe);
	server->group->importing_node = server->group->probe = NULL;
	acl_users_free(&server->group->users);
}

/* ---- sessions ---- */

/* Returns one of the server's sessions of that user, or NULL. */
static struct session *
any_session_of(const struct server *server, const struct acl_user *user)
{
	struct chain_node *n = chain_table_find_number(&server->sessions.by_user, (uintptr_t)user);
	return n != NULL ? (void *)((char *)n - offsetof(struct session, by_user)) : NULL;
}

static void
join_ring(struct server *server, struct session *session)
{
	struct session *first = any_session_of(server, session->user);
	session->by_user.hash = chain_hash_number((uintptr_t)session->user);
	if (first == NULL)
		chain_table_add(&server->sessions.by_user, server->allocator, &session->by_user);
	session->next_of_user = first != NULL ? first : session;
	session->prev_of_user = first != NULL ? first->prev_of_user : session;
	session->next_of_user->prev_of_user = session->prev_of_user->next_of_user = session;
}

static void
leave_ring(struct server *server, struct session *session)
{
	struct session *next = session->next_of_user;
	if (any_session_of(server, session->user) == session) {
		if (next != session)
			chain_table_add(&server->sessions.by_user, server->allocator,
					&next->by_user);
		chain_table_remove(&server->sessions.by_user, server->allocator, &session->by_user);
	}
	next->prev_of_user = session->prev_of_user;
	session->prev_of_user->next_of_user = next;
	session->next_of_user = session->prev_of_user = NULL;
}

/* user is NULL if no rule applies. Only a client is in a ring, and not our primary or a script. */
static void
set_user(struct server *server, struct session *session, const struct acl_user *user)
{
	bool is_client = session->link.tqe_prev != NULL && session->origin == NULL;
	if (is_client && session->next_of_user != NULL)
		leave_ring(server, session);
	session->user = user;
	if (is_client && user != NULL && user != &acl_nobody)
		join_ring(server, session);
	session->flags &= ~(uint32_t)SESSION_RESTRICTED;
	if (user != NULL && !acl_user_is_unrestricted(user))
		session->flags |= SESSION_RESTRICTED;
}

void
users_end_session(struct server *server, struct session *session)
{
	set_user(server, session, &acl_nobody);
}

void
users_begin_session(struct server *server, struct session *session)
{
	set_user(server, session, users_find(server, ACL_DEFAULT_USER));
	session->flags &= ~(uint32_t)(SESSION_AUTHENTICATED | SESSION_NO_PASSWORD);
	if (needs_no_password(session->user))
		session->flags |= SESSION_AUTHENTICATED;
}

void
users_authenticate(struct server *server, struct session *session, const struct acl_user *user)
{
	ASSERT(user != &acl_nobody);
	set_user(server, session, user);
	session->flags |= SESSION_AUTHENTICATED;
	session->flags &= ~(uint32_t)(SESSION_NO_PASSWORD | SESSION_NO_LOGIN);
}

bool
users_authenticate_node(struct server *server, struct session *session, struct span secret)
{
	enum secret_rights rights = server->config.cluster_secret_rights;
	if (rights == SECRET_RIGHTS_NONE || server->hooks.migration.knows_secret == NULL ||
	    !server->hooks.migration.knows_secret(server->hooks.migration.owner, secret))
		return false;
	users_authenticate(server, session, server->group->importing_node);
	ASSERT(session->flags & SESSION_RESTRICTED);
	if (rights == SECRET_RIGHTS_ALL)
		set_user(server, session, NULL);
	return true;
}

bool
users_authenticate_probe(struct server *server, struct session *session, struct span password)
{
	const struct acl_user *probe = server->group->probe;
	if (probe == NULL || !session_is_local(session) || !acl_user_accepts(probe, password))
		return false;
	users_authenticate(server, session, probe);
	return true;
}

bool
users_may_write_all(const struct server *server, const struct session *session)
{
	const struct acl_user *user = session_user(session);
	unsigned row = acl_find_command(&server->commands.catalog, SPAN("set"));
	return user == NULL || acl_allows_writing_all(user, row);
}

bool
users_is_importing_node(const struct server *server, const struct session *session)
{
	return session_user(session) == server->group->importing_node;
}

/* As in Redis, removing the default user's password admits clients that are already connected, and
 * a new password applies to those again. */
static void
follow_password(struct session *session)
{
	const uint32_t let_in = SESSION_AUTHENTICATED | SESSION_NO_PASSWORD;
	bool open = needs_no_password(session->user);
	ASSERT((session->flags & let_in) != SESSION_NO_PASSWORD);
	if (open && (session->flags & SESSION_AUTHENTICATED) == 0)
		session->flags |= let_in;
	else if (!open && (session->flags & SESSION_NO_PASSWORD) != 0)
		session->flags &= ~let_in;
}

static bool
may_listen(const void *user, enum channel_kind kind, struct span name)
{
	return kind == CHANNEL_MONITOR || acl_allows_channel(user, name, kind == CHANNEL_PATTERN);
}

static void
disconnect(struct server *server, struct session *session, const struct session *caller)
{
	if (session->flags & SESSION_CLOSE_NOW)
		return;
	session->flags |= session == caller ? SESSION_CLOSE_AFTER_REPLY : SESSION_CLOSE_NOW;
	pubsub_leave(server, session);
	if (session->flags & SESSION_REPLICA)
		server->hooks.repl.replica_killed(server->hooks.repl.owner, session);
	server->wants |= SERVER_WANT_SWEEP;
}

/* Passes the sessions of a user that has left the table to its successor, or closes them. Call it
 * before that user is freed (rule "Users are replaced"). */
static void
update_sessions(struct server *server, const struct acl_user *old, const struct session *caller)
{
	const struct acl_user *user = users_find(server, old->name);
	struct session *session;
	for (unsigned i = 0; i < server->group->count; i++) {
		struct server *other = server->group->servers[i];
		if (span_equal(old->name, ACL_DEFAULT_USER))
			note_default_user(other);
		while ((session = any_session_of(other, old)) != NULL) {
			set_user(other, session, user != NULL ? user : &acl_nobody);
			follow_password(session);
			if (user == NULL || !pubsub_all(session, may_listen, user))
				disconnect(other, session, caller);
			blocked_client_drop(server, session);
		}
	}
}

/* ---- changes ---- */

bool
users_put(struct server *server, struct acl_user *user, const struct session *caller)
{
	struct acl_users *users = &server->group->users;
	struct acl_user *replaced;
	node_logins_lock(&server->group->logins);
	bool is_put = acl_users_put(users, user, &replaced);
	node_logins_unlock(&server->group->logins);
	if (!is_put) {
		acl_user_free(users->allocator, user);
		return false;
	}
	ASSERT(replaced != user); /* a user is replaced, never changed in place */
	if (replaced != NULL)
		update_sessions(server, replaced, caller);
	acl_user_free(users->allocator, replaced);
	return true;
}

bool
users_delete(struct server *server, struct span name, const struct session *caller)
{
	struct acl_users *users = &server->group->users;
	ASSERT(!span_equal(name, ACL_DEFAULT_USER));
	node_logins_lock(&server->group->logins);
	struct acl_user *user = acl_users_take(users, name);
	node_logins_unlock(&server->group->logins);
	if (user == NULL)
		return false;
	update_sessions(server, user, caller);
	acl_user_free(users->allocator, user);
	return true;
}

bool
users_load(struct server *server, const struct config *config, struct acl_reporter reporter,
	   const struct session *caller)
{
	struct acl_users old = server->group->users, loaded = {.allocator = old.allocator};
	if (!acl_setup_users(&loaded, config, &server->commands.catalog, reporter))
		return false;
	node_logins_lock(&server->group->logins);
	server->group->users = loaded;
	node_logins_unlock(&server->group->logins);
	for (size_t i = 0; i < old.count; i++)
		update_sessions(server, old.all[i], caller);
	acl_users_free(&old);
	return true;
}

struct acl_user *
users_default_with(const struct server *server, struct span password)
{
	struct allocator *a = server->group->users.allocator;
	struct acl_user *user = acl_user_copy(a, users_find(server, ACL_DEFAULT_USER));
	if (user != NULL && acl_user_require(a, user, password))
		return user;
	acl_user_free(a, user);
	return NULL;
}

bool
users_copy_config(struct server *server, struct config *copy)
{
	if (!config_copy(copy, &server->config))
		return false;
	if (acl_store_users(&server->group->users, copy, server->allocator))
		return true;
	config_free(copy);
	return false;
}
