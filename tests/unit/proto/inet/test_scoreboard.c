/* tests/unit/proto/inet/test_scoreboard.c - what became of bytes in flight: by hand,
 * and against one record per byte. */
#include "tests/unit/runner.h"

#include <string.h>

#include "proto/base/prng.h"
#include "proto/inet/scoreboard.h"

#define SPACE  4000
#define ORIGIN 0xfffffc00u
#define RTT    1000u

static struct scoreboard_news
news_at(uint32_t now_us)
{
	return (struct scoreboard_news){.now_us = now_us, .min_rtt_us = RTT};
}

static void
check_counts(const struct scoreboard *b, uint32_t sacked, uint32_t lost, unsigned runs)
{
	scoreboard_check(b);
	ck_assert_uint_eq(b->sacked, sacked);
	ck_assert_uint_eq(b->lost, lost);
	ck_assert_uint_eq(b->count, runs);
}

START_TEST(a_report_splits_and_neighbours_join)
{
	struct scoreboard b;
	struct scoreboard_news news = news_at(5000);
	scoreboard_begin(&b, ORIGIN, ORIGIN + 1000, 4000);
	check_counts(&b, 0, 0, 1);
	scoreboard_sack(&b, ORIGIN + 100, ORIGIN + 200, &news);
	check_counts(&b, 100, 0, 3);
	ck_assert_uint_eq(news.delivered, 100);
	ck_assert(news.dated && !news.measured); /* its time is a guess */
	scoreboard_sack(&b, ORIGIN + 150, ORIGIN + 300, &news);
	check_counts(&b, 200, 0, 3);
	scoreboard_sack(&b, ORIGIN + 100, ORIGIN + 300, &news); /* nothing new */
	ck_assert_uint_eq(news.delivered, 200);
	scoreboard_sack(&b, ORIGIN + 400, ORIGIN + 500, &news);
	check_counts(&b, 300, 0, 5);
	scoreboard_sack(&b, ORIGIN + 300, ORIGIN + 400, &news);
	check_counts(&b, 400, 0, 3);
	ck_assert(news.reordered); /* 300 after 400: once sent, and late */
	scoreboard_ack(&b, ORIGIN + 500, &news);
	check_counts(&b, 0, 0, 1);
	ck_assert_uint_eq(news.delivered, 500);
	scoreboard_ack(&b, ORIGIN + 1000, &news);
	check_counts(&b, 0, 0, 0);
}
END_TEST

START_TEST(reports_outside_what_was_sent_are_cut_off)
{
	struct scoreboard b;
	struct scoreboard_news news = news_at(5000);
	scoreboard_begin(&b, ORIGIN, ORIGIN + 100, 4000);
	scoreboard_sack(&b, ORIGIN - 50, ORIGIN, &news);
	scoreboard_sack(&b, ORIGIN + 100, ORIGIN + 150, &news);
	scoreboard_sack(&b, ORIGIN + 60, ORIGIN + 50, &news);
	check_counts(&b, 0, 0, 1);
	scoreboard_sack(&b, ORIGIN + 90, ORIGIN + 5000, &news);
	check_counts(&b, 10, 0, 2);
}
END_TEST

/* Sent before what has arrived, and late: lost. RFC 8985 6.2. */
START_TEST(only_what_was_sent_before_and_is_late_is_lost)
{
	struct scoreboard b;
	struct scoreboard_news news = news_at(6000);
	uint32_t wait_us;
	scoreboard_begin(&b, ORIGIN, ORIGIN + 100, 4000);
	scoreboard_sent(&b, (struct range){ORIGIN + 100, ORIGIN + 200}, 5000, 10);
	scoreboard_sent(&b, (struct range){ORIGIN + 200, ORIGIN + 300}, 5500, 10);
	scoreboard_sack(&b, ORIGIN + 100, ORIGIN + 200, &news);
	ck_assert(news.measured && news.sent_us == 5000);
	struct scoreboard_rack rack = {
		.sent_us = 5000, .end = ORIGIN + 200, .rtt_us = 1000, .window_us = 250};
	ck_assert_uint_eq(scoreboard_detect(&b, &rack, 5200, &wait_us), 0);
	ck_assert_uint_eq(wait_us, 50); /* 4000 + 1000 + 250 */
	ck_assert_uint_eq(scoreboard_detect(&b, &rack, 5249, &wait_us), 0);
	ck_assert_uint_eq(wait_us, 1);
	ck_assert_uint_eq(scoreboard_detect(&b, &rack, 5250, &wait_us), 100);
	ck_assert_uint_eq(wait_us, 0); /* [200, 300) left later */
	check_counts(&b, 100, 100, 3);
	struct range lost;
	ck_assert(scoreboard_first_lost(&b, &lost));
	ck_assert(lost.left == ORIGIN && lost.right == ORIGIN + 100);
	ck_assert_uint_eq(scoreboard_pipe(&b), 100);
	/* Sent again: in flight, and ambiguous. */
	scoreboard_sent(&b, lost, 7000, 10);
	check_counts(&b, 100, 0, 3);
	news = news_at(7500);
	scoreboard_ack(&b, ORIGIN + 200, &news);
	ck_assert(!news.dated); /* sooner than any round trip: it answers the first transmission */
	ck_assert_uint_eq(news.delivered, 100);
}
END_TEST

START_TEST(after_a_timeout_all_is_lost_and_may_be_taken_back)
{
	struct scoreboard b;
	struct scoreboard_news news = news_at(6000);
	scoreboard_begin(&b, ORIGIN, ORIGIN + 300, 4000);
	scoreboard_sack(&b, ORIGIN + 100, ORIGIN + 200, &news);
	scoreboard_lose_all(&b);
	check_counts(&b, 0, 300, 1);
	ck_assert_uint_eq(scoreboard_pipe(&b), 0);
	scoreboard_lose_none(&b);
	check_counts(&b, 0, 0, 1);
	ck_assert_uint_eq(scoreboard_pipe(&b), 300);
}
END_TEST

/* A peer that reports every other byte gets no more room than there is, and sending goes on
 * (scoreboard.h "Bounded runs"). */
START_TEST(reports_without_end_stay_within_the_scoreboard)
{
	struct scoreboard b;
	struct scoreboard_news news = news_at(6000);
	scoreboard_begin(&b, ORIGIN, ORIGIN + SPACE, 4000);
	for (unsigned i = 1; i < SPACE; i += 2)
		scoreboard_sack(&b, ORIGIN + i, ORIGIN + i + 1, &news);
	scoreboard_check(&b);
	ck_assert_uint_ge(b.count, SCOREBOARD_RUNS_MAX - SCOREBOARD_RESERVE);
	tcp_seq end = ORIGIN + SPACE;
	struct range lost;
	uint32_t wait_us;
	for (unsigned i = 0; i < 200; i++, end += 10) {
		scoreboard_sent(&b, (struct range){end, end + 10}, 10000 + 100 * i, 10);
		scoreboard_sack(&b, end + 5, end + 10, &news);
		struct scoreboard_rack rack = {
			.sent_us = 10000 + 100 * i, .end = end + 10, .rtt_us = 1};
		scoreboard_detect(&b, &rack, 20000 + 100 * i, &wait_us);
		if (scoreboard_first_lost(&b, &lost))
			scoreboard_sent(&b, (struct range){lost.left, lost.left + 1},
					20000 + 100 * i, 10);
		scoreboard_check(&b);
		ck_assert(scoreboard_end(&b) == end + 10);
	}
}
END_TEST

/* ---- against one record per byte ---- */

struct model {
	uint8_t marks[SPACE];
	bool again[SPACE];
	uint32_t sent_us[SPACE];
	unsigned una, end, begun; /* below begun: sent at a guessed time, unless again */
};

static void
model_compare(const struct scoreboard *b, const struct model *m)
{
	scoreboard_check(b);
	if (m->una == m->end) {
		ck_assert_uint_eq(b->count, 0);
		return;
	}
	ck_assert(scoreboard_end(b) == ORIGIN + m->end && b->una == ORIGIN + m->una);
	unsigned at = m->una;
	for (unsigned i = 0; i < b->count; i++)
		for (; ORIGIN + at != b->runs[i].end; at++)
			ck_assert_msg((b->runs[i].marks & (SCOREBOARD_SACKED | SCOREBOARD_LOST)) ==
					      m->marks[at],
				      "byte %u: %u, not %u", at, b->runs[i].marks, m->marks[at]);
}

static void
model_detect(struct scoreboard *b, struct model *m, uint32_t now_us, unsigned newest)
{
	struct scoreboard_rack rack = {.sent_us = m->sent_us[newest],
				       .end = ORIGIN + newest,
				       .rtt_us = 150,
				       .window_us = 100};
	uint32_t wait_us, lost = scoreboard_detect(b, &rack, now_us, &wait_us), expected = 0,
			  wait = 0;
	for (unsigned i = m->una; i < m->end; i++) {
		if (m->marks[i] != 0 || (int32_t)(m->sent_us[i] - rack.sent_us) >= 0)
			continue;
		uint32_t age_us = now_us - m->sent_us[i];
		if (age_us < 250) {
			wait = 250 - age_us > wait ? 250 - age_us : wait;
			continue;
		}
		m->marks[i] = SCOREBOARD_LOST;
		expected++;
	}
	ck_assert_uint_eq(lost, expected);
	ck_assert_uint_eq(wait_us, wait);
}

/* What a segment tells that delivers the bytes of [left, right): compared where no byte was
 * lost, whose time no longer counts. */
static void
model_news(const struct model *m, unsigned left, unsigned right, const struct scoreboard_news *news)
{
	struct scoreboard_news expected = {0};
	unsigned reported = m->end;
	while (reported > m->una && m->marks[reported - 1] != SCOREBOARD_SACKED)
		reported--;
	for (unsigned i = left; i < right; i++) {
		if (m->marks[i] == SCOREBOARD_SACKED)
			continue;
		if (m->marks[i] == SCOREBOARD_LOST)
			return;
		expected.delivered++;
		expected.reordered |= !m->again[i] && i < reported;
		if (m->again[i] && news->now_us - m->sent_us[i] < news->min_rtt_us)
			/* Sooner than any round trip: it answers the first transmission. */
			continue;
		if (expected.dated && (int32_t)(m->sent_us[i] - expected.sent_us) < 0)
			continue;
		expected.dated = true;
		expected.measured = !m->again[i] && i >= m->begun;
		expected.sent_us = m->sent_us[i];
		expected.end = ORIGIN + i + 1;
	}
	ck_assert_uint_eq(news->delivered, expected.delivered);
	ck_assert_int_eq(news->reordered, expected.reordered);
	ck_assert_int_eq(news->dated, expected.dated);
	ck_assert_int_eq(news->measured, expected.measured);
	ck_assert_uint_eq(news->sent_us, expected.sent_us);
	ck_assert_uint_eq(news->end, expected.end);
}

static void
random_report(struct scoreboard *b, struct model *m, unsigned left, unsigned right, uint32_t now_us)
{
	struct scoreboard_news news = {.now_us = now_us, .min_rtt_us = 300};
	uint32_t delivered = 0;
	if (b->count > SCOREBOARD_RUNS_MAX - SCOREBOARD_RESERVE)
		return;
	scoreboard_sack(b, ORIGIN + left, ORIGIN + right, &news);
	model_news(m, left, right, &news);
	for (unsigned i = left; i < right; i++) {
		delivered += (m->marks[i] & SCOREBOARD_SACKED) == 0;
		m->marks[i] = SCOREBOARD_SACKED;
	}
	ck_assert_uint_eq(news.delivered, delivered);
}

static void
random_ack(struct scoreboard *b, struct model *m, unsigned una, uint32_t now_us)
{
	struct scoreboard_news news = {.now_us = now_us, .min_rtt_us = 300};
	uint32_t delivered = 0;
	scoreboard_ack(b, ORIGIN + una, &news);
	model_news(m, m->una, una, &news);
	for (; m->una < una; m->una++)
		delivered += (m->marks[m->una] & SCOREBOARD_SACKED) == 0;
	ck_assert_uint_eq(news.delivered, delivered);
}

static void
random_again(struct scoreboard *b, struct model *m, uint32_t now_us)
{
	struct range lost;
	if (b->count > SCOREBOARD_RUNS_MAX - SCOREBOARD_RESERVE || !scoreboard_first_lost(b, &lost))
		return;
	scoreboard_sent(b, lost, now_us, 0);
	for (unsigned i = lost.left - ORIGIN; i < lost.right - ORIGIN; i++) {
		ck_assert_int_eq(m->marks[i], SCOREBOARD_LOST);
		m->marks[i] = 0;
		m->again[i] = true;
		m->sent_us[i] = now_us;
	}
}

static void
random_step(struct scoreboard *b, struct model *m, struct prng *p, uint32_t now_us)
{
	unsigned left = m->una + (unsigned)prng_below(p, m->end - m->una);
	unsigned right = left + 1 + (unsigned)prng_below(p, m->end - left);
	switch (prng_below(p, 6)) {
	case 0: /* new bytes */
		scoreboard_sent(b, (struct range){ORIGIN + m->end, ORIGIN + m->end + 40}, now_us,
				0);
		for (unsigned i = 0; i < 40; i++)
			m->sent_us[m->end++] = now_us;
		break;
	case 1:
	case 2:
		random_report(b, m, left, right, now_us);
		break;
	case 3:
		random_ack(b, m, m->una + (right - m->una) / 4, now_us);
		break;
	case 4: /* the first of those sent together: no tie to break */
		while (left > m->una && m->sent_us[left - 1] == m->sent_us[left])
			left--;
		model_detect(b, m, now_us, left);
		break;
	default:
		random_again(b, m, now_us);
		break;
	}
}

/* The first bytes have just left, for both. */
static void
model_begin(struct scoreboard *b, struct model *m, unsigned bytes, uint32_t now_us)
{
	memset(m, 0, sizeof(*m));
	m->end = m->begun = bytes;
	for (unsigned i = 0; i < bytes; i++)
		m->sent_us[i] = now_us;
	scoreboard_begin(b, ORIGIN, ORIGIN + bytes, now_us);
}

/* Few enough runs that nothing is refused, every time of its own: what RACK compares is exact. */
START_TEST(random_histories_agree_with_a_record_per_byte)
{
	struct prng p;
	prng_seed(&p, 7);
	for (unsigned round = 0; round < 60; round++) {
		struct scoreboard b;
		static struct model m;
		uint32_t now_us = 0xfffff000u;
		model_begin(&b, &m, 50, now_us);
		for (unsigned step = 0; step < 60 && m.end < SPACE - 60 && m.una < m.end; step++) {
			random_step(&b, &m, &p, now_us += 100);
			model_compare(&b, &m);
		}
	}
}
END_TEST

/* Ten segments of a burst are one run, as long as nothing tells them apart. */
START_TEST(what_left_together_is_one_run)
{
	for (uint32_t gap_us = 1; gap_us <= 100; gap_us += 99) {
		struct scoreboard b;
		struct scoreboard_news news = news_at(6000);
		struct scoreboard_rack rack = {.sent_us = 4000, .end = ORIGIN + 1000};
		uint32_t wait_us, now_us = 7000;
		unsigned runs = gap_us == 1 ? 1 : 9;
		scoreboard_begin(&b, ORIGIN, ORIGIN + 1000, 4000);
		scoreboard_sack(&b, ORIGIN + 900, ORIGIN + 1000, &news);
		ck_assert_uint_eq(scoreboard_detect(&b, &rack, 7000, &wait_us), 900);
		for (tcp_seq at = ORIGIN; at != ORIGIN + 900; at += 100, now_us += gap_us)
			scoreboard_sent(&b, (struct range){at, at + 100}, now_us, 10);
		check_counts(&b, 100, 0, runs + 1);
		for (tcp_seq at = ORIGIN + 1000; at != ORIGIN + 1900; at += 100, now_us += gap_us)
			scoreboard_sent(&b, (struct range){at, at + 100}, now_us, 10);
		check_counts(&b, 100, 0, 2 * runs + 1);
	}
}
END_TEST

/* What the scoreboard says of each byte holds: reported, or long enough without an answer. */
static void
crowd_compare(const struct scoreboard *b, const struct model *m, uint32_t now_us,
	      uint32_t patience_us)
{
	scoreboard_check(b);
	unsigned at = m->una;
	for (unsigned i = 0; i < b->count; i++)
		for (; ORIGIN + at != b->runs[i].end; at++) {
			if ((b->runs[i].marks & SCOREBOARD_SACKED) &&
			    m->marks[at] != SCOREBOARD_SACKED)
				ck_abort_msg("byte %u was never reported", at);
			if ((b->runs[i].marks & SCOREBOARD_LOST) &&
			    now_us - m->sent_us[at] < patience_us)
				ck_abort_msg("byte %u left %u us ago", at, now_us - m->sent_us[at]);
		}
	ck_assert_uint_eq(at, m->end);
}

static void
crowd_step(struct scoreboard *b, struct model *m, struct prng *p, uint32_t now_us)
{
	struct scoreboard_news news = news_at(now_us);
	struct range lost;
	unsigned left = m->una + (unsigned)prng_below(p, m->end - m->una);
	unsigned right = left + 1 + (unsigned)prng_below(p, 3);
	right = right < m->end ? right : m->end;
	switch (prng_below(p, 4)) {
	case 0:
		scoreboard_sent(b, (struct range){ORIGIN + m->end, ORIGIN + m->end + 10}, now_us,
				0);
		for (unsigned i = 0; i < 10; i++)
			m->sent_us[m->end++] = now_us;
		break;
	case 1:
		if (!scoreboard_first_lost(b, &lost))
			break;
		if (lost.right - lost.left > 2)
			lost.right = lost.left + 2;
		scoreboard_sent(b, lost, now_us, 0);
		for (tcp_seq seq = lost.left; seq != lost.right; seq++)
			m->sent_us[seq - ORIGIN] = now_us;
		break;
	default:
		scoreboard_sack(b, ORIGIN + left, ORIGIN + right, &news);
		memset(&m->marks[left], SCOREBOARD_SACKED, right - left);
		break;
	}
}

/* With more runs than there is room for it knows less, but nothing wrong (scoreboard.h
 * "Bounded runs"). */
START_TEST(a_crowded_scoreboard_believes_nothing_that_is_not_so)
{
	struct prng p;
	prng_seed(&p, 11);
	for (unsigned round = 0; round < 20; round++) {
		struct scoreboard b;
		static struct model m;
		unsigned most = 0;
		uint32_t now_us = 0xfffff000u, wait_us;
		model_begin(&b, &m, 300, now_us);
		for (unsigned step = 0; step < 300; step++) {
			crowd_step(&b, &m, &p, now_us += 100);
			struct scoreboard_rack rack = {
				.sent_us = now_us, .end = scoreboard_end(&b), .rtt_us = 3000};
			if (step % 8 == 0)
				scoreboard_detect(&b, &rack, now_us, &wait_us);
			crowd_compare(&b, &m, now_us, 3000);
			most = b.count > most ? b.count : most;
		}
		ck_assert_uint_ge(most, SCOREBOARD_RUNS_MAX - 1);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("board", a_report_splits_and_neighbours_join,
			 reports_outside_what_was_sent_are_cut_off,
			 only_what_was_sent_before_and_is_late_is_lost,
			 after_a_timeout_all_is_lost_and_may_be_taken_back,
			 reports_without_end_stay_within_the_scoreboard,
			 random_histories_agree_with_a_record_per_byte,
			 what_left_together_is_one_run,
			 a_crowded_scoreboard_believes_nothing_that_is_not_so);
}
