/* app/data/persist/file_pieces.h - a file that data lcore 1 reads or writes through a helper
 * thread, some pieces ahead.
 *
 *     write   file_pieces_room() -> fill it -> file_pieces_write() --job--> helper: open, write
 *     read    file_pieces_read_ahead() --job--> helper: read --> file_pieces_next() -> use it ->
 *             file_pieces_used()
 *     end     file_pieces_end() --job--> helper: close, remove what is temporary
 *             file_pieces_keep() --job--> helper: fsync, rename, close
 *
 * - Rule "Bounded pieces". At most FILE_PIECES pieces are under way, however large the file is: the
 *   faster side waits for the slower one.
 * - No data lcore makes a system call. If a job of the helper fails, error has its errno, and
 *   later jobs do nothing.
 * A node has one: the files at start, later the snapshot of a primary (sync_file.c).
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

#include "app/sys/threads/disk.h"
#include "proto/base/span.h"

#define FILE_PIECE_SIZE ((size_t)256 * 1024)
#define FILE_PIECES     4u

struct allocator;
struct file_pieces;

struct file_piece { /* job must be first */
	struct disk_job job;
	struct file_pieces *file;
	uint8_t *bytes;
	size_t len;      /* read: less than FILE_PIECE_SIZE at the end of the file */
	uint64_t offset; /* in the file */
};

struct file_pieces {
	struct disk *disk; /* set by the owner, who zeroes the rest */
	struct allocator *allocator;
	bool open, ending;                     /* it has begun; its end was asked for */
	uint8_t *memory;                       /* of all pieces */
	struct file_piece pieces[FILE_PIECES]; /* number n at n % FILE_PIECES */
	uint64_t asked, done, used;            /* pieces so far; used: of those that were read */
	size_t taken;                          /* bytes of the next piece that have been used */
	int error;                             /* 0, or the negative errno of a job that failed */
	bool only_written; /* it is not read back; the owner may set it before the first piece */
	/* The helper thread owns these fields while jobs are under way. */
	int fd;     /* -1: none is open */
	int failed; /* negative errno of the first write that failed */
	bool temporary, closed;
	char path[DISK_PATH_MAX];    /* empty: the file is in memory, and can be read only once */
	char kept_as[DISK_PATH_MAX]; /* the file that it replaces at the end; empty: none */
	uint64_t kept_len;           /* its length then; 0: both files are removed */
	struct disk_job end;
};

/* Begins to read fd, which is open already and is closed at the end. If fd is -1, the first job
 * creates the temporary file at path, or in memory if path is empty. Returns false if there is no
 * memory, or another file is still open; fd then stays the caller's. */
bool file_pieces_begin(struct file_pieces *f, struct allocator *allocator, int fd,
		       const char *path);
/* Works as file_pieces_begin() for an existing file, which the first job opens. */
bool file_pieces_begin_reading(struct file_pieces *f, struct allocator *allocator,
			       const char *path);
/* Each turn: takes back what the helper has done, and closes the file after file_pieces_end().
 * True: there was something. */
bool file_pieces_turn(struct file_pieces *f);

/* Returns the piece to fill, from its len on; NULL: all are still being written. */
struct file_piece *file_pieces_room(struct file_pieces *f);
/* Returns whether all pieces are being written. */
bool file_pieces_full(const struct file_pieces *f);
/* Writes that piece, which is full, or the last one. */
void file_pieces_write(struct file_pieces *f);
/* Returns true if no job is under way. */
bool file_pieces_settled(const struct file_pieces *f);

/* Goes back to the beginning, to read what was written. No job may be under way. */
void file_pieces_rewind(struct file_pieces *f);
/* Asks the helper for as many of the next pieces as there is room for. */
void file_pieces_read_ahead(struct file_pieces *f);
/* Returns the next piece of the file, or NULL if it has not been read yet. Its job.result is
 * negative if the read failed. It is valid until file_pieces_used() has used it up. */
const struct file_piece *file_pieces_next(const struct file_pieces *f);
/* Returns the bytes of that piece which have not been used yet. There must be such a piece. */
struct span file_pieces_rest(const struct file_pieces *f);
/* Marks all but the last left bytes of that piece as used. With 0 the piece is done. */
void file_pieces_used(struct file_pieces *f, size_t left);

/* Closes the file in a later turn, and removes a temporary one. Call it at any time. */
void file_pieces_end(struct file_pieces *f);
/* Ends a temporary file, whose first len bytes then replace the file at path durably. With len 0
 * the file at path is removed instead. A failure is logged, and leaves that file as it was. */
void file_pieces_keep(struct file_pieces *f, const char *path, uint64_t len);
/* Returns whether that has been asked for, and is not done yet. */
bool file_pieces_keeps(const struct file_pieces *f);
/* Waits for the helper, destroys f->disk and closes the file. Call it when the lcores have
 * ended. */
void file_pieces_close(struct file_pieces *f);
