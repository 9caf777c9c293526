/* tests/unit/app/net/port/test_lazy_pool.c - no mbuf is lost, given out twice, or purged in use. */
#include "app/net/port/lazy_pool.h"

#include <pthread.h>
#include <stdatomic.h>

#include "tests/unit/app/net/tcp/eal.h"
#include "tests/unit/runner.h"

#define MBUFS   1000u
#define THREADS 3u
#define ROUNDS  3000u

static struct rte_mempool *pool;
static _Atomic unsigned finished, faults;

static uintptr_t *
mark_of(struct rte_mbuf *m)
{
	return rte_pktmbuf_mtod(m, uintptr_t *);
}

static void
pass(unsigned count)
{
	while (count > 0)
		count -= !lazy_pool_purge_step(pool);
}

START_TEST(purged_mbufs_can_all_be_used_again)
{
	struct rte_mbuf *all[MBUFS];
	for (unsigned round = 0; round < 2; round++) {
		ck_assert_int_eq(rte_pktmbuf_alloc_bulk(pool, all, MBUFS), 0);
		ck_assert_ptr_null(rte_pktmbuf_alloc(pool));
		for (unsigned i = 0; i < MBUFS; i++) {
			ck_assert_uint_eq(rte_pktmbuf_tailroom(all[i]), RTE_MBUF_DEFAULT_DATAROOM);
			*mark_of(all[i]) = i;
		}
		for (unsigned i = 0; i < MBUFS; i++)
			ck_assert_uint_eq(*mark_of(all[i]), i);
		const uintptr_t *freed = mark_of(all[MBUFS / 2]);
		rte_pktmbuf_free_bulk(all, MBUFS - 1);
		pass(1);
		ck_assert_uint_eq(*freed, MBUFS / 2);
		pass(1);
		ck_assert_uint_eq(*freed, 0);
		ck_assert_uint_eq(*mark_of(all[MBUFS - 1]), MBUFS - 1);
		rte_pktmbuf_free(all[MBUFS - 1]);
	}
}
END_TEST

static void *
take_and_give(void *unused)
{
	struct rte_mbuf *some[MBUFS / (THREADS + 1)];
	for (unsigned round = 0; round < ROUNDS; round++) {
		unsigned count = 1 + round % (unsigned)RTE_DIM(some);
		if (rte_pktmbuf_alloc_bulk(pool, some, count) != 0) {
			faults++;
			break;
		}
		for (unsigned i = 0; i < count; i++)
			*mark_of(some[i]) = (uintptr_t)&some[i];
		for (unsigned i = 0; i < count; i++)
			faults += *mark_of(some[i]) != (uintptr_t)&some[i];
		rte_pktmbuf_free_bulk(some, count);
	}
	finished++;
	return unused;
}

START_TEST(threads_share_the_pool_while_it_is_purged)
{
	pthread_t threads[THREADS];
	for (unsigned i = 0; i < THREADS; i++)
		ck_assert_int_eq(pthread_create(&threads[i], NULL, take_and_give, NULL), 0);
	while (finished < THREADS)
		pass(1);
	for (unsigned i = 0; i < THREADS; i++)
		pthread_join(threads[i], NULL);
	ck_assert_uint_eq(faults, 0);
	ck_assert_uint_eq(rte_mempool_avail_count(pool), MBUFS);
}
END_TEST

int
main(void)
{
	cpu_set_t cores; /* EAL pins this thread, and so those that it starts */
	if (sched_getaffinity(0, sizeof(cores), &cores) < 0 || !eal_begin(NULL) ||
	    sched_setaffinity(0, sizeof(cores), &cores) < 0)
		return 1;
	pool = lazy_pool_create("test", MBUFS, 0, CHUNK_PRIVATE_SIZE, RTE_MBUF_DEFAULT_BUF_SIZE);
	return RUN_CASES("lazy_pool", purged_mbufs_can_all_be_used_again,
			 threads_share_the_pool_while_it_is_purged);
}
