/* proto/base/sha256.c - calls libmd, which allocates nothing, so the keeper can use it too. */
#include "proto/base/sha256.h"

#include <sha2.h>

void
sha256(struct span bytes, uint8_t out[SHA256_SIZE])
{
	SHA2_CTX context;
	SHA256Init(&context);
	SHA256Update(&context, bytes.at, bytes.len);
	SHA256Final(out, &context);
}
