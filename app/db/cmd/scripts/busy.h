/* app/db/cmd/scripts/busy.h - scripts that run for long: what other clients get meanwhile, and how
 * such a script is ended.
 *
 *     poll() --1 ms--> lcore_hooks.process_events: packets of the lcore's connections go on
 *            --busy-reply-threshold--> all clients of the node are refused with BUSY
 *            --SCRIPT KILL, from any lcore--> the script ends with an error
 *
 * - Rule "Ending a script that wrote". A script that has called a command which writes is ended
 *   only by a SHUTDOWN NOSAVE that was accepted. Replicas then get nothing of what it did, and the
 *   node can only exit.
 * - Rule "Kill or first write". Each server's state is one atomic word, scripting.state, so SCRIPT
 *   KILL and the script's first write cannot miss each other.
 */
#pragma once
#include "app/db/cmd/scripts/scripting.h"

enum script_state {
	SCRIPT_RUNS = 1,
	SCRIPT_IS_FUNCTION = 2,
	SCRIPT_IS_LONG = 4,
	SCRIPT_HAS_WRITTEN = 8,
	SCRIPT_HAS_TO_END = 16,
};

/* The following functions run on the script's own lcore. */
void script_begins(struct scripting *s, enum script_kind kind);
void script_ends(struct scripting *s);
/* Call this before a script's first write. False: the script has to end instead (rule
 * "Ending a script that wrote"). */
bool script_may_write(struct server *server);
/* Returns whether the script was ended although it had written. */
bool script_is_undone(const struct server *server);
/* struct script_host.poll */
enum script_verdict script_poll(void *scripting);
/* Returns the Unix time for TIME, which stands still at first (scripting.h "Time in a script"). */
uint64_t script_time_us(struct scripting *s);
/* Gets access to the keys of a command of the script (scripting.h "Locks of a script"). Returns
 * false if the script lacks LOCK_ANY_KEY for that: the proof that it needs none was wrong. The
 * wait, which may be for another server's long script, does not count towards busy-reply-threshold,
 * and does not shorten the times that the script gives to keys. */
bool script_reach(struct scripting *s, const struct call *call);

/* Any lcore may call the following functions. */
/* SCRIPT KILL, FUNCTION KILL: replies OK if one ends, else why none does. */
void scripts_kill(struct server_group *group, enum script_kind kind, struct resp_writer *w);
/* Returns whether the first long-running script is an EVAL script rather than a function. */
bool scripts_long_eval(const struct server_group *group);
/* Replies for FUNCTION STATS with the long-running function, or with null. */
void scripts_reply_running(const struct server_group *group, struct resp_writer *w);
