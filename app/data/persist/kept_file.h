/* app/data/persist/kept_file.h - saves keys under a name of their own before the node deletes what
 * may be their last copy.
 *
 *     kept_file_ask() --barrier--> cut --> temporary file --> dbfilename.replaced-N
 *
 * - The caller deletes the keys when kept_file_is_pending() has become false, also after a failure,
 *   which is logged.
 * - Rule "First and latest". A file gets the first free number. If there is none, it replaces the
 *   file with the last number: in a crash loop, the first ones have the keys.
 * - Rule "Room for the next save". A file is given up before it leaves less free space than the
 *   keys take in memory, because a failed save would stop writes.
 * - A node without save points and without an append-only file keeps nothing.
 * Data lcore 1 calls the functions, or the actor of a barrier.
 */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "app/data/persist/snapshot_file.h"

struct persist_lcore;

struct kept_file { /* all zero at first */
	struct snapshot_file out;
	bool is_wanted;
	_Atomic unsigned count; /* of the files that this process has kept; any lcore may read it */
	/* The helper thread owns these fields while the file is busy. */
	char rdb_path[DISK_PATH_MAX];
	uint64_t reserve, size_max; /* bytes of the disk that must stay free; what that leaves */
};

static inline bool
kept_file_is_pending(const struct kept_file *k)
{
	return k->is_wanted || snapshot_file_is_busy(&k->out);
}

/* Asks for a file with all keys. */
void kept_file_ask(struct persist_lcore *l);
/* The first returns whether the file can begin, and the second begins it, inside a barrier. */
bool kept_file_wants_barrier(const struct persist_lcore *l);
void kept_file_act(struct persist_lcore *l);
/* Call this each turn. Returns true if there was work. */
bool kept_file_turn(struct persist_lcore *first);
/* Returns whether the helper has finished a job. */
bool kept_file_has_work(const struct kept_file *k);
/* Ends the helper, and removes a file that is half written. Call it when the lcores have ended. */
void kept_file_close(struct kept_file *k);
