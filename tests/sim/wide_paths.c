/* tests/sim/wide_paths.c - bulk senders on long paths leave mbufs for a nearby client.
 *
 *     client <-- 0.1 ms --> node <-- 25 ms --> 6 replicas        whole stacks in virtual time
 *
 * The node sends to four replicas as fast as their windows grow. Then two more connect, and each
 * fills its send queue at once. The client sends one request after another, and no reply may be
 * late. Like a device, the node drops a frame if it has no mbuf to receive it in.
 */
#include <string.h>

#include <rte_mbuf.h>

#include "app/net/tcp/chunk.h"
#include "app/net/tcp/impair.h"
#include "app/net/tcp/stack.h"
#include "proto/base/assert.h"
#include "tests/sim/eal.h"

#define NODE_MBUFS   8191
#define OTHER_MBUFS  32767
#define SEND_AHEAD   (1u << 20) /* as in send_stream.c */
#define NODE_ADDRESS 0x0a4d0001u
#define PORT         6379
#define NEAR_US      100
#define FAR_US       25000
#define STEP_FRAMES  4 /* in NEAR_US, so a path carries 480 Mbit/s */
#define JOIN_US      1000000
#define END_US       1500000
#define REPLY_US_MAX 1000

enum { NODE, CLIENT, FIRST_REPLICA, FIRST_LATE = FIRST_REPLICA + 4, HOSTS = FIRST_LATE + 2 };

static struct host {
	struct stack *stack;
	struct rte_mempool *pool;
	struct impair *to_node, *from_node;
	struct conn *conn, *accepted; /* its own end, and the node's */
	uint32_t flight_max;
} hosts[HOSTS];

static struct rte_mempool *other_pool; /* for all but the node's data */
static uint64_t now_us, asked_us;

static struct rte_mempool *
new_pool(const char *name, unsigned mbufs)
{
	struct rte_mempool *pool = rte_pktmbuf_pool_create(
		name, mbufs, 0, CHUNK_PRIVATE_SIZE, RTE_MBUF_DEFAULT_BUF_SIZE, SOCKET_ID_ANY);
	ASSERT(pool != NULL);
	return pool;
}

static void
open_host(uint8_t i)
{
	struct stack_config config = {
		.host = {.mac = {{2, 0, 0, 0, 0, i}},
			 .address = NODE_ADDRESS + i,
			 .netmask = ~255u},
		.mtu = 1500,
		.pool = i == NODE ? new_pool("node", NODE_MBUFS) : other_pool,
		.control = other_pool,
		.conn_max = 64,
		.time_wait_max = 64,
		.socket_id = SOCKET_ID_ANY,
	};
	struct impair_config path = {.delay_us = i == CLIENT ? NEAR_US : FAR_US};
	tcp_config_defaults(&config.tcp, config.mtu);
	hosts[i] = (struct host){.stack = stack_create((char[]){(char)('a' + i), 0}, &config),
				 .pool = config.pool,
				 .to_node = impair_create(&path, other_pool),
				 .from_node = impair_create(&path, other_pool)};
	ASSERT(hosts[i].stack != NULL && hosts[i].to_node != NULL && hosts[i].from_node != NULL);
}

static struct rte_mbuf *
move_to(struct rte_mempool *pool, struct rte_mbuf *frame)
{
	struct rte_mbuf *copy = rte_pktmbuf_copy(frame, pool, 0, UINT32_MAX);
	rte_pktmbuf_free(frame);
	return copy;
}

static void
receive(struct host *h, struct impair *path)
{
	struct rte_mbuf *frame;
	for (unsigned i = 0; i < STEP_FRAMES && impair_pop(path, &frame, 1, now_us) > 0; i++)
		if ((frame = move_to(h->pool, frame)) != NULL)
			stack_input(h->stack, &frame, 1, now_us);
}

/* The node sends no broadcasts, because it learns each peer from that one's ARP request. */
static void
transmit(struct host *h)
{
	stack_tick(h->stack, now_us);
	for (struct rte_mbuf *frame; stack_output(h->stack, &frame, 1, now_us) > 0;) {
		uint8_t to = rte_pktmbuf_mtod(frame, uint8_t *)[5];
		frame = move_to(other_pool, frame);
		ASSERT(frame != NULL && (h != &hosts[NODE] || to < HOSTS));
		impair_push(h == &hosts[NODE] ? hosts[to].from_node : h->to_node, &frame, 1,
			    now_us);
	}
}

static bool
write_up_to(struct conn *conn, size_t len)
{
	uint8_t *at, *end;
	if (!conn_room(conn, 1, &at, &end))
		return false;
	len = RTE_MIN(len, (size_t)(end - at));
	memset(at, 'x', len);
	conn_commit(conn, at + len);
	return true;
}

static void
run_node(void)
{
	struct conn *conn;
	for (unsigned i = CLIENT; i < HOSTS; i++) {
		struct host *h = &hosts[i];
		receive(&hosts[NODE], h->to_node);
		while ((conn = stack_next_ready(hosts[NODE].stack)) != NULL)
			h->accepted = h->accepted != NULL ? h->accepted : conn;
		if ((conn = h->accepted) == NULL)
			continue;
		if (conn_peek(conn).len > 0 && write_up_to(conn, 1))
			conn_consume(conn, 1);
		while (i != CLIENT && conn_waiting(conn) < SEND_AHEAD &&
		       write_up_to(conn, SIZE_MAX))
			;
		h->flight_max = RTE_MAX(h->flight_max, conn_queued(conn) - conn_unsent(conn));
	}
	transmit(&hosts[NODE]);
}

static void
run_peer(unsigned i)
{
	struct host *h = &hosts[i];
	if (h->conn == NULL)
		h->conn = stack_connect(h->stack, address_from_ipv4(NODE_ADDRESS), PORT, NULL,
					now_us);
	receive(h, h->from_node);
	if (i == CLIENT && (asked_us == 0 || conn_unread(h->conn) > 0) && write_up_to(h->conn, 1))
		asked_us = now_us;
	for (size_t len; (len = conn_peek(h->conn).len) > 0;)
		conn_consume(h->conn, (uint32_t)len);
	transmit(h);
}

int
main(void)
{
	if (!sim_eal_start("256"))
		return 1;
	other_pool = new_pool("other", OTHER_MBUFS);
	for (unsigned i = 0; i < HOSTS; i++)
		open_host((uint8_t)i);
	stack_listen(hosts[NODE].stack, PORT, NULL);
	uint64_t wait_us = 0;
	unsigned free_min = NODE_MBUFS;
	for (now_us = NEAR_US; now_us < END_US; now_us += NEAR_US) {
		wait_us = RTE_MAX(wait_us, now_us - asked_us);
		for (unsigned i = CLIENT; i < (now_us < JOIN_US ? FIRST_LATE : HOSTS); i++)
			run_peer(i);
		run_node();
		free_min = RTE_MIN(free_min, rte_mempool_avail_count(hosts[NODE].pool));
	}
	for (unsigned i = 0; i < HOSTS; i++)
		stack_destroy(hosts[i].stack);
	const char *violation = NULL;
	for (unsigned i = FIRST_REPLICA; i < FIRST_LATE; i++)
		if (hosts[i].flight_max < SEND_AHEAD * 9 / 8)
			violation = "the bytes in flight did not grow";
	if (wait_us > REPLY_US_MAX)
		violation = "a reply was late";
	printf("longest wait %lu us, at least %u mbufs free: %s\n", wait_us, free_min,
	       violation != NULL ? violation : "ok");
	return violation != NULL;
}
