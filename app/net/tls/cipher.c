/* app/net/tls/cipher.c - one call of intel-ipsec-mb seals or opens a record. OpenSSL's EVP needs
 * five, which for a short record take 6 times as long. Rejected: DPDK's cryptodev, which puts a
 * queue in front of an operation of 50 ns. */
#include "app/net/tls/cipher.h"

#include <pthread.h>

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "app/net/tls/key_pool.h"
#include "proto/base/assert.h"

#if defined(POLLIS_IPSEC_MB) && defined(__x86_64__)
#define HAS_IPSEC_MB 1
#include <intel-ipsec-mb.h>
#else
#define HAS_IPSEC_MB 0
#endif

#define AES_KEY_MAX 32u

struct key {
	alignas(CACHE_LINE) struct record_key record; /* first: key_of() */
	bool is_256; /* AES-256 and SHA-384; otherwise AES-128 and SHA-256 */
	bool (*expand)(struct key *key, const uint8_t *aes_key);
	EVP_CIPHER_CTX *evp;
#if HAS_IPSEC_MB
	const IMB_MGR *manager;
	alignas(CACHE_LINE) struct gcm_key_data expanded;
#endif
	uint8_t secret[CIPHER_SECRET_MAX];
};

static struct key *
key_of(struct record_key *key)
{
	return (struct key *)key;
}

/* ---- the key schedule ---- */

static size_t
secret_size(bool is_256)
{
	return is_256 ? 48 : 32;
}

/* HKDF-Expand-Label without a context (RFC 8446 7.1). No result is longer than the hash, so
 * HKDF-Expand is a single HMAC (RFC 5869 2.3). to may be the secret itself. */
static bool
expand_label(const struct key *key, struct span label, uint8_t *to, size_t len)
{
	uint8_t info[32] = {0, (uint8_t)len, (uint8_t)label.len}, block[EVP_MAX_MD_SIZE];
	size_t info_len = 3 + label.len + 2;
	ASSERT(info_len <= sizeof(info) && len <= secret_size(key->is_256));
	memcpy(info + 3, label.at, label.len);
	info[info_len - 1] = 1; /* the number of the block, behind the empty context */
	bool done = HMAC(key->is_256 ? EVP_sha384() : EVP_sha256(), key->secret,
			 (int)secret_size(key->is_256), info, info_len, block, NULL) != NULL;
	if (done)
		memcpy(to, block, len);
	explicit_bzero(block, sizeof(block));
	return done;
}

/* The thread's queue of errors must be empty for the next call of libssl. */
static bool
failed(void)
{
	ERR_clear_error();
	return false;
}

/* RFC 8446 7.3 */
static bool
derive(struct key *key)
{
	uint8_t aes_key[AES_KEY_MAX];
	bool done = expand_label(key, SPAN("tls13 key"), aes_key, key->is_256 ? 32 : 16) &&
		    expand_label(key, SPAN("tls13 iv"), key->record.iv, RECORD_NONCE_SIZE) &&
		    key->expand(key, aes_key);
	explicit_bzero(aes_key, sizeof(aes_key));
	return done || failed();
}

/* RFC 8446 7.2. The earlier secret and key are overwritten. */
static bool
update(struct record_key *record_key)
{
	struct key *key = key_of(record_key);
	if (!expand_label(key, SPAN("tls13 traffic upd"), key->secret, secret_size(key->is_256)))
		return failed();
	return derive(key);
}

/* ---- EVP ---- */

static bool
evp_expand(struct key *key, const uint8_t *aes_key)
{
	const EVP_CIPHER *aes = key->is_256 ? EVP_aes_256_gcm() : EVP_aes_128_gcm();
	if (key->evp == NULL)
		key->evp = EVP_CIPHER_CTX_new();
	return key->evp != NULL && EVP_EncryptInit_ex(key->evp, aes, NULL, aes_key, NULL) == 1;
}

static bool
evp_crypt(EVP_CIPHER_CTX *evp, const uint8_t *nonce, uint8_t *record, size_t len, bool seals)
{
	uint8_t *text = record + RECORD_HEADER_SIZE;
	int done;
	return EVP_CipherInit_ex(evp, NULL, NULL, NULL, nonce, seals) == 1 &&
	       EVP_CipherUpdate(evp, NULL, &done, record, RECORD_HEADER_SIZE) == 1 &&
	       EVP_CipherUpdate(evp, text, &done, text, (int)len) == 1 && (size_t)done == len;
}

static bool
evp_seal(struct record_key *key, const uint8_t *nonce, uint8_t *record, size_t len)
{
	EVP_CIPHER_CTX *evp = key_of(key)->evp;
	uint8_t *tag = record + RECORD_HEADER_SIZE + len;
	int done;
	return (evp_crypt(evp, nonce, record, len, true) &&
		EVP_EncryptFinal_ex(evp, tag, &done) == 1 &&
		EVP_CIPHER_CTX_ctrl(evp, EVP_CTRL_AEAD_GET_TAG, RECORD_TAG_SIZE, tag) == 1) ||
	       failed();
}

static bool
evp_open(struct record_key *key, const uint8_t *nonce, uint8_t *record, size_t len)
{
	EVP_CIPHER_CTX *evp = key_of(key)->evp;
	uint8_t *tag = record + RECORD_HEADER_SIZE + len;
	int done;
	return (evp_crypt(evp, nonce, record, len, false) &&
		EVP_CIPHER_CTX_ctrl(evp, EVP_CTRL_AEAD_SET_TAG, RECORD_TAG_SIZE, tag) == 1 &&
		EVP_DecryptFinal_ex(evp, tag, &done) == 1) ||
	       failed();
}

static void
use_evp(struct key *key)
{
	static const struct record_cipher cipher = {evp_seal, evp_open, update};
	key->record.cipher = &cipher;
	key->expand = evp_expand;
}

/* ---- intel-ipsec-mb ---- */

#if HAS_IPSEC_MB

/* Only its table of functions for this processor is used, so all threads can share it. */
static IMB_MGR **
shared_manager(void)
{
	/* NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): set once */
	static IMB_MGR *manager;
	return &manager;
}

/* The soname does not cover struct gcm_key_data, which grew from 1,024 bytes in 1.3 to 1,280 in
 * 1.4. So the library must have the major and minor version of its header. */
static void
create_manager(void)
{
	if (imb_get_version() >> 8 != IMB_VERSION_NUM >> 8)
		return;
	IMB_MGR *manager = alloc_mb_mgr(0);
	IMB_ARCH arch = IMB_ARCH_NONE;
	if (manager == NULL)
		return;
	init_mb_mgr_auto(manager, &arch);
	if (imb_get_errno(manager) == 0 && arch >= IMB_ARCH_SSE)
		*shared_manager() = manager;
	else
		free_mb_mgr(manager);
}

static bool
mb_expand(struct key *key, const uint8_t *aes_key)
{
	if (key->is_256)
		IMB_AES256_GCM_PRE(key->manager, aes_key, &key->expanded);
	else
		IMB_AES128_GCM_PRE(key->manager, aes_key, &key->expanded);
	return true;
}

static bool
mb_seal(struct record_key *record_key, const uint8_t *nonce, uint8_t *record, size_t len)
{
	const struct key *key = key_of(record_key);
	uint8_t *text = record + RECORD_HEADER_SIZE;
	struct gcm_context_data context;
	if (key->is_256)
		IMB_AES256_GCM_ENC(key->manager, &key->expanded, &context, text, text, len, nonce,
				   record, RECORD_HEADER_SIZE, text + len, RECORD_TAG_SIZE);
	else
		IMB_AES128_GCM_ENC(key->manager, &key->expanded, &context, text, text, len, nonce,
				   record, RECORD_HEADER_SIZE, text + len, RECORD_TAG_SIZE);
	explicit_bzero(&context, sizeof(context));
	return true;
}

static bool
mb_open(struct record_key *record_key, const uint8_t *nonce, uint8_t *record, size_t len)
{
	const struct key *key = key_of(record_key);
	uint8_t *text = record + RECORD_HEADER_SIZE, tag[RECORD_TAG_SIZE];
	struct gcm_context_data context;
	if (key->is_256)
		IMB_AES256_GCM_DEC(key->manager, &key->expanded, &context, text, text, len, nonce,
				   record, RECORD_HEADER_SIZE, tag, RECORD_TAG_SIZE);
	else
		IMB_AES128_GCM_DEC(key->manager, &key->expanded, &context, text, text, len, nonce,
				   record, RECORD_HEADER_SIZE, tag, RECORD_TAG_SIZE);
	explicit_bzero(&context, sizeof(context));
	return CRYPTO_memcmp(tag, text + len, RECORD_TAG_SIZE) == 0;
}

static void
use_ipsec_mb(struct key *key)
{
	static const struct record_cipher cipher = {mb_seal, mb_open, update};
	key->record.cipher = &cipher;
	key->expand = mb_expand;
	key->manager = *shared_manager();
}

#endif

enum cipher_library
cipher_best_library(void)
{
#if HAS_IPSEC_MB
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	pthread_once(&once, create_manager);
	if (*shared_manager() != NULL)
		return CIPHER_IPSEC_MB;
#endif
	return CIPHER_EVP;
}

/* ---- life ---- */

static struct key_pool *
shared_pool(void)
{
	/* NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): it has a lock */
	static struct key_pool pool = {PTHREAD_MUTEX_INITIALIZER, sizeof(struct key)};
	return &pool;
}

static void
key_free(struct key *key)
{
	EVP_CIPHER_CTX_free(key->evp); /* this wipes it */
	key_pool_give(shared_pool(), key);
}

struct record_key *
cipher_key_create(enum cipher_library library, unsigned suite, struct span secret)
{
	const enum cipher_library best = cipher_best_library();
	bool is_256 = suite == CIPHER_AES_256_GCM_SHA384;
	ASSERT(library == CIPHER_EVP || library == best);
	if ((!is_256 && suite != CIPHER_AES_128_GCM_SHA256) || secret.len != secret_size(is_256))
		return NULL;
	struct key *key = key_pool_take(shared_pool());
	if (key == NULL)
		return NULL;
	*key = (struct key){.is_256 = is_256};
	memcpy(key->secret, secret.at, secret.len);
	use_evp(key);
#if HAS_IPSEC_MB
	if (library == CIPHER_IPSEC_MB)
		use_ipsec_mb(key);
#endif
	if (derive(key))
		return &key->record;
	key_free(key);
	return NULL;
}

void
cipher_key_free(struct record_key *key)
{
	if (key != NULL)
		key_free(key_of(key));
}
