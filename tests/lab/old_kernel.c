/* tests/lab/old_kernel.c - a preloaded library that hides TCP_RTO_MAX_MS, which Linux has had only
 * since 6.15. */
#include <errno.h>
#include <linux/in.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#define RTO_MAX_OPTION 44

int
setsockopt(int fd, int level, int name, const void *value, socklen_t len)
{
	if (level != IPPROTO_TCP || name != RTO_MAX_OPTION)
		return (int)syscall(SYS_setsockopt, fd, level, name, value, len);
	errno = ENOPROTOOPT;
	return -1;
}
