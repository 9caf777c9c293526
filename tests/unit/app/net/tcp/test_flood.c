/* tests/unit/app/net/tcp/test_flood.c - a stack under SYNs from everywhere (ATTACKS.md 1 and 2):
 * bounded memory, one answer each, and who means it gets in.
 */
#include "tests/unit/app/net/tcp/strangers.h"

#define SYNS 1000u

static struct stack *
stack_new(void)
{
	struct stack_config config = ordinary_config();
	return stack_with(&config);
}

START_TEST(a_flood_holds_no_memory_and_each_syn_draws_one_answer)
{
	unsigned idle = rte_mempool_avail_count(pool);
	struct stack *stack = stack_new();
	struct tcp_segment answer;
	unsigned answers = 0;
	for (unsigned i = 0; i < SYNS; i++) {
		send_segment(stack, i, syn(i), "", NOW);
		answers += collect(stack, i, &answer, NOW);
		stack_check(stack);
	}
	ck_assert_uint_eq(stack_conn_count(stack), HALF_OPEN);
	ck_assert_uint_eq(stack_counters(stack)->cookies_sent, SYNS - HALF_OPEN);
	ck_assert_uint_le(answers, SYNS);
	ck_assert_uint_ge(rte_mempool_avail_count(pool), idle - 4 * HALF_OPEN);
	stack_destroy(stack);
	ck_assert_uint_eq(rte_mempool_avail_count(pool), idle);
}
END_TEST

/* More frames wait behind a full burst, some of them from those who are connected. */
START_TEST(a_full_burst_of_syns_is_answered_in_part)
{
	static const struct {
		uint16_t syns;
		unsigned answered;
	} bursts[] = {
		{STACK_BURST_FULL - 1, STACK_BURST_FULL - 1},
		{STACK_BURST_FULL, STACK_SYNS_FULL},
	};
	for (unsigned b = 0; b < RTE_DIM(bursts); b++) {
		struct stack *stack = stack_new();
		struct rte_mbuf *burst[STACK_BURST_FULL];
		struct tcp_segment answer;
		for (unsigned i = 0; i < HALF_OPEN; i++)
			send_segment(stack, i, syn(i), "", NOW);
		for (uint16_t i = 0; i < bursts[b].syns; i++)
			burst[i] = frame_from(HALF_OPEN + i, syn(i), "");
		stack_input(stack, burst, stack_shed(stack, burst, bursts[b].syns), NOW);
		collect(stack, 0, &answer, NOW);
		ck_assert_uint_eq(stack_counters(stack)->cookies_sent, bursts[b].answered);
		ck_assert_uint_eq(stack_counters(stack)->syns_shed,
				  bursts[b].syns - bursts[b].answered);
		stack_destroy(stack);
	}
	ck_assert_uint_eq(rte_mempool_in_use_count(pool), 0);
}
END_TEST

START_TEST(who_answers_a_cookie_is_connected_with_all_options)
{
	struct stack *stack = stack_new();
	struct tcp_segment answer = {0}, reply = {0};
	for (unsigned i = 0; i <= HALF_OPEN; i++) {
		send_segment(stack, i, syn(i), "", NOW);
		collect(stack, i, &answer, NOW);
	}
	ck_assert_uint_eq(answer.flags, TCP_SYN | TCP_ACK);
	ck_assert(answer.options.sack_permitted && answer.options.wscale != TCP_WSCALE_ABSENT);
	send_segment(stack, HALF_OPEN, ack_of(&answer), "PING", NOW + 1000);
	ck_assert_uint_eq(stack_counters(stack)->cookies_good, 1);
	ck_assert_uint_eq(stack_counters(stack)->accepted, 1);
	struct conn *conn = stack_next_ready(stack);
	ck_assert_ptr_nonnull(conn);
	ck_assert_uint_eq(conn_head(conn)->events, CONN_ACCEPTED | CONN_READABLE);
	ck_assert_uint_eq(conn_unread(conn), 4);
	ck_assert_uint_eq(conn->tcp.snd_wscale, 7);
	ck_assert_uint_eq(conn->tcp.marks & (TCP_MARK_SACK | TCP_MARK_TIMESTAMPS),
			  TCP_MARK_SACK | TCP_MARK_TIMESTAMPS);
	ck_assert_uint_eq(conn->tcp.snd_mss, 1448);
	collect(stack, HALF_OPEN, &reply, NOW + 1000);
	stack_check(stack);
	stack_destroy(stack);
}
END_TEST

START_TEST(a_guess_draws_a_reset_and_costs_nothing)
{
	struct stack *stack = stack_new();
	struct tcp_segment answer = {0}, reply = {0};
	for (unsigned i = 0; i <= HALF_OPEN; i++) {
		send_segment(stack, i, syn(i), "", NOW);
		collect(stack, i, &answer, NOW);
	}
	struct tcp_segment guess = ack_of(&answer);
	guess.ack += 12345;
	send_segment(stack, HALF_OPEN, guess, "PING", NOW);
	ck_assert_uint_eq(stack_counters(stack)->cookies_bad, 1);
	ck_assert_uint_eq(stack_conn_count(stack), HALF_OPEN);
	collect(stack, HALF_OPEN, &reply, NOW);
	ck_assert_uint_eq(reply.flags, TCP_RST);
	/* Long after the flood nobody looks for cookies, not even for a good one. */
	send_segment(stack, HALF_OPEN, ack_of(&answer), "", NOW + 200000000);
	ck_assert_uint_eq(stack_counters(stack)->cookies_good, 0);
	ck_assert_uint_eq(stack_counters(stack)->cookies_bad, 1);
	collect(stack, HALF_OPEN, &reply, NOW + 200000000);
	stack_destroy(stack);
}
END_TEST

START_TEST(those_that_complete_the_handshake_make_room)
{
	struct stack *stack = stack_new();
	struct tcp_segment answer = {0};
	for (unsigned i = 0; i < 12; i++) {
		send_segment(stack, i, syn(i), "", NOW);
		struct conn *conn = &stack->conns[i];
		answer = (struct tcp_segment){.seq = conn->tcp.iss, .ack = i * 7919 + 1};
		answer.options.ts_value = 0;
		send_segment(stack, i, ack_of(&answer), "", NOW);
		stack_check(stack);
	}
	ck_assert_uint_eq(stack_counters(stack)->accepted, 12);
	ck_assert_uint_eq(stack_counters(stack)->cookies_sent, 0);
	stack_destroy(stack);
}
END_TEST

int
main(void)
{
	pool = eal_pool(MBUFS);
	if (pool == NULL)
		return 1;
	return RUN_CASES("flood", a_flood_holds_no_memory_and_each_syn_draws_one_answer,
			 a_full_burst_of_syns_is_answered_in_part,
			 who_answers_a_cookie_is_connected_with_all_options,
			 a_guess_draws_a_reset_and_costs_nothing,
			 those_that_complete_the_handshake_make_room);
}
