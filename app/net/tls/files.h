/* app/net/tls/files.h - what the node needs to know about its TLS files besides their use in
 * handshakes: whether they have changed, and when their certificates expire.
 *
 * These functions read files and use libc's heap, so they are not for the packet path.
 */
#pragma once
#include <limits.h>
#include <stdint.h>

#include "app/db/config/tls_values.h"
#include "proto/base/sha256.h"

/* RFC 5280 4.1.2.2 allows 20 bytes. A longer serial number is cut. */
#define TLS_SERIAL_MAX 129

struct x509_st;
struct x509_store_st;

struct tls_source {
	const struct tls_values *tls;
	const char *dir;     /* relative paths begin there */
	bool verifies_nodes; /* tls-cluster or tls-replication: a CA is needed in any case */
};

/* This is a hash of the contents of all files of a source. */
struct tls_digest {
	uint8_t bytes[SHA256_SIZE];
};

/* This describes the certificate that expires first, of those that were added. Begin with zeros. */
struct tls_expiry {
	char serial[TLS_SERIAL_MAX]; /* in hexadecimal digits; empty: there is no certificate */
	int64_t unix_s;
};

/* Returns the path of a directive's file, or NULL if the directive is not set. */
const char *tls_path(const struct tls_source *source, const char *name, char path[PATH_MAX]);

/* OpenSSL looks into tls-ca-cert-dir only during handshakes. Returns why that would fail, and puts
 * the name of the folder or file in path; or returns nullptr. */
const char *tls_authorities_obstacle(const struct tls_source *source, char path[PATH_MAX]);

/* Links are followed. A file that cannot be read counts as empty, and so does a pipe. */
struct tls_digest tls_digest_of(const struct tls_source *source);
bool tls_digest_equal(const struct tls_digest *a, const struct tls_digest *b);

void tls_expiry_add(struct tls_expiry *expiry, const struct x509_st *certificate);
/* Adds the certificates of tls-ca-cert-file, which are in the store, and of tls-ca-cert-dir. */
void tls_expiry_add_authorities(struct tls_expiry *expiry, const struct tls_source *source,
				struct x509_store_st *store);
