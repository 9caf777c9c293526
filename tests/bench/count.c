/* tests/bench/count.c - a node and its clients on one thread and in virtual time, so that callgrind
 * counts the same instructions in each run. scripts/bench instructions runs it.
 *
 *     bench_count EAL-ARGS -- DIRECTIVES run [replicated] OPTIONS [run ...]
 *
 * EAL needs three ports, all --vdev net_nullN,no-rx=1: for the node, the generator and the replica.
 * They stand for devices that compute checksums. OPTIONS are those of pollis-bench. From the first
 * "replicated" on the node has a replica, which discards the stream. If --server is not the node's
 * own address, the node serves it as its service address from then on.
 *
 * Only the data lcore's turns in the measured phase are counted, and each run dumps one profile.
 */
#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <valgrind/callgrind.h>

#include <rte_ethdev.h>
#include <rte_launch.h>
#include <rte_malloc.h>
#include <rte_ring.h>

#include "app/bench/lcore.h"
#include "app/data/stream/stream_memory.h"
#include "app/db/cmd/commands.h"
#include "app/net/port/profile.h"
#include "app/net/tcp/chunk.h"
#include "app/net/tcp/stack_internal.h"
#include "app/net/tls/memory.h"
#include "app/node/loop/node.h"
#include "app/node/service_address/service.h"
#include "app/sys/process/secret.h"
#include "app/sys/start/config_load.h"

#define MBUFS        8191
#define RING_FRAMES  4096
#define BURST        32
#define TURN_US      20
#define TICKS_PER_US 2000
#define SETTLE_TURNS 1000 /* for one step of the replica's handshake */
#define UNIX_US      1700000000000000
#define LOAD_HZ      1000000000000 /* so high that a slow machine reaches no time limit of a load */

enum host { NODE, GENERATOR, REPLICA, HOSTS };

struct bench {
	struct port ports[HOSTS];
	struct rte_ring *received[HOSTS];
	struct config config;
	struct local_node node;
	struct bench_lcore generator, replica; /* the replica uses only the stack */
	struct bench_options replica_options;
	struct conn *link;
	uint64_t link_bytes;
	bool counting;
	char **runs; /* the arguments from the first "run" on */
};

static void
need(bool good, const char *error)
{
	if (!good)
		errx(EXIT_FAILURE, "%s", error);
}

/* ---- in place of clock.c and secret.c ---- */

static uint64_t virtual_us = CLOCK_START_US;

void
clock_init(struct clock *clock)
{
	*clock = (struct clock){.unix_offset_us = UNIX_US};
	clock_sync(clock);
}

void
clock_sync(struct clock *clock)
{
	clock->start_us = virtual_us;
}

/* It advances at each reading, so that work with a budget of ticks comes to an end. */
uint64_t
clock_ticks(void)
{
	static uint64_t readings;
	return virtual_us * TICKS_PER_US + ++readings;
}

uint64_t
clock_ticks_per_us(void)
{
	return TICKS_PER_US;
}

int
secret_fill(void *at, size_t size)
{
	static uint64_t seed;
	struct prng prng;
	prng_seed(&prng, ++seed);
	for (size_t i = 0; i < size; i++)
		((uint8_t *)at)[i] = (uint8_t)prng_below(&prng, 256);
	return 0;
}

/* ---- the wire ---- */

static void
toggle_count(const struct bench *b)
{
	if (b->counting)
		CALLGRIND_TOGGLE_COLLECT;
}

static void
deliver(struct bench *b, const struct rte_mbuf *m, enum host to)
{
	struct rte_mbuf *copy = rte_pktmbuf_copy(m, b->ports[to].data_pool, 0, UINT32_MAX);
	need(copy != NULL && rte_ring_enqueue(b->received[to], copy) == 0, "a frame is lost");
	copy->ol_flags = RTE_MBUF_F_RX_IP_CKSUM_GOOD | RTE_MBUF_F_RX_L4_CKSUM_GOOD;
}

static uint16_t
send_frames(uint16_t from, uint16_t queue, struct rte_mbuf **frames, uint16_t count, void *bench)
{
	struct bench *b = bench;
	(void)queue;
	toggle_count(b);
	for (uint16_t i = 0; i < count; i++) {
		const uint8_t *mac = rte_pktmbuf_mtod(frames[i], const uint8_t *);
		bool broadcast = mac[0] & RTE_ETHER_GROUP_ADDR;
		for (enum host to = NODE; to < HOSTS; to++)
			if (broadcast ? to != from
				      : memcmp(mac, b->ports[to].mac, RTE_ETHER_ADDR_LEN) == 0)
				deliver(b, frames[i], to);
	}
	toggle_count(b);
	return count;
}

static uint16_t
receive_frames(uint16_t port, uint16_t queue, struct rte_mbuf **frames, uint16_t count,
	       uint16_t max, void *ring)
{
	(void)port, (void)queue, (void)count;
	return (uint16_t)rte_ring_dequeue_burst(ring, (void **)frames, max, NULL);
}

static void
start_port(struct bench *b, uint16_t id)
{
	static const char *const names[HOSTS] = {"to_node", "to_generator", "to_replica"};
	const struct port_options options = {.data_lcores = 1, .mbufs = MBUFS};
	struct rte_eth_dev_info info;
	struct profile profile;
	struct port_plan plan;
	char error[PORT_ERROR_MAX];
	need(rte_eth_dev_info_get(id, &info) == 0, "too few ports");
	need(profile_find(&profile, "", "", info.driver_name, error) == PROFILE_ABSENT, error);
	need(port_plan(&info, &profile, &options, &plan) == PORT_PLANNED, "no plan for net_null");
	plan.tx_tcp_checksum = true;
	plan.rx_checksums_ignored = false;
	need(port_start(&b->ports[id], id, &plan, CHUNK_PRIVATE_SIZE, error) == 0, error);
	b->received[id] = rte_ring_create(names[id], RING_FRAMES, SOCKET_ID_ANY, 0);
	need(b->received[id] != NULL &&
		     rte_eth_add_rx_callback(id, 0, receive_frames, b->received[id]) != NULL &&
		     rte_eth_add_tx_callback(id, 0, send_frames, b) != NULL,
	     "no memory for a ring");
}

/* ---- turns ---- */

static void
discard_stream(struct bench *b)
{
	struct stack *stack = b->replica.stacks[0];
	struct rte_mbuf *frames[BURST];
	uint16_t n;
	while ((n = port_rx(&b->ports[REPLICA], 0, frames, BURST)) > 0)
		stack_input(stack, frames, n, virtual_us);
	stack_tick(stack, virtual_us);
	while (stack_next_ready(stack) != NULL) {
		need(!(conn_head(b->link)->events & CONN_END), "the replica has lost its link");
		for (size_t len; (len = conn_peek(b->link).len) > 0; b->link_bytes += len)
			conn_consume(b->link, (uint32_t)len);
	}
	port_tx(&b->ports[REPLICA], 0, frames, stack_output(stack, frames, BURST, virtual_us));
}

static void
turn(void *bench)
{
	struct bench *b = bench;
	virtual_us += TURN_US;
	clock_sync(&b->node.clock);
	clock_sync(&b->generator.clock);
	b->counting = b->generator.load != NULL && b->generator.load->phase == LOAD_MEASURE;
	toggle_count(b);
	data_turn(b->node.data[0]);
	toggle_count(b);
	b->counting = false;
	stream_memory_turn(&b->node.repl->stream); /* for the control lcore */
	if (b->link != NULL)
		discard_stream(b);
}

static void
settle(struct bench *b)
{
	for (unsigned i = 0; i < SETTLE_TURNS; i++)
		turn(b);
}

/* ---- runs ---- */

static void
open_client(struct bench *b, struct bench_lcore *client, enum host host,
	    const struct bench_options *options)
{
	char error[BENCH_ERROR_MAX] = "no memory for a load";
	*client = (struct bench_lcore){.load = load_create(options, LOAD_HZ),
				       .port = &b->ports[host],
				       .run_server = turn,
				       .server = b};
	need(client->load != NULL && bench_lcore_open(client, error), error);
}

/* The replica has the address below the generator's. */
static void
attach_replica(struct bench *b, const struct bench_options *generator)
{
	static const char *const lines[] = {"REPLCONF capa eof capa psync2\r\n", "PSYNC ? -1\r\n",
					    "REPLCONF ACK 0\r\n"};
	b->replica_options = *generator;
	b->replica_options.ip--;
	b->replica_options.tls = false;
	open_client(b, &b->replica, REPLICA, &b->replica_options);
	b->link = stack_connect(b->replica.stacks[0], networks_main(&b->config.networks),
				(uint16_t)b->config.port, NULL, virtual_us);
	need(b->link != NULL, "the replica cannot connect");
	settle(b);
	for (size_t i = 0; i < RTE_DIM(lines); i++) {
		uint8_t *at, *end;
		need(conn_room(b->link, (uint32_t)strlen(lines[i]), &at, &end), "no mbuf");
		conn_commit(b->link, mempcpy(at, lines[i], strlen(lines[i])));
		for (uint64_t before = UINT64_MAX; before != b->link_bytes; settle(b))
			before = b->link_bytes;
	}
}

/* This stands for the control lcore of a holder. Its ARP request gives the generator the MAC. */
static void
serve_address(struct bench *b, const struct bench_options *generator)
{
	struct local_node *node = &b->node;
	struct stack *stack = node->data[0]->stack;
	if (node->address_service == NULL)
		node->address_service = address_service_create(&(struct address_service_options){
			.allocator = &node->listeners.bus_allocator,
			.control_idle = &node->control_idle,
			.data_lcores = 1,
			.places = stack_conn_max(stack)});
	need(node->address_service != NULL, "no memory for the service address");
	stack->config.service = address_service_shared(node->address_service);
	stack->config.service->mode = SERVICE_SERVES;
	service_set_address(stack->config.service,
			    &(struct service_address){{address_from_ipv4(generator->server)}});
	struct arp_packet arp = {
		.operation = ARP_REQUEST, .sender = generator->server, .target = generator->ip};
	uint8_t frame[ARP_FRAME_SIZE];
	memcpy(arp.sender_mac, b->ports[NODE].mac, MAC_SIZE);
	arp_encode_frame(frame, b->ports[GENERATOR].mac, &arp);
	stack_control_send(stack, frame, sizeof(frame));
	settle(b);
}

static void
run_load(struct bench *b, const struct bench_options *options)
{
	const struct stream *stream = &b->node.repl->stream;
	uint64_t offset = stream_end(stream);
	b->link_bytes = 0;
	open_client(b, &b->generator, GENERATOR, options);
	if (options->server != address_to_ipv4(networks_main(&b->config.networks)))
		serve_address(b, options);
	struct load *load = b->generator.load;
	CALLGRIND_START_INSTRUMENTATION;
	bench_lcore_main(&b->generator);
	CALLGRIND_DUMP_STATS;
	need(load->phase == LOAD_DONE, load->failure);
	need(load->measured.errors == 0, load->first_error);
	bench_lcore_close(&b->generator);
	load_destroy(load);
	b->generator.load = NULL;
	settle(b);
	need(b->link == NULL || (b->link_bytes > 0 && b->link_bytes == stream_end(stream) - offset),
	     "the replica has not received the stream");
}

static int
count_before_run(char **arguments)
{
	int count = 0;
	while (arguments[count] != NULL && strcmp(arguments[count], "run") != 0)
		count++;
	return count;
}

static int
run_all(void *bench)
{
	struct bench *b = bench;
	for (char **at = b->runs; *at != NULL; at += count_before_run(at)) {
		struct bench_options options;
		char error[BENCH_ERROR_MAX];
		bool replicated = at[1] != NULL && strcmp(at[1], "replicated") == 0;
		at += 1 + replicated;
		need(bench_options_read(&options, count_before_run(at), at, true, error), error);
		if (replicated && b->link == NULL)
			attach_replica(b, &options);
		run_load(b, &options);
	}
	return 0;
}

int
main(int argc, char **argv)
{
	struct eal_lcores lcores;
	struct config_files files = {.commands = redis_commands().catalog};
	char error[CONFIG_LOAD_ERROR_MAX] = "no memory";
	char **directives = argv + 1;
	while (*directives != NULL && strcmp(*directives++, "--") != 0)
		;
	int count = count_before_run(directives);
	need(directives[count] != NULL, "usage: EAL-ARGS -- DIRECTIVES run OPTIONS ...");
	tls_memory_install();
	need(eal_start(argc, argv, &lcores, error) >= 0, error);
	need(lcores.data_count == 1, "exactly two lcores are needed");
	struct bench *b = rte_zmalloc("bench", sizeof(*b), alignof(struct bench));
	need(b != NULL && config_init(&b->config), "no memory");
	need(config_load(&b->config, &files, count, directives, error), error);
	b->runs = directives + count;
	for (enum host id = NODE; id < HOSTS; id++)
		start_port(b, (uint16_t)id);
	need(node_create(&b->node, &b->config, &b->ports[NODE], &lcores, error) == 0, error);
	rte_eal_remote_launch(run_all, b, lcores.data[0]);
	rte_eal_mp_wait_lcore();
	return EXIT_SUCCESS;
}
