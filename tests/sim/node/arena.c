/* tests/sim/node/arena.c - app/env/arena.h over malloc(). Blocks are chained, so that all memory of
 * an lcore can be freed with it. */
#include "app/env/arena.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "proto/base/assert.h"

#define POISON 0xdd

struct piece {
	LIST_ENTRY(piece) link;
	size_t size;
	_Alignas(16) uint8_t bytes[];
};

LIST_HEAD(pieces, piece);

static struct piece *
piece_of(void *at)
{
	return (struct piece *)(void *)((uint8_t *)at - offsetof(struct piece, bytes));
}

static size_t
piece_usable(const struct allocator *a, size_t size)
{
	(void)a;
	return size;
}

static void *
piece_alloc(struct allocator *a, size_t size)
{
	ASSERT(a->may_use == NULL || a->may_use(a));
	struct piece *piece = malloc(sizeof(*piece) + size);
	ASSERT(piece != NULL);
	piece->size = size;
	LIST_INSERT_HEAD((struct pieces *)a->state, piece, link);
	a->mapped = a->used += size;
	return piece->bytes;
}

static void
piece_release(struct allocator *a, void *at, size_t size)
{
	if (at == NULL)
		return;
	ASSERT(a->may_use == NULL || a->may_use(a));
	struct piece *piece = piece_of(at);
	ASSERT(piece->size == size); /* a real arena does not check this */
	LIST_REMOVE(piece, link);
	a->mapped = a->used -= size;
	memset(piece, POISON, sizeof(*piece) + size); /* shows later reads */
	free(piece);
}

static void *
piece_resize(struct allocator *a, void *at, size_t old_size, size_t size)
{
	if (at == NULL)
		return piece_alloc(a, size);
	struct piece *piece = piece_of(at);
	ASSERT(a->may_use == NULL || a->may_use(a));
	ASSERT(piece->size == old_size);
	LIST_REMOVE(piece, link);
	piece = realloc(piece, sizeof(*piece) + size);
	ASSERT(piece != NULL);
	piece->size = size;
	LIST_INSERT_HEAD((struct pieces *)a->state, piece, link);
	a->mapped = a->used += size - old_size;
	return piece->bytes;
}

static size_t
pieces_active(const struct allocator *a, bool refresh)
{
	(void)refresh;
	return a->used;
}

int
arena_allocator_init(struct allocator *a, int socket_id, size_t reserve)
{
	struct pieces *pieces = malloc(sizeof(*pieces));
	(void)socket_id, (void)reserve;
	ASSERT(pieces != NULL);
	LIST_INIT(pieces);
	*a = (struct allocator){.alloc = piece_alloc,
				.resize = piece_resize,
				.release = piece_release,
				.active = pieces_active,
				.usable = piece_usable,
				.state = pieces};
	return 0;
}

void
arena_take_rest(void)
{
}

void
arena_allocator_close(struct allocator *a)
{
	struct pieces *pieces = a->state;
	struct piece *piece;
	if (pieces == NULL)
		return;
	while ((piece = LIST_FIRST(pieces)) != NULL) {
		LIST_REMOVE(piece, link);
		free(piece);
	}
	free(pieces);
	a->state = NULL;
}
