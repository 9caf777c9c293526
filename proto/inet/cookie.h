/* proto/inet/cookie.h - answering a SYN without keeping state (RFC 4987 3.6), for when
 * too many connections are half open.
 *
 *     SYN --> cookie_answer()  SYN-ACK whose sequence number is the cookie; options are kept in
 *                              its timestamp
 *     ACK --> cookie_check()   the SYN as it was, as far as it matters; or why the ACK answers
 *                              none of our cookies
 *
 *      31   30 29   27 26                            0
 *     |  count | mss  | keyed hash of everything else |     sequence number
 *
 *      31                       6  5    4   3        0
 *     |  clock                   | 0 | SACK |  wscale |     our timestamp
 *
 * count is time in units of COOKIE_TICK_US: a cookie is valid for one to two of them. Without
 * timestamps a connection from a cookie has neither window scale nor SACK, as there is
 * nowhere to keep them. A function of its arguments: any lcore with the same secret may
 * check what another has answered.
 */
#pragma once
#include <stdint.h>

#include "proto/inet/flow.h"
#include "proto/inet/tcp.h"

#define COOKIE_TICK_US 64000000ull

struct cookie_secret {
	uint64_t key[2];    /* drawn at start */
	uint32_t ts_offset; /* of this flow's timestamps: isn_ts_offset() */
};

enum cookie_verdict {
	COOKIE_GOOD,
	COOKIE_STALE,  /* one of ours, too old */
	COOKIE_FORGED, /* not one of ours */
};

/* Fills *answer with the SYN-ACK for syn. */
void cookie_answer(const struct cookie_secret *secret, const struct flow *flow,
		   const struct tcp_config *config, const struct tcp_segment *syn, uint64_t now_us,
		   struct tcp_segment *answer);
/* COOKIE_GOOD: *syn and the initial sequence number ack->ack - 1 open the connection
 * (tcp_open_passive()); then ack is its first segment. With another verdict *syn is unchanged. */
enum cookie_verdict cookie_check(const struct cookie_secret *secret, const struct flow *flow,
				 const struct tcp_segment *ack, uint64_t now_us,
				 struct tcp_segment *syn);
