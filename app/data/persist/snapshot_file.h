/* app/data/persist/snapshot_file.h - writes a snapshot to a temporary file, for an RDB file or for
 * the base of an append-only file, or to a file without a name for a full sync.
 *
 *     parts of all lcores --> sender --jobs--> helper: begin(), compress, write ..., fsync, end()
 *                                    <-------- ended()
 *
 * The sender calls the functions, or the actor of a barrier. It is the parameter named first, and
 * is data lcore 1 for all files with a name.
 */
#pragma once
#include <errno.h>
#include <stdint.h>

#include "app/data/persist/rdb/rdb_compress.h"
#include "app/data/persist/snapshot.h"
#include "app/sys/threads/disk.h"
#include "app/sys/threads/ipc/part.h"

#define SNAPSHOT_FILE_JOBS 32u

struct persist;
struct snapshot_file;

/* What the file is for. Results are 0 or negative errno. */
struct snapshot_file_use {
	/* Runs on the helper before the file is created. */
	int (*begin)(void *owner);
	/* Runs on the helper for all bytes of the RDB file in order, and passes them or another
	 * form of them to snapshot_file_write(). NULL: they are written as they are. */
	int (*convert)(void *owner, struct span bytes);
	/* Runs on the helper at the end. With result 0 the file is complete and synced, and this
	 * gives it its name. given_up is the reason for -ECANCELED. Returns the final result. After
	 * a failure the file is removed. */
	int (*end)(void *owner, int result, const char *given_up);
	/* Runs on the sender with that result. */
	void (*ended)(struct persist_lcore *first, int result);
	/* The file loses its name at once, and is not synced. begin() and end() are not called.
	 * After a success, ended() takes snapshot_file.fd over and sets it to -1. */
	bool unnamed;
};

struct snapshot_file_job { /* job must be first */
	struct disk_job job;
	struct snapshot_file *file;
	struct remote_part *part; /* NULL: the end of the file */
	bool in_use, complete;    /* complete: no part is missing */
	const char *given_up;
};

struct snapshot_file {
	/* The owner sets these once, and fd to -1. */
	struct disk *disk;
	const struct snapshot_file_use *use;
	void *owner;
	/* The owner may set these before snapshot_file_begin(). */
	enum snapshot_reader reader;
	const struct slot_bitmap *slots; /* whose keys it has; NULL: all */
	bool uncompressed;    /* regardless of rdbcompression, because convert() makes commands */
	bool taking;          /* the snapshot's shares are not complete */
	bool ending;          /* they are; the end has not been submitted yet */
	bool failed;          /* no memory for a share; or given up */
	const char *given_up; /* why it is no longer wanted, for the log; NULL: it is */
	unsigned jobs_under_way;
	struct remote_parts parts; /* parts that wait for a free job */
	struct snapshot_file_job jobs[SNAPSHOT_FILE_JOBS];
	/* The helper thread owns these fields while jobs are under way. */
	int fd; /* -1: none is open */
	int error;
	bool compresses;
	struct rdb_compress_options compression;
	struct rdb_compress *compress;
	struct allocator heap;
	uint64_t crc, size, written_out;
	uint64_t waits, least_wait_us; /* for the disk, after each step */
	_Atomic uint64_t step;         /* snapshot_file_hurry() may raise it at any time */
	char temporary[DISK_PATH_MAX]; /* the owner sets it before snapshot_file_begin() */
};

/* Cuts a snapshot for the file. Call it inside a barrier, while no snapshot is under way and the
 * file is not busy. history may be NULL. An urgent file does not yield the disk to others. */
void snapshot_file_begin(struct persist_lcore *first, struct snapshot_file *file,
			 const struct snapshot_history *history, bool urgent);
/* Makes a file urgent that is under way. It also becomes so when old values pile up (pile.h). */
void snapshot_file_hurry(struct snapshot_file *file);
/* Stops the file if it is busy. Once its end has been submitted, this comes too late. */
void snapshot_file_give_up(struct persist *node, struct snapshot_file *file, const char *why);
/* Call this each turn. The end is submitted only if may_end. Returns true if there was work. */
bool snapshot_file_turn(struct persist_lcore *first, struct snapshot_file *file, bool may_end);
/* Appends bytes to the file. It is for snapshot_file_use.convert. */
int snapshot_file_write(struct snapshot_file *file, struct span bytes);
/* Waits for the helper, destroys file->disk, and removes a file that is half written. Call it when
 * the lcores have ended. */
void snapshot_file_close(struct snapshot_file *file);

/* Returns whether the file has begun, and ended() has not been called yet. */
static inline bool
snapshot_file_is_busy(const struct snapshot_file *file)
{
	return file->taking || file->ending || file->jobs_under_way > 0;
}

/* Returns whether this result of ended() means that the snapshot lacked memory. The disk may be
 * sound then. */
static inline bool
snapshot_file_lacked_memory(const struct snapshot_file *file, int result)
{
	return result == -ENOMEM && file->error == 0;
}

/* Returns whether its end has been submitted, and ended() has not been called yet. */
static inline bool
snapshot_file_is_finishing(const struct snapshot_file *file)
{
	return !file->taking && !file->ending && file->jobs_under_way > 0;
}
