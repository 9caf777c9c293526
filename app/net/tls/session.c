/* app/net/tls/session.c - OpenSSL reads and writes through a BIO of our own, which needs no
 * buffers.
 *
 * OpenSSL's queue of errors belongs to the thread, and must be empty before a call. It is cleared
 * after each failure here, because clearing it before each record would be slow.
 */
#include "app/net/tls/session.h"

#include <stdio.h>
#include <string.h>

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "proto/base/address.h"
#include "proto/base/assert.h"

/* ---- the BIO ---- */

static int
bio_read(BIO *bio, char *to, size_t room, size_t *len)
{
	struct span *input = &((struct tls_session *)BIO_get_data(bio))->input;
	BIO_clear_retry_flags(bio);
	*len = input->len < room ? input->len : room;
	if (*len == 0) {
		BIO_set_retry_read(bio);
		return 0;
	}
	memcpy(to, input->at, *len);
	*input = (struct span){input->at + *len, input->len - *len};
	return 1;
}

static int
bio_write(BIO *bio, const char *from, size_t size, size_t *len)
{
	struct tls_session *session = BIO_get_data(bio);
	BIO_clear_retry_flags(bio);
	*len = session->write(session, (struct span){(const uint8_t *)from, size});
	if (*len == 0)
		BIO_set_retry_write(bio);
	return *len > 0;
}

static long
bio_control(BIO *, int command, long, void *)
{
	return command == BIO_CTRL_FLUSH;
}

/* A process needs one table of BIO functions, which outlives all sessions. */
static BIO_METHOD **
bio_method(void)
{
	/* NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): set once */
	static BIO_METHOD *method;
	return &method;
}

static void
create_bio_method(void)
{
	BIO_METHOD *method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "pollis");
	if (method == NULL)
		return;
	BIO_meth_set_read_ex(method, bio_read);
	BIO_meth_set_write_ex(method, bio_write);
	BIO_meth_set_ctrl(method, bio_control);
	*bio_method() = method;
}

static BIO *
bio_create(struct tls_session *session)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	pthread_once(&once, create_bio_method);
	BIO *bio = *bio_method() != NULL ? BIO_new(*bio_method()) : NULL;
	if (bio != NULL) {
		BIO_set_data(bio, session);
		BIO_set_init(bio, 1);
	}
	return bio;
}

/* ---- life ---- */

bool
tls_session_open(struct tls_session *session, struct tls_context *context, enum tls_role role,
		 const char *host)
{
	struct address address;
	session->ssl = tls_context_begin(context, role);
	BIO *bio = session->ssl != NULL ? bio_create(session) : NULL;
	if (bio == NULL) {
		session->failure = TLS_FAILED_NO_MEMORY;
		ERR_clear_error();
		return false;
	}
	SSL_set_bio(session->ssl, bio, bio);
	own_records_begin(&session->own, session->ssl);
	if (host[0] != '\0' && !address_parse(span_of(host), &address) &&
	    SSL_set_tlsext_host_name(session->ssl, host) != 1)
		ERR_clear_error(); /* the name is too long for SNI; most servers need none */
	return true;
}

void
tls_session_close(struct tls_session *session)
{
	SSL_free(session->ssl);
	own_records_free(&session->own);
	X509_free(session->peer);
	GENERAL_NAMES_free(session->alt_names);
	session->ssl = NULL;
	session->peer = NULL;
	session->alt_names = NULL;
}

/* ---- the peer's names ---- */

/* A resumed session has the certificate and the result of its first handshake. */
static void
keep_peer(struct tls_session *session)
{
	bool verified = SSL_get_verify_result(session->ssl) == X509_V_OK;
	X509 *peer = verified ? SSL_get1_peer_certificate(session->ssl) : NULL;
	session->peer = peer;
	if (peer != NULL && SSL_is_server(session->ssl))
		session->alt_names = X509_get_ext_d2i(peer, NID_subject_alt_name, NULL, NULL);
}

/* The length comes from the certificate, so "admin\0x" is not "admin". */
static struct span
bytes_of(const ASN1_STRING *string)
{
	return (struct span){ASN1_STRING_get0_data(string), (size_t)ASN1_STRING_length(string)};
}

bool
tls_session_common_name(const struct tls_session *session, struct span *name)
{
	const X509 *peer = session->peer;
	const X509_NAME *subject = peer != NULL ? X509_get_subject_name(peer) : NULL;
	int at = subject != NULL ? X509_NAME_get_index_by_NID(subject, NID_commonName, -1) : -1;
	if (at < 0)
		return false;
	*name = bytes_of(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
	return name->len > 0;
}

bool
tls_session_next_uri(const struct tls_session *session, unsigned *cursor, struct span *uri)
{
	while ((int)*cursor < sk_GENERAL_NAME_num(session->alt_names)) {
		const GENERAL_NAME *name = sk_GENERAL_NAME_value(session->alt_names, (int)*cursor);
		++*cursor;
		if (name->type != GEN_URI)
			continue;
		*uri = bytes_of(name->d.uniformResourceIdentifier);
		if (uri->len > 0)
			return true;
	}
	return false;
}

/* ---- failures ---- */

static enum tls_failure
failure_of(unsigned long error, bool in_handshake)
{
	int reason = ERR_GET_REASON(error);
	if (reason == ERR_R_MALLOC_FAILURE)
		return TLS_FAILED_NO_MEMORY;
	if (ERR_GET_LIB(error) != ERR_LIB_SSL)
		return TLS_FAILED_PROTOCOL;
	switch (reason) {
	case SSL_R_WRONG_VERSION_NUMBER:
	case SSL_R_HTTP_REQUEST:
	case SSL_R_HTTPS_PROXY_REQUEST:
		return in_handshake ? TLS_FAILED_PLAIN_TEXT : TLS_FAILED_PROTOCOL;
	case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
		return TLS_FAILED_NO_CERTIFICATE;
	case SSL_R_CERTIFICATE_VERIFY_FAILED:
		return TLS_FAILED_BAD_CERTIFICATE;
	default:
		return reason >= SSL_AD_REASON_OFFSET && reason <= SSL_AD_REASON_OFFSET + UINT8_MAX
			       ? TLS_FAILED_ALERT
			       : TLS_FAILED_PROTOCOL;
	}
}

/* result is what OpenSSL's call has returned. */
static enum tls_status
status_of(struct tls_session *session, int result, bool in_handshake)
{
	if (result > 0)
		return TLS_DONE;
	switch (SSL_get_error(session->ssl, result)) {
	case SSL_ERROR_WANT_READ:
		return TLS_NEEDS_INPUT;
	case SSL_ERROR_WANT_WRITE:
		return TLS_NEEDS_ROOM;
	case SSL_ERROR_ZERO_RETURN:
		return TLS_PEER_DONE;
	default:
		session->error = ERR_peek_last_error();
		session->failure = failure_of(session->error, in_handshake);
		ERR_clear_error();
		return TLS_BROKEN;
	}
}

static const struct {
	const char *name, *text;
} failures[TLS_FAILURE_COUNT] = {
	[TLS_NO_FAILURE] = {"none", "no error"},
	[TLS_FAILED_PLAIN_TEXT] = {"plain_text", "the peer does not use TLS"},
	[TLS_FAILED_NO_CERTIFICATE] = {"no_certificate", "the peer has sent no certificate"},
	[TLS_FAILED_BAD_CERTIFICATE] = {"bad_certificate",
					"the peer's certificate is not accepted"},
	[TLS_FAILED_ALERT] = {"alert", "the peer has refused the connection"},
	[TLS_FAILED_PROTOCOL] = {"protocol", "TLS protocol error"},
	[TLS_FAILED_CLOSED] = {"closed", "the connection was closed during the TLS handshake"},
	[TLS_FAILED_TIMEOUT] = {"timeout", "the TLS handshake has timed out"},
	[TLS_FAILED_NO_MEMORY] = {"no_memory", "out of memory"},
	[TLS_FAILED_KEY_UPDATES] = {"key_updates", "the peer updates its key too often"},
};

const char *
tls_failure_name(enum tls_failure failure)
{
	ASSERT(failure < TLS_FAILURE_COUNT);
	return failures[failure].name;
}

void
tls_session_explain(const struct tls_session *session, char *text, size_t size)
{
	const char *detail = session->error != 0 ? ERR_reason_error_string(session->error) : NULL;
	if (session->failure == TLS_FAILED_BAD_CERTIFICATE)
		detail = X509_verify_cert_error_string(SSL_get_verify_result(session->ssl));
	snprintf(text, size, "%s%s%s", failures[session->failure].text, detail != NULL ? ": " : "",
		 detail != NULL ? detail : "");
}

/* ---- the handshake ---- */

static void /* NOLINTNEXTLINE(readability-function-size): OpenSSL decides the parameters */
watch_message(int writes, int, int type, const void *bytes, size_t len, SSL *, void *arg)
{
	struct tls_session *session = arg;
	if (!writes && type == SSL3_RT_HANDSHAKE && len > 0 &&
	    *(const uint8_t *)bytes == SSL3_MT_KEY_UPDATE)
		session->got_key_update = true;
}

static void
end_handshake(struct tls_session *session)
{
	keep_peer(session);
	session->resumed = SSL_session_reused(session->ssl) == 1;
	if (own_records_complete(&session->own, session->ssl)) {
		/* Otherwise OpenSSL would take the session out of its cache. */
		SSL_set_shutdown(session->ssl, SSL_SENT_SHUTDOWN | SSL_RECEIVED_SHUTDOWN);
		SSL_free(session->ssl);
		session->ssl = NULL;
	} else {
		SSL_free_buffers(session->ssl);
		SSL_set_read_ahead(session->ssl, 1); /* one read for each record instead of two */
		SSL_set_msg_callback(session->ssl, watch_message);
		SSL_set_msg_callback_arg(session->ssl, session);
	}
	ERR_clear_error(); /* a certificate's check may have left some */
}

enum tls_status
tls_session_handshake(struct tls_session *session)
{
	enum tls_status status = status_of(session, SSL_do_handshake(session->ssl), true);
	if (status == TLS_PEER_DONE) {
		session->failure = TLS_FAILED_CLOSED;
		return TLS_BROKEN;
	}
	if (status == TLS_DONE)
		end_handshake(session);
	return status;
}

/* ---- OpenSSL's records ---- */

enum tls_status
tls_session_read(struct tls_session *session, uint8_t *to, size_t room, size_t *len)
{
	return status_of(session, SSL_read_ex(session->ssl, to, room, len), false);
}

enum tls_status
tls_session_write(struct tls_session *session, struct span bytes)
{
	size_t len;
	return status_of(session, SSL_write_ex(session->ssl, bytes.at, bytes.len, &len), false);
}

/* ---- the node's own records ---- */

/* These are OpenSSL's codes for the same failures, so that the log does not depend on who does the
 * records. */
static const int reasons[] = {
	[RECORD_PEER_ALERT] = SSL_AD_REASON_OFFSET,
	[RECORD_BAD_MAC] = SSL_R_DECRYPTION_FAILED_OR_BAD_RECORD_MAC,
	[RECORD_OVERFLOW] = SSL_R_ENCRYPTED_LENGTH_TOO_LONG,
	[RECORD_BAD_TYPE] = SSL_R_BAD_RECORD_TYPE,
	[RECORD_EMPTY] = SSL_R_BAD_LENGTH,
	[RECORD_INTERLEAVED] = SSL_R_MIXED_HANDSHAKE_AND_NON_HANDSHAKE_DATA,
	[RECORD_BAD_MESSAGE] = SSL_R_UNEXPECTED_MESSAGE,
	[RECORD_BAD_LENGTH] = SSL_R_LENGTH_MISMATCH,
	[RECORD_BAD_UPDATE] = SSL_R_BAD_KEY_UPDATE,
	[RECORD_UPDATE_INSIDE] = SSL_R_NOT_ON_RECORD_BOUNDARY,
	[RECORD_CIPHER_FAILED] = ERR_R_MALLOC_FAILURE,
};

static void
send_alert(struct tls_session *session, enum record_status status)
{
	uint8_t record[RECORD_ALERT_SIZE];
	if (record_seal_alert(&session->own.records, status, record))
		session->write(session, (struct span){record, sizeof(record)});
}

static enum tls_status
break_off(struct tls_session *session, enum record_status status)
{
	int alert = status == RECORD_PEER_ALERT ? session->own.records.peer_alert : 0;
	session->error = ERR_PACK(ERR_LIB_SSL, 0, reasons[status] + alert);
	session->failure = failure_of(session->error, false);
	send_alert(session, status);
	return TLS_BROKEN;
}

enum tls_status
tls_session_unseal(struct tls_session *session, uint8_t *record, size_t size, struct span *data)
{
	enum record_status status = record_open(&session->own.records, record, size, data);
	if (status == RECORD_DATA)
		return TLS_DONE;
	if (status == RECORD_NO_DATA) {
		session->got_key_update |= session->own.records.read->sequence == 0;
		return TLS_NEEDS_INPUT;
	}
	return status == RECORD_PEER_DONE ? TLS_PEER_DONE : break_off(session, status);
}

enum tls_status
tls_session_renew_key(struct tls_session *session)
{
	uint8_t record[RECORD_UPDATE_SIZE];
	if (!record_update_is_due(&session->own.records))
		return TLS_DONE;
	if (!record_seal_update(&session->own.records, record))
		return break_off(session, RECORD_CIPHER_FAILED);
	size_t taken = session->write(session, (struct span){record, sizeof(record)});
	return taken == sizeof(record) ? TLS_DONE : TLS_NEEDS_ROOM;
}

enum tls_status
tls_session_seal(struct tls_session *session, uint8_t *record, size_t len)
{
	return record_seal(&session->own.records, record, len)
		       ? TLS_DONE
		       : break_off(session, RECORD_CIPHER_FAILED);
}

void
tls_session_shut_down(struct tls_session *session)
{
	if (tls_session_has_own_records(session))
		send_alert(session, RECORD_PEER_DONE);
	else if (SSL_shutdown(session->ssl) < 0)
		ERR_clear_error();
}
