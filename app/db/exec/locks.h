/* app/db/exec/locks.h - takes the slot locks that a call needs, and releases them when others may
 * see what it did. Handlers know nothing of locks.
 *
 *     call_lock() --> call_execute() --> call_lock() --> ... --> server_unlock()
 *
 * - Rule "Lock before checking". Locks are taken before the call is checked: -ASK depends on
 *   whether its keys are present.
 * - Rule "Locked until appended". A slot that was changed stays locked until the change has its
 *   place in the replication stream, and its events are in the mail. So both have an order in which
 *   the commands could have run, and no client reads a write that has no offset yet. One append
 *   serves a group.
 * - Rule "Early release". Other locks are released before the next call, unless that needs the same
 *   slot. All are released before a call that may take long.
 * - Rule "Ascending retry". If a slot is busy, all locks are released and the call's slots are
 *   taken in ascending order, with a short spin for each. If that fails too, the caller tries again
 *   later.
 * - Rule "One unbounded waiter". Only the holder of LOCK_ANY_KEY waits without a bound while it
 *   holds locks. That is a script which may use keys that it has not declared.
 * - No lock is held between two steps of a turn, so none is held in a barrier, except by such a
 *   script. app/db/store/keyspace_lock.h has the rules of a single lock.
 */
#pragma once
#include <stdint.h>

struct call;
struct server;

struct locks {
	uint32_t kept; /* so many of the held locks have to stay until their changes are appended */
	uint64_t effects;   /* server_effects() when kept was last raised */
	uint64_t published; /* messages that were handed to serve_hooks.publish */
	uint64_t mailed;    /* published at the last server_unlock() */
	uint32_t busy_slot; /* the lock that was last found busy in this turn; LOCK_COUNT: none */
	bool spins;
};

/* Locks the slots of an identified call. urgent: it has waited for long (keyspace_lock.h
 * "Wanted slots"). Returns false, with no lock held, if one is busy; server_busy_slot() then says
 * which. */
bool call_lock(struct server *server, const struct call *call, bool urgent);
/* Adds the call's locks to those that are held, and releases none. Returns false if one is busy. */
bool call_lock_also(struct server *server, const struct call *call);
/* Gets the locks for a command of the running script, and waits for them if the script holds
 * LOCK_ANY_KEY (rule "One unbounded waiter"). Returns false if it does not, and lacks one of
 * them. */
bool call_lock_in_script(struct server *server, const struct call *call);
/* Returns the lock that was last found busy in this turn, or LOCK_COUNT. */
uint32_t server_busy_slot(const struct server *server);
void server_forget_busy_slot(struct server *server);
/* Locks a slot for work that is not a call. Returns false if it is busy. */
bool server_lock(struct server *server, uint32_t slot);
/* Returns a number that rises with each write that is fed, and each message that is sent. */
uint64_t server_effects(const struct server *server);
/* Serves the clients that wait for changed keys, reveals the effects (rule
 * "Locked until appended"), and releases all locks. In the middle of a script it does nothing. */
void server_unlock(struct server *server);
