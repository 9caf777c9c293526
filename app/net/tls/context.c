/* app/net/tls/context.c - builds OpenSSL's SSL_CTX from the directives, as tlsConfigure() of Redis
 * does. Errors begin with the words of Redis. */
#include "app/net/tls/context.h"

#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>

#include "app/net/tls/own_records.h"

#define NO_PROTOCOL       (SSL_OP_NO_TLSv1 | SSL_OP_NO_TLSv1_1 | SSL_OP_NO_TLSv1_2 | SSL_OP_NO_TLSv1_3)
#define DEFAULT_PROTOCOLS "TLSv1.2 TLSv1.3"

struct loader {
	const struct tls_source *source;
	char *error;
};

/* Writes the error, followed by OpenSSL's reason if it has one. Always returns false. */
static bool __attribute__((format(printf, 2, 3)))
refuse(const struct loader *l, const char *format, ...)
{
	char reason[TLS_ERROR_MAX / 2];
	va_list arguments;
	va_start(arguments, format);
	vsnprintf(l->error, TLS_ERROR_MAX, format, arguments);
	va_end(arguments);
	unsigned long code = ERR_get_error();
	ERR_clear_error();
	if (code == 0)
		return false;
	ERR_error_string_n(code, reason, sizeof(reason));
	size_t len = strlen(l->error);
	snprintf(l->error + len, TLS_ERROR_MAX - len, ": %s",
		 ERR_SYSTEM_ERROR(code) ? strerrordesc_np(ERR_GET_REASON(code)) : reason);
	return false;
}

static bool
allow_protocols(const struct loader *l, SSL_CTX *ctx)
{
	static const struct {
		const char *name;
		uint64_t option;
	} known[] = {
		{"TLSv1", SSL_OP_NO_TLSv1},
		{"TLSv1.1", SSL_OP_NO_TLSv1_1},
		{"TLSv1.2", SSL_OP_NO_TLSv1_2},
		{"TLSv1.3", SSL_OP_NO_TLSv1_3},
	};
	const struct tls_values *tls = l->source->tls;
	uint64_t forbidden = NO_PROTOCOL;
	const char *at = tls->protocols[0] != '\0' ? tls->protocols : DEFAULT_PROTOCOLS;
	while (*at != '\0') {
		size_t len = strcspn(at, " ");
		uint64_t option = 0;
		for (size_t i = 0; i < countof(known); i++)
			if (strlen(known[i].name) == len &&
			    strncasecmp(at, known[i].name, len) == 0)
				option = known[i].option;
		if (option == 0)
			return refuse(l, "Invalid tls-protocols specified. Use a combination of "
					 "'TLSv1', 'TLSv1.1', 'TLSv1.2' and 'TLSv1.3'.");
		forbidden &= ~option;
		at += len + strspn(at + len, " ");
	}
	SSL_CTX_set_options(ctx, forbidden);
	return true;
}

static bool
allow_ciphers(const struct loader *l, SSL_CTX *ctx)
{
	const struct tls_values *tls = l->source->tls;
	if (tls->ciphers[0] != '\0' && SSL_CTX_set_cipher_list(ctx, tls->ciphers) != 1)
		return refuse(l, "Failed to configure ciphers: %.200s", tls->ciphers);
	if (tls->ciphersuites[0] != '\0' && SSL_CTX_set_ciphersuites(ctx, tls->ciphersuites) != 1)
		return refuse(l, "Failed to configure ciphersuites: %.200s", tls->ciphersuites);
	return true;
}

/* Without this callback, OpenSSL would ask for the passphrase on the terminal. */
static int
give_passphrase(char *to, int size, int, void *passphrase)
{
	if (passphrase == NULL || *(const char *)passphrase == '\0')
		return -1;
	int len = snprintf(to, (size_t)size, "%s", (const char *)passphrase);
	return len < size ? len : -1;
}

static bool
use_identity(const struct loader *l, SSL_CTX *ctx, const struct tls_identity *identity)
{
	char path[PATH_MAX];
	SSL_CTX_set_default_passwd_cb(ctx, give_passphrase);
	if (SSL_CTX_use_certificate_chain_file(ctx,
					       tls_path(l->source, identity->cert_file, path)) != 1)
		return refuse(l, "Failed to load certificate: %s", identity->cert_file);
	SSL_CTX_set_default_passwd_cb_userdata(ctx, (void *)(uintptr_t)identity->key_file_pass);
	int loaded = SSL_CTX_use_PrivateKey_file(ctx, tls_path(l->source, identity->key_file, path),
						 SSL_FILETYPE_PEM);
	SSL_CTX_set_default_passwd_cb_userdata(ctx, NULL);
	if (loaded != 1)
		return refuse(l, "Failed to load private key: %s", identity->key_file);
	/* Redis accepts a key whose type differs from the certificate's; no client gets in. */
	if (SSL_CTX_check_private_key(ctx) != 1)
		return refuse(l, "The private key %s does not belong to the certificate %s",
			      identity->key_file, identity->cert_file);
	return true;
}

static bool
trust_authorities(const struct loader *l, SSL_CTX *ctx)
{
	const struct tls_values *tls = l->source->tls;
	char file_path[PATH_MAX], dir_path[PATH_MAX];
	const char *file = tls_path(l->source, tls->ca_cert_file, file_path);
	const char *dir = tls_path(l->source, tls->ca_cert_dir, dir_path);
	if (file == NULL && dir == NULL)
		return (tls->auth_clients == TLS_AUTH_NO && !l->source->verifies_nodes) ||
		       refuse(l,
			      "Either tls-ca-cert-file or tls-ca-cert-dir must be specified when "
			      "tls-cluster, tls-replication or tls-auth-clients are enabled!");
	char path[PATH_MAX];
	const char *why = tls_authorities_obstacle(l->source, path);
	if (why != nullptr)
		return refuse(l, "Failed to configure CA certificate(s) file/directory: %s: %s",
			      path, why);
	return SSL_CTX_load_verify_locations(ctx, file, dir) == 1 ||
	       refuse(l, "Failed to configure CA certificate(s) file/directory: %s",
		      file != NULL ? tls->ca_cert_file : tls->ca_cert_dir);
}

/* Sets what both ends of a connection have. */
static bool
configure(const struct loader *l, SSL_CTX *ctx, const struct tls_identity *identity)
{
	if (ctx == NULL)
		return refuse(l, "Failed to create a TLS context");
	SSL_CTX_set_options(ctx, SSL_OP_NO_COMPRESSION | SSL_OP_NO_RENEGOTIATION |
					 SSL_OP_DONT_INSERT_EMPTY_FRAGMENTS);
	SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS); /* see memory.h */
	own_records_configure(ctx, l->source->tls->records);
	return allow_protocols(l, ctx) && allow_ciphers(l, ctx) && use_identity(l, ctx, identity);
}

static bool
use_dh_parameters(const struct loader *l, SSL_CTX *ctx)
{
	const struct tls_values *tls = l->source->tls;
	char path[PATH_MAX];
	if (tls->dh_params_file[0] == '\0') {
		SSL_CTX_set_dh_auto(ctx, 1);
		return true;
	}
	BIO *file = BIO_new_file(tls_path(l->source, tls->dh_params_file, path), "r");
	EVP_PKEY *parameters = file != NULL ? PEM_read_bio_Parameters(file, NULL) : NULL;
	BIO_free(file);
	if (parameters != NULL && EVP_PKEY_is_a(parameters, "DH") &&
	    SSL_CTX_set0_tmp_dh_pkey(ctx, parameters) == 1)
		return true;
	EVP_PKEY_free(parameters);
	return refuse(l, "Failed to load DH params file: %s", tls->dh_params_file);
}

static bool
configure_server(const struct loader *l, SSL_CTX *ctx)
{
	const struct tls_values *tls = l->source->tls;
	if (tls->server.cert_file[0] == '\0')
		return refuse(l, "No tls-cert-file configured!");
	if (tls->server.key_file[0] == '\0')
		return refuse(l, "No tls-key-file configured!");
	if (!configure(l, ctx, &tls->server) || !trust_authorities(l, ctx) ||
	    !use_dh_parameters(l, ctx))
		return false;
	if (tls->prefer_server_ciphers)
		SSL_CTX_set_options(ctx, SSL_OP_CIPHER_SERVER_PREFERENCE);
	SSL_CTX_set_session_cache_mode(ctx, tls->session_caching ? SSL_SESS_CACHE_SERVER
								 : SSL_SESS_CACHE_OFF);
	SSL_CTX_sess_set_cache_size(ctx, tls->session_cache_size);
	SSL_CTX_set_timeout(ctx, tls->session_cache_timeout_s);
	if (!tls->session_caching) {
		SSL_CTX_set_options(ctx, SSL_OP_NO_TICKET);
		SSL_CTX_set_num_tickets(ctx, 0);
	}
	return true;
}

static bool
has_client_identity(const struct tls_values *tls)
{
	return tls->client.cert_file[0] != '\0' && tls->client.key_file[0] != '\0';
}

static bool
configure_client(const struct loader *l, SSL_CTX *ctx)
{
	const struct tls_values *tls = l->source->tls;
	return configure(l, ctx, has_client_identity(tls) ? &tls->client : &tls->server);
}

static int
verify_flags(enum tls_auth auth_clients)
{
	if (auth_clients == TLS_AUTH_NO)
		return SSL_VERIFY_NONE;
	if (auth_clients == TLS_AUTH_OPTIONAL)
		return SSL_VERIFY_PEER;
	return SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
}

static void
exchange(SSL_CTX **a, SSL_CTX **b)
{
	SSL_CTX *was = *a;
	*a = *b;
	*b = was;
}

/* ---- loading ---- */

/* Call tls_loaded_free() in either case. */
static bool
read_files(const struct loader *l, struct tls_loaded *to)
{
	to->server = SSL_CTX_new(TLS_server_method());
	to->client = SSL_CTX_new(TLS_client_method());
	if (!configure_server(l, to->server) || !configure_client(l, to->client))
		return false;
	SSL_CTX_set1_cert_store(to->client, SSL_CTX_get_cert_store(to->server));
	tls_expiry_add(&to->expiry[TLS_USE_SERVER], SSL_CTX_get0_certificate(to->server));
	if (has_client_identity(l->source->tls))
		tls_expiry_add(&to->expiry[TLS_USE_CLIENT], SSL_CTX_get0_certificate(to->client));
	tls_expiry_add_authorities(&to->expiry[TLS_USE_CA], l->source,
				   SSL_CTX_get_cert_store(to->server));
	return true;
}

void
tls_loaded_free(struct tls_loaded *loaded)
{
	SSL_CTX_free(loaded->server); /* each connection has a reference of its own */
	SSL_CTX_free(loaded->client);
	*loaded = (struct tls_loaded){0};
	ERR_clear_error();
}

static void
set_expiry(struct tls_context *context, const struct tls_expiry expiry[TLS_USE_COUNT])
{
	pthread_mutex_lock(&context->expiry_lock);
	memcpy(context->expiry, expiry, sizeof(context->expiry));
	pthread_mutex_unlock(&context->expiry_lock);
}

/* The caller holds the lock. loaded gets the earlier settings. */
static void
install(struct tls_context *context, struct tls_loaded *loaded, const struct tls_digest *digest)
{
	exchange(&context->server, &loaded->server);
	exchange(&context->client, &loaded->client);
	set_expiry(context, loaded->expiry);
	context->watch.loaded = context->watch.seen = *digest;
	context->watch.version++;
}

bool
tls_read_files(const struct tls_source *source, struct tls_loaded *to,
	       /* NOLINTNEXTLINE(readability-non-const-parameter): written to through a struct */
	       char error[TLS_ERROR_MAX])
{
	/* The digest comes first, so that the next check sees a change during the load. */
	if (source->tls->auto_reload_interval_s > 0)
		to->digest = tls_digest_of(source);
	return read_files(&(struct loader){source, error}, to);
}

void
tls_context_install(struct tls_context *context, const struct tls_source *source,
		    struct tls_loaded *loaded)
{
	pthread_mutex_lock(&context->lock);
	install(context, loaded, &loaded->digest);
	context->verify_clients = verify_flags(source->tls->auth_clients);
	context->watch.tls = *source->tls;
	context->watch.verifies_nodes = source->verifies_nodes;
	snprintf(context->watch.dir, sizeof(context->watch.dir), "%s", source->dir);
	atomic_store(&context->check_at_us,
		     source->tls->auto_reload_interval_s > 0 ? 0 : UINT64_MAX);
	pthread_mutex_unlock(&context->lock);
}

bool
tls_context_load(struct tls_context *context, const struct tls_source *source,
		 char error[TLS_ERROR_MAX])
{
	struct tls_loaded loaded = {0};
	bool usable = tls_read_files(source, &loaded, error);
	if (usable)
		tls_context_install(context, source, &loaded);
	tls_loaded_free(&loaded);
	return usable;
}

void
tls_context_retire(struct tls_context *context)
{
	pthread_mutex_lock(&context->lock);
	context->watch.version++;
	atomic_store(&context->check_at_us, UINT64_MAX);
	set_expiry(context, (struct tls_expiry[TLS_USE_COUNT]){0});
	pthread_mutex_unlock(&context->lock);
}

struct tls_expiry
tls_context_expiry(struct tls_context *context, enum tls_use use)
{
	pthread_mutex_lock(&context->expiry_lock);
	struct tls_expiry expiry = context->expiry[use];
	pthread_mutex_unlock(&context->expiry_lock);
	return expiry;
}

/* ---- watching ---- */

/* Copies the watch, if a check is due. No other thread then checks until end_check(). */
static bool
begin_check(struct tls_context *context, uint64_t now_us, struct tls_watch *copy)
{
	if (now_us < atomic_load(&context->check_at_us))
		return false;
	pthread_mutex_lock(&context->lock);
	bool due = now_us >= atomic_load(&context->check_at_us);
	if (due) {
		*copy = context->watch;
		atomic_store(&context->check_at_us, UINT64_MAX);
	}
	pthread_mutex_unlock(&context->lock);
	return due;
}

/* Updates watch->seen. With TLS_RELOAD_DONE, loaded has the files that it describes. */
static enum tls_reload
check_files(struct tls_watch *watch, struct tls_loaded *loaded,
	    /* NOLINTNEXTLINE(readability-non-const-parameter): written to through a struct */
	    char error[TLS_ERROR_MAX])
{
	const struct tls_source source = {&watch->tls, watch->dir, watch->verifies_nodes};
	const struct tls_digest earlier = watch->seen;
	watch->seen = tls_digest_of(&source);
	if (tls_digest_equal(&watch->seen, &watch->loaded))
		return TLS_RELOAD_UNCHANGED;
	if (!tls_digest_equal(&watch->seen, &earlier))
		return TLS_RELOAD_POSTPONED;
	bool usable = read_files(&(struct loader){&source, error}, loaded);
	watch->seen = tls_digest_of(&source);
	if (!tls_digest_equal(&watch->seen, &earlier))
		return TLS_RELOAD_POSTPONED;
	return usable ? TLS_RELOAD_DONE : TLS_RELOAD_FAILED;
}

/* Returns false, and changes nothing, if there has been a load since begin_check(). */
static bool
end_check(struct tls_context *context, const struct tls_watch *watch, struct tls_loaded *loaded,
	  uint64_t next_us)
{
	pthread_mutex_lock(&context->lock);
	bool current = context->watch.version == watch->version;
	if (current) {
		context->watch.seen = watch->seen;
		if (loaded != NULL)
			install(context, loaded, &watch->seen);
		atomic_store(&context->check_at_us, next_us);
	}
	pthread_mutex_unlock(&context->lock);
	return current;
}

enum tls_reload
tls_context_reload(struct tls_context *context, uint64_t now_us, char error[TLS_ERROR_MAX])
{
	struct tls_watch watch;
	if (!begin_check(context, now_us, &watch))
		return TLS_RELOAD_NOT_DUE;
	struct tls_loaded loaded = {0};
	enum tls_reload result = check_files(&watch, &loaded, error);
	uint64_t wait_us = result == TLS_RELOAD_POSTPONED
				   ? TLS_SETTLE_US
				   : watch.tls.auto_reload_interval_s * UINT64_C(1000000);
	if (!end_check(context, &watch, result == TLS_RELOAD_DONE ? &loaded : NULL,
		       now_us + wait_us))
		result = TLS_RELOAD_POSTPONED;
	tls_loaded_free(&loaded);
	explicit_bzero(&watch, sizeof(watch)); /* it has the passphrases */
	return result;
}

/* ---- connections ---- */

SSL *
tls_context_begin(struct tls_context *context, enum tls_role role)
{
	pthread_mutex_lock(&context->lock);
	SSL *ssl = SSL_new(role == TLS_CONNECTS ? context->client : context->server);
	int verify =
		role == TLS_ACCEPTS_CLIENT ? context->verify_clients : verify_flags(TLS_AUTH_YES);
	pthread_mutex_unlock(&context->lock);
	if (ssl == NULL) {
		ERR_clear_error();
		return NULL;
	}
	SSL_set_verify(ssl, verify, NULL);
	if (role == TLS_CONNECTS) {
		SSL_set_connect_state(ssl);
		return ssl;
	}
	/* A client that needed no certificate must not resume its session on the cluster bus. */
	const unsigned char scope = (unsigned char)role;
	SSL_set_session_id_context(ssl, &scope, sizeof(scope));
	SSL_set_accept_state(ssl);
	return ssl;
}

void
tls_context_init(struct tls_context *context)
{
	*context = (struct tls_context){.lock = PTHREAD_MUTEX_INITIALIZER,
					.check_at_us = UINT64_MAX,
					.expiry_lock = PTHREAD_MUTEX_INITIALIZER};
}

void
tls_context_free(struct tls_context *context)
{
	SSL_CTX_free(context->server);
	SSL_CTX_free(context->client);
	context->server = context->client = NULL;
}
