/* app/serve/cork.c - replies to writes leave after the replication stream that has those
 * writes.
 *
 * What connections have queued is lost when the process dies. So a client must not read OK
 * before the write has left for a replica, or the write is lost in the failover. Usually both leave
 * in the same turn, stream first. Where the replica's connection cannot send all of it yet (its
 * congestion window, its peer's window), or another lcore sends it, the replies wait:
 *
 *     CORK_NONE --a write runs--> CORK_TURN --the stream has left--> CORK_NONE
 *                                           --not yet--> CORK_WAITS --it has, or too late-->
 *                                           CORK_OVER --next turn--> CORK_NONE
 *
 * K1  No reply waits longer than SERVE_CORK_US for a slow or dead replica. After such a timeout
 *     replies do not wait for SERVE_UNCORKED_US, nor until the stream has been sent up to where it
 *     ended then.
 * K2  While a client's replies wait, so do its next commands: else they would run ahead of the
 *     replica without a bound. For the same reason a client's turn ends when SERVE_CORK_BYTES were
 *     written in it: the effects of a whole pipeline would take the replica longer than K1 allows.
 * K3  The replica that has most of the stream counts: it is the one that wins the election.
 * A client that ends its connection, or breaks the protocol, does not wait.
 */
#include "app/serve/cork.h"

#include "app/server/feed.h"

#define SERVE_CORK_US     100000
#define SERVE_UNCORKED_US 1000000
#define SERVE_CORK_BYTES  65536

static void
move(struct serve *serve, struct client *client, enum client_cork to)
{
	if (client->cork != CORK_NONE)
		TAILQ_REMOVE(&serve->corked[client->cork], client, cork_link);
	client->cork = (uint8_t)to;
	if (to != CORK_NONE)
		TAILQ_INSERT_TAIL(&serve->corked[to], client, cork_link);
}

void
serve_cork(struct serve *serve, struct client *client, const struct call *call)
{
	const struct command *command = call->command;
	if (client->cork == CORK_TURN || command == NULL || command->effect == EFFECT_NONE)
		return;
	if (client->cork == CORK_NONE) {
		conn_cork(client->conn);
		move(serve, client, CORK_TURN);
		return;
	}
	/* The command has run, and its effects are in the stream. */
	if (client->cork == CORK_OVER) {
		conn_cork(client->conn);
		client->corked_at_us = server_now_us(serve->of.server);
	}
	client->cork_offset = stream_end(&serve->of.repl->node->stream);
	move(serve, client, CORK_WAITS);
}

bool
serve_cork_ends_turn(struct serve *serve, const struct client *client)
{
	const struct feed *feed = server_feed(serve->of.server);
	bool ends = client->cork == CORK_TURN &&
		    feed->appended + feed->len - serve->fed_before_turn >= SERVE_CORK_BYTES;
	serve->cut_short |= ends;
	return ends || client->cork >= CORK_WAITS;
}

void
serve_forget_cork(struct serve *serve, struct client *client)
{
	move(serve, client, CORK_NONE);
}

unsigned
serve_start_cork_turn(struct serve *serve, void (*resume)(struct serve *, struct client *))
{
	struct client *client;
	unsigned count = 0;
	serve->fed_before_turn = server_feed(serve->of.server)->appended;
	serve->corks = serve->of.repl != NULL && !serve->draining &&
		       repl_sent(serve->of.repl->node) != REPL_NOBODY_FOLLOWS;
	while ((client = TAILQ_FIRST(&serve->corked[CORK_OVER])) != NULL) {
		move(serve, client, CORK_NONE);
		resume(serve, client);
		count++;
	}
	return count;
}

/* Suspends all waiting for a while if the oldest wait has timed out (K1). */
static void
check_timeout(struct serve *serve, uint64_t now_us)
{
	const struct client *first = TAILQ_FIRST(&serve->corked[CORK_WAITS]);
	if (first == NULL || now_us < first->corked_at_us + SERVE_CORK_US)
		return;
	serve->uncorked_until_us = now_us + SERVE_UNCORKED_US;
	serve->uncorked_offset = stream_end(&serve->of.repl->node->stream);
}

/* Returns whether replies wait for the stream at present (K1). end is the stream's end, which a new
 * history may have put below uncorked_offset. */
static bool
corking_is_on(const struct serve *serve, uint64_t sent, uint64_t end, uint64_t now_us)
{
	return now_us >= serve->uncorked_until_us &&
	       (sent >= serve->uncorked_offset || end < serve->uncorked_offset);
}

/* Tells the lcore that sends to replicas whether to wake this one. */
static void
announce(const struct serve *serve)
{
	_Atomic uint32_t *corked = &serve->of.repl->node->corked;
	uint32_t self = 1u << serve->of.self;
	bool waits = !TAILQ_EMPTY(&serve->corked[CORK_WAITS]);
	if (waits == ((atomic_load_explicit(corked, memory_order_relaxed) & self) != 0))
		return;
	if (waits)
		atomic_fetch_or(corked, self);
	else
		atomic_fetch_and(corked, ~self);
}

/* Ends the turn of clients with replies to writes. If leaves is true, the stream has been sent, and
 * so the replies may leave. */
static void
end_turn(struct serve *serve, bool leaves, uint64_t end, uint64_t now_us)
{
	struct client *client;
	while ((client = TAILQ_FIRST(&serve->corked[CORK_TURN])) != NULL) {
		client->cork_offset = end;
		client->corked_at_us = now_us;
		if (!leaves) {
			move(serve, client, CORK_WAITS);
			continue;
		}
		conn_uncork(client->conn);
		move(serve, client,
		     client->half_closed || serve->cut_short ? CORK_OVER : CORK_NONE);
	}
	serve->cut_short = false;
}

unsigned
serve_uncork(struct serve *serve, uint64_t now_us)
{
	struct client_list *waits = &serve->corked[CORK_WAITS];
	struct client *client;
	unsigned count = 0;
	if (TAILQ_EMPTY(waits) && TAILQ_EMPTY(&serve->corked[CORK_TURN]))
		return 0;
	struct repl *repl = serve->of.repl->node;
	uint64_t sent = repl_sent(repl), end = stream_end(&repl->stream);
	check_timeout(serve, now_us);
	bool corking = corking_is_on(serve, sent, end, now_us);
	while ((client = TAILQ_FIRST(waits)) != NULL && (!corking || sent >= client->cork_offset)) {
		conn_uncork(client->conn);
		move(serve, client, CORK_OVER);
		count++;
	}
	end_turn(serve, !corking || sent >= end, end, now_us);
	announce(serve);
	return count;
}

bool
serve_cork_is_over(const struct serve *serve)
{
	const struct client *first = TAILQ_FIRST(&serve->corked[CORK_WAITS]);
	return first != NULL && repl_sent(serve->of.repl->node) >= first->cork_offset;
}

uint64_t
serve_cork_next_at(const struct serve *serve)
{
	const struct client *first = TAILQ_FIRST(&serve->corked[CORK_WAITS]);
	if (!TAILQ_EMPTY(&serve->corked[CORK_OVER]))
		return 0;
	return first != NULL ? first->corked_at_us + SERVE_CORK_US : UINT64_MAX;
}
