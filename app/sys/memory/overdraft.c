/* app/sys/memory/overdraft.c - keeps the free ranges of the mapping, and purges them window by
 * window. */
#include "app/sys/memory/overdraft.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/mman.h>

#include <rte_common.h>

#include "app/sys/memory/extents.h"
#include "proto/base/compiler.h"

#define WINDOW           ((size_t)2 << 20)
#define WINDOWS_PER_STEP 4u

/* A process has one overdraft, as it has one pool.
 * NOLINTBEGIN(cppcoreguidelines-avoid-non-const-global-variables) */
static struct {
	uint8_t *at;
	size_t size;
} __rte_cache_aligned mapping; /* every release reads it */

static struct {
	pthread_mutex_t lock;
	struct extents free;
	_Atomic size_t freed_to; /* pages below this offset were freed since the purge began */
	size_t purge_at;         /* the purge goes down from this offset */
} pages = {.lock = PTHREAD_MUTEX_INITIALIZER};
/* NOLINTEND(cppcoreguidelines-avoid-non-const-global-variables) */

bool
overdraft_map(size_t size)
{
	size = RTE_ALIGN_CEIL(size, WINDOW);
	uint8_t *at = mmap(NULL, size + WINDOW, PROT_READ | PROT_WRITE,
			   MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
	if (at == MAP_FAILED)
		return false;
	mapping.at = RTE_PTR_ALIGN_CEIL(at, WINDOW);
	mapping.size = size;
	madvise(mapping.at, size, MADV_NOHUGEPAGE); /* each free range would keep one */
	extents_give(&pages.free, mapping.at, size);
	return true;
}

ALWAYS_INLINE bool
overdraft_contains(const void *at)
{
	return (uintptr_t)at - (uintptr_t)mapping.at < mapping.size;
}

void *
overdraft_take(void *at, size_t size, size_t alignment)
{
	pthread_mutex_lock(&pages.lock);
	at = at != NULL ? extents_take_at(&pages.free, at, size)
			: extents_take(&pages.free, size, alignment);
	pthread_mutex_unlock(&pages.lock);
	return at;
}

void
overdraft_give(void *at, size_t size)
{
	size_t end = RTE_PTR_DIFF(at, mapping.at) + size;
	pthread_mutex_lock(&pages.lock);
	extents_give(&pages.free, at, size);
	if (end > atomic_load(&pages.freed_to))
		atomic_store(&pages.freed_to, end);
	pthread_mutex_unlock(&pages.lock);
}

/* The window leaves the set, whose nodes lie in the free pages. The lock stays held: a long request
 * would otherwise fail because its range is split for a moment. */
static void
purge(uint8_t *window)
{
	struct extents unused = {0};
	pthread_mutex_lock(&pages.lock);
	if (extents_bytes_at(&pages.free, window, WINDOW) == WINDOW) {
		extents_move_at(&pages.free, window, WINDOW, &unused);
		madvise(window, WINDOW, MADV_DONTNEED);
		extents_give(&pages.free, window, WINDOW);
	}
	pthread_mutex_unlock(&pages.lock);
}

void
overdraft_purge_some(void)
{
	if (pages.purge_at == 0 && atomic_load(&pages.freed_to) > 0) {
		size_t end = atomic_exchange(&pages.freed_to, 0);
		pages.purge_at = RTE_ALIGN_CEIL(end, WINDOW);
	}
	for (unsigned i = 0; i < WINDOWS_PER_STEP && pages.purge_at > 0; i++) {
		pages.purge_at -= WINDOW;
		purge(mapping.at + pages.purge_at);
	}
}

void
overdraft_abandon(void)
{
	madvise(mapping.at, mapping.size, MADV_DONTNEED);
}
