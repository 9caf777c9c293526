/* tests/unit/app/sys/memory/test_pages.c - the pool on a heap of several memseg lists, as EAL has
 * with more than 16 GB of 2 MB pages. An external heap stands for the only socket's, so the test
 * needs no hugepages. EAL clears such memory, so the lists are 512 times smaller than real ones. */
#include <rte_lcore.h>
#include <rte_malloc.h>

#define HEAP "large"

/* NOLINTBEGIN(readability-identifier-naming) */
#define rte_socket_count()          1u
#define rte_socket_id_by_idx(index) rte_malloc_heap_get_socket(HEAP)
/* NOLINTEND(readability-identifier-naming) */
#include "app/sys/memory/pages.c" /* NOLINT(bugprone-suspicious-include) */
#include "tests/unit/app/net/tcp/eal.h"
#include "tests/unit/runner.h"

#define UNIT      ((size_t)2 << 20) /* stands for 1 GB */
#define HUGE_PAGE ((size_t)2 << 20)

static void
add_list(size_t size)
{
	void *at = shared_map(size + HUGE_PAGE);
	ck_assert_ptr_nonnull(at);
	at = RTE_PTR_ALIGN_CEIL(at, HUGE_PAGE);
	ck_assert_int_eq(rte_malloc_heap_memory_add(HEAP, at, size, NULL, 0, HUGE_PAGE), 0);
}

START_TEST(the_capacity_counts_all_memseg_lists_and_can_be_taken)
{
	const size_t lists[] = {16 * UNIT, 16 * UNIT, 16 * UNIT, 12 * UNIT};
	const size_t usable = 60 * UNIT - RTE_MAX(HEADROOM_MIN, 60 * UNIT / HEADROOM_SHARE);
	struct page_user user;
	ck_assert_int_eq(rte_malloc_heap_create(HEAP), 0);
	for (size_t i = 0; i < RTE_DIM(lists); i++)
		add_list(lists[i]);
	ck_assert(pages_open(&user, rte_malloc_heap_get_socket(HEAP), 0));
	pages_take_rest();
	ck_assert_uint_le(pages_capacity(), usable);
	ck_assert_uint_ge(pages_capacity(), usable - HUGE_PAGE);
	for (int i = 0; i < 3; i++) /* each list is one block */
		ck_assert_ptr_nonnull(pages_take(&user, NULL, 15 * UNIT, EXTENT_PAGE));
	while (user.taken < usable - 2 * UNIT)
		ck_assert_ptr_nonnull(pages_take(&user, NULL, UNIT / 16, EXTENT_PAGE));
	ck_assert_uint_eq(*pages_lack(), 0);
	while (pages_take(&user, NULL, EXTENT_PAGE, EXTENT_PAGE) != NULL)
		continue;
	struct rte_malloc_socket_stats left; /* for mail */
	ck_assert_int_eq(rte_malloc_get_socket_stats(user.socket_id, &left), 0);
	ck_assert_uint_ge(left.heap_freesz_bytes, LEFT_ALWAYS - 16 * BLOCK_OVERHEAD);
}
END_TEST

int
main(void)
{
	if (!eal_begin(NULL))
		return 1;
	return RUN_CASES("pages", the_capacity_counts_all_memseg_lists_and_can_be_taken);
}
