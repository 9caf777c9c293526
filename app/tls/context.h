/* app/tls/context.h - a node's certificates and TLS settings, which can be replaced while it runs.
 *
 * A connection keeps the settings that it began with. Replacing them invalidates all cached
 * sessions and tickets, so no peer gets in by a certificate that is no longer trusted.
 *
 * Any thread may call these functions. They use libc's heap and a mutex, so they are not for the
 * packet path.
 */
#pragma once
#include <pthread.h>
#include <stdbool.h>

#include "app/config/tls_values.h"

#define TLS_ERROR_MAX 512

struct ssl_ctx_st;
struct ssl_st;

enum tls_role {
	TLS_ACCEPTS_CLIENT, /* tls-auth-clients decides whether it needs a certificate */
	TLS_ACCEPTS_NODE,   /* on the cluster bus, which always demands a certificate */
	TLS_CONNECTS,
};

struct tls_context {
	pthread_mutex_t lock;
	struct ssl_ctx_st *server, *client; /* NULL until the first load */
	int verify_clients;                 /* SSL_VERIFY_ flags */
};

struct tls_source {
	const struct tls_values *tls;
	const char *dir;     /* relative paths begin there */
	bool verifies_nodes; /* tls-cluster or tls-replication: a CA is needed in any case */
};

void tls_context_init(struct tls_context *context);
void tls_context_free(struct tls_context *context);
/* Reads the files. If that fails, it returns false with a line for the log in error, and the
 * earlier settings stay. */
bool tls_context_load(struct tls_context *context, const struct tls_source *source,
		      char error[TLS_ERROR_MAX]);
/* Returns OpenSSL's state for a new connection, without a BIO. NULL: there is no memory, or nothing
 * has been loaded. */
struct ssl_st *tls_context_begin(struct tls_context *context, enum tls_role role);
