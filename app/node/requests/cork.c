/* app/node/requests/cork.c - output leaves after the replication stream that it depends on is safe.
 *
 * A client must not read OK before its write is on the way to a replica, or a crash loses it. The
 * reply waits only for this node, and never for the replica (send_stream.c). Usually both leave in
 * one turn, stream first. With an append-only file the write must also be in that file. With
 * appendfsync always or sync-replication more is needed (fence.h): the stream must be durable or
 * committed, and reads and pushes wait as well. Replies to reads and writes also wait while another
 * node may be serving our slots. Writes and PING wait while a helper thread hangs.
 *
 *     CORK_NONE --a call runs--> CORK_TURN --safe at the end of the turn--> CORK_NONE
 *                                          --not yet: it gets a fence--> CORK_WAITS --safe-->
 *                                          CORK_OVER --next turn--> CORK_NONE
 *
 * A client that has nothing more to do skips CORK_OVER. One whose batch goes on returns from
 * CORK_WAITS to CORK_TURN.
 *
 * - Rule "Bounded wait for the sender". No reply waits longer than SEND_WAIT_US for a busy lcore or
 *   port to send the stream. After such a timeout replies do not wait for that for UNCORKED_US, nor
 *   until the stream has been sent up to where it ended then.
 * - While a client's replies wait, so do its next commands: else they would run ahead of the
 *   sender without a bound. For the same reason a client's turn ends when TURN_BYTES were
 *   written in it: the effects of a whole pipeline would take the sender longer than SEND_WAIT_US.
 * - Rule "One fence for a batch". But if the quantum has ended a client's turn, its commands go on,
 *   and it exchanges its fence for a later one. A pipeline would otherwise need a round trip or a
 *   sync of the file for each quantum. That ends TURN_BYTES or BATCH_US after the first fence, and
 *   with a handover, in which a later fence may never be committed.
 * - The replica that has been sent most of the stream counts: it wins the election. One that
 *   holds its connection up counts only if all do.
 * - A client has one fence at a time. Output that comes while it waits gets the next one, so a
 *   steady flow of pushes cannot hold earlier output back.
 * - Rule "Unsafe output never leaves". Output that is not written, durable or committed as needed
 *   never leaves. A client that ends stays until it is. It is reset at sync_wait_deadline() if it
 *   still lacks a commit, or a confirmation (reply_fences.h "Confirmed time").
 */
#include "app/node/requests/cork.h"

#include "app/db/exec/admit/sync_wait.h"
#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/feed.h"
#include "app/node/requests/fence.h"
#include "app/node/requests/queues.h"
#include "app/node/requests/receipts.h"
#include "app/node/requests/verdict.h"
#include "proto/base/compiler.h"
#include "proto/base/elapsed.h"

#define SEND_WAIT_US 100000
#define UNCORKED_US  1000000
#define TURN_BYTES   65536
#define BATCH_US     5000
/* The ACK of a request waits so long to travel with a reply that waits for the file. That outlasts
 * aof_defer(), and is well below a peer's retransmission timeout. */
#define ACK_HOLD_US 2000
/* The number of writers is a running average of so many samples, each at most so large. */
#define WRITERS_WEIGHT 16u
#define WRITERS_MAX    4096u

static void
move(struct serve *serve, struct client *client, enum client_cork to)
{
	if (client->cork != CORK_NONE)
		TAILQ_REMOVE(&serve->cork.clients[client->cork], client, cork_link);
	client->had_fence = client->cork == CORK_WAITS && to == CORK_TURN;
	client->cork = to;
	if (to != CORK_NONE)
		TAILQ_INSERT_TAIL(&serve->cork.clients[to], client, cork_link);
}

static bool
is_held(const struct client *client)
{
	return client->cork == CORK_OVER ? client->cork_again : client->cork != CORK_NONE;
}

/* Holds the output that the client gets from now on. */
static ALWAYS_INLINE void
hold(struct serve *serve, struct client *client)
{
	if (!is_held(client))
		conn_cork(client->conn);
	if (client->cork == CORK_NONE)
		move(serve, client, CORK_TURN);
	client->cork_again = client->cork != CORK_TURN;
}

/* ---- what is held ---- */

static bool
writes_wait(const struct serve *serve)
{
	if (fence_holds_new_writes(serve))
		return true;
	return !serve->draining && repl_sent(serve->of.repl->node) != REPL_NOBODY_FOLLOWS;
}

void
cork_choose(struct serve *serve)
{
	if (fence_is_needed(serve))
		serve->cork.holds = CORKS_ALL;
	else if (writes_wait(serve))
		serve->cork.holds = CORKS_WRITES;
	else
		serve->cork.holds = CORKS_NOTHING;
	if (serve->cork.holds == CORKS_NOTHING)
		serve->cork.released = RELEASED_ALL;
	else if (serve->cork.released == RELEASED_ALL && server_feed(serve->of.server)->len == 0)
		serve->cork.released = stream_end(&serve->of.repl->node->stream);
}

/* The row of CLUSTER has an effect, but clients must be able to ask who serves their slots. */
static bool
may_write(const struct call *call)
{
	return call->command->effect != EFFECT_NONE &&
	       (call->command->scope != SCOPE_CLUSTER || (call_flags(call) & COMMAND_ADMIN) != 0);
}

static ALWAYS_INLINE bool
reply_waits(const struct serve *serve, const struct call *call)
{
	if (serve->cork.holds != CORKS_NOTHING && fence_holds_probe(serve, call))
		return true;
	if (serve->cork.holds == CORKS_ALL)
		return fence_applies_to(call);
	return serve->cork.holds == CORKS_WRITES && call->command != NULL &&
	       (may_write(call) || fence_holds_read(serve, call));
}

static ALWAYS_INLINE void
hold_reply(struct serve *serve, struct client *client, const struct call *call)
{
	hold(serve, client);
	if (conn_is_at_service(client->conn) && may_write(call))
		receipts_expect(serve, client);
}

static bool
batch_is_open(const struct serve *serve, const struct client *client)
{
	return client->cork_offset - client->first_fence < TURN_BYTES &&
	       server_now_us(serve->of.server) < client->batch_until_us &&
	       !stops_delay(server_stops(serve->of.server), ACTION_APPEND);
}

/* The cork comes first, because a long script transmits in the middle of its call. */
void
cork_execute(struct serve *serve, struct client *client, struct call *call)
{
	bool waits = reply_waits(serve, call), first = client->cork == CORK_NONE;
	uint32_t pushes = serve->cork.pushes_held;
	if (waits && client->cork == CORK_WAITS && batch_is_open(serve, client))
		move(serve, client, CORK_TURN);
	if (waits)
		hold_reply(serve, client, call);
	pubsub_set_plain(serve->of.server, !waits);
	call_execute(serve->of.server, call, &client->writer);
	pubsub_set_plain(serve->of.server, false);
	if (first && waits && fence_is_waived(call, &client->writer) &&
	    pushes == serve->cork.pushes_held) {
		conn_uncork(client->conn);
		move(serve, client, CORK_NONE);
	}
}

bool
cork_waiter(struct serve *serve, const struct waiter *waiter)
{
	const struct call *call = &waiter->calls[0]; /* several are the control lcore's */
	if (waiter->unanswered || !reply_waits(serve, call) ||
	    fence_is_waived(call, &waiter->writer))
		return true;
	hold_reply(serve, waiter->client, call);
	return waiter->generation == fence_generation(serve);
}

struct resp_writer *
serve_push_writer(struct session *session)
{
	struct client *client = client_of_session(session);
	struct serve *serve = server_hooks(client->server)->serve.owner;
	if (client->lingers) { /* pushes would keep it for ever */
		serve->discarded = (struct resp_writer){.sink = &call_nowhere};
		return &serve->discarded;
	}
	if (serve->cork.holds == CORKS_ALL && !pubsub_is_plain(serve->of.server)) {
		hold(serve, client);
		serve->cork.pushes_held++;
	}
	return client_writer(session);
}

bool
cork_ends_turn(struct serve *serve, const struct client *client)
{
	if (client->cork == CORK_WAITS)
		return client->postponed != VERDICT_TURN || !batch_is_open(serve, client);
	const struct feed *feed = server_feed(serve->of.server);
	bool ends = client->cork == CORK_TURN &&
		    feed->appended + feed->len - serve->cork.fed_before_turn >= TURN_BYTES;
	serve->cork.cut_short |= ends;
	return ends || client->cork == CORK_OVER;
}

/* ---- clients that end ---- */

bool
cork_lingers(const struct serve *serve, const struct client *client)
{
	return is_held(client) && fence_holds_writes(serve);
}

/* Closing a connection sends what it has held back. */
void
cork_forget(struct serve *serve, struct client *client)
{
	if (is_held(client))
		serve->cork.released = RELEASED_ALL;
	move(serve, client, CORK_NONE);
	receipts_forget(serve, client);
}

struct client *
cork_any_held(const struct serve *serve)
{
	struct client *client;
	for (unsigned cork = CORK_TURN; cork <= CORK_OVER; cork++)
		TAILQ_FOREACH (client, &serve->cork.clients[cork], cork_link)
			if (is_held(client))
				return client;
	return NULL;
}

/* Returns when a waiting client is given up (rule "Unsafe output never leaves"), or UINT64_MAX. */
static uint64_t
overdue_at(const struct serve *serve, const struct client *client)
{
	if (serve->draining)
		return serve->cork.abandon_at_us;
	if (fence_is_committed(serve, client->cork_offset))
		return UINT64_MAX;
	return sync_wait_deadline(serve->of.server, client->corked_at_us);
}

struct client *
cork_overdue(const struct serve *serve, uint64_t now_us)
{
	struct client *first = TAILQ_FIRST(&serve->cork.clients[CORK_WAITS]);
	return first != NULL && now_us >= overdue_at(serve, first) ? first : NULL;
}

/* ---- turns ---- */

unsigned
cork_begin_turn(struct serve *serve, void (*resume)(struct serve *, struct client *))
{
	struct client *client;
	unsigned count = 0;
	serve->cork.fed_before_turn = server_feed(serve->of.server)->appended;
	cork_choose(serve);
	while ((client = TAILQ_FIRST(&serve->cork.clients[CORK_OVER])) != NULL) {
		move(serve, client, client->cork_again ? CORK_TURN : CORK_NONE);
		client->cork_again = false;
		if (!client->lingers)
			resume(serve, client);
		else if (client->cork == CORK_NONE)
			serve_try_end(serve, client);
		count++;
	}
	return count;
}

/* Returns the offset up to which the stream counts as sent: all of it while replies do not wait for
 * that (rule "Bounded wait for the sender"), or wait for a commit anyway. */
static uint64_t
counts_as_sent(const struct serve *serve)
{
	const struct repl *repl = serve->of.repl->node;
	if (serve->cork.uncorked || (atomic_load(&repl->fences.needs) & FENCE_COMMITTED))
		return UINT64_MAX;
	return repl_sent(repl);
}

/* A new history may have put the stream's end below uncorked_offset. See rule
 * "Bounded wait for the sender". */
static void
watch_sending(struct serve *serve, uint64_t now_us)
{
	const struct repl *repl = serve->of.repl->node;
	const struct client *first = TAILQ_FIRST(&serve->cork.clients[CORK_WAITS]);
	uint64_t end = stream_end(&repl->stream);
	if (first != NULL && now_us >= first->corked_at_us + SEND_WAIT_US &&
	    counts_as_sent(serve) < first->cork_offset) {
		serve->cork.uncorked_until_us = now_us + UNCORKED_US;
		serve->cork.uncorked_offset = end;
	}
	serve->cork.uncorked = now_us < serve->cork.uncorked_until_us ||
			       (repl_sent(repl) < serve->cork.uncorked_offset &&
				end >= serve->cork.uncorked_offset);
}

static bool
may_leave(const struct serve *serve, uint64_t fence)
{
	return fence <= counts_as_sent(serve) && fence_is_safe(serve, fence);
}

static void
note_release(struct serve *serve, uint64_t fence)
{
	if (fence > serve->cork.released)
		serve->cork.released = fence;
}

static unsigned
release_waiting(struct serve *serve)
{
	struct client *client;
	uint64_t safe = 0; /* the clients of one turn have the same fence */
	unsigned count = 0;
	while ((client = TAILQ_FIRST(&serve->cork.clients[CORK_WAITS])) != NULL &&
	       ((count > 0 && client->cork_offset == safe) ||
		may_leave(serve, client->cork_offset))) {
		safe = client->cork_offset;
		note_release(serve, safe);
		if (client->cork_again)
			conn_uncork_to(client->conn, client->cork_position);
		else
			conn_uncork(client->conn);
		bool goes_on = client->cork_again || client->half_closed || client->lingers ||
			       client->input != NULL || conn_unread(client->conn) > 0;
		move(serve, client, goes_on ? CORK_OVER : CORK_NONE);
		count++;
	}
	return count;
}

/* The fences between two of one client tell how many clients write. Idle connections do not count.
 * The last client of a turn publishes whether they are few. */
static void
count_writer(struct serve *serve, struct client *client)
{
	uint16_t distance = (uint16_t)(++serve->cork.fenced - client->fence_number);
	bool is_known = client->fence_number != 0, few = is_known && distance <= SERVE_FEW_CLIENTS;
	client->fence_number = serve->cork.fenced;
	if (TAILQ_NEXT(client, cork_link) != NULL)
		return;
	if (is_known)
		serve->cork.writers = (serve->cork.writers * (WRITERS_WEIGHT - 1) +
				       (uint32_t)sooner(distance, WRITERS_MAX)) /
				      WRITERS_WEIGHT;
	_Atomic bool *few_wait = &serve->of.repl->node->fences.few_wait;
	if (few != atomic_load_explicit(few_wait, memory_order_relaxed))
		atomic_store_explicit(few_wait, few, memory_order_relaxed);
}

/* Gives this turn's output its fence, or releases it if that is safe already. */
static void
fence_turn(struct serve *serve, uint64_t now_us)
{
	struct client *client;
	uint64_t fence = fence_take(serve, now_us);
	bool leaves = may_leave(serve, fence);
	bool needs_file = !leaves && reply_fences_in_file(&serve->of.repl->node->fences) < fence;
	if (leaves)
		note_release(serve, fence);
	while ((client = TAILQ_FIRST(&serve->cork.clients[CORK_TURN])) != NULL) {
		if (conn_is_at_service(client->conn))
			receipts_mark(client);
		if (leaves) {
			bool goes_on =
				client->half_closed || client->lingers || serve->cork.cut_short;
			conn_uncork(client->conn);
			move(serve, client, goes_on ? CORK_OVER : CORK_NONE);
			continue;
		}
		if (needs_file)
			conn_hold_ack(client->conn, now_us + ACK_HOLD_US);
		if (!client->had_fence) {
			count_writer(serve, client);
			client->first_fence = fence;
			client->batch_until_us = now_us + BATCH_US;
		}
		client->corked_at_us = now_us;
		client->cork_offset = fence;
		client->cork_position = conn_position(client->conn);
		move(serve, client, CORK_WAITS);
	}
	serve->cork.cut_short = false;
}

/* Tells those who make the stream safe whether to wake this lcore. */
static void
announce(const struct serve *serve)
{
	_Atomic uint32_t *waiting = &serve->of.repl->node->fences.waiting;
	uint32_t self = 1u << serve->of.self;
	bool waits = !TAILQ_EMPTY(&serve->cork.clients[CORK_WAITS]);
	if (waits == ((atomic_load_explicit(waiting, memory_order_relaxed) & self) != 0))
		return;
	if (waits)
		atomic_fetch_or(waiting, self);
	else
		atomic_fetch_and(waiting, ~self);
}

unsigned
cork_end_turn(struct serve *serve, uint64_t now_us)
{
	bool has_new = !TAILQ_EMPTY(&serve->cork.clients[CORK_TURN]);
	if (!has_new && TAILQ_EMPTY(&serve->cork.clients[CORK_WAITS]))
		return 0;
	if (serve->cork.generation != fence_generation(serve))
		return 1; /* the next turn abandons what is held */
	watch_sending(serve, now_us);
	unsigned count = release_waiting(serve);
	if (has_new)
		fence_turn(serve, now_us);
	announce(serve);
	return count;
}

bool
serve_holds_new_replies(const struct serve *serve)
{
	return !TAILQ_EMPTY(&serve->cork.clients[CORK_TURN]);
}

bool
serve_cork_is_over(const struct serve *serve)
{
	const struct client *first = TAILQ_FIRST(&serve->cork.clients[CORK_WAITS]);
	return first != NULL && (may_leave(serve, first->cork_offset) ||
				 serve->cork.generation != fence_generation(serve));
}

bool
serve_expects_file(const struct serve *serve, uint64_t since_us)
{
	const struct client *first = TAILQ_FIRST(&serve->cork.clients[CORK_WAITS]);
	if (first == NULL || first->corked_at_us <= since_us)
		return false;
	const struct reply_fences *f = &serve->of.repl->node->fences;
	return atomic_load_explicit(&f->few_wait, memory_order_relaxed) &&
	       reply_fences_in_file(f) < first->cork_offset;
}

uint64_t
cork_next_at(const struct serve *serve)
{
	const struct client *first = TAILQ_FIRST(&serve->cork.clients[CORK_WAITS]);
	if (!TAILQ_EMPTY(&serve->cork.clients[CORK_OVER]))
		return 0;
	if (first == NULL)
		return UINT64_MAX;
	if (counts_as_sent(serve) < first->cork_offset)
		return first->corked_at_us + SEND_WAIT_US;
	return overdue_at(serve, first);
}
