/* tests/unit/app/net/tls/peer.h - OpenSSL or GnuTLS as the peer of a host of pair.h. The library
 * has one end of a socket pair, and peer_pump() joins the other end to a plain connection. */
#pragma once
#include <sys/socket.h>

#include <gnutls/gnutls.h>
#include <openssl/err.h>
#include <openssl/ssl.h>

#include "tests/unit/app/net/tls/pair.h"

#define PEER_CLOSED (-1000) /* close_notify; other alerts are their negated description */

struct peer_options {
	bool is_gnutls, is_server;
	enum { PEER_AES_128, PEER_AES_256, PEER_CHACHA } suite;
	unsigned tickets;     /* that a server sends */
	bool short_fragments; /* a client asks for max_fragment_length */
};

struct peer {
	struct conn *conn;
	int fd, own_fd; /* the library's, and ours */
	SSL *ssl;       /* NULL: GnuTLS */
	gnutls_session_t gnutls;
	gnutls_certificate_credentials_t credentials;
};

static void
openssl_open(struct peer *peer, const struct peer_options *o, X509 *certificate, EVP_PKEY *key)
{
	static const char *const suites[] = {"TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384",
					     "TLS_CHACHA20_POLY1305_SHA256"};
	SSL_CTX *ctx = SSL_CTX_new(o->is_server ? TLS_server_method() : TLS_client_method());
	ck_assert(SSL_CTX_use_cert_and_key(ctx, certificate, key, NULL, 1));
	ck_assert(SSL_CTX_set_ciphersuites(ctx, suites[o->suite]));
	SSL_CTX_set_num_tickets(ctx, o->tickets);
	if (o->short_fragments)
		SSL_CTX_set_tlsext_max_fragment_length(ctx, TLSEXT_max_fragment_length_512);
	peer->ssl = SSL_new(ctx);
	SSL_CTX_free(ctx);
	SSL_set_fd(peer->ssl, peer->fd);
	(o->is_server ? SSL_set_accept_state : SSL_set_connect_state)(peer->ssl);
}

static void
gnutls_open(struct peer *peer, const struct peer_options *o, X509 *certificate, EVP_PKEY *key)
{
	static const char *const suites[] = {"NORMAL:-CIPHER-ALL:+AES-128-GCM",
					     "NORMAL:-CIPHER-ALL:+AES-256-GCM",
					     "NORMAL:-CIPHER-ALL:+CHACHA20-POLY1305"};
	gnutls_datum_t der = {0}, key_der = {0}, ticket_key;
	der.size = (unsigned)i2d_X509(certificate, &der.data);
	key_der.size = (unsigned)i2d_PrivateKey(key, &key_der.data);
	gnutls_certificate_allocate_credentials(&peer->credentials);
	ck_assert_int_eq(gnutls_certificate_set_x509_key_mem(peer->credentials, &der, &key_der,
							     GNUTLS_X509_FMT_DER),
			 0);
	OPENSSL_free(der.data);
	OPENSSL_free(key_der.data);
	gnutls_init(&peer->gnutls,
		    (o->is_server ? GNUTLS_SERVER : GNUTLS_CLIENT) | GNUTLS_NONBLOCK);
	ck_assert_int_eq(gnutls_priority_set_direct(peer->gnutls, suites[o->suite], NULL), 0);
	gnutls_credentials_set(peer->gnutls, GNUTLS_CRD_CERTIFICATE, peer->credentials);
	gnutls_transport_set_int(peer->gnutls, peer->fd);
	gnutls_handshake_set_timeout(peer->gnutls, 0);
	if (o->short_fragments)
		gnutls_record_set_max_size(peer->gnutls, 512);
	if (o->is_server && o->tickets > 0) {
		gnutls_session_ticket_key_generate(&ticket_key);
		gnutls_session_ticket_enable_server(peer->gnutls, &ticket_key);
		gnutls_free(ticket_key.data);
	}
}

/* The peer shows the certificate of identity. */
static void
peer_open(struct peer *peer, const struct peer_options *o, SSL_CTX *identity, struct conn *conn)
{
	int fds[2];
	ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
	*peer = (struct peer){.conn = conn, .fd = fds[0], .own_fd = fds[1]};
	(o->is_gnutls ? gnutls_open : openssl_open)(peer, o, SSL_CTX_get0_certificate(identity),
						    SSL_CTX_get0_privatekey(identity));
}

static void
peer_free(struct peer *peer)
{
	SSL_free(peer->ssl);
	if (peer->ssl == NULL) {
		gnutls_deinit(peer->gnutls);
		gnutls_certificate_free_credentials(peer->credentials);
	}
	close(peer->fd);
	close(peer->own_fd);
}

static void
queue_bytes(struct conn *conn, const uint8_t *bytes, size_t len)
{
	uint8_t *at, *end;
	for (size_t done = 0, part; done < len; done += part) {
		ck_assert(conn_room(conn, 1, &at, &end));
		part = RTE_MIN(len - done, (size_t)(end - at));
		conn_commit(conn, (uint8_t *)mempcpy(at, bytes + done, part));
	}
}

static void
peer_pump(struct peer *peer)
{
	uint8_t bytes[4096];
	struct span input;
	ssize_t len;
	while ((len = read(peer->own_fd, bytes, sizeof(bytes))) > 0)
		queue_bytes(peer->conn, bytes, (size_t)len);
	while ((input = conn_peek(peer->conn)).len > 0 &&
	       (len = write(peer->own_fd, input.at, input.len)) > 0)
		conn_consume(peer->conn, (uint32_t)len);
}

/* Returns whether the handshake is complete. */
static bool
peer_handshake(struct peer *peer)
{
	peer_pump(peer);
	int result =
		peer->ssl != NULL ? SSL_do_handshake(peer->ssl) : gnutls_handshake(peer->gnutls);
	peer_pump(peer);
	if (peer->ssl != NULL)
		ck_assert(result == 1 || SSL_get_error(peer->ssl, result) == SSL_ERROR_WANT_READ);
	else
		ck_assert_msg(!gnutls_error_is_fatal(result), "%s", gnutls_strerror(result));
	return result == (peer->ssl != NULL);
}

/* Writes one record, which is padded to about padded bytes. */
static void
peer_write(struct peer *peer, const uint8_t *bytes, size_t len, size_t padded)
{
	if (peer->ssl != NULL) {
		ck_assert(SSL_set_block_padding(peer->ssl, padded));
		ck_assert_int_eq(SSL_write(peer->ssl, bytes, (int)len), len);
	} else {
		size_t max = gnutls_record_get_max_size(peer->gnutls) -
			     gnutls_record_overhead_size(peer->gnutls);
		size_t padding = padded > len ? RTE_MIN(padded - len, max) : 0;
		ck_assert_int_eq(gnutls_record_send2(peer->gnutls, bytes, len, padding, 0), len);
	}
}

/* Returns the length of a record's data, 0 if there is none yet, or the alert that has arrived. */
static int
peer_read(struct peer *peer, uint8_t *to, int room)
{
	peer_pump(peer);
	if (peer->ssl != NULL) {
		int len = SSL_read(peer->ssl, to, room), error = SSL_get_error(peer->ssl, len);
		if (len > 0 || error == SSL_ERROR_WANT_READ)
			return RTE_MAX(len, 0);
		if (error == SSL_ERROR_ZERO_RETURN)
			return PEER_CLOSED;
		int reason = ERR_GET_REASON(ERR_get_error());
		ck_assert_int_gt(reason, SSL_AD_REASON_OFFSET);
		return SSL_AD_REASON_OFFSET - reason;
	}
	int len = (int)gnutls_record_recv(peer->gnutls, to, (size_t)room);
	if (len == GNUTLS_E_FATAL_ALERT_RECEIVED)
		return -(int)gnutls_alert_get(peer->gnutls);
	ck_assert_msg(len >= 0 || len == GNUTLS_E_AGAIN, "%s", gnutls_strerror(len));
	return len == 0 ? PEER_CLOSED : RTE_MAX(len, 0);
}

static void
peer_update_key(struct peer *peer, bool requests)
{
	int type = requests ? SSL_KEY_UPDATE_REQUESTED : SSL_KEY_UPDATE_NOT_REQUESTED;
	if (peer->ssl != NULL)
		ck_assert(SSL_key_update(peer->ssl, type) && SSL_do_handshake(peer->ssl) == 1);
	else
		ck_assert(!gnutls_session_key_update(peer->gnutls, requests ? GNUTLS_KU_PEER : 0));
}

static void
peer_send_ticket(struct peer *peer)
{
	if (peer->ssl != NULL)
		ck_assert(SSL_new_session_ticket(peer->ssl) && SSL_do_handshake(peer->ssl) == 1);
	else
		ck_assert_int_eq(gnutls_session_ticket_send(peer->gnutls, 2, 0), 0);
}

static void
peer_shut_down(struct peer *peer)
{
	if (peer->ssl != NULL)
		ck_assert_int_ge(SSL_shutdown(peer->ssl), 0);
	else
		ck_assert_int_eq(gnutls_bye(peer->gnutls, GNUTLS_SHUT_WR), 0);
}

/* OpenSSL has no function for this, so it gets a damaged record. */
static void
peer_send_bad_record_mac(struct peer *peer)
{
	uint8_t record[5 + 32] = {23, 3, 3, 0, 32};
	if (peer->ssl == NULL) {
		gnutls_alert_send(peer->gnutls, GNUTLS_AL_FATAL, GNUTLS_A_BAD_RECORD_MAC);
		return;
	}
	ck_assert_int_eq(write(peer->own_fd, record, sizeof(record)), sizeof(record));
	ck_assert_int_lt(SSL_read(peer->ssl, record, 1), 0);
	ERR_clear_error();
}
