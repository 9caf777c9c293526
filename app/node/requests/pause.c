/* app/node/requests/pause.c - commands that wait for the end of a pause (CLIENT PAUSE, a manual
 * failover, SHUTDOWN) or of a MIGRATE of their keys, or for their shard (app/db/exec/sync_wait.h).
 *
 * They run in the order in which they came. After a pause they also run before all that comes
 * later, on any lcore: the others hold their calls back meanwhile. As in Redis, a command that a
 * pause has stopped is dropped if its client disconnects. One that waits for its shard is still
 * answered after a FIN, as it would be by a slow server.
 */
#include "app/node/requests/pause.h"

#include "app/db/exec/node_role.h"
#include "app/db/exec/sync_wait.h"
#include "app/node/requests/fence.h"
#include "app/node/requests/queues.h"
#include "proto/base/compiler.h"
#include "proto/base/elapsed.h"

#define POLL_US 1000 /* no other lcore wakes us when its MIGRATE ends, or the shard serves again */

/* A key that expired during the pause must be deleted ahead of the write that finds it gone, or
 * replicas would apply that write to the old value. */
static NOINLINE void
end_pause(const struct serve *serve)
{
	if (server_is_actor(serve->of.server))
		repl_settle_everywhere(serve->of.repl);
	else
		repl_settle(serve->of.repl);
}

static ALWAYS_INLINE bool
fails_over(const struct repl_lcore *repl)
{
	return repl_facts_paused(repl->node->facts, repl->now_us) ||
	       node_role(group_mode(repl->node->group)) == ROLE_PROMOTING;
}

ALWAYS_INLINE enum pause_level
serve_pause_level(const struct serve *serve)
{
	const struct repl_lcore *repl = serve->of.repl;
	enum pause_level level = server_pause_level(serve->of.server);
	if (level == PAUSE_NONE && repl != NULL &&
	    (fails_over(repl) || (repl->disk_is_behind && !server_is_replica(serve->of.server))))
		level = PAUSE_WRITES;
	if (server_writes_are_paused(serve->of.server) && level == PAUSE_NONE && repl != NULL)
		end_pause(serve);
	return level;
}

/* A primary with an empty set has a lease without end, and nobody to hand over to. */
static bool
hands_over(const struct repl *repl)
{
	return atomic_load(&repl->group->hands_over) &&
	       atomic_load(&repl->fences.lease_until_us) != UINT64_MAX;
}

/* With sync-replication a manual failover and a handover hold reads too: the old primary gives up
 * its lease, and the new one has none yet. */
static NOINLINE bool
read_is_paused(const struct serve *serve, const struct call *call)
{
	const struct repl_lcore *repl = serve->of.repl;
	return repl != NULL && repl->node->lossless.on && fence_applies_to(call) &&
	       (fails_over(repl) || hands_over(repl->node));
}

ALWAYS_INLINE bool
serve_call_is_paused(const struct serve *serve, const struct call *call)
{
	enum pause_level level = serve_pause_level(serve);
	return level != PAUSE_NONE && (call_is_paused(call, level) || read_is_paused(serve, call));
}

static uint32_t
own_bit(const struct serve *serve)
{
	return UINT32_C(1) << server_member(serve->of.server);
}

ALWAYS_INLINE bool
serve_others_resume(const struct serve *serve)
{
	uint32_t members = atomic_load_explicit(&server_group(serve->of.server)->paused_members,
						memory_order_relaxed);
	return __builtin_expect(members != 0, false) && (members & own_bit(serve)) == 0 &&
	       serve_pause_level(serve) == PAUSE_NONE;
}

/* The state is read before the check, so that no change is missed. */
static bool
awaits_shard(struct serve *serve, struct waiter *waiter)
{
	uint64_t state = sync_wait_state(serve->of.server);
	if (!call_awaits_sync(serve->of.server, &waiter->calls[0]))
		return false;
	if (serve->sync_state != 0 && serve->sync_state != state)
		serve->retry_at_us = 0; /* the earlier waiters have not seen this state */
	serve->sync_state = state;
	return true;
}

static bool
shard_has_changed(const struct serve *serve)
{
	return serve->sync_state != 0 && serve->sync_state != sync_wait_state(serve->of.server);
}

void
serve_pause(struct serve *serve, struct waiter *waiter)
{
	struct server *server = serve->of.server;
	enum pause_level level = serve_pause_level(serve);
	waiter->paused = serve_call_is_paused(serve, &waiter->calls[0]);
	waiter->awaits_shard = !waiter->paused && awaits_shard(serve, waiter);
	if (waiter->paused)
		atomic_fetch_or(&server_group(server)->paused_members, own_bit(serve));
	else if (!waiter->awaits_shard)
		serve->retry_at_us = sooner(serve->retry_at_us, server_now_us(server) + POLL_US);
	serve->paused_at = level > serve->paused_at ? level : serve->paused_at;
	queue_add(serve, QUEUE_PAUSE, waiter);
	serve_set_blocked(serve, waiter, true);
	session_set_wait(&waiter->client->session, WAIT_PAUSE);
}

/* Tells the other lcores if no call is stopped by a pause here any more. */
static void
note_end_of_pause(const struct serve *serve)
{
	const struct waiter *waiter;
	STAILQ_FOREACH (waiter, &serve->queues[QUEUE_PAUSE], link)
		if (waiter->paused)
			return;
	atomic_fetch_and(&server_group(serve->of.server)->paused_members, ~own_bit(serve));
}

/* Stock servers drop the command of a client that leaves during a pause, and the handover of a slot
 * is a pause there. They do run one that has waited for MIGRATE. */
static bool
stays_paused(struct serve *serve, struct waiter *waiter)
{
	bool has_ended = waiter->awaits_shard && waiter->client->end != CLIENT_OPEN;
	bool is_held = !waiter->awaits_shard && server_group(serve->of.server)->held_slots != NULL;
	if (!has_ended && !((waiter->paused || is_held) && waiter_has_left(waiter)))
		return true;
	serve_return_unanswered(serve, waiter);
	return false;
}

void
serve_drop_left(struct serve *serve)
{
	bool some_left = serve->some_left;
	serve->some_left = false;
	if (!some_left || queue_is_empty(serve, QUEUE_PAUSE))
		return;
	queue_filter(serve, QUEUE_PAUSE, stays_paused);
	if (queue_is_empty(serve, QUEUE_PAUSE))
		serve->sync_state = 0;
	note_end_of_pause(serve);
}

static uint32_t
transfers_ended(const struct serve *serve)
{
	return atomic_load_explicit(&server_group(serve->of.server)->transfers_ended,
				    memory_order_relaxed);
}

/* Returns whether what has stopped commands may have ended. */
static bool
may_resume(const struct serve *serve, uint64_t now_us)
{
	return !queue_is_empty(serve, QUEUE_PAUSE) &&
	       (serve_pause_level(serve) < serve->paused_at || shard_has_changed(serve) ||
		transfers_ended(serve) != serve->transfers_ended || now_us >= serve->retry_at_us);
}

bool
serve_end_pause(struct serve *serve, uint64_t now_us,
		void (*start)(struct serve *, struct waiter *))
{
	struct waiter_list all = STAILQ_HEAD_INITIALIZER(all);
	struct waiter *waiter;
	if (!may_resume(serve, now_us))
		return false;
	serve->some_left = true;
	serve_drop_left(serve);
	STAILQ_CONCAT(&all, &serve->queues[QUEUE_PAUSE]);
	serve->paused_at = PAUSE_NONE;
	serve->transfers_ended = transfers_ended(serve);
	serve->retry_at_us = UINT64_MAX;
	serve->sync_state = 0;
	while ((waiter = STAILQ_FIRST(&all)) != NULL) {
		STAILQ_REMOVE_HEAD(&all, link);
		serve_set_blocked(serve, waiter, false);
		start(serve, waiter);
	}
	note_end_of_pause(serve);
	return true;
}

static uint64_t
pause_ends_at(const struct serve *serve)
{
	uint64_t at = UINT64_MAX;
	if (serve_pause_level(serve) == PAUSE_NONE)
		return 0; /* it has ended */
	if (server_now_us(serve->of.server) < server_paused_until_us(serve->of.server))
		at = server_paused_until_us(serve->of.server);
	if (serve->of.repl != NULL) {
		uint64_t failover = atomic_load_explicit(
			&serve->of.repl->node->facts->paused_until_us, memory_order_relaxed);
		at = failover != 0 && failover < at ? failover : at;
	}
	return at;
}

uint64_t
serve_pause_next_at(const struct serve *serve)
{
	uint64_t at = serve->paused_at != PAUSE_NONE ? pause_ends_at(serve) : UINT64_MAX;
	if (serve->sync_state == 0)
		return at;
	return shard_has_changed(serve) ? 0 : sooner(at, server_now_us(serve->of.server) + POLL_US);
}
