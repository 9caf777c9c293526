/* app/sys/memory/shared.h - memory outside EAL in which the spare keeper
 * (app/sys/process/keeper.h) sees the node's changes. It must be mapped before that starts. */
#pragma once
#include <stddef.h>
#include <sys/mman.h>

/* Returns zeroed pages that cost nothing until they are used, or NULL. */
[[nodiscard]] static inline void *
shared_map(size_t size)
{
	void *at = mmap(NULL, size, PROT_READ | PROT_WRITE,
			MAP_SHARED | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
	return at != MAP_FAILED ? at : NULL;
}

/* at may be NULL. */
static inline void
shared_unmap(void *at, size_t size)
{
	if (at != NULL)
		munmap(at, size);
}
