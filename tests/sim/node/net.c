/* tests/sim/node/net.c - each queue has a list of frames, sorted by their time of arrival. */
#include "tests/sim/node/net.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <rte_ethdev.h>
#include <rte_mbuf.h>

#include "app/net/port/port.h"
#include "app/sys/threads/idle.h"
#include "cluster/detection/notice.h"
#include "proto/base/assert.h"
#include "proto/base/bytes.h"
#include "proto/inet/packet.h"
#include "tests/sim/node/env.h"
#include "tests/sim/node/scheduler.h"

#define FRAMES_MAX 4096 /* frames at one queue; more are dropped, as by a NIC */
#define IN_ALL     10000
#define LATE_US    2000 /* by which a reordered frame is late, at most */

/* Offsets in a frame. No host sends IP options. */
#define ETHER_TYPE  12
#define IP_AT       14
#define IP_LENGTH   16
#define IP_PROTO_AT 23
#define IP_SOURCE   26
#define IP_TARGET   30
#define TCP_AT      34
#define TCP_SEQ_AT  38
#define TCP_ACK_AT  42
#define TCP_OFFSET  46
#define TCP_FLAGS   47
#define FIN_SYN_RST 7

struct frame {
	struct frame *next;
	uint64_t at_us;
	uint32_t len;
	uint8_t bytes[];
};

struct queue {
	struct frame *first, *last;
	uint32_t count;
	unsigned host;
	struct idle *waker;
};

struct place { /* the port of one host */
	struct port *port;
	struct queue queues[NET_QUEUES_MAX];
	uint64_t last_us[NET_HOSTS_MAX]; /* when the last frame to that host arrives */
	bool cut[NET_HOSTS_MAX];         /* to that host */
	uint64_t rate[NET_HOSTS_MAX];    /* bytes per second to that host; 0: no limit */
	/* When the last frame to that host was sent, if the rate is limited. */
	uint64_t sent_us[NET_HOSTS_MAX];
	enum net_traffic holds[NET_HOSTS_MAX]; /* to that host */
	struct queue held[NET_HOSTS_MAX];
	enum net_traffic rejects[NET_HOSTS_MAX], drops[NET_HOSTS_MAX]; /* to that host */
	uint64_t notice_delay_us[NET_HOSTS_MAX];
	struct frame *last_notice[NET_HOSTS_MAX];
	net_watcher *watch; /* of the frames to this host */
	void *watch_owner;
	void *queue_data[NET_QUEUES_MAX], *no_callbacks[NET_QUEUES_MAX];
};

static struct {
	struct net_faults faults;
	uint64_t sent, lost;
	net_tapper *tap;
	void *tap_owner;
	struct place places[NET_HOSTS_MAX];
} net;

void
net_mac(unsigned host, uint8_t mac[6])
{
	const uint8_t address[6] = {2, 0, 0, 0, 0, (uint8_t)host};
	memcpy(mac, address, sizeof(address));
}

/* ---- frames under way ---- */

static void
insert(struct queue *queue, struct frame *frame)
{
	/* Usually the new frame is the last one. */
	bool behind = queue->first != NULL && queue->last->at_us <= frame->at_us;
	struct frame **at = behind ? &queue->last->next : &queue->first;
	while (*at != NULL && (*at)->at_us <= frame->at_us)
		at = &(*at)->next;
	frame->next = *at;
	*at = frame;
	if (frame->next == NULL)
		queue->last = frame;
	queue->count++;
	if (queue->waker != NULL)
		env_wake(queue->waker, frame->at_us);
}

static struct frame *
take(struct queue *queue)
{
	struct frame *frame = queue->first;
	queue->first = frame->next;
	queue->count--;
	return frame;
}

/* Spreads flows over queues as RSS does: all frames of a flow go to the same one. */
static struct queue *
queue_of(struct place *to, const uint8_t *frame, uint32_t len)
{
	uint32_t hash = 0;
	for (uint32_t i = 26; i < 38 && i < len; i++)
		hash = hash * 31 + frame[i];
	return &to->queues[hash % to->port->plan.queues];
}

static bool
chance(uint32_t in_all)
{
	return in_all > 0 && scheduler_random(IN_ALL) < in_all;
}

/* Returns when the frame has been sent, after those before it. */
static uint64_t
leaves_us(struct place *sender, unsigned to, uint32_t len)
{
	uint64_t now_us = scheduler_now_us(), rate = sender->rate[to];
	if (rate == 0)
		return now_us;
	if (sender->sent_us[to] < now_us)
		sender->sent_us[to] = now_us;
	return sender->sent_us[to] += len * 1000000ull / rate + 1;
}

static struct frame *
new_frame(const uint8_t *bytes, uint32_t len, uint64_t at_us)
{
	struct frame *frame = malloc(sizeof(*frame) + len);
	ASSERT(frame != NULL);
	frame->at_us = at_us;
	frame->len = len;
	memcpy(frame->bytes, bytes, len);
	return frame;
}

static enum net_traffic
traffic_of(const uint8_t *frame)
{
	if (load_be16(frame + ETHER_TYPE) != RTE_ETHER_TYPE_IPV4 || frame[IP_PROTO_AT] != 6)
		return NET_NOTHING;
	bool is_data = load_be16(frame + TCP_AT) == NET_DATA_PORT ||
		       load_be16(frame + TCP_AT + 2) == NET_DATA_PORT;
	return is_data ? NET_DATA : NET_BUS;
}

static struct span
payload_of(const uint8_t *frame)
{
	size_t from = TCP_AT + (size_t)(frame[TCP_OFFSET] >> 4) * 4;
	return (struct span){frame + from, IP_AT + load_be16(frame + IP_LENGTH) - from};
}

static bool
is_pure_ack(const uint8_t *frame)
{
	return payload_of(frame).len == 0 && (frame[TCP_FLAGS] & FIN_SYN_RST) == 0;
}

static bool
is_notice(const uint8_t *frame)
{
	return traffic_of(frame) == NET_BUS && (frame[TCP_FLAGS] & TCP_RST) != 0 &&
	       payload_of(frame).len == NOTICE_LEN;
}

/* Passes a frame to a host later, without any further fault. */
static void
deliver(unsigned to, const uint8_t *bytes, uint32_t len, uint64_t delay_us)
{
	struct place *receiver = &net.places[to];
	uint64_t at_us = scheduler_now_us() + net.faults.delay_us + delay_us;
	if (receiver->port != NULL)
		insert(queue_of(receiver, bytes, len), new_frame(bytes, len, at_us));
}

static void
forge(unsigned from, unsigned to, struct packet_flow flow, const struct tcp_segment *reset)
{
	uint8_t bytes[ETHER_SIZE + IP_SIZE + TCP_SIZE];
	ASSERT(packet_tcp_headers_size(&reset->options) == sizeof(bytes));
	net_mac(from, flow.source_mac.bytes);
	net_mac(to, flow.destination_mac.bytes);
	flow.ttl = IP_HOP_LIMIT;
	packet_tcp_headers(bytes, &flow, reset, false);
	packet_tcp_checksum(bytes + TCP_AT, TCP_SIZE, flow.source, flow.destination);
	deliver(to, bytes, sizeof(bytes), 0);
}

/* Both ends are reset. A replica that waits for a snapshot sends nothing, and would otherwise wait
 * for repl-timeout. */
static void
reject(unsigned from, unsigned to, const uint8_t *frame)
{
	struct tcp_segment reset, segment = {.seq = load_be32(frame + TCP_SEQ_AT),
					     .ack = load_be32(frame + TCP_ACK_AT),
					     .payload_len = (uint16_t)payload_of(frame).len,
					     .flags = frame[TCP_FLAGS]};
	struct packet_flow forth = {.source = load_be32(frame + IP_SOURCE),
				    .destination = load_be32(frame + IP_TARGET),
				    .source_port = load_be16(frame + TCP_AT),
				    .destination_port = load_be16(frame + TCP_AT + 2)};
	struct packet_flow back = {.source = forth.destination,
				   .destination = forth.source,
				   .source_port = forth.destination_port,
				   .destination_port = forth.source_port};
	if (tcp_reset_for(&segment, &reset))
		forge(to, from, back, &reset);
	if (tcp_reset_for(&(struct tcp_segment){.ack = segment.seq, .flags = TCP_ACK}, &reset))
		forge(from, to, forth, &reset);
}

/* Returns whether a firewall or a delay of notices has taken the frame. */
static bool
intercept(unsigned from, unsigned to, const uint8_t *bytes, uint32_t len)
{
	struct place *sender = &net.places[from];
	if ((sender->rejects[to] & traffic_of(bytes)) != 0) {
		reject(from, to, bytes);
		return true;
	}
	if (!is_notice(bytes))
		return false;
	uint64_t delay_us = sender->notice_delay_us[to];
	free(sender->last_notice[to]);
	sender->last_notice[to] = new_frame(bytes, len, 0);
	if (delay_us != 0 && delay_us != NEVER)
		deliver(to, bytes, len, delay_us);
	return delay_us != 0;
}

static void
carry(unsigned from, unsigned to, const uint8_t *bytes, uint32_t len)
{
	struct place *sender = &net.places[from], *receiver = &net.places[to];
	const struct net_faults *f = &net.faults;
	net.sent++;
	if (receiver->port == NULL || sender->cut[to] ||
	    (sender->drops[to] & traffic_of(bytes)) != 0 || intercept(from, to, bytes, len))
		return;
	if (receiver->watch != NULL && traffic_of(bytes) != NET_NOTHING)
		receiver->watch(receiver->watch_owner, from, payload_of(bytes));
	if ((sender->holds[to] & traffic_of(bytes)) != 0 && !is_pure_ack(bytes)) {
		if (sender->held[to].count < FRAMES_MAX)
			insert(&sender->held[to], new_frame(bytes, len, 0));
		return;
	}
	struct queue *queue = queue_of(receiver, bytes, len);
	bool is_lost = chance(f->loss) || queue->count >= FRAMES_MAX;
	if (net.tap != nullptr)
		net.tap(net.tap_owner, from, to, (struct span){bytes, len}, is_lost);
	if (is_lost) {
		net.lost++;
		return;
	}
	uint64_t left_us = leaves_us(sender, to, len);
	for (unsigned copies = 1 + chance(f->duplicate); copies > 0; copies--) {
		uint64_t at_us = left_us + f->delay_us + scheduler_random(f->jitter_us + 1);
		if (chance(f->reorder))
			at_us += scheduler_random(LATE_US);
		else
			sender->last_us[to] = at_us =
				at_us > sender->last_us[to] ? at_us : sender->last_us[to];
		insert(queue, new_frame(bytes, len, at_us));
	}
}

/* ---- a port's burst functions ---- */

static uint16_t
transmit(void *queue, struct rte_mbuf **frames, uint16_t count)
{
	static const uint8_t everybody[6] = {255, 255, 255, 255, 255, 255};
	unsigned from = ((struct queue *)queue)->host;
	for (uint16_t i = 0; i < count; i++) {
		uint8_t flat[RTE_MBUF_DEFAULT_DATAROOM];
		uint32_t len = rte_pktmbuf_pkt_len(frames[i]);
		ASSERT(len <= sizeof(flat));
		const uint8_t *bytes = rte_pktmbuf_read(frames[i], 0, len, flat);
		bool to_all = memcmp(bytes, everybody, sizeof(everybody)) == 0;
		for (unsigned to = 0; to < NET_HOSTS_MAX; to++)
			if (to != from && (to_all || bytes[5] == to))
				carry(from, to, bytes, len);
		rte_pktmbuf_free(frames[i]);
	}
	return count;
}

static uint16_t
receive(void *of, struct rte_mbuf **frames, uint16_t max)
{
	struct queue *queue = of;
	struct rte_mempool *pool = net.places[queue->host].port->data_pool;
	uint16_t count = 0;
	while (count < max && queue->first != NULL && queue->first->at_us <= scheduler_now_us()) {
		struct rte_mbuf *m = rte_pktmbuf_alloc(pool);
		if (m == NULL)
			break; /* the frames wait, as in a NIC without descriptors */
		struct frame *frame = take(queue);
		memcpy(rte_pktmbuf_append(m, (uint16_t)frame->len), frame->bytes, frame->len);
		free(frame);
		frames[count++] = m;
	}
	return count;
}

/* DPDK does not know these ports, and would log that whenever a keeper asks for the driver. */
/* NOLINTBEGIN(*-reserved-identifier,cert-dcl*,readability-identifier-naming) */
typeof(rte_eth_dev_info_get) __wrap_rte_eth_dev_info_get;

int
__wrap_rte_eth_dev_info_get(uint16_t port_id, struct rte_eth_dev_info *info)
{
	(void)port_id, (void)info;
	return -ENODEV;
}
/* NOLINTEND(*-reserved-identifier,cert-dcl*,readability-identifier-naming) */

/* ---- plugging in ---- */

void
net_plug(struct port *port)
{
	struct place *place = &net.places[port->id];
	struct rte_eth_fp_ops *ops = &rte_eth_fp_ops[port->id];
	ASSERT(port->plan.queues <= NET_QUEUES_MAX);
	memset(place->queues, 0, sizeof(place->queues));
	place->port = port;
	for (unsigned i = 0; i < NET_QUEUES_MAX; i++) {
		place->queues[i].host = port->id;
		place->queue_data[i] = &place->queues[i];
	}
	ops->rx_pkt_burst = receive;
	ops->tx_pkt_burst = transmit;
	ops->rxq.data = ops->txq.data = place->queue_data;
	ops->rxq.clbk = ops->txq.clbk = place->no_callbacks;
}

void
net_unplug(unsigned host)
{
	struct place *place = &net.places[host];
	for (unsigned i = 0; i < NET_QUEUES_MAX; i++)
		while (place->queues[i].first != NULL)
			free(take(&place->queues[i]));
	place->port = NULL;
}

void
net_begin(const struct net_faults *faults)
{
	for (unsigned i = 0; i < NET_HOSTS_MAX; i++)
		net_unplug(i);
	net_heal(); /* frees the frames that are held */
	for (unsigned i = 0; i < NET_HOSTS_MAX; i++)
		for (unsigned to = 0; to < NET_HOSTS_MAX; to++)
			free(net.places[i].last_notice[to]);
	memset(&net, 0, sizeof(net));
	net.faults = *faults;
}

void
net_cut(unsigned from, unsigned to, bool cut)
{
	net.places[from].cut[to] = cut;
}

bool
net_is_cut(unsigned from, unsigned to)
{
	return net.places[from].cut[to];
}

void
net_drop(unsigned from, unsigned to, enum net_traffic traffic)
{
	net.places[from].drops[to] = traffic;
}

void
net_hold(unsigned from, unsigned to, enum net_traffic traffic)
{
	struct place *sender = &net.places[from];
	struct queue held = sender->held[to];
	sender->held[to] = (struct queue){.first = NULL};
	sender->holds[to] = traffic;
	while (held.first != NULL) {
		struct frame *frame = take(&held);
		carry(from, to, frame->bytes, frame->len);
		free(frame);
	}
}

void
net_reject(unsigned from, unsigned to, enum net_traffic traffic)
{
	net.places[from].rejects[to] = traffic;
}

void
net_delay_notices(unsigned from, unsigned to, uint64_t us)
{
	net.places[from].notice_delay_us[to] = us;
}

void
net_disturb_notices(unsigned from, uint64_t us)
{
	for (unsigned to = 0; to < NET_HOSTS_MAX; to++) {
		uint64_t delays_us[] = {0,    0, 0, scheduler_random(LATE_US), scheduler_random(us),
					NEVER};
		net_delay_notices(from, to, delays_us[scheduler_random(RTE_DIM(delays_us))]);
	}
}

void
net_repeat_notice(unsigned from, unsigned to)
{
	const struct frame *notice = net.places[from].last_notice[to];
	if (notice != NULL)
		deliver(to, notice->bytes, notice->len, 0);
}

uint32_t
net_lose(uint32_t loss)
{
	uint32_t before = net.faults.loss;
	net.faults.loss = loss;
	return before;
}

void
net_watch(unsigned to, net_watcher *watch, void *owner)
{
	net.places[to].watch = watch;
	net.places[to].watch_owner = owner;
}

void
net_tap(net_tapper *tap, void *owner)
{
	net.tap = tap;
	net.tap_owner = owner;
}

void
net_heal(void)
{
	for (unsigned i = 0; i < NET_HOSTS_MAX; i++) {
		memset(net.places[i].cut, 0, sizeof(net.places[i].cut));
		memset(net.places[i].rate, 0, sizeof(net.places[i].rate));
		for (unsigned to = 0; to < NET_HOSTS_MAX; to++) {
			net_reject(i, to, NET_NOTHING);
			net_drop(i, to, NET_NOTHING);
			net_delay_notices(i, to, 0);
			net_hold(i, to, NET_NOTHING);
		}
	}
}

void
net_slow(unsigned from, unsigned to, uint64_t bytes_per_s)
{
	net.places[from].rate[to] = bytes_per_s;
}

/* ---- who waits for frames ---- */

int
net_fd(unsigned host, unsigned queue)
{
	return (int)(host * NET_QUEUES_MAX + queue);
}

void
net_set_waker(int fd, struct idle *idle)
{
	unsigned host = (unsigned)fd / NET_QUEUES_MAX;
	net.places[host].queues[(unsigned)fd % NET_QUEUES_MAX].waker = idle;
}

uint64_t
net_next_at(const struct idle *idle)
{
	uint64_t first = NEVER;
	for (unsigned q = 0; q < NET_QUEUES_MAX && idle->epoll_fd >= 0; q++) {
		const struct queue *queue = &net.places[idle->epoll_fd / NET_QUEUES_MAX].queues[q];
		if (queue->waker == idle && queue->first != NULL && queue->first->at_us < first)
			first = queue->first->at_us;
	}
	return first;
}

uint64_t
net_sent(void)
{
	return net.sent;
}

uint64_t
net_lost(void)
{
	return net.lost;
}
