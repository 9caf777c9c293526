/* app/node/requests/park.c - clients whose next command has to wait, for any reason (verdict.h).
 *
 * The command stays in the client's input, and is parsed and judged again later, so slots, pauses
 * and roles that have changed meanwhile count. Clients with a long wait are in
 * serve->pause.clients, which costs a turn nothing. The others are retried together at the end of a
 * turn, and one acquisition of a lock serves all of a group that wait for it. Only the order among
 * different connections changes, which Redis does not promise.
 *
 * Nobody wakes an lcore when a slot is unlocked, so that unlocking stays a plain store. An lcore
 * with parked clients sleeps for a part of the time that they have waited.
 */
#include "app/node/requests/park.h"

#include "app/db/exec/locks.h"
#include "proto/base/elapsed.h"

#define URGENT_US        1000 /* after so long, a waiter marks the slot as wanted */
#define SLEEP_MAX_US     500  /* below URGENT_US, so that a wanted slot is taken by its waiter */
#define SLEEP_SHARE      4u
#define URGENT_TRIES_MAX 10u /* then it needs a barrier; a few are lost by chance on a hot slot */

/* Clients that wait for background jobs have their own list, so that they keep their order. */
static struct client_list *
list_of(struct serve *serve, const struct client *client)
{
	return client->postponed == VERDICT_DEBT ? &serve->park.held : &serve->park.clients;
}

static void
enqueue(struct serve *serve, struct client *client)
{
	client->is_parked = true;
	if (client->postponed < VERDICT_MIGRATE) {
		TAILQ_INSERT_TAIL(list_of(serve, client), client, park_link);
		serve->park.held_count += client->postponed == VERDICT_DEBT;
		serve->park.count++;
		return;
	}
	TAILQ_INSERT_TAIL(&serve->pause.clients, client, park_link);
	serve->pause.count++;
	server_count_blocked(serve->of.server, 1);
	session_set_wait(&client->session, WAIT_PAUSE);
}

void
serve_unpark(struct serve *serve, struct client *client)
{
	client->is_parked = false;
	if (client->postponed < VERDICT_MIGRATE) {
		TAILQ_REMOVE(list_of(serve, client), client, park_link);
		serve->park.held_count -= client->postponed == VERDICT_DEBT;
		serve->park.count--;
		return;
	}
	TAILQ_REMOVE(&serve->pause.clients, client, park_link);
	serve->pause.count--;
	server_count_blocked(serve->of.server, -1);
	session_set_wait(&client->session, WAIT_NONE);
	client->postponed = VERDICT_RUN; /* a short wait that follows counts from its own start */
}

void
serve_park(struct serve *serve, struct client *client, enum verdict verdict)
{
	struct server *server = serve->of.server;
	if (client->postponed == VERDICT_RUN)
		client->parked_at_us = server_now_us(server);
	client->postponed = (uint8_t)verdict;
	client->parked_slot = server_busy_slot(server);
	serve->park.due_us = server_now_us(server) + SERVE_RETRY_US;
	counter_add(&serve->counters.calls_parked, verdict == VERDICT_SLOT);
	enqueue(serve, client);
}

bool
serve_park_if_spent(struct serve *serve, struct client *client)
{
	if (!turn_is_spent(serve->of.server) || client->in_group || serve->inside_script ||
	    client_source(client).len == 0)
		return false;
	serve_park(serve, client, VERDICT_TURN);
	return true;
}

bool
serve_is_starved(const struct client *client)
{
	return client->urgent_tries > URGENT_TRIES_MAX;
}

/* Returns whether another try is worthwhile, and counts it if it is urgent. */
static bool
begin_try(struct serve *serve, struct client *client, bool urgent)
{
	if (serve->inside_script)
		return !client->in_group;
	if (client->postponed != VERDICT_SLOT || server_is_busy(serve->of.server))
		return true;
	if (!keyspace_may_lock(server_keys(serve->of.server), client->parked_slot, urgent))
		return false;
	if (urgent && !serve_is_starved(client))
		client->urgent_tries++;
	return true;
}

void
serve_retry_parked(struct serve *serve, uint64_t now_us,
		   void (*retry)(struct serve *, struct client *))
{
	struct server *server = serve->of.server;
	uint64_t sleep_us = SLEEP_MAX_US;
	server_forget_busy_slot(server);
	serve->park.due_us = UINT64_MAX;
	uint32_t freed = turn_is_held(server) && !serve->inside_script ? 0 : serve->park.held_count;
	for (uint32_t i = 0, count = freed + serve->park.count - serve->park.held_count; i < count;
	     i++) {
		struct client *client =
			TAILQ_FIRST(i < freed ? &serve->park.held : &serve->park.clients);
		if (client == NULL || (i > 0 && turn_is_spent(server) && !serve->inside_script))
			break;
		turn_spend(server, 1);
		uint64_t waited_us = elapsed(client->parked_at_us, now_us);
		serve_unpark(serve, client);
		if (begin_try(serve, client, waited_us >= URGENT_US)) {
			retry(serve, client);
			continue;
		}
		enqueue(serve, client);
		sleep_us = waited_us / SLEEP_SHARE < sleep_us ? waited_us / SLEEP_SHARE : sleep_us;
	}
	if (serve->park.due_us == UINT64_MAX)
		serve->park.due_us =
			now_us + (sleep_us > SERVE_RETRY_US ? sleep_us : SERVE_RETRY_US);
}
