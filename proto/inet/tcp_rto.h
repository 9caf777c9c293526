/* proto/inet/tcp_rto.h - how long a connection waits for an ACK: the retransmit timeout, its
 * backoff, and the tail probe before it. A part of tcp_internal.h. */
#pragma once
#include <stdint.h>

#include "proto/base/elapsed.h"
#include "proto/inet/bounds.h"
#include "proto/inet/tcp_state.h"

/* Two doublings remain in any case, so that a path that has become slower is still measured. */
static inline uint64_t
tcp_rto_max(const struct tcp *t)
{
	if (!t->is_prompt)
		return t->config->rto_max_us;
	uint64_t slow_us = t->state >= TCP_ESTABLISHED ? (uint64_t)t->rtt.rto_us << 2 : 0;
	return sooner(greater(slow_us, TCP_PROMPT_RTO_US), t->config->rto_max_us);
}

/* Returns the retransmit timeout with its backoff, in microseconds. */
static inline uint64_t
tcp_rto(const struct tcp *t)
{
	return sooner((uint64_t)t->rtt.rto_us << t->backoff, tcp_rto_max(t));
}

/* RFC 6298 5: a measurement ends the backoff. */
static inline void
tcp_backoff_measured(struct tcp *t)
{
	t->backoff = t->unmeasured = 0;
}

/* Lowers the backoff to so many doublings without a measurement. From the second flight in a row
 * that has timed out, half of them keep a doubling (tcp_end_backoff() says why), in an order that
 * has no period: a reply may have several flights. */
static inline void
tcp_backoff_lower(struct tcp *t, uint32_t doublings)
{
	if (t->unmeasured >= 2)
		doublings = (uint32_t)__builtin_parity(t->unmeasured);
	t->backoff = (uint8_t)least(t->backoff, doublings);
}

/* True: the peer is known to delay its ACKs. A tail probe that was not needed means an ACK that was
 * late, or one that was lost; only late ones happen again and again. */
static inline bool
tcp_is_slow(const struct tcp *t)
{
	return t->delayed_ack_score >= TCP_DELAYED_ACK_SCORE_SLOW;
}

/* Returns the minimum RTO, in microseconds. The short one is for peers with SACK that are not known
 * to delay their ACKs: there a tail probe finds a delayed ACK before a timeout does harm. It ends
 * with the first needless timeout, because on a host under load queues grow and shrink by
 * milliseconds. */
static inline uint32_t
tcp_rto_min(const struct tcp *t)
{
	uint32_t least_us = (uint32_t)t->config->rto_min_us;
	bool quick = (t->marks & (TCP_MARK_SACK | TCP_MARK_HASTY)) == TCP_MARK_SACK;
	return quick && !tcp_is_slow(t) ? least_us
					: most(least_us, (uint32_t)t->config->rto_min_slow_us);
}

static inline void
tcp_update_delayed_ack_score(struct tcp *t, bool late)
{
	if (late)
		t->delayed_ack_score = (uint8_t)least(t->delayed_ack_score + TCP_LATE_ACK,
						      TCP_DELAYED_ACK_SCORE_MAX);
	else if (t->delayed_ack_score > 0)
		t->delayed_ack_score--;
	t->rtt.rto_us = most(t->rtt.rto_us, tcp_rto_min(t));
}

/* True: a tail probe is the next thing to do if no ACK arrives (RFC 8985 7.2). A lone FIN needs
 * none. */
static inline bool
tcp_may_probe(const struct tcp *t)
{
	return (t->marks & (TCP_MARK_SACK | TCP_MARK_PROBED)) == TCP_MARK_SACK &&
	       t->cc.phase == CC_OPEN && t->backoff == 0 && t->rtt.pto_us != 0 &&
	       ((t->marks & TCP_MARK_FIN_SENT) == 0 || t->snd_nxt - t->snd_una > 1);
}

/* RFC 8985 7.3: tail probes must not keep a round trip that has grown from being measured. There
 * is none until the next measurement. */
static inline void
tcp_pause_probes(struct tcp *t)
{
	t->rtt.pto_us = 0;
}

/* How long to wait for an ACK of flight bytes. */
static inline uint64_t
tcp_loss_timeout_us(const struct tcp *t, uint32_t flight)
{
	if (!tcp_may_probe(t))
		return tcp_rto(t);
	uint64_t rto = t->rtt.rto_us, wait = t->rtt.pto_us; /* there is no backoff */
	if (flight <= t->snd_mss) /* a lone segment's ACK may be delayed */
		wait += tcp_is_slow(t) ? rto : t->config->peer_delay_us;
	return sooner(wait, rto);
}
