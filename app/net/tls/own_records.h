/* app/net/tls/own_records.h - moves a connection from OpenSSL to the node's own records, as kernel
 * TLS does. OpenSSL reveals the traffic secrets through its key log callback.
 *
 * Connections stay with OpenSSL unless they use TLS 1.3 with AES-GCM. So do those that have
 * negotiated max_fragment_length, and all of them if OpenSSL is in FIPS mode.
 */
#pragma once
#include "app/db/config/tls_values.h"
#include "app/net/tls/cipher.h"

struct ssl_ctx_st;
struct ssl_st;

struct own_records {
	struct record_layer records; /* its keys are NULL until OpenSSL has derived their secrets */
	enum cipher_library library; /* of the keys */
	bool counts_records;         /* OpenSSL has been seen to report the records that it seals */
};

/* Applies a value of the directive tls-records to a context. */
void own_records_configure(struct ssl_ctx_st *ctx, enum tls_records mode);
/* Watches the handshake of ssl. *own must be zeroed, and must not move. */
void own_records_begin(struct own_records *own, struct ssl_st *ssl);
/* Call this when the handshake is complete. If it returns true, the records are ready, and the
 * caller must free ssl without any more I/O: OpenSSL would use the same nonces. */
bool own_records_complete(struct own_records *own, struct ssl_st *ssl);
/* Wipes and frees the keys, if there are any. */
void own_records_free(struct own_records *own);
