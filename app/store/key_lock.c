/* app/store/key_lock.c - linear probing over 64-bit hashes. Keeping the names was rejected: it
 * costs memory, and D2 needs none. */
#include "app/store/key_lock.h"

#include <string.h>

#include "proto/base/assert.h"

#define SIZE_MIN 8u

static size_t
bytes_of(const struct key_lock *key_lock)
{
	return sizeof(*key_lock) + (key_lock->mask + 1) * sizeof(key_lock->hashes[0]);
}

static uint64_t
mark_of(uint64_t hash)
{
	return hash != 0 ? hash : 1; /* 0 is a free place */
}

struct key_lock *
key_lock_create(struct allocator *allocator, size_t keys)
{
	struct key_lock shape = {.mask = SIZE_MIN - 1};
	while (shape.mask + 1 < keys * 2)
		shape.mask = shape.mask * 2 + 1;
	struct key_lock *key_lock = allocator->alloc(allocator, bytes_of(&shape));
	if (key_lock == NULL)
		return NULL;
	memset(key_lock, 0, bytes_of(&shape));
	key_lock->mask = shape.mask;
	return key_lock;
}

void
key_lock_free(struct allocator *allocator, struct key_lock *key_lock)
{
	if (key_lock != NULL)
		allocator->release(allocator, key_lock, bytes_of(key_lock));
}

/* Returns the index at which the mark is, or would be inserted. */
static size_t
place_of(const struct key_lock *key_lock, uint64_t mark)
{
	size_t at = mark & key_lock->mask;
	for (size_t probes = 0; key_lock->hashes[at] != 0 && key_lock->hashes[at] != mark;
	     probes++) {
		ASSERT(probes <= key_lock->mask);
		at = (at + 1) & key_lock->mask;
	}
	return at;
}

void
key_lock_add(struct key_lock *key_lock, uint64_t hash)
{
	uint64_t mark = mark_of(hash);
	key_lock->hashes[place_of(key_lock, mark)] = mark;
}

bool
key_lock_has(const struct key_lock *key_lock, uint64_t hash)
{
	return key_lock->hashes[place_of(key_lock, mark_of(hash))] != 0;
}

bool
key_locks_have(const struct key_lock_list *key_locks, uint64_t hash)
{
	const struct key_lock *key_lock;
	SLIST_FOREACH(key_lock, key_locks, link)
	if (key_lock_has(key_lock, hash))
		return true;
	return false;
}
