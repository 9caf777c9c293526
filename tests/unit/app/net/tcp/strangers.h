/* tests/unit/app/net/tcp/strangers.h - one stack, and TCP segments to it from many simulated
 * peers. */
#pragma once
#include <string.h>

#include "app/net/tcp/stack_internal.h"
#include "tests/unit/app/net/tcp/eal.h"
#include "tests/unit/runner.h"

#define MBUFS     1023u
#define HALF_OPEN 4u
#define OURS      0x0a4d0002u
#define PEERS     0x0a4d0100u
#define PORT      6379
#define NOW       70000000ull /* some ticks after the clock began */

static struct rte_mempool *pool;

static struct stack_config
ordinary_config(void)
{
	struct stack_config config = {
		.host = {.mac = {{2, 0, 0, 0, 0, 2}}, .address = OURS, .netmask = 0xffff0000u},
		.mtu = 1500,
		.pool = pool,
		.control = pool,
		.conn_max = 16,
		.half_open_max = HALF_OPEN,
		.time_wait_max = 4,
		.secret = {1, 2},
		.socket_id = SOCKET_ID_ANY,
	};
	tcp_config_defaults(&config.tcp, config.mtu);
	return config;
}

static inline struct stack *
stack_with(const struct stack_config *config)
{
	struct stack *stack = stack_create("strangers", config);
	ck_assert_ptr_nonnull(stack);
	ck_assert(stack_listen(stack, PORT, NULL));
	return stack;
}

/* There are 256 addresses. Peers from number 256 on use the same ones with other ports. */
static uint32_t
address_of(unsigned index)
{
	return PEERS + (index & 255);
}

static struct rte_mbuf *
frame_from_host(uint32_t address, uint16_t port, struct tcp_segment s, const char *payload)
{
	struct packet_flow flow = {.source_mac = {{2, 0, 0, 0, 1, 1}},
				   .destination_mac = {{2, 0, 0, 0, 0, 2}},
				   .source = address,
				   .destination = OURS,
				   .source_port = port,
				   .destination_port = PORT,
				   .ttl = 64};
	struct rte_mbuf *m = rte_pktmbuf_alloc(pool);
	ck_assert_ptr_nonnull(m);
	s.payload_len = (uint16_t)strlen(payload);
	uint16_t size = packet_tcp_headers_size(&s.options);
	uint8_t *at = (uint8_t *)rte_pktmbuf_append(m, (uint16_t)(size + s.payload_len));
	memcpy(at + size, payload, s.payload_len);
	packet_tcp_headers(at, &flow, &s, false);
	packet_tcp_checksum(at + 34, (uint16_t)(size + s.payload_len - 34), flow.source,
			    flow.destination);
	return m;
}

/* A segment from peer number index, with payload. */
static struct rte_mbuf *
frame_from(unsigned index, struct tcp_segment s, const char *payload)
{
	return frame_from_host(address_of(index), (uint16_t)(40000 + (index >> 8)), s, payload);
}

static void
send_segment(struct stack *stack, unsigned index, struct tcp_segment s, const char *payload,
	     uint64_t now_us)
{
	struct rte_mbuf *m = frame_from(index, s, payload);
	stack_input(stack, &m, 1, now_us);
}

/* Takes all that the stack sends and returns the number of IPv4 packets. found: the TCP segment to
 * peer number index, if there is one. */
static unsigned
collect(struct stack *stack, unsigned index, struct tcp_segment *found, uint64_t now_us)
{
	struct packet_host peer = {
		.mac = {{2, 0, 0, 0, 1, 1}}, .address = address_of(index), .netmask = 0xffff0000u};
	struct rte_mbuf *out[32];
	unsigned segments = 0;
	uint16_t count;
	do {
		count = stack_output(stack, out, 32, now_us);
		for (uint16_t i = 0; i < count; i++) {
			struct packet packet;
			const uint8_t *frame = rte_pktmbuf_mtod(out[i], const uint8_t *);
			segments += frame[12] == 8 && frame[13] == 0;
			if (packet_parse(&peer, frame, out[i]->data_len, out[i]->pkt_len,
					 (struct packet_vouched){false, false},
					 &packet) == PACKET_TCP)
				*found = packet.segment;
			rte_pktmbuf_free(out[i]);
		}
	} while (count == 32);
	return segments;
}

static struct tcp_segment
syn(unsigned index)
{
	struct tcp_segment s = {.flags = TCP_SYN, .seq = index * 7919, .window = 60000};
	s.options = (struct tcp_options){.mss = 1460,
					 .wscale = 7,
					 .sack_permitted = true,
					 .has_timestamp = true,
					 .ts_value = 9};
	return s;
}

static struct tcp_segment
ack_of(const struct tcp_segment *answer)
{
	struct tcp_segment s = {
		.flags = TCP_ACK, .seq = answer->ack, .ack = answer->seq + 1, .window = 100};
	s.options = (struct tcp_options){.wscale = TCP_WSCALE_ABSENT,
					 .has_timestamp = true,
					 .ts_value = 10,
					 .ts_echo = answer->options.ts_value};
	return s;
}

/* Does the handshake of peer number index. Returns the connection that the stack reports; NULL if
 * it does not answer the SYN. */
static inline struct conn *
connect_from(struct stack *stack, unsigned index, uint64_t now_us)
{
	struct tcp_segment answer = {0}, reply = {0};
	struct arp_packet hello = {.operation = ARP_REQUEST,
				   .sender_mac = {2, 0, 0, 0, 1, 1},
				   .sender = address_of(index),
				   .target = OURS};
	struct arp_outcome outcome;
	arp_input(&stack->config.host, &stack->neighbours, &hello, now_us, &outcome);
	send_segment(stack, index, syn(index), "", now_us);
	collect(stack, index, &answer, now_us);
	if (answer.flags != (TCP_SYN | TCP_ACK))
		return NULL;
	send_segment(stack, index, ack_of(&answer), "", now_us);
	struct conn *conn = stack_next_ready(stack);
	collect(stack, index, &reply, now_us);
	stack_check(stack);
	return conn;
}

static inline void
queue(struct conn *conn, unsigned bytes)
{
	uint8_t *at, *end;
	ck_assert(conn_room(conn, bytes, &at, &end));
	memset(at, 'x', bytes);
	conn_commit(conn, at + bytes);
}
