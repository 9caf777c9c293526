/* tests/sim/node/arena.c - app/sys/memory/arena.h over malloc(). Blocks are chained, so that all
 * memory of an arena can be freed with it. */
#include "app/sys/memory/arena.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "proto/base/assert.h"
#include "tests/sim/node/arena.h"

struct piece {
	LIST_ENTRY(piece) link;
	size_t size;
	alignas(16) uint8_t bytes[];
};

LIST_HEAD(pieces, piece);

struct arena {
	struct pieces pieces;
	_Atomic size_t mapped;
	unsigned users; /* allocators */
};

static struct {
	unsigned readers;
	struct pieces freed;
} stale;

static void
free_all(struct pieces *pieces)
{
	for (struct piece *piece = LIST_FIRST(pieces), *next; piece != NULL; piece = next) {
		next = LIST_NEXT(piece, link);
		free(piece);
	}
	LIST_INIT(pieces);
}

void
arena_begin_stale_reads(void)
{
	stale.readers++;
}

void
arena_end_stale_reads(void)
{
	if (--stale.readers == 0)
		free_all(&stale.freed);
}

/* bytes wraps if memory is released. */
static void
count(struct allocator *a, size_t bytes)
{
	struct arena *arena = a->state;
	a->used += bytes;
	arena->mapped += bytes;
}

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
	LIST_INSERT_HEAD(&((struct arena *)a->state)->pieces, piece, link);
	count(a, size);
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
	count(a, -size);
	memset(piece, ARENA_POISON, sizeof(*piece) + size); /* shows later reads */
	if (stale.readers > 0)
		LIST_INSERT_HEAD(&stale.freed, piece, link);
	else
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
	if (stale.readers > 0) {
		void *moved = memcpy(piece_alloc(a, size), at, size < old_size ? size : old_size);
		piece_release(a, at, old_size);
		return moved;
	}
	LIST_REMOVE(piece, link);
	piece = realloc(piece, sizeof(*piece) + size);
	ASSERT(piece != NULL);
	piece->size = size;
	LIST_INSERT_HEAD(&((struct arena *)a->state)->pieces, piece, link);
	count(a, size - old_size);
	return piece->bytes;
}

static size_t
pieces_active(const struct allocator *a, bool refresh)
{
	(void)refresh;
	return allocator_mapped(a);
}

static int
join(struct allocator *a, struct arena *arena)
{
	arena->users++;
	*a = (struct allocator){.alloc = piece_alloc,
				.resize = piece_resize,
				.release = piece_release,
				.active = pieces_active,
				.usable = piece_usable,
				.mapped = &arena->mapped,
				.state = arena};
	return 0;
}

int
arena_allocator_init(struct allocator *a, int socket_id, size_t reserve)
{
	struct arena *arena = calloc(1, sizeof(*arena));
	(void)socket_id, (void)reserve;
	ASSERT(arena != NULL);
	return join(a, arena);
}

int
arena_allocator_share(struct allocator *a, const struct allocator *first)
{
	return join(a, first->state);
}

size_t
arena_take_rest(void)
{
	return SIZE_MAX;
}

void
arena_purge_eal(void)
{
}

void
arena_fault_ahead(void)
{
}

int
arena_open_overdraft(size_t size)
{
	(void)size;
	return 0;
}

void
arena_allocator_close(struct allocator *a)
{
	struct arena *arena = a->state;
	a->state = NULL;
	if (arena == NULL || --arena->users > 0)
		return;
	free_all(&arena->pieces);
	free(arena);
}
