/* tests/unit/app/net/tcp/test_fair.c - a driver that takes fewer frames than the connections have:
 * who has a long reply does not keep others waiting.
 */
#include "tests/unit/app/net/tcp/strangers.h"

#define LONG_REPLY (1u << 20)
#define BURST      64u
#define TURNS      10u

static uint8_t value[LONG_REPLY];

static void
keep(void *owner, void *object)
{
	(void)owner;
	(void)object;
}

/* The connection has a megabyte to send, and may send it at once. */
static void
queue_long_reply(struct conn *conn)
{
	ck_assert_ptr_nonnull(conn);
	conn->tcp.snd_wnd = conn->tcp.snd_wnd_max = LONG_REPLY;
	conn->tcp.cc.cwnd = LONG_REPLY;
	ck_assert(conn_reference(conn, (struct span){value, sizeof(value)}, keep, NULL, NULL));
}

/* One turn: count frames at most. Adds to sent[i] the payload bytes for peer number i. */
static void
turn(struct stack *stack, uint16_t count, uint32_t sent[], unsigned peers)
{
	struct rte_mbuf *out[BURST];
	count = stack_output(stack, out, count, NOW);
	for (uint16_t i = 0; i < count; i++) {
		const uint8_t *frame = rte_pktmbuf_mtod(out[i], const uint8_t *);
		uint32_t index = frame[33] - (PEERS & 255);
		ck_assert_uint_lt(index, peers);
		sent[index] += out[i]->data_len - 66u; /* headers with a timestamp */
		rte_pktmbuf_free(out[i]);
	}
}

START_TEST(a_short_reply_leaves_in_the_turn_in_which_it_was_written)
{
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	uint32_t sent[2] = {0};
	struct conn *greedy = connect_from(stack, 0, NOW), *other = connect_from(stack, 1, NOW);
	queue_long_reply(greedy);
	for (unsigned i = 1; i <= TURNS; i++) {
		queue(other, 10);
		turn(stack, BURST, sent, 2);
		ck_assert_uint_eq(sent[1], i * 10);
		ck_assert_uint_gt(sent[0], i * 1448 * (BURST - 2));
	}
	stack_destroy(stack);
}
END_TEST

START_TEST(long_replies_share_whatever_the_driver_takes)
{
	static const uint16_t takes[] = {1, 7, 32, 64};
	for (unsigned i = 0; i < sizeof(takes) / sizeof(takes[0]); i++) {
		struct stack_config config = ordinary_config();
		struct stack *stack = stack_with(&config);
		uint32_t sent[3] = {0};
		struct conn *conns[3];
		for (unsigned peer = 0; peer < 3; peer++)
			conns[peer] = connect_from(stack, peer, NOW);
		for (unsigned peer = 0; peer < 3; peer++)
			queue_long_reply(conns[peer]);
		for (unsigned frames = 0; frames < 600; frames += takes[i])
			turn(stack, takes[i], sent, 3);
		for (unsigned peer = 0; peer < 3; peer++)
			ck_assert_uint_gt(sent[peer], 150 * 1448);
		stack_check(stack);
		stack_destroy(stack);
	}
}
END_TEST

/* Its frames leave before others (stack_output_urgent()), but not instead of them. */
START_TEST(the_replication_stream_leaves_room_for_others)
{
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	uint32_t sent[3] = {0};
	struct conn *conns[3];
	for (unsigned peer = 0; peer < 3; peer++)
		conns[peer] = connect_from(stack, peer, NOW);
	conn_set_urgent(conns[2]);
	for (unsigned peer = 0; peer < 3; peer++)
		queue_long_reply(conns[peer]);
	for (unsigned i = 0; i < 8; i++)
		turn(stack, BURST, sent, 3);
	ck_assert_uint_gt(sent[0], 64 * 1448);
	ck_assert_uint_gt(sent[1], 64 * 1448);
	ck_assert_uint_ge(sent[2], 240 * 1448);
	stack_destroy(stack);
}
END_TEST

/* A shortage of a moment must not look like the loss of a whole window. */
START_TEST(without_an_mbuf_nothing_counts_as_sent)
{
	static struct rte_mbuf *held[MBUFS];
	struct stack_config config = ordinary_config();
	config.control = rte_pktmbuf_pool_create("control", 63, 0, 0, 512, SOCKET_ID_ANY);
	struct stack *stack = stack_with(&config);
	uint32_t sent[1] = {0};
	unsigned count = 0;
	struct conn *conn = connect_from(stack, 0, NOW);
	queue_long_reply(conn);
	while ((held[count] = rte_pktmbuf_alloc(pool)) != NULL)
		count++;
	for (unsigned i = 0; i < 10; i++)
		turn(stack, BURST, sent, 1);
	ck_assert_uint_eq(sent[0], 0);
	ck_assert_uint_eq(conn->tcp.snd_nxt, conn->tcp.snd_una);
	ck_assert_uint_le(stack_next_at(stack), NOW); /* it goes on as soon as there is one */
	rte_pktmbuf_free_bulk(held, count);
	turn(stack, BURST, sent, 1);
	ck_assert_uint_eq(sent[0], BURST * 1448);
	stack_check(stack);
	stack_destroy(stack);
}
END_TEST

int
main(void)
{
	pool = eal_pool(MBUFS);
	if (pool == NULL)
		return 1;
	return RUN_CASES("fair", a_short_reply_leaves_in_the_turn_in_which_it_was_written,
			 long_replies_share_whatever_the_driver_takes,
			 the_replication_stream_leaves_room_for_others,
			 without_an_mbuf_nothing_counts_as_sent);
}
