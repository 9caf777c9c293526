/* app/sys/process/secret.c - reads getrandom(2). */
#include "app/sys/process/secret.h"

#include <errno.h>
#include <sys/random.h>

int
secret_fill(void *at, size_t size)
{
	ssize_t n = getrandom(at, size, 0);
	if (n < 0)
		return -errno;
	return (size_t)n == size ? 0 : -EIO;
}
