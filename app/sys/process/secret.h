/* app/sys/process/secret.h - random bytes from the kernel, for hash keys, TCP sequence numbers and
 * ACL GENPASS. It makes a system call, so it is not for the packet path. */
#pragma once
#include <stddef.h>

/* Fills size bytes. Returns 0 or negative errno. */
int secret_fill(void *at, size_t size);
