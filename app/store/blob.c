/* app/store/blob.c - one piece of memory per value: count, length, bytes. */
#include "app/store/blob.h"

#include <string.h>

#include "proto/base/assert.h"

/* A string that grows gets as much spare room as it is long, up to this: redis-server's rule. */
#define ROOM_MAX (1u << 20)

struct blob *
blob_create(struct allocator *a, size_t len)
{
	struct blob *blob = a->alloc(a, sizeof(*blob) + len);
	if (blob == NULL)
		return NULL;
	atomic_init(&blob->references, 1);
	blob->room = 0;
	blob->len = len;
	return blob;
}

struct blob *
blob_copy(struct allocator *a, const struct blob *blob)
{
	struct blob *copy = blob_create(a, blob->len);
	if (copy != NULL)
		memcpy(copy->bytes, blob->bytes, blob->len);
	return copy;
}

struct blob *
blob_grow(struct allocator *a, struct blob *blob, size_t len)
{
	ASSERT(blob->references == 1 && len >= blob->len);
	size_t more = len - blob->len, room = len < ROOM_MAX ? len : ROOM_MAX;
	if (more > blob->room) {
		size_t size = blob_size(blob);
		struct blob *larger = a->resize(a, blob, size, sizeof(*blob) + len + room);
		if (larger == NULL) {
			room = 0;
			larger = a->resize(a, blob, size, sizeof(*blob) + len);
		}
		if (larger == NULL)
			return NULL;
		blob = larger;
		blob->room = (uint32_t)(more + room);
	}
	blob->room -= (uint32_t)more;
	blob->len = len;
	return blob;
}

struct blob *
blob_fit(struct allocator *a, struct blob *blob)
{
	size_t size = sizeof(*blob) + blob->len;
	ASSERT(blob->references == 1);
	struct blob *smaller = a->resize(a, blob, blob_size(blob), size);
	if (smaller == NULL)
		return blob;
	smaller->room = 0;
	return smaller;
}

void
blob_release(void *owner, void *object)
{
	struct allocator *a = owner;
	struct blob *blob = object;
	ASSERT(blob->references > 0);
	if (!references_drop(&blob->references))
		a->release(a, blob, blob_size(blob));
}
