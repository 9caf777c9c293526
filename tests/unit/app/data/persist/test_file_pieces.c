/* tests/unit/app/data/persist/test_file_pieces.c - a file written and read back by a helper thread:
 * whole, bounded, and gone afterwards. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "app/data/persist/file_pieces.h"
#include "app/db/store/allocator.h"
#include "app/sys/threads/idle.h"
#include "tests/unit/runner.h"

#define WAIT_S    10
#define LONG_SIZE ((size_t)20 << 20)
#define SIZE      (FILE_PIECES * 3 * FILE_PIECE_SIZE + 12345)

static struct idle idle;
static struct allocator allocator;
static char path[64];

static struct file_pieces *
start(void)
{
	struct file_pieces *f = calloc(1, sizeof(*f));
	allocator_init_libc(&allocator);
	ck_assert_int_eq(idle_init(&idle), 0);
	f->disk = disk_create(&idle, true);
	f->fd = -1;
	snprintf(path, sizeof(path), "/tmp/pollis-test-pieces-%d", (int)getpid());
	ck_assert_ptr_nonnull(f->disk);
	return f;
}

static void
stop(struct file_pieces *f)
{
	file_pieces_close(f);
	ck_assert_ptr_null(f->memory);
	free(f);
	idle_close(&idle);
}

/* One of the turns in which the helper may have got on. */
static void
turn(struct file_pieces *f)
{
	static time_t begun;
	const struct timespec moment = {.tv_nsec = 100000};
	begun = begun == 0 ? time(NULL) : begun;
	ck_assert(time(NULL) < begun + WAIT_S);
	if (!file_pieces_turn(f))
		nanosleep(&moment, NULL);
}

static uint8_t
byte_at(size_t at)
{
	return (uint8_t)(at * 31 + (at >> 16));
}

static void
write_all(struct file_pieces *f, size_t size)
{
	for (size_t at = 0; at < size;) {
		struct file_piece *piece = file_pieces_room(f);
		if (piece == NULL) {
			turn(f);
			continue;
		}
		while (piece->len < FILE_PIECE_SIZE && at < size)
			piece->bytes[piece->len++] = byte_at(at++);
		file_pieces_write(f);
	}
	while (!file_pieces_settled(f))
		turn(f);
}

START_TEST(what_was_written_is_read_and_the_file_is_removed)
{
	struct file_pieces *f = start();
	ck_assert(file_pieces_begin(f, &allocator, -1, path));
	ck_assert(!file_pieces_begin(f, &allocator, -1, path)); /* one at a time */
	write_all(f, SIZE);
	ck_assert_int_eq(f->error, 0);
	ck_assert_int_eq(access(path, F_OK), 0);
	file_pieces_rewind(f);
	size_t at = 0, wrong = 0;
	while (at < SIZE) {
		file_pieces_read_ahead(f);
		const struct file_piece *piece = file_pieces_next(f);
		if (piece == NULL) {
			turn(f);
			continue;
		}
		struct span rest = file_pieces_rest(f);
		size_t left = rest.len / 3; /* a piece is used in several steps */
		for (size_t i = 0; i < rest.len - left; i++)
			wrong += rest.at[i] != byte_at(at++);
		file_pieces_used(f, left);
	}
	ck_assert_uint_eq(at, SIZE);
	ck_assert_uint_eq(wrong, 0);
	file_pieces_end(f);
	while (f->open)
		turn(f);
	ck_assert_int_ne(access(path, F_OK), 0);
	ck_assert_uint_eq(allocator.used, 0);
	ck_assert(file_pieces_begin(f, &allocator, -1, path)); /* the next one may come */
	stop(f);
}
END_TEST

START_TEST(a_disk_that_refuses_is_told_and_bounds_memory)
{
	struct file_pieces *f = start();
	ck_assert(file_pieces_begin(f, &allocator, -1, "/nonexistent/folder/file"));
	for (unsigned i = 0; i < FILE_PIECES; i++) {
		file_pieces_room(f)->len = 1;
		file_pieces_write(f);
	}
	ck_assert_ptr_null(file_pieces_room(f)); /* file_pieces.h "Bounded pieces" */
	while (!file_pieces_settled(f))
		turn(f);
	ck_assert_int_eq(f->error, -ENOENT);
	stop(f);
}
END_TEST

START_TEST(a_node_that_ends_leaves_no_temporary_file)
{
	struct file_pieces *f = start();
	ck_assert(file_pieces_begin(f, &allocator, -1, path));
	file_pieces_room(f)->len = 1;
	file_pieces_write(f);
	stop(f);
	ck_assert_int_ne(access(path, F_OK), 0);
}
END_TEST

static size_t dropped; /* by the helper, and read when it has settled */

int
posix_fadvise(int fd, off_t offset, off_t len, int advise)
{
	(void)fd, (void)offset;
	dropped += advise == POSIX_FADV_DONTNEED ? (size_t)len : 0;
	return 0;
}

static size_t
dropped_of_long_file(bool only_written)
{
	struct file_pieces *f = start();
	dropped = 0;
	ck_assert(file_pieces_begin(f, &allocator, -1, path));
	f->only_written = only_written;
	write_all(f, LONG_SIZE);
	ck_assert_int_eq(f->error, 0);
	stop(f);
	return dropped;
}

START_TEST(a_long_file_stays_in_the_kernels_cache_only_to_be_read_back)
{
	ck_assert_uint_eq(dropped_of_long_file(false), 0);
	ck_assert_uint_gt(dropped_of_long_file(true), 0);
}
END_TEST

int
main(void)
{
	return RUN_CASES("file_pieces", what_was_written_is_read_and_the_file_is_removed,
			 a_disk_that_refuses_is_told_and_bounds_memory,
			 a_node_that_ends_leaves_no_temporary_file,
			 a_long_file_stays_in_the_kernels_cache_only_to_be_read_back);
}
