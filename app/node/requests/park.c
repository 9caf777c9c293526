/* app/node/requests/park.c - clients whose next command has to wait: for a slot, for a later turn
 * (turn.h U3), for a closed barrier, or for work that must be done before it.
 *
 * The lcore does not wait for the slot: it parks the client and serves the others. The command
 * stays in the client's input, or in its waiter, and is identified again when the slot is
 * free, so slots, pauses and roles that have changed meanwhile count. The parked clients are
 * retried together at the end of a turn, and one acquisition of a lock serves all of a group that
 * wait for it. Only the order among different connections changes, which Redis does not promise.
 *
 * Nobody wakes an lcore when a slot is unlocked, so that unlocking stays a plain store. An lcore
 * with parked clients sleeps for a part of the time that they have waited.
 */
#include "app/node/requests/park.h"

#include "app/db/config/notify_classes.h"
#include "app/db/exec/locks.h"
#include "app/db/exec/memory.h"
#include "app/db/exec/transaction.h"
#include "app/node/requests/pause.h"
#include "proto/base/compiler.h"
#include "proto/base/elapsed.h"

#define URGENT_US        1000    /* keyspace_lock.h L3 */
#define PATIENCE_US      2000000 /* after so long a write evicts or copies what it needs itself */
#define SLEEP_MAX_US     500     /* below URGENT_US, so that a wanted slot is taken by its waiter */
#define SLEEP_SHARE      4u
#define URGENT_TRIES_MAX 10u /* then it needs a barrier; a few are lost by chance on a hot slot */

/* barrier.h A2. The time counts from the first command that the deadline has put off. */
static NOINLINE bool
stays_closed(struct serve *serve)
{
	unsigned deadline = atomic_load(&serve->of.barrier->deadlines);
	uint64_t now_us = server_now_us(serve->of.server);
	if (deadline != serve->closed_by) {
		serve->closed_by = deadline;
		serve->closed_at_us = now_us;
	}
	return elapsed(serve->closed_at_us, now_us) < barrier_closed_us(serve->of.barrier);
}

ALWAYS_INLINE bool
serve_puts_off(struct serve *serve, const struct call *call)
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
	return client->parking == PARK_NONE ||
	       elapsed(client->parked_at_us, server_now_us(serve->of.server)) < PATIENCE_US;
}

static ALWAYS_INLINE bool
is_behind(const struct serve *serve)
{
	return memory_is_behind(serve->of.server) || serve->messages.congested != 0 ||
	       pubsub_is_congested(serve->of.server);
}

static NOINLINE bool
waits_for_room(struct serve *serve, const struct client *client, const struct call *call)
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
	if ((notifies || publishes || is_script) && serve->messages.congested != 0)
		return true;
	if (!is_patient(serve, client))
		return false;
	if ((notifies || publishes) && pubsub_is_congested(server))
		return true;
	return ((flags & COMMAND_DENYOOM) || is_script) && memory_delays(server, call);
}

static ALWAYS_INLINE bool
lock(struct serve *serve, const struct client *client, const struct call *call)
{
	if (call->locks != 0 && serve_others_resume(serve))
		server_forget_busy_slot(serve->of.server);
	else if (call_lock(serve->of.server, call, client->parking >= PARK_URGENT))
		return true;
	serve->met_busy_slot = true;
	return false;
}

ALWAYS_INLINE bool
serve_admit(struct serve *serve, struct client *client, const struct call *call, bool can_wait)
{
	struct server *server = serve->of.server;
	bool edits =
		call->admitted && (call->command->flags & (COMMAND_WRITE | COMMAND_PUBSUB)) != 0;
	bool is_long = call->admitted && !command_is_short(call->command);
	can_wait &= edits || is_long;
	if (can_wait && (serve_puts_off(serve, call) ||
			 (is_behind(serve) && waits_for_room(serve, client, call))))
		return false;
	if (keyspace_needs_locks(server_keys(server)) && !lock(serve, client, call))
		return false;
	if (can_wait && call->command->string_end != NULL && is_patient(serve, client) &&
	    memory_awaits_copy(server, call))
		return false;
	if (is_long)
		turn_note_long_call(server);
	client->parking = PARK_NONE;
	return true;
}

static void
enqueue(struct serve *serve, struct client *client)
{
	client->parking = PARK_WAITS;
	TAILQ_INSERT_TAIL(&serve->parked, client, park_link);
	serve->parked_count++;
}

void
serve_park(struct serve *serve, struct client *client)
{
	struct server *server = serve->of.server;
	if (client->parking == PARK_NONE) {
		client->parked_at_us = server_now_us(server);
		client->urgent_tries = 0;
	}
	client->parked_slot = serve->met_busy_slot ? server_busy_slot(server) : LOCK_COUNT;
	serve->parked_due_us = server_now_us(server) + SERVE_RETRY_US;
	counter_add(&serve->counters.calls_parked, serve->met_busy_slot);
	serve->met_busy_slot = false;
	enqueue(serve, client);
}

bool
serve_put_off_if_spent(struct serve *serve, struct client *client)
{
	if (!turn_is_spent(serve->of.server) || client->in_group || serve->draining ||
	    client_source(client).len == 0)
		return false;
	serve->met_busy_slot = false;
	serve_park(serve, client);
	return true;
}

void
serve_unpark(struct serve *serve, struct client *client)
{
	TAILQ_REMOVE(&serve->parked, client, park_link);
	serve->parked_count--;
	client->parking = PARK_RETRIES;
}

static void
choose_retry(struct serve *serve, struct client *client, bool urgent)
{
	if (server_is_busy(serve->of.server))
		client->parking = PARK_APART;
	else if (urgent && client->parked_slot != LOCK_COUNT)
		client->parking =
			client->urgent_tries++ < URGENT_TRIES_MAX ? PARK_URGENT : PARK_BARRIER;
}

void
serve_retry_parked(struct serve *serve, uint64_t now_us,
		   void (*retry)(struct serve *, struct client *))
{
	struct server *server = serve->of.server;
	bool all = server_is_busy(server) || serve->draining;
	uint64_t sleep_us = SLEEP_MAX_US;
	struct client *client;
	server_forget_busy_slot(server);
	serve->parked_due_us = UINT64_MAX;
	for (uint32_t i = 0, count = serve->parked_count;
	     i < count && (client = TAILQ_FIRST(&serve->parked)) != NULL; i++) {
		if (i > 0 && turn_is_spent(server))
			break;
		turn_spend(server, 1);
		uint64_t waited_us = elapsed(client->parked_at_us, now_us);
		bool urgent = waited_us >= URGENT_US;
		bool killed = (client->session.flags & SESSION_CLOSE_NOW) != 0;
		serve_unpark(serve, client);
		if (all || killed || client->parked_slot == LOCK_COUNT ||
		    keyspace_may_lock(server_keys(server), client->parked_slot, urgent)) {
			choose_retry(serve, client, urgent);
			retry(serve, client);
			continue;
		}
		enqueue(serve, client);
		sleep_us = waited_us / SLEEP_SHARE < sleep_us ? waited_us / SLEEP_SHARE : sleep_us;
	}
	if (serve->parked_due_us == UINT64_MAX)
		serve->parked_due_us =
			now_us + (sleep_us > SERVE_RETRY_US ? sleep_us : SERVE_RETRY_US);
}
