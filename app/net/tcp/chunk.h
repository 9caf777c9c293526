/* app/net/tcp/chunk.h - what a connection's queue notes about an mbuf.
 *
 * It lives in the mbuf's private area, so that a queue of mbufs needs no memory of its own.
 * mbuf->next is not used for it: the driver reads that as "one frame in several pieces".
 *
 *     CHUNK_BYTES      payload lies in the mbuf at CHUNK_PAYLOAD_OFFSET. Headers are written in
 *                      front of it when it is sent, so a segment that is exactly one chunk leaves
 *                      without a copy
 *     CHUNK_REFERENCE  payload lies elsewhere, unchanged until release(); copied, or pinned (pin.h)
 *     CHUNK_LABEL      the same, and struct chunk lies there, too: in front of it is no mbuf
 *     CHUNK_HEAP       received payload in an mbuf that is of no pool: it lies in the len bytes at
 *                      object, which the allocator at owner gave
 */
#pragma once
#include <stdint.h>

#include <rte_mbuf.h>

enum chunk_kind : uint8_t { CHUNK_BYTES, CHUNK_REFERENCE, CHUNK_LABEL, CHUNK_HEAP };

struct chunk {
	struct rte_mbuf *next; /* in its queue; NULL: last */
	const uint8_t *at;     /* first payload byte */
	uint32_t len;
	uint32_t position; /* of the first byte: stream offset (send), sequence number (receive) */
	enum chunk_kind kind;
	/* Sent by reference: the driver may still read it, so it is never appended to. */
	bool sealed;
	bool open;    /* conn_room() gave out the space behind its bytes: not freed, sent by copy */
	bool lasting; /* of a reference or label: conn_reference_lasting() */
	void (*release)(void *owner, void *object); /* of a reference or label */
	void *owner, *object;
};

/* Private area of every data mbuf, a multiple of RTE_MBUF_PRIV_ALIGN. */
#define CHUNK_PRIVATE_SIZE 64
static_assert(sizeof(struct chunk) <= CHUNK_PRIVATE_SIZE, "a chunk fits the private area");

/* Ethernet 14, IPv6 40, TCP 60, 4 for the tag of a VLAN, and the rest so that IP header and payload
 * are aligned; RTE_PKTMBUF_HEADROOM is 128. */
#define CHUNK_PAYLOAD_OFFSET 120
static_assert(CHUNK_PAYLOAD_OFFSET <= RTE_PKTMBUF_HEADROOM, "headers fit in front of a chunk");

/* The start of an mbuf that a short reply uses: its struct, its chunk, headers and payload. */
#define CHUNK_HOT_SIZE (sizeof(struct rte_mbuf) + CHUNK_PRIVATE_SIZE + 256)

static inline struct chunk *
chunk_of(struct rte_mbuf *m)
{
	return (struct chunk *)rte_mbuf_to_priv(m);
}

/* Makes a label the element of a queue of mbufs. The result is valid only for chunk_of(). */
static inline struct rte_mbuf *
chunk_label(void *label)
{
	return (struct rte_mbuf *)((uintptr_t)label - sizeof(struct rte_mbuf));
}
