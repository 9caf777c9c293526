/* app/repl/primary/shutdown_wait.h - the first step of a shutdown (shutdown.h): the node waits for
 * its replicas to catch up. With SHUTDOWN FAILOVER it then asks one of them to take over.
 *
 * The state is written by data lcore 1, or inside a barrier.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

struct repl_lcore;

struct shutdown_wait {
	uint64_t offset;   /* that the replicas must acknowledge */
	bool asks_replica; /* shutdown_wait_act() has to ask a replica to take over */
	bool has_asked;
};

/* persist_hooks.shutdown_begins and persist_hooks.replicas_are_done. */
void shutdown_wait_begin(void *repl_lcore);
bool shutdown_wait_is_over(void *repl_lcore);
/* Returns whether shutdown_wait_act() has work for this lcore, inside a barrier. */
bool shutdown_wait_wants_barrier(const struct repl_lcore *l);
void shutdown_wait_act(struct repl_lcore *l);
