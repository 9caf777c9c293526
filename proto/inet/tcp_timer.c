/* proto/inet/tcp_timer.c - what becomes due: retransmission, window probes, delayed ACKs,
 * keepalive, the waits of closing.
 *
 * Three deadlines per connection, and one of its user's. Retransmission and window probing share
 * one, because only one of them can be needed: with bytes in flight it is the retransmit timer,
 * without it is the persist timer (RFC 9293 3.8.6.1). Keepalive looks back at heard_at_us when it
 * fires, so that an arriving segment stores a time and moves no timer.
 */
#include "proto/base/elapsed.h"
#include "proto/inet/tcp_internal.h"

#define PATH_DOUBTED_US  3000000 /* since the first timeout */
#define PATH_DOUBTED_MTU 1200    /* tunnels have room for it, also one inside another */

/* An ACK after a timeout that allows no measurement. RFC 6298 5 keeps the backoff until there is
 * one; with many losses that takes long, and one more loss would mean a minute of silence. So the
 * backoff is reduced to what makes the timeout twice as long as this ACK took.
 *
 * An ACK sooner than half a round trip answers the first transmission: the timer was too short
 * (Karn), and the backoff stays. After more than TCP_BACKOFF_DOUBTED doublings it rather answers a
 * packet that was delayed on its way, and does not count. */
static void
relax_backoff(struct tcp *t, uint64_t took_us)
{
	uint32_t needed = 0;
	if (took_us < t->rtt.srtt_8 / 16 && t->backoff <= TCP_BACKOFF_DOUBTED)
		return;
	while (needed < t->backoff && (uint64_t)t->rtt.rto_us << needed < 2 * took_us)
		needed++;
	tcp_backoff_lower(t, needed);
}

/* RFC 7323 4.1: an ACK tells by its timestamp when the segment left that it answers. But if only
 * the ACK of that segment was lost, the time also covers our timeouts, and measuring it would
 * make them longer and longer. So it counts only if the ACK came too soon to answer the repetition,
 * within the doublings that a slow path may explain. False: it does not count. */
static bool
sample_echo(struct tcp *t, const struct tcp_segment *s, uint64_t now_us, uint64_t took_us)
{
	uint64_t echo_us = (uint64_t)(tcp_ts_now(t, now_us) - s->options.ts_echo) * 1000;
	if (took_us >= t->rtt.min_us / 2 || t->backoff > TCP_BACKOFF_DOUBTED ||
	    echo_us > t->config->rto_max_us)
		return false;
	tcp_sample(t, echo_us);
	tcp_backoff_measured(t);
	return true;
}

/* The path may be so slow that the ACK answers the first transmission, which left less than two
 * of the present timeouts ago. The next flight waits for so long, without a tail probe, and is
 * measured. The measurement replaces both times. */
static void
wait_for_measurement(struct tcp *t)
{
	t->rtt.rto_us = (uint32_t)sooner(2 * tcp_rto(t), t->config->rto_max_us);
	t->backoff = 0;
	tcp_pause_probes(t);
}

/* On a path that has become slower than the timeout everything is sent twice, and so nothing is
 * measured (Karn). Such a path shows by an ACK that is too late to answer the repetition. Its round
 * trip may also end just after a repetition, flight after flight, as if each had lost a segment:
 * but not with two timeouts that differ, between which tcp_backoff_lower() changes. */
void
tcp_end_backoff(struct tcp *t, const struct tcp_segment *s, uint64_t now_us, uint64_t armed_at_us)
{
	bool timed = (t->marks & TCP_MARK_TIMESTAMPS) && s->options.has_timestamp &&
		     s->options.ts_echo != 0;
	uint64_t took_us = now_us - armed_at_us;
	if (t->backoff == 0 || (timed && sample_echo(t, s, now_us, took_us)))
		return;
	if (timed && !tcp_is_early(t, s))
		tcp_backoff_lower(t, 0);
	else if ((t->marks & TCP_MARK_DOUBT) && took_us > t->rtt.rto_us)
		wait_for_measurement(t);
	else if (!timed || t->unmeasured >= 2)
		relax_backoff(t, took_us);
}

static void
give_up(struct tcp *t, uint8_t *events)
{
	tcp_finish(t);
	*events |= TCP_EVENT_TIMEOUT;
}

/* Before a timeout the retransmit timer also serves RACK and the tail probe. True: it was one of
 * these. */
static bool
on_shorter_timer(struct tcp *t, uint64_t now_us)
{
	if (tcp_has_scoreboard(t)) {
		if (now_us >= t->recovery->reorder_at_us)
			tcp_recover_on_reorder_timer(t, now_us);
		t->retransmit_at_us = sooner(t->recovery->rto_at_us, t->recovery->reorder_at_us);
		return now_us < t->recovery->rto_at_us;
	}
	bool in_flight = t->state >= TCP_ESTABLISHED && t->send_at != t->snd_una &&
			 t->send_at == t->snd_nxt && t->snd_wnd > 0;
	if (!in_flight || !tcp_may_probe(t))
		return false;
	t->pending |= TCP_PENDING_TAIL_PROBE;
	t->marks |= TCP_MARK_PROBED;
	t->probe_end = t->snd_nxt;
	t->retransmit_at_us = now_us + tcp_rto(t);
	return true;
}

/* The time since the first timeout without an answer, which is the sum of those behind it. An
 * answer from a shut window ends the count of retries, but not the backoff. */
static uint64_t
silence_us(const struct tcp *t)
{
	uint64_t sum = 0;
	uint32_t before = excess(t->backoff, t->retries);
	for (uint32_t i = 1; i <= t->retries; i++)
		sum += sooner((uint64_t)t->rtt.rto_us << least(before + i, TCP_BACKOFF_MAX),
			      tcp_rto_max(t));
	return sum;
}

/* MUST-20: R2. With timeouts of milliseconds a number of retries would soon be used up. */
static bool
is_hopeless(const struct tcp *t)
{
	if (t->is_prompt)
		return t->retries == UINT8_MAX;
	if (t->state < TCP_ESTABLISHED)
		return t->retries >= t->config->syn_retries;
	return t->retries > 0 && silence_us(t) >= t->config->give_up_us;
}

/* RFC 2923 2.1: a path may swallow long segments without a word, where a tunnel's "too big" is
 * filtered. If long ones stay unanswered for so long, shorter ones are tried. A peer that was only
 * gone for a while gets them to the end of the connection, too: so they are not much shorter. */
static void
doubt_path(struct tcp *t, uint64_t silent_us, uint64_t now_us)
{
	uint32_t fits = PATH_DOUBTED_MTU - tcp_headers_size(t);
	if (silent_us < PATH_DOUBTED_US || t->snd_nxt - t->snd_una <= fits)
		return;
	tcp_path_mtu(t, PATH_DOUBTED_MTU, t->snd_una, now_us);
}

/* RFC 5682 2.1 step 1, for peers with neither timestamps nor SACK. */
static void
doubt(struct tcp *t, bool lost)
{
	if (lost || (t->marks & (TCP_MARK_TIMESTAMPS | TCP_MARK_SACK)) || t->snd_wnd == 0)
		return;
	t->marks |= TCP_MARK_FRTO;
	t->frto_new = false;
}

static void
on_retransmit(struct tcp *t, uint64_t now_us, uint8_t *events)
{
	if (on_shorter_timer(t, now_us))
		return;
	bool opening = t->state < TCP_ESTABLISHED;
	if (is_hopeless(t)) {
		give_up(t, events);
		return;
	}
	uint64_t silent_us = silence_us(t);
	if (t->retries < UINT8_MAX)
		t->retries++;
	if (opening || t->retries == t->config->trouble_retries)
		*events |= TCP_EVENT_TROUBLE; /* SHLD-9; few wait for 3 timeouts of a handshake */
	if (t->backoff < TCP_BACKOFF_MAX)
		t->backoff++;
	/* Karn, MUST-18 */
	t->marks &= (uint16_t) ~(TCP_MARK_TIMING | TCP_MARK_PROBED | TCP_MARK_PROBE_OLD |
				 TCP_MARK_FRTO);
	t->pending &= (uint8_t)~TCP_PENDING_TAIL_PROBE;
	if (opening) {
		t->pending |= TCP_PENDING_SYN;
	} else if (t->send_at == t->snd_una) {
		t->pending |= TCP_PENDING_PROBE; /* MUST-36, SHLD-29, SHLD-30 */
	} else {
		bool lost = t->cc.phase == CC_LOSS, again = lost && t->retries > 1;
		if (t->retries == 1 && ++t->unmeasured >= 2)
			tcp_pause_probes(t);
		doubt_path(t, silent_us, now_us);
		cc_on_timeout(&t->cc, t->snd_una, t->snd_nxt, again);
		t->pending &= (uint8_t)~TCP_PENDING_RETRANSMIT;
		if (!again) {
			t->marks |= TCP_MARK_DOUBT;
			t->doubt_ts = tcp_ts_now(t, now_us);
		}
		if (!tcp_recover_on_timeout(t, now_us)) {
			t->send_at = t->snd_una;
			doubt(t, lost);
		}
		if (t->snd_wnd == 0)
			t->pending |=
				TCP_PENDING_PROBE; /* the peer took its window back: MUST-34 */
	}
	t->retransmit_at_us = now_us + tcp_rto(t);
	uint64_t patience_us =
		t->marks & TCP_MARK_ORPHAN ? t->config->orphan_us : t->config->user_timeout_us;
	if (!opening && t->user_timeout_at_us == TCP_NEVER && patience_us != 0)
		t->user_timeout_at_us = now_us + patience_us; /* RFC 9293 3.8.3 */
	if (tcp_has_scoreboard(t))
		t->recovery->rto_at_us = t->retransmit_at_us;
}

static void
on_keepalive(struct tcp *t, uint64_t now_us, uint8_t *events)
{
	const struct tcp_config *config = t->config;
	if (config->keepalive_us == 0) { /* it was on when the connection began */
		t->life_at_us = TCP_NEVER;
		return;
	}
	/* The last probe left one interval before this deadline. */
	if (t->probes > 0 && t->heard_at_us + config->keepalive_interval_us >= t->life_at_us)
		t->probes = 0;
	uint64_t idle_at = t->heard_at_us + config->keepalive_us;
	if (t->probes == 0 && now_us < idle_at) {
		t->life_at_us = idle_at;
	} else if (t->retransmit_at_us != TCP_NEVER) {
		t->life_at_us = now_us + config->keepalive_us; /* MUST-26: not while data waits */
	} else if (t->probes >= config->keepalive_probes) {
		give_up(t, events);
	} else {
		t->probes++;
		t->pending |= TCP_PENDING_KEEPALIVE;
		t->life_at_us = now_us + config->keepalive_interval_us;
	}
}

static void
on_life(struct tcp *t, uint64_t now_us, uint8_t *events)
{
	if (t->state == TCP_TIME_WAIT) {
		tcp_finish(t);
		*events |= TCP_EVENT_CLOSED;
	} else if (t->state == TCP_FIN_WAIT_2 && (t->marks & TCP_MARK_ORPHAN)) {
		give_up(t, events);
	} else {
		on_keepalive(t, now_us, events);
	}
}

void
tcp_on_timers(struct tcp *t, uint64_t now_us, uint8_t *events)
{
	if (now_us >= t->ack_at_us) {
		t->ack_at_us = TCP_NEVER;
		t->pending = (uint8_t)((t->pending & ~TCP_PENDING_ACK_LATER) | TCP_PENDING_ACK);
	}
	if (now_us >= t->user_timeout_at_us) {
		bool orphan = (t->marks & TCP_MARK_ORPHAN) != 0;
		tcp_seq seq = t->snd_nxt;
		give_up(t, events);
		if (orphan) /* the peer may have closed its side, and wait for the rest */
			tcp_schedule_rst(t, seq, true);
		return;
	}
	if (now_us >= t->retransmit_at_us)
		on_retransmit(t, now_us, events);
	if (now_us >= t->life_at_us)
		on_life(t, now_us, events);
}

uint64_t
tcp_next_at(const struct tcp *t)
{
	return sooner(sooner(t->retransmit_at_us, t->ack_at_us),
		      sooner(t->life_at_us, t->user_timeout_at_us));
}
