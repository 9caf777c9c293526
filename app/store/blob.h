/* app/store/blob.h - large immutable values, with counted references. */
#pragma once
#include "app/store/allocator.h"
#include "app/store/entry.h"

/* Returns a blob with one reference, whose bytes the caller fills, or NULL if there is no
 * memory. */
struct blob *blob_create(struct allocator *a, size_t len);
struct blob *blob_copy(struct allocator *a, const struct blob *blob); /* NULL: no memory */
/* Lengthens a blob that has one reference to len, and returns it; the caller fills the new bytes.
 * If it has to move it gets spare room, so that appending does not copy it each time. Without
 * memory it returns NULL, and the blob is unchanged. */
struct blob *blob_grow(struct allocator *a, struct blob *blob, size_t len);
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
/* Drops a reference, and frees the blob with the last one. owner is its struct allocator; the
 * signature is that of struct resp_sink's release. */
void blob_release(void *owner, void *blob);
