/* tests/unit/app/node/wire/test_wire.c - frames that others hand to a lcore: their order, and whose
 * turn it is. The port is one of net_ring, whose queue the test fills. */
#include "app/node/wire/wire.h"

#include <string.h>

#include <rte_eth_ring.h>

#include "tests/unit/app/net/tcp/eal.h"
#include "tests/unit/runner.h"

#define MAX    128
#define LCORES 4

static struct rte_mempool *pool;
static struct port port;
static struct wire wire;
static struct rte_ring *line; /* what the device will receive */
static struct idle idle;      /* of all lcores; none is asleep */

/* The port and its pool, for all cases. */
static bool
open_port(void)
{
	struct rte_eth_conf conf = {0};
	pool = eal_pool(1023);
	line = pool != NULL ? rte_ring_create("line", 1024, SOCKET_ID_ANY, 0) : NULL;
	int id = line != NULL ? rte_eth_from_ring(line) : -1;
	if (id < 0)
		return false;
	port.id = (uint16_t)id;
	port.plan.queues = 1;
	port.data_pool = pool;
	return rte_eth_dev_configure(port.id, 1, 1, &conf) == 0 &&
	       rte_eth_rx_queue_setup(port.id, 0, 64, SOCKET_ID_ANY, NULL, pool) == 0 &&
	       rte_eth_tx_queue_setup(port.id, 0, 64, SOCKET_ID_ANY, NULL) == 0 &&
	       rte_eth_dev_start(port.id) == 0;
}

static void
open_wire(void)
{
	static struct idle *const idles[LCORES] = {&idle, &idle, &idle, &idle};
	const struct owner_map owners = {.data_count = LCORES - 1, .client_port = 6379};
	ck_assert_int_eq(wire_init(&wire, &port, &owners, LCORES, idles), 0);
}

/* A frame that no rule gives to another lcore than the first data lcore. */
static struct rte_mbuf *
frame(uint32_t number)
{
	struct rte_mbuf *m = rte_pktmbuf_alloc(pool);
	ck_assert_ptr_nonnull(m);
	char *at = rte_pktmbuf_append(m, 60);
	memset(at, 0, 60);
	memcpy(at + 20, &number, sizeof(number));
	return m;
}

static uint32_t
number_of(const struct rte_mbuf *m)
{
	uint32_t number;
	memcpy(&number, rte_pktmbuf_mtod(m, const char *) + 20, sizeof(number));
	return number;
}

static void
arrive(uint32_t first, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++)
		ck_assert_int_eq(rte_ring_enqueue(line, frame(first + i)), 0);
}

/* Lcore 1 takes a turn. Its frames must be the next ones. */
static void
take_in_order(uint32_t *next, uint64_t now_us)
{
	struct rte_mbuf *frames[MAX];
	uint16_t count = wire_receive(&wire, 1, frames, MAX, now_us);
	for (uint16_t i = 0; i < count; i++)
		ck_assert_uint_eq(number_of(frames[i]), (*next)++);
	rte_pktmbuf_free_bulk(frames, count);
}

/* Lcore 1 is busy: others look at its queue, find no frame of their own, and hand on. */
START_TEST(frames_keep_their_order_whoever_polls)
{
	struct rte_mbuf *frames[MAX];
	for (unsigned pollers = 0; pollers < 3 * 3 * 3 * 3; pollers++) {
		uint64_t now_us = 1000000;
		uint32_t next = 0;
		open_wire();
		arrive(0, 160);
		for (unsigned i = 0, left = pollers; i < 4; i++, left /= 3) {
			now_us += WIRE_STALE_US + 1;
			if (left % 3 == 0)
				take_in_order(&next, now_us);
			else
				ck_assert_uint_eq(
					wire_receive(&wire, 1 + left % 3, frames, MAX, now_us), 0);
		}
		for (unsigned turn = 0; turn < 10; turn++)
			take_in_order(&next, now_us);
		ck_assert_uint_eq(next, 160);
		wire_close(&wire);
	}
}
END_TEST

/* A pipeline has a few full frames, and then a short one. */
START_TEST(a_turn_takes_two_bursts_only_of_full_frames)
{
	for (unsigned full = 0; full < 2; full++) {
		uint32_t next = 0;
		open_wire();
		for (uint32_t i = 0; i < 96; i++) {
			struct rte_mbuf *m = frame(i);
			rte_pktmbuf_append(m, full || i % 5 != 0 ? WIRE_FULL_FRAME : 0);
			ck_assert_int_eq(rte_ring_enqueue(line, m), 0);
		}
		take_in_order(&next, 0);
		ck_assert_uint_eq(next, full ? 64 : 32);
		take_in_order(&next, 0);
		take_in_order(&next, 0);
		ck_assert_uint_eq(next, 96);
		wire_close(&wire);
	}
}
END_TEST

START_TEST(a_busy_queue_keeps_no_other_ring_waiting)
{
	struct rte_mbuf *frames[MAX];
	unsigned turns = 0;
	bool found = false;
	open_wire();
	wire_hand_on(&wire, 3, 1, frame(7));
	for (; !found && turns < 10; turns++) {
		while (rte_ring_count(wire.rings[1][0]) < 64)
			ck_assert_int_eq(rte_ring_enqueue(wire.rings[1][0], frame(1)), 0);
		uint16_t count = wire_receive(&wire, 1, frames, MAX, 0);
		for (uint16_t i = 0; i < count; i++)
			found |= number_of(frames[i]) == 7;
		rte_pktmbuf_free_bulk(frames, count);
	}
	ck_assert(found);
	ck_assert_uint_le(turns, 2);
	wire_close(&wire);
}
END_TEST

START_TEST(an_lcore_whose_queue_another_has_does_not_wait_for_its_descriptor)
{
	struct rte_mbuf *frames[MAX];
	open_wire();
	arrive(0, 1);
	ck_assert(!atomic_flag_test_and_set(&wire.queues[0].locked));
	for (unsigned lcore = 1; lcore < LCORES; lcore++) {
		ck_assert_uint_eq(wire_receive(&wire, lcore, frames, MAX, 1000000), 0);
		/* Only the first one is woken by the queue. */
		ck_assert_int_eq(wire_is_clear(&wire, lcore), lcore != 1);
		ck_assert_int_eq(wire_congested(&wire, lcore, 1000000), lcore == 1);
	}
	ck_assert(!wire_congested(&wire, 1, 1000000)); /* one poll holds back one round */
	idle.never_sleeps = true; /* it has a core of its own, and need not hold back its output */
	ck_assert_uint_eq(wire_receive(&wire, 1, frames, MAX, 1000000), 0);
	ck_assert(!wire_congested(&wire, 1, 1000000));
	idle.never_sleeps = false;
	atomic_flag_clear(&wire.queues[0].locked);
	ck_assert_uint_eq(wire_receive(&wire, 1, frames, MAX, 1000001), 1);
	ck_assert(!wire_congested(&wire, 1, 1000001));
	rte_pktmbuf_free(frames[0]);
	wire_close(&wire);
}
END_TEST

int
main(void)
{
	if (!open_port())
		return 1;
	return RUN_CASES("lcore_wire", frames_keep_their_order_whoever_polls,
			 a_turn_takes_two_bursts_only_of_full_frames,
			 a_busy_queue_keeps_no_other_ring_waiting,
			 an_lcore_whose_queue_another_has_does_not_wait_for_its_descriptor);
}
