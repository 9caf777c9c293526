/* app/db/exec/admit/set_gate.h - decides whether a member of a replica set serves a call. It takes
 * the place of redirect.h, because these clients know no slots and follow no redirection.
 *
 *     the node is       a data command, with or without keys
 *     SET_PRIMARY       runs
 *     SET_REPLICA       is treated as by a standalone replica
 *     SET_WAITING       waits until its deadline (sync_wait.h), and is then sent away
 *     SET_NEW           is sent away
 *     SET_CATCHING_UP   is sent away
 *
 * - To send a client away is to reply -LOADING, and to close its connection. Libraries then look
 *   for the primary again. The workers of Celery and RQ would exit on -MASTERDOWN or -UNBLOCKED.
 * - Rule "One word". The primary has all slots, so slot 0 stands for them. The words of the slot
 *   table change one by one during a change of role, and two of them could disagree.
 */
#pragma once
#include "app/db/exec/server.h"

#define SET_SLOT              0
#define SET_ERROR_NOT_PRIMARY "LOADING This node is not the primary of its replica set"

enum set_state {
	SET_NEW, /* it has neither founded the set nor joined it */
	SET_PRIMARY,
	SET_WAITING, /* it is or becomes a primary, but does not serve all commands now */
	/* It is a replica, but has only just become one, or has no copy. Clients of a former
	 * primary would otherwise stay with it, and read old values. */
	SET_CATCHING_UP,
	SET_REPLICA,
	SET_STATE_COUNT,
};

/* These are for any lcore. The group of the first must be that of a replica set. */
enum set_state set_state_of(const struct server_group *group);
bool group_is_new_member(const struct server_group *group);
/* Returns the enum value without its prefix, in lower case. */
const char *set_state_name(enum set_state state);

/* The rest decide by call->conditions. */

/* Returns whether the node's role does not let it serve the call. */
bool set_role_stops(const struct call *call);
/* Returns whether a primary cannot serve the call because of its shard. */
bool set_shard_stops(const struct call *call);
/* Returns whether a wait may end with the node serving. */
bool set_may_serve_soon(const struct call *call);
/* Writes the error, and has the connection closed after it. */
void set_send_away(const struct call *call, struct resp_writer *w);
