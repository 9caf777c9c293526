/* tests/unit/app/net/tcp/test_offload.c - two stacks whose device completes checksums, as virtio
 * does: by telling the other end that there is none. */
#include "tests/unit/app/net/tcp/eal.h"
#include "tests/unit/runner.h"

#include <string.h>

#include "app/net/tcp/stack_internal.h"

#define MBUFS        1023u
#define ADDRESS(end) (0x0a4d0001u + (end))
#define PORT         6379
#define NOW          70000000ull
#define TURNS        6 /* enough for ARP and the handshake */

static struct rte_mempool *pool;

struct pair {
	struct stack *ends[2];
	struct conn *client, *server;
	/* What the device says on receipt of a frame whose checksum it was to complete. */
	uint64_t told;
	unsigned offloaded; /* such frames so far */
};

static struct stack *
stack_new(unsigned end)
{
	struct stack_config config = {
		.host = {.mac = {{2, 0, 0, 0, 0, (uint8_t)end}},
			 .address = ADDRESS(end),
			 .netmask = 0xffffff00u},
		.mtu = 1500,
		.pool = pool,
		.control = pool,
		.tx_tcp_checksum = true,
		.conn_max = 4,
		.time_wait_max = 4,
		.secret = {1, 2},
		.socket_id = SOCKET_ID_ANY,
	};
	tcp_config_defaults(&config.tcp, config.mtu);
	struct stack *stack = stack_create(end == 0 ? "offload_0" : "offload_1", &config);
	ck_assert_ptr_nonnull(stack);
	return stack;
}

/* What one end has to send, as the other's device receives it. */
static void
carry(struct pair *p, unsigned from)
{
	struct rte_mbuf *out[32];
	uint16_t count = stack_output(p->ends[from], out, 32, NOW);
	for (uint16_t i = 0; i < count; i++) {
		struct rte_mbuf *copy = rte_pktmbuf_copy(out[i], pool, 0, UINT32_MAX);
		ck_assert_ptr_nonnull(copy);
		bool left_out = (out[i]->ol_flags & RTE_MBUF_F_TX_TCP_CKSUM) != 0;
		p->offloaded += left_out;
		copy->ol_flags = left_out ? p->told : 0;
		rte_pktmbuf_free(out[i]);
		stack_input(p->ends[1 - from], &copy, 1, NOW);
	}
}

static void
pair_open(struct pair *p)
{
	*p = (struct pair){.ends = {stack_new(0), stack_new(1)},
			   .told = RTE_MBUF_F_RX_L4_CKSUM_NONE};
	ck_assert(stack_listen(p->ends[1], PORT, NULL));
	p->client = stack_connect(p->ends[0], address_from_ipv4(ADDRESS(1)), PORT, NULL, NOW);
	ck_assert_ptr_nonnull(p->client);
	for (unsigned i = 0; i < TURNS; i++)
		carry(p, i % 2);
	p->server = stack_next_ready(p->ends[1]);
	ck_assert_ptr_nonnull(p->server);
}

static void
pair_close(struct pair *p)
{
	stack_destroy(p->ends[0]);
	stack_destroy(p->ends[1]);
}

/* Returns how many bytes the server has got by then. */
static uint32_t
send_bytes(struct pair *p, uint32_t len)
{
	uint8_t *at, *end;
	ck_assert(conn_room(p->client, len, &at, &end));
	memset(at, 'x', len);
	conn_commit(p->client, at + len);
	carry(p, 0);
	return conn_unread(p->server);
}

START_TEST(only_a_long_segment_leaves_its_checksum_to_the_device)
{
	struct pair p;
	pair_open(&p);
	ck_assert_uint_eq(p.offloaded, 0);
	ck_assert_uint_eq(send_bytes(&p, 100), 100);
	ck_assert_uint_eq(p.offloaded, 0);
	ck_assert_uint_eq(send_bytes(&p, 400), 500);
	ck_assert_uint_eq(p.offloaded, 1);
	pair_close(&p);
}
END_TEST

START_TEST(a_card_that_was_not_asked_to_verify_is_not_believed)
{
	static const uint64_t told[] = {RTE_MBUF_F_RX_L4_CKSUM_GOOD, RTE_MBUF_F_RX_L4_CKSUM_NONE};
	for (unsigned i = 0; i < RTE_DIM(told); i++) {
		struct pair p;
		pair_open(&p);
		p.ends[1]->config.rx_checksums_ignored = true;
		p.told = told[i];
		ck_assert_uint_eq(send_bytes(&p, 100), 100);
		ck_assert_uint_eq(send_bytes(&p, 400), 100);
		pair_close(&p);
	}
}
END_TEST

START_TEST(a_device_that_says_nothing_is_not_believed)
{
	struct pair p;
	pair_open(&p);
	p.told = RTE_MBUF_F_RX_L4_CKSUM_UNKNOWN;
	ck_assert_uint_eq(send_bytes(&p, 400), 0);
	ck_assert_uint_eq(stack_counters(p.ends[1])->packet[PACKET_DROP_TCP_CHECKSUM], 1);
	pair_close(&p);
}
END_TEST

int
main(void)
{
	pool = eal_pool(MBUFS);
	if (pool == NULL)
		return 1;
	return RUN_CASES("offload", only_a_long_segment_leaves_its_checksum_to_the_device,
			 a_card_that_was_not_asked_to_verify_is_not_believed,
			 a_device_that_says_nothing_is_not_believed);
}
