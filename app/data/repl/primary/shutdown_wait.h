/* app/data/repl/primary/shutdown_wait.h - the first step of a shutdown (shutdown.h): the node waits
 * for its replicas to catch up. With SHUTDOWN FAILOVER it names a successor as soon as one of them
 * has.
 *
 * The state is written by data lcore 1, or inside a barrier.
 */
#pragma once
#include <stdint.h>

struct repl_lcore;

struct shutdown_wait {
	uint64_t began_us;
	uint64_t offset; /* that the replicas must acknowledge */
	uint64_t
		examined; /* a bit for each entry of repl.replicas that had it at the last search */
	bool searches;    /* shutdown_wait_act() has to look for a successor */
	bool takes_any;   /* the wait is over, so cluster-replica-no-failover no longer counts */
	bool has_named;
	bool better_lags; /* the last search found a successor, but not the preferred one */
	uint64_t prefers_until_us; /* so long we wait for that one; 0: no longer */
};

/* persist_hooks.shutdown_begins and persist_hooks.replicas_are_done. */
void shutdown_wait_begin(void *repl_lcore);
bool shutdown_wait_is_over(void *repl_lcore);
/* The background job (background.h). Its act looks for a successor. */
bool shutdown_wait_wants_barrier(const struct repl_lcore *l);
void shutdown_wait_act(struct repl_lcore *l);
