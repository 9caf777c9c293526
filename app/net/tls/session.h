/* app/net/tls/session.h - the cryptographic state of one connection, without any I/O.
 *
 *     session->input --> tls_session_handshake(), tls_session_read() --> plain text
 *     plain text     --> tls_session_write()                         --> session->write()
 *
 * Any of these may call write(), for handshake messages or an alert. One thread at a time may use a
 * session, which must not move while it is open.
 *
 * OpenSSL does the handshake. If the node then takes over the records (own_records.h), OpenSSL's
 * state is freed, and tls_session_unseal() and tls_session_seal() replace reading and writing.
 */
#pragma once
#include <stddef.h>

#include "app/net/tls/context.h"
#include "app/net/tls/own_records.h"
#include "proto/base/span.h"

/* Why a connection has failed. INFO counts all but the first, as tls_failed_NAME. */
enum tls_failure {
	TLS_NO_FAILURE,
	TLS_FAILED_PLAIN_TEXT,      /* the peer does not speak TLS */
	TLS_FAILED_NO_CERTIFICATE,  /* it has to show one */
	TLS_FAILED_BAD_CERTIFICATE, /* we do not trust its certificate */
	TLS_FAILED_ALERT,           /* it has refused us */
	TLS_FAILED_PROTOCOL,        /* no common version or cipher, or a damaged record */
	TLS_FAILED_CLOSED,          /* the connection has ended during the handshake */
	TLS_FAILED_TIMEOUT,         /* of the handshake */
	TLS_FAILED_NO_MEMORY,
	TLS_FAILED_KEY_UPDATES, /* the peer has sent too many */
	TLS_FAILURE_COUNT,
};

enum tls_status {
	TLS_DONE,
	TLS_NEEDS_INPUT,
	TLS_NEEDS_ROOM, /* write() has not taken everything */
	TLS_PEER_DONE,  /* close_notify */
	TLS_BROKEN,     /* see session->failure */
};

struct tls_session {
	struct ssl_st *ssl; /* NULL: not open, or the node has taken over */
	struct own_records own;
	struct span input; /* bytes from the peer; the calls advance it */
	/* Takes bytes for the peer, and returns how many it has taken. */
	size_t (*write)(struct tls_session *session, struct span bytes);
	struct x509_st *peer;                    /* its certificate, if that is verified */
	struct stack_st_GENERAL_NAME *alt_names; /* of a verified client, decoded; NULL: none */
	bool resumed;
	bool got_key_update; /* reading or unsealing sets it, and the caller clears it */
	enum tls_failure failure;
	unsigned long error; /* OpenSSL's code for the failure; 0: none */
};

/* Returns false without memory. host is sent as SNI, unless it is empty or an address. */
bool tls_session_open(struct tls_session *session, struct tls_context *context, enum tls_role role,
		      const char *host);
/* Frees OpenSSL's state and the keys, if there are any. It sends nothing. */
void tls_session_close(struct tls_session *session);

static inline bool
tls_session_has_own_records(const struct tls_session *session)
{
	return session->ssl == NULL && session->own.records.read != NULL;
}

static inline bool
tls_session_is_open(const struct tls_session *session)
{
	return session->ssl != NULL || tls_session_has_own_records(session);
}

/* Continues the handshake. After TLS_DONE, what remains of the input begins with a record. */
enum tls_status tls_session_handshake(struct tls_session *session);
/* These find names in the peer's certificate, if the finished handshake has verified one. They
 * allocate nothing, and a name is valid until tls_session_close(). *cursor begins at 0. */
bool tls_session_common_name(const struct tls_session *session, struct span *name);
bool tls_session_next_uri(const struct tls_session *session, unsigned *cursor, struct span *uri);
/* Decrypts at most one record. With TLS_DONE, *len is the number of bytes, which is not 0. */
enum tls_status tls_session_read(struct tls_session *session, uint8_t *to, size_t room,
				 size_t *len);
enum tls_status tls_session_write(struct tls_session *session, struct span bytes);
/* Decrypts one whole record in place. With TLS_DONE, *data lies inside it and is not empty. */
enum tls_status tls_session_unseal(struct tls_session *session, uint8_t *record, size_t size,
				   struct span *data);
/* Sends a KeyUpdate if one is due. Call it before each tls_session_seal(). */
enum tls_status tls_session_renew_key(struct tls_session *session);
/* Encrypts in place, as record_seal() does. The caller sends the record only with TLS_DONE. */
enum tls_status tls_session_seal(struct tls_session *session, uint8_t *record, size_t len);
/* Sends close_notify. */
void tls_session_shut_down(struct tls_session *session);

/* Returns the NAME of tls_failed_NAME. */
const char *tls_failure_name(enum tls_failure failure);
/* Describes the failure for the log. Call it before tls_session_close(). */
void tls_session_explain(const struct tls_session *session, char *text, size_t size);
