/* app/serve/park.c - clients whose next command has found a slot busy.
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
#include "app/serve/park.h"

#include "app/serve/pause.h"
#include "app/server/locks.h"
#include "proto/base/compiler.h"
#include "proto/base/elapsed.h"

#define URGENT_US        1000 /* keyspace_lock.h L3 */
#define SLEEP_MAX_US     500  /* below URGENT_US, so that a wanted slot is taken by its waiter */
#define SLEEP_SHARE      4u
#define URGENT_TRIES_MAX 10u /* then it needs a barrier; a few are lost by chance on a hot slot */

ALWAYS_INLINE bool
serve_lock(struct serve *serve, struct client *client, const struct call *call)
{
	struct server *server = serve->of.server;
	if (call->locks != 0 && serve_others_resume(serve)) {
		server_forget_busy_slot(server);
		return false;
	}
	if (!call_lock(server, call, client->parking >= PARK_URGENT))
		return false;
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
	client->parked_slot = server_busy_slot(server);
	serve->parked_due_us = server_now_us(server) + SERVE_RETRY_US;
	counter_add(&serve->counters.calls_parked, 1);
	enqueue(serve, client);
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
	for (uint32_t left = serve->parked_count;
	     left > 0 && (client = TAILQ_FIRST(&serve->parked)) != NULL; left--) {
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
