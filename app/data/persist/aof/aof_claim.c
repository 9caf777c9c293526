/* app/data/persist/aof/aof_claim.c - the claim's file. It is written in place, because it fits into
 * a sector and a damaged one is void. */
#include "app/data/persist/aof/aof_claim.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "app/db/config/config.h"
#include "app/sys/threads/folder.h"
#include "app/sys/threads/log.h"

/* Returns 0 if the file system does not tell. */
static uint64_t
born_ns(int fd)
{
	struct statx file;
	if (statx(fd, "", AT_EMPTY_PATH, STATX_BTIME, &file) < 0 || !(file.stx_mask & STATX_BTIME))
		return 0;
	return (uint64_t)file.stx_btime.tv_sec * 1000000000 + file.stx_btime.tv_nsec;
}

static bool
is_valid(struct aof_claim_file *f)
{
	uint8_t text[AOF_CLAIM_SIZE + 1];
	ssize_t len = pread(f->fd, text, sizeof(text), 0);
	if (len > 0 && aof_claim_parse((struct span){text, (size_t)len}, &f->claim) &&
	    f->claim.born_ns == born_ns(f->fd))
		return true;
	if (len != 0)
		log_warning("%s is damaged or a copy, so it does not make this node whole",
			    f->path);
	return false;
}

int
aof_claim_open(struct aof_claim_file *f, const struct config *config, bool may_stay)
{
	char path[DISK_PATH_MAX];
	if (!config->cluster_enabled)
		return 0;
	folder_path(path, config->dir, config->cluster_config_file);
	if (snprintf(f->path, sizeof(f->path), "%s" AOF_CLAIM_SUFFIX, path) >= (int)sizeof(f->path))
		return -ENAMETOOLONG;
	f->fd = folder_open(f->path, O_RDWR | O_CLOEXEC, 0);
	if (f->fd < 0)
		return errno == ENOENT || errno == ENAMETOOLONG ? 0 : -errno;
	return may_stay && is_valid(f) ? 0 : aof_claim_retract(f);
}

static int
write_text(const struct aof_claim_file *f)
{
	uint8_t text[AOF_CLAIM_SIZE];
	aof_claim_format(&f->claim, text);
	ssize_t len = pwrite(f->fd, text, sizeof(text), 0);
	if (len < 0)
		return -errno;
	return len == sizeof(text) ? 0 : -ENOSPC;
}

int
aof_claim_store(struct aof_claim_file *f)
{
	bool is_new = !aof_claim_exists(f);
	if (is_new) {
		f->fd = folder_open(f->path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
		if (f->fd < 0)
			return -errno;
		f->claim.born_ns = born_ns(f->fd);
	}
	int rc = write_text(f);
	if (rc == 0)
		rc = disk_sync(f->fd);
	return rc == 0 && is_new ? disk_sync_directory(f->path) : rc;
}

/* After a failure the file has an earlier offset, which is still true, or it is void. */
void
aof_claim_note_sync(struct aof_claim_file *f, uint64_t offset)
{
	if (!aof_claim_exists(f))
		return;
	f->claim.synced = offset;
	write_text(f);
}

/* The file is emptied first, so it does not matter whether its name comes back. */
int
aof_claim_retract(struct aof_claim_file *f)
{
	if (!aof_claim_exists(f))
		return 0;
	int rc = ftruncate(f->fd, 0) == 0 ? disk_sync(f->fd) : -errno;
	if (rc < 0)
		return rc;
	close(f->fd);
	f->fd = -1;
	folder_unlink(f->path);
	return 0;
}
