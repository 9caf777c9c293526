/* app/repl/sync_refusal.h - when a primary with sync-replication does not serve. */
#pragma once

struct repl_lcore;

/* Why a primary replies -NOSYNCREPLICAS. Those from LOSSLESS_NO_LEASE on stop reads too. */
enum lossless_refusal {
	LOSSLESS_SERVES,
	LOSSLESS_EMPTY_SET,
	LOSSLESS_TOO_FEW_REPLICAS,
	LOSSLESS_OUTSIDER, /* a replica could win an election without consent */
	LOSSLESS_NO_LEASE,
	LOSSLESS_NOT_WHOLE,
	LOSSLESS_REFUSAL_COUNT,
};

const char *sync_refusal_name(enum lossless_refusal refusal);
/* Opens or closes the node for reads and writes, and logs a change. Data lcore 1 calls it. */
void sync_refusal_update(struct repl_lcore *l);
