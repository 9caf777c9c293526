/* app/data/persist/aof/aof_writer.h - the helper thread that copies the replication stream into the
 * incr file, and syncs that as appendfsync says.
 *
 *     data lcores --limit--> writer: stream --> proto/aof/encoder.h --> write(), fdatasync()
 *     data lcore 1 --one order at a time-->        --written, durable--> reply fences, WAITAOF
 *
 * - The writer reads the stream up to limit, which lcores raise outside barriers only. So it gets
 *   an order of a barrier before any byte that was appended in that barrier or later.
 * - Rule "Write errors". After a write error the file is cut back to its last whole batch. The
 *   bytes stay in the stream, and are tried again each second. A batch without commands is dropped
 *   instead.
 * - Rule "Failed sync". After a failed sync nothing is known about the file, because the kernel may
 *   have dropped the pages. The writer then gives the file up, and only a new base can follow. With
 *   always it first cuts off what was not synced. A restart would otherwise load those bytes from
 *   the page cache, and append acknowledged writes behind a hole.
 * - Everything that arrives during one write or sync is covered by the next one (group commit).
 * - With everysec a second thread syncs, and writing goes on meanwhile. Acknowledged writes then
 *   survive the end of the process, however long the sync takes.
 * - Rule "Checksum per batch". In a file with position marks, each batch ends with a checksum. It
 *   is part of the same write, so it costs no system call.
 *
 * Places in the stream are positions: unlike offsets, they never fall (app/data/stream/stream.h).
 */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

#include "app/data/persist/aof/aof_claim.h"
#include "app/data/persist/aof/aof_folder.h"
#include "app/data/persist/snapshot.h"
#include "app/db/config/choices.h"
#include "app/sys/threads/activity.h"
#include "app/sys/threads/disk.h"
#include "app/sys/threads/idle.h"
#include "proto/aof/checksum.h"
#include "proto/aof/encoder.h"

/* With more unwritten bytes than this, writes wait for the disk. */
#define AOF_BEHIND_MAX ((uint64_t)64 << 20)

struct persist;

enum aof_order_kind {
	AOF_ORDER_OPEN,    /* aof_folder_open(), after a load */
	AOF_ORDER_RESUME,  /* append to that file from position on */
	AOF_ORDER_START,   /* append to a new temporary file from position on */
	AOF_ORDER_ADOPT,   /* list that file, with a received snapshot as its base */
	AOF_ORDER_ROTATE,  /* continue in the next incr file at position */
	AOF_ORDER_RELABEL, /* the replication id has changed */
	AOF_ORDER_STOP,    /* sync and close the file at position */
	AOF_ORDER_CLEAN,   /* aof_folder_clean() */
	AOF_ORDER_CLAIM,   /* sync the file at position, and make the claim (aof_claim.h) */
	AOF_ORDER_RETRACT, /* retract it */
};

struct aof_order {
	enum aof_order_kind kind;
	struct aof_folder folder;
	uint64_t position;
	struct snapshot_history history; /* at position; without an id, no marks are written */
	struct aof_lineage lineage;      /* of that history */
	bool retracts; /* for AOF_ORDER_OPEN: the claim goes before any file is changed */
	/* These are the arguments of aof_folder_open(). */
	struct aof_tear tear;
	struct aof_base base;
	struct aof_first_base first_base;
	struct aof_checksum checksum; /* for AOF_ORDER_RESUME: of what has been loaded */
	/* The writer sets these. */
	int result;     /* 0 or negative errno */
	uint64_t bytes; /* aof_writer.bytes when it was done */
};

struct aof_sync { /* job must be first */
	struct disk_job job;
	int fd;
	uint64_t position, offset, commands; /* how far the file had the stream when it began */
	uint64_t began_us, ended_us;
	bool was_slow; /* it has been counted in slow_syncs */
};

struct aof_writer { /* job must be first */
	struct disk_job job;
	struct persist *node;
	struct disk *disk;
	bool running;        /* its job has been submitted */
	bool has_spare_core; /* thread.h */
	struct idle idle;
	struct aof_order order; /* the writer's while ordered is 1 */
	_Atomic unsigned ordered;
	_Atomic bool closing;
	/* Lcores write these. */
	_Atomic enum aof_policy policy;
	_Atomic bool stamps;       /* aof-timestamp-enabled */
	_Atomic bool is_awaited;   /* replies wait for each batch */
	_Atomic uint64_t urgent;   /* up to this offset it syncs at once, whatever the policy */
	_Atomic uint64_t required; /* see aof_require_sync() */
	_Atomic bool exits;        /* a disk error ends the process */
	_Atomic uint64_t delay_us; /* DEBUG AOF-FLUSH-SLEEP */
	alignas(64) _Atomic uint64_t limit;
	_Atomic uint64_t seen_limit; /* the writer's: limit, when it last looked for work */
	/* The writer writes these. */
	alignas(64) _Atomic uint64_t taken; /* the position up to which the file has the stream */
	_Atomic uint64_t bytes;             /* written to all incr files so far */
	_Atomic uint64_t slow_syncs;        /* that took 2 s or more while writes arrived */
	_Atomic uint64_t write_us, sync_us; /* the longest since the reader cleared them */
	_Atomic int error;                  /* errno of the last write or sync; 0: it worked */
	_Atomic bool lost;                  /* it has given the file up */
	_Atomic bool syncing;
	struct activity sync_activity; /* only a sync ends a step */
	struct activity activity;      /* each write and each sync ends a step */
	/* Only the writer uses these. */
	alignas(64) int fd;          /* -1: none is open */
	bool follows;                /* it appends the stream to fd */
	bool is_complete;            /* the thread has ended, and the file has the whole stream */
	struct aof_folder folder;    /* of the last AOF_ORDER_START; else its path is empty */
	struct aof_claim_file claim; /* lcores use it too, until the load has ended */
	struct aof_encoder encoder;
	struct aof_checksum checksum;
	uint64_t size;      /* of the file */
	uint64_t safe_size; /* no reply has depended on later bytes; UINT64_MAX: unknown */
	uint64_t synced_commands, group; /* group: commands for which the next sync waits */
	struct aof_sync sync;            /* the running or last one */
	struct disk *syncer;
	bool syncer_is_busy;
	uint64_t retry_at_us, log_at_us;
	enum aof_policy seen_policy; /* when it last looked for work */
	uint8_t *input, *output;
};

/* Starts the thread of a zeroed writer. Returns false and sets errno on failure. Call
 * aof_writer_close() in both cases. */
bool aof_writer_open(struct aof_writer *w, struct persist *node);
/* Writes and syncs the stream up to limit, and ends the thread. Returns whether that has completed
 * a file with position marks. w->checksum is then that of the whole file. */
bool aof_writer_close(struct aof_writer *w);
/* Hands w->order to the writer, which wakes data lcore 1 when it is done. Only data lcore 1 or the
 * actor of a barrier may call this, and only while the writer has no order. */
void aof_writer_order(struct aof_writer *w);
/* Raises limit to position. Any data lcore may call this. */
void aof_writer_allow(struct aof_writer *w, uint64_t position);
/* Begins an encoder at this place of the stream. Any thread may call this. */
void aof_writer_init_encoder(struct aof_encoder *encoder, const struct snapshot_history *history);

static inline bool
aof_writer_has_order(const struct aof_writer *w)
{
	return atomic_load(&w->ordered) != 0;
}
