/* app/db/exec/admit/set_gate.c - the state of a member follows from the slot table, so the gate has
 * no state of its own. */
#include "app/db/exec/admit/set_gate.h"

#include "app/db/exec/admit/sync_wait.h"
#include "app/db/exec/clients/transaction.h"
#include "app/db/exec/server_internal.h"

/* ---- the node ---- */

static enum set_state
state_of(uint32_t mode, uint32_t word)
{
	if (role_in(mode) == ROLE_REPLICA)
		return (mode & SLOT_MODE_SETTLED) && !(mode & SLOT_MODE_NO_COPY) ? SET_REPLICA
										 : SET_CATCHING_UP;
	if (role_in(mode) == ROLE_DEMOTING || (mode & SLOT_MODE_STEPS_DOWN))
		return SET_CATCHING_UP;
	if (role_in(mode) == ROLE_PROMOTING)
		return SET_WAITING;
	if (slot_word_state(word) != SLOT_LOCAL)
		return SET_NEW;
	return mode & SLOT_MODE_OK ? SET_PRIMARY : SET_WAITING;
}

enum set_state
set_state_of(const struct server_group *group)
{
	uint32_t word = slot_table_get(group->slots, SET_SLOT);
	enum set_state state = state_of(slot_table_mode(group->slots), word);
	bool is_stopped = !stops_allow(stops_written(group), ACTION_LEAD_SET | ACTION_USE_KEYS);
	return state == SET_PRIMARY && is_stopped ? SET_WAITING : state;
}

bool
group_is_new_member(const struct server_group *group)
{
	return group_is_replica_set(group) && set_state_of(group) == SET_NEW;
}

const char *
set_state_name(enum set_state state)
{
	static const char *const names[SET_STATE_COUNT] = {
		[SET_NEW] = "new",         [SET_PRIMARY] = "primary",
		[SET_WAITING] = "waiting", [SET_CATCHING_UP] = "catching_up",
		[SET_REPLICA] = "replica",
	};
	return names[state];
}

/* ---- calls ---- */

static enum set_state
state_for(const struct call *call)
{
	return state_of(call->conditions.mode, call->conditions.word);
}

/* A command that MULTI queues counts too, or it would get a replica's -READONLY. */
static bool
uses_data(const struct call *call)
{
	return (call->command->traits & (TRAIT_RUNS_SCRIPT | TRAIT_RUNS_QUEUE)) != 0 ||
	       (call_flags(call) & (COMMAND_WRITE | COMMAND_READONLY)) != 0;
}

bool
set_role_stops(const struct call *call)
{
	enum set_state state = state_for(call);
	return state != SET_PRIMARY && state != SET_REPLICA && uses_data(call);
}

bool
set_shard_stops(const struct call *call)
{
	uint32_t actions =
		ACTION_READ | (sync_wait_flags(call) & COMMAND_WRITE ? ACTION_LEAD_SET : 0);
	return state_for(call) == SET_PRIMARY && uses_data(call) &&
	       !stops_allow(call->conditions.stops, actions);
}

bool
set_may_serve_soon(const struct call *call)
{
	return state_for(call) == SET_PRIMARY || state_for(call) == SET_WAITING;
}

void
set_send_away(const struct call *call, struct resp_writer *w)
{
	call->session->flags |= SESSION_CLOSE_AFTER_REPLY;
	if (state_for(call) == SET_NEW)
		resp_error(w, "LOADING This node has not joined its replica set yet");
	else if (set_may_serve_soon(call))
		resp_error(w,
			   "LOADING This node is waiting for the other members of its replica set");
	else
		resp_error(w, SET_ERROR_NOT_PRIMARY);
}
