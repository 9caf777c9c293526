/* tests/unit/app/net/tcp/test_cork.c - which bytes leave, and in which order: corked and urgent
 * connections.
 */
#include "tests/unit/app/net/tcp/strangers.h"

#define EARLIER 100u
#define CORKED  30u

static struct tcp_segment
request_after(const struct conn *conn)
{
	struct tcp_segment s = {.flags = TCP_ACK, .seq = conn->tcp.rcv_nxt, .window = 100};
	s.ack = conn->tcp.snd_nxt;
	s.options = (struct tcp_options){
		.wscale = TCP_WSCALE_ABSENT, .has_timestamp = true, .ts_value = 11};
	return s;
}

START_TEST(corked_bytes_stay_while_earlier_ones_and_acks_leave)
{
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	struct conn *conn = connect_from(stack, 1, NOW);
	struct tcp_segment sent = {0};
	queue(conn, EARLIER);
	conn_cork(conn);
	queue(conn, CORKED);
	ck_assert_uint_eq(collect(stack, 1, &sent, NOW), 1);
	ck_assert_uint_eq(sent.payload_len, EARLIER);
	send_segment(stack, 1, request_after(conn), "x", NOW);
	ck_assert_uint_eq(conn_queued(conn), CORKED);
	unsigned segments = 0;
	for (uint64_t now_us = NOW; now_us < NOW + 500000 && segments == 0; now_us += 1000) {
		stack_tick(stack, now_us);
		segments = collect(stack, 1, &sent, now_us);
	}
	ck_assert_uint_eq(segments, 1);
	ck_assert_uint_eq(sent.payload_len, 0);
	ck_assert_uint_eq(sent.ack, conn->tcp.rcv_nxt);
	conn_uncork(conn);
	ck_assert_uint_eq(collect(stack, 1, &sent, NOW), 1);
	ck_assert_uint_eq(sent.payload_len, CORKED);
	stack_check(stack);
	stack_destroy(stack);
}
END_TEST

START_TEST(an_ack_is_held_only_for_corked_bytes_and_until_its_time)
{
	for (unsigned has_reply = 0; has_reply < 2; has_reply++) {
		struct stack_config config = ordinary_config();
		struct stack *stack = stack_with(&config);
		struct conn *conn = connect_from(stack, 1, NOW);
		struct tcp_segment sent = {0};
		send_segment(stack, 1, request_after(conn), "x", NOW);
		conn_cork(conn);
		if (has_reply)
			queue(conn, CORKED);
		conn_hold_ack(conn, NOW + 1500);
		for (unsigned ms = 0; ms <= 3; ms++) {
			uint64_t now_us = NOW + ms * UINT64_C(1000);
			stack_tick(stack, now_us);
			ck_assert_uint_eq(collect(stack, 1, &sent, now_us), ms == 1 + has_reply);
		}
		stack_check(stack);
		stack_destroy(stack);
	}
}
END_TEST

START_TEST(a_corked_connection_sends_up_to_a_position)
{
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	struct conn *conn = connect_from(stack, 1, NOW);
	struct tcp_segment sent = {0};
	conn_cork(conn);
	queue(conn, EARLIER);
	uint32_t position = conn_position(conn);
	queue(conn, CORKED);
	ck_assert_uint_eq(collect(stack, 1, &sent, NOW), 0);
	conn_uncork_to(conn, position);
	ck_assert_uint_eq(collect(stack, 1, &sent, NOW), 1);
	ck_assert_uint_eq(sent.payload_len, EARLIER);
	ck_assert_uint_eq(conn_unsent(conn), CORKED);
	stack_check(stack);
	stack_destroy(stack);
}
END_TEST

START_TEST(a_connection_that_closes_sends_all_of_its_bytes_before_the_fin)
{
	for (unsigned releases = 0; releases < 2; releases++) {
		struct stack_config config = ordinary_config();
		struct stack *stack = stack_with(&config);
		struct conn *conn = connect_from(stack, 1, NOW);
		struct tcp_segment sent = {0};
		conn_cork(conn);
		queue(conn, CORKED);
		ck_assert_uint_eq(collect(stack, 1, &sent, NOW), 0);
		if (releases)
			conn_release(conn, NOW);
		else
			conn_close(conn, NOW);
		ck_assert_uint_eq(collect(stack, 1, &sent, NOW), 1);
		ck_assert_uint_eq(sent.payload_len, CORKED);
		ck_assert(sent.flags & TCP_FIN);
		stack_destroy(stack);
	}
}
END_TEST

START_TEST(an_urgent_connection_is_served_before_those_that_were_first)
{
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	struct conn *ordinary = connect_from(stack, 1, NOW), *urgent = connect_from(stack, 2, NOW);
	struct rte_mbuf *frames[4];
	conn_set_urgent(urgent);
	queue(ordinary, EARLIER);
	queue(urgent, CORKED);
	ck_assert_uint_eq(stack_output_urgent(stack, frames, 4, NOW), 1);
	ck_assert_uint_eq(conn_unsent(urgent), 0);
	ck_assert_uint_eq(conn_unsent(ordinary), EARLIER);
	rte_pktmbuf_free(frames[0]);
	ck_assert_uint_eq(stack_output(stack, frames, 4, NOW), 1);
	ck_assert_uint_eq(conn_unsent(ordinary), 0);
	rte_pktmbuf_free(frames[0]);
	stack_destroy(stack);
}
END_TEST

int
main(void)
{
	pool = eal_pool(MBUFS);
	if (pool == NULL)
		return 1;
	return RUN_CASES("cork", corked_bytes_stay_while_earlier_ones_and_acks_leave,
			 an_ack_is_held_only_for_corked_bytes_and_until_its_time,
			 a_corked_connection_sends_up_to_a_position,
			 a_connection_that_closes_sends_all_of_its_bytes_before_the_fin,
			 an_urgent_connection_is_served_before_those_that_were_first);
}
