/* cluster/formats/nodes_file_vars.h - the names of the variables of nodes.conf, for its writer and
 * its reader. nodes_file.h describes their values. */
#pragma once
#include <stddef.h>

#include "cluster/core/view.h"

#define VAR_CURRENT_EPOCH   "currentEpoch"
#define VAR_LAST_VOTE_EPOCH "lastVoteEpoch"
#define VAR_PROMISE         "syncPromise"
#define VAR_MARK            "syncMark"
#define VAR_NOTE            "syncNote"
#define VAR_OWES_EPOCH      "syncOwesEpoch"
#define VAR_SYNC_TERM       "sync-term:"
#define VAR_SHARD_ID        "shard-id:"
#define VAR_NODENAME        "nodename:"
#define VAR_FOREIGN_OFFSET  "foreign-offset:"
#define VAR_ABSENT          "absent:"
#define VAR_GRANTEE         "grantee"
#define VAR_UNAWARE         "unaware:"
#define VAR_REPLICA_SET     "replicaSet"
#define VAR_SET_SELF        "replicaSetSelf"
#define VAR_COPY_OF         "copyOf"
#define VAR_SLOT            "slot:"

/* Each of these variables is a uint64_t of struct cluster, and is left out while it is 0. */
static const struct number_var {
	const char *name;
	size_t offset;
} number_vars[] = {
	{"restarts", offsetof(struct cluster, position.count)},
	{"formerShard", offsetof(struct cluster, position.former_shard)},
	{"termBefore", offsetof(struct cluster, position.generation_before)},
	{"termAfter", offsetof(struct cluster, position.generation_after)},
	{"wonEarly", offsetof(struct cluster, position.won_early)},
	{"wonOffset", offsetof(struct cluster, position.won_offset)},
	{"termResumed", offsetof(struct cluster, position.generation_resumed)},
	{"stopTerm", offsetof(struct cluster, last_run.own.stop_generation)},
	{"stopOffset", offsetof(struct cluster, last_run.own.stop_offset)},
	{"revocableClaim", offsetof(struct cluster, acquire.revocable_end)},
	{"failbacks", offsetof(struct cluster, failback.attempts)},
	{NULL, 0},
};
