/* app/db/exec/admit/sync_wait.c - which calls wait for their shard, and for how long. */
#include "app/db/exec/admit/sync_wait.h"

#include "app/db/config/set_settings.h"
#include "app/db/exec/admit/redirect.h"
#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/server_internal.h"
#include "app/db/store/slot_table.h"
#include "proto/base/compiler.h"
#include "proto/base/elapsed.h"

#define BUSY_SHARE 4u /* a script is long after this part of the timeout */

/* redis-cli --cluster add-node copies the libraries before the node has slots or replicas. No other
 * node can take over from it then, and its replicas get them by their first sync. */
static bool
prepares_new_primary(const struct server_group *group, const struct call *call)
{
	if (!(call->command->traits & TRAIT_HAS_LIBRARIES) ||
	    !atomic_load(&group->lacks_only_sync_set))
		return false;
	for (unsigned slot = 0; slot < SLOT_COUNT; slot++) {
		enum slot_state state =
			slot_word_state(slot_table_get(group->slots, (uint16_t)slot));
		if (state != SLOT_UNOWNED && state != SLOT_REMOTE)
			return false;
	}
	return true;
}

/* A replica's reads are not stopped, except in the slots that it is just taking over. */
bool
sync_applies(const struct server *server, const struct call *call)
{
	const struct conditions *c = &call->conditions;
	if ((call->session->flags & SESSION_PRIMARY) || prepares_new_primary(server->group, call))
		return false;
	return !node_acts_as_replica(c->mode) || (server->group->sharded && call->key.at != NULL &&
						  slot_word_state(c->word) == SLOT_LOCAL);
}

/* ---- time ---- */

static uint64_t
timeout_us(const struct server *server)
{
	return server->config.cluster_node_timeout_ms * UINT64_C(1000);
}

uint64_t
sync_wait_deadline(const struct server *server, uint64_t since_us)
{
	const struct sync_waits *waits = &server->group->sync_waits;
	uint64_t limit_us = greater(since_us, atomic_load(&waits->busy_us)) + timeout_us(server);
	if (!group_is_replica_set(server->group))
		return limit_us;
	uint64_t silence_us = config_shard_wait_ms(&server->config) * UINT64_C(1000);
	uint64_t silent_since_us = greater(since_us, atomic_load(&waits->heard_us));
	return sooner(silent_since_us + silence_us, greater(limit_us, since_us + silence_us));
}

void
sync_wait_note_heard(struct server_group *group, uint64_t heard_us)
{
	if (heard_us > atomic_load(&group->sync_waits.heard_us))
		atomic_store(&group->sync_waits.heard_us, heard_us);
}

static void
note_busy(struct server *server, uint64_t now_us)
{
	_Atomic uint64_t *busy_us = &server->group->sync_waits.busy_us;
	uint64_t before = atomic_load(busy_us);
	while (before < now_us && !atomic_compare_exchange_weak(busy_us, &before, now_us))
		;
}

/* server->now_us was read before the script began. */
void
sync_wait_note_script(struct server *server, uint64_t ran_us)
{
	if (ran_us >= timeout_us(server) / BUSY_SHARE)
		note_busy(server, server->now_us + ran_us);
}

void
sync_wait_note_replica(struct server *server)
{
	note_busy(server, server->now_us);
}

bool
sync_wait_is_busy(const struct server *server)
{
	uint64_t busy_us = atomic_load(&server->group->sync_waits.busy_us);
	return busy_us != 0 && server->now_us < busy_us + timeout_us(server) / BUSY_SHARE;
}

enum phase { NOBODY_WAITS, WAITING, TIMED_OUT };

static enum phase
phase_of(const struct server *server, const _Atomic uint64_t *since_us)
{
	uint64_t since = atomic_load(since_us);
	if (since == 0)
		return NOBODY_WAITS;
	return server->now_us < sync_wait_deadline(server, since) ? WAITING : TIMED_OUT;
}

uint64_t
sync_wait_state(const struct server *server)
{
	const struct server_group *group = server->group;
	uint64_t generation = group->slots != NULL ? atomic_load(&group->slots->generation) : 0;
	uint32_t stops = stops_written(group);
	return generation << 32 | group_mode(group) << 16 |
	       (stops & STOP_NO_SYNC) / STOP_NO_SYNC_WRITES << 7 |
	       stops_allow(stops, ACTION_USE_KEYS) << 6 |
	       phase_of(server, &group->sync_waits.writes_since_us) << 4 |
	       phase_of(server, &group->sync_waits.reads_since_us) << 2 |
	       (unsigned)atomic_load(&group->lacks_only_sync_set) << 1 | 1;
}

/* ---- calls ---- */

unsigned
sync_wait_flags(const struct call *call)
{
	const struct transaction *t = call_transaction(call);
	bool has_script =
		t != NULL ? t->has_script : (call->command->traits & TRAIT_RUNS_SCRIPT) != 0;
	unsigned flags = call_flags(call);
	return has_script && (flags & COMMAND_MAY_REPLICATE) ? flags | COMMAND_WRITE : flags;
}

static _Atomic uint64_t *
since_of(const struct server *server, unsigned flags)
{
	struct sync_waits *waits = &server->group->sync_waits;
	return flags & COMMAND_WRITE ? &waits->writes_since_us : &waits->reads_since_us;
}

void
sync_wait_begin(struct server *server, const struct call *call)
{
	uint64_t nobody = 0;
	atomic_compare_exchange_strong(since_of(server, sync_wait_flags(call)), &nobody,
				       server->now_us | 1);
}

static NOINLINE bool
awaits_sync(struct server *server, struct call *call, uint32_t stops)
{
	if (!call->admitted || !stops_allow(stops, ACTION_USE_KEYS) ||
	    (call->session->flags & SESSION_REPLICA))
		return false;
	unsigned flags = sync_wait_flags(call);
	uint32_t actions = (flags & COMMAND_WRITE ? ACTION_WRITE : 0) |
			   (flags & COMMAND_READONLY ? ACTION_READ : 0);
	redirect_read_conditions(server, call);
	return !stops_allow(stops & STOP_NO_SYNC, actions) && sync_applies(server, call) &&
	       !redirect_is_certain(server, call) &&
	       phase_of(server, since_of(server, flags)) != TIMED_OUT;
}

/* A flag that is set outside a barrier only spares a call the wait for its fence. */
ALWAYS_INLINE bool
call_awaits_sync(struct server *server, struct call *call)
{
	uint32_t stops = stops_written(server->group);
	call->passed = ~stops & STOP_NO_SYNC;
	return __builtin_expect((stops & STOP_NO_SYNC) != 0, false) &&
	       awaits_sync(server, call, stops);
}
