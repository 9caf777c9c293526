/* app/node/requests/admit.c - the reasons why a call cannot run now, in their order. */
#include "app/node/requests/admit.h"

#include "app/db/config/notify_classes.h"
#include "app/db/exec/admit/sync_wait.h"
#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/locks.h"
#include "app/db/exec/memory.h"
#include "app/db/exec/table/subcommand.h"
#include "app/db/store/slot_table.h"
#include "app/node/requests/pause.h"
#include "proto/base/compiler.h"
#include "proto/base/elapsed.h"

#define PATIENCE_US 2000000 /* after so long a write evicts or copies what it needs itself */

/* The time counts from the first command that the deadline has put off. See barrier.h
 * "Late lcores". */
static NOINLINE bool
stays_closed(const struct serve *serve)
{
	return atomic_load(&serve->of.barrier->deadlines) != serve->park.closed_by ||
	       elapsed(serve->park.closed_at_us, server_now_us(serve->of.server)) <
		       barrier_closed_us(serve->of.barrier);
}

ALWAYS_INLINE bool
serve_must_yield(const struct serve *serve, const struct call *call)
{
	if (!call->admitted || command_is_short(call->command) || call->queues)
		return false;
	return (turn_is_full(serve->of.server) ||
		(barrier_is_closed(serve->of.barrier, serve->of.self) && stays_closed(serve))) &&
	       !(call->session->flags & (SESSION_REPLICA | SESSION_MIGRATION)) &&
	       !server_is_busy(serve->of.server);
}

static bool
is_patient(const struct serve *serve, const struct client *client)
{
	return client->postponed == VERDICT_RUN ||
	       elapsed(client->parked_at_us, server_now_us(serve->of.server)) < PATIENCE_US;
}

static ALWAYS_INLINE bool
is_behind(const struct serve *serve)
{
	return memory_is_behind(serve->of.server) || serve->messages.congested != 0 ||
	       pubsub_is_congested(serve->of.server);
}

static bool
may_publish(const struct call *call, unsigned flags)
{
	if (call->command->traits & TRAIT_RUNS_SCRIPT)
		return (flags & (COMMAND_MAY_REPLICATE | COMMAND_WRITE)) != 0;
	return (flags & COMMAND_MAY_REPLICATE) &&
	       ((flags & COMMAND_PUBSUB) || (call->command->traits & TRAIT_RUNS_QUEUE));
}

static NOINLINE bool
waits_for_room(const struct serve *serve, const struct client *client, const struct call *call)
{
	struct server *server = serve->of.server;
	if (call->queues)
		return false;
	unsigned flags = call_flags(call);
	bool notifies = (flags & COMMAND_WRITE) && (server_config(server)->notify_classes &
						    (NOTIFY_KEYSPACE | NOTIFY_KEYEVENT));
	bool publishes = (flags & COMMAND_MAY_REPLICATE) && (flags & COMMAND_PUBSUB);
	bool is_script =
		(call->command->traits & TRAIT_RUNS_SCRIPT) && (flags & COMMAND_MAY_REPLICATE);
	uint32_t congested = serve->messages.congested;
	if ((congested != 0 && may_publish(call, flags)) ||
	    (notifies && (congested & ~(MESSAGES_FOR_BUS | MESSAGES_FENCED)) != 0))
		return true;
	if (!is_patient(serve, client))
		return false;
	if ((notifies || publishes) && pubsub_is_congested(server))
		return true;
	return ((flags & COMMAND_DENYOOM) || is_script) && memory_delays(server, call);
}

/* The long script may be another lcore's, and can end at any moment. A command that it would have
 * refused must then wait for the script of this lcore. */
static NOINLINE bool
runs_inside_script(const struct call *call)
{
	return call->route == ROUTE_HERE &&
	       (!call->admitted || (call_flags(call) & COMMAND_ALLOW_BUSY) != 0);
}

/* A restarted primary briefly holds what it would refuse as CLUSTERDOWN, because it may be about to
 * hear of its successor. Once the cluster is ok, a write waits only for the barrier in which the
 * node takes its role. */
static bool
waits_for_role(const struct serve *serve, const struct call *call, uint32_t stops)
{
	bool is_early_write = stops_delay(stops, ACTION_FIRST_WRITE) &&
			      call_is_paused(call, PAUSE_WRITES) &&
			      !(call->command->flags & COMMAND_PUBSUB);
	if (group_mode(server_group(serve->of.server)) & SLOT_MODE_OK)
		return is_early_write;
	return stops_delay(stops, ACTION_SAY_DOWN) &&
	       (is_early_write || (call->admitted && call->key.at != NULL));
}

static NOINLINE enum verdict
verdict_of_stops(const struct serve *serve, struct call *call, uint32_t stops)
{
	if (server_refuses_as_busy(serve->of.server, call))
		return VERDICT_BUSY;
	if (pause_holds(serve, call, stops))
		return stops_pause_name(stops) != NULL ? VERDICT_PAUSE : VERDICT_NODE;
	if (call_awaits_sync(serve->of.server, call))
		return VERDICT_SHARD;
	return waits_for_role(serve, call, stops) ? VERDICT_ROLE : VERDICT_RUN;
}

/* This is worked out once for a call. In a group the first two are constants. */
struct circumstances {
	bool inside_script, runs_here;
	bool is_long;  /* it may have to wait for a turn */
	bool is_paced; /* it may have to wait for a turn or for room */
};

static ALWAYS_INLINE struct circumstances
circumstances_of(const struct serve *serve, const struct call *call, bool grouped)
{
	struct circumstances c = {.inside_script = !grouped && serve->inside_script,
				  .runs_here = grouped || call->route < ROUTE_BARRIER};
	if (c.runs_here && call->admitted) {
		c.is_long = !command_is_short(call->command);
		c.is_paced =
			c.is_long || (call->command->flags & (COMMAND_WRITE | COMMAND_PUBSUB)) != 0;
	}
	return c;
}

static ALWAYS_INLINE enum verdict
judge(const struct serve *serve, const struct client *client, struct call *call,
      struct circumstances c)
{
	uint32_t stops = server_stops(serve->of.server);
	call->passed = ~stops & STOP_NO_SYNC;
	if (__builtin_expect(stops != 0, false)) {
		enum verdict verdict = verdict_of_stops(serve, call, stops);
		if (verdict != VERDICT_RUN)
			return verdict;
	}
	if (c.inside_script)
		return runs_inside_script(call) ? VERDICT_RUN : VERDICT_SCRIPT;
	if (call->locks != 0 && serve_others_resume(serve) && c.runs_here)
		return VERDICT_TURN;
	if (!c.is_paced)
		return VERDICT_RUN;
	if (c.is_long && serve_must_yield(serve, call))
		return turn_is_held(serve->of.server) ? VERDICT_DEBT : VERDICT_TURN;
	return is_behind(serve) && waits_for_room(serve, client, call) ? VERDICT_ROOM : VERDICT_RUN;
}

enum verdict
serve_judge(const struct serve *serve, const struct client *client, struct call *call)
{
	return judge(serve, client, call, circumstances_of(serve, call, false));
}

/* Locks the call's slots, and checks what is known only then. In the middle of a script only WATCH
 * needs a lock, which is released with the script's. */
static ALWAYS_INLINE enum verdict
take_keys(struct serve *serve, const struct client *client, const struct call *call,
	  struct circumstances c)
{
	struct server *server = serve->of.server;
	if (c.inside_script)
		return call_lock_also(server, call) ? VERDICT_RUN : VERDICT_SCRIPT;
	pause_settle(serve);
	if (keyspace_needs_locks(server_keys(server)) &&
	    !call_lock(server, call, client->urgent_tries > 0))
		return VERDICT_SLOT;
	if (__builtin_expect(call_writes_moving_key(server, call), false))
		return server_group(server)->held_slots != NULL ? VERDICT_HANDOVER
								: VERDICT_MIGRATE;
	if (c.is_paced && call->command->string_end != NULL && is_patient(serve, client) &&
	    memory_awaits_copy(server, call))
		return VERDICT_ROOM;
	return VERDICT_RUN;
}

static NOINLINE bool
awaits_files(const struct serve *serve, const struct call *call)
{
	const struct lcore_hooks *hooks = &server_hooks(serve->of.server)->lcore;
	return call->route == ROUTE_BARRIER && hooks->awaits_files(hooks->owner, call);
}

/* Records what will show that the wait is over. */
static NOINLINE void
note_wait(struct serve *serve, struct client *client, struct call *call, enum verdict verdict)
{
	unsigned deadline = atomic_load(&serve->of.barrier->deadlines);
	if (client->postponed == VERDICT_RUN)
		call_note_waiting(serve->of.server, call, &client->session);
	if (verdict >= VERDICT_MIGRATE) {
		pause_note(serve, call, verdict);
	} else if (verdict == VERDICT_TURN && deadline != serve->park.closed_by &&
		   !turn_is_full(serve->of.server)) {
		serve->park.closed_by = deadline;
		serve->park.closed_at_us = server_now_us(serve->of.server);
	}
}

static ALWAYS_INLINE enum verdict
admit(struct serve *serve, struct client *client, struct call *call, struct circumstances c)
{
	enum verdict verdict = judge(serve, client, call, c);
	if (verdict == VERDICT_RUN && (c.runs_here || server_is_actor(serve->of.server)))
		verdict = take_keys(serve, client, call, c);
	else if (verdict == VERDICT_RUN && awaits_files(serve, call))
		verdict = VERDICT_ROOM;
	if (__builtin_expect(verdict != VERDICT_RUN, false)) {
		note_wait(serve, client, call, verdict);
		return verdict;
	}
	if (c.is_long)
		turn_note_long_call(serve->of.server);
	client->postponed = VERDICT_RUN;
	client->urgent_tries = 0;
	return VERDICT_RUN;
}

enum verdict
serve_admit(struct serve *serve, struct client *client, struct call *call)
{
	return admit(serve, client, call, circumstances_of(serve, call, false));
}

ALWAYS_INLINE enum verdict
serve_admit_grouped(struct serve *serve, struct client *client, struct call *call)
{
	return admit(serve, client, call, circumstances_of(serve, call, true));
}
