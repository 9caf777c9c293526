/* app/repl/leave.c - the steps of a shutdown, each checked once a turn. */
#include "app/repl/leave.h"

#include "app/cmd/command.h"
#include "app/repl/repl.h"
#include "app/repl/transitions.h"
#include "app/store/slot_table.h"
#include "proto/base/assert.h"

#define LEAVE_LOOK_US 5000 /* how often to check on other lcores and the disk, which send no mail */

static void
set_state(struct leave *leave, enum leave_state state)
{
	ASSERT(leave_may_become(leave->state, state));
	leave->state = state;
}

static void
tell(struct repl *repl, enum leave_news news)
{
	atomic_store(&repl->leave.news, repl->leave.asked * LEAVE_NEWS_KINDS + news);
}

static void
stay(struct repl_lcore *l, enum leave_news why)
{
	struct repl *repl = l->node;
	tell(repl, why);
	set_state(&repl->leave, LEAVE_STAY);
	repl->leave.words = 0;
	atomic_store(&repl->group->leaving, false);
	atomic_store(&repl->leave.given_up, repl->leave.asked);
}

const char *
leave_ask(struct repl_lcore *first, unsigned words)
{
	struct repl *repl = first->node;
	struct leave *leave = &repl->leave;
	if (words & SHUTDOWN_ABORT) {
		if (leave->state == LEAVE_STAY || leave->state == LEAVE_GONE)
			return "ERR No shutdown in progress.";
		stay(first, LEAVE_ABORTED);
		return NULL;
	}
	leave->words |= words;
	if (leave->state != LEAVE_STAY)
		return NULL;
	uint64_t timeout_us = (uint64_t)server_config(first->server)->shutdown_timeout_s * 1000000;
	repl_flush_all(repl);
	leave->asked++;
	set_state(leave, LEAVE_REPLICAS);
	leave->offset = stream_end(&repl->stream);
	leave->until_us = words & SHUTDOWN_NOW ? 0 : first->server->now_us + timeout_us;
	if (!repl_all_acked(repl, leave->offset))
		repl_ask_acks(first);
	atomic_store(&repl->group->leaving, true);
	repl_settle_everywhere(first);
	return NULL;
}

/* SHUTDOWN's SAVE and NOSAVE override the save points. A half-loaded data set is never saved. */
static bool
saves(const struct repl_lcore *l)
{
	unsigned words = l->node->leave.words;
	if ((words & SHUTDOWN_NOSAVE) || rdb_file_is_loading(l))
		return false;
	return (words & SHUTDOWN_SAVE) || server_config(l->server)->save_points.count > 0;
}

static void
go(struct repl_lcore *l)
{
	set_state(&l->node->leave, LEAVE_GONE);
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
leave_turn(struct repl_lcore *first)
{
	struct repl *repl = first->node;
	struct leave *leave = &repl->leave;
	switch (leave->state) {
	case LEAVE_STAY:
	case LEAVE_GONE:
		break;
	case LEAVE_REPLICAS:
		if (first->now_us < leave->until_us && !repl_all_acked(repl, leave->offset))
			break;
		if (!saves(first)) {
			go(first);
			break;
		}
		leave->save = rdb_file_schedule(
			&repl->file, "Saving the final RDB snapshot before exiting.", true);
		set_state(leave, LEAVE_SAVING);
		tell(repl, LEAVE_SAVES);
		break;
	case LEAVE_SAVING:
		end_full_sync(repl);
		if (atomic_load(&repl->file.ended) < leave->save)
			break;
		if (atomic_load(&repl->group->save_failed) && !(leave->words & SHUTDOWN_FORCE))
			stay(first, LEAVE_SAVE_FAILED);
		else
			go(first);
		break;
	}
}

uint64_t
leave_next_at(const struct repl_lcore *first)
{
	enum leave_state state = first->node->leave.state;
	return state == LEAVE_REPLICAS || state == LEAVE_SAVING ? first->now_us + LEAVE_LOOK_US
								: UINT64_MAX;
}
