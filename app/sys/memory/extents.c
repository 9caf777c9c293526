/* app/sys/memory/extents.c - two red-black trees over the same ranges: by address, to find
 * neighbours, and by size and then address, to find the best fit. */
#include "app/sys/memory/extents.h"

#include <stdint.h>

#include "proto/base/assert.h"

struct extent {
	RB_ENTRY(extent) address_link, size_link;
	uint8_t *at;
	size_t size;
};

static int
compare_addresses(const struct extent *a, const struct extent *b)
{
	return ((uintptr_t)a->at > (uintptr_t)b->at) - ((uintptr_t)a->at < (uintptr_t)b->at);
}

static int
compare_sizes(const struct extent *a, const struct extent *b)
{
	return a->size != b->size ? (a->size > b->size) - (a->size < b->size)
				  : compare_addresses(a, b);
}

/* NOLINTBEGIN: the functions are libbsd's. */
RB_GENERATE_INTERNAL(extents_by_address, extent, address_link, compare_addresses,
		     __attribute__((unused)) static)
RB_GENERATE_INTERNAL(extents_by_size, extent, size_link, compare_sizes,
		     __attribute__((unused)) static)
/* NOLINTEND */

static void
insert(struct extents *set, uint8_t *at, size_t size)
{
	struct extent *e = (struct extent *)(void *)at;
	if (size == 0)
		return;
	*e = (struct extent){.at = at, .size = size};
	set->bytes += size;
	set->long_bytes += size >= EXTENT_LONG ? size : 0;
	RB_INSERT(extents_by_address, &set->by_address, e);
	RB_INSERT(extents_by_size, &set->by_size, e);
}

/* Removes a range from the set, and returns its size. */
static size_t
erase(struct extents *set, struct extent *e)
{
	set->bytes -= e->size;
	set->long_bytes -= e->size >= EXTENT_LONG ? e->size : 0;
	RB_REMOVE(extents_by_address, &set->by_address, e);
	RB_REMOVE(extents_by_size, &set->by_size, e);
	return e->size;
}

/* next is NULL for the end of the set. */
static struct extent *
range_before(struct extents *set, struct extent *next)
{
	return next != NULL ? RB_PREV(extents_by_address, &set->by_address, next)
			    : RB_MAX(extents_by_address, &set->by_address);
}

void
extents_give(struct extents *set, void *at, size_t size)
{
	struct extent given = {.at = at, .size = size};
	struct extent *next = RB_NFIND(extents_by_address, &set->by_address, &given);
	struct extent *before = range_before(set, next);
	ASSERT(next == NULL || given.at + size <= next->at);
	ASSERT(before == NULL || before->at + before->size <= given.at);
	if (next != NULL && given.at + size == next->at)
		given.size += erase(set, next);
	if (before != NULL && before->at + before->size == given.at) {
		given.at = before->at;
		given.size += erase(set, before);
	}
	insert(set, given.at, given.size);
}

/* Takes size bytes at an offset of a range, and keeps what lies around them. */
static void *
cut(struct extents *set, struct extent *e, size_t offset, size_t size)
{
	uint8_t *at = e->at;
	size_t whole = erase(set, e);
	insert(set, at, offset);
	insert(set, at + offset + size, whole - offset - size);
	return at + offset;
}

static struct extent *
smallest(struct extents *set, size_t size)
{
	struct extent wanted = {.size = size};
	return RB_NFIND(extents_by_size, &set->by_size, &wanted);
}

static size_t
padding(const struct extent *e, size_t alignment)
{
	return (size_t)(-(uintptr_t)e->at & (alignment - 1));
}

/* Where jemalloc's pages are larger than ours, it asks for their alignment every time. A range that
 * it has freed is aligned already, and has no room for padding. */
void *
extents_take(struct extents *set, size_t size, size_t alignment)
{
	struct extent *e = smallest(set, size);
	if (e != NULL && padding(e, alignment) > e->size - size)
		e = smallest(set, size + alignment - EXTENT_PAGE);
	return e != NULL ? cut(set, e, padding(e, alignment), size) : NULL;
}

bool
extents_have(struct extents *set, size_t size)
{
	return smallest(set, size) != NULL;
}

void *
extents_take_at(struct extents *set, void *at, size_t size)
{
	struct extent wanted = {.at = at};
	struct extent *e = RB_FIND(extents_by_address, &set->by_address, &wanted);
	return e != NULL && e->size >= size ? cut(set, e, 0, size) : NULL;
}

/* Returns the first range that ends after an address, or NULL. */
static struct extent *
first_from(struct extents *set, void *at)
{
	struct extent wanted = {.at = at};
	struct extent *next = RB_NFIND(extents_by_address, &set->by_address, &wanted);
	struct extent *before = range_before(set, next);
	return before != NULL && before->at + before->size > wanted.at ? before : next;
}

void *
extents_from(struct extents *set, void *at, size_t *size)
{
	struct extent *e = first_from(set, at);
	*size = e != NULL ? e->size : 0;
	return e;
}

/* Returns how many bytes of a range lie in [from, end), and sets *offset to the first. */
static size_t
overlap(const struct extent *e, const uint8_t *from, const uint8_t *end, size_t *offset)
{
	*offset = e->at < from ? (size_t)(from - e->at) : 0;
	return (e->at + e->size < end ? e->size : (size_t)(end - e->at)) - *offset;
}

size_t
extents_bytes_at(struct extents *set, void *at, size_t size)
{
	const uint8_t *end = (uint8_t *)at + size;
	size_t bytes = 0, offset;
	for (struct extent *e = first_from(set, at); e != NULL && e->at < end;
	     e = RB_NEXT(extents_by_address, &set->by_address, e))
		bytes += overlap(e, at, end, &offset);
	return bytes;
}

void
extents_move_at(struct extents *set, void *at, size_t size, struct extents *to)
{
	const uint8_t *end = (uint8_t *)at + size;
	struct extent *e;
	while ((e = first_from(set, at)) != NULL && e->at < end) {
		size_t offset, bytes = overlap(e, at, end, &offset);
		extents_give(to, cut(set, e, offset, bytes), bytes);
	}
}

void
extents_move_all(struct extents *set, struct extents *to)
{
	struct extent *e;
	while ((e = RB_ROOT(&set->by_address)) != NULL)
		extents_give(to, e, erase(set, e));
}
