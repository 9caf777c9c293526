/* app/sys/threads/disk_file.c - files that are there whole or not at all, and locked.
 *
 * The lock is the one that redis-server takes on its nodes.conf (flock; Redis: clusterLockConfig();
 * RULES.md "Format of nodes.conf"), so that neither starts on the other's file. As a file that is
 * replaced takes its lock with it, the new one is locked before it gets the name.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "app/sys/threads/disk.h"
#include "app/sys/threads/folder.h"

/* Tests set this variable to make every fsync take so many ms longer. */
#define DELAY_VARIABLE       "POLLIS_TEST_FSYNC_DELAY_MS"
#define LOCK_ATTEMPTS        10
#define SPARE_GROWTH_DIVISOR 4            /* the spare is a quarter longer than the text */
#define SPARE_STAYS_BELOW    (64ul << 20) /* free bytes on the disk */
#define SPARE_PATH           "%s.spare"
#define FIRST_MODE           0640 /* of a file that replaces none */
#define PRIVATE_MODE         0600 /* of any other, until it inherits its rights */

/* ---- replacing a file ---- */

static void
delay_for_tests(void)
{
	/* NOLINTNEXTLINE(concurrency-mt-unsafe): nobody changes the environment */
	const char *delay = getenv(DELAY_VARIABLE);
	if (delay != NULL) {
		long ms = strtol(delay, NULL, 10);
		struct timespec pause = {ms / 1000, ms % 1000 * 1000000};
		nanosleep(&pause, NULL);
	}
}

int
disk_sync(int fd)
{
	delay_for_tests();
	return fsync(fd) == 0 ? 0 : -errno;
}

int
disk_sync_data(int fd)
{
	delay_for_tests();
	return fdatasync(fd) == 0 ? 0 : -errno;
}

int
disk_write_all(int fd, const uint8_t *at, size_t len)
{
	while (len > 0) {
		ssize_t n = write(fd, at, len);
		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return -errno;
		at += n;
		len -= (size_t)n;
	}
	return 0;
}

void
disk_write_behind(int fd, uint64_t from, uint64_t to)
{
	(void)posix_fadvise(fd, (off_t)from, (off_t)(to - from), POSIX_FADV_DONTNEED);
}

int
disk_write_out(int fd, uint64_t from, uint64_t to, unsigned flags)
{
	int rc = sync_file_range(fd, (off_t)from, (off_t)(to - from), flags);
	return rc < 0 && (errno == EIO || errno == ENOSPC) ? -errno : 0;
}

/* It is a single write(), so that readers see whole lines. */
int
disk_append(int fd, const void *text, size_t len)
{
	ssize_t n = write(fd, text, len);
	return n == (ssize_t)len ? 0 : n < 0 ? -errno : -ENOSPC;
}

/* Some network file systems cannot sync a folder. Redis: fsyncFileDir(). */
int
disk_sync_names(int folder)
{
	return fsync(folder) == 0 || errno == EINVAL || errno == EBADF ? 0 : -errno;
}

int
disk_sync_directory(const char *path)
{
	char folder[DISK_PATH_MAX] = ".";
	const char *slash = strrchr(path, '/');
	size_t len = slash == NULL ? 0 : slash == path ? 1 : (size_t)(slash - path);
	if (len >= sizeof(folder))
		return -ENAMETOOLONG;
	memcpy(folder, path, len); /* without a folder the "." stays */
	if (len > 0)
		folder[len] = '\0';
	int fd = folder_open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
	if (fd < 0)
		return -errno;
	int rc = disk_sync_names(fd);
	close(fd);
	return rc;
}

/* Gives a file the owner, group and mode of the one that it replaces, as far as we may. The rights
 * of a group never pass to another one. */
static void
inherit_rights(int fd, const struct stat *old)
{
	struct stat ours;
	if (fstat(fd, &ours) < 0)
		return;
	bool has_group = ours.st_gid == old->st_gid || fchown(fd, (uid_t)-1, old->st_gid) == 0;
	(void)fchmod(fd, old->st_mode & (has_group ? FOLDER_RIGHTS : S_IRWXU));
	if (ours.st_uid != old->st_uid)
		(void)!fchown(fd, old->st_uid, (gid_t)-1);
}

/* Returns the descriptor of the new file at r->path, or negative errno. */
static int
replace_by_new(const struct disk_replace *r)
{
	char temporary[DISK_PATH_MAX + 32];
	struct stat old;
	snprintf(temporary, sizeof(temporary), "%s.tmp-%d", r->path, (int)gettid());
	bool exists = folder_stat(r->path, &old) == 0;
	int fd = folder_open(temporary, O_RDWR | O_CREAT | O_TRUNC | O_APPEND | O_CLOEXEC,
			     exists ? PRIVATE_MODE : FIRST_MODE);
	if (fd < 0)
		return -errno;
	if (exists)
		inherit_rights(fd, &old);
	int rc = disk_write_all(fd, r->text, r->len);
	if (rc == 0)
		rc = disk_sync(fd);
	if (rc == 0 && r->lock_fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) < 0)
		rc = -errno;
	if (rc == 0 && folder_rename(temporary, r->path) < 0)
		rc = -errno;
	if (rc == 0)
		return fd;
	folder_unlink(temporary);
	close(fd);
	return rc;
}

/* The same by way of the spare, whose blocks are overwritten and so need not be allocated (disk.h
 * "Spare file"). */
static int
replace_by_spare(const struct disk_replace *r, const char *spare)
{
	struct stat old;
	int fd = folder_open(spare, O_RDWR | O_CLOEXEC, 0);
	if (fd < 0)
		return -ENOSPC;
	if (fstat(r->lock_fd, &old) == 0)
		inherit_rights(fd, &old);
	int rc = disk_write_all(fd, r->text, r->len);
	if (rc == 0 && (ftruncate(fd, (off_t)r->len) < 0 || fcntl(fd, F_SETFL, O_APPEND) < 0))
		rc = -errno;
	if (rc == 0)
		rc = disk_sync(fd);
	if (rc == 0 && (flock(fd, LOCK_EX | LOCK_NB) < 0 || folder_exchange(spare, r->path) < 0))
		rc = -errno;
	if (rc == 0)
		return fd;
	close(fd);
	return rc;
}

/* Gives the spare room for a text of len bytes that grows a little. A failure is ignored: the next
 * replacement tries again. */
static void
reserve_spare(const char *spare, size_t len)
{
	struct stat stat;
	off_t size = (off_t)(len + len / SPARE_GROWTH_DIVISOR + 1);
	int fd = folder_open(spare, O_WRONLY | O_CREAT | O_CLOEXEC, PRIVATE_MODE);
	if (fd < 0)
		return;
	if (fstat(fd, &stat) == 0 && stat.st_size < size)
		(void)posix_fallocate(fd, 0, size);
	close(fd);
}

void
disk_run_replace(struct disk_job *job)
{
	struct disk_replace *r = (struct disk_replace *)job;
	char spare[DISK_PATH_MAX + 32];
	snprintf(spare, sizeof(spare), SPARE_PATH, r->path);
	int fd = replace_by_new(r);
	if ((fd == -ENOSPC || fd == -EDQUOT) && r->lock_fd >= 0)
		fd = replace_by_spare(r, spare);
	if (fd < 0) {
		job->result = fd;
		return;
	}
	job->result = disk_sync_directory(r->path);
	if (r->lock_fd < 0) {
		close(fd);
		return;
	}
	close(r->lock_fd);
	r->lock_fd = fd;
	reserve_spare(spare, r->len);
}

void
disk_reserve_spare(const struct disk_replace *r)
{
	char spare[DISK_PATH_MAX + 32];
	struct stat file;
	snprintf(spare, sizeof(spare), SPARE_PATH, r->path);
	if (fstat(r->lock_fd, &file) == 0 && file.st_size > 0)
		reserve_spare(spare, (size_t)file.st_size);
}

void
disk_release_spare(const struct disk_replace *r)
{
	char spare[DISK_PATH_MAX + 32];
	struct statvfs disk;
	snprintf(spare, sizeof(spare), SPARE_PATH, r->path);
	if (fstatvfs(r->lock_fd, &disk) == 0 && disk.f_bavail * disk.f_frsize >= SPARE_STAYS_BELOW)
		folder_unlink(spare);
}

/* ---- at start ---- */

/* Another process may replace the file between our open() and flock(). We would then hold the lock
 * of a file that no longer has a name. */
static bool
is_still_at(int fd, const char *path)
{
	struct stat ours, named;
	return fstat(fd, &ours) == 0 && folder_stat(path, &named) == 0 &&
	       ours.st_ino == named.st_ino && ours.st_dev == named.st_dev;
}

enum disk_lock
disk_lock_file(const char *path, int *fd)
{
	for (int i = 0; i < LOCK_ATTEMPTS; i++) {
		*fd = folder_open(path, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, FIRST_MODE);
		if (*fd < 0)
			return DISK_LOCK_FAILED;
		if (flock(*fd, LOCK_EX | LOCK_NB) < 0) {
			bool held = errno == EWOULDBLOCK;
			int saved = errno;
			close(*fd);
			errno = saved;
			return held ? DISK_LOCK_HELD : DISK_LOCK_FAILED;
		}
		if (is_still_at(*fd, path))
			return DISK_LOCKED;
		close(*fd);
	}
	return DISK_LOCK_HELD;
}

void *
disk_read_file(int fd, size_t *len)
{
	struct stat stat;
	if (fstat(fd, &stat) < 0)
		return NULL;
	if (stat.st_size < 0 || (size_t)stat.st_size > DISK_FILE_MAX) {
		errno = EFBIG;
		return NULL;
	}
	uint8_t *text = malloc((size_t)stat.st_size + 1);
	*len = 0;
	while (text != NULL && *len < (size_t)stat.st_size) {
		ssize_t n = pread(fd, text + *len, (size_t)stat.st_size - *len, (off_t)*len);
		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0) {
			free(text);
			return NULL;
		}
		if (n == 0)
			break;
		*len += (size_t)n;
	}
	return text;
}
