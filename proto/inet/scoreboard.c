/* proto/inet/scoreboard.c - an array, moved by hand: a scoreboard lives for some round trips, most
 * have fewer than ten runs, and all of it is smaller than one list of packets would be. */
#include "proto/inet/scoreboard.h"

#include <stddef.h>

#include "proto/base/assert.h"

static inline tcp_seq
run_left(const struct scoreboard *b, unsigned i)
{
	return i == 0 ? b->una : b->runs[i - 1].end;
}

static inline bool
in_flight(const struct scoreboard_run *run)
{
	return (run->marks & (SCOREBOARD_SACKED | SCOREBOARD_LOST)) == 0;
}

void
scoreboard_begin(struct scoreboard *b, tcp_seq una, tcp_seq end, uint32_t sent_us)
{
	DASSERT(seq_lt(una, end));
	b->una = una;
	b->sacked = b->lost = 0;
	b->count = 1;
	b->runs[0] = (struct scoreboard_run){
		.end = end, .sent_us = sent_us, .marks = SCOREBOARD_GUESSED};
}

/* ---- runs ---- */

/* The run that holds seq, which is inside the scoreboard. */
static unsigned
find(const struct scoreboard *b, tcp_seq seq)
{
	unsigned i = 0;
	while (seq_le(b->runs[i].end, seq))
		i++;
	DASSERT(i < b->count);
	return i;
}

/* Makes seq, inside the scoreboard or its edge, the border of a run. */
static void
split(struct scoreboard *b, tcp_seq seq)
{
	if (seq == b->una || seq == scoreboard_end(b))
		return;
	unsigned i = find(b, seq);
	if (run_left(b, i) == seq)
		return;
	DASSERT(b->count < SCOREBOARD_RUNS_MAX);
	for (unsigned k = b->count; k > i; k--)
		b->runs[k] = b->runs[k - 1];
	b->count++;
	b->runs[i].end = seq;
}

/* True: the runs can be one. Once bytes have arrived or are lost, it does not matter when they were
 * sent. */
static bool
alike(const struct scoreboard_run *a, const struct scoreboard_run *b)
{
	if (a->marks & b->marks & SCOREBOARD_SACKED)
		return true;
	return a->marks == b->marks && ((a->marks & SCOREBOARD_LOST) || a->sent_us == b->sent_us);
}

static void
merge(struct scoreboard *b)
{
	unsigned kept = 0;
	for (unsigned i = 1; i < b->count; i++) {
		if (alike(&b->runs[kept], &b->runs[i]))
			b->runs[kept].end = b->runs[i].end;
		else
			b->runs[++kept] = b->runs[i];
	}
	if (b->count > 0)
		b->count = (uint8_t)(kept + 1);
}

/* ---- what has arrived ---- */

/* Notes that a run, or the front of one, has been delivered. */
static void
note(const struct scoreboard_run *run, tcp_seq end, uint32_t len, struct scoreboard_news *news)
{
	news->delivered += len;
	uint32_t age_us = news->now_us - run->sent_us;
	bool again = (run->marks & SCOREBOARD_AGAIN) != 0;
	/* RFC 8985 6.2 step 2: an answer sooner than any round trip belongs to the first
	 * transmission. */
	if (again && age_us < news->min_rtt_us)
		return;
	if (news->dated) {
		int32_t later = (int32_t)(run->sent_us - news->sent_us);
		if (later < 0 || (later == 0 && seq_le(end, news->end)))
			return;
	}
	news->dated = true;
	news->measured = !again && (run->marks & SCOREBOARD_GUESSED) == 0;
	news->sent_us = run->sent_us;
	news->end = end;
}

/* True: run i was sent once, and arrives after something that was sent later. */
static bool
is_late(const struct scoreboard *b, unsigned i)
{
	if (b->runs[i].marks & (SCOREBOARD_SACKED | SCOREBOARD_AGAIN))
		return false;
	for (unsigned k = i + 1; k < b->count; k++)
		if (b->runs[k].marks & SCOREBOARD_SACKED)
			return true;
	return false;
}

static void
uncount(struct scoreboard *b, const struct scoreboard_run *run, uint32_t len)
{
	if (run->marks & SCOREBOARD_SACKED)
		b->sacked -= len;
	if (run->marks & SCOREBOARD_LOST)
		b->lost -= len;
}

void
scoreboard_ack(struct scoreboard *b, tcp_seq una, struct scoreboard_news *news)
{
	if (seq_le(una, b->una))
		return;
	unsigned gone = 0;
	tcp_seq left = b->una;
	for (; gone < b->count && seq_lt(left, una); gone++) {
		struct scoreboard_run *run = &b->runs[gone];
		tcp_seq end = seq_lt(una, run->end) ? una : run->end;
		if ((run->marks & SCOREBOARD_SACKED) == 0) {
			news->reordered |= is_late(b, gone);
			note(run, end, end - left, news);
		}
		uncount(b, run, end - left);
		left = end;
		if (end != run->end)
			break;
	}
	b->una = una;
	b->count = (uint8_t)(b->count - gone);
	for (unsigned i = 0; i < b->count; i++)
		b->runs[i] = b->runs[i + gone];
}

void
scoreboard_sack(struct scoreboard *b, tcp_seq left, tcp_seq right, struct scoreboard_news *news)
{
	tcp_seq end = scoreboard_end(b);
	if (seq_lt(left, b->una))
		left = b->una;
	if (seq_lt(end, right))
		right = end;
	if (!seq_lt(left, right))
		return;
	/* Parts at both ends that were reported before need no border. */
	unsigned first = find(b, left);
	if (b->runs[first].marks & SCOREBOARD_SACKED)
		left = b->runs[first].end;
	if (!seq_lt(left, right))
		return;
	unsigned last = find(b, right - 1);
	if (b->runs[last].marks & SCOREBOARD_SACKED)
		right = run_left(b, last);
	bool borders =
		left != run_left(b, find(b, left)) || right != b->runs[find(b, right - 1)].end;
	if (b->count > SCOREBOARD_RUNS_MAX - SCOREBOARD_RESERVE && (borders || right == end))
		return; /* without room for the report, its bytes stay in flight */
	split(b, left);
	split(b, right);
	for (unsigned i = find(b, left); i < b->count && seq_lt(run_left(b, i), right); i++) {
		struct scoreboard_run *run = &b->runs[i];
		uint32_t len = run->end - run_left(b, i);
		if (run->marks & SCOREBOARD_SACKED)
			continue;
		news->reordered |= is_late(b, i);
		note(run, run->end, len, news);
		uncount(b, run, len);
		run->marks = (uint8_t)((run->marks | SCOREBOARD_SACKED) & ~SCOREBOARD_LOST);
		b->sacked += len;
	}
	merge(b);
}

/* ---- what is sent ---- */

static void
sent_new(struct scoreboard *b, tcp_seq end, uint32_t now_us, uint32_t grain_us)
{
	DASSERT(b->count > 0);
	struct scoreboard_run *last = &b->runs[b->count - 1];
	bool late = now_us - last->sent_us > grain_us;
	bool crowded = b->count >= SCOREBOARD_RUNS_MAX - 1;
	if (b->count < SCOREBOARD_RUNS_MAX && (last->marks != 0 || (late && !crowded))) {
		b->runs[b->count++] = (struct scoreboard_run){.end = end, .sent_us = now_us};
		return;
	}
	DASSERT((last->marks & SCOREBOARD_SACKED) == 0); /* the reserve is for this */
	if (last->marks & SCOREBOARD_LOST)
		b->lost += end - last->end;
	last->end = end;
	if (late)
		last->sent_us = now_us; /* near the limit, runs share the later time */
}

/* Runs sent again one after the other share a time if they left together, or
 * if there is little room. */
static void
share_time(const struct scoreboard *b, struct scoreboard_run *before, struct scoreboard_run *run,
	   uint32_t grain_us)
{
	if (before->marks != SCOREBOARD_AGAIN)
		return;
	if (run->sent_us - before->sent_us <= grain_us)
		run->sent_us = before->sent_us;
	else if (b->count > SCOREBOARD_RUNS_MAX - SCOREBOARD_RESERVE)
		before->sent_us = run->sent_us;
}

static void
sent_again(struct scoreboard *b, struct range sent, uint32_t now_us, uint32_t grain_us)
{
	if (b->count <= SCOREBOARD_RUNS_MAX - 2) { /* else the whole run counts as sent */
		split(b, sent.left);
		split(b, sent.right);
	}
	for (unsigned i = find(b, sent.left); i < b->count && seq_lt(run_left(b, i), sent.right);
	     i++) {
		struct scoreboard_run *run = &b->runs[i];
		if (run->marks & SCOREBOARD_SACKED)
			continue;
		uncount(b, run, run->end - run_left(b, i));
		run->marks = SCOREBOARD_AGAIN;
		run->sent_us = now_us;
		if (i > 0)
			share_time(b, run - 1, run, grain_us);
	}
	merge(b);
}

void
scoreboard_sent(struct scoreboard *b, struct range sent, uint32_t now_us, uint32_t grain_us)
{
	DASSERT(seq_lt(sent.left, sent.right) && seq_le(b->una, sent.left));
	tcp_seq end = scoreboard_end(b);
	if (sent.left == end) {
		sent_new(b, sent.right, now_us, grain_us);
		return;
	}
	DASSERT(seq_le(sent.right, end));
	sent_again(b, sent, now_us, grain_us);
}

/* ---- what is lost ---- */

static bool
sent_before(const struct scoreboard_run *run, const struct scoreboard_rack *rack)
{
	int32_t later = (int32_t)(rack->sent_us - run->sent_us);
	return later > 0 || (later == 0 && seq_lt(run->end, rack->end));
}

uint32_t
scoreboard_detect(struct scoreboard *b, const struct scoreboard_rack *rack, uint32_t now_us,
		  uint32_t *wait_us)
{
	uint32_t lost = 0;
	*wait_us = 0;
	for (unsigned i = 0; i < b->count; i++) {
		struct scoreboard_run *run = &b->runs[i];
		if (!in_flight(run) || !sent_before(run, rack))
			continue;
		int32_t left_us = (int32_t)(run->sent_us + rack->rtt_us + rack->window_us - now_us);
		if (left_us > 0) {
			if ((uint32_t)left_us > *wait_us)
				*wait_us = (uint32_t)left_us;
			continue;
		}
		run->marks |= SCOREBOARD_LOST;
		lost += run->end - run_left(b, i);
	}
	b->lost += lost;
	if (lost > 0)
		merge(b);
	return lost;
}

bool
scoreboard_first_lost(const struct scoreboard *b, struct range *lost)
{
	if (b->lost == 0)
		return false;
	unsigned i = 0;
	while ((b->runs[i].marks & SCOREBOARD_LOST) == 0)
		i++;
	*lost = (struct range){run_left(b, i), b->runs[i].end};
	return true;
}

void
scoreboard_lose_all(struct scoreboard *b)
{
	DASSERT(b->count > 0);
	b->runs[0].end = scoreboard_end(b);
	b->runs[0].marks = SCOREBOARD_LOST | SCOREBOARD_AGAIN;
	b->count = 1;
	b->sacked = 0;
	b->lost = b->runs[0].end - b->una;
}

void
scoreboard_lose_unreported(struct scoreboard *b)
{
	DASSERT(b->count > 0);
	if (b->runs[0].marks & SCOREBOARD_SACKED) {
		scoreboard_lose_all(b);
		return;
	}
	for (unsigned i = 0; i < b->count; i++)
		if ((b->runs[i].marks & SCOREBOARD_SACKED) == 0)
			b->runs[i].marks = SCOREBOARD_LOST | SCOREBOARD_AGAIN;
	b->lost = scoreboard_end(b) - b->una - b->sacked;
	merge(b);
}

void
scoreboard_lose_none(struct scoreboard *b)
{
	for (unsigned i = 0; i < b->count; i++)
		b->runs[i].marks &= (uint8_t)~SCOREBOARD_LOST;
	b->lost = 0;
}

void
scoreboard_check(const struct scoreboard *b)
{
	ASSERT(b->count <= SCOREBOARD_RUNS_MAX);
	uint32_t sacked = 0, lost = 0;
	for (unsigned i = 0; i < b->count; i++) {
		const struct scoreboard_run *run = &b->runs[i];
		ASSERT(seq_lt(run_left(b, i), run->end)); /* runs are in order, and not empty */
		ASSERT((run->marks & (SCOREBOARD_SACKED | SCOREBOARD_LOST)) !=
		       (SCOREBOARD_SACKED | SCOREBOARD_LOST));
		sacked += run->marks & SCOREBOARD_SACKED ? run->end - run_left(b, i) : 0;
		lost += run->marks & SCOREBOARD_LOST ? run->end - run_left(b, i) : 0;
	}
	ASSERT(sacked == b->sacked && lost == b->lost); /* the totals match the runs */
}
