/* app/net/tcp/conn.c - a connection's byte queues.
 *
 * The receive side does not copy a payload that is read in the turn in which it has arrived: the
 * mbuf is trimmed to what the TCP machine accepted and handed on. A segment that has to wait is
 * copied behind the bytes before it if it fits into their mbuf. So two neighbours never fit into
 * one, and a sender of tiny segments pins at most twice the mbufs that its bytes need, in whatever
 * order they come (ATTACKS.md 18, 43).
 *
 * The send side is a list of chunks (chunk.h). Rejected: a ring of bytes per connection, which
 * costs its full size when idle and one more copy per reply.
 */
#include "app/net/tcp/conn.h"

#include <rte_memcpy.h>

#include "app/db/store/allocator.h"
#include "app/net/tcp/chunk.h"
#include "app/net/tcp/stack_internal.h"
#include "proto/base/assert.h"
#include "proto/base/compiler.h"
#include "proto/base/copy.h"
#include "proto/base/prefetch.h"
#include "proto/resp/writer.h"

#define SEGMENT_PREFETCH_MAX 2048 /* bytes; longer ones are jumbo frames */
#define HEAP_ROOM            3072 /* bytes: two full segments */
#define CHECK_MBUFS          32
/* Behind so many bytes in flight, the last chunk leaves as a copy, so that it can still be filled.
 * Otherwise each short write to a distant peer would keep an mbuf for a round trip. */
#define LONG_FLIGHT 4096u

uint32_t
conn_chunk_capacity(const struct conn *conn)
{
	uint32_t mss = conn->tcp.snd_mss;
	return mss < RESP_ROOM_MAX ? RESP_ROOM_MAX : mss;
}

/* A queue has got one more mbuf behind its first. A single turn can fill queues with the whole
 * pool, so shares cannot wait for the next stack_tick(). */
static inline void
count_queued(struct stack *stack)
{
	if (unlikely(++stack->mbufs_queued % CHECK_MBUFS == 0))
		stack_set_shares(stack);
}

static NOINLINE void
heap_free(const struct chunk *c)
{
	struct allocator *a = c->owner;
	a->release(a, c->object, c->len);
}

static ALWAYS_INLINE void
mbuf_free(struct rte_mbuf *m)
{
	if (unlikely(chunk_of(m)->kind == CHUNK_HEAP))
		heap_free(chunk_of(m));
	else
		rte_pktmbuf_free_seg(m); /* queues hold no chains */
}

static ALWAYS_INLINE void
chunk_free(struct rte_mbuf *m)
{
	struct chunk c = *chunk_of(m); /* a label is gone after its release */
	if (c.kind == CHUNK_REFERENCE || c.kind == CHUNK_LABEL)
		c.release(c.owner, c.object);
	if (c.kind != CHUNK_LABEL)
		mbuf_free(m);
}

/* ---- receive ---- */

/* Copies the payload of next behind that of m, and frees next. False: it does not fit. */
static bool
mbuf_join(struct rte_mbuf *m, struct rte_mbuf *next)
{
	if (rte_pktmbuf_tailroom(m) < next->data_len)
		return false;
	rte_memcpy(rte_pktmbuf_append(m, next->data_len), rte_pktmbuf_mtod(next, const void *),
		   next->data_len);
	rte_pktmbuf_free(next);
	return true;
}

/* Returns an empty mbuf that is of no pool, or NULL without memory. a may be NULL. */
static struct rte_mbuf *
heap_mbuf(struct allocator *a, uint16_t room)
{
	const size_t head = sizeof(struct rte_mbuf) + CHUNK_PRIVATE_SIZE;
	/* The allocator does not align to cache lines, as an mbuf needs it. */
	uint32_t size = (uint32_t)(RTE_CACHE_LINE_SIZE + head + room);
	void *memory = a != NULL ? a->alloc(a, size) : NULL;
	if (memory == NULL)
		return NULL;
	struct rte_mbuf *m = RTE_PTR_ALIGN_CEIL(memory, RTE_CACHE_LINE_SIZE);
	*m = (struct rte_mbuf){.buf_addr = (uint8_t *)m + head, .buf_len = room, .nb_segs = 1};
	*chunk_of(m) =
		(struct chunk){.kind = CHUNK_HEAP, .owner = a, .object = memory, .len = size};
	return m;
}

/* Acknowledged bytes cannot be dropped, and their client may be parked for ever. If they held the
 * last mbufs, the node would not even hear the command that ends the wait. Returns a copy of m,
 * which is freed; or m, if there is no memory. */
static NOINLINE struct rte_mbuf *
move_to_heap(struct conn *conn, struct rte_mbuf *m)
{
	struct allocator *a = conn->stack->config.allocator;
	struct rte_mbuf *copy = heap_mbuf(a, m->data_len > HEAP_ROOM ? m->data_len : HEAP_ROOM);
	if (copy == NULL) {
		conn->flags &= (uint16_t)~CONN_READS_ON;
		return m;
	}
	mbuf_join(copy, m);
	return copy;
}

static inline bool
receives_to_heap(const struct conn *conn)
{
	return conn->stack->short_of_mbufs || (conn->flags & CONN_READS_ON);
}

static ALWAYS_INLINE void
rx_link(struct conn *conn, struct rte_mbuf *m)
{
	chunk_of(m)->next = NULL;
	if (conn->rx_first == NULL) {
		conn->rx_first = m;
	} else {
		chunk_of(conn->rx_last)->next = m;
		count_queued(conn->stack);
	}
	conn->rx_last = m;
}

static ALWAYS_INLINE void
rx_append(struct conn *conn, struct rte_mbuf *m)
{
	conn->rx_bytes += m->data_len;
	/* Bytes that the reader has seen do not move. */
	if (conn->rx_first != NULL && mbuf_join(conn->rx_last, m))
		return;
	if (unlikely(receives_to_heap(conn)))
		m = move_to_heap(conn, m);
	rx_link(conn, m);
}

/* Returns an empty mbuf for the receive queue, or NULL. */
static struct rte_mbuf *
rx_mbuf(const struct conn *conn)
{
	const struct stack *stack = conn->stack;
	struct allocator *a = stack->config.allocator;
	struct rte_mbuf *m =
		receives_to_heap(conn) && a != NULL ? NULL : rte_pktmbuf_alloc(stack->config.pool);
	if (m == NULL)
		return heap_mbuf(a, HEAP_ROOM);
	chunk_of(m)->kind = CHUNK_BYTES;
	return m;
}

bool
conn_receive(struct conn *conn, struct span bytes)
{
	while (bytes.len > 0) {
		struct rte_mbuf *m = conn->rx_last;
		if (m == NULL || rte_pktmbuf_tailroom(m) == 0) {
			m = rx_mbuf(conn);
			if (m == NULL)
				return false;
			rx_link(conn, m);
		}
		uint16_t len = (uint16_t)RTE_MIN(bytes.len, rte_pktmbuf_tailroom(m));
		memcpy(rte_pktmbuf_mtod_offset(m, uint8_t *, m->data_len), bytes.at, len);
		rte_pktmbuf_append(m, len);
		conn->rx_bytes += len;
		bytes = (struct span){bytes.at + len, bytes.len - len};
	}
	return true;
}

bool
conn_move_first(struct conn *from, struct conn *to, struct span part)
{
	struct rte_mbuf *m = from->rx_first;
	if (chunk_of(m)->kind != CHUNK_BYTES)
		return false;
	from->rx_bytes -= m->data_len;
	from->rx_first = chunk_of(m)->next;
	if (from->rx_first == NULL)
		from->rx_last = NULL;
	stack_conn_dirty(from);
	m->data_off = (uint16_t)(part.at - (const uint8_t *)m->buf_addr);
	m->pkt_len = m->data_len = (uint16_t)part.len;
	rx_append(to, m);
	return true;
}

/* Joins m with the next mbuf of the list, if that has the bytes behind it. */
static void
ooo_join_next(struct conn *conn, struct rte_mbuf *m)
{
	struct chunk *c = chunk_of(m);
	struct rte_mbuf *next = c->next;
	if (next == NULL || c->position + m->data_len != chunk_of(next)->position)
		return;
	struct rte_mbuf *behind = chunk_of(next)->next;
	if (!mbuf_join(m, next))
		return;
	c->next = behind;
	if (behind == NULL)
		conn->ooo_last = m;
	conn->ooo_count--;
}

static void
ooo_insert(struct conn *conn, struct rte_mbuf *m)
{
	struct rte_mbuf *prev = NULL, *next = conn->ooo_first;
	uint32_t position = chunk_of(m)->position;
	if (next != NULL && seq_lt(chunk_of(conn->ooo_last)->position, position))
		next = conn->ooo_last; /* a whole window can arrive behind one lost segment */
	while (next != NULL && seq_lt(chunk_of(next)->position, position)) {
		prev = next;
		next = chunk_of(next)->next;
	}
	chunk_of(m)->next = next;
	if (next == NULL)
		conn->ooo_last = m;
	if (prev == NULL)
		conn->ooo_first = m;
	else
		chunk_of(prev)->next = m;
	conn->ooo_count++;
	ooo_join_next(conn, m);
	if (prev != NULL)
		ooo_join_next(conn, prev);
}

/* m has accepted payload and nothing else, from this offset of it on. */
static ALWAYS_INLINE void
keep_mbuf(struct conn *conn, struct rte_mbuf *m, const struct tcp_accept *accept, uint32_t offset)
{
	struct chunk *c = chunk_of(m);
	c->kind = CHUNK_BYTES;
	if (accept->at == 0) {
		rx_append(conn, m);
		return;
	}
	/* RCV.NXT did not move: the offset counts from it. */
	c->position = conn->tcp.rcv_nxt + accept->at + offset;
	ooo_insert(conn, m);
}

/* Takes a frame of several mbufs apart, and keeps those with accepted payload. That begins skip
 * bytes into the frame. */
static NOINLINE void
keep_chain(struct conn *conn, struct rte_mbuf *m, uint32_t skip, const struct tcp_accept *accept)
{
	uint32_t kept = 0;
	for (struct rte_mbuf *next; m != NULL; m = next) {
		uint32_t skipped = RTE_MIN(skip, m->data_len);
		uint32_t len = RTE_MIN(m->data_len - skipped, accept->take - kept);
		next = m->next;
		m->next = NULL;
		m->nb_segs = 1;
		m->data_off = (uint16_t)(m->data_off + skipped);
		m->pkt_len = m->data_len = (uint16_t)len;
		if (len > 0)
			keep_mbuf(conn, m, accept, kept);
		else
			rte_pktmbuf_free(m);
		skip -= skipped;
		kept += len;
	}
}

void
conn_keep(struct conn *conn, struct rte_mbuf *m, uint32_t offset, const struct tcp_accept *accept)
{
	if (unlikely(m->nb_segs > 1)) {
		keep_chain(conn, m, offset + accept->skip, accept);
	} else {
		rte_pktmbuf_adj(m, (uint16_t)(offset + accept->skip));
		rte_pktmbuf_trim(m, (uint16_t)(m->data_len - accept->take));
		keep_mbuf(conn, m, accept, 0);
	}
	if (accept->at != 0)
		return;
	for (uint32_t left = accept->ready - accept->take; left > 0;) {
		struct rte_mbuf *next = conn->ooo_first;
		ASSERT(next != NULL && next->data_len <= left);
		conn->ooo_first = chunk_of(next)->next;
		conn->ooo_count--;
		left -= next->data_len;
		rx_append(conn, next);
	}
}

struct span
conn_peek(struct conn *conn)
{
	struct rte_mbuf *m = conn->rx_first;
	if (m == NULL)
		return (struct span){NULL, 0};
	return (struct span){rte_pktmbuf_mtod(m, const uint8_t *), m->data_len};
}

uint32_t
conn_unread(const struct conn *conn)
{
	return conn->rx_bytes;
}

ALWAYS_INLINE void
conn_consume(struct conn *conn, uint32_t count)
{
	DASSERT(count <= conn->rx_bytes);
	conn->rx_bytes -= count;
	while (count > 0) {
		struct rte_mbuf *m = conn->rx_first;
		if (count < m->data_len) {
			rte_pktmbuf_adj(m, (uint16_t)count);
			break;
		}
		count -= m->data_len;
		conn->rx_first = chunk_of(m)->next;
		mbuf_free(m);
	}
	if (conn->rx_first == NULL)
		conn->rx_last = NULL;
	stack_conn_dirty(conn);
}

/* The processor's own prefetcher does not find the next mbuf, whose bytes a device or another core
 * has written. */
uint32_t
conn_read(struct conn *conn, uint8_t *to, size_t room, bool streaming)
{
	struct copy_stream stream = {.to = to, .prefetches = streaming && copy_streams_slowly()};
	uint32_t done = 0;
	while (conn->rx_first != NULL && done < room) {
		struct rte_mbuf *m = conn->rx_first, *next = chunk_of(m)->next;
		uint32_t len = (uint32_t)RTE_MIN(room - done, m->data_len);
		if (next != NULL) {
			const uint8_t *at = rte_pktmbuf_mtod(next, const uint8_t *);
			uint32_t ahead = RTE_MIN(next->data_len, SEGMENT_PREFETCH_MAX);
			for (uint32_t line = 0; line < ahead; line += RTE_CACHE_LINE_SIZE)
				prefetch_line(at + line);
		}
		if (streaming)
			copy_stream_add(&stream, rte_pktmbuf_mtod(m, const uint8_t *), len);
		else
			rte_memcpy(to + done, rte_pktmbuf_mtod(m, const uint8_t *), len);
		done += len;
		conn_consume(conn, len);
	}
	if (streaming)
		copy_stream_end(&stream);
	return done;
}

void
conn_set_buffered(struct conn *conn, uint32_t buffered)
{
	if (conn->buffered == buffered)
		return;
	conn->buffered = buffered;
	stack_conn_dirty(conn);
}

void
conn_read_on(struct conn *conn, bool reads_on)
{
	conn->flags = (uint16_t)((conn->flags & ~CONN_READS_ON) | (reads_on ? CONN_READS_ON : 0));
	stack_conn_dirty(conn);
}

/* ---- send ---- */

static void
tx_link(struct conn *conn, struct rte_mbuf *m, enum chunk_kind kind)
{
	DASSERT(conn->tx_last == NULL || !chunk_of(conn->tx_last)->open);
	struct chunk *c = chunk_of(m);
	c->next = NULL;
	c->len = 0;
	c->position = conn->tx_front + conn->tx_bytes;
	c->kind = kind;
	c->sealed = kind != CHUNK_BYTES;
	c->open = false;
	if (conn->tx_last == NULL)
		conn->tx_first = m;
	else
		chunk_of(conn->tx_last)->next = m;
	conn->tx_last = m;
}

static ALWAYS_INLINE struct rte_mbuf *
tx_append(struct conn *conn, enum chunk_kind kind)
{
	struct rte_mbuf *m = rte_pktmbuf_alloc(conn->stack->config.pool);
	if (unlikely(m == NULL)) {
		counter_add(&conn->stack->counters.no_mbuf, 1);
		return NULL;
	}
	if (conn->tx_last != NULL)
		count_queued(conn->stack);
	tx_link(conn, m, kind);
	chunk_of(m)->at = (uint8_t *)m->buf_addr + CHUNK_PAYLOAD_OFFSET;
	return m;
}

ALWAYS_INLINE bool
conn_room(struct conn *conn, uint32_t need, uint8_t **at, uint8_t **end)
{
	DASSERT(need <= RESP_ROOM_MAX);
	uint32_t capacity = conn_chunk_capacity(conn);
	struct rte_mbuf *m = conn->tx_last;
	if (m == NULL || chunk_of(m)->sealed || chunk_of(m)->len + need > capacity) {
		m = tx_append(conn, CHUNK_BYTES);
		if (m == NULL)
			return false;
	}
	struct chunk *c = chunk_of(m);
	DASSERT(!c->open); /* two would write to one place */
	c->open = true;
	uint8_t *base = (uint8_t *)m->buf_addr + CHUNK_PAYLOAD_OFFSET;
	uint32_t room = (uint32_t)m->buf_len - CHUNK_PAYLOAD_OFFSET;
	*at = base + c->len;
	*end = base + (capacity < room ? capacity : room);
	return true;
}

ALWAYS_INLINE void /* NOLINTNEXTLINE(readability-non-const-parameter): at is the writer's */
conn_commit(struct conn *conn, uint8_t *at)
{
	struct rte_mbuf *m = conn->tx_last;
	struct chunk *c = chunk_of(m);
	uint32_t len = (uint32_t)(at - ((uint8_t *)m->buf_addr + CHUNK_PAYLOAD_OFFSET));
	DASSERT(c->open && len >= c->len && len <= m->buf_len);
	c->open = false;
	conn->tx_bytes += len - c->len;
	c->len = len;
	stack_conn_dirty(conn);
}

static void
refer_to(struct conn *conn, struct chunk *c, struct span bytes,
	 void (*release)(void *owner, void *object), void *owner, void *object)
{
	c->at = bytes.at;
	c->len = (uint32_t)bytes.len;
	c->lasting = false;
	c->release = release;
	c->owner = owner;
	c->object = object;
	conn->tx_bytes += c->len;
	stack_conn_dirty(conn);
}

bool
conn_reference(struct conn *conn, struct span bytes, void (*release)(void *owner, void *object),
	       void *owner, void *object)
{
	struct rte_mbuf *m = tx_append(conn, CHUNK_REFERENCE);
	if (m == NULL)
		return false;
	refer_to(conn, chunk_of(m), bytes, release, owner, object);
	return true;
}

bool
conn_reference_lasting(struct conn *conn, struct span bytes,
		       void (*release)(void *owner, void *object), void *owner, void *object)
{
	if (!conn_reference(conn, bytes, release, owner, object))
		return false;
	chunk_of(conn->tx_last)->lasting = true;
	return true;
}

void
conn_reference_labelled(struct conn *conn, struct conn_label *label, struct span bytes,
			void (*release)(void *owner, void *object), void *owner, void *object)
{
	tx_link(conn, chunk_label(label), CHUNK_LABEL);
	refer_to(conn, (struct chunk *)label, bytes, release, owner, object);
}

bool
conn_has_its_share(const struct conn *conn)
{
	return conn->tx_bytes > conn->stack->share;
}

uint32_t
conn_queued(const struct conn *conn)
{
	return conn->tx_bytes;
}

uint32_t
conn_unsent(const struct conn *conn)
{
	return conn->flags & CONN_UPPER ? upper_unsent(conn) : conn_tcp_unsent(conn);
}

uint32_t
conn_waiting(const struct conn *conn)
{
	uint32_t in_flight = conn->flags & CONN_UPPER ? upper_taken(conn)
						      : conn->tx_bytes - conn_tcp_unsent(conn);
	return conn->tx_bytes - RTE_MIN(in_flight, conn->stack->flight_budget);
}

/* A connection leaves the dirty list only when TCP has no further segment. */
bool
conn_is_flushed(const struct conn *conn)
{
	return conn->flags & CONN_UPPER ? upper_is_flushed(conn)
					: (conn->flags & CONN_ON_DIRTY) == 0;
}

void
conn_figures(const struct conn *conn, struct conn_figures *out)
{
	const struct conn *lower = conn->flags & CONN_UPPER ? upper_lower(conn) : NULL;
	const struct tcp *t = lower != NULL ? &lower->tcp : &conn->tcp;
	*out = (struct conn_figures){
		.state = conn_is_kernel(conn) ? "kernel" : tcp_state_name(t->state),
		.rtt = t->rtt.srtt_8 / 8,
		.rtt_deviation = t->rtt.rttvar_4 / 4,
		.rto = t->rtt.rto_us,
		.mss = conn_is_kernel(conn) ? 0 : t->snd_mss,
		.congestion_window = t->cc.cwnd,
		.send_window = t->snd_wnd,
		.receive_window = t->rcv_edge - t->rcv_nxt,
		.unacknowledged = t->snd_nxt - t->snd_una,
		.unsent = conn_unsent(conn),
		.retransmits = t->resent,
	};
}

uint64_t
conn_payload_sent(const struct conn *conn)
{
	uint64_t front = (uint64_t)conn->tx_front_wraps << 32 | conn->tx_front;
	return front + conn->tx_bytes - conn_unsent(conn);
}

uint64_t
conn_queue_memory(const struct conn *conn)
{
	uint64_t size = 0;
	for (struct rte_mbuf *m = conn->tx_first; m != NULL; m = chunk_of(m)->next) {
		const struct chunk *c = chunk_of(m);
		size += c->kind == CHUNK_LABEL ? sizeof(*c) : sizeof(*m) + m->buf_len;
		size += c->kind == CHUNK_BYTES ? 0 : c->len;
	}
	return RTE_MAX(size, conn->tx_bytes); /* a layer keeps some bytes only as records */
}

ALWAYS_INLINE void
conn_release_acked(struct conn *conn, uint32_t acked)
{
	ASSERT(acked <= conn->tx_bytes);
	conn_advance_front(conn, acked);
	while (conn->tx_first != NULL) {
		struct rte_mbuf *m = conn->tx_first;
		struct chunk *c = chunk_of(m);
		uint32_t gone = conn->tx_front - c->position;
		if (gone < c->len || c->open)
			break;
		conn->tx_first = c->next;
		if (conn->tx_cursor == m)
			conn->tx_cursor = NULL;
		chunk_free(m);
	}
	if (conn->tx_first == NULL)
		conn->tx_last = NULL;
}

/* The chunk that holds the byte at offset from of the queue. */
static ALWAYS_INLINE struct rte_mbuf *
tx_find(struct conn *conn, uint32_t from)
{
	uint32_t position = conn->tx_front + from;
	struct rte_mbuf *m = conn->tx_cursor;
	if (m == NULL || (int32_t)(position - chunk_of(m)->position) < 0)
		m = conn->tx_first;
	while (m != NULL && position - chunk_of(m)->position >= chunk_of(m)->len)
		m = chunk_of(m)->next;
	conn->tx_cursor = m;
	return m;
}

struct chunk *
conn_chunk_at(struct conn *conn, uint32_t from)
{
	return chunk_of(tx_find(conn, from));
}

struct rte_mbuf *
conn_chunk_exactly(struct conn *conn, uint32_t from, uint32_t len)
{
	struct rte_mbuf *m = tx_find(conn, from);
	struct chunk *c = chunk_of(m);
	if (c->kind != CHUNK_BYTES || c->open || c->len != len ||
	    c->position != conn->tx_front + from)
		return NULL;
	return from > LONG_FLIGHT && c->next == NULL ? NULL : m;
}

/* Copies len bytes of a chunk. A large value is rarely in the cache, and the processor's own
 * prefetcher stops after each segment (scripts/bench --only get-c16-p1-100000B). */
static void
copy_from_chunk(const struct chunk *c, uint32_t from, uint32_t len, uint8_t *to)
{
	if (from + len + COPY_FETCH_AHEAD <= c->len)
		copy_fetching(to, c->at + from, len);
	else
		rte_memcpy(to, c->at + from, len);
}

void
conn_copy_queued(struct conn *conn, uint32_t from, uint32_t len, uint8_t *at)
{
	struct rte_mbuf *m = tx_find(conn, from);
	uint32_t skip = conn->tx_front + from - chunk_of(m)->position;
	while (len > 0) {
		const struct chunk *c = chunk_of(m);
		uint32_t part = c->len - skip;
		if (part > len)
			part = len;
		copy_from_chunk(c, skip, part, at);
		at += part;
		len -= part;
		skip = 0;
		m = c->next;
	}
}

/* Frees a list linked through chunk_of(m)->next. */
static void
list_free(struct rte_mbuf *m)
{
	while (m != NULL) {
		struct rte_mbuf *next = chunk_of(m)->next;
		chunk_free(m);
		m = next;
	}
}

void
conn_drop_ahead(struct conn *conn)
{
	list_free(conn->ooo_first);
	conn->ooo_first = NULL;
	conn->ooo_count = 0;
}

void
conn_drop_chunks(struct conn *conn)
{
	list_free(conn->tx_first);
	conn->tx_first = conn->tx_last = conn->tx_cursor = NULL;
}

void
conn_drop_queues(struct conn *conn)
{
	conn_drop_ahead(conn);
	list_free(conn->rx_first);
	conn_drop_chunks(conn);
	conn->rx_first = conn->rx_last = NULL;
	conn->rx_bytes = conn->buffered = conn->tx_bytes = 0;
}
