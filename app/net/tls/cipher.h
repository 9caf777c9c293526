/* app/net/tls/cipher.h - AES-GCM keys for proto/tls/record.h, derived from TLS 1.3 traffic secrets.
 *
 * Keys are in a key_pool and not in EAL's memory, which other processes can map. Sealing and
 * opening allocate nothing. A key update does, inside OpenSSL's HMAC.
 */
#pragma once
#include "proto/base/prefetch.h"
#include "proto/tls/record.h"

#define CIPHER_SECRET_MAX 48u
/* The start of a key that each record reads: round keys, and the powers of the hash key. */
#define CIPHER_HOT_SIZE (7 * CACHE_LINE)

enum cipher_library : uint8_t { CIPHER_EVP, CIPHER_IPSEC_MB, CIPHER_LIBRARY_COUNT };

/* RFC 8446 B.4 */
enum cipher_suite { CIPHER_AES_128_GCM_SHA256 = 0x1301, CIPHER_AES_256_GCM_SHA384 = 0x1302 };

/* Returns CIPHER_IPSEC_MB if the build has that library, the installed one has the same version,
 * and the processor has AES instructions. */
enum cipher_library cipher_best_library(void);
/* library is CIPHER_EVP or the best one. Returns NULL without memory, for another suite, and for a
 * secret of the wrong size. */
[[nodiscard]] struct record_key *cipher_key_create(enum cipher_library library, unsigned suite,
						   struct span secret);
/* Wipes and frees a key, which may be NULL. */
void cipher_key_free(struct record_key *key);

static inline void
cipher_key_prefetch(const struct record_key *key)
{
	prefetch_to_read(key, (const void *)((uintptr_t)key + CIPHER_HOT_SIZE));
}
