/* app/net/tls/context.h - a node's certificates and TLS settings, which can be replaced while it
 * runs.
 *
 * A connection keeps the settings that it began with. Replacing them invalidates all cached
 * sessions and tickets, so no peer gets in by a certificate that is no longer trusted.
 *
 * With tls-auto-reload-interval the files are watched. A certificate and its key are not written at
 * the same moment, so changed files are loaded only when they have not changed for TLS_SETTLE_US.
 *
 * Any thread may call these functions. They use libc's heap and a mutex, so they are not for the
 * packet path.
 */
#pragma once
#include <pthread.h>
#include <stdatomic.h>

#include "app/net/tls/files.h"

#define TLS_ERROR_MAX 512
#define TLS_SETTLE_US 500000

struct ssl_ctx_st;
struct ssl_st;

enum tls_role : uint8_t {
	TLS_ACCEPTS_CLIENT, /* tls-auth-clients decides whether it needs a certificate */
	TLS_ACCEPTS_NODE,   /* on the cluster bus, which always demands a certificate */
	TLS_CONNECTS,
};

/* These are the certificates that INFO describes. */
enum tls_use { TLS_USE_SERVER, TLS_USE_CLIENT, TLS_USE_CA, TLS_USE_COUNT };

enum tls_reload {
	TLS_RELOAD_NOT_DUE,
	TLS_RELOAD_UNCHANGED,
	TLS_RELOAD_POSTPONED, /* the files or the directives are still changing */
	TLS_RELOAD_FAILED,
	TLS_RELOAD_DONE,
};

/* This is a copy of the last source that was loaded, with the state of its files. */
struct tls_watch {
	uint64_t version; /* it changes with each load, so that a late reload replaces nothing */
	struct tls_values tls;
	char dir[PATH_MAX];
	bool verifies_nodes;
	struct tls_digest loaded, seen; /* at the last load, and at the last check */
};

/* This is what a load has read, before any connection uses it. Begin with zeros. */
struct tls_loaded {
	struct ssl_ctx_st *server, *client;
	struct tls_expiry expiry[TLS_USE_COUNT];
	struct tls_digest digest;
};

struct tls_context {
	pthread_mutex_t lock;
	struct ssl_ctx_st *server, *client; /* NULL until the first load */
	int verify_clients;                 /* SSL_VERIFY_ flags */
	struct tls_watch watch;
	/* The time of the next check. 0: now; UINT64_MAX: never, or a thread is checking. */
	_Atomic uint64_t check_at_us;
	pthread_mutex_t expiry_lock; /* INFO takes only this one, which no handshake holds */
	struct tls_expiry expiry[TLS_USE_COUNT];
};

void tls_context_init(struct tls_context *context);
void tls_context_free(struct tls_context *context);
/* Reads the files. If that fails, it returns false with a line for the log in error, and the
 * earlier settings stay. */
bool tls_context_load(struct tls_context *context, const struct tls_source *source,
		      char error[TLS_ERROR_MAX]);
/* These are the three steps of tls_context_load(). Only the second is quick. It leaves the earlier
 * settings in loaded. The third is also needed if the first has failed. */
bool tls_read_files(const struct tls_source *source, struct tls_loaded *to,
		    char error[TLS_ERROR_MAX]);
void tls_context_install(struct tls_context *context, const struct tls_source *source,
			 struct tls_loaded *loaded);
void tls_loaded_free(struct tls_loaded *loaded);
/* Stops watching and describing the files, until the next load. Handshakes can still begin. */
void tls_context_retire(struct tls_context *context);
/* Checks the files if that is due, and loads them if they have changed. Helper threads call it
 * often, with a monotonic time. error is set for TLS_RELOAD_FAILED; the earlier settings stay. */
enum tls_reload tls_context_reload(struct tls_context *context, uint64_t now_us,
				   char error[TLS_ERROR_MAX]);
struct tls_expiry tls_context_expiry(struct tls_context *context, enum tls_use use);
/* Returns OpenSSL's state for a new connection, without a BIO. NULL: there is no memory, or nothing
 * has been loaded. */
struct ssl_st *tls_context_begin(struct tls_context *context, enum tls_role role);
