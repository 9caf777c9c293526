/* app/data/persist/aof/aof_load.h - loads the files that the manifest lists, in place of the RDB
 * file. rdb_load.h drives it, and its promises hold here too.
 *
 *     for each file: its RDB part, if it begins with one --> its commands
 *     then: the writer repairs a torn tail and opens the last incr file --> the node serves
 *
 * - Only the last file that is not empty may be torn. No file is changed unless all have loaded.
 * - Rule "No manifest". If no file is listed, the RDB file is loaded and becomes the first base.
 *   The node does not start if the folder has commands that no manifest lists, which a rewrite
 *   would destroy.
 * - The files count as edited if a checksum in them has moved (proto/aof/checksum.h), or their
 *   size differs from the record of an orderly shutdown. Neither a crash nor a run of an earlier
 *   release causes that. Any other change is damage (rdb_load.h "Starting without keys"), unless an
 *   operator has accepted it.
 * - With sync-replication, a damaged tail of the last file is moved to a file of its own, and the
 *   node starts as not whole. A command that is only cut short is no damage.
 */
#pragma once

struct aof_load;
struct persist_lcore;

/* Reads the manifest and sets load.aof, before the lcores run. A failure is reported like one of a
 * file, by the first step. Returns false only if there is no memory. */
bool aof_load_open(struct persist_lcore *first);
/* Each turn of data lcore 1: begins to read the next file, if the last one has been closed. */
void aof_load_open_next(struct persist_lcore *l);
/* Returns whether aof_load_step() has work. That runs inside a barrier. */
bool aof_load_has_step(const struct persist_lcore *l);
void aof_load_step(struct persist_lcore *l);
/* Frees an unfinished load, when the lcores have ended. load may be NULL. */
void aof_load_free(struct aof_load *load);

/* Replaces the keys by those of the files, for DEBUG LOADAOF. It blocks inside a barrier. Returns
 * the error for the client, or NULL. As in Redis, the node ends if a file cannot be loaded. */
const char *aof_load_again(void *persist_lcore);
