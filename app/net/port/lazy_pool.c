/* app/net/port/lazy_pool.c - a mempool driver with a bit for each free mbuf. A *group* of mbufs has
 * one word of bits, and pages of its own. A taker first subtracts from the count, and so is sure to
 * find as many bits. */
#include "app/net/port/lazy_pool.h"

#include <errno.h>
#include <stdatomic.h>
#include <unistd.h>

#include <rte_malloc.h>
#include <rte_mbuf.h>

#include "app/sys/memory/shared.h"

#define DRIVER      "pollis_lazy"
#define GROUP_MBUFS 64u

enum group_use : uint8_t { GROUP_PURGED, GROUP_RESTING, GROUP_USED };

struct group {
	_Atomic uint64_t free;
	_Atomic enum group_use use;
};

struct lazy_pool {
	uint8_t *at;
	size_t mbuf_bytes, group_bytes;
	uint32_t group_count, pass_at;
	_Atomic uint32_t free_count;
	struct group groups[];
};

static bool
reserve(struct lazy_pool *p, uint32_t count)
{
	uint32_t left = atomic_load(&p->free_count);
	while (left >= count)
		if (atomic_compare_exchange_weak(&p->free_count, &left, left - count))
			return true;
	return false;
}

/* Clears up to count of the lowest bits, and returns those. */
static uint64_t
claim(struct group *group, unsigned count)
{
	uint64_t bits = atomic_load(&group->free), others = bits;
	if (bits == 0)
		return 0;
	for (; count > 0 && others != 0; count--)
		others &= others - 1;
	bits ^= others;
	return atomic_fetch_and(&group->free, ~bits) & bits;
}

static struct rte_mbuf *
prepare(struct rte_mempool *pool, uint32_t group, unsigned index)
{
	const struct lazy_pool *p = pool->pool_data;
	struct rte_mbuf *m = RTE_PTR_ADD(p->at, group * p->group_bytes + index * p->mbuf_bytes +
							pool->header_size);
	if (m->pool == NULL) /* its page is new */
		rte_pktmbuf_init(pool, NULL, m, 0);
	return m;
}

/* A second round is needed only if other lcores have given and taken mbufs meanwhile. */
static int
take(struct rte_mempool *pool, void **mbufs, unsigned count)
{
	struct lazy_pool *p = pool->pool_data;
	if (!reserve(p, count))
		return -ENOBUFS;
	for (uint32_t i = 0; count > 0; i = i + 1 < p->group_count ? i + 1 : 0)
		for (uint64_t bits = claim(&p->groups[i], count); bits != 0; bits &= bits - 1)
			mbufs[--count] = prepare(pool, i, (unsigned)__builtin_ctzll(bits));
	return 0;
}

static int
give(struct rte_mempool *pool, void *const *mbufs, unsigned count)
{
	struct lazy_pool *p = pool->pool_data;
	for (unsigned i = 0; i < count;) {
		size_t index = RTE_PTR_DIFF(mbufs[i], p->at) / p->group_bytes;
		const uint8_t *first = p->at + index * p->group_bytes;
		uint64_t bits = 0;
		for (; i < count && RTE_PTR_DIFF(mbufs[i], first) < p->group_bytes; i++)
			bits |= UINT64_C(1) << (uint32_t)RTE_PTR_DIFF(mbufs[i], first) /
						       (uint32_t)p->mbuf_bytes;
		atomic_store_explicit(&p->groups[index].use, GROUP_USED, memory_order_relaxed);
		atomic_fetch_or(&p->groups[index].free, bits);
	}
	atomic_fetch_add(&p->free_count, count);
	return 0;
}

static unsigned
count_free(const struct rte_mempool *pool)
{
	const struct lazy_pool *p = pool->pool_data;
	return atomic_load(&p->free_count);
}

static int
open_pool(struct rte_mempool *pool)
{
	uint32_t groups = (pool->size + GROUP_MBUFS - 1) / GROUP_MBUFS;
	struct lazy_pool *p = rte_zmalloc(DRIVER, sizeof(*p) + groups * sizeof(p->groups[0]), 0);
	if (p == NULL)
		return -ENOMEM;
	pool->pool_data = p;
	p->mbuf_bytes = pool->header_size + pool->elt_size + pool->trailer_size;
	p->group_bytes = RTE_ALIGN_CEIL(GROUP_MBUFS * p->mbuf_bytes, (size_t)getpagesize());
	p->group_count = groups;
	p->free_count = pool->size;
	for (uint32_t i = 0; i < groups; i++)
		p->groups[i].free =
			RTE_LEN2MASK(RTE_MIN(GROUP_MBUFS, pool->size - i * GROUP_MBUFS), uint64_t);
	p->at = shared_map(groups * p->group_bytes);
	return p->at != NULL ? 0 : -ENOMEM;
}

static void
close_pool(struct rte_mempool *pool)
{
	struct lazy_pool *p = pool->pool_data;
	if (p != NULL)
		shared_unmap(p->at, p->group_count * p->group_bytes);
	rte_free(p);
}

/* A constructor would register the driver in every node, and change the drivers' numbers, which a
 * secondary process must share. */
static bool
choose_driver(struct rte_mempool *pool)
{
	static const struct rte_mempool_ops driver = {.name = DRIVER,
						      .alloc = open_pool,
						      .free = close_pool,
						      .enqueue = give,
						      .dequeue = take,
						      .get_count = count_free};
	return rte_mempool_set_ops_byname(pool, DRIVER, NULL) == 0 ||
	       (rte_mempool_register_ops(&driver) >= 0 &&
		rte_mempool_set_ops_byname(pool, DRIVER, NULL) == 0);
}

struct rte_mempool *
lazy_pool_create(const char *name, unsigned count, unsigned cache, uint16_t private_size,
		 uint16_t data_size)
{
	struct rte_pktmbuf_pool_private sizes = {.mbuf_data_room_size = data_size,
						 .mbuf_priv_size = private_size};
	unsigned size = (unsigned)sizeof(struct rte_mbuf) + private_size + data_size;
	struct rte_mempool *pool =
		rte_mempool_create_empty(name, count, size, cache, sizeof(sizes), SOCKET_ID_ANY, 0);
	if (pool == NULL || !choose_driver(pool) || open_pool(pool) < 0) {
		rte_mempool_free(pool);
		return NULL;
	}
	rte_pktmbuf_pool_init(pool, &sizes);
	return pool;
}

/* The group is taken for that time. Returns false if some of its mbufs are in use. */
static bool
purge_group(struct lazy_pool *p, uint32_t index)
{
	struct group *group = &p->groups[index];
	uint64_t all = UINT64_MAX;
	if (atomic_load(&group->free) != all || !reserve(p, GROUP_MBUFS))
		return false;
	bool is_taken = atomic_compare_exchange_strong(&group->free, &all, 0);
	if (is_taken) {
		madvise(p->at + index * p->group_bytes, p->group_bytes, MADV_REMOVE);
		atomic_store(&group->use, GROUP_PURGED);
		atomic_store(&group->free, UINT64_MAX);
	}
	atomic_fetch_add(&p->free_count, GROUP_MBUFS);
	return is_taken;
}

bool
lazy_pool_purge_step(struct rte_mempool *pool)
{
	struct lazy_pool *p = pool->pool_data;
	while (p->pass_at < p->group_count) {
		uint32_t index = p->pass_at++;
		enum group_use use = atomic_load(&p->groups[index].use);
		if (use == GROUP_USED)
			atomic_store(&p->groups[index].use, GROUP_RESTING);
		else if (use == GROUP_RESTING && purge_group(p, index))
			return true;
	}
	p->pass_at = 0;
	return false;
}
