/* tests/unit/proto/inet/test_tcp_recover.c - what a loss costs: a transfer over a path of 10 ms, of
 * which chosen segments are lost.
 *
 * Counted are the segments sent again, which should be those that were lost, and the time above
 * that of an undisturbed transfer, which should be a round trip where anything behind the hole
 * arrives, and a probe's patience where nothing does.
 */
#include "tests/unit/proto/inet/tcp_states.h"
#include "tests/unit/runner.h"

#define HALF_US   5000
#define LATE_US   2000
#define LINK_MAX  512
#define LOST_MAX  8
#define ROUND_US  (2.0 * HALF_US)
#define STEPS_MAX 100000

enum kind { PLAIN, TIMED, NO_SACK };

struct loss {
	const char *what;
	enum kind kind;
	unsigned segments;       /* of 1000 bytes, queued at once */
	unsigned lost[LOST_MAX]; /* the nth segment with bytes that leaves, from 1 on */
	unsigned late[LOST_MAX]; /* these take a fifth of a round trip longer */
	/* So it ends: */
	unsigned again;  /* segments sent again */
	double rounds;   /* time it took, in round trips */
	unsigned window; /* segments that may be in flight, rounded down */
};

struct flying {
	struct tcp_segment s;
	uint64_t at_us;
	unsigned to;
};

struct path {
	struct machine ends[2];
	struct flying link[LINK_MAX]; /* in order of arrival */
	unsigned count, sent, again;
	uint32_t received;
};

static void
path_open(struct path *p, const struct loss *loss)
{
	memset(p, 0, sizeof(*p));
	for (unsigned i = 0; i < 2; i++) {
		machine_init(&p->ends[i]);
		p->ends[i].config.timestamps = loss->kind == TIMED;
		p->ends[i].config.sack = loss->kind != NO_SACK;
		p->ends[i].config.mss = loss->kind == TIMED ? 1012 : 1000;
	}
	tcp_open_active(&p->ends[0].tcp, &p->ends[0].config, ISS, NOW);
}

static bool
is_among(const unsigned numbers[LOST_MAX], unsigned number)
{
	for (unsigned i = 0; i < LOST_MAX; i++)
		if (numbers[i] == number)
			return true;
	return false;
}

static void
path_carry(struct path *p, const struct flying *f)
{
	unsigned i = p->count++;
	ck_assert_uint_lt(i, LINK_MAX);
	for (; i > 0 && p->link[i - 1].at_us > f->at_us; i--)
		p->link[i] = p->link[i - 1];
	p->link[i] = *f;
}

static void
path_output(struct path *p, const struct loss *loss, unsigned from)
{
	struct machine *m = &p->ends[from];
	while (m->tcp.state != TCP_CLOSED && out(m)) {
		bool bytes = m->emit.head.payload_len > 0;
		p->sent += bytes;
		p->again += bytes && m->emit.retransmit;
		if (bytes && is_among(loss->lost, p->sent))
			continue;
		bool late = bytes && is_among(loss->late, p->sent);
		path_carry(p, &(struct flying){m->emit.head,
					       m->now_us + HALF_US + (late ? LATE_US : 0), !from});
	}
}

static void
path_input(struct path *p, const struct flying *f)
{
	struct machine *m = &p->ends[f->to];
	if (m->tcp.state == TCP_CLOSED) {
		tcp_open_passive(&m->tcp, &m->config, &f->s, IRS, m->now_us);
		return;
	}
	tcp_input(&m->tcp, &f->s, m->now_us, &m->accept);
	tcp_check(&m->tcp);
	m->queued -= m->accept.acked;
	if (f->to == 1)
		p->received += m->accept.ready;
}

/* One thing after the other until the time comes or everything is acknowledged. */
static uint64_t
path_run(struct path *p, const struct loss *loss, uint64_t until_us)
{
	uint64_t now_us = p->ends[0].now_us;
	for (unsigned step = 0; step < STEPS_MAX; step++) {
		uint64_t at = p->count > 0 ? p->link[0].at_us : TCP_NEVER;
		for (unsigned i = 0; i < 2; i++) {
			const struct tcp *t = &p->ends[i].tcp;
			uint64_t mine = t->state != TCP_CLOSED ? tcp_next_at(t) : TCP_NEVER;
			at = mine < at ? mine : at;
		}
		if (at >= until_us || (until_us == TCP_NEVER && p->ends[0].queued == 0))
			return now_us;
		p->ends[0].now_us = p->ends[1].now_us = now_us = at;
		while (p->count > 0 && p->link[0].at_us <= now_us) {
			path_input(p, &p->link[0]);
			memmove(&p->link[0], &p->link[1], --p->count * sizeof(p->link[0]));
		}
		path_output(p, loss, 0);
		path_output(p, loss, 1);
	}
	ck_abort_msg("%s: never ends", loss->what);
	return 0;
}

static const struct loss losses[] = {
	{"nothing", PLAIN, 20, {0}, {0}, 0, 2.00, 14},
	{"one in the middle", PLAIN, 20, {4}, {0}, 1, 3.00, 6},
	{"one in the middle, with timestamps", TIMED, 20, {4}, {0}, 1, 3.00, 6},
	{"one in the middle, without SACK", NO_SACK, 20, {4}, {0}, 1, 5.00, 4},
	{"three apart", PLAIN, 20, {2, 5, 8}, {0}, 3, 4.00, 9},
	{"three apart, without SACK", NO_SACK, 20, {2, 5, 8}, {0}, 3, 7.00, 6},
	{"five in a row", PLAIN, 20, {2, 3, 4, 5, 6}, {0}, 5, 5.00, 5},
	{"the last", PLAIN, 20, {20}, {0}, 1, 5.12, 14},
	{"the last, with timestamps", TIMED, 20, {20}, {0}, 1, 5.12, 14},
	{"the last three", PLAIN, 20, {18, 19, 20}, {0}, 3, 7.38, 7},
	{"the last, without SACK", NO_SACK, 20, {20}, {0}, 1, 8.00, 2},
	{"the only one", PLAIN, 1, {1}, {0}, 1, 4.00, 10},
	{"the only one and its probe", PLAIN, 1, {1, 2}, {0}, 2, 7.00, 2},
	{"one, and what is sent again of it", PLAIN, 40, {4, 15}, {0}, 2, 7.00, 8},
	{"all of the first window", PLAIN, 8, {1, 2, 3, 4, 5, 6, 7, 8}, {0}, 8, 8.25, 5},
	{"one late", PLAIN, 20, {0}, {4}, 0, 2.20, 16},
	{"one late, with timestamps", TIMED, 20, {0}, {4}, 0, 2.20, 16},
	{"one late, without SACK", NO_SACK, 20, {0}, {4}, 0, 2.20, 16},
	{"late again and again", PLAIN, 60, {0}, {4, 14, 24, 34, 44}, 1, 4.40, 12},
	{"late again and again, with timestamps", TIMED, 60, {0}, {4, 14, 24, 34, 44}, 1, 4.40, 25},
	{"one late, another lost", PLAIN, 40, {14}, {4}, 1, 5.00, 8},
	{"one late among the last", PLAIN, 10, {0}, {9}, 0, 1.20, 12},
	{"one lost in a long transfer", PLAIN, 200, {60}, {0}, 1, 16.00, 18},
	{"one lost in a long transfer, without SACK", NO_SACK, 200, {60}, {0}, 1, 19.00, 18},
	{"two in a long transfer", PLAIN, 200, {60, 120}, {0}, 2, 20.00, 13},
	{"two in a long transfer, with timestamps", TIMED, 200, {60, 120}, {0}, 2, 20.00, 13},
	{"two in a long transfer, without SACK", NO_SACK, 200, {60, 120}, {0}, 2, 24.00, 13},
	{"every second of a window",
	 PLAIN,
	 60,
	 {11, 13, 15, 17, 19, 21, 23, 25},
	 {0},
	 10,
	 9.00,
	 11},
	{"every second of a window, with timestamps",
	 TIMED,
	 60,
	 {11, 13, 15, 17, 19, 21, 23, 25},
	 {0},
	 11,
	 10.00,
	 10},
	{"every second of a window, without SACK",
	 NO_SACK,
	 60,
	 {11, 13, 15, 17, 19, 21, 23, 25},
	 {0},
	 13,
	 17.00,
	 10},
	{"half a window in a row", PLAIN, 60, {21, 22, 23, 24, 25, 26, 27, 28}, {0}, 8, 8.00, 9},
	{"half a window in a row, with timestamps",
	 TIMED,
	 60,
	 {21, 22, 23, 24, 25, 26, 27, 28},
	 {0},
	 8,
	 8.00,
	 9},
	{"one, and its repetition twice", PLAIN, 60, {4, 15, 24}, {0}, 3, 9.00, 10},
	{"one, and its repetition twice, with timestamps",
	 TIMED,
	 60,
	 {4, 15, 24},
	 {0},
	 3,
	 9.00,
	 10},
	{"the last two and the probe", PLAIN, 10, {9, 10, 11}, {0}, 3, 8.00, 3},
	{"the last two and the probe, with timestamps", TIMED, 10, {9, 10, 11}, {0}, 3, 8.00, 3},
	{"one late, the next lost", PLAIN, 40, {6}, {5}, 1, 6.00, 8},
	{"one late, the next lost, without SACK", NO_SACK, 40, {6}, {5}, 1, 8.00, 9},
	{"some late after a loss", PLAIN, 80, {12}, {30, 40, 50}, 1, 11.00, 11},
	{"some late after a loss, with timestamps", TIMED, 80, {12}, {30, 40, 50}, 1, 11.00, 11},
};

START_TEST(a_loss_costs_what_it_must)
{
	static struct path path;
	for (size_t i = 0; i < sizeof(losses) / sizeof(losses[0]); i++) {
		const struct loss *loss = &losses[i];
		path_open(&path, loss);
		path_output(&path, loss, 0);
		path_run(&path, loss, NOW + 4 * HALF_US);
		uint64_t begun_us = path.ends[0].now_us = path.ends[1].now_us = NOW + 4 * HALF_US;
		path.ends[0].queued = loss->segments * 1000;
		path_output(&path, loss, 0);
		uint64_t ended_us = path_run(&path, loss, TCP_NEVER);
		double rounds = (double)(ended_us - begun_us) / ROUND_US;
		ck_assert_uint_eq(path.received, loss->segments * 1000);
		ck_assert_uint_eq(path.ends[0].tcp.resent, path.again);
		unsigned window = path.ends[0].tcp.cc.cwnd / 1000;
		ck_assert_msg(path.again == loss->again && window == loss->window &&
				      rounds > loss->rounds - 0.02 && rounds < loss->rounds + 0.02,
			      "%s: %u sent again, %.2f round trips, window %u", loss->what,
			      path.again, rounds, window);
	}
}
END_TEST

/* RFC 1191 7.1: the sizes of table 7-1 that links still have, one after the
 * other, down to the floor. */
START_TEST(routers_that_do_not_say_are_believed_plateau_by_plateau)
{
	static const uint16_t mtus[] = {32000, 17914, 8166, 4352, 2002, 1492, 1006, TCP_MTU_FLOOR};
	struct machine m;
	struct tcp_segment syn = segment(TCP_SYN, 0, 0, 0), ack = segment(TCP_ACK, 1, 0, 1);
	machine_init(&m);
	m.config.mss = syn.options.mss = UINT16_MAX - IP_TCP_HEADERS;
	ack.window = UINT16_MAX;
	tcp_open_passive(&m.tcp, &m.config, &syn, ISS, m.now_us);
	drain(&m);
	ck_assert_int_eq(tcp_input(&m.tcp, &ack, m.now_us, &m.accept), TCP_KEPT);
	m.queued = UINT16_MAX;
	drain(&m);
	for (size_t i = 0; i < sizeof(mtus) / sizeof(mtus[0]); i++) {
		ck_assert(tcp_path_mtu(&m.tcp, 0, ISS + 1, m.now_us));
		ck_assert(out(&m));
		ck_assert_uint_eq(m.emit.head.payload_len, mtus[i] - IP_TCP_HEADERS);
		drain(&m);
	}
	ck_assert(!tcp_path_mtu(&m.tcp, 0, ISS + 1, m.now_us));
}
END_TEST

int
main(void)
{
	return RUN_CASES("tcp_recover", a_loss_costs_what_it_must,
			 routers_that_do_not_say_are_believed_plateau_by_plateau);
}
