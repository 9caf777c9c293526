/* app/data/persist/replaced_files.c - one job, which gives the files second names. The first names
 * stay, so a node that is killed during the sync starts from the same files again. */
#include "app/data/persist/replaced_files.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "app/data/persist/persist.h"
#include "app/sys/threads/folder.h"
#include "app/sys/threads/log.h"
#include "proto/base/elapsed.h"

#define SUFFIX ".replaced"

/* ---- on the helper ---- */

static void
report(const char *path, const char *kept, int result)
{
	if (result == 0)
		log_warning(
			"Another node's data replaces the keys that were loaded at startup. %s is "
			"kept as %s: remove that when it is no longer needed",
			path, kept);
	else
		log_warning("Another node's data replaces the keys that were loaded at startup. %s "
			    "could not be kept as %s: %s",
			    path, kept, strerrordesc_np(-result));
}

/* Without hard links, the file gives up its first name. */
static int
keep_file(const char *path, const char *kept)
{
	if ((folder_unlink(kept) < 0 && errno != ENOENT) ||
	    (folder_link(path, kept) < 0 && folder_rename(path, kept) < 0))
		return -errno;
	return disk_sync_directory(kept);
}

static void
run(struct disk_job *job)
{
	const struct replaced_files *r = (struct replaced_files *)job;
	char kept[DISK_PATH_MAX + sizeof(SUFFIX)];
	snprintf(kept, sizeof(kept), "%s" SUFFIX, r->rdb_path);
	if (folder_access(r->rdb_path, F_OK) == 0)
		report(r->rdb_path, kept, keep_file(r->rdb_path, kept));
	snprintf(kept, sizeof(kept), "%s" SUFFIX, r->folder.path);
	if (r->has_folder)
		report(r->folder.path, kept, aof_folder_keep(&r->folder, kept));
	job->result = 0;
}

static void
move_damaged(struct disk_job *job)
{
	const struct replaced_files *r = (struct replaced_files *)job;
	const char *path = r->has_folder ? r->folder.path : r->rdb_path;
	char kept[DISK_PATH_MAX + sizeof(AOF_DAMAGED_SUFFIX)];
	snprintf(kept, sizeof(kept), "%s" AOF_DAMAGED_SUFFIX, path);
	if (r->has_folder)
		job->result = aof_folder_move(&r->folder, kept);
	else
		job->result = folder_rename(path, kept) == 0 ? disk_sync_directory(kept) : -errno;
	report(path, kept, job->result);
}

/* ---- data lcore 1 ---- */

void
replaced_files_note_load(struct persist_lcore *l)
{
	struct replaced_files *r = &l->node->replaced;
	persist_count_changes(l, keyspace_counters(server_keys(l->server)));
	r->wanted = true;
	r->loaded_us = server_now_us(l->server);
	r->changes = rdb_file_changes(l->node);
}

bool
replaced_files_keep(struct persist_lcore *l)
{
	const struct config *config = server_config(l->server);
	struct persist *node = l->node;
	struct replaced_files *r = &node->replaced;
	if (departed_slots_are_pending(&node->departed))
		return false;
	r->wanted &= elapsed(r->loaded_us, server_now_us(l->server)) < REPLACED_FILES_WINDOW_US ||
		     rdb_file_changes(node) == r->changes;
	r->wanted |= node->load.is_damaged && !r->under_way && !r->is_done;
	if (r->wanted && !node->pieces.open) {
		folder_path(r->rdb_path, config->dir, config->dbfilename);
		aof_folder_init(&r->folder, config);
		r->has_folder |= node->load.from_aof && !node->load.is_damaged;
		r->job.run = node->load.is_damaged ? move_damaged : run;
		r->under_way = disk_submit(node->pieces.disk, &r->job);
		r->wanted = !r->under_way;
	}
	return !r->wanted && !r->under_way;
}

bool
replaced_files_turn(struct persist *node)
{
	if (!node->replaced.under_way || disk_done(node->pieces.disk) == NULL)
		return false;
	node->replaced.under_way = false;
	node->replaced.is_done = true;
	return true;
}
