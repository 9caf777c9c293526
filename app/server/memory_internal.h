/* app/server/memory_internal.h - what memory.c and memory_room.c use of each other. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct allocator;
struct call;
struct server;

#define RELEASED_PER_VICTIM 16u /* nodes of deleted data that are freed in place of one key */
#define ROOM_UNCHECKED      (UINT64_C(1) << 20) /* the headroom has so much */

/* ---- memory.c ---- */

/* Returns the bytes of the pages that keys and values have. */
size_t memory_mapped(const struct server *server);
bool memory_is_over(struct server *server); /* memory_limit() */
bool memory_may_evict(const struct server *server);
/* Frees some deleted data or evicts one key. Returns false if it could do neither. */
bool memory_evict_one(struct server *server);
/* Takes steps of defragmentation. Returns false if it has visited no key. */
bool memory_move_some(struct server *server, bool memory_is_short, unsigned steps);

/* ---- memory_room.c ---- */

/* Frees the ranges that a call needs (V8). Returns false if it cannot. */
bool memory_has_room(struct server *server, const struct call *call);
/* Frees a range for the request that the allocator has last refused. Returns false if it cannot. */
bool memory_make_room_for_refused(struct server *server, struct allocator *a);
/* Evicts and moves keys while the free pages are nearly used up (V9). */
void memory_free_pages(struct server *server);
