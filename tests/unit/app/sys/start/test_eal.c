/* tests/unit/app/sys/start/test_eal.c - what lies far from the data lcores, on a machine with two
 * NUMA nodes. The test's functions replace DPDK's. */
#include "app/sys/start/eal.h"

#include <rte_lcore.h>
#include <rte_malloc.h>

#include "tests/unit/runner.h"

#define CORES_OF_A_NODE 4

static const size_t heaps[] = {300, 500};

unsigned
rte_socket_count(void)
{
	return 2;
}

int
rte_socket_id_by_idx(unsigned idx)
{
	return (int)idx;
}

unsigned
rte_lcore_to_socket_id(unsigned lcore_id)
{
	return lcore_id / CORES_OF_A_NODE;
}

int
rte_malloc_get_socket_stats(int socket, struct rte_malloc_socket_stats *socket_stats)
{
	*socket_stats = (struct rte_malloc_socket_stats){.heap_totalsz_bytes = heaps[socket]};
	return 0;
}

START_TEST(memory_is_far_on_a_node_without_a_data_lcore)
{
	static const struct {
		struct eal_lcores lcores;
		size_t far;
	} cases[] = {
		{{.data = {1, 2}, .data_count = 2}, 500},
		{{.data = {4, 5}, .data_count = 2}, 300},
		{{.data = {3, 4}, .data_count = 2}, 0},
	};
	for (size_t i = 0; i < RTE_DIM(cases); i++) {
		size_t total;
		ck_assert_uint_eq(eal_far_memory(&cases[i].lcores, &total), cases[i].far);
		ck_assert_uint_eq(total, 800);
	}
}
END_TEST

int
main(void)
{
	return RUN_CASES("eal", memory_is_far_on_a_node_without_a_data_lcore);
}
