/* proto/base/sha1.c - calls libmd, which allocates nothing, unlike OpenSSL. */
#include "proto/base/sha1.h"

#include <sha1.h>

#include "proto/base/hex.h"

void
sha1(struct span bytes, uint8_t out[SHA1_SIZE])
{
	SHA1_CTX context;
	SHA1Init(&context);
	SHA1Update(&context, bytes.at, bytes.len);
	SHA1Final(out, &context);
}

void
sha1_text(const uint8_t digest[SHA1_SIZE], char text[SHA1_TEXT_SIZE])
{
	hex_encode((struct span){digest, SHA1_SIZE}, (uint8_t *)text);
}
