/* proto/inet/tcp_recover.c - losses of ours: found by SACK and by time, repaired, and undone when
 * there were none.
 *
 *     report of bytes beyond a hole --> scoreboard begins -->
 *         RACK: sent before what has arrived, and late --> lost, sent again
 *     silence                       --> tail probe   --> its ACK or report tells what is missing
 *     longer silence                --> timeout: all that was not reported is lost
 *
 * RFC 2018, 2883, 6675 (pipe), 6937 (how much to send meanwhile), 8985 (RACK-TLP), 3522 (Eifel). A
 * hole is lost if it is still open a quarter of the minimum round trip after something behind it
 * has arrived; at once, if three segments have arrived behind it and nothing ever came out of
 * order. Retransmissions that are lost are found the same way, so that few losses wait for the
 * timeout.
 */
#include <stdcountof.h>

#include "proto/base/elapsed.h"
#include "proto/inet/tcp_internal.h"

/* In quarters of a round trip. The smoothed round trip is a limit, too. */
#define REORDER_MULT_MAX 16
/* The least time that a lone report waits for segments that come late. Queues and interrupt
 * moderation of NICs reorder by more than a quarter of a short round trip. Linux waits for two
 * ticks. */
#define REORDER_WAIT_US 1000u
#define DUPLICATES      3u
#define BACKOFF_KEPT    3u /* doublings: a round trip may grow to eight timeouts at once */

static uint32_t
srtt_us(const struct tcp *t)
{
	return t->rtt.srtt_8 / 8;
}

/* ---- duplicates that the peer reports ---- */

/* RFC 2883 4: the first block reports a duplicate if it is below the ACK, or inside the second
 * block. */
static bool
has_again(const struct tcp_segment *s)
{
	const struct tcp_options *o = &s->options;
	if (o->sack_count == 0)
		return false;
	if (seq_le(o->sack[0].right, s->ack))
		return seq_lt(o->sack[0].left, o->sack[0].right);
	return o->sack_count > 1 && seq_le(o->sack[1].left, o->sack[0].left) &&
	       seq_le(o->sack[0].right, o->sack[1].right);
}

/* Nothing was lost: restores what the loss had changed. After a needless timeout some of the
 * backoff stays until there is a measurement (RFC 6298 5): else a path that has become slow would
 * never be measured again, and everything would be sent twice. With all of it a lossy path would
 * stand still for a minute at a time. */
static bool
take_back(struct tcp *t)
{
	bool reordered = t->cc.phase == CC_RECOVERY, timed_out = t->cc.phase == CC_LOSS;
	t->marks &= (uint16_t)~TCP_MARK_DOUBT;
	if (timed_out) {
		t->marks |= TCP_MARK_HASTY;
		t->rtt.rto_us = most(t->rtt.rto_us, tcp_rto_min(t));
	}
	if (!cc_undo(&t->cc))
		return false;
	if (reordered && t->reorder_mult < REORDER_MULT_MAX)
		t->reorder_mult++;
	if (timed_out)
		t->backoff = (uint8_t)least(t->backoff, BACKOFF_KEPT);
	else
		tcp_backoff_lower(t, 0);
	t->pending &= (uint8_t)~TCP_PENDING_RETRANSMIT;
	if (tcp_has_scoreboard(t))
		scoreboard_lose_none(&t->recovery->scoreboard);
	else
		t->send_at = t->snd_nxt;
	return true;
}

bool
tcp_recover_undo(struct tcp *t, const struct tcp_segment *s)
{
	if ((t->marks & TCP_MARK_DOUBT) == 0)
		return false;
	if (!tcp_is_early(t, s)) { /* what was sent again has arrived first: it was needed */
		t->marks &= (uint16_t)~TCP_MARK_DOUBT;
		return false;
	}
	return take_back(t);
}

/* The peer has received something twice that we sent again. True: that was all of it, so nothing
 * was lost. */
static bool
on_again(struct tcp *t, const struct tcp_segment *s)
{
	if (t->marks & TCP_MARK_SACK && t->reorder_mult < REORDER_MULT_MAX)
		t->reorder_mult++; /* RFC 8985 6.2 step 4 */
	if (!tcp_has_scoreboard(t))
		return false;
	uint32_t len = s->options.sack[0].right - s->options.sack[0].left;
	struct tcp_recovery *recovery = t->recovery;
	if (recovery->resent == 0)
		return false;
	recovery->resent = excess(recovery->resent, len);
	return recovery->resent == 0 && take_back(t);
}

void
tcp_recover_on_probe_ack(struct tcp *t, const struct tcp_segment *s)
{
	if ((t->marks & TCP_MARK_PROBED) == 0 || seq_lt(s->ack, t->probe_end))
		return;
	bool old = (t->marks & TCP_MARK_PROBE_OLD) != 0;
	if (old && (has_again(s) || tcp_is_early(t, s))) {
		tcp_update_delayed_ack_score(t, true); /* the original had arrived */
		if (tcp_is_slow(t))
			tcp_pause_probes(t);
	} else if (old && s->ack == t->probe_end && seq_lt(t->snd_una, s->ack)) {
		return; /* RFC 8985 7.4.2: a report of a duplicate may follow */
	} else if (old && seq_lt(t->probe_end, s->ack)) {
		cc_on_probe_loss(&t->cc, t->snd_nxt - t->snd_una);
	}
	t->marks &= (uint16_t) ~(TCP_MARK_PROBED | TCP_MARK_PROBE_OLD);
}

/* ---- the scoreboard ---- */

/* True: a block is above the ACK, and inside what was sent. */
static bool
has_report(const struct tcp *t, const struct tcp_segment *s)
{
	for (unsigned i = 0; i < s->options.sack_count; i++)
		if (seq_lt(s->ack, s->options.sack[i].right) &&
		    seq_le(s->options.sack[i].right, t->snd_nxt))
			return true;
	return false;
}

static bool
begin(struct tcp *t, uint64_t now_us)
{
	if (t->snd_una == t->send_at)
		return false;
	struct tcp_recovery *recovery = tcp_recovery_need(t);
	if (recovery == NULL)
		return false;
	uint32_t sent_us = (uint32_t)now_us - srtt_us(t);
	scoreboard_begin(&recovery->scoreboard, t->snd_una, t->send_at, sent_us);
	recovery->rack = (struct scoreboard_rack){.sent_us = sent_us - 1, .end = t->snd_una};
	recovery->reorder_at_us = TCP_NEVER;
	recovery->rto_at_us = now_us + tcp_rto(t);
	recovery->resent = 0;
	/* The loss may have been noticed without a scoreboard. */
	recovery->recover_flight = t->send_at - t->snd_una;
	recovery->delivered = recovery->sent = 0;
	t->marks &= (uint16_t)~TCP_MARK_TIMING;
	return true;
}

/* Ends the scoreboard if nothing is missing any more. */
static void
end_if_whole(struct tcp *t)
{
	struct scoreboard *b = &t->recovery->scoreboard;
	if (t->cc.phase == CC_OPEN && b->sacked == 0 && b->lost == 0)
		b->count = 0;
}

static void
learn(struct tcp *t, const struct scoreboard_news *news)
{
	struct scoreboard_rack *rack = &t->recovery->rack;
	if (!news->dated)
		return;
	if (news->measured) {
		tcp_sample(t, news->now_us - news->sent_us);
		tcp_backoff_measured(t);
	}
	int32_t later = (int32_t)(news->sent_us - rack->sent_us);
	if (later < 0 || (later == 0 && seq_lt(news->end, rack->end)))
		return;
	rack->sent_us = news->sent_us;
	rack->end = news->end;
	rack->rtt_us = news->now_us - news->sent_us;
}

static void
enter_recovery(struct tcp *t, uint32_t flight, uint64_t now_us)
{
	struct tcp_recovery *recovery = t->recovery;
	cc_on_loss(&t->cc, flight, t->snd_nxt);
	recovery->recover_flight = flight;
	recovery->delivered = recovery->sent = 0;
	t->cc.cwnd = scoreboard_pipe(&recovery->scoreboard) + t->snd_mss;
	t->marks |= TCP_MARK_DOUBT;
	t->doubt_ts = tcp_ts_now(t, now_us);
	t->pending |= TCP_PENDING_RETRANSMIT; /* the first goes out whatever the window says */
}

/* RFC 8985 6.2 steps 4 and 5. */
static void
detect(struct tcp *t, uint64_t now_us)
{
	struct tcp_recovery *recovery = t->recovery;
	struct scoreboard *b = &recovery->scoreboard;
	bool at_once = t->cc.phase != CC_OPEN || b->sacked >= DUPLICATES * t->snd_mss;
	uint32_t window_us = most(t->reorder_mult, 1) * (t->rtt.min_us / 4), wait_us;
	recovery->rack.window_us =
		t->reorder_mult == 0 && at_once ? 0 : least(window_us, srtt_us(t));
	uint32_t flight = t->send_at - t->snd_una;
	uint32_t lost = scoreboard_detect(b, &recovery->rack, (uint32_t)now_us, &wait_us);
	recovery->reorder_at_us = wait_us > 0 ? now_us + most(wait_us, REORDER_WAIT_US) : TCP_NEVER;
	if (lost > 0 && t->cc.phase == CC_OPEN)
		enter_recovery(t, flight, now_us);
}

/* RFC 6937 3.1: for each byte that arrives, ssthresh / recover_flight of a byte may leave, until no
 * more than ssthresh is in flight; then as many as keep it there, without a burst. */
static void
reduce(struct tcp *t, uint32_t delivered)
{
	struct tcp_recovery *recovery = t->recovery;
	uint32_t pipe = scoreboard_pipe(&recovery->scoreboard), more;
	recovery->delivered += delivered;
	if (pipe > t->cc.ssthresh) {
		uint64_t due = ((uint64_t)recovery->delivered * t->cc.ssthresh +
				recovery->recover_flight - 1) /
			       recovery->recover_flight;
		more = due > recovery->sent ? (uint32_t)due - recovery->sent : 0;
	} else {
		uint32_t limit =
			most(excess(recovery->delivered, recovery->sent), delivered) + t->snd_mss;
		more = least(t->cc.ssthresh - pipe, limit);
	}
	t->cc.cwnd = most(pipe + more, t->snd_mss);
}

/* Updates the congestion window. */
static void
respond(struct tcp *t, const struct scoreboard_news *news, uint32_t flight, bool advanced)
{
	if (t->cc.phase == CC_RECOVERY) {
		if (seq_le(t->cc.recover, t->snd_una))
			cc_on_recovered(&t->cc);
		else
			reduce(t, news->delivered);
		return;
	}
	/* RFC 3042: reports alone let new bytes out, but the window does not grow by them; after a
	 * timeout it does (RFC 6675 5.1). */
	if (news->delivered > 0 && (advanced || t->cc.phase == CC_LOSS))
		cc_on_ack(&t->cc, t->snd_una, news->delivered, flight, t->snd_nxt);
}

bool
tcp_recover_on_ack(struct tcp *t, const struct tcp_segment *s, uint64_t now_us,
		   struct tcp_accept *out)
{
	if ((t->marks & TCP_MARK_SACK) == 0)
		return false;
	bool undone = has_again(s) && on_again(t, s);
	if (!tcp_has_scoreboard(t) && (!has_report(t, s) || !begin(t, now_us)))
		return false;
	struct scoreboard *b = &t->recovery->scoreboard;
	struct scoreboard_news news = {.now_us = (uint32_t)now_us, .min_rtt_us = t->rtt.min_us};
	uint32_t flight = scoreboard_pipe(b);
	bool advanced = seq_lt(t->snd_una, s->ack);
	if (advanced) {
		tcp_advance(t, s->ack, out);
		if (!undone)
			tcp_end_backoff(t, s, now_us, t->recovery->rto_at_us - tcp_rto(t));
		undone |= tcp_recover_undo(t, s);
		if (undone) /* what was sent again says nothing about when it arrived */
			news.min_rtt_us = UINT32_MAX;
		scoreboard_ack(b, s->ack, &news);
	}
	for (unsigned i = 0; i < s->options.sack_count && b->count > 0; i++)
		if (seq_lt(s->ack, s->options.sack[i].right) &&
		    seq_le(s->options.sack[i].right, t->snd_nxt) &&
		    seq_lt(s->options.sack[i].left, s->options.sack[i].right))
			scoreboard_sack(b, s->options.sack[i].left, s->options.sack[i].right,
					&news);
	learn(t, &news);
	if (news.reordered && t->reorder_mult == 0)
		t->reorder_mult = 1;
	detect(t, now_us);
	respond(t, &news, flight, advanced);
	end_if_whole(t);
	tcp_recover_arm(t, now_us, advanced);
	return true;
}

/* ---- sending and time ---- */

void
tcp_recover_on_sent(struct tcp *t, tcp_seq seq, uint32_t len, uint64_t now_us)
{
	struct tcp_recovery *recovery = t->recovery;
	if (seq_lt(seq, scoreboard_end(&recovery->scoreboard)))
		recovery->resent += len;
	recovery->sent += len;
	scoreboard_sent(&recovery->scoreboard, (struct range){seq, seq + len}, (uint32_t)now_us,
			srtt_us(t) / 8);
}

void
tcp_recover_arm(struct tcp *t, uint64_t now_us, bool restart)
{
	if (t->snd_una == t->snd_nxt) {
		t->retransmit_at_us = TCP_NEVER;
		return;
	}
	if (!tcp_has_scoreboard(t)) {
		t->retransmit_at_us = now_us + tcp_loss_timeout_us(t, t->snd_nxt - t->snd_una);
		return;
	}
	struct tcp_recovery *recovery = t->recovery;
	if (restart)
		recovery->rto_at_us = now_us + tcp_rto(t);
	t->retransmit_at_us = sooner(recovery->reorder_at_us, recovery->rto_at_us);
}

void
tcp_recover_on_reorder_timer(struct tcp *t, uint64_t now_us)
{
	detect(t, now_us);
}

bool
tcp_recover_on_timeout(struct tcp *t, uint64_t now_us)
{
	if ((t->marks & TCP_MARK_SACK) == 0 || (!tcp_has_scoreboard(t) && !begin(t, now_us)))
		return false;
	struct tcp_recovery *recovery = t->recovery;
	scoreboard_lose_unreported(&recovery->scoreboard);
	recovery->resent = 0;
	recovery->reorder_at_us = TCP_NEVER;
	return true;
}

/* ---- the path ---- */

/* RFC 1191 7.1: the next MTU below size that links have, for routers that do not report theirs. */
static uint32_t
plateau_below(uint32_t size)
{
	static const uint16_t plateaus[] = {32000, 17914, 8166, 4352, 2002, 1492, 1006};
	for (unsigned i = 0; i < countof(plateaus); i++)
		if (plateaus[i] < size)
			return plateaus[i];
	return TCP_MTU_FLOOR;
}

bool
tcp_path_mtu(struct tcp *t, uint16_t mtu, tcp_seq seq, uint64_t now_us)
{
	uint32_t headers = tcp_headers_size(t);
	if (t->state < TCP_ESTABLISHED || seq_lt(seq, t->snd_una) || !seq_lt(seq, t->snd_nxt))
		return false;
	uint32_t size = mtu != 0 ? mtu : plateau_below(t->snd_mss + headers);
	size = most(size, TCP_MTU_FLOOR) - headers;
	if (size >= t->snd_mss)
		return false;
	t->snd_mss = t->cc.mss = (uint16_t)size;
	t->marks &= (uint16_t) ~(TCP_MARK_TIMING | TCP_MARK_PROBED | TCP_MARK_PROBE_OLD |
				 TCP_MARK_FRTO);
	if (!tcp_recover_on_timeout(t, now_us)) /* no timeout, but all is lost */
		t->send_at = t->snd_una;
	tcp_recover_arm(t, now_us, true);
	return true;
}

bool
tcp_route_mtu(struct tcp *t, uint16_t mtu, uint64_t now_us)
{
	if (t->snd_una != t->snd_nxt)
		return tcp_path_mtu(t, mtu, t->snd_una, now_us);
	uint32_t size = most(mtu, TCP_MTU_FLOOR) - tcp_headers_size(t);
	t->snd_mss = t->cc.mss = (uint16_t)least(size, t->snd_mss);
	return false;
}
