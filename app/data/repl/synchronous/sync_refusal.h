/* app/data/repl/synchronous/sync_refusal.h - when a primary with sync-replication does not
 * serve. */
#pragma once

#include <stdint.h>

struct call;
struct repl;
struct repl_lcore;

/* Why a primary stops writes. Those from SYNC_REPL_NO_LEASE on stop reads too. */
enum sync_repl_refusal {
	SYNC_REPL_SERVES,
	SYNC_REPL_EMPTY_SET,
	SYNC_REPL_TOO_FEW_REPLICAS,
	SYNC_REPL_OUTSIDER, /* a replica without sync-replication could win and miss the write */
	SYNC_REPL_NO_LEASE,
	SYNC_REPL_NOT_WHOLE,
	SYNC_REPL_REFUSAL_COUNT,
};

const char *sync_refusal_name(enum sync_repl_refusal refusal);
/* Opens or closes the node for reads and writes, and logs a change. Data lcore 1 calls it. */
void sync_refusal_update(struct repl_lcore *l);
/* Counts a refusal and returns its error if a SYNC or PSYNC outside the mode may be an outsider's,
 * or returns NULL. Any lcore may call it. */
const char *sync_refuse_outsider(struct repl *repl, const struct call *call);
