/* app/db/store/name_hash.h - the hash of names that clients choose: keys, fields and members.
 *
 * It is XXH3 with a secret that differs at each start. A seed alone is not enough: with XXH3's
 * public secret there are pairs of names that collide for a large share of all seeds. SipHash,
 * which Redis uses, would cost about 100 more instructions for each key.
 */
#pragma once
#define XXH_INLINE_ALL /* names are so short that a call would cost as much as the hash */
#ifdef __AVX2__
/* For AVX2, xxhash.h sets its own optimisation flags. gcc then inlines differently before and after
 * a training, and refuses the profile. Only names of over 240 bytes use vectors. */
#define XXH_VECTOR XXH_SSE2
#endif
#include <xxhash.h>

#include "app/db/store/name_secret.h"

static_assert(sizeof(struct name_secret) >= XXH3_SECRET_SIZE_MIN, "XXH3 reads that many bytes");

static inline uint64_t
name_hash(const struct name_secret *secret, const void *name, size_t len)
{
	return XXH3_64bits_withSecret(name, len, secret->words, sizeof(secret->words));
}
