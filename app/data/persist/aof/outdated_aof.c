/* app/data/persist/aof/outdated_aof.c - the lcore decides what it knows of the files, and the
 * helper checks the rest on the disk. */
#include "app/data/persist/aof/outdated_aof.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "app/data/persist/aof/aof_state.h"
#include "app/data/persist/file_facts.h"
#include "app/sys/threads/folder.h"
#include "app/sys/threads/log.h"
#include "proto/base/elapsed.h"

#define SUFFIX        ".outdated"
#define SAVE_DELAY_US UINT64_C(1000000)

/* ---- on the helper ---- */

/* The kernel refuses a read lease with EAGAIN while any process has the file open for writing, also
 * a stock server. A lease that is broken sends a signal, and SIGURG is ignored. */
static int
lease_error(int fd)
{
	return fcntl(fd, F_SETSIG, SIGURG) < 0 || fcntl(fd, F_SETLEASE, F_RDLCK) < 0 ? errno : 0;
}

static bool
is_outdated(const void *outdated_files, const char *path)
{
	const struct outdated_files *files = outdated_files;
	struct stat status;
	int fd = folder_open(path, O_RDONLY | O_CLOEXEC, 0);
	if (fd < 0)
		return false;
	int error = fstat(fd, &status) < 0 ? errno : lease_error(fd);
	close(fd);
	if (files->origin == AOF_ORIGIN_WRITTEN) /* some file systems have no leases */
		return error != EAGAIN;
	return error == 0 && file_written_ms(&status) <= files->saved_ms;
}

void
outdated_aof_move(const struct outdated_aof *o)
{
	const struct outdated_files *files = &o->moving;
	char kept[sizeof(files->folder.path) + sizeof(SUFFIX)];
	if (!o->is_moving || !aof_folder_test_files(&files->folder, is_outdated, files))
		return;
	snprintf(kept, sizeof(kept), "%s" SUFFIX, files->folder.path);
	int rc = aof_folder_keep(&files->folder, kept);
	if (rc == 0)
		rc = aof_folder_retire(&files->folder);
	if (rc == 0)
		log_notice("%s is newer than the append-only files, so they are moved to %s",
			   files->rdb_path, kept);
	else
		log_warning("%s is newer than the append-only files, which could not be moved to "
			    "%s: %s. Remove %s before a start with appendonly yes",
			    files->rdb_path, kept, strerrordesc_np(-rc), files->folder.path);
}

/* ---- data lcore 1 ---- */

static void
note_files(struct persist_lcore *l, enum aof_origin origin, uint64_t changes)
{
	const struct config *config = server_config(l->server);
	struct outdated_aof *o = &l->node->outdated;
	o->files.origin = origin;
	aof_folder_init(&o->files.folder, config);
	folder_path(o->files.rdb_path, config->dir, config->dbfilename);
	o->changes = changes;
}

/* A copy of a file has a new time, and its header has the second of the cut. */
void
outdated_aof_note_load(struct persist_lcore *l, const struct rdb_keys *keys)
{
	if (keys->count == 0 || keys->made_s <= 0)
		return;
	note_files(l, AOF_ORIGIN_EARLIER, UINT64_MAX);
	l->node->outdated.files.saved_ms =
		sooner(l->node->load.written_ms, (uint64_t)keys->made_s * 1000 + 999);
}

void
outdated_aof_note_written(struct persist_lcore *l, const struct aof_folder *folder,
			  uint64_t changes)
{
	struct outdated_files *files = &l->node->outdated.files;
	note_files(l, AOF_ORIGIN_WRITTEN, changes);
	if (strcmp(files->folder.path, folder->path) != 0)
		files->origin = AOF_ORIGIN_UNKNOWN;
}

void
outdated_aof_note_switch(struct persist_lcore *l)
{
	struct outdated_aof *o = &l->node->outdated;
	o->save_at_us = server_now_us(l->server) + SAVE_DELAY_US;
	o->save_number = l->node->file.number;
	o->had_failed = group_has(l->node->group, STOP_AOF_FAILED);
}

/* The switch is also the way to accept writes with a full disk. A background save that fails would
 * stop them again, and an awaited one does not. */
void
outdated_aof_watch(struct persist_lcore *first)
{
	const struct config *config = server_config(first->server);
	struct persist *node = first->node;
	struct outdated_aof *o = &node->outdated;
	if (o->save_at_us == 0 || first->now_us < o->save_at_us ||
	    !server_allows(first->server, ACTION_SAVE))
		return;
	o->save_at_us = 0;
	if (config->save_points.count > 0 && !config->appendonly && !node->load.is_damaged &&
	    rdb_file_awaited(&node->file) == o->save_number)
		rdb_file_schedule(&node->file, "The append-only file is off. Saving...",
				  o->had_failed ? RDB_SAVE_AWAITED : RDB_SAVE_BACKGROUND);
}

void
outdated_aof_begin_save(struct persist_lcore *first)
{
	struct persist *node = first->node;
	struct aof *aof = node->aof;
	struct outdated_aof *o = &node->outdated;
	bool is_closed = aof->state == AOF_OFF && !aof->stop_due && !aof->ordering &&
			 !snapshot_file_is_busy(&aof->rewrite.file);
	o->is_moving = is_closed && o->files.origin != AOF_ORIGIN_UNKNOWN &&
		       o->changes != node->file.changes_at_cut &&
		       server_allows(first->server, ACTION_SAVE) &&
		       strcmp(o->files.rdb_path, node->file.path) == 0;
	o->moving = o->files;
	aof->dormant &= !o->is_moving;
}
