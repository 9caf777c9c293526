/* tests/bench/slow_disk.c - a library to preload, with which each sync of a file takes 10 ms more,
 * as on a network volume. */
#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

#define DELAY_US 10000

int
fsync(int fd)
{
	usleep(DELAY_US);
	return (int)syscall(SYS_fsync, fd);
}

int
fdatasync(int fildes)
{
	usleep(DELAY_US);
	return (int)syscall(SYS_fdatasync, fildes);
}

int
sync_file_range(int fd, off64_t offset, off64_t count, unsigned flags)
{
	usleep(DELAY_US);
	return (int)syscall(SYS_sync_file_range, fd, offset, count, flags);
}
