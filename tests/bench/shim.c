/* tests/bench/shim.c - a wire between two taps that loses and delays frames in both directions, by
 * app/net/tcp/impair.h. So two kernels can be compared with two of our stacks under net-impair.
 *
 *     kernel -- tap 0 --> impair --> tap 1 -- kernel
 *               tap 0 <-- impair <-- tap 1
 *
 *     shim EAL-OPTIONS --vdev net_tap0,iface=a --vdev net_tap1,iface=b -- loss=1,delay=50,seed=1
 * Prints "ready" and runs until SIGTERM; scripts/bench --only loss uses it.
 */
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <time.h>

#include <rte_eal.h>
#include <rte_ethdev.h>
#include <rte_mbuf.h>

#include "app/net/tcp/impair.h"

#define ENDS        2
#define BURST       32
#define DESCRIPTORS 512
#define MBUFS       16383
#define CACHE       250

static atomic_bool ended;

static void
on_signal(int number)
{
	(void)number;
	ended = true;
}

static uint64_t
now_us(void)
{
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

static bool
port_open(uint16_t port, struct rte_mempool *pool)
{
	static const struct rte_eth_conf conf;
	return rte_eth_dev_configure(port, 1, 1, &conf) == 0 &&
	       rte_eth_rx_queue_setup(port, 0, DESCRIPTORS, SOCKET_ID_ANY, NULL, pool) == 0 &&
	       rte_eth_tx_queue_setup(port, 0, DESCRIPTORS, SOCKET_ID_ANY, NULL) == 0 &&
	       rte_eth_dev_start(port) == 0;
}

static void
carry(uint16_t from, struct impair *wire)
{
	struct rte_mbuf *frames[BURST];
	uint64_t now = now_us();
	uint16_t n = rte_eth_rx_burst(from, 0, frames, BURST);
	if (n > 0)
		impair_push(wire, frames, n, now);
	n = impair_pop(wire, frames, BURST, now);
	uint16_t sent = n > 0 ? rte_eth_tx_burst(!from, 0, frames, n) : 0;
	for (; sent < n; sent++)
		rte_pktmbuf_free(frames[sent]);
}

int
main(int argc, char **argv)
{
	struct impair_config config;
	struct impair *wires[ENDS];
	char error[160];
	int taken = rte_eal_init(argc, argv);
	if (taken < 0 || argc - taken != 2 || rte_eth_dev_count_avail() != ENDS) {
		fprintf(stderr, "shim: EAL options with two net_tap, --, and faults\n");
		return 2;
	}
	if (!impair_parse(argv[taken + 1], &config, error)) {
		fprintf(stderr, "shim: %s\n", error);
		return 2;
	}
	struct rte_mempool *pool = rte_pktmbuf_pool_create(
		"shim", MBUFS, CACHE, 0, RTE_MBUF_DEFAULT_BUF_SIZE, SOCKET_ID_ANY);
	for (uint16_t port = 0; port < ENDS; port++) {
		config.seed += port;
		wires[port] = pool != NULL ? impair_create(&config, pool) : NULL;
		if (wires[port] == NULL || !port_open(port, pool)) {
			fprintf(stderr, "shim: tap %u does not start\n", port);
			return 1;
		}
	}
	signal(SIGTERM, on_signal);
	printf("ready\n");
	fflush(stdout);
	while (!ended)
		for (uint16_t port = 0; port < ENDS; port++)
			carry(port, wires[port]);
	return 0;
}
