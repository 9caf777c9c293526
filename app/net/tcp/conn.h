/* app/net/tcp/conn.h - a connection: the TCP machine, its two byte queues, and its
 * place in the stack's lists.
 *
 *     send queue     tx_first -> ... -> tx_last        chunks; the front is SND.UNA
 *                    |<- tx_front skips acknowledged bytes of the first chunk
 *     in order       rx_first -> ... -> rx_last        payload the user has not consumed
 *     out of order ooo_first -> ... sorted by sequence number, no overlap (tcp.h "First bytes win")
 *
 * Private to app/net/tcp and its tests; users see stack.h. The stack's lcore uses it.
 */
#pragma once
#include <stdint.h>
#include <sys/queue.h>

#include "app/net/tcp/chunk.h"
#include "app/net/tcp/stack.h"
#include "proto/base/wheel.h"
#include "proto/inet/packet.h"
#include "proto/inet/tcp_state.h"

enum conn_flag {
	CONN_IN_USE = 1,
	CONN_ON_READY = 2, /* linked in stack->ready */
	CONN_ON_DIRTY = 4, /* linked in stack->dirty */
	CONN_RELEASED = 8, /* after conn_release(): no more events, freed at its end */
	CONN_ENDED = 16,   /* out of the flow table; waits for conn_release() */
	CONN_PASSIVE = 32,
	CONN_HALF_OPEN = 64,    /* linked in stack->half_open_conns, counted in stack->half_open */
	CONN_COUNTED = 128,     /* in stack->sources */
	CONN_URGENT = 256,      /* conn_set_urgent() */
	CONN_CORKED = 512,      /* conn_cork() */
	CONN_REPLICATES = 1024, /* conn_set_replicates() */
	CONN_READS_ON = 2048,   /* conn_read_on() */
	CONN_SERVICE = 0x1000,  /* conn_is_at_service() */
	CONN_KERNEL = 0x2000,   /* conn_is_kernel() */
	/* The two connections of a layer (conn_layer.h). They use the lists of stack->layers. */
	CONN_UPPER = 0x4000,
	CONN_LOWER = 0x8000,
};

struct conn {
	alignas(64) struct conn_head head; /* first: conn_head() */
	uint16_t flags;                    /* enum conn_flag */
	uint16_t ooo_count;                /* mbufs in ooo_first */
	uint32_t rx_bytes;                 /* in order, not consumed */
	uint32_t buffered;                 /* conn_set_buffered() */
	uint32_t tx_bytes;                 /* from SND.UNA to the end of the queue */
	uint32_t tx_front;                 /* stream offset of SND.UNA's byte */
	uint32_t tx_cork;                  /* CONN_CORKED: bytes from this stream offset on stay */
	struct stack *stack;
	struct rte_mbuf *rx_first, *rx_last;
	struct rte_mbuf *tx_first, *tx_last;
	/* Chunk of the segment sent last: where the next search begins. */
	struct rte_mbuf *tx_cursor;
	struct rte_mbuf *ooo_first;
	union {
		struct rte_mbuf *ooo_last; /* valid only with a first */
		struct layer *layer; /* of a CONN_UPPER, which receives nothing out of order */
	};
	TAILQ_ENTRY(conn) ready_link;  /* also links half-open ones and orphans */
	STAILQ_ENTRY(conn) dirty_link; /* also links the free list */
	struct wheel_node timer;
	uint64_t timer_at_us; /* when the node is due; TCP_NEVER: not armed */
	struct tcp tcp;
	struct ether_address next_hop; /* all zero: not known yet */
	uint32_t neighbour_generation;
	uint32_t tx_front_wraps; /* the upper half of tx_front */
	uint64_t mac_until_us;   /* the resolved MAC is used without asking the cache until then */
};

static_assert(sizeof(struct conn) == 448, "an idle connection, in whole lines");

#define UPPER_HOT_SIZE 192u /* all that a request uses of a CONN_UPPER */
static_assert(offsetof(struct conn, tcp.snd_mss) < UPPER_HOT_SIZE, "conn_room() reads it");

static_assert(sizeof(struct chunk) <= sizeof(struct conn_label), "a label is a chunk");

TAILQ_HEAD(conn_ready_list, conn);
STAILQ_HEAD(conn_dirty_list, conn);

/* Received bytes by which the window shrinks. */
static inline uint32_t
conn_backlog(const struct conn *conn)
{
	bool reads_on = (conn->flags & CONN_READS_ON) && conn->rx_bytes <= CONN_READ_ON_MAX;
	return reads_on ? 0 : conn->rx_bytes + conn->buffered;
}

/* Bytes from SND.UNA on that may leave. */
static inline uint32_t
conn_sendable(const struct conn *conn)
{
	return __builtin_expect(conn->flags & CONN_CORKED, 0) ? conn->tx_cork - conn->tx_front
							      : conn->tx_bytes;
}

/* Removes bytes that have been delivered from the count of the send queue. */
static inline void
conn_advance_front(struct conn *conn, uint32_t bytes)
{
	conn->tx_bytes -= bytes;
	if (__builtin_expect(__builtin_add_overflow(conn->tx_front, bytes, &conn->tx_front), 0))
		conn->tx_front_wraps++;
}

/* conn_unsent() for a connection that is not CONN_UPPER. */
static inline uint32_t
conn_tcp_unsent(const struct conn *conn)
{
	uint32_t sent = conn->tcp.snd_nxt - conn->tcp.snd_una; /* a SYN or FIN counts as one more */
	return sent < conn->tx_bytes ? conn->tx_bytes - sent : 0;
}

/* Payload bytes a chunk takes for this connection. */
uint32_t conn_chunk_capacity(const struct conn *conn);
/* Frees the bytes that the peer has acknowledged. */
void conn_release_acked(struct conn *conn, uint32_t acked);
/* Frees the chunks of the send queue, whose bytes still count as queued. None may be open. */
void conn_drop_chunks(struct conn *conn);
/* Queues the payload of m that accept names; it begins at offset in the frame, which may have
 * several mbufs. Takes ownership of m. */
void conn_keep(struct conn *conn, struct rte_mbuf *m, uint32_t offset,
	       const struct tcp_accept *accept);
/* Appends bytes to the receive queue. Returns false without memory, after some of them. */
bool conn_receive(struct conn *conn, struct span bytes);
/* Returns the chunk that has exactly the bytes [from, from + len) of the send queue, or NULL if
 * they have to be copied. */
struct rte_mbuf *conn_chunk_exactly(struct conn *conn, uint32_t from, uint32_t len);
/* Returns the chunk that has the byte at offset from of the send queue. */
struct chunk *conn_chunk_at(struct conn *conn, uint32_t from);
/* Copies the bytes [from, from + len) to at. The caller knows that they are queued. */
void conn_copy_queued(struct conn *conn, uint32_t from, uint32_t len, uint8_t *at);
/* Frees what was received out of order. */
void conn_drop_ahead(struct conn *conn);
/* Frees both queues. */
void conn_drop_queues(struct conn *conn);
