/* app/net/tcp/stack_input.c - frames in: check, find the connection, feed its TCP machine.
 *
 *     burst of <= STACK_BURST_MAX --> packet_parse() each --> flow lookup of all that were not
 *         here lately --> prefetch, twice --> tcp_input() each
 *
 * Long segments that follow each other in the burst and in their flow, with equal headers, are a
 * run. Only the first is parsed, and the others are compared with it. Their mbufs are chained as in
 * a frame of LRO, so they share one lookup and one tcp_input().
 *
 * The passes hide one another's cache misses. A connection is never freed in here, so what the
 * lookup found stays valid for the burst; a flow that was not found is looked up once more, because
 * an earlier segment of the burst may have opened it.
 */
#include <string.h>

#include <rte_prefetch.h>

#include "app/net/tcp/chunk.h"
#include "app/net/tcp/stack_internal.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"
#include "proto/inet/cookie.h"
#include "proto/inet/isn.h"

#define PREFETCH_AHEAD 4 /* frames: a header arrives while those before it are checked */

#define RUN_PAYLOAD_MIN 512 /* bytes of a segment that joins a run */

#define CONNS_AHEAD 3u /* segments; the processor drops prefetches if they come all at once */
#define CONN_FRONT  ((size_t)128) /* the bytes that prefetch_conn() reads */
static_assert(offsetof(struct conn, tx_first) < CONN_FRONT, "it is prefetched first");

struct burst {
	uint16_t count; /* TCP segments; a run counts as one */
	uint64_t runs;  /* a bit for each of them that is a run */
	struct rte_mbuf *mbufs[STACK_BURST_MAX];
	struct packet packets[STACK_BURST_MAX];
	struct flow keys[STACK_BURST_MAX];
	hash_sig_t hashes[STACK_BURST_MAX];
	void *found[STACK_BURST_MAX];
};

/* ---- segments without a connection ---- */

static void
refuse(struct stack *stack, const struct packet *packet)
{
	struct tcp_segment reset;
	if (!tcp_reset_for(&packet->segment, &reset))
		return;
	bool is_free = packet->at_service && atomic_load(&stack->config.service->resets_are_free);
	if (!is_free && !icmp_allow(&stack->reset_bucket, &stack->prng, stack->now_us)) {
		counter_add(&stack->counters.resets_limited, 1); /* ATTACKS.md 32 */
		return;
	}
	counter_add(&stack->counters.resets_sent, 1);
	stack_reply_segment(stack, packet, &reset);
}

/* For a segment at the service address that has no connection. Returns whether it may open one. The
 * control lcore's ports are closed there. */
static bool
service_admits(struct stack *stack, const struct packet *packet)
{
	struct service_shared *service = stack->config.service;
	enum service_mode mode = atomic_load(&service->mode);
	bool has_clients = stack->config.self != 0;
	if (mode == SERVICE_SERVES && has_clients)
		return true;
	if (mode == SERVICE_SERVES || mode == SERVICE_REFUSES)
		refuse(stack, packet);
	else if (has_clients)
		service_note_syn(&service->tables[stack->config.self - 1].syns, packet);
	return false;
}

/* timed: the peer sends timestamps; else our timestamp offset is not needed. */
static struct cookie_secret
secret_for(const struct stack *stack, const struct flow *key, bool timed)
{
	const uint64_t *s = stack->config.secret;
	return (struct cookie_secret){.key = {s[0], s[1]},
				      .ts_offset = timed ? isn_ts_offset(s, key) : 0};
}

/* Too many connections are half open: the SYN gets a cookie, and no state is kept (ATTACKS.md
 * 1). */
static void
answer_with_cookie(struct stack *stack, const struct packet *packet, const struct flow *key)
{
	struct tcp_segment answer;
	struct cookie_secret secret = secret_for(stack, key, packet->segment.options.has_timestamp);
	cookie_answer(&secret, key, stack_tcp_config(stack, key), &packet->segment, stack->now_us,
		      &answer);
	neighbour_limit_mss(stack, *key, &answer.options.mss);
	counter_add(&stack->counters.cookies_sent, 1);
	stack->cookies_until_us = stack->now_us + 2 * COOKIE_TICK_US;
	stack_reply_segment(stack, packet, &answer);
}

/* An ACK may complete a SYN-cookie handshake, if a cookie was sent recently (ATTACKS.md 2). Then
 * *syn is what the cookie says of the SYN. */
static bool
returns_cookie(struct stack *stack, const struct tcp_segment *s, const struct flow *key,
	       struct tcp_segment *syn)
{
	if (stack->now_us >= stack->cookies_until_us ||
	    (s->flags & (TCP_ACK | TCP_SYN | TCP_RST)) != TCP_ACK)
		return false;
	struct cookie_secret secret = secret_for(stack, key, s->options.has_timestamp);
	bool is_good = cookie_check(&secret, key, s, stack->now_us, syn) == COOKIE_GOOD;
	counter_add(&stack->counters.cookies_bad, !is_good);
	return is_good;
}

static void
open_passive(struct conn *conn, const struct flow *key, const struct tcp_segment *syn, tcp_seq iss)
{
	struct stack *stack = conn->stack;
	conn->flags |= CONN_PASSIVE;
	tcp_open_passive(&conn->tcp, stack_tcp_config(stack, key), syn, iss, stack->now_us);
	tcp_set_ts_offset(&conn->tcp, isn_ts_offset(stack->config.secret, key));
}

/* For a segment without a connection. NULL: it has no cookie, or there is no room. */
static struct conn *
open_from_cookie(struct stack *stack, const struct tcp_segment *s, const struct flow *key,
		 void *user)
{
	struct tcp_segment syn;
	if (!returns_cookie(stack, s, key, &syn))
		return NULL;
	struct conn *conn = stack_conn_new(stack, key, user);
	if (conn == NULL)
		return NULL;
	counter_add(&stack->counters.cookies_good, 1);
	open_passive(conn, key, &syn, s->ack - 1);
	return conn;
}

/* After a stall, a SYN and its repetition are both in the queue. If the first gets a cookie and the
 * second a half-open connection, the peer acknowledges the cookie. Returns whether that has
 * happened: the connection then has the cookie's numbers, and the segment must come in again. */
static __rte_cold bool
switch_to_cookie(struct conn *conn, const struct packet *packet)
{
	const struct flow key = packet->flow;
	struct tcp_segment syn;
	if ((conn->flags & CONN_PASSIVE) == 0 || packet->segment.seq != conn->tcp.rcv_nxt ||
	    !returns_cookie(conn->stack, &packet->segment, &key, &syn))
		return false;
	counter_add(&conn->stack->counters.cookies_good, 1);
	open_passive(conn, &key, &syn, packet->segment.ack - 1);
	return true;
}

/* RFC 9293 3.10.7.2 (LISTEN) and 3.10.7.1 (CLOSED). iss_floor: not 0 when TIME-WAIT is reopened. */
static void
input_unknown(struct stack *stack, const struct packet *packet, const struct flow *key,
	      tcp_seq iss_floor)
{
	const struct tcp_segment *s = &packet->segment;
	const struct listener *l = stack_listener(stack, key->remote, key->local_port);
	if (l == NULL)
		counter_add(&stack->counters.no_listener, 1);
	if (l == NULL || (s->flags & TCP_ACK)) {
		refuse(stack, packet);
		return;
	}
	/* SYN with FIN is treated as a SYN (ATTACKS.md 35); anything else without SYN is
	 * dropped. */
	if ((s->flags & (TCP_RST | TCP_SYN)) != TCP_SYN) {
		counter_add(&stack->counters.tcp[TCP_DROP_CLOSED], 1);
		return;
	}
	if (stack->half_open >= stack->config.half_open_max || stack->short_of_mbufs) {
		answer_with_cookie(stack, packet, key);
		return;
	}
	struct conn *conn = stack_conn_new(stack, key, l->user);
	if (conn == NULL)
		return; /* the peer tries again (ATTACKS.md 1) */
	tcp_seq iss = isn_generate(stack->config.secret, key, stack->now_us);
	if (iss_floor != 0 && seq_lt(iss, iss_floor))
		iss = iss_floor;
	stack_conn_half_open(conn);
	open_passive(conn, key, s, iss);
	stack_conn_dirty(conn);
}

static unsigned
shared_index(struct address remote)
{
	return remote.bytes[sizeof(remote.bytes) - 1] % STACK_SHARED_MAX;
}

/* Behind a NAT a port soon belongs to another connection, whose numbers and timestamps may be lower
 * than those in TIME-WAIT. It answers our ACK of its SYN with a RST, and its next SYN comes from
 * yet another port, where the same may happen: then it waits for a second. So an address that has
 * sent such a RST may reopen any of its ports at once. An old duplicate must not: it would take the
 * place of a SYN that is under way. Its timestamp is a little lower than the last one, that of
 * another host lies anywhere.
 *
 * RFC 9293 3.6.1 allows that if our numbers are above the old ones. They are by more than the
 * largest window, so that no old segment has an ACK that counts (RFC 5961 5). */
static bool
is_of_shared_address(const struct stack *stack, const struct tcp_segment *s,
		     const struct tcp_time_wait *w, struct address remote)
{
	const struct shared_address *a = &stack->shared[shared_index(remote)];
	if ((s->flags & (TCP_SYN | TCP_ACK | TCP_RST)) != TCP_SYN ||
	    !address_equal(a->address, remote) || stack->now_us >= a->until_us)
		return false;
	return w->timestamps && s->options.has_timestamp &&
	       w->ts_recent - s->options.ts_value > STACK_DUPLICATE_MS;
}

/* A SYN takes the place of a connection in TIME-WAIT. Our numbers begin above its: by ahead, or
 * more. */
static void
reopen(struct stack *stack, const struct packet *packet, const struct flow *key,
       struct time_wait *w, uint32_t ahead)
{
	tcp_seq floor = w->tcp.snd_nxt + ahead;
	stack_time_wait_remove(stack, w);
	input_unknown(stack, packet, key, floor != 0 ? floor : 1);
}

static void
input_time_wait(struct stack *stack, const struct packet *packet, const struct flow *key,
		struct time_wait *w)
{
	struct tcp_segment reply;
	if (is_of_shared_address(stack, &packet->segment, &w->tcp, key->remote)) {
		reopen(stack, packet, key, w, (TCP_WINDOW_UNSCALED << TCP_WSCALE_MAX) + 1);
		return;
	}
	switch (tcp_time_wait_input(&w->tcp, stack_tcp_config(stack, key), &packet->segment,
				    stack->now_us, &reply)) {
	case TCP_TIME_WAIT_ACK:
		stack_reply_segment(stack, packet, &reply);
		break;
	case TCP_TIME_WAIT_REOPEN:
		reopen(stack, packet, key, w, 1);
		break;
	case TCP_TIME_WAIT_END:
		if ((packet->segment.flags & TCP_RST) && w->tcp.syn_answered)
			stack->shared[shared_index(key->remote)] = (struct shared_address){
				key->remote, stack->now_us + STACK_SHARED_US};
		stack_time_wait_remove(stack, w);
		break;
	case TCP_TIME_WAIT_DROP:
		counter_add(&stack->counters.tcp[TCP_DROP_SEQ], 1);
		break;
	}
}

/* ---- segments of a connection ---- */

static void
report_events(struct conn *conn, const struct packet *packet, uint8_t events)
{
	struct stack *stack = conn->stack;
	if (events & TCP_EVENT_ESTABLISHED) {
		bool passive = (conn->flags & CONN_PASSIVE) != 0;
		stack_conn_not_half_open(conn);
		if (conn_is_at_service(conn))
			service_conn_established(conn, packet);
		if (passive && !(stack_source_allows(conn) && layers_accept(conn)))
			return;
		_Atomic uint64_t *counter =
			passive ? &stack->counters.accepted : &stack->counters.connected;
		counter_add(counter, 1);
		stack_conn_ready(conn, passive ? CONN_ACCEPTED : CONN_CONNECTED);
	}
	if (events & TCP_EVENT_FIN)
		stack_conn_ready(conn, CONN_PEER_DONE);
	/* How it ended is remembered; stack_output() takes the connection out of the tables. */
	conn->head.end |= events & (TCP_EVENT_RESET | TCP_EVENT_REFUSED);
}

static inline void
count_payload(struct conn *conn, const struct tcp_accept *accept)
{
	struct stack_payload *p = &conn->stack->payload;
	p->in += accept->take;
	p->acked += accept->acked;
	p->reads += accept->take > 0;
	if (unlikely(conn->flags & CONN_REPLICATES)) {
		p->replica_in += accept->take;
		p->replica_acked += accept->acked;
	}
}

/* True: while mbufs are scarce, a client whose bytes are not read, because it is parked, has to
 * send more of them again. Links that we opened carry replication. */
static bool
has_to_wait(const struct conn *conn, const struct tcp_segment *s)
{
	return (conn->flags & CONN_PASSIVE) && conn->tcp.unread > conn->stack->share &&
	       s->payload_len > 0 && (s->flags & (TCP_ACK | TCP_SYN | TCP_RST)) == TCP_ACK;
}

/* TCP takes one run of a segment (tcp.h "First bytes win"). What lies behind it, in a segment that
 * covers bytes received before, is a segment of its own: returns a copy of that payload, and
 * *packet describes it; NULL: nothing is left, or there is no mbuf. */
static struct rte_mbuf *
rest_of(struct conn *conn, struct rte_mbuf *m, struct packet *packet,
	const struct tcp_accept *accept)
{
	uint16_t used = (uint16_t)(accept->skip + accept->take);
	if (used == packet->segment.payload_len)
		return NULL;
	uint32_t from = (uint32_t)packet->payload_offset + used;
	packet->payload_offset = 0;
	packet->payload_len = (uint16_t)(packet->payload_len - used);
	packet->segment.payload_len = (uint16_t)(packet->segment.payload_len - used);
	packet->segment.seq += used;
	return rte_pktmbuf_copy(m, conn->stack->config.pool, from, packet->payload_len);
}

/* Takes ownership of m. Returns what has to come in next: m again, its rest_of(), or NULL. */
static struct rte_mbuf *
input_conn(struct conn *conn, struct rte_mbuf *m, struct packet *packet)
{
	struct stack *stack = conn->stack;
	struct tcp_accept accept;
	struct rte_mbuf *rest = NULL;
	enum tcp_drop drop;
	if (unlikely(stack->scarce_mbufs) && has_to_wait(conn, &packet->segment))
		drop = tcp_input_no_room(&conn->tcp, &packet->segment, stack->now_us, &accept);
	else
		drop = tcp_input(&conn->tcp, &packet->segment, stack->now_us, &accept);
	if (unlikely(drop == TCP_DROP_HANDSHAKE) && switch_to_cookie(conn, packet))
		return m;
	counter_add(&stack->counters.tcp[drop], 1);
	count_payload(conn, &accept);
	if (accept.acked > 0) {
		conn_release_acked(conn, accept.acked);
		stack_conn_ready(conn, CONN_WRITABLE);
	}
	if (accept.events & ~(unsigned)TCP_EVENT_ACKED)
		report_events(conn, packet, accept.events);
	if (accept.take > 0 && (conn->flags & CONN_ENDED) == 0) {
		uint16_t offset = packet->payload_offset;
		if (unlikely(accept.take != packet->segment.payload_len))
			rest = rest_of(conn, m, packet, &accept);
		conn_keep(conn, m, offset, &accept);
		if (accept.at == 0)
			stack_conn_ready(conn, CONN_READABLE);
	} else {
		rte_pktmbuf_free(m);
	}
	stack_conn_dirty(conn);
	return rest;
}

/* The burst's lookup has found no connection. Returns one that has been opened since, or that the
 * segment's cookie opens. Otherwise it handles the segment. */
static struct conn *
input_stranger(struct stack *stack, const struct packet *packet, const struct flow *key)
{
	void *found = NULL;
	rte_hash_lookup_with_hash_data(stack->flows, key, flow_hash(stack, key), &found);
	if (found != NULL && !flow_is_time_wait(found))
		return found;
	if (key->at_service && !service_admits(stack, packet))
		return NULL;
	if (found != NULL) {
		input_time_wait(stack, packet, key, flow_time_wait(found));
		return NULL;
	}
	const struct listener *l = stack_listener(stack, key->remote, key->local_port);
	struct conn *conn =
		l != NULL ? open_from_cookie(stack, &packet->segment, key, l->user) : NULL;
	if (conn == NULL)
		input_unknown(stack, packet, key, 0);
	return conn;
}

/* Takes ownership of m. */
static void
input_segment(struct stack *stack, struct rte_mbuf *m, struct packet *packet,
	      const struct flow *key, void *found)
{
	if (unlikely(found == NULL || flow_is_time_wait(found)) &&
	    (found = input_stranger(stack, packet, key)) == NULL) {
		rte_pktmbuf_free(m);
		return;
	}
	while (m != NULL) /* as often as there are runs out of order, at most, and once more */
		m = input_conn(found, m, packet);
}

/* Returns whether the burst's run i comes in as one segment. Only the next bytes of a connection
 * do: others are answered and counted singly. */
static bool
admit_run(struct stack *stack, const struct burst *b, size_t i)
{
	const struct conn *conn = b->found[i];
	if (conn == NULL || flow_is_time_wait(conn) || stack->scarce_mbufs ||
	    !tcp_expects(&conn->tcp, &b->packets[i].segment))
		return false;
	counter_add(&stack->counters.tcp[TCP_KEPT], b->mbufs[i]->nb_segs - 1u);
	stack->payload.reads += b->mbufs[i]->nb_segs - 1u;
	return true;
}

/* Leaves m and *packet with the first segment of their run. Returns the others, which *of_rest
 * describes. */
static struct rte_mbuf *
cut_run(struct rte_mbuf *m, struct packet *packet, struct packet *of_rest)
{
	struct rte_mbuf *rest = m->next;
	rest->nb_segs = (uint16_t)(m->nb_segs - 1);
	rest->pkt_len = m->pkt_len - m->data_len;
	m->next = NULL;
	m->nb_segs = 1;
	m->pkt_len = m->data_len;
	packet->segment.payload_len = packet->payload_len =
		(uint16_t)(m->data_len - packet->payload_offset);
	*of_rest = *packet;
	of_rest->payload_offset = 0;
	of_rest->segment.payload_len = of_rest->payload_len = (uint16_t)rest->pkt_len;
	of_rest->segment.seq += packet->payload_len;
	return rest;
}

/* Fetches the headers and a small payload, since the checksum reads all of it. The hardware
 * prefetcher fetches the rest of a long one. */
static inline void
prefetch_frame(const struct rte_mbuf *m)
{
	const char *at = rte_pktmbuf_mtod(m, const char *);
	rte_prefetch0(at);
	rte_prefetch0(at + RTE_CACHE_LINE_SIZE);
	rte_prefetch0(at + (size_t)2 * RTE_CACHE_LINE_SIZE);
}

/* Chains to the burst's last segment the payloads of the next frames, as long as they follow it.
 * Returns how many of the count frames it has taken. */
static NOINLINE unsigned
join_run(struct stack *stack, struct burst *b, struct rte_mbuf **frames, unsigned count)
{
	struct packet *run = &b->packets[b->count - 1];
	struct rte_mbuf *first = b->mbufs[b->count - 1], *last = first;
	const uint8_t *model = rte_pktmbuf_mtod(first, const uint8_t *);
	const uint16_t offset = run->payload_offset, len = run->payload_len;
	uint32_t total = len, bytes = 0;
	unsigned taken = 0;
	if (first->nb_segs > 1 || (run->segment.flags & ~TCP_PSH) != TCP_ACK ||
	    run->segment.options.sack_count > 0)
		return 0;
	for (; taken < count && total + len <= UINT16_MAX; taken++, total += len) {
		struct rte_mbuf *m = frames[taken];
		const struct span frame = {rte_pktmbuf_mtod(m, const uint8_t *), m->data_len};
		if (m->nb_segs > 1 || !packet_follows(run, model, frame, stack_vouched(m), total))
			break;
		if (taken + PREFETCH_AHEAD < count)
			prefetch_frame(frames[taken + PREFETCH_AHEAD]);
		bytes += m->data_len;
		m->data_off = (uint16_t)(m->data_off + offset);
		m->data_len = len;
		last->next = m;
		last = m;
	}
	if (taken == 0)
		return 0;
	first->nb_segs = (uint16_t)(1 + taken);
	first->data_len = (uint16_t)(offset + len);
	first->pkt_len = offset + total;
	run->segment.payload_len = run->payload_len = (uint16_t)total;
	b->runs |= UINT64_C(1) << (b->count - 1);
	counter_add(&stack->counters.rx_bytes, bytes);
	counter_add(&stack->counters.packet[PACKET_TCP], taken);
	return taken;
}

/* For a segment with RST or SYN. */
static __rte_cold void
prepare_control(struct stack *stack, const struct rte_mbuf *m, struct packet *packet)
{
	struct tcp_segment *s = &packet->segment;
	if (s->flags & TCP_RST)
		stack_keep_notice(stack, m, packet);
	else
		neighbour_limit_mss(stack, packet->flow, &s->options.mss);
}

/* Handles everything but TCP at once; TCP segments are collected. Returns whether a run may
 * begin with m. */
static bool
burst_add(struct stack *stack, struct burst *b, struct rte_mbuf *m)
{
	struct packet *packet = &b->packets[b->count];
	counter_add(&stack->counters.rx_bytes, m->pkt_len);
	/* A frame of the wire fits one mbuf, and is joined if a device scatters it all the same. A
	 * longer one has several TCP segments (segmentation.h), and stays as it is. */
	if (unlikely(m->nb_segs > 1) && rte_pktmbuf_linearize(m) < 0)
		counter_add(&stack->counters.rx_coalesced, 1);
	enum packet_kind kind = stack_parse(stack, m, packet);
	if (likely(kind == PACKET_TCP))
		counter_add(&stack->counters.packet[PACKET_TCP], 1);
	else if ((m = stack_input_other(stack, m, packet, kind)) == NULL)
		return false;
	if (unlikely(packet->segment.flags & (TCP_RST | TCP_SYN)))
		prepare_control(stack, m, packet);
	b->mbufs[b->count++] = m;
	return packet->payload_len >= RUN_PAYLOAD_MIN && kind == PACKET_TCP;
}

static inline void
prefetch_lines(const void *at, size_t size)
{
#pragma GCC unroll 8
	for (size_t line = 0; line < size; line += RTE_CACHE_LINE_SIZE)
		rte_prefetch0((const char *)at + line);
}

/* Asks the flow table for count segments at once; which: their places in the burst. */
static void
look_up(struct stack *stack, struct burst *b, const uint8_t *which, uint32_t count)
{
	const void *keys[STACK_BURST_MAX];
	hash_sig_t hashes[STACK_BURST_MAX];
	void *found[STACK_BURST_MAX];
	uint64_t hits = 0;
	for (unsigned i = 0; i < count; i++) {
		keys[i] = &b->keys[which[i]];
		hashes[i] = b->hashes[which[i]];
	}
	rte_hash_lookup_with_hash_bulk_data(stack->flows, keys, hashes, count, &hits, found);
	for (unsigned i = 0; i < count; i++) {
		if ((hits & (UINT64_C(1) << i)) == 0)
			continue;
		b->found[which[i]] = found[i];
		if (!flow_is_time_wait(found[i]))
			stack->recent[hashes[i] & stack->recent_mask] =
				(struct recent_flow){.key = b->keys[which[i]],
						     .conn = stack_conn_number(stack, found[i])};
	}
}

/* This is a pass of its own, because a load of both ports right after their stores would stall. */
static void
burst_hash(const struct stack *stack, struct burst *b)
{
	for (size_t i = 0, count = b->count; i < count; i++) {
		b->keys[i] = b->packets[i].flow;
		b->hashes[i] = flow_hash(stack, &b->keys[i]);
		rte_prefetch0(&stack->recent[b->hashes[i] & stack->recent_mask]);
	}
}

static void
burst_find(struct stack *stack, struct burst *b)
{
	uint8_t others[STACK_BURST_MAX];
	uint32_t count = 0;
	for (size_t i = 0, all = b->count; i < all; i++) {
		const struct recent_flow *r = &stack->recent[b->hashes[i] & stack->recent_mask];
		bool known = r->conn != 0 && memcmp(&r->key, &b->keys[i], sizeof(r->key)) == 0;
		b->found[i] = known ? &stack->conns[r->conn - 1] : NULL;
		if (!known)
			others[count++] = (uint8_t)i;
	}
	if (count > 0)
		look_up(stack, b, others, count);
	for (unsigned i = 0; i < b->count; i++) {
		if (b->found[i] == NULL)
			continue;
		if (flow_is_time_wait(b->found[i]))
			rte_prefetch0(flow_time_wait(b->found[i]));
		else
			prefetch_lines(b->found[i], CONN_FRONT);
	}
}

/* Fetches the rest of a connection, and what it points at: the oldest chunk, which this
 * segment most likely acknowledges, and the user's record. With a hundred thousand connections none
 * of that is in any cache when a segment arrives. */
static __rte_always_inline void
prefetch_conn(const struct stack *stack, const void *found)
{
	if (found == NULL || flow_is_time_wait(found))
		return;
	const struct conn *conn = found;
	prefetch_lines(RTE_PTR_ADD(conn, CONN_FRONT), sizeof(*conn) - CONN_FRONT);
	if (unlikely(conn->flags & CONN_LOWER)) {
		prefetch_lines(conn->head.user, LAYER_HOT_SIZE);
		if (conn->tx_first != NULL) /* a reply is soon written and encrypted in this mbuf */
			prefetch_lines(conn->tx_first, CHUNK_HOT_SIZE);
		return;
	}
	if (conn->tx_first != NULL)
		prefetch_lines(conn->tx_first, sizeof(struct rte_mbuf) + CHUNK_PRIVATE_SIZE);
	if (stack->config.user_size > 0 && conn->head.user != NULL)
		prefetch_lines(conn->head.user, stack->config.user_size);
}

uint16_t
stack_shed(struct stack *stack, struct rte_mbuf **packets, uint16_t count)
{
	if (likely(count < STACK_BURST_FULL || stack->half_open < stack->config.half_open_max))
		return count;
	DASSERT(count <= STACK_BURST_MAX);
	uint16_t left = 0, syns = 0, shed = 0;
	struct rte_mbuf *gone[STACK_BURST_MAX];
	for (uint16_t i = 0; i < count; i++)
		if (packet_looks_like_syn(rte_pktmbuf_mtod(packets[i], const uint8_t *),
					  packets[i]->data_len) &&
		    ++syns > STACK_SYNS_FULL)
			gone[shed++] = packets[i];
		else
			packets[left++] = packets[i];
	rte_pktmbuf_free_bulk(gone, shed);
	counter_add(&stack->counters.rx_packets, shed);
	counter_add(&stack->counters.syns_shed, shed);
	return left;
}

/* It is one copy for both callers, so that all that a small request needs is inlined here. */
static NOINLINE void
input_segments(struct stack *stack, struct burst *b, size_t first, size_t end)
{
	for (size_t i = first; i < end; i++) {
		if (i + CONNS_AHEAD < end)
			prefetch_conn(stack, b->found[i + CONNS_AHEAD]);
		input_segment(stack, b->mbufs[i], &b->packets[i], &b->keys[i], b->found[i]);
	}
}

static NOINLINE void
input_runs(struct stack *stack, struct burst *b)
{
	for (size_t i = 0; i < b->count; i++) {
		if (i + CONNS_AHEAD < b->count)
			prefetch_conn(stack, b->found[i + CONNS_AHEAD]);
		while ((b->runs >> i & 1) != 0 && b->mbufs[i]->nb_segs > 1 &&
		       !admit_run(stack, b, i)) {
			struct packet packet;
			struct rte_mbuf *rest = cut_run(b->mbufs[i], &b->packets[i], &packet);
			input_segments(stack, b, i, i + 1);
			b->mbufs[i] = rest;
			b->packets[i] = packet;
		}
		input_segments(stack, b, i, i + 1);
	}
}

static void
input_burst(struct stack *stack, struct rte_mbuf **packets, uint16_t count)
{
	struct burst b;
	b.count = 0;
	b.runs = 0;
	for (unsigned i = 0; i < PREFETCH_AHEAD && i < count; i++)
		prefetch_frame(packets[i]);
	for (unsigned i = 0; i < count; i++) {
		if (i + PREFETCH_AHEAD < count)
			prefetch_frame(packets[i + PREFETCH_AHEAD]);
		if (unlikely(burst_add(stack, &b, packets[i])))
			i += join_run(stack, &b, packets + i + 1, count - i - 1);
	}
	burst_hash(stack, &b);
	burst_find(stack, &b);
	for (size_t i = 0; i < CONNS_AHEAD && i < b.count; i++)
		prefetch_conn(stack, b.found[i]);
	if (likely(b.runs == 0))
		input_segments(stack, &b, 0, b.count);
	else
		input_runs(stack, &b);
}

void
stack_input(struct stack *stack, struct rte_mbuf **packets, uint16_t count, uint64_t now_us)
{
	stack->now_us = now_us;
	counter_add(&stack->counters.rx_packets, count);
	if (unlikely(stack->config.rx_checksums_ignored))
		for (uint16_t i = 0; i < count; i++)
			packets[i]->ol_flags &=
				~(RTE_MBUF_F_RX_IP_CKSUM_MASK | RTE_MBUF_F_RX_L4_CKSUM_MASK);
	for (uint16_t done = 0; done < count;) {
		uint16_t part = (uint16_t)(count - done);
		if (part > STACK_BURST_MAX)
			part = STACK_BURST_MAX;
		input_burst(stack, packets + done, part);
		done = (uint16_t)(done + part);
	}
	if (unlikely(!TAILQ_EMPTY(&stack->layers.ready)))
		layers_receive(stack);
}
