/* proto/base/sha1.h - SHA-1 (FIPS 180-4): the names of scripts, and DEBUG DIGEST, for which two
 * nodes with the same keys must reply the same.
 *
 * Not for secrets: collisions of SHA-1 can be computed.
 */
#pragma once
#include <stdint.h>

#include "proto/base/span.h"

#define SHA1_SIZE      20u
#define SHA1_TEXT_SIZE ((size_t)2 * SHA1_SIZE)

void sha1(struct span bytes, uint8_t out[SHA1_SIZE]);
/* Writes the digest as lower-case hexadecimal digits, without a terminating zero. */
void sha1_text(const uint8_t digest[SHA1_SIZE], char text[SHA1_TEXT_SIZE]);
