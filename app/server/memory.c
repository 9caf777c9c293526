/* app/server/memory.c - counts memory, and evicts until it is below the limit. */
#include "app/server/memory.h"

#include "app/server/import_mode.h"
#include "app/server/memory_internal.h"
#include "app/server/room.h"
#include "app/server/server_internal.h"
#include "proto/base/compiler.h"
#include "proto/base/elapsed.h"

#define EXCESS_SHARE       16u  /* V2 */
#define SHORT_EXCESS_SHARE 256u /* the same while memory is short (V7) */
#define URGENT_SHARE       256u /* an excess above this share is worth a long search for a key */
#define BYTES_PER_US       32u  /* V3: a call evicts 1 us longer per so many bytes */
#define TURN_MOVES         128u /* steps of defrag_step() */
#define CALL_MOVES_MAX     16384u
#define PASS_SHARE         128u /* a pass ends before writes have brought 1/128 of the memory */

uint64_t
memory_used(const struct server *server)
{
	const struct allocator *data = server->data, *watches = server->watch_allocator;
	return data->used + (server->allocator != data ? server->allocator->used : 0) +
	       (watches != data ? watches->used : 0);
}

uint64_t
memory_not_counted(const struct server *server)
{
	return server->snapshot_bytes + keyspace_flushed_bytes_guarded(server->keys) +
	       server->commands.scripts.memory(server);
}

static enum evict_policy
policy_of(const struct server *server)
{
	return server_imports(server) ? EVICT_NOTHING : server->config.maxmemory_policy;
}

static int64_t
used_and_counted(const struct server *server)
{
	return (int64_t)(memory_used(server) - memory_not_counted(server));
}

/* Estimates the node's memory from the budget. With one member the figure is exact. */
static uint64_t
used_by_all_about(struct server *server)
{
	int64_t used = used_and_counted(server);
	uint64_t taken = budget_settle(&server->group->budget, &server->credit, used);
	return server->group->count == 1 && used > 0 ? (uint64_t)used : taken;
}

void
memory_settle(struct server *server)
{
	if (server->config.maxmemory > 0 || server->was_short)
		used_by_all_about(server);
}

size_t
memory_mapped(const struct server *server)
{
	return server->data->mapped != NULL ? allocator_mapped(server->data)
					    : keyspace_used(server->keys);
}

/* V7. Evicted keys leave holes, not free pages, so the limit cannot be "until nothing is lacking".
 * It is what was used when memory became short, less what is lacking now. */
static uint64_t
limit_of_pages(struct server *server)
{
	_Atomic uint64_t *full_at = &server->group->budget.full_at;
	uint64_t lack = allocator_lack(server->data);
	uint64_t at = atomic_load_explicit(full_at, memory_order_relaxed);
	server->was_short |= lack > 0;
	if ((lack > 0) != (at > 0)) {
		at = lack > 0 ? used_by_all_about(server) : 0;
		atomic_store_explicit(full_at, at, memory_order_relaxed);
	}
	return lack == 0 ? UINT64_MAX : at - (lack < at ? lack : at);
}

uint64_t
memory_limit(struct server *server)
{
	uint64_t most = server->config.maxmemory, pages = limit_of_pages(server);
	return most > 0 && most < pages ? most : pages;
}

bool
memory_is_over(struct server *server)
{
	uint64_t limit = memory_limit(server);
	return limit != UINT64_MAX && used_by_all_about(server) > limit;
}

static bool
is_exempt(const struct server *server) /* V4 */
{
	return server->config.replica_ignore_maxmemory && server_is_replica(server);
}

/* Returns whether to spare live keys, because another lcore is freeing deleted ones (V2). */
static bool
waits_for_others(struct server *server)
{
	if (!keyspace_others_release(server->keys))
		return false;
	uint64_t limit = memory_limit(server), used = used_by_all_about(server);
	uint64_t excess =
		limit / (allocator_lack(server->data) > 0 ? SHORT_EXCESS_SHARE : EXCESS_SHARE);
	return used > limit && used - limit < excess;
}

bool
memory_may_evict(const struct server *server)
{
	return policy_of(server) != EVICT_NOTHING && !is_exempt(server) && !server->writes_paused;
}

static void
evict(struct server *server, const struct entry *e)
{
	struct key key;
	pubsub_catch_up(server);
	feed_unlink(server, entry_key(e), server->config.lazy_eviction);
	notify_key(server, NOTIFY_EVICTED, "evicted", entry_key(e));
	keyspace_key(server->keys, entry_key(e), &key);
	keyspace_delete(server->keys, &key, 0);   /* at time 0 it cannot count as expired */
	keyspace_count_changes(server->keys, -1); /* as in Redis, it is no reason to save */
	server->counters.evicted_keys++;
}

static bool
evict_one(struct server *server, bool urgent)
{
	/* Free the memory of deleted keys before evicting live ones. */
	if (!keyspace_release_some(server->keys, RELEASED_PER_VICTIM))
		return true;
	const struct config *config = &server->config;
	struct evict_rule rule = {policy_of(server), config->maxmemory_samples, &server->access,
				  urgent};
	uint32_t held = keyspace_locks_held(server->keys);
	uint64_t effects = server_effects(server);
	const struct entry *e = waits_for_others(server)
					? NULL
					: evict_choose(&server->victims, server->keys, &rule);
	if (e == NULL)
		return false;
	evict(server, e);
	if (server_effects(server) == effects && TAILQ_EMPTY(&server->blocked_clients.ready))
		keyspace_unlock(server->keys, held); /* locks.h L6 does not apply */
	return true;
}

bool
memory_evict_one(struct server *server)
{
	return evict_one(server, false);
}

/* Returns whether memory can still be freed, although memory_evict_one() has just failed (V2). */
static bool
can_evict_later(struct server *server)
{
	bool can = evict_is_possible(server->keys, policy_of(server)) ||
		   keyspace_others_release(server->keys);
	if (can)
		server_retry_soon(server);
	return can;
}

/* Tracks the time spent above maxmemory, as far as writes and ticks observe it. */
static void
note_excess(struct server *server, bool over)
{
	if (over && server->over_since_us == 0) {
		server->over_since_us = server->now_us;
	} else if (!over && server->over_since_us != 0) {
		server->counters.over_us += elapsed(server->over_since_us, server->now_us);
		server->over_since_us = 0;
	}
}

static uint64_t
argument_bytes(const struct call *call)
{
	uint64_t bytes = 0;
	for (uint32_t i = 1; i < call->argc; i++)
		bytes += call->argv[i].len;
	return bytes;
}

static bool
has_taken(const struct server *server, uint64_t started, uint64_t us)
{
	return server_ticks(server) - started > us * server->hooks.ticks_per_us;
}

static bool
is_urgent(struct server *server)
{
	uint64_t limit = memory_limit(server);
	return limit != UINT64_MAX && used_by_all_about(server) > limit + limit / URGENT_SHARE;
}

/* Evicts within the bounds of V3; memory_tick() does the rest. */
static bool
evict_for_call(struct server *server, const struct call *call)
{
	uint64_t started = server_ticks(server);
	uint64_t most_us = EVICT_US + argument_bytes(call) / BYTES_PER_US;
	while (memory_is_over(server)) {
		if (server->evicted_in_turn < EVICT_TURN_MAX)
			server->evicted_in_turn++;
		else if (used_and_counted(server) <= server->used_when_even)
			break;
		if (!evict_one(server, is_urgent(server)))
			return can_evict_later(server) || !memory_is_over(server);
		if (has_taken(server, started, most_us))
			break;
	}
	server->over = memory_is_over(server);
	server->used_when_even = used_and_counted(server);
	return true;
}

/*
 * Deleted data counts as free, whichever member still holds it: this releases more of it than most
 * calls allocate.
 */
static bool
release_for_call(struct server *server)
{
	return !keyspace_release_some(server->keys, RELEASED_PER_VICTIM) ||
	       keyspace_others_release(server->keys) || !memory_is_over(server);
}

bool
memory_move_some(struct server *server, bool memory_is_short, unsigned steps)
{
	if (server->in_script)
		return false;
	struct defrag_counters keys = defrag_step(server->keys, memory_is_short, steps);
	server->counters.moved_keys += keys.moved;
	server->counters.kept_keys += keys.kept;
	return keys.moved + keys.kept > 0;
}

/* While memory is short, writes do a part of the moving, so that a pass ends before they have used
 * up what is left. */
static void
move_for_call(struct server *server, const struct call *call)
{
	uint64_t pass_bytes = memory_mapped(server) / PASS_SHARE + 1;
	uint64_t steps =
		argument_bytes(call) * (keyspace_count(server->keys) + SLOT_COUNT) / pass_bytes;
	memory_move_some(server, true, steps < CALL_MOVES_MAX ? (unsigned)steps : CALL_MOVES_MAX);
}

/* Returns false for most calls that need no range, and costs less than memory_has_room(). */
static ALWAYS_INLINE bool
may_need_room(const struct server *server, const struct call *call)
{
	if (call->command->traits & TRAIT_RUNS_QUEUE)
		return true;
	if (!server->was_short)
		return argument_bytes(call) >= ROOM_UNCHECKED;
	return argument_bytes(call) >= ROOM_PIECE_MIN || room_may_grow_in_place(call);
}

static NOINLINE bool
make_room(struct server *server, const struct call *call)
{
	if (server->was_short)
		memory_trim(server); /* what was set aside for the last call */
	if (allocator_lack(server->data) > 0)
		move_for_call(server, call);
	bool over = memory_is_over(server), refused = server->data->refused > 0;
	bool needs_room =
		refused || may_need_room(server, call) || allocator_is_exhausted(server->data);
	if (!over && !needs_room)
		return true;
	server->locks.before_victims = keyspace_locks_held(server->keys);
	bool must_run = is_exempt(server) || server->writes_paused; /* V4, V5 */
	uint64_t started = server_ticks(server), evicted = server->counters.evicted_keys;
	bool made = !over || must_run ||
		    (memory_may_evict(server) ? evict_for_call(server, call)
					      : release_for_call(server));
	if (made && memory_may_evict(server))
		memory_free_pages(server);
	if (refused) /* room.h could not predict it, and its client is likely to try again */
		memory_make_room_for_refused(server, server->data);
	made = made && (!needs_room || memory_has_room(server, call));
	if (server->counters.evicted_keys != evicted)
		latency_note_ticks(server, LATENCY_EVICTION, server_ticks(server) - started);
	return made || must_run || (call->session->flags & SESSION_PRIMARY) != 0;
}

/* Every write calls this. Usually there is no limit and memory has not run out, so that case is
 * tested first and costs no further call. */
ALWAYS_INLINE bool
memory_make_room(struct server *server, const struct call *call)
{
	bool limited = server->config.maxmemory > 0 || allocator_lack(server->data) > 0 ||
		       server->data->refused > 0 || server->was_short;
	return (!limited && !may_need_room(server, call)) || make_room(server, call);
}

static void
flush(struct server *server, void (*flush_keys)(struct keyspace *ks, size_t other_bytes))
{
	uint64_t snapshot_bytes = 0;
	for (unsigned i = 0; i < server->group->count; i++)
		snapshot_bytes += server->group->members[i]->snapshot_bytes;
	tracking_note_flush(server);
	flush_keys(server->keys, snapshot_bytes);
	server->lazyfree_pending = true;
}

void
memory_flush(struct server *server)
{
	flush(server, keyspace_flush);
}

void
memory_flush_selected(struct server *server)
{
	flush(server, keyspace_flush_selected);
}

void
memory_trim(struct server *server)
{
	if (server->data->trim != NULL)
		server->data->trim(server->data);
	if (server->allocator->trim != NULL)
		server->allocator->trim(server->allocator);
}

void
memory_config_changed(struct server *server)
{
	const struct config *config = &server->config;
	server->access.frequency = evict_by_frequency(config->maxmemory_policy);
	server->access.log_factor = config->lfu_log_factor;
	server->access.decay_min = config->lfu_decay_time;
	server->over = true; /* looked at in the next turn */
	server->used_when_even = used_and_counted(server);
	used_by_all_about(server); /* publishes our use in the budget */
}

void
memory_tick(struct server *server)
{
	memory_move_some(server, allocator_lack(server->data) > 0, TURN_MOVES);
	used_by_all_about(server); /* for the peak, and for the lcore that finds memory short */
	bool over = memory_is_over(server);
	note_excess(server, over && !is_exempt(server) && !server->writes_paused);
	server->over = over && memory_may_evict(server);
	int64_t used = used_and_counted(server);
	if (!server->over || used < server->used_when_even)
		server->used_when_even = used;
	if (!server->over)
		return;
	uint64_t started = server_ticks(server);
	while (server->over && !has_taken(server, started, EVICT_US) &&
	       server->evicted_in_turn++ < EVICT_TURN_MAX) {
		bool evicted = memory_evict_one(server);
		server_unlock(server);
		server->over = evicted && memory_is_over(server);
		if (!evicted)
			can_evict_later(server);
	}
	latency_note_ticks(server, LATENCY_EVICTION, server_ticks(server) - started);
}
