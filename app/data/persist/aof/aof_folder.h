/* app/data/persist/aof/aof_folder.h - the files in appenddirname, and the steps that change them.
 *
 *     NAME.manifest        lists the files that count (proto/aof/manifest.h)
 *     NAME.n.base.rdb      the keys at some moment; NAME.n.base.aof if they are commands
 *     NAME.n.incr.aof      the commands since then, in one or more files
 *     NAME.closed          after an orderly shutdown: the size and checksum that the files had then
 *     NAME.accept          made by an operator: the next start takes the files as they are
 *     NAME.enabled         CONFIG SET has turned appendonly on (aof_mark.h)
 *     temp-NAME.*          not listed yet
 *
 * - Whenever the machine stops, the manifest lists files that exist and belong together. A file's
 *   name is synced before it is listed, and a file is deleted only after it is off the list.
 * - Each step reads the manifest from the disk, so a failed step leaves no state behind. Two
 *   steps that write the manifest must not run at the same time.
 *
 * All functions but the first four block, so they are for helper threads, start-up and shutdown.
 * They return a descriptor or 0, or else negative errno, which they have logged unless they say
 * otherwise.
 */
#pragma once
#include <stdint.h>

#include "app/data/persist/snapshot.h"
#include "app/db/config/config.h"
#include "app/sys/threads/disk.h"
#include "proto/aof/manifest.h"

#define AOF_ERROR_MAX      512
#define AOF_ACCEPT_SUFFIX  ".accept"
#define AOF_DAMAGED_SUFFIX ".damaged"

struct aof_folder {
	char path[2 * CONFIG_TEXT_MAX]; /* dir/appenddirname */
	char name[CONFIG_TEXT_MAX];     /* appendfilename */
};

/* A torn file, and the length of its whole commands. An empty name means that there is none. */
struct aof_tear {
	char name[MANIFEST_NAME_SIZE];
	uint64_t size;
	bool is_kept; /* the rest is damaged, and is saved under the name with AOF_DAMAGED_SUFFIX */
};

/* The contents of NAME.closed. */
struct aof_record {
	uint64_t size;     /* of all listed files */
	uint64_t checksum; /* of the last incr file (proto/aof/checksum.h "Length and CRC") */
	int64_t seq;       /* of that file; 0 if the record does not name it */
};

/* Which incr file goes with a new base. */
enum aof_sequel {
	AOF_SEQUEL_NONE,      /* appendonly is off */
	AOF_SEQUEL_LISTED,    /* the one from aof_folder_rotate() */
	AOF_SEQUEL_TEMPORARY, /* the one from aof_folder_start() */
};

/* The contents of NAME.enabled. */
struct aof_mark {
	char dbfilename[CONFIG_TEXT_MAX]; /* empty: the folder is to have no mark */
};

struct aof_base {
	bool as_commands;   /* aof-use-rdb-preamble no */
	bool keeps_history; /* aof-disable-auto-gc yes */
	enum aof_sequel sequel;
	uint64_t received_size; /* it is the snapshot of a full sync; 0: a rewrite has made it */
	struct aof_mark mark;
};

/* The base for a folder that has no files yet. */
struct aof_first_base {
	char rdb_path[DISK_PATH_MAX]; /* the file to copy; empty: the bytes below are written */
	uint8_t bytes[SNAPSHOT_HEADER_MAX + 16];
	size_t len;
};

void aof_folder_init(struct aof_folder *folder, const struct config *config);
/* These write the path of a listed file, of the base while it is being written, and of a received
 * snapshot. A path that is too long becomes empty, and so cannot be opened. */
void aof_folder_path(const struct aof_folder *folder, const char *name, char path[DISK_PATH_MAX]);
void aof_folder_temporary_base(const struct aof_folder *folder, char path[DISK_PATH_MAX]);
void aof_folder_received_base(const struct aof_folder *folder, char path[DISK_PATH_MAX]);

/* Reads the manifest, which has no entries if it does not exist. The caller passes the entries to
 * free(). Nothing is logged: after a failure, error has the reason. */
int aof_folder_read(const struct aof_folder *folder, struct manifest *manifest,
		    char error[AOF_ERROR_MAX]);
/* Returns whether the manifest lists a base or an incr file. */
bool aof_folder_lists_keys(const struct manifest *manifest);
/* Returns whether it does on the disk, and each of these files passes the test. Nothing is
 * logged. */
bool aof_folder_test_files(const struct aof_folder *folder,
			   bool (*test)(const void *owner, const char *path), const void *owner);
/* Returns whether the folder has an incr file that is not empty, listed or not. */
bool aof_folder_has_commands(const struct aof_folder *folder);
/* Moves a single file of Redis 6 or earlier from dir into the folder, and lists it as the base. It
 * does nothing if there is no such file, or if the manifest lists others. */
int aof_folder_upgrade(const struct aof_folder *folder, const char *dir);
/* Creates the folder if it does not exist. */
int aof_folder_make(const struct aof_folder *folder);

/* After a load: repairs the torn file, and opens the last incr file for appending. An empty folder
 * gets its first base before that. All that was loaded is then synced. */
int aof_folder_open(const struct aof_folder *folder, const struct aof_tear *tear,
		    const struct aof_base *base, const struct aof_first_base *first);
/* At an orderly shutdown: records the size of the listed files, and the checksum and number of
 * the last one. The next step that changes them removes the record. */
int aof_folder_close(const struct aof_folder *folder, uint64_t checksum);
/* Reads that record. Returns false if there is none. Nothing is logged. */
bool aof_folder_read_record(const struct aof_folder *folder, struct aof_record *record);
/* Returns whether NAME.accept exists. It is removed together with the record. */
bool aof_folder_is_accepted(const struct aof_folder *folder);
/* Returns whether a file of the manifest has a checksum near its beginning or its end. */
bool aof_folder_has_checksums(const struct aof_folder *folder, const struct manifest *manifest);
/* Creates and lists the next incr file, and opens it. */
int aof_folder_rotate(const struct aof_folder *folder);
/* Creates and opens an incr file that is not listed, because its base does not exist yet. */
int aof_folder_start(const struct aof_folder *folder);
/* Removes that file, if it is still not listed. */
void aof_folder_abandon(const struct aof_folder *folder);
/* Appends bytes to the temporary base, and syncs them. */
int aof_folder_extend_base(const struct aof_folder *folder, struct span bytes);
/* Lists the temporary or received base, which must be synced, and its sequel in place of all other
 * files. */
int aof_folder_install(const struct aof_folder *folder, const struct aof_base *base);
/* Deletes the files that rewrites have replaced. */
int aof_folder_clean(const struct aof_folder *folder);
/* Takes all files off the list in one step, and then deletes them and the manifest. */
int aof_folder_retire(const struct aof_folder *folder);
/* Makes the folder at path have the manifest and the listed files, and nothing else. They are hard
 * links if possible. The caller logs a failure. */
int aof_folder_keep(const struct aof_folder *folder, const char *path);
/* Moves all files into the folder at path, without reading the manifest. What that folder has under
 * other names stays, so an interrupted move can be continued. The caller logs a failure. */
int aof_folder_move(const struct aof_folder *folder, const char *path);
