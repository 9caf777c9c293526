/* app/sys/threads/tsan.h - tells ThreadSanitizer of synchronization in DPDK's libraries, which are
 * not instrumented. In other builds these functions do nothing.
 *
 * Without it, an mbuf that one lcore frees and another allocates would look like a race, and so
 * would memory that the main thread frees after the lcores have ended.
 */
#pragma once
#include <rte_mempool.h>

#ifdef __SANITIZE_THREAD__
#include <sanitizer/tsan_interface.h>

/* The pool passes objects from one lcore to another in order. To be called before other threads use
 * it. */
void tsan_show_pool(const struct rte_mempool *pool);
#else
static inline void
tsan_show_pool(const struct rte_mempool *)
{
}
#endif

/* Called with the same address by an lcore that ends, and by the thread that has waited for it
 * (rte_eal_wait_lcore()). */
static inline void
tsan_lcore_ends(void *lcore)
{
#ifdef __SANITIZE_THREAD__
	__tsan_release(lcore);
#else
	(void)lcore;
#endif
}
static inline void
tsan_lcore_ended(void *lcore)
{
#ifdef __SANITIZE_THREAD__
	__tsan_acquire(lcore);
#else
	(void)lcore;
#endif
}
