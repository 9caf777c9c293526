/* tests/bench/lcores.c - a node whose data lcores have all cores, and are saturated nevertheless:
 * each lcore runs a load generator between its turns.
 *
 *     bench_lcores EAL-ARGS -- SECONDS KEYS
 *
 *     lcore n:  generator n --ring--> queue n --> data_turn() --mail--> other lcores
 *
 * EAL needs a port for the node and one for each generator, all --vdev net_nullN,no-rx=1. Callbacks
 * copy their frames into rings, as a device would. Every connection belongs to the lcore of its
 * generator, as with RSS.
 *
 * Each line of standard input asks for a run: whose keys, connections of each lcore (0: one in
 * all), and pipeline, as in "away 64 16". The answer is a line with the node's busy cycles outside
 * of the driver for each GET, and GETs a second. Between runs no lcore polls, so that
 * scripts/bench-lcores can let several nodes take turns.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <rte_cycles.h>
#include <rte_ethdev.h>
#include <rte_launch.h>
#include <rte_malloc.h>
#include <rte_ring.h>

#include "app/bench/lcore.h"
#include "app/cmd/command.h"
#include "app/env/config_load.h"
#include "app/env/profile.h"
#include "app/lcore/node.h"
#include "app/net/chunk.h"
#include "proto/base/crc16.h"

#define FIRST_PORT  7001
#define RING_FRAMES 4096
#define MBUFS       16383
#define TEXT_MAX    48
#define LOOK_US     20000

enum whose { HOME, AWAY, ANY, STRICT }; /* STRICT: as ANY, but with pipeline-order strict */

static const char *const whose_names[] = {"home", "away", "any", "strict"};

struct pattern {
	enum whose keys;
	uint32_t connections, pipeline;
};

struct pair { /* a data lcore and its generator */
	_Alignas(RTE_CACHE_LINE_SIZE) struct bench *bench;
	struct data_lcore *data;
	struct rte_ring *requests, *replies;
	struct port port;
	struct bench_options options;
	struct bench_lcore generator; /* load NULL: it takes no part in this run */
	char command[TEXT_MAX], fill[TEXT_MAX];
};

struct bench {
	struct eal_lcores lcores;
	struct config config;
	struct bench_options options;
	struct port port;
	struct local_node node;
	struct pair pairs[MAIL_LCORES_MAX];
	uint64_t loads;           /* so far */
	_Atomic unsigned running; /* generators */
};

static void
need(bool good, const char *error)
{
	if (!good)
		rte_exit(EXIT_FAILURE, "bench_lcores: %s\n", error);
}

/* ---- the wire ---- */

static void
put_copy(struct rte_ring *ring, const struct rte_mbuf *m, const struct port *to)
{
	struct rte_mbuf *copy = rte_pktmbuf_copy(m, to->data_pool, 0, UINT32_MAX);
	if (copy != NULL && rte_ring_enqueue(ring, copy) != 0)
		rte_pktmbuf_free(copy);
}

static uint16_t
send_requests(uint16_t port, uint16_t queue, struct rte_mbuf **frames, uint16_t count, void *owner)
{
	struct pair *pair = owner;
	(void)port, (void)queue;
	for (uint16_t i = 0; i < count; i++)
		put_copy(pair->requests, frames[i], &pair->bench->port);
	return count;
}

/* One lcore answers ARP requests for all. */
static uint16_t
send_replies(uint16_t port, uint16_t queue, struct rte_mbuf **frames, uint16_t count, void *owner)
{
	struct bench *b = owner;
	(void)port;
	for (uint16_t i = 0; i < count; i++) {
		const struct rte_ether_hdr *head = rte_pktmbuf_mtod(frames[i], const void *);
		for (unsigned to = 0; to < b->lcores.data_count; to++)
			if (to == queue || head->ether_type == RTE_BE16(RTE_ETHER_TYPE_ARP))
				put_copy(b->pairs[to].replies, frames[i], &b->pairs[to].port);
	}
	return count;
}

static uint16_t
receive(uint16_t port, uint16_t queue, struct rte_mbuf **frames, uint16_t count, uint16_t max,
	void *ring)
{
	(void)port, (void)queue, (void)count;
	return (uint16_t)rte_ring_dequeue_burst(ring, (void **)frames, max, NULL);
}

static struct rte_ring *
receive_from_ring(const struct port *port, uint16_t queue)
{
	char name[RTE_RING_NAMESIZE];
	snprintf(name, sizeof(name), "to_%u_%u", port->id, queue);
	struct rte_ring *ring = rte_ring_create(name, RING_FRAMES, SOCKET_ID_ANY, RING_F_SC_DEQ);
	need(ring != NULL && rte_eth_add_rx_callback(port->id, queue, receive, ring) != NULL,
	     "no memory for a ring");
	return ring;
}

static void
start_port(struct port *port, uint16_t id, uint16_t queues)
{
	const struct port_options options = {.data_lcores = queues, .mbufs = MBUFS};
	struct rte_eth_dev_info info;
	struct profile profile;
	struct port_plan plan;
	char error[PORT_ERROR_MAX];
	need(rte_eth_dev_info_get(id, &info) == 0, "too few ports");
	need(profile_find(&profile, "", "", info.driver_name, error) == PROFILE_ABSENT, error);
	need(port_plan(&info, &profile, &options, &plan) == PORT_PLANNED, "no plan for net_null");
	need(port_start(port, id, &plan, CHUNK_PRIVATE_SIZE, error) == 0, error);
}

static void
start_node(struct bench *b)
{
	char *words[] = {"--ip",         "10.77.0.2/24", "--idle-mode", "busy",
			 "--dbfilename", "none",         "--save",      ""};
	char error[NODE_ERROR_MAX] = "no memory";
	struct config_files files = {0};
	need(config_init(&b->config) &&
		     config_load(&b->config, &files, RTE_DIM(words), words, error),
	     error);
	b->config.lcore_port = FIRST_PORT;
	start_port(&b->port, 0, (uint16_t)b->lcores.data_count);
	need(node_create(&b->node, &b->config, &b->port, &b->lcores, error) == 0, error);
	for (uint16_t i = 0; i < b->port.plan.queues; i++) {
		struct pair *pair = &b->pairs[i];
		pair->bench = b;
		pair->data = b->node.data[i];
		start_port(&pair->port, i + 1, 1);
		pair->requests = receive_from_ring(&b->port, i);
		pair->replies = receive_from_ring(&pair->port, 0);
		rte_eth_add_tx_callback(b->port.id, i, send_replies, b);
		rte_eth_add_tx_callback(pair->port.id, 0, send_requests, pair);
	}
}

/* ---- a run ---- */

static void
run_turn(void *data_lcore)
{
	data_turn(data_lcore);
}

static int
run_pair(void *owner)
{
	struct pair *pair = owner;
	if (pair->generator.load != NULL) {
		bench_lcore_main(&pair->generator);
		atomic_fetch_sub(&pair->bench->running, 1);
	}
	while (atomic_load(&pair->bench->running) > 0)
		data_turn(pair->data);
	return 0;
}

/* Writes the templates for keys with a hash tag whose slot that member owns. */
static void
ask_member(struct pair *pair, unsigned member)
{
	char tag[sizeof("{4294967295}")];
	for (unsigned n = 0;; n++) {
		int len = snprintf(tag, sizeof(tag), "{%u}", n);
		uint16_t slot = key_slot((const uint8_t *)tag, (size_t)len);
		if (group_member_of(&pair->bench->node.group, slot) == member)
			break;
	}
	snprintf(pair->command, TEXT_MAX, "GET %s{key}", tag);
	snprintf(pair->fill, TEXT_MAX, "SET %s{key} {value}", tag);
	pair->options.command = pair->command;
	pair->options.fill = pair->fill;
	pair->options.keys /= pair->bench->lcores.data_count;
}

static void
open_generator(struct bench *b, unsigned i, const struct pattern *pattern)
{
	struct pair *pair = &b->pairs[i];
	struct bench_options *o = &pair->options;
	char error[BENCH_ERROR_MAX] = "no memory for a load";
	*o = b->options;
	o->ip += i;
	o->port = (uint16_t)(FIRST_PORT + i);
	o->connections = RTE_MAX(pattern->connections, 1u);
	o->pipeline = pattern->pipeline;
	if (pattern->keys == HOME || pattern->keys == AWAY)
		ask_member(pair, (i + (pattern->keys == AWAY)) % b->lcores.data_count);
	pair->generator = (struct bench_lcore){.load = load_create(o, rte_get_tsc_hz()),
					       .port = &pair->port,
					       .run_server = run_turn,
					       .server = pair->data};
	need(pair->generator.load != NULL && bench_lcore_open(&pair->generator, error), error);
	prng_seed(&pair->generator.load->prng, ++b->loads); /* or its keys would be in the cache */
}

static uint64_t
own_cycles(const struct bench *b)
{
	uint64_t sum = 0;
	for (unsigned i = 0; i < b->lcores.data_count; i++) {
		const struct data_counters *c = &b->pairs[i].data->counters;
		sum += c->busy_cycles - c->rx_cycles - c->tx_cycles - c->interrupted_cycles;
	}
	return sum;
}

static void
run(struct bench *b, const struct pattern *pattern)
{
	unsigned generators = pattern->connections > 0 ? b->lcores.data_count : 1;
	uint64_t before = own_cycles(b), replies = 0;
	b->running = generators;
	for (unsigned i = 0; i < generators; i++)
		open_generator(b, i, pattern);
	for (unsigned i = 0; i < b->lcores.data_count; i++)
		b->pairs[i].data->server->orders_by_slot = pattern->keys != STRICT;
	for (unsigned i = 0; i < b->lcores.data_count; i++)
		rte_eal_remote_launch(run_pair, &b->pairs[i], b->lcores.data[i]);
	while (atomic_load(&b->running) > 0) /* EAL would spin on a data lcore's core */
		rte_delay_us_sleep(LOOK_US);
	rte_eal_mp_wait_lcore();
	for (unsigned i = 0; i < generators; i++) {
		struct bench_lcore *generator = &b->pairs[i].generator;
		const struct load_counters *c = &generator->load->measured;
		need(generator->load->phase == LOAD_DONE, generator->load->failure);
		need(c->errors + c->misses + c->wrong == 0, "a reply was not the key's value");
		replies += c->replies;
		bench_lcore_close(generator);
		load_destroy(generator->load);
		generator->load = NULL;
	}
	if (!b->options.load_only)
		printf("%.0f %.0f\n", (double)(own_cycles(b) - before) / (double)replies,
		       (double)replies / b->options.seconds);
}

/* Returns false at the end of standard input. */
static bool
read_pattern(struct pattern *pattern)
{
	char line[TEXT_MAX], *numbers;
	if (fgets(line, sizeof(line), stdin) == NULL)
		return false;
	const char *whose = strtok_r(line, " ", &numbers);
	for (pattern->keys = HOME; strcmp(whose, whose_names[pattern->keys]) != 0; pattern->keys++)
		need(pattern->keys != STRICT, "keys are home, away, any or strict");
	pattern->connections = (uint32_t)strtoul(numbers, &numbers, 10);
	pattern->pipeline = (uint32_t)strtoul(numbers, NULL, 10);
	need(pattern->pipeline > 0, "a line is KEYS CONNECTIONS PIPELINE");
	return true;
}

int
main(int argc, char **argv)
{
	struct eal_lcores lcores;
	char error[BENCH_ERROR_MAX];
	need(argc > 3, "usage: bench_lcores EAL-ARGS -- SECONDS KEYS");
	char *words[] = {"--ip",      "10.77.0.10/24", "--server",  "10.77.0.2",   "--warm-up",
			 "0",         "--command",     "GET {key}", "--reply",     "bulk:64",
			 "--seconds", argv[argc - 2],  "--keys",    argv[argc - 1]};
	need(eal_start(argc, argv, &lcores, error) >= 0, error);
	struct bench *b = rte_zmalloc("bench", sizeof(*b), RTE_CACHE_LINE_SIZE);
	need(b != NULL, "no memory");
	b->lcores = lcores;
	need(bench_options_read(&b->options, RTE_DIM(words), words, true, error), error);
	start_node(b);
	b->options.load = b->options.load_only = true;
	run(b, &(struct pattern){HOME, 1, 1});
	run(b, &(struct pattern){ANY, 0, 1});
	b->options.load = b->options.load_only = false;
	for (struct pattern pattern; read_pattern(&pattern); fflush(stdout))
		run(b, &pattern);
	return EXIT_SUCCESS;
}
