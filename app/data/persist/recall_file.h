/* app/data/persist/recall_file.h - dbfilename.replicas, the file with the note of a standalone
 * primary that has replicas (proto/rdb/recall_note.h, app/data/repl/recall.h).
 *
 * - A note is valid only beside the very RDB file that it names, and only if it is no copy itself.
 *   So whoever restores the file or the folder gets what was restored.
 * - Rule "Note before name". A save enters its file in the note before that replaces the old one.
 * - A last save removes the note, and so does SHUTDOWN NOSAVE.
 * - A note that cannot be written is removed. That is logged, and stops nothing.
 */
#pragma once
#include <pthread.h>

#include "app/sys/threads/disk.h"
#include "proto/rdb/recall_note.h"

struct persist;
struct persist_lcore;

struct recall_file { /* job must be first; all zero at first */
	struct disk_job job;
	struct disk *disk; /* NULL: not needed so far */
	bool under_way;
	bool is_awaited;  /* the replicas may have more than the keys, and so than a last save */
	bool is_given_up; /* their data cannot be loaded, so the next start must not ask again */
	/* The helper thread reads these while the job is under way. */
	struct recall_history asked;
	char asked_rdb[DISK_PATH_MAX];
	/* This helper and that of a save share the rest. */
	pthread_mutex_t lock;
	struct recall_note note; /* without replicas: there is none */
	char rdb_path[DISK_PATH_MAX];
};

/* At the start: returns whether there is a valid note, and sets is_awaited and asked if so. Any
 * other is removed, and without is_wanted a valid one too. It blocks. */
bool recall_file_open(struct persist_lcore *first, bool is_wanted);
/* Writes the note, or removes it if it names no replica. Call it on data lcore 1, until it returns
 * true: the disk has that then. */
bool recall_file_set(struct persist_lcore *first, const struct recall_history *history);
/* On the helper of a save: renames the new RDB file durably. Returns 0 or negative errno. */
int recall_file_replace_rdb(struct recall_file *f, const char *temporary, const char *path);
/* Ends the helper, and removes the note after a shutdown. Call it when all saves have ended. */
void recall_file_close(struct persist *node);
