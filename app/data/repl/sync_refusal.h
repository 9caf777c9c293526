/* app/data/repl/sync_refusal.h - when a primary with sync-replication does not serve. */
#pragma once

#include <stdint.h>

struct call;
struct repl;
struct repl_lcore;

/* Why a primary stops writes. Those from LOSSLESS_NO_LEASE on stop reads too. */
enum lossless_refusal {
	LOSSLESS_SERVES,
	LOSSLESS_EMPTY_SET,
	LOSSLESS_TOO_FEW_REPLICAS,
	LOSSLESS_OUTSIDER, /* a replica without sync-replication could win and miss the write */
	LOSSLESS_NO_LEASE,
	LOSSLESS_NOT_WHOLE,
	LOSSLESS_REFUSAL_COUNT,
};

const char *sync_refusal_name(enum lossless_refusal refusal);
/* Opens or closes the node for reads and writes, and logs a change. Data lcore 1 calls it. */
void sync_refusal_update(struct repl_lcore *l);
/* Counts a refusal and returns its error if a SYNC or PSYNC outside the mode may be an outsider's,
 * or returns NULL. Any lcore may call it. */
const char *sync_refuse_outsider(struct repl *repl, const struct call *call);
