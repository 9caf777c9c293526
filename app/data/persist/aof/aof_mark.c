/* app/data/persist/aof/aof_mark.c - the times of the files cannot replace the mark: they would also
 * stop a node whose appendonly has been turned off for good. */
#include "app/data/persist/aof/aof_mark.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "app/sys/threads/folder.h"
#include "app/sys/threads/log.h"

#define SUFFIX ".enabled"

constexpr size_t LINE_SIZE = CONFIG_TEXT_MAX + 1;

void
aof_mark_path(const struct aof_folder *folder, char path[DISK_PATH_MAX])
{
	char name[sizeof(folder->name) + sizeof(SUFFIX)];
	snprintf(name, sizeof(name), "%s" SUFFIX, folder->name);
	aof_folder_path(folder, name, path);
}

static int
report(const char *action, const char *path, int rc)
{
	if (rc < 0)
		log_warning("Can't %s %s: %s", action, path, strerrordesc_np(-rc));
	return rc;
}

int
aof_mark_install(const struct aof_folder *folder, const struct aof_base *base)
{
	char line[LINE_SIZE];
	int rc = aof_folder_install(folder, base);
	if (rc < 0 || base->sequel != AOF_SEQUEL_TEMPORARY || base->mark.dbfilename[0] == '\0')
		return rc;
	int len = snprintf(line, sizeof(line), "%s\n", base->mark.dbfilename);
	struct disk_replace replace = {.lock_fd = -1, .text = (uint8_t *)line, .len = (size_t)len};
	aof_mark_path(folder, replace.path);
	disk_run_replace(&replace.job);
	return report("write", replace.path, replace.job.result);
}

int
aof_mark_remove(const struct aof_folder *folder)
{
	char path[DISK_PATH_MAX];
	aof_mark_path(folder, path);
	if (folder_access(path, F_OK) < 0)
		return 0;
	return report("remove", path, folder_unlink(path) < 0 ? -errno : disk_sync_directory(path));
}

bool
aof_mark_names(const struct aof_folder *folder, const char *dbfilename)
{
	char path[DISK_PATH_MAX], line[LINE_SIZE], found[LINE_SIZE];
	aof_mark_path(folder, path);
	int fd = folder_open(path, O_RDONLY | O_CLOEXEC, 0);
	if (fd < 0) /* one that cannot be read may name it */
		return folder_access(path, F_OK) == 0;
	ssize_t len = read(fd, found, sizeof(found));
	close(fd);
	return len < 0 || (len == snprintf(line, sizeof(line), "%s\n", dbfilename) &&
			   memcmp(found, line, (size_t)len) == 0);
}
