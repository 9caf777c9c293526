/* tests/unit/app/net/tcp/test_recent.c - connections that had a segment lately are found by a
 * shorter way, and never in another's place. */
#include "tests/unit/app/net/tcp/strangers.h"

static struct tcp_segment
data_after(const struct conn *conn)
{
	struct tcp_segment s = {.flags = TCP_ACK | TCP_PSH, .window = 100};
	s.seq = conn->tcp.rcv_nxt;
	s.ack = conn->tcp.snd_nxt;
	s.options = (struct tcp_options){
		.wscale = TCP_WSCALE_ABSENT, .has_timestamp = true, .ts_value = 11};
	return s;
}

static uint32_t
place_of(const struct stack *stack, unsigned index)
{
	struct flow key = {.remote = address_from_ipv4(address_of(index)),
			   .remote_port = (uint16_t)(40000 + (index >> 8)),
			   .local_port = PORT};
	return flow_hash(stack, &key) & (uint32_t)stack->recent_mask;
}

/* A peer whose connection has the same place as that of peer 0. */
static unsigned
neighbour_of_first(const struct stack *stack)
{
	unsigned index = 1;
	while (place_of(stack, index) != place_of(stack, 0))
		index++;
	return index;
}

START_TEST(connections_that_share_a_place_get_their_own_bytes)
{
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	unsigned peers[2] = {0, neighbour_of_first(stack)};
	struct conn *conns[2];
	for (unsigned i = 0; i < 2; i++)
		conns[i] = connect_from(stack, peers[i], NOW);
	for (unsigned round = 1; round < 5; round++) {
		for (unsigned i = 0; i < 2; i++)
			send_segment(stack, peers[i], data_after(conns[i]), i == 0 ? "a" : "bcd",
				     NOW);
		stack_check(stack);
		ck_assert_uint_eq(conn_unread(conns[0]), round);
		ck_assert_uint_eq(conn_unread(conns[1]), 3 * round);
	}
	stack_destroy(stack);
}
END_TEST

START_TEST(what_comes_after_the_end_meets_no_connection)
{
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	struct tcp_segment reply = {0};
	struct conn *conn = connect_from(stack, 0, NOW);
	struct tcp_segment late = data_after(conn);
	send_segment(stack, 0, late, "hello", NOW);
	late.seq += 5;
	conn_abort(conn);
	collect(stack, 0, &reply, NOW);
	stack_check(stack);
	reply = (struct tcp_segment){0};
	send_segment(stack, 0, late, "hello?", NOW); /* the user has not released it yet */
	ck_assert_uint_eq(conn_unread(conn), 5);
	collect(stack, 0, &reply, NOW);
	ck_assert_uint_eq(reply.flags & TCP_RST, TCP_RST);
	ck_assert_ptr_eq(stack_next_ready(stack), conn);
	/* The same addresses and ports again are another connection. */
	struct conn *next = connect_from(stack, 0, NOW + 1000000);
	ck_assert_ptr_nonnull(next);
	ck_assert_ptr_ne(next, conn);
	stack_destroy(stack);
}
END_TEST

int
main(void)
{
	pool = eal_pool(MBUFS);
	if (pool == NULL)
		return 1;
	return RUN_CASES("recent", connections_that_share_a_place_get_their_own_bytes,
			 what_comes_after_the_end_meets_no_connection);
}
