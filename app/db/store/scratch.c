/* app/db/store/scratch.c - a list of chunks, each twice as large as the one before, up to a
 * limit. */
#include "app/db/store/scratch.h"

#include <string.h>

#define CHUNK_FIRST ((size_t)2 << 10)
#define CHUNK_MAX   ((size_t)32 << 10)

struct scratch_chunk {
	struct scratch_chunk *before;
	size_t size, used; /* both include this header */
};

void *
scratch_take(struct scratch *s, struct allocator *a, size_t size)
{
	struct scratch_chunk *chunk = s->last;
	size = (size + sizeof(void *) - 1) & -sizeof(void *);
	if (chunk == NULL || size > chunk->size - chunk->used) {
		size_t next = chunk == NULL             ? CHUNK_FIRST
			      : chunk->size < CHUNK_MAX ? 2 * chunk->size
							: CHUNK_MAX;
		next = next > sizeof(*chunk) + size ? next : sizeof(*chunk) + size;
		chunk = a->alloc(a, next);
		if (chunk == NULL)
			return NULL;
		*chunk = (struct scratch_chunk){s->last, next, sizeof(*chunk)};
		s->last = chunk;
	}
	chunk->used += size;
	return (uint8_t *)chunk + chunk->used - size;
}

bool
scratch_keep(struct scratch *s, struct allocator *a, const struct tree_cursor *c, struct span *text)
{
	if (tree_text_lasts(c, *text))
		return true;
	void *copy = scratch_take(s, a, text->len);
	if (copy != NULL)
		text->at = memcpy(copy, text->at, text->len);
	return copy != NULL;
}

bool
scratch_open(struct scratch *s, struct allocator *a, const struct entry *e, struct collection **c)
{
	struct collection_view *view = NULL;
	*c = NULL;
	if (e != NULL && (e->flags & ENTRY_HAS_ITEMS) &&
	    (view = scratch_take(s, a, sizeof(*view))) == NULL)
		return false;
	if (e != NULL)
		*c = entry_open(e, view);
	return true;
}

void
scratch_free(struct scratch *s, struct allocator *a)
{
	while (s->last != NULL) {
		struct scratch_chunk *chunk = s->last;
		s->last = chunk->before;
		a->release(a, chunk, chunk->size);
	}
}
