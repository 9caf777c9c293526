/* app/sys/memory/mapping.c - addresses without access count only against RLIMIT_AS. Strict
 * overcommit and RLIMIT_DATA apply when mprotect() makes a block writable. */
#include "app/sys/memory/mapping.h"

#include <stdatomic.h>
#include <stdint.h>
#include <sys/mman.h>

#include <rte_common.h>

#include "app/sys/memory/memory_limits.h"
#include "app/sys/memory/purge.h"
#include "app/sys/memory/shared.h"

#define SPACE_FACTOR        4u /* times the machine's memory: for gaps, swap and added memory */
#define LEFT_SHARE          4u /* of limited addresses is left for buffers and threads */
#define ALLOWANCE_SHARE     8u
#define COUNTED_BUFFERS_MAX ((size_t)128 << 20) /* if unused pages count against a limit */

/* NOLINTBEGIN(cppcoreguidelines-avoid-non-const-global-variables): a process has one pool */
static struct {
	bool is_chosen;
	uint8_t *at;
	size_t size;
	_Atomic size_t used;
} mapping;
/* NOLINTEND(cppcoreguidelines-avoid-non-const-global-variables) */

void
mapping_choose(void)
{
	mapping.is_chosen = true;
}

bool
mapping_is_chosen(void)
{
	return mapping.is_chosen;
}

const char *
mapping_remedy(void)
{
	return mapping.is_chosen ? "Give the process more memory" : "Increase EAL memory (-m)";
}

void *
mapping_open(size_t *size)
{
	uint64_t addresses = limits_free_addresses();
	*size = RTE_MIN(SPACE_FACTOR * limits_physical_memory(),
			addresses - addresses / LEFT_SHARE);
	for (; *size >= PURGE_WINDOW; *size /= 2) {
		*size = RTE_ALIGN_FLOOR(*size, PURGE_WINDOW);
		uint8_t *at = mmap(NULL, *size + PURGE_WINDOW, PROT_NONE,
				   MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
		if (at == MAP_FAILED)
			continue;
		mapping.at = RTE_PTR_ALIGN_CEIL(at, PURGE_WINDOW);
		mapping.size = *size;
		madvise(mapping.at, *size, MADV_HUGEPAGE);
		madvise(mapping.at, *size, MADV_DONTDUMP);
		/* The spare must get a fault here, and not send a replica outdated bytes. */
		madvise(mapping.at, *size, MADV_DONTFORK);
		return mapping.at;
	}
	return NULL;
}

void *
mapping_grow(size_t size)
{
	uint8_t *at = mapping.at + mapping.used;
	if (size > mapping.size - mapping.used || mprotect(at, size, PROT_READ | PROT_WRITE) < 0)
		return NULL;
	madvise(at, size, MADV_DODUMP);
	mapping.used += size;
	return at;
}

size_t
mapping_limit(void)
{
	size_t used = mapping.used;
	size_t more = RTE_MIN(mapping.size - used, limits_free_commitment());
	return RTE_MIN(used + more, limits_of_cgroups());
}

size_t
mapping_allowance(void)
{
	if (!mapping.is_chosen)
		return SIZE_MAX;
	uint64_t left = RTE_MIN(limits_free_addresses(), limits_free_commitment());
	return left == UINT64_MAX ? SIZE_MAX : left / ALLOWANCE_SHARE;
}

void *
mapping_for_buffers(size_t *size)
{
	size_t least = *size, allowance = mapping_allowance();
	size_t more = allowance == SIZE_MAX ? limits_physical_memory()
					    : RTE_MIN(allowance, COUNTED_BUFFERS_MAX);
	for (;; more /= 2) {
		*size = least + RTE_ALIGN_FLOOR(more, PURGE_WINDOW);
		uint8_t *at = shared_map(*size);
		if (at != NULL) /* a core dump would allocate all of it */
			madvise(at + least, *size - least, MADV_DONTDUMP);
		if (at != NULL || *size == least)
			return at;
	}
}
