/* cluster/detection/notice.c - the signature is the first half of SHA-256(token | history |
 * offset). That input has a fixed length, so it needs no HMAC against extension. */
#include "cluster/detection/notice.h"

#include <string.h>

#include "proto/base/bytes.h"
#include "proto/base/sha256.h"

struct notice
notice_sign(const struct notice_token *token, uint64_t history, uint64_t offset)
{
	struct notice notice = {.history = history, .offset = offset};
	uint8_t input[NOTICE_TOKEN_LEN + 8 + 8], digest[SHA256_SIZE];
	memcpy(input, token->bytes, NOTICE_TOKEN_LEN);
	store_be64(input + NOTICE_TOKEN_LEN, history);
	store_be64(input + NOTICE_TOKEN_LEN + 8, offset);
	sha256((struct span){input, sizeof(input)}, digest);
	memcpy(notice.signature, digest, NOTICE_SIGNATURE_LEN);
	return notice;
}

/* Its time does not tell how many bytes were right. */
bool
notice_is_signed_by(const struct notice *notice, const struct notice_token *token)
{
	struct notice right = notice_sign(token, notice->history, notice->offset);
	unsigned difference = 0;
	for (unsigned i = 0; i < NOTICE_SIGNATURE_LEN; i++)
		difference |= notice->signature[i] ^ right.signature[i];
	return difference == 0;
}

void
notice_encode(const struct notice *notice, uint8_t at[NOTICE_LEN])
{
	memcpy(at, notice->signature, NOTICE_SIGNATURE_LEN);
	store_be64(at + NOTICE_SIGNATURE_LEN, notice->history);
	store_be64(at + NOTICE_SIGNATURE_LEN + 8, notice->offset);
}

struct notice
notice_decode(const uint8_t at[NOTICE_LEN])
{
	struct notice notice = {.history = load_be64(at + NOTICE_SIGNATURE_LEN),
				.offset = load_be64(at + NOTICE_SIGNATURE_LEN + 8)};
	memcpy(notice.signature, at, NOTICE_SIGNATURE_LEN);
	return notice;
}
