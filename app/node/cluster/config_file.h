/* app/node/cluster/config_file.h - CONFIG REWRITE's work on the helper thread: reads the file,
 * changes its lines, and replaces it atomically. */
#pragma once
#include "app/sys/threads/disk.h"

struct config;

struct config_file_job { /* must begin with job */
	struct disk_job job;
	const struct config *config; /* names the file; must not change until the job is done */
};

/* This is the job's run(). It creates the file if there is none, and sets job->result to 0 or a
 * negative errno. */
void config_file_run(struct disk_job *job);
/* This is the run() for ACL SAVE: it replaces the aclfile by config->users_text. */
void config_file_save_users(struct disk_job *job);
