/* tests/unit/app/net/tls/test_record.c - proto/tls with each cipher library, against the records of
 * RFC 8448 and the rules of RFC 8446 4.6, 5 and 6. */
#include <openssl/crypto.h>
#include <openssl/evp.h>

#include "app/net/tls/cipher.h"
#include "proto/base/bytes.h"
#include "tests/unit/runner.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

/* RFC 8448 3, "Simple 1-RTT Handshake". Both sides send the bytes 0 to 49, and close_notify. */
#define CLIENT_SECRET "9e40646ce79a7f9dc05af8889bce6552875afa0b06df0087f792ebb7c17504a5"
#define CLIENT_KEY    "17422dda596ed5d9acd890e3c63f5051"
#define CLIENT_IV     "5b78923dee08579033e523d9"
#define CLIENT_DATA                                                                                \
	"1703030043a23f7054b62c94d0affafe8228ba55cbefacea42f914aa66bcab3f2b9819a8a5b46b395bd54a"   \
	"9a20441e2b62974e1f5a6292a2977014bd1e3deae63aeebb21694915e4"
#define CLIENT_ALERT  "1703030013c9872760655666b74d7ff1153efd6db6d0b0e3"
#define SERVER_SECRET "a11af9f05531f856ad47116b45a950328204b4f44bfb6b3a4b4f1f3fcb631643"
#define SERVER_TICKET                                                                              \
	"17030300de3a6b8f90414a97d6959c3487680de5134a2b240e6cffac116e95d41d6af8f6b580dcf3d11d63"   \
	"c758db289a015940252f55713e061dc13e078891a38efbcf5753ad8ef170ad3c7353d16d9da773b9ca7f2b"   \
	"9fa1b6c0d4a3d03f75e09c30ba1e62972ac46f75f7b981be63439b2999ce13064615139891d5e4c5b406f1"   \
	"6e3fc181a77ca475840025db2f0a77f81b5ab05b94c01346755f69232c86519d86cbeeac87aac347d143f9"   \
	"605d64f650db4d023e70e952ca49fe5137121c74bc2697687e248746d6df353005f3bce18696129c815355"   \
	"6b3b6c6779b37bf15985684f"
#define SERVER_DATA                                                                                \
	"17030300432e937e11ef4ac740e538ad36005fc4a46932fc3225d05f82aa1b36e30efaf97d90e6dffc602d"   \
	"cb501a59a8fcc49c4bf2e5f0a21c0047c2abf332540dd032e167c2955d"
#define SERVER_ALERT "1703030013b58fd67166ebf599d24720cfbe7efa7a8864a9"
#define DATA_LEN     50

struct bytes {
	uint8_t at[RECORD_CONTENT_MAX + 512];
	size_t len;
};

static struct bytes
hex(const char *text)
{
	struct bytes bytes = {0};
	if (text[0] != '\0')
		ck_assert(OPENSSL_hexstr2buf_ex(bytes.at, sizeof(bytes.at), &bytes.len, text, ' '));
	return bytes;
}

static struct record_key *
key_of(enum cipher_library library, const char *text)
{
	struct bytes secret = hex(text);
	struct record_key *key = cipher_key_create(library, CIPHER_AES_128_GCM_SHA256,
						   (struct span){secret.at, secret.len});
	ck_assert_ptr_nonnull(key);
	return key;
}

static struct record_layer
layer_of(enum cipher_library library, const char *reads, const char *writes, bool is_client)
{
	return (struct record_layer){key_of(library, reads), key_of(library, writes),
				     RECORD_KEY_RECORDS_MAX, is_client};
}

static void
layer_free(struct record_layer *layer)
{
	cipher_key_free(layer->read);
	cipher_key_free(layer->write);
}

static enum record_status
open_hex(struct record_layer *layer, const char *text)
{
	struct bytes record = hex(text);
	struct span data;
	enum record_status status = record_open(layer, record.at, record.len, &data);
	if (status == RECORD_DATA) {
		ck_assert_uint_eq(data.len, DATA_LEN);
		for (size_t i = 0; i < data.len; i++)
			ck_assert_uint_eq(data.at[i], i);
	}
	return status;
}

static void
check_sealed(struct record_layer *layer, const char *data, const char *alert)
{
	struct bytes expected = hex(data);
	uint8_t record[DATA_LEN + RECORD_OVERHEAD];
	for (uint8_t i = 0; i < DATA_LEN; i++)
		record[RECORD_HEADER_SIZE + i] = i;
	ck_assert(record_seal(layer, record, DATA_LEN));
	ck_assert_mem_eq(record, expected.at, sizeof(record));
	expected = hex(alert);
	ck_assert(record_seal_alert(layer, RECORD_PEER_DONE, record));
	ck_assert_mem_eq(record, expected.at, RECORD_ALERT_SIZE);
	ck_assert(!record_seal_alert(layer, RECORD_BAD_MAC, record));
}

START_TEST(the_records_of_rfc_8448_are_sealed_and_opened)
{
	for (unsigned library = CIPHER_EVP; library <= cipher_best_library(); library++) {
		struct record_layer client = layer_of(library, SERVER_SECRET, CLIENT_SECRET, true);
		struct record_layer server = layer_of(library, CLIENT_SECRET, SERVER_SECRET, false);
		ck_assert_int_eq(open_hex(&client, SERVER_TICKET), RECORD_NO_DATA);
		ck_assert_int_eq(open_hex(&client, SERVER_DATA), RECORD_DATA);
		ck_assert_int_eq(open_hex(&client, SERVER_ALERT), RECORD_PEER_DONE);
		ck_assert_int_eq(open_hex(&server, CLIENT_DATA), RECORD_DATA);
		ck_assert_int_eq(open_hex(&server, CLIENT_ALERT), RECORD_PEER_DONE);
		check_sealed(&client, CLIENT_DATA, CLIENT_ALERT);
		server.write->sequence = 1; /* the ticket */
		check_sealed(&server, SERVER_DATA, SERVER_ALERT);
		layer_free(&client);
		layer_free(&server);
	}
}
END_TEST

START_TEST(a_changed_replayed_or_skipped_record_is_refused)
{
	for (unsigned library = CIPHER_EVP; library <= cipher_best_library(); library++) {
		struct record_layer layer = layer_of(library, CLIENT_SECRET, SERVER_SECRET, false);
		const struct record_layer fresh = layer;
		const struct bytes good = hex(CLIENT_DATA);
		struct span data;
		for (size_t bit = 8; bit < good.len * 8; bit++) {
			struct bytes record = good;
			record.at[bit / 8] ^= (uint8_t)(1 << bit % 8);
			size_t size = RECORD_HEADER_SIZE + load_be16(record.at + 3);
			bool overflows = size > RECORD_CONTENT_MAX + RECORD_OVERHEAD;
			ck_assert_int_eq(record_open(&layer, record.at, size, &data),
					 overflows ? RECORD_OVERFLOW : RECORD_BAD_MAC);
			layer = fresh;
			layer.read->sequence = 0;
		}
		ck_assert_int_eq(open_hex(&layer, CLIENT_DATA), RECORD_DATA);
		ck_assert_int_eq(open_hex(&layer, CLIENT_DATA), RECORD_BAD_MAC);
		layer = fresh;
		layer.read->sequence = 0;
		ck_assert_int_eq(open_hex(&layer, CLIENT_ALERT), RECORD_BAD_MAC);
		layer_free(&layer);
	}
}
END_TEST

/* Encrypts a TLSInnerPlaintext with the client's key of RFC 8448, without the code under test. */
static struct bytes
encrypted(const struct bytes *inner, uint64_t sequence)
{
	struct bytes record = hex("17 03 03"), key = hex(CLIENT_KEY), nonce = hex(CLIENT_IV);
	EVP_CIPHER_CTX *evp = EVP_CIPHER_CTX_new();
	int len;
	for (unsigned i = 0; i < 8; i++)
		nonce.at[11 - i] ^= (uint8_t)(sequence >> 8 * i);
	store_be16(record.at + 3, (uint16_t)(inner->len + 16));
	ck_assert(EVP_EncryptInit(evp, EVP_aes_128_gcm(), key.at, nonce.at));
	ck_assert(EVP_EncryptUpdate(evp, NULL, &len, record.at, 5));
	ck_assert(EVP_EncryptUpdate(evp, record.at + 5, &len, inner->at, (int)inner->len));
	ck_assert(EVP_EncryptFinal(evp, record.at + 5 + inner->len, &len));
	ck_assert(EVP_CIPHER_CTX_ctrl(evp, EVP_CTRL_AEAD_GET_TAG, 16, record.at + 5 + inner->len));
	EVP_CIPHER_CTX_free(evp);
	record.len = 5 + inner->len + 16;
	return record;
}

/* The layer must write with the client's key. alert 0: none may be sent. */
static void
check_alert(struct record_layer *layer, enum record_status status, uint8_t alert)
{
	uint8_t record[RECORD_ALERT_SIZE];
	ck_assert_int_eq(record_seal_alert(layer, status, record), alert != 0);
	struct bytes expected = encrypted(&(struct bytes){{2, alert, 21}, 3}, 0);
	if (alert != 0)
		ck_assert_mem_eq(record, expected.at, sizeof(record));
}

#define TICKET "04 00 00 0e 00 00 00 1e 00 00 00 00 00 00 01 aa 00 00 "

/* Each record is its content, type and padding. All but the last must have no data. */
static const struct {
	const char *records[3];
	bool to_client;
	enum record_status status;
	uint8_t alert;
} cases[] = {
	/* clang-format off */
	{{"17", "17 00 00", "00 17 00"}, false, RECORD_DATA},
	{{""}, false, RECORD_BAD_TYPE, 10},
	{{"00 00 00"}, false, RECORD_BAD_TYPE, 10},
	{{"01 14"}, false, RECORD_BAD_TYPE, 10}, /* change_cipher_spec */
	{{"01 18"}, false, RECORD_BAD_TYPE, 10},
	{{"15 00"}, false, RECORD_EMPTY, 10},
	{{"16 00"}, true, RECORD_EMPTY, 10},
	{{"01 15"}, false, RECORD_BAD_LENGTH, 50},
	{{"01 00 01 00 15"}, false, RECORD_BAD_LENGTH, 50},
	{{"01 5a 15", "01 00 15 00"}, false, RECORD_PEER_DONE}, /* user_canceled first */
	{{"02 50 15"}, false, RECORD_PEER_ALERT},
	{{"01 fe 15"}, false, RECORD_PEER_ALERT}, /* unknown, and called a warning */
	{{TICKET TICKET "04 00 16", "00 0e 00 00 00 1e 00 00 00 00 00 00 01 aa 00 00 16", "61 17"},
	 true, RECORD_DATA},
	{{TICKET "16"}, false, RECORD_BAD_MESSAGE, 10},
	{{"04 00 00 0d 16"}, true, RECORD_BAD_LENGTH, 50},
	{{"04 ff ff ff 16"}, true, RECORD_BAD_LENGTH, 50},
	{{"04 16", "61 17"}, true, RECORD_INTERLEAVED, 10},
	{{"04 00 00 0e 00 16", "17"}, true, RECORD_INTERLEAVED, 10},
	{{"18 00 00 01 16", "01 00 15"}, false, RECORD_INTERLEAVED, 10},
	{{"01 00 00 00 16"}, false, RECORD_BAD_MESSAGE, 10}, /* ClientHello */
	{{"0d 00 00 03 00 00 00 16"}, true, RECORD_BAD_MESSAGE, 10}, /* CertificateRequest */
	{{"18 00 00 00 16"}, false, RECORD_BAD_LENGTH, 50},
	{{"18 00 00 02 00 00 16"}, false, RECORD_BAD_LENGTH, 50},
	{{"18 00 00 01 02 16"}, false, RECORD_BAD_UPDATE, 47},
	{{"18 00 00 01 00 18 16"}, false, RECORD_UPDATE_INSIDE, 10},
	/* After a KeyUpdate the old key is refused. */
	{{"18 00 16", "00 01 01 16 00", "61 17"}, false, RECORD_BAD_MAC, 20},
	{{TICKET "18 00 00 01 00 16", "61 17"}, true, RECORD_BAD_MAC, 20},
	/* clang-format on */
};

START_TEST(each_kind_of_content_gets_its_status_and_alert)
{
	for (unsigned library = CIPHER_EVP; library <= cipher_best_library(); library++)
		for (size_t i = 0; i < COUNT(cases); i++) {
			struct record_layer layer =
				layer_of(library, CLIENT_SECRET, CLIENT_SECRET, cases[i].to_client);
			enum record_status status = RECORD_NO_DATA;
			struct span data;
			for (size_t r = 0; r < 3 && cases[i].records[r] != NULL; r++) {
				struct bytes inner = hex(cases[i].records[r]);
				struct bytes record = encrypted(&inner, r);
				ck_assert_msg(status == RECORD_NO_DATA, "case %zu: %d", i, status);
				status = record_open(&layer, record.at, record.len, &data);
			}
			ck_assert_msg(status == cases[i].status, "case %zu: %d", i, status);
			if (status == RECORD_DATA)
				ck_assert_uint_eq(data.len, 1);
			else if (status != RECORD_PEER_DONE)
				check_alert(&layer, status, cases[i].alert);
			layer_free(&layer);
		}
}
END_TEST

START_TEST(headers_and_lengths_are_checked)
{
	static const struct {
		const char *record;
		enum record_status status;
		uint8_t alert;
	} headers[] = {
		{"14 03 03 00 01 01", RECORD_BAD_TYPE, 10},
		{"15 03 03 00 02 01 00", RECORD_BAD_TYPE, 10}, /* a forged close_notify */
		{"17 03 03 00 00", RECORD_BAD_MAC, 20},
		{"17 03 03 00 01 17", RECORD_BAD_MAC, 20},
		{"17 03 03 41 01", RECORD_OVERFLOW, 22},
		{"17 03 03 ff ff", RECORD_OVERFLOW, 22},
	};
	for (size_t i = 0; i < COUNT(headers); i++) {
		struct record_layer layer =
			layer_of(CIPHER_EVP, CLIENT_SECRET, CLIENT_SECRET, true);
		ck_assert_int_eq(open_hex(&layer, headers[i].record), headers[i].status);
		check_alert(&layer, headers[i].status, headers[i].alert);
		layer_free(&layer);
	}
}
END_TEST

START_TEST(padding_counts_towards_the_limit_and_all_sequence_bits_count)
{
	for (unsigned library = CIPHER_EVP; library <= cipher_best_library(); library++) {
		struct record_layer layer = layer_of(library, CLIENT_SECRET, CLIENT_SECRET, false);
		struct bytes inner = hex("61 17"), record;
		struct span data;
		inner.len = 16384 + 1;
		for (uint64_t sequence = 0xff; sequence != 0; sequence <<= 8) {
			layer.read->sequence = sequence;
			record = encrypted(&inner, sequence);
			ck_assert_int_eq(record_open(&layer, record.at, record.len, &data),
					 RECORD_DATA);
			ck_assert(span_equal(data, SPAN("a")));
		}
		inner.len++;
		record = encrypted(&inner, layer.read->sequence);
		ck_assert_int_eq(record_open(&layer, record.at, record.len, &data),
				 RECORD_OVERFLOW);
		layer_free(&layer);
	}
}
END_TEST

/* A cipher that encrypts nothing. Its iv is the number of its key, so nonces must only grow. */
struct spy {
	struct record_key key;
	uint8_t last[RECORD_NONCE_SIZE];
	uint32_t sealed; /* with this key */
	bool fails;
};

static bool /* NOLINTNEXTLINE(readability-non-const-parameter): the type is given */
spy_seal(struct record_key *key, const uint8_t *nonce, uint8_t *record, size_t len)
{
	struct spy *spy = (struct spy *)key;
	(void)record, (void)len;
	if (memcmp(nonce, spy->last, RECORD_NONCE_SIZE) <= 0 ||
	    ++spy->sealed > 23726566) /* 2^24.5 */
		ck_abort_msg("a nonce is used twice, or a key too often");
	memcpy(spy->last, nonce, RECORD_NONCE_SIZE);
	return !spy->fails;
}

static bool
spy_update(struct record_key *key)
{
	struct spy *spy = (struct spy *)key;
	key->iv[0]++;
	spy->sealed = 0;
	return !spy->fails;
}

static const struct record_cipher spy_cipher = {spy_seal, spy_seal, spy_update};

START_TEST(no_nonce_is_used_twice_and_a_key_is_replaced_at_its_limit)
{
	struct spy spy = {.key = {&spy_cipher, .iv = {1}}};
	struct record_layer layer = {.write = &spy.key, .records_max = RECORD_KEY_RECORDS_MAX};
	uint8_t record[RECORD_UPDATE_SIZE];
	while (!record_update_is_due(&layer) && record_seal(&layer, record, 1))
		continue;
	ck_assert_uint_eq(spy.sealed, RECORD_KEY_RECORDS_MAX - 1);
	for (unsigned i = 0; i < 3; i++) {
		ck_assert(record_update_is_due(&layer) && record_seal_update(&layer, record));
		ck_assert(!record_update_is_due(&layer) && record_seal(&layer, record, 1));
		ck_assert_uint_eq(load_be64(spy.last + 4), 0);
		layer.owes_update = true;
	}
	ck_assert_uint_eq(spy.key.iv[0], 4);
}
END_TEST

static bool /* NOLINTNEXTLINE(readability-non-const-parameter): the type is given */
accept_all(struct record_key *key, const uint8_t *nonce, uint8_t *record, size_t len)
{
	(void)key, (void)nonce, (void)record, (void)len;
	return true;
}

START_TEST(nothing_is_sealed_after_the_cipher_has_failed)
{
	static const struct record_cipher only_update_fails = {accept_all, accept_all, spy_update};
	struct spy spy = {.key = {&spy_cipher, .iv = {1}}, .fails = true};
	const struct record_layer fresh = {&spy.key, &spy.key, RECORD_KEY_RECORDS_MAX};
	struct record_layer layer = fresh;
	uint8_t record[RECORD_UPDATE_SIZE];
	struct span data;
	ck_assert(!record_seal(&layer, record, 1));
	ck_assert(!record_seal_alert(&layer, RECORD_CIPHER_FAILED, record));
	ck_assert_uint_eq(spy.sealed, 1);
	spy.key.cipher = &only_update_fails;
	layer = fresh;
	ck_assert(!record_seal_update(&layer, record));
	ck_assert_int_eq(record_open(&layer, record, sizeof(record), &data), RECORD_CIPHER_FAILED);
	ck_assert(!record_seal_alert(&layer, RECORD_CIPHER_FAILED, record));
}
END_TEST

int
main(void)
{
	return RUN_CASES("tls_record", the_records_of_rfc_8448_are_sealed_and_opened,
			 a_changed_replayed_or_skipped_record_is_refused,
			 each_kind_of_content_gets_its_status_and_alert,
			 headers_and_lengths_are_checked,
			 padding_counts_towards_the_limit_and_all_sequence_bits_count,
			 no_nonce_is_used_twice_and_a_key_is_replaced_at_its_limit,
			 nothing_is_sealed_after_the_cipher_has_failed);
}
