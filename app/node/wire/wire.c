/* app/node/wire/wire.c - sharing queues, and handing frames to their owners. */
#include "app/node/wire/wire.h"

#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

#include <rte_errno.h>
#include <rte_mbuf.h>
#include <rte_ring.h>

#include "proto/base/assert.h"

#define BURST              32   /* frames of one poll, as in DPDK's examples */
#define SEIZE_TRIES        1000 /* a polling lcore holds its queue much of the time */
#define FLUSH_TRIES        100  /* a shutdown does not wait for ever for a queue's lock */
#define CONTROL_RING_SHARE 4    /* of the data mbufs may wait for the control lcore */
#define CONTROL_RING_MAX   16383u
#define CONTROL_WAIT_US    1000

/* Returns the number of an lcore's last ring, which is of no queue. */
static unsigned
last_ring(const struct wire *wire)
{
	return wire->port->plan.queues;
}

/* Thousands of nodes can answer one broadcast at the same moment. */
static unsigned
ring_room(const struct wire *wire, unsigned to, unsigned ring)
{
	const struct port_plan *plan = &wire->port->plan;
	if (to != 0 || ring >= last_ring(wire))
		return WIRE_RING_SIZE - 1;
	unsigned room =
		RTE_MIN(plan->data_mbufs / CONTROL_RING_SHARE, CONTROL_RING_MAX) / plan->queues;
	return room >= WIRE_RING_SIZE ? room : WIRE_RING_SIZE - 1;
}

int
wire_init(struct wire *wire, struct port *port, const struct owner_map *owners, unsigned lcores,
	  struct idle *const *idles)
{
	memset(wire, 0, sizeof(*wire));
	wire->port = port;
	wire->owners = *owners;
	wire->lcores = lcores;
	wire->first = owners->bus_port != 0 ? 0 : 1;
	for (unsigned i = 0; i < lcores; i++) {
		wire->idles[i] = idles[i];
		/* Control sends on the first queue and polls none of its own. */
		wire->at[i].queue = (uint16_t)(i == 0 ? 0 : (i - 1) % port->plan.queues);
		wire->at[i].has_queue = i > 0 && i <= port->plan.queues;
	}
	for (unsigned q = 0; q < port->plan.queues; q++)
		wire->queues[q].poller = q + 1;
	for (unsigned to = wire->first; to < lcores; to++)
		for (unsigned r = 0; r <= last_ring(wire); r++) {
			char name[RTE_RING_NAMESIZE];
			unsigned producers =
				r < last_ring(wire) ? RING_F_SP_ENQ : RING_F_MP_RTS_ENQ;
			snprintf(name, sizeof(name), "wire_%u_%u_%u", port->id, (uint8_t)r,
				 (uint8_t)to);
			wire->rings[to][r] =
				rte_ring_create(name, ring_room(wire, to, r), port->socket_id,
						producers | RING_F_SC_DEQ | RING_F_EXACT_SZ);
			if (wire->rings[to][r] == NULL)
				return -rte_errno;
		}
	return 0;
}

void
wire_close(struct wire *wire)
{
	for (unsigned to = 0; to < wire->lcores; to++) {
		struct wire_lcore *at = &wire->at[to];
		rte_pktmbuf_free_bulk(at->outbox, at->outbox_count);
		for (unsigned r = 0; r < countof(wire->rings[to]); r++) {
			struct rte_mbuf *m;
			struct rte_ring *ring = wire->rings[to][r];
			while (ring != NULL && rte_ring_sc_dequeue(ring, (void **)&m) == 0)
				rte_pktmbuf_free(m);
			rte_ring_free(ring);
		}
	}
}

static bool
queue_lock(struct wire *wire, unsigned self, uint16_t queue)
{
	if (!atomic_flag_test_and_set_explicit(&wire->queues[queue].locked, memory_order_acquire))
		return true;
	counter_add(&wire->at[self].counters.locked, 1);
	return false;
}

static void
queue_unlock(struct wire *wire, uint16_t queue)
{
	atomic_flag_clear_explicit(&wire->queues[queue].locked, memory_order_release);
}

bool
wire_seize(struct wire *wire)
{
	uint16_t queues = wire->port->plan.queues;
	for (uint16_t q = 0; q < queues; q++)
		for (unsigned i = 0; i < SEIZE_TRIES && (wire->seized >> q & 1) == 0; i++)
			wire->seized |= (uint32_t)queue_lock(wire, 0, q) << q;
	return wire->seized == (UINT32_C(1) << queues) - 1;
}

void
wire_release(struct wire *wire)
{
	for (uint16_t q = 0; q < wire->port->plan.queues; q++)
		if (wire->seized >> q & 1)
			queue_unlock(wire, q);
	wire->seized = 0;
}

/* ---- receiving ---- */

static bool
enqueue(struct wire *wire, unsigned to, unsigned ring, struct rte_mbuf *m)
{
	_Atomic uint32_t *waiting = &wire->at[to].long_mbufs;
	uint32_t mbufs = m->nb_segs;
	bool fits = likely(mbufs == 1) ||
		    atomic_fetch_add_explicit(waiting, mbufs, memory_order_relaxed) <
			    WIRE_LONG_MBUFS_MAX;
	if (fits && rte_ring_enqueue(wire->rings[to][ring], m) == 0)
		return true;
	if (mbufs > 1)
		atomic_fetch_sub_explicit(waiting, mbufs, memory_order_relaxed);
	return false;
}

static void
hand_on(struct wire *wire, unsigned self, unsigned to, unsigned ring, struct rte_mbuf *m)
{
	if (!enqueue(wire, to, ring, m)) {
		counter_add(&wire->at[self].counters.ring_full, 1);
		rte_pktmbuf_free(m);
	}
}

void
wire_hand_on(void *wire, unsigned self, unsigned to, struct rte_mbuf *frame)
{
	hand_on(wire, self, to, last_ring(wire), frame);
	idle_wake(((struct wire *)wire)->idles[to]);
}

/* Lcores modify what they receive, so every other lcore gets a copy. Returns a bit for each. */
static uint32_t
hand_to_others(struct wire *wire, unsigned self, uint16_t queue, const struct rte_mbuf *m)
{
	uint32_t others = 0;
	for (unsigned to = wire->first; to < wire->lcores; to++) {
		if (to == self)
			continue;
		struct rte_mbuf *copy = rte_pktmbuf_copy(m, wire->port->data_pool, 0, UINT32_MAX);
		if (copy != NULL)
			hand_on(wire, self, to, queue, copy);
		else
			counter_add(&wire->at[self].counters.ring_full, 1);
		others |= UINT32_C(1) << to;
	}
	return others;
}

/* Moves self's frames to the front of the array and returns how many. Hands on the others, and sets
 * the bits of their lcores in *owners. The caller has the queue's lock. */
static uint16_t
sort_out(struct wire *wire, unsigned self, uint16_t queue, struct rte_mbuf **frames, uint16_t count,
	 uint32_t *owners)
{
	uint16_t mine = 0, handed_on = 0;
	for (uint16_t i = 0; i < count; i++)
		rte_prefetch0(rte_pktmbuf_mtod(frames[i], const void *));
	for (uint16_t i = 0; i < count; i++) {
		struct rte_mbuf *m = frames[i];
		unsigned owner =
			owner_of_frame(&wire->owners, rte_pktmbuf_mtod(m, uint8_t *), m->data_len);
		if (owner == OWNER_EVERYBODY) {
			*owners |= hand_to_others(wire, self, queue, m);
			owner = self;
		}
		if (owner == self) {
			frames[mine++] = m;
			continue;
		}
		hand_on(wire, self, owner, queue, m);
		*owners |= UINT32_C(1) << owner;
		handed_on++;
	}
	counter_add(&wire->at[self].counters.handed_on, handed_on);
	return mine;
}

/* False: there is one data lcore and no cluster, so all frames are its own. */
static bool
is_shared(const struct wire *wire)
{
	return wire->lcores - wire->first > 1;
}

/* See rule "One path for a flow". Owners are woken after the unlock, because one of them may take
 * this core. */
static uint16_t
poll_queue(struct wire *wire, unsigned self, uint16_t queue, struct rte_mbuf **frames,
	   uint64_t now_us)
{
	struct wire_lcore *at = &wire->at[self];
	uint32_t owners = 0;
	if (!queue_lock(wire, self, queue)) {
		at->locked_out |= at->has_queue && queue == at->queue;
		return 0;
	}
	if (is_shared(wire) && !rte_ring_empty(wire->rings[self][queue])) {
		queue_unlock(wire, queue);
		return 0;
	}
	uint16_t n = port_rx(wire->port, queue, frames, BURST);
	counter_add(&at->counters.received, n);
	if (n > 0 && is_shared(wire))
		n = sort_out(wire, self, queue, frames, n, &owners);
	queue_unlock(wire, queue);
	atomic_store_explicit(&wire->queues[queue].polled_us, now_us, memory_order_relaxed);
	for (; owners != 0; owners &= owners - 1)
		idle_wake(wire->idles[__builtin_ctz(owners)]);
	return n;
}

/* The device wakes a poller that sleeps, but on a busy machine that may take a while. Each look
 * at the queue takes a cache line from its poller, so there is none while the answer is known. See
 * rule "Stale queues". */
static bool
queue_is_stale(const struct wire *wire, struct wire_lcore *at, uint16_t queue, uint64_t now_us)
{
	const struct wire_queue *q = &wire->queues[queue];
	if (now_us <= at->seen_polled_us[queue] + WIRE_STALE_US)
		return false;
	uint64_t polled = atomic_load_explicit(&q->polled_us, memory_order_relaxed);
	at->seen_polled_us[queue] = polled;
	return now_us >
	       polled + (idle_asleep(wire->idles[q->poller]) ? WIRE_ASLEEP_US : WIRE_STALE_US);
}

static uint16_t
take_handed(struct wire *wire, unsigned self, struct rte_mbuf **frames, uint16_t max)
{
	struct wire_lcore *at = &wire->at[self];
	uint16_t count = 0;
	unsigned last = last_ring(wire);
	for (unsigned tried = 0; tried <= last && count < max; tried++) {
		struct rte_ring *ring = wire->rings[self][at->next_ring];
		at->next_ring = (uint8_t)(at->next_ring < last ? at->next_ring + 1 : 0);
		if (!rte_ring_empty(ring))
			count = (uint16_t)(count + rte_ring_sc_dequeue_burst(
							   ring, (void **)&frames[count],
							   (unsigned)(max - count), NULL));
	}
	if (unlikely(atomic_load_explicit(&at->long_mbufs, memory_order_relaxed) > 0))
		for (uint16_t i = 0; i < count; i++)
			if (frames[i]->nb_segs > 1)
				atomic_fetch_sub_explicit(&at->long_mbufs, frames[i]->nb_segs,
							  memory_order_relaxed);
	return count;
}

uint16_t
wire_receive(struct wire *wire, unsigned self, struct rte_mbuf **frames, uint16_t max,
	     uint64_t now_us)
{
	struct wire_lcore *at = &wire->at[self];
	uint16_t count = 0;
	ASSERT(max >= 2 * BURST && self >= wire->first);
	at->locked_out = false;
	if (is_shared(wire))
		count = take_handed(wire, self, frames, BURST);
	if (at->has_queue)
		count = (uint16_t)(count +
				   poll_queue(wire, self, at->queue, frames + count, now_us));
	for (uint16_t q = 0; q < wire->port->plan.queues && count <= max - BURST; q++) {
		if ((at->has_queue && q == at->queue) || !queue_is_stale(wire, at, q, now_us))
			continue;
		counter_add(&at->counters.stale_polls, 1);
		count = (uint16_t)(count + poll_queue(wire, self, q, frames + count, now_us));
	}
	if (count == BURST && at->has_queue && wire_ends_in_bulk(frames, BURST))
		count = (uint16_t)(count +
				   poll_queue(wire, self, at->queue, frames + count, now_us));
	return count;
}

bool
wire_waiting(const struct wire *wire, unsigned self)
{
	for (unsigned r = 0; r <= last_ring(wire); r++)
		if (wire->rings[self][r] != NULL && !rte_ring_empty(wire->rings[self][r]))
			return true;
	/* A halted port takes nothing, perhaps for many seconds. */
	return wire->at[self].outbox_count > 0 &&
	       !atomic_load_explicit(&wire->port->halted, memory_order_relaxed);
}

/* ---- sending ---- */

static void
outbox_add(struct wire_lcore *at, struct rte_mbuf **frames, uint16_t count)
{
	uint32_t room = WIRE_OUTBOX_MAX - at->outbox_count;
	uint32_t kept = count < room ? count : room;
	if (kept > 0)
		memcpy(&at->outbox[at->outbox_count], frames, kept * sizeof(frames[0]));
	at->outbox_count += kept;
	if (kept < count) {
		counter_add(&at->counters.outbox_full, count - kept);
		rte_pktmbuf_free_bulk(frames + kept, count - kept);
	}
}

void
wire_send(struct wire *wire, unsigned self, struct rte_mbuf **frames, uint16_t count)
{
	struct wire_lcore *at = &wire->at[self];
	if (count == 0 && at->outbox_count == 0 && !port_has_backlog(wire->port, at->queue))
		return;
	if (!queue_lock(wire, self, at->queue)) {
		outbox_add(at, frames, count);
		return;
	}
	if (at->outbox_count > 0) {
		port_tx(wire->port, at->queue, at->outbox, (uint16_t)at->outbox_count);
		at->outbox_count = 0;
	}
	port_tx(wire->port, at->queue, frames, count);
	queue_unlock(wire, at->queue);
}

static uint32_t
frames_pending(const struct wire *wire, unsigned self)
{
	const struct wire_lcore *at = &wire->at[self];
	return at->outbox_count + port_backlog_count(wire->port, at->queue);
}

bool
wire_retry(struct wire *wire, unsigned self)
{
	uint32_t before = frames_pending(wire, self);
	wire_send(wire, self, NULL, 0);
	return frames_pending(wire, self) < before;
}

bool
wire_has_pending(const struct wire *wire, unsigned self)
{
	return frames_pending(wire, self) > 0;
}

/* An lcore must not poll its own queue while another has it: the two may share a core. */
static bool
is_locked_out(const struct wire *wire, unsigned self)
{
	return wire->at[self].locked_out && !wire->idles[self]->never_sleeps;
}

bool
wire_is_clear(const struct wire *wire, unsigned self)
{
	return !wire_has_pending(wire, self) && !is_locked_out(wire, self);
}

bool
wire_congested(struct wire *wire, unsigned self, uint64_t now_us)
{
	struct wire_lcore *at = &wire->at[self];
	bool congested = congestion_update(&at->congestion, frames_pending(wire, self), now_us);
	counter_add(&at->counters.congested_turns, congested);
	congested |= is_locked_out(wire, self);
	at->locked_out = false; /* the last round of a shutdown follows without a poll */
	return congested;
}

bool
wire_delays_control(const struct wire *wire, uint64_t since_burst_us)
{
	if (atomic_load_explicit(&wire->port->halted, memory_order_relaxed))
		return false;
	return wire->at[0].outbox_count > WIRE_OUTBOX_MAX / 2 ||
	       (since_burst_us < CONTROL_WAIT_US && wire_has_pending(wire, 0));
}

void
wire_flush(struct wire *wire, unsigned self)
{
	uint16_t queue = wire->at[self].queue;
	for (unsigned i = 0; i < FLUSH_TRIES && wire->at[self].outbox_count > 0; i++)
		wire_send(wire, self, NULL, 0);
	if (!queue_lock(wire, self, queue))
		return; /* another lcore is sending, and sends our backlog too */
	port_flush(wire->port, queue);
	queue_unlock(wire, queue);
}
