/* tests/bench/tail/card.c - a simulated card for a node with one data lcore.
 *
 *     bench_tail --vdev net_null0,no-rx=1 ... -- --ip 10.77.0.2/24 DIRECTIVES
 *
 * The clients (clients.h) run inside the data lcore's poll of its queue, while its time stands
 * still (own_time.h). The card has checksum offloads, copies for free, and has no delay. Frames
 * for other hosts pass through the tap $TAIL_TAP. Orders and answers use the descriptor $TAIL_FD.
 */
#include <err.h>
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <rte_arp.h>
#include <rte_ip.h>
#include <rte_ring.h>
#include <rte_tcp.h>

#include "app/db/exec/server_internal.h"
#include "app/net/port/port.h"
#include "app/net/tcp/stack.h"
#include "tests/bench/tail/clients.h"
#include "tests/bench/tail/own_time.h"

#define DATA_LCORE   1
#define RING_SIZE    8192
#define RX_QUEUE     1024 /* the clients send no more while so many frames wait */
#define BURST        32
#define TAP_POLL_US  50
#define LONG_STEP_US 25
#define CHECKED      (RTE_MBUF_F_RX_IP_CKSUM_GOOD | RTE_MBUF_F_RX_L4_CKSUM_GOOD)

static struct {
	struct port *port;
	struct stack *stack;
	struct rte_mempool *pool;
	struct rte_ring *to_node, *from_node;
	uint64_t tap_at;
	uint64_t long_steps[PHASE_COUNT]; /* cycles in steps of more than LONG_STEP_US */
	int tap;
	FILE *orders, *answers;
	bool has_output;
	char order[2048];
	_Atomic bool has_order;
} card;

/* NOLINTBEGIN(*-reserved-identifier,cert-dcl*,readability-identifier-naming): the linker's names */
typeof(turn_end) __real_turn_end, __wrap_turn_end;
typeof(port_start) __real_port_start, __wrap_port_start;
/* NOLINTEND(*-reserved-identifier,cert-dcl*,readability-identifier-naming) */

/* A step as long as a stall has most likely been preempted. */
void
__wrap_turn_end(struct server *server)
{
	const struct turn *t = &server->turn;
	uint64_t per_us = server->hooks.process.ticks_per_us;
	for (unsigned i = 0; t->ticks - t->began_ticks > LONG_STEP_US * per_us && i < PHASE_COUNT;
	     i++)
		if (t->phase_ticks[i] > LONG_STEP_US * per_us &&
		    t->phase_ticks[i] < LONG_TURN_US * per_us)
			card.long_steps[i] += t->phase_ticks[i];
	__real_turn_end(server);
}

/* ---- orders ---- */

static void *
read_orders(void *unused)
{
	for (char line[sizeof(card.order)]; fgets(line, sizeof(line), card.orders) != NULL;) {
		while (atomic_load(&card.has_order))
			usleep(100);
		line[strcspn(line, "\n")] = '\0';
		memcpy(card.order, line, sizeof(line));
		atomic_store(&card.has_order, true);
	}
	_exit(0);
	return unused;
}

static void
obey(uint64_t now)
{
	fputc('{', card.answers);
	if (clients_obey(card.order, now, card.answers))
		memset(card.long_steps, 0, sizeof(card.long_steps));
	for (unsigned i = 0; i < PHASE_COUNT; i++)
		fprintf(card.answers, "%s%f", i == 0 ? ", \"long_steps\": [" : ", ",
			(double)card.long_steps[i] / own_time_per_us() / 1e6);
	fputs("]}\n", card.answers);
	fflush(card.answers);
	atomic_store(&card.has_order, false);
}

/* ---- frames ---- */

static void
give_node(const void *bytes, uint16_t len)
{
	struct rte_mbuf *m = rte_pktmbuf_alloc(card.port->data_pool);
	if (m == NULL)
		return;
	memcpy(rte_pktmbuf_append(m, len), bytes, len);
	m->ol_flags = CHECKED;
	if (rte_ring_sp_enqueue(card.to_node, m) != 0)
		rte_pktmbuf_free(m);
}

static void
take_from_clients(uint64_t now_us)
{
	struct rte_mbuf *frames[BURST];
	uint16_t n = BURST;
	while (n == BURST && rte_ring_count(card.to_node) < RX_QUEUE) {
		n = stack_output(card.stack, frames, BURST, now_us);
		for (unsigned i = 0; i < n; i++)
			give_node(rte_pktmbuf_mtod(frames[i], void *), frames[i]->data_len);
		rte_pktmbuf_free_bulk(frames, n);
	}
	card.has_output = n == BURST;
}

static void
take_from_tap(void)
{
	uint8_t frame[RTE_ETHER_MAX_LEN];
	for (ssize_t n, i = 0; i < BURST && (n = read(card.tap, frame, sizeof(frame))) > 0; i++)
		give_node(frame, (uint16_t)n);
}

static struct rte_ipv4_hdr *
ip_of(const struct rte_mbuf *m)
{
	return rte_pktmbuf_mtod_offset(m, struct rte_ipv4_hdr *, RTE_ETHER_HDR_LEN);
}

static struct rte_tcp_hdr *
tcp_of(const struct rte_mbuf *m)
{
	return (struct rte_tcp_hdr *)(ip_of(m) + 1);
}

static bool
is_arp(const struct rte_mbuf *m)
{
	return rte_pktmbuf_mtod(m, struct rte_ether_hdr *)->ether_type ==
	       RTE_BE16(RTE_ETHER_TYPE_ARP);
}

static bool
is_for_clients(const struct rte_mbuf *m)
{
	const struct rte_arp_hdr *arp =
		rte_pktmbuf_mtod_offset(m, struct rte_arp_hdr *, RTE_ETHER_HDR_LEN);
	return (is_arp(m) ? arp->arp_data.arp_tip : ip_of(m)->dst_addr) == RTE_BE32(TAIL_CLIENT_IP);
}

/* Passes a frame of the node on to the clients or to the tap. */
static void
forward(struct rte_mbuf *m, uint64_t now_us)
{
	struct rte_mbuf *copy = rte_pktmbuf_copy(m, card.pool, 0, UINT32_MAX);
	if (copy == NULL)
		errx(1, "the card has no mbuf left");
	if (is_for_clients(copy)) {
		copy->ol_flags = CHECKED;
		stack_input(card.stack, &copy, 1, now_us);
	} else {
		if (m->ol_flags & RTE_MBUF_F_TX_TCP_CKSUM) {
			tcp_of(copy)->cksum = 0;
			tcp_of(copy)->cksum = rte_ipv4_udptcp_cksum(ip_of(copy), tcp_of(copy));
		}
		(void)!write(card.tap, rte_pktmbuf_mtod(copy, void *), copy->data_len);
		rte_pktmbuf_free(copy);
	}
	rte_pktmbuf_free(m);
}

/* Probes that came due during the last turn arrive before what answers its replies. */
static void
run_network(uint64_t now)
{
	uint64_t now_us = (uint64_t)((double)now / own_time_per_us());
	if (atomic_load(&card.has_order))
		obey(now);
	clients_send_probes(now, now_us);
	take_from_clients(now_us);
	for (void *m; rte_ring_sc_dequeue(card.from_node, &m) == 0;)
		forward(m, now_us);
	stack_tick(card.stack, now_us);
	clients_read_replies();
	clients_send_load(now);
	take_from_clients(now_us);
	if (now >= card.tap_at) {
		card.tap_at = now + (uint64_t)(TAP_POLL_US * own_time_per_us());
		take_from_tap();
	}
}

/* ---- the driver ---- */

static uint16_t
receive(__rte_unused void *queue, struct rte_mbuf **frames, uint16_t max)
{
	if (rte_lcore_id() != DATA_LCORE)
		return 0;
	uint64_t now = own_time();
	if (now >= card.tap_at || card.has_output || !rte_ring_empty(card.from_node) ||
	    clients_are_due(now)) {
		run_network(now);
		own_time_resume();
	}
	return (uint16_t)rte_ring_sc_dequeue_burst(card.to_node, (void **)frames, max, NULL);
}

static bool
is_reply(const struct rte_mbuf *m)
{
	return !is_arp(m) && is_for_clients(m) &&
	       m->pkt_len > RTE_ETHER_HDR_LEN + sizeof(struct rte_ipv4_hdr) +
				    (size_t)(tcp_of(m)->data_off >> 4) * 4;
}

static uint16_t
transmit(__rte_unused void *queue, struct rte_mbuf **frames, uint16_t count)
{
	if (rte_lcore_id() == DATA_LCORE && count > 0) {
		uint64_t now = own_time();
		for (unsigned i = 0; i < count; i++)
			if (is_reply(frames[i]))
				clients_note_reply(rte_be_to_cpu_16(tcp_of(frames[i])->dst_port),
						   now);
	}
	return (uint16_t)rte_ring_mp_enqueue_burst(card.from_node, (void **)frames, count, NULL);
}

static void
open_clients(const struct port_plan *plan, uint16_t private_size)
{
	card.pool = rte_pktmbuf_pool_create("clients", 2 * RING_SIZE - 1, 256, private_size,
					    plan->mbuf_data_size, SOCKET_ID_ANY);
	card.to_node = rte_ring_create("to_node", RING_SIZE, SOCKET_ID_ANY, 0);
	card.from_node = rte_ring_create("from_node", RING_SIZE, SOCKET_ID_ANY, 0);
	if (card.pool == NULL || card.to_node == NULL || card.from_node == NULL)
		errx(1, "no memory for the card");
	struct stack_config config = {.host = {.address = TAIL_CLIENT_IP,
					       .netmask = 0xffffff00,
					       .mac = {{2, 0, 0, 0, 0, 9}}},
				      .mtu = plan->mtu,
				      .pool = card.pool,
				      .control = card.pool,
				      .tx_tcp_checksum = true,
				      .conn_max = 1024,
				      .time_wait_max = 1024,
				      .secret = {1, 2},
				      .seed = 3};
	tcp_config_defaults(&config.tcp, config.mtu);
	card.stack = stack_create("clients", &config);
	if (card.stack == NULL)
		errx(1, "no memory for the clients");
	clients_init(card.stack);
}

static void
open_descriptors(void)
{
	const char *name = secure_getenv("TAIL_TAP"), *fd = secure_getenv("TAIL_FD");
	if (name == NULL || fd == NULL)
		errx(1, "TAIL_TAP and TAIL_FD are not set: use scripts/bench latency");
	struct ifreq tap = {.ifr_flags = IFF_TAP | IFF_NO_PI};
	snprintf(tap.ifr_name, sizeof(tap.ifr_name), "%s", name);
	card.tap = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
	card.orders = fdopen((int)strtol(fd, NULL, 10), "r");
	if (ioctl(card.tap, TUNSETIFF, &tap) < 0 || card.orders == NULL)
		err(1, "cannot open the tap %s and descriptor %s", name, fd);
	card.answers = fdopen(dup(fileno(card.orders)), "w");
	pthread_t thread;
	if (card.answers == NULL || pthread_create(&thread, NULL, read_orders, NULL) != 0)
		errx(1, "cannot take orders");
}

int
__wrap_port_start(struct port *port, uint16_t id, const struct port_plan *plan,
		  uint16_t private_size, char *error)
{
	int rc = __real_port_start(port, id, plan, private_size, error);
	if (rc < 0)
		return rc;
	port->plan.tx_tcp_checksum = true;
	card.port = port;
	own_time_init();
	open_clients(plan, private_size);
	open_descriptors();
	rte_eth_fp_ops[id].rx_pkt_burst = receive;
	rte_eth_fp_ops[id].tx_pkt_burst = transmit;
	return 0;
}
