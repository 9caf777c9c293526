/* app/db/exec/memory.c - counts memory, and evicts until it is below the limit. */
#include "app/db/exec/memory.h"

#include "app/db/exec/admit/room.h"
#include "app/db/exec/import_mode.h"
#include "app/db/exec/server_internal.h"
#include "proto/base/compiler.h"
#include "proto/base/elapsed.h"

#define EXCESS_SHARE       16u   /* of maxmemory: the excess that is tolerated for a while */
#define SHORT_EXCESS_SHARE 256u  /* the same while memory is short (rule "Short of pages") */
#define SCRIPT_DEBT_SHARE  1024u /* of the limit: above this debt, scripts wait for eviction */
#define URGENT_SHARE       256u  /* an excess above this share is worth a long search for a key */
#define SMALL_WRITE        4096u /* bytes of arguments (rule "Eviction debt") */
#define SMALL_DEBT         (INT64_C(256) << 10) /* no write waits for less */
#define VICTIMS_MIN        2u /* a call or a tick may evict so many although the share is spent */
#define VICTIMS_PER_CLOCK  4u
#define SHARE_VICTIMS      (SHARE_UNITS / EVICT_UNITS)
#define STEP_MOVES         16u /* steps of defrag_step() between two looks at the clock */
#define CALL_MOVES_MAX     16384u
#define MOVES_OWED_MAX     (UINT64_C(1) << 18) /* beyond it small writes wait too */
#define PASS_SHARE         128u /* a pass ends before writes have brought 1/128 of the memory */

#define RELEASED_PER_VICTIM 16u /* nodes of deleted data that are freed in place of one key */

#define HOLES_SHARE 8u /* with this share of the capacity free, a lack is fragmentation */
/* A call is refused whole if it is too large, or if the overdraft is nearly used up. */
#define LARGE_CALL       (UINT64_C(1) << 20) /* the size of smaller ones is not checked */
#define EVICTED_SHARE    4u                  /* of the capacity: no more is evicted for one call */
#define OVERDRAFT_SHARE  4u       /* of the overdraft: with less left, a full node admits nothing */
#define DEEP_SHARE       8u       /* of the overdraft */
#define REFUSAL_LASTS_US 2000000u /* long enough to find the stalled clients */
/* The time between two passes doubles while the overdrawn bytes hardly change. Some values
 * cannot move (defrag.h). */
#define REPAY_CHANGE      ((size_t)1 << 20)
#define REPAY_REST_US     UINT64_C(100000)
#define REPAY_REST_MAX_US UINT64_C(3600000000)
/* With enough free memory, defragmentation waits for new keys to fill the holes, and runs
 * slowly. */
#define WASTE_LASTS_US UINT64_C(3000000)
#define LEISURE_SHARE  20u
#define OUTGROWN_SHARE 4u
/* Writes free more than they add, since they miss what another lcore works on. See rule
 * "Writes free deleted data". */
#define FREED_PER_ADDED 2u
#define ADDED_MIN       2048u /* bytes; smaller writes free together */
#define FREED_KEYS      128u  /* plus one per argument: a large value frees few small keys */

uint64_t
memory_used(const struct server *server)
{
	const struct allocator *data = server->data, *watches = server->watch_allocator;
	return data->used + (server->allocator != data ? server->allocator->used : 0) +
	       (watches != data ? watches->used : 0);
}

/* Snapshots and Lua may be what has overdrawn, so only the greater figure is left out. */
uint64_t
memory_buffers_not_counted(const struct server *server)
{
	uint64_t kept = server->memory.snapshot_bytes + server->commands.scripts.memory(server);
	uint64_t overdrawn = allocator_overdrawn(server->allocator);
	return kept > overdrawn ? kept : overdrawn;
}

uint64_t
memory_of_snapshots(const struct server *server)
{
	return atomic_load(&server->group->budget.snapshots) + keyspace_kept(server->keys);
}

static enum evict_policy
policy_of(const struct server *server)
{
	return server_imports(server) ? EVICT_NOTHING : server->config.maxmemory_policy;
}

static int64_t
used_and_counted(const struct server *server)
{
	return (int64_t)(memory_used(server) - memory_buffers_not_counted(server) -
			 allocator_kept(server->data));
}

/* Estimates the node's memory from the budget. With one server the figure is exact. */
static uint64_t
used_by_all_about(struct server *server)
{
	int64_t used = used_and_counted(server);
	uint64_t taken = budget_settle(&server->group->budget, &server->memory.credit, used);
	return server->group->count == 1 && used > 0 ? (uint64_t)used : taken;
}

void
memory_settle(struct server *server)
{
	if (server->config.maxmemory > 0 || server->memory.was_short)
		used_by_all_about(server);
}

static size_t
mapped_by_keys(const struct server *server)
{
	return server->data->mapped != NULL ? allocator_mapped(server->data)
					    : keyspace_used(server->keys);
}

/* Returns the bytes of the overdraft that may stand in for fragmented memory (rule
 * "Short of pages"). */
static uint64_t
advance_on_holes(struct server *server)
{
	const struct overdraft *o = server->data->overdraft;
	uint64_t capacity = o != NULL ? atomic_load(&o->capacity) : 0;
	if (o == NULL || used_by_all_about(server) >= capacity - capacity / HOLES_SHARE)
		return 0;
	return elapsed(atomic_load(&o->used), o->size / 2);
}

/* Evicted keys leave holes, not free pages, so the limit cannot be "until nothing is lacking".
 * It is what was used when memory became short, less what is lacking now. See rule
 * "Short of pages". */
static uint64_t
limit_of_pages(struct server *server)
{
	_Atomic uint64_t *full_at = &server->group->budget.full_at;
	uint64_t lack = allocator_lack(server->data);
	uint64_t at = atomic_load_explicit(full_at, memory_order_relaxed);
	server->memory.was_short |= lack > 0;
	if (lack > 0) { /* pages that a snapshot keeps do not count as lacking */
		uint64_t lent = memory_of_snapshots(server) + advance_on_holes(server);
		lack -= lent < lack ? lent : lack;
	}
	if ((lack > 0) != (at > 0)) {
		at = lack > 0 ? used_by_all_about(server) : 0;
		atomic_store_explicit(full_at, at, memory_order_relaxed);
	}
	return lack == 0 ? UINT64_MAX : at - (lack < at ? lack : at);
}

static ALWAYS_INLINE bool
is_overdrawn(const struct server *server)
{
	const struct overdraft *o = server->data->overdraft;
	return o != NULL && atomic_load_explicit(&o->used, memory_order_relaxed) > 0;
}

/* Returns whether writes fill the overdraft faster than the steps between them empty it (rule
 * "Repaying the overdraft"). */
static bool
is_deeply_overdrawn(const struct server *server)
{
	const struct overdraft *o = server->data->overdraft;
	return o != NULL && allocator_overdrawn(server->data) > o->size / DEEP_SHARE;
}

static uint64_t
lower_limit(uint64_t limit, uint64_t other) /* other may be 0, for none */
{
	return other > 0 && other < limit ? other : limit;
}

uint64_t
memory_limit(struct server *server)
{
	uint64_t limit = lower_limit(limit_of_pages(server), server->config.maxmemory);
	if (!is_overdrawn(server))
		return limit;
	server->memory.was_short = true;
	/* While the overdraft is in use, the capacity is a limit too, so that data can return. */
	return lower_limit(limit, atomic_load(&server->data->overdraft->capacity));
}

static bool
is_over(struct server *server)
{
	uint64_t limit = memory_limit(server);
	return limit != UINT64_MAX && used_by_all_about(server) > limit;
}

uint64_t
memory_overdrawn_by_buffers(const struct server *server)
{
	uint64_t bytes = 0;
	for (unsigned i = 0; i < server->group->count; i++)
		bytes += allocator_overdrawn(server->group->servers[i]->allocator);
	return bytes;
}

bool
memory_is_short(struct server *server)
{
	if (allocator_lack(server->data) > 0)
		return true;
	if (is_overdrawn(server) &&
	    used_by_all_about(server) + memory_overdrawn_by_buffers(server) >
		    atomic_load(&server->data->overdraft->capacity))
		return true;
	return server->now_us < atomic_load(&server->group->budget.short_until_us);
}

/* A replica does not evict, unless replica-ignore-maxmemory is no. */
static bool
is_exempt(const struct server *server)
{
	return server->config.replica_ignore_maxmemory && node_role(server->group) != ROLE_PRIMARY;
}

/* Returns whether to spare live keys, because another lcore is freeing deleted ones (rule
 * "Evict from any slot"). */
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

static bool
may_evict(const struct server *server)
{
	return policy_of(server) != EVICT_NOTHING && !is_exempt(server) &&
	       !server_was_delayed(server, ACTION_CHANGE);
}

static void
evict(struct server *server, const struct key *key)
{
	const struct span name = {key->at, key->len};
	pubsub_catch_up(server);
	feed_unlink(server, name, server->config.lazy_eviction);
	notify_key(server, NOTIFY_EVICTED, "evicted", name);
	keyspace_delete(server->keys, key, 0);    /* at time 0 it cannot count as expired */
	keyspace_count_changes(server->keys, -1); /* as in Redis, it is no reason to save */
	server->counters.evicted_keys++;
	if (node_role(server->group) != ROLE_PRIMARY)
		atomic_store(&server->group->has_own_changes, true);
	server->memory.has_unused_database |=
		keyspace_database_is_unused(server->keys, keyspace_selected(server->keys));
}

/* Tables of empty databases and large clients are freed before any key is evicted. */
static bool
has_better_remedy(const struct server *server)
{
	return server->memory.has_unused_database || client_memory_will_shrink(server);
}

static void
look_for_unused_database(struct server *server)
{
	DATABASE_FOREACH (db, server->keys)
		server->memory.has_unused_database |= keyspace_database_is_unused(server->keys, db);
}

static bool
evict_one(struct server *server, bool urgent)
{
	turn_spend(server, EVICT_UNITS);
	/* Free the memory of deleted keys before evicting live ones. */
	if (!keyspace_release_some(server->keys, RELEASED_PER_VICTIM))
		return true;
	const struct config *config = &server->config;
	struct evict_rule rule = {policy_of(server), config->maxmemory_samples, &server->access,
				  urgent};
	uint32_t held = keyspace_locks_held(server->keys);
	uint64_t effects = server_effects(server);
	struct key victim;
	if (waits_for_others(server) || has_better_remedy(server) ||
	    evict_choose(&server->victims, server->keys, &rule, &victim) == NULL)
		return false;
	evict(server, &victim);
	if (server_effects(server) == effects && TAILQ_EMPTY(&server->blocked_clients.ready))
		keyspace_unlock(server->keys, held); /* no change has to wait for the stream */
	return true;
}

/* Returns whether memory can still be freed, although evict_one() has just failed (rule
 * "Evict from any slot"). */
static bool
can_evict_later(struct server *server)
{
	bool can = evict_is_possible(server->keys, policy_of(server)) ||
		   keyspace_others_release(server->keys) || has_better_remedy(server);
	if (can)
		server_retry_soon(server);
	return can;
}

/* Tracks the time spent above maxmemory, as far as writes and ticks observe it. */
static void
note_excess(struct server *server, bool over)
{
	if (over && server->stats.over_since_us == 0) {
		server->stats.over_since_us = server->now_us;
	} else if (!over && server->stats.over_since_us != 0) {
		server->counters.over_us += elapsed(server->stats.over_since_us, server->now_us);
		server->stats.over_since_us = 0;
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

/* Returns what this lcore has added beyond the limit, and has not evicted yet. */
static int64_t
debt_of(const struct server *server)
{
	return server->memory.over ? used_and_counted(server) - server->memory.used_when_even : 0;
}

static bool
is_deep_in_debt(struct server *server)
{
	int64_t debt = debt_of(server);
	return debt > SMALL_DEBT && (uint64_t)debt > memory_limit(server) / EXCESS_SHARE;
}

static void
set_over(struct server *server, bool over)
{
	int64_t used = used_and_counted(server);
	server->memory.over = over;
	if (!over || used < server->memory.used_when_even)
		server->memory.used_when_even = used;
}

/* No key is evicted while client buffers alone exceed the limit. */
static bool
eviction_helps(struct server *server)
{
	return may_evict(server) && client_memory_buffers(server) <= memory_limit(server);
}

static bool
is_urgent(struct server *server)
{
	uint64_t limit = memory_limit(server);
	return limit != UINT64_MAX && used_by_all_about(server) > limit + limit / URGENT_SHARE;
}

/* Evicts within the turn's share, while the node is over its limit. A tick passes no call. Returns
 * false if the node stays over its limit, and nothing more can be freed. */
static bool
evict_some(struct server *server, const struct call *call)
{
	uint64_t started = server_ticks(server);
	bool evicted = true, over = true, for_call = call != NULL;
	bool is_large = for_call && argument_bytes(call) >= SMALL_WRITE;
	bool has_not_waited = for_call && is_deep_in_debt(server);
	turn_mark_at(server, for_call ? PHASE_COMMAND : PHASE_OTHER, started);
	for (unsigned n = 1; evicted && over; n++) {
		if (n % VICTIMS_PER_CLOCK == 0)
			turn_mark(server, PHASE_EVICTION);
		if (n > VICTIMS_MIN && turn_is_spent(server) &&
		    !(has_not_waited && is_deep_in_debt(server)))
			break;
		if (!for_call && server->memory.early_victims + n > SHARE_VICTIMS)
			break;
		server->memory.early_victims += is_large;
		evicted = evict_one(server, for_call && is_urgent(server));
		if (!for_call)
			server_unlock(server);
		over = is_over(server);
	}
	uint64_t ended = server_ticks(server);
	turn_mark_at(server, PHASE_EVICTION, ended);
	latency_note_ticks(server, LATENCY_EVICTION, ended - started);
	set_over(server, evicted && over);
	return evicted || !over || can_evict_later(server);
}

static NOINLINE void
release_for_added(struct server *server, const struct call *call)
{
	server->memory.lazyfree_pending |= keyspace_release_bytes(
		server->keys, FREED_PER_ADDED * server->memory.added, FREED_KEYS + call->argc);
	server->memory.added = 0;
}

ALWAYS_INLINE void
memory_after_write(struct server *server, const struct call *call, size_t used_before)
{
	ptrdiff_t added = (ptrdiff_t)(server->data->used - used_before);
	if (added <= 0)
		return;
	server->memory.added += (size_t)added;
	if (server->memory.added >= ADDED_MIN)
		release_for_added(server, call);
}

NOINLINE void
memory_after_batch(struct server *server, size_t used_before)
{
	if ((ptrdiff_t)(server->data->used - used_before) > SMALL_DEBT)
		set_over(server, is_over(server) && eviction_helps(server));
}

/* Deleted data counts as free, whichever server holds it, since the call frees what it adds. */
static bool
release_for_call(struct server *server)
{
	return !keyspace_release_some(server->keys, RELEASED_PER_VICTIM) ||
	       keyspace_others_release(server->keys) || has_better_remedy(server) ||
	       !is_over(server);
}

static void
move_some(struct server *server, bool memory_is_short, unsigned steps)
{
	if (server->in_script)
		return;
	struct defrag_counters keys = defrag_step(server->keys, memory_is_short, steps);
	server->counters.moved_keys += keys.moved;
	server->counters.kept_keys += keys.kept;
	bool owes = server->memory.moves_owed > steps && defrag_is_running(server->keys);
	server->memory.moves_owed = owes ? server->memory.moves_owed - steps : 0;
	turn_mark(server, PHASE_DEFRAG);
}

/* While memory is short, writes do a part of the moving, so that a pass ends before they have used
 * up what is left. */
static void
move_for_call(struct server *server, const struct call *call)
{
	uint64_t pass_bytes = mapped_by_keys(server) / PASS_SHARE + 1;
	uint64_t steps =
		argument_bytes(call) * (keyspace_count(server->keys) + SLOT_COUNT) / pass_bytes;
	server->memory.moves_owed += steps < CALL_MOVES_MAX ? steps : CALL_MOVES_MAX;
	for (unsigned i = 0; i < CALL_MOVES_MAX / STEP_MOVES &&
			     server->memory.moves_owed >= STEP_MOVES && !turn_is_spent(server);
	     i++)
		move_some(server, true, STEP_MOVES);
}

/* Returns false for most small calls, and costs less than room_needed(). */
static ALWAYS_INLINE bool
may_be_large(const struct call *call)
{
	const struct command *c = call->command;
	if (c->string_end != NULL && !call->queues)
		return c->string_end(call, 0) >= LARGE_CALL;
	return (c->traits & TRAIT_RUNS_QUEUE) || argument_bytes(call) >= LARGE_CALL;
}

static bool
has_range(struct allocator *a, size_t size)
{
	enum overdraw before = allocator_allow(a, OVERDRAW_NONE);
	void *at = a->alloc(a, size);
	allocator_allow(a, before);
	a->release(a, at, size);
	return at != NULL;
}

/* Returns false if the arguments are too large, or the overdraft is nearly used up. */
static bool
fits(struct server *server, const struct call *call)
{
	const struct overdraft *o = server->data->overdraft;
	uint64_t bytes = may_be_large(call) ? room_needed(server, call) : 0;
	if (bytes < LARGE_CALL)
		return o == NULL || !allocator_is_exhausted(server->data) ||
		       atomic_load(&o->used) <= o->size - o->size / OVERDRAFT_SHARE;
	bytes = server->data->usable(server->data, bytes);
	uint64_t with_feed = server->feed.on ? 2 * bytes : bytes;
	if (has_range(server->data, with_feed))
		return true;
	if (o == NULL)
		return false;
	uint64_t capacity = atomic_load(&o->capacity), after = used_by_all_about(server) + bytes;
	if (atomic_load(&o->used) + with_feed <= o->size &&
	    (after <= capacity || (may_evict(server) && bytes <= capacity / EVICTED_SHARE)))
		return true;
	if (after <= capacity + client_memory_buffers(server))
		atomic_store(&server->group->budget.short_until_us,
			     server->now_us + REFUSAL_LASTS_US);
	return false;
}

static NOINLINE bool
make_room(struct server *server, const struct call *call)
{
	bool repays = is_deeply_overdrawn(server) && argument_bytes(call) >= LARGE_CALL;
	if (repays)
		defrag_begin(server->keys);
	if (repays || allocator_lack(server->data) > 0) {
		timing_begin_early(server, call);
		memory_trim(server);
		move_for_call(server, call);
	}
	bool made = !is_over(server);
	if (made && fits(server, call))
		return true;
	/* Neither a replica nor a paused primary may evict, so they refuse nothing for memory. */
	if (is_exempt(server) || server_was_delayed(server, ACTION_CHANGE))
		return true;
	if (!made) {
		timing_begin_early(server, call);
		made = eviction_helps(server) ? evict_some(server, call) : release_for_call(server);
	}
	return (made && fits(server, call)) || (call->session->flags & SESSION_PRIMARY) != 0;
}

/* Every write calls this. Usually there is no limit and memory has not run out, so that case is
 * tested first and costs no further call. */
ALWAYS_INLINE bool
memory_make_room(struct server *server, const struct call *call)
{
	bool limited = server->config.maxmemory > 0 || allocator_lack(server->data) > 0 ||
		       is_overdrawn(server) || server->memory.was_short;
	return (!limited && !may_be_large(call)) || make_room(server, call);
}

ALWAYS_INLINE bool
memory_is_behind(const struct server *server)
{
	return server->memory.over || server->memory.moves_owed >= SHARE_UNITS;
}

/* A script's arguments do not show what it adds. The pages of an excess stay resident as holes. */
static bool
delays_script(struct server *server, const struct call *call)
{
	const struct overdraft *o = server->data->overdraft;
	return (call->command->traits & TRAIT_RUNS_SCRIPT) && o != NULL && o->node_grows &&
	       debt_of(server) > (int64_t)(memory_limit(server) / SCRIPT_DEBT_SHARE);
}

bool
memory_delays(struct server *server, const struct call *call)
{
	if (is_deep_in_debt(server) || server->memory.moves_owed > MOVES_OWED_MAX)
		return true;
	bool owes = debt_of(server) > SMALL_DEBT || server->memory.moves_owed >= SHARE_UNITS;
	return owes && (argument_bytes(call) >= SMALL_WRITE || delays_script(server, call));
}

/* Nothing is copied for a call that only reads, or is about to be refused. */
bool
memory_awaits_copy(struct server *server, const struct call *call)
{
	keyspace_select(server->keys, call->session->db);
	size_t len = call->queues ? 0 : keyspace_long_string(server->keys, &call->key);
	if (len == 0 || call->command->string_end(call, 0) == 0 ||
	    node_role(server->group) != ROLE_PRIMARY)
		return false;
	if (is_over(server) &&
	    !(may_evict(server) && evict_is_possible(server->keys, policy_of(server))))
		return false;
	/* A write that more than doubles the string has more to clear than to copy. */
	uint64_t end = call->command->string_end(call, len), growth = elapsed(len, end);
	return end <= string_limit(server, call->session) && growth <= len &&
	       !keyspace_unshare(server->keys, &call->key, (uint32_t)growth);
}

static void
flush(struct server *server, void (*flush_keys)(struct keyspace *ks))
{
	tracking_note_flush(server);
	flush_keys(server->keys);
	server->memory.lazyfree_pending = true;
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
	server->memory.over = true; /* looked at in the next turn */
	server->memory.used_when_even = used_and_counted(server);
	used_by_all_about(server); /* publishes our use in the budget */
}

/* The other lcores are woken, since their caches have to let go of a closed area. See rule
 * "Repaying the overdraft". */
static void
repay_overdraft(struct server *server)
{
	struct repayment *r = &server->memory.repayment;
	size_t bytes = allocator_overdrawn(server->data);
	if (bytes == 0) {
		*r = (struct repayment){0};
		return;
	}
	if (defrag_is_running(server->keys) || allocator_lack(server->data) > 0)
		r->rests_since_us = server->now_us;
	bool is_stuck = (bytes > r->bytes ? bytes - r->bytes : r->bytes - bytes) < REPAY_CHANGE;
	uint64_t rest_us = is_stuck && r->bytes > 0 ? r->rest_us : REPAY_REST_US;
	if (elapsed(r->rests_since_us, server->now_us) < rest_us || !defrag_begin(server->keys))
		return;
	r->bytes = bytes;
	r->rest_us = lower_limit(2 * rest_us, REPAY_REST_MAX_US);
	r->rests_since_us = server->now_us;
	server->hooks.lcore.wake_others(server->hooks.lcore.owner);
}

static bool
is_plentiful(const struct server *server)
{
	const struct overdraft *o = server->data->overdraft;
	return o != NULL && !is_overdrawn(server) && allocator_lack(server->data) == 0 &&
	       mapped_by_keys(server) + defrag_waste(server->keys) < atomic_load(&o->capacity);
}

/* Returns whether memory would be plentiful even if keys grew to maxmemory and filled no hole.
 * A node that grows should stay close to maxmemory instead. */
static bool
stays_plentiful(const struct server *server)
{
	uint64_t limit = is_exempt(server) ? 0 : server->config.maxmemory;
	uint64_t capacity = atomic_load(&server->data->overdraft->capacity);
	return !server->data->overdraft->node_grows && limit > 0 &&
	       limit < elapsed(2 * defrag_waste(server->keys), capacity);
}

static bool
waste_has_lasted(struct server *server)
{
	if (stays_plentiful(server) || !defrag_is_due(server->keys))
		server->memory.waste_since_us = server->now_us;
	return elapsed(server->memory.waste_since_us, server->now_us) >= WASTE_LASTS_US;
}

/* A container is sized by maxmemory, so pages beyond that should return soon. */
static bool
has_outgrown_maxmemory(const struct server *server)
{
	uint64_t limit = server->config.maxmemory;
	return server->data->overdraft->node_grows && limit > 0 && mapped_by_keys(server) > limit;
}

/* Without a shortage, defragments only waste that has lasted, in a small share of the time. */
static void
move_at_leisure(struct server *server)
{
	uint64_t started = server->turn.ticks;
	server->memory.moves_owed = 0; /* the shortage is over, so writes wait no longer */
	if (!defrag_is_running(server->keys) && (server->number != 0 || !waste_has_lasted(server)))
		return;
	server->memory.waste_since_us = server->now_us;
	if (server->now_us < server->memory.defrag_at_us)
		return;
	do {
		move_some(server, false, STEP_MOVES);
		turn_spend(server, 1);
	} while (defrag_is_running(server->keys) && !turn_is_spent(server));
	unsigned share = has_outgrown_maxmemory(server) ? OUTGROWN_SHARE : LEISURE_SHARE;
	uint64_t ticks = (server->turn.ticks - started) * share;
	uint64_t per_us = server->hooks.process.ticks_per_us;
	server->memory.defrag_at_us = server->now_us + (per_us > 0 ? ticks / per_us : 0);
}

void
memory_tick(struct server *server)
{
	if (server->number == 0)
		repay_overdraft(server);
	if (is_plentiful(server) && !defrag_is_copying(server->keys)) {
		move_at_leisure(server);
	} else {
		server->memory.defrag_at_us = 0;
		move_some(server, allocator_lack(server->data) > 0, STEP_MOVES);
	}
	used_by_all_about(server); /* for the peak, and for the lcore that finds memory short */
	client_memory_settled(server);
	bool over = is_over(server);
	note_excess(server,
		    over && !is_exempt(server) && !server_was_delayed(server, ACTION_CHANGE));
	if (over)
		look_for_unused_database(server);
	set_over(server, over && eviction_helps(server));
	if (server->memory.over)
		evict_some(server, NULL);
	server->memory.early_victims = 0;
}
