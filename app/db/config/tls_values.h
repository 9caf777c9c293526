/* app/db/config/tls_values.h - the directives that decide how a TLS handshake goes. An empty text
 * means that the directive is not set. */
#pragma once
#include <stdint.h>

#define TLS_TEXT_MAX    256 /* a path or a passphrase, with its zero */
#define TLS_CIPHERS_MAX 1024

enum tls_auth { TLS_AUTH_YES, TLS_AUTH_NO, TLS_AUTH_OPTIONAL };
enum tls_user { TLS_USER_OFF, TLS_USER_CN, TLS_USER_URI };
enum tls_records { TLS_RECORDS_AUTO, TLS_RECORDS_EVP, TLS_RECORDS_OPENSSL };

struct tls_identity { /* a certificate with its chain, and its key */
	char cert_file[TLS_TEXT_MAX], key_file[TLS_TEXT_MAX], key_file_pass[TLS_TEXT_MAX];
};

struct tls_values {
	struct tls_identity server;
	struct tls_identity client; /* for connections that we open; if it is not set, server */
	char ca_cert_file[TLS_TEXT_MAX], ca_cert_dir[TLS_TEXT_MAX];
	char dh_params_file[TLS_TEXT_MAX];
	enum tls_auth auth_clients;
	enum tls_user auth_clients_user;
	char protocols[TLS_TEXT_MAX];
	char ciphers[TLS_CIPHERS_MAX];   /* up to TLS 1.2 */
	char ciphersuites[TLS_TEXT_MAX]; /* TLS 1.3 */
	enum tls_records records;
	bool prefer_server_ciphers;
	bool session_caching;
	uint32_t session_cache_size, session_cache_timeout_s;
	uint32_t auto_reload_interval_s; /* 0: the files are not watched */
};
