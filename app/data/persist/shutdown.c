/* app/data/persist/shutdown.c - the steps of a shutdown, each checked once a turn. */
#include "app/data/persist/shutdown.h"

#include "app/data/persist/persist.h"
#include "app/db/exec/admit/redirect.h"
#include "app/db/exec/admit/refusal.h"
#include "app/db/exec/parts.h"
#include "app/db/exec/text.h"
#include "app/db/exec/tracking/tracking.h"
#include "app/db/store/slot_table.h"
#include "proto/base/assert.h"
#include "proto/base/counter.h"
#include "proto/base/elapsed.h"

#define SHUTDOWN_POLL_US                                                                           \
	5000 /* how often to check on other lcores and the disk, which send no mail */
#define HANDOVER_US 2000000 /* how long a successor has to take over */
#define ATTEMPT_US  5500000 /* after which it has given up (cluster/RULES.md "Constants") */
#define QUIET_US    1000000 /* a client may need so long to act on a MOVED */

#define ERROR_REFUSED "ERR Errors trying to SHUTDOWN. Check logs."

static void
set_state(struct shutdown *shutdown, enum shutdown_state state)
{
	ASSERT(shutdown_may_become(shutdown->state, state));
	shutdown->state = state;
	shutdown->step_is_due = false;
	atomic_store(&shutdown->untold, 0);
}

static void
publish_event(struct persist *node, enum shutdown_event event)
{
	atomic_store(&node->shutdown.event, node->shutdown.asked * SHUTDOWN_EVENT_COUNT + event);
}

static void
stay(struct persist_lcore *l, enum shutdown_event why)
{
	struct persist *node = l->node;
	publish_event(node, why);
	l->wakes_control = true;
	set_state(&node->shutdown, SHUTDOWN_IDLE);
	node->shutdown.words = 0;
	stops_set(node->group, STOP_SHUTDOWN, false);
	stops_set(node->group, STOP_HANDOVER, false);
	atomic_store(&node->shutdown.given_up, node->shutdown.asked);
}

static bool
serves_slots(const struct slot_table *slots)
{
	for (unsigned slot = 0; slots != NULL && slot < SLOT_COUNT; slot++) {
		enum slot_state state = slot_word_state(slot_table_get(slots, (uint16_t)slot));
		if (state == SLOT_LOCAL || state == SLOT_MIGRATING)
			return true;
	}
	return false;
}

/* Returns whether SAFE forbids the shutdown. */
static bool
is_unsafe(struct persist_lcore *l, unsigned words)
{
	if (!(words & SHUTDOWN_SAFE) || !serves_slots(l->node->group->slots))
		return false;
	notes_add(l->notes, NOTE_WARNING,
		  "This is a voting primary. Shutting down may cause the cluster to go down. %s",
		  words & SHUTDOWN_FORCE ? "Exit anyway." : "Can't exit.");
	return !(words & SHUTDOWN_FORCE);
}

/* ---- redirecting clients ---- */

/* Runs inside a barrier. state is LINGERING or REDIRECTING. */
static void
begin_redirecting(struct persist_lcore *first, enum shutdown_state state, uint64_t until_us)
{
	const struct server_group *group = first->node->group;
	struct shutdown *shutdown = &first->node->shutdown;
	set_state(shutdown, state);
	shutdown->step_until_us = until_us;
	for (unsigned i = 0; i < group->count; i++)
		redirect_begin_sweep(group->servers[i]);
	atomic_store(&shutdown->untold, (UINT32_C(1) << group->count) - 1);
	publish_event(first->node, SHUTDOWN_EVENT_REDIRECTING);
	notes_add(first->notes, NOTE_NOTICE,
		  "%s has taken over. Redirecting clients before shutting down.",
		  state == SHUTDOWN_LINGERING ? "Another node" : "A replica");
}

static uint32_t
untold_bit(const struct persist_lcore *l)
{
	return atomic_load_explicit(&l->node->shutdown.untold, memory_order_relaxed) &
	       (UINT32_C(1) << (l->self - 1));
}

static void
watch_clients(struct persist_lcore *l)
{
	uint32_t bit = untold_bit(l);
	if (bit != 0 && redirect_has_told_all(l->server))
		atomic_fetch_and(&l->node->shutdown.untold, ~bit);
}

static bool
is_urgent(const struct persist *node)
{
	return (node->shutdown.words & SHUTDOWN_NOW) || group_has(node->group, STOP_MUST_EXIT);
}

static bool
still_redirects(const struct persist_lcore *first)
{
	const struct server_group *group = first->node->group;
	const struct shutdown *shutdown = &first->node->shutdown;
	if (is_urgent(first->node) || first->now_us >= shutdown->step_until_us)
		return false;
	/* The successor may refuse writes until we are back, so idle clients are not waited for. */
	bool is_missed = shutdown->state == SHUTDOWN_REDIRECTING &&
			 server_config(first->server)->min_replicas_to_write > 0;
	if (atomic_load(&shutdown->untold) != 0 && !is_missed)
		return true;
	for (unsigned i = 0; i < group->count; i++)
		if (elapsed(counter_read(&server_refusals(group->servers[i])->moved_at_us),
			    first->now_us) < QUIET_US)
			return true;
	return elapsed(atomic_load(&group->slots->lost_at_us), first->now_us) < QUIET_US;
}

static uint64_t
timeout_us(const struct persist_lcore *l)
{
	return (uint64_t)server_config(l->server)->shutdown_timeout_s * 1000000;
}

/* Returns until when a node that has lost all its slots may linger, and 0 for any other node. */
static uint64_t
lingers_until(const struct persist_lcore *first)
{
	const struct slot_table *slots = first->node->group->slots;
	uint64_t lost_at_us = slots != NULL ? atomic_load(&slots->lost_at_us) : 0;
	return lost_at_us == 0 || serves_slots(slots) ? 0 : lost_at_us + timeout_us(first);
}

/* ---- requests ---- */

/* MIGRATE deletes its keys when the target has them, and cannot once writes are paused. */
static bool
awaits_migrate(const struct persist_lcore *first)
{
	const struct persist *node = first->node;
	return group_runs_migrate(node->group) && !is_urgent(node) &&
	       first->now_us < node->shutdown.until_us;
}

static void
decide_handover(struct persist *node)
{
	if ((node->shutdown.words & SHUTDOWN_FAILOVER) && serves_slots(node->group->slots) &&
	    !node->load.under_way)
		stops_set(node->group, STOP_HANDOVER, true);
}

/* A node that was elected while it lingered needs the whole timeout for its replicas. */
static void
begin_waiting(struct persist_lcore *first)
{
	struct persist *node = first->node;
	struct shutdown *shutdown = &node->shutdown;
	set_state(shutdown, SHUTDOWN_WAITING);
	shutdown->had_slots = serves_slots(node->group->slots);
	if (shutdown->words & SHUTDOWN_NOW)
		shutdown->until_us = 0;
	else if (shutdown->had_slots)
		shutdown->until_us = server_now_us(first->server) + timeout_us(first);
	decide_handover(node);
	node->hooks->shutdown_begins(first->replication);
	stops_set(node->group, STOP_SHUTDOWN, true);
	stops_settle_all(first->server);
}

const char *
shutdown_ask(struct persist_lcore *first, unsigned words)
{
	struct persist *node = first->node;
	struct shutdown *shutdown = &node->shutdown;
	if (words & SHUTDOWN_ABORT) {
		if (shutdown->state == SHUTDOWN_IDLE || shutdown->state == SHUTDOWN_DONE)
			return "ERR No shutdown in progress.";
		/* Writes cannot resume before the successor has won or given up: it would lack
		 * them. */
		if (shutdown->state == SHUTDOWN_HANDING_OVER)
			shutdown->words |= SHUTDOWN_ABORT;
		else
			stay(first, SHUTDOWN_EVENT_ABORTED);
		return NULL;
	}
	if (group_has(node->group, STOP_MUST_EXIT))
		words |= SHUTDOWN_NOSAVE | SHUTDOWN_FORCE;
	else if (is_unsafe(first, words))
		return ERROR_REFUSED;
	shutdown->words = (shutdown->words & ~(unsigned)SHUTDOWN_ABORT) | words;
	if (shutdown->state == SHUTDOWN_WAITING)
		decide_handover(node);
	if ((words & SHUTDOWN_NOW) && group_has(node->group, STOP_MUST_EXIT))
		shutdown->until_us = 0; /* a signal on another lcore may have been obeyed first */
	if (shutdown->state != SHUTDOWN_IDLE)
		return NULL;
	uint64_t now_us = server_now_us(first->server), linger_us = lingers_until(first);
	shutdown->asked++;
	shutdown->until_us = now_us + timeout_us(first);
	shutdown->step_until_us = 0;
	if (now_us < linger_us && !is_urgent(node))
		begin_redirecting(first, SHUTDOWN_LINGERING, linger_us);
	else if (awaits_migrate(first))
		set_state(shutdown, SHUTDOWN_LINGERING);
	else
		begin_waiting(first);
	return NULL;
}

/* The latest signal counts, but it takes no word away from a SHUTDOWN that was accepted. */
void
shutdown_ask_later(struct persist_lcore *l, unsigned words)
{
	if (l->shutdown_asked && group_has(l->node->group, STOP_MUST_EXIT))
		words |= l->shutdown_words;
	l->shutdown_asked = true;
	l->shutdown_words = words;
}

const char *
shutdown_ask_while_busy(void *persist_lcore, unsigned words)
{
	struct persist_lcore *l = persist_lcore;
	if (is_unsafe(l, words) || (!(words & SHUTDOWN_FORCE) && aof_refuses_shutdown(l, false)))
		return ERROR_REFUSED;
	stops_count_script(l->node->group, 1); /* as one that never ends */
	stops_set(l->node->group, STOP_MUST_EXIT, true);
	shutdown_ask_later(l, words);
	return NULL;
}

bool
shutdown_wants_barrier(const struct persist_lcore *l)
{
	return l->shutdown_asked || (l->self == 1 && l->node->shutdown.step_is_due);
}

void
shutdown_act(struct persist_lcore *l)
{
	struct shutdown *shutdown = &l->node->shutdown;
	if (l->shutdown_asked)
		shutdown_ask(l->node->by_server[0], l->shutdown_words);
	l->shutdown_asked = false;
	if (!shutdown_wants_barrier(l))
		return;
	if (shutdown->state == SHUTDOWN_WAITING) {
		stops_set(l->node->group, STOP_HANDOVER, true);
		tracking_note_flush(l->server);
		begin_redirecting(l, SHUTDOWN_REDIRECTING, shutdown->until_us);
	} else if (is_unsafe(l, shutdown->words)) {
		stay(l, SHUTDOWN_EVENT_ABORTED);
	} else if (!awaits_migrate(l)) {
		begin_waiting(l);
	}
}

/* ---- the handover ---- */

void
shutdown_hand_over(struct persist_lcore *first)
{
	struct shutdown *shutdown = &first->node->shutdown;
	set_state(shutdown, SHUTDOWN_HANDING_OVER);
	shutdown->step_until_us = server_now_us(first->server) + HANDOVER_US;
}

static void
await_successor(struct persist_lcore *first)
{
	struct shutdown *shutdown = &first->node->shutdown;
	bool replaced = group_has(first->node->group, STOP_HANDED_OVER);
	uint64_t more_us = shutdown->words & SHUTDOWN_ABORT ? ATTEMPT_US - HANDOVER_US : 0;
	if (!replaced && first->now_us < shutdown->step_until_us + more_us)
		return;
	if (!replaced)
		notes_add(first->notes, NOTE_WARNING,
			  "No replica has taken over within %d ms. See the log of the replica.",
			  HANDOVER_US / 1000);
	if (shutdown->words & SHUTDOWN_ABORT)
		stay(first, SHUTDOWN_EVENT_ABORTED);
	else
		set_state(shutdown, SHUTDOWN_WAITING);
}

/* ---- the last steps ---- */

/* SHUTDOWN's SAVE and NOSAVE override the save points. A half-loaded data set is never saved.
 * Redis: finishShutdown(). */
static bool
saves(const struct persist_lcore *l)
{
	unsigned words = l->node->shutdown.words;
	if ((words & SHUTDOWN_NOSAVE) || !server_allows(l->server, ACTION_SAVE))
		return false;
	return (words & SHUTDOWN_SAVE) || server_config(l->server)->save_points.count > 0;
}

static void
go(struct persist_lcore *l)
{
	set_state(&l->node->shutdown, SHUTDOWN_DONE);
	server_add_wants(l->server, SERVER_WANT_SHUTDOWN);
}

/* There is one snapshot at a time, and one for replicas goes at their speed. They have had their
 * shutdown-timeout, so it makes way for the last save (Redis: finishShutdown() kills its child). */
static void
end_full_sync(struct persist *node)
{
	aof_restart_rewrite(node, "the node is shutting down");
	if (snapshot_is_under_way(&node->snapshot) && !node->file.out.taking &&
	    !node->kept.out.taking)
		snapshot_cancel(&node->snapshot);
}

void
shutdown_end_snapshots(struct persist *node)
{
	node->file.scheduled = false;
	if (node->file.out.taking)
		rdb_file_give_up(node, "the node is shutting down");
	snapshot_file_give_up(node, &node->kept.out, "the node is shutting down");
	end_full_sync(node);
}

/* Returns the number of the save to wait for. */
static uint64_t
begin_last_save(struct persist_lcore *first)
{
	struct rdb_file *file = &first->node->file;
	if (rdb_file_hurry_if_current(first)) {
		notes_add(first->notes, NOTE_NOTICE,
			  "Nothing has changed since the background save began. It is the final "
			  "RDB snapshot.");
		return file->number;
	}
	rdb_file_give_up(first->node, "the node is shutting down");
	return rdb_file_schedule(file, "Saving the final RDB snapshot before exiting.",
				 RDB_SAVE_AWAITED);
}

static void
save_or_go(struct persist_lcore *first)
{
	struct shutdown *shutdown = &first->node->shutdown;
	shutdown->save = 0;
	if (aof_refuses_shutdown(first, (shutdown->words & SHUTDOWN_FORCE) != 0)) {
		stay(first, SHUTDOWN_EVENT_AOF_INCOMPLETE);
	} else if (saves(first)) {
		shutdown->save = begin_last_save(first);
		set_state(shutdown, SHUTDOWN_SAVING);
		publish_event(first->node, SHUTDOWN_EVENT_SAVING);
	} else {
		go(first);
	}
}

static void
take_step(struct persist_lcore *first)
{
	struct persist *node = first->node;
	struct shutdown *shutdown = &node->shutdown;
	switch (atomic_load(&shutdown->state)) {
	case SHUTDOWN_IDLE:
		break;
	case SHUTDOWN_DONE:
		shutdown_end_snapshots(node);
		break;
	case SHUTDOWN_LINGERING:
		shutdown->step_is_due = !still_redirects(first) && !awaits_migrate(first);
		break;
	case SHUTDOWN_WAITING:
		if (shutdown->had_slots && node_role(node->group) == ROLE_REPLICA)
			shutdown->step_is_due = true;
		else if (!aof_delays_shutdown(node) &&
			 node->hooks->replicas_are_done(first->replication))
			save_or_go(first);
		break;
	case SHUTDOWN_HANDING_OVER:
		await_successor(first);
		break;
	case SHUTDOWN_REDIRECTING:
		if (!still_redirects(first) && !aof_delays_shutdown(node))
			save_or_go(first);
		break;
	case SHUTDOWN_SAVING:
		end_full_sync(node);
		/* The save is given up, or a full sync has deleted the keys before it began. */
		if (group_has(node->group, STOP_MUST_EXIT) ||
		    (node->file.scheduled && !server_allows(first->server, ACTION_SAVE))) {
			go(first);
			break;
		}
		if (atomic_load(&node->file.ended) < shutdown->save)
			break;
		if (atomic_load(&node->file.settled) < shutdown->save &&
		    !(shutdown->words & SHUTDOWN_FORCE))
			stay(first, SHUTDOWN_EVENT_SAVE_FAILED);
		else
			go(first);
		break;
	}
}

bool
shutdown_turn(struct persist_lcore *l)
{
	watch_clients(l);
	if (l->self == 1)
		take_step(l);
	return false;
}

uint64_t
shutdown_next_at(const struct persist_lcore *l)
{
	const struct shutdown *shutdown = &l->node->shutdown;
	bool polls = l->self == 1
			     ? shutdown->state != SHUTDOWN_IDLE && shutdown->state != SHUTDOWN_DONE
			     : untold_bit(l) != 0;
	return polls ? l->now_us + SHUTDOWN_POLL_US : UINT64_MAX;
}

void
shutdown_info(const struct persist_lcore *l, struct text *out)
{
	const struct shutdown *shutdown = &l->node->shutdown;
	if (shutdown->state != SHUTDOWN_IDLE)
		text_add(out, "shutdown_in_milliseconds:%lu\r\n",
			 elapsed(server_now_us(l->server), shutdown->until_us) / 1000);
}
