/* proto/inet/tcp_time_wait.h - a connection in TIME-WAIT: 32 bytes of state, and answers to
 * segments that come late.
 *
 *     struct tcp in TIME-WAIT --tcp_time_wait_from()--> struct tcp_time_wait --segment--> drop
 *         | ACK | reopen | end
 */
#pragma once
#include <stdint.h>

#include "proto/inet/tcp.h"

/* What remains of a connection in TIME-WAIT (RFC 9293 3.10.7.4, RFC 6191). */
struct tcp_time_wait {
	tcp_seq snd_nxt, rcv_nxt;
	uint32_t ts_recent, ts_offset;
	uint16_t window;
	bool timestamps;
	bool syn_answered; /* with an ACK: a RST may answer that */
	uint64_t until_us;
};

enum tcp_time_wait_answer {
	TCP_TIME_WAIT_DROP,
	TCP_TIME_WAIT_ACK, /* send *reply */
	/* A new SYN beyond the old numbers: treat as LISTEN; iss above snd_nxt. */
	TCP_TIME_WAIT_REOPEN,
	TCP_TIME_WAIT_END, /* its time is over, or the peer has forgotten it: forget it, too */
};

/* t must be in TIME-WAIT, and is not needed afterwards. No timer runs: the caller forgets *out at
 * until_us. */
void tcp_time_wait_from(const struct tcp *t, uint64_t now_us, struct tcp_time_wait *out);
/* *reply is filled only for TCP_TIME_WAIT_ACK. */
enum tcp_time_wait_answer tcp_time_wait_input(struct tcp_time_wait *w,
					      const struct tcp_config *config,
					      const struct tcp_segment *s, uint64_t now_us,
					      struct tcp_segment *reply);
