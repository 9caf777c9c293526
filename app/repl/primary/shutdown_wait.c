/* app/repl/primary/shutdown_wait.c - waits for replicas during a shutdown, and hands over to
 * one. */
#include "app/repl/primary/shutdown_wait.h"

#include "app/repl/repl.h"
#include "app/server/feed.h"

#define HANDOVER_US 100000 /* how long replicas have to acknowledge SHUTDOWN FAILOVER */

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
	repl->shutdown_wait = (struct shutdown_wait){.offset = stream_end(&repl->stream)};
	if (must_wait(repl, server_now_us(first->server))) {
		notes_add(first->notes, NOTE_NOTICE, "Waiting for replicas before shutting down.");
		repl_ask_acks(first);
	}
}

bool
shutdown_wait_wants_barrier(const struct repl_lcore *l)
{
	return l->self == 1 && l->node->shutdown_wait.asks_replica &&
	       l->node->persist->shutdown.state == SHUTDOWN_WAITING;
}

/* Asks a replica that has all of the stream to take over, as Valkey does. Replicas then get a
 * moment to acknowledge that, before this node falls silent. */
void
shutdown_wait_act(struct repl_lcore *l)
{
	struct repl *repl = l->node;
	struct shutdown_wait *wait = &repl->shutdown_wait;
	if (!shutdown_wait_wants_barrier(l))
		return;
	wait->asks_replica = false;
	wait->has_asked = true;
	const char *id = replica_successor(repl, wait->offset);
	if (id == NULL) {
		notes_add(l->notes, NOTE_NOTICE,
			  "Unable to find a replica to perform the auto failover on shutdown.");
		return;
	}
	struct span ask[] = {SPAN("CLUSTER"), SPAN("FAILOVER"), SPAN("FORCE"), SPAN("REPLICAID"),
			     span_of(id)};
	feed_command(l->server, ask, sizeof(ask) / sizeof(ask[0]));
	repl_flush(l);
	wait->offset = stream_end(&repl->stream);
	repl->persist->shutdown.until_us = server_now_us(l->server) + HANDOVER_US;
	feed_command(l->server, (struct span[]){SPAN("REPLCONF"), SPAN("GETACK"), SPAN("*")}, 3);
	repl_flush(l);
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

bool
shutdown_wait_is_over(void *repl_lcore)
{
	struct repl_lcore *first = repl_lcore;
	struct repl *repl = first->node;
	struct shutdown_wait *wait = &repl->shutdown_wait;
	if (must_wait(repl, first->now_us))
		return false;
	wait->asks_replica = (repl->persist->shutdown.words & SHUTDOWN_FAILOVER) &&
			     !wait->has_asked && repl->slots != NULL &&
			     repl->role == REPL_PRIMARY && !repl->persist->load.under_way;
	if (wait->asks_replica)
		return false;
	log_replicas(first);
	return true;
}
