/* app/config/tls_values.h - the directives that decide how a TLS handshake goes. An empty text
 * means that the directive is not set. */
#pragma once
#include <stdbool.h>
#include <stdint.h>

#define TLS_TEXT_MAX    256 /* a path or a passphrase, with its zero */
#define TLS_CIPHERS_MAX 1024

struct tls_identity { /* a certificate with its chain, and its key */
	char cert_file[TLS_TEXT_MAX], key_file[TLS_TEXT_MAX], key_file_pass[TLS_TEXT_MAX];
};

struct tls_values {
	struct tls_identity server;
	struct tls_identity client; /* for connections that we open; if it is not set, server */
	char ca_cert_file[TLS_TEXT_MAX], ca_cert_dir[TLS_TEXT_MAX];
	char dh_params_file[TLS_TEXT_MAX];
	char auth_clients[sizeof("optional")]; /* or "yes", or "no" */
	char auth_clients_user[sizeof("off")]; /* or "CN", or "URI" */
	char protocols[TLS_TEXT_MAX];
	char ciphers[TLS_CIPHERS_MAX];   /* up to TLS 1.2 */
	char ciphersuites[TLS_TEXT_MAX]; /* TLS 1.3 */
	char records[sizeof("openssl")]; /* or "auto", or "evp" */
	bool prefer_server_ciphers;
	bool session_caching;
	uint32_t session_cache_size, session_cache_timeout_s;
	uint32_t auto_reload_interval_s; /* 0: the files are not watched */
};
