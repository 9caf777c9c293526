/* app/sys/threads/disk.h - a helper thread that waits for the disk, so that no lcore has to.
 *
 *     disk_submit(job) --ring--> helper: job->run(job) --ring, wake-up--> disk_done()
 *
 * - Jobs run one at a time, in the order they came. A job belongs to the helper from
 *   disk_submit() until disk_done() gives it back.
 * - disk_submit() and disk_done() make no system call but the wake-up of a
 *   sleeping thread, and never wait.
 * - Rule "Atomic replacement". disk_replace: readers of the path see the old text or the new one,
 *   whole, whenever the machine stops; result 0 means that text and name are on disk.
 * - Rule "Appends are not synced". disk_append(): the bytes survive the end of the process, but a
 *   power failure only after the next replacement.
 * - Rule "Spare file". A locked file has a spare beside it, PATH.spare, that holds room on the
 *   disk. If the disk is full, the text is written into the spare and the two files exchange their
 *   names. Only then may a reader that stays in the file during two replacements see it change.
 * One lcore submits and takes back the jobs of a struct disk. A job's run() does its work: that for
 * replacing a file is here, and RDB files have their own.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

struct disk;
struct idle;

#define DISK_JOBS_MAX 64 /* a power of two; one job less than this may be under way */
#define DISK_PATH_MAX 600
/* The size limit of a file that is read whole, and the same in words. */
#define DISK_FILE_MAX       ((size_t)64 << 20)
#define DISK_FILE_TOO_LARGE "the file exceeds the limit of 64 MB"

struct disk_job {
	void (*run)(struct disk_job *job); /* on the helper; sets result */
	int result;                        /* 0 or negative errno */
};

struct disk_replace { /* must begin with job */
	struct disk_job job;
	char path[DISK_PATH_MAX];
	const void *text;
	size_t len;
	/* flock()ed descriptor of the file at path; moves along to the new file. -1: none. */
	int lock_fd;
};

/* Starts the helper thread. waker is woken when a job is done. A background helper has long jobs,
 * and lets other threads on its core go first. Returns NULL, with errno, if there is no memory or
 * thread. */
[[nodiscard]] struct disk *disk_create(struct idle *waker, bool background);
/* Waits for the jobs under way, and ends the thread. disk may be NULL. */
void disk_destroy(struct disk *disk);
/* Hands a job to the helper. Returns false if too many are under way: try again later. */
[[nodiscard]] bool disk_submit(struct disk *disk, struct disk_job *job);
/* Returns the next finished job, or NULL. */
struct disk_job *disk_done(struct disk *disk);
/* Returns whether disk_done() has a job. The lcore asks before it sleeps. */
bool disk_waiting(const struct disk *disk);

/* This is the run() of struct disk_replace (rule "Atomic replacement"). */
void disk_run_replace(struct disk_job *job);
/* These create the spare of a locked file at the start, and remove it at the end. It stays if the
 * disk is nearly full, because the next start might not get the room back. They block. */
void disk_reserve_spare(const struct disk_replace *r);
void disk_release_spare(const struct disk_replace *r);

/* Appends to the file that disk_lock_file() or disk_run_replace() opened, without waiting for
 * the disk. 0 or negative errno: then part of the text may be there. */
int disk_append(int fd, const void *text, size_t len);

/* These block, so they are for jobs. They return 0 or negative errno. path names a file in the
 * directory. */
int disk_write_all(int fd, const uint8_t *at, size_t len);
/* Begins to write a range of the file to the disk, and drops the pages that are there already from
 * the kernel's cache. It is only a hint: the next sync reports errors. */
void disk_write_behind(int fd, uint64_t from, uint64_t to);
/* Calls sync_file_range(), and returns only the errors of a failed writeback. The kernel reports
 * those once, so a later sync would not. */
int disk_write_out(int fd, uint64_t from, uint64_t to, unsigned flags);
int disk_sync(int fd);
int disk_sync_data(int fd); /* the bytes and the size, but not the times */
/* These two succeed on a file system that cannot sync folders. */
int disk_sync_names(int folder);
int disk_sync_directory(const char *path);

enum disk_lock { DISK_LOCKED, DISK_LOCK_HELD, DISK_LOCK_FAILED };
/* Opens or creates path, and locks it for as long as *fd is open. It blocks, so it is for start-up
 * only. *fd is open only with DISK_LOCKED. With DISK_LOCK_FAILED, errno has the reason. */
enum disk_lock disk_lock_file(const char *path, int *fd);
/* Reads the whole file, up to DISK_FILE_MAX, into memory that the caller passes to free(). It
 * blocks, so it is for start-up and for jobs. On failure it returns NULL and sets errno. */
void *disk_read_file(int fd, size_t *len);
