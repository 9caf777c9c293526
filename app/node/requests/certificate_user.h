/* app/node/requests/certificate_user.h - authenticates a TLS client by a name in its certificate
 * (tls-auth-clients-user). */
#pragma once

struct conn;
struct server;
struct session;

/* Authenticates a new session as the first enabled user that the certificate names. If it has only
 * other names, the last one goes to the ACL log, and the session stays with the default user. */
void certificate_user_authenticate(struct server *server, struct session *session,
				   const struct conn *conn);
