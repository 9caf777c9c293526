/* app/sys/memory/pages.h - the one pool of pages under all arenas (arena.h), so that what one of
 * them frees can be used by any other.
 *
 *     EAL's heap --large blocks--> pool <--pages--> jemalloc arenas --> keys, buffers
 *
 * In a node that grows, the blocks come from mapping.h instead. Each reserve is then a mapping of
 * its own, and usually large enough for all that its user takes.
 *
 * Blocks never go back, but their free pages may (purge.h). The pool has a mutex, and so has each
 * reserve: lcores may share a user.
 *
 * Small values leave their free pages scattered. To get a long range, one *area* of the pool can be
 * closed: no page is taken from it, while its users move out.
 */
#pragma once
#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>

#include "app/sys/memory/purge.h"

/* What one arena has of the pool. */
struct page_user {
	int socket_id; /* the NUMA node that is tried first */
	_Atomic size_t taken;
	/* It uses this block of its own first, so that others cannot fill or fragment it. */
	void *reserve;
	size_t reserve_size;
	struct extents reserve_free;
	pthread_mutex_t reserve_lock;
	struct purge reserve_purge;
};

/* Initializes a user, with a reserve of so many bytes. Returns false if there is no memory. */
bool pages_open(struct page_user *user, int socket_id, size_t reserve);
/* Returns size bytes, or NULL. If at is not NULL they have to begin there. */
void *pages_take(struct page_user *user, void *at, size_t size, size_t alignment);
void pages_give(struct page_user *user, void *at, size_t size);
/* Returns whether the pool has all of these bytes free, outside the closed area. at is the end of
 * pages that were taken. */
bool pages_are_free(void *at, size_t size);
/* Takes most of what EAL has left in few blocks, because only pages of one block can merge.
 * Call it when all fixed structures have been allocated. A node that grows reads its limits
 * instead. */
void pages_take_rest(void);
/* Does the work of arena_purge_eal(). */
void pages_purge_eal(void);
/* Does the work of arena_fault_ahead(). */
void pages_fault_ahead(void);
/* Returns the bytes that the pool can have in use before it lacks pages. Call it after
 * pages_take_rest(). */
size_t pages_capacity(void);
/* Closes an area that is longer than size, unless a long range of that size is free. Its users must
 * have room elsewhere: in free pages, or in the holes that their own pages have. Returns false if
 * it has changed nothing. */
bool pages_close_area(size_t size, size_t holes);
void pages_open_area(void);
/* Returns whether a range of this size is free in the closed area. */
bool pages_area_has(size_t size);
/* These take no lock, so another thread's change may show late. The first returns 0 if no area is
 * closed, and the second whether the bytes overlap the area. */
size_t pages_area_size(void);
bool pages_are_in_area(const void *at, size_t size);
/* Return the words for allocator.lack and allocator.exhausted. */
const _Atomic size_t *pages_lack(void);
const _Atomic bool *pages_exhausted(void);
/* Does the work of arena_abandon_some() for the pool. */
bool pages_abandon_some(void);
