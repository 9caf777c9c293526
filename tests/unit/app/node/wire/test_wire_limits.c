/* tests/unit/app/node/wire/test_wire_limits.c - queues of frames at their limits: between lcores,
 * and towards a device that takes as many as the test says. */
#include "app/node/wire/wire.h"

#include <rte_ethdev.h>

#include "proto/inet/packet.h"
#include "tests/unit/app/net/tcp/eal.h"
#include "tests/unit/runner.h"

#define MBUFS     4095
#define FRAME     60 /* bytes */
#define FRAMES    64 /* at once */
#define RING_ROOM (WIRE_RING_SIZE - 1)

static struct rte_mempool *pool;
static struct port port;
static struct wire wire;
static struct idle polls; /* nobody sleeps */

static struct {
	unsigned arriving, takes; /* frames that it still gives and takes */
	unsigned taken;
	unsigned mbufs;    /* of a TCP frame that it gives; 0: it gives ARP */
	unsigned refusals; /* calls that take nothing, from now on */
	void *queues[PORT_QUEUES_MAX], *callbacks[PORT_QUEUES_MAX];
} device;

/* A frame of ARP: each lcore gets one. */
static struct rte_mbuf *
frame_of(uint32_t number)
{
	struct rte_mbuf *m = rte_pktmbuf_alloc(pool);
	ck_assert_ptr_nonnull(m);
	uint8_t *at = (uint8_t *)rte_pktmbuf_append(m, FRAME);
	memset(at, 0, FRAME);
	at[12] = 8;
	at[13] = 6;
	memcpy(at + 14, &number, sizeof(number));
	return m;
}

/* Makes it a frame of device.mbufs, from a client of lcore 2. */
static void
lengthen(struct rte_mbuf *m)
{
	struct packet_flow flow = {.source = 1, .destination = 2, .destination_port = 6379};
	struct tcp_segment s = {.flags = TCP_ACK, .options.wscale = TCP_WSCALE_ABSENT};
	uint8_t *at = rte_pktmbuf_mtod(m, uint8_t *);
	do {
		flow.source_port++;
		packet_tcp_headers(at, &flow, &s, false);
	} while (owner_of_frame(&wire.owners, at, FRAME) != 2);
	while (m->nb_segs < device.mbufs)
		ck_assert_int_eq(rte_pktmbuf_chain(m, frame_of(0)), 0);
}

static uint16_t
device_rx(void *queue, struct rte_mbuf **frames, uint16_t max)
{
	(void)queue;
	uint16_t n = 0;
	while (n < max && device.arriving > 0) {
		frames[n] = frame_of(0);
		if (device.mbufs > 0)
			lengthen(frames[n]);
		n++;
		device.arriving--;
	}
	return n;
}

/* The frames must come in their order. */
static uint16_t
device_tx(void *queue, struct rte_mbuf **frames, uint16_t count)
{
	(void)queue;
	uint16_t n = 0;
	if (count > 0 && device.refusals > 0) {
		device.refusals--;
		return 0;
	}
	for (; n < count && device.takes > 0; n++, device.takes--) {
		uint32_t number;
		memcpy(&number, rte_pktmbuf_mtod(frames[n], uint8_t *) + 14, sizeof(number));
		ck_assert_uint_eq(number, device.taken);
		device.taken++;
		rte_pktmbuf_free(frames[n]);
	}
	return n;
}

static void
open_wire(void)
{
	static struct idle *idles[MAIL_LCORES_MAX] = {&polls, &polls, &polls};
	const struct owner_map owners = {.data_count = 2, .client_port = 6379};
	device.arriving = device.takes = device.taken = device.mbufs = 0;
	port.plan.queues = 1;
	port.socket_id = SOCKET_ID_ANY;
	port.data_pool = pool;
	ck_assert_int_eq(wire_init(&wire, &port, &owners, 3, idles), 0);
}

/* Everything that was kept has to be given back. */
static void
close_wire(void)
{
	wire_close(&wire);
	ck_assert_uint_eq(rte_mempool_in_use_count(pool), 0);
}

/* Lcore self takes what there is for it, once. */
static unsigned
receive(unsigned self)
{
	struct rte_mbuf *frames[FRAMES];
	uint16_t n = wire_receive(&wire, self, frames, FRAMES, 0);
	rte_pktmbuf_free_bulk(frames, n);
	return n;
}

START_TEST(a_ring_to_another_lcore_takes_its_limit_and_not_one_more)
{
	unsigned handed = 0, n;
	open_wire();
	device.arriving = RING_ROOM;
	while (device.arriving > 0)
		ck_assert_uint_gt(receive(1), 0);
	ck_assert_uint_eq(counter_read(&wire.at[1].counters.ring_full), 0);
	device.arriving = 1;
	ck_assert_uint_eq(receive(1), 1);
	ck_assert_uint_eq(counter_read(&wire.at[1].counters.ring_full), 1);
	while ((n = receive(2)) > 0)
		handed += n;
	ck_assert_uint_eq(handed, RING_ROOM);
	close_wire();
}
END_TEST

static void
hand_to_lcore_2(unsigned frames, unsigned mbufs)
{
	device.mbufs = mbufs;
	device.arriving = frames;
	while (device.arriving > 0)
		ck_assert_uint_eq(receive(1), 0);
}

START_TEST(long_frames_wait_up_to_a_limit_of_their_own)
{
	open_wire();
	for (unsigned round = 1; round <= 2; round++) {
		hand_to_lcore_2(500, 1);
		hand_to_lcore_2(WIRE_LONG_MBUFS_MAX / 32 + 1, 32);
		ck_assert_uint_eq(rte_mempool_in_use_count(pool), 500 + WIRE_LONG_MBUFS_MAX);
		ck_assert_uint_eq(counter_read(&wire.at[1].counters.ring_full), round);
		while (receive(2) > 0)
			;
	}
	close_wire();
}
END_TEST

/* Sends frames first ... first + count - 1 as lcore 1. */
static void
send_frames(uint32_t first, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++) {
		struct rte_mbuf *m = frame_of(first + i);
		wire_send(&wire, 1, &m, 1);
	}
}

START_TEST(an_outbox_takes_its_limit_while_another_lcore_has_the_queue)
{
	open_wire();
	ck_assert(!atomic_flag_test_and_set(&wire.queues[0].locked));
	send_frames(0, WIRE_OUTBOX_MAX);
	ck_assert_uint_eq(counter_read(&wire.at[1].counters.outbox_full), 0);
	send_frames(WIRE_OUTBOX_MAX, 1);
	ck_assert_uint_eq(counter_read(&wire.at[1].counters.outbox_full), 1);
	atomic_flag_clear(&wire.queues[0].locked);
	device.takes = UINT32_MAX;
	wire_send(&wire, 1, NULL, 0);
	ck_assert_uint_eq(device.taken, WIRE_OUTBOX_MAX);
	ck_assert(!wire_has_pending(&wire, 1));
	close_wire();
}
END_TEST

START_TEST(the_backlog_of_a_port_takes_its_limit_and_keeps_the_order)
{
	open_wire();
	send_frames(0, PORT_BACKLOG_MAX);
	ck_assert_uint_eq(port_backlog_count(&port, 0), PORT_BACKLOG_MAX);
	ck_assert_uint_eq(counter_read(&port.queues[0].tx_lost), 0);
	send_frames(PORT_BACKLOG_MAX, 1);
	ck_assert_uint_eq(port_backlog_count(&port, 0), PORT_BACKLOG_MAX);
	ck_assert_uint_eq(counter_read(&port.queues[0].tx_lost), 1);
	ck_assert(!wire_retry(&wire, 1));
	device.takes = 1;
	ck_assert(wire_retry(&wire, 1));
	ck_assert_uint_eq(port_backlog_count(&port, 0), PORT_BACKLOG_MAX - 1);
	send_frames(PORT_BACKLOG_MAX, 1);
	ck_assert_uint_eq(counter_read(&port.queues[0].tx_lost), 1);
	device.takes = UINT32_MAX;
	wire_flush(&wire, 1);
	ck_assert_uint_eq(device.taken, PORT_BACKLOG_MAX + 1);
	close_wire();
}
END_TEST

/* FLUSH_TRIES of port.c: a device that is stuck must not keep the node from ending. */
START_TEST(a_flush_asks_the_device_100_times)
{
	for (unsigned refusals = 99; refusals <= 100; refusals++) {
		open_wire();
		send_frames(0, 1);
		device.takes = 1;
		device.refusals = refusals;
		wire_flush(&wire, 1);
		ck_assert_uint_eq(device.taken, refusals < 100);
		wire_flush(&wire, 1);
		close_wire();
	}
}
END_TEST

/* FLUSH_TRIES of wire.c, and one more try of the lock for the backlog. */
START_TEST(a_flush_tries_a_locked_queue_100_times)
{
	open_wire();
	ck_assert(!atomic_flag_test_and_set(&wire.queues[0].locked));
	send_frames(0, 1);
	uint64_t before = counter_read(&wire.at[1].counters.locked);
	wire_flush(&wire, 1);
	ck_assert_uint_eq(counter_read(&wire.at[1].counters.locked) - before, 100 + 1);
	ck_assert(wire_has_pending(&wire, 1));
	atomic_flag_clear(&wire.queues[0].locked);
	device.takes = 1;
	wire_flush(&wire, 1);
	ck_assert_uint_eq(device.taken, 1);
	close_wire();
}
END_TEST

int
main(void)
{
	struct rte_eth_fp_ops *ops = &rte_eth_fp_ops[0];
	pool = eal_pool(MBUFS);
	if (pool == NULL)
		return 1;
	ops->rx_pkt_burst = device_rx;
	ops->tx_pkt_burst = device_tx;
	ops->rxq.data = ops->txq.data = device.queues;
	ops->rxq.clbk = ops->txq.clbk = device.callbacks;
	return RUN_CASES("lcore_wire_limits",
			 a_ring_to_another_lcore_takes_its_limit_and_not_one_more,
			 long_frames_wait_up_to_a_limit_of_their_own,
			 an_outbox_takes_its_limit_while_another_lcore_has_the_queue,
			 the_backlog_of_a_port_takes_its_limit_and_keeps_the_order,
			 a_flush_asks_the_device_100_times, a_flush_tries_a_locked_queue_100_times);
}
