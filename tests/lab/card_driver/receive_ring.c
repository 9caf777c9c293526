/* tests/lab/card_driver/receive_ring.c - the quirk rx-ring: a ring like that of Intel's drivers.
 *
 * A tap keeps its mbufs while it is stopped, and replaces each at once by a clean one. This ring
 * gives them back, and cannot start without as many. It is refilled only by whole batches, and what
 * arrives at an empty ring is lost. It sets no more fields of an mbuf than a driver must.
 */
#include "tests/lab/card_driver/card.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include <rte_malloc.h>

#define BATCH      64
#define WIRE_MBUFS 511 /* for the tap, which keeps BATCH for each queue */

struct receive_ring {
	struct rte_mempool *pool;
	uint16_t size, count;
	struct rte_mbuf *mbufs[];
};

int
rte_eth_rx_queue_setup(uint16_t port_id, uint16_t rx_queue_id, uint16_t nb_rx_desc,
		       unsigned int socket_id, const struct rte_eth_rxconf *rx_conf,
		       struct rte_mempool *mb_pool)
{
	if (card.has[QUIRK_RX_RING]) {
		struct receive_ring *ring =
			rte_zmalloc("card", sizeof(*ring) + nb_rx_desc * sizeof(ring->mbufs[0]), 0);
		if (ring == NULL)
			return -ENOMEM;
		*ring = (struct receive_ring){.pool = mb_pool, .size = nb_rx_desc};
		rte_free(card.receive_rings[rx_queue_id]);
		card.receive_rings[rx_queue_id] = ring;
		nb_rx_desc = BATCH;
		mb_pool = rte_mempool_lookup("card");
		if (mb_pool == NULL)
			mb_pool = rte_pktmbuf_pool_create("card", WIRE_MBUFS, 0, 0,
							  RTE_MBUF_DEFAULT_BUF_SIZE, SOCKET_ID_ANY);
	}
	return REAL(rte_eth_rx_queue_setup)(port_id, rx_queue_id, nb_rx_desc, socket_id, rx_conf,
					    mb_pool);
}

static bool
refill(struct receive_ring *ring)
{
	for (; ring->count + BATCH <= ring->size; ring->count += BATCH)
		if (rte_mempool_get_bulk(ring->pool, (void **)&ring->mbufs[ring->count], BATCH) < 0)
			return false;
	return true;
}

void
receive_rings_empty(void)
{
	for (unsigned q = 0; q < CARD_QUEUES; q++) {
		struct receive_ring *ring = card.receive_rings[q];
		for (; ring != NULL && ring->count > 0; ring->count--)
			rte_mempool_put(ring->pool, ring->mbufs[ring->count - 1]);
	}
}

bool
receive_rings_fill(void)
{
	for (unsigned q = 0; q < card.queues; q++)
		if (card.receive_rings[q] != NULL && !refill(card.receive_rings[q])) {
			receive_rings_empty();
			return false;
		}
	return true;
}

static struct rte_mbuf *
write_frame(struct rte_mbuf *m, const struct rte_mbuf *frame)
{
	if (m->next != NULL || m->nb_segs != 1 || rte_mbuf_refcnt_read(m) != 1 ||
	    m->buf_addr != rte_mbuf_to_baddr(m))
		card_fault("an mbuf was put into its pool in an unclean state");
	m->data_off = RTE_PKTMBUF_HEADROOM;
	m->pkt_len = m->data_len = frame->data_len;
	m->port = frame->port;
	m->packet_type = RTE_PTYPE_UNKNOWN;
	m->tx_offload = UINT64_MAX; /* as if left from a transmission */
	m->vlan_tci = UINT16_MAX;
	memcpy(rte_pktmbuf_mtod(m, void *), rte_pktmbuf_mtod(frame, void *), frame->data_len);
	return m;
}

uint16_t
receive_ring_take(void *tap_queue, struct rte_mbuf **frames, uint16_t count)
{
	unsigned q = 0;
	while (card.tap.rxq.data[q] != tap_queue)
		q++;
	struct receive_ring *ring = card.receive_rings[q];
	uint16_t kept = 0;
	refill(ring);
	for (uint16_t i = 0; i < count; i++) {
		struct rte_mbuf *frame = frames[i];
		if (ring->count > 0)
			frames[kept++] = write_frame(ring->mbufs[--ring->count], frame);
		rte_pktmbuf_free(frame);
	}
	return kept;
}
