/* app/data/repl/primary/shutdown_wait.c - waits for replicas during a shutdown, and hands over to
 * one. */
#include "app/data/repl/primary/shutdown_wait.h"

#include <stdcountof.h>

#include "app/data/repl/repl.h"
#include "app/db/exec/feed.h"
#include "proto/base/elapsed.h"

#define PREFERENCE_US 1000000 /* how long a replica of better priority may take to catch up */

static_assert(REPL_REPLICAS_MAX <= 64, "shutdown_wait.examined has a bit for each replica");

static bool
must_wait(const struct repl *repl, uint64_t now_us)
{
	return now_us < repl->persist->shutdown.until_us &&
	       !repl_all_acked(repl, repl->shutdown_wait.offset);
}

void
shutdown_wait_begin(void *repl_lcore)
{
	struct repl_lcore *first = repl_lcore;
	struct repl *repl = first->node;
	repl_flush_all(repl);
	/* A successor must acknowledge something new. One that is frozen would obey much later,
	 * when this node has taken writes again. */
	if (group_has(repl->group, STOP_HANDOVER) &&
	    server_now_us(first->server) < repl->persist->shutdown.until_us)
		repl_ask_acks(first);
	repl->shutdown_wait = (struct shutdown_wait){.began_us = server_now_us(first->server),
						     .offset = stream_end(&repl->stream)};
	repl->shutdown_wait.prefers_until_us = server_now_us(first->server) + PREFERENCE_US;
	if (must_wait(repl, server_now_us(first->server))) {
		notes_add(first->notes, NOTE_NOTICE, "Waiting for replicas before shutting down.");
		repl_ask_acks(first);
	}
}

/* With sync-replication a replaced primary abandons the replies that it still holds. So they get
 * the time to reach the file, and to be committed while more ACKs are expected. */
static bool
replies_are_held(const struct repl *repl, bool expects_acks)
{
	const struct reply_fences *f = &repl->fences;
	uint64_t offset = repl->shutdown_wait.offset;
	return repl->sync_repl.on &&
	       ((expects_acks && atomic_load(&f->committed) < offset) ||
		(reply_fences_in_file(f) < offset && atomic_load(&f->waiting) != 0));
}

static bool
awaits_receipts(const struct repl_lcore *first)
{
	const struct repl *repl = first->node;
	return first->now_us < repl->persist->shutdown.until_us &&
	       repl_facts_awaits_receipts(
		       repl->facts, elapsed(repl->shutdown_wait.began_us, first->now_us) / 1000);
}

/* Returns a bit for each replica that has acknowledged all writes. */
static uint64_t
caught_up(const struct repl *repl)
{
	uint64_t bits = 0;
	for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
		const struct replica_entry *e = &repl->replicas[i];
		if (atomic_load(&e->state) == REPLICA_ONLINE &&
		    atomic_load(&e->acked) >= repl->shutdown_wait.offset)
			bits |= UINT64_C(1) << i;
	}
	return bits;
}

static bool
needs_successor(const struct repl *repl)
{
	return group_has(repl->group, STOP_HANDOVER) && !repl->shutdown_wait.has_named &&
	       !node_follows(repl->group);
}

bool
shutdown_wait_wants_barrier(const struct repl_lcore *l)
{
	return l->node->shutdown_wait.searches &&
	       l->node->persist->shutdown.state == SHUTDOWN_WAITING;
}

/* Asks a replica that has all of the stream to take over, as Valkey does. Nothing follows that
 * command, so the successor has our whole stream, and we can go on with a partial sync. */
void
shutdown_wait_act(struct repl_lcore *l)
{
	struct repl *repl = l->node;
	struct shutdown_wait *wait = &repl->shutdown_wait;
	wait->searches = false;
	wait->examined = caught_up(repl);
	const char *id = needs_successor(repl)
				 ? replica_successor(repl, wait->offset, &wait->better_lags)
				 : NULL;
	if (id == NULL || (wait->better_lags && wait->prefers_until_us != 0))
		return;
	wait->has_named = true;
	shutdown_hand_over(l->persist);
	commit_give_up_lease(l);
	struct span ask[] = {SPAN("CLUSTER"), SPAN("FAILOVER"), SPAN("FORCE"), SPAN("REPLICAID"),
			     span_of(id)};
	feed_command(l->server, ask, countof(ask));
	repl_flush(l);
	wait->offset = stream_end(&repl->stream);
	notes_add(l->notes, NOTE_NOTICE, "Perform auto failover to replica %s on shutdown.", id);
}

/* Logs which replicas stay behind, in redis-server's words. */
static void
log_replicas(struct repl_lcore *l)
{
	const struct repl *repl = l->node;
	unsigned count = 0, lagging = 0;
	for (unsigned i = 0; i < REPL_REPLICAS_MAX; i++) {
		const struct replica_entry *e = &repl->replicas[i];
		enum replica_state state = atomic_load(&e->state);
		uint64_t acked = atomic_load(&e->acked);
		char host[REPLICA_HOST_MAX];
		count += state != REPLICA_FREE;
		if (state == REPLICA_FREE || acked >= repl->shutdown_wait.offset)
			continue;
		lagging++;
		notes_add(l->notes, NOTE_WARNING,
			  "Lagging replica %s:%u reported offset %lu behind master, lag=%lu, "
			  "state=%s.",
			  replica_entry_host(e, host), atomic_load(&e->port),
			  repl->shutdown_wait.offset - acked,
			  state == REPLICA_ONLINE ? repl_lag_s(l, e) : 0,
			  replica_state_name(state));
	}
	if (count > 0)
		notes_add(l->notes, NOTE_NOTICE,
			  "%u of %u replicas are in sync when shutting down.", count - lagging,
			  count);
}

/* An ACK may arrive at any time, so the search comes after the decision not to wait. */
bool
shutdown_wait_is_over(void *repl_lcore)
{
	struct repl_lcore *first = repl_lcore;
	struct repl *repl = first->node;
	struct shutdown_wait *wait = &repl->shutdown_wait;
	bool waits = must_wait(repl, first->now_us);
	if (wait->better_lags && wait->prefers_until_us != 0 &&
	    (!waits || first->now_us >= wait->prefers_until_us))
		wait->prefers_until_us = wait->examined = 0;
	if (needs_successor(repl) && (caught_up(repl) & ~wait->examined) != 0) {
		wait->searches = !replies_are_held(repl, waits) && !awaits_receipts(first);
		waits = wait->searches || first->now_us < repl->persist->shutdown.until_us;
	}
	if (!waits && needs_successor(repl) && !repl->sync_repl.on && !wait->takes_any)
		wait->searches = wait->takes_any = true;
	if (waits || wait->searches)
		return false;
	if (needs_successor(repl))
		notes_add(first->notes, NOTE_NOTICE,
			  "Unable to find a replica to perform the auto failover on shutdown.");
	log_replicas(first);
	return true;
}
