/* app/node/cluster/config_file.c - runs on the helper thread: it may block and use malloc(). */
#include "app/node/cluster/config_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "app/sys/start/config_users.h"
#include "app/sys/threads/folder.h"

/* Returns the file's text, empty if it does not exist; NULL on other errors (errno). */
static char *
read_old(const char *path, size_t *len)
{
	int fd = folder_open(path, O_RDONLY | O_CLOEXEC, 0);
	*len = 0;
	if (fd < 0)
		return errno == ENOENT ? calloc(1, 1) : NULL;
	char *text = disk_read_file(fd, len);
	int error = errno;
	close(fd);
	errno = error;
	return text;
}

static void
end_job(struct config_file_job *job, int result)
{
	job->job.result = result;
	snprintf(job->error, sizeof(job->error), "%s",
		 result == -EFBIG ? DISK_FILE_TOO_LARGE : strerrordesc_np(-result));
}

static int
replace_file(struct disk_replace *replace)
{
	if (replace->len > DISK_FILE_MAX)
		return -EFBIG;
	disk_run_replace(&replace->job);
	return replace->job.result;
}

static int
rewrite_file(const struct config *config)
{
	struct disk_replace replace = {.lock_fd = -1};
	size_t old_len;
	folder_path(replace.path, config->dir, config->file);
	char *old = read_old(replace.path, &old_len);
	if (old == NULL)
		return -errno;
	int result = -ENOMEM;
	size_t len = config_rewrite(config, old, old_len, NULL, 0);
	char *text = len != SIZE_MAX ? malloc(len + 1) : NULL;
	if (text != NULL && config_rewrite(config, old, old_len, text, len) == len) {
		replace.text = text;
		replace.len = len;
		result = replace_file(&replace);
	}
	free(text);
	free(old);
	return result;
}

void
config_file_run(struct disk_job *disk_job)
{
	struct config_file_job *job = (struct config_file_job *)disk_job;
	struct config_problem problem = {0};
	if (!config_next_problem(job->config, &problem)) {
		end_job(job, rewrite_file(job->config));
		return;
	}
	disk_job->result = -EINVAL;
	snprintf(job->error, sizeof(job->error), "the node would not start from it: %s",
		 problem.reason);
}

void
config_file_save_users(struct disk_job *disk_job)
{
	struct config_file_job *job = (struct config_file_job *)disk_job;
	const struct config *config = job->config;
	struct disk_replace replace = {
		.text = config->users_text.at, .len = config->users_text.len, .lock_fd = -1};
	config_aclfile_path(config, replace.path);
	end_job(job, replace_file(&replace));
}
