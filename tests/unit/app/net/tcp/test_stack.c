/* tests/unit/app/net/tcp/test_stack.c - the tables and queues of a stack, full and one beyond. */
#include "tests/unit/app/net/tcp/strangers.h"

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

/* As from a kernel, the answer is that of a closed port (RFC 9293 3.10.7.1). */
START_TEST(a_syn_is_reset_at_an_address_that_is_not_bound)
{
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	struct tcp_segment answer = {.flags = 0};
	stack_bind(stack, 1u << ADDRESS_IPV6);
	send_segment(stack, 0, syn(0), "", NOW);
	collect(stack, 0, &answer, NOW);
	ck_assert_uint_eq(answer.flags, TCP_RST | TCP_ACK);
	stack_bind(stack, 1u << ADDRESS_IPV4);
	ck_assert_ptr_nonnull(connect_from(stack, 1, NOW));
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
	struct arp_packet answer = {.operation = ARP_REPLY,
				    .sender_mac = {2, 0, 0, 0, 1, 1},
				    .sender = PEERS,
				    .target_mac = {2, 0, 0, 0, 0, 2},
				    .target = OURS};
	struct rte_mbuf *m;
	const unsigned most = NEIGHBOUR_QUEUE_OWN + NEIGHBOUR_QUEUE_SHARED;
	unsigned next = 1, baseline = rte_mempool_avail_count(pool);
	for (unsigned i = 0; i < most; i++)
		ck_assert(
			!neighbour_resolve(stack, frame_of((uint8_t)i), address_from_ipv4(PEERS)));
	for (unsigned i = 0; i < NEIGHBOUR_QUEUE_OWN;
	     i++) /* another address still has its own places */
		ck_assert(!neighbour_resolve(stack, frame_of(0), address_from_ipv4(PEERS + 1)));
	ck_assert_uint_eq(stack->counters.arp_failed, 0);
	ck_assert(!neighbour_resolve(stack, frame_of((uint8_t)most), address_from_ipv4(PEERS)));
	ck_assert_uint_eq(stack->counters.arp_failed, 1);
	link_input_arp(stack, &answer);
	while (stack_output(stack, &m, 1, NOW) == 1) {
		const uint8_t *at = rte_pktmbuf_mtod(m, const uint8_t *);
		if (m->data_len == 60) /* not the request */
			ck_assert_uint_eq(at[20], (uint8_t)next++);
		rte_pktmbuf_free(m);
	}
	ck_assert_uint_eq(next, most + 1);
	ck_assert_uint_eq(stack->queued_shared, 0);
	stack_destroy(stack);
	ck_assert_uint_eq(rte_mempool_avail_count(pool), baseline);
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

/* Returns how many numbers were drawn between two states of a generator. */
static unsigned
draws_between(struct prng from, const struct prng *to)
{
	unsigned draws = 0;
	for (; memcmp(&from, to, sizeof(from)) != 0; prng_next(&from))
		ck_assert_uint_le(++draws, 2 * STACK_PORT_TRIES_MAX);
	return draws;
}

/* RFC 6056 3.3.2. Each connection draws the same ports, and finds the earlier ones taken. */
START_TEST(a_connection_tries_so_many_ports_and_no_more)
{
	struct stack_config config = ordinary_config();
	config.conn_max = 4 * STACK_PORT_TRIES_MAX;
	struct stack *stack = stack_with(&config);
	const struct prng first = stack->prng;
	unsigned tries = 0;
	while (stack_connect(stack, address_from_ipv4(PEERS), PORT, NULL, NOW) != NULL) {
		tries = draws_between(first, &stack->prng);
		stack->prng = first;
	}
	ck_assert_uint_eq(tries, STACK_PORT_TRIES_MAX);
	ck_assert_uint_eq(draws_between(first, &stack->prng), STACK_PORT_TRIES_MAX);
	ck_assert_ptr_nonnull(stack_connect(stack, address_from_ipv4(PEERS), PORT, NULL, NOW));
	stack_destroy(stack);
}
END_TEST

/* Leaves a connection of this peer in TIME-WAIT. Then another host behind the same address sends a
 * SYN with lower numbers from that port, and resets what it gets. Returns whether that was a
 * SYN-ACK, and not the ACK of the old connection (RFC 9293 3.10.7.4). */
static bool
port_is_reopened(struct stack *stack, unsigned peer, uint64_t now_us)
{
	struct tcp_segment fin = {0}, answer = {0}, other = syn(peer);
	struct conn *conn = connect_from(stack, peer, now_us);
	ck_assert_ptr_nonnull(conn);
	conn_release(conn, now_us);
	collect(stack, peer, &fin, now_us);
	ck_assert(fin.flags & TCP_FIN);
	struct tcp_segment last = ack_of(&fin);
	last.flags |= TCP_FIN;
	send_segment(stack, peer, last, "", now_us);
	collect(stack, peer, &answer, now_us);
	other.seq -= 1000000;
	other.options.ts_value -= 2 * STACK_DUPLICATE_MS;
	send_segment(stack, peer, other, "", now_us);
	collect(stack, peer, &answer, now_us);
	send_segment(stack, peer, (struct tcp_segment){.flags = TCP_RST, .seq = answer.ack}, "",
		     now_us);
	collect(stack, peer, &fin, now_us);
	while ((conn = stack_next_ready(stack)) != NULL)
		conn_release(conn, now_us);
	return answer.flags == (TCP_SYN | TCP_ACK);
}

START_TEST(so_many_shared_addresses_are_remembered_for_so_long)
{
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	for (unsigned peer = 0; peer < STACK_SHARED_MAX; peer++)
		ck_assert(!port_is_reopened(stack, peer, NOW));
	for (unsigned peer = 0; peer < STACK_SHARED_MAX; peer++)
		ck_assert(port_is_reopened(stack, peer, NOW));
	ck_assert(!port_is_reopened(stack, STACK_SHARED_MAX, NOW));
	ck_assert(port_is_reopened(stack, STACK_SHARED_MAX, NOW));
	ck_assert(!port_is_reopened(stack, 0, NOW)); /* its place was taken */
	ck_assert(port_is_reopened(stack, 1, NOW + STACK_SHARED_US - 1));
	ck_assert(!port_is_reopened(stack, 1, NOW + STACK_SHARED_US));
	stack_destroy(stack);
}
END_TEST

int
main(void)
{
	pool = eal_pool(MBUFS);
	if (pool == NULL)
		return 1;
	return RUN_CASES("stack", so_many_ports_are_listened_on_and_no_more,
			 a_syn_is_reset_at_an_address_that_is_not_bound,
			 answers_beyond_their_queue_are_dropped_and_counted,
			 the_newest_packets_wait_for_an_address,
			 every_frame_of_a_burst_is_read_however_long_it_is,
			 a_connection_tries_so_many_ports_and_no_more,
			 so_many_shared_addresses_are_remembered_for_so_long);
}
