/* proto/inet/tcp_state.h - how struct tcp is laid out. For those who embed one and for tcp_*.c;
 * others use tcp.h.
 *
 * Sequence space, ours above and the peer's below:
 *
 *     snd_una           send_at              snd_nxt                 data end (+ FIN)
 *     ---|== in flight ====|== to send again ===|== not sent yet ======|
 *     ---|== read or kept ==|== may be sent to us ==|
 *                        rcv_nxt                 rcv_edge
 *
 * send_at is snd_nxt, except that a retransmit timeout moves it back to snd_una.
 *
 * Invariants, asserted by tcp_check():
 * - Rule "Send order". snd_una <= send_at <= snd_nxt.
 * - Rule "Receive order". rcv_nxt <= rcv_edge.
 * - Rule "Out-of-order runs". Out-of-order runs are sorted, apart from each other, and inside
 *   (rcv_nxt, rcv_edge].
 * - Rule "Retransmit timer". snd_una != snd_nxt: the retransmit timer runs, or the SYN is still
 *   pending.
 * - Rule "ACK timer". A delayed ACK is pending exactly while its timer runs.
 * - Rule "FIN after close". The FIN has been sent only if it was asked for, and then snd_nxt is
 *   behind it.
 * - Rule "Closed state". CLOSED: no timer runs, and nothing but a RST is pending.
 * - Rule "Least sizes". snd_mss is at least TCP_MSS_FLOOR, and the congestion window at least one
 *   segment.
 * - Rule "Recovery state". A scoreboard covers [snd_una, send_at). CLOSED and TIME-WAIT have no
 *   recovery state.
 * - Once F-RTO has sent new bytes, send_at is snd_nxt.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/inet/cc.h"
#include "proto/inet/rtt.h"
#include "proto/inet/tcp.h"
#include "proto/inet/tcp_recovery.h"

#define TCP_MSS_FLOOR        88  /* CVE-2019-11479: a peer may not make us send tiny segments */
#define TCP_MTU_FLOOR        552 /* a forged "too big" cannot ask for less; as Linux's min_pmtu */
#define TCP_MSS_DEFAULT      536 /* RFC 9293 MUST-15 */
#define TCP_MSS_DEFAULT_IPV6 1220
#define TCP_WSCALE_MAX       14
#define TCP_BACKOFF_MAX      16 /* doublings; rto_max_us ends them earlier */
#define TCP_PROMPT_RTO_US    500000
#define TCP_BACKOFF_DOUBTED  2 /* doublings that a slow path may explain */
/* One challenge or out-of-window ACK in about this time. */
#define TCP_CHALLENGE_US 500000
#define TCP_TS_AGE_US    (24ull * 86400 * 1000000) /* RFC 7323 5.5 */
#define TCP_TS_SIZE      12                        /* of every segment, with its padding */
/* Duplicate ACKs sent in one round: enough for a fast retransmit. */
#define TCP_DUP_ACKS_MAX    3
#define TCP_WINDOW_UNSCALED 65535u
/* How many prompt ACKs outweigh a late one (config->peer_delay_us). */
#define TCP_LATE_ACK               4
#define TCP_DELAYED_ACK_SCORE_SLOW 8 /* from here on the peer is known to delay its ACKs */
#define TCP_DELAYED_ACK_SCORE_MAX  16

enum tcp_pending {
	TCP_PENDING_ACK = 1,         /* now */
	TCP_PENDING_ACK_LATER = 2,   /* at ack_at_us, or on the next segment */
	TCP_PENDING_SYN = 4,         /* SYN, or SYN-ACK in SYN-RECEIVED */
	TCP_PENDING_RST = 8,         /* at rst_seq */
	TCP_PENDING_RETRANSMIT = 16, /* the first unacknowledged segment */
	TCP_PENDING_PROBE = 32,      /* whatever the window says: a byte, or what fits */
	TCP_PENDING_KEEPALIVE = 64,
	/* New bytes if there are any, else the last segment again (RFC 8985 7.3). */
	TCP_PENDING_TAIL_PROBE = 128,
};

enum tcp_mark {
	TCP_MARK_CLOSING = 1, /* tcp_close(): a FIN follows the queue */
	TCP_MARK_FIN_SENT = 2,
	TCP_MARK_FIN_SEEN = 4, /* the peer's FIN is at rcv_fin, not in order yet */
	TCP_MARK_ORPHAN = 8,
	TCP_MARK_PASSIVE = 16,
	TCP_MARK_SCALED = 32,  /* the peer's SYN had a window scale */
	TCP_MARK_RST_ACK = 64, /* the pending RST carries an ACK */
	TCP_MARK_TIMING = 128, /* timed_seq and timed_at_us measure a round trip */
	TCP_MARK_TIMESTAMPS = 256,
	TCP_MARK_SACK = 512,       /* both ends know selective acknowledgements */
	TCP_MARK_PROBED = 1024,    /* a tail probe is out, up to probe_end */
	TCP_MARK_PROBE_OLD = 2048, /* and it held bytes that had been sent before */
	/* Something was sent again at doubt_ts; the next ACK shows whether that was needed (RFC
	 * 3522). */
	TCP_MARK_DOUBT = 4096,
	TCP_MARK_FRTO = 8192, /* was the timeout too early? The next two ACKs tell (RFC 5682) */
	/* cwnd was reduced for an ECN mark, and is not again before ecn_until is acknowledged. */
	TCP_MARK_ECN_CUT = 16384,
	TCP_MARK_HASTY = 32768, /* a timeout came too early: the RTO keeps the longer minimum */
};

enum tcp_ecn_mark {
	TCP_ECN_AGREED = 1,
	TCP_ECN_ECHO = 2,    /* a mark arrived: every ACK has ECE until the peer sends CWR */
	TCP_ECN_SAY_CUT = 4, /* cwnd was reduced: the next new bytes have CWR */
};

struct tcp {
	/* What every arriving segment needs. */
	enum tcp_state state; /* written by tcp_set_state() only */
	uint8_t pending;      /* enum tcp_pending */
	uint16_t marks;       /* enum tcp_mark */
	uint8_t dup_acks;     /* duplicate ACKs pending for out-of-order segments */
	/* RACK's reordering window in quarters of a round trip; 0: nothing ever came out of
	 * order. */
	uint8_t reorder_mult;
	uint8_t snd_wscale; /* shift of the windows we receive */
	uint8_t rcv_wscale; /* shift of the windows we send */
	uint16_t snd_mss;   /* payload bytes of our largest segment */
	uint8_t unmeasured; /* flights that timed out since a round trip was measured; it wraps */
	bool is_prompt;     /* tcp_set_prompt() */
	tcp_seq rcv_nxt;
	tcp_seq rcv_edge; /* right edge of the window promised (tcp.h "The window never shrinks") */
	tcp_seq snd_una;
	tcp_seq snd_nxt;
	tcp_seq send_at;
	uint32_t snd_wnd; /* scaled */
	tcp_seq snd_wl1, snd_wl2;
	uint32_t snd_wnd_max;
	tcp_seq acked_to; /* the ACK we sent last */
	uint32_t unread;  /* bytes in order that the reader has not consumed */
	uint32_t timed_seq;
	uint32_t rcv_room;   /* bytes that may be unread; tcp_tune() changes it */
	tcp_seq tune_seq;    /* when RCV.NXT gets there, tcp_tune() is called */
	uint64_t tune_at_us; /* when it was called last; before that: when the connection began */
	uint32_t ts_recent;  /* RFC 7323 4.3; TCP_MARK_TIMESTAMPS */
	uint32_t ts_offset;  /* of our own timestamps from the clock */
	struct tcp_recovery *recovery; /* NULL: nothing is missing, either way */
	/* Timers, and what every departing segment needs. */
	/* RTO, tail probe, RACK's timer, or persist timer while the window is shut. */
	uint64_t retransmit_at_us;
	uint64_t ack_at_us;
	uint64_t life_at_us; /* keepalive, orphan in FIN-WAIT-2, end of TIME-WAIT */
	uint64_t heard_at_us;
	uint64_t timed_at_us;
	const struct tcp_config *config;
	struct cc cc;
	struct rtt rtt;
	uint8_t retries; /* expiries of the retransmit timer without progress */
	uint8_t backoff;
	uint8_t probes;            /* keepalive probes without an answer */
	uint8_t ecn;               /* enum tcp_ecn_mark */
	bool frto_new;             /* TCP_MARK_FRTO: new bytes have left instead of old ones */
	uint8_t delayed_ack_score; /* evidence that the peer delays its ACKs; 0: none */
	uint16_t resent;   /* segments sent again, ever; no more than UINT16_MAX are counted */
	tcp_seq ecn_until; /* TCP_MARK_ECN_CUT */
	/* config->user_timeout_us, or orphan_us, after the first timeout without progress. */
	uint64_t user_timeout_at_us;
	tcp_seq rst_seq;
	tcp_seq iss;
	tcp_seq rcv_fin;          /* TCP_MARK_FIN_SEEN */
	uint32_t doubt_ts;        /* TCP_MARK_DOUBT */
	tcp_seq probe_end;        /* TCP_MARK_PROBED */
	uint64_t challenge_at_us; /* the next challenge ACK is not allowed before */
};
static_assert(sizeof(struct tcp) <= 256, "a connection is to fit in 512 bytes");

/* Returns the MSS of a peer that has sent none. */
static inline uint16_t
tcp_default_mss(const struct tcp_config *config)
{
	return config->ipv6 ? TCP_MSS_DEFAULT_IPV6 : TCP_MSS_DEFAULT;
}

/* Returns whether s has the next bytes of an established connection, and all fit its window. */
static inline bool
tcp_expects(const struct tcp *t, const struct tcp_segment *s)
{
	return t->state == TCP_ESTABLISHED && s->seq == t->rcv_nxt &&
	       s->payload_len <= t->rcv_edge - t->rcv_nxt;
}

/* Called after a segment. False: another call of tcp_output() would return false, too. It saves
 * that call, since most connections have one segment to send in a turn. */
static inline bool
tcp_may_have_more(const struct tcp *t, uint32_t queued)
{
	return t->send_at - t->snd_una < queued || t->pending != 0 || t->dup_acks != 0 ||
	       t->recovery != NULL || (t->marks & (TCP_MARK_CLOSING | TCP_MARK_FRTO)) != 0;
}
