/* app/repl/shutdown.c - the steps of a shutdown, each checked once a turn. */
#include "app/repl/shutdown.h"

#include "app/cmd/command.h"
#include "app/cmd/text.h"
#include "app/repl/repl.h"
#include "app/repl/transitions.h"
#include "app/store/slot_table.h"
#include "proto/base/assert.h"
#include "proto/base/elapsed.h"

#define SHUTDOWN_POLL_US                                                                           \
	5000 /* how often to check on other lcores and the disk, which send no mail */

#define HANDOVER_US 100000 /* how long replicas have to acknowledge SHUTDOWN FAILOVER */

static void
set_state(struct shutdown *shutdown, enum shutdown_state state)
{
	ASSERT(shutdown_may_become(shutdown->state, state));
	shutdown->state = state;
}

static void
publish_event(struct repl *repl, enum shutdown_event event)
{
	atomic_store(&repl->shutdown.event, repl->shutdown.asked * SHUTDOWN_EVENT_COUNT + event);
}

static void
stay(struct repl_lcore *l, enum shutdown_event why)
{
	struct repl *repl = l->node;
	publish_event(repl, why);
	l->wakes_control = true;
	set_state(&repl->shutdown, SHUTDOWN_IDLE);
	repl->shutdown.words = 0;
	repl->shutdown.asks_replica = repl->shutdown.has_asked = false;
	atomic_store(&repl->group->shutting_down, false);
	atomic_store(&repl->shutdown.given_up, repl->shutdown.asked);
}

static bool
serves_slots(const struct repl *repl)
{
	for (unsigned slot = 0; repl->slots != NULL && slot < SLOT_COUNT; slot++) {
		enum slot_state state =
			slot_word_state(slot_table_get(repl->slots, (uint16_t)slot));
		if (state == SLOT_LOCAL || state == SLOT_MIGRATING)
			return true;
	}
	return false;
}

const char *
shutdown_ask(struct repl_lcore *first, unsigned words)
{
	struct repl *repl = first->node;
	struct shutdown *shutdown = &repl->shutdown;
	if (words & SHUTDOWN_ABORT) {
		if (shutdown->state == SHUTDOWN_IDLE || shutdown->state == SHUTDOWN_DONE)
			return "ERR No shutdown in progress.";
		stay(first, SHUTDOWN_EVENT_ABORTED);
		return NULL;
	}
	if ((words & SHUTDOWN_SAFE) && serves_slots(repl)) {
		notes_add(first->notes, NOTE_WARNING,
			  "This is a voting primary. Shutting down may cause the cluster to go "
			  "down. %s",
			  words & SHUTDOWN_FORCE ? "Exit anyway." : "Can't exit.");
		if (!(words & SHUTDOWN_FORCE))
			return "ERR Errors trying to SHUTDOWN. Check logs.";
	}
	shutdown->words |= words;
	if (shutdown->state != SHUTDOWN_IDLE)
		return NULL;
	uint64_t timeout_us = (uint64_t)server_config(first->server)->shutdown_timeout_s * 1000000;
	repl_flush_all(repl);
	shutdown->asked++;
	set_state(shutdown, SHUTDOWN_WAITING);
	shutdown->offset = stream_end(&repl->stream);
	shutdown->until_us = words & SHUTDOWN_NOW ? 0 : first->server->now_us + timeout_us;
	if (first->server->now_us < shutdown->until_us && !repl_all_acked(repl, shutdown->offset)) {
		notes_add(first->notes, NOTE_NOTICE, "Waiting for replicas before shutting down.");
		repl_ask_acks(first);
	}
	atomic_store(&repl->group->shutting_down, true);
	repl_settle_everywhere(first);
	return NULL;
}

/* ---- SHUTDOWN FAILOVER ---- */

bool
shutdown_wants_barrier(const struct repl_lcore *l)
{
	return l->self == 1 && l->node->shutdown.asks_replica;
}

/* Asks a replica that has all of the stream to take over, as Valkey does. Replicas then get a
 * moment to acknowledge that, before this node falls silent. */
void
shutdown_act(struct repl_lcore *l)
{
	struct repl *repl = l->node;
	struct shutdown *shutdown = &repl->shutdown;
	if (!shutdown_wants_barrier(l))
		return;
	shutdown->asks_replica = false;
	shutdown->has_asked = true;
	const char *id = replica_successor(repl);
	if (id == NULL) {
		notes_add(l->notes, NOTE_NOTICE,
			  "Unable to find a replica to perform the auto failover on shutdown.");
		return;
	}
	struct span ask[] = {SPAN("CLUSTER"), SPAN("FAILOVER"), SPAN("FORCE"), SPAN("REPLICAID"),
			     span_of(id)};
	feed_command(l->server, ask, sizeof(ask) / sizeof(ask[0]));
	repl_flush(l);
	shutdown->offset = stream_end(&repl->stream);
	shutdown->until_us = l->server->now_us + HANDOVER_US;
	feed_command(l->server, (struct span[]){SPAN("REPLCONF"), SPAN("GETACK"), SPAN("*")}, 3);
	repl_flush(l);
	notes_add(l->notes, NOTE_NOTICE, "Perform auto failover to replica %s on shutdown.", id);
}

/* ---- the last steps ---- */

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
		if (state == REPLICA_FREE || acked >= repl->shutdown.offset)
			continue;
		lagging++;
		notes_add(l->notes, NOTE_WARNING,
			  "Lagging replica %s:%u reported offset %lu behind master, lag=%lu, "
			  "state=%s.",
			  replica_entry_host(e, host), atomic_load(&e->port),
			  repl->shutdown.offset - acked,
			  state == REPLICA_ONLINE ? repl_lag_s(l, e) : 0,
			  replica_state_name(state));
	}
	if (count > 0)
		notes_add(l->notes, NOTE_NOTICE,
			  "%u of %u replicas are in sync when shutting down.", count - lagging,
			  count);
}

/* SHUTDOWN's SAVE and NOSAVE override the save points. A half-loaded data set is never saved.
 * Redis: finishShutdown(). */
static bool
saves(const struct repl_lcore *l)
{
	unsigned words = l->node->shutdown.words;
	if ((words & SHUTDOWN_NOSAVE) || rdb_file_is_loading(l))
		return false;
	return (words & SHUTDOWN_SAVE) || server_config(l->server)->save_points.count > 0;
}

static void
go(struct repl_lcore *l)
{
	set_state(&l->node->shutdown, SHUTDOWN_DONE);
	l->server->wants |= SERVER_WANT_SHUTDOWN;
}

/* There is one snapshot at a time, and one for replicas goes at their speed. They have had their
 * shutdown-timeout, so it makes way for the last save (Redis: finishShutdown() kills its child). */
static void
end_full_sync(struct repl *repl)
{
	if (repl->snapshot_sender != 0 && !repl->file.taking)
		atomic_store_explicit(&repl->snapshot_unwanted, true, memory_order_relaxed);
}

void
shutdown_turn(struct repl_lcore *first)
{
	struct repl *repl = first->node;
	struct shutdown *shutdown = &repl->shutdown;
	switch (shutdown->state) {
	case SHUTDOWN_IDLE:
	case SHUTDOWN_DONE:
		break;
	case SHUTDOWN_WAITING:
		if (first->now_us < shutdown->until_us && !repl_all_acked(repl, shutdown->offset))
			break;
		shutdown->asks_replica = (shutdown->words & SHUTDOWN_FAILOVER) &&
					 !shutdown->has_asked && repl->slots != NULL &&
					 repl->role == REPL_PRIMARY && !repl->load.under_way;
		if (shutdown->asks_replica)
			break;
		log_replicas(first);
		if (!saves(first)) {
			go(first);
			break;
		}
		rdb_file_give_up(repl, "the node shuts down");
		shutdown->save = rdb_file_schedule(
			&repl->file, "Saving the final RDB snapshot before exiting.", true);
		set_state(shutdown, SHUTDOWN_SAVING);
		publish_event(repl, SHUTDOWN_EVENT_SAVING);
		break;
	case SHUTDOWN_SAVING:
		end_full_sync(repl);
		if (repl->file.scheduled && rdb_file_is_loading(first)) {
			go(first); /* a full sync has deleted the keys before the save began */
			break;
		}
		if (atomic_load(&repl->file.ended) < shutdown->save)
			break;
		if (atomic_load(&repl->group->save_failed) && !(shutdown->words & SHUTDOWN_FORCE))
			stay(first, SHUTDOWN_EVENT_SAVE_FAILED);
		else
			go(first);
		break;
	}
}

uint64_t
shutdown_next_at(const struct repl_lcore *first)
{
	enum shutdown_state state = first->node->shutdown.state;
	return state == SHUTDOWN_WAITING || state == SHUTDOWN_SAVING
		       ? first->now_us + SHUTDOWN_POLL_US
		       : UINT64_MAX;
}

void
shutdown_info(const struct repl_lcore *l, struct text *out)
{
	const struct shutdown *shutdown = &l->node->shutdown;
	if (shutdown->state != SHUTDOWN_IDLE)
		text_add(out, "shutdown_in_milliseconds:%lu\r\n",
			 elapsed(l->server->now_us, shutdown->until_us) / 1000);
}
