/* proto/inet/isn.h - initial sequence numbers that an attacker cannot guess (RFC 6528).
 *
 * A clock of 4 us plus a keyed hash of the connection's addresses and ports: successive connections
 * of the same pair get rising numbers, and those of different pairs say nothing about each other.
 */
#pragma once
#include <stdint.h>

#include "proto/inet/flow.h"
#include "proto/inet/tcp.h"

/* secret: 128 bits from the operating system, drawn at start. Each host has its own, so it also
 * stands for the local address. */
tcp_seq isn_generate(const uint64_t secret[2], const struct flow *flow, uint64_t now_us);
/* Where this connection's timestamps begin (RFC 7323 5.4): always the same for these addresses and
 * ports, and no clue to those of others. */
uint32_t isn_ts_offset(const uint64_t secret[2], const struct flow *flow);
