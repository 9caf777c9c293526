/* app/net/port/lazy_pool.h - a pool of mbufs that takes memory only for those in use.
 *
 * DPDK's pools write to every mbuf at the start, and then use all of them in turn. This one hands
 * out the free mbufs with the lowest addresses, and returns the pages of the others to the kernel.
 * It takes no lock. The spare keeper can read its mbufs, but no device can.
 */
#pragma once
#include <stdint.h>

struct rte_mempool;

/* Works as rte_pktmbuf_pool_create(). */
[[nodiscard]] struct rte_mempool *lazy_pool_create(const char *name, unsigned count, unsigned cache,
						   uint16_t private_size, uint16_t data_size);
/* Takes one step of a pass that returns the pages of mbufs which have been free since the pass
 * before. Returns false at its end. Always call it on the same thread. */
bool lazy_pool_purge_step(struct rte_mempool *pool);
