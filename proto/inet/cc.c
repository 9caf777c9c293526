/* proto/inet/cc.c - NewReno in bytes. It is the only algorithm, so there is no table of function
 * pointers. */
#include "proto/inet/cc.h"

#include "proto/base/assert.h"
#include "proto/base/compiler.h"
#include "proto/inet/bounds.h"

#define PROVED_SEGMENTS 24u

/* Rule "Halve the window". During a loss the window is ssthresh: cwnd only meters the repair. */
static uint32_t
half_window(const struct cc *cc, uint32_t flight)
{
	uint32_t window = cc->phase == CC_OPEN ? cc->cwnd : cc->ssthresh;
	return most(most(flight, window) / 2, 2u * cc->mss);
}

void
cc_init(struct cc *cc, uint16_t mss, tcp_seq iss, bool handshake_lost)
{
	*cc = (struct cc){.mss = mss, .recover = iss, .ssthresh = CC_CWND_MAX};
	cc->cwnd = (handshake_lost ? 1u : CC_INITIAL_SEGMENTS) * mss;
}

static void
remember(struct cc *cc)
{
	cc->undo_cwnd = cc->cwnd;
	cc->undo_ssthresh = cc->ssthresh;
}

/* A timeout and the end of a loss may come in any phase. A recovery begins only where no loss is
 * known, since what was sent before it belongs to one event (RFC 6582 3.2). */
static void
set_phase(struct cc *cc, enum cc_phase phase)
{
	DASSERT(phase != CC_RECOVERY || cc->phase == CC_OPEN);
	cc->phase = phase;
}

/* Duplicates, and bytes towards the next segment of congestion avoidance, count from here. */
static void
enter(struct cc *cc, enum cc_phase phase)
{
	set_phase(cc, phase);
	cc->duplicates = 0;
	cc->credit = 0;
}

/* RFC 3465 2.2 and 2.3 allow two segments for each ACK of slow start, and one after a timeout. But
 * receivers acknowledge whole bursts, so a long path would take seconds to fill. A window that has
 * proved itself therefore gets the limit of RFC 9406 4.3. */
static uint32_t
segments_per_ack(const struct cc *cc)
{
	if (cc->phase == CC_LOSS)
		return 1;
	return cc->cwnd < PROVED_SEGMENTS * cc->mss ? 2 : 8;
}

/* A small window has not caused the delay. No round trip is measured after a timeout. */
static bool
is_paused(const struct cc *cc)
{
	return cc->path_queues && cc->phase == CC_OPEN && cc->cwnd >= PROVED_SEGMENTS * cc->mss;
}

static void
grow(struct cc *cc, uint32_t acked, uint32_t flight)
{
	/* A window that was not filled proves nothing about the path (RFC 5681 3.1, RFC 7661). */
	bool slow_start = cc->cwnd < cc->ssthresh && !is_paused(cc);
	if (cc->cwnd >= CC_CWND_MAX || flight + cc->mss <= (slow_start ? cc->cwnd / 2 : cc->cwnd))
		return;
	if (slow_start) {
		cc->cwnd += least(acked, segments_per_ack(cc) * cc->mss);
		return;
	}
	cc->credit += acked;
	if (cc->credit >= cc->cwnd) {
		cc->credit -= cc->cwnd;
		cc->cwnd += cc->mss;
	}
}

static bool
on_ack_recovering(struct cc *cc, tcp_seq una, uint32_t acked, tcp_seq snd_nxt)
{
	if (seq_le(cc->recover, una)) {
		uint32_t gentle = most(snd_nxt - una, cc->mss) + cc->mss;
		cc->cwnd = least(gentle, cc->ssthresh); /* no burst at the end */
		enter(cc, CC_OPEN);
		return false;
	}
	/* Partial: deflate by what left the network, and let one segment out. */
	cc->cwnd = most(excess(cc->cwnd, acked), cc->mss);
	if (acked >= cc->mss)
		cc->cwnd += cc->mss;
	return true;
}

ALWAYS_INLINE bool
cc_on_ack(struct cc *cc, tcp_seq una, uint32_t acked, uint32_t flight, tcp_seq snd_nxt)
{
	if (cc->phase == CC_RECOVERY)
		return on_ack_recovering(cc, una, acked, snd_nxt);
	cc->duplicates = 0;
	grow(cc, acked, flight);
	if (cc->phase == CC_LOSS && seq_le(cc->recover, una))
		set_phase(cc, CC_OPEN);
	DASSERT(cc->cwnd >= cc->mss);
	return false;
}

bool
cc_on_duplicate(struct cc *cc, tcp_seq una, tcp_seq snd_nxt)
{
	if (cc->phase == CC_RECOVERY) {
		if (cc->cwnd < CC_CWND_MAX)
			cc->cwnd += cc->mss;
		return false;
	}
	/* RFC 6582 3.2 step 2: duplicates of what a timeout has sent again mean nothing. */
	if (cc->phase == CC_LOSS || !seq_lt(cc->recover, una))
		return false;
	if (++cc->duplicates < CC_DUPLICATES)
		return false;
	remember(cc);
	cc->ssthresh = half_window(cc, snd_nxt - una);
	cc->cwnd = cc->ssthresh + CC_DUPLICATES * cc->mss;
	cc->recover = snd_nxt;
	enter(cc, CC_RECOVERY);
	return true;
}

void
cc_on_timeout(struct cc *cc, tcp_seq una, tcp_seq snd_nxt, bool again)
{
	if (!again) {
		/* Only this timeout can be undone, not what an earlier recovery has halved. */
		remember(cc);
		cc->ssthresh = half_window(cc, snd_nxt - una);
	}
	cc->cwnd = cc->mss;
	cc->recover = snd_nxt;
	enter(cc, CC_LOSS);
}

void
cc_on_loss(struct cc *cc, uint32_t flight, tcp_seq snd_nxt)
{
	remember(cc);
	cc->ssthresh = half_window(cc, flight);
	cc->recover = snd_nxt;
	enter(cc, CC_RECOVERY);
}

void
cc_on_recovered(struct cc *cc)
{
	cc->cwnd = cc->ssthresh;
	enter(cc, CC_OPEN);
}

void
cc_on_probe_loss(struct cc *cc, uint32_t flight)
{
	cc->ssthresh = half_window(cc, flight);
	if (cc->cwnd > cc->ssthresh)
		cc->cwnd = cc->ssthresh;
	cc->credit = 0;
}

bool
cc_undo(struct cc *cc)
{
	if (cc->undo_cwnd == 0)
		return false;
	if (cc->cwnd < cc->undo_cwnd)
		cc->cwnd = cc->undo_cwnd;
	cc->ssthresh = cc->undo_ssthresh;
	enter(cc, CC_OPEN);
	cc->undo_cwnd = 0;
	return true;
}
