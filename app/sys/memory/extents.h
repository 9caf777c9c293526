/* app/sys/memory/extents.h - a set of free ranges of memory, in which neighbours merge.
 *
 * A range keeps its own tree nodes in its first bytes, so the set needs no other memory. An
 * operation takes a time in proportion to the logarithm of the number of ranges. Addresses and
 * sizes are multiples of EXTENT_PAGE. The caller does the locking.
 */
#pragma once
#include <stddef.h>

#include <bsd/sys/tree.h>

#define EXTENT_PAGE ((size_t)4096)

/* Any slab of jemalloc fits into such a range. On arm64 its pages have 64 KB. */
#ifdef __aarch64__
#define EXTENT_LONG (128 * EXTENT_PAGE)
#else
#define EXTENT_LONG (16 * EXTENT_PAGE)
#endif

struct extent;

struct extents { /* all zero: empty */
	RB_HEAD(extents_by_address, extent) by_address;
	RB_HEAD(extents_by_size, extent) by_size;
	size_t bytes;
	size_t long_bytes; /* in ranges of at least EXTENT_LONG */
};

/* Adds a range, which must not overlap any in the set. */
void extents_give(struct extents *set, void *at, size_t size);
/* Takes size bytes at this alignment, a power of two. If the smallest range of that size is not
 * suitably aligned, it uses the smallest that has room for any padding. Returns NULL on failure. */
void *extents_take(struct extents *set, size_t size, size_t alignment);
/* Returns whether a range has at least this size. */
bool extents_have(struct extents *set, size_t size);
/* Takes size bytes from the range that begins at this address. Returns NULL if there is none, or
 * if it is too short. */
void *extents_take_at(struct extents *set, void *at, size_t size);
/* Returns the first range that ends after an address and sets *size, or returns NULL. */
void *extents_from(struct extents *set, void *at, size_t *size);
/* These visit several ranges, and so take longer. The first returns how many of size bytes at an
 * address are in the set. The others move those bytes, or all, to another set. */
size_t extents_bytes_at(struct extents *set, void *at, size_t size);
void extents_move_at(struct extents *set, void *at, size_t size, struct extents *to);
void extents_move_all(struct extents *set, struct extents *to);
