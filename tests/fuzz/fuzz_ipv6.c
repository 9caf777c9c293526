/* tests/fuzz/fuzz_ipv6.c - IPv6 packets and fragments of both versions, for a whole stack.
 *
 * The input is a series of packets. Each has a byte of flags, a byte of time to wait in units of
 * 50 ms, 2 bytes of length, and the IP packet. The flags ask for a correct length and checksum,
 * without which the fuzzer would not get far. The parsers also get each frame in memory of its
 * exact size, where a sanitizer sees a read beyond the end.
 */
#include <stdlib.h>

#include "app/net/tcp/stack_internal.h"
#include "proto/base/assert.h"
#include "proto/inet/checksum.h"
#include "proto/inet/icmpv6.h"
#include "tests/fuzz/target.h"
#include "tests/unit/app/net/tcp/eal.h"

#define MBUFS       1023
#define MTU         1500
#define PACKETS_MAX 100
#define HEAD_SIZE   4

enum { FIX_LENGTH = 1, FIX_CHECKSUM = 2 };

/* NOLINTNEXTLINE(readability-identifier-naming) */
int LLVMFuzzerInitialize(int *argc, char ***argv);

static struct rte_mempool *pool;

int /* NOLINTNEXTLINE(readability-non-const-parameter): libFuzzer's signature */
LLVMFuzzerInitialize(int *argc, char ***argv)
{
	(void)argc, (void)argv;
	pool = eal_pool(MBUFS);
	return pool != NULL ? 0 : -1;
}

static struct stack *
open_stack(void)
{
	static const uint8_t mac[MAC_SIZE] = {2, 0, 0, 0, 0, 2};
	struct networks networks = {.of = {{.prefix = 24}, {.prefix = 64}}};
	struct stack_config config = {.mtu = MTU,
				      .pool = pool,
				      .control = pool,
				      .conn_max = 8,
				      .time_wait_max = 4,
				      .socket_id = SOCKET_ID_ANY};
	address_parse(SPAN("192.0.2.2"), &networks.of[ADDRESS_IPV4].own);
	address_parse(SPAN("2001:db8::2"), &networks.of[ADDRESS_IPV6].own);
	stack_config_addresses(&config, mac, &networks);
	tcp_config_defaults(&config.tcp, MTU);
	struct stack *stack = stack_create("fuzz", &config);
	ASSERT(stack != NULL && stack_listen(stack, 6379, NULL));
	stack_announce(stack);
	return stack;
}

static void
fix_ipv4(uint8_t *ip, uint16_t len, uint8_t flags)
{
	if (flags & FIX_LENGTH)
		store_be16(ip + 2, len);
	if (flags & FIX_CHECKSUM) {
		store_be16(ip + 10, 0);
		checksum_store(ip + 10, checksum_ipv4_header(ip));
	}
}

static void
fix_ipv6(uint8_t *ip, uint16_t len, uint8_t flags)
{
	uint8_t protocol = 0;
	if (flags & FIX_LENGTH)
		store_be16(ip + IPV6_LENGTH_AT, len - IPV6_SIZE);
	uint32_t at = ipv6_skip_extensions(ip, len, &protocol);
	uint32_t field = at + (protocol == PROTOCOL_TCP ? 16 : 2);
	if ((flags & FIX_CHECKSUM) && at != 0 && field + 2 <= len) {
		store_be16(ip + field, 0);
		uint64_t pseudo = ipv6_pseudo_sum(ip, protocol, (uint16_t)(len - at));
		checksum_store(ip + field, checksum_add(pseudo, ip + at, len - at));
	}
}

/* Returns a frame of exactly ETHER_SIZE + len bytes, from malloc(). */
static uint8_t *
make_frame(const uint8_t *packet, uint16_t len, uint8_t flags)
{
	static const uint8_t macs[2 * MAC_SIZE] = {2, 0, 0, 0, 0, 2, 2, 0, 0, 0, 0, 7};
	uint8_t *frame = malloc((size_t)ETHER_SIZE + len);
	ASSERT(frame != NULL);
	bool ipv4 = len >= IP_SIZE && packet[0] >> 4 == 4;
	memcpy(frame, macs, sizeof(macs));
	store_be16(frame + sizeof(macs), ipv4 ? ETHERTYPE_IPV4 : ETHERTYPE_IPV6);
	memcpy(frame + ETHER_SIZE, packet, len);
	if (ipv4)
		fix_ipv4(frame + ETHER_SIZE, len, flags);
	else if (len >= IPV6_SIZE)
		fix_ipv6(frame + ETHER_SIZE, len, flags);
	return frame;
}

static void
parse_alone(struct stack *stack, const uint8_t *frame, uint16_t len)
{
	const struct owner_map owners = {.data_count = 3};
	const struct packet_host *host = &stack->config.host;
	uint8_t report[ICMPV6_ERROR_FRAME_MAX];
	struct packet packet;
	struct icmp_error error;
	struct nd_message message;
	unsigned owner = owner_of_frame(&owners, frame, len);
	enum packet_kind kind =
		packet_parse(host, frame, len, len, (struct packet_vouched){0}, &packet);
	ASSERT(kind != PACKET_FRAGMENT || owner == 1);
	ASSERT(kind >= PACKET_DROP_SHORT || packet.payload_offset + packet.payload_len <= len);
	if (kind == PACKET_DROP_IPV6_PROBLEM)
		icmpv6_report_problem(host, frame, len, &packet, report);
	if (kind != PACKET_ICMPV6)
		return;
	enum icmp_kind what = icmpv6_parse(host, frame, &packet, &error);
	ASSERT((what == ICMP_NEIGHBOUR || what == ICMP_MLD_QUERY) == (owner == OWNER_EVERYBODY));
	if (what == ICMP_NEIGHBOUR)
		nd_decode(frame, &packet, &message);
	if (what == ICMP_MLD_QUERY)
		link_input_mld(stack, frame, &packet);
}

static void
turn(struct stack *stack, uint64_t now_us)
{
	struct rte_mbuf *m;
	stack_tick(stack, now_us);
	while (stack_output(stack, &m, 1, now_us) > 0) {
		ASSERT(m->pkt_len <= ETHER_SIZE + MTU);
		rte_pktmbuf_free(m);
	}
	stack_check(stack);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct stack *stack = open_stack();
	uint64_t now_us = 1;
	turn(stack, now_us);
	for (unsigned i = 0; i < PACKETS_MAX && size >= HEAD_SIZE; i++) {
		uint16_t len = (uint16_t)RTE_MIN((size_t)load_be16(data + 2) % (MTU + 1),
						 size - HEAD_SIZE);
		uint8_t *frame = make_frame(data + HEAD_SIZE, len, data[0]);
		now_us += data[1] * UINT64_C(50000);
		data += HEAD_SIZE + len;
		size -= HEAD_SIZE + (size_t)len;
		len += ETHER_SIZE;
		turn(stack, now_us);
		parse_alone(stack, frame, len);
		struct rte_mbuf *m = rte_pktmbuf_alloc(pool);
		if (m != NULL) {
			memcpy(rte_pktmbuf_append(m, len), frame, len);
			stack_input(stack, &m, 1, now_us);
		}
		free(frame);
	}
	turn(stack, now_us);
	stack_destroy(stack);
	ASSERT(rte_mempool_in_use_count(pool) == 0);
	return 0;
}
