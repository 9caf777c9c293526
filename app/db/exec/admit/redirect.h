/* app/db/exec/admit/redirect.h - decides whether this node serves a command's keys, or where the
 * client has to go (cluster/RULES.md "Redirection").
 *
 * Call it under the lock of the first key's slot, right before the command runs: whether a key
 * is here decides between serving, -ASK and -TRYAGAIN. The server's group must have a slot table.
 */
#pragma once
#include "app/db/exec/admit/refusal.h"
#include "app/db/exec/server.h"

/* Sets mode, slot, word and primary of call->conditions. */
void redirect_read_conditions(const struct server *server, struct call *call);
/* Copies the slot table, if it has changed, for a script that may reach beyond the slot of its
 * keys. Returns false if there is no memory. */
bool redirect_copy_slots(struct server *server);
/* Gives a command of a script the conditions under which the script was admitted. */
void redirect_inherit_conditions(const struct server *server, struct call *call,
				 const struct call *script);
void redirect_free(struct server *server);

/* Decides by call->conditions. Counts the reason and writes the error, unless it returns
 * REDIRECT_NONE. The call must have a command and a key. */
enum redirect redirect_check(struct server *server, const struct call *call, struct resp_writer *w);
/*
 * Checks a blocked call again: the cluster may be down by now, or the slot another node's. A
 * replica keeps the readers of its primary's slots, unless they must leave, or it has handed over
 * and is about to stop. Returns true if an error was written.
 */
bool redirect_waiting(struct server *server, const struct call *call, bool must_leave,
		      struct resp_writer *w);
/* Returns whether a primary redirects the call, by call->conditions, whichever keys it has. */
bool redirect_is_certain(const struct server *server, const struct call *call);
/* Returns whether the call has a key that is our primary's, by call->conditions. */
bool redirect_is_for_primary(const struct call *call);
/* Replies to the call as to a write to that slot of our primary. */
void redirect_write(struct server *server, const struct call *call, uint16_t slot,
		    struct resp_writer *w);

/* For a node that has lost its slots. The first begins a sweep of the server's sessions. The second
 * takes a step, and returns true when each that had used our slots has had a MOVED or has ended. */
void redirect_begin_sweep(struct server *server);
bool redirect_has_told_all(struct server *server);

/* Returns whether the slot is ours or our primary's, so that we serve its shard channels. */
bool redirect_slot_is_here(const struct server *server, uint16_t slot);
/* For a replica outside cluster mode: replies -REDIRECT if the client has asked for that with
 * CLIENT CAPA, and the call belongs on the primary. flags are those of call_flags(). */
bool redirect_to_primary(const struct server *server, const struct call *call, unsigned flags,
			 struct resp_writer *w);
/* Returns when a call will get that reply. During FAILOVER the new primary would still send the
 * client back here. */
enum redirect_time { REDIRECT_NEVER, REDIRECT_AT_ONCE, REDIRECT_AFTER_FAILOVER };
enum redirect_time redirect_time_of(const struct server *server, const struct call *call);
