/* app/node/loop/repl_log.h - replication in the log. Data lcores write no log: they change atomic
 * words, and the control lcore logs the changes that it finds.
 *
 * If something changes twice between two looks, only the last state is logged; INFO replication
 * counts all. That a replica was lost is logged also if another one has its place already.
 */
#pragma once
#include <stdint.h>

#include "app/data/repl/repl.h"

#define REPL_LOG_US 100000

/* A copy of a replica_entry. */
struct replica_glance {
	uint32_t number, port;
	char host[REPLICA_HOST_MAX];
	uint8_t state, why;
};

struct repl_log {                /* all zero at first */
	uint64_t at_us;          /* when to look next */
	uint64_t failures_at_us; /* when to look for failed commands next */
	bool link_up;
	const char *link_error;
	uint64_t link_error_at_us; /* when to log it again */
	uint32_t link_ends;        /* how many links had ended at the last look */
	uint32_t loads, stream_failures, refused, broken;
	struct replica_glance replicas[REPL_REPLICAS_MAX]; /* as logged last */
};

/* The control lcore calls this each turn. */
void repl_log_turn(struct repl_log *log, struct repl *repl, uint64_t now_us);
