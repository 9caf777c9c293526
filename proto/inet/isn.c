/* proto/inet/isn.c - ISN = M + F(local address, local port, remote address,
 * remote port, secret), RFC 6528 3. */
#include "proto/inet/isn.h"

#include "proto/base/bytes.h"
#include "proto/base/siphash.h"

#define ISN_TICK_US 4

/* use: makes the two hashes independent, so that one number says nothing about the other. */
static uint64_t
keyed(const uint64_t secret[2], const struct flow *flow, uint8_t use)
{
	uint8_t key[SIPHASH_KEY_SIZE], text[FLOW_SIZE + 1];
	store_le64(key, secret[0]);
	store_le64(key + 8, secret[1]);
	memcpy(text, flow, FLOW_SIZE);
	text[FLOW_SIZE] = use;
	return siphash24(key, text, sizeof(text));
}

tcp_seq
isn_generate(const uint64_t secret[2], const struct flow *flow, uint64_t now_us)
{
	return (tcp_seq)(now_us / ISN_TICK_US) + (tcp_seq)keyed(secret, flow, 'n');
}

uint32_t
isn_ts_offset(const uint64_t secret[2], const struct flow *flow)
{
	return (uint32_t)keyed(secret, flow, 't');
}
