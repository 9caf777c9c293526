/* app/sys/memory/arena.h - the allocator of release builds: jemalloc arenas, whose pages come from
 * EAL's heap or a growing mapping by way of one pool (pages.h).
 *
 * In EAL's heap, a device can read keys, values and reply blocks. Lcores share a lock
 * only when they refill their caches. A request that the pool cannot serve goes to the overdraft
 * (overdraft.h). Nothing is ever unmapped: app/db/store/keyspace_prefetch.c relies on freed memory
 * staying readable. Decay times are 0, so that freed pages reach the pool at once.
 * Sanitizer builds use malloc() instead (arena_malloc.c).
 */
#pragma once
#include "app/db/store/allocator.h"

/* socket_id: NUMA node that memory is taken from first. reserve: bytes that are set aside for this
 * arena; 0: none. Returns 0 or negative errno (-ENOMEM; -ENOTSUP: jemalloc without arenas). Call
 * before the lcore starts; one lcore at a time may use the allocator, which must not move. */
int arena_allocator_init(struct allocator *a, int socket_id, size_t reserve);
/* Makes a an allocator for another lcore that shares the memory of first, which must be closed
 * last. Returns 0 or negative errno. */
int arena_allocator_share(struct allocator *a, const struct allocator *first);
/* Gives the arenas most of what EAL has left. Call it when all fixed structures are allocated.
 * Returns their capacity in bytes, or SIZE_MAX if they have no limit. A node that grows
 * (mapping.h) calls it from time to time, because its limits can change. */
size_t arena_take_rest(void);
/* Lets purge.h return the free pages that came from EAL. They must be ordinary pages that no device
 * uses. Call it once, before the lcores start. */
void arena_purge_eal(void);
/* Makes the kernel supply the first 4 MB that a node that grows has never used, so that an lcore
 * need not wait for them. It blocks, so it is for a helper thread. With several NUMA nodes it does
 * nothing. */
void arena_fault_ahead(void);
/* Lets all allocators overdraw by size bytes together. Call it once, before the lcores start.
 * Returns 0 or negative errno. */
int arena_open_overdraft(size_t size);
/* Discards everything that was allocated. EAL's heap gets the memory back only when the process
 * ends. */
void arena_allocator_close(struct allocator *a);
/* For the keeper: returns some MB of the dead node's keys to the kernel, without a lock. Returns
 * false when none are left. The reserves stay. */
bool arena_abandon_some(void);
