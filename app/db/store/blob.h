/* app/db/store/blob.h - large immutable values, with counted references. */
#pragma once
#include "app/db/store/allocator.h"
#include "app/db/store/entry.h"

/* Returns a blob with one reference, whose bytes the caller fills, or NULL if there is no
 * memory. */
[[nodiscard]] struct blob *blob_create(struct allocator *a, size_t len);
[[nodiscard]] struct blob *blob_copy(struct allocator *a,
				     const struct blob *blob); /* NULL: no memory */
/* Lengthens a blob that has one reference to len, and returns it; the caller fills the new bytes.
 * If it has to move it gets spare room, so that appending does not copy it each time. Without
 * memory it returns NULL, and the blob is unchanged. */
[[nodiscard]] struct blob *blob_grow(struct allocator *a, struct blob *blob, size_t len);
uint32_t blob_spare_room(size_t len);
/*
 * Tries to free the spare room of a blob with one reference. Returns its address, which may have
 * changed.
 */
struct blob *blob_fit(struct allocator *a, struct blob *blob);
static inline struct blob *
blob_ref(struct blob *blob)
{
	references_add(&blob->references);
	return blob;
}

/* The header can push a blob into the allocator's next size class, which is up to 25% larger. A
 * *detached* blob avoids that: it has its bytes in a second allocation, and their address in their
 * place. Only nodes of streams are detached. They cannot grow, and blob_size() does not apply. */
#define BLOB_DETACHED UINT32_MAX /* in place of room */

static inline uint8_t *
blob_bytes(const struct blob *blob) /* of any blob */
{
	uint8_t *bytes = (uint8_t *)(uintptr_t)blob->bytes;
	if (blob->room == BLOB_DETACHED)
		memcpy(&bytes, blob->bytes, sizeof(bytes));
	return bytes;
}

/* Returns whether a blob of this length takes less memory if it is detached. */
bool blob_detaching_saves(const struct allocator *a, size_t len);
/* Returns a copy of the bytes in the form that takes less memory, or NULL if there is none. */
[[nodiscard]] struct blob *blob_create_compact(struct allocator *a, struct span bytes);
/* Returns the memory of a blob with its spare room, as the allocator counts it. */
size_t blob_memory(const struct allocator *a, const struct blob *blob);
/* Offers a blob to allocator.move, and returns its address. The caller has all references. */
struct blob *blob_move(struct allocator *a, struct blob *blob);
/* Drops a reference, and frees the blob with the last one. owner is its struct allocator; the
 * signature is that of struct resp_sink's release. */
void blob_release(void *owner, void *blob);
/* The first turns a live reference into a kept one (references.h), and the second drops that. */
void blob_hand_over(struct allocator *a, struct blob *blob);
void blob_release_kept(struct allocator *a, struct blob *blob);
