/* app/node/requests/certificate_user.c - the worker has verified and decoded the certificate during
 * the handshake, so the lcore only compares names. */
#include "app/node/requests/certificate_user.h"

#include "app/db/exec/stats/acl_log.h"
#include "app/db/exec/users.h"
#include "app/net/tcp/conn_layer.h"

void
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
			users_authenticate(session, user);
			return;
		}
		event.user = name;
	}
	if (event.user.len > 0)
		acl_log_note(server, session, &event);
}
