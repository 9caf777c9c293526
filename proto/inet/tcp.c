/* proto/inet/tcp.c - a connection's life: its states, how it opens, what its user may
 * ask for, what must always hold.
 *
 * Segments in are tcp_input.c, segments out tcp_output.c, time tcp_timer.c. The state changes
 * at the call that asks for it (CLOSE enters FIN-WAIT-1 at once, RFC 9293 3.10.4), the FIN
 * follows when the queue has been sent.
 */
#include "proto/inet/tcp.h"

#include "proto/base/assert.h"
#include "proto/inet/bounds.h"
#include "proto/inet/tcp_internal.h"

#define MOVE(state) (1u << (state))

/* RFC 9293 figure 5. Every state may fall to CLOSED. */
static const uint16_t moves[TCP_STATE_COUNT] = {
	[TCP_CLOSED] = MOVE(TCP_SYN_SENT) | MOVE(TCP_SYN_RECEIVED),
	[TCP_SYN_SENT] = MOVE(TCP_SYN_RECEIVED) | MOVE(TCP_ESTABLISHED),
	[TCP_SYN_RECEIVED] = MOVE(TCP_ESTABLISHED),
	[TCP_ESTABLISHED] = MOVE(TCP_FIN_WAIT_1) | MOVE(TCP_CLOSE_WAIT),
	[TCP_FIN_WAIT_1] = MOVE(TCP_FIN_WAIT_2) | MOVE(TCP_CLOSING) | MOVE(TCP_TIME_WAIT),
	[TCP_FIN_WAIT_2] = MOVE(TCP_TIME_WAIT),
	[TCP_CLOSE_WAIT] = MOVE(TCP_LAST_ACK),
	[TCP_CLOSING] = MOVE(TCP_TIME_WAIT),
	[TCP_LAST_ACK] = 0,
	[TCP_TIME_WAIT] = 0,
};

void
tcp_set_state(struct tcp *t, enum tcp_state state)
{
	ASSERT(state == TCP_CLOSED || (moves[t->state] & MOVE(state)) != 0);
	t->state = state;
}

void
tcp_finish(struct tcp *t)
{
	tcp_set_state(t, TCP_CLOSED);
	t->retransmit_at_us = t->ack_at_us = t->life_at_us = TCP_NEVER;
	t->user_timeout_at_us = TCP_NEVER;
	t->pending = 0;
	t->dup_acks = 0;
	tcp_recovery_drop(t);
	t->snd_una = t->send_at = t->snd_nxt;
}

void
tcp_enter_time_wait(struct tcp *t, uint64_t now_us)
{
	tcp_recovery_drop(t);
	tcp_set_state(t, TCP_TIME_WAIT);
	t->life_at_us = now_us + t->config->time_wait_us;
}

void
tcp_enter_fin_wait_2(struct tcp *t, uint64_t now_us)
{
	tcp_set_state(t, TCP_FIN_WAIT_2);
	if (t->marks & TCP_MARK_ORPHAN)
		t->life_at_us = now_us + t->config->fin_wait_2_us;
}

void
tcp_enter_established(struct tcp *t, uint64_t now_us)
{
	cc_init(&t->cc, t->snd_mss, t->iss, t->retries > 1);
	/* RFC 6298 5.7: the SYN was lost, so a second may be too short a wait. */
	if (t->retries > 0)
		rtt_init(&t->rtt, 3 * t->rtt.rto_us);
	t->retries = t->backoff = 0;
	t->retransmit_at_us = TCP_NEVER;
	if (t->config->keepalive_us != 0)
		t->life_at_us = now_us + t->config->keepalive_us;
	tcp_set_state(t, TCP_ESTABLISHED);
	if (t->marks & TCP_MARK_CLOSING)
		tcp_set_state(t, TCP_FIN_WAIT_1);
}

/* ---- opening ---- */

static void
set_up(struct tcp *t, const struct tcp_config *config, tcp_seq iss, uint64_t now_us)
{
	*t = (struct tcp){
		.state = TCP_CLOSED,
		.config = config,
		.iss = iss,
		.snd_una = iss,
		.snd_nxt = iss + 1,
		.send_at = iss + 1,
		.pending = TCP_PENDING_SYN,
		.retransmit_at_us = TCP_NEVER,
		.ack_at_us = TCP_NEVER,
		.life_at_us = TCP_NEVER,
		.user_timeout_at_us = TCP_NEVER,
		.heard_at_us = now_us,
		.tune_at_us = now_us,
		.snd_mss =
			(uint16_t)most(least(config->mss, tcp_default_mss(config)), TCP_MSS_FLOOR),
		.rcv_room = least(config->rcv_buffer_initial, config->rcv_buffer),
	};
	cc_init(&t->cc, t->snd_mss, iss, false);
	rtt_init(&t->rtt, (uint32_t)config->rto_initial_us);
}

void
tcp_learn_syn(struct tcp *t, const struct tcp_segment *syn)
{
	const struct tcp_config *config = t->config;
	uint32_t mss = syn->options.mss != 0 ? syn->options.mss : tcp_default_mss(config);
	mss = least(mss, config->mss); /* MUST-16: nor more than our own link takes */
	if (config->timestamps && syn->options.has_timestamp) {
		t->marks |= TCP_MARK_TIMESTAMPS;
		t->ts_recent = syn->options.ts_value;
		mss = excess(mss, TCP_TS_SIZE); /* MUST-16: options come off it */
	}
	if (config->sack && syn->options.sack_permitted)
		t->marks |= TCP_MARK_SACK;
	t->snd_mss = (uint16_t)most(mss, TCP_MSS_FLOOR);
	cc_init(&t->cc, t->snd_mss, t->iss, false);
	if (syn->options.wscale != TCP_WSCALE_ABSENT) {
		t->marks |= TCP_MARK_SCALED;
		/* RFC 7323 2.3. */
		t->snd_wscale = (uint8_t)least(syn->options.wscale, TCP_WSCALE_MAX);
		t->rcv_wscale = config->wscale;
	}
	uint32_t room = t->rcv_room;
	t->rcv_nxt = t->acked_to = syn->seq + 1;
	t->rcv_edge = t->rcv_nxt + least(room, TCP_WINDOW_UNSCALED);
	t->tune_seq = t->rcv_nxt + room;
	t->snd_wnd = t->snd_wnd_max = syn->window;
	t->snd_wl1 = syn->seq;
	t->snd_wl2 = syn->flags & TCP_ACK ? syn->ack : t->iss;
}

void
tcp_open_passive(struct tcp *t, const struct tcp_config *config, const struct tcp_segment *syn,
		 tcp_seq iss, uint64_t now_us)
{
	ASSERT((syn->flags & (TCP_SYN | TCP_RST | TCP_ACK)) == TCP_SYN);
	set_up(t, config, iss, now_us);
	t->marks |= TCP_MARK_PASSIVE;
	tcp_learn_syn(t, syn);
	if (config->ecn && (syn->flags & (TCP_ECE | TCP_CWR)) == (TCP_ECE | TCP_CWR))
		t->ecn = TCP_ECN_AGREED; /* RFC 3168 6.1.1 */
	tcp_set_state(t, TCP_SYN_RECEIVED);
}

void
tcp_open_active(struct tcp *t, const struct tcp_config *config, tcp_seq iss, uint64_t now_us)
{
	set_up(t, config, iss, now_us);
	tcp_set_state(t, TCP_SYN_SENT);
}

void
tcp_set_ts_offset(struct tcp *t, uint32_t offset)
{
	t->ts_offset = offset;
}

void
tcp_set_prompt(struct tcp *t)
{
	t->is_prompt = true;
}

/* ---- closing ---- */

void
tcp_close(struct tcp *t, uint64_t)
{
	switch (t->state) {
	case TCP_SYN_RECEIVED: /* moves on when the handshake is complete */
		t->marks |= TCP_MARK_CLOSING;
		break;
	case TCP_ESTABLISHED:
		t->marks |= TCP_MARK_CLOSING;
		tcp_set_state(t, TCP_FIN_WAIT_1);
		break;
	case TCP_CLOSE_WAIT:
		t->marks |= TCP_MARK_CLOSING;
		tcp_set_state(t, TCP_LAST_ACK);
		break;
	case TCP_CLOSED:
	case TCP_SYN_SENT:
	case TCP_FIN_WAIT_1:
	case TCP_FIN_WAIT_2:
	case TCP_CLOSING:
	case TCP_LAST_ACK:
	case TCP_TIME_WAIT:
	case TCP_STATE_COUNT:
		break;
	}
}

void
tcp_orphan(struct tcp *t, uint64_t now_us)
{
	if (t->state == TCP_CLOSED || t->state == TCP_TIME_WAIT)
		return;
	if (t->state == TCP_SYN_SENT) { /* RFC 9293 3.10.4: there is no peer to tell */
		tcp_finish(t);
		return;
	}
	tcp_close(t, now_us);
	t->marks |= TCP_MARK_ORPHAN;
	if (t->state == TCP_FIN_WAIT_2)
		t->life_at_us = now_us + t->config->fin_wait_2_us;
}

void
tcp_abort(struct tcp *t)
{
	enum tcp_state state = t->state;
	if (state == TCP_CLOSED)
		return;
	tcp_finish(t);
	if (state == TCP_SYN_RECEIVED || state == TCP_ESTABLISHED || state == TCP_FIN_WAIT_1 ||
	    state == TCP_FIN_WAIT_2 || state == TCP_CLOSE_WAIT)
		tcp_schedule_rst(t, t->snd_nxt, true);
}

void
tcp_forget(struct tcp *t)
{
	if (t->state != TCP_CLOSED)
		tcp_finish(t);
}

/* ---- reading ---- */

/* The least an advertisement may grow by (RFC 9293 3.8.6.2.2). */
static uint32_t
edge_step(const struct tcp *t)
{
	return least(t->rcv_room / 2, t->config->mss);
}

tcp_seq
tcp_edge_wanted(const struct tcp *t)
{
	uint32_t room = excess(t->rcv_room, t->unread);
	tcp_seq edge = t->rcv_nxt + least(room, TCP_WINDOW_UNSCALED << t->rcv_wscale);
	return seq_le(t->rcv_edge + edge_step(t), edge) ? edge : t->rcv_edge;
}

void
tcp_set_unread(struct tcp *t, uint32_t unread)
{
	bool was_read = unread < t->unread;
	t->unread = unread;
	/* If bytes are read in the turn in which they arrive, their ACK carries the window. After
	 * the peer's FIN no more arrive. */
	if (!was_read || t->state < TCP_ESTABLISHED || t->state > TCP_FIN_WAIT_2)
		return;
	uint32_t gain = tcp_edge_wanted(t) - t->rcv_edge;
	if (gain == 0)
		return;
	/* Worth a segment of its own if the peer may be waiting for it. */
	uint32_t known = t->rcv_edge - t->rcv_nxt;
	if (gain >= t->rcv_room / 4 || known < 2u * t->config->mss)
		t->pending |= TCP_PENDING_ACK;
}

/*
 * Dynamic right-sizing: a window that was filled within two round trips, and read as fast, is what
 * slows the peer down. One that is never filled costs no memory, and stays small.
 *
 * Beyond rcv_buffer only the shortest round trip counts, because the average includes stalls and
 * queues. What the path cannot hold would wait in the port, ahead of all other peers' frames.
 */
void
tcp_tune(struct tcp *t, uint64_t now_us)
{
	uint64_t took_us = now_us - t->tune_at_us;
	uint32_t budget = least(t->config->rcv_budget, TCP_WINDOW_UNSCALED << t->rcv_wscale);
	if (took_us > 2 * (uint64_t)t->rtt.min_us + RTT_GRANULARITY_US)
		budget = least(budget, t->rcv_room);
	if (took_us <= t->rtt.srtt_8 / 4 + RTT_GRANULARITY_US && t->unread < t->rcv_room / 2)
		t->rcv_room *= 2;
	t->rcv_room = least(t->rcv_room, most(t->config->rcv_buffer, budget));
	t->tune_seq = t->rcv_nxt + t->rcv_room;
	t->tune_at_us = now_us;
}

/* ---- checking ---- */

static void
check_timers(const struct tcp *t)
{
	if (t->snd_una != t->snd_nxt)
		/* Unacknowledged bytes always have a timer, unless the SYN is still to be sent. */
		ASSERT(t->retransmit_at_us != TCP_NEVER || (t->pending & TCP_PENDING_SYN));
	/* A delayed ACK is pending exactly while its timer runs. */
	ASSERT(((t->pending & TCP_PENDING_ACK_LATER) != 0) == (t->ack_at_us != TCP_NEVER));
	if (t->state == TCP_CLOSED) { /* no timer runs, and only a RST may be pending */
		ASSERT(t->retransmit_at_us == TCP_NEVER);
		ASSERT(t->ack_at_us == TCP_NEVER);
		ASSERT(t->life_at_us == TCP_NEVER);
		ASSERT(t->user_timeout_at_us == TCP_NEVER);
		ASSERT((t->pending & ~TCP_PENDING_RST) == 0);
	}
}

static void
check_recovery(const struct tcp *t)
{
	const struct tcp_recovery *recovery = t->recovery;
	if (recovery == NULL)
		return;
	/* A connection that has ended keeps no recovery state. */
	ASSERT(t->state != TCP_CLOSED && t->state != TCP_TIME_WAIT);
	/* out-of-order data is in the window. */
	ranges_check(&recovery->ooo, t->rcv_nxt, t->rcv_edge);
	if (recovery->scoreboard.count == 0)
		return;
	scoreboard_check(&recovery->scoreboard);
	ASSERT(recovery->scoreboard.una == t->snd_una);
	ASSERT(scoreboard_end(&recovery->scoreboard) == t->send_at);
}

void
tcp_check(const struct tcp *t)
{
	ASSERT(t->state < TCP_STATE_COUNT);
	ASSERT(seq_le(t->snd_una, t->send_at)); /* we send from within the unacknowledged range */
	ASSERT(seq_le(t->send_at, t->snd_nxt));
	ASSERT(seq_le(t->rcv_nxt, t->rcv_edge)); /* the receive window is never negative */
	check_timers(t);
	check_recovery(t);
	if (t->marks & TCP_MARK_FIN_SENT) /* a FIN is sent only after a close */
		ASSERT(t->marks & TCP_MARK_CLOSING);
	if (t->marks & TCP_MARK_FIN_SEEN)
		ASSERT(seq_lt(t->rcv_nxt, t->rcv_fin) || t->state == TCP_CLOSED);
	ASSERT(t->snd_mss >= TCP_MSS_FLOOR); /* a peer cannot force tiny segments */
	ASSERT(t->cc.cwnd >= t->cc.mss);
	ASSERT(t->cc.mss == t->snd_mss);
	ASSERT(t->backoff <= TCP_BACKOFF_MAX);
	ASSERT(t->dup_acks <= TCP_DUP_ACKS_MAX);
	ASSERT(t->rcv_room <= most(t->config->rcv_buffer, TCP_WINDOW_UNSCALED << t->rcv_wscale));
	if (t->frto_new) /* once F-RTO has sent new bytes, it resends nothing */
		ASSERT(t->send_at == t->snd_nxt || (t->marks & TCP_MARK_FRTO) == 0);
}
