/* app/net/tcp/stack_output.c - frames out: every dirty connection's TCP machine is asked until it
 * has nothing more to send.
 *
 * A segment that covers exactly one chunk leaves as that chunk: headers are written in front of the
 * payload and the mbuf's reference count keeps it for retransmission. Any other segment (partly
 * acknowledged, across chunks, of a referenced value, or still in the driver's ring) is copied into
 * an mbuf of its own. If the device cuts segments, those behind it leave in the same frame:
 * copied, too, or attached where they lie (pin.h). If it does not, the full segments behind it are
 * a run: TCP is asked once for all of them, and they get copies of one header.
 */
#include "app/net/tcp/chunk.h"
#include "app/net/tcp/stack_internal.h"
#include "proto/base/compiler.h"
#include "proto/inet/checksum.h"

/* Frames of one connection in a row while others wait. A driver may take fewer frames than the
 * connections have, so a long reply must not keep its place until it is sent. */
#define FRAMES_IN_A_ROW 16

/* Shorter payloads are summed here: that reads four cache lines at most. In a virtual machine
 * offload costs both sides more: they read the headers once more, to find out what is missing. */
#define OFFLOAD_PAYLOAD_MIN 256

/* Segments that a device cuts: the IP header has 16 bits for the length of all, and some devices
 * refuse shorter ones than this. */
#define LONG_PAYLOAD_MAX (UINT16_MAX - IPV6_SIZE - 60)
#define LONG_MSS_MIN     500
#define ATTACHED_MAX     (15u * 1024) /* in one mbuf: descriptors of some cards end below 16 KB */

/* A run has no SACK blocks, so its headers fit. The size is one that is copied without a call. */
#define RUN_HEADERS_MAX 96
static_assert(ETHER_SIZE + IPV6_SIZE + TCP_SIZE + TCP_TS_SIZE <= RUN_HEADERS_MAX, "they fit");
enum { TCP_SEQ_AT = 4, TCP_CHECKSUM_AT = 16 }; /* in the TCP header */

#define RECOVERED_SEGMENTS 64u /* a congestion window at which long frames are tried again */

/* To whom a segment goes. The fields point into a connection or into a received packet. */
struct peer {
	const struct address *address;
	const struct ether_address *mac;
	uint16_t remote_port, local_port;
	bool at_service;
};

static inline struct peer
peer_of(const struct conn *conn)
{
	const struct conn_head *head = &conn->head;
	return (struct peer){&head->remote_address, &conn->next_hop, head->remote_port,
			     head->local_port, (conn->flags & CONN_SERVICE) != 0};
}

/* m has payload at CHUNK_PAYLOAD_OFFSET, all that there is unless the frame is a long one. Makes
 * room for the headers in front of it, tells the device of them, and returns their start. */
static ALWAYS_INLINE uint8_t *
prepend_headers(struct rte_mbuf *m, uint16_t size, bool ipv6, uint16_t payload_len,
		enum packet_sum sum)
{
	const uint8_t l3_size = ipv6 ? IPV6_SIZE : IP_SIZE;
	const uint64_t offload =
		(ipv6 ? RTE_MBUF_F_TX_IPV6 : RTE_MBUF_F_TX_IPV4) | RTE_MBUF_F_TX_TCP_CKSUM;
	m->data_off = (uint16_t)(CHUNK_PAYLOAD_OFFSET - size);
	m->data_len = (uint16_t)(size + (sum == PACKET_SUM_SEGMENTED ? m->data_len : payload_len));
	m->pkt_len = (uint32_t)size + payload_len;
	m->l2_len = ETHER_SIZE;
	m->l3_len = l3_size;
	m->l4_len = (uint8_t)(size - ETHER_SIZE - l3_size);
	m->ol_flags = sum != PACKET_SUM_COMPLETE ? offload : 0;
	m->packet_type = RTE_PTYPE_L4_NONFRAG; /* without, net_ena's device is slow to offload */
	return rte_pktmbuf_mtod(m, uint8_t *);
}

static ALWAYS_INLINE void
write_ipv4(const struct packet_host *host, struct rte_mbuf *m, struct peer peer,
	   const struct tcp_segment *s, enum packet_sum sum)
{
	const struct packet_flow flow = {.source_mac = host->mac,
					 .destination_mac = *peer.mac,
					 .source = unlikely(peer.at_service) ? host->service
									     : host->address,
					 .destination = address_to_ipv4(*peer.address),
					 .source_port = peer.local_port,
					 .destination_port = peer.remote_port,
					 .ttl = IP_HOP_LIMIT};
	const uint16_t l3_end = ETHER_SIZE + IP_SIZE;
	uint8_t *at = prepend_headers(m, packet_tcp_headers_size(&s->options), false,
				      s->payload_len, sum);
	packet_tcp_headers(at, &flow, s, sum != PACKET_SUM_COMPLETE);
	if (sum == PACKET_SUM_COMPLETE)
		packet_tcp_checksum(at + l3_end, (uint16_t)(m->data_len - l3_end), flow.source,
				    flow.destination);
	else if (sum == PACKET_SUM_SEGMENTED)
		packet_tcp_sum_without_length(at + l3_end, flow.source, flow.destination);
}

static NOINLINE void
write_ipv6(const struct packet_host *host, struct rte_mbuf *m, struct peer peer,
	   const struct tcp_segment *s, enum packet_sum sum)
{
	const struct packet_flow6 flow = {.source_mac = host->mac,
					  .destination_mac = *peer.mac,
					  .source =
						  peer.at_service ? host->service_ipv6 : host->ipv6,
					  .destination = *peer.address,
					  .source_port = peer.local_port,
					  .destination_port = peer.remote_port};
	uint8_t *at = prepend_headers(m, packet_tcp6_headers_size(&s->options), true,
				      s->payload_len, sum);
	packet_tcp6_headers(at, &flow, s, sum);
}

static ALWAYS_INLINE void
write_headers(const struct stack *stack, struct rte_mbuf *m, struct peer peer,
	      const struct tcp_segment *s, enum packet_sum sum)
{
	/* A peer's address is unicast, so only that of an IPv4 peer begins with 64 zero bits. */
	if (likely(load_le64(peer.address->bytes) == 0))
		write_ipv4(&stack->config.host, m, peer, s, sum);
	else
		write_ipv6(&stack->config.host, m, peer, s, sum);
}

void
stack_reply_segment(struct stack *stack, const struct packet *packet,
		    const struct tcp_segment *segment)
{
	/* The reply goes to the MAC that the packet came from: a host without a connection must not
	 * make us ask for neighbours. */
	struct peer peer = {&packet->source, &packet->source_mac, packet->source_port,
			    packet->destination_port, packet->at_service};
	struct rte_mbuf *m = rte_pktmbuf_alloc(stack->config.control);
	if (m == NULL) {
		counter_add(&stack->counters.no_mbuf, 1);
		return;
	}
	write_headers(stack, m, peer, segment, PACKET_SUM_COMPLETE);
	stack_control_push(stack, m);
}

enum built {
	BUILT_NOTHING = 0, /* it waits for its neighbour's MAC, or was dropped */
	BUILT_FRAME = 1,
	BUILT_FULL, /* a copy of a full segment, which a run may follow */
	BUILT_LONG, /* a frame that the device cuts into segments */
	BUILT_NO_MBUF,
};

static enum built
refuse(struct conn *conn, const struct tcp_emit *emit)
{
	counter_add(&conn->stack->counters.no_mbuf, 1);
	tcp_unsend(&conn->tcp, emit);
	return BUILT_NO_MBUF;
}

static inline bool
device_sums(const struct conn *conn)
{
	const struct stack_config *config = &conn->stack->config;
	return config->tx_tcp_checksum &&
	       !config->refused.checksum[address_family(conn->head.remote_address)];
}

/* m has the segment's payload. */
static ALWAYS_INLINE enum built
finish(struct conn *conn, const struct tcp_emit *emit, struct rte_mbuf *m, struct rte_mbuf **out)
{
	struct stack *stack = conn->stack;
	counter_add(&stack->counters.retransmits, emit->retransmit);
	counter_add(&stack->counters.resets_sent, (emit->head.flags & TCP_RST) != 0);
	stack->payload.writes += emit->head.payload_len > 0;
	bool offload = emit->head.payload_len >= OFFLOAD_PAYLOAD_MIN && device_sums(conn);
	write_headers(stack, m, peer_of(conn), &emit->head,
		      offload ? PACKET_SUM_OFFLOADED : PACKET_SUM_COMPLETE);
	if (!neighbour_resolve_conn(conn, m))
		return BUILT_NOTHING;
	*out = m;
	return BUILT_FRAME;
}

/* Copies one segment into an mbuf of its own. */
static enum built
build_segment(struct conn *conn, const struct tcp_emit *emit, struct rte_mbuf **out)
{
	struct rte_mbuf *m = rte_pktmbuf_alloc(conn->stack->config.pool);
	if (unlikely(m == NULL))
		return refuse(conn, emit);
	conn_copy_queued(conn, emit->from, emit->head.payload_len,
			 (uint8_t *)m->buf_addr + CHUNK_PAYLOAD_OFFSET);
	return finish(conn, emit, m, out);
}

/* m and the mbufs behind it have the payload of several segments, and nothing else. */
static enum built
finish_long(struct conn *conn, const struct tcp_emit *emit, struct rte_mbuf *m,
	    struct rte_mbuf **out)
{
	struct stack *stack = conn->stack;
	struct stack_segmentation *device = &stack->config.segmentation;
	uint16_t mss = conn->tcp.snd_mss;
	write_headers(stack, m, peer_of(conn), &emit->head, PACKET_SUM_SEGMENTED);
	m->tso_segsz = mss;
	stack->payload.writes++;
	if (unlikely(!device->prepare(device->device, m))) {
		device->mbufs_max = 0;
		rte_pktmbuf_free(m); /* retransmission sends ordinary segments */
		return BUILT_NOTHING;
	}
	counter_add(&stack->counters.tx_segmented, 1);
	counter_add(&stack->counters.tx_packets, (emit->head.payload_len - 1u) / mss);
	if (!neighbour_resolve_conn(conn, m))
		return BUILT_NOTHING;
	*out = m;
	return BUILT_LONG;
}

/* The payload of a long frame, before it is built: copied bytes, then pinned ones, then copied ones
 * again. */
struct long_plan {
	uint32_t max;  /* bytes in all */
	uint32_t room; /* for copied bytes in an mbuf */
	uint16_t mbufs;
	struct pin *pin;    /* NULL: all are copied */
	uint32_t pinned_at; /* where the pinned bytes begin in the payload */
	struct span pinned;
};

static uint16_t
pieces_of(size_t len, uint32_t piece)
{
	return (uint16_t)((len + piece - 1) / piece);
}

/* Plans to attach the chunk in which the first segment ends, if that is worth it. One mbuf has the
 * headers and what comes before, another one what follows. Retransmissions are copied, so that they
 * pass even if the device cannot read some memory. */
static void
plan_zero_copy(struct conn *conn, const struct tcp_emit *emit, struct long_plan *plan)
{
	const struct stack_segmentation *device = &conn->stack->config.segmentation;
	if (!device->zero_copy || device->mbufs_max < 3 || emit->retransmit)
		return;
	uint32_t last = emit->from + emit->head.payload_len - 1;
	struct chunk *c = conn_chunk_at(conn, last);
	if (c->kind == CHUNK_BYTES || ((conn->flags & CONN_REPLICATES) && !c->lasting))
		return;
	uint32_t inside = RTE_MIN(conn->tx_front + last - c->position + 1, emit->head.payload_len);
	uint32_t skip = conn->tx_front + last + 1 - inside - c->position;
	if (c->len - skip <= plan->room || (plan->pin = pin_of(conn->stack, c)) == NULL)
		return;
	uint32_t len = RTE_MIN(c->len - skip, (device->mbufs_max - 2u) * ATTACHED_MAX);
	plan->pinned_at = emit->head.payload_len - inside;
	plan->max = RTE_MIN(plan->max, plan->pinned_at + len + plan->room);
	plan->pinned = (struct span){c->at + skip, RTE_MIN(len, plan->max - plan->pinned_at)};
	plan->mbufs = (uint16_t)(pieces_of(plan->pinned.len, ATTACHED_MAX) + 2);
}

static struct long_plan
plan_long(struct conn *conn, const struct tcp_emit *emit)
{
	const struct stack_config *config = &conn->stack->config;
	struct long_plan plan = {.max = RTE_MIN(LONG_PAYLOAD_MAX, conn_sendable(conn) - emit->from),
				 .room = rte_pktmbuf_data_room_size(config->pool) -
					 CHUNK_PAYLOAD_OFFSET};
	plan_zero_copy(conn, emit, &plan);
	if (plan.pin == NULL) {
		plan.max = RTE_MIN(plan.max, config->segmentation.mbufs_max * plan.room);
		plan.mbufs = pieces_of(plan.max, plan.room);
	}
	return plan;
}

/* Puts the payload into the first of the mbufs, chains those, and returns how many they are. */
static uint16_t
fill_long(struct conn *conn, const struct tcp_emit *emit, const struct long_plan *plan,
	  struct rte_mbuf **mbufs)
{
	uint32_t len = emit->head.payload_len;
	uint32_t pinned_end = RTE_MIN(len, plan->pinned_at + (uint32_t)plan->pinned.len);
	uint16_t used = 0;
	for (uint32_t at = 0; at < len; at += mbufs[used++]->data_len) {
		struct rte_mbuf *m = mbufs[used];
		if (used > 0)
			mbufs[used - 1]->next = m;
		if (used > 0 && at < pinned_end) {
			pin_attach(plan->pin, m,
				   (struct span){plan->pinned.at + (at - plan->pinned_at),
						 RTE_MIN(ATTACHED_MAX, pinned_end - at)});
			continue;
		}
		m->data_off = CHUNK_PAYLOAD_OFFSET;
		m->data_len = (uint16_t)(at < pinned_end ? plan->pinned_at
							 : RTE_MIN(plan->room, len - at));
		conn_copy_queued(conn, emit->from + at, m->data_len,
				 rte_pktmbuf_mtod(m, uint8_t *));
	}
	mbufs[0]->nb_segs = used;
	return used;
}

/* Adds to emit the segments behind it, as many as may leave and fit into one frame. */
static enum built
build_long(struct conn *conn, struct tcp_emit *emit, struct rte_mbuf **out)
{
	struct stack *stack = conn->stack;
	struct rte_mbuf *mbufs[STACK_FRAME_MBUFS_MAX];
	struct long_plan plan = plan_long(conn, emit);
	if (unlikely(rte_pktmbuf_alloc_bulk(stack->config.pool, mbufs, plan.mbufs) != 0))
		return build_segment(conn, emit, out);
	if (tcp_lengthen(&conn->tcp, conn_sendable(conn), plan.max - emit->head.payload_len,
			 stack->now_us, emit) == 0) {
		rte_pktmbuf_free_bulk(mbufs, plan.mbufs);
		return build_segment(conn, emit, out);
	}
	uint16_t used = fill_long(conn, emit, &plan, mbufs);
	rte_pktmbuf_free_bulk(mbufs + used, plan.mbufs - used);
	counter_add(&stack->counters.tx_zero_copy, plan.pin != NULL);
	return finish_long(conn, emit, mbufs[0], out);
}

/* Retransmissions are ordinary segments, so they pass a device that drops long frames. New data
 * follows them in that form until the window has grown again, or each frame would cost a timeout.
 * ssthresh is at its maximum before the first loss. */
static bool
avoids_long(const struct conn *conn)
{
	const struct cc *cc = &conn->tcp.cc;
	return conn->stack->config.segmentation.may_drop &&
	       RTE_MAX(cc->cwnd, cc->ssthresh) < RECOVERED_SEGMENTS * cc->mss;
}

/* For a segment that does not lie in a chunk as it has to leave. */
static enum built
build_copy(struct conn *conn, struct tcp_emit *emit, struct rte_mbuf **out)
{
	const struct stack *stack = conn->stack;
	uint16_t len = emit->head.payload_len;
	if (stack_segments(stack) && len == conn->tcp.snd_mss && len >= LONG_MSS_MIN &&
	    !stack->scarce_mbufs && !avoids_long(conn) &&
	    !stack->config.refused.segmentation[address_family(conn->head.remote_address)])
		return build_long(conn, emit, out);
	enum built built = build_segment(conn, emit, out);
	return built == BUILT_FRAME && len == conn->tcp.snd_mss ? BUILT_FULL : built;
}

/* Gives m the headers of model, for the segment that begins at seq. */
static inline void
copy_headers(struct rte_mbuf *m, const struct rte_mbuf *model, tcp_seq seq)
{
	const size_t from = CHUNK_PAYLOAD_OFFSET - RUN_HEADERS_MAX;
	memcpy((uint8_t *)m->buf_addr + from, (const uint8_t *)model->buf_addr + from,
	       RUN_HEADERS_MAX);
	m->data_off = model->data_off;
	m->pkt_len = m->data_len = model->data_len;
	m->tx_offload = model->tx_offload;
	m->ol_flags = model->ol_flags;
	m->packet_type = model->packet_type;
	store_be32(rte_pktmbuf_mtod_offset(m, uint8_t *, ETHER_SIZE + model->l3_len + TCP_SEQ_AT),
		   seq);
}

/* Does what a device with the offload would do. */
static void
complete_checksum(struct rte_mbuf *m)
{
	uint16_t l3_end = (uint16_t)(ETHER_SIZE + m->l3_len);
	uint8_t *tcp = rte_pktmbuf_mtod_offset(m, uint8_t *, l3_end);
	checksum_store(tcp + TCP_CHECKSUM_AT, checksum_add(0, tcp, m->data_len - l3_end));
	m->ol_flags = 0;
}

/* Builds full segments behind that of emit, at most share and room, and returns how many. They
 * differ only in their sequence number: the last one of the queue, with PSH, is not among them. */
static NOINLINE uint16_t
build_run(struct conn *conn, struct tcp_emit *emit, struct rte_mbuf **out, uint32_t share,
	  uint32_t room)
{
	struct stack *stack = conn->stack;
	const uint16_t mss = conn->tcp.snd_mss;
	uint32_t from = emit->from + mss, queued = conn_sendable(conn);
	if (queued <= from)
		return 0;
	uint32_t max = RTE_MIN(share, room);
	max = RTE_MIN(max, RTE_MIN(queued - from - 1, (uint32_t)UINT16_MAX - mss) / mss);
	if (max < 2 || rte_pktmbuf_alloc_bulk(stack->config.pool, out, max) != 0)
		return 0;
	struct tcp_segment head = emit->head;
	uint16_t count =
		(uint16_t)(tcp_lengthen(&conn->tcp, queued, max * mss, stack->now_us, emit) / mss);
	rte_pktmbuf_free_bulk(out + count, max - count);
	if (count == 0)
		return 0;
	head.seq += mss;
	write_headers(stack, out[0], peer_of(conn), &head, PACKET_SUM_OFFLOADED);
	/* Each header is written while the next payload arrives from memory. */
	for (uint32_t i = 0; i < count; i++) {
		if (i > 0)
			copy_headers(out[i], out[0], head.seq + i * mss);
		conn_copy_queued(conn, from + i * mss, mss,
				 (uint8_t *)out[i]->buf_addr + CHUNK_PAYLOAD_OFFSET);
	}
	if (!device_sums(conn))
		for (uint16_t i = 0; i < count; i++)
			complete_checksum(out[i]);
	stack->payload.writes += count;
	return count;
}

static __rte_cold void
limit_syn(struct conn *conn, struct tcp_segment *syn)
{
	struct flow flow;
	stack_flow_key(conn, &flow);
	neighbour_limit_mss(conn->stack, flow, &syn->options.mss);
}

/* Adds to emit what leaves in the same frame. */
static inline enum built
build(struct conn *conn, struct tcp_emit *emit, struct rte_mbuf **out)
{
	uint16_t len = emit->head.payload_len;
	struct rte_mbuf *m;
	if (len == 0) {
		m = rte_pktmbuf_alloc(conn->stack->config.control);
		if (unlikely(m == NULL))
			return refuse(conn, emit);
		if (unlikely(emit->head.flags & TCP_SYN))
			limit_syn(conn, &emit->head);
	} else {
		m = conn_chunk_exactly(conn, emit->from, len);
		if (m == NULL || rte_mbuf_refcnt_read(m) != 1)
			return build_copy(conn, emit, out);
		rte_mbuf_refcnt_set(m, 2);
		chunk_of(m)->sealed = true;
	}
	return finish(conn, emit, m, out);
}

/* Off the dirty list: arm its timer, or take it out of the tables. */
static void
settle(struct conn *conn, uint8_t events)
{
	conn->flags &= (uint16_t)~CONN_ON_DIRTY;
	if (conn->tcp.state == TCP_CLOSED || conn->tcp.state == TCP_TIME_WAIT) {
		uint8_t end = conn->head.end != 0 ? conn->head.end
			      : events != 0       ? events
						  : TCP_EVENT_CLOSED;
		counter_add(&conn->stack->counters.timeouts, (end & TCP_EVENT_TIMEOUT) != 0);
		stack_conn_end(conn, end);
		return;
	}
	if (unlikely(events & TCP_EVENT_TROUBLE))
		neighbour_doubt(conn);
	stack_conn_rearm(conn);
}

static uint16_t
output_control(struct stack *stack, struct rte_mbuf **out, uint16_t max)
{
	uint16_t count = 0;
	while (count < max && stack->control_count > 0) {
		out[count++] = stack->control[stack->control_first];
		stack->control_first = (stack->control_first + 1) % STACK_CONTROL_MAX;
		stack->control_count--;
	}
	return count;
}

/* The first connection has had its share and has more to send: others come first. An urgent one
 * lets only one of them pass, so that it has every other share; while only urgent ones are asked
 * (flags), none. */
static void
let_others_pass(struct stack *stack, struct conn *conn, uint16_t flags)
{
	struct conn *next = STAILQ_NEXT(conn, dirty_link);
	if (next == NULL || (next->flags & flags) != flags)
		return;
	STAILQ_REMOVE_HEAD(&stack->dirty, dirty_link);
	if (conn->flags & CONN_URGENT)
		STAILQ_INSERT_AFTER(&stack->dirty, next, conn, dirty_link);
	else
		STAILQ_INSERT_TAIL(&stack->dirty, conn, dirty_link);
}

/* The last of count frames is a long one, and takes the place of those that it replaces. */
static uint16_t
places_left(const struct conn *conn, const struct tcp_emit *emit, uint16_t count, uint16_t max)
{
	uint32_t taken = emit->head.payload_len / conn->tcp.snd_mss;
	return max > count + taken ? (uint16_t)(max - taken) : count;
}

/* Sends for dirty connections, from the first on, as long as they have all these flags. Returns how
 * many frames there are. A long one is the whole share of its connection. */
static uint16_t
output_conns(struct stack *stack, struct rte_mbuf **out, uint16_t count, uint16_t max,
	     uint16_t flags)
{
	struct conn *conn;
	uint64_t now_us = stack->now_us;
	while (count < max && (conn = STAILQ_FIRST(&stack->dirty)) != NULL &&
	       (conn->flags & flags) == flags) {
		struct tcp_emit emit;
		uint8_t events = 0;
		bool more = true;
		tcp_set_unread(&conn->tcp, conn_backlog(conn));
		for (unsigned left = FRAMES_IN_A_ROW; more && count < max && left > 0; left--) {
			more = tcp_output(&conn->tcp, conn_sendable(conn), now_us, &emit, &events);
			if (!more)
				break;
			enum built built = build(conn, &emit, &out[count]);
			if (unlikely(built == BUILT_NO_MBUF)) {
				let_others_pass(stack, conn, flags);
				return count;
			}
			count = (uint16_t)(count + (built != BUILT_NOTHING));
			if (unlikely(built == BUILT_LONG)) {
				max = places_left(conn, &emit, count, max);
				left = 1;
			}
			if (unlikely(built == BUILT_FULL)) {
				uint16_t run =
					build_run(conn, &emit, out + count, left - 1, max - count);
				count = (uint16_t)(count + run);
				left -= run;
			}
			more = tcp_may_have_more(&conn->tcp, conn_sendable(conn));
		}
		if (more) {
			let_others_pass(stack, conn, flags);
			continue;
		}
		STAILQ_REMOVE_HEAD(&stack->dirty, dirty_link);
		settle(conn, events);
	}
	return count;
}

static void
count_sent(struct stack *stack, struct rte_mbuf *const *out, uint16_t count)
{
	uint64_t bytes = 0;
	for (size_t i = 0; i < count; i++)
		bytes += out[i]->pkt_len;
	counter_add(&stack->counters.tx_packets, count);
	counter_add(&stack->counters.tx_bytes, bytes);
}

uint16_t
stack_output_urgent(struct stack *stack, struct rte_mbuf **out, uint16_t max, uint64_t now_us)
{
	stack->now_us = now_us;
	if (unlikely(!STAILQ_EMPTY(&stack->layers.dirty)))
		layers_send(stack, CONN_URGENT);
	uint16_t count = output_conns(stack, out, 0, max, CONN_URGENT);
	count_sent(stack, out, count);
	return count;
}

uint16_t
stack_output(struct stack *stack, struct rte_mbuf **out, uint16_t max, uint64_t now_us)
{
	stack->now_us = now_us;
	if (unlikely(!STAILQ_EMPTY(&stack->layers.dirty)))
		layers_send(stack, 0);
	uint16_t count = output_control(stack, out, max);
	count = output_conns(stack, out, count, max, 0);
	if (count < max) /* neighbour requests of the last connections */
		count = (uint16_t)(count +
				   output_control(stack, out + count, (uint16_t)(max - count)));
	count_sent(stack, out, count);
	return count;
}
