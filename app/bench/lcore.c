/* app/bench/lcore.c - the load's loop. It opens a few connections per turn, so that the server's
 * listen queue does not overflow. */
#include "app/bench/lcore.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <rte_cycles.h>
#include <rte_errno.h>
#include <rte_malloc.h>
#include <rte_mbuf.h>
#include <rte_prefetch.h>

#include "app/bench/certificates.h"
#include "app/sys/process/secret.h"
#include "proto/base/bytes.h"

#define BURST 32
/* Frames received per turn, a multiple of BURST: twice the ring size of scripts/bench. */
#define RING_FRAMES 512
/* The same with TLS. If we decrypted all replies before we sent a request, the server would wait
 * for us meanwhile. */
#define TLS_FRAMES        16
#define CONNECTS_PER_TURN 8
#define CONNECTS_AHEAD    256 /* connections that are not established yet, at most */
#define CLOSE_US          500000
#define CONN_SPARE        64
#define TIME_WAIT_MAX     1024

/* Offsets in a frame, from its first byte. */
#define ETHER_TYPE       12
#define ETHER_TYPE_ARP   0x0806
#define IPV4_DESTINATION 30
#define ARP_TARGET       38

static bool
add_tls(struct bench_lcore *b, uint32_t i)
{
	const struct tls_options options = {
		.stack = b->stacks[i], .allocator = &b->tls_allocator, .context = &b->tls_context};
	b->tls[i] = tls_create(&options);
	return b->tls[i] != NULL && tls_start(b->tls[i]) == 0;
}

bool
bench_lcore_open(struct bench_lcore *b, char error[BENCH_ERROR_MAX])
{
	const struct bench_options *o = b->load->options;
	const struct port *port = b->port;
	struct stack_config config = {
		.host = {.address = o->ip, .netmask = o->netmask},
		.gateway = o->gateway,
		.mtu = port->plan.mtu,
		.pool = port->data_pool,
		.control = port->control_pool,
		.tx_tcp_checksum = port->plan.tx_tcp_checksum,
		.refused = port->plan.refused,
		.segmentation = {.mbufs_max = port->plan.tx_mbufs_max,
				 .zero_copy = port->plan.tx_zero_copy,
				 .may_drop = port->vhost.is_driver,
				 .prepare = port_prepare_long,
				 .device = b->port,
				 .is_paused = &port->vhost.refuses_long},
		.conn_max = o->connections / o->addresses + CONN_SPARE,
		.time_wait_max = TIME_WAIT_MAX,
		.socket_id = port->socket_id,
	};
	if (!bench_certificates_load(&b->tls_context, o, error))
		return false;
	allocator_init_libc(&b->tls_allocator);
	flood_init(&b->flood, port, o);
	clock_init(&b->clock);
	memcpy(config.host.mac.bytes, port->mac, sizeof(config.host.mac.bytes));
	tcp_config_defaults(&config.tcp, config.mtu);
	if (secret_fill(config.secret, sizeof(config.secret)) < 0 ||
	    secret_fill(&config.seed, sizeof(config.seed)) < 0) {
		snprintf(error, BENCH_ERROR_MAX, "cannot read random bytes: getrandom: %s",
			 rte_strerror(errno));
		return false;
	}
	bool created = true;
	for (uint32_t i = 0; i < o->addresses && created; i++) {
		char name[sizeof("bench_65535_4294967295")];
		snprintf(name, sizeof(name), "bench_%u_%u", port->id, i);
		config.host.address = o->ip + i;
		b->stacks[i] = stack_create(name, &config);
		created = b->stacks[i] != NULL && (!o->tls || add_tls(b, i));
	}
	b->conns = calloc(o->connections, sizeof(*b->conns));
	b->scratch = malloc(b->load->workload.request_max);
	b->pattern = rte_malloc("pattern", o->value_max, 0);
	if (created && b->conns != NULL && b->scratch != NULL && b->pattern != NULL) {
		memcpy(b->pattern, b->load->workload.pattern, o->value_max);
		return true;
	}
	snprintf(error, BENCH_ERROR_MAX,
		 "out of memory for %u connections: increase EAL memory (-m)", o->connections);
	return false;
}

void
bench_lcore_close(struct bench_lcore *b)
{
	for (uint32_t i = 0; i < BENCH_ADDRESSES_MAX; i++) {
		tls_destroy(b->tls[i]);
		if (b->stacks[i] != NULL)
			stack_destroy(b->stacks[i]);
	}
	tls_context_free(&b->tls_context);
	free(b->conns);
	free(b->scratch);
	rte_free(b->pattern);
}

/* Returns the number of the stack whose address the frame is for, or 0, whose stack drops frames
 * for other hosts. */
static uint32_t
stack_of_frame(const struct bench_lcore *b, const struct rte_mbuf *m)
{
	const struct bench_options *o = b->load->options;
	const uint8_t *frame = rte_pktmbuf_mtod(m, const uint8_t *);
	if (m->data_len < IPV4_DESTINATION + 8)
		return 0;
	uint16_t ether_type = load_be16(frame + ETHER_TYPE);
	uint32_t address =
		load_be32(frame + (ether_type == ETHER_TYPE_ARP ? ARP_TARGET : IPV4_DESTINATION));
	return address - o->ip < o->addresses ? address - o->ip : 0;
}

/* Passes each stack all its frames together, because it prefetches the connections of a whole
 * burst. */
static void
distribute(struct bench_lcore *b, struct rte_mbuf **frames, uint16_t count, uint64_t now_us)
{
	struct rte_mbuf *sorted[BENCH_ADDRESSES_MAX][RING_FRAMES];
	uint16_t counts[BENCH_ADDRESSES_MAX] = {0};
	for (uint16_t i = 0; i < count; i++)
		rte_prefetch0(rte_pktmbuf_mtod(frames[i], const uint8_t *));
	for (uint16_t i = 0; i < count; i++) {
		uint32_t to = stack_of_frame(b, frames[i]);
		sorted[to][counts[to]++] = frames[i];
	}
	for (uint32_t to = 0; to < b->load->options->addresses; to++)
		if (counts[to] > 0)
			stack_input(b->stacks[to], sorted[to], counts[to], now_us);
}

/* Empties a whole ring in one turn: the server goes on answering while we send, and its frames are
 * lost if our ring is full. */
static void
receive(struct bench_lcore *b, uint64_t now_us)
{
	struct rte_mbuf *frames[RING_FRAMES];
	uint32_t stacks = b->load->options->addresses;
	uint16_t n = BURST, count = 0;
	if (b->run_server != NULL)
		b->run_server(b->server);
	if (b->load->options->tls)
		count = port_rx(b->port, 0, frames, TLS_FRAMES);
	else
		for (; count < RING_FRAMES && n == BURST; count = (uint16_t)(count + n))
			n = port_rx(b->port, 0, frames + count, BURST);
	if (count > 0 && !b->flood.has_mac)
		flood_learn(&b->flood, frames[0]);
	if (stacks == 1 && count > 0)
		stack_input(b->stacks[0], frames, count, now_us);
	else
		distribute(b, frames, count, now_us);
	for (uint32_t i = 0; i < stacks; i++)
		stack_tick(b->stacks[i], now_us);
}

/* Sends one burst after the load's own frames; more would delay the replies that wait for the next
 * turn. */
static void
flood(struct bench_lcore *b, uint64_t now_us)
{
	struct rte_mbuf *frames[BURST];
	if (port_has_backlog(b->port, 0))
		return;
	uint16_t n = flood_output(&b->flood, frames, BURST, now_us);
	port_tx(b->port, 0, frames, n);
	b->load->flooded += b->load->phase == LOAD_MEASURE ? n : 0;
}

static void
transmit(struct bench_lcore *b, uint64_t now_us)
{
	struct rte_mbuf *frames[BURST];
	uint16_t n;
	/* The server's ring is full, and a lost frame would cost a retransmission timeout. */
	if (port_has_backlog(b->port, 0)) {
		port_tx(b->port, 0, NULL, 0);
		return;
	}
	for (uint32_t i = 0; i < b->load->options->addresses; i++)
		do {
			n = stack_output(b->stacks[i], frames, BURST, now_us);
			port_tx(b->port, 0, frames, n);
		} while (n == BURST && !port_has_backlog(b->port, 0));
	if (b->load->phase == LOAD_WARM || b->load->phase == LOAD_MEASURE)
		flood(b, now_us);
}

static struct conn *
next_ready(struct bench_lcore *b)
{
	struct conn *conn = NULL;
	for (uint32_t i = 0; i < b->load->options->addresses && conn == NULL; i++)
		conn = stack_next_ready(b->stacks[i]);
	return conn;
}

static void
open_some(struct bench_lcore *b, uint64_t now_us)
{
	const struct bench_options *o = b->load->options;
	/* Few SYNs can wait for the ARP reply; others would be sent again only after a second. */
	uint32_t ahead = b->load->connected == 0 ? o->addresses : CONNECTS_AHEAD;
	for (unsigned i = 0; i < CONNECTS_PER_TURN && b->opened < o->connections; i++) {
		if (b->opened >= b->load->connected + ahead)
			return;
		void *number = (void *)(uintptr_t)b->opened;
		struct stack *stack = b->stacks[b->opened % o->addresses];
		b->conns[b->opened] =
			stack_connect(stack, address_from_ipv4(o->server), o->port, number, now_us);
		if (o->tls)
			b->conns[b->opened] = conn_secure(b->conns[b->opened], SPAN(""));
		if (b->conns[b->opened] == NULL) {
			load_fail(b->load, "out of memory or local ports for another connection");
			return;
		}
		b->opened++;
	}
}

/* ---- requests ---- */

/* Appends bytes to the send queue, across several chunks. Requests are sent without a copy only if
 * every chunk is full. */
static bool
append(struct conn *conn, const uint8_t *from, size_t len)
{
	uint8_t *at, *end;
	while (len > 0) {
		if (!conn_room(conn, 1, &at, &end))
			return false;
		size_t n = (size_t)(end - at) < len ? (size_t)(end - at) : len;
		memcpy(at, from, n);
		conn_commit(conn, at + n);
		from += n;
		len -= n;
	}
	return true;
}

static void
keep_pattern(void *, void *)
{
}

/* Sends a request that may not fit into the open chunk. A long value is sent by reference, from the
 * pattern's copy in EAL's memory. Queued in chunks, it would cycle through more mbufs than the
 * cache holds, and the generator would be slower than the server. */
static bool
send_in_pieces(struct bench_lcore *b, uint32_t c, uint64_t now)
{
	struct conn *conn = b->conns[c];
	struct workload_gap gap = {0};
	size_t len = load_render(b->load, c, now, b->scratch, &gap);
	if (gap.at == NULL)
		return append(conn, b->scratch, len);
	size_t before = (size_t)(gap.at - b->scratch);
	gap.bytes.at = b->pattern + (gap.bytes.at - b->load->workload.pattern);
	return append(conn, b->scratch, before) &&
	       conn_reference(conn, gap.bytes, keep_pattern, NULL, NULL) &&
	       append(conn, gap.at, len - before);
}

static bool
send_requests(struct bench_lcore *b, uint32_t c, uint32_t count, uint64_t now)
{
	struct conn *conn = b->conns[c];
	uint32_t request_max = b->load->workload.request_max;
	uint8_t *at, *end;
	while (count > 0) {
		if (!conn_room(conn, 1, &at, &end))
			return false;
		for (; count > 0 && (size_t)(end - at) >= request_max; count--)
			at += load_render(b->load, c, now, at, NULL);
		conn_commit(conn, at);
		if (count == 0)
			return true;
		count--;
		if (!send_in_pieces(b, c, now))
			return false;
	}
	return true;
}

static void
send_due(struct bench_lcore *b, uint64_t now)
{
	uint32_t c, count;
	while ((count = load_next(b->load, now, &c)) > 0)
		if (!send_requests(b, c, count, now)) {
			load_fail(b->load, "out of mbufs: increase EAL memory (-m), or lower "
					   "--connections or --pipeline");
			return;
		}
}

/* ---- replies ---- */

static void
on_conn_events(struct bench_lcore *b, struct conn *conn, uint64_t now)
{
	struct conn_head *head = conn_head(conn);
	uint8_t events = head->events;
	uint32_t c = (uint32_t)(uintptr_t)head->user;
	head->events = 0;
	if (events & CONN_CONNECTED)
		load_connected(b->load, now);
	if (events & CONN_READABLE) {
		struct span bytes;
		while ((bytes = conn_peek(conn)).len > 0) {
			load_take(b->load, c, bytes, now);
			conn_consume(conn, (uint32_t)bytes.len);
		}
	}
	if (events & CONN_PEER_DONE)
		load_fail(b->load, "the server closed a connection");
	if (events & CONN_END) {
		load_fail(b->load, head->end & (TCP_EVENT_RESET | TCP_EVENT_REFUSED)
					   ? "the server reset or refused a connection: check that "
					     "it listens on this port"
					   : "a connection ended");
		b->conns[c] = NULL;
		conn_release(conn, (uint64_t)clock_now_us(&b->clock));
	}
}

static void
turn(struct bench_lcore *b)
{
	struct conn *conn;
	uint64_t now_us = clock_now_us(&b->clock);
	receive(b, now_us);
	uint64_t now = rte_rdtsc();
	while ((conn = next_ready(b)) != NULL)
		on_conn_events(b, conn, now);
	load_tick(b->load, now);
	if (b->load->phase == LOAD_CONNECT)
		open_some(b, now_us);
	else
		send_due(b, now);
	transmit(b, now_us);
}

static uint32_t
left(const struct bench_lcore *b)
{
	uint32_t count = 0;
	for (uint32_t i = 0; i < b->load->options->addresses; i++)
		count += stack_conn_count(b->stacks[i]);
	return count;
}

/* Sends FIN on all connections and waits a while for the server's. */
static void
close_all(struct bench_lcore *b)
{
	uint64_t now_us = clock_now_us(&b->clock), until_us = now_us + CLOSE_US;
	for (uint32_t i = 0; i < b->opened; i++) {
		if (b->conns[i] == NULL)
			continue;
		conn_close(b->conns[i], now_us);
		conn_release(b->conns[i], now_us);
	}
	while (left(b) > 0 && now_us < until_us) {
		now_us = clock_now_us(&b->clock);
		receive(b, now_us);
		transmit(b, now_us);
	}
	for (uint32_t i = 0; i < b->load->options->addresses; i++)
		stack_abort_all(b->stacks[i]);
	transmit(b, now_us);
	port_flush(b->port, 0);
}

int
bench_lcore_main(void *bench_lcore)
{
	struct bench_lcore *b = bench_lcore;
	for (uint32_t i = 0; i < b->load->options->addresses; i++)
		stack_announce(b->stacks[i]);
	while (!load_over(b->load))
		turn(b);
	load_tick(b->load, rte_rdtsc()); /* publishes the last phase */
	close_all(b);
	return 0;
}
