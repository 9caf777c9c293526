/* app/sys/process/stopping.c - a footprint in the file of the network namespace. It needs no folder
 * and no rights, and nobody can keep us from it, because the file cannot be opened for writing.
 *
 * Rejected: another process name, which would hide the node from pidof.
 */
#include "app/sys/process/stopping.h"

#include <fcntl.h>
#include <unistd.h>

#define POLL_MS  5
#define ANY_NODE 0 /* all that stop share one record */

static int
open_namespace(void)
{
	return open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
}

void
stopping_announce(struct footprint own)
{
	footprint_record(&own, open_namespace(), ANY_NODE);
}

bool
stopping_await_others(const struct footprint *own, unsigned wait_ms)
{
	int fd = open_namespace();
	if (fd < 0)
		return true;
	for (unsigned ms = 0; ms < wait_ms && footprint_overlaps(own, fd, ANY_NODE); ms += POLL_MS)
		usleep(POLL_MS * 1000);
	bool ended = !footprint_overlaps(own, fd, ANY_NODE);
	close(fd);
	return ended;
}
