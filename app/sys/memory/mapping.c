/* app/sys/memory/mapping.c - strict overcommit and RLIMIT_DATA apply when mprotect() makes a block
 * writable. RLIMIT_AS counts reserved addresses too, so under it each block is mapped by itself. */
#include "app/sys/memory/mapping.h"

#include <stdint.h>
#include <sys/mman.h>

#include <rte_common.h>

#include "app/sys/memory/memory_limits.h"
#include "app/sys/memory/purge.h"
#include "app/sys/memory/reservation.h"

#define SPACE_FACTOR        4u  /* times the machine's memory: for gaps, swap and added memory */
#define METADATA_SHARE      32u /* of limited memory is left for jemalloc's records of the keys */
#define ALLOWANCE_SHARE     8u
#define COUNTED_BUFFERS_MAX ((size_t)128 << 20) /* if unused pages count against a limit */

/* NOLINTBEGIN(cppcoreguidelines-avoid-non-const-global-variables): a process has one pool */
static struct {
	bool is_chosen, is_reserved;
	uint8_t *at;
	size_t size;
	_Atomic size_t used;
	_Atomic size_t ceiling; /* of used, as mapping_limit() has last found it */
	_Atomic size_t excess_max;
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

static uint64_t
without(uint64_t bytes, uint64_t part)
{
	return bytes > part ? bytes - part : 0;
}

static void
advise(void *at, size_t size)
{
	madvise(at, size, MADV_HUGEPAGE);
	/* The spare must get a fault here, and not send a replica outdated bytes. */
	madvise(at, size, MADV_DONTFORK);
}

static uint8_t *
reserve(size_t *size)
{
	for (; *size >= PURGE_WINDOW; *size = RTE_ALIGN_FLOOR(*size / 2, PURGE_WINDOW)) {
		uint8_t *at = reservation_map(*size + PURGE_WINDOW, RESERVATION_ADDRESSES);
		if (at != NULL) {
			advise(at, *size + PURGE_WINDOW);
			return at;
		}
	}
	return NULL;
}

/* Returns the middle of the address space. The kernel fills that from the stack downwards, and EAL
 * from the bottom. */
static uint8_t *
far_from_others(void)
{
	void *stack = __builtin_frame_address(0);
	return RTE_PTR_SUB(stack, (uintptr_t)stack / 2);
}

void *
mapping_open(size_t *size)
{
	*size = RTE_ALIGN_FLOOR(SPACE_FACTOR * limits_physical_memory(), PURGE_WINDOW);
	mapping.is_reserved = limits_free_addresses() == UINT64_MAX;
	uint8_t *at = mapping.is_reserved ? reserve(size) : far_from_others();
	if (at == NULL)
		return NULL;
	mapping.at = RTE_PTR_ALIGN_CEIL(at, PURGE_WINDOW);
	mapping.ceiling = mapping.size = *size;
	return mapping.at;
}

static bool
commit(uint8_t *at, size_t size)
{
	if (mapping.is_reserved)
		return mprotect(at, size, PROT_READ | PROT_WRITE) == 0;
	if (mmap(at, size, PROT_READ | PROT_WRITE,
		 MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_FIXED_NOREPLACE, -1, 0) != at)
		return false;
	advise(at, size);
	return true;
}

void *
mapping_grow(size_t size)
{
	uint8_t *at = mapping.at + mapping.used;
	if (size > without(mapping.ceiling, mapping.used) || !commit(at, size))
		return NULL;
	madvise(at, size, MADV_DODUMP);
	mapping.used += size;
	return at;
}

size_t
mapping_limit(void)
{
	size_t used = mapping.used;
	uint64_t more = RTE_MIN(limits_free_commitment(), UINT64_MAX - used);
	if (!mapping.is_reserved)
		more = RTE_MIN(more, limits_free_addresses());
	uint64_t allowed = without(used + more, RESERVATION_HEAP_ROOM);
	size_t ceiling = RTE_MIN(mapping.size, allowed - allowed / METADATA_SHARE);
	ceiling = RTE_MAX(ceiling, used);
	mapping.ceiling = ceiling;
	uint64_t resident_max = limits_of_cgroups();
	mapping.excess_max =
		resident_max < ceiling ? limits_used_swap() + limits_free_swap() : SIZE_MAX;
	return RTE_MIN(ceiling, resident_max);
}

size_t
mapping_excess_max(void)
{
	return mapping.is_chosen ? mapping.excess_max : SIZE_MAX;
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
		uint8_t *at = reservation_map(*size, RESERVATION_SHARED);
		if (at != NULL)
			madvise(at, least, MADV_DODUMP);
		if (at != NULL || *size == least)
			return at;
	}
}
