/* tests/unit/app/net/tcp/test_final_resets.c - resets and refusals for a stack that has stopped.
 * The numbers are those of RFC 9293 3.10.7.1 and RFC 5961 3.2. */
#include "app/net/tcp/final_resets.h"
#include "tests/unit/app/net/tcp/strangers.h"

[[gnu::nonstring]] static const uint8_t notice[STACK_NOTICE_LEN] =
	"a token, a history and an offset";
static struct final_resets final;

static struct stack *
begin(void)
{
	struct stack_config config = ordinary_config(); /* of lcore 0, which has the bus */
	struct stack *stack = stack_with(&config);
	final_resets_init(&final, stack);
	memcpy(final.notice, notice, sizeof(notice));
	return stack;
}

/* Checks the frame as peer 0 would, with both checksums. */
static struct packet
parsed(const struct final_frame *frame)
{
	struct packet_host peer = {
		.mac = {{2, 0, 0, 0, 1, 1}}, .address = address_of(0), .netmask = 0xffff0000u};
	struct packet packet;
	ck_assert_int_eq(packet_parse(&peer, frame->bytes, frame->len, frame->len,
				      (struct packet_vouched){0}, &packet),
			 PACKET_TCP);
	ck_assert(packet.segment.flags & TCP_RST);
	return packet;
}

static bool
answer(struct tcp_segment segment, struct final_frame *out)
{
	struct rte_mbuf *m = frame_from(0, segment, "");
	bool answers = final_resets_answer(&final, m, out);
	rte_pktmbuf_free(m);
	return answers;
}

START_TEST(a_reset_fits_whether_or_not_the_last_bytes_have_arrived)
{
	struct stack *stack = begin();
	struct final_resets_table table = final_resets_table_of(stack);
	struct final_frame out[FINAL_RESETS_MAX];
	struct tcp_segment sent = {0};
	struct conn *conn = connect_from(stack, 0, NOW);
	uint32_t index = (uint32_t)(conn - table.conns);
	queue(conn, 100);
	collect(stack, 0, &sent, NOW);
	ck_assert_uint_eq(final_resets_of(&final, &table, index, out), 2);
	ck_assert_uint_eq(parsed(&out[0]).segment.seq, sent.seq + 100);
	ck_assert_uint_eq(parsed(&out[1]).segment.seq, sent.seq);
	ck_assert_uint_eq(parsed(&out[0]).payload_len, 0);
	ck_assert_uint_eq(final_resets_of(&final, &table, index + 1, out), 0);
	stack_destroy(stack);
}
END_TEST

START_TEST(every_segment_but_a_reset_is_refused)
{
	struct stack *stack = begin();
	struct final_frame out;
	struct tcp_segment ack = syn(0);
	ck_assert(answer(syn(0), &out));
	ck_assert_uint_eq(parsed(&out).segment.ack, syn(0).seq + 1);
	ack.flags = TCP_ACK;
	ack.ack = 777;
	ck_assert(answer(ack, &out));
	ck_assert_uint_eq(parsed(&out).segment.seq, 777);
	ack.flags = TCP_RST;
	ck_assert(!answer(ack, &out));
	stack_destroy(stack);
}
END_TEST

START_TEST(only_the_bus_gets_the_notice)
{
	struct stack *stack = begin();
	struct final_resets_table table = final_resets_table_of(stack);
	struct final_frame out[FINAL_RESETS_MAX];
	uint32_t index = (uint32_t)(connect_from(stack, 0, NOW) - table.conns);
	final.notice_port = PORT;
	ck_assert_uint_eq(final_resets_of(&final, &table, index, out), 1);
	ck_assert_mem_eq(out[0].bytes + parsed(&out[0]).payload_offset, notice, sizeof(notice));
	ck_assert(answer(syn(0), out));
	ck_assert_uint_eq(parsed(&out[0]).payload_len, sizeof(notice));
	final.notice_port = PORT + 10000;
	table.is_bus = false;
	ck_assert_uint_eq(final_resets_of(&final, &table, index, out), 1);
	ck_assert_uint_eq(parsed(&out[0]).payload_len, 0);
	ck_assert(answer(syn(0), out));
	ck_assert_uint_eq(parsed(&out[0]).payload_len, 0);
	stack_destroy(stack);
}
END_TEST

START_TEST(a_stack_keeps_the_notices_of_one_burst)
{
	static const char text[] = "a token, a history and an offset";
	struct stack *stack = begin();
	struct tcp_segment segment = syn(0);
	uint8_t taken[STACK_NOTICE_LEN];
	unsigned count = 0;
	send_segment(stack, 0, segment, text, NOW);
	segment.flags = TCP_RST;
	send_segment(stack, 0, segment, "", NOW);
	send_segment(stack, 0, segment, "a firewall says no", NOW);
	ck_assert(!stack_take_notice(stack, taken));
	for (unsigned i = 0; i < 2 * STACK_BURST_MAX; i++)
		send_segment(stack, 1, segment, text, NOW);
	for (; stack_take_notice(stack, taken); count++)
		ck_assert_mem_eq(taken, notice, sizeof(notice));
	ck_assert_uint_eq(count, STACK_BURST_MAX);
	stack_destroy(stack);
}
END_TEST

static void
scramble(struct prng *prng, void *memory, size_t size)
{
	for (uint8_t *at = memory; at < (uint8_t *)memory + size; at++)
		*at = (uint8_t)prng_next(prng);
}

/* A pointer that the walk followed would be a random one. */
START_TEST(the_walk_survives_random_memory)
{
	static struct conn conns[512];
	static struct stack damaged;
	struct final_resets_table table = {.conns = conns, .count = RTE_DIM(conns), .is_bus = true};
	struct final_frame out[FINAL_RESETS_MAX];
	struct prng prng;
	unsigned frames = 0;
	stack_destroy(begin());
	prng_seed(&prng, 1);
	final.host.ipv6 = (struct address){{0xfd, [15] = 2}};
	final.notice_port = PORT;
	for (unsigned round = 0; round < 40; round++) {
		scramble(&prng, conns, sizeof(conns));
		scramble(&prng, &damaged, sizeof(damaged));
		final_resets_follow(&final, &damaged);
		table.is_bus = round % 2 == 0;
		for (uint32_t i = 0; i < table.count; i++) {
			if (i % 2 == 0)
				conns[i].head.remote_address = address_from_ipv4(conns[i].buffered);
			unsigned count = final_resets_of(&final, &table, i, out);
			frames += final_resets_is_peer(&table, i) ? count : 0;
			while (count-- > 0)
				ck_assert_uint_le(out[count].len, FINAL_FRAME_MAX);
		}
	}
	ck_assert_uint_gt(frames, 1000);
}
END_TEST

int
main(void)
{
	pool = eal_pool(MBUFS);
	if (pool == NULL)
		return 1;
	return RUN_CASES("final_resets", a_reset_fits_whether_or_not_the_last_bytes_have_arrived,
			 every_segment_but_a_reset_is_refused, only_the_bus_gets_the_notice,
			 a_stack_keeps_the_notices_of_one_burst, the_walk_survives_random_memory);
}
