/* app/data/persist/aof/aof.h - the append-only file: a snapshot as its base, and the replication
 * stream since the snapshot's cut in incr files.
 *
 *     OFF --appendonly yes--> WAITING --cut--> STARTING --the base is listed--> ON
 *                                ^-- the stream no longer continues the files --'
 *     LOADING --> ON            any state --appendonly no--> OFF
 *
 * - The listed files always hold the keys as they were at some moment. In WAITING and STARTING
 *   they are the old files, and new writes are not durable yet.
 * - In state ON with appendfsync always, no reply leaves before the writes that it depends on are
 *   synced (app/data/stream/reply_fences.h). With the other policies and aof-write-before-reply,
 *   no write is acknowledged before it is in the file.
 * - Rule "Failing or slow disk". While the file cannot be written, writes are refused with
 *   -MISCONF, and clients whose replies were waiting for it are disconnected. While the disk is
 *   more than AOF_BEHIND_MAX bytes behind, writes wait.
 * - Rule "Base after a full sync". After a full sync, writes wait until the received snapshot is
 *   the listed base. If a rewrite has to make the base, they wait for that with appendfsync always.
 * - With sync-replication and always, a whole node stays whole across a crash (aof_claim.h).
 *
 * Commands and replication only change what is wanted. aof_act() compares that with the state at
 * the end of each barrier, and takes the next step.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/data/persist/snapshot.h"
#include "app/sys/threads/disk.h"

/* An idle lcore polls so long for a write or sync. After that, a wake-up adds little. */
#define AOF_POLL_US UINT64_C(600)

struct aof;
struct aof_lineage;
struct applier_rules;
struct call;
struct persist;
struct persist_lcore;
struct resp_writer;
struct text;

/* Calls into replication. The first argument is a persist_lcore.replication. */
struct aof_hooks {
	/* These access the stream by position, from any thread. read() returns false if the bytes
	 * are overwritten. need() keeps the bytes from a position on, or none with UINT64_MAX. */
	uint64_t (*end)(const void *replication);
	uint64_t (*committed)(const void *replication);
	bool (*read)(const void *replication, uint64_t position, uint8_t *at, size_t len);
	void (*need)(void *replication, uint64_t position);
	/* The others are called inside a barrier. This one appends all earlier writes to the
	 * stream, makes a primary go on doing so, and returns the history at the stream's end. Its
	 * id is empty if no other node can share that history. */
	struct snapshot_history (*history)(void *replication);
	/* Returns the histories that the current one continues. */
	const struct aof_lineage *(*lineage)(const void *replication);
	/* Takes bytes of the backlog that a load has rebuilt (proto/aof/rebuild.h). */
	void (*rebuilt)(void *replication, uint64_t offset, struct span bytes);
	/* These are for sync-replication: whether nodes.conf had a mark at the start, and whether
	 * the node is whole now. Data lcore 1 also calls them outside barriers. */
	bool (*is_member)(const void *replication);
	bool (*is_whole)(const void *replication);
	const struct applier_rules *replay; /* for the commands of files */
};

/* Starts the helper threads and sets node->aof. Returns false and sets errno on failure. Call
 * aof_close() in both cases. */
bool aof_open(struct persist *node);
/* Reads or retracts the claim, before any file is loaded. After a failure, load.error is set. */
bool aof_open_claim(struct persist_lcore *first);
/* Syncs the rest of the stream and stops the threads. Call it when the lcores have ended. */
void aof_close(struct persist *node);

/* Each data lcore calls this once a turn, after its appends. Returns true if there was work. */
bool aof_turn(struct persist_lcore *l);
/* Lets the writer take what has been appended. This is reply_fences.wake_disk. */
void aof_wake(void *persist);
/* Waking the writer is a system call. So while replies wait for it, a turn that has received frames
 * leaves that to the next, unless 200 us have passed since the first such turn began (turn_us).
 * If more than 200 writers send in bursts, the limit is 1 us for each, up to 1 ms, because the
 * others keep the lcore busy, and larger batches cost less. A gap of up to 150 us after a burst
 * then does not end the batch.
 * Call this before aof_turn(). Returns whether this turn defers; persist_next_at() has the next. */
bool aof_defer(struct persist_lcore *l, unsigned frames, unsigned writers, uint64_t turn_us);
/* The background job (background.h). Its watch schedules an automatic rewrite if one is due. */
void aof_watch(struct persist_lcore *first);
uint64_t aof_next_at(const struct persist_lcore *first);
bool aof_has_work(const struct persist_lcore *first);
bool aof_wants_barrier(const struct persist_lcore *l);
/* Call this at the end of every barrier, when all writes have been appended to the stream. */
void aof_act(struct persist_lcore *l);

/* Reports that the keys have changed in a way that the stream does not show, so that a new base is
 * needed. With an errno in error, writes are refused until then. Data lcore 1 or the actor of a
 * barrier calls it, before anything else is appended. */
void aof_break(struct persist *node, int error);
/* Gets the path at which a full sync is to keep its snapshot. Returns false if the file is off. */
bool aof_received_path(const struct persist *node, char path[DISK_PATH_MAX]);
/* Reports that the keys are now those of that snapshot, which has size bytes and is being moved
 * there by persist.pieces. Call it inside a barrier, before anything is appended to the stream. */
void aof_adopt(struct persist_lcore *l, uint64_t size);
/* Returns whether somebody had changed the files that were loaded. Their position in the stream
 * then does not describe the keys. */
bool aof_was_edited(const struct persist *node);
/* Returns NULL unless the files that were loaded meet the claim, and else the histories that theirs
 * continues. */
const struct aof_lineage *aof_vouched_lineage(const struct persist *node);
/* This is repl_aof_kept_offset(). */
uint64_t aof_kept_offset(const struct persist *node);
/* Restarts a rewrite that is taking its snapshot. Call it on data lcore 1, or inside a barrier. */
void aof_restart_rewrite(struct persist *node, const char *why);
/* Makes a rewrite urgent that is under way. Any data lcore may call it. */
void aof_hurry_rewrite(struct persist *node);
/* Returns whether the snapshot under way is that of a rewrite. Call it on data lcore 1, or inside a
 * barrier; likewise the next two functions. */
bool aof_takes_snapshot(const struct persist *node);
/* Returns whether the writer could not take the rest of the stream, or its base, yet. */
bool aof_delays_shutdown(const struct persist *node);
/* Logs why a shutdown would lose writes, if it would. Returns true if it must fail for that. */
bool aof_refuses_shutdown(struct persist_lcore *first, bool forced);

/* Any data lcore may call the next five functions. This one returns whether the state is not OFF,
 * so that a primary must append its writes to the stream. */
bool aof_needs_stream(const struct persist *node);
/* Gets the offset up to which the stream would survive a power failure. False: there is none. */
bool aof_durable(const struct persist *node, uint64_t *offset);
/* Returns the bytes of the stream that are not written to the file yet. */
uint64_t aof_unwritten(const struct persist_lcore *l);
/* Returns whether writes have to wait for the disk (rules "Failing or slow disk" and
 * "Base after a full sync"). */
bool aof_is_behind(const struct persist_lcore *l);
/* Returns for how long the service has waited for one write or sync of the files. offset is the end
 * of the stream. Any lcore may call it. */
uint64_t aof_stalled_us(struct persist *node, uint64_t offset, uint64_t now_us);
/* Returns whether a restart may load a file that ends before offset. */
bool aof_lacks(const struct persist *node, uint64_t offset);
/* Returns whether the stream is synced up to offset, or there is no file that can be. Otherwise it
 * asks for a sync. Any data lcore may call it, again and again. */
bool aof_sync_now(struct persist *node, uint64_t offset);
/* Makes the wait for that sync count as a stall, because slots are paused without a limit. */
void aof_require_sync(struct persist *node, uint64_t offset);
/* Returns whether the files have yet to show the effect of a CONFIG SET. */
bool aof_is_settling(const struct persist *node);

/* These are the hooks of BGREWRITEAOF and DEBUG AOF-FLUSH-SLEEP (app/db/exec/hooks.h). */
const char *aof_rewrite(void *persist_lcore, bool *later);
void aof_delay(void *persist_lcore, uint64_t us);
/* These append the aof_ fields of INFO, and reset them for CONFIG RESETSTAT. Call them on data
 * lcore 1, or inside a barrier. */
void aof_info(const struct persist_lcore *l, struct text *out);
void aof_reset_stats(struct persist *node);
