/* app/sys/threads/tsan.c - wraps DPDK functions that pass memory from one thread to another, and
 * tells ThreadSanitizer of the order.
 *
 * An lcore that puts objects back into a pool releases, one that gets some acquires. Because of the
 * pools' caches this happens only every few hundred objects, so it hides few races of other memory.
 */
#include "app/sys/threads/tsan.h"

#include <pthread.h>

#include <rte_malloc.h>

#include "proto/base/assert.h"

/* Returns DPDK's own functions of this pool. */
static struct rte_mempool_ops *
plain(const struct rte_mempool *pool)
{
	static struct rte_mempool_ops ops[RTE_MEMPOOL_MAX_OPS_IDX];
	return &ops[pool->ops_index];
}

static int
put_back(struct rte_mempool *pool, void *const *objects, unsigned count)
{
	__tsan_release(pool);
	return plain(pool)->enqueue(pool, objects, count);
}

static int
get(struct rte_mempool *pool, void **objects, unsigned count)
{
	int rc = plain(pool)->dequeue(pool, objects, count);
	__tsan_acquire(pool);
	return rc;
}

void
tsan_show_pool(const struct rte_mempool *pool)
{
	struct rte_mempool_ops *ops = rte_mempool_get_ops(pool->ops_index);
	ASSERT(ops->enqueue != NULL && ops->dequeue != NULL);
	if (ops->enqueue == put_back)
		return;
	*plain(pool) = *ops;
	ops->enqueue = put_back;
	ops->dequeue = get;
}

/* ---- DPDK's heap: the linker redirects calls to these functions (meson.build), which hold a lock
 * that ThreadSanitizer knows ---- */

static pthread_mutex_t *
heap(void)
{
	static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
	return &lock;
}

void *__real_rte_malloc_socket(const char *type, size_t size, unsigned align, int socket);
void *__real_rte_zmalloc_socket(const char *type, size_t size, unsigned align, int socket);
void __real_rte_free(void *at);
void *__wrap_rte_malloc_socket(const char *type, size_t size, unsigned align, int socket);
void *__wrap_rte_zmalloc_socket(const char *type, size_t size, unsigned align, int socket);
void *__wrap_rte_malloc(const char *type, size_t size, unsigned align);
void *__wrap_rte_zmalloc(const char *type, size_t size, unsigned align);
void __wrap_rte_free(void *at);

void *
__wrap_rte_malloc_socket(const char *type, size_t size, unsigned align, int socket)
{
	pthread_mutex_lock(heap());
	void *at = __real_rte_malloc_socket(type, size, align, socket);
	pthread_mutex_unlock(heap());
	return at;
}

void *
__wrap_rte_zmalloc_socket(const char *type, size_t size, unsigned align, int socket)
{
	pthread_mutex_lock(heap());
	void *at = __real_rte_zmalloc_socket(type, size, align, socket);
	pthread_mutex_unlock(heap());
	return at;
}

void *
__wrap_rte_malloc(const char *type, size_t size, unsigned align)
{
	return __wrap_rte_malloc_socket(type, size, align, SOCKET_ID_ANY);
}

void *
__wrap_rte_zmalloc(const char *type, size_t size, unsigned align)
{
	return __wrap_rte_zmalloc_socket(type, size, align, SOCKET_ID_ANY);
}

void
__wrap_rte_free(void *at)
{
	pthread_mutex_lock(heap());
	__real_rte_free(at);
	pthread_mutex_unlock(heap());
}
