/* tests/bench/lcores.c - a node whose data lcores have all cores, and are saturated nevertheless:
 * each lcore runs a load generator between its turns.
 *
 *     bench_lcores EAL-ARGS
 *
 *     lcore n:  generator n --ring--> queue n --> data_turn()
 *
 * EAL needs a port for the node and one for each generator, all --vdev net_nullN,no-rx=1. Callbacks
 * copy their frames into rings, as a device would. Every connection belongs to the lcore of its
 * generator, as with RSS.
 *
 * Each line of standard input is a request, with '|' between its arguments. It is answered by one
 * line of JSON. Between requests no lcore polls, so that scripts/bench lcores can let several nodes
 * take turns.
 *
 *     run|OPTIONS|run|OPTIONS   runs a generator on each of the first lcores, with these options of
 *                               pollis-bench; an error reply or a missing key ends the program
 *     stream|on, stream|off     whether writes are appended to the replication stream
 *     line                      measures the cycles that a cache line takes from lcore 1 to lcore 2
 */
#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <rte_cycles.h>
#include <rte_ethdev.h>
#include <rte_launch.h>
#include <rte_malloc.h>
#include <rte_ring.h>

#include "app/bench/lcore.h"
#include "app/net/port/profile.h"
#include "app/net/tcp/chunk.h"
#include "app/node/loop/node.h"
#include "app/sys/start/config_load.h"

#define FIRST_PORT  7001
#define RING_FRAMES 4096
#define MBUFS       16383
#define REQUEST_MAX 4096 /* bytes of a line */
#define OPTIONS_MAX 64   /* arguments of a generator */
#define LOOK_US     5000
#define LINE_WARM   200 /* moves of the cache line before those that are timed */
#define LINE_MOVES  4000

struct pair { /* a data lcore and its generator */
	alignas(RTE_CACHE_LINE_SIZE) struct bench *bench;
	struct data_lcore *data;
	struct rte_ring *requests, *replies;
	struct port port;
	struct bench_options options;
	struct bench_lcore generator; /* load NULL: it takes no part in this run */
};

struct bench {
	struct eal_lcores lcores;
	struct config config;
	struct port port;
	struct local_node node;
	struct pair pairs[MAIL_LCORES_MAX];
	uint64_t loads;           /* so far */
	_Atomic unsigned running; /* generators, or lcores that move the cache line */
	uint64_t line_cycles;
	alignas(2 * RTE_CACHE_LINE_SIZE) _Atomic unsigned line_moves;
};

struct totals {          /* of all data lcores */
	uint64_t cycles; /* busy, outside of the driver */
	uint64_t barriers, evicted_keys, stream_bytes;
};

static void
need(bool good, const char *error)
{
	if (!good)
		errx(EXIT_FAILURE, "%s", error);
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
	char *words[] = {
		"--ip", "10.77.0.2/24",     "--idle-mode", "busy", "--dbfilename", "none", "--save",
		"",     "--protected-mode", "no"};
	char error[CONFIG_LOAD_ERROR_MAX] = "no memory";
	struct config_files files = {0};
	need(config_init(&b->config) &&
		     config_load(&b->config, &files, RTE_DIM(words), words, error),
	     error);
	start_port(&b->port, 0, (uint16_t)b->lcores.data_count);
	need(node_create(&b->node, &b->config, &b->port, &b->lcores, error) == 0, error);
	b->node.wire.owners.lcore_port = FIRST_PORT; /* the directive requires cluster mode */
	for (uint16_t i = 0; i < b->port.plan.queues; i++) {
		struct pair *pair = &b->pairs[i];
		pair->bench = b;
		pair->data = b->node.data[i];
		need(stack_listen(pair->data->stack, FIRST_PORT + i, NULL), "cannot listen");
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

/* Runs work on the first count lcores, until b->running is 0. */
static void
launch(struct bench *b, lcore_function_t *work, unsigned count)
{
	for (unsigned i = 0; i < count; i++)
		rte_eal_remote_launch(work, &b->pairs[i], b->lcores.data[i]);
	while (atomic_load(&b->running) > 0) { /* EAL would spin on a data lcore's core */
		rte_delay_us_sleep(LOOK_US);
		/* CONFIG SET waits for this step of the control lcore, which does not run. */
		data_config_applied(b->node.data, b->lcores.data_count,
				    server_config(b->node.data[0]->server));
	}
	rte_eal_mp_wait_lcore();
}

/* Takes arguments from *rest up to the next "run", and opens generator i with them. */
static void
open_generator(struct bench *b, unsigned i, char **rest)
{
	char *argv[OPTIONS_MAX] = {"--ip",      "10.77.0.10/24", "--server",
				   "10.77.0.2", "--warm-up",     "0"};
	char error[BENCH_ERROR_MAX] = "no memory for a load";
	struct pair *pair = &b->pairs[i];
	struct bench_options *o = &pair->options;
	int argc = 6;
	for (char *next; (next = strsep(rest, "|")) != NULL && strcmp(next, "run") != 0;) {
		need(argc < OPTIONS_MAX, "too many options");
		argv[argc++] = next;
	}
	need(bench_options_read(o, argc, argv, true, error), error);
	o->ip += i;
	o->port = (uint16_t)(FIRST_PORT + i);
	pair->generator = (struct bench_lcore){.load = load_create(o, rte_get_tsc_hz()),
					       .port = &pair->port,
					       .run_server = run_turn,
					       .server = pair->data};
	need(pair->generator.load != NULL && bench_lcore_open(&pair->generator, error), error);
	prng_seed(&pair->generator.load->prng, ++b->loads); /* or its keys would be in the cache */
}

static void
close_generator(struct bench_lcore *generator)
{
	struct load *load = generator->load;
	const struct load_counters *c = &load->measured;
	double hz = (double)load->hz;
	need(load->phase == LOAD_DONE, load->failure);
	need(load->first_error_len == 0, load->first_error);
	need(c->misses == 0, "a key is missing");
	printf("{\"replies\": %lu, \"seconds\": %f, \"p99_us\": %.1f}", c->replies,
	       (double)load->measured_ticks / hz,
	       (double)histogram_quantile(&load->latency, 0.99) * 1e6 / hz);
	bench_lcore_close(generator);
	load_destroy(load);
	generator->load = NULL;
}

static struct totals
read_totals(const struct bench *b)
{
	struct totals sum = {.stream_bytes = stream_end(&b->node.repl->stream)};
	for (unsigned i = 0; i < b->lcores.data_count; i++) {
		const struct data_lcore *d = b->pairs[i].data;
		const struct data_counters *c = &d->counters;
		sum.cycles += c->busy_cycles - c->rx_cycles - c->tx_cycles - c->interrupted_cycles;
		sum.barriers += d->serve.counters.barriers;
		sum.evicted_keys += server_counters(d->server)->evicted_keys;
	}
	return sum;
}

static void
run(struct bench *b, char *rest)
{
	unsigned generators = 0;
	while (rest != NULL) {
		need(generators < b->lcores.data_count, "more generators than lcores");
		open_generator(b, generators++, &rest);
	}
	struct totals before = read_totals(b);
	b->running = generators;
	launch(b, run_pair, b->lcores.data_count);
	struct totals after = read_totals(b);
	printf("{\"cycles\": %lu, \"barriers\": %lu, \"evicted_keys\": %lu, \"stream_bytes\": %lu, "
	       "\"generators\": [",
	       after.cycles - before.cycles, after.barriers - before.barriers,
	       after.evicted_keys - before.evicted_keys, after.stream_bytes - before.stream_bytes);
	for (unsigned i = 0; i < generators; i++) {
		printf("%s", i > 0 ? ", " : "");
		close_generator(&b->pairs[i].generator);
	}
	printf("]}\n");
}

/* ---- the distance between the cores ---- */

/* Two lcores count in turn: the first writes the odd numbers, the second the even ones. */
static int
move_line(void *owner)
{
	struct pair *pair = owner;
	struct bench *b = pair->bench;
	uint64_t started = 0;
	for (unsigned i = pair != b->pairs; i <= LINE_WARM + LINE_MOVES; i += 2) {
		while (atomic_load_explicit(&b->line_moves, memory_order_acquire) != i)
			;
		atomic_store_explicit(&b->line_moves, i + 1, memory_order_release);
		if (i == LINE_WARM)
			started = rte_rdtsc();
	}
	if (pair == b->pairs)
		b->line_cycles = (rte_rdtsc() - started) / LINE_MOVES;
	atomic_fetch_sub(&b->running, 1);
	return 0;
}

static void
measure_line(struct bench *b)
{
	need(b->lcores.data_count >= 2, "a cache line moves between two data lcores");
	b->line_moves = 0;
	b->running = 2;
	launch(b, move_line, 2);
	printf("{\"cycles\": %lu}\n", b->line_cycles);
}

static void
answer(struct bench *b, char *request)
{
	const char *verb = strsep(&request, "|");
	if (strcmp(verb, "run") == 0) {
		run(b, request);
	} else if (strcmp(verb, "line") == 0) {
		measure_line(b);
	} else {
		need(strcmp(verb, "stream") == 0 && request != NULL,
		     "a request is run, stream or line");
		repl_feed_everywhere(&b->node.data[0]->repl, strcmp(request, "on") == 0);
		printf("{}\n");
	}
}

int
main(int argc, char **argv)
{
	struct eal_lcores lcores;
	char error[BENCH_ERROR_MAX], request[REQUEST_MAX];
	need(eal_start(argc, argv, &lcores, error) >= 0, error);
	rte_openlog_stream(stderr); /* standard output is for the answers */
	struct bench *b = rte_zmalloc("bench", sizeof(*b), alignof(struct bench));
	need(b != NULL, "no memory");
	b->lcores = lcores;
	start_node(b);
	for (; fgets(request, sizeof(request), stdin) != NULL; fflush(stdout)) {
		request[strcspn(request, "\n")] = '\0';
		answer(b, request);
	}
	return EXIT_SUCCESS;
}
