/* proto/inet/tcp_output.c - the next segment that a connection has to send, one per call.
 *
 * In this order: what timers and input want (RST, SYN, fast retransmit, probes), bytes and FIN as
 * far as both windows allow, an ACK if no segment has carried it. Retransmission after a timeout is
 * ordinary sending from a send_at that has moved back; so segments may be cut anew (RFC 9293 3.8),
 * and what the peer has received meanwhile is skipped when its ACK arrives.
 */
#include "proto/base/assert.h"
#include "proto/base/compiler.h"
#include "proto/inet/tcp_internal.h"

#define PENDING_RARELY                                                                             \
	(TCP_PENDING_SYN | TCP_PENDING_RST | TCP_PENDING_RETRANSMIT | TCP_PENDING_PROBE |          \
	 TCP_PENDING_KEEPALIVE | TCP_PENDING_TAIL_PROBE)
#define MAY_SEND                                                                                   \
	(1u << TCP_ESTABLISHED | 1u << TCP_FIN_WAIT_1 | 1u << TCP_CLOSE_WAIT | 1u << TCP_CLOSING | \
	 1u << TCP_LAST_ACK)

/* The window field. Rounding to the scale must not take back what was promised (tcp.h
 * "The window never shrinks"): it rounds up by less than one unit of scale, as long as the buffer
 * is overfull by no more than that; else down, and bytes up to rcv_edge are still taken (RFC 7323
 * 2.4). */
static uint16_t
advertise(struct tcp *t)
{
	uint32_t promised = t->rcv_edge - t->rcv_nxt;
	uint32_t window = tcp_edge_wanted(t) - t->rcv_nxt;
	uint32_t field = window >> t->rcv_wscale;
	if (field << t->rcv_wscale < promised &&
	    t->unread + (field << t->rcv_wscale) <= t->rcv_room)
		field++;
	field = least(field, TCP_WINDOW_UNSCALED);
	tcp_seq edge = t->rcv_nxt + (field << t->rcv_wscale);
	if (seq_lt(t->rcv_edge, edge))
		t->rcv_edge = edge;
	return (uint16_t)field;
}

static inline void
fill(struct tcp_emit *out, tcp_seq seq, tcp_seq ack, uint8_t flags)
{
	out->head.seq = seq;
	out->head.ack = ack;
	out->head.window = 0;
	out->head.payload_len = 0;
	out->head.flags = flags;
	out->head.ecn = TCP_ECN_NOT_CAPABLE;
	out->head.options.mss = 0;
	out->head.options.wscale = TCP_WSCALE_ABSENT;
	out->head.options.sack_count = 0;
	out->head.options.sack_permitted = false;
	out->head.options.has_timestamp = false;
	out->from = 0;
	out->retransmit = false;
}

static inline void
fill_timestamp(const struct tcp *t, uint64_t now_us, struct tcp_options *options)
{
	options->has_timestamp = true;
	options->ts_value = tcp_ts_now(t, now_us);
	options->ts_echo = t->ts_recent;
}

/* Reports what has arrived out of order, and once what has arrived twice. */
static void
fill_sack(struct tcp *t, struct tcp_options *options)
{
	if ((t->marks & TCP_MARK_SACK) == 0)
		return;
	tcp_sack_fill(t, options);
	t->recovery->again = (struct range){0, 0};
}

/* Fills in a segment that carries an ACK, so that none is pending any more. */
static inline void
fill_with_ack(struct tcp *t, struct tcp_emit *out, tcp_seq seq, uint8_t flags, uint64_t now_us)
{
	fill(out, seq, t->rcv_nxt, flags | TCP_ACK);
	if (t->marks & TCP_MARK_TIMESTAMPS)
		fill_timestamp(t, now_us, &out->head.options);
	if (__builtin_expect(t->recovery != NULL, 0))
		fill_sack(t, &out->head.options);
	if (__builtin_expect(t->ecn & TCP_ECN_ECHO, 0))
		out->head.flags |= TCP_ECE; /* RFC 3168 6.1.3 */
	out->head.window = advertise(t);
	t->acked_to = t->rcv_nxt;
	t->pending &= (uint8_t) ~(TCP_PENDING_ACK | TCP_PENDING_ACK_LATER);
	t->ack_at_us = TCP_NEVER;
}

/* RFC 9293 wants SND.NXT; after a probe or a shrunk window that may be beyond the peer's window,
 * and would be dropped. */
static tcp_seq
seq_of_ack(const struct tcp *t)
{
	tcp_seq edge = t->snd_una + t->snd_wnd;
	return seq_lt(edge, t->snd_nxt) ? edge : t->snd_nxt;
}

static void
output_syn(struct tcp *t, uint64_t now_us, struct tcp_emit *out)
{
	const struct tcp_config *config = t->config;
	bool answer = t->state == TCP_SYN_RECEIVED;
	bool first = t->retransmit_at_us == TCP_NEVER;
	uint8_t ece = t->ecn & TCP_ECN_AGREED ? TCP_ECE : 0;
	fill(out, t->iss, t->rcv_nxt, answer ? TCP_SYN | TCP_ACK | ece : TCP_SYN);
	uint32_t window = answer ? t->rcv_edge - t->rcv_nxt : t->rcv_room;
	/* RFC 7323 2.2: unscaled. */
	out->head.window = (uint16_t)least(window, TCP_WINDOW_UNSCALED);
	out->head.options.mss = config->mss; /* MUST-14 */
	if (!answer || (t->marks & TCP_MARK_SCALED))
		out->head.options.wscale = config->wscale;
	if (answer ? t->marks & TCP_MARK_TIMESTAMPS : config->timestamps)
		fill_timestamp(t, now_us, &out->head.options);
	out->head.options.sack_permitted = answer ? (t->marks & TCP_MARK_SACK) != 0 : config->sack;
	out->retransmit = !first;
	t->pending &= (uint8_t) ~(TCP_PENDING_SYN | TCP_PENDING_ACK);
	if (first) {
		t->retransmit_at_us = now_us + tcp_rto(t);
		t->timed_seq = t->snd_nxt;
		t->timed_at_us = now_us;
		t->marks |= TCP_MARK_TIMING;
	} else {
		t->marks &= (uint16_t)~TCP_MARK_TIMING;
	}
}

static void
count_again(struct tcp *t)
{
	if (t->resent < UINT16_MAX)
		t->resent++;
}

/* Bytes or a FIN have left: account for them. seq + len (+ fin) is where the next segment
 * begins. */
static inline void
on_sent(struct tcp *t, tcp_seq seq, uint32_t len, uint64_t now_us, struct tcp_emit *out)
{
	tcp_seq end = seq + len;
	out->retransmit = seq_lt(seq, t->snd_nxt);
	if (__builtin_expect(out->retransmit, 0))
		count_again(t);
	if (seq_lt(t->snd_nxt, end)) {
		if ((t->marks & TCP_MARK_TIMING) == 0 && !out->retransmit &&
		    t->cc.phase == CC_OPEN) {
			t->marks |= TCP_MARK_TIMING;
			t->timed_seq = end;
			t->timed_at_us = now_us;
		}
		t->snd_nxt = end;
	}
}

/* Payload bytes that fit into a segment that leaves now. */
static inline uint32_t
mss_now(const struct tcp *t)
{
	return __builtin_expect(t->recovery == NULL, 1) ? t->snd_mss
							: (uint32_t)t->snd_mss - tcp_sack_size(t);
}

/* Sends bytes of run again, as many as fit into a segment and a window of window bytes (SHLD-16),
 * and the FIN if it follows them. False: none. */
static bool
output_again(struct tcp *t, struct range run, uint32_t window, uint64_t now_us,
	     struct tcp_emit *out)
{
	bool fin_sent = (t->marks & TCP_MARK_FIN_SENT) != 0;
	tcp_seq from = run.left, data_end = t->snd_nxt - fin_sent, edge = t->snd_una + window;
	uint32_t whole = run.right - from, room = seq_lt(from, edge) ? edge - from : 0;
	uint32_t len = least(least(data_end - from, whole), least(mss_now(t), room));
	bool fin = fin_sent && from + len == data_end && len < whole && room > len;
	if (len == 0 && !fin)
		return false;
	uint8_t flags = (uint8_t)((len > 0 ? TCP_PSH : 0) | (fin ? TCP_FIN : 0));
	fill_with_ack(t, out, from, flags, now_us);
	out->head.payload_len = (uint16_t)len;
	out->from = from - t->snd_una;
	out->retransmit = true;
	count_again(t);
	t->marks &= (uint16_t)~TCP_MARK_TIMING;
	if (tcp_has_scoreboard(t))
		tcp_recover_on_sent(t, from, len + fin, now_us);
	return true;
}

/* Sends the first segment that is lost; without a scoreboard, that is the first one
 * unacknowledged. */
static bool
output_retransmit(struct tcp *t, uint64_t now_us, struct tcp_emit *out)
{
	struct range lost = {t->snd_una, t->snd_nxt};
	t->pending &= (uint8_t)~TCP_PENDING_RETRANSMIT;
	if (t->snd_una == t->snd_nxt) /* a later segment of the burst acknowledged everything */
		return false;
	bool scoreboard = tcp_has_scoreboard(t);
	if (scoreboard && !scoreboard_first_lost(&t->recovery->scoreboard, &lost))
		return false;
	if (!output_again(t, lost, t->snd_wnd, now_us, out))
		return false;
	if (!scoreboard)
		t->retransmit_at_us = now_us + tcp_rto(t);
	else
		tcp_recover_arm(t, now_us, true);
	return true;
}

/* Sends lost bytes again, as far as the congestion window allows (RFC 6675 5, step C). */
static NOINLINE bool
output_lost(struct tcp *t, uint64_t now_us, struct tcp_emit *out)
{
	const struct scoreboard *b = &t->recovery->scoreboard;
	struct range lost;
	uint32_t pipe = scoreboard_pipe(b);
	if (!scoreboard_first_lost(b, &lost))
		return false;
	uint32_t len = least(lost.right - lost.left, mss_now(t));
	if (pipe > 0 && pipe + len > t->cc.cwnd)
		return false;
	return output_again(t, lost, t->snd_wnd, now_us, out);
}

/* Returns what may be sent from send_at on, which is offset bytes behind SND.UNA. The congestion
 * window does not apply to a probe. */
static inline uint32_t
window_left(const struct tcp *t, uint32_t offset, bool probe)
{
	uint32_t room = excess(t->snd_wnd, offset);
	if (__builtin_expect(probe, 0))
		return room;
	uint32_t window = cc_window(&t->cc);
	uint32_t used = offset;
	if (__builtin_expect(t->recovery != NULL, 0) && t->recovery->scoreboard.count > 0) {
		window = t->cc.cwnd;
		used = scoreboard_pipe(&t->recovery->scoreboard);
	}
	return least(room, excess(window, used));
}

/* Sender's silly window avoidance (RFC 9293 3.8.6.2.1) and Nagle (3.7.4). What is sent again leaves
 * at once; but a single byte beyond send_at may be that of a window probe. */
static inline bool
is_worth_sending(const struct tcp *t, uint32_t len, uint32_t unsent, uint32_t flight, uint32_t mss)
{
	if (t->snd_nxt - t->send_at > 1)
		return true;
	if (len == mss)
		return true;
	if (t->config->nagle && flight > 0 && (t->marks & TCP_MARK_CLOSING) == 0)
		return false;
	if (len == unsent)
		return true;
	bool peer_limits = t->snd_wnd <= cc_window(&t->cc);
	return peer_limits && len >= t->snd_wnd_max / 2 && flight + len == t->snd_wnd;
}

/* RFC 3168 6.1.2, 6.1.5, 6.1.6: only new bytes are sent as ECN-capable, neither retransmissions nor
 * window probes. */
static void
fill_ecn(struct tcp *t, uint32_t len, struct tcp_segment *head)
{
	if (len == 0)
		return;
	head->ecn = TCP_ECN_CAPABLE;
	if (t->ecn & TCP_ECN_SAY_CUT)
		head->flags |= TCP_CWR;
	t->ecn &= (uint8_t)~TCP_ECN_SAY_CUT;
}

/* Sends bytes of the queue from send_at on, and the FIN behind them. */
static ALWAYS_INLINE bool
output_data(struct tcp *t, uint32_t queued, uint64_t now_us, struct tcp_emit *out)
{
	uint32_t flight = t->send_at - t->snd_una;
	uint32_t unsent = excess(queued, flight);
	bool fin_due = (t->marks & TCP_MARK_CLOSING) != 0 &&
		       ((t->marks & TCP_MARK_FIN_SENT) == 0 || t->send_at != t->snd_nxt);
	if (unsent == 0 && !fin_due)
		return false;
	uint32_t mss = mss_now(t);
	bool probe = (t->pending & TCP_PENDING_PROBE) != 0;
	uint32_t len = least(least(unsent, mss), window_left(t, flight, probe));
	bool shut = t->snd_wnd <= flight;
	if (probe && shut && unsent > 0)
		len = 1;
	bool fin = fin_due && len == unsent && (t->snd_wnd > flight + len || (probe && len == 0));
	if (!probe && !(fin && len == 0) &&
	    (len == 0 || !is_worth_sending(t, len, unsent, flight, mss))) {
		if (t->retransmit_at_us == TCP_NEVER)
			t->retransmit_at_us = now_us + tcp_rto(t); /* the persist timer */
		return false;
	}
	t->pending &= (uint8_t)~TCP_PENDING_PROBE;
	if (len == 0 && !fin)
		return false;

	uint8_t flags = (uint8_t)((len == unsent && len > 0 ? TCP_PSH : 0) | (fin ? TCP_FIN : 0));
	fill_with_ack(t, out, t->send_at, flags, now_us);
	out->head.payload_len = (uint16_t)len;
	out->from = flight;
	if (__builtin_expect(t->ecn & TCP_ECN_AGREED, 0) && t->send_at == t->snd_nxt && !shut)
		fill_ecn(t, len, &out->head);
	on_sent(t, t->send_at, len + fin, now_us, out);
	if (fin)
		t->marks |= TCP_MARK_FIN_SENT;
	bool no_more_lone = flight <= t->snd_mss && flight + len > t->snd_mss && tcp_may_probe(t);
	if (flight == 0 || no_more_lone)
		t->retransmit_at_us = now_us + tcp_loss_timeout_us(t, flight + len + fin);
	if (!shut) { /* what is beyond the window is a probe, not in flight */
		if (__builtin_expect(tcp_has_scoreboard(t), 0))
			tcp_recover_on_sent(t, t->send_at, len + fin, now_us);
		t->send_at += len + fin;
	}
	return true;
}

/* The peer has closed its window while bytes are lost: the first of them is sent as a window probe
 * (MUST-34, MUST-36). */
static bool
output_first_byte(struct tcp *t, uint64_t now_us, struct tcp_emit *out)
{
	if (!tcp_has_scoreboard(t) || t->snd_wnd > 0)
		return false;
	t->pending &= (uint8_t)~TCP_PENDING_PROBE;
	bool sent = output_again(t, (struct range){t->snd_una, t->snd_una + 1}, 1, now_us, out);
	scoreboard_lose_all(&t->recovery->scoreboard); /* a probe is not in flight */
	return sent;
}

/* RFC 8985 7.3: asks output_data() for a new segment, whatever Nagle and the congestion window say,
 * and returns false; or sends the last segment again. */
static bool
output_tail_probe(struct tcp *t, uint32_t queued, uint64_t now_us, struct tcp_emit *out)
{
	t->pending &= (uint8_t)~TCP_PENDING_TAIL_PROBE;
	uint32_t flight = t->send_at - t->snd_una;
	if (flight == 0 || tcp_has_scoreboard(t)) /* an ACK came in this turn */
		return false;
	if (queued > flight && t->snd_wnd >= flight + least(queued - flight, t->snd_mss)) {
		t->pending |= TCP_PENDING_PROBE; /* output_data() comes next */
		return false;
	}
	uint32_t len = least(flight, mss_now(t));
	struct range tail = {t->snd_nxt - len, t->snd_nxt};
	if (!output_again(t, tail, t->snd_wnd, now_us, out))
		return false;
	t->marks |= TCP_MARK_PROBE_OLD;
	t->doubt_ts = tcp_ts_now(t, now_us);
	return true;
}

static NOINLINE bool
output_rarely(struct tcp *t, uint32_t queued, uint64_t now_us, struct tcp_emit *out)
{
	if (t->pending & TCP_PENDING_RST) {
		bool with_ack = (t->marks & TCP_MARK_RST_ACK) != 0;
		fill(out, t->rst_seq, with_ack ? t->rcv_nxt : 0,
		     with_ack ? TCP_RST | TCP_ACK : TCP_RST);
		t->pending &= (uint8_t)~TCP_PENDING_RST;
		return true;
	}
	if (t->pending & TCP_PENDING_SYN) {
		output_syn(t, now_us, out);
		return true;
	}
	if ((t->pending & TCP_PENDING_RETRANSMIT) && output_retransmit(t, now_us, out))
		return true;
	if ((t->pending & TCP_PENDING_PROBE) && output_first_byte(t, now_us, out))
		return true;
	if ((t->pending & TCP_PENDING_TAIL_PROBE) && output_tail_probe(t, queued, now_us, out))
		return true;
	if (t->pending & TCP_PENDING_KEEPALIVE) {
		t->pending &= (uint8_t)~TCP_PENDING_KEEPALIVE;
		fill_with_ack(t, out, t->snd_una - 1, 0, now_us); /* SHLD-12: no data */
		return true;
	}
	return false;
}

/* The usual reply: nothing is in flight or amiss, and all that is queued fits into one segment. The
 * congestion window always has room for that. */
static inline bool
is_predicted(const struct tcp *t, uint32_t queued)
{
	return t->state == TCP_ESTABLISHED && t->snd_una == t->snd_nxt &&
	       queued - 1 < least(t->snd_mss, t->snd_wnd) && (t->pending & PENDING_RARELY) == 0 &&
	       t->recovery == NULL && (t->marks & TCP_MARK_CLOSING) == 0;
}

/* Does what output_data() would do with such a reply. */
static inline void
output_predicted(struct tcp *restrict t, uint32_t len, uint64_t now_us,
		 struct tcp_emit *restrict out)
{
	DASSERT(t->send_at == t->snd_nxt && cc_window(&t->cc) >= len);
	fill_with_ack(t, out, t->snd_nxt, TCP_PSH, now_us);
	out->head.payload_len = (uint16_t)len;
	if (__builtin_expect(t->ecn & TCP_ECN_AGREED, 0))
		fill_ecn(t, len, &out->head);
	on_sent(t, t->snd_nxt, len, now_us, out);
	t->retransmit_at_us = now_us + tcp_loss_timeout_us(t, len);
	t->send_at = t->snd_nxt;
}

static NOINLINE bool
output_any(struct tcp *t, uint32_t queued, uint64_t now_us, struct tcp_emit *out)
{
	if (__builtin_expect((t->pending & PENDING_RARELY) != 0, 0) &&
	    output_rarely(t, queued, now_us, out))
		return true;
	if (__builtin_expect(tcp_has_scoreboard(t), 0) && output_lost(t, now_us, out))
		return true;
	bool may_send = ((1u << t->state) & MAY_SEND) != 0;
	if (may_send && output_data(t, queued, now_us, out))
		return true;
	if (__builtin_expect((t->marks & TCP_MARK_FRTO) != 0, 0) && t->frto_new &&
	    t->snd_nxt == t->cc.recover) {
		tcp_frto_give_up(t);
		if (may_send && output_data(t, queued, now_us, out))
			return true;
	}
	if (__builtin_expect(t->dup_acks > 0, 0)) {
		t->dup_acks--;
		t->pending |= TCP_PENDING_ACK;
	}
	if ((t->pending & TCP_PENDING_ACK) == 0 || t->state < TCP_SYN_RECEIVED) {
		if (__builtin_expect(t->recovery != NULL, 0))
			tcp_recovery_settle(t);
		return false;
	}
	fill_with_ack(t, out, seq_of_ack(t), 0, now_us);
	return true;
}

ALWAYS_INLINE bool
tcp_output(struct tcp *t, uint32_t queued, uint64_t now_us, struct tcp_emit *out, uint8_t *events)
{
	if (__builtin_expect(tcp_is_due(t, now_us), 0))
		tcp_on_timers(t, now_us, events);
	if (__builtin_expect(is_predicted(t, queued), 1)) {
		output_predicted(t, queued, now_us, out);
		return true;
	}
	return output_any(t, queued, now_us, out);
}

/* Afterwards the state is the same as if tcp_output() had given each segment separately. So there
 * are no long segments where they might differ in more than their bytes: before a FIN, after CWR
 * (RFC 3168 6.1.2), and while anything is missing or pending. */
uint32_t
tcp_lengthen(struct tcp *t, uint32_t queued, uint32_t max, uint64_t now_us, struct tcp_emit *out)
{
	uint32_t flight = t->send_at - t->snd_una, unsent = excess(queued, flight);
	bool plain = (out->head.flags & ~(TCP_ACK | TCP_ECE)) == 0 && !out->retransmit &&
		     out->head.payload_len > 0 && out->head.payload_len % t->snd_mss == 0;
	if (!plain || t->pending != 0 || t->recovery != NULL ||
	    (t->marks & (TCP_MARK_FRTO | TCP_MARK_CLOSING)) != 0)
		return 0;
	uint32_t len = least(least(unsent, max), window_left(t, flight, false));
	if (len < unsent || t->config->nagle)
		len -= len % t->snd_mss;
	if (len == 0)
		return 0;
	if (len == unsent)
		out->head.flags |= TCP_PSH;
	out->head.payload_len = (uint16_t)(out->head.payload_len + len);
	if (flight <= t->snd_mss && tcp_may_probe(t)) /* the first segment is no longer alone */
		t->retransmit_at_us = now_us + tcp_loss_timeout_us(t, flight + len);
	t->send_at += len;
	t->snd_nxt = t->send_at;
	return len;
}

void
tcp_unsend(struct tcp *t, const struct tcp_emit *emit)
{
	const struct tcp_segment *s = &emit->head;
	bool fin = (s->flags & TCP_FIN) != 0;
	tcp_seq end = s->seq + s->payload_len + fin;
	if (t->state >= TCP_ESTABLISHED)
		t->pending |= TCP_PENDING_ACK;
	if (s->payload_len == 0 || emit->retransmit || tcp_has_scoreboard(t) || t->send_at != end ||
	    t->snd_nxt != end)
		return;
	if (fin)
		t->marks &= (uint16_t)~TCP_MARK_FIN_SENT;
	if ((t->marks & TCP_MARK_TIMING) && t->timed_seq == end)
		t->marks &= (uint16_t)~TCP_MARK_TIMING;
	if (s->flags & TCP_CWR)
		t->ecn |= TCP_ECN_SAY_CUT;
	t->send_at = t->snd_nxt = s->seq;
}
