/* proto/inet/scoreboard.h - what became of each byte in flight, from the first sign of a
 * loss until nothing is missing: the sender's scoreboard (RFC 2018, 6675) with the times
 * that RACK compares (RFC 8985 5.1).
 *
 *     una              runs[0].end       runs[1].end      runs[2].end = what was sent last
 *     ---|== lost =========|== sacked =======|== in flight ===|
 *
 * - Runs stand in order, are not empty, and cover [una, end) without a gap.
 * - sacked and lost count the bytes marked so; no run is both.
 * - Rule "Bounded runs". There are never more than SCOREBOARD_RUNS_MAX of them. A report that needs
 *   more room is not noted: its bytes count as in flight until the hole before them is filled
 *   (CVE-2019-11478). Sending never fails: near the limit, runs share the later time.
 * - Work per call is bounded by SCOREBOARD_RUNS_MAX, whatever a peer reports.
 *
 * A connection without losses has no scoreboard. What was in flight when it began is one run that
 * left in order of sequence numbers at a guessed time; RACK breaks ties by sequence number, so that
 * the guess moves no decision between them.
 */
#pragma once
#include <stdint.h>

#include "proto/inet/ranges.h"
#include "proto/inet/tcp.h"

#define SCOREBOARD_RUNS_MAX 64
#define SCOREBOARD_RESERVE  4 /* runs kept free for what we send */

enum scoreboard_mark {
	SCOREBOARD_SACKED = 1,
	SCOREBOARD_LOST = 2,    /* to be sent again */
	SCOREBOARD_AGAIN = 4,   /* was sent again: its acknowledgement is ambiguous (Karn) */
	SCOREBOARD_GUESSED = 8, /* sent_us is a guess */
};

struct scoreboard_run {
	tcp_seq end;
	uint32_t sent_us; /* low bits of the clock: compare by difference */
	uint8_t marks;    /* enum scoreboard_mark */
};

struct scoreboard {
	tcp_seq una;
	uint32_t sacked, lost; /* bytes */
	uint8_t count;         /* 0: there is no scoreboard */
	struct scoreboard_run runs[SCOREBOARD_RUNS_MAX];
};

/* What one segment has reported. The caller sets the first two fields. */
struct scoreboard_news {
	uint32_t now_us, min_rtt_us;
	uint32_t delivered; /* bytes not known to have arrived before */
	bool dated;         /* the next three are of the delivered byte that was sent last */
	bool measured;      /* that byte was sent once, at a known time */
	uint32_t sent_us;
	tcp_seq end;
	bool reordered; /* something sent once arrived after something that was sent later */
};

/* What RACK knows: the delivered byte that was sent last (RFC 8985 5.2). */
struct scoreboard_rack {
	uint32_t sent_us;
	tcp_seq end;
	uint32_t rtt_us;
	uint32_t window_us; /* the reordering window: how late a segment may come */
};

/* [una, end) is in flight, since about sent_us. The range must not be empty. */
void scoreboard_begin(struct scoreboard *b, tcp_seq una, tcp_seq end, uint32_t sent_us);
static inline tcp_seq
scoreboard_end(const struct scoreboard *b)
{
	return b->count > 0 ? b->runs[b->count - 1].end : b->una;
}
/* Bytes that are in the network as far as is known (RFC 6675 "pipe"). */
static inline uint32_t
scoreboard_pipe(const struct scoreboard *b)
{
	return scoreboard_end(b) - b->una - b->sacked - b->lost;
}
/* SND.UNA is una now. Below b->una: changes nothing; what lies beyond the end, too, is
 * forgotten. */
void scoreboard_ack(struct scoreboard *b, tcp_seq una, struct scoreboard_news *news);
/* The peer holds [left, right); what lies outside the scoreboard is cut off. */
void scoreboard_sack(struct scoreboard *b, tcp_seq left, tcp_seq right,
		     struct scoreboard_news *news);
/* sent was sent now: begins at the end (new bytes), or lies inside (again). Times closer
 * than grain_us may share a run. */
void scoreboard_sent(struct scoreboard *b, struct range sent, uint32_t now_us, uint32_t grain_us);
/* RFC 8985 6.2 step 5: marks what is late as lost and returns how many bytes. *wait_us: when
 * the next may become so; 0: none. */
uint32_t scoreboard_detect(struct scoreboard *b, const struct scoreboard_rack *rack,
			   uint32_t now_us, uint32_t *wait_us);
/* The first run that is lost; false: none. */
bool scoreboard_first_lost(const struct scoreboard *b, struct range *lost);
/* All is lost, reports included. This and the next function need a scoreboard (count > 0). */
void scoreboard_lose_all(struct scoreboard *b);
/* After a timeout: what was not reported is lost. A peer may drop what it has reported (RFC 2018
 * 8): that shows when it acknowledges all before that, but not the reported bytes, and then all is
 * lost. */
void scoreboard_lose_unreported(struct scoreboard *b);
/* Nothing was lost after all: what waits to be sent again is in flight. */
void scoreboard_lose_none(struct scoreboard *b);
/* Asserts the order, the totals and the number of the runs. */
void scoreboard_check(const struct scoreboard *b);
