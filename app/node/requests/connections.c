/* app/node/requests/connections.c - accepts and closes client connections.
 *
 * Rule "A client exists as long as its output". Limits and CLIENT KILL act on clients, so a
 * connection without one keeps only a short rest of its output (has_much_output()). If there is
 * more, a client that the server ends is reset. One that ends itself lingers: it runs nothing, but
 * stays listed and counted.
 */
#include "app/node/requests/connections.h"

#include <string.h>

#include "app/db/cmd/session_text.h"
#include "app/db/exec/admit/refuse.h"
#include "app/db/exec/clients/client_memory.h"
#include "app/db/exec/clients/users.h"
#include "app/db/exec/stats/acl_log.h"
#include "app/net/tcp/conn_layer.h"
#include "app/node/requests/cork.h"
#include "app/node/requests/park.h"
#include "app/node/requests/places.h"
#include "app/node/requests/queues.h"
#include "app/node/requests/receipts.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"
#include "proto/base/elapsed.h"

#define CLIENT_TEXT_MAX 512
#define ATTACK_LOG_US   60000000 /* as in Redis: one line a minute does not fill the log */
#define LIMITS_US       1000000  /* how often all clients are checked against their limits */
#define SOFT_LIMITS_US  250000   /* the same if normal clients have a soft output limit */
#define PARKED_MS       500      /* see is_dismissed() */
#define YIELD_MS        1500     /* likewise; it outlasts HOLDER_YIELD_US */
#define LINGER_MS       60000    /* a client that lingers is reset after so long without progress */
#define LINK_REST_MAX   (4u << 20) /* the largest send buffer of Linux, by default */
#define END_UNITS       8u         /* of work for a client that ends (turn.h) */

/* Clients recognize Redis's first words. */
#define ERROR_DENIED                                                                               \
	"-DENIED Redis is running in protected mode because protected mode is enabled and no "     \
	"password is set for the default user. Only local clients are accepted: those of the "     \
	"Unix "                                                                                    \
	"socket, and with 'interface' those of the loopback interface. Set 'requirepass' or "      \
	"'protected-mode no' in the configuration and "                                            \
	"restart the node.\r\n"

bool
serve_client_stopped(const struct client *client)
{
	return client->writer.failed ||
	       (client->session.flags & (SESSION_CLOSE_NOW | SESSION_CLOSE_AFTER_REPLY)) != 0;
}

/* Refines the caller's reason for closing a client by the client's own flags. */
static enum client_end
true_reason(const struct client *client, enum client_end end)
{
	if (end == CLIENT_END_QUIT && (client->session.flags & SESSION_CLOSE_NOW))
		return CLIENT_END_KILLED;
	if ((end == CLIENT_END_OUTPUT || end == CLIENT_END_INPUT) && !client->beyond_limit)
		return CLIENT_END_NO_MEMORY;
	return end;
}

static bool
is_for_memory(enum client_end end)
{
	return end == CLIENT_END_OUTPUT || end == CLIENT_END_INPUT || end == CLIENT_END_NO_MEMORY ||
	       end == CLIENT_END_EVICTED;
}

void
serve_mark_end(struct serve *serve, struct client *client, enum client_end end)
{
	bool was_open = client->end == CLIENT_OPEN;
	if (was_open || (client->end < CLIENT_END_KILLED && end >= CLIENT_END_KILLED))
		client->end = true_reason(client, end);
	if (client->waiter == NULL)
		serve_try_end(serve, client);
	else if (was_open) /* it ends when that is back */
		serve_leave(serve, client->waiter);
}

void
serve_end_broken(struct serve *serve, struct client *client, enum resp_status status)
{
	char text[64];
	resp_status_text(&client->parser, status, text);
	resp_errorf(&client->writer, "ERR %s", text);
	client->session.flags |= SESSION_CLOSE_AFTER_REPLY;
	client_flush(client);
	serve_mark_end(serve, client, CLIENT_END_PROTOCOL);
}

void
serve_abandon(struct serve *serve, struct client *client)
{
	conn_abort(client->conn);
	cork_forget(serve, client);
	client->session.flags |= SESSION_CLOSE_AFTER_REPLY;
	serve_mark_end(serve, client, CLIENT_END_UNCONFIRMED);
	client->end = CLIENT_END_UNCONFIRMED;
}

/* Sends an error line in place of a session, and closes. What the peer sends is never parsed. */
static void
reject(struct server *server, struct conn *conn, struct span error, uint64_t now_us)
{
	uint8_t *at, *end;
	server_counters(server)->rejected_connections++;
	if (conn_room(conn, (uint32_t)error.len, &at, &end)) {
		memcpy(at, error.at, error.len);
		conn_commit(conn, at + error.len);
	}
	conn_consume(conn, conn_unread(conn)); /* as in end_client() */
	conn_release(conn, now_us);
}

/* Authenticates a new session as the first enabled user that the certificate names. If it has only
 * other names, the last one goes to the ACL log, and the session stays with the default user. */
static void
certificate_user_authenticate(struct server *server, struct session *session,
			      const struct conn *conn)
{
	const struct tls_values *tls = &server_config(server)->tls;
	enum tls_user field = tls->auth_clients_user;
	if (!session_uses_tls(session) || field == TLS_USER_OFF)
		return;
	enum peer_name kind = field == TLS_USER_URI ? PEER_URI : PEER_COMMON_NAME;
	struct acl_event event = {.reason = ACL_DENIED_CERTIFICATE, .object = SPAN("")};
	struct span name;
	for (unsigned cursor = 0; conn_next_peer_name(conn, kind, &cursor, &name);) {
		const struct acl_user *user = users_find(server, name);
		if (user != NULL && user->enabled) {
			users_authenticate(server, session, user);
			return;
		}
		event.user = name;
	}
	if (event.user.len > 0)
		acl_log_note(server, session, &event);
}

/* Returns false if there is no place or no memory for another client. */
static bool
open_client(struct serve *serve, struct conn *conn, uint64_t now_us)
{
	struct server *server = serve->of.server;
	const struct config *config = server_config(server);
	if (!places_take(serve->of.clients, config->maxclients))
		return false;
	struct client *client = client_open(server, serve->of.allocator, conn, now_us / 1000);
	if (client == NULL) {
		places_give(serve->of.clients);
		return false;
	}
	conn_head(conn)->user = client;
	if (conn_is_at_service(conn))
		receipts_begin(serve);
	certificate_user_authenticate(server, &client->session, conn);
	if (config->lcore_port != 0 && !session_is_local(&client->session) &&
	    conn_head(conn)->local_port != config->port)
		client->session.flags |= SESSION_ONE_LCORE;
	return true;
}

/* A replica serves nobody at the service address, whatever the control lcore has yet to notice. */
static bool
has_lost_address(const struct serve *serve, const struct conn *conn)
{
	return conn_is_at_service(conn) &&
	       node_acts_as_replica(group_mode(server_group(serve->of.server)));
}

bool
serve_accept(struct serve *serve, struct conn *conn, uint64_t now_us)
{
	struct server *server = serve->of.server;
	conn_head(conn)->user = NULL;
	if (serve->draining ||
	    has_lost_address(serve, conn)) { /* RST, as if the port were closed */
		conn_abort(conn);
		conn_release(conn, now_us);
	} else if (conn_head(conn)->transport != TRANSPORT_UNIX &&
		   !address_is_loopback(conn_head(conn)->remote_address) &&
		   config_is_protected(server_config(server))) {
		refuse_connection(server);
		reject(server, conn, SPAN(ERROR_DENIED), now_us);
	} else if (!open_client(serve, conn, now_us)) {
		reject(server, conn, SPAN("-ERR max number of clients reached\r\n"), now_us);
	} else {
		return true;
	}
	return false;
}

static bool
is_link(const struct client *client)
{
	return (client->session.flags & (SESSION_REPLICA | SESSION_MIGRATION)) != 0;
}

/* Returns whether the output is too much for a connection without a client, or waits for a peer
 * that does not read. The end of a replica's stream may hold acknowledged writes, so it gets the
 * room that a socket has. */
static bool
has_much_output(const struct client *client)
{
	const struct conn *conn = client->conn;
	if (client->is_reset)
		return false;
	if (is_link(client))
		return conn_waiting(conn) > LINK_REST_MAX;
	return conn_queued(conn) >= CLIENT_COUNTED_MIN ||
	       (client->cork == CORK_NONE && conn_unsent(conn) > 0 && conn_is_flushed(conn));
}

/* Logs why a client was closed, in redis-server's words, since monitoring looks for them. */
static void
log_end(struct serve *serve, const struct client *client, uint64_t now_us)
{
	char text[CLIENT_TEXT_MAX];
	struct server_counters *counters = server_counters(serve->of.server);
	if ((client->session.flags & SESSION_ATTACK) &&
	    (serve->attack_logged_us == 0 || now_us > serve->attack_logged_us + ATTACK_LOG_US)) {
		serve->attack_logged_us = now_us;
		notes_add(serve->of.notes, NOTE_WARNING,
			  "Possible SECURITY ATTACK detected. It looks like somebody is sending "
			  "POST or Host: commands to Redis: a browser may have been made to. "
			  "Connection aborted: %s",
			  client->session.address);
	}
	/* The reply of a script that SHUTDOWN ends is made to fail, though no memory is lacking. */
	if (!is_for_memory(client->end) ||
	    group_has(server_group(serve->of.server), STOP_MUST_EXIT))
		return;
	session_text(serve->of.server, &client->session, text, sizeof(text));
	if (client->end == CLIENT_END_NO_MEMORY) {
		notes_add(serve->of.notes, NOTE_WARNING, "Closing client for lack of memory: %s",
			  text);
	} else if (client->end == CLIENT_END_EVICTED) {
		notes_add(serve->of.notes, NOTE_NOTICE, "Evicting client: %s", text);
	} else if (client->end == CLIENT_END_INPUT) {
		counters->cut_input++;
		notes_add(serve->of.notes, NOTE_WARNING,
			  "Closing client that reached max query buffer length: %s", text);
	} else {
		counters->cut_output++;
		notes_add(serve->of.notes, NOTE_WARNING,
			  "Client %s scheduled to be closed ASAP for overcoming of output buffer "
			  "limits.",
			  text);
	}
}

enum parting { PARTING_CLOSE, PARTING_LINGER, PARTING_RESET };

/* A shutdown has a deadline of its own for all connections. */
static enum parting
parting_of(const struct serve *serve, const struct client *client)
{
	if (is_for_memory(client->end))
		return PARTING_RESET;
	if (client->end == CLIENT_END_UNCONFIRMED) /* it has been reset */
		return PARTING_CLOSE;
	if (client->receipt == RECEIPT_MOVED && !client->half_closed && !serve->draining &&
	    !(client->session.flags & SESSION_CLOSE_NOW))
		return PARTING_LINGER; /* receipts.c */
	if (serve->draining || !has_much_output(client))
		return cork_lingers(serve, client) ? PARTING_LINGER : PARTING_CLOSE;
	bool is_killed = (client->session.flags & SESSION_CLOSE_NOW) != 0;
	return is_killed || is_link(client) ? PARTING_RESET : PARTING_LINGER;
}

static void
end_client(struct serve *serve, struct client *client, uint64_t now_us)
{
	struct conn *conn = client->conn;
	enum parting parting = parting_of(serve, client);
	ASSERT(client->waiter == NULL);
	if (client->is_parked)
		serve_unpark(serve, client);
	client->session.flags |= SESSION_CLOSE_AFTER_REPLY; /* if it lingers, it runs nothing */
	/* Bytes after the last command are dropped. If they were left, closing would send a RST,
	 * which could overtake the reply. */
	conn_consume(conn, conn_unread(conn));
	if (parting == PARTING_LINGER) {
		if (client_moves(&client->session) || !client->lingers)
			client->session.active_ms = now_us / 1000;
		client->lingers = true;
		client->is_closing = false;
		return;
	}
	log_end(serve, client, now_us);
	counter_add(&serve->counters.ended[client->end], 1);
	places_give(serve->of.clients);
	if (parting == PARTING_RESET)
		conn_abort(conn);
	if (client->session.flags & SESSION_REPLICA)
		repl_client_gone(serve->of.repl, client);
	if (client->session.flags & SESSION_MIGRATION)
		migration_client_gone(serve->of.slot_migration, client);
	cork_forget(serve, client);
	bool is_taken = recall_takes_connection(serve->of.repl, client);
	client_free(serve->of.server, client);
	if (!is_taken)
		conn_release(conn, now_us);
}

void
serve_end_marked(struct serve *serve, uint64_t now_us)
{
	struct client *client;
	while ((client = STAILQ_FIRST(&serve->closing)) != NULL) {
		STAILQ_REMOVE_HEAD(&serve->closing, closing_link);
		end_client(serve, client, now_us);
		turn_spend(serve->of.server, END_UNITS);
		turn_mark(serve->of.server, PHASE_CLIENTS);
	}
}

void
serve_end_inside_script(struct serve *serve, uint64_t now_us)
{
	STAILQ_HEAD(, client) marked = STAILQ_HEAD_INITIALIZER(marked);
	struct client *client;
	STAILQ_CONCAT(&marked, &serve->closing);
	while ((client = STAILQ_FIRST(&marked)) != NULL) {
		STAILQ_REMOVE_HEAD(&marked, closing_link);
		if (client->in_group || client->cork != CORK_NONE || is_link(client))
			STAILQ_INSERT_TAIL(&serve->closing, client, closing_link);
		else
			end_client(serve, client, now_us);
	}
}

/* See app/data/repl/set/member.h. A parked client first gets the time to be told that its command
 * has not run, and one at the service address waits for our successor (holder.h "Yield in
 * silence"). Both must be gone before a former primary serves reads, however long a pause lasts. */
static bool
is_dismissed(const struct serve *serve, const struct client *client, uint64_t now_us)
{
	static_assert(YIELD_MS * 1000 + LIMITS_US < SET_CATCH_UP_US, "a sweep comes in between");
	const struct session *session = &client->session;
	uint64_t spared_ms = has_lost_address(serve, client->conn) ? YIELD_MS
			     : client->is_parked                   ? PARKED_MS
								   : 0;
	bool is_spared = elapsed(serve->dismissed_ms, now_us / 1000) < spared_ms;
	return session->created_ms < serve->dismissed_ms && client->end == CLIENT_OPEN &&
	       !is_spared && !is_link(client) && !session_is_local(session) &&
	       session->wait != WAIT_SHUTDOWN;
}

/* Unlike after CLIENT KILL, the client gets the replies that it has earned. */
static void
dismiss(struct serve *serve, struct client *client)
{
	client->session.flags |= SESSION_CLOSE_AFTER_REPLY;
	serve_mark_end(serve, client, CLIENT_END_KILLED);
}

/* Returns whether the client ends. */
static bool
check_client(struct serve *serve, struct session *session, uint64_t now_us)
{
	struct client *client = client_of_session(session);
	if (client->lingers && client->cork == CORK_NONE &&
	    elapsed(session->active_ms, now_us / 1000) > LINGER_MS)
		session->flags |= SESSION_CLOSE_NOW;
	if (session->flags & SESSION_CLOSE_NOW)
		serve_mark_end(serve, client, CLIENT_END_KILLED);
	else if (is_dismissed(serve, client, now_us))
		dismiss(serve, client);
	else if (session->output_buffered > 0 && !is_link(client) && !client->beyond_limit &&
		 client_exceeds_limits(client, now_us))
		serve_mark_end(serve, client, CLIENT_END_OUTPUT);
	return client->end != CLIENT_OPEN;
}

/* Returns whether the lcore needs another turn. */
static NOINLINE bool
sweep_some(struct serve *serve, uint64_t now_us)
{
	struct server *server = serve->of.server;
	struct session *session;
	serve->sweep_is_due = serve->sweep_is_due && !sweep_begin(server, SWEEP_CLOSING);
	unsigned ended = 0;
	for (unsigned seen = 0; seen < SWEEP_STEP && ended < turn_frames(server) &&
				(session = sweep_next(server, SWEEP_CLOSING)) != NULL;
	     seen++)
		ended += check_client(serve, session, now_us);
	return ended > 0 || serve->sweep_is_due || sweep_is_under_way(server, SWEEP_CLOSING);
}

bool
serve_check_limits(struct serve *serve, uint64_t now_us)
{
	struct server *server = serve->of.server;
	struct session *session;
	unsigned evicted = 0;
	for (; evicted < turn_frames(server) && (session = client_memory_evict(server)) != NULL;
	     evicted++)
		serve_mark_end(serve, client_of_session(session), CLIENT_END_EVICTED);
	if (now_us >= serve->limits_at_us) {
		bool is_soft = server_config(server)->client_output_soft != 0;
		serve->limits_at_us = now_us + (is_soft ? SOFT_LIMITS_US : LIMITS_US);
		serve->sweep_is_due = true;
	}
	uint64_t dismissed_ms = atomic_load(&serve->of.repl->node->set.dismissed_ms);
	serve->sweep_is_due |= serve->dismissed_ms != dismissed_ms;
	serve->dismissed_ms = dismissed_ms;
	bool sweeps = serve->sweep_is_due || sweep_is_under_way(server, SWEEP_CLOSING);
	return (sweeps && sweep_some(serve, now_us)) || evicted > 0;
}
