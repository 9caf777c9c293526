/* app/db/exec/admit/sync_wait.c - which calls wait for their shard, and for how long. */
#include "app/db/exec/admit/sync_wait.h"

#include "app/db/config/set_settings.h"
#include "app/db/exec/admit/redirect.h"
#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/node_role.h"
#include "app/db/exec/server_internal.h"
#include "app/db/store/slot_table.h"
#include "proto/base/compiler.h"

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
sync_stops(const struct server *server, const struct call *call, unsigned flags, uint32_t closed)
{
	const struct conditions *c = &call->conditions;
	unsigned stopped = (closed & GROUP_NO_SYNC_WRITES ? COMMAND_WRITE : 0) |
			   (closed & GROUP_NO_SYNC_READS ? COMMAND_READONLY : 0);
	if ((flags & stopped) == 0 || (call->session->flags & SESSION_PRIMARY) ||
	    prepares_new_primary(server->group, call))
		return false;
	return !node_acts_as_replica(c->mode) || (server->group->sharded && call->key.at != NULL &&
						  slot_word_state(c->word) == SLOT_LOCAL);
}

/* ---- time ---- */

static uint64_t
timeout_us(const struct server *server)
{
	return config_shard_wait_ms(&server->config) * UINT64_C(1000);
}

uint64_t
sync_wait_deadline(const struct server *server, uint64_t since_us)
{
	uint64_t busy_us = atomic_load(&server->group->sync_waits.busy_us);
	return (since_us > busy_us ? since_us : busy_us) + timeout_us(server);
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
	uint32_t closed = atomic_load(&group->closed) & (GROUP_NO_SYNC | GROUP_LOADING);
	return generation << 32 | group_mode(group) << 16 | closed << 8 |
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
awaits_sync(struct server *server, struct call *call, uint32_t closed)
{
	if (!call->admitted || (closed & GROUP_LOADING) || (call->session->flags & SESSION_REPLICA))
		return false;
	unsigned flags = sync_wait_flags(call);
	redirect_read_conditions(server, call);
	return sync_stops(server, call, flags, closed) && !redirect_is_certain(server, call) &&
	       phase_of(server, since_of(server, flags)) != TIMED_OUT;
}

/* A flag that is set outside a barrier only spares a call the wait for its fence. */
ALWAYS_INLINE bool
call_awaits_sync(struct server *server, struct call *call)
{
	uint32_t closed = atomic_load_explicit(&server->group->closed, memory_order_acquire);
	call->passed = ~closed & GROUP_NO_SYNC;
	return __builtin_expect((closed & GROUP_NO_SYNC) != 0, false) &&
	       awaits_sync(server, call, closed);
}
