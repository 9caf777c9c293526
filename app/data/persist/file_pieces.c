/* app/data/persist/file_pieces.c - jobs of a helper thread, in the order of the file. */
#include "app/data/persist/file_pieces.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "app/db/store/allocator.h"
#include "app/sys/memory/arena.h"
#include "app/sys/threads/folder.h"
#include "app/sys/threads/log.h"
#include "proto/base/assert.h"
#include "proto/base/elapsed.h"

#define WRITE_STEP (4 * FILE_PIECE_SIZE)
#define LONG_FILE  ((uint64_t)16 << 20)

/* ---- on the helper ---- */

/* Starts the writeback of a step, and waits for that of the one before. Otherwise an fsync() that
 * a vote waits for would have to flush all of them. A file that is not read back reuses the same
 * few pages of the kernel's cache, instead of competing with the keys for fresh memory. */
static int
write_out(const struct file_piece *piece)
{
	uint64_t end = piece->offset + piece->len, from = elapsed(2 * WRITE_STEP, end);
	if (end % WRITE_STEP != 0)
		return 0;
	int rc = disk_write_out(piece->file->fd, from, end,
				SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE);
	if (piece->file->only_written && from >= LONG_FILE)
		disk_write_behind(piece->file->fd, from, from + WRITE_STEP);
	return rc;
}

/* Keys are being loaded meanwhile, and their page faults would take a quarter of the lcore's time.
 * A small node gets no pages that it may never use. */
static void
prepare_memory(const struct file_piece *piece)
{
	if (piece->offset >= LONG_FILE)
		arena_fault_ahead();
}

static void
run_write(struct disk_job *job)
{
	struct file_piece *piece = (struct file_piece *)job;
	struct file_pieces *f = piece->file;
	job->result = f->failed;
	if (job->result == 0 && f->fd < 0) {
		f->fd = f->path[0] != '\0'
				? folder_open(f->path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0666)
				: memfd_create("snapshot", MFD_CLOEXEC);
		job->result = f->fd < 0 ? -errno : 0;
	}
	if (job->result == 0)
		job->result = disk_write_all(f->fd, piece->bytes, piece->len);
	if (job->result == 0)
		job->result = write_out(piece);
	f->failed = job->result;
	prepare_memory(piece);
}

/* Pages that the last keys leave unused would stay resident. */
static bool
is_far_from_end(const struct file_piece *piece)
{
	struct stat file;
	return fstat(piece->file->fd, &file) == 0 &&
	       piece->offset + LONG_FILE <= (uint64_t)file.st_size;
}

static void
run_read(struct disk_job *job)
{
	struct file_piece *piece = (struct file_piece *)job;
	struct file_pieces *f = piece->file;
	ssize_t n = 1;
	if (f->fd < 0 && !f->temporary)
		f->fd = folder_open(f->path, O_RDONLY | O_CLOEXEC, 0);
	job->result = f->fd < 0 && !f->temporary ? -errno : 0;
	if (job->result < 0)
		return;
	for (piece->len = 0; piece->len < FILE_PIECE_SIZE && n > 0; piece->len += (size_t)n) {
		n = pread(f->fd, piece->bytes + piece->len, FILE_PIECE_SIZE - piece->len,
			  (off_t)(piece->offset + piece->len));
		if (n < 0) {
			job->result = -errno;
			return;
		}
	}
	if (f->path[0] == '\0') /* the node need not have memory for both the file and its keys */
		(void)!fallocate(f->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
				 (off_t)piece->offset, FILE_PIECE_SIZE);
	if (is_far_from_end(piece))
		prepare_memory(piece);
}

static int
replace_file(const struct file_pieces *f)
{
	if (f->kept_len == 0)
		return folder_unlink(f->kept_as) == 0 || errno == ENOENT ? 0 : -errno;
	int rc = f->failed;
	if (rc == 0 && ftruncate(f->fd, (off_t)f->kept_len) < 0)
		rc = -errno;
	if (rc == 0)
		rc = disk_sync(f->fd);
	if (rc == 0 && folder_rename(f->path, f->kept_as) < 0)
		rc = -errno;
	return rc == 0 ? disk_sync_directory(f->kept_as) : rc;
}

static void
close_file(struct file_pieces *f)
{
	int rc = f->kept_as[0] != '\0' && !f->closed ? replace_file(f) : 0;
	if (rc < 0)
		log_warning("Failed to replace %s with the master's snapshot: %s", f->kept_as,
			    strerrordesc_np(-rc));
	f->closed = true;
	if (f->fd < 0)
		return;
	close(f->fd);
	f->fd = -1;
	if (f->temporary && f->path[0] != '\0')
		folder_unlink(f->path);
}

static void
run_end(struct disk_job *job)
{
	close_file((struct file_pieces *)((char *)job - offsetof(struct file_pieces, end)));
	job->result = 0;
}

/* ---- data lcore 1 ---- */

bool
file_pieces_begin(struct file_pieces *f, struct allocator *allocator, int fd, const char *path)
{
	if (f->open)
		return false;
	f->memory = allocator->alloc(allocator, FILE_PIECES * FILE_PIECE_SIZE);
	if (f->memory == NULL)
		return false;
	f->allocator = allocator;
	f->open = true;
	f->ending = f->closed = f->only_written = false;
	f->kept_as[0] = '\0';
	f->asked = f->done = f->used = f->taken = 0;
	f->error = f->failed = 0;
	f->fd = fd;
	f->temporary = fd < 0;
	snprintf(f->path, sizeof(f->path), "%s", path);
	for (unsigned i = 0; i < FILE_PIECES; i++)
		f->pieces[i] =
			(struct file_piece){.file = f, .bytes = f->memory + i * FILE_PIECE_SIZE};
	return true;
}

bool
file_pieces_begin_reading(struct file_pieces *f, struct allocator *allocator, const char *path)
{
	if (!file_pieces_begin(f, allocator, -1, path))
		return false;
	f->temporary = false;
	return true;
}

static bool
submit(struct file_pieces *f, void (*run)(struct disk_job *job))
{
	struct file_piece *piece = &f->pieces[f->asked % FILE_PIECES];
	piece->job.run = run;
	piece->offset = f->asked * FILE_PIECE_SIZE;
	if (!disk_submit(f->disk, &piece->job))
		return false;
	f->asked++;
	return true;
}

static void
put_away(struct file_pieces *f)
{
	f->allocator->release(f->allocator, f->memory, FILE_PIECES * FILE_PIECE_SIZE);
	f->memory = NULL;
	f->open = f->ending = false;
}

bool
file_pieces_turn(struct file_pieces *f)
{
	struct disk_job *job;
	bool busy = false;
	while (f->open && (job = disk_done(f->disk)) != NULL) {
		busy = true;
		if (job == &f->end) {
			put_away(f);
			return true;
		}
		if (f->error == 0)
			f->error = job->result;
		f->done++;
	}
	if (f->ending && f->end.run == NULL && f->done == f->asked) {
		f->end.run = run_end;
		if (!disk_submit(f->disk, &f->end))
			f->end.run = NULL;
	}
	return busy;
}

bool
file_pieces_full(const struct file_pieces *f)
{
	return f->asked - f->done == FILE_PIECES;
}

struct file_piece *
file_pieces_room(struct file_pieces *f)
{
	struct file_piece *piece = &f->pieces[f->asked % FILE_PIECES];
	if (file_pieces_full(f))
		return NULL;
	if (piece->job.run != NULL) { /* from the last round */
		piece->job.run = NULL;
		piece->len = 0;
	}
	return piece;
}

void
file_pieces_write(struct file_pieces *f)
{
	/* The disk has room for more jobs than there are pieces. */
	bool submitted = submit(f, run_write);
	ASSERT(submitted);
}

bool
file_pieces_settled(const struct file_pieces *f)
{
	return f->asked == f->done;
}

void
file_pieces_rewind(struct file_pieces *f)
{
	ASSERT(file_pieces_settled(f));
	f->asked = f->done = f->used = f->taken = 0;
}

void
file_pieces_read_ahead(struct file_pieces *f)
{
	while (f->open && !f->ending && f->asked < f->used + FILE_PIECES && submit(f, run_read))
		;
}

const struct file_piece *
file_pieces_next(const struct file_pieces *f)
{
	return f->open && f->used < f->done ? &f->pieces[f->used % FILE_PIECES] : NULL;
}

struct span
file_pieces_rest(const struct file_pieces *f)
{
	const struct file_piece *piece = file_pieces_next(f);
	ASSERT(piece != NULL);
	return (struct span){piece->bytes + f->taken, piece->len - f->taken};
}

void
file_pieces_used(struct file_pieces *f, size_t left)
{
	const struct file_piece *piece = file_pieces_next(f);
	ASSERT(piece != NULL);
	f->taken = left > 0 ? piece->len - left : 0;
	f->used += left == 0;
}

void
file_pieces_end(struct file_pieces *f)
{
	if (!f->open || f->ending)
		return;
	f->ending = true;
	f->end.run = NULL;
}

void
file_pieces_keep(struct file_pieces *f, const char *path, uint64_t len)
{
	ASSERT(f->open && !f->ending && f->temporary);
	snprintf(f->kept_as, sizeof(f->kept_as), "%s", path);
	f->kept_len = len;
	file_pieces_end(f);
}

bool
file_pieces_keeps(const struct file_pieces *f)
{
	return f->open && f->kept_as[0] != '\0';
}

void
file_pieces_close(struct file_pieces *f)
{
	disk_destroy(f->disk);
	f->disk = NULL;
	if (!f->open)
		return;
	close_file(f);
	put_away(f);
}
