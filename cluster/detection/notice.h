/* cluster/detection/notice.h - the notice of a crash. The keeper of a dead primary sends it as the
 * payload of TCP resets on the bus, which RFC 9293 3.5.3 allows and stock nodes ignore (RULES.md
 * "Token and notice").
 *
 *     signature (16 bytes) | history (8) | offset (8)
 *
 * Resets are not encrypted, and go to anybody who connects. So a notice does not contain the token,
 * but is signed with it. A copy says only what is true: that this process has ended.
 */
#pragma once
#include <stdint.h>

#include "proto/bus/module.h"

#define NOTICE_TOKEN_LEN     MODULE_TOKEN_LEN
#define NOTICE_SIGNATURE_LEN 16
#define NOTICE_LEN           (NOTICE_SIGNATURE_LEN + 8 + 8)

/* A secret of one process. Only its replicas learn it. */
struct notice_token {
	uint8_t bytes[NOTICE_TOKEN_LEN];
};

struct notice {
	uint8_t signature[NOTICE_SIGNATURE_LEN];
	uint64_t history; /* as in struct cluster_facts */
	uint64_t offset;  /* no client was told of a write beyond it */
};

struct notice notice_sign(const struct notice_token *token, uint64_t history, uint64_t offset);
bool notice_is_signed_by(const struct notice *notice, const struct notice_token *token);

void notice_encode(const struct notice *notice, uint8_t at[NOTICE_LEN]);
struct notice notice_decode(const uint8_t at[NOTICE_LEN]);
