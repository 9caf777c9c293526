/* app/data/repl/failover.h - FAILOVER: outside of cluster mode, a primary swaps roles with a
 * replica.
 *
 *     NONE --FAILOVER: writes wait--> WAITING --a replica has all of the stream--> IN_PROGRESS
 *     IN_PROGRESS: we are its replica, and send PSYNC ... FAILOVER --it accepts--> NONE
 *
 * FAILOVER ABORT, a timeout or a refusal makes this node the primary again. Writes wait until then,
 * so none is lost. Unless a function says otherwise, call it inside a barrier.
 */
#pragma once
#include <stdint.h>

#include "app/data/repl/primary/replicas.h"

struct call;
struct resp_writer;

enum failover_state { FAILOVER_NONE, FAILOVER_WAITING, FAILOVER_IN_PROGRESS };

struct failover {
	enum failover_state state;
	uint64_t number;   /* of failovers so far */
	uint64_t until_us; /* TIMEOUT; UINT64_MAX: none */
	bool force;
	char host[REPLICA_HOST_MAX]; /* the target, as INFO names it; empty: any replica */
	uint16_t port;
};

/* Runs the command. */
void failover_call(struct repl_lcore *l, const struct call *call, struct resp_writer *w);
/* The background job (background.h). It waits for the target, or for the timeout. */
bool failover_wants_barrier(const struct repl_lcore *l);
void failover_act(struct repl_lcore *l);
uint64_t failover_next_at(const struct repl_lcore *l);
/* Ends a failover in progress, if there is one, when the target has answered PSYNC. */
void failover_answered(struct repl_lcore *l, bool accepted);
/* Returns the word of INFO's master_failover_state. It needs no barrier. */
const char *failover_state_name(enum failover_state state);
