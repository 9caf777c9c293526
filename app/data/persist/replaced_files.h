/* app/data/persist/replaced_files.h - keeps the files that a node has started from, when a full
 * sync is about to replace its keys. They may be the only good copy, for example after a repair.
 *
 *     dbfilename --> dbfilename.replaced          appenddirname --> appenddirname.replaced
 *
 * - Only the first full sync after the start keeps files, and only if the node has loaded keys.
 *   It must begin within REPLACED_FILES_WINDOW_US, or while the keys are unchanged.
 * - The files that were kept before are removed, so there is one such copy at most.
 * - A failure is logged, and does not stop the sync.
 * - Files that were refused as damaged are moved instead, to names that end with .damaged.
 * Data lcore 1 calls the functions, or the actor of a barrier.
 */
#pragma once
#include <stdint.h>

#include "app/data/persist/aof/aof_folder.h"
#include "app/sys/threads/disk.h"

#define REPLACED_FILES_WINDOW_US UINT64_C(60000000)

struct persist;
struct persist_lcore;

struct replaced_files { /* job must be first; all zero at first */
	struct disk_job job;
	bool wanted, under_way, is_done;
	uint64_t loaded_us, changes; /* when the load ended, and rdb_file_changes() then */
	/* The helper thread of persist.pieces owns these while the job is under way. */
	char rdb_path[DISK_PATH_MAX];
	bool has_folder; /* the load has read append-only files */
	struct aof_folder folder;
};

/* Notes that keys have just been loaded from files. */
void replaced_files_note_load(struct persist_lcore *l);
/* Call this before a full sync opens persist.pieces, until it returns true: the files have been
 * kept then, or need not be. */
bool replaced_files_keep(struct persist_lcore *l);
/* Call this each turn. Returns true if the job has ended. */
bool replaced_files_turn(struct persist *node);
