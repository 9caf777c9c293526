/* app/db/store/blob.c - one piece of memory per value: count, length, bytes. */
#include "app/db/store/blob.h"

#include <string.h>

#include "proto/base/assert.h"

/* A string that grows gets as much spare room as it is long, up to this: redis-server's rule. */
#define ROOM_MAX      (1u << 20)
#define DETACHED_SIZE (sizeof(struct blob) + sizeof(void *))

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

static struct blob *
create_copy(struct allocator *a, struct span bytes)
{
	struct blob *blob = blob_create(a, bytes.len);
	if (blob != NULL)
		memcpy(blob->bytes, bytes.at, bytes.len);
	return blob;
}

bool
blob_detaching_saves(const struct allocator *a, size_t len)
{
	return len > 0 && a->usable(a, DETACHED_SIZE) + a->usable(a, len) <
				  a->usable(a, sizeof(struct blob) + len);
}

struct blob *
blob_create_compact(struct allocator *a, struct span bytes)
{
	if (!blob_detaching_saves(a, bytes.len))
		return create_copy(a, bytes);
	uint8_t *at = a->alloc(a, bytes.len);
	struct blob *blob = at != NULL ? blob_create(a, sizeof(at)) : NULL;
	if (blob == NULL) {
		a->release(a, at, bytes.len);
		return NULL;
	}
	memcpy(at, bytes.at, bytes.len);
	memcpy(blob->bytes, &at, sizeof(at));
	blob->room = BLOB_DETACHED;
	blob->len = bytes.len;
	return blob;
}

struct blob *
blob_copy(struct allocator *a, const struct blob *blob)
{
	struct span bytes = {blob_bytes(blob), blob->len};
	return blob->room == BLOB_DETACHED ? blob_create_compact(a, bytes) : create_copy(a, bytes);
}

size_t
blob_memory(const struct allocator *a, const struct blob *blob)
{
	if (blob->room == BLOB_DETACHED)
		return a->usable(a, DETACHED_SIZE) + a->usable(a, blob->len);
	return a->usable(a, blob_size(blob));
}

struct blob *
blob_move(struct allocator *a, struct blob *blob)
{
	if (blob->room != BLOB_DETACHED)
		return a->move(a, blob, blob_size(blob));
	void *moved = a->move(a, blob_bytes(blob), blob->len);
	memcpy(blob->bytes, &moved, sizeof(moved));
	return a->move(a, blob, DETACHED_SIZE);
}

uint32_t
blob_spare_room(size_t len)
{
	return len < ROOM_MAX ? (uint32_t)len : ROOM_MAX;
}

struct blob *
blob_grow(struct allocator *a, struct blob *blob, size_t len)
{
	ASSERT(blob->references == 1 && len >= blob->len && blob->room != BLOB_DETACHED);
	size_t more = len - blob->len, room = blob_spare_room(len);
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

static void
destroy(struct allocator *a, struct blob *blob)
{
	bool detached = blob->room == BLOB_DETACHED;
	if (detached)
		a->release(a, blob_bytes(blob), blob->len);
	a->release(a, blob, detached ? DETACHED_SIZE : blob_size(blob));
}

void
blob_hand_over(struct allocator *a, struct blob *blob)
{
	if (references_hand_over(&blob->references))
		allocator_count_kept(a, blob_memory(a, blob));
}

void
blob_release_kept(struct allocator *a, struct blob *blob)
{
	if (references_drop_kept(&blob->references))
		return;
	allocator_count_kept(a, -blob_memory(a, blob));
	destroy(a, blob);
}

void
blob_release(void *owner, void *object)
{
	struct allocator *a = owner;
	struct blob *blob = object;
	ASSERT(references_live(&blob->references) > 0);
	if (references_drop(&blob->references))
		return;
	if (references_are_shared(&blob->references)) {
		blob_hand_over(a, blob);
		blob_release_kept(a, blob);
	} else {
		destroy(a, blob);
	}
}
