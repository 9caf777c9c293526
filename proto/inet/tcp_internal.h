/* proto/inet/tcp_internal.h - what tcp_*.c share. Nobody else includes this. */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "proto/base/compiler.h"
#include "proto/inet/bounds.h"
#include "proto/inet/tcp_rto.h"
#include "proto/inet/tcp_state.h"

/* The only writer of state; asserts the table of moves in tcp.c. */
void tcp_set_state(struct tcp *t, enum tcp_state state);
/* To CLOSED: timers stop, and nothing is pending. */
void tcp_finish(struct tcp *t);
/* To TIME-WAIT, with its timer. */
void tcp_enter_time_wait(struct tcp *t, uint64_t now_us);
/* To FIN-WAIT-2, with the timer of an orphan. */
void tcp_enter_fin_wait_2(struct tcp *t, uint64_t now_us);
/* Handshake complete: to ESTABLISHED, or on to FIN-WAIT-1 if the user has closed already. */
void tcp_enter_established(struct tcp *t, uint64_t now_us);
/* What a SYN says: rcv_nxt, MSS, window, scale. */
void tcp_learn_syn(struct tcp *t, const struct tcp_segment *syn);
/* Timers that are due: schedules what they ask for, or gives up (events). */
void tcp_on_timers(struct tcp *t, uint64_t now_us, uint8_t *events);
/* A new ACK after timeouts, for what was sent again at armed_at_us: measures by timestamps, and
 * ends as much of the backoff as is not needed. */
void tcp_end_backoff(struct tcp *t, const struct tcp_segment *s, uint64_t now_us,
		     uint64_t armed_at_us);
/* The edge the receive window may advance to now; rcv_edge if silly window avoidance holds it. */
tcp_seq tcp_edge_wanted(const struct tcp *t);

/* tcp_recovery.c: state for the time of losses, and what we report of the peer's bytes. */
/* Returns the connection's state, from the pool if it has none; NULL if the pool has none. */
struct tcp_recovery *tcp_recovery_need(struct tcp *t);
/* Gives the state back to the pool if nothing is in it. */
void tcp_recovery_settle(struct tcp *t);
/* Gives it back whatever is in it. */
void tcp_recovery_drop(struct tcp *t);
/* [left, right) has arrived once more (RFC 2883). */
void tcp_note_again(struct tcp *t, tcp_seq left, tcp_seq right);
/* The run that has seq grew, and is reported first. */
void tcp_note_recent(struct tcp *t, tcp_seq seq);
/* SACK blocks for the next ACK; the bytes that they take in a header. */
void tcp_sack_fill(const struct tcp *t, struct tcp_options *options);
uint16_t tcp_sack_size(const struct tcp *t);

/* Bytes have arrived in order: gives them more room if the window slows the peer down. */
void tcp_tune(struct tcp *t, uint64_t now_us);

/* tcp_frto.c: was that timeout needed? */
/* An ACK, already counted, while TCP_MARK_FRTO is set. */
void tcp_frto_on_ack(struct tcp *t, bool advanced, bool duplicate);
/* There are no new bytes to send: the old ones are sent again. */
void tcp_frto_give_up(struct tcp *t);

/* tcp_ecn.c: marks of routers. */
/* An acceptable segment of a connection that agreed on ECN. */
void tcp_ecn_input(struct tcp *t, const struct tcp_segment *s);

/* tcp_recover.c: losses of ours, found by what the peer reports. */
/* An acceptable ACK came. True: it has been handled, except for the window and the state.
 * False: no scoreboard is in use. */
bool tcp_recover_on_ack(struct tcp *t, const struct tcp_segment *s, uint64_t now_us,
			struct tcp_accept *out);
/* Bytes [seq, seq + len) leave while a scoreboard is in use. */
void tcp_recover_on_sent(struct tcp *t, tcp_seq seq, uint32_t len, uint64_t now_us);
/* RACK's timer, and the retransmit timer; the latter returns false: no
 * scoreboard, send_at is to go back. */
void tcp_recover_on_reorder_timer(struct tcp *t, uint64_t now_us);
bool tcp_recover_on_timeout(struct tcp *t, uint64_t now_us);
/* An ACK of the tail probe (RFC 8985 7.4). */
void tcp_recover_on_probe_ack(struct tcp *t, const struct tcp_segment *s);
/* SND.UNA has advanced. If the retransmission was not needed, restores what the loss had changed.
 * True: it was not needed. */
bool tcp_recover_undo(struct tcp *t, const struct tcp_segment *s);
/* Sets the timer to the next thing to do if no ACK arrives. */
void tcp_recover_arm(struct tcp *t, uint64_t now_us, bool restart);
static inline bool
tcp_has_scoreboard(const struct tcp *t)
{
	return t->recovery != NULL && t->recovery->scoreboard.count > 0;
}

/* RFC 7323 4.2: a tick a millisecond. */
static inline uint32_t
tcp_ts_now(const struct tcp *t, uint64_t now_us)
{
	return (uint32_t)(now_us / 1000) + t->ts_offset;
}

/* True: a is earlier than b. */
static inline bool
ts_lt(uint32_t a, uint32_t b)
{
	return (int32_t)(a - b) < 0;
}

/* True: the ACK answers something from before doubt_ts (RFC 3522). */
static inline bool
tcp_is_early(const struct tcp *t, const struct tcp_segment *s)
{
	return (t->marks & TCP_MARK_TIMESTAMPS) && s->options.has_timestamp &&
	       ts_lt(s->options.ts_echo, t->doubt_ts);
}

static inline bool
tcp_is_due(const struct tcp *t, uint64_t now_us)
{
	return now_us >= t->retransmit_at_us || now_us >= t->ack_at_us || now_us >= t->life_at_us ||
	       now_us >= t->user_timeout_at_us;
}

/* Moves SND.UNA to ack, and counts what the caller may release. */
static inline void
tcp_advance(struct tcp *t, tcp_seq ack, struct tcp_accept *out)
{
	bool fin = (t->marks & TCP_MARK_FIN_SENT) != 0 && ack == t->snd_nxt;
	out->acked = ack - t->snd_una - fin;
	if (out->acked > 0)
		out->events |= TCP_EVENT_ACKED;
	t->snd_una = ack;
	t->user_timeout_at_us = TCP_NEVER;
	if (seq_lt(t->send_at, ack))
		t->send_at = ack;
	t->retries = 0;
}

/* Bytes of an IP packet in front of the payload, without SACK blocks. */
static inline uint32_t
tcp_headers_size(const struct tcp *t)
{
	return (t->config->ipv6 ? IPV6_TCP_HEADERS : IP_TCP_HEADERS) +
	       (t->marks & TCP_MARK_TIMESTAMPS ? TCP_TS_SIZE : 0);
}

static ALWAYS_INLINE void
tcp_sample(struct tcp *t, uint64_t took_us)
{
	if (t->delayed_ack_score > 0)
		tcp_update_delayed_ack_score(t, took_us > t->rtt.min_us + t->config->peer_delay_us);
	rtt_sample(&t->rtt, took_us, tcp_rto_min(t), (uint32_t)t->config->rto_max_us);
	t->cc.path_queues = took_us > t->rtt.min_us + CC_QUEUE_US;
}

static inline void
tcp_schedule_rst(struct tcp *t, tcp_seq seq, bool with_ack)
{
	t->pending |= TCP_PENDING_RST;
	t->rst_seq = seq;
	t->marks = (uint16_t)((t->marks & ~TCP_MARK_RST_ACK) | (with_ack ? TCP_MARK_RST_ACK : 0));
}
