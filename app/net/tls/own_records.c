/* app/net/tls/own_records.c - a server seals its session tickets with the key that we take over. So
 * each record that OpenSSL seals after it has revealed that key advances our sequence number. */
#include "app/net/tls/own_records.h"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include "proto/base/assert.h"

static struct record_key *
key_from(const SSL *ssl, enum cipher_library library, const char *hex)
{
	const SSL_CIPHER *suite = SSL_get_current_cipher(ssl);
	struct record_key *key = NULL;
	uint8_t secret[CIPHER_SECRET_MAX];
	size_t len;
	if (suite != NULL && OPENSSL_hexstr2buf_ex(secret, sizeof(secret), &len, hex, '\0') == 1)
		key = cipher_key_create(library, SSL_CIPHER_get_protocol_id(suite),
					(struct span){secret, len});
	explicit_bzero(secret, sizeof(secret));
	return key;
}

/* A line has a label, the client's random bytes and the secret (the SSLKEYLOGFILE format). */
static void
take_secret(const SSL *ssl, const char *line, enum cipher_library library)
{
	struct own_records *own = SSL_get_app_data(ssl);
	bool of_server = span_begins(span_of(line), SPAN("SERVER_TRAFFIC_SECRET_0 "));
	bool of_client = span_begins(span_of(line), SPAN("CLIENT_TRAFFIC_SECRET_0 "));
	if (own == NULL || (!of_server && !of_client))
		return;
	bool writes = of_server == (SSL_is_server(ssl) == 1);
	struct record_key **key = writes ? &own->records.write : &own->records.read;
	if (*key != NULL) /* a second key would lose the count of its records */
		return;
	*key = key_from(ssl, library, strrchr(line, ' ') + 1);
	own->library = library;
}

static void
take_secret_for_evp(const SSL *ssl, const char *line)
{
	take_secret(ssl, line, CIPHER_EVP);
}

static void
take_secret_for_best(const SSL *ssl, const char *line)
{
	take_secret(ssl, line, cipher_best_library());
}

void
own_records_configure(SSL_CTX *ctx, enum tls_records mode)
{
	if (mode == TLS_RECORDS_OPENSSL || EVP_default_properties_is_fips_enabled(NULL))
		return;
	SSL_CTX_set_keylog_callback(ctx, mode == TLS_RECORDS_EVP ? take_secret_for_evp
								 : take_secret_for_best);
}

static void /* NOLINTNEXTLINE(readability-function-size): OpenSSL decides the parameters */
count_record(int writes, int, int type, const void *, size_t, SSL *ssl, void *)
{
	struct own_records *own = SSL_get_app_data(ssl);
	if (!writes || type != SSL3_RT_HEADER)
		return;
	own->counts_records = true;
	if (own->records.write != NULL)
		own->records.write->sequence++;
}

void
own_records_begin(struct own_records *own, SSL *ssl)
{
	if (SSL_set_app_data(ssl, own) == 1)
		SSL_set_msg_callback(ssl, count_record);
	else
		ERR_clear_error();
}

static bool
limits_fragments(const SSL *ssl)
{
	uint8_t mode = SSL_SESSION_get_max_fragment_length(SSL_get_session(ssl));
	return mode >= TLSEXT_max_fragment_length_512 && mode <= TLSEXT_max_fragment_length_4096;
}

bool
own_records_complete(struct own_records *own, SSL *ssl)
{
	struct record_layer *records = &own->records;
	SSL_set_msg_callback(ssl, NULL);
	if (SSL_get_app_data(ssl) != NULL)
		SSL_set_app_data(ssl, NULL);
	if (records->read == NULL || records->write == NULL || !own->counts_records ||
	    SSL_has_pending(ssl) || limits_fragments(ssl)) {
		own_records_free(own);
		return false;
	}
	ASSERT(SSL_version(ssl) == TLS1_3_VERSION);
	records->records_max = RECORD_KEY_RECORDS_MAX;
	records->is_client = !SSL_is_server(ssl);
	return true;
}

void
own_records_free(struct own_records *own)
{
	cipher_key_free(own->records.read);
	cipher_key_free(own->records.write);
	*own = (struct own_records){0};
}
