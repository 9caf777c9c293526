/* app/data/persist/aof/aof_mark.h - NAME.enabled in appenddirname, which says that CONFIG SET has
 * turned appendonly on. The configuration file may still have it off, and a start would then serve
 * the older RDB file. So start_files.h refuses that start.
 *
 * - The mark is written after the first base is listed, and before any write counts as durable.
 * - It goes when appendonly is turned off, at a start with appendonly, and after the last save of a
 *   shutdown.
 * - It is one line with the dbfilename, because nodes may share a dir.
 *
 * The functions block. They return 0 or negative errno, which they have logged.
 */
#pragma once
#include "app/data/persist/aof/aof_folder.h"

void aof_mark_path(const struct aof_folder *folder, char path[DISK_PATH_MAX]);
/* Calls aof_folder_install(), and then writes the mark if base asks for one. */
int aof_mark_install(const struct aof_folder *folder, const struct aof_base *base);
int aof_mark_remove(const struct aof_folder *folder);
/* Returns whether the folder has a mark that names this RDB file. */
bool aof_mark_names(const struct aof_folder *folder, const char *dbfilename);
