/* app/db/store/allocator.c - the allocator table over malloc and free, for sanitizer builds and
 * tests. */
#include "app/db/store/allocator.h"

#include <malloc.h>
#include <stdlib.h>

#include "proto/base/assert.h"

#define ASSERT_MAY_USE(a) DASSERT((a)->may_use == NULL || (a)->may_use(a))

static size_t
libc_usable(const struct allocator *, size_t size)
{
	return size;
}

static void *
libc_alloc(struct allocator *a, size_t size)
{
	ASSERT_MAY_USE(a);
	void *at = malloc(size);
	if (at != NULL)
		a->used += size;
	return at;
}

static void *
libc_resize(struct allocator *a, void *at, size_t old_size, size_t size)
{
	ASSERT_MAY_USE(a);
	void *moved = realloc(at, size);
	if (moved != NULL)
		a->used += size - (at != NULL ? old_size : 0);
	return moved;
}

static void
libc_release(struct allocator *a, void *at, size_t size)
{
	if (at == NULL)
		return;
	ASSERT_MAY_USE(a);
	a->used -= size;
	free(at);
}

static size_t
libc_active(const struct allocator *, bool)
{
	return 0;
}

void
allocator_init_libc(struct allocator *a)
{
	*a = (struct allocator){.alloc = libc_alloc,
				.resize = libc_resize,
				.release = libc_release,
				.usable = libc_usable,
				.active = libc_active};
}
