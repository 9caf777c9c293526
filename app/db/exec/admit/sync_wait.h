/* app/db/exec/admit/sync_wait.h - calls that wait until a shard with sync-replication serves again.
 *
 * - A call that STOP_NO_SYNC would refuse waits, unless it is redirected.
 * - Rule "Shared deadlines". All writes share one deadline, and all reads another:
 *   cluster-node-timeout after the first of them began to wait. Later ones are refused at once,
 *   until the shard has served again. So a pipeline waits for one timeout, however long it is.
 * - Rule "Silence". The clients of a replica set look for a successor only when they are sent away.
 *   So there a wait also ends when the replicas have been silent for config_shard_wait_ms() of it.
 *   Their control lcores echo beats during any command or transfer, so no work counts as silence.
 * - Rule "Busy shard". A script may outlast cluster-node-timeout without a failover, and so may a
 *   replica that applies a transaction. That timeout therefore begins only when they have ended.
 */
#pragma once
#include "app/db/exec/server.h"

/* Returns whether STOP_NO_SYNC concerns the call, by the mode and the slot in call->conditions. */
bool sync_applies(const struct server *server, const struct call *call);
/* Returns the command flags by which a call waits. A script without a "#!lua" line counts as a
 * write, because it cannot wait at its first one. */
unsigned sync_wait_flags(const struct call *call);
/* Returns whether an identified call has to wait. Otherwise call_execute() ignores a flag that is
 * set after this check, so check again if a barrier may have come in between. */
bool call_awaits_sync(struct server *server, struct call *call);
/* Starts the deadline of such a call, unless an earlier one has (rule "Shared deadlines"). */
void sync_wait_begin(struct server *server, const struct call *call);
/* Returns a value that changes when waiting calls may go on. It is never 0. */
uint64_t sync_wait_state(const struct server *server);
/* Returns when a wait for the replicas that began at since_us has lasted too long. A later call may
 * return a later time (rules "Silence" and "Busy shard"). */
uint64_t sync_wait_deadline(const struct server *server, uint64_t since_us);
/* Notes when the replicas were last heard (rule "Silence"). Only the control lcore calls it. */
void sync_wait_note_heard(struct server_group *group, uint64_t heard_us);
/* A script calls the first repeatedly, with the time that it has run. The second is for a
 * replica that says that it is still applying a transaction. See rule "Busy shard". */
void sync_wait_note_script(struct server *server, uint64_t ran_us);
void sync_wait_note_replica(struct server *server);
/* Returns whether the shard is busy, or was a moment ago (rule "Busy shard"). */
bool sync_wait_is_busy(const struct server *server);

/* Gives the calls that these bits of STOP_NO_SYNC stop a new deadline. See rule
 * "Shared deadlines". */
static inline void
sync_wait_restart(struct server_group *group, uint32_t flags)
{
	if (flags & STOP_NO_SYNC_WRITES)
		atomic_store(&group->sync_waits.writes_since_us, 0);
	if (flags & STOP_NO_SYNC_READS)
		atomic_store(&group->sync_waits.reads_since_us, 0);
}
