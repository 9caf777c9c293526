/* cluster/notice.h - the notice of a crash. The keeper of a dead primary sends it as the payload of
 * TCP resets on the bus, which RFC 9293 3.5.3 allows and stock nodes ignore (RULES.md Q1).
 *
 *     token (16 bytes) | history (8) | offset (8)
 */
#pragma once
#include <stdint.h>
#include <string.h>

#include "proto/base/bytes.h"

#define NOTICE_TOKEN_LEN 16
#define NOTICE_LEN       (NOTICE_TOKEN_LEN + 8 + 8)

/* A secret of one process. Only its replicas learn it while it runs. */
struct notice_token {
	uint8_t bytes[NOTICE_TOKEN_LEN];
};

struct notice {
	struct notice_token token;
	uint64_t history; /* as in struct cluster_facts */
	uint64_t offset;  /* no client was told of a write beyond it */
};

static inline void
notice_encode(const struct notice *notice, uint8_t at[NOTICE_LEN])
{
	memcpy(at, notice->token.bytes, NOTICE_TOKEN_LEN);
	store_be64(at + NOTICE_TOKEN_LEN, notice->history);
	store_be64(at + NOTICE_TOKEN_LEN + 8, notice->offset);
}

static inline struct notice
notice_decode(const uint8_t at[NOTICE_LEN])
{
	struct notice notice = {.history = load_be64(at + NOTICE_TOKEN_LEN),
				.offset = load_be64(at + NOTICE_TOKEN_LEN + 8)};
	memcpy(notice.token.bytes, at, NOTICE_TOKEN_LEN);
	return notice;
}
