/* app/sys/memory/eal_heap.c - EAL marks the pages that it has mapped for a given size as permanent,
 * which shows that size however the arguments have spelled it. */
#include "app/sys/memory/eal_heap.h"

#include <sys/resource.h>

#include <rte_eal.h>
#include <rte_lcore.h>
#include <rte_log.h>
#include <rte_malloc.h>
#include <rte_memory.h>

/* A request that fails has first mapped and cleared all the pages that were left. */
#define BLOCK_MAX      ((size_t)256 << 20)
#define BLOCK_MIN      ((size_t)2 << 20)
#define BLOCK_OVERHEAD 4096u /* for EAL's header */

struct sockets {
	bool has_size[RTE_MAX_NUMA_NODES];
	bool any_has_size;
};

static int
note_size(const struct rte_memseg_list *list, const struct rte_memseg *page, void *sockets)
{
	struct sockets *s = sockets;
	if (!list->external && (page->flags & RTE_MEMSEG_FLAG_DO_NOT_FREE) != 0)
		s->has_size[list->socket_id] = s->any_has_size = true;
	return 0;
}

static int
refuse(int, size_t, size_t)
{
	return -1;
}

/* Returns false if EAL's memory is static, or the socket's heap has been stopped before. */
static bool
stop_growth(int socket_id)
{
	return rte_mem_alloc_validator_register("pollis", refuse, socket_id, 0) == 0;
}

static bool
can_grow(void)
{
	int socket_id = rte_socket_id_by_idx(0);
	return rte_eal_has_hugepages() && stop_growth(socket_id) &&
	       rte_mem_alloc_validator_unregister("pollis", socket_id) == 0;
}

/* Otherwise rte_free() would return the page to the kernel. */
static int
make_permanent(const struct rte_memseg_list *list, const struct rte_memseg *page, void *)
{
	if (!list->external)
		rte_mem_virt2memseg(page->addr, list)->flags |= RTE_MEMSEG_FLAG_DO_NOT_FREE;
	return 0;
}

void
eal_heap_close(void)
{
	bool has_stopped = false;
	for (unsigned i = 0; i < rte_socket_count() && rte_eal_has_hugepages(); i++)
		has_stopped |= stop_growth(rte_socket_id_by_idx(i));
	if (has_stopped)
		rte_memseg_walk(make_permanent, NULL);
}

/* Puts blocks in front of a list, which is linked through their first words. */
static void **
allocate_all(int socket_id, void **list)
{
	for (size_t size = BLOCK_MAX; size >= BLOCK_MIN;) {
		void **block = rte_malloc_socket("heap", size - BLOCK_OVERHEAD, 0, socket_id);
		if (block == NULL) {
			size /= 2;
			continue;
		}
		*block = (void *)list;
		list = block;
	}
	return list;
}

/* Only a request finds all limits: --socket-limit, the mount's, the cgroup's and EAL's own.
 * EAL keeps a descriptor for each page, so it gets only half of those. */
static void
take_free_pages(void)
{
	void **list = NULL;
	struct rlimit files;
	getrlimit(RLIMIT_NOFILE, &files);
	setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_cur / 2, files.rlim_max});
	int level = rte_log_get_level(RTE_LOGTYPE_EAL);
	rte_log_set_level(RTE_LOGTYPE_EAL, RTE_LOG_CRIT); /* a refusal is an error to EAL */
	for (unsigned i = 0; i < rte_socket_count(); i++)
		list = allocate_all(rte_socket_id_by_idx(i), list);
	rte_log_set_level(RTE_LOGTYPE_EAL, (uint32_t)level);
	setrlimit(RLIMIT_NOFILE, &files);
	eal_heap_close();
	while (list != NULL) {
		void **next = (void **)*list;
		rte_free((void *)list);
		list = next;
	}
}

uint64_t
eal_heap_fix_size(void)
{
	struct sockets sockets = {0};
	if (!can_grow())
		return 0;
	rte_memseg_walk(note_size, &sockets);
	if (!sockets.any_has_size)
		take_free_pages();
	for (int socket_id = 0; socket_id < RTE_MAX_NUMA_NODES; socket_id++)
		if (sockets.has_size[socket_id])
			stop_growth(socket_id);
	return sockets.any_has_size ? 0 : rte_eal_get_physmem_size();
}
