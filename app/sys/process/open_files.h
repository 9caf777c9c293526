/* app/sys/process/open_files.h - the process's limit of open files. */
#pragma once
#include <limits.h>
#include <sys/resource.h>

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
