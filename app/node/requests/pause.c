/* app/node/requests/pause.c - commands that wait for the end of a pause (CLIENT PAUSE, a manual
 * failover, SHUTDOWN) or of a MIGRATE of their keys, for their shard
 * (app/db/exec/admit/sync_wait.h), or for the role of a primary that has restarted.
 *
 * They run in the order in which they came. After a pause they also run before all that comes
 * later, on any lcore: the others hold their calls back meanwhile.
 */
#include "app/node/requests/pause.h"

#include "app/db/exec/admit/redirect.h"
#include "app/db/exec/admit/sync_wait.h"
#include "app/db/exec/clients/transaction.h"
#include "app/node/requests/fence.h"
#include "proto/base/compiler.h"
#include "proto/base/elapsed.h"

#define POLL_US 1000 /* no other lcore wakes us when its MIGRATE ends, or the shard serves again */

/* A key that expired during the pause must be deleted ahead of the write that finds it gone, or
 * replicas would apply that write to the old value. */
static NOINLINE void
end_pause(const struct serve *serve)
{
	if (server_is_actor(serve->of.server))
		stops_settle_all(serve->of.server);
	else
		stops_settle(serve->of.server);
}

static enum pause_level
level_of(const struct serve *serve)
{
	return stops_pause_level(server_stops(serve->of.server));
}

ALWAYS_INLINE void
pause_settle(const struct serve *serve)
{
	if (server_was_delayed(serve->of.server, ACTION_CHANGE))
		end_pause(serve);
}

ALWAYS_INLINE enum pause_level
serve_pause_level(const struct serve *serve)
{
	enum pause_level level = level_of(serve);
	if (level == PAUSE_NONE)
		pause_settle(serve);
	return level;
}

/* A primary with an empty set has a lease without end, and nobody to hand over to. */
static bool
read_is_paused(const struct serve *serve, const struct call *call, uint32_t stops)
{
	const struct repl *repl = serve->of.repl->node;
	if (atomic_load(&repl->fences.lease_until_us) == UINT64_MAX)
		stops &= ~STOP_HANDOVER;
	return repl->sync_repl.on && fence_applies_to(call) &&
	       stops_delay(stops, ACTION_LEASED_READ);
}

/* Operators pause a primary before they demote it, and its clients must then learn at once that it
 * takes no writes. The refusal is certain, because only a barrier makes a replica writable. */
static bool
replica_refuses(struct server *server, const struct call *call, uint32_t stops)
{
	const struct server_group *group = server_group(server);
	if (!(stops & STOP_CLIENT_PAUSE) || node_role(group) != ROLE_REPLICA ||
	    !stops_allow(stops, ACTION_REDIRECT))
		return false;
	bool is_moved = group->sharded && call->key.at != NULL &&
			!(call->session->flags & SESSION_READONLY) &&
			!(call_flags(call) & COMMAND_PUBSUB);
	return is_moved ||
	       (server_config(server)->replica_read_only && (call_flags(call) & COMMAND_WRITE));
}

/* No pause delays a redirection. But during FAILOVER even a read waits for one, since the new
 * primary may already have a newer value. */
bool
pause_holds(const struct serve *serve, const struct call *call, uint32_t stops)
{
	enum pause_level level = stops_pause_level(stops);
	if (level == PAUSE_NONE)
		return false;
	enum redirect_time redirects = redirect_time_of(serve->of.server, call);
	if (redirects != REDIRECT_NEVER)
		return redirects == REDIRECT_AFTER_FAILOVER;
	return (call_is_paused(call, level) || read_is_paused(serve, call, stops)) &&
	       !replica_refuses(serve->of.server, call, stops);
}

static uint32_t
own_bit(const struct serve *serve)
{
	return UINT32_C(1) << server_number(serve->of.server);
}

ALWAYS_INLINE bool
serve_others_resume(const struct serve *serve)
{
	uint32_t servers = atomic_load_explicit(&server_group(serve->of.server)->paused_servers,
						memory_order_relaxed);
	return __builtin_expect(servers != 0, false) && (servers & own_bit(serve)) == 0 &&
	       level_of(serve) == PAUSE_NONE;
}

static bool
shard_has_changed(const struct serve *serve)
{
	return serve->pause.sync_state != 0 &&
	       serve->pause.sync_state != sync_wait_state(serve->of.server);
}

/* The wait may have ended since the verdict. So a pause counts as one of writes at least, and the
 * shard is checked again after its state was read. */
void
pause_note(struct serve *serve, struct call *call, enum verdict verdict)
{
	struct server *server = serve->of.server;
	serve->pause.has_new = true;
	if (verdict == VERDICT_PAUSE || verdict == VERDICT_NODE) {
		atomic_fetch_or(&server_group(server)->paused_servers, own_bit(serve));
		if (serve->pause.level != PAUSE_ALL)
			serve->pause.level =
				level_of(serve) == PAUSE_ALL ? PAUSE_ALL : PAUSE_WRITES;
	} else if (verdict == VERDICT_SHARD) {
		sync_wait_begin(server, call);
		uint64_t state = sync_wait_state(server);
		if ((serve->pause.sync_state != 0 && serve->pause.sync_state != state) ||
		    !call_awaits_sync(server, call))
			serve->pause.retry_at_us = 0;
		serve->pause.sync_state = state;
	} else {
		serve->pause.retry_at_us =
			sooner(serve->pause.retry_at_us, server_now_us(server) + POLL_US);
	}
}

static uint32_t
transfers_ended(const struct serve *serve)
{
	return atomic_load_explicit(&server_group(serve->of.server)->transfers_ended,
				    memory_order_relaxed);
}

bool
pause_begin_retry(struct serve *serve, uint64_t now_us)
{
	if (serve->pause.count > 0 && serve_pause_level(serve) >= serve->pause.level &&
	    !shard_has_changed(serve) && transfers_ended(serve) == serve->pause.transfers_ended &&
	    now_us < serve->pause.retry_at_us)
		return false;
	serve->pause.has_new = false;
	serve->pause.level = PAUSE_NONE;
	serve->pause.transfers_ended = transfers_ended(serve);
	serve->pause.retry_at_us = UINT64_MAX;
	serve->pause.sync_state = 0;
	return true;
}

void
pause_end_retry(const struct serve *serve)
{
	if (serve->pause.level == PAUSE_NONE)
		atomic_fetch_and(&server_group(serve->of.server)->paused_servers, ~own_bit(serve));
}

static uint64_t
pause_ends_at(const struct serve *serve)
{
	return serve_pause_level(serve) == PAUSE_NONE ? 0 : server_pause_ends_at(serve->of.server);
}

uint64_t
serve_pause_next_at(const struct serve *serve)
{
	uint64_t at = serve->pause.level != PAUSE_NONE ? pause_ends_at(serve) : UINT64_MAX;
	if (serve->pause.sync_state == 0)
		return at;
	return shard_has_changed(serve) ? 0 : sooner(at, server_now_us(serve->of.server) + POLL_US);
}
