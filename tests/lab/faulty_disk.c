/* tests/lab/faulty_disk.c - records what a node has synced, and makes its disk misbehave. A test
 * preloads this library, and names a folder in POLLIS_TEST_DISK. tests/lab/aof.py is the other end.
 *
 * The folder gets a hard link to each file that the node syncs, named after its inode, and a
 * journal with a line for each sync that has returned:
 *
 *     file INODE SIZE
 *     folder INODE NAME INODE NAME INODE ...
 *
 * The test gives orders by creating files there:
 *
 *     fail    fdatasync() fails with EIO
 *     network fsync() of a folder fails with EINVAL, as on some network file systems
 *     stall   fdatasync() and posix_fadvise() wait until the file is removed, for at most 60 s
 *     slow    fdatasync() takes a second
 *     delay   has a number of milliseconds, which each fsync() and fdatasync() takes longer
 *     hang    has a pattern: writes and syncs stall for files whose path matches it
 *     preempt the main thread pauses for 300 ms whenever it has woken another thread
 *     kill    has a number n: SIGKILL comes before the n-th fsync(), renameat() or unlinkat()
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define TEXT_MAX     8192
#define STALL_MS_MAX 60000
#define PREEMPT_US   300000
#define HANG_POLL_MS 10

static int
control_folder(void)
{
	static _Atomic int fd = -1;
	if (fd < 0) /* NOLINTNEXTLINE(concurrency-mt-unsafe): nobody changes the environment */
		fd = open(getenv("POLLIS_TEST_DISK"), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	return fd;
}

static bool
is_ordered(const char *order)
{
	return faccessat(control_folder(), order, F_OK, 0) == 0;
}

/* Returns -1 without that order. */
static long
ordered_number(const char *order)
{
	char text[32] = "";
	int fd = openat(control_folder(), order, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return -1;
	long number = read(fd, text, sizeof(text) - 1) > 0 ? strtol(text, NULL, 10) : -1;
	close(fd);
	return number;
}

static void
count_step(void)
{
	static _Atomic long steps;
	long last = ordered_number("kill");
	if (last >= 0 && ++steps >= last)
		kill(getpid(), SIGKILL);
}

static bool
hangs(int fd)
{
	char pattern[PATH_MAX] = "", path[PATH_MAX] = "", name[64];
	int order = openat(control_folder(), "hang", O_RDONLY | O_CLOEXEC);
	if (order < 0)
		return false;
	snprintf(name, sizeof(name), "/proc/self/fd/%d", fd);
	bool matches = read(order, pattern, sizeof(pattern) - 1) > 0 &&
		       readlink(name, path, sizeof(path) - 1) > 0 && fnmatch(pattern, path, 0) == 0;
	close(order);
	return matches;
}

static void
hang_if_ordered(int fd)
{
	for (unsigned ms = 0; ms < STALL_MS_MAX && hangs(fd); ms += HANG_POLL_MS)
		usleep(HANG_POLL_MS * 1000);
}

ssize_t
write(int fd, const void *buf, size_t n)
{
	hang_if_ordered(fd);
	ssize_t written = syscall(SYS_write, fd, buf, n);
	if (written == sizeof(eventfd_t) && gettid() == getpid() && is_ordered("preempt"))
		usleep(PREEMPT_US);
	return written;
}

/* The C library does not call the function above. */
int
fflush(FILE *stream)
{
	if (stream == NULL)
		return fflush_unlocked(NULL);
	flockfile(stream);
	hang_if_ordered(fileno(stream));
	int rc = fflush_unlocked(stream);
	funlockfile(stream);
	return rc;
}

/* Keeps an open file's contents, whatever becomes of its name. */
static void
keep(int fd, ino_t inode)
{
	char from[64], to[32];
	snprintf(from, sizeof(from), "/proc/self/fd/%d", fd);
	snprintf(to, sizeof(to), "%lu", inode);
	(void)!linkat(AT_FDCWD, from, control_folder(), to, AT_SYMLINK_FOLLOW);
}

static int
describe_folder(int fd, ino_t inode, char text[TEXT_MAX])
{
	int len = snprintf(text, TEXT_MAX, "folder %lu", inode);
	DIR *folder = fdopendir(openat(fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
	const struct dirent *entry;
	struct stat file;
	if (folder == NULL)
		abort();
	/* NOLINTNEXTLINE(concurrency-mt-unsafe): a stream of our own */
	while ((entry = readdir(folder)) != NULL) {
		int opened = openat(fd, entry->d_name, O_RDONLY | O_CLOEXEC);
		if (opened < 0)
			continue;
		if (entry->d_name[0] != '.' && fstat(opened, &file) == 0) {
			keep(opened, file.st_ino);
			len += snprintf(text + len, TEXT_MAX - (size_t)len, " %s %lu",
					entry->d_name, file.st_ino);
		}
		if (len >= TEXT_MAX - 1)
			abort();
		close(opened);
	}
	closedir(folder);
	return len;
}

/* Only what existed before the call counts as synced. */
static int
sync_and_record(long call, int fd)
{
	char text[TEXT_MAX];
	struct stat file;
	hang_if_ordered(fd);
	if (fstat(fd, &file) < 0)
		return -1;
	if (S_ISDIR(file.st_mode) && is_ordered("network")) {
		errno = EINVAL;
		return -1;
	}
	int len = S_ISDIR(file.st_mode)
			  ? describe_folder(fd, file.st_ino, text)
			  : snprintf(text, sizeof(text), "file %lu %ld", file.st_ino, file.st_size);
	keep(fd, file.st_ino);
	long delay_ms = ordered_number("delay");
	if (delay_ms > 0)
		usleep((useconds_t)delay_ms * 1000);
	if (syscall(call, fd) < 0)
		return -1;
	text[len++] = '\n';
	int journal = openat(control_folder(), "journal", O_WRONLY | O_APPEND | O_CLOEXEC);
	if (write(journal, text, (size_t)len) != len)
		abort();
	return close(journal);
}

int
fsync(int fd)
{
	count_step();
	return sync_and_record(SYS_fsync, fd);
}

static void
stall_if_ordered(void)
{
	for (unsigned ms = 0; ms < STALL_MS_MAX && is_ordered("stall"); ms++)
		usleep(1000);
}

/* The node uses this hint to begin writing to the disk. */
int
posix_fadvise(int fd, off_t offset, off_t len, int advise)
{
	(void)fd, (void)offset, (void)len, (void)advise;
	stall_if_ordered();
	return 0;
}

int
fdatasync(int fildes)
{
	stall_if_ordered();
	if (is_ordered("slow"))
		usleep(1000000);
	if (!is_ordered("fail"))
		return sync_and_record(SYS_fdatasync, fildes);
	errno = EIO;
	return -1;
}

int
renameat(int oldfd, const char *old, int newfd, const char *new)
{
	count_step();
	return (int)syscall(SYS_renameat2, oldfd, old, newfd, new, 0);
}

int
unlinkat(int fd, const char *name, int flag)
{
	count_step();
	return (int)syscall(SYS_unlinkat, fd, name, flag);
}
