/* app/sys/memory/arena_malloc.c - arena.h for sanitizer builds: uses malloc(), so that sanitizers
 * find accesses beyond a value. Hugepages are no limit then. */
#include "app/sys/memory/arena.h"

#include <stdint.h>

int
arena_allocator_init(struct allocator *a, int, size_t)
{
	allocator_init_libc(a);
	return 0;
}

int
arena_allocator_share(struct allocator *a, const struct allocator *)
{
	allocator_init_libc(a);
	return 0;
}

size_t
arena_take_rest(void)
{
	return SIZE_MAX;
}

void
arena_purge_eal(void)
{
}

void
arena_fault_ahead(void)
{
}

int
arena_open_overdraft(size_t)
{
	return 0;
}

void
arena_allocator_close(struct allocator *)
{
}

bool
arena_abandon_some(void)
{
	return false;
}
