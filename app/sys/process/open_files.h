/* app/sys/process/open_files.h - the process's limit of open files. */
#pragma once
#include <fcntl.h>
#include <limits.h>
#include <sys/resource.h>
#include <unistd.h>

#define OPEN_FILES_BESIDE_CLIENTS 1024u
#define OPEN_FILES_PREPARED_MAX   131072u /* the kernel's table then takes 1 MB */

/* Returns the soft limit. Every descriptor has a lower number. */
static inline int
open_files_limit(void)
{
	struct rlimit files;
	if (getrlimit(RLIMIT_NOFILE, &files) < 0 || files.rlim_cur > INT_MAX)
		return INT_MAX;
	return (int)files.rlim_cur;
}

/* Raises the soft limit by so many, as far as the hard limit allows. */
static inline void
open_files_add(rlim_t more)
{
	struct rlimit files;
	if (getrlimit(RLIMIT_NOFILE, &files) < 0)
		return;
	files.rlim_cur =
		files.rlim_max - files.rlim_cur > more ? files.rlim_cur + more : files.rlim_max;
	setrlimit(RLIMIT_NOFILE, &files);
}

/* Enlarges the kernel's table of descriptors for so many clients. Call it before the first thread
 * starts: once the table is shared, each doubling makes accept() wait for 10 ms or more. */
static inline void
open_files_prepare(rlim_t clients)
{
	struct rlimit files;
	if (getrlimit(RLIMIT_NOFILE, &files) < 0)
		return;
	rlim_t count = clients + OPEN_FILES_BESIDE_CLIENTS;
	count = count < OPEN_FILES_PREPARED_MAX ? count : OPEN_FILES_PREPARED_MAX;
	count = count < files.rlim_max ? count : files.rlim_max;
	setrlimit(RLIMIT_NOFILE, &(struct rlimit){count, files.rlim_max});
	int last = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, (int)count - 1);
	if (last >= 0)
		close(last);
	setrlimit(RLIMIT_NOFILE, &files);
}
