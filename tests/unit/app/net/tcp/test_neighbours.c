/* tests/unit/app/net/tcp/test_neighbours.c - a stack in a subnet with more hosts than a fixed table
 * would hold, and one whose port is mute at first. */
#include "tests/unit/app/net/tcp/strangers.h"

#define KNOWN    10000u
#define TOGETHER 500u
#define SECOND   UINT64_C(1000000)
#define ABSENT   0x0a800000u /* without a gateway, these are asked for too */

/* What the stack has sent. Hosts answer only when the test calls answer_requests(). */
static struct {
	uint32_t asked[TOGETHER];
	unsigned requests, syn_acks;
} sent;

static struct stack *
stack_for(uint32_t clients)
{
	struct stack_config config = ordinary_config();
	config.conn_max = clients;
	config.half_open_max = TOGETHER;
	memset(&sent, 0, sizeof(sent));
	return stack_with(&config);
}

static void
turn(struct stack *stack, uint64_t now_us)
{
	struct rte_mbuf *m;
	stack_tick(stack, now_us);
	while (stack_output(stack, &m, 1, now_us) == 1) {
		const uint8_t *frame = rte_pktmbuf_mtod(m, const uint8_t *);
		struct arp_packet arp;
		if (load_be16(frame + 12) != ETHERTYPE_ARP)
			sent.syn_acks += frame[ETHER_SIZE + IP_SIZE + 13] == (TCP_SYN | TCP_ACK);
		else if (arp_decode(frame + ETHER_SIZE, 28, &arp) && arp.operation == ARP_REQUEST &&
			 arp.target != OURS)
			sent.asked[sent.requests++ % TOGETHER] = arp.target;
		rte_pktmbuf_free(m);
	}
}

static void
hear(struct stack *stack, uint16_t operation, uint32_t sender, uint64_t now_us)
{
	struct arp_packet arp = {.operation = operation,
				 .sender_mac = {2, 0, 0, 0, 1, 1},
				 .sender = sender,
				 .target = OURS};
	stack->now_us = now_us;
	link_input_arp(stack, &arp);
	turn(stack, now_us);
}

static void
answer_requests(struct stack *stack, uint64_t now_us)
{
	for (unsigned i = 0; i < sent.requests; i++)
		hear(stack, ARP_REPLY, sent.asked[i], now_us);
}

static void
syn_from(struct stack *stack, uint32_t host, uint64_t now_us)
{
	struct rte_mbuf *m = frame_from_host(host, 40000, syn(1), "");
	stack_input(stack, &m, 1, now_us);
	turn(stack, now_us);
}

static enum neighbour_answer
want(struct stack *stack, uint32_t host, uint64_t now_us)
{
	return neighbour_look_up(&stack->neighbours, address_from_ipv4(host), now_us).answer;
}

static void
talk_to_known_hosts(struct stack *stack)
{
	for (uint32_t i = 0; i < KNOWN; i++) {
		hear(stack, ARP_REQUEST, PEERS + i, NOW);
		ck_assert_int_eq(want(stack, PEERS + i, NOW), NEIGHBOUR_KNOWN);
	}
}

/* The smaller stack has forgotten most of them, and its cache is full. */
START_TEST(clients_connect_together_beside_many_known_neighbours)
{
	for (uint32_t clients = 1000; clients <= KNOWN; clients *= 10) {
		struct stack *stack = stack_for(clients);
		talk_to_known_hosts(stack);
		for (uint32_t i = 0; i < TOGETHER; i++)
			syn_from(stack, PEERS + KNOWN + i, NOW + 1);
		ck_assert_uint_eq(sent.requests, TOGETHER);
		answer_requests(stack, NOW + 2);
		ck_assert_uint_eq(sent.syn_acks, TOGETHER);
		ck_assert_uint_eq(stack_counters(stack)->arp_failed, 0);
		stack_destroy(stack);
	}
}
END_TEST

/* Some of the absent hosts are asked for, and the others seem to ask for us. */
START_TEST(a_long_flood_from_absent_hosts_evicts_no_client)
{
	struct stack *stack = stack_for(KNOWN);
	uint64_t now_us = NOW;
	talk_to_known_hosts(stack);
	for (uint32_t i = 0; i < 5 * KNOWN; i += 2, now_us += 2000) {
		want(stack, ABSENT + i, now_us);
		hear(stack, ARP_REQUEST, ABSENT + i + 1, now_us);
	}
	unsigned known = 0;
	for (uint32_t i = 0; i < KNOWN; i++)
		known += want(stack, PEERS + i, now_us) == NEIGHBOUR_KNOWN;
	ck_assert_uint_eq(known, KNOWN);
	stack_destroy(stack);
}
END_TEST

/* RFC 1122 2.3.2.1. The neighbour answers ARP at once, but none of its handshakes ends. */
START_TEST(failed_handshakes_cause_one_request_a_second)
{
	struct stack *stack = stack_for(1000);
	unsigned requests = 0;
	hear(stack, ARP_REQUEST, PEERS, NOW);
	for (uint16_t i = 0; i < 450; i++) {
		uint64_t now_us = NOW + i * SECOND / 100;
		struct rte_mbuf *m = frame_from_host(PEERS, 1000 + i, syn(1), "");
		stack_input(stack, &m, 1, now_us);
		turn(stack, now_us);
		answer_requests(stack, now_us);
		requests += sent.requests;
		sent.requests = 0;
	}
	ck_assert_uint_eq(requests, 4);
	stack_destroy(stack);
}
END_TEST

START_TEST(a_port_that_was_mute_reaches_its_peers_within_100_ms)
{
	for (uint64_t mute_us = 3000; mute_us < NEIGHBOUR_MUTE_US; mute_us = mute_us * 3 / 2) {
		struct stack *stack = stack_for(16);
		uint64_t now_us = NOW;
		stack_announce(stack);
		turn(stack, now_us);
		for (uint32_t i = 0; i < 5; i++)
			ck_assert(stack_connect(stack, address_from_ipv4(PEERS + i), PORT, NULL,
						now_us) != NULL);
		for (; now_us <= NOW + mute_us + SECOND / 10; now_us += 1000) {
			sent.requests = 0;
			turn(stack, now_us);
			if (now_us >= NOW + mute_us)
				answer_requests(stack, now_us);
		}
		for (uint32_t i = 0; i < 5; i++)
			ck_assert_int_eq(want(stack, PEERS + i, now_us), NEIGHBOUR_KNOWN);
		ck_assert_uint_eq(stack_counters(stack)->arp_failed, 0);
		ck_assert_uint_le(stack_mute_us(stack) - mute_us, SECOND / 20);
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
	return RUN_CASES("neighbours", clients_connect_together_beside_many_known_neighbours,
			 a_long_flood_from_absent_hosts_evicts_no_client,
			 failed_handshakes_cause_one_request_a_second,
			 a_port_that_was_mute_reaches_its_peers_within_100_ms);
}
