/* app/db/exec/replay/batch.c - chooses the calls of a batch, and runs its shares. */
#include "app/db/exec/replay/batch.h"

#include <string.h>

#include "app/db/exec/server_internal.h"
#include "app/db/store/keyspace_handover.h"
#include "proto/base/assert.h"
#include "proto/base/counter.h"

#define WEIGHT_BYTES 256u
#define WEIGHT_LEAST (2 * BATCH_WEIGHT_MIN) /* of a full batch, however long the last one took */
#define SHARE_WEIGHT 32u  /* or up to twice that: about as many calls as are prefetched together */
#define LCORE_US     100u /* the work of a batch for each lcore (rule "Short batches") */
#define BATCH_US     400u /* and for all, since one may have to do it alone */

_Static_assert(BATCH_WEIGHT_MAX / SHARE_WEIGHT <= BATCH_RANGES, "each share has a range");

/* ---- choosing the calls ---- */

/* There are no batches while a client could see the order of the calls, or memory is short. */
static bool
allows_batches(const struct server *server)
{
	return keyspace_needs_locks(server->keys) && !(server->observers & OBSERVER_MONITOR) &&
	       !tracking_is_on(server->group) &&
	       (server->notices.classes == 0 || !atomic_load(&server->group->pubsub.is_used)) &&
	       allocator_lack(server->data) == 0 && allocator_overdrawn(server->data) == 0;
}

static bool
has_one_slot(const struct call *call)
{
	struct call_keys k;
	if (call->locks != (LOCKS_SLOT | LOCKS_MORE_KEYS))
		return call->locks == LOCKS_SLOT;
	if (!command_keys(call->command, call->argv, call->argc, &k) ||
	    call_keys_count(&k) > KEY_GROUP_MAX)
		return false;
	for (uint32_t i = 1; i < call_keys_count(&k); i++)
		if (call->more_slots[i - 1] != call->key.slot)
			return false;
	return true;
}

/* Only a call that is admitted has locks. See rule "Short batches". */
static bool
qualifies(const struct call *call, const struct burst_place *place)
{
	return place->verdict == VERDICT_RUN && !place->open && call->route == ROUTE_HERE &&
	       has_one_slot(call) && (call->command->flags & COMMAND_WRITE) &&
	       command_is_short(call->command) && !call_stands_alone(call);
}

static size_t
weight_of(const struct applier *a, uint32_t i)
{
	return a->calls[i].argc + a->places[i].size / WEIGHT_BYTES;
}

/* Returns how many of the next calls qualify and fit, or 0 if they are not worth a batch. */
static uint32_t
count_calls(const struct batch *b, const struct applier *a)
{
	size_t weight = 0, most = b->weight_max > WEIGHT_LEAST ? b->weight_max : WEIGHT_LEAST;
	uint32_t count = 0;
	for (uint32_t i = a->next; i < a->count && count < BATCH_CALLS_MAX; i++, count++) {
		if (!qualifies(&a->calls[i], &a->places[i]) || weight + weight_of(a, i) > most)
			break;
		weight += weight_of(a, i);
	}
	return weight >= BATCH_WEIGHT_MIN && count > 1 ? count : 0;
}

/* Locks the slots of up to so many calls, and returns for how many it has. */
static uint32_t
lock_calls(struct keyspace *ks, const struct call *calls, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++) {
		uint32_t held = keyspace_locks_held(ks);
		if (!keyspace_lock(ks, calls[i].key.slot, LOCK_YIELDS))
			return i;
		/* Its clients would see the order. */
		if (keyspace_has_listeners(ks, calls[i].key.slot)) {
			keyspace_unlock(ks, held);
			return i;
		}
	}
	return count;
}

/* A share has width ranges, which is a power of two. */
static uint32_t
share_of(const struct call *call, uint32_t width)
{
	return (call->key.slot / (SLOT_COUNT / BATCH_RANGES) & ~(width - 1)) + width / 2;
}

/* Copies the calls, so that the applier can parse the next ones into its own. Returns a bit for
 * each share that has any. */
static uint32_t
sort_calls(struct batch *b, const struct applier *a)
{
	const struct call *calls = a->calls + a->next;
	uint16_t next[BATCH_RANGES] = {0};
	struct span *args = b->args;
	uint32_t width = BATCH_RANGES, shares = 0;
	while (2 * SHARE_WEIGHT * BATCH_RANGES <= b->weight * width)
		width /= 2;
	for (uint32_t i = 0; i < b->count; i++)
		next[share_of(&calls[i], width)]++;
	for (uint32_t share = 0; share < BATCH_RANGES; share++) {
		shares |= (uint32_t)(next[share] > 0) << share;
		b->firsts[share + 1] = b->firsts[share] + next[share];
		next[share] = b->firsts[share];
	}
	for (uint32_t i = 0; i < b->count; i++) {
		uint16_t position = next[share_of(&calls[i], width)]++;
		b->positions[i] = position;
		b->sizes[i] = (uint32_t)a->places[a->next + i].size;
		b->calls[position] = calls[i];
		b->calls[position].argv =
			memcpy(args, calls[i].argv, calls[i].argc * sizeof(*args));
		args += calls[i].argc;
	}
	return shares;
}

bool
batch_begin(struct batch *b, struct applier *a, struct server *server)
{
	struct keyspace *ks = server->keys;
	ASSERT(!batch_is_open(b));
	if (!allows_batches(server) || (uint64_t)*a->db >= keyspace_databases(ks))
		return false;
	uint32_t count = count_calls(b, a);
	if (count == 0)
		return false;
	server_unlock(server);
	if (!keyspace_lock(ks, LOCK_ANY_KEY, LOCK_YIELDS))
		return false;
	count = lock_calls(ks, a->calls + a->next, count);
	b->weight = 0;
	for (uint32_t i = 0; i < count; i++)
		b->weight += (uint32_t)weight_of(a, a->next + i);
	if (b->weight < BATCH_WEIGHT_MIN) {
		keyspace_unlock(ks, 0);
		return false;
	}
	b->count = count;
	b->session = &a->session;
	b->db = a->session.db = (uint16_t)*a->db;
	b->last_command = a->calls[a->next + count - 1].command->name;
	uint32_t shares = sort_calls(b, a);
	a->next += count;
	keyspace_hand_over(ks);
	atomic_store_explicit(&b->ticks, 0, memory_order_relaxed);
	atomic_store_explicit(&b->unfinished, (uint32_t)__builtin_popcount(shares) + 1,
			      memory_order_relaxed);
	atomic_store(&b->unclaimed, shares);
	return true;
}

/* ---- running a share ---- */

static void
run_call(struct batch *b, struct server *server, uint32_t position)
{
	uint8_t reply[RESP_ROOM_MAX];
	struct resp_writer w = {
		.at = reply, .end = reply + sizeof(reply), .sink = &call_nowhere, .protocol = 2};
	reply[0] = '\0';
	call_execute(server, &b->calls[position], &w);
	if (w.errors == 0)
		return;
	b->failures[position].error = w.error;
	memcpy(b->failures[position].reply, reply, sizeof(b->failures[position].reply));
	atomic_fetch_add_explicit(&b->failed, 1, memory_order_relaxed);
}

/* The calls change their session, so each share has its own. */
static void
run_calls(struct batch *b, struct server *server, uint32_t first, uint32_t end)
{
	struct session session = {.flags = b->session->flags,
				  .protocol = b->session->protocol,
				  .db = b->db,
				  .origin = b->session,
				  .id = b->session->id};
	uint64_t unix_ms = server_unix_ms(server);
	for (uint32_t i = first; i < end; i++) {
		b->calls[i].session = &session;
		keyspace_prefetch_table(server->keys, b->calls[i].key.slot);
	}
	for (uint32_t i = first; i < end; i++)
		keyspace_take_over(server->keys, b->calls[i].key.slot);
	if (atomic_load_explicit(&server->group->pubsub.is_used, memory_order_relaxed))
		pubsub_catch_up(server);
	server_set_expiry_clock(server, 0);
	for (uint32_t i = first; i < end;) {
		uint32_t group_end = end - i < CALL_GROUP_MAX ? end : i + CALL_GROUP_MAX;
		call_prefetch(server, b->calls + i, group_end - i);
		while (i < group_end)
			run_call(b, server, i++);
		call_end_group(server);
	}
	server_unlock(server);
	server_set_expiry_clock(server, unix_ms);
}

/* Returns the share that is nearest to the middle of this member's part. shares is not 0. */
static uint32_t
choose_share(const struct server *server, uint32_t shares)
{
	uint32_t middle = (2 * server->member + 1) * BATCH_RANGES / (2 * server->group->count);
	uint32_t above = shares >> middle, below = shares & ((1u << middle) - 1);
	uint32_t up = above != 0 ? (uint32_t)__builtin_ctz(above) : BATCH_RANGES;
	uint32_t down = below != 0 ? middle - (31 - (uint32_t)__builtin_clz(below)) : BATCH_RANGES;
	return up < down ? middle + up : middle - down;
}

bool
batch_run_share(struct batch *b, struct server *server)
{
	uint32_t left = atomic_load_explicit(&b->unclaimed, memory_order_relaxed), share;
	do {
		if (left == 0)
			return false;
		share = choose_share(server, left);
	} while (!atomic_compare_exchange_weak(&b->unclaimed, &left, left & ~(1u << share)));
	uint64_t start = server_ticks(server);
	run_calls(b, server, b->firsts[share], b->firsts[share + 1]);
	atomic_fetch_add_explicit(&b->ticks, server_ticks(server) - start, memory_order_relaxed);
	if (atomic_fetch_sub(&b->unfinished, 1) > 2)
		return true;
	keyspace_take_over(server->keys, LOCK_ANY_KEY);
	keyspace_unlock(server->keys, 0);
	atomic_store(&b->unfinished, 0);
	return true;
}

/* ---- the end ---- */

/* Sizes the next batch by the time that the last one took, so that clients wait only briefly. */
static void
choose_next_weight(struct batch *b, const struct server *server)
{
	uint64_t us = (uint64_t)LCORE_US * server->group->count;
	uint64_t allowed = (us < BATCH_US ? us : BATCH_US) * server->hooks.process.ticks_per_us;
	uint64_t ticks = atomic_load_explicit(&b->ticks, memory_order_relaxed);
	uint64_t weight = ticks > 0 ? b->weight * allowed / ticks : BATCH_WEIGHT_MAX;
	b->weight_max = weight < BATCH_WEIGHT_MAX ? (uint32_t)weight : BATCH_WEIGHT_MAX;
}

bool
batch_end(struct batch *b, struct applier *a, struct reader *r)
{
	bool has_failed = atomic_load_explicit(&b->failed, memory_order_relaxed) > 0,
	     goes_on = true;
	ASSERT(batch_is_open(b) && batch_is_done(b));
	for (uint32_t i = 0; i < b->count; i++) {
		struct batch_failure *f = &b->failures[b->positions[i]];
		if (has_failed && f->error != NULL) {
			struct call *call = &b->calls[b->positions[i]];
			call->session = &a->session;
			goes_on = goes_on && applier_forgives(a, call, f->reply, f->error);
			f->error = NULL;
		}
		if (goes_on)
			reader_use(r, b->sizes[i]);
	}
	counter_add(&b->commands, b->count);
	a->session.commands += b->count;
	a->session.last_command = b->last_command;
	a->session.active_ms = server_now_us(r->server) / 1000;
	choose_next_weight(b, r->server);
	atomic_store_explicit(&b->failed, 0, memory_order_relaxed);
	b->count = 0;
	return goes_on;
}
