/* app/sys/process/stopping.c - a read lock on the file of the network namespace. It needs no folder
 * and no rights, and nobody can keep us from it, because the file cannot be opened for writing.
 *
 * Rejected: another process name, which would hide the node from pidof.
 */
#include "app/sys/process/stopping.h"

#include <fcntl.h>
#include <unistd.h>

#define POLL_MS 5

static int
open_namespace(void)
{
	return open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
}

void
stopping_announce(void)
{
	fcntl(open_namespace(), F_OFD_SETLK, &(struct flock){.l_type = F_RDLCK});
}

static bool
is_locked(int fd)
{
	struct flock lock = {.l_type = F_WRLCK};
	return fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

bool
stopping_await_others(unsigned wait_ms)
{
	int fd = open_namespace();
	if (fd < 0)
		return true;
	for (unsigned ms = 0; ms < wait_ms && is_locked(fd); ms += POLL_MS)
		usleep(POLL_MS * 1000);
	bool ended = !is_locked(fd);
	close(fd);
	return ended;
}
