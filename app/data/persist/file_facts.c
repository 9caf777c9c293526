/* app/data/persist/file_facts.c - asks the folder, because the file may not exist yet. */
#include "app/data/persist/file_facts.h"

#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "app/sys/threads/folder.h"

uint64_t
file_system_room(const char *path)
{
	char copy[DISK_PATH_MAX];
	struct statvfs system;
	snprintf(copy, sizeof(copy), "%s", path);
	/* NOLINTNEXTLINE(concurrency-mt-unsafe): glibc's changes only its argument */
	int fd = folder_open(dirname(copy), O_PATH | O_CLOEXEC, 0);
	if (fd < 0)
		return UINT64_MAX;
	bool is_known = fstatvfs(fd, &system) == 0 && system.f_blocks > 0;
	close(fd);
	return is_known ? (uint64_t)system.f_bavail * system.f_frsize : UINT64_MAX;
}
