/* app/node/cluster/config_file.h - CONFIG REWRITE's work on the helper thread: reads the file,
 * changes its lines, and replaces it atomically. */
#pragma once
#include "app/db/config/config.h"
#include "app/sys/threads/disk.h"

#define CONFIG_FILE_ERROR_MAX (CONFIG_ERROR_MAX + 64)

struct config_file_job { /* must begin with job */
	struct disk_job job;
	const struct config *config; /* names the file; must not change until the job is done */
	char error[CONFIG_FILE_ERROR_MAX]; /* why it has failed */
};

/* This is the job's run(). It creates the file if there is none, and sets job->result to 0 or a
 * negative errno. A file that the next start would refuse is not written. */
void config_file_run(struct disk_job *job);
/* This is the run() for ACL SAVE: it replaces the aclfile by config->users_text. */
void config_file_save_users(struct disk_job *job);
