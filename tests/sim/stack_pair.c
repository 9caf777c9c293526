/* tests/sim/stack_pair.c - two whole stacks over a wire that loses, reorders, duplicates, delays
 * and corrupts frames, all from a seed.
 *
 *     client stack --impair--> server stack        virtual time: the clock jumps to the next thing
 *                                                  that is due
 *                  <--impair--
 *
 * Connections come and go for at least --seconds of virtual time; each carries a stream of its
 * own both ways, and every byte is known from (seed, connection, direction, offset). Checked
 * after every step: stack_check() of both. At the end: streams whole, no connection left, every
 * mbuf back in its pool, no stall.
 *
 *     sim_stack_pair --seeds 1000 --first 1 [--seconds 60] [--loss 10 --reorder 10 --duplicate 5
 *         --corrupt 1] [--segmentation]
 * With --segmentation streams are written in long pieces, and both devices cut long frames into
 * segments, which the wire then treats one by one. The receiving device joins those that arrive
 * together. The server sends without a copy.
 * Exit status: 0 clean, 1 a violation (its seed is printed).
 */
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <rte_eal.h>
#include <rte_errno.h>
#include <rte_malloc.h>
#include <rte_mbuf.h>

#include "app/net/tcp/chunk.h"
#include "app/net/tcp/impair.h"
#include "app/net/tcp/stack.h"
#include "proto/base/assert.h"
#include "proto/base/prng.h"
#include "tests/sim/eal.h"
#include "tests/unit/app/net/tcp/coalescer.h"
#include "tests/unit/app/net/tcp/segmenter.h"

#define FRAME_MBUFS      16
#define STREAMS_MAX      6 /* connections at the same time */
#define STREAM_BYTES_MAX 60000
/* Ten timeouts of sixty seconds in a row do not happen with these rates of loss. */
#define STALL_US   600000000ull
#define POOL_MBUFS 8191
#define POOL_CACHE 64 /* an mbuf is used again while the processor still has it in its cache */
#define BURST      32
#define FAILED_MAX 5 /* stops after so many failed seeds */
/* The shortest delay in one direction. Each seed uses one of DELAYS delays, each twice the one
 * before. */
#define DELAY_US       100
#define DELAYS         10
#define SERVER_ADDRESS 0x0a4d0002u
#define CLIENT_ADDRESS 0x0a4d0001u
#define PORT           6379

struct end { /* one end of one stream pair */
	struct conn *conn;
	uint32_t id;
	uint32_t to_send, sent, to_receive, received;
	uint64_t progress_at_us;
	bool closed, ended;
	struct end *next;
};

struct host {
	struct stack *stack;
	struct rte_mempool *pool;
	struct impair *out; /* frames on their way to the other host */
	struct end *ends;   /* all that exist */
	unsigned end_count;
	bool server;
};

struct sim {
	uint64_t seed, now_us;
	uint32_t delay_us; /* one way */
	struct prng prng;
	struct host hosts[2]; /* client, server */
	uint32_t opened, finished;
	uint64_t bytes, steps;
	struct impair_counters faults; /* in both directions */
	uint64_t retransmits, segmented, zero_copy, coalesced;
	const char *violation;
};

struct totals {
	uint64_t seeds, failed, streams, bytes, retransmits, virtual_us;
	struct impair_counters faults;
};

static uint64_t sim_us = 60000000; /* streams are opened for so long; then the last ones end */

static bool segmentation;
static struct impair_config faults = {
	.loss = 1000, .reorder = 1000, .duplicate = 500, .corrupt = 100};

/* Eight bytes of a stream, from offset 8 * index on. */
static uint64_t
stream_word(uint64_t stream, uint32_t index)
{
	uint64_t x = stream ^ index * 0xbf58476d1ce4e5b9ull;
	return (x ^ x >> 29) * 0x94d049bb133111ebull;
}

/* Writes the bytes of a stream from offset on. */
static void
stream_bytes(const struct sim *sim, uint32_t id, bool from_server, uint32_t offset, uint8_t *at,
	     size_t len)
{
	uint64_t stream = sim->seed * 0x9e3779b97f4a7c15ull + id * 2 + from_server;
	uint32_t index = offset / 8, skip = offset % 8;
	uint64_t x = stream_word(stream, index++) >> 8 * skip;
	size_t done = RTE_MIN(len, (size_t)8 - skip);
	memcpy(at, &x, done);
	for (; done + 8 <= len; done += 8) {
		x = stream_word(stream, index++);
		memcpy(at + done, &x, 8);
	}
	x = stream_word(stream, index);
	memcpy(at + done, &x, len - done);
}

static void
violate(struct sim *sim, const char *what)
{
	if (sim->violation == NULL)
		sim->violation = what;
}

static struct end *
end_new(struct sim *sim, struct host *host, struct conn *conn, uint32_t id)
{
	struct end *end = calloc(1, sizeof(*end));
	/* Both lengths depend only on seed and id, so both ends know them. */
	struct prng lengths;
	prng_seed(&lengths, sim->seed ^ ((uint64_t)id << 32));
	uint32_t up = (uint32_t)prng_below(&lengths, STREAM_BYTES_MAX);
	uint32_t down = (uint32_t)prng_below(&lengths, STREAM_BYTES_MAX);
	end->conn = conn;
	end->id = id;
	end->to_send = host->server ? down : up;
	end->to_receive = host->server ? up : down;
	end->progress_at_us = sim->now_us;
	end->next = host->ends;
	host->ends = end;
	host->end_count++;
	return end;
}

static void
end_remove(struct host *host, struct end *end)
{
	struct end **at = &host->ends;
	while (*at != end)
		at = &(*at)->next;
	*at = end->next;
	host->end_count--;
	free(end);
}

/* The server finds the stream's id by the client's port in this table. */
static uint32_t ids_by_port[65536];

static void
release(void *owner, void *object)
{
	(void)owner;
	rte_free(object); /* it overwrites the bytes */
}

/* Writes the next bytes as a server writes a large value: not into mbufs. */
static void
send_piece(struct sim *sim, struct host *host, struct end *end)
{
	uint32_t n = 1 + (uint32_t)prng_below(&sim->prng, 30000);
	n = RTE_MIN(n, end->to_send - end->sent);
	uint8_t *piece = rte_malloc("piece", n, 0);
	ASSERT(piece != NULL);
	stream_bytes(sim, end->id, host->server, end->sent, piece, n);
	if (conn_reference(end->conn, (struct span){piece, n}, release, NULL, piece))
		end->sent += n;
	else
		rte_free(piece);
}

static void
send_some(struct sim *sim, struct host *host, struct end *end)
{
	while (segmentation && end->sent < end->to_send && conn_queued(end->conn) < 32768)
		send_piece(sim, host, end);
	while (end->sent < end->to_send && conn_queued(end->conn) < 32768) {
		uint8_t *at, *limit;
		if (!conn_room(end->conn, 1 + (uint32_t)prng_below(&sim->prng, 400), &at, &limit))
			return;
		uint32_t room = (uint32_t)(limit - at), left = end->to_send - end->sent;
		uint32_t n = room < left ? room : left;
		stream_bytes(sim, end->id, host->server, end->sent, at, n);
		end->sent += n;
		conn_commit(end->conn, at + n);
		if (prng_below(&sim->prng, 4) == 0)
			break;
	}
	if (end->sent == end->to_send && !end->closed) {
		end->closed = true;
		conn_close(end->conn, sim->now_us);
	}
}

static void
receive(struct sim *sim, struct host *host, struct end *end)
{
	struct span span;
	while ((span = conn_peek(end->conn)).len > 0) {
		uint8_t sent[RTE_MBUF_DEFAULT_DATAROOM];
		ASSERT(span.len <= sizeof(sent));
		stream_bytes(sim, end->id, !host->server, end->received, sent, span.len);
		if (memcmp(sent, span.at, span.len) != 0)
			violate(sim, "a byte differs");
		end->received += (uint32_t)span.len;
		sim->bytes += span.len;
		end->progress_at_us = sim->now_us;
		conn_consume(end->conn, (uint32_t)span.len);
	}
	if (end->received > end->to_receive)
		violate(sim, "more bytes than were sent");
}

static void
serve(struct sim *sim, struct host *host)
{
	struct conn *conn;
	while ((conn = stack_next_ready(host->stack)) != NULL) {
		struct conn_head *head = conn_head(conn);
		uint8_t events = head->events;
		head->events = 0;
		if (events & CONN_ACCEPTED)
			head->user = end_new(sim, host, conn, ids_by_port[head->remote_port]);
		struct end *end = head->user;
		if (end == NULL) {
			conn_release(conn, sim->now_us);
			continue;
		}
		receive(sim, host, end);
		if ((events & CONN_PEER_DONE) && end->received != end->to_receive)
			violate(sim, "FIN before the last byte");
		if ((events & CONN_END) == 0) {
			if (events & (CONN_ACCEPTED | CONN_CONNECTED | CONN_WRITABLE))
				end->progress_at_us = sim->now_us;
			if (events &
			    (CONN_ACCEPTED | CONN_CONNECTED | CONN_WRITABLE | CONN_READABLE))
				send_some(sim, host, end);
			continue;
		}
		/* An RST is allowed only after the peer's TIME-WAIT has ended, if our last ACK of
		 * its FIN or its ACK of ours was lost until then. Both streams are complete by
		 * then. */
		if ((head->end & (TCP_EVENT_RESET | TCP_EVENT_REFUSED)) &&
		    (!end->closed || end->received != end->to_receive))
			violate(sim, "reset");
		else if ((head->end & TCP_EVENT_TIMEOUT) == 0 && end->received != end->to_receive)
			violate(sim, "closed before the last byte");
		else if (head->end & TCP_EVENT_TIMEOUT)
			violate(sim, "timed out");
		conn_release(conn, sim->now_us);
		sim->finished++;
		end_remove(host, end);
	}
}

static void
open_streams(struct sim *sim)
{
	struct host *client = &sim->hosts[0];
	while (client->end_count < STREAMS_MAX) {
		struct conn *conn = stack_connect(client->stack, address_from_ipv4(SERVER_ADDRESS),
						  PORT, NULL, sim->now_us);
		if (conn == NULL)
			return;
		ids_by_port[conn_head(conn)->local_port] = ++sim->opened;
		conn_head(conn)->user = end_new(sim, client, conn, sim->opened);
	}
}

static void
onto_wire(struct sim *sim, struct host *host, struct rte_mbuf *frame, struct rte_mempool *pool)
{
	struct rte_mbuf *segments[SEGMENTS_MAX];
	if (frame->ol_flags & RTE_MBUF_F_TX_TCP_SEG) {
		uint16_t count = segmenter_cut(frame, pool, segments);
		impair_push(host->out, segments, count, sim->now_us);
		return;
	}
	struct rte_mbuf *copy = rte_pktmbuf_copy(frame, pool, 0, UINT32_MAX);
	rte_pktmbuf_free(frame);
	if (copy != NULL)
		impair_push(host->out, &copy, 1, sim->now_us);
}

/* Copies all that the stack sends to the wire: two hosts share no memory. */
static void
transmit(struct sim *sim, struct host *host, struct host *peer)
{
	struct rte_mbuf *frames[BURST];
	uint16_t count;
	do {
		count = stack_output(host->stack, frames, BURST, sim->now_us);
		for (uint16_t i = 0; i < count; i++)
			onto_wire(sim, host, frames[i], peer->pool);
	} while (count == BURST);
}

static void
turn(struct sim *sim, unsigned who)
{
	struct host *host = &sim->hosts[who], *peer = &sim->hosts[1 - who];
	struct rte_mbuf *frames[BURST];
	uint16_t count = impair_pop(peer->out, frames, BURST, sim->now_us);
	if (segmentation)
		count = coalescer_join(frames, count);
	stack_input(host->stack, frames, count, sim->now_us);
	stack_tick(host->stack, sim->now_us);
	serve(sim, host);
	transmit(sim, host, peer);
	stack_check(host->stack);
}

static uint64_t
next_at(const struct sim *sim)
{
	uint64_t at = UINT64_MAX;
	for (unsigned i = 0; i < 2; i++) {
		uint64_t a = stack_next_at(sim->hosts[i].stack);
		uint64_t b = impair_next_at(sim->hosts[i].out);
		at = a < at ? a : at;
		at = b < at ? b : at;
	}
	return at;
}

static void
check_stalls(struct sim *sim)
{
	for (unsigned i = 0; i < 2; i++)
		for (struct end *e = sim->hosts[i].ends; e != NULL; e = e->next)
			if (sim->now_us - e->progress_at_us > STALL_US)
				violate(sim, "a stream stalled");
}

static void
host_open(struct sim *sim, unsigned who, struct rte_mempool *pool)
{
	struct host *host = &sim->hosts[who];
	struct stack_config config = {
		.host = {.mac = {{2, 0, 0, 0, 0, (uint8_t)(who + 1)}},
			 .address = who == 0 ? CLIENT_ADDRESS : SERVER_ADDRESS,
			 .netmask = 0xffffff00u},
		.mtu = 1500,
		.pool = pool,
		.control = pool,
		.conn_max = 64,
		.time_wait_max = 4096,
		.secret = {sim->seed * 77 + who, sim->seed ^ 0x5bd1e995},
		.seed = sim->seed + who,
		.socket_id = SOCKET_ID_ANY,
	};
	struct impair_config wire = faults;
	wire.seed = sim->seed * 2 + who;
	wire.delay_us = sim->delay_us;
	/* Segments that are to be joined must arrive together. */
	wire.jitter_us = segmentation ? 0 : sim->delay_us / 2;
	if (segmentation)
		config.segmentation = (struct stack_segmentation){.mbufs_max = FRAME_MBUFS,
								  .zero_copy = who == 1,
								  .prepare = segmenter_prepare};
	tcp_config_defaults(&config.tcp, config.mtu);
	host->pool = pool;
	host->server = who == 1;
	host->stack = stack_create(who == 0 ? "client" : "server", &config);
	host->out = impair_create(&wire, pool);
	if (host->stack == NULL || host->out == NULL) {
		fprintf(stderr, "no memory: %s\n", rte_strerror(rte_errno));
		exit(1);
	}
}

static void
run(struct sim *sim)
{
	while (sim->violation == NULL) {
		bool more = sim->now_us < sim_us;
		if (more)
			open_streams(sim);
		turn(sim, 0);
		turn(sim, 1);
		sim->steps++;
		if (!more && stack_conn_count(sim->hosts[0].stack) == 0 &&
		    stack_conn_count(sim->hosts[1].stack) == 0)
			break;
		check_stalls(sim);
		uint64_t at = next_at(sim);
		if (at == UINT64_MAX && !more) {
			violate(sim, "connections left and nothing is due");
			break;
		}
		/* Each turn takes at least a microsecond. */
		sim->now_us = at > sim->now_us ? at : sim->now_us + 1;
		if (sim->now_us > sim_us + 2 * STALL_US)
			violate(sim, "did not end");
	}
}

static void
faults_add(struct impair_counters *to, const struct impair_counters *from)
{
	to->frames += from->frames;
	to->lost += from->lost;
	to->duplicated += from->duplicated;
	to->reordered += from->reordered;
	to->corrupted += from->corrupted;
	to->full += from->full;
}

/* A fault that was requested must have happened, or the run would prove less than it says. */
static void
check_faults(struct sim *sim)
{
	const struct impair_counters *f = &sim->faults;
	if ((faults.loss > 0 && f->lost == 0) || (faults.duplicate > 0 && f->duplicated == 0) ||
	    (faults.reorder > 0 && f->reordered == 0) || (faults.corrupt > 0 && f->corrupted == 0))
		violate(sim, "a kind of fault never happened");
	if (segmentation && (sim->segmented == 0 || sim->zero_copy == 0 || sim->coalesced == 0))
		violate(sim, "a kind of long frame was never made");
	if (f->full > 0)
		violate(sim, "the wire was full: packets without bound");
}

static void
close_hosts(struct sim *sim)
{
	for (unsigned i = 0; i < 2; i++) {
		struct host *host = &sim->hosts[i];
		sim->retransmits += stack_counters(host->stack)->retransmits;
		sim->segmented += stack_counters(host->stack)->tx_segmented;
		sim->zero_copy += stack_counters(host->stack)->tx_zero_copy;
		sim->coalesced += stack_counters(host->stack)->rx_coalesced;
		faults_add(&sim->faults, impair_counters(host->out));
		impair_destroy(host->out);
		stack_destroy(host->stack);
		while (host->ends != NULL)
			end_remove(host, host->ends);
	}
}

static void
simulate(uint64_t seed, struct rte_mempool *pool, bool quiet, struct totals *t)
{
	struct sim sim = {.seed = seed};
	prng_seed(&sim.prng, seed);
	sim.delay_us = DELAY_US << prng_below(&sim.prng, DELAYS);
	unsigned baseline = rte_mempool_avail_count(pool);
	host_open(&sim, 0, pool);
	host_open(&sim, 1, pool);
	stack_listen(sim.hosts[1].stack, PORT, NULL);
	run(&sim);
	close_hosts(&sim);
	if (sim.violation == NULL && rte_mempool_avail_count(pool) != baseline)
		violate(&sim, "mbufs are missing");
	if (sim.violation == NULL && sim.bytes == 0)
		violate(&sim, "nothing was transferred");
	check_faults(&sim);
	if (!quiet || sim.violation != NULL)
		printf("seed %lu: %u us each way, %.1f virtual s, %u streams, %lu bytes, %lu lost, "
		       "%lu reordered, "
		       "%lu "
		       "duplicated, %lu corrupted, %lu retransmits: %s\n",
		       seed, sim.delay_us, (double)sim.now_us / 1e6, sim.opened, sim.bytes,
		       sim.faults.lost, sim.faults.reordered, sim.faults.duplicated,
		       sim.faults.corrupted, sim.retransmits,
		       sim.violation != NULL ? sim.violation : "ok");
	t->seeds++;
	t->failed += sim.violation != NULL;
	t->streams += sim.opened;
	t->bytes += sim.bytes;
	t->retransmits += sim.retransmits;
	t->virtual_us += sim.now_us;
	faults_add(&t->faults, &sim.faults);
}

static int
usage(void)
{
	puts("sim_stack_pair [--seeds N] [--first S] [--seconds N] [--loss %] [--reorder %] "
	     "[--duplicate %] "
	     "[--corrupt %] [--segmentation] [--verbose]\n"
	     "Two TCP/IP stacks over a faulty wire in virtual time. Non-zero exit and the seed on "
	     "a violation.");
	return 0;
}

struct options {
	uint64_t seeds, first;
	bool quiet;
};

/* False: an unknown option, or --help. */
static bool
take_options(int argc, char **argv, struct options *o)
{
	static const struct option options[] = {
		{"seeds", 1, NULL, 'n'},   {"first", 1, NULL, 'f'},
		{"seconds", 1, NULL, 's'}, {"loss", 1, NULL, 'l'},
		{"reorder", 1, NULL, 'r'}, {"duplicate", 1, NULL, 'd'},
		{"corrupt", 1, NULL, 'c'}, {"segmentation", 0, NULL, 'g'},
		{"verbose", 0, NULL, 'v'}, {"help", 0, NULL, 'h'},
		{NULL, 0, NULL, 0}};
	for (int c; (c = getopt_long(argc, argv, "", options, NULL)) != -1;) {
		uint32_t chance = optarg != NULL ? (uint32_t)(strtod(optarg, NULL) * 100) : 0;
		uint64_t number = optarg != NULL ? strtoull(optarg, NULL, 10) : 0;
		switch (c) {
		case 'n':
			o->seeds = number;
			break;
		case 'f':
			o->first = number;
			break;
		case 's':
			sim_us = number * 1000000;
			break;
		case 'l':
			faults.loss = chance;
			break;
		case 'r':
			faults.reorder = chance;
			break;
		case 'd':
			faults.duplicate = chance;
			break;
		case 'c':
			faults.corrupt = chance;
			break;
		case 'g':
			segmentation = true;
			break;
		case 'v':
			o->quiet = false;
			break;
		default:
			return false;
		}
	}
	return true;
}

int
main(int argc, char **argv)
{
	struct options o = {.seeds = 20, .first = 1, .quiet = true};
	if (!take_options(argc, argv, &o))
		return usage();
	if (!sim_eal_start("256"))
		return 1;
	struct rte_mempool *pool =
		rte_pktmbuf_pool_create("wire", POOL_MBUFS, POOL_CACHE, CHUNK_PRIVATE_SIZE,
					RTE_MBUF_DEFAULT_BUF_SIZE, SOCKET_ID_ANY);
	if (pool == NULL)
		return 1;
	struct totals t = {.seeds = 0};
	for (uint64_t seed = o.first; seed < o.first + o.seeds && t.failed < FAILED_MAX; seed++)
		simulate(seed, pool, o.quiet, &t);
	printf("%lu seeds, %.0f virtual s, %lu streams, %lu bytes, %lu frames (%lu retransmits); "
	       "%lu lost, "
	       "%lu reordered, %lu duplicated, %lu corrupted; %lu seeds failed\n",
	       t.seeds, (double)t.virtual_us / 1e6, t.streams, t.bytes, t.faults.frames,
	       t.retransmits, t.faults.lost, t.faults.reordered, t.faults.duplicated,
	       t.faults.corrupted, t.failed);
	return t.failed != 0;
}
