/* app/net/port/capture.c - lcores format the blocks, and the reader's thread sends them. */
#include "app/net/port/capture.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include <pcap/pcap.h>
#include <rte_mbuf.h>
#include <rte_pcapng.h>
#include <rte_ring.h>

#include "app/net/port/lazy_pool.h"
#include "app/net/port/port.h"
#include "app/sys/process/dpdk_compat.h"
#include "app/sys/threads/clock.h"

#define POOL_BYTES   (8u << 20) /* of each of the two pools */
#define RING_SIZE    4096u
#define BLOCK_TAIL   64u /* padding, options and length behind the frame */
#define BUFFER_BYTES (256u << 10)
#define POLL_MS      1
#define LINGER_MS    1000 /* to send the frames that wait at the end */

enum { POOL_SHORT, POOL_LONG, POOLS }; /* for frames of the MTU, and for TSO and LRO */

/* The beginning of an Enhanced Packet Block. Time is in nanoseconds. */
struct block_head {
	uint32_t type, length, interface, time_high, time_low;
};

struct capture {
	struct rte_mempool *pools[POOLS];
	struct rte_ring *ring;
	atomic_flag is_taken;
	_Atomic bool is_cancelled;
	_Atomic unsigned copying; /* lcores in capture_frames() */
	_Atomic uint64_t missed;
	/* These change only while port->is_captured is clear and no lcore is copying. */
	struct bpf_program filter;
	uint32_t snap_len;
};

struct sender {
	int fd;
	uint64_t until_ms;
	bool is_asked_to_end, has_failed;
	size_t len;
	uint8_t buffer[BUFFER_BYTES];
};

static struct rte_mempool *
create_pool(const char *name, unsigned frame_max)
{
	unsigned size = RTE_PKTMBUF_HEADROOM + RTE_MIN(frame_max, CAPTURE_SNAP_MAX) + BLOCK_TAIL;
	return lazy_pool_create(name, POOL_BYTES / size, 0, 0, (uint16_t)size);
}

bool
capture_open(struct port *port)
{
	struct capture *c = calloc(1, sizeof(*c));
	if (c == NULL)
		return false;
	port->capture = c;
	c->pools[POOL_SHORT] = create_pool("capture_short", port->plan.mbuf_data_size);
	c->pools[POOL_LONG] = create_pool("capture_long", CAPTURE_SNAP_MAX);
	c->ring = rte_ring_create("capture", RING_SIZE, SOCKET_ID_ANY,
				  RING_F_MP_RTS_ENQ | RING_F_SC_DEQ);
	if (c->pools[POOL_SHORT] != NULL && c->pools[POOL_LONG] != NULL && c->ring != NULL)
		return true;
	capture_close(port);
	return false;
}

void
capture_cancel(struct port *port)
{
	if (port->capture != NULL)
		atomic_store(&port->capture->is_cancelled, true);
}

void
capture_close(struct port *port)
{
	struct capture *c = port->capture;
	if (c == NULL)
		return;
	for (unsigned i = 0; i < POOLS; i++)
		rte_mempool_free(c->pools[i]);
	rte_ring_free(c->ring);
	free(c);
	port->capture = NULL;
}

/* ---- on the lcores ---- */

static bool
matches(const struct capture *c, const struct rte_mbuf *m)
{
	const struct pcap_pkthdr lengths = {.caplen = m->data_len, .len = m->pkt_len};
	return pcap_offline_filter(&c->filter, &lengths, rte_pktmbuf_mtod(m, const u_char *)) != 0;
}

/* The library appends to the last mbuf of a copy, and fails if that is full, so a copy has only
 * one. It would fill in the interface and the time when it writes the block. */
static struct rte_mbuf *
make_block(const struct capture *c, uint16_t queue, const struct rte_mbuf *m, bool is_sent)
{
	uint32_t len = RTE_MIN(m->pkt_len, c->snap_len);
	bool is_short = RTE_PKTMBUF_HEADROOM + len + BLOCK_TAIL <=
			rte_pktmbuf_data_room_size(c->pools[POOL_SHORT]);
	struct rte_mbuf *block =
		DPDK_PCAPNG_COPY(0, queue, m, c->pools[is_short ? POOL_SHORT : POOL_LONG], len,
				 is_sent ? RTE_PCAPNG_DIRECTION_OUT : RTE_PCAPNG_DIRECTION_IN);
	if (block == NULL)
		return NULL;
	uint64_t ns = clock_kernel_ns(CLOCK_REALTIME);
	struct block_head *head = rte_pktmbuf_mtod(block, struct block_head *);
	head->interface = 0;
	head->time_high = (uint32_t)(ns >> 32);
	head->time_low = (uint32_t)ns;
	return block;
}

static void
copy_frame(struct capture *c, uint16_t queue, const struct rte_mbuf *m, bool is_sent)
{
	struct rte_mbuf *block = make_block(c, queue, m, is_sent);
	if (block != NULL && rte_ring_enqueue(c->ring, block) == 0)
		return;
	rte_pktmbuf_free(block);
	atomic_fetch_add_explicit(&c->missed, 1, memory_order_relaxed);
}

/* Sequentially consistent, as in stop_copying(): one of the two sees the other. */
void
capture_frames(struct port *port, uint16_t queue, struct rte_mbuf *const *frames, uint16_t count,
	       bool are_sent)
{
	struct capture *c = port->capture;
	if (count == 0)
		return;
	atomic_fetch_add(&c->copying, 1);
	for (uint16_t i = 0; i < count && atomic_load(&port->is_captured); i++)
		if (matches(c, frames[i]))
			copy_frame(c, queue, frames[i], are_sent);
	atomic_fetch_sub(&c->copying, 1);
}

/* ---- in the reader's thread ---- */

/* "protochain" compiles to a loop, which one packet can keep going for ever. */
static bool
has_loop(const struct bpf_program *program)
{
	for (unsigned i = 0; i < program->bf_len; i++)
		if (program->bf_insns[i].code == (BPF_JMP | BPF_JA) &&
		    (int32_t)program->bf_insns[i].k < 0)
			return true;
	return false;
}

static bool
compile_filter(struct capture *c, const char *filter, char error[CAPTURE_ERROR_MAX])
{
	pcap_t *compiler = pcap_open_dead(DLT_EN10MB, CAPTURE_SNAP_MAX);
	bool compiled = compiler != NULL &&
			pcap_compile(compiler, &c->filter, filter, 1, PCAP_NETMASK_UNKNOWN) == 0;
	if (!compiled)
		snprintf(error, CAPTURE_ERROR_MAX, "invalid filter: %.100s",
			 compiler != NULL ? pcap_geterr(compiler) : "out of memory");
	if (compiler != NULL)
		pcap_close(compiler);
	if (!compiled || !has_loop(&c->filter))
		return compiled;
	pcap_freecode(&c->filter);
	snprintf(error, CAPTURE_ERROR_MAX, "invalid filter: it needs a loop, as protochain does");
	return false;
}

static uint64_t
now_ms(void)
{
	return clock_kernel_ns(CLOCK_MONOTONIC) / 1000000;
}

static void
start_copying(struct port *port, uint32_t snap_len)
{
	struct capture *c = port->capture;
	c->snap_len = snap_len;
	atomic_store(&c->missed, 0);
	atomic_store(&port->is_captured, true);
}

static void
stop_copying(struct port *port)
{
	atomic_store(&port->is_captured, false);
	while (atomic_load(&port->capture->copying) > 0)
		poll(NULL, 0, POLL_MS);
}

/* Moves whole blocks from the ring to the buffer. */
static void
fill(struct capture *c, struct sender *s)
{
	struct rte_mbuf *block;
	while (s->len + UINT16_MAX <= sizeof(s->buffer) &&
	       rte_ring_sc_dequeue(c->ring, (void **)&block) == 0) {
		memcpy(s->buffer + s->len, rte_pktmbuf_mtod(block, void *), block->data_len);
		s->len += block->data_len;
		rte_pktmbuf_free(block);
	}
}

/* Sends what the socket takes now. Waits briefly if that is nothing. */
static void
send_some(struct capture *c, struct sender *s)
{
	fill(c, s);
	ssize_t sent = s->len > 0 ? send(s->fd, s->buffer, s->len, MSG_DONTWAIT | MSG_NOSIGNAL) : 0;
	s->has_failed = sent < 0 && errno != EAGAIN && errno != EINTR;
	if (sent > 0) {
		s->len -= (size_t)sent;
		memmove(s->buffer, s->buffer + sent, s->len);
	}
	struct pollfd peer = {.fd = s->fd,
			      .events = (short)((s->is_asked_to_end ? 0 : POLLRDHUP) |
						(s->len > 0 ? POLLOUT : 0))};
	poll(&peer, 1, sent > 0 ? 0 : POLL_MS);
	s->is_asked_to_end |= (peer.revents & (POLLRDHUP | POLLHUP | POLLERR)) != 0;
}

static bool
may_go_on(const struct capture *c, const struct sender *s)
{
	return !s->has_failed && now_ms() < s->until_ms && !atomic_load(&c->is_cancelled);
}

/* A page is returned in the second pass that finds it unused. */
static void
release_memory(struct capture *c)
{
	struct rte_mbuf *block;
	while (rte_ring_sc_dequeue(c->ring, (void **)&block) == 0) {
		rte_pktmbuf_free(block);
		atomic_fetch_add(&c->missed, 1);
	}
	for (unsigned pass = 0; pass < 2 * POOLS; pass++)
		while (lazy_pool_purge_step(c->pools[pass % POOLS]))
			;
}

/* The tool takes the first 4 bytes, which are no block, as the sign that the capture runs. */
static void
run_capture(struct port *port, const struct capture_order *order, struct sender *s)
{
	struct capture *c = port->capture;
	s->fd = order->fd;
	s->len = sizeof(uint32_t);
	s->until_ms = now_ms() + order->seconds * UINT64_C(1000);
	start_copying(port, order->snap_len);
	while (may_go_on(c, s) && !s->is_asked_to_end)
		send_some(c, s);
	stop_copying(port);
	s->until_ms = now_ms() + LINGER_MS;
	while (may_go_on(c, s) && (s->len > 0 || !rte_ring_empty(c->ring)))
		send_some(c, s);
	release_memory(c);
}

struct capture_result
capture_stream(struct port *port, const struct capture_order *order)
{
	struct capture *c = port->capture;
	struct capture_result result = {0};
	if (atomic_flag_test_and_set(&c->is_taken))
		return (struct capture_result){.error = "another capture is running"};
	struct sender *sender = calloc(1, sizeof(*sender));
	if (sender == NULL) {
		snprintf(result.error, sizeof(result.error), "the node is out of memory");
	} else if (compile_filter(c, order->filter, result.error)) {
		run_capture(port, order, sender);
		result.missed = atomic_load(&c->missed);
		pcap_freecode(&c->filter);
	}
	free(sender);
	atomic_flag_clear(&c->is_taken);
	return result;
}
