/* app/data/persist/aof/outdated_aof.h - moves the append-only files aside when a save has overtaken
 * them. A start with appendonly yes would otherwise prefer them to the newer RDB file.
 *
 *     appenddirname --a save without appendonly succeeds--> appenddirname.outdated
 *
 * - Rule "Only files of these keys". The files move only if this process has written them, or has
 *   loaded keys from an RDB file that is no older than their last write. So a start that lacks
 *   appendonly by mistake leaves them alone.
 * - They stay if another process writes to them, as in a shared dir, or if dir or dbfilename has
 *   changed.
 * - The files that were moved before are removed, so there is one such copy at most.
 * - Rule "A save follows the switch". When appendonly is turned off, the RDB file may lack keys
 *   that were safe until then, and no save point may ever be due for them. So a node with save
 *   points saves 1 s later, unless a save has begun by then, or appendonly is on again. A script's
 *   own SAVE would fail if ours began at once.
 * Data lcore 1 calls the functions, or the actor of a barrier.
 */
#pragma once
#include <stdint.h>

#include "app/data/persist/aof/aof_folder.h"
#include "app/sys/threads/disk.h"

struct persist_lcore;
struct rdb_keys;

enum aof_origin {
	AOF_ORIGIN_UNKNOWN, /* the files may have keys that this process never had */
	AOF_ORIGIN_WRITTEN, /* by this process */
	AOF_ORIGIN_EARLIER, /* their age decides */
};

struct outdated_files {
	enum aof_origin origin;
	struct aof_folder folder;
	char rdb_path[DISK_PATH_MAX];
	/* With AOF_ORIGIN_EARLIER, the Unix time of the RDB file that was loaded. */
	uint64_t saved_ms;
};

struct outdated_aof { /* all zero at first */
	struct outdated_files files;
	uint64_t changes; /* the rdb_file_changes() that the files have; UINT64_MAX: not known */
	/* The save under way moves these, and the append-only file takes no step meanwhile. */
	bool is_moving;
	struct outdated_files moving;
	/* These describe the moment when appendonly was turned off. */
	uint64_t save_at_us;  /* 0: no save is due */
	uint64_t save_number; /* of the save that had begun last */
	bool had_failed;      /* the append-only file had an error */
};

/* Notes that these keys have been loaded from the RDB file. */
void outdated_aof_note_load(struct persist_lcore *l, const struct rdb_keys *keys);
/* Notes that this process has listed files in the folder. changes is as in struct outdated_aof. */
void outdated_aof_note_written(struct persist_lcore *l, const struct aof_folder *folder,
			       uint64_t changes);
/* Call the first when appendonly is turned off, and the second up to ten times a second. */
void outdated_aof_note_switch(struct persist_lcore *l);
void outdated_aof_watch(struct persist_lcore *first);
/* A save calls the first at its cut, and the second on its helper thread, once the RDB file has its
 * name. It clears is_moving when it has ended. */
void outdated_aof_begin_save(struct persist_lcore *first);
void outdated_aof_move(const struct outdated_aof *o);
