/* app/data/repl/repl_aof.h - replication's side of the append-only file
 * (app/data/persist/aof/aof.h): the stream for its writer, the commands of its files, and
 * WAITAOF. */
#pragma once
#include <stdint.h>

#include "app/data/persist/aof/aof.h"

struct config;
struct repl;
struct repl_lcore;

extern const struct aof_hooks repl_aof_hooks;

/* Returns the offset that is synced, if sync-replication may acknowledge no more than that, or
 * else UINT64_MAX. It may fall. Data lcore 1 is woken when it grows, and only that lcore or the
 * actor of a barrier may ask; likewise for the next function. */
uint64_t repl_aof_kept_offset(const struct repl *repl);
/* Returns whether writes are refused with -MISCONF, for the append-only file or a failed save. */
bool repl_aof_has_error(const struct repl *repl, const struct config *config);

/* The arguments of WAITAOF. */
struct aof_wait {
	int64_t local, replicas, timeout_ms;
};

/* Returns false, with the error in w, if the arguments are wrong or this node cannot wait. */
bool repl_waitaof_parse(const struct repl_lcore *l, const struct call *call, struct aof_wait *wait,
			struct resp_writer *w);
/* Returns whether enough disks have synced offset, or the local one never will. */
bool repl_waitaof_is_over(const struct repl_lcore *l, uint64_t offset, bool local,
			  int64_t replicas);
/* Answers WAITAOF, when its wait is over. */
void repl_waitaof_call(struct repl_lcore *l, const struct call *call, struct resp_writer *w);
