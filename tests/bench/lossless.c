/* tests/bench/lossless.c - a replica and a load generator that share one core and one port, so that
 * their primary can have the other core. scripts/bench lossless and production run it.
 *
 *     bench_lossless EAL-ARGS -- DIRECTIVES run OPTIONS [run OPTIONS ...]
 *
 *     primary <--vhost--> port 0 <--> port 1: the replica, with these directives
 *                                <--> port 2: the generator, with these options of pollis-bench
 *
 * The worker lcore alternates between the generator's turns and those of the replica's data lcore.
 * Ports 1 and 2 have no device: they have the MAC address of port 0, whose frames are sorted by IP
 * address. Each run prints two lines of JSON: the generator's report, and the bytes that the
 * replica has applied meanwhile. After the last run, "run -" takes further runs from standard
 * input, one in each line and with '|' between the options. Without cluster-enabled, the runs do
 * not wait for a link to the primary, so that a primary without a replica can get the same load.
 */
#include <err.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <rte_cycles.h>
#include <rte_ethdev.h>
#include <rte_launch.h>
#include <rte_malloc.h>
#include <rte_ring.h>
#include <rte_string_fns.h>

#include "app/bench/lcore.h"
#include "app/bench/report.h"
#include "app/data/repl/replica/sync.h"
#include "app/net/port/profile.h"
#include "app/net/tcp/chunk.h"
#include "app/node/loop/control.h"
#include "app/node/loop/node.h"
#include "app/sys/start/config_load.h"
#include "proto/base/bytes.h"

#define MBUFS       16383
#define RING_FRAMES 4096
#define BURST       32
#define READY_S     120
#define LINE_BYTES  4096
#define OPTIONS_MAX 64

/* Offsets in a frame. */
#define ETHER_TYPE       12
#define IPV4_DESTINATION 30
#define ARP_TARGET       38
#define TCP_FLAGS_AT     47

struct virtual_port {
	struct port port;
	struct rte_ring *received;
	void *queue, *no_callbacks;
};

struct bench {
	struct port port;
	struct virtual_port of_replica, of_generator;
	struct rte_ring *sent_by_replica; /* its control lcore sends too, on another thread */
	struct config config;
	uint32_t replica_ip;
	bool more_is_queued; /* at the primary: its last full segment had no PSH */
	struct local_node replica;
	char **runs; /* the arguments from the first "run" on */
	uint64_t loads;
	_Atomic bool done;
};

static void
need(bool good, const char *error)
{
	if (!good)
		errx(EXIT_FAILURE, "%s", error);
}

/* ---- the shared port ---- */

static uint16_t
receive(void *queue, struct rte_mbuf **frames, uint16_t max)
{
	return (uint16_t)rte_ring_sc_dequeue_burst(queue, (void **)frames, max, NULL);
}

static uint16_t
send_for_replica(void *bench, struct rte_mbuf **frames, uint16_t count)
{
	const struct bench *b = bench;
	return (uint16_t)rte_ring_sp_enqueue_burst(b->sent_by_replica, (void **)frames, count,
						   NULL);
}

/* Requests wait in the generator's own port, so that the replica's ACKs can pass them. */
static uint16_t
send_for_generator(void *bench, struct rte_mbuf **frames, uint16_t count)
{
	struct bench *b = bench;
	return port_has_backlog(&b->port, 0) ? 0 : port_offer(&b->port, 0, frames, count);
}

static void
sort_frame(struct bench *b, struct rte_mbuf *m)
{
	const uint8_t *frame = rte_pktmbuf_mtod(m, const uint8_t *);
	bool is_arp = load_be16(frame + ETHER_TYPE) == RTE_ETHER_TYPE_ARP;
	uint32_t to = load_be32(frame + (is_arp ? ARP_TARGET : IPV4_DESTINATION));
	struct virtual_port *port = to == b->replica_ip ? &b->of_replica : &b->of_generator;
	if (to == b->replica_ip && !is_arp)
		b->more_is_queued = (frame[TCP_FLAGS_AT] & TCP_PSH) == 0 &&
				    (b->more_is_queued || m->pkt_len > b->port.plan.mtu);
	if (rte_ring_sp_enqueue(port->received, m) != 0)
		rte_pktmbuf_free(m);
}

/* Returns whether more of the stream may be waiting. */
static bool
turn_replica(struct bench *b)
{
	struct rte_mbuf *frames[BURST];
	uint16_t n = port_rx(&b->port, 0, frames, BURST);
	for (uint16_t i = 0; i < n; i++)
		rte_prefetch0(rte_pktmbuf_mtod(frames[i], const void *));
	for (uint16_t i = 0; i < n; i++)
		sort_frame(b, frames[i]);
	data_turn(b->replica.data[0]);
	port_tx(&b->port, 0, frames, receive(b->sent_by_replica, frames, BURST));
	return n == BURST || b->more_is_queued || sync_is_behind(&b->replica.data[0]->repl);
}

/* The generator waits for the replica, which would otherwise fall behind until it is cut off. */
static void
run_replica(void *bench)
{
	while (turn_replica(bench))
		;
}

static struct rte_ring *
create_ring(const char *name)
{
	struct rte_ring *ring = rte_ring_create(name, RING_FRAMES, SOCKET_ID_ANY, 0);
	need(ring != NULL, "no memory for a ring");
	return ring;
}

static void
create_virtual_port(struct bench *b, struct virtual_port *v, uint16_t id, eth_tx_burst_t send)
{
	struct rte_eth_fp_ops *ops = &rte_eth_fp_ops[id];
	v->port.id = id;
	v->port.socket_id = b->port.socket_id;
	v->port.plan = (struct port_plan){.queues = 1,
					  .mtu = b->port.plan.mtu,
					  .tx_tcp_checksum = b->port.plan.tx_tcp_checksum};
	v->port.data_pool = b->port.data_pool;
	v->port.control_pool = b->port.control_pool;
	v->port.rx_fds[0] = -1;
	memcpy(v->port.mac, b->port.mac, sizeof(v->port.mac));
	v->received = create_ring(v == &b->of_replica ? "to_replica" : "to_generator");
	v->queue = b;
	ops->rx_pkt_burst = receive;
	ops->tx_pkt_burst = send;
	ops->rxq.data = (void **)&v->received;
	ops->txq.data = &v->queue;
	ops->rxq.clbk = ops->txq.clbk = &v->no_callbacks;
}

static void
start_ports(struct bench *b)
{
	const struct port_options options = {.data_lcores = 1,
					     .mbufs = MBUFS,
					     .rx_offload_mask = UINT64_MAX,
					     .tx_offload_mask = UINT64_MAX};
	struct rte_eth_dev_info info;
	struct profile profile;
	struct port_plan plan;
	char error[PORT_ERROR_MAX];
	need(rte_eth_dev_info_get(0, &info) == 0, "there is no port");
	need(profile_find(&profile, b->config.profile_dir, "", info.driver_name, error) ==
		     PROFILE_OK,
	     error);
	need(port_plan(&info, &profile, &options, &plan) == PORT_PLANNED, "no plan for the port");
	need(port_start(&b->port, 0, &plan, CHUNK_PRIVATE_SIZE, error) == 0, error);
	b->sent_by_replica = create_ring("from_replica");
	create_virtual_port(b, &b->of_replica, 1, send_for_replica);
	create_virtual_port(b, &b->of_generator, 2, send_for_generator);
}

/* ---- the runs ---- */

static int
count_before_run(char **arguments)
{
	int count = 0;
	while (arguments[count] != NULL && strcmp(arguments[count], "run") != 0)
		count++;
	return count;
}

/* The caller destroys the load. */
static struct load *
run_load(struct bench *b, const struct bench_options *options)
{
	char error[BENCH_ERROR_MAX] = "no memory for a load";
	struct bench_lcore generator = {.load = load_create(options, rte_get_tsc_hz()),
					.port = &b->of_generator.port,
					.run_server = run_replica,
					.server = b};
	need(generator.load != NULL && bench_lcore_open(&generator, error), error);
	prng_seed(&generator.load->prng, ++b->loads); /* or its keys would be in the cache */
	bench_lcore_main(&generator);
	bench_lcore_close(&generator);
	need(generator.load->phase == LOAD_DONE, generator.load->failure);
	return generator.load;
}

/* A primary refuses writes for 2 s after its start. With sync-replication it also needs TAKEOVER,
 * because it starts with slots, and then a replica in its set. */
static void
await_primary(struct bench *b, struct bench_options probe)
{
	uint64_t until = rte_rdtsc() + READY_S * rte_get_tsc_hz();
	probe.load = probe.load_only = false;
	probe.requests = probe.connections = 1;
	probe.get_share = probe.warm_up_seconds = 0;
	if (b->config.sync_replication) {
		struct bench_options takeover = probe;
		takeover.command = "CLUSTER FAILOVER TAKEOVER";
		load_destroy(run_load(b, &takeover));
	}
	for (bool ready = false; !ready;) {
		need(rte_rdtsc() < until, "the primary does not accept writes");
		for (uint64_t at = rte_rdtsc() + rte_get_tsc_hz() / 10; rte_rdtsc() < at;)
			run_replica(b);
		if (b->config.cluster_enabled && !repl_facts_link_up(&b->replica.repl_facts))
			continue;
		struct load *load = run_load(b, &probe);
		ready = load->measured.errors == 0;
		load_destroy(load);
	}
}

static void
run_and_report(struct bench *b, int count, char **arguments)
{
	const struct stream *stream = &b->replica.repl->stream;
	struct bench_options options;
	char error[BENCH_ERROR_MAX];
	need(bench_options_read(&options, count, arguments, true, error), error);
	if (b->loads == 0)
		await_primary(b, options);
	uint64_t offset = stream_end(stream);
	struct load *load = run_load(b, &options);
	report_json(load);
	printf("{\"replicated_bytes\": %lu}\n", stream_end(stream) - offset);
	fflush(stdout);
	load_destroy(load);
}

/* The replica goes on until the line arrives. Returns false at the end of the input. */
static bool
run_next_line(struct bench *b)
{
	char line[LINE_BYTES], *arguments[OPTIONS_MAX];
	while (poll(&(struct pollfd){.fd = fileno(stdin), .events = POLLIN}, 1, 0) <= 0)
		run_replica(b);
	if (fgets(line, sizeof(line), stdin) == NULL)
		return false;
	line[strcspn(line, "\n")] = '\0';
	run_and_report(b, rte_strsplit(line, sizeof(line), arguments, OPTIONS_MAX, '|'), arguments);
	return true;
}

static int
run_all(void *bench)
{
	struct bench *b = bench;
	for (char **at = b->runs; *at != NULL; at += 1 + count_before_run(at + 1))
		if (at[1] == NULL || strcmp(at[1], "-") != 0)
			run_and_report(b, count_before_run(at + 1), at + 1);
		else
			while (run_next_line(b))
				;
	atomic_store(&b->done, true);
	return 0;
}

int
main(int argc, char **argv)
{
	struct eal_lcores lcores;
	struct config_files files = {0};
	char error[CONFIG_LOAD_ERROR_MAX] = "no memory";
	char **directives = argv + 1;
	while (*directives != NULL && strcmp(*directives++, "--") != 0)
		;
	int count = count_before_run(directives);
	need(directives[count] != NULL, "usage: EAL-ARGS -- DIRECTIVES run OPTIONS ...");
	need(eal_start(argc, argv, &lcores, error) >= 0, error);
	need(lcores.data_count == 1, "exactly two lcores are needed");
	struct bench *b = rte_zmalloc("bench", sizeof(*b), alignof(struct bench));
	need(b != NULL && config_init(&b->config), "no memory");
	need(config_load(&b->config, &files, count, directives, error), error);
	b->replica_ip = address_to_ipv4(b->config.networks.of[ADDRESS_IPV4].own);
	b->runs = directives + count;
	start_ports(b);
	need(node_create(&b->replica, &b->config, &b->of_replica.port, &lcores, error) == 0, error);
	rte_eal_remote_launch(run_all, b, lcores.data[0]);
	control_begin(&b->replica);
	while (!atomic_load(&b->done))
		control_turn(&b->replica);
	rte_eal_mp_wait_lcore();
	return EXIT_SUCCESS;
}
