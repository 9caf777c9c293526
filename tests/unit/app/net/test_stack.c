/* tests/unit/app/net/test_stack.c - the tables and queues of a stack, full and one beyond. */
#include "tests/unit/app/net/strangers.h"

static struct stack *
open_stack(void)
{
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_create("limits", &config);
	ck_assert_ptr_nonnull(stack);
	return stack;
}

static struct rte_mbuf *
frame_of(uint8_t mark)
{
	struct rte_mbuf *m = rte_pktmbuf_alloc(pool);
	ck_assert_ptr_nonnull(m);
	memset(rte_pktmbuf_append(m, 60), mark, 60);
	return m;
}

START_TEST(so_many_ports_are_listened_on_and_no_more)
{
	struct stack *stack = open_stack();
	for (uint16_t i = 0; i < STACK_LISTENERS_MAX; i++)
		ck_assert(stack_listen(stack, (uint16_t)(PORT + i), NULL));
	ck_assert(!stack_listen(stack, PORT + STACK_LISTENERS_MAX, NULL));
	stack_unlisten(stack, PORT);
	ck_assert(stack_listen(stack, PORT + STACK_LISTENERS_MAX, NULL));
	stack_destroy(stack);
}
END_TEST

START_TEST(answers_beyond_their_queue_are_dropped_and_counted)
{
	unsigned baseline = rte_mempool_avail_count(pool), sent = 0;
	struct stack *stack = open_stack();
	struct rte_mbuf *m;
	for (unsigned i = 0; i < STACK_CONTROL_MAX; i++)
		stack_control_push(stack, frame_of(1));
	ck_assert_uint_eq(stack->counters.no_mbuf, 0);
	stack_control_push(stack, frame_of(2));
	ck_assert_uint_eq(stack->counters.no_mbuf, 1);
	for (; stack_output(stack, &m, 1, NOW) == 1; sent++) {
		ck_assert_uint_eq(*rte_pktmbuf_mtod(m, uint8_t *), 1);
		rte_pktmbuf_free(m);
	}
	ck_assert_uint_eq(sent, STACK_CONTROL_MAX);
	stack_destroy(stack);
	ck_assert_uint_eq(rte_mempool_avail_count(pool), baseline);
}
END_TEST

/* RFC 1122 2.3.2.2: at least the latest packet is kept. */
START_TEST(the_newest_packets_wait_for_an_address)
{
	struct stack *stack = open_stack();
	struct arp_packet answer = {
		.operation = ARP_REPLY,
		.sender_mac = {2, 0, 0, 0, 1, 1},
		.sender = PEERS,
		.target_mac = {2, 0, 0, 0, 0, 2},
		.target = OURS
        };
	struct rte_mbuf *m;
	uint8_t next = 1;
	for (uint8_t i = 0; i < ARP_QUEUE_MAX; i++)
		ck_assert(!neighbour_resolve(stack, frame_of(i), PEERS));
	ck_assert_uint_eq(stack->counters.arp_failed, 0);
	ck_assert(!neighbour_resolve(stack, frame_of(ARP_QUEUE_MAX), PEERS));
	ck_assert_uint_eq(stack->counters.arp_failed, 1);
	neighbour_input(stack, &answer);
	while (stack_output(stack, &m, 1, NOW) == 1) {
		const uint8_t *at = rte_pktmbuf_mtod(m, const uint8_t *);
		if (m->data_len == 60) /* not the request */
			ck_assert_uint_eq(at[20], next++);
		rte_pktmbuf_free(m);
	}
	ck_assert_uint_eq(next, ARP_QUEUE_MAX + 1);
	stack_destroy(stack);
}
END_TEST

START_TEST(every_frame_of_a_burst_is_read_however_long_it_is)
{
	for (uint16_t count = STACK_BURST_MAX; count <= STACK_BURST_MAX + 1; count++) {
		struct stack_config config = ordinary_config();
		struct stack *stack = stack_with(&config);
		struct rte_mbuf *frames[STACK_BURST_MAX + 1];
		struct tcp_segment answer = {.flags = 0};
		for (unsigned i = 0; i < count; i++)
			frames[i] = frame_from(i, syn(i), "");
		stack_input(stack, frames, count, NOW);
		collect(stack, count - 1u, &answer, NOW);
		ck_assert_uint_eq(stack->counters.cookies_sent, count - HALF_OPEN);
		ck_assert_uint_eq(answer.ack, syn(count - 1u).seq + 1);
		stack_destroy(stack);
	}
}
END_TEST

int
main(void)
{
	pool = eal_pool(MBUFS);
	if (pool == NULL)
		return 1;
	return RUN_CASES("stack", so_many_ports_are_listened_on_and_no_more,
			 answers_beyond_their_queue_are_dropped_and_counted,
			 the_newest_packets_wait_for_an_address,
			 every_frame_of_a_burst_is_read_however_long_it_is);
}
