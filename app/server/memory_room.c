/* app/server/memory_room.c - gets a call the ranges of memory that it needs, by evicting and by
 * moving keys (memory.h V8 to V10). */
#include "app/server/memory.h"
#include "app/server/memory_internal.h"
#include "app/server/room.h"
#include "app/server/server_internal.h"

/* V8 */
#define ROOM_SHARE        4u     /* nothing is evicted for more than 1/4 of the keys' memory */
#define ROOM_STEP_MOVES   16u    /* steps of defrag_step() */
#define ROOM_FAILURES_MAX 256u   /* attempts in a row that find slots busy */
#define FEED_SLACK        65536u /* for what follows the call in the same turn */
/* V9, V10 */
#define WAITING_MOVES 256u
#define STALL_US      1000000u /* so long may other lcores hold up a pass */
#define MORE_SHARE    8u       /* of a call's bytes: what it evicts before its second attempt */
#define AREA_ATTEMPTS 4u       /* without eviction; an area may hold something that cannot move */
#define AREA_REST     9u       /* after a failure, in multiples of the time that it took */

/* V8: the ranges of one call are all allocated, to see that they exist side by side. */
struct room {
	struct server *server;
	struct allocator *allocator;
	struct piece {
		struct piece *next;
		size_t size;
	} * pieces;
	uint64_t bytes; /* that are needed */
	bool evicts;
};

static bool
count_piece(void *owner, size_t size)
{
	((struct room *)owner)->bytes += size;
	return true;
}

/* Frees a little memory. Returns false if it could not. */
static bool
free_for_room(struct room *room)
{
	struct server *server = room->server;
	bool freed = room->evicts ? memory_evict_one(server)
				  : !keyspace_release_some(server->keys, RELEASED_PER_VICTIM);
	memory_move_some(server, true, ROOM_STEP_MOVES);
	memory_trim(server);
	return freed;
}

/* The slots of evicted keys stay locked until their deletions are revealed (locks.h L6). Other
 * lcores, and their passes, would have to wait for them as long as the call does. */
static void
unlock_victims(struct server *server)
{
	if (keyspace_locks_held(server->keys) <= server->locks.before_victims ||
	    server->feed.nested > 0 || !TAILQ_EMPTY(&server->blocked_clients.ready))
		return;
	if (server->hooks.reveal != NULL)
		server->hooks.reveal(server->hooks.publisher);
	keyspace_unlock(server->keys, server->locks.before_victims);
}

/* Takes steps of the running pass for a call that waits for it. Returns false if other lcores have
 * been in the way since *moved_at for too long. */
static bool
help_pass(struct server *server, uint64_t *moved_at)
{
	unlock_victims(server);
	memory_trim(server);
	if (memory_move_some(server, true, WAITING_MOVES))
		*moved_at = server_ticks(server);
	return !server->in_script &&
	       server_ticks(server) - *moved_at < STALL_US * server->hooks.ticks_per_us;
}

void
memory_free_pages(struct server *server)
{
	struct room room = {.server = server, .evicts = true};
	uint64_t moved_at = server_ticks(server);
	unsigned failures = 0;
	while (allocator_is_exhausted(server->data) && failures < ROOM_FAILURES_MAX) {
		if (memory_is_over(server) || !defrag_is_running(server->keys))
			failures = free_for_room(&room) ? 0 : failures + 1;
		else if (!help_pass(server, &moved_at))
			return;
	}
}

/* V10. Returns STEP_MORE after a whole pass, STEP_DONE if there is no room for an area, and
 * STEP_BUSY if other lcores were in the way. They are woken, since their caches have to let go of
 * the area. */
static enum step_result
empty_area(struct room *room)
{
	struct server *server = room->server;
	uint64_t moved_at = server_ticks(server);
	uint32_t areas;
	enum step_result begun;
	while ((begun = defrag_empty_area(server->keys, room->bytes, &areas)) == STEP_BUSY)
		if (!help_pass(server, &moved_at))
			return STEP_BUSY;
	if (begun == STEP_DONE)
		return STEP_DONE;
	server->hooks.wake_others(server->hooks.owner);
	while (defrag_areas(server->keys) == areas) {
		while (room->evicts && allocator_is_exhausted(server->data) &&
		       memory_is_over(server) && memory_evict_one(server))
			;
		if (!help_pass(server, &moved_at))
			return STEP_BUSY;
	}
	return STEP_MORE;
}

/* Frees memory until size bytes can be allocated, and returns them. Returns NULL if due bytes have
 * been freed in vain, or if nothing is left to free; *all_freed says which. */
static void *
free_and_alloc(struct room *room, size_t size, uint64_t due, bool *all_freed)
{
	uint64_t used = memory_used(room->server);
	unsigned failures = 0;
	void *at;
	do {
		failures = free_for_room(room) ? 0 : failures + 1;
		*all_freed = failures == ROOM_FAILURES_MAX;
		at = allocator_try(room->allocator, size);
	} while (at == NULL && !*all_freed &&
		 (int64_t)(used - memory_used(room->server)) < (int64_t)due);
	return at;
}

/* V10. Returns size bytes, which the allocator has just refused, or NULL. */
static void *
make_range(struct room *room, size_t size)
{
	struct server *server = room->server;
	uint64_t started = server_ticks(server), due = room->bytes, more = due / MORE_SHARE;
	server->was_short = true;
	bool rests = started < server->next_area_ticks && !server_is_replica(server);
	for (unsigned attempts = 0; attempts < AREA_ATTEMPTS;) {
		bool all_freed;
		void *at = free_and_alloc(room, size, due, &all_freed);
		if (at != NULL)
			return at;
		if (server->in_script || (all_freed && rests))
			return NULL;
		enum step_result result = empty_area(room);
		at = allocator_try(room->allocator, size);
		if (at != NULL)
			return at;
		attempts += all_freed || result == STEP_BUSY;
		due = more;
		more *= result == STEP_MORE && !all_freed ? 2 : 1;
	}
	uint64_t now = server_ticks(server);
	server->next_area_ticks = now + AREA_REST * (now - started);
	return NULL;
}

static bool
take_piece(void *owner, size_t size)
{
	struct room *room = owner;
	struct piece *piece = allocator_try(room->allocator, size);
	if (piece == NULL && (piece = make_range(room, size)) == NULL)
		return false;
	*piece = (struct piece){room->pieces, size};
	room->pieces = piece;
	return true;
}

static void
release_pieces(struct room *room, bool for_call)
{
	struct allocator *a = room->allocator;
	while (room->pieces != NULL) {
		struct piece *piece = room->pieces;
		room->pieces = piece->next;
		if (for_call && a->set_aside != NULL)
			a->set_aside(a, piece, piece->size);
		else
			a->release(a, piece, piece->size);
	}
	a->refused = 0;
}

static void
decide_eviction(struct room *room)
{
	room->evicts = memory_may_evict(room->server) &&
		       room->bytes <= memory_mapped(room->server) / ROOM_SHARE;
}

bool
memory_make_room_for_refused(struct server *server, struct allocator *a)
{
	struct room room = {.server = server, .allocator = a, .bytes = a->refused};
	server->was_short = true;
	decide_eviction(&room);
	bool found = room.bytes >= sizeof(struct piece) && take_piece(&room, room.bytes);
	release_pieces(&room, false);
	return found;
}

bool
memory_make_room_for_input(struct server *server)
{
	server->locks.before_victims = keyspace_locks_held(server->keys);
	bool found = memory_make_room_for_refused(server, server->allocator);
	server_unlock(server);
	return found;
}

/* A write that the feed cannot take would cost all replicas a full sync. */
static bool
has_room_in_feed(struct server *server, const struct call *call)
{
	size_t bytes = server->feed.on ? room_in_feed(call) : 0;
	if (bytes < ROOM_PIECE_MIN)
		return true;
	for (unsigned attempts = 0; !feed_reserve(server, bytes + FEED_SLACK); attempts++)
		if (attempts == AREA_ATTEMPTS ||
		    !memory_make_room_for_refused(server, server->allocator))
			return false;
	return true;
}

bool
memory_has_room(struct server *server, const struct call *call)
{
	struct room room = {.server = server, .allocator = server->data};
	room_visit(server, call, count_piece, &room);
	if (room.bytes < (server->was_short ? ROOM_PIECE_MIN : ROOM_UNCHECKED))
		return has_room_in_feed(server, call);
	decide_eviction(&room);
	bool found = room_visit(server, call, take_piece, &room);
	bool runs = (found || room_may_grow_in_place(call)) && has_room_in_feed(server, call);
	release_pieces(&room, found && runs && server->was_short && !call->queues);
	return runs;
}
