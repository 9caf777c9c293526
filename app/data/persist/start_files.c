/* app/data/persist/start_files.c - visits the files in the order of the load, and changes none. */
#include "app/data/persist/start_files.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "app/data/persist/aof/aof_claim.h"
#include "app/data/persist/aof/aof_mark.h"
#include "app/sys/threads/folder.h"

struct check {
	const struct config *config;
	struct aof_folder folder;
	char *error;
	size_t size;
};

/* mode is that of access(). Only a folder is searched. */
static bool
is_in_reach(const struct check *c, const char *path, int mode)
{
	struct stat status;
	const char *why = folder_obstacle(path, mode);
	if (why == nullptr && mode != F_OK && folder_stat(path, &status) == 0 &&
	    S_ISDIR(status.st_mode) != ((mode & X_OK) != 0))
		why = strerrordesc_np(S_ISDIR(status.st_mode) ? EISDIR : ENOTDIR);
	if (why != nullptr)
		snprintf(c->error, c->size, "%s is not loaded: %s", path, why);
	return why == nullptr;
}

static bool
is_in_reach_in_dir(const struct check *c, const char *name, int mode)
{
	char path[DISK_PATH_MAX];
	folder_path(path, c->config->dir, name);
	return is_in_reach(c, path, mode);
}

static bool
check_cluster_files(const struct check *c)
{
	char path[DISK_PATH_MAX], claim[DISK_PATH_MAX + sizeof(AOF_CLAIM_SUFFIX)];
	folder_path(path, c->config->dir, c->config->cluster_config_file);
	const char *why = folder_obstacle(path, R_OK | W_OK);
	if (why == nullptr && !folder_may_write(path))
		why = strerrordesc_np(errno);
	if (why != nullptr) {
		snprintf(c->error, c->size, "cluster-config-file %s: %s", path, why);
		return false;
	}
	snprintf(claim, sizeof(claim), "%s" AOF_CLAIM_SUFFIX, path);
	return folder_access(claim, F_OK) < 0 || is_in_reach(c, claim, R_OK | W_OK);
}

/* The last incr file is appended to. */
static bool
check_listed_files(const struct check *c, const struct manifest *manifest)
{
	char path[DISK_PATH_MAX];
	bool has_incr = false;
	for (size_t i = manifest->count; i-- > 0;) {
		const struct manifest_entry *entry = &manifest->entries[i];
		bool is_last = entry->type == MANIFEST_INCR && !has_incr;
		has_incr |= is_last;
		aof_folder_path(&c->folder, entry->name, path);
		if (entry->type != MANIFEST_HISTORY &&
		    !is_in_reach(c, path, is_last ? R_OK | W_OK : R_OK))
			return false;
	}
	return true;
}

/* A folder that lists no files gets its base from the single file of Redis 6, or the RDB file. */
static bool
check_first_base(const struct check *c)
{
	char path[DISK_PATH_MAX];
	struct stat status;
	folder_path(path, c->config->dir, c->folder.name);
	if (folder_stat(path, &status) == 0 && S_ISREG(status.st_mode))
		return is_in_reach(c, path, R_OK);
	return is_in_reach(c, path, F_OK) && is_in_reach_in_dir(c, c->config->dbfilename, R_OK);
}

static bool
check_append_only_files(const struct check *c)
{
	char path[DISK_PATH_MAX], name[sizeof(c->folder.name) + sizeof(".manifest")];
	char ignored[AOF_ERROR_MAX];
	struct manifest manifest;
	snprintf(name, sizeof(name), "%s.manifest", c->folder.name);
	aof_folder_path(&c->folder, name, path);
	if (!is_in_reach(c, c->folder.path, R_OK | X_OK) || !is_in_reach(c, path, R_OK))
		return false;
	bool passes = true; /* a damaged manifest does not stop a replica */
	if (aof_folder_read(&c->folder, &manifest, ignored) == 0)
		passes = aof_folder_lists_keys(&manifest) ? check_listed_files(c, &manifest)
							  : check_first_base(c);
	free(manifest.entries);
	return passes;
}

static bool
check_rdb_file(const struct check *c)
{
	char mark[DISK_PATH_MAX];
	if (!aof_mark_names(&c->folder, c->config->dbfilename))
		return is_in_reach_in_dir(c, c->config->dbfilename, R_OK);
	aof_mark_path(&c->folder, mark);
	snprintf(c->error, c->size,
		 "CONFIG SET has turned appendonly on, so %s lacks the latest writes. Add "
		 "'appendonly yes' to the configuration, or give them up by deleting %s",
		 c->config->dbfilename, mark);
	return false;
}

bool
start_files_check(const struct config *config, char *error, size_t size)
{
	struct check c = {.config = config, .error = error, .size = size};
	aof_folder_init(&c.folder, config);
	if (config->cluster_enabled && !check_cluster_files(&c))
		return false;
	return config->appendonly ? check_append_only_files(&c) : check_rdb_file(&c);
}
