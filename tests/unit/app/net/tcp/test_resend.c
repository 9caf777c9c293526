/* tests/unit/app/net/tcp/test_resend.c - sending again what the driver still holds (ATTACKS.md 42):
 * its frame must leave as it was written.
 */
#include "tests/unit/app/net/tcp/strangers.h"

#define BYTES 100u

/* A full cache gives the entry that they wait at to a neighbour whose own frames do not wait. */
START_TEST(frames_that_wait_for_one_neighbour_never_go_to_another)
{
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	struct conn *conn = connect_from(stack, 1, NOW - 2 * STACK_MAC_TRUST_US);
	struct arp_packet answer = {
		.operation = ARP_REPLY, .sender = address_of(1), .target = OURS};
	struct tcp_segment sent;
	memcpy(answer.sender_mac, conn->next_hop.bytes, 6);
	neighbour_cache_init(&stack->neighbours, stack->neighbours.entries, 1, 0);
	send_segment(stack, 2, syn(2), "", NOW);
	ck_assert_uint_eq(collect(stack, 2, &sent, NOW), 0);
	queue(conn, BYTES);
	ck_assert_uint_eq(collect(stack, 1, &sent, NOW), 1);
	link_input_arp(stack, &answer);
	ck_assert_uint_eq(collect(stack, 2, &sent, NOW), 0);
	stack_destroy(stack);
}
END_TEST

START_TEST(a_frame_in_the_drivers_ring_is_not_written_to)
{
	static uint8_t first[2048];
	unsigned baseline = rte_mempool_avail_count(pool);
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	struct conn *conn = connect_from(stack, 1, NOW);
	struct rte_mbuf *held, *again = NULL;
	queue(conn, BYTES);
	ck_assert_uint_eq(stack_output(stack, &held, 1, NOW), 1);
	uint16_t len = held->data_len;
	memcpy(first, rte_pktmbuf_mtod(held, uint8_t *), len);
	uint64_t now_us = NOW;
	for (; now_us < NOW + 1000000 && again == NULL; now_us += 1000) {
		stack_tick(stack, now_us);
		stack_output(stack, &again, 1, now_us);
	}
	ck_assert_ptr_nonnull(again);
	ck_assert_ptr_ne(again, held);
	ck_assert_uint_eq(again->data_len, len);
	ck_assert_mem_eq(rte_pktmbuf_mtod(again, uint8_t *) + len - BYTES, first + len - BYTES,
			 BYTES);
	ck_assert_mem_eq(rte_pktmbuf_mtod(held, uint8_t *), first, len);
	/* Acknowledged while the driver has both. */
	struct tcp_segment ack = {.flags = TCP_ACK, .seq = conn->tcp.rcv_nxt, .window = 100};
	ack.ack = conn->tcp.snd_nxt;
	ack.options = (struct tcp_options){
		.wscale = TCP_WSCALE_ABSENT, .has_timestamp = true, .ts_value = 11};
	send_segment(stack, 1, ack, "", now_us);
	ck_assert_uint_eq(conn_queued(conn), 0);
	ck_assert_mem_eq(rte_pktmbuf_mtod(held, uint8_t *), first, len);
	rte_pktmbuf_free(held);
	rte_pktmbuf_free(again);
	stack_destroy(stack);
	ck_assert_uint_eq(rte_mempool_avail_count(pool), baseline);
}
END_TEST

/* Linux joins small segments when it sends them again, also around what has arrived. */
START_TEST(a_segment_that_covers_what_has_arrived_is_taken_whole)
{
	static const char text[] = "0123456789abcdefghijklmnopqrstuvwxyz";
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	struct conn *conn = connect_from(stack, 1, NOW);
	struct tcp_segment s = {.flags = TCP_ACK, .seq = conn->tcp.rcv_nxt, .window = 100};
	struct tcp_segment reply = {0};
	s.ack = conn->tcp.snd_nxt;
	s.options = (struct tcp_options){
		.wscale = TCP_WSCALE_ABSENT, .has_timestamp = true, .ts_value = 11};
	s.seq += 5;
	send_segment(stack, 1, s, "56", NOW);
	s.seq += 15;
	send_segment(stack, 1, s, "klm", NOW);
	s.seq -= 20;
	send_segment(stack, 1, s, text, NOW);
	ck_assert_uint_eq(conn_unread(conn), sizeof(text) - 1);
	for (const char *at = text; *at != '\0';) {
		struct span bytes = conn_peek(conn);
		ck_assert_mem_eq(bytes.at, at, bytes.len);
		at += bytes.len;
		conn_consume(conn, (uint32_t)bytes.len);
	}
	collect(stack, 1, &reply, NOW);
	ck_assert_uint_eq(reply.ack, s.seq + sizeof(text) - 1);
	stack_check(stack);
	stack_destroy(stack);
}
END_TEST

/* What leaves until everybody is asked who has an address, or seconds have passed. */
static unsigned
segments_until_asked(struct stack *stack, unsigned seconds, bool *asked)
{
	struct rte_mbuf *frames[32];
	unsigned segments = 0;
	*asked = false;
	for (uint64_t now_us = NOW; now_us < NOW + seconds * 1000000 && !*asked; now_us += 1000) {
		stack_tick(stack, now_us);
		uint16_t count = stack_output(stack, frames, 32, now_us);
		for (uint16_t i = 0; i < count; i++) {
			const uint8_t *at = rte_pktmbuf_mtod(frames[i], const uint8_t *);
			bool arp = at[12] == 8 && at[13] == 6;
			*asked |= arp && at[0] == 0xff;
			segments += !arp;
			rte_pktmbuf_free(frames[i]);
		}
	}
	return segments;
}

/* R1 (RFC 1122 4.2.3.5): after some timeouts somebody else may have the address,
 *    while the MAC known is used on. */
START_TEST(when_nothing_is_heard_the_neighbour_is_asked_for)
{
	bool asked;
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	queue(connect_from(stack, 1, NOW), BYTES);
	ck_assert_uint_gt(segments_until_asked(stack, 2, &asked), config.tcp.trouble_retries);
	ck_assert(asked);
	stack_destroy(stack);
}
END_TEST

/* With more neighbours than the cache has entries, it forgets one that is talked to. */
START_TEST(a_reply_does_not_wait_for_a_neighbour_that_the_cache_has_forgotten)
{
	bool asked;
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	struct conn *conn = connect_from(stack, 1, NOW - 2 * STACK_MAC_TRUST_US);
	neighbour_cache_init(&stack->neighbours, stack->neighbours.entries, 1, 0);
	queue(conn, BYTES);
	ck_assert_uint_eq(segments_until_asked(stack, 1, &asked), 1);
	ck_assert(asked);
	stack_destroy(stack);
}
END_TEST

/* A wrong MAC would let every connection time out before it is open. */
START_TEST(and_when_no_connection_opens)
{
	bool asked;
	struct stack_config config = ordinary_config();
	struct stack *stack = stack_with(&config);
	connect_from(stack, 1, NOW);
	ck_assert_ptr_nonnull(
		stack_connect(stack, address_from_ipv4(address_of(1)), PORT, NULL, NOW));
	ck_assert_uint_eq(segments_until_asked(stack, 2, &asked), 2);
	ck_assert(asked);
	stack_destroy(stack);
}
END_TEST

int
main(void)
{
	pool = eal_pool(MBUFS);
	if (pool == NULL)
		return 1;
	return RUN_CASES("resend", frames_that_wait_for_one_neighbour_never_go_to_another,
			 a_frame_in_the_drivers_ring_is_not_written_to,
			 a_segment_that_covers_what_has_arrived_is_taken_whole,
			 when_nothing_is_heard_the_neighbour_is_asked_for,
			 a_reply_does_not_wait_for_a_neighbour_that_the_cache_has_forgotten,
			 and_when_no_connection_opens);
}
