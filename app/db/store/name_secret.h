/* app/db/store/name_secret.h - the secret of the hash in name_hash.h. */
#pragma once
#include <stdint.h>

#include "proto/base/siphash.h"

#define NAME_SECRET_WORDS 17

struct name_secret {
	uint64_t words[NAME_SECRET_WORDS];
};

/* Derives the secret from a random key. */
static inline void
name_secret_init(struct name_secret *secret, const uint8_t key[SIPHASH_KEY_SIZE])
{
	for (uint8_t i = 0; i < NAME_SECRET_WORDS; i++)
		secret->words[i] = siphash24(key, &i, sizeof(i));
}
