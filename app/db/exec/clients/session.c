/* app/db/exec/clients/session.c - opens, names and closes the sessions of a server. */
#include "app/db/exec/clients/session.h"

#include <stdio.h>
#include <string.h>

#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/clients/users.h"
#include "app/db/exec/server_internal.h"

void
sessions_init(struct sessions *sessions)
{
	TAILQ_INIT(&sessions->list);
	chain_table_init(&sessions->by_id);
	chain_table_init(&sessions->by_user);
}

void
sessions_free(struct server *server)
{
	chain_table_clear(&server->sessions.by_id, server->allocator);
	chain_table_clear(&server->sessions.by_user, server->allocator);
}

static void
begin(struct server *server, struct session *session, const char *address,
      const char *local_address, uint64_t now_ms)
{
	session->id = server_new_session_id(server);
	session->created_ms = session->active_ms = now_ms;
	session->protocol = 2;
	TAILQ_INSERT_TAIL(&server->sessions.list, session, link);
	session->by_id.hash = chain_hash_number(session->id);
	chain_table_add(&server->sessions.by_id, server->allocator, &session->by_id);
	users_begin_session(server, session);
	if ((session->flags & SESSION_AUTHENTICATED) == 0)
		session->flags |= SESSION_NO_LOGIN;
	snprintf(session->address, sizeof(session->address), "%s", address);
	snprintf(session->local_address, sizeof(session->local_address), "%s", local_address);
	server->sessions.count++;
	server->counters.connections++;
}

void
session_open(struct server *server, struct session *session, const char *address,
	     const char *local_address, uint64_t now_ms)
{
	memset(session, 0, sizeof(*session));
	begin(server, session, address, local_address, now_ms);
}

void
session_open_local(struct server *server, struct session *session, uint64_t now_ms)
{
	memset(session, 0, sizeof(*session));
	session->transport = TRANSPORT_UNIX;
	begin(server, session, "/unixsocket:0", "/unixsocket:0", now_ms);
}

const char *
session_shown_address(const struct server *server, const struct session *session,
		      const char *address, char text[SESSION_PATH_MAX])
{
	if (!session_is_local(session))
		return address;
	snprintf(text, SESSION_PATH_MAX, "%.*s:0", SESSION_PATH_MAX - 3, server->config.unixsocket);
	return text;
}

bool
session_is_enabled(const struct session *session, enum enabled_for enabled)
{
	return enabled == ENABLED_FOR_ALL ||
	       (enabled == ENABLED_FOR_LOCAL &&
		(session_is_local(session) || session_origin(session)->is_loopback));
}

bool
session_rename(struct server *server, char **name, struct span to)
{
	struct allocator *a = server->allocator;
	char *copy = NULL;
	if (to.len > 0) {
		copy = a->alloc(a, to.len + 1);
		if (copy == NULL)
			return false;
		memcpy(copy, to.at, to.len);
		copy[to.len] = '\0';
	}
	if (*name != NULL)
		a->release(a, *name, strlen(*name) + 1);
	*name = copy;
	return true;
}

void
session_replicates(struct server *server, struct session *session)
{
	server->sessions.replicas += (session->flags & SESSION_REPLICA) == 0;
	session->flags |= SESSION_REPLICA;
}

void
session_close(struct server *server, struct session *session)
{
	session_rename(server, &session->name, SPAN(""));
	session_rename(server, &session->lib_name, SPAN(""));
	session_rename(server, &session->lib_version, SPAN(""));
	session_rename(server, &session->replica_host, SPAN(""));
	session_rename(server, &session->replica_node_id, SPAN(""));
	transaction_close(server, session);
	pubsub_close(server, session);
	tracking_close(server, session);
	users_end_session(server, session);
	client_memory_forget(server, session);
	for (enum sweep kind = 0; kind < SWEEP_KINDS; kind++)
		if (server->sessions.sweeps[kind] == session)
			sweep_next(server, kind);
	TAILQ_REMOVE(&server->sessions.list, session, link);
	chain_table_remove(&server->sessions.by_id, server->allocator, &session->by_id);
	server->sessions.count--;
	server->sessions.replicas -= (session->flags & SESSION_REPLICA) != 0;
}

struct session *
session_find(const struct server_group *group, uint64_t id, unsigned *number)
{
	for (*number = 0; *number < group->count; ++*number) {
		struct chain_node *n =
			chain_table_find_number(&group->servers[*number]->sessions.by_id, id);
		if (n != NULL)
			return (void *)((char *)n - offsetof(struct session, by_id));
	}
	return NULL;
}

bool
sweep_is_under_way(const struct server *server, enum sweep kind)
{
	return server->sessions.sweeps[kind] != NULL;
}

bool
sweep_begin(struct server *server, enum sweep kind)
{
	if (sweep_is_under_way(server, kind))
		return false;
	server->sessions.sweeps[kind] = TAILQ_FIRST(&server->sessions.list);
	return true;
}

struct session *
sweep_next(struct server *server, enum sweep kind)
{
	struct session *session = server->sessions.sweeps[kind];
	if (session != NULL)
		server->sessions.sweeps[kind] = TAILQ_NEXT(session, link);
	turn_spend(server, 1);
	return session;
}
